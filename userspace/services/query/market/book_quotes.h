/*
 * book_quotes.h - makes quotes of the best levels of books, for the files of this folder.
 *
 * Thread:  one owner.
 * Errors:  as market_private.h; -ERANGE: the two sides do not fit into 18 digits at one scale.
 */
#ifndef SLUICE_STORE_MARKET_BOOK_QUOTES_H
#define SLUICE_STORE_MARKET_BOOK_QUOTES_H

#include "query/market/book_replay.h"

#define BOOK_QUOTE_DETAIL_BYTES (3 * sizeof(struct query_name) + 96)

struct book_quote {
    struct event_out out; /* it has the time and the place of the book's last event */
    uint64_t number[sluice_v1_Quote_sequence_tag + 1]; /* by field, as on the wire */
    uint8_t bytes[BOOK_QUOTE_DETAIL_BYTES + 2 * sizeof(struct query_name) + 32];
};

/* A doubtful view gives a quote without sides. */
int book_quote_make(struct book_quote *ret, const struct replayed_book *b,
                    const struct book_out *view, uint64_t sequence);
/* The same for the book at the replay's time. */
int book_quote_get(struct market *m, struct replayed_book *b, struct book_quote *ret);

/* Lists the symbols or the sources of the query's events of this type. It counts whole minutes,
 * which the indexes can do alone. The list is sorted, and begins empty. */
int book_list_names(struct parts *p, struct query q, uint8_t type, enum query_group group,
                    struct watch_list *ret);

#endif
