# What S3's clients can get wrong, or ask too much of.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/s3
load ../helpers/lib/setups

setup_file() {
  prepare_cluster open
  configure all quiet '[Node]' AccessLog=no
  start_cluster
  curl --silent --fail -H 'x-amz-date: 20260101T000000Z' -X PUT "$(url 1 bucket)"
}

teardown_file() { remove_cluster; }

setup() { enter_test; }

teardown() { if [[ -s $CLUSTER/node1.conf.d/test.conf ]]; then reconfigure; fi; }

# reconfigure [LINE...]: of node 1, until the test ends.
reconfigure() {
  configure 1 test "$@"
  if (($# == 0)); then rm "$CLUSTER/node1.conf.d/test.conf"; fi
  reload_and_wait 1
}

# s3 PATH CURL-ARGUMENT...: prints the status of an unsigned request; the answer is in `body`.
s3() {
  curl --silent --output body --write-out '%{http_code}' -H 'x-amz-date: 20260101T000000Z' "${@:2}" \
    "http://127.0.0.1:$PORT/$1"
}

@test "no query of botocore's model does anything with a method or target that it does not belong to" {
  /usr/bin/python3 "$HELPERS/clients/s3_queries.py" 127.0.0.1 "$PORT"
  assert_equal 400 "$(s3 'full/key?cors' -X PUT --data-binary '<CORSConfiguration/>')"
  assert_matches "the query 'cors' has no meaning in a PUT of an object; nothing was done" "$(sed "s/&apos;/'/g" body)"
  assert_equal value "$(get 1 full/key)"
}

@test "a checksum in a query that could be no header is refused" {
  local query
  for query in content-md5=%FF content-md5=a%09 x-amz-checksum-crc32={%E2%82%AC,%09a} x-amz-checksum-%C5%BFha1=a; do
    assert_equal 400 "$(s3 "bucket/key?$query")"
  done
}

@test "a digest that is left over in a DELETE is about nothing" {
  assert_equal 204 "$(s3 bucket/key -X DELETE -H 'x-amz-checksum-crc32: AAAAAQ==' -H 'Content-MD5;')"
}

# bats test_tags=only:by-hand
@test "with Page=yes and no tokens, a signature proves nothing about a foreign name" {
  reconfigure '[HTTP]' Page=yes
  assert_equal 403 "$(curl --silent --output body --write-out '%{http_code}' --aws-sigv4 aws:amz:us-east-1:s3 --user any:any \
    -H 'Host: elsewhere.example' "http://127.0.0.1:$PORT/")"
  assert_matches '<Code>AccessDenied</Code>.*AllowedHosts=' "$(cat body)"
}

@test "an SDK's retry of its own conditional write succeeds" {
  local call=(-X PUT --data-binary new -H 'amz-sdk-invocation-id: first')
  assert_equal 200 "$(s3 bucket/lock -X PUT --data-binary old)"
  for _ in 1 2; do assert_equal 200 "$(s3 bucket/lock "${call[@]}" -H "If-Match: $(printf old | md5sum | cut -c 1-32)")"; done
  assert_equal 412 "$(s3 bucket/lock -X PUT --data-binary new -H 'amz-sdk-invocation-id: second' -H 'If-None-Match: *')"
  assert_equal 409 "$(s3 bucket/lock "${call[@]}" --data-binary more -H 'If-None-Match: *')"
}

# unfinished COUNT COMMAND...
unfinished() { /usr/bin/python3 "$HELPERS/clients/s3_unfinished.py" 127.0.0.1 "$PORT" "$@"; }

@test "unfinished documents share one limit, and small requests are served beside them" {
  local document='<Delete><Object><Key>key</Key></Object></Delete>'
  unfinished 200 sh -c "cat /proc/$(node_pid 1)/status >status &&
    curl --silent --fail -o body -H 'x-amz-date: x' --data-binary '$document' http://127.0.0.1:$PORT/bucket?delete" >answers
  assert_equal '100:16 503:184' "$(cat answers)"
  (($(awk '$1 == "VmHWM:" { print int($2 / 1024) }' status) < 200))
  # The admin port of the README's cluster asks local clients for a key too.
  (show_key && eventually 30 has_metric 1 kvnode_client_memory_bytes 0)
  assert_equal 100:1 "$(unfinished 1 true)"
}

@test "DeleteObjects is refused before its document if the client may delete nothing in the bucket" {
  reconfigure '[Access]' 'Anonymous=read:bucket/ delete:other/' AllowedPeers=127.0.0.0/8
  assert_equal 403:1 "$(unfinished 1 true)"
  reconfigure '[Access]' 'Anonymous=delete:bucket/some/' AllowedPeers=127.0.0.0/8
  assert_equal 100:1 "$(unfinished 1 true)"
}

# list_buckets CURL-ARGUMENT...: a cluster with keys lists its buckets only for a signed request.
list_buckets() { s3_curl --output body --get "$@" "$(url 1 '')"; }

bucket_names() { grep -o '<Name>[^<]*' body | cut -c 7-; }

# bats test_tags=slow
@test "ListBuckets has all buckets, also if they fill several pages of the store" {
  local token most
  list_buckets
  { bucket_names && seq -f 'bucket-%056.0f' 7500; } | LC_ALL=C sort >names
  most=$(($(wc -l <names) - 1))
  sed -n "s|^bucket-.*|url = $(url 1 '\0')|p" names |
    curl --no-progress-meter --fail --fail-early --parallel --parallel-max 16 -H 'x-amz-date: 20260101T000000Z' -X PUT --config -
  list_buckets
  bucket_names | cmp - names
  list_buckets --data "max-buckets=$most"
  token=$(sed -n 's:.*<ContinuationToken>\(.*\)</ContinuationToken>.*:\1:p' body)
  list_buckets --data-urlencode "continuation-token=$token" --data "max-buckets=$most"
  assert_equal "$(tail -n 1 names)" "$(bucket_names)"
}
