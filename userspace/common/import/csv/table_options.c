/*
 * table_options.c - see table_options.h.
 */
#include "import/csv/table_options.h"

#include <assert.h>
#include <stdint.h>
#include <string.h>
#include <strings.h>

#include "base/text.h"
#include "import/event_form_private.h"

static const char *map_add(struct table_options *o, const char *text)
{
    const char *equals = strrchr(text, '=');

    if (!equals || equals[1] == '\0')
        return "is not COLUMN=FIELD";
    if (o->maps == TABLE_MAPS_MAX)
        return "is one too many";
    o->map[o->maps++] = (struct table_map){ text, (size_t)(equals - text), equals + 1, 0 };
    return NULL;
}

static const char *symbol_parts_add(struct table_options *o, const char *names)
{
    for (;; names++) {
        const size_t bytes = strcspn(names, ",");

        if (bytes == 0 || bytes >= TABLE_NAME_BYTES || o->symbol_parts == TABLE_SYMBOL_PARTS_MAX)
            return "is no list of up to 8 names of columns, with commas between them";
        *(char *)mempcpy(o->symbol_part[o->symbol_parts++], names, bytes) = '\0';
        names += bytes;
        if (*names == '\0')
            return NULL;
    }
}

static const char *only_add(struct table_options *o, const char *text)
{
    const size_t bytes = strcspn(text, "=");

    if (bytes == 0 || bytes >= TABLE_NAME_BYTES || text[bytes] != '=')
        return "is not COLUMN=VALUES";
    if (o->onlys == TABLE_ONLYS_MAX)
        return "is one too many";
    *(char *)mempcpy(o->only[o->onlys].column, text, bytes) = '\0';
    o->only[o->onlys++].values = text + bytes + 1;
    return NULL;
}

static size_t blanks_drop(const char **text, size_t bytes)
{
    for (; bytes > 0 && (**text == ' ' || **text == '\t'); bytes--)
        ++*text;
    while (bytes > 0 && ((*text)[bytes - 1] == ' ' || (*text)[bytes - 1] == '\t'))
        bytes--;
    return bytes;
}

bool table_only_takes(const struct table_only *only, const char *value, size_t bytes)
{
    bytes = blanks_drop(&value, bytes);
    for (const char *at = only->values;; at++) {
        const char *word = at;
        const size_t word_bytes = blanks_drop(&word, strcspn(at, ","));

        if (word_bytes == bytes && (bytes == 0 || strncasecmp(word, value, bytes) == 0))
            return true;
        at += strcspn(at, ",");
        if (*at == '\0')
            return false;
    }
}

bool table_side_is_sale(const char *side)
{
    const size_t bytes = blanks_drop(&side, strlen(side));

    return form_is_one_of((const char *const[]){ TABLE_SALE_WORDS, NULL }, side, bytes);
}

static const char *bar_time_set(struct table_options *o, const char *text)
{
    o->bar_time = strcmp(text, "start") == 0 ? TABLE_BAR_START
                  : strcmp(text, "end") == 0 ? TABLE_BAR_END
                                             : TABLE_BAR_TIME_UNSAID;
    return o->bar_time != TABLE_BAR_TIME_UNSAID ? NULL : "is neither start nor end";
}

static const char *zone_set(struct table_options *o, const char *text)
{
    const size_t bytes = strlen("Etc/GMT");

    if (strncasecmp(text, "Etc/GMT", bytes) == 0 && strpbrk(text + bytes, "123456789") != NULL)
        return "is ambiguous, because such names reverse their sign. Write an offset like +03:00 "
               "for clocks that are ahead of UTC, or like -03:00 for those behind it";
    o->time_zone = text;
    return NULL;
}

/* 1e-9 or 0.000000001: the power of ten of which whole numbers count so many. */
static const char *price_unit_set(struct table_options *o, const char *text)
{
    struct text_decimal d;

    if (text_decimal_round(text, strlen(text), TEXT_EXACT, &d) < 0 || d.negative || d.digits != 1)
        return "is no power of ten from 1e-18 to 1, like 1e-9";
    o->price_decimals = d.scale;
    return NULL;
}

static const char *rest_set(struct table_options *o, const char *text)
{
    if (strcmp(text, "skip") == 0)
        o->rest = TABLE_REST_SKIP;
    else if (strcmp(text, "keep") == 0)
        o->rest = TABLE_REST_KEEP;
    else
        return "is neither skip nor keep";
    return NULL;
}

static const char *order_set(struct table_options *o, const char *text)
{
    if (strcmp(text, "dmy") == 0)
        o->date_order = DATE_ORDER_DAY_FIRST;
    else if (strcmp(text, "mdy") == 0)
        o->date_order = DATE_ORDER_MONTH_FIRST;
    else if (strcmp(text, "ymd") == 0)
        o->date_order = DATE_ORDER_YEAR_FIRST;
    else if (strcmp(text, "serial") == 0)
        o->date_order = DATE_ORDER_SERIAL;
    else
        return "is neither dmy nor mdy, nor ymd or serial";
    return NULL;
}

static const char *separator_set(struct table_options *o, const char *text)
{
    if (strcmp(text, "tab") == 0 || strcmp(text, "\\t") == 0)
        text = "\t";
    if (strlen(text) != 1 || !strchr(",;\t|", *text))
        return "is none of \",\", \";\", \"|\" and tab";
    o->separator = *text;
    return NULL;
}

static const char *thousands_set(struct table_options *o, const char *text)
{
    if (strcmp(text, ",") != 0 && strcmp(text, ".") != 0 && strcmp(text, "'") != 0)
        return "is neither \",\" nor \".\", nor an apostrophe";
    o->numbers = (struct number_style){ .on = true,
                                        .mark = *text == '.' ? ',' : '.',
                                        .has_apostrophes = *text == '\'' };
    return NULL;
}

static const char *date_set(struct table_options *o, const char *text)
{
    static const char midnight[] = "T00:00:00Z";
    char time[32];
    uint64_t ns;

    if (strlen(text) != 10)
        return "is no date like 2026-12-21";
    memcpy(time, text, 10);
    memcpy(time + 10, midnight, sizeof(midnight));
    if (text_time(time, strlen(time), &ns) < 0)
        return "is no date like 2026-12-21";
    o->date = text;
    return NULL;
}

bool table_option_is_flag(const char *name)
{
    return strcmp(name, "decimal-comma") == 0 || strcmp(name, "row-ids") == 0 ||
           strcmp(name, "take-last-row") == 0 || strcmp(name, "signed-sizes") == 0;
}

const char *table_option_set(struct table_options *o, const char *name, const char *value)
{
    assert((value == NULL) == table_option_is_flag(name));
    if (strcmp(name, "decimal-comma") == 0)
        o->decimal_comma = true;
    else if (strcmp(name, "row-ids") == 0)
        o->row_ids = true;
    else if (strcmp(name, "take-last-row") == 0)
        o->unended_last = true;
    else if (strcmp(name, "signed-sizes") == 0)
        o->signed_sizes = true;
    else if (strcmp(name, "map") == 0)
        return map_add(o, value);
    else if (strcmp(name, "add-to-symbol") == 0)
        return symbol_parts_add(o, value);
    else if (strcmp(name, "price-unit") == 0)
        return price_unit_set(o, value);
    else if (strcmp(name, "other-columns") == 0)
        return rest_set(o, value);
    else if (strcmp(name, "separator") == 0)
        return separator_set(o, value);
    else if (strcmp(name, "date-order") == 0)
        return order_set(o, value);
    else if (strcmp(name, "date") == 0)
        return date_set(o, value);
    else if (strcmp(name, "thousands") == 0)
        return thousands_set(o, value);
    else if (strcmp(name, "columns") == 0)
        o->columns = value;
    else if (strcmp(name, "bar-length") == 0)
        o->bar_length = value;
    else if (strcmp(name, "type") == 0)
        o->type = value;
    else if (strcmp(name, "symbol") == 0)
        o->symbol = value;
    else if (strcmp(name, "time-zone") == 0)
        return zone_set(o, value);
    else if (strcmp(name, "only") == 0)
        return only_add(o, value);
    else if (strcmp(name, "bar-time") == 0)
        return bar_time_set(o, value);
    else
        return "is no option of tables";
    return NULL;
}
