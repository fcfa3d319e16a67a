/*
 * joint.h - one Bloom filter in memory for all packed or archived segments that late events keep
 * asking. It spares a new event the filters of those segments (docs/design/dedupe.md).
 *
 * Invariant: the filter has the key of every event in a span's records up to span.joined_to. It may
 * have others, too. So only the answer "absent" counts, and no verdict depends on what is joined.
 *
 * Thread:  the timeline's owner.
 * Memory:  none until the first span is joined, and then up to bytes_max.
 * Errors:  none. A span that cannot be read stays apart, and is searched as before.
 */
#ifndef SLUICE_STORE_DEDUPE_JOINT_H
#define SLUICE_STORE_DEDUPE_JOINT_H

#include "store/dedupe/timeline.h"

struct joint {
    uint64_t bytes_max; /* set by the owner; 0: nothing is joined */
    uint64_t *block;    /* as in filter.h, without pages; NULL: there is no filter */
    uint64_t bytes, keys;
    int64_t credit_ns; /* the time that searches have lost, less that spent on joining */
    bool was_asked;    /* since the last joint_rest() */
    uint64_t rests_since_ns;
};

/* True if there is a filter, and no joined span has the key. */
bool joint_lacks(struct joint *j, struct key128 key);

/* A search of several spans that are apart has found nothing in lost_ns. Spends about as long on
 * joining the spans of that question. A call that changes j->bytes touches none of them. */
void joint_extend(struct joint *j, struct timeline *t, const struct dedupe_question *q,
                  uint64_t lost_ns);

/* To be called now and then while no questions come. Frees the filter after ten minutes. */
void joint_rest(struct joint *j, struct timeline *t);
void joint_clear(struct joint *j, struct timeline *t);

#endif
