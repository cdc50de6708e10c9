# shellcheck shell=bash disable=SC2034 # The functions of write-archives read TARGET.
# The part of write-archives that writes NAME-sites.tar.xz: node 1 is a second site of node 2. Each is a single host.

FIRST_SITE=http://127.0.0.2:$PORT
# About 70 years.
SESSION_DELAY_SECONDS=2200000000

first_site() { "$KVCTL" "$@" --node 127.0.0.2; }

# install_site N: a single host that stores access keys, and has the key main in a file.
install_site() {
  install_host "$1"
  "$KVCTL" access-key new main --s3 --allow all --file "$CLUSTER/node$1/tokens" --secret-file - <<<"$MAIN_SECRET"
  configure "$1" access '[Access]' "Tokens=$CLUSTER/node$1/tokens" ClusterTokens=yes Anonymous=none
}

# No release writes a history that it cannot read, so this damages one, and lets the node set it aside.
write_unreadable_history() {
  first_site access-key new early --allow read >/dev/null
  stop_hosts 2
  /usr/bin/python3 "$HELPERS/fakes/edit_history.py" garble "$CLUSTER/data2/settings"
  start_node 2
  eventually 60 first_site access-key new second@example.org --s3 --allow 'read,list status' --secret-file - <<<secret-of-second
  grep -qa /unreadable "$CLUSTER/data2/settings"
}

# A temporary key lasts 12 hours at most, so a copy of the first site issues it with a clock that is decades ahead.
write_session() {
  local policy='{"Statement":{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::photos/plan"}}'
  stop_hosts 2
  cp -a "$CLUSTER/data2" original
  echo "$SESSION_DELAY_SECONDS" >clock2
  start_with_own_clocks 2
  CURL_HOME=$PWD LD_PRELOAD=$PWD/clock.so CLOCK_FILE=$PWD/clock2 \
    assume_role second@example.org secret-of-second "RoleSessionName=reader&Policy=$policy" >"$CLUSTER/session"
  stop_hosts 2
  rm -r "$CLUSTER/data2"
  mv original "$CLUSTER/data2"
  start_node 2
}

restore_first_site() {
  "$KVCTL" backup "$PWD/backup" --config "$CLUSTER/node2.conf"
  stop_hosts 2
  without_service "$KVCTL" restore "$PWD/backup" --yes --config "$CLUSTER/node2.conf"
  start_node 2
  eventually 60 first_site rule resume --yes
  grep -qa /restored "$CLUSTER/data2/settings"
}

fill_first_site() {
  local TARGET=$FIRST_SITE/ number text
  s3_put photos ''
  s3_put 'photos?versioning=' '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>'
  first_site rule set photos/open/ --public
  for number in {1..20}; do store "photos/$number" "photo $number"; done
  for text in one two three; do store photos/plan "$text"; done
  store photos/open/cat cat
  store photos/deleted gone
  delete photos/deleted
  # A key that is not UTF-8 cannot be copied.
  request -X PUT -d odd "$FIRST_SITE/photos/accepted%FF"
  s3_put emptied ''
  for number in {1..12}; do store "emptied/$number" "value $number"; done
}

# Changes that the followers record: a lost version, a skipped key that is not accepted, a differing setting and a mass deletion.
change_first_site() {
  local TARGET=$FIRST_SITE/ number
  request -X DELETE "$FIRST_SITE/photos/plan?version=$(request "$FIRST_SITE/photos/plan?versions" | jq -r '.versions[2].version')"
  request -X PUT -d odd "$FIRST_SITE/photos/skipped%FF"
  first_site rule set photos/wider/ --public
  for number in {1..12}; do delete "emptied/$number"; done
}

# Runs both followers until they have reported a complete pass.
run_followers() {
  local bucket followers=()
  for bucket in photos emptied; do
    setpriv --pdeathsig KILL "$KVCTL" follower "$CLUSTER/followers/$bucket" --node 127.0.0.1 &
    followers+=($!)
  done
  for bucket in photos emptied; do await_complete_pass "$bucket"; done
  kill "${followers[@]}"
  wait "${followers[@]}" || true
}

write_sites() {
  local follow=(--from "$FIRST_SITE" --key-file first.key --keep "$CENTURY" --directory "$CLUSTER/followers" --yes)
  install_site 1
  install_site 2
  show_key
  start_node 1
  start_node 2
  write_unreadable_history
  fill_first_site
  write_session
  restore_first_site
  (umask 077 && printf '%s\n' 'aws_access_key_id = second@example.org' 'aws_secret_access_key = secret-of-second' >first.key)
  kvctl follow photos/ "${follow[@]}" --accept-missing
  kvctl follow emptied/ "${follow[@]}"
  run_followers
  change_first_site
  run_followers
  stop_hosts 1 2
  ls "$CLUSTER"/followers/{photos/{order,key,confirmed,source,copied,skipped,accepted,notes,missing/*},emptied/holding}
  write_expected
  echo "$CLUSTER" >"$CLUSTER/origin"
  pack -sites node{1,2}{,.conf,.conf.d} data{1,2} followers expected origin session
}
