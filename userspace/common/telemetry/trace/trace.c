/*
 * trace.c - see trace.h.
 */
#include "telemetry/trace/trace.h"

#include <string.h>

#define FLAG_SAMPLED 1u

int trace_pool_init(struct trace_pool *p)
{
    int e = ring_init(&p->idle, TRACES_MAX);

    if (e == 0)
        e = ring_init(&p->given, TRACES_MAX);
    if (e == 0)
        p->all = calloc(TRACES_MAX, sizeof *p->all);
    if (e == 0 && p->all == NULL)
        e = -ENOMEM;
    for (uint32_t i = 0; e == 0 && i < TRACES_MAX; i++) {
        if (!ring_push(&p->idle, &p->all[i]))
            assert(!"it holds all");
    }
    return e;
}

void trace_pool_fini(struct trace_pool *p)
{
    ring_fini(&p->idle);
    ring_fini(&p->given);
    free(p->all);
}

void trace_drop(struct trace_pool *p)
{
    atomic_fetch_add_explicit(&p->dropped, 1, memory_order_relaxed);
}

struct trace *trace_take(struct trace_pool *p)
{
    struct trace *t = ring_pop(&p->idle);

    if (t == NULL)
        trace_drop(p);
    return t;
}

void trace_give(struct trace_pool *p, struct trace *t)
{
    assert(t >= p->all && t < p->all + TRACES_MAX);
    if (!ring_push(&p->given, t))
        assert(!"it holds all");
}

bool trace_is_wanted(const uint8_t parent[TRACE_PARENT_BYTES])
{
    static const uint8_t none[16];

    return (parent[TRACE_PARENT_BYTES - 1] & FLAG_SAMPLED) != 0 && memcmp(parent, none, 16) != 0 &&
           memcmp(parent + 16, none, 8) != 0;
}
