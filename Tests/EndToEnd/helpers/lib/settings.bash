# shellcheck shell=bash disable=SC2034
# What the suites about access keys and rules share. To be loaded after support, kvctl and layout.

# prepare_closed_cluster COPIES: four new nodes that serve no client without a key. kvctl uses the token root, which is in a file.
# The nodes are for one test or, in setup_file, for all.
prepare_closed_cluster() {
  if [[ ${BATS_TEST_TMPDIR-} ]]; then prepare_test_cluster; else prepare_suite_cluster; fi
  rm -rf "$CLUSTER"/node?
  cd "${BATS_TEST_TMPDIR:-$BATS_FILE_TMPDIR}" || return
  (
    umask 077
    head -c 32 /dev/urandom | base64 >"$CLUSTER/secret"
    "$KVCTL" access-key new root --allow all --file "$CLUSTER/tokens" >root.token 2>/dev/null
  )
  export KVNODE_TOKEN_FILE=$PWD/root.token
  configure all closed '[Access]' "Tokens=$CLUSTER/tokens" ClusterTokens=yes Anonymous=none '[Cluster]' "Secret=$CLUSTER/secret" \
    "Replicas=$1"
}

start_closed_cluster() {
  start_cluster
  eventually 30 is_settled 0 "${NODES[@]}"
}

# For the setup of a test on a shared cluster: changes to the test's directory, and puts root.token there.
enter_closed_test() {
  cd "$BATS_TEST_TMPDIR" || return
  cp -p "$KVNODE_TOKEN_FILE" root.token
}

# As in layout.bash, with root's token.
told() { curl --silent --fail --oauth2-bearer "$(cat "$KVNODE_TOKEN_FILE")" "$(url "$1" '?status')"; }

# answer N TOKEN TARGET [CURL-ARGUMENT...]: the status of a request with the token in the file TOKEN.token, or with none for -.
# The body is in the file body.
answer() {
  local token=()
  if [[ $2 != - ]]; then token=(--oauth2-bearer "$(cat "$2.token")"); fi
  curl --silent --max-time 60 --output body --write-out '%{http_code}' "${token[@]}" "${@:4}" "$(url "$1" "$3")"
}

# answers STATUS N TOKEN TARGET [CURL-ARGUMENT...]
answers() { [[ $(answer "${@:2}") == "$1" ]]; }

# assert_all_answer STATUS TOKEN TARGET [CURL-ARGUMENT...]: at once, without waiting for anything.
assert_all_answer() {
  local node
  for node in "${NODES[@]}"; do assert_equal "node$node $1" "node$node $(answer "$node" "${@:2}")"; done
}

store() { echo "value of $1" | kvctl put "$1" - >/dev/null; }

is_gone() { answers 404 1 root "$1"; }

is_empty() { [[ -z $(kvctl ls "$1") ]]; }

# new_key NAME OPTION...: its secret is in NAME.token.
new_key() { (umask 077 && kvctl access-key new "$@" >"$1.token"); }
