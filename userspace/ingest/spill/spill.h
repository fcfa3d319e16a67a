/*
 * spill.h - the job that moves queued datagrams to the disk, and replays them when there is a
 * leader. docs/design/datagram-queue.md has its invariants, S1 to S4.
 *
 * The files are a spool (base/spool/spool.h). Each record is the payload of a sealed block.
 *
 * Thread:  the job's, which makes all disk calls. Each function names its callers.
 * Memory:  the replay's, while there is a spill.
 * Errors:  a block that cannot be written stays in its worker's queue.
 */
#ifndef SLUICE_INGEST_SPILL_SPILL_H
#define SLUICE_INGEST_SPILL_SPILL_H

#include "base/clock.h"
#include "base/spool/spill_directory.h"
#include "ingest/spill/spill_config.h"

#define SPILL_PATIENCE_NS (2 * NS_PER_S) /* a longer write counts as hung */

struct spill;
struct worker_range;

/* The counters begin at 0 with each process. */
struct spill_status {
    bool is_known;           /* the directory has been read; until then, events may be waiting */
    uint64_t bytes;          /* that wait for the replay */
    uint64_t events;         /* an estimate for these bytes */
    uint64_t oldest_unix_ns; /* the receive time of the first waiting record, or 0 */
    uint64_t left_ms;        /* the estimated duration of the remaining replay */
    uint64_t room_bytes;     /* by which it may still grow; 0 while there are no files */
    enum spill_wait wait;
    int read_error;   /* why the files cannot be opened or replayed now, or 0 */
    int write_error;  /* of the last write, while events are queued or spilled. -ENOSPC: full */
    bool is_writing;  /* spilling is on and works, so queued events are on their way to the disk */
    uint64_t written; /* events */
    uint64_t committed, duplicates, refused; /* the replay's verdicts; conflicts are refused */
    uint64_t damaged_bytes;                  /* skipped by the replay */
    uint64_t unreported;                     /* as worker_unreported() */
};

/* Allocates only. Returns 0 or -ENOMEM. */
int spill_open(struct spill **ret, const struct spill_config *config);
/* Starts the job, after the cluster. Returns 0 or a negative errno. */
int spill_start(struct spill *s);
/* Ends the job, after the workers have drained. Safe on NULL, and twice. */
void spill_stop(struct spill *s);
/* Frees everything, after the cluster and the workers have stopped. Safe on NULL. */
void spill_close(struct spill *s);

/* Never waits for the disk. Any thread. With NULL, it reports a known and empty spill. */
void spill_status(struct spill *s, struct spill_status *ret);
/* As worker_take_range(), for replayed blocks. */
bool spill_take_range(struct spill *s, struct worker_range *ret);

/* --- for the workers -------------------------------------------------------------------------- */

/* May events be spilled now? False for NULL. */
bool spill_is_on(const struct spill *s);
/* Lends the job a sealed block, until spill_result() returns something other than -EINPROGRESS. */
void spill_write(struct spill *s, unsigned worker, const struct block *b);
/* Returns 0 if the worker's block is synced, -EINPROGRESS, or the error. */
int spill_result(struct spill *s, unsigned worker);

#endif
