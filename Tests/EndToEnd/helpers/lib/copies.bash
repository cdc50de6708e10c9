# shellcheck shell=bash disable=SC2034
# Functions for cluster/copies and cluster/copies-healthy. Load this file after support.

# Starts the prepared nodes with empty data directories, and waits until they have founded a cluster with three copies.
start_with_three_copies() {
  rm -rf "$CLUSTER"/node?
  configure all copies '[Cluster]' Replicas=3
  be_patient
  start_cluster
  eventually 30 has_layout_everywhere
}

# choose_key PREFIX: sets `key`, its `owners` and the `stranger`, which has no copy. Creates two values, the files `old` and `new`.
choose_key() {
  key=$(key_owned_by 1 "$1")
  # With placement by ranges, the further owners are the next nodes in the list.
  owners=(1 2 3)
  stranger=4
  random_file old 300000
  random_file new 300000
}

has_layout_everywhere() {
  local node
  for node in "${NODES[@]}"; do
    [[ $(curl --silent "http://$(node_address "$node"):$PORT/?status" | jq -r '.layout, .progress') == $'1\nnull' ]] || return 1
  done
}

url() { echo "http://$(node_address "$1"):$PORT/${2-$key}"; }

# store N FILE [KEY] [ARGUMENT...]: the status of a PUT through node N.
store() {
  curl --silent --output answer --dump-header head --write-out '%{http_code}' --upload-file "$2" "${@:4}" "$(url "$1" "${3-$key}")"
}

# fetch N FILE [KEY]: node N gives the bytes of that file.
fetch() {
  local fetched=$BATS_TEST_TMPDIR/fetched$BASHPID
  if curl --silent --fail-with-body --output "$fetched" "$(url "$1" "${3-$key}")" && cmp "$fetched" "$2"; then return; fi
  echo "node$1 gave: $(head -c 200 "$fetched" | tr -cd '[:print:]')" >&2
  return 1
}

# status N METHOD [ARGUMENT...]: the status of a request without a body.
status() { curl --silent --output answer --dump-header head --write-out '%{http_code}' --request "$2" "${@:3}" "$(url "$1")"; }

value_on() { echo "$CLUSTER/node$1/values/$(printf '%s\n' "$key" | md5sum | cut -c 1-2)/$key"; }

# holds N FILE [M]: node N's copy has the bytes of that file, and the attribute that node M's has, the first owner's.
holds() {
  cmp --silent "$(value_on "$1")" "$2" && [[ $(attribute_on "$1") == "$(attribute_on "${3-1}")" ]]
}

attribute_on() { getfattr --absolute-names --encoding=hex --name user.kvnode "$(value_on "$1")" | grep '='; }

has_field() { tr -d '\r' <./head | grep -qix "$1"; }
