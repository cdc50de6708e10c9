# shellcheck shell=bash
# Checks of the contents that helpers/data/stores/write-archives gives a cluster, for its store and for its restored backup. They may
# run in any order: a key that a check writes has `new` in its name, or is that of an unfinished upload. To be loaded after archives.

# stranger CURL-ARGUMENT...: like http, without an access key.
stranger() { CURL_HOME=/nonexistent http "$@"; }

# listed N QUERY: the sorted keys in a listing, without those that the checks write.
listed() {
  curl --silent --fail "$(url "$1" "?list$2")" | jq -r '.values[].key' | grep -vE 'new|^(resumed|bucket/pieces)$' | LC_ALL=C sort
}

# lists_expected_keys N QUERY
lists_expected_keys() { diff <(awk '$2 != "absent" { print $1 }' "$CLUSTER/expected") <(listed "$@"); }

# versions KEY JQ-EXPRESSION: evaluates it for each version, newest first.
versions() { curl --silent --fail "$(url 2 "$1?versions")" | jq -r "[.versions[] | $2] | join(\", \")"; }

# purge KEY INDEX: prints the status of an attempt to remove a version. The newest has the index 0.
purge() {
  local version
  version=$(curl --silent --fail "$(url 2 "$1?versions")" | jq -er ".versions[$2].version") || return
  http -X DELETE "$(url 1 "$1?version=$version")"
}

# rule PREFIX KIND JQ-EXPRESSION
rule() {
  curl --silent --fail "$(url 3 '?rules')" |
    jq -r --arg prefix "$1" --arg kind "$2" ".rules[] | select(.prefix == \$prefix and .kind == \$kind) | $3"
}

has_history() { [[ $(history "$1") == "$2" ]]; }

is_absent() { [[ $(http "$(url 1 "$1")") == 404 ]]; }

check_values() {
  local node
  has_expected_values 1 2 3
  for node in 1 2 3; do lists_expected_keys "$node"; done
  assert_equal '200 max-age=60 me' "$(http "$(url 1 page.html)") $(field Cache-Control) $(field Kvnode-Meta-Author)"
}

# Rules of the kinds 4 and 5.
check_versions_and_locks() {
  assert_equal 'three two one, - gone, later locked' "$(history docs/plan), $(history docs/deleted), $(history vault/locked)"
  assert_equal '201 204' "$(http -X PUT -d one "$(url 1 docs/new)") $(http -X PUT -d two "$(url 3 docs/new)")"
  assert_equal 'two one' "$(history docs/new)"
  assert_equal 403 "$(purge vault/locked 1)"
  assert_equal 201 "$(http -X PUT -d new "$(url 1 vault/new)")"
  assert_equal 'governance 403' "$(versions vault/new .lock) $(purge vault/new 0)"
}

# Rules of the kinds 1 and 6.
check_expiry() {
  local text
  assert_equal 201 "$(http -X PUT -d new "$(url 1 tmp/new)")"
  for text in one two three four; do curl --silent --fail -X PUT -d "$text" "$(url 2 logs/new)"; done
  eventually 60 is_absent tmp/new
  eventually 60 has_history logs/new 'four three two'
}

# Rules of the kinds 2, 3, 7 and 8.
check_public_access() {
  local node key statuses preflight=(-X OPTIONS -H 'Access-Control-Request-Method: GET')
  for node in 1 2 3; do
    statuses=$(for key in photos/cat docs/plan site/{index.html,notes.txt,draft-1.html,draft-10.html}; do
      echo "$key $(stranger "$(url "$node" "$key")")"
    done | paste -sd ' ')
    assert_equal 'photos/cat 200 docs/plan 401 site/index.html 200 site/notes.txt 401 site/draft-1.html 401 site/draft-10.html 200' \
      "$statuses"
  done
  assert_equal 401 "$(stranger -X PUT -d new "$(url 1 photos/new)")"
  assert_equal 200 "$(stranger "${preflight[@]}" -H 'Origin: https://app.example.com' "$(url 2 photos/cat)")"
  assert_equal 403 "$(stranger "${preflight[@]}" -H 'Origin: https://other.example.com' "$(url 2 photos/cat)")"
  assert_equal 200 "$(http "${S3[@]}" "$(url 3 'site?policy=')")"
  assert_equal 'Allow arn:aws:s3:::site/*.html, Deny arn:aws:s3:::site/draft-?.html' \
    "$(jq -r '[.Statement[] | "\(.Effect) \(.Resource)"] | join(", ")' body)"
}

has_counted_team() { [[ $(rule team/ size '"\(.used) \(.bytes) \(.incomplete)"') == '40960 65536 null' ]]; }

# The rule of the kind 11.
check_size() {
  eventually 60 has_counted_team
  random_file fitting 20000
  random_file excessive 30000
  assert_equal 507 "$(http -T excessive "$(url 3 team/new)")"
  assert_equal 201 "$(http -T fitting "$(url 3 team/new)")"
}

check_imported_values() {
  assert_equal 'signed draft, - removed' "$(history imported/contract), $(history imported/removed)"
  assert_equal '2020-01-01T00:00:01.123Z true null null, 2020-01-01T00:00:00.123Z null compliance 2099-01-01T00:00:00.000Z' \
    "$(versions imported/contract '"\(.time) \(.hold) \(.lock) \(.until)"')"
  assert_equal '2020-01-01T00:00:03.123Z, 2020-01-01T00:00:02.123Z' "$(versions imported/removed .time)"
  assert_equal '403 403' "$(purge imported/contract 0) $(purge imported/contract 1)"
  assert_equal '200 Wed, 01 Jan 2020 00:00:01 GMT' "$(http "${S3[@]}" "$(url 1 imported/contract)") $(field Last-Modified)"
  assert_equal 200 "$(http "${S3[@]}" "$(url 1 'imported?list-type=2')")"
  assert_matches '<Key>contract</Key><LastModified>2020-01-01T00:00:01' "$(cat body)"
}

has_mirror_report() { [[ $(rule mirror/ follow .complete_up_to) == 20* ]]; }

# Rules of the kinds 9 and 10.
check_followed_prefixes() {
  local import=(-X PUT -d new -H 'Kvnode-Original: time=1577836800000' "$(url 1 importing/new)")
  assert_equal 'http://127.0.0.5:9000 http://127.0.0.5:9000' "$(rule importing/ follow .source) $(rule mirror/ follow .source)"
  assert_equal '403 403' "$(http -X PUT -d new "$(url 1 importing/new)") $(http -X PUT -d new "$(url 2 mirror/new)")"
  # Only the access key that has set the rule may import.
  assert_equal '403 201' "$(http "${import[@]}") $(http --user importer:secret-of-importer "${import[@]}")"
  eventually 60 has_mirror_report
  kvctl_of_root unfollow mirror/
  assert_equal 201 "$(http -X PUT -d new "$(url 2 mirror/new)")"
}

check_keys_and_history() {
  local node changed=(root:{admin,main} main:{docs/,app,revoked,tmp/,photos/,team/,site/draft-,site/,vault/,logs/,imported/,mirror/}
    main:importer importer:importing/)
  for node in 1 2 3; do
    assert_equal 200 "$(http --user app:secret-of-app "$(url "$node" docs/plan)")"
    assert_equal 403 "$(http --user app:secret-of-app "$(url "$node" vault/locked)")"
    assert_equal 401 "$(http --user revoked:secret-of-revoked "$(url "$node" docs/plan)")"
  done
  assert_equal main "$(curl --silent --fail "$(url 1 '?tokens')" | jq -r '.tokens[] | select(.name == "app") | .made_by')"
  kvctl_of_root rule set new/ --quota 1G
  curl --silent --fail "$(url 2 '?changes')" | jq '.changes | reverse' >changes
  # Who changed which access key or prefix, in order. One command may make several changes.
  assert_equal "${changed[*]}" \
    "$(jq -r '.[] | "\(.token):\(.what | split(" ") | last)"' changes | uniq | head -n "${#changed[@]}" | paste -sd ' ')"
  assert_equal 'none, size 1.0 MiB, node1, 127.0.0.1; size 1.0 MiB, size 64 KiB, node1, 127.0.0.1' \
    "$(jq -r 'map(select(.what | endswith("team/")) | [.before, .after, .host, .client] | join(", ")) | join("; ")' changes)"
  assert_matches 'new/$' "$(jq -r 'last.what' changes)"
}

# The remaining checks are of contents that the archives have since 21cb3a9e.

# problem N CODE FIGURE: prints that figure of a problem in the host's status. Fails if the host does not report the problem.
problem() {
  told "$1" | jq -er --arg code "$2" --arg figure "$3" '.[to_entries[] | select(.value == $code).key | sub("code$"; $figure)]'
}

check_session_and_key_name() {
  local node
  for node in 1 2 3; do
    assert_equal '200 403' \
      "$(http --user user@example.org:secret-of-user "$(url "$node" logs/job)") $(
        http --user user@example.org:secret-of-user "$(url "$node" '?list')")"
  done
  assert_matches ' user@example.org/nightly ' "$(kvctl_of_root versions logs/job --sessions)"
}

# Rules of the kind 12.
check_temporary_keep_rules() {
  local century=$((36500 * 86400))
  assert_equal "$century null" "$(rule importing/ temporary-keep '"\(.seconds) \(.closed)"')"
  assert_matches "^$century 20" "$(rule returned/ temporary-keep '"\(.seconds) \(.closed)"')"
  assert_equal '- unsent' "$(history returned/unsent)"
}

# `/paused` and `/released`. An old version whose rule is missing for another reason would stay.
check_paused_expiry() {
  local node
  for node in 1 2 3; do assert_equal paused "$(curl --silent --fail "$(url "$node" '?rules')" | jq -r .expiry)"; done
  assert_equal 'two one' "$(history released/draft)"
  kvctl_of_root rule resume --yes
  check_expiry
  eventually 60 has_history released/draft two
  assert_equal '- unsent' "$(history returned/unsent)"
}
