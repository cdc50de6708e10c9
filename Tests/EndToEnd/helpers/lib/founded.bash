# shellcheck shell=bash
# The README's cluster on the loopback addresses: the files that `kvctl init --disks` writes, and two ext4 disks a host. Its
# directories are those of hosts.bash, and host N's disks are mounted at $CLUSTER/mnt/nodeN/diskM. To be loaded after support.

# With FILE_SYSTEM=xfs, the functions format and mount XFS instead. The images are sparse.
readonly DISK_SIZE=16G

# found_by_init N...: makes the cluster of these hosts in $CLUSTER, with the kvctl beside $KVNODE, and leaves it stopped and unmounted.
# It has the key `main`, which may do everything.
found_by_init() (
  local node hosts=()
  unset KVNODE_TOKEN KVNODE_TOKEN_FILE KVNODE_CA KVNODE_NODES SUDO_UID
  export KVNODE CLUSTER KVNODE_CONFIG=$CLUSTER/node1.conf PATH=$HELPERS/fakes/hosts:${KVNODE%/*}:$PATH
  source "$HELPERS/lib/hosts.bash"
  trap 'kill_cluster; unmount_disks' EXIT
  for node; do
    install_host "$node"
    format_disks "$node"
    hosts+=("node$node=$(node_address "$node")")
  done
  mount_disks
  # All hosts get the same pattern, so each needs a view of its own.
  export OWN_DISKS=$CLUSTER/mnt/own
  mkdir "$OWN_DISKS"
  "$HELPERS/fakes/hosts/with-disks" kvctl init "${hosts[@]}" --disks "$OWN_DISKS/disk*" --ssh
  kvctl_of_root access-key new main --allow all --secret-file - <<<"$MAIN_SECRET"
  kvctl_of_root status --wait
  for node; do kill "$(node_pid "$node")"; done
  for node; do
    eventually 60 node_is_gone "$node"
    sed -i "s|$OWN_DISKS|$CLUSTER/mnt/node$node|" "$CLUSTER/node$node.conf.d/host.conf"
  done
  rm "$CLUSTER"/node?.{log,pid} "$CLUSTER"/ssh.*
  echo "$CLUSTER" >"$CLUSTER/origin"
)

kvctl_of_root() { env -u KVNODE_TOKEN timeout 600 "${KVNODE%/*}/kvctl" "$@" --config "$CLUSTER/node1.conf"; }

# show_key: from now on curl, kvctl, put, get, del and raw show the key main.
show_key() {
  export KVNODE_TOKEN=$MAIN_SECRET CURL_HOME=$CLUSTER AUTH_LINE="AUTH $MAIN_SECRET"$'\n'
  echo "user = \"main:$MAIN_SECRET\"" >"$CLUSTER/.curlrc"
}

# copy_founded: puts a copy of four such hosts into $CLUSTER.
copy_founded() {
  local original=founded-by-init${FILE_SYSTEM:+-$FILE_SYSTEM}
  found_once "$original" found_by_init "${NODES[@]}"
  mkdir -p "$CLUSTER"
  cp -a "$ORIGINALS/$original/." "$CLUSTER"
  adapt_paths
  mount_disks
}

# adapt_paths: of a configuration that was written in another directory.
adapt_paths() { sed -i "s|$(cat "$CLUSTER/origin")|$CLUSTER|" "$CLUSTER"/node?.conf "$CLUSTER"/node?.conf.d/*.conf; }

# format_disks N
format_disks() {
  local disk
  for disk in "$CLUSTER/mnt/node$1"/disk{1,2}; do format_disk "$disk"; done
}

# format_disk MOUNT-POINT: makes its image, which lies beside it.
format_disk() {
  mkdir -p "$1"
  if [[ ${FILE_SYSTEM-} == xfs ]]; then
    mkfs.xfs -q -d "file,name=$1.img,size=$DISK_SIZE"
  else
    mkfs.ext4 -q -m 0 -I 512 -N 200000 -J size=16 -O ^resize_inode -E lazy_journal_init "$1.img" "$DISK_SIZE" >/dev/null
  fi
}

require_xfs() {
  command -v mkfs.xfs >/dev/null || skip 'mkfs.xfs is not installed'
  grep -qw xfs /proc/filesystems || modinfo xfs &>/dev/null || skip 'the kernel has no XFS'
}

# plug_in MOUNT-POINT: mounts a new, empty disk there. A disk that was there before must have been unmounted.
plug_in() {
  rm -f "$1.img"
  format_disk "$1"
  mount_image "$1"
}

# mount_image MOUNT-POINT
mount_image() {
  # Copies of an image have the same UUID, which XFS would refuse.
  if [[ ${FILE_SYSTEM-} == xfs ]]; then mount -t xfs -o loop,nouuid "$1.img" "$1"; else mount -t ext4 -o loop,noinit_itable "$1.img" "$1"; fi
}

mount_disks() {
  local image
  for image in "$CLUSTER"/mnt/node?/*.img; do mount_image "${image%.img}"; done
}

unmount_disks() {
  awk -v below="$CLUSTER/mnt/" 'index($2, below) == 1 { print $2 }' /proc/self/mounts | xargs --no-run-if-empty umount --lazy
}

# A node may have crashed. bats shows this if the test or its set-up has failed, and then removes the logs.
show_logs_of_ended() {
  local node
  for node in "${NODES[@]}"; do
    if [[ -e $CLUSTER/node$node.pid ]] && node_is_gone "$node"; then tail --verbose --lines 60 "$CLUSTER/node$node.log" || true; fi
  done
}

# remove_cluster: for teardown, in any set-up.
remove_cluster() {
  if [[ ! ${CLUSTER-} ]]; then return 0; fi
  show_logs_of_ended
  kill_cluster
  unmount_disks
  rm -f "$CLUSTER"/mnt/node?/*.img
}
