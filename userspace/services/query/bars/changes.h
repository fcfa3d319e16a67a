/*
 * changes.h - the events of a time range that do not stand as they were sent. The rules of
 * standing.h find them, and all readers look them up here.
 *
 * Thread:  one owner. After changes_sort(), any thread may look up events and rows.
 * Memory:  112 bytes for each changed trade, and 36 for each void row.
 */
#ifndef SLUICE_STORE_BARS_CHANGES_H
#define SLUICE_STORE_BARS_CHANGES_H

#include "query/engine/query.h"
#include "query/index/format/names.h"

#define CHANGES_DROPPED_MAX 2000000u

struct trade {
    __int128 price;
    uint64_t size;
    uint32_t size_scale;
    uint32_t rule; /* of its conditions */
};

/* A cancelled or corrected trade. */
struct change {
    uint64_t index;
    uint32_t slot;
    bool is_cancelled;
    struct trade trade;
    struct query_place by; /* the cancel or correction that decides, */
    uint64_t by_ns;        /* and its time */
    uint64_t time_ns;      /* of the trade */
    /* In the changes' `values`: the correction's fields of Trade, and then its field Extra. */
    size_t values_at;
    uint32_t values_bytes, extra_bytes;
};

/* An event that no answer has: a cancel, a correction, a cancelled trade, or a dropped event. */
struct void_row {
    uint64_t index;
    uint16_t slot;
    uint8_t type;
    uint32_t source, symbol; /* numbers in the changes' `sources` and `symbols` */
    uint64_t time_ns;
};

/* It begins as zeros. */
struct changes {
    struct change *at;      /* in the order of the log */
    struct void_row *voids; /* the same, after changes_sort() */
    uint32_t n, voids_n, voids_room;
    uint32_t amendments; /* cancels and corrections that were considered */
    uint32_t dropped;    /* calls of changes_drop() */
    /* An index of release 0.3 counts some trades as amendments, and one may be in the range. */
    bool may_hide_trades;
    struct names sources, symbols;
    uint8_t *values, *corrected;
    size_t values_bytes, values_room, corrected_room;
    uint8_t *times; /* a Bloom filter of the timestamps in both lists; NULL if these are empty */
    unsigned times_shift;
};

void amendments_fini(struct changes *c); /* leaves zeros */

/* Makes an event void, such as an earlier revision of a bar. Returns 0, -ENOMEM, or -EMLINK after
 * CHANGES_DROPPED_MAX calls. */
int changes_drop(struct changes *c, const struct void_row *row);
/* Has to follow any addition before an event is looked up. Returns 0 or -ENOMEM. */
int changes_sort(struct changes *c);

/* NULL: this event stands as it was sent. A void row's change has only is_cancelled. */
const struct change *amendments_change(const struct changes *c, const struct event_out *event);
/* The same for a row of a scan. */
const struct change *changes_of_row(const struct changes *c, const struct scan *scan,
                                    const struct scan_row *row);

static inline uint64_t changes_time_bit(const struct changes *c, uint64_t time_ns)
{
    return time_ns * 0x9e3779b97f4a7c15u >> c->times_shift;
}

/* A quick test. False: no event with this timestamp has changed. */
static inline bool changes_may_have(const struct changes *c, uint64_t time_ns)
{
    const uint64_t bit = changes_time_bit(c, time_ns);

    return c->times != NULL && (c->times[bit / 8] >> bit % 8 & 1) != 0;
}

/* Makes the trade as its correction leaves it. Its bytes are borrowed from c until the next call.
 * Returns 0, -ENOMEM, or -EMSGSIZE if no event may be so long. */
int amendments_correct(struct changes *c, const struct change *change,
                       const struct event_out *trade, struct event_out *ret);

/* Does the changed event stand, and match the query's pattern now? Returns 1, 0 or an error. */
int amendments_match(struct changes *c, const struct change *change, const struct event_out *trade,
                     const struct query *q);

#endif
