# Resumable uploads as other clients send them: each version of the draft, repeated requests, other tokens and other protocols.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/parts
load ../helpers/lib/resumable
load ../helpers/lib/uploads
load ../helpers/lib/peers
load ../helpers/lib/setups

setup() {
  enter_test
  random_file value 300000
  echo newer >newer
}

teardown() { remove_cluster; }

# prepare_splitting ACCESS
prepare_splitting() {
  prepare_cluster "$1"
  configure all parts '[Cluster]' SplitAbove=64M PartRetention=1s
}

start_splitting() {
  prepare_splitting usual
  start_cluster
}

version() { echo "Upload-Draft-Interop-Version: $1"; }

# outcome_of COMMAND...: its status, whether the upload is complete, and its offset.
outcome_of() { echo "$("$@") $(field Upload-Complete) $(field Upload-Offset)"; }

has_no_value() { assert_equal 404 "$(http "$(url 1 "$1")")"; }

# The requests are those of tus-js-client.
completes_at_length() {
  local early=(-H "$(version "$1")") key=key$1
  assert_equal '201 ?1 0' "$(outcome_of http -X POST "${early[@]}" -H 'Upload-Complete: ?0' -H 'Upload-Length: 0' "$(url 1 "$key-empty")")"
  assert_matches '^\?upload=' "$(field Location)"
  gives 2 "$key-empty" /dev/null

  begin 1 "$key" "${early[@]}" -H 'Upload-Length: 300000'
  assert_equal '201 ?0 1000' "$(outcome_of append 2 0 1000 0 "${early[@]}")"
  assert_equal '201 ?1 300000' "$(outcome_of append 3 1000 299000 0 "${early[@]}")"
  gives 4 "$key" value
  # Neither a repeat nor the draft's own last request stores it again.
  put 1 "$key" newer
  assert_equal '200 ?1 300000' "$(outcome_of append 4 1000 299000 0 "${early[@]}")"
  assert_equal '200 ?1 300000' "$(outcome_of append 1 300000 0 1 "${early[@]}")"
  assert_equal 400 "$(append 1 1000 5 0 "${early[@]}")"
  gives 2 "$key" newer

  # The length comes last, alone.
  begin 1 "$key-late" "${early[@]}"
  assert_equal '201 ?0 300000' "$(outcome_of append 2 0 300000 0 "${early[@]}")"
  assert_equal 201 "$(http -X PATCH "${early[@]}" -H 'Upload-Offset: 300000' -H 'Upload-Length: 300000' "$(url 3 "$upload")")"
  gives 4 "$key-late" value
}

# An upload with all its bytes is what a node leaves that dies before it has stored the value.
completes_after_restart() {
  local waiting refused
  begin 1 waiting -H 'Upload-Length: 300000' --data-binary @value
  waiting=$upload
  begin 1 refused -H 'Upload-Length: 300000' --data-binary @value -H 'If-None-Match: *'
  refused=$upload
  put 1 refused newer
  kill_cluster
  start_cluster
  assert_equal '204 ?0 300000' "$(outcome_of http --head -H "$(version 8)" "$(url 2 "$waiting")")"
  has_no_value waiting
  assert_equal '204 ?1 300000' "$(outcome_of http --head -H "$(version 6)" "$(url 2 "$waiting")")"
  gives 3 waiting value
  assert_equal 412 "$(http --head -H "$(version 6)" "$(url 2 "$refused")")"
  gives 3 refused newer
}

repeats_last_request() {
  begin 1 repeated
  append 1 0 1000 0
  assert_equal 201 "$(append 2 1000 299000 1)"
  put 1 repeated newer
  assert_equal "200 ?1 300000 $(tag_of value)" "$(outcome_of append 3 1000 299000 1) $(field ETag)"
  assert_equal 200 "$(append 4 1000 299000 1 -H 'Transfer-Encoding: chunked')"
  assert_equal '409 ?0 300000' "$(outcome_of append 4 1000 298000 1 -H 'Transfer-Encoding: chunked')"
  assert_equal 400 "$(append 4 300000 0 0)"
  # Other bytes are no repeat.
  head -c 299000 /dev/zero >other
  assert_equal 409 "$(http -X PATCH -H 'Upload-Offset: 1000' -H 'Upload-Complete: ?1' --data-binary @other "$(url 1 "$upload")")"
  gives 2 repeated newer
  # All bytes have arrived, and the value was not stored.
  begin 1 repeated -H 'Upload-Length: 300000'
  assert_equal '204 ?0 300000' "$(outcome_of append 1 0 300000 0)"
  assert_equal 409 "$(http -X PATCH -H 'Upload-Offset: 1000' -H 'Upload-Complete: ?1' --data-binary @other "$(url 1 "$upload")")"
  assert_equal 400 "$(http -T other -H 'Transfer-Encoding: chunked' -H 'Upload-Length: 300000' "$(url 1 repeated)")"
  assert_equal '204 ?1 300000' "$(outcome_of append 2 0 300000 1)"
  gives 3 repeated value
}

# bats test_tags=slow
@test "in version 5 an upload is complete at its length" {
  start_splitting
  completes_at_length 5
}

@test "in version 6 an upload is complete at its length, and in all versions the last request can be repeated" {
  start_splitting
  completes_at_length 6
  repeats_last_request
  completes_after_restart
}

@test "each version gets the fields and statuses of its draft" {
  prepare_splitting usual
  configure all size '[Limits]' MaxValueSize=10M
  start_cluster
  random_file large 2000000
  local number limit appended located
  for number in 5 6 7 8 9 10; do
    if ((number <= 6)); then limit=expires appended=201 located='\?upload=.*'; else limit=max-age appended=204 located=; fi
    begin 1 key -H "$(version "$number")" -H 'Upload-Length: 300000'
    assert_matches "^$limit=60[34][0-9]{3}, max-size=10485760$" "$(field Upload-Limit)"
    assert_equal "$appended ?0 1000" "$(outcome_of append 2 0 1000 0 -H "$(version "$number")")"
    assert_equal '400 ?0 1000' "$(outcome_of append 2 1000 10 1 -H "$(version "$number")")"
    for file in value large; do
      http -T "$file" -H "$(version "$number")" -H 'Upload-Complete: ?1' -H 'Content-Type: application/partial-upload' \
        "$(url $((number % 4 + 1)) whole)"
      assert_equal "?1 $(stat -c %s "$file")" "$(field Upload-Complete) $(field Upload-Offset)"
      assert_matches "^$located$" "$(tac fields | sed '/^HTTP/q' | tr -d '\r' | sed -n 's/^Location: //p')"
      assert_equal '200 application/octet-stream' "$(http --head "$(url 1 whole)") $(field Content-Type)"
    done
  done
  # The lifetime is what remains of it.
  has_aged() { http --head "$(url 1 "$upload")" && [[ $(field Upload-Limit) != max-age=604800,* ]]; }
  eventually 10 has_aged
  http -X OPTIONS "$(url 1 key)"
  grep -F 'Upload-Limit: max-size=10485760' fields
  for manner in --http1.0 -HKvnode-Interim:no; do
    assert_equal 204 "$(http "$manner" -T large -H 'Expect:' -H "$(version 6)" -H 'Upload-Complete: ?1' "$(url 1 whole)")"
    assert_equal 1 "$(grep -c ^HTTP fields)"
  done
}

@test "a piece never becomes the value" {
  start_splitting
  for said in 'Upload-Incomplete: ?1' 'Upload-Offset: 1000' 'Upload-Length: 400000' 'Upload-Concat: partial'; do
    assert_equal 400 "$(http -T value -H "$said" "$(url 1 key)")"
    assert_equal 400 "$(http -T value -H "$said" -H 'Upload-Complete: ?1' -H "$(version 6)" "$(url 1 key)")"
  done
  for said in 'Upload-Incomplete: ?1' 'Upload-Offset: 1000' 'Upload-Concat: partial'; do
    assert_equal 501 "$(s3 1 bucket/key --aws-sigv4 aws:amz:us-east-1:s3 --user "main:$MAIN_SECRET" -T value -H "$said")"
  done
  # More bytes than were stated: with a length nothing is taken, and in chunks the upload ends.
  begin 1 key -H "$(version 6)" -H 'Upload-Length: 1000'
  assert_equal '400 ?0 0' "$(outcome_of append 2 0 1001 0 -H "$(version 6)")"
  assert_equal 400 "$(append 2 0 1001 0 -H "$(version 6)" -H 'Transfer-Encoding: chunked')"
  assert_equal 404 "$(http --head -H "$(version 6)" "$(url 3 "$upload")")"
  has_no_value key
  on_all_copies has_part_files 0
}

# is_known SECRET: to all hosts.
is_known() {
  local node
  for node in "${HOSTS[@]}"; do [[ $(http -H "Authorization: Bearer $1" "$(url "$node" nothing)") == 404 ]] || return; done
}

@test "an upload belongs to the token that began it, also if its secret is changed" {
  local first=$MAIN_SECRET-own other=$MAIN_SECRET-other second=$MAIN_SECRET-second
  prepare_splitting mixed
  start_cluster
  give_key own all
  give_key other all
  eventually 30 is_known "$other"
  begin 1 key -H "Authorization: Bearer $first"
  for stranger in "Authorization: Bearer $other" 'Authorization:'; do
    assert_equal 404 "$(http --head -H "$stranger" "$(url 2 "$upload")")"
    assert_equal 404 "$(append 3 0 1000 1 -H "$stranger")"
    assert_equal 404 "$(http -X DELETE -H "$stranger" "$(url 4 "$upload")")"
    assert_matches 'another access key' "$(cat body)"
  done
  KVNODE_TOKEN=$MAIN_SECRET "$KVCTL" access-key revoke own --node 127.0.0.1
  KVNODE_TOKEN=$MAIN_SECRET "$KVCTL" access-key new own --allow all --secret-file - --node 127.0.0.1 <<<"$second"
  eventually 30 is_known "$second"
  assert_equal 201 "$(append 2 0 300000 1 -H "Authorization: Bearer $second")"
  assert_equal 404 "$(append 2 0 300000 1 -H "Authorization: Bearer $other")"
  gives 1 key value
  # Without a token it is like one of an earlier release: all that may store the key can go on.
  begin 1 key
  assert_equal 204 "$(append 2 0 1000 1 -H "Authorization: Bearer $other")"
}

# on_record CURL-ARGUMENT...: a request of another node about the record of `upload` of `key`.
on_record() {
  local name
  name=$(basename "$(copies_of "*%2Fopen%2F${upload#*=}" | head -n 1)")
  as_peer "${disks[0]}" "$name" "$@"
}

# keep_as_listing: writes `record` as a node leaves it that dies while it stores the list of the open `upload`.
keep_as_listing() {
  assert_equal 200 "$(on_record)"
  /usr/bin/python3 - "$(stat -c %s value)" <<'END'
import sys
length = b"\1" + int(sys.argv[1]).to_bytes(8, "big")
open("record", "wb").write(open("body", "rb").read().replace(length + b"\0", length + b"\2", 1))
END
  run ! cmp -s body record
}

# bats test_tags=only:readme
@test "cancelling an upload whose list is being stored waits for all owners, and takes no part of a value" {
  local disks owner down
  prepare_cluster usual
  start_cluster
  open_peer_links
  mapfile -t disks < <(disks_of key)
  owner=$(host_of "${disks[0]}") down=$(host_of "${disks[1]}")
  begin 1 key -H 'Upload-Length: 300000' --data-binary @value
  eventually 20 has_part_files 3
  keep_as_listing
  assert_equal 204 "$(on_record -T record)"
  kill_node "$down"
  assert_equal 503 "$(http -X DELETE "$(url "$owner" "$upload")")"
  assert_equal '204 ?0 300000' "$(state "$owner")"
  start_node "$down"
  await_cluster
  is_cancelled() { [[ $(http -X DELETE "$(url "$owner" "$upload")") == 204 ]]; }
  eventually 60 is_cancelled
  assert_equal 404 "$(http --head "$(url 1 "$upload")")"
  has_no_value key
  has_part_files 3

  # The list is in force.
  begin 1 key -H 'Upload-Length: 300000' --data-binary @value
  keep_as_listing
  assert_equal 204 "$(on_record -T record)"
  assert_equal 201 "$(append 1 300000 0 1)"
  assert_equal 300000 "$(part_sizes key)"
  assert_equal 204 "$(on_record -T record)"
  eventually 60 is_cancelled
  eventually 20 has_part_files 6
  gives 2 key value
}

# bats test_tags=slow,needs:tus-js-client
@test "what tus-js-client reports as stored is there, and what it sends in parallel is refused" {
  NODE_PATH=$("$HELPERS/lib/fetch-client" tus-js-client 2>fetched)${NODE_PATH:+:$NODE_PATH} || skip "$(tail -n 1 fetched)"
  export NODE_PATH
  prepare_cluster open
  start_cluster
  random_file value 3000000
  timeout 600 node "$HELPERS/clients/tus_client.js" value "$(url 1 '')" "$(url 2 '')"
}
