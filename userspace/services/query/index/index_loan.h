/*
 * index_loan.h - copies a segment's index from the member that builds the indexes of the region
 * (docs/design/shared-work.md#who-builds-an-index).
 *
 * Thread:  that of the job `index`. Any thread may read the counts.
 * Memory:  the index that is being copied.
 * Errors:  none. Without a copy, the caller builds the index.
 */
#ifndef SLUICE_STORE_INDEX_INDEX_LOAN_H
#define SLUICE_STORE_INDEX_INDEX_LOAN_H

#include "base/job/job.h"
#include "cluster/read/sealed.h"
#include "query/index/index.h"

struct cluster;

/* Begins as zeros, apart from the first three members. */
struct index_loan {
    struct cluster *cluster; /* NULL: nothing is copied */
    struct job *job;
    int dir;
    uint16_t failed_maker; /* is not asked before retry_ns */
    uint64_t retry_ns;
    _Atomic uint16_t maker; /* the node that built the last index, which may be this one */
    _Atomic uint64_t copied;
};

/* Copies the index of s, checks it, and calls save(), whose result it returns. Returns 1 if the
 * caller has to build the index. origin: that of the previous segment's scores (risk.h), or 0 if it
 * is not known. */
int index_loan_take(struct index_loan *l, const struct sealed_segment *s, uint64_t origin,
                    int (*save)(void *arg, const struct index *copy), void *arg);
/* For how long a node waits until the maker has the index of s. */
uint64_t index_loan_wait_ns(int dir, const struct sealed_segment *s);

#endif
