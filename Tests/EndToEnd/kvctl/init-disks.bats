# kvctl init --disks and kvctl reset, on real file systems. ssh and systemctl are fakes.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/kvctl
load ../helpers/lib/hosts
load ../helpers/lib/founded

setup() {
  local node
  ((EUID == 0)) || skip 'mounting disks needs root'
  prepare_hosts
  for node in 1 2 3; do format_disks "$node"; done
  mount_disks
  export OWN_DISKS=$CLUSTER/mnt/own
  mkdir "$OWN_DISKS"
  DISKS=(--disks "$OWN_DISKS/disk*")
}

teardown() { remove_cluster; }

at() { KVNODE_CONFIG=$CLUSTER/node$1.conf with-disks "$KVCTL" "${@:2}"; }

on_disks() { find "$CLUSTER"/mnt/node?/disk?/kvnode/values -type f -name "$1" | wc -l; }

in_data_directories() { find "$CLUSTER"/data?/values -type f -name "$1" | wc -l; }

@test "init refuses disks that the node would not take" {
  mkdir "$CLUSTER/mnt/node3/disk2/.minio.sys"
  refused 1 'node3: .*/disk2 is not empty' "${THREE[@]}" "${DISKS[@]}" --ssh
  rmdir "$CLUSTER/mnt/node3/disk2/.minio.sys"
  mount -o remount,ro "$CLUSTER/mnt/node2/disk1"
  refused 1 'node2: .*/disk1 cannot be written' "${THREE[@]}" "${DISKS[@]}" --ssh
  mount -o remount,rw "$CLUSTER/mnt/node2/disk1"
  mount --mkdir --bind "$CLUSTER/mnt/node2/disk"{1,3}
  refused 1 'node2: .*/disk3 is the same file system as .*/disk1' "${THREE[@]}" "${DISKS[@]}" --ssh
  chown nobody: "$CLUSTER/data1"
  chmod 700 "$CLUSTER"
  refused 1 "node1: .*/disk1 is closed to the node's user; run chmod o\\+rx " "${THREE[@]}" "${DISKS[@]}" --ssh
}

# bats test_tags=slow
@test "a value from a trial does not keep the data directory in use, nor do those from before a forgotten --disks" {
  KVNODE_CONFIG=$CLUSTER/node1.conf systemctl restart
  echo trial | at 1 put value0
  at 1 init "${THREE[@]}" --ssh
  echo early | at 1 put value1
  for node in 1 2 3; do kill_node "$node"; done
  # A fake's node sees only the disks that were mounted at its start.
  for node in 1 2 3; do KVNODE_CONFIG=$CLUSTER/node$node.conf with-disks systemctl restart; done
  at 1 init "${THREE[@]}" --ssh "${DISKS[@]}"
  echo later | at 1 put value2
  at 1 status --wait
  assert_equal '9 0' "$(on_disks 'value?') $(in_data_directories 'value?')"
  assert_equal 'trial early later' "$(at 3 cat value{0,1,2} | xargs)"
  ends_with 1 at 1 disk add "$CLUSTER/data1"
  assert_matches DisksOnly=no "$stderr"
}

# bats test_tags=slow
@test "disks of an earlier cluster are named, taken back only when asked, and erased by reset" {
  local node old
  KVNODE_CONFIG=$CLUSTER/node2.conf systemctl restart
  echo trial | at 2 put value0
  at 1 init "${THREE[@]}" --ssh "${DISKS[@]}"
  echo kept | at 1 put value1
  at 1 status --wait
  assert_equal '6 0' "$(on_disks 'value?') $(in_data_directories 'value?')"
  old=$(cat "$CLUSTER/node1/admin.token")
  for node in 1 2 3; do install_host "$node"; done
  refused 1 'node1: .*/disk1 is node1/1 of an earlier cluster of node1, node2 and node3; .*--take-back' "${THREE[@]}" --ssh "${DISKS[@]}"
  ends_with 0 at 1 init "${THREE[@]}" --ssh "${DISKS[@]}" --take-back
  assert_matches 'node3: .*/disk2 is node3/2 again' "$output"
  assert_equal 200 "$(answer 3 value1 --user "admin:$old")"
  touch "$CLUSTER/mnt/node1/disk1/mine"
  ends_with 1 at 1 reset <<<node2
  assert_matches $'erases for good:\n.*/disk1/kvnode: [0-9]+ values?.*in a cluster with node2 and node3' "$output"
  ends_with 1 at 1 reset </dev/null
  assert_equal kept "$(at 1 cat value1 --node node1)"
  install_host 3
  at 3 reset "${DISKS[@]}" <<<node3
  for node in 1 2; do at "$node" reset <<<"node$node"; done
  assert_equal '' "$(files)"
  rm "$CLUSTER/mnt/node1/disk1/mine"
  at 1 init "${THREE[@]}" --ssh "${DISKS[@]}"
  assert_equal '' "$(at 2 ls)"
  assert_equal 401 "$(answer 3 value1 --user "admin:$old")"
}

# Prints the disks of each note in `stderr`.
noted_disks() { sed -n 's/^kvctl: note: uploads in parts are written twice on \(.*\), whose .*/\1/p' <<<"$stderr"; }

# bats test_tags=slow,needs:xfsprogs
@test "init mentions once the disks that cannot share blocks, whatever their file system is called" {
  local disk
  require_xfs
  for disk in "$CLUSTER"/mnt/node{1/disk1,1/disk2,2/disk1,3/disk1}; do
    umount "$disk"
    FILE_SYSTEM=xfs plug_in "$disk"
  done
  umount "$disk"
  mkfs.xfs -q -f -m reflink=0 "$disk.img"
  FILE_SYSTEM=xfs mount_image "$disk"
  ends_with 0 at 1 init "${THREE[@]}" --ssh "${DISKS[@]}"
  assert_equal "node2:$OWN_DISKS/disk2, node3:$OWN_DISKS/disk1 and node3:$OWN_DISKS/disk2" "$(noted_disks)"
  [[ $output != *blocks* ]]
  ends_with 0 at 1 init "${THREE[@]}" --ssh "${DISKS[@]}"
  assert_equal '' "$(noted_disks)"
  eventually 60 has_clean_status 1
}

# bats test_tags=slow,needs:xfsprogs
@test "disk add mentions a disk that cannot share blocks, and its advice converts the disk" {
  local disks=$CLUSTER/mnt/node1 commands
  require_xfs
  unset OWN_DISKS
  at 1 init node1=127.0.0.1 --disks "$disks/disk*"
  echo kept | at 1 put value1
  plug_in "$disks/disk3"
  ends_with 0 at 1 disk add "$disks/disk3"
  assert_equal "node1:$disks/disk3" "$(noted_disks)"
  [[ $output != *blocks* ]]
  mapfile -t commands < <(grep -oE 'kvctl (disk [a-z]+|status --wait)|mkfs\.[a-z]+' <<<"$stderr")
  # shellcheck disable=SC2086 # Each command has several words.
  {
    at 1 ${commands[0]#kvctl } "$disks/disk3"
    at 1 ${commands[1]#kvctl }
    eventually 60 umount --quiet "$disks/disk3"
    ${commands[2]} -q -f "$disks/disk3.img"
    FILE_SYSTEM=xfs mount_image "$disks/disk3"
    ends_with 0 at 1 ${commands[3]#kvctl } "$disks/disk3"
  }
  assert_equal '' "$stderr"
  at 1 status --wait
  assert_equal '3 kept' "$(at 1 disk list | grep -cE '^node1/[0-9] +ok ') $(at 1 cat value1)"
  eventually 60 has_clean_status 1
}
