# Temporary access keys from STS, with boto3, the AWS CLI and DuckDB. MinIO must give the same results.

# shellcheck disable=SC2016,SC2153,SC2154 # Backticks of Markdown; support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/s3
load ../helpers/lib/stores
load ../helpers/lib/sessions
load ../helpers/lib/setups

setup_file() {
  prepare_cluster closed
  start_cluster
  give_key reader read
}

teardown_file() { remove_cluster; }

setup() {
  enter_test
  use_s3
  start_killed
  await_cluster
  echo text >value
}

teardown() {
  if [[ ${store-} ]]; then kill "$store"; fi
  kill_started
}

check() { /usr/bin/python3 "$HELPERS/clients/s3_sessions.py" "$1"; }

@test "a catalog's policy confines a temporary key to one table, on another host" { check table; }

@test "presigned URLs and forms work with a temporary key, by both versions of the signature" {
  check links
  check old_links
}

@test "a temporary key has no more than its parent, and never manage" { check parents; }

@test "a session policy distinguishes versions, tags and locks" { check actions; }

@test "expired and altered tokens and other calls get STS's errors, and callers learn who they are" { check refusals; }

@test "a temporary key survives a restart, ends with its parent, and is not revived by the same name and secret" {
  local node session
  s3_curl -X PUT "$ENDPOINT/revoked"
  give_key parent read,write,list
  session=$(assume_role parent "$SECRET-parent")
  kill_node 1
  start_for_test 1
  await_cluster
  for node in "${NODES[@]}"; do assert_equal 200 "$(as_session "$session" "$node" revoked)"; done
  kvctl_of_root access-key revoke parent
  for node in "${NODES[@]}"; do assert_equal 403 "$(as_session "$session" "$node" revoked)"; done
  give_key parent read,write,list
  assert_equal 200 "$(as_session "$(assume_role parent "$SECRET-parent")" 3 revoked)"
  assert_equal 403 "$(as_session "$session" 3 revoked)"
  assert_matches 'its parent is revoked' "$(cat body)"
}

@test "tags in CreateBucket need their own action" {
  local session tags='<CreateBucketConfiguration><Tags><Tag><Key>a</Key><Value>b</Value></Tag></Tags></CreateBucketConfiguration>'
  session=$(assume_role main "$SECRET" 'Policy={"Statement":{"Effect":"Allow","Action":"s3:CreateBucket","Resource":"*"}}')
  assert_equal 403 "$(as_session "$session" 3 tagged -X PUT --data "$tags")"
  assert_matches 'does not allow s3:TagResource on arn:aws:s3:::tagged' "$(cat body)"
  assert_equal 200 "$(as_session "$session" 3 tagged -X PUT)"
}

@test "a temporary key ends with its parent's last day" {
  kvctl_of_root access-key new brief --allow read --until "$(date --utc --date '+10 min' +%F)" --secret-file - <<<"$SECRET-brief"
  assume_role brief "$SECRET-brief" DurationSeconds=43200 >session
  (($(date --date "$(element Expiration)" +%s) <= $(date --utc --date "$(date --utc --date '+10 min' +%F) + 1 day" +%s)))
}

@test "logs and versions name the parent and the session, and undo of the parent covers the session" {
  local session since
  s3_curl -X PUT "$ENDPOINT/undone"
  kvctl_of_root rule set undone/ --keep 1d
  for key in changed deleted; do ask_as_main 1 "undone/$key" -X PUT --data good; done
  give_key catalog read,write,delete
  since=$(date --utc --date '-1 min' +%FT%TZ)
  session=$(assume_role catalog "$SECRET-catalog" RoleSessionName=job-7)
  assert_equal 200 "$(as_session "$session" 3 undone/changed -X PUT --data bad)"
  assert_equal 204 "$(as_session "$session" 3 undone/deleted -X DELETE)"
  assert_equal 403 "$(as_session "$session" 3 undone)"
  eventually 30 grep -E ' session=job-7 token=catalog .*refused: .*lacks list' "$CLUSTER/node3.log"
  eventually 30 grep -E " session=job-7 token=catalog .*issued the temporary key ${session%% *} " "$CLUSTER/node2.log"
  writers() { kvctl_of_root versions -r undone/ "$@" | awk '{ print $5 }' | xargs; }
  assert_equal 'catalog main catalog main' "$(writers)"
  assert_equal 'catalog/job-7 main catalog main' "$(writers --sessions)"
  kvctl_of_root rule set undone/ --public
  assert_matches session=catalog/job-7 "$(ask_as_main 3 undone/changed --head)"
  curl --silent --fail --head --output public "$(url 3 undone/changed)"
  assert_equal 0 "$(grep -c catalog public)"
  kvctl_of_root undo undone/ --token catalog --since "$since" --yes
  assert_equal goodgood "$(ask_as_main 1 'undone/{changed,deleted}')"
}

@test "the manual's example gives a job one prefix" {
  s3_curl -X PUT "$ENDPOINT/lake"
  example docs/temporary-keys.md 'Any S3 access key can'
  assert_equal text "$(ask_as_main 1 lake/orders/value)"
}

# use_profile: the profiles of the manual, for ENDPOINT and the key in the environment. Debian's AWS CLI cannot send STS calls
# anywhere but to AWS, so this uses a newer one.
use_profile() {
  fetched_client awscli
  snippet docs/temporary-keys.md 'With a `role_arn`' |
    sed "s|http://any-node:7776|$ENDPOINT|; s|= catalog$|= $AWS_ACCESS_KEY_ID|; s|= kvnode_.*|= $AWS_SECRET_ACCESS_KEY|" >config
  aws() { env -u AWS_ACCESS_KEY_ID -u AWS_SECRET_ACCESS_KEY AWS_CONFIG_FILE=config PYTHONPATH="$client" /usr/bin/python3 -m awscli --profile job "$@"; }
}

copies_with_profile() {
  use_profile
  aws s3 mb s3://profile
  aws s3 cp value s3://profile/value
  assert_equal text "$(aws s3 cp s3://profile/value -)"
  assert_matches '"SessionToken"' "$(cat .aws/cli/cache/*.json)"
}

queries_with_duckdb() {
  local extension id secret token
  fetched_client duckdb
  extension=$(find "${client%/bin/*}" "$USERS_HOME/.duckdb" -name httpfs.duckdb_extension -print -quit 2>/dev/null || true)
  [[ $extension ]] || skip "this DuckDB lacks the extension httpfs"
  read -r id secret token < <(check tools)
  unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY
  query() {
    "$client" -unsigned -csv -noheader -c "LOAD '$extension';
      CREATE SECRET (TYPE s3, KEY_ID '$id', SECRET '$secret', SESSION_TOKEN '$token', ENDPOINT '${ENDPOINT#*//}',
        URL_STYLE 'path', USE_SSL false); $1" 2>&1
  }
  assert_matches '100$' "$(query "COPY (FROM range(100)) TO 's3://tools/t/a.parquet'; SELECT count(*) FROM 's3://tools/t/*.parquet'")"
  assert_matches 403 "$(query "COPY (FROM range(100)) TO 's3://tools/t2/a.parquet'")"
}

# bats test_tags=slow,needs:awscli
@test "the AWS CLI assumes the role of its profile" {
  copies_with_profile
  assert_matches assumed-role/main/ "$(aws sts get-caller-identity)"
}

# bats test_tags=needs:duckdb
@test "DuckDB writes and queries a table with a session token" { queries_with_duckdb; }

# bats test_tags=slow,needs:minio,needs:awscli,needs:duckdb
@test "MinIO gives the same results for the same calls" {
  run_minio
  export ENDPOINT=$SOURCE AWS_ACCESS_KEY_ID=$OLD_KEY AWS_SECRET_ACCESS_KEY=$OLD_SECRET
  check table
  check links
  copies_with_profile
  queries_with_duckdb
}
