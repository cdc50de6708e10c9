# The parts of test.sh --all and their records. The real runner works in a repository with small suites and stubs for the builds.

# shellcheck disable=SC2016,SC2154 # Scripts in quotes; support.bash and bats set variables.

load ../helpers/lib/support

# All tests start from a copy of one complete run.
setup_file() {
  mkdir "$BATS_FILE_TMPDIR/tree"
  cd "$BATS_FILE_TMPDIR/tree" || return
  copy_runner
  write_stubs
  write_suites
  printf '%s\n' /.build /.build-package /ran /fail-\* /hang-\* /builds >.gitignore
  git init --quiet 2>/dev/null
  commit first
  sed -i "s/^readonly PREVIOUS_RELEASE=.*/readonly PREVIOUS_RELEASE=$(git rev-parse --short HEAD)/" test.sh
  commit second
  runner --all >../output 2>&1 || { cat ../output && false; }
  mv ran ../ran
}

setup() {
  cp -a "$BATS_FILE_TMPDIR/tree" "$BATS_TEST_TMPDIR"
  cd "$BATS_TEST_TMPDIR/tree" || return
  touch ran
}

copy_runner() {
  mkdir -p Tests/EndToEnd/helpers/{lib,data}
  cp "$REPOSITORY/test.sh" .
  cp -r "$REPOSITORY/Tests/Runner" Tests
  cp "$HELPERS"/lib/{needs.bash,selection.py,brief.py,reaper.py} Tests/EndToEnd/helpers/lib
  touch Tests/EndToEnd/helpers/{data/suite-seconds.txt,lib/setups.bash}
}

# stub FILE LINE...
stub() { install -D <(printf '%s\n' '#!/bin/bash' "${@:2}") "$1"; }

write_stubs() {
  stub scripts/packages.bash 'require_swift() { BUILD_PATH=$PWD/bin:$PATH; }' 'require_packages() { :; }' \
    'require_packages_unstarted() { :; }'
  stub Tests/EndToEnd/helpers/lib/fetch-client false
  stub bin/swift 'mkdir -p "$KVNODE_SCRATCH_PATH" .build/debug' 'if [[ $1 == test ]]; then echo unit >>ran; fi'
  stub bin/dpkg-deb 'mkdir -p "$3"/usr/{sbin,bin} && touch "$3"/usr/{sbin/kvnode,bin/kvctl}'
  stub packaging/build-deb.sh '[[ ! -e fail-package && $KVNODE_WARNINGS == errors ]] && mkdir "$2" && touch "$2/kvnode_1_all.deb"'
  stub scripts/build-commit 'echo "$1" >>builds && install -D "$0" "$2/kvnode" && [[ ! -e fail-previous ]]'
  stub scripts/mutate-nodes 'case ${5-} in' '--build) ;;' '--list) printf "%s\n" a b ;;' \
    '*) echo "mutants $4" >>ran; echo "a: caught with seed 1"; [[ -e fail-mutant ]] || echo "b: caught with seed 1" ;;' 'esac'
  stub Tests/EndToEnd/machines/run '[[ -e fail-boot ]] || exec bats $BATS_OPTIONS --formatter cat "$@"'
  # A test appends its name, its set-up and its build to the file `ran`.
  stub bin/note 'if [[ $KVNODE == */debug/* ]]; then build=debug; else build=package; fi' \
    'echo "$1${KVNODE_SETUP:+@$KVNODE_SETUP} $build" >>ran' 'if [[ -p hang-$1 ]]; then echo >"hang-$1"; exec sleep 600; fi' \
    '[[ ! -e fail-$1 ]]'
}

# write_suite NAME TEST=TAGS...
write_suite() {
  local test
  mkdir -p "Tests/EndToEnd/${1%/*}"
  for test in "${@:2}"; do
    printf '# bats test_tags=%s\n@test "%s" { note %s; }\n' "${test#*=}" "${test%%=*}" "${test%%=*}"
  done >"Tests/EndToEnd/$1.bats"
}

write_suites() {
  write_suite s3/a main=smoke plain= hand=only:by-hand s3=slow go=needs:go
  echo 'load ../helpers/lib/setups' >>Tests/EndToEnd/s3/a.bats
  write_suite cluster/a host= cluster=slow
  write_suite faults/a faults=slow,needs:fish
  write_suite kvctl/a kvctl=slow
  write_suite machines/backup data=slow
  write_suite machines/new boot= service=slow
  write_suite new/a other=slow seeds=search
  write_suite package/upgrade upgrade=slow
  echo '@test "previous" { test -x "$(env | sed -n "s/^KVNODE_[0-9A-F]\{7,\}=//p")"; }' >>Tests/EndToEnd/package/upgrade.bats
}

commit() {
  git add --all
  git -c user.name=test -c user.email=test@example.org -c commit.gpgsign=false commit --quiet --allow-empty --message "$1"
}

# [SETTING=NAME=VALUE] runner ARGUMENT...: runs test.sh without the variables of the run that this suite is part of, and in a process
# group of its own, whose number is in the file `group`.
runner() {
  env -i "PATH=$BATS_ROOT/bin:$PATH" "HOME=$HOME" "TMPDIR=${BATS_TEST_TMPDIR:-$BATS_FILE_TMPDIR}" ${SETTING:+"$SETTING"} \
    setsid --wait sh -c 'echo $$ >../group && exec ./test.sh "$@"' sh "$@" 3>&-
}

# state PART
state() { runner --list | sed -n "s/^$1  *//p"; }

@test "--all runs each test once, and repeats tests only on another build or in another set-up" {
  if ((EUID != 0)); then skip "the README's set-up needs root"; fi
  printf '%s\n' unit 'main@readme debug' {main,plain}@{readme,lone,by-hand}' package' {s3@readme,go@readme,hand@by-hand}' package' \
    {host,cluster,faults,kvctl,data,boot,service,other,seeds,upgrade}' package' 'mutants '{1..6}/6 |
    sort | diff - <(sort "$BATS_FILE_TMPDIR/ran")
  assert_equal '33 passed, 0 failed, 0 skipped' "$(tail -n 1 "$BATS_FILE_TMPDIR/output")"
}

@test "each part is recorded with its commit, and is not repeated after a new commit" {
  local tested
  tested=$(git rev-parse --short HEAD)
  commit third
  assert_equal '' "$(runner --list | grep -v " passed at $tested on " || true)"
  assert_matches '\(2 passed, 0 failed, 0 skipped\)$' "$(state slow-s3)"
  run -0 runner --all
  assert_matches '^No test has run.*0 passed, 0 failed, 0 skipped$' "$output"
  assert_equal '' "$(cat ran)"
}

@test "a run goes on after a failing part, and the next one repeats only that part" {
  touch fail-kvctl
  run -1 runner --part slow-kvctl search
  assert_equal '1 passed, 1 failed, 0 skipped' "${lines[-1]}"
  assert_matches '^failed at ' "$(state slow-kvctl)"
  rm fail-kvctl
  run -0 runner --all
  assert_equal 'kvctl seeds kvctl' "$(cut -d ' ' -f 1 ran | xargs)"
  assert_matches '^passed at ' "$(state slow-kvctl)"
}

@test "an interrupted part has not passed, and the next run continues with it before it repeats a failed one" {
  local run status=0
  touch fail-cluster
  mkfifo hang-seeds
  runner --part slow-cluster search slow-kvctl &
  run=$!
  timeout 300 cat hang-seeds
  kill -TERM "$(cat ../group)"
  wait "$run" || status=$?
  assert_equal 130 "$status"
  assert_matches '^unfinished at ' "$(state search)"
  rm fail-cluster hang-seeds
  run -0 runner --all
  assert_equal 'cluster seeds seeds cluster' "$(cut -d ' ' -f 1 ran | xargs)"
}

@test "a part fails if its build fails, if a mutant is not reported as caught, or if none of its tests can run" {
  touch fail-{package,mutant}
  run -1 runner --part search mutants-2
  assert_matches '^failed .*\(0 passed, 1 failed' "$(state search)"
  assert_matches '^failed .*\(1 passed, 1 failed' "$(state mutants-2)"
  mv fail-package fail-boot
  run -1 runner --part machines-data standard-hosts
  assert_matches '^failed .*\(0 passed, 1 failed, 1 skipped' "$(state machines-data)"
  assert_matches '^passed .*\(1 passed, 0 failed, 1 skipped' "$(state standard-hosts)"
}

@test "a record says if the tree or a variable made the run differ from the commit" {
  local first
  first=$(git rev-parse --short HEAD)
  stub bin/note 'git -c user.name=test -c user.email=test@example.org -c commit.gpgsign=false commit --quiet --all --message third'
  SETTING=KVNODE_SCHEDULES=1 run -0 runner --part search
  assert_matches "^passed at $first\+changes to $(git rev-parse --short HEAD) on .* with KVNODE_SCHEDULES\$" "$(state search)"
}

@test "--reset forgets all results, and neither a long run nor a run in one set-up counts as a usual one" {
  assert_equal 'not run' "$(SETTING=KVNODE_LONG=1 state search)"
  runner --reset
  SETTING=KVNODE_LONG=1 run -0 runner --part search
  SETTING=KVNODE_SETUP=lone run -0 runner --part slow-s3
  assert_equal 'seeds s3@lone go@lone' "$(cut -d ' ' -f 1 ran | xargs)"
  assert_equal '' "$(runner --list | grep -v ' not run$' || true)"
}

@test "the previous release is built once, and again after a failed build" {
  runner --part upgrade
  assert_equal 1 "$(wc -l <builds)"
  rm -r .build-package/earlier
  touch fail-previous
  run -1 runner --part upgrade
  rm fail-previous
  runner --part upgrade
  assert_equal 3 "$(wc -l <builds)"
}

@test "the upgrade fails in a clone that lacks the previous release" {
  rm -rf .build-package .git
  run -1 runner --part upgrade
  assert_matches 'git fetch --unshallow' "$output"
  assert_matches '^failed at an unknown commit ' "$(state upgrade)"
}

@test "wrong arguments are refused before anything runs" {
  run -64 runner --part search slow
  assert_matches "no part is called 'slow'; the parts are: unit-and-smoke " "$output"
  run -64 runner --part
  run -64 runner --part 'search setup-lone'
  run -64 runner --all search
  SETTING=KVNODE_SETUP=lone run -64 runner --all
  SETTING=KVNODE_SETUP=lone run -1 runner --part slow-kvctl
  assert_matches 'slow-kvctl has no test for the set-up lone' "$output"
  assert_equal '' "$(cat ran)"
}
