/*
 * feeds.h - what the workers of a node share about its multicast feeds: a window for each feed, and
 * the state and the counts of each line.
 *
 *   membership.c  keeps a socket joined to each line's group
 *   arbiter.c     lets the first copy of a datagram pass, and holds back the others
 *   window.c      remembers which datagrams have come
 *
 * Thread:  feeds_open() and feeds_close() main; feeds_status() any.
 * Memory:  allocated in feeds_open().
 */
#ifndef SLUICE_INGEST_FEED_FEEDS_H
#define SLUICE_INGEST_FEED_FEEDS_H

#include <pthread.h>
#include <stdatomic.h>

#include "config/config.h"
#include "ingest/feed/window.h"
#include "net/multicast.h"
#include "proto/admin.pb.h"

/* Of one line, as one worker has seen it. Only that worker writes them. */
struct line_counts {
    alignas(64) _Atomic uint64_t datagrams;
    _Atomic uint64_t first, missed;
    _Atomic uint64_t lag_sum_ns, lag_ns; /* the second is a moving average */
    _Atomic uint64_t last_ns;            /* monotonic */
};

struct feed_line {
    _Atomic uint32_t ifindex; /* where its group is joined; 0: it is not */
    /* The last interface with XDP where it has left its group. Frames may still wait there. */
    _Atomic uint32_t left_ifindex;
    /* With the lock. */
    char problem[MULTICAST_WHY_BYTES];
    uint64_t join_failures;
    uint64_t missed; /* those that no worker has noticed */
};

struct feeds {
    const struct config_feeds *config;
    uint32_t workers;
    struct window window[CONFIG_LINES_MAX]; /* by feed */
    struct feed_line line[CONFIG_LINES_MAX];
    pthread_mutex_t lock;
    struct line_counts counts[CONFIG_WORKERS_MAX][CONFIG_LINES_MAX];
};

/* *ret is NULL if the configuration has no feeds. Returns 0 or -ENOMEM. */
int feeds_open(struct feeds **ret, const struct config *config);
/* These two are safe on NULL. */
void feeds_close(struct feeds *f);
/* Adds the lines to the answer. */
void feeds_status(struct feeds *f, sluice_v1_StatusResponse *r);

#endif
