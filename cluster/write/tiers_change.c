/*
 * tiers_change.c - what the log's owner does to packs when the log loses its beginning or its end,
 * or does not open.
 *
 * A pack's name says which of its segments count, so dropping some needs no room on the disk. Only
 * a failover or a repair ever cuts packed segments.
 */
#include "cluster/disk/tiers_private.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/log/ahead.h"
#include "cluster/read/pack_segments.h"

/* Renames the pack to the part of it that lies within first..last, or removes it. Returns 1, 0 if
 * all of it stays, or the disk's error. */
static int narrow(struct disk *d, const struct pack_name *name, uint64_t first, uint64_t last)
{
    char from[PACK_FILE_NAME_BYTES], to[PACK_FILE_NAME_BYTES];
    struct pack_name n = *name;
    int e;

    assert(n.first > 0 && n.first <= n.last);
    if (n.first >= first && n.last <= last)
        return 0;
    n.first = n.first > first ? n.first : first;
    n.last = n.last < last ? n.last : last;
    pack_name_format(name, from);
    pack_name_format(&n, to);
    e = n.first > n.last ? d->ops->remove(d, from) : d->ops->rename(d, from, to);
    return e < 0 && e != -ENOENT ? e : 1;
}

int tiers_prune(struct disk *d, uint64_t last)
{
    struct segment_list list;
    int e = tiers_local_packs(&list, d);

    assert(last < UINT64_MAX);
    for (size_t i = 0; e >= 0 && i < list.packs; i++)
        e = narrow(d, &list.pack[i], last + 1, UINT64_MAX);
    segment_list_fini(&list);
    return e < 0 ? e : 0;
}

int tiers_cut(struct disk *d, uint64_t first)
{
    struct segment_list list;
    int e = tiers_read_names(&list, d);

    assert(first > 0);
    for (size_t i = list.packs; e == 0 && i > 0; i--) {
        e = list.pack[i - 1].stub ? 0 : narrow(d, &list.pack[i - 1], 1, first - 1);
        if (e == 1)
            e = d->ops->sync_dir(d);
    }
    segment_list_fini(&list);
    return e;
}

int tiers_cut_stubs(struct disk *d, uint64_t first, uint64_t base)
{
    struct segment_list list = { 0 };
    /* Before the directory is read: a stub either has its name by then, or never gets it. */
    int e = d->ops->remove(d, STUB_TEMPORARY);

    assert(base < first);
    if (e == 0 || e == -ENOENT)
        e = tiers_read_names(&list, d);
    for (size_t i = 0; e >= 0 && i < list.packs; i++) {
        if (list.pack[i].stub && list.pack[i].last >= first)
            e = narrow(d, &list.pack[i], 1, base);
    }
    if (e >= 0 && list.packs > 0)
        e = d->ops->sync_dir(d);
    segment_list_fini(&list);
    return e;
}

static int copy_file(struct disk *d, int from, int to, uint64_t bytes)
{
    struct ahead a = { .file = -1, .buf = aligned_alloc(LOG_ALIGN, AHEAD_BYTES), .patch = true };
    int e = 0;

    assert(tiers_is_packed(from) && !tiers_is_packed(to));
    if (a.buf == NULL)
        return -ENOMEM;
    ahead_begin(&a, d, from, bytes, AHEAD_PIECE);
    for (uint64_t at = 0, n; e == 0 && at < bytes; at += n) {
        const void *p;

        n = bytes - at < LOG_RECORD_BYTES_MAX ? bytes - at : LOG_RECORD_BYTES_MAX;
        e = ahead_get(&a, at, n, &p);
        if (e == 0)
            e = a.failure < 0 ? a.failure : d->ops->write_now(d, to, p, n, at);
    }
    ahead_drop(&a);
    free(a.buf);
    return e;
}

/* Writes the first bytes of an open packed segment into its own file. */
static int write_file(struct disk *d, int from, const struct segment *s, uint64_t bytes)
{
    char name[SEGMENT_NAME_BYTES];
    int to = -1, e = d->ops->remove(d, TIERS_UNPACK);

    assert(tiers_is_packed(from) && bytes % LOG_ALIGN == 0);
    segment_name(s, name);
    if (e == 0 || e == -ENOENT)
        e = to = d->ops->open(d, TIERS_UNPACK, true);
    if (to >= 0) {
        e = copy_file(d, from, to, bytes);
        d->ops->close(d, to);
    }
    if (e == 0)
        e = d->ops->rename(d, TIERS_UNPACK, name);
    if (e < 0)
        (void)d->ops->remove(d, TIERS_UNPACK);
    return e < 0 ? e : d->ops->sync_dir(d);
}

int tiers_unpack(struct disk *d, const struct segment *s)
{
    char name[SEGMENT_NAME_BYTES];
    int from, e;

    segment_name(s, name);
    from = d->ops->open(d, name, false);
    if (from < 0)
        return from;
    e = tiers_is_packed(from) ? write_file(d, from, s, (uint64_t)d->ops->size(d, from)) : 0;
    d->ops->close(d, from);
    return e;
}

/* Fetches the segment with this record, if it leads to the local one after it. */
static int fetch_segment(struct disk *d, uint64_t first, uint64_t index, struct segment *ret)
{
    const int from = tiers_open_copy(d, index, ret);
    const struct pack_segment *s = from >= 0 ? tiers_packed(d, from)->segment : NULL;
    const struct segment *next, *same;
    uint8_t digest[SHA256_BYTES];
    struct segment_list list;
    int e;

    if (s == NULL)
        return from;
    e = segment_list_read(&list, d);
    next = segment_list_find(&list, s->range.last + 1);
    same = segment_list_find(&list, s->range.last);
    if (e == 0 && (next == NULL || next->first != s->range.last + 1 || ret->first < first ||
                   (same != NULL && same->first >= ret->first && segment_compare(same, ret) != 0)))
        e = -ENOENT; /* the segments here begin elsewhere */
    if (e == 0)
        e = segment_digest_before(d, next, digest);
    if (e == 0 && memcmp(digest, s->range.after, SHA256_BYTES) != 0)
        e = -ENOENT;
    if (e == 0) /* only a seal ends a segment that still has room */
        e = write_file(d, from, ret,
                       s->segment_bytes - s->end_offset < LOG_RECORD_BYTES_MAX ? s->segment_bytes
                                                                               : s->end_offset);
    segment_list_fini(&list);
    d->ops->close(d, from);
    return e;
}

int tiers_fetch(struct disk *d, uint64_t first, uint64_t last)
{
    struct segment s = { .first = last + 1 };
    struct segment_list list;
    int e = tiers_read_names(&list, d);

    assert(first > 0 && first <= last);
    segment_list_fini(&list);
    while (e == 0 && s.first > first)
        e = fetch_segment(d, first, s.first - 1, &s);
    return e;
}

/* Reads the directory, which may have a year of stubs, only if the file has another name now. */
static int find_first(struct disk *d)
{
    char name[SEGMENT_NAME_BYTES];
    struct segment_list list;
    int e;

    snprintf(name, sizeof name, TIERS_FIRST_FORMAT, d->tiers->archived_first);
    e = d->tiers->archived_first > 0 ? d->ops->open(d, name, false) : -ENOENT;
    if (e >= 0) {
        d->ops->close(d, e);
        return 0;
    }
    e = tiers_read_names(&list, d);
    segment_list_fini(&list);
    return e;
}

static int set_first(struct disk *d, uint64_t first, bool create, bool lowers)
{
    char from[SEGMENT_NAME_BYTES], to[SEGMENT_NAME_BYTES];
    int e = find_first(d);
    const uint64_t before = d->tiers->archived_first;
    const bool moves = lowers ? first < before : first > before;

    assert(first > 0);
    if (before == 0 && !create)
        return e;
    snprintf(from, sizeof from, TIERS_FIRST_FORMAT, before);
    snprintf(to, sizeof to, TIERS_FIRST_FORMAT, first);
    if (e == 0 && before == 0) {
        e = pack_marker_make(d);
        if (e == 0 && (e = d->ops->open(d, to, true)) >= 0)
            d->ops->close(d, e);
    } else if (e == 0 && moves) {
        e = d->ops->rename(d, from, to);
    }
    if (e >= 0 && moves)
        d->tiers->archived_first = first;
    return e < 0 ? e : d->ops->sync_dir(d);
}

int tiers_set_first(struct disk *d, uint64_t first) { return set_first(d, first, true, false); }
int tiers_raise_first(struct disk *d, uint64_t first) { return set_first(d, first, false, false); }
int tiers_lower_first(struct disk *d, uint64_t first) { return set_first(d, first, false, true); }
