/*
 * last_events.h - a table with the last trade and the last quote of each symbol, and the search
 * that fills it from the log. A table for one of the users' own types has its events in the place
 * of trades, and no quotes.
 *
 * The search goes from the newest part of the log to the oldest, and reads a part's events only if
 * they could replace one in the table. For a packed segment, its summary tells that.
 *
 * A table that `remembers` notes the records that it has covered, and the next search goes on with
 * the others. Such a table can guide one for a narrower question, which then looks in the covered
 * records only for the events that it could not take over.
 *
 * Thread:  one owner.
 * Memory:  some 700 bytes for each symbol, of which there are at most QUERY_GROUPS_MAX.
 * Errors:  as query.h.
 */
#ifndef SLUICE_STORE_MARKET_LAST_EVENTS_H
#define SLUICE_STORE_MARKET_LAST_EVENTS_H

#include "query/engine/query.h"
#include "query/index/format/names.h"
#include "query/market/event_list.h"

enum last_kind { LAST_TRADE, LAST_QUOTE, LAST_KINDS };

/* The earlier events that the answer needs if the last is a cancel, a correction or one side. */
struct settled {
    struct settled_mark {
        uint64_t first, last;      /* it holds for these records, */
        uint64_t index, record_ns; /* until this one expires: the oldest on which it depends */
    } mark;
    /* The trade that stands; or the quote, and its source's last one with other sides. */
    struct event_copy event[2];
};

void settled_free(struct settled **s); /* leaves NULL */
void settled_depends(struct settled *s, const struct event_out *event);

struct last_symbol {
    struct newest last[LAST_KINDS];
    struct settled *settled[LAST_KINDS]; /* may be NULL, or behind `last` */
    uint64_t amended_ns; /* the time of its last cancel or correction, which counts as a trade */
    uint64_t first_ns;   /* none of its trades and quotes in the covered records is earlier */
    bool is_open[LAST_KINDS]; /* the covered records have to be searched for it, too */
};

/* It begins as zeros. */
struct last_events {
    struct names names;
    struct last_symbol *symbol; /* by the numbers of their names */
    size_t room;
    uint32_t symbols_max; /* 0: QUERY_GROUPS_MAX */
    uint8_t own_type;     /* 0, or the only type of its queries */
    bool remembers;       /* only for queries of all symbols, sources, types and times */
    bool has_open;
    uint64_t settlings; /* how often something was settled anew */
    uint64_t *edge;     /* rising; the records from edge[2i] to before edge[2i + 1] are covered */
    size_t edges, edges_room;
    uint64_t since_ns[LAST_KINDS]; /* of the expiry with which they were */
};

void last_events_fini(struct last_events *t); /* leaves an empty table of the same type */

size_t last_events_bytes(const struct last_events *t);

/* Does the query want the table's events of this kind? */
bool last_events_are_asked(const struct last_events *t, const struct query *q, enum last_kind kind);

/* Returns the number of the symbol, which is added if it is new, or a negative errno. */
int64_t last_events_number(struct last_events *t, const void *symbol, size_t bytes);

/* Before each use of a table that remembers: drops the events that the query may not see, and
 * uncovers the records that may replace them, or that a longer retention shows again. After an
 * error, the table may be empty. */
int last_events_expire(struct last_events *t, struct parts *p, const struct query *q);

/* Gives a new table all that the guide knows about the query's answer. */
int last_events_follow(struct last_events *t, const struct last_events *guide,
                       const struct query *q);

/* Offers the table the last trades and quotes that the query selects. Those without prices do not
 * count. If it ends late or full, the table is incomplete. */
int last_events_search(struct last_events *t, struct parts *p, const struct query *q,
                       struct query_result *ret);

#endif
