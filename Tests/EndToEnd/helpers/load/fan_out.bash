#!/bin/bash
# Five hosts with caches read one value of a sixth at once. Prints how many times the owner has sent it.
#
# usage: fan_out.bash KVNODE DIRECTORY KILL|STOP|clients|room
#
# The owner's link is slow until all have begun, so host 2 relays, 3 reads at the owner, 4 at 3, 5 at 4 and 6 at 5. Then KILL or STOP
# is sent to the node of host 4; or further clients come there and the first one leaves; or its disk becomes full. Needs root.
set -euo pipefail

KVNODE=$1 directory=$2 event=$3
readonly VALUE_BYTES=$((24 << 20))
# shellcheck source=scripts/network.bash
source "${BASH_SOURCE[0]%/*}/../../../../scripts/network.bash"
declare -A clients

main() {
  if [[ -z ${FAN_OUT_NAMESPACE-} ]]; then FAN_OUT_NAMESPACE=1 exec unshare --net --mount --propagation slave "$0" "$@"; fi
  local host name before patience=60s
  cd "$directory"
  make_network {1..6}
  mkdir node4
  truncate --size 128M disk
  mkfs.ext4 -q -m 0 disk
  mount -o loop disk node4
  # A host that gives up on a source that is only slow costs the owner a transfer.
  if [[ $event == STOP ]]; then patience=10s; fi
  start_readers_cluster "$PWD" 1 6 Cache=64M MinFree=32M '[Limits]' "ConnectTimeout=$patience"
  head -c "$VALUE_BYTES" /dev/urandom >value
  fetch 1 model --upload-file value
  before=$(sent_bytes 1)
  limit_link 1 4mbit
  for host in {2..6}; do begin "$host" "copy$host"; done
  happen
  limit_link 1 10gbit
  for name in "${!clients[@]}"; do
    wait "${clients[$name]}"
    cmp value "$name"
  done
  echo $((($(sent_bytes 1) - before + VALUE_BYTES / 2) / VALUE_BYTES))
}

# begin HOST FILE: returns once the client has its first bytes.
begin() {
  ip netns exec "host$1" setpriv --pdeathsig KILL curl --silent --fail --output "$2" http://127.0.0.1:7776/model &
  clients[$2]=$!
  await test -s "$2"
}

await() {
  until "$@"; do
    ((SECONDS < 280))
    sleep 0.1
  done
}

cache_is_empty() { [[ -z $(ls node4/cache) ]]; }

happen() {
  case $event in
    KILL | STOP)
      kill "-$event" "${node_pids[4]}"
      unset 'clients[copy4]'
      ;;
    clients)
      for name in second third stalled; do begin 4 "$name"; done
      kill -KILL "${clients[copy4]}"
      kill -STOP "${clients[stalled]}"
      unset 'clients[copy4]' 'clients[stalled]'
      ;;
    room)
      fallocate --length $(($(df --output=avail -B1 node4 | tail -n 1) - (24 << 20))) node4/ballast
      await cache_is_empty
      ;;
  esac
}

main "$@"
