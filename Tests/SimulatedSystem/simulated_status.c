// What the kernel says of files and file systems, without the machine's clock, inodes and free space: a seed would not repeat its
// schedule otherwise.
#define _GNU_SOURCE
#include "kernel.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <linux/fsmap.h>
#include <stdarg.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>

// The devices 0:1, which looks like ext4 with a journal, and 0:2, of whose syncs nothing is known.
enum { ORDERED_DEVICE = 1, OTHER_DEVICE = 2 };

const char *simulated_system_file(const char *path) {
  static const char devices[] = "/sys/dev/block/";
  if (path[0] != '/') return NULL;
  if (!strcmp(path, "/proc/self/mountinfo")) return "1 1 0:1 / / rw - ext4 ordered rw\n2 1 0:2 / / rw - xfs other rw\n";
  if (!strcmp(path, "/sys/fs/ext4/ordered/journal_task")) return "1\n";
  if (!strcmp(path, "/sys/dev/block/0:1/uevent")) return "DEVNAME=ordered\n";
  if (!strcmp(path, "/sys/dev/block/0:2/uevent")) return "DEVNAME=other\n";
  if (!strcmp(path, "/proc/sys/kernel/random/boot_id")) return "simulated\n";
  return strncmp(path, devices, sizeof devices - 1) ? NULL : "";
}

static ino_t mount_count = 1;

void simulated_system_mount_again(void) { mount_count++; }

int stat(const char *restrict path, struct stat *restrict status) {
  if (strcmp(path, "/sys/fs/ext4/ordered") && strcmp(path, "/sys/fs/xfs/other")) {
    return (int)KERNEL(newfstatat, AT_FDCWD, path, status, 0);
  }
  *status = (struct stat){.st_ino = mount_count, .st_mode = S_IFDIR};
  return 0;
}

int ioctl(int descriptor, unsigned long request, ...) {
  va_list list;
  va_start(list, request);
  void *argument = va_arg(list, void *);
  va_end(list);
  if (request == FICLONERANGE) return errno = EOPNOTSUPP, -1;
  if (request != FS_IOC_GETFSMAP) return (int)KERNEL(ioctl, descriptor, request, argument);
  // The journal is on the same device.
  struct fsmap_head *map = argument;
  map->fmh_entries = map->fmh_keys[0].fmr_physical == 0;
  map->fmh_recs[0].fmr_device = ORDERED_DEVICE;
  return 0;
}

// File systems count their inodes separately: on a machine that has just booted, /dev/shm and memfd_create give the same ones.
static uint64_t number_of(dev_t device, uint64_t inode) { return inode ^ (uint64_t)device << 40; }

uint64_t kernel_inode(int directory, const char *name) {
  struct stat status;
  return KERNEL(newfstatat, directory, name, &status, AT_EMPTY_PATH) == 0 ? number_of(status.st_dev, status.st_ino) : 0;
}

static struct SimulatedFacts facts_of(uint64_t inode) {
  return simulated_disks.describe ? simulated_disks.describe(inode) : (struct SimulatedFacts){0};
}

static struct timespec time_of(int64_t nanoseconds) {
  return (struct timespec){nanoseconds / 1000000000, nanoseconds % 1000000000};
}

int fstatat(int directory, const char *restrict path, struct stat *restrict status, int flags) {
  if (KERNEL(newfstatat, directory, path, status, flags) != 0) return -1;
  struct SimulatedFacts facts = facts_of(number_of(status->st_dev, status->st_ino));
  if (!facts.inode) return 0;
  if (facts.is_bad_inode) return errno = EUCLEAN, -1;
  status->st_dev = facts.syncs_in_order ? ORDERED_DEVICE : OTHER_DEVICE;
  status->st_ino = facts.inode;
  status->st_mtim = time_of(facts.modified);
  status->st_ctim = time_of(facts.changed);
  return 0;
}

int fstat(int descriptor, struct stat *status) { return fstatat(descriptor, "", status, AT_EMPTY_PATH); }

int statx(int directory, const char *restrict path, int flags, unsigned mask, struct statx *restrict status) {
  if (KERNEL(statx, directory, path, flags, mask | STATX_INO, status) != 0) return -1;
  dev_t device = makedev(status->stx_dev_major, status->stx_dev_minor);
  struct timespec created = time_of(facts_of(number_of(device, status->stx_ino)).created);
  status->stx_btime = (struct statx_timestamp){.tv_sec = created.tv_sec, .tv_nsec = (uint32_t)created.tv_nsec};
  status->stx_mask |= STATX_BTIME;
  return 0;
}

// Each disk has 4 GiB, of which half is free unless it is full.
int fstatvfs(int descriptor, struct statvfs *status) {
  struct SimulatedFacts facts = facts_of(kernel_inode(descriptor, ""));
  fsblkcnt_t free = facts.is_full ? 0 : 1 << 19;
  *status = (struct statvfs){
    .f_bsize = 4096, .f_frsize = 4096, .f_blocks = 1 << 20, .f_bfree = free, .f_bavail = free, .f_namemax = 255,
    .f_files = 1 << 18, .f_favail = facts.lacks_inodes ? 1000 : 1 << 17};
  return 0;
}
