# kvctl where a slip of the hand, or a variable that is not set, would cost values.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.
# shellcheck disable=SC2016 # What stands in single quotes is for another shell.
# shellcheck disable=SC2002 # Where a pipe is written, a pipe is meant.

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
  echo one >value
}

@test "put without a file stores what comes through a pipe, and never nothing" {
  kvctl put kept value
  ends_with 64 kvctl put kept </dev/null
  assert_equal "kvctl: PUT kept: standard input is empty: name a file, or write - to store an empty value" "$stderr"
  ends_with 64 kvctl put kept < <(true)
  : >empty
  ends_with 64 kvctl put kept <empty
  kvctl get kept | cmp - value
  cat value value | kvctl put kept
  kvctl get kept | cmp - <(cat value value)
  random_file large 3000000
  cat large | kvctl put kept
  kvctl get kept | cmp - large
  kvctl put kept - </dev/null
  assert_equal 0 "$(kvctl get kept | wc -c)"
}

@test "put without a file does not wait for what is typed, and guesses what was meant" {
  cp value 'my file'
  on_terminal "$KVCTL" put kept --node 127.0.0.1
  assert_equal 64 "$status"
  assert_matches "PUT kept: standard input is a terminal: name a file, or write - to type the value" "$output"
  ends_with 64 kvctl put value </dev/null
  assert_matches "did you mean: kvctl put value value" "$stderr"
  ends_with 64 kvctl put './my file' </dev/null
  assert_matches "did you mean: kvctl put 'my file' './my file'" "$stderr"
}

@test "del -r without a prefix deletes nothing unless --all is given" {
  local unset=
  kvctl put a/1 value
  kvctl put b/1 value
  ends_with 64 kvctl del -r --yes "$unset"
  assert_equal "kvctl: DEL: the prefix is empty, which means every value of the cluster: if you mean that, add --all" "$stderr"
  ends_with 0 kvctl del -r --dry-run "$unset"
  ends_with 64 kvctl del -r --yes --all a
  ends_with 64 kvctl del --all
  assert_equal $'a/1\nb/1' "$(kvctl ls a/; kvctl ls b/)"
  ends_with 0 kvctl del -r --yes --all
  assert_equal "" "$(kvctl ls)"
}

@test "sync --delete to no prefix leaves values alone that have nothing to do with the directory" {
  local unset=
  mkdir -p tree/sub empty
  cp value tree/a
  cp value tree/sub/b
  kvctl put other/1 value
  kvctl put other/2 value
  ends_with 1 kvctl sync tree "kv:$unset" --delete
  assert_matches "has none of the files below tree: .*--all" "$stderr"
  assert_equal $'other/1\nother/2' "$(kvctl ls)"
  kvctl sync tree kv:
  # What the directory once was is kept as it is.
  ends_with 0 kvctl sync tree kv: --delete
  assert_equal $'a\nsub/b' "$(kvctl ls)"
  kvctl put other/1 value
  kvctl del a sub/b
  ends_with 0 kvctl sync tree kv: --delete --all
  assert_equal $'a\nsub/b' "$(kvctl ls)"
}

@test "the question before del -r says how much it is" {
  local number
  for number in 1 2 3; do kvctl put "counted/$number" value; done
  on_terminal "$KVCTL" del -r counted --node 127.0.0.1 <<<n
  assert_matches "delete 3 values \\(12 B\\) below counted/\\? \\[y/N\\]" "$output"
  assert_equal 3 "$(kvctl ls counted/ | wc -l)"
  on_terminal "$KVCTL" del -r counted --node 127.0.0.1 <<<y
  assert_matches "3 values deleted" "$output"
  assert_equal "" "$(kvctl ls counted/)"
}

@test "Ctrl-C ends del -r, and says how many values are gone" {
  local number relay deleter deleter_status=0
  mkdir many
  for number in {1..400}; do echo "$number" >"many/$number"; done
  kvctl put -r many many >/dev/null
  # Over a long line and one at a time, so that most are left.
  setpriv --pdeathsig KILL /usr/bin/python3 "$HELPERS/fakes/delay.py" 127.0.0.9 127.0.0.1 0.05 ready 3>&- </dev/null &
  relay=$!
  eventually 10 test -e ready
  env --default-signal=INT "$KVCTL" del -r --yes many -j 1 --node 127.0.0.9 >out 2>err 3>&- &
  deleter=$!
  eventually 20 has_fewer_than 400
  kill -INT "$deleter"
  wait "$deleter" || deleter_status=$?
  kill -KILL "$relay"
  wait "$relay" || true
  # Ended by the signal, so that a shell's loop ends too.
  assert_equal 130 "$deleter_status"
  assert_matches "^kvctl: DEL: interrupted: [0-9]+ values? deleted$" "$(cat err)"
  assert_equal 400 "$(($(awk '{ print $4 }' err) + $(kvctl ls many/ | wc -l)))"
}

has_fewer_than() { (($(kvctl ls many/ | wc -l) < $1)); }
