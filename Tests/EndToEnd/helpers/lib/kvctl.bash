# shellcheck shell=bash disable=SC2034,SC2154
# What the suites about kvctl share. To be loaded behind support.

KVCTL=${KVCTL:-${KVNODE%/*}/kvctl}

# kvctl ARGUMENT...: as on node 1's host.
kvctl() { "$KVCTL" "$@" --config "$CLUSTER/node1.conf"; }

# kvctl_via ADDRESS ARGUMENT...: without a configuration, so that this node is asked for everything.
kvctl_via() { "$KVCTL" "${@:2}" --node "$1"; }

# disk_is NAME STATE
disk_is() { [[ $(kvctl disk list 2>/dev/null | awk -F '  +' -v name="$1" '$1 == name { print $2 }') == "$2" ]]; }

# ends_with STATUS COMMAND...: runs it, with bats' output and stderr, and checks its exit status.
ends_with() {
  local expected=$1
  shift
  run --separate-stderr "$@"
  if [[ $status != "$expected" ]]; then
    printf 'expected status %s, got %s\nstdout: %s\nstderr: %s\n' "$expected" "$status" "$output" "$stderr" >&2
    return 1
  fi
}

# on_terminal COMMAND...: the same on a terminal of 80 columns, with all that it shows in output, a line for each that ends.
on_terminal() {
  run script --quiet --return --command "stty cols 80; $(printf '%q ' "$@")" /dev/null
  output=${output//$'\r'/}
}

# json EXPRESSION: what Python makes of standard input as `d`.
json() { /usr/bin/python3 -c 'import json, sys; d = json.load(sys.stdin); print(eval(sys.argv[1]))' "$1"; }
