# shellcheck shell=bash disable=SC2154
# Functions for the suites about failed requests. The suite sets `key` to a key that node 2 owns. To be loaded after support.bash.

# start_putting N: begins a PUT of the key through node N, and returns once the owner has a part of the value.
start_putting() {
  start_client putter "127.0.0.$1" text="PUT $key\\n" bytes=4000000 await="$PWD/go-on" "${@:2}"
  eventually 10 has_staged 2 1000000
}

# absent: neither the relay nor the owner has a value for the key.
absent() {
  local node
  for node in 1 2; do assert_equal "ERROR: GET $key: no such key" "$(get "$node" "$key")"; done
}
