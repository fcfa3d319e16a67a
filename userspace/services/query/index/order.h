/*
 * order.h - sorts the events of an index by time, without moving them.
 *
 * The result is a list of slices of the caller's array. Events mostly come in the order of their
 * times, so the slices are few and long. Events of the same time keep their order.
 *
 * Thread:  any; no state.  Memory:  the caller's.
 */
#ifndef SLUICE_STORE_INDEX_ORDER_H
#define SLUICE_STORE_INDEX_ORDER_H

#include <stddef.h>
#include <stdint.h>

struct order_slice {
    uint64_t time_ns; /* of its first event */
    uint32_t first, n;
};

/* Sorts n events, which have `event_bytes` each and begin with their time as a uint64_t. ret and
 * scratch have room for n slices. Returns the number of slices in ret. */
size_t order_by_time(struct order_slice *ret, struct order_slice *scratch, const void *events,
                     size_t event_bytes, uint32_t n);

#endif
