/*
 * query_model.h - a random log with the same events in memory, and comparisons of each kind of
 * query with a plain search in those. They fail as cmocka's assertions do.
 */
#ifndef SLUICE_TESTS_LIB_QUERY_MODEL_H
#define SLUICE_TESTS_LIB_QUERY_MODEL_H

#include "query/bars/bars.h"
#include "tests/lib/event_history.h"
#include "tests/lib/sample.h"

#define MINUTE  INDEX_MINUTE_NS
#define START   EVENT_HISTORY_START_NS
#define EVENTS  12000u
#define SYMBOLS 6u

struct rig {
    struct event_history *h;
    struct parts *parts;
    const struct event_known **wanted; /* by the model */
    size_t n, at;
    uint8_t *score; /* of h->at, by a walk over the whole log */
    uint64_t cached_max;
};

int model_begin(void **state);
int model_end(void **state);
void model_write_history(struct rig *r, uint64_t seed);
uint64_t model_record_ns(uint64_t index);
void model_select_events(struct rig *r, const struct query *q);
int model_each_forwards(void *arg, const struct event_out *event);
int model_match_even(void *arg, const struct event_out *event);
void model_expect_events(struct rig *r, const struct query *q, struct sample_random *s);
void model_expect_log_order(struct rig *r, const struct query *q, struct sample_random *s);
void model_expect_counts(struct rig *r, const struct query *q, enum query_group group);
void model_expect_bars(struct rig *r, const struct query *q, uint64_t minutes);
void model_expect_all(struct rig *r, struct sample_random *s, unsigned queries);
/* Asks several queries twice with each list of withdrawals. A repeated query reads no events. */
void model_expect_cached_totals(struct rig *r, struct sample_random *s, unsigned lists);

#endif
