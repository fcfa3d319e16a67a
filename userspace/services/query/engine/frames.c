/*
 * frames.c - makes parts of a pack's directory, and unpacks and indexes a frame.
 */
#include "query/engine/frames.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/job/pool.h"
#include "base/protobuf/wire.h"
#include "cluster/disk/packed.h"
#include "proto/event.pb.h"
#include "query/index/build.h"
#include "query/index/summary.h"
#include "query/index/risk/risk.h"

#define AHEAD_AFTER 3u /* frames in a row */
#define SCAN_AFTER  16u
#define AHEAD_MAX   8u

#define SPARE_BYTES_MIN (256u << 10)

static_assert(BLOCK_EVENTS_MAX <= UINT16_MAX, "struct frame_event");

/* The tasks only fill the cache, so no answer depends on them. */
struct frames_ahead {
    struct pool_queue queue;
    struct part_list frames;
    size_t given;
    struct frame_task {
        struct frame_reader reader;
        const struct part *part;
        struct unpacked *frame; /* keeps it in the cache */
    } slot[AHEAD_MAX];
};

void frame_reader_fini(struct frame_reader *r)
{
    if (r->ahead != NULL) {
        pool_cancel(&r->ahead->queue);
        for (unsigned i = 0; i < AHEAD_MAX; i++) {
            unpacked_put(r->ahead->slot[i].frame);
            frame_reader_fini(&r->ahead->slot[i].reader);
        }
        parts_put(&r->ahead->frames);
        free(r->ahead);
        r->ahead = NULL;
    }
    index_build_close(r->build);
    unpacker_close(r->unpacker);
    r->build = NULL;
    r->unpacker = NULL;
}

static struct part *part_of(const struct sealed_segment *s, const struct pack_range *range,
                            enum part_form form)
{
    struct part *part = malloc(sizeof *part);

    if (part == NULL)
        return NULL;
    *part = (struct part){ .users = 1,
                           .form = form,
                           .segment = *s,
                           .first = range->first,
                           .next = range->last < s->next ? range->last + 1 : s->next,
                           .is_cut = range->last >= s->next,
                           .time_min = range->event_ns_min,
                           .time_max = range->event_ns_max,
                           .events = range->events,
                           .first_record_ns = range->first_time_ns,
                           .record_time_ns = range->last_time_ns };
    memcpy(part->digest, range->after, sizeof part->digest);
    return part;
}

/* The part of the pack's segments from `at` on that make up s. NULL: no memory. */
static struct part *part_of_segments(const struct sealed_segment *s, const struct pack *pack,
                                     const struct pack_segment *at)
{
    const struct pack_segment *first = at;
    struct pack_range range = at->range;
    uint64_t log_bytes = at->end_offset - LOG_ALIGN;
    struct part *part;

    while (range.last + 1 < s->next && ++at < pack->segment + pack->segments) {
        (void)pack_range_join(&range, &at->range); /* pack_open() has checked that they fit */
        log_bytes += at->end_offset - LOG_ALIGN;
    }
    part = part_of(s, &range, at == first ? PART_PACKED : PART_SEGMENTS);
    if (part != NULL)
        part->log_bytes = log_bytes;
    return part;
}

static bool reaches(const struct sealed_pack *p, const struct sealed_segment *s)
{
    return p->pack->range.last + 1 >= s->next;
}

struct part *frames_segment(int dir, const struct sealed_segment *s)
{
    const struct pack_range anything = {
        .first = s->first, .last = s->next - 1, .events = 1, .event_ns_max = UINT64_MAX
    };
    struct sealed_pack p;
    struct part *part = sealed_pack_open(dir, s, false, &p) == 0 && reaches(&p, s)
                            ? part_of_segments(s, p.pack, p.segment)
                            : part_of(s, &anything, PART_UNKNOWN);

    sealed_pack_close(&p);
    return part;
}

int frames_open_pack(struct sealed_pack *ret, struct frame_reader *r,
                     const struct sealed_segment *s)
{
    int e = sealed_pack_open(r->dir, s, true, ret);

    r->moved |= e == -ENODATA;
    return e == -ENODATA ? -ENOENT : e;
}

static int list_add(struct part_list *list, struct part *part)
{
    if (part == NULL)
        return -ENOMEM;
    list->at[list->n++] = part;
    return 0;
}

static int list_frames(struct part_list *list, const struct sealed_pack *p,
                       const struct sealed_segment *s, uint64_t first, uint64_t last)
{
    const struct pack_frame *f = p->pack->frame + p->segment->frame, *end = f + p->segment->frames;
    int e = (list->at = malloc(p->segment->frames * sizeof *list->at)) != NULL ? 0 : -ENOMEM;

    for (; e == 0 && f < end && f->range.first <= last; f++)
        if (f->range.last >= first)
            e = list_add(list, part_of(s, &f->range, PART_FRAME));
    return e;
}

static int list_segments(struct part_list *list, const struct sealed_pack *p,
                         const struct sealed_segment *all, uint64_t first, uint64_t last)
{
    const struct pack_segment *end = p->pack->segment + p->pack->segments;
    int e = (list->at = malloc(p->pack->segments * sizeof *list->at)) != NULL ? 0 : -ENOMEM;

    for (const struct pack_segment *at = p->segment; e == 0 && at < end && at->range.first <= last;
         at++) {
        const struct sealed_segment s = sealed_segment_in(all, at);

        if (at->range.last >= first)
            e = list_add(list, part_of_segments(&s, p->pack, at));
    }
    return e;
}

static int list_parts(struct frame_reader *r, const struct sealed_segment *s, uint64_t first,
                      uint64_t last, bool as_segments, struct part_list *ret)
{
    struct sealed_segment now = *s;
    struct sealed_pack p;
    int e = frames_open_pack(&p, r, s);

    *ret = (struct part_list){ 0 };
    if (e < 0)
        return e;
    now.pack = p.packed->file.name; /* under an old name, each part would read the directory */
    now.epoch = p.segment->epoch;
    last = MIN(last, s->next - 1);
    if (!reaches(&p, s))
        e = -ENOENT;
    else if (as_segments || p.segment->range.last + 1 < s->next)
        e = list_segments(ret, &p, &now, first, last);
    else
        e = list_frames(ret, &p, &now, first, last);
    sealed_pack_close(&p);
    if (e < 0)
        parts_put(ret);
    return e;
}

int frames_list(struct frame_reader *r, const struct sealed_segment *s, uint64_t first,
                uint64_t last, struct part_list *ret)
{
    return list_parts(r, s, first, last, false, ret);
}

int frames_list_segments(struct frame_reader *r, const struct sealed_segment *s, uint64_t first,
                         uint64_t last, struct part_list *ret)
{
    return list_parts(r, s, first, last, true, ret);
}

/* In a scan, each frame pushes another one out of the cache. It takes that one's memory, which
 * malloc() would often return to the kernel and fault in again. */
static struct indexed_frame *_Atomic spare;

static struct indexed_frame *alloc_frame(size_t *bytes)
{
    struct indexed_frame *f;

    if (*bytes < SPARE_BYTES_MIN)
        return malloc(*bytes);
    f = atomic_exchange(&spare, NULL);
    if (f != NULL && f->bytes >= *bytes && f->bytes <= *bytes + *bytes / 4) {
        *bytes = f->bytes;
        return f;
    }
    free(f);
    return malloc(*bytes += *bytes / 32);
}

static void free_frame(void *data)
{
    struct indexed_frame *f = data;

    index_close(f->index);
    free(f->listed);
    free(f->bytes >= SPARE_BYTES_MIN ? atomic_exchange(&spare, f) : f);
}

/* scores may be NULL. */
static int index_frame(struct index **ret, struct index_build *b, const struct part *part,
                       const struct pack_record *r, const struct summary_scores *scores)
{
    uint8_t unknown[BLOCK_EVENTS_MAX];
    struct block_view v;
    size_t bytes;
    void *image;
    int e = 0;

    memset(unknown, RISK_UNKNOWN, sizeof unknown);
    for (uint64_t index = part->first; e == 0 && index < part->next; index++, r++) {
        const uint32_t *at =
            scores != NULL ? &scores->first_event[index - part->segment.first] : NULL;

        if (at != NULL && r->record.type == LOG_EVENTS &&
            (block_view(&v, r->payload, r->record.payload_bytes) < 0 ||
             v.header->events != at[1] - at[0]))
            return -EILSEQ;
        e = index_build_add(b, &r->record, r->payload, r->segment_offset,
                            at != NULL ? scores->score + at[0] : unknown);
    }
    if (e == 0)
        e = index_build_end(b, part->digest, &image, &bytes);
    if (e == 0)
        e = index_take(ret, image, bytes);
    return e == -EBADMSG ? -EILSEQ : e;
}

static bool has_symbol(const uint8_t *event, uint32_t bytes, const char *symbol, size_t length)
{
    struct wire w = wire_init(event, bytes);
    const uint8_t *text;
    uint32_t field, n;

    while (wire_next_bytes(&w, &field, &text, &n))
        if (field == sluice_v1_Event_symbol_tag)
            return n == length && memcmp(text, symbol, n) == 0;
    return length == 0;
}

static int by_time(const void *left, const void *right)
{
    const struct frame_event *a = left, *b = right;

    if (a->time_ns != b->time_ns)
        return a->time_ns < b->time_ns ? -1 : 1;
    return a->record != b->record ? a->record - b->record : a->slot - b->slot;
}

/* As index_frame(). The unpacker has checked that the frame has part->events. */
static int list_frame(struct indexed_frame *f, const struct frame_reader *r,
                      const struct part *part, const struct pack_record *record,
                      const struct summary_scores *scores)
{
    struct frame_event *to = f->listed = malloc((part->events + 1) * sizeof *to);
    const size_t length = strlen(r->symbol);
    bool is_sorted = true;
    struct block_view v;

    for (uint16_t i = 0; to != NULL && i < part->next - part->first; i++, record++) {
        const uint32_t *at =
            scores != NULL ? &scores->first_event[part->first + i - part->segment.first] : NULL;

        if (record->record.type != LOG_EVENTS)
            continue;
        if (block_view(&v, record->payload, record->record.payload_bytes) < 0 ||
            (at != NULL && v.header->events != at[1] - at[0]) ||
            (size_t)(to - f->listed) + v.header->events > part->events)
            return -EILSEQ;
        for (uint16_t slot = 0; slot < v.header->events; slot++) {
            const struct block_desc *d = &v.desc[slot];

            if (r->symbols > 0 && (d->symbol_hash != r->symbol_hash[0] ||
                                   !has_symbol(v.payload + d->offset, d->bytes, r->symbol, length)))
                continue;
            is_sorted &= to == f->listed || to[-1].time_ns <= d->timestamp_ns;
            *to++ = (struct frame_event){ d->timestamp_ns, i, slot, d->type,
                                          at != NULL ? scores->score[at[0] + slot] : RISK_UNKNOWN };
        }
    }
    f->listed_n = (uint32_t)(to - f->listed);
    if (!is_sorted)
        qsort(f->listed, f->listed_n, sizeof *to, by_time);
    return to != NULL ? 0 : -ENOMEM;
}

/* A frame that is indexed or listed for some symbols is another item than the whole one. */
static struct unpacked_key key_of(const struct frame_reader *r, const struct part *part,
                                  bool is_list)
{
    struct unpacked_key key =
        unpacked_key(part->first, part->digest, UNPACKED_FRAME,
                     (uint32_t)(part->next - part->first) | (uint32_t)is_list << 31);

    sha256(key.digest, part->digest, sizeof part->digest,
           is_list ? (const void *)r->symbol : r->symbol_hash,
           r->symbols * (is_list ? strlen(r->symbol) + 1 : sizeof *r->symbol_hash));
    return key;
}

static struct unpacked *get_frame(const struct frame_reader *r, const struct part *part)
{
    return (r->takes_list ? unpacked_get(key_of(r, part, true)) : NULL)
               ?: unpacked_get(key_of(r, part, false));
}

/* Copies the records out of the unpacker if the frame is to have them. Takes what `made` has. */
static struct unpacked *add_frame(struct unpacked_key key, const struct indexed_frame *made,
                                  const struct part *part, const struct pack_record *r)
{
    const size_t n = made->has_records ? part->next - part->first : 0;
    size_t bytes = sizeof *made + n * sizeof *r;
    struct indexed_frame *f;
    uint8_t *to;

    for (size_t i = 0; i < n; i++)
        bytes += roundup(r[i].record.payload_bytes, 8);
    f = alloc_frame(&bytes);
    if (f == NULL) {
        index_close(made->index);
        free(made->listed);
        return NULL;
    }
    *f = *made;
    f->bytes = bytes;
    to = (uint8_t *)(f->record + n);
    for (size_t i = 0; i < n; i++) {
        f->record[i] = r[i];
        f->record[i].payload = memcpy(to, r[i].payload, r[i].record.payload_bytes);
        to += roundup(r[i].record.payload_bytes, 8);
    }
    bytes += f->index != NULL ? f->index->header.pages * (size_t)INDEX_PAGE_BYTES
                              : part->events * sizeof *f->listed;
    return unpacked_add(key, f, bytes, free_frame);
}

/* A frame from the bucket is checked against the chain. */
static int fetch_cold(struct frame_reader *r, const struct sealed_pack *p,
                      const struct pack_frame *f, struct cached_frame **ret_frame,
                      const struct pack_record **ret)
{
    int e;

    if (r->on_cold != NULL)
        r->on_cold(r->arg);
    e = sealed_pack_take(p, f, ret_frame);
    if (e == 0)
        *ret = (*ret_frame)->record;
    return e;
}

/* A local one is checked by its CRC, as queries check the records of a segment. */
static int skim(struct frame_reader *r, const struct sealed_pack *p, const struct pack_frame *f,
                const struct pack_record **ret)
{
    char error[PACK_ERROR_BYTES];
    int e = r->unpacker == NULL ? unpacker_open(&r->unpacker) : 0;

    e = e ?: pack_skim_frame(p->pack, &p->source, f, r->unpacker, ret, error);
    return tiers_note_result(e, f->range.first);
}

/* Copies of the wanted events take less of the cache than the records, but more time. That does
 * not pay for a scan that wants most events. */
static bool is_dense_scan(const struct frame_reader *r, const struct part *part,
                          const struct pack_record *record)
{
    uint64_t wanted = 0;
    struct block_view v;

    for (uint64_t n = part->next - part->first; r->in_row >= SCAN_AFTER && n > 0; n--, record++) {
        if (record->record.type != LOG_EVENTS ||
            block_view(&v, record->payload, record->record.payload_bytes) < 0)
            continue;
        for (unsigned i = 0; i < r->symbols; i++) {
            for (uint32_t slot = 0; slot < v.header->events; slot++)
                wanted += v.desc[slot].symbol_hash == r->symbol_hash[i];
        }
    }
    return wanted > part->events / 2;
}

static int make_frame(struct indexed_frame *f, struct frame_reader *r, const struct part *part,
                      const struct pack_record *records, const struct summary_scores *scores)
{
    const bool wants_most = r->symbols == 0 || is_dense_scan(r, part, records);
    int e;

    if (wants_most && r->takes_list) {
        f->has_records = true;
        return list_frame(f, r, part, records, scores);
    }
    e = r->build == NULL ? index_build_open(&r->build, part->segment.epoch, part->first) : 0;
    if (e < 0)
        return e;
    index_build_again(r->build, part->segment.epoch, part->first);
    index_build_for_frame(r->build, r->symbol_hash, wants_most ? 0 : r->symbols);
    e = index_frame(&f->index, r->build, part, records, scores);
    f->has_records = index_build_needs_records(r->build);
    return e;
}

static int read_frame(struct unpacked **ret, struct frame_reader *r, const struct sealed_pack *p,
                      const struct part *part, const struct summary_scores *scores)
{
    const struct pack_frame *f = pack_frame_of(p->pack, part->first);
    struct indexed_frame made = { 0 };
    struct cached_frame *frame = NULL;
    const struct pack_record *records;
    int e;

    if (f == NULL || f->range.first != part->first || f->range.last + 1 < part->next ||
        memcmp(f->range.after, part->digest, sizeof part->digest) != 0)
        return -ENOENT;
    e = sealed_pack_is_cold(p) ? fetch_cold(r, p, f, &frame, &records) : skim(r, p, f, &records);
    if (e < 0)
        return e;
    e = make_frame(&made, r, part, records, scores);
    if (e < 0)
        free(made.listed);
    else if ((*ret = add_frame(key_of(r, part, made.index == NULL), &made, part, records)) == NULL)
        e = -ENOMEM;
    if (frame != NULL)
        sealed_pack_give(p, frame);
    return e;
}

static int frame_make(struct unpacked **ret, struct frame_reader *r, const struct part *part,
                      bool may_download)
{
    struct unpacked *scores = NULL;
    struct sealed_pack p;
    int e = frames_open_pack(&p, r, &part->segment);

    if (e < 0)
        return e;
    e = may_download || !sealed_pack_is_cold(&p)
            ? summary_open_scores(&scores, r->dir, &part->segment, p.segment->range.after)
            : -EREMOTEIO;
    if (e == 0 || e == -ENODATA)
        e = read_frame(ret, r, &p, part, scores != NULL ? scores->data : NULL);
    unpacked_put(scores);
    sealed_pack_close(&p);
    return e;
}

/* The query meets an error by itself, if it comes to that frame. */
static void prepare_frame(void *arg, unsigned slot)
{
    struct frame_task *t = &((struct frames_ahead *)arg)->slot[slot];

    unpacked_put(t->frame);
    if ((t->frame = get_frame(&t->reader, t->part)) == NULL)
        (void)frame_make(&t->frame, &t->reader, t->part, false);
}

/* The longer the row, the further it reads ahead. */
static void read_ahead(struct frame_reader *r, const struct part *part)
{
    struct frames_ahead *a = r->ahead;

    r->in_row = part->first == r->next ? r->in_row + 1 : 1;
    r->next = part->next;
    if (a != NULL && r->in_row == 1)
        pool_cancel(&a->queue);
    if (r->in_row < AHEAD_AFTER || part->segment.tier != SEALED_PACKED ||
        part->next == part->segment.next)
        return;
    if (a == NULL && (a = r->ahead = calloc(1, sizeof *a)) != NULL)
        pool_queue_init(&a->queue, AHEAD_MAX, prepare_frame, a);
    if (a == NULL || a->queue.slots == 1)
        return;
    if (a->queue.tasks == 0) {
        parts_put(&a->frames);
        a->given = 0;
        (void)frames_list(r, &part->segment, part->next, UINT64_MAX, &a->frames);
    }
    while (a->given < a->frames.n && a->frames.at[a->given]->form == PART_FRAME &&
           a->queue.tasks < MIN(a->queue.slots, r->in_row - 1)) {
        struct frame_task *t = &a->slot[pool_slot(&a->queue)];

        t->part = a->frames.at[a->given++];
        t->reader.dir = r->dir;
        t->reader.in_row = r->in_row;
        t->reader.symbols = r->symbols;
        t->reader.takes_list = r->takes_list;
        memcpy(t->reader.symbol, r->symbol, sizeof r->symbol);
        memcpy(t->reader.symbol_hash, r->symbol_hash, sizeof r->symbol_hash);
        pool_give(&a->queue);
    }
}

static int frame_open(struct unpacked **ret, struct frame_reader *r, const struct part *part)
{
    const bool is_awaited = r->ahead != NULL && r->ahead->queue.tasks > 0 && part->first == r->next;

    if (part_hole(part) != NULL)
        return tiers_refuse_hole(part_hole(part));
    if (is_awaited)
        (void)pool_take(&r->ahead->queue);
    *ret = get_frame(r, part);
    if (*ret == NULL ? part->next != r->next : part->first == r->next && r->in_row >= AHEAD_AFTER)
        read_ahead(r, part);
    return *ret != NULL ? 0 : frame_make(ret, r, part, true);
}

bool frames_has_records(const struct frame_reader *r, const struct part *part,
                        struct unpacked **ret)
{
    *ret = part->form == PART_FRAME ? get_frame(r, part) : NULL;
    return *ret != NULL && ((const struct indexed_frame *)(*ret)->data)->has_records;
}

int part_index_open(struct part_index *ret, struct frame_reader *r, const struct part *part)
{
    int e = 0;

    *ret = (struct part_index){ .index = part->memory, .is_file = part_has_file(part) };
    if (ret->is_file)
        return index_open(&ret->index, r->dir, part->segment.epoch, part->segment.first);
    if (part->form == PART_FRAME && (e = frame_open(&ret->cached, r, part)) == 0) {
        const struct indexed_frame *f = ret->cached->data;

        ret->frame = f->has_records ? f : NULL;
        ret->index = f->index;
    } else if (part->form == PART_PACKED && !part->is_cut &&
               summary_open(&ret->cached, r->dir, &part->segment, part->digest) == 0) {
        ret->index = ret->cached->data;
    }
    return e == 0 && ret->index == NULL && ret->frame == NULL ? -ENODATA : e;
}

void part_index_close(struct part_index *x)
{
    if (x->is_file)
        index_close(x->index);
    unpacked_put(x->cached);
    *x = (struct part_index){ 0 };
}
