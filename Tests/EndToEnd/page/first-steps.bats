# What the page shows of a new cluster after its first buckets and uploads (helpers/clients/page_first_steps.py).

# bats file_tags=slow,needs:chromium,only:readme

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/s3
load ../helpers/lib/setups

setup_file() {
  if [[ $SETUP != readme ]]; then return; fi
  prepare_cluster closed
  export SECRET
  start_cluster
  for bucket in empty photos zoo; do kvctl bucket new "$bucket"; done
  kvctl rule set photos/ --keep 7d --quota 1M
  for text in older newer; do kvctl put photos/cat.txt <<<"$text"; done
}

setup() { enter_test; }

teardown_file() { remove_cluster; }

look() { timeout 850 /usr/bin/python3 "$HELPERS/clients/page_first_steps.py" "$@" 3>&-; }

@test "old versions and internal records do not count as values" { look counts; }

@test "every cell of the hosts' table stands under its own heading" { look columns; }

@test "empty buckets are listed among the values" { look empty_buckets; }

@test "a folder's quota follows uploads and deletions" { look quota; }

@test "a page that is served with TLS has a line for nc, which works" { look netcat; }

@test "the page warns before it takes a secret without TLS, and shows who is logged in" { look login; }

@test "a new secret can be copied without TLS" { look plain_copy; }
