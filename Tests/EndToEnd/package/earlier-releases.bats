# What earlier releases have stored opens whole. helpers/data/stores/README.md says how the archives came about.
# The store of 0.10.0 and the archives of later releases have suites of their own.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/layout
load ../helpers/lib/parts
load ../helpers/lib/founded
load ../helpers/lib/archives
load ../helpers/lib/archived-contents

setup() {
  prepare_test_cluster
  rm -rf "$CLUSTER"/node?
  be_patient
  cd "$BATS_TEST_TMPDIR" || return
}

teardown() { remove_cluster; }

# opens RELEASE COPIES: three nodes on what that release has written give all of it, through each.
opens() {
  local node
  unpack "$1"
  for node in 1 2 3; do list_copies "$node" "$2" 1 2 3; done
  serves_expected
}

serves_expected() {
  local node
  for node in 1 2 3; do launch_node "$node"; done
  for node in 1 2 3; do await_node "$node"; done
  eventually 120 is_settled 0 1 2 3
  has_expected_values 1 2 3
  assert_equal "$(($(wc -l <"$CLUSTER/expected") - 1))" "$(curl --silent --fail "$(url 2 '?list')" | jq '.values | length')"
}

@test "the values of three hosts of the first release, which knew no layout, stay where they are" {
  opens 739ddd1 1
  assert_equal 1 "$(status 1 layout)"
  diff <(tar --list --file "$HELPERS/data/stores/739ddd1.tar.xz" | grep -o 'node./values/.*[^/]$' | sort) \
    <(cd "$CLUSTER" && find node?/values -type f | sort)
}

@test "the values of three hosts with three copies, and how their disks have voted" {
  opens cef3bce 3
  assert_equal 'max-age=60 me' "$(curl --silent --head "$(url 1 page.html)" | tr -d '\r' |
    awk -F ': ' 'tolower($1) == "cache-control" { cache = $2 } tolower($1) == "kvnode-meta-author" { name = $2 }
      END { print cache, name }')"
}

@test "plain and packed values and values in parts; the unfinished uploads beside them can be completed" {
  # The uploads are as old as the archive.
  configure all expiry '[S3]' UploadExpiry=36500d
  opens e1af79b 1
  completes_resumable_upload
  completes_multipart_upload
}

@test "the README's cluster with its disks, versions, a lock, keys and rules" {
  local node version
  if ((EUID != 0)); then skip 'mounting needs root'; fi
  rm -r "$CLUSTER"
  for node in 1 2 3; do format_disks "$node"; done
  mount_disks
  unpack ab8b73a0
  adapt_paths
  certify_again
  be_patient
  show_key
  serves_expected
  assert_equal 6 "$(kvctl_of_root disk list | grep -cE '^node[1-3]/[12] +ok ')"
  assert_equal 'docs/ photos/ tmp/ vault/' "$(kvctl_of_root rule list --json | jq -r '[.rules[].prefix] | unique | join(" ")')"
  assert_equal 204 "$(http -X PUT --data four "$(url 1 docs/plan)")"
  assert_equal 'four three two one, - gone' "$(history docs/plan), $(history docs/deleted)"
  version=$(curl --silent --fail "$(url 1 'vault/locked?versions')" | jq -r '.versions[1].version')
  assert_equal 403 "$(http -X DELETE "$(url 1 "vault/locked?version=$version")")"
  assert_equal 'later locked' "$(history vault/locked)"
  unset CURL_HOME
  for node in 1 2 3; do
    assert_equal '200 401' "$(http "$(url "$node" photos/cat)") $(http "$(url "$node" docs/plan)")"
    assert_equal 200 "$(http --user app:secret-of-app "$(url "$node" docs/plan)")"
    assert_equal 403 "$(http --user app:secret-of-app "$(url "$node" vault/locked)")"
    assert_equal 401 "$(http --user revoked:secret-of-revoked "$(url "$node" docs/plan)")"
  done
}

@test "a backup of 0.10.0 is restored onto empty hosts, with its values, versions, keys, rules and uploads" {
  if ((EUID != 0)); then skip 'mounting needs root'; fi
  rm -r "$CLUSTER"
  start_from_backup e0279c7a-backup
  check_values
  check_versions_and_locks
  check_public_access
  check_size
  check_imported_values
  check_followed_prefixes
  check_keys_and_history
  completes_resumable_upload
  completes_multipart_upload
  assert_equal paused "$(curl --silent --fail "$(url 1 '?rules')" | jq -r .expiry)"
  kvctl_of_root rule resume --yes
  check_expiry
}
