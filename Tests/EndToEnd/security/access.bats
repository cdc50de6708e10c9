# The settings and files that control access: tokens, Anonymous=, the cluster's secret, and kvctl token. Each test has its own nodes.
# Tests that only send requests belong in access-requests.bats.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/kvctl
load ../helpers/lib/access

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  prepare_test_cluster
  require_tokens
}

teardown() { kill_cluster; }

@test "a reload takes tokens in, withdraws them and ends them; the log has their names and never their text" {
  configure all log '[Node]' AccessLog=yes
  start_node 1
  token=$(new_token late --allow read,write,delete)
  own=$(key_owned_by 1 own)
  assert_equal 401 "$(http "$token" "$(url 1 "$own")")"
  reload 1
  assert_equal 404 "$(http "$token" "$(url 1 "$own")")"
  eventually 10 grep -q ' op=GET .*token=late' "$CLUSTER/node1.log"
  sed -i 's/$/ until=2020-01-01/' "$tokens"
  reload 1
  assert_equal 401 "$(http "$token" "$(url 1 "$own")")"
  assert_equal "GET $own: the token late was good until 2020-01-01" "$(cat body)"
  : >"$tokens"
  reload 1
  assert_equal 401 "$(http "$token" "$(url 1 "$own")")"
  assert_equal "GET $own: the token is not known here" "$(cat body)"
  if grep -q "$token" "$CLUSTER/node1.log"; then return 1; fi
}

@test "a tokens' file that cannot be used, or that others can write to, is refused, and the old one stays in force" {
  token=$(new_token all --allow all)
  start_node 1
  own=$(key_owned_by 1 own)
  echo "broken=$token read" >>"$tokens"
  kill -HUP "$(node_pid 1)"
  eventually 10 grep -q "$tokens:2: expected sha256: and the 64" "$CLUSTER/node1.log"
  assert_equal 404 "$(http "$token" "$(url 1 "$own")")"
  sed -i '$d' "$tokens"
  chmod g+w "$tokens"
  run "$KVNODE" --config "$CLUSTER/node1.conf" --check-config
  assert_equal 78 "$status"
  assert_equal "kvnode: $tokens: others can write this file; run chmod go-w $tokens" "$output"
  chmod g-w "$tokens"
  chmod o+r "$secret"
  run "$KVNODE" --config "$CLUSTER/node1.conf" --check-config
  assert_equal "kvnode: $secret: others can read or write this file; run chmod g-w,o-rwx $secret" "$output"
}

@test "Anonymous= says what may be done without a token, and without it the host itself may do everything" {
  configure all access '[Access]' "Tokens=$tokens" 'Anonymous=read:public/ list:public/' '[Cluster]' "Secret=$secret"
  token=$(new_token all --allow all)
  start_cluster
  for key in public/a private; do assert_equal 201 "$(http "$token" --upload-file "$secret" "$(url 1 $key)")"; done
  for node in "${NODES[@]}"; do
    assert_equal 200 "$(http '' "$(url "$node" public/a)")"
    assert_equal 200 "$(http '' "$(url "$node" "public/?list")")"
    assert_equal 401 "$(http '' "$(url "$node" private)")"
    assert_equal 401 "$(http '' "$(url "$node" "?list")")"
    assert_equal 401 "$(http '' --upload-file "$secret" "$(url "$node" public/a)")"
  done
  configure all access '[Access]' "Tokens=$tokens" '[Cluster]' "Secret=$secret"
  reload "${NODES[@]}"
  # Every address of this network is this host's own, but only one is the one that is asked.
  assert_equal 200 "$(http '' --interface 127.0.0.1 "$(url 1 private)")"
  configure all access '[Access]' Anonymous=read '[Cluster]' "Secret=$secret"
  reload "${NODES[@]}"
  assert_equal 200 "$(http '' "$(url 2 private)")"
  assert_equal 403 "$(http '' --upload-file "$secret" "$(url 2 private)")"
  assert_equal "PUT private: nobody has write permission (Anonymous=)" "$(cat body)"
}

@test "a secret is brought in, and changed, on a running cluster without a request that fails" {
  configure all access '[Access]' "AllowedPeers=127.0.0.0/8"
  start_cluster
  own=$(key_owned_by 1 own)
  answer() { assert_equal "$own" "$(raw 2 "PUT $own\nvalue")" && assert_equal value "$(raw 3 "GET $own\n")"; }
  answer
  for node in "${NODES[@]}"; do
    (cat "$secret"; echo unsigned) >"$CLUSTER/secret$node"
    chmod 600 "$CLUSTER/secret$node"
    configure "$node" secret '[Cluster]' "Secret=$CLUSTER/secret$node"
    reload "$node"
    answer
  done
  for node in "${NODES[@]}"; do
    cp "$secret" "$CLUSTER/secret$node"
    reload "$node"
    answer
  done
  new=$(head -c 32 /dev/urandom | base64)
  # Each accepts the new one before any signs with it.
  for node in "${NODES[@]}"; do echo "$new" >>"$CLUSTER/secret$node"; reload "$node"; answer; done
  for node in "${NODES[@]}"; do (echo "$new"; cat "$secret") >"$CLUSTER/secret$node"; reload "$node"; answer; done
  for node in "${NODES[@]}"; do echo "$new" >"$CLUSTER/secret$node"; reload "$node"; answer; done
  assert_equal 403 "$(http '' -H 'Kvnode-Relayed-By: node2' -H "Kvnode-Peers: $(fingerprint 1)" "$(url 1 "$own")")"
}

@test "while unsigned requests pass, tokens need the addresses of the nodes, and the node says so" {
  echo unsigned >>"$secret"
  run "$KVNODE" --config "$CLUSTER/node1.conf" --check-config
  assert_equal 78 "$status"
  assert_equal "kvnode: $secret: unsigned: expected AllowedPeers= beside it, where Tokens= or Anonymous= is set" "$output"
  configure all addresses '[Access]' AllowedPeers=127.0.0.0/24
  run "$KVNODE" --config "$CLUSTER/node1.conf" --check-config
  assert_matches "kvnode: warning: $secret: nodes that sign nothing are accepted too \(unsigned\)" "$output"
}

@test "another secret on one node is the nodes' fault, and told to clients as such" {
  token=$(new_token all --allow all)
  head -c 32 /dev/urandom | base64 >"$CLUSTER/other"
  chmod 600 "$CLUSTER/other"
  start_cluster
  own=$(key_owned_by 1 own)
  configure 1 zz '[Cluster]' "Secret=$CLUSTER/other"
  reload 1
  assert_equal 503 "$(http "$token" "$(url 2 "$own")")"
  assert_equal "GET $own: node2 does not show that it knows the secret of node1 (Secret=)" "$(cat body)"
  eventually 10 grep -q "warning.*refused: GET $own: node2 does not show" "$CLUSTER/node2.log"
  assert_equal 404 "$(http "$token" "$(url 1 "$own")")"
}

@test "a claim to be a node takes no node's place, and a wrong token does not stop a health check" {
  token=$(new_token all --allow all)
  start_node 1
  own=$(key_owned_by 1 own)
  /usr/bin/python3 -c '
import socket, sys
held = []
for _ in range(20):
    s = socket.create_connection(("127.0.0.1", 7776))
    s.sendall(f"GET /{sys.argv[1]} HTTP/1.1\r\nHost: a\r\nKvnode-Relayed-By: node2\r\nKvnode-Peers: x\r\n\r\n".encode())
    assert s.recv(100).startswith(b"HTTP/1.1 403 "), "let in"
    held.append(s)
open("held", "w").close()
sys.stdin.read()
' "$own" < <(eventually 30 test -e counted) 3>&- &
  holder=$!
  eventually 10 test -e held
  assert_metric 1 kvnode_peer_connections 0
  touch counted
  wait "$holder"
  assert_equal 200 "$(http wrong "$(url 1 '?health')")"
  assert_equal 401 "$(http wrong "$(url 1 "$own")")"
}

@test "no log line has a token that was put in the wrong place" {
  token=$(new_token all --allow all)
  start_node 1
  raw 1 "GET $token\n" >/dev/null
  raw 1 "PUT k $token\nvalue" >/dev/null
  http '' "$(url 1 "$token")" >/dev/null
  echo "$token" >>"$tokens"
  kill -HUP "$(node_pid 1)"
  eventually 10 grep -q 'the new configuration is refused' "$CLUSTER/node1.log"
  eventually 10 grep -q 'kvnode_…' "$CLUSTER/node1.log"
  if grep -q "$token" "$CLUSTER/node1.log"; then return 1; fi
  if curl --silent http://127.0.0.1:7777/healthz | grep "$token"; then return 1; fi
}

@test "tokens in a cluster need a word on who is a node" {
  configure all access '[Access]' "Tokens=$tokens"
  run "$KVNODE" --config "$CLUSTER/node1.conf" --check-config
  assert_equal 78 "$status"
  assert_matches 'expected Secret= in \[Cluster\], Peers=required in \[TLS\] or AllowedPeers= beside it' "$output"
}

@test "kvctl access-key new writes only what a node will read" {
  new_token one --allow read,status --prefix a/ --prefix b%20/ --until 2099-06-30 >token
  assert_matches '^one=sha256:[0-9a-f]{64} read:a/ read:b%20/ status until=2099-06-30$' "$(cat "$tokens")"
  cp "$tokens" before
  for arguments in 'one --allow read' 'two --allow none' 'two --allow read --until 2020-01-01' 'two --allow read:a --prefix b' 'two --allow reads' 'two --allow read --until tomorrow' 't/o --allow read' \
    'two --allow read --prefix %G0' 'two --allow status:a'; do
    # shellcheck disable=SC2086 # Words are meant.
    run --separate-stderr kvctl access-key new $arguments
    ((status != 0))
    assert_equal '' "$output"
    assert_equal 1 "$(wc -l <<<"$stderr")"
    cmp before "$tokens"
  done
  for prefix in '' 'docs all' $'a\tall'; do
    run ! kvctl access-key new two --allow read --prefix "$prefix"
    cmp before "$tokens"
  done
  chmod g+w "$tokens"
  run --separate-stderr kvctl access-key new two --allow read
  assert_equal "78 kvctl: others can write $tokens, so nodes refuse it; run chmod go-w $tokens" "$status $stderr"
  chmod g-w "$tokens"
  cmp before "$tokens"
  # Many at once each get their line.
  makers=()
  for number in {1..20}; do
    kvctl access-key new "many$number" --allow read >"made$number" 2>/dev/null 3>&- &
    makers+=($!)
  done
  wait "${makers[@]}"
  assert_equal 21 "$(wc -l <"$tokens")"
  assert_equal 20 "$(grep -c '^many[0-9]*=sha256:[0-9a-f]\{64\} read$' "$tokens")"
  printf '# no end' >>"$tokens"
  new_token two --allow all --prefix c >token
  assert_matches 'two=sha256:[0-9a-f]{64} all:c status' "$(tail -n 1 "$tokens")"
}

@test "what is secret may come as credentials, by their names" {
  mkdir credentials
  mv "$secret" credentials/secret
  mv "$tokens" credentials/tokens
  configure 1 access '[Access]' Tokens=tokens '[Cluster]' Secret=secret
  CREDENTIALS_DIRECTORY=$PWD/credentials "$KVNODE" --check-config --config "$CLUSTER/node1.conf"
  run --separate-stderr "$KVNODE" --check-config --config "$CLUSTER/node1.conf"
  assert_equal 78 "$status"
  assert_matches 'Tokens=tokens: no credential is passed here' "$stderr"
  run --separate-stderr new_token one --allow read
  assert_equal "kvctl: Tokens=tokens is a credential: name the file that it comes from by --file" "$(cat told)"
}

@test "a token for S3 stands in the file itself, which others must not read" {
  run --separate-stderr new_token one --allow read --s3
  assert_equal "78 kvctl: others could read the S3 secret in $tokens; run chmod g-w,o-rwx $tokens" "$status $(cat told)"
  chmod 640 "$tokens"
  new_token one --allow read --s3 >token
  assert_equal "one=sha256:$(tr -d '\n' <token | sha256sum | cut -d ' ' -f 1) s3:$(cat token) read" "$(cat "$tokens")"
}

@test "wrong tokens again and again are answered, and hold up nobody with a right one" {
  token=$(new_token all --allow all)
  start_node 1
  own=$(key_owned_by 1 own)
  wrong=()
  for _ in {1..12}; do
    curl --silent --max-time 60 --output /dev/null -H 'Authorization: Bearer wrong' "$(url 1 "$own")" &
    wrong+=($!)
  done
  for _ in {1..20}; do assert_equal 404 "$(http "$token" "$(url 1 "$own")")"; done
  wait "${wrong[@]}"
  assert_metric 1 'kvnode_requests_refused_total{status="401"}' 12
}

# tells REGEX: whether the status has such a line.
tells() { grep -qE -e "$1" <(kvctl status --token-file token 2>&1); }

@test "status names a host that was left out when the access settings were copied, and that the others refuse it" {
  configure 1 own '[Access]' Anonymous=all
  (umask 077 && new_token admin --allow all >token)
  start_cluster
  ends_with 1 kvctl status --token-file token
  assert_equal "problem: a setting differs: Anonymous= is all on node1; none on node2, node3 and node4" "$(grep ^problem <<<"$output")"
  rm "$CLUSTER/node4.conf.d/access.conf"
  kill_node 4
  start_node 4
  eventually 20 tells 'problem: node4: node1 and 2 other hosts refuse this host: node4 does not show .* \(Secret=\)'
  ends_with 1 kvctl status --token-file token
  assert_matches "problem: the access settings differ: tokens needed on node1, node2 and node3; no token needed on node4" "$output"
  on_terminal "$KVCTL" status --config "$CLUSTER/node1.conf" --token-file token
  assert_matches "Copy the settings of \\[Access\\]" "$output"
}

@test "hosts that send each other access keys do not accept unsigned requests" {
  echo unsigned >>"$secret"
  configure 2 keys '[Access]' ClusterTokens=yes AllowedPeers=127.0.0.0/8
  run -78 "$KVNODE" --config "$CLUSTER/node2.conf" --check-config
  assert_matches 'unsigned: expected no such line beside ClusterTokens=yes' "$output"
}
