/*
 * history.h - the steps of one execution, for `sluice rule trace`.
 *
 * A history is a row of RuleFlowSteps (rule.proto), each with its length before it. The log gets it
 * as one zstd frame, which fits into an entry beside its RuleStep.
 *
 * Thread:  its owner's.
 * Limits:  a step keeps HISTORY_DATA_BYTES of its data and HISTORY_CAUSE_BYTES of its cause. Once a
 *          history is long, further steps keep neither, and then they are only counted. The same
 *          happens without memory.
 */
#ifndef SLUICE_DELIVER_FLOW_HISTORY_H
#define SLUICE_DELIVER_FLOW_HISTORY_H

#include "deliver/flow/language/asl.h"
#include "proto/rule.pb.h"

#define HISTORY_DATA_BYTES  (sizeof((sluice_v1_RuleFlowStep *)0)->data - 1)
#define HISTORY_CAUSE_BYTES (sizeof((sluice_v1_RuleFlowStep *)0)->cause - 1)

/* Begins zeroed. */
struct history {
    uint8_t *data;
    uint32_t bytes, room;
    uint32_t steps, left_out;
    uint32_t last_at, last_bytes; /* the data that was kept last */
};

/* A history as the log gets it, in no more memory than it needs. */
struct history_frame {
    uint32_t left_out, bytes;
    uint8_t data[];
};

/* begun_ns: the time at which the execution began. */
void history_add(struct history *h, const struct asl_step *step, uint64_t begun_ns);
void history_fini(struct history *h);

/* The caller frees the result. Returns NULL without memory. */
struct history_frame *history_compress(const struct history *h);
void history_message(const struct history_frame *f, sluice_v1_RuleHistory *ret);

/* Calls each() for the steps in their order, with data that was left out as a repeat filled in.
 * Returns 0 or -EBADMSG. */
int history_read(const sluice_v1_RuleHistory *m,
                 void (*each)(void *arg, const sluice_v1_RuleFlowStep *step), void *arg);

#endif
