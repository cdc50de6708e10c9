#!/usr/bin/env bats
# What the documents tell administrators to type, as it stands there, on hosts as they would have them: three bare machines that
# become a cluster by hand, and a fourth that serves alone before it joins them. The tests go on from each other.

# bats file_tags=slow

# here comes from machines.bash.
# shellcheck disable=SC2016,SC2094,SC2154 # Expanded in the machines.
load machines

nodes=(node1 node2 node3 node4)
members=(node1 node2 node3)

setup_file() {
  boot_machines prepare_host
  # node1 and node4 can log in to all.
  on node1 ssh-keygen -q -N '' -f /root/.ssh/id_ed25519 -t ed25519
  on node1 cat /root/.ssh/id_ed25519 | on node4 sh -c 'umask 077; cat >/root/.ssh/id_ed25519'
  on node1 cat /root/.ssh/id_ed25519.pub >"$BATS_FILE_TMPDIR/key.pub"
  for node in "${nodes[@]}"; do on "$node" sh -c 'cat >/root/.ssh/authorized_keys' <"$BATS_FILE_TMPDIR/key.pub"; done
  dpkg-deb --extract "$KVCTL_DEB" "$BATS_FILE_TMPDIR/client"
  # The host that the guide calls backup.
  on node4 sh -c 'echo 192.0.2.11 backup >>/etc/hosts'
}

teardown_file() {
  if [ -e "$BATS_FILE_TMPDIR/loop" ]; then losetup --detach "$(cat "$BATS_FILE_TMPDIR/loop")"; fi
  end_cluster
}

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  skip_after_failure
}

teardown() { note_failure node1; }

# A machine with the packages in root's home.
prepare_host() {
  rig push "$1" "$KVNODE_DEB" "/root/$(basename "$KVNODE_DEB")"
  rig push "$1" "$KVCTL_DEB" "/root/$(basename "$KVCTL_DEB")"
  on "$1" mkdir -p -m 700 /root/.ssh
  on "$1" sh -c 'printf "StrictHostKeyChecking no\nLogLevel ERROR\n" >/root/.ssh/config'
}

# typed HOST PAGE WORDS: runs that example as root on a host; on all three hosts; or on a client, in this directory. What
# it asks for is standard input.
typed() {
  local node hosts=("$1") commands token=
  commands=$(documented commands "$2" "$3")
  if [ "$1" = client ]; then
    on node1 cat /etc/hosts >hosts
    rig outside unshare --mount env HOME="$PWD" PATH="$BATS_FILE_TMPDIR/client/usr/bin:$PATH" bash -euo pipefail -c "mount --bind hosts /etc/hosts; $commands"
    return
  fi
  if on node1 test -e /root/admin.token; then token=$(on node1 cat /root/admin.token); fi
  if [ "$1" = all ]; then hosts=("${members[@]}"); fi
  for node in "${hosts[@]}"; do
    on "$node" env ${token:+KVNODE_TOKEN="$token"} bash -euo pipefail -c "cd; $commands"
  done
}

# kvctl on a host, with the token that the guide has made.
kvctl_on() { on "$1" env KVNODE_TOKEN="$(on node1 cat /root/admin.token)" kvctl "${@:2}"; }

# Every host answers, and every value has its copies.
is_well() { kvctl_on node1 status >status 2>&1 && ! grep -qE '^(layout|copies|problem):' status; }

tells() { grep -q "$1" <(kvctl_on node1 status 2>&1); }

# The cluster has so many hosts, and nothing is on its way any more.
has_moved() {
  [ "$(kvctl_on node1 layout | grep -c ':7776$')" = "$1" ] && { kvctl_on node1 status >status 2>&1 || true; } &&
    ! grep -qE '^(layout|copies):' status
}

# await_copies HOST: waits as the documents say.
await_copies() { on "$1" env KVNODE_TOKEN="$(on node1 cat /root/admin.token)" timeout 600 kvctl status --wait; }

# reinstall HOST: nothing of kvnode is left on it, and then it gets the packages.
reinstall() {
  on "$1" sh -c 'apt-get purge -y -q kvnode kvctl; umount /var/lib/kvnode; sed -i /kvnode/d /etc/fstab
    rm -rf /etc/kvnode* /etc/systemd/system/kvnode* /var/lib/kvnode* /srv/kvnode; systemctl daemon-reload' </dev/null
  rig install "$1" "$KVNODE_DEB" "$KVCTL_DEB"
}

is_stored() { [ "$(kvctl_on node1 cat "$1")" = "$2" ]; }

@test "monitoring.md: a host alone, and how it does" {
  typed node4 docs/upgrading.md 'Upgrade one host after the other'
  on node4 sh -c 'cd; echo cat >cat; kvctl put backup/monday.tar cat; kvctl put damaged cat'
  typed node4 docs/monitoring.md '## Look at a host'
  [ "$(typed node4 docs/disks.md 'Each value is a file')" = "$(documented answer docs/disks.md 'Each value is a file')" ]
  typed node4 docs/cluster.md 'A node reads'
}

@test "disks.md: a disk of its own" {
  truncate -s 200M "$BATS_FILE_TMPDIR/disk"
  losetup --find --show "$BATS_FILE_TMPDIR/disk" >"$BATS_FILE_TMPDIR/loop"
  # shellcheck disable=SC2046 # Two numbers.
  on node4 mknod /dev/sdb1 b $(stat --format='%Hr %Lr' "$(cat "$BATS_FILE_TMPDIR/loop")")
  typed node4 docs/disks.md '### A disk of its own'
  on node4 mountpoint /var/lib/kvnode
  [ "$(on node4 kvctl cat backup/monday.tar)" = cat ]
}

@test "backup.md: backup and restore by hand" {
  typed node4 docs/backup.md '## With another backup program'
  typed node4 docs/backup.md 'Once that has ended'
  on node4 sh -c 'systemctl stop kvnode; rm -rf /var/lib/kvnode/*'
  typed node4 docs/backup.md 'Stop kvnode on all'
  [ "$(on node4 kvctl cat backup/monday.tar)" = cat ]
}

@test "disks.md: damaged values, and files of another owner" {
  on node4 bash -c 'echo dog >/var/lib/kvnode/values/*/damaged; kvctl check --repair || true'
  run typed node4 docs/disks.md 'To find out more'
  echo "$output"
  [[ $output == *'lost: '*damaged* ]]
  typed node4 docs/by-hand.md 'Without `Disks=`, the' | grep -F 'user.kvnode.key="damaged"'
  typed node4 docs/disks.md 'Correct the owner'
  on node4 kvctl del damaged
}

@test "disks.md: another data directory" {
  typed node4 docs/disks.md '### Another data directory'
  [[ $(on node4 kvctl where backup/monday.tar) == *'/srv/kvnode/'* ]]
  [ "$(on node4 kvctl cat backup/monday.tar)" = cat ]
  on node4 systemctl start kvnode-scrub
}

@test "network.md: another port" {
  typed node4 docs/network.md '## Another port'
  [ "$(on node4 kvctl cat backup/monday.tar)" = cat ]
  [[ $(journal node4 --unit kvnode) != *'Listen=7700 is not used'* ]]
  on node4 sh -c 'rm -r /etc/systemd/system/kvnode.socket.d /etc/kvnode.conf.d/port.conf
    systemctl daemon-reload; systemctl stop kvnode; systemctl start kvnode'
  [ "$(on node4 kvctl cat backup/monday.tar)" = cat ]
}

@test "by-hand.md: three hosts with three copies" {
  typed all README.md '`install.sh` leaves'
  typed all docs/by-hand.md 'On each host, as root'
  eventually has_layout node1
  on node1 sh -c 'echo value >/root/value && kvctl put first /root/value'
  [ "$(on node3 kvctl get first)" = value ]
}

@test "by-hand.md: an access key for S3" {
  typed node1 docs/by-hand.md 'To close a cluster'
  eventually is_well
  [[ $(get node1 node2 first) == 'ERROR: '*'token'* ]]
  (umask 077 && on node1 cat /root/admin.token >admin.token)
  echo cat >cat.jpg
  typed client docs/access.md 'For S3 clients'
  typed client docs/access.md '`kvctl` reads the secret'
  cmp cat.jpg copy.jpg
}

@test "disks.md: a disk that is replaced while the host is off" {
  rig poweroff node3
  rig disk node3 200
  # As mkfs leaves it.
  chown root:root "$(rig data node3)"
  chmod 755 "$(rig data node3)"
  rig start node3
  has_property node3 ActiveState failed
  [ "$(get node1 node1 photos/cat.jpg)" = cat ]
  typed node3 docs/disks.md '### A replaced disk'
  await_copies node3
  on node3 sh -c 'grep -q cat /var/lib/kvnode/values/*/photos%2Fcat.jpg'
  eventually is_well
}

@test "disks.md: a disk that is replaced while the host runs" {
  on node2 sh -c 'systemctl stop kvnode; rm -rf /var/lib/kvnode/*'
  typed node2 docs/disks.md '### A replaced disk'
  await_copies node1
  on node2 sh -c 'grep -q cat /var/lib/kvnode/values/*/photos%2Fcat.jpg'
  eventually is_well
}

@test "by-hand.md: a host that has served alone is added" {
  on node4 sh -c 'cd; echo other >other; for key in photos/cat.jpg first own; do kvctl put $key other; done'
  typed node1 docs/cluster.md 'To see beforehand'
  typed node1 docs/by-hand.md 'Add the new host at'
  eventually has_moved 4
  is_stored own other
  is_stored photos/cat.jpg cat
}

@test "cluster.md: what the cluster has not taken is adopted" {
  typed node4 docs/cluster.md 'Nothing is overwritten'
  is_stored photos/cat.jpg other
  is_stored from-node4/first other
  typed node4 docs/cluster.md 'To remove them from the host'
  on node4 sh -c 'mkdir /srv/photos && echo dog >/srv/photos/dog.jpg'
  typed node4 docs/cluster.md 'In the same way'
  eventually is_stored photos/dog.jpg dog
  typed node4 docs/failures.md 'A value is stranded'
}

@test "by-hand.md: a host is removed" {
  typed node1 docs/by-hand.md '### Remove a host'
  eventually has_moved 3
  await_copies node1
  typed node1 docs/by-hand.md 'Its values move to the others'
  is_stored photos/dog.jpg dog
}

@test "monitoring.md: Prometheus on another host" {
  typed node1 docs/monitoring.md 'Port 7777 listens'
  rig outside curl --silent --fail http://192.0.2.11:7777/metrics | grep -q kvnode_build_info
  on node1 curl --silent --fail http://127.0.0.1:7777/healthz
}

@test "network.md: the firewall" {
  snippet docs/network.md '## Firewall' | on node1 sh -c 'cat >/etc/nftables-kvnode.conf'
  typed node1 docs/network.md 'Load them'
  # What the unit does at a boot. systemd has no right to it in these machines.
  on node1 nft -f /etc/nftables.conf
  on node1 nft list table inet kvnode
  [[ $(get node2 node1 first) == 'ERROR: '*'token'* ]]
  # The client is in the network, and no monitoring host.
  fails rig outside curl --silent --max-time 5 http://192.0.2.11:7777/metrics
  eventually is_well
}

@test "by-hand.md: a token" {
  typed node1 docs/access.md '`--prefix` confines'
  typed node1 docs/by-hand.md 'After each further'
  on node1 cat /root/backup.token >backup.token
  echo a >a
  typed client docs/access.md 'With `nc`, a line'
  is_stored backup/a a
  typed node1 docs/access.md '`--allow` takes'
  on node1 systemctl reload kvnode
  eventually tells 'problem: a setting differs: Tokens= is #.* on node1; #.* on node2 and node3'
  for node in node2 node3; do
    on node1 cat /etc/kvnode/tokens | on "$node" sh -c 'cat >/etc/kvnode/tokens && systemctl reload kvnode'
  done
  eventually is_well
}

@test "by-hand.md: a secret for the hosts" {
  typed node1 docs/by-hand.md 'The file with the secret'
  eventually is_well
  fails on node2 grep unsigned /etc/kvnode/secret
}

@test "by-hand.md: certificates, for clients, between hosts and in a token's place" {
  on node1 sh -c 'cd; echo value >mykey; KVNODE_TOKEN=$(cat admin.token) kvctl put mykey mykey'
  typed node1 docs/by-hand.md 'Without an authority'
  # What the client is given.
  on node1 tar -C /root -c ca admin.token | tar -x
  [ "$(KVNODE_TOKEN_FILE=admin.token typed client docs/network.md 'Clients need')" = $'value\nvalue\nvalue' ]
  typed node1 docs/by-hand.md '### Between hosts'
  eventually is_well
  typed node1 docs/access.md '## Client certificates'
  on node1 tar -C /root -c ca | tar -x
  [ "$(typed client docs/access.md 'The client then needs')" = a ]
}

@test "by-hand.md: with certificates, a lost host is set up again, and a host is added" {
  reinstall node3
  typed node1 docs/by-hand.md 'To give a reinstalled'
  await_copies node1
  on node3 sh -c 'grep -q value /var/lib/kvnode/values/*/mykey'
  reinstall node4
  typed node1 docs/cluster.md 'To see beforehand'
  typed node1 docs/by-hand.md 'If the hosts use [certificates]'
  typed node1 docs/by-hand.md 'Add the new host at'
  await_copies node1
  has_moved 4
  eventually is_well
}

@test "by-hand.md: certificates of certbot" {
  # What certbot would leave.
  on node1 sh -c 'cd; mkdir -p /etc/letsencrypt/live/node1.example.org /etc/letsencrypt/renewal-hooks/deploy
    cp ca/node1.pem /etc/letsencrypt/live/node1.example.org/fullchain.pem
    cp ca/node1.key /etc/letsencrypt/live/node1.example.org/privkey.pem
    sed -i /^Peers/d /etc/kvnode.conf.d/tls.conf'
  snippet docs/by-hand.md '### Certificates of certbot' | on node1 sh -c 'cat >/etc/letsencrypt/renewal-hooks/deploy/kvnode'
  typed node1 docs/by-hand.md 'Make it executable'
  typed node1 docs/by-hand.md '**A private key that only root'
  on node1 curl --silent --fail --cacert /root/ca/authority.pem 'https://node1:7776/?health'
}
