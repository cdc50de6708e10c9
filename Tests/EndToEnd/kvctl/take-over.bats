# kvctl init --take-over, on clusters that were set up as the manual shows. ssh and systemctl are fakes.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/kvctl
load ../helpers/lib/hosts

setup() {
  prepare_hosts
  client=
  for node in 1 2 3; do configure "$node" cluster '[Peers]' "${THREE[@]}" '[Limits]' MaxValueSize=1G; done
}

teardown() {
  if [[ $client ]]; then kill "$client" 2>/dev/null || true; fi
  kill_cluster
}

start_all() {
  local node
  for node in 1 2 3; do KVNODE_CONFIG=$CLUSTER/node$node.conf systemctl restart; done
  mkdir tree
  for node in {1..9}; do echo "$node" >"tree/$node"; done
  eventually 60 at 1 put -r tree tree
}

placed() { find "$CLUSTER"/data?/values -type f -name 'tree*' -printf '%i %p\n' | sort; }

# keep_asking CURL-ARGUMENT...: stores and fetches through all hosts while the file `asking` exists, and notes each status.
keep_asking() {
  local count=0
  while [[ -e asking ]] && ((count++ < 100000)); do
    answer $((count % 3 + 1)) "load$((count % 7))" --upload-file tree/1 "$@" && echo
    answer $((count % 3 + 1)) "tree/$((count % 9 + 1))" "$@" && echo
  done >statuses
}

# bats test_tags=slow
@test "a cluster with tokens, a secret and a public certificate is taken over while it serves, and then takes a host" {
  local node
  make_public_certificate live DNS:s3.example.org
  (umask 077 && head -c 32 /dev/urandom | base64 >secret && touch tokens && "$KVCTL" access-key new app --allow all --s3 --file tokens >app.token)
  chmod 640 live/privkey.pem
  for node in 1 2 3; do
    cp -p tokens "$CLUSTER/node$node"
    configure "$node" access '[Access]' "Tokens=$CLUSTER/node$node/tokens" 'AllowedPeers=127.0.0.1 127.0.0.2 127.0.0.3'
    configure "$node" zz '[cluster]' "secret=$PWD/secret" '[TLS]' "Certificate=$PWD/live/fullchain.pem" "PrivateKey=$PWD/live/privkey.pem"
  done
  KVNODE_TOKEN_FILE=$PWD/app.token start_all
  placed >before
  touch asking
  keep_asking --user "app:$(cat app.token)" 3>&- &
  client=$!
  ends_with 0 at 2 init --take-over --ssh --yes
  assert_matches 'Their access keys stay valid.*on the hosts themselves need an access key too.*clients of s3.example.org keep their certificate' "$output"
  rm asking
  wait "$client"
  assert_equal '' "$(grep -v '^20[014]$' statuses)"
  placed | diff before -
  assert_equal 401 "$(answer 1 tree/1)"
  ends_with 0 at 3 status
  rm secret
  at 3 host add node4=127.0.0.4 --ssh --yes
  curl --silent --fail --cacert public.pem --resolve "s3.example.org:$PORT:127.0.0.4" --user "app:$(cat app.token)" \
    "https://s3.example.org:$PORT/tree/1" | cmp - tree/1
  grep -x MaxValueSize=1G "$CLUSTER"/node1.conf.d/cluster-by-hand.conf
  ends_with 0 at 4 status
}

# bats test_tags=slow
@test "an open cluster is told what changes, is completed after a break, and gets the key admin" {
  start_all
  refused 1 'kvctl init --take-over' "${THREE[@]}" --ssh
  refused 64 'needs --ssh' --take-over
  refused 64 '\-\-yes is needed' --take-over --ssh </dev/null
  assert_matches 'All need an access key from now on' "$output"
  configure 3 other '[Cluster]' Replicas=2
  refused 1 'node3: this host has another \[Peers\], Replicas=' --take-over --ssh --yes
  rm "$CLUSTER/node3.conf.d/other.conf"
  touch "$CLUSTER/node3.broken"
  ends_with 1 at 1 init --take-over --ssh --yes
  assert_equal 200 "$(answer 2 tree/1)"
  rm "$CLUSTER/node3.broken"
  ends_with 0 at 1 init --take-over --ssh --yes
  assert_equal '401 200' "$(answer 3 tree/1) $(answer 3 tree/1 --user "admin:$(cat "$CLUSTER/node1/admin.token")")"
  grep -x Placement=ranges "$CLUSTER/node3.conf.d/cluster.conf"
  files >before
  ends_with 0 at 2 init --take-over --ssh --yes
  files | diff before -
}

# bats test_tags=slow
@test "a cluster that encrypts keeps its authority, or gets a new one" {
  local node
  "$KVCTL" cert init ca --config "$CLUSTER/node1.conf" --name kv.example.org
  for node in 1 2 3; do
    cp -p ca/authority.pem "ca/node$node".* "$CLUSTER/node$node"
    configure "$node" tls '[TLS]' "Certificate=$CLUSTER/node$node/node$node.pem" "PrivateKey=$CLUSTER/node$node/node$node.key" \
      "PeerAuthorities=$CLUSTER/node$node/authority.pem" Peers=required '[Access]' Anonymous=read
  done
  for node in 1 2 3; do KVNODE_CONFIG=$CLUSTER/node$node.conf systemctl restart; done
  eventually 60 log_has 3 'layout'
  ends_with 0 at 1 init --take-over --ssh --dry-run
  assert_matches 'the same as now: read.*need the new authority.pem' "$output"
  cp -a "$CLUSTER" saved
  at 1 init --take-over --ssh --yes --authority ca
  echo value | at 1 put key
  curl --silent --fail --cacert ca/authority.pem --resolve "kv.example.org:$PORT:127.0.0.3" "https://kv.example.org:$PORT/key"
  at 2 cert renew --ssh
  kill_cluster
  rm -r "$CLUSTER"/node?{,.conf.d} && cp -a saved/node?{,.conf,.conf.d} "$CLUSTER"
  for node in 1 2 3; do KVNODE_CONFIG=$CLUSTER/node$node.conf systemctl restart; done
  at 1 init --take-over --ssh --yes
  assert_equal 1 "$(grep -c BEGIN "$CLUSTER/node3/authority.pem")"
  cmp ca/authority.pem "$CLUSTER/node3/authority.pem.by-hand"
  curl --silent --fail --cacert "$CLUSTER/node1/authority.pem" "https://127.0.0.3:$PORT/key"
}

@test "with --open nothing changes for clients" {
  start_all
  ends_with 0 at 1 init --take-over --open --ssh --yes
  assert_equal 200 "$(answer 3 tree/1)"
  ends_with 0 at 2 host add node4=127.0.0.4 --ssh --dry-run
}
