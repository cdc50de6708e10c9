# The README's cluster, made and used by the README's own commands. The hosts are on the loopback addresses, and ssh and systemctl are
# fakes; machines/readme types the same commands on booted machines. The tests share the cluster, and each leaves it healthy.

# bats file_tags=smoke

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/kvctl
load ../helpers/lib/hosts
load ../helpers/lib/founded

setup_file() {
  local node
  if ((EUID != 0)); then return; fi
  BATS_TEST_TMPDIR=$BATS_FILE_TMPDIR prepare_hosts
  for node in "${NODES[@]}"; do format_disks "$node"; done
  mount_disks
  export OWN_DISKS=$CLUSTER/mnt/own HOME=$PWD AWS_EC2_METADATA_DISABLED=true
  mkdir "$OWN_DISKS"
  typed 1 README.md 'Then on one of the hosts'
  cp -p "$CLUSTER"/node1/{admin.token,authority.pem} .
  random_file cat.jpg 3000000
}

teardown_file() { remove_cluster; }

setup() {
  if ((EUID != 0)); then skip 'mounting disks needs root'; fi
  cd "$BATS_FILE_TMPDIR" || return
}

# typed N|client PAGE WORDS: runs that example as root on host N, or on a client, with the addresses and disks of the tests.
typed() {
  local commands
  commands=$(documented commands "$2" "$3" | sed "s|192\.0\.2\.1|127.0.0.|g; s|/mnt/disk|$OWN_DISKS/disk|g")
  if [[ $1 == client ]]; then
    bash -euo pipefail -c "$commands"
  else
    KVNODE_CONFIG=$CLUSTER/node$1.conf with-disks bash -euo pipefail -c "$commands"
  fi
}

# copy_count NAME: how many files of that name all disks have.
copy_count() { find "$CLUSTER"/mnt/node?/disk?/kvnode/values -type f -name "$1" 2>/dev/null | wc -l; }

has_three_copies() { (($(copy_count "$1") == 3)); }

# store N KEY: stores cat.jpg through that host.
store() { assert_equal 201 "$(answer "$1" "$2" --user "admin:$(cat admin.token)" --upload-file cat.jpg)"; }

# serves KEY N...: each of these hosts returns the bytes of cat.jpg.
serves() {
  local node
  for node in "${@:2}"; do
    assert_equal 200 "$(answer "$node" "$1" --user "admin:$(cat admin.token)")"
    cmp cat.jpg body
  done
}

# disk_count N: how many disks of host N are in use.
disk_count() { at 2 disk list | grep -cE "^node$1/[1-9][0-9]* +ok "; }

@test "the README's init makes a cluster on all disks, which serves no client without a key" {
  local node
  for node in 1 2 3; do
    assert_equal "node$node 2 401" "node$node $(disk_count "$node") $(answer "$node" '?list')"
    at "$node" status
  done
  store 1 first
  eventually 60 has_three_copies first
}

@test "the README's clients store and fetch a value: the AWS CLI, curl, nc and kvctl" {
  typed client README.md 'The cluster now has'
  cmp cat.jpg copy.jpg
  cmp cat.jpg other.jpg
}

@test "the README's commands make a public bucket, a key that is confined to it, and an expiry" {
  local app
  run -0 typed 3 README.md 'On any host, make a bucket'
  app=app:$(grep -o -m 1 'kvnode_[0-9a-f]*' <<<"$output")
  assert_equal 201 "$(answer 1 photos/dog.jpg --user "$app" --upload-file cat.jpg)"
  assert_equal 403 "$(answer 1 other --user "$app" --upload-file cat.jpg)"
  assert_equal 200 "$(answer 2 photos/dog.jpg)"
  at 1 rule list | grep 'tmp/.*7d'
}

@test "values are read and written while a host is lost, and the README's command replaces that host" {
  local disk
  store 1 before-loss
  kill_node 1
  serves before-loss 2 3
  store 2 during-loss
  run -4 at 2 status
  install_host 1
  for disk in "$CLUSTER"/mnt/node1/disk{1,2}; do
    umount --lazy "$disk"
    plug_in "$disk"
  done
  typed 2 README.md 'If a host is lost'
  assert_equal '2 3 3' "$(disk_count 1) $(copy_count before-loss) $(copy_count during-loss)"
  serves during-loss 1
  at 1 status
}

@test "the README's command adds a fourth host, which then has values and asks for keys" {
  mkdir many
  split --number 30 cat.jpg many/
  at 1 put -r many many
  typed 1 README.md 'Add a fourth host'
  assert_equal '2 401' "$(disk_count 4) $(answer 4 '?list')"
  [[ $(find "$CLUSTER"/mnt/node4/disk?/kvnode/values -name 'many%2F*') ]]
  at 4 get -r many back
  diff --recursive many back
}
