/*
 * place.h - checks whether the file system under a log writes changes in place.
 *
 * A segment is filled with zeros before it is used, so that an append needs no space and a full
 * disk never meets it. That does not work if a file system writes every change to a new place (copy
 * on write), or if a file shares its extents with a copy: then a full disk would end the node. So,
 * before any file is opened:
 *
 *   btrfs        new files in the directory are told to be written in place (chattr +C)
 *   state, mark, the last segment
 *                are copied into files of their own if they share extents, or are older than the
 *                flag
 *   a file system that cannot write in place (ZFS, bcachefs)
 *                is refused for a new log, and causes a warning for an existing one
 *
 * Thread:  the one that opens the log, with its lock.
 * Memory:  a buffer while it runs.
 */
#ifndef SLUICE_CLUSTER_WRITE_PLACE_H
#define SLUICE_CLUSTER_WRITE_PLACE_H

#include "cluster/log/log.h"

/* Returns 0, 1 with a warning, -EOPNOTSUPP with the reason why no log may begin here, or another
 * negative errno. */
int place_prepare(const char *directory, char sentence[LOG_ERROR_BYTES]);

/* Before a segment is changed: if a copy of the log has a hard link to it (share.h), replaces it by
 * a file of its own, durably. dir: the log's directory. Returns 0 or a negative errno. */
int place_own(int dir, const char *name);

#endif
