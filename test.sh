#!/bin/bash
# Builds kvnode and runs its tests. It prints a line for each step and suite, the output of what failed, what the steps cost, and
# last the totals. If something failed, it keeps all logs in a directory that it names.
#
#   test.sh                    lint, the unit tests, and the end-to-end tests with the tag `smoke`, on a debug build
#   test.sh --standard         the end-to-end tests without a tag, on the package
#   test.sh --sixth 1…6        that sixth of the slow tests, and the tests that only need a further program; also after --standard
#   test.sh --upgrade COMMIT   builds that earlier release, and runs the tests of upgrades from it
#   test.sh --all              every test, and the simulation with new seeds
#   test.sh --install          only installs the packages that all of these need
#
# KVNODE_SETUP=readme|lone|by-hand   runs only the suites that have set-ups, in that one: smoke and standard tests by default
# KVNODE_LONG=1                      implies --all by default. Loads and faults last longer, five machines are booted, earlier
#                                    releases are built and upgraded, and more suites are repeated with encryption
# KVNODE_SCRATCH_PATH=DIRECTORY      keeps the builds there
# KVNODE_DEB=FILE                    tests that package instead of building one. It must have been built in KVNODE_SCRATCH_PATH
#
# Needs Debian with a Swift toolchain on PATH, and port 7776 of 127.0.0.1…4 free. What else the chosen tests need is installed
# with apt, as root or through sudo. Tests/README.md describes the tags and the set-ups.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"

source scripts/packages.bash
source Tests/EndToEnd/helpers/lib/needs.bash
source Tests/Runner/costs.bash
source Tests/Runner/unit.bash
source Tests/Runner/suites.bash

export KVNODE_SCRATCH_PATH=${KVNODE_SCRATCH_PATH:-$PWD/.build-package}

passed=0 failed=0 skipped=0
# The tests to run, as selection.py takes them; or `upgrade` or `install`.
selection=
# The commit of --upgrade.
earlier=

main() {
  read_arguments "$@"
  require_swift
  export PATH=$BUILD_PATH
  if [[ $selection == install ]]; then
    install_common_packages
    return
  fi
  results=$(mktemp -d -t kvnode-test.XXXXXX)
  # What runs beside this shell does not hear of Ctrl-C, nor of the end of this shell.
  trap 'trap "" TERM; kill 0; exit 130' INT TERM
  prepare_tests
  case $selection in
    smoke) test_debug_build ;;
    *) test_package ;;
  esac
  summarize
}

read_arguments() {
  case "$#:$*" in
    0:) selection=smoke${KVNODE_SETUP:++standard} ;;
    1:--standard | 1:--all | 1:--install) selection=${1#--} ;;
    '2:--sixth '[1-6]) selection=$2 ;;
    '3:--standard --sixth '[1-6]) selection=standard+$3 ;;
    '2:--upgrade '*) selection=upgrade earlier=$2 && check_earlier ;;
    *)
      echo "test.sh: unknown arguments: $*; usage: test.sh [[--standard] [--sixth 1…6] | --upgrade COMMIT | --all | --install]" >&2
      exit 64
      ;;
  esac
  if (($# == 0)) && [[ ${KVNODE_LONG-} ]]; then selection=all; fi
  if [[ $selection != all && -z ${KVNODE_LONG-} ]]; then
    # Only the full runs spend time on compressing the packages as they are shipped.
    export DPKG_DEB_COMPRESSOR_LEVEL=0
  fi
}

check_earlier() {
  if ! grep -qF "@test \"from $earlier," Tests/EndToEnd/package/upgrade.bats; then
    echo "test.sh: package/upgrade.bats has no upgrade from $earlier" >&2
    exit 64
  fi
  if ! git cat-file -e "$earlier^{commit}" 2>/dev/null; then
    printf 'skipped (1): the history does not have %s, as in a shallow clone\n0 passed, 0 failed, 1 skipped\n' "$earlier"
    exit 0
  fi
}

# Chooses the suites, and installs what they need. The output is not hidden, since sudo may ask for a password.
prepare_tests() {
  announce "packages"
  if [[ $selection == smoke ]]; then
    measured step "packages" install_smoke_packages
  else
    measured step "packages" install_common_packages
  fi
  if [[ $selection == upgrade ]]; then select_upgrades "$earlier"; else select_suites "$selection"; fi
  if [[ $selection == *[1-6] ]]; then $SELECTION describe "${selection#*+}"; fi
  if ((${#needs[@]} > 0)); then measured step "further packages" install_needed_packages "${needs[@]}"; fi
  if [[ $selection != smoke ]]; then fetch_clients "$results" "${needs[@]}"; fi
  prefer_fast_jq "$results"
}

test_debug_build() {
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

# These tests run the programs as people install them, which are also several times as fast as a debug build.
test_package() {
  if [[ $selection == all && ! ${KVNODE_SETUP-} ]]; then test_units; fi
  if [[ ${KVNODE_DEB-} ]]; then
    echo "== the package is $KVNODE_DEB"
  else
    # The simulations are linked from the same objects.
    step "package" env KVNODE_TARGETS=programs,simulations packaging/build-deb.sh --output "$results/packages"
    KVNODE_DEB=$(echo "$results"/packages/kvnode_*.deb)
  fi
  unpack_programs
  export KVNODE_DEB KVNODE=$results/programs/kvnode KVNODE_SIMULATIONS=$KVNODE_SCRATCH_PATH/release
  if [[ $earlier ]]; then build_earlier; fi
  announce "suites"
  run_suites
}

unpack_programs() {
  dpkg-deb --extract "$KVNODE_DEB" "$results/installed"
  dpkg-deb --extract "${KVNODE_DEB%kvnode_*}kvctl_${KVNODE_DEB##*kvnode_}" "$results/installed"
  mkdir "$results/programs"
  mv "$results"/installed/usr/{sbin/kvnode,bin/kvctl} "$results/programs"
}

# The suites cannot fetch a build's dependencies, since they reach no other host. KVNODE_E0279C7A and the like may name a build already.
build_earlier() {
  if [[ -v KVNODE_${earlier^^} ]]; then return; fi
  export "KVNODE_${earlier^^}=$results/$earlier/kvnode"
  step "earlier release" scripts/build-commit "$earlier" "$results/$earlier"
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
