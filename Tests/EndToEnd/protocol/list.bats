# Listing: in byte order, complete, page by page, while keys come and go.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/listing
load ../helpers/lib/setups

setup() {
  # A million files are made in memory where that file system keeps the attributes that a node needs.
  in_memory=
  enter_test
  prepare_cluster usual
}

teardown() {
  remove_cluster
  if [[ -n $in_memory ]]; then rm -rf "$in_memory"; fi
}

listing() { timeout 250 /usr/bin/python3 -B "$HELPERS/load/listing.py" "$@"; }

# put_keys KEY...: small values, made through node 1.
put_keys() {
  local key
  for key in "$@"; do printf 'upload-file = "value"\nurl = "http://127.0.0.1:7776/%s"\n' "$key"; done >config
  echo hello >value
  curl --silent --fail --fail-early --config config
}

# has_value_files COUNT: so many values have all their copies.
has_value_files() { (($(find_values -type f -size +0 ! -name '%00*' | wc -l) == $1 * COPIES)); }

# start_with_keys_of_one: stores some keys that node 1 owns, and leaves its listing of them in `expected`.
start_with_keys_of_one() {
  local prefix keys=()
  start_cluster
  for prefix in a b c d; do keys+=("$(key_owned_by 1 "$prefix-")"); done
  put_keys "${keys[@]}"
  on_all_copies has_value_files 4
  assert_equal "${keys[*]} []" "$(keys 1 '?list&scope=node')"
  cp body expected
}

# index_of_one: the file of the index that has the first of those keys.
index_of_one() { echo "$(store_of "$(jq -r '.keys[0]' expected)")/index/data.mdb"; }

# store_of KEY: the directory of the disk with its first copy.
store_of() { value_file "$1" name | sed 's:/values/../name$::'; }

# restart_without_index N [COMMAND...]
restart_without_index() {
  local store
  kill_node "$1"
  for store in $(stores "$1"); do rm -r "$store/index"; done
  start_node "$@"
}

# keys NODE TARGET: the keys of a page, and in brackets its groups and whether another page follows.
keys() {
  list "$1" "$2" >status
  jq -r '([.values[].key] | join(" ")) + " [" + ([.prefixes[]] | join(" ")) + (if .next then " more" else "" end) + "]"' \
    body
}

assert_list() { assert_equal "$3: $2" "$3: $(keys "$1" "$3")"; }

@test "an index that is damaged while the node runs is made anew, and the listing waits for that" {
  local index
  start_with_keys_of_one
  index=$(index_of_one)
  dd if=/dev/zero of="$index" bs=4096 seek=2 count=$(($(stat -c %s "$index") / 4096 - 2)) conv=notrunc status=none
  assert_equal 200 "$(list 1 '?list&scope=node')"
  cmp body expected
  eventually 10 log_has 1 'the index has failed, and is being rebuilt'
}

@test "an index that ends the node is given up at the second start at the latest" {
  local index
  start_with_keys_of_one
  index=$(index_of_one)
  kill_node 1
  truncate -s 8192 "$index"
  SWIFT_BACKTRACE=enable=no launch_node 1
  eventually 30 has_ended_or_lists 1
  kill_node 1
  start_node 1
  await_cluster
  assert_equal 200 "$(list 1 '?list&scope=node')"
  cmp body expected
}

# With disks the node goes on without that one, and the other hosts list for it.
has_ended_or_lists() {
  local scope=node
  if [[ $SETUP == readme ]]; then scope=cluster; fi
  node_is_gone "$1" || [[ $(list "$1" "?list&scope=$scope") == 200 ]]
}

# opened_values: the files of values that node 1 has named in a system call.
opened_values() { grep -o '"kept[0-9]*"' calls | sort -u | wc -l; }

@test "a start after a stop or a kill does not look at the files that have not changed" {
  local end
  start_cluster
  put_keys kept{1..40}
  on_all_copies has_value_files 40
  if ((COPIES > 1)); then eventually 30 has_nothing_to_repair "${HOSTS[@]}"; fi
  for end in TERM KILL; do
    if [[ $end == KILL && $(findmnt -n -o FSTYPE -T "$(store_of kept1)") != @(ext4|xfs) ]]; then break; fi
    assert_equal 200 "$(list 1 '?list')"
    kill "-$end" "$(node_pid 1)"
    eventually 30 node_is_gone 1
    start_node 1 strace -D -f -e trace=%file -o "$PWD/calls"
    await_cluster
    eventually 30 is_counted 1
    assert_equal 200 "$(list 1 '?list')"
    assert_equal "$end 40 0" "$end $(jq '.values | length' body) $(opened_values)"
  done
}

is_counted() { [[ $(curl --silent "$(url "$1" '?status')" | jq .counting) == null ]]; }

@test "no keys, some keys, a prefix, a first key, a limit, groups, and where the next page goes on" {
  local next
  start_cluster
  assert_equal 200 "$(list 1 '?list')"
  assert_equal '{"values":[],"keys":[],"prefixes":[]}' "$(cat body)"
  put_keys b a/2 a/10 a/1 c B a aa
  for node in "${NODES[@]}"; do
    assert_list "$node" 'B a a/1 a/10 a/2 aa b c []' '?list'
    assert_list "$node" 'a a/1 a/10 a/2 aa []' 'a?list'
    assert_list "$node" 'a/1 a/10 a/2 []' 'a/?list'
    assert_list "$node" 'a/10 a/2 []' 'a/?list&from=a/10'
    assert_list "$node" 'a/2 aa b c []' '?list&from=a%2F11'
    assert_list "$node" 'B a [ more]' '?limit=2&list'
    next=$(jq -r .next body)
    assert_list "$node" 'a/1 a/10 a/2 [ more]' "?list&start=$next&limit=3"
    next=$(jq -r .next body)
    assert_list "$node" 'aa b c []' "?list&start=$next&limit=3"
    assert_list "$node" ' []' '?list&from=d'
    assert_list "$node" ' []' 'x?list'
    assert_list "$node" 'B a aa b c [a/]' '?list&delimiter=/'
    assert_list "$node" 'B a [a/ more]' '?list&delimiter=/&limit=3'
    next=$(jq -r .next body)
    assert_list "$node" 'aa b c []' "?list&delimiter=/&start=$next"
    assert_list "$node" 'a/1 a/10 a/2 []' 'a/?list&delimiter=/'
  done
  curl --silent -X DELETE http://127.0.0.3:7776/aa
  assert_list 2 'B a a/1 a/10 a/2 b c []' '?list'
}

@test "a listing is whole after a kill and after an orderly restart, and finds what came by hand meanwhile" {
  local node store
  start_cluster
  put_keys {1..20}
  kill_cluster
  start_cluster
  list 1 '?list' >status
  assert_equal 20 "$(jq '.values | length' body)"
  put_keys {21..30}
  for node in "${HOSTS[@]}"; do kill -TERM "$(node_pid "$node")"; done
  for node in "${HOSTS[@]}"; do
    eventually 10 node_is_gone "$node"
    wait "$(node_pid "$node")"
    for store in $(stores "$node"); do [ -e "$store/index/clean" ]; done
  done
  start_cluster
  list 2 '?list' >status
  assert_equal 30 "$(jq '.values | length' body)"
}

# bats test_tags=slow
@test "keys of all bytes and lengths are listed as they stand in a path" {
  start_cluster
  listing odd
}

@test "values that are no keys of this layout, and keys of other nodes, are not listed" {
  start_cluster
  put_keys a b
  on_all_copies has_value_files 2
  local file shard
  key=$(key_owned_by $((($(owner_of a) % 4) + 1)) foreign)
  for file in $(value_files a a); do
    shard=${file%/*}
    touch "$shard/%41" "$shard/.hidden" "$shard/x+" "$shard/%zz" "$shard/~" "$shard/$key"
    mkdir "$shard/empty+"
    # A value moved to another shard of its own node would be shown twice, or be shown though no GET finds it.
    cp "$file" "${shard%/*}/$(printf '%02x' $((16#${shard##*/} ^ 1)))/a"
  done
  # What was put there by hand is looked at when the index is made anew.
  for node in "${HOSTS[@]}"; do restart_without_index "$node"; done
  await_cluster
  assert_list 1 'a b []' '?list'
}

# restart_bound N: so that file permissions bind the node although it belongs to root, and it has to read all its files.
restart_bound() {
  restart_without_index "$1" setpriv --bounding-set=-dac_override,-dac_read_search
  await_cluster
}

# has_attention N TEXT: what the node tells its administrator has the text.
has_attention() { curl --silent "http://127.0.0.$1:7776/?status" | jq -r .attention | grep -qF -- "$2"; }

@test "a file that a node may not read is listed with the others, and named" {
  local file etag=null
  start_cluster
  put_keys {1..20}
  on_all_copies has_value_files 20
  file=$(value_file 7 7)
  node=$(owner_of 7)
  # The other copies have the checksum.
  if ((COPIES > 1)); then etag=xxh3-$(xxh128sum <value | cut -d ' ' -f 1); fi
  chmod 000 "$file"
  restart_bound "$node"
  for number in 1 2 3 4; do
    assert_equal 200 "$(list "$number" '?list')" || { cat body >&2; return 1; }
    assert_equal 20 "$(jq '.values | length' body)"
    assert_equal "6 $etag" "$(jq -r '.values[] | select(.key == "7") | "\(.size) \(.etag)"' body)"
    assert_equal null "$(jq .missing body)"
  done
  eventually 10 log_has "$node" "cannot be read: values/${file##*/values/} (openat: Permission denied)"
  has_attention "$node" "values/${file##*/values/}"
  run setpriv --bounding-set=-dac_override,-dac_read_search "$KVCTL" --config "$CLUSTER/node$node.conf" check
  assert_matches "unchecked: (/.*/)?values/${file##*/values/}: openat: Permission denied" "$output"
}

@test "a directory that a node may not read keeps the rest from nothing, and the page says what is missing" {
  local long directories node number shown=20 missing complaint
  long=$(printf 'k%.0s' {1..300})
  start_cluster
  put_keys {1..20} "$long"
  on_all_copies has_value_files 21
  node=$(owner_of "$long")
  missing="[\"node$node\"]"
  complaint="the listing is incomplete: node$node "
  # The other copies stand in.
  if ((COPIES > 1)); then shown=21 missing=null; fi
  chmod 000 "$(store_of "$long")"/values/*/k*+
  restart_bound "$node"
  for number in 1 2 3 4; do
    assert_equal 200 "$(list "$number" '?list')" || { cat body >&2; return 1; }
    assert_equal "$shown $missing" "$(jq '.values | length' body) $(jq -c .missing body)"
  done
  eventually 10 log_has "$node" "cannot be read: values/$(md5sum <<<"$long" | cut -c 1-2)/kkk"
  if ((COPIES > 1)); then
    mapfile -t directories < <(find_values -name 'k*+' -prune)
    chmod 000 "${directories[@]}"
    for number in "${HOSTS[@]}"; do restart_without_index "$number" setpriv --bounding-set=-dac_override,-dac_read_search; done
    complaint="node./.: 1 file or directory of values cannot be read"
    eventually 30 is_refused_with "$complaint"
  fi
  # What compares a listing with something else must not take the rest for all.
  run "$KVCTL" --config "$CLUSTER/node1.conf" ls
  assert_equal 4 "$status"
  assert_matches "$complaint" "$output"
  mkdir synced
  echo other >synced/other
  run "$KVCTL" --config "$CLUSTER/node1.conf" sync --delete kv: synced
  assert_equal 4 "$status"
  assert_equal other "$(ls synced)"
}

is_refused_with() { [[ $(list 1 '?list') == 503 && $(cat body) =~ $1 ]]; }

# bats test_tags=only:clusters
@test "a node that is down makes the listing fail with its name, never shorter, unless other copies stand in" {
  local down=(3)
  start_cluster
  put_keys {1..40}
  kill_node 3
  if ((COPIES > 1)); then
    for node in 1 2 4; do
      assert_equal '200 40 null' "$(list "$node" '?list') $(jq '.values | length' body) $(jq .missing body)"
    done
    down+=(4)
    kill_node 4
  fi
  for node in 1 2; do
    assert_equal 503 "$(list "$node" '?list')"
    assert_matches 'node[34](/1)? \(127\.0\.0\.[34]:7776\) cannot be reached' "$(cat body)"
    # Also where none of the keys that are asked for would be there.
    assert_equal 503 "$(list "$node" '?list&limit=1')"
  done
  # Unless the client accepts a partial list; then it is told which hosts' values may be missing.
  assert_equal 200 "$(list 1 '?list&partial=yes')"
  assert_equal "${down[*]/#/node}" "$(jq -r '.missing | map(split("/")[0]) | unique | join(" ")' body)"
  assert_equal "${down[*]/#/node}" "$(jq -r '.missing | map(select(contains("/") | not)) | join(" ")' body)"
  if ((COPIES == 1)); then (($(jq '.values | length' body) < 40)); fi
  start_node 3
  eventually 10 listed_again
  assert_equal 40 "$(jq '.values | length' body)"
}

listed_again() { [[ $(list 1 '?list') == 200 ]]; }

# bats test_tags=only:by-hand
@test "a node with another peer list makes the listing fail with its name" {
  # Without a layout: where there is one, the lists do not count.
  unfound_cluster
  configure 2 peers '[Peers]' node4=
  start_cluster
  assert_equal 421 "$(list 1 '?list')"
  assert_matches 'node1 and node2 have different peer lists' "$(cat body)"
}

# bats test_tags=slow
@test "while keys come, go and are replaced, those that stay are listed exactly once" {
  start_cluster
  listing churn 37
}

# bats test_tags=slow,only:readme
@test "many keys on eight disks, in order and complete, also while a host is down" {
  start_cluster
  mkdir tree
  (cd tree && PYTHONPATH=$HELPERS/load /usr/bin/python3 -B -c 'import keyspace; print(*keyspace.keys(1500))' | xargs touch)
  kvctl sync tree kv:
  listing complete 1500 700
  kill_node 3
  listing complete 1500 97
}

# keyspace.py places the files as for one copy.
# bats test_tags=slow,only:by-hand
@test "a million keys over four nodes, in order and complete, within 128 MiB" {
  local count=1000000 test=parts node peak
  if [[ -w /dev/shm ]]; then
    in_memory=$(mktemp -d /dev/shm/kvnode-list.XXXXXX)
    if setfattr -n user.kvnode -v x "$in_memory" 2>/dev/null; then
      CLUSTER=$in_memory
      write_configurations
    fi
  fi
  # On a disk to make them takes minutes.
  if [[ ${KVNODE_LONG:-} == 1 ]]; then test=complete; elif [[ $CLUSTER != "$in_memory" ]]; then count=200000; fi
  /usr/bin/python3 "$HELPERS/load/keyspace.py" "$CLUSTER" "$count"
  be_patient
  start_cluster
  # Until all have made their indexes, a listing is refused.
  eventually 150 curl --silent --fail --output /dev/null "$(url 1 '?list&limit=1')"
  listing "$test" "$count" 100000
  for node in "${NODES[@]}"; do
    peak=$(awk '$1 == "VmHWM:" { print $2 }' "/proc/$(node_pid "$node")/status")
    echo "node$node: $((peak >> 10)) MiB at most" >&2
    ((peak < 128 << 10))
  done
}
