/*
 * times_table.c - reads a table of symbols and times with the reader of `sluice send`, so that
 * encodings, quotes and times mean the same for both.
 */
#include "query/market/times_table.h"

#include <errno.h>
#include <sys/param.h>

#include "base/text_fault.h"
#include "base/utf8.h"
#include "import/csv/csv_row.h"
#include "import/csv/csv_value.h"
#include "import/event_form_private.h"
#include "query/index/format/names.h"

#define ROW_HEAD_BYTES (sizeof(uint64_t) + 1)
#define NO_COLUMN      CSV_COLUMNS_MAX

struct reading {
    struct times_table to;
    struct csv_row row;
    struct local_time local;
    struct local_recent recent;
    struct names symbols;
    unsigned symbol_column, time_column, columns;
    uint32_t rows;
};

/* The cell's text without the blanks around it. */
static const char *cell_of(const struct reading *r, unsigned column, size_t *ret_bytes)
{
    const struct csv_cell *cell = &r->row.cell[column];
    const char *text = r->row.text + cell->at, *end = text + cell->bytes;

    text += strspn(text, " \t");
    while (end > text && (end[-1] == ' ' || end[-1] == '\t'))
        end--;
    *ret_bytes = (size_t)(end - text);
    return text;
}

/* Spreadsheets write such rows as separators alone. */
static bool is_empty_row(const struct reading *r)
{
    size_t bytes = 0;

    for (unsigned i = 0; bytes == 0 && i < r->row.cells; i++)
        (void)cell_of(r, i, &bytes);
    return bytes == 0;
}

/* Returns NO_COLUMN unless exactly one column has one of these names. */
static unsigned find_column(const struct reading *r, const char *const names[2])
{
    unsigned found = NO_COLUMN, times = 0;

    for (unsigned i = 0; i < r->row.cells; i++) {
        size_t bytes;
        const char *name = cell_of(r, i, &bytes);

        for (unsigned k = 0; k < 2; k++) {
            if (strlen(names[k]) == bytes && strncasecmp(names[k], name, bytes) == 0) {
                found = i;
                times++;
            }
        }
    }
    return times == 1 ? found : NO_COLUMN;
}

static int read_header(struct reading *r)
{
    for (const char *separator = ",;\t"; *separator != '\0'; separator++) {
        int e;

        r->row.separator = *separator;
        do
            e = csv_row_read(&r->row);
        while (e > 0 && is_empty_row(r));
        if (e < 0 && e != -EINVAL)
            return e;
        if (e == 0)
            break;
        r->symbol_column = find_column(r, (const char *[]){ "symbol", "ticker" });
        r->time_column = find_column(r, (const char *[]){ "time", "timestamp" });
        r->columns = r->row.columns = r->row.cells;
        if (e > 0 && r->symbol_column != NO_COLUMN && r->time_column != NO_COLUMN)
            return 0;
        r->row.columns = 0;
        csv_row_back(&r->row);
    }
    return text_refuse(r->row.error, TIMES_ERROR_BYTES,
                       "the first line has to name one column `symbol`, and one `time`");
}

/* A number has the unit that makes it a time of our days. */
static bool read_number(const char *text, size_t bytes, uint64_t *ret_ns)
{
    enum form_time_unit unit;
    struct text_decimal d;

    return strspn(text, "0123456789.") == bytes &&
           text_decimal_round(text, bytes, TEXT_EXACT, &d) == 0 &&
           form_time_unit_find(&d, FORM_2100_NS, &unit) &&
           form_time_ns(unit, d.digits, d.scale, ret_ns) == 0;
}

static int read_time(struct reading *r, uint64_t *ret_ns)
{
    size_t bytes;
    const char *text = cell_of(r, r->time_column, &bytes);
    const int found = read_number(text, bytes, ret_ns) || text_time(text, bytes, ret_ns) == 0
                          ? 1
                          : local_time_ns(&r->local, text, bytes, ret_ns);

    if (found < 0)
        return csv_row_fail(&r->row, ": clocks show that time twice, or never; add its offset");
    if (found == 0 || *ret_ns == 0 || *ret_ns > INT64_MAX)
        return csv_row_fail(
            &r->row, ": the time has to be like 2026-12-21T10:00:00.5Z, a number since 1970, "
                     "or like 2026-12-21 10:00:00 with the option time-zone");
    return 0;
}

static int add_symbol(struct reading *r, const char *symbol, size_t bytes)
{
    const uint32_t known = r->symbols.n;

    if (bytes == 0 || bytes > EVENT_SYMBOL_BYTES_MAX || memchr(symbol, '\0', bytes) != NULL ||
        !utf8_valid(symbol, bytes))
        return csv_row_fail(&r->row, ": a symbol has 1 to %u bytes of UTF-8",
                            EVENT_SYMBOL_BYTES_MAX);
    if (names_get(&r->symbols, 0, symbol, bytes) < 0)
        return -ENOMEM;
    if (r->symbols.n > WATCH_LIST_MAX)
        return csv_row_fail(&r->row, ": the table may have %u symbols", WATCH_LIST_MAX);
    return r->symbols.n > known ? watch_list_add(r->to.watch, symbol, bytes) : 0;
}

static int add_row(struct reading *r)
{
    sluice_v1_QueryRequest *request = r->to.request;
    uint64_t time_ns = 0;
    size_t bytes;

    if (r->row.cells != r->columns)
        return csv_row_fail(&r->row, ": %u cells, the header has %u", r->row.cells, r->columns);
    const char *symbol = cell_of(r, r->symbol_column, &bytes);

    bytes = csv_code_unwrap(&symbol, bytes);
    const int e = add_symbol(r, symbol, bytes) ?: read_time(r, &time_ns);

    if (e < 0)
        return e;
    if (r->rows == TIMES_ROWS_MAX || r->to.rows->bytes + ROW_HEAD_BYTES + bytes > TIMES_BYTES_MAX)
        return csv_row_fail(&r->row,
                            ": the table may have %u rows, and %u MiB of symbols and times; divide "
                            "it, or store it as a type of your own",
                            TIMES_ROWS_MAX, TIMES_BYTES_MAX >> 20);
    uint8_t *to = buffer_room(r->to.rows, ROW_HEAD_BYTES + bytes);

    if (to == NULL)
        return -ENOMEM;
    to = mempcpy(to, &time_ns, sizeof time_ns);
    *to = (uint8_t)bytes;
    buffer_end_at(r->to.rows, mempcpy(to + 1, symbol, bytes));
    request->from_ns = r->rows++ == 0 ? time_ns : MIN(request->from_ns, time_ns);
    request->to_ns = MAX(request->to_ns, time_ns + 1);
    return 0;
}

int times_table_read(struct times_table to, const struct input *in, const struct zone *zone,
                     char error[TIMES_ERROR_BYTES])
{
    struct reading r = { .to = to };
    int e;

    if (to.watch->n > 0 || to.request->from_ns != 0 || to.request->to_ns != 0)
        return text_refuse(error, TIMES_ERROR_BYTES,
                           "the table has the symbols and times, so the query takes no others");
    to.request->has_times = true;
    to.request->market = to.request->market ?: sluice_v1_QueryRequest_Market_WITH_QUOTE;
    r.local = (struct local_time){ .zone = (struct zone *)(uintptr_t)zone, .recent = &r.recent };
    error[0] = '\0';
    e = csv_row_init(&r.row, in, error, TIMES_ERROR_BYTES) ?: read_header(&r);
    while (e == 0 && (e = csv_row_read(&r.row)) > 0)
        e = is_empty_row(&r) ? 0 : add_row(&r);
    if (e < 0 && error[0] == '\0')
        (void)text_fail(error, TIMES_ERROR_BYTES, e, "%s", strerror(-e));
    csv_row_fini(&r.row);
    names_fini(&r.symbols);
    return e;
}

bool times_table_next(const struct buffer *rows, size_t *at, struct times_row *ret)
{
    const size_t left = rows->bytes - *at;

    if (left < ROW_HEAD_BYTES)
        return false;
    memcpy(&ret->time_ns, rows->data + *at, sizeof ret->time_ns);
    ret->bytes = rows->data[*at + sizeof ret->time_ns];
    ret->symbol = rows->data + *at + ROW_HEAD_BYTES;
    *at += ROW_HEAD_BYTES + ret->bytes;
    return ret->bytes <= MIN(left - ROW_HEAD_BYTES, EVENT_SYMBOL_BYTES_MAX) &&
           ret->time_ns <= INT64_MAX;
}
