# shellcheck shell=bash
# Clusters of four nodes on 127.0.0.1…4:7776, for the tests and the demonstration. To be sourced.
#
# KVNODE is the binary. CLUSTER is a directory; node N has in it its configuration (nodeN.conf and drop-ins), its
# data (nodeN/), what it wrote (nodeN.log) and its process (nodeN.pid).
#
# bats notes the call stack before each command, which takes longer than most commands. `local - && set +T` spares that to all that a
# function calls; a failure there is reported at the call.

readonly PORT=7776
readonly NODES=(1 2 3 4)
# This only ends the wait for a node that hangs. Four nodes of a debug build can need ten processor seconds to start, and on a busy
# machine they share a fraction of one processor.
readonly NODE_START_SECONDS_MAX=180

node_address() { echo "127.0.0.$1"; }

node_pid() { cat "$CLUSTER/node$1.pid"; }

# Another kvnode, or anything else, on the ports would answer in the place of the nodes that are meant. One that has just
# been killed may need a moment to be gone.
require_free_ports() {
  local node tries=0
  for node in "${NODES[@]}"; do
    while nc -z -w 1 "$(node_address "$node")" "$PORT" 2>/dev/null; do
      if ((++tries <= 50)); then
        sleep 0.1
        continue
      fi
      echo "port $PORT of $(node_address "$node") is taken: stop what listens there (ss -ltnp 'sport = :$PORT')" >&2
      return 1
    done
  done
}

# Writes the four configurations.
write_configurations() {
  local node peer
  mkdir -p "$CLUSTER"
  for node in "${NODES[@]}"; do
    {
      printf '[Node]\nName=node%s\nListen=%s:%s\n' "$node" "$(node_address "$node")" "$PORT"
      printf 'AdminListen=%s:7777\nDataDirectory=%s/node%s\n' "$(node_address "$node")" "$CLUSTER" "$node"
      printf '[Peers]\n'
      for peer in "${NODES[@]}"; do printf 'node%s=%s:%s\n' "$peer" "$(node_address "$peer")" "$PORT"; done
    } >"$CLUSTER/node$node.conf"
  done
}

# start_node N [COMMAND...]: starts a node, as an argument of the command if there is one, and waits until it serves.
start_node() {
  local - && set +T
  launch_node "$@"
  await_node "$1"
}

# Like start_node, without waiting.
launch_node() {
  local node=$1
  shift
  # The node dies with the shell that started it, however that one ends. Descriptor 3 is what bats waits for.
  setpriv --pdeathsig KILL "$@" "$KVNODE" --config "$CLUSTER/node$node.conf" \
    >>"$CLUSTER/node$node.log" 2>&1 3>&- </dev/null &
  echo $! >"$CLUSTER/node$node.pid"
}

start_cluster() {
  local - && set +T
  local node
  for node in "${NODES[@]}"; do launch_node "$node"; done
  for node in "${NODES[@]}"; do await_node "$node"; done
}

await_node() {
  local deadline=$((SECONDS + NODE_START_SECONDS_MAX))
  until node_answers "$1"; do
    if node_is_gone "$1" || ((SECONDS >= deadline)); then
      echo "node$1 does not serve; it wrote:" >&2
      cat "$CLUSTER/node$1.log" >&2
      return 1
    fi
    sleep 0.02
  done
}

# Asks for something that every node answers by itself.
node_answers() {
  local answer
  answer=$(echo HELLO | nc -N -w 30 "$(node_address "$1")" "$PORT" 2>/dev/null) && [[ $answer == ERROR:* ]]
}

node_is_gone() { process_is_gone "$(node_pid "$1")"; }

# A zombie is gone too, once its last thread has ended: until then it has its ports and locks.
process_is_gone() {
  local status
  status=$(cat "/proc/$1/status" 2>/dev/null) || return 0
  [[ -z $status || $status == *$'State:\tZ'*$'Threads:\t1\n'* ]]
}

# is_stranger PID: the number of a node that has ended now belongs to a process that is not of this cluster or this shell.
is_stranger() {
  grep -qsa . "/proc/$1/cmdline" && ! grep -qsaF "$CLUSTER/" "/proc/$1/cmdline" &&
    ! grep -qsxE "PPid:.$$" "/proc/$1/status"
}

# Ends a node as a power cut would, and returns once it is gone.
kill_node() {
  local pid
  pid=$(node_pid "$1")
  if is_stranger "$pid"; then return; fi
  kill -KILL "$pid" 2>/dev/null || true
  # A child is waited for, quietly; of others it can only be seen that they are gone.
  wait "$pid" 2>/dev/null || true
  until process_is_gone "$pid"; do sleep 0.01; done
}

kill_cluster() {
  local - && set +T
  local node
  for node in "${NODES[@]}"; do
    if [[ -e $CLUSTER/node$node.pid ]]; then kill_node "$node"; fi
  done
}

# The slot of a key: the first two bytes of the MD5 of the key and a LF.
slot_of() {
  local sum
  sum=$(md5sum <<<"$1")
  echo $((16#${sum:0:4}))
}

# The number of the node that owns a key, among four.
owner_of() {
  local - && set +T
  local slot
  slot=$(slot_of "$1")
  echo $(((slot > 0 ? slot - 1 : 0) / 16384 + 1))
}

# key_owned_by N PREFIX: the first of PREFIX1, PREFIX2, … that node N owns.
key_owned_by() {
  local - && set +T
  local number=1
  until [[ $(owner_of "$2$number") == "$1" ]]; do number=$((number + 1)); done
  echo "$2$number"
}

# eventually SECONDS COMMAND...: repeats the command until it succeeds. A machine at rest needs less than the seconds; one that
# is busy with other work gets several times as long, since only what never comes is a failure.
eventually() {
  local - && set +T
  local deadline=$((SECONDS + 4 * $1)) pauses=(0.05 0.05 0.1 0.1 0.2)
  shift
  until "$@"; do
    if ((SECONDS >= deadline)); then
      echo "this has not come true in time: $*" >&2
      return 1
    fi
    # What takes long is asked about less often, which leaves the processors to what is waited for.
    sleep "${pauses[0]:-0.4}"
    pauses=("${pauses[@]:1}")
  done
}
