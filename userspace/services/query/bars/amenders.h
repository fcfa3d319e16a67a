/*
 * amenders.h - decides whether a trade with a price and a text in `cancels` or `corrects` is an
 * amendment, or comes from a producer that still has its own field under that number.
 *
 * An amendment names a trade by its id. So the event is a trade itself if its source has given no
 * ordinary trade of that symbol an id, in the week before or after its day. That depends on the
 * log alone, and not on the range of a query.
 *
 * Thread:  one owner.
 * Memory:  some 120 bytes for each source, symbol and day that was looked at.
 * Errors:  as query.h.
 */
#ifndef SLUICE_STORE_BARS_AMENDERS_H
#define SLUICE_STORE_BARS_AMENDERS_H

#include "query/engine/query.h"
#include "query/index/format/fields.h"
#include "query/index/format/names.h"

#define AMENDERS_DAYS 7u /* a trade is at most so much older than its amendment */

struct amenders {
    struct parts *parts;
    const struct query *query;         /* gives the end of the log, the expiry and the deadline */
    bool is_late;                      /* the deadline has passed, so a decision may be wrong */
    struct names notes;                /* begins as zeros */
    uint64_t index_min, record_ns_min; /* of the trades with ids that were found; 0: none */
};

void amenders_fini(struct amenders *a);

/* As index_fields_of(), with that decision. May be called while another query gives the event. */
int amenders_read(struct amenders *a, const struct event_out *event, struct index_fields *ret);

#endif
