/*
 * build_private.h - the state of a build. build.c fills it, and the others write it.
 */
#ifndef SLUICE_STORE_INDEX_BUILD_PRIVATE_H
#define SLUICE_STORE_INDEX_BUILD_PRIVATE_H

#include "query/index/build.h"
#include "query/index/format/names.h"
#include "query/index/format/pages.h"

#define BUILD_HINTS 4096u
#define TAG_AMENDS  0x80u /* beside the type, in the tag of a kind */

#define ITEM_NO_TRADE UINT32_MAX

/* The fields of an event that a build keeps. */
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

struct index_build {
    uint64_t epoch, first;
    /* A kind's tag is its type, and its name is its source. The name of a kind of trades has the
     * code of their currency in front. */
    struct names kinds, symbols;
    struct index_record *record;
    struct item *item; /* for each event, like `score` */
    uint8_t *score;
    struct item_trade *trade;
    size_t records, events, trades;
    size_t record_room, item_room, score_room, trade_room;
    uint64_t risk_origin;
    struct pages state;
    /* The numbers that the last event with this type and hash of its symbol had. */
    struct hint {
        uint32_t symbol, kind;
    } hint[BUILD_HINTS];
};

struct order_slice {
    uint32_t minute, first, n;
};

/* order.c: lists slices of the items, by minute. The caller frees *ret. */
int order_by_minute(const struct item *item, uint32_t n, struct order_slice **ret, size_t *ret_n);

/* minute_bars.c: row has the scales, and the number of the symbol's events. Those are in `item`, by
 * minute, and then in the order of the log. trade: the build's trades. */
[[nodiscard]] int minute_bars_write(struct pages *p, const struct index_symbol *row,
                                    const struct item *item, const struct item_trade *trade);

#endif
