#!/bin/bash
# Eight nodes with the default SplitAbove= and disks of so many MiB, and values several times as large. Fails unless all is right.
#
# usage: small_disks.bash KVNODE DIRECTORY DISK-MIB VALUE-MIB READERS [moves]
#
# With moves, a host is added then, and the values get three copies. Needs root.
set -euo pipefail

KVNODE=$1 directory=$2 disk_mib=$3 value_mib=$4 readers=$5 moves=${6-}
KVCTL=${KVNODE%/*}/kvctl
pids=()

main() {
  if [[ -z ${DISKS_NAMESPACE-} ]]; then DISKS_NAMESPACE=1 exec unshare --net --mount --propagation slave "$0" "$@"; fi
  ip link set lo up
  cd "$directory"
  export XDG_CACHE_HOME=$PWD/cache
  local host
  for host in {1..9}; do make_disk "$host"; done
  list_hosts 8 1 1d
  for host in {1..8}; do start "$host"; done
  settle
  head -c "${value_mib}M" /dev/urandom >value
  head -c $((disk_mib * 5 / 4))M /dev/urandom >other
  store_and_read
  replace_under_readers
  if [[ -z $moves ]]; then return; fi
  add_host
  outlive_host
}

make_disk() {
  truncate -s "${disk_mib}M" "image$1"
  mkfs.ext4 -q -m 0 -b 4096 -N 2048 -J size=4 "image$1"
  mkdir "disk$1"
  mount -o loop "image$1" "disk$1"
}

# list_hosts COUNT COPIES RETENTION: writes the configurations, and has the nodes that run take them.
list_hosts() {
  local host peer
  for ((host = 1; host <= $1; host++)); do
    {
      printf '%s\n' '[Node]' "Name=node$host" "Listen=127.0.0.$host:7776" "AdminListen=127.0.0.$host:7777" MinFree=1M
      printf '%s\n' "DataDirectory=$PWD/disk$host/data" '[Limits]' ConnectTimeout=60s HeaderTimeout=60s IdleTimeout=600s
      printf '%s\n' '[Cluster]' "Replicas=$2" "PartRetention=$3" '[Peers]'
      for ((peer = 1; peer <= $1; peer++)); do echo "node$peer=127.0.0.$peer:7776"; done
    } >"node$host.conf"
    if [[ ${pids[host]-} ]]; then kill -HUP "${pids[host]}"; fi
  done
}

start() {
  setpriv --pdeathsig KILL "$KVNODE" --config "node$1.conf" >>"node$1.log" 2>&1 </dev/null &
  pids[$1]=$!
}

stop() {
  kill -KILL "${pids[$1]}"
  wait "${pids[$1]}" 2>/dev/null || true
  unset 'pids[$1]'
}

await() {
  local deadline=$((SECONDS + 600))
  until "$@"; do
    if ((SECONDS >= deadline)); then
      echo "this has not come true in time: $*" >&2
      return 1
    fi
    sleep 0.5
  done
}

is_settled() {
  curl --silent 'http://127.0.0.1:7776/?cluster' | jq -en --argjson count "${#pids[@]}" \
    'input.nodes | length == $count and all(.layout and (.progress | not) and .health == "ok")' &>/dev/null
}

settle() {
  await is_settled
  timeout 600 "$KVCTL" status --wait --config node1.conf >/dev/null
}

# fetch HOST CURL-ARGUMENT...
fetch() { curl --silent --show-error --fail "${@:2}" "http://127.0.0.$1:7776/big"; }

store_and_read() {
  local host first
  fetch 1 --upload-file value
  for host in {1..8}; do
    if [[ $moves || $host == 8 ]]; then fetch "$host" | cmp - value; fi
    first=$((host * value_mib * 100000))
    fetch "$host" --range "$first-$((first + 19999999))" | cmp --bytes 20000000 - value 0 "$first"
  done
  echo "stored and read"
}

# Each reader has its first byte when the value is replaced, and reads on afterwards.
replace_under_readers() {
  local reader clients=()
  for ((reader = 0; reader < readers; reader++)); do
    fetch $((reader % 8 + 1)) | {
      dd bs=1 count=1 status=none
      touch "begun$reader"
      until [[ -e replaced ]]; do kill -0 $$ && sleep 1 || exit; done
      cat
    } | cmp - value &
    clients+=($!)
  done
  for ((reader = 0; reader < readers; reader++)); do await test -e "begun$reader"; done
  # Without a length, so that it outgrows the room of its key's owner.
  fetch 2 --upload-file - <other
  touch replaced
  for reader in "${clients[@]}"; do wait "$reader"; done
  fetch 3 | cmp - other
  echo "replaced under $readers readers"
}

# holds_mib MIB: all hosts together have so many in their values, and less than one more.
holds_mib() { (($(find disk?/data/{values,staging} -type f -printf '%s\n' | awk '{ sum += $1 } END { print int(sum / 1048576) }') == $1)); }

add_host() {
  local host
  # A node that runs would heed the shorter time only after its next sweep, in ten minutes.
  for host in {1..8}; do stop "$host"; done
  list_hosts 8 1 1s
  for host in {1..8}; do start "$host"; done
  await holds_mib $((disk_mib * 5 / 4))
  # With this setting, kvctl chooses a resumable upload, which then outgrows the disk of the key's owner.
  sed '/^Replicas=/a SplitAbove=64M' node1.conf >resumable.conf
  "$KVCTL" put second other --config resumable.conf
  list_hosts 9 1 1s
  start 9
  settle
  [[ $(find disk9/data/values -name '*%2Fpart%2F*') ]]
  fetch 9 | cmp - other
  "$KVCTL" get second -o copy --config node9.conf
  cmp copy other
  "$KVCTL" del second --config node1.conf
  await holds_mib $((disk_mib * 5 / 4))
  echo "moved"
}

has_no_bytes() { [[ -z $(find disk?/data/{values,staging} -type f -size +0 ! -name probe) ]]; }

outlive_host() {
  fetch 1 --request DELETE
  await has_no_bytes
  list_hosts 9 3 1s
  await has_three_copies
  settle
  fetch 4 --upload-file other
  stop 5
  fetch 6 | cmp - other
  start 5
  settle
  fetch 7 --request DELETE
  await has_no_bytes
  echo "outlived a host, and left nothing"
}

has_three_copies() { curl --silent 'http://127.0.0.1:7776/big?owners' | jq -e '.owners | length == 3' >/dev/null; }

main "$@"
