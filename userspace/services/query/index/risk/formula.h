/*
 * formula.h - the risk score of an event, compared with the usual values of its symbol.
 * formula.c begins with the steps.
 *
 * It uses integers only, so every machine has the same result. Prices, sizes and spreads are
 * numbers of 10^-18 (base/decimal.h). Those of events are below 2^124, and so are all results here,
 * so nothing overflows.
 *
 * Thread:  any; no state but the caller's.
 */
#ifndef SLUICE_STORE_INDEX_RISK_FORMULA_H
#define SLUICE_STORE_INDEX_RISK_FORMULA_H

#include <stdint.h>

#define RISK_SCORE_MAX  100u
#define RISK_VALUE_BITS 124u
#define RISK_BROKEN_ONE 65536u

/* The facts about its symbol's market that an event contains. */
struct risk_sight {
    bool has_price, has_size, has_spread;
    bool has_sides; /* a quote, or a whole order book */
    bool is_broken; /* which lacks a side, or has the bid above the ask */
    __int128 price; /* of a trade, or the middle of both sides */
    __int128 size;
    __int128 spread;
};

/* The usual values of a symbol: means in which recent events count most. */
struct risk_usual {
    __int128 price, deviation; /* deviation: the distance of prices from their mean */
    __int128 size, spread;
    uint32_t prices, sizes, spreads, sides; /* seen, up to 2^memory */
    uint32_t broken;                        /* how many sides were, of RISK_BROKEN_ONE */
};

struct risk_weights {
    uint32_t memory; /* a mean is of about 2^memory events */
    /* The score that each part can reach alone: 0..100. */
    uint32_t price, size, spread, book;
};

#define RISK_MEMORY_MAX 16u

/* Is there enough to compare the event with? With less than 1/64 of a mean's values, the score of
 * the most unusual event would be 0 or nearly so, and would read as that of a calm one. */
static inline bool risk_can_score(const struct risk_usual *u, const struct risk_sight *s,
                                  const struct risk_weights *w)
{
    uint32_t too_few = ((1u << w->memory) - 1) / 64;

    return (s->has_price && u->prices > too_few) || (s->has_sides && u->sides > too_few);
}

/* Returns the score of an event, 0..100, compared with the usual values so far. Then adds the event
 * to these. */
unsigned risk_score(struct risk_usual *u, const struct risk_sight *s, const struct risk_weights *w);

#endif
