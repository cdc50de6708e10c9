# The README's cluster as 0.16.0 has left it, after a restore and amid two changes of its disks, opens whole. The tests share one cluster, and
# each also passes alone. helpers/data/stores/README.md describes the archive.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/layout
load ../helpers/lib/parts
load ../helpers/lib/founded
load ../helpers/lib/archives
load ../helpers/lib/archived-contents
load ../helpers/lib/archived-store

setup_file() {
  local prefix
  if ((EUID != 0)); then return; fi
  start_first_host_of 21cb3a9e
  start_with_states 2
  eventually 60 is_repeated docs/
  for prefix in docs/ pending/; do repeat_keep_rule "$prefix" && echo; done >without-node3
  start_with_states 3
  await_listings
}

setup() {
  if ((EUID != 0)); then skip 'mounting needs root'; fi
  cd "$BATS_TEST_TMPDIR" || return
}

teardown_file() { remove_cluster; }

# repeat_keep_rule PREFIX: prints the status of a request for the rule that the prefix already has.
repeat_keep_rule() { http -X PUT "$(url 1 "?rules&prefix=$1&keep=36500d")"; }

is_repeated() { [[ $(repeat_keep_rule "$1") == 200 ]]; }

@test "every host serves and lists the values" { check_values; }

@test "an index that is vouched for is used, a copied one is replaced, and the listings are right" { check_indexes; }

@test "the drain of one disk and the replacement of another are finished from a layout with two goals" { check_changes_of_disks; }

@test "old versions and locks are kept, and new ones are made" { check_versions_and_locks; }

@test "a public prefix, its origins and a bucket's policy admit strangers, except where the policy denies" { check_public_access; }

@test "a quota counts the stored values, and refuses a write that exceeds it" { check_size; }

@test "imported values have their original times, versions and locks" { check_imported_values; }

@test "an unfinished import and a second site refuse other writers" { check_followed_prefixes; }

@test "access keys have their permissions, and the history has all changes" { check_keys_and_history; }

@test "an access key with @ in its name works, and a version names the session that wrote it" { check_session_and_key_name; }

@test "an open and a closed temporary keep rule are in force" { check_temporary_keep_rules; }

@test "expiry is paused, and once it is resumed it also removes the versions of a removed rule" { check_paused_expiry; }

@test "a pending keep rule is confirmed only once all hosts respond" {
  assert_equal '200 503' "$(xargs <"$BATS_FILE_TMPDIR/without-node3")"
  eventually 60 is_repeated pending/
}

@test "the unfinished uploads can be completed" {
  completes_resumable_upload
  completes_multipart_upload
}

@test "the status has the target of the last backup, and the command that has not finished" {
  local node
  for node in 1 2 3; do assert_equal "$(cat "$CLUSTER/origin")/backup/" "$(status "$node" backup_target)"; done
  run kvctl_of_root status
  assert_matches 'node1: kvctl cert renew --ssh .*has not finished' "$output"
}
