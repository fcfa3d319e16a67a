/*
 * arenas.h - limits the freed memory that malloc's arenas keep, on a node with little memory.
 *
 * By default, glibc raises its threshold for mmap() to the size of the largest freed block, and
 * each arena keeps up to twice that much free memory. Every query has a new thread, which may get
 * another arena, so a repeated query leaves its peak in all arenas. A fixed threshold gives each
 * arena only its share of the memory that the configuration does not need. With 2 GiB or more to
 * spare, the default stays, because it saves page faults.
 *
 * Thread:  the main one, before the pipeline starts.
 */
#ifndef SLUICE_DOCTOR_ARENAS_H
#define SLUICE_DOCTOR_ARENAS_H

#include "config/config.h"

/* limit: the memory that the process may use, in bytes. */
void arenas_limit(const struct config *c, uint64_t limit);

#endif
