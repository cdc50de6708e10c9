# Access keys that are kept in the cluster, while hosts are down, restart or lose files. Each test has its own cluster.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/kvctl
load ../helpers/lib/layout
load ../helpers/lib/settings

setup() { prepare_closed_cluster 3; }

teardown() { kill_cluster; }

@test "the list has the last use at any host, also after restarts, and no secret" {
  start_closed_cluster
  new_key used --prefix a/ --until 2099-01-01
  new_key unused --allow read
  answers 404 4 used a/b
  kill -TERM "$(node_pid 4)"
  eventually 10 node_is_gone 4
  start_node 4
  ends_with 0 kvctl access-key list
  assert_matches $'\nroot +file +no +- +20[0-9T:-]+Z +all\n' "$output"
  assert_matches $'\nused +cluster +no +2099-01-01 +20[0-9T:-]+Z +read,write,delete,list:a/\n' "$output"
  assert_matches $'\nunused +cluster +no +- +never +read$' "$output"
  ends_with 0 kvctl access-key list --json
  assert_equal "['root', 'used', 'unused']" "$(json '[t["name"] for t in d["tokens"]]' <<<"$output")"
  run ! grep -E '[0-9a-f]{32}' <<<"$output"
}

@test "a host that was down, or stood still, is named and never takes a revoked key again" {
  start_closed_cluster
  store photos/cat
  new_key one --bucket photos
  new_key two --bucket photos
  kill_node 3
  ends_with 0 kvctl access-key revoke one
  assert_matches 'not confirmed by node3' "$stderr"
  start_node 3
  assert_equal 401 "$(answer 3 one photos/cat)"
  kill -STOP "$(node_pid 4)"
  ends_with 0 kvctl access-key revoke two
  assert_matches 'not confirmed by node4' "$stderr"
  # The request is there before the host can hear of anything.
  exec {connection}<>/dev/tcp/127.0.0.4/7776
  printf 'AUTH %s\nGET photos/cat\n' "$(cat two.token)" >&"$connection"
  kill -CONT "$(node_pid 4)"
  assert_matches '^ERROR: .*(is not known here|reaches too few hosts)' "$(cat <&"$connection")"
}

@test "a host that starts alone knows the keys, and serves what needs no other host" {
  local own other
  sed -i 's/^Replicas=3/Replicas=1/' "$CLUSTER"/node?.conf.d/closed.conf
  start_closed_cluster
  own=$(key_owned_by 2) other=$(key_owned_by 3)
  store "$own"
  new_key reader --allow read
  new_key revoked --allow read
  kvctl access-key revoke revoked
  kill_cluster
  start_node 2
  eventually 20 answers 200 2 reader "$own"
  assert_equal 401 "$(answer 2 revoked "$own")"
  assert_equal 503 "$(answer 2 reader "$other")"
  # What names its keys only in its body.
  assert_equal 503 "$(answer 2 reader 'bucket?delete' -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' -d '<Delete/>')"
  assert_matches 'reaches too few hosts' "$(cat body)"
}

@test "no client reads, lists or replaces the record, also not by posing as a host" {
  local record=%00kvnode/settings
  start_closed_cluster
  new_key app --bucket photos
  assert_all_answer 400 root "$record"
  assert_all_answer 400 root "$record" -X DELETE
  assert_all_answer 400 root '%00kvnode/?list'
  assert_all_answer 403 root "$record" -H 'Kvnode-Relayed-By: node2' -H "Kvnode-Peers: $(fingerprint 1)"
  assert_equal '' "$(kvctl ls)"
  run ! grep -F "$(cat app.token)" "$CLUSTER"/*.log
  assert_equal '' "$(find "$CLUSTER"/node? -name '*settings*' -perm /007)"
  # A host that has lost its settings by mistake would believe any address.
  rm "$CLUSTER/node1.conf.d/closed.conf"
  reload_and_wait 1
  assert_equal 403 "$(answer 1 - "$record" -H 'Kvnode-Relayed-By: node2' -H "Kvnode-Peers: $(fingerprint 1)")"
  assert_matches "has the cluster's access keys" "$(cat body)"
}

@test "a record that is lost with its only copy comes back from the hosts' own" {
  sed -i 's/^Replicas=3/Replicas=1/' "$CLUSTER"/node?.conf.d/closed.conf
  start_closed_cluster
  new_key first --allow status
  kill_cluster
  rm "$CLUSTER"/node?/values/*/%00kvnode%2Fsettings
  start_closed_cluster
  new_key second --allow status
  assert_all_answer 200 first '?status'
  assert_all_answer 200 second '?status'
}
