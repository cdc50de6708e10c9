# Certificates that stand for tokens, resumed sessions, and the admin port with tokens and TLS. The tests share one cluster, and
# each creates the client certificates that it uses. tls-clients-settings.bats has the tests that need other settings.

# shellcheck disable=SC2030,SC2031,SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/certificates
load ../helpers/lib/tls-clients

setup_file() {
  cd "$BATS_FILE_TMPDIR" || return
  prepare_suite_cluster
  configure_client_certificates
  token_of chief all
  start_cluster
}

teardown_file() { kill_cluster; }

setup() { cd "$BATS_TEST_TMPDIR" || return; }

@test "a client's certificate does what the token of its name may, and nothing else" {
  for name in backup other; do make_certificate "$name" people "DNS:$name"; done
  echo value >value
  for node in "${NODES[@]}"; do
    assert_equal 201 "$(as backup --upload-file value "$(url "$node" "key$node")")"
    for version in 1.2 1.3; do
      assert_equal 200 "$(as backup --tls-max "$version" "$(url 1 "key$node")")"
      cmp body value
    done
    assert_equal 403 "$(as backup --request DELETE "$(url "$node" "key$node")")"
    assert_equal "DEL key$node: the token backup lacks delete permission" "$(cat body)"
    # What is shown besides counts for more.
    assert_equal 401 "$(as backup -H 'Authorization: Bearer wrong' "$(url "$node" "key$node")")"
  done
  # No token has this name.
  assert_equal 401 "$(as other "$(url 1 key1)")"
  token_of other read
  reload_and_wait 1
  assert_equal 200 "$(as other "$(url 1 key1)")"
  # By the classic dialect, and as kvctl shows it.
  (echo "GET key1"; sleep 1) | openssl s_client -quiet -connect 127.0.0.1:7776 -cert "$CLUSTER/pem/backup.pem" \
    -key "$CLUSTER/pem/backup.key" 2>/dev/null | cmp - value
  chmod 600 "$CLUSTER/pem/backup.key"
  "$KVCTL" --node 127.0.0.2 --ca "$CLUSTER/pem/hosts.pem" --cert "$CLUSTER/pem/backup.pem" \
    --key "$CLUSTER/pem/backup.key" cat key1 | cmp - value
  chmod 640 "$CLUSTER/pem/backup.key"
  run "$KVCTL" --node 127.0.0.2 --ca "$CLUSTER/pem/hosts.pem" --cert "$CLUSTER/pem/backup.pem" \
    --key "$CLUSTER/pem/backup.key" cat key1
  assert_matches "others can read or write the key in .*backup.key; run chmod 600" "$output"
  run "$KVCTL" --node 127.0.0.2 --cert "$CLUSTER/pem/backup.pem" cat key1
  assert_matches '--cert and --key need each other' "$output"
}

@test "a certificate is worth what its authority is: no client passes for a node, and no node for a client" {
  make_certificate backup hosts IP:127.0.0.2
  mkdir foreign
  mv "$CLUSTER"/pem/backup.* foreign
  make_certificate second people IP:127.0.0.2
  make_certificate node2 people DNS:node2
  own=$(key_owned_by 1 own)
  mark=(-H 'Kvnode-Relayed-By: node2' -H "Kvnode-Peers: $(fingerprint 1)")
  assert_equal 404 "$(as 2 "${mark[@]}" "$(url 1 "$own")")"
  for name in second node2; do
    assert_equal 403 "$(as "$name" "${mark[@]}" "$(url 1 "$own")")"
    assert_equal "GET $own: node2 shows no certificate of its own (Peers= in [TLS])" "$(cat body)"
  done
  mv foreign/* "$CLUSTER/pem"
  assert_equal 401 "$(as backup "$(url 1 "$own")")"
}

@test "a session that is taken up again has what the certificate said, from an authority in between too" {
  openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=between \
    -keyout "$CLUSTER/pem/between.key" -out between.csr 2>openssl.log
  openssl x509 -req -in between.csr -days 30 -CA "$CLUSTER/pem/people.pem" -CAkey "$CLUSTER/pem/people.key" \
    -extfile <(echo basicConstraints=critical,CA:TRUE) -out "$CLUSTER/pem/between.pem" 2>>openssl.log
  make_certificate backup between DNS:backup
  cat "$CLUSTER/pem/between.pem" >>"$CLUSTER/pem/backup.pem"
  echo value >value
  assert_equal 201 "$(as backup --upload-file value "$(url 1 key)")"
  for version in tls1_2 tls1_3; do
    for session in -sess_out -sess_in; do
      # The ticket of TLS 1.3 comes with the answer.
      (printf 'GET /key HTTP/1.1\r\nHost: x\r\n\r\n'; sleep 1; printf 'GET /key HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n') |
        openssl s_client -$version -ign_eof -connect 127.0.0.1:7776 -cert "$CLUSTER/pem/backup.pem" \
          -cert_chain "$CLUSTER/pem/between.pem" -key "$CLUSTER/pem/backup.key" $session "$version" >answer 2>/dev/null
      assert_equal 2 "$(grep -c '^HTTP/1.1 200' answer)"
      if [[ $session == -sess_in ]]; then grep --quiet '^Reused, ' answer; else grep --quiet '^New, ' answer; fi
    done
  done
}

# resumed_handshakes N: how many TLS sessions node N has resumed.
resumed_handshakes() {
  curl --silent -H 'Authorization: Bearer watch' "http://127.0.0.$1:7777/metrics" |
    sed -n 's/^kvnode_tls_handshakes_total{resumed="yes"} //p' | grep .
}

@test "nodes go on with earlier sessions among themselves" {
  before=$(resumed_handshakes 2)
  random_file value 3000000
  key=$(key_owned_by 2 far)
  assert_equal 201 "$(http -H 'Authorization: Bearer backup' --upload-file value "$(url 1 "$key")")"
  assert_equal 200 "$(http -H 'Authorization: Bearer backup' "$(url 1 "$key")")"
  # More at once than there are connections from before.
  readers=()
  for _ in {1..8}; do
    http -H 'Authorization: Bearer backup' --limit-rate 3M "$(url 1 "$key")" --output /dev/null &
    readers+=($!)
  done
  wait "${readers[@]}"
  # They may have come one after another. A DELETE always gets a new connection.
  assert_equal 204 "$(http -H 'Authorization: Bearer chief' --request DELETE "$(url 1 "$key")")"
  (($(resumed_handshakes 2) > before))
}

@test "the admin port takes tokens and TLS" {
  make_certificate chief people DNS:chief
  nothing='LAYOUT: no change is under way'
  for scheme in http https; do
    place=$scheme://127.0.0.1:7777
    assert_equal 200 "$(http "$place/healthz")"
    for page in metrics status layout; do
      assert_equal 401 "$(http --dump-header fields "$place/$page")"
      assert_equal "/$page: a token is needed (Authorization: Bearer, or a line AUTH and the token before the request)" "$(cat body)"
      assert_equal 2 "$(grep -ci '^WWW-Authenticate: ' fields)"
      assert_equal 403 "$(http -H 'Authorization: Bearer backup' "$place/$page")"
      assert_equal 200 "$(http -H 'Authorization: Bearer watch' "$place/$page")"
      assert_equal 200 "$(http -u watch:watch "$place/$page")"
    done
    order=(-X POST -H 'Kvnode-Order: cancel' "$place/layout/cancel")
    assert_equal 401 "$(http "${order[@]}")"
    assert_equal 403 "$(http -H 'Authorization: Bearer watch' "${order[@]}")"
    assert_equal "/layout/cancel: the token watch lacks delete permission" "$(cat body)"
    assert_equal 400 "$(http -H 'Authorization: Bearer chief' "${order[@]}")"
    assert_equal "$nothing" "$(cat body)"
  done
  assert_equal 200 "$(as chief https://127.0.0.1:7777/status)"
  run "$KVCTL" layout cancel --config "$CLUSTER/node1.conf" --ca "$CLUSTER/pem/hosts.pem"
  assert_matches 'a token is needed' "$output"
  echo chief >token
  chmod 600 token
  run "$KVCTL" layout cancel --config "$CLUSTER/node1.conf" --ca "$CLUSTER/pem/hosts.pem" --token-file token
  assert_matches "$nothing" "$output"
  # A handshake that is none ends that connection alone.
  printf '\x16nonsense' | timeout 30 nc 127.0.0.1 7777 >nothing || true
  assert_equal 200 "$(http -H 'Authorization: Bearer watch' https://127.0.0.1:7777/status)"
}
