/*
 * order.h - sorts the events of an index by minute, without moving them.
 *
 * The result is a list of slices of the caller's array. Events mostly come in the order of their
 * times, so the slices are few and long. Events of the same minute keep their order.
 *
 * Thread:  any; no state.  Errors:  -ENOMEM.
 */
#ifndef SLUICE_STORE_INDEX_ORDER_H
#define SLUICE_STORE_INDEX_ORDER_H

#include <stddef.h>

#include "query/index/item.h"

struct order_slice {
    uint32_t minute, first, n;
};

/* The caller frees *ret. */
int order_by_minute(const struct item *item, uint32_t n, struct order_slice **ret, size_t *ret_n);

#endif
