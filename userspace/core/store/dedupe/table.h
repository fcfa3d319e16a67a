/*
 * table.h - the events that the dedupe index has in memory: all that are in no run file yet, and
 * the latest of the others.
 *
 * The table is an array of buckets, ordered by key.lo, so a walk over it meets the keys in order. A
 * bucket has 16 entries. When it is full, a new entry takes the place of the one with the lowest
 * timestamp among the entries that are in a file (their index is at or below `covered`), and the
 * bucket remembers that timestamp: an event that is not there and has a later one is in no file
 * either. Events with wrong timestamps therefore do no harm: old ones leave first, and those from
 * the future stay until their time has come. If none of the 16 is in a file yet, the entry goes to
 * the stash, a small common list.
 *
 * Dropping an entry that is not later than the remembered timestamp costs nothing. So such late
 * entries are not sorted: they come before all others, and leave in the order of their arrival.
 *
 * Adding an entry touches the bucket's first cache line and those of one entry.
 *
 * Thread:  one owner. One other thread may read those entries, by table_read(), whose index is
 *          above `covered` and at or below one that is committed: they are written once, before
 *          their place is, and neither moved nor removed until table_cover() is told of them.
 * Memory:  mapped and touched in table_init(); in huge pages where the system has them.
 */
#ifndef SLUICE_STORE_DEDUPE_TABLE_H
#define SLUICE_STORE_DEDUPE_TABLE_H

#include <stddef.h>
#include <stdint.h>
#ifdef __SSE2__
#include <emmintrin.h>
#endif

#include "store/dedupe/entry.h"

#define BUCKET_ENTRIES    16u
#define TABLE_STASH       8192u
#define TABLE_SCAN_MAX    (BUCKET_ENTRIES + TABLE_STASH) /* entries of one bucket, at the most */
#define TABLE_ORDER_EMPTY 0xfedcba9876543210ull

struct bucket {
    uint64_t dropped_ns; /* no entry that was dropped here had a later timestamp; 0: none was */
    uint64_t newest_ns;  /* the timestamp of the last held entry in `order` */
    /* The numbers of the 16 slots, 4 bits each, from the lowest: first those that are held, by
     * timestamp, then the empty ones. */
    uint64_t order;
    uint16_t tag[BUCKET_ENTRIES]; /* 0: empty */
    uint32_t stashed;             /* the first of its entries in the stash, + 1 */
    uint16_t held;
    uint8_t late; /* so many of the first entries in `order` were not later than dropped_ns */
    uint8_t hint; /* the rank of the last entry that was sorted in */
    struct entry entry[BUCKET_ENTRIES];
};
static_assert(sizeof(struct bucket) == 11 * 64, "the first cache line is all but the entries");

struct stashed {
    struct entry entry;
    uint32_t bucket, next; /* next: + 1, of this bucket or of the free ones */
};

struct table {
    struct bucket *bucket;
    uint64_t buckets;
    struct stashed *stash;
    uint32_t stash_free, stash_used;
    uint64_t first;         /* entries below this index are forgotten: they are not found */
    uint64_t covered;       /* all entries up to this index are in files */
    uint64_t dropped_ns;    /* of all buckets */
    uint64_t dropped_index; /* no entry that was dropped had a higher index */
    size_t bytes;
};

/* The number of buckets for so many entries; the memory that they take; and how many fit into
 * bytes. */
uint64_t table_buckets(uint64_t entries);
size_t table_bytes(uint64_t buckets);
uint64_t table_buckets_in(size_t bytes);

int table_init(struct table *t, uint64_t buckets);
void table_fini(struct table *t);

/* The entry of that key and timestamp; if there is none, one of the key with another timestamp, or
 * NULL. *ret_dropped: such an entry may have been dropped. */
const struct entry *table_find(const struct table *t, const struct key128 *key,
                               uint64_t timestamp_ns, bool *ret_dropped);

/* The entry of the key that has the lowest timestamp, or NULL. */
const struct entry *table_first(const struct table *t, const struct key128 *key);

/* True if n more entries can be added, wherever they belong. */
static inline bool table_fits(const struct table *t, size_t n)
{
    return t->stash_used + n <= TABLE_STASH;
}

/* Adds e. If the table has an entry with its key and timestamp, that must be forgotten. Another
 * entry that is in a file may be dropped for it at once. */
void table_put(struct table *t, const struct entry *e);

/* Adds e if one look at its bucket shows that the table neither has its key nor may have dropped
 * it. False: table_find() has to tell. */
bool table_put_unknown(struct table *t, const struct entry *e);

/* Takes out the entry that has e's key, timestamp and place, and is not forgotten; false when there
 * is none. */
[[nodiscard]] bool table_remove(struct table *t, const struct entry *e);

/* All entries up to that index are in files now. */
void table_cover(struct table *t, uint64_t index);

/* The other thread: the entries of one bucket with an index above `above`, up to `to`, in order,
 * also forgotten ones. Of two with the same key and timestamp, the later one comes last. Returns
 * how many. Those of the stash come in `stash`, which table_read_stash() has filled; *at is
 * the first of them that was not returned yet. ret: TABLE_SCAN_MAX. */
size_t table_read(const struct table *t, uint64_t bucket, uint64_t above, uint64_t to,
                  const struct entry *stash, size_t stashed, size_t *at, struct entry *ret);
size_t table_read_stash(const struct table *t, uint64_t above, uint64_t to, struct entry *ret);

static inline struct bucket *table_bucket(const struct table *t, const struct key128 *key)
{
    return t->bucket + entry_scale(key->lo, t->buckets);
}

static inline uint16_t tag_of(const struct key128 *key) { return (uint16_t)(key->hi >> 48 | 1); }
static inline unsigned order_at(uint64_t order, unsigned rank) { return order >> 4 * rank & 15; }

/* The slots that have the key's tag, as bits. */
static inline unsigned bucket_tagged(const struct bucket *b, const struct key128 *key)
{
#ifdef __SSE2__
    const __m128i tag = _mm_set1_epi16((short)tag_of(key));
    const __m128i low = _mm_loadu_si128((const void *)b->tag);
    const __m128i high = _mm_loadu_si128((const void *)(b->tag + 8));

    return (unsigned)_mm_movemask_epi8(
        _mm_packs_epi16(_mm_cmpeq_epi16(low, tag), _mm_cmpeq_epi16(high, tag)));
#else
    unsigned slots = 0;

    for (unsigned i = 0; i < BUCKET_ENTRIES; i++)
        slots |= (unsigned)(b->tag[i] == tag_of(key)) << i;
    return slots;
#endif
}

static inline void entry_prefetch(const struct entry *e)
{
    __builtin_prefetch(e, 1);
    __builtin_prefetch((const char *)(e + 1) - 1, 1);
}

/* Asks for a bucket's first line; and, once that has come, for the lines of the entries that
 * table_find() and table_put() will touch. */
static inline void table_prefetch(const struct table *t, const struct key128 *key)
{
    __builtin_prefetch(table_bucket(t, key), 1);
}

void table_prefetch_held(const struct bucket *b, const struct key128 *key, uint64_t timestamp_ns);

static inline void table_prefetch_entry(const struct table *t, const struct key128 *key,
                                        uint64_t timestamp_ns)
{
    const struct bucket *b = table_bucket(t, key);

    entry_prefetch(&b->entry[order_at(b->order, b->held % BUCKET_ENTRIES)]);
    if (bucket_tagged(b, key) != 0 || timestamp_ns < b->newest_ns)
        table_prefetch_held(b, key, timestamp_ns);
}

/* Memory for the table and the filters: zeroed, page aligned; from 1 MiB on in whole huge pages. */
size_t table_map_bytes(size_t bytes);
[[nodiscard]] void *table_map(size_t bytes);
void table_unmap(void *p, size_t bytes);

#endif
