#!/usr/bin/env bats
# The README's first recipe on fresh machines, and what follows it: the growth into the cluster of kvctl init, the first backup through
# a confined key, and a move to new addresses. node4 is the host `backup`. The tests go on from each other.

# bats file_tags=slow

# shellcheck disable=SC2016,SC2154 # Expanded in the machines; machines.bash sets variables.
load machines
load three-hosts

prepare_host() {
  attach_disks "$1" 300M
  on "$1" sh -c 'echo 192.0.2.14 backup >>/etc/hosts'
  rig push "$1" "$KVNODE_DEB" "/root/$(basename "$KVNODE_DEB")"
  rig push "$1" "$KVCTL_DEB" "/root/$(basename "$KVCTL_DEB")"
  let_root_in "$1"
}

# run_on HOST COMMANDS: runs them as root on a terminal, and answers yes.
run_on() {
  echo "cd; $2" | on "$1" tee /root/typed
  echo y | on "$1" timeout 600 script --quiet --return --command 'bash -euo pipefail /root/typed' /dev/null | tr -d '\r'
  return "${PIPESTATUS[1]}"
}

# typed HOST PAGE WORDS
typed() { run_on "$1" "$(documented commands "$2" "$3")"; }

is_in_cluster() { [[ $(on "$1" systemctl status kvnode) == *"Serving as $1 of 3 nodes"* ]]; }

needs_reload() { [[ $(on node1 kvctl status) == *"note: $1: "*'run systemctl reload kvnode'* ]]; }

has_values() { [ "$(on "$1" sh -c 'kvctl cat $(seq -f key%g 9)' | xargs)" = '1 2 3 4 5 6 7 8 9' ]; }

@test "installing, listing the hosts and starting the service make one cluster" {
  local node number
  for node in "${hosts[@]}"; do
    typed "$node" README.md '`install.sh` leaves'
    has_property "$node" ActiveState active
    typed "$node" README.md 'On each host, list'
  done
  for node in "${hosts[@]}"; do eventually is_in_cluster "$node"; done
  for number in {1..9}; do echo "$number" | put node4 "node$((number % 3 + 1))" "key$number"; done
  for number in {1..9}; do [ "$(get node4 "node$(((number + 1) % 3 + 1))" "key$number")" = "$number" ]; done
  on node2 sh -c 'printf "[Limits]\nMaxValueSize=10G\n" >/etc/kvnode.conf.d/limits.conf'
  eventually needs_reload node2
  on node2 systemctl reload kvnode
  fails needs_reload node2
}

@test "the README's kvctl init names the command that gives this cluster disks, three copies and keys" {
  run typed node1 README.md 'Then on one of the hosts'
  [ "$status" = 1 ]
  run_on node1 "$(grep -oP 'run \Kkvctl init --take-over .*' <<<"$output")"
  has_values node3
  [ "$(on node2 kvctl disk list | grep -cE '^node[1-3]/[12] +ok ')" = 6 ]
  [ "$(on node2 sh -c 'find /mnt -name "key[1-9]" | wc -l; find /var/lib/kvnode -name "key[1-9]" | wc -l' | xargs)" = '9 0' ]
  [[ $(get node4 node1 key1) == 'ERROR: '*'a token is needed'* ]]
  on node2 kvctl status
}

logins() { journal node4 --grep "Accepted publickey .* from $1 " | wc -l; }

@test "a backup names the key that the target lacks, and then works through rrsync with one login for each host" {
  local before
  on node4 sh -ec ': >/root/.ssh/authorized_keys; echo PasswordAuthentication no >/etc/ssh/sshd_config.d/keys.conf; systemctl restart ssh'
  run typed node1 docs/backup.md '## Backup'
  [[ $status = 1 && $output == *'node3: backup does not let this host log in: /root/.ssh/id_ed25519.pub must be in'* ]]
  on node4 sh -c 'cat >/root/node1.pub' <key.pub
  # rrsync needs Python, which the machines lack.
  (cd / && tar -c --exclude='config-*' usr/bin/python3 usr/bin/python3.* usr/lib/python3.*) | on node4 tar -C / -x
  typed node4 docs/backup.md 'To confine the hosts'
  before=$(logins 192.0.2.12)
  typed node1 docs/backup.md '## Backup'
  [ "$(logins 192.0.2.12)" = $((before + 1)) ]
  typed node1 docs/backup.md '## Backup'
  [ "$(on node4 find /srv/backups/kvnode/node3 -name 'key[1-9]' -links 2 | wc -l)" = 18 ]
  typed node3 docs/backup.md '## Verify'
}

@test "Ctrl-C ends the question for sudo's password, and the terminal shows typed text again" {
  on node2 sh -ec 'useradd -m -G sudo alice; install -d -o alice /home/alice/.ssh; install -o alice /root/.ssh/authorized_keys /home/alice/.ssh'
  run /usr/bin/python3 "$here/../helpers/clients/typist.py" 'password for' $'\3' "$here/rig" exec node1 \
    script -qec 'bash -c "trap : INT; kvctl backup backup:/kvnode --ssh-user alice; echo status \$?; stty -a"' /dev/null
  echo "$output"
  [[ $output == *'password for alice@'*'status 130'*$'\nisig icanon iexten echo '* ]]
}

# change_address N: the machine has 192.0.2.2N instead of 192.0.2.1N.
change_address() {
  local namespace=${KVNODE_RIG_PREFIX:-kvrig}-node$1
  ip -n "$namespace" address del "192.0.2.1$1/24" dev host0
  ip -n "$namespace" address add "192.0.2.2$1/24" dev host0
}

@test "all machines get new addresses, and one command tells the cluster" {
  local number
  for number in 1 2 3; do change_address "$number"; done
  run run_on node1 'kvctl status'
  [[ $status = 4 && $output == *$'\n    kvctl host move --ssh node1=192.0.2.21\n'* ]]
  typed node1 docs/cluster.md '### New addresses'
  has_values node2
  on node3 kvctl status
}

@test "the backup from the old addresses is restored at the new ones" {
  on node1 kvctl del key1
  typed node2 docs/backup.md 'If the machines have other addresses'
  has_values node3
  on node3 kvctl status
}
