/*
 * archived.c - searches the filters and keys of the segments that cover a question's time. If a
 * file has changed since they were listed, the search begins again with a new list.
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
#include "store/dedupe/joint.h"

#define RELIST_NS   (200 * NS_PER_MS) /* while a segment's times are not known */
#define COST_WIDE   4u /* a search that asks so many filters in vain makes the joint filter grow */
#define DAMAGES_MAX 32u
#define DAMAGE_NS   (5 * NS_PER_S) /* until a damaged part of a local pack is read again */

struct archived {
    struct timeline timeline;
    bool waits;
    uint8_t hash_key[HASH_KEY_BYTES];
    bool is_short; /* the log begins before the list, because a failover has taken back a prune */
    struct sealed_pack open; /* the last segment with a hit */
    uint64_t open_next;      /* from this record on, it may differ from the log */
    uint64_t found_at;       /* an event that is sent again is often followed by its neighbour */
    uint64_t searched_from;  /* the first record of the segment that was searched last */
    bool is_oldest_first;    /* the order in which the segments are searched */
    uint64_t unreadable;     /* the last record that this search had to leave out; 0: none */
    struct joint joint;
    bool skips_joined; /* the joint filter lacks this search's key */
    unsigned cost;     /* of this search in the spans that are apart, as a number of filters */
    uint64_t begun_ns; /* when that became more than 0 */
    struct damage damage[DAMAGES_MAX]; /* the last one that was noted comes first */
    unsigned damages;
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
    a->timeline.dir = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (a->timeline.dir < 0) {
        int e = -errno;

        free(a);
        return e;
    }
    a->waits = waits;
    memcpy(a->hash_key, hash_key, sizeof a->hash_key);
    *ret = a;
    return 0;
}

void archived_allow(struct archived *a, uint64_t bytes_max)
{
    assert(!a->waits && a->joint.bytes == 0);
    a->joint.bytes_max = bytes_max;
}

uint64_t archived_joint_bytes(const struct archived *a) { return a->joint.bytes; }

void archived_rest(struct archived *a)
{
    if (a == NULL)
        return;
    joint_rest(&a->joint, &a->timeline);
    a->damages = 0;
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
    joint_clear(&a->joint, &a->timeline);
    sealed_pack_close(&a->open);
    close(a->timeline.dir);
    free(a->timeline.spans);
    free(a);
}

uint64_t archived_latest_ns(const struct archived *a)
{
    const struct timeline *t = &a->timeline;

    if (t->listed_to == 0 || a->is_short)
        return UINT64_MAX;
    return t->spans->n > 0 ? t->spans->tree[1].all.max_ns : 0;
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

static struct damage *damage_of(struct archived *a, uint64_t first)
{
    for (struct damage *d = a->damage; d < a->damage + a->damages; d++)
        if (d->first == first && clock_monotonic_ns() < d->noted_ns + DAMAGE_NS)
            return d;
    return NULL;
}

/* Searches the stripe g, or else the frame f. Damage in a local pack is remembered, so that it is
 * not read again for each event. The downloads have their own memory for that. */
static int find_in_part(struct archived *a, const struct pack_stripe *g, const struct pack_frame *f,
                        const struct dedupe_question *q, struct entry *ret)
{
    struct damage fresh = { .first = g != NULL ? g->range.first : f->range.first };
    struct damage *const d = damage_of(a, fresh.first) ?: &fresh;
    int e;

    if (d->is_whole)
        return -EILSEQ;
    e = g != NULL ? stripe_keys_find(&a->stripe, &a->open, g, q, neighbours_of(a), d, ret)
                  : find_in_frame(a, f, q, ret);
    if (d == &fresh && !a->waits && is_damage(e) && !sealed_pack_is_cold(&a->open)) {
        fresh.is_whole |= g == NULL;
        fresh.noted_ns = clock_monotonic_ns();
        a->damages = MIN(a->damages + 1, DAMAGES_MAX);
        memmove(a->damage + 1, a->damage, (a->damages - 1) * sizeof fresh);
        a->damage[0] = fresh;
    }
    return e;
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
        e = g != NULL ? find_in_part(a, g, f, q, ret) : -ENODATA;
        searched = e != -ENODATA ? g : NULL;
        if (e == -ENODATA)
            e = find_in_part(a, NULL, f, q, ret);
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
        e = sealed_pack_open(a->timeline.dir, s, a->waits, &a->open);
    }
    if (e == -ENODATA || (e == 0 && (p->segment->range.last + 1 < s->next ||
                                     (s->tier == SEALED_PACKED && sealed_pack_is_cold(p))))) {
        sealed_pack_close(&a->open);
        return -ENOENT;
    }
    return e;
}

static void add_cost(struct archived *a, unsigned filters)
{
    /* A key that the joint filter may have is searched everywhere, however much is joined. */
    if (a->waits || (a->joint.bytes > 0 && !a->skips_joined))
        return;
    if (a->cost == 0)
        a->begun_ns = clock_monotonic_ns();
    a->cost += filters;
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
        return plain_keys_find(&a->plain_keys, a->timeline.dir, &s->segment, s->digest, a->hash_key,
                               q, neighbours_of(a), ret);
    if (s->segment.tier == SEALED_COLD && tiers_hole_at(s->segment.first) != NULL) {
        if (a->waits && (s->events == 0 || fingerprints_may_have(a->timeline.dir, &s->segment,
                                                                 s->events, s->digest, q->key)))
            suspect = tiers_hole_at(s->segment.first);
        return 0;
    }
    if (!a->waits && s->segment.tier == SEALED_AWAY && tiers_is_lost(s->segment.first))
        return leave_out(a, q, q->last);
    add_cost(a, 1);
    if (s->events > 0 &&
        !fingerprints_may_have(a->timeline.dir, &s->segment, s->events, s->digest, q->key))
        return 0;
    if ((e = open_pack(a, &s->segment)) < 0)
        return e;
    if (!sealed_pack_is_cold(&a->open)) /* its filter may be missing or damaged */
        add_cost(a, COST_WIDE);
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
    struct node times;
    int e;

    if (from == to)
        return 0;
    times = to - from == 1 ? span_node(&s->at[from]) : s->tree[node];
    if (!question_overlaps(q, s->at[from].segment.first, s->at[to - 1].segment.next - 1,
                           a->skips_joined ? times.apart : times.all))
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
    e = timeline_open_stub(&stub, a->timeline.dir, &s->at[from]);
    if (e < 0)
        return e;
    s = stub->data;
    e = find_in_tree(a, s, 1, 0, s->n, q, ret);
    unpacked_put(stub);
    return e;
}

static int find(struct archived *a, bool lists, const struct dedupe_question *q, struct entry *ret)
{
    int e = lists ? timeline_list(&a->timeline, q->last) : 0;

    a->unreadable = a->cost = 0;
    a->skips_joined = joint_lacks(&a->joint, q->key);
    if (e == 0 && a->timeline.spans != NULL)
        e = find_in_tree(a, a->timeline.spans, 1, 0, a->timeline.spans->n, q, ret);
    if (e != 0 || a->unreadable == 0)
        return e;
    assert(a->unreadable >= q->first && a->unreadable <= q->last);
    *ret = (struct entry){ .place = entry_place(a->unreadable, 0) };
    return -ENOMEDIUM;
}

int archived_find(struct archived *a, const struct dedupe_question *q, struct entry *ret)
{
    const bool lists = q->last > a->timeline.listed_to ||
                       (archived_latest_ns(a) == UINT64_MAX &&
                        clock_monotonic_ns() >= a->timeline.listed_ns + RELIST_NS);
    const struct entry *known = neighbours_find(&a->neighbours, q);
    int e;

    if (known != NULL && tiers_hole_at(entry_index(known)) == NULL) {
        *ret = *known;
        return 1;
    }
    e = find(a, lists, q, ret);
    if (e == -ENOENT) { /* a file was removed, or replaced by one of another kind or division */
        a->damages = 0;
        e = find(a, true, q, ret);
    }
    if (e != 1 && a->joint.bytes_max > 0 && a->cost >= (a->joint.bytes > 0 ? 1 : COST_WIDE))
        joint_extend(&a->joint, &a->timeline, q, clock_monotonic_ns() - a->begun_ns);
    a->is_short = q->begins != 0 && q->begins < a->timeline.listed_from;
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
