# After a minute of traffic of every kind, much of it broken off, everything is back where it was: descriptors, pipes,
# threads, memory, files in staging/. With KVNODE_LONG=1 it is ten minutes.

# bats file_tags=slow

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/setups

if [[ -n ${KVNODE_LONG-} ]]; then
  TRAFFIC_SECONDS=600
else
  TRAFFIC_SECONDS=${KVNODE_TRAFFIC_SECONDS:-60}
fi
# So many connections to one other node are kept for the next request, and so many pipes for the next relay.
POOLED_CONNECTIONS_MAX=64
POOLED_PIPE_ENDS_MAX=96

setup() {
  enter_test
  prepare_cluster usual
  case $SETUP in
    readme) running=(1 2 3) ;;
    by-hand) running=(1 2) ;;
    lone) running=(1) ;;
  esac
  configure all limits '[Limits]' IdleTimeout=3s HeaderTimeout=3s
  configure all quiet '[Node]' AccessLog=no
}

teardown() { remove_cluster; }

traffic() { setpriv --pdeathsig KILL /usr/bin/python3 "$HELPERS/load/mix.py" "$1" 12 "${running[@]/#/127.0.0.}"; }

# count N socket|pipe|other: what node N has open.
count() {
  local links
  links=$(find "/proc/$(node_pid "$1")/fd" -type l -printf '%l\n' 2>/dev/null || true)
  case $2 in
    # A small value that is read again stays open: once, and only while it exists.
    other) awk '/^(socket|pipe):/ || (/\/values\/..\/[^ ]+$/ && !seen[$0]++) { next } { n++ } END { print n }' <<<"$links" ;;
    *) grep -c "^$2:" <<<"$links" || true ;;
  esac
}

of_status() { awk -v name="$2:" '$1 == name { print $2 }' "/proc/$(node_pid "$1")/status"; }

at_most() {
  local limit=$1
  shift
  (($("$@") <= limit))
}

report() {
  local node
  for node in "${running[@]}"; do
    echo "$1: node$node: $(count "$node" socket) sockets, $(count "$node" pipe) pipe ends, $(count "$node" other) others," \
      "$(of_status "$node" Threads) threads, $(of_status "$node" VmRSS) KiB"
  done
}

@test "a minute of traffic with aborts leaves nothing behind" {
  start_cluster
  # The others are down: what is sent to them fails, and leaves nothing behind either.
  for node in "${HOSTS[@]:${#running[@]}}"; do kill_node "$node"; done
  declare -A sockets others threads memory
  for node in "${running[@]}"; do
    sockets[$node]=$(count "$node" socket)
    others[$node]=$(count "$node" other)
  done
  # Warm: what is made once, as buffers of threads are, is there.
  traffic 8
  for node in "${running[@]}"; do eventually 60 staging_is_empty "$node"; done
  for node in "${running[@]}"; do
    threads[$node]=$(of_status "$node" Threads)
    memory[$node]=$(of_status "$node" VmRSS)
  done
  # Requests that are all refused would prove nothing.
  [[ -n $(find_values -name 'mix-*') ]]
  report before
  traffic "$TRAFFIC_SECONDS"
  report 'right after'
  for node in "${running[@]}"; do
    eventually 40 at_most $((${sockets[$node]} + POOLED_CONNECTIONS_MAX)) count "$node" socket
    eventually 10 at_most "${others[$node]}" count "$node" other
    eventually 10 at_most $POOLED_PIPE_ENDS_MAX count "$node" pipe
    # An owner that was not told of the end of a PUT asks about its staged bytes within minutes.
    eventually $((COPIES == 1 ? 10 : 60)) staging_is_empty "$node"
    assert_equal "${threads[$node]}" "$(of_status "$node" Threads)"
  done
  report after
  for node in "${running[@]}"; do
    # An allocator returns what it likes: a quarter and 12 MiB are noise, a leak a request would be far more.
    ((memory[$node] * 5 / 4 + 12288 >= $(of_status "$node" VmRSS)))
    # The other node's heartbeat is a request too, for a moment.
    eventually 10 has_metric "$node" kvnode_requests_in_flight 0
  done
}
