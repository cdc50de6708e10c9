# How kvctl and the page choose between one PUT and a resumable upload. The tests share one cluster, and each uses its own prefix.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/kvctl
load ../helpers/lib/parts
load ../helpers/lib/setups

readonly FILE_BYTES=$((100 << 20))

setup_file() {
  export FILE=$BATS_FILE_TMPDIR/file
  random_file "$FILE" "$FILE_BYTES"
  prepare_cluster open
  configure all own '[Cluster]' SplitAbove=100M '[HTTP]' Page=yes
  start_cluster
}

teardown_file() { remove_cluster; }

setup() {
  enter_test
  export XDG_CACHE_HOME=$PWD/cache
  ln "$FILE" one
  ln "$FILE" two
}

teardown() {
  if [[ ${link-} ]]; then kill "$link"; fi
}

# start_link FAULT: a link to node 1 at 127.0.0.5.
start_link() {
  setpriv --pdeathsig KILL /usr/bin/python3 "$HELPERS/fakes/poor_link.py" 127.0.0.5 127.0.0.1 "$1" requests 3>&- </dev/null &
  link=$!
  eventually 10 test -e requests
}

# put_over_link ARGUMENT...
put_over_link() { timeout 300 "$KVCTL" put --node 127.0.0.5 "$@"; }

# assert_requests METHODS: the link has passed on these writing requests, and kvctl has left no record of an upload.
assert_requests() {
  assert_equal "$1" "$(xargs <requests)"
  assert_equal '' "$(find . -path './cache/*' -type f)"
}

@test "kvctl sends a file as one PUT over a fast link, and a refusal is final" {
  start_link none
  put_over_link fast/one one
  gives 2 fast/one one
  ends_with 5 put_over_link -n fast/one one
  assert_requests 'PUT PUT'
}

# bats test_tags=only:readme
@test "kvctl abandons a slow PUT, whose quota is then free again" {
  kvctl rule set slow/ --quota 150M
  start_link slow
  put_over_link slow/one one
  assert_requests 'PUT POST PATCH DELETE'
  gives 2 slow/one one
}

# bats test_tags=slow
@test "kvctl remembers the rate of a tree's latest large file" {
  mkdir tree
  for name in 1 2 3; do ln one "tree/$name"; done
  start_link crawl
  put_over_link -r tree crawl --jobs 1 --json >summary
  assert_requests 'PUT POST PATCH DELETE POST PATCH DELETE PUT'
  assert_equal $((3 * FILE_BYTES)) "$(jq .bytes summary)"
  for name in 1 2 3; do gives 2 "crawl/$name" one; done
}

@test "kvctl continues with a resumable upload once the node of a broken PUT is back" {
  start_link outage
  assert_equal "$FILE_BYTES" "$(put_over_link outage/one one --json | jq .bytes)"
  assert_requests 'PUT POST PATCH DELETE'
  gives 2 outage/one one
}

# bats test_tags=only:readme
@test "kvctl recognises the value of a PUT whose response was lost" {
  kvctl rule set mute/ --keep 1d
  start_link mute
  put_over_link -n mute/one one
  assert_requests 'PUT POST PATCH DELETE'
  assert_equal 1 "$(kvctl versions mute/one --json | jq -s '[.. | .version? // empty] | length')"
  gives 2 mute/one one
}

# bats test_tags=only:readme
@test "kvctl repeats a broken PUT if the quota has no space for a resumable upload" {
  kvctl rule set full/ --quota 150M
  kvctl put full/one one
  start_link outage
  put_over_link full/one one
  assert_requests 'PUT POST PUT'
}

@test "kvctl uses a resumable upload if it was killed during its PUT" {
  local client
  start_link slow
  "$KVCTL" put killed/one one --node 127.0.0.5 3>&- &
  client=$!
  eventually 60 grep -rqs . cache/kvctl
  kill -KILL "$client"
  wait "$client" || true
  : >requests
  put_over_link killed/one one
  assert_requests 'POST PATCH DELETE'
  gives 2 killed/one one
}

# bats test_tags=slow,only:clusters
@test "kvctl asks named hosts whether they would store a file in parts, and then sends those in parallel" {
  start_link none
  put_over_link named/one one --node 127.0.0.2
  assert_requests 'POST DELETE PUT'
  : >requests
  cat one - <<<more >larger
  put_over_link named/larger larger --node 127.0.0.2
  run ! grep PUT requests
  gives 3 named/larger larger
}

# drive_page uploading|uploading_fast FOLDER FILE...: uploads one file after the other.
drive_page() { timeout 600 /usr/bin/python3 "$HELPERS/clients/page_files.py" "$1" "http://127.0.0.5:7776/$2/" "${@:3}" 3>&-; }

# The page deletes a finished upload without waiting for the response.
assert_page_requests() { assert_equal "$1" "$(grep -v DELETE requests | xargs)"; }

# bats test_tags=slow,needs:chromium
@test "the page sends a file as one PUT over a fast link" {
  start_link none
  drive_page uploading_fast page-fast one
  assert_page_requests PUT
  gives 2 page-fast/one one
  timeout 600 /usr/bin/python3 "$HELPERS/clients/page_files.py" forecasts 3>&-
}

# bats test_tags=slow,needs:chromium
@test "the page abandons a slow PUT, and tries none for the next file" {
  start_link crawl
  drive_page uploading page-slow one two
  assert_page_requests 'PUT POST PATCH POST PATCH'
  for name in one two; do gives 2 "page-slow/$name" "$FILE"; done
}

# bats test_tags=slow,needs:chromium
@test "the page recognises the value of a PUT whose response was lost" {
  start_link mute
  drive_page uploading_fast page-mute one
  assert_page_requests 'PUT POST PATCH'
  gives 2 page-mute/one one
}
