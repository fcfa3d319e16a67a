/*
 * book_replay.h - moves the order books of a query forward in time, with one reading of their
 * events. A view of a book equals the answer of book.c for that time
 * (docs/design/books.md#the-replay).
 *
 * Thread:  one owner.
 * Memory:  about 2 KB for each book, and the levels of those that were viewed or had a snapshot.
 * Errors:  as market_private.h.
 */
#ifndef SLUICE_STORE_MARKET_BOOK_REPLAY_H
#define SLUICE_STORE_MARKET_BOOK_REPLAY_H

#include "query/market/book_out.h"
#include "query/market/market_private.h"

/* The book of one symbol, source and venue. */
struct replayed_book {
    struct query_name symbol, source, venue, currency; /* of its last event */
    struct event_out last;                             /* that event, without its bytes */
    struct replayed_book *next;                        /* of the same symbol */
    struct replayed_book *next_changed;
    struct book_state state;
    struct event_list moment; /* its events of the time that is being read */

    /* The sequence of the last event if that is a change, and else 0. UINT64_MAX: not known. */
    uint64_t change_sequence;
    uint64_t earlier_sequence; /* the same before the moment */
    bool has_snapshot, is_odd; /* the moment; odd: only book.c knows how to apply it */
    bool is_plain;             /* `state` is what applying all events in their order gives */
    bool stays_doubtful;       /* until the next event */
    bool has_stream;           /* of a collector; known once one of the next two is set */
    uint64_t no_gap_ns;        /* no gap concerns the book before this time */
    uint64_t gap_begin_ns;     /* a gap makes the book doubtful while its snapshot has this time */
    uint64_t lead_ns;          /* of its last snapshot, while the lead-in is searched */
    bool is_led_in;            /* that search has found all that it needs */
    struct level *shown;       /* for book_replay_differs(): the bids, and then the asks */
    bool was_doubtful;
};

struct book_replay {
    struct book_replay *older; /* those that book_replay_seek() has used before this one */
    struct watch_list watch;   /* its symbols; empty: those of the query */
    uint32_t depth;
    bool is_for_quotes; /* named sources have their own books, and `orders` do not count */
    uint64_t from_ns, to_ns;
    uint64_t until_ns; /* the books have all events before this time */
    bool is_whole;     /* the query has no book event before from_ns */
    uint64_t began_ns; /* by the clock */
    /* Gets each snapshot before it is applied. It may be NULL. */
    int (*on_snapshot)(void *arg, const struct replayed_book *b, const struct event_out *event);
    void *arg;

    struct replayed_book **book; /* in the order in which they were found */
    uint32_t books, books_room;
    struct replayed_book *changed; /* the list of those that had events in the last step */
    struct names symbols;          /* `uses` is the number of a symbol's first book, plus 1 */
    uint32_t symbol_hint;
    struct names searched; /* a symbol's number and a source, before from_ns */

    struct event_list ahead; /* those from `next` on are read, but not applied */
    size_t next;
    bool is_read;          /* no event follows those */
    uint64_t read_from_ns; /* from_ns, or the end before book_replay_extend() */
    struct query_place after;
    struct scans *scans;
};

/* Puts a new replay in front of m->replay, and brings it to from_ns. The caller is going to view
 * about so many books. market_free() ends the replays. */
int book_replay_begin(struct market *m, uint64_t from_ns, uint32_t books);
/* The same, but it prefers an older replay that has these symbols, and ends shortly before from_ns.
 * *ret_next_ns: where the next one with these symbols ends, or UINT64_MAX. */
int book_replay_seek(struct market *m, const struct names *symbols, uint64_t from_ns,
                     uint64_t *ret_next_ns);
/* Moves the end of a replay that has reached it. */
void book_replay_extend(struct book_replay *p, uint64_t to_ns);
/* Frees the older ones too, and leaves NULL. */
void book_replay_free(struct book_replay **p);

/* Finds the time of the next event, or UINT64_MAX. */
int book_replay_peek(struct market *m, uint64_t *ret_ns);
/* Applies all events of that time. With `shows`, a book that is new to the replay is first shown to
 * book_replay_differs() as it was before. */
int book_replay_step(struct market *m, uint64_t time_ns, bool shows);
/* Applies the events before until_ns, which never goes back. */
int book_replay_advance(struct market *m, uint64_t until_ns);

/* Adds the books that have one of the source's last events before from_ns. */
int book_replay_search(struct market *m, const char *source);
/* Finds the symbol's book that has changed last, or NULL. source: NULL for any. */
int book_replay_find(struct market *m, const char *symbol, const char *source,
                     struct replayed_book **ret);

/* Lends ret the best levels. *ret_is_short: as of book_state_short_side(). */
int book_take_best(struct book_state *s, uint32_t depth, struct book_out *ret, bool *ret_is_short);
/* The result borrows from the book until the replay moves. */
int book_replay_view(struct market *m, struct replayed_book *b, struct book_out *ret);
/* Does the view differ from that of the last call? Returns 1, 0 or -ENOMEM. */
int book_replay_differs(const struct book_replay *p, struct replayed_book *b,
                        const struct book_out *view);

#endif
