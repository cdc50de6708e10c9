# shellcheck shell=bash
# Hosts with Disks=, on loop devices. Node N's mount points are N/d1, N/d2, … in the test's directory. To be loaded behind support,
# layout and kvctl.

# prepare_disks: for setup. No node has values, a layout or a list.
prepare_disks() {
  if ((EUID != 0)); then skip 'mounting needs root'; fi
  prepare_test_cluster
  cd "$BATS_TEST_TMPDIR" || return
  rm -rf "$CLUSTER"/node?
  sed -i '/^\[Peers\]/,$d' "$CLUSTER"/node?.conf
}

# remove_disks: for teardown.
remove_disks() {
  local point points
  mapfile -t points < <(awk -v below="$BATS_TEST_TMPDIR/" 'index($2, below) == 1 { print $2 }' /proc/self/mounts)
  for point in "${points[@]}"; do fsfreeze --unfreeze "$point" 2>/dev/null || true; done
  if [[ -z ${BATS_TEST_COMPLETED-} && -e $CLUSTER/node1.log ]]; then
    kvctl status || true
    kvctl disk list || true
    tail -n 15 "$CLUSTER"/node?.log
  fi
  kill_cluster
  for point in "${points[@]}"; do umount --lazy "$point" || true; done
}

# new_disk N/dM [MIB]: mounts an empty file system there. Its image is N/M.img.
new_disk() {
  local image=${1/\/d//}.img
  mkdir -p "$1"
  rm -f "$image"
  truncate -s "${2:-200}M" "$image"
  mkfs.ext4 -q -F -m 0 -b 4096 -J size=4 "$image"
  mount -o loop "$image" "$1"
}

# give_disks N COUNT [MIB]
give_disks() {
  local number
  for ((number = 1; number <= $2; number++)); do new_disk "$1/d$number" "${3-}"; done
  configure "$1" disks '[Node]' "Disks=$PWD/$1/d*"
}

# found_alone COPIES: starts node 1 without [Peers].
found_alone() {
  list_copies 1 "$1"
  start_node 1
  # Its first request makes it a cluster.
  eventually 30 kvctl ls
  settle
}

# found COPIES N...
found() {
  local node
  for node in "${@:2}"; do
    list_copies "$node" "$@"
    start_node "$node"
  done
  settle
}

settle() { timeout "${SETTLE_SECONDS:-240}" "$KVCTL" status --wait --config "$CLUSTER/node1.conf"; }

# pull N/dM: from now on every call about it fails.
pull() { "$HELPERS/fakes/cut_disk.py" "$1"; }

# key_on_disk NAME PREFIX: a key whose requests node 1 sends to that disk first.
key_on_disk() {
  local key
  for key in "$2"{1..200}; do
    if [[ $(curl --silent "$(url 1 "$key?owners")" | jq -r '.disks[0]') == "$1" ]]; then echo "$key" && return; fi
  done
  return 1
}

# says TEXT: kvctl status does.
says() { [[ $(kvctl status 2>&1) == *"$1"* ]]; }

# store COUNT [BYTES]: random values, of which every tenth is too large for a message. They are also in sent/.
store() {
  local number
  mkdir -p sent
  head -c "$(($1 * ${2:-2000}))" /dev/urandom | split -d -a 4 -b "${2:-2000}" - sent/k
  for ((number = 0; number < $1; number += 10)); do head -c 300000 /dev/urandom >>"$(printf 'sent/k%04d' "$number")"; done
  kvctl put -r sent t/
}

# serves_all [N]: a listing has them all, and each has its bytes.
serves_all() {
  rm -rf got
  kvctl_via "$(node_address "${1:-1}")" get -r t/ got
  diff --recursive sent got
}

# names DIRECTORY...: the name of each copy of these values there.
names() { find "$@" -path '*/values/*' -type f -name '*k[0-9][0-9][0-9][0-9]' -size +0 -printf '%f\n' | sort; }

# has_copies COUNT DIRECTORY...: each value lies there so many times.
has_copies() { [[ $(names "${@:2}" | uniq -c | awk -v count="$1" '$1 == count' | wc -l) == $(find sent -type f | wc -l) ]]; }
