# What the documents tell administrators to type, on the README's cluster and judged by its effect. machines/readme has what needs
# systemd, and docs/guide-admin and machines/guide what is only for a cluster by hand.

# bats file_tags=only:readme

# shellcheck disable=SC2016,SC2154 # Backticks of Markdown; support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/parts
load ../helpers/lib/setups

setup() {
  enter_test
  prepare_cluster closed
  unset KVNODE_TOKEN_FILE
  export KVNODE_CONFIG=$CLUSTER/node1.conf PATH=${KVCTL%/*}:$PATH HOME=$PWD
  export AWS_EC2_METADATA_DISABLED=true
  start_cluster
  seq 30000 >value
}

teardown() {
  if [[ ${prometheus-} ]]; then kill "$prometheus"; fi
  if [[ -e $CLUSTER/node5.pid ]]; then kill_node 5; fi
  remove_cluster
}

# typed HOST PAGE WORDS: like example, with that host's directories. ssh and scp lead to those of the other hosts.
typed() {
  local commands
  commands=$(documented commands "$2" "$3" |
    sed "s|/mnt/disk|$CLUSTER/mnt/$1/disk|g; s|/srv/|$PWD/|g; /^printf/s|/etc/kvnode|$CLUSTER/$1|")
  KVNODE=$KVNODE HELPERS=$HELPERS KVNODE_CONFIG=$CLUSTER/$1.conf with_names bash -euo pipefail -c "$OTHER_HOSTS$commands" >printed
  cat printed
}

readonly OTHER_HOSTS='
  scp() { local target=${2#root@}; cp "$1" "$CLUSTER/${target/:\/etc\/kvnode}"; }
  ssh() (
    host=$CLUSTER/${1#root@}
    sed "s|/etc/kvnode|$host|" | KVNODE_CONFIG=$host.conf eval "${2//\/etc\/kvnode/$host}"
  )
  systemctl() { [[ $* == "reload kvnode" ]] && "$HELPERS/fakes/hosts/systemctl" reload-or-restart; }
'

# as NAME TARGET CURL-ARGUMENT...: the status of a request to node 3 with the key in NAME.token.
as() { http --user "$1:$(cat "$1.token")" "${@:3}" "$(url 3 "$2")"; }

store_many() {
  mkdir many
  split --number 60 value many/
  kvctl put -r many many
  kvctl_of_root status --wait
}

has_many() { (($(find_values -name 'many%2F*' -size +0 | wc -l) == 180)); }

# assert_all_copies: three of each value of store_many.
assert_all_copies() {
  kvctl_of_root status --wait
  eventually 60 has_many
  rm -rf back
  kvctl get -r many back
  diff --recursive many back
}

has_disks() { (($(kvctl disk list | grep -cE '^node[1-5]/[1-9] +ok ') == $1)); }

# values_on DISK: of node 1.
values_on() { find "$CLUSTER/mnt/node1/$1/kvnode/values" -name 'many%2F*' -size +0; }

@test "the set-up has three copies on eight disks, keys in the cluster, and serves no stranger" {
  assert_equal 8 "$(kvctl disk list | grep -cE '^node[1-4]/[12] +ok ')"
  assert_equal 'admin main' "$(kvctl access-key list | awk '$2 == "cluster" { print $1 }' | sort | xargs)"
  kvctl put key value
  on_all_copies has_all_copies key key value
  assert_equal 401 "$(http "$(url 2 key)")"
  assert_equal 403 "$(http -H 'Kvnode-Relayed-By: node2' -H "Kvnode-Peers: $(fingerprint 1)" "$(url 1 key)")"
  assert_matches 'certificate|encrypt|TLS' "$(cat body)"
}

@test "access.md and s3.md: a key opens what it names, until it is revoked" {
  kvctl put backup/a value
  example docs/access.md 'Run these on any host'
  assert_equal '401 200 403' "$(as app photos/cat) $(as monitor '?status') $(as monitor backup/a)"
  example docs/access.md 'To save these settings'
  assert_equal photos "$("$HELPERS/clients/try-settings" rclone gallery.conf)"
  echo wJalrXUtnFEMI/K7MDENG | tee old.secret >AKIAIOSFODNN7.token
  example docs/access.md 'Clients that cannot be changed'
  example docs/s3.md '## Who may do what' >backup.token
  for name in AKIAIOSFODNN7 backup; do
    assert_equal '403 200' "$(as "$name" other) $(as "$name" backup/a --aws-sigv4 aws:amz:us-east-1:s3)"
    cmp body value
  done
}

@test "access.md and network.md: clients show their keys, also over TLS, and that of restic destroys nothing" {
  mkdir ca
  cp -p "$CLUSTER/node1/admin.token" .
  cp "$CLUSTER/node1/authority.pem" ca
  tee cat.jpg <value >a
  kvctl put mykey value
  example docs/access.md '`--prefix` confines'
  example docs/access.md '`--allow` takes' >restic.token
  assert_equal '201 412 403' "$(as restic restic/a -T a) $(as restic restic/a -T a) $(as restic restic/a -X DELETE)"
  assert_equal '201 204' "$(as restic restic/locks/a -T a) $(as restic restic/locks/a -X DELETE)"
  kvctl rule set backup/ --keep 1d --yes
  unset KVNODE_CONFIG
  example docs/access.md 'For S3 clients'
  example docs/access.md '`kvctl` reads the secret'
  cmp value copy.jpg
  example docs/access.md 'With `nc`, a line'
  assert_equal 3 "$(kvctl versions backup/a | grep -c " $(wc -c <a) ")"
  KVNODE_TOKEN_FILE=admin.token example docs/network.md 'Clients need' >fetched
  cat value value value | cmp - fetched
}

# by_certificate N [KEY]: the status of a GET through that node with the certificate of backup.
by_certificate() { http --cacert ca/authority.pem --cert ca/backup.pem --key ca/backup.key "https://127.0.0.$1:$PORT/${2:-backup/a}"; }

@test "access.md: a client certificate has the permissions of its key, until that is revoked" {
  kvctl put backup/a value
  example docs/access.md '`--prefix` confines'
  typed node1 docs/access.md '## Client certificates'
  cp "$CLUSTER/node1/authority.pem" ca
  example docs/access.md 'The client then needs' >fetched
  cmp value fetched
  assert_equal '200 403' "$(by_certificate 3) $(by_certificate 3 other)"
  # The hosts still accept each other's certificates.
  kvctl put key value
  on_all_copies has_all_copies key key value
  kvctl access-key revoke backup
  assert_equal '401 401' "$(by_certificate 1) $(by_certificate 3)"
}

# scraped QUERY: the hosts for which Prometheus has such a series.
scraped() {
  curl --silent --fail --get --data-urlencode "query=$1" http://127.0.0.5:9090/api/v1/query |
    jq -r '[.data.result[].metric.instance] | unique | join(" ")'
}

has_scraped() { [[ $(scraped "$1") == 'node1:7777 node2:7777' ]]; }

# bats test_tags=needs:prometheus
@test "monitoring.md: Prometheus scrapes the hosts with its key" {
  command -v prometheus >/dev/null || skip "Prometheus is not installed"
  example docs/monitoring.md '## Prometheus'
  { echo 'global: {scrape_interval: 1s}' && snippet docs/monitoring.md 'Add this job'; } >prometheus.yml
  # Not by with_names, whose subshell would get the signal.
  setpriv --pdeathsig KILL unshare --mount sh -c 'mount --bind "$0" /etc/hosts && exec "$@"' "$HELPERS/data/documented-hosts" \
    prometheus --config.file=prometheus.yml --storage.tsdb.path=series --web.listen-address=127.0.0.5:9090 3>&- </dev/null &
  prometheus=$!
  eventually 30 has_scraped 'up == 1'
  has_scraped kvnode_disk_free_bytes
}

@test "rules.md: rules hold until they are removed" {
  kvctl put photos/cat value
  example docs/rules.md 'Run these on any host'
  assert_equal '200 https://app.example.com' \
    "$(http -H 'Origin: https://app.example.com' "$(url 3 photos/cat)") $(field Access-Control-Allow-Origin)"
  assert_equal 604800 "$(ask_as_main 4 '?rules' | jq '.rules[] | select(.prefix == "tmp/").seconds')"
  example docs/rules.md 'To end a rule'
  assert_equal 401 "$(http "$(url 3 photos/cat)")"
  assert_equal photos/ "$(ask_as_main 4 '?rules' | jq -r '.rules[].prefix')"
}

@test "cluster.md, failures.md and disks.md: a directory is imported, a value is found, and packed values are got out of a disk" {
  local owner file
  mkdir photos
  cp value photos/cat.jpg
  typed node1 docs/cluster.md 'In the same way'
  on_all_copies has_all_copies photos/cat.jpg photos%2Fcat.jpg value
  example docs/failures.md 'A value is stranded'
  for owner in $(disks_of photos/cat.jpg); do grep -F "$owner" printed; done
  file=$(value_file photos/cat.jpg photos%2Fcat.jpg)
  "$KVCTL" compress --older-than 0 --config "$CLUSTER/node$(owner_of photos/cat.jpg).conf"
  run ! cmp value "$file"
  ln -s "${file%/*/*}" values
  example docs/disks.md 'To get all values out'
  cmp value plain/values/*/photos%2Fcat.jpg
}

@test "formats.md and large-values.md: parts are put together without kvnode, and purged once they are left over" {
  local node store count=0
  configure all parts '[Cluster]' SplitAbove=64M
  for node in "${NODES[@]}"; do reload_and_wait "$node"; done
  random_file large $((PART_BYTES + 1000))
  for key in film photos/film; do ask_as_main 1 "$key" -T large; done
  on_all_copies has_part_files 12
  kvctl del photos/film
  example docs/large-values.md 'No listing shows parts'
  on_all_copies has_part_files 6
  for store in $(stores '?'); do ln -s "$store" "store$((++count))"; done
  example docs/internals/formats.md 'With the data directories'
  cmp large film
}

# bats test_tags=slow
@test "disks.md: a disk is added, one is removed and one is replaced" {
  store_many
  plug_in "$CLUSTER/mnt/node1/disk4"
  typed node1 docs/disks.md 'Run these commands on'
  assert_all_copies
  [[ $(values_on disk4) ]]
  typed node1 docs/disks.md 'To move the values off'
  umount "$CLUSTER/mnt/node1/disk1"
  assert_all_copies
  "$HELPERS/fakes/cut_disk.py" "$CLUSTER/mnt/node1/disk2"
  eventually 60 umount --quiet "$CLUSTER/mnt/node1/disk2"
  plug_in "$CLUSTER/mnt/node1/disk2"
  typed node1 docs/disks.md 'The host stays healthy'
  assert_all_copies
  [[ $(values_on disk2) ]]
}

# bats test_tags=slow
@test "by-hand.md: a disk is taken at a reload, and a pattern that is named twice adds none twice" {
  store_many
  plug_in "$CLUSTER/mnt/node1/disk3"
  typed node1 docs/by-hand.md 'Then name the mount points'
  eventually 60 has_disks 9
  assert_all_copies
  [[ $(values_on disk3) ]]
  kvctl status
}

# A locked disk is one that is not mounted: the tests' kernel has no device mapper for LUKS.
# bats test_tags=slow
@test "disks.md: a host whose disks are locked serves, gives none up, and uses them once they are mounted" {
  local disk
  store_many
  kill_node 1
  umount "$CLUSTER"/mnt/node1/disk?
  configure 1 grace '[Node]' DiskGrace=1s
  start_node 1
  eventually 60 has_disks 6
  eventually 60 ask_as_main 1 late -T value
  ask_as_main 1 late | cmp - value
  sleep 15
  assert_equal 2 "$(kvctl disk list | grep -cE '^node1/[12] +missing ')"
  assert_equal '' "$(find "$CLUSTER"/mnt/node1/disk? -mindepth 1)"
  # While the first is mounted alone, the second could be given up.
  configure 1 grace '[Node]' DiskGrace=
  reload_and_wait 1
  for disk in "$CLUSTER"/mnt/node1/disk?; do mount_image "$disk"; done
  eventually 60 has_disks 8
  assert_all_copies
}

has_refused() { (($(at 5 adopt | grep -c 'the cluster has another value') == 2)); }

# bats test_tags=slow
@test "cluster.md: a host that has served alone joins by bundles, and what the cluster has not taken is adopted" {
  local disk key node
  export KVNODE PATH=$HELPERS/fakes/hosts:$PATH
  source "$HELPERS/lib/hosts.bash"
  install_host 5
  format_disks 5
  for disk in "$CLUSTER"/mnt/node5/disk?; do mount_image "$disk"; done
  start_node 5
  echo other >other
  for key in photos/cat.jpg first; do kvctl put "$key" value; done
  for key in photos/cat.jpg first own; do at 5 put "$key" other; done
  kvctl host add node5=127.0.0.5 --disks "$CLUSTER/mnt/node5/disk*" --yes
  typed node2 docs/cluster.md '**Without `--ssh`**'
  cmp "$CLUSTER"/node{1,2}.conf.d/cluster.conf
  for node in 3 4 5; do at "$node" join "node$node.bundle"; done
  eventually 120 has_refused
  kvctl cat own | cmp - other
  kvctl cat photos/cat.jpg | cmp - value
  cp -a "$CLUSTER/data5/refused" .
  typed node5 docs/cluster.md 'Nothing is overwritten'
  kvctl cat photos/cat.jpg | cmp - other
  kvctl cat from-node4/first | cmp - other
  kvctl cat first | cmp - value
  # The page's other way needs them again.
  cp -a refused "$CLUSTER/data5"
  has_refused
  typed node5 docs/cluster.md 'To remove them from the host'
  assert_equal '' "$(find "$CLUSTER/data5/refused" -type f)"
  kvctl cat first | cmp - value
  kvctl_of_root status --wait
}

has_given_all_away() { [[ -z $(find_in 4 values -name 'many%2F*' -size +0) ]]; }

has_cache_hit() { ask_as_main 4 key | cmp - value && (($(ask_as_main 4 '?status' | jq .cache_hits) > 0)); }

# bats test_tags=slow
@test "cache.md: a host gives its values away, and serves from its cache" {
  local node
  store_many
  configure all readers "$(snippet docs/cache.md 'On every host' | sed 's/^gpu1=[^ ]*/node4=127.0.0.4/')"
  configure 4 cache "$(snippet docs/cache.md 'On a host whose')"
  for node in "${NODES[@]}"; do reload_and_wait "$node"; done
  eventually 120 has_given_all_away
  kvctl_of_root status --wait
  eventually 60 has_many
  kvctl put key value
  eventually 30 has_cache_hit
}

has_progress() { [[ $(ask_as_main 1 '?status' | jq -r .progress) == *"$1"* ]]; }

# bats test_tags=slow
@test "cluster.md: a change that cannot end is called off" {
  local node
  store_many
  configure 1 full '[Node]' MinFree=99.99%
  sed -i /^node4=/d "$CLUSTER"/node?.conf.d/cluster.conf
  for node in "${NODES[@]}"; do reload_and_wait "$node"; done
  eventually 60 has_progress 'mov'
  example docs/cluster.md '**To go back**'
  eventually 60 has_progress 'called off'
  eventually 60 has_many
}

# given_up COMMAND HOST...: types the command on a terminal, and the names of the hosts when it asks for them.
given_up() { script --quiet --return --command "$1" /dev/null <<<"${*:2}"; }

# bats test_tags=slow
@test "cluster.md: once two hosts are given up, the others serve all values" {
  store_many
  kill_node 3
  # The recipe for one copy gives up nothing here.
  run -1 given_up "$(snippet docs/by-hand.md '**With one copy**')" node3
  assert_matches 'most copies of each value are left' "$output"
  kill_node 2
  eventually 60 given_up "$(snippet docs/cluster.md '**If most copies are gone**')" node2 node3
  eventually 60 kvctl get -r many back
  diff --recursive many back
  eventually 60 kvctl put -r many again
}
