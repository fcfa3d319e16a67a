/*
 * build_private.h - the state of a build. build.c fills it, and build_write.c reads it.
 */
#ifndef SLUICE_STORE_INDEX_BUILD_PRIVATE_H
#define SLUICE_STORE_INDEX_BUILD_PRIVATE_H

#include "query/index/build.h"
#include "query/index/format/names.h"
#include "query/index/format/pages.h"
#include "query/index/item.h"

#define BUILD_HINTS 4096u
#define TAG_AMENDS  0x80u /* beside the type, in the tag of a kind */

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

#endif
