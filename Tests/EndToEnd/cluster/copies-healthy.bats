# Three copies of each value on four nodes that all keep running. The tests share one cluster, and each has its own key.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/copies

setup_file() {
  prepare_suite_cluster
  start_with_three_copies
}

teardown_file() { kill_cluster; }

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  choose_key "test$BATS_TEST_NUMBER-"
}

# This test comes first because it checks the whole staging directories, which must not contain uploads of other tests.
@test "an upload that nobody wants any more is thrown away everywhere" {
  random_file large 5000000
  store 1 old >/dev/null
  # Found out only at the end: the digest is another value's. At once, so that owners are still busy with some when they hear
  # that the upload is cancelled.
  for number in {1..16}; do
    store $((number % 4 + 1)) large "$key" --header 'Content-MD5: 1B2M2Y8AsgTpgAmY7PhCfg==' >"status$number" &
    clients[number]=$!
  done
  for client in "${clients[@]}"; do wait "$client"; done
  assert_equal 400 "$(cat status* | sed 's/400/400\n/g' | sort -u | xargs)"
  for node in "${NODES[@]}"; do eventually 20 staging_is_empty "$node"; done
  fetch 3 old
}

@test "a value lies on its three owners, alike, and every node gives, replaces and deletes it" {
  local node
  for node in "${NODES[@]}"; do
    assert_equal 201 "$(store "$node" old)"
    for owner in "${owners[@]}"; do eventually 10 holds "$owner" old; done
    [[ ! -e $(value_on "$stranger") ]]
    assert_equal 204 "$(store "$node" new)"
    for owner in "${NODES[@]}"; do fetch "$owner" new; done
    assert_equal 204 "$(status "$node" DELETE)"
    for owner in "${NODES[@]}"; do assert_equal 404 "$(status "$owner" GET)"; done
    assert_equal 404 "$(status "$node" DELETE)"
  done
}

@test "classic clients store, fetch and delete what has copies, and small values and empty ones too" {
  local node
  printf '' >empty
  echo small >small
  for node in "${NODES[@]}"; do
    for file in old small empty; do
      assert_equal "$key" "$(put "$node" "$key" "$file")"
      for owner in "${NODES[@]}"; do get "$owner" "$key" | cmp - "$file"; done
    done
    assert_equal "" "$(del "$node" "$key")"
    assert_equal "ERROR: GET $key: no such key" "$(get "$stranger" "$key")"
  done
}

@test "counters of many clients on all nodes are exact" {
  printf 0 >zero
  store 1 zero >/dev/null
  local node clients=()
  for node in "${NODES[@]}"; do
    count_up "$node" 15 &
    clients+=($!)
  done
  for client in "${clients[@]}"; do wait "$client"; done
  assert_equal 60 "$(curl --silent "$(url 4)")"
}

# count_up N COUNT: adds one so often, by compare-and-swap through node N.
count_up() {
  local left=$2 present tag directory
  directory=$(mktemp -d "$BATS_TEST_TMPDIR/count.XXXX")
  cd "$directory" || return
  while ((left > 0)); do
    present=$(curl --silent --dump-header head "$(url "$1")") || continue
    tag=$(tr -d '\r' <./head | awk 'tolower($1) == "etag:" { print $2 }')
    printf %s $((present + 1)) >next
    case $(store "$1" next "$key" --header "If-Match: $tag") in
      20?) left=$((left - 1)) ;;
      412 | 503) ;;
      *) return 1 ;;
    esac
    # A client that does not know whether its increment was stored must not retry it.
    if has_field 'kvnode-outcome: unknown'; then return 1; fi
  done
}

@test "more copies than nodes are refused in one line" {
  # The running nodes keep their configuration.
  local CLUSTER=$PWD/unstarted
  write_test_configurations
  configure 1 copies '[Cluster]' Replicas=5
  run "$KVNODE" --config "$CLUSTER/node1.conf" --check-config
  assert_equal 78 "$status"
  assert_matches 'copies.conf:2: Replicas=5: expected at most 4, for there are 4 nodes' "$output"
}
