# shellcheck shell=bash disable=SC2154,SC2016 # support.bash and bats set variables; the programs in bin/ expand their own.
# Clusters of kvctl init --disks to back up and restore. Host N's disks are mounted at mnt/nodeN/diskM, and a disk for backups at `vault`.
# To be loaded after support, kvctl and hosts.

prepare_backups() {
  if ((EUID != 0)); then skip 'mounting needs root'; fi
  prepare_hosts
  mkdir bin tmp
  export PATH=$PWD/bin:$PATH TMPDIR=$PWD/tmp RSYNC_RSH=$PWD/bin/remote-shell
  # Every HOST:PATH is on this machine.
  program remote-shell 'shift; exec sh -c "$*"'
  empty_disk vault
}

end_backups() {
  if [[ ! ${CLUSTER-} ]]; then return 0; fi
  if [[ -z ${BATS_TEST_COMPLETED-} ]]; then tail -n 15 "$CLUSTER"/node?.log || true; fi
  touch "$BATS_TEST_TMPDIR/go"
  kill_cluster
  awk -v below="$BATS_TEST_TMPDIR/" 'index($2, below) == 1 { print $2 }' /proc/self/mounts | xargs --no-run-if-empty umount --lazy
}

# program NAME LINE...
program() {
  printf '%s\n' '#!/bin/bash' "${@:2}" >"bin/$1"
  chmod +x "bin/$1"
}

# around_copy STORE COMMANDS: they run in the place of the rsync that copies that store, which is `real "$@"`.
around_copy() { program rsync 'real() { /usr/bin/rsync "$@"; }' "if [[ \$* == *--info=progress2*/$1/* ]]; then $2; else real \"\$@\"; fi"; }

# empty_disk PATH [SIZE]: also in the place of one that was there.
empty_disk() {
  local image
  if mountpoint -q "$1"; then umount --lazy "$1"; fi
  image=$(mktemp -p "$BATS_TEST_TMPDIR")
  mkfs.ext4 -q -F -m 0 -b 4096 -O ^has_journal "$image" "${2:-300M}" >/dev/null
  mount --mkdir -o loop "$image" "$1"
  rm "$image"
}

new_machine() {
  install_host "$1"
  empty_disk "mnt/node$1/disk1"
  empty_disk "mnt/node$1/disk2"
}

service() { KVNODE_CONFIG=$CLUSTER/node$1.conf systemctl "$2"; }

settle() { timeout 600 "$KVCTL" status --wait --config "$CLUSTER/node1.conf"; }

# One host with one copy, so that no other copy hides a loss.
found_one() {
  new_machine 1
  at 1 init node1=127.0.0.1 --disks "$PWD/mnt/node1/disk*" --copies 1
  fill
}

# All hosts get the same pattern, so each kvctl and its node see their own disks there.
found_three() {
  local node
  for node in 1 2 3; do new_machine "$node"; done
  mkdir mnt/own
  program enter "set -e; cd $PWD; if mountpoint -q mnt/own; then umount --recursive mnt/own; fi" \
    'mount --rbind "mnt/$(basename "${KVNODE_CONFIG:-node1}" .conf)" mnt/own' "exec $KVCTL \"\$@\""
  program kvctl 'exec unshare --mount enter "$@"'
  KVCTL=$PWD/bin/kvctl
  at 1 init "${THREE[@]}" --disks "$PWD/mnt/own/disk*" --ssh
  fill
}

fill() {
  mkdir sent
  head -c 200000 /dev/urandom | split -d -b 10000 - sent/precious
  at 1 put -r sent t/
  at 1 rule set docs/ --keep 7d --yes
  write docs/a first
  write docs/a good
}

write() { echo "$2" >value && at 1 put "$1" value; }

spoil() {
  write docs/a encrypted
  write docs/a encrypted
  write t/later later
  at 1 del t/precious00
}

is_as_filled() {
  rm -rf got
  at 1 get -r t/ got
  diff --recursive sent got
  assert_equal 'good first' "$(at 1 versions docs/a | while read -r id _; do at 1 get docs/a --version "$id"; done | xargs)"
}

# The directories of those of host 1, oldest first.
complete_backups() { find vault/node1 -name manifest -printf '%h\n' | sort; }

# contents DIRECTORY: all names, bytes and attributes.
contents() (cd "$1" && find . | sort && find . -type f | sort | xargs sh -c 'sha256sum "$@"; getfattr -d -e hex "$@"' sh)

has_no_snapshots() { assert_equal '' "$(find "$CLUSTER"/data? mnt/node?/disk?/kvnode -maxdepth 1 -name 'snapshot*')"; }

reports() { [[ $(at 1 status || true) =~ $1 ]]; }

metrics() { curl --silent --fail --user "root:$(cat "$CLUSTER/node1/root.token")" http://127.0.0.1:7777/metrics; }

# refused STATUS PATTERN ARGUMENT...
refused() { ends_with "$1" at 1 "${@:3}" </dev/null && assert_matches "$2" "$stderr"; }
