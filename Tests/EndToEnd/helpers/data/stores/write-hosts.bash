# shellcheck shell=bash disable=SC2154 # support.bash and uploads.bash set variables.
# The part of write-archives that writes NAME-hosts.tar.xz: node 1 runs alone, the nodes 2 and 3 are joined by hand, and node 4 has a bundle.

write_bundle() {
  install_host 3
  PATH=$HELPERS/fakes/hosts:${KVNODE%/*}:$PATH at 3 init node3=127.0.0.3 node4=127.0.0.4
  mv node4.bundle "$CLUSTER"
  kill_node 3
  rm -r "$CLUSTER"/{node3*,data3}
}

write_quarantined_value() {
  local status=0
  request -X PUT -d intact "$(url 1 damaged)"
  printf broken >"$(find "$CLUSTER/node1/values" -name damaged)"
  at 1 check --repair || status=$?
  assert_equal 3 "$status"
}

has_abort_mark() { grep -qa abort "$(copies_of "*$upload")"; }

# The node dies during a completion. An abort then marks the record, and still waits for that completion's lease when the node is killed.
write_aborted_upload() {
  local client
  echo part >part
  s3_put bucket ''
  begin_upload aborted part
  inject 1 renameat:signal=KILL bucket%2Faborted
  assert_equal 000 "$(complete 1 aborted)"
  wait "$tracer" || true
  kill_node 1
  start_node 1
  s3 1 "bucket/aborted?uploadId=$upload" -X DELETE &
  client=$!
  eventually 10 has_abort_mark
  kill_node 1
  wait "$client"
  echo "$upload" >"$CLUSTER/multipart"
  cp document "$CLUSTER/completion"
}

write_lone_host() {
  local number
  list_copies 1 1
  start_node 1
  for number in {1..30}; do store "alone/$number" "value $number"; done
  write_expected
  write_quarantined_value
  eventually 60 test -e "$CLUSTER/node1/alone"
  # The key log is written in the background, and at the latest at a stop.
  stop_hosts 1
  start_node 1
  write_aborted_upload
}

# has_file_in FOLDER: of node 3.
has_file_in() { [[ $(find "$CLUSTER/node3/$1" -type f 2>/dev/null) ]]; }

# The node finds a replaced value of the cluster in joining/, and sets it aside.
write_stale_value() {
  local file
  request -X PUT -d aside "$(url 2 taken/stale)"
  file=$(find_values -name taken%2Fstale)
  cp -a "$file" stale
  request -X PUT -d current "$(url 2 taken/stale)"
  stop_hosts 3
  file=$CLUSTER/node3/joining/${file#*/values/}
  mkdir -p "${file%/*}"
  mv stale "$file"
  start_node 3
  eventually 60 has_file_in aside
}

# Node 3 has one value in each of aside/, refused/ and joining/.
write_joined_hosts() {
  local node adoption
  for node in 2 3; do
    list_copies "$node" 1 2 3
    start_node "$node"
  done
  eventually 60 is_settled 0 2 3
  write_stale_value
  request -X PUT -d current "$(url 2 taken/both)"
  mkdir conflicting waiting
  printf refused >conflicting/both
  at 3 adopt conflicting taken || has_file_in refused
  stop_hosts 2 3
  printf joining >waiting/waiting
  "$KVCTL" adopt waiting taken --config "$CLUSTER/node3.conf" &
  adoption=$!
  eventually 60 has_file_in joining
  kill "$adoption"
}

write_hosts() {
  write_bundle
  write_configurations
  write_lone_host
  write_joined_hosts
  pack -hosts node{1,2,3} node4.bundle expected multipart completion
}
