# What the documents tell administrators to type, as it stands there, if it needs no machine of its own: machines/guide has the rest.

# shellcheck disable=SC2016,SC2154 # Expanded by the neighbour. support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/layout

setup() {
  if ((EUID != 0)); then skip "only root can give names to the nodes, and set up a firewall"; fi
  cd "$BATS_TEST_TMPDIR" || return
  export PATH=${KVNODE%/*}:$PATH
  prepare_test_cluster
  export KVNODE_CONFIG=$CLUSTER/node1.conf
}

teardown() {
  kill_cluster
  if [[ ${neighbour-} ]]; then kill "$neighbour"; fi
}

# given_up COMMAND HOST...: types the command on a terminal, and the names of the hosts when it asks for them.
given_up() { script --quiet --return --command "$1" /dev/null <<<"${*:2}" >printed; }

has_progress() { [[ $(status "$1" progress) == *"$2"* ]]; }

# adds_host: types the commands that add node4, on node1. The directories node1 to node4 are /etc of the hosts.
adds_host() {
  local host
  snippet docs/by-hand.md 'Add the new host at' >typed
  for host in node1 node2 node3 node4; do mkdir -p "$host/kvnode" "$host/kvnode.conf.d"; done
  PATH=$PWD/commands:$PATH HOSTS=$PWD unshare --mount bash -euo pipefail -c 'mount --bind node1 /etc && source typed' >told 2>&1
  # Nothing is to be told, such as of files that are not there.
  assert_equal "" "$(cat told)"
  for host in node1 node2 node3 node4; do
    assert_equal "reload kvnode" "$(cat "$host/done")"
    rm "$host/done"
  done
}

@test "by-hand.md: a host is added, without tokens and with them" {
  local host list=(node1=192.0.2.11 node2=192.0.2.12 node3=192.0.2.13)
  mkdir -p commands node1/kvnode node1/kvnode.conf.d
  printf '%s\n' '#!/bin/bash' 'exec unshare --mount bash -c "mount --bind $HOSTS/${1#root@} /etc && $2"' >commands/ssh
  printf '%s\n' '#!/bin/bash' 'echo "$@" >>/etc/done' >commands/systemctl
  chmod +x commands/*
  printf '%s\n' '[Peers]' "${list[@]}" '[Cluster]' Replicas=3 >node1/kvnode.conf.d/cluster.conf
  adds_host
  for host in node2 node3 node4; do diff -r node1 "$host"; done
  assert_equal node4=192.0.2.14 "$(sed -n 5p node4/kvnode.conf.d/cluster.conf)"
  rm -r node2 node3 node4
  printf '%s\n' '[Peers]' "${list[@]}" >node1/kvnode.conf.d/cluster.conf
  printf '%s\n' '[Access]' Tokens=/etc/kvnode/tokens "AllowedPeers=${list[*]#*=}" >node1/kvnode.conf.d/access.conf
  echo 'admin=sha256:00 all' >node1/kvnode/tokens
  # What belongs to one host stays there.
  echo key >node1/kvnode/node1.key
  adds_host
  assert_equal "AllowedPeers=${list[*]#*=} 192.0.2.14" "$(tail -n 1 node4/kvnode.conf.d/access.conf)"
  for host in node2 node3 node4; do
    assert_equal "Only in node1/kvnode: node1.key" "$(diff -r node1 "$host")"
  done
}

@test "cluster.md: going back while values move" {
  local node
  # Node 1 takes no value, so that the change cannot end.
  configure 1 full '[Node]' MinFree=99.99%
  start_cluster
  for node in 1 2 3 4; do put "$node" "key$node" /etc/hostname; done
  for node in 1 2 3 4; do list_copies "$node" 2 1 2 3 4; done
  for node in 1 2 3 4; do reload "$node"; done
  eventually 60 has_progress 1 'going from 1 copy'
  example docs/cluster.md '**To go back**'
  eventually 60 has_progress 1 'called off'
}

@test "cluster.md: hosts that are gone for good are given up" {
  start_cluster
  kill_node 3
  # As long as it was heard of lately, it is not.
  eventually 60 given_up "$(snippet docs/by-hand.md '**With one copy**')" node3
  grep 'given up: node3' printed
  rm -r "$CLUSTER/node3"
  start_node 3
  eventually 60 is_settled 1 1 2 3 4
  kill_node 2
  kill_node 3
  eventually 60 given_up "$(snippet docs/cluster.md '**If most copies are gone**')" node2 node3
  grep 'given up: node2, node3' printed
}

has_own_network() { [[ ! /proc/self/ns/net -ef /proc/$1/ns/net ]]; }

# reaches FROM TO PORT: whether a connection from this address of the neighbour is answered.
reaches() { nsenter --target "$neighbour" --net nc -z -w 2 -s "$1" "$2" "$3"; }

refuses() { if reaches "$@"; then return 1; fi; }

@test "network.md: the firewall lets in whom it names, over IPv4 and IPv6" {
  local port
  # Another machine on a cable of its own, with addresses of friends and strangers.
  unshare --net sleep 300 3>&- &
  neighbour=$!
  eventually 10 has_own_network "$neighbour"
  ip link add guide0 type veth peer name guide1 netns "$neighbour"
  ip address add 192.0.2.11/24 dev guide0
  ip address add 2001:db8::11/64 dev guide0 nodad
  ip link set guide0 up
  ip route add 198.51.100.0/24 dev guide0
  ip route add 2001:db8:1::/64 dev guide0
  nsenter --target "$neighbour" --net sh -c 'ip link set guide1 up; ip address add 198.51.100.7/24 dev guide1
    for address in 12 250; do ip address add "192.0.2.$address/24" dev guide1; ip address add "2001:db8::$address/64" dev guide1 nodad; done
    ip address add 2001:db8:1::7/64 dev guide1 nodad'
  printf '%s\n' '[Node]' Name=node1 Listen= 'Listen=192.0.2.11:7776' 'Listen=[2001:db8::11]:7776' AdminListen=192.0.2.11:7777 \
    "DataDirectory=$PWD/data" '[Access]' Open=yes >"$CLUSTER/node1.conf"
  mkdir data
  launch_node 1
  setpriv --pdeathsig KILL socat 'TCP6-LISTEN:7777,bind=[2001:db8::11],fork,reuseaddr' EXEC:cat 3>&- &
  for port in 7776 7777; do
    eventually 10 reaches 198.51.100.7 192.0.2.11 "$port"
    eventually 10 reaches 2001:db8:1::7 2001:db8::11 "$port"
  done
  snippet docs/network.md '## Firewall' >rules
  nft -f rules
  # It can be loaded again.
  nft -f rules
  reaches 192.0.2.12 192.0.2.11 7776
  reaches 2001:db8::12 2001:db8::11 7776
  refuses 198.51.100.7 192.0.2.11 7776
  refuses 2001:db8:1::7 2001:db8::11 7776
  reaches 192.0.2.250 192.0.2.11 7777
  reaches 2001:db8::250 2001:db8::11 7777
  refuses 192.0.2.12 192.0.2.11 7777
  refuses 2001:db8::12 2001:db8::11 7777
  # The host itself.
  nc -z -w 2 192.0.2.11 7777
  nc -z -w 2 2001:db8::11 7776
}
