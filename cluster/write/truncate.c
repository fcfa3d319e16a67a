/*
 * truncate.c - removes the end of the log so that it never comes back.
 *
 * The steps have this order, so that after a crash at any point, the next start can finish the same
 * cut: the mark gets the index where the cut begins (both slots durable); the indexes of all
 * segments that change are removed; later segments are removed, the last first; the rest of the
 * last remaining segment is overwritten with zeros; the mark says that the cut is over. If that
 * segment's file had been cut behind its seal, it gets its full length back before all this (zeros
 * without disk space, which the overwriting then takes), because the last segment is never a short
 * one.
 */
#include "cluster/write/log_private.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/write/place.h"

int cut_own(struct log *l, struct segment *s)
{
    char name[SEGMENT_NAME_BYTES];
    int dir = disk_real_dir(l->disk);

    assert(l->in_flight == 0);
    if (s->tier == SEGMENT_PACKED) {
        int e = tiers_unpack(l->disk, s);

        if (e < 0)
            return e;
        s->tier = SEGMENT_PLAIN;
        s->hides_packed = true;
    }
    segment_name(s, name);
    return dir < 0 ? 0 : place_own(dir, name);
}

int cut_segment(struct disk *d, const struct segment *s)
{
    char name[SEGMENT_NAME_BYTES];
    int e = segment_is_in_pack(s) ? tiers_cut(d, s->first) : 0;

    segment_name(s, name);
    if (e == 0)
        e = d->ops->remove(d, name);
    return e == -ENOENT && segment_is_in_pack(s) ? 0 : e;
}

static int remove_indexes(struct log *l, size_t keep)
{
    int removed = 0, e = 0;

    for (size_t i = keep > 0 ? keep - 1 : 0; e >= 0 && i < l->segments.n; i++) {
        e = segment_index_remove(&l->segments.at[i], l->disk);
        removed |= e;
    }
    return e < 0 ? e : removed > 0 ? l->disk->ops->sync_dir(l->disk) : 0;
}

static int remove_segments(struct log *l, size_t keep)
{
    int e;

    assert(keep <= l->segments.n);
    if (keep == l->segments.n)
        return 0;
    while (l->segments.n > keep) {
        e = cut_segment(l->disk, &l->segments.at[l->segments.n - 1]);
        if (e < 0)
            return e;
        l->segments.n--;
    }
    return l->disk->ops->sync_dir(l->disk);
}

static int write_zeros(struct log *l, int file, uint64_t offset, uint64_t end)
{
    uint64_t bytes;
    int e = 0;

    for (; e == 0 && offset < end; offset += bytes) {
        bytes = end - offset < PREPARE_BYTES ? end - offset : PREPARE_BYTES;
        e = l->disk->ops->write_now(l->disk, file, l->zeros, bytes, offset);
    }
    return e;
}

int cut_run(struct log *l, const struct cut *c)
{
    int e = 0;

    assert(c->from > l->origin.index && l->in_flight == 0);
    if (l->mark.cut_from != c->from)
        e = log_mark_write(l, c->from - 1, c->from);
    if (e == 0)
        e = remove_indexes(l, c->keep);
    if (e == 0)
        e = remove_segments(l, c->keep);
    if (e == 0 && c->keep > 0 && l->segments.at[c->keep - 1].hides_packed)
        e = tiers_cut(l->disk, l->segments.at[c->keep - 1].first);
    if (e == 0 && c->file >= 0)
        e = write_zeros(l, c->file, c->offset, c->dirty_end);
    if (e == 0)
        e = log_mark_write(l, c->from - 1, 0);
    return e < 0 ? log_fail(l, e) : 0;
}

/* Reads the segment up to record index, and leaves s behind it. */
static int find_end(struct scan *s, struct log *l, const struct segment *segment, uint64_t index,
                    void *buf)
{
    const struct record_header *h;
    bool last = segment == &l->segments.at[l->segments.n - 1];
    int e = scan_open(s, l->disk, segment, last, buf);

    while (e == 0 && s->index <= index)
        if (scan_next(s, &h) != SCAN_RECORD)
            e = -EILSEQ;
    if (e < 0)
        scan_close(s);
    return e;
}

/* The log ends at the position of s, and its file becomes the tail. */
static void take_position(struct log *l, struct scan *s)
{
    l->last_term = s->term;
    l->last_time_ns = s->time_ns;
    memcpy(l->digest, s->digest, SHA256_BYTES);
    prepare_tail(l, s);
}

static void take_origin(struct log *l)
{
    l->last_term = l->origin.term;
    l->last_time_ns = l->origin.time_ns;
    memcpy(l->digest, l->origin.digest, SHA256_BYTES);
    l->tail = (struct tail){ .file = -1, .ended = true };
}

int cut_make_full(struct log *l, struct scan *s, struct segment *segment)
{
    uint64_t full = s->header.segment_bytes;
    int e;

    assert(s->file >= 0 && s->segment.bytes <= full && segment->first == s->segment.first);
    /* An unpacked segment has its full length already, but the list may have the one before. */
    e = s->segment.bytes < full ? l->disk->ops->truncate(l->disk, s->file, full) : 0;
    if (e == 0)
        s->segment.bytes = segment->bytes = full;
    return e < 0 ? log_fail(l, e) : 0;
}

/* The space that the cut needs: the zeros behind the remaining records take the space that sealing
 * gave back. */
static int take_back(struct log *l, struct scan *s, struct segment *segment)
{
    uint64_t missing = s->header.segment_bytes - s->segment.bytes;

    assert(missing < s->header.segment_bytes);
    prepare_check_free(l);
    return l->free_bytes < missing ? -ENOSPC : cut_make_full(l, s, segment);
}

/* Does the last segment have less disk space than its length? A sealed segment gives space back,
 * and a start only restores its length. */
static bool may_be_sparse(const struct log *l) { return l->tail.file < 0 || l->tail.sparse; }

static int truncate_to(struct log *l, uint64_t from, void *buf)
{
    struct scan s = { .file = -1 };
    struct cut c = { .from = from, .keep = l->segments.n, .file = -1 };
    int e = 0;

    while (c.keep > 0 && l->segments.at[c.keep - 1].first >= from)
        c.keep--;
    /* The last one is the log's own since the start, unless it came in a pack. */
    if (c.keep > 0 && (c.keep < l->segments.n || l->tail.file < 0))
        e = cut_own(l, &l->segments.at[c.keep - 1]);
    if (e < 0)
        return e == -ENOSPC ? e : log_fail(l, e);
    if (c.keep > 0) {
        /* Runs before any change, so that damage found here refuses the cut. */
        e = find_end(&s, l, &l->segments.at[c.keep - 1], from - 1, buf);
        if (e < 0)
            return log_fail(l, e);
        e = take_back(l, &s, &l->segments.at[c.keep - 1]);
        if (e < 0) {
            scan_close(&s);
            return e;
        }
        c.file = s.file;
        c.offset = s.offset;
        c.dirty_end =
            c.keep == l->segments.n && !may_be_sparse(l) ? l->tail.offset : s.segment.bytes;
    }
    assert(c.keep > 0 || from == l->origin.index + 1);
    assert(c.offset <= c.dirty_end);
    e = cut_run(l, &c);
    if (e < 0) {
        scan_close(&s);
        return e;
    }
    if (l->tail.file >= 0)
        l->disk->ops->close(l->disk, l->tail.file);
    if (c.keep > 0)
        take_position(l, &s);
    else
        take_origin(l);
    l->last_index = l->persisted = from - 1;
    return 0;
}

int log_cut_room(struct log *l, uint64_t from)
{
    uint64_t bytes = l->config.segment_bytes; /* the most to fill a segment up again, or copy it */

    if (l->segments.n == 0 || (from > l->segments.at[l->segments.n - 1].first && !may_be_sparse(l)))
        return 0;
    if (l->prepare != PREPARE_READY)
        bytes += l->config.segment_bytes + l->config.disk_free_bytes_min;
    prepare_check_free(l);
    return l->free_bytes < bytes ? -ENOSPC : 0;
}

int log_truncate(struct log *l, uint64_t from)
{
    void *buf;
    int e;

    if (l->error < 0)
        return l->error;
    assert(l->in_flight == 0 && l->persisted == l->last_index);
    if (from <= l->origin.index || from > l->last_index + 1)
        return -EINVAL;
    if (from == l->last_index + 1)
        return 0;
    buf = aligned_alloc(LOG_ALIGN, SCAN_BYTES);
    if (buf == NULL)
        return -ENOMEM;
    e = truncate_to(l, from, buf);
    free(buf);
    return e;
}
