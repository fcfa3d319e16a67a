/*
 * copy_output.h - writes a file from its beginning, in large pieces, several at a time.
 *
 * Thread:  the disk's.  Memory:  the caller gives each piece its buffer, aligned to 4 KiB.
 * Errors:  the first one stays.
 */
#ifndef SLUICE_CLUSTER_COPY_COPY_OUTPUT_H
#define SLUICE_CLUSTER_COPY_COPY_OUTPUT_H

#include "cluster/log/log.h"

#define COPY_PIECES 4u /* writes at the same time, at most */

struct copy_piece {
    struct disk_write io;
    uint8_t *buf;
    bool writing;
};

struct copy_output {
    struct disk *disk;
    int file;
    struct copy_piece piece[COPY_PIECES];
    size_t piece_bytes;
    unsigned pieces;
    unsigned at; /* the piece that is being filled */
    size_t used; /* of it */
    uint64_t offset;
    int error; /* the first */
};

/* bytes NULL: writes zeros. n is a multiple of 4 KiB. */
int copy_output_put(struct copy_output *o, const void *bytes, uint64_t n);
/* Writes the rest, and waits for all writes. */
int copy_output_end(struct copy_output *o);

#endif
