/*
 * pipeline_gaps_expire.c - writes a GAPS_EXPIRE when retention has removed the events around a gap.
 *
 * Thread:  the job `retain` of the leader, because collectors must not wait for the disk reads.
 * Errors:  none. After a failure, the gaps stay until the next attempt a minute later.
 */
#include <fcntl.h>
#include <unistd.h>

#include "cluster/wire/peer_frame.h"
#include "daemon/state/operate.h"
#include "query/index/segments.h"
#include "store/gaps/expire.h"

#define COMMIT_NS NS_PER_S

struct question {
    const struct store *store;
    uint64_t removed_ns;
    bool is_due;
};

/* Runs on the cluster thread. */
static void ask(void *arg)
{
    struct question *q = arg;
    const struct cluster_gaps *g = store_gaps(q->store);

    q->is_due = gaps_want_room(g) && gaps_expire_is_due(g, q->removed_ns);
}

static bool is_due(struct pipeline *p, uint64_t removed_ns)
{
    struct question q = { p->store, removed_ns, false };

    return cluster_call(p->cluster, ask, &q) == 0 && q.is_due;
}

/* Returns the time of the log's first record, or 0. Indexes and stubs give it without a download,
 * but the open segment has neither. */
static uint64_t find_first_ns(struct pipeline *p, uint64_t first)
{
    const int dir = open(p->log_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    struct segments segments;
    uint64_t ns = 0;

    if (dir < 0)
        return 0;
    if (segments_open(&segments, dir, first) == 0)
        (void)segments_first_ns(&segments, &ns);
    segments_close(&segments);
    close(dir);
    if (ns == 0)
        retention_find_time(p, first, &ns);
    return ns;
}

void pipeline_gaps_expire(struct pipeline *p, uint64_t epoch, uint64_t now_ns)
{
    const uint64_t first = cluster_first_index(p->cluster);
    struct gaps_expiry *last = &p->gaps_expiry;
    char error[ADMIN_ERROR_BYTES];

    if (first <= 1 || !atomic_load(&p->feed_producers.log_has_ranges))
        return;
    if (last->first != first || last->epoch != epoch)
        *last = (struct gaps_expiry){ .first = first, .epoch = epoch };
    if (now_ns < last->next_ns)
        return;
    last->next_ns = now_ns + RETENTION_S * NS_PER_S;
    if (last->first_ns == 0 && is_due(p, UINT64_MAX))
        last->first_ns = find_first_ns(p, first);
    if (last->first_ns != 0 && is_due(p, last->first_ns)) {
        struct gaps_entry entry = {
            .head = { .kind = GAPS_EXPIRE, .epoch = epoch, .actor = "retention" },
            .range[0].latest_ns = last->first_ns
        };

        (void)pipeline_gaps_commit(p, &entry, gaps_entry_bytes(1), COMMIT_NS, error);
    }
}
