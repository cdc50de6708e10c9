# shellcheck shell=bash disable=SC2034
# A suite that loads this runs in the set-up that KVNODE_SETUP names. Tests/README.md describes the set-ups, and the tags `only:`.
# To be loaded last, since it replaces the functions that assume a cluster by hand.

source "$HELPERS/lib/founded.bash"

KVCTL=${KVCTL:-${KVNODE%/*}/kvctl}

# Mounting needs root, and KVNODE_TLS sets up certificates by hand.
if ((EUID != 0)) || [[ ${KVNODE_TLS-} ]]; then SETUP=${KVNODE_SETUP:-by-hand}; else SETUP=${KVNODE_SETUP:-readme}; fi
case $SETUP in
  readme) HOSTS=("${NODES[@]}") COPIES=3 ;;
  by-hand) HOSTS=("${NODES[@]}") COPIES=1 ;;
  lone) HOSTS=(1) COPIES=1 ;;
  *) echo "KVNODE_SETUP=$SETUP: expected readme, lone or by-hand" >&2 && exit 64 ;;
esac

# enter_test: for setup. Skips a test of other set-ups, and changes to the test's directory.
enter_test() {
  local - && set +T
  local tags
  # This version of bats does not tell a test its tags.
  tags=$(grep -B 1 -F -e "@test \"$BATS_TEST_DESCRIPTION\"" -e '# bats file_tags=' "$BATS_TEST_FILENAME" || true)
  if [[ $tags =~ [=,]only:([a-z-]+) ]]; then
    case ${BASH_REMATCH[1]}/$SETUP in
      "$SETUP/$SETUP" | clusters/readme | clusters/by-hand) ;;
      *) skip "it has the tag only:${BASH_REMATCH[1]}, and the set-up is $SETUP" ;;
    esac
  fi
  cd "$BATS_TEST_TMPDIR" || return
}

# prepare_cluster ACCESS: patient hosts that are not started yet, for one test or, in setup_file, for all. ACCESS is one of:
#   usual   the README's cluster asks for a key, and curl, kvctl, put, get and del show that of `main`; the others ask for none
#   closed  every set-up asks for a key. Only kvctl shows one by itself: root's, which is in the file root.token
#   mixed   the same keys, but without Anonymous=none, so that local clients that cannot show a key may do everything
#   open    the README's cluster is mixed; the others have no keys
prepare_cluster() {
  local - && set +T
  cd "${BATS_TEST_TMPDIR:-$BATS_FILE_TMPDIR}" || return
  export CLUSTER=$PWD/cluster
  require_free_ports
  case $SETUP in
    readme)
      copy_founded
      cp -p "$CLUSTER/node1/root.token" .
      ;;
    by-hand)
      found_cluster
      write_test_configurations
      ;;
    lone) write_lone_host ;;
  esac
  be_patient
  case $1/$SETUP in
    usual/readme) show_key ;;
    usual/* | open/* | */readme) ;;
    *) close_by_hand ;;
  esac
  if [[ $1 == closed ]]; then export KVNODE_TOKEN_FILE=$PWD/root.token; fi
  if [[ $1 == mixed || $1/$SETUP == open/readme ]]; then sed -i /^Anonymous=/d "$CLUSTER"/node?.conf.d/access.conf; fi
}

# A host without [Peers] that has all four addresses, so that each number means this one.
write_lone_host() {
  local node suffix
  mkdir -p "$CLUSTER/node1.conf.d"
  printf '%s\n' '[Node]' Name=node1 "DataDirectory=$CLUSTER/node1" Listen=127.0.0.{1..4}:"$PORT" AdminListen=127.0.0.1:7777 \
    >"$CLUSTER/node1.conf"
  for node in 2 3 4; do
    for suffix in conf conf.d log pid; do ln -s "node1.$suffix" "$CLUSTER/node$node.$suffix"; done
  done
}

# The keys root and main are in a file, and the hosts know each other by a secret.
close_by_hand() (
  umask 077
  head -c 32 /dev/urandom | base64 >"$CLUSTER/secret"
  "$KVCTL" access-key new root --allow all --file "$CLUSTER/tokens" >root.token
  "$KVCTL" access-key new main --allow all --file "$CLUSTER/tokens" --secret-file - <<<"$MAIN_SECRET"
  configure all access '[Access]' "Tokens=$CLUSTER/tokens" ClusterTokens=yes Anonymous=none '[Cluster]' "Secret=$CLUSTER/secret"
)

# kvctl ARGUMENT...: as root on node 1's host.
kvctl() { env -u KVNODE_TOKEN "$KVCTL" "$@" --config "$CLUSTER/node1.conf"; }

# give_key NAME PERMISSIONS: adds a key to the running cluster. Its secret is that of main, a hyphen and its name.
give_key() { KVNODE_TOKEN=$MAIN_SECRET "$KVCTL" access-key new "$1" --allow "$2" --secret-file - --node 127.0.0.1 <<<"$MAIN_SECRET-$1"; }

# start_cluster [COMMAND...]: starts each host, as an argument of the command if there is one.
start_cluster() {
  local - && set +T
  local node
  for node in "${HOSTS[@]}"; do launch_node "$node" "$@"; done
  for node in "${HOSTS[@]}"; do await_node "$node"; done
  await_cluster
}

# await_cluster: until every host has heard of all disks, and knows that its keys are current.
await_cluster() {
  local node
  if [[ $SETUP != readme ]]; then return; fi
  for node in "${HOSTS[@]}"; do eventually 60 ask_as_main "$node" '?list&limit=1' --output /dev/null; done
}

# ask_as_main N TARGET CURL-ARGUMENT...
ask_as_main() { curl --silent --fail --max-time 200 --user "main:$MAIN_SECRET" "${@:3}" "$(url "$1" "$2")"; }

# on_all_copies COMMAND...: a check of files. With one copy it must hold at once; of three, the last may follow after the answer.
on_all_copies() { if ((COPIES == 1)); then "$@"; else eventually 60 "$@"; fi; }

# host_of DISK|FILE: the number of the host with that disk, such as node2/1, or with that file of a store.
host_of() { grep -oP '(^|/)node\K\d(?=/|$)' <<<"${1#"$CLUSTER"}"; }

# start_writer NAME COMMAND...: repeats it in the new directory writerNAME, until stop_writers or for five minutes. `turn` counts.
start_writer() {
  (
    mkdir "writer$1" && cd "writer$1" || exit
    for ((turn = 1, end = SECONDS + 300; SECONDS < end; turn++)); do
      "${@:2}"
      if [[ -e ../enough ]]; then break; fi
    done
  ) 3>&- &
  writers+=($!)
}

stop_writers() {
  touch enough
  wait "${writers[@]}"
}

# fail_disk_of KEY: the file system with one of its copies fails for good. Returns once the status says so.
fail_disk_of() {
  local disk
  disk=$(kvctl where "$1" | grep -m 1 -oP '^disk +\S+ \(ok\): \K[^,]+')
  "$HELPERS/fakes/cut_disk.py" "$disk"
  eventually 60 is_out_of_service "$disk"
}

is_out_of_service() { [[ $(kvctl status 2>&1) == *"out of service: $1"* ]]; }

# value_files KEY NAME: like value_file, for each copy.
value_files() { value_file "$@"; }

# has_all_copies KEY NAME FILE: each copy has these bytes.
has_all_copies() {
  local copy copies
  mapfile -t copies < <(value_files "$1" "$2")
  ((${#copies[@]} == COPIES)) || return
  for copy in "${copies[@]}"; do cmp --silent "$copy" "$3" || return; done
}

if [[ $SETUP == lone ]]; then
  owner_of() { echo 1; }

  key_owned_by() { echo "$2$1"; }

  stores() { echo "$CLUSTER/node1"; }
elif [[ $SETUP == readme ]]; then
  # These ask node 1, which must run. A key's owner is the first of its three.

  # disks_of KEY: a line for each, such as node2/1.
  disks_of() { ask_as_main 1 "$(jq -rn --arg key "$1" '$key | @uri')?owners" | jq -r '.disks[]'; }

  owner_of() { host_of "$(disks_of "$1" | sed -n 1p)"; }

  # Node 1 has no copy of another host's key, so that it must relay.
  key_owned_by() {
    local first
    for ((first = 1; first < 1000; first += 20)); do
      ask_as_main 1 "$2[$first-$((first + 19))]?owners" | jq -ers --arg host "node$1" --arg prefix "$2" --argjson first "$first" '
        map(.owners | .[0] == $host and (.[1:] | index("node1") | not)) | index(true) // empty | "\($prefix)\(. + $first)"' |
        grep . && return
    done
    return 1
  }

  value_files() {
    local disk sum
    sum=$(md5sum <<<"$1")
    for disk in $(disks_of "$1"); do echo "$CLUSTER/mnt/${disk/\///disk}/kvnode/values/${sum:0:2}/$2"; done
  }

  value_file() { value_files "$@" | sed -n 1p; }

  stores() { compgen -G "$CLUSTER/mnt/node$1/disk?/kvnode" && compgen -G "$CLUSTER/data$1"; }
fi
