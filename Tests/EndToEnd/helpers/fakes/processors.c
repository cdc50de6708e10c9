// To be preloaded: a process that may use as many processors as PROCESSORS says.
#define _GNU_SOURCE
#include <sched.h>
#include <stdlib.h>

int sched_getaffinity(pid_t process, size_t bytes, cpu_set_t *set) {
  CPU_ZERO_S(bytes, set);
  for (int processor = 0; processor < atoi(getenv("PROCESSORS")); processor++) CPU_SET_S(processor, bytes, set);
  return 0;
}
