# The cluster's level, and what works while a host has not answered yet. package/upgrade.bats runs the previous release itself.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/kvctl
load ../helpers/lib/layout
load ../helpers/lib/settings

readonly S3=(-H 'x-amz-content-sha256: UNSIGNED-PAYLOAD')
readonly IN_FORCE=$'kvnode 1\nlevel 16\ncluster level 16'

setup() {
  prepare_closed_cluster 3
  be_patient
}

teardown() { kill_cluster; }

has_format() { [[ $(<"$CLUSTER/node$1/format") == "$2" ]]; }

restart_without_node_3() {
  kill_node 3
  kill_node 1
  start_node 1
  eventually 60 answers 201 1 root probe -T root.token
}

@test "every store records the level, and a host still knows it if it restarts alone" {
  local node
  start_closed_cluster
  for node in "${NODES[@]}"; do eventually 30 has_format "$node" "$IN_FORCE"; done
  kill_cluster
  start_node 1
  has_status 1 cluster_level 16
}

@test "a host without peers has the level at once, but does not impose it on a cluster that it may join" {
  list_copies 1 1
  sed -i '/^Replicas=/d' "$CLUSTER/node1.conf.d/closed.conf"
  start_node 1
  eventually 30 has_status 1 cluster_level 16
  has_format 1 $'kvnode 1\nlevel 16'
}

@test "a store that cannot record the level is reported, and the upgrade finishes once it can" {
  mkdir -p "$CLUSTER/node2/format.new"
  echo 'kvnode 1' >"$CLUSTER/node2/format"
  start_closed_cluster
  eventually 30 has_problem 2 level_unrecorded
  run -1 kvctl status
  assert_matches "node2: the file 'format' cannot be written: .*Is a directory" "$output"
  has_status 1 cluster_level 15
  rmdir "$CLUSTER/node2/format.new"
  eventually 30 has_status 1 cluster_level 16
  eventually 30 kvctl status
}

@test "a policy, a quota and a key's name take effect although a host has been down since this one's start" {
  local version
  start_closed_cluster
  answers 200 1 root bucket -X PUT "${S3[@]}"
  answers 200 1 root 'bucket?versioning' -X PUT "${S3[@]}" -d '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>'
  answers 200 1 root bucket/a -X PUT "${S3[@]}" -d old --dump-header fields
  version=$(grep -ioP '^x-amz-version-id: \K\w+' fields)
  answers 200 1 root bucket/a -X PUT "${S3[@]}" -d new
  restart_without_node_3
  answers 204 1 root 'bucket?policy' -X PUT "${S3[@]}" -d '{"Version": "2012-10-17", "Statement": [{"Effect": "Allow",
    "Principal": "*", "Action": ["s3:GetObject", "s3:GetObjectVersion"], "Resource": "arn:aws:s3:::bucket/*"}]}'
  assert_equal 200 "$(answer 1 - "bucket/a?versionId=$version")"
  assert_equal old "$(<body)"
  kvctl_via 127.0.0.1 rule set team/ --quota 1G
  kvctl_via 127.0.0.1 access-key new user@example.org --allow read >user.token
}

# has_connections N COUNT: node 4 has at least that many connections to node N.
has_connections() { (($(ss -tnpH dst "$(node_address "$1"):$PORT" | grep -c "pid=$(node_pid 4),") >= $2)); }

@test "an upload that begins before any owner has answered a heartbeat survives the loss of one owner after another" {
  local key node upload
  configure all closed '[Cluster]' Replicas=3
  start_closed_cluster
  key=$(key_owned_by 1 large)
  random_file value 24000000
  kill_node 4
  for node in 1 2 3; do kill -STOP "$(node_pid "$node")"; done
  start_node 4
  mkfifo pipe
  curl --silent --show-error --fail-with-body --max-time 300 --upload-file - "$(url 4 "$key")" <pipe 3>&- &
  upload=$!
  exec 7>pipe
  # A heartbeat, a question about the settings, and the offer of the upload.
  for node in 1 2 3; do eventually 10 has_connections "$node" 3; done
  for node in 1 2 3; do kill -CONT "$(node_pid "$node")"; done
  head -c 12000000 value >&7
  eventually 60 has_staged 2 11000000
  kill_node 2
  start_node 2 7>&-
  eventually 30 has_staged 2 11000000
  kill_node 1
  tail -c +12000001 value >&7
  exec 7>&-
  wait "$upload"
  get 3 "$key" | cmp - value
}
