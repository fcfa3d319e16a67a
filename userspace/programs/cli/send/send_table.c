/*
 * send_table.c - the options of `sluice send --csv` for facts that are not in the table.
 */
#include "cli/send/send.h"

#include "cli/common/cli.h"

static int take(void *options, const char *name, const char *value)
{
    struct send_options *o = options;
    const char *wrong = table_option_set(&o->table, name, value);

    if (!o->table_option)
        o->table_option = name;
    return wrong ? cli_usage("--%s: \"%s\" %s", name, value ? value : "", wrong) : 0;
}

const struct flag send_table_flags[] = {
    { .help = "\n"
              "For tables, where the file does not say it:" },
    { "map", "COLUMN=FIELD", FLAG_CALL_ALL(take),
      "the column is this field (price, attributes.note, ...); COLUMN=- leaves\n"
      "it out; may be repeated" },
    { "columns", "A,B,...", FLAG_CALL_ALL(take),
      "the names of the columns, if there is no header, or of the values in\n"
      "JSON records that are lists" },
    { "other-columns", "skip|keep", FLAG_CALL_ALL(take),
      "skip columns that match no field, or keep them\n"
      "as attributes (the default; with --csv they are refused)" },
    { "type", "TYPE", FLAG_CALL_ALL(take),
      "the type of rows that have none. For a type with a schema, columns\n"
      "may be named as its fields (docs/send/own-messages.md)" },
    { "symbol", "SYMBOL", FLAG_CALL_ALL(take), "the symbol of rows that have none" },
    { "add-to-symbol", "A,B,...", FLAG_CALL_ALL(take, .in_full = true),
      "append these columns to the symbol, such as a series, or an expiry\n"
      "and a strike: ACME and EQ give ACME_EQ" },
    { "only", "COLUMN=VALUES", FLAG_CALL_ALL(take, .in_full = true),
      "send only the rows that have one of these values in the column, as in\n"
      "Status=Filled,Partial; may be repeated" },
    { "row-ids", NULL, FLAG_CALL_ALL(take),
      "make an id from the contents of a row that has none, so that it is\n"
      "recognised when the same table is sent again" },
    { "price-unit", "1e-9", FLAG_CALL_ALL(take),
      "the unit of whole prices; with --numbers scaled, of all prices" },
    { "decimal-comma", NULL, FLAG_CALL_ALL(take), "read 187,50 as 187.50" },
    { "thousands", "CHAR", FLAG_CALL_ALL(take),
      "the thousands separator: \",\" for 1,234, \".\" for 1.234 or \"'\" for 1'234" },
    { "signed-sizes", NULL, FLAG_CALL_ALL(take, .in_full = true),
      "read a trade with the size -5 as a sale of 5. Without a column of\n"
      "sides, the other trades are purchases" },
    { "bar-length", "LENGTH", FLAG_CALL_ALL(take),
      "of bars that have none: 1s, 5m, 1h, 1d, 1w, 1mo" },
    { "bar-time", "start|end", FLAG_CALL_ALL(take, .in_full = true),
      "whether the time in the file is a bar's start or its end" },
    { "time-zone", "ZONE", FLAG_CALL_ALL(take),
      "the zone of times without one: UTC, a name like Europe/London, or an\n"
      "offset like +03:00" },
    { "date", "YYYY-MM-DD", FLAG_CALL_ALL(take),
      "the date for times that have none: HH:MM:SS or HHMMSS, with optional\n"
      "decimals, or with --time-unit a count since midnight" },
    { "date-order", "dmy|mdy|ymd|serial", FLAG_CALL_ALL(take),
      "the order of day, month and year in 03/04/24; serial: dates are\n"
      "a spreadsheet's counts of days, such as 45293.5" },
    { "separator", "CHAR", FLAG_CALL_ALL(take),
      "\",\", \";\", \"|\" or tab; default: as in the header" },
    { "take-last-row", NULL, FLAG_CALL_ALL(take),
      "send a last row without a newline, even from a pipe, from a file that\n"
      "is being written, or if the row seems to be truncated" },
    { .name = NULL },
};

int send_table_check(struct send_options *o)
{
    /* This was an abbreviation of --types before there were options for tables. */
    if (o->from == SEND_FROM_GENERATOR && o->table.type &&
        generate_parse_mix(&o->generate, o->table.type) == 0)
        return 0;
    if (!o->table_option || o->from == SEND_FROM_CSV || o->recognises || o->format != NULL)
        return 0;
    return cli_usage("--%s is for --csv", o->table_option);
}
