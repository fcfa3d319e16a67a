/*
 * find.c - finds one event, or one record's epoch, by its place in the log.
 */
#include <errno.h>

#include "query/engine/selection.h"

int query_find_event(struct parts *p, const struct query *q, struct query_place place,
                     int (*each)(void *arg, const struct event_out *event), void *arg)
{
    struct query_result result = { 0 };
    struct run run;
    int e;

    do {
        e = run_begin(&run, p, q, &result);
        if (e == 0)
            e = run_event_at(&run, place, each, arg);
        run_end(&run);
    } while (run_again(&run, &e));
    return e;
}

static int epoch_at(struct run *r, uint64_t index, uint64_t *ret)
{
    size_t n = r->list.n;
    struct index_record row;
    struct part *part;
    struct opened o;
    int e;

    while (n > 0 && (r->list.at[n - 1]->first > index ||
                     r->list.at[n - 1]->first == r->list.at[n - 1]->next))
        n--;
    if (n == 0)
        return -ENOENT;
    if (index >= r->list.at[n - 1]->next)
        index = r->list.at[n - 1]->next - 1;
    e = run_part_at(r, index, &part);
    if (e < 0)
        return e;
    e = opened_init(&o, r, part);
    if (e == 0)
        e = opened_error(&o, r, index_get_record(o.index, (uint32_t)(index - part->first), &row));
    if (e == 0)
        *ret = row.term >> CLUSTER_EPOCH_SHIFT;
    opened_fini(&o);
    parts_put_one(part);
    return e;
}

int query_epoch_at(struct parts *p, const struct query *q, uint64_t index, uint64_t *ret)
{
    struct query_result result = { 0 };
    struct run run;
    int e;

    do {
        e = run_begin(&run, p, q, &result);
        if (e == 0)
            e = epoch_at(&run, index, ret);
        run_end(&run);
    } while (run_again(&run, &e));
    return e;
}
