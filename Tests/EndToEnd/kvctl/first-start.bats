# Hosts that the package has started, and that then get their list of hosts; their growth into the README's cluster; and their move to
# new addresses. ssh and systemctl are fakes; machines/first-start has the real ones.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/kvctl
load ../helpers/lib/hosts
load ../helpers/lib/founded

setup() { prepare_hosts; }

teardown() { remove_cluster; }

at() { KVNODE_CONFIG=$CLUSTER/node$1.conf with-disks "$KVCTL" "${@:2}"; }

service() { KVNODE_CONFIG=$CLUSTER/node$1.conf with-disks systemctl "$2"; }

list_hosts() { printf '%s\n' '[Peers]' "${@:2}" >>"$CLUSTER/node$1.conf"; }

# The package has started the nodes before the hosts are listed.
start_listed_hosts() {
  local node
  for node in 1 2 3; do service "$node" start; done
  for node in 1 2 3; do
    list_hosts "$node" "${THREE[@]}"
    service "$node" start
  done
  for node in 1 2 3; do eventually 30 has_layout "$node"; done
  for node in {1..9}; do echo "$node" | at 1 put "value$node"; done
}

has_layout() { curl --silent "$(url "$1" '?status')" | jq -e '.layout > 0' >/dev/null; }

attention() { curl --silent "$(url "$1" '?status')" | jq -r '.attention // ""'; }

draws_attention() { [[ $(attention "$1") == *"$2"* ]]; }

# bats test_tags=smoke
@test "listing the hosts and starting the service makes one cluster, and a later change waits for a reload" {
  start_listed_hosts
  assert_equal '1 2 3' "$(get 3 value1) $(get 2 value2) $(get 1 value3)"
  configure 2 limits '[Limits]' MaxValueSize=1
  eventually 30 draws_attention 2 'have changed: run systemctl reload kvnode'
  ends_with 0 at 1 status
  assert_equal 1 "$(reload_count 2)"
  service 2 reload
  assert_equal '' "$(attention 2)"
}

@test "a node that runs alone loads only a valid list of other hosts, and says why it does not" {
  service 1 start
  cp "$CLUSTER/node1.conf" installed
  configure 1 limits '[Limits]' MaxValueSize=1G
  eventually 30 draws_attention 1 'run systemctl reload kvnode'
  list_hosts 1 one=127.0.0.1 two=127.0.0.2
  eventually 30 draws_attention 1 'correct the error that kvnode --check-config shows'
  sed s/data1/elsewhere/ installed >"$CLUSTER/node1.conf"
  list_hosts 1 "${THREE[@]}"
  eventually 30 draws_attention 1 'run systemctl restart kvnode'
  assert_equal 0 "$(reload_count 1)"
  rm "$CLUSTER/node1.conf.d/limits.conf"
  echo '# A comment changes nothing.' | cat installed - >"$CLUSTER/node1.conf"
  eventually 30 has_clean_status 1
}

@test "a host that has yet to join does not call a key unknown" {
  at 1 init "${THREE[@]}"
  at 2 join node2.bundle
  assert_equal 503 "$(answer 2 key --user admin:secret)"
  assert_equal 503 "$(answer 2 bucket/key --user admin:secret --aws-sigv4 aws:amz:us-east-1:s3 --header x-amz-content-sha256:UNSIGNED-PAYLOAD)"
}

count_in() { find "$@" -path '*/values/*' -type f -name 'value?' | wc -l; }

# printed_command TEXT: the command at the end of the line that advises one.
printed_command() { grep -oP -m 1 'run \Kkvctl .*' <<<"$1"; }

# bats test_tags=slow
@test "such a cluster grows into the README's by the command that init prints, also after a run that broke off" {
  local node command
  ((EUID == 0)) || skip 'mounting disks needs root'
  for node in 1 2 3; do format_disks "$node"; done
  mount_disks
  export OWN_DISKS=$CLUSTER/mnt/own
  mkdir "$OWN_DISKS"
  start_listed_hosts
  refused 1 'a cluster already' "${THREE[@]}" --disks "$OWN_DISKS/disk*" --ssh
  command=$(printed_command "$stderr")
  touch "$CLUSTER/mnt/node3/disk2/other"
  refused 1 'node3: .*disk2 is not empty' --take-over --disks "$OWN_DISKS/disk*" --ssh --yes
  rm "$CLUSTER/mnt/node3/disk2/other"
  # ssh fails for node3 once node2 has the list with three copies.
  mkdir bin
  printf '%s\n' '#!/bin/sh' "if grep -qsx Replicas=3 $CLUSTER/node2.conf.d/cluster.conf; then exit 255; fi" \
    "exec $HELPERS/fakes/hosts/ssh \"\$@\"" >bin/ssh
  chmod +x bin/ssh
  PATH=$PWD/bin:$PATH run -4 typed_on_terminal 1 "with-disks $command" <<<y
  typed_on_terminal 1 "with-disks $command" <<<y
  at 1 status --wait
  assert_equal '27 0' "$(count_in "$CLUSTER"/mnt/node?) $(count_in "$CLUSTER"/data?)"
  assert_equal '401 200' "$(answer 3 value1) $(answer 3 value1 --user "admin:$(cat "$CLUSTER/node1/admin.token")")"
  assert_equal 6 "$(cat "$CLUSTER"/node3.conf.d/*.conf | grep -cxE 'Replicas=3|Placement=rendezvous|DisksOnly=yes|Page=yes|AdminTokens=yes|Peers=required')"
  has_no_warnings 1 2 3
  ends_with 0 at 2 init "${THREE[@]}" --disks "$OWN_DISKS/disk*" --ssh
  assert_matches '3 copies of each value' "$output"
  [[ $output != *wrote* ]]
}

# bats test_tags=slow
@test "after a take-over that kept one copy, init prints the command for three" {
  start_listed_hosts
  at 1 init --take-over --ssh --yes
  ends_with 0 at 1 init "${THREE[@]}" --ssh
  KVNODE_CONFIG=$CLUSTER/node1.conf bash -c "$(printed_command "$output")"
  assert_equal 27 "$(count_in "$CLUSTER"/data?)"
  grep -x Placement=ranges "$CLUSTER/node3.conf.d/cluster.conf"
}

addresses() { at "$1" status --json | jq -r '.nodes[] | select(.up).address' | xargs; }

@test "all hosts move to new addresses by one command, which the other commands name" {
  local node before moved=(node1=127.0.1.1 node2=127.0.1.2 node3=127.0.1.3)
  # The fake of systemctl waits for a node at its first address.
  for node in 1 2 3; do configure "$node" second '[Node]' "Listen=127.0.1.$node:$PORT"; done
  at 1 init "${THREE[@]}" --ssh
  echo value | at 1 put key
  before=$(files)
  ends_with 64 at 1 host replace node1 node1=127.0.1.1 --yes
  assert_equal 'kvctl host move node1=127.0.1.1 --ssh' "$(printed_command "$stderr")"
  ends_with 64 at 1 host add node2=127.0.1.2 --yes
  assert_equal 'kvctl host move node2=127.0.1.2 --ssh' "$(printed_command "$stderr")"
  ends_with 64 at 1 host move node2=127.0.0.3 --ssh --yes
  ends_with 64 at 1 host move node9=127.0.1.9 --ssh --yes
  ends_with 1 at 1 host move node2=127.0.1.3 --ssh --yes
  assert_matches 'this host is node3, not node2' "$stderr"
  assert_equal "$before" "$(files)"
  refused 1 'it has other addresses' "${moved[@]}" --ssh
  typed_on_terminal 1 "$(printed_command "$stderr")" <<<y
  assert_equal '127.0.1.1:7776 127.0.1.2:7776 127.0.1.3:7776' "$(addresses 3)"
  assert_equal value "$(at 2 cat key)"
  has_no_warnings 1 2 3
  has_clean_status 1
}

@test "a single machine that has lost its address is moved to its new one" {
  configure 1 second '[Node]' "Listen=127.0.1.1:$PORT"
  at 1 init node1=127.0.1.1
  echo value | at 1 put key
  rm "$CLUSTER/node1.conf.d/second.conf"
  service 1 restart
  ends_with 4 at 1 status
  refused 1 'run kvctl host move node1=127.0.0.1$' node1=127.0.0.1
  at 1 host move node1=127.0.0.1 --yes
  assert_equal value "$(at 1 cat key)"
}
