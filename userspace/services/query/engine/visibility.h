/*
 * visibility.h - decides which events a query sees: by their type, source, symbol and time, by
 * their records, by expiry and by withdrawals.
 *
 * The one function judges a whole group of events by what they have in common. A reader asks for a
 * large group first, such as an index's kind or a stripe's chunk, and divides it only by what the
 * verdict leaves open.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_QUERY_ENGINE_VISIBILITY_H
#define SLUICE_QUERY_ENGINE_VISIBILITY_H

#include "base/protobuf/wire.h"
#include "query/engine/query.h"

/* Bounds may be wider than the events. */
struct event_group {
    uint64_t first, last;       /* the records */
    uint64_t first_ns, last_ns; /* when the log took them */
    uint64_t time_min, time_max;
    struct wire source, symbol; /* `at` NULL: there may be several */
    uint8_t type;
    enum {
        AMENDS_NEVER,
        AMENDS_ALWAYS,
        AMENDS_SOMETIMES
    } amends; /* are they cancels or corrections? */
};

/* A verdict is SEES_ALL, SEES_NONE, or what it depends on for each event. */
enum : unsigned {
    SEES_ALL = 0,
    SEES_BY_TIME = 1,
    SEES_BY_SYMBOL = 2,
    SEES_BY_KIND = 4,   /* the source, or whether it amends */
    SEES_BY_RECORD = 8, /* of one type, a query sees one range of records */
    SEES_BY_WITHDRAWAL = 16,
    SEES_NONE = 32,
};

/* Some of the query's withdrawals, by their places in its list. */
struct withdrawals {
    uint32_t n;
    uint16_t at[WITHDRAWN_MAX];
};

/* among: the withdrawals that a group around this one has left open; NULL: all. ret_open may be
 * NULL, and otherwise gets those that hide a part of this group. */
unsigned query_sees(const struct query *q, const struct event_group *g,
                    const struct withdrawals *among, struct withdrawals *ret_open);
/* Its first step: the verdict of the query's types, sources, symbols and times. */
unsigned query_names(const struct query *q, const struct event_group *g);

#endif
