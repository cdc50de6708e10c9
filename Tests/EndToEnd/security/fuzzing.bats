# The parsers under inputs that libFuzzer makes up, ten seconds each: see Fuzzing/run, which goes on for longer.
# KVNODE_FUZZING_SECONDS says how long instead.

# bats file_tags=slow

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support

# Two at a time, for all tests at once. What they came to is left to the tests.
setup_file() {
  export REPORT=$BATS_FILE_TMPDIR/report
  "$REPOSITORY/Fuzzing/run" --scratch "$BATS_FILE_TMPDIR" --jobs 2 --seconds "${KVNODE_FUZZING_SECONDS:-10}" \
    >"$REPORT" 2>&1 3>&- || true
}

# holds TARGET: the target ran to its end and nothing was found.
holds() {
  cat "$REPORT" >&2
  grep -qE "^$1: [0-9]+ inputs, [0-9]+ edges, nothing found\$" "$REPORT"
}

@test "the configuration holds what it promises, whatever the files say, and can be written anew" { holds configuration; }

@test "a classic line is a request that a relay passes on unchanged, or an error in one line" { holds classic-line; }

@test "an HTTP request means the same however it is written or relayed, or is an error in one line" {
  holds http-request
}

@test "another node's answer is passed on as it was read, or is an error in one line" { holds http-response; }

@test "a chunked body is the same, however the stream is cut into pieces" { holds chunked-body; }

@test "a key comes back from its path on the disk and in a request, and no two have the same" { holds key-path; }

@test "what was read from an attribute is written and served as it was" { holds value-attribute; }

@test "pages of keys, JSON and escaped text are read as they were written" { holds peer-text; }

@test "a request of S3 names a key, and whatever S3 obeys in it is signed" { holds s3-request; }

@test "chunks and documents of S3 are the same however they come, and no text adds an element" { holds s3-body; }

@test "a form is the same however it comes, and comes to a PUT of its key" { holds s3-form; }

@test "a session token carries the permissions of its policy, and a forged one is valid or refused" { holds s3-session; }

@test "a token is the same in every way to show it, and what is none is told in one line" { holds credential; }

@test "the tokens' file holds what it promises, can be written anew, and no message repeats a token" { holds tokens-file; }

@test "a backup's manifest reads back as it was written, and names no file outside /etc" { holds backup-manifest; }

@test "every target of the fuzzing has a test here" {
  for target in "$REPOSITORY"/Fuzzing/corpora/*; do
    grep -qE "holds ${target##*/}\b" "$BATS_TEST_FILENAME"
  done
}

@test "control: a fault that only coverage leads to is found, and the input that shows it is kept" {
  # It ends at the find, which takes a number of inputs, however slowly they come.
  run "$REPOSITORY/Fuzzing/run" --scratch "$BATS_FILE_TMPDIR" --control --seconds 800
  echo "$output"
  [ "$status" -eq 1 ]
  assert_matches 'control: .* FOUND' "$output"
  grep -qaE '^ *PUT ' "$BATS_FILE_TMPDIR"/findings/control/crash-*
}
