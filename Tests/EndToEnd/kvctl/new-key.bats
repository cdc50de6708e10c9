# What kvctl access-key new shows and saves for an application, and key IDs from other stores. The tests share one cluster.

# shellcheck disable=SC2154,SC2016 # support.bash and bats set variables, and names contain a literal $.

load ../helpers/lib/support
load ../helpers/lib/kvctl
load ../helpers/lib/s3
load ../helpers/lib/setups

setup_file() {
  prepare_cluster closed
  configure all region '[S3]' Region=eu-lab
  start_cluster
  kvctl bucket new shop
}

setup() { enter_test; }

teardown_file() { remove_cluster; }

# assert_all_work: the real tools list the key's bucket with the files env, aws and rclone.
assert_all_work() {
  local tool
  for tool in env aws rclone; do assert_equal shop "$("$HELPERS/clients/try-settings" "$tool" "$tool")"; done
}

# code TARGET CURL-ARGUMENT...
code() { curl --disable --silent --max-time 100 --output body --write-out '%{http_code}' "${@:2}" "$(url 2 "$1")"; }

@test "standard output has only the secret, standard error all else, and the saved files work with the real tools" {
  ends_with 0 kvctl access-key new app --bucket shop --save-env env --save-aws aws --save-rclone rclone
  assert_matches '^kvnode_[0-9a-f]{32}$' "$output"
  assert_matches 'endpoint +https?://127.0.0.1:7776.*key ID +app.*region +eu-lab' "$stderr"
  if [[ $SETUP == readme ]]; then assert_matches "https://.*authority +$CLUSTER/node1/authority.pem" "$stderr"; fi
  [[ $stderr != *"$output"* ]]
  assert_equal '600 600 600' "$(stat --format %a env aws rclone | xargs)"
  assert_all_work
}

@test "a terminal shows the same texts, unless the secret is redirected" {
  local tool
  on_terminal "$KVCTL" access-key new shown --bucket shop --config "$CLUSTER/node1.conf"
  for tool in 2:env 3:aws 4:rclone; do awk -v RS= "NR == ${tool%:*}" <<<"$output" >"${tool#*:}"; done
  assert_all_work
  on_terminal sh -c '"$@" >secret' sh "$KVCTL" access-key new hidden --bucket shop --config "$CLUSTER/node1.conf"
  assert_matches 'key ID +hidden' "$output"
  [[ $output != *"$(cat secret)"* ]]
}

@test "names, secrets and paths with signs of shells and INI files reach the tools unchanged" {
  local secret number=0 trust=()
  if [[ $SETUP == readme ]]; then
    cp "$CLUSTER/node1/authority.pem" "it's \$a #1.pem"
    trust=(--ca "it's \$a #1.pem")
  fi
  for secret in '#;$(id)'\''"=\[%s]&\' '`quoted`%(type)s'; do
    rm -f env aws rclone
    kvctl access-key new "~a+b\$$((++number))@example.org" --bucket shop --secret-file - "${trust[@]}" \
      --save-env env --save-aws aws --save-rclone rclone <<<"$secret"
    assert_all_work
  done
}

@test "a key without S3 gets the variables of kvctl, and named hosts report their region" {
  kvctl access-key new plain --allow status --save-env env
  env -i sh -c '. ./env && "$0" status' "$KVCTL"
  KVNODE_TOKEN_FILE='' KVNODE_TOKEN=$MAIN_SECRET ends_with 0 "$KVCTL" access-key new remote --bucket shop --node 127.0.0.3
  assert_matches 'endpoint +http://127.0.0.3:7776.*region +eu-lab$' "$stderr"
}

@test "a failure leaves neither a file nor a key" {
  echo precious >taken
  ends_with 1 kvctl access-key new lost --bucket shop --save-env env --save-aws taken
  assert_equal 'kvctl: taken: File exists' "$stderr"
  ends_with 1 kvctl access-key new main --bucket shop --save-env env
  ends_with 64 kvctl access-key new lost --allow read --save-env env --save-rclone rclone
  ends_with 64 kvctl access-key new 'lost:1' --allow read --save-env env
  [[ ! -e env && ! -e rclone && $(cat taken) == precious && $(kvctl access-key list) != *lost* ]]
}

@test "a key ID from another store works for passwords, signatures, passes and versions, until it is revoked" {
  local name='user+1$@example.org' secret=its-old-secret version
  kvctl access-key new "$name" --prefix mail/ --secret-file - <<<"$secret"
  kvctl rule set mail/ --keep 1d
  assert_equal 200 "$(code mail -X PUT --user "$name:$secret" --aws-sigv4 aws:amz:eu-lab:s3 -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD')"
  assert_equal 201 "$(code mail/a -X PUT --data text --user "$name:$secret")"
  assert_equal 200 "$(code 'mail/a?pass' --user "$name:$secret")"
  assert_equal 200 "$(code "mail/a?pass=$(jq -r .pass body)")"
  for version in s3 s3v4; do
    assert_equal 200 "$(code "$(presigned "$name" "$secret" "$version")")"
  done
  [[ $(kvctl versions mail/a) == *"$name"* && $(kvctl history) == *"key $name"* ]]
  kvctl undo --token "$name" --since 1h --yes
  assert_equal 404 "$(code mail/a --user "$name:$secret")"
  kvctl access-key revoke "$name"
  assert_equal 401 "$(code mail/a --user "$name:$secret")"
}

# presigned NAME SECRET VERSION: the target of boto3's URL for mail/a at node 2.
presigned() {
  AWS_EC2_METADATA_DISABLED=true AWS_CONFIG_FILE=/dev/null /usr/bin/python3 - "$@" <<'PYTHON'
import sys, boto3, botocore.config
name, secret, version = sys.argv[1:]
client = boto3.client("s3", "eu-lab", endpoint_url="http://127.0.0.2:7776", aws_access_key_id=name, aws_secret_access_key=secret,
                      config=botocore.config.Config(signature_version=version))
print(client.generate_presigned_url("get_object", {"Bucket": "mail", "Key": "a"}).split("/", 3)[3])
PYTHON
}

# bats test_tags=only:readme
@test "a client learns its name, and the authority only for names that the hosts' certificates have" {
  assert_equal 401 "$(code '?client')"
  assert_equal '["main","eu-lab",7776,null]' "$(ask_as_main 2 '?client&host=s3.example.org' | jq -c '[.name, .region, .plain_port, .authority]')"
  ask_as_main 2 '?client&host=node2' | jq -j .authority | cmp - "$CLUSTER/node2/authority.pem"
}
