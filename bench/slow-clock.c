// Preloaded, makes the monotonic clock and its timers run FACTOR times slower. To the process, the processor seems that much faster.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdint.h>
#include <sys/timerfd.h>
#include <time.h>

#define NANOSECONDS 1000000000

static int (*real_gettime)(clockid_t, struct timespec *);
static int (*real_settime)(int, int, const struct itimerspec *, struct itimerspec *);

__attribute__((constructor)) static void find_calls(void) {
  real_gettime = dlsym(RTLD_NEXT, "clock_gettime");
  real_settime = dlsym(RTLD_NEXT, "timerfd_settime");
}

static struct timespec scaled(struct timespec time, int numerator, int denominator) {
  __int128 nanoseconds = ((__int128)time.tv_sec * NANOSECONDS + time.tv_nsec) * numerator / denominator;
  if (nanoseconds > INT64_MAX) nanoseconds = INT64_MAX;
  return (struct timespec){.tv_sec = nanoseconds / NANOSECONDS, .tv_nsec = nanoseconds % NANOSECONDS};
}

int clock_gettime(clockid_t clock, struct timespec *time) {
  // Another library's constructor may come first.
  if (!real_gettime) find_calls();
  int result = real_gettime(clock, time);
  if (result == 0 && clock == CLOCK_MONOTONIC) *time = scaled(*time, 1, FACTOR);
  return result;
}

int timerfd_settime(int timer, int flags, const struct itimerspec *wanted, struct itimerspec *old) {
  struct itimerspec slowed = {scaled(wanted->it_interval, FACTOR, 1), scaled(wanted->it_value, FACTOR, 1)};
  return real_settime(timer, flags, &slowed, old);
}
