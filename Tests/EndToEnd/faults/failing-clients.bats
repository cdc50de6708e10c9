# PUTs whose client resets its connection, is killed, never half-closes, or sends more than it has stated. Nothing partial is ever
# stored. No node fails, so the tests share one cluster.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/failures
load ../helpers/lib/setups

setup_file() {
  prepare_cluster open
  # No timeout ends a request, so a node must notice the client's failure by itself.
  configure all 00-patience '[Limits]' ConnectTimeout=1h HeaderTimeout=1h IdleTimeout=1h
  start_cluster
}

teardown_file() { remove_cluster; }

setup() {
  enter_test
  # Node 2 owns the key, and node 1 relays requests for it.
  key=$(key_owned_by 2 "$BATS_TEST_NUMBER-key")
  # The bytes of an earlier test must not count as staged by this one.
  eventually 10 staging_is_empty 2
}

@test "a client that resets its connection in the midst of a PUT stores nothing" {
  for node in 1 2; do
    start_putting $node reset
    touch go-on
    finish_client putter
    eventually 10 staging_is_empty 2
    absent
    rm go-on
  done
}

@test "a client that resets after its last byte, before its end of stream, stores nothing" {
  for node in 1 2; do
    start_client putter 127.0.0.$node text="PUT $key\\n" bytes=4000000 await="$PWD/go-on" reset
    eventually 10 has_staged 2 4000000
    touch go-on
    finish_client putter
    eventually 10 grep -q "key=$key .*connection reset" "$CLUSTER/node$node.log"
    eventually 10 staging_is_empty 2
    absent
    rm go-on
  done
}

@test "a PUT of stated length is answered without an end of stream, unless more bytes have come" {
  local node
  for node in 1 2; do
    start_client putter 127.0.0.$node text="PUT $key 4000000\\n" bytes=4000000 read
    finish_client putter
    assert_equal 0 "$client_status"
    assert_equal "$key" "$(cat putter.out)"
    del 3 "$key"
    # Of nothing, too; and all at once, so that the byte too many is there when the value ends.
    start_client putter 127.0.0.$node text="PUT $key 0\\n" read
    finish_client putter
    assert_equal "$key" "$(cat putter.out)"
    del 3 "$key"
    start_client putter 127.0.0.$node text="PUT $key 5\\n123456" read
    finish_client putter
    assert_equal "ERROR: PUT $key: more than the stated 5 bytes arrived" "$(cat putter.out)"
    absent
  done
}

# As a file that grows while it is sent.
@test "a PUT to which more comes after the stated bytes stores nothing, and no value cut short" {
  local node
  for node in 1 2; do
    # The rest comes a moment later. It may be too late only if this machine is too busy to run the client.
    for _ in {1..20}; do
      (printf 'PUT %s 5\n12345' "$key" && sleep 0.02 && printf 6789) | nc -N "127.0.0.$node" 7776 >answer
      if [[ $(cat answer) == ERROR:* ]]; then break; fi
      del 3 "$key"
    done
    assert_equal "ERROR: PUT $key: more than the stated 5 bytes arrived" "$(cat answer)"
    absent
  done
}

@test "netcat-traditional, which cannot half-close, stores a value of stated length" {
  local netcat
  netcat=$(command -v nc.traditional) || skip 'no nc.traditional'
  head -c 3000000 /dev/urandom >value
  assert_equal "$key" "$( (echo "PUT $key 3000000"; cat value) | timeout 120 "$netcat" 127.0.0.1 7776)"
  get 2 "$key" | cmp - value
}

@test "a client that is killed in the midst of a PUT with a stated length stores nothing" {
  for node in 1 2; do
    start_client putter 127.0.0.$node text="PUT $key 8000000\\n" bytes=4000000 await="$PWD/never"
    eventually 10 has_staged 2 1000000
    kill -KILL "$(cat putter.pid)"
    finish_client putter
    eventually 10 staging_is_empty 2
    absent
  done
}
