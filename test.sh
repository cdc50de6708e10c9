#!/bin/bash
# Builds kvnode and runs its tests. It prints a line for each step and suite, the output of what failed, what the steps cost, and
# last the totals. If something failed, it keeps all logs in a directory that it names.
#
#   test.sh                  lint, the unit tests, and the end-to-end tests with the tag `smoke`, on a debug build
#   test.sh --standard       the end-to-end tests without a tag, on the package
#   test.sh --all            every test, in parts. Records the result of each part, and runs only the parts that have not passed yet
#   test.sh --part NAME...   runs and records these parts, also if they have passed before
#   test.sh --list           shows each part with its result and the commit at which it ran
#   test.sh --reset          forgets these results
#   test.sh --install        only installs the packages that all of these need
#
# KVNODE_SETUP=readme|lone|by-hand   runs only the suites that have set-ups, in that one: smoke and standard tests by default.
#                                    Such a run of a part is not recorded
# KVNODE_LONG=1                      implies --all by default, with records of its own. Loads and faults last longer, five machines
#                                    are booted, and more suites are repeated with encryption
# KVNODE_SCRATCH_PATH=DIRECTORY      keeps the builds and the records there
# KVNODE_DEB=FILE                    tests that package instead of building one. It must have been built in KVNODE_SCRATCH_PATH
#
# Needs Debian 12 or 13 with Swift 6.3 or later on PATH, and port 7776 of 127.0.0.1…4 free. What else the chosen tests need is
# installed with apt, as root or through sudo. Tests/README.md describes the parts, the tags and the set-ups.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"

source scripts/packages.bash
source Tests/EndToEnd/helpers/lib/needs.bash
source Tests/Runner/costs.bash
source Tests/Runner/unit.bash
source Tests/Runner/suites.bash
source Tests/Runner/mutants.bash

KVNODE_SCRATCH_PATH=$(realpath --canonicalize-missing "${KVNODE_SCRATCH_PATH:-.build-package}")
export KVNODE_SCRATCH_PATH
source Tests/Runner/parts.bash

# The release from which package/upgrade.bats upgrades a cluster.
readonly PREVIOUS_RELEASE=21cb3a9e

passed=0 failed=0 skipped=0

main() {
  check_arguments "$@"
  case ${1-} in
    --list) list_parts ;;
    --reset) rm -rf "$RECORDS" ;;
    *) run "$@" ;;
  esac
}

check_arguments() {
  local part
  case "$#:${1-}" in
    0: | 1:--standard | 1:--all | 1:--list | 1:--reset | 1:--install) ;;
    *:--part) if (($# == 1)); then refuse "--part needs a name; test.sh --list shows the parts"; fi ;;
    *) refuse "unknown arguments: $*; usage: test.sh [--standard | --all | --part NAME... | --list | --reset | --install]" ;;
  esac
  if [[ ${1-} == --all && ${KVNODE_SETUP-} ]]; then refuse "--all chooses the set-ups itself; unset KVNODE_SETUP, or use --part"; fi
  for part in "${@:2}"; do
    if [[ $part == *' '* ]] || ! is_among "$part" "${PARTS[@]}"; then
      refuse "no part is called '$part'; the parts are: ${PARTS[*]}"
    fi
  done
}

refuse() {
  echo "test.sh: $1" >&2
  exit 64
}

run() {
  require_swift
  # The package's build tolerates warnings unless it is told otherwise.
  export PATH=$BUILD_PATH KVNODE_WARNINGS=errors
  # What runs beside this shell does not hear of Ctrl-C, nor of the end of this shell.
  trap 'trap "" TERM; kill 0; exit 130' INT TERM
  case ${1-} in
    --install) install_common_packages ;;
    --standard) run_tests standard ;;
    --all) run_remaining_parts ;;
    --part) run_parts "${@:2}" ;;
    *)
      if [[ ${KVNODE_SETUP-} ]]; then
        run_tests smoke+standard
      elif [[ ${KVNODE_LONG-} ]]; then
        run_remaining_parts
      else
        run_tests smoke
      fi
      ;;
  esac
}

# run_tests SELECTION: a selection of selection.py, or mutants-K.
run_tests() {
  results=$(mktemp -d -t kvnode-test.XXXXXX)
  announce "packages"
  # The output is not hidden, since sudo may ask for a password.
  if [[ $1 == smoke || $1 == mutants-* ]]; then
    measured step "packages" install_smoke_packages
  else
    measured step "packages" install_common_packages
  fi
  case $1 in
    smoke) test_debug_build ;;
    mutants-*) test_mutants "${1#mutants-}/${#MUTANT_PARTS[@]}" ;;
    *) test_package "$1" ;;
  esac
  summarize
}

# prepare_suites SELECTION: chooses the suites, and installs what they need.
prepare_suites() {
  select_suites "$1"
  if ((${#suites[@]} == 0)); then refuse "$1 has no test${KVNODE_SETUP:+ for the set-up $KVNODE_SETUP}"; fi
  if ((${#needs[@]} > 0)); then measured step "further packages" install_needed_packages "${needs[@]}"; fi
  if [[ $1 != smoke ]]; then fetch_clients "$results" "${needs[@]}"; fi
  prefer_fast_jq "$results"
}

test_debug_build() {
  prepare_suites smoke
  test_units
  KVNODE=$(debug_programs)/kvnode
  export KVNODE
  announce "suites"
  run_suites
  echo "Of the end-to-end tests, only the main paths have run. Tests/README.md says how to run the others."
}

test_units() {
  step "format" swift format lint --strict --recursive --parallel Sources Tests Fuzzing Package.swift
  step "debug build" build_debug
  announce "unit tests"
  run_unit_tests
}

# test_package SELECTION. These tests run the programs as people install them, which are also several times as fast as a debug build.
test_package() {
  prepare_suites "$1"
  # Only the part that examines the packages spends time on compressing them as they are shipped.
  if [[ $1 != standard-hosts ]]; then export DPKG_DEB_COMPRESSOR_LEVEL=0; fi
  if [[ ${KVNODE_DEB-} ]]; then
    echo "== the package is $KVNODE_DEB"
  else
    # The simulations are linked from the same objects.
    step "package" env KVNODE_TARGETS=programs,simulations packaging/build-deb.sh --output "$results/packages"
    KVNODE_DEB=$(echo "$results"/packages/kvnode_*.deb)
  fi
  unpack_programs
  export KVNODE_DEB KVNODE=$results/programs/kvnode KVNODE_SIMULATIONS=$KVNODE_SCRATCH_PATH/release
  if [[ $1 == upgrade ]]; then provide_previous_release; fi
  announce "suites"
  run_suites
}

unpack_programs() {
  dpkg-deb --extract "$KVNODE_DEB" "$results/installed"
  dpkg-deb --extract "${KVNODE_DEB%kvnode_*}kvctl_${KVNODE_DEB##*kvnode_}" "$results/installed"
  mkdir "$results/programs"
  mv "$results"/installed/usr/{sbin/kvnode,bin/kvctl} "$results/programs"
}

# The suites cannot fetch a build's dependencies, since they reach no other host. The variable may name a build already.
provide_previous_release() {
  local variable=KVNODE_${PREVIOUS_RELEASE^^} build=$KVNODE_SCRATCH_PATH/earlier/$PREVIOUS_RELEASE
  if [[ ${!variable-} ]]; then return; fi
  if [[ ! -x $build/kvnode ]]; then step "previous release" build_previous_release "$build"; fi
  export "$variable=$build/kvnode"
}

# build_previous_release DIRECTORY: the directory gets its name last, so that an interrupted build is not used.
build_previous_release() {
  if ! git cat-file -e "$PREVIOUS_RELEASE^{commit}" 2>/dev/null; then
    echo "the history does not have the commit $PREVIOUS_RELEASE; in a shallow clone, run: git fetch --unshallow"
    return 1
  fi
  rm -rf "$1" "$1.partial"
  scripts/build-commit "$PREVIOUS_RELEASE" "$1.partial" && mv "$1.partial" "$1"
}

# step NAME COMMAND...: runs a step without which the rest makes no sense, and shows its output only if it fails.
step() {
  announce "$1"
  if ! measured step "$@" >"$results/$1.log" 2>&1; then
    cat "$results/$1.log" >&2
    echo "test.sh: $1 failed: $results/$1.log" >&2
    exit 1
  fi
}

announce() { printf '== %s, at %d:%02d\n' "$1" $((SECONDS / 60)) $((SECONDS % 60)); }

summarize() {
  local all_passed=$((failed == 0 && passed > 0))
  announce "done"
  report_costs
  if ((all_passed)); then rm -rf "$results"; else echo "all that was written: $results"; fi
  echo "$passed passed, $failed failed, $skipped skipped"
  ((all_passed))
}

main "$@"
