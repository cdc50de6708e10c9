#!/usr/bin/env bats
# Machines with three disks each, set up as docs/disks.md says. One is alone at first, and then two more join. Clients work all
# the while, and their history is judged.

# bats file_tags=slow

# nodes and here come from machines.bash.
# shellcheck disable=SC2154

load machines
load audit

nodes=(node1 node2 node3)

setup_file() {
  boot_machines prepare_host
  local nodes=(node1)
  patiently disk_is node1/3 ok
  is_at_rest
  AUDIT_BYTES_MAX=300000 start_audit 1
}

teardown_file() {
  end_audit
  end_cluster
}

setup() { skip_after_failure; }

teardown() { note_failure node1; }

# The disks are there before the node starts, so its sandbox has them for reading only.
prepare_host() {
  local number
  rig poweroff "$1"
  for number in 1 2 3; do new_disk "$1" "$number" 300M; done
  rig start "$1"
  rig install "$1" "$KVNODE_DEB" "$KVCTL_DEB"
  [ "$1" = node1 ] || return 0
  on node1 sh -c 'printf "[Access]\nOpen=yes\n[Cluster]\nReplicas=3\n" >/etc/kvnode.conf.d/cluster.conf'
  on node1 sh -ec "$(snippet docs/by-hand.md 'Then name the mount points')"
}

# point NODE NUMBER: where this host sees the machine's /mnt/diskNUMBER.
point() { echo "$(rig bay "$1")/disk$2"; }

# mount_disk NODE IMAGE NUMBER
mount_disk() { mount --mkdir -o loop "$BATS_FILE_TMPDIR/$1-$2.img" "$(point "$1" "$3")"; }

# disk_is NAME STATE
disk_is() { [[ $(on node1 kvctl disk list --json || true) =~ \"disk\":${1#*/},\"state\":\"$2\"[^}]*\"node\":\"${1%/*}\" ]]; }

is_at_rest() { on node1 timeout 300 kvctl status --wait; }

@test "one machine alone: a pulled disk is replaced, and the node never restarts" {
  local pid
  pid=$(property node1 MainPID)
  clients_go_on
  "$here/../helpers/fakes/cut_disk.py" "$(point node1 2)"
  patiently disk_is node1/2 failed
  clients_go_on
  patiently umount "$(point node1 2)"
  new_disk node1 2 300M
  on node1 sh -ec "$(snippet docs/disks.md 'The host stays healthy')"
  is_at_rest
  has_property node1 MainPID "$pid"
}

@test "one machine alone: a disk hangs for longer than the watchdog waits" {
  local pid
  pid=$(property node1 MainPID)
  fsfreeze --freeze "$(point node1 1)"
  patiently disk_is node1/1 hanging
  clients_go_on
  fsfreeze --unfreeze "$(point node1 1)"
  is_at_rest
  has_property node1 MainPID "$pid"
}

@test "one machine alone: it boots without a disk, and with the other two swapped" {
  rig poweroff node1
  umount "$(rig bay node1)"/disk?
  mount_disk node1 1 2
  mount_disk node1 2 1
  rig start node1
  patiently disk_is node1/3 missing
  clients_go_on
  [ -z "$(ls -A "$(point node1 3)")" ]
  mount_disk node1 3 3
  is_at_rest
}

@test "two machines join with their disks" {
  local node
  for node in "${nodes[@]}"; do
    printf '%s\n' '[Node]' 'Disks=/mnt/disk*' DiskGrace=10s '[Cluster]' Replicas=3 '[Peers]' node{1=192.0.2.11,2=192.0.2.12,3=192.0.2.13} |
      on "$node" sh -c 'cat >/etc/kvnode.conf.d/cluster.conf && systemctl restart kvnode'
  done
  patiently disk_is node3/3 ok
  is_at_rest
  on node1 kvctl status --json | grep -F 'Survives the loss of any one host'
}

@test "a full disk costs that disk alone" {
  fails dd if=/dev/zero of="$(point node2 1)/filler" bs=1M
  patiently disk_is node2/1 full
  clients_go_on
  tells node2 health ok
  rm "$(point node2 1)/filler"
  is_at_rest
}

@test "a pulled disk is given up, while another host adds one and removes one" {
  "$here/../helpers/fakes/cut_disk.py" "$(point node3 1)"
  new_disk node1 4 300M
  on node1 sh -ec "$(snippet docs/disks.md 'Run these commands on')"
  on node1 timeout 300 sh -ec "$(snippet docs/disks.md 'To move the values off')"
  umount "$(point node1 1)"
  patiently disk_is node3/1 given_up
  clients_go_on
}

@test "every answer can be explained, without one whole machine in the end" {
  is_at_rest
  rig crash node2
  clients_go_on
  nothing_was_wrong
}

@test "the weekly check finds damage on any disk, from within its sandbox" {
  local file
  on node1 sh -c 'echo "a value to damage" | kvctl put damaged -'
  # With node2 off, the write needs this host's copy.
  file=$(find "$(rig bay node1)" -name damaged)
  printf X | dd of="$file" conv=notrunc status=none
  fails on node1 systemctl start kvnode-scrub.service
  journal node1 --unit=kvnode-scrub.service | grep -E 'damaged: /mnt/disk./kvnode/values/.*; moved to quarantine/'
}
