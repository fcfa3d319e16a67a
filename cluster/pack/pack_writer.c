/*
 * pack_writer.c - compresses, encrypts and writes the pieces of a pack, and collects its directory.
 * The pool makes the frames or stripes of one segment side by side. A stripe that was offered is
 * written as it is, and only its frames are worked out from the records.
 */
#include "cluster/pack/pack_writer.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/param.h>
#include <zstd.h>

#include "base/alloc.h"
#include "base/job/pool.h"
#include "cluster/columns/stripe_writer.h"
#include "cluster/log/block_lean.h"
#include "cluster/pack/pack_format.h"

#define LEVEL 1 /* zstd's; level 3 saves only 2 % of the bytes of real ticks */

/* A stripe that is not full has fewer full frames than this. */
#define STRIPE_FRAMES_MAX                                                                          \
    (STRIPE_PAYLOAD_MAX / PACK_FRAME_PAYLOAD_BYTES + STRIPE_RECORDS_MAX / PACK_FRAME_RECORDS_MAX)

/* A task: copies of a frame's records, and what is made of them. For a stripe, each complete frame
 * moves on into the stripe's writer. */
struct draft {
    struct stripe_writer *stripe;
    struct pack_frame frame[STRIPE_FRAMES_MAX];
    unsigned frames; /* those that are complete */
    uint64_t segment_offset;
    size_t records, payload_bytes;
    ZSTD_CCtx *zstd;
    struct buffer piece;
    struct pack_extent extent; /* of the piece: plain_bytes and directory_bytes */
    int failed;
    struct pack_columns columns;
    struct log_record record[PACK_FRAME_RECORDS_MAX];
    alignas(8) uint8_t payloads[PACK_FRAME_PAYLOAD_MAX];
    uint32_t column_bytes[2]; /* they begin a frame, so the shapes follow them at once */
    uint8_t column[PACK_COLUMNS][PACK_FRAME_PLAIN_MAX];
};

/* The stripes that are offered for the last segment. Those that are taken precede its drafts. */
struct offer {
    pack_offer_fn get; /* NULL: there are no more */
    void *arg;
    uint32_t number;       /* of the next one */
    struct stripe *stripe; /* whose records are coming; NULL: none */
    struct buffer piece;
    struct stripe_extent extent;
    struct pack_frame frame[STRIPE_FRAMES_MAX];
    unsigned frames;      /* with the open one */
    size_t payload_bytes; /* of the open one */
};

struct pack_writer {
    struct byte_sink to;
    uint64_t bytes;
    int failed;
    char *error;
    ZSTD_CCtx *zstd;
    struct cipher cipher;
    struct pack_trailer trailer;
    struct buffer piece;

    struct pack_directory directory;
    struct pack_segment *segment;
    struct pack_frame *frame;
    struct pack_section *section;
    struct buffer held; /* the sections, compressed; their extents point here until the end */
    size_t segments_room, frames_room, sections_room;
    struct pack_range range; /* of the frames that were written */

    bool uses_stripes, has_stripes, accepts_offers;
    struct offer offer;
    uint32_t stripe_events_min;
    bool takes_records; /* into the last segment, which all drafts belong to */
    uint64_t next;      /* its next record, and the digest before that */
    uint8_t digest[SHA256_BYTES];
    struct pool_queue queue;
    struct draft *draft[POOL_SLOTS_MAX], *open; /* the one that is being filled, or NULL */
};

/* Keeps the first error. */
static int fail(struct pack_writer *w, int e)
{
    if (e < 0 && w->failed == 0)
        w->failed = pack_error(w->error, e, "cannot write a pack: %s", strerror(-e));
    return w->failed;
}

static int fail_chain(struct pack_writer *w, uint64_t index)
{
    if (w->failed == 0)
        w->failed =
            pack_error(w->error, -EILSEQ,
                       "cannot write a pack: record %" PRIu64 " does not continue it", index);
    return w->failed;
}

static int append_compressed(struct buffer *b, ZSTD_CCtx *zstd, const void *data, size_t bytes)
{
    size_t n = ZSTD_compressBound(bytes);

    if (!ALLOC_GROW(b->data, b->room, b->bytes + n))
        return -ENOMEM;
    n = ZSTD_compressCCtx(zstd, b->data + b->bytes, n, data, bytes, LEVEL);
    if (ZSTD_isError(n))
        return -ENOMEM;
    b->bytes += n;
    return 0;
}

static int compress(struct pack_writer *w, const void *data, size_t bytes)
{
    return w->failed ?: fail(w, append_compressed(&w->piece, w->zstd, data, bytes));
}

/* Encrypts the piece in place, in pages of so many bytes. Each one is followed by its tag. */
static int encrypt_piece(struct pack_writer *w, struct buffer *b, size_t page_bytes)
{
    const size_t pages = howmany(b->bytes, page_bytes);
    int e = 0;

    if (!ALLOC_GROW(b->data, b->room, b->bytes + pages * CIPHER_TAG_BYTES))
        return -ENOMEM;
    for (size_t i = pages; e == 0 && i-- > 0;) {
        const size_t at = i * (page_bytes + CIPHER_TAG_BYTES);
        const size_t bytes = MIN(page_bytes, b->bytes - i * page_bytes);

        memmove(b->data + at, b->data + i * page_bytes, bytes);
        e = cipher_encrypt(&w->cipher, PACK_LABEL, w->bytes + at, b->data + at, bytes);
    }
    b->bytes += pages * CIPHER_TAG_BYTES;
    return e;
}

/* x has the piece's plain_bytes and directory_bytes, and gets the rest. */
static int write_piece(struct pack_writer *w, struct buffer *b, struct pack_extent *x)
{
    if (w->failed < 0)
        return w->failed;
    assert(b->bytes > 0 && x->plain_bytes <= PACK_SECTION_BYTES_MAX);
    if (w->trailer.key.id[0] != '\0' &&
        fail(w, encrypt_piece(w, b, pack_extent_is_stripe(x) ? PACK_PAGE_BYTES : b->bytes)) < 0)
        return w->failed;
    assert(b->bytes <= UINT32_MAX);
    x->offset = w->bytes;
    x->bytes = (uint32_t)b->bytes;
    x->crc = crc32c(0, b->data, b->bytes);
    w->bytes += b->bytes;
    b->bytes = 0;
    return fail(w, w->to.write(w->to.arg, b->data, x->bytes, x->offset));
}

/* These two take the piece, and enter it in the directory. */
static int add_frames(struct pack_writer *w, struct buffer *piece, struct pack_extent x,
                      const struct pack_frame *f, size_t n)
{
    struct pack_segment *s = &w->segment[w->directory.segments - 1];

    assert(w->directory.segments > 0 && (n == 1 || pack_extent_is_stripe(&x)));
    for (size_t i = 0; i < n; i++) {
        assert(f[i].segment_offset % LOG_ALIGN == 0);
        if (!pack_range_join(&w->range, &f[i].range) || !pack_range_join(&s->range, &f[i].range))
            return fail_chain(w, f[i].range.first);
    }
    if (!ALLOC_GROW(w->frame, w->frames_room, w->directory.frames + n))
        return fail(w, -ENOMEM);
    write_piece(w, piece, &x);
    w->has_stripes |= pack_extent_is_stripe(&x);
    for (size_t i = 0; i < n; i++, s->frames++)
        w->frame[w->directory.frames++] = (struct pack_frame){ x, f[i].range, f[i].segment_offset };
    return w->failed;
}

static int add_section(struct pack_writer *w, struct pack_section s, size_t plain_bytes)
{
    const struct byte_sink held = byte_sink_memory(&w->held);
    uint32_t i = 0;

    if (w->failed < 0 || !ALLOC_GROW(w->section, w->sections_room, w->directory.sections + 1))
        return fail(w, -ENOMEM);
    while (i < w->directory.sections &&
           (strcmp(w->section[i].name, s.name) != 0 ||
            (w->section[i].first != s.first && strcmp(s.name, PACK_SECTION_STATE) != 0)))
        i++;
    w->directory.sections += i == w->directory.sections;
    s.extent = (struct pack_extent){ .offset = w->held.bytes,
                                     .bytes = (uint32_t)w->piece.bytes,
                                     .plain_bytes = (uint32_t)plain_bytes };
    w->section[i] = s;
    w->piece.bytes = 0;
    return fail(w, held.write(held.arg, w->piece.data, s.extent.bytes, s.extent.offset));
}

static int write_sections(struct pack_writer *w)
{
    for (uint32_t i = 0; w->failed == 0 && i < w->directory.sections; i++) {
        struct pack_extent *x = &w->section[i].extent;

        assert(x->bytes <= w->piece.room); /* it has been there */
        memcpy(w->piece.data, w->held.data + x->offset, x->bytes);
        w->piece.bytes = x->bytes;
        write_piece(w, &w->piece, x);
    }
    w->held.bytes = 0;
    return w->failed;
}

/* --- building frames and stripes -------------------------------------------------------------- */

static bool frame_is_full(size_t records, size_t payload_bytes)
{
    return payload_bytes >= PACK_FRAME_PAYLOAD_BYTES || records >= PACK_FRAME_RECORDS_MAX;
}

static struct pack_extent extent_of(struct stripe_extent x)
{
    return (struct pack_extent){ .plain_bytes = x.bytes, .directory_bytes = x.directory_bytes };
}

static void make_frame(const struct pack_writer *w, struct draft *d)
{
    struct pack_columns *c = &d->columns;

    static_assert(offsetof(struct draft, column) ==
                      offsetof(struct draft, column_bytes) + sizeof d->column_bytes,
                  "compressed together");
    for (size_t i = 0, at = 0; i < d->records; at += roundup(d->record[i].payload_bytes, 8), i++)
        pack_columns_put(c, w->directory.hash_key, &d->record[i], d->payloads + at);
    for (unsigned i = 0; i < PACK_CONTENT; i++)
        d->column_bytes[i] = (uint32_t)(c->end[i] - c->begin[i]);
    for (unsigned i = 0; d->failed == 0 && i < PACK_COLUMNS; i++) {
        const uint8_t *from = c->begin[i] - (i == PACK_SHAPES ? sizeof d->column_bytes : 0);

        d->failed = append_compressed(&d->piece, d->zstd, from, (size_t)(c->end[i] - from));
        d->extent.plain_bytes += (uint32_t)(c->end[i] - from);
    }
    assert(d->extent.plain_bytes <= PACK_FRAME_PLAIN_MAX);
}

static void make_stripe(struct draft *d)
{
    struct stripe_extent x = { 0 };

    d->failed = stripe_writer_end(d->stripe, &d->piece, &x);
    assert(d->failed < 0 || (x.bytes == d->piece.bytes && x.bytes <= STRIPE_BYTES_MAX));
    d->extent = extent_of(x);
}

static void end_frame(struct draft *d)
{
    const struct pack_range *r = &d->columns.range;

    assert(d->frames < STRIPE_FRAMES_MAX && d->records > 0 && r->last - r->first + 1 == d->records);
    d->frame[d->frames++] = (struct pack_frame){ .range = *r, .segment_offset = d->segment_offset };
    d->records = d->payload_bytes = 0;
}

static void make_piece(void *arg, unsigned slot)
{
    const struct pack_writer *w = arg;
    struct draft *d = w->draft[slot];

    assert((d->frames > 0) != (d->records > 0));
    if (d->frames > 0) {
        make_stripe(d);
    } else {
        make_frame(w, d);
        end_frame(d);
    }
}

static int move_to_stripe(struct pack_writer *w, struct draft *d)
{
    int e = d->stripe == NULL ? stripe_writer_open(&d->stripe) : 0;

    for (size_t i = 0, at = 0; e == 0 && i < d->records; i++) {
        e = stripe_writer_add(d->stripe, &d->record[i], d->payloads + at, w->directory.hash_key);
        pack_range_add(&d->columns.range, &d->record[i], d->payloads + at);
        at += roundup(d->record[i].payload_bytes, 8);
    }
    if (e == 0)
        end_frame(d);
    return fail(w, e);
}

/* Is the open frame all that its segment has, with too few events for a stripe? */
static bool is_tiny(const struct pack_writer *w, const struct draft *d)
{
    struct pack_range r = d->columns.range;

    if (d->segment_offset != LOG_ALIGN)
        return false;
    for (size_t i = 0, at = 0; i < d->records; at += roundup(d->record[i].payload_bytes, 8), i++)
        pack_range_add(&r, &d->record[i], d->payloads + at);
    return r.events < w->stripe_events_min;
}

static int write_draft(struct pack_writer *w, struct draft *d)
{
    return fail(w, d->failed) ?: add_frames(w, &d->piece, d->extent, d->frame, d->frames);
}

static int write_drafts(struct pack_writer *w, unsigned left)
{
    while (w->failed == 0 && w->queue.tasks > left)
        write_draft(w, w->draft[pool_take(&w->queue)]);
    return w->failed;
}

static int open_draft(struct pack_writer *w)
{
    struct draft *d = w->draft[pool_slot(&w->queue)];

    if (d == NULL && (d = w->draft[pool_slot(&w->queue)] = malloc(sizeof *d)) != NULL) {
        memset(d, 0, offsetof(struct draft, record));
        d->zstd = ZSTD_createCCtx();
        for (unsigned i = 0; i < PACK_COLUMNS; i++)
            d->columns.begin[i] = d->column[i];
    }
    if (d == NULL || d->zstd == NULL)
        return fail(w, -ENOMEM);
    assert(d->piece.bytes == 0);
    assert(d->records == 0 && d->payload_bytes == 0);
    d->frames = 0;
    d->extent = (struct pack_extent){ 0 };
    w->open = d;
    return 0;
}

/* Moves the chain and the segment's end past the record. */
static void pass_record(struct pack_writer *w, const struct log_record *r, struct pack_range *frame)
{
    w->segment[w->directory.segments - 1].end_offset += record_bytes(r->payload_bytes);
    w->next++;
    pack_extend_chain(w->digest, r);
    memcpy(frame->after, w->digest, SHA256_BYTES);
}

static int draft_record(struct pack_writer *w, const struct log_record *r, const void *payload)
{
    struct draft *d;

    if (w->open == NULL && open_draft(w) < 0)
        return w->failed;
    d = w->open;
    if (d->records == 0) {
        d->segment_offset = w->segment[w->directory.segments - 1].end_offset;
        pack_columns_reset(&d->columns, w->next, w->digest);
    }
    assert(!frame_is_full(d->records, d->payload_bytes));
    d->record[d->records++] = *r;
    if (r->payload_bytes > 0)
        memcpy(d->payloads + d->payload_bytes, payload, r->payload_bytes);
    d->payload_bytes += roundup(r->payload_bytes, 8);
    pass_record(w, r, &d->columns.range);
    if (!frame_is_full(d->records, d->payload_bytes))
        return 0;
    if (w->uses_stripes && (move_to_stripe(w, d) < 0 || !stripe_writer_is_full(d->stripe)))
        return w->failed;
    w->open = NULL;
    pool_give(&w->queue);
    return write_drafts(w, w->queue.slots - 1);
}

/* --- taking offered stripes ------------------------------------------------------------------- */

static bool is_wanted(const struct pack_writer *w, const struct stripe *s)
{
    uint64_t payload_bytes = 0;

    for (uint32_t i = 0; i + 1 < s->records; i++)
        payload_bytes += s->record[i].payload_bytes;
    /* The last condition keeps its frames within STRIPE_FRAMES_MAX. */
    return s->first == w->next && (w->offer.number > 0 || s->events >= w->stripe_events_min) &&
           !stripe_is_full(s->records - 1, 0, payload_bytes);
}

static void end_offered(struct offer *o)
{
    stripe_close(o->stripe);
    o->stripe = NULL;
    o->frames = 0;
    o->piece.bytes = 0;
}

/* Gets the stripe that begins with the next record, or ends the offer. */
static void begin_offered(struct pack_writer *w)
{
    struct offer *o = &w->offer;
    const int e = o->get(o->arg, o->number, &o->piece, &o->extent);
    const struct byte_source from = byte_source_memory(o->piece.data, o->piece.bytes, "a stripe");

    assert(w->open == NULL && w->queue.tasks == 0 && (e < 0 || o->piece.bytes == o->extent.bytes));
    if (e < 0 || stripe_open(&o->stripe, &from, o->extent) < 0 || !is_wanted(w, o->stripe)) {
        end_offered(o);
        o->get = NULL;
    }
    o->number++;
}

/* A stripe that was built without the hash key has not kept a block whole whose descriptors do not
 * follow from its events. Such a block would not come back. */
static bool offered_fits(const struct pack_writer *w, const struct log_record *r,
                         const void *payload)
{
    const struct stripe_record *has = &w->offer.stripe->record[r->index - w->offer.stripe->first];
    struct block_view v;

    return has->term == r->term && has->time_ns == r->time_ns && has->type == r->type &&
           has->payload_bytes == r->payload_bytes &&
           (has->is_whole ||
            (block_view(&v, payload, r->payload_bytes) == 0 && has->events == v.header->events &&
             block_is_described(w->directory.hash_key, &v)));
}

static int take_record(struct pack_writer *w, const struct log_record *r, const void *payload)
{
    struct offer *o = &w->offer;
    struct pack_frame *f = &o->frame[MAX(o->frames, 1) - 1];

    if (!offered_fits(w, r, payload))
        return fail_chain(w, r->index);
    if (o->frames == 0 || frame_is_full(r->index - f->range.first, o->payload_bytes)) {
        assert(o->frames < STRIPE_FRAMES_MAX);
        f = &o->frame[o->frames++];
        f->range = pack_range_empty(w->next, w->digest);
        f->segment_offset = w->segment[w->directory.segments - 1].end_offset;
        o->payload_bytes = 0;
    }
    o->payload_bytes += roundup(r->payload_bytes, 8);
    pack_range_add(&f->range, r, payload);
    pass_record(w, r, &f->range);
    if (w->next < o->stripe->first + o->stripe->records)
        return 0;
    add_frames(w, &o->piece, extent_of(o->extent), o->frame, o->frames);
    end_offered(o);
    return w->failed;
}

/* --- segments and sections -------------------------------------------------------------------- */

/* It makes the last piece itself, so a small segment wakes no thread. */
static int end_segment(struct pack_writer *w)
{
    struct draft *last = w->open;

    if (w->failed < 0 || !w->takes_records)
        return w->failed;
    if (w->offer.stripe != NULL) /* it has records beyond the segment */
        return fail_chain(w, w->next);
    w->offer.get = NULL;
    w->takes_records = false;
    w->open = NULL;
    if (last != NULL && last->records > 0 && w->uses_stripes && !is_tiny(w, last))
        move_to_stripe(w, last);
    if (last != NULL && w->failed == 0)
        make_piece(w, pool_slot(&w->queue));
    if (write_drafts(w, 0) == 0 && last != NULL)
        write_draft(w, last);
    return fail(w, w->segment[w->directory.segments - 1].frames > 0 ? 0 : -ENODATA);
}

static int add_segment(struct pack_writer *w, struct pack_segment s)
{
    if (end_segment(w) < 0 || !ALLOC_GROW(w->segment, w->segments_room, w->directory.segments + 1))
        return fail(w, -ENOMEM);
    assert(w->queue.tasks == 0 && w->open == NULL);
    s.range = (struct pack_range){ 0 };
    s.frame = w->directory.frames;
    s.frames = 0;
    w->segment[w->directory.segments++] = s;
    return 0;
}

int pack_writer_open(struct pack_writer **ret, const struct byte_sink *to,
                     const uint8_t hash_key[HASH_KEY_BYTES], struct keyring *ring,
                     char error[PACK_ERROR_BYTES])
{
    struct pack_writer *w = calloc(1, sizeof *w);
    int e;

    if (w == NULL)
        return pack_error(error, -ENOMEM, "there is no memory to write a pack");
    w->to = *to;
    w->error = error;
    memcpy(w->directory.hash_key, hash_key, HASH_KEY_BYTES);
    pack_queue_init(&w->queue, false, make_piece, w);
    w->zstd = ZSTD_createCCtx();
    e = fail(w, w->zstd != NULL ? 0 : -ENOMEM);
    if (e == 0 && ring != NULL)
        e = cipher_create(&w->cipher, ring, &w->trailer.key, error);
    if (e < 0)
        pack_writer_close(w);
    else
        *ret = w;
    return e;
}

void pack_writer_close(struct pack_writer *w)
{
    if (w == NULL)
        return;
    pool_cancel(&w->queue);
    for (unsigned i = 0; i < w->queue.slots && w->draft[i] != NULL; i++) {
        stripe_writer_close(w->draft[i]->stripe);
        ZSTD_freeCCtx(w->draft[i]->zstd);
        free(w->draft[i]->piece.data);
        free(w->draft[i]);
    }
    stripe_close(w->offer.stripe);
    buffer_fini(&w->offer.piece);
    cipher_fini(&w->cipher);
    ZSTD_freeCCtx(w->zstd);
    free(w->piece.data);
    free(w->held.data);
    free(w->segment);
    free(w->frame);
    free(w->section);
    free(w);
}

void pack_writer_use_stripes(struct pack_writer *w, uint32_t events_min)
{
    assert(w->directory.segments == 0);
    w->uses_stripes = true;
    w->stripe_events_min = events_min;
    pack_queue_init(&w->queue, true, make_piece, w);
}

void pack_writer_accept_offers(struct pack_writer *w) { w->accepts_offers = true; }

int pack_writer_segment(struct pack_writer *w, const struct segment_header *h)
{
    assert(h->first > h->previous_first && w->trailer.magic == 0);
    if (add_segment(w, (struct pack_segment){ .epoch = h->epoch,
                                              .previous_first = h->previous_first,
                                              .segment_bytes = h->segment_bytes,
                                              .end_offset = LOG_ALIGN }) < 0)
        return w->failed;
    w->next = h->first;
    memcpy(w->digest, h->before, SHA256_BYTES);
    w->takes_records = true;
    return 0;
}

void pack_writer_offer(struct pack_writer *w, pack_offer_fn get, void *arg)
{
    assert(w->takes_records && w->segment[w->directory.segments - 1].end_offset == LOG_ALIGN);
    w->offer.get = w->uses_stripes && w->accepts_offers ? get : NULL;
    w->offer.arg = arg;
    w->offer.number = 0;
}

int pack_writer_record(struct pack_writer *w, const struct log_record *r, const void *payload)
{
    if (w->failed < 0 || r->index != w->next)
        return fail_chain(w, r->index);
    assert(w->takes_records && r->payload_bytes <= LOG_RECORD_BYTES_MAX);
    if (w->offer.get != NULL && w->offer.stripe == NULL)
        begin_offered(w);
    return w->offer.stripe != NULL ? take_record(w, r, payload) : draft_record(w, r, payload);
}

int pack_writer_section(struct pack_writer *w, uint64_t first, const char *name, const void *data,
                        size_t bytes)
{
    struct pack_section s = { .first = first };

    assert(strlen(name) < sizeof s.name);
    memcpy(s.name, name, strlen(name));
    if (bytes > PACK_SECTION_BYTES_MAX)
        return fail(w, -EFBIG);
    compress(w, data, bytes);
    return add_section(w, s, bytes);
}

static int copy_piece(struct pack_writer *w, const struct pack *p, const struct byte_source *from,
                      const struct pack_extent *x)
{
    if (w->failed == 0)
        w->failed = pack_read_piece(p, from, x, &w->piece, w->error);
    return w->failed;
}

int pack_writer_copy(struct pack_writer *w, const struct pack *p, const struct byte_source *from,
                     const struct pack_segment *s)
{
    assert(s >= p->segment && s < p->segment + p->segments);
    if (memcmp(p->hash_key, w->directory.hash_key, HASH_KEY_BYTES) != 0 && w->failed == 0)
        w->failed =
            pack_error(w->error, -EILSEQ, "the pack %s belongs to another cluster", from->name);
    add_segment(w, *s);
    for (const struct pack_frame *f = &p->frame[s->frame], *end = f + s->frames, *next; f < end;
         f = next) {
        next = pack_next_piece(p, f);
        if (copy_piece(w, p, from, &f->extent) == 0)
            add_frames(w, &w->piece, f->extent, f, (size_t)(next - f));
    }
    for (const struct pack_section *x = p->section; x < p->section + p->sections; x++)
        if (x->first == s->range.first && copy_piece(w, p, from, &x->extent) == 0)
            add_section(w, *x, x->extent.plain_bytes);
    return w->failed;
}

/* Cuts a frame's range down to the part. A frame that is cut gives up events of *excess. */
static void clip(struct pack_range *r, const struct pack_range *part, uint64_t *excess)
{
    const uint64_t less =
        r->first < part->first || r->last > part->last ? MIN(*excess, r->events) : 0;

    r->events -= less;
    *excess -= less;
    if (r->first < part->first) {
        r->first = part->first;
        r->first_time_ns = MAX(r->first_time_ns, part->first_time_ns);
        memcpy(r->before, part->before, SHA256_BYTES);
    }
    if (r->last > part->last) {
        r->last = part->last;
        r->last_time_ns = MIN(r->last_time_ns, part->last_time_ns);
        memcpy(r->after, part->after, SHA256_BYTES);
    }
}

int pack_writer_outline(struct pack_writer *w, const struct pack *p, const struct byte_source *from,
                        const struct pack_range *part)
{
    const struct pack_frame *first = pack_frame_of(p, part->first);
    const struct pack_frame *last = pack_frame_of(p, part->last);
    uint64_t excess = 0;

    assert(first != NULL && last != NULL && first <= last && w->directory.segments == 0);
    for (const struct pack_frame *f = first; f <= last; f++)
        excess += f->range.events;
    excess -= MIN(excess, part->events);
    for (const struct pack_frame *f = first; f <= last; f++) {
        struct pack_frame empty = *f;

        if (f == first || f->segment_offset == LOG_ALIGN) {
            add_segment(w, *pack_segment_of(p, f->range.first));
            empty.segment_offset = LOG_ALIGN;
        }
        clip(&empty.range, part, &excess);
        if (compress(w, "", 0) == 0)
            add_frames(w, &w->piece, (struct pack_extent){ 0 }, &empty, 1);
    }
    for (const struct pack_section *x = p->section; x < p->section + p->sections; x++) {
        const struct pack_segment *s = pack_segment_of(p, x->first);

        if (s == NULL || s->range.first < part->first || s->range.last > part->last)
            continue;
        if (copy_piece(w, p, from, &x->extent) == 0)
            add_section(w, *x, x->extent.plain_bytes);
    }
    return w->failed;
}

uint64_t pack_writer_bytes(struct pack_writer *w)
{
    write_drafts(w, 0);
    return w->bytes + w->held.bytes;
}

static int write_directory(struct pack_writer *w)
{
    const struct pack_directory *d = &w->directory;
    size_t segments = d->segments * sizeof *w->segment, frames = d->frames * sizeof *w->frame;
    size_t sections = d->sections * sizeof *w->section;
    size_t bytes = sizeof *d + segments + frames + sections;
    uint8_t *plain, *at;

    if (d->segments == 0 || bytes > PACK_DIRECTORY_BYTES_MAX)
        return fail(w, d->segments == 0 ? -ENODATA : -EFBIG);
    plain = malloc(bytes);
    if (plain == NULL)
        return fail(w, -ENOMEM);
    at = mempcpy(plain, d, sizeof *d);
    at = mempcpy(at, w->segment, segments);
    at = mempcpy(at, w->frame, frames);
    if (sections > 0)
        memcpy(at, w->section, sections);
    compress(w, plain, bytes);
    free(plain);
    w->trailer.directory.plain_bytes = (uint32_t)bytes;
    return write_piece(w, &w->piece, &w->trailer.directory);
}

int pack_writer_finish(struct pack_writer *w, struct pack_range *ret)
{
    struct pack_trailer *t = &w->trailer;

    assert(t->magic == 0);
    if (end_segment(w) < 0 || write_sections(w) < 0 || write_directory(w) < 0)
        return w->failed;
    t->version = w->has_stripes ? PACK_VERSION_STRIPES : PACK_VERSION;
    t->crc = crc32c(0, t, offsetof(struct pack_trailer, crc));
    t->magic = PACK_MAGIC;
    if (fail(w, w->to.write(w->to.arg, t, sizeof *t, w->bytes)) < 0)
        return w->failed;
    w->bytes += sizeof *t;
    if (ret != NULL)
        *ret = w->range;
    return 0;
}
