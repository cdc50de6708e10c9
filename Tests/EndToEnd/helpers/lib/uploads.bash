# shellcheck shell=bash disable=SC2034
# What the suites about uploads in parts and about copies share. To be loaded after support.bash and parts.bash.

# start_lone_node: a node without peers, so that all steps of a request are its own.
start_lone_node() {
  cd "$BATS_TEST_TMPDIR" || return
  CLUSTER=$PWD/cluster
  require_free_ports
  mkdir "$CLUSTER"
  printf '%s\n' '[Node]' Name=node1 "Listen=$(node_address 1):$PORT" "AdminListen=$(node_address 1):7777" \
    "DataDirectory=$CLUSTER/node1" MinFree=0 >"$CLUSTER/node1.conf"
  start_node 1
}

# s3 N PATH CURL-ARGUMENT...: prints the status; the answer is in `body`.
s3() { http --max-time 200 -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "${@:3}" "$(url "$1" "$2")" || true; }

# begin_upload OBJECT [FILE...]: sends the files as its parts. Sets `upload`, and writes the `document` that completes it.
begin_upload() {
  local file number=0
  assert_equal 200 "$(s3 1 "bucket/$1?uploads" -X POST)"
  upload=$(sed -n 's:.*<UploadId>\(.*\)</UploadId>.*:\1:p' body)
  : >listed
  for file in "${@:2}"; do
    number=$((number + 1))
    assert_equal 200 "$(s3 1 "bucket/$1?partNumber=$number&uploadId=$upload" --upload-file "$file")"
    list_part "$number" "$(field ETag)"
  done
}

# list_part NUMBER ETAG: adds a part to the `document`.
list_part() {
  echo "<Part><PartNumber>$1</PartNumber><ETag>$2</ETag></Part>" >>listed
  echo "<CompleteMultipartUpload>$(cat listed)</CompleteMultipartUpload>" >document
}

# complete N OBJECT CURL-ARGUMENT...: prints the outcome.
complete() { outcome "$1" "bucket/$2?uploadId=$upload" --data-binary @document "${@:3}"; }

# outcome N PATH CURL-ARGUMENT...: `done`, S3's error code, or the status if there is no answer. A slow request is 200 in any case.
outcome() {
  local status code
  : >body
  status=$(s3 "$@")
  code=$(sed -n 's:.*<Code>\(.*\)</Code>.*:\1:p' body)
  if [[ -z $code ]] && grep -q 'Result>' body; then echo 'done'; else echo "${code:-$status}"; fi
}

# copies_of PATTERN: the files with bytes, on all hosts, whose names match.
copies_of() { find_values -name "$1" -size +0 | sort; }

has_copies() { (($(copies_of "$1" | wc -l) == $2)); }
