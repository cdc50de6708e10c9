# Which tests test.sh and .ci/run choose, and what they install for them.

# shellcheck disable=SC2016,SC2154 # Scripts in quotes; support.bash and bats set variables.

load ../helpers/lib/support

setup() { cd "$BATS_TEST_TMPDIR" || return; }

selection() { "$HELPERS/lib/selection.py" "$@"; }

# The parts of test.sh --all that run end-to-end tests on the package, in their usual set-ups.
package_parts() { "$REPOSITORY/test.sh" --list | cut -d ' ' -f 1 | grep -vE '^(unit-and-smoke|setup-.*|mutants-.*)$'; }

# Copies all suites to `made` with empty tests, which bats reads much faster.
copy_outlines() {
  local file
  (cd "$REPOSITORY/Tests/EndToEnd" && find . -name '*.bats') | while read -r file; do
    mkdir -p "made/${file%/*}"
    awk '/^ *# *bats / { print } /^ *@test / { print "@test \"" FNR "\" { :; }" }' "$REPOSITORY/Tests/EndToEnd/$file" >"made/$file"
  done
}

@test "bats counts as many tests in the parts of --all as there are in each folder" {
  local part folder options files count
  local -A counts
  copy_outlines
  for part in $(package_parts); do
    # One run of bats for the suites of a folder that have the same options.
    selection suites "$part" | awk '{ file = $1; sub("/[^ ]*", ""); files[$0] = files[$0] " made/" file ".bats" }
      END { for (key in files) print key ";" files[key] }' >groups
    while IFS=';' read -r options files; do
      folder=${options%% *}
      # shellcheck disable=SC2086 # One word an option or a file.
      count=$(bats --count ${options#* } $files </dev/null)
      counts[$folder]=$((${counts[$folder]-0} + count))
    done <groups
  done
  for folder in made/*; do
    assert_equal "$folder $(grep -r '^@test' "$folder" | wc -l)" "$folder ${counts[${folder#*/}]-0}"
  done
}

# Four suites run at once on two cores, but those on booted machines run one after the other.
@test "no part of --all is expected to take more than 25 minutes" {
  local part seconds
  for part in $(package_parts); do
    seconds=$(selection suites "$part" | awk 'NR == FNR { standard[$3] = $1; slow[$3] = $2; next }
      { time = !($1 in slow) ? 40 : (/ !smoke,/ ? standard[$1] : 0) + (/ (slow|!slow,needs:[^ ]*)( |$)/ ? slow[$1] : 0) }
      { sum += $1 ~ /^machines/ ? time : time / 4; if (time > longest) longest = time }
      END { printf "%d", (sum > longest ? sum : longest) }' "$HELPERS/data/suite-seconds.txt" -)
    echo "$part: $seconds s"
    ((seconds <= 25 * 60))
  done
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
  assert_equal 'go long long-fish long-page page whole' "$(run_by_bats slow)"
  assert_equal 'axe chromium fish go' "$(selection needs slow made)"
  assert_equal seeds "$(run_by_bats search)"
  assert_equal 'go long long-fish long-page main page plain seeds whole' "$(run_by_bats smoke+standard+slow+search)"
}

@test "a test cannot be in two tiers" {
  local tags
  for tags in smoke,slow smoke,needs:go smoke,search search,slow; do
    write_suite a '' "test=$tags"
    run -1 selection suites standard made
    assert_matches 'topic/a has a test whose tags contradict each other' "$output"
  done
}

@test "the suites whose chosen tests take longest are started first" {
  write_suite a '' plain= long=slow
  write_suite b '' plain=
  printf '%s\n' '10 100 topic/a' '50 0 topic/b' >made/helpers/data/suite-seconds.txt
  assert_equal 'topic/b topic/a' "$(selection suites standard made | cut -d ' ' -f 1 | xargs)"
  assert_equal 'topic/a topic/b' "$(selection suites standard+slow made | cut -d ' ' -f 1 | xargs)"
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
  write_suite c needs:go third=
  assert_equal plain "$(run_on_machines standard)"
  assert_equal 'first second third' "$(run_on_machines slow)"
  assert_equal 'first plain second third' "$(run_on_machines standard+slow)"
}

# installed_for PROGRAM...: the packages that test.sh would ask for.
installed_for() {
  bash -euc 'source "$0"; require_packages() { echo "$@"; }; require_packages_unstarted() { echo "$@"; }
    install_needed_packages "$@"' "$HELPERS/lib/needs.bash" "$@"
}

@test "every program in a tag can be installed, and an unknown one is an error" {
  # shellcheck disable=SC2046 # One word a program.
  run -0 installed_for $(selection needs slow)
  assert_equal 'testssl.sh zsh varnish' "$(installed_for testssl varnishd axe zsh | xargs)"
  run -1 installed_for unknown
  assert_matches 'needs:unknown' "$output"
}

@test "a program that no chosen test names fails, even if it is installed" {
  run -127 bash -euc 'source "$0"; hide_other_programs "$PWD/hidden" fish; [[ ! -e hidden/fish ]]; go version' "$HELPERS/lib/needs.bash"
  assert_equal 'a test that runs go must have the tag needs:go' "$output"
}

# check_swift COMMAND: runs the check of install.sh and test.sh with a swift that runs this command.
check_swift() {
  install -D <(printf '#!/bin/sh\n%s\n' "$1") bin/swift
  PATH=$PWD/bin:$PATH SUDO_USER='' bash -euc 'source "$0"; require_swift' "$REPOSITORY/scripts/packages.bash"
}

@test "a Swift before 6.3, or one that does not run, is refused in one line" {
  local version
  for version in 6.3 6.3.1 6.3-dev 6.10 7.0; do check_swift "echo 'Swift version $version (swift-RELEASE)'"; done
  for version in 6.2.4 5.10; do
    run -1 check_swift "echo 'Swift version $version (swift-RELEASE)'; echo Target: x86_64-unknown-linux-gnu"
    assert_matches "^kvnode needs Swift 6.3 or later, but the swift on PATH is $version: " "$output"
    assert_equal 1 "${#lines[@]}"
  done
  run -1 check_swift 'echo libxml2.so.2 is missing >&2; echo more; exit 127'
  assert_matches '^kvnode needs Swift 6.3 or later, but .*libxml2.so.2 is missing' "$output"
  assert_equal 1 "${#lines[@]}"
  assert_equal 6.3 "$(sed -n 's,^// swift-tools-version: ,,p' "$REPOSITORY"/{.,Fuzzing}/Package.swift | sort -u)"
}

# integrate SMOKE STANDARD [LINT [PACKAGE [FUZZERS]]]: runs .ci/run in a directory whose scripts run these commands, and append their
# names and arguments to the file `ran`.
integrate() {
  local head='#!/bin/sh\necho "${0#./}" "$@" >>ran\n'
  install -D "$REPOSITORY/.ci/run" .ci/run
  install -D <(printf '%bcase $* in "") %s ;; --standard) %s ;; esac\n' "$head" "$1" "$2") test.sh
  install -D <(printf '%b%s\n' "$head" "${3-}") scripts/lint-python
  install -D <(printf '%btouch "$2/kvnode_1_all.deb"\n%s\n' "$head" "${4-}") packaging/build-deb.sh
  install -D <(printf '%b%s\n' "$head" "${5-}") Fuzzing/run
  KVNODE_SCRATCH_PATH=$PWD/kept bash .ci/run
}

@test "continuous integration takes no argument, runs each step once, and ends with the totals of all runs" {
  run -0 integrate 'echo 20 passed, 0 failed, 1 skipped' 'echo 3 passed, 0 failed, 2 skipped'
  assert_equal '23 passed, 0 failed, 3 skipped' "${lines[-1]}"
  printf '%s\n' scripts/lint-python test.sh 'test.sh '--{install,standard} 'packaging/build-deb.sh --output' 'Fuzzing/run --build' |
    sort | diff - <(cut -d ' ' -f 1,2 ran | sort)
  run -64 bash .ci/run 7
}

@test "continuous integration builds one package with warnings as errors, and the standard tests run on it" {
  KVNODE_WARNINGS=allowed KVNODE_DEB=other.deb KVNODE_LONG=1 KVNODE_SETUP=lone run -0 integrate \
    'test -z "$KVNODE_DEB$KVNODE_LONG$KVNODE_SETUP"' 'test -e "$KVNODE_DEB"' true 'echo "$KVNODE_TARGETS $KVNODE_WARNINGS" >>builds'
  assert_equal 'programs,simulations errors' "$(cat builds)"
}

@test "continuous integration fails if any step does" {
  run -1 integrate 'echo 19 passed, 1 failed, 0 skipped; exit 1' 'echo 3 passed, 0 failed, 0 skipped'
  assert_equal '19 passed, 1 failed, 0 skipped' "${lines[-1]}"
  run -1 integrate 'echo 20 passed, 0 failed, 0 skipped' 'echo 1 passed, 2 failed, 0 skipped; exit 1'
  assert_equal '21 passed, 2 failed, 0 skipped' "${lines[-1]}"
  run -1 integrate 'echo 20 passed, 0 failed, 0 skipped' 'exit 1'
  assert_equal '20 passed, 1 failed, 0 skipped' "${lines[-1]}"
  run -1 integrate true true 'exit 1'
  assert_equal '0 passed, 1 failed, 0 skipped' "${lines[-1]}"
  run -1 integrate true true true 'echo the compiler says no; exit 1'
  assert_matches 'the compiler says no.*0 passed, 1 failed, 0 skipped$' "$output"
  run -1 integrate true 'echo 3 passed, 0 failed, 0 skipped' true true 'echo a link is missing; exit 1'
  assert_matches 'a link is missing.*3 passed, 1 failed, 0 skipped$' "$output"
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
