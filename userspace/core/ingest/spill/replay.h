/*
 * replay.h - submits the records of a spill to the cluster, and finds out which of them may be
 * released (docs/design/datagram-queue.md#replay).
 *
 * Thread:  the spill job's.
 * Memory:  SPILL_IN_FLIGHT + 1 blocks, one record, and a payload for each part; all on demand.
 */
#ifndef SLUICE_INGEST_SPILL_REPLAY_H
#define SLUICE_INGEST_SPILL_REPLAY_H

#include "base/spool/spool.h"
#include "ingest/spill/spill_config.h"

#define REPLAY_WINDOW 8u /* blocks that the other region may lack; more would delay its receipts */

/* Events by their final verdict and their type. */
struct replay_results {
    uint64_t n[VERDICT_N][BLOCK_TYPES];
};

/* Consecutive records that were submitted as one block. */
struct replay_part {
    uint64_t start;        /* position in the spool */
    uint64_t received_ns;  /* Unix time of its first event */
    uint32_t own_events;   /* those that this process has appended */
    struct buffer payload; /* as it was submitted; the cluster removes events from the block */
    struct block *block;   /* NULL once the cluster has answered */
    bool is_answered;      /* with verdicts; VERDICT_REFUSED: the event could not be checked */
    bool has_culprit;      /* the whole block was refused for the sake of some of its events */
    uint64_t epoch, index; /* its events are in this epoch's log, up to this index */
    uint8_t verdict[BLOCK_EVENTS_MAX];
};

struct replay_owner {
    void *arg;
    /* This range is about to be submitted, and was not set aside. */
    void (*on_submit)(void *arg, const struct block_range *range);
    /* The events of this range are in the log of that epoch, but the range is not. */
    void (*on_range_left)(void *arg, const struct block_range *range, uint64_t epoch);
    /* A block with so many events is about to be submitted. */
    void (*on_offer)(void *arg, uint32_t events);
};

struct replay {
    const struct spill_config *config;
    struct spool *spool;
    struct replay_owner owner;

    uint64_t next;          /* position of the first record that is not in the window */
    struct buffer record;   /* that record, if it has been read */
    struct block_view view; /* of `record` */
    uint64_t record_end;
    uint64_t read_end;   /* the highest position read, so that a retry counts nothing twice */
    uint64_t found_end;  /* the spool's end when it was opened */
    uint64_t aside_from; /* all records from here on were set aside */
    uint64_t alone_from; /* no records are joined from here on */
    uint64_t own_events; /* that wait behind found_end */
    uint64_t damaged_bytes;

    struct replay_part window[REPLAY_WINDOW]; /* the oldest first */
    unsigned parts;
    struct block *idle[SPILL_IN_FLIGHT + 1];
    unsigned idle_n, in_flight;
    bool must_rewind; /* the window is submitted again, once all of its blocks are back */
    bool was_refused;
    bool is_ending;       /* the owner sets it: nothing more is submitted */
    uint64_t due_ns;      /* of the next block */
    uint64_t progress_ns; /* when a part last left the window, or nothing was submitted */
    enum spill_wait wait;

    uint32_t commits[BLOCK_TYPES]; /* that the cluster has answered, and `results` still lack */
    /* These two are of the parts that have left the window. The owner takes and resets them. */
    struct replay_results results;
    uint64_t set_aside;
};

void replay_init(struct replay *r, const struct spill_config *config, struct spool *spool,
                 struct replay_owner owner);
/* The cluster must have returned all blocks, or have stopped. */
void replay_fini(struct replay *r);
/* The owner has appended a record with so many events. */
void replay_on_append(struct replay *r, uint32_t events);
/* Takes the answers, and submits what is due. Returns 0, -ENOMEM or the error of the disk. */
int replay_turn(struct replay *r, uint64_t now_ns);
uint64_t replay_deadline_ns(const struct replay *r, uint64_t now_ns);
/* The records before this position are no longer needed (S3). */
uint64_t replay_position(const struct replay *r);
/* Are all remaining events set aside? Also true if none remain. */
static inline bool replay_is_through(const struct replay *r)
{
    return replay_position(r) >= r->aside_from;
}
/* The receive time of the record at that position, or 0. */
uint64_t replay_oldest_ns(const struct replay *r);

#endif
