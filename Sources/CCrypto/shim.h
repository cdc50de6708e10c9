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

// What OpenSSL has as macros, which Swift does not see.
static inline void ccrypto_set_modes(SSL_CTX *context) {
  SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER | SSL_MODE_RELEASE_BUFFERS);
  // What is shown stands in the certificate's file. OpenSSL would complete it from the files with authorities, anew in each
  // handshake.
  SSL_CTX_set_mode(context, SSL_MODE_NO_AUTO_CHAIN);
  SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION | SSL_OP_CIPHER_SERVER_PREFERENCE);
  SSL_CTX_set_read_ahead(context, 1);
  // What can be taken up again stands in tickets, and costs no memory here.
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  // The usual second one costs a whole connection some percent of its handshake, and few take more than one up.
  SSL_CTX_set_num_tickets(context, 1);
}

static inline int ccrypto_set_minimum_version(SSL_CTX *context, int version) {
  return SSL_CTX_set_min_proto_version(context, version);
}

static inline int ccrypto_tls12(void) { return TLS1_2_VERSION; }
static inline int ccrypto_tls13(void) { return TLS1_3_VERSION; }

// The system's error that a code of OpenSSL's stands for, or 0.
static inline int ccrypto_system_error(unsigned long code) { return ERR_SYSTEM_ERROR(code) ? ERR_GET_REASON(code) : 0; }

static inline long ccrypto_set_server_name(SSL *session, const char *name) {
  return SSL_set_tlsext_host_name(session, (void *)name);
}

static inline void ccrypto_free(void *bytes) { OPENSSL_free(bytes); }

// Room for records that are to share one send(2).
typedef struct {
  unsigned char *bytes;
  size_t count, capacity;
} CCryptoRecords;

// Has the session write its records there, or with NULL to its socket again. Without room it waits as for a full socket.
static inline void ccrypto_collect_records(SSL *session, CCryptoRecords *records) {
  // The BIO has no callback, and its application data are in use for reading.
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

// Keeps the session from writing, so that no record overtakes collected ones.
static inline void ccrypto_hold_records(SSL *session) {
  static CCryptoRecords without_room;
  ccrypto_collect_records(session, &without_room);
}

// OpenSSL's way to a socket, but for the signal that write(2) sends where the other side has gone.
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

// Stands in the place of how much may be read.
static const intptr_t ccrypto_ended = -1;

// And so much, and no more, for each call of OpenSSL's: it goes on reading while there are records without a byte for us, and
// the other side can send those without end. What is left makes the socket readable again.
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
  // Less than nothing would be taken for the end.
  if (received > 0) BIO_set_app_data(bio, (void *)(allowed > received ? allowed - received : 0));
  if (received < 0 && BIO_sock_should_retry(received)) BIO_set_retry_read(bio);
  if (received == 0) {
    // OpenSSL would take an end that nobody has announced for the end of both directions.
    BIO_set_app_data(bio, (void *)ccrypto_ended);
    BIO_set_retry_read(bio);
    return -1;
  }
  return received;
}

// Whether the last call has come to the end of what the other side sends.
static inline int ccrypto_has_ended(SSL *session) {
  return (intptr_t)BIO_get_app_data(SSL_get_rbio(session)) == ccrypto_ended;
}

static inline void ccrypto_allow_reading(SSL *session, int count) {
  // What BIO_set_data(3) keeps belongs to OpenSSL's own methods, which are used besides.
  BIO_set_app_data(SSL_get_rbio(session), (void *)(intptr_t)count);
}

// Whether a call has read anything of so much since that was allowed.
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

// The kernel has to be told what kind of record it is to encrypt, as OpenSSL's own method does.
static inline int ccrypto_kernel_socket_write(BIO *bio, const char *bytes, int count) {
  return BIO_get_ktls_send(bio) ? BIO_meth_get_write(BIO_s_socket())(bio, bytes, count)
                                : ccrypto_socket_write(bio, bytes, count);
}

// BIO_CTRL_SET_KTLS_SEND in the comment of <openssl/bio.h>, which has it for both directions.
static const int ccrypto_set_kernel_keys = 72;

// What comes in is decrypted here: ccrypto_socket_read knows records as they are on the wire alone.
static inline long ccrypto_kernel_socket_control(BIO *bio, int command, long number, void *argument) {
  if (command == ccrypto_set_kernel_keys && number == 0) return 0;
  return BIO_meth_get_ctrl(BIO_s_socket())(bio, command, number, argument);
}

// The same for sockets whose kernel may encrypt what is sent.
static inline BIO_METHOD *ccrypto_kernel_socket_method(void) {
  BIO_METHOD *method = ccrypto_socket_method();
  if (!method) return 0;
  BIO_meth_set_write(method, ccrypto_kernel_socket_write);
  BIO_meth_set_ctrl(method, ccrypto_kernel_socket_control);
  return method;
}

// Lets the kernel encrypt what is sent, if it can.
static inline void ccrypto_set_kernel_sending(SSL_CTX *context) { SSL_CTX_set_options(context, SSL_OP_ENABLE_KTLS); }

// Whether it does, so that the socket takes plain bytes.
static inline int ccrypto_has_kernel_sending(SSL *session) { return BIO_get_ktls_send(SSL_get_wbio(session)); }

// The session's way to a socket, which it does not close.
static inline int ccrypto_set_socket(SSL *session, BIO_METHOD *method, int socket) {
  BIO *bio = BIO_new(method);
  if (!bio) return 0;
  BIO_set_fd(bio, socket, BIO_NOCLOSE);
  SSL_set_bio(session, bio, bio);
  return 1;
}

static inline STACK_OF(X509_NAME) *ccrypto_no_names(void) { return sk_X509_NAME_new_null(); }

static inline EVP_PKEY *ccrypto_make_key(void) { return EVP_EC_gen("P-256"); }

// Has a ticket encrypted, or decrypted, by AES-256 and its code made by HMAC-SHA-256, with keys of 32 bytes each.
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

// `owner` is what the callback finds the keys by.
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
