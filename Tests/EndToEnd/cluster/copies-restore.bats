# Where values have several copies: a disk that is put back to a backup, and a copy of a data directory that is started
# beside the original.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/layout

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  prepare_test_cluster
  rm -rf "$CLUSTER"/node?
  be_patient
  for node in 1 2 3; do list "$node"; done
  for node in 1 2 3; do launch_node "$node"; done
  for node in 1 2 3; do await_node "$node"; done
  eventually 60 is_settled 0 1 2 3
  echo old >old
  echo new >new
}

teardown() {
  cat "$CLUSTER"/node?.pid | xargs kill -CONT 2>/dev/null || true
  kill_cluster
}

# list N: node N is one of three with three copies.
list() {
  {
    sed '/^\[Cluster\]/,$d; /^\[Peers\]/,$d' "$CLUSTER/node$1.conf"
    printf '[Cluster]\nReplicas=3\n[Peers]\n'
    for peer in 1 2 3; do printf 'node%s=%s:%s\n' "$peer" "$(node_address "$peer")" "$PORT"; done
  } >"$CLUSTER/new"
  mv "$CLUSTER/new" "$CLUSTER/node$1.conf"
}

says() { [[ $(status "$1" progress) == *"$2"* ]]; }

no_deletions() { [[ -z $(find "$CLUSTER"/node[123]/values -type f -size 0) ]]; }

# Through every node: what was deleted is gone, and what was replaced is new.
tell_the_latest() {
  local node number
  for node in 1 2 3; do
    for number in {1..10}; do
      assert_equal "ERROR: GET gone$number: no such key" "$(get "$node" "gone$number")"
      assert_equal new "$(get "$node" "kept$number")"
    done
  done
}

# holds N COUNT: so many files lie among node N's values.
holds() { (($(find "$CLUSTER/node$1/values" -type f | wc -l) == $2)); }

# back_up N: as a snapshot does. cp fails for a file that the node removes meanwhile, such as its probe.
back_up() {
  kill -STOP "$(node_pid "$1")"
  eventually 30 stands_still "$1"
  cp -a "$CLUSTER/node$1" backup
  kill -CONT "$(node_pid "$1")"
}

# Half of the values are deleted and half replaced after the backup was made.
change_after_backup() {
  local number
  for number in {1..10}; do
    put 1 "gone$number" old
    put 1 "kept$number" old
  done
  eventually 30 holds 1 20
  back_up 1
  for number in {1..10}; do
    assert_equal "" "$(del 2 "gone$number")"
    assert_equal "kept$number" "$(put 3 "kept$number" new)"
  done
  # The others remember nothing of it any more.
  eventually 120 no_deletions
}

# Changes a key, so that there is something to write down, and looks whether the other nodes have since the file `changed`.
have_saved() { put 1 other new && [[ $CLUSTER/node2/layout -nt changed && $CLUSTER/node3/layout -nt changed ]]; }

@test "a disk that is put back to a backup is recognized although all nodes were killed" {
  local node
  change_after_backup
  touch changed
  eventually 40 have_saved
  for node in 1 2 3; do kill_node "$node"; done
  rm -rf "$CLUSTER/node1"
  mv backup "$CLUSTER/node1"
  for node in 2 3 1; do start_node "$node"; done
  eventually 60 grep -q '^disk ' "$CLUSTER/node1/node"
  tell_the_latest
}

# bats test_tags=slow
@test "a disk that is put back to a backup of a minute ago brings nothing back" {
  local number version
  change_after_backup
  version=$(status 2 layout)
  kill_node 1
  rm -rf "$CLUSTER/node1"
  mv backup "$CLUSTER/node1"
  start_node 1
  tell_the_latest
  eventually 240 is_settled "$version" 1 2 3
  tell_the_latest
  # The disk is a new one for the cluster, and has all copies again.
  grep -q '^disk ' "$CLUSTER/node1/node"
  for number in {1..10}; do cmp "$CLUSTER"/node1/values/??/kept"$number" new; done
  # What was on it is kept. What the others have as well did not have to come over the network.
  assert_equal 10 "$(find "$CLUSTER/node1/aside" -name 'gone*' | wc -l)"
  # It stays that disk.
  version=$(status 2 layout)
  kill_node 1
  start_node 1
  eventually 60 is_settled 0 1 2 3
  assert_equal "$version" "$(status 1 layout)"
  tell_the_latest
}

# bats test_tags=slow
@test "a copy of a data directory that runs under the same name elsewhere has no vote, and the original goes on" {
  assert_equal key "$(put 1 key old)"
  # From here on nodes hang, and every request is repeated until it succeeds.
  configure all limits '[Limits]' ConnectTimeout=1s IdleTimeout=10s
  for node in 2 3; do reload "$node"; done
  kill_node 1
  cp -a "$CLUSTER/node1" "$CLUSTER/node4"
  start_node 1
  eventually 60 is_settled 0 1 2 3
  # Node 4 takes itself for node 1, but the others do not find it at node 1's address.
  sed "s|$(node_address 1)|$(node_address 4)|; s|$CLUSTER/node1|$CLUSTER/node4|" "$CLUSTER/node1.conf" >one
  sed "/^\[Peers\]/q" one >"$CLUSTER/node4.conf"
  sed "1,/^\[Peers\]/d" "$CLUSTER/node1.conf" >>"$CLUSTER/node4.conf"
  start_node 4
  eventually 30 says 4 'do not reach this one at the address'
  kill -STOP "$(node_pid 3)"
  eventually 60 stores_through_copy
  # What was acknowledged lies on node 1 itself and on node 2.
  kill -STOP "$(node_pid 2)"
  kill -CONT "$(node_pid 3)"
  eventually 60 has_new 1
  [[ ! -e was-old ]]
  kill -CONT "$(node_pid 2)"
  eventually 60 is_settled 0 1 2 3
  if grep -q 'votes withheld' "$CLUSTER/node1/node"; then return 1; fi
}

stores_through_copy() { [[ $(put 4 key new) == key ]]; }

# An error says nothing; an old value would be wrong.
has_new() {
  local value
  value=$(get "$1" key)
  if [[ $value == old ]]; then touch was-old; fi
  [[ $value == new ]]
}
