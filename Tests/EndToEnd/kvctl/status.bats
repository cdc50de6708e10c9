# kvctl status, as people see it on a terminal and as scripts wait for it: on four hosts with three copies of each value.

# shellcheck disable=SC2030,SC2031,SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/kvctl
load ../helpers/lib/layout
load ../helpers/lib/setups

setup() {
  enter_test
  prepare_cluster usual
  if [[ $SETUP == by-hand ]]; then
    # These hosts are new.
    rm -rf "$CLUSTER"/node?
    configure all copies '[Cluster]' Replicas=3
  fi
  start_cluster
  eventually 30 is_settled 0 1 2 3 4
  timeout 200 "$KVCTL" status --wait --node 127.0.0.1 >settled 2>&1
  echo value >value
}

teardown() { remove_cluster; }

# is_narrow: no line of the output has more than 80 characters.
is_narrow() { ! LC_ALL=C.UTF-8 grep -E '.{81}' <<<"$output"; }

# begins_with LINE: the status on a terminal does.
begins_with() { on_terminal "$KVCTL" status --node 127.0.0.2 && assert_equal "$1" "${output%%$'\n'*}"; }

# bats test_tags=only:clusters
@test "a terminal shows whether all is well in one line, and trouble first, with its effect and what to do" {
  # Healthy hosts compare their copies from time to time, and the first line says so meanwhile.
  eventually 30 begins_with "3 copies of every value, all 4 hosts answer"
  assert_equal 0 "$status"
  assert_equal 4 "$(grep -Ec '^node[1-4] +ok' <<<"$output")"
  is_narrow
  kill_node 3
  begins_with "node3 is down. All values can still be read and written."
  assert_equal 4 "$status"
  assert_matches $'On node3, run as root:\n    systemctl enable --now kvnode\n' "$output"
  # Hosts in trouble come before the others.
  assert_matches $'\nHOST[^\n]*\nnode3 +down' "$output"
  is_narrow
  kill_node 4
  on_terminal "$KVCTL" status --config "$CLUSTER/node1.conf"
  # By ranges, both are among the three hosts of every other key.
  assert_equal "node3 and node4 are down. 50 % of all values cannot be read or written." "${output%%$'\n'*}"
  is_narrow
  # The same if the user has named them by their addresses.
  on_terminal "$KVCTL" status --node 127.0.0.3 --node 127.0.0.4 --node 127.0.0.1
  assert_equal "node3 and node4 are down. 50 % of all values cannot be read or written." "${output%%$'\n'*}"
  assert_equal 4 "$(grep -Ec '^[^ ]+ +(ok|down) ' <<<"$output")"
}

# bats test_tags=only:clusters
@test "a full host counts as missing for writes, and says why it lacks copies" {
  configure 2 full '[Node]' MinFree=1000T
  kill_node 2
  start_node 2
  eventually 30 reports 2 'disk_full critical'
  on_terminal "$KVCTL" status --node 127.0.0.1
  assert_matches "^node2[^.]* ha(s a|ve) full disks? and accepts? no uploads. All values can still be read and written. .* must stay free" "${output//$'\n'/ }"
  assert_matches 'Free space for 0 B of values, until (the|a) disk of node2 is full' "$output"
  kvctl_via 127.0.0.1 put "$(key_owned_by 2 key)" value
  eventually 30 lacks_copies 'no space'
  kill_node 3
  on_terminal "$KVCTL" status --node 127.0.0.1
  assert_equal "All values can still be read, but 50 % of uploads fail." "${output%%$'\n'*}"
  is_narrow
}

# bats test_tags=only:clusters
@test "the status, the metrics, the page's data and kvctl show the same problems" {
  assert_equal '[]' "$(curl --silent "$(url 1 '?cluster')" | jq -c .problems)"
  configure 2 full '[Node]' MinFree=1000T
  kill_node 2
  start_node 2
  configure 3 slip '[Cluster]' Replcas=3
  configure 4 wrong '[Node]' MinFree=much
  reload 3
  reload 4
  local node expected=('' '' 'disk_full critical' 'line_ignored note' 'configuration_refused warning')
  for node in 1 2 3 4; do eventually 30 reports "$node" "${expected[node]}"; done
  curl --silent "$(url 1 '?cluster')" >cluster.json
  for node in 1 2 3 4; do
    assert_equal "${expected[node]}" "$(curl --silent "http://127.0.0.$node:7777/metrics" |
      sed -n 's/^kvnode_problem{code="\(.*\)",severity="\(.*\)"} 1$/\1 \2/p')"
    assert_equal "${expected[node]}" "$(jq -r --arg host "node$node" \
      '.problems[] | select(.hosts | map(split("/")[0]) | unique == [$host]) | "\(.code) \(.severity)"' cluster.json)"
    assert_equal "${expected[node]}" "$(kvctl status --json | jq ".nodes[$node - 1]" | codes)"
  done
  # Earlier releases refuse a status with other kinds of values.
  jq -e '[.nodes[][] | type] | unique == ["number", "string"]' cluster.json
  kvctl_agrees 1
  kill -STOP "$(node_pid 2)"
  kvctl_agrees 4
  assert_matches '^node2 is not responding' "$output"
}

# codes: the code and the severity of each kind of problem in the status on standard input.
codes() { jq -r 'to_entries[] | select(.key | test("^problem[.].*[.](code|severity)$")).value' | xargs -n 2 | uniq | xargs; }

reports() { [[ $(told "$1" | codes) == "$2" ]]; }

# kvctl_agrees STATUS: a terminal shows the words that the page gets. Free space may change in between.
kvctl_agrees() {
  local words plain='s/[0-9.]+ .iB free/some free/g; s/ +/ /g'
  words=$(curl --silent "$(url 1 '?cluster')" | jq -r '
    def names: if length > 1 then (.[:-1] | join(", ")) + " and " + .[-1] else .[] end;
    [.problems[] | (.hosts | names), .text + ".", .effect // empty, .details[], .remedy] | join(" ")')
  on_terminal "$KVCTL" status --config "$CLUSTER/node1.conf"
  assert_equal "$1" "$status"
  assert_matches $'\nFree space for [0-9.]+ .?i?B of values, until (the|a) disk of node[1-4] is full\n\nHOST' "$output"
  output=${output%%$'\nFree space for '*}
  assert_equal "$(sed -E "$plain" <<<"$words")" "$(sed -E "$plain" <<<"${output//$'\n'/ }")"
}

# lacks_copies REASON: status gives that reason for missing copies.
lacks_copies() { [[ $(kvctl status 2>&1) =~ "fewer copies than they should, for "[0-9]+" s: $1" ]]; }

# The hosts of the README's cluster all have the same keys.
# bats test_tags=only:by-hand
@test "a host that wants a token is not taken for one that is down" {
  kvctl access-key new admin --allow all --file tokens >token
  chmod 600 token
  configure 3 access '[Access]' "Tokens=$PWD/tokens" Anonymous=read AllowedPeers=127.0.0.0/8
  reload 3
  eventually 20 wants_token 3
  on_terminal "$KVCTL" status --config "$CLUSTER/node1.conf"
  assert_matches $'node3 does not say how it is.\n  a token is needed' "$output"
  assert_matches "\\-\\-token-file" "$output"
  assert_matches $'\nnode3 +\\?' "$output"
  on_terminal "$KVCTL" status --config "$CLUSTER/node1.conf" --token-file token
  assert_matches $'\nnode3 +ok' "$output"
  assert_matches "access settings differ" "$output"
}

wants_token() { ! told "$1" >/dev/null; }

# bats test_tags=only:clusters
@test "asked of one host, status tells of all, the one that was asked first" {
  ends_with 0 kvctl_via 127.0.0.3 status
  assert_equal 4 "$(grep -c ' yes ' <<<"$output")"
  assert_matches "^node3 +127.0.0.3:7776 +yes" "${lines[1]}"
  assert_matches "^node1 +127.0.0.1:7776 +yes" "${lines[2]}"
  kill_node 2
  ends_with 4 kvctl_via 127.0.0.3 status
  assert_matches "node2 +127.0.0.2:7776 +no" "$output"
  assert_matches "problem: .*node2.* cannot be reached: connection refused" "$output"
  ends_with 4 kvctl_via 127.0.0.3 status --json
  assert_equal "node3 node1 node2 node4" "$(jq -r '[.nodes[].node] | join(" ")' <<<"$output")"
  assert_equal "true true false true" "$(jq -r '[.nodes[].up] | join(" ")' <<<"$output")"
  # Once the hosts have given up on node2, repair does not even try the key.
  eventually 30 has_missed node2
  kvctl_via 127.0.0.3 put "$(key_owned_by 2 key)" value
  eventually 30 lacks_copies 'no answer from node2'
}

# has_missed NAME: node3 has asked all hosts at least once since that one last answered.
has_missed() {
  curl --silent "$(url 3 '?layout')" | jq -e --arg name "$1" \
    '[.. | objects | select(.heard_seconds_ago)] | (.[] | select(.name == $name).heard_seconds_ago) > 15' >/dev/null
}

# bats test_tags=slow,only:clusters
@test "status --wait ends once a replaced disk has all its copies" {
  local number disk=$CLUSTER/mnt/node3/disk1
  mkdir tree
  for number in {1..200}; do echo "$number" >"tree/$number"; done
  kvctl put -r tree tree
  ends_with 0 kvctl status --wait
  assert_equal "all copies are where they belong" "$output"
  kill_node 3
  if [[ $SETUP == readme ]]; then
    umount "$disk"
    plug_in "$disk"
  else
    rm -rf "$CLUSTER/node3"
  fi
  "$KVCTL" status --wait --node 127.0.0.1 >out 2>err 3>&- &
  local waiting=$!
  eventually 20 grep -q 'waiting: node3 is down' err
  start_node 3
  if [[ $SETUP == readme ]]; then env -u KVNODE_TOKEN "$KVCTL" disk replace "$disk" --config "$CLUSTER/node3.conf"; fi
  wait "$waiting"
  assert_equal "all copies are where they belong" "$(cat out)"
  # 4 hosts with 3 copies each: by now no key has fewer.
  assert_equal 600 "$(find_values -type f -name 'tree*' -size +0 | wc -l)"
  assert_equal "1 true" "$(kvctl status --wait --json | jq -r '"\([.nodes[].layout] | unique | length) \(all(.nodes[]; .up))"')"
}

# bats test_tags=only:clusters
@test "status --watch shows what changes" {
  script --quiet --flush --command "stty rows 24 cols 80; '$KVCTL' status --watch --node 127.0.0.1" screen >/dev/null 3>&- </dev/null &
  local watching=$!
  eventually 20 grep -q "all 4 hosts answer" screen
  kill_node 4
  eventually 20 grep -q "node4 is down" screen
  kill "$watching"
  wait "$watching" || true
}
