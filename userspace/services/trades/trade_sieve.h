/*
 * trade_sieve.h - keeps a reconcile from storing a trade twice (cluster/sieve.h).
 *
 * After a failover has set a trade aside, an exchange's file or stream may have brought it again
 * under another id. The sieve finds such trades in each block before the block is offered again.
 * Its lease covers all sources, symbols and days.
 *
 * Thread:  the one that the cluster starts for each block.
 * Memory:  about 130 bytes for each spot trade of Bybit in a set-aside file.
 */
#ifndef SLUICE_TRADES_TRADE_SIEVE_H
#define SLUICE_TRADES_TRADE_SIEVE_H

#include "cluster/sieve.h"
#include "net/trades/trade_holder.h"
#include "trades/trade_search.h"

struct trade_sieve {
    struct sieve sieve; /* the argument for cluster_set_sieve() */
    struct trade_holder holder;
    struct trade_search search;
};

void trade_sieve_init(struct trade_sieve *sieve, const struct trade_node *node);

#endif
