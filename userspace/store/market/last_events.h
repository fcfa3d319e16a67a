/*
 * last_events.h - a table with the last trade and the last quote of each symbol, and the search
 * that fills it from the log.
 *
 * The search goes from the newest part of the log to the oldest, and reads a part's events only if
 * they could replace one in the table. For a packed segment, its summary tells that.
 *
 * Thread:  one owner.
 * Memory:  some 700 bytes for each symbol, of which there are at most QUERY_GROUPS_MAX.
 * Errors:  as query.h.
 */
#ifndef SLUICE_STORE_MARKET_LAST_EVENTS_H
#define SLUICE_STORE_MARKET_LAST_EVENTS_H

#include "store/index/format/names.h"
#include "store/market/event_list.h"
#include "store/query/query.h"

enum last_kind { LAST_TRADE, LAST_QUOTE, LAST_KINDS };

struct last_symbol {
    struct newest last[LAST_KINDS];
    uint64_t amended_ns; /* the time of its last cancel or correction, which counts as a trade */
    bool is_wanted;
    bool was_wanted; /* by this search or an earlier one */
};

/* It begins as zeros. */
struct last_events {
    struct names names;
    struct last_symbol *symbol; /* by the numbers of their names */
    size_t room;
    uint32_t *wanted; /* numbers */
    size_t wanted_n, wanted_room;
};

void last_events_fini(struct last_events *t);

size_t last_events_bytes(const struct last_events *t);

/* Returns the number of the symbol, which is added if it is new, or a negative errno. */
int64_t last_events_number(struct last_events *t, const void *symbol, size_t bytes);

/* Limits the next search to the symbols for which this is called. They must be among those of its
 * query, if that names any. */
int last_events_want(struct last_events *t, uint32_t number);

/* Offers the table the last trades and quotes that the query selects. Events without prices do not
 * count. If it ends late or full, the table is incomplete. */
int last_events_search(struct last_events *t, struct parts *p, const struct query *q,
                       struct query_result *ret);

#endif
