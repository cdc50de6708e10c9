# A disk of the README's cluster is full, read-only, failing, hanging or rotten. Clients notice nothing, the status names the disk,
# and it gets what it has missed once it works again.

# bats file_tags=only:readme

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/kvctl
load ../helpers/lib/s3
load ../helpers/lib/setups

# Sets `name`, `disk` and `file` to the name and the mount point of the key's first disk, which is node 2's, and to its copy.
setup() {
  enter_test
  prepare_cluster usual
  start_cluster
  key=$(key_owned_by 2 key)
  name=$(disks_of "$key" | sed -n 1p)
  disk=$CLUSTER/mnt/${name/\///disk}
  file=$(value_file "$key" "$key")
  store 1 300000
  on_all_copies has_all_copies "$key" "$key" value
}

teardown() {
  # A process that waits for a frozen disk cannot be killed.
  if [[ ${freezer-} ]]; then thaw; fi
  remove_cluster
}

# store N BYTES: replaces the value through node N.
store() {
  random_file value "$2"
  assert_equal "$key" "$(put "$1" "$key" value "$2")"
}

all_give_value() {
  local node
  for node in "${HOSTS[@]}"; do curl --silent --show-error --fail --max-time 200 "$(url "$node" "$key")" | cmp - value; done
}

# Through each host. A small value travels with its vote, and a large one before it.
all_requests_work() {
  local node
  all_give_value
  for node in "${HOSTS[@]}"; do
    assert_equal '' "$(del "$node" "$key")"
    assert_equal "ERROR: GET $key: no such key" "$(get 2 "$key")"
    store "$node" 100
    get 2 "$key" | cmp - value
    store "$node" 3000000
    all_give_value
  done
}

is_reported_as() {
  eventually 60 disk_is "$name" "$1"
  eventually 60 status_names_disk
}

status_names_disk() {
  local report
  ! report=$(kvctl status) && [[ $report == *"node2: disk ${name#*/} "* || $report == *"$name"* ]]
}

recovers() {
  eventually 60 disk_is "$name" ok
  on_all_copies has_all_copies "$key" "$key" value
  all_give_value
  eventually 60 kvctl status
}

# fill MOUNT-POINT: to its last block. The image stays sparse.
fill() {
  local size
  for size in 16G 1M 4K; do fallocate --length $size "$1/filler$size" 2>/dev/null || true; done
  (($(stat --file-system --format %a "$1") < 256))
}

is_detached() { [[ -z $(losetup --associated "$disk.img") ]]; }

# The node has let go of a failed disk, or umount would fail.
mount_again() {
  eventually 60 umount "$disk"
  eventually 20 is_detached
  fsck.ext4 -p "$disk.img" || (($? == 1))
  mount_image "$disk"
  # Otherwise it is tried again only each minute.
  reload_and_wait 2
}

thaw() {
  kill "$freezer"
  wait "$freezer"
  freezer=
}

@test "a full disk: all requests work, and it gets its copy when it has room" {
  fill "$disk"
  all_requests_work
  eventually 60 disk_is "$name" full
  run ! cmp --silent "$file" value
  rm "$disk"/filler*
  recovers
}

# bats test_tags=slow
@test "all disks full: a PUT is refused with 507 and changes nothing, GET and DEL work" {
  local each node
  for each in "$CLUSTER"/mnt/node?/disk?; do fill "$each"; done
  random_file other 3000000
  for node in "${HOSTS[@]}"; do
    assert_equal 507 "$(curl --silent --output answer --write-out '%{http_code}' --upload-file other "$(url "$node" "$key")")"
    assert_matches "^ERROR: PUT $key: .*no space" "$(put "$node" "$key" other)"
  done
  all_give_value
  assert_equal '' "$(del 1 "$key")"
  assert_equal "ERROR: GET $key: no such key" "$(get 2 "$key")"
  rm "$CLUSTER"/mnt/node?/disk?/filler*
  eventually 30 store 1 3000000
  recovers
}

# bats test_tags=slow
@test "a disk that has become read-only by an error: all requests work, and a new mount cures it" {
  mount -o remount,abort "$disk"
  all_requests_work
  is_reported_as failed
  mount_again
  recovers
}

# bats test_tags=smoke
@test "a disk that fails every call: all requests work, and a new mount cures it" {
  "$HELPERS/fakes/cut_disk.py" "$disk"
  all_requests_work
  is_reported_as failed
  mount_again
  recovers
}

# bats test_tags=slow
@test "a disk that hangs: all requests work, and it is used again when it answers" {
  setpriv --pdeathsig TERM /usr/bin/python3 "$HELPERS/fakes/freeze.py" "$disk" "$PWD/frozen" 3>&- </dev/null &
  freezer=$!
  eventually 10 test -e frozen
  all_requests_work
  is_reported_as hanging
  all_requests_work
  thaw
  recovers
}

@test "a copy that cannot be read: another owner sends the value" {
  inject 2 sendfile,pread64,preadv2,splice:error=EIO "$file"
  all_give_value
  has_injected 1
}

@test "a copy that was cut short, grew or has a flipped bit is not served after a check, and is mended" {
  local size
  for size in 299999 300001 0; do
    truncate --size $size "$file"
    all_give_value
    on_all_copies has_all_copies "$key" "$key" value
  done
  dd if=value bs=1 skip=123456 count=1 status=none | tr '\000-\377' '\001-\377\000' | dd of="$file" bs=1 seek=123456 conv=notrunc status=none
  run -3 "$KVCTL" check --repair --config "$CLUSTER/node2.conf"
  assert_matches "damaged: .*values/../$key \\(key $key\\): " "$output"
  all_give_value
  recovers
  "$KVCTL" check --config "$CLUSTER/node2.conf"
}

has_acknowledged() { (($(wc -l <acknowledged) >= $1)); }

await_more_versions() { eventually 200 has_acknowledged $(($(wc -l <acknowledged) + 30)); }

has_three_copies_of_all() {
  find "$CLUSTER"/mnt/node?/disk?/kvnode/values -type f -size +0 -printf '%P\n' | sort | uniq -c | awk '$1 != 3 { exit 1 }'
}

start_writers() {
  use_s3
  touch acknowledged
  setpriv --pdeathsig KILL "$HELPERS/clients/s3_writers.py" rivals >>acknowledged 3>&- &
  writers=$!
  await_more_versions
}

fail_and_replace_disk() {
  "$HELPERS/fakes/cut_disk.py" "$disk"
  is_reported_as failed
  await_more_versions

  eventually 60 umount "$disk"
  plug_in "$disk"
  env -u KVNODE_TOKEN "$KVCTL" disk replace "$disk" --config "$CLUSTER/node2.conf"
  eventually 60 disk_is "$name" filling
}

finish_refill_and_writers() {
  eventually 300 disk_is "$name" ok
  await_more_versions
  touch stop
  wait "$writers"
  recovers
  eventually 120 has_three_copies_of_all
}

# bats test_tags=slow
@test "two S3 writers of the same keys lose no version while a disk dies and a host is killed amid the refill" {
  start_writers
  fail_and_replace_disk
  touch degraded
  kill_node 3
  start_node 3
  await_cluster
  rm degraded
  finish_refill_and_writers
}

set_move_rate() {
  configure "$1" pace '[Limits]' "MoveRate=$2"
  reload_and_wait "$1"
}

# bats test_tags=slow
@test "two S3 writers of the same keys lose no version while a disk is replaced amid the drain of another" {
  start_writers
  set_move_rate 1 1M
  kvctl disk remove node1/1
  eventually 60 disk_is node1/1 draining
  fail_and_replace_disk
  disk_is node1/1 draining
  set_move_rate 1 auto
  finish_refill_and_writers
}
