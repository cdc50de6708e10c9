# The programs that people have for S3. With three copies, a host is killed in the midst.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/s3
load ../helpers/lib/setups

setup_file() {
  prepare_cluster closed
  start_cluster
  give_key adder 'read,list,create:restic/ delete:restic/locks/'
  # The tree is made once, for all tests of this file.
  export TREE=$BATS_FILE_TMPDIR/tree
  make_tree
}

teardown_file() { remove_cluster; }

setup() {
  enter_test
  use_s3
  start_killed
}

teardown() { kill_started; }

# bats test_tags=slow
@test "aws: buckets, large files in parts, sync both ways, presigned URLs" {
  aws() { command /usr/bin/aws --endpoint-url "$ENDPOINT" --no-cli-pager "$@"; }
  aws s3 mb s3://aws
  aws s3 cp "$TREE/big" s3://aws/big --quiet
  aws s3 cp s3://aws/big - | cmp - "$TREE/big"
  aws s3api head-object --bucket aws --key big >described
  assert_equal '"\"'"$(jq -r .ETag described | tr -d '"' | cut -d - -f 1)"'-3\""' "$(jq .ETag described)"
  ask_as_main 1 'aws/big' | cmp - "$TREE/big"
  killing 4 aws s3 sync "$TREE" s3://aws/tree --quiet
  aws s3 sync s3://aws/tree back --quiet
  diff --recursive --exclude empty "$TREE" back
  curl --silent --fail "$(aws s3 presign s3://aws/tree/photos/text.txt)" | cmp - "$TREE/photos/text.txt"
  aws s3 rm --recursive s3://aws --quiet
  aws s3 rb s3://aws
}

# bats test_tags=smoke
@test "boto3: parts at once, conditions, many deletions" {
  killing 3 /usr/bin/python3 "$HELPERS/clients/s3_client.py" "$ENDPOINT" "$TREE/big"
}

# presigned OPERATION KEY: a URL with which any client may do that to an object of the bucket presigned, signed as boto3 does
# it by default.
presigned() {
  /usr/bin/python3 -c '
import sys
import boto3
client = boto3.client("s3", endpoint_url=sys.argv[1])
print(client.generate_presigned_url(sys.argv[2], Params={"Bucket": "presigned", "Key": sys.argv[3]}, ExpiresIn=60))' \
    "$ENDPOINT" "$@"
}

# bats test_tags=slow
@test "boto3: presigned URLs of signature version 2" {
  s3_curl -X PUT "$ENDPOINT/presigned"
  url=$(presigned put_object 'a (picture)')
  assert_matches '[?]AWSAccessKeyId=main&Signature=' "$url"
  curl --silent --fail --upload-file "$TREE/photos/text.txt" "$url"
  url=$(presigned get_object 'a (picture)')
  curl --silent --fail "$url" | cmp - "$TREE/photos/text.txt"
  curl --silent --fail --head "$(presigned head_object 'a (picture)')" | grep -i 'content-length: 5'
  curl --silent "${url/Expires=/Expires=1}" | grep '<Code>SignatureDoesNotMatch</Code>'
  curl --silent "${url/Expires=*/Expires=1}" | grep '<Code>AccessDenied</Code><Message>Request has expired</Message>'
  run ! curl --silent --fail --upload-file "$TREE/big" "$url"
}

@test "rclone: sync, check with hashes, and back" {
  export RCLONE_CONFIG_K_TYPE=s3 RCLONE_CONFIG_K_PROVIDER=Other RCLONE_CONFIG_K_ENV_AUTH=true
  export RCLONE_CONFIG_K_ENDPOINT=$ENDPOINT RCLONE_CONFIG=/dev/null
  rclone mkdir k:rclone
  killing 3 rclone sync "$TREE" k:rclone/tree --s3-upload-cutoff 10M
  rclone check "$TREE" k:rclone/tree
  rclone sync k:rclone/tree back
  diff --recursive --exclude empty "$TREE" back
  rclone moveto k:rclone/tree/big k:rclone/moved
  rclone cat k:rclone/moved | cmp - "$TREE/big"
  rclone purge k:rclone
}

# bats test_tags=slow,needs:restic
@test "restic: backup, check, restore, prune" {
  export RESTIC_REPOSITORY=s3:$ENDPOINT/restic RESTIC_PASSWORD=secret
  restic init --quiet
  restic backup --quiet "$TREE"
  killing 1 restic backup --quiet "$TREE/photos"
  restic check --quiet --read-data
  restic restore --quiet latest --target back
  diff --recursive "$TREE/photos" "back$TREE/photos"
  restic forget --quiet --keep-last 1 --group-by '' --prune
  restic check --quiet
}

# as_adder KEY CURL-ARGUMENT...: prints the status.
as_adder() {
  curl --silent --output /dev/null --write-out '%{http_code}' --aws-sigv4 aws:amz:us-east-1:s3 --user "adder:$SECRET-adder" \
    --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "${@:2}" "$ENDPOINT/$1"
}

# bats test_tags=slow,needs:restic
@test "restic with a token that can only add: whoever steals it destroys no snapshot" {
  export RESTIC_REPOSITORY=s3:$ENDPOINT/restic RESTIC_PASSWORD=secret AWS_ACCESS_KEY_ID=adder AWS_SECRET_ACCESS_KEY=$SECRET-adder
  restic snapshots --quiet >/dev/null 2>&1 || restic init --quiet
  restic backup --quiet "$TREE/photos"
  run restic forget --quiet --keep-last 1 --group-by '' --prune latest
  ((status != 0))
  ask_as_main 1 'restic?list&limit=10000' | jq -r '.values[].key' >keys
  (($(wc -l <keys) > 4))
  # restic/locks/ is for those who work on the repository.
  grep -v '^restic/locks/' keys | while read -r key; do
    assert_equal "412 403" "$(as_adder "$key" --request PUT --data-binary x) $(as_adder "$key" --request DELETE)"
  done
  restic check --quiet --read-data
  for snapshot in latest $(restic list --quiet snapshots); do
    restic restore --quiet "$snapshot" --target "$snapshot"
    diff --recursive "$TREE/photos" "$snapshot$TREE/photos"
  done
}

# bats test_tags=slow,needs:s3cmd
@test "s3cmd: put in parts, list, get, delete" {
  printf '[default]\naccess_key = main\nsecret_key = %s\nhost_base = 127.0.0.2:%s\nhost_bucket = 127.0.0.2:%s\nuse_https = False\n' \
    "$SECRET" "$PORT" "$PORT" >s3cfg
  s3cmd() { command s3cmd --config s3cfg --no-progress "$@"; }
  s3cmd mb s3://s3cmd
  killing 1 s3cmd put "$TREE/big" s3://s3cmd/big --multipart-chunk-size-mb=5
  s3cmd ls s3://s3cmd | grep -q '20000000 *s3://s3cmd/big'
  echo '<CORSConfiguration/>' >cors
  run ! s3cmd setcors cors s3://s3cmd/big
  run ! s3cmd delpolicy s3://s3cmd/big
  s3cmd get s3://s3cmd/big back
  cmp back "$TREE/big"
  curl --silent --fail "$(s3cmd signurl s3://s3cmd/big +60)" | cmp - "$TREE/big"
  s3cmd del --recursive --force s3://s3cmd
  s3cmd rb s3://s3cmd
}

# bats test_tags=slow,needs:s3fs
@test "s3fs: files as files" {
  if [[ ! -w /dev/fuse ]]; then skip "needs /dev/fuse"; fi
  s3_curl -X PUT "$ENDPOINT/s3fs"
  echo "main:$SECRET" >passwd
  chmod 600 passwd
  mkdir mounted
  s3fs s3fs mounted -o "url=$ENDPOINT" -o use_path_request_style -o passwd_file=passwd
  killing 3 cp "$TREE/big" mounted/big
  mkdir mounted/directory
  echo text >mounted/directory/text
  cmp mounted/big "$TREE/big"
  assert_equal 'big directory' "$(find mounted -mindepth 1 -maxdepth 1 -printf '%f\n' | sort | xargs)"
  umount mounted
  ask_as_main 1 's3fs/directory/text' | grep -qx text
}

# bats test_tags=slow,needs:duplicity
@test "duplicity: full and incremental, restored" {
  duplicity() { command duplicity --s3-endpoint-url "$ENDPOINT" --no-encryption --archive-dir "$PWD/archive" --verbosity error "$@"; }
  s3_curl -X PUT "$ENDPOINT/duplicity"
  cp -r "$TREE" tree
  killing 4 duplicity full tree boto3+s3://duplicity/backup
  echo more >tree/more
  duplicity incremental tree boto3+s3://duplicity/backup
  duplicity restore boto3+s3://duplicity/backup back
  diff --recursive tree back
}

# bats test_tags=smoke
@test "curl: a large object in one piece, and back" {
  s3_curl -X PUT "$ENDPOINT/curl"
  killing 3 s3_curl --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' --limit-rate 20M --upload-file "$TREE/big" "$ENDPOINT/curl/big"
  s3_curl "$ENDPOINT/curl/big" | cmp - "$TREE/big"
}

# bats test_tags=slow,needs:docker-registry,needs:skopeo
@test "Docker's registry: an image is pushed and pulled" {
  s3_curl -X PUT "$ENDPOINT/docker"
  {
    printf 'version: 0.1\nhttp: {addr: "127.0.0.1:7778"}\nstorage:\n  delete: {enabled: true}\n'
    printf '  s3: {regionendpoint: "%s", region: us-east-1, bucket: docker, accesskey: main, secretkey: "%s"}\n' "$ENDPOINT" "$SECRET"
  } >registry.yml
  setpriv --pdeathsig KILL docker-registry serve registry.yml >registry.log 2>&1 3>&- </dev/null &
  eventually 20 curl --silent --fail http://127.0.0.1:7778/v2/
  make_image "$TREE"
  killing 1 skopeo copy --quiet --insecure-policy --dest-tls-verify=false dir:image docker://127.0.0.1:7778/tree:1
  skopeo copy --quiet --insecure-policy --src-tls-verify=false docker://127.0.0.1:7778/tree:1 dir:back
  diff --recursive image back
}

# make_image DIRECTORY: makes the directory `image`, an image with one layer as skopeo keeps it.
make_image() {
  mkdir image
  tar --create --gzip --directory "$1" . >layer
  printf '{"architecture":"amd64","os":"linux","config":{},"rootfs":{"type":"layers","diff_ids":["sha256:%s"]}}' \
    "$(gzip --decompress --stdout layer | sha256sum | cut -d ' ' -f 1)" >config
  printf '{"schemaVersion":2,"mediaType":"application/vnd.docker.distribution.manifest.v2+json","config":%s,"layers":[%s]}' \
    "$(blob config container.image.v1+json)" "$(blob layer image.rootfs.diff.tar.gzip)" >image/manifest.json
  echo 'Directory Transport Version: 1.1' >image/version
}

# blob FILE TYPE: adds a file to the image, and prints what the manifest says of it.
blob() {
  local digest
  digest=$(sha256sum <"$1" | cut -d ' ' -f 1)
  cp "$1" "image/$digest"
  printf '{"mediaType":"application/vnd.docker.%s","size":%s,"digest":"sha256:%s"}' "$2" "$(stat --format %s "$1")" "$digest"
}
