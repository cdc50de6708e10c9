# Stopping a node of a cluster with three copies: which transfers it waits for, and what it serves meanwhile.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/copies

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  prepare_test_cluster
  # No timeout ends a transfer here, so a node that exits has not waited for it.
  configure all timeouts '[Limits]' IdleTimeout=1h DrainTimeout=1h
  start_with_three_copies
  choose_key key
}

teardown() { kill_cluster; }

# begin_upload NAME N KEY: starts a PUT of 8 MB through node N, which pauses halfway until finish_upload.
begin_upload() {
  start_client "$1" "$(node_address "$2")" text="PUT $3\\n" bytes=4000000 await="$PWD/$1.go-on" bytes=4000000 shut read
}

# finish_upload NAME KEY
finish_upload() {
  touch "$1.go-on"
  finish_client "$1"
  assert_equal "0 $2" "$client_status $(<"$1.out")"
}

# begin_stop N: returns once node N has received the signal.
begin_stop() {
  kill -TERM "$(node_pid "$1")"
  eventually 10 is_stopping "$1"
}

# await_exit N: the node must exit with status 0, and must not report that it has cut off transfers.
await_exit() {
  eventually 10 node_is_gone "$1"
  wait "$(node_pid "$1")"
  run -1 log_has "$1" 'transfers are cut off'
}

restart() {
  kill -TERM "$(node_pid "$1")"
  await_exit "$1"
  start_node "$1"
}

# serves_short_requests N: writes, reads and lists another key through node N.
serves_short_requests() {
  assert_matches '^20[01]$|^204$' "$(store "$1" old short --max-time 60)"
  fetch "$1" old short
  curl --silent --fail --max-time 60 "$(url "$1" '?list')" | grep -q short
}

@test "a copy for another host's upload does not delay a stop" {
  begin_upload upload 1 "$key"
  eventually 10 has_staged 2 1000000
  eventually 10 has_staged 3 1000000
  restart 2
  finish_upload upload "$key"
  assert_equal 8000000 "$(get 2 "$key" | wc -c)"
}

# awaits_copy: node 2 is stopped while it stages a copy in the name of node 4. It must keep serving, and finish the copy.
awaits_copy() {
  local head='PUT /'$key' HTTP/1.1\r\nHost: localhost\r\nKvnode-Relayed-By: node4\r\nKvnode-Upload: 4 7\r\n'
  head+="Kvnode-Peers: $(fingerprint 1)"'\r\nContent-Length: 4000000\r\nConnection: close\r\n\r\n'
  start_client copy "$(node_address 2)" text="$head" bytes=2000000 await="$PWD/go-on" bytes=2000000 read
  eventually 10 has_staged 2 1000000
  begin_stop 2
  serves_short_requests 2
  touch go-on
  finish_client copy
  assert_matches '^HTTP/1.1 201' "$(<copy.out)"
  await_exit 2
}

@test "a node waits for a copy if the key has no majority on other hosts" {
  kill_node 3
  eventually 30 has_metric 2 'kvnode_peer_up{peer="node3"}' 0
  awaits_copy
}

# bats test_tags=slow
@test "a relayed download does not delay a stop, and survives the restart of all owners" {
  local node steps=() step=$((48 << 20))
  random_file value $((4 * step))
  store 1 value
  for node in "${owners[@]}"; do eventually 30 holds "$node" value; done
  # Each step is larger than the socket buffers, so the relay needs a new source after each restart.
  for node in "${owners[@]}"; do steps+=(read="$step" touch="$PWD/paused$node" await="$PWD/restarted$node"); done
  start_client download "$(node_address "$stranger")" text="GET $key\\n" "${steps[@]}" read
  for node in "${owners[@]}"; do
    eventually 30 test -e "paused$node"
    restart "$node"
    touch "restarted$node"
  done
  finish_client download
  assert_equal 0 "$client_status"
  cmp value download.out
}

@test "a node that waits for its client's upload serves clients and peers, and fails its health checks" {
  local target
  begin_upload upload 1 "$key"
  eventually 10 has_staged 1 1000000
  begin_stop 1
  serves_short_requests 1
  for target in "$(url 1 '?health')" "$(url 1 '?health=serve')" "http://$(node_address 1):7777/healthz"; do
    run -22 curl --silent --fail-with-body "$target"
    assert_matches 'the node is stopping' "$output"
  done
  # Without node 3, a write through node 2 needs the vote of node 1.
  kill_node 3
  assert_equal 201 "$(store 2 new "$(key_owned_by 1 other)")"
  finish_upload upload "$key"
  await_exit 1
}

@test "short requests through a socket of the service manager are served during a stop, and do not prolong it" {
  local activated=(systemd-socket-activate --listen "$(node_address 1):$PORT" --fdname client)
  command -v "${activated[0]}" || skip "needs systemd-socket-activate"
  kill_node 1
  start_node 1 "${activated[@]}"
  begin_upload upload 1 "$key"
  eventually 10 has_staged 1 1000000
  begin_stop 1
  # These requests overlap without a pause, and end only when the node does.
  curl --silent --parallel --parallel-max 4 --fail-early --write-out '%{stderr}%{http_code}\n' \
    "$(url 1 'absent[1-100000000]')" >/dev/null 2>statuses 3>&- &
  eventually 10 grep -q 404 statuses
  finish_upload upload "$key"
  await_exit 1
  wait $! || true
  run -1 grep '^5' statuses
}

@test "an upload that begins during a stop finishes too, while the node keeps serving" {
  local other
  other=$(key_owned_by 1 other)
  begin_upload early 1 "$key"
  eventually 10 has_staged 1 3000000
  begin_stop 1
  begin_upload late 1 "$other"
  eventually 10 has_staged 1 6000000
  finish_upload early "$key"
  serves_short_requests 1
  finish_upload late "$other"
  await_exit 1
}
