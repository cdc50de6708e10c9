# A bucket's lifecycle, CORS, policy and ACL, set by real clients.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/parts
load ../helpers/lib/s3
load ../helpers/lib/setups

setup_file() {
  prepare_cluster closed
  configure all suite '[S3]' Domain=s3.test
  start_cluster
  give_key writer read,write,delete,list
  give_key manager manage:permissions/
}

teardown_file() { remove_cluster; }

setup() {
  enter_test
  use_s3
  echo text >value
}

check() { /usr/bin/python3 "$HELPERS/clients/s3_rules.py" "$1"; }

# rules PREFIX: the rules below it, as another host than the clients' has them.
rules() {
  curl --silent --fail --user "main:$SECRET" "$(url 4 '?rules')" |
    jq -r --arg prefix "$1" '.rules[] | select(.prefix | startswith($prefix)) | "\(.prefix) \(.text)"'
}

set_rule() { kvctl rule set "$@"; }

# anonymously FOLDER: the statuses of reading, listing and storing there.
anonymously() { echo "$(http "$(url 3 "$1value")") $(http "$(url 3 "$1?list")") $(http --upload-file value "$(url 3 "$1$RANDOM")")"; }

use_mc() {
  fetched_client mc
  export MC_HOST_k=http://main:$SECRET@127.0.0.2:$PORT
}

mc() { "$client" --quiet --config-dir "$PWD/mc" "$@"; }

@test "a policy opens what it says on all hosts, and one that cannot be honoured changes nothing" { check policies; }

@test "a public bucket opens its objects, not its settings" { check only_objects; }

@test "a bucket's canned ACL is set with the bucket or later, and never by creating it again" { check access_lists; }

@test "changing rules needs manage, and asking for what is so does not" { check permissions; }

@test "a new bucket inherits no rules from a deleted one" { check new_bucket; }

@test "a PublicAccessBlock is kept and obeyed, and refused if the bucket is public" { check blocks; }

@test "CORS rules decide about preflights and forms, also on connections that are open already" { check origins; }

@test "a rule about origins holds for its prefix, also under the bucket's host name, and survives get and put" {
  s3_curl -X PUT "$ENDPOINT/sites"
  set_rule sites/in/ --origins https://app.example
  asking=(-X OPTIONS -H 'Origin: https://app.example' -H 'Access-Control-Request-Method: PATCH')
  aws --endpoint-url "$ENDPOINT" s3api get-bucket-cors --bucket sites >cors
  aws --endpoint-url "$ENDPOINT" s3api put-bucket-cors --bucket sites --cors-configuration file://cors
  assert_equal 200 "$(http "${asking[@]}" "$(url 3 sites/in/key)")"
  assert_equal 200 "$(http "${asking[@]}" -H 'Host: sites.s3.test' "$(url 3 in/key)")"
  assert_equal https://app.example "$(field Access-Control-Allow-Origin)"
  assert_equal 204 "$(http "${asking[@]}" "$(url 3 sites/out)")"
  assert_equal '' "$(field Access-Control-Allow-Origin)"
}

# bats test_tags=slow,needs:chromium
@test "a browser uploads from a site that only a rule names" {
  set_rule uploads/ --origins http://localhost:7779
  timeout 200 /usr/bin/python3 "$HELPERS/clients/s3_browser.py" "$ENDPOINT" 7779 3>&-
}

@test "the example of s3.md makes a bucket public and has its temporary objects expire" {
  use_mc
  export MC_HOST_new=$MC_HOST_k
  mc mb new/photos
  eval "$(snippet docs/s3.md 'Rules with a shorter prefix')"
  assert_equal $'photos/ public: read, list\nphotos/tmp/ expires after 7d' "$(rules photos/)"
}

@test "mc anonymous sets and gets download, upload, public and none, for a bucket and for a prefix" {
  use_mc
  mc mb k/anonymous
  mc cp value k/anonymous/value
  mc cp value k/anonymous/part/value
  for place in anonymous/ anonymous/part/; do
    for row in 'download 200 200 401' 'upload 401 401 201' 'public 200 200 201' 'private 401 401 401'; do
      mc anonymous set "${row%% *}" "k/$place"
      assert_equal "$row" "$(mc anonymous get --json "k/$place" | jq -r .permission) $(anonymously "$place")"
    done
  done
  mc anonymous set download k/anonymous/part/
  assert_equal '401 401 401' "$(anonymously anonymous/)"
  mc anonymous set none k/anonymous/part/
  assert_equal '' "$(rules anonymous/)"
}

@test "mc ilm adds, lists and removes rules, and leaves a rule of kvctl as it is" {
  use_mc
  mc mb k/ilm
  set_rule ilm/short/ --expire 90min --yes
  mc ilm rule add --expire-days 7 k/ilm
  mc ilm rule add --expire-days 2 --prefix tmp/ --tags 'a=b&c=d' --size-gt 1KiB k/ilm
  mc ilm rule add --expire-days 3 --size-lt 1KiB k/ilm
  assert_equal 'ilm/short/ expires after 1h 30min
ilm/ expires after 7d
ilm/tmp/ expires after 2d if tagged a=b, tagged c=d and larger than 1024 bytes
ilm/ expires after 3d if smaller than 1024 bytes' "$(rules ilm/)"
  assert_matches 'kvctl:90min:short/' "$(mc ilm rule ls k/ilm)"
  run ! mc ilm rule add --expire-days 1 --expire-all-object-versions k/ilm
  assert_matches 'cannot have ExpiredObjectAllVersions' "$output"
  mc ilm rule rm --id kvctl:90min:short/ k/ilm
  assert_equal 3 "$(rules ilm/ | wc -l)"
  mc ilm rule rm --all --force k/ilm
  assert_equal '' "$(rules ilm/)"
}

# bats test_tags=slow
@test "a lifecycle with a date that has passed deletes the objects with its tag, and no others" {
  s3_curl -X PUT "$ENDPOINT/dated"
  s3_curl --upload-file value -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' -H 'x-amz-tagging: keep=yes' "$ENDPOINT/dated/a"
  s3_curl --upload-file value -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' -H 'x-amz-tagging: keep=no' "$ENDPOINT/dated/b"
  aws --endpoint-url "$ENDPOINT" s3api put-bucket-lifecycle-configuration --bucket dated --lifecycle-configuration \
    '{"Rules": [{"Status": "Enabled", "Filter": {"Tag": {"Key": "keep", "Value": "no"}}, "Expiration": {"Date": "2020-01-01"}}]}'
  eventually 120 is_gone dated/b
  assert_equal text "$(s3_curl "$ENDPOINT/dated/a")"
}

is_gone() { [[ $(http --user "main:$SECRET" "$(url 3 "$1")") == 404 ]]; }

# bats test_tags=slow,needs:s3cmd
@test "s3cmd sets a lifecycle, CORS and the bucket's ACL" {
  printf '[default]\naccess_key = main\nsecret_key = %s\nhost_base = 127.0.0.2:%s\nhost_bucket = 127.0.0.2:%s\nuse_https = False\n' \
    "$SECRET" "$PORT" "$PORT" >s3cfg
  s3cmd() { command s3cmd --config s3cfg "$@"; }
  s3cmd mb s3://s3cmd
  echo '<?xml version="1.0" encoding="UTF-8"?><LifecycleConfiguration><Rule><ID>old</ID><Status>Enabled</Status><Filter></Filter>
    <Expiration><Days>30</Days></Expiration></Rule></LifecycleConfiguration>' >lifecycle
  s3cmd setlifecycle lifecycle s3://s3cmd
  s3cmd getlifecycle s3://s3cmd | grep '<Days>30</Days>'
  s3cmd expire --expiry-days 2 --expiry-prefix tmp/ s3://s3cmd
  echo '<CORSConfiguration><CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod></CORSRule></CORSConfiguration>' >cors
  s3cmd setcors cors s3://s3cmd
  s3cmd setacl --acl-public s3://s3cmd
  assert_equal $'s3cmd/tmp/ expires after 2d\ns3cmd/ origins: * (GET)\ns3cmd/ public: read, list' "$(rules s3cmd/)"
  s3cmd info s3://s3cmd | grep 'anon.*READ'
  s3cmd dellifecycle s3://s3cmd
  s3cmd delcors s3://s3cmd
  s3cmd setacl --acl-private s3://s3cmd
  assert_equal '' "$(rules s3cmd/)"
}

# bats test_tags=slow
@test "OpenTofu applies a bucket's settings, finds no difference afterwards, and destroys them" {
  if [[ ! ${OPENTOFU-} ]]; then skip "OPENTOFU=DIR names no environment with conda-forge's opentofu and terraform-provider-aws"; fi
  export TF_VAR_endpoint=$ENDPOINT TF_IN_AUTOMATION=1 CHECKPOINT_DISABLE=1
  cp "$HELPERS/data/bucket.tf" .
  "$OPENTOFU/bin/tofu" init -no-color -plugin-dir "$OPENTOFU/plugins"
  "$OPENTOFU/bin/tofu" apply -no-color -auto-approve
  assert_equal 11 "$(rules tofu/ | wc -l)"
  "$OPENTOFU/bin/tofu" plan -no-color -detailed-exitcode
  "$OPENTOFU/bin/tofu" destroy -no-color -auto-approve
  assert_equal '' "$(rules tofu/)"
}
