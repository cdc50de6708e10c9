# The README's first command, on a view of this host whose changes are thrown away.

load ../helpers/lib/support

setup() {
  if ((EUID != 0)); then skip 'mounting needs root'; fi
  # test.sh names the directory in which it has built the package, so that nothing is compiled again.
  if [[ -z ${KVNODE_SCRATCH_PATH-} ]]; then skip 'KVNODE_SCRATCH_PATH names no build'; fi
  cd "$REPOSITORY" || return
}

# disposable COMMAND...: runs it as on a host without systemd. What it installs and starts ends with it.
disposable() {
  # shellcheck disable=SC2016 # For the shell in the namespace.
  unshare --mount --net --pid --fork --kill-child --mount-proc bash -euc '
    ip link set lo up
    for directory in /etc /usr /var/cache /var/lib /var/log; do
      mkdir -p "$0$directory"/{upper,work}
      mount -t overlay disposable -o "lowerdir=$directory,upperdir=$0$directory/upper,workdir=$0$directory/work" "$directory"
    done
    mount -t tmpfs disposable /run
    mkdir -p dist && mount -t tmpfs disposable dist
    "$@"' "$BATS_TEST_TMPDIR" "$@" 3>&-
}

@test "install.sh leaves a node that serves, and the packages for other hosts" {
  run -0 disposable bash -euc "$(snippet README.md 'On Debian 12 with' | head -n 1)
    kvctl put readme README.md && kvctl get readme | cmp - README.md && ls dist/kv{node,ctl}_*.deb"
  assert_matches $'\n    kvnode is installed\n' "$output"
}

# bats test_tags=slow
@test "install.sh --demo reads a value back through another node, and installs no kvnode" {
  run -0 disposable bash -euc 'cp /var/lib/dpkg/status /run; ./install.sh --demo; cmp /var/lib/dpkg/status /run/status'
  assert_matches $'\n    identical\n.*no such key' "$output"
}
