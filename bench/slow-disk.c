// Preloaded, makes the disk slow while the first byte of the file $SLOW_DISK_SWITCH is not 0: a sync takes 10 ms, values are read and
// written at 10 MB/s, and calls wait for each other.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <err.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

enum { SYNC_NANOSECONDS = 10000000, BYTE_NANOSECONDS = 100, SENT_BYTES_MAX = 256 << 10 };

static const volatile char *is_slow;
static pthread_mutex_t disk = PTHREAD_MUTEX_INITIALIZER;
static int (*next_fsync)(int);
static ssize_t (*next_pread)(int, void *, size_t, off_t);
static ssize_t (*next_pwrite)(int, const void *, size_t, off_t);
static ssize_t (*next_sendfile)(int, int, off_t *, size_t);

__attribute__((constructor)) static void begin(void) {
  const char *path = getenv("SLOW_DISK_SWITCH");
  is_slow = mmap(NULL, 1, PROT_READ, MAP_SHARED, path ? open(path, O_RDONLY | O_CLOEXEC) : -1, 0);
  if (is_slow == MAP_FAILED) err(1, "SLOW_DISK_SWITCH must name a file");
  next_fsync = dlsym(RTLD_NEXT, "fsync");
  next_pread = dlsym(RTLD_NEXT, "pread");
  next_pwrite = dlsym(RTLD_NEXT, "pwrite");
  next_sendfile = dlsym(RTLD_NEXT, "sendfile");
}

static void occupy(long nanoseconds) {
  if (!*is_slow || nanoseconds <= 0) return;
  pthread_mutex_lock(&disk);
  nanosleep(&(struct timespec){.tv_sec = nanoseconds / 1000000000, .tv_nsec = nanoseconds % 1000000000}, NULL);
  pthread_mutex_unlock(&disk);
}

int fsync(int file) {
  occupy(SYNC_NANOSECONDS);
  return next_fsync(file);
}

ssize_t pread(int file, void *bytes, size_t count, off_t offset) {
  ssize_t length = next_pread(file, bytes, count, offset);
  occupy(length * BYTE_NANOSECONDS);
  return length;
}

ssize_t pwrite(int file, const void *bytes, size_t count, off_t offset) {
  occupy(count * BYTE_NANOSECONDS);
  return next_pwrite(file, bytes, count, offset);
}

ssize_t sendfile(int socket, int file, off_t *offset, size_t count) {
  ssize_t sent = next_sendfile(socket, file, offset, *is_slow && count > SENT_BYTES_MAX ? SENT_BYTES_MAX : count);
  occupy(sent * BYTE_NANOSECONDS);
  return sent;
}
