# kvctl init, join and cert renew, on hosts whose ssh and systemctl are fakes. machines/readme has the real ones.

# shellcheck disable=SC2016,SC2154 # Backticks of Markdown; support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/kvctl
load ../helpers/lib/hosts

setup() { prepare_hosts; }

teardown() { kill_cluster; }

@test "init makes a closed cluster with three copies, which root uses on any host, and a second run changes nothing" {
  local node secret
  ends_with 0 at 1 init "${THREE[@]}" --ssh
  assert_matches '^3 hosts, 3 copies of each value, access keys required' "$output"
  secret=$(cat "$CLUSTER/node1/admin.token")
  [[ $output != *"$secret"* ]]
  # The line for curl, as it is printed.
  assert_matches '^\{"values":\[\]' "$(eval "$(grep '^  curl' <<<"$output") --silent")"
  assert_equal world "$(eval "$(grep '^  (echo' <<<"$output")" | sed -n 2p)"
  echo value >value
  at 2 put key value
  for node in 1 2 3; do
    assert_equal value "$(at "$node" cat key)"
    eventually 20 has_file "$node" key
    assert_equal 401 "$(answer "$node" key)"
    assert_equal 200 "$(answer "$node" key --user "admin:$secret")"
    assert_equal 401 "$(curl --silent --output body --write-out '%{http_code}' "http://127.0.0.$node:7777/status")"
    assert_equal '600 640 600 640' "$(cd "$CLUSTER/node$node" && stat -c %a authority.key host.pem root.token tokens | xargs)"
  done
  assert_equal value "$(printf 'AUTH %s\nGET key\n' "$secret" | nc -N 127.0.0.3 "$PORT")"
  assert_equal 403 "$(answer 1 key --header 'Kvnode-Relayed-By: node2' --header "Kvnode-Peers: $(fingerprint 1)")"
  ends_with 0 at 3 status
  run ! grep -e kvnode_ -e PRIVATE "$CLUSTER/ssh.log"
  files >before
  ends_with 0 at 1 init "${THREE[@]}" --ssh
  ends_with 0 at 2 init "${THREE[@]}" --ssh
  files | diff before -
  ends_with 1 at 1 init node1=127.0.0.1 node2=127.0.0.2 --ssh
  assert_matches 'in a cluster already, and its hosts are node1=127.0.0.1 .*kvctl host' "$stderr"
  ends_with 1 at 1 init "${THREE[@]}" --ssh --open
  ends_with 1 at 1 init "${THREE[@]}" --ssh --require-tls
  files | diff before -
  # A key that was revoked stays so.
  at 1 access-key revoke admin
  ends_with 0 at 1 init "${THREE[@]}" --ssh
  assert_equal 401 "$(answer 1 key --user "admin:$secret")"
}

@test "root's token goes only to the listed hosts, and only encrypted" {
  at 1 init node1=127.0.0.1 node2=127.0.0.2 --ssh --require-tls
  assert_equal 403 "$(answer 1 '?list' --user ":$(cat "$CLUSTER/node1/admin.token")")"
  ends_with 0 at 1 ls --node node2
  ends_with 0 at 1 ls --node 127.0.0.2
  ends_with 1 at 1 ls --node http://127.0.0.2
  # A listener that is none of the hosts.
  timeout 60 nc -N -l 127.0.0.4 "$PORT" >heard <<<$'HTTP/1.1 503 No\r\nContent-Length: 0\r\n\r' 3>&- &
  eventually 10 grep -q "0400007F:$(printf %04X "$PORT") 00000000:0000 0A" /proc/net/tcp
  run at 1 status --node 127.0.0.4
  wait $!
  grep -q '^GET /?status' heard
  run ! grep -i Authorization heard
  # The orders on the admin port have it too.
  ends_with 1 at 1 layout force --accept-loss node2 --yes
  assert_matches 'node2.* (answers|heard)' "$stderr"
}

@test "init --dry-run shows the files, writes none and sends no secret" {
  ends_with 0 at 1 init "${THREE[@]}" --ssh-user operator --dry-run --require-tls
  assert_matches $'node3.conf.d/cluster.conf:\n    \\[Peers\\]\n    node1=127.0.0.1\n' "$output"
  assert_matches $'Peers=required\n    Required=clients' "$output"
  assert_equal '' "$(files)"
  assert_equal 'authority.key= root.token= tokens=' "$(grep -E '^(authority.key|root.token|tokens)=' "$CLUSTER/ssh.input" | sort -u | xargs)"
  grep -q -- '-- operator@127.0.0.2 sudo -n kvctl join --dry-run -$' "$CLUSTER/ssh.log"
}

@test "init changes nothing if an argument is wrong, or any host is not ready for it" {
  refused 64 "'127.0.0.2': expected NAME=ADDRESS" node1=127.0.0.1 127.0.0.2
  refused 64 'expected NAME=ADDRESS' $'node1=127.0.0.1\n[Access]\nAnonymous=all'
  refused 64 'expected an address such as' node1=127.0.0.1 'node2=-oProxyCommand=x'
  refused 64 'put the pattern of --disks in quotes' node1=127.0.0.1 --disks /mnt/disk1 /mnt/disk2
  refused 64 'expected mount points' node1=127.0.0.1 --disks $'/mnt/a\nName=x'
  refused 64 'a name and an address of its own' node1=127.0.0.1 node2=127.0.0.1
  refused 64 'is not one of a and b by its name or address' a=127.0.0.1 b=127.0.0.2
  refused 64 'node9 is not one of the hosts' node1=127.0.0.1 --name node9=x.example.org
  refused 64 'expected a name such as' node1=127.0.0.1 --name 'a.example.org,IP:127.0.0.9'
  refused 1 'node1: no disk is mounted at /mnt/absent\*' "${THREE[@]}" --ssh --disks '/mnt/absent*'
  refused 1 'node3: this host is called node2, and is not node3' node1=127.0.0.1 node3=127.0.0.2 node2=127.0.0.3 --ssh
  touch "$CLUSTER/node3.off"
  refused 4 $'node3: ssh root@127.0.0.3 failed: .*No route to host\nkvctl: nothing was changed' "${THREE[@]}" --ssh
  rm "$CLUSTER/node3.off"
  # As root's forced command does on cloud images.
  for status in 0 142; do
    echo "echo Please login as the user debian.; exit $status" >"$CLUSTER/node3.forced"
    refused 1 'node3: ssh root@127.0.0.3 ended without an answer from kvctl: Please login as the user debian' "${THREE[@]}" --ssh
  done
  rm "$CLUSTER/node3.forced"
  configure 3 other '[Peers]' node3=127.0.0.3 node4=127.0.0.4
  refused 1 'node3: this host is in another cluster' "${THREE[@]}" --ssh
  configure 3 other '[Access]' Anonymous=all
  refused 1 'node3: Anonymous= would be all here, and is none in the cluster' "${THREE[@]}" --ssh
  rm "$CLUSTER/node3.conf.d/other.conf"
  echo mine >"$CLUSTER/node3/tokens"
  refused 1 'node3/tokens is there already' "${THREE[@]}" --ssh
  rm "$CLUSTER/node3/tokens"
  at 3 init node3=127.0.0.3
  refused 1 'node3: this host is in another cluster' "${THREE[@]}" --ssh
}

@test "an init that broke off leaves no host open, and the same command completes it" {
  touch "$CLUSTER/node3.broken"
  ends_with 1 at 1 init "${THREE[@]}" --ssh
  assert_matches $'node3: systemctl enable kvnode failed.*\nkvctl: correct that, and run the same command again' "$stderr"
  assert_equal '401 401' "$(answer 1 key) $(answer 2 key)"
  # As if it had ended between two files.
  rm "$CLUSTER/node3.broken" "$CLUSTER/node3.conf.d/"{access,cluster}.conf
  ends_with 0 at 1 init "${THREE[@]}" --ssh
  assert_equal 200 "$(answer 3 '?list' --user "admin:$(cat "$CLUSTER/node1/admin.token")")"
}

@test "without ssh, each host joins by its own bundle" {
  ends_with 0 at 1 init "${THREE[@]}"
  assert_equal '600 600' "$(stat -c %a node2.bundle node3.bundle | xargs)"
  ends_with 1 at 2 join node3.bundle
  assert_matches 'this host is called node2, and is not node3' "$stderr"
  head -n -2 node2.bundle >short
  ends_with 1 at 2 join short
  assert_matches 'cut off or changed' "$stderr"
  ends_with 1 at 2 join "$CLUSTER/node1/root.token"
  assert_equal "kvctl: $CLUSTER/node1/root.token: expected a bundle that kvctl wrote" "$stderr"
  KVNODE_CONFIG=$CLUSTER/node2.conf bash -c "$(snippet docs/cluster.md '**Without `--ssh`**')"
  at 3 join - <node3.bundle
  assert_equal node3.bundle "$(grep -lE '^(authority.key|root.token|tokens)=' ./*.bundle | xargs basename)"
  at 2 join node2.bundle
  mv node2.bundle old
  ends_with 0 at 1 init "${THREE[@]}"
  assert_matches 'The cluster serves.*The access key is admin' "$output"
  run ! grep -E '^(authority.key|root.token|tokens)=' node3.bundle
  [[ ! -e node2.bundle && ! -e $CLUSTER/ssh.log ]]
  ends_with 0 at 1 host add node4=127.0.0.4 --yes
  run ! grep '^authority.key=' node2.bundle
  for node in 4 2 3; do at "$node" join - <"node$node.bundle"; done
  eventually 60 at 4 ls --node node4
  at 1 host add node4=127.0.0.4 --yes
  run ! grep '^authority.key=' node4.bundle
  ends_with 1 at 2 join old
  assert_matches 'this host has a later list of hosts' "$stderr"
}

@test "init --open makes a cluster without keys, and two hosts are told what two copies mean" {
  ends_with 0 at 2 init node1=127.0.0.1 node2=127.0.0.2 --ssh --open
  assert_matches $'^2 hosts, 2 copies of each value, open to all, without TLS.\nWith two copies' "$output"
  assert_equal 200 "$(answer 1 '?list')"
  assert_equal $'cluster-id\noffer.sealed' "$(ls "$CLUSTER/node1")"
  ends_with 0 at 1 host add node3=127.0.0.3 --copies 3 --ssh --yes --no-wait
  eventually 60 curl --silent --fail "http://127.0.0.3:$PORT/?list"
  grep -qx Replicas=3 "$CLUSTER/node2.conf.d/cluster.conf"
  ends_with 1 at 1 cert renew
  assert_matches 'nothing to renew' "$stderr"
}

@test "cert renew gives serving hosts new certificates, and further names stay" {
  local before process
  at 1 init "${THREE[@]}" --ssh --name node1=127.0.0.9
  assert_matches 'IP Address:127.0.0.9' "$(shown 1)"
  [[ $(shown 2) != *127.0.0.9* ]]
  before=$(shown 3) process=$(node_pid 3)
  ends_with 0 at 2 cert renew
  assert_equal "$before" "$(shown 3)"
  ends_with 0 at 2 cert renew --ssh --name '*.s3.example.org' --name kv.example.org --days 30
  curl --silent --fail --cacert "$CLUSTER/node1/authority.pem" --resolve "kv.example.org:$PORT:127.0.0.3" \
    --user "admin:$(cat "$CLUSTER/node1/admin.token")" "https://kv.example.org:$PORT/?list"
  assert_matches 'DNS:\*.s3.example.org' "$(shown 3)"
  assert_matches 'IP Address:127.0.0.9' "$(shown 1)"
  assert_equal "$process" "$(node_pid 3)"
  run ! openssl x509 -in "$CLUSTER/node3/host.pem" -noout -checkend $((31 * 86400))
  ends_with 0 at 3 status
  files >before
  at 1 init "${THREE[@]}" --ssh
  files | diff before -
}

@test "all names of --name count, also in a file that 0.10.0 has written" {
  at 1 init node1=127.0.0.1 --name a.example.org --name b.example.org
  has_no_warnings 1
  sed -i 's/ b.example.org/\nAllowedHosts=b.example.org/' "$CLUSTER/node1.conf.d/names.conf"
  run ! has_no_warnings 1
  at 1 host catch-up
  has_no_warnings 1
  grep -x 'AllowedHosts=a.example.org b.example.org' "$CLUSTER/node1.conf.d/names.conf"
}

@test "a new authority makes a stolen host's keys worthless, also after a run that broke off" {
  at 1 init "${THREE[@]}" --ssh
  cp -a "$CLUSTER/node3" stolen
  at 2 access-key new kept --allow list --file "$CLUSTER/node2/tokens" >kept.token
  ends_with 64 at 2 cert renew --new-authority
  touch "$CLUSTER/node3.broken"
  ends_with 1 at 2 cert renew --new-authority --ssh
  rm "$CLUSTER/node3.broken"
  ends_with 0 at 1 ls
  ends_with 0 at 2 cert renew --new-authority --ssh
  for node in 1 2 3; do
    echo value | at "$node" put "key$node"
    assert_equal 401 "$(answer "$node" '?list' --user ":$(cat stolen/root.token)")"
    run ! openssl verify -CAfile "$CLUSTER/node$node/authority.pem" stolen/host.pem
  done
  assert_equal 200 "$(answer 2 '?list' --user ":$(cat kept.token)")"
}
