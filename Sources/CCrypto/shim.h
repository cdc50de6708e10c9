#include <openssl/core_names.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/params.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>
#include <stdint.h>
#include <string.h>
#include <sys/socket.h>

// Wrappers for OpenSSL's macros, which Swift cannot import.
static inline void ccrypto_set_modes(SSL_CTX *context) {
  SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER | SSL_MODE_RELEASE_BUFFERS);
  // Present only the chain in the certificate's file. OpenSSL would otherwise complete it from the authority files, in
  // every handshake.
  SSL_CTX_set_mode(context, SSL_MODE_NO_AUTO_CHAIN);
  SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION | SSL_OP_CIPHER_SERVER_PREFERENCE);
  SSL_CTX_set_read_ahead(context, 1);
  // Resumable sessions are stored in tickets, so the server needs no session cache.
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  // OpenSSL's default second ticket adds a few percent to each full handshake, and few clients use more than one.
  SSL_CTX_set_num_tickets(context, 1);
}

static inline int ccrypto_set_minimum_version(SSL_CTX *context, int version) {
  return SSL_CTX_set_min_proto_version(context, version);
}

static inline int ccrypto_tls12(void) { return TLS1_2_VERSION; }
static inline int ccrypto_tls13(void) { return TLS1_3_VERSION; }

// Returns the errno value that an OpenSSL error code wraps, or 0.
static inline int ccrypto_system_error(unsigned long code) { return ERR_SYSTEM_ERROR(code) ? ERR_GET_REASON(code) : 0; }

static inline long ccrypto_set_server_name(SSL *session, const char *name) {
  return SSL_set_tlsext_host_name(session, (void *)name);
}

static inline void ccrypto_free(void *bytes) { OPENSSL_free(bytes); }

// A buffer that collects TLS records, so that they can be sent with one send(2).
typedef struct {
  unsigned char *bytes;
  size_t count, capacity;
} CCryptoRecords;

// Redirects the session's records to the buffer, or back to its socket if `records` is NULL. A full buffer behaves like
// a full socket.
static inline void ccrypto_collect_records(SSL *session, CCryptoRecords *records) {
  // The callback argument is free, because the BIO has no callback. Its application data is already used for reading.
  BIO_set_callback_arg(SSL_get_rbio(session), (char *)records);
}

static inline int ccrypto_append_record(BIO *bio, CCryptoRecords *records, const char *bytes, int count) {
  if ((size_t)count > records->capacity - records->count) {
    BIO_set_retry_write(bio);
    return -1;
  }
  memcpy(records->bytes + records->count, bytes, (size_t)count);
  records->count += (size_t)count;
  return count;
}

// Blocks the session's writes, so that no record overtakes the collected ones.
static inline void ccrypto_hold_records(SSL *session) {
  static CCryptoRecords without_room;
  ccrypto_collect_records(session, &without_room);
}

// Writes like OpenSSL's socket BIO, but without raising SIGPIPE if the other side has closed the connection.
static inline int ccrypto_socket_write(BIO *bio, const char *bytes, int count) {
  int socket = -1;
  BIO_get_fd(bio, &socket);
  BIO_clear_retry_flags(bio);
  CCryptoRecords *records = (CCryptoRecords *)BIO_get_callback_arg(bio);
  if (records) return ccrypto_append_record(bio, records, bytes, count);
  int sent = (int)send(socket, bytes, (size_t)count, MSG_NOSIGNAL);
  if (sent < 0 && BIO_sock_should_retry(sent)) BIO_set_retry_write(bio);
  return sent;
}

// Replaces the read allowance once the end of the stream has been reached.
static const intptr_t ccrypto_ended = -1;

// Reads from the socket until the allowance of the current OpenSSL call is used up. OpenSSL keeps reading as long as
// records contain no application data, and the other side could send such records forever. Unread bytes leave the
// socket readable.
static inline int ccrypto_socket_read(BIO *bio, char *bytes, int count) {
  intptr_t allowed = (intptr_t)BIO_get_app_data(bio);
  int socket = -1;
  BIO_get_fd(bio, &socket);
  BIO_clear_retry_flags(bio);
  if (allowed <= 0) {
    BIO_set_retry_read(bio);
    return -1;
  }
  int received = (int)recv(socket, bytes, (size_t)count, 0);
  // Clamp at 0, because a negative allowance would mean the end of the stream.
  if (received > 0) BIO_set_app_data(bio, (void *)(allowed > received ? allowed - received : 0));
  if (received < 0 && BIO_sock_should_retry(received)) BIO_set_retry_read(bio);
  if (received == 0) {
    // Hide the end of the stream from OpenSSL, which would treat an end without close_notify as fatal for both
    // directions.
    BIO_set_app_data(bio, (void *)ccrypto_ended);
    BIO_set_retry_read(bio);
    return -1;
  }
  return received;
}

// Returns whether the last call reached the end of the incoming stream.
static inline int ccrypto_has_ended(SSL *session) {
  return (intptr_t)BIO_get_app_data(SSL_get_rbio(session)) == ccrypto_ended;
}

static inline void ccrypto_allow_reading(SSL *session, int count) {
  // Use the application data, because the slot of BIO_set_data(3) belongs to OpenSSL's own methods, which this BIO also
  // uses.
  BIO_set_app_data(SSL_get_rbio(session), (void *)(intptr_t)count);
}

// Returns whether anything has been read since the allowance was set to `count`.
static inline int ccrypto_has_read(SSL *session, int count) {
  return (intptr_t)BIO_get_app_data(SSL_get_rbio(session)) != count;
}

static inline BIO_METHOD *ccrypto_socket_method(void) {
  const BIO_METHOD *usual = BIO_s_socket();
  BIO_METHOD *method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK | BIO_TYPE_DESCRIPTOR, "socket");
  if (!method) return 0;
  BIO_meth_set_write(method, ccrypto_socket_write);
  BIO_meth_set_read(method, ccrypto_socket_read);
  BIO_meth_set_ctrl(method, BIO_meth_get_ctrl(usual));
  BIO_meth_set_create(method, BIO_meth_get_create(usual));
  BIO_meth_set_destroy(method, BIO_meth_get_destroy(usual));
  return method;
}

// With kernel TLS, delegates to OpenSSL's own socket method, which passes the record type to the kernel.
static inline int ccrypto_kernel_socket_write(BIO *bio, const char *bytes, int count) {
  return BIO_get_ktls_send(bio) ? BIO_meth_get_write(BIO_s_socket())(bio, bytes, count)
                                : ccrypto_socket_write(bio, bytes, count);
}

// BIO_CTRL_SET_KTLS_SEND, which <openssl/bio.h> lists only in a comment. The command is used for both directions.
static const int ccrypto_set_kernel_keys = 72;

// Refuses kernel TLS for receiving, because ccrypto_socket_read handles only encrypted records.
static inline long ccrypto_kernel_socket_control(BIO *bio, int command, long number, void *argument) {
  if (command == ccrypto_set_kernel_keys && number == 0) return 0;
  return BIO_meth_get_ctrl(BIO_s_socket())(bio, command, number, argument);
}

// Like ccrypto_socket_method, for sockets that may use kernel TLS for sending.
static inline BIO_METHOD *ccrypto_kernel_socket_method(void) {
  BIO_METHOD *method = ccrypto_socket_method();
  if (!method) return 0;
  BIO_meth_set_write(method, ccrypto_kernel_socket_write);
  BIO_meth_set_ctrl(method, ccrypto_kernel_socket_control);
  return method;
}

// Enables kernel TLS for sending, if the kernel supports it.
static inline void ccrypto_set_kernel_sending(SSL_CTX *context) { SSL_CTX_set_options(context, SSL_OP_ENABLE_KTLS); }

// Returns whether the kernel encrypts outgoing data, so that the socket accepts plaintext.
static inline int ccrypto_has_kernel_sending(SSL *session) { return BIO_get_ktls_send(SSL_get_wbio(session)); }

// Attaches the session to a socket. The session does not close the socket.
static inline int ccrypto_set_socket(SSL *session, BIO_METHOD *method, int socket) {
  BIO *bio = BIO_new(method);
  if (!bio) return 0;
  BIO_set_fd(bio, socket, BIO_NOCLOSE);
  SSL_set_bio(session, bio, bio);
  return 1;
}

static inline STACK_OF(X509_NAME) *ccrypto_no_names(void) { return sk_X509_NAME_new_null(); }

static inline EVP_PKEY *ccrypto_make_key(void) { return EVP_EC_gen("P-256"); }

// Sets up AES-256 and HMAC-SHA-256 to encrypt or decrypt a session ticket. Both keys have 32 bytes.
static inline int ccrypto_use_ticket_key(EVP_CIPHER_CTX *cipher, EVP_MAC_CTX *code, const unsigned char *cipher_key,
                                         const unsigned char *code_key, const unsigned char *vector, int encrypts) {
  OSSL_PARAM parameters[] = {
      OSSL_PARAM_construct_octet_string(OSSL_MAC_PARAM_KEY, (void *)code_key, 32),
      OSSL_PARAM_construct_utf8_string(OSSL_MAC_PARAM_DIGEST, (char *)"SHA256", 0),
      OSSL_PARAM_construct_end(),
  };
  return EVP_MAC_CTX_set_params(code, parameters) == 1 &&
         EVP_CipherInit_ex(cipher, EVP_aes_256_cbc(), 0, cipher_key, vector, encrypts) == 1;
}

typedef int (*ccrypto_ticket_callback)(SSL *, unsigned char *, unsigned char *, EVP_CIPHER_CTX *, EVP_MAC_CTX *, int);

// Installs the ticket key callback, which retrieves `owner` with ccrypto_owner to find the keys.
static inline void ccrypto_set_ticket_keys(SSL_CTX *context, void *owner, ccrypto_ticket_callback callback) {
  SSL_CTX_set_app_data(context, owner);
  SSL_CTX_set_tlsext_ticket_key_evp_cb(context, callback);
}

static inline void *ccrypto_owner(SSL *session) { return SSL_CTX_get_app_data(SSL_get_SSL_CTX(session)); }

static inline STACK_OF(X509) *ccrypto_no_certificates(void) { return sk_X509_new_null(); }
static inline int ccrypto_add_certificate(STACK_OF(X509) *list, X509 *certificate) { return sk_X509_push(list, certificate); }
static inline int ccrypto_certificate_count(STACK_OF(X509) *list) { return sk_X509_num(list); }
static inline X509 *ccrypto_certificate(STACK_OF(X509) *list, int index) { return sk_X509_value(list, index); }
static inline void ccrypto_free_certificates(STACK_OF(X509) *list) { sk_X509_pop_free(list, X509_free); }

// Copies a certificate's alternative name, and returns its length: 0 if it is too long or of another kind than a DNS name or an
// address, and -1 after the last.
static inline int ccrypto_alternative_name(X509 *certificate, int index, unsigned char *bytes, int capacity, int *is_address) {
  GENERAL_NAMES *names = (GENERAL_NAMES *)X509_get_ext_d2i(certificate, NID_subject_alt_name, 0, 0);
  int type = 0, count = -1;
  if (index < sk_GENERAL_NAME_num(names)) {
    ASN1_STRING *value = (ASN1_STRING *)GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(names, index), &type);
    count = (type == GEN_DNS || type == GEN_IPADD) && ASN1_STRING_length(value) <= capacity ? ASN1_STRING_length(value) : 0;
    if (count > 0) memcpy(bytes, ASN1_STRING_get0_data(value), (size_t)count);
  }
  *is_address = type == GEN_IPADD;
  GENERAL_NAMES_free(names);
  return count;
}
