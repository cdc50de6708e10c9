# The proxies' configurations of docs/network.md, as they stand there: values go through whole, in both directions.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/s3
load ../helpers/lib/setups

setup() {
  proxy=
  enter_test
  prepare_cluster closed
  show_key
  configure all page '[HTTP]' Page=yes '[S3]' Domain=s3.example.com
  start_cluster
}

teardown() {
  if [[ -n $proxy ]]; then kill "$proxy" 2>/dev/null || true; fi
  remove_cluster
}

answers_on() { curl --silent --output /dev/null --max-time 5 "$1/absent"; }

# as_stranger URL: the status of a GET without a key.
as_stranger() { curl --disable --silent --output answer --write-out '%{http_code}' "$@"; }

signed() {
  curl --silent --fail --aws-sigv4 aws:amz:us-east-1:s3 --user "main:$SECRET" --header "x-amz-content-sha256: UNSIGNED-PAYLOAD" "$@"
}

# passes_values URL
passes_values() {
  local url=$1 key
  eventually 20 answers_on "$1"
  random_file value 30000000
  for key in first/value second%20value third; do
    assert_equal 201 "$(curl --silent --output answer --write-out '%{http_code}' -T value "$url/$key")"
    curl --silent --fail "$url/$key" | cmp - value
    # Its owner has it whole, whatever the proxy has done.
    curl --silent --fail "http://127.0.0.4:7776/$key" | cmp - value
  done
  # Without a length, in chunks.
  curl --silent --fail -T - "$url/chunked" <value
  curl --silent --fail "http://127.0.0.3:7776/chunked" | cmp - value
  assert_equal 206 "$(curl --silent --output part --write-out '%{http_code}' -r 1000-1999 "$url/third")"
  cmp part <(tail -c +1001 value | head -c 1000)
  assert_equal 204 "$(curl --silent --output answer --write-out '%{http_code}' -X DELETE "$url/third")"
  curl --silent --fail "$url/?list" | jq -e '[.values[].key] == ["chunked", "first/value", "second%20value"]'
  # The signature holds for the host that the client has asked.
  signed "$url/signed" -X PUT
  signed "$url/signed/object" -T value
  signed "$url/signed/object" | cmp - value
}

# passes_uploads URL: interim answers are passed on or left out, and the final one arrives.
passes_uploads() {
  local url=$1 upload draft=(--silent --max-time 60 -H 'Upload-Draft-Interop-Version: 6')
  assert_equal 201 "$(curl "${draft[@]}" --write-out '%{http_code}' -T value -H 'Expect:' -H 'Upload-Complete: ?1' "$url/whole")"
  curl --silent --fail "$url/whole" | cmp - value
  upload=$(head -c 20000000 value | curl "${draft[@]}" --write-out '%header{location}' -T - -H 'Upload-Complete: ?0' "$url/pieces")
  assert_equal 20000000 "$(curl "${draft[@]}" --head --output answer --write-out '%header{upload-offset}' "$url/pieces$upload")"
  assert_equal 201 "$(tail -c +20000001 value | curl "${draft[@]}" --write-out '%{http_code}' -T - -X PATCH \
    -H 'Upload-Offset: 20000000' -H 'Upload-Complete: ?1' "$url/pieces$upload")"
  curl --silent --fail "$url/pieces" | cmp - value
}

# start_nginx: with the input as its section `http`.
start_nginx() {
  command -v nginx >/dev/null || skip 'nginx is not installed'
  {
    # The workers must reach the test's directory for their cache.
    echo "user $(id -un) $(id -gn); daemon off; pid nginx.pid; error_log stderr; events {}"
    echo 'http { access_log off;'
    cat
    echo '}'
  } >nginx.conf
  nginx -p "$PWD" -c "$PWD/nginx.conf" >nginx.log 2>&1 3>&- &
  proxy=$!
}

# start_haproxy: with the input as its configuration.
start_haproxy() {
  command -v haproxy >/dev/null || skip 'HAProxy is not installed'
  cat >haproxy.cfg
  haproxy -c -f haproxy.cfg
  haproxy -db -f haproxy.cfg >haproxy.log 2>&1 3>&- &
  proxy=$!
}

@test "nginx" {
  start_nginx < <(snippet docs/network.md 'nginx:')
  passes_values http://127.0.0.1:8080
  passes_uploads http://127.0.0.1:8080
  assert_equal 401 "$(as_stranger http://127.0.0.1:8080/whole)"
}

@test "nginx as a cache of a public bucket" {
  echo text >value
  for key in public private; do curl --silent --fail -T value "$(url 1 "photos/$key")"; done
  kvctl rule set photos/public --public --yes
  start_nginx < <(snippet docs/network.md '### A cache for a public bucket')
  eventually 20 answers_on http://127.0.0.1:8083
  for expected in MISS HIT; do
    assert_equal "text $expected" "$(curl --silent --write-out '%header{x-cache}' http://127.0.0.1:8083/public | paste -sd ' ')"
  done
  assert_equal 403 "$(curl --silent --output answer --write-out '%{http_code}' http://127.0.0.1:8083/private)"
}

@test "HAProxy" {
  start_haproxy < <(snippet docs/network.md 'HAProxy:')
  passes_values http://127.0.0.1:8081
  passes_uploads http://127.0.0.1:8081
  assert_equal 401 "$(as_stranger http://127.0.0.1:8081/whole)"
}

# make_site PORT: a certificate for s3.example.org that is not of the cluster's authority. curl finds that name at this port.
make_site() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj /CN=s3.example.org \
    -addext subjectAltName=DNS:s3.example.org -keyout site.key -out trusted.pem
  cat trusted.pem site.key >"$CLUSTER/node1/site.pem"
  mv site.key "$CLUSTER/node1"
  printf '%s\n' "cacert = $PWD/trusted.pem" "resolve = s3.example.org:$1:127.0.0.1" >>"$CLUSTER/.curlrc"
}

on_node1() { sed "s|/etc/kvnode|$CLUSTER/node1|"; }

# passes_by_name URL: under a name that the cluster does not know.
passes_by_name() {
  passes_values "$1"
  passes_uploads "$1"
}

# bats test_tags=slow,only:readme
@test "nginx that encrypts on both sides" {
  make_site 8443
  start_nginx < <(snippet docs/network.md 'nginx encrypted:' | on_node1)
  passes_by_name https://s3.example.org:8443
}

# bats test_tags=slow,only:readme
@test "HAProxy that encrypts on both sides" {
  make_site 8444
  start_haproxy < <(snippet docs/network.md 'HAProxy encrypted,' | on_node1)
  passes_by_name https://s3.example.org:8444
}

# bats test_tags=needs:varnishd
@test "Varnish" {
  command -v varnishd >/dev/null || skip 'Varnish is not installed'
  snippet docs/network.md 'Varnish,' >values.vcl
  varnishd -F -j none -n "$PWD/varnish" -a 127.0.0.1:8082 -T none -f "$PWD/values.vcl" -s malloc,128m >varnish.log 2>&1 3>&- &
  proxy=$!
  eventually 20 answers_on http://127.0.0.1:8082
  random_file value 30000000
  assert_equal 201 "$(curl --silent --output answer --write-out '%{http_code}' -T value \
    -H 'Cache-Control: max-age=60' http://127.0.0.1:8082/value)"
  curl --silent --fail http://127.0.0.1:8082/value | cmp - value
  # The cache gives no stranger what a key has fetched.
  assert_equal 401 "$(as_stranger http://127.0.0.1:8082/value)"
  curl --silent --fail -T value -H 'Cache-Control: max-age=60' http://127.0.0.1:8082/public/value
  kvctl rule set public/ --public --yes
  assert_equal 200 "$(as_stranger http://127.0.0.1:8082/public/value)"
  cmp answer value
  # The second time it comes from the cache, whose copies have two transactions in X-Varnish.
  assert_equal 200 "$(as_stranger --dump-header fields http://127.0.0.1:8082/public/value)"
  cmp answer value
  assert_matches 'X-Varnish: [0-9]+ [0-9]+' "$(cat fields)"
  passes_uploads http://127.0.0.1:8082
}
