/*
 * stripes.c - see stripes.h.
 */
#include "query/engine/stripes.h"

#include <errno.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "cluster/disk/packed.h"
#include "query/engine/transcode.h"
#include "query/index/risk/risk.h"
#include "query/index/summary.h"

#define ANNOUNCED_BYTES_MAX (2u << 20)

struct stripe_file {
    unsigned users;
    struct part *part;   /* of the segment; it is one of its users */
    struct index *index; /* NULL: it is a pack */
    struct sealed_pack pack;
    struct sealed_file log; /* open once a stripe has to be transcoded from it */
};

void stripe_file_put(struct stripe_file *f)
{
    if (f == NULL || --f->users > 0)
        return;
    if (f->part->memory == NULL)
        index_close(f->index);
    sealed_pack_close(&f->pack);
    sealed_close(&f->log);
    parts_put_one(f->part);
    free(f);
}

static int file_open(struct stripe_file **ret, struct run *r, struct part *part)
{
    const struct sealed_segment *s = &part->segment;
    struct stripe_file *f = *ret = calloc(1, sizeof *f);
    int e;

    if (f == NULL)
        return -ENOMEM;
    atomic_fetch_add(&part->users, 1);
    f->users = 1;
    f->part = part;
    f->index = part->memory;
    f->log.fd = -1;
    if (!part_has_file(part))
        return f->index != NULL ? 0 : run_open_pack(r, part, &f->pack);
    e = index_open(&f->index, parts_dir(r->parts), s->epoch, s->first);
    if (e == 0 && memcmp(f->index->header.digest, part->digest, sizeof part->digest) != 0)
        e = -EILSEQ;
    return run_index_error(r, part, e);
}

/* --- listing ---------------------------------------------------------------------------------- */

struct listing {
    struct run *run;
    struct part_list list;
    size_t room;
};

static int list_add(struct listing *l, struct part *segment, const struct index_stripe *row,
                    bool is_transcoded)
{
    struct part_list *list = &l->list;
    struct part *part = ALLOC_GROW(list->at, l->room, list->n + 1) ? malloc(sizeof *part) : NULL;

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
                           .stripe = *row,
                           .is_transcoded = is_transcoded,
                           .whole = segment };
    atomic_fetch_add(&segment->users, 1);
    memcpy(part->digest, segment->digest, sizeof part->digest);
    list->at[list->n++] = part;
    return 0;
}

static int list_of_index(struct listing *l, const struct index *x, struct part *part,
                         uint64_t wanted)
{
    struct index_cache cache;
    uint32_t number = 0;
    int e = 0;

    cache.number = 0;
    for (uint64_t next = part->first; e == 0 && next < part->next; number++) {
        struct index_stripe row;

        if ((e = index_get_stripe(x, &cache, number, &row)) < 0)
            break;
        if (row.first != next)
            return -EILSEQ;
        if ((wanted & index_stripe_bit(number)) != 0)
            e = list_add(l, part, &row, false);
        next = row.next;
    }
    return e;
}

/* Divides the records as the writer of an index file would. */
static int list_of_records(struct listing *l, const struct index *x, struct part *part,
                           uint64_t wanted)
{
    struct index_stripe row = { .first = part->first, .time_min = UINT64_MAX };
    struct index_filling filling = { 0 };
    struct index_cache cache;
    int e = 0;

    cache.number = 0;
    for (row.next = row.first + 1; e == 0 && row.next <= part->next; row.next++) {
        struct index_record record;

        if ((e = index_get_record_next(x, &cache, (uint32_t)(row.next - 1 - part->first),
                                       &record)) < 0)
            break;
        if (record.events > BLOCK_EVENTS_MAX || record.payload_bytes > LOG_RECORD_BYTES_MAX)
            return -EILSEQ;
        if (record.events > 0) {
            row.time_min = MIN(row.time_min, record.time_min);
            row.time_max = MAX(row.time_max, record.time_max);
        }
        row.events += record.events;
        const uint64_t bit = index_stripe_bit(filling.stripe);
        const bool is_full = index_fill(&filling, record.events, record.payload_bytes);

        if (!is_full && row.next < part->next)
            continue;
        e = (wanted & bit) != 0 ? list_add(l, part, &row, true) : 0;
        row = (struct index_stripe){ .first = row.next, .next = row.next, .time_min = UINT64_MAX };
    }
    return e;
}

static int list_of_segment(struct listing *l, const struct index *x, struct part *part)
{
    uint64_t wanted;

    return query_stripes(l->run->query, x, &wanted)
               ?: (index_has_stripes(&x->header) ? list_of_index : list_of_records)(l, x, part,
                                                                                    wanted);
}

static struct index_stripe row_of_range(const struct pack_range *range)
{
    return (struct index_stripe){ .first = range->first,
                                  .next = range->last + 1,
                                  .time_min = range->event_ns_min,
                                  .time_max = range->event_ns_max,
                                  .events = (uint32_t)range->events };
}

static struct index_stripe row_of(const struct pack_stripe *g)
{
    struct index_stripe row = row_of_range(&g->range);

    row.bytes = g->extent.bytes;
    row.directory_bytes = g->extent.directory_bytes;
    row.crc = g->stored.crc;
    return row;
}

static struct unpacked_key directory_key(const struct part *part, const struct index_stripe *row)
{
    return unpacked_key(part->first, part->digest, UNPACKED_STRIPE, row->crc);
}

/* Begins the downloads of the directories that the query will need. */
static void announce_directories(const struct listing *l, size_t first, const struct sealed_pack *p)
{
    for (size_t i = first, bytes = 0; i < l->list.n && bytes < ANNOUNCED_BYTES_MAX; i++) {
        const struct part *stripe = l->list.at[i];
        const struct index_stripe *row = &stripe->stripe;
        struct pack_span span = { row->bytes - row->directory_bytes, row->directory_bytes };
        struct unpacked *known = unpacked_get(directory_key(stripe, row));
        struct sealed_stripe s;

        if (known == NULL && !stripe->is_transcoded && run_wants(l->run, stripe) &&
            sealed_stripe_init(&s, p, pack_stripe_of(p->pack, row->first)) == 0) {
            sealed_stripe_announce(&s, &span, 1);
            bytes += span.bytes;
        }
        unpacked_put(known);
    }
}

/* In a pack without stripes, each frame becomes one. */
static int list_of_pack(struct listing *l, const struct sealed_pack *p, struct part *part)
{
    const size_t first = l->list.n;
    int e = 0;

    for (uint64_t next = part->first; e == 0 && next < part->next;) {
        const struct pack_stripe *g = pack_stripe_of(p->pack, next);
        const struct pack_frame *f = pack_frame_of(p->pack, next);

        if (f == NULL || (g != NULL ? g->range.first : f->range.first) != next) {
            l->run->has_moved = true;
            return -ENOENT;
        }
        const struct index_stripe row = g != NULL ? row_of(g) : row_of_range(&f->range);

        e = list_add(l, part, &row, g == NULL);
        next = row.next;
    }
    if (e == 0 && sealed_pack_is_cold(p))
        announce_directories(l, first, p);
    return e;
}

static int list_part(struct listing *l, struct part *part);

static int list_of_segments(struct listing *l, const struct part *part)
{
    struct part_list segments;
    int e = run_list_segments(l->run, part, part->first, part->next, &segments);

    for (size_t i = 0; e == 0 && i < segments.n; i++)
        e = run_wants(l->run, segments.at[i]) ? list_part(l, segments.at[i]) : 0;
    parts_put(&segments);
    return e;
}

static int list_part(struct listing *l, struct part *part)
{
    struct stripe_file *f = NULL;

    if (!part_is_segment(part))
        return list_of_segments(l, part);
    int e = file_open(&f, l->run, part);

    if (e == 0 && f->index == NULL)
        e = list_of_pack(l, &f->pack, part);
    else if (e == 0)
        e = run_index_error(l->run, part, list_of_segment(l, f->index, part));
    stripe_file_put(f);
    return e;
}

int stripes_list(struct run *r, struct part *part, struct part_list *ret)
{
    struct listing l = { .run = r };
    const int e = list_part(&l, part);

    if (e < 0)
        parts_put(&l.list);
    *ret = l.list;
    return e;
}

/* --- reading ---------------------------------------------------------------------------------- */

static int read_cached(void *stripe, void *buf, size_t bytes, uint64_t offset)
{
    const struct sealed_stripe *s = stripe;

    return packed_read_cached(s->packed, s->stripe, buf, bytes, offset);
}

/* The pack may have been replaced since the list by one with other stripes. */
static int open_in_pack(struct stripe_input *in, struct run *r)
{
    const struct sealed_pack *p = &in->file->pack;
    const struct pack_stripe *g = pack_stripe_of(p->pack, in->part->first);
    const struct pack_frame *f = pack_frame_of(p->pack, in->part->first);
    const struct pack_range *range = g != NULL ? &g->range : f != NULL ? &f->range : NULL;

    if (range == NULL || (g == NULL) != in->part->is_transcoded ||
        range->first != in->part->first || range->last + 1 != in->part->stripe.next ||
        memcmp(p->segment->range.after, in->part->digest, sizeof in->part->digest) != 0) {
        r->has_moved = true;
        return -ENOENT;
    }
    if (part_hole(in->part) != NULL)
        return tiers_refuse_hole(part_hole(in->part));
    in->is_cold = sealed_pack_is_cold(p);
    if (in->is_cold && in->transcoded == NULL)
        run_tell_of_download(r);
    if (g == NULL)
        return 0;
    in->row = row_of(g);
    in->source = &in->of_pack.source;
    in->of_cache =
        (struct byte_source){ read_cached, &in->of_pack, g->extent.bytes, p->source.name };
    return sealed_stripe_init(&in->of_pack, p, g);
}

/* A segment that has moved into a pack since its index was opened is read from there. */
static int open_in_segment(struct stripe_input *in, struct run *r)
{
    struct sealed_file *log = &in->file->log;
    const int e = log->fd < 0 ? sealed_open(log, parts_dir(r->parts), &in->part->segment) : 0;

    in->is_cold = e == 0 && log->disk != NULL;
    return e;
}

int stripe_input_open(struct stripe_input *ret, struct run *r, const struct part *part,
                      struct stripe_file **last)
{
    int e = 0;

    assert(part->form == PART_STRIPE);
    *ret = (struct stripe_input){ .part = part, .row = part->stripe };
    if (*last == NULL || (*last)->part != part->whole) {
        stripe_file_put(*last);
        e = file_open(last, r, part->whole);
    }
    if (e < 0) {
        stripe_file_put(*last);
        *last = NULL;
        return e;
    }
    ret->file = *last;
    ret->file->users++;
    ret->transcoded = part->is_transcoded ? transcoded_get(part) : NULL;
    if (ret->file->index == NULL)
        return open_in_pack(ret, r);
    if (part->is_transcoded)
        return ret->transcoded == NULL ? open_in_segment(ret, r) : 0;
    index_stripe_source_init(&ret->of_index, ret->file->index, &part->stripe);
    ret->source = &ret->of_index.source;
    return 0;
}

void stripe_input_close(struct stripe_input *in)
{
    stripe_file_put(in->file);
    unpacked_put(in->transcoded);
    in->file = NULL;
    in->transcoded = NULL;
}

static int transcode(struct stripe_input *in)
{
    const struct stripe_file *f = in->file;
    const int e = in->transcoded != NULL ? 0
                  : f->index != NULL
                      ? transcode_segment(&in->transcoded, in->part, f->index, &f->log)
                      : transcode_frame(&in->transcoded, in->part, &f->pack);

    if (e < 0)
        return e;
    const struct transcoded *t = in->transcoded->data;

    in->row.bytes = t->extent.bytes;
    in->row.directory_bytes = t->extent.directory_bytes;
    memcpy(&in->row.crc, t->bytes.data + t->extent.bytes - t->extent.directory_bytes,
           sizeof in->row.crc);
    in->of_memory = byte_source_memory(t->bytes.data, t->bytes.bytes, "a transcoded stripe");
    in->source = &in->of_memory;
    return 0;
}

static void free_stripe(void *stripe) { stripe_close(stripe); }

int stripe_input_directory(struct stripe_input *in, struct unpacked **ret)
{
    const struct index_stripe *row = &in->row;
    struct stripe *s;
    int e = in->part->is_transcoded ? transcode(in) : 0;
    const struct unpacked_key key = directory_key(in->part, row);

    if (e < 0 || (*ret = unpacked_get(key)) != NULL)
        return e;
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
        return run_index_error(r, in->part->whole, scores_of_index(in, ret));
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
    if (in->part->is_transcoded)
        return e == -EBADMSG ? run_index_error(r, in->part->whole, -EILSEQ) : e;
    return in->file->index != NULL ? run_index_error(r, in->part->whole, e)
                                   : sealed_stripe_failed(&in->of_pack, e);
}
