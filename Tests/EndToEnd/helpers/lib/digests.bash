# shellcheck shell=bash disable=SC2154 # support.bash sets variables.
# Digests that one owner computes for all. To be loaded after support.bash.

readonly WANTED_DIGESTS='Want-Repr-Digest: sha-256=1, md5=1'

# digests_of FILE: as they are kept.
digests_of() {
  echo "Repr-Digest: sha-256=:$(openssl sha256 -binary "$1" | base64):, md5=:$(openssl md5 -binary "$1" | base64):"
}

# has_three_copies KEY: each with the bytes and digests of the file of that name.
has_three_copies() {
  local copy copies=("$CLUSTER"/node?/values/*/"$1")
  ((${#copies[@]} == 3)) || return
  for copy in "${copies[@]}"; do
    cmp "$copy" "$1" && getfattr --absolute-names --only-values --name user.kvnode.type "$copy" | grep -qF "$(digests_of "$1")" ||
      return
  done
}

# stores_with_digests CURL-ARGUMENT...: stores values of several sizes through all nodes at once, and checks each copy.
stores_with_digests() {
  local node size name names=() uploads=()
  for node in "${NODES[@]}"; do
    for size in 1 2 3 4 65537 262144 262145 9000001; do
      name=value-$node-$size
      random_file "$name" "$size"
      names+=("$name") uploads+=(--upload-file "$name" "$(url "$node" "$name")")
    done
  done
  curl --silent --show-error --fail --parallel --parallel-immediate -H "$WANTED_DIGESTS" "$@" "${uploads[@]}"
  for name in "${names[@]}"; do eventually 30 has_three_copies "$name"; done
}
