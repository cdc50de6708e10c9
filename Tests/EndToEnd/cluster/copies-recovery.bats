# Three hosts with three copies, of which all or most are restored from backups of different times.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/layout
load ../helpers/lib/kvctl

# Node 1 is backed up first and node 3 last, so node 3 remembers the other disks as later than their backups.
setup() {
  cd "$BATS_TEST_TMPDIR" || return
  prepare_test_cluster
  rm -rf "$CLUSTER"/node?
  be_patient
  for node in 1 2 3; do list_copies "$node" 3 1 2 3; done
  start_all 1 2 3
  eventually 60 is_settled 0 1 2 3
  store first kept missed1 missed2 missed3 changed{1..8}
  back_up 1
  store second changed{1..8}
  back_up 2
  store third changed{1..8} late
  eventually 30 has_heard_of 13
  back_up 3
  # Each of these values is in two backups only.
  for node in 1 2 3; do rm "backup$node"/values/??/"missed$node"; done
  kill_cluster
  for node in 1 2 3; do rm -r "$CLUSTER/node$node"; done
}

teardown() { kill_cluster; }

start_all() {
  local node
  for node; do launch_node "$node"; done
  for node; do await_node "$node"; done
}

# store TEXT KEY...: returns once all hosts have the values.
store() {
  local key
  echo "$1" >value
  for key in "${@:2}"; do assert_equal "$key" "$(put 1 "$key" value)"; done
  for key in "${@:2}"; do eventually 60 all_have "$key" "$1"; done
}

all_have() { [[ $(cat "$CLUSTER"/node[123]/values/??/"$1" 2>/dev/null | grep -cx "$2") == 3 ]]; }

# has_heard_of COUNT: node 3 has heard that every host has so many values.
has_heard_of() {
  "$KVCTL" layout --json --config "$CLUSTER/node3.conf" | jq --exit-status "all(.hosts[]; .values == $1)" >/dev/null
}

# back_up N: a node that stops writes down what it has heard of the others.
back_up() {
  kill -TERM "$(node_pid "$1")"
  eventually 60 node_is_gone "$1"
  cp -a "$CLUSTER/node$1" "backup$1"
  start_node "$1"
  eventually 60 is_settled 0 1 2 3
}

# Restores nodes 1 and 2. Node 2 remembers node 1 as later than its backup.
keep_two() {
  cp -a backup1 "$CLUSTER/node1"
  cp -a backup2 "$CLUSTER/node2"
}

is_well() { kvctl status >told 2>&1 && ! grep -qE '^(layout|copies|problem):' told; }

# serves TEXT N...: these nodes give what most backups have, have the text in the changed values, and take a new one.
serves() {
  local node key
  for node in "${@:2}"; do
    for key in kept missed{1..3}; do assert_equal "$key first" "$key $(get "$node" "$key")"; done
    for key in changed{1..8}; do assert_equal "$key $1" "$key $(get "$node" "$key")"; done
    assert_equal new "$(put "$node" new value)"
  done
}

@test "a cluster whose hosts are all restored serves again, with the newest values that a backup has" {
  for node in 1 2 3; do mv "backup$node" "$CLUSTER/node$node"; done
  start_all 3 2 1
  eventually 30 is_well
  serves third 1 2 3
  assert_equal third "$(get 1 late)"
  grep -q 'older than other hosts remember' "$CLUSTER/node1.log"
  grep -q 'older than other hosts remember' "$CLUSTER/node2.log"
}

# bats test_tags=slow
@test "two restored hosts do not wait for the disk of a third that is started empty" {
  keep_two
  start_all 2 1
  eventually 30 has_advice
  start_node 3
  eventually 120 is_well
  serves second 1 2 3
  eventually 60 all_have missed1 first
}

has_advice() { [[ $(status 1 progress) == *'waits for node3: '* ]]; }

# bats test_tags=slow
@test "two restored hosts go on without a third that is gone, by the command that status names" {
  keep_two
  start_all 2 1
  eventually 30 has_advice
  # Node 1 answers, but has no vote.
  for node in 1 2; do
    assert_equal 503 "$(curl --silent --output /dev/null --write-out '%{http_code}' "$(url "$node" minio/health/cluster/read)")"
  done
  run kvctl status
  assert_matches 'run on node1: kvctl layout force --accept-loss node3' "$output"
  ends_with 1 kvctl layout force --accept-loss node2 --yes
  assert_matches 'node2 has been heard of lately' "$stderr"
  ends_with 0 kvctl layout force --accept-loss node3 --yes
  serves second 1 2
  start_node 3
  eventually 120 is_well
  serves second 3
}
