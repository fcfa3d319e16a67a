/*
 * gaps.h - which batch numbers of tracked producers the log has, and which ones are missing.
 *
 * The state depends only on the records of the log, so all nodes have the same at the same entry.
 * Numbers come as ranges: in the block that has their events (cluster/log/block.h), or in a
 * LOG_GAPS if they brought no new event. docs/design/gap-tables.md gives the reasons for the rules.
 *
 *   LOG_GAPS:   0           80
 *               | gaps_head | block_range[], or FeedReports, each after its length |
 *
 * Thread:  one at a time.
 * Memory:  struct cluster_gaps.
 * Limits:  those of cluster/gaps.h. Without room, gaps are joined and idle runs are evicted.
 * Errors:  none. An entry or a range that makes no sense changes nothing.
 */
#ifndef SLUICE_STORE_GAPS_GAPS_H
#define SLUICE_STORE_GAPS_GAPS_H

#include <string.h>

#include "cluster/gaps.h"
#include "cluster/log/block.h"
#include "cluster/log/gaps_head.h"
#include "store/gaps/feed_producers.h"

#define GAPS_BATCHES      sluice_v1_GapUnit_BATCHES
#define GAPS_PRODUCER_MAX 64u
#define GAPS_JUMP         (1ull << 31) /* numbers further apart belong to different runs */
#define GAPS_ENTRY_RANGES 145u         /* fit into a NodeRequest */

/* Further flags of a range, in a GAPS_OPEN. */
enum { RANGE_STREAM = 4, RANGE_TIME = 8 };
/* With RANGE_CLIENT, a range stands for the requests since the last one that had a receipt for
 * stored events. `run` is then how many milliseconds earlier the run began, if that is known. A
 * heartbeat has no numbers of its own, and says that the log should have the request `last`. */
enum { RANGE_HEARTBEAT = 4, RANGE_ENDS = 8 };
/* In a GAPS_ACCEPT: the open and accepted gaps of the range are false. */
enum { RANGE_DISMISS = 32 };

/* Are the events of this closed gap still missing? */
static inline bool gaps_is_accepted(const sluice_v1_GapEntry *e)
{
    return e->accepted_by[0] != '\0' && !e->is_dismissed;
}

struct gaps_entry {
    struct gaps_head head;
    struct block_range range[GAPS_ENTRY_RANGES];
};

static inline size_t gaps_entry_bytes(uint32_t ranges)
{
    return sizeof(struct gaps_head) + ranges * sizeof(struct block_range);
}

/* Finds the ranges of a LOG_GAPS, or of a checked block. payload is aligned to 8. Returns how many
 * there are: 0 for other records. */
uint32_t gaps_ranges_of(const struct log_record *r, const void *payload, enum gaps_kind *ret_kind,
                        const struct block_range **ret);

static inline bool gaps_range_is_good(const struct block_range *r)
{
    return r->first <= r->last && r->producer[GAPS_PRODUCER_MAX] == '\0';
}

/* The source behind this name of the range, which is the producer's or a source's; or NULL. */
static inline const char *gaps_next_source(const struct block_range *r, const char *name)
{
    const char *next = name + strlen(name) + 1;

    return next < r->producer + GAPS_PRODUCER_MAX && *next != '\0' ? next : NULL;
}

/* Removes all other ranges, and returns the number of the rest. */
uint32_t gaps_keep_clients(struct block_range *range, uint32_t n);

/* Applies a committed record of any type. feeds may be NULL. */
void gaps_apply(struct cluster_gaps *g, struct feed_producers *feeds, const struct log_record *r,
                const void *payload);

/* For a state that was loaded. feeds may be NULL. */
void gaps_tell_feeds(const struct cluster_gaps *g, struct feed_producers *feeds);

/* Would it change nothing worth an entry to apply this range? */
bool gaps_has(const struct cluster_gaps *g, const struct block_range *range);

/* Applies a range by itself, at the time of its arrival. */
void gaps_receive(struct cluster_gaps *g, const struct block_range *range);

/* Does the range repeat numbers with later events? This also sees a restart behind the gap that
 * live batches have opened by overtaking the range. */
bool gaps_shows_restart(const struct cluster_gaps *g, const struct block_range *range);

/* Lists the gaps that were found at that time or earlier and are not open yet, for a GAPS_OPEN.
 * Those of streams wait longer. Returns how many there are. */
uint32_t gaps_due(const struct cluster_gaps *g, uint64_t found_ns,
                  struct block_range ret[GAPS_ENTRY_RANGES]);

void gaps_copy(struct cluster_gaps *to, const struct cluster_gaps *from);

#endif
