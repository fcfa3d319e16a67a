/*
 * archived.c - keeps the times of the stubs and local segments in a binary tree, so that a search
 * for one time takes as long in a year as in a day, and searches their filters and keys. Each stub
 * has such a tree of its segments, which is kept only in the cache.
 *
 * The list may be out of date. Its indexes and times stay true, but a file may be gone or be of
 * another kind. Reading that file then gives -ENOENT, and the search begins again with a new list.
 */
#include "store/dedupe/archived.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "cluster/log/block.h"
#include "store/unpacked.h"
#include "store/dedupe/fingerprints.h"
#include "store/dedupe/search.h"

#define RELIST_NS (200 * NS_PER_MS) /* while a segment's times are not known */

struct span {
    struct sealed_segment segment;
    struct times times; /* max_ns is UINT64_MAX until it could be read */
    uint64_t events;
    uint8_t digest[SHA256_BYTES];
};

struct spans {
    size_t n;
    struct times *tree; /* node 1 has all spans; 2n and 2n + 1 have the halves of node n */
    struct span at[];   /* in the order of the log; the tree follows */
};

struct archived {
    int dir;
    bool waits;
    uint8_t hash_key[HASH_KEY_BYTES];
    struct spans *spans; /* NULL until they are listed */
    uint64_t listed_to, listed_ns;
    uint64_t listed_from;
    bool is_short; /* the log begins before that, because a failover has taken back a prune */
    struct sealed_pack open; /* the last segment with a hit */
    uint64_t open_next;      /* from this record on, it may differ from the log */
    uint64_t found_at;       /* an event that is sent again is often followed by its neighbour */
    uint64_t searched_from;  /* the first record of the segment that was searched last */
    bool is_oldest_first;    /* the order in which the segments are searched */
    uint64_t unreadable;     /* the last record that this search had to leave out; 0: none */
    struct neighbours neighbours;
    struct sealed_kept stripe;
    struct unpacked *plain_keys;
};

static thread_local const struct tiers_hole *suspect;

const struct tiers_hole *archived_take_hole(void)
{
    const struct tiers_hole *hole = suspect;

    suspect = NULL;
    return hole;
}

int archived_open(struct archived **ret, const char *dir, const uint8_t hash_key[HASH_KEY_BYTES],
                  bool waits)
{
    struct archived *a = calloc(1, sizeof *a);

    if (a == NULL)
        return -ENOMEM;
    a->dir = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (a->dir < 0) {
        int e = -errno;

        free(a);
        return e;
    }
    a->waits = waits;
    memcpy(a->hash_key, hash_key, sizeof a->hash_key);
    *ret = a;
    return 0;
}

void archived_rest(struct archived *a)
{
    if (a == NULL)
        return;
    neighbours_clear(&a->neighbours);
    sealed_kept_fini(&a->stripe);
    unpacked_put(a->plain_keys);
    a->plain_keys = NULL;
}

void archived_close(struct archived *a)
{
    if (a == NULL)
        return;
    archived_rest(a);
    sealed_pack_close(&a->open);
    close(a->dir);
    free(a->spans);
    free(a);
}

uint64_t archived_latest_ns(const struct archived *a)
{
    return a->listed_to == 0 || a->is_short ? UINT64_MAX
           : a->spans->n > 0                ? a->spans->tree[1].max_ns
                                            : 0;
}

/* --- the segments ----------------------------------------------------------------------------- */

static size_t spans_bytes(size_t n)
{
    return sizeof(struct spans) + n * sizeof(struct span) + (2 * n + 2) * sizeof(struct times);
}

/* With room for n, and none yet. */
static struct spans *spans_new(size_t n)
{
    struct spans *s = malloc(spans_bytes(n));

    if (s != NULL)
        *s = (struct spans){ .tree = (struct times *)(s->at + n) };
    return s;
}

static struct times fill_tree(struct spans *s, size_t node, size_t from, size_t to)
{
    struct times left, right;

    if (to - from == 1)
        return s->at[from].times;
    left = fill_tree(s, 2 * node, from, (from + to) / 2);
    right = fill_tree(s, 2 * node + 1, (from + to) / 2, to);
    s->tree[node] =
        (struct times){ MIN(left.min_ns, right.min_ns), MAX(left.max_ns, right.max_ns) };
    return s->tree[node];
}

static void spans_end(struct spans *s)
{
    if (s->n > 0)
        s->tree[1] = fill_tree(s, 1, 0, s->n);
}

static void take_range(struct span *s, const struct pack_range *range)
{
    s->times = (struct times){ range->event_ns_min, range->event_ns_max };
    s->events = range->events;
    memcpy(s->digest, range->after, SHA256_BYTES);
}

/* Entry i of the list, or its tail. A local segment ends with the last record that was asked for,
 * because a truncation may replace the later ones. */
static struct sealed_segment listed_segment(const struct archived *a,
                                            const struct sealed_list *list, size_t i)
{
    struct sealed_segment s = i < list->n ? list->at[i] : list->tail;

    if (i == list->n || (s.tier <= SEALED_PACKED && s.next - 1 > a->listed_to)) {
        s.next = a->listed_to + 1;
        s.next_epoch = 0;
    }
    return s;
}

static bool is_same(const struct sealed_segment *a, const struct sealed_segment *b)
{
    return a->first == b->first && a->next == b->next && a->epoch == b->epoch &&
           (a->tier == SEALED_PLAIN) == (b->tier == SEALED_PLAIN);
}

static void read_span(struct span *span, int dir)
{
    const struct sealed_segment *s = &span->segment;
    struct pack_range range;

    if (s->tier == SEALED_PLAIN ? plain_keys_read(dir, s, &range) == 0
                                : sealed_range(dir, s, &range) == 0 && range.last + 1 >= s->next)
        take_range(span, &range);
}

/* Committed records never change, so the times that are known stay. */
static void read_spans(struct spans *to, const struct archived *a, const struct sealed_list *list)
{
    const struct span *old = a->spans != NULL ? a->spans->at : NULL;
    size_t left = a->spans != NULL ? a->spans->n : 0;

    for (; to->n <= list->n; to->n++) {
        const struct sealed_segment s = listed_segment(a, list, to->n);
        struct span *span = &to->at[to->n];

        if (s.first > a->listed_to)
            break;
        for (; left > 0 && old->segment.first < s.first; left--)
            old++;
        *span = (struct span){ .times = { 0, UINT64_MAX } };
        if (left > 0 && is_same(&old->segment, &s))
            *span = *old;
        span->segment = s;
        if (span->times.max_ns == UINT64_MAX)
            read_span(span, a->dir);
    }
    spans_end(to);
}

static int list_segments(struct archived *a, uint64_t last)
{
    struct sealed_list list;
    struct spans *spans;
    int e = sealed_list_read_brief(&list, a->dir);

    if (e < 0)
        return e;
    spans = spans_new(list.n + 1);
    if (spans == NULL || list.tail.first == 0) {
        e = list.tail.first == 0 ? -EAGAIN : -ENOMEM;
        free(spans);
    } else {
        a->listed_to = MAX(last, a->listed_to);
        a->listed_from = list.n > 0 ? list.at[0].first : list.tail.first;
        read_spans(spans, a, &list);
        free(a->spans);
        a->spans = spans;
        a->listed_ns = clock_monotonic_ns();
    }
    sealed_list_fini(&list);
    return e;
}

/* (*ret)->data are the spans of a stub's segments. Its successor may divide them differently, so
 * the key has its id. */
static int open_stub(struct unpacked **ret, int dir, const struct span *stub)
{
    const struct sealed_segment *all = &stub->segment;
    const struct unpacked_key key =
        unpacked_key(all->first, stub->digest, UNPACKED_SPANS, (uint32_t)all->pack.id);
    struct spans *spans;
    struct sealed_pack p;
    size_t bytes;
    int e;

    if ((*ret = unpacked_get(key)) != NULL)
        return 0;
    e = sealed_pack_open(dir, all, false, &p);
    if (e < 0)
        return e;
    if (p.pack->range.last + 1 < all->next) {
        sealed_pack_close(&p);
        return -ENOENT;
    }
    bytes = spans_bytes(p.pack->segments);
    spans = spans_new(p.pack->segments);
    for (const struct pack_segment *at = p.segment;
         spans != NULL && at <= pack_segment_of(p.pack, all->next - 1); at++) {
        spans->at[spans->n].segment = sealed_segment_in(all, at);
        take_range(&spans->at[spans->n++], &at->range);
    }
    sealed_pack_close(&p);
    if (spans == NULL)
        return -ENOMEM;
    spans_end(spans);
    *ret = unpacked_add(key, spans, bytes, free);
    return *ret != NULL ? 0 : -ENOMEM;
}

/* --- frames ----------------------------------------------------------------------------------- */

static size_t slots_of(const struct pack_frame *f) { return f->range.events * 5 / 4 + 1; }

static void enter_block(struct entry *table, size_t slots, const uint8_t *hash_key, uint64_t index,
                        const struct block_view *v)
{
    for (uint16_t slot = 0; slot < v->header->events; slot++) {
        const struct entry e = entry_of_block(hash_key, index, v, slot);

        entries_add(table, slots, &e);
    }
}

/* (*ret)->data is a hash table of the frame's events. */
static int open_frame(const struct sealed_pack *p, const struct pack_frame *f,
                      struct unpacked **ret)
{
    const uint32_t records = (uint32_t)(f->range.last - f->range.first + 1);
    const struct unpacked_key key =
        unpacked_key(f->range.first, f->range.after, UNPACKED_FRAME_KEYS, 0);
    struct cached_frame *frame;
    struct block_view v;
    struct entry *table;
    int e;

    if ((*ret = unpacked_get(key)) != NULL)
        return 0;
    e = sealed_pack_take(p, f, &frame);
    if (e < 0)
        return e;
    table = calloc(slots_of(f), sizeof *table);
    for (const struct pack_record *r = frame->record; table != NULL && r < frame->record + records;
         r++)
        if (r->record.type == LOG_EVENTS &&
            block_view(&v, r->payload, r->record.payload_bytes) == 0)
            enter_block(table, slots_of(f), p->pack->hash_key, r->record.index, &v);
    sealed_pack_give(p, frame);
    if (table == NULL)
        return -ENOMEM;
    *ret = unpacked_add(key, table, slots_of(f) * sizeof *table, free);
    return *ret != NULL ? 0 : -ENOMEM;
}

/* A `get` asks for one event, so it needs none. */
static struct neighbours *neighbours_of(struct archived *a)
{
    return a->waits ? NULL : &a->neighbours;
}

static int find_in_frame(struct archived *a, const struct pack_frame *f,
                         const struct dedupe_question *q, struct entry *ret)
{
    const struct entry *table, *found;
    struct unpacked *c;
    size_t slots;
    int e = open_frame(&a->open, f, &c);

    if (e < 0)
        return e;
    table = c->data;
    slots = c->bytes / sizeof *table;
    found = entries_find(table, slots, q);
    if (found != NULL)
        *ret = *found;
    /* A local pack does not stay open, so the next question should not need it. */
    for (size_t i = 0; found != NULL && !sealed_pack_is_cold(&a->open) && i < slots; i++)
        if (table[i].place != 0)
            neighbours_add(neighbours_of(a), q, &table[i]);
    unpacked_put(c);
    return found != NULL;
}

/* The search goes on, since another pack may have the event. Only if `last` is forgotten, is the
 * event new after all. */
static int leave_out(struct archived *a, const struct dedupe_question *q, uint64_t last)
{
    a->unreadable = MAX(a->unreadable, MIN(last, q->last));
    return 0;
}

static bool is_damage(int e)
{
    return e == -EILSEQ || e == -EIO || (e == -EREMOTEIO && tiers_error_is_of_pack());
}

/* Searches the open segment, from the frame of the last hit on. A stripe in the bucket is read by
 * frames, too, since its columns would take several downloads, one after the other. */
static int find_in_pack(struct archived *a, const struct dedupe_question *q, struct entry *ret)
{
    const struct sealed_pack *p = &a->open;
    const struct pack_frame *frame = p->pack->frame + p->segment->frame;
    const struct pack_stripe *searched = NULL;
    uint32_t start = 0;
    int e = 0;

    if (a->found_at >= p->segment->range.first && a->found_at <= p->segment->range.last)
        start = (uint32_t)(pack_frame_of(p->pack, a->found_at) - frame);
    for (uint32_t i = 0; e == 0 && i < p->segment->frames; i++) {
        const struct pack_frame *f = &frame[(start + i) % p->segment->frames];
        const struct pack_stripe *g;

        if (!question_overlaps(q, f->range.first, f->range.last,
                               (struct times){ f->range.event_ns_min, f->range.event_ns_max }))
            continue;
        g = sealed_pack_is_cold(p) ? NULL : pack_stripe_of(p->pack, f->range.first);
        if (g != NULL && g == searched)
            continue;
        e = g != NULL ? stripe_keys_find(&a->stripe, p, g, q, neighbours_of(a), ret) : -ENODATA;
        searched = e != -ENODATA ? g : NULL;
        if (e == -ENODATA)
            e = find_in_frame(a, f, q, ret);
        if (!a->waits && is_damage(e))
            e = leave_out(a, q, searched != NULL ? searched->range.last : f->range.last);
    }
    return e;
}

static int open_pack(struct archived *a, const struct sealed_segment *s)
{
    const struct sealed_pack *p = &a->open;
    int e = 0;

    if (p->disk == NULL || p->segment->range.first != s->first || a->open_next < s->next) {
        sealed_pack_close(&a->open);
        a->open_next = s->next;
        e = sealed_pack_open(a->dir, s, a->waits, &a->open);
    }
    if (e == -ENODATA || (e == 0 && (p->segment->range.last + 1 < s->next ||
                                     (s->tier == SEALED_PACKED && sealed_pack_is_cold(p))))) {
        sealed_pack_close(&a->open);
        return -ENOENT;
    }
    return e;
}

/* The segment may go on after its span, with records that a failover has cut from the log. */
static int find_in_segment(struct archived *a, const struct span *s,
                           const struct dedupe_question *asked, struct entry *ret)
{
    struct dedupe_question within = *asked;
    const struct dedupe_question *q = &within;
    int e;

    within.last = MIN(asked->last, s->segment.next - 1);
    if (s->segment.tier == SEALED_PLAIN)
        return plain_keys_find(&a->plain_keys, a->dir, &s->segment, s->digest, a->hash_key, q,
                               neighbours_of(a), ret);
    if (s->segment.tier == SEALED_COLD && tiers_hole_at(s->segment.first) != NULL) {
        if (a->waits && (s->events == 0 ||
                         fingerprints_may_have(a->dir, &s->segment, s->events, s->digest, q->key)))
            suspect = tiers_hole_at(s->segment.first);
        return 0;
    }
    if (!a->waits && s->segment.tier == SEALED_AWAY && tiers_is_lost(s->segment.first))
        return leave_out(a, q, q->last);
    if (s->events > 0 && !fingerprints_may_have(a->dir, &s->segment, s->events, s->digest, q->key))
        return 0;
    if ((e = open_pack(a, &s->segment)) < 0)
        return e;
    e = find_in_pack(a, q, ret);
    if (e == 1)
        a->found_at = entry_index(ret);
    /* Another stub may have replaced this one, and a removed pack keeps its space while open. */
    if ((e < 0 && e != -EINPROGRESS) || a->unreadable != 0 || !sealed_pack_is_cold(&a->open))
        sealed_pack_close(&a->open);
    return e;
}

static int find_in_tree(struct archived *a, const struct spans *s, size_t node, size_t from,
                        size_t to, const struct dedupe_question *q, struct entry *ret)
{
    struct unpacked *stub;
    int e;

    if (from == to ||
        !question_overlaps(q, s->at[from].segment.first, s->at[to - 1].segment.next - 1,
                           to - from == 1 ? s->at[from].times : s->tree[node]))
        return 0;
    if (to - from > 1) {
        const size_t bound[] = { from, (from + to) / 2, to };
        const size_t one = a->is_oldest_first ? 0 : 1, other = 1 - one;

        return find_in_tree(a, s, 2 * node + one, bound[one], bound[one + 1], q, ret)
                   ?: find_in_tree(a, s, 2 * node + other, bound[other], bound[other + 1], q, ret);
    }
    if (!sealed_is_stub(&s->at[from].segment)) {
        a->searched_from = s->at[from].segment.first;
        return find_in_segment(a, &s->at[from], q, ret);
    }
    e = open_stub(&stub, a->dir, &s->at[from]);
    if (e < 0)
        return e;
    s = stub->data;
    e = find_in_tree(a, s, 1, 0, s->n, q, ret);
    unpacked_put(stub);
    return e;
}

static int find(struct archived *a, bool lists, const struct dedupe_question *q, struct entry *ret)
{
    int e = lists ? list_segments(a, q->last) : 0;

    a->unreadable = 0;
    if (e == 0 && a->spans != NULL)
        e = find_in_tree(a, a->spans, 1, 0, a->spans->n, q, ret);
    if (e != 0 || a->unreadable == 0)
        return e;
    assert(a->unreadable >= q->first && a->unreadable <= q->last);
    *ret = (struct entry){ .place = entry_place(a->unreadable, 0) };
    return -ENOMEDIUM;
}

int archived_find(struct archived *a, const struct dedupe_question *q, struct entry *ret)
{
    const bool lists = q->last > a->listed_to || (archived_latest_ns(a) == UINT64_MAX &&
                                                  clock_monotonic_ns() >= a->listed_ns + RELIST_NS);
    const struct entry *known = neighbours_find(&a->neighbours, q);
    int e;

    if (known != NULL && tiers_hole_at(entry_index(known)) == NULL) {
        *ret = *known;
        return 1;
    }
    e = find(a, lists, q, ret);
    if (e == -ENOENT) /* a file was removed, or replaced by one of another kind or division */
        e = find(a, true, q, ret);
    a->is_short = q->begins != 0 && q->begins < a->listed_from;
    return e == -ENOENT || (e == 0 && a->is_short) ? -EAGAIN : e;
}

/* Each hit narrows the times of the question. The oldest segment with the key usually has the
 * earliest event, so the times of the later ones then spare their filters. */
int archived_find_earliest(struct archived *a, struct dedupe_question q, struct entry *ret)
{
    bool is_found = false;
    int e;

    assert(a->waits); /* so each hit comes from a search, and none from the neighbours */
    a->is_oldest_first = true;
    while ((e = archived_find(a, &q, ret)) == 1 && ret->timestamp_ns > q.min_ns) {
        is_found = true;
        q.max_ns = ret->timestamp_ns - 1;
        q.first = MAX(q.first, a->searched_from);
    }
    a->is_oldest_first = false;
    return e != 0 ? e : is_found;
}
