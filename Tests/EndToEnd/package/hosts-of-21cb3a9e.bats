# Hosts that were configured by hand, as 0.16.0 has left them, and a bundle of its kvctl. helpers/data/stores/README.md describes the archive.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/layout
load ../helpers/lib/parts
load ../helpers/lib/founded
load ../helpers/lib/archives
load ../helpers/lib/archived-contents
load ../helpers/lib/hosts
load ../helpers/lib/clocks
load ../helpers/lib/uploads

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER=$PWD/cluster
  require_free_ports
  write_configurations
  unpack 21cb3a9e-hosts
  list_copies 1 1
  list_copies 2 1 2 3
  list_copies 3 1 2 3
  be_patient
  # The upload is as old as the archive.
  configure all expiry '[S3]' UploadExpiry=36500d
  upload=$(cat "$CLUSTER/multipart")
}

teardown() { remove_cluster; }

@test "a host that ran alone serves its values while it waits for its first peers" {
  list_copies 1 1 4 1
  start_node 1
  has_expected_values 1
  assert_equal null "$(status 1 layout)"
}

@test "a quarantined value is reported as damaged until it is stored again, and its file stays" {
  start_node 1
  assert_matches '^ERROR: .*damaged' "$(get 1 damaged)"
  assert_equal 1 "$(eventually 60 problem 1 quarantined count)"
  echo new | put 1 damaged -
  assert_equal 'new broken' "$(get 1 damaged) $(cat "$CLUSTER"/node1/quarantine/damaged.*)"
}

@test "the key log reveals an only copy that has vanished" {
  # Unpacking counts as a restore, after which a node discards older logs. In an upgrade in place it keeps them.
  touch "$CLUSTER"/node1/index/keys/*
  rm "$CLUSTER"/node1/values/*/alone%2F7
  start_node 1
  assert_equal 1 "$(eventually 60 problem 1 values_vanished count)"
  # The status reports the key before the file is written.
  eventually 60 test -e "$CLUSTER/node1/vanished"
  assert_equal alone/7 "$(cat "$CLUSTER/node1/vanished")"
}

@test "an upload whose abort has begun cannot be completed" {
  start_node 1
  cp "$CLUSTER/completion" document
  assert_equal 'NoSuchUpload 404' "$(complete 1 aborted) $(s3 1 bucket/aborted)"
}

# It waits for the lease of the interrupted completion.
# bats test_tags=slow
@test "the node finishes that abort without a client" {
  start_node 1
  eventually 90 has_copies "*$upload*" 0
  assert_equal 404 "$(s3 1 bucket/aborted)"
}

is_stored() { [[ $(get 2 "$1") == "$2" ]]; }

@test "a value in joining/ is stored, one in refused/ can be adopted, and one in aside/ stays" {
  launch_node 2
  start_node 3
  await_node 2
  eventually 60 is_settled 0 2 3
  eventually 60 is_stored taken/waiting joining
  assert_equal 'current current' "$(get 3 taken/both) $(get 3 taken/stale)"
  assert_matches '^taken/both .*the cluster has another value$' "$(at 3 adopt)"
  at 3 adopt --replace taken/both
  assert_equal 'refused aside' "$(get 2 taken/both) $(cat "$CLUSTER"/node3/aside/*)"
}

# The certificate authority in the bundle expires, so the clock is set to the time at which the bundle was written.
@test "a bundle gives a new host the cluster's list, root's access key and a certificate" {
  local time
  mv "$CLUSTER/node4.bundle" bundle
  install_host 4
  time=$(($(stat --format %Y bundle) + 60))
  build_clock
  echo $((time - $(date +%s))) >clock
  sed -n 's/^root.token=//p' bundle | base64 --decode >root.token
  LD_PRELOAD=$PWD/clock.so CLOCK_FILE=$PWD/clock without_service at 4 join bundle
  cmp root.token "$CLUSTER/node4/root.token"
  assert_equal 'node3 node4' "$(grep -o '^node[0-9]' "$CLUSTER/node4.conf.d/cluster.conf" | xargs)"
  openssl verify -attime $((time + 86400)) -CAfile "$CLUSTER/node4/authority.pem" -verify_ip 127.0.0.4 "$CLUSTER/node4/host.pem"
}
