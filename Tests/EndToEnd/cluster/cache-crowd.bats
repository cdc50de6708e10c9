# Many hosts with caches read one value at once.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support

# owner_sends PATTERN EVENT: all clients get the value whole, and its owner sends it so many times.
owner_sends() {
  if ((EUID != 0)); then skip 'network namespaces need root'; fi
  run --separate-stderr "$HELPERS/load/fan_out.bash" "$KVNODE" "$BATS_TEST_TMPDIR" "$2"
  echo "$stderr"
  assert_matches "^0 $1\$" "$status $output"
}

@test "five hosts cost the owner two transfers, whichever of their clients come, leave or stall" { owner_sends 2 clients; }

@test "a host whose source dies goes on at the owner" { owner_sends 3 KILL; }

# On a busy machine the next host may lose patience too.
@test "a host whose source stands still goes on at the owner" { owner_sends '[34]' STOP; }

# bats test_tags=slow
@test "a cache gives way amid a transfer, and its client and the next host go on at the owner" { owner_sends '[34]' room; }

# bats test_tags=slow
@test "twenty hosts get no old byte of a value that is replaced a thousand times" {
  require_free_ports
  run timeout 850 "$HELPERS/load/replaced.py" "$KVNODE" "$BATS_TEST_TMPDIR"
  assert_matches '^reads=[0-9]+ hits=[0-9]{3,} faults=0$' "$output"
}
