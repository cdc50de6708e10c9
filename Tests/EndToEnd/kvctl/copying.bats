# kvctl put, cp and mv with their arguments in the order of cp(1), and types that follow from names.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/kvctl
load ../helpers/lib/setups

setup_file() {
  prepare_cluster usual
  start_cluster
}

teardown_file() { remove_cluster; }

setup() {
  enter_test
  export KVNODE_NODES=127.0.0.1
  mkdir sub
  echo one >one.jpg
  echo two >sub/two.txt
}

@test "put takes a file before its key, and several before a prefix" {
  on_terminal "$KVCTL" put one.jpg new <<<y
  assert_matches "store the file one.jpg under the key new\\? \\[y/N\\]" "$output"
  "$KVCTL" get new | cmp - one.jpg
  "$KVCTL" put sub/two.txt below/
  "$KVCTL" get below/two.txt | cmp - sub/two.txt
  "$KVCTL" put one.jpg sub/two.txt many
  "$KVCTL" get many/one.jpg | cmp - one.jpg
  "$KVCTL" get many/two.txt | cmp - sub/two.txt
  ends_with 64 "$KVCTL" put one.jpg sub/two.txt one.jpg
  assert_equal "kvctl: PUT: one.jpg is a file: several files need a prefix behind them, such as photos/" "$stderr"
  ends_with 1 "$KVCTL" put one.jpg nowhere many
  assert_equal "kvctl: nowhere: No such file or directory" "$stderr"
  # Nothing was stored before that was found out.
  ends_with 64 "$KVCTL" put one.jpg sub/two.txt many --if-match 00000000000000000000000000000000
}

@test "put goes on taking a key before its file" {
  echo key >key
  "$KVCTL" put key one.jpg
  "$KVCTL" get key | cmp - one.jpg
  ends_with 1 "$KVCTL" put absent nowhere
  assert_equal "kvctl: nowhere: No such file or directory" "$stderr"
  # A script whose file is missing must not store another one.
  ends_with 1 "$KVCTL" put key nowhere </dev/null
  assert_equal "kvctl: nowhere: No such file or directory; did you mean: kvctl put nowhere key" "$stderr"
}

@test "put gives no two files one key" {
  cp one.jpg sub
  ends_with 64 "$KVCTL" put one.jpg sub/one.jpg twice/
  assert_equal "kvctl: PUT: one.jpg and sub/one.jpg would get the same key: use put -r, or two prefixes" "$stderr"
}

@test "values get the type that their names say" {
  type_of() { "$KVCTL" stat "$1" --json | jq -r .type; }
  "$KVCTL" put picture one.jpg
  assert_equal image/jpeg "$(type_of picture)"
  "$KVCTL" put page.HTML - <one.jpg
  assert_equal "text/html" "$(type_of page.HTML)"
  "$KVCTL" put picture one.jpg --content-type text/x-test
  assert_equal text/x-test "$(type_of picture)"
  "$KVCTL" put -r . tree
  assert_equal "image/jpeg text/plain" "$(type_of tree/one.jpg) $(type_of tree/sub/two.txt)"
  "$KVCTL" put unknown one.unknown <one.jpg || true
  "$KVCTL" put unknown - <one.jpg
  assert_equal application/octet-stream "$(type_of unknown)"
}

@test "put, cp and mv replace no value with -n" {
  "$KVCTL" put -n free one.jpg
  ends_with 5 "$KVCTL" put -n free sub/two.txt
  ends_with 5 "$KVCTL" put free sub/two.txt --no-clobber
  "$KVCTL" put other sub/two.txt
  ends_with 5 "$KVCTL" cp -n other free
  ends_with 5 "$KVCTL" mv -n other free
  "$KVCTL" get free | cmp - one.jpg
  "$KVCTL" mv -n other new-place
  # Of several files, the others are stored.
  "$KVCTL" put keep/one.jpg sub/two.txt
  ends_with 5 "$KVCTL" put -n one.jpg sub/two.txt keep/
  assert_matches "PUT keep/one.jpg: it has a value, which was kept" "$stderr"
  "$KVCTL" get keep/one.jpg | cmp - sub/two.txt
  "$KVCTL" get keep/two.txt | cmp - sub/two.txt
  echo three >sub/three
  ends_with 0 "$KVCTL" put -r -n sub keep
  assert_matches "^1 value stored .*, 1 value kept$" "$output"
  "$KVCTL" put -r sub keep
}

@test "cp and mv to a prefix keep the name" {
  "$KVCTL" put a/b one.jpg
  "$KVCTL" cp a/b c/
  "$KVCTL" get c/b | cmp - one.jpg
  "$KVCTL" mv a/b d/
  "$KVCTL" get d/b | cmp - one.jpg
  ends_with 2 "$KVCTL" stat a/b
  ends_with 64 "$KVCTL" mv d/b d/
}
