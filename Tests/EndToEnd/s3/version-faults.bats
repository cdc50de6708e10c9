# Versions and locks stay exact if the node dies or stalls in the midst of a request of S3.
# Only on a lone host are all steps calls of one process, at which it can be killed: this suite has no other set-up.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/parts
load ../helpers/lib/uploads

setup() {
  start_lone_node
  echo 'made of parts' >parts
  assert_equal 200 "$(create_with_locks bucket)"
}

teardown() { kill_cluster; }

create_with_locks() { s3 1 "$1" -X PUT -H 'x-amz-bucket-object-lock-enabled: true'; }

# dying_at CALL NAME-PATTERN COMMAND...: the node dies when it makes that call about that file, and is started again.
dying_at() {
  inject 1 "$1:signal=KILL" "$(basename "$(find "$CLUSTER/node1/values" -name "$2")")"
  assert_equal 000 "$("${@:3}")"
  wait "$tracer" || true
  kill_node 1
  start_node 1
}

@test "a creation that broke off before the bucket had its locks is finished by the next" {
  dying_at renameat '*settings*' create_with_locks other
  assert_equal '200 404' "$(s3 1 other --head) $(s3 1 'other?object-lock')"
  assert_equal '200 200' "$(create_with_locks other) $(s3 1 'other?object-lock')"
}

@test "a deletion that broke off leaves no bucket without its locks, and passes none to the next bucket" {
  dying_at unlinkat '*bucket%2Fbucket' s3 1 bucket -X DELETE
  assert_equal 200 "$(s3 1 'bucket?object-lock')"
  dying_at renameat '*settings*' s3 1 bucket -X DELETE
  assert_equal '404 200 404' "$(s3 1 bucket --head) $(s3 1 bucket -X PUT) $(s3 1 'bucket?object-lock')"
}

@test "a completion that is repeated after the node has died makes one version" {
  begin_upload key parts
  dying_at unlinkat "*$upload" complete 1 key
  assert_equal 'done' "$(complete 1 key)"
  assert_equal 1 "$(curl --silent "$(url 1 'bucket/key?versions')" | jq '.versions | length')"
}

@test "a completion that takes longer than five seconds still names its version" {
  random_file large 2000000
  begin_upload key large
  inject 1 pread64:delay_exit=7000000:when=1 "$(copies_of "*$upload%2F00001")"
  assert_equal 'done' "$(complete 1 key)"
  assert_equal "$(curl --silent "$(url 1 'bucket/key?versions')" | jq -r '.versions[].version')" "$(field x-amz-version-id)"
}

@test "a PUT fails if its bucket, and with it the default retention, is deleted while the bytes come" {
  local bytes client rule='<Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule>'
  assert_equal 200 "$(s3 1 'bucket?object-lock' -X PUT \
    --data "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>$rule</ObjectLockConfiguration>")"
  exec {client}<>"/dev/tcp/$(node_address 1)/$PORT"
  printf '%s\r\n' 'PUT /bucket/key HTTP/1.1' 'Host: node1' 'x-amz-content-sha256: UNSIGNED-PAYLOAD' 'Content-Length: 5' \
    'Expect: 100-continue' 'Connection: close' '' >&"$client"
  read -r -t 200 -u "$client" bytes
  assert_matches '^HTTP/1.1 100' "$bytes"
  assert_equal 204 "$(s3 1 bucket -X DELETE)"
  printf value >&"$client"
  assert_matches 'OperationAborted.*has no lock' "$(timeout 200 cat <&"$client")"
}
