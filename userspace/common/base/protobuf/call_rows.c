/*
 * call_rows.c - see call_rows.h.
 */
#include "base/protobuf/call_rows.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/clock.h"
#include "base/protobuf/wire.h"
#include "proto/event.pb.h"

#define DISTINCT_MIN 8u /* so many different rows of one time do not recur by chance */

/* Returns the value of a field that is a number, or 0. */
static uint64_t number_find(struct wire w, uint32_t wanted)
{
    uint64_t n = 0;
    uint32_t field;
    unsigned type;

    while (wire_left(&w) > 0 && wire_tag(&w, &field, &type)) {
        if (field == wanted && (type == WIRE_FIXED64 || type == WIRE_VARINT))
            return (type == WIRE_VARINT ? wire_varint(&w, &n) : wire_fixed64(&w, &n)) ? n : 0;
        if (!wire_skip(&w, type))
            break;
    }
    return 0;
}

/* Some feeds write 0 for "no id". */
static bool is_trade_id(struct wire text)
{
    return wire_left(&text) > 1 || (wire_left(&text) == 1 && *text.at != '0');
}

struct call_row call_row_read(const void *event, size_t bytes)
{
    const struct wire all = wire_init(event, bytes), id = wire_find(all, sluice_v1_Event_id_tag);
    const struct wire trade = wire_find(all, sluice_v1_Event_trade_tag);
    struct call_row row = {
        .ns = number_find(all, sluice_v1_Event_timestamp_ns_tag),
        .type = (uint32_t)number_find(all, sluice_v1_Event_type_tag),
        .has_id = wire_left(&id) > 0,
        .has_trade_id = is_trade_id(wire_find(trade, sluice_v1_Trade_trade_id_tag)) ||
                        is_trade_id(wire_find(trade, sluice_v1_Trade_cancels_tag)),
    };
    struct wire w = all;
    uint32_t field;
    unsigned type;

    /* The sum does not depend on the order of fields and attributes, which encoders may choose. */
    for (const uint8_t *from = w.at;
         wire_left(&w) > 0 && wire_tag(&w, &field, &type) && wire_skip(&w, type); from = w.at) {
        if (field != sluice_v1_Event_id_tag && field != sluice_v1_Event_timestamp_ns_tag)
            row.values += XXH3_64bits(from, (size_t)(w.at - from));
    }
    if (number_find(wire_find(all, sluice_v1_Event_extra_tag),
                    sluice_v1_Extra_timestamp_assigned_tag) != 0)
        row.ns = number_find(trade, sluice_v1_Trade_venue_timestamp_ns_tag)
                     ?: number_find(wire_find(all, sluice_v1_Event_quote_tag),
                                    sluice_v1_Quote_venue_timestamp_ns_tag)
                     ?: number_find(wire_find(all, sluice_v1_Event_orderbook_tag),
                                    sluice_v1_OrderBook_venue_timestamp_ns_tag);
    return row;
}

/* The rows are their own hash table, whose links count from 1 and lead to the newest row first. */
static void equal_count(struct call_row *row, uint32_t n, uint32_t i)
{
    struct call_row *own = &row[i];
    uint32_t *bucket = &row[(own->values ^ XXH3_64bits(&own->ns, sizeof own->ns)) % n].bucket;
    uint32_t at = own->next = *bucket;

    while (at > 0 && (row[at - 1].values != own->values || row[at - 1].ns != own->ns))
        at = row[at - 1].next;
    own->equal_before = at > 0 ? row[at - 1].equal_before + 1 : 0;
    *bucket = i + 1;
}

bool call_ids_make(struct call_row *row, uint32_t n, uint64_t now_ns, uint32_t generation)
{
    /* Trade ids begin anew each day, so the day of arrival stands in for a missing time. */
    const uint64_t day = now_ns / (86400 * NS_PER_S);
    uint64_t whole = 0, first_ns = 0, distinct = 0;
    bool is_distinctive = false, has_named = false;

    for (uint32_t i = 0; i < n; i++) {
        const uint64_t words[] = { row[i].values, row[i].ns ?: day };

        equal_count(row, n, i);
        whole = XXH3_64bits_withSeed(words, sizeof words, whole);
        first_ns = first_ns ?: row[i].ns;
        distinct += row[i].ns != 0 && row[i].equal_before == 0;
        is_distinctive |= row[i].has_trade_id || (row[i].ns != 0 && row[i].ns != first_ns);
    }
    for (struct call_row *r = row; r < row + n && (is_distinctive || distinct >= DISTINCT_MIN);
         r++) {
        const uint64_t words[] = { r->values, r->ns ?: day, r->equal_before,
                                   r->has_trade_id ? 0 : whole };

        static_assert(sizeof(XXH128_canonical_t) == CALL_ID_BYTES);
        XXH128_canonicalFromHash((XXH128_canonical_t *)r->id,
                                 XXH3_128bits_withSeed(words, sizeof words, generation));
        /* A bar that comes again is a revision, which may restore earlier values. */
        has_named |= r->is_named = !r->has_id && r->type != sluice_v1_EventType_BAR;
    }
    return has_named;
}

/* New quotes between a file's trades do not part those, as when trades were loaded alone before. */
void call_repeats_add_new(struct call_repeats *r, uint32_t type)
{
    r->last_ns = 0;
    r->trade_ns = type == sluice_v1_EventType_TRADE ? 0 : r->trade_ns;
    r->has_new = true;
}

void call_repeats_add(struct call_repeats *r, const struct call_row *duplicate)
{
    const bool is_trade = duplicate->type == sluice_v1_EventType_TRADE;
    const bool has_moved_on = (r->last_ns != 0 && r->last_ns != duplicate->ns) ||
                              (is_trade && r->trade_ns != 0 && r->trade_ns != duplicate->ns);

    r->last_ns = 0;
    if (duplicate->type == sluice_v1_EventType_BAR)
        return;
    r->last_ns = duplicate->ns;
    r->trade_ns = is_trade ? duplicate->ns : r->trade_ns;
    r->is_repeat |= duplicate->has_id || duplicate->has_trade_id || has_moved_on;
    r->rows++;
    r->trades += is_trade;
}
