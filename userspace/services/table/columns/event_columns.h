/*
 * event_columns.h - the columns of an event. Their names, types and field ids
 * never change, and new ones get new ids.
 *
 * Thread:  any; nothing is allocated.
 */
#ifndef SLUICE_TABLE_COLUMNS_EVENT_COLUMNS_H
#define SLUICE_TABLE_COLUMNS_EVENT_COLUMNS_H

#include "table/columns/column.h"

/* These are the field ids, and the order of the columns. */
enum event_column {
    EVENT_COLUMN_TIME = 1,
    EVENT_COLUMN_TIME_NS,
    EVENT_COLUMN_TYPE,
    EVENT_COLUMN_SYMBOL,
    EVENT_COLUMN_SOURCE,
    EVENT_COLUMN_ID,
    EVENT_COLUMN_PRICE,
    EVENT_COLUMN_SIZE,
    EVENT_COLUMN_BID_PRICE,
    EVENT_COLUMN_BID_SIZE,
    EVENT_COLUMN_ASK_PRICE,
    EVENT_COLUMN_ASK_SIZE,
    EVENT_COLUMN_BIDS,
    EVENT_COLUMN_ASKS,
    EVENT_COLUMN_IS_SNAPSHOT,
    EVENT_COLUMN_OPEN,
    EVENT_COLUMN_HIGH,
    EVENT_COLUMN_LOW,
    EVENT_COLUMN_CLOSE,
    EVENT_COLUMN_VOLUME,
    EVENT_COLUMN_VWAP,
    EVENT_COLUMN_TRADES,
    EVENT_COLUMN_LENGTH_NS,
    EVENT_COLUMN_CURRENCY,
    EVENT_COLUMN_VENUE,
    EVENT_COLUMN_BID_VENUE,
    EVENT_COLUMN_ASK_VENUE,
    EVENT_COLUMN_CONDITIONS,
    EVENT_COLUMN_AGGRESSOR,
    EVENT_COLUMN_TRADE_ID,
    EVENT_COLUMN_CANCELS,
    EVENT_COLUMN_CORRECTS,
    EVENT_COLUMN_SEQUENCE,
    EVENT_COLUMN_VENUE_TIMESTAMP,
    EVENT_COLUMN_VENUE_TIMESTAMP_NS,
    EVENT_COLUMN_SCHEMA,
    EVENT_COLUMN_BODY,
    EVENT_COLUMN_BODY_BASE64,
    EVENT_COLUMN_OTHER_TYPE,
    EVENT_COLUMN_ATTRIBUTES,
    EVENT_COLUMN_TRACEPARENT,
    EVENT_COLUMN_EXTRA,
    EVENT_COLUMN_EXTRA_IS_WHOLE,
    EVENT_COLUMN_ENVELOPE,
    EVENT_COLUMN_TIMESTAMP_ASSIGNED,
    EVENT_COLUMN_INGESTION_ID,
    EVENT_COLUMN_RECEIVE_TIME,
    EVENT_COLUMN_RECEIVE_TIME_NS,
    EVENT_COLUMN_RECORD_TIME,
    EVENT_COLUMN_SESSION,
    EVENT_COLUMN_NODE,
    EVENT_COLUMN_REGION,
    EVENT_COLUMN_ID_ASSIGNED,
    EVENT_COLUMN_RISK,
    EVENT_COLUMN_RAW,
    /* The table does not have these two: they are for a trade with its quote. */
    EVENT_COLUMN_QUOTE_TIME,
    EVENT_COLUMN_QUOTE_TIME_NS,
    EVENT_COLUMN_LOG_POSITION,
    EVENT_COLUMN_SCHEMA_ERROR, /* only beside the columns of a schema */
    EVENT_COLUMNS_END,
};

/* The fields in `bids`, `asks` and `attributes` have the ids from 201 to this. */
#define EVENT_COLUMN_ID_MAX 210

const struct column *event_column(enum event_column id);

/* What the columns of one table differ in from those of another. It is set when a table is made. */
struct table_shape {
    unsigned decimals;
    bool has_log_position;
};

/* The shape of the tables that release 0.3 has made. */
#define TABLE_SHAPE_FIRST ((struct table_shape){ COLUMN_DECIMALS, false })

static inline bool table_shape_is_same(struct table_shape a, struct table_shape b)
{
    return a.decimals == b.decimals && a.has_log_position == b.has_log_position;
}

/* The columns that such a table has without any schema, with microseconds. */
void event_columns_of_table(struct column_schema *ret, struct table_shape shape);

#endif
