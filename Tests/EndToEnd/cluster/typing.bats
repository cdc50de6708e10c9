# What administrators type and editors save: other cases, misspelt names, other line ends and encodings.

# shellcheck disable=SC2154,SC2030,SC2031 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/kvctl
load ../helpers/lib/certificates

setup() {
  prepare_test_cluster
  rm -rf "$CLUSTER"/node?
  cd "$BATS_TEST_TMPDIR" || return
  KVCTL=${KVNODE%/*}/kvctl
  configuration=$CLUSTER/node1.conf
  sed -i '/^\[Peers\]/,$d' "$configuration"
  umask 077
}

teardown() { kill_cluster; }

check() { "$KVNODE" --config "$configuration" --check-config "$@"; }

status_of_get() { curl --silent --output /dev/null --write-out '%{http_code}' "$(url 1 key)"; }

is_healthy() { curl --silent --fail --output /dev/null http://127.0.0.1:7777/healthz; }

start_healthy() {
  start_node 1
  eventually 30 is_healthy
}

# Leaves a store with one value, without the record that earlier releases do not make.
store_of_earlier_release() {
  start_healthy
  assert_equal key "$(raw 1 'PUT key\nvalue')"
  kill_node 1
  setfattr --remove user.kvnode.case-sensitive "$CLUSTER/node1/id"
}

utf16() { iconv --to-code UTF-16; }

@test "replicas=3 gives three copies, and [access] closes the host" {
  write_test_configurations
  configure all slip '[cluster]' replicas=3 '[access]' anonymous=status allowedpeers=127.0.0.0/8
  start_cluster
  has_three_copies() { [[ $(curl --silent "$(url 1 '?layout')" | jq .current.replicas) == 3 ]]; }
  eventually 60 has_three_copies
  assert_equal 403 "$(status_of_get)"
}

@test "ignored lines are notes in kvctl status, with the nearest name, until they are corrected" {
  configure 1 slip '[Cluster]' Replcas=1 '[Node]' DataDirectory=/nowhere "DataDirectory=$CLUSTER/node1"
  touch "$configuration.d/more.conf.txt"
  start_healthy
  ends_with 0 kvctl status
  assert_matches 'note: node1: check the configuration: .*slip.conf:2: Replcas=…: .* did you mean Replicas=\?' "$output"
  assert_matches 'slip.conf:4: DataDirectory=…: ignored, because line 5 sets it again' "$output"
  assert_matches 'more.conf.txt: ignored, because its name does not end in .conf' "$output"
  rm "$configuration.d"/{slip.conf,more.conf.txt}
  reload_and_wait 1
  ends_with 0 kvctl status
  [[ $output != *configuration* ]]
}

@test "an ignored line about access is refused by a reload, and is a problem after a start" {
  configure 1 access '[Access]' Anonymous=status
  start_healthy
  configure 1 access '[Acess]' Anonymous=status
  ends_with 78 check --quiet
  assert_matches '^kvnode: .*access.conf:1: \[Acess\]: unknown section, ignored; did you mean \[Access\]\?' "$stderr"
  kill -HUP "$(node_pid 1)"
  eventually 10 has_metric 1 kvnode_configuration_refused 1
  assert_equal 403 "$(status_of_get)"
  kill_node 1
  start_healthy
  ends_with 1 kvctl status
  assert_matches 'problem: node1: check the configuration: .*did you mean \[Access\]\?' "$output"
}

@test "the first start after an upgrade names the lines that were ignored, and succeeds once they are corrected" {
  local advice='this line was ignored before the upgrade; write'
  store_of_earlier_release
  configure 1 slip '[Node]' "datadirectory=$CLUSTER/other" '[limits]' MaxValueSize=5 '[Cluster]' secret=0123456789abcdef
  ends_with 78 timeout 120 "$KVNODE" --config "$configuration"
  assert_matches "slip.conf:2: $advice DataDirectory= .*slip.conf:3: $advice \\[Limits\\] .*slip.conf:6: $advice Secret= " "$stderr"
  [[ $stderr != *0123456789abcdef* && ! -e $CLUSTER/other ]]
  ends_with 78 check
  assert_matches "$advice DataDirectory=" "$stderr"

  configure 1 slip '[Limits]' MaxValueSize=5
  start_healthy
  assert_equal value "$(get 1 key)"
  kill_node 1
  configure 1 slip '[limits]' maxvaluesize=5
  start_healthy
  assert_matches 'more than 5 bytes' "$(raw 1 'PUT key\nlonger')"
}

@test "the check after an upgrade concerns only the sections that the previous release still ignored" {
  store_of_earlier_release
  setfattr --name user.kvnode.case-sensitive --value 'Cluster TLS' "$CLUSTER/node1/id"
  configure 1 slip '[limits]' maxvaluesize=5 '[Cluster]' replicas=3
  ends_with 78 timeout 120 "$KVNODE" --config "$configuration"
  assert_matches '^kvnode: [^ ]*slip.conf:4: .* write Replicas= to let it take effect, or remove it$' "$stderr"
  configure 1 slip '[limits]' maxvaluesize=5
  start_healthy
  assert_matches 'more than 5 bytes' "$(raw 1 'PUT key\nlonger')"
}

@test "a new store needs no such check, even if its first start has failed" {
  touch key
  configure 1 slip '[limits]' maxvaluesize=5
  configure 1 tls '[TLS]' Certificate=/dev/null "PrivateKey=$PWD/key"
  ends_with 78 timeout 120 "$KVNODE" --config "$configuration"
  assert_matches '\[TLS\]: ' "$stderr"
  rm "$configuration.d/tls.conf"
  start_healthy
}

@test "a store that is restored from a snapshot needs no such check" {
  configure 1 slip '[limits]' maxvaluesize=5
  start_healthy
  kvctl snapshot begin
  kvctl snapshot finish
  kill_node 1
  rsync -aX "$CLUSTER/node1/snapshot/" backup/
  rm -r "$CLUSTER/node1"
  rsync -aX backup/ "$CLUSTER/node1/"
  ends_with 0 check
}

@test "a token is the same in each form that editors save" {
  token=$("$KVCTL" access-key new admin --allow all --file tokens)
  sed -i '1s/^/\xef\xbb\xbf/; s/$/ \r/' tokens
  configure 1 access '[Access]' "Tokens=$PWD/tokens" Anonymous=none
  start_healthy
  for form in '%s\r\n' '\xef\xbb\xbf%s' '%s \n' '\n\t%s\n \n\n' '%s\r'; do
    # shellcheck disable=SC2059 # The form is the format.
    printf "$form" "$token" >token
    kvctl ls --token-file token
  done
  KVNODE_TOKEN=$token$'\r' kvctl ls
  printf '%s\n' "$token" "$token" >token
  ends_with 78 kvctl ls --token-file token
}

@test "UTF-16 is named as the cause in every file, and so is a tokens' file that is too large" {
  local setting cause='the file is in UTF-16; save it as UTF-8'
  mkdir "$CLUSTER/pem"
  make_authority hosts
  make_certificate 1 hosts IP:127.0.0.1
  utf16 <"$CLUSTER/pem/1.pem" >wide
  for setting in Access:Tokens Cluster:Secret TLS:{Certificate,PrivateKey,PeerAuthorities}; do
    configure 1 1-tls '[TLS]' "Certificate=$CLUSTER/pem/1.pem" "PrivateKey=$CLUSTER/pem/1.key"
    configure 1 2-wide "[${setting%:*}]" "${setting#*:}=$PWD/wide"
    ends_with 78 check
    assert_matches "^kvnode: (\\[TLS\\]: )?$PWD/wide: $cause\$" "$stderr"
  done
  for option in --token-file --ca --config; do
    ends_with 78 "$KVCTL" ls --node 127.0.0.1 $option wide
    assert_equal "kvctl: wide: $cause" "$stderr"
  done
  head -c 2M /dev/zero | tr '\0' '\n' >large
  configure 1 2-wide '[Access]' "Tokens=$PWD/large"
  ends_with 78 check
  assert_equal "kvnode: $PWD/large: the file is too large: expected at most 1 MiB" "$stderr"
}

@test "hosts may be separated by blanks or commas" {
  start_healthy
  for nodes in '127.0.0.2 127.0.0.1' '127.0.0.2, 127.0.0.1' $'127.0.0.2\r\n127.0.0.1\r\n'; do
    KVNODE_NODES=$nodes "$KVCTL" ls
  done
  "$KVCTL" ls --node '127.0.0.2, 127.0.0.1'
}

@test "kvctl trusts the authority of the configuration that it has read, and otherwise names --ca" {
  mkdir "$CLUSTER/pem"
  make_authority hosts
  make_authority others
  make_certificate 1 hosts IP:127.0.0.1
  configure 1 tls '[TLS]' "Certificate=$CLUSTER/pem/1.pem" "PrivateKey=$CLUSTER/pem/1.key" \
    "PeerAuthorities=$CLUSTER/pem/hosts.pem" Required=clients
  start_healthy
  kvctl ls
  ends_with 4 "$KVCTL" ls --node https://127.0.0.1
  assert_matches 'the certificate: .*; name its authority with --ca FILE or KVNODE_CA$' "$stderr"
  ends_with 4 kvctl ls --ca "$CLUSTER/pem/others.pem"
  assert_matches 'its authority is not in .*/others.pem' "$stderr"
  ends_with 1 "$KVCTL" ls --node 127.0.0.1
  assert_matches 'must be encrypted .*; use https:// .* --ca FILE' "$stderr"
  # For a user who cannot read the file, the system's authorities still count.
  mv "$CLUSTER/pem/hosts.pem" system.pem
  SSL_CERT_FILE=system.pem kvctl ls
  ends_with 4 kvctl ls
  assert_matches 'hosts.pem cannot be read .*--ca' "$stderr"
}

@test "kvctl warns once of keys that begin with s3://, and takes them as they are" {
  start_healthy
  echo picture | tee a.png >b.png
  ends_with 0 kvctl put s3://photos/d.png a.png
  assert_equal "kvctl: warning: the key begins with s3://, which is taken as part of it; for that S3 address write 'photos/d.png'" "$stderr"
  assert_equal picture "$(get 1 s3://photos/d.png)"
  ends_with 0 kvctl put a.png b.png s3://photos/
  assert_equal 1 "${#stderr_lines[@]}"
  ends_with 0 kvctl get --encoded s3://photos/a.png
  assert_equal '' "$stderr"
}

@test "kvctl's help has the commands first" {
  local words
  for words in --help -h help '' 'layout --help'; do
    # shellcheck disable=SC2086 # Several words, or none.
    assert_equal 'OVERVIEW USAGE SUBCOMMANDS OPTIONS' \
      "$("$KVCTL" $words | grep -oE '^[A-Z][A-Z ]+:' | grep -oE '[A-Z]+:' | uniq | tr -d : | xargs)"
  done
  "$KVCTL" --help | head -n 8 | grep -q '^  put'
}
