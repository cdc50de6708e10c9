#pragma once
#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

// System calls that Swift's Glibc module does not offer: GNU extensions and variadic functions.
// Each returns what the call returns and leaves errno alone; KVLinux adds retries and error types.

enum { CLINUX_TOKENS_MAX = 64 };

// The tokens of the ready descriptors that epoll_wait(2) reports.
struct CLinuxTokens {
  uint64_t token[CLINUX_TOKENS_MAX];
};

int clinux_accept(int listener);
int clinux_open_at(int directory, const char *path, int flags, mode_t mode);
// Opens a file for reading, without updating its access time if that is permitted (O_NOATIME).
int clinux_open_for_reading(int directory, const char *path, int flags);
int clinux_open_cached(int directory, const char *path);
// Returns how many pages of a range are in the page cache, or -1 if the kernel cannot report this.
long clinux_cached_pages(int file, off_t offset, off_t bytes);
bool clinux_is_in_memory(int file);
ssize_t clinux_read_cached(int file, void *buffer, size_t bytes, off_t offset);
int clinux_stream_socket(int family);
int clinux_socket_pair(int ends[2]);
int clinux_exchange(int directory, const char *name, int other_directory, const char *other_name);
int clinux_pipe(int ends[2]);
int clinux_set_pipe_size(int pipe, int bytes);
int clinux_duplicate(int descriptor);
int clinux_set_nonblocking(int descriptor);
ssize_t clinux_send_two(int socket, const void *head, size_t head_bytes, const void *body, size_t body_bytes);
// Returns the approximate free space in the socket's send buffer; 0 or less if it is full or the size is unknown.
long clinux_send_room(int socket);
ssize_t clinux_splice(int from, int to, size_t bytes, int more);
// Starts write-back of a range, and waits for it if `waits` is set. A length of 0 means up to the end of the file.
int clinux_write_out(int file, off_t offset, off_t bytes, int waits);
// Returns 1 if the whole file system, including its journal, is on one device, 0 if not, and -1 if that is unknown.
int clinux_keeps_own_journal(int file);
unsigned clinux_major(dev_t device);
unsigned clinux_minor(dev_t device);
int clinux_sync_file_system(int file);
int clinux_fallocate(int file, off_t bytes);
int clinux_share_blocks(int source, off_t source_offset, off_t bytes, int target, off_t target_offset);
int clinux_event_descriptor(void);
int clinux_memory_file(const char *name);
// Starts a program with these standard descriptors, and returns its process ID. `arguments` holds `count` consecutive
// NUL-terminated strings.
pid_t clinux_spawn(const char *arguments, int count, int input, int output, int errors);
int clinux_timer_descriptor(void);
// Arms the timer for an absolute time of CLOCK_MONOTONIC.
int clinux_timer_set(int timer, int64_t nanoseconds);
int clinux_signal_descriptor(const int *signals, int count);
int clinux_signal_read(int descriptor);
int clinux_epoll_create(void);
int clinux_epoll_watch(int epoll, int descriptor, uint64_t token);
int clinux_epoll_arm(int epoll, int descriptor, uint32_t events, uint64_t token);
int clinux_epoll_wait(int epoll, struct CLinuxTokens *tokens, int count_max, int timeout_milliseconds);
ssize_t clinux_get_attribute(int file, const char *name, void *value, size_t bytes);
ssize_t clinux_list_attributes(int file, char *names, size_t bytes);
// Makes a file without a name in the file system of a directory (O_TMPFILE).
int clinux_create_unnamed(int directory);
// Returns a file's creation time in nanoseconds since 1970, or 0 if the file system does not report it.
uint64_t clinux_created_at(int directory, const char *name);
int clinux_set_attribute(int file, const char *name, const void *value, size_t bytes);
int clinux_remove_attribute(int file, const char *name);
// How many processors the calling thread may run on, or -1.
int clinux_processor_count(void);
void clinux_name_thread(pthread_t thread, const char *name);
const char *clinux_error_text(int code);

enum {
  CLINUX_STREAM = 1,         // SOCK_STREAM
  CLINUX_READABLE = 0x2001,  // EPOLLIN | EPOLLRDHUP
  CLINUX_WRITABLE = 0x0004,  // EPOLLOUT
};

// MD5, of one message or of several at once (md5.c).
enum { CLINUX_MD5_LANES = 8 };
struct CLinuxMD5;
struct CLinuxMD5 *clinux_md5_create(void);
void clinux_md5_update(struct CLinuxMD5 *digest, const void *bytes, size_t count);
// Returns the best vector extension of this processor: 0 for none that helps, 1 for AVX2, 2 for AVX-512.
int clinux_md5_level(void);
// Updates digest i with the i-th run of `count` bytes. The buffer must be large enough for all lanes, even unused ones.
void clinux_md5_update_each(struct CLinuxMD5 *const *digests, int digest_count, const void *bytes, size_t count, int level);
void clinux_md5_finish(struct CLinuxMD5 *digest, uint8_t *result);
void clinux_md5_free(struct CLinuxMD5 *digest);

// If a thread that has adopted a flag cannot read a page of a mapped file, it raises the flag and blocks forever
// (bus_errors.c).
struct CLinuxBusFlag;
struct CLinuxBusFlag *clinux_bus_flag_create(void);
void clinux_bus_flag_adopt(struct CLinuxBusFlag *flag);
bool clinux_bus_flag_is_raised(const struct CLinuxBusFlag *flag);

// malloc_trim(3).
void clinux_trim_heap(void);

// Sets M_ARENA_MAX, M_TRIM_THRESHOLD and M_MMAP_THRESHOLD of mallopt(3).
void clinux_configure_heaps(int count, int retained_bytes, int mapped_bytes_min);

// Flushes standard output and calls _exit(2). A build with the address sanitizer first checks for leaks, as its exit handler would.
_Noreturn void clinux_exit(int status);
