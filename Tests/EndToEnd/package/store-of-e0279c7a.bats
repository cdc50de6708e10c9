# The README's cluster as 0.10.0 has left it, stopped amid two changes of its disks, opens whole. The tests share one cluster, and each
# also passes alone. helpers/data/stores/README.md describes the archive.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/layout
load ../helpers/lib/parts
load ../helpers/lib/founded
load ../helpers/lib/archives
load ../helpers/lib/archived-contents
load ../helpers/lib/archived-store

setup_file() {
  if ((EUID != 0)); then return; fi
  start_first_host_of e0279c7a
  start_with_states 2 3
  await_listings
}

setup() {
  if ((EUID != 0)); then skip 'mounting needs root'; fi
  cd "$BATS_TEST_TMPDIR" || return
}

teardown_file() { remove_cluster; }

@test "every host serves and lists the values" { check_values; }

@test "an index that is vouched for is used, a copied one is replaced, and the listings are right" { check_indexes; }

@test "the drain of one disk and the replacement of another are finished from a layout with two goals" { check_changes_of_disks; }

@test "old versions and locks are kept, and new ones are made" { check_versions_and_locks; }

@test "values and old versions expire by their rules" { check_expiry; }

@test "a public prefix, its origins and a bucket's policy admit strangers, except where the policy denies" { check_public_access; }

@test "a size counts the stored values, and refuses a write that exceeds it" { check_size; }

@test "imported values have their original times, versions and locks" { check_imported_values; }

@test "an unfinished import and a second site refuse other writers" { check_followed_prefixes; }

@test "access keys have their permissions, and the history has all changes" { check_keys_and_history; }

@test "the unfinished uploads can be completed" {
  completes_resumable_upload
  completes_multipart_upload
}

# is_refused PATTERN: node 1 does not start with its state directory. It has a network of its own, apart from the running cluster.
is_refused() {
  run -78 unshare --net sh -c 'ip link set lo up && exec timeout 60 "$@"' sh \
    "$KVNODE" --config "$CLUSTER/node1.conf" --state "$CLUSTER/state1"
  assert_matches "$1" "$output"
}

@test "the state directory recognises a copy of its store, an older state of it, and another store" {
  local CLUSTER=$PWD/copy
  mkdir "$CLUSTER"
  unpack_store e0279c7a
  unpack e0279c7a-backup
  sed -i "s|$(cat "$CLUSTER/origin")|$CLUSTER|" "$CLUSTER/state1/store"
  is_refused 'or is a copy'
  cp "$CLUSTER"/backup/node1/*/data/node "$CLUSTER/data1/node"
  is_refused 'holds an older state of its store'
  cp "$CLUSTER/data2/id" "$CLUSTER/data1/id"
  is_refused "$(cat "$CLUSTER/data2/id").*$(cat "$CLUSTER"/backup/node1/*/data/id)"
}
