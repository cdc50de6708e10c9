# shellcheck shell=bash disable=SC2034
# What the suites about large values share. To be loaded after support.bash.

KVCTL=${KVNODE%/*}/kvctl
readonly PART_BYTES=$((64 << 20))
# Two parts and a little more.
readonly LARGE_BYTES=$((2 * PART_BYTES + 1000001))

# For setup_file: a value for all tests, and its entity tag.
make_large_value() {
  export LARGE=$BATS_FILE_TMPDIR/large LARGE_TAG
  random_file "$LARGE" "$LARGE_BYTES"
  LARGE_TAG=$(tag_of "$LARGE")
}

tag_of() { echo "\"xxh3-$(xxh128sum <"$1" | cut -d ' ' -f 1)\""; }

# For setup: four nodes that split as soon as they can, and are not started yet.
prepare_splitting_cluster() {
  cd "$BATS_TEST_TMPDIR" || return
  export XDG_CACHE_HOME=$BATS_TEST_TMPDIR/cache
  prepare_test_cluster
  be_patient
  configure all parts '[Cluster]' SplitAbove=64M PartRetention=1s
}

# http CURL-ARGUMENT...: prints the status; the answer is in `body`, its heads in `fields`.
http() { curl --silent --output body --dump-header fields --write-out '%{http_code}' "$@"; }

# field NAME: its last value in `fields`.
field() { awk -v name="${1,,}:" 'tolower($1) == name { sub(/^[^ ]* /, ""); sub(/\r$/, ""); last = $0 } END { print last }' fields; }

# gives N KEY FILE
gives() { curl --silent --show-error --fail "$(url "$1" "$2")" | cmp - "$3"; }

# part_sizes KEY: those of its parts, in one line.
part_sizes() { curl --silent --fail "$(url 1 "$1?parts")" | awk 'NR > 1 { print $2 }' | paste -sd ' '; }

part_files() { find_values -name '%00kvnode%2Fpart%2F*' -size +0; }

has_part_files() { (($(part_files | wc -l) == $1)); }

has_no_records() { [[ -z $(find_values -name '*%2Fopen%2F*' -size +0) ]]; }

# bytes_of FILE FIRST COUNT
bytes_of() { dd if="$1" iflag=skip_bytes,count_bytes skip="$2" count="$3" bs=1M status=none; }
