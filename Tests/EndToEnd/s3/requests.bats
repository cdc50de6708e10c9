# The dialect of S3, by requests that curl signs: what goes wrong, and what no client's library shows.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/s3
load ../helpers/lib/certificates
load ../helpers/lib/setups

setup_file() {
  prepare_cluster mixed
  start_cluster
  give_key adder 'read,list,create:restic/ delete:restic/locks/'
  give_key reader read,list
}

teardown_file() { remove_cluster; }

setup() { enter_test; }

# s3 NODE PATH CURL-ARGUMENT...: prints the status; the answer is in `body`, its head in `fields`. What is sent is not signed,
# unless `sent` is its SHA-256; nor is it encrypted, unless `scheme` is https.
s3() {
  curl --silent --max-time 30 --cacert "$CLUSTER/pem/ours.pem" --output body \
    --aws-sigv4 aws:amz:us-east-1:s3 --user "${as:-main}:${secret:-$SECRET${as:+-$as}}" \
    --header "x-amz-content-sha256: ${sent:-UNSIGNED-PAYLOAD}" --dump-header fields --write-out '%{http_code}' "${@:3}" \
    "${scheme:-http}://$(node_address "$1"):$PORT/$2"
}

# code: what S3 calls the error in `body`.
code() { sed -n 's:.*<Code>\(.*\)</Code>.*:\1:p' body; }

# refuses CODE STATUS NODE PATH CURL-ARGUMENT...
refuses() {
  assert_equal "$2" "$(s3 "${@:3}")"
  assert_equal "$1" "$(code)"
}

field() { awk -v name="$1:" 'tolower($1) == name { sub(/^[^ ]* /, ""); sub(/\r$/, ""); print }' fields; }

@test "an object is the value that nc and curl know, whoever stores it, through every node" {
  random_file value 3000000
  assert_equal 200 "$(s3 1 shared -X PUT)"
  assert_equal 200 "$(s3 2 shared/by-s3 --upload-file value)"
  assert_equal "\"$(md5sum value | cut -d ' ' -f 1)\"" "$(field etag)"
  put 3 shared/by-nc value
  for node in "${NODES[@]}"; do
    get "$node" shared/by-s3 | cmp - value
    curl --silent --fail "http://$(node_address "$node"):$PORT/shared/by-s3" | cmp - value
    assert_equal 200 "$(s3 "$node" shared/by-nc)"
    cmp body value
  done
  assert_equal 200 "$(s3 4 'shared?list-type=2')"
  assert_matches '<Key>by-nc</Key>.*<Key>by-s3</Key>' "$(cat body)"
}

# bats test_tags=slow
@test "a wrong secret, an unknown key, a missing permission and a signature that somebody has changed are told apart" {
  s3 1 access -X PUT
  secret=somebody-elses-secret refuses SignatureDoesNotMatch 403 1 access
  assert_matches "for the host .*127.0.0.1:$PORT" "$(cat body)"
  as=nobody refuses InvalidAccessKeyId 403 1 access
  as=reader refuses AccessDenied 403 1 access/x --upload-file "$BATS_TEST_FILENAME"
  as=reader refuses NoSuchKey 404 1 access/x
  refuses RequestTimeTooSkewed 403 1 access -H 'x-amz-date: 20200101T000000Z'
}

@test "what does not have its digest is not stored, nor is what was changed on the way" {
  s3 1 digests -X PUT
  echo value >value
  refuses BadDigest 400 2 digests/x --upload-file value -H 'Content-MD5: AAAAAAAAAAAAAAAAAAAAAA=='
  refuses InvalidDigest 400 2 digests/x --upload-file value -H 'Content-MD5: AAAA'
  refuses BadDigest 400 2 digests/x --upload-file value -H 'x-amz-checksum-crc32: AAAAAA=='
  # Whether the node that is asked has the key or passes the value on.
  for node in "${NODES[@]}"; do
    sent=$(printf other | sha256sum | cut -d ' ' -f 1) refuses XAmzContentSHA256Mismatch 400 "$node" digests/x \
      --upload-file value
  done
  refuses NoSuchKey 404 3 digests/x
}

# framed FILE CHECKSUM: the value in one chunk of AWS's own, with its CRC-32 behind it.
framed() { printf '%x\r\n' "$(stat -c %s "$1")" && cat "$1" && printf '\r\n0\r\nx-amz-checksum-crc32:%s\r\n\r\n' "$2"; }

crc32() {
  python3 -c 'import base64, sys, zlib
print(base64.b64encode(zlib.crc32(sys.stdin.buffer.read()).to_bytes(4, "big")).decode())'
}

@test "a value in chunks is stored without them if it has the checksum that comes behind it, through every node" {
  s3 1 chunks -X PUT
  random_file value 3000000
  export sent=STREAMING-UNSIGNED-PAYLOAD-TRAILER
  local chunked=(-H 'Content-Encoding: aws-chunked' -H 'x-amz-decoded-content-length: 3000000'
    -H 'x-amz-trailer: x-amz-checksum-crc32')
  framed value "$(crc32 <value)" >framed
  for node in "${NODES[@]}"; do
    assert_equal 200 "$(s3 "$node" chunks/x --upload-file framed "${chunked[@]}")"
    get "$node" chunks/x | cmp - value
  done
  framed value AAAAAA== >framed
  for node in "${NODES[@]}"; do refuses BadDigest 400 "$node" chunks/y --upload-file framed "${chunked[@]}"; done
  # One that is stated in the head counts too.
  framed value "$(crc32 <value)" >framed
  refuses BadDigest 400 1 chunks/y --upload-file framed "${chunked[@]}" -H 'Content-MD5: AAAAAAAAAAAAAAAAAAAAAA=='
  sent=UNSIGNED-PAYLOAD refuses NoSuchKey 404 1 chunks/y
}

# bats test_tags=slow
@test "a download goes on only where the object is still the same, and is called what its link says" {
  s3 1 links -X PUT
  random_file value 100000
  s3 1 links/x --upload-file value
  tag=$(field etag)
  assert_equal 206 "$(s3 2 'links/x?response-content-type=text%2Fodd' -r 1000- -H "If-Range: $tag")"
  cmp body <(tail -c +1001 value)
  assert_equal text/odd "$(field content-type)"
  assert_equal 200 "$(s3 2 links/x -r 1000- -H 'If-Range: "00000000000000000000000000000000"')"
  cmp body value
}

# signed_url PATH: a URL with which any client may PUT that, signed as AWS's library does it.
signed_url() {
  /usr/bin/python3 -c '
import sys
from botocore.auth import S3SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
request = AWSRequest("PUT", sys.argv[2])
S3SigV4QueryAuth(Credentials("main", sys.argv[1]), "s3", "us-east-1", expires=60).add_auth(request)
print(request.url)' "$SECRET" "http://$(node_address 2):$PORT/$1"
}

# by_host BUCKET PATH CURL-ARGUMENT...: the bucket is part of the host's name, as AWS's libraries have it.
by_host() {
  curl --silent --fail --aws-sigv4 aws:amz:us-east-1:s3 --user "main:$SECRET" \
    --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' --connect-to "::$(node_address 2):$PORT" "${@:3}" "http://$1.s3.test:$PORT/$2"
}

@test "with Domain= a bucket may be named by the host" {
  configure 2 domain '[S3]' Domain=s3.test
  kill -HUP "$(node_pid 2)"
  random_file value 100000
  eventually 20 by_host hosts '' -X PUT
  by_host hosts by/host --upload-file value
  get 3 hosts/by/host | cmp - value
  by_host hosts by/host | cmp - value
  assert_matches '<Key>by/host</Key>' "$(by_host hosts '?list-type=2')"
}

@test "what a signed URL says in its query counts like fields" {
  s3 1 signed -X PUT
  echo value >value
  curl --silent --fail --upload-file value "$(signed_url 'signed/x?x-amz-meta-colour=light%20red&x-amz-tagging=a%3Db')"
  assert_equal 200 "$(s3 3 signed/x)"
  assert_equal "light red 1" "$(field x-amz-meta-colour) $(field x-amz-tagging-count)"
  curl --silent --upload-file value "$(signed_url 'signed/y?x-amz-acl=public-read')" >body
  assert_equal NotImplemented "$(code)"
}

@test "what is not built is not done, and says so" {
  s3 1 absent -X PUT
  echo value >value
  refuses NotImplemented 501 1 absent/x --upload-file value -H 'x-amz-server-side-encryption: AES256'
  refuses NotImplemented 501 1 'absent?versioning' -X PUT --data '<VersioningConfiguration><MfaDelete>Enabled</MfaDelete></VersioningConfiguration>'
  refuses NotImplemented 501 1 absent/x --upload-file value -H 'x-amz-object-lock-other: ON'
  refuses InvalidRequest 400 1 absent/x --upload-file value -H 'x-amz-object-lock-legal-hold: ON'
  refuses NotImplemented 501 1 absent/x --upload-file value -H 'x-amz-acl: public-read'
  refuses NotImplemented 501 1 absent/x --upload-file value -H 'x-amz-grant-read: id=x'
  refuses NotImplemented 501 1 absent-too -X PUT -H 'x-amz-acl: authenticated-read'
  refuses NotImplemented 501 1 absent -X PUT -H 'x-amz-acl: public-read'
  assert_equal 200 "$(s3 1 absent/y --upload-file value -H 'x-amz-acl: bucket-owner-full-control')"
  assert_equal 200 "$(s3 1 'absent/y?acl' -X PUT -H 'x-amz-acl: private')"
  refuses InvalidRequest 400 1 absent/x --upload-file value -H 'x-amz-checksum-blake3: AAAA'
  refuses NoSuchKey 404 1 absent/x
  refuses NoSuchBucket 404 1 other/x --upload-file value
}

@test "hostile documents are refused, and keys in them are not taken for markup" {
  s3 1 hostile -X PUT
  refuses MalformedXML 400 1 'hostile?delete' --data-binary \
    '<!DOCTYPE x [<!ENTITY a "aaaaaaaa">]><Delete><Object><Key>&a;</Key></Object></Delete>'
  refuses MalformedXML 400 1 'hostile?delete' --data-binary '<Delete>'
  echo value >value
  assert_equal 200 "$(s3 1 'hostile/%3C%2FKey%3E%26x' --upload-file value)"
  assert_equal 200 "$(s3 2 hostile)"
  assert_matches '<Key>&lt;/Key&gt;&amp;x</Key>' "$(cat body)"
}

@test "the keys of the gateway's own can neither be asked for nor listed by others" {
  s3 1 own -X PUT
  assert_equal 400 "$(curl --silent --output body --write-out '%{http_code}' "http://127.0.0.1:$PORT/%00kvnode/bucket/own")"
  curl --silent --fail "http://127.0.0.1:$PORT/?list" >body
  run ! grep -q 'kvnode/bucket' body
}

@test "what others keep with a value brings no node down" {
  s3 1 kept -X PUT
  echo value >value
  for text in etag=%0A 'count=2&parts=9223372036854775807x2' 'sum=CRC32,COMPOSITE,%0A&count=1&parts=6&sums=%0A'; do
    curl --silent --fail --upload-file value -H "Kvnode-S3: $text" "http://127.0.0.1:$PORT/kept/x"
    for question in '' '?partNumber=1' '?partNumber=2' '?attributes'; do
      s3 1 "kept/x$question" -H 'x-amz-checksum-mode: ENABLED' -H 'x-amz-object-attributes: ETag,Checksum,ObjectParts'
    done
    assert_equal 200 "$(s3 1 kept/x)"
    cmp body value
  done
}

@test "a page of another site can delete nothing" {
  local list='<Delete><Object><Key>x</Key></Object></Delete>'
  s3 1 sites -X PUT
  s3 1 sites/x --upload-file "$BATS_TEST_FILENAME"
  assert_equal 403 "$(s3 1 'sites?delete' --data-binary "$list" -H 'Origin: https://elsewhere.example')"
  assert_equal 200 "$(s3 1 sites/x)"
  assert_equal 200 "$(s3 1 'sites?delete' --data-binary "$list" -H "Origin: http://127.0.0.1:$PORT")"
  refuses NoSuchKey 404 1 sites/x
}

# post NODE BUCKET CURL-ARGUMENT...: sends a form as browsers do, and prints the status; the answer is in `body` and `fields`.
post() {
  curl --silent --max-time 30 --output body --dump-header fields --write-out '%{http_code}' "${@:3}" \
    "http://$(node_address "$1"):$PORT/$2"
}

@test "a form stores its file, through every node" {
  s3 1 forms -X PUT
  random_file value 3000000
  for node in "${NODES[@]}"; do
    # shellcheck disable=SC2016 # The node puts the name there.
    assert_equal 204 "$(post "$node" forms -F 'key=by/${filename}' -F Content-Type=text/odd -F x-amz-meta-colour=red \
      -F "file=@value;filename=$node" -F submit=send)"
    assert_equal 200 "$(s3 1 "forms/by/$node")"
    cmp body value
    assert_equal "text/odd red" "$(field content-type) $(field x-amz-meta-colour)"
  done
  assert_equal 201 "$(post 1 forms -F key=x -F success_action_status=201 -F file=value)"
  assert_matches '<Bucket>forms</Bucket><Key>x</Key>' "$(cat body)"
  assert_equal 303 "$(post 1 forms -F key=x -F success_action_redirect=http://h/done -F file=value)"
  assert_matches '^http://h/done\?bucket=forms&key=x&etag=' "$(field location)"
}

@test "a form that is not whole or not right stores nothing" {
  s3 1 half-forms -X PUT
  random_file value 3000000
  assert_equal 400 "$(post 2 half-forms -F key=x -F x-amz-checksum-crc32=AAAAAA== -F file=@value)"
  assert_equal BadDigest "$(code)"
  {
    printf -- '--b\r\nContent-Disposition: form-data; name="key"\r\n\r\nx\r\n'
    printf -- '--b\r\nContent-Disposition: form-data; name="file"\r\n\r\n'
    cat value
  } >form
  for node in "${NODES[@]}"; do
    assert_equal 400 "$(post "$node" half-forms --data-binary @form -H 'Content-Type: multipart/form-data; boundary=b')"
    assert_equal MalformedPOSTRequest "$(code)"
  done
  refuses NoSuchKey 404 1 half-forms/x
}

posts_from() { [[ $(post 2 sites-forms -F key=x -F file=value -H "Origin: $1") == 204 ]]; }

@test "pages of another site may send forms where AllowedOrigins= has it" {
  s3 1 sites-forms -X PUT
  assert_equal 403 "$(post 2 sites-forms -F key=x -F file=value -H 'Origin: https://elsewhere.example')"
  configure 2 sites '[HTTP]' AllowedOrigins=https://elsewhere.example
  kill -HUP "$(node_pid 2)"
  eventually 10 posts_from https://elsewhere.example
  assert_equal https://elsewhere.example "$(field access-control-allow-origin)"
}

# upload NODE PATH FILE: stores an object as an upload of one part, whose tag is then in `tag`.
upload() {
  local id
  s3 "$1" "$2?uploads" -X POST
  id=$(sed -n 's:.*<UploadId>\(.*\)</UploadId>.*:\1:p' body)
  assert_equal 200 "$(s3 "$1" "$2?partNumber=1&uploadId=$id" --upload-file "$3")"
  tag=$(field etag)
  assert_equal 200 "$(s3 3 "$2?uploadId=$id" --data-binary \
    "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>$tag</ETag></Part></CompleteMultipartUpload>")"
}

@test "an upload of nothing is an empty object" {
  s3 1 empty -X PUT
  : >nothing
  upload 2 empty/x nothing
  assert_equal 200 "$(s3 4 empty/x)"
  cmp body nothing
  assert_equal 200 "$(s3 1 'empty/x?partNumber=1')"
  assert_equal 200 "$(s3 1 empty/x -H 'Range: bytes=-5')"
}

@test "conditions, trailers and resumable uploads mean what they mean without S3" {
  s3 1 alike -X PUT
  echo value >value
  assert_equal 200 "$(s3 1 alike/x -T value -H 'Cache-Control: max-age=9' -H 'Expires: Fri, 01 Jan 2038 00:00:00 GMT')"
  assert_equal 304 "$(s3 2 alike/x -H "If-None-Match: $(field etag)")"
  assert_equal "max-age=9 Fri, 01 Jan 2038 00:00:00 GMT" "$(field cache-control) $(field expires)"
  assert_equal 200 "$(s3 2 alike/x -H 'If-Modified-Since: 0')"
  refuses NotImplemented 501 1 alike/y -T value -H 'Upload-Complete: ?0'
  refuses NotImplemented 501 1 alike/y -T value -H 'Trailer: Content-Digest'
  refuses NoSuchKey 404 1 alike/y
  refuses MethodNotAllowed 405 1 alike/x -X PATCH
  assert_matches GET "$(field allow)"
  assert_matches '<Key>x</Key>' "$(curl --silent "$(url 1 'alike/?delimiter=%2F&prefix=')")"
}

@test "a token that can only add changes no object, and no upload of another token" {
  local id
  s3 1 restic -X PUT
  echo first >first
  echo second >second
  as=adder upload 1 restic/x first
  as=adder refuses PreconditionFailed 412 1 restic/x -T second
  assert_equal 200 "$(as=adder s3 1 restic/y -T second)"
  as=adder refuses PreconditionFailed 412 1 restic/x -X PUT -H 'x-amz-copy-source: restic/y'
  get 2 restic/x | cmp - first
  s3 1 'restic/z?uploads' -X POST
  id=$(sed -n 's:.*<UploadId>\(.*\)</UploadId>.*:\1:p' body)
  as=adder refuses AccessDenied 403 2 "restic/z?partNumber=1&uploadId=$id" -T second
  as=adder refuses AccessDenied 403 2 "restic/z?uploadId=$id" -X DELETE
  assert_equal 204 "$(s3 2 "restic/z?uploadId=$id" -X DELETE)"
}

# bats test_tags=slow
@test "HEAD heeds a range, through every node" {
  local node
  s3 1 heads -X PUT
  printf 0123456789 >digits
  assert_equal 200 "$(s3 1 heads/x --upload-file digits)"
  for node in "${NODES[@]}"; do
    assert_equal 206 "$(s3 "$node" heads/x --head --header 'Range: bytes=2-4')"
    assert_equal 'bytes 2-4/10' "$(field content-range)"
    assert_equal 416 "$(s3 "$node" heads/x --head --header 'Range: bytes=10-')"
  done
}

@test "a plus in the name of what is copied is a blank, unless only the key with the plus is there" {
  s3 1 pluses -X PUT
  echo plus >plus
  echo blank >blank
  s3 1 pluses/a%2Bb --upload-file plus
  assert_equal 200 "$(s3 2 pluses/copy -X PUT --header 'x-amz-copy-source: pluses/a+b')"
  get 3 pluses/copy | cmp - plus
  s3 1 pluses/a%20b --upload-file blank
  assert_equal 200 "$(s3 2 pluses/copy -X PUT --header 'x-amz-copy-source: pluses/a+b')"
  get 3 pluses/copy | cmp - blank
  assert_equal 200 "$(s3 2 pluses/copy -X PUT --header 'x-amz-copy-source: pluses/a%2Bb')"
  get 3 pluses/copy | cmp - plus
}

@test "a control character in one key keeps no other from being deleted" {
  local key
  s3 1 controls -X PUT
  echo value >value
  for key in a%01b c; do assert_equal 200 "$(s3 1 "controls/$key" --upload-file value)"; done
  assert_equal 200 "$(s3 2 'controls?delete' --data-binary \
    '<Delete><Quiet>true</Quiet><Object><Key>a&#1;b</Key></Object><Object><Key>c</Key></Object></Delete>')"
  for key in a%01b c; do assert_equal 404 "$(s3 3 "controls/$key")"; done
}

@test "who wants speed has no MD5 computed, but for clients that state it" {
  random_file value 3000000
  s3 1 fast -X PUT
  configure 1 tag '[S3]' EntityTag=xxh3
  kill -HUP "$(node_pid 1)"
  eventually 10 grep -q 'configuration reloaded' "$CLUSTER/node1.log"
  assert_equal 200 "$(s3 1 fast/x --upload-file value)"
  assert_equal "\"xxh3-$(xxh128sum value | cut -d ' ' -f 1)\"" "$(field etag)"
  refuses BadDigest 400 1 fast/x --upload-file value -H 'Content-MD5: AAAAAAAAAAAAAAAAAAAAAA=='
  upload 1 fast/parts value
  assert_matches '^"xxh3-' "$tag"
  assert_equal 200 "$(s3 4 fast/parts)"
  cmp body value
  assert_matches '^"[0-9a-f]{32}-1"$' "$(field etag)"
  s3 1 fast/x --upload-file value -H "Content-MD5: $(openssl md5 -binary value | base64)"
  assert_equal "\"$(md5sum value | cut -d ' ' -f 1)\"" "$(field etag)"
  # Other tags are no other bytes.
  s3 1 'fast/x?tagging' -X PUT --data-binary \
    '<Tagging><TagSet><Tag><Key>colour</Key><Value>red</Value></Tag></TagSet></Tagging>'
  s3 1 fast/x
  assert_equal "\"$(md5sum value | cut -d ' ' -f 1)\" 1" "$(field etag) $(field x-amz-tagging-count)"
  # The tests share their cluster.
  rm "$CLUSTER/node1.conf.d/tag.conf"
  kill -HUP "$(node_pid 1)"
  eventually 10 tags_by_md5 fast/x value
}

# tags_by_md5 PATH FILE
tags_by_md5() { [[ $(s3 1 "$1" --upload-file "$2") == 200 && $(field etag) == "\"$(md5sum "$2" | cut -d ' ' -f 1)\"" ]]; }

# bats test_tags=slow
@test "uploads are listed by groups and pages, and parts with their checksums" {
  s3 1 pages -X PUT
  for key in a/1 a/2 b/1 c; do s3 1 "pages/$key?uploads" -X POST -H 'x-amz-checksum-algorithm: CRC32'; done
  id=$(sed -n 's:.*<UploadId>\(.*\)</UploadId>.*:\1:p' body)
  s3 2 'pages?uploads&delimiter=%2F&max-uploads=1'
  assert_matches '<NextKeyMarker>a/</NextKeyMarker>.*<IsTruncated>true</IsTruncated>.*<Prefix>a/</Prefix>' "$(cat body)"
  s3 2 'pages?uploads&delimiter=%2F&max-uploads=1&key-marker=a%2F&upload-id-marker='
  assert_matches '<IsTruncated>true</IsTruncated>.*<Prefix>b/</Prefix>' "$(cat body)"
  s3 2 'pages?uploads&delimiter=%2F&max-uploads=1&key-marker=b%2F'
  assert_matches '<IsTruncated>false</IsTruncated>.*<Key>c</Key>' "$(cat body)"
  echo value >value
  assert_equal 200 "$(s3 3 "pages/c?partNumber=1&uploadId=$id" --upload-file value)"
  s3 4 "pages/c?uploadId=$id"
  assert_matches "<ChecksumCRC32>$(crc32 <value)</ChecksumCRC32>" "$(cat body)"
}

# requests OPERATION: how many all nodes have had, from clients and from each other.
requests() {
  for node in "${NODES[@]}"; do metric "$node" "kvnode_requests_total{dialect=\"http\",operation=\"$1\",outcome=\"ok\"}"; done |
    awk '{ sum += $1 } END { print sum + 0 }'
}

has_more_requests() { (($(requests "$1") > $2)); }

has_no_parts() { [[ -z $(find_values -name "*$1*" -size +0) ]]; }

# bats test_tags=only:by-hand
@test "neither the checksums of parts nor their removal take a request each, and a completed upload leaves no part" {
  s3 1 many -X PUT
  s3 1 'many/x?uploads' -X POST -H 'x-amz-checksum-algorithm: CRC32'
  id=$(sed -n 's:.*<UploadId>\(.*\)</UploadId>.*:\1:p' body)
  # More than fit in one message.
  for part in {1..70}; do
    echo "$part" >value
    assert_equal 200 "$(s3 1 "many/x?partNumber=$part&uploadId=$id" --upload-file value)"
  done
  before=$(requests HEAD)
  for node in "${NODES[@]}"; do
    s3 "$node" "many/x?uploadId=$id"
    assert_equal 70 "$(grep -o '<ChecksumCRC32>[^<]*' body | sort -u | wc -l)"
  done
  (($(requests HEAD) - before < 70))
  last="<PartNumber>70</PartNumber><ETag>$(md5sum value | cut -d ' ' -f 1)</ETag><ChecksumCRC32>$(crc32 <value)</ChecksumCRC32>"
  run ! has_no_parts "$id"
  before=$(requests DEL)
  # Through a node that does not own them.
  assert_equal 200 "$(s3 $(($(owner_of many/x) % 4 + 1)) "many/x?uploadId=$id" --data-binary "<CompleteMultipartUpload><Part>$last</Part></CompleteMultipartUpload>")"
  refuses NoSuchUpload 404 3 "many/x?uploadId=$id"
  eventually 20 has_no_parts "$id"
  # The upload's record takes one, unless it lies on the node that was asked. This one shows that they are counted.
  assert_equal 204 "$(s3 "$(owner_of many/x)" many/x -X DELETE)"
  eventually 20 has_more_requests DEL "$before"
  (($(requests DEL) - before <= 3))
}

# uploads BUCKET: how many there are.
uploads() {
  s3 1 "$1?uploads" >status
  grep -o '<UploadId>' body | wc -l
}

has_no_uploads() { (($(uploads "$1") == 0)); }

has_expired() { (($(for node in "${NODES[@]}"; do metric "$node" kvnode_expired_uploads_total; done | paste -sd+) >= $1)); }

# bats test_tags=slow,only:by-hand
@test "an unfinished upload is given up, with its parts, and so is a resumable one" {
  configure all expiry '[S3]' UploadExpiry=1min
  for node in "${NODES[@]}"; do kill -HUP "$(node_pid "$node")"; done
  s3 1 given-up -X PUT
  s3 1 'given-up/x?uploads' -X POST
  id=$(sed -n 's:.*<UploadId>\(.*\)</UploadId>.*:\1:p' body)
  random_file value 300000
  assert_equal 200 "$(s3 1 "given-up/x?partNumber=1&uploadId=$id" --upload-file value)"
  assert_equal 1 "$(uploads given-up)"
  curl --silent --fail --upload-file value -H 'Upload-Complete: ?0' "http://127.0.0.2:$PORT/given-up/y"
  assert_equal 2 "$(find_values -size 300000c | wc -l)"
  eventually 200 has_no_uploads given-up
  refuses NoSuchUpload 404 1 "given-up/x?uploadId=$id"
  eventually 200 grep -q 'given-up/y.*is given up' "$CLUSTER"/node?.log
  has_expired 2
  # Of the parts nothing is left on any disk.
  assert_equal '' "$(find_values -size 300000c)"
}

# bats test_tags=slow
@test "an upload in parts has a minute or more" {
  configure all expiry '[S3]' UploadExpiry=1min
  run "$KVNODE" --config "$CLUSTER/node1.conf" --check-config
  assert_equal 0 "$status"
  configure all expiry '[S3]' UploadExpiry=1s
  run "$KVNODE" --config "$CLUSTER/node1.conf" --check-config
  assert_matches 'UploadExpiry=1s: expected a time span of a minute or more' "$output"
  configure all expiry
}

encrypts() { curl --silent --fail --cacert "$CLUSTER/pem/ours.pem" "https://$(node_address "$1"):$PORT/?health"; }

# bats test_tags=slow,only:clusters
@test "all of it goes over TLS too" {
  mkdir "$CLUSTER/pem"
  if [[ $SETUP == readme ]]; then
    cp "$CLUSTER/node1/authority.pem" "$CLUSTER/pem/ours.pem"
  else
    make_authority ours
    for node in "${NODES[@]}"; do
      make_certificate "$node" ours "IP:$(node_address "$node")"
      use_tls "$node"
    done
    for node in "${NODES[@]}"; do kill -HUP "$(node_pid "$node")"; done
  fi
  for node in "${NODES[@]}"; do eventually 20 encrypts "$node"; done
  random_file value 20000000
  export scheme=https
  assert_equal 200 "$(s3 1 encrypted -X PUT)"
  upload 2 encrypted/parts value
  assert_matches "<Location>https://$(node_address 3):$PORT/encrypted/parts" "$(cat body)"
  use_s3
  export AWS_CA_BUNDLE=$CLUSTER/pem/ours.pem
  aws --endpoint-url "https://$(node_address 4):$PORT" s3 cp --quiet value s3://encrypted/aws
  for key in parts aws; do
    aws --endpoint-url "https://$(node_address 1):$PORT" s3 cp --quiet "s3://encrypted/$key" - | cmp - value
  done
}
