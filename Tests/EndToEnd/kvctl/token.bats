# kvctl access-key new, with files as the package's hosts have them.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/kvctl

setup() { cd "$BATS_TEST_TMPDIR" || return; }

@test "the first token for S3 makes a file that the nodes' group can read, and nobody else" {
  if ((EUID != 0)); then skip "only root can give files away"; fi
  install -d -m 750 -g nogroup private
  ends_with 0 "$KVCTL" access-key new backup --s3 --allow all --file private/tokens
  assert_equal "root nogroup 640" "$(stat -c '%U %G %a' private/tokens)"
  assert_matches "private/tokens has backup now; .*: systemctl reload kvnode$" "$stderr"
  ends_with 0 "$KVCTL" access-key new other --allow read --file private/tokens
  assert_equal "2 root nogroup 640" "$(wc -l <private/tokens) $(stat -c '%U %G %a' private/tokens)"
}

@test "many first tokens at once each get their line" {
  local number makers=()
  mkdir -m 700 private
  for number in {1..10}; do
    "$KVCTL" access-key new "many$number" --allow read --file private/tokens >/dev/null 2>&1 3>&- &
    makers+=($!)
  done
  wait "${makers[@]}"
  assert_equal 10 "$(wc -l <private/tokens)"
}
