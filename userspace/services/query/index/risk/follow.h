/*
 * follow.h - the risk scores of events for a reader that goes through the log record by record.
 *
 * A node's readers look the scores up (query/index/scores.h), and can begin at any record. A state
 * of the reader's own has to pass the records in front of that one first.
 *
 * Thread:  one owner.
 * Memory:  risk.h's, and 2 KiB.
 */
#ifndef SLUICE_STORE_INDEX_RISK_FOLLOW_H
#define SLUICE_STORE_INDEX_RISK_FOLLOW_H

#include "cluster/log/block.h"
#include "query/index/risk/risk.h"
#include "store/event_out.h"

struct risk_follow {
    struct risk *risk; /* NULL: no scores are wanted */
    uint64_t index;    /* the record that has these scores; 0: none */
    uint8_t score[BLOCK_EVENTS_MAX];
};

/* Owns risk from now on, in place of an earlier one. */
static inline void risk_follow_begin(struct risk_follow *f, struct risk *risk)
{
    risk_close(f->risk);
    f->risk = risk;
    f->index = 0;
}

/* The record that has to be read next before the scores of the one at index are known. */
static inline uint64_t risk_follow_next(const struct risk_follow *f, uint64_t index)
{
    if (f->risk == NULL || f->index == index || risk_lookup_of(f->risk) != NULL)
        return index;
    return risk_next(f->risk);
}

/* Passes that record. Returns as risk_take(). */
static inline int risk_follow_take(struct risk_follow *f, const struct log_record *record,
                                   const void *payload)
{
    int e;

    if (f->risk == NULL || f->index == record->index)
        return 0;
    e = risk_take(f->risk, record, payload, f->score);
    f->index = e == 0 ? record->index : 0;
    return e;
}

/* Adds the event's score, if it is known. */
static inline void risk_follow_add(const struct risk_follow *f, struct event_out *event)
{
    assert(f->risk == NULL || f->index == event->index);
    if (f->risk != NULL && f->score[event->slot] != RISK_UNKNOWN)
        event_out_add_risk(event, f->score[event->slot]);
}

#endif
