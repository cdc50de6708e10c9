# S3's versioning and Object Lock, with real clients.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/s3
load ../helpers/lib/setups

setup_file() {
  prepare_cluster closed
  configure all suite '[Cluster]' SplitAbove=64M
  start_cluster
  give_key writer read,write,delete,list
  give_key purger purge
}

teardown_file() { remove_cluster; }

setup() {
  enter_test
  use_s3
  start_killed
  echo text >value
}

teardown() {
  if [[ -e data/postmaster.pid ]]; then kill -QUIT "$(head -n 1 data/postmaster.pid)"; fi
  kill_started
}

check() { /usr/bin/python3 "$HELPERS/clients/s3_versions.py" "$1"; }

# plain PATH CURL-ARGUMENT...: plain HTTP, with the key that may do everything.
plain() { curl --silent --user "main:$SECRET" "${@:2}" "$(url 4 "$1")"; }

# s3 PATH CURL-ARGUMENT...: prints the status, and leaves the answer in `body`.
s3() {
  curl --silent --aws-sigv4 aws:amz:us-east-1:s3 --user "main:$SECRET" -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' \
    --output body --write-out '%{http_code}' "${@:2}" "$ENDPOINT/$1"
}

create_with_locks() { s3 "$1" -X PUT -H 'x-amz-bucket-object-lock-enabled: true'; }

enable_versioning() {
  s3 "$1?versioning=" -X PUT --data '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>'
}

rules() { plain '?rules' | jq -r --arg prefix "$1" '.rules[] | select(.prefix == $prefix) | .text'; }

# history KEY: the ids of its versions, newest first.
history() { plain "$1?versions" | jq -r '.versions[].version'; }

has_versions() { (($(history "$1" | wc -l) == $2)); }

@test "every write names its version, which can be read and copied by its id" { check named_versions; }

@test "a delete marker is 404 or 405, and its removal brings the object back" { check markers; }

@test "tags belong to a version, and make none" { check tags; }

@test "the checksums of parts make room for the record of a version" { check much_metadata; }

@test "a version is removed only if it has the ETag that is stated" { check conditional_removal; }

@test "a key that is too long for versions gets KeyTooLongError, also with a digest" {
  local key md5
  key=long/$(printf 'x%.0s' $(seq 990)) md5=$(openssl md5 -binary value | base64)
  assert_equal 200 "$(s3 long -X PUT)"
  assert_equal 200 "$(enable_versioning long)"
  assert_equal 400 "$(s3 "$key" --upload-file value -H "Content-MD5: $md5")"
  grep '<Code>KeyTooLongError</Code>' body
  assert_equal 400 "$(s3 "$key" -X DELETE)"
  grep '<Code>KeyTooLongError</Code>' body
}

# bats test_tags=slow
@test "a value in parts is a version like any other" { check split_values; }

@test "a version is tagged and copied by its id while it is replaced" { check moving_versions; }

@test "versions are listed in pages of any size, also while the client removes them" { check paging; }

@test "one request removes many versions of one key" { check many_deletions; }

@test "only purge removes a version, lifts a hold or bypasses governance" { check permissions; }

@test "a public bucket opens neither old versions nor locks" { check public_rules; }

@test "a PUT, a copy, an upload in parts and a form lock what they store" { check locked_writes; }

@test "only manage creates a bucket with locks where other dialects have values or a keep rule" {
  plain filled/a --fail -X PUT -d x
  plain '?rules&prefix=kept/a&keep=1d' --fail -X PUT
  check locks_over_values
}

@test "a repeated completion does not name a later copy of its object" { check completion_after_copy; }

@test "a version can be removed as soon as its date has come" { check ended_retention; }

@test "S3 shows nothing of what a rule keeps, and cannot remove that rule" {
  plain '?rules&prefix=kept-only/&keep=7d' --fail -X PUT
  check kept_only
  assert_matches 7d "$(rules kept-only/)"
  assert_equal 1 "$(rules kept-only/ | wc -l)"
  assert_equal 3 "$(plain 'kept-only/key?versions' | jq '[.versions[].writer // empty] | length')"
}

@test "a lifecycle for old versions comes back as it was put, and removes a marker that is alone" {
  check lifecycle
  assert_matches 'old versions expire after 30d, except the newest 2' "$(rules lifecycle/)"
  assert_matches 'delete markers without versions are removed' "$(rules lifecycle/)"
  assert_equal 204 "$(s3 lifecycle/never -X DELETE)"
  # A new rule is applied at once.
  assert_equal 200 "$(s3 'lifecycle?lifecycle=' -X PUT --data '<LifecycleConfiguration><Rule><Status>Enabled</Status>
    <Prefix>n</Prefix><Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration></Rule></LifecycleConfiguration>')"
  eventually 90 has_versions lifecycle/never 0
}

# bats test_tags=only:readme
@test "versioning and locks need all hosts, and a refused request leaves no bucket without them" {
  assert_equal 200 "$(s3 earlier -X PUT)"
  assert_equal 200 "$(create_with_locks locked-earlier)"
  kill_node 3
  assert_equal '503 503 404' "$(enable_versioning earlier) $(create_with_locks later) $(s3 later --head)"
  assert_equal 200 "$(create_with_locks locked-earlier)"
  start_for_test 3
  has_locks() { [[ $(create_with_locks later) == 200 ]]; }
  eventually 60 has_locks
  assert_equal 200 "$(s3 'later?object-lock=')"
}

# bats test_tags=slow,only:readme
@test "what asks nothing new of versions works while a host is down" {
  local days='<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention><Mode>GOVERNANCE</Mode>
    <Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>'
  assert_equal '200 200' "$(create_with_locks again) $(s3 'again?object-lock=' -X PUT --data "$days")"
  kvctl rule set again/ --keep 1d
  kill_node 3
  assert_equal '200 200' "$(enable_versioning again) $(s3 'again?object-lock=' -X PUT --data "$days")"
  kvctl rule set again/ --keep 7d
  assert_equal 200 "$(s3 'again?lifecycle=' -X PUT --data '<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/>
    <NoncurrentVersionExpiration><NoncurrentDays>9</NoncurrentDays></NoncurrentVersionExpiration></Rule></LifecycleConfiguration>')"
  assert_equal 503 "$(s3 'again?object-lock=' -X PUT --data "${days/>1</>2<}")"
}

@test "a folder whose versions are all hidden from S3 is not listed" {
  assert_equal 200 "$(s3 folders -X PUT)"
  kvctl rule set folders/ --keep 1d
  assert_equal '200 204' "$(s3 folders/hidden/key --upload-file value) $(s3 folders/hidden/key -X DELETE)"
  assert_equal 200 "$(enable_versioning folders)"
  assert_equal '200 204' "$(s3 folders/marked/key --upload-file value) $(s3 folders/marked/key -X DELETE)"
  assert_equal 200 "$(s3 'folders?delimiter=%2F&max-keys=1&versions=')"
  assert_equal marked/ "$(grep -oP '<CommonPrefixes><Prefix>\K[^<]+' body)"
}

@test "no dialect, rule or key removes a version under compliance" {
  local version retention='<DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention>'
  assert_equal 200 "$(create_with_locks vault)"
  assert_equal 200 "$(s3 'vault?object-lock=' -X PUT --data \
    "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>$retention</Rule></ObjectLockConfiguration>")"
  plain vault/key --fail --upload-file value
  plain vault/expiring --fail --upload-file value
  version=$(history vault/key)
  printf 'AUTH %s\nPUT vault/key\nother' "$SECRET" | talk 1 -N
  printf 'AUTH %s\nDEL vault/key\n' "$SECRET" | talk 1
  has_versions vault/key 3
  assert_equal 403 "$(plain "vault/key?version=$version" -X DELETE --output body --write-out '%{http_code}')"
  assert_equal 403 "$(s3 "vault/key?versionId=$version" -X DELETE -H 'x-amz-bypass-governance-retention: true')"
  assert_equal 403 "$(s3 "vault/key?retention=&versionId=$version" -X PUT --data '<Retention/>' \
    -H 'x-amz-bypass-governance-retention: true')"
  assert_equal 409 "$(s3 vault -X DELETE)"
  plain '?rules&prefix=vault/&expire=1s' --fail -X PUT
  eventually 120 has_versions vault/expiring 2
  plain "vault/expiring?version=$(history vault/expiring | tail -n 1)" | cmp - value
  plain "vault/key?version=$version" | cmp - value
}

# bats test_tags=slow
@test "mc enables versioning, undoes a removal and an overwrite, and sets locks" {
  fetched_client mc
  export MC_HOST_k=http://main:$SECRET@127.0.0.2:$PORT
  mc() { "$client" --quiet --config-dir "$PWD/mc" "$@"; }
  mc mb k/undone
  mc version enable k/undone
  mc cp value k/undone/key
  echo mistake | mc pipe k/undone/key
  mc rm k/undone/key
  assert_equal 3 "$(mc ls --versions k/undone | wc -l)"
  mc undo k/undone/key
  assert_equal mistake "$(mc cat k/undone/key)"
  mc undo k/undone/key
  mc cat k/undone/key | cmp - value
  mc rb --force k/undone
  mc mb --with-lock k/by-mc
  mc retention set --default governance 1d k/by-mc
  mc cp value k/by-mc/key
  assert_equal GOVERNANCE "$(mc retention info --json k/by-mc/key | jq -r .mode)"
  mc legalhold set k/by-mc/key
  mc legalhold clear k/by-mc/key
  run ! mc rm --version-id "$(history by-mc/key)" k/by-mc/key
  mc retention clear k/by-mc/key
  mc rm --version-id "$(history by-mc/key)" k/by-mc/key
  has_versions by-mc/key 0
}

@test "rclone lists and reads old versions, and cleans them up" {
  export RCLONE_CONFIG_K_TYPE=s3 RCLONE_CONFIG_K_PROVIDER=Other RCLONE_CONFIG_K_ENV_AUTH=true
  export RCLONE_CONFIG_K_ENDPOINT=$ENDPOINT RCLONE_CONFIG=/dev/null
  rclone mkdir k:rclone
  rclone backend versioning k:rclone Enabled
  rclone copyto value k:rclone/notes.txt
  echo 'a later text' | rclone rcat k:rclone/notes.txt
  rclone copy --s3-versions k:rclone back
  cmp value back/notes-v*.txt
  assert_equal 'a later text' "$(cat back/notes.txt)"
  rclone backend cleanup-hidden k:rclone
  assert_equal notes.txt "$(rclone lsf --s3-versions k:rclone)"
}

# as_user COMMAND...: PostgreSQL refuses to run as root.
as_user() { unshare --map-user=65534 --map-group=65534 "$@"; }

start_postgres() {
  as_user postgres -D "$PWD/data" -k "$PWD" -c listen_addresses= "$@" >>postgres.log 2>&1 3>&- &
  eventually 60 sql 'select 1'
}

sql() { psql --host "$PWD" --username postgres --no-align --tuples-only --command "$1"; }

is_later_than() { (($(date +%s) > $1)); }

@test "pgBackRest restores to a point in time after its repository was deleted with its own key" {
  if [[ ! ${PGBACKREST-} ]]; then skip 'PGBACKREST=PROGRAM names no pgBackRest that has --repo-target-time and takes http:// endpoints'; fi
  local intact target options=(--config "$PWD/pgbackrest.conf" --stanza main)
  PATH=$(pg_config --bindir):$PATH
  printf '%s\n' '[global]' repo1-type=s3 "repo1-s3-endpoint=$ENDPOINT" repo1-s3-uri-style=path repo1-s3-bucket=database \
    repo1-s3-region=us-east-1 repo1-s3-key=writer "repo1-s3-key-secret=$SECRET-writer" repo1-path=/repository repo1-bundle=y \
    repo1-retention-full=2 "lock-path=$PWD" "spool-path=$PWD" log-level-file=off start-fast=y \
    '[main]' "pg1-path=$PWD/data" "pg1-socket-path=$PWD" pg1-user=postgres >pgbackrest.conf
  backrest() { as_user "$PGBACKREST" "${options[@]}" "$@"; }
  assert_equal '200 200' "$(s3 database -X PUT) $(enable_versioning database)"
  as_user initdb --no-sync --username postgres data
  start_postgres -c archive_mode=on -c archive_command="$PGBACKREST ${options[*]} archive-push %p"
  backrest stanza-create
  backrest backup
  sql "create table notes as select 'kept' as text"
  target=$(sql 'select now()')
  sql 'drop table notes'
  backrest check
  intact=$(($(date +%s) + 1))
  eventually 10 is_later_than "$intact"
  as_user pg_ctl --pgdata data stop
  rm -r data
  AWS_ACCESS_KEY_ID=writer AWS_SECRET_ACCESS_KEY=$SECRET-writer aws --endpoint-url "$ENDPOINT" s3 rm --quiet --recursive s3://database
  run ! backrest restore
  backrest restore --repo 1 --repo-target-time "$(date --utc --date "@$intact" '+%F %T+00')" --type time --target "$target" \
    --target-action promote
  start_postgres
  has_notes() { [[ $(sql 'select text from notes') == kept ]]; }
  eventually 60 has_notes
  as_user pg_ctl --pgdata data stop
}
