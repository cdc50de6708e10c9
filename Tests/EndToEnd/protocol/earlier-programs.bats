# Details that scripts, browsers and CDNs rely on.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/kvctl

setup_file() {
  prepare_suite_cluster
  configure all web '[HTTP]' Page=yes AllowedOrigins=https://site.example '[S3]' Domain=s3.test
  start_cluster
}

teardown_file() { kill_cluster; }

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  echo value >value
}

ask() { curl --silent --show-error --fail "$@"; }

@test "a listing has keys, and starts at a key only with from=" {
  for key in list/a list/c; do put 1 "$key" value; done
  assert_equal '["list/c"]' "$(ask "$(url 1 'list/?list&from=list/b')" | jq -c .keys)"
  assert_equal '{"keys":["list/a","list/c"]}' "$(ask "$(url 1 'list/?list&format=keys')")"
  assert_matches 'use from= to start at a key' "$(curl --silent "$(url 1 'list/?list&start=list/b')")"
}

@test "the admin port counts each refused connection in one series, and answers programs under any name" {
  assert_metric 1 'kvnode_connections_refused_total{reason="too_many"}' 0
  assert_equal 0 "$(ask http://127.0.0.1:7777/metrics | grep -c '^kvnode_connections_refused_total ')"
  assert_equal node1 "$(ask -H 'Host: other.example' http://127.0.0.1:7777/status | jq -r '.nodes[0].node')"
}

is_noted() { ask 'http://127.0.0.1:7777/healthz?verbose' | grep -q quarantine; }

@test "a value in quarantine changes neither /healthz nor the exit status of kvctl status" {
  key=$(key_owned_by 1 damaged)
  put 1 "$key" value
  echo other >"$(value_file "$key" "$key")"
  run -3 "$KVCTL" check --repair --config "$CLUSTER/node1.conf"
  eventually 30 is_noted
  assert_equal ok "$(ask http://127.0.0.1:7777/healthz)"
  eventually 10 "$KVCTL" status --config "$CLUSTER/node1.conf"
}

@test "the fields of CDNs leave a request plain, and the page varies with Accept" {
  put 1 plain value
  ask -H 'x-amz-cf-id: a' -H 'x-amzn-trace-id: b' "$(url 1 plain)" | cmp value
  assert_matches 'Vary: ([A-Za-z]+, )*Accept' "$(ask --head "$(url 1 '')")"
}

@test "a preflight is answered for a bucket that the host names" {
  ask -X OPTIONS --dump-header fields -H 'Host: bucket.s3.test' -H 'Origin: https://site.example' \
    -H 'Access-Control-Request-Method: PUT' "$(url 1 object)"
  grep -qi '^Access-Control-Allow-Origin: https://site.example' fields
}
