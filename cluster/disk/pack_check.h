/*
 * pack_check.h - looks for damage in the parts of packs and stubs that reading their segments does
 * not touch: the directory as it is on the disk, and the sections.
 *
 * Thread:  any, with a disk of its own, also beside the log's owner.
 */
#ifndef SLUICE_CLUSTER_DISK_PACK_CHECK_H
#define SLUICE_CLUSTER_DISK_PACK_CHECK_H

#include "cluster/disk/pack_file.h"

struct pack_check {
    void (*damaged)(void *arg, const struct pack_name *name, const char *sentence);
    bool (*pace)(void *arg, uint64_t bytes); /* as for log_check_segment(); may be NULL */
    void *arg;
    uint64_t index; /* only the files with this record are checked; 0: all are */
};

/* Returns 0, also if it has found damage; -ECANCELED; or another error of the disk or tiers.h. */
int pack_check_all(struct disk *d, const struct pack_check *c);

#endif
