# What a client without a key or an application's key must not get at; and what kvctl says before it opens or deletes.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/kvctl
load ../helpers/lib/parts
load ../helpers/lib/setups

setup_file() {
  prepare_cluster closed
  start_cluster
}

teardown_file() { remove_cluster; }

# Each test has its own bucket, and its own application key for that bucket.
setup() {
  enter_test
  bucket=bucket$BATS_TEST_NUMBER app=app$BATS_TEST_NUMBER
  give_key "$app" "read,write,delete,list:$bucket/"
  as main 200 "$bucket" -X PUT
}

# as KEY STATUS TARGET CURL-ARGUMENT...: a request of S3.
as() {
  local secret=$MAIN_SECRET-$1
  assert_equal "$2" "$(http --oauth2-bearer "${secret%-main}" -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "${@:4}" "$(url 2 "$3")")"
}

block() { echo "<PublicAccessBlockConfiguration><BlockPublicAcls>$1</BlockPublicAcls></PublicAccessBlockConfiguration>"; }

@test "a link without a signature cannot choose the headers of a public object" {
  local target="$bucket/cat?versionId=null&response-content-type=text/html"
  as main 200 "$bucket/cat" -X PUT -d '<h1>' -H 'Content-Type: image/png'
  kvctl rule set "$bucket/" --public
  assert_equal 200 "$(http "$(url 1 "${target%&*}")")"
  assert_equal 400 "$(http "$(url 1 "$target")")"
  # A browser would add the password by itself.
  assert_equal 400 "$(http --user "main:$MAIN_SECRET" "$(url 1 "$target")")"
  as "$app" 200 "$target"
  assert_equal text/html "$(field Content-Type)"
}

@test "a key without manage can set a PublicAccessBlock, and lift it in no way" {
  as "$app" 200 "$bucket?publicAccessBlock" -X PUT -d "$(block true)"
  as "$app" 403 "$bucket?publicAccessBlock" -X PUT -d "$(block false)"
  as "$app" 403 "$bucket?publicAccessBlock" -X DELETE
  as "$app" 403 "$bucket" -X DELETE
  as main 403 "$bucket?acl" -X PUT -H 'x-amz-acl: public-read'
  as main 204 "$bucket?publicAccessBlock" -X DELETE
  as "$app" 204 "$bucket" -X DELETE
}

@test "undo brings back a deleted bucket with its tags, and makes none of a folder" {
  for folder in "$bucket" docs; do
    kvctl rule set "$folder/" --keep 7d
    echo cat | kvctl put "$folder/cat"
  done
  as main 204 "$bucket?tagging" -X PUT -d '<Tagging><TagSet><Tag><Key>team</Key><Value>blue</Value></Tag></TagSet></Tagging>'
  as "$app" 204 "$bucket/cat" -X DELETE
  as "$app" 204 "$bucket" -X DELETE
  kvctl undo --token "$app" --since 1h --yes
  as main 200 "$bucket?list-type=2"
  grep '<Key>cat</Key>' body
  as main 200 "$bucket?tagging"
  grep blue body
  kvctl del docs/cat
  kvctl undelete docs/cat
  as main 404 'docs?list-type=2'
}

@test "undo copes with a history that begins with a marker" {
  as main 200 "$bucket?versioning" -X PUT -d '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>'
  as "$app" 204 "$bucket/never" -X DELETE
  as "$app" 204 "$bucket/ransom" -X DELETE
  as "$app" 200 "$bucket/ransom" -X PUT -d pay
  kvctl undelete -r "$bucket/"
  ends_with 1 kvctl undelete "$bucket/never"
  kvctl undo --token "$app" --since 1h --yes
  as main 404 "$bucket/ransom"
}

@test "kvctl names the span, the values and the other buckets of a rule or a key, and warns of slips" {
  for name in photos photos-empty; do as main 200 "$name" -X PUT; done
  for key in photos/a photos-private/a; do echo cat | kvctl put "$key"; done
  ends_with 0 kvctl rule set photos --public
  assert_equal 'photos: public: read' "$output"
  assert_matches 'did you mean photos/\?.*covers 2 values \(8 B\), and also reaches photos-empty/ and photos-private/' "$stderr"
  ends_with 0 kvctl access-key new other --prefix photos --prefix '/logs/*' --node 127.0.0.1
  assert_matches 'did you mean logs/\?.*also reaches photos-empty/ and photos-private/' "$stderr"
  ends_with 0 kvctl rule set logs/ --expire 7d --expire 7 --yes
  assert_matches 'only the last counts: --expire 7.*for days write 7d.*deleted 7 seconds after' "$stderr"
  ends_with 0 kvctl rule set 'photos/*' --keep 1w
  assert_matches 'did you mean photos/\?.*covers 0 values.*for 7 days' "$stderr"
  ends_with 64 kvctl rule set logs/ --expire '1 000d' --yes
}
