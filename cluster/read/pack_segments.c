/*
 * pack_segments.c - feeds a pack's writer with segments: the records of those that have a file,
 * and the frames of those that are packed already.
 */
#include "cluster/read/pack_segments.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/read/scan.h"
#include "cluster/read/sealed.h"
#include "cluster/disk/tiers_private.h"

#define PACE_BYTES (256u << 10)

struct feed {
    struct pack_writer *writer;
    struct disk *disk;
    const struct pack_request *request;
    void *buf;                   /* SCAN_BYTES */
    uint8_t after[SHA256_BYTES]; /* the next segment begins with it */
    bool knows_after;
    bool may_overlap;
    uint64_t overlap_last;        /* the pack ends there, within the log's next segment; or 0 */
    struct sealed_segment sealed; /* whose records are being added */
};

static int go_on(const struct feed *f, uint64_t bytes)
{
    return f->request->pace == NULL || f->request->pace(f->request->arg, bytes) ? 0 : -ECANCELED;
}

static bool leads_on(const struct feed *f, const uint8_t digest[SHA256_BYTES])
{
    return !f->knows_after || memcmp(digest, f->after, SHA256_BYTES) == 0;
}

static int add_frames(struct feed *f, const struct packed *p, uint64_t next)
{
    const struct pack_segment *s = p->segment;
    int e;

    assert(s != NULL);
    if (s->range.last + 1 != next || !leads_on(f, s->range.after))
        return -EILSEQ;
    e = packed_copy(f->writer, p, s);
    return e < 0 ? e : go_on(f, 0);
}

/* The segment is of a node with another size of segments, and cannot be shortened. Beyond the
 * stub's name, it may have records that a failover has cut. */
static int add_overlapping(struct feed *f, const struct packed *p)
{
    if (!f->may_overlap || p->segment->range.last > p->file.name.last)
        return tiers_unavailable("an archived segment ends elsewhere than this node's own one did, "
                                 "so it cannot copy that: use another node, or let another one "
                                 "lead");
    f->overlap_last = p->segment->range.last;
    f->knows_after = false;
    return add_frames(f, p, f->overlap_last + 1);
}

static int get_stripe(void *arg, uint32_t number, struct buffer *to, struct stripe_extent *ret)
{
    const struct tiers_access *access = packed_access();
    const struct feed *f = arg;

    return access->stripe(access->arg, disk_real_dir(f->disk), &f->sealed, number, to, ret);
}

/* The sections come first, because making them waits for the index, which has the stripes. */
static int add_records(struct feed *f, struct scan *s, const struct segment *next)
{
    const struct tiers_access *access = packed_access();
    const int dir = disk_real_dir(f->disk);
    const struct record_header *h;
    uint64_t told = 0;
    int e = pack_writer_segment(f->writer, &s->header);

    f->sealed = (struct sealed_segment){ .epoch = s->segment.epoch,
                                         .first = s->segment.first,
                                         .next_epoch = next->epoch,
                                         .next = next->first };
    if (e == 0 && access->describe != NULL && dir >= 0)
        e = access->describe(access->arg, dir, &f->sealed, f->writer);
    if (e == 0 && access->stripe != NULL && dir >= 0)
        pack_writer_offer(f->writer, get_stripe, f);
    while (e == 0 && scan_next(s, &h) == SCAN_RECORD) {
        struct log_record r;

        record_decode(h, &r);
        e = pack_writer_record(f->writer, &r, h + 1);
        if (e == 0 && (s->ended || s->offset - told >= PACE_BYTES)) {
            e = go_on(f, s->offset - told);
            told = s->offset;
        }
    }
    if (e == 0 && (!s->ended || s->index != next->first || !leads_on(f, s->digest)))
        e = s->ahead.failure < 0 ? s->ahead.failure : -EILSEQ;
    return e;
}

/* Opens the bucket's copy of a segment: by its stub, or else by the catalog. */
static int open_copy(struct packed **ret, struct disk *d, const struct segment *s)
{
    struct packed *p;
    int e;

    if (tiers_open_in(ret, d, s, true) == 0)
        return 0;
    e = packed_open_archived(&p, d, d->tiers->cache, s->first);
    if (e < 0)
        return e;
    assert(p->segment->range.first <= s->first && s->first <= p->segment->range.last);
    if (p->segment->range.first != s->first || p->segment->epoch != s->epoch) {
        packed_close(p);
        return -ENOENT;
    }
    *ret = p;
    return 0;
}

static int add_segment(struct feed *f, const struct segment *s, const struct segment *next)
{
    const enum pack_origin origin = f->request->origin;
    const struct packed *p;
    struct packed *copy;
    struct scan scan;
    int e;

    assert(s->first <= next->first);
    e = origin == PACK_FROM_BUCKET ? open_copy(&copy, f->disk, s) : -ENOENT;
    if (e == 0) {
        e = add_frames(f, copy, next->first);
        packed_close(copy);
        return e;
    }
    if (e != -ENOENT)
        return e;
    e = scan_open(&scan, f->disk, s, false, f->buf);
    if (e < 0)
        return e;
    p = tiers_is_packed(scan.file) ? tiers_packed(f->disk, scan.file) : NULL;
    if (p != NULL && p->file.name.stub && p->segment->range.last >= next->first)
        e = add_overlapping(f, p);
    else if (p != NULL && origin != PACK_FROM_RECORDS)
        e = add_frames(f, p, next->first);
    else
        e = add_records(f, &scan, next);
    scan_close(&scan);
    return e;
}

/* The header's check does not depend on whether the segment is the last one. */
int segment_header_of(struct disk *d, const struct segment *s, struct segment_header *h)
{
    char name[SEGMENT_NAME_BYTES];
    int64_t n;
    int file;

    segment_name(s, name);
    n = file = d->ops->open(d, name, false);
    if (file >= 0) {
        n = d->ops->read(d, file, h, LOG_ALIGN, 0);
        d->ops->close(d, file);
    }
    if (n >= 0 && (n != LOG_ALIGN || segment_check(h, s, h->segment_bytes) != NULL))
        n = -EILSEQ;
    return n < 0 ? ahead_error(n) : 0;
}

int segment_digest_before(struct disk *d, const struct segment *s, uint8_t ret[SHA256_BYTES])
{
    struct segment_header *h = aligned_alloc(LOG_ALIGN, LOG_ALIGN);
    const int e = h != NULL ? segment_header_of(d, s, h) : -ENOMEM;

    if (e == 0)
        memcpy(ret, h->before, SHA256_BYTES);
    free(h);
    return e;
}

static int digest_inside(struct disk *d, uint64_t index, uint8_t ret[SHA256_BYTES])
{
    struct log_record record;
    struct log_reader *r;
    const void *payload;
    int e = log_reader_open_on(&r, d);

    if (e < 0)
        return e;
    e = log_reader_get(r, index, NULL, LOG_RECORD_BYTES_MAX, &record, &payload);
    if (e == 0)
        memcpy(ret, ((const struct record_header *)payload)[-1].agreed.before, SHA256_BYTES);
    log_reader_close(r);
    return e;
}

int log_digest_before(struct disk *d, uint64_t first, uint8_t ret[SHA256_BYTES])
{
    struct segment_list list;
    int e = segment_list_read_brief(&list, d, first, first);
    const struct segment *s = segment_list_find(&list, first);

    if (e == 0 && s == NULL)
        e = -ENOENT;
    if (e == 0)
        e = s->first == first ? segment_digest_before(d, s, ret) : digest_inside(d, first, ret);
    segment_list_fini(&list);
    return e;
}

static int feed_segments(struct pack_writer *w, struct disk *d, const struct pack_request *r,
                         bool may_overlap, uint64_t *ret_last)
{
    struct feed f = { w, d, r, aligned_alloc(LOG_ALIGN, SCAN_BYTES), .may_overlap = may_overlap };
    struct segment_list list = { 0 };
    int e = f.buf != NULL ? segment_list_read_brief(&list, d, r->first,
                                                    r->last < UINT64_MAX ? r->last + 1 : r->last)
                          : -ENOMEM;
    const struct segment *s = segment_list_find(&list, r->first);

    assert(r->first > 0 && r->first <= r->last);
    *ret_last = r->first - 1;
    if (e == 0 && (s == NULL || s->first != r->first))
        e = -ENOENT;
    for (; e == 0 && s + 1 < list.at + list.n && s[1].first - 1 <= r->last; s++) {
        if (f.overlap_last != 0)
            break;
        if (r->bytes_max > 0 && s->first > r->first && pack_writer_bytes(w) >= r->bytes_max)
            break;
        e = segment_digest_before(d, s + 1, f.after);
        f.knows_after = e == 0;
        /* The next header may be as damaged. Then the writer checks the link to the stub's. */
        if (e == -EILSEQ && r->origin == PACK_FROM_BUCKET && s[1].first <= r->last &&
            r->bytes_max == 0)
            e = 0;
        if (e == 0)
            e = add_segment(&f, s, s + 1);
        if (e == 0)
            *ret_last = f.overlap_last ?: s[1].first - 1;
    }
    segment_list_fini(&list);
    free(f.buf);
    return e == 0 && *ret_last < r->first ? -ENOENT : e;
}

int pack_segments_as(struct pack_writer *w, struct disk *d, const struct pack_request *r,
                     uint64_t *ret_last)
{
    return feed_segments(w, d, r, false, ret_last);
}

int pack_segments(struct pack_writer *w, struct disk *d, uint64_t first, uint64_t last,
                  uint64_t bytes_max, bool (*pace)(void *arg, uint64_t bytes), void *arg,
                  uint64_t *ret_last)
{
    const struct pack_request r = { first, last, bytes_max, PACK_FROM_FRAMES, pace, arg };

    return feed_segments(w, d, &r, true, ret_last);
}
