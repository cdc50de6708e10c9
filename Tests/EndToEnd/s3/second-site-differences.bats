# Second sites that cannot or must not become equal to the first: it has lost data, has odd keys or large values, or has other settings.
# The tests share the cluster. Each has its own buckets and its own single host.

# shellcheck disable=SC2030,SC2031,SC2034,SC2154 # The helpers and bats share variables with the tests, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/s3
load ../helpers/lib/stores
load ../helpers/lib/sites
load ../helpers/lib/clocks
load ../helpers/lib/setups

setup_file() {
  prepare_cluster closed
  start_cluster
  give_key second 'read,list status'
}

teardown_file() { remove_cluster; }

setup() {
  enter_test
  use_s3
  site=kvctl
  config=$CLUSTER/node1.conf
  followers=()
}

teardown() {
  kill_followers
  if [[ -e followed ]]; then tail -n 30 followed; fi
  if [[ -e $CLUSTER/node5.pid ]]; then kill_node 5; fi
  if [[ ${mounted-} ]]; then umount --lazy "$mounted"; fi
  if [[ ${config-} ]]; then kvctl unfollow --all >/dev/null 2>&1 || true; fi
}

# ask kvctl|other TARGET CURL-ARGUMENT...: a plain request to that site.
ask() {
  if [[ $1 == kvctl ]]; then ask_as_main 1 "${@:2}"; else curl --silent --fail "${@:3}" "$SOURCE/$2"; fi
}

# reported BUCKET FILTER: applies jq to the follower's latest report, which the status shows only some seconds later.
reported() { ask "$site" "?rules&follower=$1/" | jq -r --arg prefix "$1/" ".rules[] | select(.kind == \"follow\" and .prefix == \$prefix) | $2"; }

reports() { [[ $(reported "$@") == true ]]; }

# await_pass BUCKET [SECONDS]: like await_complete, for a site whose clock may be ahead by these seconds.
await_pass() { eventually 45 reports "$1" ".complete_up_to > \"$(date -u -d "${2:-0} seconds" +%FT%T.%3NZ)\""; }

# A follower reads the bucket's settings when it starts, and then only once a minute.
restart_follower() {
  kill_followers
  start_follower "$1"
}

# Starts the other site, and a proxy for it on port 9002, which fails as the file `faults` says.
run_unreliable_source() {
  run_other_kvnode
  touch faults
  /usr/bin/python3 "$HELPERS/fakes/unreliable_store.py" 9002 "${SOURCE##*:}" 3>&- &
  followers+=($!)
  eventually 30 nc -z 127.0.0.5 9002
}

# has_value kvctl|other KEY TEXT
has_value() { [[ $("$1" get "$2" 2>/dev/null) == "$3" ]]; }

# rules_of kvctl|other BUCKET: a line for each rule, except those that following adds.
rules_of() {
  ask "$1" '?rules' | jq -r --arg prefix "$2/" '
    .rules[] | select((.prefix | startswith($prefix)) and .kind != "follow" and .kind != "keep") | "\(.prefix) \(.kind) \(.text)"' | sort
}

# kinds_of kvctl|other PREFIX: the kinds of the rules of exactly that prefix, in one line.
kinds_of() { ask "$1" '?rules' | jq -r --arg prefix "$2" '[.rules[] | select(.prefix == $prefix).kind] | sort | join(" ")'; }

# has_problem CODE, lacks_problem CODE: in the status of the cluster's first host.
has_problem() { says "\"$1\"" ask kvctl '?status'; }

lacks_problem() { local text && text=$(ask kvctl '?status') && [[ $text != *"\"$1\""* ]]; }

# anonymous_status KEY: of a GET from the cluster without an access key.
anonymous_status() { curl --silent --output /dev/null --write-out '%{http_code}' "$(url 1 "$1")"; }

# has_versions BUCKET COUNT: the site that follows has so many versions with a value.
has_versions() { [[ $(ask "$site" "$1/?list&versions" | jq '[.versions[] | select(.deleted | not)] | length') == "$2" ]]; }

# as_root_of_other ARGUMENT...: kvctl, as root runs it on the single host.
as_root_of_other() { env -u KVNODE_TOKEN_FILE "KVNODE=$KVNODE" "KVNODE_CONFIG=$CLUSTER/node5.conf" "PATH=$HELPERS/fakes/hosts:$PATH" "$KVCTL" "$@"; }

# with_clock COMMAND...: the clocks of the programs that it starts are ahead by the seconds in the file `clock`.
with_clock() { CLOCK_FILE=$PWD/clock LD_PRELOAD=$PWD/clock.so "$@"; }

# bats test_tags=slow
@test "old versions stay for the keep time after the first site's bucket is created again without versioning" {
  local text
  build_clock
  echo 0 >clock
  with_clock run_other_kvnode
  kvctl bucket new remade
  cluster_does set_versioning remade Enabled
  for text in first second third; do write kvctl remade/a "$text"; done
  with_clock follow_cluster remade/ --keep 4min
  await_pass remade
  kill_followers
  # The first site still accepts signatures from a clock that is ten minutes ahead.
  echo 300 >clock
  ask kvctl 'remade/?list&versions' | jq -r '.versions | reverse[].version' >versions
  while read -r text; do kvctl del remade/a --version "$text"; done <versions
  kvctl bucket remove remade
  kvctl bucket new remade
  KVNODE_TOKEN_FILE='' with_clock start_follower remade
  await_pass remade 300
  await_pass remade 300
  run -2 other get remade/a
  has_versions remade 3
  kill_followers
  echo 600 >clock
  KVNODE_TOKEN_FILE='' with_clock start_follower remade
  eventually 60 has_versions remade 0
}

@test "a restore of the first site pauses the second, which then keeps the later writes or goes back in time too" {
  local bucket
  if ((EUID != 0)); then skip 'a restore needs root'; fi
  run_other_kvnode
  for bucket in kept undone; do
    other bucket new "$bucket"
    write other "$bucket/a" old
  done
  mkdir -p "$CLUSTER"/node5{,.conf.d}
  as_root_of_other backup vault
  for bucket in kept undone; do
    write other "$bucket/a" new
    write other "$bucket/later" new
    follow "$bucket/"
  done
  for bucket in kept undone; do await_pass "$bucket"; done
  run -0 as_root_of_other restore vault --yes
  echo "$output" >restored
  has_value other kept/a old
  for bucket in kept undone; do
    eventually 45 reports "$bucket" .paused==1
    has_value kvctl "$bucket/a" new
    has_value kvctl "$bucket/later" new
  done
  assert_matches 'second site' "$(cat restored)"
  assert_matches 'restored.*kvctl unfollow.*--accept-restore' "$(cat followed)"
  eventually 60 has_problem follower_paused
  run -1 kvctl status
  assert_matches 'restored.*kvctl unfollow.*--accept-restore' "$output"
  kill_followers
  run -1 follow undone/
  assert_matches 'restored.*kvctl unfollow.*--accept-restore' "$output"

  follow undone/ --accept-restore
  eventually 45 reports undone '.paused != 1'
  await_pass undone
  has_value kvctl undone/a old
  run -2 kvctl get undone/later
  has_versions undone 3

  kvctl unfollow kept/
  follow_cluster kept/
  eventually 45 has_value other kept/later new
  eventually 45 has_value other kept/a new
  eventually 60 lacks_problem follower_paused
}

# bats test_tags=slow
@test "another cluster at the first site's address pauses the second, even if the follower's host is lost" {
  run_other_kvnode
  other bucket new replaced
  write other replaced/a precious
  follow replaced/
  await_pass replaced
  kill_node 5
  rm -r minio
  run_other_kvnode
  other bucket new replaced
  write other replaced/b foreign
  eventually 45 reports replaced .paused==1
  assert_equal replaced/a "$(ask kvctl 'replaced/?list' | jq -r '.keys[]')"
  kill_followers
  rm -r followers
  run -1 follow replaced/
  assert_matches 'cluster.*kvctl unfollow.*--accept-restore' "$output"
  follow replaced/ --accept-restore
  eventually 45 has_value kvctl replaced/b foreign
  await_pass replaced
  run -2 kvctl get replaced/a
  kvctl unfollow replaced/
  kvctl undelete replaced/a
  has_value kvctl replaced/a precious
}

@test "keys that cannot be copied are named, and the site is complete except for them" {
  local key long
  run_other_kvnode
  other bucket new odd
  long=$(printf 'k%.0s' {1..1000})
  for key in plain '' 'gr%FC%DF.txt' "$long"; do ask other "odd/$key" --request PUT --data-binary value; done
  ask other odd/headers --request PUT --data-binary value --header "Kvnode-Meta-Large: $(printf 'h%.0s' {1..3750})"
  follow odd/
  assert_matches 'not kept: [34] keys' "$(cat planned)"
  write other odd/later value
  await_pass odd
  has_value kvctl odd/plain value
  has_value kvctl odd/later value
  assert_equal 4 "$(reported odd .skipped)"
  assert_equal 4 "$(wc -l <followers/odd/skipped)"
  for key in 'gr.*\.txt' kkkk headers; do assert_matches "odd/$key.*: left as it is: ." "$(cat followed)"; done
  eventually 60 has_problem follower_skipping
  run -1 kvctl status
  assert_matches 'complete up to 2[^ ]*, except for 4 keys' "$output"
  assert_matches 'complete up to 2[^ ]*, except for 4 keys' "$(kvctl rule list)"

  kill_followers
  follow odd/ --accept-missing
  eventually 60 lacks_problem follower_skipping
  ask other 'odd/new%FF' --request PUT --data-binary value
  ask other "odd/$long" --request DELETE
  write other odd/headers small
  await_pass odd
  has_value kvctl odd/headers small
  eventually 60 has_problem follower_skipping
  run -0 kvctl unfollow odd/
  assert_matches 'complete up to 2[^ ]*, except for 3 keys' "$output"
}

# bats test_tags=slow
@test "a large value holds up no later change, and the site is not called complete without it" {
  local key written
  run_other_kvnode
  other bucket new large
  write other large/gone value
  follow large/ --rate 10K
  await_pass large
  # It takes more than half an hour at that rate.
  random_file value 20M
  other put large/large value
  written=$(date -u +%FT%T.%3NZ)
  # The second change is made after a pass has seen the large value.
  for key in one two; do
    write other "large/$key" value
    eventually 20 has_value kvctl "large/$key" value
  done
  other del large/gone
  eventually 20 says 'no such key' kvctl stat large/gone
  run -2 kvctl stat large/large
  reports large ".complete_up_to < \"$written\""
  kill_followers
  follow large/
  await_pass large
  kvctl get large/large | cmp - value
}

# bats test_tags=slow,only:readme
@test "a value that exceeds the free space holds up no later change" {
  local number
  mkdir minio
  mkfs.ext4 -q -F -m 0 -b 4096 second.img 40M
  mount -o loop second.img minio
  mounted=$PWD/minio
  run_other_kvnode MinFree=8M
  kvctl bucket new tight
  follow_cluster tight/ --jobs 1
  random_file value 48M
  kvctl put tight/huge value
  eventually 60 grep -q tight/huge followed
  kill_followers
  for number in {1..20}; do write kvctl "tight/$number" value; done
  KVNODE_TOKEN_FILE='' start_follower tight
  # The first pass brings all of them, including those that it finds after the large one.
  eventually 60 grep -q copied followed
  assert_matches 'copied 20 values' "$(cat followed)"
  eventually 45 reports tight '.failure // "" | contains("tight/huge")'
  kvctl del tight/huge
  await_pass tight
}

@test "the follower of a small bucket does not visit the slots of other buckets' keys" {
  run_other_kvnode
  other bucket new small
  write other small/a first
  ask other 'busy/[1-100]' --upload-file old.key
  echo log >faults
  /usr/bin/python3 "$HELPERS/fakes/unreliable_store.py" 9002 "${SOURCE##*:}" 2>proxy.log 3>&- &
  followers+=($!)
  eventually 30 nc -z 127.0.0.5 9002
  FROM=http://127.0.0.5:9002 follow small/
  await_pass small
  kill -STOP "${followers[-1]}"
  ask other 'busy/[101-200]' --upload-file old.key
  write other small/b second
  other delete small/a
  kill -CONT "${followers[-1]}"
  await_pass small
  assert_equal small/b "$(ask kvctl 'small/?list' | jq -r '.keys[]')"
  # The other keys are in about 140 groups.
  (($(grep -oE 'kvnode-slots=[0-9]+' proxy.log | sort -u | wc -l) < 10))
}

@test "closed access, removed expiry and enabled versioning are followed, and other differences are shown" {
  run_other_kvnode
  other bucket new closing
  stores_do set_versioning closing Suspended
  stores_do set_lifecycle closing
  other rule set closing/open/ --public
  write other closing/open/a value
  follow closing/
  eventually 45 says 200 anonymous_status closing/open/a
  kvctl rule set closing/own/ --public --expire 9d --yes

  # A source that cannot be read has closed nothing.
  rules_of kvctl closing >before
  kill_node 5
  restart_follower closing
  eventually 45 reports closing '.failure != null'
  rules_of kvctl closing | diff before -
  start_for_test 5
  write other closing/open/b value
  eventually 45 has_value kvctl closing/open/b value

  # The running follower closes the prefix before it copies what was written afterwards.
  other rule remove closing/open/ --public
  write other closing/open/secret value
  eventually 45 has_value kvctl closing/open/secret value
  assert_equal 401 "$(anonymous_status closing/open/secret)"

  other rule remove closing/tmp/ --yes
  stores_do set_versioning closing Enabled
  other rule set closing/wider/ --public --expire 1d --yes
  restart_follower closing
  await_pass closing
  assert_equal '' "$(kinds_of kvctl closing/tmp/)$(kinds_of kvctl closing/wider/)"
  assert_equal 'expiry public' "$(kinds_of kvctl closing/own/)"
  eventually 60 has_problem follower_differs
  assert_matches '<Status>Enabled' "$(s3_curl "$ENDPOINT/closing?versioning=")"
  eventually 60 says 'differs: only at the source: [^ ]+ closing/wider/' kvctl status
  kvctl status >status.out
  kvctl follow closing/ --from "$SOURCE" --key-file old.key --dry-run >plan.out
  kvctl unfollow closing/ >unfollow.out
  for output in {status,plan,unfollow}.out; do
    assert_equal "$output 2 2" \
      "$output $(grep -c 'differs: only here: .* closing/own/' "$output") $(grep -c 'differs: only at the source: .* closing/wider/' "$output")"
  done
}

# bats test_tags=slow
@test "nothing is copied below a copied public rule while the source's policy cannot be read" {
  local bucket
  run_unreliable_source
  for bucket in exposed private; do other bucket new "$bucket"; done
  other rule set exposed/ --public
  for bucket in exposed private; do FROM=http://127.0.0.5:9002 follow "$bucket/"; done
  kvctl rule set private/own/ --public
  await_pass exposed

  echo policy=exposed >faults
  eventually 45 reports exposed '.failure // "" | contains("policy cannot be read")'
  other rule remove exposed/ --public
  write other exposed/secret value
  eventually 120 says 'policy cannot be read' kvctl status
  # A follower that has lost its record of the copied settings waits too.
  kill -KILL "${followers[1]}"
  rm followers/exposed/copied
  : >followed
  start_follower exposed
  eventually 45 grep -aq 'policy cannot be read' followed
  run -2 kvctl stat exposed/secret
  # The message's remedy lets it continue.
  kvctl rule remove exposed/ --public
  eventually 45 has_value kvctl exposed/secret value
  assert_equal 401 "$(anonymous_status exposed/secret)"

  echo policy=private >faults
  kill -KILL "${followers[2]}"
  write other private/a value
  start_follower private
  eventually 45 has_value kvctl private/a value
}

@test "a follower that can read the source's policy again closes the prefix before it copies, and leaves a canned ACL" {
  local bucket
  run_unreliable_source
  for bucket in shut canned; do
    other bucket new "$bucket"
    other rule set "$bucket/" --public
    FROM=http://127.0.0.5:9002 follow "$bucket/"
  done
  kvctl rule set canned/own/ --public
  s3_curl "$ENDPOINT/canned?acl=" -X PUT -H 'x-amz-acl: public-read'
  other rule remove canned/ --public
  eventually 45 grep -q 'canned/: removed, as at the source' followed
  assert_equal $'canned/ public public: read, list\ncanned/own/ public public: read' "$(rules_of kvctl canned)"

  echo policy=shut >faults
  eventually 45 reports shut '.failure != null'
  other rule remove shut/ --public
  write other shut/secret value
  : >faults
  eventually 45 has_value kvctl shut/secret value
  assert_equal 401 "$(anonymous_status shut/secret)"
}

@test "rules of kvctl are copied exactly, and a start that fails leaves the bucket as it was" {
  run_other_kvnode
  other bucket new exact
  other rule set exact/tmp/ --expire 90min --yes
  other rule set exact/week/ --expire 7d --yes
  other rule set exact/web/ --origins https://app.example.com
  write other exact/a value
  mkdir followers
  touch followers/exact
  run -1 follow exact/
  assert_matches followers/exact "$output"
  assert_equal '' "$(rules_of kvctl exact)$(kinds_of kvctl exact/)"
  [[ $(kvctl bucket list) != *exact* ]]
  rm followers/exact
  follow exact/
  assert_equal "$(rules_of other exact)" "$(rules_of kvctl exact)"
  eventually 45 has_value kvctl exact/a value
  run -1 follow exact/ --keep 90d
  assert_matches 'a follower is at work' "$output"
  assert_equal 'follow keep' "$(kinds_of kvctl exact/)"
  assert_equal $((30 * 86400)) "$(ask kvctl '?rules' | jq '.rules[] | select(.prefix == "exact/" and .kind == "keep").seconds')"
  run -0 kvctl follow exact/ --from "$SOURCE" --key-file old.key --dry-run
  [[ $output != *differs:* ]]
}

@test "the plan, the status and unfollow list what a take-over would miss, and two sites never follow each other" {
  local name
  run_other_kvnode
  kvctl bucket new covered
  # More buckets than fit into one line come before it in the list.
  for name in an-uncovered-bucket-{1..9} uncovered; do kvctl bucket new "$name"; done
  kvctl rule set covered/docs/ --keep 90d --quota 1G
  write kvctl loose-key value
  give_key narrow 'read,list:covered/ status'
  for name in narrow main; do (umask 077 && printf 'aws_access_key_id = %s\n' "$name" >"$name.key"); done
  echo "aws_secret_access_key = $MAIN_SECRET-narrow" >>narrow.key
  echo "aws_secret_access_key = $MAIN_SECRET" >>main.key

  other follow covered/ --from "$ENDPOINT" --key-file main.key --dry-run >plan.out
  for name in narrow loose-key an-uncovered-bucket-9 ' uncovered'; do grep -q "missing after a take-over: .*$name" plan.out; done
  other follow covered/ --from "$ENDPOINT" --key-file narrow.key --dry-run >plan.out
  for name in 'access keys' buckets; do grep -q "check at the first site: .*$name" plan.out; done
  run -1 grep -E 'loose-key|uncovered' plan.out

  follow_cluster covered/
  eventually 60 says "follower on $(uname -n)" other status
  eventually 60 says 'missing after a take-over' other status
  other status >status.out
  write_old_key
  run -1 kvctl follow covered/ --from "$SOURCE" --key-file old.key --yes --directory others
  assert_matches 'follows this site' "$output"
  write kvctl covered/a value
  other unfollow covered/ >unfollow.out
  for output in planned {status,unfollow}.out; do
    cat "$output"
    for name in 'covered/docs/.*90' 'covered/docs/.*1(\.0)? ?G' ' uncovered' loose-key; do grep -qE "missing after a take-over: .*$name" "$output"; done
    grep -q 'check at the first site: .*access keys' "$output"
  done
}

@test "going back leaves the first site with its own rules, and with what the added rule holds" {
  run_other_kvnode
  other bucket new app
  other rule set app/ --quota 10M
  write other app/a old
  follow app/
  eventually 45 has_value kvctl app/a old
  kill_followers
  write other app/unsent lost
  kvctl unfollow app/
  assert_equal keep "$(kinds_of kvctl app/)"
  write kvctl app/a new
  follow_cluster app/
  await_pass app
  has_value other app/a new
  run -2 other get app/unsent
  other unfollow app/
  random_file dump 3M
  for _ in {1..6}; do other put app/dump dump; done
  assert_equal 'size temporary-keep' "$(kinds_of other app/)"
  assert_matches 'and nothing new' "$(other rule list)"
  other undelete app/unsent
  has_value other app/unsent lost
  other rule remove app/ --keep --yes
  assert_equal size "$(kinds_of other app/)"
}
