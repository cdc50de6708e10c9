# kvctl with and without a token, on a host that serves its own clients without one while the other hosts refuse them.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/kvctl

readonly ADVICE="a token is needed (--token-file FILE, or KVNODE_TOKEN_FILE)"

setup_file() {
  unset KVNODE_TOKEN KVNODE_TOKEN_FILE
  cd "$BATS_FILE_TMPDIR" || return
  prepare_suite_cluster
  be_patient
  (umask 077; head -c 32 /dev/urandom | base64 >secret)
  configure all access '[Access]' "Tokens=$PWD/tokens" Anonymous=none '[Cluster]' "Secret=$PWD/secret"
  # All these nodes are on one host, which counts as each node's own: node 1 alone serves it without a token.
  configure 1 own '[Access]' Anonymous=all
  (umask 077; "$KVCTL" access-key new admin --allow all --file tokens >token)
  start_cluster
}

teardown_file() { kill_cluster; }

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  cp -p "$BATS_FILE_TMPDIR/token" .
  mkdir tree
  for number in {1..20}; do echo "$number" >"tree/$number"; done
}

count_of() { kvctl ls "$1/" --token-file token | wc -l; }

@test "without a token, a command on many values changes all of them or none" {
  kvctl put -r tree kept --token-file token
  ends_with 1 kvctl del -r kept --yes
  assert_equal "kvctl: DEL: nothing was deleted, since node2 refuses it: $ADVICE" "$stderr"
  ends_with 1 kvctl del kept/1 kept/2 kept/3 kept/4 kept/5 kept/6
  assert_equal 20 "$(count_of kept)"
  ends_with 1 kvctl put -r tree new
  assert_equal "kvctl: PUT: nothing was stored, since node2 refuses it: $ADVICE" "$stderr"
  ends_with 1 kvctl put tree/* new/
  ends_with 1 kvctl sync tree kv:new --json
  assert_equal "0 1" "$(json '"{stored} {failed}".format(**d)' <<<"$output")"
  assert_equal 0 "$(count_of new)"
  # A host that may not even be asked for the keys is told in one line too.
  ends_with 1 kvctl_via 127.0.0.2 del -r kept --yes
  assert_equal "kvctl: LIST: $ADVICE" "$stderr"
  # What changes nothing needs no permission for it.
  ends_with 0 kvctl put -r tree kept
  assert_equal "20 values unchanged" "$output"
  ends_with 0 kvctl_via 127.0.0.1 del -r kept --yes
  assert_equal "20 values deleted" "$output"
}

@test "status --wait does not wait for a token" {
  ends_with 1 kvctl status --wait
  assert_equal "kvctl: STATUS: node2 does not say how it is: $ADVICE" "$stderr"
  ends_with 0 kvctl status --wait --token-file token
}
