# The registers of keys and of the layout in simulated clusters: see scripts/simulate. The seeds are fixed, so that each run
# is the same, except in the tests with the tag `search`. KVNODE_SCHEDULES says how many schedules of the rules are run (15000), and
# KVNODE_NODE_SCHEDULES how many of whole nodes are searched (150).

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support

# The search in whole nodes takes nearly an hour beside all other suites.
setup_file() { export BATS_TEST_TIMEOUT=7200; }

simulate() { "$REPOSITORY/scripts/simulate" --jobs 2 "$@"; }

@test "whatever crashes, is lost or comes late, every history is linearizable and all comes to rest" {
  run simulate --first 1 --count "${KVNODE_SCHEDULES:-15000}"
  echo "$output"
  assert_equal 0 "$status"
  assert_matches "${KVNODE_SCHEDULES:-15000} schedules, 0 violations" "$output"
  # It would prove nothing if nothing had gone wrong in them.
  for fault in kills 'power cuts' partitions 'messages lost' 'messages late' 'messages doubled' 'syncs failed' 'disks lost' \
    'stops in good order' 'values damaged' 'disks put back' 'first layouts decided'; do
    assert_matches "$fault: [0-9]{3,}" "$output"
  done
}

@test "each scripted story of the rules reaches its rare case, and ends well" {
  run simulate --stories --first 1 --count 100
  echo "$output"
  assert_equal 0 "$status"
  assert_matches ' 0 violations.*cases reached: [1-9]' "$output"
}

@test "control: a simulation that crashes is a failure" {
  printf '#!/bin/sh\nexit 132\n' >"$BATS_TEST_TMPDIR/simulate"
  chmod +x "$BATS_TEST_TMPDIR/simulate"
  KVNODE_SIMULATIONS=$BATS_TEST_TMPDIR run simulate --first 1 --count 10
  assert_equal 1 "$status"
  assert_matches 'seed 1: it or one of the next 9 has crashed with status 132' "$output"
}

@test "whole nodes lose nothing and report nothing false, whatever happens to their hosts and disks" {
  local count readme_count
  run simulate --nodes --covering --first 1
  echo "$output"
  assert_equal 0 "$status"
  assert_equal 'did not meet:' "$(grep '^did not meet:' <<<"$output")"
  count=$(sed -n 's/ schedules, 0 violations.*//p' <<<"$output")
  readme_count=$(sed -n "s/^  schedules with the README's set-up: //p" <<<"$output")
  ((count > 0 && 2 * readme_count >= count))
  for event in kills 'power cuts' partitions stalls 'calls failed' 'disks full' 'disks slowed' 'bits flipped' 'disks lost' \
    'disks restored' 'clusters restored' 'changes of the list' 'uploads completed' 'completions repeated' 'uploads aborted' \
    'objects copied' 'tags changed' listings 'values packed or unpacked' 'findings of checks' 'disks pulled' \
    'disks hanging' 'changes of disks' 'keys revoked' 'clock jumps' 'values expired' 'versions removed' \
    'removals of locked versions refused' 'locks and tags of versions changed' 'listings of versions' \
    'changes of versions interrupted' 'old versions expired' 'locks ended' 'versions made by multipart uploads' \
    'bad sectors' 'bad inodes' 'disks dead' 'disks read-only' 'long partitions' 'recoveries by the status' 'lifecycles ended' \
    'only copies lost' 'imports ended' 'second sites ended' 'passes complete' 'uses compared'; do
    assert_matches "$event: [1-9]" "$output"
  done
}

# bats test_tags=search
@test "random schedules of whole nodes pass with new seeds" {
  run simulate --nodes --count "${KVNODE_NODE_SCHEDULES:-150}"
  echo "$output"
  assert_equal 0 "$status"
  assert_matches "${KVNODE_NODE_SCHEDULES:-150} schedules, 0 violations" "$output"
}

# bats test_tags=search
@test "the scripted stories pass with new seeds" {
  run simulate --nodes --story all --count 2
  echo "$output"
  assert_equal 0 "$status"
  assert_matches ' 0 violations.*cases reached: [1-9]' "$output"
}

@test "slow transfers survive their faults at the end of a random schedule" {
  run simulate --nodes --with slowTransfers,readme --first 1 --count 2
  echo "$output"
  assert_matches '2 schedules, 0 violations.*slow downloads: [1-9].*slow uploads: [1-9]' "$output"
}

@test "each feature can meet each fault" {
  run -0 simulate --nodes --first 2 --count 1
  assert_matches 'pairs of a feature and a fault that met: [1-9]' "$output"
  assert_equal 'cannot meet:' "$(grep '^cannot meet:' <<<"$output")"
}

@test "a power cut at any system call of a store's maintenance does no harm" {
  run simulate --nodes --with maintenance --first 1 --count 20
  assert_matches '20 schedules, 0 violations.*maintenance operations: [1-9]' "$output"
}

# bats test_tags=slow
@test "whole nodes also pass at full size, with 256 groups and their real leases" {
  run simulate --nodes --with fullSize,journal,multipart,members,powerCuts --first 1 --count 2
  assert_matches '2 schedules, 0 violations.*schedules at full size: 2' "$output"
}

@test "a seed repeats a schedule of whole nodes, whatever else the machine does" {
  cd "$BATS_TEST_TMPDIR" || return
  for features in {rot,readme},parts,multipart,packing,members,powerCuts,errors; do
    simulate --nodes --with "$features" --seed 6 >first &
    simulate --nodes --with "$features" --seed 6 >second
    wait $!
    assert_matches 'at rest' "$(cat first)"
    diff first second
  done
}

@test "each scripted story reaches its rare case, and ends well" {
  cd "$REPOSITORY" || return
  run bash -ec "$(snippet docs/internals/testing.md 'Any change of the nodes')"
  echo "$output"
  assert_equal 0 "$status"
  assert_matches ' 0 violations.*cases reached: [1-9].*at rest' "$output"
}

@test "an unknown feature is refused, with the names of the others" {
  run -64 simulate --nodes --with powerCuts,floods
  assert_matches 'the features are: .* powerCuts ' "$output"
}

@test "no part of a value in force is removed, nor one that a reader needs, and no other is left" {
  run simulate --parts --first 1 --count 10000
  echo "$output"
  assert_equal 0 "$status"
  assert_matches '10000 schedules, 0 violations.*writes done: [0-9]{4,}.*purges: [0-9]{4,}' "$output"
}

@test "hosts with several disks agree on one layout, which follows their disks" {
  run simulate --disks --first 1 --count 400
  echo "$output"
  assert_equal 0 "$status"
  assert_matches '400 schedules, 0 violations' "$output"
}

@test "an upload is stored at most once, and no success is answered for one that was not" {
  run simulate --completions --first 1 --count 20000
  echo "$output"
  assert_equal 0 "$status"
  assert_matches '20000 schedules, 0 violations.*writes done: [0-9]{4,}' "$output"
}

# bats test_tags=slow
@test "control: every rule that is left out is missed" {
  run simulate --mutants
  echo "$output"
  assert_equal 0 "$status"
  assert_equal 67 "$(grep -c ': caught in schedule ' <<<"$output")"
}

@test "the mutants of the nodes fit today's sources, and each sync has one" {
  run -0 "$REPOSITORY/scripts/mutate-nodes" --list
  assert_matches no-sync-of-name "$output"
}

@test "the shares of the nodes' mutants have each of them once" {
  local mutate=$REPOSITORY/scripts/mutate-nodes
  assert_equal "$("$mutate" --list | sort)" "$(for share in 1 2 3; do "$mutate" --list --share "$share/3"; done | sort)"
  for share in 0/3 4/3 1/0 half; do
    run -2 "$mutate" --list --share "$share"
    assert_matches 'expected K/N' "$output"
  done
}

# bats test_tags=slow
@test "in no order of the requests of two rounds, with a restart, is anybody told what does not hold" {
  run simulate --exhaust
  echo "$output"
  assert_equal 0 "$status"
  assert_equal 3 "$(grep -cE ': [0-9]{6,} moments, all right$' <<<"$output")"
}

# bats test_tags=slow
@test "control: among all orders is one in which a promise that a restart forgets does harm" {
  run simulate --exhaust --without keepsHorizon
  echo "$output"
  assert_equal 1 "$status"
  assert_matches 'moments, told' "$output"
}
