/*
 * event_columns.c - the one table of an event's columns.
 */
#include "table/columns/event_columns.h"

#include <assert.h>

#include "base/protobuf/event_details.h"
#include "config/settings/settings.h"

#define LEVEL(first)                                                                               \
    {                                                                                              \
        { .name = "price", .type = COLUMN_DECIMAL, .id = (first), .required = true },              \
            { .name = "size", .type = COLUMN_DECIMAL, .id = (first) + 1, .required = true },       \
        {                                                                                          \
            .name = "orders", .type = COLUMN_LONG, .id = (first) + 2                               \
        }                                                                                          \
    }

#define ELEMENT(number, fields)                                                                    \
    {                                                                                              \
        .name = "element", .type = COLUMN_STRUCT, .id = (number), .required = true, .children = 3, \
        .child = (fields)                                                                          \
    }

static const struct column of_bid[] = LEVEL(202), of_ask[] = LEVEL(206);
static const struct column bid = ELEMENT(201, of_bid), ask = ELEMENT(205, of_ask);
static const struct column attribute[] = {
    { .name = "key", .type = COLUMN_TEXT, .id = 209, .required = true },
    { .name = "value", .type = COLUMN_TEXT, .id = EVENT_COLUMN_ID_MAX },
};

#define COLUMN(ID, text, TYPE, ...)                                                                \
    [EVENT_COLUMN_##                                                                               \
        ID] = { .name = text, .type = COLUMN_##TYPE, .id = EVENT_COLUMN_##ID, __VA_ARGS__ }

/* The kinds of event_details.h. Levels have rows of their own, for the ids within them. */
#define DETAIL(ID, name, json, KIND, ...) OF_##KIND(ID, name)
#define OF_TEXT(ID, name)                 COLUMN(ID, name, TEXT),
#define OF_SIDE                           OF_TEXT
#define OF_BODY                           OF_TEXT
#define OF_PRICE(ID, name)                COLUMN(ID, name, DECIMAL),
#define OF_SIZE                           OF_PRICE
#define OF_COUNT(ID, name)                COLUMN(ID, name, LONG),
#define OF_FLAG(ID, name)                 COLUMN(ID, name, BOOL),
#define OF_TIME(ID, name)                 COLUMN(ID, name, TIME), COLUMN(ID##_NS, name "_ns", LONG),
#define OF_LEVELS(ID, name)

static const struct column columns[EVENT_COLUMNS_END] = {
    COLUMN(TIME, "time", TIME),
    COLUMN(TIME_NS, "time_ns", LONG),
    COLUMN(TYPE, "type", TEXT),
    COLUMN(SYMBOL, "symbol", TEXT),
    COLUMN(SOURCE, "source", TEXT),
    COLUMN(ID, "id", TEXT),
    COLUMN(BIDS, "bids", LIST, .children = 1, .child = &bid),
    COLUMN(ASKS, "asks", LIST, .children = 1, .child = &ask),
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
    COLUMN(SCHEMA_ERROR, "schema_error", TEXT),
    EVENT_DETAILS(DETAIL)
};

static_assert(EVENT_COLUMNS_END + SETTINGS_TYPES - SETTINGS_CUSTOM_MIN <= COLUMNS_MAX,
              "a file can have them all, and a struct for each type");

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
            id != EVENT_COLUMN_SCHEMA_ERROR &&
            (id != EVENT_COLUMN_LOG_POSITION || shape.has_log_position))
            ret->column[ret->columns++] = &columns[id];
}
