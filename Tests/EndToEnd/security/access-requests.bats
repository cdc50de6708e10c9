# Who may do what: requests with and without tokens, over both dialects and through every node. The tests share one cluster,
# and each has its own keys.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/kvctl
load ../helpers/lib/access

setup_file() {
  cd "$BATS_FILE_TMPDIR" || return
  prepare_suite_cluster
  require_tokens
  new_token all --allow all >all.token
  start_cluster
}

teardown_file() { kill_cluster; }

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  token=$(cat "$BATS_FILE_TMPDIR/all.token")
}

@test "a token opens what it allows, by HTTP and classic, through every node, and nothing else" {
  token=$(new_token backup --allow read,write --prefix backup/)
  assert_matches '^kvnode_[0-9a-f]{32}$' "$token"
  assert_matches "^kvctl: $tokens has backup now; " "$(cat told)"
  assert_matches '^backup=sha256:[0-9a-f]{64} read,write:backup/$' "$(grep -v ^all= "$tokens")"
  reload "${NODES[@]}"
  for node in "${NODES[@]}"; do
    assert_equal 201 "$(http "$token" --upload-file "$tokens" "$(url "$node" "backup/$node")")"
    for other in "${NODES[@]}"; do
      assert_equal 200 "$(http "$token" "$(url "$other" "backup/$node")")"
      cmp body "$tokens"
      raw "$other" "AUTH $token\nGET backup/$node\n" | cmp - "$tokens"
    done
    assert_equal "backup/c$node" "$(raw "$node" "AUTH $token\r\nPUT backup/c$node\r\nvalue")"
    assert_equal 200 "$(curl --silent --output /dev/null --write-out '%{http_code}' -u "backup:$token" "$(url "$node" "backup/c$node")")"
    assert_equal 200 "$(curl --silent --output /dev/null --write-out '%{http_code}' -u ":$token" "$(url "$node" "backup/c$node")")"
    assert_equal 401 "$(curl --silent --output /dev/null --write-out '%{http_code}' -u "else:$token" "$(url "$node" "backup/c$node")")"
    # Nothing tells whether there is such a key.
    for key in "backup/$node" backup/absent; do
      assert_equal 403 "$(http "$token" --request DELETE "$(url "$node" "$key")")"
      assert_equal "DEL $key: the token backup lacks delete permission" "$(cat body)"
    done
    assert_equal 403 "$(http "$token" "$(url "$node" other)")"
    assert_equal 403 "$(http "$token" "$(url "$node" "?list")")"
    assert_equal 403 "$(http "$token" "$(url "$node" "backup/?list")")"
    assert_equal 403 "$(http "$token" "$(url "$node" "?status")")"
    assert_equal "ERROR: GET other: the token backup lacks read permission" \
      "$(raw "$node" "AUTH $token\nGET other\n")"
  done
}

@test "without a token, or with a wrong one, nothing is told and nothing is done" {
  assert_equal 201 "$(http "$token" --upload-file "$tokens" "$(url 1 there)")"
  for node in "${NODES[@]}"; do
    for key in there absent; do
      for method in GET DELETE; do
        assert_equal 401 "$(http '' --request "$method" "$(url "$node" "$key")")"
      done
      assert_equal 401 "$(http '' --upload-file "$tokens" "$(url "$node" "$key")")"
      assert_equal 401 "$(http kvnode_wrong "$(url "$node" "$key")")"
      assert_equal "ERROR: GET $key: a token is needed (Authorization: Bearer, or a line AUTH and the token before the request)" \
        "$(raw "$node" "GET $key\n")"
      assert_equal "ERROR: PUT $key: the token is not known here" "$(raw "$node" "AUTH x\nPUT $key\nvalue")"
    done
    assert_equal 401 "$(http '' "$(url "$node" "?list")")"
    assert_equal 401 "$(http '' "$(url "$node" "?status")")"
    assert_equal 401 "$(http '' "$(url "$node" "?layout")")"
    # A client that only chooses among nodes, such as a load balancer, needs no token.
    assert_equal 200 "$(http '' "$(url "$node" "?health")")"
  done
  assert_equal 401 "$(http '' "$(url 1 there)")"
  assert_matches $'WWW-Authenticate: Bearer realm="kvnode"\r' "$(cat fields)"
  assert_matches $'WWW-Authenticate: Basic realm="kvnode", charset="UTF-8"\r' "$(cat fields)"
  assert_equal 200 "$(http "$token" "$(url 2 there)")"
  cmp body "$tokens"
}

@test "a line AUTH that no request follows is an error, never a silent success" {
  assert_equal "ERROR: the connection ended inside the request" "$(raw 1 "AUTH $token\n")"
  assert_equal "ERROR: AUTH is followed by a token, and the request by a line of its own" "$(raw 1 "AUTH\nGET k\n")"
  assert_equal "ERROR: AUTH is followed by a token, and the request by a line of its own" "$(raw 1 "AUTH $token GET k\n")"
  assert_matches '^ERROR: ' "$(raw 1 "AUTH $token\nAUTH $token\nGET k\n")"
  assert_matches '^ERROR: ' "$(raw 1 "AUTH $token\n\nGET k\n")"
  assert_matches '^ERROR: the first line is longer' "$(raw 1 "AUTH $token\n$(printf 'x%.0s' {1..5000})")"
}

@test "nobody passes for a node who does not know the secret" {
  own=$(key_owned_by 1 own)
  assert_equal 201 "$(http "$token" --upload-file "$tokens" "$(url 3 "$own")")"
  marks=(-H 'Kvnode-Relayed-By: node2' -H "Kvnode-Peers: $(fingerprint 1)")
  forged="Kvnode-Signature: $(printf '0%.0s' {1..32}) $(printf '0%.0s' {1..64})"
  for signature in 'X-Nothing: at all' 'Kvnode-Signature: x' "$forged"; do
    assert_equal 403 "$(http '' "${marks[@]}" -H "$signature" "$(url 1 "$own")")"
    assert_equal "GET $own: node2 does not show that it knows the secret of node1 (Secret=)" "$(cat body)"
    assert_equal 403 "$(http "$token" "${marks[@]}" -H "$signature" --request DELETE "$(url 1 "$own")")"
    assert_equal 403 "$(http '' "${marks[@]}" -H "$signature" --data x "$(url 1 "?message")")"
  done
  # The nodes understand each other all the same, and a signature is good for no other node and no other message.
  sign() { # sign METHOD TARGET DIGEST NODE
    /usr/bin/python3 - "$secret" "$(fingerprint 1)" "$@" <<'PY'
import hashlib, hmac, sys
file, fingerprint, method, target, digest, node = sys.argv[1:]
nonce = "00" * 16
text = "\n".join([f"{method} {target}", "node2", fingerprint, "", "", digest, nonce, node])
print("Kvnode-Signature:", nonce, hmac.new(open(file).read().strip().encode(), text.encode(), hashlib.sha256).hexdigest())
PY
  }
  answered() { http '' "${marks[@]}" -H "$(sign "${@:1:4}")" "${@:5}"; }
  assert_equal 200 "$(answered GET "/$own" '' node1 "$(url 1 "$own")")"
  assert_equal 403 "$(answered GET "/$own" '' node3 "$(url 1 "$own")")"
  assert_equal 403 "$(answered GET "/$own" '' node1 --request DELETE "$(url 1 "$own")")"
  digest="sha-256=:$(printf x | openssl dgst -sha256 -binary | base64):"
  assert_equal 403 "$(answered POST '/?message' '' node1 --data x "$(url 1 '?message')")"
  assert_equal "MESSAGE: node2 does not sign what it says" "$(cat body)"
  assert_equal 400 "$(answered POST '/?message' "$digest" node1 -H "Content-Digest: $digest" --data y "$(url 1 '?message')")"
  assert_equal "MESSAGE: it is not the one that was signed" "$(cat body)"
  assert_equal 400 "$(answered POST '/?message' "$digest" node1 -H "Content-Digest: $digest" --data x "$(url 1 '?message')")"
  assert_matches '^MESSAGE: ' "$(cat body)"
  assert_equal 200 "$(http "$token" "$(url 2 "$own")")"
}

@test "kvctl shows a token from a file or the environment, and refuses a file that others can read" {
  echo "$token" >token
  chmod 600 token
  run kvctl put key "$tokens"
  assert_equal 1 "$status"
  assert_matches 'PUT key: a token is needed \(--token-file FILE, or KVNODE_TOKEN_FILE\)' "$output"
  kvctl --token-file token put key "$tokens"
  KVNODE_TOKEN_FILE=token kvctl cat key | cmp - "$tokens"
  KVNODE_TOKEN=$(cat token) kvctl ls | grep -qx key
  KVNODE_TOKEN=$(cat token) kvctl status >/dev/null
  KVNODE_TOKEN=$(cat token) kvctl layout >/dev/null
  chmod 640 token
  run kvctl --token-file token cat key
  assert_equal 78 "$status"
  assert_equal "kvctl: others can read or write the access key in token; run chmod 600 token" "$output"
}
