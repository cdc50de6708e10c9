# Clusters of earlier builds are upgraded host by host, while clients write, read, delete and list through all hosts.
# Those of 739ddd1, which knows no layout, do not serve until all hosts are upgraded.
#
# KVNODE_739DDD1, KVNODE_CEF3BCE, KVNODE_E1AF79B, KVNODE_AB8B73A0 and KVNODE_E0279C7A name the earlier builds of kvnode, as
# scripts/build-commit makes them. With KVNODE_LONG set those that are not named are built here, which takes minutes.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/layout
load ../helpers/lib/digests
load ../helpers/lib/audit
load ../helpers/lib/founded
load ../helpers/lib/sessions

LARGE_BYTES=$((64 << 20))
# Of some thousand requests.
OVERTAKEN_MAX=5

setup_file() {
  export BATS_TEST_TIMEOUT=1800
  local commit
  for commit in 739ddd1 cef3bce e1af79b ab8b73a0 e0279c7a; do
    if [[ ! -v $(setting_of "$commit") && -z $(lack_of "$commit") ]]; then
      "$REPOSITORY/scripts/build-commit" "$commit" "$BATS_FILE_TMPDIR/$commit" 2>"$BATS_FILE_TMPDIR/log" || {
        tail -n 30 "$BATS_FILE_TMPDIR/log" >&2
        return 1
      }
      export "$(setting_of "$commit")=$BATS_FILE_TMPDIR/$commit/kvnode"
    fi
  done
}

setup() {
  export CLUSTER=$BATS_TEST_TMPDIR/cluster
  prepare_audit
  cd "$BATS_TEST_TMPDIR" || return
}

teardown() {
  kill_clients
  remove_cluster
}

# setting_of COMMIT: the variable that names its build.
setting_of() { echo "KVNODE_${1^^}"; }

# lack_of COMMIT: why there is no build of it, if so.
lack_of() {
  local setting
  setting=$(setting_of "$1")
  if [[ -v $setting ]]; then
    if [[ ! -x ${!setting} ]]; then echo "$setting names no program"; fi
  elif [[ -z ${KVNODE_LONG-} ]]; then
    echo "building the kvnode of $1 takes minutes: $setting does not name it, and KVNODE_LONG is not set"
  elif ! git -C "$REPOSITORY" cat-file -e "$1^{commit}" 2>/dev/null; then
    echo "the history does not have $1, as in a shallow clone or without git"
  fi
}

# start_earlier COMMIT COPIES: four nodes of that build, and clients on all of them.
start_earlier() {
  local lack setting node
  lack=$(lack_of "$1")
  if [[ $lack ]]; then skip "$lack"; fi
  setting=$(setting_of "$1")
  require_free_ports
  write_configurations
  if (($2 > 1)); then
    for node in "${NODES[@]}"; do list_copies "$node" "$2" "${NODES[@]}"; done
  fi
  KVNODE=${!setting} start_cluster
  if [[ $1 != 739ddd1 ]]; then eventually 60 is_settled 0 "${NODES[@]}"; fi
  start_clients 20
}

# now: by the clock of the clients.
now() { /usr/bin/python3 -c 'import time; print(time.monotonic_ns())'; }

# upgrade N: as systemctl restart does it, under the load. Writes down from when to when requests may fail.
upgrade() {
  local begin
  clients_go_on
  begin=$(now)
  stop_node "$1"
  start_node "$1"
  eventually 60 all_serve
  echo "$begin $(now) $1" >>"$AUDIT/restarts"
}

# was_down_since TIME: every request may have failed from then until now.
was_down_since() {
  local node
  for node in "${NODES[@]}"; do echo "$1 $(now) $node" >>"$AUDIT/restarts"; done
}

# stop_node N
stop_node() {
  kill "$(node_pid "$1")"
  eventually 120 node_is_gone "$1"
}

# Every host has the values of every host.
all_serve() {
  local node owner
  for node in "${NODES[@]}"; do
    for owner in "${NODES[@]}"; do
      curl --silent --fail --max-time 10 --output /dev/null "$(url "$node" "$(still_value_of "$owner")")" || return 1
    done
  done
}

# still_value_of N: a key that node N owns, and that the clients only read.
still_value_of() {
  local number=0
  until [[ $(owner_of "still$number.0") == "$1" ]]; do number=$((number + 1)); done
  echo "still$number.0"
}

# Every client that can has some more requests done.
clients_go_on() {
  cp "$AUDIT/progress" "$AUDIT/before"
  eventually 200 clients_have_progressed
}

clients_have_progressed() {
  awk 'NR == FNR { before[$1] = $2; next } !/large|list/ { clients++; more += $2 >= before[$1] + 5 }
    END { exit !(clients > 0 && more == clients) }' "$AUDIT/before" "$AUDIT/progress"
}

# passes FROM TO: what is written through one node is read through the other, whichever node owns it.
passes() {
  local owner key
  for owner in "${NODES[@]}"; do
    key=$(key_owned_by "$owner" "from$1to$2-")
    random_file large "$LARGE_BYTES"
    curl --silent --fail --upload-file large "$(url "$1" "$key")"
    get "$2" "$key" | cmp large
    echo "small $key" >small
    assert_equal "$key" "$(put "$1" "$key" small)"
    curl --silent --fail --dump-header fields "$(url "$2" "$key")" | cmp small
    replace_tagged "$2" "$key"
    assert_equal '' "$(del "$1" "$key")"
    assert_equal 404 "$(curl --silent --output /dev/null --write-out '%{http_code}' "$(url "$2" "$key")")"
  done
}

# replace_tagged N KEY: replaces a value on the condition that it has the tag that was told in the file fields.
replace_tagged() {
  local tag
  tag=$(tr -d '\r' <fields | awk 'tolower($1) == "etag:" { print $2 }')
  assert_equal 204 "$(curl --silent --header "If-Match: $tag" --upload-file small --write-out '%{http_code}' "$(url "$1" "$2")")"
}

# nothing_was_wrong COPIES
nothing_was_wrong() {
  end_audit
  sed 's/^/# /' "$AUDIT/summary" >&3
  cat "$AUDIT/faults"
  "$HELPERS/lib/linearizable.py" "$AUDIT/history"
  [[ ! -s $AUDIT/log && ! -s $AUDIT/faults ]]
  : >overtaken
  unexplained_errors "$1" | tee unexplained
  [[ ! -s unexplained ]]
  (($(wc -l <overtaken) <= OVERTAKEN_MAX))
}

# unexplained_errors COPIES: the requests that neither the upgrade of a host nor another writer has made fail.
unexplained_errors() {
  local call end host key reason
  while read -r call end host key reason; do
    if may_fail "$1" "$call" "$end" "${host##*.}" "$key"; then continue; fi
    if (($1 == 3)) && [[ $reason == *'not known whether it was done'* ]] && has_rival "$call" "$end" "$key"; then
      echo "$key" >>overtaken
    else
      echo "through $host, $key: $reason"
    fi
  done <"$AUDIT/errors"
}

# has_rival CALL END KEY: whether another write of the key was made meanwhile. A host that has just started may count as slow, and earlier
# releases do not avoid it. Two hosts then decide about one key, and the write that loses has an unknown outcome (docs/failures.md).
has_rival() {
  awk -v call="$1" -v end="$2" -v key="$3" '$3 == key && $4 != "get" && $2 != "-" && $NF != "refused" && $1 < end && $2 > call { found = 1 }
    END { exit !found }' "$AUDIT/history"
}

# may_fail COPIES CALL END N KEY: whether a request went through a host that was being upgraded, or needed its only copy.
may_fail() {
  local begin end node
  while read -r begin end node; do
    if (($2 > end || $3 < begin)); then continue; fi
    if [[ $4 == "$node" ]]; then return 0; fi
    if (($1 == 1)) && [[ $5 == '?list' || $(owner_of "$5") == "$node" ]]; then return 0; fi
  done <"$AUDIT/restarts"
  return 1
}

# upgrades COMMIT COPIES
upgrades() {
  start_earlier "$@"
  upgrade_all
  nothing_was_wrong "$2"
}

upgrade_all() {
  upgrade 1
  upgrade 2
  clients_go_on
  passes 1 3
  passes 3 1
  clients_go_on
  upgrade 3
  upgrade 4
  eventually 120 is_settled 0 "${NODES[@]}"
  clients_go_on
}

# serves_again_since TIME: after a pause of the whole cluster, all that was acknowledged is there and no value has moved.
serves_again_since() {
  eventually 120 is_settled 0 "${NODES[@]}"
  assert_equal 1 "$(status 1 layout)"
  eventually 60 all_serve
  was_down_since "$1"
  clients_go_on
  passes 1 3
  nothing_was_wrong 1
}

@test "from 739ddd1, with all hosts stopped" {
  local begin node
  start_earlier 739ddd1 1
  clients_go_on
  begin=$(now)
  for node in "${NODES[@]}"; do stop_node "$node"; done
  for node in "${NODES[@]}"; do start_node "$node"; done
  serves_again_since "$begin"
}

# files_of N: the values on its disk, with their bytes.
files_of() { find "$CLUSTER/node$1/values" -type f -exec md5sum {} + | sort; }

@test "a host among those of 739ddd1 names them, serves nothing and loses nothing" {
  local begin node key line='node2, node3, node4 run 0.1.0 and must be upgraded; this version does not serve beside 0.1.0'
  start_earlier 739ddd1 1
  clients_go_on
  begin=$(now)
  stop_node 1
  files_of 1 >before
  start_node 1
  eventually 30 has_status 1 progress "no layout yet: $line"
  key=$(still_value_of 1)
  assert_equal "ERROR: GET $key: no layout yet: $line" "$(get 1 "$key")"
  assert_matches "^ERROR: .*$line" "$(del 2 "$key")"
  # Each refused request has a line of its own.
  assert_equal 3 "$(grep -v ' refused: ' "$CLUSTER/node1.log" | grep -c 'runs 0.1.0 and must be upgraded')"
  files_of 1 | diff before -
  for node in 2 3 4; do
    stop_node "$node"
    start_node "$node"
  done
  serves_again_since "$begin"
}

@test "from cef3bce, with three copies" { upgrades cef3bce 3; }

@test "from cef3bce, with one copy" { upgrades cef3bce 1; }

@test "from e1af79b, with three copies" { upgrades e1af79b 3; }

# start_earlier_by_init COMMIT: the README's cluster of that build, with a rule that keeps versions and a deleted key below it.
# Sets `earlier` to that build.
start_earlier_by_init() {
  local setting text
  if [[ $(lack_of "$1") ]]; then skip "$(lack_of "$1")"; fi
  if ((EUID != 0)); then skip 'mounting needs root'; fi
  setting=$(setting_of "$1")
  earlier=${!setting}
  require_free_ports
  KVNODE=$earlier found_by_init "${NODES[@]}"
  mount_disks
  show_key
  KVNODE=$earlier start_cluster
  KVNODE=$earlier kvctl_of_root status --wait
  # The keys that are passed between the two releases begin so.
  KVNODE=$earlier kvctl_of_root rule set from --keep 7d
  for text in first second; do curl --silent --fail -X PUT --data "$text" "$(url 2 from-before)"; done
  del 3 from-before
}

# Upgrades that cluster under load, and checks the versions from before and during the upgrade.
upgrades_with_versions() {
  start_clients 20
  upgrade_all
  nothing_was_wrong 3
  kvctl_of_root status --wait
  kvctl_of_root rule set from-before --size 1M
  eventually 60 lists_rule 'quota 1.0 MiB, 12 KiB used'
  kvctl_of_root undelete from-before
  assert_equal 'second 4' "$(get 4 from-before) $(kvctl_of_root versions from-before | wc -l)"
  assert_equal 4 "$(kvctl_of_root versions "$(key_owned_by 1 from3to1-)" | wc -l)"
}

@test "from ab8b73a0, on the README's cluster, with a rule that keeps versions" {
  start_earlier_by_init ab8b73a0
  upgrades_with_versions
}

@test "from e0279c7a, on the README's cluster, with versions, a size and the history" {
  local node
  start_earlier_by_init e0279c7a
  curl --silent --fail -X PUT "$(url 2 '?rules&prefix=from-team/&size=65536')"
  random_file report 40960
  curl --silent --fail --upload-file report "$(url 1 from-team/report)"
  # The audit expects only its own keys in a listing. The old version and the delete marker count towards the size.
  del 1 from-team/report
  changes 1 >changes-before
  assert_matches '"what":"[^"]*from-team/[^}]*"token":"main"' "$(head -n 1 changes-before)"
  upgrades_with_versions
  eventually 60 lists_rule 'quota 64 KiB, 44 KiB used'
  for node in "${NODES[@]}"; do
    assert_equal 507 "$(curl --silent --output /dev/null --write-out '%{http_code}' --upload-file report "$(url "$node" from-team/second)")"
    # The latest change is the size that was set after the upgrade.
    changes "$node" | tail -n +2 | diff changes-before -
  done
  echo small | curl --silent --fail --upload-file - "$(url 4 from-team/small)"
}

@test "a host of e0279c7a refuses a temporary key cleanly, and stores what an upgraded host accepts with it" {
  local session
  start_earlier_by_init e0279c7a
  stop_node 2
  start_node 2
  session=$(eventually 60 assume_role main "$MAIN_SECRET" RoleSessionName=job)
  assert_equal 200 "$(as_session "$session" 2 from-bucket -X PUT)"
  assert_equal 200 "$(as_session "$session" 2 from-bucket/key -X PUT --data text)"
  assert_equal 403 "$(as_session "$session" 3 from-bucket/key)"
  assert_matches '<Code>InvalidAccessKeyId<' "$(cat body)"
  assert_equal text "$(get 3 from-bucket/key)"
  assert_matches ' main/job ' "$(kvctl_of_root versions from-bucket/key --sessions)"
}

@test "a downgrade to e0279c7a keeps the access keys and the rules, and that release uses this one's backups" {
  local current=$KVNODE node rules
  start_earlier_by_init e0279c7a
  for node in "${NODES[@]}"; do replace_node "$node" "$current"; done
  kvctl_of_root rule set team/ --size 1M
  kvctl_of_root rule set tmp/ --expire 7d --public --yes
  kvctl_of_root token new later --allow read >later.token
  rules=$(kvctl_of_root rule list --json | jq -c '[.rules[] | del(.used)]')
  # The earlier release does not list this rule, but must pass it on.
  curl --silent --fail -X PUT "$(url 2 '?rules&prefix=imported/&temporary-keep=30d')"
  kvctl_of_root backup vault
  for node in "${NODES[@]}"; do replace_node "$node" "$earlier"; done
  KVNODE=$earlier
  kvctl_of_root status --wait
  assert_equal "$rules" "$(kvctl_of_root rule list --json | jq -c '[.rules[] | del(.used)]')"
  kvctl_of_root undelete from-before
  assert_equal second "$(curl --silent --fail --user "later:$(cat later.token)" "$(url 3 from-before)")"
  kvctl_of_root restore vault --dry-run
  kvctl_of_root backup vault
  "${current%/*}/kvctl" verify-backup vault
  kvctl_of_root rule set later/ --public --yes
  replace_node 1 "$current"
  assert_matches '"kind":"temporary-keep"' "$(curl --silent --fail "$(url 1 '?rules')")"
}

@test "a key ID from another store is refused until the last host of e0279c7a is upgraded" {
  local current=$KVNODE node
  start_earlier_by_init e0279c7a
  run -1 kvctl_of_root access-key new user@example.org --allow read
  assert_equal 'kvctl: TOKENS: names such as user@example.org need 0.15.0 on all hosts; upgrade them first' "$output"
  for node in 1 2 3; do replace_node "$node" "$current"; done
  run ! kvctl_of_root access-key new user@example.org --allow read
  assert_matches '^kvctl: TOKENS: names such as user@example.org need all hosts, and node4 must be started or upgraded' "$output"
  replace_node 4 "$current"
  eventually 60 kvctl_of_root access-key new user@example.org --allow read
  # Once it is revoked, the earlier release can read the settings again, although their history names the key.
  kvctl_of_root access-key revoke user@example.org
  replace_node 4 "$earlier"
  eventually 60 curl --silent --fail "$(url 4 '?changes')"
  assert_matches 'key user@example.org' "$(changes 4)"
}

# changes N: the history of access keys and rules, a line for each change, the latest first.
changes() { curl --silent --fail "$(url "$1" '?changes')" | jq -c '.changes[] | {time, what, before, after, token, client, host}'; }

lists_rule() { [[ $(kvctl_of_root rule list) == *"$1"* ]]; }

# replace_node N PROGRAM
replace_node() {
  kill_node "$1"
  KVNODE=$2 start_node "$1"
  eventually 60 is_settled 0 "${NODES[@]}"
}

# start_beside_e1af79b COPIES: only node 1 is upgraded. Sets `hosts`.
start_beside_e1af79b() {
  local node
  hosts=()
  if [[ $(lack_of e1af79b) ]]; then skip "$(lack_of e1af79b)"; fi
  require_free_ports
  write_configurations
  be_patient
  for node in "${NODES[@]}"; do
    list_copies "$node" "$1" "${NODES[@]}"
    hosts+=("$(node_address "$node"):$PORT")
  done
  KVNODE=$KVNODE_E1AF79B start_cluster
  eventually 60 is_settled 0 "${NODES[@]}"
  replace_node 1 "$KVNODE"
}

@test "digests in trailers and votes in batches work beside e1af79b, which knows neither" {
  start_beside_e1af79b 3
  replace_node 3 "$KVNODE"
  stores_with_digests
  echo small >small
  curl --silent --parallel --write-out '%{http_code}\n' --upload-file small "$(url 1 'small[1-500]')" >statuses
  assert_equal 500 "$(grep -c '^20[01]$' statuses)"
  # Their level is known from their greeting, so they are sent no batch that they would refuse.
  run -1 grep 'the question 18' "$CLUSTER"/node[24].log
}

# checksums_beside_e1af79b COPIES: node 1 is upgraded, and then downgraded again.
checksums_beside_e1af79b() {
  start_beside_e1af79b "$1"
  "$HELPERS/clients/s3_checksums.py" beside_earlier_hosts "${hosts[0]}"
  "$HELPERS/clients/s3_checksums.py" what_earlier_hosts_have "${hosts[0]}"
  replace_node 1 "$KVNODE_E1AF79B"
  "$HELPERS/clients/s3_checksums.py" what_earlier_hosts_have "${hosts[@]}"
}

@test "S3's newer checksums are checked or refused beside e1af79b, with one copy" { checksums_beside_e1af79b 1; }

@test "S3's newer checksums are checked or refused beside e1af79b, with three copies" { checksums_beside_e1af79b 3; }

@test "versions wait for the last host of e1af79b, which then refuses the store" {
  local node rule
  start_beside_e1af79b 3
  rule=$(url 1 '?rules&prefix=docs/&keep=7d')
  echo before | curl --silent --fail --upload-file - "$(url 2 docs/a)"
  assert_matches 'node2, node3 and node4 must be started or upgraded' "$(curl --silent -X PUT "$rule")"
  assert_matches 'quotas need all hosts, and node2, node3 and node4 must' "$(curl --silent -X PUT "${rule/keep=7d/size=1T}")"
  assert_equal 'kvnode 1' "$(sort -u "$CLUSTER"/node?/format)"
  assert_equal null "$(curl --silent --fail "$(url 1 'docs/a?versions')" | jq -r '.versions[].version')"
  for node in 2 3 4; do replace_node "$node" "$KVNODE"; done
  curl --silent --fail -X PUT "$rule"
  assert_equal '' "$(del 3 docs/a)"
  assert_equal before "$(curl --silent --fail "$(url 4 "docs/a?version=$(
    curl --silent --fail "$(url 1 'docs/a?versions')" | jq -r '.versions[1].version')")")"
  kill_node 2
  run -78 timeout 60 "$KVNODE_E1AF79B" --config "$CLUSTER/node2.conf"
  assert_matches "its file 'format' says 'kvnode 3" "$output"
}
