/*
 * quote_sides.h - completes the quotes of feeds that send bids and asks separately.
 *
 * A quote with one side gets the other one from the last quote of its symbol and source that had
 * only that side, unless a quote with both sides or none lies between them. So a side that a feed
 * of whole quotes leaves empty stays empty.
 *
 * Thread:  one owner.
 * Memory:  three quotes for each symbol and source that has had a quote with one side.
 * Errors:  as market_private.h.
 */
#ifndef SLUICE_STORE_MARKET_QUOTE_SIDES_H
#define SLUICE_STORE_MARKET_QUOTE_SIDES_H

#include "query/engine/query.h"
#include "query/index/format/fields.h"
#include "query/market/event_list.h"

struct market;
struct settled;
struct quote_sides; /* what is known of one symbol, as a list by source; it begins as NULL */

bool quote_has_one_side(const struct index_fields *quote);

/* The list is right only as long as it is offered all later quotes of its symbol. */
int quote_sides_offer(struct quote_sides *list, const struct event_out *quote,
                      const struct index_fields *f);

/* Adds the last quote of a symbol to `to`, with its other side if it has one. If the list does not
 * know its source yet, that side is looked for among the quotes that q selects. A side from
 * before oldest_ns is left out. */
int quote_sides_complete(struct market *m, const struct query *q, struct quote_sides **list,
                         const struct event_out *quote, uint64_t oldest_ns, struct event_list *to);

/* The same in two steps. The first fills ret, and reads only the records that `old` lacks if that
 * is of the same source. It may be NULL. */
int quote_sides_settle(struct market *m, struct query q, const struct event_out *quote,
                       const struct settled *old, struct settled *ret);
int quote_sides_join(struct event_list *to, const struct event_out *quote,
                     const struct event_out *other);

void quote_sides_free(struct quote_sides *list);

#endif
