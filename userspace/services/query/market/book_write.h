/*
 * book_write.h - writes a rebuilt order book as one snapshot event. Its attributes say where it
 * comes from, and why it is doubtful: docs/reference/market-data.md lists them.
 *
 * Thread:  any.
 * Errors:  -ENOMEM; -ERANGE: its prices have more than 18 digits at one scale.
 */
#ifndef SLUICE_STORE_MARKET_BOOK_WRITE_H
#define SLUICE_STORE_MARKET_BOOK_WRITE_H

#include "query/market/book_state.h"
#include "query/market/event_list.h"

/* Adds it to the list. newest: the last of its events, which gives it its names, time and
 * enrichment. depth: the most levels of a side; 0: as many as an event may have. complete_ns: up
 * to when a collector has shown that it lacks nothing, or 0. */
[[nodiscard]] int book_write(struct event_list *to, const struct book_state *state,
                             const struct event_out *newest, uint32_t depth, uint64_t complete_ns);
/* Reads from an event of book_write() why the book is doubtful; "": it is not. */
void book_read_doubt(const struct event_out *book, char *ret, size_t room);
/* Reads from such an event whether other sources or venues have books of its symbol, too. */
bool book_read_has_others(const struct event_out *book);

#endif
