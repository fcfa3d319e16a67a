/*
 * list.h - answers questions about struct cluster_gaps, for a node and for a directory alike.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_STORE_GAPS_LIST_H
#define SLUICE_STORE_GAPS_LIST_H

#include "cluster/gaps.h"
#include "proto/admin.pb.h"

/* Is this open gap of a producer or stream beyond repair, and so no problem any more? No exchange
 * can be asked for a stream of times, and a second collector has had its time to cover the gap. */
bool gaps_is_permanent(const char *producer, const sluice_v1_Gap *gap, uint64_t now_ns);

/* Fills in all but `unreported`. */
void gaps_status(const struct cluster_gaps *g, uint64_t now_ns, sluice_v1_GapsStatus *ret);

/* Fills in the status and one page of a zeroed answer. */
void gaps_list(const struct cluster_gaps *g, const sluice_v1_GapsRequest *request, uint64_t now_ns,
               sluice_v1_GapsResponse *ret);

/* Counts the open gaps that may lack events from from_ns on and before to_ns (0: no end). */
uint32_t gaps_during(const struct cluster_gaps *g, uint64_t from_ns, uint64_t to_ns);

struct watch_list;

struct gaps_question {
    uint64_t from_ns, to_ns;
    /* With a symbol, from_ns is the time of a book's snapshot. Only the streams that may feed that
     * book count then, or without a source only producers' batches and brokers' streams. */
    const char *symbol, *source;
    uint64_t whole_ns;    /* the book's numbers show that it lacks no earlier change */
    uint64_t now_ns;      /* if set, the time beyond a stream that has stopped is a gap, too */
    uint64_t *covered_ns; /* if set, it is lowered to where the book's streams of times end */
    uint64_t newest_ns;   /* of the book's last event, which was read after now_ns */
    /* If set, only producers of its sources count, and without a symbol only its streams. */
    const sluice_v1_QueryRequest *query;
    const struct watch_list *watch; /* beside that query; may be NULL, here and below */
    uint64_t *heard_ns; /* if set, it gets the time of the last report of the book's own stream */
    uint32_t *feeds;    /* if set, it gets the number of the source's feeds heard since feeds_ns */
    uint64_t feeds_ns;
    bool *is_untracked; /* if set, it becomes true if the book may have had an untracked stream */
};

/* The question for the open and accepted gaps of a query, other than of a book. Borrows it. */
struct gaps_question gaps_question_of(const sluice_v1_QueryRequest *query,
                                      const struct watch_list *watch);
uint32_t gaps_count(const struct cluster_gaps *g, const struct gaps_question *q);

/* May an entry of the page with these source_bits have events of the query's sources? */
bool gaps_bits_concern(const sluice_v1_GapsResponse *page, uint64_t source_bits,
                       const sluice_v1_QueryRequest *query);
/* May the run or the gap have events of the query's sources, symbols and types, as far as its name
 * tells? NULL: of any. */
bool gaps_run_concerns(const sluice_v1_ProducerRun *run, const sluice_v1_QueryRequest *query,
                       const struct watch_list *watch);
bool gaps_entry_concerns(const sluice_v1_GapEntry *e, const sluice_v1_QueryRequest *query,
                         const struct watch_list *watch);

#endif
