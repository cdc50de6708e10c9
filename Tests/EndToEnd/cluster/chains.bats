# Copies of large values flow from owner to owner.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  prepare_test_cluster
  be_patient
  start_cluster
  random_file value 3000000
  stage 1 <value
}

teardown() { kill_cluster; }

# ask N CURL-ARGUMENT...: as node 4, about one blob.
ask() {
  curl --silent --show-error --fail-with-body --header 'Kvnode-Relayed-By: node4' --header "Kvnode-Peers: $(fingerprint 1)" \
    --header 'Kvnode-Upload: 4 7' "${@:2}" "http://$(node_address "$1"):$PORT/key"
}

stage() { ask "$1" --upload-file - "${@:2}"; }

stage_in_chain() { stage "$1" --header 'Kvnode-Chain: yes'; }

# Curl holds back what does not fill its buffer, so this sends each piece as a chunk of its own.
chain_head() {
  printf '%s\r\n' 'PUT /key HTTP/1.1' 'Host: localhost' 'Kvnode-Relayed-By: node4' "Kvnode-Peers: $(fingerprint 1)" 'Kvnode-Upload: 4 7' \
    'Kvnode-Chain: yes' 'Transfer-Encoding: chunked' 'Connection: close' ''
}

chunk() {
  cat >piece
  printf '%x\r\n' "$(stat --format %s piece)"
  cat piece
  printf '\r\n'
}

@test "a follower passes over owners that are down or lack the bytes" {
  kill_node 4
  printf 'follow node4 node3 node1\nend 3000000\n' | stage_in_chain 2
  ask 2 | cmp - value
}

@test "a follower that is behind fetches the gap, and takes the rest from the body" {
  head -c 1000001 value | stage 3
  { printf 'follow node4 node3\ntake 1000001\n' && tail -c +1000002 value; } | stage_in_chain 2
  ask 2 | cmp - value
}

@test "a follower that is ahead skips the bytes that come twice" {
  {
    chain_head
    echo 'follow node1' | chunk
    eventually 60 has_staged 2 3000000 >&2
    { echo 'take 5' && tail -c +6 value; } | chunk
    chunk </dev/null
  } | nc -N "$(node_address 2)" "$PORT" >answer
  assert_matches '^HTTP/1.1 201' "$(grep '^HTTP/1.1 [^1]' answer)"
  ask 2 | cmp - value
}

@test "a follower keeps nothing if bytes are missing, or its orders cannot be read" {
  local orders
  for orders in 'follow node1\nend 3000001\n' 'follow node1\nend 2999999\n' 'follow node3\nend 1\n' 'take 1\nx'; do
    run -22 stage_in_chain 2 < <(printf %b "$orders")
    assert_matches 'no other owner sends its bytes' "$output"
  done
  for orders in '' 'follow node1\n' 'take x\n' 'take 0'; do
    run -22 stage_in_chain 2 < <(printf %b "$orders")
    assert_matches 'the order of its chain cannot be read' "$output"
  done
  eventually 30 staging_is_empty 2
}
