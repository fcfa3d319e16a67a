/*
 * pack.c - opens a pack, checks its directory, and reads its frames and sections.
 */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/param.h>
#include <zstd.h>

#include "base/alloc.h"
#include "base/job/pool.h"
#include "cluster/log/segment.h"
#include "cluster/pack/pack_format.h"

struct unpacker {
    ZSTD_DCtx *zstd;
    struct buffer stored;
    struct pack_loaded loaded;
    struct pack_record record[PACK_FRAME_RECORDS_MAX];
    alignas(8) uint8_t payloads[PACK_FRAME_PAYLOAD_MAX];
    uint8_t plain[PACK_FRAME_PLAIN_MAX];
};

int pack_error(char *error, int e, const char *format, ...)
{
    va_list args;

    assert(e < 0);
    va_start(args, format);
    vsnprintf(error, PACK_ERROR_BYTES, format, args);
    va_end(args);
    return e;
}

static int unreadable(const struct byte_source *from, int e, char *error)
{
    if (e == -EILSEQ)
        return pack_error(error, e, "the pack %s is truncated", from->name);
    return pack_error(error, e, "cannot read the pack %s: %s", from->name, strerror(-e));
}

static int altered(const struct byte_source *from, const struct pack_extent *x, const char *why,
                   char *error)
{
    return pack_error(error, -EILSEQ, "the pack %s is damaged or altered at byte %" PRIu64 ": %s",
                      from->name, x->offset, why);
}

int pack_read_piece(const struct pack *p, const struct byte_source *from,
                    const struct pack_extent *x, struct buffer *b, char *error)
{
    int e = ALLOC_GROW(b->data, b->room, x->bytes) ? 0 : -ENOMEM;

    assert(x->bytes > 0 && x->offset + x->bytes <= p->bytes);
    if (e == 0)
        e = byte_source_read(from, b->data, x->bytes, x->offset);
    if (e < 0)
        return unreadable(from, e, error);
    if (crc32c(0, b->data, x->bytes) != x->crc)
        return altered(from, x, "the checksum does not match", error);
    b->bytes = x->bytes;
    if (p->key_id[0] == '\0')
        return 0;
    assert(b->bytes > CIPHER_TAG_BYTES);
    if (pack_extent_is_stripe(x)) {
        b->bytes = x->plain_bytes;
        e = pack_decrypt_pages(p, (struct pack_span){ x->offset, x->bytes }, b->data);
    } else {
        b->bytes -= CIPHER_TAG_BYTES;
        e = cipher_decrypt(&p->private->cipher, PACK_LABEL, x->offset, b->data, b->bytes);
    }
    if (e == -EILSEQ)
        return altered(from, x, "the encrypted bytes are not authentic", error);
    return e < 0 ? unreadable(from, e, error) : 0;
}

static int read_whole(const struct pack *p, const struct byte_source *from,
                      const struct pack_extent *x, void **ret, char *error)
{
    struct buffer b = { 0 };
    void *plain = NULL;
    int e = pack_read_piece(p, from, x, &b, error);

    if (e == 0 && ZSTD_getFrameContentSize(b.data, b.bytes) != x->plain_bytes)
        e = altered(from, x, "the length does not match", error);
    if (e == 0 && (plain = malloc(MAX(x->plain_bytes, 1))) == NULL)
        e = unreadable(from, -ENOMEM, error);
    if (e == 0 && ZSTD_decompress(plain, x->plain_bytes, b.data, b.bytes) != x->plain_bytes)
        e = altered(from, x, "the bytes cannot be decompressed", error);
    free(b.data);
    if (e < 0)
        free(plain);
    else
        *ret = plain;
    return e;
}

/* --- the directory ---------------------------------------------------------------------------- */

bool pack_range_join(struct pack_range *r, const struct pack_range *next)
{
    assert(next->first > 0 && next->last >= next->first);
    if (r->first == 0) {
        *r = *next;
        return true;
    }
    if (next->first != r->last + 1 || memcmp(next->before, r->after, SHA256_BYTES) != 0)
        return false;
    r->last = next->last;
    r->last_term = next->last_term;
    r->last_time_ns = next->last_time_ns;
    r->events += next->events;
    r->event_ns_min = MIN(r->event_ns_min, next->event_ns_min);
    r->event_ns_max = MAX(r->event_ns_max, next->event_ns_max);
    memcpy(r->after, next->after, SHA256_BYTES);
    return true;
}

static bool extent_is_good(const struct pack *p, const struct pack_extent *x, uint32_t plain_max)
{
    return !pack_extent_is_stripe(x) && x->bytes > (p->key_id[0] != '\0' ? CIPHER_TAG_BYTES : 0) &&
           x->plain_bytes <= plain_max && x->bytes <= ZSTD_COMPRESSBOUND(x->plain_bytes) + 1024;
}

static bool frame_extent_is_good(const struct pack *p, const struct pack_extent *x)
{
    const uint64_t tags =
        p->key_id[0] != '\0' ? howmany((uint64_t)x->plain_bytes, PACK_PAGE_BYTES) : 0;

    if (!pack_extent_is_stripe(x))
        return extent_is_good(p, x, PACK_FRAME_PLAIN_MAX);
    return x->directory_bytes <= x->plain_bytes && x->plain_bytes <= STRIPE_BYTES_MAX &&
           x->bytes == x->plain_bytes + tags * CIPHER_TAG_BYTES;
}

static bool segment_is_good(const struct pack *p, const struct pack_segment *s)
{
    struct pack_range all = { 0 };

    if (s->frames == 0 || s->frames > p->frames - s->frame ||
        p->frame[s->frame].segment_offset != LOG_ALIGN)
        return false;
    for (const struct pack_frame *f = &p->frame[s->frame]; f < &p->frame[s->frame + s->frames]; f++)
        if (!frame_extent_is_good(p, &f->extent) || f->range.first == 0 ||
            f->range.last < f->range.first || f->range.last == UINT64_MAX ||
            f->range.last - f->range.first >= PACK_FRAME_RECORDS_MAX ||
            f->segment_offset % LOG_ALIGN != 0 || f->segment_offset >= s->end_offset ||
            !pack_range_join(&all, &f->range))
            return false;
    return memcmp(&all, &s->range, sizeof all) == 0 && s->previous_first < all.first &&
           s->segment_bytes >= SEGMENT_BYTES_MIN && s->segment_bytes <= SEGMENT_BYTES_MAX &&
           s->segment_bytes % LOG_ALIGN == 0 && s->end_offset <= s->segment_bytes;
}

const struct pack_frame *pack_next_piece(const struct pack *p, const struct pack_frame *f)
{
    const struct pack_segment *s = pack_segment_of(p, f->range.first);
    const struct pack_frame *next = f + 1;

    assert(s != NULL);
    while (pack_extent_is_stripe(&f->extent) && next < p->frame + s->frame + s->frames &&
           memcmp(&next->extent, &f->extent, sizeof f->extent) == 0)
        next++;
    return next;
}

/* Do the pieces fill the file? Then no byte is without a check. */
static bool pieces_are_good(struct pack *p)
{
    uint64_t offset = 0;

    for (const struct pack_frame *f = p->frame; f < p->frame + p->frames;
         f = pack_next_piece(p, f)) {
        if (f->extent.offset != offset)
            return false;
        offset += f->extent.bytes;
        p->stripes += pack_extent_is_stripe(&f->extent);
    }
    p->sections_offset = offset;
    for (const struct pack_section *s = p->section; s < p->section + p->sections; s++) {
        if (s->extent.offset != offset || !extent_is_good(p, &s->extent, PACK_SECTION_BYTES_MAX) ||
            s->name[PACK_NAME_BYTES - 1] != '\0')
            return false;
        offset += s->extent.bytes;
    }
    return offset == p->directory_offset;
}

/* Fills in the pack, and checks all that readers rely on. */
static bool take_directory(struct pack *p, uint64_t bytes)
{
    const struct pack_directory *d = p->private->directory;
    uint32_t frames = 0;

    if (bytes < sizeof *d || d->segments == 0 ||
        bytes != sizeof *d + d->segments * sizeof *p->segment + d->frames * sizeof *p->frame +
                     d->sections * sizeof *p->section)
        return false;
    memcpy(p->hash_key, d->hash_key, sizeof p->hash_key);
    p->segments = d->segments;
    p->frames = d->frames;
    p->sections = d->sections;
    p->segment = (const void *)(d + 1);
    p->frame = (const void *)(p->segment + p->segments);
    p->section = (const void *)(p->frame + p->frames);
    for (uint32_t i = 0; i < p->segments; frames += p->segment[i++].frames)
        if (p->segment[i].frame != frames || !segment_is_good(p, &p->segment[i]) ||
            !pack_range_join(&p->range, &p->segment[i].range))
            return false;
    return frames == p->frames && pieces_are_good(p);
}

/* Returns false if there is no memory. */
static bool list_stripes(struct pack *p)
{
    struct pack_stripe *g = calloc(p->stripes, sizeof *g);

    assert(p->stripes > 0);
    p->stripe = p->private->stripes = g;
    for (const struct pack_frame *f = p->frame, *next; g != NULL && f < p->frame + p->frames;
         f = next) {
        next = pack_next_piece(p, f);
        if (!pack_extent_is_stripe(&f->extent))
            continue;
        g->extent = (struct stripe_extent){ f->extent.plain_bytes, f->extent.directory_bytes };
        g->stored = f->extent;
        g->frame = (uint32_t)(f - p->frame);
        for (; f < next; f++, g->frames++)
            (void)pack_range_join(&g->range, &f->range);
        g++;
    }
    return p->stripe != NULL;
}

static int read_trailer(const struct byte_source *from, struct pack_trailer *t, char *error)
{
    int e = from->bytes >= sizeof *t ? byte_source_read(from, t, sizeof *t, from->bytes - sizeof *t)
                                     : -EILSEQ;

    if (e < 0)
        return unreadable(from, e, error);
    if (t->magic != PACK_MAGIC)
        return pack_error(error, -EILSEQ, "%s is truncated, or is no pack", from->name);
    if (t->crc != crc32c(0, t, offsetof(struct pack_trailer, crc)))
        return pack_error(error, -EILSEQ, "the pack %s is damaged or altered at its end",
                          from->name);
    if (t->version != PACK_VERSION && t->version != PACK_VERSION_STRIPES)
        return pack_error(error, -EPROTONOSUPPORT,
                          "the pack %s has version %" PRIu32 ", which this build cannot read",
                          from->name, t->version);
    if (t->directory.offset > from->bytes ||
        t->directory.offset + t->directory.bytes + sizeof *t != from->bytes)
        return pack_error(error, -EILSEQ, "the pack %s is not as long as it was written",
                          from->name);
    return 0;
}

int pack_read_key(const struct byte_source *from, struct cipher_key *ret,
                  char error[PACK_ERROR_BYTES])
{
    struct pack_trailer t = { 0 };
    const int e = read_trailer(from, &t, error);

    if (e == 0)
        *ret = t.key;
    return e;
}

int pack_open(struct pack **ret, const struct byte_source *from, struct keyring *ring,
              char error[PACK_ERROR_BYTES])
{
    static _Atomic uint64_t serials;
    struct pack_trailer t = { 0 };
    struct pack *p;
    int e = read_trailer(from, &t, error);

    if (e < 0)
        return e;
    p = calloc(1, sizeof *p + sizeof *p->private);
    if (p == NULL)
        return unreadable(from, -ENOMEM, error);
    p->private = (struct pack_private *)(p + 1);
    p->private->serial = ++serials;
    p->bytes = from->bytes;
    p->directory_offset = t.directory.offset;
    if (t.key.id[0] != '\0') {
        e = cipher_init(&p->private->cipher, ring, &t.key, from->name, error);
        memcpy(p->key_id, t.key.id, sizeof p->key_id);
    }
    if (e == 0 && !extent_is_good(p, &t.directory, PACK_DIRECTORY_BYTES_MAX))
        e = altered(from, &t.directory, "the directory has an impossible size", error);
    if (e == 0)
        e = read_whole(p, from, &t.directory, &p->private->directory, error);
    if (e == 0 && (!take_directory(p, t.directory.plain_bytes) ||
                   (p->stripes > 0) != (t.version == PACK_VERSION_STRIPES)))
        e = altered(from, &t.directory, "the directory contradicts itself", error);
    if (e == 0 && p->stripes > 0 && !list_stripes(p))
        e = unreadable(from, -ENOMEM, error);
    if (e < 0)
        pack_close(p);
    else
        *ret = p;
    return e;
}

void pack_close(struct pack *p)
{
    if (p == NULL)
        return;
    cipher_fini(&p->private->cipher);
    free(p->private->directory);
    free(p->private->stripes);
    free(p);
}

static int compare_range(uint64_t index, const struct pack_range *r)
{
    return (index > r->last) - (index < r->first);
}

static int compare_segment(const void *index, const void *segment)
{
    return compare_range(*(const uint64_t *)index, &((const struct pack_segment *)segment)->range);
}

static int compare_frame(const void *index, const void *frame)
{
    return compare_range(*(const uint64_t *)index, &((const struct pack_frame *)frame)->range);
}

static int compare_stripe(const void *index, const void *stripe)
{
    return compare_range(*(const uint64_t *)index, &((const struct pack_stripe *)stripe)->range);
}

const struct pack_segment *pack_segment_of(const struct pack *p, uint64_t index)
{
    return bsearch(&index, p->segment, p->segments, sizeof *p->segment, compare_segment);
}

const struct pack_frame *pack_frame_of(const struct pack *p, uint64_t index)
{
    return bsearch(&index, p->frame, p->frames, sizeof *p->frame, compare_frame);
}

const struct pack_stripe *pack_stripe_of(const struct pack *p, uint64_t index)
{
    if (p->stripes == 0)
        return NULL;
    return bsearch(&index, p->stripe, p->stripes, sizeof *p->stripe, compare_stripe);
}

const struct pack_section *pack_section_of(const struct pack *p, uint64_t first, const char *name)
{
    for (uint32_t i = 0; i < p->sections; i++)
        if (p->section[i].first == first && strcmp(p->section[i].name, name) == 0)
            return &p->section[i];
    return NULL;
}

/* --- sections and frames ---------------------------------------------------------------------- */

int pack_read_section(const struct pack *p, const struct byte_source *from,
                      const struct pack_section *s, void **ret, char error[PACK_ERROR_BYTES])
{
    assert(s >= p->section && s < p->section + p->sections);
    return read_whole(p, from, &s->extent, ret, error);
}

int unpacker_open(struct unpacker **ret)
{
    struct unpacker *u = malloc(sizeof *u);

    if (u == NULL || (u->zstd = ZSTD_createDCtx()) == NULL) {
        free(u);
        return -ENOMEM;
    }
    u->stored = (struct buffer){ 0 };
    u->loaded = (struct pack_loaded){ 0 };
    *ret = u;
    return 0;
}

void unpacker_close(struct unpacker *u)
{
    if (u == NULL)
        return;
    ZSTD_freeDCtx(u->zstd);
    pack_loaded_fini(&u->loaded);
    free(u->stored.data);
    free(u);
}

bool unpacker_has_stripe(const struct unpacker *u, const struct pack *p, const struct pack_frame *f)
{
    return pack_loaded_has(&u->loaded, p, f);
}

size_t unpacker_stripe_bytes(const struct unpacker *u)
{
    const struct pack_loaded *l = &u->loaded;

    return l->stored.room + (l->reader != NULL ? stripe_reader_bytes(l->reader) : 0) +
           (l->stripe != NULL ? l->stripe->memory_bytes : 0);
}

void unpacker_swap_stripes(struct unpacker *a, struct unpacker *b)
{
    const struct pack_loaded of_a = a->loaded;

    a->loaded = b->loaded;
    b->loaded = of_a;
}

void unpacker_free_stripe(struct unpacker *u) { pack_loaded_fini(&u->loaded); }

static struct buffer *buffer_for(const struct pack_frame *f, struct unpacker *u)
{
    return pack_extent_is_stripe(&f->extent) ? &u->loaded.stored : &u->stored;
}

/* Decompresses the piece of f from buffer_for(). Returns 0, -EILSEQ or -ENOMEM. */
static int decompress(const struct pack *p, const struct pack_frame *f, struct unpacker *u)
{
    size_t bytes;

    if (pack_extent_is_stripe(&f->extent))
        return pack_loaded_take(&u->loaded, p, pack_stripe_of(p, f->range.first));
    bytes =
        ZSTD_decompressDCtx(u->zstd, u->plain, sizeof u->plain, u->stored.data, u->stored.bytes);
    return bytes == f->extent.plain_bytes ? 0 : -EILSEQ;
}

static int not_decompressed(const struct byte_source *from, const struct pack_frame *f, int e,
                            char *error)
{
    return e == -EILSEQ ? altered(from, &f->extent, "the bytes cannot be decompressed", error)
                        : unreadable(from, e, error);
}

/* Makes the records of f, whose piece is decompressed. Are they the right ones? */
static bool rebuild(const struct pack *p, const struct pack_frame *f, const uint8_t *hash_key,
                    struct unpacker *u)
{
    const struct pack_segment *s = pack_segment_of(p, f->range.first);
    const struct pack_record *last = &u->record[f->range.last - f->range.first];
    const bool is_rebuilt = pack_extent_is_stripe(&f->extent)
                                ? pack_loaded_get(&u->loaded, f, hash_key, u->payloads, u->record)
                                : pack_columns_get(f, hash_key, u->plain, u->payloads, u->record);

    assert(s != NULL && f >= p->frame && f < p->frame + p->frames);
    return is_rebuilt && last->segment_offset + record_bytes(last->record.payload_bytes) ==
                             (f->range.last == s->range.last ? s->end_offset : f[1].segment_offset);
}

static int not_rebuilt(const struct byte_source *from, const struct pack_frame *f, char *error)
{
    return altered(from, &f->extent, "the records do not fit the hash chain", error);
}

static int read_frame(const struct pack *p, const struct byte_source *from,
                      const struct pack_frame *f, const uint8_t *hash_key, struct unpacker *u,
                      const struct pack_record **ret, char *error)
{
    if (!unpacker_has_stripe(u, p, f)) {
        int e = pack_read_piece(p, from, &f->extent, buffer_for(f, u), error);

        if (e < 0)
            return e;
        if ((e = decompress(p, f, u)) < 0)
            return not_decompressed(from, f, e, error);
    }
    if (!rebuild(p, f, hash_key, u)) {
        pack_loaded_forget(&u->loaded); /* so that another try reads it again */
        return not_rebuilt(from, f, error);
    }
    *ret = u->record;
    return 0;
}

int pack_read_frame(const struct pack *p, const struct byte_source *from,
                    const struct pack_frame *f, struct unpacker *u, const struct pack_record **ret,
                    char error[PACK_ERROR_BYTES])
{
    return read_frame(p, from, f, p->hash_key, u, ret, error);
}

int pack_skim_frame(const struct pack *p, const struct byte_source *from,
                    const struct pack_frame *f, struct unpacker *u, const struct pack_record **ret,
                    char error[PACK_ERROR_BYTES])
{
    return read_frame(p, from, f, NULL, u, ret, error);
}

int pack_verify(const struct pack *p, const struct byte_source *from, char error[PACK_ERROR_BYTES])
{
    return pack_verify_with(p, from, NULL, error);
}

/* A task checks the frames of one piece. An unpacker has room for the records of only one frame. So
 * with a visitor, the task checks only the first one, and the owner checks the others. */
struct checking {
    const struct pack *pack;
    const struct pack_visitor *visitor;
    struct pool_queue queue;
    struct check {
        struct unpacker *unpacker;
        const struct pack_frame *frame, *end;
        int failed; /* of decompress() */
        bool is_right;
    } slot[POOL_SLOTS_MAX];
};

static void check_piece(void *arg, unsigned slot)
{
    struct checking *c = arg;
    struct check *k = &c->slot[slot];
    const struct pack_frame *end = c->visitor != NULL ? k->frame + 1 : k->end;

    k->failed = decompress(c->pack, k->frame, k->unpacker);
    k->is_right = k->failed == 0;
    for (const struct pack_frame *f = k->frame; k->is_right && f < end; f++)
        k->is_right = rebuild(c->pack, f, c->pack->hash_key, k->unpacker);
}

/* Moves *next to the next piece. */
static int give_piece(struct checking *c, const struct byte_source *from,
                      const struct pack_frame **next, char *error)
{
    struct check *k = &c->slot[pool_slot(&c->queue)];
    int e;

    if (k->unpacker == NULL && unpacker_open(&k->unpacker) < 0)
        return unreadable(from, -ENOMEM, error);
    k->frame = *next;
    k->end = *next = pack_next_piece(c->pack, k->frame);
    e = pack_read_piece(c->pack, from, &k->frame->extent, buffer_for(k->frame, k->unpacker), error);
    if (e == 0)
        pool_give(&c->queue);
    return e;
}

static int take_piece(struct checking *c, const struct byte_source *from, char *error)
{
    const struct check *k = &c->slot[pool_take(&c->queue)];
    const struct pack_visitor *v = c->visitor;

    if (k->failed < 0)
        return not_decompressed(from, k->frame, k->failed, error);
    if (!k->is_right)
        return not_rebuilt(from, k->frame, error);
    for (const struct pack_frame *f = k->frame; v != NULL && f < k->end; f++) {
        if (f > k->frame && !rebuild(c->pack, f, c->pack->hash_key, k->unpacker))
            return not_rebuilt(from, f, error);
        for (uint64_t i = 0; i <= f->range.last - f->range.first; i++)
            v->each(v->arg, &k->unpacker->record[i]);
    }
    return 0;
}

void pack_queue_init(struct pool_queue *q, bool has_stripes, void (*run)(void *, unsigned),
                     void *arg)
{
    pool_queue_init(q, POOL_SLOTS_MAX, run, arg);
    if (has_stripes)
        pool_queue_init(q, MIN(howmany(q->slots, 2), PACK_STRIPE_SLOTS_MAX), run, arg);
}

int pack_verify_with(const struct pack *p, const struct byte_source *from,
                     const struct pack_visitor *v, char error[PACK_ERROR_BYTES])
{
    const struct pack_frame *next = p->frame, *end = p->frame + p->frames;
    struct checking c = { .pack = p, .visitor = v };
    int e = 0;

    if (pack_next_piece(p, next) == end)
        pool_queue_init(&c.queue, 1, check_piece, &c);
    else
        pack_queue_init(&c.queue, p->stripes > 0, check_piece, &c);
    while (e == 0 && (next < end || c.queue.tasks > 0))
        e = next < end && !pool_is_full(&c.queue) ? give_piece(&c, from, &next, error)
                                                  : take_piece(&c, from, error);
    pool_cancel(&c.queue);
    for (unsigned i = 0; i < c.queue.slots; i++)
        unpacker_close(c.slot[i].unpacker);
    for (uint32_t i = 0; e == 0 && i < p->sections; i++) {
        void *section = NULL;

        e = pack_read_section(p, from, &p->section[i], &section, error);
        free(section);
    }
    return e;
}

int pack_check_sums(const struct pack *p, const struct byte_source *from,
                    char error[PACK_ERROR_BYTES])
{
    struct buffer b = { 0 };
    int e = 0;

    for (const struct pack_frame *f = p->frame; e == 0 && f < p->frame + p->frames;
         f = pack_next_piece(p, f))
        e = pack_read_piece(p, from, &f->extent, &b, error);
    for (uint32_t i = 0; e == 0 && i < p->sections; i++)
        e = pack_read_piece(p, from, &p->section[i].extent, &b, error);
    free(b.data);
    return e;
}
