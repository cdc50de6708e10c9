// S3 requests over a connection that is kept.
#pragma once
#include <openssl/types.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { PIECE_BYTES = 1 << 20, HEAD_BYTES = 8192, ETAG_BYTES = 128, DIGEST_BYTES = 32, HEX_BYTES = 2 * DIGEST_BYTES + 1 };

// BEARER sends the secret instead of a signature, so kvnode treats the request as plain HTTP.
enum signing { SIGN_HEAD, SIGN_PAYLOAD, BEARER };

struct request {
  const char *method, *path;
  // In canonical form, or NULL.
  const char *query;
  // If NULL, the body is noise that differs in every MiB from that of any other serial, so no store can deduplicate it.
  const char *body;
  size_t length;
  uint64_t serial;
  enum signing signing;
};

struct response {
  // 0 if the connection failed.
  int status;
  size_t length;
  char etag[ETAG_BYTES];
  // The start of the body.
  char text[4096];
};

struct connection {
  // IPV4:PORT
  const char *host;
  // -1 while not connected.
  int socket;
  // NULL in clear text.
  SSL *tls;
  struct response response;
  // The bytes from start to end are received but not consumed.
  size_t start, end;
  char buffer[PIECE_BYTES];
};

// Must be called before the first request.
void prepare_noise(void);

// Makes all connections use TLS, and trust the authority in this PEM file.
void prepare_tls(const char *authority);

// Sends the request, fills connection->response and returns its status.
int perform(struct connection *connection, struct request request);

// Writes the headers of signature version 4, each with its CRLF, and returns their length.
int write_signature(char *headers, size_t room, const char *host, const struct request *request, const char *payload_hash);

void write_hex(const unsigned char digest[DIGEST_BYTES], char hex[HEX_BYTES]);
