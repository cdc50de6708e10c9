# Which tests test.sh and .ci/run choose, and what they install for them.

# shellcheck disable=SC2016,SC2154 # Scripts in quotes; support.bash and bats set variables.

load ../helpers/lib/support

setup() { cd "$BATS_TEST_TMPDIR" || return; }

selection() { "$HELPERS/lib/selection.py" "$@"; }

# slow_counts SELECTION: a line for each suite with slow tests in it, with their number.
slow_counts() { selection describe "$1" | sed -n 1p | grep -oP '\S+ \(\d+\)'; }

@test "every slow test belongs to exactly one sixth" {
  local sixth
  assert_equal "$(slow_counts all | sort)" "$(for sixth in {1..6}; do slow_counts "$sixth"; done | sort)"
  # bats itself finds no further one.
  cd "$REPOSITORY/Tests/EndToEnd" || return
  assert_equal "$(grep -l '_tags=.*slow' ./*/*.bats | xargs bats --count --filter-tags slow --setup-suite-file cluster/setup_suite.bash)" \
    "$(selection describe all | awk 'NR == 1 { print $1 }')"
}

@test "no sixth is expected to take a fifth longer than another" {
  local sixth sums
  mapfile -t sums < <(for sixth in {1..6}; do
    slow_counts "$sixth" | awk 'NR == FNR { seconds[$2] = $1; next } { sum += ($1 in seconds ? seconds[$1] : 40) } END { print sum }' \
      "$HELPERS/data/slow-seconds.txt" -
  done | sort -n)
  echo "${sums[*]}"
  ((sums[0] > 0 && 5 * sums[5] < 6 * sums[0]))
}

# write_suite NAME FILE-TAGS TEST=TAGS...
write_suite() {
  local test
  mkdir -p made/topic made/helpers/data
  touch made/helpers/data/slow-seconds.txt
  {
    echo "# bats file_tags=$2"
    for test in "${@:3}"; do printf '# bats test_tags=%s\n@test "%s" { true; }\n' "${test#*=}" "${test%%=*}"; done
  } >"made/topic/$1.bats"
}

# run_by_bats SELECTION: the names of the tests that bats runs with the options for it.
run_by_bats() {
  local suite options
  selection suites "$1" made | while read -r suite options; do
    # shellcheck disable=SC2086 # One word an option.
    bats --tap $options "made/$suite.bats" </dev/null
  done | awk '$1 == "ok" { print $3 } $1 == "1..0" { print "empty" }' | sort | xargs
}

@test "bats runs the chosen tests, and only their programs are needed" {
  write_suite a '' plain= go=needs:go long=slow long-fish=slow,needs:fish
  write_suite b needs:chromium page= long-page=slow,needs:axe
  write_suite c slow whole=
  assert_equal plain "$(run_by_bats quick)"
  assert_equal '' "$(selection needs quick made)"
  assert_equal 'go long long-fish page' "$(run_by_bats 1)"
  assert_equal 'chromium fish go' "$(selection needs 1 made)"
  assert_equal 'go long-page page' "$(run_by_bats 2)"
  assert_equal 'axe chromium go' "$(selection needs 2 made)"
  assert_equal 'go page whole' "$(run_by_bats 3)"
  assert_equal 'go long long-fish long-page page plain whole' "$(run_by_bats all)"
}

# installed_for PROGRAM...: the packages that test.sh would ask for.
installed_for() {
  bash -euc 'source "$0"; require_packages() { echo "$@"; }; require_packages_unstarted() { echo "$@"; }
    install_needed_packages "$@"' "$HELPERS/lib/needs.bash" "$@"
}

@test "every program in a tag can be installed, and an unknown one is an error" {
  # shellcheck disable=SC2046 # One word a program.
  run -0 installed_for $(selection needs all)
  assert_equal 'testssl.sh zsh varnish' "$(installed_for testssl varnishd axe zsh | xargs)"
  run -1 installed_for unknown
  assert_matches 'needs:unknown' "$output"
}

@test "a program that no chosen test names fails, even if it is installed" {
  run -127 bash -euc 'source "$0"; hide_other_programs "$PWD/hidden" fish; [[ ! -e hidden/fish ]]; go version' "$HELPERS/lib/needs.bash"
  assert_equal 'a test that runs go must have the tag needs:go' "$output"
}

# integrate QUICK SIXTH: runs .ci/run in a repository whose test.sh runs one of these commands.
integrate() {
  mkdir -p .ci
  cp "$REPOSITORY/.ci/run" .ci
  printf '#!/bin/sh\nif [ $# = 0 ]; then %s; else echo "got $*"; %s; fi\n' "$1" "$2" >test.sh
  chmod +x test.sh
  git init --quiet 2>/dev/null
  git -c user.name=test -c user.email=test@example.org -c commit.gpgsign=false commit --quiet --allow-empty --message test
  bash .ci/run
}

@test "continuous integration names its sixth, and ends with the totals of both runs" {
  run -0 integrate 'echo 20 passed, 0 failed, 1 skipped' 'echo 3 passed, 0 failed, 2 skipped'
  local sixth=$((16#$(git rev-parse HEAD | cut -c 1-8) % 6 + 1))
  assert_matches "== sixth $sixth of the slow tests.*got --sixth $sixth" "$output"
  assert_equal '23 passed, 0 failed, 3 skipped' "${lines[-1]}"
}

@test "continuous integration fails if either run does" {
  run -1 integrate 'echo 19 passed, 1 failed, 0 skipped; exit 1' 'echo 3 passed, 0 failed, 0 skipped'
  assert_equal '19 passed, 1 failed, 0 skipped' "${lines[-1]}"
  run -1 integrate 'echo 20 passed, 0 failed, 0 skipped' 'echo 1 passed, 2 failed, 0 skipped; exit 1'
  assert_equal '21 passed, 2 failed, 0 skipped' "${lines[-1]}"
  run -1 integrate 'echo 20 passed, 0 failed, 0 skipped' 'exit 1'
  assert_equal '20 passed, 1 failed, 0 skipped' "${lines[-1]}"
}
