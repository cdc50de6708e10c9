# shellcheck shell=bash
# Nodes whose time of day a test sets. To be loaded after support.

# Makes clock.so, which adds the seconds in $CLOCK_FILE to the clock of a program that preloads it.
build_clock() { cc -O2 -shared -fPIC -o clock.so "$HELPERS/fakes/clock.c"; }

# start_with_own_clocks N...: the clock of node N is ahead by the seconds in the file clockN.
start_with_own_clocks() {
  local node
  build_clock
  for node; do start_node "$node" env "LD_PRELOAD=$PWD/clock.so" "CLOCK_FILE=$PWD/clock$node"; done
}
