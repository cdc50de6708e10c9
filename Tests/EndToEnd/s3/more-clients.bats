# More programs that people have for S3: MinIO's mc, what is built on minio-go, s5cmd, polars and a browser. With three copies, a host
# is killed in the midst.

# bats file_tags=slow

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/s3
load ../helpers/lib/setups

# Where the site is whose visitors upload files.
readonly SITE_PORT=7779

setup_file() {
  prepare_cluster closed
  configure all site '[HTTP]' "AllowedOrigins=http://localhost:$SITE_PORT"
  configure all public '[Access]' 'Anonymous=read,list:public/'
  start_cluster
  export TREE=$BATS_FILE_TMPDIR/tree
  make_tree
}

teardown_file() { remove_cluster; }

setup() {
  enter_test
  use_s3
  start_killed
  await_cluster
}

teardown() { kill_started; }

@test "mc: a stream, a large file in parts, list, describe, mirror, remove" {
  fetched_client mc
  export MC_HOST_k=http://main:$SECRET@127.0.0.2:$PORT
  mc() { "$client" --quiet --config-dir "$PWD/mc" "$@"; }
  timeout 60 "$client" --config-dir "$PWD/mc" ready k
  mc mb k/by-mc
  head -c 7000000 "$TREE/big" | mc pipe k/by-mc/stream
  mc cat k/by-mc/stream | cmp - <(head -c 7000000 "$TREE/big")
  killing 3 mc cp --attr colour=red "$TREE/big" k/by-mc/big
  mc cat k/by-mc/big | cmp - "$TREE/big"
  assert_equal '20000000 red' "$(mc stat --json k/by-mc/big | jq -r '"\(.size) \(.metadata["X-Amz-Meta-Colour"])"')"
  killing 4 mc mirror "$TREE" k/by-mc/tree
  mc mirror k/by-mc/tree back
  diff --recursive --exclude empty "$TREE" back
  assert_equal '' "$(mc diff "$TREE" k/by-mc/tree)"
  mc tag set k/by-mc/big colour=red
  mc tag list --json k/by-mc/big | jq -e '.tagset.colour == "red"'
  mc cp k/by-mc/big k/by-mc/copied
  mc mv k/by-mc/copied k/by-mc/moved
  assert_equal $'big\nmoved\nstream\ntree/' "$(mc ls --json k/by-mc | jq -r .key)"
  curl --silent --fail "$(mc share download --json k/by-mc/big | jq -r .share)" | cmp - "$TREE/big"
  mc rm --recursive --force k/by-mc
  mc rb k/by-mc
}

# bats test_tags=needs:awscrt
@test "awscrt: empty, small and large objects, by ranges and by parts" {
  fetched_client awscrt
  s3_curl -X PUT "$ENDPOINT/by-crt"
  PYTHONPATH=$client killing 3 /usr/bin/python3 "$HELPERS/clients/s3_crt.py" "${ENDPOINT#http://}" by-crt
}

# bats test_tags=needs:go
@test "minio-go: streams, parts, checksums, copies, presigned URLs and forms" {
  # What it is made of is built once.
  HOME=$USERS_HOME GOPATH=/usr/share/gocode GO111MODULE=off go build -o client "$HELPERS/clients/minio.go"
  killing 1 ./client "127.0.0.2:$PORT" "$TREE/big"
}

# bats test_tags=needs:s5cmd
@test "s5cmd: many files at once, both ways, and a public bucket without a key" {
  fetched_client s5cmd
  s5cmd() { "$client" --endpoint-url "$ENDPOINT" "$@"; }
  s5cmd mb s3://s5cmd
  killing 4 s5cmd cp --part-size 5 "$TREE/" s3://s5cmd/tree/
  s5cmd cp 's3://s5cmd/tree/*' back/
  diff --recursive --exclude empty "$TREE" back
  s5cmd cat s3://s5cmd/tree/big | cmp - "$TREE/big"
  s5cmd sync --delete "$TREE/photos/" s3://s5cmd/tree/
  assert_equal $'2026/a picture\ntext.txt' "$(s5cmd --json ls 's3://s5cmd/tree/*' | jq -r .key | sed 's:.*/tree/::' | sort)"
  s5cmd mv s3://s5cmd/tree/text.txt s3://s5cmd/moved
  head -c 100000 /dev/zero | s5cmd pipe s3://s5cmd/zeroes
  s5cmd rm 's3://s5cmd/*'
  s5cmd rb s3://s5cmd

  s3_curl -X PUT "$ENDPOINT/public"
  s5cmd cp "$TREE/photos/text.txt" s3://public/
  unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY
  s5cmd --no-sign-request cat s3://public/text.txt | cmp - "$TREE/photos/text.txt"
  s5cmd --no-sign-request ls s3://public/ | grep text.txt
  run ! s5cmd --no-sign-request rm s3://public/text.txt
  run ! s5cmd --no-sign-request ls s3://
  s5cmd --no-sign-request cat s3://public/text.txt | cmp - "$TREE/photos/text.txt"
}

# bats test_tags=needs:polars
@test "polars: tables in parts, read by ranges, and without a key" {
  fetched_client polars
  s3_curl -X PUT "$ENDPOINT/public"
  PYTHONPATH=$client killing 3 /usr/bin/python3 "$HELPERS/clients/s3_polars.py" "$ENDPOINT"
}

# bats test_tags=needs:chromium
@test "a browser uploads by an URL and by a form that another site has signed" {
  timeout 200 /usr/bin/python3 "$HELPERS/clients/s3_browser.py" "$ENDPOINT" "$SITE_PORT" 3>&-
}
