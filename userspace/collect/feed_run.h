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
#include "collect/spool/spool.h"
#include "collect/trade_check.h"

#define FEED_LOG_LINES 16u /* errors that are printed in half a minute */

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
    uint64_t spool_bytes_max;
    struct sluice_options options;
    int stop_fd, ended_fd; /* eventfds of all feeds: readable to stop; counts those that have */

    struct thread reading, sending, reporting;
    struct spool spool;
    _Atomic bool is_stopping, has_read_all, has_failed, has_loss, misses_cluster;
    _Atomic uint64_t added, settled, heard_ns, stored, duplicates, conflicts, lost, lag_ms;
    _Atomic uint64_t doubt_end; /* books before this position of the spool may lack an event */
    _Atomic uint64_t late_end;  /* records before it may be of a fill, or of an earlier process */
    struct report_limit log_limit[FEED_LOG_LINES], cluster_log_limit, rewind_log_limit;
    bool has_lost_rest; /* after feed_fini(): it has ended with events that were only in memory */

    /* The reader's. */
    struct buffer batch, mappings;
    struct feed_range range; /* the last one */
    size_t range_at, ranges;
    struct coverage dropped;
    uint64_t flushed;     /* how many events were added before the batch */
    size_t dropped_noted; /* the bytes of dropped.ranges when they were last spooled */
    bool is_in_message, is_dropping, is_abandoned, was_connected;
    struct sluice_client *names; /* a younger client, which knows types that were added since */
    uint64_t names_ns;

    pthread_mutex_t client_lock; /* only the reporter replaces the client */
    struct sluice_client *client;
    struct trade_check check; /* the sender's */

    /* Under sending.lock. */
    struct coverage coverage;
    struct feed_progress progress;
    struct buffer parcels, unsent;
    _Atomic unsigned in_flight;
    unsigned batch_events_max;
    uint64_t receipt_epoch, first_own_position;
    bool is_held_up, must_rewind;

    /* Under reporting.lock. */
    struct feed_state state;
    struct feed_gaps gaps;
    bool has_gaps, is_report_due;
};

/* Opens the spool below the folder, and the client. Both functions return 0 or a negative errno. */
int feed_open(struct feed *f, const char *folder, char error[YAML_ERROR_BYTES]);
int feed_start(struct feed *f);
/* Waits for the threads, which is_stopping and stop_fd have told to end, and frees all but f. */
void feed_fini(struct feed *f);
struct feed_state feed_state_now(struct feed *f);

/* Between the three files. */
void feed_read(void *feed);
void feed_send(void *feed);
void feed_on_receipt(void *feed, const struct sluice_receipt *r);
bool feed_is_stale(void *feed, void *parcels);
/* Sets a flag under the thread's lock, unless it is NULL, and wakes the thread. */
void feed_wake(struct thread *t, bool *flag);

#endif
