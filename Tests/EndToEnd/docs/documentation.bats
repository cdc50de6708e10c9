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

@test "every example in README.md and docs/ is used by a test, or excepted with a reason" {
  report_none "$(/usr/bin/python3 "$HELPERS/lib/examples.py" untested "$REPOSITORY")"
}

@test "the README and ARCHITECTURE.md stay short" {
  (($(wc -l <"$REPOSITORY/README.md") <= 120 && $(wc -l <"$REPOSITORY/ARCHITECTURE.md") <= 200))
}

@test "an example that no test uses is found" {
  mkdir -p "$BATS_TEST_TMPDIR/docs" "$BATS_TEST_TMPDIR/Tests/EndToEnd"
  printf 'Run `systemctl new kvnode`, or:\n\n    kvctl new\n' >"$BATS_TEST_TMPDIR/docs/new.md"
  touch "$BATS_TEST_TMPDIR/README.md"
  run /usr/bin/python3 "$HELPERS/lib/examples.py" untested "$BATS_TEST_TMPDIR"
  ((status == 1))
  assert_matches 'docs/new.md:3: no test uses this: kvctl new' "$output"
  assert_matches 'docs/new.md: no example that a test uses has this: systemctl new kvnode' "$output"
}

# Commands in the midst of a text, such as `kvctl layout force --yes`.
@test "kvctl has every subcommand and option that the documents name" {
  local mentioned subcommand option help wrong=
  while read -r mentioned; do
    read -ra subcommand <<<"$(grep -oP '^kvctl\K( [a-z]+)+(?= |$)' <<<"$mentioned")"
    help=$("${KVNODE%/*}/kvctl" help "${subcommand[@]}") || wrong+="$mentioned"$'\n'
    for option in $(grep -oP ' \K--?[a-z-]+' <<<"$mentioned"); do
      if ! grep -qP -- "^ .*$option\b" <<<"$help"; then wrong+="$mentioned: no $option"$'\n'; fi
    done
  done < <(grep -rhoP '`\Kkvctl [a-z][^`]*(?=`)' "$REPOSITORY/README.md" "$REPOSITORY"/docs/*.md | sort -u)
  report_none "$wrong"
}

# agrees CHECK: fails if the reference and the programs differ in that respect.
agrees() { /usr/bin/python3 "$HELPERS/lib/reference.py" "$1" "$REPOSITORY" "${KVNODE%/*}"; }

@test "the manual pages name every command, option and environment variable" { agrees commands; }

@test "kvnode.conf and its manual page have every setting, and no other" { agrees settings; }

@test "the reference names every permission and unit, and the limit of tokens" { agrees words; }

@test "protocol.md has the members of the status in their order, and every message and header" { agrees protocol; }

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

# Its series without a reason is the total of the others.
@test "no alert or panel counts refused connections twice" {
  report_none "$(grep -P 'expr.*kvnode_connections_refused_total(?!\{[^}]*reason)' "$REPOSITORY"/monitoring/{alerts.yml,dashboard.json} || true)"
}

# A row names a suite, and the words that its tests begin with or hold: `faults/disks`: a DEL that fails …
@test "every test that docs/faults.md names is there" {
  /usr/bin/python3 "$HELPERS/lib/named_tests.py" "$REPOSITORY/docs/faults.md" "$REPOSITORY/Tests"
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
  for target in kvnode kvctl KVServer KVReplica KVPage KVStore KVWire KVCluster KVDialect KVS3 KVLinux KVCore KVHTTP; do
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
