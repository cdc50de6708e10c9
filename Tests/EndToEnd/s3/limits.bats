# What S3's clients can get wrong, or ask too much of, on one node.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/layout

setup() {
  prepare_test_cluster
  rm -rf "$CLUSTER"/node?
  be_patient
  list_copies 1 1 1
  configure 1 quiet '[Node]' AccessLog=no
  cd "$BATS_TEST_TMPDIR" || return
}

teardown() { kill_cluster; }

# s3 PATH CURL-ARGUMENT...: prints the status of an unsigned request; the answer is in `body`.
s3() {
  curl --silent --output body --write-out '%{http_code}' -H 'x-amz-date: 20260101T000000Z' "${@:2}" \
    "http://127.0.0.1:$PORT/$1"
}

@test "no query of botocore's model does anything with a method or target that it does not belong to" {
  start_node 1
  /usr/bin/python3 "$HELPERS/clients/s3_queries.py" 127.0.0.1 "$PORT"
  assert_equal 400 "$(s3 'full/key?cors' -X PUT --data-binary '<CORSConfiguration/>')"
  assert_matches "the query 'cors' has no meaning in a PUT of an object; nothing was done" "$(sed "s/&apos;/'/g" body)"
  assert_equal value "$(get 1 full/key)"
}

@test "a checksum in a query that could be no header is refused" {
  local query
  start_node 1
  for query in content-md5=%FF content-md5=a%09 x-amz-checksum-crc32={%E2%82%AC,%09a} x-amz-checksum-%C5%BFha1=a; do
    assert_equal 400 "$(s3 "bucket/key?$query")"
  done
}

@test "a digest that is left over in a DELETE is about nothing" {
  start_node 1
  assert_equal 200 "$(s3 bucket -X PUT)"
  assert_equal 204 "$(s3 bucket/key -X DELETE -H 'x-amz-checksum-crc32: AAAAAQ==' -H 'Content-MD5;')"
}

@test "with Page=yes and no tokens, a signature proves nothing about a foreign name" {
  configure 1 page '[HTTP]' Page=yes
  start_node 1
  assert_equal 403 "$(curl --silent --output body --write-out '%{http_code}' --aws-sigv4 aws:amz:us-east-1:s3 --user any:any \
    -H 'Host: elsewhere.example' "http://127.0.0.1:$PORT/")"
  assert_matches '<Code>AccessDenied</Code>.*AllowedHosts=' "$(cat body)"
}

@test "with one copy too, an SDK's retry of its own conditional write succeeds" {
  local call=(-X PUT --data-binary new -H 'amz-sdk-invocation-id: first')
  start_node 1
  assert_equal '200 200' "$(s3 bucket -X PUT) $(s3 bucket/lock -X PUT --data-binary old)"
  for _ in 1 2; do assert_equal 200 "$(s3 bucket/lock "${call[@]}" -H "If-Match: $(printf old | md5sum | cut -c 1-32)")"; done
  assert_equal 412 "$(s3 bucket/lock -X PUT --data-binary new -H 'amz-sdk-invocation-id: second' -H 'If-None-Match: *')"
  assert_equal 409 "$(s3 bucket/lock "${call[@]}" --data-binary more -H 'If-None-Match: *')"
}

bucket_names() { grep -o '<Name>[^<]*' body | cut -c 7-; }

@test "ListBuckets has all buckets, also if they fill several pages of the store" {
  local token
  seq -f 'bucket-%056.0f' 7500 >names
  /usr/bin/python3 - "$CLUSTER/node1/values" <<'END'
import hashlib, pathlib, sys
for name in pathlib.Path("names").read_text().split():
    shard = pathlib.Path(sys.argv[1], hashlib.md5(f"\0kvnode/bucket/{name}\n".encode()).hexdigest()[:2])
    shard.mkdir(parents=True, exist_ok=True)
    (shard / f"%00kvnode%2Fbucket%2F{name}").touch()
END
  start_node 1
  eventually 60 curl --silent --fail "http://127.0.0.1:$PORT/?list"
  assert_equal 200 "$(s3 '')"
  bucket_names | cmp - names
  assert_equal 200 "$(s3 '?max-buckets=7499')"
  token=$(sed -n 's:.*<ContinuationToken>\(.*\)</ContinuationToken>.*:\1:p' body)
  assert_equal 200 "$(s3 '' --get --data-urlencode "continuation-token=$token" --data max-buckets=7499)"
  assert_equal "$(tail -n 1 names)" "$(bucket_names)"
}

# unfinished COUNT COMMAND...
unfinished() { /usr/bin/python3 "$HELPERS/clients/s3_unfinished.py" 127.0.0.1 "$PORT" "$@"; }

@test "unfinished documents share one limit, and small requests are served beside them" {
  local document='<Delete><Object><Key>key</Key></Object></Delete>'
  start_node 1
  assert_equal 200 "$(s3 bucket -X PUT)"
  unfinished 200 sh -c "cat /proc/$(node_pid 1)/status >status &&
    curl --silent --fail -o body -H 'x-amz-date: x' --data-binary '$document' http://127.0.0.1:$PORT/bucket?delete" >answers
  assert_equal '100:16 503:184' "$(cat answers)"
  (($(awk '$1 == "VmHWM:" { print int($2 / 1024) }' status) < 200))
  eventually 30 has_metric 1 kvnode_client_memory_bytes 0
  assert_equal 100:1 "$(unfinished 1 true)"
}

@test "DeleteObjects is refused before its document if the client may delete nothing in the bucket" {
  configure 1 access '[Access]' 'Anonymous=read:bucket/ delete:other/'
  start_node 1
  assert_equal 403:1 "$(unfinished 1 true)"
  configure 1 access '[Access]' 'Anonymous=delete:bucket/some/'
  reload_and_wait 1
  assert_equal 100:1 "$(unfinished 1 true)"
}
