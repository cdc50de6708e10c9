# shellcheck shell=bash disable=SC2034
# What the suites about versions share. To be loaded after support, kvctl, layout and parts.

# start_with COPIES
start_with() {
  local node
  for node in "${NODES[@]}"; do list_copies "$node" "$1" "${NODES[@]}"; done
  start_cluster
  eventually 30 is_settled 0 "${NODES[@]}"
}

# keep PREFIX SPAN
keep() { assert_equal 200 "$(http -X PUT "$(url 1 "?rules&prefix=$1&keep=$2")")"; }

# write N KEY TEXT [CURL-ARGUMENT...]: leaves the id of the version in `version`.
write() {
  assert_matches '^20[14]$' "$(http -X PUT --data-binary "$3" "${@:4}" "$(url "$1" "$2")")" >&2
  version=$(field Kvnode-Version)
}

# ids N KEY: newest first.
ids() { curl --silent --fail "$(url "$1" "$2?versions=yes")" | jq -r '.versions[].version'; }

# history N KEY: the text of each version, newest first, with - for a deletion.
history() {
  local id
  for id in $(ids "$1" "$2"); do
    curl --silent --fail "$(url "$1" "$2?version=$id")" || printf -- -
    echo
  done | paste -sd ' '
}

has_history() { [[ $(history "$1" "$2") == "$3" ]]; }

old_files() { find_values -name '%00kvnode%2Fold%2F*' -size +0; }

has_old_files() { (($(old_files | wc -l) == $1)); }

has_no_files() { [[ -z $(find_values -type f ! -name '*settings') ]]; }
