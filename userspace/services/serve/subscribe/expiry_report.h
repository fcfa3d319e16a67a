/*
 * expiry_report.h - the reports that tell a group's member of a whole range of expired events.
 * docs/design/groups.md has the rules.
 *
 * Thread:  one at a time, and so for the log that it is given.
 */
#ifndef SLUICE_SERVE_SUBSCRIBE_EXPIRY_REPORT_H
#define SLUICE_SERVE_SUBSCRIBE_EXPIRY_REPORT_H

#include "query/follow/follower.h"

/* Returns the range that the follower's FOLLOW_EXPIRED or FOLLOW_PRUNED can stand for, and words
 * the fault accordingly. The range is all zero if no expired event follows. */
sluice_v1_ExpiryReport expiry_report_make(const struct follower *f, const struct record_source *log,
                                          struct follow_fault *fault);

static inline bool expiry_report_covers(const sluice_v1_ExpiryReport *r, uint64_t record_ns,
                                        unsigned type)
{
    return record_ns < r->before_ns &&
           ((type < 64 ? r->types : r->user_types) >> type % 64 & 1) != 0;
}

struct sent_report {
    struct ingestion_id at; /* of its frame; index 0: there is none */
    sluice_v1_ExpiryReport range;
};

/* The reports of one assignment. `oldest` stays until its Ack, because a program may exit there. */
struct sent_reports {
    struct sent_report oldest, newest;
};

void expiry_report_sent(struct sent_reports *all, const struct sent_report *r,
                        const struct ingestion_id *acked);
/* Returns the latest report that this Ack has passed, or NULL. */
const sluice_v1_ExpiryReport *expiry_report_acked(const struct sent_reports *all,
                                                  const struct ingestion_id *acked);

#endif
