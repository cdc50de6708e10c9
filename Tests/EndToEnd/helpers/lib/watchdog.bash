# shellcheck shell=bash
# bats keeps the time of a test with a `sleep` in the background. If the test ends at once, as a skipped one does, bats 1.8 may fail to end
# that sleep, and then waits for its output to close: for as long as the test might have taken. So the sleep gets no output.

if declare -F bats_start_timeout_countdown >/dev/null && ! declare -F original_bats_start_timeout_countdown >/dev/null; then
  eval "original_$(declare -f bats_start_timeout_countdown)"
  bats_start_timeout_countdown() { original_bats_start_timeout_countdown "$@" &>/dev/null 3>&- 4>&-; }
fi
