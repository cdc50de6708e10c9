#!/usr/bin/env bats
# A cluster as an administrator makes it who is not root: each machine has a host key of its own, root cannot log in, the key is in
# an agent, and sudo asks for a password. The packages come from a repository that the cluster serves. The tests go on from each other.

# bats file_tags=slow

# shellcheck disable=SC2016,SC2154 # Expanded in the machines; machines.bash sets variables.
load machines

INIT='kvctl init node1=192.0.2.11 node2=192.0.2.12 node3=192.0.2.13 --ssh'

setup_file() {
  ssh-keygen -q -N '' -t ed25519 -f "$BATS_FILE_TMPDIR/key"
  boot_machines prepare_host
  on node1 sh -ec 'install -o alice -m 600 /dev/stdin /home/alice/key; echo "alice ALL=NOPASSWD: ALL" >/etc/sudoers.d/alice' <"$BATS_FILE_TMPDIR/key"
  # Only its entry leads to node3, where ssh has another port.
  on node1 runuser -u alice -- sh -ec 'cd; printf "%s\n" "Host node3" "Port 2222" "User bob" >.ssh/config
    { ssh-keyscan 192.0.2.12 192.0.2.14; ssh-keyscan -p 2222 192.0.2.13; } >.ssh/known_hosts'
}

teardown_file() {
  GNUPGHOME=$BATS_FILE_TMPDIR/gnupg gpgconf --kill all
  end_cluster
}

setup() {
  cd "$BATS_FILE_TMPDIR" || return
  skip_after_failure
}

teardown() { note_failure node2; }

prepare_host() {
  local user=alice port=22
  if [ "$1" = node3 ]; then user=bob port=2222; fi
  rig poweroff "$1"
  mkfs.ext4 -q -m 0 -b 4096 "$BATS_FILE_TMPDIR/$1.img" 400M
  mount --mkdir -o loop "$BATS_FILE_TMPDIR/$1.img" "$(rig bay "$1")/disk1"
  rig start "$1"
  on "$1" sh -ec 'useradd -m -s /bin/bash -G sudo "$0"; echo "$0:pass word" | chpasswd
    install -d -o "$0" "/home/$0/.ssh"; install -o "$0" /dev/stdin "/home/$0/.ssh/authorized_keys"
    printf "PermitRootLogin no\nPasswordAuthentication no\nPort $1\n" >/etc/ssh/sshd_config.d/own.conf
    rm /etc/ssh/ssh_host_*; ssh-keygen -A; systemctl restart ssh
    sed -i "s/ $(hostname)$/ $(hostname).example.org &/" /etc/hosts' "$user" "$port" <"$BATS_FILE_TMPDIR/key.pub"
  if [ "$1" != node4 ]; then rig install "$1" "$KVNODE_DEB" "$KVCTL_DEB"; fi
}

# as_alice COMMAND: she types it after sudo on node1, and her password when asked; first a wrong one.
as_alice() {
  /usr/bin/python3 "$here/../helpers/clients/typist.py" 'password for' $'wrong\npass word' \
    "$here/rig" exec node1 runuser -u alice -- script -qec "cd; ssh-agent sh -c \"ssh-add -q key; sudo $1\"" /dev/null
}

# refused REGEX COMMAND: she is told that, and no host has changed.
refused() {
  run as_alice "$2"
  echo "$output"
  [[ $status != 0 && $output =~ $1 ]]
  fails on node1 test -e /etc/kvnode/cluster-id
}

snippet() { documented commands "$@"; }

typed() { on "$1" bash -euo pipefail -c "cd; $(snippet "$2" "$3")" </dev/null; }

answer() { rig outside curl --silent --max-time 60 --output body --write-out '%{http_code}' "$@"; }

@test "init names a closed port, a hidden disk and a sudo that cannot ask" {
  on node3 nft -f - <<<'table inet wall { chain in { type filter hook input priority 0; ip saddr 192.0.2.12 tcp dport 7776 reject; }; }'
  refused 'node2 cannot connect to node3 .*open port 7776' "$INIT"
  on node3 nft delete table inet wall
  on node1 mount --mkdir --bind /mnt/disk1 /home/disk1
  refused 'node1: /home/disk1 is hidden from the node' "$INIT --disks /home/disk1"
  on node1 umount /home/disk1
  run on node1 setsid --wait runuser -u alice -- ssh-agent sh -c "cd; ssh-add -q key; sudo $INIT"
  [[ $output == *'node2: '*'a password is required; run this at a terminal'* ]]
}

@test "init works under sudo, although any address can be bound, and certifies each host's full name and addresses" {
  ip netns exec "${KVNODE_RIG_PREFIX:-kvrig}-node1" sh -c 'echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind'
  # Only its address says which host it is.
  on node1 sh -c 'printf "[Node]\nName=other\n" >/etc/kvnode.conf.d/00-name.conf'
  as_alice "$(snippet README.md 'Then on one of the hosts')" | tee printed
  grep -F 'The page is at https://192.0.2.11:7776/' printed
  on node1 tar -C /etc/kvnode -c admin.token authority.pem | tar -x
  [ "$(answer 'https://node3.example.org:7776/?health' --cacert authority.pem --resolve node3.example.org:7776:192.0.2.13)" = 200 ]
  [ "$(answer 'https://[2001:db8::12]:7776/?health' --cacert authority.pem)" = 200 ]
}

publish() {
  GNUPGHOME=$PWD/gnupg "$here/../../../packaging/build-repository" --key packages@example.org repository "$@"
  tar -c repository | on node1 sh -c 'cd; tar -x'
  typed node1 docs/upgrading.md 'Publish it'
}

@test "a host installs the packages from a public prefix of the cluster, joins, and is upgraded from there" {
  mkdir -m 700 gnupg
  GNUPGHOME=$PWD/gnupg gpg --batch --passphrase '' --quick-generate-key packages@example.org ed25519
  publish "$KVNODE_DEB" "$KVCTL_DEB"
  rig push node4 repository/kvnode.gpg /root/kvnode.gpg
  on node4 sh -c 'rm -f /etc/apt/sources.list /etc/apt/sources.list.d/* /etc/apt/apt.conf.d/*prox*'
  typed node4 docs/upgrading.md 'On each host, with a copy'
  as_alice 'kvctl host add node4=192.0.2.14 --ssh --yes'
  publish "$KVNODE_DEB_NEXT" "$KVCTL_DEB_NEXT"
  on node4 sh -c 'apt-get update && apt-get upgrade -y' </dev/null
  [ "$(on node4 dpkg-query --show kvnode kvctl | grep -c '+next$')" = 2 ]
  on node4 timeout 600 kvctl status --wait
  # An index that was changed is not believed.
  sed 's/^Origin: .*/Origin: other/' repository/dists/stable/InRelease | on node1 kvctl put apt/dists/stable/InRelease
  fails on node4 apt-get update --error-on=any
}

has_renewed() { on "$1" openssl x509 -in /etc/kvnode/host.pem -noout -checkend $((50 * 86400)); }

@test "the package renews a certificate by its timer and at the start, and the timer fetches what a host has missed" {
  on node2 systemctl is-active kvnode-upkeep.timer
  on node2 systemctl stop kvnode-upkeep.timer
  on node2 kvctl cert renew --days 1
  fails has_renewed node2
  on node2 systemctl restart kvnode
  has_renewed node2
  on node2 kvctl cert renew --days 1
  rig poweroff node2
  as_alice 'kvctl cert renew --ssh --name kv.example.org' | grep 'node2 is down'
  rig start node2
  on node2 kvctl cert renew --days 1
  on node2 systemctl start kvnode-upkeep
  has_renewed node2
  [ "$(on node2 stat -c '%U %G %a' /etc/kvnode/host.pem)" = 'root kvnode 640' ]
  journal node2 --unit=kvnode-upkeep | grep 'node2: renewed'
  eventually answer 'https://kv.example.org:7776/?health' --cacert authority.pem --resolve kv.example.org:7776:192.0.2.12
  journal node2 --unit=kvnode KVNODE_TOKEN=root | grep 'changed public rule of apt/'
}

@test "a reinstalled host has another host key and another number for the node's user, and gets its disk back" {
  local copy
  on node2 timeout 600 kvctl status --wait
  copy=$(on node2 sh -c 'stat -c "%i %n" /mnt/disk1/kvnode/values/*/apt*')
  on node2 sh -ec 'apt-get purge -y -q kvnode kvctl; rm -rf /etc/kvnode* /var/lib/kvnode*; userdel kvnode; useradd --system --uid 777 kvnode
    rm /etc/ssh/ssh_host_*; ssh-keygen -A; systemctl restart ssh' </dev/null
  rig install node2 "$KVNODE_DEB" "$KVCTL_DEB"
  run as_alice 'kvctl host replace node2 --ssh --yes'
  [[ $output == *'another host key for 192.0.2.12'*'without sudo ssh-keygen -R 192.0.2.12'* ]]
  on node1 runuser -u alice -- sh -c 'cd; ssh-keygen -R 192.0.2.12; ssh-keyscan 192.0.2.12 >>.ssh/known_hosts'
  as_alice 'kvctl host replace node2 --ssh --yes' | tee printed
  grep -q 'node2: /mnt/disk1 is node2/1 again' printed
  grep -q 'until you run kvctl cert renew --ssh --new-authority' printed
  [ "$(on node2 sh -c 'stat -c "%i %n" /mnt/disk1/kvnode/values/*/apt*')" = "$copy" ]
  [ -z "$(on node2 find /mnt/disk1/kvnode ! -user kvnode)" ]
  on node2 kvctl status
}

@test "reset leaves a host as after the installation" {
  as_alice 'kvctl host remove node4 --ssh --yes'
  on node4 kvctl reset --disks /mnt/disk1 <<<node4
  on node3 kvctl reset <<<node3
  for node in node3 node4; do
    [ "$(on "$node" ls /mnt/disk1 /etc/kvnode | xargs)" = '/etc/kvnode: /mnt/disk1: lost+found' ]
    echo value | on "$node" kvctl put key
  done
}
