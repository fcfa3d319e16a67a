/*
 * scans.h - the scans of one query. It runs those of the next stripes in the pool, and keeps the
 * unfinished ones from one slice of an answer to the next.
 *
 * Thread:  that of the query. No task runs after scans_rest().
 * Memory:  up to SCANS_AHEAD_MAX scans beside those that the query has taken. A node with plenty of
 *          memory keeps five more between queries.
 * Errors:  as query.h.
 */
#ifndef SLUICE_STORE_QUERY_SCANS_H
#define SLUICE_STORE_QUERY_SCANS_H

#include "base/job/pool.h"
#include "query/engine/scan.h"

/* A query has two scans under way for each thread of the pool. Those beyond the ones for which it
 * has reserved memory begin only while the node has plenty. */
#define SCANS_AHEAD_MAX      POOL_SLOTS_MAX
#define SCANS_AHEAD_RESERVED 3u
#define SCAN_BYTES           (3u << 20) /* of a usual one */
#define SCANS_COLD_MAX       8u         /* whose downloads have begun */

/* It begins as zeros. Its wishes may differ only by ranges of time that shrink. */
struct scans {
    struct query_place last; /* the event that the slice before gave last, and its time */
    uint64_t last_ns;

    struct pool_queue queue;
    struct scan *running[SCANS_AHEAD_MAX];
    struct scan *announced, *ready, *spare; /* lists */
    unsigned ahead;                         /* scans that nobody has taken yet */
    struct stripe_file *file;
};

void scans_fini(struct scans *c); /* leaves zeros */

/* Begins the scan of a stripe that will soon be needed, unless that was done. False: enough scans
 * are under way. */
bool scans_prepare(struct scans *c, struct run *r, struct part *stripe, const struct scan_wish *w);
/* Returns the finished scan of this stripe. One of the next two has to follow. */
int scans_take(struct scans *c, struct run *r, struct part *stripe, const struct scan_wish *w,
               struct scan **ret);
void scans_put(struct scans *c, struct scan *s);
/* The same, but a later scans_take() of its stripe gets it again. */
void scans_keep(struct scans *c, struct scan *s);
/* Before the run ends: waits for the tasks. With `keeps`, their results stay for the next run. */
void scans_rest(struct scans *c, struct run *r, bool keeps);

/* Scans the wanted stripes of a list one after the other, and counts their rows as looked at.
 * Returns as run_count(), or the first result of each() that is not 0. */
int scans_visit(struct run *r, const struct part_list *stripes, const struct scan_wish *w,
                int (*each)(void *arg, struct scan *s), void *arg);
/* The same for the stripes of a part, unless its totals show that it has no wanted events. */
int scans_visit_part(struct run *r, struct part *part, const struct scan_wish *w,
                     int (*each)(void *arg, struct scan *s), void *arg);

#endif
