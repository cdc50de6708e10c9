# What the documents tell users to type, as it stands there. docs/documentation sees to it that no example is left out.

# shellcheck disable=SC2016,SC2030,SC2031,SC2154 # Backticks of Markdown, every test is a subshell, and s3.bash sets variables.

load ../helpers/lib/support
load ../helpers/lib/s3
load ../helpers/lib/stores
load ../helpers/lib/setups

setup_file() {
  if ((EUID != 0)); then skip "only root can give names to the nodes"; fi
  prepare_cluster usual
  if [[ $SETUP == readme ]]; then add_key_to_clients; fi
  if [[ $SETUP == lone ]]; then name_one_host; fi
  start_cluster
}

# The examples show no access key. Here it is added in the places that access.md names.
add_key_to_clients() {
  mkdir clients
  printf '#!/bin/bash\n{ printf %%s "$AUTH_LINE"; cat; } | %q "$@"\n' "$(type -P nc)" >clients/nc
  printf '#!/bin/bash\nAWS_ACCESS_KEY_ID=main AWS_SECRET_ACCESS_KEY=$KVNODE_TOKEN exec %q "$@"\n' "$(type -P aws)" >clients/aws
  chmod +x clients/*
  configure all names '[HTTP]' AllowedHosts=any-node
}

# An example names two hosts. kvctl status reports a problem if both names lead to one.
name_one_host() {
  mkdir clients
  printf '#!/bin/bash\nKVNODE_NODES=${KVNODE_NODES%%%%,*} exec %q "$@"\n' "$KVCTL" >clients/kvctl
  chmod +x clients/kvctl
}

teardown_file() { remove_cluster; }

teardown() { kill_started; }

setup() {
  enter_test
  export PATH=${KVNODE%/*}:$PATH EXAMPLE_PROGRAMS=$BATS_FILE_TMPDIR/clients AWS_EC2_METADATA_DISABLED=true
  random_file monday.tar 3000000
  cp monday.tar original
}

# bats test_tags=smoke
@test "README: the first value" {
  random_file myfile 100000
  example README.md 'Store a file'
  cmp myfile copy
  assert_equal 'ERROR: GET mykey: no such key' "$(get 2 mykey)"
  rm copy
  example README.md 'The same over HTTP'
  cmp myfile copy
  assert_equal 'ERROR: GET mykey: no such key' "$(get 2 mykey)"
}

# bats test_tags=smoke
@test "using.md: nc" {
  example docs/using.md '**Store** a file'
  example docs/using.md 'The number is the length'
  get 1 processes | grep -w ps
  rm monday.tar
  example docs/using.md '**Fetch** a value'
  cmp original monday.tar
  example docs/using.md '**Delete** a value'
  assert_equal 'ERROR: GET backup/monday.tar: no such key' "$(get 1 backup/monday.tar)"
  example docs/using.md '**Errors** are'
}

# bats test_tags=smoke
@test "using.md: HTTP" {
  example docs/using.md 'The path is the key'
  cmp original monday.tar
  grep -F '"key":"backup/monday.tar","size":3000000' printed
  truncate -s 1000000 monday.tar
  example docs/using.md 'Continue a download'
  cmp original monday.tar
}

# bats test_tags=smoke
@test "using.md: S3" {
  export HOME=$PWD AWS_ACCESS_KEY_ID=any AWS_SECRET_ACCESS_KEY=any AWS_DEFAULT_REGION=us-east-1
  del 1 backup/monday.tar
  example docs/using.md 'The key is `bucket/object`'
  cmp original monday.tar
}

# bats test_tags=smoke
@test "using.md: kvctl" {
  mkdir photos
  random_file photos/cat.jpg 100000
  example docs/using.md '`KVNODE_NODES` says'
  cmp original monday.tar
  get 3 backup/old.tar | cmp - original
  export KVNODE_NODES=node1
  example docs/using.md 'Folders:'
  cmp photos/cat.jpg copy/cat.jpg
  assert_equal 'ERROR: GET backup/photos/cat.jpg: no such key' "$(get 1 backup/photos/cat.jpg)"
  example docs/using.md 'Measure throughput'
  assert_equal 2 "$(grep -cE '^(put|get) +[1-9]' printed)"
}

@test "s3.md" {
  export HOME=$PWD AWS_ACCESS_KEY_ID=main AWS_SECRET_ACCESS_KEY=$SECRET AWS_DEFAULT_REGION=us-east-1
  random_file big 6000000
  random_file cat.png 1000
  example docs/s3.md '# S3'
  random_file big 1000
  example docs/s3.md '`curl` signs too'
  get 2 backup/big | cmp - big
  # A file of tokens, to which a line is added.
  printf '[Access]\nTokens=%s/tokens\n' "$PWD" >tokens.conf
  install -m 600 /dev/null tokens
  KVNODE_CONFIG=tokens.conf example docs/s3.md '## Who may do what'
  grep ^backup=sha256 tokens
  with_names aws --endpoint-url http://node1:7776 s3 mb s3://photos
  with_names /usr/bin/python3 -c "import boto3, requests; $(snippet docs/s3.md '## Forms' | sed '$s/^/form = /')
requests.post(form['url'], data=form['fields'], files={'file': ('signed', 'by a form')})"
  assert_equal 'by a form' "$(get 3 photos/new/signed)"
  example docs/s3.md 'Signatures of version 4 and 2'
  get 2 photos/new/cat.png | cmp - cat.png
}

# A single node stands in for MinIO; s3/import has the real one.
@test "minio.md" {
  use_s3
  export MINIO_KEY=any MINIO_SECRET=$SECRET KVNODE_CONFIG=$CLUSTER/node1.conf
  run_other_kvnode
  s3_curl -X PUT "$SOURCE/albums"
  s3_curl --upload-file original --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$SOURCE/albums/a.jpg"
  example docs/minio.md '**1. Save an access key'
  example docs/minio.md '**2. Look at the plan'
  assert_equal 'ERROR: GET albums/a.jpg: no such key' "$(get 1 albums/a.jpg)"
  example docs/minio.md '**3. Copy while'
  example docs/minio.md '**4. Stop the applications'
  s3_curl "$ENDPOINT/albums/a.jpg" | cmp - original
  curl --silent --fail -X PUT "$(url 1 "?rules&prefix=photos/&follow=$SOURCE")"
  example docs/minio.md 'To give up instead'
  put 1 photos/after original
}

@test "formats.md" {
  echo value >value
  put 1 hashme value
  on_all_copies has_all_copies hashme hashme value
  file=$(value_file hashme hashme)
  ln -s "${file%/12/*}" values
  example docs/internals/formats.md 'A file without the attribute'
  assert_equal 2 "$(grep -c "$(xxhsum -H2 value | cut -d ' ' -f 1)" printed)"
}
