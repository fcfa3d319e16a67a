/*
 * spill.h - the job that moves queued datagrams to the disk, and replays them when there is a
 * leader. docs/design/datagram-queue.md has its invariants, S1 to S7.
 *
 * The files are a spool (base/spool/spool.h). Each record is the payload of a sealed block. A block
 * without events has the ranges that a stop has saved.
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

struct ledger;
struct spill;
struct worker_range;

/* The counters begin at 0 with each process. */
struct spill_status {
    bool is_known;           /* the directory has been read; until then, events may be waiting */
    uint64_t bytes;          /* that wait for the replay */
    uint64_t events;         /* an estimate for these bytes */
    uint64_t oldest_unix_ns; /* the receive time of the first waiting record, or 0 */
    uint64_t left_ms;        /* the estimated duration of the remaining replay; see `wait` */
    uint64_t room_bytes;     /* by which it may still grow; 0 while there are no files */
    enum spill_wait wait;
    int read_error;   /* why the files cannot be opened or replayed now, or 0 */
    int write_error;  /* of the last write, while events are queued or spilled. -ENOSPC: full */
    bool is_writing;  /* spilling is on and works, so queued events are on their way to the disk */
    uint64_t written; /* events */
    uint64_t offered; /* events that the replay has submitted; each attempt counts */
    uint64_t committed, duplicates, refused; /* the replay's verdicts; conflicts are refused */
    uint64_t damaged_bytes; /* skipped by the replay, or at least so many are missing */
    uint64_t unreported;    /* as worker_unreported() */
};

/* Allocates only. Returns 0 or -ENOMEM. */
int spill_open(struct spill **ret, const struct spill_config *config);
/* Starts the job, after the cluster. Returns 0 or a negative errno. */
int spill_start(struct spill *s);
/* Lets the replay submit nothing more, and waits up to SPILL_PATIENCE_NS until it has saved its
 * position, so that the next process repeats nothing. Returns whether it has. Safe on NULL. */
bool spill_end_replay(struct spill *s);
/* Ends the job, after the workers have drained. Safe on NULL, and twice. */
void spill_stop(struct spill *s);
/* Appends up to BLOCK_RANGES_MAX ranges that speak of no event, and syncs them. The next process
 * gets them from spill_take_range(). Call it after spill_stop(). Returns 0 or a negative errno. */
[[nodiscard]] int spill_save_ranges(struct spill *s, const struct block_range *ranges, uint32_t n);
/* Frees everything, after the cluster and the workers have stopped. Safe on NULL. */
void spill_close(struct spill *s);

/* Never waits for the disk. Any thread. With NULL, it reports a known and empty spill. */
void spill_status(struct spill *s, struct spill_status *ret);
/* Gives spilled events their outcomes (S6). `before` is the ledger of the earlier runs, and gets
 * those that no restart will repeat. `run` is the workers' ledger, and was read before this call.
 * `ret_now`, unless NULL, gets `before` with the newer outcomes, too. One thread at a time. */
void spill_settle(struct spill *s, struct ledger *before, const struct ledger *run,
                  struct ledger *ret_now);
/* As worker_take_range(), for replayed blocks. */
bool spill_take_range(struct spill *s, struct worker_range *ret);
/* The log has all ranges that were taken so far, or needs them no more. Until then, the spill
 * releases no record (S7). For the thread that takes the ranges. */
void spill_confirm_ranges(struct spill *s);

/* --- for the workers -------------------------------------------------------------------------- */

/* May events be spilled now? False for NULL. */
bool spill_is_on(const struct spill *s);
/* Notes the ranges of a block that the cluster has decided, if it has waited or other events are
 * waiting (waited.h). Safe on NULL. */
void spill_note_ranges(struct spill *s, const struct block_range *ranges, uint32_t n,
                       bool has_waited);
/* Lends the job a sealed block, until spill_result() returns something other than -EINPROGRESS. */
void spill_write(struct spill *s, unsigned worker, const struct block *b);
/* Returns 0 if the worker's block is synced, -EINPROGRESS, or the error. */
int spill_result(struct spill *s, unsigned worker);

#endif
