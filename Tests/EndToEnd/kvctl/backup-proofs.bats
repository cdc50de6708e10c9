# What kvctl backup, verify-backup and restore prove before they report success, and which backups stay.

# shellcheck disable=SC2154,SC2016 # support.bash and bats set variables; the programs in bin/ expand their own.

load ../helpers/lib/support
load ../helpers/lib/kvctl
load ../helpers/lib/hosts
load ../helpers/lib/backups
load ../helpers/lib/clocks

setup() { prepare_backups; }

teardown() { end_backups; }

backup_names() { complete_backups | xargs -n 1 basename | xargs; }

latest_backup() { complete_backups | tail -n 1 | xargs basename; }

@test "a backup that has lost its attributes is refused before anything stops, unless it is asked for on empty disks" {
  local pid source
  found_one
  at 1 del t/precious00
  ends_with 0 at 1 backup vault
  # The 19 files that are left and docs/a: neither the tombstone nor an old version.
  assert_equal 20 "$(grep -oP 'copied .*: \K\d+' <<<"$output" | paste -s -d + | xargs -I SUM sh -c 'echo $((SUM))')"
  pid=$(node_pid 1)
  rsync -aH vault/ bare
  cp -a vault one-lost
  setfattr -x user.kvnode one-lost/node1/*/disk?/values/*/*precious01
  # 0.10.0 wrote no inventory.
  cp -a bare bare-earlier
  cp -a vault earlier
  rm {bare-,}earlier/node1/*/inventory
  for source in bare one-lost bare-earlier; do
    refused 1 'has lost extended attributes.*nothing was changed' restore "$source" --yes
    refused 1 'has lost extended attributes' restore "backup:$PWD/$source" --yes
    refused 3 'has lost extended attributes' verify-backup "$source"
  done
  refused 1 'needs empty disks' restore bare --yes --without-attributes
  assert_equal "$pid" "$(node_pid 1)"
  ends_with 2 at 1 cat t/precious00
  at 1 restore "backup:$PWD/earlier" --dry-run
  new_machine 1
  ends_with 0 at 1 restore bare --yes --without-attributes
  assert_matches 'deleted keys come back as empty values' "$output"
  at 1 cat t/precious07 | cmp - sent/precious07
  assert_equal 'good ' "$(at 1 cat docs/a) $(at 1 cat t/precious00)"
}

@test "verify-backup reads every value, also of a packed file and on another host, and names what is damaged" {
  local source file
  found_one
  seq 100000 >text
  at 1 put text text
  at 1 compress --older-than 0s
  at 1 backup vault
  run ! cmp vault/node1/*/disk?/values/*/text text
  for source in vault "backup:$PWD/vault"; do
    ends_with 0 "$KVCTL" verify-backup "$source"
    assert_matches 'The backup of node1 is intact' "$output"
  done
  for file in vault/node1/*/disk?/values/*/{text,*precious03} vault/node1/*/data/id; do
    printf XXXX | dd of="$file" bs=1 seek=$(($(stat -c %s "$file") / 2)) conv=notrunc status=none
  done
  for source in vault "backup:$PWD/vault"; do
    refused 3 'precious03: its checksum is' verify-backup "$source"
    assert_matches '/text: ' "$stderr"
    assert_matches 'a file at the top of .*/data/ has changed' "$stderr"
  done
  refused 1 'no complete backup of that name' verify-backup vault --from 2001-01-01T000000.000Z
  assert_equal '' "$(ls tmp)"
}

has_no_temporary_files() { [[ -z $(ls -A tmp) ]]; }

@test "neither Ctrl-C nor a kill leaves copies of the configuration or of values in the temporary directory" {
  local stop command
  found_one
  at 1 backup vault
  for stop in 'kill -INT 0' 'kill -KILL $PPID'; do
    # kvctl is stopped once rsync has copied a backup's settings or values from or to the temporary directory.
    program rsync '/usr/bin/rsync "$@" || exit' \
      "if find $TMPDIR -type f \( -name '*.conf' -o -name '*precious*' \) | grep -q .; then touch $PWD/stopped; $stop; fi"
    for command in 'backup vault' 'restore vault --dry-run' "verify-backup backup:$PWD/vault"; do
      run ! typed_on_terminal 1 "kvctl $command"
      rm stopped
      eventually 30 has_no_temporary_files
    done
  done
}

@test "a temporary directory that cannot be used is named, and another TMPDIR helps" {
  found_one
  TMPDIR=$PWD/missing refused 1 "cannot create a temporary directory in $PWD/missing: .*set TMPDIR to another" backup vault
  assert_equal '' "$(complete_backups)"
  TMPDIR=$PWD/tmp ends_with 0 at 1 backup vault
  ends_with 0 "$KVCTL" verify-backup vault
}

@test "a backup fails if the target drops the attributes" {
  found_one
  around_copy 'disk?' 'real "$@" --no-xattrs'
  refused 1 'has not kept the extended attributes' backup "backup:$PWD/vault"
  assert_equal '' "$(complete_backups)"
}

@test "the last backup before a mass deletion is held until it is released, and no second one is" {
  local good release
  found_one
  at 1 backup vault
  at 1 del t/precious00
  ends_with 0 at 1 backup vault
  [[ $output != *held* ]]
  good=$(latest_backup)
  at 1 del t/precious0{1..5}
  for _ in 1 2; do
    ends_with 0 at 1 backup vault
    assert_matches "The backup $good is held" "$output"
  done
  for key in t/precious1{0..9}; do write "$key" encrypted; done
  ends_with 0 at 1 backup "backup:$PWD/vault"
  assert_matches 'Warning: since the backup .* only one backup is held' "$output"
  at 1 backup vault
  ends_with 0 at 1 backup vault
  release=$(grep '^  kvctl backup' <<<"$output")
  assert_matches "^$good [^ ]+ [^ ]+$" "$(backup_names)"
  cmp "vault/node1/$good"/disk?/values/*/*precious03 sent/precious03
  refused 1 "is not held; $good is" backup vault --release "$(latest_backup)"
  KVNODE_CONFIG=$CLUSTER/node1.conf bash -c "$release"
  assert_equal "$(complete_backups | xargs)" "$(echo vault/node1/*)"
  assert_equal 2 "$(complete_backups | wc -l)"
  # An explicit count is exact.
  at 1 del -r t/ --yes
  ends_with 0 at 1 backup vault --keep 1
  assert_matches 'Warning: .*--keep alone holds none' "$output"
  assert_equal 1 "$(complete_backups | wc -l)"
}

# bats test_tags=slow
@test "backups are kept by their age, and one of 0.10.0 is held too" {
  local days first
  found_one
  build_clock
  on_day() { echo $(($1 * 86400)) >clock && LD_PRELOAD=$PWD/clock.so CLOCK_FILE=$PWD/clock at 1 backup vault "${@:2}"; }
  # The clock of the file system stays behind, and a snapshot must not seem older than that allows.
  configure 1 parts '[Cluster]' PartRetention=52w
  for days in 0 7 14 21 22 23; do on_day "$days" --keep 1 --keep-daily 2 --keep-weekly 2; done
  # Those of the last two days, and the last of the week before unless it is one of them.
  assert_matches '^[23]$' "$(complete_backups | wc -l)"
  (($(date -d "$(backup_names | cut -c 1-10)" +%s) > $(date -d '12 days' +%s)))
  first=$(latest_backup)
  rm vault/node1/*/inventory
  at 1 del -r t/ --yes
  ends_with 0 on_day 24
  assert_matches "The backup $first is held" "$output"
}

@test "a target on the file system of the data directory or of a disk does not count, and the status names one that does" {
  local target
  found_one
  for target in unmounted mnt/node1/disk2/backup; do
    ends_with 0 at 1 backup "$target"
    assert_matches 'warning: .* is on the same file system as .*the status does not count it' "$output"
    [[ $output != *'is complete'* && ! -e $CLUSTER/data1/last-backup ]]
  done
  at 1 backup vault
  eventually 30 reports "backup target: $PWD/vault/"
}

# bats test_tags=slow
@test "three hosts back up through one key that rrsync confines, and single hosts leave their last common run" {
  local whole target
  program remote-shell "shift; SSH_ORIGINAL_COMMAND=\"\$*\" exec rrsync $PWD/vault"
  found_three
  settle
  at 1 backup backup: --ssh
  at 1 backup backup:/ --ssh
  assert_equal '2 2' "$(stat -c %h vault/node2/*/disk?/values/*/*precious01 | xargs)"
  whole=$(latest_backup)
  for _ in 1 2 3; do at 1 backup backup:; done
  assert_matches "^$whole [^ ]+ [^ ]+$" "$(backup_names)"
  # 0.10.0 set no mark.
  rm vault/node1/*.all-hosts
  at 1 backup backup:
  assert_matches "^$whole " "$(backup_names)"
  "$KVCTL" verify-backup backup: --from "$whole"
  spoil
  at 1 restore backup: --ssh --from "$whole" --yes
  is_as_filled
}

# bats test_tags=slow
@test "ssh asks about one host at a time, also if it asks at every login" {
  local command
  found_three
  at 1 backup vault --ssh
  program ssh '[[ $1 != -G ]] || exit 0' 'known=known-${*: -2:1}' 'if [[ ! -e $known ]]; then' \
    '  if [[ $* == *BatchMode=yes* ]]; then echo "Host key verification failed." >&2; exit 255; fi' \
    '  mkdir question || touch overlap; echo "$known" >>questions; sleep 0.3; rmdir question; [[ -e forgetful ]] || touch "$known"' \
    'fi' "exec $HELPERS/fakes/hosts/ssh \"\$@\""
  for command in 'backup vault --ssh' 'restore vault --ssh --dry-run'; do
    rm -f known-* questions
    typed_on_terminal 1 "kvctl $command"
    assert_equal 2 "$(wc -l <questions)"
  done
  rm known-*
  touch forgetful
  typed_on_terminal 1 'kvctl backup vault --ssh'
  [[ ! -e overlap ]]
}

# bats test_tags=slow
@test "a restore takes new addresses, but not while the cluster answers at an old one" {
  local node moved=(--address node1=127.0.1.1 --address node2=127.0.1.2 --address node3=127.0.1.3)
  found_three
  for node in 1 2 3; do configure "$node" second '[Node]' "Listen=127.0.1.$node:$PORT"; done
  at 1 backup vault --ssh
  refused 64 "there is no host 'node9'" restore vault --ssh --yes --address node9=127.0.1.9
  refused 1 'still answers at the old address of node1 .*nothing was changed' restore vault --ssh --yes "${moved[@]}"
  for node in 1 2 3; do new_machine "$node"; done
  at 2 restore vault --ssh --yes "${moved[@]}"
  is_as_filled
  assert_equal '127.0.1.1:7776 127.0.1.2:7776 127.0.1.3:7776' "$(at 3 status --json | jq -r '.nodes[].address' | xargs)"
  cmp "$CLUSTER"/node[13].conf.d/cluster.conf
  has_no_warnings 1 2 3
}

# bats test_tags=slow
@test "after Ctrl-C during a restore and after a backup that left its snapshots, the status's advice ends the trouble" {
  found_three
  at 1 backup vault --ssh
  spoil
  around_copy 'node2/*/disk2' 'kill -INT 0'
  run -130 typed_on_terminal 1 'kvctl restore vault --ssh --yes'
  rm bin/rsync
  # The other hosts name the same command, and the same host for it.
  follow_advice 3 'node1: kvctl restore vault --ssh'
  is_as_filled
  follow_advice 1 'any host: kvctl rule resume'
  eventually 60 has_clean_status 1
  at 2 snapshot begin
  touch --date '2 days ago' "$CLUSTER/data2/snapshot.new"
  follow_advice 1 'node2: kvctl snapshot discard'
  has_no_snapshots
  eventually 60 has_clean_status 1
}
