# The page for people, in a real browser (helpers/clients/page_*.py): the cluster at a glance, and values stored and fetched.

# bats file_tags=needs:chromium

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/s3
load ../helpers/lib/setups

setup() {
  enter_test
  prepare_cluster open
  configure all page '[HTTP]' Page=yes
}

teardown() { remove_cluster; }

# look SCRIPT TEST ARGUMENT...
look() { timeout 850 /usr/bin/python3 "$HELPERS/clients/page_$1.py" "${@:2}" 3>&-; }

# New nodes have three copies of each value from the beginning; others would have to make them.
start_with_copies() {
  if [[ $SETUP == readme ]]; then
    start_cluster
    return
  fi
  rm -rf "$CLUSTER"/node?
  configure all copies '[Cluster]' Replicas=3
  start_cluster
  eventually 60 has_copies
}

has_copies() { [[ $(curl --silent 'http://127.0.0.1:7776/?layout' | jq .current.replicas) == 3 ]]; }

has_layout() { curl --silent --fail --output has_layout "http://127.0.0.1:$PORT/?layout"; }

# bats test_tags=slow,only:clusters
@test "the admin port shows the cluster and when a disk will be full, and leads to the values" {
  local store
  # In the last week node 2 has used a fifth of what is free now.
  for store in $(stores 2); do
    printf 'kvnode growth 1\n%s 0\n%s %s\n' $((EPOCHSECONDS - 7 * 86400)) $((EPOCHSECONDS - 60)) \
      $(($(stat --file-system --format '%a * %S' "$store") / 5)) >"$store/growth"
  done
  start_cluster
  if [[ $SETUP == readme ]]; then show_key; fi
  look cluster admin node2
}

# bats test_tags=slow,only:by-hand
@test "a new cluster says first that it does not serve yet, and which host is missing" {
  rm -rf "$CLUSTER"/node?
  for node in 1 2 4; do launch_node "$node"; done
  for node in 1 2 4; do await_node "$node"; done
  look cluster beginning node3
  start_node 3
  look cluster admin
}

# bats test_tags=slow,only:by-hand
@test "of 50 hosts those in trouble come first, and equal problems are one" {
  start_cluster
  look cluster crowd
}

# bats test_tags=slow,only:clusters
@test "a host that is killed is an alarm with a remedy, and a node that is killed leads to the others" {
  start_with_copies
  look cluster glance "$(node_pid 3)" "$(node_pid 1)"
}

# bats test_tags=slow,only:by-hand
@test "a host that hangs, lists that differ and a change that waits are told, each with what to do" {
  # Here a host does hang.
  rm "$CLUSTER"/node?.conf.d/00-patience.conf
  start_cluster
  cat >leave <<EOF
#!/bin/sh
sed -i /^node4=/d "$CLUSTER/node\$1.conf" && kill -HUP "\$(cat "$CLUSTER/node\$1.pid")"
EOF
  chmod +x leave
  look cluster troubles "$(node_pid 3)" "$(node_pid 4)" "$PWD/leave"
}

# bats test_tags=slow,only:by-hand
@test "a disk that is full, one that has failed and a value that is damaged are told, each with what to do" {
  configure 2 full '[Node]' MinFree=99%
  start_cluster
  key=$(key_owned_by 4 key)
  echo text >value
  assert_equal "$key" "$(put 1 "$key" value)"
  echo TEXT | dd of="$(value_file "$key" "$key")" conv=notrunc status=none
  run -3 "${KVNODE%/*}/kvctl" check --repair --data-directory "$CLUSTER/node4"
  inject 3 fsync:error=EIO
  assert_matches '^ERROR: .*Input/output error' "$(put 1 "$(key_owned_by 3 other)" value)"
  end_injection
  look cluster disks
}

# bats test_tags=slow,only:by-hand
@test "with one host down and another full, the page says that uploads fail, and counts each value once" {
  configure 2 full '[Node]' MinFree=99%
  start_with_copies
  look cluster shortage "$(node_pid 3)" "$(node_pid 4)"
}

# bats test_tags=slow,only:by-hand
@test "a host that is added fills, and how long that takes is told" {
  rm -rf "$CLUSTER"/node?
  configure all slow '[Limits]' MoveRate=1M
  for node in 1 2 3; do sed -i.all '/^node4=/d' "$CLUSTER/node$node.conf"; done
  for node in 1 2 3; do launch_node "$node"; done
  for node in 1 2 3; do await_node "$node"; done
  eventually 30 has_layout
  random_file value 1000000
  # All go to the new host, so that the page has 80 seconds to tell of it.
  for number in $(seq 80); do
    curl --silent --fail --upload-file value "http://127.0.0.1:$PORT/$(key_owned_by 4 "$number-")"
  done
  for node in 1 2 3; do mv "$CLUSTER/node$node.conf.all" "$CLUSTER/node$node.conf"; done
  start_node 4
  look cluster moving "$(node_pid 1)" "$(node_pid 2)" "$(node_pid 3)"
}

# bats test_tags=slow
@test "all is reached and done by keys alone" {
  start_cluster
  look cluster keyboard
}

# bats test_tags=slow,only:clusters
@test "a key that cannot be decided is marked beside the others" {
  local number=0
  start_with_copies
  curl --silent --fail --upload-file "$HELPERS/clients/page.py" "http://127.0.0.1:$PORT/old"
  # The answer has waited for two copies only.
  timeout 200 "${KVNODE%/*}/kvctl" status --wait --node 127.0.0.1
  until [[ $(curl --silent "http://127.0.0.1:$PORT/u$number?owners" | jq -c '.owners | sort') == '["node1","node2","node3"]' ]]; do
    number=$((number + 1))
  done
  # A disk that is only full would still record a vote.
  inject 2 renameat,renameat2:error=EIO
  kill_node 3
  assert_equal 503 "$(curl --silent --output answer --write-out '%{http_code}' --upload-file "$HELPERS/clients/page.py" "http://127.0.0.1:$PORT/u$number")"
  look values marked "u$number" ''
}

# bats test_tags=slow,only:by-hand
@test "a host that cannot read a directory of its values is named beside the others" {
  local long
  long=$(printf 'k%.0s' {1..300})
  start_cluster
  for key in old "$long"; do
    curl --silent --fail --upload-file "$HELPERS/clients/page.py" "http://127.0.0.1:$PORT/$key"
  done
  kill_node "$(owner_of "$long")"
  chmod 000 "$CLUSTER/node$(owner_of "$long")"/values/*/kkk*+
  # With its index, the node would find that only in its weekly comparison.
  rm -r "$CLUSTER/node$(owner_of "$long")/index"
  start_node "$(owner_of "$long")" setpriv --bounding-set=-dac_override,-dac_read_search
  look values marked '' "node$(owner_of "$long")"
}

# bats test_tags=slow
@test "what nodes keep for themselves is not shown" {
  start_cluster
  curl --silent --fail --aws-sigv4 aws:amz:us-east-1:s3 --user "main:$SECRET" -X PUT "http://127.0.0.1:$PORT/bucket"
  look values reserved
}

# bats test_tags=slow
@test "the space of unfinished uploads and retained parts is shown, and freed" {
  configure all parts '[Cluster]' SplitAbove=64M
  start_cluster
  look values leftovers
}

@test "values are browsed, searched, sorted, looked into, downloaded and deleted" {
  start_cluster
  look values browse "$PWD"
}

# bats test_tags=slow
@test "files and folders are stored, over what is there only if one says so; cancelled, and tried again" {
  start_cluster
  look values upload "$PWD"
}

# bats test_tags=slow
@test "keys of every odd character are shown, fetched by the commands that are copied, and deleted" {
  start_cluster
  look strangers odd "$PWD" "${KVNODE%/*}/kvctl"
}

# bats test_tags=slow,only:clusters
@test "nothing runs that stands in keys, types, values and what another node says" {
  start_with_copies
  if [[ $SETUP == readme ]]; then certificate=$CLUSTER/node4/host.pem; fi
  look strangers hostile "$(node_pid 4)" "${certificate-}"
}

# bats test_tags=slow,only:by-hand
@test "a page of another origin changes nothing, and a name that somebody gave this address is refused" {
  start_cluster
  look strangers foreign
}

# bats test_tags=slow,only:clusters
@test "it asks for a token, keeps it for the tab alone, and forgets it" {
  if [[ $SETUP == readme ]]; then
    configure all closed '[Access]' Anonymous=none
    start_cluster
    token=$(kvctl access-key new looker --allow all)
  else
    token=$("$KVCTL" access-key new looker --allow all --file "$PWD/tokens")
    configure all tokens '[Access]' "Tokens=$PWD/tokens" Anonymous=none AllowedPeers=127.0.0.0/8
    start_cluster
  fi
  look strangers token "$token"
}

# bats test_tags=slow,only:by-hand
@test "100,000 values side by side are listed, sorted and searched" {
  /usr/bin/python3 "$HELPERS/load/keyspace.py" "$CLUSTER" 100000
  start_cluster
  eventually 100 curl --silent --fail --output /dev/null "$(url 1 '?list&limit=1')"
  look values many
}

# bats test_tags=slow,needs:axe
@test "axe-core objects to nothing, in any view, light and dark, wide and narrow" {
  axe=$("$HELPERS/lib/fetch-axe") || skip 'axe-core cannot be had from PyPI'
  start_cluster
  look cluster accessible "$axe"
}
