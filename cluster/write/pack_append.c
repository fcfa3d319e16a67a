/*
 * pack_append.c - see pack_append.h.
 */
#include "cluster/write/pack_append.h"

#include <string.h>

#include "cluster/write/log_private.h"

struct log_origin pack_append_end(const struct pack_append *a)
{
    const struct pack_range *r = &pack_segment_of(a->pack, a->name.last)->range;
    struct log_origin end = { .index = r->last, .term = r->last_term, .time_ns = r->last_time_ns };

    memcpy(end.digest, r->after, sizeof end.digest);
    return end;
}

/* A start refuses a segment whose header names another one before it. */
bool pack_append_fits(const struct log *l, const struct pack_append *a)
{
    const struct pack_segment *s = pack_segment_of(a->pack, a->name.first);
    const struct segment_list *own = &l->segments;

    assert(s != NULL && a->name.first <= a->name.last && !a->name.stub);
    if (!l->tail.ended || s->range.first != a->name.first || a->name.first != l->last_index + 1 ||
        pack_append_end(a).index != a->name.last)
        return false;
    if (own->n > 0 && s->previous_first != 0 && s->previous_first != own->at[own->n - 1].first)
        return false;
    return memcmp(s->range.before, l->digest, sizeof l->digest) == 0;
}

static int add_segments(struct log *l, const struct pack_append *a)
{
    const struct pack_segment *last = pack_segment_of(a->pack, a->name.last);
    int e = 0;

    for (const struct pack_segment *s = pack_segment_of(a->pack, a->name.first);
         e == 0 && s <= last; s++)
        e = segment_list_add(&l->segments, (struct segment){ .epoch = s->epoch,
                                                             .first = s->range.first,
                                                             .bytes = s->segment_bytes });
    if (e == 0)
        log_packed(l, a->name.first, a->name.last, a->bytes);
    return e;
}

int pack_append(struct log *l, const struct pack_append *a)
{
    const struct log_origin end = pack_append_end(a);
    char name[PACK_FILE_NAME_BYTES];
    struct disk *d = l->disk;
    int e;

    /* So the existence of a segment proves that the one before it is complete and durable. */
    assert(l->in_flight == 0 && l->persisted == l->last_index && !l->naming);
    assert(pack_append_fits(l, a));
    pack_name_format(&a->name, name);
    e = l->error ?: d->ops->rename(d, a->temporary, name);
    if (e < 0)
        return e;
    e = d->ops->sync_dir(d);
    if (e == 0 && l->tail.file >= 0)
        e = prepare_leave_tail(l, &l->segments.at[l->segments.n - 1]);
    if ((e = e ?: add_segments(l, a)) < 0)
        return log_fail(l, e);
    l->last_index = l->persisted = end.index;
    l->last_term = end.term;
    l->last_time_ns = end.time_ns;
    memcpy(l->digest, end.digest, sizeof l->digest);
    return 0;
}
