# shellcheck shell=bash disable=SC2034,SC2154 # The suites use these variables, and s3.bash sets `client`.
# Other S3 stores, on 127.0.0.5:9000, with their access key in the file old.key. To be loaded after s3.bash.

readonly SOURCE=http://127.0.0.5:9000
readonly OLD_KEY=GK000000000000000000000001 OLD_SECRET=00000000000000000000000000000000000000000000000000000000000000ab

write_old_key() { (umask 077 && printf '[default]\naws_access_key_id = %s\naws_secret_access_key = %s\n' "$OLD_KEY" "$OLD_SECRET" >old.key); }

# run_minio [OPTION...]: starts it, on the data that it had if it ran before.
run_minio() {
  fetched_client minio
  write_old_key
  MINIO_ROOT_USER=$OLD_KEY MINIO_ROOT_PASSWORD=$OLD_SECRET MINIO_BROWSER=off MINIO_UPDATE=off \
    "$client" server --quiet --address "${SOURCE#*//}" "$@" minio >>minio.log 2>&1 3>&- &
  store=$!
  eventually 120 is_minio_ready
}

is_minio_ready() {
  curl --silent --fail --insecure --output /dev/null "$SOURCE/minio/health/cluster" ||
    curl --silent --fail --insecure --output /dev/null "${SOURCE/http/https}/minio/health/cluster"
}

run_garage() {
  fetched_client garage
  write_old_key
  local garage=("$client" --config garage.toml) is_new=
  if [[ ! -e garage.toml ]]; then is_new=1; fi
  printf '%s\n' "metadata_dir = '$PWD/garage/meta'" "data_dir = '$PWD/garage/data'" "db_engine = 'sqlite'" 'replication_factor = 1' \
    "rpc_bind_addr = '127.0.0.5:9001'" "rpc_public_addr = '127.0.0.5:9001'" "rpc_secret = '$OLD_SECRET'" \
    '[s3_api]' "s3_region = 'garage'" "api_bind_addr = '${SOURCE#*//}'" >garage.toml
  "${garage[@]}" server >>garage.log 2>&1 3>&- &
  store=$!
  export SOURCE_REGION=garage
  eventually 120 "${garage[@]}" status >/dev/null 2>&1
  if [[ $is_new ]]; then
    "${garage[@]}" layout assign --zone here --capacity 10G "$("${garage[@]}" node id --quiet | cut -c 1-16)"
    "${garage[@]}" layout apply --version 1
    "${garage[@]}" key import --yes "$OLD_KEY" "$OLD_SECRET"
    "${garage[@]}" key allow --create-bucket "$OLD_KEY"
  fi >/dev/null 2>&1
  eventually 120 curl --silent --output /dev/null "$SOURCE"
}

# run_seaweedfs: it puts sockets with fixed names into /tmp, so it runs in a mount namespace where /tmp is the directory `seaweedfs`.
# The program is mounted into that directory, because its own path may be below /tmp too.
run_seaweedfs() {
  if ! unshare --mount true; then skip 'SeaweedFS needs a mount namespace'; fi
  fetched_client seaweedfs
  write_old_key
  mkdir -p seaweedfs/data
  touch seaweedfs/weed
  jq -n --arg key "$OLD_KEY" --arg secret "$OLD_SECRET" \
    '{identities: [{name: "old", actions: ["Admin"], credentials: [{accessKey: $key, secretKey: $secret}]}]}' >seaweedfs/keys.json
  # shellcheck disable=SC2016 # Expanded by the shell in the namespace.
  env -u AWS_ACCESS_KEY_ID -u AWS_SECRET_ACCESS_KEY TMPDIR=/tmp HOME=/tmp setpriv --pdeathsig KILL unshare --mount \
    sh -c 'mount --bind "$0" seaweedfs/weed && mount --rbind seaweedfs /tmp && cd /tmp && exec ./weed "$@"' "$client" \
    server -ip=127.0.0.5 -ip.bind=127.0.0.5 -dir=/tmp/data -master.peers=none -master.telemetry=false -master.volumeSizeLimitMB=64 \
    -volume.max=100 -s3 "-s3.port=${SOURCE##*:}" -s3.port.iceberg=0 -s3.config=/tmp/keys.json >>seaweedfs.log 2>&1 3>&- &
  store=$!
  eventually 120 curl --silent --output /dev/null "$SOURCE"
}

# run_other_kvnode [SETTING...]: a single host, which asks for no key.
run_other_kvnode() {
  write_old_key
  printf '%s\n' '[Node]' Name=minio "Listen=${SOURCE#*//}" "Listen=127.0.0.5:$PORT" AdminListen=127.0.0.5:7777 "DataDirectory=$PWD/minio" \
    "$@" >"$CLUSTER/node5.conf"
  mkdir -p minio
  start_for_test 5
}

kill_store() {
  if [[ -z ${store-} ]]; then return; fi
  kill -KILL "$store" || true
  wait "$store" 2>/dev/null || true
  store=
}

# stores_do COMMAND ARGUMENT...: see s3_import.py.
stores_do() { SOURCE_KEY=$OLD_KEY SOURCE_SECRET=$OLD_SECRET /usr/bin/python3 "$HELPERS/clients/s3_import.py" "$SOURCE" "$@"; }
