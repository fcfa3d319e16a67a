/*
 * waited.c - see waited.h.
 */
#include "ingest/spill/waited.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/report.h"
#include "store/gaps/missing.h"
#include "store/gaps/reopen.h"

#define REPORT_NS (60 * NS_PER_S)

static struct block_range *list_end(const struct buffer *list)
{
    return (struct block_range *)list->data + list->bytes / sizeof(struct block_range);
}

static void extend(struct block_range *to, const struct block_range *r)
{
    to->last = r->last;
    to->earliest_ns = MIN(to->earliest_ns, r->earliest_ns);
    to->latest_ns = MAX(to->latest_ns, r->latest_ns);
}

/* Heartbeats have no times, and may follow any batch. */
static bool continues(const struct block_range *before, const struct block_range *r)
{
    return r->first != 0 && r->first - 1 == before->last &&
           (r->latest_ns == 0 || before->latest_ns != 0);
}

void waited_add(struct buffer *list, const struct block_range *range, const struct spill_node *node)
{
    static struct report_limit limit;
    struct block_range r = *range;
    struct block_range *before = NULL; /* the producer's last one that arrived earlier */
    bool is_first_with_events = r.latest_ns != 0;

    if (r.flags & RANGE_CLIENT) /* its restart is never in doubt */
        return;
    if (list->bytes >= WAITED_RANGES_MAX * sizeof r) {
        report_every(&limit, REPORT_NS, REPORT_WARN, "gaps_unchecked",
                     "this outage has more than %u separate ranges of batch numbers: if the "
                     "producer '%s' restarts during it, its losses may go unnoticed",
                     WAITED_RANGES_MAX, r.producer);
        return;
    }
    for (size_t i = 0; i < list->bytes / sizeof r; i++) {
        struct block_range *x = (struct block_range *)list->data + i;

        if (x->received_ns > r.received_ns || strcmp(x->producer, r.producer) != 0)
            continue;
        is_first_with_events &= x->latest_ns == 0;
        if (before == NULL || x->received_ns >= before->received_ns)
            before = x;
    }
    if (before != NULL && r.latest_ns == 0 && r.first == r.last && r.last == before->last)
        return; /* an idle sender repeats its heartbeat */
    if (before != NULL && continues(before, &r)) {
        r.earliest_ns = r.earliest_ns ?: before->earliest_ns;
        extend(before, &r);
        return;
    }
    r.run = is_first_with_events && node->shows_restart(node->arg, range);
    r.flags = 0;
    buffer_put(list, &r, sizeof r);
}

static int by_arrival(const void *a, const void *b)
{
    const struct block_range *x = a, *y = b;

    if (x->received_ns != y->received_ns)
        return x->received_ns < y->received_ns ? -1 : 1;
    return (x->first > y->first) - (x->first < y->first);
}

static bool has_restarted(const struct buffer *list, const struct cluster_gaps *g, uint32_t at)
{
    const sluice_v1_ProducerRun *run = &g->run[at];

    if (run->number > 1 || (at + 1 < g->runs && strcmp(run[1].producer, run->producer) == 0))
        return true;
    for (const struct block_range *r = (const void *)list->data; r < list_end(list); r++) {
        if (r->run != 0 && strcmp(r->producer, run->producer) == 0)
            return true;
    }
    return false;
}

/* The table begins in the middle of a run. So later events with the numbers just below the run's
 * lowest one use these again, and are not the run's delayed beginning. */
static void receive(struct cluster_gaps *g, const struct block_range *r)
{
    for (sluice_v1_ProducerRun *run = g->run; run < g->run + g->runs; run++) {
        if (run->number == 1 && r->last + 1 == run->lowest && run->latest_ns != 0 &&
            r->earliest_ns > run->latest_ns && strcmp(run->producer, r->producer) == 0)
            run->lowest = r->last;
    }
    gaps_receive(g, r);
}

int waited_end(struct buffer *list, void (*reopen)(void *arg, const struct block_range *range),
               void *arg)
{
    struct cluster_gaps *g;

    if (list->bytes == 0)
        return 0;
    g = calloc(1, sizeof *g); /* as the log's would be without the outage */
    if (g == NULL)
        return -ENOMEM;
    qsort(list->data, list->bytes / sizeof(struct block_range), sizeof(struct block_range),
          by_arrival);
    for (const struct block_range *r = (const void *)list->data; r < list_end(list); r++)
        receive(g, r);
    for (uint32_t at = 0; at < g->runs; at++) {
        const uint64_t id = g->run[at].id;

        if (!missing_has(g, id, 0, UINT64_MAX) || !has_restarted(list, g, at))
            continue;
        for (uint32_t i = missing_find(g, id, 0); missing_is_at(g, i, id, UINT64_MAX); i++) {
            const struct block_range r = reopen_range(g->run[at].producer, &g->gap[i]);

            reopen(arg, &r);
        }
    }
    free(g);
    buffer_fini(list);
    return 0;
}
