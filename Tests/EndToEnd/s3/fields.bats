# What is kept with a large object changes without its bytes: tags, and a copy of the object onto itself.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/s3

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  prepare_test_cluster
  be_patient
  configure_s3
  use_s3
}

teardown() { kill_cluster; }

# store_large: an object that has come in parts, `fields/large`, made of the file `value`. Its file on the owner is `file`.
store_large() {
  random_file value 20000000
  s3_curl -X PUT "$ENDPOINT/fields"
  aws --endpoint-url "$ENDPOINT" s3 cp value s3://fields/large --quiet --content-type text/x --metadata shape=round
  file=$(value_file fields/large fields%2Flarge)
}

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
  start_cluster
  store_large
  local before place node same=(ETag Content-Length)
  before=$(described "${same[@]}" Last-Modified)
  assert_matches '^ETag: "[0-9a-f]{32}-3"' "$before"
  place=$(stat --format '%i %b' "$file")
  curl --silent --fail --limit-rate 10M --output read "$ENDPOINT/fields/large" &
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
  assert_equal "$place" "$(stat --format '%i %b' "$file")"
  s3_curl --request DELETE "$ENDPOINT/fields/large?tagging"
  assert_equal '' "$(tags)"
  run -22 s3_curl --request PUT --header 'x-amz-copy-source: /fields/large' --header 'If-None-Match: *' \
    --header 'x-amz-metadata-directive: REPLACE' "$ENDPOINT/fields/large"
  wait $!
  cmp read value
  s3_curl "$ENDPOINT/fields/large" | cmp - value
}

@test "a backup of hard links stays as it is" {
  start_cluster
  store_large
  ln "$file" backup
  getfattr --dump backup >before
  tag 1 red
  assert_equal 'red red' "$(tags)"
  getfattr --dump backup | cmp - before
  cmp backup value
  s3_curl "$ENDPOINT/fields/large" | cmp - value
}

# bats test_tags=slow
@test "an owner that is killed has the old tags or the new ones, and all that were acknowledged" {
  start_cluster
  store_large
  owner=$(owner_of fields/large)
  for _ in {1..5}; do
    (
      for ((count = $(cat acknowledged || echo 0) + 1; ; count++)); do
        echo "$count" >begun
        tag "$((owner % 4 + 1))" "$count" --max-time 20 || exit 0
        echo "$count" >acknowledged
      done
    ) 2>/dev/null &
    writer=$!
    before=$(cat acknowledged 2>/dev/null || echo 0)
    eventually 20 has_acknowledged $((before + 20))
    kill_node "$owner"
    wait "$writer"
    start_node "$owner"
    read -r first second <<<"$(tags)"
    assert_equal "$first" "$second"
    ((first >= $(cat acknowledged) && first <= $(cat begun)))
    echo "$first" >acknowledged
  done
  s3_curl "$ENDPOINT/fields/large" | cmp - value
}

has_acknowledged() { (($(cat acknowledged) >= $1)); }

# bats test_tags=slow
@test "an object gets its tags although others write it all the time" {
  start_cluster
  s3_curl -X PUT "$ENDPOINT/fields"
  echo value >value
  write() { s3_curl --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' --upload-file value "$ENDPOINT/fields/large"; }
  write
  until [[ -e stop ]]; do
    date >value
    write || touch failed
  done &
  for count in {1..40}; do tag $((count % 4 + 1)) "$count"; done
  touch stop
  wait $!
  [[ ! -e failed ]]
  tag 1 last
  assert_equal 'last last' "$(tags)"
}

start_with_copies() {
  rm -rf "$CLUSTER"/node?
  configure all copies '[Cluster]' Replicas=3
  start_cluster
  eventually 60 all_have_layout
  store_large
  eventually 60 copies_agree
}

copies() { find "$CLUSTER"/node?/values -name 'fields%2Flarge' "$@"; }

# All three copies have the same fields.
copies_agree() {
  [[ $(copies -exec getfattr --absolute-names --encoding base64 --name user.kvnode.type {} + | grep ^user | uniq -c) =~ ^\ +3\  ]]
}

# bats test_tags=slow
@test "with copies the tags change in place too, and an owner that was down gets them" {
  start_with_copies
  local before places node
  before=$(described ETag Last-Modified Content-Type)
  places=$(copies -printf '%i\n')
  tag 1 red
  assert_equal 'red red' "$(tags)"
  eventually 60 copies_agree
  # The third owner fetches the value if it is too slow.
  (($(copies -printf '%i\n' | grep -cxF "$places") >= 2))
  assert_equal "$before" "$(described ETag Last-Modified Content-Type)"
  node=$(copies | grep -o '/node[34]/' | head -n 1 | tr -dc 34)
  kill_node "$node"
  tag 1 green
  start_node "$node"
  assert_equal 'green green' "$(tags)"
  eventually 60 copies_agree
  for node in "${NODES[@]}"; do s3_curl "$(url "$node" fields/large)" | cmp - value; done
}

# bats test_tags=slow
@test "an owner that is killed between the new version and its fields has both after its start" {
  start_with_copies
  local file node
  # Not the first owner, which coordinates.
  file=$(copies | grep -v "/node$(owner_of fields/large)/" | tail -n 1)
  node=${file#"$CLUSTER/node"} node=${node%%/*}
  inject "$node" fsetxattr:error=EIO:signal=KILL:when=2 "$file"
  tag "$(owner_of fields/large)" red
  eventually 20 node_is_gone "$node"
  # Its last thread has the lock of the data directory.
  wait "$(node_pid "$node")" || true
  run ! copies_agree
  start_node "$node"
  eventually 60 copies_agree
  assert_equal 'red red' "$(tags)"
}
