/*
 * datagram.c - decides about a datagram before it is served: applies the policy, and counts every
 * drop.
 *
 * Thread:  the worker's.
 * Counts:  datagrams_seen, datagram_drop[]: every datagram exactly once; shadow_drop[].
 */
#include "ingest/core/core.h"
#include "ingest/stages/admission.h"
#include "ingest/stages/limits.h"
#include "ingest/udp/datagram.h"
#include "ingest/transport/refused.h"
#include "ingest/udp/tap.h"
#include "ingest/xdp/prefilter.h"

/* The other drops come from an overload or a policy, and must cost next to nothing. */
#define SENDERS_FAULTS                                                                             \
    (1u << DROP_SOURCE_DENIED | 1u << DROP_EMPTY | 1u << DROP_NOT_PROTOBUF |                       \
     1u << DROP_BATCH_MALFORMED | 1u << DROP_BATCH_TOO_LARGE | 1u << DROP_EVENT_MALFORMED |        \
     1u << DROP_TYPE_UNKNOWN | 1u << DROP_TOO_LONG)

/* A datagram counts as seen when its fate is decided. One that waits in a queue is no different
 * from one that waits in the socket. So the ledger balances after every turn. */
void datagram_count(struct worker *w, enum datagram_drop reason, uint32_t n)
{
    w->ledger.datagrams_seen += n;
    w->ledger.datagram_drop[reason] += n;
}

/* The bytes of a datagram that a ring drops are its whole frame. */
static void note_refusal(struct worker *w, enum datagram_drop reason, const struct datagram *d)
{
    const struct slice payload =
        d->packet != NULL ? (struct slice){ d->packet->udp + 8, d->packet->payload_bytes }
                          : d->bytes;

    refused_from(w, &(struct origin){ .ip = *datagram_sender(d) },
                 (struct refusal){ .reason = datagram_drop_name(reason),
                                   .data = payload.data,
                                   .bytes = payload.bytes });
}

void datagram_discard(struct worker *w, enum datagram_drop reason, const struct datagram *d)
{
    datagram_count(w, reason, 1);
    if (SENDERS_FAULTS >> reason & 1 && (d->packet != NULL || d->peer != NULL))
        note_refusal(w, reason, d);
    if ((atomic_load_explicit(&w->tap->mask, memory_order_relaxed) >> reason & 1) != 0)
        tap_sample(w, reason, d);
}

/* --- the policy, where the program in the driver has not decided --------------------------------
 */

static bool source_takes(struct worker *w, unsigned which, const struct in6_addr *source,
                         uint64_t arrival_ns)
{
    const struct policy *p = &w->stages.admission->policy[which];

    if (backlog_has(&w->stages, arrival_ns))
        return backlog_source_takes(&w->stages, which, source, arrival_ns);
    return limits_take(w->stages.limits, source,
                       which == POLICY_SHADOW ? BUCKET_SHADOW_DATAGRAMS : BUCKET_DATAGRAMS,
                       policy_now_ns(), p->source_interval_ns, p->source_burst_ns);
}

/* Applies one policy. The source's rate comes before that of the type, which all sources share. So
 * a source above its own rate uses nothing of the shared one. */
static enum drop_reason judge(struct worker *w, unsigned which, const struct walk *walk,
                              const struct source_verdict *source, uint64_t arrival_ns,
                              unsigned *ret_class)
{
    const struct policy *p = &w->stages.admission->policy[which];
    struct policy_cell *cells = w->stages.limits->cells->at[which];
    unsigned type = walk->type[0] & (POLICY_TYPES - 1);
    struct policy_verdict v;

    *ret_class = XDP_CLASSES - 1;
    if (source->rule[which] != SOURCE_ALLOW)
        return REASON_SOURCE_DENIED;
    v = policy_datagram(p, walk);
    *ret_class = v.class;
    if (v.reason != REASON_NONE)
        return v.reason;
    if (p->source_interval_ns != 0 && !source_takes(w, which, &source->ip, arrival_ns))
        return REASON_SOURCE_RATE;
    if (walk->batch)
        return REASON_NONE;
    if (p->type[type].action == POLICY_RATE && backlog_has(&w->stages, arrival_ns))
        return backlog_type_takes(&w->stages, which, type, false, arrival_ns) ? REASON_NONE
                                                                              : REASON_TYPE_RATE;
    return policy_event(&p->type[type], &cells[type]);
}

bool datagram_judge(struct worker *w, struct datagram *d, const struct source_verdict *source,
                    unsigned *ret_class)
{
    const struct admission *a = w->stages.admission;
    enum drop_reason reason, shadow;
    unsigned ignored;
    struct walk walk;

    walk_datagram(&walk, d->bytes.data, d->bytes.bytes);
    reason = judge(w, POLICY_ACTIVE, &walk, source, d->arrival_ns, ret_class);
    if (a->shadow) {
        shadow = judge(w, POLICY_SHADOW, &walk, source, d->arrival_ns, &ignored);
        if (reason == REASON_NONE && shadow != REASON_NONE)
            w->ledger.shadow_drop[prefilter_drop(shadow)]++;
        else if (reason != REASON_NONE && shadow == REASON_NONE)
            w->ledger.shadow_taken++;
    }
    if (reason != REASON_NONE) {
        datagram_discard(w, prefilter_drop(reason), d);
        return false;
    }
    return true;
}

void datagram_source(const struct worker *w, const struct in6_addr *ip, struct source_verdict *ret)
{
    const struct admission *a = w->stages.admission;

    ret->ip = *ip;
    for (unsigned i = 0; i < POLICY_N; i++)
        ret->rule[i] = (uint8_t)admission_source(&a->sources[i], ip);
}
