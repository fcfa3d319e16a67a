/*
 * recent.h - a cache of the newest committed records, so that readers that keep up with the log do
 * not read it back from the disk (docs/design/log.md).
 *
 * A record is cached as it is on the disk, without its padding. Any record may be missing, and the
 * caller then reads the disk. Every function accepts NULL, which is a cache that has nothing.
 *
 * Thread:  one writer, the log's owner, and any number of readers. No thread waits for another.
 * Memory:  one mapping, which gets its pages when they are first used.
 */
#ifndef SLUICE_CLUSTER_READ_RECENT_H
#define SLUICE_CLUSTER_READ_RECENT_H

#include "cluster/log/record.h"

#define RECENT_BYTES_MIN (2u << 20)

struct recent;

/* The cache takes at most `bytes`, which must be at least RECENT_BYTES_MIN. Returns 0 or
 * -ENOMEM. */
int recent_open(struct recent **ret, size_t bytes);
void recent_close(struct recent *r);

/* Sets the cache of the node that this process runs, before the node and its readers start. Most
 * readers know only the log's directory, so they find the cache with recent_of_process(). */
void recent_set_for_process(struct recent *r);
struct recent *recent_of_process(void);

/* --- the writer ------------------------------------------------------------------------------- */

/* Offers a committed and durable record, whose payload follows its header. The record is copied
 * only if readers are likely to ask for it. */
void recent_offer(struct recent *r, const struct record_header *h, bool jobs_paused);
/* Drops all records. This must be called before an index can get a different record. */
void recent_clear(struct recent *r);
/* Drops the records up to this index, because their segment files are removed or packed. */
void recent_prune(struct recent *r, uint64_t last);

/* --- readers ---------------------------------------------------------------------------------- */

/* Copies the header and the payload of a record to buf, which has LOG_RECORD_BYTES_MAX, and checks
 * the payload's CRC. Returns false for a miss, which may have changed buf. */
bool recent_get(struct recent *r, uint64_t index, struct record_header *buf);
/* The same for the header and `bytes` of the payload from `at` on, which are not checked. A range
 * that ends beyond the payload is a miss. */
bool recent_get_range(struct recent *r, uint64_t index, struct record_header *header, uint64_t at,
                      void *buf, size_t bytes);

/* Returns the bytes that a recently offered record takes on the disk, also if it was not copied, or
 * 0. This is only a hint: it may be the size of another record, for example after a cut. */
uint32_t recent_size_hint(const struct recent *r, uint64_t index);

struct recent_counts {
    uint64_t bytes_max;
    uint64_t hits, misses; /* reads */
    uint64_t copied_bytes; /* into the cache */
};

struct recent_counts recent_counts(const struct recent *r);

#endif
