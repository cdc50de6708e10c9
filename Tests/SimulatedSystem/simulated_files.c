// The calls by which a node reads and changes files. The kernel carries them out; the simulated disks may refuse them, and record
// them for a power cut.
#define _GNU_SOURCE
#include "kernel.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/magic.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/uio.h>
#include <sys/xattr.h>

struct SimulatedDisks simulated_disks;

void simulated_system_set_disks(struct SimulatedDisks disks) { simulated_disks = disks; }

static bool is_admitted(struct SimulatedCall call) {
  int code = simulated_disks.admit ? simulated_disks.admit(call) : 0;
  if (code) errno = code;
  return !code;
}

static bool expects_bad_files;

void simulated_system_expect_bad_files(void) { expects_bad_files = true; }

static bool has_bad_sector(int file) {
  return expects_bad_files && simulated_disks.describe(kernel_inode(file, "")).has_bad_sector && (errno = EIO);
}

static bool is_bad_inode(int directory, const char *name) {
  return expects_bad_files && simulated_disks.describe(kernel_inode(directory, name)).is_bad_inode && (errno = EUCLEAN);
}

static long recorded(struct SimulatedCall call, long result) {
  if (result >= 0 && simulated_disks.record) simulated_disks.record(call);
  return result;
}

#define CALL(which, descriptor, ...) \
  struct SimulatedCall call = {.kind = SimulatedKind##which, .inode = kernel_inode(descriptor, ""), __VA_ARGS__}; \
  if (!is_admitted(call)) return -1

static int open_text(const char *text) {
  int file = memfd_create("text", MFD_CLOEXEC);
  KERNEL(pwrite64, file, text, strlen(text), 0);
  return file;
}

int openat(int directory, const char *name, int flags, ...) {
  const char *text = simulated_system_file(name);
  if (text) return open_text(text);
  if (is_bad_inode(directory, name)) return -1;
  bool is_unnamed = (flags & O_TMPFILE) == O_TMPFILE;
  if (!is_unnamed && (!(flags & O_CREAT) || kernel_inode(directory, name))) {
    int file = (int)KERNEL(openat, directory, name, flags & ~O_TRUNC, 0);
    if (file < 0 || !(flags & O_TRUNC) || ftruncate(file, 0) == 0) return file;
    close(file);
    return -1;
  }
  va_list list;
  va_start(list, flags);
  mode_t mode = va_arg(list, mode_t);
  va_end(list);
  CALL(CreateFile, directory, .name = is_unnamed ? NULL : name);
  int file = (int)KERNEL(openat, directory, name, flags, mode);
  if (file >= 0) call.other_inode = kernel_inode(file, "");
  return (int)recorded(call, file);
}

// What a hardened build calls if the flags are no constant.
int __openat_2(int directory, const char *name, int flags) { return openat(directory, name, flags, 0); }

// The inode of the directory that has the last name of a path.
static uint64_t parent_inode(const char *path) {
  char parent[PATH_MAX];
  snprintf(parent, sizeof parent, "%.*s", (int)(basename(path) - path), path);
  return kernel_inode(AT_FDCWD, parent);
}

static long created(SimulatedKind kind, uint64_t parent, const char *path, long result) {
  if (result < 0) return result;
  struct SimulatedCall call = {.kind = kind, .inode = parent, .name = basename(path), .other_inode = kernel_inode(AT_FDCWD, path)};
  return recorded(call, result);
}

int mkdir(const char *path, mode_t mode) {
  uint64_t parent = parent_inode(path);
  return (int)created(SimulatedKindCreateDirectory, parent, path, KERNEL(mkdirat, AT_FDCWD, path, mode));
}

// Only LMDB creates files so. Those that are on no simulated disk are reported too: they may get the inode of a deleted file that was.
int open(const char *path, int flags, ...) {
  bool is_new = flags & O_CREAT && !kernel_inode(AT_FDCWD, path);
  int file = (int)KERNEL(openat, AT_FDCWD, path, flags, 0600);
  if (file < 0 || !(flags & O_CREAT) || !simulated_disks.describe) return file;
  uint64_t parent = parent_inode(path);
  if (!simulated_disks.describe(parent).has_index) return (int)created(SimulatedKindCreateFile, 0, path, file);
  return is_new ? (int)created(SimulatedKindCreateFile, parent, path, file) : file;
}

int mkdirat(int directory, const char *name, mode_t mode) {
  if (kernel_inode(directory, name)) return errno = EEXIST, -1;
  CALL(CreateDirectory, directory, .name = name);
  if (KERNEL(mkdirat, directory, name, mode) < 0) return -1;
  call.other_inode = kernel_inode(directory, name);
  return (int)recorded(call, 0);
}

int linkat(int source, const char *path, int directory, const char *name, int flags) {
  CALL(Link, directory, .name = name, .other_inode = kernel_inode(source, path));
  return (int)recorded(call, KERNEL(linkat, source, path, directory, name, flags));
}

int unlinkat(int directory, const char *name, int flags) {
  if (is_bad_inode(directory, name)) return -1;
  CALL(Unlink, directory, .name = name);
  return (int)recorded(call, KERNEL(unlinkat, directory, name, flags));
}

int renameat2(int directory, const char *name, int other, const char *other_name, unsigned flags) {
  if (is_bad_inode(directory, name) || is_bad_inode(other, other_name)) return -1;
  CALL(Rename, directory, .name = name, .other_inode = kernel_inode(other, ""), .other_name = other_name);
  if (flags & RENAME_EXCHANGE) call.kind = SimulatedKindExchange;
  return (int)recorded(call, KERNEL(renameat2, directory, name, other, other_name, flags));
}

int renameat(int directory, const char *name, int other, const char *other_name) {
  return renameat2(directory, name, other, other_name, 0);
}

ssize_t pread(int file, void *bytes, size_t count, off_t offset) {
  CALL(Read, file);
  return has_bad_sector(file) ? -1 : KERNEL(pread64, file, bytes, count, offset);
}

static bool bypasses_page_cache;

void simulated_system_bypass_page_cache(bool is_bypassed) { bypasses_page_cache = is_bypassed; }

// A node does not probe the page cache for a file on tmpfs.
int fstatfs(int file, struct statfs *status) {
  int result = (int)KERNEL(fstatfs, file, status);
  if (result == 0 && bypasses_page_cache) status->f_type = EXT4_SUPER_MAGIC;
  return result;
}

// A bad sector is never in the page cache.
ssize_t preadv2(int file, const struct iovec *pieces, int count, off_t offset, int flags) {
  if (bypasses_page_cache || has_bad_sector(file)) return errno = EAGAIN, -1;
  return syscall(SYS_preadv2, (long)file, pieces, (long)count, offset, 0L, (long)flags);
}

ssize_t sendfile(int socket, int file, off_t *offset, size_t count) {
  return has_bad_sector(file) ? -1 : KERNEL(sendfile, socket, file, offset, count);
}

ssize_t fgetxattr(int file, const char *name, void *bytes, size_t count) {
  CALL(Read, file);
  return KERNEL(fgetxattr, file, name, bytes, count);
}

ssize_t pwrite(int file, const void *bytes, size_t count, off_t offset) {
  CALL(Write, file, .bytes = bytes, .count = (long)count, .offset = offset);
  call.count = KERNEL(pwrite64, file, bytes, count, offset);
  return recorded(call, call.count);
}

ssize_t writev(int file, const struct iovec *pieces, int count) {
  off_t start = lseek(file, 0, SEEK_CUR), end = start;
  if (start < 0) return KERNEL(writev, file, pieces, count);
  for (int index = 0; index < count; end += (off_t)pieces[index++].iov_len) {
    if (pwrite(file, pieces[index].iov_base, pieces[index].iov_len, end) != (ssize_t)pieces[index].iov_len) return -1;
  }
  return lseek(file, end, SEEK_SET) - start;
}

int ftruncate(int file, off_t count) {
  CALL(Truncate, file, .count = count);
  return (int)recorded(call, KERNEL(ftruncate, file, count));
}

int fallocate(int file, int mode, off_t offset, off_t count) {
  CALL(Allocate, file, .count = offset + count);
  return (int)recorded(call, KERNEL(fallocate, file, mode, offset, count));
}

int fsetxattr(int file, const char *name, const void *bytes, size_t count, int flags) {
  CALL(SetAttribute, file, .name = name, .bytes = bytes, .count = (long)count);
  return (int)recorded(call, KERNEL(fsetxattr, file, name, bytes, count, flags));
}

int fremovexattr(int file, const char *name) {
  CALL(RemoveAttribute, file, .name = name);
  return (int)recorded(call, KERNEL(fremovexattr, file, name));
}

int sync_file_range(int file, off64_t offset, off64_t count, unsigned flags) {
  // Any other call promises nothing about the whole file.
  if (offset || count || !(flags & SYNC_FILE_RANGE_WAIT_AFTER)) return 0;
  CALL(WriteOut, file);
  return (int)recorded(call, 0);
}

int fsync(int file) {
  CALL(Sync, file);
  return (int)recorded(call, 0);
}

// Only LMDB calls it, whose file has no attributes.
int fdatasync(int file) { return fsync(file); }

int syncfs(int file) {
  CALL(SyncAll, file);
  return (int)recorded(call, 0);
}
