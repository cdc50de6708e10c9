# A host that is slow, not dead, in a cluster with three copies. bench/sick-host measures what it costs.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/layout

KVCTL=${KVCTL:-${KVNODE%/*}/kvctl}

setup() {
  prepare_test_cluster
  cd "$BATS_TEST_TMPDIR" || return
  rm -rf "$CLUSTER"/node?
  be_patient
  random_file value 300000
  count=0
}

teardown() { kill_cluster; }

start_hosts() {
  local node
  for node; do
    list_copies "$node" 3 "$@"
    start_node "$node"
  done
  eventually 60 is_settled 0 "$@"
}

# store_until COMMAND...: stores one more value, and tries the command.
store_until() {
  count=$((count + 1))
  curl --silent --show-error --fail --upload-file value "$(url 1 "key$((count % 20))")" || exit
  "$@"
}

reports() { [[ $(told "$1") == *".code\":\"$2"* ]]; }

is_cleared() { ! reports 3 slow_; }

hold_the_same() { [[ $("$HELPERS/lib/tree.py" "$CLUSTER/node1") == "$("$HELPERS/lib/tree.py" "$CLUSTER/node3")" ]]; }

@test "a host with a slow disk is named with the cause, and gets its copies when it has recovered" {
  start_hosts 1 2 3
  inject 3 fsync:delay_enter=700000
  eventually 120 store_until reports 3 slow_disk
  run -0 "$KVCTL" status --node 127.0.0.2
  assert_matches 'note: node3 has a slow disk, and is asked last: a sync takes [0-9]{3,} ms' "$output"
  assert_equal '["node3"]' "$(curl --silent "$(url 1 '?cluster')" | jq -c '.problems[] | select(.code == "slow_disk") | .hosts')"
  assert_metric 3 'kvnode_problem{code="slow_disk",severity="warning"}' 1
  end_injection
  eventually 120 store_until is_cleared
  eventually 120 hold_the_same
}

has_sent_bytes() { (($(metric "$1" kvnode_sent_bytes_total) > 0 || $(metric "$2" kvnode_sent_bytes_total) > 0)); }

@test "a read that crawls goes on at another owner" {
  local first second third
  start_hosts 1 2 3 4
  random_file large 100000000
  curl --silent --show-error --fail --upload-file large "$(url 1 key)"
  read -r first second third < <(curl --silent "$(url 1 'key?owners')" | jq -r '.owners | map(.[4:]) | join(" ")')
  # Less than the second after which an owner counts as silent.
  inject "$first" sendfile:delay_enter=600000
  curl --silent --show-error --fail "$(url $((1 + 2 + 3 + 4 - first - second - third)) key)" | cmp - large
  eventually 20 has_sent_bytes "$second" "$third"
}
