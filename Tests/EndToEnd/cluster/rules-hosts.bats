# Rules by prefix while hosts are down, have shifted clocks, or found and join a cluster. Each test has its own cluster.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/clocks
load ../helpers/lib/kvctl
load ../helpers/lib/layout
load ../helpers/lib/settings

setup() { prepare_closed_cluster 3; }

teardown() { kill_cluster; }

start_with_clocks() {
  start_with_own_clocks "${NODES[@]}"
  eventually 30 is_settled 0 "${NODES[@]}"
}

@test "a lifecycle aborts old uploads, and deletes objects by their size and age" {
  local node s3=(-H 'x-amz-content-sha256: UNSIGNED-PAYLOAD')
  start_with_clocks
  answers 200 1 root bucket -X PUT "${s3[@]}"
  answers 200 1 root 'bucket/tmp/old?uploads' -X POST "${s3[@]}"
  answers 200 1 root 'bucket/other?uploads' -X POST "${s3[@]}"
  store bucket/tmp/s
  store bucket/tmp/large-and-old
  for node in "${NODES[@]}"; do echo $((2 * 86400)) >"clock$node"; done
  store bucket/tmp/large-and-new
  answers 200 1 root 'bucket/tmp/new?uploads' -X POST "${s3[@]}"
  # An expiry waits for the other hosts' clocks, and a rule of days is looked at seldom: so this one comes after those are known.
  kvctl rule set sign/ --expire 1s --yes
  store sign/a
  eventually 15 is_gone sign/a
  answers 200 1 root 'bucket?lifecycle' -X PUT "${s3[@]}" -d '<LifecycleConfiguration>
    <Rule><Status>Enabled</Status><Filter><Prefix>tmp/</Prefix></Filter>
      <AbortIncompleteMultipartUpload><DaysAfterInitiation>1</DaysAfterInitiation></AbortIncompleteMultipartUpload></Rule>
    <Rule><Status>Enabled</Status><Expiration><Days>1</Days></Expiration>
      <Filter><And><Prefix>tmp/</Prefix><ObjectSizeGreaterThan>22</ObjectSizeGreaterThan></And></Filter></Rule>
    </LifecycleConfiguration>'
  eventually 15 is_gone bucket/tmp/large-and-old
  eventually 30 has_uploads other tmp/new
  assert_equal $'bucket/tmp/large-and-new\nbucket/tmp/s' "$(kvctl ls bucket/)"
}

# has_uploads KEY...: the bucket has unfinished uploads of just these.
has_uploads() {
  answers 200 1 root 'bucket?uploads' -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' &&
    [[ $(grep -oP '(?<=<Key>)[^<]+' body | paste -sd ' ') == "$*" ]]
}

@test "values expire while a host is down, and do not come back with it" {
  local number
  start_closed_cluster
  for number in $(seq 20); do store "tmp/$number"; done
  kill_node 2
  kvctl rule set tmp/ --expire 1s --yes
  eventually 15 is_empty tmp/
  kvctl rule remove tmp/
  start_node 2
  for number in $(seq 20); do assert_equal 404 "$(answer 2 root "tmp/$number")"; done
}

@test "a clock that is a year ahead, or behind, expires nothing early" {
  local number
  start_with_clocks
  kvctl rule set kept/ --expire 1h --yes
  kvctl rule set tmp/ --expire 3s --yes
  echo -31536000 >clock2
  for number in $(seq 12); do answers 201 2 root "kept/$number" -T root.token; done
  echo 31536000 >clock2
  # Another rule has all hosts go through the prefix at once.
  kvctl rule set kept/ --expire 2h --yes
  # An owner whose clock is right gives the value its date.
  answers 200 1 root 'tmp/sign?owners'
  answers 201 "$(jq -r '.owners - ["node2"] | .[0][4:]' body)" root tmp/sign -T root.token
  eventually 15 is_gone tmp/sign
  assert_equal 12 "$(kvctl ls kept/ | wc -l)"
}

@test "if two hosts with values found a cluster, the rules of neither hold for the other's values" {
  local node
  sed -i '/^Replicas=/d' "$CLUSTER"/node?.conf.d/closed.conf
  for node in 1 2; do
    list_copies "$node" 1
    start_node "$node"
    answers 201 "$node" root "of$((3 - node))/a" -T root.token
    kvctl_via "127.0.0.$node" rule set "of$node/" --expire 1s --public --yes
  done
  for node in 1 2; do list_copies "$node" 1 1 2 && reload "$node"; done
  eventually 60 is_settled 0 1 2
  # A change reads the record, wherever one is left.
  kvctl rule set other/ --public
  assert_equal "['other/']" "$(kvctl rule list --json | json '[r["prefix"] for r in d["rules"]]')"
  for node in 1 2; do eventually 10 answers 200 1 root "of$node/a"; done
}

@test "the rules of a host on its own stay when it founds a cluster, and go when it joins one" {
  local node
  sed -i '/^Replicas=/d' "$CLUSTER"/node?.conf.d/closed.conf
  for node in 1 4; do list_copies "$node" 1 && start_node "$node"; done
  store photos/cat
  kvctl rule set photos/ --public
  for node in 1 2 3; do kvctl_via 127.0.0.4 rule set photos/ --expire "${node}s" --yes; done
  for node in 1 2 3; do list_copies "$node" 3 1 2 3; done
  reload 1
  start_node 2
  start_node 3
  eventually 60 is_settled 1 1 2 3
  for node in "${NODES[@]}"; do list_copies "$node" 3 1 2 3 4 && reload "$node"; done
  eventually 60 is_settled 1 "${NODES[@]}"
  eventually 10 answers 200 4 - photos/cat
  for node in "${NODES[@]}"; do
    assert_equal "['public']" "$(kvctl_via "127.0.0.$node" rule list --json | json '[r["kind"] for r in d["rules"]]')"
  done
}
