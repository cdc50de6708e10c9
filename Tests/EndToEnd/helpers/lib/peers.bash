# shellcheck shell=bash
# Requests that only hosts may send each other, for tests that set up what a host leaves behind. To be loaded after parts.bash or
# another definition of `http`, in a suite that has set-ups.

# open_peer_links: on the README's cluster, hosts know each other by a certificate and by an ALPN protocol that curl cannot offer. So
# each host gets a socket that leads to it with the next host's certificate. The sockets close with the shell that calls this.
open_peer_links() {
  local node
  if [[ $SETUP != readme ]]; then return; fi
  for node in "${HOSTS[@]}"; do
    # A socket's path must be short.
    (cd "$CLUSTER" && exec setpriv --pdeathsig TERM socat "UNIX-LISTEN:link$node,fork" "EXEC:openssl s_client -quiet -no_ign_eof \
-nocommands -alpn kvnode -CAfile node1/authority.pem -cert node$((node % 4 + 1))/host.pem -connect $(node_address "$node")\\:$PORT") \
      >>"$CLUSTER/links.log" 2>&1 3>&- </dev/null &
    disown
  done
  for node in "${HOSTS[@]}"; do eventually 10 test -S "$CLUSTER/link$node"; done
}

# owning_disks KEY: a line for each copy, such as node2/1, or node2 for a host without disks.
owning_disks() { if [[ $SETUP == readme ]]; then disks_of "$1"; else echo "node$(owner_of "$1")"; fi; }

# address_peer DISK: sets `peer` to the arguments with which curl asks that disk as another host does.
address_peer() {
  local node
  node=$(host_of "$1")
  peer=(-H "Kvnode-Relayed-By: node$((node % 4 + 1))" -H "Kvnode-Peers: $(fingerprint 1)")
  if [[ $1 == */* ]]; then peer+=(-H "Kvnode-Disk: ${1#*/}" --unix-socket "$(realpath --relative-to . "$CLUSTER/link$node")"); fi
}

# as_peer DISK PATH CURL-ARGUMENT...: like `http`.
as_peer() {
  local peer
  address_peer "$1"
  http "${peer[@]}" "${@:3}" "$(url "$(host_of "$1")" "$2")"
}
