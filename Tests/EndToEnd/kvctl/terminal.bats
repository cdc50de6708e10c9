# kvctl as people use it on a terminal. Through a pipe, the same commands give what scripts are used to.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/kvctl
load ../helpers/lib/setups

setup_file() {
  prepare_cluster usual
  start_cluster
  cd "$BATS_FILE_TMPDIR" || return
  mkdir -p tree/photos/2024 tree/photos/2025
  for name in a photos/2024/b photos/2024/c photos/2025/d photos/e photos-old; do echo text >"tree/$name"; done
  "$KVCTL" put -r tree '' --node 127.0.0.1 >/dev/null
}

teardown_file() { remove_cluster; }

setup() {
  enter_test
  export KVNODE_NODES=127.0.0.1
}

@test "ls shows one level on a terminal, and all keys with -r or through a pipe" {
  on_terminal "$KVCTL" ls
  assert_equal $'a\nphotos-old\nphotos/' "$output"
  on_terminal "$KVCTL" ls photos/
  assert_equal $'photos/2024/\nphotos/2025/\nphotos/e' "$output"
  on_terminal "$KVCTL" ls photos/2024
  assert_equal $'photos/2024/b\nphotos/2024/c' "$output"
  on_terminal "$KVCTL" ls -l photos/
  assert_matches $'^ +photos/2024/\n' "$output"
  assert_matches ' 5  20[^ ]+  photos/e$' "$output"
  on_terminal "$KVCTL" ls -r photos/
  assert_equal 4 "${#lines[@]}"
  on_terminal "$KVCTL" ls --total
  assert_matches "^6 values" "${lines[-1]}"
  assert_equal 6 "$("$KVCTL" ls | wc -l)"
  assert_equal "$("$KVCTL" ls)" "$("$KVCTL" ls -r)"
}

@test "a prefix without values is an error on a terminal and for get -r, and is told by del -r everywhere" {
  on_terminal "$KVCTL" ls phtos/
  assert_equal "2 kvctl: LIST: no key begins with phtos/" "$status $output"
  ends_with 0 "$KVCTL" ls phtos/
  assert_equal "" "$output$stderr"
  on_terminal "$KVCTL" get -r phtos out
  assert_equal 2 "$status"
  assert_matches "no key begins with phtos/" "$output"
  ends_with 2 "$KVCTL" get -r phtos out
  assert_equal " kvctl: GET: no key begins with phtos/" "$output $stderr"
  on_terminal "$KVCTL" del -r phtos --yes
  assert_equal 2 "$status"
  # A script that deletes what an earlier run has deleted goes on.
  ends_with 0 "$KVCTL" del -r phtos --yes
  assert_equal "nothing to do kvctl: DEL: no key begins with phtos/" "$output $stderr"
}

@test "commands have the names that people try, and others are guessed" {
  assert_equal "$("$KVCTL" ls)" "$("$KVCTL" list)"
  echo text >file
  "$KVCTL" upload loaded file
  "$KVCTL" download loaded | cmp - file
  "$KVCTL" rm loaded
  ends_with 2 "$KVCTL" delete loaded
  "$KVCTL" list --help >/dev/null
  ends_with 64 "$KVCTL" stauts
  assert_equal "kvctl: there is no command 'stauts': did you mean status? (see kvctl --help)" "$stderr"
  ends_with 64 "$KVCTL" help synch
  assert_equal "kvctl: there is no command 'synch': did you mean sync? (see kvctl --help)" "$stderr"
}

@test "du gives its figures as JSON" {
  assert_equal '{"prefix":"photos/","values":4,"bytes":20,"groups":[{"prefix":"photos/2024/","values":2,"bytes":10},{"prefix":"photos/2025/","values":1,"bytes":5}]}' \
    "$("$KVCTL" du photos/ --json)"
  assert_equal '{"prefix":"","values":6,"bytes":30}' "$("$KVCTL" du -s --json)"
}

@test "binary values are not written to a terminal unless that is asked for" {
  local command
  printf 'text\n\tand \xc3\xa4 umlaut\n' >text
  printf 'PNG\0\1\2' >binary
  "$KVCTL" put text text
  "$KVCTL" put binary binary
  for command in get cat; do
    on_terminal "$KVCTL" "$command" text
    assert_matches "umlaut" "$output"
    on_terminal "$KVCTL" "$command" binary
    assert_equal 1 "$status"
    assert_equal "kvctl: GET binary: it is not text, and would garble the terminal: use get -o FILE, a pipe, or get -o - to see it all the same" "$output"
    "$KVCTL" "$command" binary | cmp - binary
  done
  on_terminal "$KVCTL" get binary -o -
  assert_equal 0 "$status"
}
