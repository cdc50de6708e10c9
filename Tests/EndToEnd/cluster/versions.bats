# Old versions over nc and HTTP, and as files.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/kvctl
load ../helpers/lib/layout
load ../helpers/lib/parts
load ../helpers/lib/versions
load ../helpers/lib/setups

setup() {
  enter_test
  prepare_cluster usual
}

teardown() { remove_cluster; }

@test "what nc and HTTP replace or delete stays" {
  local node first
  start_cluster
  write 1 docs/a before
  write 1 other one
  keep docs/ 7d
  write 2 docs/a http
  first=$version
  printf nc >text
  assert_equal docs/a "$(put 3 docs/a text)"
  assert_equal '' "$(del 4 docs/a)"
  assert_equal 404 "$(http -X DELETE "$(url 1 docs/a)")"
  write 1 other two
  for node in "${NODES[@]}"; do
    assert_equal '- nc http before' "$(history "$node" docs/a)"
    assert_equal two "$(history "$node" other)"
    assert_equal 404 "$(http "$(url "$node" docs/a)")"
    assert_equal '["other"] []' "$(curl --silent "$(url "$node" '?list&delimiter=/')" | jq -c '.keys, .prefixes' | paste -sd ' ')"
  done
  eventually 30 has_old_files $((3 * COPIES))
  assert_equal $((3 * COPIES)) "$(curl --silent "$(url 1 '?cluster')" | jq '[.. | .old_versions? // 0] | add')"
  assert_equal 412 "$(http -X PUT -H "Kvnode-If-Current: $first" "$(url 2 "docs/a?restore=$first")")"
  assert_equal 201 "$(http -X PUT -H "Kvnode-If-Current: $(ids 1 docs/a | head -n 1)" "$(url 2 "docs/a?restore=$first")")"
  assert_equal 'http - nc http before' "$(history 3 docs/a)"
  assert_equal 204 "$(http -X DELETE "$(url 4 "docs/a?version=$first")")"
  assert_equal 404 "$(http -X DELETE "$(url 4 "docs/a?version=$first")")"
  assert_equal 'http - nc before' "$(history 1 docs/a)"
  # Links have such parameters for other programs.
  assert_equal 200 "$(http "$(url 1 'docs/a?version=3')")"
}

# bats test_tags=only:by-hand
@test "a host without [Peers] keeps versions, also after a restart and a reload, and shares them with hosts that join it" {
  local node
  rm -rf "$CLUSTER"/node?
  sed -i '/^\[Peers\]/,$d' "$CLUSTER/node1.conf"
  start_node 1
  write 1 docs/a one
  keep docs/ 7d
  write 1 docs/a two
  kill_node 1
  start_node 1
  reload_and_wait 1
  write 1 docs/a three
  assert_equal 'three two one' "$(history 1 docs/a)"
  assert_equal 'null null' "$(status 1 progress) $(status 1 attention)"
  for node in 1 2 3; do list_copies "$node" 3 1 2 3; done
  start_node 2
  start_node 3
  reload 1
  eventually 120 is_settled 1 1 2 3
  eventually 60 has_old_files 6
  kill_node 1
  write 2 docs/a four
  assert_equal 'four three two one' "$(history 3 docs/a)"
}

@test "an old version is the very file that was the value, and the lines of formats.md get it back" {
  local inodes
  start_cluster
  keep docs/ 7d
  # zstdcat would unpack it.
  random_file first 3000000
  gzip first
  mv first.gz first
  assert_equal 201 "$(http -T first "$(url 1 docs/report.pdf)")"
  on_all_copies has_all_copies docs/report.pdf docs%2Freport.pdf first
  inodes=$(find_values -name docs%2Freport.pdf -printf '%i\n' | sort)
  write 2 docs/report.pdf second
  eventually 30 has_old_files "$COPIES"
  assert_equal "$inodes" "$(old_files | xargs stat -c %i | sort)"
  assert_equal 'kvnode 3' "$(find "$CLUSTER" -maxdepth 2 -name format -exec head -qn 1 {} + | sort -u)"
  assert_equal 'kvnode 3' "$(old_files | sed 's|/values/.*|/format|' | xargs head -qn 1 | sort -u)"
  kill_cluster
  ln -s "$(old_files | head -n 1 | sed 's|/values/.*|/values|')" values
  example docs/internals/formats.md 'This lists the old versions'
  cmp first report.pdf
}

# bats test_tags=slow
@test "a listing of versions has each once and in order, whatever the size of its pages" {
  local key limit text
  start_cluster
  write 1 d/before old
  keep d/ 7d
  for key in a a%00b a%01 b/x b/y c gone/z; do
    for text in 1 2 3; do write "$text" "d/$key" "$text"; done
  done
  for text in $(seq 40); do write 1 d/many "$text"; done
  for key in c gone/z; do assert_equal 204 "$(http -X DELETE "$(url 2 "d/$key")")"; done
  pages 1000 '' >all
  assert_equal '3 d/a,3 d/a%00b,3 d/a%01,3 d/b/x,3 d/b/y,1 d/before,4 d/c,4 d/gone/z,40 d/many' \
    "$(cut -d ' ' -f 1 all | uniq -c | awk '{ print $1, $2 }' | paste -sd ,)"
  assert_equal 9 "$(grep -c ' true$' all)"
  for limit in 1 2 7 19; do
    pages "$limit" '' | diff all -
    pages "$limit" '&delimiter=/' | sort | diff <(sed -E 's#^(d/(b|gone)/).*#\1#' all | sort -u) -
  done
}

# pages LIMIT QUERY: a line for each entry below d/.
pages() {
  local next=''
  for _ in $(seq 200); do
    curl --silent --fail "$(url 3 "d/?list&versions&limit=$1$2${next:+&start=$next}")" >page
    jq -r '(.versions[] | "\(.key) \(.version) \(.current // false)"), .prefixes[]' page
    next=$(jq -r '.next // ""' page)
    if [[ -z $next ]]; then return; fi
  done
  return 1
}

# bats test_tags=only:by-hand
@test "an owner that has missed versions gets them, and they move with their keys" {
  local number node before
  rm -rf "$CLUSTER"/node?
  start_with 3
  keep docs/ 7d
  for number in $(seq 8); do write 1 "docs/$number" one; done
  kill_node 4
  assert_equal 503 "$(http -X PUT "$(url 1 '?rules&prefix=more/&keep=1d')")"
  grep 'node4 must be started' body
  for number in $(seq 8); do write 2 "docs/$number" two; done
  start_node 4
  for number in $(seq 8); do assert_equal 204 "$(http -X DELETE "$(url 3 "docs/$number")")"; done
  eventually 60 has_old_files 48
  before=$(status 1 layout)
  for node in "${NODES[@]}"; do
    list_copies "$node" 1 3 4
    reload "$node"
  done
  eventually 120 is_settled "$before" 3 4
  eventually 60 has_old_files 16
  kill_node 1
  kill_node 2
  for number in $(seq 8); do assert_equal '- two one' "$(history 3 "docs/$number")"; done
}

# bats test_tags=only:by-hand
@test "a damaged value can be replaced, and a damaged or packed old version is handled like any value" {
  local file
  start_cluster
  keep docs/ 7d
  write 1 docs/a one
  write 1 docs/a two
  file=$(value_file docs/a docs%2Fa)
  printf TWO | dd of="$file" conv=notrunc status=none
  run "$KVCTL" check --repair --config "$CLUSTER/node$(owner_of docs/a).conf"
  assert_equal 500 "$(http "$(url 1 docs/a)")"
  yes | head -c 300000 >plain || true
  assert_equal 204 "$(http -T plain "$(url 1 docs/a)")"
  write 1 docs/a four
  assert_equal 'null null true null' "$(curl --silent "$(url 2 'docs/a?versions')" | jq '.versions[].damaged' | paste -sd ' ')"
  "$KVCTL" compress --older-than 0 --config "$CLUSTER/node$(owner_of docs/a).conf"
  assert_equal '' "$(old_files | xargs -I {} find {} -size +100k)"
  gives 2 "docs/a?version=$(ids 1 docs/a | sed -n 2p)" plain
  assert_equal 'kvnode 3' "$(head -n 1 "$CLUSTER/node$(owner_of docs/a)/format")"
}

@test "a key or fields that leave no room for versions are refused with the number" {
  local long
  start_cluster
  long=docs/$(printf 'x%.0s' $(seq 986))
  write 1 "${long}y" before
  keep docs/ 7d
  write 1 "$long" one
  write 2 "$long" two
  assert_equal 'two one' "$(history 3 "$long")"
  assert_equal 400 "$(http -X DELETE "$(url 1 "${long}y")")"
  grep 'at most 991 bytes' body
  assert_equal 204 "$(http -X DELETE "$(url 1 "${long}y?version=null")")"
  assert_equal 400 "$(http -X PUT -d x -H "Kvnode-Meta-A: $(printf 'x%.0s' $(seq 3700))" "$(url 1 docs/b)")"
  grep 'the most is 3700' body
  for long in one two; do write 1 docs/b "$long" -H "Kvnode-Meta-A: $(printf 'x%.0s' $(seq 3640))" -H "Idempotency-Key: $long"; done
  assert_equal 'two one' "$(history 3 docs/b)"
}

@test "the id null does not name the value that has replaced it" {
  start_cluster
  write 1 docs/a before
  keep docs/ 7d
  assert_equal null "$(ids 1 docs/a)"
  write 2 docs/a after
  assert_equal 404 "$(http "$(url 1 'docs/a?version=null')")"
  assert_equal 404 "$(http -X PUT "$(url 1 'docs/a?restore=null')")"
  assert_equal 404 "$(http -X DELETE "$(url 1 'docs/a?version=null')")"
  assert_equal 'after before' "$(history 3 docs/a)"
}

# bats test_tags=only:by-hand
@test "a host without [Peers] and without a rule answers requests about versions" {
  rm -rf "$CLUSTER"/node?
  sed -i '/^\[Peers\]/,$d' "$CLUSTER/node1.conf"
  start_node 1
  write 1 docs/a one
  assert_equal 412 "$(http -X PUT -d two -H 'Kvnode-If-Current: ffffffffffffffff0000' "$(url 1 docs/a)")"
  assert_equal one "$(history 1 docs/a)"
  assert_equal 204 "$(http -X DELETE "$(url 1 'docs/a?version=null')")"
  assert_equal 404 "$(http -X DELETE "$(url 1 'docs/a?version=null')")"
}
