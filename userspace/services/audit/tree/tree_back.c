/*
 * tree_back.c - finds the earliest frontier of the tree within a log that does not state the one at
 * its beginning, as after a restore to a point before a prune.
 *
 * The first signed checkpoint in the log is such a frontier. Its size, less the events in front of
 * it, is the tree's size at the log's beginning. The hashes for that size come from a checkpoint
 * that has just this size: from its record, or from its edge in the bucket. Without one, the bucket
 * still has the hashes for the end of that tile. Hashes count only if they lead, with the log's
 * events, to the root of the first checkpoint, and from there to that of the tree's base.
 *
 * Thread:  the tree's job.
 */
#include "audit/tree/tree_private.h"

#include <string.h>
#include <sys/param.h>

#include "cluster/log/segment.h"

#define PASS_BYTES_MAX (UINT64_C(16) << 30) /* the tree does not grow during a search */

struct search {
    struct tree *tree;
    uint64_t first;         /* of the log */
    struct frontier anchor; /* the first checkpoint that ends within the log */
    struct frontier older;  /* the last one that ends before the log, or the empty tree */
    uint64_t size;          /* of the tree at the log's beginning */

    /* The record that was read last, and the bytes since the log's first record. */
    struct log_record record;
    const void *payload;
    struct block_view block;
    uint64_t bytes;
};

/* Returns the number of the record's events, or an error. */
static int read_record(struct search *s, uint64_t index)
{
    struct tree *t = s->tree;
    int e;

    if (job_stops(&t->job))
        return -ECANCELED;
    job_progress(&t->job);
    e = t->log.get(t->log.arg, index, &s->record, &s->payload);
    if (e < 0)
        return e;
    s->bytes = (index == s->first ? 0 : s->bytes) + LOG_ALIGN + s->record.payload_bytes;
    if (s->bytes > PASS_BYTES_MAX)
        return -E2BIG;
    if (s->record.type != LOG_EVENTS)
        return 0;
    return block_view(&s->block, s->payload, s->record.payload_bytes)
               ?: (int)s->block.header->events;
}

/* Returns 0 if the log's records lead from `f` to the root of `to`, -EUCLEAN, or another error. */
static int check_leads_to(struct search *s, struct frontier f, const struct frontier *to)
{
    const struct merkle_hash wanted = frontier_root(to);
    struct merkle_hash root;

    while (f.index < to->index) {
        int e = read_record(s, f.index + 1);

        if (e >= 0)
            e = frontier_advance(&f, &s->record, s->payload);
        if (e < 0)
            return e;
    }
    root = frontier_root(&f);
    return f.size == to->size && merkle_same(&root, &wanted) ? 0 : -EUCLEAN;
}

/* The anchor stays the tree's base unless the earliest stated frontier leads to it. */
static int find_anchor(struct search *s)
{
    const struct tree_config *config = &s->tree->config;
    const struct frontier base = s->anchor;
    int e;

    for (uint64_t i = s->first; config->frontier_of != NULL && i <= s->anchor.index; i++) {
        struct frontier f;

        e = read_record(s, i);
        if (e < 0)
            return e;
        if (!config->frontier_of(&s->record, s->payload, &f) || f.first != s->anchor.first ||
            f.index >= i)
            continue;
        if (f.index + 1 >= s->first)
            s->anchor = f;
        else if (f.size > s->older.size)
            s->older = f;
    }
    e = check_leads_to(s, s->anchor, &base);
    if (e < 0)
        s->anchor = base;
    return e == -EUCLEAN ? 0 : e;
}

static int find_size(struct search *s)
{
    s->size = s->anchor.size;
    for (uint64_t i = s->first; i <= s->anchor.index; i++) {
        const int events = read_record(s, i);

        if (events < 0)
            return events;
        if ((uint64_t)events > s->size)
            return -EUCLEAN;
        s->size -= (uint64_t)events;
    }
    return 0;
}

/* Gives the frontier of this size if the span has an edge there, or else that of the tile's end. */
static struct frontier frontier_in(const struct span *span, uint64_t size)
{
    struct frontier f = span->from;
    struct edge edge;
    uint32_t row = 0;

    assert(span->from.size <= size && size <= span->to.size);
    for (; f.size + TILE_LEAVES <= size; row++)
        frontier_append(&f, TILE_LEVEL, span_row(span, row).hash);
    for (uint32_t i = 0; f.size < size && i < span->edges; i++) {
        if (span_edge(span, i, &edge) && edge.size == size) {
            memcpy(f.hash, edge.hash, TILE_LEVEL * sizeof *edge.hash);
            f.size = size;
        }
    }
    if (f.size < size)
        frontier_append(&f, TILE_LEVEL, span_row(span, row).hash);
    return f;
}

/* Follows the bucket's spans from the checkpoint `f` back to the log's beginning. */
static int follow_spans(struct search *s, struct frontier f, struct frontier *ret)
{
    struct tree *t = s->tree;
    struct buffer read = { 0 };
    struct span span = { 0 };
    int e;

    if (f.first != s->anchor.first || f.size - f.size % TILE_LEAVES < s->size)
        return -ENOENT;
    do {
        char name[SPAN_NAME_BYTES];

        span_name(&f, name);
        read.bytes = 0;
        e = t->config.fetch(t->config.arg, &t->job, name, &read)
                ?: span_parse(&span, name, read.data, read.bytes);
        f = span.from;
        job_progress(&t->job);
    } while (e == 0 && f.size > s->size);
    if (e == 0)
        *ret = frontier_in(&span, s->size);
    free(read.data);
    return e;
}

/* Finds the hashes for the size at the log's beginning, or for one a little larger. */
static int find_hashes(struct search *s, struct frontier *ret)
{
    struct tree *t = s->tree;
    struct frontier f = { .size = UINT64_MAX };
    int e = -ENOENT;

    if (s->older.size == s->size) {
        *ret = s->older;
        return 0;
    }
    if (t->config.fetch == NULL)
        return -ENOENT;
    for (unsigned i = 0; i < TREE_CHECKPOINTS_TRIED && e < 0 && f.size >= TILE_LEAVES; i++) {
        if (tree_find_stated(t, &t->log, f.size - f.size % TILE_LEAVES - 1, &f) == 0)
            break;
        e = follow_spans(s, f, ret);
    }
    /* A restored cluster without a bucket of its own has published no span. */
    return e < 0 ? follow_spans(s, s->anchor, ret) : 0;
}

/* Appends the events that `f` lacks, up to the anchor. If that gives the anchor's root, *ret is the
 * first frontier on the way that ends with a record. */
static int lead_to_anchor(struct search *s, struct frontier f, struct frontier *ret)
{
    uint64_t size = s->size;
    int e;

    assert(f.size >= size && f.size < s->anchor.size);
    f.first = s->anchor.first;
    for (f.index = s->first - 1; size < f.size; f.index++) {
        const int events = read_record(s, f.index + 1);
        struct ingestion_id at = { segment_epoch(s->record.term), f.index + 1, 0 };

        if (events < 0)
            return events;
        for (; at.slot < (uint32_t)events; at.slot++, size++) {
            struct merkle_hash leaf;

            merkle_leaves(&at, &s->block, 1, &leaf);
            if (size == f.size)
                frontier_append(&f, 0, leaf);
        }
    }
    e = check_leads_to(s, f, &s->anchor);
    if (e == 0)
        *ret = f;
    return e;
}

int tree_find_earliest(struct tree *t, uint64_t first, struct frontier *ret)
{
    struct search s = { .tree = t, .first = first, .anchor = t->own.tiles.base };
    const int e = find_anchor(&s) ?: find_size(&s);
    struct frontier f = { 0 };

    assert(t->own.tiles.base.first <= first && first <= t->own.tiles.base.index);
    if (e < 0)
        return e;
    *ret = s.anchor;
    if (s.size < s.anchor.size && find_hashes(&s, &f) == 0 && f.size < s.anchor.size)
        (void)lead_to_anchor(&s, f, ret);
    return ret->size > s.size;
}
