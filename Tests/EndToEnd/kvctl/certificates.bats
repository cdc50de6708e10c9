# The certificates of a cluster from kvctl init over the years, and those for its clients. ssh and systemctl are fakes.

# shellcheck disable=SC2016,SC2154 # Backticks of Markdown; support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/kvctl
load ../helpers/lib/hosts
load ../helpers/lib/clocks

setup() { prepare_hosts; }

teardown() { kill_cluster; }

# in_days DAYS COMMAND...: the command, and the nodes that it starts, have clocks that are so far ahead.
in_days() {
  if [[ ! -e clock.so ]]; then build_clock; fi
  echo $(($1 * 86400)) >clock
  LD_PRELOAD=$PWD/clock.so CLOCK_FILE=$PWD/clock "${@:2}"
}

# run_unit N UNIT KEY: what that unit of the package has kvctl do.
run_unit() {
  local words
  read -ra words < <(grep -oP "^$3=.*/usr/bin/kvctl \\K[a-z -]+" "$REPOSITORY/systemd/$2")
  at "$1" "${words[@]}"
}

start_host() { KVNODE_CONFIG=$CLUSTER/node$1.conf systemctl restart; }

# by_name N NAME CURL-ARGUMENT...: the value of `key`, from that host under that name.
by_name() {
  curl --silent --fail --max-time 60 --resolve "$2:$PORT:127.0.0.$1" --user "admin:$(cat "$CLUSTER/node1/admin.token")" "${@:3}" \
    "https://$2:$PORT/key"
}

@test "three years on, hosts that were off renew their certificates at the start, with the same names" {
  local node names
  at 1 init node1=127.0.0.1 node2=127.0.0.2 --ssh --name kv.example.org
  echo value | at 1 put key
  names=$(shown 2 | tail -n 1)
  files >before
  in_days 400 run_unit 2 kvnode-upkeep.service ExecStart
  files | diff before -
  for node in 1 2; do in_days 1100 start_host "$node"; done
  ends_with 4 in_days 1100 at 1 status
  assert_matches 'node2 .*certificate has expired' "$output"
  in_days 1100 on_terminal "$KVCTL" status --config "$CLUSTER/node1.conf"
  assert_matches '^node1 and node2 have problems with their certificates' "$output"
  for node in 1 2; do
    in_days 1100 run_unit "$node" kvnode.service ExecStartPre
    in_days 1100 start_host "$node"
  done
  assert_equal "$names" "$(shown 2 | tail -n 1)"
  eventually 60 in_days 1100 at 2 cat key
  eventually 60 in_days 1100 at 1 status
}

has_other_certificate() { [[ $(shown "$1") != "$2" ]]; }

# bats test_tags=slow
@test "the timer renews while the hosts serve, undoes what a wrong clock did, and the authority's end is told a year ahead" {
  local node before
  in_days 0 at 1 init node1=127.0.0.1 node2=127.0.0.2 --ssh
  echo value | at 1 put key
  # A clock that is beyond the authority's time replaces nothing.
  files >before
  ends_with 1 in_days 4000 run_unit 1 kvnode-upkeep.service ExecStart
  assert_matches 'the authority is not valid at .*correct the clock' "$stderr"
  ends_with 1 in_days -10 run_unit 1 kvnode-upkeep.service ExecStart
  files | diff before -
  in_days 2000 run_unit 1 kvnode-upkeep.service ExecStart
  in_days 0 run_unit 1 kvnode-upkeep.service ExecStart
  openssl verify -CAfile "$CLUSTER/node1/authority.pem" "$CLUSTER/node1/host.pem"
  for days in 420 1100 3300; do
    for node in 1 2; do
      before=$(shown "$node")
      in_days "$days" run_unit "$node" kvnode-upkeep.service ExecStart
      eventually 60 has_other_certificate "$node" "$before"
    done
    eventually 60 in_days "$days" at 2 cat key
  done
  ends_with 1 in_days 3300 at 1 status
  assert_matches 'node2: the authority expires in 3(49|50) days' "$output"
  curl --silent --user ":$(cat "$CLUSTER/node1/root.token")" http://127.0.0.1:7777/metrics | grep '^kvnode_authority_expiry_seconds '
  in_days 3300 at 1 cert renew --ssh --new-authority
  eventually 60 in_days 3300 at 1 status
}

@test "clients get a public certificate by its names, also those at which the hosts reach each other, and no host loses its own" {
  local node
  # The second host is listed by a name.
  sed -i 's/^Listen=.*/Listen=127.0.0.2:7776\nListen=127.0.0.1:7700/' "$CLUSTER/node2.conf"
  at 1 init node1=127.0.0.1 node2=localhost:7700
  at 2 join node2.bundle
  at 1 init node1=127.0.0.1 node2=localhost:7700
  echo value | at 1 put key
  make_public_certificate live 'DNS:*.example.org,DNS:localhost'
  make_public_certificate other DNS:other.example 5
  ends_with 1 at 1 cert add live/fullchain.pem other/privkey.pem
  assert_matches 'the key does not belong to the first certificate' "$stderr"
  ends_with 1 at 1 cert add live/fullchain.pem
  ends_with 1 at 1 cert add live/privkey.pem
  ends_with 64 at 1 cert add
  # Each host has its own certbot, and no ssh.
  RENEWED_LINEAGE=$PWD/live at 1 cert add
  at 2 cert add other/fullchain.pem other/privkey.pem
  for node in 1 2; do at "$node" host catch-up; done
  cmp "$CLUSTER"/node[12]/sites.pem
  for node in 1 2; do
    start_host "$node"
    assert_equal 640 "$(stat -c %a "$CLUSTER/node$node/sites.pem")"
  done
  for node in 1 2; do
    eventually 60 by_name "$node" s3.example.org --cacert public.pem
    by_name "$node" other.example --cacert public.pem --tls-max 1.2
    by_name "$node" "node$node" --cacert "$CLUSTER/node1/authority.pem"
  done
  echo other | at 1 put key
  # A certificate that is valid for five days is not near its end yet.
  eventually 60 at 1 status
  # The node offers the keys only sealed.
  assert_equal 200 "$(answer 1 '?bundle' --user "admin:$(cat "$CLUSTER/node1/admin.token")")"
  run ! grep -aq -e sites.pem -e PRIVATE body
  ends_with 1 at 1 cert remove absent.example
  at 1 cert remove other.example
  at 2 host catch-up
  at 1 host catch-up
  run ! by_name 2 other.example --cacert public.pem
  eventually 60 at 1 status
}

# hook DIRECTORY NAMES: certbot has renewed a certificate.
hook() {
  make_public_certificate "$1" "DNS:${2// /,DNS:}"
  RENEWED_LINEAGE=$PWD/$1 RENEWED_DOMAINS=$2 at 1 cert add
}

public_names() { at 1 cert list --json | jq -r '[.certificates[] | select(.kind == "public").names | join(" ")] | sort | join("; ")'; }

@test "certbot's hook renews only the certificates that were added, and one that shares a name replaces no other" {
  local before
  at 1 init node1=127.0.0.1
  echo value | at 1 put key
  make_public_certificate cluster DNS:example.org,DNS:s3.example.org
  RENEWED_LINEAGE=$PWD/cluster at 1 cert add
  files >before
  hook web 'example.org www.example.org'
  hook mail mail.example.org
  hook wider 'example.org s3.example.org shop.example.org'
  files | diff before -
  before=$(shown 1 s3.example.org)
  hook cluster 'example.org s3.example.org'
  [[ $(shown 1 s3.example.org) != "$before" ]]
  RENEWED_LINEAGE=$PWD/web at 1 cert add
  by_name 1 s3.example.org --cacert public.pem
  assert_equal 'example.org s3.example.org; example.org www.example.org' "$(public_names)"
  assert_matches $'^KIND .*\nauthority .*\nhost .* localhost.*\npublic ' "$(at 1 cert list)"
  ends_with 1 at 1 cert remove example.org
  assert_matches 'there are several certificates' "$stderr"
  at 1 cert remove example.org www.example.org
  assert_equal 'example.org s3.example.org' "$(public_names)"
}

@test "a reload refuses a certificate that the other hosts would refuse" {
  at 1 init node1=127.0.0.1 node2=127.0.0.2 --ssh
  make_public_certificate live IP:127.0.0.2
  chmod 640 live/privkey.pem
  configure 2 tls '[TLS]' "Certificate=$PWD/live/fullchain.pem" "PrivateKey=$PWD/live/privkey.pem"
  ends_with 78 "$KVNODE" --config "$CLUSTER/node2.conf" --check-config
  assert_matches 'the other hosts would refuse the certificate .*kvctl cert add' "$stderr"
  kill -HUP "$(node_pid 2)"
  eventually 60 log_has 2 'the new configuration is refused'
  start_host 1
  echo value >value
  eventually 60 at 1 put key value
}

# bats test_tags=slow
@test "a host that is down is named, fetches what it missed, and is put back after a new authority" {
  at 1 init "${THREE[@]}" --ssh
  echo value | at 1 put key
  make_public_certificate live DNS:s3.example.org
  # Only ssh fails.
  touch "$CLUSTER/node3.off"
  ends_with 4 at 1 cert renew --ssh
  switch_off 3
  ends_with 0 at 1 cert renew --ssh --name kv.example.org
  assert_matches 'node3 is down: it catches up by itself' "$output"
  ends_with 0 at 2 cert add live/fullchain.pem live/privkey.pem --ssh
  switch_on 3
  at 3 host catch-up
  eventually 60 by_name 3 s3.example.org --cacert public.pem
  by_name 3 kv.example.org --cacert "$CLUSTER/node1/authority.pem"
  files >before
  assert_equal '' "$(at 3 host catch-up)"
  files | diff before -
  switch_off 3
  switch_off 2
  ends_with 4 at 1 cert renew --ssh --new-authority
  assert_matches 'needs most of the 3 hosts' "$stderr"
  ends_with 4 at 1 host catch-up
  switch_on 2
  ends_with 0 at 1 cert renew --ssh --new-authority
  assert_matches 'node3 is down, and is shut out' "$output"
  switch_on 3
  ends_with 4 at 3 host catch-up
  at 1 host replace node3 --ssh --yes
  cmp "$CLUSTER"/node[13]/root.token
  ends_with 0 at 3 status
}
