/*
 * table.c - buckets and stash; the contract is in table.h.
 */
#include "store/dedupe/table.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>

#define HUGE_BYTES (2u << 20)
#define PAGE_BYTES 4096u
#define READ_AHEAD 8u /* buckets */

size_t table_map_bytes(size_t bytes)
{
    size_t unit = bytes >= HUGE_BYTES ? HUGE_BYTES : PAGE_BYTES;

    return (bytes + unit - 1) / unit * unit;
}

/* Maps more addresses than needed and gives back the ends, because huge pages must be aligned. */
void *table_map(size_t bytes)
{
    size_t size = table_map_bytes(bytes), align = size >= HUGE_BYTES ? HUGE_BYTES : PAGE_BYTES;
    char *p = mmap(NULL, size + align, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    size_t head;

    if (p == MAP_FAILED)
        return NULL;
    head = (align - (uintptr_t)p % align) % align;
    if (head > 0)
        munmap(p, head);
    if (align > head)
        munmap(p + head + size, align - head);
    if (align == HUGE_BYTES)
        (void)madvise(p + head, size, MADV_HUGEPAGE); /* only advice to the kernel */
    return p + head;
}

void table_unmap(void *p, size_t bytes)
{
    if (p != NULL)
        munmap(p, table_map_bytes(bytes));
}

uint64_t table_buckets(uint64_t entries) { return (entries + BUCKET_ENTRIES - 1) / BUCKET_ENTRIES; }

static size_t stash_bytes(void) { return table_map_bytes(TABLE_STASH * sizeof(struct stashed)); }

size_t table_bytes(uint64_t buckets)
{
    return table_map_bytes(buckets * sizeof(struct bucket)) + stash_bytes();
}

uint64_t table_buckets_in(size_t bytes)
{
    size_t left = bytes > stash_bytes() ? bytes - stash_bytes() : 0;

    return left / HUGE_BYTES * HUGE_BYTES / sizeof(struct bucket);
}

int table_init(struct table *t, uint64_t buckets)
{
    assert(buckets > 0 && buckets < UINT32_MAX);
    *t = (struct table){ .buckets = buckets, .bytes = table_bytes(buckets), .first = 1 };
    t->bucket = table_map(buckets * sizeof(struct bucket));
    t->stash = table_map(TABLE_STASH * sizeof(struct stashed));
    if (t->bucket == NULL || t->stash == NULL)
        return -ENOMEM;
    /* Touches all pages now, so that no event waits for one. */
    memset(t->bucket, 0, buckets * sizeof(struct bucket));
    for (uint64_t i = 0; i < buckets; i++)
        t->bucket[i].order = TABLE_ORDER_EMPTY;
    for (uint32_t i = 0; i < TABLE_STASH; i++)
        t->stash[i].next = i + 2 <= TABLE_STASH ? i + 2 : 0;
    t->stash_free = 1;
    return 0;
}

void table_fini(struct table *t)
{
    table_unmap(t->bucket, t->buckets * sizeof(struct bucket));
    table_unmap(t->stash, TABLE_STASH * sizeof(struct stashed));
    t->bucket = NULL;
    t->stash = NULL;
}

/* --- a bucket -----------------------------------------------------------------------------------
 */

/* Removes the slot at this rank. Those behind it move up, and the last one becomes 0. */
static uint64_t order_take(uint64_t order, unsigned rank)
{
    uint64_t before = (1ull << 4 * rank) - 1;

    return (order & before) | (order >> 4 & ~before);
}

static uint64_t order_put(uint64_t order, unsigned rank, unsigned slot)
{
    uint64_t before = (1ull << 4 * rank) - 1;

    return (order & before) | (uint64_t)slot << 4 * rank | (order & ~before) << 4;
}

/* The other thread reads the place of every entry. It reads the other members only if the place is
 * in its range. */
static void place_set(struct entry *e, uint64_t place)
{
    __atomic_store_n(&e->place, place, __ATOMIC_RELEASE);
}

static void entry_write(struct entry *to, const struct entry *e)
{
    to->key = e->key;
    to->content = e->content;
    to->timestamp_ns = e->timestamp_ns;
    place_set(to, e->place);
}

static const struct entry *ranked(const struct bucket *b, unsigned rank)
{
    return &b->entry[order_at(b->order, rank)];
}

/* The rank of a new entry: the number of held entries that have no later timestamp. Live events are
 * later than newest_ns, and an event of a backfill follows the one before it. */
static unsigned rank_for(const struct bucket *b, uint64_t timestamp_ns)
{
    unsigned rank;

    if (timestamp_ns <= b->dropped_ns)
        return b->late;
    if (timestamp_ns >= b->newest_ns)
        return b->held;
    rank = MIN(b->hint, b->held - 1u);
    while (rank > b->late && ranked(b, rank - 1)->timestamp_ns > timestamp_ns)
        rank--;
    while (ranked(b, rank)->timestamp_ns <= timestamp_ns)
        rank++;
    return rank;
}

static void bucket_add(struct bucket *b, const struct entry *e)
{
    unsigned slot = order_at(b->order, b->held), rank = rank_for(b, e->timestamp_ns);

    assert(b->held < BUCKET_ENTRIES);
    b->order = order_put(order_take(b->order, b->held), rank, slot);
    if (rank == b->held)
        b->newest_ns = e->timestamp_ns;
    if (e->timestamp_ns <= b->dropped_ns)
        b->late++;
    else
        b->hint = (uint8_t)rank;
    b->held++;
    b->tag[slot] = tag_of(&e->key);
    entry_write(&b->entry[slot], e);
}

static void bucket_take(struct bucket *b, unsigned rank)
{
    unsigned slot = order_at(b->order, rank);

    assert(rank < b->held);
    b->order = order_take(b->order, rank) | (uint64_t)slot << 60;
    b->held--;
    b->late -= rank < b->late;
    b->tag[slot] = 0;
    place_set(&b->entry[slot], 0);
    if (rank == b->held)
        b->newest_ns = rank > 0 ? b->entry[order_at(b->order, rank - 1)].timestamp_ns : 0;
}

/* True for an entry that is there, and not forgotten. */
static bool is_held(const struct table *t, const struct entry *e)
{
    return entry_index(e) >= t->first; /* an empty slot has index 0 */
}

/* Finds the entry of that key and timestamp, or else sets *other. */
static struct entry *bucket_find(const struct table *t, const struct bucket *b,
                                 const struct key128 *key, uint64_t timestamp_ns,
                                 const struct entry **other)
{
    for (unsigned m = bucket_tagged(b, key); m != 0; m &= m - 1) {
        const struct entry *e = &b->entry[__builtin_ctz(m)];

        if (!is_held(t, e) || !key_equal(&e->key, key))
            continue;
        if (e->timestamp_ns == timestamp_ns)
            return (struct entry *)e;
        *other = e;
    }
    return NULL;
}

/* --- the stash ----------------------------------------------------------------------------------
 */

static struct stashed *stash_at(const struct table *t, uint32_t at) { return &t->stash[at - 1]; }

static struct entry *stash_find(const struct table *t, const struct bucket *b,
                                const struct key128 *key, uint64_t timestamp_ns,
                                const struct entry **other)
{
    for (uint32_t at = b->stashed; at != 0; at = stash_at(t, at)->next) {
        struct entry *e = &stash_at(t, at)->entry;

        if (!is_held(t, e) || !key_equal(&e->key, key))
            continue;
        if (e->timestamp_ns == timestamp_ns)
            return e;
        *other = e;
    }
    return NULL;
}

static void stash_add(struct table *t, struct bucket *b, const struct entry *e)
{
    uint32_t at = t->stash_free;
    struct stashed *s = stash_at(t, at);

    assert(at != 0 && t->stash_used < TABLE_STASH);
    t->stash_free = s->next;
    t->stash_used++;
    s->bucket = (uint32_t)(b - t->bucket);
    s->next = b->stashed;
    b->stashed = at;
    entry_write(&s->entry, e);
}

static void stash_take(struct table *t, struct stashed *s)
{
    uint32_t at = (uint32_t)(s - t->stash) + 1, *link = &t->bucket[s->bucket].stashed;

    while (*link != at) {
        assert(*link != 0);
        link = &stash_at(t, *link)->next;
    }
    *link = s->next;
    s->next = t->stash_free;
    t->stash_free = at;
    t->stash_used--;
    place_set(&s->entry, 0);
}

/* --- the table ----------------------------------------------------------------------------------
 */

void table_prefetch_held(const struct bucket *b, const struct key128 *key, uint64_t timestamp_ns)
{
    for (unsigned m = bucket_tagged(b, key); m != 0; m &= m - 1)
        entry_prefetch(&b->entry[__builtin_ctz(m)]);
    if (timestamp_ns >= b->newest_ns || timestamp_ns <= b->dropped_ns)
        return;
    for (unsigned rank = b->hint; rank < MIN(b->hint + 3u, b->held); rank++)
        __builtin_prefetch(&ranked(b, rank)->timestamp_ns); /* for rank_for() */
}

const struct entry *table_find(const struct table *t, const struct key128 *key,
                               uint64_t timestamp_ns, bool *ret_dropped)
{
    const struct bucket *b = table_bucket(t, key);
    const struct entry *other = NULL, *e = bucket_find(t, b, key, timestamp_ns, &other);

    if (e == NULL && b->stashed != 0)
        e = stash_find(t, b, key, timestamp_ns, &other);
    *ret_dropped = b->dropped_ns > 0 && timestamp_ns <= b->dropped_ns;
    return e != NULL ? e : other;
}

const struct entry *table_first(const struct table *t, const struct key128 *key)
{
    const struct bucket *b = table_bucket(t, key);
    const struct entry *first = NULL;

    for (unsigned i = 0; i < BUCKET_ENTRIES; i++) {
        const struct entry *e = &b->entry[i];

        if (is_held(t, e) && key_equal(&e->key, key) &&
            (first == NULL || e->timestamp_ns < first->timestamp_ns))
            first = e;
    }
    for (uint32_t at = b->stashed; at != 0; at = stash_at(t, at)->next) {
        const struct entry *e = &stash_at(t, at)->entry;

        if (is_held(t, e) && key_equal(&e->key, key) &&
            (first == NULL || e->timestamp_ns < first->timestamp_ns))
            first = e;
    }
    return first;
}

static bool is_written(const struct table *t, const struct entry *e)
{
    return entry_index(e) <= t->covered;
}

static inline void drop(struct table *t, struct bucket *b, const struct entry *e)
{
    uint64_t timestamp_ns = e->timestamp_ns > 0 ? e->timestamp_ns : 1;

    assert(is_written(t, e));
    if (timestamp_ns > b->dropped_ns)
        b->dropped_ns = timestamp_ns;
    if (timestamp_ns > t->dropped_ns)
        t->dropped_ns = timestamp_ns;
    if (entry_index(e) > t->dropped_index)
        t->dropped_index = entry_index(e);
}

void table_put(struct table *t, const struct entry *e)
{
    struct bucket *b = table_bucket(t, &e->key);
    unsigned rank = 0;

    assert(e->place != 0);
    if (b->held == BUCKET_ENTRIES) {
        const struct entry *lowest;

        while (rank < BUCKET_ENTRIES && !is_written(t, &b->entry[order_at(b->order, rank)]))
            rank++;
        if (rank == BUCKET_ENTRIES && !is_written(t, e)) {
            stash_add(t, b, e);
            return;
        }
        lowest = rank < BUCKET_ENTRIES ? &b->entry[order_at(b->order, rank)] : e;
        if (is_written(t, e) && e->timestamp_ns <= lowest->timestamp_ns) {
            drop(t, b, e);
            return;
        }
        drop(t, b, lowest);
        bucket_take(b, rank);
    }
    bucket_add(b, e);
}

bool table_put_unknown(struct table *t, const struct entry *e)
{
    struct bucket *b = table_bucket(t, &e->key);
    const unsigned slot = order_at(b->order, 0);

    if (bucket_tagged(b, &e->key) != 0 || b->stashed != 0 || e->timestamp_ns <= b->dropped_ns)
        return false;
    if (b->held < BUCKET_ENTRIES || e->timestamp_ns < b->newest_ns ||
        !is_written(t, &b->entry[slot]) || is_written(t, e)) {
        table_put(t, e);
        return true;
    }
    /* Nearly all live events come here: the latest one takes the slot of the earliest. */
    drop(t, b, &b->entry[slot]);
    b->order = b->order >> 4 | (uint64_t)slot << 60;
    b->late -= b->late > 0;
    b->newest_ns = e->timestamp_ns;
    b->tag[slot] = tag_of(&e->key);
    entry_write(&b->entry[slot], e);
    return true;
}

bool table_remove(struct table *t, const struct entry *e)
{
    struct bucket *b = table_bucket(t, &e->key);
    const struct entry *other = NULL;
    struct entry *at = bucket_find(t, b, &e->key, e->timestamp_ns, &other);

    if (at != NULL && at->place == e->place) {
        unsigned rank = 0;

        while (&b->entry[order_at(b->order, rank)] != at)
            rank++;
        bucket_take(b, rank);
        return true;
    }
    at = at == NULL ? stash_find(t, b, &e->key, e->timestamp_ns, &other) : NULL;
    if (at == NULL || at->place != e->place)
        return false;
    stash_take(t, (struct stashed *)at);
    return true;
}
static_assert(offsetof(struct stashed, entry) == 0, "one is the other");

void table_cover(struct table *t, uint64_t index)
{
    assert(index >= t->covered);
    t->covered = index;
    for (uint32_t i = 0; i < TABLE_STASH && t->stash_used > 0; i++) {
        struct entry e = t->stash[i].entry;

        if (e.place == 0 || !is_written(t, &e))
            continue;
        stash_take(t, &t->stash[i]);
        table_put(t, &e);
    }
}

/* --- the other thread ---------------------------------------------------------------------------
 */

static bool read_entry(const struct entry *e, uint64_t above, uint64_t to, struct entry *ret)
{
    uint64_t place = __atomic_load_n(&e->place, __ATOMIC_ACQUIRE), index = place >> 16;

    if (index <= above || index > to)
        return false;
    *ret = (struct entry){ e->key, place, e->content, e->timestamp_ns };
    return true;
}

static int compare(const void *a, const void *b)
{
    const struct entry *x = a, *y = b;
    int c = entry_compare(x, y);

    return c != 0 ? c : (x->place > y->place) - (x->place < y->place);
}

size_t table_read_stash(const struct table *t, uint64_t above, uint64_t to, struct entry *ret)
{
    size_t n = 0;

    for (uint32_t i = 0; i < TABLE_STASH; i++)
        n += read_entry(&t->stash[i].entry, above, to, &ret[n]);
    qsort(ret, n, sizeof *ret, compare);
    return n;
}

/* The slots whose entries are in the range, as bits. Any of them may be, so this has no branch. */
static unsigned slots_between(const struct bucket *b, uint64_t above, uint64_t to)
{
    unsigned slots = 0;

#pragma GCC unroll 16
    for (unsigned i = 0; i < BUCKET_ENTRIES; i++) {
        const uint64_t index = __atomic_load_n(&b->entry[i].place, __ATOMIC_ACQUIRE) >> 16;

        slots |= (unsigned)(index - above - 1 < to - above) << i;
    }
    return slots;
}

/* Copies each entry to its rank by key.lo. Returns false, and copies them as they are, if two have
 * the same. */
static bool read_ranked(const struct bucket *b, unsigned slots, struct entry *ret)
{
    const struct entry *from[BUCKET_ENTRIES];
    unsigned n = 0, ranks = 0;
    uint64_t lo[BUCKET_ENTRIES];

    for (; slots != 0; slots &= slots - 1, n++) {
        from[n] = &b->entry[__builtin_ctz(slots)];
        lo[n] = from[n]->key.lo;
    }
    for (unsigned i = 0; i < n; i++) {
        unsigned rank = 0;

        for (unsigned k = 0; k < n; k++)
            rank += lo[k] < lo[i];
        ret[rank] = *from[i];
        ranks |= 1u << rank;
    }
    if (ranks == (1u << n) - 1)
        return true;
    for (unsigned i = 0; i < n; i++)
        ret[i] = *from[i];
    return false;
}

size_t table_read(const struct table *t, uint64_t bucket, uint64_t above, uint64_t to,
                  const struct entry *stash, size_t stashed, size_t *at, struct entry *ret)
{
    const struct bucket *b = &t->bucket[bucket];
    const unsigned slots = slots_between(b, above, to);
    size_t n = (size_t)__builtin_popcount(slots);
    bool sorted;

    assert(above <= to);
    for (size_t i = 0; i < sizeof *b && bucket + READ_AHEAD < t->buckets; i += 64)
        __builtin_prefetch((const char *)(b + READ_AHEAD) + i, 0, 2);
    sorted = read_ranked(b, slots, ret);
    for (; *at < stashed && entry_scale(stash[*at].key.lo, t->buckets) == bucket; sorted = false)
        ret[n++] = stash[(*at)++];
    if (!sorted)
        qsort(ret, n, sizeof *ret, compare);
    return n;
}
