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

#include "base/clock.h"
#include "proto/event.pb.h"
#include "query/engine/query.h"
#include "query/index/format/fields.h"
#include "query/market/event_list.h"

struct market;
struct quote_sides; /* what is known of one symbol, as a list by source; it begins as NULL */

#define QUOTE_SIDES_APART_NS_MAX (7 * 86400 * NS_PER_S) /* ends the search for the other side */

enum quote_side : uint8_t { QUOTE_BID, QUOTE_ASK, QUOTE_WHOLE }; /* whole: both sides, or none */

/* Takes the numbers of a Quote, by field. */
static inline enum quote_side quote_sides_of(const uint64_t *n)
{
    const bool has_bid = (n[sluice_v1_Quote_bid_price_tag] | n[sluice_v1_Quote_bid_size_tag]) != 0;
    const bool has_ask = (n[sluice_v1_Quote_ask_price_tag] | n[sluice_v1_Quote_ask_size_tag]) != 0;

    return has_bid == has_ask ? QUOTE_WHOLE : has_bid ? QUOTE_BID : QUOTE_ASK;
}

bool quote_has_one_side(const struct index_fields *quote);

/* The list is right only as long as it is offered all later quotes of its symbol. */
int quote_sides_offer(struct quote_sides *list, const struct event_out *quote,
                      const struct index_fields *f);

/* Adds the last quote of a symbol to `to`, with its other side if it has one. If the list does not
 * know its source yet, that side is looked for among the quotes that q selects. A side from
 * before oldest_ns is left out. */
int quote_sides_complete(struct market *m, const struct query *q, struct quote_sides **list,
                         const struct event_out *quote, uint64_t oldest_ns, struct event_list *to);

/* Adds the quote, with the side of `other` if the two fit together. `other` may be none. */
int quote_sides_join(struct event_list *to, const struct event_out *quote,
                     const struct event_out *other);

void quote_sides_free(struct quote_sides *list);

#endif
