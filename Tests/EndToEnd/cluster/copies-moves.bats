# Changes of the layout where values have several copies, and disks that are lost, under clients. The processes that get
# values are killed in the midst.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/layout

KVCTL=${KVCTL:-${KVNODE%/*}/kvctl}

setup_file() { export BATS_TEST_TIMEOUT=1500; }

setup() {
  prepare_test_cluster
  rm -rf "$CLUSTER"/node?
  be_patient
}

teardown() {
  kill_cluster
}

# steps STEP...: see helpers/load/copies.py.
steps() {
  run /usr/bin/python3 "$HELPERS/load/copies.py" "$KVNODE" "$BATS_TEST_TMPDIR" 1 "$@"
  echo "$output"
  for node in 1 2 3 4 5; do tail -n 5 "$BATS_TEST_TMPDIR/node$node.log" 2>/dev/null || true; done
  assert_equal 0 "$status"
}

list() { list_copies "$@"; }

says() { [[ $(status "$1" progress) == *"$2"* ]]; }

# Three new nodes that keep three copies.
start_three() {
  for node in 1 2 3; do list "$node" 3 1 2 3; done
  for node in 1 2 3; do launch_node "$node"; done
  for node in 1 2 3; do await_node "$node"; done
  eventually 30 is_settled 0 1 2 3
}

# wipe N: node N is killed, and starts again with an empty disk.
wipe() {
  kill_node "$1"
  rm -rf "$CLUSTER/node$1"
  start_node "$1"
}

# copies_of KEY: on which nodes its value lies.
copies_of() { find "$CLUSTER"/node?/values -name "$1" -type f -size +0 | sed 's|/values/.*||; s|.*/node||' | sort | tr -d '\n'; }

lie_on() {
  local number
  for number in $(seq "$1"); do [[ $(copies_of "key$number") == "$2" ]] || return 1; done
}

store_many() {
  local number
  for number in $(seq "$1"); do
    printf 'value %s' "$number" >"$BATS_TEST_TMPDIR/value"
    put "$2" "key$number" "$BATS_TEST_TMPDIR/value" >>"$BATS_TEST_TMPDIR/stored"
  done
}

has_all() {
  local number
  for number in $(seq "$1"); do assert_equal "value $number" "$(get "$2" "key$number")" || return 1; done
}

# bats test_tags=slow
@test "a host whose disk fails to remove what has moved away ends the change, and removes it once the disk works" {
  cd "$BATS_TEST_TMPDIR"
  list 1 1 1
  start_node 1
  store_many 30 1
  inject 1 unlinkat:error=EIO "$(dirname "$(find "$CLUSTER/node1/values" -name "$(moving_key)")")"
  for node in 1 2; do list "$node" 1 1 2; done
  start_node 2
  reload 1
  eventually 60 is_settled 1 1 2
  eventually 30 log_has 1 'cannot be removed, which is tried again'
  eventually 30 has_stranded
  assert_equal 12 "$(copies_of "$(moving_key)")"
  end_injection
  eventually 60 has_none_stranded
  assert_equal 2 "$(copies_of "$(moving_key)")"
  has_all 30 1
}

# One of store_many's keys that the second of two hosts owns.
moving_key() {
  local number
  for number in $(seq 30); do
    if [[ $(echo "key$number" | md5sum) == [9a-f]* ]]; then break; fi
  done
  echo "key$number"
}

has_stranded() { [[ $(metric 1 'kvnode_stranded_values{owner="node2"}') ]]; }

has_none_stranded() { ! has_stranded; }

@test "one host with values becomes three with a copy each, and one disk after the other is lost without any loss" {
  list 1 1
  start_node 1
  store_many 30 1
  for node in 1 2 3; do list "$node" 3 1 2 3; done
  start_node 2
  start_node 3
  reload 1
  eventually 240 is_settled 1 1 2 3
  lie_on 30 123
  for node in 1 2 3; do
    version=$(status 1 layout)
    wipe "$node"
    other=$((node % 3 + 1))
    eventually 60 says "$other" "node$node has a new disk: copies are being made"
    eventually 240 is_settled "$version" 1 2 3
    lie_on 30 123
    has_all 30 "$node"
  done
  # No host has to be given up for that, and kvctl says so to an operator who tries.
  run "$KVCTL" --config "$CLUSTER/node1.conf" layout force --yes --accept-loss node3
  ((status != 0))
  assert_matches 'most copies of each value are left' "$output"
}

# bats test_tags=slow
@test "what has lost two of three copies goes on from the third, and gets new ones" {
  start_three
  store_many 20 2
  eventually 30 lie_on 20 123
  for node in 2 3; do
    kill_node "$node"
    rm -rf "$CLUSTER/node$node"
  done
  assert_matches 'too few of the hosts with its copies' "$(get 1 key1)"
  # A host of which there was a sign of life lately is not given up.
  eventually 60 "$KVCTL" --config "$CLUSTER/node1.conf" layout force --yes --accept-loss node2 --accept-loss node3
  has_all 20 1
  put 1 key21 <(printf 'value 21')
  version=$(status 1 layout)
  start_node 2
  start_node 3
  eventually 240 is_settled "$version" 1 2 3
  lie_on 21 123
  has_all 21 3
}

# change_order HOST...: nodes 1 and 3, which are there, list the hosts in this order, and it comes into force.
change_order() {
  local version node
  version=$(status 1 layout)
  for node in 1 3; do
    list "$node" 3 "$@"
    reload "$node"
  done
  eventually 60 is_settled "$version" 1 3
}

is_everywhere() {
  local node
  for node in 1 2 3; do [[ $(get "$node" "$1") == "$2" ]] || return 1; done
}

# bats test_tags=slow
@test "a host that was down while the order of the list changed twice keeps its values, and no old ones come back" {
  local key
  start_three
  for key in key{1..12}; do put 1 "$key" <(echo old); done
  eventually 30 lie_on 12 123
  kill_node 3
  for key in key{1..12}; do put 1 "$key" <(echo new); done
  # This one has no room, so it stays behind; and one of the two that have the new values goes.
  configure 3 full '[Node]' MinFree=99%
  start_node 3
  kill_node 2
  change_order 2 1 3
  change_order 1 2 3
  start_node 2
  for key in key{1..12}; do eventually 30 is_everywhere "$key" new; done
  assert_equal '' "$(find "$CLUSTER/node2" -path '*/aside/*' -type f)"
}

has_no_values() { [[ $(told "$1" | jq -c '[.values, .counting]') == '[0,null]' ]]; }

@test "a host that was down while it was removed comes to have no values, also of keys that were deleted meanwhile" {
  local node version
  start_three
  store_many 6 1
  eventually 30 lie_on 6 123
  kill_node 3
  version=$(status 1 layout)
  # With one copy a deletion leaves nothing behind.
  for node in 1 2 3; do list "$node" 1 1 2; done
  for node in 1 2; do reload "$node"; done
  eventually 60 is_settled "$version" 1 2
  for key in key5 key6; do assert_equal '' "$(del 1 "$key")"; done
  start_node 3
  eventually 15 has_no_values 3
  assert_equal 'value 5value 6' "$(cat "$CLUSTER"/node3/aside/key*)"
  assert_equal null "$(status 3 stranded)"
  has_all 4 3
}

# bats test_tags=slow
@test "where a value lies, and what a change would move, is told of all copies" {
  start_three
  store_many 10 2
  eventually 30 lie_on 10 123
  run "$KVCTL" --config "$CLUSTER/node1.conf" where --json key1
  assert_equal '["node1","node2","node3"]' "$(jq -c '.owners | sort' <<<"$output")"
  run "$KVCTL" --config "$CLUSTER/node1.conf" where key1
  assert_equal 2 "$(grep -c '^copy   node' <<<"$output")"
  list 4 1 1 2 3
  run "$KVCTL" --config "$CLUSTER/node1.conf" layout plan --json "$CLUSTER/node4.conf"
  assert_equal '[10,0,20]' "$(jq -c '[.values, .moved_values, ([.hosts[].leaving_values] | add)]' <<<"$output")"
}

# bats test_tags=slow
@test "from one copy to three and back under clients, while who gets values is killed" {
  steps 123x1 123x3kill again2 123x1kill
}

# bats test_tags=slow
@test "hosts join and leave where there are three copies, under clients, while who gets values is killed" {
  steps 123x3 1234x3kill 234x3kill 2345x3
}

# bats test_tags=slow
@test "one disk and then another is lost under clients, while the host that is filled again is killed" {
  steps 123x3 wipe2kill wipe3 wipe1kill
}
