# Rules by prefix: expiry and public access.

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

is_empty() { [[ -z $(kvctl ls "$1") ]]; }

@test "the examples of rules.md work as they stand" {
  start_closed_cluster
  export KVNODE_CONFIG=$CLUSTER/node1.conf PATH=${KVCTL%/*}:$PATH
  store photos/cat
  example docs/rules.md 'Run these on any host'
  assert_all_answer 200 - photos/cat
  example docs/rules.md 'To end a rule'
  assert_all_answer 401 - photos/cat
}

@test "a public prefix can be read in every dialect, and neither listed nor changed" {
  start_closed_cluster
  store public/a
  store publicity
  kvctl rule set public/ --public
  assert_all_answer 200 - public/a
  assert_equal 'value of public/a' "$(get 2 public/a)"
  assert_equal 200 "$(answer 3 - public/a -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD')"
  assert_all_answer 401 - publicity
  assert_all_answer 401 - 'public/?list'
  assert_all_answer 401 - public/a -X DELETE
  assert_all_answer 401 - '?rules&prefix=public/&expire=1' -X PUT -d ''
  answer 1 - '?rules'
  run ! grep public/ body
}

@test "a bucket that all may list and delete in does not open the uploads of others" {
  local s3=(-H 'x-amz-content-sha256: UNSIGNED-PAYLOAD')
  start_closed_cluster
  answers 200 1 root open -X PUT "${s3[@]}" -H 'x-amz-acl: public-read-write'
  assert_all_answer 200 - 'open/?list'
  assert_all_answer 401 - '?leftovers&below=open/'
  assert_all_answer 401 - '?leftovers&below=open/&idle=0' -X DELETE
  assert_all_answer 200 root '?leftovers&below=open/'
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

@test "an expiry says what would go at once, asks, and then deletes only that" {
  start_closed_cluster
  store tmp/old
  store tmpfile
  eventually 10 sh -c "'$KVCTL' rule set tmp/ --expire 2s --dry-run --config '$CLUSTER/node1.conf' 2>&1 | grep -q '1 value (17 B'"
  ends_with 64 kvctl rule set tmp/ --expire 2s </dev/null
  assert_matches '1 value .* below tmp/ would be deleted at once.*add --yes' "$stderr"
  on_terminal "$KVCTL" rule set tmp/ --expire 2s --config "$CLUSTER/node1.conf" <<<n
  assert_matches 'Set the expiry\? .*nothing was set' "$output"
  assert_equal 'no rules' "$(kvctl rule list)"
  kvctl rule set tmp/ --expire 2s --yes
  store tmp/new
  eventually 15 is_empty tmp/
  assert_all_answer 404 root tmp/old
  assert_all_answer 200 root tmpfile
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

@test "a key manages the rules below its prefix, and sees only those that touch it" {
  start_closed_cluster
  (umask 077 && kvctl token new owner --bucket photos --allow all >owner.token && kvctl token new user --bucket photos >user.token)
  kvctl rule set secret/ --public
  ends_with 0 kvctl rule set photos/tmp/ --expire 1d --yes --token-file owner.token
  ends_with 1 kvctl rule set photo --public --token-file owner.token
  ends_with 1 kvctl rule remove photos/tmp/ --token-file user.token
  assert_matches 'lacks manage permission' "$stderr"
  ends_with 0 kvctl rule list --json --token-file user.token
  assert_equal "[('photos/tmp/', 86400)]" "$(json '[(r["prefix"], r["seconds"]) for r in d["rules"]]' <<<"$output")"
  ends_with 0 kvctl rule set photos/tmp/keep/ --expire 30d --yes
  assert_matches 'the rule of photos/tmp/ holds too: expires after 1d' "$stderr"
}

@test "bad rules are refused in one line, and change nothing" {
  local words
  start_closed_cluster
  for words in '--expire 0' '--expire 1500ms' '--expire soon' '--origins example.com' ''; do
    # shellcheck disable=SC2086 # Several words.
    ends_with 64 kvctl rule set tmp/ $words --yes
    assert_equal 1 "${#stderr_lines[@]}"
  done
  ends_with 64 kvctl rule set '' --expire 1s --yes
  assert_equal 400 "$(answer 1 root '?rules&prefix=&expire=1' -X PUT)"
  assert_equal 400 "$(answer 1 root '?rules&prefix=%00kvnode/&public' -X PUT)"
  ends_with 2 kvctl rule remove tmp/
  assert_equal 'no rules' "$(kvctl rule list)"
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
