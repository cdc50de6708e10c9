# Hosts with several disks (Disks=): where values lie, and how disks come and go.

# shellcheck disable=SC2030,SC2031,SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/layout
load ../helpers/lib/kvctl
load ../helpers/lib/disks

setup() {
  prepare_disks
  be_patient
}

teardown() { remove_disks; }

@test "one machine keeps three copies on four disks, and its tools know all of them" {
  configure 1 cache '[Node]' Cache=50M
  give_disks 1 4
  found_alone 3
  store 100
  eventually 30 has_copies 3 1
  assert_equal '' "$(names "$CLUSTER/node1")"
  assert_equal 1 "$(status 1 layout)"
  serves_all
  for _ in 1 2 3; do get 1 t/k0010 | cmp - sent/k0010; done
  assert_metric 1 kvnode_cache_bytes 0
  assert_equal 100 "$(curl --silent --fail "$(url 1 't/?list&scope=node&format=lines')" | grep -c k0)"
  assert_metric 1 kvnode_store_values 300
  assert_metric 1 'kvnode_disk_values{disk="2"}' "$(names 1/d2 | wc -l)"
  curl --silent --fail http://127.0.0.1:7777/metrics >metrics
  assert_equal 12 "$(grep -cE '^kvnode_disk_(info.*state="ok"|free_bytes|size_bytes)' metrics)"
  # Its disks make no connections to each other.
  assert_metric 1 kvnode_peer_connections 0
  assert_equal 'Survives the loss of any one disk' "$(kvctl status --json | jq -r .survives)"
  on_terminal "$KVCTL" status --config "$CLUSTER/node1.conf"
  assert_matches $'\n  disk 4 +ok +[0-9]+ ' "$output"
  assert_matches "node1/3 +ok .* $PWD/1/d3 +/dev/loop" "$(kvctl disk list)"

  assert_equal 3 "$(kvctl where t/k0001 | grep -c '^disk  ')"
  file=$(kvctl where t/k0001 --json | jq -r .path)
  cmp "$file" sent/k0001
  printf damage | dd of="$file" conv=notrunc status=none
  ends_with 3 kvctl check --repair
  assert_matches "damaged: $file .*values +300" "$output"
  eventually 30 cmp -s "$file" sent/k0001
  assert_equal 5 "$(kvctl compress --json | wc -l)"
}

@test "copies lie on different hosts, and a whole host may fail" {
  give_disks 1 3
  give_disks 2 2
  configure all placement '[Cluster]' Placement=rendezvous
  found 3 1 2 3
  assert_equal 1 "$(status 1 layout)"
  store 100
  for place in 1 2 "$CLUSTER/node3"; do eventually 30 has_copies 1 "$place"; done
  assert_equal 'Survives the loss of any one host' "$(kvctl status --json | jq -r .survives)"
  kill_node 1
  serves_all 2
  assert_equal '' "$(del 3 t/k0001)"
}

@test "only empty file systems of their own are taken, and later ones only when asked for" {
  give_disks 1 2
  echo mine >1/d2/file
  mkdir 1/d3 1/d4
  mount --bind 1/d1 1/d4
  found_alone 1
  ends_with 0 kvctl status
  assert_matches "1/d2 is not empty.*1/d4 is the same file system as $PWD/1/d1" "$output"
  ends_with 1 kvctl disk add 1/d2
  assert_matches 'd2 is not empty$' "$stderr"
  ends_with 1 kvctl disk add 1/d3
  assert_matches 'd3 is not the mount point of a file system of its own$' "$stderr"
  ends_with 1 kvctl disk add "$PWD"
  assert_matches 'Disks= in \[Node\] does not name' "$stderr"
  ends_with 1 kvctl disk remove 1
  assert_matches 'node1/1 is the last disk of its host' "$stderr"
  ends_with 1 kvctl disk remove node2/1
  assert_matches 'node1 has no disk node2/1' "$stderr"
  ends_with 1 kvctl disk replace 1 1/d3
  assert_matches 'node1/1 works' "$stderr"
  assert_equal '1/d2/file' "$(find 1/d2 1/d3 -mindepth 1 ! -name lost+found)"

  kill_node 1
  new_disk 1/d3
  start_node 1
  says 'd3 is empty, and has not been added'
  reload_and_wait 1
  eventually 60 disk_is node1/2 ok
}

@test "a host with values keeps its data directory as a disk until that is removed" {
  found_alone 1
  store 100
  give_disks 1 2
  reload_and_wait 1
  eventually 60 disk_is node1/2 ok
  disk_is node1 ok
  serves_all
  kvctl disk remove "$CLUSTER/node1"
  settle
  eventually 30 has_copies 1 1
  assert_equal '' "$(names "$CLUSTER/node1")"
  serves_all
}

# bats test_tags=slow
@test "a new disk takes its share from its own host, and a removed one is drained and can be unmounted" {
  give_disks 1 2
  give_disks 2 2
  found 1 1 2
  store 200
  before=$(names 2/d1)
  new_disk 1/d3
  kvctl disk add 1/d3
  settle
  [[ $(names 1/d3) ]]
  kvctl disk remove "$PWD/1/d1/"
  settle
  disk_is node1/1 removed
  assert_equal '' "$(names 1/d1)"
  umount 1/d1
  assert_equal "$before" "$(names 2/d1)"
  serves_all 2

  mount -o loop 1/1.img 1/d1
  kvctl disk add 1/d1
  settle
  disk_is node1/1 ok
  eventually 30 has_copies 1 1 2
  serves_all
}

# bats test_tags=slow
@test "a PUT that outlasts the removal of its disk is stored" { outlast_disk 3; }

# bats test_tags=slow
@test "a PUT of one copy that outlasts the removal of its disk is stored" { outlast_disk 1; }

# bats test_tags=slow
@test "a PUT that outlasts the removal of its host is stored" { outlast_host 3 2 3 4; }

# bats test_tags=slow
@test "a PUT of one copy that outlasts the removal of its host is stored" { outlast_host 1 2 3; }

# bats test_tags=slow
@test "a PUT of one copy that outlasts the removal of its host is told that the new owner is full" {
  local key node
  leave_during_puts 1 2 3
  for node in 2 3; do
    fallocate --length $(($(df --output=avail -B1 "$node/d1" | tail -n 1) - 100000)) "$node/d1/filler"
  done
  for key in "${!sockets[@]}"; do
    tail -c 1 "$key" >&"${sockets[$key]}"
    assert_matches 'HTTP/1.1 507 .*no space' "$key: $(timeout 60 cat <&"${sockets[$key]}")"
    assert_equal 404 "$(curl --silent --output got --write-out '%{http_code}' "$(url 2 "$key")")"
  done
}

# outlast_disk COPIES
outlast_disk() {
  configure 1 idle '[Limits]' IdleTimeout=5min
  give_disks 1 4
  found_alone "$1"
  begin_puts
  kvctl disk remove 1
  eventually 120 has_left node1/1
  end_puts 1
  settle
  disk_is node1/1 removed
}

# outlast_host COPIES N...
outlast_host() {
  leave_during_puts "$@"
  end_puts 2
}

# leave_during_puts COPIES N...: node 1 leaves these.
leave_during_puts() {
  local node
  for node in 1 "${@:2}"; do
    configure "$node" idle '[Limits]' IdleTimeout=5min
    give_disks "$node" 1
  done
  found "$1" 1 "${@:2}"
  begin_puts
  for node in "${@:2}"; do
    list_copies "$node" "$@"
    reload "$node"
  done
  eventually 120 has_left node1/1
}

# Sends all but the last byte of values to node1/1: one that stays in memory, one for a message, and one for a stream.
begin_puts() {
  local size key socket line
  declare -gA sockets
  for size in 100 30000 300000; do
    key=$(key_on_disk node1/1 "k$size-")
    random_file "$key" "$size"
    exec {socket}<>"/dev/tcp/127.0.0.1/$PORT"
    sockets[$key]=$socket
    printf '%s\r\n' "PUT /$key HTTP/1.1" 'Host: 127.0.0.1' "Content-Length: $size" 'Content-Type: a/b' 'If-None-Match: *' \
      'Expect: 100-continue' 'Connection: close' '' >&"$socket"
    read -r -t 60 -u "$socket" line
    assert_matches '^HTTP/1.1 100 ' "$line"
    head -c -1 "$key" >&"$socket"
  done
}

# end_puts N: they succeed, and that node serves them.
end_puts() {
  local key
  for key in "${!sockets[@]}"; do
    tail -c 1 "$key" >&"${sockets[$key]}"
    assert_matches 'HTTP/1.1 201 ' "$(timeout 60 cat <&"${sockets[$key]}")"
    assert_equal a/b "$(curl --silent --output got --write-out '%{content_type}' "$(url "$1" "$key")")"
    cmp got "$key"
  done
}

has_left() { curl --silent --fail "$(url 1 '?layout')" | jq -e --arg name "$1" 'all(.current.members[]; .name != $name)'; }

# bats test_tags=slow
@test "disks go on at other mount points, and after the system was installed anew" {
  give_disks 1 2
  found_alone 1
  store 100
  kill_node 1
  umount 1/d1 1/d2
  mount -o loop 1/1.img 1/d2
  mount -o loop 1/2.img 1/d1
  start_node 1
  serves_all
  assert_matches "node1/1 +ok [^"$'\n'"]* $PWD/1/d2 " "$(kvctl disk list)"

  kill_node 1
  rm -r "$CLUSTER/node1"
  before=$(names 1/d1)
  start_node 1
  serves_all
  settle
  assert_equal "$before" "$(names 1/d1)"
  ends_with 0 kvctl status
}

# bats test_tags=slow
@test "a snapshot of each disk restores a machine" {
  give_disks 1 3
  found_alone 3
  store 50
  kvctl snapshot begin
  kvctl snapshot finish
  kill_node 1
  for store in 1/d{1,2,3}/kvnode "$CLUSTER/node1"; do
    cp -a "$store/snapshot" backup
    rm -r "$store"
    mv backup "$store"
  done
  start_node 1
  settle
  serves_all
}

# bats test_tags=slow
@test "a value that fits on no disk is stored in parts on several" {
  give_disks 1 4 100
  found_alone 1
  random_file large 150000000
  curl --silent --show-error --fail-with-body --upload-file large "$(url 1 large)"
  get 1 large | cmp - large
  ends_with 0 kvctl check
}

# bats test_tags=slow
@test "a drain that has no room goes on once a disk is added" {
  give_disks 1 2 100
  configure 1 reserve '[Node]' MinFree=40M
  found_alone 1
  store 500 100000
  kvctl disk remove 1
  eventually 60 says 'grow the file system, or add a disk'
  new_disk 1/d3
  kvctl disk add 1/d3
  settle
  disk_is node1/1 removed
  serves_all
}

@test "hosts that have their disks before their list still become one cluster, with TLS and a secret" {
  (umask 077 && head -c 32 /dev/urandom | base64 >secret)
  configure all secret '[Cluster]' "Secret=$PWD/secret"
  for node in 1 2; do
    give_disks "$node" 2
    start_node "$node"
  done
  settle
  for node in 1 2; do list_copies "$node" 3 1 2; done
  kvctl cert init "$PWD/pem"
  encrypt_all "$PWD/pem"
  for node in 1 2; do reload_and_wait "$node"; done
  eventually 60 is_settled 0 1 2
  store 50
  eventually 30 has_copies 3 1 2
  assert_equal 50 "$(names 2 | uniq | wc -l)"
  assert_equal 'Survives the loss of any one disk, but not of a whole host' "$(kvctl status --json | jq -r .survives)"
  serves_all 2
}

# bats test_tags=slow
@test "a new system lists nothing before it has its disks, and an empty disk does not take their place" {
  give_disks 1 1
  found_alone 1
  store 20
  kill_node 1
  rm -r "$CLUSTER/node1"
  pull 1/d1
  new_disk 1/d2
  start_node 1
  assert_equal 503 "$(curl --silent --output /dev/null --write-out '%{http_code}' "$(url 1 '?list')")"
  assert_equal lost+found "$(ls 1/d2)"

  umount 1/d1
  mount -o loop 1/1.img 1/d1
  eventually 30 kvctl disk add 1/d1
  serves_all
  eventually 30 says 'no change can be decided without the earlier node1: '
  kvctl layout force --accept-loss node1 --yes
  settle
  serves_all
}

# bats test_tags=slow
@test "a host of a cluster gets its first disks, and its data directory is drained" {
  found 3 1 2 3
  store 50
  give_disks 1 2
  kill_node 1
  start_node 1
  eventually 60 disk_is node1/2 ok
  kvctl disk remove 0
  settle
  eventually 30 has_copies 1 1
  serves_all 3
  ends_with 0 kvctl status
}
