/*
 * search.h - the parts of archived.h that read the keys of local records.
 *
 *   neighbours.c   remembers the events that lie beside those that were found
 *   stripe_keys.c  searches a stripe of a local pack
 *   plain_keys.c   searches a segment that has a file of its own, and so no filter
 *
 * Thread:  one owner, which may wait for the disk.
 * Memory:  given for each part.
 * Errors:  those of sealed.h. None means that the event is absent.
 */
#ifndef SLUICE_STORE_DEDUPE_SEARCH_H
#define SLUICE_STORE_DEDUPE_SEARCH_H

#include "cluster/read/sealed.h"
#include "store/dedupe/dedupe.h"

struct times {
    uint64_t min_ns, max_ns;
};
#define TIMES_NONE ((struct times){ UINT64_MAX, 0 })

/* May the event be among those of the records first..last, which have these times? */
static inline bool question_overlaps(const struct dedupe_question *q, uint64_t first, uint64_t last,
                                     struct times t)
{
    return first <= q->last && last >= q->first && t.min_ns <= t.max_ns && q->max_ns >= t.min_ns &&
           q->min_ns <= t.max_ns;
}

static inline bool question_matches(const struct dedupe_question *q, const struct entry *e)
{
    return key_equal(&e->key, &q->key) &&
           question_overlaps(q, entry_index(e), entry_index(e),
                             (struct times){ e->timestamp_ns, e->timestamp_ns });
}

/* --- hash tables of entries. At least one slot always stays empty ----------------------------- */

void entries_add(struct entry *table, size_t slots, const struct entry *e);
const struct entry *entries_find(const struct entry *table, size_t slots,
                                 const struct dedupe_question *q);
struct entry entry_of_block(const uint8_t *hash_key, uint64_t index, const struct block_view *v,
                            uint16_t slot);

/* --- neighbours ---
 * An event that is sent again is usually followed by those that were stored with it. They are kept
 * in a few tables, of which the oldest is emptied when all are full. It is only a cache, so an
 * event that is not there may still be in the log.
 *
 * Memory: none until the first event, and then up to half of unpacked_limit(), but at least 8 MiB.
 * It counts towards that limit. */

#define NEIGHBOUR_TABLES 4u

struct neighbours {
    struct neighbour_table {
        struct entry *entry;
        size_t slots, used;
        struct times times;
    } table[NEIGHBOUR_TABLES]; /* the newest comes first */
};

/* Keeps e only if q reaches its record, because a later record may not be committed. n may be
 * NULL. */
void neighbours_add(struct neighbours *n, const struct dedupe_question *q, const struct entry *e);
const struct entry *neighbours_find(const struct neighbours *n, const struct dedupe_question *q);
void neighbours_clear(struct neighbours *n);

/* --- a stripe ---
 * Memory: the directory and the loaded columns of the last stripe, in `kept`. */

/* The parts of a stripe or frame that could not be read. */
struct damage {
    uint64_t first; /* its first record */
    uint64_t noted_ns;
    bool is_whole;                      /* nothing of it can be read */
    uint64_t fields[STRIPE_CHUNKS_MAX]; /* those of each chunk whose load has failed; 0: none */
};

/* Returns 1 and the event, whose chunk it adds to n, 0, or a negative errno. It adds new damage to
 * d, and does not read what d has. -ENODATA: the stripe has a block that is stored whole, so its
 * frames have to be read. */
int stripe_keys_find(struct sealed_kept *kept, const struct sealed_pack *p,
                     const struct pack_stripe *g, const struct dedupe_question *q,
                     struct neighbours *n, struct damage *d, struct entry *ret);
/* Gives every key to each(), in any order. Returns 0, or one of those errors. */
int stripe_keys_each(const struct sealed_pack *p, const struct pack_stripe *g,
                     void (*each)(void *arg, struct key128 key), void *arg);

/* --- a plain segment ---
 * Both functions take its records up to s->next - 1, which are committed. If s->next_epoch is 0,
 * the segment may go on after them. -ENOENT: it has no file of its own any more.
 *
 * Memory: 8 bytes for each event and record, in store/unpacked.h. */

struct unpacked;

/* Reads the records, and sets the events, their times and the digest `after`. */
int plain_keys_read(int dir, const struct sealed_segment *s, struct pack_range *ret);
/* Returns 1 and the event, whose record it adds to n, 0, or a negative errno. digest: from
 * plain_keys_read(). *held keeps the last segment's keys in the cache, however small that is; its
 * owner ends with unpacked_put(). */
int plain_keys_find(struct unpacked **held, int dir, const struct sealed_segment *s,
                    const uint8_t digest[SHA256_BYTES], const uint8_t *hash_key,
                    const struct dedupe_question *q, struct neighbours *n, struct entry *ret);

#endif
