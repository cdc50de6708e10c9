# Values above SplitAbove=, which lie in parts. A lone host splits none.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/parts
load ../helpers/lib/setups

setup_file() {
  if [[ ${KVNODE_LONG-} ]]; then export BATS_TEST_TIMEOUT=3600; fi
  make_large_value
}

setup() {
  enter_test
  export XDG_CACHE_HOME=$PWD/cache
  prepare_cluster usual
  configure all parts '[Cluster]' SplitAbove=64M PartRetention=1s
}

teardown() { remove_cluster; }

readonly SIZES="$PART_BYTES $PART_BYTES 1000001"

# bats test_tags=only:clusters
@test "a value in parts is read whole and by ranges through every node, and is listed as what it is" {
  local node first=$((PART_BYTES - 1000))
  start_cluster
  assert_equal 201 "$(http -T "$LARGE" -H 'Content-Type: video/mp4; codecs=x' -H 'Kvnode-Meta-Colour: red' \
    -H 'Want-Repr-Digest: md5=1' "$(url 1 film)")"
  assert_equal "$LARGE_TAG md5=:$(openssl md5 -binary "$LARGE" | base64):" "$(field ETag) $(field Repr-Digest)"
  assert_equal "$SIZES" "$(part_sizes film)"
  on_all_copies has_part_files $((3 * COPIES))
  if [[ $SETUP == by-hand ]]; then assert_equal 3 "$(part_files | grep -o 'node[1-4]' | sort -u | wc -l)"; fi
  on_all_copies has_no_records
  get 2 film | cmp - "$LARGE"
  for node in "${NODES[@]}"; do
    assert_equal 206 "$(http -r "$first-$((first + 99999))" "$(url "$node" film)")"
    bytes_of "$LARGE" "$first" 100000 | cmp - body
    assert_equal 200 "$(http --head "$(url "$node" film)")"
    assert_equal "$LARGE_BYTES $LARGE_TAG video/mp4; codecs=x red" \
      "$(field Content-Length) $(field ETag) $(field Content-Type) $(field Kvnode-Meta-Colour)"
    assert_matches '^md5=' "$(field Repr-Digest)"
    assert_equal 304 "$(http -H "If-None-Match: $LARGE_TAG" "$(url "$node" film)")"
    assert_equal 412 "$(http -H 'If-Match: "other"' "$(url "$node" film)")"
    assert_equal 416 "$(http -r "$LARGE_BYTES-" "$(url "$node" film)")"
    assert_equal "[[\"film\",$LARGE_BYTES,$LARGE_TAG,\"video/mp4; codecs=x\"]]" \
      "$(curl --silent "$(url "$node" '?list')" | jq -c '[.values[] | [.key, .size, .etag, .type]]')"
  done
  "$KVCTL" where film --config "$CLUSTER/node1.conf" >where
  assert_equal "0 $PART_BYTES $((2 * PART_BYTES))" "$(awk '$1 == "part" && $5 ~ /^node/ { print $2 }' where | paste -sd ' ')"
}

# bats test_tags=only:clusters
@test "a value that a release without parts stored with the Content-Type of lists is served as it is" {
  local key node copy label="application/vnd.kvnode.parts; length=5000; checksum=${LARGE_TAG:6:32}"
  local -A types=([alike]=application/vnd.kvnode.partsy [labelled]=$label [long]=$label [listlike]=$label)
  random_file alike 300
  random_file labelled 60
  random_file long 2000000
  echo 'kvnode parts 1 damaged' >listlike
  start_cluster
  for key in "${!types[@]}"; do put 1 "$key" "$key"; done
  for key in "${!types[@]}"; do on_all_copies has_all_copies "$key" "$key" "$key"; done
  kill_cluster
  for key in "${!types[@]}"; do
    for copy in $(find_values -name "$key"); do setfattr -n user.kvnode.type -v "${types[$key]}" "$copy"; done
  done
  start_cluster
  for key in alike labelled long; do
    for node in "$(owner_of "$key")" $(($(owner_of "$key") % 4 + 1)); do
      get "$node" "$key" | cmp - "$key"
      assert_equal 206 "$(http -r 10-19 "$(url "$node" "$key")")"
      bytes_of "$key" 10 10 | cmp - body
      assert_equal 200 "$(http --head "$(url "$node" "$key")")"
      assert_equal "$(stat -c %s "$key") $(tag_of "$key") ${types[$key]}" "$(field Content-Length) $(field ETag) $(field Content-Type)"
      assert_equal 304 "$(http -H "If-None-Match: $(tag_of "$key")" "$(url "$node" "$key")")"
    done
    assert_equal "$(stat -c %s "$key")" "$(curl --silent "$(url 1 "$key?list")" | jq '.values[0].size')"
    assert_equal 204 "$(http -X DELETE -H "If-Match: $(tag_of "$key")" "$(url 1 "$key")")"
  done
  assert_equal 500 "$(http "$(url 1 listlike)")"
}

# bats test_tags=slow,only:clusters
@test "a value of unknown length is one file up to the limit, and in parts above it, through its owner and through others" {
  local key
  start_cluster
  key=$(key_owned_by 1 key)
  bytes_of "$LARGE" 0 "$PART_BYTES" >limit
  assert_equal "$key" "$(put 2 "$key" limit)"
  on_all_copies has_all_copies "$key" "$key" limit
  bytes_of "$LARGE" 0 $((PART_BYTES + 1)) >above
  assert_equal "$key" "$(put 1 "$key" above)"
  assert_equal "$PART_BYTES 1" "$(part_sizes "$key")"
  gives 3 "$key" above
  assert_equal 204 "$(http -T - -H "Repr-Digest: md5=:$(openssl md5 -binary "$LARGE" | base64):" "$(url 2 "$key")" <"$LARGE")"
  assert_equal "$LARGE_TAG $SIZES" "$(field ETag) $(part_sizes "$key")"
  gives 4 "$key" "$LARGE"
  on_all_copies staging_is_empty 1
}

# bats test_tags=slow,only:clusters
@test "conditions name a value in parts by the checksum of all its bytes, and its parts go once it is replaced" {
  start_cluster
  echo small >small
  assert_equal key "$(put 2 key "$LARGE" "$LARGE_BYTES")"
  assert_equal 412 "$(http -T "$LARGE" -H 'If-None-Match: *' "$(url 1 key)")"
  assert_equal 412 "$(http -T small -H "If-None-Match: $LARGE_TAG" "$(url 2 key)")"
  assert_equal 412 "$(http -T small -H "If-Match: $(tag_of small)" "$(url 3 key)")"
  on_all_copies has_part_files $((3 * COPIES))
  assert_equal 204 "$(http -T "$LARGE" -H "If-Match: $LARGE_TAG" -H 'Idempotency-Key: once' "$(url 4 key)")"
  assert_equal 200 "$(http -T "$LARGE" -H 'If-None-Match: *' -H 'Idempotency-Key: once' "$(url 1 key)")"
  eventually 30 has_part_files $((3 * COPIES))
  gives 2 key "$LARGE"
  assert_equal 204 "$(http -X DELETE -H "If-Match: $LARGE_TAG" "$(url 1 key)")"
  eventually 30 has_part_files 0
}

# bats test_tags=slow,only:clusters
@test "a value that is refused, cut short or not what was stated leaves nothing, and the old one stays" {
  start_cluster
  echo old >old
  put 1 key old
  assert_matches "only $LARGE_BYTES of the stated" "$(put 1 key "$LARGE" $((LARGE_BYTES + 1)))"
  assert_matches 'more than the stated' "$(put 2 key "$LARGE" $((2 * PART_BYTES)))"
  assert_equal 400 "$(http -T "$LARGE" -H 'Content-MD5: AAAAAAAAAAAAAAAAAAAAAA==' "$(url 3 key)")"
  assert_matches '^ERROR: PUT key: no space' "$(raw 4 'PUT key 999999999999999\n')"
  assert_equal 400 "$(http -T old -H 'Content-Type: application/vnd.kvnode.parts; length=1' "$(url 1 key)")"
  gives 1 key old
  eventually 30 has_part_files 0
  on_all_copies has_no_records
}

# bats test_tags=only:clusters
@test "a part that cannot be had is an error or a reset, never a hole" {
  local names
  start_cluster
  put 1 key "$LARGE" "$LARGE_BYTES"
  mapfile -t names < <(curl --silent "$(url 1 'key?parts')" | awk 'NR > 1 { print $1 }')
  on_all_copies has_part_files $((3 * COPIES))
  part_files | grep "${names[1]}" | xargs rm
  run ! curl --silent --fail --output copy "$(url 2 key)"
  (($(stat -c %s copy) <= PART_BYTES))
  assert_equal 500 "$(http -r "$PART_BYTES-" "$(url 3 key)")"
  assert_equal "GET key: its part at byte $PART_BYTES is missing; kvctl where names its hosts" "$(cat body)"
  run ! "$KVCTL" get key -o fetched --config "$CLUSTER/node1.conf"
  [[ ! -e fetched ]]
}

# bats test_tags=slow,only:clusters
@test "parts stay while the hosts with their list cannot be asked, while they are being uploaded, and for their readers" {
  local key other
  start_cluster
  key=$(key_owned_by 1 key) other=$(key_owned_by 2 other)
  put 2 "$key" "$LARGE" "$LARGE_BYTES"
  # Its parts show that all hosts have swept since.
  put 2 "$other" "$LARGE" "$LARGE_BYTES"
  http -X POST -H 'Upload-Complete: ?0' --data-binary unfinished "$(url 2 "$other")"
  kill_node 1
  del 2 "$other"
  eventually 30 has_swept_beside 1 "$other"
  start_node 1
  eventually 30 has_part_files $((4 * COPIES))
  gives 3 "$key" "$LARGE"
  configure all parts '[Cluster]' SplitAbove=64M PartRetention=1h
  kill_cluster
  start_cluster
  curl --silent --fail "$(url 2 "$key")" | { bytes_of /dev/stdin 0 1 && del 3 "$key" && cat; } | cmp - "$LARGE"
}

# has_swept_beside N KEY: another node than N has removed parts of that key.
has_swept_beside() { grep -h 'that no value needs' "$CLUSTER"/node[!"$1"].log | grep -qF "$2"; }

# bats test_tags=slow,only:clusters
@test "kvctl sends parts to all hosts and fetches them from there, and goes on with a download" {
  start_cluster
  "$KVCTL" put key "$LARGE" --config "$CLUSTER/node1.conf"
  assert_equal "$SIZES" "$(part_sizes key)"
  assert_equal "200 $LARGE_TAG" "$(http --head "$(url 1 key)") $(field ETag)"
  on_all_copies has_no_records
  "$KVCTL" get key -o copy --config "$CLUSTER/node1.conf"
  cmp copy "$LARGE"
  mv copy copy.part
  echo damage | dd of=copy.part bs=1 seek=$((PART_BYTES + 5)) conv=notrunc status=none
  "$KVCTL" get key -o copy --node 127.0.0.1 --node 127.0.0.2
  cmp copy "$LARGE"
  "$KVCTL" cp key other --node 127.0.0.3
  "$KVCTL" get other --node 127.0.0.4 | cmp - "$LARGE"
}

# bats test_tags=slow,only:clusters
@test "clients of S3 store a value in parts at once or in parts of their own, and copy and tag it" {
  local md5 aws=(/usr/bin/aws --endpoint-url "$(url 2 '')")
  export AWS_ACCESS_KEY_ID=main AWS_SECRET_ACCESS_KEY=$MAIN_SECRET AWS_DEFAULT_REGION=us-east-1 AWS_EC2_METADATA_DISABLED=true
  local s3=(--aws-sigv4 aws:amz:us-east-1:s3 --user "main:$MAIN_SECRET" -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD')
  md5=\"$(md5sum <"$LARGE" | cut -d ' ' -f 1)\"
  start_cluster
  assert_equal 200 "$(http "${s3[@]}" -X PUT "$(url 1 bucket)")"
  assert_equal "200 $md5" "$(http "${s3[@]}" -T "$LARGE" "$(url 1 bucket/whole)") $(field ETag)"
  assert_equal 200 "$(http "${s3[@]}" -X PUT "$(url 3 'bucket/whole?tagging=')" \
    --data-binary '<Tagging><TagSet><Tag><Key>colour</Key><Value>red</Value></Tag></TagSet></Tagging>')"
  on_all_copies has_part_files $((3 * COPIES))
  assert_equal "200 $md5 1" "$(http "${s3[@]}" "$(url 4 bucket/whole)") $(field ETag) $(field x-amz-tagging-count)"
  cmp body "$LARGE"
  assert_equal 200 "$(http "${s3[@]}" "$(url 2 'bucket?list-type=2')")"
  assert_matches "${md5//\"/}.*<Size>$LARGE_BYTES</Size>" "$(cat body)"
  assert_equal 200 "$(http "${s3[@]}" -X PUT -H 'x-amz-copy-source: bucket/whole' "$(url 2 bucket/copy)")"
  gives 1 bucket/copy "$LARGE"
  "${aws[@]}" s3 cp --quiet "$LARGE" s3://bucket/pieces
  assert_equal "$SIZES" "$(part_sizes bucket/pieces)"
  gives 3 bucket/pieces "$LARGE"
  eventually 30 has_part_files $((9 * COPIES))
}

# bats test_tags=slow,only:clusters
@test "parts are packed, cached and checked like other values, and put together without kvnode" {
  local node reader store number=0 key=film
  configure all cache '[Node]' Cache=1G
  start_cluster
  yes 'a line that packs well' | head -c "$LARGE_BYTES" >text
  put 1 "$key" text "$LARGE_BYTES"
  on_all_copies has_part_files $((3 * COPIES))
  for node in "${NODES[@]}"; do "$KVCTL" compress --older-than 0 --config "$CLUSTER/node$node.conf"; done
  assert_equal '' "$(find_values -name '%00kvnode%2Fpart%2F*' -size +1000k)"
  # A host caches only what it does not own.
  for reader in "${NODES[@]}"; do
    if (($(part_files | grep -c "/node$reader/") < 3)); then break; fi
  done
  for _ in 1 2 3; do gives "$reader" "$key" text; done
  (($(curl --silent "$(url "$reader" '?status')" | jq .cache_hits) > 0))
  for node in "${NODES[@]}"; do "$KVCTL" check --config "$CLUSTER/node$node.conf"; done
  for store in $(stores '?'); do ln -s "$store" "store$((++number))"; done
  bash -euc "$(snippet docs/internals/formats.md 'With the data directories')"
  cmp "$key" text
}

# bats test_tags=only:readme
@test "with three copies a value in parts is written and read while a host is down, which gets its copies later" {
  start_cluster
  kill_node 2
  assert_equal key "$(put 4 key "$LARGE")"
  assert_equal "$SIZES" "$(part_sizes key)"
  gives 3 key "$LARGE"
  start_node 2
  eventually 120 has_part_files 9
  kill_node 1
  gives 2 key "$LARGE"
  start_node 1
  del 3 key
  eventually 120 has_part_files 0
}

# bats test_tags=slow,only:readme
@test "with three copies a value of unknown length replaces one in parts by its checksum, and no owner keeps its first file" {
  local node
  start_cluster
  bytes_of "$LARGE" 0 $((PART_BYTES + 1)) >above
  assert_equal key "$(put 1 key above)"
  for node in "${NODES[@]}"; do
    assert_equal 412 "$(http -T - -H "If-Match: $LARGE_TAG" "$(url "$node" key)" <above)"
    assert_equal 204 "$(http -T - -H "If-Match: $(tag_of above)" "$(url "$node" key)" <above)"
  done
  assert_equal "$PART_BYTES 1" "$(part_sizes key)"
  gives 3 key above
  for node in "${NODES[@]}"; do eventually 10 staging_is_empty "$node"; done
}

# small_disks.bash makes hosts of its own.
# bats test_tags=slow,only:by-hand
@test "a value that no disk takes is stored, read and replaced under readers; in the long form also moved and deleted" {
  if ((EUID != 0)); then skip 'mounting needs root'; fi
  local scale=(160 400 4)
  if [[ ${KVNODE_LONG-} ]]; then scale=(1024 5120 50 moves); fi
  "$HELPERS/load/small_disks.bash" "$KVNODE" "$BATS_TEST_TMPDIR" "${scale[@]}" 3>&-
}
