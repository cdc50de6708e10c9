#!/usr/bin/env bats
# docs/second-site.md, typed as it stands there. The first site is the README's cluster. node4 is the second, behind a slow link that
# breaks, and takes no connections. The tests go on from each other.

# bats file_tags=slow

# shellcheck disable=SC2016,SC2154 # Expanded in the machines; machines.bash sets variables.
load machines

first=(node1 node2 node3)

setup_file() {
  ssh-keygen -q -N '' -t ed25519 -f "$BATS_FILE_TMPDIR/key"
  boot_machines prepare_host
}

teardown_file() { end_cluster; }

setup() {
  cd "$BATS_FILE_TMPDIR" || return
  skip_after_failure
}

teardown() {
  note_failure node4
  [ -n "${BATS_TEST_COMPLETED:-}" ] || journal node4 --unit='kvnode-follow@*' --lines=30
}

prepare_host() {
  attach_disks "$1" 300M
  let_root_in "$1"
  rig install "$1" "$KVNODE_DEB" "$KVCTL_DEB"
}

# typed HOST PAGE WORDS [SED-SCRIPT]: runs that example as root.
typed() { on "$1" bash -euo pipefail -c "cd; $(documented commands "$2" "$3" | sed "${4-}")" </dev/null; }

# carry_key FROM TO
carry_key() {
  typed "$1" docs/second-site.md 'On a host of the first site'
  on "$1" tar -C /root -c first.key first.pem | on "$2" tar -C /root -x
}

narrow_link() {
  on node4 nft -f - <<'RULES'
table inet narrow {
  chain in {
    type filter hook input priority filter; policy accept;
    iif lo accept
    tcp dport 7776 drop
    limit rate over 1 mbytes/second burst 200 kbytes drop
  }
}
RULES
}

# Stores numbered values, and notes when each was acknowledged.
start_writer() {
  on node2 sh -c 'cat >/root/writer; : >/root/acknowledged' <<'SCRIPT'
cd /root
for number in $(seq 100000); do
  yes "$number" | head -c 30000 >value
  kvctl put "photos/stream/$number" value && echo "$number $(date -u +%FT%T.%3NZ)" >>acknowledged && sync acknowledged
  sleep 0.1
done
SCRIPT
  on node2 systemd-run --quiet --collect --unit=writer sh /root/writer
}

complete_up_to() { on "$1" kvctl rule list --json | jq -r '.rules[] | select(.kind == "follow") | .complete_up_to // ""'; }

is_complete_after() { [[ $(complete_up_to "$1") > $2 ]]; }

await_complete() {
  local now
  now=$(date -u +%FT%T.%3NZ)
  eventually is_complete_after "$1" "$now" || eventually is_complete_after "$1" "$now"
}

has_ended() { ! on "$1" systemctl is-active --quiet kvnode-follow@photos.service; }

has_written() { (($(on node2 sh -c 'wc -l </root/acknowledged') > $1)); }

write_more() { eventually has_written $(($(on node2 sh -c 'wc -l </root/acknowledged') + $1)); }

# has_values HOST: all whose numbers are on standard input.
has_values() { on "$1" sh -ec 'for number in $(cat); do [ "$(kvctl cat "photos/stream/$number" | md5sum)" = "$(yes "$number" | head -c 30000 | md5sum)" ]; done'; }

@test "one command starts a service that follows over a slow link, also after a break and a power cut" {
  typed node1 README.md 'Then on one of the hosts'
  on node4 kvctl init node4=192.0.2.14 --disks '/mnt/disk*'
  on node1 sh -ec 'kvctl bucket new photos; head -c 6M /dev/urandom >/root/large; kvctl put photos/large /root/large'
  carry_key node1 node4
  narrow_link
  start_writer
  typed node4 docs/second-site.md 'There, as root'
  on node4 rm /root/first.key /root/first.pem
  rig unplug node4
  write_more 20
  rig plug node4
  await_complete node4
  on node4 sync
  rig crash node4
  rig start node4
  narrow_link
  await_complete node4
  [ "$(on node4 kvctl cat photos/large | md5sum)" = "$(on node1 sh -c 'md5sum </root/large')" ]
  on node4 kvctl status | grep 'second site of photos/ from https://192.0.2.11:7776: complete up to'
  fails on node4 kvctl put photos/other /etc/hostname
}

@test "an upgrade of the packages restarts the follower" {
  local process
  process=$(on node4 systemctl show --property=MainPID --value kvnode-follow@photos.service)
  rig install node4 "$KVNODE_DEB_NEXT" "$KVCTL_DEB_NEXT"
  [ "$(on node4 systemctl show --property=MainPID --value kvnode-follow@photos.service)" != "$process" ]
  await_complete node4
}

@test "the first site is lost under writes, and the second has all that it called complete" {
  local node time
  rig unplug node4
  write_more 10
  on node2 cat /root/acknowledged >acknowledged
  for node in "${first[@]}"; do rig crash "$node"; done
  rig plug node4
  time=$(complete_up_to node4)
  typed node4 docs/second-site.md 'If the first site is lost' | grep 'photos/: clients can write here; it is complete up to'
  awk -v "time=$time" '$2 < time { print $1 }' acknowledged >promised
  (($(wc -l <promised) > 20))
  has_values node4 <promised
  on node4 sh -ec 'echo new >/root/new; kvctl put photos/new /root/new; kvctl delete photos/large'
  eventually has_ended node4 || eventually has_ended node4
}

@test "the first site follows back, keeps what only it had, and takes over again" {
  local node last
  for node in "${first[@]}"; do rig start "$node"; done
  on node1 timeout 600 kvctl status --wait
  on node4 nft delete table inet narrow
  carry_key node4 node1
  typed node1 docs/second-site.md 'Once the first site runs again' | tee printed
  grep 'to copy: 1 value' printed
  await_complete node1
  diff <(on node1 kvctl ls photos/) <(on node4 kvctl ls photos/)
  on node1 kvctl unfollow photos/
  [ "$(on node3 kvctl cat photos/new)" = new ]
  last=$(tail -n 1 acknowledged | cut -d ' ' -f 1)
  on node1 kvctl undelete "photos/stream/$last"
  (cat promised && echo "$last") | has_values node3
}

@test "the second site follows again, and takes back what a thief then deletes" {
  local before
  on node1 kvctl access-key revoke second
  carry_key node1 node4
  typed node4 docs/second-site.md 'There, as root'
  await_complete node4
  on node4 kvctl ls photos/ >before
  before=$(date -u +%FT%T.%3NZ)
  on node1 sh -ec 'kvctl del -r photos/ --yes; kvctl rule remove photos/ --keep --yes'
  await_complete node4
  [ -z "$(on node4 kvctl ls photos/ || true)" ]
  typed node4 docs/second-site.md 'The damage arrives' "s/1h/$before/"
  on node4 kvctl ls photos/ | diff before -
  has_values node4 <promised
}
