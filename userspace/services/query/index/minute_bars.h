/*
 * minute_bars.h - writes the one-minute bars of a symbol into an index, as format.h draws them.
 *
 * Thread:  any; no state.  Errors:  -ENOMEM.
 */
#ifndef SLUICE_STORE_INDEX_MINUTE_BARS_H
#define SLUICE_STORE_INDEX_MINUTE_BARS_H

#include "query/index/format/pages.h"
#include "query/index/item.h"

/* row has the scales, and the number of the symbol's events. Those are in `item`, by minute, and
 * then in the order of the log. trade: the build's trades. */
int minute_bars_write(struct pages *p, const struct index_symbol *row, const struct item *item,
                      const struct item_trade *trade);

#endif
