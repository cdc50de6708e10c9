# shellcheck shell=bash
# Opens and checks the archives in helpers/data/stores. To be loaded after support, layout and parts.

# The arguments with which curl signs a request of S3.
readonly S3=(--aws-sigv4 aws:amz:us-east-1:s3 --user "main:$MAIN_SECRET" -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD')

unpack() { tar --extract --xattrs --xattrs-include='user.*' --file "$HELPERS/data/stores/$1.tar.xz" --directory "$CLUSTER"; }

# start_with_states N...: starts these nodes with the state directories $CLUSTER/stateN.
start_with_states() {
  local node
  for node; do launch_with_state "$node" "$CLUSTER/state$node"; done
  for node; do await_node "$node"; done
}

# without_service COMMAND...: runs it with a systemctl that does nothing.
without_service() {
  mkdir -p bin
  ln -sf /bin/true bin/systemctl
  PATH=$PWD/bin:$PATH "$@"
}

# restore_host N: a backup names the directories of its host, so kvctl runs where $CLUSTER has the path at which the backup was made.
# It starts no node, since the certificates in the backup expire and must be replaced first.
restore_host() {
  local origin
  origin=$(cat "$CLUSTER/origin")
  # shellcheck disable=SC2016 # Expanded by the shell in the namespace.
  without_service unshare --mount sh -ec 'mount -t tmpfs tmpfs /run; mount --rbind --mkdir "$0" "$1"; shift; exec "$@"' \
    "$CLUSTER" "$origin" "$KVCTL" restore "$origin/backup" --yes --config "$origin/node$1.conf"
}

# start_from_backup ARCHIVE: restores its latest backup onto three empty hosts, and starts them.
start_from_backup() {
  local node
  for node in 1 2 3; do format_disks "$node"; done
  mount_disks
  unpack "$1"
  for node in 1 2 3; do
    mkdir "$CLUSTER"/{"node$node","node$node.conf.d","data$node"}
    printf '%s\n' '[Node]' "Name=node$node" >"$CLUSTER/node$node.conf"
    restore_host "$node"
  done
  adapt_paths
  certify_again
  be_patient
  show_key
  start_with_states 1 2 3
  eventually 120 is_settled 0 1 2 3
}

# has_expected_values N...: each of these nodes serves every key as the file `expected` describes it.
has_expected_values() {
  local - && set +T
  local node key digest type count=0
  while read -r key digest type; do
    for node; do is_as_stored "$node" "$key" "$digest" "$type"; done
    count=$((count + 1))
  done <"$CLUSTER/expected"
  ((count > 20))
}

# is_as_stored N KEY SHA256|absent TYPE
is_as_stored() {
  local told
  told=$(curl --silent --path-as-is --output body --write-out '%{http_code} %{content_type}' "$(url "$1" "$2")")
  if [[ $3 == absent ]]; then
    assert_equal "$2 404" "$2 ${told%% *}"
  else
    assert_equal "$2 200 $4 $3" "$2 $told $(sha256sum <body | cut -d ' ' -f 1)"
  fi
}

completes_resumable_upload() {
  local upload
  upload=$(cat "$CLUSTER/resumable")
  yes resumed | head -c 300000 >value
  assert_equal '204 200000' "$(http --head "$(url 3 "$upload")") $(field Upload-Offset)"
  bytes_of value 200000 100000 >rest
  assert_equal 201 "$(http -X PATCH -H 'Content-Type: application/partial-upload' -H 'Upload-Offset: 200000' \
    -H 'Upload-Complete: ?1' --data-binary @rest "$(url 2 "$upload")")"
  is_as_stored 1 resumed "$(sha256sum <value | cut -d ' ' -f 1)" text/plain
}

# The upload has two parts, and gets a third.
completes_multipart_upload() {
  local id number parts=
  id=$(cat "$CLUSTER/multipart")
  assert_equal 200 "$(http "${S3[@]}" "$(url 1 'bucket?uploads=')")"
  assert_matches "<UploadId>$id</UploadId>" "$(cat body)"
  for number in 1 2 3; do
    yes "part $number" | head -c $((5 << 20)) >"part$number"
    parts+="<Part><PartNumber>$number</PartNumber><ETag>\"$(md5sum <"part$number" | cut -d ' ' -f 1)\"</ETag></Part>"
  done
  assert_equal 200 "$(http "${S3[@]}" -T part3 "$(url 2 "bucket/pieces?partNumber=3&uploadId=$id")")"
  assert_equal 200 "$(http "${S3[@]}" --data-binary "<CompleteMultipartUpload>$parts</CompleteMultipartUpload>" \
    "$(url 3 "bucket/pieces?uploadId=$id")")"
  assert_equal '200 text/plain red' \
    "$(http "${S3[@]}" "$(url 1 bucket/pieces)") $(field Content-Type) $(field x-amz-meta-colour)"
  cat part1 part2 part3 | cmp - body
}

# certify_again: gives the hosts new certificates, since any in an archive would expire.
certify_again() {
  local node
  printf '%s\n' '[Peers]' node1=127.0.0.1 node2=127.0.0.2 node3=127.0.0.3 >peers.conf
  "$KVCTL" cert init pem --config peers.conf
  for node in 1 2 3; do
    cp pem/authority.pem "$CLUSTER/node$node"
    (umask 077 && cat "pem/node$node".{pem,key} >"$CLUSTER/node$node/host.pem")
  done
}

# history KEY: the text of each version, newest first, with - for a deletion.
history() {
  local id
  for id in $(curl --silent --fail "$(url 2 "$1?versions")" | jq -r '.versions[].version'); do
    curl --silent --fail "$(url 3 "$1?version=$id")" || printf -
    echo
  done | paste -sd ' '
}

# reported BUCKET JQ-EXPRESSION: evaluates it for the follower's latest report at node 1.
reported() {
  curl --silent --fail "$(url 1 "?rules&follower=$1/")" |
    jq -r --arg prefix "$1/" ".rules[] | select(.kind == \"follow\" and .prefix == \$prefix) | $2"
}

reports() { [[ $(reported "$@") == true ]]; }

# await_complete_pass BUCKET: until the follower reports that it has copied all that was written so far.
await_complete_pass() { eventually 45 reports "$1" ".complete_up_to > \"$(date -u +%FT%T.%3NZ)\""; }
