# What applications expect of S3's answers beyond the usual.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/parts
load ../helpers/lib/s3
load ../helpers/lib/setups

setup_file() {
  prepare_cluster closed
  configure all suite '[Cluster]' SplitAbove=64M '[Access]' 'Anonymous=read:public/ read:minio/health/ready'
  configure 2 page '[HTTP]' Page=yes
  if [[ $SETUP != lone ]]; then configure 3 region '[S3]' Region=here '[HTTP]' Page=yes AllowedHosts=known.example; fi
  start_cluster
  give_key other all
  give_key adder 'read,list,create:restic/ delete:restic/locks/'
  give_key below 'write:making-buckets/own/ write:not-made/own/'
}

teardown_file() { remove_cluster; }

setup() {
  enter_test
  use_s3
}

check() { WITH_REGION=http://127.0.0.3:$PORT /usr/bin/python3 "$HELPERS/clients/s3_answers.py" "$1"; }

@test "errors have the details that AWS adds" { check details; }

@test "part 1 of an object in one piece is a range, with the object's checksum" { check first_part; }

# bats test_tags=only:clusters
@test "a bucket that exists is the own of every key that may write there, and any region will do unless Region= is set" {
  check making_buckets
}

@test "a host that has just used a bucket stores nothing in it once another host has deleted it" { check deleted_buckets; }

@test "deleting a setting that is not there succeeds, and so does asking for what is so already" { check settings; }

@test "names in a presigned URL count in any case" { check any_case; }

@test "an SDK's retry of its own conditional write succeeds, and another call's does not" { check retries; }

# bats test_tags=slow
@test "so does the retry of a value that is stored in parts" { check large_retries; }

# signed N PATH CURL-ARGUMENT...: prints the status.
signed() {
  http --aws-sigv4 aws:amz:us-east-1:s3 --user "main:$SECRET" -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "${@:3}" "$(url "$1" "$2")"
}

# create_tagged BUCKET TAGS
create_tagged() { signed 1 "$1" -X PUT --data "<CreateBucketConfiguration><Tags>$2</Tags></CreateBucketConfiguration>"; }

@test "a new bucket gets the tags of CreateBucket, an existing one keeps its own, and invalid tags create nothing" {
  local tag='<Tag><Key>team</Key><Value>a</Value></Tag>'
  assert_equal 200 "$(create_tagged tagged "$tag")"
  assert_equal 200 "$(create_tagged tagged "${tag/team/other}")"
  assert_equal 200 "$(signed 2 'tagged?tagging=')"
  assert_matches "<TagSet>$tag</TagSet>" "$(cat body)"
  assert_equal 400 "$(create_tagged mistagged "$tag$tag")"
  assert_matches '<Code>InvalidTag</Code>' "$(cat body)"
  assert_equal 404 "$(signed 2 'mistagged?location=')"
}

@test "a listener for events is refused, and an object's URL may still have a parameter of that name" {
  assert_equal 200 "$(signed 1 watched -X PUT)"
  assert_equal 200 "$(signed 1 watched/key -X PUT --data value)"
  assert_equal 501 "$(signed 1 'watched?events=s3%3AObjectCreated%3A%2A&ping=10&prefix=&suffix=')"
  assert_equal 501 "$(signed 1 '?events=s3%3ABucketCreated%3A%2A&ping=10')"
  assert_equal 200 "$(signed 1 'watched/key?events=1')"
}

# header_of_public NAME CURL-ARGUMENT...: that header of the response to a client without an access key.
header_of_public() { curl --disable --silent --output body --write-out "%header{$1}" "${@:2}" "$(url 1 public/varying)"; }

@test "responses that depend on the user agent say so to caches" {
  local agent tag
  assert_equal 200 "$(signed 1 public -X PUT)"
  assert_equal 200 "$(signed 1 public/varying -X PUT --data value)"
  [[ $(header_of_public etag) != "$(header_of_public etag --user-agent duckdb/v1.5.1)" ]]
  for agent in curl/8 duckdb/v1.5.1 'MinIO (linux; amd64) minio-go/v7'; do
    tag=$(header_of_public etag --user-agent "$agent")
    assert_equal User-Agent "$(header_of_public vary --user-agent "$agent")"
    assert_equal User-Agent "$(header_of_public vary --user-agent "$agent" --head)"
    assert_equal User-Agent "$(header_of_public vary --user-agent "$agent" -H "If-None-Match: $tag")"
    assert_equal '' "$(header_of_public vary --user-agent "$agent" -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD')"
  done
}

@test "a wrong signature is not answered with a cookie that it names as signed" {
  assert_equal 403 "$(signed 2 public/key --user main:wrong -H 'Cookie: session=hidden')"
  assert_matches '<StringToSign>' "$(cat body)"
  run -1 grep hidden body
}

# bats test_tags=only:clusters
@test "with Page=yes a key passes under any name, and the rights of a machine do not" {
  local form host=(-H 'Host: s3.elsewhere.example')
  assert_equal 200 "$(signed 2 public -X PUT "${host[@]}")"
  assert_equal 200 "$(signed 2 public/key -X PUT --data-binary value "${host[@]}")"
  assert_equal 403 "$(signed 2 public/key --user main:wrong "${host[@]}")"
  assert_equal 200 "$(http -H 'x-amz-date: 20260101T000000Z' "$(url 2 public/key)")"
  assert_equal 403 "$(http -H 'x-amz-date: 20260101T000000Z' "${host[@]}" "$(url 2 public/key)")"
  assert_matches '<Code>AccessDenied</Code>.*AllowedHosts=' "$(cat body)"
  assert_equal 204 "$(http --user "main:$SECRET" -F key=form -F file=value "${host[@]}" "$(url 2 public)")"
  assert_equal 403 "$(http -F key=form -F file=value "${host[@]}" "$(url 2 public)")"
  assert_matches 'AllowedHosts=' "$(cat body)"
  mapfile -t form < <(check form_fields)
  assert_equal 204 "$(http "${form[@]}" -F file=value "${host[@]}" "$(url 2 form-fields)")"
  assert_equal 204 "$(http -X OPTIONS -H 'Access-Control-Request-Method: PUT' "${host[@]}" "$(url 2 public/key)")"
  assert_equal 403 "$(http -X OPTIONS "${host[@]}" "$(url 2 public/key)")"
  # The same with a list of names.
  assert_equal 200 "$(signed 3 public/key "${host[@]}")"
  assert_equal 403 "$(signed 3 public/key --user stranger:any "${host[@]}")"
  assert_equal 403 "$(http "${host[@]}" "$(url 3 public/key)")"
  assert_matches '^the host .*AllowedHosts=' "$(cat body)"
  assert_equal 200 "$(http -H 'Host: known.example' "$(url 3 public/key)")"
}

@test "MinIO's paths for health answer without a token, and a value there is served to a client that may read it" {
  local probe
  for probe in live ready cluster 'cluster/read?distributed=true'; do
    assert_equal '200 ok' "$(http "$(url 1 "minio/health/$probe")") $(cat body)"
  done
  # As mc asks. A signed request means the object.
  assert_equal 200 "$(http -H "x-amz-content-sha256: $(sha256sum </dev/null | cut -c 1-64)" "$(url 1 minio/health/cluster)")"
  assert_equal 404 "$(signed 1 minio/health/cluster)"
  assert_equal 200 "$(http --head "$(url 1 minio/health/live)")"
  assert_equal 200 "$(http --user "main:$SECRET" "$(url 1 minio/health/live)")"
  assert_equal 401 "$(http "$(url 1 minio/health/other)")"
  assert_equal 401 "$(http "$(url 1 'minio/health/cluster?maintenance=true')")"
  assert_equal 401 "$(http -X DELETE "$(url 1 minio/health/live)")"
  assert_equal 201 "$(http --user "main:$SECRET" -X PUT --data-binary value "$(url 1 minio/health/live)")"
  assert_equal '200 value' "$(http --user "main:$SECRET" "$(url 4 minio/health/live)") $(cat body)"
  assert_equal '200 ok' "$(http "$(url 4 minio/health/live)") $(cat body)"
}

# bats test_tags=only:readme
@test "a probe does not depend on the hosts of its key" {
  echo value >value
  assert_equal 201 "$(http --user "main:$SECRET" -T value "$(url 1 minio/health/ready)")"
  is_value() { curl --silent "$(url 1 minio/health/ready)" | cmp - value; }
  eventually 60 is_value
  for node in 2 3 4; do kill -STOP "$(node_pid "$node")"; done
  assert_equal '200 ok' "$(http --max-time 30 "$(url 1 minio/health/ready)") $(cat body)"
  for node in 2 3 4; do kill_node "$node"; done
  assert_equal '200 ok' "$(http "$(url 1 minio/health/ready)") $(cat body)"
  assert_equal 503 "$(http --user "main:$SECRET" "$(url 1 minio/health/ready)")"
}
