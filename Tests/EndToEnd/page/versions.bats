# Old versions and deleted values on the page, in a real browser (helpers/clients/page_versions.py).

# bats file_tags=slow,needs:chromium

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/setups

setup() {
  enter_test
  prepare_cluster closed
  configure all page '[HTTP]' Page=yes
  start_cluster
  kvctl rule set docs/ --keep 7d
}

teardown() { remove_cluster; }

look() { timeout 850 /usr/bin/python3 "$HELPERS/clients/page_versions.py" "$@" 3>&-; }

@test "the page downloads and restores a version, and keeps a write that came between" { look versions; }

@test "the page restores the deleted values of a folder" { look deleted; }

@test "the page shows keep rules, and the room of old versions" { look figures; }
