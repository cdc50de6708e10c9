# shellcheck shell=bash disable=SC2154 # test.sh sets the counts.
# Runs the parts of `test.sh --all`, and records the result of each in a file of its own.

# The parts in the order in which they run. selection.py chooses the end-to-end tests of each.
readonly MUTANT_PARTS=(mutants-{1..6})
readonly PARTS=(
  unit-and-smoke standard-{clients,hosts} upgrade slow-{cluster,faults,kvctl,s3,other} machines-{service,data} search
  setup-{lone,by-hand} "${MUTANT_PARTS[@]}"
)
# A usual run must not count as a long one.
readonly RECORDS=$KVNODE_SCRATCH_PATH/${KVNODE_LONG:+long-}parts

# record_of PART: a line that begins with `passed`, `failed`, `unfinished` or `not run`.
record_of() { if [[ -s $RECORDS/$1 ]]; then cat "$RECORDS/$1"; else echo 'not run'; fi; }

# record PART TEXT. A part that is limited to one set-up is incomplete, and is not recorded.
record() {
  if [[ ${KVNODE_SETUP-} ]]; then return; fi
  mkdir -p "$RECORDS"
  echo "$2" >"$RECORDS/$1.$$"
  mv "$RECORDS/$1.$$" "$RECORDS/$1"
}

list_parts() {
  local part
  for part in "${PARTS[@]}"; do printf '%-17s %s\n' "$part" "$(record_of "$part")"; done
}

# Prints the parts that have not passed. Failed parts come last, so that they do not hold up the others in each run.
remaining_parts() {
  list_parts | awk '$2 == "failed" { last = last " " $1 } $2 !~ /^(passed|failed)$/ { printf "%s ", $1 } END { print last }'
}

run_remaining_parts() {
  local remaining
  read -ra remaining < <(remaining_parts)
  if ((${#remaining[@]} == 0)); then echo "No test has run, because all parts have passed before. ./test.sh --reset forgets them."; fi
  run_parts "${remaining[@]}"
}

# run_parts PART...: runs each, also after a failure. Prints the state of all parts, and the totals of this run.
run_parts() {
  local part
  for part in "$@"; do run_and_record "$part"; done
  echo "== the parts, as recorded in $RECORDS"
  list_parts
  echo "$passed passed, $failed failed, $skipped skipped"
  ((failed == 0))
}

# run_part PART COUNTS-FILE: for a subshell. Writes the counts of tests to the file, also if a step fails.
run_part() {
  SECONDS=0 passed=0 failed=0 skipped=0
  # shellcheck disable=SC2064 # The argument is gone when the trap runs.
  trap "echo \$passed \$failed \$skipped >${2@Q}" EXIT
  case $1 in
    unit-and-smoke) run_tests smoke ;;
    setup-*) KVNODE_SETUP=${1#setup-} run_tests "$1" ;;
    *) run_tests "$1" ;;
  esac
}

run_and_record() {
  local start=$SECONDS verdict=passed commit counts_file counts=(0 0 0) totals
  commit=$(describe_commit)
  counts_file=$(mktemp -t kvnode-counts.XXXXXX)
  echo "== part $1"
  record "$1" "unfinished at $commit"
  # In the background, since `set -e` has no effect in a command whose status is tested.
  run_part "$1" "$counts_file" &
  wait $! || verdict=failed
  if [[ -s $counts_file ]]; then read -ra counts <"$counts_file"; fi
  rm "$counts_file"
  # A part that fails without a count of tests, as when a build fails, counts as one failure.
  if [[ $verdict == failed ]] && ((counts[1] == 0)); then counts[1]=1; fi
  ((passed += counts[0], failed += counts[1], skipped += counts[2])) || true
  if [[ $(describe_commit) != "$commit" ]]; then commit+=" to $(describe_commit)"; fi
  totals="${counts[0]} passed, ${counts[1]} failed, ${counts[2]} skipped"
  record "$1" "$verdict at $commit on $(date +%F) in $(((SECONDS - start + 59) / 60)) min ($totals)$(describe_settings)"
}

describe_commit() {
  if ! git rev-parse --verify --quiet HEAD &>/dev/null; then
    echo 'an unknown commit'
  elif [[ $(git --no-optional-locks status --porcelain) ]]; then
    echo "$(git rev-parse --short HEAD)+changes"
  else
    git rev-parse --short HEAD
  fi
}

# Names the caller's variables that may have changed what was tested, such as KVNODE_DEB or KVNODE_SCHEDULES.
describe_settings() {
  local name names=
  for name in "${!KVNODE_@}"; do
    if [[ ${!name} ]] && ! is_among "$name" KVNODE_SCRATCH_PATH KVNODE_WARNINGS; then names+=" $name"; fi
  done
  echo "${names:+ with$names}"
}
