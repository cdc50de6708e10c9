# A host that is slow, not dead, in a cluster with three copies. bench/sick-host measures what it costs.

# bats file_tags=only:clusters

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/layout
load ../helpers/lib/setups

setup() {
  enter_test
  prepare_cluster usual
  random_file value 300000
  count=0
}

teardown() { remove_cluster; }

# start_hosts N...: the README's cluster, or these hosts with three copies.
start_hosts() {
  local node
  if [[ $SETUP == readme ]]; then
    start_cluster
    return
  fi
  rm -rf "$CLUSTER"/node?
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

# Each value has three copies, with the same bytes and the same record.
has_alike_copies() {
  stores '?' | xargs -n 1 "$HELPERS/lib/tree.py" | grep /key | sort | uniq -c | awk '$1 != 3 { odd++ } END { exit odd || !NR }'
}

@test "a host with a slow disk is named with the cause, and gets its copies when it has recovered" {
  start_hosts 1 2 3
  inject 3 fsync:delay_enter=700000
  eventually 120 store_until reports 3 slow_disk
  run -0 "$KVCTL" status --node 127.0.0.2
  assert_matches 'note: node3(/[12])? has a slow disk, and is asked last: a sync takes [0-9]{3,} ms' "$output"
  assert_matches '^node3(/1|/2|/1 node3/2)?$' \
    "$(curl --silent "$(url 1 '?cluster')" | jq -r '.problems[] | select(.code == "slow_disk") | .hosts[]' | xargs)"
  assert_metric 3 'kvnode_problem{code="slow_disk",severity="warning"}' 1
  end_injection
  eventually 120 store_until is_cleared
  eventually 120 has_alike_copies
}

has_sent_bytes() { (($(metric "$1" kvnode_sent_bytes_total) > 0 || $(metric "$2" kvnode_sent_bytes_total) > 0)); }

@test "a read that crawls goes on at another owner" {
  local first second third
  start_hosts 1 2 3 4
  random_file large 100000000
  curl --silent --show-error --fail --upload-file large "$(url 1 key)"
  eventually 60 has_alike_copies
  read -r first second third < <(curl --silent "$(url 1 'key?owners')" | jq -r '.owners | map(.[4:]) | join(" ")')
  # Less than the second after which an owner counts as silent.
  inject "$first" sendfile,pread64,preadv2:delay_enter=600000 "$(find_in "$first" values -name key)"
  curl --silent --show-error --fail "$(url $((1 + 2 + 3 + 4 - first - second - third)) key)" | cmp - large
  grep -q DELAYED injected
  eventually 20 has_sent_bytes "$second" "$third"
}
