#!/bin/bash
# Builds kvnode and runs its tests. The last line says how they went; before it stand a line a step and suite, and
# what failed. All that was written is kept, in a directory that is named, if something failed.
#
# usage: [KVNODE_LONG=1] [KVNODE_SETUP=NAME] test.sh [--all | --sixth 1…6 | --upgrade COMMIT]
#
# Tests with the tag `slow` or `needs:PROGRAM` are left out; --all runs them too. --sixth runs only tests that are left out
# otherwise: that sixth of the slow ones, and all that are not slow. The long form implies --all unless a sixth is named, runs loads
# and faults for longer, also on five booted machines, upgrades from earlier releases, and repeats more suites with encryption.
# --upgrade builds that earlier release, and runs only the tests of upgrades from it. With KVNODE_SETUP=readme, lone or by-hand, only
# the suites that have set-ups run, in that one.
#
# Needs Debian with a Swift toolchain on PATH, and port 7776 of 127.0.0.1…4 free. What else the chosen tests need is installed
# with apt, as root or through sudo.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"

source scripts/packages.bash
source Tests/EndToEnd/helpers/lib/needs.bash

# Only root may give each suite a network of its own; without that they would take each other's ports. More at once end no
# sooner, as the processors are busy already.
readonly SUITES_AT_ONCE=$((EUID == 0 ? 2 * $(nproc) : 1))
# What takes long begins early, so that none is left alone at the end.
readonly LONG_SUITES=(
  simulation/simulation
  cluster/layout cluster/copies-moves faults/disks cluster/copies-repair kvctl/commands security/hostile page/page protocol/limits cluster/configuration
  security/fuzzing kvctl/compress protocol/parts cluster/cache cluster/cache-crowd faults/network
  security/tls
)
# These set short timeouts: when they do want a processor, they come first.
readonly PROMPT_SUITES=(protocol/errors faults/failures kvctl/hung faults/network faults/leaks)
# What is done again with encrypted connections, where that is another way for bytes or errors.
readonly ENCRYPTED_SUITES=(protocol/errors protocol/both-dialects ${KVNODE_LONG:+protocol/values protocol/keys protocol/concurrency faults/failures cluster/copies})

# The compiler knows sources by their paths and times, which are new in each clone. So if the caller names a directory that keeps
# builds, the unit tests are built from a copy in it. Otherwise they share .build with `swift test`.
readonly UNIT_COPY=${KVNODE_SCRATCH_PATH:+$KVNODE_SCRATCH_PATH/unit}
export KVNODE_SCRATCH_PATH=${KVNODE_SCRATCH_PATH:-$PWD/.build-package}

passed=0 failed=0 skipped=0 all_passed=0
# Which tests run: quick, all, or the number of a sixth.
selection=quick
# The suites that have such tests, the options that make bats run only these, and the programs in their tags.
suites=() needs=()
declare -A filters
# For each suite that has set-ups, a line a run: the set-up and the options.
declare -A runs
# The commit of --upgrade.
earlier=

main() {
  read_arguments "$@"
  require_swift
  export PATH=$BUILD_PATH
  install_common_packages
  select_tests
  install_needed_packages "${needs[@]}"
  results=$(mktemp -d -t kvnode-test.XXXXXX)
  trap clear_up EXIT
  # What runs beside this shell does not hear of Ctrl-C, nor of the end of this shell.
  trap 'trap "" TERM; kill 0; exit 130' INT TERM

  if is_whole; then step "format" check_format; fi
  # An optimized build keeps only one processor busy for most of its time, and takes longest: the other build gives way to it.
  build_package >"$results/package-build.log" 2>&1 &
  packager=$!
  if is_whole; then
    step "build" build_unit_tests
    run_unit_tests
  fi
  if [[ $earlier ]]; then step "earlier release" build_earlier; fi
  step "package" unpack_package
  run_suites
  all_passed=$((failed == 0 && passed > 0))
  if ((!all_passed)); then tell_where; fi
  summarize
}

read_arguments() {
  case "$#:$*" in
    0:) if [[ ${KVNODE_LONG-} ]]; then selection=all; fi ;;
    1:--all) selection=all ;;
    '2:--sixth '[1-6]) selection=$2 ;;
    '2:--upgrade '*) earlier=$2 ;;
    *)
      echo "test.sh: unknown arguments: $*; usage: [KVNODE_LONG=1] [KVNODE_SETUP=NAME] test.sh [--all | --sixth 1…6 | --upgrade COMMIT]" >&2
      exit 64
      ;;
  esac
  if [[ $selection != all && -z ${KVNODE_LONG-} ]]; then
    # At its usual level xz takes over a minute for each build of the packages.
    export DPKG_DEB_COMPRESSOR_LEVEL=0
  fi
}

is_sixth() { [[ $selection == [1-6] ]]; }

is_whole() { ! is_sixth && [[ ! $earlier && ! ${KVNODE_SETUP-} ]]; }

select_tests() {
  local listed suite options
  if [[ $earlier ]]; then
    select_upgrades
    return
  fi
  select_setups
  listed=$(Tests/EndToEnd/helpers/lib/selection.py suites "$selection")
  while read -r suite options; do
    if [[ ${KVNODE_SETUP-} && ! -v runs[$suite] ]]; then continue; fi
    suites+=("$suite")
    filters[$suite]=$options
  done <<<"$listed"
  listed=$(Tests/EndToEnd/helpers/lib/selection.py needs "$selection")
  read -ra needs <<<"$listed"
  if is_sixth; then Tests/EndToEnd/helpers/lib/selection.py describe "$selection"; fi
}

select_setups() {
  local listed suite run
  # Only root can mount the disks of the README's cluster; for others the suites choose a cluster by hand.
  if ((EUID != 0)) && [[ ! ${KVNODE_SETUP-} ]]; then return; fi
  listed=$(Tests/EndToEnd/helpers/lib/selection.py setups "$selection")
  while read -r suite run; do
    if [[ $suite ]]; then runs[$suite]+=$run$'\n'; fi
  done <<<"$listed"
}

select_upgrades() {
  if ! grep -qF "@test \"from $earlier," Tests/EndToEnd/package/upgrade.bats; then
    echo "test.sh: package/upgrade.bats has no upgrade from $earlier" >&2
    exit 64
  fi
  if ! git cat-file -e "$earlier^{commit}" 2>/dev/null; then
    printf 'skipped (1): the history does not have %s, as in a shallow clone\n0 passed, 0 failed, 1 skipped\n' "$earlier"
    exit 0
  fi
  suites=(package/upgrade)
  filters["package/upgrade"]="--filter $earlier"
}

# Here, since the suites reach no other host. KVNODE_E1AF79B and the like may name a build already.
build_earlier() {
  if [[ -v KVNODE_${earlier^^} ]]; then return; fi
  export "KVNODE_${earlier^^}=$results/$earlier/kvnode"
  scripts/build-commit "$earlier" "$results/$earlier"
}

# step NAME COMMAND...: a step without which the rest makes no sense.
step() {
  announce "$1"
  if ! "${@:2}" >"$results/$1.log" 2>&1; then
    cat "$results/$1.log" >&2
    echo "test.sh: $1 failed: $results/$1.log" >&2
    # Nothing is left running.
    wait
    exit 1
  fi
}

announce() { printf '== %s, at %d:%02d\n' "$1" $((SECONDS / 60)) $((SECONDS % 60)); }

clear_up() { if ((all_passed)); then rm -rf "$results"; fi; }

tell_where() { echo "all that was written: $results"; }

check_format() { swift format lint --strict --recursive --parallel Sources Tests Fuzzing Package.swift; }

# Everything but the units is tested as people install it, which is also several times as fast as a build for debugging.
# The simulations are linked from the very same objects.
build_package() {
  KVNODE_MORE_PRODUCTS='simulate simulate-nodes' packaging/build-deb.sh --output "$results/packages"
}

unpack_package() {
  if ! wait "$packager"; then
    cat "$results/package-build.log"
    return 1
  fi
  export KVNODE_SIMULATIONS=$KVNODE_SCRATCH_PATH/release
  KVNODE_DEB=$(echo "$results"/packages/kvnode_*.deb)
  KVNODE=$results/programs/kvnode
  export KVNODE_DEB KVNODE
  dpkg-deb --extract "$KVNODE_DEB" "$results/installed" &&
    dpkg-deb --extract "${KVNODE_DEB/kvnode_/kvctl_}" "$results/installed" &&
    mkdir "$results/programs" &&
    mv "$results"/installed/usr/{sbin/kvnode,bin/kvctl} "$results/programs"
}

build_unit_tests() {
  if [[ $UNIT_COPY ]]; then scripts/mirror-sources . "$UNIT_COPY" || return; fi
  nice swift build --package-path "${UNIT_COPY:-.}" --build-tests -debug-info-format none
}

run_unit_tests() {
  local status=0 report log=$results/unit.log verdict=ok start=$SECONDS
  announce "unit tests"
  # No report is left by a test process that crashes; the status tells.
  # A test that blocks a thread for good is beyond the limit that it has inside.
  # If all began at once, those that compute would keep the others from their threads until their sockets time out.
  SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH=$((2 * $(nproc))) \
    timeout 1800 swift test --package-path "${UNIT_COPY:-.}" --skip-build --xunit-output "$results/unit.xml" >"$log" 2>&1 || status=$?
  for report in "$results"/unit*.xml; do
    if [[ -e $report ]]; then count_report "$report"; fi
  done
  if ((status != 0 && failed == 0)); then failed=1; fi
  if ((failed > 0)); then
    verdict=FAIL
    print_unit_failures "$log"
  fi
  printf '%-4s %-16s  %s passed, %s failed, %s skipped, %s s\n' \
    "$verdict" unit "$passed" "$failed" "$skipped" $((SECONDS - start))
}

# print_unit_failures FILE: what failed, each with the lines that belong to it; and the end, where a crash is reported.
print_unit_failures() {
  awk '/^✘|error:/ { failing = 1 } /^(◇|✔|➜|⚠)/ { failing = 0 } failing' "$1"
  if ! grep -q '^✘' "$1" || grep -q 'unexpected signal' "$1"; then
    echo "the last lines of it all:"
    tail -n 40 "$1"
  fi
}

# count_report FILE: adds what an xUnit report counts.
count_report() {
  local tests failures skips
  read -r tests failures skips < <(python3 - "$1" <<'PYTHON'
import sys
import xml.etree.ElementTree as tree

total = failures = skips = 0
for suite in tree.parse(sys.argv[1]).iter("testsuite"):
    total += int(suite.get("tests", 0))
    failures += int(suite.get("failures", 0)) + int(suite.get("errors", 0))
    skips += int(suite.get("skipped", 0))
print(total, failures, skips)
PYTHON
  ) || return 0 # A process that crashed has left half a report; its status tells of that.
  passed=$((passed + tests - failures - skips))
  failed=$((failed + failures))
  skipped=$((skipped + skips))
}

# All suites, several at a time.
run_suites() {
  local suite
  announce "suites"
  fetch_clients "$results" "${needs[@]}"
  hide_other_programs "$results/hidden" "${needs[@]}"
  export KVNODE_SHARED=$results
  start_machines
  for suite in "${LONG_SUITES[@]}"; do start_runs "$suite"; done
  if [[ ! ${KVNODE_SETUP-} ]]; then
    for suite in "${ENCRYPTED_SUITES[@]}"; do start_file "encrypted-$suite" "$suite" KVNODE_TLS=1; done
  fi
  for suite in "${suites[@]}"; do
    if [[ $suite != machines/* ]] && ! is_among "$suite" "${LONG_SUITES[@]}"; then start_runs "$suite"; fi
  done
  wait
  for suite in "$results"/*.suite; do count_suite "$suite"; done
  echo "the slowest: $(sort -rn "$results"/*.seconds | head -n 10 | paste -sd , | sed 's/,/, /g')"
  sed -nE 's/^ok [0-9]+ .* # skip ?//p' "$results"/*.suite | sort | uniq -c | sed -E 's/^ *([0-9]+) /skipped (\1): /'
  if [[ $selection == quick && ! $earlier ]]; then echo "tests that are slow or need further programs were left out: ./test.sh --all runs them too"; fi
}

# The suites on booted machines run one after the other. They have no tag needs:, so the options of one fit all.
start_machines() {
  local suite options own_mounts=() files=()
  if ((EUID == 0)); then own_mounts=(unshare --mount); fi
  for suite in Tests/EndToEnd/machines/*.bats; do
    suite=${suite#Tests/EndToEnd/} && suite=${suite%.bats}
    if [[ -v filters[$suite] ]]; then files+=("Tests/EndToEnd/$suite.bats") options=${filters[$suite]}; fi
  done
  if ((${#files[@]} == 0)); then return; fi
  start_suite machines in_session "${own_mounts[@]}" env BATS_FORMATTER=cat "BATS_OPTIONS=$options" \
    Tests/EndToEnd/machines/run "${files[@]}"
}

# start_runs SUITE: runs it once, or in each of its set-ups.
start_runs() {
  local lines line words
  if [[ ! -v runs[$1] ]]; then
    start_file "$1" "$1"
    return
  fi
  mapfile -t lines <<<"${runs[$1]%$'\n'}"
  for line in "${lines[@]}"; do
    read -ra words <<<"$line"
    SUITE_SUFFIX=@${words[0]} start_suite "$1@${words[0]}" apart env "KVNODE_SETUP=${words[0]}" \
      bats --formatter cat --timing "${words[@]:1}" "Tests/EndToEnd/$1.bats"
  done
}

# start_file NAME SUITE [VARIABLE=VALUE]: runs a file of Tests/EndToEnd, unless all of it is left out: an empty suite counts as a failure.
start_file() {
  local options
  if [[ ! -v filters[$2] ]]; then return; fi
  read -ra options <<<"${filters[$2]}"
  start_suite "$1" apart env "${@:3}" bats --formatter cat --timing "${options[@]}" "Tests/EndToEnd/$2.bats"
}

# start_suite NAME COMMAND...: runs bats suites once there are not too many running. bats must say which suite it is at.
start_suite() {
  while (($(jobs -pr | wc -l) >= SUITES_AT_ONCE)); do wait -n || true; done
  run_suite "$@" &
}

run_suite() {
  local status=0 report=$results/${1//\//-}.suite start=$SECONDS told niceness=0 suite=${1%@*}
  if is_among "${suite#encrypted-}" "${PROMPT_SUITES[@]}"; then niceness=-5; fi
  told=$("${@:2}" 2>&1 | Tests/EndToEnd/helpers/lib/brief.py "$report") || status=$?
  # A suite that cannot even be read, or a test that did not run, fails without a line of its own.
  if ((status != 0)) && ! grep -q '^not ok ' "$report"; then
    echo "not ok $1: the command ended with status $status" | tee --append "$report"
  fi
  echo "$((SECONDS - start)) s $1" >"${report%.suite}.seconds"
  echo "$told"
}

# apart COMMAND...: runs it in a network of its own, since all suites take the same port of the same addresses; and with mounts of
# its own, since a namespace that another suite makes would inherit them, and keep a disk mounted that this one has unmounted.
apart() {
  if ((SUITES_AT_ONCE == 1)); then "$@"; else in_session unshare --net --mount sh -c 'ip link set lo up && exec "$@"' sh "$@"; fi
}

# in_session COMMAND...: Linux shares the processors evenly among sessions (autogroup in sched(7)), so that a suite with many busy
# clients starves no other. timeout passes the end of this shell on to all of the suite.
in_session() {
  # shellcheck disable=SC2016 # For the shell in the session.
  setsid --wait setpriv --pdeathsig TERM timeout 1d sh -c 'echo "$0" 2>/dev/null >/proc/self/autogroup; exec "$@"' "$niceness" "$@"
}

# count_suite FILE: adds what the report of a suite counts.
count_suite() {
  passed=$((passed + $(count_lines '^ok [0-9]+ ' "$1") - $(count_lines '^ok [0-9]+ .* # skip' "$1")))
  skipped=$((skipped + $(count_lines '^ok [0-9]+ .* # skip' "$1")))
  failed=$((failed + $(count_lines '^not ok ' "$1")))
}

count_lines() { grep -cE -- "$1" "$2" || true; }

summarize() {
  echo "$passed passed, $failed failed, $skipped skipped"
  ((all_passed))
}

main "$@"
