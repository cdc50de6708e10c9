/* A wall clock that jumps, for single processes: preloaded into one, it has CLOCK_REALTIME differ by as many seconds as
   the file named by CLOCK_FILE says at that moment. All other clocks, and the times of files, are the kernel's.

   libfaketime does not serve: it changes the environment, and Swift then does not find its program's arguments. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

static int (*real)(clockid_t, struct timespec *);
static const char *path;

__attribute__((constructor)) static void begin(void) {
  real = (int (*)(clockid_t, struct timespec *))dlsym(RTLD_NEXT, "clock_gettime");
  path = getenv("CLOCK_FILE");
}

/* 0 where there is no such file. */
static long offset(void) {
  char text[32] = "";
  int file = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
  if (file < 0) return 0;
  ssize_t length = read(file, text, sizeof text - 1);
  close(file);
  return length > 0 ? strtol(text, NULL, 10) : 0;
}

int clock_gettime(clockid_t clock, struct timespec *time) {
  if (!real) begin();
  int status = real(clock, time);
  if (status == 0 && clock == CLOCK_REALTIME) time->tv_sec += offset();
  return status;
}

/* OpenSSL asks this one, which does not go through clock_gettime. */
time_t time(time_t *seconds) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  if (seconds) *seconds = now.tv_sec;
  return now.tv_sec;
}
