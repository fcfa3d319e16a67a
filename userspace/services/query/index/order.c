/*
 * order.c - see order.h.
 */
#include "query/index/order.h"

#include <errno.h>

#include "base/alloc.h"

static int by_minute(const void *a, const void *b)
{
    const struct order_slice *x = a, *y = b;

    return (x->minute > y->minute) - (x->minute < y->minute)
               ?: (x->first > y->first) - (x->first < y->first);
}

int order_by_minute(const struct item *item, uint32_t n, struct order_slice **ret, size_t *ret_n)
{
    struct order_slice *slice = NULL;
    size_t slices = 0, room = 0;

    for (uint32_t i = 0, first = 0; i < n; first = i) {
        while (i < n && item[i].minute == item[first].minute)
            i++;
        if (!ALLOC_GROW(slice, room, slices + 1)) {
            free(slice);
            return -ENOMEM;
        }
        slice[slices++] = (struct order_slice){ item[first].minute, first, i - first };
    }
    if (slices > 1)
        qsort(slice, slices, sizeof *slice, by_minute);
    *ret = slice;
    *ret_n = slices;
    return 0;
}
