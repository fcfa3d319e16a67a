/*
 * pack_append.h - makes the segments of another node's pack the end of an open log
 * (docs/design/shared-work.md#a-new-node-copies-packs).
 *
 * The log's last segment is then a packed one, until the next record begins another.
 *
 * Thread:  the log's owner.
 */
#ifndef SLUICE_CLUSTER_WRITE_PACK_APPEND_H
#define SLUICE_CLUSTER_WRITE_PACK_APPEND_H

#include "cluster/disk/pack_file.h"
#include "cluster/pack/pack.h"

struct pack_append {
    const char *temporary; /* the file, which is durable and verified */
    uint64_t bytes;        /* of that file */
    struct pack_name name; /* that it gets. It is within the pack's range */
    const struct pack *pack;
};

/* The place behind the last segment within the name. */
struct log_origin pack_append_end(const struct pack_append *a);
/* Does the name stand for whole segments, which continue the log's segments and its chain? */
[[nodiscard]] bool pack_append_fits(const struct log *l, const struct pack_append *a);
/* The pack must fit, and all records of the log must be durable. Returns 0, an error after which
 * nothing has changed, or the log's final error. */
[[nodiscard]] int pack_append(struct log *l, const struct pack_append *a);

#endif
