# kvctl follow --once: from MinIO, from Garage and from another kvnode, also if either side fails.

# shellcheck disable=SC2030,SC2031,SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/s3
load ../helpers/lib/stores
load ../helpers/lib/setups

readonly PROXY=http://127.0.0.5:9002

setup() {
  enter_test
  prepare_cluster closed
  start_cluster
  use_s3
}

teardown() {
  local process
  for process in ${follower-} ${proxy-}; do kill -KILL "$process" 2>/dev/null || true; done
  kill_store
  kill_started
  remove_cluster
}

# follow ARGUMENT...: from the store, or from FROM.
follow() { kvctl follow --from "${FROM:-$SOURCE}" --key-file old.key --once --yes "$@"; }

# follow_beside ARGUMENT...: the same in the background, until a value has come.
follow_beside() {
  local before
  before=$(count_here)
  "$KVCTL" follow --from "$SOURCE" --key-file old.key --once --yes --config "$CLUSTER/node1.conf" "$@" >followed 2>&1 3>&- &
  follower=$!
  eventually 120 has_more_than "$before"
}

count_here() { kvctl ls photos/ | wc -l; }

has_more_than() { (($(count_here) > $1)); }

# with_faults WORD...: has the proxy in front of the store do that.
with_faults() {
  echo "$*" >faults
  FROM=$PROXY
  if [[ ${proxy-} ]]; then return; fi
  /usr/bin/python3 "$HELPERS/fakes/unreliable_store.py" "${PROXY##*:}" "${SOURCE##*:}" 2>proxy.log 3>&- &
  proxy=$!
  eventually 30 nc -z 127.0.0.5 "${PROXY##*:}"
}

write_here() { printf %s "$2" | kvctl put "$1" -; }

# other_tools_agree BUCKET: mc and rclone find no difference.
other_tools_agree() {
  fetched_client mc
  export MC_HOST_old=http://$OLD_KEY:$OLD_SECRET@${SOURCE#*//} MC_HOST_new=http://main:$SECRET@${ENDPOINT#*//}
  run -0 "$client" --no-color --json diff "old/$1" "new/$1"
  assert_equal '' "$output"
  rclone config create old s3 provider=Other list_url_encode=true "endpoint=$SOURCE" "region=${SOURCE_REGION-}" "access_key_id=$OLD_KEY" "secret_access_key=$OLD_SECRET"
  rclone config create new s3 provider=Other list_url_encode=true "endpoint=$ENDPOINT" access_key_id=main "secret_access_key=$SECRET"
  rclone check "old:$1" "new:$1"
}

@test "versions, locks and settings of all buckets come as they were, and a second run changes nothing" {
  run_other_kvnode
  stores_do fill_versions photos
  stores_do fill_locks vault
  run -0 follow --all --dry-run
  assert_matches 'photos/ at .* has 12 objects .* and 2 delete markers.*to set: versioning: suspended.*not kept: the ids.*it fits' "$output"
  assert_equal 'no buckets' "$(kvctl bucket list)"
  follow --all
  stores_do compare photos
  stores_do compare vault
  kvctl versions -r photos/ >before
  run -0 follow --all
  [[ $output != *copied* ]]
  kvctl versions -r photos/ | diff before -
  stores_do amend vault
  run -0 follow vault --verify
  assert_matches 'changed the tags or locks of 2 values' "$output"
  stores_do compare vault
}

@test "a later run brings the source's changes, and leaves what clients have written here" {
  run_other_kvnode
  stores_do fill photos changed gone theirs
  follow photos/
  stores_do put photos changed new
  stores_do delete photos gone
  run -0 follow photos/
  assert_matches 'to delete: 1 value.*copied 1 value \(3 B\); deleted 1 value.*all is there' "$output"
  stores_do compare photos
  kvctl cp photos/changed photos/copy
  run -0 follow photos/
  assert_matches 'photos/copy: left as it is' "$output"
  write_here photos/theirs ours
  stores_do put photos added new
  run -5 follow photos/
  assert_matches 'photos/theirs: left as it is' "$output"
  assert_equal 'new new ours' "$(kvctl get photos/added) $(kvctl get photos/copy) $(kvctl get photos/theirs)"
  assert_equal 'no rules' "$(kvctl rule list)"
}

@test "an error, wrong bytes or a short listing of the source is no absence, and other clients wait until all is there" {
  run_other_kvnode
  stores_do fill photos secret
  with_faults deny=secret flip=parts
  run -1 follow photos/
  assert_matches 'photos/secret.*403' "$output"
  assert_matches 'photos/parts: its bytes do not fit its ETag' "$output"
  assert_equal '' "$(kvctl ls photos/ | grep -E 'secret|parts' || true)"
  run -1 write_here photos/new text
  assert_matches 'photos/ follows .*kvctl unfollow' "$output"
  assert_matches "photos/ from $PROXY" "$(kvctl status || true)"
  FROM=$SOURCE run -1 follow photos/
  assert_matches "the import of photos/ from $PROXY has not ended" "$output"
  stores_do put photos described other
  with_faults flip=described
  run -3 follow photos/
  with_faults stop
  run -1 follow photos/
  assert_matches 'cut short' "$output"
  with_faults hide=secret
  run -4 follow photos/ --retries 0
  assert_matches 'photos/secret: the listing of .* lacks' "$output"
  assert_equal secret "$(kvctl get photos/secret)"
  kvctl rule remove photos/ --follow
  write_here photos/new text
}

@test "mistakes are told in one line, and change nothing" {
  write_old_key
  run -64 kvctl follow photos/ --from "$SOURCE" --yes
  assert_matches 'add --directory or --once' "$output"
  run -64 kvctl follow photos/ --from "$SOURCE" --once </dev/null
  assert_matches 'add --yes' "$output"
  for FROM in minio:9000 "$SOURCE/photos" "http://127.0.0.1:$PORT"; do run -64 follow photos/; done
  FROM=
  run -64 follow 'Not a bucket'
  run -4 follow photos/
  assert_matches 'cannot be reached' "$output"
  echo "$OLD_SECRET" >old.key
  run -78 follow photos/
  assert_equal 'kvctl: old.key: line 1: expected [PROFILE], or a line such as aws_access_key_id = …' "$output"
  run_other_kvnode
  run -1 follow photos/
  assert_matches '^kvctl: BUCKET photos: .* NoSuchBucket' "$output"
  assert_equal $'no buckets\nno rules' "$(kvctl bucket list && kvctl rule list)"
}

# bats test_tags=slow,needs:minio,needs:restic
@test "from MinIO: all is kept, mc and rclone agree, and restic reads its repository" {
  run_minio
  stores_do fill photos
  stores_do fill_versions history
  stores_do fill_locks vault
  TREE=$PWD/tree make_tree
  export RESTIC_PASSWORD=password
  AWS_ACCESS_KEY_ID=$OLD_KEY AWS_SECRET_ACCESS_KEY=$OLD_SECRET RESTIC_REPOSITORY=s3:$SOURCE/restic sh -c 'restic init && restic backup tree'
  follow --all
  for bucket in photos history vault restic; do
    stores_do compare "$bucket"
    other_tools_agree "$bucket"
  done
  restic --repo "s3:$ENDPOINT/restic" --no-cache check --read-data
  stores_do amend vault
  stores_do put history dir-x again
  follow --all --verify
  stores_do compare vault
  stores_do compare history
}

# bats test_tags=slow,needs:garage
@test "from Garage: all is kept, also keys that are no paths, and a key that is too long is named" {
  run_garage
  stores_do fill photos a/../b a//b ./c /d
  stores_do set_lifecycle photos
  stores_do set_cors photos
  follow photos/
  stores_do compare photos
  stores_do fill plain
  follow plain
  other_tools_agree plain
  stores_do put photos "$(printf %01020d 0)" long
  run -1 follow photos/
  assert_matches '0: left as it is: with its bucket, its key has more than 1024 bytes' "$output"
  write_here photos/new text
}

# bats test_tags=slow,needs:minio
@test "a source that throttles and breaks off is waited for, and a marker that its listing lacks is not made up" {
  run_minio
  stores_do fill_versions photos
  with_faults throttle cut
  run -0 follow photos/
  [[ $output != *'no ETag proves'* ]]
  stores_do delete photos parts
  with_faults hide=parts
  run -4 follow photos/ --retries 0
  with_faults
  follow photos/
  stores_do compare photos
}

# bats test_tags=slow,needs:minio
@test "a key that may not read locks, tags or settings imports only what the user has agreed to" {
  run_minio
  stores_do fill_locks vault
  fetched_client mc
  export MC_HOST_old=http://$OLD_KEY:$OLD_SECRET@${SOURCE#*//}
  jq -n '{Version: "2012-10-17", Statement: [{Effect: "Allow", Resource: ["arn:aws:s3:::*"],
    Action: ["s3:GetObject", "s3:GetObjectVersion", "s3:GetObjectTagging", "s3:List*", "s3:GetBucket*", "s3:GetLifecycleConfiguration"]}]}' >policy
  "$client" admin user add old reader "$OLD_SECRET"
  "$client" admin policy create old reading policy
  "$client" admin policy attach old reading --user reader
  sed -i "s/= $OLD_KEY/= reader/" old.key
  run -1 follow vault/
  assert_matches 'does not let the access key read the retention of objects' "$output"
  run -0 follow vault/ --skip-denied
  assert_matches 'not kept: the retention of objects' "$output"
}

# bats test_tags=slow,needs:minio
@test "over TLS, the source must show a certificate of a known authority" {
  mkdir certificates
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=minio -addext subjectAltName=IP:127.0.0.5 \
    -keyout certificates/private.key -out certificates/public.crt
  run_minio
  stores_do fill photos
  FROM=${SOURCE/http/https}
  run -4 follow photos/
  assert_matches 'use http://' "$output"
  kill_store
  run_minio --certs-dir certificates
  run -4 follow photos/
  assert_matches 'name its authority with --from-ca' "$output"
  follow photos/ --from-ca certificates/public.crt
  kill_store
  run_minio
  stores_do compare photos
}

# survives_kills STORE: kvctl, the store and a host are killed amid the import, and two followers end it together.
survives_kills() {
  "run_$1"
  stores_do fill photos
  stores_do fill_many photos 1100 3000
  follow_beside photos/ --rate 200K
  kill -KILL "$follower"
  run -1 write_here photos/new text
  follow_beside photos/ --rate 1M
  kill_store
  "run_$1"
  if ((COPIES > 1)); then
    kill_node 2
    start_node 2
  fi
  # The one that ends first may end the rule under the other.
  follow photos/ || true
  wait "$follower" || true
  follower=
  cat followed
  run -0 follow photos/
  [[ $output != *copied* ]]
  stores_do compare photos
}

# bats test_tags=slow,needs:minio
@test "from MinIO: kills on both sides lose nothing" { survives_kills minio; }

# bats test_tags=slow,needs:garage
@test "from Garage: kills on both sides lose nothing" { survives_kills garage; }
