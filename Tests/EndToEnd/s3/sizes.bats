# Prefixes with a quota, in every dialect: what counts, what is refused, who may change it, and what the administrator sees.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/parts
load ../helpers/lib/uploads
load ../helpers/lib/s3
load ../helpers/lib/setups

MIB=$((1 << 20))

setup() {
  enter_test
  prepare_cluster mixed
  start_cluster
  eventually 60 kvctl bucket new bucket
  random_file mib "$MIB"
}

teardown() { remove_cluster; }

# used [N]: what that host reports of the bucket.
used() { ask_as_main "${1:-1}" '?rules' | jq '.rules[] | select(.prefix == "bucket/" and .kind == "size" and .incomplete != 1).used'; }

uses() { [[ $(used "${2-}") == "$1" ]]; }

store() { http --upload-file "${3:-mib}" "${@:4}" "$(url "$1" "bucket/$2")" || true; }

@test "a full prefix refuses writes before their first byte in every dialect, and takes them again after a deletion" {
  local words='no free space for .* more: bucket/ uses 2.0 MiB of its quota of 2.5 MiB; delete '
  assert_equal 201 "$(store 1 before)"
  assert_equal 'bucket/: quota 2.5 MiB' "$(kvctl rule set bucket/ --quota 2.5M)"
  put 2 bucket/after mib
  gives 3 bucket/after mib
  assert_equal '507 0' "$(store 3 new mib -H 'Expect: 100-continue' --expect100-timeout 200 --write-out '%{http_code} %{size_upload}')"
  assert_matches "PUT bucket/new: $words" "$(cat body)"
  assert_matches "^ERROR: PUT bucket/new: $words" "$(put 4 bucket/new mib "$MIB")"
  assert_equal 403 "$(s3 1 bucket/new --upload-file mib)"
  assert_matches "<Code>QuotaExceeded</Code>.*$words" "$(cat body)"
  assert_equal QuotaExceeded "$(outcome 2 bucket/new -X PUT -H 'x-amz-copy-source: /bucket/before')"
  assert_equal QuotaExceeded "$(outcome 3 bucket --form key=new --form file=@mib)"
  assert_matches '^ERROR: .* of its quota of 2.5 MiB' "$(put 4 bucket/new mib)"
  assert_equal 507 "$(store 1 new - <mib)"
  assert_equal 507 "$(store 2 new mib -H 'Upload-Complete: ?0' -H 'Upload-Length: 999999999999999')"
  run ! kvctl put bucket/new mib
  assert_matches "$words" "$output"
  assert_equal 404 "$(http "$(url 1 bucket/new)")"
  assert_equal $((2 * MIB)) "$(used)"

  kvctl put beside mib
  kvctl put bucket/before mib
  assert_equal bucket/before "$(put 2 bucket/before mib "$MIB")"
  assert_equal 200 "$(s3 3 bucket/before --upload-file mib)"
  gives 4 bucket/before mib
  del 1 bucket/after
  eventually 60 uses "$MIB"
  assert_equal 201 "$(store 2 new)"
}

@test "old versions and unfinished uploads count, also after all hosts were killed; an undo says what it needs" {
  kvctl rule set bucket/ --quota 4M --keep 1d
  kvctl put bucket/key mib
  local since
  since=$(date -u +%FT%T.%3NZ)
  echo ransom | kvctl put bucket/key
  begin_upload large mib
  assert_equal 201 "$(store 2 resumed mib -H 'Upload-Complete: ?0')"
  eventually 60 uses $((3 * MIB + 3 * 4096))
  kill_cluster
  start_cluster
  eventually 60 uses $((3 * MIB + 3 * 4096)) 3
  assert_equal QuotaExceeded "$(outcome 3 "bucket/large?partNumber=2&uploadId=$upload" --upload-file mib)"
  assert_equal 'done' "$(complete 1 large)"
  eventually 60 uses $((3 * MIB + 2 * 4096))

  run -1 kvctl undo bucket/key --since "$since" --yes
  assert_matches '1.0 MiB are to be stored, .* first run kvctl rule set bucket/ --quota 5M; nothing was changed' "$output"
  kvctl rule set bucket/ --quota 5M
  kvctl undo bucket/key --since "$since" --yes
  gives 2 bucket/key mib
  kvctl rule set bucket/ --quota 4K
  kvctl del bucket/key
}

versions() { ask_as_main 1 'bucket/?list&versions' | jq -c .versions; }

uses_its_versions() { uses "$(versions | jq 'map([.size // 0, 4096] | max) | add // 0')"; }

@test "every version counts once after delete markers and other versions are removed" {
  local step
  assert_equal 200 "$(s3 1 'bucket?versioning=' -X PUT --data '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>')"
  kvctl rule set bucket/ --quota 100M
  # A number removes the version at that position, where 0 is the current one.
  for step in put delete 0 put put 0 delete put 0 1 0; do
    case $step in
      put) kvctl put bucket/key mib ;;
      delete) kvctl del bucket/key ;;
      *) kvctl del bucket/key --version "$(versions | jq -r ".[$step].version")" ;;
    esac
    if [[ $step == 0 ]]; then eventually 30 uses_its_versions; fi
  done
  assert_equal "$MIB" "$(used)"
}

@test "the status and the metrics name a prefix at 90 %, and only the administrator changes its size" {
  KVNODE_CONFIG=$CLUSTER/node1.conf EXAMPLE_PROGRAMS=${KVCTL%/*} example docs/sizes.md 'Give a bucket'
  for size in 0 500 1TB -1G 9999999T ''; do
    run -64 kvctl rule set bucket/ "--quota=$size"
    assert_matches --quota "$output"
  done
  kvctl put bucket/key mib
  kvctl rule set bucket/ --quota 1.12M
  eventually 60 uses "$MIB"
  [[ $(kvctl status) != *bucket/* ]]
  run -0 kvctl rule set bucket/ --quota 1.11M
  assert_matches 'warning: bucket/ uses 1.0 MiB of its quota of 1.1 MiB' "$output"
  eventually 60 kvctl status
  assert_matches 'note: 90 % of a quota or more is used: bucket/ uses 1.0 MiB' "$(kvctl status)"
  assert_matches 'bucket/ +quota 1.1 MiB, 1.0 MiB used' "$(kvctl rule list)"
  show_key
  assert_metric 1 'kvnode_prefix_used_bytes{prefix="bucket/"}' "$MIB"
  assert_metric 1 'kvnode_prefix_size_bytes{prefix="team/"}' $((1 << 40))

  give_key application all:bucket/
  configure all closed '[Access]' Anonymous=none
  reload_and_wait 1
  for request in 'PUT &size=1T' 'DELETE &kind=size' 'DELETE '; do
    assert_equal 403 "$(http --user "application:$SECRET-application" -X "${request% *}" "$(url 1 "?rules&prefix=bucket/${request#* }")")"
    assert_matches 'a quota needs manage for all keys' "$(cat body)"
  done
  assert_equal 200 "$(http --user "application:$SECRET-application" -X PUT "$(url 1 '?rules&prefix=bucket/&public')")"
  export KVNODE_TOKEN_FILE=root.token
  kvctl rule remove bucket/ --quota
  kvctl put bucket/other mib
}

# fill WRITER: stores values through one of three hosts, or through the first if that is down, until one is refused.
fill() {
  local number node=$(($1 % 3 + 1))
  mkdir "writer$1" && cd "writer$1" || return
  for number in {1..200}; do
    case $(store "$node" "$1-$number" ../mib) in
      507) return ;;
      201) ;;
      *) node=1 ;;
    esac
  done
  return 1
}

has_values() { (($(copies_of 'bucket%2F*' | wc -l) >= $1 * COPIES)); }

uses_its_files() { uses $(($(copies_of 'bucket%2F*' | wc -l) * MIB / COPIES)) "$1"; }

# bats test_tags=only:readme
@test "eight writers through three hosts, one of which is killed, exceed the size by no more than other hosts receive" {
  local writer writers=()
  kvctl rule set bucket/ --quota 60M
  for writer in {1..8}; do
    fill "$writer" 3>&- &
    writers+=($!)
  done
  eventually 60 has_values 10
  kill_node 3
  for writer in "${writers[@]}"; do wait "$writer"; done
  kvctl rule set bucket/ --quota 61M
  start_node 3
  kvctl status --wait
  for node in "${HOSTS[@]}"; do eventually 60 uses_its_files "$node"; done
  echo "used: $(used)"
  # A write that is stored counts twice until it is answered, so the others may be refused a little early.
  (($(used) >= 53 * MIB && $(used) <= 66 * MIB))
}

# replace_and_add N: through that host, stores valueN at bucket/key and at a new key, and notes the outcomes.
replace_and_add() {
  outcome "$1" bucket/key --upload-file "../value$1" >>../replaced
  outcome "$1" "bucket/new$1" --upload-file "../value$1" >>../added
}

# bats test_tags=slow,only:readme
@test "two S3 clients replace one value of a full prefix while a disk with it fails, and neither can add a key" {
  local node
  kvctl rule set bucket/ --quota 2.5M
  kvctl put bucket/key mib
  kvctl put bucket/other mib
  for node in 1 2; do
    random_file "value$node" "$MIB"
    start_writer "$node" replace_and_add "$node"
  done
  eventually 60 test -s added
  fail_disk_of bucket/key
  stop_writers
  sort replaced | uniq -c
  assert_equal '' "$(grep -vxE '200|InternalError|ServiceUnavailable|SlowDown' replaced)"
  assert_equal QuotaExceeded "$(sort -u added)"
  gives 3 bucket/key value1 || gives 3 bucket/key value2
  assert_equal 200 "$(s3 4 bucket/key --upload-file mib)"
  for node in "${HOSTS[@]}"; do eventually 60 uses $((2 * MIB)) "$node"; done
}

# bats test_tags=slow
@test "the AWS CLI, rclone and kvctl fill a prefix in parts, and report its size" {
  use_s3
  random_file large $((100 * MIB))
  kvctl rule set bucket/ --quota 250M
  aws --endpoint-url "$ENDPOINT" s3 cp --no-progress large s3://bucket/first
  # Only kvctl reads this setting, and therefore chooses resumable uploads.
  configure 1 split '[Cluster]' SplitAbove=64M
  kvctl put bucket/second large
  run ! aws --endpoint-url "$ENDPOINT" s3 cp large s3://bucket/third
  assert_matches 'QuotaExceeded.*of its quota of 250 MiB' "$output"
  run ! rclone copyto large :s3:bucket/third --s3-endpoint "$ENDPOINT" --s3-env-auth --s3-provider Other --retries 1
  assert_matches 'QuotaExceeded.*of its quota of 250 MiB' "$output"
  run ! kvctl put bucket/third large
  assert_matches 'of its quota of 250 MiB' "$output"
  kvctl put bucket/second large
  gives 3 bucket/second large
}
