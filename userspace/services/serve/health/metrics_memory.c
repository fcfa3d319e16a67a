/*
 * metrics_memory.c - see metrics_memory.h.
 */
#include "serve/health/metrics_memory.h"

void metrics_put_memory(struct writer *w, const sluice_v1_MemoryStatus *m)
{
    const sluice_v1_MemoryUser *u, *end = m->users + m->users_count;

    one(w, GAUGE, "memory_limit_bytes", "Memory that the node fits itself into.", m->limit_bytes);
    one(w, GAUGE, "memory_used_bytes", "Memory in use, without the page cache.", m->used_bytes);
    one(w, GAUGE, "memory_budget_bytes", "Memory that jobs and readers may reserve in all.",
        m->budget_bytes);
    family(w, GAUGE, "memory_reserved_bytes", "Memory that this user of the budget has reserved.");
    for (u = m->users; u < end; u++)
        sample(w, "user", u->name, u->reserved_bytes);
    family(w, GAUGE, "memory_waiting_tasks", "Tasks that wait for a reservation.");
    for (u = m->users; u < end; u++)
        sample(w, "user", u->name, u->waiting);
    family(w, COUNTER, "memory_refusals", "Tasks that were refused or ended for lack of memory.");
    for (u = m->users; u < end; u++)
        sample(w, "user", u->name, u->refusals);
}
