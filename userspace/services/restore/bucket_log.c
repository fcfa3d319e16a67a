/*
 * bucket_log.c - finds the pack that has the point, and writes the log that ends with that pack.
 */
#include "restore/bucket_log.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/text_fault.h"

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

/* pack_chain_read() has written the stubs of the other packs. */
static int write_recent_stubs(struct bucket_log *b, struct disk *d)
{
    struct pack_chain_stub *stubs = calloc(b->first + 1, sizeof *stubs);
    size_t n = 0;
    int e;

    if (stubs == NULL)
        return text_fail(b->chain.call.why, BUCKET_WHY_BYTES, -ENOMEM, "there is no memory");
    for (size_t i = 0; i < b->first; i++) {
        if (b->chain.at[i].object.is_recent)
            stubs[n++].link = i;
    }
    e = pack_chain_write_stubs(&b->chain, d, stubs, n);
    free(stubs);
    return e;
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
    assert(!c->is_broken || pack_chain_has_point(c)); /* A6 */
    b->first = pack_chain_first_local(c, b->last);
    b->work = "fetching the last records";
    e = pack_chain_write_log(c, d, b->first, b->last);
    if (e == 0 && b->for_queries)
        e = write_recent_stubs(b, d);
    if (e == 0 && b->for_queries && b->first > 0 &&
        (e = tiers_set_first(d, c->at[0].range.first)) < 0)
        snprintf(c->call.why, sizeof c->call.why, "cannot write to the temporary directory: %s",
                 strerror(-e));
    return e;
}
