# TAB in interactive shells. Any client chooses the keys that it completes.

# shellcheck disable=SC2154,SC2016,SC1003 # support.bash and bats set variables; the keys are not to be expanded.

load ../helpers/lib/support
load ../helpers/lib/kvctl

# Each begins with another letter.
KEYS=('a$(touch marker)' 'b`touch marker`' "c it's" 'd "quoted" !! \n\' 'e:f=g@h' 'f*?[a]{b,c}' 'g;touch marker&|<>#' "h'"
  'i é$HOME' 'j(touch marker)"')

setup_file() {
  local key
  start_patient_suite_cluster
  cd "$BATS_FILE_TMPDIR" || return
  : >empty
  for key in "${KEYS[@]/#/docs/}" '~root' -r "'first" 'two words/x$(touch marker)/deep' 'pair/a b' 'pair/a(c' 'per%41'; do
    "$KVCTL" put --node 127.0.0.1 -- "$key" empty >/dev/null
  done
}

teardown_file() { kill_cluster; }

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  mkdir bin scripts
  ln -s "$KVCTL" bin/kvctl
  export KVNODE_NODES=127.0.0.1 PATH=$PWD/bin:$PATH
}

# completes SHELL: every key arrives as one argument, however its beginning was quoted, and none is run.
completes() {
  local key quote
  kvctl_script "$1" >scripts/_kvctl
  : >'local file'
  mkdir -p vault
  {
    for key in "${KEYS[@]}"; do
      for quote in '' \' \"; do printf 'kvctl get %sdocs/%s<TAB>\tdocs/%s\n' "$quote" "${key:0:1}" "$key"; done
    done
    printf '%s\t%s\n' 'kvctl get doc<TAB>c<TAB>' "docs/c it's" 'kvctl cat x docs/e:f=<TAB>' 'docs/e:f=g@h' \
      "kvctl get --node 127.0.0.2:$PORT docs/h<TAB>" "docs/h'" 'kvctl get two<TAB><TAB><TAB>' 'two words/x$(touch marker)/deep' \
      'kvctl get \~r<TAB>' '~root' "kvctl get \\'<TAB>" "'first" 'kvctl get pair/a\(<TAB>' 'pair/a(c' \
      'kvctl get -e per<TAB>' 'per%2541' 'kvctl get -e docs/c%20<TAB>' 'docs/c%20it%27s' \
      'kvctl backu<TAB>' backup 'kvctl restore --fr<TAB>' --from 'kvctl backup vau<TAB>x' vault/x \
      'kvctl put key loc<TAB>' 'local file' 'kvctl wher<TAB>' where 'kvctl get --outp<TAB>' --output \
      'kvctl acce<TAB>' access-key 'kvctl access-key rev<TAB>' revoke
  } >cases
  /usr/bin/python3 "$HELPERS/clients/shell.py" "$1" "$PWD/scripts/_kvctl" cases
  [[ ! -e marker ]]
}

kvctl_script() { "$KVCTL" --generate-completion-script "$1"; }

@test "bash inserts keys quoted, and runs nothing that stands in them" {
  completes bash
  printf '%s\t%s\n' 'kvctl get docs/<TAB><TAB><TAB>' docs/ 'kvctl get pair/<TAB><TAB>(<TAB>' 'pair/a(c' \
    "kvctl get \"'<TAB>" "'first" 'kvctl get docs/i\ é$<TAB>' 'docs/i é$HOME' >cases
  /usr/bin/python3 "$HELPERS/clients/shell.py" bash scripts/_kvctl cases
  [[ ! -e marker ]]
}

# bats test_tags=slow,needs:zsh
@test "zsh inserts keys quoted" { completes zsh; }

# bats test_tags=slow,needs:fish
@test "fish inserts keys quoted" { completes fish; }

@test "a script that might evaluate keys is offered none, and no completion looks like an option" {
  assert_equal '' "$(SAP_SHELL=bash "$KVCTL" ---completion get -- positional@0 2 0 kvctl get '')"
  assert_equal $'\'first\ndocs/\npair/\nper%41\ntwo words/\n~root' \
    "$(KVCTL_COMPLETING=: "$KVCTL" ---completion get -- positional@0 2 0 kvctl get '')"
  assert_equal -r "$(KVCTL_COMPLETING=:- "$KVCTL" ---completion get -- positional@0 3 0 kvctl get -- -)"
}

@test "stat prints no control character of a Content-Type" {
  curl --silent --fail -T /dev/null -H $'Content-Type: a/b\x9b2J\xc2\x9b' "$(url 1 stat-type)"
  assert_equal 'type      a/b\x9b2J\xc2\x9b' "$("$KVCTL" stat stat-type | grep ^type)"
  assert_matches '"type":"a/b\\u009b2JÂ\\u009b"' "$("$KVCTL" stat stat-type --json)"
}
