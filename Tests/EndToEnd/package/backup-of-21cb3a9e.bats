# A backup of 0.16.0 is verified, restored and continued. helpers/data/stores/README.md describes the archive.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/layout
load ../helpers/lib/parts
load ../helpers/lib/founded
load ../helpers/lib/archives
load ../helpers/lib/archived-contents

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER=$PWD/cluster
  mkdir "$CLUSTER"
}

teardown() { remove_cluster; }

# backups N: the names of that host's complete backups, oldest first.
backups() { find "$CLUSTER/backup/node$1" -name manifest -printf '%h\n' | sort | xargs -n 1 basename; }

# verify_backup OPTION...
verify_backup() { "$KVCTL" verify-backup "$CLUSTER/backup" "$@"; }

# assert_intact OPTION...
assert_intact() {
  run -0 verify_backup "$@"
  assert_matches 'node1, node2 and node3 is intact' "$output"
}

@test "both backups are intact, and their inventories detect a changed file and a lost attribute" {
  local latest files
  unpack 21cb3a9e-backup
  assert_intact
  assert_intact --from "$(backups 1 | sed -n 1p)"
  latest=$(backups 1 | tail -n 1)
  printf X | dd of="$CLUSTER/backup/node1/$latest/data/id" conv=notrunc status=none
  files=("$CLUSTER/backup/node2/$latest"/disk?/values/*/page.html)
  setfattr --remove user.kvnode.type "${files[0]}"
  run -3 verify_backup
  assert_matches 'a file at the top of .*/node1/.*/data/ has changed' "$output"
  assert_matches 'node2/.*extended attributes' "$output"
}

# Adds a third backup, and keeps only that one and the held one.
continues_backup() {
  local node held second file latest
  held=$(backups 1 | sed -n 1p) second=$(backups 1 | tail -n 1)
  file=$(stat --format %i "$CLUSTER/backup/node1/$second"/disk?/values/*/page.html)
  PATH=$HELPERS/fakes/hosts:${KVNODE%/*}:$PATH run -0 kvctl_of_root backup "$CLUSTER/backup" --ssh --keep 1
  assert_matches "The backup $held is held" "$output"
  latest=$(backups 1 | tail -n 1)
  [[ $latest > $second ]]
  for node in 1 2 3; do
    assert_equal "$held $held.held $latest $latest.all-hosts" "$(cd "$CLUSTER/backup/node$node" && echo *)"
  done
  # An unchanged value is linked, not copied again.
  assert_equal "$file" "$(stat --format %i "$CLUSTER/backup/node1/$latest"/disk?/values/*/page.html)"
  assert_intact
}

@test "the backup is restored onto empty hosts with all its contents, and the restored cluster continues it" {
  if ((EUID != 0)); then skip 'mounting needs root'; fi
  require_free_ports
  start_from_backup 21cb3a9e-backup
  check_values
  check_versions_and_locks
  check_public_access
  check_size
  check_imported_values
  check_followed_prefixes
  check_keys_and_history
  check_session_and_key_name
  check_temporary_keep_rules
  completes_resumable_upload
  completes_multipart_upload
  check_paused_expiry
  continues_backup
}
