# shellcheck shell=bash disable=SC2034
# What the suites of S3 share. To be loaded after support.bash.

# That of the access key main, which may do all.
readonly SECRET=$MAIN_SECRET

# make_tree: makes the directory TREE, which clients are to store.
make_tree() {
  mkdir -p "$TREE/photos/2026" "$TREE/empty"
  random_file "$TREE/big" 20000000
  random_file "$TREE/photos/2026/a picture" 300000
  echo text >"$TREE/photos/text.txt"
  : >"$TREE/nothing"
}

# use_s3: has the clients of others find the cluster, through its second node.
use_s3() {
  USERS_HOME=$HOME
  export AWS_ACCESS_KEY_ID=main AWS_SECRET_ACCESS_KEY=$SECRET AWS_DEFAULT_REGION=us-east-1
  export AWS_CONFIG_FILE=/dev/null AWS_SHARED_CREDENTIALS_FILE=/dev/null AWS_EC2_METADATA_DISABLED=true
  export HOME=$BATS_TEST_TMPDIR ENDPOINT=http://127.0.0.2:$PORT
  # The user who runs the tests may have settings for other stores.
  unset AWS_CA_BUNDLE AWS_PROFILE AWS_SESSION_TOKEN
}

# start_killed: starts the nodes that are gone. One that was started in a test has ended with it.
start_killed() {
  local node
  for node in "${NODES[@]}"; do
    if node_is_gone "$node"; then start_for_test "$node"; fi
  done
}

# start_for_test N
start_for_test() {
  started_nodes[$1]=$1
  start_node "$1"
}

# kill_started: for teardown. A node that only ended with the test's shell could still be dying when the next test looks for it.
kill_started() {
  local node
  for node in "${started_nodes[@]}"; do kill_node "$node"; done
}

# killing N COMMAND...: kills node N once the command has brought it something, and starts it again after the command. With one
# copy no host may fail, so it only runs the command.
killing() {
  local node=$1 command
  if [[ ${COPIES-} == 1 ]]; then
    "${@:2}"
    return
  fi
  touch begun
  "${@:2}" &
  command=$!
  eventually 60 has_begun "$node" "$command"
  kill_node "$node"
  wait "$command"
  start_for_test "$node"
}

# has_begun N COMMAND: node N has got something since, or all of it went to the others.
has_begun() {
  [[ $(find_in "$1" values -type f -newer begun; find_in "$1" staging -type f -newer begun ! -name probe) ]] || process_is_gone "$2"
}

# fetched_client NAME: sets `client` to where a client is that Debian does not have (helpers/lib/fetch-client). Without it the test is
# skipped.
fetched_client() {
  client=$(HOME=$USERS_HOME "$HELPERS/lib/fetch-client" "$1" 2>fetched) || skip "$(tail -n 1 fetched)"
}

# s3_curl CURL-ARGUMENT...: signs what curl asks.
s3_curl() { curl --silent --fail --aws-sigv4 aws:amz:us-east-1:s3 --user "main:$SECRET" "$@"; }
