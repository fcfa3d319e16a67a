/*
 * pack.c - opens a pack, checks its directory, and reads its frames and sections.
 */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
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
    struct pack_record record[PACK_FRAME_RECORDS_MAX];
    _Alignas(8) uint8_t payloads[PACK_FRAME_PAYLOAD_MAX];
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
    b->bytes -= CIPHER_TAG_BYTES;
    e = cipher_decrypt(&p->private->cipher, PACK_LABEL, x->offset, b->data, b->bytes);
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
    return x->bytes > (p->key_id[0] != '\0' ? CIPHER_TAG_BYTES : 0) &&
           x->plain_bytes <= plain_max && x->bytes <= ZSTD_COMPRESSBOUND(x->plain_bytes) + 1024;
}

static bool segment_is_good(const struct pack *p, const struct pack_segment *s)
{
    struct pack_range all = { 0 };

    if (s->frames == 0 || s->frames > p->frames - s->frame ||
        p->frame[s->frame].segment_offset != LOG_ALIGN)
        return false;
    for (const struct pack_frame *f = &p->frame[s->frame]; f < &p->frame[s->frame + s->frames]; f++)
        if (!extent_is_good(p, &f->extent, PACK_FRAME_PLAIN_MAX) || f->range.first == 0 ||
            f->range.last < f->range.first || f->range.last == UINT64_MAX ||
            f->range.last - f->range.first >= PACK_FRAME_RECORDS_MAX ||
            f->segment_offset % LOG_ALIGN != 0 || f->segment_offset >= s->end_offset ||
            !pack_range_join(&all, &f->range))
            return false;
    return memcmp(&all, &s->range, sizeof all) == 0 && s->previous_first < all.first &&
           s->segment_bytes >= SEGMENT_BYTES_MIN && s->segment_bytes <= SEGMENT_BYTES_MAX &&
           s->segment_bytes % LOG_ALIGN == 0 && s->end_offset <= s->segment_bytes;
}

/* Do the pieces fill the file? Then no byte is without a check. */
static bool pieces_are_good(struct pack *p)
{
    uint64_t offset = 0;

    for (uint32_t i = 0; i < p->frames; offset += p->frame[i++].extent.bytes)
        if (p->frame[i].extent.offset != offset)
            return false;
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
    if (t->version != PACK_VERSION)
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
    struct pack_trailer t = { 0 };
    struct pack *p;
    int e = read_trailer(from, &t, error);

    if (e < 0)
        return e;
    p = calloc(1, sizeof *p + sizeof *p->private);
    if (p == NULL)
        return unreadable(from, -ENOMEM, error);
    p->private = (struct pack_private *)(p + 1);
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
    if (e == 0 && !take_directory(p, t.directory.plain_bytes))
        e = altered(from, &t.directory, "the directory contradicts itself", error);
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

const struct pack_segment *pack_segment_of(const struct pack *p, uint64_t index)
{
    return bsearch(&index, p->segment, p->segments, sizeof *p->segment, compare_segment);
}

const struct pack_frame *pack_frame_of(const struct pack *p, uint64_t index)
{
    return bsearch(&index, p->frame, p->frames, sizeof *p->frame, compare_frame);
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
    *ret = u;
    return 0;
}

void unpacker_close(struct unpacker *u)
{
    if (u == NULL)
        return;
    ZSTD_freeDCtx(u->zstd);
    free(u->stored.data);
    free(u);
}

/* From u->stored. Returns what is wrong, or NULL. */
static const char *unpack(const struct pack *p, const struct pack_frame *f, const uint8_t *hash_key,
                          struct unpacker *u)
{
    const struct pack_segment *s = pack_segment_of(p, f->range.first);
    const struct pack_record *last = &u->record[f->range.last - f->range.first];

    assert(s != NULL && f >= p->frame && f < p->frame + p->frames);
    if (ZSTD_decompressDCtx(u->zstd, u->plain, sizeof u->plain, u->stored.data, u->stored.bytes) !=
        f->extent.plain_bytes)
        return "the bytes cannot be decompressed";
    if (!pack_columns_get(f, hash_key, u->plain, u->payloads, u->record) ||
        last->segment_offset + record_bytes(last->record.payload_bytes) !=
            (f->range.last == s->range.last ? s->end_offset : f[1].segment_offset))
        return "the records do not fit the hash chain";
    return NULL;
}

static int read_frame(const struct pack *p, const struct byte_source *from,
                      const struct pack_frame *f, const uint8_t *hash_key, struct unpacker *u,
                      const struct pack_record **ret, char *error)
{
    const int e = pack_read_piece(p, from, &f->extent, &u->stored, error);
    const char *wrong = e == 0 ? unpack(p, f, hash_key, u) : NULL;

    if (e == 0 && wrong == NULL)
        *ret = u->record;
    return wrong != NULL ? altered(from, &f->extent, wrong, error) : e;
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

struct checking {
    const struct pack *pack;
    struct pool_queue queue;
    struct check {
        struct unpacker *unpacker;
        const struct pack_frame *frame;
        const char *wrong;
    } slot[POOL_SLOTS_MAX];
};

static void check_frame(void *arg, unsigned slot)
{
    struct checking *c = arg;
    struct check *k = &c->slot[slot];

    k->wrong = unpack(c->pack, k->frame, c->pack->hash_key, k->unpacker);
}

static int give_frame(struct checking *c, const struct byte_source *from,
                      const struct pack_frame *f, char *error)
{
    struct check *k = &c->slot[pool_slot(&c->queue)];
    int e;

    if (k->unpacker == NULL && unpacker_open(&k->unpacker) < 0)
        return unreadable(from, -ENOMEM, error);
    k->frame = f;
    e = pack_read_piece(c->pack, from, &f->extent, &k->unpacker->stored, error);
    if (e == 0)
        pool_give(&c->queue);
    return e;
}

static int take_frame(struct checking *c, const struct byte_source *from,
                      const struct pack_visitor *v, char *error)
{
    const struct check *k = &c->slot[pool_take(&c->queue)];

    if (k->wrong != NULL)
        return altered(from, &k->frame->extent, k->wrong, error);
    for (uint64_t i = 0; v != NULL && i <= k->frame->range.last - k->frame->range.first; i++)
        v->each(v->arg, &k->unpacker->record[i]);
    return 0;
}

int pack_verify_with(const struct pack *p, const struct byte_source *from,
                     const struct pack_visitor *v, char error[PACK_ERROR_BYTES])
{
    struct checking c = { .pack = p };
    int e = 0;

    pool_queue_init(&c.queue, p->frames > 1 ? POOL_SLOTS_MAX : 1, check_frame, &c);
    for (uint32_t i = 0; e == 0 && (i < p->frames || c.queue.tasks > 0);)
        e = i < p->frames && !pool_is_full(&c.queue) ? give_frame(&c, from, &p->frame[i++], error)
                                                     : take_frame(&c, from, v, error);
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

    for (uint32_t i = 0; e == 0 && i < p->frames; i++)
        e = pack_read_piece(p, from, &p->frame[i].extent, &b, error);
    for (uint32_t i = 0; e == 0 && i < p->sections; i++)
        e = pack_read_piece(p, from, &p->section[i].extent, &b, error);
    free(b.data);
    return e;
}
