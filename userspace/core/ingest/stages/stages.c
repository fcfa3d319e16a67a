/*
 * stages.c - the four stages in their order, timed.
 *
 * Thread:  the worker of the struct stages.
 * Memory:  none.
 * Counts:  stage_events and stage_ns.
 */
#include "ingest/stages/stages.h"

#include "base/clock.h"

static_assert(LEDGER_TYPES == BLOCK_TYPES && LEDGER_TYPES == SETTINGS_TYPES, "one range of types");
static_assert(EVENT_BYTES_MAX + 2 + ASSIGNED_ID_BYTES <= UINT16_MAX, "block_desc.bytes");
static_assert(EVENTS_RUN_MAX * (EVENT_BYTES_MAX + 2 + ASSIGNED_ID_BYTES) < UINT32_MAX, "sums");

#define LONE_RUNS_PER_SAMPLE 17u /* a prime, so that it shares no period with a sender's pattern */

/* Returns for how many runs this one's times count, or 0 if it is not timed. For one event, the
 * clock takes as long as the stages, and stage_is_late() never asks for the time. */
static unsigned timing_weight(struct stages *s, size_t n)
{
    if (n > 1 || s->is_traced)
        return 1;
    return s->lone_runs++ % LONE_RUNS_PER_SAMPLE == 0 ? LONE_RUNS_PER_SAMPLE : 0;
}

size_t stages_run(struct stages *s, struct event *ev, size_t n)
{
    static size_t (*const run[STAGE_N])(struct stages *, struct event *, size_t) = {
        [STAGE_DECODE] = decode_run,
        [STAGE_VALIDATE] = validate_run,
        [STAGE_ENRICH] = enrich_run,
        [STAGE_BATCH] = batch_run,
    };
    const unsigned weight = timing_weight(s, n);
    uint64_t after_ns;
    size_t left = n;

    if (weight > 0)
        s->stage_start_ns = clock_monotonic_ns();
    for (unsigned i = 0; i < STAGE_N; i++) {
        s->ledger->stage_events[i] += left;
        left = run[i](s, ev, n);
        if (weight == 0)
            continue;
        after_ns = clock_monotonic_ns();
        s->ledger->stage_ns[i] += (after_ns - s->stage_start_ns) * weight;
        s->stage_start_ns = after_ns;
    }
    return left;
}
