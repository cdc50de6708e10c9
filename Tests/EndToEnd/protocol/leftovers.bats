# The space of uploads comes back however they end, and what they take meanwhile can be seen and freed. PartRetention= is a day.
# A lone host splits no value.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/parts
load ../helpers/lib/uploads
load ../helpers/lib/peers
load ../helpers/lib/setups

setup_file() { make_large_value; }

setup() {
  enter_test
  export XDG_CACHE_HOME=$PWD/cache
  # The requests of S3 are not signed.
  prepare_cluster open
  configure all parts '[Cluster]' SplitAbove=64M
  start_cluster
  assert_equal 200 "$(s3 1 bucket -X PUT)"
}

teardown() { remove_cluster; }

# send_beginning N KEY: sends more than one part of a PUT, and leaves it open on the descriptor `sending`.
send_beginning() {
  exec {sending}<>"/dev/tcp/$(node_address "$1")/$PORT"
  printf 'PUT /%s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %s\r\n\r\n' "$2" "$LARGE_BYTES" >&"$sending"
  head -c $((PART_BYTES + 1000)) "$LARGE" >&"$sending"
}

# disk_with PATTERN: one that has a file with such a name.
disk_with() { find_values -name "$1" | sed -En '1 { s:.*/(node.)(/disk(.)/kvnode)?/values/.*:\1/\3:; s:/$::; p }'; }

# leftovers: the four figures.
leftovers() { curl --silent --fail "$(url 2 '?leftovers')" | jq -r '[.[]] | join(" ")'; }

# bats test_tags=only:clusters
@test "du shows unfinished uploads and retained parts, and purge frees them and nothing else" {
  random_file piece 300000
  head -c $((PART_BYTES + 1)) "$LARGE" >value
  for _ in 1 2; do curl --silent --fail -T value "$(url 1 films/kept)"; done
  begin_upload object piece
  assert_equal 201 "$(http -T piece -H 'Upload-Complete: ?0' "$(url 1 films/resumable)")"
  resumable=films/resumable$(field Location)
  assert_equal "2 600000 2 $((PART_BYTES + 1))" "$(leftovers)"
  run --separate-stderr kvctl du --summarize
  assert_matches "^ *$((PART_BYTES + 1))  1 value  all$" "$output"
  assert_matches '2 unfinished uploads \(586 KiB\) and 2 retained parts \(64 MiB\); kvctl purge' "$stderr"
  assert_equal '1 0' "$(kvctl du --json bucket/ | jq -r '.leftovers | "\(.unfinished_uploads) \(.retained_parts)"')"
  run -64 kvctl purge
  run -64 kvctl purge --yes --idle soon
  PATH=${KVCTL%/*}:$PATH KVNODE_CONFIG=$CLUSTER/node1.conf example docs/large-values.md 'No listing shows parts'
  assert_equal $'would free 2 retained parts (64 MiB)\nfreed nothing' "$(cat printed)"
  assert_equal 'freed 1 unfinished upload (293 KiB)' "$(kvctl purge --yes --idle 0 bucket/)"
  assert_equal NoSuchUpload "$(complete 1 object)"
  assert_equal 'freed 2 retained parts (64 MiB)' "$(kvctl purge --yes)"
  assert_equal 204 "$(http --head "$(url 1 "$resumable")")"
  assert_equal 1 "$(kvctl purge --yes --idle 0 --json | jq .unfinished_uploads)"
  assert_equal 404 "$(http --head "$(url 1 "$resumable")")"
  assert_equal '0 0 0 0' "$(leftovers)"
  on_all_copies has_part_files $((2 * COPIES))
  on_all_copies has_copies '%00kvnode%2Fat%2F*' 0
  gives 3 films/kept value
}

# bats test_tags=only:clusters
@test "the parts of S3 go that a killed node has left behind a completion, and those of an open upload stay" {
  random_file piece 300000
  begin_upload open piece
  local open=$upload node
  begin_upload completed piece
  eventually 20 has_copies "*$upload%2F00001" "$COPIES"
  # As if the node had been killed once the upload had ended.
  open_peer_links
  assert_equal 204 "$(as_peer "$(disk_with "*%2Fupload%2F*$upload")" "%00kvnode/upload/bucket/completed%00$upload" -X DELETE)"
  configure all sweeps '[Cluster]' PartRetention=1s
  for node in "${NODES[@]}"; do reload_and_wait "$node"; done
  eventually 60 has_copies "*$upload%2F00001" 0
  has_copies "*$open%2F00001" "$COPIES"
}

# open_parts N|?: the files of parts that are arriving. They have their full size from the start.
open_parts() { find_in "$1" staging -type f -name '[0-9]*' -size "${PART_BYTES}c"; }

has_open_part() { has_part_files 3 && (($(open_parts '?' | wc -l) >= 3)); }

# bats test_tags=slow,only:readme
@test "a PUT in parts frees its space soon after its node was killed, and a slow one keeps it" {
  # The type that marks the records of such PUTs.
  assert_equal 200 "$(s3 1 'bucket/typed?uploads' -X POST -H 'Content-Type: application/vnd.kvnode.lease')"
  # A PUT fails with the host that coordinates its open part, and parts are placed at random. So node 2 must own that part.
  until send_beginning 2 slow && eventually 60 has_open_part && [[ $(open_parts 2) ]]; do
    exec {sending}>&-
    eventually 60 has_part_files 0
  done
  local slow=$sending
  send_beginning 1 killed
  eventually 60 has_part_files 6
  kill_node 1
  exec {sending}>&-
  start_node 1
  await_cluster
  local offset=$((PART_BYTES + 1000))
  trickle() {
    bytes_of "$LARGE" "$offset" 1 >&"$slow"
    offset=$((offset + 1))
    has_part_files 3
  }
  # The slow one is older, and would have been given up first.
  eventually 100 trickle
  tail -c "+$((offset + 1))" "$LARGE" >&"$slow"
  read -r answer <&"$slow"
  assert_matches ' 201 ' "$answer"
  gives 3 slow "$LARGE"
  eventually 20 has_no_records
  assert_equal 200 "$(s3 1 'bucket?uploads')"
  grep -F '<Key>typed</Key>' body
}

# bats test_tags=slow,only:readme
@test "an upload is not given up while an owner of its key is down, which may have its list" {
  random_file piece 300000
  assert_equal 201 "$(http -T piece -H 'Upload-Complete: ?0' "$(url 1 key)")"
  eventually 20 has_part_files 3
  local down up
  read -r down up < <(curl --silent "$(url 1 'key?owners')" | jq -r '.owners[:2] | map(.[4:]) | join(" ")')
  kill_node "$down"
  assert_equal 503 "$(http -X DELETE "$(url "$up" '?leftovers&idle=0')")"
  has_part_files 3
  start_node "$down"
  eventually 60 kvctl purge --yes --idle 0
  eventually 20 has_part_files 0
}
