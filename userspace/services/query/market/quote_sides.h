/*
 * quote_sides.h - applies the rule of event/quote_sides.h to whole events.
 *
 * Thread:  any; no state.
 * Errors:  -ENOMEM.
 */
#ifndef SLUICE_STORE_MARKET_QUOTE_SIDES_H
#define SLUICE_STORE_MARKET_QUOTE_SIDES_H

#include "event/quote_sides.h"
#include "query/market/event_list.h"

/* Adds the quote, with the side of `other` if the two fit together. `other` may be none. */
int quote_sides_join(struct event_list *to, const struct event_out *quote,
                     const struct event_out *other);

#endif
