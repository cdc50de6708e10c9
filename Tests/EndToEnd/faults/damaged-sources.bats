# A value that a node makes of stored bytes gets its checksum only if those were verified. A damaged copy is quarantined and mended.

# bats file_tags=only:readme

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/parts
load ../helpers/lib/uploads
load ../helpers/lib/setups

setup() {
  enter_test
  prepare_cluster usual
  configure all parts '[Cluster]' SplitAbove=64M
  start_cluster
  assert_equal 200 "$(s3 1 bucket -X PUT)"
}

teardown() { remove_cluster; }

# rot PATTERN OFFSET COUNT: changes a byte in the first COUNT of a value's three copies. Sets `node` to the host of the first.
rot() {
  local file
  eventually 20 has_copies "$1" 3
  for file in $(copies_of "$1" | head -n "$3"); do
    dd if="$file" bs=1 skip="$2" count=1 status=none | tr '\000-\377' '\001-\377\000' |
      dd of="$file" bs=1 seek="$2" conv=notrunc status=none
  done
  node=$(host_of "$(copies_of "$1" | sed -n 1p)")
}

# are_all PATTERN FILE: there are three copies, with those bytes.
are_all() {
  local file
  has_copies "$1" 3 || return
  for file in $(copies_of "$1"); do cmp --silent "$file" "$2" || return; done
}

# copy_range N SOURCE OBJECT FIRST LAST: makes that range the only part of the object.
copy_range() {
  begin_upload "$3"
  assert_equal 'done' "$(outcome "$1" "bucket/$3?partNumber=1&uploadId=$upload" -X PUT \
    -H "x-amz-copy-source: bucket/$2" -H "x-amz-copy-source-range: bytes=$4-$5")"
  list_part 1 "$(sed -n 's:.*<ETag>\(.*\)</ETag>.*:\1:p' body)"
  assert_equal 'done' "$(complete "$1" "$3")"
}

@test "a copy of an object, of a range and onto itself has the right bytes, and the damaged source is mended" {
  random_file value 3500000
  for object in whole range itself; do assert_equal 200 "$(s3 1 "bucket/$object" --upload-file value)"; done
  rot 'bucket%2Fwhole' 5000 2
  assert_equal 'done' "$(outcome "$node" bucket/new -X PUT -H 'x-amz-copy-source: bucket/whole')"
  grep -F "$(md5sum <value | cut -d ' ' -f 1)" body
  rot 'bucket%2Frange' 1500000 1
  copy_range "$node" range piece 1400000 2200000
  bytes_of value 1400000 800001 >piece
  rot 'bucket%2Fitself' 3499999 1
  assert_equal 'done' "$(outcome "$node" bucket/itself -X PUT -H 'x-amz-copy-source: bucket/itself' \
    -H 'x-amz-metadata-directive: REPLACE' -H 'x-amz-checksum-algorithm: SHA256')"
  eventually 20 are_all 'bucket%2Fpiece' piece
  for object in new itself whole range; do eventually 60 are_all "bucket%2F$object" value; done
}

# bats test_tags=slow
@test "a range is verified also if its source rots after another range was copied, through any host" {
  random_file value 5000000
  assert_equal 200 "$(s3 1 bucket/source --upload-file value)"
  for host in "${NODES[@]}"; do copy_range "$host" source first 10 99; done
  rot 'bucket%2Fsource' 4194400 2
  bytes_of value 4194000 1000 >piece
  for host in "${NODES[@]}"; do
    copy_range "$host" source "piece$host" 4194000 4194999
    eventually 20 are_all "bucket%2Fpiece$host" piece
  done
  eventually 60 are_all 'bucket%2Fsource' value
}

# bats test_tags=slow
@test "nothing is made of a source of which every copy is damaged" {
  random_file value 300000
  assert_equal 200 "$(s3 1 bucket/source --upload-file value)"
  rot 'bucket%2Fsource' 5000 3
  assert_matches '^(InternalError|ServiceUnavailable)$' \
    "$(outcome "$node" bucket/new -X PUT -H 'x-amz-copy-source: bucket/source')"
  assert_equal 404 "$(s3 1 bucket/new)"
  eventually 60 has_copies 'bucket%2Fsource' 0
}

# bats test_tags=slow
@test "an upload with a damaged copy of a part is completed with the right bytes, as one file and in parts" {
  random_file part 25000000
  for count in 2 3; do
    read -ra files < <(yes part | head -n "$count" | paste -sd ' ')
    begin_upload "object$count" "${files[@]}"
    rot "*$upload%2F00002" 5000 1
    assert_equal 'done' "$(complete "$node" "object$count")"
    cat "${files[@]}" >whole
    for host in "${NODES[@]}"; do gives "$host" "bucket/object$count" whole; done
  done
}

# bats test_tags=slow
@test "a resumable upload with a damaged copy of a part is completed with the right bytes" {
  random_file value 300000
  assert_equal 201 "$(http --upload-file value -H 'Upload-Complete: ?0' "$(url 1 key)")"
  rot '%00kvnode%2Fpart%2F*' 5000 2
  assert_equal 201 "$(http -X PATCH -d '' -H 'Upload-Offset: 300000' -H 'Upload-Complete: ?1' \
    "$(url "$node" "key$(field Location)")")"
  eventually 20 are_all key value
}
