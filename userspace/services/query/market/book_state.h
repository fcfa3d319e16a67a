/*
 * book_state.h - an order book, as its snapshots and changes leave it, and what is doubtful about
 * it.
 *
 * Thread:  one owner.
 * Memory:  that of levels.h. It begins as zeros.
 * Errors:  as levels.h.
 */
#ifndef SLUICE_STORE_MARKET_BOOK_STATE_H
#define SLUICE_STORE_MARKET_BOOK_STATE_H

#include "base/protobuf/wire.h"
#include "query/market/levels.h"
#include "store/event_out.h"

enum book_side { BOOK_BIDS, BOOK_ASKS, BOOK_SIDES };

/* An event of the type ORDERBOOK. Its bytes are borrowed. */
struct book_event {
    struct wire source, symbol, venue, currency;
    struct wire detail; /* for the levels */
    struct wire whole;  /* for the attributes */
    uint64_t sequence, venue_ns;
    uint8_t price_scale, size_scale;
    bool is_snapshot, has_levels;
};

/* False: the event has no book, because its values did not fit. */
bool book_event_read(struct book_event *ret, const struct event_out *event);

/* Reads the next level from `rest`, which begins as e->detail. Returns false at the end. */
bool book_event_next_level(const struct book_event *e, struct wire *rest, enum book_side *ret_side,
                           struct level *ret);

/* The attributes of an empty change that states the range of the snapshot before it. */
#define BOOK_LOWEST_BID  "lowest_known_bid"
#define BOOK_HIGHEST_ASK "highest_known_ask"
#define BOOK_ODD_LEVEL   "odd_level" /* 1: it ends the range of the bids, 2: of the asks, 3: both */

/* The value of an event's attribute. It is empty if there is none. */
struct wire book_attribute(struct wire event, const char *name);
bool book_event_is_range(const struct book_event *e);
/* Is it an empty change by which its producer says that it has lost track of the book? */
bool book_event_interrupts(const struct book_event *e);
/* Is it part of a snapshot that may lack a change with an earlier time? */
bool book_event_is_provisional(const struct book_event *e);
/* Returns the time that it names for the change before it, or 0. */
uint64_t book_event_previous_ns(const struct book_event *e);
/* Is it the next change after the one with this number? */
bool book_event_follows(const struct book_event *e, uint64_t sequence);

#define BOOK_INTERRUPTED UINT64_MAX /* as `outdated`: no change has followed an interruption */
#define BOOK_UNORDERED   (UINT64_MAX - 1) /* times do not tell the order of its events */
#define BOOK_IN_GAP      (UINT64_MAX - 2) /* never remembered, because gaps close */
#define BOOK_UNHEARD     (UINT64_MAX - 3) /* nor is this */
#define BOOK_UNTRACKED   (UINT64_MAX - 4) /* its stream has no place in the table; not remembered */

/* How far one side of a book is known to have all levels. */
struct book_bound {
    enum {
        BOUND_NONE,
        BOUND_CUT,     /* the snapshot had no room for more */
        BOUND_ASSUMED, /* the same, but its producer has not said so */
        BOUND_ODD,     /* the snapshot's next level was unreadable */
    } kind;
    __int128 price; /* of 10^-18; the last one within the range */
};

static inline bool book_bound_has(const struct book_bound *b, unsigned side, __int128 price)
{
    return b->kind == BOUND_NONE || (side == BOOK_BIDS ? price >= b->price : price <= b->price);
}

/* All that is known about a book since its last snapshot, except for its levels. */
struct book_facts {
    struct ingestion_id snapshot; /* index 0: it has had none */
    uint64_t from_ns;             /* of the snapshot */
    uint64_t changes;
    uint64_t sequence; /* the last one; 0: none */
    bool sequence_is_snapshots;
    uint64_t gaps; /* places where the sequence does not go on with the next number */
    uint64_t gap_after, gap_before; /* the first of them */
    union {
        uint64_t gap_ns;
        uint64_t link_ns; /* without gaps: the time that the next change has to name; 0: any */
    };
    uint64_t outdated; /* the last change that the snapshot has already; 0: a newer one followed */
    bool has_others;   /* there were books of other sources or venues */
    /* The extremes of the events that it depends on. */
    uint64_t index_min, index_max, record_ns_min;
    uint64_t marked_ns;    /* when the log took the last mark of an interruption */
    uint64_t advanced_ns;  /* the time of the event that gave it its sequence */
    uint64_t sequence_max; /* the highest one that book_merge.c has seen */
    struct book_bound bound[BOOK_SIDES];
};

struct book_state {
    struct book_facts facts;
    struct levels side[BOOK_SIDES];
};

void book_facts_note(struct book_facts *f, const struct event_out *event);
/* Makes the book doubtful if the event names another change before it than the last one. */
void book_facts_check_link(struct book_facts *f, uint64_t previous_ns);
/* Is the book doubtful, whatever depth is asked for? */
static inline bool book_facts_are_doubtful(const struct book_facts *f)
{
    return f->snapshot.index == 0 || f->gaps > 0 || f->outdated != 0;
}
/* Has its sequence jumped or gone back? */
bool book_facts_is_out_of_step(const struct book_facts *f);
/* Has a side a range because the snapshot had no room for more levels? */
bool book_facts_is_cut(const struct book_facts *f);
/* Counts the levels of a side that lie within its range. */
size_t book_state_known_levels(const struct book_state *b, unsigned side);
/* Returns a side whose range has too few levels for an answer of this depth, or BOOK_SIDES. The
 * depth 0 asks for all that the snapshot has had room for. */
unsigned book_state_short_side(const struct book_state *b, uint32_t depth);
void book_state_fini(struct book_state *b);

static inline bool book_states_are_equal(const struct book_state *a, const struct book_state *b)
{
    return levels_are_equal(&a->side[BOOK_BIDS], &b->side[BOOK_BIDS]) &&
           levels_are_equal(&a->side[BOOK_ASKS], &b->side[BOOK_ASKS]);
}

/* Applies a snapshot or a change. Returns the number of its levels, or a negative errno. */
int book_state_apply(struct book_state *b, const struct event_out *event);

#endif
