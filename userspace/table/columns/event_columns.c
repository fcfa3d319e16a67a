/*
 * event_columns.c - the one table of an event's columns.
 */
#include "table/columns/event_columns.h"

#include <assert.h>

#define LEVEL(first)                                                                               \
    {                                                                                              \
        { .name = "price", .type = COLUMN_DECIMAL, .id = (first), .required = true },              \
            { .name = "size", .type = COLUMN_DECIMAL, .id = (first) + 1, .required = true },       \
        {                                                                                          \
            .name = "orders", .type = COLUMN_LONG, .id = (first) + 2                               \
        }                                                                                          \
    }

static const struct column bid[] = LEVEL(202), ask[] = LEVEL(206);
static const struct column attribute[] = {
    { .name = "key", .type = COLUMN_TEXT, .id = 209, .required = true },
    { .name = "value", .type = COLUMN_TEXT, .id = EVENT_COLUMN_ID_MAX },
};

#define COLUMN(ID, text, TYPE, ...)                                                                \
    [EVENT_COLUMN_##                                                                               \
        ID] = { .name = text, .type = COLUMN_##TYPE, .id = EVENT_COLUMN_##ID, __VA_ARGS__ }

static const struct column columns[EVENT_COLUMNS_END] = {
    COLUMN(TIME, "time", TIME),
    COLUMN(TIME_NS, "time_ns", LONG),
    COLUMN(TYPE, "type", TEXT),
    COLUMN(SYMBOL, "symbol", TEXT),
    COLUMN(SOURCE, "source", TEXT),
    COLUMN(ID, "id", TEXT),
    COLUMN(PRICE, "price", DECIMAL),
    COLUMN(SIZE, "size", DECIMAL),
    COLUMN(BID_PRICE, "bid_price", DECIMAL),
    COLUMN(BID_SIZE, "bid_size", DECIMAL),
    COLUMN(ASK_PRICE, "ask_price", DECIMAL),
    COLUMN(ASK_SIZE, "ask_size", DECIMAL),
    COLUMN(BIDS, "bids", LIST, .element_id = 201, .children = 3, .child = bid),
    COLUMN(ASKS, "asks", LIST, .element_id = 205, .children = 3, .child = ask),
    COLUMN(IS_SNAPSHOT, "is_snapshot", BOOL),
    COLUMN(OPEN, "open", DECIMAL),
    COLUMN(HIGH, "high", DECIMAL),
    COLUMN(LOW, "low", DECIMAL),
    COLUMN(CLOSE, "close", DECIMAL),
    COLUMN(VOLUME, "volume", DECIMAL),
    COLUMN(VWAP, "vwap", DECIMAL),
    COLUMN(TRADES, "trades", LONG),
    COLUMN(LENGTH_NS, "length_ns", LONG),
    COLUMN(CURRENCY, "currency", TEXT),
    COLUMN(VENUE, "venue", TEXT),
    COLUMN(BID_VENUE, "bid_venue", TEXT),
    COLUMN(ASK_VENUE, "ask_venue", TEXT),
    COLUMN(CONDITIONS, "conditions", TEXT),
    COLUMN(AGGRESSOR, "aggressor", TEXT),
    COLUMN(TRADE_ID, "trade_id", TEXT),
    COLUMN(CANCELS, "cancels", TEXT),
    COLUMN(CORRECTS, "corrects", TEXT),
    COLUMN(SEQUENCE, "sequence", LONG),
    COLUMN(VENUE_TIMESTAMP, "venue_timestamp", TIME),
    COLUMN(VENUE_TIMESTAMP_NS, "venue_timestamp_ns", LONG),
    COLUMN(SCHEMA, "schema", TEXT),
    COLUMN(BODY, "body", TEXT),
    COLUMN(BODY_BASE64, "body_base64", TEXT),
    COLUMN(OTHER_TYPE, "other_type", TEXT),
    COLUMN(ATTRIBUTES, "attributes", MAP, .children = 2, .child = attribute),
    COLUMN(TRACEPARENT, "traceparent", TEXT),
    COLUMN(EXTRA, "extra", TEXT),
    COLUMN(EXTRA_IS_WHOLE, "extra_is_whole", BOOL),
    COLUMN(ENVELOPE, "envelope", TEXT),
    COLUMN(TIMESTAMP_ASSIGNED, "timestamp_assigned", BOOL),
    COLUMN(INGESTION_ID, "ingestion_id", TEXT),
    COLUMN(RECEIVE_TIME, "receive_time", TIME),
    COLUMN(RECEIVE_TIME_NS, "receive_time_ns", LONG),
    COLUMN(RECORD_TIME, "record_time", TIME),
    COLUMN(SESSION, "session", TEXT),
    COLUMN(NODE, "node", INT),
    COLUMN(REGION, "region", INT),
    COLUMN(ID_ASSIGNED, "id_assigned", BOOL),
    COLUMN(RISK, "risk", INT),
    COLUMN(RAW, "raw", BINARY),
    COLUMN(QUOTE_TIME, "quote_time", TIME),
    COLUMN(QUOTE_TIME_NS, "quote_time_ns", LONG),
    COLUMN(LOG_POSITION, "log_position", LONG),
};

_Static_assert(EVENT_COLUMNS_END <= COLUMNS_MAX, "a schema can have them all");

const struct column *event_column(enum event_column id)
{
    assert(id >= EVENT_COLUMN_TIME && id < EVENT_COLUMNS_END);
    return &columns[id];
}

void event_columns_of_table(struct column_schema *ret, struct table_shape shape)
{
    *ret = (struct column_schema){ .decimals = shape.decimals };
    for (enum event_column id = EVENT_COLUMN_TIME; id < EVENT_COLUMNS_END; id++)
        if (id != EVENT_COLUMN_QUOTE_TIME && id != EVENT_COLUMN_QUOTE_TIME_NS &&
            (id != EVENT_COLUMN_LOG_POSITION || shape.has_log_position))
            ret->column[ret->columns++] = &columns[id];
}
