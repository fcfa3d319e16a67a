/*
 * order.c - see order.h. Neighbours of the same time become one slice. A merge sort orders the
 * slices, and those that follow each other in the array, too, are joined.
 */
#include "query/index/order.h"

#include <string.h>

#define AHEAD 64u /* events */

/* Merges a[0, middle) and a[middle, n), and moves only the part in which they overlap. */
static void merge(struct order_slice *a, struct order_slice *scratch, size_t middle, size_t n)
{
    size_t left = 0, right = middle, to = middle, moved;

    while (to > 0 && a[to - 1].time_ns > a[middle].time_ns)
        to--;
    moved = middle - to;
    if (moved == 0)
        return;
    memcpy(scratch, a + to, moved * sizeof *a);
    while (left < moved && right < n)
        a[to++] = a[right].time_ns < scratch[left].time_ns ? a[right++] : scratch[left++];
    memcpy(a + to, scratch + left, (moved - left) * sizeof *a);
}

static size_t join_neighbours(struct order_slice *a, size_t n)
{
    size_t kept = 0;

    for (size_t i = 0; i < n; i++) {
        if (kept > 0 && a[kept - 1].first + a[kept - 1].n == a[i].first)
            a[kept - 1].n += a[i].n;
        else
            a[kept++] = a[i];
    }
    return kept;
}

size_t order_by_time(struct order_slice *ret, struct order_slice *scratch, const void *events,
                     size_t event_bytes, uint32_t n)
{
    const char *event = events;
    size_t slices = 0;

    for (uint32_t i = 0; i < n; i++, event += event_bytes) {
        uint64_t time_ns;

        __builtin_prefetch((const void *)((uintptr_t)event + AHEAD * event_bytes));
        memcpy(&time_ns, event, sizeof time_ns);
        if (slices > 0 && ret[slices - 1].time_ns == time_ns)
            ret[slices - 1].n++;
        else
            ret[slices++] = (struct order_slice){ time_ns, i, 1 };
    }
    for (size_t width = 1; width < slices; width *= 2)
        for (size_t at = 0; at + width < slices; at += 2 * width)
            merge(ret + at, scratch, width, slices - at < 2 * width ? slices - at : 2 * width);
    return join_neighbours(ret, slices);
}
