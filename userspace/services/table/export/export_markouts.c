/*
 * export_markouts.c - see export_markouts.h.
 */
#include "table/export/export_markouts.h"

#include <errno.h>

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

/* The markouts of one offset, in some rows. */
struct putting {
    struct column_vector *vector;
    uint32_t row, rows;
    const struct markout *first;
    unsigned step;
};

static void put_times(struct putting p, uint64_t unit_ns)
{
    int64_t *to = (int64_t *)p.vector->values + p.row;

    for (uint32_t i = 0; i < p.rows; i++) {
        to[i] = MAX((int64_t)(p.first[i * p.step].time_ns / unit_ns), 0); /* they end in 2262 */
        if (to[i] == 0)
            column_set_null(p.vector, p.row + i);
    }
}

static void put_decimals(struct putting p, enum markout_value value, unsigned decimals,
                         bool *is_rounded)
{
    const struct column_divisor by = column_divisor_of(DECIMAL_SCALE_MAX - decimals);
    __int128 *to = (__int128 *)p.vector->values + p.row;
    bool is_mid_rounded;

    for (uint32_t i = 0; i < p.rows; i++) {
        __int128 number;

        to[i] = 0;
        if (markout_decimal(&p.first[i * p.step], value, &number))
            to[i] = column_divided(number, &by,
                                   value == MARKOUT_MID ? &is_mid_rounded : &is_rounded[i]);
        else
            column_set_null(p.vector, p.row + i);
    }
}

int export_markouts_put(struct column_batch *b, const struct rows_columns *chosen,
                        const struct markout *markouts, uint32_t n)
{
    bool is_rounded[EVENT_BATCH_VECTOR_ROWS] = { false };
    int rounded = 0;

    assert(n <= EVENT_BATCH_VECTOR_ROWS && n <= b->rows);
    for (unsigned i = 0; i < chosen->n; i++) {
        const struct markout_column c = chosen->markout[i];
        const struct putting p = { &b->vector[i], b->rows - n, n, markouts + c.offset,
                                   chosen->offsets };

        if (c.value == MARKOUT_NONE)
            continue;
        if (!column_make_room(p.vector, p.row, n))
            return -ENOMEM;
        if (c.value >= MARKOUT_TIME)
            put_times(p, c.value == MARKOUT_TIME && !b->schema.nanoseconds ? 1000 : 1);
        else
            put_decimals(p, c.value, b->schema.decimals, is_rounded);
        p.vector->length += n;
    }
    for (uint32_t i = 0; i < n; i++)
        rounded += is_rounded[i];
    return rounded;
}
