# Uploads that go on where they broke off: by the IETF's protocol, with kvctl and with the page.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/cutter
load ../helpers/lib/parts
load ../helpers/lib/resumable
load ../helpers/lib/setups

setup_file() {
  if [[ ${KVNODE_LONG-} ]]; then export BATS_TEST_TIMEOUT=3600; fi
  make_large_value
}

setup() {
  enter_test
  export XDG_CACHE_HOME=$PWD/cache
  prepare_cluster usual
  configure all parts '[Cluster]' PartRetention=1s
  random_file value 3000000
}

teardown() {
  if [[ ${cutter-} ]]; then kill "$cutter"; fi
  remove_cluster
}

@test "an upload goes on through any node and across their restart, and ends as one plain file with its fields" {
  start_cluster
  begin 1 key -H 'Content-Type: text/plain' -H 'Kvnode-Meta-Colour: red' -H 'Upload-Length: 3000000' \
    -H "Repr-Digest: sha-256=:$(openssl sha256 -binary value | base64):"
  assert_equal '204 ?0 1000000' "$(append 2 0 1000000 0) $(field Upload-Complete) $(field Upload-Offset)"
  assert_equal 404 "$(http "$(url 1 key)")"
  kill_cluster
  start_cluster
  assert_equal '204 ?0 1000000' "$(state 3)"
  assert_matches '^3000000 max-age=60[34][0-9]{3}$' "$(field Upload-Length) $(field Upload-Limit)"
  assert_equal '409 ?0 1000000' "$(append 4 5 10 0) $(field Upload-Complete) $(field Upload-Offset)"
  assert_equal 400 "$(append 4 1000000 10 1)"
  assert_equal "201 ?1 $(tag_of value)" "$(append 4 1000000 2000000 1) $(field Upload-Complete) $(field ETag)"
  on_all_copies has_all_copies key key value
  assert_equal '200 text/plain red' "$(http "$(url 2 key)") $(field Content-Type) $(field Kvnode-Meta-Colour)"
  on_all_copies has_part_files 0
  # A client that has missed the answer gets it again, and a newer value stays.
  echo newer >newer
  put 1 key newer
  assert_equal '204 ?1 3000000' "$(state 1)"
  assert_equal "200 $(tag_of value)" "$(append 1 3000000 0 1) $(field ETag)"
  assert_equal "200 $(tag_of value)" "$(append 2 1000000 2000000 1) $(field ETag)"
  gives 2 key newer
}

@test "conditions and digests hold when the upload ends, and one that is refused or cancelled leaves nothing" {
  start_cluster
  echo other >other
  begin 1 key -H 'If-None-Match: *'
  append 1 0 1000 0
  put 2 key other
  assert_equal '412 ?1' "$(append 1 1000 1000 1) $(field Upload-Complete)"
  assert_equal 412 "$(http -X POST -H 'Upload-Complete: ?0' -H 'If-None-Match: *' "$(url 1 key)")"
  begin 1 key -H 'Repr-Digest: md5=:AAAAAAAAAAAAAAAAAAAAAA==:'
  assert_equal 400 "$(append 2 0 1000 1)"
  begin 1 key
  append 3 0 1000 0
  assert_equal 404 "$(http --head "$(url 1 "other${upload#key}")")"
  assert_equal 204 "$(http -X DELETE "$(url 4 "$upload")")"
  assert_equal 404 "$(append 3 1000 1000 0)"
  gives 1 key other
  on_all_copies has_part_files 0
  on_all_copies has_no_records
}

# bats test_tags=only:by-hand
@test "a token that can only add replaces nothing by an upload, and one that can only read begins none" {
  {
    echo "adder=sha256:$(printf adder | sha256sum | cut -d ' ' -f 1) create"
    echo "reader=sha256:$(printf reader | sha256sum | cut -d ' ' -f 1) read"
  } >tokens
  chmod 600 tokens
  configure all access '[Access]' "Tokens=$PWD/tokens" Anonymous=none AllowedPeers=127.0.0.0/8
  start_cluster
  local adder=(-H 'Authorization: Bearer adder')
  assert_equal 403 "$(http -X POST -H 'Upload-Complete: ?0' -H 'Authorization: Bearer reader' "$(url 1 key)")"
  begin 1 key "${adder[@]}"
  assert_equal 401 "$(append 2 0 1000 0)"
  assert_equal 201 "$(http -T value "${adder[@]}" "$(url 1 key)")"
  assert_equal 412 "$(append 2 0 1000 1 "${adder[@]}")"
}

# bats test_tags=only:clusters
@test "the fragments of a value in parts become equal parts, also if its length is known only at the end" {
  configure all parts '[Cluster]' SplitAbove=64M PartRetention=1s
  start_cluster
  ln -f "$LARGE" value
  begin 1 key -H 'Want-Repr-Digest: md5=1'
  append 1 0 1000 0
  append 2 1000 $((PART_BYTES + 1000)) 0
  assert_equal "201 $LARGE_TAG" "$(append 3 $((PART_BYTES + 2000)) "$LARGE_BYTES" 1) $(field ETag)"
  assert_equal "md5=:$(openssl md5 -binary value | base64):" "$(field Repr-Digest)"
  assert_equal "200 $LARGE_TAG" "$(append 1 $((PART_BYTES + 2000)) "$LARGE_BYTES" 1) $(field ETag)"
  assert_equal "$PART_BYTES $PART_BYTES 1000001" "$(part_sizes key)"
  assert_equal 204 "$(http -X DELETE "$(url 1 "$upload")")"
  gives 4 key value
  on_all_copies has_part_files $((3 * COPIES))
}

# bats test_tags=slow
@test "kvctl brings a file whole over a link that is cut again and again" {
  local file=$LARGE cut_bytes=30000000
  if [[ ${KVNODE_LONG-} ]]; then
    file=huge cut_bytes=400000000
    random_file huge $((10 << 30))
  fi
  start_cluster
  start_cutter "$cut_bytes"
  "$KVCTL" put key "$file" --node 127.0.0.5
  has_cuts 5
  on_all_copies has_all_copies key key "$file"
  on_all_copies has_no_records
  assert_equal '' "$(ls "$XDG_CACHE_HOME/kvctl")"
}

# bats test_tags=only:by-hand
@test "kvctl goes on where it was killed, although the node was killed too" {
  local client
  start_cluster
  start_cutter 40000000 2
  "$KVCTL" put key "$LARGE" --node 127.0.0.5 3>&- &
  client=$!
  eventually 60 has_cuts 2
  kill -KILL "$client"
  wait "$client" || true
  upload="key?upload=$(cat "$XDG_CACHE_HOME"/kvctl/upload-*)"
  eventually 60 has_bytes
  kill_cluster
  start_cluster
  "$KVCTL" put key "$LARGE" --node 127.0.0.2
  gives 3 key "$LARGE"
  (($(curl --silent http://127.0.0.2:7777/metrics | awk '/^kvnode_received_bytes_total/ { print int($2) }') < LARGE_BYTES))
  on_all_copies has_no_records
}

has_bytes() { [[ $(state 1) =~ ^204\ ..\ [1-9] ]]; }

# bats test_tags=slow,needs:chromium,only:by-hand
@test "the page brings a file whole over such a link" {
  configure all page '[HTTP]' Page=yes
  start_cluster
  start_cutter 50000000
  timeout 600 /usr/bin/python3 "$HELPERS/clients/page_files.py" resuming http://127.0.0.5:7776 "$LARGE" 3>&-
  has_cuts 3
  gives 2 large "$LARGE"
}
