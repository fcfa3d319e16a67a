/*
 * append.h - commits the events that rules make to the log. They go the way of a worker's blocks,
 * so the log recognises those that it has already.
 *
 * Thread:  any; callers take turns.
 * Memory:  one block, from the first event on.
 */
#ifndef SLUICE_DELIVER_APPEND_H
#define SLUICE_DELIVER_APPEND_H

#include <pthread.h>

#include "deliver/bus.h"
#include "deliver/target/target.h"

struct appender {
    const struct bus_config *config;
    pthread_mutex_t lock;
    struct block *block; /* NULL: not needed yet */
    bool is_away;        /* the cluster has the block */
};

void appender_init(struct appender *a, const struct bus_config *config);
/* After cluster_stop(). */
void appender_fini(struct appender *a);

/* As target_host.append(). */
int appender_commit(struct appender *a, struct delivery *d, char error[TARGET_ERROR_BYTES]);

#endif
