# A history of access keys and rules that a host has dropped, or that no host can read.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/kvctl
load ../helpers/lib/setups

setup() {
  enter_test
  prepare_cluster closed
  start_cluster
  eventually 60 kvctl rule set first/ --keep 1d
}

teardown() { remove_cluster; }

# edit_history drop|garble: in the first host's copy of the settings.
edit_history() {
  local directory
  directory=$(sed -n 's/^DataDirectory=//p' "$CLUSTER/node1.conf")
  kill_node 1
  /usr/bin/python3 "$HELPERS/fakes/edit_history.py" "$1" "$directory/settings"
  start_node 1
}

# changes N FILTER: applies jq to that host's history.
changes() { ask_as_main "$1" '?changes' | jq -r "$2"; }

is_reported() { [[ $(kvctl status 2>&1) == *'history cannot be read'* ]]; }

is_not_reported() { kvctl status >status.out && ! grep -q history status.out; }

@test "a host whose copy lacks the history takes it from the cluster's record before it changes a rule" {
  edit_history drop
  eventually 60 ask_as_main 1 '?rules&prefix=second/&keep=1d' --request PUT --fail
  assert_matches $'keep rule of second/\nkeep rule of first/' "$(changes 1 '.changes[].what')"
}

@test "an unreadable history is kept and reported until the printed command discards it" {
  local advice node
  edit_history garble
  eventually 60 is_reported
  eventually 60 kvctl rule set second/ --keep 1d
  for node in "${HOSTS[@]}"; do
    assert_equal $'keep rule of second/\n676172626c6564' "$(changes "$node" '.changes[].what, .unreadable[]')"
  done
  run -0 kvctl history
  assert_matches 'warning: earlier changes cannot be read' "$output"
  on_terminal "$KVCTL" status --config "$CLUSTER/node1.conf"
  advice=$(grep -om1 'kvctl history --[a-z-]*' <<<"$output")
  $advice
  eventually 60 is_not_reported
  assert_equal $'unreadable history\nkeep rule of second/\nnull' "$(changes 1 '.changes[].what, .unreadable')"
}
