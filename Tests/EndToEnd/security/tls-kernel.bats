# With KernelEncryption=yes, and a kernel that can encrypt what is sent (its module `tls`), nodes leave that to it.

# shellcheck disable=SC2030,SC2031,SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/certificates

setup() {
  [[ -e /proc/net/tls_stat ]] || skip "this kernel has no module tls, or it is not loaded; security/tls-emulated brings one"
  cd "$BATS_TEST_TMPDIR" || return
  prepare_test_cluster
  mkdir "$CLUSTER/pem"
  make_authority ours
  for node in "${NODES[@]}"; do
    make_certificate "$node" ours "IP:127.0.0.$node"
    use_tls "$node" KernelEncryption=yes Peers=required
  done
}

teardown() { if [[ -n ${CLUSTER-} ]]; then kill_cluster; fi; }

http() { curl --silent --show-error --fail --max-time 120 --cacert "$CLUSTER/pem/ours.pem" "$@"; }

# kernel_has NAME: what the kernel counts so.
kernel_has() { awk -v name="$1" '$1 == name { print $2 }' /proc/net/tls_stat; }

@test "values that are read, here and through another node, are encrypted by the kernel" {
  start_node 1
  start_node 2
  random_file value 20000000
  own=$(key_owned_by 2 own)
  http --upload-file value "https://127.0.0.1:7776/$own"
  for node in 1 2; do
    for version in 1.2 1.3; do
      before=$(kernel_has TlsTxSw)
      # Two requests on one connection.
      assert_equal "1 0" "$(http --tls-max "$version" --range 5000000-5999999 --write-out '%{num_connects}\n' \
        "https://127.0.0.$node:7776/$own" --output part "https://127.0.0.$node:7776/$own" --output again | paste -sd' ')"
      cmp part <(tail -c +5000001 value | head -c 1000000)
      cmp part again
      (($(kernel_has TlsTxSw) >= before + 1))
    done
  done
  # Its owner sends it from the file.
  strace -f -qq -e trace=sendfile -o calls -p "$(node_pid 2)" 3>&- &
  eventually 20 is_traced "$(node_pid 2)"
  http "https://127.0.0.1:7776/$own" | cmp - value
  grep -q 'sendfile(.* = [1-9]' calls
  assert_equal 0 "$(kernel_has TlsDecryptError)"
}

@test "slow readers get the whole answer and its announced end, here and through another node" {
  # All begin at once, and a processor may be an emulated one.
  configure all patience '[Limits]' HeaderTimeout=200s IdleTimeout=200s ConnectTimeout=200s
  start_node 1
  start_node 2
  random_file value 300000
  own=$(key_owned_by 1 own)
  assert_equal "$own" "$(put 1 "$own" value)"
  for node in 1 2; do
    run timeout 200 /usr/bin/python3 "$HELPERS/load/slow_reader.py" "127.0.0.$node" "$CLUSTER/pem/ours.pem" "$own" value 36
    assert_equal "0 " "$status $output"
  done
}

@test "a client that asks for new keys is served with the old ones" {
  start_node 1
  random_file value 3000000
  own=$(key_owned_by 1 own)
  assert_equal "$own" "$(put 1 "$own" value)"
  mkfifo requests
  timeout 60 openssl s_client -connect 127.0.0.1:7776 -CAfile "$CLUSTER/pem/ours.pem" \
    -quiet -no_ign_eof <requests >answer 2>openssl.log 3>&- &
  exec 5>requests
  echo K >&5
  eventually 20 grep -q KEYUPDATE openssl.log
  printf 'GET /%s HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n' "$own" >&5
  wait $!
  exec 5>&-
  tail -c 3000000 answer | cmp - value
}

@test "what another node sends in clear text goes to the client through a pipe" {
  for node in 1 2; do
    use_tls "$node" KernelEncryption=yes Peers=no
    start_node "$node"
  done
  random_file value 3000000
  own=$(key_owned_by 2 own)
  assert_equal "$own" "$(put 1 "$own" value)"
  strace -f -qq -e trace=splice -o calls -p "$(node_pid 1)" 3>&- &
  eventually 20 is_traced "$(node_pid 1)"
  for _ in 1 2 3; do http "https://127.0.0.1:7776/$own" | cmp - value; done
  grep -q 'splice(.* = [1-9]' calls
}

@test "a node that dies in the midst of a value leaves no announced end" {
  start_node 1
  random_file value 20000000
  own=$(key_owned_by 1 own)
  assert_equal "$own" "$(put 1 "$own" value)"
  mkfifo got
  timeout 60 /usr/bin/python3 "$HELPERS/clients/tls_client.py" 127.0.0.1 "$CLUSTER/pem/ours.pem" "GET $own\n" </dev/null >got 3>&- &
  exec 5<got
  head -c 1000 <&5 | cmp - <(head -c 1000 value)
  kill_node 1
  cat <&5 >/dev/null
  status=0
  wait $! || status=$?
  assert_equal 3 "$status"
}
