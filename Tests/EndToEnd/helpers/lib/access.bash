# shellcheck shell=bash
# Functions for security/access and security/access-requests. Load this file after support and kvctl.

# Configures the prepared nodes to require a token from the file $tokens, which is empty, and to sign with the file $secret.
require_tokens() {
  unset KVNODE_TOKEN KVNODE_TOKEN_FILE
  be_patient
  export tokens=$CLUSTER/tokens secret=$CLUSTER/secret
  head -c 32 /dev/urandom | base64 >"$secret"
  chmod 640 "$secret"
  : >"$tokens"
  configure all access '[Access]' "Tokens=$tokens" Anonymous=none '[Cluster]' "Secret=$secret"
}

# new_token NAME ARGUMENT...: prints the token.
new_token() { "$KVCTL" access-key new "$@" --config "$CLUSTER/node1.conf" 2>told; }

# http TOKEN CURL-ARGUMENT...: prints the status; the answer is in `body`, its head in `fields`.
http() {
  curl --silent --max-time 30 --output body --dump-header fields --write-out '%{http_code}' \
    ${1:+-H "Authorization: Bearer $1"} "${@:2}"
}

reload() {
  local node
  for node; do reload_and_wait "$node"; done
}
