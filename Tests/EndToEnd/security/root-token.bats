# A local user who listens on the admin port of a stopped node must not receive root's token.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/kvctl
load ../helpers/lib/setups

setup() {
  enter_test
  prepare_cluster closed
  start_cluster
}

teardown() { remove_cluster; }

is_listening() { [[ $(ss -Hltn 'src 127.0.0.1:7777') ]]; }

# bats test_tags=only:readme
@test "root's token goes to the admin port only after the node has shown its certificate" {
  local peers listener
  unset KVNODE_TOKEN_FILE
  run kvctl disk remove 9
  assert_matches 'DISK: .*9' "$output"
  kill_node 1
  for peers in required no; do
    configure 1 peers '[TLS]' "Peers=$peers" '[Access]' ClusterTokens=no AllowedPeers=127.0.0.0/8
    timeout 120 nc -N -l 127.0.0.1 7777 </dev/null >heard 3>&- &
    listener=$!
    eventually 10 is_listening
    ends_with 4 kvctl layout cancel
    wait "$listener" || true
    [[ -s heard ]]
    run -1 grep -aFf root.token heard
  done
}
