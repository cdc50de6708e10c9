# shellcheck shell=bash disable=SC2034,SC2154 # The suites set `config` and use the other variables.
# Two sites: the cluster, and the single host of run_other_kvnode. `site` names the function that runs kvctl at the site that follows,
# `kvctl` or `other`, and `followers` has the processes to end. To be loaded after stores.bash.

# other ARGUMENT...: kvctl on the single host.
other() { env -u KVNODE_TOKEN_FILE "$KVCTL" "$@" --node "${SOURCE#*//}"; }

# follow BUCKET ARGUMENT...
follow() {
  "$site" follow "$@" --from "${FROM:-$SOURCE}" --key-file old.key --yes --directory followers >planned || return
  start_follower "${1%/}"
}

start_follower() {
  local options=(--config "$config")
  if [[ $site == other ]]; then options=(--node "${SOURCE#*//}"); fi
  "$KVCTL" follower "followers/$1" "${options[@]}" >>followed 2>&1 3>&- &
  followers+=($!)
}

kill_followers() {
  local process
  for process in "${followers[@]}"; do
    kill -KILL "$process" 2>/dev/null || true
    wait "$process" 2>/dev/null || true
  done
  followers=()
}

# The single host follows the cluster, with a key that can only read.
follow_cluster() {
  local token=$KVNODE_TOKEN_FILE
  (umask 077 && printf 'aws_access_key_id = second\naws_secret_access_key = %s\n' "$MAIN_SECRET-second" >old.key)
  site=other FROM=$ENDPOINT
  unset KVNODE_TOKEN_FILE
  follow "$@"
  export KVNODE_TOKEN_FILE=$token
}

# cluster_does COMMAND ARGUMENT...: like stores_do, with the cluster as the source.
cluster_does() { SOURCE_KEY=main SOURCE_SECRET=$SECRET ENDPOINT=$SOURCE /usr/bin/python3 "$HELPERS/clients/s3_import.py" "http://127.0.0.2:$PORT" "$@"; }

# The earliest time of all followed prefixes.
complete_up_to() { "$site" rule list --json | jq -r '[.rules[] | select(.kind == "follow") | .complete_up_to // ""] | min'; }

is_complete_after() { [[ $(complete_up_to) > $1 ]]; }

# Waits until all that was written so far is called complete.
await_complete() { eventually 45 is_complete_after "$(date -u +%FT%T.%3NZ)"; }

says() { [[ $("${@:2}" 2>&1 || true) =~ $1 ]]; }

write() { printf %s "$3" | "$1" put "$2" -; }
