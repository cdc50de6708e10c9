# What is kept with a large object changes without its bytes: tags, and a copy of the object onto itself.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/s3
load ../helpers/lib/setups

setup_file() {
  prepare_cluster closed
  start_cluster
  s3_curl -X PUT "$(url 1 fields)"
}

teardown_file() { remove_cluster; }

setup() {
  enter_test
  use_s3
  start_killed
  await_cluster
}

teardown() {
  # A writer that a failed test left running would overwrite the object of the next test.
  touch "$BATS_TEST_TMPDIR/enough"
  kill_started
}

# store_large: an object that has come in parts, `fields/large`, made of the file `value`. `files` are its copies, the first owner's first.
store_large() {
  random_file value 20000000
  aws --endpoint-url "$ENDPOINT" s3 cp value s3://fields/large --quiet --content-type text/x --metadata shape=round
  mapfile -t files < <(value_files fields/large fields%2Flarge)
  on_all_copies has_all_copies fields/large fields%2Flarge value
  on_all_copies copies_agree
}

# All copies have the same fields.
copies_agree() {
  [[ $(getfattr --absolute-names --encoding base64 --name user.kvnode.type "${files[@]}" | grep ^user | uniq -c) =~ ^\ +$COPIES\  ]]
}

# places: the inode and the blocks of each copy.
places() { stat --format '%n %i %b' "${files[@]}"; }

# in_place COUNT PLACES: at least so many copies are still there. An owner that is too slow for a change fetches the value.
in_place() { (($(places | grep -cxF "$2") >= $1)); }

# tag NODE VALUE [CURL-ARGUMENT...]: gives the object two tags with that value.
tag() {
  s3_curl --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "${@:3}" --request PUT --data-binary \
    "<Tagging><TagSet>$(printf '<Tag><Key>%s</Key><Value>%s</Value></Tag>' a "$2" b "$2")</TagSet></Tagging>" \
    "http://$(node_address "$1"):$PORT/fields/large?tagging"
}

# tags: the values of the object's tags.
tags() { s3_curl "$ENDPOINT/fields/large?tagging" | grep -o '<Value>[^<]*' | cut -d '>' -f 2 | xargs; }

# described NAME...: these fields of the object's head.
described() {
  local name
  s3_curl --head "$ENDPOINT/fields/large" | tr -d '\r' >answer
  for name in "$@"; do sed -n "s/^$name: /$name: /Ip" answer; done
}

# bats test_tags=slow
@test "tags and metadata change in place, through every node, and readers go on" {
  store_large
  local before place node same=(ETag Content-Length)
  before=$(described "${same[@]}" Last-Modified)
  assert_matches '^ETag: "[0-9a-f]{32}-3"' "$before"
  place=$(places)
  ask_as_main 2 fields/large --limit-rate 10M --output read &
  eventually 20 test -s read
  for node in "${NODES[@]}"; do
    tag "$node" "red$node"
    assert_equal "red$node red$node" "$(tags)"
  done
  # Tags are no news of the object.
  assert_equal "$before" "$(described "${same[@]}" Last-Modified)"
  assert_equal 'Content-Type: text/x' "$(described Content-Type)"
  before=$(described "${same[@]}")
  for node in "${NODES[@]}"; do
    s3_curl --request PUT --header 'x-amz-copy-source: /fields/large' --header 'x-amz-metadata-directive: REPLACE' \
      --header "x-amz-meta-colour: $node" "http://$(node_address "$node"):$PORT/fields/large" | grep -F -- '-3'
    assert_equal "x-amz-meta-colour: $node" "$(described x-amz-meta-colour x-amz-meta-shape)"
  done
  assert_equal "$before" "$(described "${same[@]}")"
  assert_equal 'red4 red4' "$(tags)"
  in_place 1 "$place"
  s3_curl --request DELETE "$ENDPOINT/fields/large?tagging"
  assert_equal '' "$(tags)"
  run -22 s3_curl --request PUT --header 'x-amz-copy-source: /fields/large' --header 'If-None-Match: *' \
    --header 'x-amz-metadata-directive: REPLACE' "$ENDPOINT/fields/large"
  wait $!
  cmp read value
  s3_curl "$ENDPOINT/fields/large" | cmp - value
}

@test "a backup of hard links stays as it is" {
  store_large
  local file backups=()
  for file in "${files[@]}"; do
    backups+=("${file%/values/*}.backup")
    ln "$file" "${backups[-1]}"
  done
  getfattr --absolute-names --dump "${backups[@]}" >before
  tag 1 red
  assert_equal 'red red' "$(tags)"
  on_all_copies copies_agree
  getfattr --absolute-names --dump "${backups[@]}" | cmp - before
  for file in "${backups[@]}"; do cmp "$file" value; done
  s3_curl "$ENDPOINT/fields/large" | cmp - value
}

# bats test_tags=slow
@test "an owner that is killed has the old tags or the new ones, and all that were acknowledged" {
  store_large
  owner=$(owner_of fields/large)
  for _ in {1..5}; do
    rm -f stop
    (
      for ((count = $(cat acknowledged || echo 0) + 1; ; count++)); do
        echo "$count" >begun
        tag "$((owner % 4 + 1))" "$count" --max-time 20 || exit 0
        echo "$count" >acknowledged
        if [[ -e stop ]]; then exit 0; fi
      done
    ) 2>/dev/null &
    writer=$!
    before=$(cat acknowledged 2>/dev/null || echo 0)
    eventually 20 has_acknowledged $((before + 20))
    kill_node "$owner"
    # With copies the writer may get no error.
    touch stop
    wait "$writer"
    start_for_test "$owner"
    await_cluster
    read -r first second <<<"$(tags)"
    assert_equal "$first" "$second"
    ((first >= $(cat acknowledged) && first <= $(cat begun)))
    echo "$first" >acknowledged
  done
  s3_curl "$ENDPOINT/fields/large" | cmp - value
}

has_acknowledged() { (($(cat acknowledged) >= $1)); }

# write_date CURL-ARGUMENT...: replaces the object.
write_date() {
  date >value
  s3_curl --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$@" --upload-file value "$ENDPOINT/fields/large"
}

# repeat_if_overtaken COMMAND...: with several copies, a write that another one overtakes gets 503 with an unknown outcome. This repeats
# such a write up to twice, as S3 clients do. Any other error fails at once.
repeat_if_overtaken() {
  local answer
  for _ in 1 2 3; do
    if answer=$("$@" --no-fail --fail-with-body); then return; fi
    echo "$answer"
    if ((COPIES == 1)) || [[ $answer != *'not known whether it was done'* ]]; then break; fi
  done
  return 1
}

# bats test_tags=slow
@test "an object gets its tags although others write it all the time" {
  write_date --show-error
  start_writer 1 repeat_if_overtaken write_date
  for count in {1..40}; do repeat_if_overtaken tag $((count % 4 + 1)) "$count"; done
  stop_writers
  tag 1 last
  assert_equal 'last last' "$(tags)"
}

# bats test_tags=slow,only:readme
@test "with copies the tags change in place too, and an owner that was down gets them" {
  store_large
  local before place node
  before=$(described ETag Last-Modified Content-Type)
  place=$(places)
  tag 1 red
  assert_equal 'red red' "$(tags)"
  eventually 60 copies_agree
  in_place 2 "$place"
  assert_equal "$before" "$(described ETag Last-Modified Content-Type)"
  node=$(disks_of fields/large | grep -om 1 'node[34]' | tr -dc 34)
  kill_node "$node"
  tag 1 green
  start_for_test "$node"
  await_cluster
  assert_equal 'green green' "$(tags)"
  eventually 60 copies_agree
  for node in "${NODES[@]}"; do s3_curl "$(url "$node" fields/large)" | cmp - value; done
}

# bats test_tags=slow,only:readme
@test "an owner that is killed between the new version and its fields has both after its start" {
  store_large
  local node
  # Not the first owner, which coordinates.
  node=$(host_of "${files[2]}")
  inject "$node" fsetxattr:error=EIO:signal=KILL:when=2 "${files[2]}"
  tag "$(owner_of fields/large)" red
  eventually 20 node_is_gone "$node"
  run ! copies_agree
  start_for_test "$node"
  await_cluster
  eventually 60 copies_agree
  assert_equal 'red red' "$(tags)"
}
