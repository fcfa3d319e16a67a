/*
 * aggregate.c - leads counts, bars and surveys through the segments. Whole minutes come from the
 * totals of an index or a summary, which are on the node. Only the rest is scanned.
 */
#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "query/engine/records.h"
#include "query/engine/stripes.h"
#include "query/index/build.h"
#include "query/index/risk/risk.h"

int run_scan_range(struct run *r, const struct aggregate *a, struct part *part, uint64_t from_ns,
                   uint64_t to_ns)
{
    struct part_list stripes;

    if (!part_overlaps(part, from_ns, to_ns) || run_excludes(r, part))
        return 0;
    const int e =
        stripes_list(r, part, &stripes) ?: a->add_stripes(a->arg, &stripes, from_ns, to_ns);

    parts_put(&stripes);
    return e;
}

/* Makes the totals of a packed segment that has no summary. The caller frees them. */
static int make_totals(struct run *r, const struct part *part, struct index **ret)
{
    struct record_reader reader = { .run = r };
    uint8_t scores[BLOCK_EVENTS_MAX];
    struct index_build *b = NULL;
    int e = index_build_begin(&b, part->segment.epoch, part->first);

    memset(scores, RISK_UNKNOWN, sizeof scores);
    for (uint64_t index = part->first; e == 0 && index < part->next; index++) {
        struct log_record record;
        const void *payload;

        e = records_get(&reader, index, &record, &payload)
                ?: index_build_add(b, &record, payload, 0, scores);
    }
    e = e ?: index_build_write(b, part->first, part->digest, ret);
    index_build_close(b);
    record_reader_fini(&reader);
    return e;
}

static void free_index(void *x) { index_close(x); }

static int open_made_totals(struct opened *o, struct run *r, struct part *part)
{
    const struct unpacked_key key = part_key(part, UNPACKED_SUMMARY, NULL, 0);
    struct index *x;
    int e = 0;

    if ((o->of.cached = unpacked_get(key)) == NULL && (e = make_totals(r, part, &x)) == 0)
        o->of.cached = unpacked_add(key, x, index_bytes(x), free_index);
    if (o->of.cached == NULL)
        return e ?: -ENOMEM;
    o->index = o->of.index = o->of.cached->data;
    return opened_judge(o, r);
}

static int add_segment(struct run *r, const struct aggregate *a, struct part *part)
{
    const struct query *q = r->query;
    struct whole_minutes taken = { q->from_ns, q->to_ns };
    struct opened o;
    int e = opened_init(&o, r, part);

    if (e == -ENODATA && a->add_stripes == NULL)
        e = open_made_totals(&o, r, part);
    bool suffice = e == 0;

    if (suffice && a->totals_suffice != NULL) {
        const struct whole_minutes whole = whole_minutes_in(part, q->from_ns, q->to_ns);

        taken = (struct whole_minutes){ whole.from_ns ?: q->from_ns, MIN(whole.to_ns, q->to_ns) };
        suffice = opened_is_whole(&o, q) && taken.from_ns < taken.to_ns;
        e = suffice ? a->totals_suffice(a->arg, &o, &suffice) : 0;
    }
    if (e == 0 && suffice)
        e = a->add(a->arg, &o, taken.from_ns, taken.to_ns);
    e = opened_error(&o, r, e);
    opened_fini(&o);
    if (e != 0 && (e != -ENODATA || a->add_stripes == NULL))
        return e;
    if (!suffice)
        return run_scan_range(r, a, part, q->from_ns, q->to_ns);
    return run_scan_range(r, a, part, q->from_ns, taken.from_ns)
               ?: run_scan_range(r, a, part, taken.to_ns, q->to_ns);
}

int run_aggregate_part(struct run *r, const struct aggregate *a, struct part *part)
{
    struct part_list segments;

    if (!run_wants(r, part) || run_leaves_out(r, part))
        return 0;
    if (part_is_segment(part))
        return add_segment(r, a, part);
    int e = run_list_segments(r, part, part->first, r->query->last, &segments);

    for (size_t i = 0; e == 0 && i < segments.n; i++)
        e = run_aggregate_part(r, a, segments.at[i]);
    parts_put(&segments);
    return e;
}

int run_aggregate(struct run *r, const struct aggregate *a)
{
    int e = 0;

    r->aggregates = true;
    for (size_t i = 0; e == 0 && i < r->list.n; i++)
        e = run_aggregate_part(r, a, r->list.at[i]);
    r->aggregates = false;
    return e;
}
