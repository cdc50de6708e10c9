# shellcheck shell=bash disable=SC2154 # test.sh sets `results` and the counts.
# The part of test.sh that chooses end-to-end suites and runs them, several at a time.

readonly SELECTION=Tests/EndToEnd/helpers/lib/selection.py
# Only root may give each suite a network of its own; without that they would take each other's ports. More at once end no
# sooner, as the processors are busy already.
readonly SUITES_AT_ONCE=$((EUID == 0 ? 2 * $(nproc) : 1))
# These suites set short timeouts, so they get a higher priority.
readonly PROMPT_SUITES=(protocol/errors faults/failures faults/failing-clients kvctl/hung faults/network faults/leaks)
# These suites run a second time with encrypted connections, where bytes or errors take another path.
readonly ENCRYPTED_SUITES=(
  protocol/errors protocol/both-dialects
  ${KVNODE_LONG:+protocol/values protocol/keys protocol/concurrency faults/failures faults/failing-clients cluster/copies cluster/copies-healthy}
)

# The chosen suites, the longest first, and the programs in their tags `needs:`.
suites=() needs=()
# For each suite, the options that make bats run only the chosen tests.
declare -A filters
# For each suite that has set-ups, a line for each run: the set-up and the options.
declare -A runs

# select_suites SELECTION: see selection.py.
select_suites() {
  local listed suite options
  select_setups "$1"
  listed=$($SELECTION suites "$1")
  while read -r suite options; do
    if [[ ! $suite || (${KVNODE_SETUP-} && ! -v runs[$suite]) ]]; then continue; fi
    suites+=("$suite")
    filters[$suite]=$options
  done <<<"$listed"
  listed=$($SELECTION needs "$1")
  read -ra needs <<<"$listed"
}

select_setups() {
  local listed suite run
  # Only root can mount the disks of the README's cluster; for others the suites choose a cluster by hand.
  if ((EUID != 0)) && [[ ! ${KVNODE_SETUP-} ]]; then return; fi
  listed=$($SELECTION setups "$1")
  while read -r suite run; do
    if [[ $suite ]]; then runs[$suite]+=$run$'\n'; fi
  done <<<"$listed"
}

run_suites() {
  local suite
  hide_other_programs "$results/hidden" "${needs[@]}"
  export KVNODE_SHARED=$results
  # In the background, since a shell runs no trap while it has a command in the foreground.
  measured step suites start_suites_and_wait &
  wait $!
  for suite in "$results"/*.suite; do count_suite "$suite"; done
  sed -nE 's/^ok [0-9]+ .* # skip ?//p' "$results"/*.suite | sort | uniq -c | sed -E 's/^ *([0-9]+) /skipped (\1): /'
}

start_suites_and_wait() {
  local suite
  run_machine_suites &
  for suite in "${suites[@]}"; do
    if [[ $suite == machines/* ]]; then continue; fi
    start_runs "$suite"
    if [[ ! ${KVNODE_SETUP-} ]] && is_among "$suite" "${ENCRYPTED_SUITES[@]}"; then
      start_file "encrypted-$suite" "$suite" KVNODE_TLS=1
    fi
  done
  wait
}

# The suites on booted machines run one after the other, because they use the same machines. Suites with the same options for bats
# share a run, since each run repacks the packages.
run_machine_suites() {
  local suite options group=0 own_mounts=() files
  local -A groups=()
  if ((EUID == 0)); then own_mounts=(unshare --mount); fi
  for suite in "${suites[@]}"; do
    if [[ $suite == machines/* ]]; then groups[${filters[$suite]}]+=" Tests/EndToEnd/$suite.bats"; fi
  done
  for options in "${!groups[@]}"; do
    read -ra files <<<"${groups[$options]}"
    run_suite "machines-$((++group))" in_session "${own_mounts[@]}" env BATS_FORMATTER=cat "BATS_OPTIONS=$options" \
      Tests/EndToEnd/machines/run "${files[@]}"
  done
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

# start_file NAME SUITE [VARIABLE=VALUE]: runs the chosen tests of a file in Tests/EndToEnd.
start_file() {
  local options
  read -ra options <<<"${filters[$2]}"
  start_suite "$1" apart env "${@:3}" bats --formatter cat --timing "${options[@]}" "Tests/EndToEnd/$2.bats"
}

# start_suite NAME COMMAND...: runs bats suites once there are not too many running. bats must say which suite it is at.
start_suite() {
  while (($(jobs -pr | wc -l) >= SUITES_AT_ONCE)); do wait -n || true; done
  run_suite "$@" &
}

run_suite() {
  local status=0 report=$results/${1//\//-}.suite told niceness=0 suite=${1%@*}
  if is_among "${suite#encrypted-}" "${PROMPT_SUITES[@]}"; then niceness=-5; fi
  told=$(measured suite "$1" "${@:2}" 2>&1 | Tests/EndToEnd/helpers/lib/brief.py "$report") || status=$?
  # A suite that cannot even be read, or a test that did not run, fails without a line of its own.
  if ((status != 0)) && ! grep -q '^not ok ' "$report"; then
    echo "not ok $1: the command ended with status $status" | tee --append "$report"
  elif ! grep -qE '^(not )?ok ' "$report"; then
    echo "ok 1 $1 # skip no test of $1 could run on this machine" >>"$report"
  fi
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
  setsid --wait setpriv --pdeathsig TERM timeout 1d Tests/EndToEnd/helpers/lib/reaper.py \
    sh -c 'echo "$0" 2>/dev/null >/proc/self/autogroup; exec "$@"' "$niceness" "$@"
}

# count_suite FILE: adds what the report of a suite counts.
count_suite() {
  passed=$((passed + $(count_lines '^ok [0-9]+ ' "$1") - $(count_lines '^ok [0-9]+ .* # skip' "$1")))
  skipped=$((skipped + $(count_lines '^ok [0-9]+ .* # skip' "$1")))
  failed=$((failed + $(count_lines '^not ok ' "$1")))
}

count_lines() { grep -cE -- "$1" "$2" || true; }
