// The process of one schedule, and the one epoll at which its driver looks.
#define _GNU_SOURCE
#include "simulated_system.h"

#include <err.h>
#include <ftw.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

static int remove_entry(const char *path, const struct stat *status, int kind, struct FTW *place) {
  (void)status, (void)kind, (void)place;
  return remove(path);
}

int simulated_system_fork(unsigned seconds_max) {
  char directory[PATH_MAX];
  const char *parent = getenv("TMPDIR");
  snprintf(directory, sizeof directory, "%s/simulate-XXXXXX", parent && *parent ? parent : "/dev/shm");
  if (!mkdtemp(directory)) err(EX_OSERR, "%s", directory);
  pid_t child = fork();
  if (child == 0) {
    if (chdir(directory) != 0) err(EX_OSERR, "%s", directory);
    signal(SIGPIPE, SIG_IGN);
    alarm(seconds_max);
    return -1;
  }
  int status;
  if (child < 0 || waitpid(child, &status, 0) < 0) err(EX_OSERR, "fork");
  if (nftw(directory, remove_entry, 16, FTW_DEPTH | FTW_PHYS) != 0) err(EX_OSERR, "%s", directory);
  return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

static int epoll = -1;

void simulated_system_watch(int descriptor, int number) {
  if (epoll < 0) epoll = epoll_create1(EPOLL_CLOEXEC);
  struct epoll_event event = {.events = EPOLLIN, .data.fd = number};
  if (epoll_ctl(epoll, number < 0 ? EPOLL_CTL_DEL : EPOLL_CTL_ADD, descriptor, &event) != 0) err(EX_OSERR, "epoll_ctl");
}

int simulated_system_next_ready(void) {
  enum { EVENTS_MAX = 64 };
  static struct epoll_event events[EVENTS_MAX];
  static int left = -1;
  if (left < 0 && (left = epoll_wait(epoll, events, EVENTS_MAX, 0)) < 0) err(EX_OSERR, "epoll_wait");
  return --left < 0 ? -1 : events[left].data.fd;
}
