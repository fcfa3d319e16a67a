/*
 * pace.c - see pace.h.
 */
#include "cli/replay/pace.h"

#include <assert.h>

static uint64_t due_of(const struct pace *p, uint64_t event_ns)
{
    return p->from_at + (uint64_t)((double)(event_ns - p->from_ns) / p->speed);
}

uint64_t pace_due(struct pace *p, uint64_t event_ns, uint64_t now)
{
    uint64_t due;

    assert(p->speed > 0 && event_ns > 0);
    if (p->latest_ns == 0) {
        p->latest_ns = p->from_ns = event_ns;
        p->from_at = now;
    }
    if (event_ns > p->latest_ns) {
        uint64_t before = due_of(p, p->latest_ns);

        p->latest_ns = event_ns;
        if (p->gap_ns_max > 0 && due_of(p, event_ns) - before > p->gap_ns_max) {
            p->from_ns = event_ns;
            p->from_at = before + p->gap_ns_max;
        }
    }
    due = due_of(p, p->latest_ns);
    if (due + PACE_CATCH_UP_NS >= now)
        return due;
    p->from_at += now - PACE_CATCH_UP_NS - due;
    return now - PACE_CATCH_UP_NS;
}
