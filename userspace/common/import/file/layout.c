/*
 * layout.c - tries each separator on the first rows of a table, and looks for lists in JSON.
 *
 * A row of data has numbers or times, and about as many cells as most such rows. The header is the
 * row above the first of them that names most columns, and everything above it is a title.
 */
#include "import/file/layout.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/json/json_span.h"
#include "base/text_fault.h"
#include "base/utf8.h"
#include "import/event_form_private.h"
#include "import/file/column_names.h"
#include "import/file/foreign.h"

#define ROWS_MAX   100u
#define SEPARATORS "\t;|," /* among equals the first wins, because numbers may have commas */
#define BLANKS     " \t\r\n"

#define refuse(l, ...) text_refuse((l)->error, sizeof((l)->error), __VA_ARGS__)

/* --- tables --------------------------------------------------------------------------------- */

struct shape {
    uint32_t line;
    unsigned cells, filled, values, names; /* cells; not blank; numbers and times; known names */
    bool has_stamp;                        /* a number as long as a time since 1970 */
};

struct trial {
    struct shape row[ROWS_MAX];
    unsigned rows, cells; /* of most rows of data */
    unsigned points;
    const struct shape *first; /* the header, or without one the first row */
    bool has_header;
};

static ssize_t head_read(void *arg, void *to, size_t bytes)
{
    struct layout *l = arg;

    bytes = bytes < l->bytes - l->row_at ? bytes : l->bytes - l->row_at;
    memcpy(to, l->text + l->row_at, bytes);
    l->row_at += bytes;
    return (ssize_t)bytes;
}

static bool head_ready(void *arg) { return true; }

struct csv_row *layout_rows(struct layout *l)
{
    const struct input in = { .read = head_read,
                              .ready = head_ready,
                              .arg = l,
                              .is_whole = true,
                              .separator = l->separator,
                              .title_lines = l->title_lines,
                              .units_line = l->units_line,
                              .wide = l->wide.tickers > 0 ? &l->wide : NULL,
                              .has_end_separator = l->has_end_separator };

    csv_row_fini(&l->row);
    l->row_at = 0;
    return csv_row_init(&l->row, &in, l->error, sizeof l->error) == 0 ? &l->row : NULL;
}

/* A number, a date or a time, in any usual spelling. */
static bool is_value(const char *text)
{
    size_t digits = 0, letters = 0;

    for (; *text != '\0'; text++) {
        digits += *text >= '0' && *text <= '9';
        letters += (*text | 32) >= 'a' && (*text | 32) <= 'z';
    }
    return digits > letters;
}

static struct shape shape_of(const struct csv_row *row)
{
    struct shape s = { .line = (uint32_t)row->line_number, .cells = row->cells };

    for (unsigned i = 0; i < row->cells; i++) {
        const char *text = row->text + row->cell[i].at;
        const bool is_filled = text[strspn(text, BLANKS)] != '\0';

        s.filled += is_filled;
        s.has_stamp |= strspn(text, "0123456789") >= 10;
        if (is_value(text))
            s.values++;
        else if (is_filled)
            s.names += column_name_is_known(text);
    }
    return s;
}

/* A spreadsheet fills its titles up with empty cells. */
static bool is_data(const struct trial *t, const struct shape *s)
{
    /* A narrow table above a wider one is no title. */
    if (s > t->row && s[-1].names >= 3 && s[-1].cells == s->cells && s->values >= 2)
        return true;
    return s->values >= 2 && s->cells + 1 >= t->cells && s->filled >= (t->cells > 3 ? 3 : 2);
}

static void trial_judge(struct trial *t)
{
    unsigned with[CSV_COLUMNS_MAX + 1] = { 0 };
    const struct shape *s, *const end = t->row + t->rows;

    for (s = t->row; s < end; s++) {
        with[s->cells] += s->values > 0 && s->filled > 1;
        t->cells = with[s->cells] >= with[t->cells] && with[s->cells] > 0 ? s->cells : t->cells;
    }
    for (s = t->row; s < end && !is_data(t, s); s++) {
        if (s->filled < 2 || s->has_stamp ||
            (s->names < 2 && (s->values > 0 || 2 * s->filled < t->cells)))
            continue;
        /* In a table of texts alone, every row looks like a header, and a ticker like a name. */
        if (t->cells == 0 && t->first != NULL && s->names < 2 && s->filled <= t->first->filled)
            continue;
        if (t->first == NULL || s->names > t->first->names ||
            (s->names == t->first->names && s->names < 2 && s->filled >= t->first->filled))
            t->first = s;
    }
    t->has_header = t->first != NULL;
    /* Without a header, a row that is only broken must not pass as a title. */
    for (s = t->row; t->first == NULL && s < end; s++)
        t->first = s->values > 1 || (s->values > 0 && s->filled > 2) ||
                           (s->has_stamp && s->cells == t->cells)
                       ? s
                       : NULL;
    if (t->first == NULL)
        return;
    t->points = 1 + with[t->cells];
    if (t->has_header)
        t->points += 1000 * t->first->names + (t->first->cells == t->cells ? ROWS_MAX : 0);
}

/* Returns an error of the first line that no separator can mend, or 0. */
static int trial_run(struct layout *l, char separator, struct trial *t)
{
    struct csv_row *row;
    int rc = 1;

    *t = (struct trial){ .rows = 0 };
    l->separator = separator;
    row = layout_rows(l);
    for (unsigned i = 0; row != NULL && i < ROWS_MAX && (rc > 0 || rc == -EINVAL); i++) {
        rc = csv_row_read(row);
        if (rc > 0)
            t->row[t->rows++] = shape_of(row);
        else if (rc < 0 && t->rows == 0 && row->cells == CSV_COLUMNS_MAX)
            return refuse(l, "has more than %u columns", CSV_COLUMNS_MAX);
    }
    trial_judge(t);
    return row != NULL ? 0 : refuse(l, "cannot be read: %s", strerror(ENOMEM));
}

/* Such a unit leaves the values as they are, as cents and thousands do not. */
static bool is_plain_unit(const char *text)
{
    static const char *const units[] = { "s",    "ms",     "us",     "\u00b5s", "ns",
                                         "utc",  "shares", "units",  "lots",    "contracts",
                                         "$",    "\u20ac", "\u00a3", "usd",     "usdt",
                                         "usdc", "eur",    "gbp",    "chf",     "jpy",
                                         "btc",  "eth",    "-",      "",        NULL };
    size_t bytes;

    text += strspn(text, BLANKS "([");
    for (bytes = strlen(text); bytes > 0 && strchr(BLANKS ")]", text[bytes - 1]) != NULL;)
        bytes--;
    return form_is_one_of(units, text, bytes) && strncmp(text, "GBp", 3) != 0; /* pence */
}

/* yfinance repeats the ticker below each name but that of the date. */
static bool is_ticker_row(const struct csv_row *row)
{
    for (unsigned i = 2; i < row->cells; i++) {
        if (strcmp(row->text + row->cell[i].at, row->text + row->cell[1].at) != 0)
            return false;
    }
    return row->cells >= 5 && row->cell[0].bytes == 0 &&
           (isupper((unsigned char)row->text[row->cell[1].at]) ||
            row->text[row->cell[1].at] == '^');
}

/* The row below the header may name the units of the columns, or their ticker. */
static void units_find(struct layout *l)
{
    struct csv_row *row = layout_rows(l);
    bool are_plain = true;

    for (unsigned i = 0; i < 2; i++) {
        if (row == NULL || csv_row_read(row) <= 0)
            return;
    }
    for (unsigned i = 0; i < row->cells; i++)
        are_plain &= is_plain_unit(row->text + row->cell[i].at);
    if ((are_plain || is_ticker_row(row)) && shape_of(row).filled > 0)
        l->units_line = (uint32_t)row->line_number;
}

static int table_find(struct layout *l, char said)
{
    const char *text = l->text + (*l->text == '"');
    struct trial t;
    unsigned points = 0;
    char best = '\0';

    if (said == '\0' && strncasecmp(text, "sep=", 4) == 0 && text[4] != '\0' &&
        strchr(SEPARATORS, text[4]) != NULL)
        said = text[4];
    for (const char *s = SEPARATORS; *s != '\0'; s++) {
        if (said != '\0' ? *s != said : strchr(l->text, *s) == NULL && strlen(l->text) == l->bytes)
            continue;
        if (trial_run(l, *s, &t) < 0)
            return -EINVAL;
        best = t.points > points ? *s : best;
        points = t.points > points ? t.points : points;
    }
    if (best == '\0')
        return refuse(l,
                      "is neither JSON nor a table with commas, semicolons, tabs or bars between "
                      "its columns");
    if (trial_run(l, best, &t) < 0)
        return -EINVAL;
    l->has_header = t.has_header;
    l->title_lines = t.first->line - 1;
    if (l->has_header)
        units_find(l);
    return 0;
}

bool layout_widen(struct layout *l)
{
    const uint32_t title_lines = l->title_lines, units_line = l->units_line;

    l->title_lines = l->units_line = 0;
    struct csv_row *row = layout_rows(l);
    const bool is_wide = row != NULL && csv_wide_find(&l->wide, row);

    l->title_lines = is_wide ? l->wide.first_line - 1 : title_lines;
    l->units_line = is_wide ? 0 : units_line;
    l->has_header |= is_wide;
    return is_wide;
}

static bool is_word(const char *at, const char *end, const char *const *words)
{
    size_t bytes = 0;

    while (at + bytes < end && isalpha((unsigned char)at[bytes]))
        bytes++;
    return form_is_one_of(words, at, bytes);
}

/* A date or a clock, or so many digits in a row. */
static bool has_time(const char *at, const char *end, size_t digits_max)
{
    for (size_t digits = 0; at + 1 < end; at++) {
        if (digits >= digits_max || (digits > 0 && (*at == ':' || *at == '/' || *at == '-') &&
                                     isdigit((unsigned char)at[1])))
            return true;
        digits = isdigit((unsigned char)*at) ? digits + 1 : 0;
    }
    return false;
}

/* Returns the first character of the first cell that is not blank, or the end. */
static const char *text_begin(const char *at, const char *end, char separator)
{
    while (at < end && (*at == separator || *at == '"' || *at == ' '))
        at++;
    return at;
}

static unsigned cells_count(const char *line, const char *end, char separator, unsigned *ret_blank)
{
    unsigned cells = 0;
    bool quoted = false;

    *ret_blank = 0;
    for (const char *at = line, *from = line; at <= end; at++) {
        quoted ^= at < end && *at == '"';
        if (at < end && (*at != separator || quoted))
            continue;
        *ret_blank += text_begin(from, at, separator) == at;
        cells++;
        from = at + 1;
    }
    return cells;
}

bool layout_is_blank(const char *line, size_t bytes, char separator)
{
    return text_begin(line, line + bytes, separator) == line + bytes;
}

bool layout_is_total(const char *line, size_t bytes, char separator)
{
    static const char *const words[] = { "total", "totals", "subtotal", "grand",
                                         "summe", "gesamt", "sum",      NULL };
    const char *const end = line + bytes, *at = text_begin(line, end, separator), *after;
    unsigned blank;

    /* Each row comes here, so its second letter is looked at first. SUM is a ticker. */
    if (end - at < 3 || ((at[1] | 32) != 'o' && (at[1] | 32) != 'u' && (*at | 32) != 'g') ||
        ((*at | 32) != 't' && (*at | 32) != 's' && (*at | 32) != 'g') || memcmp(at, "SUM", 3) == 0)
        return false;
    /* A name such as TOTAL-USD or Grand City is a symbol if its row has a number like a time. */
    for (after = at; after < end && isalpha((unsigned char)*after);)
        after++;
    const bool is_alone = after == end || *after == separator || *after == '"' || *after == ':';

    return is_word(at, end, words) &&
           !has_time(line, end, is_alone || is_word(after + 1, end, words) ? SIZE_MAX : 9) &&
           (cells_count(line, end, separator, &blank) <= 2 || blank > 0);
}

/* After the # of #N/A, #VALUE! and the like, with which a spreadsheet replaces a value. */
static bool is_error(const char *at, const char *end)
{
    static const char *const words[] = { "n",   "na",   "value", "ref", "div",
                                         "num", "name", "null",  NULL };

    return is_word(at, end, words) || (end - at > 3 && memcmp(at, "###", 3) == 0);
}

bool layout_is_remark(const char *line, size_t bytes, char separator)
{
    static const char *const words[] = { "sum", "average", "count", NULL };
    const char *const end = line + bytes, *at = text_begin(line, end, separator);
    unsigned blank;
    const unsigned cells = cells_count(line, end, separator, &blank);

    if (at < end && *at == '#' && cells - blank > 2 && is_error(at + 1, end))
        return false;
    if (at == end || *at == '#' || layout_is_total(line, bytes, separator))
        return at < end;
    if (is_word(at, end, words))
        return !has_time(line, end, 9) && (cells <= 2 || blank > 0);
    /* A sentence, and no row with another separator. */
    return cells - blank == 1 && !isdigit((unsigned char)*at) &&
           memchr(at, ' ', (size_t)(end - at)) != NULL &&
           memchr(at, separator == ',' ? ';' : ',', (size_t)(end - at)) == NULL;
}

/* Words in any script, or a label like "Date:" and its value. */
static bool is_words(const char *at, const char *end)
{
    size_t digits = 0, letters = 0;

    for (; at < end && (*at != ':' || digits > 0); at++) {
        digits += isdigit((uint8_t)*at) != 0;
        letters += isalpha((uint8_t)*at) || (uint8_t)*at >= 0x80;
    }
    return letters > digits;
}

/* Unlike in a row, a blank follows each separator, and only one part may be a number or a date.
 * That part needs a beginning of several words, because one word may be the symbol of a row. */
static bool is_text(const char *line, size_t bytes, char separator)
{
    const char *end = line + bytes, *const begin = text_begin(line, end, separator), *part = begin;
    bool takes_number = false;

    while (end > begin && text_begin(end - 1, end, separator) == end)
        end--;
    for (const char *at = begin; at < end; at++) {
        if (*at == '\0' || strchr(SEPARATORS, *at) == NULL)
            continue;
        if (at + 1 == end || at[1] != ' ' || (!is_words(part, at) && !takes_number))
            return false;
        takes_number = part == begin ? memchr(begin, ' ', (size_t)(at - begin)) != NULL
                                     : takes_number && is_words(part, at);
        part = at + 1;
    }
    if (part > begin || (begin < end && isdigit((uint8_t)*begin)))
        return takes_number || is_words(part, end);
    while (part < end && !is_words(part, part + 1))
        part++;
    return part < end;
}

bool layout_is_footer(const char *line, size_t bytes, char separator)
{
    return layout_is_remark(line, bytes, separator) || is_text(line, bytes, separator);
}

bool layout_is_closing_note(struct csv_row *row)
{
    struct lines *l = &row->lines;
    struct line line;
    int rc = 1;

    if (!is_text(l->record, l->record_bytes, row->separator) || csv_row_may_be_begun(row))
        return false;
    for (size_t from = row->next, i = 0; rc > 0 && i < ROWS_MAX; i++, from = line.next) {
        rc = lines_look(l, from, &line);
        if (rc <= 0 || (!layout_is_blank(line.text, line.bytes, row->separator) &&
                        !layout_is_footer(line.text, line.bytes, row->separator)))
            break;
    }
    l->record = l->text + l->begin; /* it may have moved */
    return rc == 0;
}

/* --- JSON ----------------------------------------------------------------------------------- */

static const char *blanks_skip(const char *at) { return at + strspn(at, BLANKS); }

static bool is_nested(const char *at) { return *at == '{' || *at == '['; }

/* Notes the lists of records in the first object, unless more follows it. */
static void lists_find(struct layout *l, const char *at)
{
    const char *const end = l->text + l->bytes, *name = "", *name_end = name;
    unsigned depth = 0;

    do {
        if (*at == '"') {
            for (name = ++at; at < end && *at != '"'; at++)
                at += *at == '\\' && at + 1 < end;
            name_end = at;
        } else if (*at == '[') {
            struct json_span span = { 0 };
            size_t bytes = 0;

            if (is_nested(blanks_skip(at + 1)) && l->lists < LAYOUT_LISTS_MAX) {
                struct layout_list *list = &l->list[l->lists++];

                *list = (struct layout_list){ .at = (size_t)(at - l->text), .depth = depth };
                snprintf(list->name, sizeof list->name, "%.*s", (int)(name_end - name), name);
                utf8_make_plain(list->name);
            }
            if (json_span(&span, at, (size_t)(end - at), &bytes) != JSON_SPAN_DONE)
                return;
            at += bytes - 1;
        }
        depth += (unsigned)((*at == '{') - (*at == '}'));
    } while (at < end && ++at < end && depth > 0);
    if (blanks_skip(at) < end)
        l->lists = 0;
}

size_t layout_record(const struct layout *l, size_t *at)
{
    struct json_span span = { 0 };
    size_t from = *at;

    if (from == 0 && l->is_list)
        from = (size_t)(blanks_skip(l->text) + 1 - l->text);
    from += strspn(l->text + from, BLANKS ",");
    *at = from;
    return is_nested(l->text + from) && json_span(&span, l->text, l->bytes, at) == JSON_SPAN_DONE
               ? *at - from
               : 0;
}

/* A table may begin with a name in brackets: [Date]. */
static bool is_json(const char *at)
{
    return *at == '{' || (*at == '[' && strchr("{[]\"-0123456789", *blanks_skip(at + 1)) != NULL);
}

/* Replaces the lines of comments above JSON by blanks. */
static void comments_blank(struct layout *l)
{
    const char *at = blanks_skip(l->text), *end = l->text;

    while ((*at == '#' || strncmp(at, "//", 2) == 0) && strchr(at, '\n') != NULL)
        at = blanks_skip(end = strchr(at, '\n') + 1);
    for (char *c = l->text; c < end && is_json(at); c++) {
        l->title_lines += *c == '\n';
        *c = *c == '\n' ? '\n' : ' ';
    }
}

static void json_find(struct layout *l)
{
    const char *at = blanks_skip(l->text), *inner = *at != '\0' ? blanks_skip(at + 1) : at;

    l->is_list = *at == '[' && (is_nested(inner) || *inner == ']');
    l->has_list_records = *at == '[' && !l->is_list;
    if (*at != '{')
        return;
    lists_find(l, at);
    /* A stream of such records may greet with objects. */
    for (; !l->has_list_records && (at = strchr(at, '\n')) != NULL; at++)
        l->has_list_records =
            at[-1 - (at[-1] == '\r')] == '}' && at[1] == '[' && isdigit((uint8_t)at[2]);
}

/* --- the whole ------------------------------------------------------------------------------ */

static int text_make(struct layout *l, const uint8_t *head, size_t bytes)
{
    size_t mark_bytes, used;
    const char *foreign = foreign_by_signature(head, bytes);

    foreign = foreign != NULL ? foreign : encoding_detect(head, bytes, &l->encoding, &mark_bytes);
    if (foreign != NULL)
        return refuse(l, "%s", foreign);
    l->text = malloc(bytes * 3 / 2 + 4);
    if (l->text == NULL)
        return refuse(l, "cannot be read: %s", strerror(ENOMEM));
    l->bytes = bytes - mark_bytes;
    if (l->encoding == ENCODING_UTF8)
        memcpy(l->text, head + mark_bytes, l->bytes);
    else
        l->bytes =
            encoding_from_utf16(l->encoding, head + mark_bytes, l->bytes, false, l->text, &used);
    l->text[l->bytes] = '\0';
    foreign = foreign_by_text(l->text, l->bytes);
    return foreign != NULL ? refuse(l, "%s", foreign) : 0;
}

int layout_find(struct layout *l, const void *head, size_t bytes, bool is_all,
                enum layout_kind kind, char separator)
{
    *l = (struct layout){ .kind = kind, .is_all = is_all };
    if (text_make(l, head, bytes) < 0)
        return -EINVAL;
    if (kind != LAYOUT_TABLE)
        comments_blank(l);
    if (is_all && blanks_skip(l->text) == l->text + l->bytes)
        l->kind = LAYOUT_EMPTY;
    else if (kind == LAYOUT_UNSAID)
        l->kind = is_json(blanks_skip(l->text)) ? LAYOUT_JSON : LAYOUT_TABLE;
    if (l->kind == LAYOUT_JSON)
        json_find(l);
    if (l->kind != LAYOUT_TABLE)
        return 0;
    while (!is_all && l->bytes > 0 && l->text[l->bytes - 1] != '\n' &&
           l->text[l->bytes - 1] != '\r')
        l->text[--l->bytes] = '\0';
    if (l->bytes == 0)
        return refuse(l,
                      "is no table: its first line is longer than %u bytes, or has more than %u "
                      "columns",
                      CSV_ROW_BYTES_MAX, CSV_COLUMNS_MAX);
    return table_find(l, separator);
}

void layout_fini(struct layout *l)
{
    csv_row_fini(&l->row);
    free(l->text);
    l->text = NULL;
}
