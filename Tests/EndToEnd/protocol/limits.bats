# More connections than a node takes: a client that comes too late gets an error, nothing spins, and service resumes.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/setups

# What node 1 says to whom it has no place for.
TOO_MANY='ERROR: node1: too many connections, try again later (MaxConnections=)'

# With disks only a running cluster knows the owners, and a crowd must come before the other hosts. All tests get the same layout.
setup_file() {
  prepare_cluster open
  if [[ $SETUP == readme ]]; then start_cluster; fi
  key=$(key_owned_by 1 key) other=$(key_owned_by 2 other)
  export key other
  remove_cluster
}

setup() {
  enter_test
  prepare_cluster open
  # For the admin port.
  if [[ $SETUP == readme ]]; then show_key; fi
  # No connection ends because its time is up.
  configure all timeouts '[Limits]' HeaderTimeout=1h IdleTimeout=1h ConnectTimeout=60s
}

teardown() {
  touch "$BATS_TEST_TMPDIR/leave"
  remove_cluster
}

# start_quorum: with copies, starts those of nodes 1 to 3 that do not run. Without node 4, node 2 is needed for the other key.
start_quorum() {
  local node started=()
  if ((COPIES == 1)); then return; fi
  for node in 1 2 3; do
    if [[ -e $CLUSTER/node$node.pid ]] && ! node_is_gone "$node"; then continue; fi
    launch_node "$node"
    started+=("$node")
  done
  for node in "${started[@]}"; do eventually 60 ask_as_main "$node" "$other?list" --output /dev/null; done
}

# start_relay: node 1, unless it runs for the quorum.
start_relay() { if ((COPIES == 1)); then start_node 1; fi; }

# await_free_places NODE: a connection keeps its place for a moment after its answer. The admin port tells without taking one.
await_free_places() { eventually 10 has_metric "$1" kvnode_connections 0; }

# start_crowd COUNT [NODE]: opens so many connections to node 1, or to that node, and keeps them, silent, until there is
# a file `leave`. A silent connection that finds the places taken never gets one: so a crowd that is to fill them all comes
# before other nodes start, whose connections count as clients' until their first request.
start_crowd() {
  await_free_places "${2:-1}"
  rm -f arrived
  setpriv --pdeathsig KILL /usr/bin/python3 "$HELPERS/load/crowd.py" "127.0.0.${2:-1}" "$1" "$PWD/arrived" "$PWD/leave" \
    >crowd.out 2>crowd.err 3>&- </dev/null &
  crowd=$!
  eventually 30 test -e arrived
  start_quorum
}

end_crowd() {
  touch leave
  wait "$crowd"
  cat crowd.err
  rm leave
}

# is_served, is_refused: node 1 answers a GET of a key that is not there, or says that it has too many.
is_served() { [[ $(timeout 10 nc 127.0.0.1 7776 <<<"GET $key") == "ERROR: GET $key: no such key" ]]; }
is_refused() { [[ $(timeout 10 nc 127.0.0.1 7776 <<<"GET $key") == "$TOO_MANY" ]]; }

# relayed: node 1 is answered by node 2.
relayed() { [[ $(raw 1 "GET $other\n") == "ERROR: GET $other: no such key" ]]; }

# The processor time that node 1 has used, in hundredths of a second.
processor_time() { sed 's/.*) //' "/proc/$(node_pid 1)/stat" | awk '{ print $12 + $13 }'; }

descriptors() { find "/proc/$(node_pid 1)/fd" -type l | wc -l; }
has_at_least_descriptors() { (($(descriptors) >= $1)); }
has_at_most_descriptors() { (($(descriptors) <= $1)); }

@test "past MaxConnections= a client is told so, and served when others have left" {
  configure 1 limits '[Limits]' MaxConnections=4
  start_node 1
  start_crowd 4
  eventually 10 is_refused
  for _ in {1..10}; do is_refused; done
  assert_equal "$TOO_MANY" "$(raw 1 "PUT $key\nvalue")"
  end_crowd
  eventually 10 is_served
  [ ! -s crowd.out ]
}

@test "a refused client that sends megabytes gets the line, not a reset" {
  configure 1 limits '[Limits]' MaxConnections=1
  start_node 1
  start_crowd 1
  eventually 10 is_refused
  head -c 16M /dev/zero >value
  assert_equal "$TOO_MANY" "$(put 1 "$key" value)"
  end_crowd
  eventually 10 is_served
}

@test "far past MaxConnections= whoever asks gets the line, and the silent give him their places" {
  configure 1 limits '[Limits]' MaxConnections=4
  start_node 1
  local before
  before=$(descriptors)
  start_crowd 300
  eventually 10 is_refused
  for _ in {1..50}; do is_refused; done
  # 4 are served, and of the others so many may keep it waiting.
  eventually 10 has_at_most_descriptors $((before + 4 + 64))
  end_crowd
  eventually 10 is_served
}

# start_uploads COUNT HOST...: begins so many uploads at each host, and keeps them open until `end_uploads`.
start_uploads() {
  setpriv --pdeathsig KILL /usr/bin/python3 "$HELPERS/load/held_uploads.py" "$1" "$PWD/arrived" "$PWD/leave" "${@:2}" \
    >uploads.out 3>&- </dev/null &
  echo $! >uploads.pid
  eventually 120 has_arrived_or_ended
}

has_arrived_or_ended() { [[ -e arrived ]] || has_ended uploads; }

end_uploads() {
  touch leave
  wait "$(cat uploads.pid)"
}

has_refused_none() {
  local node
  for node in "${HOSTS[@]}"; do assert_metric "$node" 'kvnode_connections_refused_total{reason="too_many"}' 0; done
}

# has_staged_files COUNT: all hosts together are receiving at least so many copies.
has_staged_files() { (($(find_in '?' staging -type f ! -name probe -size +100k | wc -l) >= $1)); }

# bats test_tags=slow,only:clusters
@test "MaxConnections= clients on every host can upload at once, and no connection is refused" {
  local node limit=40
  configure all limits '[Limits]' MaxConnections=$limit
  start_cluster
  for node in "${HOSTS[@]}"; do await_free_places "$node"; done
  start_uploads $limit "${HOSTS[@]/#/127.0.0.}"
  has_refused_none
  # An owner that is slow to answer is left out, so only a majority is certain.
  eventually 30 has_staged_files $((limit * ${#HOSTS[@]} * (COPIES / 2 + 1)))
  end_uploads
  assert_equal "$((limit * ${#HOSTS[@]})) 201" "$(cat uploads.out)"
  has_refused_none
}

# is_relaying COUNT: so many values are on their way from node 1 to node 2. An upload is sent again if a heartbeat had its place.
is_relaying() {
  local number
  for ((number = 0; number < $1; number++)); do
    if [[ ! -e putter$number.pid ]] || has_ended "putter$number"; then
      start_client "putter$number" 127.0.0.1 text="PUT $other 2000000\\n" bytes=1000000 read=1
    fi
  done
  has_staged_files "$1"
}

# bats test_tags=only:by-hand
@test "a relayed request that its owner has no connection for says so, as does the owner's status" {
  local number places=$((3 * ${#HOSTS[@]}))
  configure 2 limits '[Limits]' MaxConnections=1
  start_node 2
  # Clients and nodes are counted apart.
  start_crowd 1 2
  eventually 10 turns_clients_away
  start_node 1
  eventually 30 is_relaying $places
  assert_equal "$(full 2)" "$(raw 1 "GET $other\n")"
  assert_equal "$(full 2)" "$(raw 1 "PUT $other\nvalue")"
  assert_matches "of other hosts refused at the limit of $places \\(MaxConnections=\\)" "$(curl --silent http://127.0.0.2:7777/status)"
  assert_metric 2 'kvnode_problem{code="connections_refused",severity="warning"}' 1
  configure 2 limits '[Limits]' MaxConnections=2
  reload_and_wait 2
  relayed
  assert_metric 2 'kvnode_problem{code="connections_refused",severity="warning"}' ''
  end_crowd
  for ((number = 0; number < places; number++)); do
    kill "$(cat "putter$number.pid")"
    finish_client "putter$number"
  done
}

@test "1024 connections at once are served by default" {
  start_cluster
  start_crowd 1000
  is_served
  end_crowd
  [ ! -s crowd.out ]
}

@test "fewer open files than MaxConnections= needs: said at the start, refused in time, none lost" {
  start_node 1 prlimit --nofile=256:256
  eventually 10 log_has 1 'fewer connections than MaxConnections= fit the limit of open files'
  start_crowd 500
  eventually 10 is_refused
  end_crowd
  eventually 10 is_served
  assert_equal '' "$(cut -d ' ' -f 2- crowd.out | grep -vxF "$TOO_MANY" || true)"
}

# bats test_tags=only:by-hand
@test "no open file left: the node does not spin, and serves again when there are" {
  # A node has more threads, and so more descriptors, where there are more processors.
  local files=$((40 + 16 * $(nproc)))
  start_node 1 prlimit --nofile=$files:$files
  start_crowd 200
  eventually 10 log_has 1 'cannot accept a connection; accepting pauses'
  before=$(processor_time)
  # A measurement, which takes its time.
  sleep 2
  spent=$(($(processor_time) - before))
  echo "processor time in 2 s: $spent hundredths" >&2
  ((spent < 40))
  # And it does not flood the log: at most the ten pauses of a second.
  (($(wc -l <"$CLUSTER/node1.log") < 400))
  end_crowd
  eventually 20 is_served
}

@test "a crowd of silent connections costs no processor time" {
  start_node 1
  start_crowd 1000
  eventually 10 has_at_least_descriptors 1000
  before=$(processor_time)
  sleep 2
  spent=$(($(processor_time) - before))
  echo "processor time in 2 s: $spent hundredths" >&2
  ((spent < 40))
  end_crowd
}

@test "connections leave no descriptor behind" {
  start_cluster
  random_file value 100000
  for _ in 1 2 3; do
    raw 1 "GET $other\n"
    put 1 "$key" value
    put 1 "$other" value
  done
  before=$(descriptors)
  for _ in {1..50}; do
    put 1 "$key" value
    put 1 "$other" value 100001
    get 1 "$other" | cmp - value
    raw 1 "HELLO\n"
  done >/dev/null
  # A connection to another node or a pipe more may be kept for the next request; a leak would be one in each round.
  eventually 10 has_at_most_descriptors $((before + 10))
}

# full N: what node N says of itself to a client that it has no place for.
full() { echo "ERROR: node$1: too many connections, try again later (MaxConnections=)"; }

# store_other: a value on node 2, without the help of node 1, which keeps connections to it.
store_other() {
  echo value >value
  start_quorum
  assert_equal "$other" "$(put 2 "$other" value)"
  if ((COPIES > 1)); then kill_node 1 && kill_node 3; fi
}

# statuses NODE COUNT: the statuses of so many GETs of node 2's key through a node, each once.
statuses() {
  local number
  for ((number = 0; number < $2; number++)); do
    curl --silent --max-time 20 --output got --write-out '%{http_code}\n' "http://127.0.0.$1:7776/$other"
  done | sort -u
}

# serves_clients: node 2 answers every one of many, those before it gone.
serves_clients() { [[ $(statuses 2 50) == 200 ]]; }

# turns_clients_away: node 2 has no place for a client, whatever words it has for it.
turns_clients_away() { [[ $(raw 2 "GET $other\n") == 'ERROR: '*'too many connections, try again later (MaxConnections=)' ]]; }

# ask_owner [twice]: sends node 2 a GET in HTTP, or two in one piece, and leaves the end of the connection to the node: it
# must come soon and be no reset. The answer goes to `asker.out`.
ask_owner() {
  local text="GET /$other HTTP/1.1\\r\\nHost: node2\\r\\n\\r\\n"
  start_client asker 127.0.0.2 text="$text${1:+$text}" read
  eventually 20 has_ended asker
  finish_client asker
  assert_equal 0 "$client_status"
}

has_ended() { process_is_gone "$(cat "$1.pid")"; }

# header NAME: of what ask_owner got.
header() { tr -d '\r' <asker.out | sed -n "1,/^\$/s/^$1: //Ip"; }

# bats test_tags=slow,only:clusters
@test "an owner that has no place for clients still takes what other nodes relay to it" {
  configure 2 limits '[Limits]' MaxConnections=4
  start_node 2
  store_other
  start_crowd 4 2
  eventually 10 turns_clients_away
  start_relay
  assert_equal 200 "$(statuses 1 10)"
  cmp value got
  turns_clients_away
  end_crowd
  eventually 20 serves_clients
  assert_equal 200 "$(statuses 1 50)"
}

# bats test_tags=slow,only:clusters
@test "a moment of too many connections at an owner spoils no relayed request for good" {
  configure 2 limits '[Limits]' MaxConnections=4
  start_node 2
  store_other
  start_crowd 4 2
  eventually 10 turns_clients_away
  start_relay
  # Whatever comes of these, it is over when the four have gone.
  statuses 1 5 >&2
  end_crowd
  eventually 20 serves_clients
  assert_equal 200 "$(statuses 1 50)"
}

# bats test_tags=only:clusters
@test "silent clients past every limit shut out no relay" {
  configure 2 limits '[Limits]' MaxConnections=8
  start_node 2
  store_other
  start_crowd 200 2
  eventually 10 turns_clients_away
  start_relay
  assert_equal 200 "$(statuses 1 10)"
  cmp value got
  end_crowd
  eventually 20 serves_clients
  assert_equal 200 "$(statuses 1 50)"
}

# bats test_tags=slow,only:clusters
@test "past every limit a client is told in its own dialect which node is full" {
  configure 2 limits '[Limits]' MaxConnections=8
  start_node 2
  store_other
  start_crowd 200 2
  eventually 10 turns_clients_away
  for _ in {1..10}; do
    ask_owner
    assert_matches '^HTTP/1\.1 503 ' "$(head -n 1 asker.out)"
    assert_equal close "$(header Connection)"
    assert_equal "$(full 2)" "ERROR: $(tail -n 1 asker.out)"
    assert_equal "$(full 2)" "$(raw 2 "GET $other\n")"
  done
  end_crowd
  eventually 20 serves_clients
}

# bats test_tags=slow,only:by-hand
@test "whoever asks takes the place of a client that is idle after its request, who is told nothing" {
  configure 2 limits '[Limits]' MaxConnections=1
  start_node 2
  store_other
  await_free_places 2
  start_client idler 127.0.0.2 text="GET /$other HTTP/1.1\\r\\nHost: node2\\r\\n\\r\\n" read=20 touch="$PWD/answered" read
  eventually 10 test -e answered
  eventually 10 serves_clients
  eventually 10 has_ended idler
  finish_client idler
  assert_equal 0 "$client_status"
  assert_equal $'HTTP/1.1 200 OK\r' "$(grep '^HTTP/1\.1 ' idler.out)"
}

# bats test_tags=only:clusters
@test "a client that is refused in HTTP is told that the connection ends, and it does" {
  configure 2 limits '[Limits]' MaxConnections=4
  start_node 2
  store_other
  start_crowd 4 2
  eventually 10 turns_clients_away
  ask_owner twice
  assert_matches '^HTTP/1\.1 503 ' "$(head -n 1 asker.out)"
  assert_equal close "$(header Connection)"
  # The second request is not answered.
  assert_equal 1 "$(grep -c '^HTTP/1\.1 ' asker.out)"
  end_crowd
  eventually 20 serves_clients
}
