/*
 * file_list.h - the names in the log's directory, read from the directory or from a list that the
 * threads of a node share. inotify keeps that list current: see docs/design/log.md.
 *
 * Thread:  any.
 * Memory:  about 32 bytes for each file.
 * Limits:  a process watches one directory.
 */
#ifndef SLUICE_CLUSTER_DISK_FILE_LIST_H
#define SLUICE_CLUSTER_DISK_FILE_LIST_H

#include "cluster/log/segment.h"

/* Names that a list has only on request. */
enum { FILE_LIST_INDEXES = 1, FILE_LIST_STUBS = 2 };

/* Begins to share the names of this real disk. Returns 0, -EBUSY if another directory is watched,
 * -EOPNOTSUPP if inotify may miss changes on this file system, or the system's error. */
int file_list_watch(const struct disk *d);
/* Does nothing unless that call has succeeded for d. */
void file_list_unwatch(const struct disk *d);

/* Reads the directory once, and so may miss files that are renamed meanwhile. ret->at has only the
 * segments with a file of their own. After an error, the list is empty. */
int file_list_read(struct segment_list *ret, struct disk *d, unsigned with);
/* Copies the shared names, with every change that was made before this call. Returns 0, -ENOMEM, or
 * -ENODATA if the caller has to read the directory. */
int file_list_copy(struct segment_list *ret, struct disk *d, unsigned with);
/* A number that rises whenever a file of the log is added, replaced or removed; 0: not known. */
uint64_t file_list_version(struct disk *d);

#endif
