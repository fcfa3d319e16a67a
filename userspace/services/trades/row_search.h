/*
 * row_search.h - answers a sender's question about the rows of a file (net/trades/known_rows.h).
 *
 * Thread:  any that may wait, so neither a worker nor the cluster thread.
 * Errors:  one that passes is left in the trade_search, and the client asks again. An unreadable
 *          part of the log is reported in known.error.
 */
#ifndef SLUICE_TRADES_ROW_SEARCH_H
#define SLUICE_TRADES_ROW_SEARCH_H

#include "net/trades/known_rows.h"
#include "trades/trade_search.h"

struct row_search {
    struct rows_question question;
    char source[KNOWN_SOURCE_BYTES];
    uint64_t barrier;
    struct rows_known known; /* the answer */
};

/* Fills a zeroed search from a client's question. Returns false if the question is malformed. */
bool row_search_read(struct row_search *s, const sluice_v1_TradesQuestion *q);
/* Waits for the barrier and makes the answer. `on` supplies the node, and receives errors. */
void row_search_answer(struct row_search *s, struct trade_search *on);

#endif
