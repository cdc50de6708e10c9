# One disk of a host with Disks= is missing, fails or hangs.

# shellcheck disable=SC2030,SC2031,SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/parts
load ../helpers/lib/uploads
load ../helpers/lib/layout
load ../helpers/lib/kvctl
load ../helpers/lib/disks

setup() { prepare_disks; }

teardown() { remove_disks; }

@test "a pulled disk costs nothing, is named, and is replaced with one command" {
  give_disks 1 3
  found_alone 3
  store 50
  pull 1/d2
  serves_all
  store 50
  eventually 30 disk_is node1/2 failed
  ends_with 1 kvctl status
  assert_matches "node1: disk 2 is out of service: $PWD/1/d2, /dev/loop.*kvctl disk replace" "$output"
  assert_metric 1 'kvnode_problem{code="disk_down",severity="critical"}' 1
  assert_metric 1 kvnode_healthy 1
  for key in k000{1..9}; do
    assert_equal '' "$(del 1 "t/$key")"
    rm "sent/$key"
  done

  eventually 30 umount 1/d2
  mv 1/2.img old.img
  new_disk 1/d2
  kvctl disk replace "$PWD/1/d2"
  settle
  has_copies 1 1/d2
  ends_with 0 kvctl status

  mkdir 1/d4
  mount -o loop old.img 1/d4
  eventually 10 says 'd4 was node1/2, and has been replaced'
  serves_all
}

@test "a multipart upload is completed although its first disk has just been pulled" {
  give_disks 1 4
  found_alone 3
  assert_equal 200 "$(s3 1 bucket -X PUT)"
  key=$(key_on_disk node1/2 bucket/k)
  random_file part $((5 << 20))
  begin_upload "${key#*/}" part part
  pull 1/d2
  assert_equal 'done' "$(complete 1 "${key#*/}")"
  assert_equal 200 "$(s3 1 "$key")"
  cat part part | cmp - body
}

@test "an error names the disk" {
  give_disks 1 2
  found_alone 1
  key=$(key_on_disk node1/2 k)
  pull 1/d2
  assert_matches '^ERROR: .*node1/2' "$(put 1 "$key" /etc/passwd)"
}

# bats test_tags=slow,needs:chromium
@test "the page shows disks below their host, and which one to pull" {
  configure 1 page '[HTTP]' Page=yes
  give_disks 1 3
  found_alone 3
  store 20
  timeout 850 /usr/bin/python3 "$HELPERS/clients/page_cluster.py" many_disks "$HELPERS/fakes/cut_disk.py" 1/d2 3>&-
}

@test "a host starts without a disk, writes nothing in its place, and takes it back" {
  give_disks 1 3
  found_alone 3
  kill_node 1
  umount 1/d1
  start_node 1
  disk_is node1/1 missing
  store 30
  serves_all
  assert_equal '' "$(ls -A 1/d1)"
  mount -o loop 1/1.img 1/d1
  eventually 60 has_copies 1 1/d1
  assert_equal 1 "$(status 1 layout)"
}

# bats test_tags=slow
@test "a disk that hangs holds up no other, and is used again when it answers" {
  give_disks 1 3
  found_alone 3
  store 20
  fsfreeze --freeze 1/d1
  store 20
  serves_all
  eventually 60 disk_is node1/1 hanging
  assert_metric 1 kvnode_healthy 1
  store 50
  fsfreeze --unfreeze 1/d1
  settle
  eventually 60 has_copies 3 1
  serves_all
}

# bats test_tags=slow
@test "a node that is stopped while a disk hangs ends without waiting for that disk, and loses nothing" {
  give_disks 1 3
  found_alone 3
  store 20
  fsfreeze --freeze 1/d1
  store 20
  kill "$(node_pid 1)"
  eventually 30 grep -q 'a disk holds up the stop, so the node ends at once' "$CLUSTER/node1.log"
  # The main thread has ended, but the kernel keeps the process until its other threads return from the frozen file system.
  eventually 10 grep -q '^State:.Z' "/proc/$(node_pid 1)/status"
  fsfreeze --unfreeze 1/d1
  wait "$(node_pid 1)"
  start_node 1
  serves_all
  settle
  eventually 60 has_copies 3 1
}

# bats test_tags=slow
@test "a failed disk is given up after DiskGrace=, but not two with copies of the same values" {
  give_disks 1 5
  configure 1 grace '[Node]' DiskGrace=1s
  found_alone 3
  store 100
  kill_node 1
  umount 1/d1 1/d2
  start_node 1
  eventually 30 says 'has failed, and is not given up: too few of the disks with its values answer'
  ends_with 1 kvctl disk remove 1
  assert_equal 1 "$(status 1 layout)"

  mount -o loop 1/2.img 1/d2
  settle
  disk_is node1/1 'given up'
  eventually 30 has_copies 3 1
  serves_all
  ends_with 0 kvctl status
  # It stays out, for it may well fail again.
  mount -o loop 1/1.img 1/d1
  reload_and_wait 1
  kvctl disk remove 1
  disk_is node1/1 removed
}

# bats test_tags=slow
@test "a failed disk is not given up if the others have no room for its values" {
  give_disks 1 4 100
  configure 1 grace '[Node]' DiskGrace=1s MinFree=30M
  found_alone 3
  store 500 100000
  kill_node 1
  umount 1/d1
  start_node 1
  eventually 30 says 'has no free space for its values'
  assert_equal 1 "$(status 1 layout)"
  serves_all
}

# bats test_tags=slow
@test "with one copy, only the administrator gives up a disk" {
  give_disks 1 2
  configure 1 grace '[Node]' DiskGrace=1s
  found_alone 1
  store 50
  lost=$(names 1/d1 | grep -o 'k[0-9]*$')
  kill_node 1
  umount 1/d1
  new_disk 1/d1
  start_node 1
  assert_matches 'ERROR: .*the disk node1/1 is out of service' "$(get 1 "t/${lost%%$'\n'*}")"
  ends_with 4 kvctl ls
  ends_with 1 kvctl disk replace "$PWD/1/d1"
  assert_matches 'kvctl layout force --accept-loss node1/1' "$stderr"

  kvctl layout force --accept-loss node1/1 --yes
  kvctl disk replace "$PWD/1/d1"
  settle
  disk_is node1/1 ok
  for key in $lost; do rm "sent/$key"; done
  serves_all
  store 50
  has_copies 1 1
}

# bats test_tags=slow
@test "an index that cannot be read costs its disk, and not the process" {
  give_disks 1 3
  found_alone 3
  store 50
  serves_all
  truncate -s 0 1/d1/kvnode/index/data.mdb
  serves_all
  eventually 30 says 'its index cannot be read'
  store 50
  kill -TERM "$(node_pid 1)"
  eventually 60 node_is_gone 1
  start_node 1
  settle
  serves_all
}

# bats test_tags=slow
@test "with one copy, a disk whose sync has failed is still read, and can be drained after a reload" {
  give_disks 1 2
  found_alone 1
  store 50
  inject 1 fsync:error=EIO "$PWD/1/d1/kvnode/staging/probe"
  eventually 30 disk_is node1/1 failed
  end_injection
  serves_all
  reload_and_wait 1
  eventually 30 disk_is node1/1 ok
  kvctl disk remove 1
  settle
  has_copies 1 1/d2

  umount --lazy 1/d2
  eventually 30 has_metric 1 kvnode_healthy 0
}

# bats test_tags=slow
@test "a disk that stalls between fast syncs is named as a slow disk, not as a slow link" {
  local helpers=()
  give_disks 1 4
  found_alone 3
  setpriv --pdeathsig TERM "$HELPERS/fakes/stutter.py" 1/d2 3>&- &
  helpers+=($!)
  # A disk is judged by the requests of the last seconds.
  setpriv --pdeathsig KILL "$KVCTL" bench --size 4K --duration 5min --config "$CLUSTER/node1.conf" >/dev/null 2>&1 3>&- &
  helpers+=($!)
  eventually 30 says 'node1/2 has a slow disk' || missed=yes
  eventually 10 disk_is node1/2 slow || missed=yes
  kill "${helpers[@]}"
  wait "${helpers[@]}" || true
  assert_equal '' "${missed-}"
}
