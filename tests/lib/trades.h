/*
 * trades.h - a day of trades, the same each time: for the benches of queries, ours and those of
 * other programs.
 *
 * 200 symbols, of which the busiest has a fifth of all trades and five have half of them.
 */
#ifndef SLUICE_TESTS_LIB_TRADES_H
#define SLUICE_TESTS_LIB_TRADES_H

#include <stdint.h>

#include "base/clock.h"
#include "tests/lib/sample.h"

#define TRADES_SYMBOLS  200u
#define TRADES_FROM_NS  (1797863400 * NS_PER_S) /* 2026-12-21 14:30 UTC: New York opens */
#define TRADES_TIME_NS  (23400 * NS_PER_S)
#define TRADES_SCALE    4u
#define TRADES_ID_BYTES 40u

struct trades {
    uint64_t events, next;
    struct sample_random luck;
    char symbol[TRADES_SYMBOLS][8];
    double share[TRADES_SYMBOLS]; /* share of this symbol and those before it */
    int64_t price[TRADES_SYMBOLS];
};

struct sample_trade {
    const char *symbol;
    char source[40], id[TRADES_ID_BYTES];
    uint64_t time_ns;
    int64_t price; /* of 10^-TRADES_SCALE */
    uint32_t size;
};

void trades_init(struct trades *t, uint64_t events);
void trades_next(struct trades *t, struct sample_trade *ret);

/* Makes the trade with that number, from 0 on. */
void trades_id(uint64_t number, char ret[TRADES_ID_BYTES]);
/* Chooses a symbol, as often as it is traded. */
const char *trades_symbol(const struct trades *t, struct sample_random *luck);

#endif
