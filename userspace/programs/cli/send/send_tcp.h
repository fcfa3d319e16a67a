/*
 * send_tcp.h - the state of `sluice send` over TCP: the connection, the batches that wait for their
 * receipts, and the comparison of rows with the cluster.
 */
#ifndef SLUICE_CLI_SEND_TCP_H
#define SLUICE_CLI_SEND_TCP_H

#include <pthread.h>
#include <sys/queue.h>

#include "cli/load/row_check.h"
#include "cli/send/send.h"
#include "cli/send/send_rollback.h"
#include "cli/send/send_times.h"
#include "trades/trade_check.h"

/* A batch whose events the log may have under other ids. Only the unknown ones are sent. */
struct checked {
    uint64_t due_ns; /* trade_check.due_ns at the batch's last check, or UINT64_MAX */
    bool is_back;    /* the batch came back unstored, and needs a new check; under the mutex */
    struct {
        struct trade_verdict known; /* the event is sent only if this is TRADE_NEW */
        const void *data;           /* in pending.events */
        bool is_compared;           /* `known` comes from send_compare.c, and is final */
    } event[];
};

/* The data that a receipt needs about its batch. */
struct pending {
    uint64_t due_ns;
    uint64_t place;   /* of the batch */
    uint64_t ordinal; /* of its first event */
    TAILQ_ENTRY(pending) link;
    struct send_rows *rows;
    struct checked *checked;
    size_t n;
    bool keeps_old_ids;
    /* These two have n elements, which are stored after bytes[]. */
    uint8_t *source; /* as send_load_sources() numbers them */
    bool *scaled;
    uint8_t *events;  /* a copy, one after the other; NULL if the receipt needs none */
    bool is_judged;   /* by repeats.h */
    uint32_t bytes[]; /* of each event in that copy */
};

struct send_tcp {
    const struct send_options *options;
    struct sluice_client *client;
    struct sluice_options client_options;
    struct trade_check check;
    uint64_t missing_before, epoch_before; /* when the check began */
    struct send_load *load;                /* NULL for a replay */
    FILE *receipts, *rejects;
    bool history, lacks_type, has_warned, is_checked;
    bool has_waited_for_types; /* in vain */
    bool lacks_leader;         /* it has given up for that, which other input meets as NOT_LEADER */
    size_t settled_pairs;
    int receipts_errno; /* the first one; under files_mutex */
    pthread_mutex_t mutex, files_mutex;
    bool connected, ever_connected, given_up;
    uint64_t begun_ns;
    bool is_refusal_reported;
    bool has_late_batch; /* the last batch was queued while there was no connection */
    struct send_stall stall;
    const int *input_fd;
    uint64_t closed_ns; /* when its writer was first seen to be gone */
    char sentence[512]; /* the last error from the client */
    struct send_totals totals;
    struct send_rollback rollback;
    TAILQ_HEAD(, pending) in_flight; /* in the order of sending */
    uint64_t handed, first_missing; /* ordinals: after the last batch, and of an event not stored */
};

/* Does the input have to outlast any outage, so that no time limit applies now? */
bool send_tcp_is_outlasting(struct send_tcp *t);

struct send_compare {
    struct row_check check;
    struct cover cover; /* of a plain send */
    uint64_t live_ns;   /* a pipe's rows from this time on belong to a live feed */
    bool is_unsupported, has_warned;

    /* The sources in which the run has last looked for twins of its trades. */
    sluice_v1_TradesQuestion searched;
    bool has_single_trades; /* each of those rows matches at most one trade */

    /* The result of send_compare_early(). */
    struct {
        uint64_t first;   /* the load's first record; 0: not asked yet */
        uint64_t from_ns; /* the earliest time of the rows so far */
        bool is_new;      /* before that record, their source had no events from this time on */
    } early;

    /* The results of send_compare_find() for each event of the batch. */
    struct row_fields row[SEND_BATCH_EVENTS_MAX];
    struct row_verdict verdict[SEND_BATCH_EVENTS_MAX];
};

/* For a run in which up to `matched` rows have their copies in other sources, such as an exchange's
 * stream. Warns if those sources have more events in the cover. Returns how many of the rows they
 * can have. */
uint64_t send_compare_other_sources(struct send_run *r, const struct cover *cover,
                                    uint64_t matched);

#endif
