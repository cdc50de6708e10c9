# The backup and the restore by hand of docs/backup.md, while clients write.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/layout
load ../helpers/lib/parts
load ../helpers/lib/kvctl

setup() {
  prepare_splitting_cluster
  configure all parts '[Cluster]' SplitAbove=64M
  export PATH=${KVNODE%/*}:$PATH
}

teardown() {
  if [[ ${writer-} ]]; then kill "$writer"; fi
  kill_cluster
}

# as_on N: runs the commands of the input as on the host of node N. The test starts and stops the nodes, as the user that it has.
as_on() {
  {
    echo 'systemctl() { :; }; chown() { :; }'
    sed "s,/mnt/,$PWD/,g; s,/var/lib/kvnode,$CLUSTER/node$1,g; s,backup:/by-hand/node1,$PWD/backup/node$1,g"
  } >typed
  KVNODE_CONFIG=$CLUSTER/node$1.conf bash -euo pipefail typed
}

begins() { snippet docs/backup.md '## With another backup program' | as_on "$1"; }

finishes() { snippet docs/backup.md 'Once that has ended' | as_on "$1"; }

restore_all() {
  local node
  kill_cluster
  for node in "$@"; do
    rm -r "$CLUSTER/node$node"
    snippet docs/backup.md 'Stop kvnode on all' | as_on "$node"
  done
  for node in "$@"; do launch_node "$node"; done
  eventually 120 is_settled 0 "$@"
}

# store KEY FILE
store() { curl --silent --show-error --fail --upload-file "$2" "$(url 1 "$1")"; }

# Overwrites some keys for ever, each version with another length and type, and deletes one.
start_writer() {
  setpriv --pdeathsig KILL /usr/bin/python3 - "$PORT" 3>&- <<'PYTHON' &
import http.client, itertools, pathlib, sys

connection = http.client.HTTPConnection("127.0.0.1", int(sys.argv[1]))
for number in itertools.count(1):
    length = number % 997 + 1
    connection.request("PUT", f"/busy{number % 8}", b"x" * length, {"Content-Type": f"text/{length}"})
    connection.getresponse().read()
    connection.request("DELETE" if number % 2 else "PUT", "/fleeting", b"")
    connection.getresponse().read()
    if number == 8:
        pathlib.Path("writing").touch()
PYTHON
  writer=$!
  eventually 30 test -e writing
}

stop_writer() {
  kill "$writer"
  wait "$writer" || true
  writer=
}

# Each of the writer's keys has the bytes and the type of one version.
has_whole_versions() {
  local number
  for number in {0..7}; do
    assert_equal 200 "$(http "$(url 2 "busy$number")")"
    assert_equal "text/$(wc -c <body)" "$(field Content-Type)"
  done
}

# Stores values in the four running nodes, backs them up amid writes, and restores all. `early` and `late` are overwritten between
# the first steps of two hosts.
back_up_and_restore() {
  local node
  early=$(key_owned_by 1 early) late=$(key_owned_by 4 late)
  yes before | head -c $((PART_BYTES + 1000)) >old
  yes after | head -c $((PART_BYTES + 2000)) >new
  seq 100000 >text
  store "$early" old
  store "$late" old
  store packed text
  for node in "${NODES[@]}"; do "$KVCTL" compress --older-than 0 --config "$CLUSTER/node$node.conf"; done
  store plain text
  start_writer
  for node in 1 2 3; do begins "$node"; done
  # With one copy, the snapshot of node 4 gets a list whose parts the others have not linked, and that of node 1 keeps the old one.
  store "$early" new
  store "$late" new
  begins 4
  for node in "${NODES[@]}"; do finishes "$node"; done
  [[ ! -e $CLUSTER/node1/snapshot ]]
  stop_writer
  restore_all "${NODES[@]}"
}

has_all_others() {
  local node
  gives 3 packed text
  gives 3 plain text
  has_whole_versions
  for node in "${NODES[@]}"; do "$KVCTL" check --config "$CLUSTER/node$node.conf"; done
}

@test "a backup by the guide holds one whole version of every value: plain, packed, in parts, and overwritten meanwhile" {
  start_cluster
  back_up_and_restore
  gives 2 "$early" old
  gives 2 "$late" new
  has_all_others
}

# bats test_tags=slow
@test "the same with three copies" {
  local key
  rm -rf "$CLUSTER"/node?
  configure all copies '[Cluster]' Replicas=3
  start_cluster
  eventually 120 is_settled 0 "${NODES[@]}"
  back_up_and_restore
  timeout 600 "$KVCTL" status --wait --config "$CLUSTER/node1.conf"
  for key in "$early" "$late"; do
    assert_equal 200 "$(http "$(url 2 "$key")")"
    cmp --silent body old || cmp body new
  done
  has_all_others
}

# bats test_tags=slow
@test "a snapshot is not finished before it was begun, too late, or across a change of the hosts" {
  local node version
  start_cluster
  ends_with 1 kvctl snapshot finish
  assert_matches 'no snapshot to finish: run kvctl snapshot begin' "$stderr"
  kvctl snapshot begin
  touch --date '2 days ago' "$CLUSTER/node1/snapshot.new/id"
  ends_with 1 kvctl snapshot finish
  assert_matches 'begun longer ago than PartRetention=' "$stderr"
  kvctl snapshot begin
  version=$(status 1 layout)
  for node in "${NODES[@]}"; do
    list_copies "$node" 1 1 2 3
    reload "$node"
  done
  eventually 60 has_other_layout "$version"
  ends_with 1 kvctl snapshot finish
  assert_matches 'the list of hosts is changing' "$stderr"
  [[ ! -e $CLUSTER/node1/snapshot ]]
}

has_other_layout() { (($(status 1 layout) > $1)); }
