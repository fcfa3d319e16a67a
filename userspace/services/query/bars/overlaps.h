/*
 * overlaps.h - the one rule for trades that several sources report: which copy stands, which source
 * the setting trades.prefer overrules, and when an answer is refused. It is a part of standing.h.
 * docs/reference/market-data.md#several-sources states the rule.
 *
 * First a range is *judged*: its contested minutes are compared, and each feed notes whether it has
 * twins or is overruled. Then the copies of any window within that range can be listed.
 *
 * Thread:  any; a struct overlaps has one owner.
 * Memory:  that of feeds.h and twins.h, and up to 24 MiB.
 * Errors:  as amendments.h, feeds.h and choices.h; -EINVAL with a sentence in choices.error. A
 *          function returns 1 if the query has ended late or full.
 */
#ifndef SLUICE_STORE_BARS_OVERLAPS_H
#define SLUICE_STORE_BARS_OVERLAPS_H

#include "query/bars/amendments.h"
#include "query/bars/choices.h"
#include "query/bars/twins.h"

struct conditions;

/* It begins as zeros, but for the members that its owner sets. */
struct overlaps {
    /* These are the owner's. */
    const struct query *query; /* of the whole answer; borrowed */
    struct choices choices;
    bool is_limited;    /* the answer may end long before its range does */
    bool never_refuses; /* trades that are in doubt all stand */
    /* For bars, or NULL: the table by which the conditions of twins are compared. */
    const struct conditions *conditions;

    uint64_t from_ns, to_ns; /* the judged range */
    uint64_t width_ns;       /* of the next one; 0: none was judged yet */
    bool divides_days;       /* because they have too many trades for a limited answer */
    uint64_t first;          /* of the log: no record has been missed since it began there */
    struct feeds feeds;
    bool has_copies; /* some of its trades do not stand */
    /* Those trades, if they are few and all twins. That saves reading them again. */
    struct report *copy;
    uint32_t copies, copies_room;
    bool lacks_copies;
    /* Two twins in the query's range between which no setting chooses, and the bits in which the
     * rules of their conditions differ; 0: there are none. */
    struct report unlike[2];
    unsigned unlike_rules;
};

/* Forgets what was judged. It keeps the owner's members. */
void overlaps_clear(struct overlaps *o);
void overlaps_free(struct overlaps *o); /* of one from calloc(); safe on NULL */

static inline bool overlaps_has_judged(const struct overlaps *o, uint64_t ns)
{
    return ns >= o->from_ns && ns < o->to_ns;
}

/* Judges a range that has this moment and the time after it, or before it, unless that was done. */
int overlaps_judge(struct overlaps *o, struct parts *p, uint64_t ns, bool newest_first,
                   struct query_result *result);
/* Judges the query's whole range, so that a refusal comes before the answer's first row. */
int overlaps_check(struct overlaps *o, struct parts *p, struct query_result *result);

/* Returns -ESTALE if the log has lost records of a feed that has these minutes since it was judged.
 * A dropped copy might then be the only one. */
int overlaps_check_log(struct overlaps *o, struct parts *p, struct minutes ahead);

/* The minutes in which a judged feed may have trades that do not stand. */
static inline struct minutes overlaps_copies(const struct feed *f)
{
    return f->is_overruled ? f->minutes : f->twins;
}

/* Adds those trades of a window within the judged range to its changes. */
int overlaps_drop(struct overlaps *o, struct parts *p, uint64_t from_ns, uint64_t to_ns,
                  struct query_result *result, struct changes *changes);

/* Refuses the query for these two trades of the judged range. */
int overlaps_refuse(const struct overlaps *o, struct report first, struct report later);

#endif
