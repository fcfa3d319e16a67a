/*
 * event_clear.h - empties nanopb's struct of an event without writing all of its 50 KiB.
 */
#ifndef SLUICE_BASE_PROTOBUF_EVENT_CLEAR_H
#define SLUICE_BASE_PROTOBUF_EVENT_CLEAR_H

#include <stddef.h>
#include <string.h>

#include "proto/event.pb.h"

/* For a constant size of some hundred bytes, gcc makes `rep stos` of one memset(), which takes
 * several times as long as the stores of these pieces. */
static inline void event_bytes_clear(void *at, size_t bytes)
{
#pragma GCC unroll 16
    for (size_t i = 0; i < bytes / 64; i++)
        memset((char *)at + 64 * i, 0, 64);
    memset((char *)at + bytes / 64 * 64, 0, bytes % 64);
}

/* Leaves out the levels, the body and the attributes, which are valid only up to their counts. */
static inline void event_clear(sluice_v1_Event *e)
{
    sluice_v1_OrderBook *book = &e->detail.orderbook;

    static_assert(sizeof(sluice_v1_Trade) >= sizeof(sluice_v1_Quote) &&
                      sizeof(sluice_v1_Trade) >= sizeof(sluice_v1_Bar) &&
                      sizeof(sluice_v1_Trade) >= offsetof(sluice_v1_Custom, body.bytes),
                  "a trade covers them");
    event_bytes_clear(e, offsetof(sluice_v1_Event, detail) + sizeof e->detail.trade);
    book->asks_count = 0;
    event_bytes_clear((char *)book + offsetof(sluice_v1_OrderBook, price_scale),
                      sizeof *book - offsetof(sluice_v1_OrderBook, price_scale));
    e->attributes_count = 0;
    event_bytes_clear((char *)e + offsetof(sluice_v1_Event, traceparent),
                      sizeof *e - offsetof(sluice_v1_Event, traceparent));
}

#endif
