# shellcheck shell=bash
# Opens and checks a store of helpers/data/stores/write-archives, which was stopped amid two changes of its disks. To be loaded after
# archived-contents.

# unpack_store ARCHIVE
unpack_store() {
  unpack "$1"
  adapt_paths
  certify_again
}

# start_first_host_of ARCHIVE: for setup_file, which then starts the hosts 2 and 3.
start_first_host_of() {
  local node store
  cd "$BATS_FILE_TMPDIR" || return
  export CLUSTER=$PWD/cluster
  require_free_ports
  for node in 1 2 3; do format_disks "$node"; done
  mount_disks
  unpack_store "$1"
  for store in "$CLUSTER"/mnt/node3/disk?/kvnode; do vouch_for_index "$store"; done
  index_files 2 >indexes2
  index_files 3 >indexes3
  be_patient
  show_key
  # A single host has no majority, so it reports the layout as the archive has it.
  start_with_states 1
  curl --silent --fail --user "root:$(cat "$CLUSTER/node1/root.token")" --output layout.json "$(url 1 '?layout')"
}

await_listings() {
  local node
  for node in 1 2 3; do eventually 60 curl --silent --fail --output /dev/null "$(url "$node" '?list&limit=1')"; done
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

check_indexes() {
  lists_expected_keys 3 '&scope=node'
  lists_expected_keys 2
  # A release with another format of the index replaces those of host 3 too. Expect that here once the format changes.
  index_files 3 | diff "$BATS_FILE_TMPDIR/indexes3" -
  run -1 grep -xFf "$BATS_FILE_TMPDIR/indexes2" <(index_files 2)
  run -1 grep -E 'the index has failed|has vanished' "$CLUSTER"/node?.log
}

check_changes_of_disks() {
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
