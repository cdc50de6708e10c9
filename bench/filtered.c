// Runs PROGRAM with this program's arguments, under the seccomp filter in the file FILTER. Both paths are defined when it is
// compiled, so it can stand in for the program.
#include <err.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <unistd.h>

int main(int count, char **arguments) {
  (void)count;
  static struct sock_filter instructions[BPF_MAXINSNS];
  int file = open(FILTER, O_RDONLY | O_CLOEXEC);
  ssize_t length = file < 0 ? -1 : read(file, instructions, sizeof instructions);
  if (length < 0) err(1, "%s", FILTER);
  struct sock_fprog filter = {.len = length / sizeof *instructions, .filter = instructions};
  if (prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) || prctl(PR_SET_SECCOMP, (long)SECCOMP_MODE_FILTER, &filter)) err(1, "seccomp");
  execv(PROGRAM, arguments);
  err(1, "%s", PROGRAM);
}
