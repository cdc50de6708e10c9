// To be preloaded: every file system lacks RENAME_EXCHANGE, as ZFS before 2.2 does.
#define _GNU_SOURCE
#include <errno.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <unistd.h>

int renameat2(int directory, const char *name, int other_directory, const char *other_name, unsigned flags) {
  if (flags & RENAME_EXCHANGE) {
    errno = EINVAL;
    return -1;
  }
  return (int)syscall(SYS_renameat2, directory, name, other_directory, other_name, flags);
}
