# Nothing is destroyed because rules are missing, a backup is old, the disks are full or a clock is wrong.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/clocks
load ../helpers/lib/kvctl
load ../helpers/lib/layout
load ../helpers/lib/parts
load ../helpers/lib/versions
load ../helpers/lib/setups

setup() {
  enter_test
  prepare_cluster usual
}

teardown() { remove_cluster; }

# by_s3 STATUS TARGET CURL-ARGUMENT...
by_s3() { assert_equal "$1" "$(http -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "${@:3}" "$(url 1 "$2")")"; }

make_vault() {
  by_s3 200 vault -X PUT -H 'x-amz-bucket-object-lock-enabled: true'
  by_s3 200 'vault?object-lock' -X PUT -d '<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>
    <DefaultRetention><Mode>COMPLIANCE</Mode><Days>30</Days></DefaultRetention></Rule></ObjectLockConfiguration>'
}

status_says() { [[ $(kvctl status 2>&1) == *"$1"* ]]; }

is_absent() { [[ $(http "$(url 1 "$1")") == 404 ]]; }

start_with_clocks() {
  start_with_own_clocks "${HOSTS[@]}"
  await_cluster
}

# snapshot N...
snapshot() {
  local step node
  for step in begin finish; do
    for node; do "$KVCTL" snapshot "$step" --config "$CLUSTER/node$node.conf"; done
  done
}

# go_back N...: each store of these stopped hosts becomes its snapshot.
go_back() {
  local node store
  for node; do
    for store in $(stores "$node"); do
      mv "$store/snapshot" "$store.restored"
      rm -r "$store"
      mv "$store.restored" "$store"
    done
  done
}

# bats test_tags=only:readme
@test "keys, rules and default retention hold after all hosts got new system disks" {
  start_cluster
  write 1 docs/plan before
  keep docs/ 7d
  make_vault
  kill_cluster
  rm -r "$CLUSTER"/data?/*
  for node in "${HOSTS[@]}"; do launch_node "$node"; done
  # Root's token is in a file, so it works before the hosts know the cluster's keys.
  eventually 60 kvctl del docs/plan
  kvctl_of_root status --wait
  eventually 30 has_history 1 docs/plan '- before'
  write 2 vault/late record
  by_s3 403 "vault/late?versionId=$version" -X DELETE
}

# bats test_tags=only:by-hand
@test "a host that has lost the rules changes nothing and says so, until it can read them" {
  local keeper other key
  start_cluster
  keep docs/ 7d
  keeper=$(host_of "$(find_values -name '*settings')")
  other=$((keeper % 4 + 1))
  key=$(key_owned_by "$other" docs/)
  write 1 "$key" before
  kill_cluster
  rm "$CLUSTER"/node?/settings
  for node in "${HOSTS[@]}"; do if ((node != keeper)); then start_node "$node"; fi; done
  assert_equal '503 503' "$(http -X DELETE "$(url "$other" "$key")") $(http "$(url "$other" '?rules')")"
  status_says 'cannot read the access keys and rules'
  start_node "$keeper"
  eventually 30 kvctl del "$key"
  assert_equal '- before' "$(history 1 "$key")"
}

@test "versions whose rule is lost stay and show in the status, until a rule is removed" {
  start_cluster
  keep docs/ 7d
  write 1 docs/plan one
  write 1 docs/plan two
  kill_cluster
  find_in '?' . -type f -name '*settings' -delete
  for node in "${HOSTS[@]}"; do start_node "$node"; done
  eventually 60 kvctl rule set other/ --public
  eventually 60 status_says "no rule, such as of 'docs/plan'"
  assert_equal 2 "$(kvctl versions docs/plan | wc -l)"
  kvctl rule set docs/ --keep 7d
  kvctl rule remove docs/ --yes
  eventually 60 has_old_files 0
  eventually 60 kvctl status
}

# bats test_tags=only:by-hand
@test "a second cluster from copies has the rules of the first" {
  start_cluster
  keep docs/ 7d
  for node in "${HOSTS[@]}"; do write 1 "$(key_owned_by "$node" docs/)" one; done
  write 1 docs/plan one
  kill_cluster
  rm "$CLUSTER"/node?/{id,node,layout}
  start_cluster
  eventually 60 is_settled 0 "${HOSTS[@]}"
  write 1 docs/plan two
  assert_equal 'two one' "$(history 1 docs/plan)"
}

# bats test_tags=only:readme
@test "a full cluster revokes a key, sets an expiry and ends a keep rule" {
  start_cluster
  give_key thief read,write
  keep docs/ 7d
  for text in one two; do write 1 docs/plan "$text"; done
  write 1 tmp/filler many
  kill_cluster
  configure all full '[Node]' MinFree=1000T
  start_cluster
  assert_equal 507 "$(http -X PUT -d more "$(url 1 more)")"
  kvctl access-key revoke thief
  assert_equal 401 "$(http --user "thief:$MAIN_SECRET-thief" "$(url 2 docs/plan)")"
  kvctl rule set tmp/ --expire 1s --yes
  kvctl rule remove docs/ --yes
  eventually 30 is_absent tmp/filler
  eventually 60 has_old_files 0
}

@test "nothing of a restored backup expires until the administrator says so, also after a restart" {
  start_with_clocks
  keep docs/ 7d
  kvctl rule set logs/ --expire 7d --yes
  for text in good encrypted; do write 1 docs/plan "$text"; done
  write 1 logs/a evidence
  snapshot "${HOSTS[@]}"
  kill_cluster
  go_back "${HOSTS[@]}"
  for node in "${HOSTS[@]}"; do echo $((8 * 86400)) >"clock$node"; done
  for _ in restore restart; do
    kill_cluster
    start_with_clocks
    kvctl_of_root status --wait
    ends_with 1 kvctl status
    assert_matches 'kvctl rule resume' "$output"
    assert_equal 'encrypted good, evidence' "$(history 1 docs/plan), $(get 1 logs/a)"
  done
  ends_with 64 kvctl rule resume </dev/null
  assert_matches 'logs/ +expires after 7d' "$stderr"
  KVNODE_CONFIG=$CLUSTER/node1.conf PATH=${KVCTL%/*}:$PATH example docs/rules.md '### After a restore'
  eventually 30 is_absent logs/a
  eventually 30 has_history 1 docs/plan encrypted
  eventually 30 kvctl status
}

# bats test_tags=only:readme
@test "a host with weight 0 does not bring back the keys and rules that a restore has abandoned" {
  sed -i 's/^node4=.*/& weight=0/' "$CLUSTER"/node?.conf.d/cluster.conf
  start_cluster
  kvctl_of_root status --wait
  give_key app read
  write 1 docs/plan precious
  snapshot 1 2 3
  kvctl rule set www/ --public
  kvctl rule set docs/ --expire 1s --yes
  kill_cluster
  go_back 1 2 3
  # As in snapshots of whole machines, which nothing marks.
  rm -f "$CLUSTER"/data?/restored
  mkdir -p "$CLUSTER"/data{1,2,3}/staging
  for node in 1 2 3; do start_node "$node"; done
  eventually 60 kvctl access-key revoke app
  start_node 4
  assert_matches '401|503' "$(http --user "app:$MAIN_SECRET-app" "$(url 4 docs/plan)")"
  await_cluster
  for node in "${HOSTS[@]}"; do
    assert_equal 401 "$(http --user "app:$MAIN_SECRET-app" "$(url "$node" docs/plan)")"
    assert_equal '[]' "$(ask_as_main "$node" '?rules' | jq -c .rules)"
  done
  assert_equal precious "$(get 4 docs/plan)"
  assert_equal 200 "$(http -X PUT "$(url 4 '?rules&prefix=docs/&public')")"
  assert_matches 'docs/ +public' "$(kvctl rule list)"
}

@test "adopt stores with the default retention, and warns of an expiry" {
  local name
  start_cluster
  make_vault
  kvctl rule set logs/ --expire 7d --yes
  mkdir files
  name=$(key_owned_by 1 vault/)
  echo record | tee files/new >"files/${name#*/}"
  touch -d 2020-01-01 "files/${name#*/}"
  ends_with 0 kvctl adopt files vault
  [[ $stderr != *warning* ]]
  by_s3 403 "$name?versionId=$(ids 1 "$name")" -X DELETE
  ends_with 0 kvctl adopt files logs
  assert_matches 'an expiry will delete 2 of these values, 1 at once' "$stderr"
}

@test "a clock that was a year ahead has no effect on later versions, or on an undo" {
  local key moment
  start_with_clocks
  keep docs/ 7d
  key=$(key_owned_by 1 docs/)
  write 1 "$key" ancient
  echo 31536000 >clock1
  write 1 "$key" meanwhile
  echo 0 >clock1
  write 1 "$key" good
  moment=$(kvctl versions "$key" | awk 'NR == 1 { print $2 }')
  (($(date -d "$moment" +%s) < EPOCHSECONDS + 86400))
  eventually 10 kvctl undo docs/ --since "$moment" --yes
  assert_equal 'good meanwhile ancient' "$(history 1 "$key")"
}

# has_date_of_today KEY: a value that is stored now has.
has_date_of_today() {
  write 1 "$1" value
  (($(date -d "$(kvctl versions "$1" | awk 'NR == 1 { print $2 }')" +%s) < EPOCHSECONDS + 86400))
}

# bats test_tags=only:clusters
@test "a host whose clock is ahead dates versions by the other hosts' clocks" {
  echo 31536000 >clock1
  start_with_clocks
  keep docs/ 7d
  eventually 10 has_date_of_today "$(key_owned_by 1 docs/)"
}

# are_intact COUNT: so many files have the bytes of the file good, and none is in quarantine.
are_intact() {
  (($(find_values -name '*bucket%2Fa*' -exec cmp --silent good {} ';' -print | wc -l) == $1)) && [[ -z $(find_in '?' quarantine -type f) ]]
}

# bats test_tags=only:readme
@test "rot in a version that is one file with two names is repaired from another host" {
  local file
  start_cluster
  by_s3 200 bucket -X PUT
  by_s3 200 'bucket?versioning' -X PUT -d '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>'
  random_file good 2000000
  by_s3 200 bucket/a -T good
  eventually 30 are_intact 3
  by_s3 204 bucket/a -X DELETE
  by_s3 204 "bucket/a?versionId=$(field x-amz-version-id)" -X DELETE
  eventually 30 are_intact 6
  file=$(find_values -name bucket%2Fa -links 2 -print -quit)
  printf rotten | dd of="$file" bs=1 seek=1000 conv=notrunc status=none
  # So slowly that a repair could come between the two names.
  run ! "$KVCTL" check --repair --rate 300K --config "$CLUSTER/$(grep -oP 'node\d(?=/disk)' <<<"$file").conf"
  eventually 60 are_intact 6
}

# bats test_tags=only:readme
@test "a system disk with less than MinFree= does not make its host full, and the other disks do" {
  local system=$CLUSTER/mnt/system
  mkdir "$system"
  mkfs.ext4 -q -d "$CLUSTER/data1" system.img 100M >/dev/null
  mount -o loop system.img "$system"
  configure 1 room '[Node]' MinFree=1G "DataDirectory=$system"
  start_cluster
  eventually 30 curl --silent --fail http://127.0.0.1:7777/healthz
  eventually 30 kvctl status
  fallocate --length 15G "$CLUSTER/mnt/node1/disk1/ballast"
  eventually 30 disk_is node1/1 full
}
