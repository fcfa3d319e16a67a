/*
 * arenas.c - see arenas.h.
 */
#include "doctor/arenas.h"

#include <malloc.h>
#include <sys/param.h>

#include "base/job/budget.h"
#include "doctor/memory.h"

#define BUSY_ARENAS        32u          /* about one for each job and for each concurrent query */
#define MMAP_THRESHOLD_MIN (128u << 10) /* the range in which glibc itself moves it: mallopt(3) */
#define MMAP_THRESHOLD_MAX (32u << 20)

void arenas_limit(const struct config *c, uint64_t limit)
{
    struct memory_need need;
    uint64_t threshold;

    memory_need(c, limit, &need);
    threshold = (limit - MIN(need.full, limit)) / BUSY_ARENAS / 2;
    if (budget_is_tight()) /* readers need most of that memory */
        threshold /= 4;
    threshold = MAX(threshold, MMAP_THRESHOLD_MIN);
    if (threshold >= MMAP_THRESHOLD_MAX)
        return;
    (void)mallopt(M_MMAP_THRESHOLD, (int)threshold);
    (void)mallopt(M_TRIM_THRESHOLD, (int)(2 * threshold));
}
