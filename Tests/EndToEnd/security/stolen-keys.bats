# What a client without a key, a local user or an application's key must not get at; and what kvctl says before it opens or deletes.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/kvctl
load ../helpers/lib/parts
load ../helpers/lib/setups

setup() {
  enter_test
  prepare_cluster closed
  start_cluster
  give_key app read,write,delete,list:photos/
  as main 200 photos -X PUT
}

teardown() { remove_cluster; }

# as KEY STATUS TARGET CURL-ARGUMENT...: a request of S3.
as() {
  local secret=$MAIN_SECRET-$1
  assert_equal "$2" "$(http --oauth2-bearer "${secret%-main}" -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "${@:4}" "$(url 2 "$3")")"
}

block() { echo "<PublicAccessBlockConfiguration><BlockPublicAcls>$1</BlockPublicAcls></PublicAccessBlockConfiguration>"; }

is_listening() { [[ $(ss -Hltn 'src 127.0.0.1:7777') ]]; }

# bats test_tags=only:readme
@test "root's token goes to the admin port only after the node has shown its certificate" {
  local peers listener
  unset KVNODE_TOKEN_FILE
  run kvctl disk remove 9
  assert_matches 'DISK: .*9' "$output"
  kill_node 1
  for peers in required no; do
    configure 1 peers '[TLS]' "Peers=$peers" '[Access]' ClusterTokens=no AllowedPeers=127.0.0.0/8
    timeout 120 nc -N -l 127.0.0.1 7777 </dev/null >heard 3>&- &
    listener=$!
    eventually 10 is_listening
    ends_with 4 kvctl layout cancel
    wait "$listener" || true
    [[ -s heard ]]
    run -1 grep -aFf root.token heard
  done
}

@test "a link without a signature cannot choose the headers of a public object" {
  local target='photos/cat?versionId=null&response-content-type=text/html'
  as main 200 photos/cat -X PUT -d '<h1>' -H 'Content-Type: image/png'
  kvctl rule set photos/ --public
  assert_equal 200 "$(http "$(url 1 "${target%&*}")")"
  assert_equal 400 "$(http "$(url 1 "$target")")"
  # A browser would add the password by itself.
  assert_equal 400 "$(http --user "main:$MAIN_SECRET" "$(url 1 "$target")")"
  as app 200 "$target"
  assert_equal text/html "$(field Content-Type)"
}

@test "a key without manage can set a PublicAccessBlock, and lift it in no way" {
  as app 200 'photos?publicAccessBlock' -X PUT -d "$(block true)"
  as app 403 'photos?publicAccessBlock' -X PUT -d "$(block false)"
  as app 403 'photos?publicAccessBlock' -X DELETE
  as app 403 photos -X DELETE
  as main 403 'photos?acl' -X PUT -H 'x-amz-acl: public-read'
  as main 204 'photos?publicAccessBlock' -X DELETE
  as app 204 photos -X DELETE
}

@test "undo brings back a deleted bucket with its tags, and makes none of a folder" {
  for folder in photos docs; do
    kvctl rule set "$folder/" --keep 7d
    echo cat | kvctl put "$folder/cat"
  done
  as main 204 'photos?tagging' -X PUT -d '<Tagging><TagSet><Tag><Key>team</Key><Value>blue</Value></Tag></TagSet></Tagging>'
  as app 204 photos/cat -X DELETE
  as app 204 photos -X DELETE
  kvctl undo --token app --since 1h --yes
  as main 200 'photos?list-type=2'
  grep '<Key>cat</Key>' body
  as main 200 'photos?tagging'
  grep blue body
  kvctl del docs/cat
  kvctl undelete docs/cat
  as main 404 'docs?list-type=2'
}

@test "undo copes with a history that begins with a marker" {
  as main 200 'photos?versioning' -X PUT -d '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>'
  as app 204 photos/never -X DELETE
  as app 204 photos/ransom -X DELETE
  as app 200 photos/ransom -X PUT -d pay
  kvctl undelete -r photos/
  ends_with 1 kvctl undelete photos/never
  kvctl undo --token app --since 1h --yes
  as main 404 photos/ransom
}

@test "kvctl names the span, the values and the other buckets of a rule or a key, and warns of slips" {
  as main 200 photos-empty -X PUT
  for key in photos/a photos-private/a; do echo cat | kvctl put "$key"; done
  ends_with 0 kvctl rule set photos --public
  assert_equal 'photos: public: read' "$output"
  assert_matches 'did you mean photos/\?.*covers 2 values \(8 B\), and also reaches photos-empty/ and photos-private/' "$stderr"
  ends_with 0 kvctl token new other --prefix photos --prefix '/logs/*' --node 127.0.0.1
  assert_matches 'did you mean logs/\?.*also reaches photos-empty/ and photos-private/' "$stderr"
  ends_with 0 kvctl rule set logs/ --expire 7d --expire 7 --yes
  assert_matches 'only the last counts: --expire 7.*for days write 7d.*deleted 7 seconds after' "$stderr"
  ends_with 0 kvctl rule set 'photos/*' --keep 1w
  assert_matches 'did you mean photos/\?.*covers 0 values.*for 7 days' "$stderr"
  ends_with 64 kvctl rule set logs/ --expire '1 000d' --yes
}
