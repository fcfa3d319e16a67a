/*
 * fuzz_columns.c - any bytes as a stored event, in a row of all columns: its texts are UTF-8, its
 * numbers are those that its JSON has unless `raw` says otherwise, and both writers take the batch.
 */
#include <assert.h>
#include <errno.h>

#include "base/decimal.h"
#include "base/utf8.h"
#include "event/event_view.h"
#include "table/arrow/arrow.h"
#include "table/columns/event_batch.h"
#include "table/parquet/parquet.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

#define ROWS 3u

/* Reads all bytes, so that a sanitizer sees them. */
static int add_up(void *sum, const void *data, size_t bytes)
{
    for (size_t i = 0; i < bytes; i++)
        *(uint8_t *)sum ^= ((const uint8_t *)data)[i];
    return 0;
}

static void check_texts(const struct column_vector *v)
{
    const uint32_t *offset = v->values;

    for (uint32_t i = 0; v->column->type == COLUMN_TEXT && i < v->length; i++)
        assert(utf8_valid(v->text + offset[i], offset[i + 1] - offset[i]));
    for (unsigned k = 0; k < v->column->children; k++)
        check_texts(&v->child[k]);
}

static void check_decimal(const struct column_batch *b, struct event_view *view,
                          enum event_column column, const char *member)
{
    const struct column_vector *v = &b->vector[column - 1];
    struct event_number n;
    __int128 exact, error;

    if (!event_number(view, (unsigned)event_member_find(member, strlen(member)), &n)) {
        assert(!column_is_valid(v, 0));
        return;
    }
    exact = (__int128)n.digits * decimal_power(DECIMAL_SCALE_MAX - (unsigned)n.scale);
    error = ((const __int128 *)v->values)[0] * 1000000000 - (n.negative ? -exact : exact);
    assert(column_is_valid(v, 0) && error >= -500000000 && error <= 500000000);
    assert(error == 0 || column_is_valid(&b->vector[EVENT_COLUMN_RAW - 1], 0));
}

static void check(struct column_batch *b, const uint8_t *data, size_t bytes)
{
    static struct event_view view;

    assert(column_batch_end(b) == 0 && event_view_init(&view, data, bytes, NULL, 0, NULL) == 0);
    for (unsigned i = 0; i < b->schema.columns; i++)
        check_texts(&b->vector[i]);
    check_decimal(b, &view, EVENT_COLUMN_PRICE, "price");
    check_decimal(b, &view, EVENT_COLUMN_SIZE, "size");
    check_decimal(b, &view, EVENT_COLUMN_BID_PRICE, "bidPrice");
    check_decimal(b, &view, EVENT_COLUMN_ASK_SIZE, "askSize");
    check_decimal(b, &view, EVENT_COLUMN_LOW, "low");
    check_decimal(b, &view, EVENT_COLUMN_VWAP, "vwap");
}

static void write_batch(struct column_batch *b)
{
    uint8_t sum = 0;
    const struct column_sink sink = { add_up, &sum };
    struct parquet *p;

    if (b->schema.nanoseconds) {
        assert(arrow_write(sink, b) == 0);
        return;
    }
    assert(parquet_open(&p, &b->schema, sink) == 0);
    assert(parquet_write(p, b) == 0 && parquet_finish(p) == 0 && parquet_summary(p)->rows == ROWS);
    parquet_close(p);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    const struct event_out event = { .event = data, .event_bytes = (uint32_t)bytes };
    struct column_schema schema;
    struct event_batch *b;
    int e = 0;

    if (bytes == 0)
        return 0;
    event_columns_of_table(&schema, (struct table_shape){ COLUMN_DECIMALS, true });
    schema.nanoseconds = bytes % 2 == 1;
    assert(event_batch_open(&b, &schema, bytes % 4 < 2) == 0);
    for (unsigned i = 0; e >= 0 && i < ROWS; i++)
        e = event_batch_add(b, &event, i == 1 ? &event : NULL, NULL);
    assert(e >= 0 || e == -EBADMSG);
    if (e >= 0) {
        check(event_batch_rows(b), data, bytes);
        write_batch(event_batch_rows(b));
    }
    event_batch_close(b);
    return 0;
}
