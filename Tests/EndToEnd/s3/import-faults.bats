# kvctl follow --once from sources that list wrongly, refuse objects or lose them. All tests share a cluster, and each has its own buckets.

# shellcheck disable=SC2030,SC2031,SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/s3
load ../helpers/lib/stores
load ../helpers/lib/setups

readonly ODD_HOST=127.0.0.6 ODD_PORT=9000
readonly ARCHIVED='class=GLACIER refuse=403:InvalidObjectState'

setup_file() {
  prepare_cluster closed
  export BUCKETS=$BATS_FILE_TMPDIR/buckets
  mkdir "$BUCKETS"
  setpriv --pdeathsig KILL /usr/bin/python3 "$HELPERS/fakes/odd_store.py" "$ODD_HOST" "$ODD_PORT" "$BUCKETS" >odd-store.log 2>&1 3>&- &
  export ODD_STORE=$!
  start_cluster
  eventually 30 nc -z "$ODD_HOST" "$ODD_PORT"
}

teardown_file() {
  kill -KILL "$ODD_STORE"
  remove_cluster
}

setup() {
  enter_test
  use_s3
  write_old_key
  FROM=http://$ODD_HOST:$ODD_PORT
}

teardown() {
  cat "$BATS_FILE_TMPDIR/odd-store.log"
  kill_store
  kill_started
}

# stock BUCKET [WORD...]: gives the odd store a bucket with the versions on standard input. odd_store.py explains both.
stock() { { echo "${*:2}" && cat; } >"$BUCKETS/$1"; }

# mend BUCKET WORD: removes that oddity from the bucket's versions.
mend() { sed -i "s/ $2//" "$BUCKETS/$1"; }

follow() { kvctl follow --from "$FROM" --key-file old.key --once --yes --retries 3 "$@"; }

# s3_get PATH CURL-ARGUMENT...: prints the body, or the status of an error.
s3_get() {
  local status
  if status=$(s3_curl --output body --write-out '%{http_code}' "${@:2}" "$ENDPOINT/$1"); then cat body; else echo "$status"; fi
}

# s3_put PATH CURL-ARGUMENT...
s3_put() { s3_curl -X PUT --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "${@:2}" "$ENDPOINT/$1"; }

# has_history KEY TEXT: the bytes of the key's versions here, oldest first, are the words of the text.
has_history() {
  local id found=()
  for id in $(kvctl versions --encoded "$1" | cut -d ' ' -f 1 | tac); do found+=("$(s3_get "$1?versionId=$id")"); done
  assert_equal "$1: $2" "$1: ${found[*]}"
}

keys_here() { kvctl ls "$1/" | sed "s|^$1/||" | paste -s -d ' '; }

is_open() { kvctl put "$1/written-here" - <<<text && kvctl rm "$1/written-here"; }

is_closed() {
  local output
  run -1 kvctl put "$1/written-here" - <<<text
  assert_matches "$1/ follows" "$output"
}

# names KEY REASON: the output of the last run has exactly one line that gives up the key, and that line matches the reason.
names() {
  assert_equal "$1: 1" "$1: $(grep -cF "kvctl: $1: left as it is: " <<<"$output")"
  assert_matches "$2" "$(grep -F "kvctl: $1: left as it is: " <<<"$output")"
}

# lacks BUCKET COUNT: the last run has ended as complete, except for so many keys.
lacks() { assert_matches "$1/: all is there but $2 keys?, named above; clients can write there" "${lines[-1]}"; }

is_complete() { assert_matches "^$1/: all is there: " "${lines[-1]}"; }

@test "after the source was emptied, a second import deletes all, and its advice brings all back" {
  seq -f 'photo-%02g bytes' 12 | stock emptied
  follow emptied/
  local all advice
  all=$(keys_here emptied)
  stock emptied </dev/null
  follow emptied/ --dry-run
  assert_equal '' "$(kvctl rule list | grep emptied/)"
  run -0 follow emptied/
  assert_matches 'deleted 12 values' "$output"
  assert_matches '30 days' "$output"
  advice=$(grep -o 'kvctl undelete -r emptied/' <<<"$output" | sort -u)
  assert_equal '' "$(keys_here emptied)"
  # The rule keeps what the import has deleted, and nothing that clients replace later.
  for text in one two; do kvctl put emptied/later - <<<"$text"; done
  kvctl rm emptied/later
  $advice
  assert_equal "$all" "$(keys_here emptied)"
  assert_equal bytes "$(s3_get emptied/photo-12)"
}

# bats test_tags=slow
@test "a hundred deletions among more keys stay recoverable, and a few set no rule" {
  seq -f '%03g bytes' 105 | stock thinned
  follow thinned/
  seq -f '%03g bytes' 102 | stock thinned
  run -0 follow thinned/
  assert_matches 'deleted 3 values' "$output"
  [[ $output != *undelete* ]]
  assert_equal '' "$(kvctl rule list | grep thinned/)"
  seq -f '%03g bytes' 2 | stock thinned
  run -0 follow thinned/
  assert_matches 'kvctl undelete -r thinned/' "$output"
  assert_equal '001 002' "$(keys_here thinned)"
  kvctl undelete -r thinned/
  assert_equal "$(seq -s ' ' -f %03g 102)" "$(keys_here thinned)"
}

@test "a marker that is not encoded, or that lies beyond its page, skips no version" {
  local marker key
  for marker in raw last; do
    # A plain listing cannot make up for these versions: they are old, and the second key is deleted.
    printf '%s\n' '%25C3%25A9-'{1,2}' '{old,new} '%25C3%25A9-2 -' {a+b,a-b,photo}' '{old,new} |
      stock "$marker-marker" versioned page=3 "marker=$marker"
    run -0 follow "$marker-marker/" --verify
    assert_matches 'all is there: 4 objects .* 6 old versions .* 1 delete marker' "$output"
    for key in %25C3%25A9-1 a%2Bb a-b photo; do has_history "$marker-marker/$key" 'old new'; done
    has_history "$marker-marker/%25C3%25A9-2" 'old new 405'
  done
}

@test "keys and current versions that the listing of versions lacks are found by the plain listing" {
  stock unlisted versioned page=2 <<EOF
alone old unlisted=bucket
alone new unlisted=bucket
listed only
never only unlisted=always
newest old
newest new unlisted=always
z-last only unlisted=always
EOF
  run -0 follow unlisted/ --verify
  is_complete unlisted
  run -0 follow unlisted/
  [[ $output != *copied* && $output != *deleted* ]]
  has_history unlisted/alone 'old new'
  has_history unlisted/newest 'old new'
  for key in listed never z-last; do has_history "unlisted/$key" only; done
}

@test "keys with U+0080 to U+009F can be read through S3 after their import" {
  local key keys=(a%C2%80 Gr%C3%83%C2%B6%C3%83%C2%9Fe.pdf)
  printf '%s bytes\n' "${keys[@]}" | stock misread
  run -0 follow misread/
  is_complete misread
  for key in "${keys[@]}"; do
    assert_equal bytes "$(s3_get "misread/$key")"
    s3_curl --head --output /dev/null "$ENDPOINT/misread/$key"
    s3_put "misread/$key" --data other
    assert_equal other "$(s3_get "misread/$key")"
    s3_curl -X DELETE "$ENDPOINT/misread/$key"
    assert_equal 400 "$(s3_get "misread/$key")"
  done
}

@test "an archived version is foreseen and named, blocks nothing, and can be accepted as missing" {
  stock archive versioned <<EOF
current old
current new class=DEEP_ARCHIVE refuse=403:InvalidObjectState
instant only class=GLACIER_IR
middle first
middle second $ARCHIVED
middle third
oldest old $ARCHIVED
oldest new
restored only class=GLACIER
EOF
  run -0 follow archive/ --dry-run
  for key in current middle oldest restored; do assert_matches archived "$(grep "archive/$key: " <<<"$output")"; done
  assert_matches 'may be missing: 4 keys with archived versions' "$output"
  for turn in first repeated; do
    run -1 follow archive/
    for key in current middle oldest; do names "archive/$key" InvalidObjectState; done
    lacks archive 3
    [[ $turn == first || $output != *'archive/: copied'* ]]
    assert_equal '' "$(kvctl rule list | grep 'archive/.*follow')"
  done
  run -0 follow archive/ --accept-missing --verify
  for key in current middle oldest; do names "archive/$key" InvalidObjectState; done
  lacks archive 3
  has_history archive/current old
  has_history archive/middle 'first third'
  has_history archive/oldest new
  for key in instant restored; do has_history "archive/$key" only; done
  # Once the source has restored a current version, the next run brings it.
  mend archive 'class=DEEP_ARCHIVE refuse=403:InvalidObjectState'
  run -1 follow archive/
  lacks archive 2
  has_history archive/current 'old new'
  is_open archive
}

@test "--current-only reads no old version, and a later run brings changes and deletions" {
  stock present versioned <<EOF
a old $ARCHIVED
a new
deleted old
deleted -
later only
EOF
  run -64 kvctl follow present/ --from "$FROM" --key-file old.key --directory follower --yes --current-only
  assert_matches --once "$output"
  run -0 follow present/ --current-only --verify
  is_complete present
  [[ $output != *archived* ]]
  assert_equal $'a v2\nlater v1' "$(cut -d ' ' -f 2,3 "$BUCKETS/present.log" | sort -u)"
  assert_equal 'a later' "$(keys_here present)"
  printf '%s\n' 'a newer' 'later -' >>"$BUCKETS/present"
  follow present/ --current-only
  assert_equal 'a newer' "$(keys_here present) $(s3_get present/a)"
  run -0 follow present/ --current-only
  [[ $output != *copied* ]]
}

@test "objects that are refused for good are named with their reasons, even if one is the bucket's first" {
  stock refused <<EOF
a-customer-key bytes refuse=400:InvalidRequest
argument bytes refuse=400:InvalidArgument
decompressed bytes times=100 gzip=always
large-metadata bytes x-amz-meta-note:$(printf %05000d 0)
missing-metadata bytes x-amz-missing-meta:1
readable bytes
uri bytes refuse=400:InvalidURI
EOF
  for turn in first repeated; do
    run -1 follow refused/
    names refused/a-customer-key InvalidRequest
    names refused/argument InvalidArgument
    names refused/decompressed length
    names refused/large-metadata 'do not fit'
    names refused/missing-metadata x-amz-missing-meta
    names refused/uri InvalidURI
    lacks refused 6
    [[ $turn == first || $output != *'refused/: copied'* ]]
    is_open refused
  done
  assert_equal readable "$(keys_here refused)"
}

@test "a version that the access key may not read is skipped only with --skip-denied" {
  printf '%s\n' 'a old refuse=403:AccessDenied' 'a new' | stock denied versioned
  run -1 follow denied/ --accept-missing
  assert_matches 'denied/a .*403 AccessDenied' "$output"
  is_closed denied
  run -1 follow denied/ --skip-denied
  names denied/a AccessDenied
  lacks denied 1
  has_history denied/a new
  is_open denied
}

# times_out_at_source: runs the import of `failing` with a short timeout, and fails unless it has asked for the stalled version.
times_out_at_source() {
  mkdir -p impatient.conf.d
  cp -p "$CLUSTER/node1.conf" impatient.conf
  cp -p "$CLUSTER"/node1.conf.d/*.conf impatient.conf.d
  printf '%s\n' '[Limits]' IdleTimeout=1s >impatient.conf.d/timeout.conf
  "$KVCTL" follow failing/ --from "$FROM" --key-file old.key --once --yes --retries 0 --accept-missing --config impatient.conf || true
  grep -q '^GET stalled ' "$BUCKETS/failing.log"
}

@test "no version is skipped after a 5xx, a lost connection or a timeout, whatever the options accept" {
  stock failing versioned <<EOF
500 old refuse=500:InternalError
500 new
501 old refuse=501:InvalidRequest
501 new
503 old refuse=503:SlowDown
503 new
dropped old hang-up
dropped new
idle old refuse=400:RequestTimeout
idle new
readable only
EOF
  run ! follow failing/ --retries 0 --accept-missing --skip-denied
  assert_matches '5 keys failed' "$output"
  [[ $output != *'left as it is'* && $output != *'all is there'* ]]
  assert_equal readable "$(keys_here failing)"
  is_closed failing
  printf '%s\n' 'stalled old stall' 'stalled new' >>"$BUCKETS/failing"
  # On a busy machine the short timeout may end a run before it reaches the source.
  eventually 60 times_out_at_source
  assert_equal readable "$(keys_here failing)"
  is_closed failing
  mend failing '\(refuse=.*\|hang-up\|stall\)$'
  run -0 follow failing/
  for key in 500 501 503 dropped idle stalled; do has_history "failing/$key" 'old new'; done
}

@test "a refused range fails the key, but does not skip a version that can be read from its start" {
  stock rangeless versioned <<EOF
key 0123456 times=200000 cut no-ranges
key new
EOF
  run ! follow rangeless/ --accept-missing
  assert_matches '1 key failed' "$output"
  run -0 follow rangeless/
  is_complete rangeless
}

@test "objects without an ETag are copied and counted as unproved, and only their broken downloads start over" {
  stock untagged <<EOF
answer bytes sent-tag=
both bytes listed-tag= sent-tag=
broken 0123456 times=200000 cut listed-tag= sent-tag=
listing bytes listed-tag=
resumed 0123456 times=200000 cut
EOF
  run -0 follow untagged/
  is_complete untagged
  # An ETag in only one of both places may prove the bytes.
  assert_matches 'no ETag proves the bytes of [234] values' "$output"
  assert_equal $'GET broken v1\nGET broken v1\nGET resumed v1\nGET resumed v1 Range' "$(grep -E '^GET (broken|resumed)' "$BUCKETS/untagged.log" | sort)"
  for key in answer both listing; do assert_equal bytes "$(s3_get "untagged/$key")"; done
  for key in broken resumed; do s3_get "untagged/$key" | cmp - <(yes 0123456 | head -n 200000 | tr -d '\n'); done
  run -0 follow untagged/ --verify
  [[ $output != *copied* ]]
}

@test "an empty folder object whose ETags differ, as in an encrypted bucket, is copied once" {
  stock folders <<EOF
listed/ none times=0 listed-tag=0123456789abcdef0123456789abcdef x-amz-server-side-encryption:AES256
sent/ none times=0 sent-tag=0123456789abcdef0123456789abcdef x-amz-server-side-encryption:AES256
EOF
  run -0 follow folders/
  assert_matches 'copied 2 values' "$output"
  run -0 follow folders/ --verify
  [[ $output != *copied* ]]
  assert_equal '' "$(s3_get folders/listed/)$(s3_get folders/sent/)"
}

@test "objects that the source decompresses on the way arrive as they are stored" {
  printf '%s\n' 'chunks text times=50 gzip=chunks' 'length text times=50 gzip=length' | stock compressed
  run -0 follow compressed/ --verify
  [[ $output != *'no ETag proves'* ]]
  for key in chunks length; do
    s3_get "compressed/$key" --dump-header headers | cmp - <(curl --silent --header 'Accept-Encoding: gzip' "$FROM/compressed/$key")
    grep -qi '^Content-Encoding: gzip' headers
  done
}

@test "of two versions that are marked as the latest, the one in the plain listing becomes current" {
  printf '%s\n' 'a old latest' 'a new' 'deleted old latest' 'deleted -' 'returned old' 'returned - latest' 'returned new' | stock twins versioned
  follow twins/ --verify
  run -0 follow twins/
  [[ $output != *copied* ]]
  has_history twins/a 'old new'
  has_history twins/deleted 'old 405'
  has_history twins/returned 'old 405 new'
}

@test "a plain listing that shows a replaced or deleted version does not bring it back" {
  printf '%s\n' 'deleted old latest stale' 'deleted -' 'replaced old latest stale' 'replaced new' | stock stale versioned
  follow stale/ --verify
  run -0 follow stale/
  [[ $output != *copied* ]]
  has_history stale/deleted 'old 405'
  has_history stale/replaced 'old new'
}

@test "a version that is listed twice is copied once" {
  printf '%s\n' 'a old twice' 'a new' | stock repeated versioned
  follow repeated/
  has_history repeated/a 'old new'
}

@test "old versions arrive from a source that compares If-Match with the current one" {
  printf '%s\n' 'a old' 'a new' | stock matching versioned matches-current
  follow matching/ --verify
  has_history matching/a 'old new'
  run -1 grep If-Match "$BUCKETS/matching.log"
}

@test "bytes with another ETag than the listed one are neither stored nor accepted as missing" {
  echo 'a bytes sent-tag=0123456789abcdef0123456789abcdef' | stock replaced
  run -1 follow replaced/ --accept-missing
  assert_matches 'replaced/a: .* does not send the version and ETag that it lists' "$output"
  assert_equal '' "$(keys_here replaced)"
  is_closed replaced
}

@test "from kvnode, keys that S3 cannot name and values with large headers are named, and block nothing" {
  local key long
  long=$(printf %01010d 0)
  run_other_kvnode
  FROM=$SOURCE
  s3_curl -X PUT "$SOURCE/native"
  for key in '' a gr%FC%DF.txt "$long" z; do curl --silent --fail -X PUT --data bytes "$SOURCE/native/$key"; done
  curl --silent --fail -X PUT --data bytes --header "x-amz-meta-note: $(printf %03900d 0)" "$SOURCE/native/headers"
  s3_curl -X PUT "$SOURCE/native?versioning=" --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' \
    --data '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>'
  run -0 follow native/ --dry-run
  assert_matches 'not kept: 3 keys' "$output"
  run -1 follow native/
  names native/ .
  names 'native/gr\xfc\xdf.txt' UTF-8
  names "native/$long" 'more than [0-9]+ bytes'
  names native/headers 'do not fit'
  lacks native 4
  assert_equal 'a z' "$(keys_here native)"
  is_open native
  run -0 follow native/ --accept-missing
  lacks native 4
}

@test "an object with SSE-KMS is not copied below a public rule, until the rule is removed" {
  local advice
  stock site <<EOF
private/payroll secret x-amz-server-side-encryption:aws:kms
public/dual secret x-amz-server-side-encryption:aws:kms:dsse
public/logo bytes x-amz-server-side-encryption:AES256
public/payroll secret x-amz-server-side-encryption:aws:kms
EOF
  jq -n '{Version: "2012-10-17", Statement: [{Effect: "Allow", Principal: "*", Action: "s3:GetObject", Resource: "arn:aws:s3:::site/public/*"}]}' \
    >"$BUCKETS/site.policy"
  for turn in first repeated; do
    run -1 follow site/
    for key in dual payroll; do names "site/public/$key" 'kvctl rule remove .*--public'; done
    lacks site 2
    assert_equal 'private/payroll public/logo' "$(keys_here site)"
  done
  assert_equal bytes "$(curl --silent --fail "$ENDPOINT/site/public/logo")"
  advice=$(grep -m 1 -o 'kvctl rule remove [^ ]* --public' <<<"$output")
  $advice
  run -0 follow site/
  assert_equal secret "$(s3_get site/public/payroll)"
  run -22 curl --silent --fail "$ENDPOINT/site/public/payroll"
}

source_rule() { env -u KVNODE_TOKEN_FILE "$KVCTL" rule "$@" --config "$CLUSTER/node5.conf"; }

@test "the rules of kvctl rule set --expire and --origins are imported exactly" {
  run_other_kvnode
  FROM=$SOURCE
  s3_curl -X PUT "$SOURCE/ruled"
  curl --silent --fail -X PUT --data bytes "$SOURCE/ruled/a"
  source_rule set ruled/tmp/ --expire 90min --yes
  source_rule set ruled/ --origins https://app.example.com
  follow ruled/
  assert_equal "$(source_rule list | grep ruled/ | tr -s ' ')" "$(kvctl rule list | grep ruled/ | tr -s ' ')"
  run -0 follow ruled/
  assert_matches 'nothing to do' "$output"
}

settings_here() { kvctl bucket list | cut -d ' ' -f 1 && kvctl rule list && s3_get 'existing?versioning='; }

@test "a start that fails leaves no new bucket, and an existing one as it was" {
  local bucket origins
  s3_put existing
  kvctl rule set existing/ --keep 7d
  settings_here >before
  origins=$(seq -f '<AllowedOrigin>https://%0230g.example</AllowedOrigin>' 3 | tr -d '\n')
  for bucket in absent existing; do
    echo 'a bytes' | stock "$bucket" versioned
    printf '<LifecycleConfiguration><Rule>%s</Rule></LifecycleConfiguration>' \
      '<Status>Enabled</Status><Filter><Prefix>tmp/</Prefix></Filter><Expiration><Days>9</Days></Expiration>' >"$BUCKETS/$bucket.lifecycle"
    # The lifecycle is set first. These rules are valid, but their document is larger than the cluster accepts.
    printf '<CORSConfiguration>%s</CORSConfiguration>' \
      "$(seq -f "<CORSRule><ID>%g</ID>$origins<AllowedMethod>GET</AllowedMethod></CORSRule>" 100)" >"$BUCKETS/$bucket.cors"
    run -1 --separate-stderr follow "$bucket/"
    assert_matches "more than 65536 bytes.*$bucket/ is as it was" "$stderr"
    settings_here | diff before -
  done
  is_open existing
}

# bats test_tags=slow,needs:seaweedfs
@test "from SeaweedFS: all is kept, although its listings are out of order, repeat versions and show deleted objects" {
  run_seaweedfs
  FROM=$SOURCE
  stores_do fill weed-plain
  stores_do fill_histories weed-versions
  for bucket in weed-plain weed-versions; do
    follow "$bucket/" --verify
    run -0 follow "$bucket/"
    [[ $output != *copied* && $output != *deleted* ]]
  done
  stores_do compare weed-plain
  stores_do check_histories weed-versions
}

# bats test_tags=slow,needs:seaweedfs
@test "from SeaweedFS: keys that its listing of versions drops between two pages arrive" {
  run_seaweedfs
  FROM=$SOURCE
  s3_curl --user "$OLD_KEY:$OLD_SECRET" -X PUT "$SOURCE/weed-pages"
  stores_do set_versioning weed-pages Enabled
  # It fills a page in the order of its directories, and continues in the order of bytes.
  stores_do fill_many weed-pages 1001 1
  for key in 6-dropped 6.dropped/x; do stores_do put weed-pages "$key" bytes; done
  run -0 follow weed-pages/
  assert_equal 1003 "$(kvctl ls weed-pages/ | wc -l)"
  for key in 6-dropped 6.dropped/x; do has_history "weed-pages/$key" bytes; done
}

# bats test_tags=slow,needs:minio
@test "from MinIO: an encrypted bucket with a folder object, and a file name that a form has misread" {
  MINIO_KMS_SECRET_KEY=test:$(head -c 32 /dev/urandom | base64) run_minio
  FROM=$SOURCE
  stores_do create_encrypted encrypted
  stores_do put encrypted folder/ ''
  stores_do put encrypted $'Gr\xC3\x83\xC2\xB6\xC3\x83\xC2\x9Fe.pdf' bytes
  follow encrypted/ --verify
  run -0 follow encrypted/
  [[ $output != *copied* ]]
  assert_equal bytes "$(s3_get encrypted/folder/)$(s3_get encrypted/Gr%C3%83%C2%B6%C3%83%C2%9Fe.pdf)"
}
