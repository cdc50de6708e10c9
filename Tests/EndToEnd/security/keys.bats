# Access keys that are kept in the cluster. The tests share one cluster, and each has its own key names and buckets.
# keys-hosts.bats has the tests that need their own cluster.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/kvctl
load ../helpers/lib/layout
load ../helpers/lib/settings

setup_file() {
  prepare_closed_cluster 3
  start_closed_cluster
}

teardown_file() { kill_cluster; }

setup() { enter_closed_test; }

# signed N NAME TARGET: the status of an S3 request.
signed() {
  answer "$1" - "$3" --aws-sigv4 aws:amz:us-east-1:s3 --user "$2:$(cat "$2.token")" -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD'
}

@test "a key works on all hosts as soon as it is made, in every dialect and only in its bucket, until it is revoked" {
  store pictures/cat
  store picturesque
  new_key viewer --bucket pictures
  assert_all_answer 200 viewer pictures/cat
  assert_all_answer 403 viewer picturesque
  assert_all_answer 403 viewer '?tokens'
  assert_all_answer 401 - pictures/cat
  assert_equal 200 "$(signed 3 viewer pictures/cat)"
  assert_equal 'value of pictures/cat' "$( (echo "AUTH $(cat viewer.token)" && echo 'GET pictures/cat') | talk 4)"
  ends_with 0 kvctl_via 127.0.0.2 access-key revoke viewer
  assert_equal 'revoked viewer' "$output$stderr"
  assert_all_answer 401 viewer pictures/cat
  assert_equal 403 "$(signed 3 viewer pictures/cat)"
  ends_with 2 kvctl access-key revoke viewer
  assert_matches 'there is no access key named viewer' "$stderr"
}

@test "the examples of access.md work as they stand" {
  export KVNODE_CONFIG=$CLUSTER/node1.conf PATH=${KVCTL%/*}:$PATH
  echo wJalrXUtnFEMI/K7MDENG >old.secret
  example docs/access.md 'Run these on any host'
  example docs/access.md 'Clients that cannot be changed'
  cp old.secret AKIAIOSFODNN7.token
  store backup/a
  assert_equal 200 "$(signed 2 AKIAIOSFODNN7 backup/a)"
  assert_all_answer 401 app photos/cat
}

@test "keys that are made at the same time through all hosts are all kept" {
  local node number pids=()
  for node in "${NODES[@]}"; do
    for number in 1 2 3; do
      kvctl_via "127.0.0.$node" access-key new "key$node$number" --allow status >"key$node$number.token" 3>&- &
      pids+=($!)
    done
  done
  for number in "${pids[@]}"; do wait "$number"; done
  for number in key??.token; do assert_all_answer 200 "${number%.token}" '?status'; done
}

@test "only manage without a prefix makes keys, and names are not taken twice" {
  new_key owner --bucket photos --allow all
  new_key keeper --allow manage
  ends_with 1 kvctl access-key new more --allow all --token-file owner.token
  assert_matches 'lacks manage permission' "$stderr"
  ends_with 0 kvctl access-key new more --prefix photo --token-file keeper.token
  assert_matches 'the prefix photo also covers photos/' "$stderr"
  ends_with 1 kvctl access-key new more --allow read
  assert_matches 'there is an access key named more already' "$stderr"
  assert_equal '' "$output"
  ends_with 1 kvctl access-key new root --allow read
  ends_with 1 kvctl access-key revoke root
  assert_matches 'is in the file .*tokens, and still works' "$stderr"
  ends_with 64 kvctl access-key new short --allow read --secret-file - <<<tiny
  ends_with 64 kvctl access-key new wide --bucket ''
}
