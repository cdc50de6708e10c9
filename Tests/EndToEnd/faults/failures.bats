# What breaks: owners, relays and clients that die, hang, refuse or disagree. Nothing partial is ever stored, and
# the client learns of the failure by an error or a reset. failing-clients.bats has the PUTs in which only the client fails.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/failures
load ../helpers/lib/setups

setup() {
  enter_test
  prepare_cluster open
  # What ends at all has waited for none of these. A test shortens the one that it is about.
  configure all 00-patience '[Limits]' ConnectTimeout=1h HeaderTimeout=1h IdleTimeout=1h
  # Of the tests' two ends, node 1 is asked and node 2 owns the key.
  if [[ $SETUP == by-hand ]]; then key=$(key_owned_by 2 key); fi
}

# With disks, only a running cluster knows the owners.
start_with_key() {
  start_cluster
  key=$(key_owned_by 2 key)
}

teardown() { remove_cluster; }

# get_fails_with LINE, put_fails_with LINE: asked of node 1, about the key.
get_fails_with() { assert_equal "ERROR: GET $key: $1" "$(echo "GET $key" | timeout 120 nc 127.0.0.1 7776)"; }
put_fails_with() { assert_equal "ERROR: PUT $key: $1" "$(raw 1 "PUT $key\nvalue")"; }

# both_time_out_with LINE: the same of a node 1 that has been stopped, and finds both requests when it goes on. Otherwise its own
# messages might time out first, and then it would refuse requests for the silent owner without trying.
both_time_out_with() {
  local operation
  start_client GET 127.0.0.1 text="GET $key\\n" touch="$PWD/GET.sent" read
  start_client PUT 127.0.0.1 text="PUT $key\\nvalue" shut touch="$PWD/PUT.sent" read
  eventually 30 test -e GET.sent -a -e PUT.sent
  kill -CONT "$(node_pid 1)"
  for operation in GET PUT; do
    finish_client $operation
    assert_equal "ERROR: $operation $key: $1" "$(cat $operation.out)"
  done
}

# start_getting N: begins a GET of a large value through node N, and returns once its first bytes have come.
start_getting() {
  truncate -s 256M value
  put 2 "$key" value
  start_client getter "127.0.0.$1" text="GET $key\\n" read=1000 touch="$PWD/begun" await="$PWD/go-on" read
  eventually 10 test -e begun
}

# accepts_nothing N: node N's port is not listened on.
accepts_nothing() { ! nc -z -w 1 "127.0.0.$1" 7776; }

# bats test_tags=only:by-hand
@test "the owner is down: the error names it and its address, at once" {
  for node in 1 3 4; do start_node $node; done
  get_fails_with 'node2 (127.0.0.2:7776) cannot be reached: connection refused'
  put_fails_with 'node2 (127.0.0.2:7776) cannot be reached: connection refused'
  assert_equal "ERROR: DEL $key: node2 (127.0.0.2:7776) cannot be reached: connection refused" "$(del 1 "$key")"
}

# bats test_tags=only:by-hand
@test "the owner is down: its client that sends megabytes gets the error, not a reset" {
  start_node 1
  head -c 16M /dev/zero >value
  assert_equal "ERROR: PUT $key: node2 (127.0.0.2:7776) cannot be reached: connection refused" \
    "$(put 1 "$key" value)"
}

# bats test_tags=smoke,only:clusters
@test "one node down leaves the keys of the others as they were, and with three copies its own" {
  local owners=(1 3 4)
  if ((COPIES == 3)); then owners+=(2); fi
  start_cluster
  echo value >value
  kill_node 2
  for owner in "${owners[@]}"; do
    other=$(key_owned_by "$owner" other)
    assert_equal "$other" "$(put 1 "$other" value)"
    for node in 1 3 4; do get $node "$other" | cmp - value; done
  done
}

# bats test_tags=only:by-hand
@test "the owner's host does not answer: an error after ConnectTimeout=" {
  configure 1 timeouts '[Limits]' ConnectTimeout=300ms
  start_node 1
  kill -STOP "$(node_pid 1)"
  setpriv --pdeathsig KILL /usr/bin/python3 "$HELPERS/fakes/deaf.py" 127.0.0.2 "$PWD/deaf" 3>&- </dev/null &
  eventually 10 test -e deaf
  both_time_out_with 'node2 (127.0.0.2:7776) cannot be reached: no answer within 0.3 seconds (ConnectTimeout=)'
}

# bats test_tags=only:by-hand
@test "the owner has no room: PUT is refused before the value is sent, DEL works" {
  configure 2 space '[Node]' MinFree=1000T
  start_cluster
  for node in 1 2; do
    assert_matches "^ERROR: PUT $key: no space: [0-9]+ bytes are free, 1099511627776000 are reserved \\(MinFree=\\)$" \
      "$(raw $node "PUT $key\nvalue")"
    assert_matches "^ERROR: PUT $key: no space: [0-9]+ bytes are free, 7 more are needed, 1099511627776000 are reserved \\(MinFree=\\)$" \
      "$(raw $node "PUT $key 7\nvalue")"
  done
  echo value >"$(value_file "$key" "$key")"
  del 1 "$key"
  absent
  staging_is_empty 2
}

# bats test_tags=only:by-hand
@test "the owner hangs before it answers: an error after IdleTimeout=" {
  configure 1 timeouts '[Limits]' IdleTimeout=1s ${KVNODE_TLS:+ConnectTimeout=3s}
  start_node 1
  kill -STOP "$(node_pid 1)"
  start_node 2
  kill -STOP "$(node_pid 2)"
  reason='did not answer in time (IdleTimeout=)'
  # The system connects for a process that hangs, but cannot encrypt for it.
  if [[ ${KVNODE_TLS-} ]]; then reason='cannot be reached: no answer within 3.0 seconds (ConnectTimeout=)'; fi
  both_time_out_with "node2 (127.0.0.2:7776) $reason"
  kill -CONT "$(node_pid 2)"
  eventually 10 node_answers 2
  eventually 10 absent
}

# bats test_tags=only:by-hand
@test "the owner hangs in the midst of a PUT: an error after IdleTimeout=, and nothing is stored" {
  # The client pauses until the owner has been stopped, which must not be what takes too long.
  configure 1 timeouts '[Limits]' IdleTimeout=15s
  start_cluster
  start_client putter 127.0.0.1 text="PUT $key\\n" bytes=1000000 await="$PWD/go-on" bytes=200000000 shut read
  eventually 10 has_staged 2 500000
  kill -STOP "$(node_pid 2)"
  touch go-on
  finish_client putter
  assert_equal "ERROR: PUT $key: node2 (127.0.0.2:7776) did not answer in time (IdleTimeout=)" "$(cat putter.out)"
  kill -CONT "$(node_pid 2)"
  eventually 10 staging_is_empty 2
  absent
}

# bats test_tags=only:by-hand
@test "the owner hangs in the midst of a GET: a reset after IdleTimeout=" {
  # Long enough for the client's own pause not to be the reason.
  configure 1 timeouts '[Limits]' IdleTimeout=15s
  start_cluster
  start_getting 1
  kill -STOP "$(node_pid 2)"
  touch go-on
  finish_client getter
  assert_equal 104 "$client_status"
}

# bats test_tags=only:by-hand
@test "the owner dies in the midst of a PUT: an error, and nothing is stored" {
  start_cluster
  start_putting 1 bytes=1000000 shut read
  kill_node 2
  touch go-on
  finish_client putter
  assert_matches "^ERROR: PUT $key: node2 \\(127\\.0\\.0\\.2:7776\\) (closed the connection without an answer|failed: .+)$" \
    "$(cat putter.out)"
  # What it had is found and removed at its next start.
  has_staged 2 1000000
  start_node 2
  staging_is_empty 2
  absent
}

# bats test_tags=smoke,only:readme
@test "the first of three owners dies in the midst of a PUT: the answer is true, also after its restart" {
  local stored=before
  start_with_key
  random_file before 100000
  put 1 "$key" before
  /usr/bin/python3 -c 'import sys; sys.stdout.buffer.write(bytes(range(256)) * 15625)' >after
  start_putting 1 shut read
  kill_node 2
  touch go-on
  finish_client putter
  if [[ $(cat putter.out) == "$key" ]]; then stored=after; else assert_matches "^ERROR: PUT $key: " "$(cat putter.out)"; fi
  for node in 1 3 4; do get $node "$key" | cmp - $stored; done
  start_node 2
  await_cluster
  get 2 "$key" | cmp - $stored
  on_all_copies has_all_copies "$key" "$key" $stored
}

# bats test_tags=only:by-hand
@test "the owner dies in the midst of a PUT: the value that was there before stays" {
  start_cluster
  random_file before 100000
  put 1 "$key" before
  start_putting 1 shut read
  kill_node 2
  touch go-on
  finish_client putter
  start_node 2
  get 1 "$key" | cmp - before
}

@test "a client whose own node dies in the midst of its PUT gets a reset or an early end, never the key" {
  start_with_key
  start_putting 2 bytes=1000000 shut read
  kill_node 2
  touch go-on
  finish_client putter
  assert_equal 104 "$client_status"
  assert_equal '' "$(cat putter.out)"
  start_node 2
  staging_is_empty 2
  absent
}

# bats test_tags=slow,only:readme
@test "the owner that sends a GET's value hangs or dies in the midst of it: another sends the rest" {
  local signal source
  start_with_key
  random_file value 60000000
  assert_equal "$key" "$(put 1 "$key" value)"
  on_all_copies has_all_copies "$key" "$key" value
  for signal in STOP KILL; do
    rm -f begun go-on
    start_client getter 127.0.0.1 text="GET $key\\n" read=1000 touch="$PWD/begun" await="$PWD/go-on" read
    eventually 10 test -e begun
    source=$(eventually 10 sending_node)
    kill "-$signal" "$(node_pid "$source")"
    touch go-on
    finish_client getter
    assert_equal 0 "$client_status"
    cmp getter.out value
    if [[ $signal == STOP ]]; then kill -CONT "$(node_pid "$source")"; fi
    eventually 30 none_sends
  done
}

# Prints the owner whose bytes node 1 does not take at present.
sending_node() { ss -Htn state established "sport = :$PORT and not src 127.0.0.1" | awk '$2 > 100000 { print $3 }' | grep -m 1 -oP '\d(?=:)'; }

none_sends() { ! sending_node; }

# bats test_tags=only:by-hand
@test "the owner dies in the midst of a GET: the client sees a reset, not an end" {
  start_cluster
  start_getting 1
  kill_node 2
  touch go-on
  finish_client getter
  assert_equal 104 "$client_status"
  (($(stat -c %s getter.out) < 256 << 20))
}

# bats test_tags=slow
@test "a client whose own node dies in the midst of its GET sees a reset, not an end" {
  start_with_key
  start_getting 2
  kill_node 2
  touch go-on
  finish_client getter
  assert_equal 104 "$client_status"
}

# bats test_tags=slow
@test "a client that is killed in the midst of a GET leaves the nodes serving" {
  start_with_key
  for node in 1 2; do
    start_getting $node
    kill -KILL "$(cat getter.pid)"
    finish_client getter
    eventually 10 log_has $node 'connection reset'
    get $node "$key" | cmp - value
    rm begun
  done
}

# bats test_tags=only:clusters
@test "the relay dies in the midst of a PUT: its owner stores nothing" {
  start_with_key
  start_putting 1 bytes=1000000 shut read
  kill_node 1
  touch go-on
  finish_client putter
  assert_equal 104 "$client_status"
  eventually 10 staging_is_empty 2
  start_node 1
  absent
}

# bats test_tags=only:clusters
@test "the relay dies in the midst of a PUT of stated length, nearly all of it sent: its owner stores nothing" {
  start_with_key
  start_client putter 127.0.0.1 text="PUT $key 4000001\\n" bytes=4000000 await="$PWD/go-on" read
  eventually 10 has_staged 2 4000000
  kill_node 1
  touch go-on
  finish_client putter
  eventually 10 staging_is_empty 2
  start_node 1
  absent
}

# bats test_tags=only:clusters
@test "the relay dies in the midst of a GET: the client sees a reset, and the owner goes on" {
  start_with_key
  start_getting 1
  kill_node 1
  touch go-on
  finish_client getter
  assert_equal 104 "$client_status"
  get 3 "$key" | cmp - value
}

# bats test_tags=only:clusters
@test "a node that was killed and started again serves what it had, also to those that knew it before" {
  start_with_key
  random_file value 5000000
  put 1 "$key" value
  get 3 "$key" | cmp - value
  for _ in 1 2 3; do
    kill_node 2
    if ((COPIES == 1)); then
      get_fails_with 'node2 (127.0.0.2:7776) cannot be reached: connection refused'
    else
      get 1 "$key" | cmp - value
    fi
    start_node 2
    for node in "${NODES[@]}"; do
      get "$node" "$key" | cmp - value
      assert_equal "$key" "$(put "$node" "$key" value)"
    done
  done
}

# bats test_tags=slow
@test "a node that was restarted at once is not taken for a failure by a relay with an old connection" {
  start_with_key
  random_file value 300000
  for _ in 1 2 3; do
    assert_equal "$key" "$(put 1 "$key" value)"
    kill_node 2
    start_node 2
    assert_equal "$key" "$(put 1 "$key" value)"
    kill_node 2
    start_node 2
    get 1 "$key" | cmp - value
  done
}

# bats test_tags=smoke
@test "every node killed at once and started again" {
  start_with_key
  random_file value 1000000
  for node in "${NODES[@]}"; do put 1 "$(key_owned_by "$node" all)" value; done
  kill_cluster
  start_with_key
  for node in "${NODES[@]}"; do get 1 "$(key_owned_by "$node" all)" | cmp - value; done
}

@test "leftovers in staging/ are emptied at the start" {
  local store
  start_node 2
  kill_node 2
  for store in $(stores 2); do
    echo half >"$store/staging/17"
    echo half >"$store/staging/probe"
  done
  has_staged 2 5
  start_node 2
  staging_is_empty 2
}

# bats test_tags=only:by-hand
@test "nodes with values and different peer lists: the error names the host, and nothing is stored" {
  unfound_cluster
  # The same nodes in another order.
  sed -i -e '/^node[34]=/d' "$CLUSTER/node2.conf"
  configure 2 order '[Peers]' node4=127.0.0.4:7776 node3=127.0.0.3:7776
  for node in "${NODES[@]}"; do launch_node "$node"; done
  eventually 30 waits_for 'node2 lists other hosts'
  put_fails_with 'no layout yet: node2 lists other hosts'
  assert_equal '' "$(find_values -name "$key")"
}

# waits_for REASON: why node 1 has no layout.
waits_for() { [[ $(curl --silent "$(url 1 '?status')" | jq -r .progress) == "no layout yet: $1" ]]; }

# bats test_tags=only:by-hand
@test "a node that takes itself for another: an error, no loop" {
  unfound_cluster
  sed -i -e 's/^Name=node2/Name=node3/' "$CLUSTER/node2.conf"
  for node in 1 2 4; do launch_node "$node"; done
  eventually 30 waits_for 'no answer from node2'
  get_fails_with 'no node answers for keys yet: node3 gave no answer'
}
