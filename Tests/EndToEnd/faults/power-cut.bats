# What a power cut leaves: the same promises as after a kill, now with everything gone that was not on the disk. And
# that the test can fail: without the syncs of Durability=full it finds losses.
#
# KVNODE_POWER_CUTS says how often the power is cut (50 for a lone host, 9 for four), KVNODE_RECORDED_CUTS how many states are made of
# what a disk has written down (100). The tests of such a disk build a node of their own, since they judge the files of one store.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/setups

setup() {
  enter_test
  if ((EUID != 0)); then
    echo "# NOT RUN: $BATS_TEST_DESCRIPTION: mounting needs root" >&3
    skip 'mounting needs root'
  fi
  require_free_ports
}

teardown() { remove_cluster; }

# alone HELPER ARGUMENT...: mounts and loop devices end with the mount namespace, whatever ends the test.
alone() {
  timeout 850 unshare --mount --propagation private setpriv --pdeathsig KILL \
    /usr/bin/python3 "$HELPERS/load/$1" "$KVNODE" "$PWD" "${@:2}"
}

# cut_power ROUNDS DURABILITY
cut_power() {
  local node system
  prepare_cluster usual
  # The data directory loses its power too.
  for node in "${HOSTS[@]}"; do
    system=$CLUSTER/mnt/node$node/system
    plug_in "$system"
    if [[ $SETUP == readme ]]; then mv "$CLUSTER/data$node" "$system/data"; fi
    if [[ $SETUP == by-hand ]]; then mv "$CLUSTER/node$node" "$system/data"; fi
    configure "$node" system '[Node]' "DataDirectory=$system/data" "Durability=$2" AccessLog=no
    sync --file-system "$CLUSTER/mnt/node$node"/*/
  done
  run timeout 850 setpriv --pdeathsig KILL /usr/bin/python3 "$HELPERS/load/power_cut.py" \
    "$KVNODE" "$CLUSTER" "${#HOSTS[@]}" "$COPIES" "$1"
  echo "$output"
}

@test "power cut under load: every acknowledged value and deletion is there, nothing is there by half" {
  cut_power "${KVNODE_POWER_CUTS:-$((${#HOSTS[@]} == 1 ? 50 : 9))}" full
  assert_equal 0 "$status"
  assert_matches 'violations=0' "$output"
  # It would prove nothing if nothing had been acknowledged.
  assert_matches 'acknowledged=[0-9]{3,}' "$output"
}

# Owners that vote sync whatever Durability= says.
# bats test_tags=only:by-hand
@test "control: with Durability=relaxed a power cut does lose something, and the test sees it" {
  cut_power 10 relaxed
  assert_equal 3 "$status"
}

# FS_IOC_SHUTDOWN forgets what the file system has not written. A disk forgets besides what it has not flushed, in any order.
# has_kept MOUNT-OPTIONS UNMOUNTABLE: no state that a power cut may leave lacks what was acknowledged, or has half a value.
has_kept() {
  local report
  report=$(alone recorded_disk.py "${KVNODE_RECORDED_CUTS:-100}" full "$1") || true
  assert_matches "acknowledged=[0-9]{2,} .* unmountable=$2 violations=0" "$report"
}

# bats test_tags=slow,only:by-hand
@test "whatever a disk's cache loses in a power cut: every acknowledged value is there, and whole" {
  has_kept defaults 0
}

# bats test_tags=slow,only:by-hand
@test "the same while values are packed, unpacked, read and deleted, and the packer is killed" {
  run alone recorded_disk.py "${KVNODE_RECORDED_CUTS:-100}" full defaults packing
  assert_matches 'unmountable=0 violations=0.packed=[0-9]{2,}' "$output"
}

# The file system itself may need fsck then.
# bats test_tags=slow,only:by-hand
@test "the same on an ext4 that commits its journal asynchronously" {
  has_kept data=writeback,journal_async_commit '[0-9]+'
}

# bats test_tags=slow,only:by-hand
@test "control: with Durability=relaxed a disk's cache does lose something, and the test sees it" {
  run alone recorded_disk.py 10 relaxed defaults
  echo "$output"
  assert_equal 3 "$status"
}
