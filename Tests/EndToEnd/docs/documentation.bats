# What the documents say of the repository: where their links lead, which tests run their examples, which tests the faults name,
# whether the reference is complete, and which target may import what.

# shellcheck disable=SC2013,SC2016 # One word an option, and backticks of Markdown.

load ../helpers/lib/support

# report_none LINES: fails if there are any, and shows them.
report_none() {
  if [[ -n $1 ]]; then
    echo "$1" >&2
    return 1
  fi
}

@test "every link in the documents leads to a file, and to a heading in it" {
  report_none "$(/usr/bin/python3 "$HELPERS/lib/links.py" "$REPOSITORY")"
}

@test "every example in README.md and docs/ is used by a test on the README's cluster, or excepted with a reason" {
  report_none "$(/usr/bin/python3 "$HELPERS/lib/examples.py" untested "$REPOSITORY" 2>&1)"
}

@test "the example of an upgrade names this release" {
  assert_matches "kvnode_$("$KVNODE" --version | cut -d ' ' -f 2)_" "$(snippet docs/upgrading.md 'Upgrade one host after the other')"
}

# old_releases REPOSITORY: the lines of the pages for users, except upgrading.md, that refer to an old release, by number or in words.
# The old releases are all entries of the changelog but the first.
old_releases() (
  local numbers words='\b(earlier|older|old|previous|first) releases?\b|\breleases? before\b|\bdowngrad'
  cd "$1" || return
  numbers=$(grep '^## ' CHANGELOG.md | tail -n +2 | grep -oP '^## \K\d+\.\d+\.\d+' | sed 's/\./\\./g' | paste -sd '|')
  # A version of pyiceberg in minio.md equals one of kvnode.
  grep -rHniP --exclude=upgrading.md --exclude-dir={internals,images} "(?<![\d.]|pyiceberg )($numbers)(?!\.?\d)|$words" \
    README.md docs etc monitoring packaging/debian/README.Debian 2>&1 || true
)

@test "no page for users except upgrading.md names an old release" {
  report_none "$(old_releases "$REPOSITORY")"
}

@test "an old release is found by its number or in words, but this release and addresses are not" {
  cd "$BATS_TEST_TMPDIR"
  mkdir -p docs/{man,internals} etc monitoring packaging/debian
  printf '## %s\n' 0.3.0 '0.2.0, second release' 0.1.0+2 >CHANGELOG.md
  printf '%s\n' 'kvnode 0.3.0' 192.0.2.0/24 0.1.0.7 0.2.01 >README.md
  echo 'Upgrade 0.2.0.' | tee docs/{upgrading,internals/formats}.md docs/man/kvctl.1
  echo kvnode_0.1.0_amd64.deb >docs/new.md
  echo 'Earlier releases differ.' >packaging/debian/README.Debian
  assert_equal 'docs/man/kvctl.1 docs/new.md packaging/debian/README.Debian' "$(old_releases . | cut -d : -f 1 | sort | xargs)"
}

@test "the README and ARCHITECTURE.md stay short" {
  (($(wc -l <"$REPOSITORY/README.md") <= 120 && $(wc -l <"$REPOSITORY/ARCHITECTURE.md") <= 200))
}

# A repository without examples, tests and exceptions.
make_repository() {
  mkdir -p "$BATS_TEST_TMPDIR"/{docs/internals,Tests/EndToEnd/helpers/data}
  touch "$BATS_TEST_TMPDIR"/{README.md,Tests/EndToEnd/helpers/data/untested-examples.txt}
}

@test "an example that no test uses is found" {
  make_repository
  printf 'Run `systemctl new kvnode`, or:\n\n    kvctl new\n' | tee "$BATS_TEST_TMPDIR"/docs/{,internals/}new.md
  run /usr/bin/python3 "$HELPERS/lib/examples.py" untested "$BATS_TEST_TMPDIR"
  ((status == 1))
  assert_matches 'docs/new.md:3: no test uses this: kvctl new' "$output"
  assert_matches 'docs/internals/new.md:3: no test uses this: kvctl new' "$output"
  assert_matches 'docs/new.md: no example that a test uses has this: systemctl new kvnode' "$output"
}

# write_suite LINE...: a suite whose one test comes after these lines, and uses the example of new.md.
write_suite() {
  printf '%s\n' "$@" '@test "new" {' "  example docs/new.md "\''Type'\' '}' >"$BATS_TEST_TMPDIR/Tests/EndToEnd/new.bats"
}

untested() { /usr/bin/python3 "$HELPERS/lib/examples.py" untested "$BATS_TEST_TMPDIR" || echo failed; }

@test "an example that runs only on other clusters is found, and so is a recipe by hand without its warning" {
  local setups='load ../helpers/lib/setups' warning='**Not for a cluster from `kvctl init`**' scope
  local found=$'docs/new.md:3: no test uses this on the README\'s cluster: kvctl new\nfailed'
  make_repository
  cd "$BATS_TEST_TMPDIR"
  printf 'Type:\n\n    kvctl new\n' >docs/new.md
  write_suite "$setups"
  assert_equal '' "$(untested)"
  for scope in file test; do
    write_suite "$setups" "# bats ${scope}_tags=slow,only:by-hand"
    assert_equal "$found" "$(untested)"
  done
  write_suite
  assert_equal "$found" "$(untested)"
  printf '%s\n' '[by hand]' 'docs/new.md: kvctl new' >Tests/EndToEnd/helpers/data/untested-examples.txt
  printf '%s\n' "$warning" '# Another section' Type: '' '    kvctl new' >docs/new.md
  assert_equal "docs/new.md:5: its section must first say: $warning"$'\nfailed' "$(untested)"
  sed -i /^#/d docs/new.md
  assert_equal '' "$(untested)"
  printf '%s\n' '# A whole page' '' "$warning" '## A section' Type: '' '    kvctl new' >docs/new.md
  assert_equal '' "$(untested)"
  # Such an exception does not spare the example a test, and ends once that runs on the README's cluster.
  rm Tests/EndToEnd/new.bats
  assert_matches 'no test uses this: kvctl new' "$(untested)"
  write_suite "$setups"
  assert_matches 'needed no more: docs/new.md: kvctl new' "$(untested)"
}

# Commands in the midst of a text, such as `kvctl layout force --yes`.
@test "kvctl has every subcommand and option that the documents name" {
  local mentioned subcommand option help wrong=
  while read -r mentioned; do
    read -ra subcommand <<<"$(grep -oP '^kvctl\K( [a-z][a-z-]*)+(?= |$)' <<<"$mentioned")"
    help=$("${KVNODE%/*}/kvctl" help "${subcommand[@]}") || wrong+="$mentioned"$'\n'
    for option in $(grep -oP ' \K--?[a-z-]+' <<<"$mentioned"); do
      if ! grep -qP -- "^ .*$option\b" <<<"$help"; then wrong+="$mentioned: no $option"$'\n'; fi
    done
  done < <(grep -rhoP '`\Kkvctl [a-z][^`]*(?=`)' "$REPOSITORY/README.md" "$REPOSITORY"/docs/{,internals/}*.md | sort -u)
  report_none "$wrong"
}

# agrees CHECK: fails if the reference and the programs differ in that respect.
agrees() { /usr/bin/python3 "$HELPERS/lib/reference.py" "$1" "$REPOSITORY" "${KVNODE%/*}"; }

@test "the manual pages name every command, option and environment variable" { agrees commands; }

@test "kvnode.conf and its manual page have every setting, and no other" { agrees settings; }

@test "the reference names every permission and unit, and the limit of access keys" { agrees words; }

@test "the protocols' pages have the members of the status in their order, and every message and header" { agrees protocol; }

@test "every kind of problem is documented, and has a section in the guide of the page" { agrees problems; }

@test "the manual pages are formatted without warnings" {
  local page
  for page in "$REPOSITORY"/docs/man/*; do
    report_none "$(man --warnings --local-file "$page" 2>&1 >/dev/null)"
  done
}

@test "the defaults in kvnode.conf are those of its manual page, and a node accepts them" {
  local file=$BATS_TEST_TMPDIR/kvnode.conf page name value wrong=
  sed -E 's/^#([A-Z]\w+=)/\1/' "$REPOSITORY/etc/kvnode.conf" >"$file"
  run -0 "$KVNODE" --config "$file" --check-config --quiet
  assert_equal '' "$output"
  # A line for each setting.
  page=$(tr '\n' ' ' <"$REPOSITORY/docs/man/kvnode.conf.5" | sed -E 's/\.It Cm ([A-Z])/\n\1/g; s/\.Pa //g')
  while IFS='=' read -r name value; do
    grep -qP "^$name= .*Default: \Q$value\E[ .,;]" <<<"$page" || wrong+="$name=$value"$'\n'
  done < <(grep -P '^\w+=.' "$file")
  report_none "$wrong"
}

# A row names a suite, and the words that its tests begin with or hold: `faults/disks`: a DEL that fails …
@test "every test that docs/internals/testing.md names is there" {
  /usr/bin/python3 "$HELPERS/lib/named_tests.py" "$REPOSITORY/docs/internals/testing.md" "$REPOSITORY/Tests"
}

# may_import TARGET: the modules in the third column of ARCHITECTURE.md's table of targets.
may_import() {
  sed -n '/^## Targets/,/^## /p' "$REPOSITORY/ARCHITECTURE.md" |
    awk -F ' *[|] *' -v target="\`$1\`" '$2 == target { gsub(",", ""); gsub(" ", "\n", $4); print $4 }' | sort
}

# What the compiler cannot keep: the whole node is held by main alone, and unsafe code stays in one target.
@test "nobody holds the node, and only KVLinux is exempt from strict memory safety" {
  report_none "$(grep -rnE ': Node\b|\(node: |as Node' "$REPOSITORY/Sources/KVServer" || true)"
  report_none "$(grep -rnwE 'unsafe|import (C[A-Z]\w*|Glibc)' "$REPOSITORY/Sources" --include='*.swift' | grep -v '/KVLinux/' || true)"
}

@test "the targets import what ARCHITECTURE.md allows them, and nothing else" {
  local target modules wrong=
  for target in kvnode kvctl KVServer KVReplica KVPage KVStore KVWire KVCluster KVDialect KVFollow KVS3 KVLinux KVCore KVHTTP; do
    modules=$(grep -rhoP '^[@\w ]*import (\w+ )?\K\w+' "$REPOSITORY/Sources/$target" | sort -u)
    wrong+=$(comm -23 <(echo "$modules") <(may_import "$target") | sed "/./s/^/$target imports /")
  done
  report_none "$wrong"
}

@test "no folder of the replica or the server leads back to itself by way of others" {
  run /usr/bin/python3 "$HELPERS/lib/rooms.py" "$REPOSITORY/Sources/KVReplica" "$REPOSITORY/Sources/KVServer"
  echo "$output"
  ((status == 0))
}
