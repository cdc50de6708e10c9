// The way to the kernel for the functions that replace those of libc.
#pragma once
#include "simulated_system.h"

#include <sys/syscall.h>
#include <unistd.h>

#define KERNEL(...) KERNEL_PADDED(__VA_ARGS__, 0, 0, 0, 0, 0)
#define KERNEL_PADDED(name, a, b, c, d, e, ...) syscall(SYS_##name, (long)(a), (long)(b), (long)(c), (long)(d), (long)(e), 0L)

extern struct SimulatedDisks simulated_disks;

/// The kernel's device and inode as one number, for a name in a directory, or with "" for a descriptor; 0 if there is none.
uint64_t kernel_inode(int directory, const char *name);

/// What a file in /sys or /proc says of the simulated disks; NULL for all other paths.
const char *simulated_system_file(const char *path);
