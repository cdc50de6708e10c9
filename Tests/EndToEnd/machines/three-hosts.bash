# shellcheck shell=bash disable=SC2034 # The suites use `hosts`.
# The hooks of a suite whose tests continue one another on a cluster of three hosts. The suite defines `prepare_host NODE`, which may
# use the ssh key in the file `key`. To be loaded after machines.

hosts=(node1 node2 node3)

setup_file() {
  ssh-keygen -q -N '' -t ed25519 -f "$BATS_FILE_TMPDIR/key"
  boot_machines prepare_host
}

teardown_file() { end_cluster; }

setup() {
  cd "$BATS_FILE_TMPDIR" || return
  skip_after_failure
}

teardown() { note_failure node2; }
