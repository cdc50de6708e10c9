# kvctl compress beside running nodes: files get shorter, and clients and other hosts notice nothing.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/layout
load ../helpers/lib/kvctl
load ../helpers/lib/s3
load ../helpers/lib/setups

setup() {
  enter_test
  prepare_cluster usual
  seq 1000000 >value
}

teardown() {
  remove_cluster
  if [[ ${CLUSTER-} ]] && mountpoint --quiet "$CLUSTER/node1"; then umount --lazy "$CLUSTER/node1"; fi
}

# start_with_key: node 1 keeps the value of `key` as `file`, in the directory `data`.
start_with_key() {
  start_cluster
  key=$(key_owned_by 1 log)
  file=$(value_file "$key" "$key")
  data=${file%/values/*}
}

# key_beside PREFIX: a key whose first copy lies in `data`. kvctl reports on each disk by itself.
key_beside() {
  local number found
  for number in {1..100}; do
    found=$(key_owned_by 1 "$1$number-")
    if [[ $(value_file "$found" name) == "$data"/* ]]; then echo "$found" && return; fi
  done
  return 1
}

# The start of a line of kvctl's report.
readonly LINE=$'(^|\n)'

# store KEY [FILE]
store() {
  curl --silent --fail --output /dev/null --header 'Kvnode-Meta-A: b' --upload-file "${2:-value}" "$(url 1 "$1")"
  on_all_copies has_all_copies "$1" "${1//\//%2F}" "${2:-value}"
}

# pack N...
pack() {
  local node
  for node; do "$KVCTL" compress --older-than 0 --config "$CLUSTER/node$node.conf"; done
}

is_packed() { [[ $(head -c 14 "$1" | tail -c 6) == kvnode ]]; }

start_packed() {
  start_with_key
  store "$key"
  pack 1
  is_packed "$file"
}

# flip FILE OFFSET
flip() { printf 'not so' | dd of="$1" bs=1 seek="$2" conv=notrunc status=none; }

described() {
  curl --silent --fail --head "$(url 2 "$key")" | grep -v ^Date
  curl --silent --fail "$(url 2 '?list')"
  getfattr --absolute-names --dump "$file"
  stat --format '%U %G %a %y' "$file"
}

@test "a packed value is served as before, a reader under way goes on, and --undo gives the same file" {
  local before node
  start_with_key
  store "$key"
  chown -R nobody: "$data"
  before=$(described)
  exec 8<>"/dev/tcp/127.0.0.1/$PORT"
  echo "${AUTH_LINE-}GET $key" >&8
  read -r -u 8
  assert_matches '^nothing to compress[^/]*$' "$(kvctl compress | grep -v :$)"
  assert_matches "${LINE}compressed 1 value of 6.6 MiB, saved " "$(pack 1)"
  cmp <(tail -n +2 value) <&8
  is_packed "$file"
  assert_equal "$before" "$(described)"
  assert_equal 'nobody nobody' "$(stat --format %U "$data"/{format,packing} | xargs)"
  for node in 1 2; do
    get "$node" "$key" | cmp value
    curl --silent --fail --header 'Accept-Encoding: zstd' "$(url "$node" "$key")" | cmp value
  done
  kill_node 1
  start_node 1
  await_cluster
  assert_equal "$before" "$(described)"
  assert_matches "${LINE}decompressed 1 value" "$(kvctl compress --undo)"
  cmp value "$file"
  assert_equal "$before" "$(described)"
}

# bats test_tags=slow
@test "zstd reads what kvctl packs, and nodes read what zstd packs" {
  start_with_key
  "$HELPERS/clients/seekable.py" "$KVCTL" "$CLUSTER" "$COPIES" 42
}

@test "the example of the format is what zstd and a node read" {
  start_with_key
  head -c 20000 /dev/zero | tr '\0' a >value
  snippet docs/internals/formats.md 'An example, the letter' | cut -c 1-48 | tr -d ' \n' | tr a-f A-F | basenc --decode --base16 >packed
  value_files "$key" "$key" | xargs -n 1 cp packed
  zstdcat "$file" | cmp value
  get 1 "$key" | cmp value
  kvctl check
}

@test "status and metrics say what is saved, until the value is replaced under a condition" {
  start_packed
  local bytes mebibytes=([1]=6.6 [3]=20) saved=$(($(stat -c %s value) - $(stat -c %s "$file")))
  # The record of the cluster's access keys counts too.
  bytes=$({ cat value && find_in 1 values -name '%00*' -exec cat {} +; } | wc -c)
  eventually 30 has_metric 1 kvnode_store_saved_bytes "$saved"
  assert_metric 1 kvnode_store_bytes "$bytes"
  assert_equal "$saved" "$(status 1 saved)"
  assert_matches "packing: saves [0-9.]+ MiB of ${mebibytes[COPIES]} MiB" "$(kvctl status)"
  curl --silent --fail --header "If-Match: \"xxh3-$(xxhsum -H2 <value | cut -d ' ' -f 1)\"" -T value "$(url 2 "$key")"
  on_all_copies has_metric 1 kvnode_store_saved_bytes 0
  assert_metric 1 kvnode_store_bytes "$bytes"
}

@test "--dry-run tells by prefix and changes nothing; --prefix and Compression= select" {
  start_with_key
  random_file noise 2000000
  store "$(key_beside logs/)"
  store "$(key_beside dumps/)"
  store "$(key_beside photos/)" noise
  assert_equal '[["dumps/",true],["logs/",true],["photos/",false]]' \
    "$(kvctl compress --dry-run --older-than 0 --json | jq -sc '[.[].prefixes[] | [.prefix, .saved > .bytes / 2]]')"
  assert_matches 'photos/ +1 +1.9 MiB +0 B' "$(kvctl compress --dry-run --older-than 0)"
  assert_equal '' "$(kvctl compress --if-configured --older-than 0)"
  [ ! -e "$data/packing" ]
  assert_equal 1 "$(kvctl compress --older-than 0 --prefix logs/ --rate 100M --json | jq -s 'map(.values) | add')"
  assert_equal "$(stores 1 | sort)" "$(kvctl compress --dry-run --json | jq -r .store | sort)"
  configure 1 packing '[Node]' Compression=zstd
  assert_equal '1 1' "$(kvctl compress --if-configured --older-than 0 --json | jq -s '(map(.values) | add), (map(.incompressible) | add)' | xargs)"
  kvctl compress --undo --prefix logs/
  assert_equal 'kvnode 2' "$(head -n 1 "$data/format")"
  ends_with 1 flock "$data/packing" "$KVCTL" compress --config "$CLUSTER/node1.conf"
  assert_matches 'another kvctl compress' "$stderr"
  ends_with 64 kvctl compress --undo --dry-run
}

@test "a packed file that is flipped or cut off is not served, and the check finds it" {
  local length place
  start_packed
  kvctl check
  length=$(stat -c %s "$file")
  for place in 8 $((length / 2)) $((length - 20)) $((length - 6)) end; do
    store "$key"
    pack 1
    # With copies, the node might meet the damage first, and repair it.
    if ((COPIES > 1)); then kill_node 1; fi
    if [[ $place == end ]]; then truncate --size -1 "$file"; else flip "$file" "$place"; fi
    if ((COPIES == 1)); then run ! curl --silent --fail --output /dev/null "$(url 2 "$key")"; fi
    ends_with 3 kvctl compress --undo
    ends_with 3 kvctl check --repair
    assert_matches "${LINE}damaged: (/.*/)?values/../$key .*moved to quarantine/" "$output"
    if ((COPIES == 1)); then continue; fi
    start_node 1
    await_cluster
    eventually 60 cmp --silent value "$file"
  done
}

# ext4 gives each new copy the inode of an earlier one, and so the same name in quarantine/.
# bats test_tags=only:readme
@test "a copy that is damaged again right after its repair is repaired again" {
  start_with_key
  for _ in 1 2 3 4; do
    store "$key"
    flip "$file" 1000000
    ends_with 3 kvctl check --repair
    eventually 20 cmp --silent value "$file"
  done
}

# bats test_tags=slow,only:readme
@test "a reader of a packed copy that is flipped or cut off gets the value from the others" {
  local length place
  start_packed
  length=$(stat -c %s "$file")
  for place in 8 $((length / 2)) $((length - 20)) $((length - 6)) end; do
    store "$key"
    pack "${HOSTS[@]}"
    if [[ $place == end ]]; then truncate --size -1 "$file"; else flip "$file" "$place"; fi
    curl --silent --show-error --fail "$(url 1 "$key")" | cmp value
  done
}

@test "a backup by rsync is served, also one without attributes; the guide gets the values out of it" {
  local other
  start_packed
  other=$(key_beside archive)
  zstd --quiet value
  store "$other" value.zst
  kill_node 1
  mv "$data" backup
  (cd backup && example docs/disks.md 'To get all values out')
  cmp value backup/plain/values/*/"$key"
  cmp value.zst backup/plain/values/*/"$other"
  for options in -aX -a; do
    rm -rf "$data"
    rsync "$options" --exclude=/index backup/ "$data/"
    start_node 1
    await_cluster
    get 2 "$key" | cmp value
    get 2 "$other" | cmp value.zst
    kvctl check
    kill_node 1
  done
}

@test "S3 completes packed parts, copies from a packed object, and tags one in place" {
  use_s3
  start_with_key
  /usr/bin/python3 - "$KVCTL" "$CLUSTER" <<'PYTHON'
import os, subprocess, sys, boto3

def pack() -> None:
    for node in "1234":
        subprocess.run([sys.argv[1], "compress", "--older-than", "0", "--config", f"{sys.argv[2]}/node{node}.conf"], check=True)

s3, value = boto3.client("s3", endpoint_url=os.environ["ENDPOINT"]), open("value", "rb").read()
s3.create_bucket(Bucket="logs")
s3.put_object(Bucket="logs", Key="one", Body=value)
pack()
upload = dict(Bucket="logs", Key="two", UploadId=s3.create_multipart_upload(Bucket="logs", Key="two")["UploadId"])
parts = [s3.upload_part(**upload, PartNumber=1, Body=value),
         s3.upload_part_copy(**upload, PartNumber=2, CopySource="logs/one", CopySourceRange="bytes=7-2000000")["CopyPartResult"]]
pack()
s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": n, "ETag": p["ETag"]} for n, p in enumerate(parts, 1)]})
assert s3.get_object(Bucket="logs", Key="two")["Body"].read() == value + value[7:2000001]
s3.put_object_tagging(Bucket="logs", Key="one", Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
assert s3.get_object(Bucket="logs", Key="one")["Body"].read() == value
PYTHON
  is_packed "$(value_file logs/one logs%2Fone)"
}

# bats test_tags=slow,only:clusters
@test "other hosts get plain bytes of a packed value, and a damaged packed copy is mended from packed ones" {
  local node
  start_packed
  if [[ $SETUP == by-hand ]]; then
    for node in "${NODES[@]}"; do
      list_copies "$node" 3 "${NODES[@]}"
      reload "$node"
    done
    eventually 150 is_settled 1 "${NODES[@]}"
    is_packed "$file"
    cmp value "${file/node1/node2}"
  fi
  pack 2 3 4
  flip "$file" 1000
  ends_with 3 kvctl check --repair
  eventually 60 cmp --silent value "$file"
  for node in "${NODES[@]}"; do get "$node" "$key" | cmp value; done
}

@test "on a disk that is nearly full small values make room for large ones, and MinFree= is kept" {
  if ((EUID != 0)); then skip 'mounting needs root'; fi
  local mib free
  # The README's cluster has file systems of its own already.
  if [[ $SETUP != readme ]]; then
    mkdir -p "$CLUSTER/node1"
    truncate --size 64M image
    mkfs.ext4 -q -m 0 -d "$CLUSTER/node1" image
    mount -o loop image "$CLUSTER/node1"
  fi
  start_with_key
  for mib in 2 3 5 8; do
    head -c $((mib << 19)) /dev/urandom | basenc --base16 --wrap 0 >digits
    store "$(key_beside "digits$mib-")" digits
  done
  free=$(df --output=avail -B1 "$data" | tail -n 1)
  configure 1 reserve '[Node]' "MinFree=$((free - (1 << 20)))"
  ends_with 1 pack 1
  assert_matches '4 values skipped for lack of free space' "$stderr"
  configure 1 reserve '[Node]' "MinFree=$((free - (3 << 19)))"
  assert_matches "${LINE}compressed 4 values" "$(pack 1)"
  kvctl check
}
