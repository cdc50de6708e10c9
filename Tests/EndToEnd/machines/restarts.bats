#!/usr/bin/env bats
# Rolling restarts and a failed disk in a cluster with three copies on four machines, while slow uploads and downloads run.

# bats file_tags=slow

# shellcheck disable=SC2154 # machines.bash sets variables.
load machines
load three-hosts

VALUE_BYTES=$((96 << 20))

prepare_host() {
  attach_disks "$1" 1500M
  rig install "$1" "$KVNODE_DEB" "$KVCTL_DEB"
  let_root_in "$1"
}

teardown() {
  touch released
  note_failure node2
}

# request NODE KEY CURL-ARGUMENT...: a request by a client outside the machines.
request() {
  rig outside curl --silent --show-error --fail-with-body --max-time 600 --cacert authority.pem \
    --user "admin:$(cat admin.token)" "${@:3}" "https://192.0.2.1${1#node}:7776/$2"
}

# throttle NAME: copies its input. After 16 MiB, which is more than the socket buffers hold, it creates NAME.begun and slows down
# until the file `released` exists. At that rate a value would take much longer than DrainTimeout=.
throttle() {
  head -c 16M
  touch "$1.begun"
  until [ -e released ]; do
    head -c 64K
    sleep 0.5
  done
  cat
}

# upload NODE KEY CURL-ARGUMENT...
upload() { throttle "put-$2" <value | request "$1" "$2" --upload-file - "${@:3}"; }

# download NODE KEY
download() { request "$1" "$2" | throttle "get-$2" | cmp - value; }

# start_slow_transfers NODE KEY...: for each key, uploads KEY-chunked and KEY-sized and downloads KEY. Sets `transfers` to the
# process IDs.
start_slow_transfers() {
  local key
  rm -f released ./*.begun
  transfers=()
  for key in "${@:2}"; do
    upload "$1" "$key-chunked" 3>&- &
    transfers+=($!)
    upload "$1" "$key-sized" --header 'Transfer-Encoding:' --header "Content-Length: $VALUE_BYTES" 3>&- &
    transfers+=($!)
    download "$1" "$key" 3>&- &
    transfers+=($!)
  done
  for key in "${@:2}"; do
    eventually test -e "put-$key-chunked.begun" -a -e "put-$key-sized.begun" -a -e "get-$key.begun"
  done
}

# finish_slow_transfers NODE KEY...: all transfers must succeed. Reads the uploads through that host, and deletes them.
finish_slow_transfers() {
  local pid key name
  touch released
  for pid in "${transfers[@]}"; do wait "$pid"; done
  for key in "${@:2}"; do
    for name in "$key-chunked" "$key-sized"; do
      request "$1" "$name" | cmp - value
      request "$1" "$name" --request DELETE
    done
  done
}

serves_short_requests() {
  request "$1" short --data-binary "through $1" --request PUT --max-time 30
  [ "$(request "$1" short --max-time 30)" = "through $1" ]
}

await_healthy_cluster() { on node4 timeout 300 kvctl status --wait; }

# has_cut_off_transfers NODE: DrainTimeout= has expired on that host.
has_cut_off_transfers() { [[ $(journal "$1" --unit=kvnode.service) == *'transfers are cut off'* ]]; }

@test "four hosts form a cluster with three copies" {
  local key
  on node1 kvctl init node1=192.0.2.11 node2=192.0.2.12 node3=192.0.2.13 node4=192.0.2.14 --disks '/mnt/disk*' --ssh </dev/null
  on node1 tar -C /etc/kvnode -c admin.token authority.pem | tar -x
  head -c "$VALUE_BYTES" /dev/urandom >value
  for key in one two three; do request node1 "$key" --upload-file value; done
  await_healthy_cluster
}

@test "a rolling restart neither fails nor waits for transfers through another host" {
  local node pid
  start_slow_transfers node4 one two three
  for node in node1 node2 node3; do
    pid=$(property "$node" MainPID)
    on "$node" systemctl restart kvnode.service
    was_replaced "$node" "$pid"
    fails has_cut_off_transfers "$node"
    serves_short_requests "$node"
    await_healthy_cluster
  done
  finish_slow_transfers node1 one two three
}

@test "a restarting host finishes its own clients' transfers, and serves short requests meanwhile" {
  local node pid
  for node in "${nodes[@]}"; do
    start_slow_transfers "$node" one
    pid=$(property "$node" MainPID)
    on "$node" systemctl restart --no-block kvnode.service
    eventually has_property "$node" ActiveState deactivating
    serves_short_requests "$node"
    # The old process has served them, and is still waiting.
    has_property "$node" MainPID "$pid"
    has_property "$node" ActiveState deactivating
    finish_slow_transfers "$node" one
    eventually was_replaced "$node" "$pid"
    fails has_cut_off_transfers "$node"
    await_healthy_cluster
  done
}

@test "transfers survive a restart, then the loss of a disk of the asked host, and then another restart" {
  local point
  point=$(rig bay node4)/disk2
  start_slow_transfers node4 one two three
  on node1 systemctl restart kvnode.service
  await_healthy_cluster
  "$here/../helpers/fakes/cut_disk.py" "$point"
  eventually umount "$point"
  new_disk node4 2 1500M
  on node4 sh -ec "$(snippet docs/disks.md 'The host stays healthy')"
  await_healthy_cluster
  on node2 systemctl restart kvnode.service
  finish_slow_transfers node3 one two three
}
