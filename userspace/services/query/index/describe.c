/*
 * describe.c - takes a segment's index from its file, or makes it, and writes the pack's sections.
 */
#include "query/index/describe.h"

#include <errno.h>

#include "base/job/budget.h"
#include "query/index/indexer.h"
#include "query/index/make.h"
#include "query/index/state.h"
#include "query/index/stripes.h"
#include "query/index/summary.h"
#include "store/dedupe/fingerprints.h"

/* The scores are those of `old`, unless that is NULL. */
static int make_within_budget(int dir, const struct sealed_segment *s, struct index_maker *m,
                              const struct index *old, struct index **ret)
{
    struct reservation memory;
    int e;

    budget_take(&memory, BUDGET_INDEX, budget_index_bytes(), NULL);
    e = old != NULL ? index_make_keeping_scores(dir, s, old, ret) : index_make(dir, s, m, ret);
    budget_release(&memory);
    return e == BUDGET_SHORT ? -ENOMEM : e; /* the writers of packs report strerror() */
}

/* Writes the summary of x, which is the index of s. A new node may have made x before it had the
 * archive's stubs, and so with scores that began anew. They would stay in the pack for good, and
 * reach all nodes through the bucket, so they are first computed again. */
static int write_summary(struct pack_writer *w, int dir, const struct sealed_segment *s,
                         const struct index *x)
{
    const uint64_t origin = x->header.risk_origin;
    struct index_maker maker = { 0 };
    struct index *renewed = NULL;
    int e = origin > 1 ? state_reach_from_pack(&maker.risk, dir, s->first, origin) : -ENOENT;

    if (e == -ENOENT)
        return summary_write(w, x);
    e = e ?: make_within_budget(dir, s, &maker, NULL, &renewed);
    index_maker_rest(&maker);
    e = e ?: summary_write(w, renewed);
    index_close(renewed);
    return e;
}

/* Makes the index first. It keeps the scores of `old`, unless that is NULL. */
static int from_segment(struct pack_writer *w, int dir, const struct sealed_segment *s,
                        const struct index *old)
{
    struct index *x = NULL;
    int e = make_within_budget(dir, s, NULL, old, &x);

    if (e == 0 && old == NULL)
        indexer_offer(dir, s, x);
    e = e ?: write_summary(w, dir, s, x);
    index_close(x);
    return e;
}

/* A summary is never renewed, so it cannot have bars that ignore `sequence`, or kinds without their
 * traits. But readers have seen the scores of such an index, and new ones may differ. An index of
 * version 2 is of no use, because it has 0 for an unknown score. */
static int from_file(struct pack_writer *w, int dir, const struct sealed_segment *s)
{
    struct index *x;
    int e = index_open_valid(&x, dir, s);

    if (e < 0)
        return e;
    if (x->header.version >= 5 && index_has_traits(x))
        e = write_summary(w, dir, s, x);
    else
        e = x->header.version > 2 ? from_segment(w, dir, s, x) : -ENOENT;
    index_close(x);
    return e;
}

int store_describe(void *arg, int dir, const struct sealed_segment *s, struct pack_writer *w)
{
    int e = from_file(w, dir, s);

    if (e == -ENOENT && indexer_await(dir, s))
        e = from_file(w, dir, s);
    if (e == -ENOENT || e == -EILSEQ)
        e = from_segment(w, dir, s, NULL);
    return e == 0 ? fingerprints_write(w, dir, s) : e;
}

int store_stripe(void *arg, int dir, const struct sealed_segment *s, uint32_t number,
                 struct buffer *to, struct stripe_extent *ret)
{
    char name[SEALED_NAME_BYTES];
    struct index *x;
    int e = index_open_valid(&x, dir, s);

    if (e < 0)
        return e;
    e = index_has_stripes(&x->header) ? index_read_stripe(x, number, to, ret) : -ENOENT;
    index_close(x);
    if (e == -EILSEQ) { /* K3: the job `index` then builds it again */
        sealed_index_name(s->epoch, s->first, name);
        (void)file_remove(dir, name);
    }
    return e;
}
