/*
 * pack_plan.c - chooses the segments of the next local pack.
 *
 * A segment is due soon if it is small or mostly padding, and otherwise when it is old or the disk
 * fills. Small packs next to it are joined with it, so a quiet log has few files. A pack is written
 * again if a repaired segment hides a part of it, or retention has dropped one. Missing segments
 * get a new pack if the scrub asks for that.
 */
#include "cluster/write/pack_job.h"

#include <errno.h>
#include <stdlib.h>

#include "cluster/disk/tiers_private.h"

#define JOIN_BYTES     (8u << 20) /* a pack of this size is not joined with others */
#define TINY_BYTES     (1u << 20) /* two packs below this size are joined without a new segment */
#define JOIN_SEGMENTS  1024u
#define PADDED_BYTES   (2u * LOG_ALIGN) /* of the average record, at most */
#define SMALL_SHARE    8u               /* of the full size, at most */
#define SHRINKS_PADDED 16u              /* a cautious guess at the ratio */
#define SHRINKS_DENSE  4u

struct look {
    struct disk *disk;
    struct pack_policy *policy;
    struct segment_list list;
    size_t begin, end; /* the segments that may be packed */
    void *page;
};

struct weight {
    bool padded;
    uint64_t bytes; /* that it may have in a pack */
};

static int read_page(const struct look *l, size_t i, uint64_t offset, uint64_t *ret_bytes)
{
    const struct disk_ops *ops = l->disk->ops;
    char name[SEGMENT_NAME_BYTES];
    int64_t n;
    int file;

    assert(i < l->list.n && offset % LOG_ALIGN == 0);
    segment_name(&l->list.at[i], name);
    file = ops->open(l->disk, name, false);
    if (file < 0)
        return file;
    n = ops->size(l->disk, file);
    *ret_bytes = n > 0 ? (uint64_t)n : 0;
    n = ops->read(l->disk, file, l->page, LOG_ALIGN, offset);
    ops->close(l->disk, file);
    return n == LOG_ALIGN ? 0 : -EILSEQ;
}

static struct weight weigh(const struct look *l, size_t i)
{
    const struct segment_header *h = l->page;
    const uint64_t records = l->list.at[i + 1].first - l->list.at[i].first;
    uint64_t bytes = 0;
    const bool known = read_page(l, i, 0, &bytes) == 0;

    assert(i < l->end);
    if (bytes <= LOG_ALIGN + records * PADDED_BYTES)
        return (struct weight){ true, bytes / SHRINKS_PADDED };
    return (struct weight){ known && bytes <= h->segment_bytes / SMALL_SHARE,
                            bytes / SHRINKS_DENSE };
}

/* The next segment's first record tells when this one was sealed. If that cannot be
 * read, or its time lies far ahead, waiting is of no use. */
static bool is_older(const struct look *l, size_t i, uint64_t age_ns)
{
    const struct record_header *h = l->page;
    const uint64_t now_ns = l->policy->unix_ns;
    uint64_t bytes, wait_ns;

    assert(i < l->end);
    if (read_page(l, i + 1, LOG_ALIGN, &bytes) < 0)
        return true;
    if ((h->agreed.time_ns > now_ns ? h->agreed.time_ns - now_ns : now_ns - h->agreed.time_ns) >=
        age_ns)
        return true;
    wait_ns = h->agreed.time_ns + age_ns - now_ns;
    if (l->policy->wait_ns == 0 || wait_ns < l->policy->wait_ns)
        l->policy->wait_ns = wait_ns;
    return false;
}

static bool is_due(const struct look *l, size_t i, const struct weight *w)
{
    const struct pack_policy *p = l->policy;
    const uint64_t age_ns =
        w->padded && p->padded_after_ns < p->after_ns ? p->padded_after_ns : p->after_ns;

    return p->disk_fills || is_older(l, i, age_ns);
}

/* Does the first pack still hold segments that retention has dropped? */
static bool holds_dropped(const struct look *l, const struct segment *s)
{
    const struct pack_name *name = s->tier == SEGMENT_PACKED ? &l->list.pack[s->pack] : NULL;
    struct packed *p;
    bool holds;

    if (name == NULL || packed_open(&p, l->disk, l->disk->tiers->cache, name, NULL) < 0)
        return false;
    holds = p->pack->range.first < name->first;
    packed_close(p);
    return holds;
}

/* Returns l->end if none is due. */
static size_t find_due(struct look *l)
{
    const struct segment *at = l->list.at;
    struct pack_policy *p = l->policy;
    bool oldest = true;

    for (size_t i = l->begin; i < l->end; i++) {
        if (at[i].hides_packed || (at[i].first <= p->rewrite && p->rewrite < at[i + 1].first))
            return i;
    }
    for (size_t i = l->begin; i < l->end && !p->only_mends; i++) {
        struct weight w;

        if (at[i].tier != SEGMENT_PLAIN || (!oldest && at[i].first < p->dense_before))
            continue;
        w = weigh(l, i);
        if ((oldest || w.padded) && is_due(l, i, &w))
            return i;
        if (w.padded)
            break;
        if (p->dense_before < at[i + 1].first)
            p->dense_before = at[i + 1].first;
        oldest = false;
    }
    return l->begin == 0 && l->end > 0 && holds_dropped(l, &at[0]) ? 0 : l->end;
}

/* The segments from..to - 1. */
struct span {
    size_t from, to;
    uint64_t bytes;
};

static struct span pack_around(const struct look *l, size_t i)
{
    const struct segment *at = l->list.at;
    struct span s = { i, i, 0 };

    assert(segment_is_in_pack(&at[i]));
    while (s.from > 0 && segment_is_in_pack(&at[s.from - 1]) && at[s.from - 1].pack == at[i].pack)
        s.from--;
    for (s.to = s.from;
         s.to < l->list.n && segment_is_in_pack(&at[s.to]) && at[s.to].pack == at[i].pack; s.to++)
        s.bytes += at[s.to].stored;
    return s;
}

static void join(const struct look *l, struct span *s, size_t i)
{
    struct span other;

    assert(s->from < s->to);
    if (i < l->begin || i >= l->end || l->list.at[i].tier != SEGMENT_PACKED)
        return;
    other = pack_around(l, i);
    if (other.from < l->begin || other.to > l->end || other.bytes >= JOIN_BYTES ||
        s->bytes >= JOIN_BYTES || other.to - other.from + s->to - s->from > JOIN_SEGMENTS)
        return;
    s->from = other.from < s->from ? other.from : s->from;
    s->to = other.to > s->to ? other.to : s->to;
    s->bytes += other.bytes;
}

static struct span choose(const struct look *l, size_t i)
{
    struct span s = { i, i + 1, 0 };

    assert(i >= l->begin && i < l->end);
    if (segment_is_in_pack(&l->list.at[i]))
        return pack_around(l, i);
    if (l->policy->alone || l->policy->only_mends || l->policy->rewrite != 0)
        return s;
    s.bytes = weigh(l, i).bytes;
    for (; s.to < l->end && s.to - s.from < PACK_JOB_FILES_MAX; s.to++) {
        struct weight w;

        if (l->list.at[s.to].tier != SEGMENT_PLAIN || l->list.at[s.to].hides_packed)
            break;
        w = weigh(l, s.to);
        if (s.bytes + w.bytes > 4 * JOIN_BYTES || !is_due(l, s.to, &w))
            break;
        s.bytes += w.bytes;
    }
    if (s.to - s.from > 1) /* the guess adds up to far too much for a run of padded segments */
        s.bytes /= SHRINKS_DENSE;
    if (s.from > 0)
        join(l, &s, s.from - 1);
    join(l, &s, s.to);
    return s;
}

/* After a repair or on a full disk, segments are packed one by one. The result is empty if no such
 * packs are left. */
static struct span choose_tiny(const struct look *l)
{
    struct span s = { 0 };

    for (size_t i = l->begin; i < l->end && !l->policy->alone && !l->policy->only_mends;) {
        const struct span next = l->list.at[i].tier == SEGMENT_PACKED
                                     ? pack_around(l, i)
                                     : (struct span){ i, i + 1, TINY_BYTES };

        assert(next.to > i);
        if (s.from < s.to && s.from >= l->begin && s.bytes < TINY_BYTES && next.bytes < TINY_BYTES)
            join(l, &s, i);
        if (s.to > i)
            return s;
        s = next;
        i = s.to;
    }
    return (struct span){ 0 };
}

static void make_job(struct pack_job *ret, const struct look *l, const struct span *s)
{
    const struct segment *at = l->list.at;

    assert(s->from < s->to && s->to < l->list.n);
    *ret =
        (struct pack_job){ .request = { .first = at[s->from].first, .last = at[s->to].first - 1 },
                           .uses_stripes = l->policy->uses_stripes };
    for (size_t i = s->from; i < s->to; i++) {
        char name[SEGMENT_NAME_BYTES];

        if (segment_is_in_pack(&at[i]) && ret->packs < PACK_JOB_PACKS_MAX &&
            (i == s->from || !segment_is_in_pack(&at[i - 1]) || at[i - 1].pack != at[i].pack))
            ret->pack[ret->packs++] = l->list.pack[at[i].pack];
        if (at[i].tier != SEGMENT_PLAIN || ret->files == PACK_JOB_FILES_MAX)
            continue;
        segment_name(&at[i], name);
        ret->segment[ret->files] = at[i];
        ret->file[ret->files++] = l->disk->ops->open(l->disk, name, false);
    }
}

/* The last record of the missing segments that begin with this record, or 0 if none is missing
 * there. The header of the next listed segment tells where the one before it began. */
static uint64_t gap_end(const struct look *l, uint64_t first)
{
    const struct segment *before = segment_list_find(&l->list, first);
    const size_t next = before != NULL ? (size_t)(before - l->list.at) + 1 : 0;
    const struct segment_header *h = l->page;
    uint64_t bytes;

    if (first == 0 || next == l->list.n || (before != NULL && before->first == first) ||
        read_page(l, next, 0, &bytes) < 0)
        return 0;
    return h->previous_first >= first ? l->list.at[next].first - 1 : 0;
}

int pack_job_plan(struct pack_job *ret, struct disk *d, struct pack_policy *policy)
{
    struct look l = { .disk = d, .policy = policy, .page = aligned_alloc(LOG_ALIGN, LOG_ALIGN) };
    int e = l.page != NULL ? tiers_list_reached(&l.list, d) : -ENOMEM;
    const struct pack_name *unlisted =
        tiers_unlisted_pack(&l.list, policy->rewrite, policy->rewrite);
    const uint64_t gap_last = unlisted == NULL ? gap_end(&l, policy->rewrite) : 0;
    size_t due;

    while (l.end + 1 < l.list.n && l.list.at[l.end + 1].first - 1 <= policy->last)
        l.end++;
    while (l.begin < l.end && l.list.at[l.begin].first < policy->first)
        l.begin++;
    assert(l.begin <= l.end);
    policy->wait_ns = 0;
    due = find_due(&l);
    if (e == 0 && unlisted != NULL && unlisted->last <= policy->last) {
        *ret = (struct pack_job){ .request = { .first = unlisted->first, .last = unlisted->last },
                                  .is_unlisted = true,
                                  .pack = { *unlisted },
                                  .packs = 1 };
        e = 1;
    } else if (e == 0 && gap_last != 0 && gap_last <= policy->last) {
        *ret = (struct pack_job){ .request = { .first = policy->rewrite, .last = gap_last },
                                  .is_unlisted = true };
        e = 1;
    } else if (e == 0) {
        const struct span s = due < l.end ? choose(&l, due) : choose_tiny(&l);

        e = s.from < s.to && s.to <= l.end;
        if (e == 1)
            make_job(ret, &l, &s);
    }
    segment_list_fini(&l.list);
    free(l.page);
    return e;
}
