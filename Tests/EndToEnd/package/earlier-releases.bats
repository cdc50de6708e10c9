# What earlier releases have stored opens whole. helpers/data/stores/README.md says how the archives came about.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/layout
load ../helpers/lib/parts
load ../helpers/lib/founded

setup() {
  prepare_test_cluster
  rm -rf "$CLUSTER"/node?
  be_patient
  cd "$BATS_TEST_TMPDIR" || return
}

teardown() { remove_cluster; }

# opens RELEASE COPIES: three nodes on what that release has written give all of it, through each.
opens() {
  local node
  unpack "$1"
  for node in 1 2 3; do list_copies "$node" "$2" 1 2 3; done
  serves_expected
}

unpack() { tar --extract --xattrs --xattrs-include='user.*' --file "$HELPERS/data/stores/$1.tar.xz" --directory "$CLUSTER"; }

serves_expected() {
  local node key digest type count=0
  for node in 1 2 3; do launch_node "$node"; done
  for node in 1 2 3; do await_node "$node"; done
  eventually 120 is_settled 0 1 2 3
  while read -r key digest type; do
    for node in 1 2 3; do is_as_stored "$node" "$key" "$digest" "$type"; done
    count=$((count + 1))
  done <"$CLUSTER/expected"
  ((count > 20))
  assert_equal "$((count - 1))" "$(curl --silent --fail "$(url 2 '?list')" | jq '.values | length')"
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

@test "the values of three hosts of the first release, which knew no layout" {
  opens 739ddd1 1
}

@test "the values of three hosts with three copies, and how their disks have voted" {
  opens cef3bce 3
  assert_equal 'max-age=60 me' "$(curl --silent --head "$(url 1 page.html)" | tr -d '\r' |
    awk -F ': ' 'tolower($1) == "cache-control" { cache = $2 } tolower($1) == "kvnode-meta-author" { name = $2 }
      END { print cache, name }')"
}

@test "plain and packed values and values in parts; the unfinished uploads beside them can be completed" {
  # The uploads are as old as the archive.
  configure all expiry '[S3]' UploadExpiry=36500d
  opens e1af79b 1
  completes_resumable_upload
  completes_multipart_upload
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

# It has two parts, and gets a third.
completes_multipart_upload() {
  local id number parts=
  local s3=(--aws-sigv4 aws:amz:us-east-1:s3 --user any:any -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD')
  id=$(cat "$CLUSTER/multipart")
  assert_equal 200 "$(http "${s3[@]}" "$(url 1 'bucket?uploads=')")"
  assert_matches "<UploadId>$id</UploadId>" "$(cat body)"
  for number in 1 2 3; do
    yes "part $number" | head -c $((5 << 20)) >"part$number"
    parts+="<Part><PartNumber>$number</PartNumber><ETag>\"$(md5sum <"part$number" | cut -d ' ' -f 1)\"</ETag></Part>"
  done
  assert_equal 200 "$(http "${s3[@]}" -T part3 "$(url 2 "bucket/pieces?partNumber=3&uploadId=$id")")"
  assert_equal 200 "$(http "${s3[@]}" --data-binary "<CompleteMultipartUpload>$parts</CompleteMultipartUpload>" \
    "$(url 3 "bucket/pieces?uploadId=$id")")"
  assert_equal '200 text/plain red' \
    "$(http "${s3[@]}" "$(url 1 bucket/pieces)") $(field Content-Type) $(field x-amz-meta-colour)"
  cat part1 part2 part3 | cmp - body
}

# certify_again: the archive has no certificates, since they would expire.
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

@test "the README's cluster with its disks, versions, a lock, keys and rules" {
  local node version
  if ((EUID != 0)); then skip 'mounting needs root'; fi
  rm -r "$CLUSTER"
  for node in 1 2 3; do format_disks "$node"; done
  mount_disks
  unpack ab8b73a0
  adapt_paths
  certify_again
  be_patient
  show_key
  serves_expected
  assert_equal 6 "$(kvctl_of_root disk list | grep -cE '^node[1-3]/[12] +ok ')"
  assert_equal 'docs/ photos/ tmp/ vault/' "$(kvctl_of_root rule list --json | jq -r '[.rules[].prefix] | unique | join(" ")')"
  assert_equal 204 "$(http -X PUT --data four "$(url 1 docs/plan)")"
  assert_equal 'four three two one, - gone' "$(history docs/plan), $(history docs/deleted)"
  version=$(curl --silent --fail "$(url 1 'vault/locked?versions')" | jq -r '.versions[1].version')
  assert_equal 403 "$(http -X DELETE "$(url 1 "vault/locked?version=$version")")"
  assert_equal 'later locked' "$(history vault/locked)"
  unset CURL_HOME
  for node in 1 2 3; do
    assert_equal '200 401' "$(http "$(url "$node" photos/cat)") $(http "$(url "$node" docs/plan)")"
    assert_equal 200 "$(http --user app:secret-of-app "$(url "$node" docs/plan)")"
    assert_equal 403 "$(http --user app:secret-of-app "$(url "$node" vault/locked)")"
    assert_equal 401 "$(http --user revoked:secret-of-revoked "$(url "$node" docs/plan)")"
  done
}

@test "the kvctl of the first release stores, fetches and lists" {
  start_cluster
  printf value >value
  earlier() { curl --silent --fail --user-agent kvctl/0.1.0 --dump-header fields "$@"; }
  earlier --upload-file value "$(url 1 'a%20b')"
  # It compares the tag with the digits of what it has sent.
  assert_matches "\"$(xxhsum -q -H2 value | cut -d ' ' -f 1)\"" "$(grep -i '^etag:' fields)"
  earlier --output got "$(url 2 'a%20b')"
  cmp value got
  assert_matches "\"$(xxhsum -q -H2 value | cut -d ' ' -f 1)\"" "$(grep -i '^etag:' fields)"
  earlier --upload-file value "$(url 1 c)"
  assert_equal '{"keys":["a%20b"],"next":"at-63"}' "$(earlier "$(url 3 '?list&limit=1')")"
  assert_equal '{"keys":["c"]}' "$(earlier "$(url 3 '?list&limit=1&start=at-63')")"
}
