/*
 * tick_sums.h - sums up the trades or quotes of one scan by symbol and period, in the scan's task
 * (docs/design/bars.md#sums-of-scans).
 *
 * Thread:  any. It looks up no name, and changes only the scan.
 * Memory:  112 bytes of scan->made for each sum.
 * Errors:  -ENOMEM.
 */
#ifndef SLUICE_STORE_BARS_TICK_SUMS_H
#define SLUICE_STORE_BARS_TICK_SUMS_H

#include "query/bars/ticks.h"
#include "query/engine/scan.h"

/* It does not change while scans run. */
struct tick_rules {
    sluice_v1_QueryRequest_Price price;
    struct periods periods;
    const struct calendar *calendar; /* the likely one: the reader of a sum checks its period */
    const struct conditions *conditions;
    const struct changes *changes;
    uint32_t texts; /* the fields of the detail whose texts the rows of a sum have in common */
    bool has_turnover;
};

/* Rows of one symbol, chunk, source and period, which count in full. */
struct tick_sum {
    __int128 turnover;              /* the sum of prices times sizes */
    int64_t open, high, low, close; /* in halves of 10^-price_scale, as a quote's middle needs */
    uint64_t volume;                /* in 10^-size_scale */
    uint64_t open_ns, open_sequence, close_ns, close_sequence;
    uint32_t symbol_hash; /* of names.h */
    uint16_t first, end;  /* in scan->row */
    uint16_t ticks;       /* 0: the rows are not summed up, and have to be added one by one */
    uint16_t symbol;
    uint8_t price_scale, size_scale, row_flags;
    bool has_new_texts; /* they may differ from those of the last sum with ticks */
    bool has_conditions, has_sequence;
};

static inline bool tick_row_is_simple(const struct changes *changes, const struct scan *s,
                                      const struct scan_row *row)
{
    const uint8_t wanted = ROW_IS_PLAIN | ROW_MATCHES;

    return (row->flags & wanted) == wanted &&
           (changes->n == 0 || !amendments_change_row(changes, s, row));
}

/* For scan_wish.then: leaves the sums in s->made, in the order of the rows. The rows between them
 * are quotes that lack a side. */
int tick_sums_make(void *rules, struct scan *s);

#endif
