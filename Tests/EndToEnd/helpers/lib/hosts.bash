# shellcheck shell=bash
# Four hosts as the packages leave them, on the loopback addresses, for the commands that set clusters up. $CLUSTER/nodeN.conf,
# nodeN.conf.d and nodeN stand for /etc/kvnode.conf, /etc/kvnode.conf.d and /etc/kvnode. To be loaded after support and kvctl.

# shellcheck disable=SC2034 # For the suites.
THREE=(node1=127.0.0.1 node2=127.0.0.2 node3=127.0.0.3)

prepare_hosts() {
  local node
  unset KVNODE_TOKEN KVNODE_TOKEN_FILE KVNODE_CA SUDO_UID
  cd "$BATS_TEST_TMPDIR" || return
  export KVNODE CLUSTER=$BATS_TEST_TMPDIR/cluster PATH=$HELPERS/fakes/hosts:${KVCTL%/*}:$PATH
  require_free_ports
  for node in "${NODES[@]}"; do install_host "$node"; done
}

# install_host N: also in the place of one that was there.
install_host() {
  if [[ -e $CLUSTER/node$1.pid ]]; then kill_node "$1"; fi
  rm -rf "$CLUSTER/node$1" "$CLUSTER/node$1".* "$CLUSTER/data$1"
  mkdir -p "$CLUSTER/node$1" "$CLUSTER/node$1.conf.d" "$CLUSTER/data$1"
  chmod 750 "$CLUSTER/node$1"
  printf '%s\n' '[Node]' "Name=node$1" "Listen=127.0.0.$1:$PORT" "AdminListen=127.0.0.$1:7777" "DataDirectory=$CLUSTER/data$1" \
    '[Limits]' ConnectTimeout=30s >"$CLUSTER/node$1.conf"
}

# at N ARGUMENT...: kvctl, as root runs it on that host.
at() { KVNODE_CONFIG=$CLUSTER/node$1.conf "$KVCTL" "${@:2}"; }

# What is in the hosts' /etc.
files() { find "$CLUSTER"/node? "$CLUSTER"/node?.conf.d -type f -exec sha256sum {} + | sort -k 2; }

# answer N PATH CURL-ARGUMENT...: the status with which that host answers a request in clear text.
answer() { curl --silent --max-time 60 --output body --write-out '%{http_code}' "http://127.0.0.$1:$PORT/$2" "${@:3}"; }

# has_file N KEY: whether that host has a copy.
has_file() { compgen -G "$CLUSTER/data$1/values/*/$2" >/dev/null; }

# shown N [NAME]: the serial number and the names of the certificate that the host shows a client which asks for that name.
shown() {
  openssl s_client -connect "127.0.0.$1:$PORT" ${2:+-servername "$2"} </dev/null 2>/dev/null | openssl x509 -noout -serial -ext subjectAltName
}

# refused STATUS REGEX ARGUMENT...: init on node1 says so, and changes nothing.
refused() {
  local before
  before=$(files)
  ends_with "$1" at 1 init "${@:3}"
  # shellcheck disable=SC2154 # bats sets it.
  assert_matches "$2" "$stderr"
  assert_equal "$before" "$(files)"
}

# switch_off N, switch_on N: the whole machine.
switch_off() { kill_node "$1" && touch "$CLUSTER/node$1.off"; }

switch_on() { rm "$CLUSTER/node$1.off" && KVNODE_CONFIG=$CLUSTER/node$1.conf systemctl restart; }

# make_public_certificate DIRECTORY NAMES [DAYS]: as certbot leaves it, from the authority public.pem.
make_public_certificate() {
  local new=(openssl req -x509 -noenc -newkey rsa:2048)
  if [[ ! -e public.pem ]]; then "${new[@]}" -subj /CN=Public -keyout public.key -out public.pem 2>/dev/null; fi
  mkdir -p "$1"
  "${new[@]}" -subj /CN=site -days "${3:-90}" -CA public.pem -CAkey public.key -keyout "$1/privkey.pem" -out "$1/fullchain.pem" \
    -addext basicConstraints=CA:FALSE -addext extendedKeyUsage=serverAuth -addext "subjectAltName=$2" 2>/dev/null
}

# advice N [LAUNCHER...]: the first command that kvctl status prints on a terminal of that host, after the hosts on which to run it.
# Fails if there is none.
advice() {
  KVNODE_CONFIG=$CLUSTER/node$1.conf script --quiet --command "stty cols 80; ${*:2} $KVCTL status" /dev/null | tr -d '\r' | awk '
    /^    [a-z]/ && place { sub(/^ +/, ""); print place ": " $0; found = 1; exit }
    { place = "" }
    /^  On .*, run as root:$/ { place = substr($0, 6, length($0) - 19) }
    /^  Run:$/ { place = "here" }
    END { exit !found }'
}

advises() { [[ $(advice "$1") == "$2" ]]; }

# follow_advice N EXPECTED: waits until the status on that host gives this advice. Then types the printed command on each host that it
# names, on a terminal, and answers yes.
follow_advice() {
  local printed host hosts
  eventually 60 advises "$1" "$2" || { advice "$1" >&2; return 1; }
  printed=$(advice "$1")
  case ${printed%%: *} in
    'any host') hosts=node$1 ;;
    'every host') hosts=$(grep -o '^node[0-9]' "$CLUSTER/node$1.conf.d/cluster.conf") ;;
    *) hosts=$(grep -o 'node[0-9]' <<<"${printed%%: *}") ;;
  esac
  for host in $hosts; do typed_on_terminal "${host#node}" "${printed#*: }" <<<y; done
}

# typed_on_terminal N COMMAND-LINE. Ctrl-C works there, although a test in the background ignores it.
typed_on_terminal() { KVNODE_CONFIG=$CLUSTER/node$1.conf env --default-signal=INT script --quiet --return --command "$2" /dev/null; }

# has_clean_status N: the status has neither a problem nor a note.
has_clean_status() { at "$1" status --json | jq -e '.problems == [] and .notes == null' >/dev/null; }

# has_no_warnings N...: those nodes find nothing to warn of in their files.
has_no_warnings() {
  local node
  for node; do assert_equal '' "$("$KVNODE" --config "$CLUSTER/node$node.conf" --check-config --quiet 2>&1)"; done
}
