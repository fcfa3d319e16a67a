/*
 * claims.h - what a node has written to a bucket, for when its log can no longer prove it.
 *
 * The archive's head and the table's position each name a record, and that record tells a cluster
 * from a copy of its disks. A prune may remove it. So a node notes a hash of each head or position
 * before it writes one, and the other members can ask for these claims. If no member has the claim,
 * the writer was a copy.
 *
 * DATA/archive-claims and DATA/table-claims are each a struct claims_file, little-endian. It is
 * overwritten in place, so a full disk takes it. If it is missing or damaged, nothing is claimed.
 *
 * Thread:  one, which may wait.
 */
#ifndef SLUICE_ARCHIVE_CLAIMS_H
#define SLUICE_ARCHIVE_CLAIMS_H

#include "cluster/cluster.h"

struct claims_file {
    uint32_t crc, version;          /* CRC-32C of the rest; 1 */
    uint64_t place;                 /* hash of the bucket that had a head, or of a refused table */
    uint64_t claim[CLUSTER_CLAIMS]; /* one that was stored, then the newest attempts; 0: none */
};

struct claims {
    enum cluster_claim kind;
    const char *data_dir;
    struct cluster *cluster; /* NULL: there are no other members */
    struct claims_file file;
    bool is_unsaved;
};

void claims_open(struct claims *ret, enum cluster_claim kind, const char *data_dir,
                 struct cluster *cluster);
/* Never 0. */
uint64_t claims_hash(const void *data, size_t bytes);
/* Before `next` is written in the place of `stored`. Returns whether the disk has taken it. */
bool claims_add(struct claims *c, uint64_t stored, uint64_t next);
/* For something in the bucket that has proved to be of this history. */
void claims_confirm(struct claims *c, uint64_t stored);
void claims_set_place(struct claims *c, uint64_t place);
/* Returns 1 if a member has the claim, 0 if none has, and -EHOSTUNREACH if one does not say. */
int claims_find(const struct claims *c, uint64_t stored);
/* Does that member answer, and have claims, but not this one? 0 is this node. */
bool claims_is_denied(const struct claims *c, uint16_t node, uint64_t stored);

#endif
