// What the system tells a program of time and chance, as a simulation wants it. A program that links this gets
// clock_gettime(2) and getrandom(2) from here, and so do its libraries.
#pragma once
#include <stdint.h>

/// Sets the time of CLOCK_MONOTONIC.
void simulated_system_set_time(int64_t nanoseconds);

/// Sets by how much the wall clock is ahead of the right time.
void simulated_system_set_skew(int64_t nanoseconds);

/// Has all that is drawn from now on follow from a seed.
void simulated_system_seed(uint64_t seed);
