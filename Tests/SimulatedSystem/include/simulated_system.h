// The system below simulated nodes. A program that links this gets its clocks, its random numbers and the calls about files from
// here, and so do its libraries. One thread runs all hosts, so nothing here needs a lock.
#pragma once
#include <stdbool.h>
#include <stdint.h>

/// Sets the time of CLOCK_MONOTONIC.
void simulated_system_set_time(int64_t nanoseconds);

/// Sets by how much the wall clock is ahead of the right time.
void simulated_system_set_skew(int64_t nanoseconds);

/// Has all that is drawn from now on follow from a seed.
void simulated_system_seed(uint64_t seed);

/// Starts a copy of this process in an empty directory, for so long at most. Returns -1 in the copy. The original waits for it,
/// removes the directory, and returns the copy's exit status as a shell does.
int simulated_system_fork(unsigned seconds_max);

/// Makes all disks look as if they were mounted again, as after a power cut.
void simulated_system_mount_again(void);
/// Has `simulated_system_next_ready` return that number while the descriptor is readable, or no longer if it is negative.
void simulated_system_watch(int descriptor, int number);

/// The numbers of the readable descriptors, one by one, and then -1.
int simulated_system_next_ready(void);

typedef enum __attribute__((enum_extensibility(closed))) {
  SimulatedKindRead,
  SimulatedKindWrite,
  SimulatedKindTruncate,
  SimulatedKindAllocate,
  SimulatedKindSetAttribute,
  SimulatedKindRemoveAttribute,
  SimulatedKindCreateFile,
  SimulatedKindCreateDirectory,
  SimulatedKindLink,
  SimulatedKindUnlink,
  SimulatedKindRename,
  SimulatedKindExchange,
  SimulatedKindWriteOut,
  SimulatedKindSync,
  SimulatedKindSyncAll,
} SimulatedKind;

/// A system call about a file, or about a name in a directory. The inodes are the kernel's.
struct SimulatedCall {
  SimulatedKind kind;
  uint64_t inode;
  const char *name;
  /// The target of a rename, or what is created or linked.
  uint64_t other_inode;
  const char *other_name;
  const void *bytes;
  long count, offset;
};

/// What the simulation reports of a file in place of the kernel. The inode is 0 if the file is on no simulated disk.
struct SimulatedFacts {
  uint64_t inode;
  int64_t created, modified, changed;
  bool is_full, lacks_inodes, syncs_in_order, has_index;
  /// Whether its bytes cannot be read, and whether nothing can be done with it.
  bool has_bad_sector, is_bad_inode;
};

struct SimulatedDisks {
  /// Returns the errno with which the call fails, or 0.
  int (*admit)(struct SimulatedCall);
  /// Follows a call that has succeeded.
  void (*record)(struct SimulatedCall);
  struct SimulatedFacts (*describe)(uint64_t inode);
};

/// From now on files may be bad, which costs each call another look at its file.
void simulated_system_expect_bad_files(void);

/// Makes all files appear to be on a disk and outside the page cache, or ends that.
void simulated_system_bypass_page_cache(bool is_bypassed);

void simulated_system_set_disks(struct SimulatedDisks disks);

typedef void (*SimulatedTap)(int descriptor, const void *bytes, long count);

/// Has that called with all bytes that are encrypted for a socket.
void simulated_system_tap_tls(SimulatedTap tap);

/// The descriptor of the first socket of the pair that was made last.
int simulated_system_last_socket(void);

/// Sets SO_SNDBUF for the socket pairs that are made from now on. 0 restores the kernel's default.
void simulated_system_limit_socket_buffers(int bytes);
