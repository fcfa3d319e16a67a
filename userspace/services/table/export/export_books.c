/*
 * export_books.c - see export_books.h.
 */
#include "table/export/export_books.h"

#include <ctype.h>
#include <errno.h>

#include "base/digits.h"
#include "event/event_view.h"
#include "event/rows_cell.h"
#include "net/watch_list.h"

#define CELL_BYTES (ROWS_CELL_BYTES + ROWS_ESCAPE_BYTES * sizeof(struct query_name))

const struct book_column_kind book_columns[BOOK_COLUMNS] = {
    { "time", "time", COLUMN_TIME, 30 },
    { "time_ns", NULL, COLUMN_LONG, 0 },
    { "symbol", "symbol", COLUMN_TEXT, 8 },
    { "source", "source", COLUMN_TEXT, 10 },
    { "venue", "venue", COLUMN_TEXT, 6 },
    { "level", "level", COLUMN_INT, 5 },
    { "bid_price", "bidPrice", COLUMN_DECIMAL, 12 },
    { "bid_size", "bidSize", COLUMN_DECIMAL, 12 },
    { "bid_orders", "bidOrders", COLUMN_LONG, 9 },
    { "ask_price", "askPrice", COLUMN_DECIMAL, 12 },
    { "ask_size", "askSize", COLUMN_DECIMAL, 12 },
    { "ask_orders", "askOrders", COLUMN_LONG, 9 },
    { "doubtful", "doubtful", COLUMN_BOOL, 0 },
};

static const char *text_of(const struct book_out *b, enum book_column c)
{
    return c == BOOK_COLUMN_SYMBOL ? b->symbol : c == BOOK_COLUMN_SOURCE ? b->source : b->venue;
}

static enum book_side side_of(enum book_column c)
{
    return c < BOOK_COLUMN_ASK_PRICE ? BOOK_BIDS : BOOK_ASKS;
}

static bool is_price(enum book_column c)
{
    return c == BOOK_COLUMN_BID_PRICE || c == BOOK_COLUMN_ASK_PRICE;
}

/* --- text ------------------------------------------------------------------------------------- */

/* A table for people has the escapes of JSON, so a text cannot control the terminal. */
static char *put_name(char *to, const struct rows *r, const char *text, bool is_aligned)
{
    if (text[0] == '\0' || !is_aligned)
        return text[0] == '\0' ? to : rows_put_text(to, r, text, strlen(text));
    const size_t bytes = text_json_put(to, text, strlen(text)) - 2;

    return (char *)memmove(to, to + 1, bytes) + bytes;
}

/* Writes nothing for a cell without a value. */
static char *put_cell(char *to, const struct rows *r, const struct book_out *b, enum book_column c,
                      uint32_t row, bool is_aligned)
{
    const struct level *l = row < b->levels[side_of(c)] ? &b->level[side_of(c)][row] : NULL;

    switch (book_columns[c].type) {
    case COLUMN_TIME:
        return rows_put_time(to, r, b->time_ns);
    case COLUMN_TEXT:
        return put_name(to, r, text_of(b, c), is_aligned);
    case COLUMN_INT:
        return digits_put_scaled(to, row + 1, 0);
    case COLUMN_BOOL:
        return stpcpy(to, b->is_doubtful ? "true" : "false");
    case COLUMN_DECIMAL:
        return l == NULL     ? to
               : is_price(c) ? digits_put_price(to, l->price)
                             : digits_put_scaled(to, l->size, l->size_scale);
    default:
        return l != NULL && l->orders > 0 ? digits_put_scaled(to, l->orders, 0) : to;
    }
}

static char *put_capitals(char *to, const char *name)
{
    while (*name != '\0')
        *to++ = (char)toupper((unsigned char)*name++);
    return to;
}

static char *put_row(char *to, const struct rows *r, const struct book_out *b, uint32_t row,
                     bool is_aligned)
{
    const bool is_json = rows_are_json(r);

    for (unsigned i = 0; i < r->columns.n; i++) {
        const enum book_column c = r->columns.at[i];

        if (is_json || i > 0)
            *to++ = is_aligned ? ' ' : i > 0 ? ',' : '{';
        char *const cell = to = is_json ? rows_put_key(to, &r->key[i]) : to;

        to = b != NULL ? put_cell(to, r, b, c, row, is_aligned)
                       : put_capitals(to, r->columns.name[i]);
        if (to == cell) /* programs skip an empty line */
            to = stpcpy(to, is_json ? "null" : is_aligned ? "-" : r->columns.n == 1 ? "\"\"" : "");
        while (is_aligned && i + 1 < r->columns.n && to < cell + book_columns[c].width)
            *to++ = ' ';
    }
    return stpcpy(to, is_json ? "}\n" : "\n");
}

int export_books_text(struct rows *r, const struct book_out *b, bool is_aligned)
{
    for (uint32_t row = 0; row < (b != NULL ? export_books_rows(b) : 1); row++) {
        char *to = buffer_room(r->out, BOOK_COLUMNS * CELL_BYTES);

        if (to == NULL)
            return -ENOMEM;
        r->out->bytes += (size_t)(put_row(rows_put_separator(to, r), r, b, row, is_aligned) - to);
    }
    return 0;
}

/* --- batches ---------------------------------------------------------------------------------- */

/* Puts n equal values of a column that all rows of a book share, or their levels' numbers. */
static void put_common(const struct column_batch *batch, struct column_vector *v,
                       enum book_column c, const struct book_out *b, uint32_t from, uint32_t n)
{
    const uint64_t time =
        c == BOOK_COLUMN_TIME && !batch->schema.nanoseconds ? b->time_ns / NS_PER_US : b->time_ns;
    const char *text = text_of(b, c);
    const size_t bytes = strlen(text);
    const uint32_t first = batch->rows;
    bool is_valid = false;

    for (uint32_t i = 0; c <= BOOK_COLUMN_TIME_NS && time <= INT64_MAX && i < n; i++)
        column_put_long(v, first + i, (int64_t)time);
    for (uint32_t i = 0; c == BOOK_COLUMN_LEVEL && i < n; i++)
        column_put_int(v, first + i, (int32_t)(from + i + 1));
    for (uint32_t i = 0; c == BOOK_COLUMN_DOUBTFUL && i < n; i++)
        column_put_bool(v, first + i, b->is_doubtful);
    for (uint32_t i = 0; book_columns[c].type == COLUMN_TEXT && bytes > 0 && i < n; i++) {
        if (is_valid)
            column_put_text(v, first + i, text, bytes);
        else
            is_valid = column_put_any_text(v, first + i, text, bytes);
    }
}

bool export_books_put(struct column_batch *batch, const struct rows_columns *chosen,
                      const struct column_divisor *of_prices, const struct book_out *b,
                      uint32_t from, uint32_t to)
{
    bool has_rounded = false;

    for (unsigned i = 0; i < chosen->n; i++) {
        const enum book_column c = chosen->at[i];
        struct column_vector *v = &batch->vector[i];

        if (c < BOOK_COLUMN_BID_PRICE || c > BOOK_COLUMN_ASK_ORDERS) {
            put_common(batch, v, c, b, from, to - from);
            continue;
        }
        for (uint32_t k = from, row = batch->rows; k < MIN(to, b->levels[side_of(c)]); k++, row++) {
            const struct level *l = &b->level[side_of(c)][k];

            if (is_price(c))
                column_put_decimal(v, row, column_divided(l->price, of_prices, &has_rounded));
            else if (book_columns[c].type == COLUMN_DECIMAL)
                column_put_decimal(
                    v, row,
                    column_scaled(l->size, l->size_scale, batch->schema.decimals, &has_rounded));
            else if (l->orders > 0)
                column_put_long(v, row, l->orders);
        }
    }
    batch->rows += to - from;
    return has_rounded;
}
