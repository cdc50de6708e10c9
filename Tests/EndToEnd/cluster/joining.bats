# Hosts that ran alone are joined: the cluster gets what each of them had stored.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/layout

KVCTL=${KVCTL:-${KVNODE%/*}/kvctl}

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  prepare_test_cluster
  # These nodes are new.
  rm -rf "$CLUSTER"/node?
  be_patient
}

teardown() { kill_cluster; }

# list N HOST...: has node N list these nodes, from its next reload on; none for a node that runs alone.
list() {
  local node=$1 peer
  shift
  {
    sed '/^\[Peers\]/,$d' "$CLUSTER/node$node.conf"
    if (($# > 0)); then echo "[Peers]"; fi
    for peer; do printf 'node%s=%s:%s\n' "$peer" "$(node_address "$peer")" "$PORT"; done
  } >new
  mv new "$CLUSTER/node$node.conf"
}

start_alone() {
  local node
  for node; do
    list "$node"
    start_node "$node"
  done
}

# join N...: these nodes get the list of all of them.
join() {
  local node
  for node; do list "$node" "$@"; done
  for node; do kill -HUP "$(node_pid "$node")"; done
}

# is_joined N...: the nodes have a layout and nothing is on its way any more.
is_joined() {
  local node
  for node; do
    [[ $(status "$node" '| [.layout > 0, .progress, .joining] | @csv') == 'true,,' ]] || return 1
  done
}

# store_ten N: ten values through node N.
store_ten() {
  local number
  for number in {0..9}; do
    echo "value $number of $1" | curl --silent --fail --upload-file - --header 'Content-Type: text/plain' \
      --header 'Kvnode-Meta-Host: '"$1" --header 'Want-Repr-Digest: sha-256=1' \
      "http://$(node_address "$1"):$PORT/from$1-$number"
  done
}

# has_tens "NODE..." N...: the ten values of each of these nodes, through node N and the others.
has_tens() {
  local node from number
  for node in "${@:2}"; do
    for from in $1; do
      for number in {0..9}; do assert_equal "value $number of $from" "$(get "$node" "from$from-$number")"; done
    done
  done
}

# head_of N KEY: what is told of a value and was told when it was stored.
head_of() {
  curl --silent --fail --head "http://$(node_address "$1"):$PORT/$2" | tr -d '\r' |
    grep -iE '^(content-(type|length)|kvnode-meta|repr-digest|etag|last-modified)' | sort
}

is_after() { (($(date +%s) > $1)); }

files_in() { find "$CLUSTER/node$1/$2" -type f 2>/dev/null | wc -l; }

# bats test_tags=slow
@test "three hosts that ran alone are joined, and each gives what any of them had" {
  local node
  start_alone 1 2 3
  for node in 1 2 3; do store_ten "$node"; done
  for node in 1 2 3; do head_of "$node" "from$node-7" >"head$node"; done
  # The time is kept, also where it is another one by then.
  eventually 5 is_after "$(date +%s)"
  join 1 2 3
  eventually 300 is_joined 1 2 3
  has_tens "1 2 3" 1 2 3
  for node in 1 2 3; do assert_equal "$(cat "head$node")" "$(head_of $((node % 3 + 1)) "from$node-7")"; done
  assert_equal 30 $(($(files_in 1 values) + $(files_in 2 values) + $(files_in 3 values)))
  assert_equal 0 $(($(files_in 1 joining) + $(files_in 2 joining) + $(files_in 3 joining)))
  assert_equal null "$(status 1 attention)"
}

@test "a host that ran alone joins a cluster, and its values with it" {
  start_alone 4
  store_ten 4
  for node in 1 2 3; do
    list "$node" 1 2 3
    start_node "$node"
  done
  eventually 300 is_joined 1 2 3
  store_ten 1
  join 1 2 3 4
  eventually 300 is_joined 1 2 3 4
  has_tens "1 4" 1 2 3 4
}

# bats test_tags=slow
@test "the same where each value has three copies" {
  for node in 1 2 3; do configure "$node" copies '[Cluster]' Replicas=3; done
  start_alone 4
  store_ten 4
  random_file large 3000000
  put 4 large large
  for node in 1 2 3; do
    list "$node" 1 2 3
    start_node "$node"
  done
  eventually 300 is_joined 1 2 3
  store_ten 1
  configure 4 copies '[Cluster]' Replicas=3
  join 1 2 3 4
  eventually 300 is_joined 1 2 3 4
  has_tens "1 4" 1 2 3 4
  get 2 large | cmp - large
}

# bats test_tags=slow
@test "a node that is killed while its values are taken goes on with the rest" {
  start_alone 1 2
  for number in {1..60}; do
    random_file "value$number" 1000000
    put 2 "many$number" "value$number" >>stored
  done
  echo value >one
  put 1 one one
  # At the lowest rate there is, taking them lasts half a minute, which cannot be missed.
  configure 2 pace '[Limits]' MoveRate=1M
  join 1 2
  eventually 300 some_are_taken
  kill_node 2
  rm "$CLUSTER/node2.conf.d/pace.conf"
  start_node 2
  eventually 300 is_joined 1 2
  for number in {1..60}; do get 1 "many$number" | cmp - "value$number"; done
  assert_equal value "$(get 2 one)"
  assert_equal 61 $(($(files_in 1 values) + $(files_in 2 values)))
}

# Some of node 2's values are with the cluster, and some are not.
some_are_taken() { (($(files_in 2 joining) > 0 && $(files_in 1 values) > 1)); }

@test "what the cluster has another value for stays on the host, and is told" {
  start_alone 1 2
  echo same >same
  echo "of 1" >of1
  echo "of 2" >of2
  for node in 1 2; do
    put "$node" same same
    for number in 1 2 3 4; do put "$node" "both$number" "of$node"; done
  done
  join 1 2
  eventually 300 is_joined 1 2
  for node in 1 2; do assert_equal same "$(get "$node" same)"; done
  # The value of the key's owner wins; the other host's value is refused.
  assert_equal 4 $(($(files_in 1 refused) + $(files_in 2 refused)))
  for number in 1 2 3 4; do assert_equal "$(get 1 "both$number")" "$(get 2 "both$number")"; done
  for node in 1 2; do
    (($(files_in "$node" refused) > 0)) || continue
    assert_equal "$(files_in "$node" refused)" "$(status "$node" refused)"
    assert_matches 'the cluster has another value' "$(status "$node" attention)"
    assert_matches "kvnode_refused_values\{reason=\"the cluster has another value\"\} $(files_in "$node" refused)" \
      "$(curl --silent --fail "http://127.0.0.$node:7777/metrics")"
  done
}

# adopt N ARGUMENT...: kvctl adopt on the host of node N.
adopt() { "$KVCTL" --config "$CLUSTER/node$1.conf" adopt "${@:2}"; }

# Node 2 has four values under keys that are node 1's: by ranges each has half of the slots.
join_with_conflicts() {
  local number=0 keys=()
  start_alone 1 2
  while ((${#keys[@]} < 4)); do
    number=$((number + 1))
    if (($(slot_of "both$number") <= 32768)); then keys+=("both$number"); fi
  done
  for node in 1 2; do
    for key in "${keys[@]}"; do echo "$key of $node" | put "$node" "$key" -; done
  done
  join 1 2
  eventually 300 is_joined 1 2
  printf '%s\n' "${keys[@]}" >keys
}

@test "what the cluster has not taken is listed, replaces its value, is stored elsewhere, or removed" {
  join_with_conflicts
  mapfile -t keys <keys
  assert_equal "$(sort keys)" "$(adopt 2 | cut -d ' ' -f 1 | sort)"
  assert_equal 4 "$(adopt 2 | grep -c 'the cluster has another value$')"
  assert_equal 4 "$(adopt 2 --json | jq '.refused | length')"

  adopt 2 --replace "${keys[0]}"
  assert_equal "${keys[0]} of 2" "$(get 1 "${keys[0]}")"
  adopt 2 --prefix old "${keys[1]}"
  assert_equal "${keys[1]} of 1" "$(get 2 "${keys[1]}")"
  assert_equal "${keys[1]} of 2" "$(get 1 "old/${keys[1]}")"
  adopt 2 --remove "${keys[2]}"
  run -2 adopt 2 --remove "${keys[2]}"
  assert_equal "${keys[3]}" "$(adopt 2 | cut -d ' ' -f 1)"
  adopt 2 --remove --all --yes
  assert_equal "${keys[3]} of 1" "$(get 2 "${keys[3]}")"
  assert_matches 'there is no value' "$(adopt 2)"
  eventually 10 has_nothing_refused 2
}


has_nothing_refused() { [[ $(status "$1" refused) == null ]]; }

@test "the files of a directory are taken in" {
  start_alone 1 2
  join 1 2
  eventually 300 is_joined 1 2
  mkdir -p files/inner
  random_file files/large 3000000
  echo small >files/inner/small
  touch --date='2020-02-02 02:02:02 UTC' files/inner/small
  echo other | put 1 taken/large -
  run -5 adopt 2 files taken
  assert_equal small "$(get 1 taken/inner/small)"
  assert_matches 'Last-Modified: Sun, 02 Feb 2020 02:02:02 GMT' "$(curl --silent --head "$(url 1 taken/inner/small)")"
  adopt 2 --replace taken/large
  get 1 taken/large | cmp - files/large
  assert_equal 2 "$(find files -type f | wc -l)"
  run -64 adopt 2 files
  run -64 adopt 2 --replace
}

# bats test_tags=slow
@test "a host gives what it had while that is on its way" {
  start_alone 1 2
  for number in {1..40}; do
    random_file "value$number" 1000000
    put 2 "many$number" "value$number" >>stored
  done
  echo value | put 1 one -
  # At the lowest rate there is, the last of them are taken after half a minute, unless they are asked for.
  configure 2 pace '[Limits]' MoveRate=1M
  join 1 2
  eventually 300 has_layout 2
  mapfile -t waiting < <(find "$CLUSTER/node2/joining" -name 'many*' -printf '%f\n' | tail -n 3)
  for key in "${waiting[@]}"; do get 2 "$key" | cmp - "value${key#many}"; done
}

has_layout() { [[ $(status "$1" layout) != null ]]; }

has_joining() { [[ $(status "$1" joining) != null ]]; }

# bats test_tags=slow
@test "a value that the cluster cannot take yet is never said to be absent" {
  local node number answers
  for node in 1 2 3; do configure "$node" full '[Node]' MinFree=99.99%; done
  start_alone 4
  store_ten 4
  for node in 1 2 3; do
    list "$node" 1 2 3
    start_node "$node"
  done
  eventually 300 is_joined 1 2 3
  join 1 2 3 4
  eventually 60 has_joining 4
  answers=$(for number in {0..9}; do get 4 "from4-$number"; done)
  assert_matches 'cannot be taken into the cluster yet: .*no space' "$answers"
  [[ $answers != *'no such key'* ]]
  # Nor is one whose directory cannot be read.
  inject 4 openat:error=EIO joining
  answers=$(for number in {0..9}; do get 4 "from4-$number"; done)
  end_injection
  assert_matches 'cannot be taken into the cluster yet: .*Input/output error' "$answers"
  [[ $answers != *'no such key'* ]]
  for node in 1 2 3; do
    rm "$CLUSTER/node$node.conf.d/full.conf"
    kill_node "$node"
    start_node "$node"
  done
  eventually 300 is_joined 1 2 3 4
  has_tens 4 1 2 3 4
}
