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
#include "store/event_out.h"
#include "store/market/levels.h"

enum book_side { BOOK_BIDS, BOOK_ASKS, BOOK_SIDES };

/* An event of the type ORDERBOOK. Its bytes are borrowed. */
struct book_event {
    struct wire source, symbol, venue, currency;
    struct wire detail; /* for the levels */
    struct wire whole;  /* for the attributes */
    uint64_t sequence, venue_ns;
    uint8_t price_scale, size_scale;
    bool is_snapshot;
};

/* False: the event has no book, because its values did not fit. */
bool book_event_read(struct book_event *ret, const struct event_out *event);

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
};

struct book_state {
    struct book_facts facts;
    struct levels side[BOOK_SIDES];
};

void book_facts_note(struct book_facts *f, const struct event_out *event);
/* Makes the book doubtful if the event names another change before it than the last one. */
void book_facts_check_link(struct book_facts *f, uint64_t previous_ns);
void book_state_fini(struct book_state *b);

/* Applies a snapshot or a change. Returns the number of its levels, or a negative errno. */
int book_state_apply(struct book_state *b, const struct event_out *event);

#endif
