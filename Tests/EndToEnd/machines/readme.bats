#!/usr/bin/env bats
# The README's cluster, typed as it stands there, on four fresh machines with two disks each. The tests go on from each other.

# bats file_tags=slow

# shellcheck disable=SC2016,SC2154 # Expanded in the machines; machines.bash sets variables.
load machines

setup_file() {
  ssh-keygen -q -N '' -t ed25519 -f "$BATS_FILE_TMPDIR/key"
  boot_machines prepare_host
  dpkg-deb --extract "$KVCTL_DEB" "$BATS_FILE_TMPDIR/client"
}

teardown_file() {
  if [ -e "$BATS_FILE_TMPDIR/loop" ]; then losetup --detach "$(cat "$BATS_FILE_TMPDIR/loop")"; fi
  end_cluster
}

setup() {
  cd "$BATS_FILE_TMPDIR" || return
  skip_after_failure
}

teardown() { note_failure node2; }

# A machine with empty disks, the packages in root's home, and a key with which root logs in to all.
prepare_host() {
  attach_disks "$1" 300M
  rig push "$1" "$KVNODE_DEB" "/root/$(basename "$KVNODE_DEB")"
  rig push "$1" "$KVCTL_DEB" "/root/$(basename "$KVCTL_DEB")"
  let_root_in "$1"
}

# typed HOST PAGE WORDS: runs that example as root on a host, or on a client in this directory.
typed() {
  local commands
  commands=$(documented commands "$2" "$3")
  if [ "$1" = client ]; then client "$commands"; else on "$1" bash -euo pipefail -c "cd; $commands" </dev/null; fi
}

client() {
  rig outside env HOME="$PWD" PATH="$PWD/client/usr/bin:$PATH" bash -euo pipefail -c "$1"
}

# answer URL CURL-ARGUMENT...: the status that a client gets.
answer() { rig outside curl --silent --max-time 60 --output body --write-out '%{http_code}' "$@"; }

# has_disks COUNT: so many are in use, and no data directory stores values.
has_disks() { [ "$(on node2 kvctl disk list | grep -cE '^node[1-4]/[1-9][0-9]* +ok ')" = "$1" ] && ! on node2 kvctl disk list | grep -E '^node[1-4](/0)? +ok '; }

@test "four commands make a closed cluster on all disks" {
  local node
  for node in node1 node2 node3; do typed "$node" README.md '`install.sh` leaves'; done
  typed node1 README.md 'Then on one of the hosts' | tee printed
  has_disks 6
  for node in 1 2 3; do
    on "node$node" kvctl status
    [ "$(answer "http://192.0.2.1$node:7776/?list")" = 401 ]
  done
  [ "$(on node2 stat -c '%U %G %a' /etc/kvnode/{host.pem,authority.key} | xargs)" = 'root kvnode 640 root root 600' ]
  on node1 tar -C /etc/kvnode -c admin.token authority.pem | tar -x
  # The lines that it prints, where a client has the two files.
  client "$(sed -n 's,/etc/kvnode/,,g; s/^  //p' printed)"
  echo cat >cat.jpg
  typed client README.md 'The cluster now has'
  cmp cat.jpg copy.jpg
  cmp cat.jpg other.jpg
}

@test "other local users have no rights, and the package's own services work" {
  local user package process
  for user in nobody kvnode; do
    run on node2 setpriv --reuid "$user" --regid "$(on node2 id -g "$user")" --clear-groups kvctl cat photos/cat.jpg
    [[ $status = 1 && $output == *'a token is needed'* ]]
  done
  [ "$(on node2 kvctl cat photos/cat.jpg)" = cat ]
  on node2 systemctl start kvnode-scrub
  [ "$(on node2 cat /var/lib/kvnode-state/last-check)" = 0 ]
  # The next packages take the names of this release's, beside those of an earlier one that sort after them.
  on node2 sh -c 'cd; mv kvnode_*.deb kvnode_0.9.0_all.deb; mv kvctl_*.deb kvctl_0.9.0_all.deb'
  for package in "$KVNODE_DEB_NEXT" "$KVCTL_DEB_NEXT"; do rig push node2 "$package" "/root/$(basename "${package/+next/}")"; done
  process=$(property node2 MainPID)
  typed node2 docs/upgrading.md 'Upgrade one host after the other'
  [ "$(on node2 dpkg-query --show kvnode kvctl | grep -c '+next$')" = 2 ]
  eventually was_replaced node2 "$process"
  on node2 timeout 600 kvctl status --wait
}

@test "a key for an application, a public bucket and an expiry take one command each" {
  typed node3 README.md 'On any host, make a bucket' | tee printed
  grep -o -m 1 'kvnode_[0-9a-f]*' printed >app.token
  [ "$(answer http://192.0.2.11:7776/photos/dog.jpg --user "app:$(cat app.token)" --upload-file cat.jpg)" = 201 ]
  [ "$(answer http://192.0.2.11:7776/other --user "app:$(cat app.token)" --upload-file cat.jpg)" = 403 ]
  [ "$(answer http://192.0.2.12:7776/photos/dog.jpg)" = 200 ]
  on node1 kvctl rule list | grep 'tmp/.*7d'
}

@test "a fourth host takes one command" {
  typed node4 README.md '`install.sh` leaves'
  typed node1 README.md 'Add a fourth host'
  has_disks 8
  on node4 kvctl status
  [ "$(answer http://192.0.2.14:7776/photos/cat.jpg)" = 200 ]
  [ "$(answer http://192.0.2.14:7776/other)" = 401 ]
}

@test "the host on which the cluster was made is lost, and takes one command" {
  on node1 sh -c 'apt-get purge -y -q kvnode kvctl && rm -rf /etc/kvnode* /var/lib/kvnode*' </dev/null
  rig poweroff node1
  new_disks node1 300M
  rig start node1
  typed node1 README.md '`install.sh` leaves'
  typed node2 README.md 'If a host is lost'
  has_disks 8
  on node1 kvctl status
  [ "$(answer http://192.0.2.11:7776/photos/new.jpg --user "app:$(cat app.token)" --upload-file cat.jpg)" = 201 ]
  [ "$(on node1 kvctl cat photos/cat.jpg)" = cat ]
}

@test "network.md and security.md: certificates and the authority are renewed while the nodes run" {
  local process
  process=$(property node3 MainPID)
  typed node4 docs/network.md 'To renew all certificates'
  [ "$(answer https://s3.example.org:7776/photos/cat.jpg --cacert authority.pem --resolve s3.example.org:7776:192.0.2.13)" = 200 ]
  typed node4 docs/security.md '### A stolen system disk'
  fails answer https://192.0.2.13:7776/photos/cat.jpg --cacert authority.pem
  has_property node3 MainPID "$process"
  on node3 timeout 600 kvctl status --wait
  on node3 kvctl status
}

@test "network.md: certbot's hook gives clients a public certificate" {
  on node1 sh -ec 'mkdir -p /etc/letsencrypt/live/s3.example.org /etc/letsencrypt/renewal-hooks/deploy; cd /etc/letsencrypt/live/s3.example.org
    openssl req -x509 -noenc -newkey rsa:2048 -subj /CN=site -addext subjectAltName=DNS:s3.example.org -keyout privkey.pem -out fullchain.pem'
  typed node1 docs/network.md 'On the host on which certbot runs'
  on node1 cat /etc/letsencrypt/live/s3.example.org/fullchain.pem >public.pem
  on node3 systemctl start kvnode-upkeep
  eventually answer https://s3.example.org:7776/photos/cat.jpg --fail --cacert public.pem --resolve s3.example.org:7776:192.0.2.13
  on node1 kvctl cert remove s3.example.org --ssh
}

@test "a host is removed, and stays off after a boot" {
  on node1 kvctl host remove node4 --ssh --yes
  has_disks 6
  [ -z "$(on node4 find /etc/kvnode /etc/kvnode.conf.d -type f)" ]
  rig reboot node4
  has_property node4 ActiveState inactive
  fails answer 'http://192.0.2.14:7776/?health'
}

# as_admin URL CURL-ARGUMENT...
as_admin() { answer "$@" --user "admin:$(cat admin.token)"; }

has_its_copy() { on "$(cat owner)" cat "$(cat path)" | cmp --silent - monday.tar; }

@test "cluster.md and disks.md: a limit holds after a reload, and kvctl names the file of a value" {
  seq 100000 >monday.tar
  [ "$(as_admin http://192.0.2.11:7776/backup/monday.tar --upload-file monday.tar)" = 201 ]
  on node1 timeout 600 kvctl status --wait
  typed node1 docs/disks.md 'Each value is a file' | awk '{ print $2 }' >path
  # The path is that on the first owner.
  on node1 kvctl where backup/monday.tar --json | jq -r .owner >owner
  has_its_copy
  typed node1 docs/cluster.md 'A node reads'
  truncate -s 11G huge
  [ "$(as_admin http://192.0.2.11:7776/huge --upload-file huge)" = 413 ]
  typed node1 docs/cluster.md 'To see beforehand' | grep node4
}

@test "disks.md: the key of a damaged file is found, and files get their owner back" {
  local owner
  owner=$(cat owner)
  # A running node would mend the copy, and empty the quarantine.
  on "$owner" sh -c 'systemctl stop kvnode; echo damaged >"$0"; kvctl check --repair || true' "$(cat path)"
  typed "$owner" docs/disks.md 'This prints their keys' | grep -F 'user.kvnode.key="backup/monday.tar"'
  on "$owner" systemctl start kvnode
  on node1 timeout 600 kvctl status --wait
  [ "$(as_admin http://192.0.2.11:7776/backup/monday.tar)" = 200 ]
  cmp body monday.tar
  eventually has_its_copy
  on "$owner" sh -c 'chown root: "$0" /var/lib/kvnode/format' "$(cat path)"
  typed "$owner" docs/disks.md 'Correct the owner'
  typed "$owner" docs/disks.md 'And that of the disks'
  [ "$(on "$owner" stat -c %U "$(cat path)" /var/lib/kvnode/format | xargs)" = 'kvnode kvnode' ]
}

@test "disks.md: the journal names what the weekly check has found, and a further check finds it repaired" {
  local owner
  owner=$(cat owner)
  on "$owner" sh -c 'echo damaged >"$0"; systemctl start kvnode-scrub || true' "$(cat path)"
  eventually has_its_copy
  on "$owner" journalctl --sync
  typed "$owner" docs/disks.md 'To find out more' >printed
  grep 'a damaged value was moved away.* key=backup/monday.tar' printed
  grep -x 'damaged  *0' printed
}

# serves_all HOST: it has its disks and the cluster's keys, and no copy is missing.
serves_all() {
  on "$1" timeout 600 kvctl status --wait
  has_disks 6
  [ "$(as_admin "http://192.0.2.1${1#node}:7776/backup/monday.tar")" = 200 ]
  cmp body monday.tar
}

@test "disks.md: the data directory moves to a disk of its own, which is then replaced, and the values stay on theirs" {
  local copy
  copy=$(on node1 sh -c 'stat -c "%i %z %n" /mnt/disk*/kvnode/values/*/backup%2Fmonday.tar')
  truncate -s 200M system-disk
  losetup --find --show system-disk >loop
  # shellcheck disable=SC2046 # Two numbers.
  on node1 mknod /dev/sdb1 b $(stat --format='%Hr %Lr' "$(cat loop)")
  typed node1 docs/disks.md '### A disk of its own'
  on node1 mountpoint /var/lib/kvnode
  serves_all node1
  on node1 sh -ec 'mkdir /run/below; mount --bind /var/lib /run/below; cp -a /var/lib/kvnode.old/. /run/below/kvnode'
  typed node1 docs/disks.md 'If you have copied the values'
  [ -z "$(on node1 ls /run/below/kvnode)" ]
  serves_all node1
  on node1 sh -ec 'systemctl stop kvnode; umount /run/below /var/lib/kvnode; mkfs.ext4 -q -F /dev/sdb1; mount /var/lib/kvnode'
  fails on node1 systemctl start kvnode
  typed node1 docs/disks.md '### A replaced disk'
  serves_all node1
  [ "$(on node1 sh -c 'stat -c "%i %z %n" /mnt/disk*/kvnode/values/*/backup%2Fmonday.tar')" = "$copy" ]
}

@test "disks.md: the weekly check packs the values on the disks" {
  typed node1 docs/disks.md 'To compress every week'
  on node1 sh -ec 'cd; mkdir old; seq 100000 >old/packed; touch -d "2 days ago" old/packed; kvctl adopt old ""'
  on node1 timeout 600 kvctl status --wait
  on node1 systemctl start kvnode-scrub
  on node1 sh -c 'cat /mnt/disk*/kvnode/values/*/packed' >packed
  fails cmp packed monday.tar
  zstdcat packed | cmp - monday.tar
}

@test "monitoring.md and network.md: metrics for a key, on the host and from afar, until the firewall is loaded" {
  echo "user = admin:$(cat admin.token)" | on node1 sh -c 'cat >/root/.curlrc'
  typed node1 docs/monitoring.md '## Look at a host' >printed
  grep '^kvnode_build_info' printed
  grep -q '"node":"node3"' printed
  typed node1 docs/monitoring.md 'Port 7777 listens'
  [ "$(answer http://192.0.2.11:7777/metrics) $(as_admin http://192.0.2.11:7777/metrics)" = '401 200' ]
  snippet docs/network.md '## Firewall' | on node1 sh -c 'cat >/etc/nftables-kvnode.conf'
  typed node1 docs/network.md 'Load them'
  fails as_admin http://192.0.2.11:7777/metrics
  rig outside ip address add 192.0.2.250/24 dev host0
  [ "$(as_admin http://192.0.2.11:7777/metrics --interface 192.0.2.250)" = 200 ]
  on node2 kvctl status
  serves_all node1
}

@test "disks.md and network.md: a host keeps its disks with another data directory and another port" {
  local node
  typed node3 docs/disks.md '### Another data directory'
  on node3 sh -c 'rm -r /var/lib/kvnode/*'
  typed node3 docs/network.md '## Another port'
  for node in node1 node2 node3; do
    on "$node" sh -c 'sed -i "/^node3=/s/$/:7700/" /etc/kvnode.conf.d/cluster.conf && systemctl reload kvnode'
  done
  on node2 timeout 600 kvctl status --wait
  has_disks 6
  [ "$(as_admin http://192.0.2.13:7700/backup/monday.tar)" = 200 ]
  cmp body monday.tar
}
