# kvctl host, on hosts whose ssh and systemctl are fakes; and what the status says if hosts differ.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/kvctl
load ../helpers/lib/hosts

setup() {
  prepare_hosts
  at 1 init "${THREE[@]}" --ssh
  mkdir tree
  for number in {1..20}; do echo "$number" >"tree/$number"; done
  at 1 put -r tree tree
}

teardown() { kill_cluster; }

# serves_all N
serves_all() {
  rm -rf copy
  at "$1" get -r tree copy --node "127.0.0.$1"
  diff -r tree copy
  assert_equal 401 "$(answer "$1" tree/1)"
}

count_at() { find "$CLUSTER/data$1/values" -type f -name 'tree*' | wc -l; }

@test "host shows its plan, and changes nothing without consent or if a host is not ready" {
  configure 1 strict '[TLS]' Required=clients
  files >before
  ends_with 1 at 1 host add node4=127.0.0.4 --ssh --yes
  assert_matches 'node4: Required= would be no here, and is clients in the cluster' "$stderr"
  ends_with 0 at 2 host add node4=127.0.0.4 --ssh --dry-run
  assert_matches $'\nAfterwards:  node1=127.0.0.1 node2=127.0.0.2 node3=127.0.0.3 node4=127.0.0.4\n' "$output"
  assert_matches 'node3: would write in .*: cluster.conf' "$output"
  ends_with 64 at 2 host add node4=127.0.0.4 --ssh </dev/null
  assert_matches '\-\-yes is needed' "$stderr"
  on_terminal "$KVCTL" host add node4=127.0.0.4 --ssh --config "$CLUSTER/node2.conf" <<<n
  assert_matches 'Go on\? \[y/N\] .*nothing was changed' "$output"
  ends_with 64 at 1 host add node4=127.0.0.3 --ssh --yes
  ends_with 64 at 1 host remove node1 --ssh --yes
  ends_with 64 at 1 host remove node9 --ssh --yes
  ends_with 1 at 1 host remove node3 --ssh --yes
  assert_matches '2 hosts cannot keep 3 copies' "$stderr"
  ends_with 1 at 1 host replace node3 node3=127.0.0.4 --ssh --yes
  assert_matches 'node3 .* still runs' "$stderr"
  ends_with 78 at 4 host add node1=127.0.0.1 --ssh --yes
  files | diff before -
}

# bats test_tags=slow
@test "a host is added, also after a run that broke off, and another is removed, gives up its keys and comes back" {
  cp "$CLUSTER/node1/admin.token" .
  touch "$CLUSTER/node3.broken"
  ends_with 1 at 1 host add node4=127.0.0.4 --ssh --yes
  rm "$CLUSTER/node3.broken"
  ends_with 0 at 1 host add node4=127.0.0.4 --ssh --yes
  serves_all 4
  (($(count_at 4) > 0))
  files >before
  ends_with 0 at 1 host add node4=127.0.0.4 --ssh --yes
  files | diff before -
  ends_with 0 at 4 host remove node1 --ssh --yes --no-wait
  ends_with 0 at 4 host remove node1 --ssh --yes
  node_is_gone 1
  assert_equal '' "$(find "$CLUSTER/node1" "$CLUSTER/node1.conf.d" -type f)"
  run ! grep -rqF "$(cat admin.token)" "$CLUSTER/data1"
  assert_equal '20 20 20' "$(count_at 2) $(count_at 3) $(count_at 4)"
  ends_with 0 at 2 status
  # With the data directory that it had.
  ends_with 0 at 2 host add node1=127.0.0.1 --ssh --yes
  serves_all 1
}

# bats test_tags=slow
@test "a change that was begun without ssh can be completed with it" {
  ends_with 0 at 1 host add node4=127.0.0.4 --yes
  ends_with 0 at 1 host add node4=127.0.0.4 --ssh --yes --no-wait
  cmp "$CLUSTER"/node[13].conf.d/cluster.conf
  ends_with 0 at 1 status --wait
  serves_all 4
}

# bats test_tags=slow
@test "the host on which init ran is lost, and is replaced from another" {
  install_host 1
  ends_with 0 at 2 host replace node1 --ssh --yes
  assert_matches 'node1 does not answer: its copies are rebuilt' "$output"
  assert_equal 20 "$(count_at 1)"
  serves_all 1
  # Then one at another address, and under another name.
  kill_node 3
  touch "$CLUSTER/node3.off"
  ends_with 0 at 1 host replace node3 node4=127.0.0.4 --ssh --yes
  assert_matches "node3 cannot be reached, and keeps the cluster's secrets" "$output"
  assert_equal 20 "$(count_at 4)"
  ends_with 0 at 4 status
}

# bats test_tags=slow
@test "a lost host comes back under its name at another address" {
  kill_node 3
  touch "$CLUSTER/node3.off"
  sed -i s/^Name=node4/Name=node3/ "$CLUSTER/node4.conf"
  ends_with 0 at 1 host replace node3 node3=127.0.0.4 --ssh --yes
  assert_equal 20 "$(count_at 4)"
  ends_with 0 at 4 status
}

# bats test_tags=slow
@test "a change goes on without a host that is down, which fetches the list later; and several hosts are removed at once" {
  switch_off 3
  ends_with 0 at 1 host add node4=127.0.0.4 --ssh --yes
  assert_matches 'node3 is down: it catches up by itself.*The values move once node3 is back' "$output"
  switch_on 3
  # It does not know of node4 yet.
  ends_with 1 at 3 host remove node2 --copies 1 --ssh --yes
  assert_matches 'another list of hosts of the same revision' "$stderr"
  at 3 host catch-up
  cmp "$CLUSTER"/node[13].conf.d/cluster.conf
  at 3 status --wait
  serves_all 4
  switch_off 4
  ends_with 0 at 1 host remove node3 node4 --copies 2 --ssh --yes
  assert_matches "certificate and secrets stay valid.*node3: stopped kvnode.*node4 cannot be reached" "$output"
  assert_equal '20 20' "$(count_at 1) $(count_at 2)"
}

@test "status names the setting and the host that differs, and gives no token away" {
  local token
  configure 2 region '[S3]' Region=elsewhere
  reload_and_wait 2
  ends_with 0 at 1 status
  assert_matches 'a setting differs: Region= is unset on node1 and node3; elsewhere on node2' "$output"
  token=$(at 3 access-key new forgotten --allow read --s3 --file "$CLUSTER/node3/tokens")
  configure 3 loose '[Access]' Anonymous=read:secret/ '[TLS]' Required=clients
  reload_and_wait 3
  ends_with 1 at 1 status
  assert_matches 'problem: a setting differs: Tokens= is #[0-9a-f]{8} on node1 and node2; #[0-9a-f]{8} on node3' "$output"
  assert_matches 'Anonymous= is none on node1 and node2; #[0-9a-f]{8} on node3' "$output"
  assert_matches 'Required= is no on node1 and node2; clients on node3' "$output"
  # What the page shows.
  assert_equal 200 "$(answer 1 '?cluster' --user ":$(cat "$CLUSTER/node1/root.token")")"
  assert_equal 'warning 3 note 1' "$(jq -r '.problems[] | select(.code == "settings_differ") | .severity, (.details | length)' body | xargs)"
  run ! grep -e "$token" -e secret/ -e forgotten body
}
