/*
 * csv_advice.c - see csv_advice.h.
 */
#include "import/csv/csv_advice.h"

#include <assert.h>

#include "base/text.h"

/* Names that many tables have, and what they mean there: only said, never taken. */
static const struct {
    const char *name, *field;
} usual[] = {
    { "side", "aggressor" },
    { "amount", "size" },
    { "qty", "size" },
    { "quantity", "size" },
    { "volume", "size" },
    { "tradevolume", "size" },
    { "last", "price" },
    { "tradeprice", "price" },
    { "ticker", "symbol" },
    { "product", "symbol" },
    { "pair", "symbol" },
    { "exchange", "venue" },
    { "time", "timestamp" },
    { "date", "day" },
    { "datetime", "timestamp" },
    { "siptimestamp", "timestamp" },
    { "tsevent", "timestamp" },
    { "transacttime", "timestamp" },
    { "aggtradeid", "id" },
    { "tid", "id" },
    { "sequencenumber", "sequence" },
    { "salecondition", "conditions" },
};

bool csv_is_value(const char *text)
{
    struct text_decimal d;
    uint64_t n;

    return text_decimal_round(text, strlen(text), TEXT_EXACT, &d) == 0 ||
           text_time(text, strlen(text), &n) == 0;
}

int csv_advise_refused(struct csv_row *row, const bool *refused)
{
    char others[256] = "", maps[256] = "";
    size_t others_bytes = 0, maps_bytes = 0;
    unsigned first = 0;

    while (first + 1 < row->cells && !refused[first])
        first++;
    assert(refused[first]);
    for (unsigned i = first; i < row->cells; i++) {
        const char *name = cell_name(row, i);

        if (!refused[i])
            continue;
        if (i > first && others_bytes + strlen(name) + 8 < sizeof(others))
            others_bytes += (size_t)snprintf(others + others_bytes, sizeof(others) - others_bytes,
                                             "%s\"%s\"", others_bytes ? ", " : "; nor are ", name);
        for (size_t j = 0; j < sizeof(usual) / sizeof(usual[0]); j++)
            if (csv_name_is(usual[j].name, name) && maps_bytes + strlen(name) + 32 < sizeof(maps))
                maps_bytes +=
                    (size_t)snprintf(maps + maps_bytes, sizeof(maps) - maps_bytes,
                                     strchr(name, ' ') ? "%s --map \"%s=%s\"" : "%s --map %s=%s",
                                     maps_bytes ? "" : " (perhaps", name, usual[j].field);
    }
    return csv_row_fail(row,
                        ", column %u: \"%.60s\" is no field of an event%s. --map COLUMN=FIELD says "
                        "what a column is%s%s; --other-columns skip leaves the rest out, and "
                        "--other-columns keep makes attributes of it",
                        first + 1, cell_name(row, first), others, maps, maps_bytes ? ")" : "");
}

int csv_advise_json(struct csv_row *row)
{
    return csv_row_fail(row, ": this is JSON and no table; --json reads JSON lines");
}

int csv_advise_no_header(struct csv_row *row)
{
    const char *first = cell_name(row, 0);

    if (*first == '{' || *first == '[')
        return csv_advise_json(row);
    for (unsigned i = 0; i < row->cells; i++)
        if (csv_is_value(cell_name(row, i)))
            return csv_row_fail(
                row,
                ": no header, which names the columns: \"%.40s\" is a value. "
                "Write a line with their names above it, or give them with --columns",
                cell_name(row, i));
    return 0;
}

int csv_advise_needs(const struct csv_header *h, struct csv_row *row, const struct table_options *o,
                     int rc)
{
    const char *const needs[] = {
        h->has_day && !o->time_zone
            ? "a column of days also needs --time-zone: the place of its clocks"
            : NULL,
        !h->has_type && !o->type ? "no column \"type\"; --type trade says what all rows are" : NULL
    };

    for (size_t i = 0; i < sizeof needs / sizeof *needs; i++) {
        const size_t used = rc < 0 ? strlen(row->error) : 0;

        if (needs[i] != NULL && rc < 0)
            snprintf(row->error + used, row->error_bytes_max - used, "; and %s", needs[i]);
        else if (needs[i] != NULL)
            rc = csv_row_fail(row, ": %s", needs[i]);
    }
    return rc;
}
