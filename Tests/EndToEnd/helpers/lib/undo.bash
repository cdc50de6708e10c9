# shellcheck shell=bash disable=SC2034,SC2154
# Functions for the suites about kvctl's commands for old versions. The suite sets `docs` to the folder that has the test's keep rule.

# write KEY TEXT [OPTION...]
write() { printf %s "$2" | kvctl put "$1" - "${@:3}" >/dev/null; }

# as NAME COMMAND...: with that access key.
as() { KVNODE_TOKEN_FILE=$PWD/$1.token "${@:2}"; }

# The time of the newest version below $docs/.
latest() { kvctl versions -r "$docs/" | awk '{ print $2 }' | sort | tail -n 1; }

# id_of KEY N: the id of its Nth newest version.
id_of() { kvctl versions "$1" | awk -v line="$2" 'NR == line { print $1 }'; }

# All keys below $docs/ with their values, in a line.
contents() {
  local key
  for key in $(kvctl ls "$docs/"); do printf '%s=%s ' "${key#"$docs"/}" "$(kvctl get "$key")"; done
}

version_count() { kvctl versions -r "$docs/" | wc -l; }

# ask_on_terminal ARGUMENT...: starts kvctl on a terminal, and returns at its question. What it shows is in the file shown.
ask_on_terminal() {
  mkfifo keyboard
  script --quiet --flush --return --command "$(printf '%q ' "$KVCTL" "$@" --config "$CLUSTER/node1.conf")" /dev/null \
    <keyboard >shown 3>&- &
  undoer=$!
  exec {keyboard}>keyboard
  eventually 20 grep -qF '[y/N]' shown
}

# reply WORD: answers that question, and sets status.
reply() {
  echo "$1" >&"$keyboard"
  status=0
  wait "$undoer" || status=$?
  exec {keyboard}>&-
  rm keyboard
  undoer=
  cat shown
}

# kill_undoer: for teardown. Ends a kvctl that the test has left running in the background.
kill_undoer() { if [[ ${undoer-} ]]; then kill -KILL "$undoer" 2>/dev/null || true; fi; }
