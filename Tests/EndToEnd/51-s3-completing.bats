# An upload in parts is completed once, whenever the node dies and however often the client asks.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load support

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  CLUSTER=$PWD/cluster
  require_free_ports
  mkdir "$CLUSTER"
  # A node alone, so that all steps are its own.
  printf '%s\n' '[Node]' Name=node1 "Listen=$(node_address 1):$PORT" "AdminListen=$(node_address 1):7777" \
    "DataDirectory=$CLUSTER/node1" MinFree=0 >"$CLUSTER/node1.conf"
  echo 'made of parts' >parts
  echo newer >newer
  start_node 1
  assert_equal 200 "$(s3 bucket -X PUT)"
}

teardown() { kill_cluster; }

# s3 PATH CURL-ARGUMENT...: prints the status; the answer is in `body`.
s3() {
  curl --silent --max-time 60 --output body --write-out '%{http_code}' -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' \
    "${@:2}" "$(url 1 "$1")" || true
}

# begin_upload OBJECT: sends its only part; `complete OBJECT` is then all that is missing.
begin_upload() {
  assert_equal 200 "$(s3 "bucket/$1?uploads" -X POST)"
  upload=$(sed -n 's:.*<UploadId>\(.*\)</UploadId>.*:\1:p' body)
  assert_equal 200 "$(s3 "bucket/$1?partNumber=1&uploadId=$upload" --upload-file parts)"
  printf '<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>%s</ETag></Part></CompleteMultipartUpload>' \
    "$(md5sum parts | cut -d ' ' -f 1)" >document
}

complete() { s3 "bucket/$1?uploadId=$upload" --data-binary @document "${@:2}"; }

# What a completion does to the node's files, in this order: each step is a call and what it is about.
STEPS=(renameat:record renameat:object unlinkat:upload unlinkat:part unlinkat:record)

# file_of WHAT OBJECT: the name of the file.
file_of() {
  local part
  part=$(find "$CLUSTER/node1/values" -name "*$upload*00001")
  part=${part##*/}
  case $1 in
    object) echo "bucket%2F$2" ;;
    part) echo "$part" ;;
    record) echo "${part%1}0" ;;
    upload) basename "$(find "$CLUSTER/node1/values" -name "*$upload")" ;;
  esac
}

# die_at STEP OBJECT: has the upload completed by a node that dies when it comes to the step, and starts it again.
die_at() {
  inject 1 "${1%:*}:signal=KILL" "$(file_of "${1#*:}" "$2")"
  # The client does not wait for the last two steps.
  case $1 in
    unlinkat:part | unlinkat:record) assert_equal 200 "$(complete "$2")" ;;
    *) assert_equal 000 "$(complete "$2")" ;;
  esac
  wait "$tracer" || true
  kill_node 1
  start_node 1
}

# The client did not get its answer and asks once more, as libraries do by themselves.
@test "a repeated completion never replaces what was stored after the node had died in the first" {
  local step object
  # Before its first step a completion is as if it had never come.
  for step in "${STEPS[@]:1}"; do
    object=after-${step/:/-}
    begin_upload "$object"
    die_at "$step" "$object"
    assert_equal 200 "$(s3 "bucket/$object" --upload-file newer)"
    assert_equal "$step 200" "$step $(complete "$object")"
    assert_matches '<ETag>.*-1' "$(cat body)"
    assert_equal 200 "$(s3 "bucket/$object")"
    cmp newer body
  done
}

@test "a repeated completion makes the object, or finds it made, wherever the node died in the first" {
  local step object
  for step in "${STEPS[@]}"; do
    for object in "new-${step/:/-}" "old-${step/:/-}"; do
      if [[ $object == old-* ]]; then assert_equal 200 "$(s3 "bucket/$object" --upload-file newer)"; fi
      begin_upload "$object"
      die_at "$step" "$object"
      assert_equal "$step 200" "$step $(complete "$object")"
      assert_matches '<ETag>.*-1' "$(cat body)"
      assert_equal 200 "$(s3 "bucket/$object")"
      cmp parts body
    done
  done
  assert_equal 200 "$(s3 'bucket?uploads')"
  run ! grep '<UploadId>' body
}

@test "a completion with a condition is refused once the object is another, and then made without it" {
  begin_upload object
  assert_equal 200 "$(s3 bucket/object --upload-file newer)"
  assert_equal 412 "$(complete object -H 'If-None-Match: *')"
  s3 bucket/object >status
  cmp newer body
  assert_equal 200 "$(complete object -H "If-Match: \"$(md5sum newer | cut -d ' ' -f 1)\"")"
  s3 bucket/object >status
  cmp parts body
}
