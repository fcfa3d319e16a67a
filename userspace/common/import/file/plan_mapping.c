/*
 * plan_mapping.c - writes a plan as a mapping (docs/reference/mappings.md).
 */
#include <string.h>

#include "base/text.h"
#include "import/csv/csv_header.h"
#include "import/event_form_private.h"
#include "import/file/column_names.h"
#include "import/file/plan.h"

static bool has_usable_name(const struct plan *p, const struct survey_column *c)
{
    return !p->survey.is_by_place && c->name[0] != '\0' && utf8_valid(c->name, strlen(c->name));
}

/* A JSON text is one of YAML, too. */
static void path_print(FILE *out, const struct plan *p, const struct survey_column *c)
{
    static const char plain[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_0123456789";
    char path[SURVEY_NAME_BYTES + 8];
    const char quote = strchr(c->name, '\'') != NULL ? '"' : '\'';

    if (!has_usable_name(p, c))
        snprintf(path, sizeof path, "[%u]", (unsigned)(c - p->survey.column));
    else if (c->name[0] > '9' && c->name[strspn(c->name, plain)] == '\0')
        snprintf(path, sizeof path, "%s", c->name);
    else
        snprintf(path, sizeof path, "[%c%s%c]", quote, c->name, quote);
    utf8_make_plain(path);
    text_json_print(out, path);
}

static void key_print(FILE *out, const char *before, const char *text, const char *after)
{
    if (text == NULL)
        return;
    fputs(before, out);
    text_json_print(out, text);
    fputs(after, out);
}

static void clock_print(FILE *out, const struct plan *p, const struct survey_column *time)
{
    const struct table_options *o = &p->options;

    if (time != NULL && ((time->first_kinds & SURVEY_EPOCH) != 0 || o->has_time_unit))
        fprintf(out, ", unit: %s",
                time->has_other_unit && !o->has_time_unit ? "auto" : form_time_unit_name(p->unit));
    key_print(out, ", zone: ", o->time_zone, "");
    if (o->date_order != DATE_ORDER_UNSAID)
        fprintf(out, ", date_order: %s",
                o->date_order == DATE_ORDER_SERIAL       ? "serial"
                : o->date_order == DATE_ORDER_DAY_FIRST  ? "dmy"
                : o->date_order == DATE_ORDER_YEAR_FIRST ? "ymd"
                                                         : "mdy");
}

static void time_print(FILE *out, const struct plan *p)
{
    const struct survey_column *time = plan_column(p, "timestamp"), *day = plan_column(p, "day");
    const struct survey_column *from = time != NULL ? time : day;

    if (from == NULL) {
        fputs("  timestamp: { value: arrival }\n", out);
        return;
    }
    fputs("  timestamp: { from: ", out);
    path_print(out, p, from);
    if (time != NULL && day != NULL) {
        fputs(", date: ", out);
        path_print(out, p, day);
    } else if (p->options.date != NULL) {
        fputs(", date: $file.date", out); /* which --date gives */
    }
    clock_print(out, p, time);
    fputs(" }\n", out);
}

/* The symbol with the columns of --add-to-symbol. */
static void joined_symbol_print(FILE *out, const struct plan *p)
{
    const struct survey_column *symbol = plan_column(p, "symbol");

    fputs("  symbol: { join: [", out);
    if (symbol != NULL)
        path_print(out, p, symbol);
    else
        fputs("$file.symbol", out); /* which --symbol gives */
    for (unsigned i = 0; i < p->options.symbol_parts; i++) {
        const int place = survey_find(&p->survey, p->options.symbol_part[i]);

        if (place < 0)
            continue;
        fputs(", ", out);
        path_print(out, p, &p->survey.column[place]);
    }
    key_print(out, "], separator: ", TABLE_SYMBOL_SEPARATOR, ", empty: skip }\n");
}

static void side_print(FILE *out, const char *name)
{
    const bool is_maker = csv_name_is(name, "maker_side");
    static const char *const words[] = { "buy Buy BUY b B bid Bid BID buyer ",
                                         "sell Sell SELL s S a A ask Ask ASK seller ",
                                         "false False FALSE 0 ", "true True TRUE 1 " };
    const bool is_flag = !is_maker && !csv_name_is(name, "aggressor");

    fputs(", values: { N: \"\"", out);
    for (unsigned side = 0; side < 2; side++) {
        for (const char *at = words[2 * is_flag + side]; *at != '\0'; at = strchr(at, ' ') + 1)
            fprintf(out, ", \"%.*s\": %s", (int)strcspn(at, " "), at,
                    side != is_maker ? "sell" : "buy");
    }
    fputs(" }", out);
}

/* Objects of one file may have different names for a field, such as size and qty. */
static void paths_print(FILE *out, const struct plan *p, unsigned column, const char *field)
{
    bool is_list = false;

    for (unsigned i = 0; i < p->survey.columns; i++) {
        if (p->field[i] != p->attribute[i] ||
            column_name_rank(p->survey.column[i].name, field) != COLUMN_RANK_SYNONYM)
            continue;
        if (!is_list) {
            fputc('[', out);
            path_print(out, p, &p->survey.column[column]);
        }
        fputs(", ", out);
        path_print(out, p, &p->survey.column[i]);
        is_list = true;
    }
    if (is_list)
        fputc(']', out);
    else
        path_print(out, p, &p->survey.column[column]);
}

static void field_print(FILE *out, const struct plan *p, unsigned i, const char *name, bool is_json)
{
    const struct survey_column *c = &p->survey.column[i];
    const char *field = csv_name_field(name);

    if (field == NULL || strcmp(field, "day") == 0 || strcmp(field, "timestamp_ns") == 0 ||
        (strcmp(field, "symbol") == 0 && p->options.symbol_parts > 0))
        return;
    const struct form_field *own = csv_name_find(field);
    const bool is_time = own != NULL && own->kind == FORM_FIXED64;
    const bool is_size = plan_is_size(field);
    const bool is_amount = plan_is_amount(field);

    if (field == name && strchr(field, '.') != NULL)
        key_print(out, "  ", field, ": { from: ");
    else
        fprintf(out, "  %.*s: { from: ", (int)(strlen(field) - (is_time ? strlen("_ns") : 0)),
                field);
    if (is_json && is_size)
        paths_print(out, p, i, field);
    else
        path_print(out, p, c);
    if (p->options.turnover_column > 0 && strcmp(field, "volume") == 0) {
        fputs(", worth: ", out);
        path_print(out, p, &p->survey.column[p->options.turnover_column - 1]);
    }
    if (is_time)
        clock_print(out, p, c);
    if (strcmp(field, "aggressor") == 0)
        side_print(out, name);
    if (is_amount && !is_size && p->options.price_decimals > 0)
        fprintf(out, ", %s: 1e-%d", p->scales_all ? "unit" : "whole_unit",
                p->options.price_decimals);
    if (is_amount && p->round.on)
        fprintf(out, ", round: %u", p->round.decimals);
    if (strcmp(field, "volume") == 0)
        fprintf(out, ", none: [\"-1\", \"-1.0\", \"-\", \"NaN\", \"NULL\", \"null\"]%s",
                p->options.volume_column > 0 ? ", in_id: false" : "");
    /* An empty size among filled ones is unknown, but many bars have no volume. */
    fputs(is_size && (c->values == 0 || strcmp(field, "volume") == 0) ? ", default: 0 }\n" : " }\n",
          out);
}

/* Returns the column that the reader of tables checks for rows that are no trades, or NULL. */
static const struct survey_column *action_find(const struct plan *p)
{
    for (unsigned i = 0; i < p->survey.columns; i++) {
        bool is_checked = csv_name_is(p->survey.column[i].name, "action") &&
                          strcmp(p->field[i], PLAN_LEFT_OUT) == 0;

        for (unsigned m = 0; m < p->options.maps; m++)
            is_checked &= p->options.map[m].field != p->field[i] || !p->options.map[m].column;
        if (is_checked)
            return &p->survey.column[i];
    }
    return NULL;
}

/* Ends the cases. A record that no case takes is refused. */
static void action_print(FILE *out, const struct plan *p)
{
    const struct survey_column *action = action_find(p), *type = plan_column(p, "type");

    if (action == NULL ||
        (type == NULL && (p->options.type == NULL || strcasecmp(p->options.type, "trade") != 0))) {
        fputs("  - {}\n", out);
        return;
    }
    fputs("  # These actions happen to orders and are no trades, so such rows are refused.\n  - "
          "when: { ",
          out);
    path_print(out, p, action);
    fputs(": { not: [A, C, M, R, F] } }\n", out);
    if (type == NULL)
        return;
    fputs("  - when: { ", out);
    path_print(out, p, type);
    fputs(": { not: { like: trade } } }\n", out);
}

/* Prints a case for rows that have 0, or -1 in the prices of a quote, in all these fields. */
static void placeholder_print(FILE *out, const struct plan *p, const char *const *fields,
                              const char *then)
{
    const char *before = "  - when: { ";

    for (; *fields != NULL; fields++) {
        const struct survey_column *c = plan_column(p, *fields);
        const bool is_size = plan_is_size(*fields);

        if (c == NULL && strcmp(*fields, "volume") == 0 && p->options.volume_column > 0)
            c = &p->survey.column[p->options.volume_column - 1];
        if (c == NULL)
            continue;
        fputs(before, out);
        path_print(out, p, c);
        fputs(is_size || strcmp(*fields, "cancels") == 0 || strcmp(*fields, "corrects") == 0
                  ? ": [0, \"\"]"
              : strchr(*fields, '_') != NULL ? ": [-1, -1.0, -1.00]"
                                             : ": 0",
              out);
        before = ", ";
    }
    fprintf(out, " }\n    %s\n", then);
}

#define FIELDS(...) ((const char *const[]){ __VA_ARGS__, NULL })

/* As placeholders_take() in read_csv.c. */
static void placeholders_print(FILE *out, const struct plan *p)
{
    static const char skip[] = "skip: a row without prices";

    if (plan_column(p, "type") != NULL)
        return;
    if (plan_column(p, "open") != NULL) {
        placeholder_print(out, p, FIELDS("open", "high", "low", "volume"), skip);
    } else if (plan_column(p, "price") != NULL) {
        placeholder_print(out, p, FIELDS("price", "size", "cancels", "corrects"), skip);
    } else if (plan_column(p, "bid_price") && plan_column(p, "bid_size") &&
               plan_column(p, "ask_price") && plan_column(p, "ask_size")) {
        placeholder_print(out, p, FIELDS("bid_price", "bid_size", "ask_price", "ask_size"), skip);
        placeholder_print(out, p, FIELDS("bid_price", "bid_size"),
                          "fields: { bid_price: { value: 0 } }");
        placeholder_print(out, p, FIELDS("ask_price", "ask_size"),
                          "fields: { ask_price: { value: 0 } }");
    }
}

/* As sign_take() in read_csv.c. A negative size that fits no case is refused. */
static void signs_print(FILE *out, const struct plan *p)
{
    static const char *const spellings[][2] = { { "-*", "-{size}" },
                                                { "\u2212*", "\u2212{size}" },
                                                { "(*)", "({size})" } };
    static const char *const sales[] = { TABLE_SALE_WORDS };
    const struct survey_column *size = plan_column(p, "size"), *side = plan_column(p, "aggressor");

    for (size_t i = 0; size != NULL && i < sizeof spellings / sizeof *spellings; i++) {
        fputs("  - when: { ", out);
        if (side != NULL) {
            path_print(out, p, side);
            for (size_t k = 0; k < sizeof sales / sizeof *sales; k++)
                key_print(out, k == 0 ? ": { like: [" : ", ", sales[k], "");
            fputs("] }, ", out);
        }
        path_print(out, p, size);
        key_print(out, ": { like: ", spellings[i][0], " } }\n    fields: { size: { from: ");
        path_print(out, p, size);
        key_print(out, ", extract: ", spellings[i][1], "");
        if (p->round.on)
            fprintf(out, ", round: %u", p->round.decimals);
        fputs(side == NULL ? " }, aggressor: { value: sell } }\n" : " } }\n", out);
    }
}

static void only_print(FILE *out, const struct plan *p, const struct table_only *only)
{
    const int place = survey_find(&p->survey, only->column);
    char value[SURVEY_NAME_BYTES];

    if (place < 0)
        return;
    fputs("  - when: { ", out);
    path_print(out, p, &p->survey.column[place]);
    for (const char *at = only->values; at != NULL;
         at = strchr(at, ',') ? strchr(at, ',') + 1 : NULL) {
        snprintf(value, sizeof value, "%.*s", (int)strcspn(at + strspn(at, " "), ","),
                 at + strspn(at, " "));
        key_print(out, at == only->values ? ": { not: { like: [" : ", ", value, "");
    }
    fputs("] } } }\n    skip: a row that --only leaves out\n", out);
}

/* Prints the cases for what the plan's options do beside its mapping. */
static void options_print(FILE *out, const struct plan *p)
{
    const struct table_options *o = &p->options;
    const struct survey_column *symbol = plan_column(p, "symbol");
    bool has_parts = o->keeps_id_points;

    for (unsigned i = 0; i < TABLE_PARTS; i++)
        has_parts |= o->part_column[i] > 0;
    if (has_parts || o->bar_time == TABLE_BAR_END) {
        const struct survey_column *time = plan_column(p, "timestamp") ?: plan_column(p, "day");

        fputs("  - when: { ", out);
        path_print(out, p, time ?: p->survey.column);
        fprintf(
            out, ": { exists: true } }\n    refuse: %s\n",
            has_parts
                ? "no mapping reads this file as a direct send does, so send it without one"
                : "the bars are stamped at their end, so delete this case and give --bar-time end");
    }
    for (unsigned i = 0; i < o->onlys; i++)
        only_print(out, p, &o->only[i]);
    if (p->survey.has_subtotals && symbol != NULL) {
        fputs("  - when: { ", out);
        path_print(out, p, symbol);
        fputs(": { like: \"* Total\" } }\n    skip: a subtotal\n", out);
    }
}

void plan_mapping_print(const struct plan *p, const struct layout *l, const char *source,
                        bool is_saved, FILE *out)
{
    const struct table_options *o = &p->options;
    const char separator[] = { l->separator, '\0' };

    if (l->kind == LAYOUT_TABLE) {
        fputs("input: csv\n", out);
        key_print(out, "separator: ", l->separator == '\t' ? "tab" : separator, "\n");
    }
    for (unsigned i = 0; l->kind == LAYOUT_TABLE && o->columns != NULL && i < p->survey.columns;
         i++)
        key_print(out, i == 0 ? "columns: [" : ", ", p->survey.column[i].name,
                  i + 1 == p->survey.columns ? "]\n" : "");
    if (plan_column(p, "id") == NULL && o->row_ids)
        fputs(l->kind == LAYOUT_TABLE ? "ids: rows\n" : "ids: content\n", out);
    fputs("fields:\n", out);
    if (plan_column(p, "type") == NULL)
        key_print(out, "  type: { value: ", o->type, " }\n");
    if (plan_column(p, "source") == NULL)
        key_print(out, "  source: { value: ", source, " }\n");
    if (o->symbol_parts > 0)
        joined_symbol_print(out, p);
    else if (plan_column(p, "symbol") == NULL)
        key_print(out, "  symbol: { value: ", o->symbol, " }\n");
    if (plan_column(p, "length_ns") == NULL)
        key_print(out, "  length: { value: ", o->bar_length, " }\n");
    time_print(out, p);
    for (unsigned i = 0; i < p->survey.columns; i++)
        field_print(out, p, i, p->field[i], l->kind == LAYOUT_JSON);
    if (o->volume_column > 0)
        field_print(out, p, o->volume_column - 1, "volume", l->kind == LAYOUT_JSON);
    if (o->signed_sizes && plan_column(p, "size") != NULL && plan_column(p, "aggressor") == NULL)
        fputs("  aggressor: { value: buy }\n", out);
    fputs("cases:\n", out);
    if (is_saved)
        options_print(out, p);
    placeholders_print(out, p);
    if (o->signed_sizes)
        signs_print(out, p);
    action_print(out, p);
    fputs("rest: drop\n", out);
}

void plan_ignore_print(const struct plan *p, const struct table_options *given, FILE *out)
{
    bool is_first = true;

    SURVEY_EACH (c, &p->survey) {
        if (!has_usable_name(p, c) || !plan_is_other_clock(p, given, c))
            continue;
        fputs(is_first ? "ignore: [" : ", ", out);
        path_print(out, p, c);
        is_first = false;
    }
    fputs(is_first ? "" : "]\n", out);
}
