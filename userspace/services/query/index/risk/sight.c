/*
 * sight.c - see sight.h.
 */
#include "query/index/risk/sight.h"

#include "base/decimal.h"
#include "base/protobuf/wire.h"
#include "proto/event.pb.h"

struct level {
    bool is_there;
    uint64_t price, size; /* as they are encoded */
};

static void see_trade(struct risk_sight *s, const uint64_t *n)
{
    if (n[sluice_v1_Trade_price_scale_tag] > DECIMAL_SCALE_MAX ||
        n[sluice_v1_Trade_size_scale_tag] > DECIMAL_SCALE_MAX)
        return;
    s->has_price = s->has_size = true;
    s->price = decimal_of(wire_unzigzag(n[sluice_v1_Trade_price_tag]),
                          (unsigned)n[sluice_v1_Trade_price_scale_tag]);
    s->size =
        (__int128)((unsigned __int128)n[sluice_v1_Trade_size_tag] *
                   decimal_power(DECIMAL_SCALE_MAX - (unsigned)n[sluice_v1_Trade_size_scale_tag]));
}

static void see_sides(struct risk_sight *s, const struct level *bid, const struct level *ask,
                      uint64_t scale)
{
    __int128 low, high;

    if (scale > DECIMAL_SCALE_MAX)
        return;
    s->has_sides = true;
    s->is_broken = !bid->is_there || !ask->is_there;
    if (s->is_broken)
        return;
    low = decimal_of(wire_unzigzag(bid->price), (unsigned)scale);
    high = decimal_of(wire_unzigzag(ask->price), (unsigned)scale);
    s->is_broken = low > high;
    s->has_price = true;
    s->price = (low + high) >> 1;
    s->has_spread = !s->is_broken;
    s->spread = s->has_spread ? high - low : 0;
}

static void see_quote(struct risk_sight *s, const uint64_t *n)
{
    struct level bid, ask;

    bid = (struct level){ .price = n[sluice_v1_Quote_bid_price_tag],
                          .size = n[sluice_v1_Quote_bid_size_tag] };
    ask = (struct level){ .price = n[sluice_v1_Quote_ask_price_tag],
                          .size = n[sluice_v1_Quote_ask_size_tag] };
    bid.is_there = bid.price != 0 || bid.size != 0;
    ask.is_there = ask.price != 0 || ask.size != 0;
    see_sides(s, &bid, &ask, n[sluice_v1_Quote_price_scale_tag]);
}

/* The first level is the best one. */
static bool take_level(struct level *l, struct wire *w)
{
    uint64_t n[FIELDS_NUMBERS];
    const uint8_t *data;
    uint32_t bytes;

    if (!wire_bytes(w, &data, &bytes))
        return false;
    if (l->is_there)
        return true;
    index_fields_numbers(n, data, bytes);
    *l = (struct level){ true, n[sluice_v1_Level_price_tag], n[sluice_v1_Level_size_tag] };
    return true;
}

/* Only a whole book counts, because changed levels do not show the best ones. */
static void see_book(struct risk_sight *s, const uint8_t *data, uint32_t bytes)
{
    struct wire w = wire_init(data, bytes);
    struct level bid = { 0 }, ask = { 0 };
    uint64_t v, scale = 0, whole = 0;
    uint32_t field;
    unsigned type;

    while (wire_left(&w) > 0 && wire_tag(&w, &field, &type)) {
        bool good;

        if (type == WIRE_LENGTH && field == sluice_v1_OrderBook_bids_tag)
            good = take_level(&bid, &w);
        else if (type == WIRE_LENGTH && field == sluice_v1_OrderBook_asks_tag)
            good = take_level(&ask, &w);
        else if (type != WIRE_VARINT)
            good = wire_skip(&w, type);
        else if ((good = wire_varint(&w, &v)) && field == sluice_v1_OrderBook_price_scale_tag)
            scale = v;
        else if (good && field == sluice_v1_OrderBook_is_snapshot_tag)
            whole = v;
        if (!good)
            break;
    }
    if (whole != 0)
        see_sides(s, &bid, &ask, scale);
}

void risk_sight_of(struct risk_sight *ret, const struct index_fields *f)
{
    *ret = (struct risk_sight){ 0 };
    if (f->has_trade)
        see_trade(ret, f->number);
    else if (f->which == sluice_v1_Event_quote_tag)
        see_quote(ret, f->number);
    else if (f->which == sluice_v1_Event_orderbook_tag)
        see_book(ret, f->detail, f->detail_bytes);
}
