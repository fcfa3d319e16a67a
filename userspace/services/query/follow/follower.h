/*
 * follower.h - goes through the committed log from a position on, for every kind of reader.
 *
 * It gives each event once, in the order of the log. A reader that cannot get an event is told so:
 * a failover or a restore has taken events back, retention has removed them, or they have expired.
 * Withdrawn events are left out, and recall.h tells a reader of those that it already has.
 * The follower remembers a place and nothing of the events, so a slow reader costs no memory.
 *
 * A reader is a struct receiver, which follower_run() feeds. A reader that works on whole records
 * uses the steps of which follower_run() is made.
 *
 * Thread:  one at a time, and so for the source that it is given.
 * Memory:  5 KiB, which the caller zeroes before the first use; with risk scores, that of
 *          query/index/scores.h. Twice as much while it passes expired events.
 * Errors:  a struct follow_fault. The follower has to be started again after one.
 */
#ifndef SLUICE_STORE_FOLLOW_FOLLOWER_H
#define SLUICE_STORE_FOLLOW_FOLLOWER_H

#include <errno.h>

#include "query/follow/position.h"

#define FOLLOWER_BYTES_PER_RECORD (64u << 10) /* a run's budget of payload */

struct follower {
    /* The reader sets these. */
    uint64_t last;       /* the last record that it wants; UINT64_MAX: no end */
    uint64_t to_ns;      /* it ends in front of the first record from that time on; 0: no end */
    bool wants_risk;     /* events get their risk scores */
    bool counts_expired; /* wanted events that have expired are no fault, and are all counted */
    bool is_untold;      /* whatever its position, it has not been told of expired events yet */
    bool stops_at_withdrawals; /* see `withdrawal` */
    bool awaits_region;        /* see follower_must_wait() */
    struct reader_name name;

    /* It may look at these. */
    struct ingestion_id at; /* it has all wanted events up to here; index 0: no position yet */
    uint64_t next;          /* the record to look at next, */
    uint32_t next_slot;     /* and the first event in it */
    bool ended;
    struct withdrawal_entry withdrawal; /* with a number: it waits at `next`, which is this entry */
    uint64_t expired;                   /* wanted events that it has missed */
    struct log_record record;           /* after follower_read() */
    const void *payload;
    struct block_view view; /* if the record has events */

    uint64_t start;   /* the first record, as long as there is no position */
    uint64_t history; /* of the log that surely has `at` */
    /* The epochs of the records since the start: epoch_before for those in front of epoch_from. */
    uint64_t epoch, epoch_before, epoch_from;
    uint64_t awaited;      /* the withdrawal's entry that the other region lacks; 0: none */
    uint64_t awaited_last; /* the log's last record at that time, since a later one may undo it */
    struct expiry expiry;
    struct expiry known; /* the reader does not expect the events that had expired by this one */
    struct risk_lookup *risk; /* NULL: no scores are wanted */
    uint64_t scored;          /* the record that has these scores; 0: none */
    uint8_t score[BLOCK_EVENTS_MAX];
    /* After FOLLOW_EXPIRED, the next one is put off to the last record with wanted events that have
     * expired. A second follower looks ahead for it. */
    struct follower *scout; /* NULL: it has finished, or there is none */
    uint64_t tell_at;       /* the last such record that it has found */
    uint64_t expired_at;    /* the last record that counts in `expired` */
};

/* Frees the risk scores and the scout. The follower may be used again. */
void follower_fini(struct follower *f);

/* --- where it starts ---------------------------------------------------------------------------
 */

/* Starts after a position, which is checked. The reader expects all events from there on. After the
 * position of a FOLLOW_EXPIRED, it is told of all further expired events at once, at the last. */
enum follow_code follower_start_after(struct follower *f, const struct record_source *log,
                                      const struct ingestion_id *at,
                                      struct follow_fault *ret_fault);
/* Starts with the first record that the log accepted at this time or later: 0 is the log's first
 * record, and UINT64_MAX the next one that is committed. */
enum follow_code follower_start_since(struct follower *f, const struct record_source *log,
                                      uint64_t time_ns, struct follow_fault *ret_fault);
/* Starts with a record, which need not be committed yet. */
enum follow_code follower_start_at(struct follower *f, const struct record_source *log,
                                   uint64_t index, struct follow_fault *ret_fault);

/* --- event by event ----------------------------------------------------------------------------
 */

enum {
    RECEIVER_DONE = 1,  /* take(): the event is taken, and the reader wants no more */
    RECEIVER_PAUSE = 2, /* selects() and take(): the next run begins with this event */
};

/* The error of matches() if its pattern would no longer be accepted, and its sentence. */
#define PATTERN_OUTDATED (-EIDRM)
#define PATTERN_OUTDATED_TEXT                                                                      \
    "a schema was deleted or changed, and the pattern names a field or a value that it no longer " \
    "has: see `sluice schema list`"

/* Each function may return a negative errno, which becomes the fault's error. */
struct receiver {
    void *arg;
    /* The cheap part of the reader's filter, for an event of the record `index`. Returns 1 or 0. */
    int (*selects)(void *arg, uint64_t index, const struct block_view *view, uint32_t slot);
    /* The part that needs the whole event. Returns 1 or 0. NULL: all events match. */
    int (*matches)(void *arg, const struct event_out *event);
    /* Borrows a wanted event during the call. Returns 0 to go on. NULL: only the expired events
     * are of interest. */
    int (*take)(void *arg, const struct event_out *event);
};

/* Would follower_run() do anything? */
bool follower_is_due(const struct follower *f, const struct record_source *log);

/* Gives events to the receiver, out of at most so many records. It also stops after 64 KiB of
 * payload for each of them. The events that were given before a fault are valid, up to f->at. */
enum follow_code follower_run(struct follower *f, const struct record_source *log,
                              const struct receiver *to, unsigned records_max,
                              struct follow_fault *ret_fault);

/* May a failover still lose the withdrawal of this entry? A reader with `awaits_region` then
 * neither skips nor undoes its events, because nothing would give them to it again. The follower is
 * not due until the answer may have changed. */
bool follower_must_wait(struct follower *f, const struct record_source *log, uint64_t entry);

/* Moves the position past the entry at which the follower waits. */
void follower_pass_withdrawal(struct follower *f);

/* Is this position, which is not in front of the start, one that the follower has passed in the log
 * as it is now? */
bool follower_has_passed(const struct follower *f, const struct record_source *log,
                         const struct ingestion_id *at);

/* --- record by record --------------------------------------------------------------------------
 */

/* Goes to a record without any check, for a reader whose place is kept in this log. The risk scores
 * stay if the follower is there already. */
void follower_seek(struct follower *f, const struct record_source *log, uint64_t index);
/* Prepares the risk scores, unless that is done. Returns 0 or the error of record_source.risk(). */
int follower_open_risk(struct follower *f, const struct record_source *log);

enum { FOLLOWER_READ = 1, FOLLOWER_WAITS = 2 };
/* Reads record f->next, and returns FOLLOWER_READ. FOLLOWER_WAITS: the record is being fetched
 * from the archive. 0: the record is not committed yet. -ESTALE: the log was cut. Other errors are
 * those of the source. */
int follower_read(struct follower *f, const struct record_source *log);
/* These two are about an event of the record that was read. */
bool follower_has_expired(const struct follower *f, uint32_t slot);
void follower_add_risk(const struct follower *f, struct event_out *event);
/* Does the list hide this event of the record that was read? */
static inline bool follower_is_withdrawn(const struct follower *f, const struct withdrawn *list,
                                         uint32_t slot)
{
    const struct block_desc *d = &f->view.desc[slot];

    return withdrawn_has(list, f->record.index, f->view.payload + d->offset, d->bytes);
}
/* Moves on to the next record. */
void follower_pass(struct follower *f);

#endif
