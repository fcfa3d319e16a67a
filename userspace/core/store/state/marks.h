/*
 * marks.h - remembers which of the latest applied records have no events, so that a follower of
 * only those need not read the others.
 *
 * Thread:  marks_applied() on the cluster thread, marks_next() on any. Neither takes a lock.
 * Memory:  static, for the one log of a process.
 */
#ifndef SLUICE_STORE_STATE_MARKS_H
#define SLUICE_STORE_STATE_MARKS_H

#include "cluster/log/log.h"

void marks_applied(const struct log_record *r);
/* The first index above `after`, and at most `last`, that is not known to be a block of events. */
uint64_t marks_next(uint64_t after, uint64_t last);

#endif
