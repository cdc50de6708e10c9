#define _GNU_SOURCE
#include "clinux.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <linux/fsmap.h>
#include <linux/magic.h>
#include <linux/openat2.h>
#include <linux/sock_diag.h>
#include <malloc.h>
#include <sched.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/timerfd.h>
#include <sys/uio.h>
#include <sys/vfs.h>
#include <sys/xattr.h>
#include <unistd.h>

_Static_assert(CLINUX_STREAM == SOCK_STREAM, "SOCK_STREAM");
_Static_assert(CLINUX_READABLE == (EPOLLIN | EPOLLRDHUP), "EPOLLIN | EPOLLRDHUP");
_Static_assert(CLINUX_WRITABLE == EPOLLOUT, "EPOLLOUT");

int clinux_accept(int listener) { return accept4(listener, 0, 0, SOCK_NONBLOCK | SOCK_CLOEXEC); }

int clinux_open_at(int directory, const char *path, int flags, mode_t mode) {
  return openat(directory, path, flags | O_CLOEXEC, mode);
}

int clinux_open_for_reading(int directory, const char *path, int flags) {
  int file = openat(directory, path, flags | O_RDONLY | O_NOATIME | O_CLOEXEC);
  // Only the file's owner may use O_NOATIME.
  return file < 0 && errno == EPERM ? openat(directory, path, flags | O_RDONLY | O_CLOEXEC) : file;
}

// O_NOATIME is required, because updating the access time may need the disk.
int clinux_open_cached(int directory, const char *path) {
  struct open_how how = {
      .flags = O_RDONLY | O_NOATIME | O_NONBLOCK | O_NOCTTY | O_CLOEXEC,
      .resolve = RESOLVE_CACHED | RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS,
  };
  return (int)syscall(SYS_openat2, directory, path, &how, sizeof how);
}

bool clinux_is_in_memory(int file) {
  struct statfs system;
  return fstatfs(file, &system) == 0 && system.f_type == TMPFS_MAGIC;
}

long clinux_cached_pages(int file, off_t offset, off_t bytes) {
  struct {
    uint64_t offset, bytes;
  } range = {(uint64_t)offset, (uint64_t)bytes};
  struct {
    uint64_t cached, dirty, written_back, evicted, recently_evicted;
  } found;
  // System call 451 is cachestat(2), which older headers do not define.
  return syscall(451, file, &range, &found, 0) == 0 ? (long)found.cached : -1;
}

ssize_t clinux_read_cached(int file, void *buffer, size_t bytes, off_t offset) {
  struct iovec vector = {buffer, bytes};
  ssize_t count = preadv2(file, &vector, 1, offset, RWF_NOWAIT);
  // tmpfs does not support RWF_NOWAIT, so a plain read is used there.
  if (count >= 0 || errno != EOPNOTSUPP || !clinux_is_in_memory(file)) return count;
  return pread(file, buffer, bytes, offset);
}

int clinux_stream_socket(int family) { return socket(family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0); }

int clinux_socket_pair(int ends[2]) { return socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends); }

int clinux_exchange(int directory, const char *name, int other_directory, const char *other_name) {
  return renameat2(directory, name, other_directory, other_name, RENAME_EXCHANGE);
}

int clinux_pipe(int ends[2]) { return pipe2(ends, O_NONBLOCK | O_CLOEXEC); }

int clinux_set_pipe_size(int pipe, int bytes) { return fcntl(pipe, F_SETPIPE_SZ, bytes); }

int clinux_duplicate(int descriptor) { return fcntl(descriptor, F_DUPFD_CLOEXEC, 3); }

int clinux_set_nonblocking(int descriptor) {
  int flags = fcntl(descriptor, F_GETFL);
  return flags < 0 ? flags : fcntl(descriptor, F_SETFL, flags | O_NONBLOCK);
}

ssize_t clinux_send_two(int socket, const void *head, size_t head_bytes, const void *body, size_t body_bytes) {
  struct iovec parts[2] = {{(void *)head, head_bytes}, {(void *)body, body_bytes}};
  struct msghdr message = {.msg_iov = parts, .msg_iovlen = 2};
  return sendmsg(socket, &message, MSG_NOSIGNAL);
}

ssize_t clinux_splice(int from, int to, size_t bytes, int more) {
  return splice(from, 0, to, 0, bytes, SPLICE_F_MOVE | SPLICE_F_NONBLOCK | (more ? SPLICE_F_MORE : 0));
}

int clinux_write_out(int file, off_t offset, off_t bytes, int waits) {
  unsigned flags = waits ? SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WAIT_AFTER : 0;
  return sync_file_range(file, offset, bytes, flags | SYNC_FILE_RANGE_WRITE);
}

// Finds the device of the first extent at or after `offset` (ioctl_getfsmap(2)). `found` is 0 if there is none.
static int mapped_device(int file, uint32_t device, uint64_t offset, uint32_t *found) {
  union {
    struct fsmap_head head;
    char room[sizeof(struct fsmap_head) + sizeof(struct fsmap)];
  } map = {.head = {.fmh_count = 1}};
  map.head.fmh_keys[0] = (struct fsmap){.fmr_device = device, .fmr_physical = offset};
  memset(&map.head.fmh_keys[1], 0xff, sizeof(struct fsmap));
  memset(map.head.fmh_keys[1].fmr_reserved, 0, sizeof map.head.fmh_keys[1].fmr_reserved);
  int result = ioctl(file, FS_IOC_GETFSMAP, &map);
  *found = map.head.fmh_entries ? map.head.fmh_recs[0].fmr_device : 0;
  return result;
}

int clinux_keeps_own_journal(int file) {
  struct stat status;
  if (fstat(file, &status) < 0) return -1;
  // Encode the device number in the 32-bit form that the kernel uses in the map.
  uint32_t low = minor(status.st_dev), device = (low & 0xff) | major(status.st_dev) << 8 | (low & ~0xffu) << 12;
  // The map lists all of the file system's devices in numerical order.
  uint32_t first, next;
  if (mapped_device(file, 0, 0, &first) < 0 || mapped_device(file, device, 1ull << 62, &next) < 0) return -1;
  return first == device && next == 0;
}

unsigned clinux_major(dev_t device) { return major(device); }

unsigned clinux_minor(dev_t device) { return minor(device); }

int clinux_sync_file_system(int file) { return syncfs(file); }

int clinux_fallocate(int file, off_t bytes) { return fallocate(file, 0, 0, bytes); }

int clinux_share_blocks(int source, off_t source_offset, off_t bytes, int target, off_t target_offset) {
  struct file_clone_range range = {source, (uint64_t)source_offset, (uint64_t)bytes, (uint64_t)target_offset};
  return ioctl(target, FICLONERANGE, &range);
}

int clinux_event_descriptor(void) { return eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC); }

int clinux_memory_file(const char *name) { return memfd_create(name, MFD_CLOEXEC); }

pid_t clinux_spawn(const char *arguments, int count, int input, int output, int errors) {
  char **list = calloc((size_t)count + 1, sizeof *list);
  if (!list) return -1;
  for (int index = 0; index < count; index++, arguments += strlen(arguments) + 1) list[index] = (char *)arguments;
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  const int descriptors[] = {input, output, errors};
  int code = 0;
  for (int number = 0; number < 3 && !code; number++) code = posix_spawn_file_actions_adddup2(&actions, descriptors[number], number);
  pid_t child = -1;
  if (!code) code = posix_spawnp(&child, list[0], &actions, NULL, list, environ);
  posix_spawn_file_actions_destroy(&actions);
  free(list);
  if (code) errno = code;
  return code ? -1 : child;
}

int clinux_timer_descriptor(void) { return timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC); }

int clinux_timer_set(int timer, int64_t nanoseconds) {
  struct itimerspec specification = {{0, 0}, {nanoseconds / 1000000000, nanoseconds % 1000000000}};
  return timerfd_settime(timer, TFD_TIMER_ABSTIME, &specification, 0);
}

int clinux_signal_descriptor(const int *signals, int count) {
  sigset_t set;
  sigemptyset(&set);
  for (int i = 0; i < count; i++) sigaddset(&set, signals[i]);
  int code = pthread_sigmask(SIG_BLOCK, &set, 0);
  if (code) return errno = code, -1;
  return signalfd(-1, &set, SFD_NONBLOCK | SFD_CLOEXEC);
}

int clinux_signal_read(int descriptor) {
  struct signalfd_siginfo information;
  ssize_t count = read(descriptor, &information, sizeof information);
  return count == sizeof information ? (int)information.ssi_signo : -1;
}

int clinux_epoll_create(void) { return epoll_create1(EPOLL_CLOEXEC); }

int clinux_epoll_watch(int epoll, int descriptor, uint64_t token) {
  struct epoll_event event = {.events = EPOLLIN | EPOLLET, .data.u64 = token};
  return epoll_ctl(epoll, EPOLL_CTL_ADD, descriptor, &event);
}

int clinux_epoll_arm(int epoll, int descriptor, uint32_t events, uint64_t token) {
  struct epoll_event event = {.events = events | EPOLLONESHOT, .data.u64 = token};
  int result = epoll_ctl(epoll, EPOLL_CTL_MOD, descriptor, &event);
  if (result < 0 && errno == ENOENT) result = epoll_ctl(epoll, EPOLL_CTL_ADD, descriptor, &event);
  return result;
}

int clinux_epoll_wait(int epoll, struct CLinuxTokens *tokens, int count_max, int timeout_milliseconds) {
  struct epoll_event events[CLINUX_TOKENS_MAX];
  int count = epoll_wait(epoll, events, count_max, timeout_milliseconds);
  for (int i = 0; i < count; i++) tokens->token[i] = events[i].data.u64;
  return count;
}

ssize_t clinux_get_attribute(int file, const char *name, void *value, size_t bytes) {
  return fgetxattr(file, name, value, bytes);
}

ssize_t clinux_list_attributes(int file, char *names, size_t bytes) { return flistxattr(file, names, bytes); }

int clinux_create_unnamed(int directory) { return openat(directory, ".", O_TMPFILE | O_RDWR | O_CLOEXEC, 0640); }

uint64_t clinux_created_at(int directory, const char *name) {
  struct statx status;
  if (statx(directory, name, 0, STATX_BTIME, &status) < 0 || !(status.stx_mask & STATX_BTIME)) return 0;
  return (uint64_t)status.stx_btime.tv_sec * 1000000000 + status.stx_btime.tv_nsec;
}

int clinux_set_attribute(int file, const char *name, const void *value, size_t bytes) {
  return fsetxattr(file, name, value, bytes, 0);
}

int clinux_remove_attribute(int file, const char *name) { return fremovexattr(file, name); }

// A name of more than 15 characters is refused. The error is ignored, because nothing depends on the name.
void clinux_name_thread(pthread_t thread, const char *name) { pthread_setname_np(thread, name); }

const char *clinux_error_text(int code) {
  const char *text = strerrordesc_np(code);
  return text ? text : "Unknown error";
}

int clinux_processor_count(void) {
  // The kernel refuses a set that is smaller than its own.
  for (int bits = 1024; bits <= 1 << 20; bits *= 4) {
    cpu_set_t *set = CPU_ALLOC(bits);
    if (!set) return -1;
    size_t bytes = CPU_ALLOC_SIZE(bits);
    int result = sched_getaffinity(0, bytes, set);
    int count = result == 0 ? CPU_COUNT_S(bytes, set) : -1;
    CPU_FREE(set);
    if (result == 0 || errno != EINVAL) return count;
  }
  return -1;
}

void clinux_trim_heap(void) { malloc_trim(0); }

void clinux_configure_heaps(int count, int retained_bytes, int mapped_bytes_min) {
  mallopt(M_ARENA_MAX, count);
  mallopt(M_TRIM_THRESHOLD, retained_bytes);
  mallopt(M_MMAP_THRESHOLD, mapped_bytes_min);
}

long clinux_send_room(int socket) {
  uint32_t info[SK_MEMINFO_VARS] = {0};
  socklen_t size = sizeof info;
  if (getsockopt(socket, SOL_SOCKET, SO_MEMINFO, info, &size) < 0) return 0;
  // TCP accounts for its send buffer in `queued`, and other sockets in `allocated`.
  uint32_t queued = info[SK_MEMINFO_WMEM_QUEUED], allocated = info[SK_MEMINFO_WMEM_ALLOC];
  return (long)info[SK_MEMINFO_SNDBUF] - (long)(queued > allocated ? queued : allocated);
}

// Null unless the program is linked with the address sanitizer.
void __lsan_do_leak_check(void) __attribute__((weak));

void clinux_exit(int status) {
  fflush(stdout);
  if (__lsan_do_leak_check) __lsan_do_leak_check();
  _exit(status);
}
