# The values on the page, used like files in a file manager, in a real browser (helpers/clients/page_files.py).

# bats file_tags=slow,needs:chromium

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/setups

setup() {
  enter_test
  prepare_cluster open
  configure all page '[HTTP]' Page=yes
  start_cluster
}

teardown() { remove_cluster; }

# look TEST ARGUMENT...
look() { timeout 850 /usr/bin/python3 "$HELPERS/clients/page_files.py" "$@" 3>&-; }

@test "every folder, value, search and order has an address, to which Back, Reload and copied links lead" { look links; }

@test "a part of a name is found in the folder and below it, and it is said whether all was searched" { look searching; }

@test "work on many values shows how far it is, can be stopped, and is not left without a warning" {
  mkdir files
  look many files
}

@test "values and folders are renamed and moved with all that is kept beside them, never over others" { look renaming; }

@test "the first file is two keys away, and arrows and Shift select" { look keys; }

@test "PDFs are previewed, and text in Latin-1" { look previews; }
