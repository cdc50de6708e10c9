// Shows the simulation what nodes encrypt.
#define _GNU_SOURCE
#include "simulated_system.h"

#include <dlfcn.h>
#include <openssl/ssl.h>
#include <sys/socket.h>

static SimulatedTap tap;

void simulated_system_tap_tls(SimulatedTap given) { tap = given; }

int SSL_write_ex(SSL *session, const void *bytes, size_t count, size_t *written) {
  static __typeof__(SSL_write_ex) *original;
  if (!original) original = dlsym(RTLD_NEXT, "SSL_write_ex");
  int result = original(session, bytes, count, written);
  if (result == 1 && tap) tap(SSL_get_wfd(session), bytes, (long)*written);
  return result;
}

static int last_socket = -1;

int simulated_system_last_socket(void) { return last_socket; }

static int buffer_bytes;

void simulated_system_limit_socket_buffers(int bytes) { buffer_bytes = bytes; }

int socketpair(int domain, int type, int protocol, int ends[2]) {
  static __typeof__(socketpair) *original;
  if (!original) original = dlsym(RTLD_NEXT, "socketpair");
  int result = original(domain, type, protocol, ends);
  if (result == 0) last_socket = ends[0];
  for (int end = 0; end < 2 && result == 0 && buffer_bytes > 0; end++) {
    setsockopt(ends[end], SOL_SOCKET, SO_SNDBUF, &buffer_bytes, sizeof buffer_bytes);
  }
  return result;
}
