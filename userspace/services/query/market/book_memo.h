/*
 * book_memo.h - remembers states of order books, so that a later query starts from the nearest one,
 * and not from a snapshot that may be a day old. The states that were used longest ago make room.
 *
 * The saved.h file `books` has some states of each busy book (book_saver.h). Its body is a mark
 * of this layout, and then varints:
 *
 *   state   | the hash, as four numbers | to_ns | last | first | since_ns | struct book_facts, in |
 *           | its order | number of bids | number of asks | bound | bound | level | level | ...
 *   bound   | lower and upper half of the price | kind |
 *   level   | lower and upper half of the price | size | orders | size_scale |
 *
 * Thread:  any, with the lock of the parts' memo.
 * Memory:  MARKET_MEMO_BYTES. Without memory, a state is not kept.
 */
#ifndef SLUICE_STORE_MARKET_BOOK_MEMO_H
#define SLUICE_STORE_MARKET_BOOK_MEMO_H

#include "query/market/book_state.h"
#include "query/market/saved.h"

#define BOOKS_NAME "books"

struct book_mark {
    uint8_t book[SHA256_BYTES]; /* a hash of all that chooses its events */
    uint64_t history;           /* query_history() */
    uint64_t to_ns;             /* it has all events before this time, */
    uint64_t last;              /* as far as the log had them up to this index */
    uint64_t first, since_ns;   /* and as far as retention showed them */
};

void book_memo_add(struct parts *p, const struct book_mark *mark, const struct book_state *state);

/* Finds the latest state of that book and history that ends at mark->to_ns or before, and has no
 * event after mark->last, and was made with no shorter retention. Returns 1, and sets the mark to
 * the state's; 0 or -ENOMEM. */
int book_memo_find(struct parts *p, struct book_mark *mark, struct book_state *ret);

/* The state that was found also holds up to the index `last`. With 0, it is forgotten. */
void book_memo_confirm(struct parts *p, const struct book_mark *mark, uint64_t last);

/* Adds the file's states, once for each file and history. Returns the last record that the file
 * knows, or 0 if it has added none. */
uint64_t book_memo_load(struct parts *p, const struct query *q);
int book_memo_parse(struct parts *p, uint64_t history, const void *body, size_t bytes);
/* Forgets the states that are of no use with this history and expiry, which may be NULL, and
 * writes the others. Returns the lowest index of their events. */
uint64_t book_memo_write(struct parts *p, uint64_t history, const struct expiry *x,
                         struct buffer *body);

#endif
