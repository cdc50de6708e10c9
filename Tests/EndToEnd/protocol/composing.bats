# What the store has to offer to gateways: digests that are kept, keys of its own, and values made of others.

# shellcheck disable=SC2154 # support.bash and bats set variables.

load ../helpers/lib/support
load ../helpers/lib/s3
load ../helpers/lib/peers
load ../helpers/lib/setups

setup_file() {
  prepare_cluster usual
  configure all log '[Node]' AccessLog=yes
  start_cluster
  open_peer_links
}

teardown_file() { remove_cluster; }

setup() {
  enter_test
  start_killed
  await_cluster
  own=$(key_owned_by 1 "$BATS_TEST_NUMBER-own")
  other=$(key_owned_by 4 "$BATS_TEST_NUMBER-other")
  mapfile -t disks < <(owning_disks "$own")
}

teardown() { kill_started; }

# http CURL-ARGUMENT...: prints the status; the head is left in the file `fields` and the body in `body`.
http() {
  : >body
  curl --silent --max-time 60 --dump-header fields --output body --write-out '%{http_code}' "$@"
}

# field NAME: the value of a field in `fields`.
field() { tr -d '\r' <fields | sed -n "s/^$1: //Ip"; }

# digests FILE: its MD5 and its CRC-32, as Repr-Digest says them.
digests() {
  /usr/bin/python3 - "$1" <<'PYTHON'
import base64, hashlib, sys, zlib
value = open(sys.argv[1], "rb").read()
print(f"md5=:{base64.b64encode(hashlib.md5(value).digest()).decode()}:, "
      f"crc32=:{base64.b64encode(zlib.crc32(value).to_bytes(4, 'big')).decode()}:")
PYTHON
}

# at KEY NAME: the path of a reserved key that lies beside another one.
at() { printf '%%00kvnode/at/%04x/%s' "$(slot_of "$1")" "$2"; }

# store_part PATH FILE: puts a part through the first owner of `own`, and prints the line that names all of it.
store_part() {
  assert_matches '^20[14]$' "$(as_peer "${disks[0]}" "$1" -T "$2")" >&2
  echo "$1 $(field ETag | tr -d '"') 0-$(($(stat -c %s "$2") - 1))"
}

# compose KEY CURL-ARGUMENT...: has that owner make a value as the file `list` says.
compose() { as_peer "${disks[0]}" "$1" -T list -H 'Kvnode-Compose: yes' "${@:2}"; }

# part_name NAME: the name of the file of a reserved key beside `own`.
part_name() { at "$own" "$1" | sed 's:/:%2F:g'; }

@test "digests that a PUT wants are answered and kept, until the next PUT" {
  local key bytes
  for bytes in 0 70000 3000000; do
    random_file value "$bytes"
    for key in "$own" "$other"; do
      assert_matches '^20[14]$' "$(http -T value -H 'Want-Repr-Digest: crc32=1, md5=1' "$(url 1 "$key")")"
      assert_equal "$(digests value)" "$(field Repr-Digest)"
      assert_equal 200 "$(http "$(url 2 "$key")")"
      assert_equal "$(digests value)" "$(field Repr-Digest)"
      assert_equal 200 "$(http --head "$(url 1 "$key")")"
      assert_equal "$(digests value)" "$(field Repr-Digest)"
      assert_equal 204 "$(http -T value -H "Repr-Digest: $(digests value)" "$(url 1 "$key")")"
      assert_equal 200 "$(http "$(url 1 "$key")")"
      assert_equal '' "$(field Repr-Digest)"
    done
  done
  assert_equal 400 "$(http -T value -H 'Want-Repr-Digest: md5' "$(url 1 "$own")")"
}

@test "a value is known by the tag of S3 too, where it is read" {
  local key tag
  echo value >value
  for key in "$own" "$other"; do
    assert_equal 201 "$(http -T value -H 'Want-Repr-Digest: md5=1' "$(url 1 "$key")")"
    tag=$(md5sum <value | cut -d ' ' -f 1)
    assert_equal 304 "$(http -H "If-None-Match: \"$tag\"" "$(url 1 "$key")")"
    assert_equal 200 "$(http -H "If-Match: \"$tag\"" "$(url 1 "$key")")"
    assert_equal 204 "$(http -T value -H 'Want-Repr-Digest: md5=1' -H 'Kvnode-S3: etag=x-2' "$(url 1 "$key")")"
    assert_equal 412 "$(http -H "If-Match: \"$tag\"" "$(url 1 "$key")")"
    assert_equal 206 "$(http -H 'If-Range: "x-2"' -r 0-1 "$(url 1 "$key")")"
    assert_equal 412 "$(http -T value -H 'If-Match: "x-2"' "$(url 1 "$key")")"
    assert_equal x-2 "$(curl --silent "$(url 2 "$key?list")" | jq -r '.values[0].tag')"
  done
}

@test "4,000 bytes are kept beside a value, and one more is refused before anything is stored" {
  local fits
  echo value >value
  fits=$(head -c $((4000 - 15)) /dev/zero | tr '\0' x)
  assert_equal 201 "$(http -T value -H "Kvnode-S3: $fits" "$(url 1 "$other")")"
  assert_equal 200 "$(http "$(url 1 "$other")")"
  assert_equal "$fits" "$(field Kvnode-S3)"
  assert_equal 400 "$(http -T value -H "Kvnode-S3: ${fits}x" "$(url 1 "$own")")"
  assert_matches 'have more than 4000 bytes together' "$(cat body)"
  assert_equal 404 "$(http "$(url 1 "$own")")"
}

@test "keys of the nodes' own are nobody else's, lie where they say, and are listed for nodes alone" {
  local reserved listed path
  reserved=$(at "$own" part)
  echo part >part
  assert_equal 201 "$(as_peer "${disks[0]}" "$reserved" -T part)"
  on_all_copies has_all_copies "$own" "$(part_name part)" part
  assert_equal 200 "$(as_peer "${disks[0]}" "$reserved")"
  cmp part body
  if [[ $SETUP != lone ]]; then assert_equal 421 "$(as_peer "${disks[0]}" "$(at "$other" part)")"; fi
  for path in "$reserved" '%00kvnode/?list' '%00kvnode/at/?list'; do
    assert_equal 400 "$(http "$(url 1 "$path")")"
    assert_matches "are the nodes' own" "$(cat body)"
  done
  assert_equal 400 "$(http -T part "$(url 4 "$reserved")")"
  assert_equal 400 "$(http -X DELETE "$(url 1 "$reserved")")"
  assert_matches "^ERROR: GET .x00kvnode/.*are the nodes' own" "$(raw 1 "GET \\0${reserved#%00}\n")"
  listed=$(curl --silent "$(url 1 '?list&format=lines')")
  [[ $listed != *kvnode* ]]
  assert_equal 200 "$(as_peer "${disks[0]}" '%00kvnode/?list&format=lines')"
  grep $'^value\t'"$reserved"$'\t5\t' body
  assert_equal 204 "$(as_peer "${disks[0]}" "$reserved" -X DELETE)"
}

@test "a value is made of parts of others, with digests and fields of its own" {
  local part
  for part in 1 2 3; do
    random_file "part$part" $((part * 1000000 + part))
    store_part "$(at "$own" "$part")" "part$part" >>list
  done
  # One twice, and a part of a part.
  sed -n '2s/0-.*/5-1000004/p; 1p' list >extra
  cat extra >>list
  { cat part1 part2 part3; cat part1; tail -c +6 part2 | head -c 1000000; } >whole
  assert_equal 201 "$(compose "$own" -H 'Content-Type: a/b' -H 'Want-Repr-Digest: md5=1, crc32=1')"
  assert_equal "$(digests whole)" "$(field Repr-Digest)"
  for part in 1 3; do
    assert_equal 200 "$(http "$(url "$part" "$own")")"
    cmp whole body
    assert_equal "$(digests whole)" "$(field Repr-Digest)"
    assert_equal a/b "$(field Content-Type)"
    assert_equal "\"xxh3-$(xxhsum -q -H2 whole | cut -d ' ' -f 1)\"" "$(field ETag)"
  done
  assert_equal 412 "$(compose "$own" -H 'If-None-Match: *')"
  assert_equal 400 "$(compose "$own" -H "Repr-Digest: $(digests part1)")"
  : >list
  assert_equal 204 "$(compose "$own")"
  assert_equal 200 "$(http "$(url 1 "$own")")"
  assert_equal 0 "$(field Content-Length)"
}

@test "nothing is made of what is not there, is another by now, or lies elsewhere, and clients make nothing" {
  local line elsewhere
  echo value >value
  echo other >other
  line=$(store_part "$(at "$own" 1)" value)
  assert_equal 201 "$(http -T value "$(url 1 "$own")")"
  for line in "${line/1 xxh3/2 xxh3}" "${line/0-5/0-6}" "${line/xxh3-???/xxh3-000}"; do
    echo "$line" >list
    assert_equal 409 "$(compose "$own")"
    assert_matches "at/[0-9a-f]{4}/[12]' is not there" "$(cat body)"
  done
  store_part "$(at "$own" 1)" value >list
  elsewhere=$(key_owned_by 1 elsewhere)
  assert_equal 400 "$(as_peer "$(owning_disks "$elsewhere" | sed -n 1p)" "$elsewhere" -T list -H 'Kvnode-Compose: yes')"
  echo nonsense >list
  assert_equal 400 "$(compose "$own")"
  assert_equal 400 "$(http -T list -H 'Kvnode-Compose: yes' "$(url 1 "$own")")"
  assert_matches 'only nodes make values of others' "$(cat body)"
  curl -sf "$(url 2 "$own")" | cmp - value
  eventually 5 staging_is_empty 1
}

# bats test_tags=slow
@test "a part that is damaged is not made into a value that looks whole" {
  random_file part 100000
  store_part "$(at "$own" 1)" part >list
  on_all_copies has_all_copies "$own" "$(part_name 1)" part
  for copy in $(value_files "$own" "$(part_name 1)"); do printf 'not so' | dd of="$copy" bs=1 seek=500 conv=notrunc status=none; done
  assert_equal 500 "$(compose "$own")"
  assert_equal 404 "$(http "$(url 1 "$own")")"
}

# store_parts BYTES: makes two parts, named in `list`, and waits for their copies. Sets `owners` to the hosts of `own`, and `shards` to
# the directory in which each of these keeps it.
store_parts() {
  local file owner part
  owners=() shards=()
  for file in $(value_files "$own" name); do
    owner=$(host_of "$file")
    owners+=("$owner") shards[owner]=${file%/*}
  done
  second=${owners[1]} third=${owners[2]}
  stranger=$((9 - second - third))
  for part in 1 2; do
    random_file "part$part" "$1"
    store_part "$(at "$own" "$part")" "part$part" >>list
    on_all_copies has_all_copies "$own" "$(part_name "$part")" "part$part"
  done
  cat part1 part2 >whole
}

# part_on NODE NUMBER: where a node keeps a part.
part_on() { echo "${shards[$1]}/$(part_name "$2")"; }

# holds NODE FILE: that node keeps the file's bytes as the value.
holds() { cmp --silent "${shards[$1]}/$own" "$2"; }

# Has `list` name the first part seven times before the second, and `long` be that value.
put_off_second_part() {
  sed -i '1{p;p;p;p;p;p}' list
  cat part1 part1 part1 part1 part1 part1 whole >long
}

# fetches: how often the value was sent to a node, or a client.
fetches() { cat "$CLUSTER"/node?.log | grep -F 'op=GET' | grep -cE "key=$own( |$)" || true; }

# bats test_tags=only:readme
@test "with copies each owner makes the value of its own files" {
  store_parts 3000000
  assert_equal 201 "$(compose "$own" -H 'Want-Repr-Digest: md5=1, crc32=1')"
  assert_equal "$(digests whole)" "$(field Repr-Digest)"
  for owner in "${owners[@]}"; do
    eventually 10 holds "$owner" whole
    getfattr --absolute-names --only-values -n user.kvnode.type "$(dirname "$(part_on "$owner" 1)")/$own" |
      grep -F "Repr-Digest: $(digests whole)"
    eventually 10 staging_is_empty "$owner"
  done
  assert_equal 0 "$(fetches)"
  assert_equal 200 "$(http "$(url "$stranger" "$own")")"
  cmp whole body
}

# bats test_tags=only:readme
@test "an owner that lacks a part gets the value all the same, whether it is asked first or not" {
  local lacking
  store_parts 3000000
  for lacking in 1 "$third"; do
    # A file that was removed could be back at any moment, by repair.
    inject "$lacking" openat:error=ENOENT "$(part_name 1)"
    assert_matches '^20[14]$' "$(compose "$own")"
    for owner in "${owners[@]}"; do eventually 10 holds "$owner" whole; done
    eventually 10 has_injected 1
    end_injection
    for owner in "${owners[@]}"; do eventually 10 staging_is_empty "$owner"; done
    assert_equal 204 "$(http -X DELETE "$(url 1 "$own")")"
  done
  assert_equal 2 "$(fetches)"
}

# bats test_tags=slow,only:readme
@test "an owner that is down, is killed in the midst, or hangs keeps no value from being made, and gets it later" {
  store_parts 3000000
  kill_node "$third"
  assert_equal 201 "$(compose "$own")"
  start_for_test "$third"
  eventually 60 holds "$third" whole

  kill -STOP "$(node_pid "$second")"
  assert_equal 204 "$(compose "$own" -H 'Content-Type: a/b')"
  kill -CONT "$(node_pid "$second")"
  eventually 60 staging_is_empty "$second"

  put_off_second_part
  inject "$third" pread64:signal=KILL "$(part_on "$third" 2)"
  assert_equal 204 "$(compose "$own")"
  eventually 20 node_is_gone "$third"
  wait "$tracer" "$(node_pid "$third")" || true
  has_staged "$third" 20000000
  start_for_test "$third"
  for owner in "${owners[@]}"; do eventually 60 holds "$owner" long; done
}

# bats test_tags=only:readme
@test "with two owners down no value is made, and what was refused leaves nothing on any" {
  store_parts 30000000
  # The others may well be at it still when the first one finds out.
  assert_equal 400 "$(compose "$own" -H "Repr-Digest: $(digests part1)")"
  for owner in "${owners[@]}"; do eventually 30 staging_is_empty "$owner"; done
  assert_equal 404 "$(http "$(url "$stranger" "$own")")"
  kill_node "$second"
  kill_node "$third"
  assert_equal 503 "$(compose "$own")"
  eventually 30 staging_is_empty 1
  start_for_test "$second"
  eventually 30 http_is 404 "$(url 1 "$own")"
}

# bats test_tags=only:readme
@test "a client that goes away while owners are waited for leaves nothing on any" {
  local tracers=()
  store_parts 3000000
  # Neither gets to the end before it is stopped.
  for owner in "$second" "$third"; do
    inject "$owner" pread64:delay_exit=1000000000 "$(part_on "$owner" 2)"
    tracers+=("$tracer")
  done
  address_peer "${disks[0]}"
  curl --silent -T list -H 'Kvnode-Compose: yes' "${peer[@]}" "$(url 1 "$own")" &
  for owner in "$second" "$third"; do eventually 20 has_staged "$owner" 1000000; done
  kill -STOP "$(node_pid "$second")" "$(node_pid "$third")"
  eventually 60 has_sealed 1
  kill $!
  eventually 30 staging_is_empty 1
  for tracer in "${tracers[@]}"; do end_injection; done
  kill -CONT "$(node_pid "$second")" "$(node_pid "$third")"
  for owner in "$second" "$third"; do eventually 30 staging_is_empty "$owner"; done
  assert_equal 404 "$(http "$(url "$stranger" "$own")")"
}

has_sealed() { [[ $(find_in "$1" staging -name 'upload-*') ]]; }

http_is() { [[ $(http "${@:2}") == "$1" ]]; }
