# shellcheck shell=bash disable=SC2154 # test.sh sets `results` and the counts.
# The part of test.sh that makes the debug build and runs the unit tests.

# The compiler identifies sources by their paths and times, which are new in each clone. So if the caller names a directory that keeps
# builds, the debug build is made from a copy in that directory. Otherwise it shares .build with `swift test`.
readonly UNIT_COPY=${KVNODE_SCRATCH_PATH:+$KVNODE_SCRATCH_PATH/unit}

# Builds the unit tests, and kvnode and kvctl from the same objects.
build_debug() {
  if [[ $UNIT_COPY ]]; then scripts/mirror-sources . "$UNIT_COPY" || return; fi
  swift build --package-path "${UNIT_COPY:-.}" --build-tests -debug-info-format none
}

debug_programs() { realpath "${UNIT_COPY:-.}/.build/debug"; }

run_unit_tests() {
  local status=0 report log=$results/unit.log verdict=ok start=$SECONDS
  # No report is left by a test process that crashes; the status tells.
  # A test that blocks a thread for good is beyond the limit that it has inside.
  # If all began at once, those that compute would keep the others from their threads until their sockets time out.
  measured step "unit tests" env SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH=$((2 * $(nproc))) \
    timeout 1800 swift test --package-path "${UNIT_COPY:-.}" --skip-build --xunit-output "$results/unit.xml" >"$log" 2>&1 || status=$?
  for report in "$results"/unit*.xml; do
    if [[ -e $report ]]; then count_report "$report"; fi
  done
  if ((status != 0 && failed == 0)); then failed=1; fi
  if ((failed > 0)); then
    verdict=FAIL
    print_unit_failures "$log"
  fi
  printf '%-4s %-34s  %s passed, %s failed, %s skipped, %s s\n' \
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
