/*
 * event.c - shared by the stages: refuses events, limits the rates of a backlog, and checks the
 * time of a stage.
 *
 * Thread:  the worker of the struct stages.
 * Memory:  none.
 * Counts:  invalid, refused and reason.
 */
#include "ingest/stages/event.h"

#include <assert.h>

#include "base/clock.h"
#include "cluster/cluster.h"
#include "ingest/stages/admission.h"
#include "ingest/stages/limits.h"

static bool reason_is_refusal(unsigned reason)
{
    switch (reason) {
    case REASON(TYPE_NOT_ADMITTED):
    case REASON(OVERLOADED):
    case REASON(DISK_FULL):
    case REASON(STOPPING):
    case REASON(STAGE_TIMEOUT):
    case REASON(SAMPLED_OUT):
    case REASON(RATE_LIMITED):
    case REASON(NOT_LEADER):
    case REASON(REGION_UNREACHABLE):
    case REASON(PAUSED):
    case REASON(SOURCE_NOT_PERMITTED):
    case REASON(SENDER_RATE_LIMITED):
        return true;
    default:
        return false;
    }
}

void event_refuse(struct stages *s, struct event *ev, unsigned reason)
{
    assert(reason != REASON(REASON_NONE) && reason < LEDGER_REASONS);
    assert(ev->reason == REASON(REASON_NONE));
    assert(ev->type < LEDGER_TYPES);
    ev->reason = (uint8_t)reason;
    if (reason_is_refusal(reason))
        s->ledger->refused[ev->type]++;
    else
        s->ledger->invalid[ev->type]++;
    LEDGER_REASON(s->ledger, reason)++;
}

/* The lease is about what the node has applied, and this worker may not have taken that yet. */
bool event_types_are_current(const struct stages *s)
{
    return s->common == NULL || (cluster_knows_types(s->common, clock_monotonic_ns()) &&
                                 *s->admission_next == s->admission);
}

/* Returns a kind of bucket that no other worker, policy or live datagram uses. */
static enum bucket_kind backlog_kind(const struct stages *s, unsigned which, bool is_of_type)
{
    return BUCKET_SHADOW_DATAGRAMS + 1 + (s->backlog.worker * POLICY_N + which) * 2 + is_of_type;
}

bool backlog_source_takes(const struct stages *s, unsigned which, const struct in6_addr *source,
                          uint64_t arrival_ns)
{
    const struct policy *p = &s->admission->policy[which];

    return limits_take(s->limits, source, backlog_kind(s, which, false),
                       arrival_ns - s->backlog.offset_ns, p->source_interval_ns,
                       p->source_burst_ns);
}

bool backlog_type_takes(const struct stages *s, unsigned which, unsigned type, bool is_batch,
                        uint64_t arrival_ns)
{
    const struct policy_type *t = &s->admission->policy[which].type[type];
    const struct in6_addr key = { .s6_addr = { (uint8_t)type, is_batch } };

    return limits_take(s->limits, &key, backlog_kind(s, which, true),
                       arrival_ns - s->backlog.offset_ns, t->interval_ns, t->burst_ns);
}

/* The wall clock also runs while other threads have the processor, and a thread that had to wait
 * has done nothing wrong. So if a stage exceeds its limit by that clock, it gets the limit once
 * more, counted in its own processor time from here on. Reading that time costs a system call, but
 * it is rarely needed. */
static bool stage_has_worked_less(struct stages *s, enum stage stage, uint64_t start_ns)
{
    uint64_t now_ns = clock_read(CLOCK_THREAD_CPUTIME_ID);

    if (s->over_start_ns != start_ns || s->over_stage != stage) {
        s->over_start_ns = start_ns;
        s->over_stage = (uint8_t)stage;
        s->over_cpu_ns = now_ns;
    }
    return now_ns - s->over_cpu_ns < s->stage_ns_max[stage];
}

/* This is called in every run, so it first reads the coarse clock, which costs a fifth.
 * That clock only lags. If it has not reached the limit, the stage is late by less than a tick. If
 * it has, the exact clock decides. */
bool stage_in_time(struct stages *s, enum stage stage, uint64_t start_ns)
{
    uint64_t max_ns;

    assert(stage < STAGE_N);
    max_ns = s->stage_ns_max[stage];
    if (max_ns == 0)
        return false;
    if (clock_read(CLOCK_MONOTONIC_COARSE) < start_ns + max_ns)
        return true;
    if (clock_monotonic_ns() - start_ns < max_ns)
        return true;
    return stage_has_worked_less(s, stage, start_ns);
}
