# Buckets, rules and keys for one bucket on the page, in a real browser (helpers/clients/page_rules.py).

# bats file_tags=slow,needs:chromium

# shellcheck disable=SC2154 # support.bash and bats set variables, and every test is a subshell.

load ../helpers/lib/support
load ../helpers/lib/s3
load ../helpers/lib/setups

setup_file() {
  prepare_cluster closed
  export SECRET
  configure all page '[HTTP]' Page=yes '[Access]' Anonymous=read:logo/
  start_cluster
  give_key one read,write,delete,list:photos/
  give_key two 'read,list:photos/ read,list:backup/2026-'
  eventually 60 s3_curl -X PUT "$(url 1 photos)"
  s3_curl -X PUT "$(url 1 backup)"
  s3_curl -X PUT -H 'x-amz-acl: public-read' "$(url 1 site)"
  for key in photos/cat.txt photos/shared/dog.txt backup/2026-01 site/index.txt; do
    curl --silent --fail --user "main:$SECRET" -X PUT -H 'Content-Type: text/plain' --data "text of $key" "$(url 1 "$key")"
  done
  kvctl rule set photos/shared/ --public --origins https://app.example
  kvctl rule set backup/ --expire 30d --yes
  kvctl rule set '<b>tmp' --expire 90min --yes
}

teardown_file() { remove_cluster; }

look() { timeout 850 /usr/bin/python3 "$HELPERS/clients/page_rules.py" "$@" 3>&-; }

@test "the page shows buckets, their rules and what is public" { look overview; }

@test "a key for one bucket lands on its files, and sees no error" { look one_bucket; }

@test "a key for several prefixes lands on a list of them" { look several_prefixes; }

@test "a public folder is shown without asking for a token" { look visitor; }

# The report is that of docs/internals/following.md: complete up to the time of its rule, and no failure.
@test "a second site shows up to when it is complete" {
  local since prefix=%3Ci%3Ecopy/
  ask_as_main 1 "?rules&prefix=$prefix&second-site=http://first:7776" --request PUT
  since=$(ask_as_main 1 '?rules' | jq -r '.rules[].since // empty')
  since=$(printf %016x "$(date -d "$since" +%s%3N)")
  ask_as_main 1 "?rules&follower=$prefix&report=01$since${since}01${since}0000" --request PUT
  look second_site
}
