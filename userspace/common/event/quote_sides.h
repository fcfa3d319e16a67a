/*
 * quote_sides.h - completes the quotes of feeds that send bids and asks separately.
 *
 * A quote with one side gets the other one from the last quote of its symbol and source that had
 * only that side, unless a quote with both sides or none lies between them. So a side that a feed
 * of whole quotes leaves empty stays empty.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_EVENT_QUOTE_SIDES_H
#define SLUICE_EVENT_QUOTE_SIDES_H

#include "base/clock.h"
#include "proto/event.pb.h"

#define QUOTE_SIDES_APART_NS_MAX (7 * 86400 * NS_PER_S) /* ends the search for the other side */

enum quote_side : uint8_t { QUOTE_BID, QUOTE_ASK, QUOTE_WHOLE }; /* whole: both sides, or none */

/* Takes a side's price or size, or both or-ed. */
static inline enum quote_side quote_sides_with(uint64_t bid, uint64_t ask)
{
    return (bid != 0) == (ask != 0) ? QUOTE_WHOLE : bid != 0 ? QUOTE_BID : QUOTE_ASK;
}

/* Takes the numbers of a Quote, by field. */
static inline enum quote_side quote_sides_of(const uint64_t *n)
{
    return quote_sides_with(n[sluice_v1_Quote_bid_price_tag] | n[sluice_v1_Quote_bid_size_tag],
                            n[sluice_v1_Quote_ask_price_tag] | n[sluice_v1_Quote_ask_size_tag]);
}

static inline unsigned quote_sides_venue(enum quote_side side)
{
    return side == QUOTE_BID ? sluice_v1_Quote_bid_venue_tag : sluice_v1_Quote_ask_venue_tag;
}

/* Gives a quote's prices, sizes and scales the side that `other` has. False, and nothing changes,
 * unless each has one side that the other lacks, and their numbers fit at one scale. */
bool quote_sides_combine(uint64_t *quote, const uint64_t *other);

#endif
