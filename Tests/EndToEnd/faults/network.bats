# Networks and peers that fail in every way: the client gets the right error within a bounded time, and once the
# fault is gone the nodes go on by themselves.
# By hand, since these are the errors of a key's single owner; network-with-copies has the README's cluster.
#
# Node 1, which is asked, and the clients are in one network namespace, node 2, which owns the key, in another; a
# virtual cable joins them.
#
# All timeouts are an hour but those that a test is about, and clients give up after two minutes, before the kernel's TCP would:
# an answer that comes at all shows which timeout has brought it. One that the test's own steps must not run into is 15 seconds.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  if ((EUID != 0)); then
    echo "# NOT RUN: $BATS_TEST_DESCRIPTION: network namespaces need root" >&3
    skip 'network namespaces need root'
  fi
  here=kvn$$here
  there=kvn$$there
  /usr/bin/python3 "$HELPERS/lib/guardian.py" $$ "$PWD" "$PWD/guarded" "$here" "$there" 3>&- </dev/null &
  guardian=$!
  eventually 10 test -e guarded
  lay_cable
  CLUSTER=$PWD/cluster
  found_cluster
  write_configurations
  configure all 00-patience '[Limits]' ConnectTimeout=1h HeaderTimeout=1h IdleTimeout=1h
  key=$(key_owned_by 2 key)
  own=$(key_owned_by 1 own)
  random_file value 300000
}

teardown() {
  if [[ -z ${guardian-} ]]; then return; fi
  kill "$guardian"
  wait "$guardian" || true
}

lay_cable() {
  ip netns add "$here"
  ip netns add "$there"
  ip link add near netns "$here" type veth peer name far netns "$there"
  ip -n "$here" address add 10.77.0.1/24 dev near
  ip -n "$there" address add 10.77.0.2/24 dev far
  for end in "$here lo" "$here near" "$there lo" "$there far"; do
    # shellcheck disable=SC2086 # Two words.
    set -- $end
    ip -n "$1" link set "$2" up
  done
}

in_here() { nsenter --net="/run/netns/$here" "$@"; }
in_there() { nsenter --net="/run/netns/$there" "$@"; }

# In the place of what support.bash and cluster.bash do on 127.0.0.N.
node_address() { echo "10.77.0.$1"; }
place() { if (($1 == 1)); then echo "$here"; else echo "$there"; fi; }
node_answers() { [[ $(echo HELLO | nsenter --net="/run/netns/$(place "$1")" nc -N -w 5 "10.77.0.$1" 7776 2>/dev/null) == ERROR:* ]]; }
start() { start_node "$1" nsenter --net="/run/netns/$(place "$1")"; }

start_both() {
  start 1
  start 2
}

put() { (echo "PUT $1"; cat "$2") | in_here timeout 120 nc -N 10.77.0.1 7776; }
get() { echo "GET $1" | in_here timeout 120 nc 10.77.0.1 7776; }
del() { echo "DEL $1" | in_here timeout 120 nc 10.77.0.1 7776; }

background() {
  "$@" 3>&- </dev/null &
}

start_client() {
  local name=$1
  shift
  background in_here setpriv --pdeathsig KILL /usr/bin/python3 "$HELPERS/clients/client.py" "$@" >"$name.out" 2>"$name.err"
  echo $! >"$name.pid"
}

# The other host is as if it had no power: packets are dropped in both directions, and the sender gets no error.
cut_off() {
  in_there nft -f - <<'EOF'
table inet fault {
  chain in { type filter hook input priority 0; iifname != "lo" drop; }
  chain out { type filter hook output priority 0; oifname != "lo" drop; }
}
EOF
}

mend() { in_there nft delete table inet fault; }

has_staged() {
  local bytes
  bytes=$(find "$CLUSTER/node2/staging" -type f -printf '%s\n' | awk '{ sum += $1 } END { print sum + 0 }')
  ((bytes >= $1))
}

# A reload makes node 1 think well of every other node.
forget_suspicions() {
  reloads=$(grep -c 'configuration reloaded' "$CLUSTER/node1.log" || true)
  kill -HUP "$(node_pid 1)"
  eventually 5 has_reloaded_again
}

has_reloaded_again() { (($(grep -c 'configuration reloaded' "$CLUSTER/node1.log" || true) > reloads)); }

works() {
  assert_equal "$key" "$(put "$key" value)"
  get "$key" | cmp - value
}

# The first request after a cut may still meet a connection that has not recovered, or a node that is suspect.
is_absent() { [[ $(get "$key") == "ERROR: GET $key: no such key" ]]; }
has_value() { get "$key" | cmp - "$1"; }

works_again() { eventually 10 works; }

# fails_with PATTERN: GET, PUT and DEL of the key end with that error.
fails_with() {
  assert_matches "^ERROR: GET $key: $1" "$(get "$key")"
  assert_matches "^ERROR: PUT $key: $1" "$(put "$key" value)"
  assert_matches "^ERROR: DEL $key: $1" "$(del "$key")"
}

# ask_together NAME...: each of these clients GETs the key, and node 1 finds all their requests at the same moment.
ask_together() {
  local name
  kill -STOP "$(node_pid 1)"
  for name; do start_client "$name" 10.77.0.1 text="GET $key\\n" shut touch="$name.sent" read; done
  for name; do eventually 30 test -e "$name.sent"; done
  kill -CONT "$(node_pid 1)"
  for name; do finish_client "$name"; done
}

@test "the owner's process is killed: refused at once, and it is back with its first moment" {
  start_both
  works
  kill_node 2
  fails_with 'node2 \(10\.77\.0\.2:7776\) cannot be reached: connection refused'
  start 2
  works
}

@test "the owner's host is cut off, connections to it open: an error after ConnectTimeout=, and it comes back" {
  configure 1 limits '[Limits]' ConnectTimeout=3s
  start_both
  works
  cut_off
  fails_with 'node2 \(10\.77\.0\.2:7776\) '
  # Everything else goes on.
  assert_equal "$own" "$(put "$own" value)"
  mend
  works_again
}

@test "the owner's host is cut off in the midst of a PUT: an error after IdleTimeout=, and nothing is stored" {
  configure all limits '[Limits]' IdleTimeout=15s
  start_both
  start_client putter 10.77.0.1 text="PUT $key\\n" bytes=4000000 await="$PWD/go-on" bytes=50000000 shut read
  eventually 10 has_staged 1000000
  cut_off
  touch go-on
  finish_client putter
  assert_matches "^ERROR: PUT $key: node2 " "$(cat putter.out)"
  # The owner cannot reach the relay, and gives up by itself.
  eventually 10 staging_is_empty 2
  mend
  eventually 10 is_absent
  works_again
}

@test "the owner's host is cut off in the midst of a GET: a reset after IdleTimeout=" {
  configure 1 limits '[Limits]' IdleTimeout=15s
  start_both
  truncate -s 200M large
  # Straight to the owner, whose disk may take longer than node 1 waits.
  assert_equal "$key" "$( (echo "PUT $key"; cat large) | in_there nc -N 10.77.0.2 7776)"
  start_client getter 10.77.0.1 text="GET $key\\n" read=1000 touch="$PWD/begun" await="$PWD/go-on" read
  eventually 10 test -e begun
  cut_off
  touch go-on
  finish_client getter
  assert_equal 104 "$client_status"
  mend
  eventually 10 has_value large
}

@test "every seventh packet is lost: every answer is right or an error, and all works after" {
  configure all limits '[Limits]' ConnectTimeout=3s IdleTimeout=10s
  start_both
  in_there nft -f - <<'EOF'
table inet fault {
  chain in { type filter hook input priority 0; iifname != "lo" numgen random mod 100 < 15 counter drop; }
  chain out { type filter hook output priority 0; oifname != "lo" numgen random mod 100 < 15 counter drop; }
}
EOF
  local trips=() number
  for number in {1..12}; do
    round_trip_in_loss "$number" 3>&- &
    trips+=($!)
  done
  wait "${trips[@]}"
  cat result* >&2
  assert_equal '' "$(grep -av '^right$\|^ERROR: ' result*)"
  # Loss is a nuisance, no outage.
  (($(grep -cx right result* | awk -F : '{ sum += $2 } END { print sum }') >= 8))
  # The fault was there.
  assert_matches 'counter packets [1-9][0-9]' "$(in_there nft list table inet fault)"
  mend
  works_again
}

round_trip_in_loss() {
  local each answer status=0
  each=$(key_owned_by 2 "lossy$1-")
  answer=$(put "$each" value)
  if [[ $answer == "$each" ]]; then
    in_here /usr/bin/python3 "$HELPERS/clients/client.py" 10.77.0.1 text="GET $each\\n" read >got"$1" || status=$?
    if cmp -s got"$1" value; then
      answer=right
    elif ((status == 104)) && cmp -s --bytes "$(stat -c %s got"$1")" got"$1" value; then
      answer='ERROR: reset amid the value'
    else
      answer="$(head -c 200 got"$1" | tr -cd '[:print:]') (status $status)"
    fi
  fi
  echo "$answer" >"result$1"
}

@test "a slow link: as long as bytes move nobody gives up" {
  # The value takes 8 seconds, and two at once take 16.
  configure all limits '[Limits]' IdleTimeout=10s
  start_both
  head -c 4000000 /dev/urandom >large
  in_here tc qdisc add dev near root tbf rate 4mbit burst 64k latency 100ms
  in_there tc qdisc add dev far root tbf rate 4mbit burst 64k latency 100ms
  assert_equal "$key" "$(put "$key" large)"
  get "$key" | cmp - large
  # A second one beside it.
  get "$key" | cmp - large &
  get "$key" | cmp - large
  wait $!
}

@test "an owner behind a link that is much slower than the others' does not hold up a PUT for them" {
  local nodes=(1 2 3) node peer number=0
  place() { if (($1 == 2)); then echo "$there"; else echo "$here"; fi; }
  ip -n "$here" address add 10.77.0.3/24 dev near
  rm -rf "$CLUSTER"/node?
  configure all copies '[Cluster]' Replicas=3
  for node in "${nodes[@]}"; do
    sed -i '/^node[0-9]=/d' "$CLUSTER/node$node.conf"
    for peer in "${nodes[@]}"; do echo "node$peer=10.77.0.$peer:7776" >>"$CLUSTER/node$node.conf"; done
    start "$node"
  done
  eventually 30 has_layout
  # The first third of the keys has node 1 for its first owner.
  until [[ $(echo "key$number" | md5sum) == [0-4]* ]]; do number=$((number + 1)); done
  key=key$number
  random_file large 60000000
  in_here tc qdisc add dev near root tbf rate 16mbit burst 64k latency 100ms
  assert_equal 201 "$(in_here curl --silent --output answer --write-out '%{http_code}' \
    --upload-file large "http://10.77.0.1:7776/$key")"
  # Node 2 would have its copy by now if the PUT had waited for it.
  if lies_on 2; then return 1; fi
  for node in 1 3; do in_here curl --silent --fail "http://10.77.0.$node:7776/$key" | cmp - large; done
  in_here tc qdisc del dev near root
  eventually 100 lies_on 2
}

has_layout() { [[ $(in_here curl --silent "http://10.77.0.1:7776/?status" | jq -r '.layout, .progress') == $'1\nnull' ]]; }

lies_on() { cmp --silent "$(find "$CLUSTER/node$1/values" -name "$key")" large; }

# list N PEER...: from its next start or reload on, node N lists these.
list() {
  local node=$1 peer
  shift
  sed -i '/^node[0-9]=/d' "$CLUSTER/node$node.conf"
  for peer in "$@"; do echo "node$peer=10.77.0.$peer:7776" >>"$CLUSTER/node$node.conf"; done
}

has_moved() {
  [[ $(in_here curl --silent "http://10.77.0.$1:7776/?status" | jq -r '.layout > 1 and .progress == null') == true ]]
}

# bats test_tags=slow
@test "a value that comes while its key gets another owner, behind a slow link, is stored, and the key is read meanwhile" {
  local length
  # With two hosts on the list it is the second one's.
  key=$(key_owned_by 4 big)
  rm -rf "$CLUSTER"/node?
  list 1
  start 1
  assert_equal "$key" "$(put "$key" value)"
  start_client big 10.77.0.1 "text=PUT /$key HTTP/1.1\r\nHost: test\r\nContent-Length: 12000000\r\nConnection: close\r\n\r\n" \
    bytes=6000000 touch=half await=moved bytes=6000000 read
  eventually 30 test -e half
  # The client, which pauses while the key moves, keeps the hour that it has begun with.
  configure all limits '[Limits]' IdleTimeout=10s
  for node in 1 2; do list "$node" 1 2; done
  start 2
  kill -HUP "$(node_pid 1)"
  eventually 60 has_moved 1
  eventually 60 has_moved 2
  # The bytes take longer than IdleTimeout=, and never pause for as long.
  in_here tc qdisc add dev near root tbf rate 3mbit burst 64k latency 100ms
  touch moved
  while kill -0 "$(cat big.pid)" 2>/dev/null; do
    length=$(in_there curl --silent --fail --head "http://10.77.0.2:7776/$key" | sed -n 's/^Content-Length: \([0-9]*\).*/\1/p')
    assert_matches '^(300000|12000000)$' "$length"
    sleep 0.1
  done
  finish_client big
  assert_matches '^HTTP/1.1 204 ' "$(cat big.out)"
  assert_equal 12000000 "$(in_there curl --silent --fail "http://10.77.0.2:7776/$key" | wc -c)"
}

@test "connections that are reset underneath: an error or a reset, nothing by half, and the next request works" {
  start_both
  works
  # Those in the pool.
  in_here ss -K dst 10.77.0.2 dport = 7776 >/dev/null
  works
  in_there ss -K src 10.77.0.2 sport = 7776 >/dev/null
  works
  start_client putter 10.77.0.1 text="PUT $key\\n" bytes=4000000 await="$PWD/go-on" bytes=4000000 shut read
  eventually 10 has_staged 1000000
  in_there ss -K src 10.77.0.2 sport = 7776 >/dev/null
  touch go-on
  finish_client putter
  assert_matches "^ERROR: PUT $key: node2 \\(10\\.77\\.0\\.2:7776\\) " "$(cat putter.out)"
  eventually 10 staging_is_empty 2
  get "$key" | cmp - value
  truncate -s 200M large
  assert_equal "$key" "$(put "$key" large)"
  rm go-on
  start_client getter 10.77.0.1 text="GET $key\\n" read=1000 touch="$PWD/begun" await="$PWD/go-on" read
  eventually 10 test -e begun
  in_there ss -K src 10.77.0.2 sport = 7776 >/dev/null
  touch go-on
  finish_client getter
  assert_equal 104 "$client_status"
  get "$key" | cmp - large
}

@test "a long way: what takes 2 s more in each direction still works" {
  # There and back is longer than this.
  configure all limits '[Limits]' ConnectTimeout=3s
  ip -n "$here" address add 10.77.0.9/32 dev lo
  # The peer list leads to the proxy.
  sed -i 's/^node2=.*/node2=10.77.0.9:7776/' "$CLUSTER"/node?.conf
  start_both
  background in_here setpriv --pdeathsig KILL /usr/bin/python3 "$HELPERS/fakes/delay.py" 10.77.0.9 10.77.0.2 2 "$PWD/ready"
  eventually 10 test -e ready
  works
  assert_equal '' "$(del "$key")"
  assert_equal "ERROR: GET $key: no such key" "$(get "$key")"
}

@test "the owner's host has rebooted: connections that it knows nothing of any more are replaced without an error" {
  start_both
  works
  # Its end of them vanishes, and no reset reaches the relay.
  cut_off
  in_there ss -K src 10.77.0.2 sport = 7776 >/dev/null
  kill_node 2
  mend
  start 2
  get "$key" | cmp - value
  works
}

@test "the relay's host is gone in the midst of a PUT: its owner gives up after IdleTimeout= and stores nothing" {
  configure 2 limits '[Limits]' IdleTimeout=15s
  start_both
  works
  random_file other 300000
  start_client putter 10.77.0.1 text="PUT $key\\n" bytes=4000000 await="$PWD/never"
  eventually 10 has_staged 1000000
  cut_off
  in_here ss -K dst 10.77.0.2 dport = 7776 >/dev/null
  kill_node 1
  eventually 10 staging_is_empty 2
  mend
  start 1
  get "$key" | cmp - value
}

@test "in the owner's place something accepts and never answers: an error after IdleTimeout=" {
  configure 1 limits '[Limits]' IdleTimeout=5s
  start 1
  stand_in mute
  fails_with 'node2 \(10\.77\.0\.2:7776\) (did not answer in time \(IdleTimeout=\)|does not react: no answer to .*)'
  assert_equal "$own" "$(put "$own" value)"
  get "$own" | cmp - value
}

@test "an owner that was silent again and again is not waited for: requests fail at once, and a probe brings it back" {
  configure 1 limits '[Limits]' IdleTimeout=5s
  start 1
  stand_in mute
  ask_together asker{1..3}
  for number in 1 2 3; do
    assert_equal "ERROR: GET $key: node2 (10.77.0.2:7776) did not answer in time (IdleTimeout=)" "$(cat "asker$number.out")"
  done
  # If the pause is over by now, one of these is the probe; only one.
  ask_together next{1..3}
  cat next?.out >&2
  (($(cat next?.out | grep -cE "^ERROR: GET $key: node2 \(10\.77\.0\.2:7776\) does not react: no answer to (GET|HEAD) ") >= 2))
  assert_equal "$own" "$(put "$own" value)"
  send_away
  start 2
  works_again
}

@test "a suspect owner that is back, and so full that it says no more than that: it reacts, and is asked again" {
  configure 1 limits '[Limits]' IdleTimeout=15s
  start 1
  stand_in mute
  for number in 1 2 3; do start_client "asker$number" 10.77.0.1 text="GET $key\\n" shut read; done
  for number in 1 2 3; do finish_client "asker$number"; done
  eventually 5 log_has 1 'node2 (10.77.0.2:7776) does not react'
  send_away
  stand_in full
  # One of these is the probe.
  eventually 20 asked_and_reacts
  for _ in {1..5}; do assert_matches '^ERROR: .*too many connections' "$(get "$key")"; done
  # Nothing but the refusals kept requests from being served.
  send_away
  start 2
  works
}

asked_and_reacts() {
  get "$key" >answer
  eventually 10 log_has 1 'node2 (10.77.0.2:7776) reacts again'
}

# stand_in MANNER: a stranger takes node 2's place.
stand_in() {
  rm -f ready
  background in_there setpriv --pdeathsig KILL /usr/bin/python3 "$HELPERS/fakes/stranger.py" 10.77.0.2 "$1" "$PWD/ready"
  stranger=$!
  eventually 10 test -e ready
}

send_away() {
  kill -KILL "$stranger"
  wait "$stranger" 2>/dev/null || true
}

# bats test_tags=slow
@test "in the owner's place something speaks rubbish: an error that says so, or a reset, and never a success" {
  # Several of them never stop by themselves.
  configure 1 limits '[Limits]' IdleTimeout=2s
  start 1
  for manner in banner rubbish close endless drip website half created huge continue future; do
    stand_in "$manner"
    for request in "GET $key" "PUT $key" "DEL $key"; do
      start_client asker 10.77.0.1 text="$request\\n" text=value shut read
      finish_client asker
      answer=$(head -c 300 asker.out | tr -d '\0')
      echo "$manner: $request: $client_status $answer" >&2
      if ((client_status == 0)); then assert_matches "^ERROR: $request: node2 " "$answer"; else assert_equal 104 "$client_status"; fi
    done
    send_away
    # A node that was silent is not asked again at once; the next manner is to be met, not suspected.
    forget_suspicions
  done
  # It heals without a restart.
  start 2
  eventually 15 works
}

# gets KEY: what a client in HTTP gets for it.
gets() { in_here curl --silent --max-time 120 "http://10.77.0.1:7776/$1"; }

@test "an owner that adds an answer nobody asked for: the next client gets its own answer all the same" {
  start 1
  background in_there setpriv --pdeathsig KILL /usr/bin/python3 "$HELPERS/fakes/chatty.py" 10.77.0.2 "$PWD/ready"
  eventually 10 test -e ready
  another=$(key_owned_by 2 another)
  absent=$(key_owned_by 2 none)
  for _ in {1..5}; do
    assert_equal "value of $key" "$(gets "$key")"
    assert_equal "value of $another" "$(gets "$another")"
    # What follows an error, and a client in the other dialect.
    assert_equal "GET $absent: no such key" "$(gets "$absent")"
    assert_equal "value of $key" "$(get "$key")"
    assert_equal "ERROR: GET $absent: no such key" "$(get "$absent")"
    assert_equal "value of $another" "$(get "$another")"
  done
}

@test "a name with two addresses, and silence at the first: the second is tried in the same ConnectTimeout=" {
  ip -n "$there" address add 10.77.0.3/24 dev far
  in_there nft -f - <<'EOF'
table inet fault {
  chain in { type filter hook input priority 0; ip daddr 10.77.0.3 counter drop; }
}
EOF
  printf '127.0.0.1 localhost\n10.77.0.3 node2.test\n10.77.0.2 node2.test\n' >hosts
  named=(nsenter --net="/run/netns/$here" unshare --mount --propagation private
    sh -c "mount --bind '$PWD/hosts' /etc/hosts && exec \"\$@\"" sh)
  # The resolver puts them in an order of its own.
  assert_equal '10.77.0.3 10.77.0.2' "$("${named[@]}" getent ahosts node2.test | awk '$2 == "STREAM" { print $1 }' | xargs)"
  sed -i 's/^node2=.*/node2=node2.test:7776/' "$CLUSTER"/node?.conf
  start 2
  start_node 1 "${named[@]}"
  # More often than it takes for a node that keeps requests waiting to be suspect.
  for _ in {1..5}; do
    works
    # A new connection each time.
    in_there ss -K src 10.77.0.2 sport = 7776 >/dev/null
  done
  # The first has been tried.
  assert_matches 'counter packets [1-9]' "$(in_there nft list table inet fault)"
}

# bats test_tags=slow
@test "a name that cannot be resolved is an error in time; one that no longer can is used as it was known" {
  configure 1 limits '[Limits]' ConnectTimeout=3s
  # The resolver waits for longer than the clients do.
  printf 'nameserver 127.0.0.1\noptions timeout:30 attempts:5\n' >resolv.conf
  sed -i 's/^node2=.*/node2=node2.test:7776/' "$CLUSTER"/node?.conf
  echo silent >manner
  background in_here setpriv --pdeathsig KILL /usr/bin/python3 "$HELPERS/fakes/nameserver.py" node2.test 10.77.0.2 \
    "$PWD/manner" "$PWD/questions" "$PWD/ready"
  eventually 10 test -e ready
  start 2
  start_node 1 nsenter --net="/run/netns/$here" unshare --mount --propagation private \
    sh -c "mount --bind '$PWD/resolv.conf' /etc/resolv.conf && exec \"\$@\"" sh
  fails_with "node2 \\(node2\\.test:7776\\) cannot be reached: cannot resolve 'node2\\.test': no answer within 3\\.0 seconds"
  # Unanswered DNS queries take no thread away from the store.
  for _ in {1..30}; do background get "$key" >/dev/null; done
  assert_equal "$own" "$(put "$own" value)"
  get "$own" | cmp - value
  echo none >manner
  eventually 30 unresolved
  echo answer >manner
  works_again
  for manner in silent ${KVNODE_LONG:+none}; do
    echo "$manner" >manner
    : >questions
    # Until the name has been looked up again, in vain.
    eventually 20 works_and_asked "$manner"
    kill_node 2
    start 2
    works
  done
}

unresolved() { [[ $(get "$key") == "ERROR: GET $key: node2 (node2.test:7776) cannot be reached: cannot resolve 'node2.test': "*known* ]]; }

works_and_asked() {
  # A new connection each time.
  in_there ss -K src 10.77.0.2 sport = 7776 >/dev/null
  works && grep -q "^$1 " questions
}
