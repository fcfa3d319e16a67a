/*
 * load_search.h - answers a sender's LoadQuestion: records a load, finds the earlier loads of a
 * file (docs/design/loads.md#the-guard) or its copy in another source, or lists watched spans.
 *
 * Thread:  any that may wait, so neither a worker nor the cluster thread.
 * Errors:  are left in the trade_search, and the client asks again.
 */
#ifndef SLUICE_TRADES_LOAD_SEARCH_H
#define SLUICE_TRADES_LOAD_SEARCH_H

#include "net/trades/known_rows.h"
#include "trades/trade_search.h"

struct load_search {
    sluice_v1_LoadQuestion question;
    char source[KNOWN_SOURCE_BYTES];
    bool may_read; /* so the sender may learn what other sources have */
    sluice_v1_LoadAnswer answer;
    size_t bytes;
    uint8_t encoded[sluice_v1_LoadAnswer_size];
};

/* Fills a zeroed search from a client's question. Returns false if the question is malformed. */
bool load_search_read(struct load_search *s, const sluice_v1_TradesQuestion *q);
/* Makes the encoded answer. `on` supplies the node, and receives errors. */
void load_search_answer(struct load_search *s, struct trade_search *on);

#endif
