# shellcheck shell=bash
# The programs that the tests need, and how test.sh gets them. To be sourced in the top directory, after scripts/packages.bash.

# What any test may use.
readonly TEST_PACKAGES=(
  attr awscli bats curl e2fsprogs git iproute2 jq mount netcat-openbsd netcat-traditional nftables procps python3 python3-boto3
  python3-pip python3-requests rclone rsync shellcheck socat strace util-linux wget xxd xxhash zstd
)
readonly TEST_DAEMONS=(haproxy nginx)
# What checking the package and booting machines needs.
readonly MACHINE_PACKAGES=(apt-utils gnupg lintian man-db mmdebstrap openssh-client systemd-container)

# What only a test with the tag needs:PROGRAM may use: programs with their packages, those whose packages start a daemon, and
# clients that Debian does not have.
declare -rA PACKAGES_OF=(
  [chromium]='chromium chromium-driver python3-selenium' [duplicity]=duplicity [fish]=fish
  [go]='golang-go golang-github-minio-minio-go-v7-dev' [ncat]=ncat [restic]=restic [s3cmd]=s3cmd [s3fs]=s3fs [skopeo]=skopeo
  [testssl]=testssl.sh [xfsprogs]=xfsprogs [zsh]=zsh
)
declare -rA DAEMON_OF=([docker-registry]=docker-registry [prometheus]=prometheus [promtool]=prometheus [varnishd]=varnish)
readonly FETCHED_CLIENTS=(awscli awscrt axe duckdb garage minio polars s5cmd seaweedfs tus-js-client)

# The smoke tests build no package, boot no machine and start no proxy.
install_smoke_packages() { require_packages "${BUILD_PACKAGES[@]}" "${TEST_PACKAGES[@]}"; }

install_common_packages() {
  require_packages "${BUILD_PACKAGES[@]}" "${PACKAGE_BUILD_PACKAGES[@]}" "${TEST_PACKAGES[@]}" "${MACHINE_PACKAGES[@]}"
  require_packages_unstarted "${TEST_DAEMONS[@]}"
}

# install_needed_packages PROGRAM...
install_needed_packages() {
  local program packages=() daemons=()
  for program in "$@"; do
    if [[ -v PACKAGES_OF[$program] ]]; then
      read -ra packages <<<"${packages[*]} ${PACKAGES_OF[$program]}"
    elif [[ -v DAEMON_OF[$program] ]]; then
      daemons+=("${DAEMON_OF[$program]}")
    elif ! is_among "$program" "${FETCHED_CLIENTS[@]}"; then
      echo "a test has the tag needs:$program: add that program to ${BASH_SOURCE[0]}" >&2
      return 1
    fi
  done
  require_packages "${packages[@]}"
  require_packages_unstarted "${daemons[@]}"
}

# fetch_clients LOG-DIRECTORY PROGRAM...: a test whose client cannot be fetched is skipped.
fetch_clients() {
  local client lib=Tests/EndToEnd/helpers/lib clients=(mc ${S3TESTS:+s3-tests})
  for client in "${@:2}"; do
    if [[ $client == axe ]]; then
      $lib/fetch-axe >"$1/axe.log" 2>&1 || true
    elif is_among "$client" "${FETCHED_CLIENTS[@]}"; then
      clients+=("$client")
    fi
  done
  for client in "${clients[@]}"; do $lib/fetch-client "$client" >"$1/$client.log" 2>&1 || true; done
}

# prefer_fast_jq LOG-DIRECTORY: puts a newer jq on PATH if one can be fetched. Debian's only takes longer.
prefer_fast_jq() {
  local jq
  if jq=$(Tests/EndToEnd/helpers/lib/fetch-client jq 2>"$1/jq.log"); then PATH=${jq%/*}:$PATH; fi
}

# hide_other_programs DIRECTORY PROGRAM...: makes the programs of Debian that no chosen test names fail. A test that lacks its tag
# would otherwise pass on a machine that has the program, and be skipped or fail on a new one.
hide_other_programs() {
  local program
  mkdir "$1"
  for program in "${!PACKAGES_OF[@]}" "${!DAEMON_OF[@]}"; do
    if is_among "$program" "${@:2}"; then continue; fi
    printf '#!/bin/sh\necho "a test that runs %s must have the tag needs:%s" >&2\nexit 127\n' "$program" "$program" >"$1/$program"
    chmod +x "$1/$program"
  done
  PATH=$1:$PATH
}

# is_among WORD WORD...
is_among() { [[ " ${*:2} " == *" $1 "* ]]; }
