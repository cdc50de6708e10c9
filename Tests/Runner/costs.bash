# shellcheck shell=bash disable=SC2154 # test.sh sets `results`.
# The part of test.sh that measures what its steps and suites cost. The figures are information; no test depends on them.

# measured step|suite NAME COMMAND...: runs the command in a subshell, and records its user, system and elapsed seconds.
measured() (
  TIMEFORMAT="%U %S %R $2"
  # Only the line of `time` goes to the file. The command keeps its standard error.
  { time "${@:3}" 2>&9 9>&-; } 9>&2 2>>"$results/$1.costs"
)

report_costs() {
  echo "processor seconds and elapsed seconds of the steps:"
  list_costs step
  if [[ ! -e $results/suite.costs ]]; then return; fi
  echo "and of the ten costliest suites:"
  list_costs suite | sort -rn | sed -n 1,10p
}

# list_costs step|suite. `time` writes a decimal comma in some locales.
list_costs() {
  tr , . <"$results/$1.costs" | LC_ALL=C awk '{ printf "%7.0f %6.0f  ", $1 + $2, $3; sub(/^[^ ]+ [^ ]+ [^ ]+ /, ""); print }'
}
