# kvctl follow for good, with the cluster as the second site and as the first. The other site is a single host, or MinIO.

# shellcheck disable=SC2030,SC2031,SC2034,SC2154 # The helpers and bats share variables with the tests, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/s3
load ../helpers/lib/stores
load ../helpers/lib/sites
load ../helpers/lib/setups

setup() {
  enter_test
  prepare_cluster closed
  start_cluster
  use_s3
  # The site that follows.
  site=kvctl
  config=$CLUSTER/node1.conf
  followers=()
}

teardown() {
  kill_followers
  if [[ -e followed ]]; then tail -n 30 followed; fi
  kill_store
  kill_started
  if [[ ${mounted-} ]]; then umount --lazy "$mounted"; fi
  remove_cluster
}

count_versions() { curl --silent --fail --user "main:$SECRET" "$ENDPOINT/photos/?list&versions" | jq '.versions | length'; }

has_value_or_failure() { other get "$1" 2>/dev/null | cmp --silent - "$2" || grep -qF "$1" followed; }

count_copies() { "$site" ls photos/ | wc -l; }

# await_complete for thousands of values, which take long on a busy machine. It fails only if a whole wait brings no further value.
await_all_copies() {
  local earlier
  until earlier=$(count_copies) && await_complete; do (($(count_copies) > earlier)) || return; done
}

@test "versions, tags and locks arrive, other clients wait, and taking over ends the follower" {
  run_other_kvnode
  stores_do fill_versions photos
  stores_do fill_locks vault
  follow photos/
  follow vault/ --keep 7d
  assert_matches 'stays here for 7 days.*kvctl follower ' "$(cat planned)"
  await_complete
  stores_do compare photos
  stores_do amend vault
  stores_do put photos later text
  stores_do delete photos parts
  await_complete
  stores_do compare photos
  stores_do compare vault
  run -1 write kvctl photos/new text
  assert_matches 'photos/ follows .*kvctl unfollow' "$output"
  run -1 kvctl follow photos/ --from "$SOURCE" --key-file old.key --once --yes
  assert_matches 'photos/ follows .* for good' "$output"
  eventually 60 says "second site of photos/ and vault/ from $SOURCE: complete up to 2" kvctl status
  eventually 60 says 'kvnode_follow_complete_timestamp_seconds\{prefix="vault/"\} 1' \
    curl --silent --user "main:$SECRET" http://127.0.0.1:7777/metrics
  run -0 kvctl unfollow --all
  assert_matches 'photos/: clients can write here; it is complete up to 2.*vault/: clients' "$output"
  write kvctl photos/new text
  wait "${followers[@]}"
  assert_equal '' "$(find followers -type f)"
  run -2 kvctl unfollow photos/
}

@test "a single host follows the cluster with a key that can only read, takes over, and is followed back" {
  run_other_kvnode
  cluster_does fill photos kept changed
  kvctl rule set photos/ --keep 1d
  write kvctl photos/kept by-kvctl
  give_key second 'read,list:photos/ status'
  follow_cluster photos/
  [[ $(cat planned) != *slow:* ]]
  await_complete
  cluster_does compare photos
  kill_followers
  write kvctl photos/changed lost
  write kvctl photos/unsent lost
  other unfollow photos/
  write other photos/added new
  site=kvctl FROM=$SOURCE
  follow photos/
  assert_matches 'to copy: 2 values.*to delete: 1 value' "$(cat planned)"
  await_complete
  assert_equal 'new changed' "$(kvctl get photos/added) $(kvctl get photos/changed)"
  run -2 kvctl get photos/unsent
  kvctl unfollow photos/
  kvctl undelete photos/unsent
  assert_equal lost "$(kvctl get photos/unsent)"
}

@test "what a thief deletes, replaces and backdates at the first site comes back by kvctl undo" {
  local before key
  run_other_kvnode
  stores_do fill photos
  follow photos/
  await_complete
  kvctl ls photos/ >before
  before=$(date -u +%FT%T.%3NZ)
  other rule set photos/ --keep 1d
  curl --silent --fail --request PUT "$SOURCE/?rules&prefix=photos/described&follow=http://thief"
  curl --silent --fail --request PUT --header 'Kvnode-Original: time=1000' --data-binary encrypted "$SOURCE/photos/described"
  other unfollow photos/described
  await_complete
  assert_equal encrypted "$(kvctl get photos/described)"
  curl --silent --fail "$SOURCE/photos/?list" | jq -r '.keys[] | select(. != "photos/described")' >keys
  while read -r key; do curl --silent --fail --request DELETE "$SOURCE/$key"; done <keys
  other delete photos/described
  await_complete
  eventually 60 says 'the first site has deleted many keys' kvctl status
  # The follower's host is lost.
  kill_followers
  rm -r followers
  follow photos/
  assert_matches 'held: .*--accept-deletions' "$(cat planned)"
  await_complete
  run -0 kvctl unfollow photos/
  assert_matches 'old versions now stay for 31 days' "$output"
  kvctl undo photos/ --since "$before" --yes
  kvctl ls photos/ | diff before -
  assert_equal 700000 "$(kvctl get photos/described | wc -c)"
}

@test "old versions that the first site lacks go after the keep time, and mistakes get one line" {
  run_other_kvnode
  stores_do fill photos changed gone
  run -64 kvctl follow photos/ --from "$SOURCE" --key-file old.key --yes
  assert_matches 'add --directory or --once' "$output"
  follow photos/ --keep 2s
  await_complete
  run -1 "$KVCTL" follower followers/photos --config "$config"
  assert_matches 'a follower is at work' "$output"
  run -64 kvctl follow photos/ --from "$SOURCE" --key-file old.key --yes --directory others --keep 1s
  assert_matches 'keeps old versions for 2s' "$output"
  stores_do put photos changed new
  stores_do delete photos gone
  await_complete
  eventually 60 says '^1$' sh -c "curl --silent --user main:$SECRET '$ENDPOINT/photos/?list&versions' |
    jq '[.versions[] | select(.key == \"photos/changed\" or .key == \"photos/gone\")] | length'"
  stores_do compare photos
  kvctl rule remove photos/ --keep --yes
  eventually 60 grep -q 'no rule would keep what the source replaces' followed
  stores_do put photos changed newer
  assert_equal new "$(kvctl get photos/changed)"
}

@test "a key that is replaced before each read does not keep the site from becoming complete" {
  run_other_kvnode
  stores_do fill photos hot
  echo replace=hot >faults
  /usr/bin/python3 "$HELPERS/fakes/unreliable_store.py" 9002 "${SOURCE##*:}" 2>proxy.log 3>&- &
  followers+=($!)
  eventually 30 nc -z 127.0.0.5 9002
  FROM=http://127.0.0.5:9002 follow photos/
  await_complete
  assert_matches '^replaced [0-9]+$' "$(kvctl get photos/hot)"
}

# bats test_tags=slow,only:readme
@test "kills of the follower and of hosts at both sites lose nothing, and a first site that is away shows in the status" {
  local node
  run_other_kvnode
  stores_do fill photos
  stores_do fill_many photos 1500 20000
  follow photos/
  for node in 2 3; do
    eventually 120 says "[0-9]{3}" sh -c "'$KVCTL' ls photos/ --config '$config' | wc -l"
    kill_followers
    kill_node "$node"
    start_follower photos
    stores_do put photos "while-$node" text
    eventually 180 kvctl stat "photos/while-$node"
    start_for_test "$node"
    await_cluster
  done
  await_all_copies
  stores_do compare photos
  kill_node 5
  eventually 180 says 'the second site is behind: photos/ is complete up to .*127.0.0.5' kvctl status
  start_for_test 5
  stores_do put photos after text
  await_complete
  assert_equal text "$(kvctl get photos/after)"
}

# write_version KVCTL NAME: it may fail with a disk.
write_version() { write "$1" photos/hot "$2 $turn" || true; }

# race_while_disk_fails KVCTL: two clients of that site write one key, and the cluster loses a disk with it.
race_while_disk_fails() {
  local name
  for name in one two; do start_writer "$name" write_version "$1" "$name"; done
  eventually 120 "$site" stat photos/hot
  fail_disk_of photos/hot
  stop_writers
}

# bats test_tags=slow,only:readme
@test "all versions of two writers of one key arrive in their order while a disk of the first site fails" {
  run_other_kvnode
  cluster_does fill_versions photos
  cluster_does set_versioning photos Enabled
  give_key second 'read,list:photos/ status'
  follow_cluster photos/
  race_while_disk_fails kvctl
  await_complete
  cluster_does compare photos
}

# bats test_tags=slow,only:readme
@test "all versions of two writers of one key arrive in their order while a disk of the second site fails" {
  run_other_kvnode
  stores_do fill_versions photos
  stores_do set_versioning photos Enabled
  follow photos/
  race_while_disk_fails other
  await_complete
  stores_do compare photos
}

# bats test_tags=slow,only:readme
@test "after a kill of the follower, ten changes among thousands of keys list few entries" {
  local number listed
  run_other_kvnode
  cluster_does fill photos
  cluster_does fill_many photos 3000 10
  give_key second 'read,list:photos/ status'
  follow_cluster photos/
  await_all_copies
  kill_followers
  : >followed
  kill_node 3
  for number in {1..10}; do write kvctl "photos/$((number % 7))/$number" changed; done
  unset KVNODE_TOKEN_FILE
  start_follower photos
  eventually 120 grep -q 'copied 10 values' followed
  listed=$(grep -oP 'listed \K\d+' followed)
  ((listed < 200))
}

# bats test_tags=slow
@test "versions that the first site purges are held after many deletions, and go once these are accepted" {
  run_other_kvnode
  stores_do fill_versions photos
  stores_do fill_many photos 150 10
  follow photos/ --keep 2s
  await_complete
  # A running follower might see only a few deletions at first, and their keep time might end before it has seen many.
  kill_followers
  other del -r photos/ --yes
  start_follower photos
  eventually 60 says 'the first site has deleted many keys' kvctl status
  curl --silent --fail "$SOURCE/photos/?list&versions" | jq -r '.versions | reverse[] | "\(.key)?version=\(.version)"' >purged
  sed "s,^,url = $SOURCE/," purged | curl --silent --fail --request DELETE --config -
  await_complete
  await_complete
  (($(count_versions) >= 300))
  kill_followers
  follow photos/ --accept-deletions
  eventually 60 says '^0$' count_versions
  assert_equal '' "$(ls followers/photos/missing)"
}

# bats test_tags=slow,only:readme
@test "a second site that is full says so, and makes room once the keep time is shortened" {
  mkdir minio
  mkfs.ext4 -q -F -m 0 -b 4096 second.img 80M
  mount -o loop second.img minio
  mounted=$PWD/minio
  run_other_kvnode MinFree=8M
  kvctl bucket new photos
  give_key second 'read,list:photos/ status'
  follow_cluster photos/
  for _ in {1..12}; do
    head -c 8M /dev/urandom >value
    kvctl put photos/large value
    eventually 60 has_value_or_failure photos/large value
    if grep -q photos/large followed; then break; fi
  done
  eventually 60 says 'photos/large' other rule list --json
  other rule set photos/ --keep 1s --yes
  await_complete
  other get photos/large | cmp - value
}

# bats test_tags=slow
@test "MinIO is followed by its listings" {
  run_minio
  stores_do fill_versions photos
  follow photos/
  assert_matches 'slow: all keys are listed' "$(cat planned)"
  await_complete
  stores_do put photos later text
  stores_do delete photos parts
  await_complete
  stores_do compare photos
}
