/*
 * packed.c - rebuilds the bytes of a segment's file from the frames of a pack, which come from the
 * disk or from the bucket.
 */
#include "cluster/disk/packed.h"

#include <errno.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/text_fault.h"
#include "cluster/log/block.h"

#define GAP_BYTES_MAX (32u << 10) /* between two ranges that are downloaded as one */

static struct tiers_access given;
static thread_local char sentence[PACK_ERROR_BYTES];
static thread_local bool is_of_pack, is_of_hole;
static _Atomic uint64_t lost;
static const struct tiers_hole *_Atomic holes; /* they stay until the process ends */

static struct {
    pthread_mutex_t lock;
    void (*found)(void *arg, uint64_t index);
    void *arg;
} watcher = { .lock = PTHREAD_MUTEX_INITIALIZER };

void tiers_watch_damage(void (*found)(void *arg, uint64_t index), void *arg)
{
    pthread_mutex_lock(&watcher.lock);
    watcher.found = found;
    watcher.arg = arg;
    pthread_mutex_unlock(&watcher.lock);
}

int tiers_note_result(int e, uint64_t index)
{
    if (e != -EILSEQ)
        return e;
    pthread_mutex_lock(&watcher.lock);
    if (watcher.found != NULL)
        watcher.found(watcher.arg, index);
    pthread_mutex_unlock(&watcher.lock);
    return e;
}

void tiers_set_access(const struct tiers_access *a)
{
    given = *a;
    lost = 0;
}

const struct tiers_access *packed_access(void) { return &given; }
char *packed_error(void) { return sentence; }
const char *tiers_error(void) { return sentence; }
bool tiers_error_is_of_pack(void) { return is_of_pack; }
bool tiers_error_is_of_hole(void) { return is_of_hole; }
void tiers_set_lost(uint64_t first) { lost = first; }
bool tiers_is_lost(uint64_t first) { return lost == first; }

int tiers_unavailable(const char *why)
{
    is_of_hole = false;
    return text_fail(sentence, sizeof sentence, -EREMOTEIO, "%s", why);
}

const struct tiers_hole *packed_hole_in(uint64_t first, uint64_t last)
{
    const struct tiers_hole *h = holes;

    while (h != NULL && (last < h->first || first > h->last))
        h = h->next;
    return h;
}

const struct tiers_hole *tiers_hole_at(uint64_t index) { return packed_hole_in(index, index); }

int tiers_refuse_hole(const struct tiers_hole *h)
{
    assert(h != NULL && h->first <= h->last);
    is_of_pack = true;
    is_of_hole = true;
    return text_fail(sentence, sizeof sentence, -EREMOTEIO,
                     "the records %" PRIu64 " to %" PRIu64 " are lost, with %" PRIu64
                     " events: in the order of the log, continue after %" PRIu64 "-%" PRIu64 "-%u",
                     h->first, h->last, h->events, h->epoch, h->last, BLOCK_EVENTS_MAX - 1);
}

static int note_hole(const struct pack_range *r)
{
    struct tiers_hole *h;

    assert(r->first > 0 && r->first <= r->last);
    if (tiers_hole_at(r->first) != NULL && tiers_hole_at(r->last) != NULL)
        return 0;
    if ((h = malloc(sizeof *h)) == NULL)
        return text_fail(sentence, sizeof sentence, -ENOMEM, "out of memory");
    *h = (struct tiers_hole){ r->first, r->last, r->events, segment_epoch(r->last_term), holes };
    while (!atomic_compare_exchange_weak(&holes, &h->next, h)) {
    }
    return 0;
}

static int read_pack(struct packed *p, void *buf, size_t bytes, uint64_t offset, bool is_range)
{
    /* Only a command without a node leaves sections in the bucket (archive/pack_chain.h). */
    const bool waits = p->waits || (p->pack != NULL && offset >= p->pack->sections_offset);
    int e;

    if (offset >= p->file.trailer.held_from)
        return pack_file_read(&p->file, buf, bytes, offset);
    if (p->pack != NULL && tiers_hole_at(p->pack->range.first) != NULL)
        return tiers_refuse_hole(tiers_hole_at(p->pack->range.first));
    if (given.read == NULL)
        e = text_fail(p->fetch_error, sizeof p->fetch_error, -EREMOTEIO,
                      "these entries are only in the archive, which is not configured: %.300s",
                      p->file.locator);
    else if (is_range && given.read_range != NULL)
        e = given.read_range(given.arg, p->file.locator, buf, bytes, offset, waits, p->fetch_error);
    else
        e = given.read(given.arg, p->file.locator, buf, bytes, offset, waits, p->fetch_error);
    is_of_pack = e == -ENOMEDIUM;
    return e == -EREMOTEIO || e == -ENOMEDIUM ? tiers_unavailable(p->fetch_error) : e;
}

static int read_source(void *arg, void *buf, size_t bytes, uint64_t offset)
{
    return read_pack(arg, buf, bytes, offset, false);
}

static int read_range(void *arg, void *buf, size_t bytes, uint64_t offset)
{
    return read_pack(arg, buf, bytes, offset, true);
}

/* Lets no cache keep the bytes at this offset, which the record needs. Returns -EREMOTEIO. */
static int copy_is_damaged(const struct packed *p, uint64_t offset, uint64_t index)
{
    if (given.refused != NULL)
        given.refused(given.arg, p->file.locator, offset);
    return text_fail(sentence, sizeof sentence, -EREMOTEIO,
                     "the archive's copy of record %" PRIu64
                     " is truncated or altered: run `sluice archive verify %" PRIu64 "`",
                     index, index);
}

int packed_open(struct packed **ret, struct disk *d, struct pack_cache *cache,
                const struct pack_name *name, const char *temporary)
{
    struct packed *p = calloc(1, sizeof *p);
    int e;

    if (p == NULL)
        return text_fail(sentence, sizeof sentence, -ENOMEM, "out of memory");
    e = temporary != NULL ? pack_file_open_as(&p->file, d, name, temporary)
                          : pack_file_open(&p->file, d, name);
    p->cache = cache;
    p->waits = true;
    p->source = (struct byte_source){ read_source, p, p->file.trailer.pack_bytes, p->file.text };
    if (e < 0)
        text_fail(sentence, sizeof sentence, e, "%s: %s", p->file.text,
                  e == -EILSEQ            ? "the pack is truncated or damaged"
                  : e == -EPROTONOSUPPORT ? "a later release has written this pack"
                                          : strerror(-e));
    else
        e = pack_cache_get(cache, name->id, &p->source, given.ring, &p->pack, sentence);
    if (e == 0 && (name->first < p->pack->range.first || name->last > p->pack->range.last ||
                   (name->stub && name->first != p->pack->range.first)))
        e = text_fail(sentence, sizeof sentence, -EILSEQ,
                      "%s: the file's name does not match its content", p->file.text);
    if (e == 0 && name->stub && strstr(p->file.locator, TIERS_HOLE_MARK) != NULL)
        e = note_hole(&p->pack->range);
    if (e < 0) {
        is_of_hole = false;
        packed_close(p);
    } else {
        *ret = p;
    }
    return e;
}

int packed_open_archived(struct packed **ret, struct disk *d, struct pack_cache *cache,
                         uint64_t index)
{
    struct packed *p;
    struct pack_file *f;
    int e;

    assert(index > 0);
    if (given.locate == NULL)
        return -ENOENT;
    p = calloc(1, sizeof *p);
    if (p == NULL)
        return text_fail(sentence, sizeof sentence, -ENOMEM, "out of memory");
    f = &p->file;
    *f = (struct pack_file){ .disk = d, .file = -1, .text = "in the archive" };
    e = given.locate(given.arg, index, &f->name, &f->trailer.pack_bytes, f->locator, sentence);
    f->trailer.held_from = f->trailer.pack_bytes;
    p->cache = cache;
    p->waits = true;
    p->source = (struct byte_source){ read_source, p, f->trailer.pack_bytes, f->text };
    if (e == 0)
        e = pack_cache_get(cache, f->name.id, &p->source, given.ring, &p->pack, sentence);
    if (e == 0 && (f->name.first != p->pack->range.first || f->name.last != p->pack->range.last))
        e = -EILSEQ;
    if (e == -EILSEQ)
        e = copy_is_damaged(p, 0, index);
    if (e < 0) {
        packed_close(p);
        return e;
    }
    assert(f->name.stub && f->name.first <= index && index <= f->name.last);
    p->segment = pack_segment_of(p->pack, index);
    *ret = p;
    return 0;
}

void packed_close(struct packed *p)
{
    if (p == NULL)
        return;
    if (p->pack != NULL)
        pack_cache_put(p->cache, p->pack);
    pack_file_close(&p->file);
    free(p);
}

/* A frame from the bucket is not this node's damage, and no repair of the log can mend it. */
static int fetch_failed(struct packed *p, const struct pack_frame *f, int e)
{
    assert(e < 0 && p->file.name.stub);
    is_of_pack |= e == -EILSEQ;
    is_of_hole &= e != -EILSEQ;
    if (e == -EILSEQ)
        return copy_is_damaged(p, f->extent.offset, f->range.first);
    if (p->fetch_error[0] != '\0')
        memcpy(sentence, p->fetch_error, sizeof sentence);
    return e;
}

int packed_check_hole(const struct packed *p, uint64_t index)
{
    const struct tiers_hole *h = p->file.name.stub ? tiers_hole_at(index) : NULL;

    return h != NULL ? tiers_refuse_hole(h) : 0;
}

int packed_take_frame(struct packed *p, const struct pack_frame *f, struct cached_frame **ret)
{
    struct cached_frame *c;
    int e = packed_check_hole(p, f->range.first); /* whatever the caches have */

    assert(f >= p->pack->frame && f < p->pack->frame + p->pack->frames);
    if (e < 0)
        return e;
    if (f == p->failed)
        return p->failure;
    c = pack_cache_take_frame(p->cache, p->file.name.id, p->pack, f);
    if (c == NULL)
        return text_fail(sentence, sizeof sentence, -ENOMEM, "out of memory");
    p->fetch_error[0] = '\0';
    if (c->record == NULL)
        e = pack_read_frame(p->pack, &p->source, f, c->unpacker, &c->record, sentence);
    /* The cache may have kept what the bucket garbled only once. A reader that does not wait
     * would never get the verdict of a second download. */
    if (e == -EILSEQ && p->waits && f->extent.offset < p->file.trailer.held_from) {
        (void)fetch_failed(p, f, e);
        e = pack_read_frame(p->pack, &p->source, f, c->unpacker, &c->record, sentence);
    }
    if (e == 0) {
        *ret = c;
        return 0;
    }
    c->record = NULL;
    pack_cache_give_frame(p->cache, c);
    if (f->extent.offset < p->file.trailer.held_from)
        e = fetch_failed(p, f, e);
    p->failed = e != -EINPROGRESS ? f : NULL;
    p->failure = e;
    return e;
}

/* --- ranges of stripes ------------------------------------------------------------------------ */

static bool is_in_bucket(const struct packed *p, const struct pack_stripe *g)
{
    return g->stored.offset < p->file.trailer.held_from;
}

int packed_read_stripe(struct packed *p, const struct pack_stripe *g, void *buf, size_t bytes,
                       uint64_t offset)
{
    const struct byte_source from = { read_range, p, p->source.bytes, p->source.name };

    if (is_in_bucket(p, g))
        p->fetch_error[0] = '\0';
    return pack_stripe_read(p->pack, &from, g, buf, bytes, offset);
}

static int read_cached(void *arg, void *buf, size_t bytes, uint64_t offset)
{
    const struct packed *p = arg;
    char error[TIERS_ERROR_BYTES];

    if (offset >= p->file.trailer.held_from)
        return pack_file_read(&p->file, buf, bytes, offset);
    return given.read_range != NULL && tiers_hole_at(p->pack->range.first) == NULL
               ? given.read_range(given.arg, p->file.locator, buf, bytes, offset, false, error)
               : -EINPROGRESS;
}

int packed_read_cached(const struct packed *p, const struct pack_stripe *g, void *buf, size_t bytes,
                       uint64_t offset)
{
    const struct byte_source from = { read_cached, (void *)p, p->source.bytes, p->source.name };

    return pack_stripe_read(p->pack, &from, g, buf, bytes, offset);
}

static int compare_spans(const void *a, const void *b)
{
    const struct pack_span *x = a, *y = b;

    return (x->offset > y->offset) - (x->offset < y->offset);
}

void packed_announce(const struct packed *p, const struct pack_stripe *g, struct pack_span *span,
                     size_t n)
{
    if (!is_in_bucket(p, g) || given.announce == NULL || n == 0)
        return;
    qsort(span, n, sizeof *span, compare_spans);
    for (size_t i = 0; i < n;) {
        const uint64_t from = span[i].offset;
        uint64_t to = from;

        for (; i < n && span[i].offset <= to + GAP_BYTES_MAX; i++)
            to = MAX(to, span[i].offset + span[i].bytes);
        to = MIN(to, g->extent.bytes);
        if (from < to) {
            const struct pack_span stored = pack_stripe_span(p->pack, g, from, to - from);

            given.announce(given.arg, p->file.locator, stored.bytes, stored.offset);
        }
    }
}

int packed_stripe_failed(struct packed *p, const struct pack_stripe *g, int e)
{
    assert(e < 0);
    if (is_in_bucket(p, g) && (e == -EILSEQ || e == -EREMOTEIO))
        return fetch_failed(p, &p->pack->frame[g->frame], e);
    if (e == -EILSEQ)
        return text_fail(sentence, sizeof sentence, e,
                         "the pack %s is damaged or altered in the stripe at byte %" PRIu64,
                         p->source.name, g->stored.offset);
    return text_fail(sentence, sizeof sentence, e, "cannot read the pack %s: %s", p->source.name,
                     strerror(-e));
}

/* --- a segment's file ------------------------------------------------------------------------- */

/* A part of the segment's file, which is zero until something is put into it. */
struct window {
    uint8_t *buf;
    uint64_t from, to;
};

static void put(const struct window *w, const void *bytes, size_t n, uint64_t offset)
{
    const uint64_t from = offset > w->from ? offset : w->from;
    const uint64_t to = offset + n < w->to ? offset + n : w->to;

    assert(w->from < w->to);
    if (from < to)
        memcpy(w->buf + (from - w->from), (const uint8_t *)bytes + (from - offset), to - from);
}

static void put_header(const struct window *w, const struct pack_segment *s)
{
    const struct segment segment = { .epoch = s->epoch, .first = s->range.first };
    struct segment_header h;

    segment_encode(&h, &segment, s->previous_first, s->segment_bytes, s->range.before);
    put(w, &h, sizeof h, 0);
}

static void put_records(const struct window *w, uint32_t seed, const struct pack_record *r,
                        size_t n)
{
    size_t low = 0, high = n;

    assert(n > 0);
    while (low + 1 < high) {
        size_t middle = low + (high - low) / 2;

        if (r[middle].segment_offset <= w->from)
            low = middle;
        else
            high = middle;
    }
    for (; low < n && r[low].segment_offset < w->to; low++) {
        const struct pack_record *at = &r[low];
        const uint32_t bytes = at->record.payload_bytes;
        struct record_header h;

        if (at->segment_offset + sizeof h > w->from) {
            record_encode_header(&h, seed, at->segment_offset, at->before, &at->record,
                                 crc32c(0, at->payload, bytes), at->record.index - 1);
            put(w, &h, sizeof h, at->segment_offset);
        }
        put(w, at->payload, bytes, at->segment_offset + sizeof h);
    }
}

uint64_t packed_last(const struct packed *p)
{
    return p->file.name.stub ? MIN(p->segment->range.last, p->file.name.last)
                             : p->segment->range.last;
}

int64_t packed_read(struct packed *p, void *buf, size_t bytes, uint64_t offset)
{
    const struct pack_segment *s = p->segment;
    const struct pack_frame *f = p->pack->frame + s->frame, *end = f + s->frames;
    const uint64_t last = packed_last(p);
    struct window w = { buf, offset, offset + bytes };

    assert(s->frames > 0);
    if (w.to > s->segment_bytes)
        w.to = s->segment_bytes;
    if (w.from >= w.to)
        return 0;
    memset(buf, 0, w.to - w.from);
    if (w.from < LOG_ALIGN)
        put_header(&w, s);
    for (; f < end && f->segment_offset < w.to && f->range.first <= last; f++) {
        struct cached_frame *c;
        int e;

        if ((f + 1 < end ? f[1].segment_offset : s->end_offset) <= w.from)
            continue;
        e = packed_take_frame(p, f, &c);
        if (e < 0)
            return e;
        put_records(&w, record_seed(s->range.before), c->record,
                    MIN(f->range.last, last) - f->range.first + 1);
        pack_cache_give_frame(p->cache, c);
    }
    return (int64_t)(w.to - w.from);
}

int packed_find(struct packed *p, uint64_t index, uint64_t *ret_offset)
{
    const struct pack_frame *f = pack_frame_of(p->pack, index);
    struct cached_frame *c;
    int e;

    if (index < p->segment->range.first || index > packed_last(p))
        return -ENOENT;
    assert(f != NULL);
    e = packed_take_frame(p, f, &c);
    if (e < 0)
        return e;
    *ret_offset = c->record[index - f->range.first].segment_offset;
    pack_cache_give_frame(p->cache, c);
    return 0;
}

struct paced {
    const struct pack_file *file;
    bool (*pace)(void *arg, uint64_t bytes);
    void *arg;
};

static int read_paced(void *arg, void *buf, size_t bytes, uint64_t offset)
{
    const struct paced *p = arg;

    if (p->pace != NULL && !p->pace(p->arg, bytes))
        return -ECANCELED;
    return pack_file_read(p->file, buf, bytes, offset);
}

int packed_verify(const struct packed *p, bool frames, bool (*pace)(void *arg, uint64_t bytes),
                  void *arg)
{
    struct paced paced = { &p->file, pace, arg };
    const struct byte_source from = { read_paced, &paced, p->source.bytes, p->source.name };
    struct pack *pack;
    int e = pack_open(&pack, &from, given.ring, sentence);

    if (e < 0)
        return e;
    if (frames)
        e = pack_verify(pack, &from, sentence);
    for (uint32_t i = 0; e == 0 && !frames && i < pack->sections; i++) {
        void *data;

        e = pack_read_section(pack, &from, &pack->section[i], &data, sentence);
        if (e == 0)
            free(data);
    }
    pack_close(pack);
    return e;
}

int packed_copy(struct pack_writer *w, const struct packed *p, const struct pack_segment *s)
{
    const int e = pack_writer_copy(w, p->pack, &p->source, s);

    if (e == -EILSEQ && p->file.name.stub && given.refused != NULL)
        given.refused(given.arg, p->file.locator, 0);
    return e;
}
