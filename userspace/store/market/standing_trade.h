/*
 * standing_trade.h - finds the last trade of a symbol that has not been cancelled, when the
 * symbol's last event of that type is a cancel or a correction.
 */
#ifndef SLUICE_STORE_MARKET_STANDING_TRADE_H
#define SLUICE_STORE_MARKET_STANDING_TRADE_H

#include "store/market/market_private.h"

/* Adds that trade, or its last correction, to m->events, if the query selects one. Returns as the
 * functions of market_private.h. */
int standing_trade_find(struct market *m, const struct query *q, const struct name *symbol);

#endif
