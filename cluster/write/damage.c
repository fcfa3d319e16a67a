/*
 * damage.c - finds the bad records of a segment, the facts that are still known about them, and the
 * records that are needed to mend it (struct log_damage). For rebuild.c, and for the code that
 * fetches these records.
 *
 * For a bad record, the chain's digest before it is known from the record before. The digest behind
 * it is known from the next whole record header in this segment, or from the next segment's header.
 * So as few records as possible have to come from other nodes, and they can be checked.
 *
 * Thread:  any, one owner of the disk.  Memory:  SCAN_BYTES.
 */
#include "cluster/write/log_private.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/disk/tiers_private.h"

/* Reads the header of a segment, which describes the record before it. Returns 1, 0 if the header
 * is damaged, too, or the disk's error. */
static int read_header(struct disk *d, const struct segment *s, bool last, void *buf,
                       struct segment_header *ret)
{
    struct scan scan;
    int e = scan_open(&scan, d, s, last, buf);

    if (e == -ENOENT || e == -EILSEQ)
        return 0;
    if (e < 0)
        return e;
    *ret = scan.header;
    scan_close(&scan);
    return 1;
}

static int anchor_at(struct disk *d, const struct segment *next, bool last, void *buf,
                     struct log_damage *ret)
{
    struct segment_header header;
    int e = read_header(d, next, last, buf, &header);

    assert(next->first > 1);
    ret->to = next->first - 1;
    if (e <= 0)
        return e;
    ret->anchored = true;
    memcpy(ret->after, header.before, SHA256_BYTES);
    return 1;
}

/* Finds the place where the file continues behind the bad part, by its own records. */
static bool anchor_inside(struct scan *s, uint64_t above, uint64_t limit, struct log_damage *ret)
{
    struct scan_anchor a;

    if (!scan_anchor(s, above, limit, &a))
        return false;
    assert(a.index > above && a.index < limit && a.offset >= s->offset);
    ret->to = a.index - 1;
    ret->rest = a.offset;
    ret->bytes = s->segment.bytes;
    ret->anchored = true;
    memcpy(ret->after, a.before, SHA256_BYTES);
    return true;
}

/* The size of a segment, by its header. If the header is bad, it is the size of the file, unless
 * the file was shortened to the seal that ends it. In that case, any size is right that has room
 * for a record at the seal's place. The configured size may have changed since. */
static uint64_t size_of(struct disk *d, const struct segment *s, uint64_t configured, void *buf)
{
    const struct segment_header *head = buf;
    const struct record_header *h = buf;
    char name[SEGMENT_NAME_BYTES];
    int64_t bytes, n = 0;
    int file;

    segment_name(s, name);
    file = d->ops->open(d, name, false);
    if (file < 0)
        return configured;
    if (d->ops->read(d, file, buf, LOG_ALIGN, 0) == LOG_ALIGN &&
        segment_check(head, s, head->segment_bytes) == NULL) {
        d->ops->close(d, file);
        return head->segment_bytes;
    }
    bytes = d->ops->size(d, file);
    if (bytes >= 2 * (int64_t)LOG_ALIGN && bytes % LOG_ALIGN == 0)
        n = d->ops->read(d, file, buf, LOG_ALIGN, (uint64_t)bytes - LOG_ALIGN);
    d->ops->close(d, file);
    if (n == LOG_ALIGN && h->magic == RECORD_MAGIC && h->agreed.type == LOG_SEAL)
        bytes += LOG_RECORD_BYTES_MAX;
    if (bytes > (int64_t)SEGMENT_BYTES_MAX)
        bytes = SEGMENT_BYTES_MAX;
    return n != LOG_ALIGN || bytes < (int64_t)SEGMENT_BYTES_MIN ? configured : (uint64_t)bytes;
}

static struct log_damage whole(struct disk *d, const struct damage_place *p, void *buf)
{
    const struct segment *s = &p->at[p->i];
    struct log_damage m = {
        .epoch = s->epoch,
        .first = s->first,
        .last = p->i + 1 == p->keep,
        .from = s->first,
        .offset = LOG_ALIGN,
        .segment_bytes = size_of(d, s, p->segment_bytes, buf),
        .previous_first = p->i > 0 ? p->at[p->i - 1].first : 0,
        .linked = p->linked,
        .term = p->linked ? p->term : 0,
        .time_ns = p->linked ? p->time_ns : 0,
    };

    assert(p->i < p->keep);
    memcpy(m.before, p->before, SHA256_BYTES);
    return m;
}

/* Reads the digest of the record before the segment from the first record, if that record's header
 * is whole. (A start that has a checkpoint does not read so far back.) Returns 1, 0 or the disk's
 * error. */
static int link_by_record(struct disk *d, const struct segment *s, void *buf,
                          uint8_t ret[SHA256_BYTES])
{
    const struct record_header *h = buf;
    char name[SEGMENT_NAME_BYTES];
    int64_t n;
    int file;

    segment_name(s, name);
    file = d->ops->open(d, name, false);
    if (file < 0)
        return file == -ENOENT ? 0 : file;
    n = d->ops->read(d, file, buf, LOG_ALIGN, LOG_ALIGN);
    d->ops->close(d, file);
    if (n != LOG_ALIGN || h->agreed.index != s->first ||
        record_check_header(h, record_seed(h->agreed.before), LOG_ALIGN) != NULL)
        return n < 0 && ahead_error(n) != -EILSEQ ? (int)n : 0;
    memcpy(ret, h->agreed.before, SHA256_BYTES);
    return 1;
}

/* The last segment may have whole records, even if its header is bad. */
static int last_segment(struct disk *d, const struct damage_place *p, void *buf,
                        struct log_damage *ret)
{
    struct log_damage m = whole(d, p, buf);
    struct scan scan;
    int e;

    m.to = p->durable;
    if (!p->linked) {
        e = link_by_record(d, &p->at[p->i], buf, m.before);
        if (e <= 0)
            return e;
        m.linked = true;
    }
    e = scan_open_headless(&scan, d, &p->at[p->i], m.before, buf);
    if (e < 0 && e != -ENOENT)
        return e;
    if (e == 0) {
        struct scan_rest rest;

        if (!anchor_inside(&scan, m.first - 1, UINT64_MAX, &m)) {
            scan_rest(&scan, &rest);
            if (rest.durable > m.to)
                m.to = rest.durable;
        }
        scan_close(&scan);
    }
    /* Nothing in the segment was ever durable, except for its name. */
    if (m.to + 1 < m.first)
        m.to = m.first - 1;
    *ret = m;
    return 0;
}

int damage_of_segment(struct disk *d, const struct damage_place *p, void *buf,
                      struct log_damage *ret)
{
    struct damage_place at = *p;
    int e = 0;

    *ret = (struct log_damage){ 0 };
    if (p->i + 1 == p->keep)
        return last_segment(d, p, buf, ret);
    for (; at.i + 1 < at.keep; at.i++) {
        struct log_damage m = whole(d, &at, buf);

        e = anchor_at(d, &at.at[at.i + 1], at.i + 2 == at.keep, buf, &m);
        if (e < 0)
            return e;
        if (e == 1 || at.linked)
            *ret = m;
        if (e == 1 || at.linked)
            return 0;
        /* The end of this segment is not known either. The next one is mended first, if its own end
         * is known. */
        at.linked = false;
    }
    return 0;
}

int damage_in_segment(struct scan *s, const struct segment *next, bool next_is_last,
                      uint64_t durable, struct log_damage *ret)
{
    struct log_damage m = {
        .epoch = s->segment.epoch,
        .first = s->segment.first,
        .last = next == NULL,
        .from = s->index,
        .to = durable,
        .offset = s->offset,
        .seed = s->seed,
        .segment_bytes = s->header.segment_bytes,
        .previous_first = s->header.previous_first,
        .linked = true,
        .term = s->index > s->segment.first ? s->term : 0,
        .time_ns = s->index > s->segment.first ? s->time_ns : 0,
        .bytes = s->segment.bytes,
    };

    assert(s->file >= 0 && (next == NULL || next->first > s->index));
    memcpy(m.before, s->digest, SHA256_BYTES);
    if (!anchor_inside(s, s->index, next != NULL ? next->first : UINT64_MAX, &m) && next != NULL) {
        int e;

        ahead_drop(&s->ahead); /* the next one is read into the same buffer */
        e = anchor_at(s->disk, next, next_is_last, s->ahead.buf, &m);
        if (e < 0)
            return e;
    }
    assert(m.to >= m.from);
    *ret = m;
    return 0;
}

int damage_missing(struct disk *d, const struct damage_place *p, uint64_t first, uint64_t to,
                   const struct segment *next, void *buf, struct log_damage *ret)
{
    struct log_damage m = {
        .first = first,
        .missing = true,
        .last = next == NULL,
        .from = first,
        .to = to,
        .offset = LOG_ALIGN,
        .segment_bytes = p->segment_bytes,
        .linked = p->linked,
        .term = p->linked ? p->term : 0,
        .time_ns = p->linked ? p->time_ns : 0,
    };
    int e = 0;

    for (size_t i = 0; i < p->keep && p->at[i].first < first; i++)
        m.previous_first = p->at[i].first;
    memcpy(m.before, p->before, SHA256_BYTES);
    if (next != NULL)
        e = anchor_at(d, next, next == &p->at[p->keep - 1], buf, &m);
    *ret = (struct log_damage){ 0 };
    if (e < 0)
        return e;
    assert(next == NULL || m.to == to);
    if (m.linked || m.anchored)
        *ret = m;
    return 0;
}

struct log_damage damage_of_header(const struct scan *s, bool last, uint64_t previous_first)
{
    struct log_damage m = {
        .epoch = s->segment.epoch,
        .first = s->segment.first,
        .last = last,
        .from = s->segment.first,
        .to = s->segment.first - 1,
        .offset = LOG_ALIGN,
        .rest = LOG_ALIGN,
        .bytes = s->segment.bytes,
        .segment_bytes = s->header.segment_bytes,
        .previous_first = previous_first,
        .linked = true,
        .anchored = true,
    };

    assert(previous_first < m.first && previous_first != s->header.previous_first);
    memcpy(m.before, s->header.before, SHA256_BYTES);
    memcpy(m.after, s->header.before, SHA256_BYTES);
    return m;
}

/* --- a look at one segment ----------------------------------------------------------------------
 */

struct check {
    struct disk *disk;
    struct segment_list list;
    uint64_t segment_bytes;
    bool (*pace)(void *arg, uint64_t bytes);
    void *arg;
    void *buf;
};

#define PACE_BYTES   (256u << 10)
#define PACKED_SHARE 16u /* few of a packed segment's bytes come from the disk */

/* A file that was removed or packed takes its room on the disk as long as it is open. Only
 * for a check with a pace, which needs the real disk. */
static bool is_removed(const struct scan *s)
{
    char name[SEGMENT_NAME_BYTES];

    segment_name(&s->segment, name);
    return !tiers_is_packed(s->file) && !tiers_is_named(s->disk, s->file, name);
}

/* Reads up to the bad part, or to the end. */
static int read_on(const struct check *c, struct scan *s, enum scan_result *ret)
{
    const struct record_header *h;
    uint64_t told = 0;

    *ret = SCAN_RECORD;
    while (*ret == SCAN_RECORD) {
        *ret = scan_next(s, &h);
        if (c->pace == NULL || (*ret == SCAN_RECORD && s->offset - told < PACE_BYTES))
            continue;
        if (!c->pace(c->arg, (s->offset - told) / (tiers_is_packed(s->file) ? PACKED_SHARE : 1)))
            return -ECANCELED;
        if (is_removed(s))
            return -ENOENT;
        told = s->offset;
    }
    return 0;
}

/* Does the next segment continue this one? It does not if one of them is an old copy. */
static int check_next(const struct check *c, size_t i, const struct scan *s, struct log_damage *ret)
{
    struct damage_place place = {
        .at = c->list.at, .i = i, .keep = c->list.n, .segment_bytes = c->segment_bytes
    };
    const bool is_last = i + 2 == c->list.n;
    struct scan next;
    const int e = scan_open(&next, c->disk, &c->list.at[i + 1], is_last, c->buf);

    if (e < 0) /* a bad header is found together with its segment */
        return e == -ENOENT || e == -EILSEQ ? 0 : e;
    scan_close(&next);
    if (memcmp(next.header.before, s->digest, SHA256_BYTES) != 0)
        return damage_of_segment(c->disk, &place, c->buf, ret) ?: -EILSEQ;
    if (is_last || next.header.previous_first == 0 ||
        next.header.previous_first == s->segment.first)
        return 0;
    *ret = damage_of_header(&next, false, s->segment.first);
    return -EILSEQ;
}

static int check_one(const struct check *c, size_t i, struct log_damage *ret)
{
    const struct segment *at = c->list.at, *next = &at[i + 1];
    struct damage_place place = {
        .at = at, .i = i, .keep = c->list.n, .segment_bytes = c->segment_bytes
    };
    struct scan scan;
    enum scan_result result;
    int e = scan_open(&scan, c->disk, &at[i], false, c->buf);

    assert(i + 1 < c->list.n);
    if (e == -EILSEQ) {
        e = damage_of_segment(c->disk, &place, c->buf, ret);
        return e < 0 ? e : -EILSEQ;
    }
    if (e < 0)
        return e;
    e = read_on(c, &scan, &result);
    if (e == 0 && scan.index < next->first) {
        place.linked = true;
        place.term = scan.term;
        place.time_ns = scan.time_ns;
        memcpy(place.before, scan.digest, SHA256_BYTES);
        ahead_drop(&scan.ahead);
        if (result == SCAN_ENDED)
            e = damage_missing(c->disk, &place, scan.index, next->first - 1, next, c->buf, ret);
        else
            e = damage_in_segment(&scan, next, i + 2 == c->list.n, 0, ret);
        e = e < 0 ? e : -EILSEQ;
    } else if (e == 0 && scan.index == next->first) {
        ahead_drop(&scan.ahead); /* frees the buffer for other use */
        e = check_next(c, i, &scan, ret);
    }
    scan_close(&scan);
    return e;
}

/* The log's first pack is gone or cannot be opened, so no segment shows that records are missing.
 * Only the log's owner knows the digest before them. */
static int check_first_pack(const struct check *c, uint64_t first, struct log_damage *ret)
{
    const struct damage_place place = { .at = c->list.at,
                                        .keep = c->list.n,
                                        .segment_bytes = c->segment_bytes };

    assert(c->list.n > 0 && first < c->list.at[0].first);
    return damage_missing(c->disk, &place, first, c->list.at[0].first - 1, c->list.at, c->buf, ret)
               ?: -EILSEQ;
}

/* The first record that is missing before the listed segments, if `from` lies before them; or 0. */
static uint64_t first_lost(const struct check *c, uint64_t from)
{
    if (c->list.n == 0 || from >= c->list.at[0].first)
        return 0;
    const struct pack_name *unlisted = tiers_unlisted_pack(&c->list, from, from);
    const uint64_t first = unlisted != NULL ? unlisted->first : tiers_first_local(c->disk);

    return first < c->list.at[0].first ? first : 0;
}

#define CHECKS_SHARE 100u /* a check with a pace continues through this part of the segments */

/* Checks the segments with the records from..to, but not the last one. */
static int check_range(struct check *c, uint64_t from, uint64_t to, struct log_damage *damage,
                       uint64_t *ret_next)
{
    size_t i = 0;
    int e;

    *damage = (struct log_damage){ 0 };
    *ret_next = 0;
    c->buf = aligned_alloc(LOG_ALIGN, SCAN_BYTES);
    e = c->buf != NULL ? segment_list_read(&c->list, c->disk) : -ENOMEM;
    if (e == 0) {
        const uint64_t lost = first_lost(c, from);

        while (i + 1 < c->list.n && c->list.at[i + 1].first <= from)
            i++;
        e = i + 1 < c->list.n ? 0 : -ENOENT;
        if (lost != 0) {
            *ret_next = c->list.at[0].first;
            e = check_first_pack(c, lost, damage);
        }
        if (e == 0 && c->pace != NULL) { /* a long directory is not read again for each segment */
            size_t last = i + c->list.n / CHECKS_SHARE;

            to = last < c->list.n ? c->list.at[last].first : UINT64_MAX;
        }
        for (; e == 0 && i + 1 < c->list.n && (*ret_next == 0 || c->list.at[i].first <= to); i++) {
            *ret_next = c->list.at[i + 1].first;
            e = check_one(c, i, damage);
        }
        segment_list_fini(&c->list);
    }
    free(c->buf);
    return e;
}

int log_check_segment(struct disk *d, uint64_t index, uint64_t segment_bytes,
                      bool (*pace)(void *arg, uint64_t bytes), void *arg, struct log_damage *damage,
                      uint64_t *ret_next)
{
    struct check c = { .disk = d, .segment_bytes = segment_bytes, .pace = pace, .arg = arg };
    uint64_t next;

    return check_range(&c, index, 0, damage, ret_next != NULL ? ret_next : &next);
}

int log_check_segments(struct disk *d, uint64_t from, uint64_t to, uint64_t segment_bytes,
                       struct log_damage *damage)
{
    struct check c = { .disk = d, .segment_bytes = segment_bytes };
    uint64_t next;
    int e = check_range(&c, from, to, damage, &next);

    assert(from <= to);
    return e == -ENOENT ? 0 : e;
}

/* --- more than was thought ----------------------------------------------------------------------
 */

int log_damage_whole(struct disk *d, uint64_t segment_bytes, struct log_damage *damage)
{
    struct damage_place place = { .segment_bytes = segment_bytes };
    struct segment_list list;
    void *buf;
    int e;

    assert(damage->first > 0);
    if (damage->from == damage->first && damage->rest == 0)
        return -ENOENT;
    buf = aligned_alloc(LOG_ALIGN, SCAN_BYTES);
    e = buf != NULL ? segment_list_read(&list, d) : -ENOMEM;
    if (e == 0) {
        while (place.i < list.n && list.at[place.i].first != damage->first)
            place.i++;
        place.at = list.at;
        place.keep = list.n;
        e = place.i + 1 < list.n ? damage_of_segment(d, &place, buf, damage) : -ENOENT;
        segment_list_fini(&list);
    }
    free(buf);
    return e < 0 || damage->first > 0 ? e : -ENOENT;
}

struct widen {
    struct disk *disk;
    struct segment_list list;
    size_t keep; /* segments that remain after an interrupted cut */
    struct twoslot mark_file;
    struct mark mark;
    uint64_t claimed; /* the highest index that may have been acknowledged */
    void *buf;
};

static void claim(struct widen *w, uint64_t index)
{
    if (index > w->claimed)
        w->claimed = index;
}

/* The first record can stand in for a segment's bad header. Without both, no record can be checked,
 * so each used page may be one. */
static int claim_headless(struct widen *w, const struct segment *s)
{
    uint8_t before[SHA256_BYTES] = { 0 };
    const int linked = link_by_record(w->disk, s, w->buf, before);
    struct scan_rest rest;
    struct scan scan;
    const int e = linked < 0 ? linked : scan_open_headless(&scan, w->disk, s, before, w->buf);

    if (e < 0)
        return e;
    scan_rest(&scan, &rest);
    assert(rest.dirty_end >= LOG_ALIGN);
    claim(w, linked ? rest.highest : s->first - 1 + (rest.dirty_end - LOG_ALIGN) / LOG_ALIGN);
    scan_close(&scan);
    return 0;
}

/* Uses the records of the last segment, because there is no other information about them. */
static int claim_last(struct widen *w)
{
    struct scan_rest rest;
    struct scan scan;
    int e;

    claim(w, w->mark.durable);
    if (w->keep == 0)
        return 0;
    claim(w, w->list.at[w->keep - 1].first - 1);
    e = scan_open(&scan, w->disk, &w->list.at[w->keep - 1], false, w->buf);
    if (e == -EILSEQ)
        return claim_headless(w, &w->list.at[w->keep - 1]);
    if (e < 0)
        return e;
    scan_rest(&scan, &rest);
    claim(w, rest.highest);
    scan_close(&scan);
    return 0;
}

/* Removes all segments but the first n. Each removal is durable before the next one. */
static int keep_segments(struct widen *w, size_t n)
{
    int e = 0;

    assert(n <= w->list.n);
    while (e == 0 && w->list.n > n) {
        e = segment_index_remove(&w->list.at[w->list.n - 1], w->disk);
        if (e >= 0)
            e = cut_segment(w->disk, &w->list.at[w->list.n - 1]);
        if (e == 0)
            e = w->disk->ops->sync_dir(w->disk);
        if (e == 0)
            w->list.n--;
    }
    return e;
}

/* Chooses a larger part to fetch, after fetched records did not fit: first the whole segment, then
 * the segment without the records behind it, then the one before it. Returns 0 or -EUCLEAN, and the
 * number of segments that stay. */
static int choose(const struct widen *w, const struct log_origin *origin, struct log_damage *m,
                  size_t *ret_keep)
{
    /* If only the end of the segment was known, it is tried again with the beginning in its
     * header. */
    const bool whole = m->from == m->first && (m->linked || !m->anchored);
    size_t i = w->keep;
    struct segment_header header;
    const struct segment *s;

    while (i > 0 && w->list.at[i - 1].first > m->first)
        i--;
    *ret_keep = i;
    if (whole && m->anchored) {
        m->anchored = false;
        m->rest = 0;
        return m->linked && m->first > origin->index ? 0 : -EUCLEAN;
    }
    if (i > 0 && whole && w->list.at[i - 1].first == m->first)
        i--;
    if (i == 0 || w->list.at[i - 1].first <= origin->index)
        return -EUCLEAN;
    s = &w->list.at[i - 1];
    /* The segment may have been cut behind its seal, and be the last one now. */
    if (read_header(w->disk, s, false, w->buf, &header) <= 0)
        return -EUCLEAN;
    *m = (struct log_damage){ .epoch = s->epoch,
                              .first = s->first,
                              .from = s->first,
                              .to = m->to,
                              .offset = LOG_ALIGN,
                              .segment_bytes = header.segment_bytes,
                              .previous_first = header.previous_first,
                              .linked = true };
    memcpy(m->before, header.before, SHA256_BYTES);
    *ret_keep = i;
    return 0;
}

static int widen(struct widen *w, const struct log_origin *origin, struct log_damage *damage)
{
    struct log_damage m = *damage;
    size_t keep = 0;
    int e =
        twoslot_open(&w->mark_file, w->disk, SEGMENT_MARK, MARK_MAGIC, &w->mark, sizeof w->mark);

    if (e < 0)
        return e;
    w->keep = w->list.n;
    while (w->mark.cut_from != 0 && w->keep > 0 &&
           w->list.at[w->keep - 1].first >= w->mark.cut_from)
        w->keep--;
    e = choose(w, origin, &m, &keep);
    if (e == 0)
        e = w->mark.cut_from == 0 ? claim_last(w) : 0;
    if (e < 0)
        return e;
    claim(w, m.to);
    claim(w, w->mark.durable);
    e = keep_segments(w, w->keep);
    w->mark = (struct mark){ .durable = w->claimed };
    if (e == 0)
        e = twoslot_write(&w->mark_file, &w->mark, sizeof w->mark);
    if (e == 0)
        e = keep_segments(w, keep);
    if (e < 0)
        return e;
    m.last = true;
    m.to = w->claimed;
    assert(m.linked && !m.anchored && m.to >= damage->to && m.first <= damage->first);
    *damage = m;
    return 0;
}

int log_damage_widen(struct disk *d, const struct log_origin *origin, struct log_damage *damage)
{
    struct widen w = { .disk = d, .buf = aligned_alloc(LOG_ALIGN, SCAN_BYTES) };
    int e = w.buf != NULL ? segment_list_read(&w.list, d) : -ENOMEM;

    assert(damage->first > 0);
    w.mark_file.file = -1;
    if (e == 0) {
        e = widen(&w, origin, damage);
        twoslot_close(&w.mark_file);
        segment_list_fini(&w.list);
    }
    free(w.buf);
    return e;
}

int log_damage_claimed(struct disk *d, uint64_t *ret)
{
    struct widen w = { .disk = d, .buf = aligned_alloc(LOG_ALIGN, SCAN_BYTES) };
    int e = w.buf != NULL ? segment_list_read(&w.list, d) : -ENOMEM;

    if (twoslot_peek(d, SEGMENT_MARK, MARK_MAGIC, &w.mark, sizeof w.mark) < 0)
        w.mark = (struct mark){ 0 };
    if (e == 0) {
        w.keep = w.mark.cut_from == 0 ? w.list.n : 0;
        e = claim_last(&w);
        segment_list_fini(&w.list);
    }
    assert(e < 0 || w.claimed >= w.mark.durable);
    free(w.buf);
    *ret = w.claimed;
    return e;
}
