/*
 * backlog.h - counts the events and bytes behind a place of the log, which a reader there has not
 * seen yet.
 *
 * Thread:  one owner.
 * Memory:  24 bytes for each part of the log.
 * Errors:  as parts.h.
 */
#ifndef SLUICE_STORE_QUERY_BACKLOG_H
#define SLUICE_STORE_QUERY_BACKLOG_H

#include "query/engine/parts.h"
#include "store/event_out.h"

struct backlog {
    struct parts *parts;
    struct part_list list;
    struct backlog_sum {
        uint64_t events, bytes;
    } * sum;     /* [n + 1]: of the parts from this one on */
    size_t from; /* those before it are not added up yet */
};

/* Starts with the log up to `last`. backlog_close() must follow, also after an error. */
int backlog_open(struct backlog *b, struct parts *parts, uint64_t last);
void backlog_close(struct backlog *b);

struct behind {
    uint64_t events, bytes;
    uint64_t since_ns; /* when the log took the first of these events; 0: there is none */
};
/* Events of all kinds, and bytes of the log, rounded to whole records. */
int backlog_behind(struct backlog *b, const struct ingestion_id *at, struct behind *ret);
/* The events of a packed segment after a place in it. All count if the pack does not tell. */
int backlog_rest(const struct backlog *b, const struct part *part, const struct ingestion_id *at,
                 uint64_t *ret_events);

#endif
