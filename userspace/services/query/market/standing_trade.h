/*
 * standing_trade.h - finds the last trade of a symbol that has not been cancelled, when the
 * symbol's last event of that type is a cancel or a correction.
 */
#ifndef SLUICE_STORE_MARKET_STANDING_TRADE_H
#define SLUICE_STORE_MARKET_STANDING_TRADE_H

#include "query/market/market_private.h"

/* Gives ret that trade, or its last correction, if there is one. q: for the trades of one symbol.
 * Returns as the functions of market_private.h. */
int standing_trade_find(struct market *m, const struct query *q, struct settled *ret);

#endif
