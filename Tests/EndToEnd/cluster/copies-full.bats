# Hosts whose disks are full, in a cluster with three copies.

# shellcheck disable=SC2030,SC2031,SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/layout

KVCTL=${KVCTL:-${KVNODE%/*}/kvctl}

setup() {
  if ((EUID != 0)); then skip 'mounting needs root'; fi
  prepare_test_cluster
  cd "$BATS_TEST_TMPDIR" || return
  rm -rf "$CLUSTER"/node?
  be_patient
  configure all reserve '[Node]' MinFree=2M
  random_file value 500000
}

teardown() {
  local node
  kill_cluster
  for node in "${NODES[@]}"; do if mountpoint -q "$CLUSTER/node$node"; then umount --lazy "$CLUSTER/node$node"; fi; done
}

# give_disk N MIB
give_disk() {
  truncate -s "${2}M" "image$1"
  mkfs.ext4 -q -F -m 0 -b 4096 -N 2048 -J size=4 "image$1"
  mkdir "$CLUSTER/node$1"
  mount -o loop "image$1" "$CLUSTER/node$1"
}

# found COPIES N...
found() {
  local node
  for node in "${@:2}"; do
    list_copies "$node" "$@"
    start_node "$node"
  done
  eventually 60 is_settled 0 "${@:2}"
}

# ask N METHOD KEY CURL-ARGUMENT...: prints the status.
ask() { curl --silent --output answer --write-out '%{http_code}' --request "$2" "${@:4}" "$(url "$1" "$3")"; }

# fill N COUNT: stores key1, key2, … through that node, and sets `stored` to those that were acknowledged.
fill() {
  local number
  stored=()
  for ((number = 1; number <= $2; number++)); do
    if [[ $(ask "$1" PUT "key$number" --upload-file value) == 201 ]]; then stored+=("key$number"); fi
  done
}

# serves_all N
serves_all() {
  local key
  for key in "${stored[@]}"; do
    assert_equal "$key 200" "$key $(ask "$1" GET "$key")"
    cmp answer value
  done
}

copies_on() { find "$CLUSTER/node$1/values" -name 'key*' -size +0 | wc -l; }

# reports_lack N COUNT
reports_lack() { told "$1" | jq -e --argjson count "$2" '."problem.0.code" == "disk_full" and ."problem.0.count" == $count' >/dev/null; }

has_copies() { (($(copies_on "$1") == $2)); }

@test "with one host full and another down, every acknowledged value can be read and deleted, and the lack is reported" {
  give_disk 1 16
  found 3 1 2 3
  # The large disks do not count.
  (($(status 1 room) < 16000000 && $(status 2 room) > 16000000))
  fill 3 30
  assert_equal 30 "${#stored[@]}"
  eventually 60 reports_lack 1 $((30 - $(copies_on 1)))
  assert_matches '^no space: ' "$(status 1 health)"
  run -1 "$KVCTL" status --node 127.0.0.2
  kill_node 2
  serves_all 3
  serves_all 1
  assert_equal 30 "$(curl --silent --fail "$(url 3 'key?list&format=lines')" | grep -c '^[^e].*key')"
  assert_matches '^50[37]$' "$(ask 3 PUT other --upload-file value)"
  # What records a missed value is no damage.
  "$KVCTL" check --config "$CLUSTER/node1.conf"
  for key in "${stored[@]:0:27}"; do assert_equal 204 "$(ask 1 DELETE "$key")"; done
  assert_equal 404 "$(ask 3 GET key27)"
  start_node 2
  eventually 90 has_copies 1 3
  eventually 60 has_status 1 health ok
  kill_node 3
  stored=("${stored[@]:27}")
  serves_all 1
}

@test "a value that a full host has in an earlier version is read and listed in its new one" {
  found 3 1 2 3
  assert_equal 201 "$(ask 3 PUT key1 --data old)"
  eventually 30 has_copies 1 1
  configure 1 zz-full '[Node]' MinFree=99%
  kill_node 1
  start_node 1
  assert_matches '^20[04]$' "$(ask 3 PUT key1 --upload-file value)"
  kill_node 2
  assert_equal 200 "$(ask 3 GET 'key?list')"
  assert_equal '[["key1",null]]' "$(jq -c '[.values[] | [.key, .undecided]]' answer)"
  stored=(key1)
  serves_all 1
  serves_all 3
}

# begin_join COPIES: adds node4 to the first three.
begin_join() {
  local node
  for node in "${NODES[@]}"; do list_copies "$node" "$1" "${NODES[@]}"; done
  start_node 4
  for node in 1 2 3; do reload "$node"; done
}

# join COPIES: the same, and waits until all has moved.
join() {
  local version
  version=$(status 1 layout)
  begin_join "$1"
  eventually 300 is_settled "$version" "${NODES[@]}"
}

is_blocked() { [[ $(status 1 progress) == *'no space: node4 '* ]]; }

@test "with one copy, all values can be read while a change waits for a new host that has become full" {
  give_disk 4 48
  fallocate --length 36M "$CLUSTER/node4/ballast"
  found 1 1 2 3
  fill 1 100
  begin_join 1
  serves_all 1
  eventually 120 is_blocked
  serves_all 4
  rm "$CLUSTER/node4/ballast"
  eventually 300 is_settled 1 "${NODES[@]}"
  serves_all 4
  assert_equal "" "$(find "$CLUSTER"/node? -path '*/aside/*' -type f)"
}

@test "an empty host is added to a full cluster, in which values must also move between the full hosts" {
  for node in 1 2 3; do give_disk "$node" 24; done
  found 1 1 2 3
  fill 1 150
  ((${#stored[@]} < 120))
  join 1
  serves_all 4
}

# bats test_tags=slow
@test "the same with three copies, of which the smallest host has missed some" {
  give_disk 1 20
  for node in 2 3; do give_disk "$node" 28; done
  found 3 1 2 3
  fill 2 60
  ((${#stored[@]} < 60 && $(copies_on 1) < ${#stored[@]}))
  join 3
  serves_all 4
  kill_node 2
  serves_all 4
}
