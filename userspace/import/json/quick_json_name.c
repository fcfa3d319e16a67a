/*
 * quick_json_name.c - the names of an event's members, their kinds, and the table that finds them.
 */
#include <assert.h>

#include "import/json/json_event.h"
#include "import/json/quick_json_private.h"

/* The names of members, by the places where they mean that. */
#define NAME(text, member, places)                                                                 \
    {                                                                                              \
        0, (text), sizeof(text) - 1, (member), (places)                                            \
    }
static const struct quick_name names[] = {
    NAME("type", TYPE, TOP),
    NAME("source", SOURCE, TOP),
    NAME("id", ID, TOP),
    NAME("timestamp", TIMESTAMP, TOP),
    NAME("timestampNs", TIMESTAMP, TOP),
    NAME("timestamp_ns", TIMESTAMP, TOP),
    NAME("symbol", SYMBOL, TOP),
    NAME("attributes", ATTRIBUTES, TOP),
    NAME("traceparent", TRACEPARENT, TOP),
    NAME("extra", EXTRA, TOP),
    NAME("trade", TRADE, TOP),
    NAME("quote", QUOTE, TOP),
    NAME("orderbook", ORDERBOOK, TOP),
    NAME("price", PRICE, FLAT | NESTED | LEVEL),
    NAME("size", SIZE, FLAT | NESTED | LEVEL),
    NAME("orders", ORDERS, LEVEL),
    NAME("bidPrice", BID_PRICE, FLAT | NESTED),
    NAME("bid_price", BID_PRICE, FLAT | NESTED),
    NAME("bidSize", BID_SIZE, FLAT | NESTED),
    NAME("bid_size", BID_SIZE, FLAT | NESTED),
    NAME("askPrice", ASK_PRICE, FLAT | NESTED),
    NAME("ask_price", ASK_PRICE, FLAT | NESTED),
    NAME("askSize", ASK_SIZE, FLAT | NESTED),
    NAME("ask_size", ASK_SIZE, FLAT | NESTED),
    NAME("open", OPEN, FLAT | NESTED),
    NAME("high", HIGH, FLAT | NESTED),
    NAME("low", LOW, FLAT | NESTED),
    NAME("close", CLOSE, FLAT | NESTED),
    NAME("volume", VOLUME, FLAT | NESTED),
    NAME("vwap", VWAP, FLAT | NESTED),
    NAME("length", LENGTH, FLAT | NESTED),
    NAME("lengthNs", LENGTH_NS, FLAT | NESTED),
    NAME("length_ns", LENGTH_NS, FLAT | NESTED),
    NAME("trades", TRADES, FLAT | NESTED),
    NAME("cancels", CANCELS, FLAT | NESTED),
    NAME("corrects", CORRECTS, FLAT | NESTED),
    NAME("priceScale", PRICE_SCALE, NESTED),
    NAME("price_scale", PRICE_SCALE, NESTED),
    NAME("sizeScale", SIZE_SCALE, NESTED),
    NAME("size_scale", SIZE_SCALE, NESTED),
    NAME("venue", VENUE, FLAT | NESTED),
    NAME("bidVenue", BID_VENUE, FLAT | NESTED),
    NAME("bid_venue", BID_VENUE, FLAT | NESTED),
    NAME("askVenue", ASK_VENUE, FLAT | NESTED),
    NAME("ask_venue", ASK_VENUE, FLAT | NESTED),
    NAME("conditions", CONDITIONS, FLAT | NESTED),
    NAME("sequence", SEQUENCE, FLAT | NESTED),
    NAME("tradeId", TRADE_ID, FLAT | NESTED),
    NAME("trade_id", TRADE_ID, FLAT | NESTED),
    NAME("aggressor", AGGRESSOR, FLAT | NESTED),
    NAME("currency", CURRENCY, FLAT | NESTED),
    NAME("venueTimestamp", VENUE_TIMESTAMP, FLAT),
    NAME("venueTimestampNs", VENUE_TIMESTAMP, NESTED),
    NAME("venue_timestamp_ns", VENUE_TIMESTAMP, FLAT | NESTED),
    NAME("bids", BIDS, FLAT | NESTED),
    NAME("asks", ASKS, FLAT | NESTED),
    NAME("isSnapshot", IS_SNAPSHOT, FLAT | NESTED),
    NAME("is_snapshot", IS_SNAPSHOT, FLAT | NESTED),
    NAME("schema", SCHEMA, FLAT | NESTED),
    NAME("body", BODY, FLAT | NESTED),
    NAME("bodyBase64", BODY_BASE64, FLAT),
    NAME("custom", CUSTOM, TOP),
    NAME("bar", BAR, TOP),
    NAME("enrichment", ENRICHMENT, TOP),
    NAME("extraIsWhole", EXTRA_IS_WHOLE, TOP),
    NAME("envelope", ENVELOPE, TOP),
    NAME("timestampAssigned", TIMESTAMP_ASSIGNED, TOP),
};
#define NAMES (sizeof names / sizeof names[0])

const uint8_t quick_kind[MEMBERS] = {
    [SOURCE] = TEXT,          [ID] = TEXT,
    [TIMESTAMP] = TIME,       [SYMBOL] = TEXT,
    [TRACEPARENT] = TEXT,     [PRICE] = DECIMAL,
    [SIZE] = DECIMAL,         [ORDERS] = WHOLE,
    [BID_PRICE] = DECIMAL,    [BID_SIZE] = DECIMAL,
    [ASK_PRICE] = DECIMAL,    [ASK_SIZE] = DECIMAL,
    [PRICE_SCALE] = WHOLE,    [SIZE_SCALE] = WHOLE,
    [VENUE] = TEXT,           [BID_VENUE] = TEXT,
    [ASK_VENUE] = TEXT,       [CONDITIONS] = TEXT,
    [SEQUENCE] = WHOLE,       [TRADE_ID] = TEXT,
    [AGGRESSOR] = SIDE,       [CURRENCY] = TEXT,
    [VENUE_TIMESTAMP] = TIME, [BIDS] = LEVELS,
    [ASKS] = LEVELS,          [IS_SNAPSHOT] = SWITCH,
    [SCHEMA] = TEXT,          [BODY] = TEXT,
    [CANCELS] = TEXT,         [CORRECTS] = TEXT,
    [OPEN] = DECIMAL,         [HIGH] = DECIMAL,
    [LOW] = DECIMAL,          [CLOSE] = DECIMAL,
    [VOLUME] = DECIMAL,       [VWAP] = DECIMAL,
    [LENGTH] = TEXT,          [LENGTH_NS] = WHOLE,
    [TRADES] = WHOLE,
};

const uint16_t quick_text_bytes_max[MEMBERS] = {
    [SOURCE] = ROOM(sluice_v1_Event, source),
    [ID] = sizeof((sluice_v1_Event *)0)->id.bytes,
    [SYMBOL] = ROOM(sluice_v1_Event, symbol),
    [TRACEPARENT] = 55,
    [VENUE] = ROOM(sluice_v1_Trade, venue),
    [BID_VENUE] = ROOM(sluice_v1_Quote, bid_venue),
    [ASK_VENUE] = ROOM(sluice_v1_Quote, ask_venue),
    [CONDITIONS] = ROOM(sluice_v1_Trade, conditions),
    [TRADE_ID] = ROOM(sluice_v1_Trade, trade_id),
    [CANCELS] = ROOM(sluice_v1_Trade, cancels),
    [CORRECTS] = ROOM(sluice_v1_Trade, corrects),
    [LENGTH] = FORM_LENGTH_BYTES_MAX,
    [CURRENCY] = ROOM(sluice_v1_Trade, currency),
    [SCHEMA] = ROOM(sluice_v1_Custom, schema),
    [BODY] = sizeof((sluice_v1_Custom *)0)->body.bytes,
};
_Static_assert(ROOM(sluice_v1_Trade, conditions) == ROOM(sluice_v1_Quote, conditions) &&
                   ROOM(sluice_v1_Trade, venue) == ROOM(sluice_v1_OrderBook, venue),
               "a member has one length");

static bool slots_fill(struct quick_names *n)
{
    memset(n->slot, 0, sizeof n->slot);
    for (unsigned i = 1; n->name[i].text != NULL; i++) {
        uint8_t *slot = &n->slot[quick_name_slot(n, n->name[i].head, n->name[i].bytes)];

        if (*slot != 0)
            return false;
        *slot = (uint8_t)i;
    }
    return true;
}

void quick_names_init(struct quick_names *n)
{
    struct quick_name *at;

    _Static_assert(NAMES + ALL_MEMBERS - INGESTION_ID + 2 <= NAMES_MAX, "the last one is empty");
    *n = (struct quick_names){ 0 };
    at = mempcpy(&n->name[1], names, sizeof names);
    for (unsigned m = INGESTION_ID; m < ALL_MEMBERS; m++) {
        const char *text = json_event_added(m - INGESTION_ID);

        *at++ = (struct quick_name){ 0, text, (uint8_t)strlen(text), (uint8_t)m, FLAT };
    }
    assert(json_event_added(ALL_MEMBERS - INGESTION_ID) == NULL);
    while (--at > n->name)
        at->head = quick_name_head(at->text, at->bytes, at->text + at->bytes);
    /* Any odd number may do: the constant's multiples are tried until one does. */
    do
        n->multiplier += UINT64_C(0x9e3779b97f4a7c15) * 2;
    while (!slots_fill(n));
}
