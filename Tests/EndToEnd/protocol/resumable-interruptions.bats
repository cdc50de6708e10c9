# Resumable uploads that only the client interrupts. The tests share one cluster, and each uses a different key.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/cutter
load ../helpers/lib/parts
load ../helpers/lib/resumable
load ../helpers/lib/setups

setup_file() {
  make_large_value
  prepare_cluster usual
  configure all parts '[Cluster]' PartRetention=1s
  start_cluster
}

teardown_file() { remove_cluster; }

setup() {
  enter_test
  export XDG_CACHE_HOME=$PWD/cache
  random_file value 3000000
}

teardown() {
  if [[ ${cutter-} ]]; then kill "$cutter"; fi
}

@test "a client that speaks the draft is told where to go on before it sends, and what it has sent is kept" {
  {
    printf 'PUT /key HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer %s\r\n' "$MAIN_SECRET"
    printf 'Upload-Draft-Interop-Version: 6\r\nUpload-Complete: ?1\r\nContent-Length: 3000000\r\n\r\n'
    head -c 1234567 value
    eventually 30 grep -q '^Location' fields
  } | talk 1 -N >fields || true
  assert_equal 'HTTP/1.1 104 Upload Resumption Supported 6' "$(head -n 1 fields | tr -d '\r') $(field Upload-Draft-Interop-Version)"
  upload=key$(field Location)
  eventually 30 has_state 2 '204 ?0 1234567'
  assert_equal 201 "$(append 2 1234567 1765433 1)"
  gives 3 key value
  # Others expect no interim answer.
  assert_equal '204 ?1' "$(http -T value -H 'Expect:' -H 'Upload-Complete: ?1' "$(url 1 key)") $(field Upload-Complete)"
  run ! grep 104 <(grep ^HTTP fields)
}

@test "kvctl stores a file anew that an earlier run has stored unseen, if the value has been deleted since" {
  ln -f "$LARGE" value
  start_cutter 1000 2
  "$KVCTL" put unseen value --node 127.0.0.5 3>&- &
  eventually 60 has_cuts 2
  kill -KILL $!
  wait $! || true
  # shellcheck disable=SC2034 # The functions of resumable.bash read it.
  upload="unseen?upload=$(cat "$XDG_CACHE_HOME"/kvctl/upload-*)"
  eventually 60 completes
  del 1 unseen
  "$KVCTL" put unseen value --node 127.0.0.2
  gives 3 unseen value
}

completes() { state 1 >/dev/null && [[ $(append 1 "$(field Upload-Offset)" "$LARGE_BYTES" 1) == 201 ]]; }

@test "the guide's upload with curl goes on" {
  cp value myfile
  example docs/large-values.md 'With `curl`'
  gives 2 mykey myfile
}
