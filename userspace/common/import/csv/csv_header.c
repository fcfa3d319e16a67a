/*
 * csv_header.c - see csv_header.h.
 */
#include "import/csv/csv_header.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/text.h"
#include "base/utf8.h"
#include "import/json/json_event.h"

#define ATTRIBUTE_PREFIX  "attributes."
#define LEFT_OUT          "-"
#define ADDED_COLUMNS_MIN 6u /* of the ten that Sluice adds */
#define ROWS_ABOVE_MAX    20u

static const char separators[] = ",;\t|";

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

/* --- names ---------------------------------------------------------------------------------- */

/* One character of a name that counts, or '\0' at the end. */
static char name_next(const char **at, const char *end)
{
    while (*at < end && (**at == ' ' || **at == '\t' || **at == '_' || **at == '-'))
        ++*at;
    return *at < end ? (char)tolower((unsigned char)*(*at)++) : '\0';
}

static bool name_is(const char *a, size_t a_bytes, const char *b, size_t b_bytes)
{
    const char *a_end = a + a_bytes, *b_end = b + b_bytes;
    char c;

    do {
        c = name_next(&a, a_end);
        if (c != name_next(&b, b_end))
            return false;
    } while (c);
    return true;
}

/* A time's name needs no unit: the reader knows it. */
static const struct form_field *field_find(const struct form_message *m, const char *name)
{
    if (m == &form_bar && name_is("length", 6, name, strlen(name)))
        return form_find(m, "length");
    for (size_t i = 0; m != NULL && i < m->fields; i++) {
        size_t bytes = strlen(m->field[i].name);

        if (name_is(m->field[i].name, bytes, name, strlen(name)) ||
            (m->field[i].kind == FORM_FIXED64 &&
             name_is(m->field[i].name, bytes - strlen("_ns"), name, strlen(name))))
            return &m->field[i];
    }
    return NULL;
}

static bool field_is_attribute(const char *name)
{
    return strncasecmp(name, ATTRIBUTE_PREFIX, strlen(ATTRIBUTE_PREFIX)) == 0;
}

/* Fills in what a name stands for. False: nothing. */
static bool field_take(struct csv_column *c, const char *name)
{
    static const struct {
        const char *name;
        enum csv_words words;
    } sides[] = {
        { "aggressor", CSV_SIDE },
        { "maker_side", CSV_MAKER_SIDE },
        { "buyer_is_maker", CSV_BUYER_IS_MAKER },
        { "is_buyer_maker", CSV_BUYER_IS_MAKER },
    };
    bool found = false;

    if (field_is_attribute(name)) {
        c->key = (char *)(uintptr_t)name + strlen(ATTRIBUTE_PREFIX);
        return *c->key;
    }
    if (name_is("day", 3, name, strlen(name))) {
        c->words = CSV_DAY;
        return true;
    }
    for (size_t i = 0; i < sizeof(sides) / sizeof(sides[0]); i++)
        if (name_is(sides[i].name, strlen(sides[i].name), name, strlen(name))) {
            c->words = sides[i].words;
            name = "aggressor";
        }
    c->event = field_find(&form_event, name);
    for (unsigned i = 0; i < CSV_DETAILS && !c->event; i++) {
        c->detail[i] = field_find(form_detail((pb_size_t)(sluice_v1_Event_trade_tag + i)), name);
        found |= c->detail[i] != NULL;
    }
    return found || c->event;
}

const struct form_field *csv_column_field(const struct csv_column *c)
{
    const struct form_field *field = c->event;

    for (unsigned i = 0; i < CSV_DETAILS && !field; i++)
        field = c->detail[i];
    return field;
}

static bool same_field(const struct csv_column *a, const struct csv_column *b)
{
    if (a->key || b->key)
        return a->key && b->key && strcmp(a->key, b->key) == 0;
    if (a->words >= CSV_BODY_BASE64 || b->words >= CSV_BODY_BASE64)
        return a->words == b->words;
    return a->event == b->event && memcmp(a->detail, b->detail, sizeof(a->detail)) == 0;
}

bool csv_name_is(const char *a, const char *b) { return name_is(a, strlen(a), b, strlen(b)); }

const char *csv_name_field(const char *name)
{
    struct csv_column c = { 0 };

    return !field_take(&c, name) ? NULL
           : c.key != NULL       ? name
           : c.words == CSV_DAY  ? "day"
                                 : csv_column_field(&c)->name;
}

const struct form_field *csv_name_find(const char *name)
{
    struct csv_column c = { 0 };

    return field_take(&c, name) ? csv_column_field(&c) : NULL;
}

/* The cell's text without blanks around it. */
static char *cell_name(const struct csv_row *row, unsigned i)
{
    char *text = row->text + row->cell[i].at, *end = text + row->cell[i].bytes;

    while (end > text && isspace((unsigned char)end[-1]))
        *--end = '\0';
    return text + strspn(text, " \t\r\n");
}

/* Is the map about this column? A name as it stands goes before one that is only like it. */
static bool map_is_of(const struct table_map *map, const struct csv_row *row, unsigned cell)
{
    const char *name = cell_name(row, cell);

    if (map->column == NULL)
        return map->cell == cell;
    for (unsigned i = 0; map->column_bytes == 0 && i < cell; i++) {
        if (*cell_name(row, i) == '\0') /* no name stands for the first column without one */
            return false;
    }
    if (strlen(name) == map->column_bytes && memcmp(name, map->column, map->column_bytes) == 0)
        return true;
    for (unsigned i = 0; i < row->cells; i++) {
        const char *other = cell_name(row, i);

        if (strlen(other) == map->column_bytes &&
            memcmp(other, map->column, map->column_bytes) == 0)
            return false;
    }
    return name_is(map->column, map->column_bytes, name, strlen(name));
}

/* --- the separator -------------------------------------------------------------------------- */

/* How many of the cells are names that are known. */
static unsigned names_known(const struct csv_row *row, const struct table_options *o)
{
    unsigned n = 0;

    for (unsigned i = 0; i < row->cells; i++) {
        struct csv_column c = { 0 };
        bool known = field_take(&c, cell_name(row, i));

        for (unsigned j = 0; j < o->maps && !known; j++)
            known = map_is_of(&o->map[j], row, i);
        n += known;
    }
    return n;
}

static bool row_is_blank(const struct csv_row *row)
{
    for (unsigned i = 0; i < row->cells; i++)
        if (*cell_name(row, i))
            return false;
    return true;
}

/* A first line for spreadsheets: sep=; */
static bool is_separator_line(struct csv_row *row)
{
    const char *name = row->text + row->cell[0].at;

    if (strncasecmp(name, "sep=", 4) != 0 || row->cells > 2 || row->line_number > 1)
        return false;
    if (name[4] && strchr(separators, name[4]))
        row->separator = name[4];
    return true;
}

/* Reads the first row that is not blank by each separator, and then by the best one. */
static int row_find(struct csv_row *row, const struct table_options *o)
{
    char best = o->separator, second = '\0', failed = '\0';
    unsigned best_points = 0;
    int rc;

    for (const char *s = separators; *s && !o->separator; s++) {
        row->separator = *s;
        rc = csv_row_read(row);
        if (rc == 0 || (rc < 0 && (rc != -EINVAL || row->lines.in_long)))
            return rc;
        if (rc < 0 && !failed)
            failed = *s;
        unsigned points = rc < 0 ? 0 : 1000 * names_known(row, o) + row->cells;

        if (points == best_points && row->cells > 1)
            second = *s;
        if (points > best_points) {
            best = *s;
            best_points = points;
            second = '\0';
        }
        csv_row_back(row);
    }
    if (second && best_points % 1000 > 1) {
        row->separator = best;
        return csv_row_fail(row,
                            ": its columns may be separated by \"%c\" or by \"%c\"; "
                            "--separator says by which",
                            best, second);
    }
    /* Nothing but one unknown name: then the quotes are wrong, and that is the message. */
    if (best_points < 2 && failed)
        best = failed;
    row->separator = best ? best : ',';
    return csv_row_read(row);
}

/* --- columns -------------------------------------------------------------------------------- */

static int append(struct csv_header *h, struct csv_row *row, struct csv_column c)
{
    if (h->columns == CSV_COLUMNS_MAX)
        return csv_row_fail(row, ": more than %u columns", CSV_COLUMNS_MAX);
    c.is_size = csv_column_field(&c) != NULL && form_is_size(csv_column_field(&c));
    c.name = strdup(cell_name(row, c.cell));
    c.key = c.key ? strdup(c.key) : NULL;
    h->column[h->columns++] = c;
    return c.name ? 0 : -ENOMEM;
}

bool csv_column_is_text(const struct csv_column *c)
{
    const struct form_field *field = csv_column_field(c);

    return field && (field->kind == FORM_STRING || field->kind == FORM_BYTES);
}

static int column_add(struct csv_header *h, struct csv_row *row, unsigned cell, const char *field)
{
    const char *name = cell_name(row, cell);
    struct csv_column c = { .cell = cell };

    if (strcmp(field, LEFT_OUT) == 0)
        return 0;
    if (!field_take(&c, field))
        return csv_row_fail(row, ", column %u: \"%.60s\" is no field of an event", cell + 1, field);
    for (unsigned i = 0; i < h->columns; i++)
        if (same_field(&h->column[i], &c))
            return csv_row_fail(row,
                                ", columns %u and %u: \"%.40s\" and \"%.40s\" mean the same "
                                "(%.60s); %s",
                                h->column[i].cell + 1, cell + 1, h->column[i].name, name, field,
                                strcmp(h->column[i].name, name) == 0 && h->column[i].cell != cell
                                    ? "give one of them another name in the file"
                                    : "--map COLUMN=- leaves one out");
    if (c.key && strlen(c.key) >= sizeof(((sluice_v1_Event_AttributesEntry *)0)->key))
        return csv_row_fail(
            row,
            ", column %u: \"%.60s\" is too long a name for an attribute (at most %zu "
            "bytes); --map COLUMN=attributes.KEY gives it another",
            cell + 1, c.key, sizeof(((sluice_v1_Event_AttributesEntry *)0)->key) - 1);
    /* "@ T" has its signs in places of their own, unless the whole table is padded. */
    c.blanks_count = ((c.detail[0] && strcmp(c.detail[0]->name, "conditions") == 0) ||
                      (h->is_export && csv_column_is_text(&c))) &&
                     strlen(name) == row->cell[cell].bytes;
    if (h->is_export && name_is("body", 4, field, strlen(field)))
        c.words = CSV_BODY_TEXT;
    return append(h, row, c);
}

/* Columns that stand for one level of an order book. */
static bool is_level(const char *name)
{
    size_t bytes = strlen(name);

    return strstr(name, "[0].") ||
           (bytes > 6 && strcmp(name + bytes - 3, "_00") == 0 &&
            (strncasecmp(name, "bid_", 4) == 0 || strncasecmp(name, "ask_", 4) == 0));
}

/* A column of which neither the user nor its name says what it is. 1: it is refused. */
static int rest_add(struct csv_header *h, struct csv_row *row, unsigned cell, enum table_rest rest)
{
    const char *name = cell_name(row, cell);
    char field[sizeof(ATTRIBUTE_PREFIX) + 64];

    if (is_level(name))
        return csv_row_fail(row,
                            ", column %u: \"%.40s\" is one level of an order book; such tables are "
                            "not read (the columns \"bids\" and \"asks\" hold all levels)",
                            cell + 1, name);
    if (!*name)
        return rest == TABLE_REST_SKIP
                   ? 0
                   : append(h, row, (struct csv_column){ .cell = cell, .words = CSV_NOTHING });
    if (rest == TABLE_REST_REFUSE)
        return 1;
    if (name_is("action", 6, name, strlen(name)))
        return append(h, row, (struct csv_column){ .cell = cell, .words = CSV_ORDER_ACTION });
    if (rest == TABLE_REST_SKIP)
        return 0;
    snprintf(field, sizeof(field), ATTRIBUTE_PREFIX "%s", name);
    return column_add(h, row, cell, field);
}

static bool is_added(const char *name)
{
    const char *added;

    for (unsigned i = 0; (added = json_event_added(i)) != NULL; i++)
        if (name_is(added, strlen(added), name, strlen(name)))
            return true;
    return false;
}

/* Other tables have a session, a region or an ingestion_id, too, but not most of these names. */
static bool is_export(const struct csv_row *row)
{
    unsigned added = 0;

    for (unsigned i = 0; i < row->cells; i++) {
        if (strcmp(cell_name(row, i), "ingestionId") == 0)
            return true;
        added += is_added(cell_name(row, i));
    }
    return added >= ADDED_COLUMNS_MIN;
}

/* Takes a column that only an export has. 1: it is none of them. */
static int export_add(struct csv_header *h, struct csv_row *row, unsigned cell)
{
    const char *name = cell_name(row, cell);
    struct csv_column c = { .cell = cell, .words = CSV_ATTRIBUTES };

    if (name_is("verbatim", 8, name, strlen(name))) {
        h->verbatim_cell = (int)cell;
        return 0;
    }
    if (name_is("schemaError", 11, name, strlen(name)))
        return 0;
    for (unsigned i = 0; i < cell && strchr(name, '.') != NULL; i++)
        if (strcmp(cell_name(row, i), "schemaError") == 0)
            return 0; /* the fields of schemas follow that column, and repeat the body */
    for (enum csv_words w = CSV_EXTRA; w <= CSV_IS_WHOLE; w++) {
        static const char *const names[] = { "extra", "envelope", "timestampAssigned",
                                             "extraIsWhole" };

        if (strcmp(names[w - CSV_EXTRA], name) == 0)
            return append(h, row, (struct csv_column){ .cell = cell, .words = w });
    }
    if (name_is("bodyBase64", 10, name, strlen(name))) {
        field_take(&c, "body");
        c.words = CSV_BODY_BASE64;
    } else if (!name_is("attributes", 10, name, strlen(name))) {
        return is_added(name) ? 0 : 1;
    }
    return append(h, row, c);
}

static bool is_only_of_bars(const struct csv_column *c)
{
    return c->event == NULL && c->detail[0] == NULL && c->detail[CSV_DETAILS - 1] != NULL;
}

/* Tables of trades have an open, a close or a volume, too, but no length beside them. */
static bool has_bars(const struct csv_row *row, const struct table_options *o)
{
    bool close = false, length = false;

    for (unsigned i = 0; i < row->cells + o->maps; i++) {
        const char *name = i < row->cells ? cell_name(row, i) : o->map[i - row->cells].field;
        const struct form_field *f = field_find(&form_bar, name);

        close |= f != NULL && strcmp(f->name, "close") == 0;
        length |= f != NULL && strncmp(f->name, "length", 6) == 0;
    }
    return (close && (length || o->bar_length != NULL)) ||
           (o->rest == TABLE_REST_REFUSE && o->type && strcasecmp(o->type, "bar") == 0);
}

/* Takes one column by the maps that are about it, else by its own name. 1: it is refused. */
static int column_take(struct csv_header *h, struct csv_row *row, unsigned cell,
                       const struct table_options *o)
{
    const char *name = cell_name(row, cell);
    struct csv_column known = { 0 };
    bool mapped = false;

    for (unsigned i = 0; i < o->maps; i++) {
        if (!map_is_of(&o->map[i], row, cell))
            continue;
        int rc = column_add(h, row, cell, o->map[i].field);

        if (rc < 0)
            return rc;
        mapped = true;
    }
    if (mapped)
        return 0;
    if (field_take(&known, name) && (h->has_bars || !is_only_of_bars(&known)))
        return column_add(h, row, cell, name);
    int rc = h->is_export ? export_add(h, row, cell) : 1;

    for (unsigned i = 0; rc == 1 && o->rest == TABLE_REST_REFUSE && i < o->symbol_parts; i++) {
        if (h->symbol_cell[i] == cell)
            return 0;
    }
    for (unsigned i = 0; rc == 1 && o->rest == TABLE_REST_REFUSE && i < o->onlys; i++) {
        if (h->only_cell[i] == cell)
            return 0;
    }
    return rc == 1 ? rest_add(h, row, cell, o->rest) : rc;
}

/* --- what is refused ------------------------------------------------------------------------ */

static bool is_value(const char *text)
{
    struct text_decimal d;
    uint64_t n;

    return text_decimal_round(text, strlen(text), TEXT_EXACT, &d) == 0 ||
           text_time(text, strlen(text), &n) == 0;
}

/* All of them in one message, so that one more start is enough. */
static int refused_say(struct csv_row *row, const bool *refused)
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
            if (name_is(usual[j].name, strlen(usual[j].name), name, strlen(name)) &&
                maps_bytes + strlen(name) + 32 < sizeof(maps))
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

static int json_say(struct csv_row *row)
{
    return csv_row_fail(row, ": this is JSON and no table; --json reads JSON lines");
}

/* Says what is wrong with a first line that names no column at all. */
static int no_header_say(struct csv_row *row)
{
    const char *first = cell_name(row, 0);

    if (*first == '{' || *first == '[')
        return json_say(row);
    for (unsigned i = 0; i < row->cells; i++)
        if (is_value(cell_name(row, i)))
            return csv_row_fail(
                row,
                ": no header, which names the columns: \"%.40s\" is a value. "
                "Write a line with their names above it, or give them with --columns",
                cell_name(row, i));
    return 0;
}

static int maps_check(struct csv_row *row, const struct table_options *o)
{
    for (unsigned i = 0; i < o->maps; i++) {
        bool found = false;

        for (unsigned cell = 0; cell < row->cells && !found; cell++)
            found = map_is_of(&o->map[i], row, cell);
        if (!found)
            return csv_row_fail(row, ": there is no column \"%.*s\", which --map names",
                                (int)o->map[i].column_bytes, o->map[i].column);
    }
    return 0;
}

static int cell_find(struct csv_row *row, const char *name, const char *option, unsigned *ret)
{
    const struct table_map map = { .column = name, .column_bytes = strlen(name) };

    for (*ret = 0; *ret < row->cells; ++*ret) {
        if (map_is_of(&map, row, *ret))
            return 0;
    }
    return csv_row_fail(row, ": there is no column \"%s\", which %s names", name, option);
}

static int named_cells_find(struct csv_header *h, struct csv_row *row,
                            const struct table_options *o)
{
    int rc = 0;

    for (unsigned i = 0; rc == 0 && i < o->symbol_parts; i++)
        rc = cell_find(row, o->symbol_part[i], "--add-to-symbol", &h->symbol_cell[i]);
    for (unsigned i = 0; rc == 0 && i < o->onlys; i++)
        rc = cell_find(row, o->only[i].column, "--only", &h->only_cell[i]);
    return rc;
}

/* The row was refused as a header, and its error says why. A title, notes or names of groups may
 * stand above the header: then one of the next rows names more columns, and the error says that. */
static int below_look(struct csv_header *h, struct csv_row *row, const struct table_options *o,
                      unsigned known)
{
    uint64_t line = row->line_number;
    char *error = strdup(row->error);

    for (unsigned i = 0; error && i < ROWS_ABOVE_MAX && csv_row_ready(row); i++) {
        unsigned best = 0;

        for (const char *s = separators; *s; s++) {
            row->separator = *s;
            if (csv_row_read(row) > 0 && names_known(row, o) > best)
                best = names_known(row, o);
            if (s[1] && !row->lines.in_long)
                csv_row_back(row);
        }
        if (best > known + 1) {
            unsigned long long header = row->line_number;

            free(error);
            h->is_taken = false;
            row->line_number = line;
            return csv_row_fail(row,
                                ": is no header; line %llu seems to be it. Leave out what is "
                                "above: tail -n +%llu FILE | sluice send --csv -",
                                header, header);
        }
    }
    if (error)
        snprintf(row->error, row->error_bytes_max, "%s", error);
    free(error);
    return -EINVAL;
}

/* --- the whole ------------------------------------------------------------------------------ */

/* All names of the row, each terminated. */
static char *names_copy(const struct csv_row *row)
{
    char *text = malloc(CSV_ROW_BYTES_MAX + CSV_COLUMNS_MAX), *at = text;

    if (!text)
        return NULL;
    for (unsigned i = 0; i < row->cells; i++)
        at = stpcpy(at, cell_name(row, i)) + 1;
    char *shorter = realloc(text, (size_t)(at - text));

    return shorter ? shorter : text;
}

/* The maps of a plan go by place, and would fit any row. But each of its rows has a time. */
static bool has_only_names(const struct csv_row *row)
{
    unsigned names = 0;

    for (unsigned i = 0; i < row->cells; i++) {
        if (is_value(cell_name(row, i)) || isdigit((unsigned char)*cell_name(row, i)))
            return false;
        names += strlen(cell_name(row, i)) > 1;
    }
    return names > 2;
}

enum csv_again csv_header_again(const struct csv_header *h, struct csv_row *row,
                                const struct table_options *o)
{
    const char *name = h->text;
    bool same = row->cells == h->cells;

    for (unsigned i = 0; i < row->cells && same; i++, name += strlen(name) + 1) {
        const char *other = cell_name(row, i);

        if (i == 0 && strncmp(other, "\ufeff", 3) == 0)
            other += 3; /* the mark of a file that was put behind another */
        same = name_is(name, strlen(name), other, strlen(other));
    }
    if (same)
        return CSV_SAME_HEADER;
    return (o->is_planned ? has_only_names(row) : names_known(row, o) > 2) ? CSV_OTHER_HEADER
                                                                           : CSV_NO_HEADER;
}

/* The type says what the other cells mean, the day what times are: they come first. */
static void columns_order(struct csv_header *h)
{
    unsigned front = 0;

    for (unsigned first = 0; first < 2; first++)
        for (unsigned i = 0; i < h->columns; i++) {
            struct csv_column c = h->column[i];

            if (first == 0 ? c.event != &form_event.field[0] : c.words != CSV_DAY)
                continue;
            h->column[i] = h->column[front];
            h->column[front++] = c;
            h->has_type |= first == 0;
            h->has_day |= first == 1;
            break;
        }
}

/* Adds the options that the table needs to the error, of which rc says whether there is one. */
static int needs_say(const struct csv_header *h, struct csv_row *row, const struct table_options *o,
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

static int columns_take(struct csv_header *h, struct csv_row *row, const struct table_options *o)
{
    bool refused[CSV_COLUMNS_MAX] = { false }, any = false;
    unsigned known = names_known(row, o);

    h->is_export = is_export(row);
    h->has_bars = has_bars(row, o);
    h->text = names_copy(row);
    if (!h->text)
        return -ENOMEM;
    int rc = known ? 0 : no_header_say(row);

    if (rc == 0)
        rc = maps_check(row, o) ?: named_cells_find(h, row, o);
    for (unsigned i = 0; i < row->cells && rc >= 0; i++) {
        rc = column_take(h, row, i, o);
        refused[i] = rc > 0;
        any |= refused[i];
        if (*cell_name(row, i))
            h->cells_min = i + 1;
    }
    if (rc >= 0 && o->volume_column > 0 && o->volume_column <= row->cells)
        rc = column_add(h, row, o->volume_column - 1, "volume");
    h->cells = row->cells;
    if (rc < 0)
        return rc == -EINVAL ? below_look(h, row, o, known) : rc;
    columns_order(h);
    h->is_taken = true;
    rc = needs_say(h, row, o, any ? refused_say(row, refused) : 0);
    return any ? below_look(h, row, o, known) : rc;
}

int csv_header_read(struct csv_header *h, struct csv_row *row, const struct table_options *o)
{
    int rc;

    *h = (struct csv_header){ .verbatim_cell = -1 };
    if (o->columns != NULL) {
        const char separator = row->separator;

        row->separator = ',';
        rc = csv_row_set(row, o->columns);
        row->separator = separator;
        row->line_number = 1;
        return rc < 0 ? rc : columns_take(h, row, o);
    }
    do {
        rc = row_find(row, o);
    } while (rc > 0 && (row_is_blank(row) || is_separator_line(row)));
    if (rc == 0)
        return csv_row_fail(row, ": no header, which names the columns");
    if (rc == -EINVAL && row->lines.record_bytes > 0 && *row->lines.record == '{')
        return json_say(row);
    if (rc < 0)
        return rc;
    const bool is_utf8 = utf8_valid(row->lines.record, row->lines.record_bytes);

    rc = columns_take(h, row, o);
    if (rc == -EINVAL && !is_utf8)
        snprintf(row->error + strlen(row->error), row->error_bytes_max - strlen(row->error),
                 "; and " CSV_HEADER_NOT_UTF8);
    return rc;
}

bool csv_header_has(const struct csv_header *h, const char *name)
{
    for (unsigned i = 0; i < h->columns; i++) {
        const struct form_field *field = csv_column_field(&h->column[i]);

        if (field && strcmp(field->name, name) == 0)
            return true;
    }
    return false;
}

void csv_header_fini(struct csv_header *h)
{
    for (unsigned i = 0; i < h->columns; i++) {
        free(h->column[i].name);
        free(h->column[i].key);
    }
    free(h->text);
    h->text = NULL;
    h->columns = 0;
}
