# A host that has served on its own is given others: what it has and takes meanwhile stays within reach.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/layout

# Node 1 lists no other; the others are not started.
setup() {
  prepare_test_cluster
  rm -rf "$CLUSTER"/node?
  sed -i '/^\[Peers\]/,$d' "$CLUSTER/node1.conf"
  be_patient
  # Uploads stand still for as long as a layout takes.
  configure all uploads '[Limits]' IdleTimeout=1h
}

teardown() { kill_cluster; }

# list N HOST...: has node N list these nodes, from its next start or reload on.
list() {
  local node=$1 peer
  shift
  {
    sed '/^\[Peers\]/,$d' "$CLUSTER/node$node.conf"
    echo "[Peers]"
    for peer in "$@"; do printf 'node%s=%s:%s\n' "$peer" "$(node_address "$peer")" "$PORT"; done
  } >"$CLUSTER/new"
  mv "$CLUSTER/new" "$CLUSTER/node$node.conf"
}

# copies N COUNT: node N's file asks for so many copies.
copies() { sed -i "1i [Cluster]\nReplicas=$2\n" "$CLUSTER/node$1.conf"; }

# relist N HOST...: the same, and node N goes by it when this returns.
relist() {
  local before
  list "$@"
  before=$(reloads "$1")
  kill -HUP "$(node_pid "$1")"
  eventually 30 has_reloaded "$1" "$before"
}

reloads() { grep -c 'configuration reloaded' "$CLUSTER/node$1.log" || true; }

has_reloaded() { (($(reloads "$1") > $2)); }

# is_at_rest N...: the nodes go by one layout, and have nothing left to do nor to repair.
is_at_rest() {
  local node
  is_settled 0 "$@" || return 1
  for node; do [[ $(status "$node" repair) == null ]] || return 1; done
}

# key_of PART PREFIX: a key that lies in the first, second or third part of the slots.
key_of() {
  local number=1
  until (($(slot_of "$2$number") / 21846 + 1 == $1)); do number=$((number + 1)); done
  echo "$2$number"
}

# store N KEY VALUE [CURL-OPTION...]: the status of the answer.
store() {
  curl --silent --output /dev/null --write-out '%{http_code}' --data-binary "$3" --request PUT "${@:4}" \
    "http://$(node_address "$1"):$PORT/$2"
}

# begin_upload N KEY: sends the first half of a value of six bytes. end_upload sends the rest; the status is in answer.
begin_upload() {
  exec {upload}<>"/dev/tcp/$(node_address "$1")/$PORT"
  printf 'PUT /%s HTTP/1.1\r\nHost: a\r\nContent-Length: 6\r\nConnection: close\r\n%s\r\nold' "$2" "${3-}" >&"$upload"
  eventually 30 has_staged "$1" 3
}

end_upload() {
  printf new >&"$upload"
  IFS=' ' read -r -t 60 _ answer _ <&"$upload"
  exec {upload}>&-
}

@test "an upload that ends once its host has a list is found by the first layout" {
  local key node
  key=$(key_of 2 upload)
  start_node 1
  begin_upload 1 "$key"
  relist 1 1 2 3
  end_upload
  assert_equal 201 "$answer"
  assert_equal oldnew "$(get 1 "$key")"
  for node in 2 3; do list "$node" 1 2 3; done
  for node in 2 3; do start_node "$node"; done
  eventually 120 is_at_rest 1 2 3
  for node in 1 2 3; do assert_equal oldnew "$(get "$node" "$key")"; done
}

@test "an upload that ends after the first layout is stored by that" {
  local key node
  key=$(key_of 2 upload)
  start_node 1
  begin_upload 1 "$key" $'If-None-Match: *\r\n'
  for node in 1 2 3; do
    list "$node" 1 2 3
    copies "$node" 3
  done
  for node in 2 3; do start_node "$node"; done
  relist 1 1 2 3
  eventually 120 is_at_rest 1 2 3
  end_upload
  assert_equal 201 "$answer"
  for node in 1 2 3; do assert_equal oldnew "$(get "$node" "$key")"; done
}

@test "an upload to a host without values that lists a cluster, which does not list it, is stored there" {
  local key node
  for node in 2 3; do list "$node" 2 3; done
  for node in 2 3; do start_node "$node"; done
  eventually 60 is_at_rest 2 3
  key=$(key_of 2 upload)
  start_node 1
  begin_upload 1 "$key"
  relist 1 1 2 3
  eventually 60 has_layout 1
  end_upload
  assert_equal 201 "$answer"
  for node in 1 2 3; do assert_equal oldnew "$(get "$node" "$key")"; done
  staging_is_empty 1
}

has_layout() { [[ $(status "$1" layout) != null ]]; }

# bats test_tags=slow
@test "a host with values serves them, and takes more, until the others that it lists are there" {
  local node number
  start_node 1
  for number in {1..12}; do assert_equal 201 "$(store 1 "key$number" "value $number")"; done
  relist 1 1 2 3
  eventually 30 test -e "$CLUSTER/node1/alone"
  run -0 "$KVNODE" --check-config --config "$CLUSTER/node1.conf"
  [[ $output != *stranded* ]]
  serves_alone
  # So it does after a crash.
  kill_node 1
  start_node 1
  assert_equal "value 12" "$(get 1 key12)"
  serves_alone
  for node in 2 3; do list "$node" 1 2 3; done
  start_node 2
  start_node 3
  eventually 120 is_at_rest 1 2 3
  for node in 1 2 3; do
    for number in {1..12}; do assert_equal "value $number" "$(get "$node" "key$number")"; done
    assert_equal "ERROR: GET gone: no such key" "$(get "$node" gone)"
  done
  [[ ! -e $CLUSTER/node1/alone ]]
}

serves_alone() {
  local number
  assert_equal null "$(status 1 stranded)"
  for number in {1..12}; do assert_equal "value $number" "$(get 1 "key$number")"; done
  store 1 gone value
  assert_equal "" "$(del 1 gone)"
  assert_equal "ERROR: GET gone: no such key" "$(get 1 gone)"
  assert_equal 12 "$(curl --silent --fail "http://127.0.0.1:$PORT/?list" | jq '.values | length')"
}

@test "a host without the list logs once that it refuses another, however often that asks" {
  # A new host refuses all other machines, but these nodes share one.
  configure 1 others '[Access]' AllowedPeers=192.0.2.0/24
  start_node 1
  list 2 1 2
  start_node 2
  eventually 30 has_refused 10
  eventually 10 log_has 1 'is not allowed (AllowedPeers=)'
  assert_equal '' "$(grep -o 'refused: .*AllowedPeers=.*' "$CLUSTER/node1.log" | sort | uniq --repeated)"
}

# has_refused COUNT: node 1 has refused at least so many requests.
has_refused() {
  curl --silent --fail http://127.0.0.1:7777/metrics |
    awk -v count="$1" '/^kvnode_requests_total.*client_error/ { sum += $2 } END { exit sum < count }'
}

# bats test_tags=slow
@test "while values move, none is called stranded" {
  local node number
  start_node 1
  for number in {1..40}; do store 1 "key$number" "value $number"; done
  relist 1 1 2 3
  for node in 2 3; do list "$node" 1 2 3; done
  start_node 2
  start_node 3
  until is_at_rest 1 2 3; do
    for node in 1 2 3; do assert_equal null "$(status "$node" stranded)"; done
    # They are counted once a second.
    sleep 0.2
  done
}

@test "a host that has lost its disk, with the only copy, says so" {
  local node key
  for node in 1 2; do list "$node" 1 2; done
  for node in 1 2; do start_node "$node"; done
  eventually 60 is_at_rest 1 2
  key=$(key_owned_by 4 key)
  assert_equal 201 "$(store 1 "$key" value)"
  kill_node 2
  rm -rf "$CLUSTER/node2"
  start_node 2
  for node in 2 1; do
    eventually 30 says "$node" "$key" "node2 has another disk than before, and the value's only copy was on that: mount it, or give up what was on it \(kvctl layout force --accept-loss node2\)"
  done
}

says() { [[ $(get "$1" "$2") =~ $3 ]]; }

# s3 N PATH CURL-OPTION...: a request as S3's clients make them; the answer is in body.
s3() {
  curl --silent --fail --output "$BATS_TEST_TMPDIR/body" --aws-sigv4 aws:amz:us-east-1:s3 --user any:any \
    --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "${@:3}" "http://$(node_address "$1"):$PORT/$2"
}

@test "an upload in parts that a host began on its own is completed through another" {
  local id tag node
  start_node 1
  s3 1 photos -X PUT
  s3 1 'photos/large?uploads' -X POST
  id=$(sed -n 's:.*<UploadId>\(.*\)</UploadId>.*:\1:p' "$BATS_TEST_TMPDIR/body")
  echo part >"$BATS_TEST_TMPDIR/part"
  s3 1 "photos/large?partNumber=1&uploadId=$id" --upload-file "$BATS_TEST_TMPDIR/part" --dump-header "$BATS_TEST_TMPDIR/fields"
  tag=$(sed -n 's/^etag: \(.*\)\r$/\1/Ip' "$BATS_TEST_TMPDIR/fields")
  relist 1 1 2 3
  for node in 2 3; do list "$node" 1 2 3; done
  for node in 2 3; do start_node "$node"; done
  eventually 120 is_at_rest 1 2 3
  s3 3 "photos/large?uploadId=$id" --data-binary \
    "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>$tag</ETag></Part></CompleteMultipartUpload>"
  for node in 1 2 3; do assert_equal part "$(get "$node" photos/large)"; done
}
