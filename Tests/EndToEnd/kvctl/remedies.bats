# Each test causes a problem, runs exactly what kvctl status prints, and expects a clean status. ssh and systemctl are fakes.
# kvctl/backup-proofs does the same for backups and restores.

# bats file_tags=slow

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/kvctl
load ../helpers/lib/hosts
load ../helpers/lib/founded
load ../helpers/lib/clocks

setup() {
  ((EUID == 0)) || skip 'mounting disks and changing the user need root'
  prepare_hosts
}

teardown() {
  unset LD_PRELOAD
  remove_cluster
}

service() { KVNODE_CONFIG=$CLUSTER/node$1.conf systemctl "$2"; }

# The README's cluster, with values.
start_with_disks() {
  local number
  rm -r "$CLUSTER"
  copy_founded
  start_cluster
  mkdir tree
  for number in {1..40}; do echo "$number" >"tree/$number"; done
  eventually 60 at 1 put -r tree tree
  settle
  DISKS=$CLUSTER/mnt/node3
}

settle() { KVNODE_CONFIG=$CLUSTER/node1.conf timeout 300 "$KVCTL" status --wait; }

# The machine is off while a disk is taken out, and another one is put in if a mount point is given.
swap_disk() {
  kill_node 3
  umount "$DISKS/disk1"
  if (($# > 0)); then plug_in "$1"; fi
  start_node 3
}

says() { [[ $(at 1 status 2>&1) == *"$1"* ]]; }

is_whole_again() {
  settle
  eventually 60 has_clean_status 1
  assert_equal 120 "$(find "$CLUSTER"/mnt/node?/disk?/kvnode/values -type f -name 'tree*' | wc -l)"
}

@test "a disk that was swapped is replaced by the printed command, and a reload does not add it beside the dead one" {
  start_with_disks
  swap_disk "$DISKS/disk1"
  reload_and_wait 3
  follow_advice 1 "node3: kvctl disk replace node3/1 $DISKS/disk1"
  is_whole_again
}

@test "adding a disk at a dead disk's path replaces that disk" {
  start_with_disks
  swap_disk "$DISKS/disk1"
  ends_with 0 at 3 disk add "$DISKS/disk1"
  assert_matches 'is the new node3/1' "$output"
  is_whole_again
}

@test "an empty disk at another path replaces a dead one, and a further one is added" {
  start_with_disks
  swap_disk "$DISKS/disk3"
  follow_advice 1 "node3: kvctl disk replace node3/1 $DISKS/disk3"
  is_whole_again
  plug_in "$DISKS/disk4"
  follow_advice 1 "node3: kvctl disk add $DISKS/disk4"
  is_whole_again
}

# 0.10.0 left this state after kvctl disk add at a dead disk's path.
@test "a path that names two disks is refused, and the status names the dead one and blames no host" {
  start_with_disks
  swap_disk "$DISKS/disk3"
  at 3 disk add "$DISKS/disk3"
  eventually 60 says 'waiting for node3/1'
  kill_node 3
  umount "$DISKS/disk3"
  mv "$DISKS"/disk{3,1}.img
  mount_image "$DISKS/disk1"
  start_node 3
  ends_with 1 at 3 disk remove "$DISKS/disk1"
  assert_matches 'stands for node3/1 and node3/3' "$stderr"
  eventually 60 says 'waiting for node3/1'
  on_terminal "$KVCTL" status --config "$CLUSTER/node1.conf"
  [[ $output == *' for a disk that is out of service.'* && $output != *'another host'* ]]
  follow_advice 1 'node3: kvctl disk remove node3/1'
  is_whole_again
}

@test "a dead disk is not given up by force while its copies are left, and the refusal's command removes it" {
  local command
  start_with_disks
  swap_disk
  eventually 60 advises 1 "node3: kvctl disk replace node3/1 $DISKS/disk1"
  ends_with 1 at 1 layout force --yes --accept-loss node3/1
  command=${stderr##*on node3, run }
  assert_equal 'kvctl disk remove node3/1' "$command"
  typed_on_terminal 3 "$command" <<<y
  is_whole_again
}

@test "a stopped host, a changed file, Ctrl-C during host add, a list that a host has missed, and a forgotten sudo" {
  local as_user=(setpriv --reuid nobody --regid nogroup --clear-groups)
  at 1 init "${THREE[@]}" --ssh
  service 2 disable
  follow_advice 1 'node2: systemctl enable --now kvnode'
  eventually 60 has_clean_status 1

  configure 2 limits '[Limits]' MaxValueSize=1G
  configure 3 limits '[Limits]' MaxValueSize=1G
  follow_advice 1 'node2 and node3: systemctl reload kvnode'
  has_clean_status 1

  touch "$CLUSTER/node2.interrupted"
  run -130 typed_on_terminal 1 'kvctl host add node4=127.0.0.4 --ssh --yes'
  follow_advice 1 'node1: kvctl host add node4=127.0.0.4 --ssh --yes'
  eventually 60 has_clean_status 4

  switch_off 3
  at 1 host remove node4 --ssh --yes
  switch_on 3
  follow_advice 1 'every host: kvctl host catch-up'
  settle
  eventually 60 has_clean_status 1

  # The user can read the configuration, but not the keys.
  chmod a+x "$BATS_RUN_TMPDIR" "$BATS_TEST_TMPDIR"
  cp "$KVCTL" kvctl
  assert_equal 'here: sudo kvctl status' "$(KVCTL=$PWD/kvctl advice 1 "${as_user[@]}")"
  ends_with 1 "${as_user[@]}" ./kvctl ls --config "$CLUSTER/node1.conf"
  assert_matches 'run it as root: sudo kvctl ls --config' "$stderr"
  ends_with 1 "${as_user[@]}" ./kvctl disk remove 1 --config "$CLUSTER/node1.conf"
  assert_matches 'run it as root: sudo kvctl disk remove 1 --config' "$stderr"
  ends_with 1 "${as_user[@]}" ./kvctl host catch-up --config "$CLUSTER/node1.conf"
  assert_matches 'run this as root: sudo kvctl host catch-up --config' "$stderr"
}

# overfill N TEXT: more clients than that node admits connect to it, and leave once the status contains the text.
overfill() {
  setpriv --pdeathsig KILL /usr/bin/python3 "$HELPERS/load/crowd.py" "127.0.0.$1" 200 "$PWD/arrived" "$PWD/leave" >/dev/null 3>&- &
  eventually 15 says "$2"
  touch leave
  wait $!
}

@test "refused connections end with a higher MaxConnections= and the printed reload" {
  at 1 init node1=127.0.0.1 node2=127.0.0.2 --ssh
  configure 2 limits '[Limits]' MaxConnections=8
  service 2 reload
  overfill 2 'of clients refused at the limit of 8 (MaxConnections=)'
  configure 2 limits '[Limits]' MaxConnections=300
  follow_advice 1 'node2: systemctl reload kvnode'
  eventually 60 has_clean_status 1
}

@test "connections that are refused for lack of descriptors end with a higher limit and the printed restart" {
  at 1 init node1=127.0.0.1 node2=127.0.0.2 --ssh
  kill_node 2
  start_node 2 prlimit --nofile=800:800
  overfill 2 '(LimitNOFILE=)'
  on_terminal "$KVCTL" status --config "$CLUSTER/node1.conf"
  # The fake of systemctl starts the node with the limit of this test.
  typed_on_terminal 2 "set -e; $(grep '^    systemctl' <<<"$output")"
  eventually 60 has_clean_status 1
}

@test "a host's certificate, a public one and the authority near their ends" {
  build_clock
  echo 0 >clock
  export LD_PRELOAD=$PWD/clock.so CLOCK_FILE=$PWD/clock
  at 1 init node1=127.0.0.1 node2=127.0.0.2 --ssh
  make_public_certificate live DNS:example.org,DNS:s3.example.org 6
  at 1 cert add live/fullchain.pem live/privkey.pem --ssh
  has_clean_status 1
  echo $((5 * 86400)) >clock
  on_terminal "$KVCTL" status --config "$CLUSTER/node1.conf"
  assert_matches 'the certificate for example.org expires in 2[34] hours' "$output"
  typed_on_terminal 1 "$(grep '^    kvctl' <<<"$output")"
  eventually 60 has_clean_status 1
  echo $((820 * 86400)) >clock
  follow_advice 1 'node1 and node2: kvctl cert renew'
  eventually 60 has_clean_status 1
  echo $((3400 * 86400)) >clock
  follow_advice 1 'node1 and node2: kvctl cert renew'
  follow_advice 1 'any host: kvctl cert renew --ssh --new-authority'
  eventually 60 has_clean_status 1
}
