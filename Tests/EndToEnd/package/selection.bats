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
  assert_equal "$(grep -l '_tags=.*slow' ./*/*.bats | xargs bats --count --filter-tags slow)" \
    "$(selection describe all | awk 'NR == 1 { print $1 }')"
}

@test "no sixth is expected to take a fifth longer than another" {
  local sixth sums
  mapfile -t sums < <(for sixth in {1..6}; do
    slow_counts "$sixth" | awk 'NR == FNR { seconds[$3] = $2; next } { sum += (seconds[$1] ? seconds[$1] : 40) } END { print sum }' \
      "$HELPERS/data/suite-seconds.txt" -
  done | sort -n)
  echo "${sums[*]}"
  ((sums[0] > 0 && 5 * sums[5] < 6 * sums[0]))
}

# write_suite NAME FILE-TAGS TEST=TAGS...
write_suite() {
  local test
  mkdir -p made/topic made/helpers/data
  touch made/helpers/data/suite-seconds.txt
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
  write_suite a '' main=smoke plain= seeds=search go=needs:go long=slow long-fish=slow,needs:fish
  write_suite b needs:chromium page= long-page=slow,needs:axe
  write_suite c slow whole=
  assert_equal main "$(run_by_bats smoke)"
  assert_equal plain "$(run_by_bats standard)"
  assert_equal 'main plain' "$(run_by_bats smoke+standard)"
  assert_equal '' "$(selection needs smoke+standard made)"
  assert_equal 'go long long-fish page plain' "$(run_by_bats standard+1)"
  assert_equal 'go long long-fish page' "$(run_by_bats 1)"
  assert_equal 'chromium fish go' "$(selection needs 1 made)"
  assert_equal 'go long-page page' "$(run_by_bats 2)"
  assert_equal 'axe chromium go' "$(selection needs 2 made)"
  assert_equal 'go page whole' "$(run_by_bats 3)"
  assert_equal 'go long long-fish long-page main page plain seeds whole' "$(run_by_bats all)"
}

@test "a test cannot be in two tiers" {
  local tags
  for tags in smoke,slow smoke,needs:go smoke,search search,slow; do
    write_suite a '' "test=$tags"
    run -1 selection suites all made
    assert_matches 'topic/a has a test whose tags contradict each other' "$output"
  done
}

@test "the suites whose chosen tests take longest are started first" {
  write_suite a '' plain= long=slow
  write_suite b '' plain=
  printf '%s\n' '10 100 topic/a' '50 0 topic/b' >made/helpers/data/suite-seconds.txt
  assert_equal 'topic/b topic/a' "$(selection suites standard made | cut -d ' ' -f 1 | xargs)"
  assert_equal 'topic/a topic/b' "$(selection suites standard+1 made | cut -d ' ' -f 1 | xargs)"
}

@test "a suite whose long tests need an earlier release is started first only when all tests run" {
  write_suite a '' plain=
  write_suite b '' plain=
  printf '%s\n' '50 0 topic/a' '10 100 topic/b' >made/helpers/data/suite-seconds.txt
  assert_equal 'topic/a topic/b' "$(selection suites standard+1 made | cut -d ' ' -f 1 | xargs)"
  assert_equal 'topic/b topic/a' "$(selection suites all made | cut -d ' ' -f 1 | xargs)"
}

# run_in_setups: each test that bats runs, with its set-up.
run_in_setups() {
  local suite setup options
  selection setups standard made | while read -r suite setup options; do
    # shellcheck disable=SC2086 # One word an option.
    bats --tap $options "made/$suite.bats" </dev/null | awk -v setup="$setup" '$1 == "ok" { print $3 "@" setup }'
  done | xargs
}

@test "each test runs once, on the README's cluster if it can; a named set-up runs all that fit it" {
  write_suite a '' any= hand=only:by-hand peers=only:clusters copies=only:readme long=slow,only:by-hand
  write_suite b '' fixed=
  install -D /dev/null made/helpers/lib/setups.bash
  echo 'load ../helpers/lib/setups' >>made/topic/a.bats
  assert_equal 'any@readme peers@readme copies@readme hand@by-hand' "$(KVNODE_SETUP='' run_in_setups)"
  assert_equal 'any@by-hand hand@by-hand peers@by-hand' "$(KVNODE_SETUP=by-hand run_in_setups)"
  assert_equal 'any@lone' "$(KVNODE_SETUP=lone run_in_setups)"
  KVNODE_SETUP=other run -1 selection setups standard made
}

# run_on_machines SELECTION: runs the suites in `made` as test.sh runs those on booted machines, and prints the tests that passed.
run_on_machines() {
  local tests=tree/Tests/EndToEnd
  rm -rf tree
  mkdir -p "$tests/helpers/lib" tree/results
  cp -r made/topic "$tests/machines"
  cp -r made/helpers/data "$tests/helpers"
  cp "$HELPERS"/lib/{selection,brief,reaper}.py "$tests/helpers/lib"
  install <(printf '#!/bin/sh\nexec "$BATS_ROOT/bin/bats" $BATS_OPTIONS --formatter cat "$@"\n') "$tests/machines/run"
  KVNODE_SETUP='' env --chdir tree bash -euo pipefail -c 'source "$0/../EndToEnd/helpers/lib/needs.bash"
    source "$0/costs.bash"; source "$0/suites.bash"
    results=results; select_suites "$1"; start_suites_and_wait' "$REPOSITORY/Tests/Runner" "$1" >&2
  awk '$1 == "ok" { print $3 } $1 == "not" { print "failed" }' tree/results/*.suite | sort | xargs
}

@test "each suite on booted machines runs its own chosen tests, whichever others run with it" {
  write_suite a slow first=
  write_suite b '' plain= second=slow
  write_suite c slow third=
  assert_equal 'first plain' "$(run_on_machines standard+1)"
  assert_equal 'plain second' "$(run_on_machines standard+2)"
  assert_equal 'plain third' "$(run_on_machines standard+3)"
  assert_equal 'first plain second third' "$(run_on_machines all)"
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

# integrate NUMBER SMOKE LATER [LINT [PACKAGE]]: runs .ci/run in a repository whose scripts run these commands. LATER is for each
# run of tests after ./test.sh.
integrate() {
  export KVNODE_SCRATCH_PATH=$PWD/kept
  mkdir -p .ci scripts packaging
  cp "$REPOSITORY/.ci/run" .ci
  printf '#!/bin/sh\ncase $*$KVNODE_SETUP in --install) ;; "") %s ;; *) echo "got $*$KVNODE_SETUP"; %s ;; esac\n' "$2" "$3" >test.sh
  printf '#!/bin/sh\n%s\n' "${4-}" >scripts/lint-python
  printf '#!/bin/sh\ntouch "$2/kvnode_1_all.deb"\n%s\n' "${5-}" >packaging/build-deb.sh
  chmod +x test.sh scripts/lint-python packaging/build-deb.sh
  cp test.sh scripts/mutate-nodes
  git init --quiet 2>/dev/null
  git -c user.name=test -c user.email=test@example.org -c commit.gpgsign=false commit --quiet --allow-empty --message test
  KVNODE_SETUP='' bash .ci/run "$1"
}

@test "continuous integration names its turn, and ends with the totals of all runs" {
  run -0 integrate '' true true
  assert_matches "== turn $((16#$(git rev-parse HEAD | cut -c 1-8) % 11 + 1)) of 11" "$output"
  run -0 integrate 0 'echo 20 passed, 0 failed, 1 skipped' 'echo 3 passed, 0 failed, 2 skipped'
  assert_equal '23 passed, 0 failed, 3 skipped' "${lines[-1]}"
}

@test "the turns have every sixth, set-up, share of mutants and upgrade, one at a time" {
  local number
  integrate 0 true true
  for number in {0..65}; do KVNODE_SETUP='' bash .ci/run "$number" | sed -n 's/^got //p' | xargs; done | sort -u >turns
  printf -- '--standard %s\n' '--sixth '{1..6} lone by-hand "--scratch $(pwd -P)/kept/mutants --share "{1..6}/6 \
    '--upgrade '{e0279c7a,ab8b73a0} | sort | diff - turns
}

@test "continuous integration builds one package, and all runs after the first one test it" {
  run -0 integrate 9 'test -z "$KVNODE_DEB"' 'test -e "$KVNODE_DEB"' true 'echo "$KVNODE_TARGETS" >>builds'
  assert_equal programs,simulations "$(cat builds)"
}

# shellcheck disable=SC2016 # For the scripts.
@test "an upgrade's turn gets the release that was built beside the tests or in an earlier run, unless that build has failed" {
  local turn='echo "built: ${KVNODE_AB8B73A0-}."'
  unset KVNODE_AB8B73A0
  mkdir -p scripts
  install <(printf '#!/bin/sh\nmkdir -p "$2"\necho "$1" >>builds\ntest -e works && cp "$0" "$2/kvnode"\n') scripts/build-commit
  run -0 integrate 8 true "$turn"
  assert_matches 'built: \.' "$output"
  touch works
  for _ in new kept; do
    run -0 integrate 8 true "$turn"
    assert_matches 'built: /.*/earlier/ab8b73a0/kvnode\.' "$output"
  done
  assert_equal 'ab8b73a0 ab8b73a0' "$(xargs <builds)"
}

# shellcheck disable=SC2016 # For the scripts.
@test "an upgrade's turn builds the release again if an interrupted build has left its directory without the program" {
  unset KVNODE_AB8B73A0
  mkdir -p scripts kept/earlier/ab8b73a0
  install <(printf '#!/bin/sh\nmkdir -p "$2"\ncp "$0" "$2/kvnode"\n') scripts/build-commit
  run -0 integrate 8 true '[ "$1" != --upgrade ] || test -x "$KVNODE_AB8B73A0"'
}

@test "continuous integration fails if any part does" {
  run -1 integrate 0 'echo 19 passed, 1 failed, 0 skipped; exit 1' 'echo 3 passed, 0 failed, 0 skipped'
  assert_equal '19 passed, 1 failed, 0 skipped' "${lines[-1]}"
  run -1 integrate 0 'echo 20 passed, 0 failed, 0 skipped' '[ $# = 0 ] || { echo 1 passed, 2 failed, 0 skipped; exit 1; }'
  assert_equal '21 passed, 2 failed, 0 skipped' "${lines[-1]}"
  run -1 integrate 6 'echo 20 passed, 0 failed, 0 skipped' 'exit 1'
  assert_equal '20 passed, 1 failed, 0 skipped' "${lines[-1]}"
  run -1 integrate 9 'echo 20 passed, 0 failed, 0 skipped' '[ $# = 0 ]'
  assert_equal '20 passed, 1 failed, 0 skipped' "${lines[-1]}"
  run -1 integrate 9 'echo 20 passed, 0 failed, 0 skipped' '[ $# != 0 ]'
  assert_equal '20 passed, 1 failed, 0 skipped' "${lines[-1]}"
  run -1 integrate 0 true true 'exit 1'
  assert_equal '0 passed, 1 failed, 0 skipped' "${lines[-1]}"
  run -1 integrate 0 true true true 'echo the compiler says no; exit 1'
  assert_matches 'the compiler says no.*0 passed, 1 failed, 0 skipped$' "$output"
}

@test "the cost of a suite includes the processes that it orphans, and measuring changes neither its output nor its status" {
  local busy='import time
while time.process_time() < 1: pass'
  # The suite ends once its orphan has been reaped, when the process id no longer exists.
  local suite='orphan=$(/usr/bin/python3 -c "$0" >/dev/null & echo $!)
    while kill -0 "$orphan" 2>/dev/null; do sleep 0.1; done
    echo out && echo err >&2 && exit 3'
  source "$REPOSITORY/Tests/Runner/costs.bash"
  # shellcheck disable=SC2034 # For costs.bash.
  results=$PWD
  run -3 --separate-stderr measured suite 'topic/a b' "$HELPERS/lib/reaper.py" sh -c "$suite" "$busy"
  assert_equal 'out err' "$output $stderr"
  assert_matches '^ +[1-9][0-9]* +[0-9]+  topic/a b$' "$(list_costs suite)"
}
