# The network of the README's cluster is cut or loses packets. The other copies serve meanwhile, no host serves a stale value, and
# the copies are complete again afterwards.
#
# Hosts and clients are in one network namespace of their own. All connect from the same address, so the filters know host N by
# its group, 770N.

# bats file_tags=only:readme

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/setups

setup() {
  local node
  enter_test
  prepare_cluster usual
  configure all 00-patience '[Limits]' ConnectTimeout=5s HeaderTimeout=60s
  network=kvn$$
  /usr/bin/python3 "$HELPERS/lib/guardian.py" $$ "$PWD" "$PWD/guarded" "$network" 3>&- </dev/null &
  guardian=$!
  eventually 10 test -e guarded
  ip netns add "$network"
  # With packets of 64 KiB, few would be lost.
  ip -n "$network" link set lo mtu 1500 gso_max_segs 1 up
  # Only now, since the cluster is founded outside.
  curl() { inside curl "$@"; }
  nc() { inside nc "$@"; }
  for node in "${HOSTS[@]}"; do
    launch_node "$node" nsenter --net="/run/netns/$network" setpriv --regid "770$node" --keep-groups --pdeathsig keep
  done
  for node in "${HOSTS[@]}"; do await_node "$node"; done
  await_cluster
  key=$(key_owned_by 2 key)
  store 1 300000
  on_all_copies has_all_copies "$key" "$key" value
}

teardown() {
  remove_cluster
  if [[ -z ${guardian-} ]]; then return; fi
  kill "$guardian"
  wait "$guardian" || true
}

inside() { nsenter --net="/run/netns/$network" "$@"; }

# ask N KEY CURL-ARGUMENT...
ask() { curl --silent --show-error --fail --max-time 200 "${@:3}" "$(url "$1" "$2")"; }

# store N BYTES: replaces the value through node N.
store() {
  random_file value "$2"
  ask "$1" "$key" --upload-file value
}

gives_value() { ask "$1" "$key" | cmp - value; }

# lose MATCH...: drops these packets on arrival, so that the sender gets no error.
lose() {
  inside nft -f - <<RULES
table inet fault {
  chain out {
    type filter hook output priority 0
    $(printf '%s meta mark set 1\n' "$@")
  }
  chain in { type filter hook input priority 0; meta mark 1 counter drop; }
}
RULES
}

# cut_off N: from its peers, and not from clients.
cut_off() { lose "meta skgid 770$1 tcp dport $PORT" "meta skgid 7701-7704 ip daddr 127.0.0.$1 tcp dport $PORT"; }

mend() {
  assert_matches 'counter packets [1-9]' "$(inside nft list table inet fault)"
  inside nft delete table inet fault
}

recovers() {
  local node
  on_all_copies has_all_copies "$key" "$key" value
  for node in "${HOSTS[@]}"; do eventually 60 gives_value "$node"; done
  eventually 60 inside env -u KVNODE_TOKEN "$KVCTL" status --config "$CLUSTER/node1.conf"
}

@test "a host is cut off from its peers: they go on, it serves no stale value, and it catches up afterwards" {
  local node
  cut_off 2
  for node in 1 3 4; do
    gives_value $node
    store $node 100
    gives_value 1
    store $node 3000000
  done
  assert_equal 503 "$(curl --silent --max-time 200 --output answer --write-out '%{http_code}' "$(url 2 "$key")")"
  mend
  recovers
}

# bats test_tags=slow
@test "the first owner is cut off in the midst of a PUT: the answer is true, and the next PUT works" {
  local stored=value
  configure all limits '[Limits]' IdleTimeout=15s
  for node in "${HOSTS[@]}"; do reload_and_wait "$node"; done
  random_file new 30000000
  { head -c 4000000 new && eventually 60 test -e go-on && tail -c +4000001 new; } 3>&- |
    curl --silent --max-time 200 --output answer --write-out '%{http_code}' --upload-file - "$(url 1 "$key")" >code 3>&- &
  putter=$!
  eventually 30 has_staged 2 1000000
  cut_off 2
  touch go-on
  wait $putter
  assert_matches '^(204|50[234])$' "$(cat code)"
  if [[ $(cat code) == 204 ]]; then stored=new; fi
  ask 1 "$key" | cmp - $stored
  store 1 3000000
  mend
  recovers
  for node in "${HOSTS[@]}"; do eventually 60 staging_is_empty "$node"; done
}

round_trip() {
  random_file "value$1" 300000
  ask $(($1 % 4 + 1)) "lossy$1" --upload-file "value$1" || return 0
  touch "stored$1"
  ask $((($1 + 1) % 4 + 1)) "lossy$1" --output "got$1" || return 0
  if cmp "got$1" "value$1"; then touch "right$1"; else touch "wrong$1"; fi
}

@test "every seventh packet of the hosts is lost: every answer is right or an error, and all copies are there afterwards" {
  local trips=() number
  lose 'meta skgid 7701-7704 numgen random mod 7 == 0'
  for number in {1..12}; do
    round_trip "$number" 3>&- &
    trips+=($!)
  done
  wait "${trips[@]}"
  assert_equal '' "$(compgen -G 'wrong*')"
  # Loss is a nuisance, no outage.
  (($(compgen -G 'right*' | wc -l) >= 8))
  mend
  for number in {1..12}; do
    if [[ -e stored$number ]]; then on_all_copies has_all_copies "lossy$number" "lossy$number" "value$number"; fi
  done
  recovers
}
