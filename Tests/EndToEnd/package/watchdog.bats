# The limit on a test's time.

# shellcheck disable=SC2016,SC2154 # Scripts in quotes; support.bash and bats set variables.

load ../helpers/lib/support

setup() { cd "$BATS_TEST_TMPDIR" || return; }

teardown() { if [[ -s sleep.pid ]]; then kill -KILL "$(cat sleep.pid)"; fi; }

# run_test SECONDS COMMAND: runs a suite of one test with that limit. Programs in this directory come first.
run_test() {
  printf 'load %q\n@%s "inner" { %s; }\n' "$HELPERS/lib/support" test "$2" >inner.bats
  timeout 120 env --ignore-environment "PATH=$PWD:/usr/bin:/bin" "BATS_TEST_TIMEOUT=$1" "$BATS_ROOT/bin/bats" --tap inner.bats \
    >inner.log 2>&1 3>&- 4>&-
}

@test "a suite ends although bats has failed to end the sleep of its watchdog" {
  install <(printf '#!/bin/sh\ntrap "" TERM\necho $$ >sleep.pid\nexec /bin/sleep "$@"\n') sleep
  run -0 run_test 600 'until [[ -s sleep.pid ]]; do /bin/sleep 0.1; done'
  grep -Fx 'ok 1 inner' inner.log
}

@test "a test that hangs fails when its time is over" {
  run -1 run_test 2 'sleep 600'
  assert_matches 'not ok 1 inner.* timeout after 2' "$(cat inner.log)"
}
