/*
 * order.c - sorts the events of an index by minute, without moving them.
 *
 * Events mostly come in the order of their times, so the slices are few and long. Events of the
 * same minute keep their order.
 */
#include "base/compare.h"
#include "query/index/build_private.h"

static int by_minute(const void *a, const void *b)
{
    const struct order_slice *x = a, *y = b;

    return COMPARE(x->minute, y->minute) ?: COMPARE(x->first, y->first);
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
