/*
 * totals.h - the kinds, symbols, counts and bars of an index in a dense form, which is read without
 * decompressing it. So a query pays only for the symbols that it wants.
 *
 *   | totals_header | index_kind, each | u32 for each group: its first byte | groups | 8 zeros |
 *
 * A group has 16 rows, in the order of the index (format.h). It is a string of bits (bits.h):
 *
 *   row    bytes shared with the name before it in the group; further bytes; those; bits of the
 *          rest; events; counts, until they add up to that; bars; if there are any: the scales of
 *          price and size, the zeros that all volumes end with, and each bar
 *   count  minute - before; 0 for the kind before, 10 for the one before that, or 11 and the kind;
 *          events - 1
 *   bar    minute - before; trades - 1; first trade - minute; open - close before (zigzag); if
 *          there are more trades: last trade - minute, high - open, open - low, close - low; the
 *          volume's whole units, and its rest if sizes have a scale
 *
 * Before a row's first entry, the minute is that of time_min, and all else is 0. Times are in
 * 10^time_zeros ns, and have as many bits as a minute needs.
 *
 * index.h has the functions for readers. It calls these for an index that has `totals`.
 *
 * Thread:  as index.h.
 * Errors:  -EILSEQ; -ENOMEM.
 */
#ifndef SLUICE_STORE_INDEX_TOTALS_H
#define SLUICE_STORE_INDEX_TOTALS_H

#include "query/index/index.h"

#define TOTALS_VERSION    1u
#define TOTALS_GROUP_ROWS 16u

struct totals_header {
    uint32_t version, time_zeros;
    uint32_t kinds, symbols; /* these and the rest: as in struct index_header */
    uint64_t first, events, time_min, time_max, risk_origin;
    uint8_t digest[SHA256_BYTES];
};
static_assert(sizeof(struct totals_header) == 88, "stored");

/* The caller frees *ret. */
int totals_encode(const struct index *x, void **ret, size_t *ret_bytes);
/* Opens them as a summary, which owns the data from then on, also on failure. */
int totals_take(struct index **ret, void *data, size_t bytes);

const struct index_kind *totals_kinds(const struct index *x);
/* Only the name and the events. */
int totals_get_symbol(const struct index *x, struct index_cache *cache, uint32_t number,
                      struct index_symbol *ret);
int totals_list_open(struct index_list *l, uint32_t symbol);
int totals_next_count(struct index_list *l, struct index_count *ret);
int totals_next_bar(struct index_list *l, const struct index_bar **ret);

#endif
