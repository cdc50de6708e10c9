# Completions, resumed uploads and copies race with PUTs, conditional PUTs and DELETEs of the same keys, with three copies.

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
