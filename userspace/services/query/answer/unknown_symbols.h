/*
 * unknown_symbols.h - finds the symbols of a request that no event of the log has, whatever its
 * time, type and source. Such a symbol is usually misspelled.
 *
 * A Bloom filter of the process learns the symbols of one part after the other, until it has all
 * those of the request. So each index or summary is read at most once, and most requests open none.
 * A summary is on the node also if its pack is in the bucket. The filter never forgets. It may miss
 * an unknown symbol, but never names a known one.
 *
 * Thread:  any that may wait for the disk.
 * Memory:  2 MiB for the process. With a million symbols, it misses about one unknown one in 200.
 * Errors:  none. If a part has no readable summary, or the search takes longer than a second, no
 *          symbol is named. The next search goes on from there.
 */
#ifndef SLUICE_QUERY_ANSWER_UNKNOWN_SYMBOLS_H
#define SLUICE_QUERY_ANSWER_UNKNOWN_SYMBOLS_H

#include "query/engine/query.h"

/* Sets end->unknown_count and end->unknown_symbols. watch: the list beside the request. last: the
 * highest index of the log that counts. */
void unknown_symbols_find(struct parts *p, uint64_t last, const sluice_v1_QueryRequest *request,
                          const struct watch_list *watch, sluice_v1_QueryEnd *end);

#endif
