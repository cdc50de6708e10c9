# kvctl backup and kvctl restore, on clusters of kvctl init --disks.

# shellcheck disable=SC2154,SC2016 # support.bash and bats set variables; the programs in bin/ expand their own.

load ../helpers/lib/support
load ../helpers/lib/kvctl
load ../helpers/lib/hosts
load ../helpers/lib/backups

setup() { prepare_backups; }

teardown() { end_backups; }

@test "one command backs up three hosts, and one restores them on new machines with the clients' keys" {
  local node before target="backup:$PWD/it's a \$(vault)"
  found_three
  settle
  cp "$CLUSTER"/node1/{admin.token,authority.pem} .
  before=$(files && stat -c '%n %a' "$CLUSTER"/node?/*)
  at 1 backup "$target" --ssh
  assert_equal 60 "$(find it* -name '*precious*' | wc -l)"
  assert_equal '' "$(find it*/node? -perm /077)$(ls tmp)"
  has_no_snapshots
  for node in 1 2 3; do new_machine "$node"; done
  at 2 restore "$target" --ssh --yes
  assert_equal "$before" "$(files && stat -c '%n %a' "$CLUSTER"/node?/*)"
  is_as_filled
  curl --silent --fail --cacert authority.pem --user "admin:$(cat admin.token)" "https://127.0.0.3:$PORT/t/precious07" | cmp - sent/precious07
}

# bats test_tags=slow
@test "a run that fails on one host counts on none, and a cluster that has grown goes back to the run before" {
  found_three
  at 1 backup vault --ssh
  spoil
  around_copy 'node3/*/disk2' 'exit 11'
  refused 1 'node3: rsync failed with status 11' backup vault --ssh --keep 1
  rm bin/rsync
  touch "$CLUSTER/node2.off"
  refused 4 'node2: ssh .* failed' backup vault --ssh
  refused 4 'nothing was changed' restore vault --ssh --yes
  rm "$CLUSTER/node2.off"
  has_no_snapshots
  assert_equal encrypted "$(at 1 get docs/a)"
  new_machine 4
  at 1 host add node4=127.0.0.4 --ssh --yes
  eventually 30 reports 'last backup: .* ago; none of node4'
  at 1 restore vault --ssh --yes
  node_is_gone 4
  is_as_filled
  at 2 backup vault
  ends_with 0 at 1 restore vault --ssh --dry-run
  assert_matches 'The backups are of different runs' "$output"
}

@test "a restore leaves exactly the snapshot in a used store, and no node serves half of one" {
  local backup file
  found_one
  at 1 backup vault
  backup=$(complete_backups)
  spoil
  at 1 snapshot begin
  install -D value "$CLUSTER/data1/mine/values/file"
  configure 1 later '[Limits]' HeaderTimeout=77s
  file=$(echo mnt/node1/disk?/kvnode/values/*/*precious01)
  touch --reference "$file" stamp
  head -c 10000 /dev/zero >"$file"
  touch --reference stamp "$file"
  around_copy disk2 'exit 11'
  refused 1 'the restore is not complete' restore vault --yes
  run -78 timeout 100 "$KVNODE" --config "$CLUSTER/node1.conf"
  assert_matches 'run kvctl restore again' "$output"
  rm bin/rsync
  program systemctl '[[ $1 == disable ]]'
  refused 1 'systemctl enable kvnode failed' restore vault --yes
  rm bin/systemctl
  cmp value "$CLUSTER/data1/mine/values/file"
  rm -r "$CLUSTER/data1/mine"
  diff <(contents "$backup/data") <(contents "$CLUSTER/data1")
  diff <(contents "$backup/disk1") <(contents mnt/node1/disk1/kvnode)
  diff <(contents "$backup/disk2") <(contents mnt/node1/disk2/kvnode)
  [[ ! -e $CLUSTER/node1.conf.d/later.conf ]]
  service 1 restart
  settle
  is_as_filled
  at 1 del docs/a
  at 1 undelete docs/a
  assert_equal good "$(at 1 get docs/a)"
}

# bats test_tags=slow
@test "a disk that was added after the backup brings nothing back, and disks may be mounted elsewhere" {
  found_one
  at 1 backup vault
  empty_disk mnt/node1/disk3
  at 1 disk add "$PWD/mnt/node1/disk3"
  settle
  spoil
  at 1 restore vault --yes
  assert_equal '' "$(ls mnt/node1/disk3/kvnode)"
  is_as_filled
  new_machine 1
  umount mnt/node1/disk1
  at 1 restore vault --yes
  is_as_filled
}

# bats test_tags=slow
@test "backups share unchanged files, the last two stay, and the status has the age" {
  local backups before
  found_one
  [[ $(at 1 status && metrics) != *last?backup* ]]
  at 1 backup vault
  at 1 backup "backup:$PWD/vault"
  before=$(contents "$(complete_backups | tail -n 1)")
  spoil
  # Another value of the same size and time.
  touch --reference mnt/node1/disk?/kvnode/values/*/*precious02 stamp
  at 1 put t/precious02 sent/precious03
  touch --reference stamp mnt/node1/disk?/kvnode/values/*/*precious02
  # The bar appears only after a moment.
  around_copy disk1 'sleep 0.2; real "$@"'
  TERM=xterm on_terminal "$KVCTL" backup "backup:$PWD/vault" --config "$CLUSTER/node1.conf"
  assert_matches 'copying .* % .*is complete' "$output"
  mapfile -t backups < <(complete_backups)
  assert_equal "${backups[*]}" "$(echo vault/node1/*Z)"
  assert_equal '2 2' "$(stat -c %h vault/node1/*/disk?/values/*/*precious01 | xargs)"
  cmp "${backups[1]}"/disk?/values/*/*precious02 sent/precious03
  assert_equal "$before" "$(contents "${backups[0]}")"
  eventually 30 reports 'last backup: [0-9]+ (s|min) ago'
  metrics | grep -E '^kvnode_last_backup_age_seconds [0-9]{1,3}$'
  at 1 restore vault --from "${backups[0]##*/}" --yes
  is_as_filled
}

@test "a backup fails if a value is missing in the copy, and neither that nor a kill harms the last one" {
  local good before pid
  found_one
  at 1 backup vault
  good=$(complete_backups) before=$(contents "$good" && cat "$CLUSTER/data1/last-backup")
  spoil
  around_copy 'disk?' 'real --exclude="*precious05" "$@"'
  refused 1 'has [0-9]+ files .*, but the snapshot had' backup vault --keep 1
  has_no_snapshots
  around_copy disk2 'touch waiting; until [[ -e go ]] || ((SECONDS > 900)); do sleep 0.1; done'
  "$KVCTL" backup vault --keep 1 --config "$CLUSTER/node1.conf" 3>&- &
  pid=$!
  eventually 60 test -e waiting
  refused 1 'another backup or restore is running' backup vault
  kill -KILL "$pid"
  wait "$pid" || true
  touch go
  rm bin/rsync
  assert_equal "$good $before" "$(complete_backups) $(contents "$good" && cat "$CLUSTER/data1/last-backup")"
  ends_with 0 at 1 restore vault --dry-run
  assert_matches "would restore the backup ${good##*/}" "$output"
  touch --no-create --date '2 days ago' "$CLUSTER"/data1/snapshot-*
  eventually 30 reports 'note: .*data1/snapshot-.* was left behind'
  at 1 backup vault --keep 1
  has_no_snapshots
  assert_equal "$(complete_backups)" "$(echo vault/node1/*)"
  [[ ! -e $good ]]
}

# bats test_tags=slow
@test "a backup refuses a target that is unfit, and a host that lacks a disk" {
  found_one
  refused 64 'without wildcards' backup 'backup:/a*'
  refused 64 'expected a directory' backup ''
  refused 64 'must be 1 or more' backup vault --keep 0
  refused 1 'is inside' backup mnt/node1/disk1/kvnode/vault
  refused 1 'No such file or directory' backup absent/vault
  mkdir -p open/node1 old/node1
  chmod 755 open/node1
  refused 1 'with mode 700' backup open
  touch old/node1/format
  refused 1 'made by hand' backup old
  mount --mkdir -t ramfs none plain
  refused 1 'not supported' backup plain
  empty_disk small 8M
  random_file large 9000000
  at 1 put large large
  refused 1 'No space left' backup small
  has_no_snapshots
  umount --lazy mnt/node1/disk2
  refused 1 'disk 2 is missing' backup vault
  assert_equal '' "$(find . -name manifest -o -name last-backup)"
}

# bats test_tags=slow
@test "a restore changes nothing if the backup is not whole, disks are missing, or the values are another cluster's" {
  local pid
  found_one
  at 1 backup vault
  pid=$(node_pid 1)
  refused 64 '--yes is needed' restore vault
  refused 1 'no complete backup; name the target' restore vault/node1 --yes
  refused 1 'the latest are' restore vault --from 2001-01-01T000000.000Z --yes
  cp -a vault broken
  rm broken/node1/*/disk?/values/*/*precious05
  refused 1 'but the snapshot had' restore broken --yes
  truncate -s 5 broken/node1/*/etc/node1/authority.key
  refused 1 'authority.key is missing or changed' restore broken --yes
  sed -i '/^store 2/d' broken/node1/*/manifest
  refused 1 'manifest is damaged' restore broken --yes
  assert_equal "$pid" "$(node_pid 1)"
  is_as_filled
  new_machine 1
  touch mnt/node1/disk2/other
  refused 1 'the backup has 2 disks, but .* has 1 ' restore vault --yes
  rm -r sent
  found_one
  refused 1 'data of another or an unknown cluster' restore vault --yes
  refused 1 'backups of another cluster' backup vault
  is_as_filled
}

# Runs the commands of the input with the paths of host 1.
by_hand() {
  {
    echo 'systemctl() { if [[ $1 == stop ]]; then command systemctl disable; else command systemctl restart; fi; }; chown() { :; }'
    sed "s,/mnt/,$PWD/mnt/node1/,g; s,/var/lib/kvnode,$CLUSTER/data1,g; s,backup:,backup:$PWD,g"
  } >typed
  KVNODE_CONFIG=$CLUSTER/node1.conf bash -euo pipefail typed
}

@test "the status warns of a job that leaves the disks' snapshots behind, and the way by hand copies them" {
  found_one
  at 1 snapshot begin
  at 1 snapshot finish
  rm -r "$CLUSTER/data1/snapshot"
  eventually 30 reports 'problem: .*disk1/kvnode/snapshot and 1 more were left behind'
  metrics | grep -F 'kvnode_problem{code="snapshot_left",severity="warning"} 1'
  snippet docs/backup.md '## With another backup program' | by_hand
  snippet docs/backup.md 'Once that has ended' | by_hand
  assert_equal 20 "$(find by-hand -name '*precious*' | wc -l)"
  eventually 30 at 1 status
  spoil
  snippet docs/backup.md 'Stop kvnode on all' | by_hand
  settle
  is_as_filled
}
