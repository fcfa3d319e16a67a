/*
 * amendments.h - the one rule for which trades stand: finds the trades that were cancelled or
 * corrected, and applies those changes. docs/reference/market-data.md states the rule.
 *
 * Thread:  any; a struct changes has one owner.
 * Memory:  some 500 bytes for each cancel or correction, of which there are at most AMENDMENTS_MAX.
 * Errors:  as query.h; -EMLINK: there are more.
 */
#ifndef SLUICE_STORE_BARS_AMENDMENTS_H
#define SLUICE_STORE_BARS_AMENDMENTS_H

#include "base/clock.h"
#include "query/engine/query.h"
#include "query/index/format/names.h"

#define AMENDMENTS_MAX       500000u
#define AMENDMENTS_WINDOW_NS (7 * 86400 * NS_PER_S) /* a trade is at most so much older */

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

/* A cancel, a correction or a cancelled trade whose time is in the range. */
struct void_row {
    uint64_t time_ns;
    uint32_t source, symbol; /* numbers in the changes' `sources` and `symbols` */
};

/* It begins as zeros. */
struct changes {
    struct change *at; /* in the order of the log */
    uint32_t n;
    uint32_t amendments; /* cancels and corrections that were considered */
    struct void_row *voids;
    uint32_t voids_n;
    struct names sources, symbols;
    uint8_t *values, *corrected;
    size_t values_bytes, values_room, corrected_room;
};

void amendments_fini(struct changes *c); /* leaves zeros */

/* Finds what has changed of the trades in the query's range, symbols and sources, by the cancels
 * and corrections that the log has up to q->last. Adds its work to *result, and returns 0, 1 if it
 * has ended late or full, or an error. */
int amendments_of(struct parts *p, const struct query *q, struct query_result *result,
                  struct changes *ret);

/* The same, but only by the cancels and corrections whose own time is in the range. */
int amendments_within(struct parts *p, const struct query *q, struct query_result *result,
                      struct changes *ret);

/* NULL: this trade is unchanged. */
const struct change *amendments_change(const struct changes *c, const struct event_out *trade);
/* Has the trade in this row of a scan changed? */
bool amendments_change_row(const struct changes *c, const struct scan *scan,
                           const struct scan_row *row);

/* Makes the trade as its correction leaves it. Its bytes are borrowed from c until the next call.
 * Returns 0, -ENOMEM, or -EMSGSIZE if no event may be so long. */
int amendments_correct(struct changes *c, const struct change *change,
                       const struct event_out *trade, struct event_out *ret);

/* Does the changed trade stand, and match the query's pattern now? Returns 1, 0 or an error. */
int amendments_match(struct changes *c, const struct change *change, const struct event_out *trade,
                     const struct query *q);

#endif
