# The bytes that the disks of the README's cluster write for each byte of a large upload: three for three copies, not six.

# bats file_tags=only:readme

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/parts
load ../helpers/lib/resumable
load ../helpers/lib/setups

readonly VALUE_BYTES=$((128 << 20))

setup() {
  enter_test
  export XDG_CACHE_HOME=$PWD/cache
  random_file value "$VALUE_BYTES"
}

teardown() { remove_cluster; }

# Prints the bytes that all disks have written, once nothing is left in the page cache. The kernel counts sectors of 512 bytes.
written_bytes() {
  local image counters sectors=0
  for image in "$CLUSTER"/mnt/node?/*.img; do
    sync --file-system "${image%.img}"
    read -ra counters <"/sys/dev/block/$(mountpoint --fs-devno "${image%.img}")/stat"
    sectors=$((sectors + counters[6]))
  done
  echo $((sectors * 512))
}

# writes_three_copies KEY NAME COMMAND...: the command stores `value` in files of that name. Metadata may add a tenth.
writes_three_copies() {
  local before percent
  before=$(written_bytes)
  "${@:3}"
  on_all_copies has_all_copies "$1" "$2" value
  percent=$((($(written_bytes) - before) * 100 / VALUE_BYTES))
  echo "$1: the disks have written $percent % of the value's size"
  ((percent >= 300 && percent <= 330))
}

upload_resumably() {
  begin 1 resumed -H "Upload-Length: $VALUE_BYTES"
  assert_equal 201 "$(append 1 0 "$VALUE_BYTES" 1)"
}

aws_s3() {
  AWS_ACCESS_KEY_ID=main AWS_SECRET_ACCESS_KEY=$MAIN_SECRET AWS_DEFAULT_REGION=us-east-1 AWS_EC2_METADATA_DISABLED=true \
    /usr/bin/aws --endpoint-url "$(url 1 '')" s3 "$@"
}

@test "kvctl put writes each copy once on ext4" {
  prepare_cluster usual
  start_cluster
  writes_three_copies key key kvctl put key value
}

# bats test_tags=slow,needs:xfsprogs
@test "multipart and resumable uploads write each copy once on XFS" {
  require_xfs
  FILE_SYSTEM=xfs prepare_cluster usual
  start_cluster
  aws_s3 mb s3://bucket
  writes_three_copies bucket/parts bucket%2Fparts aws_s3 cp --no-progress value s3://bucket/parts
  assert_equal 200 "$(http --head "$(url 1 bucket/parts)" -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' --aws-sigv4 aws:amz:us-east-1:s3)"
  assert_matches '-16"$' "$(field ETag)"
  writes_three_copies resumed resumed upload_resumably
}
