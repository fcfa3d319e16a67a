/*
 * bucket_log.c - finds the pack that has the point, and writes the log that ends with that pack.
 */
#include "restore/bucket_log.h"

#include <string.h>

/* Returns whether the chain certainly has all records up to the point. */
static bool find_last(struct bucket_log *b)
{
    const struct pack_chain *c = &b->chain;
    const bool wants_all = c->point_index == 0 && c->point_ns == 0;

    b->last = c->n - 1;
    while (wants_all && b->last > 0 && c->at[b->last].object.has[CATALOG_LOST])
        b->last--; /* a log cannot end in a hole */
    if (wants_all)
        return !c->is_broken;
    while (b->last > 0 && (c->point_index > 0 ? c->at[b->last].new_first > c->point_index
                                              : c->at[b->last].new_time_ns > c->point_ns))
        b->last--;
    return !c->is_broken || pack_chain_has_point(c);
}

int bucket_log_write(struct bucket_log *b, struct disk *d)
{
    struct pack_chain *c = &b->chain;
    int e;

    b->work = "following the chain";
    b->unit = "packs";
    e = pack_chain_read(c, b->since, b->for_queries ? d : NULL);
    if (e < 0 || c->n == 0 || c->lost > 0 || !find_last(b))
        return e < 0 ? e : 1;
    b->first = pack_chain_first_local(c, b->last);
    b->work = "fetching the last records";
    e = pack_chain_write_log(c, d, b->first, b->last);
    for (size_t i = 0; e == 0 && b->for_queries && i < b->first; i++)
        e = c->at[i].object.is_recent ? pack_chain_write_stub(c, d, i, false, false) : 0;
    if (e == 0 && b->for_queries && b->first > 0 &&
        (e = tiers_set_first(d, c->at[0].range.first)) < 0)
        snprintf(c->call.why, sizeof c->call.why, "cannot write to the temporary directory: %s",
                 strerror(-e));
    return e;
}
