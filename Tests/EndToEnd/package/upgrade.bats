# Clusters of 21cb3a9e (0.16.0) are upgraded host by host, while clients write, read, delete and list through all hosts. No request may fail,
# except for a few writes that lose against another client's write of the same key.
#
# KVNODE_21CB3A9E names the kvnode of that commit, with its kvctl beside it; scripts/build-commit builds both. Without the variable the tests
# are skipped. All tests that need that build belong in this file.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/layout
load ../helpers/lib/audit
load ../helpers/lib/founded

LARGE_BYTES=$((64 << 20))
# Of some thousand requests.
OVERTAKEN_MAX=5
# A host that stops first finishes the transfers of the load.
# shellcheck disable=SC2034 # stop_hosts reads it.
STOP_SECONDS=120

setup_file() { export BATS_TEST_TIMEOUT=1800; }

setup() {
  if [[ ! ${KVNODE_21CB3A9E-} ]]; then skip 'KVNODE_21CB3A9E names no build of 21cb3a9e (scripts/build-commit)'; fi
  EARLIER=$KVNODE_21CB3A9E
  export CLUSTER=$BATS_TEST_TMPDIR/cluster
  prepare_audit
  cd "$BATS_TEST_TMPDIR" || return
  require_free_ports
}

teardown() {
  kill_clients
  remove_cluster
  close_ports
}

# Each host's port stays open until the teardown, as under systemd, so that connections wait while its node restarts.
open_ports() {
  local node
  for node in "${NODES[@]}"; do
    setpriv --pdeathsig KILL "$HELPERS/fakes/socket_unit.py" hold "socket$node" "$(node_address "$node")" "$PORT" 3>&- </dev/null &
    port_holders+=($!)
  done
  for node in "${NODES[@]}"; do eventually 30 test -S "socket$node"; done
}

close_ports() {
  local process
  for process in "${port_holders[@]}"; do
    kill -KILL "$process"
    wait "$process" 2>/dev/null || true
  done
}

# start_hosts N...: starts $KVNODE on the open ports of these hosts.
start_hosts() {
  local node
  for node; do launch_node "$node" "$HELPERS/fakes/socket_unit.py" run "socket$node"; done
  for node; do await_node "$node"; done
}

# replace_node N PROGRAM: restarts that host with the program, as systemctl restart does.
replace_node() {
  stop_hosts "$1"
  KVNODE=$2 start_hosts "$1"
}

# Starts the plain recipe with the earlier build: four hosts that are listed in [Peers] by hand, and one copy of each value.
start_earlier_by_hand() {
  write_configurations
  open_ports
  KVNODE=$EARLIER start_hosts "${NODES[@]}"
  eventually 60 is_settled 0 "${NODES[@]}"
}

# Starts the README's cluster with the earlier build. From then on clients show the access key main.
start_earlier_by_init() {
  if ((EUID != 0)); then skip 'mounting needs root'; fi
  KVNODE=$EARLIER found_by_init "${NODES[@]}"
  mount_disks
  show_key
  open_ports
  KVNODE=$EARLIER start_hosts "${NODES[@]}"
  KVNODE=$EARLIER kvctl_of_root status --wait
}

# upgrade N: under the load.
upgrade() {
  clients_go_on
  replace_node "$1" "$KVNODE"
  eventually 60 all_serve
}

# Every host has the values of every host.
all_serve() {
  local node owner
  for node in "${NODES[@]}"; do
    for owner in "${NODES[@]}"; do
      curl --silent --fail --max-time 10 --output /dev/null "$(url "$node" "$(still_value_of "$owner")")" || return 1
    done
  done
}

# still_value_of N: a key that node N owns, and that the clients only read.
still_value_of() {
  local number=0
  until [[ $(owner_of "still$number.0") == "$1" ]]; do number=$((number + 1)); done
  echo "still$number.0"
}

# Every client that can has some more requests done.
clients_go_on() {
  cp "$AUDIT/progress" "$AUDIT/before"
  eventually 200 clients_have_progressed
}

clients_have_progressed() {
  awk 'NR == FNR { before[$1] = $2; next } !/large|list/ { clients++; more += $2 >= before[$1] + 5 }
    END { exit !(clients > 0 && more == clients) }' "$AUDIT/before" "$AUDIT/progress"
}

# passes FROM TO: what is written through one node is read through the other, whichever node owns it.
passes() {
  local owner key
  for owner in "${NODES[@]}"; do
    key=$(key_owned_by "$owner" "from$1to$2-")
    random_file large "$LARGE_BYTES"
    curl --silent --fail --upload-file large "$(url "$1" "$key")"
    get "$2" "$key" | cmp large
    echo "small $key" >small
    assert_equal "$key" "$(put "$1" "$key" small)"
    curl --silent --fail --dump-header fields "$(url "$2" "$key")" | cmp small
    replace_tagged "$2" "$key"
    assert_equal '' "$(del "$1" "$key")"
    assert_equal 404 "$(curl --silent --output /dev/null --write-out '%{http_code}' "$(url "$2" "$key")")"
  done
}

# replace_tagged N KEY: replaces a value on the condition that it has the tag that was told in the file fields.
replace_tagged() {
  local tag
  tag=$(tr -d '\r' <fields | awk 'tolower($1) == "etag:" { print $2 }')
  assert_equal 204 "$(curl --silent --header "If-Match: $tag" --upload-file small --write-out '%{http_code}' "$(url "$1" "$2")")"
}

upgrade_all() {
  upgrade 1
  upgrade 2
  clients_go_on
  passes 1 3
  passes 3 1
  clients_go_on
  upgrade 3
  assert_equal '' "$(recorded_levels)"
  upgrade 4
  eventually 120 is_settled 0 "${NODES[@]}"
  eventually 60 all_stores_have_level
  clients_go_on
}

formats() { find "$CLUSTER" -maxdepth 5 -name format -not -path '*/values/*'; }

recorded_levels() { formats | xargs grep --no-filename level | sort -u; }

all_stores_have_level() { [[ $(formats) && -z $(formats | xargs grep --files-without-match '^cluster level 16$') ]]; }

# Ends the load. No request has failed because of the upgrade, and the responses are linearizable.
nothing_was_wrong() {
  end_audit
  sed 's/^/# /' "$AUDIT/summary" >&3
  "$HELPERS/lib/linearizable.py" "$AUDIT/history"
  assert_equal '' "$(cat "$AUDIT"/{log,faults})$(unexplained_errors)"
  (($(wc -l <"$AUDIT/errors") <= OVERTAKEN_MAX))
}

# With copies, a write that another write of its key overtakes has an unknown outcome, also without an upgrade (docs/failures.md).
unexplained_errors() {
  local call end host key reason
  while read -r call end host key reason; do
    if [[ $reason == *'hosts with its copies have confirmed it'* ]] && has_rival "$call" "$end" "$key"; then continue; fi
    echo "through $host, $key: $reason"
  done <"$AUDIT/errors"
}

# has_rival CALL END KEY: whether another write of the key has succeeded meanwhile.
has_rival() {
  awk -v call="$1" -v end="$2" -v key="$3" '$3 == key && $4 != "get" && $2 != "-" && $NF != "refused" && $1 < end && $2 > call { found = 1 }
    END { exit !found }' "$AUDIT/history"
}

# changes N: the history of access keys and rules, a line for each change, the latest first.
changes() { curl --silent --fail "$(url "$1" '?changes')" | jq -c '.changes[] | {time, what, before, after, token, client, host}'; }

lists_rule() { [[ $(kvctl_of_root rule list) == *"$1"* ]]; }

@test "from 21cb3a9e, with hosts that are listed by hand" {
  start_earlier_by_hand
  start_clients 20
  upgrade_all
  nothing_was_wrong
}

@test "21cb3a9e can return to a host until all hosts are upgraded, and refuses the store afterwards" {
  local node
  start_earlier_by_hand
  echo value >value
  put 1 key value
  for node in 1 2 3; do replace_node "$node" "$KVNODE"; done
  replace_node 1 "$EARLIER"
  eventually 60 has_status 2 cluster_level 15
  get 1 key | cmp - value
  for node in 1 4; do replace_node "$node" "$KVNODE"; done
  eventually 60 all_stores_have_level
  stop_hosts 1
  run -78 timeout 120 "$HELPERS/fakes/socket_unit.py" run socket1 "$EARLIER" --config "$CLUSTER/node1.conf"
  assert_matches "its file 'format' says 'kvnode 1.x0alevel 16" "$output"
}

@test "a compression that 21cb3a9e has begun does not erase the level" {
  local key node compression
  start_earlier_by_hand
  key=$(key_owned_by 1 text)
  seq 2000000 >text
  put 1 "$key" text
  "${EARLIER%/*}/kvctl" compress --older-than 0 --rate 1M --config "$CLUSTER/node1.conf" 3>&- &
  compression=$!
  eventually 30 grep -qE "FLOCK .* $compression " /proc/locks
  kill -STOP "$compression"
  for node in "${NODES[@]}"; do replace_node "$node" "$KVNODE"; done
  eventually 30 has_problem 1 level_unrecorded || { kill -KILL "$compression" && false; }
  kill -CONT "$compression"
  wait "$compression"
  eventually 60 all_stores_have_level
  assert_equal 'kvnode 2' "$(head -n 1 "$CLUSTER/node1/format")"
}

@test "a host that is reinstalled with 21cb3a9e is named and left out, until it is upgraded" {
  local key
  write_configurations
  configure all copies '[Cluster]' Replicas=3
  open_ports
  start_hosts "${NODES[@]}"
  eventually 60 all_stores_have_level
  key=$(key_owned_by 1 key)
  echo value >value
  stop_hosts 3
  rm -r "$CLUSTER/node3"
  KVNODE=$EARLIER start_hosts 3
  eventually 60 has_problem 1 host_outdated
  run -1 "${KVNODE%/*}/kvctl" status --config "$CLUSTER/node1.conf"
  assert_matches 'node3 runs a release before 0.17.0: there, stop kvnode, install release 0.17.0, and start it' "$output"
  assert_equal "$key" "$(put 1 "$key" value)"
  [[ ! -e $CLUSTER/node3/layout ]]
  replace_node 3 "$KVNODE"
  "${KVNODE%/*}/kvctl" status --wait --config "$CLUSTER/node1.conf"
  eventually 60 all_stores_have_level
  get 3 "$key" | cmp - value
}

@test "a new host of this release joins a cluster of 21cb3a9e, although it has run alone" {
  local node
  write_configurations
  for node in 1 2 3; do list_copies "$node" 3 1 2 3; done
  list_copies 4 1
  open_ports
  KVNODE=$EARLIER start_hosts 1 2 3
  start_hosts 4
  eventually 60 is_settled 0 1 2 3
  eventually 60 has_status 4 cluster_level 16
  echo value >value
  put 1 key value
  for node in "${NODES[@]}"; do list_copies "$node" 3 "${NODES[@]}" && reload "$node"; done
  eventually 120 is_settled 1 "${NODES[@]}"
  has_status 4 cluster_level 15
  get 4 key | cmp - value
}

# Gives the earlier cluster a keep rule and a quota, each with a deleted key, because the audit expects only its own keys in a listing.
write_versions_and_quota() {
  local text
  # The keys of `passes` have this prefix too.
  KVNODE=$EARLIER kvctl_of_root rule set from --keep 7d
  for text in first second; do curl --silent --fail -X PUT --data "$text" "$(url 2 from-before)"; done
  del 3 from-before
  curl --silent --fail -X PUT "$(url 2 '?rules&prefix=from-team/&size=65536')"
  random_file report 40960
  curl --silent --fail --upload-file report "$(url 1 from-team/report)"
  del 1 from-team/report
}

@test "from 21cb3a9e, on the README's cluster, with versions, a quota and the history" {
  local node
  start_earlier_by_init
  write_versions_and_quota
  changes 1 >changes-before
  assert_matches '"what":"[^"]*from-team/[^}]*"token":"main"' "$(head -n 1 changes-before)"
  start_clients 20
  upgrade_all
  nothing_was_wrong
  kvctl_of_root status --wait
  kvctl_of_root rule set from-before --quota 1M
  eventually 60 lists_rule 'quota 1.0 MiB, 12 KiB used'
  kvctl_of_root undelete from-before
  assert_equal 'second 4' "$(get 4 from-before) $(kvctl_of_root versions from-before | wc -l)"
  assert_equal 4 "$(kvctl_of_root versions "$(key_owned_by 1 from3to1-)" | wc -l)"
  # The old version and the delete marker count towards the quota.
  eventually 60 lists_rule 'quota 64 KiB, 44 KiB used'
  for node in "${NODES[@]}"; do
    assert_equal 507 "$(curl --silent --output /dev/null --write-out '%{http_code}' --upload-file report "$(url "$node" from-team/second)")"
    # The latest change is the quota that was set after the upgrade.
    changes "$node" | tail -n +2 | diff changes-before -
  done
  echo small | curl --silent --fail --upload-file - "$(url 4 from-team/small)"
}
