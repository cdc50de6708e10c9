# A host notices that its store has gone back or is another copy, and what docs/disks.md says about moving and restoring it.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  prepare_test_cluster
  DATA=$CLUSTER/node1
  rm -r "$DATA"
  sed -i '/^\[Peers\]/,$d' "$CLUSTER/node1.conf"
  printf '[Node]\nMinFree=0\n' >>"$CLUSTER/node1.conf"
  echo old >old
  echo new >new
  start
  assert_equal key "$(put 1 key old)"
}

teardown() {
  kill_cluster
  umount --quiet "$DATA" mnt || true
}

start() { start_with_state "$DATA-state"; }

stop() {
  kill -TERM "$(node_pid 1)"
  eventually 60 node_is_gone 1
}

# is_refused WORDS: the node does not start, and says so in one line.
is_refused() {
  run --separate-stderr -78 timeout 120 "$KVNODE" --config "$CLUSTER/node1.conf" --state "$DATA-state"
  assert_equal 1 "${#stderr_lines[@]}"
  assert_matches "^kvnode: data directory $DATA: $1" "$stderr"
  assert_matches "mount .* disk, or.* remove $DATA-state/store" "$stderr"
}

# as_guide: runs the commands of the input on this test's files. The test itself starts and stops the node.
as_guide() {
  {
    # shellcheck disable=SC2016 # Expanded when it is run.
    echo 'systemctl() { :; }; chown() { :; }; kvctl() { :; }; mount() { command mount --fstab "$PWD/fstab" "$@"; }'
    sed "s,/mnt,$PWD/mnt,g; s,/var/lib/kvnode,$DATA,g; s,/var/lib ,$CLUSTER ,; s,mnt/kvnode,mnt/node1,
      s,/dev/sdb1,$PWD/disk,g; s,/etc/fstab,$PWD/fstab,; s,backup:/by-hand/node1.store,$PWD/backup,"
  } >typed
  bash -euo pipefail typed
}

prepare_disk() {
  ((EUID == 0)) || skip "needs root, to mount a disk"
  mkdir mnt
  touch fstab
  truncate -s 64M disk
  stop
}

@test "a copy below the mount point is not served when the disk is missing" {
  prepare_disk
  mkfs.ext4 -q disk
  mount disk mnt
  cp -a "$DATA/." mnt/
  umount mnt
  mount disk "$DATA"
  is_refused 'lies on another file system than before'
  rm "$DATA-state/store"
  start
  assert_equal key "$(put 1 key new)"
  kill_node 1
  umount "$DATA"
  is_refused 'holds an older state of its store'
  # The disk comes back as another device.
  cp --sparse=always disk other
  mount disk mnt
  mount other "$DATA"
  [[ $(stat --format %d mnt) != "$(stat --format %d "$DATA")" ]]
  umount mnt
  start
  assert_equal new "$(get 1 key)"
  snippet docs/disks.md 'If you have copied the values' | as_guide
  assert_equal new "$(get 1 key)"
  kill_node 1
  umount "$DATA"
  is_empty
}

is_empty() { [[ -z $(ls -A "$DATA") ]]; }

@test "disks.md: a disk of its own leaves nothing below the mount point" {
  prepare_disk
  snippet docs/disks.md '### A disk of its own' | as_guide
  mountpoint "$DATA"
  start
  assert_equal old "$(get 1 key)"
  kill_node 1
  umount "$DATA"
  is_empty
  is_refused 'holds no store'
}

@test "a backup of a running node is noticed when it is restored in place, and served once that is confirmed" {
  rsync -aX --exclude=/staging --exclude=/index "$DATA/" backup/
  assert_equal key "$(put 1 key new)"
  stop
  rsync -aX --ignore-times --inplace backup/ "$DATA/"
  is_refused 'holds an older state of its store'
  snippet docs/backup.md 'Stop kvnode on all' | as_guide
  start
  assert_equal old "$(get 1 key)"
}
