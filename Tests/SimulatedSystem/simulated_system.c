#define _GNU_SOURCE
#define OPENSSL_SUPPRESS_DEPRECATED
#include "simulated_system.h"

#include <errno.h>
#include <linux/openat2.h>
#include <openssl/crypto.h>
#include <openssl/rand.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

// The wall clock's time when the hosts were switched on: 2027-01-15T08:00:00Z.
static const int64_t wall_begin = 1800000000000000000;

// By CLOCK_MONOTONIC.
static int64_t now_nanoseconds = 1000000000000;
static int64_t skew;
static uint64_t state;

void simulated_system_set_time(int64_t nanoseconds) { now_nanoseconds = nanoseconds; }
void simulated_system_set_skew(int64_t nanoseconds) { skew = nanoseconds; }

// Swift orders sets and dictionaries by where they lie in memory unless this is set before its libraries are loaded.
__attribute__((constructor)) static void begin(int count, char **arguments) {
  static const char name[] = "SWIFT_DETERMINISTIC_HASHING";
  (void)count;
  if (getenv(name) || setenv(name, "1", 1) != 0) return;
  execv("/proc/self/exe", arguments);
}

static uint64_t draw(void) {
  uint64_t mixed = state += 0x9e3779b97f4a7c15;
  mixed = (mixed ^ (mixed >> 30)) * 0xbf58476d1ce4e5b9;
  mixed = (mixed ^ (mixed >> 27)) * 0x94d049bb133111eb;
  return mixed ^ (mixed >> 31);
}

static int draw_bytes(unsigned char *bytes, int count) {
  for (int index = 0; index < count; index++) bytes[index] = (unsigned char)draw();
  return 1;
}

void simulated_system_seed(uint64_t seed) {
  // A machine's openssl.cnf may choose another curve, with which a seed would mean another schedule.
  OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, NULL);
  // OpenSSL's own generator mixes in the process's id, and the length of a signature depends on what it draws.
  static const RAND_METHOD method = {.bytes = draw_bytes};
  RAND_set_rand_method(&method);
  state = seed;
}

static long enter_kernel(long number, const long arguments[6]) {
#if defined(__x86_64__)
  long result;
  register long fourth __asm__("r10") = arguments[3];
  register long fifth __asm__("r8") = arguments[4];
  register long sixth __asm__("r9") = arguments[5];
  __asm__ volatile("syscall"
                   : "=a"(result)
                   : "a"(number), "D"(arguments[0]), "S"(arguments[1]), "d"(arguments[2]), "r"(fourth), "r"(fifth),
                     "r"(sixth)
                   : "rcx", "r11", "memory");
  return result;
#elif defined(__aarch64__)
  register long result __asm__("x0") = arguments[0];
  register long second __asm__("x1") = arguments[1];
  register long third __asm__("x2") = arguments[2];
  register long fourth __asm__("x3") = arguments[3];
  register long fifth __asm__("x4") = arguments[4];
  register long sixth __asm__("x5") = arguments[5];
  register long which __asm__("x8") = number;
  __asm__ volatile("svc 0"
                   : "+r"(result)
                   : "r"(which), "r"(second), "r"(third), "r"(fourth), "r"(fifth), "r"(sixth)
                   : "memory");
  return result;
#else
#error "the simulation knows x86-64 and 64-bit Arm"
#endif
}

// With RESOLVE_CACHED the kernel gives up whenever any process on the machine mounts something meanwhile. Here every file counts as
// cached, and no absence does, as on tmpfs.
static long open_as_if_cached(long arguments[6]) {
  struct open_how how = *(const struct open_how *)arguments[2];
  int is_cached = (how.resolve & RESOLVE_CACHED) != 0;
  how.resolve &= ~(uint64_t)RESOLVE_CACHED;
  arguments[2] = (long)&how;
  long result = enter_kernel(SYS_openat2, arguments);
  return is_cached && result == -ENOENT ? -EAGAIN : result;
}

// The Swift runtime asks for chance in this way.
long syscall(long number, ...) {
  long arguments[6];
  va_list list;
  va_start(list, number);
  for (int index = 0; index < 6; index++) arguments[index] = va_arg(list, long);
  va_end(list);
  if (number == SYS_getrandom) {
    draw_bytes((unsigned char *)arguments[0], (int)arguments[1]);
    return arguments[1];
  }
  long result = number == SYS_openat2 ? open_as_if_cached(arguments) : enter_kernel(number, arguments);
  if (result >= 0 || result < -4095) return result;
  errno = (int)-result;
  return -1;
}

int clock_gettime(clockid_t clock, struct timespec *time) {
  int64_t now;
  switch (clock) {
  case CLOCK_REALTIME: now = wall_begin + now_nanoseconds + skew; break;
  case CLOCK_MONOTONIC: now = now_nanoseconds; break;
  default: return (int)syscall(SYS_clock_gettime, (long)clock, (long)time, 0L, 0L, 0L, 0L);
  }
  time->tv_sec = now / 1000000000;
  time->tv_nsec = now % 1000000000;
  return 0;
}

// OpenSSL dates and checks certificates by it.
time_t time(time_t *result) {
  time_t seconds = (wall_begin + now_nanoseconds + skew) / 1000000000;
  if (result) *result = seconds;
  return seconds;
}
