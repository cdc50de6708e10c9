// Preloaded, counts calls of malloc and its relatives, and forwards them to the next shared library that has them.
//
// The counts are in the file $ALLOCATION_COUNTS/PID: the sum of its 64-bit words is the total. Each thread has a cache line of its
// own there, so counting needs no lock and hardly shows in the processor time.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <err.h>
#include <fcntl.h>
#include <limits.h>
#include <malloc.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

enum { COUNTERS = 1024 };

struct counter {
  _Alignas(64) uint64_t calls;
};

static struct counter *counters;
static atomic_uint threads;
// Other models of thread-local storage may allocate.
static _Thread_local struct counter *own __attribute__((tls_model("initial-exec")));

__attribute__((constructor)) static void map_counters(void) {
  const char *directory = getenv("ALLOCATION_COUNTS");
  if (!directory) return;
  char path[PATH_MAX];
  size_t size = COUNTERS * sizeof *counters;
  snprintf(path, sizeof path, "%s/%d", directory, getpid());
  int file = open(path, O_RDWR | O_CREAT, 0600);
  if (file < 0 || ftruncate(file, size)) err(1, "%s", path);
  void *mapped = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  if (mapped == MAP_FAILED) err(1, "%s", path);
  counters = mapped;
  close(file);
}

static void count(void) {
  if (!counters) return;
  if (!own) own = &counters[threads++ % COUNTERS];
  own->calls++;
}

// Since glibc 2.34 a dlsym that succeeds does not allocate.
#define FORWARD(name, ...)                   \
  static __typeof__(name) *_Atomic next;     \
  if (!next) next = dlsym(RTLD_NEXT, #name); \
  count();                                   \
  return next(__VA_ARGS__)

void *malloc(size_t size) { FORWARD(malloc, size); }
void *calloc(size_t number, size_t size) { FORWARD(calloc, number, size); }
void *realloc(void *old, size_t size) { FORWARD(realloc, old, size); }
void *memalign(size_t alignment, size_t size) { FORWARD(memalign, alignment, size); }
void *aligned_alloc(size_t alignment, size_t size) { FORWARD(aligned_alloc, alignment, size); }
int posix_memalign(void **result, size_t alignment, size_t size) { FORWARD(posix_memalign, result, alignment, size); }
