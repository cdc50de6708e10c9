# shellcheck shell=bash
# Temporary access keys with curl. To be loaded after support.bash.

# assume_role NAME SECRET [PARAMETERS]: asks node 2, and prints the ID, the secret and the session token.
assume_role() {
  curl --silent --show-error --fail --aws-sigv4 aws:amz:us-east-1:sts --user "$1:$2" --data "Action=AssumeRole&${3-}" \
    --output assumed "$(url 2 '')" || return
  echo "$(element AccessKeyId) $(element SecretAccessKey) $(element SessionToken)"
}

# element NAME: the text of that element in the last response to assume_role.
element() { grep -oP "<$1>\K[^<]+" assumed; }

# as_session SESSION N TARGET CURL-ARGUMENT...: the status of an S3 request with what assume_role has printed. The
# response is in the file body.
as_session() {
  local id secret token
  read -r id secret token <<<"$1"
  curl --silent --max-time 200 --output body --write-out '%{http_code}' --aws-sigv4 aws:amz:us-east-1:s3 --user "$id:$secret" \
    -H "x-amz-security-token: $token" -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "${@:4}" "$(url "$2" "$3")"
}
