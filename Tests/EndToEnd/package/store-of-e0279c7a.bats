# The README's cluster as 0.10.0 has left it, stopped amid two changes of its disks, opens whole. The tests share one cluster, and each
# also passes alone. helpers/data/stores/README.md describes the archive.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/layout
load ../helpers/lib/parts
load ../helpers/lib/founded
load ../helpers/lib/archives
load ../helpers/lib/archived-contents

setup_file() {
  local node store
  if ((EUID != 0)); then return; fi
  cd "$BATS_FILE_TMPDIR" || return
  export CLUSTER=$PWD/cluster
  require_free_ports
  for node in 1 2 3; do format_disks "$node"; done
  mount_disks
  unpack_store
  for store in "$CLUSTER"/mnt/node3/disk?/kvnode; do vouch_for_index "$store"; done
  index_files 2 >indexes2
  index_files 3 >indexes3
  be_patient
  show_key
  # A single host has no majority, so it reports the layout as the archive has it.
  start_with_states 1
  curl --silent --fail --user "root:$(cat "$CLUSTER/node1/root.token")" --output layout.json "$(url 1 '?layout')"
  start_with_states 2 3
  for node in 1 2 3; do eventually 60 curl --silent --fail --output /dev/null "$(url "$node" '?list&limit=1')"; done
}

setup() {
  if ((EUID != 0)); then skip 'mounting needs root'; fi
  cd "$BATS_TEST_TMPDIR" || return
}

teardown_file() { remove_cluster; }

unpack_store() {
  unpack e0279c7a
  adapt_paths
  certify_again
}

# vouch_for_index STORE: a node trusts an index only if `index/clean` has the inode numbers and change times of the store's files, which
# unpacking has changed. This records the present ones, so that the store is as after an upgrade in place.
vouch_for_index() {
  local heading
  heading=$(head -n 1 "$1/index/clean" | cut -d ' ' -f 1-3)
  stat --format '%i %.9Z' "$1/index/data.mdb" "$1"/values/?? | tr -d . | sed "1s/^/$heading /" >"$1/index/clean"
}

# index_files N: the inode numbers and creation times of the indexes on that host's disks.
index_files() { stat --format '%i %.9W' "$CLUSTER/mnt/node$1"/disk?/kvnode/index/data.mdb; }

# value_count N M: the files of values on the disk M of host N.
value_count() { find "$CLUSTER/mnt/node$1/disk$2/kvnode/values" -type f | wc -l; }

is_drained() { (($(value_count 1 1) == 0)); }

@test "every host serves and lists the values" { check_values; }

@test "an index that is vouched for is used, a copied one is replaced, and the listings are right" {
  lists_expected_keys 3 '&scope=node'
  lists_expected_keys 2
  # A release with another format of the index replaces those of host 3 too. Expect that here once the format changes.
  index_files 3 | diff "$BATS_FILE_TMPDIR/indexes3" -
  run -1 grep -xFf "$BATS_FILE_TMPDIR/indexes2" <(index_files 2)
  run -1 grep -E 'the index has failed|has vanished' "$CLUSTER"/node?.log
}

@test "the drain of one disk and the replacement of another are finished from a layout with two goals" {
  local node
  jq -e '.moved < .groups and ([.next.members[].name] | index("node1/1") == null and index("node2/2") != null)' \
    "$BATS_FILE_TMPDIR/layout.json"
  for node in 1 2 3; do
    rm "$CLUSTER/node$node.conf.d/pace.conf"
    reload_and_wait "$node"
  done
  eventually 120 is_settled "$(jq .version "$BATS_FILE_TMPDIR/layout.json")" 1 2 3
  eventually 60 is_drained
  (($(value_count 2 2) > 0))
  for node in 1 2 3; do eventually 60 lists_expected_keys "$node" '&scope=node'; done
  has_expected_values 2
}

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
  unpack_store
  unpack e0279c7a-backup
  sed -i "s|$(cat "$CLUSTER/origin")|$CLUSTER|" "$CLUSTER/state1/store"
  is_refused 'or is a copy'
  cp "$CLUSTER"/backup/node1/*/data/node "$CLUSTER/data1/node"
  is_refused 'holds an older state of its store'
  cp "$CLUSTER/data2/id" "$CLUSTER/data1/id"
  is_refused "$(cat "$CLUSTER/data2/id").*$(cat "$CLUSTER"/backup/node1/*/data/id)"
}
