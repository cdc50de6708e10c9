// The bare chain of bench/rivals, which shows the least that several copies of an upload cost.
//
// Each host checksums, writes, syncs and renames its copy, and forwards the bytes to the next host. The first host also computes the
// MD5 that S3 requires. No host votes or checks a signature, parts are never joined, and nothing can be read back.
//
// It understands only the requests of s3-load. Every connection has a thread with blocking calls.
#define _GNU_SOURCE
#define XXH_INLINE_ALL
#include <arpa/inet.h>
#include <err.h>
#include <fcntl.h>
#include <limits.h>
#include <netinet/tcp.h>
#include <openssl/evp.h>
#include <openssl/ssl.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>
#include <xxhash.h>

#define USAGE "usage: chain DIRECTORY COPIES hosts|all CERTIFICATE KEY ADDRESS NEXT-ADDRESS"
#define EMPTY_RESPONSE "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nETag: 0\r\n\r\n"
#define POST_RESPONSE "HTTP/1.1 200 OK\r\nContent-Length: 22\r\n\r\n<UploadId>0</UploadId>"

enum { PIECE_BYTES = 256 << 10, HEAD_BYTES = 8192, IDLE_LINKS_MAX = 256, CLIENT_PORT = 7776, PEER_PORT = 7775 };

struct link {
  // -1 while not connected.
  int socket;
  // NULL in clear text.
  SSL *tls;
};

// The message that precedes a value between hosts.
struct header {
  uint64_t name, length, copies;
};

struct session {
  struct link source, next;
  // NULL unless the source is a client.
  EVP_MD_CTX *md5;
  // The number of the body's bytes that are already in the buffer.
  size_t buffered;
  char buffer[PIECE_BYTES];
};

static struct {
  const char *directory, *address, *next_address;
  int copies;
  SSL_CTX *for_peers, *for_next;
  // NULL if clients use clear text.
  SSL_CTX *for_clients;
} host;

// The links to the next host outlive the clients' connections, so that short jobs do not measure handshakes.
static struct {
  pthread_mutex_t mutex;
  struct link links[IDLE_LINKS_MAX];
  int count;
} idle = {.mutex = PTHREAD_MUTEX_INITIALIZER};

static struct link open_link(int socket, SSL_CTX *context, int (*shake_hands)(SSL *)) {
  setsockopt(socket, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
  if (!context) return (struct link){socket, NULL};
  SSL *tls = SSL_new(context);
  // Without the buffer, each record would cost a system call and a packet.
  BIO *buffer = BIO_new(BIO_f_buffer());
  BIO_set_write_buffer_size(buffer, PIECE_BYTES + 4096);
  SSL_set_bio(tls, BIO_new_socket(socket, BIO_NOCLOSE), BIO_push(buffer, BIO_new_socket(socket, BIO_NOCLOSE)));
  // After a failed handshake, the first transfer fails too.
  shake_hands(tls);
  return (struct link){socket, tls};
}

static void close_link(struct link link) {
  SSL_free(link.tls);
  if (link.socket >= 0) close(link.socket);
}

static ssize_t receive_some(struct link link, char *bytes, size_t room) {
  return link.tls ? SSL_read(link.tls, bytes, room) : read(link.socket, bytes, room);
}

static bool receive_all(struct link link, void *bytes, size_t length) {
  for (size_t received = 0; received < length;) {
    ssize_t count = receive_some(link, (char *)bytes + received, length - received);
    if (count <= 0) return false;
    received += count;
  }
  return true;
}

// With `more`, the bytes wait for the next ones.
static bool send_all(struct link link, const void *bytes, size_t length, bool more) {
  if (link.tls) return SSL_write(link.tls, bytes, length) > 0 && (more || BIO_flush(SSL_get_wbio(link.tls)) == 1);
  return send(link.socket, bytes, length, more ? MSG_MORE : 0) == (ssize_t)length;
}

static struct sockaddr_in socket_address(const char *address, int port) {
  return (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {inet_addr(address)}};
}

// Sets the session's link to the next host: an idle one if there is any, or else a new one.
static bool acquire_next(struct session *session) {
  pthread_mutex_lock(&idle.mutex);
  if (idle.count > 0) session->next = idle.links[--idle.count];
  pthread_mutex_unlock(&idle.mutex);
  if (session->next.socket >= 0) return true;
  struct sockaddr_in address = socket_address(host.next_address, PEER_PORT);
  session->next.socket = socket(AF_INET, SOCK_STREAM, 0);
  if (connect(session->next.socket, (struct sockaddr *)&address, sizeof address) != 0) return false;
  session->next = open_link(session->next.socket, host.for_next, SSL_connect);
  return true;
}

static void release_next(struct session *session) {
  pthread_mutex_lock(&idle.mutex);
  if (idle.count < IDLE_LINKS_MAX) {
    idle.links[idle.count++] = session->next;
  } else {
    close_link(session->next);
  }
  pthread_mutex_unlock(&idle.mutex);
  session->next = (struct link){.socket = -1};
}

static bool forward_header(struct session *session, struct header header) {
  header.copies--;
  return acquire_next(session) && send_all(session->next, &header, sizeof header, true);
}

// Fills the buffer with the next piece of a body that has `left` bytes to go. Returns the piece's length, or 0 on failure.
static size_t receive_piece(struct session *session, size_t left) {
  size_t length = left < PIECE_BYTES ? left : PIECE_BYTES, buffered = session->buffered;
  session->buffered = 0;
  return buffered <= length && receive_all(session->source, session->buffer + buffered, length - buffered) ? length : 0;
}

static bool copy_body(struct session *session, struct header header, int file) {
  XXH3_state_t state;
  XXH3_128bits_reset(&state);
  if (session->md5) EVP_DigestInit(session->md5, EVP_md5());
  for (size_t left = header.length, length; left > 0; left -= length) {
    if (!(length = receive_piece(session, left))) return false;
    if (header.copies > 1 && !send_all(session->next, session->buffer, length, false)) return false;
    if (session->md5) EVP_DigestUpdate(session->md5, session->buffer, length);
    XXH3_128bits_update(&state, session->buffer, length);
    if (write(file, session->buffer, length) != (ssize_t)length) err(EX_IOERR, "write");
  }
  // Without a use, the compiler could omit the checksum.
  volatile uint64_t checksum = XXH3_128bits_digest(&state).low64;
  (void)checksum;
  return true;
}

// Returns true once this host and all later ones have synced their copies.
static bool store(struct session *session, struct header header) {
  char staged[PATH_MAX], path[PATH_MAX], acknowledgement;
  if (header.copies > 1 && !forward_header(session, header)) return false;
  snprintf(staged, sizeof staged, "%s/staged-%d", host.directory, session->source.socket);
  snprintf(path, sizeof path, "%s/%016llx", host.directory, (unsigned long long)header.name);
  int file = open(staged, O_WRONLY | O_CREAT | O_TRUNC, 0600);
  if (file < 0) err(EX_CANTCREAT, "%s", staged);
  bool is_stored = copy_body(session, header, file) && fsync(file) == 0 && rename(staged, path) == 0;
  close(file);
  if (!is_stored || header.copies == 1) return is_stored;
  if (!receive_all(session->next, &acknowledgement, 1)) return false;
  release_next(session);
  return true;
}

static bool serve_peer(struct session *session) {
  struct header header;
  return receive_all(session->source, &header, sizeof header) && store(session, header) && send_all(session->source, "", 1, false);
}

// Receives a request's head as a string, and leaves the start of its body in the session's buffer.
static bool receive_head(struct session *session, char head[HEAD_BYTES]) {
  size_t length = 0;
  char *end;
  while (!(end = memmem(head, length, "\r\n\r\n", 4))) {
    ssize_t count = receive_some(session->source, head + length, HEAD_BYTES - length);
    if (count <= 0) return false;
    length += count;
  }
  *end = 0;
  session->buffered = head + length - (end + 4);
  memcpy(session->buffer, end + 4, session->buffered);
  return true;
}

static bool serve_client(struct session *session) {
  char head[HEAD_BYTES];
  if (!receive_head(session, head)) return false;
  const char *field = strcasestr(head, "\r\nContent-Length:");
  size_t length = field ? strtoul(strchr(field, ':') + 1, NULL, 10) : 0;
  if (strncmp(head, "POST ", 5) == 0) {
    return receive_piece(session, length) == length && send_all(session->source, POST_RESPONSE, strlen(POST_RESPONSE), false);
  }
  // The request line tells apart both keys and parts.
  struct header header = {.name = XXH3_64bits(head, strcspn(head, "\r")), .length = length, .copies = host.copies};
  return (length == 0 || store(session, header)) && send_all(session->source, EMPTY_RESPONSE, strlen(EMPTY_RESPONSE), false);
}

static void *run_session(void *argument) {
  struct session *session = argument;
  session->source = open_link(session->source.socket, session->md5 ? host.for_clients : host.for_peers, SSL_accept);
  while (session->md5 ? serve_client(session) : serve_peer(session)) continue;
  close_link(session->source);
  close_link(session->next);
  EVP_MD_CTX_free(session->md5);
  free(session);
  return NULL;
}

static void *accept_connections(void *argument) {
  int port = *(int *)argument, listener = socket(AF_INET, SOCK_STREAM, 0);
  struct sockaddr_in address = socket_address(host.address, port);
  setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
  if (bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, SOMAXCONN)) err(EX_OSERR, "port %d", port);
  while (true) {
    pthread_t thread;
    struct session *session = calloc(1, sizeof *session);
    if (!session || (session->source.socket = accept(listener, NULL, NULL)) < 0) err(EX_OSERR, "accept");
    session->next.socket = -1;
    if (port == CLIENT_PORT) session->md5 = EVP_MD_CTX_new();
    if (pthread_create(&thread, NULL, run_session, session)) errx(EX_OSERR, "cannot start a thread");
    pthread_detach(thread);
  }
}

static SSL_CTX *server_context(const char *certificate, const char *key) {
  SSL_CTX *context = SSL_CTX_new(TLS_server_method());
  if (SSL_CTX_use_certificate_chain_file(context, certificate) != 1 || SSL_CTX_use_PrivateKey_file(context, key, SSL_FILETYPE_PEM) != 1) {
    errx(EX_NOINPUT, "cannot read %s or %s", certificate, key);
  }
  SSL_CTX_set_ciphersuites(context, "TLS_AES_128_GCM_SHA256");
  SSL_CTX_set_read_ahead(context, 1);
  SSL_CTX_set_default_read_buffer_len(context, PIECE_BYTES);
  SSL_CTX_set_num_tickets(context, 0);
  return context;
}

int main(int count, char **arguments) {
  if (count != 8 || (host.copies = atoi(arguments[2])) < 1) errx(EX_USAGE, USAGE);
  host.directory = arguments[1];
  host.address = arguments[6];
  host.next_address = arguments[7];
  host.for_peers = server_context(arguments[4], arguments[5]);
  host.for_next = SSL_CTX_new(TLS_client_method());
  if (strcmp(arguments[3], "all") == 0) host.for_clients = host.for_peers;
  signal(SIGPIPE, SIG_IGN);
  int client_port = CLIENT_PORT, peer_port = PEER_PORT;
  pthread_t peers;
  if (pthread_create(&peers, NULL, accept_connections, &peer_port)) errx(EX_OSERR, "cannot start a thread");
  accept_connections(&client_port);
}
