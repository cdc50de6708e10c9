# shellcheck shell=bash disable=SC2034
# A proxy that cuts connections, for tests of interrupted uploads. The suite's teardown ends the process `cutter`.

# start_cutter BYTES [CUTS]: a link to node 1 at 127.0.0.5.
start_cutter() {
  setpriv --pdeathsig KILL /usr/bin/python3 "$HELPERS/fakes/cutter.py" 127.0.0.5 127.0.0.1 "$1" cuts "${@:2}" 3>&- </dev/null &
  cutter=$!
  eventually 10 test -e cuts
}

# has_cuts COUNT: kvctl's first attempt is a single PUT, so the second cut is the first of its resumable upload.
has_cuts() { (($(wc -l <cuts) >= $1)); }
