# Checksums, conditional deletions, forms and attributes of S3. helpers/clients/s3_checksums.py has the requests.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/s3
load ../helpers/lib/setups

setup_file() {
  prepare_cluster mixed
  start_cluster
}

teardown_file() { remove_cluster; }

setup() {
  enter_test
  use_s3
}

# check CASE: through all nodes in turn.
check() {
  local node hosts=()
  for node in "${NODES[@]}"; do hosts+=("$(node_address "$node"):$PORT"); done
  "$HELPERS/clients/s3_checksums.py" "$1" "${hosts[@]}"
}

@test "each algorithm is checked and kept in a header, a trailer and a form, in a copy, and for a document" { check objects; }

@test "a checksum in any other place is checked or refused, and so is an unknown algorithm" { check other_places; }

@test "a checksum in a presigned URL of either version is checked, unless it is that of no bytes" { check presigned; }

@test "a completion is refused for a wrong checksum, algorithm or type, also when it is repeated" { check uploads; }

@test "the checksums of a completion are checked although the upload has named no algorithm" {
  check uploads_without_algorithm
}

@test "DeleteObjects heeds the ETag of each key, and its answer can be parsed whatever the keys are" { check deletions; }

@test "DeleteObjects with an ETag never deletes what another client stores meanwhile" { check deletions_beside_a_writer; }

@test "a form takes the policies and the URLs that AWS takes" { check forms; }

@test "GetObjectAttributes has AWS's elements, and heeds conditions" { check attributes; }
