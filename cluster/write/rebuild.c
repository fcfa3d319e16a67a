/*
 * rebuild.c - makes a segment anew from its good records and from records of other nodes.
 *
 *   | header | good records | records from elsewhere | the rest of the old file, or zeros |
 *
 * All parts are written to `repair.tmp`, synchronously. When that is complete, it replaces the
 * segment. A start ignores and removes a `repair.tmp`. The old file is not kept, because it has
 * nothing else of use, and the disk may have no room for both.
 *
 * Records from elsewhere have to continue the chain from the record before them, and the record
 * behind them, whose header is whole, has to continue it from them. That proves that they are, bit
 * by bit, the records that were there.
 *
 * Missing segments may not come back as they were: the log may now begin at another node's base, or
 * log.segment_bytes may have changed. So the last one of a gap gets the size that makes it full. If
 * its records are too few for that, it takes over those of the segment behind it, which the next
 * log_open() removes. That also finds the header which still names the old segment.
 *
 * Thread:  one owner, the disk's.  Memory:  AHEAD_BYTES and OUT_BYTES.
 * Errors:  see log.h; after an error, only log_rebuild_close() may follow. -ENOTEMPTY: the segment
 *          to take over is damaged.
 */
#include "cluster/write/log_private.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define OUT_BYTES  (1u << 20)
#define COPY_BYTES LOG_RECORD_BYTES_MAX /* in one step */

enum rebuild_phase { COPY_GOOD, TAKE_RECORDS, JOIN, COPY_REST, FILL, WHOLE };

struct log_rebuild {
    struct disk *disk;
    struct log_damage damage;
    enum rebuild_phase phase;
    struct segment segment; /* the segment under its final name */
    int file, old;          /* -1: not open */
    struct ahead ahead;     /* of the old file; unreadable blocks become invalid records */
    uint64_t at;            /* bytes that are written to the file */
    uint8_t *out;           /* OUT_BYTES, which are written next */
    size_t out_bytes;
    /* Behind the last record that was added. */
    uint64_t offset, next, term, time_ns;
    uint8_t digest[SHA256_BYTES];
    uint32_t seed;
    bool linked, sealed, ended;
    uint8_t before[SHA256_BYTES]; /* of the header, if that is made anew */
    struct scan behind;           /* the segment behind a gap; it uses the buffer of `ahead` */
    bool behind_is_last;
    bool is_overfull; /* it has records behind the end that its first size gives it */
};

static int remove_old_try(struct disk *d)
{
    int e = d->ops->remove(d, SEGMENT_REPAIR);

    return e == -ENOENT ? 0 : e;
}

/* Opens the segment with that record as r->behind, unless its header is bad. */
static int open_behind(struct log_rebuild *r, uint64_t index)
{
    struct segment_list list;
    const struct segment *s;
    int e = segment_list_read(&list, r->disk);

    if (e < 0)
        return e;
    s = segment_list_find(&list, index);
    r->behind_is_last = s != NULL && s == &list.at[list.n - 1];
    e = s != NULL ? scan_open(&r->behind, r->disk, s, r->behind_is_last, r->ahead.buf) : 0;
    segment_list_fini(&list);
    return e == -EILSEQ || e == -ENOENT ? 0 : e;
}

static int open_files(struct log_rebuild *r)
{
    const struct log_damage *m = &r->damage;
    char name[SEGMENT_NAME_BYTES];
    int e = remove_old_try(r->disk);

    if (e < 0)
        return e;
    r->file = r->disk->ops->open(r->disk, SEGMENT_REPAIR, true);
    if (r->file < 0)
        return r->file;
    if (m->missing && !m->last)
        return open_behind(r, m->to + 1);
    if (m->missing || (m->from == m->first && m->rest == 0))
        return 0;
    segment_name(&r->segment, name);
    r->old = r->disk->ops->open(r->disk, name, false);
    if (r->old < 0)
        return r->old;
    ahead_begin(&r->ahead, r->disk, r->old, m->bytes, AHEAD_PIECE_MIN);
    return 0;
}

int log_rebuild_open(struct log_rebuild **ret, struct disk *d, const struct log_damage *damage)
{
    struct log_rebuild *r = calloc(1, sizeof *r);
    int e = -ENOMEM;

    assert(damage->first > 0 && damage->from >= damage->first && damage->to + 1 >= damage->from);
    assert(damage->linked || (damage->anchored && damage->from == damage->first));
    if (r == NULL)
        return e;
    r->disk = d;
    r->damage = *damage;
    r->file = r->old = r->behind.file = -1;
    r->segment = (struct segment){ .epoch = damage->epoch, .first = damage->first };
    r->ahead = (struct ahead){ .file = -1, .patch = true };
    r->ahead.buf = aligned_alloc(LOG_ALIGN, AHEAD_BYTES);
    r->out = aligned_alloc(LOG_ALIGN, OUT_BYTES);
    r->phase = damage->from > damage->first ? COPY_GOOD : TAKE_RECORDS;
    r->offset = damage->offset;
    r->next = damage->from;
    r->term = damage->term;
    r->time_ns = damage->time_ns;
    r->linked = damage->linked;
    memcpy(r->digest, damage->before, SHA256_BYTES);
    r->seed = damage->seed;
    assert(damage->from > damage->first || r->offset == LOG_ALIGN);
    if (r->ahead.buf != NULL && r->out != NULL)
        e = open_files(r);
    if (e < 0) {
        log_rebuild_close(r);
        return e;
    }
    *ret = r;
    return 0;
}

void log_rebuild_close(struct log_rebuild *r)
{
    if (r == NULL)
        return;
    if (r->ahead.file >= 0)
        ahead_drop(&r->ahead);
    if (r->behind.file >= 0)
        scan_close(&r->behind);
    if (r->old >= 0)
        r->disk->ops->close(r->disk, r->old);
    if (r->file >= 0) {
        r->disk->ops->close(r->disk, r->file);
        (void)remove_old_try(r->disk); /* otherwise, the next start removes it */
    }
    free(r->ahead.buf);
    free(r->out);
    free(r);
}

static int write_behind(struct log_rebuild *r, const void *bytes, size_t n)
{
    int e = r->disk->ops->write_now(r->disk, r->file, bytes, n, r->at);

    assert(n % LOG_ALIGN == 0 && r->at % LOG_ALIGN == 0);
    if (e == 0)
        r->at += n;
    return e;
}

static int flush(struct log_rebuild *r)
{
    int e = r->out_bytes > 0 ? write_behind(r, r->out, r->out_bytes) : 0;

    r->out_bytes = 0;
    return e;
}

/* The same for records that were good before: if they cannot be read now, the old file stays. */
static int copy_good(struct log_rebuild *r, uint64_t end)
{
    uint64_t n = end - r->at < OUT_BYTES ? end - r->at : OUT_BYTES;
    int64_t got;
    int e;

    assert(r->old >= 0 && r->at <= end && r->out_bytes == 0);
    if (n == 0)
        return 0;
    got = r->disk->ops->read(r->disk, r->old, r->out, n, r->at);
    if (got != (int64_t)n)
        return -ENODATA;
    e = write_behind(r, r->out, n);
    return e < 0 ? e : 1;
}

/* Copies the next piece of the old file up to `end`. Returns 1, 0 if all is copied, or an error. */
static int copy(struct log_rebuild *r, uint64_t end)
{
    uint64_t n = end - r->at;
    const void *p;
    int e;

    assert(r->old >= 0 && r->at <= end && r->out_bytes == 0);
    if (n == 0)
        return 0;
    if (n > COPY_BYTES)
        n = COPY_BYTES;
    e = ahead_get(&r->ahead, r->at, n, &p);
    if (e == 0)
        e = write_behind(r, p, n);
    return e < 0 ? e : 1;
}

static int fill(struct log_rebuild *r)
{
    uint64_t n = r->damage.segment_bytes - r->at;
    int e;

    assert(r->at <= r->damage.segment_bytes);
    if (n == 0)
        return 0;
    if (n > OUT_BYTES)
        n = OUT_BYTES;
    memset(r->out, 0, n);
    e = write_behind(r, r->out, n);
    return e < 0 ? e : 1;
}

/* Writes the header of a segment of which nothing is used, once its beginning is known. */
static void begin(struct log_rebuild *r, uint64_t term)
{
    const struct log_damage *m = &r->damage;

    assert(r->at == 0 && r->out_bytes == 0 && r->offset == LOG_ALIGN);
    if (term != 0)
        r->segment.epoch = segment_epoch(term);
    segment_encode((struct segment_header *)r->out, &r->segment, m->previous_first,
                   m->segment_bytes, r->digest);
    r->out_bytes = LOG_ALIGN;
    r->seed = record_seed(r->digest);
    memcpy(r->before, r->digest, SHA256_BYTES);
}

/* Writes the header again, with another size. */
static int resize(struct log_rebuild *r, uint64_t segment_bytes)
{
    const int e = flush(r);

    assert(r->damage.missing && r->offset <= segment_bytes);
    if (e < 0 || segment_bytes > SEGMENT_BYTES_MAX)
        return e ?: -EFBIG;
    r->damage.segment_bytes = segment_bytes;
    segment_encode((struct segment_header *)r->out, &r->segment, r->damage.previous_first,
                   segment_bytes, r->before);
    return r->disk->ops->write_now(r->disk, r->file, r->out, LOG_ALIGN, 0);
}

/* Was this record in the gap's last segment? The new segment with it then takes all the rest, which
 * might be too little for a segment of its own. */
static bool runs_to_gap_end(const struct log_rebuild *r, uint64_t index)
{
    const uint64_t first = r->behind.header.previous_first;

    return r->behind.file >= 0 && first != 0 && index >= first;
}

static int append(struct log_rebuild *r, const struct log_record *record, const void *payload,
                  uint32_t payload_crc)
{
    uint32_t bytes = record_bytes(record->payload_bytes);
    uint8_t *to;
    int e = 0;

    if (r->next == r->damage.first)
        begin(r, record->term);
    if (r->out_bytes + bytes > OUT_BYTES)
        e = flush(r);
    if (e < 0)
        return e;
    to = r->out + r->out_bytes;
    if (record->payload_bytes > 0)
        memcpy(to + LOG_HEADER_BYTES, payload, record->payload_bytes);
    /* All records before it were durable here once, and are again when this file has its name. */
    record_encode(to, r->seed, r->offset, r->digest, record, payload_crc, record->index - 1);
    record_digest((const struct record_header *)to, r->digest);
    r->out_bytes += bytes;
    r->offset += bytes;
    r->next++;
    assert(r->at + r->out_bytes == r->offset && r->out_bytes <= OUT_BYTES);
    r->term = record->term;
    r->time_ns = record->time_ns;
    r->sealed = record->type == LOG_SEAL;
    return 0;
}

/* Takes over the next piece of r->behind. Returns 1, 0 at its end, or an error. */
static int join(struct log_rebuild *r)
{
    const uint64_t end = r->offset + COPY_BYTES;
    const struct record_header *h;
    struct log_record record;
    int e;

    while (scan_next(&r->behind, &h) == SCAN_RECORD) {
        record_decode(h, &record);
        assert(record.index == r->next);
        e = append(r, &record, h + 1, h->payload_crc);
        if (e < 0 || r->offset >= end)
            return e ?: 1;
    }
    e = prune_is_read_out(&r->behind, r->behind_is_last);
    if (e <= 0)
        return e ?: -ENOTEMPTY;
    r->damage.last = r->behind_is_last;
    return flush(r);
}

/* Makes a segment of a gap end with the record that was added last, or begins a join. */
static int end_in_gap(struct log_rebuild *r)
{
    const struct log_damage *m = &r->damage;
    const struct segment_header *behind = &r->behind.header;
    const uint64_t full = r->offset + LOG_RECORD_BYTES_MAX - LOG_ALIGN;

    r->phase = FILL;
    if (r->ended && !r->is_overfull)
        return flush(r);
    if (full >= SEGMENT_BYTES_MIN)
        return resize(r, full);
    if (m->previous_first != 0 || m->first == 1 || behind->previous_first >= m->first ||
        behind->first != r->next || memcmp(behind->before, r->digest, SHA256_BYTES) != 0)
        return -EILSEQ;
    r->phase = JOIN; /* with this size, the records of `behind` end where they did */
    return resize(r, behind->segment_bytes + r->offset - LOG_ALIGN);
}

/* There are no more records to add. Do they fit the ones behind them? */
static int take_end(struct log_rebuild *r)
{
    const struct log_damage *m = &r->damage;
    bool all = r->next > m->to;
    int e;

    if (r->at == 0 && r->out_bytes == 0)
        begin(r, 0);
    /* The missing records may end several segments further on. The segment that follows this one
     * must begin behind it. */
    if (!all && (m->rest != 0 || !m->linked || (!m->last && !m->missing)))
        return -EILSEQ;
    if (all && m->anchored && memcmp(r->digest, m->after, SHA256_BYTES) != 0)
        return -EILSEQ;
    if (m->rest != 0 && (r->offset != m->rest || r->ended))
        return -EILSEQ;
    if (r->behind.file >= 0)
        return end_in_gap(r);
    if (m->rest == 0 && !m->last && !r->ended)
        return -EILSEQ;
    e = flush(r);
    assert(e < 0 || r->at == r->offset);
    r->phase = m->rest != 0 ? COPY_REST : FILL;
    return e;
}

int log_rebuild_step(struct log_rebuild *r)
{
    const struct log_damage *m = &r->damage;
    int e = 0;

    assert(r->file >= 0);
    if (r->phase == COPY_GOOD) {
        e = copy_good(r, m->offset);
        if (e == 0)
            r->phase = TAKE_RECORDS;
    }
    if (e == 0 && r->phase == TAKE_RECORDS && r->next > m->to) /* only the header was bad */
        e = take_end(r);
    if (e == 0 && r->phase == JOIN) {
        e = join(r);
        if (e == 0)
            r->phase = FILL;
    }
    if (e == 0 && r->phase == COPY_REST) {
        e = copy(r, m->bytes);
        if (e == 0)
            r->phase = FILL;
    }
    /* A segment that is not the last one, and ended with its seal, is as long as its content. */
    if (e == 0 && r->phase == FILL) {
        e = m->last || (m->rest == 0 && !r->sealed) ? fill(r) : 0;
        if (e == 0)
            r->phase = WHOLE;
    }
    return e;
}

uint64_t log_rebuild_next(const struct log_rebuild *r)
{
    return r->phase == TAKE_RECORDS && r->next <= r->damage.to ? r->next : 0;
}

uint64_t log_rebuild_term(const struct log_rebuild *r) { return r->term; }

/* Could the record be at this place? */
static bool fits(const struct log_rebuild *r, const uint8_t *before,
                 const struct log_record *record)
{
    uint64_t end = r->offset + record_bytes(record->payload_bytes);

    assert(record->index == r->next && record->payload_bytes <= LOG_RECORD_BYTES_MAX);
    if (before != NULL && r->linked && memcmp(before, r->digest, SHA256_BYTES) != 0)
        return false;
    if (record->term < r->term || record->time_ns < r->time_ns)
        return false;
    return runs_to_gap_end(r, record->index) ||
           end <= (r->damage.rest != 0 ? r->damage.rest : r->damage.segment_bytes);
}

int log_rebuild_add(struct log_rebuild *r, const uint8_t *before, const struct log_record *record,
                    const void *payload, uint32_t payload_crc)
{
    int e;

    assert(r->phase == TAKE_RECORDS && r->next <= r->damage.to && (before != NULL || r->linked));
    if (!fits(r, before, record))
        return -EILSEQ;
    if (!r->linked)
        memcpy(r->digest, before, SHA256_BYTES);
    r->linked = true;
    e = append(r, record, payload, payload_crc);
    if (e < 0)
        return e;
    r->is_overfull = r->ended;
    r->ended = r->ended || segment_ends(r->damage.segment_bytes, r->offset, record->type);
    if (r->next <= r->damage.to && !r->sealed && (!r->ended || runs_to_gap_end(r, record->index)))
        return 1;
    return take_end(r);
}

int log_rebuild_commit(struct log_rebuild *r)
{
    struct segment old = { .epoch = r->damage.epoch, .first = r->damage.first };
    const struct disk_ops *ops = r->disk->ops;
    char name[SEGMENT_NAME_BYTES];
    int e = 0;

    assert(r->phase == WHOLE && r->out_bytes == 0);
    if (!r->damage.missing)
        e = segment_index_remove(&old, r->disk);
    if (e == 1)
        e = ops->sync_dir(r->disk);
    /* The record in the place of the segment's first one is of another epoch. */
    if (e == 0 && !r->damage.missing && old.epoch != r->segment.epoch) {
        segment_name(&old, name);
        e = ops->remove(r->disk, name);
        if (e == -ENOENT) /* it is packed, and the new file hides it */
            e = 0;
        if (e == 0)
            e = ops->sync_dir(r->disk);
    }
    segment_name(&r->segment, name);
    if (e == 0)
        e = ops->rename(r->disk, SEGMENT_REPAIR, name);
    if (e == 0)
        e = ops->sync_dir(r->disk);
    if (e < 0)
        return e;
    ops->close(r->disk, r->file);
    r->file = -1;
    return 0;
}

int log_rebuild_enter(const struct log_rebuild *r, struct log *l)
{
    struct segment_list *list = &l->segments;
    const struct segment *before = segment_list_find(list, r->segment.first);
    struct segment s = r->segment;

    assert(r->file < 0 && r->phase == WHOLE);
    if (before == NULL || before->first == s.first || before == &list->at[list->n - 1])
        return 0;
    s.bytes = r->at;
    if (segment_list_add(list, s) < 0)
        return -ENOMEM;
    qsort(list->at, list->n, sizeof *list->at, segment_compare);
    return 0;
}
