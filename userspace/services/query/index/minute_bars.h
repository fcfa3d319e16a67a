/*
 * minute_bars.h - writes the one-minute bars of a symbol into an index, as format.h draws them.
 *
 * Thread:  any; no state.  Errors:  -ENOMEM.
 */
#ifndef SLUICE_STORE_INDEX_MINUTE_BARS_H
#define SLUICE_STORE_INDEX_MINUTE_BARS_H

#include "query/index/format/pages.h"
#include "query/index/item.h"

/* item: the symbol's n events, in the order of their times. row has the scales. */
int minute_bars_write(struct pages *p, const struct item *item, size_t n,
                      const struct index_symbol *row);

#endif
