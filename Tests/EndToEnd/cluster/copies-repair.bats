# Copies come back by themselves: the owners of a key end with the very same files, whichever of them was away or damaged, and
# what was deleted leaves nothing.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/layout

KVCTL=${KVCTL:-${KVNODE%/*}/kvctl}

# Three new hosts, each of which has all values.
setup() {
  prepare_test_cluster
  rm -rf "$CLUSTER"/node?
  be_patient
  local node
  for node in 1 2 3; do
    sed -i "/^node4=/d; 1i [Cluster]\nReplicas=3\n" "$CLUSTER/node$node.conf"
    launch_node "$node"
  done
  for node in 1 2 3; do await_node "$node"; done
  eventually 30 is_founded
}

teardown() {
  kill_cluster
}

is_founded() {
  local node
  for node in 1 2 3; do [[ $(status "$node" layout) == 1 ]] || return 1; done
}

tree() { "$HELPERS/lib/tree.py" "$CLUSTER/node$1"; }

# hold_the_same [COUNT]: all hosts have the same files, so many.
hold_the_same() {
  local first
  first=$(tree 1)
  [[ $first == "$(tree 2)" && $first == "$(tree 3)" && (-z ${1-} || $(grep -c . <<<"$first") == "$1") ]]
}

# put_key N KEY BYTES: some value, through node N.
put_key() {
  head -c "$3" /dev/urandom |
    curl --silent --fail --output /dev/null --upload-file - "http://$(node_address "$1"):$PORT/$2"
}

delete_key() { curl --silent --fail --request DELETE "http://$(node_address "$1"):$PORT/$2"; }

# put_keys N FROM TO BYTES
put_keys() {
  local number
  for ((number = $2; number <= $3; number++)); do put_key "$1" "key$number" "$4" || return 1; done
}

delete_keys() {
  local number
  for ((number = $2; number <= $3; number++)); do delete_key "$1" "key$number" || return 1; done
}

# deletions_on N: how many files on node N say that something was deleted.
deletions_on() { find "$CLUSTER/node$1/values" -type f -size 0 | wc -l; }

has_deletions() { [[ $(deletions_on "$1") == "$2" ]]; }

no_deletions() { has_deletions 1 0 && has_deletions 2 0 && has_deletions 3 0; }

# file_of N KEY: where its value lies on node N.
file_of() { find "$CLUSTER/node$1/values" -name "$2"; }

# has_compared N: since its start. It does so once more for each host that was not there yet.
has_compared() { (($(metric "$1" kvnode_comparisons_total) >= 1)); }

status_text() { "$KVCTL" --config "$CLUSTER/node1.conf" status; }

status_has() { status_text | grep -qE -- "$1"; }

@test "a host that was down while values came, changed and went ends with the very files of the others" {
  put_keys 1 1 40 3000
  eventually 30 hold_the_same 40
  kill_node 3
  put_keys 1 21 60 70000
  put_keys 2 30 35 0
  delete_keys 2 1 10
  # It is known that copies are missing, and since when.
  eventually 30 status_has '^copies: node1: [0-9]+ keys may have fewer copies than they should, for [0-9]+ s'
  (($(metric 1 kvnode_keys_behind) > 0))
  start_node 3
  eventually 60 hold_the_same
  eventually 30 has_nothing_to_repair 1 2 3
  (($(metric 3 kvnode_repaired_values_total) >= 40 && $(metric 3 kvnode_repaired_bytes_total) >= 2000000))
  eventually 30 log_has 3 'copies were compared with other hosts'
  # What was deleted leaves nothing once all know of it; a value of no bytes stays.
  eventually 90 hold_the_same 50
}

# bats test_tags=slow
@test "a host that is killed again and again amid repair gets there, while others write" {
  put_keys 1 1 60 2000
  kill_node 2
  put_keys 1 41 400 20000
  delete_keys 3 1 40
  local before=60 writer
  # At full speed the repair could be over before the last kill.
  configure 2 pace '[Limits]' MoveRate=1M
  for _ in 1 2 3; do
    start_node 2
    # Once something has come.
    eventually 30 has_more_files 2 "$before"
    kill_node 2
    before=$(find "$CLUSTER/node2/values" -type f | wc -l)
  done
  rm "$CLUSTER/node2.conf.d/pace.conf"
  start_node 2
  put_keys 3 300 360 5000 &
  writer=$!
  delete_keys 2 100 140
  wait "$writer"
  eventually 120 no_deletions
  eventually 60 hold_the_same 319
}

has_more_files() { (($(find "$CLUSTER/node$1/values" -type f | wc -l) != $2)); }

# bats test_tags=slow
@test "a value that a check finds damaged, and one that was cut off, are replaced by another owner's copies" {
  put_keys 1 1 3 500000
  eventually 30 hold_the_same 3
  # It is the check that is to find it.
  eventually 30 has_compared 2
  local before
  before=$(tree 1)
  printf X | dd status=none conv=notrunc bs=1 seek=1000 of="$(file_of 2 key1)"
  if cmp -s "$(file_of 2 key1)" "$(file_of 1 key1)"; then
    printf Y | dd status=none conv=notrunc bs=1 seek=1000 of="$(file_of 2 key1)"
  fi
  run "$KVCTL" --config "$CLUSTER/node2.conf" check --repair
  ((status == 3)) || return 1
  eventually 30 hold_the_same 3
  assert_equal "$before" "$(tree 2)"
  eventually 30 has_status 2 quarantined null
  assert_equal '' "$(ls "$CLUSTER/node2/quarantine")"
  eventually 30 has_metric 2 kvnode_quarantined_files 0
  has_status 2 attention null
  assert_equal 1 "$(grep -c "a damaged value was replaced by another owner's copy" "$CLUSTER/node2.log")"
  # A client that reads the damaged value gets it whole, and the read triggers the repair.
  truncate -s 1000 "$(file_of 3 key2)"
  curl --silent --fail "http://$(node_address 3):$PORT/key2" | cmp - "$(file_of 1 key2)"
  eventually 30 hold_the_same 3
  assert_equal "$before" "$(tree 3)"
}

# put_full KEY: a value with as many fields as are kept.
put_full() {
  head -c 200000 /dev/urandom | curl --silent --fail --output /dev/null --upload-file - \
    --header "Kvnode-Meta-A: $(printf 'x%.0s' {1..3950})" "http://$(node_address 1):$PORT/$1"
}

# ext4 has one block for all attributes of a file, which then has no room for the key.
@test "a damaged value is replaced however long its key is and whatever is kept with it" {
  local before short long path
  short=$(printf 's%.0s' {1..150})
  long=$(printf 'l%.0s' {1..1000})
  put_full "$short"
  put_full "$long"
  eventually 30 hold_the_same 2
  # A comparison would mend them before the check finds them.
  eventually 30 has_compared 2
  before=$(tree 1)
  while read -r path; do truncate -s 1000 "$path"; done < <(find "$CLUSTER/node2/values" -type f)
  run "$KVCTL" --config "$CLUSTER/node2.conf" check --repair
  ((status == 3)) || return 1
  eventually 30 hold_the_same 2
  assert_equal "$before" "$(tree 2)"
  eventually 30 has_status 2 quarantined null
  assert_equal '' "$(ls "$CLUSTER/node2/quarantine")"
  if log_has 2 key=unknown; then return 1; fi
}

# bats test_tags=slow
@test "damage is found by comparing after a start, and mended while another owner is down" {
  put_keys 1 1 2 5000
  eventually 30 hold_the_same 2
  local before
  before=$(tree 1)
  kill_node 1
  kill_node 2
  truncate -s 10 "$(file_of 2 key2)"
  # A start reads no file that its index has.
  rm -r "$CLUSTER/node2/index"
  start_node 2
  eventually 60 mended 2 "$before"
}

mended() { [[ $(tree "$1") == "$2" ]]; }

# bats test_tags=slow
@test "what all hosts hold as deleted is forgotten by all, and what is put again stays" {
  put_keys 1 1 20 1000
  delete_keys 2 1 20
  put_keys 3 11 20 1000
  eventually 90 no_deletions
  eventually 30 hold_the_same 10
  local node
  for node in 1 2 3; do
    assert_equal "ERROR: GET key1: no such key" "$(get "$node" key1)"
    get "$node" key15 | cmp - "$(file_of 1 key15)"
  done
  eventually 30 have_forgotten 10
}

# have_forgotten COUNT: a deletion is counted when all have said that its file is gone.
have_forgotten() {
  (($(metric 1 kvnode_forgotten_deletions_total) + $(metric 2 kvnode_forgotten_deletions_total) +
    $(metric 3 kvnode_forgotten_deletions_total) >= $1))
}

# was_deleted_before N SECONDS: the files on node N that say that something was deleted are so old.
was_deleted_before() {
  local newest
  newest=$(find "$CLUSTER/node$1/values" -type f -size 0 -printf '%C@\n' | sort -n | tail -n 1)
  (($(date +%s) - ${newest%.*} > $2))
}

# bats test_tags=slow
@test "a host that was away while values were deleted keeps the others from forgetting that, and brings none back" {
  put_keys 1 1 10 1000
  eventually 30 hold_the_same 10
  kill_node 3
  delete_keys 1 1 10
  # Until then they would have forgotten it, if the third were there.
  eventually 90 was_deleted_before 1 40
  has_deletions 1 10
  has_deletions 2 10
  start_node 3
  eventually 60 no_deletions
  eventually 30 hold_the_same 0
  local node
  for node in 1 2 3; do assert_equal "ERROR: GET key1: no such key" "$(get "$node" key1)"; done
  # Nor does a start bring anything back.
  for node in 1 2 3; do kill_node "$node"; done
  for node in 1 2 3; do launch_node "$node"; done
  for node in 1 2 3; do await_node "$node"; done
  for node in 1 2 3; do eventually 30 has_compared "$node"; done
  hold_the_same 0
}
