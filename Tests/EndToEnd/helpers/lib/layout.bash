# shellcheck shell=bash
# What suites ask nodes about the layout. To be loaded behind support.

# told N: what node N says of itself, as JSON.
told() { curl --silent --fail "http://$(node_address "$1"):$PORT/?status"; }

# status N MEMBER: one thing of that, or null.
status() { told "$1" | jq -r ".$2"; }

# has_status N MEMBER VALUE
has_status() { [[ $(status "$1" "$2") == "$3" ]]; }

# has_problem N CODE
has_problem() { [[ $(told "$1") == *".code\":\"$2\""* ]]; }

reload() { kill -HUP "$(node_pid "$1")"; }

# stop_hosts N...: stops these nodes as systemctl does, and waits until they have ended, each for STOP_SECONDS or a minute.
stop_hosts() {
  local node
  for node; do kill "$(node_pid "$node")"; done
  for node; do eventually "${STOP_SECONDS:-60}" node_is_gone "$node"; done
}

# is_settled VERSION N...: the nodes go by one layout later than that version, and have nothing left to do. Tests ask for this over
# and over, so it starts few processes.
is_settled() {
  local version=$1 node text layout=
  shift
  for node; do
    text=$(told "$node") || return 1
    [[ $text != *'"progress":'* && $text =~ \"layout\":([0-9]+) ]] || return 1
    [[ ${layout:=${BASH_REMATCH[1]}} == "${BASH_REMATCH[1]}" ]] || return 1
  done
  ((layout > version))
}

# list_copies N COPIES HOST...: has node N list these nodes and ask for so many copies, from its next start or reload on.
list_copies() {
  local node=$1 copies=$2 peer
  shift 2
  {
    sed '/^\[Cluster\]/,$d; /^\[Peers\]/,$d' "$CLUSTER/node$node.conf"
    printf '[Cluster]\nReplicas=%s\n[Peers]\n' "$copies"
    for peer in "$@"; do printf 'node%s=%s:%s\n' "$peer" "$(node_address "$peer")" "$PORT"; done
  } >"$CLUSTER/new"
  mv "$CLUSTER/new" "$CLUSTER/node$node.conf"
}
