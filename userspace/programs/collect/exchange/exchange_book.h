/*
 * exchange_book.h - the order book of one symbol on one connection. docs/design/books.md has its
 * states and invariants.
 *
 * Thread:  the feed's reader.
 */
#ifndef SLUICE_COLLECT_EXCHANGE_EXCHANGE_BOOK_H
#define SLUICE_COLLECT_EXCHANGE_EXCHANGE_BOOK_H

#include "base/output/buffer.h"
#include "import/mapping/mapper_book.h"
#include "proto/event.pb.h"
#include "query/market/book_state.h"

struct exchange_stream;

/* A snapshot or a change. */
struct book_update {
    struct book_update *next;
    struct buffer parts; /* its events, as fields of protobuf */
    uint64_t number, previous, time_ns, link_ns;
    uint32_t checksum;
    bool is_snapshot, has_time, has_checksum, lacks_sequence, is_folded;
    struct mapped_side side[BOOK_SIDES]; /* of a snapshot */
};

/* Copies of the newest changes, as many as fit into a megabyte. */
struct book_queue {
    struct book_update *first, *last;
    size_t bytes;
    uint64_t dropped_number; /* it has all changes after this one */
};

/* The prices between which the book has all levels. */
struct book_range {
    struct book_bound bound[BOOK_SIDES];
    size_t levels_min[BOOK_SIDES]; /* with fewer within the bound, it needs a new snapshot */
    uint64_t since_ns;             /* monotonic */
};

static inline bool book_range_is_bounded(const struct book_range *r)
{
    return r->bound[BOOK_BIDS].kind != BOUND_NONE || r->bound[BOOK_ASKS].kind != BOUND_NONE;
}

/* A new snapshot for a book that goes on. */
struct book_refresh {
    enum {
        REFRESH_IDLE,
        REFRESH_WANTED,
        REFRESH_AHEAD, /* the snapshot has come, and the changes have not reached its number */
    } state;
    struct book_queue changes; /* with their stamps as their times */
    struct book_update snapshot;
    uint64_t hash;      /* of the snapshot */
    uint64_t due_ns;    /* monotonic: no snapshot is asked for before then */
    unsigned snapshots; /* that have come */
};

struct depth_side {
    struct depth_level {
        __int128 price, size; /* of 10^-18 */
        uint32_t orders;
    } * level;                  /* the best one first */
    size_t levels, room, front; /* the room from `level` on, and before it */
};

struct depth {
    struct depth_side side[2];
    uint32_t price_scale, size_scale; /* the largest so far */
};

struct exchange_book {
    enum { BOOK_NEW, BOOK_BEGUN, BOOK_CHANGING, BOOK_FAILED } state;
    bool is_by_clock; /* the exchange has given no time for the snapshot */
    bool is_same;     /* its snapshot was the old connection's book */
    bool is_behind;   /* the next connection's snapshot has shown a change that it lacks */
    bool may_lag;     /* no other connection has shown that the book is still at the snapshot */
    bool is_stale; /* nothing checks it, and it was silent for so long that it may lack changes */
    char source[pb_membersize(sluice_v1_Event, source)];
    char venue[pb_membersize(sluice_v1_OrderBook, venue)];
    uint64_t number, time_ns, hash; /* of the last update */
    uint64_t skipped_number;        /* of the last change that its snapshot had already */
    uint64_t twin_number, twin_ns;  /* how far a connection came that left the book to this one */
    struct book_update held;        /* a snapshot whose time depends on the next change */
    uint64_t held_ns;               /* monotonic: since when; 0: there is none */
    uint64_t provisionals;          /* how often it was stored before that change */
    uint64_t venue_ns;              /* the last change's own time */
    uint64_t link_ns;               /* by which the next change without a number names that one */
    struct book_queue waiting;      /* for the snapshot */
    struct depth depth;
    struct book_range range;
    struct book_refresh refresh;
};

static inline bool exchange_book_has_snapshot(const struct exchange_book *b)
{
    return b->state == BOOK_BEGUN || b->state == BOOK_CHANGING;
}

/* --- exchange_depth.c ------------------------------------------------------------------------- */

/* Returns false without memory. */
bool depth_apply_update(struct depth *d, const struct book_update *u);
void depth_clear(struct depth *d);
/* Removes levels beyond `most`, as many as one event holds. Returns false if there are none. */
bool depth_trim(struct depth *d, size_t most, sluice_v1_OrderBook *ret_change);
/* Gives the levels from `done` on that one event holds, and adds their counts to `done`. */
void depth_part(const struct depth *d, size_t done[BOOK_SIDES], sluice_v1_OrderBook *ret);
bool depth_is_equal(const struct depth *a, const struct depth *b);
void depth_fini(struct depth *d);
uint32_t depth_checksum(const struct depth *d, bool of_digits);

/* --- exchange_book.c -------------------------------------------------------------------------- */

/* Checks and stores an update. It may take its parts. */
void exchange_book_take(struct exchange_stream *s, struct book_update *u);
/* Is it a snapshot that shows that the old book lacks nothing? */
bool exchange_book_is_same(const struct exchange_stream *s, const struct exchange_book *old);
/* Stores the snapshot that is held, if no change has followed it in time, or none will. */
void exchange_book_release(struct exchange_stream *s, bool is_last);
/* Marks the stored book as doubtful, forgets it, and asks for a new snapshot. `why` is NULL unless
 * the fault is this book's own. */
void exchange_book_restart(struct exchange_stream *s, const char *why);
void exchange_book_fini(struct exchange_book *b);
/* Stores an update with this stamp, and after a snapshot its range. `hash` seeds their ids. */
void exchange_book_store(struct exchange_stream *s, const struct book_update *u, uint64_t time_ns,
                         uint64_t hash);
/* Adds a copy of the change that has this time, and drops the oldest ones to make room. */
void book_queue_add(struct book_queue *q, const struct book_update *u, uint64_t time_ns);
void book_queue_fini(struct book_queue *q);

/* --- exchange_range.c ------------------------------------------------------------------------- */

/* Should REST be asked for a snapshot now? */
bool exchange_book_wants_snapshot(const struct exchange_stream *s);
/* Takes the range from a snapshot, which the book's levels have to equal. */
void exchange_range_set(struct exchange_stream *s, const struct book_update *snapshot);
/* Adds the attributes that state the range. */
void exchange_range_describe(const struct book_range *r, sluice_v1_Event *e);
/* These two return NULL, or why the book has to begin again. The first is called after a change is
 * stored. The second is called during a refresh, and may take the snapshot's parts. */
const char *exchange_refresh_on_change(struct exchange_stream *s, const struct book_update *u);
const char *exchange_refresh_on_snapshot(struct exchange_stream *s, struct book_update *u,
                                         uint64_t hash);
void exchange_refresh_fini(struct book_refresh *r);

#endif
