# What hosts differ in: their OpenSSL, their processors, their service manager's patience, how their file systems are mounted.

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support

setup() {
  prepare_test_cluster
  cd "$BATS_TEST_TMPDIR" || return
  key=$(key_owned_by 1 key)
}

teardown() {
  kill_cluster
  if [[ ${manager-} ]]; then kill "$manager" || true; fi
}

@test "where OpenSSL has no MD5, values are stored with theirs all the same" {
  cc -O2 -shared -fPIC -o no_md5.so "$HELPERS/fakes/no_md5.c"
  start_node 1 env LD_PRELOAD="$PWD/no_md5.so"
  random_file value 300000
  curl --silent --show-error --fail --upload-file value -H 'Want-Repr-Digest: md5=1' --dump-header fields "$(url 1 "$key")"
  grep --fixed-strings --quiet "Repr-Digest: md5=:$(openssl md5 -binary value | base64):" fields
  assert_equal 400 "$(curl --silent --output answer --write-out '%{http_code}' --upload-file value \
    -H 'Content-MD5: AAAAAAAAAAAAAAAAAAAAAA==' "$(url 1 "$key")")"
  get 1 "$key" | cmp - value
}

@test "kvnode and kvctl run no exit handlers once they have started threads" {
  local preloaded=(env LD_PRELOAD="$PWD/exit_handler.so") kvctl=${KVNODE%/*}/kvctl
  cc -O2 -shared -fPIC -o exit_handler.so "$HELPERS/fakes/exit_handler.c"
  run -134 "${preloaded[@]}" true
  start_node 1 "${preloaded[@]}"
  echo value >value
  run -0 "${preloaded[@]}" "$kvctl" put "$key" value --node 127.0.0.1
  run -2 "${preloaded[@]}" "$kvctl" get "$(key_owned_by 1 absent)" --node 127.0.0.1
  # A second node fails to start, because the first has the port.
  run -69 "${preloaded[@]}" "$KVNODE" --config "$CLUSTER/node1.conf"
  kill "$(node_pid 1)"
  wait "$(node_pid 1)"
  assert_matches stopped "$(tail -n 1 "$CLUSTER/node1.log")"
}

# threads_named NAME: how many such threads node 1 has.
threads_named() { cat "/proc/$(node_pid 1)/task/"*/comm | grep -cxE "$1-[0-9]+"; }

@test "there are as many threads as the process may use processors, however many the host has" {
  cc -O2 -shared -fPIC -o processors.so "$HELPERS/fakes/processors.c"
  start_node 1 env LD_PRELOAD="$PWD/processors.so" PROCESSORS=11
  assert_equal 11 "$(threads_named network)"
}

@test "a control group's quota limits the threads, and its memory counts for the host's" {
  if ((EUID != 0)); then skip 'mounting needs root'; fi
  cc -O2 -shared -fPIC -o processors.so "$HELPERS/fakes/processors.c"
  mkdir groups
  echo '250000 100000' >groups/cpu.max
  echo $((300 << 20)) >groups/memory.max
  # shellcheck disable=SC2016 # For the shell with the mount.
  start_node 1 unshare --mount sh -c 'mount --bind groups /sys/fs/cgroup && exec "$@"' sh \
    env LD_PRELOAD="$PWD/processors.so" PROCESSORS=11
  assert_equal 3 "$(threads_named network)"
  eventually 10 grep -q 'memory=300M' "$CLUSTER/node1.log"
}

@test "a system call that a filter refuses is logged once, and values are served without it" {
  start_node 1 strace -D -f -qq -e trace=openat2 -e inject=openat2:error=ENOSYS -o /dev/null
  echo value >value
  put 1 "$key" value
  assert_equal 'value value' "$(get 1 "$key") $(get 1 "$key")"
  eventually 10 grep -q 'refuses the system call openat2' "$CLUSTER/node1.log"
  assert_equal 1 "$(grep -c openat2 "$CLUSTER/node1.log")"
}

# It has a minute and a half by itself, which is too little where each of many steps waits for a disk.
@test "a start that takes long asks the service manager for time" {
  setpriv --pdeathsig KILL socat -u "UNIX-RECV:$PWD/notify" STDOUT >heard 3>&- </dev/null &
  manager=$!
  eventually 10 test -S notify
  for number in {1..40}; do : >"$CLUSTER/node1/staging/$number"; done
  start_node 1 env NOTIFY_SOCKET="$PWD/notify" strace -D -f -qq -P "$CLUSTER/node1/staging" -e trace=unlinkat \
    -e inject=unlinkat:delay_exit=100000 -o /dev/null
  eventually 10 grep -q READY=1 heard
  assert_matches 'EXTEND_TIMEOUT_USEC=[0-9]+.*READY=1' "$(cat heard)"
}

@test "an ext4 that commits its journal asynchronously is told of, and values are synced before they have their name" {
  if ((EUID != 0)); then
    echo "# NOT RUN: $BATS_TEST_DESCRIPTION: mounting needs root" >&3
    skip 'mounting needs root'
  fi
  truncate -s 64M image
  mkfs.ext4 -q -F image
  # The mount ends with the node.
  mkdir disk
  configure 1 disk '[Node]' "DataDirectory=$PWD/disk/data" MinFree=0
  # shellcheck disable=SC2016 # The inner shell expands it.
  start_node 1 unshare --mount --propagation private sh -c \
    'mount -o loop,data=writeback,journal_async_commit image disk && cp -a "$FOUNDED/node1" disk/data && exec "$@"' sh \
    strace -D -f -y -qq -e trace=fsync,renameat -o "$PWD/calls"
  eventually 10 log_has 1 journal_async_commit
  curl --silent "http://$(node_address 1):7777/status" >status
  grep -q journal_async_commit status
  echo value >value
  assert_equal "$key" "$(put 1 "$key" value)"
  /usr/bin/python3 "$HELPERS/lib/trace.py" "$PWD/calls" 'fsync\([0-9]+<.*/staging/[0-9]+>\) += 0' \
    "renameat\\([0-9]+<.*/staging>, \"[0-9]+\", .*\"$key\"\\) += 0"
}
