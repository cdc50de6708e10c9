# Two sites of 0.16.0 and the followers' directories open whole: node 1 follows node 2. helpers/data/stores/README.md describes the archive.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/layout
load ../helpers/lib/parts
load ../helpers/lib/founded
load ../helpers/lib/archives
load ../helpers/lib/archived-contents
load ../helpers/lib/sessions

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER=$PWD/cluster
  require_free_ports
  mkdir "$CLUSTER"
  unpack 21cb3a9e-sites
  adapt_paths
  sed -i "s|$(encoded "$(cat "$CLUSTER/origin")")|$(encoded "$CLUSTER")|" "$CLUSTER"/followers/*/order
  be_patient
  show_key
  followers=()
}

teardown() {
  local process
  for process in "${followers[@]}"; do
    kill -KILL "$process" || true
    wait "$process" 2>/dev/null || true
  done
  if [[ -e followed ]]; then cat followed; fi
  remove_cluster
}

encoded() { jq -rn --arg text "$1" '$text | @uri'; }

ask() { curl --silent --show-error --fail "${@:3}" "$(url "$1" "$2")"; }

# start_sites N...
start_sites() {
  local node
  for node; do launch_node "$node"; done
  for node; do await_node "$node"; done
  for node; do eventually 60 ask "$node" '?list&limit=1' --output /dev/null; done
}

# start_follower BUCKET
start_follower() {
  setpriv --pdeathsig KILL "$KVCTL" follower "$CLUSTER/followers/$1" --node 127.0.0.1 >>followed 2>&1 3>&- &
  followers+=($!)
}

# The second site's versions, with their ids.
copied_versions() { ask 1 '?list&versions' | jq -c '.versions[]'; }

# copied_history KEY: the texts of its versions at the second site, newest first.
copied_history() {
  local id
  for id in $(ask 1 "$1?versions" | jq -r '.versions[].version'); do ask 1 "$1?version=$id" && echo; done | paste -sd ' '
}

# restore_time: when the first site was last restored, as a follower learns it.
restore_time() { ask 2 'photos?kvnode-site=' "${S3[@]}" | jq -r .restored; }

# Only the second site runs, so these are the stored reports.
@test "the second site has the values, and the followers' last reports" {
  start_sites 1
  has_expected_values 1
  assert_equal 'three two one' "$(copied_history photos/plan)"
  assert_equal 'archive 2 null, 1' "$(reported photos '"\(.host) \(.skipped) \(.holding)"'), $(reported emptied .holding)"
  assert_matches '^20.* [0-9a-f]{32}$' "$(reported photos '"\(.complete_up_to) \(.source_cluster)"')"
  assert_matches 'not copied: photos/skipped.*differs: only at the source: .* photos/wider/' "$(reported photos tojson)"
  assert_equal 1 "$(eventually 60 problem 1 follower_skipping count)"
}

@test "the followers resume without copying again, keep their records, and copy a new version" {
  local bucket
  start_sites 1 2
  copied_versions >before
  cat "$CLUSTER"/followers/photos/missing/* >missing
  for bucket in photos emptied; do start_follower "$bucket"; done
  for bucket in photos emptied; do await_complete_pass "$bucket"; done
  copied_versions | diff before -
  run -1 grep -E 'copied [0-9]' followed
  assert_equal '2 1' "$(reported photos .skipped) $(reported emptied .holding)"
  ask 2 photos/plan -X PUT -d four
  await_complete_pass photos
  assert_equal 'four three two one' "$(copied_history photos/plan)"
  assert_equal 'copied 1 ' "$(grep -oE 'copied [0-9]+ ' followed)"
  # One skipped key is still accepted, and the keep time of the version that the first site has lost has not begun again.
  assert_equal 1 "$(problem 1 follower_skipping count)"
  cat "$CLUSTER"/followers/photos/missing/* | diff missing -
}

is_closed() { [[ $(stranger "$(url 1 "$1")") == 401 ]]; }

# Without the file `copied`, a rule that only the second site has would count as its own, and stay.
@test "a follower removes a copied public rule that the first site has removed in the meantime" {
  start_sites 1 2
  assert_equal 200 "$(stranger "$(url 1 photos/open/cat)")"
  "$KVCTL" rule remove photos/open/ --public --node 127.0.0.2
  start_follower photos
  eventually 45 is_closed photos/open/cat
}

@test "a follower pauses if another store responds at the first site's address" {
  rm -r "$CLUSTER/data2"
  sed -i 's/= .*@.*/= main/; s|= secret.*|= '"$MAIN_SECRET|" "$CLUSTER/followers/photos/key"
  start_sites 1 2
  ask 2 photos "${S3[@]}" -X PUT
  start_follower photos
  eventually 45 reports photos '.paused == 1'
  has_expected_values 1
}

@test "the first site knows the time of its restore from its settings, and from the attribute of its store" {
  local time recorded
  time=$(getfattr --absolute-names --only-values --name user.kvnode.restored "$CLUSTER/data2")
  time=$(date -u -d "@${time%???}.${time: -3}" +%FT%T.%3NZ)
  cp -a "$CLUSTER/data2" original
  setfattr --remove user.kvnode.restored "$CLUSTER/data2"
  start_sites 2
  # The settings have the time of the first start after the restore, which was before the archive was packed.
  recorded=$(restore_time)
  [[ $time < $recorded && $recorded < $(date -u -r "$CLUSTER/origin" +%FT%T) ]]
  kill_node 2
  rm -r "$CLUSTER/data2" original/settings* original/values/*/%00kvnode%2Fsettings
  mv original "$CLUSTER/data2"
  start_sites 2
  assert_equal "$time" "$(restore_time)"
}

@test "a temporary key works within its policy, until its parent is revoked" {
  local session
  start_sites 2
  session=$(cat "$CLUSTER/session")
  assert_equal '200 three' "$(as_session "$session" 2 photos/plan) $(cat body)"
  assert_equal 403 "$(as_session "$session" 2 photos/1)"
  "$KVCTL" access-key revoke second@example.org --node 127.0.0.2
  assert_equal 403 "$(as_session "$session" 2 photos/plan)"
}

@test "an unreadable history is reported and outlasts a change, until it is discarded" {
  start_sites 2
  assert_equal 7 "$(problem 2 history_unreadable bytes)"
  "$KVCTL" rule set new/ --quota 1G --node 127.0.0.2
  assert_equal garbled "$(ask 2 '?changes' | jq -r '.unreadable[] | ascii_upcase' | basenc --decode --base16)"
  "$KVCTL" history --discard-unreadable --node 127.0.0.2
  assert_equal null "$(ask 2 '?changes' | jq .unreadable)"
}
