/*
 * log_reader.c - finds and reads single records while the log's owner goes on.
 *
 * A segment is found by its name, a record in it by walking the headers before it. All offsets are
 * kept, for the WAYS segments used last, which saves another walk. These offsets are only hints: if
 * a header does not fit, the search begins anew, and a file that was removed since is closed.
 *
 * Records that are wanted in order come from pieces of the file that are read ahead. Such a piece
 * may be older than the file. So if a record is missing or incomplete in memory, it is read from
 * the disk before that is reported. A record in memory may also have been cut from the log since,
 * unless it was committed when the piece was read. So the piece is dropped before a record above
 * that index is looked for.
 *
 * A reader with a disk of its own takes the records up to its bound through the page cache, so that
 * the disk is read once for all readers. It then reads no byte that the owner may still write
 * (reach()). If another program has cached such bytes, the kernel drops them with the owner's
 * direct write. All other records are read directly, and so is one that the cache does not give.
 *
 * Such a reader skips the headers of records whose sizes the node remembers (recent.h). In a long
 * read through a committed segment, it lets the kernel read ahead, which uses larger pages. It then
 * copies about one record at a time, so the record is still in the CPU's cache when it is used.
 *
 * Thread:  one owner, any thread.  Memory:  allocated on opening, ways grow with the segments.
 */
#include "base/alloc.h"
#include "cluster/log/ahead.h"
#include "cluster/disk/tiers_private.h"
#include "cluster/read/recent.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define WAYS         8
#define SINCE_TRIES  3u
#define SKIP_BYTES   (16u << 10) /* a walk among records of this size reads only their headers */
#define STREAM_BYTES (32u << 10) /* copied beyond the wanted bytes while the kernel reads ahead */

struct way {
    int file; /* -1: free */
    struct segment segment;
    uint32_t seed;
    enum disk_caching caching;
    uint64_t last_index; /* of the segment; UINT64_MAX if no later segment is known */
    uint64_t used;       /* the reader's count of gets at its last use */
    uint32_t *block;     /* where each record begins, in units of LOG_ALIGN */
    size_t n, room;
    uint64_t end_offset, end_index; /* how far it was walked: the next record */
};

struct log_reader {
    struct disk *disk;
    bool disk_is_ours, avoids_cache;
    struct segment_list list;
    struct way way[WAYS];
    uint64_t gets;
    uint64_t bound;      /* records up to here are never cut */
    uint64_t read_bound; /* the bound when the first bytes in memory were read */
    void *page;          /* LOG_ALIGN */
    struct ahead ahead;
    /* The place behind the last record that was read; next_index 0: none. */
    struct way *next_way;
    uint64_t next_index, next_offset;
};

static void way_close(struct log_reader *r, struct way *w)
{
    if (w->file >= 0) {
        if (r->ahead.file == w->file) {
            ahead_drop(&r->ahead);
            r->ahead.file = -1;
            r->next_index = 0;
        }
        r->disk->ops->close(r->disk, w->file);
    }
    free(w->block);
    *w = (struct way){ .file = -1 };
}

static struct log_reader *reader_new(void)
{
    struct log_reader *r = calloc(1, sizeof *r);

    if (r == NULL)
        return NULL;
    for (int i = 0; i < WAYS; i++)
        r->way[i].file = -1;
    r->ahead = (struct ahead){ .file = -1, .buf = aligned_alloc(LOG_ALIGN, AHEAD_BYTES) };
    r->page = aligned_alloc(LOG_ALIGN, LOG_ALIGN);
    if (r->ahead.buf == NULL || r->page == NULL) {
        free(r->ahead.buf);
        free(r->page);
        free(r);
        return NULL;
    }
    return r;
}

int log_reader_open(struct log_reader **ret, const char *dir)
{
    struct log_reader *r = reader_new();
    int e = r ? disk_real_open_shared(&r->disk, dir) : -ENOMEM;

    if (e < 0) {
        log_reader_close(r);
        return e;
    }
    r->disk_is_ours = true;
    tiers_set_reach(r->disk, TIERS_READER);
    *ret = r;
    return 0;
}

int log_reader_open_on(struct log_reader **ret, struct disk *d)
{
    struct log_reader *r = reader_new();

    if (r == NULL)
        return -ENOMEM;
    r->disk = d;
    *ret = r;
    return 0;
}

void log_reader_close(struct log_reader *r)
{
    if (r == NULL)
        return;
    if (r->disk != NULL)
        ahead_drop(&r->ahead);
    for (int i = 0; i < WAYS; i++)
        way_close(r, &r->way[i]);
    segment_list_fini(&r->list);
    if (r->disk_is_ours)
        r->disk->ops->fini(r->disk);
    free(r->ahead.buf);
    free(r->page);
    free(r);
}

/* There may be many readers and many stubs. So only the disk keeps the names of packs, and those of
 * stubs only while the archive is read. */
static int read_list_with(struct log_reader *r, enum tiers_reach reach)
{
    struct segment_list *l = &r->list;
    size_t local = 0;
    int e;

    segment_list_fini(l);
    if (r->disk_is_ours)
        tiers_set_reach(r->disk, reach);
    e = r->disk_is_ours ? tiers_list_reached(l, r->disk)
                        : segment_list_read_brief(l, r->disk, 0, 0);
    if (e == 0 && r->disk_is_ours && reach == TIERS_READER) {
        for (size_t i = 0; i < l->packs; i++)
            if (!l->pack[i].stub)
                l->pack[local++] = l->pack[i];
        e = tiers_expect(r->disk, l->pack, local);
    }
    free(l->pack);
    l->pack = NULL;
    l->packs = l->packs_room = 0;
    return e;
}

/* On the owner's disk, this saves reading the directory, which may have a year of stubs. */
static bool copy_list_of_log(struct log_reader *r)
{
    const struct segment_list *from = r->disk->tiers->of_log;

    if (from == NULL || from->n == 0 || !ALLOC_GROW(r->list.at, r->list.room, from->n))
        return false;
    memcpy(r->list.at, from->at, from->n * sizeof *from->at);
    r->list.n = from->n;
    return true;
}

/* Lists the archived segments only if the record is not a local one, since they may be many. */
static int read_list(struct log_reader *r, uint64_t index)
{
    int e = read_list_with(r, TIERS_READER);

    if (e == 0 && r->disk_is_ours && r->list.archived_first > 0 &&
        segment_list_find(&r->list, index) == NULL)
        e = read_list_with(r, TIERS_ALL);
    return e;
}

static int open_way(struct log_reader *r, struct way *w, const struct segment *s)
{
    const struct disk_ops *ops = r->disk->ops;
    bool last = s == &r->list.at[r->list.n - 1];
    struct segment_header header;
    const char *why;
    char name[SEGMENT_NAME_BYTES];
    int64_t n;

    way_close(r, w);
    segment_name(s, name);
    w->file = ops->open(r->disk, name, false);
    if (w->file < 0) {
        int e = w->file;

        w->file = -1;
        return e;
    }
    n = ops->size(r->disk, w->file);
    w->segment = *s;
    w->segment.bytes = n < 0 ? 0 : (uint64_t)n;
    /* If this was the last segment when the list was read, it may have been cut since. Then this
     * returns -EILSEQ, and log_reader_get() reads the list again. */
    if (n >= 0)
        n = segment_read(r->disk, w->file, &w->segment, last, r->page, &header, &why);
    if (n < 0) {
        way_close(r, w);
        return ahead_error(n);
    }
    w->seed = record_seed(header.before);
    w->end_offset = LOG_ALIGN;
    w->end_index = s->first;
    return 0;
}

/* Was the open file removed or replaced? A backup may still have a link to it. */
static bool is_gone(const struct log_reader *r, const struct way *w)
{
    char name[SEGMENT_NAME_BYTES];

    if (w->file < 0 || !r->disk_is_ours)
        return false;
    segment_name(&w->segment, name);
    return !tiers_is_named(r->disk, w->file, name);
}

/* The segment of that entry which has the record. A stub that cannot be read fails again later. */
static struct segment segment_in(struct log_reader *r, const struct segment *entry, uint64_t index)
{
    struct segment s = *entry;
    int file;

    assert(index >= s.first);
    if (s.epoch == SEGMENT_STUB_EPOCH && (file = tiers_open_stub(r->disk, index, &s)) >= 0)
        r->disk->ops->close(r->disk, file);
    return s;
}

/* Returns the way of that segment: an open one if it is still that file, or a new one. */
static int get_way(struct log_reader *r, const struct segment *entry, uint64_t index,
                   struct way **ret)
{
    const struct segment in = segment_in(r, entry, index),
                         *s = in.epoch == entry->epoch ? entry : &in;
    struct way *oldest = &r->way[0];

    for (int i = 0; i < WAYS; i++) {
        struct way *w = &r->way[i];

        if (is_gone(r, w))
            way_close(r, w);
        if (w->file >= 0 && w->segment.first == s->first && w->segment.epoch == s->epoch) {
            *ret = w;
            w->used = ++r->gets;
            return 0;
        }
        if (w->used < oldest->used)
            oldest = w;
    }
    *ret = oldest;
    oldest->used = ++r->gets;
    return open_way(r, oldest, s);
}

/* A record of `bytes` bytes was found at (offset, index). If the way ended there, it is
 * extended. */
static int way_extend(struct way *w, uint64_t index, uint32_t bytes)
{
    if (index != w->end_index)
        return 0;
    if (!ALLOC_GROW(w->block, w->room, w->n + 1))
        return -ENOMEM;
    assert(w->end_offset / LOG_ALIGN <= UINT32_MAX);
    w->block[w->n++] = (uint32_t)(w->end_offset / LOG_ALIGN);
    assert(w->end_offset % LOG_ALIGN == 0 && bytes % LOG_ALIGN == 0);
    w->end_index++;
    w->end_offset += bytes;
    return 0;
}

static enum disk_caching caching_for(const struct log_reader *r, const struct way *w,
                                     uint64_t index)
{
    if (!r->disk_is_ours || r->avoids_cache || index > r->bound || tiers_is_packed(w->file))
        return DISK_DIRECT;
    return w->last_index < r->bound && r->ahead.piece == AHEAD_PIECE ? DISK_STREAMED : DISK_CACHED;
}

/* Prepares a read of record index up to the offset `end`. Each later record takes at least a page,
 * so a page for each one up to `last` may be read ahead without leaving them. */
static void reach(struct log_reader *r, struct way *w, uint64_t index, uint64_t end, uint64_t last)
{
    const enum disk_caching caching = caching_for(r, w, index);

    assert(end <= w->segment.bytes);
    if (caching != w->caching) {
        if (caching == DISK_DIRECT || w->caching == DISK_DIRECT)
            ahead_drop(&r->ahead);
        disk_real_cache(r->disk, w->file, caching);
        w->caching = caching;
    }
    r->ahead.file_bytes = w->segment.bytes;
    /* In a pack, reading ahead hides no wait, and unpacks frames that may never be wanted. */
    if (tiers_is_packed(w->file))
        r->ahead.file_bytes = end;
    if (caching == DISK_STREAMED)
        r->ahead.file_bytes = MIN(end + STREAM_BYTES, w->segment.bytes);
    if (caching == DISK_CACHED && last - index < (w->segment.bytes - end) / LOG_ALIGN)
        r->ahead.file_bytes = end + (last - index) * LOG_ALIGN;
}

/* Returns the checked header of record index at offset, borrowed. last: as for reach(). */
static int get_header(struct log_reader *r, struct way *w, uint64_t offset, uint64_t index,
                      uint64_t last, const struct record_header **ret)
{
    const void *p;
    int e;

    assert(w->file >= 0 && w->file == r->ahead.file && offset >= LOG_ALIGN);
    if (offset + LOG_ALIGN > w->segment.bytes)
        return -ENOENT;
    reach(r, w, index, offset + LOG_ALIGN, last);
    e = ahead_get(&r->ahead, offset, LOG_ALIGN, &p);
    if (e < 0)
        return e == -ENODATA ? -ENOENT : e; /* the file was cut behind its seal */
    if (record_is_zero(p, LOG_ALIGN))
        return -ENOENT;
    *ret = p;
    if (record_check_header(p, w->seed, offset) != NULL || (*ret)->agreed.index != index)
        return -EILSEQ;
    return 0;
}

/* Finds the record's offset, and walks there from the last one that is known. */
static int find_offset(struct log_reader *r, struct way *w, uint64_t index, uint64_t *ret)
{
    /* After a wrong hint, log_reader_get() tries again with direct reads, and so without hints. */
    const struct recent *hints =
        caching_for(r, w, index) != DISK_DIRECT ? recent_of_process() : NULL;
    const struct record_header *h;
    int e = 0;

    assert(index >= w->segment.first && w->end_index == w->segment.first + w->n);
    if (tiers_is_packed(w->file))
        return tiers_find(r->disk, w->file, index, ret);
    if (index < w->end_index) {
        *ret = (uint64_t)w->block[index - w->segment.first] * LOG_ALIGN;
        return 0;
    }
    while (e == 0 && w->end_index < index) {
        const bool skips =
            w->n == 0 || w->end_offset - (uint64_t)w->block[w->n - 1] * LOG_ALIGN >= SKIP_BYTES;
        const uint32_t hint = recent_size_hint(hints, w->end_index);

        if (hint > 0) {
            e = way_extend(w, w->end_index, hint);
            continue;
        }
        e = get_header(r, w, w->end_offset, w->end_index,
                       skips ? w->end_index : MIN(index, r->bound), &h);
        if (e == 0)
            e = way_extend(w, w->end_index, record_bytes(h->agreed.payload_bytes));
    }
    *ret = w->end_offset;
    return e;
}

/* Reads the record at offset into buf, or lets *ret point into what was read ahead. */
static int read_at(struct log_reader *r, struct way *w, uint64_t offset, uint64_t index, void *buf,
                   size_t cap, const void **ret)
{
    const struct record_header *h;
    const void *p;
    uint32_t bytes;
    int e = get_header(r, w, offset, index, r->bound, &h);

    if (e < 0)
        return e;
    bytes = record_bytes(h->agreed.payload_bytes);
    if (bytes > cap)
        return -ENOBUFS;
    if (offset + bytes > w->segment.bytes)
        return -EILSEQ;
    reach(r, w, index, offset + bytes, r->bound);
    e = ahead_get(&r->ahead, offset, bytes, &p);
    if (e < 0)
        return e == -ENODATA ? -ENOENT : e;
    if (record_check_payload(p) != NULL)
        return -EILSEQ;
    *ret = buf != NULL ? memcpy(buf, p, bytes) : p;
    r->next_way = w;
    r->next_index = index + 1;
    r->next_offset = offset + bytes;
    return way_extend(w, index, bytes);
}

/* One try, with the segments that are known; next: the record behind the one read last. */
static int try_get(struct log_reader *r, uint64_t index, bool next, void *buf, size_t cap,
                   const void **ret)
{
    const struct segment *s = segment_list_find(&r->list, index);
    uint32_t piece = AHEAD_PIECE_MIN;
    struct way *w;
    uint64_t offset;
    bool there;
    int e;

    if (s == NULL)
        return -ENOENT;
    e = get_way(r, s, index, &w);
    there = e == 0;
    if (e == 0) {
        w->last_index = s != &r->list.at[r->list.n - 1] ? s[1].first - 1 : UINT64_MAX;
        /* Reads the next segment in pieces of the same size, but at the log's end in small ones. */
        if (next && r->ahead.piece > piece && w->file != r->ahead.file)
            piece = r->ahead.piece;
        ahead_begin(&r->ahead, r->disk, w->file, w->segment.bytes, piece);
    }
    if (e == 0)
        e = find_offset(r, w, index, &offset);
    if (e == 0)
        e = read_at(r, w, offset, index, buf, cap, ret);
    /* A segment behind which there is another has all of its records. */
    if (e == -ENOENT && there && s != &r->list.at[r->list.n - 1])
        e = -EILSEQ;
    if (e < 0 && e != -EINPROGRESS)
        way_close(r, w); /* it may be out of date: a truncation, a new segment */
    return e;
}

void log_reader_bound(struct log_reader *r, uint64_t index)
{
    if (index > r->bound)
        r->bound = index;
}

void log_reader_begin(struct log_reader *r, uint64_t first)
{
    for (int i = 0; r != NULL && i < WAYS; i++) {
        if (r->way[i].file >= 0 && r->way[i].segment.first < first)
            way_close(r, &r->way[i]);
    }
}

void log_reader_rest(struct log_reader *r)
{
    for (int i = 0; r != NULL && i < WAYS; i++) {
        if (is_gone(r, &r->way[i]))
            way_close(r, &r->way[i]);
    }
}

void log_reader_do_not_wait(struct log_reader *r) { tiers_do_not_wait(r->disk); }

uint32_t log_reader_crc(const void *buf)
{
    return ((const struct record_header *)buf)->payload_crc;
}

/* For a record that was not found. */
static bool is_archived(const struct log_reader *r, uint64_t index)
{
    const struct segment_list *l = &r->list;

    return r->disk_is_ours && l->archived_first > 0 && index >= l->archived_first &&
           (l->n == 0 || index < l->at[l->n - 1].first);
}

static bool may_be_cached(const struct log_reader *r, uint64_t index)
{
    const struct segment *s = segment_list_find(&r->list, index);

    return r->disk_is_ours && index <= r->bound && s != NULL && s->tier == SEGMENT_PLAIN;
}

int log_reader_get(struct log_reader *r, uint64_t index, void *buf, size_t cap,
                   struct log_record *ret, const void **ret_payload)
{
    bool next = index == r->next_index;
    const void *p;
    int e;

    assert(((uintptr_t)buf & (LOG_ALIGN - 1)) == 0 && cap >= LOG_ALIGN && index > 0);
    if (index > r->read_bound) {
        if (r->ahead.file >= 0)
            ahead_drop(&r->ahead);
        r->read_bound = r->bound;
    }
    e = next ? read_at(r, r->next_way, r->next_offset, index, buf, cap, &p) : -ENOENT;
    if (e < 0 && e != -EINPROGRESS && next && tiers_is_packed(r->next_way->file)) {
        way_close(r, r->next_way); /* which remembers the error */
        r->next_index = 0;
    }
    if (e == -ENOENT || e == -EILSEQ) {
        r->next_index = 0;
        e = try_get(r, index, next, buf, cap, &p);
    }
    if ((e == -ENOENT || e == -EILSEQ) && copy_list_of_log(r))
        e = try_get(r, index, next, buf, cap, &p);
    if (e == -ENOENT || e == -EILSEQ) {
        e = read_list(r, index);
        if (e == 0)
            e = try_get(r, index, next, buf, cap, &p);
    }
    if ((e == -ENOENT || e == -EILSEQ) && may_be_cached(r, index)) {
        r->avoids_cache = true;
        e = try_get(r, index, next, buf, cap, &p);
        r->avoids_cache = false;
    }
    /* The segment may have left the disk between the reading of the list and its own. */
    if (e == -ENOENT && is_archived(r, index) && (e = read_list_with(r, TIERS_ALL)) == 0)
        e = try_get(r, index, next, buf, cap, &p);
    if (e == -ENOENT && is_archived(r, index))
        e = tiers_unavailable("the entry is in the archive, and this node is still catching up");
    if (e == -EREMOTEIO) /* a stub may have come until the next try */
        segment_list_fini(&r->list);
    if (e < 0)
        return r->disk_is_ours ? tiers_note_result(e, index) : e;
    record_decode(p, ret);
    *ret_payload = (const uint8_t *)p + LOG_HEADER_BYTES;
    return 0;
}

uint64_t log_reader_epoch(struct log_reader *r, uint64_t index)
{
    const struct segment *s = segment_list_find(&r->list, index);
    const struct pack_segment *packed;
    struct way *w;

    if (s == NULL && read_list(r, index) == 0)
        s = segment_list_find(&r->list, index);
    if (s == NULL || get_way(r, s, index, &w) < 0 || !tiers_is_packed(w->file))
        return 0;
    packed = tiers_packed(r->disk, w->file)->segment;
    return index <= packed->range.last && segment_epoch(packed->range.last_term) == packed->epoch
               ? packed->epoch
               : 0;
}

int log_reader_first(struct log_reader *r, uint64_t *ret)
{
    int e = read_list(r, 0);

    if (e == 0 && r->list.n == 0)
        e = -ENOENT;
    if (e == 0)
        *ret = r->list.at[0].first;
    return e;
}

/* Skips the records of segment i that are known to be earlier than time_ns without a long read:
 * its first one, or whole frames of a pack. Returns 1 if that first record is earlier, or 0. */
static int skip_earlier(struct log_reader *r, size_t i, uint64_t time_ns, void *buf, size_t cap,
                        uint64_t *ret_index)
{
    const struct segment s = r->list.at[i];
    struct log_record record;
    const struct packed *p;
    const void *payload;
    struct way *w;
    uint32_t end;
    int e = s.tier != SEGMENT_PLAIN ? get_way(r, &r->list.at[i], s.first, &w) : 0;

    *ret_index = s.first;
    if (e < 0)
        return tiers_note_result(e, s.first);
    if (s.tier == SEGMENT_PLAIN || !tiers_is_packed(w->file)) {
        e = log_reader_get(r, s.first, buf, cap, &record, &payload);
        return e < 0 ? e : record.time_ns < time_ns;
    }
    p = tiers_packed(r->disk, w->file);
    end = s.epoch == SEGMENT_STUB_EPOCH ? p->pack->frames : p->segment->frame + p->segment->frames;
    for (uint32_t k = p->segment->frame; k < end; k++) {
        const struct pack_range *frame = &p->pack->frame[k].range;

        if (frame->last_time_ns < time_ns && frame->last <= p->file.name.last)
            *ret_index = frame->last + 1;
    }
    return p->segment->range.first_time_ns < time_ns;
}

/* Finds the record from which on the listed segments have to be read. */
static int search_list(struct log_reader *r, uint64_t time_ns, uint64_t last, void *buf, size_t cap,
                       uint64_t *ret_index)
{
    const size_t n = r->list.n;
    const uint64_t first = n > 0 ? r->list.at[0].first : last + 1;
    size_t low = 0, high = n; /* the answer is in segment low - 1, or begins segment low */

    *ret_index = first;
    while (high > 0 && r->list.at[high - 1].first > last)
        high--;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        uint64_t index;
        int e = skip_earlier(r, middle, time_ns, buf, cap, &index);

        if (e < 0 && (e != -ENOENT || middle + 1 < n)) /* the last one may be empty */
            return e;
        if (r->list.n < high || r->list.at[0].first != first) /* it was read again */
            return -ENOENT;
        if (e == 1) {
            low = middle + 1;
            *ret_index = index;
        } else {
            high = middle;
        }
    }
    return low > 0;
}

static int since(struct log_reader *r, uint64_t time_ns, uint64_t last, void *buf, size_t cap,
                 uint64_t *ret_index)
{
    struct log_record record;
    const void *payload;
    uint64_t index = 0;
    int e = read_list(r, UINT64_MAX);

    if (e == 0)
        e = search_list(r, time_ns, last, buf, cap, &index);
    if (e == 0 && r->list.archived_first > 0 && (e = read_list(r, 0)) == 0)
        e = search_list(r, time_ns, last, buf, cap, &index);
    for (; e >= 0 && index <= last; index++) {
        e = log_reader_get(r, index, buf, cap, &record, &payload);
        e = e == -EREMOTEIO && tiers_hole_at(index) != NULL ? 1 : e; /* its reader is told */
        if (e > 0 || (e == 0 && record.time_ns >= time_ns))
            break;
    }
    if (e >= 0)
        *ret_index = index <= last ? index : last + 1;
    return e < 0 ? e : 0;
}

int log_reader_since(struct log_reader *r, uint64_t time_ns, uint64_t last, void *buf, size_t cap,
                     uint64_t *ret_index)
{
    int e = since(r, time_ns, last, buf, cap, ret_index);

    /* The first segments may be removed at any time. */
    for (unsigned i = 0; e == -ENOENT && i < SINCE_TRIES; i++)
        e = since(r, time_ns, last, buf, cap, ret_index);
    return e;
}
