#!/bin/bash
# kvctl fetches a value that three hosts have, whose links are slow until each has sent some of it. Then something happens. Fails
# unless the file is right.
#
# usage: all_owners.bash KVNODE DIRECTORY KILL|STOP|replaced|interrupted|damaged
#
# Needs root.
set -euo pipefail

KVNODE=$1 directory=$2 event=$3
# shellcheck source=scripts/network.bash
source "${BASH_SOURCE[0]%/*}/../../../../scripts/network.bash"

main() {
  if [[ -z ${OWNERS_NAMESPACE-} ]]; then OWNERS_NAMESPACE=1 exec unshare --net --mount --propagation slave "$0" "$@"; fi
  local host
  cd "$directory"
  make_network 1 2 3
  start_readers_cluster "$PWD" 3 3 MinFree=0 '[Limits]' ConnectTimeout=300s HeaderTimeout=600s IdleTimeout=600s
  head -c 90000001 /dev/urandom >value
  fetch 1 model --upload-file value
  for host in 1 2 3; do limit_link "$host" 8mbit; done
  begin --config node1.conf
  for host in 1 2 3; do await has_sent_range "$host"; done
  await test -s copy.part
  happen
  for host in 1 2 3; do limit_link "$host" 10gbit; done
  wait "$client"
  cmp value copy
}

# begin KVCTL-OPTION...
begin() {
  setpriv --pdeathsig KILL "${KVNODE%/*}/kvctl" get model -o copy "$@" &
  client=$!
}

await() {
  until "$@"; do
    kill -0 "$client"
    sleep 0.2
  done
}

has_sent_range() {
  ip netns exec "host$1" ss --tcp --info --numeric dst "$NETWORK.100" | grep -E 'bytes_acked:[0-9]{7}' >/dev/null
}

happen() {
  case $event in
    KILL | STOP) kill "-$event" "${node_pids[1]}" ;;
    replaced)
      kill -STOP "$client"
      echo other >value
      fetch 1 model --upload-file value
      kill -CONT "$client"
      ;;
    interrupted | damaged)
      kill -KILL "$client"
      wait "$client" || true
      # Only a download that continues with this file meets the damage, which is as if a host had sent it.
      if [[ $event == damaged ]]; then echo damage | dd of=copy.part conv=notrunc status=none; fi
      begin --node "$NETWORK.1" --node "$NETWORK.2" --node "$NETWORK.3"
      ;;
  esac
}

main "$@"
