# shellcheck shell=bash disable=SC2034
# Functions for security/tls-clients and security/tls-clients-settings. Load this file after support and certificates.

KVCTL=${KVNODE%/*}/kvctl

# Configures the prepared nodes to require TLS between them, and to accept client certificates from the authority `people`.
configure_client_certificates() {
  local node
  be_patient
  mkdir "$CLUSTER/pem"
  make_authority hosts
  make_authority people
  for node in "${NODES[@]}"; do make_certificate "$node" hosts "IP:127.0.0.$node"; done
  token_of backup read,write
  token_of watch status
  use_tls
  configure all access '[Access]' "Tokens=$CLUSTER/tokens" Anonymous=none AdminTokens=yes
}

# token_of NAME PERMISSIONS: adds one whose text is NAME.
token_of() { echo "$1=sha256:$(printf %s "$1" | sha256sum | cut -d' ' -f1) $2" >>"$CLUSTER/tokens"; }

# use_tls LINE...: with the nodes' certificates, and further lines of [TLS].
# shellcheck disable=SC2120 # The tests pass the further lines.
use_tls() {
  for node in "${NODES[@]}"; do
    configure "$node" tls '[TLS]' "Certificate=$CLUSTER/pem/$node.pem" "PrivateKey=$CLUSTER/pem/$node.key" \
      "PeerAuthorities=$CLUSTER/pem/hosts.pem" Peers=required "ClientAuthorities=$CLUSTER/pem/people.pem" "$@"
  done
}

# http CURL-ARGUMENT...: prints the status; the answer is in `body`.
http() {
  : >body
  curl --silent --max-time 30 --output body --write-out '%{http_code}' --cacert "$CLUSTER/pem/hosts.pem" "$@"
}

# as NAME CURL-ARGUMENT...: with the certificate of that name.
as() { http --cert "$CLUSTER/pem/$1.pem" --key "$CLUSTER/pem/$1.key" "${@:2}"; }

url() { echo "https://127.0.0.$1:7776/$2"; }
