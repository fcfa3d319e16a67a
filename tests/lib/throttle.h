/*
 * throttle.h - limits a daemon's disk writes a second, as a cloud disk does.
 *
 * Each daemon gets a cgroup of its own, with the blkio controller (version 1) or the io controller
 * (version 2). No other process is affected.
 *
 * Thread:  one.
 * Errors:  a sentence on stderr, and exit(1).
 */
#ifndef SLUICE_TESTS_THROTTLE_H
#define SLUICE_TESTS_THROTTLE_H

#include "tests/lib/daemon.h"

bool throttle_is_possible(void);
/* Limits the running daemon on the block device of its data directory. */
void throttle_writes(const struct daemon *d, unsigned per_s);
/* Removes the cgroups of daemons that have ended, also those of an interrupted run. */
void throttle_remove_unused(void);

#endif
