/*
 * bypass.c - see bypass.h.
 */
#include "ingest/xdp/bypass.h"

#include <stdatomic.h>
#include <sys/param.h>

#include "base/clock.h"
#include "ingest/xdp/prefilter_internal.h"

#define AGE_NS_MAX     (400 * NS_PER_MS) /* of a datagram that is counted */
#define COMPARE_NS_MIN (900 * NS_PER_MS) /* between two comparisons */
#define SETTLE_NS      (100 * NS_PER_MS) /* for datagrams that were under way at the start */
#define RECENT_NS      (60 * NS_PER_S)

static_assert(2 * AGE_NS_MAX < COMPARE_NS_MIN, "a datagram is counted at most one round late");

void bypass_begin(struct prefilter *f)
{
    if (f != NULL)
        f->bypass.begun_ns = clock_monotonic_ns();
}

/* Leaves out datagrams that have waited through a start or a stall: the program may not have run
 * when they arrived, or its count of them has expired. */
void bypass_add(struct prefilter *f, uint32_t n, uint64_t arrival_ns)
{
    const uint64_t begun_ns = f->bypass.begun_ns, now_ns = clock_monotonic_ns();
    const uint64_t age_ns = clock_unix_ns() - arrival_ns;

    if (begun_ns != 0 && age_ns < AGE_NS_MAX && now_ns > begun_ns + SETTLE_NS + age_ns)
        atomic_fetch_add(&f->bypass.by_sockets, n);
}

/* The most datagrams that the program can have passed to the sockets so far. */
static uint64_t count_passed(struct prefilter *f)
{
    struct xdp_counters ports[XDP_INTERFACES_MAX];
    uint64_t n = 0;

    prefilter_count(f, ports);
    for (uint32_t i = 0; i < f->ports; i++) {
        n += ports[i].fragments;
        for (unsigned why = 0; why < PASSES; why++)
            n += ports[i].passed[why];
    }
    return n;
}

void bypass_look(struct prefilter *f)
{
    struct bypass *b = &f->bypass;
    uint64_t by_sockets, passed, explained;

    if (b->by_sockets == 0 || clock_monotonic_ns() < b->compared_ns + COMPARE_NS_MIN)
        return;
    /* In this order, the program's count includes all that the sockets have got from it. */
    by_sockets = atomic_exchange(&b->by_sockets, 0);
    passed = count_passed(f) - b->passed;
    explained = passed + b->unread;
    b->compared_ns = clock_monotonic_ns();
    b->passed += passed;
    /* Older ones expire, or each datagram that was dropped later would hide one that bypasses. */
    b->unread = MIN(passed, explained - MIN(explained, by_sockets));
    if (by_sockets > explained)
        b->noticed_ns = b->compared_ns;
}

bool bypass_is_recent(const struct prefilter *f)
{
    const uint64_t noticed_ns = f != NULL ? f->bypass.noticed_ns : 0;
    bool is_attached = false;

    if (noticed_ns == 0 || clock_monotonic_ns() >= noticed_ns + RECENT_NS)
        return false;
    for (uint32_t i = 0; i < f->ports; i++)
        is_attached |= f->port[i].attached;
    return is_attached;
}
