# shellcheck shell=bash
# Clients on all four nodes of a cluster, each of whose answers is written down and judged in the end (helpers/load/audited.py and
# helpers/lib/linearizable.py). To be loaded behind support.

# prepare_audit: for setup. AUDIT is the directory of what the clients write.
prepare_audit() {
  AUDIT=$BATS_TEST_TMPDIR/audit
  mkdir "$AUDIT"
}

# start_clients COUNT: and waits until each has so many requests done.
start_clients() {
  AUDIT_LISTS=yes setpriv --pdeathsig KILL "$HELPERS/load/audited.py" "$AUDIT" 1 127.0.0.{1..4} \
    >"$AUDIT/log" 2>&1 3>&- </dev/null &
  echo $! >"$AUDIT/pid"
  eventually 200 has_acknowledged "$1" || {
    cat "$AUDIT/progress" "$AUDIT/log" "$CLUSTER"/node?.log
    return 1
  }
}

# Every client has so many requests done.
has_acknowledged() {
  [ -s "$AUDIT/progress" ] &&
    awk -v least="$1" '$2 < least && !/large/ { late++ } END { exit late > 0 }' "$AUDIT/progress"
}

# Ends the load, and has every key read and listed through every host.
end_audit() {
  touch "$AUDIT/stop"
  eventually 200 test -e "$AUDIT/done"
  cat "$AUDIT/log" "$AUDIT/summary"
}

# kill_clients: for teardown.
kill_clients() { [ ! -e "$AUDIT/pid" ] || kill -KILL "$(cat "$AUDIT/pid")" 2>/dev/null || true; }
