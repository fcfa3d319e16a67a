/*
 * exchange_derivative.h - gives funding rates, open interest, liquidations and mark prices the same
 * members for all exchanges (docs/collect/derivatives.md).
 *
 * A channel's mapping makes a draft: an event with the exchange's values as attributes. The stored
 * event has the type OTHER with a name, and the checked values as a JSON object in `extra`. Every
 * node takes that without a setting, patterns compare its numbers, and no bar or book reads it.
 *
 * Thread:  the feed's reader.
 */
#ifndef SLUICE_COLLECT_EXCHANGE_EXCHANGE_DERIVATIVE_H
#define SLUICE_COLLECT_EXCHANGE_EXCHANGE_DERIVATIVE_H

#include "collect/exchange/exchange_list.h"

/* A draft's type is this plus its kind of channel. Ids depend on it, so it never changes. */
#define DERIVATIVE_DRAFT_TYPE 64

static inline bool channel_is_derivative(enum channel_kind kind) { return kind > CHANNEL_BOOKS; }

/* Is a mapper's event a draft for this channel? Its second byte is its type. */
static inline bool exchange_derivative_is_draft(enum channel_kind kind, const uint8_t *event)
{
    return event[1] == DERIVATIVE_DRAFT_TYPE + kind;
}

/* Returns true if a draft has a size in the quote currency, and a price that cannot convert it. */
bool exchange_derivative_lacks_price(const uint8_t *draft, size_t bytes);
/* Remembers the rate of a draft of funding in `rate`. If the draft has `same_rate` instead, this
 * writes it to `to` with the remembered rate, which may be empty, and returns true. */
bool exchange_funding_complete(struct buffer *to, struct buffer *rate, const uint8_t *draft,
                               size_t bytes);

/* The mapping_context.type_of of these channels. */
int exchange_derivative_type_of(void *unused, const char *name);
/* Replaces the contents of `to` with the event for a draft, which needs a time. `suffix` ends its
 * symbol, and `seed` tells equal events apart. `contract` may be NULL. Returns NULL,
 * or why the draft is unreadable. */
const char *exchange_derivative_write(struct buffer *to, const uint8_t *draft, size_t bytes,
                                      const char *suffix, uint64_t seed,
                                      const struct exchange_contract *contract);

#endif
