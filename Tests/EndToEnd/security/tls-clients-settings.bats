# The settings for TLS clients: who must encrypt, and which authority issues their certificates. Each test has its own cluster.

# shellcheck disable=SC2030,SC2031,SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/certificates
load ../helpers/lib/tls-clients

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  prepare_test_cluster
  configure_client_certificates
}

teardown() { kill_cluster; }

@test "Required=all turns away nodes, and other hosts at the admin port, that do not encrypt" {
  use_tls Required=all
  for node in "${NODES[@]}"; do
    configure "$node" admin '[Node]' "AdminListen=0.0.0.0:1777$node"
  done
  start_cluster
  own=$(key_owned_by 1 own)
  bearer=(-H 'Authorization: Bearer backup')
  assert_equal 404 "$(http "${bearer[@]}" "$(url 1 "$own")")"
  assert_equal 403 "$(http "${bearer[@]}" "http://127.0.0.1:7776/$own")"
  assert_equal 403 "$(http -H 'Kvnode-Relayed-By: node2' -H "Kvnode-Peers: $(fingerprint 1)" "http://127.0.0.1:7776/$own")"
  assert_equal "GET $own: the connection must be encrypted (Required= in [TLS])" "$(cat body)"
  assert_equal 200 "$(http 'http://127.0.0.1:7776/?health')"
  watch=(-H 'Authorization: Bearer watch')
  assert_equal 200 "$(http "${watch[@]}" http://127.0.0.1:17771/status)"
  use_tls Required=all Peers=no
  run "$KVNODE" --config "$CLUSTER/node1.conf" --check-config
  assert_equal 78 "$status"
  assert_matches 'Required=all: expected Peers=accepted or Peers=required in \[TLS\] beside it' "$output"
}

@test "kvctl cert client makes certificates for names, by an authority of their own" {
  token_of laptop read,write,list
  run "$KVCTL" cert client made laptop backup
  assert_equal 0 "$status"
  assert_equal "clients laptop backup" "$(sed 's,^made/,,; s,\.pem$,,' <<<"$output" | paste -sd' ')"
  assert_equal 600 "$(stat -c %a made/*.key | sort -u)"
  openssl verify -x509_strict -purpose sslclient -CAfile made/clients.pem made/laptop.pem made/backup.pem
  run ! openssl verify -purpose sslserver -CAfile made/clients.pem made/laptop.pem
  use_tls "ClientAuthorities=$PWD/made/clients.pem"
  start_cluster
  echo value >value
  KVNODE_CERT=made/laptop.pem KVNODE_KEY=made/laptop.key "$KVCTL" --node 127.0.0.3 --ca "$CLUSTER/pem/hosts.pem" put key value
  cp made/backup.* "$CLUSTER/pem"
  assert_equal 200 "$(as backup "$(url 2 key)")"
  for name in clients authority; do
    run "$KVCTL" cert client made "$name"
    assert_equal 1 "$status"
    assert_matches "$name: this name is taken, by an authority's files" "$output"
  done
}

@test "what [TLS] and [Access] say of clients and of the admin port is checked" {
  check() { run "$KVNODE" --config "$CLUSTER/node1.conf" --check-config; }
  check
  assert_equal 0 "$status"
  use_tls "ClientAuthorities=$CLUSTER/pem/none.pem"
  check
  assert_equal 78 "$status"
  assert_matches "none.pem: No such file" "$output"
  use_tls
  configure all access '[Access]' Anonymous=none
  check
  assert_equal 78 "$status"
  assert_matches 'ClientAuthorities=.*: expected Tokens= in \[Access\] beside it' "$output"
  configure all access '[Access]' AdminTokens=yes
  check
  assert_equal 78 "$status"
  assert_matches 'AdminTokens=yes: expected Tokens= beside it' "$output"
}
