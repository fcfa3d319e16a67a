/*
 * stub.h - what a node keeps of a pack in the bucket: its sections, its directory, and a text that
 * says where the frames are. pack_file.h draws the file.
 *
 * Stubs may overlap each other and the local segments. Only readers use them, and only for the
 * records before the first local one (tiers.h).
 *
 * A stub that is being written cannot survive tiers_cut_stubs(), which removes its temporary file.
 * That file exists before the source is read, so a source can refuse records of an earlier cut.
 *
 * Thread:  any that may block. One thread at a time writes the stubs of a directory, which it may
 *          do beside the log's owner: disk_real_open_beside().
 * Errors:  the disk's or the source's; -EILSEQ: the stub is damaged; -EAGAIN: a cut came between.
 */
#ifndef SLUICE_CLUSTER_DISK_STUB_H
#define SLUICE_CLUSTER_DISK_STUB_H

#include "cluster/disk/pack_file.h"

struct pack;

/* Durable when it returns 0. It reads no frame, and removes the stubs that the new one contains. */
[[nodiscard]] int stub_write(struct disk *d, const struct pack *p, const struct byte_source *from,
                             const char *locator);
/* Like stub_write(), but it removes nothing, and so does not read the directory. */
int stub_add(struct disk *d, const struct pack *p, const struct byte_source *from,
             const char *locator);
/* Like stub_write() with all frames, so that the stub needs no bucket. They are verified. */
[[nodiscard]] int stub_write_whole(struct disk *d, const struct pack *p,
                                   const struct byte_source *from, const char *locator);

[[nodiscard]] int stub_remove(struct disk *d, const struct pack_name *name);

/* In ascending order. A result of each() other than 0 ends the walk, and is returned. */
int stub_list(struct disk *d, int (*each)(void *arg, const struct pack_name *name), void *arg);
int stub_locator(struct disk *d, const struct pack_name *name, char ret[STUB_LOCATOR_BYTES]);

#endif
