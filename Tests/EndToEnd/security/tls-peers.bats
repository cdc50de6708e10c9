# What nodes tell each other, encrypted, and which of them is believed to be one.

# shellcheck disable=SC2030,SC2031,SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/certificates

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  prepare_test_cluster
  be_patient
  mkdir "$CLUSTER/pem"
  make_authority ours
  for node in "${NODES[@]}"; do
    make_certificate "$node" ours "IP:127.0.0.$node"
    use_tls "$node"
  done
}

teardown() { kill_cluster; }

reload() {
  local count
  count=$(grep -c 'configuration reloaded' "$CLUSTER/node$1.log" || true)
  kill -HUP "$(node_pid "$1")"
  eventually 10 reloaded_more_than "$1" "$count"
}

health_tells() { [[ $(curl --silent 'http://127.0.0.1:7777/healthz?verbose') == *"$1"* ]]; }

# Every node stores for every owner, and every node reads it.
all_serve() {
  local node other key
  for node in "${NODES[@]}"; do
    key=$(key_owned_by "$node" "step$1-")
    for other in "${NODES[@]}"; do
      assert_equal "$key" "$(put "$other" "$key" value)"
      get "$other" "$key" | cmp - value
    done
  done
}

# ask N CURL-ARGUMENT...: prints the status; the answer is in `body`.
ask() {
  curl --silent --max-time 30 --output body --write-out '%{http_code}' --cacert "$CLUSTER/pem/ours.pem" "${@:2}" \
    "https://127.0.0.1:7776/$1"
}

# ask_as NAME KEY: asks as node 2 does, with the certificate of that name; prints the status, and the answer is in `body`.
ask_as() {
  printf 'GET /%s HTTP/1.1\r\nHost: x\r\nKvnode-Relayed-By: node2\r\nKvnode-Peers: %s\r\nConnection: close\r\n\r\n' \
    "$2" "$(fingerprint 1)" | send_as "$1"
}

# tell_to_look N: has node N tell node 1 to look at the key k, which is one of the messages in docs/internals/peer-protocol.md; as above.
tell_to_look() {
  printf 'POST /?message HTTP/1.1\r\nHost: x\r\nKvnode-Relayed-By: node%s\r\nKvnode-Peers: %s\r\n%s\r\n\r\n\x0a\0\0\0\x01k' \
    "$1" "$(fingerprint 1)" $'Content-Length: 6\r\nConnection: close' | send_as "$1"
}

# send_as NAME: sends to node 1 what comes in.
send_as() {
  timeout 30 openssl s_client -quiet -alpn kvnode -connect 127.0.0.1:7776 -CAfile "$CLUSTER/pem/ours.pem" \
    -cert "$CLUSTER/pem/$1.pem" -key "$CLUSTER/pem/$1.key" >body 2>openssl.log || true
  sed -n '1s,HTTP/1.1 \([0-9]*\).*,\1,p' body
}

# claims N: the fields of a request that node N relays.
claims() { printf '%s\n' -H "Kvnode-Relayed-By: node$1" -H "Kvnode-Peers: $(fingerprint 1)"; }

# bats test_tags=slow
@test "nodes come to encrypt one by one, and then all must, without a request that fails" {
  random_file value 300000
  start_cluster
  all_serve 0
  step=1
  for peers in accepted required accepted no; do
    for node in "${NODES[@]}"; do
      use_tls "$node" "Peers=$peers"
      reload "$node"
      all_serve $step
      step=$((step + 1))
    done
    if [[ $peers == required ]]; then
      assert_equal 403 "$(ask "$(key_owned_by 1 own)" -H 'Kvnode-Relayed-By: node2' -H "Kvnode-Peers: $(fingerprint 1)")"
      curl --silent "http://127.0.0.2:7776/?list" >list
      assert_matches '"values":\[' "$(cat list)"
    fi
  done
}

@test "a node that comes to know the authorities of nodes asks those for a certificate that are connected already" {
  use_tls 2 Peers=accepted
  configure 1 tls '[TLS]' "Certificate=$CLUSTER/pem/1.pem" "PrivateKey=$CLUSTER/pem/1.key"
  start_node 1
  start_node 2
  random_file value 30000
  own=$(key_owned_by 1 own)
  assert_equal "$own" "$(put 2 "$own" value)"
  use_tls 1 Peers=required
  reload 1
  for _ in {1..3}; do get 2 "$own" | cmp - value; done
}

# bats test_tags=slow
@test "a reload whose files cannot be used is refused, and nothing goes on in clear text that was not to" {
  use_tls 1 Peers=no
  start_node 1
  use_tls 1 Peers=required "PeerAuthorities=$CLUSTER/pem/absent.pem"
  kill -HUP "$(node_pid 1)"
  eventually 10 grep -q 'the new configuration is refused, the old one stays in force' "$CLUSTER/node1.log"
  # The log has it first.
  eventually 10 health_tells 'absent.pem: No such file or directory'
  assert_equal 0 "$(grep -c 'configuration reloaded' "$CLUSTER/node1.log" || true)"
}

@test "a node is who shows the certificate of the node that it claims to be" {
  for node in "${NODES[@]}"; do use_tls "$node" Peers=required; done
  make_authority theirs
  make_certificate 9 theirs IP:127.0.0.2
  make_certificate client ours DNS:client
  make_certificate named ours DNS:node2
  start_cluster
  random_file value 300000
  all_serve 1
  own=$(key_owned_by 1 own)
  put 1 "$own" value
  mapfile -t marks < <(claims 2)
  assert_equal 200 "$(ask_as 2 "$own")"
  assert_equal 200 "$(ask_as named "$own")"
  assert_equal 403 "$(ask_as 3 "$own")"
  assert_equal "GET $own: node2 shows no certificate of its own (Peers= in [TLS])" "$(tail -1 body)"
  assert_equal 403 "$(ask_as client "$own")"
  assert_equal '' "$(ask_as 9 "$own")"
  grep -q 'alert unknown ca' openssl.log
  assert_equal 403 "$(ask "$own" "${marks[@]}")"
  assert_equal 403 "$(curl --silent --output body --write-out '%{http_code}' "${marks[@]}" "http://127.0.0.1:7776/$own")"
  # Who does not speak as nodes do is not asked for one.
  assert_equal 403 "$(ask "$own" "${marks[@]}" --cert "$CLUSTER/pem/2.pem" --key "$CLUSTER/pem/2.key")"
  # Clients need none, and one that has been shown a certificate of a node is a client all the same.
  assert_equal 200 "$(ask "$own")"
  assert_equal 200 "$(ask "$own" --cert "$CLUSTER/pem/client.pem" --key "$CLUSTER/pem/client.key")"
  assert_equal 200 "$(curl --silent --output body --write-out '%{http_code}' "http://127.0.0.1:7776/$own")"
}

@test "kvctl cert init makes what a cluster needs, and once only" {
  run "${KVNODE%/*}/kvctl" cert init made --config "$CLUSTER/node1.conf"
  assert_equal 0 "$status"
  assert_equal "authority node1 node2 node3 node4" "$(sed 's,^made/,,; s,\.pem$,,' <<<"$output" | paste -sd' ')"
  assert_equal 600 "$(stat -c %a made/*.key | sort -u)"
  for node in "${NODES[@]}"; do
    openssl verify -x509_strict -CAfile made/authority.pem "made/node$node.pem"
    configure "$node" tls '[TLS]' "Certificate=$PWD/made/node$node.pem" "PrivateKey=$PWD/made/node$node.key" \
      Peers=required "PeerAuthorities=$PWD/made/authority.pem" Required=clients
  done
  start_cluster
  random_file value 300000
  own=$(key_owned_by 3 own)
  curl --silent --fail --cacert made/authority.pem --upload-file value "https://127.0.0.1:7776/$own"
  "${KVNODE%/*}/kvctl" --node https://127.0.0.2 --ca made/authority.pem cat "$own" | cmp - value
  cp -a made before
  run "${KVNODE%/*}/kvctl" cert init made --config "$CLUSTER/node1.conf"
  assert_equal "0 kvctl: made has keys already, which stay, for node1, node2, node3, node4" "$status $output"
  diff -r before made
  # What broke off, or is for a new host, is made.
  mv made/node2.key made/node2.key.new
  "${KVNODE%/*}/kvctl" cert init made --days 3 --config "$CLUSTER/node1.conf"
  openssl verify -x509_strict -CAfile made/authority.pem made/node2.pem
  run ! openssl x509 -in made/node2.pem -noout -checkend 345600
  echo nonsense >made/authority.key
  rm made/node2.key
  run "${KVNODE%/*}/kvctl" cert init made --config "$CLUSTER/node1.conf"
  assert_equal 1 "$status"
  assert_matches "^kvctl: the authority's key: " "$output"
}

@test "a node with a certificate for another host is not talked to, and the reason is told" {
  for node in "${NODES[@]}"; do use_tls "$node" Peers=accepted; done
  make_certificate 1 ours IP:127.0.0.9
  start_cluster
  own=$(key_owned_by 1 own)
  assert_equal "ERROR: GET $own: node1 (127.0.0.1:7776) cannot be reached: the certificate: IP address mismatch" \
    "$(get 2 "$own")"
}

@test "with Peers=required, a certificate for another host is refused at the start, and replaces no good one" {
  use_tls 1 Peers=required
  start_node 1
  make_certificate 1 ours DNS:www.example.org
  kill -HUP "$(node_pid 1)"
  eventually 10 health_tells 'the old one stays'
  curl --silent --fail --cacert "$CLUSTER/pem/ours.pem" 'https://127.0.0.1:7776/?health'
  kill_node 1
  run -78 timeout 60 "$KVNODE" --config "$CLUSTER/node1.conf"
  assert_matches "1.pem: the certificate is not for 127.0.0.1, this host's address in \[Peers\]" "$output"
  # It may be for a public name if the other hosts do not look at it.
  use_tls 1 Peers=no
  start_node 1
}

# bats test_tags=slow
@test "copies, repair and listings go encrypted" {
  for node in "${NODES[@]}"; do use_tls "$node" Peers=required; done
  configure all cluster '[Cluster]' Replicas=3
  rm -rf "$CLUSTER"/node?
  start_cluster
  eventually 60 has_layout_everywhere
  random_file value 20000000
  for node in "${NODES[@]}"; do
    put "$node" "key$node" value
    for other in "${NODES[@]}"; do get "$other" "key$node" | cmp - value; done
  done
  kill_node 2
  for node in 1 3 4; do
    put "$node" "late$node" value
    for other in 1 3 4; do get "$other" "late$node" | cmp - value; done
  done
  start_node 2
  for node in 1 3 4; do get 2 "late$node" | cmp - value; done
  assert_equal 7 "$(curl --silent 'http://127.0.0.2:7776/?list' | jq '.values | length')"
  eventually 90 has_nothing_to_repair "${NODES[@]}"
}

has_layout_everywhere() {
  local node
  for node in "${NODES[@]}"; do
    [[ $(curl --silent "http://$(node_address "$node"):$PORT/?status" | jq -r '.layout, .progress') == $'1\nnull' ]] || return 1
  done
}

# bats test_tags=slow
@test "a host that was let go learns that it may go, and is no node any more" {
  # It comes from 127.0.0.1, as all do here.
  make_certificate 4 ours "IP:127.0.0.4,DNS:node4"
  for node in "${NODES[@]}"; do use_tls "$node" Peers=required; done
  start_cluster
  local own
  own=$(key_owned_by 1 own)
  echo value >value
  put 1 "$own" value
  assert_equal 200 "$(tell_to_look 4)"
  for node in "${NODES[@]}"; do
    sed -i '/^node4=/d' "$CLUSTER/node$node.conf"
    reload "$node"
  done
  for node in "${NODES[@]}"; do eventually 60 goes_without_node4 "$node"; done
  for node in 2 3; do get "$node" "$own" | cmp - value; done
  assert_equal "ERROR: GET $own: node4 is not a node of this cluster (Peers= in [TLS])" "$(get 4 "$own")"
  assert_equal 403 "$(tell_to_look 4)"
  assert_equal "MESSAGE: only nodes of this cluster may ask that" "$(tail -1 body)"
}

# goes_without_node4 N: the layout that node N goes by is the one without it.
goes_without_node4() {
  local told
  told=$(curl --silent "http://127.0.0.$1:7776/?layout" | jq -c '[.next, [.current.members[].name]]')
  [[ $told == '[null,["node1","node2","node3"]]' ]]
}

@test "nodes speak nothing older than TLS 1.3 with each other" {
  use_tls 1 Peers=required
  start_node 1
  # Stands in node 2's place.
  setpriv --pdeathsig KILL openssl s_server -quiet -accept 127.0.0.2:7776 -tls1_2 -cert "$CLUSTER/pem/2.pem" -key "$CLUSTER/pem/2.key" \
    >server.log 2>&1 3>&- </dev/null &
  local server=$!
  eventually 10 nc -z 127.0.0.2 7776
  assert_matches 'protocol version' "$(raw 1 "GET $(key_owned_by 2 far)\n")"
  kill "$server"
}
