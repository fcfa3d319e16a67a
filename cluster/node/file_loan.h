/*
 * file_loan.h - a job copies a file of another member's log, piece by piece
 * (docs/design/shared-work.md#copying-a-file).
 *
 *   REPLY's body:  | struct file_stamp | up to FILE_LOAN_PIECE_BYTES of the file |
 *
 * A REPLY with an error has a NodeReply instead, as that of any other request.
 *
 * Memory:  the borrower has a buffer for each piece that is under way.
 * Errors:  -EAGAIN: the member has the segment, but no index of it yet. -ENOENT: it has neither, or
 *          no such pack.
 *          -EBUSY: it reads for others, so ask again. -ESTALE: it has replaced the file.
 *          -EOPNOTSUPP: it does not know the request. Others as cluster_ask_node().
 */
#ifndef SLUICE_CLUSTER_FILE_LOAN_H
#define SLUICE_CLUSTER_FILE_LOAN_H

#include "cluster/cluster.h"

#define FILE_LOAN_PIECE_BYTES (512u << 10)
#define FILE_LOAN_WINDOW_MAX  32u /* pieces; as many bytes as a fetch of records has under way */

/* Tells a file from the one that has replaced it under the same name. */
struct file_stamp {
    uint64_t bytes;
    uint64_t inode, modified_ns; /* of an index */
    uint64_t first, last, id;    /* a pack's name */
};
static_assert(sizeof(struct file_stamp) == 48, "sent");

/* A piece that has been asked for. */
struct file_piece {
    const struct file_loan *loan;
    struct ask *ask;
    void *data;
    uint32_t bytes;
    uint64_t asked_ns;
};

/* The caller sets the first four members, and zeroes the rest. It must not move afterwards. */
struct file_loan {
    struct cluster *c;
    uint16_t node;
    unsigned window_max;           /* 1 to FILE_LOAN_WINDOW_MAX */
    sluice_v1_FileRequest request; /* its offset is that of the next piece */

    struct file_stamp stamp; /* set by file_loan_open(), like the next two */
    uint64_t trip_ns;        /* that the open has taken */
    uint32_t piece_bytes;
    unsigned window; /* the pieces that may be under way; may be set to that of an earlier copy */
    struct file_piece piece[FILE_LOAN_WINDOW_MAX]; /* a ring */
    unsigned first, pieces;
    uint64_t asked_bytes; /* of these pieces */
};

/* Asks l->node for the size of the file that l->request names. Any thread but the cluster's. */
int file_loan_open(struct file_loan *l);
/* Gets the next piece, and sets l->request.bytes to its size. Returns 1 if more pieces follow, or
 * 0. After an error, the same piece may be asked for again. */
int file_loan_next(struct file_loan *l, void *ret_piece);
/* Gives up the pieces that are under way. It must follow if file_loan_next() has returned 1. */
void file_loan_close(struct file_loan *l);

/* On the cluster thread. */
struct node_caller;
void file_loan_answer(const struct node_caller *to, const sluice_v1_FileRequest *request);

#endif
