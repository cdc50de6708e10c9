# Clients without an access key, browsers, and what scripts send.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/parts
load ../helpers/lib/s3
load ../helpers/lib/setups

setup_file() {
  prepare_cluster closed
  configure all suite '[S3]' Domain=s3.test '[HTTP]' Page=yes
  start_cluster
  give_key writer read,write,delete,list
}

teardown_file() { remove_cluster; }

setup() {
  enter_test
  use_s3
  echo text >value
}

check() { /usr/bin/python3 "$HELPERS/clients/s3_public.py" "$1"; }

use_mc() {
  fetched_client mc
  export MC_HOST_k=http://main:$SECRET@127.0.0.2:$PORT MC_HOST_keyless=http://127.0.0.3:$PORT
}

mc() { "$client" --quiet --config-dir "$PWD/mc" "$@"; }

# signed PATH CURL-ARGUMENT...: the status of a request with signature version 4.
signed() { http --aws-sigv4 aws:amz:us-east-1:s3 --user "main:$SECRET" -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "${@:2}" "$ENDPOINT/$1"; }

# signed_by_version_2 METHOD PATH DATE SECRET CURL-ARGUMENT...
signed_by_version_2() {
  local signature
  signature=$(printf '%s\n\ntext/plain\n%s\n/%s' "$1" "$3" "${2%%\?*}" | openssl sha1 -hmac "$4" -binary | base64)
  http -X "$1" -H "Date: $3" -H 'Content-Type: text/plain' -H "Authorization: AWS main:$signature" "${@:5}" "$ENDPOINT/$2"
}

@test "a policy opens single keys and patterns in every dialect, and a Deny carves a part out" { check patterns; }

@test "a public object's current version is served by its id, and old ones only if the policy says so" { check versions; }

@test "without manage, a policy is refused before it is translated, unless it changes nothing" { check managers; }

@test "a public object shows neither its locks nor its record" { check locks; }

@test "an origin that a rule names may send credentials, but only with a presigned URL" { check credentials; }

@test "a refused deletion names the permission, and an empty versionId adds no marker" { check refusals; }

@test "mc without a key lists, reads, stores and deletes in a public bucket with versioning" {
  use_mc
  mc mb --with-versioning k/keyless
  mc anonymous set public k/keyless
  mc cp value keyless/keyless/value
  assert_matches ' value$' "$(mc ls keyless/keyless)"
  assert_equal text "$(mc cat keyless/keyless/value)"
  mc mv keyless/keyless/value keyless/keyless/moved
  mc rm keyless/keyless/moved
  assert_equal '' "$(mc ls keyless/keyless)"
  mc ready keyless
  # Plain HTTP has its own tags and statuses there too.
  assert_equal 201 "$(http --upload-file value "$(url 3 keyless/plain)")"
  assert_matches '^"xxh3-' "$(field ETag)"
}

# bats test_tags=needs:duckdb
@test "DuckDB without a key reads the files that fit a pattern" {
  fetched_client duckdb
  s3_curl -X PUT -H 'x-amz-acl: public-read' "$ENDPOINT/tables"
  "$client" -c "COPY (FROM range(100)) TO 'table.parquet'"
  for name in a b; do aws --endpoint-url "$ENDPOINT" s3 cp table.parquet "s3://tables/d/$name.parquet"; done
  extension=$(find "${client%/bin/*}" "$USERS_HOME/.duckdb" -name httpfs.duckdb_extension -print -quit 2>/dev/null || true)
  [[ $extension ]] || skip "this DuckDB lacks the extension httpfs"
  unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY
  assert_equal 200 "$("$client" -unsigned -csv -noheader -c "
    LOAD '$extension'; SET s3_endpoint = '127.0.0.3:$PORT'; SET s3_url_style = 'path'; SET s3_use_ssl = false;
    SELECT count(*) FROM 's3://tables/d/*.parquet'")"
}

# bats test_tags=slow,needs:chromium
@test "a browser frames values, shows a PDF, and runs stored scripts only under a bucket's host name" {
  timeout 400 /usr/bin/python3 "$HELPERS/clients/s3_frames.py" frames 3>&-
}

@test "only a PDF, a 304 and a bucket's host name are without the sandbox" {
  s3_curl -X PUT -H 'x-amz-acl: public-read' "$ENDPOINT/sandbox"
  for type in application/pdf 'application/PDF; a=b' text/html application/pdfa 'application/pdf; a=b, text/html'; do
    assert_equal 200 "$(signed sandbox/value --upload-file value -H "Content-Type: $type")"
    assert_equal 200 "$(http "$(url 3 sandbox/value)")"
    echo "$(field Content-Security-Policy) $(field X-Content-Type-Options)"
  done >policies
  assert_equal $' nosniff\n nosniff\nsandbox nosniff\nsandbox nosniff\nsandbox nosniff' "$(<policies)"
  assert_equal '304 ' "$(http -H 'If-None-Match: *' "$(url 3 sandbox/value)") $(field Content-Security-Policy)"
  assert_equal '200 ' "$(http -H 'Host: sandbox.s3.test' "$(url 3 value)") $(field Content-Security-Policy)"
  assert_equal 403 "$(http -H 'Host: sandbox.s3.test' -H 'Kvnode-Relayed-By: node1' "$(url 3 sandbox/value)")"
}

@test "a lifecycle rule of mc that only counts versions keeps the newest" {
  use_mc
  mc mb --with-versioning k/counted
  mc ilm rule add --noncurrent-expire-newer 3 k/counted
  assert_equal '{"NewerNoncurrentVersions":3}' "$(mc ilm rule export k/counted | jq -c '.Rules[0].NoncurrentVersionExpiration')"
  for number in {1..6}; do mc pipe k/counted/value <<<"$number"; done
  has_four() { (($(mc ls --versions k/counted | wc -l) == 4)); }
  eventually 60 has_four
  assert_equal 6 "$(mc cat k/counted/value)"
}

@test "what only MinIO has is refused with the way out, and stores nothing" {
  use_mc
  mc mb --with-versioning k/minio
  run ! mc admin user add k someone long-enough-secret
  assert_matches 'kvctl access-key' "$output"
  run ! mc ilm rule add --expire-days 3 --expire-all-object-versions k/minio
  assert_matches 'use NoncurrentVersionExpiration' "$output"
  run ! mc version enable --excluded-prefixes 'tmp/*' k/minio
  assert_matches 'lifecycle rule' "$output"
  assert_equal 501 "$(signed minio/files.tar --upload-file value -H 'X-Amz-Meta-Snowball-Auto-Extract: true')"
  assert_equal '' "$(mc ls --recursive k/minio)"
  mc cp value k/minio/admin/v3/add-user
  assert_equal text "$(mc cat k/minio/admin/v3/add-user)"
}

@test "a script of curl and openssl signs with version 2, in any time zone" {
  s3_curl -X PUT "$ENDPOINT/older"
  now=$(TZ=XYZ-5:30 date -R)
  assert_equal 200 "$(signed_by_version_2 PUT older/value "$now" "$SECRET" --upload-file value)"
  assert_equal 200 "$(signed_by_version_2 GET older/value "$(date -Ru)" "$SECRET")"
  assert_equal 403 "$(signed_by_version_2 GET older/value "$now" wrong)"
  assert_equal 403 "$(signed_by_version_2 GET older/value "$(date -R -d '1 hour ago')" "$SECRET")"
  # Neither a sub-resource nor a field can be added to what was signed.
  assert_equal 403 "$(signed_by_version_2 GET 'older/value?acl' "$now" "$SECRET")"
  assert_equal 403 "$(signed_by_version_2 PUT 'older/value?x-amz-meta-a=b' "$now" "$SECRET" --upload-file value)"
}

# bats test_tags=needs:s3cmd
@test "s3cmd signs with version 2" {
  older=(s3cmd --signature-v2 --no-ssl --host "127.0.0.2:$PORT" --host-bucket "127.0.0.2:$PORT" --config /dev/null)
  "${older[@]}" mb s3://s3cmd-older
  random_file large 6000000
  "${older[@]}" put --multipart-chunk-size-mb 5 large 's3://s3cmd-older/a large one'
  "${older[@]}" get 's3://s3cmd-older/a large one' copy
  cmp large copy
  assert_matches s3cmd-older "$("${older[@]}" ls)"
  "${older[@]}" rb --recursive s3://s3cmd-older
}

@test "a field in the query of a request that is not presigned is honoured" {
  s3_curl -X PUT -H 'x-amz-bucket-object-lock-enabled: true' "$ENDPOINT/queries"
  assert_equal 200 "$(signed 'queries/source?x-amz-object-lock-legal-hold=ON' --upload-file value)"
  assert_equal '200 ON' "$(signed queries/source) $(field x-amz-object-lock-legal-hold)"
  assert_equal 200 "$(signed 'queries/copy?X-Amz-Copy-Source=queries%2Fsource' -X PUT --data '')"
  assert_equal 400 "$(signed 'queries/copy?X-Amz-Copy-Source=' -X PUT --data '')"
  assert_equal text "$(s3_curl "$ENDPOINT/queries/copy")"
}
