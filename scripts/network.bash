# shellcheck shell=bash
# Hosts on one bridge, each in a network namespace: host N is "hostN", at $NETWORK.N. To be sourced by root, in a network and a mount
# namespace of its own (unshare --net --mount), with which they all go away.

readonly NETWORK=10.77.0

# make_network HOST...
make_network() {
  local host
  mount -t tmpfs tmpfs /run
  mkdir /run/netns
  ip link set lo up
  ip link add bridge type bridge
  ip address add "$NETWORK.100/24" dev bridge
  ip link set bridge up
  for host; do
    ip netns add "host$host"
    ip link add "port$host" type veth peer name eth0 netns "host$host"
    ip link set "port$host" master bridge up
    ip -n "host$host" address add "$NETWORK.$host/24" dev eth0
    ip -n "host$host" link set eth0 up
    ip -n "host$host" link set lo up
  done
}

# limit_link HOST RATE: in both directions, such as 100mbit.
limit_link() {
  tc -n "host$1" qdisc replace dev eth0 root tbf rate "$2" burst 256kb latency 20ms
  tc qdisc replace dev "port$1" root tbf rate "$2" burst 256kb latency 20ms
}

# sent_bytes HOST: what it has sent over its link so far.
sent_bytes() { ip -n "host$1" -json -stats link show eth0 | jq '.[0].stats64.tx.bytes'; }

# start_readers_cluster DIRECTORY OWNERS HOSTS SETTING...: runs $KVNODE on so many hosts, with these lines in [Node]. The first OWNERS
# hosts have a copy of each value, or share COPIES of each, and the others store nothing. Sets node_pids.
start_readers_cluster() {
  local directory=$1 owners=$2 count=$3 host peer
  node_pids=()
  for ((host = 1; host <= count; host++)); do
    {
      printf '%s\n' '[Node]' "Name=node$host" "DataDirectory=$directory/node$host" "${@:4}"
      printf '%s\n' '[Cluster]' Placement=rendezvous "Replicas=${COPIES:-$owners}" '[Peers]'
      for ((peer = 1; peer <= count; peer++)); do echo "node$peer=$NETWORK.$peer weight=$((peer <= owners))"; done
    } >"$directory/node$host.conf"
    ip netns exec "host$host" setpriv --pdeathsig KILL "$KVNODE" --config "$directory/node$host.conf" \
      >>"$directory/node$host.log" 2>&1 3>&- </dev/null &
    # shellcheck disable=SC2034 # For the script that sources this.
    node_pids[host]=$!
  done
  local deadline=$((SECONDS + 300))
  until curl --silent "http://$NETWORK.1:7776/?cluster" |
    jq -en 'input.nodes | all(.layout > 0 and (.progress | not)) and (map(.layout) | unique | length == 1)' &>/dev/null; do
    ((SECONDS < deadline)) || return 1
    sleep 0.5
  done
}

# fetch HOST KEY CURL-ARGUMENT...: a client on that host asks its own node.
fetch() { ip netns exec "host$1" curl --silent --show-error --fail "${@:3}" "http://127.0.0.1:7776/$2"; }
