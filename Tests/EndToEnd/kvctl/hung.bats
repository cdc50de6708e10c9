# kvctl where a host accepts connections and answers nothing, as one does whose processes hang.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.
# shellcheck disable=SC2002 # Where a pipe is written, a pipe is meant.

load ../helpers/lib/support
load ../helpers/lib/kvctl
load ../helpers/lib/setups

setup_file() {
  prepare_cluster usual
  start_cluster
}

teardown_file() { remove_cluster; }

setup() {
  enter_test
  random_file value 3000000
  # The kernel accepts connections by itself, and nothing reads from them.
  setpriv --pdeathsig KILL /usr/bin/python3 -c 'import signal, socket
listener = socket.create_server(("127.0.0.9", 7776), backlog=1000)
signal.pause()' 3>&- </dev/null &
  deaf=$!
  eventually 10 nc -z 127.0.0.9 "$PORT"
  export KVNODE_NODES=127.0.0.9,127.0.0.2,127.0.0.3
}

teardown() {
  if [[ ! ${deaf-} ]]; then return; fi
  kill -KILL "$deaf"
  wait "$deaf" || true
}

# in_time COMMAND...: fails if it waits for what a hung host would say, which takes a minute.
in_time() { timeout 45 "$KVCTL" "$@"; }

# bats test_tags=slow
@test "every command goes on with the next host if one hangs" {
  local number
  in_time put key value
  cat value | in_time put piped
  in_time get key | cmp - value
  in_time cp key copy
  assert_equal $'copy\nkey\npiped' "$(in_time ls)"
  in_time layout
  in_time where key
  in_time del copy
  mkdir tree
  for number in {1..30}; do echo "$number" >"tree/$number"; done
  in_time put -r tree tree
  in_time del -r tree --yes
  in_time bench --count 10 --size 1K
}

# bats test_tags=only:clusters
@test "status asks all hosts at once, and says which one hangs" {
  run in_time status
  assert_equal 4 "$status"
  assert_matches "127.0.0.9:7776 accepts connections, but does not answer" "$output"
  assert_matches "node3 +127.0.0.3:7776 +yes" "$output"
  KVNODE_NODES=127.0.0.9 run in_time status
  assert_equal 4 "$status"
}

# bats test_tags=only:clusters
@test "if the host of a key is known and hangs, the others are asked" {
  local key
  key=$(key_owned_by 2 key)
  "$KVCTL" put "$key" value --node 127.0.0.1
  cat "$CLUSTER/node1.conf" "$CLUSTER"/node1.conf.d/*.conf >all.conf
  { echo '[Cluster]' && grep -E '^(Placement|Replicas)=' all.conf || true; } >client.conf
  { echo '[Peers]' && grep '^node' all.conf | sed 's/=127.0.0.2/=127.0.0.9/'; } >>client.conf
  in_time get "$key" --config client.conf | cmp - value
  in_time ls --config client.conf
}
