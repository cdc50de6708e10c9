# Completions, resumed uploads and copies race with PUTs, conditional PUTs and DELETEs of the same keys, with three copies.
# Writers of one key race with a disk that fails.

# bats file_tags=slow,only:readme
# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/parts
load ../helpers/lib/uploads
load ../helpers/lib/setups

setup() {
  enter_test
  prepare_cluster open
  start_cluster
  assert_equal 200 "$(s3 1 bucket -X PUT)"
}

teardown() {
  if [[ ${clients-} ]]; then kill "$clients" 2>/dev/null || true; fi
  remove_cluster
}

# race SECONDS: runs the clients while one node after the other is killed, and judges their history.
race() {
  local seed=$RANDOM node=0
  echo "seed $seed"
  "$HELPERS/load/completing.py" history "$1" "$seed" 127.0.0.{1..4} >counts 3>&- &
  clients=$!
  until process_is_gone "$clients"; do
    node=$((node % 4 + 1))
    touch serving
    eventually 60 has_stored_since serving
    kill_node "$node"
    start_node "$node"
  done
  wait "$clients"
  cat counts
  "$HELPERS/lib/linearizable.py" history
}

# has_stored_since FILE: the clients have got on, or have ended.
has_stored_since() {
  (($(find_values -name 'bucket%2Fsource*' -newer "$1" 2>/dev/null | wc -l) >= 3)) || process_is_gone "$clients"
}

@test "every answer is explained by an order in which each upload is stored once, under kills" {
  local seconds=30
  if [[ ${KVNODE_LONG-} ]]; then seconds=120; fi
  race "$seconds"
  for kind in 'POST completions' 'PATCH completions' copies; do grep -qE "^$kind: [1-9]" counts; done
}

# write_version N: PUTs through that host, and notes the status and version.
write_version() { echo "$(s3 "$1" bucket/key --upload-file "../value$(($1 % 2))") $(field x-amz-version-id)" >>../answers; }

has_answers() { (($(wc -l <answers) >= $1)); }

@test "when the first owner's disk fails under four writers of a key, each acknowledged write is a version" {
  local node
  assert_equal 200 "$(s3 1 'bucket?versioning' -X PUT --data '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>')"
  random_file value0 1000
  random_file value1 300000
  assert_equal 200 "$(s3 1 bucket/key --upload-file value0)"
  touch answers
  for node in "${NODES[@]}"; do start_writer "$node" write_version "$node"; done
  eventually 60 has_answers 20
  fail_disk_of bucket/key
  stop_writers
  for node in "${NODES[@]}"; do assert_equal 200 "$(s3 "$node" bucket/key --upload-file value1)"; done
  cut -d ' ' -f 1 answers | sort | uniq -c
  assert_equal '' "$(grep -vE '^(200|500|503) ' answers)"
  kvctl versions bucket/key | awk '{ print $1 }' | sort >listed
  assert_equal '' "$(awk '$1 == 200 { print $2 }' answers | sort | comm -23 - listed)"
}
