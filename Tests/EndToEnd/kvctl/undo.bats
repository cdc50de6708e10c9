# Old versions with kvctl: rule --keep, versions, get --version, undelete and undo. The tests share one cluster;
# undo-cluster.bats has those that need their own.

# shellcheck disable=SC2030,SC2031,SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/clocks
load ../helpers/lib/kvctl
load ../helpers/lib/layout
load ../helpers/lib/settings
load ../helpers/lib/undo
load ../helpers/lib/setups

setup_file() {
  prepare_cluster closed
  start_cluster
}

teardown_file() { remove_cluster; }

setup() {
  enter_test
  ln -s "$KVNODE_TOKEN_FILE" root.token
  # Each test has its own folder with a keep rule, and its own names for a bucket and an access key.
  docs=$BATS_TEST_NUMBER-docs bucket=$BATS_TEST_NUMBER-bucket app=app$BATS_TEST_NUMBER
  kvctl rule set "$docs/" --keep 7d >/dev/null
}

teardown() { kill_undoer; }

@test "versions are listed, fetched, described and removed by their ids" {
  write "$docs/a" one --content-type text/plain
  write "$docs/a" three
  kvctl del "$docs/a"
  ends_with 0 kvctl versions "$docs/a"
  assert_equal "- deleted root $docs/a|5 old root $docs/a|3 old root $docs/a|" "$(awk '{ printf "%s %s %s %s|", $3, $4, $5, $6 }' <<<"$output")"
  assert_equal "[None, 5, 3] root" "$(kvctl versions "$docs/a" --json | json '"%s %s" % ([v.get("bytes") for v in d["versions"]], d["versions"][0]["token"])')"
  local first
  first=$(id_of "$docs/a" 3)
  assert_equal oneone "$(kvctl get "$docs/a" --version "$first")$(kvctl cat --version="$first" "$docs/a")"
  assert_equal text/plain "$(kvctl stat "$docs/a" --version "$first" --json | json 'd["type"]')"
  ends_with 2 kvctl get "$docs/a" --version "$(id_of "$docs/a" 1)"
  ends_with 64 kvctl get "$docs/a" --version 3
  ends_with 64 kvctl get --version "$first"
  ends_with 64 kvctl del "$docs/a" --version ''
  ends_with 2 kvctl versions "$docs/none"
  new_key "$app" --bucket "$docs"
  ends_with 1 as "$app" kvctl del "$docs/a" --version "$first"
  assert_matches purge "$stderr"
  kvctl del "$docs/a" --version "$first"
  ends_with 2 kvctl del "$docs/a" --version "$first"
  assert_equal 2 "$(version_count)"
}

@test "the download of a large version is continued, and is never the current value" {
  random_file old 20000000
  random_file new 20000000
  kvctl put "$docs/large" old
  local etag
  etag=$(kvctl stat "$docs/large" --json | json 'd["entityTag"]')
  kvctl put "$docs/large" new
  head -c 1000000 old >copy.part
  setfattr -n user.kvctl.etag -v "$etag" copy.part
  kvctl get "$docs/large" --version "$(id_of "$docs/large" 2)" -o copy
  cmp old copy
}

@test "undelete brings back the last value, and replaces none" {
  write "$docs/a" one
  write "$docs/a" two
  write "$docs/d/b" bee
  write "$docs/d/c" sea
  write "$docs/dd" other
  ends_with 5 kvctl undelete "$docs/a"
  ends_with 2 kvctl undelete "$docs/none"
  kvctl del "$docs/a" "$docs/d/b" "$docs/dd"
  kvctl undelete "$docs/a"
  ends_with 0 kvctl undelete -r "$docs/d" --dry-run
  assert_equal 'a=two d/c=sea ' "$(contents)"
  kvctl undelete -r "$docs/d"
  assert_equal 'a=two d/b=bee d/c=sea ' "$(contents)"
  # Without its marker the key has no current version at all.
  kvctl del "$docs/dd" --version "$(id_of "$docs/dd" 1)"
  kvctl undelete "$docs/dd"
  assert_equal other "$(kvctl get "$docs/dd")"
}

@test "undo puts keys back, does nothing the second time, and can be undone" {
  local key before after count
  for key in changed deleted retyped same gone; do write "$docs/$key" "$key"; done
  kvctl del "$docs/gone"
  before=$(latest)
  write "$docs/changed" 1
  write "$docs/changed" 2
  kvctl del "$docs/deleted"
  write "$docs/new" new
  write "$docs/gone" back
  answers 204 2 root "$docs/retyped" -X PUT --data-binary retyped -H 'Content-Type:' -H 'Content-Encoding: gzip'
  after=$(latest)
  ends_with 64 kvctl undo "$docs" --since "$before"
  ends_with 0 kvctl undo "$docs" --since "$before" --dry-run
  assert_matches 'without --dry-run: 3 values restored, 2 values deleted$' "$output"
  assert_equal "$after" "$(latest)"
  new_key "$app" --bucket "$docs"
  as "$app" kvctl undo "$docs" --since "$before" --yes
  assert_equal 'changed=changed deleted=deleted retyped=retyped same=same ' "$(contents)"
  count=$(version_count)
  ends_with 0 kvctl undo "$docs" --since "$before" --yes
  assert_equal "5 values unchanged $count" "$output $(version_count)"
  kvctl undo "$docs/" --since "$after" --yes
  assert_equal 'changed=2 gone=back new=new retyped=retyped same=same ' "$(contents)"
  kvctl undo "$docs/changed" --since "$before" --yes
  assert_equal 'changed=changed gone=back new=new retyped=retyped same=same ' "$(contents)"
}

@test "undo refuses what it cannot understand or do" {
  write "$docs/a" one
  write other/a one
  ends_with 64 kvctl undo "$docs" --since 2026-01-31T12:00:00 --yes
  ends_with 64 kvctl undo "$docs" --since 2999-01-31T12:00:00Z --yes
  ends_with 64 kvctl rule set other/ --keep 7
  assert_matches 'with its unit' "$stderr"
  ends_with 64 kvctl undo '' --since 1h --yes
  ends_with 64 kvctl undo "$docs" --token '' --since 1h --yes
  ends_with 2 kvctl undo "$docs/misspelt" --since 1h --yes
  ends_with 1 kvctl undo other --since 1h --yes
  assert_matches 'no rule keeps old versions of other' "$stderr"
  assert_equal oneone "$(kvctl cat "$docs/a" other/a)"
}

@test "undo leaves a key whose version of that time is gone, and fails" {
  local before
  write late/a 'never kept'
  write "$docs/a" older
  write "$docs/a" right
  write "$docs/b" right
  before=$(latest)
  write "$docs/a" wrong
  write "$docs/b" wrong
  kvctl del "$docs/a" --version "$(id_of "$docs/a" 2)"
  ends_with 1 kvctl undo "$docs" --since "$before" --yes
  assert_matches "$docs/a: left as it is: what it had at .* was removed" "$stderr"
  assert_equal 'a=wrong b=right ' "$(contents)"
  # Whether this key is new, or has replaced another value, was not recorded.
  kvctl rule set late/ --keep 1d
  ends_with 1 kvctl undo late --since 1h --yes
  assert_equal 'never kept' "$(kvctl get late/a)"
}

@test "undo goes by the cluster's clock" {
  write "$docs/a" one
  build_clock
  echo 86400 >clock
  LD_PRELOAD=$PWD/clock.so CLOCK_FILE=$PWD/clock kvctl undo "$docs" --since 1h --yes
  assert_equal '' "$(contents)"
}

@test "undo --token puts back what a revoked key changed, and keeps what others wrote since" {
  local key before
  new_key "$app" --bucket "$docs"
  for key in a b c d; do write "$docs/$key" "$key"; done
  as "$app" write "$docs/e" early
  before=$(latest)
  write "$docs/d" newer
  for key in a a c d e new; do as "$app" write "$docs/$key" stolen; done
  as "$app" kvctl del "$docs/b"
  write "$docs/c" mended
  kvctl access-key revoke "$app"
  ends_with 0 kvctl undo --token "$app" --since "$before" --yes
  assert_matches '4 values restored, 1 value deleted, 1 left out$' "$output"
  assert_matches "$docs/c: another client has written it since" "$stderr"
  assert_equal 'a=a b=b c=mended d=newer e=early ' "$(contents)"
  ends_with 0 kvctl undo --token "$app" --since "$before" --yes
  assert_equal '5 values unchanged, 1 left out' "$output"
  ends_with 0 kvctl undo --token misspelt --since "$before" --yes
  assert_matches 'check the name' "$stderr"
}

# Overwrites the 12 files of the directory good in the cluster, and starts to undo that. The lines of their long keys fill a small pipe,
# so kvctl cannot get to the last key before the descriptor printed is read. Sets folder and before.
begin_long_undo() {
  local number held
  mkdir good bad
  for number in {188..199}; do
    echo "good $number" >"good/$number"
    echo bad >"bad/$number"
  done
  folder=$docs/$(printf '%0950d' 0)
  kvctl put -r good "$folder"
  before=$(latest)
  kvctl put -r bad "$folder"
  mkfifo pipe
  exec {held}<>pipe
  /usr/bin/python3 -c 'import fcntl; fcntl.fcntl(0, fcntl.F_SETPIPE_SZ, 4096)' <&"$held"
  "$KVCTL" undo "$docs" --since "$before" --yes --jobs 2 --config "$CLUSTER/node1.conf" >pipe 2>errors 3>&- &
  undoer=$!
  exec {printed}<pipe
  read -r -t 600 -u "$printed"
  exec {held}>&-
}

@test "an undo that is killed midway is finished by the same command" {
  begin_long_undo
  kill -KILL "$undoer"
  wait "$undoer" || true
  undoer=
  ends_with 0 kvctl undo "$docs" --since "$before" --yes
  assert_matches '[0-9]+ values restored, [0-9]+ values? unchanged$' "$output"
  kvctl get -r "$folder" copy
  diff -r good copy
  assert_equal 36 "$(version_count)"
}

@test "a write between the listing and the restore stays" {
  begin_long_undo
  write "$folder/199" meanwhile
  assert_equal '11 values restored, 1 failed' "$(tail -n 1 <&"$printed")"
  status=0
  wait "$undoer" || status=$?
  undoer=
  assert_equal '5 meanwhile' "$status $(kvctl get "$folder/199")"
  grep -qF '/199: it was written meanwhile' errors
}

@test "a write between the plan and the restore stays" {
  local before
  write "$docs/a" good
  write "$docs/b" good
  before=$(latest)
  write "$docs/a" bad
  write "$docs/b" bad
  ask_on_terminal undo "$docs" --since "$before"
  reply n
  assert_equal '1 a=bad b=bad ' "$status $(contents)"
  ask_on_terminal undo "$docs" --since "$before"
  grep -F 'restore 2 values and delete 0 values?' shown
  write "$docs/a" meanwhile
  write "$docs/c" meanwhile
  reply y
  assert_equal '5 a=meanwhile b=good c=meanwhile ' "$status $(contents)"
  grep -F "$docs/a: it was written meanwhile" shown
}

# set_versioning STATUS: of the test's bucket.
set_versioning() {
  answers 200 1 root "$bucket?versioning" -X PUT -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' \
    --data-binary "<VersioningConfiguration><Status>$1</Status></VersioningConfiguration>"
}

@test "undo works with S3's versioning, and replaces no value while that is suspended" {
  local before
  answers 200 1 root "$bucket" -X PUT -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD'
  write "$bucket/a" 'from before'
  set_versioning Enabled
  write "$bucket/b" good
  before=$(kvctl versions "$bucket/b" | awk '{ print $2 }')
  write "$bucket/a" bad
  kvctl del "$bucket/b"
  kvctl undo "$bucket" --since "$before" --yes
  assert_equal 'from beforegood' "$(kvctl cat "$bucket/a" "$bucket/b")"
  set_versioning Suspended
  write "$bucket/b" unkept
  ends_with 1 kvctl undo "$bucket/b" --since "$before" --yes
  assert_matches 'no rule would keep its current value' "$stderr"
  assert_equal unkept "$(kvctl get "$bucket/b")"
}

@test "undo does not take a key for new if a lifecycle may have removed its earlier versions" {
  local rule='<Status>Enabled</Status><Filter/><NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>'
  answers 200 1 root "$bucket" -X PUT -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD'
  set_versioning Enabled
  answers 200 1 root "$bucket?lifecycle" -X PUT -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' \
    --data-binary "<LifecycleConfiguration><Rule>$rule</Rule></LifecycleConfiguration>"
  write "$bucket/a" one
  ends_with 1 kvctl undo "$bucket" --since 2d --yes
  assert_matches 'old versions are kept for 1d only' "$stderr"
  assert_equal one "$(kvctl get "$bucket/a")"
}

@test "an expired value can be undeleted while a rule keeps it" {
  write "$docs/a" one
  kvctl rule set "$docs/" --expire 1s --yes
  eventually 30 is_gone "$docs/a"
  kvctl rule remove "$docs/" --expire
  kvctl undelete "$docs/a"
  assert_equal one "$(kvctl get "$docs/a")"
}
