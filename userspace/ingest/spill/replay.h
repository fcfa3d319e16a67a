/*
 * replay.h - submits the records of a spill to the cluster, and finds out which of them may be
 * released (docs/design/datagram-queue.md#replay).
 *
 * Thread:  the spill job's.
 * Memory:  SPILL_IN_FLIGHT blocks and one record, allocated on demand.
 */
#ifndef SLUICE_INGEST_SPILL_REPLAY_H
#define SLUICE_INGEST_SPILL_REPLAY_H

#include "base/spool/spool.h"
#include "ingest/spill/spill_config.h"

#define REPLAY_WINDOW 8u /* blocks that the other region may lack; more would delay its receipts */

/* Consecutive records that were submitted as one block. */
struct replay_part {
    uint64_t start;        /* position in the spool */
    uint64_t received_ns;  /* Unix time of its first event */
    struct block *block;   /* NULL once the cluster has answered */
    bool is_decided;       /* the answer was no refusal */
    uint64_t epoch, index; /* its events are in this epoch's log, up to this index */
};

/* The owner sets the first four members and `next`, and zeroes the others. */
struct replay {
    const struct spill_config *config;
    struct spool *spool;
    void (*on_decided)(void *arg, const struct block *b);
    void *arg;

    uint64_t next;          /* position of the first record that is not in the window */
    struct buffer record;   /* that record, if it has been read */
    struct block_view view; /* of `record` */
    uint64_t record_end;
    uint64_t read_end; /* the highest position read, so that a retry counts nothing twice */
    uint64_t damaged_bytes;

    struct replay_part window[REPLAY_WINDOW]; /* the oldest first */
    unsigned parts;
    struct block *idle[SPILL_IN_FLIGHT];
    unsigned idle_n, in_flight;
    bool must_rewind; /* the window is submitted again, once all of its blocks are back */
    bool was_refused;
    uint64_t due_ns; /* of the next block */
    enum spill_wait wait;
};

/* The cluster must have returned all blocks, or have stopped. */
void replay_fini(struct replay *r);
/* Takes the answers, and submits what is due. Returns 0, -ENOMEM or the error of a read. */
int replay_turn(struct replay *r, uint64_t now_ns);
uint64_t replay_deadline_ns(const struct replay *r, uint64_t now_ns);
/* The records before this position are no longer needed (S3). */
uint64_t replay_position(const struct replay *r);
/* The receive time of the record at that position, or 0. */
uint64_t replay_oldest_ns(const struct replay *r);

#endif
