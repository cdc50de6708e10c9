# The sources support the previous release and the data of all releases, and nothing else from the past.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support

readonly LEVELS=KVCore/Release/ProtocolLevel.swift VERSION=KVCore/Release/Version.swift

# level_gates SOURCES: the lines that name a level by its number, or test the number of a release.
level_gates() {
  grep -rnP --include='*.swift' 'ProtocolLevel\(\d|[lL]evel\.number *[-+<>=!]|[sS]tatus\??\.version(\.has| *[<>=!]=? *")|"kvctl/\d' "$1" |
    grep -vP "^$1/$LEVELS:\d+: +package static let (current|previous|unstated) = " | sed "s|^$1/||" || true
}

# files_about_old_releases SOURCES: the files that mention a release, other than as the previous one.
files_about_old_releases() (
  cd "$1" || return
  grep -rliP '\b(earlier|older|old|first) releases?\b|\breleases? before \d|(?<![\d.=])0\.[1-9]\d*\.\d+(?!\.?\d)|\blegacy|\bdowngrad' . |
    cut -c 3- | grep -vxF "$VERSION" | LC_ALL=C sort || true
)

@test "no gate tests for a level other than the current and the previous one" {
  assert_equal '' "$(level_gates "$REPOSITORY/Sources")"
}

@test "only the readers of old data mention old releases" {
  diff <(awk '!/^#/ { print $1 }' "$HELPERS/data/old-data-readers.txt") <(files_about_old_releases "$REPOSITORY/Sources")
}

@test "the previous release is the second one in the changelog" {
  assert_equal "$(grep -oP '^## \K\S+' "$REPOSITORY/CHANGELOG.md" | head -n 2 | xargs)" \
    "$(grep -oP '(current|previous) = "\K[^"]+' "$REPOSITORY/Sources/$VERSION" | xargs)"
}

@test "these checks find a gate, and a fallback for an old release" {
  cd "$BATS_TEST_TMPDIR"
  mkdir -p "sources/${LEVELS%/*}"
  printf '  package static let %s\n' 'previous = ProtocolLevel(15)' 'chains = ProtocolLevel(8)' >"sources/$LEVELS"
  echo 'if peer.level.number >= 13 {' >sources/Number.swift
  echo 'if status.version.hasPrefix("0.") {' >sources/Version.swift
  echo '// An earlier release ignores the query.' >sources/Words.swift
  echo '// 0.10.0 reads only a number.' >sources/Named.swift
  echo '// The previous release needs the bit, also on 0.0.0.0 and 127.0.0.1.' >sources/Allowed.swift
  assert_equal "$LEVELS:2 Number.swift:1 Version.swift:1" "$(level_gates sources | cut -d : -f 1,2 | LC_ALL=C sort | xargs)"
  assert_equal 'Named.swift Words.swift' "$(files_about_old_releases sources | xargs)"
}
