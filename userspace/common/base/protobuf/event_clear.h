/*
 * event_clear.h - empties nanopb's struct of an event without writing all of its 50 KiB.
 */
#ifndef SLUICE_BASE_PROTOBUF_EVENT_CLEAR_H
#define SLUICE_BASE_PROTOBUF_EVENT_CLEAR_H

#include <stddef.h>
#include <string.h>

#include "proto/event.pb.h"

/* Leaves out the levels, the body and the attributes, which are valid only up to their counts. */
static inline void event_clear(sluice_v1_Event *e)
{
    sluice_v1_OrderBook *book = &e->detail.orderbook;

    _Static_assert(sizeof(sluice_v1_Trade) >= sizeof(sluice_v1_Quote) &&
                       sizeof(sluice_v1_Trade) >= sizeof(sluice_v1_Bar) &&
                       sizeof(sluice_v1_Trade) >= offsetof(sluice_v1_Custom, body.bytes),
                   "a trade covers them");
    memset(e, 0, offsetof(sluice_v1_Event, detail) + sizeof e->detail.trade);
    book->asks_count = 0;
    memset(&book->price_scale, 0, sizeof *book - offsetof(sluice_v1_OrderBook, price_scale));
    e->attributes_count = 0;
    memset(&e->traceparent, 0, sizeof *e - offsetof(sluice_v1_Event, traceparent));
}

#endif
