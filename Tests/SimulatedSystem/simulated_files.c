// What the kernel says of files, without the machine's clock and free space: a seed would not repeat its schedule otherwise.
#define _GNU_SOURCE

#include <fcntl.h>
#include <search.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

// A file as it was last seen. A change gets the simulated time at which it is first seen.
struct seen_file {
  ino_t inode;
  off_t size;
  nlink_t link_count;
  struct timespec modified, changed;
};

// One thread runs all hosts, so this needs no lock.
static void *seen_files;

static int compare(const void *left, const void *right) {
  ino_t first = ((const struct seen_file *)left)->inode, second = ((const struct seen_file *)right)->inode;
  return (first > second) - (first < second);
}

static struct seen_file *see(const struct stat *status) {
  struct seen_file unseen = {.inode = status->st_ino, .size = -1};
  struct seen_file **found = tfind(&unseen, &seen_files, compare);
  if (!found) {
    struct seen_file *kept = malloc(sizeof *kept);
    if (!kept) abort();
    *kept = unseen;
    if (!(found = tsearch(kept, &seen_files, compare))) abort();
  }
  struct seen_file *file = *found;
  if (file->size != status->st_size) clock_gettime(CLOCK_REALTIME, &file->modified);
  if (file->size != status->st_size || file->link_count != status->st_nlink) clock_gettime(CLOCK_REALTIME, &file->changed);
  file->size = status->st_size;
  file->link_count = status->st_nlink;
  return file;
}

int fstatat(int directory, const char *restrict path, struct stat *restrict status, int flags) {
  if (syscall(SYS_newfstatat, (long)directory, (long)path, (long)status, (long)flags, 0L, 0L) != 0) return -1;
  if (!S_ISREG(status->st_mode) && !S_ISDIR(status->st_mode)) return 0;
  const struct seen_file *file = see(status);
  status->st_mtim = file->modified;
  status->st_ctim = file->changed;
  return 0;
}

int fstat(int descriptor, struct stat *status) { return fstatat(descriptor, "", status, AT_EMPTY_PATH); }

// Passes on the result of a call that has changed a file's attributes.
static int changed(int descriptor, long result) {
  struct stat status;
  if (result == 0 && fstat(descriptor, &status) == 0) clock_gettime(CLOCK_REALTIME, &see(&status)->changed);
  return (int)result;
}

int fsetxattr(int descriptor, const char *name, const void *value, size_t size, int flags) {
  return changed(descriptor, syscall(SYS_fsetxattr, (long)descriptor, (long)name, (long)value, (long)size, (long)flags, 0L));
}

int fremovexattr(int descriptor, const char *name) {
  return changed(descriptor, syscall(SYS_fremovexattr, (long)descriptor, (long)name, 0L, 0L, 0L, 0L));
}

// Each disk has 4 GiB, of which half is free.
int fstatvfs(int descriptor, struct statvfs *status) {
  (void)descriptor;
  *status = (struct statvfs){
    .f_bsize = 4096, .f_frsize = 4096, .f_blocks = 1 << 20, .f_bfree = 1 << 19, .f_bavail = 1 << 19, .f_namemax = 255};
  return 0;
}
