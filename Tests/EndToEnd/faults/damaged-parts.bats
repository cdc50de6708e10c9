# Values in parts that lose a part or their attributes: what reports it, and what stores them again.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/layout
load ../helpers/lib/parts
load ../helpers/lib/kvctl
load ../helpers/lib/setups

setup() {
  enter_test
  export XDG_CACHE_HOME=$PWD/cache
  prepare_cluster usual
  configure all parts '[Cluster]' SplitAbove=64M PartRetention=1s
}

# With disks, only a running cluster knows the owners.
start_with_film() {
  start_cluster
  make_film
}

make_film() {
  key=$(key_owned_by 1 films/film)
  mkdir source
  film=source/${key#films/}
  yes "$key" | head -c $((PART_BYTES + 1000)) >"$film"
}

teardown() { remove_cluster; }

store_film() {
  curl --silent --show-error --fail --upload-file "$film" "$(url 2 "$key")"
  on_all_copies has_part_files $((2 * COPIES))
}

# The copies of the part of 1000 bytes.
last_part() { part_files | xargs ls -S | tail -n "$COPIES" | sort; }

# Removes all copies of a part. By hand, that part is not on the host of the list.
lose_part() {
  if [[ $SETUP == by-hand ]]; then choose_part && rm "$part"; else last_part | xargs rm; fi
}

# Sets `part` to the file of a part that is not on the host of the list, and `host` to its node. No host gets both parts.
choose_part() {
  part=$(part_files | grep -v /node1/ | head -n 1)
  host=$(host_of "$part")
}

# on N ARGUMENT...: kvctl on the host of node N.
on() { "$KVCTL" "${@:2}" --config "$CLUSTER/node$1.conf"; }

# quarantine FILE...: the files rot, and checks find them.
quarantine() {
  local file
  for file; do printf rot | dd of="$file" bs=1 seek=500 conv=notrunc status=none; done
  for file; do ends_with 3 on "$(host_of "$file")" check --repair; done
}

# quarantine_value KEY FILE: all its copies, which have those bytes.
quarantine_value() {
  local copies
  on_all_copies has_all_copies "$1" "${1/\//%2F}" "$2"
  mapfile -t copies < <(value_files "$1" "${1/\//%2F}")
  quarantine "${copies[@]}"
}

# is_listed_as_damaged true|false KEY
is_listed_as_damaged() {
  [[ $(curl --silent --fail "$(url 3 "$2?list")" | jq '.values[0].damaged == true') == "$1" ]]
}

is_mended() {
  gives 3 "$key" "$film"
  is_listed_as_damaged false "$key"
  eventually 20 has_metric 1 kvnode_incomplete_values 0
  kvctl check
}

# bats test_tags=only:clusters
@test "a check finds a list that lacks a part, listings and status report it, and sync stores the value again" {
  start_with_film
  store_film
  kvctl check
  lose_part
  ends_with 3 kvctl check
  assert_matches "(^|"$'\n'")damaged: ([^ ]*/kvnode/)?values/../films%2F[^ ]* \(key $key\): its part at byte [0-9]+ is missing or damaged" "$output"
  ends_with 1 kvctl status
  assert_matches 'node1: (disk [12]: )?1 value in parts lacks a part' "$output"
  ends_with 0 kvctl ls -l films/
  assert_matches "^ +0!  [^ ]+  $key$" "$output"
  assert_matches '1 value is damaged' "$stderr"
  kvctl sync source kv:films
  is_mended
  kvctl status
}

# bats test_tags=only:readme
@test "a part that has lost a copy, or whose copy rots, is served from the others, and the rotten copy is mended" {
  local copies node
  start_with_film
  store_film
  mapfile -t copies < <(last_part)
  quarantine "${copies[0]}"
  gives "$(host_of "${copies[0]}")" "$key" "$film"
  eventually 60 cmp "${copies[0]}" "${copies[1]}"
  rm "${copies[1]}"
  for node in "${HOSTS[@]}"; do gives "$node" "$key" "$film"; done
  is_listed_as_damaged false "$key"
}

# bats test_tags=slow,only:by-hand
@test "a part that was lost with a disk is noticed without a check, and put -r stores the value again" {
  start_with_film
  store_film
  choose_part
  kill_node "$host"
  # What cannot be asked for is not damaged.
  ends_with 0 kvctl check
  assert_matches 'the parts of 1 value are not verified: not all hosts answer' "$stderr"
  rm "$part"
  start_node "$host"
  eventually 30 is_listed_as_damaged true "$key"
  kill_node 1
  ends_with 0 kvctl check
  assert_matches 'the parts of 1 value are not verified: no node serves' "$stderr"
  start_node 1
  eventually 30 is_listed_as_damaged true "$key"
  kvctl put -r source films
  is_mended
}

# bats test_tags=slow,only:clusters
@test "a GET that finds a part missing has the value marked" {
  start_with_film
  store_film
  # The passes after the start are over.
  kvctl check
  last_part | xargs rm
  run ! gives 3 "$key" "$film"
  eventually 30 is_listed_as_damaged true "$key"
}

# bats test_tags=slow,only:clusters
@test "adopt stores a value again that lacks a part or was quarantined, and no other in its place unless it is told to" {
  local same other
  start_with_film
  same=$(key_owned_by 2 films/same) other=$(key_owned_by 1 films/other)
  random_file "source/${same#films/}" 2000
  random_file newer 2000
  store_film
  kvctl adopt source films
  put 1 "$other" newer
  lose_part
  quarantine_value "$same" "source/${same#films/}"
  quarantine_value "$other" newer
  is_listed_as_damaged true "$same"
  echo older >"source/${other#films/}"
  ends_with 5 kvctl adopt source films
  assert_matches "'$other': the cluster has a damaged value that may be another" "$stderr"
  gives 3 "$same" "source/${same#films/}"
  kvctl adopt --replace "$other"
  gives 3 "$other" "source/${other#films/}"
  is_mended
}

@test "adopt stores a file as it is, also if it looks like a packed value or a list of parts" {
  local name packed
  start_with_film
  packed=$(key_owned_by 1 packed)
  put 1 "$packed" <(head -c 100000 "$film")
  kvctl compress --older-than 0
  mkdir files
  for name in "$(key_owned_by 1 kept/packed)" "$(key_owned_by 2 kept/packed)"; do
    cp "$(value_file "$packed" "$packed")" "files/${name#kept/}"
    (($(stat -c %s "files/${name#kept/}") < 100000))
  done
  printf 'kvnode parts 1 %024d\n%012d 5 %032d\n' 1 2 3 >files/list
  kvctl adopt files kept
  for name in files/*; do gives 3 "kept/${name#files/}" "$name"; done
}

# leaves N: node N is taken from the list, and its values move to the others.
leaves() {
  local version node others=()
  version=$(status 1 layout)
  for node in "${NODES[@]}"; do
    if ((node != $1)); then others+=("$node"); fi
  done
  for node in "${NODES[@]}"; do
    list_copies "$node" 1 "${others[@]}"
    reload "$node"
  done
  eventually 60 is_settled "$version" "${others[@]}"
}

# bats test_tags=only:by-hand
@test "a quarantined part has its value marked, and does not keep its host from leaving" {
  start_with_film
  store_film
  kvctl check
  choose_part
  quarantine "$part"
  is_listed_as_damaged true "$key"
  leaves "$host"
  eventually 30 is_listed_as_damaged true "$key"
  [[ -n $(find "$CLUSTER/node$host/quarantine" -size +0) ]]
}

# bats test_tags=slow,only:by-hand
@test "nor does the mark of a deleted value's part, or of an upload's record, whose file is gone from quarantine" {
  local record
  start_with_film
  store_film
  choose_part
  http -X POST -H 'Upload-Complete: ?0' --data-binary unfinished "$(url 1 "$(key_owned_by "$host" upload)")"
  record=$(find "$CLUSTER/node$host/values" -name '*%2Fopen%2F*')
  kill_node "$host"
  echo rot >>"$record"
  quarantine "$part"
  rm "$CLUSTER/node$host"/quarantine/*
  del 1 "$key"
  start_node "$host"
  leaves "$host"
  has_no_records
}

# bats test_tags=slow,only:clusters
@test "with three copies a part stays while a host that is down may have the last intact copy" {
  local node files last COPIES=3
  if [[ $SETUP == readme ]]; then
    start_cluster
  else
    HOSTS=(1 2 3)
    rm -rf "$CLUSTER"/node?
    for node in 1 2 3; do list_copies "$node" 3 1 2 3; done
    for node in 1 2 3; do launch_node "$node"; done
    eventually 120 is_settled 0 1 2 3
  fi
  make_film
  store_film
  kill_cluster
  mapfile -t files < <(last_part)
  last=$(host_of "${files[2]}")
  quarantine "${files[@]:0:2}"
  for node in "${HOSTS[@]}"; do
    if ((node != last)); then start_node "$node"; fi
  done
  # A node that keeps the part says nothing. By then it has had several turns.
  eventually 30 has_run_for "$(host_of "${files[1]}")" 12
  start_node "$last"
  eventually 120 has_part_files 6
  gives 1 "$key" "$film"
  on "$(host_of "${files[1]}")" check
}

has_run_for() { (($(status "$1" uptime) >= $2)); }

# lose_attributes N: its data directory is replaced by a copy without extended attributes.
lose_attributes() {
  kill_node "$1"
  rsync -a "$CLUSTER/node$1/" copy/
  rm -r "$CLUSTER/node$1"
  mv copy "$CLUSTER/node$1"
  start_node "$1"
}

# Returns once the hosts have swept what no value needs.
await_sweep() {
  local before
  before=$(part_files | wc -l)
  curl --silent --show-error --fail --upload-file "$film" "$(url 2 decoy)"
  del 2 decoy
  eventually 30 has_part_files "$before"
}

# bats test_tags=only:by-hand
@test "a value in parts is served from directories that were copied without attributes, and keeps its parts" {
  configure 4 cache '[Node]' Cache=100M
  start_with_film
  store_film
  lose_attributes 1
  assert_equal "200 $((PART_BYTES + 1000)) " "$(http --head "$(url 2 "$key")") $(field Content-Length) $(field ETag)"
  gives 2 "$key" "$film"
  # A host with a cache has the owner record a checksum of the list, as a move does.
  gives 4 "$key" "$film"
  getfattr --absolute-names -n user.kvnode "$(value_file "$key" "${key/\//%2F}")"
  await_sweep
  choose_part
  lose_attributes "$host"
  kvctl get "$key" | cmp - "$film"
  assert_equal $((PART_BYTES + 1000)) "$(curl --silent "$(url 3 'films/?list')" | jq '.values[0].size')"
  kvctl check
}

# bats test_tags=slow,only:by-hand
@test "parts stay if an earlier release has taken their list for a client's value" {
  start_with_film
  store_film
  kill_node 1
  setfattr -x user.kvnode.type "$(value_file "$key" "${key/\//%2F}")"
  start_node 1
  await_sweep
  has_part_files 2
  del 1 "$key"
  eventually 30 has_part_files 0
}

# bats test_tags=only:by-hand
@test "a condition is not judged while the disk fails to read the list" {
  start_with_film
  assert_equal 201 "$(http --upload-file "$film" "$(url 2 "$key")")"
  tag=$(field ETag)
  inject 1 fgetxattr:error=EIO
  # A node remembers the attributes of a file until its inode changes.
  find "$CLUSTER/node1/values" -type f -exec chmod u+r {} +
  assert_equal 500 "$(http -H "If-Match: $tag" --upload-file "$film" "$(url 2 "$key")")"
  assert_equal none "$(field Kvnode-Outcome)"
  end_injection
  assert_equal 204 "$(http -H "If-Match: $tag" --upload-file "$film" "$(url 2 "$key")")"
}
