/*
 * feed_run.h - a feed as the command sees it, and what its three threads share.
 *
 *   the reader (feed.c) -> spool -> the sender (feed_send.c) -> the reporter (feed_run.c)
 *
 * The sender passes ranges on after their receipts. The reporter releases the spool after the
 * cluster has committed them.
 */
#ifndef SLUICE_COLLECT_FEED_RUN_H
#define SLUICE_COLLECT_FEED_RUN_H

#include "base/report.h"
#include "base/thread/thread.h"
#include "collect/feed.h"
#include "collect/spool/coverage.h"
#include "base/spool/spool.h"
#include "trades/trade_check.h"

#define FEED_LOG_LINES          16u /* of one kind, in FEED_LOG_NS */
#define FEED_LOG_NS             (30 * NS_PER_S)
#define FEED_TROUBLE_NAME_BYTES 128u
#define FEED_ROUND_BYTES_MAX    (16u << 20)
#define FEED_IN_FLIGHT_MAX      1024u /* batches without a receipt */

enum book_loss {
    BOOK_NEVER_LOST,
    BOOK_LOST,    /* it has lost an event, and the reader does not know yet */
    BOOK_RENEWED, /* the reader has taken the loss, and sees to a snapshot */
};

/* One stream that fails, or whose book has lost an event. */
struct feed_trouble {
    char stream[FEED_TROUBLE_NAME_BYTES];
    char failure[FEED_ERROR_BYTES]; /* with the stream's name; "" while it works */
    enum book_loss loss;
    uint64_t take;        /* the call of feed_loss_take() that took its last loss */
    uint64_t renewed_end; /* a snapshot of it follows this position of the spool */
};

/* All events before this position of the spool are stored, or refused for good. */
struct feed_progress {
    uint64_t position, items;
    uint64_t epoch; /* of the first receipt since the last rewind, so that a failover shows */
};

struct feed {
    /* The command fills these in, and the names and the limit in `state`. All else is zero. */
    const struct feed_reader *kind;
    void *reader;
    char source[FEED_NAME_BYTES];
    bool has_daily_files;
    bool has_symbol_streams; /* they are named SOURCE/SYMBOL/CHANNEL */
    uint64_t spool_bytes_max;
    struct sluice_options options;
    int stop_fd, ended_fd; /* eventfds of all feeds: readable to stop; counts those that have */

    struct thread reading, sending, reporting;
    struct spool spool;
    _Atomic bool is_stopping, has_read_all, has_failed, has_loss, misses_cluster;
    _Atomic uint64_t added, settled, heard_ns, stored, duplicates, conflicts, lost, lag_ms;
    _Atomic uint64_t doubt_end; /* books before this position of the spool may lack an event */
    _Atomic uint64_t late_end;  /* records before it may be of a fill, or of an earlier process */
    _Atomic uint64_t taken_ns;  /* when the cluster last took a whole batch */
    struct report_limit log_limit[FEED_LOG_LINES], cluster_log_limit, rewind_log_limit;
    struct report_limit failure_log_limit[FEED_LOG_LINES], recovery_log_limit[FEED_LOG_LINES];
    struct report_limit notice_log_limit[FEED_LOG_LINES];
    struct report_limit repeat_log_limit;
    _Atomic uint64_t notices, repeats;
    _Atomic bool has_answer;       /* the cluster has committed or refused a report */
    _Atomic uint64_t skew_past_ms; /* from the last answer; 0: not known */
    _Atomic uint32_t failing_streams;
    bool has_lost_rest; /* after feed_fini(): it has ended with events that were only in memory */

    /* The reader's. */
    struct buffer batch, mappings;
    struct feed_range range; /* the last one */
    size_t range_at, ranges;
    struct coverage dropped;
    uint64_t flushed;     /* how many events were added before the batch */
    uint64_t hurried;     /* the stored items at the last feed_hurry() */
    size_t dropped_noted; /* the bytes of dropped.ranges when they were last spooled */
    bool is_in_message, is_dropping, is_abandoned, was_connected;
    struct sluice_client *names; /* a younger client, which knows types that were added since */
    uint64_t names_ns;
    uint64_t arrival_ns, stamp_ns; /* from feed_arrival(), or 0; the batch's last stamp */
    uint64_t take,
        take_of_all; /* counts feed_loss_take(); the last call that concerned all books */

    pthread_mutex_t client_lock; /* only the reporter replaces the client */
    struct sluice_client *client;
    struct trade_check check; /* the sender's */

    /* Under sending.lock. */
    struct coverage coverage;
    struct feed_progress progress;
    struct buffer parcels, unsent;
    struct buffer refusals; /* for feed_refusals_take() */
    _Atomic unsigned in_flight;
    unsigned unplaced; /* of those batches, the ones that may still lack their place in the log */
    bool waits_for_region; /* a receipt of this round has waited for the other region */
    unsigned batch_events_max;
    uint64_t receipt_epoch;
    bool is_held_up, must_rewind, has_foreign_source;

    /* Under reporting.lock. */
    struct feed_state state;
    struct feed_gaps gaps;
    bool has_gaps, is_report_due;
    struct buffer troubles; /* of struct feed_trouble, sorted by stream */
    bool has_lost_all;      /* any book may have lost an event since feed_loss_take() */
    uint64_t renewed_end;   /* snapshots of all books follow this position of the spool */
};

/* Opens the spool below the folder, and the client. Both functions return 0 or a negative errno. */
int feed_open(struct feed *f, const char *folder, char error[YAML_ERROR_BYTES]);
int feed_start(struct feed *f);
/* Waits for the threads, which is_stopping and stop_fd have told to end, and frees all but f. */
void feed_fini(struct feed *f);
struct feed_state feed_state_now(struct feed *f);
/* Visits the failing streams in the order of their names, with reporting.lock held. */
typedef void (*feed_failure_fn)(void *arg, const struct feed_trouble *t);
void feed_failures_visit(struct feed *f, feed_failure_fn visit, void *arg);

/* Between the feed's own files. */
/* The book of this stream, or with NULL any book, has lost an event before a position of the spool,
 * which is UINT64_MAX if unknown. The reader learns of it unless a snapshot follows anyway. */
void feed_loss_note(struct feed *f, const char *stream, uint64_t position);
/* Returns the first limit that allows a line now, or else the last one. */
struct report_limit *feed_log_turn(struct report_limit limit[FEED_LOG_LINES]);
void feed_read(void *feed);
void feed_send(void *feed);
void feed_on_receipt(void *feed, const struct sluice_receipt *r);
void feed_on_held(void *feed, void *parcels);
bool feed_is_stale(void *feed, void *parcels);
/* Sets a flag under the thread's lock, unless it is NULL, and wakes the thread. */
void feed_wake(struct thread *t, bool *flag);

#endif
