# Node 2 has a cache, and node 1 owns the keys.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/layout
load ../helpers/lib/kvctl

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  prepare_test_cluster
  configure 2 cache '[Node]' Cache=8M
  # A host that takes longer to answer is not waited for, and the request is relayed.
  configure all patience '[Limits]' ConnectTimeout=30s
  random_file value 3000000
  key=$(key_owned_by 1 model)
}

teardown() {
  kill_cluster
  if mountpoint --quiet "$CLUSTER/node2"; then umount --lazy "$CLUSTER/node2"; fi
}

# ask N KEY CURL-ARGUMENT...
ask() { curl --silent --show-error --fail "${@:3}" "$(url "$1" "$2")"; }

# code N KEY CURL-ARGUMENT...
code() { curl --silent --output body --write-out '%{http_code}' "${@:3}" "$(url "$1" "$2")"; }

cached_count() { find "$CLUSTER/node2" -path '*/node2/cache/*' | wc -l; }

has_cached() { [[ $(cached_count) == "$1" ]]; }

has_hits() { eventually 10 has_metric 2 kvnode_cache_hits_total "$1"; }

# Owners tell which version counts once they have heard of each other.
start() {
  start_cluster
  eventually 60 is_settled 0 "${NODES[@]}"
  eventually 30 has_metric 2 kvnode_healthy 1
}

# warm KEY CURL-ARGUMENT...: stores the value and reads it twice.
warm() {
  ask 1 "$1" --upload-file value "${@:2}"
  ask 2 "$1" | cmp value
  ask 2 "$1" | cmp value
}

restart() {
  kill_node 2
  "$@"
  start_node 2
  eventually 30 has_metric 2 kvnode_healthy 1
}

has_loaded() { eventually 10 has_metric 2 kvnode_cache_bytes 3000000; }

flip() { printf 'not so' | dd of="$1" bs=1 seek="$2" conv=notrunc status=none; }

@test "a value is kept from the second request on, and then answered as its owner would" {
  local options
  start
  ask 1 "$key" --upload-file value --header 'Content-Type: text/x' --header 'Kvnode-Meta-A: b'
  get 2 "$key" | cmp value
  has_cached 0
  get 2 "$key" | cmp value
  has_cached 1
  get 2 "$key" | cmp value
  has_hits 1
  assert_metric 2 kvnode_cache_saved_bytes_total 3000000
  assert_metric 2 kvnode_cache_bytes 3000000
  assert_matches 'caches: 2.9 MiB, 1 hit, 2.9 MiB of transfers saved' "$(kvctl status)"
  for options in -i -I -r5-100000 -r-1 -r9000000- '-HIf-None-Match: *' '-HIf-Match: "x"'; do
    cmp <(curl -si "$options" "$(url 1 "$key")" | grep -av ^Date) <(curl -si "$options" "$(url 2 "$key")" | grep -av ^Date)
  done
  "$KVCTL" get "$key" --config "$CLUSTER/node2.conf" | cmp value
  has_hits 5
  for _ in 1 2 3; do get 3 "$key" | cmp value; done
  [ ! -e "$CLUSTER/node3/cache" ]
}

@test "a value that is stored anew is another version, even with the same bytes; a deleted one is gone" {
  start
  warm "$key"
  ask 1 "$key" --upload-file value --header 'Content-Type: text/new'
  assert_equal text/new "$(ask 2 "$key" --output /dev/null --write-out '%{content_type}')"
  random_file value 3000000
  warm "$key"
  del 1 "$key"
  assert_equal 404 "$(code 2 "$key")"
  has_hits 0
  eventually 30 has_cached 0
}

@test "without its owner a value is the same error as without a cache, unless any will do" {
  start
  warm "$key"
  kill_node 1
  assert_equal "$(get 3 "$key")" "$(get 2 "$key")"
  assert_equal 503 "$(code 2 "$key")"
  ask 2 "$key" --header 'Kvnode-Consistency: any' --dump-header fields | cmp value
  grep -q '^Age: ' fields
}

@test "values that are small, larger than the cache or say no-store are not kept" {
  local length
  start
  warm "$key" --header 'Cache-Control: private, no-store'
  has_cached 0
  for length in 65535 9000000; do
    random_file value "$length"
    warm "$key"
    has_cached 0
  done
}

@test "the value that was used least recently goes first, and all go with Cache=0" {
  start
  warm "$key"
  warm "$(key_owned_by 1 second)"
  ask 2 "$key" | cmp value
  warm "$(key_owned_by 1 third)"
  has_cached 2
  ask 2 "$key" | cmp value
  has_hits 2
  configure 2 cache '[Node]' Cache=0
  reload 2
  eventually 30 has_cached 0
}

# bats test_tags=slow
@test "the cache outlasts its node, and what is damaged or incomplete in it is thrown away" {
  start
  warm "$key"
  restart touch "$CLUSTER/node2/cache/100000-incomplete"
  has_loaded
  ask 2 "$key" | cmp value
  has_hits 1
  has_cached 1
  restart flip "$CLUSTER"/node2/cache/* 1000
  has_loaded
  ask 2 "$key" | cmp value
  assert_metric 2 kvnode_cache_damaged_values_total 1
  restart flip "$CLUSTER"/node2/cache/* 3000010
  ask 2 "$key" | cmp value
  has_hits 0
  rm -r "$CLUSTER/node2/cache"
  for _ in 1 2 3; do ask 2 "$key" | cmp value; done
  has_cached 1
}

# bats test_tags=slow
@test "a value that arrives with a wrong checksum is thrown away, and that is told" {
  start
  ask 1 "$key" --upload-file value
  ask 2 "$key" | cmp value
  flip "$(value_file "$key" "$key")" 1000
  run ! ask 2 "$key" --output /dev/null
  eventually 10 log_has 2 'arrived with a wrong checksum'
  assert_metric 2 kvnode_cache_damaged_values_total 1
  eventually 30 has_cached 0
}

@test "a cached value needs the same token" {
  start
  warm "$key"
  "$KVCTL" access-key new reader --allow read --file "$PWD/tokens" >token
  configure 2 access '[Access]' "Tokens=$PWD/tokens" Anonymous=none AllowedPeers=127.0.0.0/8
  restart true
  has_loaded
  assert_equal 401 "$(code 2 "$key")"
  ask 2 "$key" --oauth2-bearer "$(cat token)" | cmp value
  has_hits 1
}

@test "the cache gives way before a PUT is refused" {
  if ((EUID != 0)); then skip 'mounting needs root'; fi
  # The node replaces a copied index, whose varying size would then add to the room.
  rm -r "$CLUSTER/node2/index"
  truncate --size 64M image
  mkfs.ext4 -q -m 0 -d "$CLUSTER/node2" image
  mount -o loop image "$CLUSTER/node2"
  configure 2 reserve '[Node]' "MinFree=$(($(df --output=avail -B1 "$CLUSTER/node2" | tail -n 1) - 10000000))"
  start
  warm "$key"
  warm "$(key_owned_by 1 second)"
  random_file own 5000000
  assert_equal 201 "$(code 2 "$(key_owned_by 2 first)" --upload-file own)"
  has_cached 1
  random_file own 6000000
  assert_equal 507 "$(code 2 "$(key_owned_by 2 second)" --upload-file own)"
  # It would not have fitted without the cache either.
  has_cached 1
  # The index takes up to a megabyte of the room.
  random_file own 2500000
  assert_equal 201 "$(code 2 "$(key_owned_by 2 second)" --upload-file own)"
  has_cached 0
  ask 2 "$key" | cmp value
}

@test "the cache also gives way if the disk has no inode left" {
  local name number=0
  if ((EUID != 0)); then skip 'mounting needs root'; fi
  truncate --size 64M image
  mkfs.ext4 -q -m 0 -N 400 -d "$CLUSTER/node2" image
  mount -o loop image "$CLUSTER/node2"
  configure 2 reserve '[Node]' MinFree=1M Cache=16M
  start
  # The node's probe takes an inode for a moment, and may leave one free: the three PUTs at the end need more than that.
  for name in a b c d e; do warm "$(key_owned_by 1 "$name")"; done
  has_cached 5
  while : 2>/dev/null >"$CLUSTER/node2/filler$number"; do number=$((number + 1)); done
  for name in a b c; do assert_equal 201 "$(code 2 "$(key_owned_by 2 "$name")" --upload-file value)"; done
  has_cached 0
}

# bats test_tags=slow
@test "a host that gets weight=0 hands its values over, relays and caches; no listing needs it" {
  local node own
  start
  own=$(key_owned_by 2 own)
  ask 2 "$own" --upload-file value
  configure all readers "$(snippet docs/cache.md 'On every host' | sed 's/^gpu1=[^ ]*/node2=127.0.0.2/')"
  configure 2 cache "$(snippet docs/cache.md 'On a host whose')"
  for node in "${NODES[@]}"; do reload "$node"; done
  eventually 150 is_settled 1 "${NODES[@]}"
  eventually 30 has_metric 2 kvnode_store_values 0
  for _ in 1 2 3; do ask 2 "$own" | cmp value; done
  has_hits 1
  ask 2 "$key" --upload-file value
  assert_equal 2 "$(ask 2 '?list' | jq '.keys | length')"
  kvctl status --wait
  kill_node 2
  assert_equal 2 "$(ask 1 '?list' | jq '.keys | length')"
}

# bats test_tags=slow
@test "a cached file that the disk fails to remove is removed once the disk works" {
  start
  warm "$key"
  eventually 10 has_cached 1
  inject 2 unlinkat:error=EIO "$CLUSTER/node2/cache"
  ask 1 "$key" -X DELETE
  assert_equal 404 "$(code 2 "$key")"
  eventually 30 has_injected 1
  end_injection
  eventually 30 has_cached 0
}
