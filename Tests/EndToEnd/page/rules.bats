# Buckets, rules and keys for one bucket on the page, in a real browser (helpers/clients/page_rules.py).

# bats file_tags=slow,needs:chromium

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/s3

setup_file() {
  export CLUSTER=$BATS_FILE_TMPDIR/cluster
  mkdir "$CLUSTER"
  cd "$BATS_FILE_TMPDIR" || return
  require_free_ports
  write_configurations
  configure_s3
  add_token one read,write,delete,list:photos/
  add_token two 'read,list:photos/ read,list:backup/2026-'
  configure all page '[HTTP]' Page=yes '[Access]' Anonymous=read:logo/
  be_patient
  start_cluster
  eventually 60 s3_curl -X PUT "$(url 1 photos)"
  s3_curl -X PUT "$(url 1 backup)"
  s3_curl -X PUT -H 'x-amz-acl: public-read' "$(url 1 site)"
  for key in photos/cat.txt photos/shared/dog.txt backup/2026-01 site/index.txt; do
    curl --silent --fail --user main:main -X PUT -H 'Content-Type: text/plain' --data "text of $key" "$(url 1 "$key")"
  done
  set_rule photos/shared/ --public --origins https://app.example
  set_rule backup/ --expire 30d --yes
  set_rule '<b>tmp' --expire 90min --yes
}

# add_token NAME PERMISSIONS: the name is the token too.
add_token() { echo "$1=sha256:$(printf %s "$1" | sha256sum | cut -d ' ' -f 1) $2" >>"$CLUSTER/tokens"; }

set_rule() { KVNODE_TOKEN=main "${KVNODE%/*}/kvctl" rule set --node 127.0.0.1 "$@"; }

teardown_file() { kill_cluster; }

look() { timeout 850 /usr/bin/python3 "$HELPERS/clients/page_rules.py" "$@" 3>&-; }

@test "the page shows buckets, their rules and what is public" { look overview; }

@test "a key for one bucket lands on its files, and sees no error" { look one_bucket; }

@test "a key for several prefixes lands on a list of them" { look several_prefixes; }

@test "a public folder is shown without asking for a token" { look visitor; }
