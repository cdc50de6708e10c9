// As much of HTTP/1.1 as the measured stores need.
#define _GNU_SOURCE
#include "request.h"

#include <arpa/inet.h>
#include <err.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/rand.h>
#include <openssl/ssl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

enum { TIMEOUT_SECONDS = 60, TLS_BUFFER_BYTES = 128 << 10 };

// A consumer of a body's bytes. `more` says that the next ones follow at once.
typedef bool sink(void *context, const void *bytes, size_t length, bool more);

static unsigned char noise[PIECE_BYTES];
static SSL_CTX *tls_context;

void prepare_noise(void) { RAND_bytes(noise, sizeof noise); }

void prepare_tls(const char *authority) {
  tls_context = SSL_CTX_new(TLS_client_method());
  if (!tls_context || !SSL_CTX_load_verify_file(tls_context, authority)) errx(EX_NOINPUT, "cannot read a certificate from %s", authority);
  SSL_CTX_set_verify(tls_context, SSL_VERIFY_PEER, NULL);
  SSL_CTX_set_read_ahead(tls_context, 1);
  SSL_CTX_set_default_read_buffer_len(tls_context, TLS_BUFFER_BYTES);
  // OpenSSL writes without MSG_NOSIGNAL.
  signal(SIGPIPE, SIG_IGN);
}

static bool start_tls(struct connection *connection, const char *address) {
  // Without the buffer, each record would cost a system call and a packet.
  BIO *buffer = BIO_new(BIO_f_buffer());
  BIO *input = BIO_new_socket(connection->socket, BIO_NOCLOSE), *output = BIO_new_socket(connection->socket, BIO_NOCLOSE);
  SSL *tls = connection->tls = SSL_new(tls_context);
  if (!buffer || !input || !output || !tls || BIO_set_write_buffer_size(buffer, TLS_BUFFER_BYTES) != 1) errx(EX_OSERR, "out of memory");
  SSL_set_bio(tls, input, BIO_push(buffer, output));
  ERR_clear_error();
  if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(tls), address) && SSL_connect(tls) == 1) return true;
  ERR_error_string_n(ERR_get_error(), connection->response.text, sizeof connection->response.text);
  return false;
}

static size_t smaller(size_t one, size_t other) { return one < other ? one : other; }

static bool open_socket(struct connection *connection) {
  char name[INET_ADDRSTRLEN];
  unsigned short port;
  if (sscanf(connection->host, "%15[^:]:%hu", name, &port) != 2) return false;
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)};
  if (inet_pton(AF_INET, name, &address.sin_addr) != 1) return false;
  struct timeval timeout = {.tv_sec = TIMEOUT_SECONDS};
  connection->socket = socket(AF_INET, SOCK_STREAM, 0);
  connection->start = connection->end = 0;
  setsockopt(connection->socket, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
  setsockopt(connection->socket, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
  setsockopt(connection->socket, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
  if (connect(connection->socket, (struct sockaddr *)&address, sizeof address) != 0) return false;
  return !tls_context || start_tls(connection, name);
}

static void close_socket(struct connection *connection) {
  SSL_free(connection->tls);
  connection->tls = NULL;
  if (connection->socket >= 0) close(connection->socket);
  connection->socket = -1;
}

static bool send_bytes(void *context, const void *bytes, size_t length, bool more) {
  const struct connection *connection = context;
  if (connection->tls) {
    if (length > 0 && SSL_write(connection->tls, bytes, length) <= 0) return false;
    return more || BIO_flush(SSL_get_wbio(connection->tls)) == 1;
  }
  for (size_t sent = 0; sent < length;) {
    ssize_t count = send(connection->socket, (const char *)bytes + sent, length - sent, MSG_NOSIGNAL | (more ? MSG_MORE : 0));
    if (count <= 0) return false;
    sent += count;
  }
  return true;
}

static bool hash_bytes(void *context, const void *bytes, size_t length, bool more) {
  (void)more;
  return EVP_DigestUpdate(context, bytes, length);
}

static bool produce_body(const struct request *request, sink *consume, void *context) {
  if (request->body) return consume(context, request->body, request->length, false);
  for (size_t offset = 0; offset < request->length; offset += PIECE_BYTES) {
    uint64_t mark[] = {request->serial, offset};
    size_t piece = smaller(request->length - offset, PIECE_BYTES), marked = smaller(piece, sizeof mark);
    if (!consume(context, mark, marked, piece > marked) || !consume(context, noise, piece - marked, false)) return false;
  }
  return true;
}

static void hash_body(const struct request *request, char hex[HEX_BYTES]) {
  unsigned char digest[DIGEST_BYTES];
  EVP_MD_CTX *context = EVP_MD_CTX_new();
  EVP_DigestInit(context, EVP_sha256());
  produce_body(request, hash_bytes, context);
  EVP_DigestFinal(context, digest, NULL);
  EVP_MD_CTX_free(context);
  write_hex(digest, hex);
}

static bool send_request(struct connection *connection, const struct request *request) {
  char head[HEAD_BYTES], payload_hash[HEX_BYTES] = "UNSIGNED-PAYLOAD";
  int length = snprintf(head, sizeof head, "%s %s%s%s HTTP/1.1\r\nHost: %s\r\n", request->method, request->path,
                        request->query ? "?" : "", request->query ? request->query : "", connection->host);
  if (request->signing == SIGN_PAYLOAD) hash_body(request, payload_hash);
  if (request->signing == BEARER) {
    length += snprintf(head + length, sizeof head - length, "Authorization: Bearer %.128s\r\n", getenv("AWS_SECRET_ACCESS_KEY"));
  } else {
    length += write_signature(head + length, sizeof head - length, connection->host, request, payload_hash);
  }
  if (strcmp(request->method, "PUT") == 0 || strcmp(request->method, "POST") == 0) {
    length += snprintf(head + length, sizeof head - length, "Content-Length: %zu\r\n", request->length);
  }
  length += snprintf(head + length, sizeof head - length, "\r\n");
  return send_bytes(connection, head, length, request->length > 0) && produce_body(request, send_bytes, connection);
}

static bool receive_more(struct connection *connection) {
  connection->end -= connection->start;
  memmove(connection->buffer, connection->buffer + connection->start, connection->end);
  connection->start = 0;
  char *target = connection->buffer + connection->end;
  size_t room = PIECE_BYTES - connection->end;
  ssize_t count = connection->tls ? SSL_read(connection->tls, target, room) : recv(connection->socket, target, room, 0);
  if (count > 0) connection->end += count;
  return count > 0;
}

// The next line without its CRLF, or NULL. It is valid until more is received.
static const char *receive_line(struct connection *connection) {
  do {
    char *line = connection->buffer + connection->start;
    char *end = memmem(line, connection->end - connection->start, "\r\n", 2);
    if (end) {
      *end = 0;
      connection->start = end + 2 - connection->buffer;
      return line;
    }
  } while (receive_more(connection));
  return NULL;
}

static bool receive_body(struct connection *connection, size_t length) {
  struct response *response = &connection->response;
  while (length > 0) {
    if (connection->start == connection->end && !receive_more(connection)) return false;
    size_t count = smaller(length, connection->end - connection->start);
    if (response->length < sizeof response->text) {
      size_t kept = smaller(count, sizeof response->text - 1 - response->length);
      memcpy(response->text + response->length, connection->buffer + connection->start, kept);
    }
    response->length += count;
    connection->start += count;
    length -= count;
  }
  return true;
}

static bool receive_chunks(struct connection *connection) {
  size_t length;
  do {
    const char *line = receive_line(connection);
    if (!line) return false;
    length = strtoul(line, NULL, 16);
    if (!receive_body(connection, length) || !receive_line(connection)) return false;
  } while (length > 0);
  return true;
}

// The rest of the line if it starts with the prefix, or NULL.
static const char *after(const char *line, const char *prefix) {
  return strncasecmp(line, prefix, strlen(prefix)) == 0 ? line + strlen(prefix) : NULL;
}

static bool receive_response(struct connection *connection, bool has_body) {
  struct response *response = &connection->response;
  const char *line = receive_line(connection), *value;
  size_t length = 0;
  bool is_chunked = false, closes = false;
  if (!line || sscanf(line, "HTTP/1.%*d %d", &response->status) != 1) return false;
  while ((line = receive_line(connection)) && *line) {
    if ((value = after(line, "content-length: "))) length = strtoul(value, NULL, 10);
    if ((value = after(line, "etag: "))) snprintf(response->etag, sizeof response->etag, "%s", value);
    if (after(line, "transfer-encoding: chunked")) is_chunked = true;
    if (after(line, "connection: close")) closes = true;
  }
  if (!line) return false;
  if (has_body && !(is_chunked ? receive_chunks(connection) : receive_body(connection, length))) return false;
  if (closes) close_socket(connection);
  return true;
}

int perform(struct connection *connection, struct request request) {
  connection->response = (struct response){0};
  bool is_open = connection->socket >= 0 || open_socket(connection);
  if (!is_open || !send_request(connection, &request) || !receive_response(connection, strcmp(request.method, "HEAD") != 0)) {
    close_socket(connection);
    connection->response.status = 0;
  }
  return connection->response.status;
}
