# Rules by prefix: expiry and public access. The tests share one cluster; rules-hosts.bats has those that need their own.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/kvctl
load ../helpers/lib/layout
load ../helpers/lib/settings

setup_file() {
  prepare_closed_cluster 3
  start_closed_cluster
}

teardown_file() { kill_cluster; }

setup() { enter_closed_test; }

# Every test starts without rules, because the manual fixes the prefixes of its examples and some tests check the whole list.
teardown() {
  local prefix
  for prefix in $(kvctl rule list --json | jq -r '[.rules[].prefix] | unique[]'); do kvctl rule remove "$prefix"; done
}

@test "the examples of rules.md work as they stand" {
  export KVNODE_CONFIG=$CLUSTER/node1.conf PATH=${KVCTL%/*}:$PATH
  store photos/cat
  example docs/rules.md 'Run these on any host'
  assert_all_answer 200 - photos/cat
  example docs/rules.md 'To end a rule'
  assert_all_answer 401 - photos/cat
}

@test "a public prefix can be read in every dialect, and neither listed nor changed" {
  store public/a
  store publicity
  kvctl rule set public/ --public
  assert_all_answer 200 - public/a
  assert_equal 'value of public/a' "$(get 2 public/a)"
  assert_equal 200 "$(answer 3 - public/a -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD')"
  assert_all_answer 401 - publicity
  assert_all_answer 401 - 'public/?list'
  assert_all_answer 401 - public/a -X DELETE
  assert_all_answer 401 - '?rules&prefix=public/&expire=1' -X PUT -d ''
  answer 1 - '?rules'
  run ! grep public/ body
}

@test "a bucket that all may list and delete in does not open the uploads of others" {
  local s3=(-H 'x-amz-content-sha256: UNSIGNED-PAYLOAD')
  answers 200 1 root open -X PUT "${s3[@]}" -H 'x-amz-acl: public-read-write'
  assert_all_answer 200 - 'open/?list'
  assert_all_answer 401 - '?leftovers&below=open/'
  assert_all_answer 401 - '?leftovers&below=open/&idle=0' -X DELETE
  assert_all_answer 200 root '?leftovers&below=open/'
}

@test "an expiry says what would go at once, asks, and then deletes only that" {
  store tmp/old
  store tmpfile
  eventually 10 sh -c "'$KVCTL' rule set tmp/ --expire 2s --dry-run --config '$CLUSTER/node1.conf' 2>&1 | grep -q '1 value (17 B'"
  ends_with 64 kvctl rule set tmp/ --expire 2s </dev/null
  assert_matches '1 value .* below tmp/ would be deleted at once.*add --yes' "$stderr"
  on_terminal "$KVCTL" rule set tmp/ --expire 2s --config "$CLUSTER/node1.conf" <<<n
  assert_matches 'Set the expiry\? .*nothing was set' "$output"
  assert_equal 'no rules' "$(kvctl rule list)"
  kvctl rule set tmp/ --expire 2s --yes
  store tmp/new
  eventually 15 is_empty tmp/
  assert_all_answer 404 root tmp/old
  assert_all_answer 200 root tmpfile
}

@test "a key manages the rules below its prefix, and sees only those that touch it" {
  (umask 077 && kvctl access-key new owner --bucket photos --allow all >owner.token && kvctl access-key new user --bucket photos >user.token)
  kvctl rule set secret/ --public
  ends_with 0 kvctl rule set photos/tmp/ --expire 1d --yes --token-file owner.token
  ends_with 1 kvctl rule set photo --public --token-file owner.token
  ends_with 1 kvctl rule remove photos/tmp/ --token-file user.token
  assert_matches 'lacks manage permission' "$stderr"
  ends_with 0 kvctl rule list --json --token-file user.token
  assert_equal "[('photos/tmp/', 86400)]" "$(json '[(r["prefix"], r["seconds"]) for r in d["rules"]]' <<<"$output")"
  ends_with 0 kvctl rule set photos/tmp/keep/ --expire 30d --yes
  assert_matches 'the rule of photos/tmp/ holds too: expires after 1d' "$stderr"
}

@test "bad rules are refused in one line, and change nothing" {
  local words
  for words in '--expire 0' '--expire 1500ms' '--expire soon' '--origins example.com' ''; do
    # shellcheck disable=SC2086 # Several words.
    ends_with 64 kvctl rule set tmp/ $words --yes
    assert_equal 1 "${#stderr_lines[@]}"
  done
  ends_with 64 kvctl rule set '' --expire 1s --yes
  assert_equal 400 "$(answer 1 root '?rules&prefix=&expire=1' -X PUT)"
  assert_equal 400 "$(answer 1 root '?rules&prefix=%00kvnode/&public' -X PUT)"
  ends_with 2 kvctl rule remove tmp/
  assert_equal 'no rules' "$(kvctl rule list)"
}
