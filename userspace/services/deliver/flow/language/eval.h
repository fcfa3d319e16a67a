/*
 * eval.h - what the evaluation of one state needs: its error, its budget of work, its random
 * numbers and the context object.
 *
 * Thread:  the execution's.
 * Errors:  a function that fails returns false or ASL_NONE. The first error stays in `error`.
 */
#ifndef SLUICE_DELIVER_FLOW_LANGUAGE_EVAL_H
#define SLUICE_DELIVER_FLOW_LANGUAGE_EVAL_H

#include "deliver/flow/language/data.h"

#define ASL_RUNTIME    "States.Runtime"
#define ASL_DATA_LIMIT "States.DataLimitExceeded"
#define ASL_TIMEOUT    "States.Timeout"

/* Work is counted in bytes that are read, so that one state cannot hold up other executions. */
#define ASL_WORK_MAX (32u << 20)
/* Of what a state computes on the way. A selector may still cut it down to ASL_DATA_BYTES_MAX. */
#define ASL_SCRATCH_BYTES_MAX (4 * ASL_DATA_BYTES_MAX)
#define ASL_DEPTH_MAX         128u /* for what walks data by recursion */

struct asl_eval {
    bool failed;
    struct buffer error, cause; /* plain text */
    size_t work;
    uint64_t seed[2];
    uint32_t *draws; /* how many random numbers this visit of the state has drawn */
    /* Appends the context object: only this member of it, unless the name is ASL_NONE. */
    void (*context_put)(struct asl_eval *e, struct asl_text quoted_name, struct buffer *out);
};

/* These two return false. */
bool asl_fail(struct asl_eval *e, const char *error, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
bool asl_fail_with(struct asl_eval *e, struct asl_text error, struct asl_text cause);
/* Counts work. False if there was too much, or if anything has failed before. */
bool asl_spend(struct asl_eval *e, size_t bytes);
/* False if the buffer has run out of memory or is too long, or if anything has failed before. */
bool asl_fits(struct asl_eval *e, const struct buffer *b);
/* By meaning: 1.0 equals 1, and the order of members does not count. */
bool asl_equal(struct asl_eval *e, struct asl_text a, struct asl_text b);
bool asl_contains(struct asl_eval *e, struct asl_text list, struct asl_text v);
uint64_t asl_random(struct asl_eval *e);

#endif
