/*
 * export_markouts.c - see export_markouts.h.
 */
#include "table/export/export_markouts.h"

#include "base/clock.h"
#include "table/columns/column_value.h"
#include "table/columns/event_batch.h"

#define ID_FIRST 300 /* above the ids of an event's columns, and below those of schemas */

static const struct {
    const char *name, *json;
    enum column_type type;
} values[] = {
    [MARKOUT_BID_PRICE] = { "bid_price", "bidPrice", COLUMN_DECIMAL },
    [MARKOUT_BID_SIZE] = { "bid_size", "bidSize", COLUMN_DECIMAL },
    [MARKOUT_ASK_PRICE] = { "ask_price", "askPrice", COLUMN_DECIMAL },
    [MARKOUT_ASK_SIZE] = { "ask_size", "askSize", COLUMN_DECIMAL },
    [MARKOUT_MID] = { "mid", "mid", COLUMN_DECIMAL },
    [MARKOUT_TIME] = { "quote_time", "quoteTime", COLUMN_TIME },
    [MARKOUT_TIME_NS] = { "quote_time_ns", NULL, COLUMN_LONG },
};

static_assert(ID_FIRST > EVENT_COLUMN_ID_MAX && ID_FIRST + ROWS_COLUMNS_MAX < SETTINGS_CUSTOM_MIN
                                                                                  << SCHEMA_ID_BITS,
              "each column of a file has its own id");

const char *export_markouts_name(enum markout_value value, bool is_text)
{
    return is_text ? values[value].json : values[value].name;
}

struct column export_markouts_column(const struct rows_columns *chosen, unsigned number)
{
    return (struct column){ .type = values[chosen->markout[number].value].type,
                            .id = ID_FIRST + (int32_t)number };
}

int export_markouts_put(struct column_batch *b, const struct rows_columns *chosen,
                        const struct markout *markouts, uint32_t n)
{
    const struct column_divisor by = column_divisor_of(DECIMAL_SCALE_MAX - b->schema.decimals);
    const uint32_t first = b->rows - n, step = chosen->offsets;
    bool is_rounded[EVENT_BATCH_VECTOR_ROWS] = { false }, is_mid_rounded = false;
    int rounded = 0;

    assert(n <= EVENT_BATCH_VECTOR_ROWS && n <= b->rows);
    for (unsigned column = 0; column < chosen->n; column++) {
        const struct markout_column c = chosen->markout[column];
        const uint64_t unit_ns = c.value == MARKOUT_TIME && !b->schema.nanoseconds ? NS_PER_US : 1;
        const struct markout *m = &markouts[c.offset];
        struct column_vector *v = &b->vector[column];

        for (uint32_t i = 0; c.value >= MARKOUT_TIME && i < n; i++) {
            const int64_t time = (int64_t)(m[i * step].time_ns / unit_ns); /* it ends in 2262 */

            if (time > 0)
                column_put_long(v, first + i, time);
        }
        for (uint32_t i = 0; c.value != MARKOUT_NONE && c.value < MARKOUT_TIME && i < n; i++) {
            bool *inexact = c.value == MARKOUT_MID ? &is_mid_rounded : &is_rounded[i];
            __int128 number;

            if (markout_decimal(&m[i * step], c.value, &number))
                column_put_decimal(v, first + i, column_divided(number, &by, inexact));
        }
    }
    for (uint32_t i = 0; i < n; i++)
        rounded += is_rounded[i];
    return rounded;
}
