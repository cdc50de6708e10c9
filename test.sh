#!/bin/bash
# Builds kvnode and runs its tests. The last line says how they went; before it stand a line a step and suite, and
# what failed. All that was written is kept, in a directory that is named, if something failed.
#
# usage: [KVNODE_LONG=1] test.sh [--all]
#
# Tests with the tag `slow` run only with --all. The long form includes them, runs loads and faults for longer, also on five
# booted machines, upgrades from earlier releases, and repeats more suites with encryption.
#
# Needs Debian with a Swift toolchain on PATH, and port 7776 of 127.0.0.1…4 free. What else is missing is installed
# with apt, as root or through sudo.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"

source scripts/packages.bash

readonly TEST_PACKAGES=(
  attr awscli bats chromium chromium-driver curl dnsutils duplicity e2fsprogs fish golang-github-minio-minio-go-v7-dev
  golang-go iproute2 jq mount ncat netcat-openbsd netcat-traditional nftables procps python3 python3-boto3 python3-pip
  python3-requests python3-selenium rclone restic s3cmd s3fs shellcheck skopeo socat strace testssl.sh util-linux wget
  rsync xxhash zsh zstd
)
# Prometheus brings promtool, which judges the metrics; it, the proxies and Docker's registry bring unwanted daemons.
readonly UNSTARTED_PACKAGES=(docker-registry haproxy nginx prometheus varnish)
# What building the package and booting machines needs.
readonly MACHINE_PACKAGES=(lintian man-db mmdebstrap systemd-container)

# Only root may give each suite a network of its own; without that they would take each other's ports. More at once end no
# sooner, as the processors are busy already.
readonly SUITES_AT_ONCE=$((EUID == 0 ? 2 * $(nproc) : 1))
# What takes long begins early, so that none is left alone at the end.
readonly LONG_SUITES=(
  cluster/layout cluster/copies-moves faults/disks cluster/copies-repair kvctl/commands security/hostile page/page protocol/limits cluster/configuration
  simulation/simulation security/fuzzing kvctl/compress protocol/parts cluster/cache cluster/cache-crowd faults/network
)
# These set short timeouts: when they do want a processor, they come first.
readonly PROMPT_SUITES=(protocol/errors faults/failures kvctl/hung faults/network faults/leaks)
# What is done again with encrypted connections, where that is another way for bytes or errors.
readonly ENCRYPTED_SUITES=(protocol/errors protocol/both-dialects ${KVNODE_LONG:+protocol/values protocol/keys protocol/concurrency faults/failures cluster/copies})

export KVNODE_SCRATCH_PATH=${KVNODE_SCRATCH_PATH:-$PWD/.build-package}

passed=0 failed=0 skipped=0 all_passed=0
# Which tests bats runs.
selection=(--filter-tags '!slow')

main() {
  read_arguments "$@"
  require_swift
  export PATH=$BUILD_PATH
  require_packages "${BUILD_PACKAGES[@]}" "${PACKAGE_BUILD_PACKAGES[@]}" "${TEST_PACKAGES[@]}" "${MACHINE_PACKAGES[@]}"
  require_packages_unstarted "${UNSTARTED_PACKAGES[@]}"
  results=$(mktemp -d -t kvnode-test.XXXXXX)
  trap clear_up EXIT
  # What runs beside this shell does not hear of Ctrl-C, nor of the end of this shell.
  trap 'trap "" TERM; kill 0; exit 130' INT TERM

  step "format" check_format
  # An optimized build keeps only one processor busy for most of its time, and takes longest: the other build gives way to it.
  build_package >"$results/package-build.log" 2>&1 &
  packager=$!
  step "build" nice swift build --build-tests -debug-info-format none
  run_unit_tests
  step "package" unpack_package
  run_suites
  all_passed=$((failed == 0 && passed > 0))
  if ((!all_passed)); then tell_where; fi
  summarize
}

read_arguments() {
  if (($# > 1)) || [[ ${1---all} != --all ]]; then
    echo "test.sh: unknown arguments: $*; usage: [KVNODE_LONG=1] test.sh [--all]" >&2
    exit 64
  fi
  if [[ ${1-} || ${KVNODE_LONG-} ]]; then
    selection=()
  else
    # At its usual level xz takes over a minute for each build of the packages.
    export DPKG_DEB_COMPRESSOR_LEVEL=0 KVNODE_NODE_SCHEDULES=${KVNODE_NODE_SCHEDULES:-2}
  fi
}

# step NAME COMMAND...: a step without which the rest makes no sense.
step() {
  echo "== $1"
  if ! "${@:2}" >"$results/$1.log" 2>&1; then
    cat "$results/$1.log" >&2
    echo "test.sh: $1 failed: $results/$1.log" >&2
    # Nothing is left running.
    wait
    exit 1
  fi
}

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

run_unit_tests() {
  local status=0 report log=$results/unit.log verdict=ok start=$SECONDS
  echo "== unit tests"
  # No report is left by a test process that crashes; the status tells.
  # A test that blocks a thread for good is beyond the limit that it has inside.
  # If all began at once, those that compute would keep the others from their threads until their sockets time out.
  SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH=$((2 * $(nproc))) \
    timeout 1800 swift test --skip-build --xunit-output "$results/unit.xml" >"$log" 2>&1 || status=$?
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
  local suite own_mounts=() machine_files=()
  if ((EUID == 0)); then own_mounts=(unshare --mount); fi
  echo "== suites"
  fetch_clients
  for suite in Tests/EndToEnd/machines/*.bats; do
    if ! is_left_out "$suite"; then machine_files+=("$suite"); fi
  done
  start_suite machines in_session "${own_mounts[@]}" env BATS_FORMATTER=cat "BATS_OPTIONS=${selection[*]}" \
    Tests/EndToEnd/machines/run "${machine_files[@]}"
  for suite in "${LONG_SUITES[@]}"; do start_file "$suite" "$suite"; done
  for suite in "${ENCRYPTED_SUITES[@]}"; do start_file "encrypted-$suite" "$suite" KVNODE_TLS=1; done
  for suite in Tests/EndToEnd/*/*.bats; do
    suite=${suite#Tests/EndToEnd/} && suite=${suite%.bats}
    if [[ $suite != machines/* && " ${LONG_SUITES[*]} " != *" $suite "* ]]; then start_file "$suite" "$suite"; fi
  done
  wait
  for suite in "$results"/*.suite; do count_suite "$suite"; done
  echo "the slowest: $(sort -rn "$results"/*.seconds | head -n 10 | paste -sd , | sed 's/,/, /g')"
  if ((${#selection[@]} > 0)); then echo "the slow tests were left out: ./test.sh --all runs them too"; fi
}

# What Debian does not have. A test that needs what cannot be fetched is skipped; an older jq only takes longer.
fetch_clients() {
  local client jq
  Tests/EndToEnd/helpers/lib/fetch-axe >"$results/axe.log" 2>&1 || true
  for client in mc s5cmd awscrt polars tus-js-client ${S3TESTS:+s3-tests}; do
    Tests/EndToEnd/helpers/lib/fetch-client "$client" >"$results/$client.log" 2>&1 || true
  done
  if jq=$(Tests/EndToEnd/helpers/lib/fetch-client jq 2>"$results/jq.log"); then PATH=${jq%/*}:$PATH; fi
}

# start_file NAME SUITE [VARIABLE=VALUE]: runs a file of Tests/EndToEnd, unless all of it is left out.
start_file() {
  local file=Tests/EndToEnd/$2.bats
  if is_left_out "$file"; then return; fi
  start_suite "$1" apart env "${@:3}" bats --formatter cat --timing "${selection[@]}" "$file"
}

# is_left_out FILE: none of its tests is to run. bats would report it as an empty suite, which counts as a failure.
is_left_out() { ((${#selection[@]} > 0)) && grep -qx '# bats file_tags=slow' "$1"; }

# start_suite NAME COMMAND...: runs bats suites once there are not too many running. bats must say which suite it is at.
start_suite() {
  while (($(jobs -pr | wc -l) >= SUITES_AT_ONCE)); do wait -n || true; done
  run_suite "$@" &
}

run_suite() {
  local status=0 report=$results/${1//\//-}.suite start=$SECONDS told niceness=0
  if [[ " ${PROMPT_SUITES[*]} " == *" ${1#encrypted-} "* ]]; then niceness=-5; fi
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
