/*
 * item.h - what is kept of an event while its index is built.
 */
#ifndef SLUICE_STORE_INDEX_ITEM_H
#define SLUICE_STORE_INDEX_ITEM_H

#include <stdint.h>

#define ITEM_NO_TRADE UINT32_MAX

struct item {
    uint32_t minute;       /* since 1970 */
    uint32_t symbol, kind; /* the build's numbers */
    uint32_t trade;        /* its number among the build's trades, or ITEM_NO_TRADE */
};

struct item_trade {
    uint64_t time_ns;
    int64_t price;
    uint64_t size, sequence;
    uint8_t price_scale, size_scale;
    uint8_t venue; /* this and the next: see format/traits.h */
    bool is_special;
};

#endif
