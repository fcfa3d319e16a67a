/*
 * backlog.h - counts the events and bytes behind a place of the log, which a reader there has not
 * seen yet.
 *
 * Thread:  one owner.
 * Errors:  as parts.h.
 */
#ifndef SLUICE_STORE_QUERY_BACKLOG_H
#define SLUICE_STORE_QUERY_BACKLOG_H

#include "query/engine/parts.h"
#include "store/event_out.h"

struct backlog {
    struct parts *parts;
    struct part_list list;
};

/* Starts with the log up to `last`. backlog_close() must follow, also after an error. */
int backlog_open(struct backlog *b, struct parts *parts, uint64_t last);
void backlog_close(struct backlog *b);

struct behind {
    uint64_t events, bytes;
    uint64_t since_ns; /* when the log took the first of these events; 0: there is none */
};
/* Events of all kinds, and bytes of the log, rounded to whole records. */
int backlog_behind(const struct backlog *b, const struct ingestion_id *at, struct behind *ret);
/* Adds those of one part to *to. All events of a packed segment count if it has no summary. */
int backlog_add_part(const struct backlog *b, struct part *part, const struct ingestion_id *at,
                     struct behind *to);

#endif
