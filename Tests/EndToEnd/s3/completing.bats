# An upload in parts is completed once, whenever the node dies and however often the client asks.
# Only on a lone host are all steps calls of one process, at which it can be killed: this suite has no other set-up.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/parts
load ../helpers/lib/uploads

setup() {
  start_lone_node
  echo 'made of parts' >parts
  echo newer >newer
  assert_equal 200 "$(s3 1 bucket -X PUT)"
}

teardown() { kill_cluster; }

# What a completion does to the node's files, in this order: each step is a call and what it is about.
STEPS=(renameat:upload renameat:object unlinkat:upload unlinkat:part)

# file_of WHAT OBJECT: the name of the file.
file_of() {
  case $1 in
    object) echo "bucket%2F$2" ;;
    part) basename "$(copies_of "*$upload%2F00001")" ;;
    upload) basename "$(find "$CLUSTER/node1/values" -name "*$upload")" ;;
  esac
}

# die_at STEP OBJECT: has the upload completed by a node that dies when it comes to the step, and starts it again.
die_at() {
  inject 1 "${1%:*}:signal=KILL" "$(file_of "${1#*:}" "$2")"
  # The client does not wait for the last step.
  if [[ $1 == unlinkat:part ]]; then assert_equal 'done' "$(complete 1 "$2")"; else assert_equal 000 "$(complete 1 "$2")"; fi
  wait "$tracer" || true
  kill_node 1
  start_node 1
}

store() { assert_equal 200 "$(s3 1 "bucket/$1" --upload-file "$2")"; }

has_its_part() { [[ $(s3 1 "bucket/$1?uploadId=$upload") == 200 ]] && grep -q '<PartNumber>1<' body; }

# The client did not get its answer and asks once more, as libraries do by themselves.
@test "a repeated completion never replaces what was stored after the node had died in the first, and claims no success" {
  local step object
  # Before its first step a completion is as if it had never come.
  for step in renameat:object unlinkat:upload; do
    object=after-${step/:/-}
    begin_upload "$object" parts
    die_at "$step" "$object"
    store "$object" newer
    assert_equal "$step OperationAborted" "$step $(complete 1 "$object")"
    gives 1 "bucket/$object" newer
    has_its_part "$object"
  done
  begin_upload answered parts
  die_at unlinkat:part answered
  store answered newer
  assert_equal NoSuchUpload "$(complete 1 answered)"
  gives 1 bucket/answered newer
}

@test "a repeated completion is in doubt if the old object was deleted or stored again, and goes on with a condition" {
  store deleted newer
  begin_upload deleted parts
  die_at renameat:object deleted
  assert_equal 204 "$(s3 1 bucket/deleted -X DELETE)"
  assert_equal OperationAborted "$(complete 1 deleted)"
  assert_equal 'done' "$(complete 1 deleted -H 'If-None-Match: *')"
  gives 1 bucket/deleted parts
  store same newer
  begin_upload same parts
  die_at unlinkat:upload same
  store same newer
  assert_equal OperationAborted "$(complete 1 same)"
  gives 1 bucket/same newer
}

@test "a repeated completion makes the object, or finds it made, wherever the node died in the first" {
  local step object
  for step in "${STEPS[@]}"; do
    for object in "new-${step/:/-}" "old-${step/:/-}"; do
      if [[ $object == old-* ]]; then store "$object" newer; fi
      begin_upload "$object" parts
      die_at "$step" "$object"
      assert_equal "$step done" "$step $(complete 1 "$object")"
      assert_matches '<ETag>.*-1' "$(cat body)"
      gives 1 "bucket/$object" parts
    done
  done
  assert_equal 200 "$(s3 1 'bucket?uploads')"
  run ! grep '<UploadId>' body
}

@test "an upload whose node died once the object was made ends without the client" {
  configure 1 sweeps '[Cluster]' PartRetention=1s
  begin_upload object parts
  die_at unlinkat:upload object
  eventually 30 has_copies "*$upload*" 0
  assert_equal 'done' "$(complete 1 object)"
  gives 1 bucket/object parts
}

@test "a completion replaces what another client stores while the object is being made" {
  local completion
  random_file large 2000000
  begin_upload object large
  inject 1 pread64:delay_exit=1000000000 "$(copies_of "*$upload%2F00001")"
  complete 1 object >completed 3>&- &
  completion=$!
  eventually 20 has_staged 1 1
  assert_equal 201 "$(curl --silent --write-out '%{http_code}' -T newer -H 'If-None-Match: *' "$(url 1 bucket/object)")"
  end_injection
  wait "$completion"
  assert_equal 'done' "$(cat completed)"
  gives 1 bucket/object large
}

@test "a completion with a condition is refused once the object is another, and then made without it" {
  begin_upload object parts
  store object newer
  assert_equal PreconditionFailed "$(complete 1 object -H 'If-None-Match: *')"
  gives 1 bucket/object newer
  assert_equal 'done' "$(complete 1 object -H "If-Match: \"$(md5sum newer | cut -d ' ' -f 1)\"")"
  gives 1 bucket/object parts
}

@test "a resumable upload in doubt keeps its parts, also if the key has the same bytes as before" {
  local location finish=(-X PATCH -d '' -H "Upload-Offset: $(stat -c %s parts)" -H 'Upload-Complete: ?1')
  put 1 key newer
  assert_equal 201 "$(http -T parts -H 'Upload-Complete: ?0' "$(url 1 key)")"
  location=$(url 1 "key$(field Location)")
  inject 1 renameat:signal=KILL key
  run ! http "${finish[@]}" "$location"
  wait "$tracer" || true
  kill_node 1
  start_node 1
  put 1 key newer
  assert_equal 412 "$(http "${finish[@]}" "$location")"
  gives 1 key newer
  has_part_files 1
  assert_equal 204 "$(http -X DELETE "$location")"
  has_part_files 0
}

@test "an abort does not succeed while a completion can still store the object" {
  local completion abort listing
  random_file large 2000000
  begin_upload object large
  inject 1 pread64:delay_exit=1000000000 "$(copies_of "*$upload%2F00001")"
  complete 1 object >completed 3>&- &
  completion=$!
  eventually 20 has_staged 1 1
  mkdir aborting
  (cd aborting && outcome 1 "bucket/object?uploadId=$upload" -X DELETE >result) 3>&- &
  abort=$!
  # The completion has opened its only part, and so survives the removal.
  eventually 20 has_copies "*$upload%2F00001" 0
  listing=$(curl --silent -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$(url 1 'bucket?uploads')")
  end_injection
  wait "$completion" "$abort"
  assert_equal 'done NoSuchUpload' "$(cat completed) $(cat aborting/result)"
  assert_matches "<UploadId>$upload<" "$listing"
  gives 1 bucket/object large
}

@test "an abort stops a completion that has parts left to read" {
  local completion abort
  random_file large 5242880
  begin_upload object large parts
  inject 1 pread64:delay_exit=1000000000 "$(copies_of "*$upload%2F00001")"
  complete 1 object >completed 3>&- &
  completion=$!
  eventually 20 has_staged 1 1
  mkdir aborting
  (cd aborting && outcome 1 "bucket/object?uploadId=$upload" -X DELETE >result) 3>&- &
  abort=$!
  eventually 20 has_copies "*$upload%2F0000*" 0
  end_injection
  wait "$completion" "$abort"
  assert_equal 'NoSuchUpload 204' "$(cat completed) $(cat aborting/result)"
  assert_equal 404 "$(s3 1 bucket/object)"
  has_copies "*$upload*" 0
}

@test "an abort reports that a completion stored the object before its node died" {
  begin_upload object parts
  die_at unlinkat:upload object
  assert_equal NoSuchUpload "$(outcome 1 "bucket/object?uploadId=$upload" -X DELETE)"
  gives 1 bucket/object parts
}

# bats test_tags=slow
@test "an abort succeeds once the lease of an interrupted completion has run out" {
  begin_upload object parts
  die_at renameat:object object
  assert_equal 204 "$(s3 1 "bucket/object?uploadId=$upload" -X DELETE)"
  assert_equal NoSuchUpload "$(complete 1 object)"
  assert_equal 404 "$(s3 1 bucket/object)"
  has_copies "*$upload*" 0
}

# bats test_tags=slow
@test "an abort does not give up a completion that outlasts its lease" {
  local completion end=$((SECONDS + 65))
  random_file large 2000000
  begin_upload object large
  inject 1 pread64:delay_exit=1000000000 "$(copies_of "*$upload%2F00001")"
  mkdir completing
  cp document completing
  (cd completing && complete 1 object >result) 3>&- &
  completion=$!
  eventually 20 has_staged 1 1
  while ((SECONDS < end)); do
    outcome 1 "bucket/object?uploadId=$upload" -X DELETE >>aborts
    if [[ $(tail -n 1 aborts) != ServiceUnavailable ]]; then break; fi
  done
  end_injection
  wait "$completion"
  assert_equal ServiceUnavailable "$(sort -u aborts)"
  assert_equal 'done' "$(cat completing/result)"
}

# record_earlier_attempt OBJECT: leaves what an earlier release does before it makes an object whose key has no value.
record_earlier_attempt() {
  : >empty
  assert_equal 201 "$(http -T empty -H 'Kvnode-Relayed-By: node1' -H "Kvnode-Peers: $(fingerprint 1)" \
    -H 'Kvnode-S3: replaced=nothing' "$(url 1 "$(printf '%%00kvnode/at/%04x/%s/00000' "$(slot_of "bucket/$1")" "$upload")")")"
}

@test "a completion that an earlier release has begun is finished, unless the key has been written since" {
  begin_upload unchanged parts
  record_earlier_attempt unchanged
  assert_equal 'done' "$(complete 1 unchanged)"
  gives 1 bucket/unchanged parts
  begin_upload written parts
  record_earlier_attempt written
  store written newer
  assert_equal OperationAborted "$(complete 1 written)"
  gives 1 bucket/written newer
}
