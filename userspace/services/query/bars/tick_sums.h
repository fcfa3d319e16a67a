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

enum tick_use {
    TICK_SIMPLE = 0, /* its columns have all that counts */
    TICK_SINGLE,     /* it has to be added by itself */
    TICK_ABSENT,     /* it does not count */
};

/* A corrected trade may match although the trade as it was sent does not. */
static inline enum tick_use tick_row_use(const struct changes *changes, const struct scan *s,
                                         const struct scan_row *row)
{
    const uint8_t simple = ROW_IS_PLAIN | ROW_MATCHES;
    const struct change *change = changes->n > 0 ? changes_of_row(changes, s, row) : NULL;

    if (change != NULL)
        return change->is_cancelled ? TICK_ABSENT : TICK_SINGLE;
    return (row->flags & simple) == simple       ? TICK_SIMPLE
           : (row->flags & ROW_MATCHES_NOT) != 0 ? TICK_ABSENT
                                                 : TICK_SINGLE;
}

/* For scan_wish.then: leaves the sums in s->made, in the order of the rows. The rows between them
 * do not count. */
int tick_sums_make(void *rules, struct scan *s);

#endif
