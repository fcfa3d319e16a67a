/*
 * loss.c - see loss.h. It counts each type as readers see it now, and as they would.
 */
#include "query/engine/loss.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/clock.h"
#include "query/engine/backlog.h"

#define EARLY_NS (3600 * NS_PER_S) /* a producer's clock may be ahead */

/* Adds sign times the number of each type. */
static int add_counts(int64_t to[SETTINGS_TYPES], int sign, struct parts *p, const struct query *q)
{
    struct query_count *group = NULL;
    struct query_result result;
    size_t n = 0;
    int e = query_counts(p, q, GROUP_TYPE, &group, &n, &result);

    for (size_t i = 0; e == 0 && i < n; i++)
        to[group[i].type % SETTINGS_TYPES] += sign * (int64_t)group[i].events;
    free(group);
    return e == 0 && result.late ? -ETIMEDOUT : e;
}

static int count_lost(int64_t ret[SETTINGS_TYPES], struct parts *p, const struct query *q,
                      const struct expiry *after)
{
    struct query then = *q;

    then.expiry = after;
    return add_counts(ret, 1, p, q) ?: add_counts(ret, -1, p, &then);
}

static int note_first(void *arg, const struct event_out *event)
{
    struct loss *l = arg;

    l->from_ns = l->from_ns == 0 ? event->record_ns : MIN(l->from_ns, event->record_ns);
    return 1;
}

/* Of each type, the events that the log took first are those that go. */
static int add_type(struct loss *l, struct parts *p, struct query *q, const struct expiry *after,
                    uint8_t type)
{
    int64_t young[SETTINGS_TYPES] = { 0 };
    struct query_result result;
    int e;

    q->types = 1;
    q->type[0] = type;
    q->from_ns = 0;
    e = query_log_order(p, q, 1, (struct query_place){ 0 }, note_first, l, &result);
    if (e < 0 || result.late || after->since_ns[type] <= q->expiry->since_ns[type])
        return e < 0 ? e : result.late ? -ETIMEDOUT : 0;
    l->to_ns = MAX(l->to_ns, after->since_ns[type]);
    q->from_ns = after->since_ns[type] + EARLY_NS;
    e = count_lost(young, p, q, after);
    l->young += (uint64_t)MAX(young[type], 0);
    return e;
}

/* When the log took the first event from this record on. */
static int find_next(struct parts *p, uint64_t last, uint64_t index, uint64_t *ret_ns)
{
    struct behind rest = { 0 };
    struct backlog b;
    const struct ingestion_id before = { 0, index - 1, BLOCK_EVENTS_MAX };
    const int e = backlog_open(&b, p, last) ?: backlog_behind(&b, &before, &rest);

    backlog_close(&b);
    *ret_ns = rest.since_ns;
    return e;
}

int loss_count(struct loss *ret, struct parts *p, const struct query *all,
               const struct expiry *after)
{
    const bool begins_later = after->first > all->expiry->first;
    int64_t lost[SETTINGS_TYPES] = { 0 };
    struct loss l = { 0 };
    const struct tiers_hole *hole = NULL; /* its events are gone already */
    struct query q = *all;
    int e = parts_find_time(p, all->last, after->since_ns_max, &q.last);

    q.hole = &hole;
    if (begins_later)
        q.last = MAX(q.last, after->first - 1);
    if (e == 0 && q.last >= MAX(all->expiry->first, 1))
        e = count_lost(lost, p, &q, after);
    if (e == 0 && begins_later)
        e = find_next(p, all->last, after->first, &l.to_ns);
    for (uint32_t t = 0; e == 0 && t < SETTINGS_TYPES; t++) {
        if (lost[t] <= 0)
            continue;
        l.events += (uint64_t)lost[t];
        e = add_type(&l, p, &q, after, (uint8_t)t);
    }
    if (e == 0)
        *ret = l;
    return e;
}
