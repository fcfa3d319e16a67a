/*
 * book_private.h - shared by the files that rebuild an order book (docs/design/books.md).
 *
 * Their functions return as those of market_private.h.
 */
#ifndef SLUICE_STORE_MARKET_BOOK_PRIVATE_H
#define SLUICE_STORE_MARKET_BOOK_PRIVATE_H

#include <stdlib.h>
#include <sys/param.h>

#include "base/clock.h"
#include "query/market/book_memo.h"
#include "query/market/market_private.h"

#define BOOK_SKEW_NS (5 * NS_PER_S)  /* between two collectors' stamps of one change, at most */
#define BOOK_LAG_NS  (60 * NS_PER_S) /* a snapshot may be stamped so long after newer changes */
/* The search for other books goes back beyond the snapshot, but no further than this. */
#define BOOK_RECENT_EVENTS 200u
#define BOOK_RECENT_NS     (86400 * NS_PER_S)

/* The last provisional snapshot in the log that has yielded to the book. */
struct yielded_snapshot {
    uint64_t index; /* 0: there is none, or a change follows it both in time and in the log */
    uint64_t time_ns;
    bool names_last_change; /* it names a change, and no change has a later time */
    bool differs;           /* from the rebuilt book */
};

struct rebuilding {
    struct market *market;
    const char *source, *venue; /* that the book must have, unless NULL */
    uint32_t depth;             /* as in book_write() */
    struct query query;
    struct event_copy newest; /* of the book's events */
    struct book_event chosen; /* the same: its source and venue are the book's */
    struct book_mark mark;
    struct book_state state;
    uint64_t snapshot_ns, snapshot_sequence;
    uint64_t begin_ns;        /* of the first event that the book needs */
    struct event_list moment; /* events with one timestamp, or all up to the snapshot's */
    uint64_t work;
    uint64_t known_ns;               /* of the last snapshot, before which no gap counts */
    uint64_t whole_ns;               /* as in struct gaps_question */
    uint64_t complete_ns;            /* as in book_write() */
    uint64_t link_ns;                /* that a provisional snapshot names; UINT64_MAX: it counts */
    bool has_change, is_provisional; /* after the snapshot; the snapshot */
    bool has_later_event;            /* than the asked time; known only for a doubtful book */
    struct yielded_snapshot yielded;
    bool is_sorted_out;      /* it may need more than applying the events in their order */
    uint64_t plain_outdated; /* state.facts.outdated before later events and gaps were checked */
};

typedef int book_each_fn(void *arg, const struct event_out *event);

/* --- book.c ----------------------------------------------------------------------------------- */

/* Rebuilds the book of r->market's query. r begins as zeros, but for its first four members. The
 * caller frees its `state` and `newest`, also after an error. */
int book_rebuild(struct rebuilding *r);
/* Reads the symbol's book events from from_ns on and before to_ns. */
int book_read(struct rebuilding *r, uint64_t from_ns, uint64_t to_ns, bool newest_first,
              book_each_fn *each, void *arg);
/* Reads the event, and tells whether it is of the chosen book. */
bool book_belongs(struct rebuilding *r, const struct event_out *event, struct book_event *ret);
/* Takes the nearest remembered state that ends at to_ns or before, and sets r->query.from_ns to its
 * end. Without one, the state is empty and that time is 0. */
int book_recall(struct rebuilding *r, uint64_t to_ns);
/* Remembers the state as that before to_ns, if it has taken enough work. */
void book_remember(struct rebuilding *r, uint64_t to_ns);
/* Applies an event to the state of a struct rebuilding, and counts the work. */
int book_apply(void *rebuilding, const struct event_out *event);
int book_moment_add(struct event_list *moment, const struct event_out *event);
/* Empties a moment into `each`: by `sequence` if all have one, else in the order of the log. */
int book_moment_give(struct event_list *moment, book_each_fn *each, void *arg);
/* Does that, and remembers the state, if an event of this time follows the moment. */
int book_moment_end(struct rebuilding *r, uint64_t time_ns, book_each_fn *each, void *arg);
/* Begins a further rebuilding of r's book, whose states are remembered under their own key. */
struct rebuilding book_attempt_begin(const struct rebuilding *r, const void *key, size_t bytes);
/* Frees the attempt. If it has succeeded, its state replaces r's. */
void book_attempt_end(struct rebuilding *r, struct rebuilding *attempt, bool has_succeeded);

/* --- book_chain.c and book_merge.c ------------------------------------------------------------ */

/* Each replaces r's doubtful state if it can sort out the changes of several collectors. */
int book_chain_rebuild(struct rebuilding *r);
int book_merge_rebuild(struct rebuilding *r);

#endif
