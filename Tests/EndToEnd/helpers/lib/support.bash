# shellcheck shell=bash disable=SC2034
# What the suites share. Each is run by bats with KVNODE naming the binary. With KVNODE_TLS=1 all nodes encrypt what they
# tell each other, and the requests of the README are made over TLS.

bats_require_minimum_version 1.5.0

REPOSITORY=$(cd "${BASH_SOURCE[0]%/*}/../../../.." && pwd)
HELPERS=$REPOSITORY/Tests/EndToEnd/helpers
KVNODE=${KVNODE:-$REPOSITORY/.build/debug/kvnode}
# A test that hangs fails instead. bats reads it before each test.
export BATS_TEST_TIMEOUT=${BATS_TEST_TIMEOUT:-900}
source "$HELPERS/lib/watchdog.bash"

# The secret of the access key main, which may do everything.
MAIN_SECRET=wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY

source "$REPOSITORY/scripts/cluster.bash"

# Each kind of cluster is founded below this directory when the first test needs it. test.sh names one for all its suites.
ORIGINALS=${KVNODE_SHARED:-${BATS_SUITE_TMPDIR-}}
# The data directories of a cluster by hand, once found_cluster has run.
export FOUNDED=$ORIGINALS/founded-by-hand/data

# found_once NAME COMMAND...: runs the command with CLUSTER=$ORIGINALS/NAME, unless that has succeeded before.
found_once() {
  local original=$ORIGINALS/$1 lock
  if [[ -e $original.done ]]; then return; fi
  exec {lock}>"$original.lock"
  flock --timeout 800 "$lock"
  if [[ ! -e $original.done ]]; then
    rm -rf "$original"
    CLUSTER=$original "${@:2}"
    touch "$original.done"
  fi
  exec {lock}>&-
}

# One cluster for all tests of a suite: for its setup_file and teardown_file, and its setup.
start_patient_suite_cluster() {
  prepare_suite_cluster
  be_patient
  start_cluster
}

prepare_suite_cluster() {
  local - && set +T
  export CLUSTER=$BATS_FILE_TMPDIR/cluster
  require_free_ports
  found_cluster
  write_test_configurations
}

# For tests in which no node hangs, and whose clients keep the nodes from the processors for seconds on a busy machine.
be_patient() { configure all 00-patience '[Limits]' ConnectTimeout=60s HeaderTimeout=60s; }

# A cluster of one test: for setup. The nodes are configured and not yet started.
prepare_test_cluster() {
  local - && set +T
  CLUSTER=$BATS_TEST_TMPDIR/cluster
  require_free_ports
  found_cluster
  write_test_configurations
}

# The configurations of all nodes, with encryption if the tests are to have it.
write_test_configurations() {
  write_configurations
  if [[ ${KVNODE_TLS-} ]]; then encrypt_all "$ORIGINALS/founded-by-hand/pem"; fi
}

# encrypt_all DIRECTORY: has all nodes encrypt, with the certificates that `kvctl cert init` has made there.
encrypt_all() {
  local node
  export CURL_CA_BUNDLE=$1/authority.pem WGETRC=$CLUSTER/wgetrc
  echo "ca_certificate = $CURL_CA_BUNDLE" >"$WGETRC"
  for node in "${NODES[@]}"; do
    configure "$node" 00-tls '[TLS]' "Certificate=$1/node$node.pem" "PrivateKey=$1/node$node.key" \
      "PeerAuthorities=$1/authority.pem" Peers=required
  done
}

# Gives the four nodes the data directories of nodes that have agreed on a layout already.
found_cluster() {
  KVNODE=$KVNODE found_once founded-by-hand "$HELPERS/lib/found-by-hand"
  mkdir -p "$CLUSTER"
  cp -a "$FOUNDED/." "$CLUSTER"
}

# Makes the four nodes such as 0.1.0 leaves them: each has a value, and none a layout.
unfound_cluster() {
  local node
  for node in "${NODES[@]}"; do
    rm -rf "$CLUSTER/node$node"
    mkdir -p "$CLUSTER/node$node/values/00"
    echo value >"$CLUSTER/node$node/values/00/old"
  done
}

# configure all|N NAME LINE...: adds a drop-in to the configuration of every node, or of one.
configure() {
  local nodes=("$1") name=$2 node
  shift 2
  if [[ ${nodes[0]} == all ]]; then nodes=("${NODES[@]}"); fi
  for node in "${nodes[@]}"; do
    mkdir -p "$CLUSTER/node$node.conf.d"
    printf '%s\n' "$@" >"$CLUSTER/node$node.conf.d/$name.conf"
  done
}

# put N KEY FILE [LENGTH], get N KEY, del N KEY: the requests of the README, through node N.
put() { (echo "${AUTH_LINE-}PUT $2${4:+ $4}"; cat "$3") | talk "$1" -N; }
get() { echo "${AUTH_LINE-}GET $2" | talk "$1"; }
del() { echo "${AUTH_LINE-}DEL $2" | talk "$1"; }

# url N PATH: by what curl finds that at node N.
url() { echo "http${KVNODE_TLS:+s}://$(node_address "$1"):$PORT/$2"; }

# raw N FORMAT: sends what printf makes of FORMAT and half-closes. printf alone would write each line by itself.
raw() {
  # shellcheck disable=SC2059 # The format is the point: it can hold every byte.
  printf "${AUTH_LINE-}$2" | dd bs=64K iflag=fullblock status=none | talk "$1" -N
}

# talk N NC-ARGUMENT...: what nc does.
talk() {
  if [[ ${KVNODE_TLS-} ]]; then
    timeout 1000 socat -t 1000 - "OPENSSL:$(node_address "$1"):$PORT,cafile=$CURL_CA_BUNDLE"
  else
    timeout 1000 nc "${@:2}" "$(node_address "$1")" "$PORT"
  fi
}

# snippet PAGE WORDS: the first example of a document after the line that begins with WORDS.
snippet() { documented show "$@"; }

documented() { /usr/bin/python3 "$HELPERS/lib/examples.py" "$1" "$REPOSITORY/$2" "$3"; }

# example PAGE WORDS: runs the commands of that example as they stand, in one shell, and compares what they print with the lines
# below them, if there are any. Programs in the directory EXAMPLE_PROGRAMS come first.
example() {
  local commands expected
  commands=$(documented commands "$@")
  expected=$(documented answer "$@")
  PATH=${EXAMPLE_PROGRAMS:+$EXAMPLE_PROGRAMS:}$PATH with_names bash -euo pipefail -c "$commands" >printed
  cat printed
  if [[ $expected ]]; then assert_equal "$expected" "$(cat printed)"; fi
}

# with_names COMMAND...: runs it where the names of hosts that the documents use lead to the nodes.
with_names() {
  # shellcheck disable=SC2016 # Expanded by the shell in the namespace.
  unshare --mount sh -c 'mount --bind "$0" /etc/hosts && exec "$@"' "$HELPERS/data/documented-hosts" "$@"
}

# random_file PATH BYTES
random_file() { head -c "$2" /dev/urandom >"$1"; }

assert_equal() {
  if [[ $2 != "$1" ]]; then
    printf 'expected: %s\ngot:      %s\n' "$1" "$2" >&2
    return 1
  fi
}

assert_matches() {
  if [[ ! $2 =~ $1 ]]; then
    printf 'expected to match: %s\ngot:               %s\n' "$1" "$2" >&2
    return 1
  fi
}

# metric NODE NAME-AND-LABELS: its value, or nothing where there is none.
metric() { curl --silent --fail "http://127.0.0.$1:7777/metrics" | awk -v name="$2" '$1 == name { print $2 }'; }

assert_metric() { assert_equal "$2 $3" "$2 $(metric "$1" "$2")"; }

has_metric() { [[ $(metric "$1" "$2") == "$3" ]]; }

# has_nothing_to_repair N...: no key waits for repair on these nodes. Repair reads and replaces files at a time of its own.
has_nothing_to_repair() {
  local node
  for node; do has_metric "$node" kvnode_keys_behind 0 || return; done
}

# start_client NAME HOST STEP...: runs helpers/clients/client.py in the background; its output goes to NAME.out.
start_client() {
  local name=$1
  shift
  setpriv --pdeathsig KILL /usr/bin/python3 "$HELPERS/clients/client.py" "$@" \
    >"$BATS_TEST_TMPDIR/$name.out" 2>"$BATS_TEST_TMPDIR/$name.err" 3>&- </dev/null &
  echo $! >"$BATS_TEST_TMPDIR/$name.pid"
}

# Waits for a client and sets client_status: 0, or 104 (ECONNRESET) where the node reset the connection.
finish_client() {
  client_status=0
  wait "$(cat "$BATS_TEST_TMPDIR/$1.pid")" || client_status=$?
  cat "$BATS_TEST_TMPDIR/$1.err" >&2
}

# value_file KEY NAME: where the value of a key lies that is written as NAME in file names.
value_file() {
  local shard
  shard=$(printf '%s\n' "$1" | md5sum | cut -c 1-2)
  echo "$CLUSTER/node$(owner_of "$1")/values/$shard/$2"
}

# stores N|?: the directories in which that node, or each, may keep values.
stores() { compgen -G "$CLUSTER/node$1"; }

# find_in N|? FOLDER EXPRESSION...: runs find in that folder of each of them.
find_in() {
  local directories
  mapfile -t directories < <(stores "$1")
  ((${#directories[@]} > 0)) && find "${directories[@]/%//$2}" "${@:3}"
}

find_values() { find_in '?' values "$@"; }

# written_bytes N: what node N has written to files so far (proc(5)); a tmpfs does not count.
written_bytes() { awk '$1 == "write_bytes:" { print $2 }' "/proc/$(node_pid "$1")/io"; }

# has_staged N BYTES: node N has at least so many bytes of values in the making.
has_staged() {
  local bytes
  bytes=$(find_in "$1" staging -type f ! -name probe -printf '%s\n' | awk '{ sum += $1 } END { print sum + 0 }')
  ((bytes >= $2))
}

# staging_is_empty N: node N has no value in the making. Its own probe is none.
staging_is_empty() { [[ -z $(find_in "$1" staging -mindepth 1 ! -name probe) ]]; }

# await_earlier_uploads N...: for a test that checks the staging of a shared cluster. An earlier write that was overtaken may have left its
# bytes there until their lease ends, which takes up to 80 seconds (UploadSweeper).
await_earlier_uploads() {
  local node
  for node; do eventually 80 staging_is_empty "$node"; done
}

# is_stopping N: node N has received a stop signal, and still serves.
is_stopping() { [[ $(curl --silent "$(url "$1" '?health')") == *'the node is stopping'* ]]; }

log_has() { grep -qF -- "$2" "$CLUSTER/node$1.log"; }

# reload_and_wait N: returns once node N goes by its files as they are now.
reload_and_wait() {
  local count
  count=$(reload_count "$1")
  kill -HUP "$(node_pid "$1")"
  eventually 10 reloaded_more_than "$1" "$count"
}

reload_count() { grep -c 'configuration reloaded' "$CLUSTER/node$1.log" || true; }

reloaded_more_than() { (($(reload_count "$1") > $2)); }

# Node 1 has taken a configuration twice since its start.
reloaded_twice() { [[ $(grep -c 'configuration reloaded' "$CLUSTER/node1.log") == 2 ]]; }

# inject NODE SYSCALL:error=…[:when=N] [PATH]: from now on such calls fail, or each thread's Nth; or take longer, with
# delay_exit=MICROSECONDS for the error. Where a path is named, only calls about it do, and only those count: a node has many threads, and which of them does a call, and what else it
# has done by then, is no matter of a test. The path is compared with what a descriptor is open on, and with what stands
# in the call. The tracer ends with the node.
inject() {
  local pid
  pid=$(node_pid "$1")
  setpriv --pdeathsig KILL strace -f -qq ${3:+-P "$3"} -e "trace=${2%%:*}" -e "inject=$2" -o "$PWD/injected" -p "$pid" \
    3>&- </dev/null &
  tracer=$!
  eventually 10 is_traced "$pid"
}

# has_injected COUNT: whether at least so many calls have failed.
has_injected() { (($(grep -c INJECTED injected) >= $1)); }

# stands_still N: with all its threads.
stands_still() { ! grep -q '^State:\s[^T]' /proc/"$(node_pid "$1")"/task/*/status; }

# is_traced PID: with all its threads.
is_traced() { ! grep -q '^TracerPid:\s0$' /proc/"$1"/task/*/status; }

# Ends an injection. A signal that strace can catch would leave it injecting.
end_injection() {
  kill -KILL "$tracer"
  wait "$tracer" 2>/dev/null || true
}

# fingerprint N: of the peer list in node N's configuration.
fingerprint() { "$KVNODE" --config "$CLUSTER/node$1.conf" --check-config | awk '$1 == "fingerprint" { print $2 }'; }

# launch_with_state N DIRECTORY: launches that node with a state directory, as its unit does.
# shellcheck disable=SC2016 # Expanded by the shell that becomes the node.
launch_with_state() { launch_node "$1" sh -c 'exec "$@" --state "$0"' "$2"; }

# start_with_state DIRECTORY: the same for node 1, and waits until it serves.
start_with_state() {
  launch_with_state 1 "$1"
  await_node 1
}
