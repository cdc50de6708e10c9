# kvctl with and without a token, on a host that serves its own clients without one while the other hosts refuse them.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/kvctl

readonly ADVICE="a token is needed (--token-file FILE, or KVNODE_TOKEN_FILE)"

setup() {
  unset KVNODE_TOKEN KVNODE_TOKEN_FILE
  cd "$BATS_TEST_TMPDIR" || return
  prepare_test_cluster
  be_patient
  (umask 077; head -c 32 /dev/urandom | base64 >secret)
  configure all access '[Access]' "Tokens=$PWD/tokens" Anonymous=none '[Cluster]' "Secret=$PWD/secret"
  # All these nodes are on one host, which counts as each node's own: node 1 alone serves it without a token.
  configure 1 own '[Access]' Anonymous=all
  (umask 077; "$KVCTL" token new admin --allow all --file tokens >token)
  start_cluster
  mkdir tree
  for number in {1..20}; do echo "$number" >"tree/$number"; done
}

teardown() { kill_cluster; }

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

# tells REGEX: whether the status has such a line.
tells() { grep -qE -e "$1" <(kvctl status --token-file token 2>&1); }

@test "status names a host that was left out when the access settings were copied, and that the others refuse it" {
  ends_with 1 kvctl status --token-file token
  assert_equal "problem: a setting differs: Anonymous= is all on node1; none on node2, node3 and node4" "$(grep ^problem <<<"$output")"
  rm "$CLUSTER/node4.conf.d/access.conf"
  kill_node 4
  start_node 4
  eventually 20 tells 'problem: node4: node1 and 2 other hosts refuse this host: node4 does not show .* \(Secret=\)'
  ends_with 1 kvctl status --token-file token
  assert_matches "problem: the access settings differ: tokens needed on node1, node2 and node3; no token needed on node4" "$output"
  on_terminal "$KVCTL" status --config "$CLUSTER/node1.conf" --token-file token
  assert_matches "Copy the settings of \\[Access\\]" "$output"
}

@test "hosts that send each other access keys do not accept unsigned requests" {
  echo unsigned >>secret
  configure 2 keys '[Access]' ClusterTokens=yes AllowedPeers=127.0.0.0/8
  run -78 "$KVNODE" --config "$CLUSTER/node2.conf" --check-config
  assert_matches 'unsigned: expected no such line beside ClusterTokens=yes' "$output"
}
