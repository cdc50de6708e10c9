# One owner computes a value's digests, and the others take them from it.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/layout
load ../helpers/lib/digests

setup_file() {
  export CLUSTER=$BATS_FILE_TMPDIR/cluster
  mkdir "$CLUSTER"
  require_free_ports
  write_configurations
  configure all copies '[Cluster]' Replicas=3
  be_patient
  start_cluster
  eventually 60 is_settled 0 "${NODES[@]}"
}

teardown_file() { kill_cluster; }

setup() { cd "$BATS_TEST_TMPDIR" || return; }

@test "all copies of concurrent values have their digests" { stores_with_digests; }

@test "so have those of unknown length" { stores_with_digests -H 'Transfer-Encoding: chunked'; }

@test "a value that fails its stated digest stays on no host" {
  random_file wrong 3000000
  for node in "${NODES[@]}"; do
    assert_equal 400 "$(curl --silent --output answer --write-out '%{http_code}' --upload-file wrong -H "$WANTED_DIGESTS" \
      -H 'Content-MD5: AAAAAAAAAAAAAAAAAAAAAA==' "$(url "$node" wrong)")"
  done
  for node in "${NODES[@]}"; do eventually 30 staging_is_empty "$node"; done
  assert_equal '' "$(find "$CLUSTER" -name wrong)"
}

# with_trailer KEY TRAILER FIELD...: node 1's answer to a PUT that announces its MD5 for the trailer.
with_trailer() {
  printf '%s\r\n' "PUT /$1 HTTP/1.1" 'Host: node1' 'Connection: close' 'Transfer-Encoding: chunked' 'Want-Repr-Digest: md5=1' \
    'Kvnode-Digests: trailer' "${@:3}" '' 3 abc 0 "$2" '' | nc -N "$(node_address 1)" "$PORT"
}

@test "only a node's trailer is believed, and it must have what was announced" {
  local claim='Repr-Digest: md5=:AAAAAAAAAAAAAAAAAAAAAA==:'
  local node=('Kvnode-Relayed-By: node2' "Kvnode-Peers: $(fingerprint 1)" 'Kvnode-Upload: 2 7')
  with_trailer of-client "$claim" | grep -F "md5=:$(printf abc | openssl md5 -binary | base64):"
  assert_matches '^HTTP/1.1 400' "$(with_trailer of-node 'Other: field' "${node[@]}")"
  assert_matches '^HTTP/1.1 400' "$(with_trailer of-node 'Repr-Digest: md5=:AA==:' "${node[@]}")"
  assert_matches '^HTTP/1.1 201' "$(with_trailer of-node "$claim" "${node[@]}")"
  curl --silent --head "${node[@]/#/-H}" "$(url 1 of-node)" | grep -F "$claim"
}
