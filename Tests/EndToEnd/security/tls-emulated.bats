# What the kernel encrypts, for hosts whose own cannot: on Debian's, in an emulated machine. It takes minutes, and so runs
# only with KVNODE_LONG=1.

# shellcheck disable=SC2030,SC2031,SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support

export BATS_TEST_TIMEOUT=1200

setup() { [[ -n ${KVNODE_LONG-} ]] || skip "KVNODE_LONG is not set"; }

# run_emulated SUITE: also its tests may open as many files as they like there.
run_emulated() {
  # bats has put programs of its own ahead of what users call by the same name.
  run "$HELPERS/fakes/debian-kernel" env KVNODE="$(realpath "$KVNODE")" BATS_TEST_TIMEOUT=900 \
    bash -c 'ulimit -n 200000 && exec "$@"' _ "$BATS_ROOT/bin/bats" --formatter tap "$REPOSITORY/Tests/EndToEnd/$1.bats"
  echo "$output"
  assert_equal 0 "$status"
  [[ $output != *'# skip'* ]]
}

@test "the suite security/tls-kernel, on a kernel that has the module tls" { run_emulated security/tls-kernel; }

@test "the suite security/tls-crowd, with 10,000 connections" {
  run_emulated security/tls-crowd
  [[ $output == *'# 10000 connections'* ]]
}
