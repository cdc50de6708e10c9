# shellcheck shell=bash
# Functions for the suites that request listings over HTTP.

# list NODE TARGET: the status is printed, the answer left in `body`.
list() { curl --silent --max-time 60 --output body --write-out '%{http_code}' "http://127.0.0.$1:7776/$2"; }
