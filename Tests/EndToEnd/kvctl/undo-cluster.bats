# Tests of old versions that need a cluster of their own, because they check all of its rules or totals, or restart or reconfigure its
# hosts. The others are in undo.bats.

# shellcheck disable=SC2030,SC2031,SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/clocks
load ../helpers/lib/kvctl
load ../helpers/lib/layout
load ../helpers/lib/settings
load ../helpers/lib/undo
load ../helpers/lib/setups

setup() {
  enter_test
  prepare_cluster closed
  start_cluster
  docs=docs
  kvctl rule set "$docs/" --keep 7d >/dev/null
}

teardown() {
  kill_undoer
  remove_cluster
}

@test "the examples of versions.md work as they stand" {
  export KVNODE_CONFIG=$CLUSTER/node1.conf PATH=${KVCTL%/*}:$PATH
  example docs/versions.md 'Old versions are off'
  new_key app --bucket docs
  write docs/plan.txt first
  write docs/plan.txt second
  example docs/versions.md 'List the versions'
  assert_equal first "$(cat old.txt)"
  write docs/drafts/a draft
  kvctl del docs/plan.txt docs/drafts/a
  example docs/versions.md 'Bring back'
  assert_equal 'drafts/a=draft plan.txt=second ' "$(contents)"
  as app write docs/plan.txt encrypted
  example docs/versions.md 'First revoke'
  assert_equal 'drafts/a=draft plan.txt=second ' "$(contents)"
  example docs/versions.md 'Put all keys'
  assert_equal '' "$(contents)"
  example docs/versions.md 'To stop keeping versions'
  ends_with 0 kvctl rule list
  assert_equal 'no rules' "$output"
}

@test "a write after the plan stays also if another key's version is dated later" {
  local before
  write docs/a good
  before=$(latest)
  write docs/a bad
  kill_cluster
  build_clock
  echo 3600 >clock
  start_cluster env "LD_PRELOAD=$PWD/clock.so" "CLOCK_FILE=$PWD/clock"
  write docs/b ahead
  kill_cluster
  start_cluster
  ask_on_terminal undo docs --since "$before"
  write docs/a meanwhile
  reply y
  assert_equal '1 a=meanwhile b=ahead ' "$status $(contents)"
  grep -F 'docs/a: it was written meanwhile, and stays' shown
  grep -F 'docs/b: left as it is: a wrong clock' shown
}

has_no_old_versions() { [[ $(version_count) == 1 ]]; }

@test "status and du show the room of old versions, and a keep rule is not ended unasked" {
  write docs/a 12345
  write docs/a 1
  ends_with 0 kvctl du -s docs/
  assert_matches '^ +1  1 value  docs/$' "$output"
  assert_equal 'besides: 1 old version (5 B)' "$stderr"
  assert_equal 5 "$(kvctl du --json | json 'd["old_version_bytes"]')"
  kvctl status --wait
  kvctl status | grep -F "old versions: $((5 * COPIES)) B of"
  assert_equal $((5 * COPIES)) "$(show_key && for node in "${HOSTS[@]}"; do metric "$node" kvnode_store_old_version_bytes; done |
    awk '{ sum += $1 } END { print sum }')"
  kvctl rule set docs/ --keep 8d --public
  ends_with 64 kvctl rule set docs/ --keep 1d
  assert_matches '0 old versions' "$stderr"
  ends_with 64 kvctl rule remove docs/
  assert_matches '1 old version \(5 B\) below docs/ would be destroyed at once' "$stderr"
  ends_with 64 kvctl rule remove docs/ --keep
  kvctl rule remove docs/ --public
  kvctl rule list | grep -F 'keeps replaced and deleted values for 8d'
  ask_on_terminal rule remove docs/ --keep
  reply y
  assert_equal 0 "$status"
  eventually 60 has_no_old_versions
}

# bats test_tags=slow,only:clusters
@test "a value in parts is fetched by its id, and put back once" {
  local node before
  configure all parts '[Cluster]' SplitAbove=64M
  for node in "${NODES[@]}"; do reload_and_wait "$node"; done
  random_file large $((65 << 20))
  XDG_CACHE_HOME=$PWD/cache kvctl put docs/large large
  answers 200 1 root 'docs/large?parts'
  (($(wc -l <body) == 3))
  before=$(latest)
  write docs/large small
  kvctl get docs/large --version "$(id_of docs/large 2)" -o copy
  cmp large copy
  kvctl undo docs --since "$before" --yes
  kvctl get docs/large | cmp - large
  ends_with 0 kvctl undo docs --since "$before" --yes
  assert_equal '1 value unchanged' "$output"
}
