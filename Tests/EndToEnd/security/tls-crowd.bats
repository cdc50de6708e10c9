# Encrypted connections that have nothing to say any more: 10,000, or as many as the limit of open files allows.

# bats file_tags=slow

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/certificates

readonly CONNECTIONS_MAX=10000
# What a node keeps for a connection, and what it keeps for others (docs/limits.md).
readonly FILES_EACH=8 FILES_BESIDE=2000

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  prepare_test_cluster
  mkdir "$CLUSTER/pem"
  make_authority ours
  make_certificate 1 ours IP:127.0.0.1
  use_tls 1
}

teardown() { kill_cluster; }

@test "thousands of encrypted connections that say nothing all stay, and take less than 64 KiB each" {
  local count kept bytes
  count=$((($(ulimit -Hn) - FILES_BESIDE) / FILES_EACH))
  if ((count < 100)); then skip "the limit of open files, $(ulimit -Hn), allows too few"; fi
  if ((count > CONNECTIONS_MAX)); then count=$CONNECTIONS_MAX; fi
  configure 1 crowd '[Limits]' MaxConnections=$CONNECTIONS_MAX HeaderTimeout=1800s IdleTimeout=1800s
  ulimit -n "$(ulimit -Hn)"
  start_node 1
  echo value >value
  own=$(key_owned_by 1 own)
  assert_equal "$own" "$(put 1 "$own" value)"
  read -r kept bytes < <("$HELPERS/load/tls_crowd.py" 127.0.0.1 "$count" "$(node_pid 1)" "$own")
  echo "# $kept connections, $bytes bytes each" >&3
  assert_equal "$count" "$kept"
  ((bytes < 64 << 10))
}
