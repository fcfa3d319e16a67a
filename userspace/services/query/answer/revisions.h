/*
 * revisions.h - keeps the bars of a reader that follows current. It notes what may have changed,
 * asks the engine for those bars before and after, and gives the ones that differ
 * (docs/design/following.md#bars).
 *
 * Thread:  one at a time; revisions_give() where live_query_slice() may run.
 * Memory:  during a round, 24 bytes for each bar of one query, and 130 for each symbol.
 */
#ifndef SLUICE_QUERY_ANSWER_REVISIONS_H
#define SLUICE_QUERY_ANSWER_REVISIONS_H

#include "query/answer/live.h"
#include "query/bars/periods.h"

/* These three define the bars that a reader has. */
struct bars_view {
    uint64_t index;                    /* the last record that counts */
    const struct withdrawn *withdrawn; /* may be NULL */
    uint64_t clock_ns;                 /* Unix; a bar that ends later is open */
};

/* It begins as zeros. UINT64_MAX stands for no time. */
struct revisions {
    struct live_query *query;   /* of the history; it gets the result of each round */
    const struct query *wanted; /* the events that may count */
    struct zone *zone;
    struct periods periods;
    uint64_t reach_ns;  /* no two events of one bar are further apart */
    uint64_t closes_ns; /* no open bar of the reader ends earlier */

    /* The bars that may have changed since the last round. */
    struct names symbols;
    struct symbol_change {
        uint64_t from_ns;
        bool is_asked; /* the round has made its bars */
    } * change;        /* by the symbol's number */
    uint32_t change_room, events;
    uint64_t all_from_ns; /* for every symbol */
    uint64_t newest_ns;   /* of the events */
};

/* Borrows both queries. Returns 0, or -EINVAL with a sentence in the first. */
int revisions_init(struct revisions *r, struct live_query *query, const struct query *wanted);
void revisions_fini(struct revisions *r);

/* The state of a bar for a reader whose clock moves between these times. The reader gets the bar,
 * or has it, so an open bar is also noted for the round that closes it. */
enum bar_state revisions_take_state(struct revisions *r, const struct bar_out *bar,
                                    uint64_t before_ns, uint64_t now_ns);

/* These return 0 or -ENOMEM. */
int revisions_note_event(struct revisions *r, const struct block_view *view, uint32_t slot);
/* Notes the withdrawals that were added or undone, and the bars that close. */
int revisions_note_view(struct revisions *r, const struct bars_view *before,
                        const struct bars_view *now);

/* Has it so many events that a round should follow before the next ones? */
bool revisions_are_full(const struct revisions *r);
bool revisions_are_due(const struct revisions *r);

/* One round, in one piece. The other arguments are those of live_query_slice(). */
void revisions_give(struct revisions *r, const struct bars_view *before,
                    const struct bars_view *now, const struct record_source *log,
                    struct parts *parts, const _Atomic bool *stop, const struct answer_sink *sink);

#endif
