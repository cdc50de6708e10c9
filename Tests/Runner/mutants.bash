# shellcheck shell=bash disable=SC2154 # test.sh sets `results` and the counts.
# Runs the mutants of the nodes for test.sh. Each counts as a test that passes if the simulation catches the mutant.

# test_mutants K/N: runs the Kth of N shares.
test_mutants() {
  local mutate=(scripts/mutate-nodes --scratch "$KVNODE_SCRATCH_PATH/mutants" --share "$1") expected status=0
  step "mutants' build" "${mutate[@]}" --build
  expected=$("${mutate[@]}" --list | wc -l)
  announce "mutants"
  measured step mutants "${mutate[@]}" 2>&1 | tee "$results/mutants.log" || status=$?
  passed=$(count_lines '^[^ ]+: caught with ' "$results/mutants.log")
  failed=$((expected - passed))
  if ((status != 0 && failed == 0)); then failed=1; fi
}
