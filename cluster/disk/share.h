/*
 * share.h - gives a copy of a log a complete segment without writing it again: by a reflink, or by
 * a hard link.
 *
 * The file system keeps the two files of a reflink apart. A hard link is one file, so a log gets a
 * file of its own before it changes one (place.h).
 *
 * Thread: any, the owner of both disks.
 */
#ifndef SLUICE_CLUSTER_DISK_SHARE_H
#define SLUICE_CLUSTER_DISK_SHARE_H

#include "cluster/log/disk.h"

struct share {
    struct disk *from, *to;
    const char *from_name, *to_name;
    int file;  /* from_name, open */
    bool link; /* a hard link will do */
};

/* Returns true if to_name has the file's bytes now, durably but for its name. Otherwise there is no
 * such name, and the caller has to copy the file. */
bool share_file(const struct share *s);

#endif
