/*
 * stripes.c - see stripes.h.
 */
#include "query/engine/stripes.h"

#include <errno.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "cluster/disk/packed.h"
#include "query/index/risk/risk.h"
#include "query/index/summary.h"

#define ANNOUNCED_BYTES_MAX (2u << 20)

struct stripe_file {
    unsigned users;
    struct sealed_segment segment;
    struct index *index; /* NULL: it is a pack */
    struct sealed_pack pack;
};

static bool is_in_index(const struct part *part) { return part->segment.tier == SEALED_PLAIN; }

/* A damaged index is built again, and the query goes on (run_again()). */
static int index_failed(struct run *r, const struct part *part, int e)
{
    const size_t i = parts_search(&r->list, part->first);

    assert(i < r->list.n);
    return opened_error(&(struct opened){ .part = r->list.at[i] }, r, e);
}

void stripe_file_put(struct stripe_file *f)
{
    if (f == NULL || --f->users > 0)
        return;
    index_close(f->index);
    sealed_pack_close(&f->pack);
    free(f);
}

static int file_open(struct stripe_file **ret, struct run *r, const struct part *part)
{
    const struct sealed_segment *s = &part->segment;
    struct stripe_file *f = *ret = calloc(1, sizeof *f);
    int e;

    if (f == NULL)
        return -ENOMEM;
    f->users = 1;
    f->segment = *s;
    if (!is_in_index(part))
        return frames_open_pack(&f->pack, &r->frames, s);
    e = index_open(&f->index, parts_dir(r->parts), s->epoch, s->first);
    if (e == 0 && memcmp(f->index->header.digest, part->digest, sizeof part->digest) != 0)
        e = -EILSEQ;
    return index_failed(r, part, e);
}

/* --- listing ---------------------------------------------------------------------------------- */

static int list_add(struct part_list *list, size_t *room, const struct part *segment,
                    const struct index_stripe *row)
{
    struct part *part = ALLOC_GROW(list->at, *room, list->n + 1) ? malloc(sizeof *part) : NULL;

    if (part == NULL)
        return -ENOMEM;
    *part = (struct part){ .users = 1,
                           .form = PART_STRIPE,
                           .segment = segment->segment,
                           .first = row->first,
                           .next = MIN(row->next, segment->next),
                           .time_min = row->time_min,
                           .time_max = row->time_max,
                           .events = row->events,
                           .stripe = *row };
    memcpy(part->digest, segment->digest, sizeof part->digest);
    list->at[list->n++] = part;
    return 0;
}

static int list_of_index(struct part_list *list, const struct index *x, const struct part *part)
{
    struct index_cache cache;
    size_t room = 0;
    int e = 0;

    cache.number = 0;
    for (uint64_t next = part->first; e == 0 && next < part->next;) {
        struct index_stripe row;

        if ((e = index_get_stripe(x, &cache, (uint32_t)list->n, &row)) < 0)
            break;
        e = row.first == next ? list_add(list, &room, part, &row) : -EILSEQ;
        next = row.next;
    }
    return e;
}

static struct index_stripe row_of(const struct pack_stripe *g)
{
    return (struct index_stripe){ .first = g->range.first,
                                  .next = g->range.last + 1,
                                  .time_min = g->range.event_ns_min,
                                  .time_max = g->range.event_ns_max,
                                  .events = (uint32_t)g->range.events,
                                  .bytes = g->extent.bytes,
                                  .directory_bytes = g->extent.directory_bytes,
                                  .crc = g->stored.crc };
}

static struct unpacked_key directory_key(const struct part *part, const struct index_stripe *row)
{
    return unpacked_key(part->first, part->digest, UNPACKED_STRIPE, row->crc);
}

/* Begins the downloads of the directories that the query will need. */
static void announce_directories(struct run *r, const struct sealed_pack *p,
                                 const struct part_list *list)
{
    for (size_t i = 0, bytes = 0; i < list->n && bytes < ANNOUNCED_BYTES_MAX; i++) {
        const struct index_stripe *row = &list->at[i]->stripe;
        struct pack_span span = { row->bytes - row->directory_bytes, row->directory_bytes };
        struct unpacked *known = unpacked_get(directory_key(list->at[i], row));
        struct sealed_stripe s;

        if (known == NULL && run_wants(r, list->at[i]) &&
            sealed_stripe_init(&s, p, pack_stripe_of(p->pack, row->first)) == 0) {
            sealed_stripe_announce(&s, &span, 1);
            bytes += span.bytes;
        }
        unpacked_put(known);
    }
}

static int list_of_pack(struct part_list *list, struct run *r, const struct sealed_pack *p,
                        const struct part *part)
{
    size_t room = 0;
    int e = 0;

    for (uint64_t next = part->first; e == 0 && next < part->next;) {
        const struct pack_stripe *g = pack_stripe_of(p->pack, next);

        if (g == NULL || g->range.first != next) {
            parts_put(list);
            return 0;
        }
        const struct index_stripe row = row_of(g);

        e = list_add(list, &room, part, &row);
        next = row.next;
    }
    for (size_t i = 0; i < list->n; i++) /* under an old name, each would read the directory */
        list->at[i]->segment.pack = p->packed->file.name;
    if (e == 0 && sealed_pack_is_cold(p))
        announce_directories(r, p, list);
    return e;
}

int stripes_list(struct run *r, struct part *part, struct part_list *ret)
{
    struct stripe_file *f = NULL;
    int e;

    *ret = (struct part_list){ 0 };
    if (part->form != PART_PACKED && !part_has_file(part))
        return 0;
    e = file_open(&f, r, part);
    if (e == 0 && f->index == NULL)
        e = list_of_pack(ret, r, &f->pack, part);
    else if (e == 0 && index_has_stripes(&f->index->header))
        e = index_failed(r, part, list_of_index(ret, f->index, part));
    stripe_file_put(f);
    if (e < 0)
        parts_put(ret);
    return e;
}

/* --- reading ---------------------------------------------------------------------------------- */

/* The pack may have been replaced since the list by one with other stripes. */
static int open_in_pack(struct stripe_input *in, struct run *r)
{
    const struct sealed_pack *p = &in->file->pack;
    const struct pack_stripe *g = pack_stripe_of(p->pack, in->part->first);

    if (g == NULL || g->range.first != in->part->first ||
        g->range.last + 1 != in->part->stripe.next ||
        memcmp(p->segment->range.after, in->part->digest, sizeof in->part->digest) != 0) {
        r->frames.moved = true;
        return -ENOENT;
    }
    in->row = row_of(g);
    in->source = &in->of_pack.source;
    in->is_cold = sealed_pack_is_cold(p);
    if (in->is_cold && r->query->on_cold != NULL)
        r->query->on_cold(r->query->on_cold_arg);
    return sealed_stripe_init(&in->of_pack, p, g);
}

int stripe_input_open(struct stripe_input *ret, struct run *r, const struct part *part,
                      struct stripe_file **last)
{
    int e = 0;

    assert(part->form == PART_STRIPE);
    *ret = (struct stripe_input){ .part = part, .row = part->stripe };
    if (*last == NULL || (*last)->segment.first != part->segment.first ||
        (*last)->segment.tier != part->segment.tier) {
        stripe_file_put(*last);
        e = file_open(last, r, part);
    }
    if (e < 0) {
        stripe_file_put(*last);
        *last = NULL;
        return e;
    }
    ret->file = *last;
    ret->file->users++;
    if (ret->file->index == NULL)
        return open_in_pack(ret, r);
    index_stripe_source_init(&ret->of_index, ret->file->index, &part->stripe);
    ret->source = &ret->of_index.source;
    return 0;
}

void stripe_input_close(struct stripe_input *in)
{
    stripe_file_put(in->file);
    in->file = NULL;
}

static void free_stripe(void *stripe) { stripe_close(stripe); }

int stripe_input_directory(const struct stripe_input *in, struct unpacked **ret)
{
    const struct index_stripe *row = &in->row;
    const struct unpacked_key key = directory_key(in->part, row);
    struct stripe *s;
    int e;

    if ((*ret = unpacked_get(key)) != NULL)
        return 0;
    e = stripe_open(&s, in->source, (struct stripe_extent){ row->bytes, row->directory_bytes });
    if (e < 0)
        return e;
    if (s->first != row->first || s->records != row->next - row->first ||
        s->events != row->events) {
        stripe_close(s);
        return -EILSEQ;
    }
    *ret = unpacked_add(key, s, s->memory_bytes, free_stripe);
    return *ret != NULL ? 0 : -ENOMEM;
}

static int scores_of_index(const struct stripe_input *in, uint8_t *ret)
{
    const struct index *x = in->file->index;
    struct index_record record;
    struct index_cache cache;
    const int e = index_get_record(x, (uint32_t)(in->row.first - x->header.first), &record);

    cache.number = 0;
    return e ?: index_get_scores(x, &cache, record.first_event, in->row.events, ret);
}

int stripe_input_scores(const struct stripe_input *in, struct run *r, uint8_t *ret)
{
    const struct sealed_segment *s = &in->part->segment;
    struct unpacked *cached = NULL;
    int e;

    if (in->file->index != NULL)
        return index_failed(r, in->part, scores_of_index(in, ret));
    memset(ret, RISK_UNKNOWN, in->row.events);
    e = summary_open_scores(&cached, parts_dir(r->parts), s, in->part->digest);
    if (e == 0) {
        const struct summary_scores *all = cached->data;
        const uint32_t first = all->first_event[in->row.first - s->first];

        if (all->first_event[in->row.next - s->first] - first == in->row.events)
            memcpy(ret, all->score + first, in->row.events);
        else
            e = -EILSEQ;
    }
    unpacked_put(cached);
    return e == -ENODATA ? 0 : e;
}

int stripe_input_failed(struct stripe_input *in, struct run *r, int e)
{
    assert(e < 0);
    return in->file->index != NULL ? index_failed(r, in->part, e)
                                   : sealed_stripe_failed(&in->of_pack, e);
}
