# kvctl fetches a large value from all its owners at once.
# It makes three hosts by hand, on links that it can slow down: the certificates of the README's cluster are for the loopback addresses.

# bats file_tags=slow

load ../helpers/lib/support

arrives_whole() {
  if ((EUID != 0)); then skip 'network namespaces need root'; fi
  # Less than the IdleTimeout= for which kvctl would wait for a host that hangs.
  timeout --foreground 550 "$HELPERS/load/all_owners.bash" "$KVNODE" "$BATS_TEST_TMPDIR" "$1"
}

@test "the ranges of a host that dies come from the others" { arrives_whole KILL; }

@test "a host that hangs is not waited for" { arrives_whole STOP; }

@test "a value that is replaced meanwhile is fetched anew" { arrives_whole replaced; }

@test "a download that was killed is completed, from hosts named by --node" {
  arrives_whole interrupted 2>"$BATS_TEST_TMPDIR/told"
  run ! grep 'kvctl: ' "$BATS_TEST_TMPDIR/told"
}

@test "after a wrong checksum the value comes from one host" {
  arrives_whole damaged 2>"$BATS_TEST_TMPDIR/told"
  grep 'trying one host alone' "$BATS_TEST_TMPDIR/told"
}
