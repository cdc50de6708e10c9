#!/usr/bin/env bats
# docs/backup.md on the README's cluster, with versions, a lock, parts and writes under way. node4 is the host `backup`. The tests go on
# from each other.

# bats file_tags=slow

# shellcheck disable=SC2016,SC2154 # Expanded in the machines; machines.bash sets variables.
load machines
load three-hosts

prepare_host() {
  on "$1" sh -c 'echo 192.0.2.14 backup >>/etc/hosts'
  let_root_in "$1"
  [ "$1" != node4 ] || return 0
  attach_disks "$1" 600M
  rig install "$1" "$KVNODE_DEB" "$KVCTL_DEB"
}

# The node's user has another number there, and the machine another name.
prepare_other_host() {
  on "$1" sh -c 'useradd --system --uid 777 --user-group kvnode; echo fresh >/etc/hostname'
  prepare_host "$1"
}

# typed HOST PAGE WORDS: runs that example as root on a terminal, and answers yes. The host has its own directory in a backup by hand.
typed() {
  documented commands "$2" "$3" | sed "s,by-hand/node1,by-hand/$1," | on "$1" tee /root/typed
  echo y | on "$1" script --quiet --return --command 'bash -euo pipefail /root/typed' /dev/null
}

# The AWS CLI of a client that got its key and the authority before the backup.
client() {
  rig outside env HOME="$PWD" AWS_EC2_METADATA_DISABLED=true AWS_ACCESS_KEY_ID=admin AWS_SECRET_ACCESS_KEY="$(cat admin.token)" \
    AWS_DEFAULT_REGION=us-east-1 aws --endpoint-url https://192.0.2.13:7776 --ca-bundle authority.pem --output text "$@"
}

write() { on node1 sh -c 'echo "$1" >/root/value && kvctl put "$0" /root/value' "$1" "$2"; }

# Stores 1, 2, 3, … under a key each, and as versions of one key.
start_writer() {
  on node3 sh -c 'echo 0 >/root/acknowledged; cat >/root/writer' <<'SCRIPT'
cd /root
for number in $(seq 100000); do
  echo "$number" >number
  kvctl put "stream/$number" number
  kvctl put docs/busy number
  echo "$number" >>acknowledged
  sleep 0.2
done
SCRIPT
  on node3 systemd-run --quiet --unit=writer sh -e /root/writer
}

acknowledged() { on node3 tail -n 1 /root/acknowledged; }

has_written_beyond() { (($(acknowledged) > $1)); }

shows_backup() { on node1 kvctl status | grep -E '^last backup: [0-9]+ (s|min) ago$'; }

expiry_waits() { [[ $(on node1 kvctl status || true) == *'kvctl rule resume'* ]]; }

spoil() {
  write docs/plan encrypted
  write docs/plan encrypted
  write later later
  on node1 kvctl del large
}

# versions KEY: their contents, newest first.
versions() { on node2 sh -c 'kvctl versions "$0" | while read -r id rest; do kvctl get "$0" --version "$id"; done' "$1" | xargs; }

has_all() {
  local node count latest
  count=$(cat count)
  [ "$(versions docs/plan)" = 'good first' ]
  [ "$(on node2 sh -c 'kvctl cat $(seq -f stream/%g "$0")' "$count")" = "$(seq "$count")" ]
  latest=$(on node2 kvctl cat docs/busy)
  ((latest >= count))
  diff <(versions docs/busy) <(seq "$latest" -1 1 | xargs)
  on node3 kvctl cat large | cmp - large
  run on node1 kvctl cat later
  [ "$status" = 2 ]
  run client s3api delete-object --bucket vault --key deed --version-id "$(cat locked)"
  [[ $output == *AccessDenied* ]]
  [ "$(client s3api get-object --bucket vault --key deed --query ObjectLockMode got)" = COMPLIANCE ]
  cmp got deed
  for node in "${hosts[@]}"; do on "$node" kvctl check; done
  eventually expiry_waits
  typed node1 docs/rules.md '### After a restore'
  eventually on node1 kvctl status
  [ "$(on node2 stat -c '%U %a' /etc/kvnode/{host.pem,authority.key} | xargs)" = 'root 640 root 600' ]
}

@test "a cluster is backed up while a client writes, and only root can read the backup" {
  local node parts
  for node in "${hosts[@]}"; do on "$node" sh -c 'printf "[Cluster]\nSplitAbove=64M\n" >/etc/kvnode.conf.d/parts.conf'; done
  typed node1 README.md 'Then on one of the hosts'
  on node1 tar -C /etc/kvnode -c admin.token authority.pem | tar -x
  on node1 kvctl rule set docs/ --keep 7d --yes
  on node1 kvctl rule set tmp/ --expire 7d --yes
  write docs/plan first
  write docs/plan good
  echo deed >deed
  client s3api create-bucket --bucket vault --object-lock-enabled-for-bucket
  client s3api put-object --bucket vault --key deed --body deed --object-lock-mode COMPLIANCE \
    --object-lock-retain-until-date "$(date -u -d tomorrow +%FT%TZ)" --query VersionId >locked
  head -c 65M /dev/urandom >large
  on node1 sh -c 'cat >/root/large && kvctl put large /root/large && kvctl status --wait' <large
  on node1 kvctl backup backup:/kvnode --ssh
  start_writer
  eventually has_written_beyond 3
  acknowledged >count
  typed node1 docs/backup.md '## Backup'
  eventually has_written_beyond "$(acknowledged)"
  on node3 systemctl stop writer
  # Each part has three copies, in each of two backups.
  parts=$(on node1 find /mnt -name '%00kvnode%2Fpart%2F*' -size +0 | wc -l)
  ((parts > 1))
  [ "$(on node4 find /kvnode -name '%00kvnode%2Fpart%2F*' -size +0 | wc -l)" = $((6 * parts)) ]
  [ -n "$(on node4 find /kvnode -name '%00kvnode%2Fpart%2F*' -links 2)" ]
  [ -z "$(on node4 find /kvnode -mindepth 1 '(' -perm /077 -o ! -user root ')')" ]
  eventually shows_backup
  typed node2 docs/backup.md '## Verify'
}

@test "a restore over the used stores leaves no later version" {
  spoil
  typed node2 docs/backup.md '## Restore'
  has_all
}

@test "new machines need the packages, mounted disks and one command" {
  on node4 tar --xattrs -C / -c kvnode >backup.tar
  boot_machines prepare_other_host
  on node4 tar --xattrs -C / -x <backup.tar
  typed node3 docs/backup.md '## Restore'
  rig reboot node1
  on node1 timeout 600 kvctl status --wait
  has_all
}

@test "the way by hand has all disks too" {
  local node
  for node in "${hosts[@]}"; do typed "$node" docs/backup.md '## With another backup program'; done
  for node in "${hosts[@]}"; do
    typed "$node" docs/backup.md 'Once that has ended'
    typed "$node" docs/backup.md 'The configuration has'
  done
  spoil
  for node in "${hosts[@]}"; do on "$node" sh -c 'systemctl stop kvnode; rm /etc/kvnode/* /etc/kvnode.conf.d/*'; done
  for node in "${hosts[@]}"; do
    typed "$node" docs/backup.md '`kvctl restore` does not read'
    typed "$node" docs/backup.md 'Stop kvnode on all'
  done
  on node1 timeout 600 kvctl status --wait
  has_all
}

@test "a host on its own comes back from a directory, also on a machine of another name" {
  rig install node4 "$KVNODE_DEB" "$KVCTL_DEB"
  on node4 sh -ec 'cd; echo alone >value; kvctl put key value; install -m 600 value /etc/kvnode-notes; kvctl backup /srv/vault
    kvctl del key; rm /etc/kvnode-notes; hostname other'
  run on node4 kvctl restore /srv/vault --yes
  [[ $status = 1 && $output == *'choose one with --host'* ]]
  on node4 kvctl restore /srv/vault --host "$(on node4 ls /srv/vault)" --yes
  [ "$(on node4 kvctl cat key)" = alone ]
  [ "$(on node4 stat -c '%U %a' /etc/kvnode-notes)" = 'root 600' ]
}
