# The page manages buckets, keys and rules, in a real browser behind a proxy that spreads its requests
# (helpers/clients/page_administration.py).

# bats file_tags=slow,needs:chromium,only:readme

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/s3
load ../helpers/lib/setups

setup_file() {
  if [[ $SETUP != readme ]]; then return; fi
  prepare_cluster closed
  export SECRET KVCTL HELPERS KVNODE_CONFIG=$CLUSTER/node1.conf
  start_cluster
  # The proxy has node 1's certificate.
  snippet docs/network.md 'HAProxy encrypted,' | sed "s|/etc/kvnode|$CLUSTER/node1|; s/site.pem/host.pem/" >haproxy.cfg
  haproxy -db -f haproxy.cfg >haproxy.log 2>&1 3>&- &
  echo $! >haproxy.pid
  eventually 60 curl --silent --fail --insecure 'https://127.0.0.1:8444/?health'
}

setup() { enter_test; }

teardown_file() {
  if [[ -e $BATS_FILE_TMPDIR/haproxy.pid ]]; then kill "$(cat "$BATS_FILE_TMPDIR/haproxy.pid")"; fi
  remove_cluster
}

look() { timeout 850 /usr/bin/python3 "$HELPERS/clients/page_administration.py" "$@" 3>&-; }

@test "buckets are created and deleted, and rules are set after a count of what they destroy" { look buckets 1280; }

@test "keys are created, listed and revoked, and the history says by whom" { look keys 1280; }

@test "the same at a phone's width" {
  look buckets 360
  look keys 360
}

@test "a value shows its writers, a link lasts as chosen at all hosts, and the line for curl works" {
  echo "$SECRET" >main.token
  cp "$CLUSTER/node1/authority.pem" .
  look value
}

@test "the settings of a new key work with the real tools, and are those that kvctl writes" { look settings; }
