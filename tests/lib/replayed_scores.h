/*
 * replayed_scores.h - a lookup of risk scores for a log in memory. It computes each record's scores
 * from the log's beginning, so it stays right when the log is cut.
 */
#ifndef SLUICE_TESTS_LIB_REPLAYED_SCORES_H
#define SLUICE_TESTS_LIB_REPLAYED_SCORES_H

#include "query/index/scores.h"
#include "tests/lib/test_block.h"

struct replayed_scores {
    struct risk_lookup lookup;
    struct test_record *const *record; /* by index */
};

static inline int replayed_scores_take(struct risk_lookup *l, const struct log_record *record,
                                       const void *payload, uint8_t *scores)
{
    struct test_record *const *log = ((const struct replayed_scores *)l)->record;
    struct risk *risk = NULL;
    int e = risk_open(&risk, 1, NULL);

    for (uint64_t i = 1; e == 0 && i <= record->index; i++)
        e = risk_take(risk, &log[i]->record, log[i]->payload, scores);
    risk_close(risk);
    return e;
}

static inline void replayed_scores_close(struct risk_lookup *l) {}

#endif
