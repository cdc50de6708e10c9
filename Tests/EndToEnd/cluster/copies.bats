# Three copies of each value on four nodes: what works, and what is told, while some of them are away.
# Each test has its own cluster. Tests that leave all nodes running belong in copies-healthy.bats.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/copies

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  prepare_test_cluster
  start_with_three_copies
  choose_key key
}

teardown() {
  cat "$CLUSTER"/node?.pid | xargs kill -CONT 2>/dev/null || true
  kill_cluster
  if [[ -e image1 ]]; then umount --lazy "$CLUSTER"/node? 2>/dev/null || true; fi
}

etag() { curl --silent --head "$(url "$1")" | tr -d '\r' | awk 'tolower($1) == "etag:" { print $2 }'; }

# await_copies FILE: a PUT is answered once most owners have the value; this waits for the last one.
await_copies() {
  local owner
  for owner in "${owners[@]}"; do eventually 30 holds "$owner" "$1"; done
}

freeze() { kill -STOP "$(node_pid "$1")"; }

# thaw N: node N goes on, and the others find that it does: until then one more that hangs would be one too many.
thaw() {
  local node
  kill -CONT "$(node_pid "$1")"
  for node in "${NODES[@]}"; do eventually 30 trusts "$node" "$1"; done
}

# trusts N M: node N sends requests to node M.
trusts() { ! grep -F "node$2 (" "$CLUSTER/node$1.log" | grep ' react' | tail -n 1 | grep -q 'does not react'; }

@test "what is kept beside a value is kept beside each copy" {
  local node
  store 2 old "$key" --header 'Content-Type: text/plain' --header 'Kvnode-Meta-Colour: blue'
  kill_node 1
  for node in 2 3 4; do
    curl --silent --head "$(url "$node")" | tr -d '\r' >./head
    has_field 'content-type: text/plain'
    has_field 'kvnode-meta-colour: blue'
  done
}

# bats test_tags=slow
@test "a PUT that comes once more by its idempotency key is done once, whichever node is asked" {
  local again=(--header 'Idempotency-Key: "3f1c"' --header 'If-None-Match: *') value
  for value in small old; do
    [[ $value != small ]] || echo little >small
    key=$(key_owned_by 1 "$value-")
    assert_equal 201 "$(store 1 $value "$key" "${again[@]}")"
    local tag
    tag=$(tr -d '\r' <./head | grep -i '^etag:')
    await_copies $value
    # Without its key the condition is against it, as always.
    assert_equal 412 "$(store 1 $value "$key" --header 'If-None-Match: *')"
    for node in 1 2 4; do
      assert_equal 200 "$(store $node $value "$key" "${again[@]}")"
      assert_equal "$tag" "$(tr -d '\r' <./head | grep -i '^etag:')"
      assert_equal 422 "$(store $node new "$key" "${again[@]}")"
      assert_equal "PUT $key: another value was stored with the same Idempotency-Key" "$(cat answer)"
    done
    fetch 4 $value
    # It is the first owner that has the others throw away what was not needed, after its answer.
    for node in 1 2 3; do eventually 20 staging_is_empty $node; done
    # With the first owner gone the next one recognises it.
    kill_node 1
    assert_equal 200 "$(store 4 $value "$key" "${again[@]}")"
    start_node 1
    eventually 30 fetch 1 $value
    for node in 1 2 3; do
      holds $node $value
      eventually 20 staging_is_empty $node
    done
    # Once something else is there the condition counts.
    assert_equal 204 "$(store 4 new "$key")"
    assert_equal 412 "$(store 4 $value "$key" "${again[@]}")"
    assert_equal 204 "$(status 4 DELETE)"
    assert_equal 201 "$(store 4 $value "$key" "${again[@]}")"
  done
}

@test "with one owner down all works through each of the others" {
  local node down
  for down in "${owners[@]}"; do
    store 4 old >/dev/null
    kill_node "$down"
    for node in "${NODES[@]}"; do
      if ((node == down)); then continue; fi
      fetch "$node" old
      assert_equal 204 "$(store "$node" new)"
      fetch "$node" new
      assert_equal 412 "$(store "$node" old "$key" --header 'If-None-Match: *')"
      assert_equal 412 "$(store "$node" old "$key" --header 'If-Match: "0"')"
      assert_equal 204 "$(store "$node" old "$key" --header "If-Match: $(etag "$node")")"
      assert_equal 204 "$(status "$node" DELETE)"
      assert_equal 404 "$(status "$node" GET)"
      assert_equal 201 "$(store "$node" old "$key" --header 'If-None-Match: *')"
    done
    start_node "$down"
    fetch "$down" old
  done
}

@test "with two owners down nothing is done, and that is said" {
  local node
  store 4 old >/dev/null
  kill_node 2
  kill_node 3
  for node in 1 4; do
    assert_equal 503 "$(store "$node" new)"
    has_field 'kvnode-outcome: none'
    assert_matches 'nothing was done|cannot be reached' "$(cat answer)"
    assert_equal 503 "$(status "$node" DELETE)"
    assert_equal 503 "$(status "$node" GET)"
    assert_matches '^ERROR: PUT .*(nothing was done|cannot be reached)' "$(put "$node" "$key" new)"
  done
  for method in GET DELETE; do
    assert_equal 503 "$(status 1 $method)"
    assert_matches 'are available \(no answer from node2, node3\); nothing was done$' "$(cat answer)"
  done
  assert_equal 503 "$(status 4 GET)"
  assert_matches 'no answer from node2, node3' "$(cat answer)"
  start_node 2
  for node in 1 2 4; do fetch "$node" old; done
}

@test "with two owners down a read that takes any copy is served from the one that is left, marked with its age" {
  local node
  store 4 old >/dev/null
  await_copies old
  etag=$(etag 4)
  # While most can be asked, what most agree on is served, and nothing is marked.
  assert_equal 200 "$(status 4 GET --header 'Kvnode-Consistency: any')"
  has_field 'kvnode-consistency: any' && return 1
  # The last two owners: those that are asked go on to the third.
  kill_node 1
  kill_node 2
  for node in 3 4; do
    assert_equal 503 "$(status "$node" GET)"
    assert_equal 200 "$(status "$node" GET --header 'Kvnode-Consistency: any')"
    cmp answer old
    has_field 'kvnode-consistency: any'
    has_field 'age: [0-9][0-9]*'
    assert_equal 206 "$(status "$node" GET --header 'Kvnode-Consistency: any' --range 100-199)"
    cmp answer <(tail -c +101 old | head -c 100)
    assert_equal 304 "$(status "$node" GET --header 'Kvnode-Consistency: any' --header "If-None-Match: $etag")"
    assert_equal 400 "$(status "$node" GET --header 'Kvnode-Consistency: most')"
    assert_equal "GET $key: Kvnode-Consistency: expected majority or any" "$(cat answer)"
  done
  # The setting is that of the node that is asked, for classic clients too.
  configure 4 reads '[Cluster]' Reads=any
  kill -HUP "$(node_pid 4)"
  eventually 10 log_has 4 'configuration reloaded'
  assert_equal 200 "$(status 4 GET)"
  has_field 'kvnode-consistency: any'
  get 4 "$key" | cmp - old
  assert_equal 503 "$(status 4 GET --header 'Kvnode-Consistency: majority')"
  assert_equal 503 "$(status 3 GET)"
  # If no reachable owner has the key, the node cannot tell whether it exists.
  absent=$(key_owned_by 1 absent)
  assert_equal 503 "$(curl --silent --output answer --write-out '%{http_code}' "$(url 4 "$absent")")"
  # And nothing is written.
  assert_equal 503 "$(store 4 new)"
  start_node 2
  assert_equal 200 "$(status 4 GET)"
  has_field 'kvnode-consistency: any' && return 1
  cmp answer old
}

@test "an owner that is alone and lacks a value does not say that there is none, to a read that takes any copy" {
  kill_node 3
  store 4 old >/dev/null
  kill_node 2
  kill_node 1
  start_node 3
  for node in 3 4; do assert_equal 503 "$(status "$node" GET --header 'Kvnode-Consistency: any')"; done
}

# bats test_tags=slow
@test "an owner that hangs is not waited for, neither with values nor with votes" {
  local node
  store 4 old >/dev/null
  random_file large 20000000
  # Short enough to be sat out, and long enough for the owners that are only busy.
  configure all limits '[Limits]' ConnectTimeout=15s
  for node in "${NODES[@]}"; do kill -HUP "$(node_pid "$node")"; done
  for node in "${NODES[@]}"; do eventually 30 log_has "$node" 'configuration reloaded'; done
  for frozen in 1 3; do
    freeze "$frozen"
    for node in 2 4; do
      assert_matches '^20[014]$' "$(store "$node" large)"
      fetch "$node" large
      assert_matches '^20[014]$' "$(store "$node" new)"
      fetch "$node" new
    done
    thaw "$frozen"
    fetch "$frozen" new
  done
}

has_missed() { (($(metric "$1" "kvnode_relay_failures_total{peer=\"node$2\",failure=\"unreachable\"}") + 0 > 0)); }

@test "owners that were passed over as slow are asked again if the last one is down" {
  local client
  store 1 old >/dev/null
  await_copies old
  kill_node 3
  freeze 1
  freeze 2
  fetch "$stranger" old &
  client=$!
  eventually 30 has_missed "$stranger" 3
  thaw 1
  thaw 2
  wait "$client"
}

# has_parts UPLOAD COUNT: on the second and the third owner together.
has_parts() { (($(find "$CLUSTER"/node[23]/values -name "*$1*" -size +100k | wc -l) == $2)); }

@test "the parts of an S3 upload are removed while their first owner is down" {
  local object upload part s3=(--silent --show-error --fail --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD')
  object=$(url "$stranger" "$(key_owned_by 1 bucket/object)")
  curl "${s3[@]}" --request PUT "$(url "$stranger" bucket)"
  upload=$(curl "${s3[@]}" --request POST "$object?uploads" | sed -n 's:.*<UploadId>\(.*\)</UploadId>.*:\1:p')
  kill_node 1
  for part in 1 2 3; do curl "${s3[@]}" --upload-file old "$object?partNumber=$part&uploadId=$upload"; done
  has_parts "$upload" 6
  curl "${s3[@]}" --request DELETE "$object?uploadId=$upload"
  has_parts "$upload" 0
}

# Starts the cluster anew, each owner with a disk of its own, of 48 MiB.
start_on_small_disks() {
  local node
  if ((EUID != 0)); then skip 'mounting needs root'; fi
  kill_cluster
  for node in "${owners[@]}"; do
    truncate -s 48M "image$node"
    mkfs.ext4 -q -F -m 0 "image$node"
    mv "$CLUSTER/node$node" "moved$node"
    mkdir "$CLUSTER/node$node"
    mount -o loop "image$node" "$CLUSTER/node$node"
    cp -a "moved$node/." "$CLUSTER/node$node"
  done
  start_cluster
}

# bats test_tags=slow
@test "a value is replaced again and again where the owners' disks have room for two" {
  start_on_small_disks
  random_file large 16000000
  for _ in {1..10}; do assert_matches '^20[14]$' "$(store 1 large)"; done
  fetch 4 large
}

# What is deleted must make room also where not a block is left for the deletion's own record.
# bats test_tags=slow
@test "owners whose disks are full to the last block delete, and have their space back" {
  local node
  start_on_small_disks
  random_file large 8000000
  assert_equal 201 "$(store 1 large)"
  await_copies large
  for node in "${owners[@]}"; do
    dd if=/dev/zero of="$CLUSTER/node$node/filler" bs=512 status=none 2>/dev/null || true
    sync -f "$CLUSTER/node$node"
    dd if=/dev/zero of="$CLUSTER/node$node/filler2" bs=512 status=none 2>/dev/null || true
    sync -f "$CLUSTER/node$node"
  done
  # Node 4 has space, but is only one of three owners.
  for node in "${NODES[@]}"; do
    assert_equal 507 "$(store "$node" large "$(key_owned_by 4 other)")"
    assert_equal 507 "$(store "$node" large)"
  done
  assert_equal 204 "$(status 4 DELETE)"
  for node in "${owners[@]}"; do eventually 30 has_space "$node"; done
  assert_equal 201 "$(store 4 new)"
  fetch 1 new
}

has_space() { (($(df --block-size=1 --output=avail "$CLUSTER/node$1" | tail -n 1) > 7000000)); }

# bats test_tags=slow
@test "an owner whose disk is full keeps nothing from being stored" {
  local node full
  for full in 1 3; do
    configure "$full" full '[Node]' MinFree=99%
    kill_node "$full"
    start_node "$full"
    random_file large 3000000
    for node in "${NODES[@]}"; do
      assert_matches '^20[014]$' "$(store "$node" large)"
      fetch "$full" large
      assert_matches '^20[014]$' "$(store "$node" new)"
      fetch "$full" new
      assert_equal 204 "$(status "$node" DELETE)"
    done
    store "$full" old >/dev/null
    configure "$full" full '[Node]' MinFree=0
    kill_node "$full"
    start_node "$full"
    # It gets what it missed.
    eventually 60 holds "$full" old 2
  done
}

# bats test_tags=slow
@test "an owner that comes back with an empty disk keeps no request waiting while it is filled" {
  local node
  store 4 old >/dev/null
  kill_node 1
  rm -rf "$CLUSTER/node1"
  start_node 1
  for _ in 1 2 3 4 5; do
    for node in "${NODES[@]}"; do
      assert_matches '^20[014]$' "$(store "$node" new)"
      fetch "$node" new
    done
  done
  eventually 120 holds 1 new 2
}

@test "a value goes on at the next owner when its source is killed amid it, and when it hangs" {
  random_file large 60000000
  store 2 large >/dev/null
  local signal
  for signal in KILL STOP; do
    curl --silent --fail --limit-rate 20M "$(url "$stranger")" --output got &
    eventually 20 has_received got 5000000
    # The first owner is asked first.
    kill -$signal "$(node_pid 1)"
    wait $! || { tail -n 5 "$CLUSTER"/node?.log >&2; return 1; }
    cmp got large
    if [[ $signal == KILL ]]; then start_node 1; else kill -CONT "$(node_pid 1)"; fi
    rm got
    eventually 20 fetch 1 large
  done
}

@test "an owner that cannot read its own copy of a large value sends the value from another owner" {
  random_file large 3000000
  store 1 large >/dev/null
  await_copies large
  inject 1 sendfile,pread64,preadv2:error=EIO "$(value_on 1)"
  fetch 1 large
  has_injected 1
}

has_received() { [[ -e $1 ]] && (($(stat --format %s "$1") >= $2)); }

@test "a coordinator that is killed amid a PUT leaves the old value, or the new one, whole" {
  random_file large 60000000
  store 2 old >/dev/null
  # The rest is held back, so that the upload cannot be over too early.
  { head -c 10000000 large && eventually 60 node_is_gone 1 && tail -c +10000001 large; } 3>&- |
    curl --silent --upload-file - --header 'Transfer-Encoding:' --header 'Content-Length: 60000000' "$(url 1)" 3>&- &
  local upload=$!
  eventually 20 another_has_staged 5000000
  kill_node 1
  if wait "$upload"; then return 1; fi
  for node in 2 3 4; do fetch "$node" old; done
  for node in 2 3; do eventually 20 staging_is_empty "$node"; done
  start_node 1
  fetch 1 old
}

# An owner that is slow to take the bytes is left out, but not both are.
another_has_staged() { has_staged 2 "$1" || has_staged 3 "$1"; }

has_upload() { [[ $(find "$CLUSTER/node$1/staging" -name 'upload-*' -size +1) ]]; }

# bats test_tags=slow
@test "staged bytes stay while their PUT is in progress, and go within minutes once it is over or its node is killed" {
  local over=$CLUSTER/node2/staging/upload-1-5-0000000000000000
  assert_equal 201 "$(store 1 old)"
  await_copies old
  # Without node 3, the PUT has to wait for the disk of node 1.
  kill_node 3
  configure 1 patience '[Limits]' IdleTimeout=800s
  reload_and_wait 1
  inject 1 fsetxattr:delay_enter=800000000
  curl --silent --upload-file new "$(url 1)" 3>&- &
  eventually 30 has_upload 2
  # It is younger than the PUT's bytes, and no request knows of it.
  touch "$over"
  eventually 60 test ! -e "$over"
  has_upload 2
  kill -KILL "$(node_pid 1)"
  end_injection
  eventually 60 staging_is_empty 2
  start_node 3
  fetch 2 old
}
