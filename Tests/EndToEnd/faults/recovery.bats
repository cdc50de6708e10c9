# Real file systems that fail in part: every recovery ends, and the status is true.

# shellcheck disable=SC2030,SC2031,SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/layout
load ../helpers/lib/kvctl
load ../helpers/lib/disks

setup() { prepare_disks; }

teardown() { remove_disks; }

found_with_values() {
  give_disks 1 3
  found_alone "$1"
  store 30
  eventually 60 has_copies "$1" 1
}

stop_host() {
  kill -TERM "$(node_pid 1)"
  eventually 60 node_is_gone 1
}

is_detached() { [[ -z $(losetup --associated "$1") ]]; }

stop_and_unmount() {
  stop_host
  umount "1/d$1"
  eventually 20 is_detached "1/$1.img"
}

# clear_inode NUMBER: unmounts that disk, and destroys the inode of one value on it.
clear_inode() {
  local file
  file=$(find "1/d$1/kvnode/values" -name '*k0007')
  stop_and_unmount "$1"
  debugfs -w -R "clri ${file#"1/d$1"}" "1/$1.img"
}

# check_file_system NUMBER: repairs that disk, and mounts it.
check_file_system() {
  e2fsck -fy "1/$1.img" || (($? == 1))
  mount -o loop "1/$1.img" "1/d$1"
}

health() { curl --silent --output /dev/null --write-out '%{http_code}' "$(url 1 "$1")"; }

health_is() { [[ $(health "$1") == "$2" ]]; }

@test "a file that fsck has removed is copied again" {
  found_with_values 3
  clear_inode 2
  check_file_system 2
  assert_equal 29 "$(names 1/d2 | wc -l)"
  start_node 1
  eventually 60 has_copies 3 1
  log_has 1 'has vanished from this disk'
}

@test "an only copy that fsck has removed is a problem, also after a restart, until its list is deleted" {
  give_disks 1 1
  found_alone 1
  store 30
  clear_inode 1
  check_file_system 1
  start_node 1
  eventually 60 log_has 1 'has vanished from this disk'
  stop_host
  start_node 1
  eventually 30 says "1 value has lost its file: upload again what $PWD/1/d1/kvnode/vanished lists"
  ends_with 1 kvctl status
  assert_equal t/k0007 "$(cat 1/d1/kvnode/vanished)"
  rm 1/d1/kvnode/vanished
  eventually 30 kvctl status
}

@test "after a power cut amid changes, an only copy that fsck has removed is reported, and a deleted one is not" {
  local file
  give_disks 1 1
  found_alone 1
  store 30
  for file in k0007 k0008; do eventually 30 grep -rq "$file" 1/d1/kvnode/index/keys; done
  sync --file-system 1/d1
  kvctl rm t/k0008
  file=$(find 1/d1/kvnode/values -name '*k0007')
  pull 1/d1
  kill_node 1
  umount 1/d1
  eventually 20 is_detached 1/1.img
  e2fsck -y -E journal_only 1/1.img
  debugfs -w -R "clri ${file#1/d1}" 1/1.img
  check_file_system 1
  [ ! -e 1/d1/kvnode/index/clean ]
  start_node 1
  eventually 60 kvctl ls
  eventually 60 says '1 value has lost its file'
  assert_equal t/k0007 "$(cat 1/d1/kvnode/vanished)"
}

has_values() { [[ $(names "$1") ]]; }

# bats test_tags=slow
@test "a replacement is filled amid another change, which ends after a kill" {
  give_disks 1 4
  configure 1 pace '[Limits]' MoveRate=1M
  found_alone 3
  store 400 300000
  new_disk 1/d5
  kvctl disk add "$PWD/1/d5"
  eventually 60 has_values 1/d5
  pull 1/d1
  eventually 60 umount 1/d1
  new_disk 1/d1
  eventually 30 kvctl disk replace "$PWD/1/d1"
  eventually 60 has_values 1/d1
  says 'filling node1/1, node1/5'
  kill_node 1
  configure 1 pace '[Limits]' MoveRate=auto
  start_node 1
  eventually 60 serves_all
  settle
  has_copies 3 1
}

# bats test_tags=slow
@test "an only copy whose bad inode was reported stays a problem after fsck has removed it" {
  give_disks 1 1
  found_alone 1
  store 30
  clear_inode 1
  mount -o loop,errors=continue 1/1.img 1/d1
  rm -r 1/d1/kvnode/index
  start_node 1
  eventually 30 says k0007
  stop_and_unmount 1
  check_file_system 1
  start_node 1
  eventually 30 says '1 value has lost its file'
}

# bats test_tags=slow
@test "a bad inode on one disk does not stop the refill of another" {
  found_with_values 3
  clear_inode 2
  mount -o loop,errors=continue 1/2.img 1/d2
  umount 1/d1
  new_disk 1/d1
  start_node 1
  eventually 30 kvctl disk replace "$PWD/1/d1"
  eventually 120 disk_is node1/1 ok
  has_copies 1 1/d1
  get 1 t/k0007 | cmp - sent/k0007
  ends_with 1 kvctl status
  assert_matches 'disk 2: .*k0007' "$output"
}

# bats test_tags=slow
@test "two dead disks fail the probes for a quorum, and the advised commands bring all copies back" {
  local probe advice
  found_with_values 3
  for probe in '?health=serve' minio/health/cluster{,/read}; do eventually 30 health_is "$probe" 200; done
  stop_host
  umount 1/d1 1/d2
  new_disk 1/d1
  new_disk 1/d2
  start_node 1
  for probe in '?health=serve' minio/health/cluster{,/read}; do eventually 30 health_is "$probe" 503; done
  health_is '?health' 200

  ends_with 1 kvctl layout force --accept-loss node1/1 --yes
  read -ra advice < <(grep -o 'kvctl layout force[^)]*' <<<"$stderr")
  "${advice[@]}" --yes
  kvctl disk replace "$PWD/1/d1"
  kvctl disk replace "$PWD/1/d2"
  settle
  has_copies 3 1
  serves_all
}

@test "with one copy, a read-only disk is served, listed and drained" {
  found_with_values 1
  stop_host
  mount -o remount,ro 1/d1
  start_node 1
  eventually 30 says 'kvctl disk remove moves its values'
  run ! says 'kvctl disk replace'
  serves_all
  kvctl disk remove 1
  settle
  has_copies 1 1/d2 1/d3
  serves_all
}

# bats test_tags=slow
@test "with one copy, the values of a disk that comes back after it was given up can be adopted" {
  local count
  found_with_values 1
  count=$(names 1/d1 | wc -l)
  stop_host
  umount 1/d1
  start_node 1
  kvctl layout force --accept-loss node1/1 --yes
  settle
  mount -o loop 1/1.img 1/d1
  kvctl disk add "$PWD/1/d1"
  settle
  eventually 30 says "$count values on this host are not in the cluster ($count: its disk was given up)"
  kvctl adopt --replace --all
  serves_all
  eventually 30 kvctl status
}

# replace_and_return: node1/1 is given up and replaced. It then comes back as a third disk.
replace_and_return() {
  stop_host
  umount 1/d1
  mv 1/1.img old.img
  new_disk 1/d1 900
  start_node 1
  kvctl layout force --accept-loss node1/1 --yes
  kvctl disk replace "$PWD/1/d1"
  settle

  mkdir 1/d3
  mount -o loop old.img 1/d3
  eventually 30 says 'kvctl disk add offers its values to kvctl adopt'
  kvctl disk add "$PWD/1/d3"
  settle
}

# bats test_tags=slow
@test "a disk with only copies that comes back after its replacement gives back values in parts, and old versions" {
  local large kept version
  give_disks 1 2 900
  configure 1 parts '[Cluster]' SplitAbove=64M
  found_alone 1
  kvctl rule set kept/ --keep 7d
  large=$(key_on_disk node1/1 large) kept=$(key_on_disk node1/1 kept/)
  random_file large $((130 << 20))
  kvctl put "$large" large
  version=$(curl --silent --output /dev/null --write-out '%header{Kvnode-Version}' -X PUT --data first "$(url 1 "$kept")")
  curl --silent --fail -X PUT --data second "$(url 1 "$kept")"
  replace_and_return
  kvctl adopt --replace "$large" "$kept"
  kvctl adopt --prefix back --all
  get 1 "$large" | cmp - large
  assert_equal 'second first' "$(get 1 "$kept") $(get 1 "back/$kept@$version")"
  assert_equal "back/$kept@$version" "$(kvctl ls -r back/)"
  eventually 30 kvctl status
}

buckets() { curl --silent --fail --fail-early -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$@" "$(url 1 'bucket[1-20]')"; }

# bats test_tags=slow
@test "buckets that were made again while their disk was away do not hold up its adoption" {
  give_disks 1 2 900
  found_alone 1
  buckets -X PUT
  replace_and_return
  run ! buckets --head
  buckets -X PUT --no-fail
  kvctl adopt --prefix back --all
  eventually 30 kvctl status
  buckets --head
  assert_equal '' "$(kvctl ls -r back/)"
}

parts_in() { find "$@" -path '*/values/*' -type f -size +1M; }

puts_part_on_second_disk() { kvctl put "$1" large && [[ -n $(parts_in 1/d2) ]]; }

# bats test_tags=slow
@test "a value of a disk that comes back is refused as damaged if one of its other parts is" {
  local large
  give_disks 1 2 900
  configure 1 parts '[Cluster]' SplitAbove=64M
  found_alone 1
  large=$(key_on_disk node1/1 large)
  random_file large $((130 << 20))
  eventually 120 puts_part_on_second_disk "$large"
  replace_and_return
  parts_in 1/d{1,2,3} | xargs truncate --size=-1
  ends_with 5 timeout 120 "$KVCTL" --config "$CLUSTER/node1.conf" adopt --replace "$large"
  assert_matches "'$large': damaged" "$stderr"
}

# bats test_tags=slow
@test "two read-only disks of three are drained, and nothing is given up" {
  found_with_values 3
  stop_host
  start_with_state state
  eventually 30 kvctl status
  stop_host
  for disk in 1 2; do mount -o remount,ro "1/d$disk"; done
  # Only the state directory shows that they are no backups.
  start_node 1
  eventually 30 says 'may be older than this host left it'
  stop_host
  start_with_state state
  eventually 30 disk_is node1/2 failed
  for disk in 4 5; do new_disk "1/d$disk"; done
  reload_and_wait 1
  for disk in 1 2; do eventually 90 kvctl disk remove "$disk"; done
  settle
  has_copies 3 1/d{3,4,5}
  serves_all
}

@test "a disk that is out of inodes votes for all that it has missed, while another is dead" {
  give_disks 1 3
  umount 1/d3
  mkfs.ext4 -q -F -m 0 -b 4096 -I 512 -N 320 -J size=4 1/3.img
  mount -o loop 1/3.img 1/d3
  found_alone 3
  store 150
  (($(names 1/d3 | wc -l) < 40))
  pull 1/d1
  serves_all
}

@test "a check has keys listed again that a damaged page of the index hides" {
  give_disks 1 1
  found_alone 1
  store 30
  serves_all
  # Each leaf with this key loses its last two entries.
  /usr/bin/python3 - 1/d1/kvnode/index/data.mdb <<'PYTHON'
import struct, sys
with open(sys.argv[1], "r+b", 0) as file:
    content = file.read()
    for start in range(8192, len(content), 4096):
        flags, lower = struct.unpack_from("<HH", content, start + 10)
        if flags & 2 and b"t/k0029" in content[start:start + 4096]:
            file.seek(start + 12)
            file.write(struct.pack("<H", lower - 4))
PYTHON
  assert_equal 28 "$(kvctl ls -r t/ | wc -l)"
  kvctl check --repair
  eventually 60 serves_all
}

@test "ten disks can list within the 39 bits of address space that some arm64 kernels have" {
  give_disks 1 10 32
  list_copies 1 1
  start_node 1 prlimit --as=$((1 << 39))
  eventually 30 kvctl ls
  settle
  store 30
  serves_all
}

@test "an index that cannot be made is a problem, and its path is escaped once" {
  new_disk '1/d\1'
  configure 1 disks '[Node]' "Disks=$PWD/1/d*"
  found_alone 1
  stop_host
  rm '1/d\1/kvnode/index/data.mdb'
  mkdir '1/d\1/kvnode/index/data.mdb'
  start_node 1
  ends_with 1 kvctl status
  assert_matches 'disk 1: the index cannot be made' "$output"
  assert_metric 1 'kvnode_problem{code="index_failed",severity="warning"}' 1
  kvctl disk list | grep -F '/1/d\x5c1 '
  stop_host
  umount '1/d\1'
}

# bats test_tags=slow
@test "a host that was renamed knows its disks after a new system" {
  found_with_values 3
  stop_host
  configure 1 name '[Node]' Name=other
  start_node 1
  eventually 60 disk_is other/1 ok
  settle
  stop_host
  rm -r "$CLUSTER/node1"
  start_node 1
  eventually 60 serves_all
}

# statuses CURL-ARGUMENT...: the distinct statuses of a request for each of the 30 stored keys.
statuses() {
  curl --no-progress-meter --max-time 200 --parallel --parallel-immediate --output 'answer#1' --write-out '%{http_code}\n' "$@" \
    "$(url 1 't/k[0000-0029]')" | sort -u | paste -sd ' '
}

@test "after disk replace clients never see 421, even if only the new disk answers" {
  found_with_values 3
  stop_host
  umount 1/d3
  new_disk 1/d3
  start_node 1
  eventually 30 kvctl disk replace "$PWD/1/d3"
  assert_equal 200 "$(statuses)"

  # The new disk declines the keys that the refill has not come to, and no other owner can hide that.
  stop_host
  umount 1/d1 1/d2
  configure 1 haste '[Limits]' ConnectTimeout=1s IdleTimeout=2s
  start_node 1
  assert_equal 503 "$(statuses)"
  assert_equal 503 "$(statuses -X PUT --data new)"
  assert_equal 503 "$(statuses -X DELETE)"
}

# bats test_tags=slow
@test "with one copy, a read-only disk that is mounted again for writing takes values again" {
  local key
  found_with_values 1
  key=$(key_on_disk node1/1 t/new)
  stop_host
  mount -o remount,ro 1/d1
  start_node 1
  eventually 30 says 'kvctl disk remove moves its values'
  random_file "sent/${key#t/}" 2000
  assert_matches '^ERROR: .*node1/1' "$(put 1 "$key" "sent/${key#t/}")"
  mount -o remount,rw 1/d1
  reload_and_wait 1
  eventually 30 disk_is node1/1 ok
  assert_equal "$key" "$(put 1 "$key" "sent/${key#t/}")"
  cmp 1/d1/kvnode/values/*/*"${key#t/}" "sent/${key#t/}"
  serves_all
  eventually 30 kvctl status
}

@test "a GET that finds no file takes its key out of the listing" {
  give_disks 1 1
  found_alone 1
  store 30
  serves_all
  rm 1/d1/kvnode/values/*/*k0007 sent/k0007
  assert_equal 404 "$(curl --silent --output /dev/null --write-out '%{http_code}' "$(url 1 t/k0007)")"
  # No retry: within a minute, the directory's time of change would correct the index too.
  assert_equal 29 "$(kvctl ls -r t/ | wc -l)"
  serves_all
}

@test "a file system without RENAME_EXCHANGE is a problem, and its values are served" {
  give_disks 1 1
  found_alone 1
  ends_with 0 kvctl status
  stop_host
  cc -shared -fPIC -o no_exchange.so "$HELPERS/fakes/no_exchange.c"
  start_node 1 env LD_PRELOAD="$PWD/no_exchange.so"
  eventually 30 says "disk 1: the file system of $PWD/1/d1/kvnode has no RENAME_EXCHANGE"
  ends_with 1 kvctl status
  assert_metric 1 'kvnode_problem{code="file_system_unfit",severity="warning"}' 1
  store 3
  serves_all
}

# restart_on_zfs DATASET DATASET: node 1 reads a table of mounts in which its two disks are these datasets.
restart_on_zfs() {
  stop_host
  sed -E -e "\| $PWD/1/d1 |s| - ext4 \S+| - zfs $1|" -e "\| $PWD/1/d2 |s| - ext4 \S+| - zfs $2|" /proc/self/mountinfo >mountinfo
  # shellcheck disable=SC2016 # Expanded by the shell that becomes the node.
  start_node 1 unshare --mount sh -c 'mount --bind mountinfo "/proc/$$/mountinfo" && exec "$@"' sh
}

@test "disks on ZFS get a note, and are a problem if they are datasets of one pool" {
  give_disks 1 2
  found_alone 1
  restart_on_zfs tank/a pond/a
  eventually 30 says 'is on ZFS, which is not supported'
  eventually 30 kvctl status
  restart_on_zfs tank/a tank/b
  eventually 30 says 'several disks are datasets of the pool tank, and fail together'
  ends_with 1 kvctl status
  assert_metric 1 'kvnode_problem{code="file_system_unfit",severity="warning"}' 1
}
