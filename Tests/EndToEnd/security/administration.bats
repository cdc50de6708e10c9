# Who did what; buckets; and what keys, links and public values do under any name and at any host.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/kvctl
load ../helpers/lib/s3
load ../helpers/lib/setups

setup_file() {
  prepare_cluster closed
  configure all names '[HTTP]' Page=yes AllowedHosts=known.example
  start_cluster
  give_key alice all
}

setup() { enter_test; }

teardown_file() { remove_cluster; }

as_alice() { KVNODE_TOKEN=$MAIN_SECRET-alice KVNODE_TOKEN_FILE='' "$KVCTL" "$@" --node 127.0.0.2; }

# code N TARGET CURL-ARGUMENT...: the status, for a client without a key unless the arguments show one.
code() { curl --disable --silent --max-time 100 --output body --write-out '%{http_code}' "${@:3}" "$(url "$1" "$2")"; }

# signed NAME N TARGET CURL-ARGUMENT...
signed() {
  code "${@:2}" --aws-sigv4 aws:amz:us-east-1:s3 --user "$1:$MAIN_SECRET-$1" -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD'
}

# is_logged N REGEX: exactly one line has it.
is_logged() { [[ $(grep -cE -- "$2" "$CLUSTER/node$1.log") == 1 ]]; }

@test "every host logs each change of keys and rules once, with its author, and any host shows the history" {
  local node secret by='client=127.0.0.[0-9] host=node[12] token=alice .*'
  secret=$(as_alice access-key new carol --allow all --s3)
  as_alice rule set contracts/ --keep 7d
  as_alice rule remove contracts/ --keep --yes
  assert_equal 200 "$(signed alice 2 invoices -X PUT -H 'x-amz-acl: public-read')"
  for node in "${HOSTS[@]}"; do
    eventually 60 is_logged "$node" "${by}changed public rule of invoices/ from \"none\" to \"public: read, list\""
    is_logged "$node" "${by}changed key carol from \"none\" to \"allows all, S3\""
    is_logged "$node" "${by}changed keep rule of contracts/ from \"keeps .* 7d\" to \"none\""
  done
  is_logged 2 "${by}changed bucket invoices from \"none\" to \"exists\""
  ends_with 0 kvctl_via 127.0.0.4 history
  assert_matches $'CHANGE\n[0-9TZ:-]+ +alice +127.0.0.[0-9] +public rule of invoices/ +none -> public' "$output"
  on_terminal "$KVCTL" access-key list --config "$CLUSTER/node1.conf"
  assert_matches $'\ncarol .* all +alice(\n|$)' "$output"
  run ! grep -F "$secret" "$CLUSTER"/node?.log <(kvctl history --json)
  give_key narrow all:invoices/
  assert_equal 403 "$(code 3 '?changes' --user "narrow:$MAIN_SECRET-narrow")"
  ends_with 0 kvctl status
  assert_matches 'public without a key: .*invoices/ \(read, list\)' "$output"
}

@test "long tags with combining marks leave the history whole, and kvctl escapes their control characters once" {
  local marks number rules=''
  marks=$(printf '\xe2\x83\x90%.0s' {1..255})
  for number in {1..40}; do
    rules+="<Rule><Status>Enabled</Status><Filter><Tag><Key>a&#9;$number</Key><Value>e$marks</Value></Tag></Filter>"
    rules+='<Expiration><Days>9</Days></Expiration></Rule>'
  done
  echo "<LifecycleConfiguration>$rules</LifecycleConfiguration>" >lifecycle
  as_alice access-key new dave --allow read >/dev/null
  assert_equal 200 "$(signed alice 1 tagged -X PUT)"
  assert_equal 200 "$(signed alice 1 'tagged?lifecycle=' -X PUT --data-binary @lifecycle)"
  ends_with 0 kvctl_via 127.0.0.4 history
  assert_matches 'alice .* key dave +none -> allows read' "$output"
  [[ $output == *'if tagged a\x091=e'* ]]
  [[ $(kvctl rule list) == *'if tagged a\x091=e'* ]]
}

@test "removed versions, lifted holds, bypassed governance and a lifted block are logged" {
  local version by='token=alice .*changed'
  assert_equal 200 "$(signed alice 1 vault -X PUT -H 'x-amz-bucket-object-lock-enabled: true')"
  assert_equal 200 "$(signed alice 1 vault/a -X PUT --data a -H 'x-amz-object-lock-legal-hold: ON' -H 'x-amz-object-lock-mode: GOVERNANCE' \
    -H 'x-amz-object-lock-retain-until-date: 2099-01-01T00:00:00Z' -H 'Content-MD5: DMF1ucDxtqgxw5niaXcmYQ==')"
  version=$(kvctl versions vault/a --json | jq -r '.versions[0].version')
  assert_equal 403 "$(signed alice 1 "vault/a?versionId=$version" -X DELETE)"
  assert_equal 200 "$(signed alice 1 'vault/a?legal-hold=' -X PUT --data '<LegalHold><Status>OFF</Status></LegalHold>')"
  assert_equal 200 "$(signed alice 1 'vault/a?retention=' -X PUT -H 'x-amz-bypass-governance-retention: true' \
    --data '<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>2098-01-01T00:00:00Z</RetainUntilDate></Retention>')"
  assert_equal 204 "$(signed alice 1 "vault/a?versionId=$version" -X DELETE -H 'x-amz-bypass-governance-retention: true')"
  echo b | kvctl put vault/b
  as_alice del vault/b --version "$(kvctl versions vault/b --json | jq -r '.versions[0].version')"
  assert_equal 200 "$(signed alice 1 'vault?publicAccessBlock=' -X PUT \
    --data '<PublicAccessBlockConfiguration><BlockPublicAcls>true</BlockPublicAcls></PublicAccessBlockConfiguration>')"
  assert_equal 204 "$(signed alice 1 'vault?publicAccessBlock=' -X DELETE)"
  eventually 20 is_logged 1 "$by public access block of vault from \"blocks ACLs\" to \"none\""
  is_logged 1 "$by legal hold of version $version of vault/a from \"on\" to \"off\""
  is_logged 1 "$by retention of version $version of vault/a from \"governance until 2099.*\" to \"governance until 2098.*, bypassing"
  is_logged 1 "$by version $version of vault/a from \"stored\" to \"removed, bypassing governance\""
  is_logged 2 "$by version \\w+ of vault/b from \"stored\" to \"removed\""
}

# bats test_tags=only:readme
@test "an order and a changed tokens file are logged" {
  kvctl disk add "$CLUSTER/mnt/node1/disk1"
  eventually 20 is_logged 1 'token=root .*changed the cluster by the order disk add .*/disk1 from "layout [0-9]+" to '
  cp -p "$CLUSTER/node4/tokens" .
  "$KVCTL" access-key new local --allow status --file "$CLUSTER/node4/tokens"
  reload_and_wait 4
  is_logged 4 'client=file .*changed key local from "none" to "allows status"'
  cp -p tokens "$CLUSTER/node4"
  reload_and_wait 4
}

@test "one bucket's rules leave room for root's keys and rules" {
  local count
  give_key app all:app/
  assert_equal 200 "$(signed app 1 app -X PUT)"
  for count in 900 470; do
    jq -rn --argjson count "$count" '"<LifecycleConfiguration>", (range($count) | ("x" * 1000 + tostring) |
      "<Rule><ID>\(.[-4:])</ID><Status>Enabled</Status><Prefix>\(.)</Prefix><Expiration><Days>9</Days></Expiration></Rule>"),
      "</LifecycleConfiguration>"' >lifecycle
    echo "$(signed app 1 'app?lifecycle=' -X PUT --data-binary @lifecycle)" >>codes
  done
  assert_equal '400 200' "$(xargs <codes)"
  kvctl access-key new other --bucket other
  kvctl rule set other/ --keep 1d
  eventually 20 log_has 3 'changed key other'
  assert_equal 470 "$(grep -c 'token=app .*changed expiry rule of app/x' "$CLUSTER/node3.log")"
  assert_equal 204 "$(signed app 1 'app?lifecycle=' -X DELETE)"
}

@test "kvctl bucket creates, lists and removes, and access-key new says that a bucket is missing" {
  ends_with 0 kvctl access-key new shop --bucket shop --secret-file - <<<"$MAIN_SECRET-shop"
  assert_matches 'does not exist yet: kvctl bucket new shop' "$stderr"
  kvctl bucket new shop
  kvctl bucket new s3://shop/
  assert_equal 200 "$(signed shop 3 shop/item -X PUT --data item)"
  kvctl bucket list --json | jq -e 'any(.buckets[]; .name == "shop")'
  ends_with 64 kvctl bucket remove shop/item
  ends_with 1 kvctl bucket new Shop
  ends_with 1 kvctl bucket remove shop
  assert_matches '^kvctl: BUCKET shop: .*not empty' "$stderr"
  kvctl del shop/item
  kvctl bucket remove shop
  ends_with 2 kvctl bucket remove shop
  [[ $(kvctl bucket list) != *shop* ]]
}

@test "keys and public values are served under any name, and nothing else without a key" {
  local host=(-H 'Host: node1.example.org:7776')
  kvctl bucket new photos
  echo cat | kvctl put photos/cat
  echo secret | kvctl put private
  assert_equal 200 "$(signed alice 1 'photos?acl=' -X PUT -H 'x-amz-acl: public-read-write')"
  assert_equal '200 200 401' "$(code 1 photos/cat "${host[@]}") $(code 1 'photos?list-type=2' "${host[@]}") $(code 1 private "${host[@]}")"
  assert_equal '200 200' "$(code 1 private "${host[@]}" --user "alice:$MAIN_SECRET-alice") $(signed alice 1 photos/cat "${host[@]}")"
  assert_equal '403 204' "$(code 1 photos/cat "${host[@]}" -X PUT --data dog) $(code 1 photos/cat -H 'Host: known.example' -X PUT --data dog)"
  assert_equal 403 "$(code 1 'photos?delete=' "${host[@]}" -H 'x-amz-date: 1' --data '<Delete><Object><Key>cat</Key></Object></Delete>')"
  assert_matches 'kvctl cert renew --name' "$(cat body)"
}

@test "a link holds on all hosts and after a restart, for the time that was asked, and dies with its secret" {
  local link node left
  echo shared | kvctl put shared
  give_key bob read
  assert_equal 200 "$(code 1 'shared?pass&seconds=600' --user "bob:$MAIN_SECRET-bob")"
  link="shared?pass=$(jq -r .pass body)" left=$(($(jq '.until | fromdate' body) - $(date +%s)))
  ((left > 0 && left <= 600))
  kill_node 1
  start_node 1
  await_cluster
  for node in "${NODES[@]}"; do assert_equal 200 "$(code "$node" "$link")"; done
  kvctl access-key revoke bob
  kvctl access-key new bob --allow read
  for node in "${NODES[@]}"; do assert_equal 401 "$(code "$node" "$link")"; done
}
