/*
 * survey.c - sorts the values of a file's first records into kinds.
 */
#include "import/file/survey.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "base/clock.h"
#include "base/text.h"
#include "import/csv/csv_value.h"
#include "import/csv/number_style.h"
#include "import/csv/read_csv.h"
#include "import/event_form_private.h"

#define DIGITS "0123456789"
#define ODD_KINDS                                                                                  \
    (SURVEY_SET | SURVEY_NO_TRADE | SURVEY_BOOKING | SURVEY_BOOK_SIDE | SURVEY_WHOLE_M |           \
     SURVEY_EXPONENT | SURVEY_PRICE_UNIT)

static unsigned order_of(const char *text)
{
    const size_t a = strspn(text, DIGITS);
    const size_t b =
        a > 0 && a < 3 && strchr("-/.", text[a]) && text[a] ? strspn(text + a + 1, DIGITS) : 0;

    if (b == 0 || b > 2 || text[a + 1 + b] != text[a])
        return 0;
    /* 24/03/13 may begin with its year, and 09.30.15 may be a time of day. */
    if (strspn(text + a + b + 2, DIGITS) <= 2)
        return SURVEY_NEEDS_ORDER | SURVEY_SHORT_YEAR |
               (atoi(text + a + 1) > 12 && text[a] != '.' ? SURVEY_MONTH_FIRST : 0);
    return SURVEY_NEEDS_ORDER | (atoi(text) > 12 ? SURVEY_DAY_FIRST : 0) |
           (atoi(text + a + 1) > 12 ? SURVEY_MONTH_FIRST : 0);
}

static bool has_zone(const char *colon)
{
    return strpbrk(colon, "Zz+-/") != NULL || strstr(colon, "UTC") != NULL ||
           strstr(colon, "GMT") != NULL;
}

static unsigned time_kind(const char *text, enum form_time_unit *ret_unit)
{
    const size_t digits = strspn(text, DIGITS);
    const char *colon = strchr(text, ':');
    unsigned marks = 0;
    int32_t day;

    if (local_is_packed(text, strlen(text), &day))
        return SURVEY_LOCAL;
    if (strlen(text) > 12 && local_is_half_day(text + strlen(text) - 3, 3))
        return order_of(text) | SURVEY_LOCAL;
    if (colon != NULL && digits == 8 && text[8] == '-') /* FIX */
        return has_zone(colon) ? SURVEY_ZONED : SURVEY_LOCAL;
    if (colon != NULL)
        return (colon == text + digits && digits <= 2) || strncmp(text, "0D", 2) == 0
                   ? SURVEY_CLOCK
                   : order_of(text) | (has_zone(colon) ? SURVEY_ZONED : SURVEY_LOCAL);
    if (digits == 8 && (*text == '1' || *text == '2') && strchr(" T;", text[8]) != NULL)
        return text[8] == '\0' ? SURVEY_DAY : has_zone(text) ? SURVEY_ZONED : SURVEY_LOCAL;
    if (digits == 5 && strchr(".,", text[5]) != NULL && atoi(text) >= LOCAL_SERIAL_1970 + 3652 &&
        (uint64_t)(atoi(text) - LOCAL_SERIAL_1970) * FORM_DAY_NS <
            clock_unix_ns() + 366 * FORM_DAY_NS)
        return SURVEY_SERIAL;
    if (digits >= 9 && csv_time_unit_find(text, ret_unit))
        return SURVEY_EPOCH;
    for (const char *at = text; *at != '\0'; at++)
        marks += strchr("-/. ", *at) != NULL;
    return marks == 2 && (*text != '-') && strpbrk(text, DIGITS) != NULL
               ? SURVEY_DAY | order_of(text)
               : 0;
}

bool survey_is_among(const char *text, const char *words)
{
    if (isdigit((unsigned char)*text) && strchr(words, *text) == NULL) /* most cells are numbers */
        return false;
    const size_t bytes = strlen(text);
    const char *at = strcasestr(words + 1, text);

    while (at != NULL && (at[-1] != ' ' || at[bytes] != ' ') && at[1] != '\0')
        at = strcasestr(at + 1, text);
    return at != NULL && at[-1] == ' ' && at[bytes] == ' ';
}

static void changes_count(struct survey_column *c, const char *text)
{
    if (strlen(text) < 9 || strspn(text, DIGITS) != 2 || !isalpha((unsigned char)text[3]) ||
        strspn(text + 7, DIGITS) != 2)
        return;
    for (unsigned i = 0; i < 2; i++) {
        const int number = atoi(text + 7 * i);

        c->changes[i] += c->longest > 0 && number != c->outer[i];
        c->outer[i] = number;
    }
}

void survey_value_add(struct survey_column *c, unsigned record, const char *value, size_t bytes)
{
    char text[SURVEY_VALUE_BYTES];
    enum form_time_unit unit = FORM_TIME_NS;
    enum number_look look;
    unsigned kinds;

    for (; bytes > 0 && isspace((unsigned char)*value); bytes--)
        value++;
    while (bytes > 0 && isspace((unsigned char)value[bytes - 1]))
        bytes--;
    *(char *)mempcpy(text, value, MIN(bytes, sizeof text - 1)) = '\0';
    if (text[0] == '\0')
        return;
    look = number_look(value, number_size_bytes(value, bytes));
    kinds = time_kind(text, &unit);
    changes_count(c, text);
    if (kinds == SURVEY_SERIAL && text[5] != '\0')
        kinds |= SURVEY_FRACTION;
    if (isalpha((unsigned char)*text))
        kinds |= (survey_is_among(text, " trade quote orderbook bar ") ? SURVEY_TYPE : 0) |
                 (survey_is_among(text, " bid ask a bids asks offer ") ? SURVEY_BOOK_SIDE : 0) |
                 (survey_is_among(text, " buy b buyer sell s seller a bid ask ") ? SURVEY_SIDE : 0);
    if (text[strspn(text, "0.")] != '\0' && !survey_is_among(text, " false f no n none null "))
        kinds |= SURVEY_SET;
    if (look != NUMBER_NONE && text[strspn(text, DIGITS ".-+eE")] != '\0')
        kinds |= SURVEY_ADORNED;
    kinds = survey_evidence_add(c, record, text, look, kinds);
    utf8_make_plain(text);
    if (c->longest == 0) {
        strcpy(c->first, text);
        c->first_kinds = kinds;
    }
    if ((kinds & ~c->kinds & SURVEY_EPOCH) != 0)
        c->unit = unit;
    c->has_other_unit |= (kinds & SURVEY_EPOCH) != 0 && unit != c->unit;
    if (look >= NUMBER_MAY_POINT && c->doubt[0] == '\0')
        strcpy(c->doubt, text);
    if ((kinds & ~c->kinds & ODD_KINDS) != 0)
        strcpy(c->odd, text);
    c->kinds |= kinds;
    c->looks |= look;
    c->longest = bytes > c->longest ? bytes : c->longest;
}

static void names_take(struct survey *s, const struct csv_row *row)
{
    for (s->columns = 0; s->columns < row->cells; s->columns++) {
        const char *name = row->text + row->cell[s->columns].at;
        char *to = s->column[s->columns].name;
        size_t bytes;

        snprintf(to, SURVEY_NAME_BYTES, "%s", name + strspn(name, " \t"));
        for (bytes = strlen(to); bytes > 0 && isspace((unsigned char)to[bytes - 1]);)
            to[--bytes] = '\0';
    }
}

/* A row without a digit, such as one with units, is no event and says nothing about the others. */
static bool has_digit(const struct csv_row *row)
{
    for (unsigned i = 0; i < row->cells; i++) {
        if (strpbrk(row->text + row->cell[i].at, DIGITS) != NULL)
            return true;
    }
    return false;
}

void survey_row_add(struct survey *s, const struct csv_row *row)
{
    for (unsigned i = 0; i < row->cells && i < s->columns; i++) {
        const char *text = row->text + row->cell[i].at; /* a reader may have cut off its blanks */

        survey_value_add(&s->column[i], s->records, text, strnlen(text, row->cell[i].bytes));
    }
    s->records++;
}

/* A spreadsheet labels a subtotal with the value of the rows above it. */
static bool is_subtotal(const struct survey *s, const struct csv_row *row)
{
    for (unsigned i = 0; i < row->cells && i < s->columns; i++) {
        const char *text = row->text + row->cell[i].at;
        const size_t bytes = read_csv_total_bytes(text, row->cell[i].bytes);

        if (bytes > 0 && XXH3_64bits(text, bytes) == s->column[i].last_digest)
            return true;
    }
    return false;
}

/* Does --only take the row? A column that the table lacks is reported later. */
static bool is_row_taken(const struct survey *s, const struct csv_row *row)
{
    for (unsigned i = 0; s->filter != NULL && i < s->filter->onlys; i++) {
        const unsigned cell = (unsigned)survey_find(s, s->filter->only[i].column);

        if (cell < row->cells &&
            !table_only_takes(&s->filter->only[i], row->text + row->cell[cell].at,
                              row->cell[cell].bytes))
            return false;
    }
    return true;
}

static bool is_object_taken(const struct survey *s, const struct json_tree *tree)
{
    for (unsigned i = 0; s->filter != NULL && i < s->filter->onlys; i++) {
        const char *text = "";
        size_t bytes = 0;

        JSON_EACH (n, tree, &tree->node[1]) {
            if (tree->node[1].value.kind != VALUE_OBJECT || n->value.kind == VALUE_NULL ||
                n->value.kind >= VALUE_LIST || !csv_name_is(n->name, s->filter->only[i].column))
                continue;
            text = n->value.kind == VALUE_TRUE    ? "true"
                   : n->value.kind == VALUE_FALSE ? "false"
                                                  : n->value.text;
            bytes = n->value.kind >= VALUE_NUMBER ? n->value.bytes : strlen(text);
        }
        if (!table_only_takes(&s->filter->only[i], text, bytes))
            return false;
    }
    return true;
}

static int table_survey(struct survey *s, struct layout *l, const char *names,
                        const struct table_options *filter)
{
    struct csv_row *row = layout_rows(l);
    int rc = row != NULL ? 0 : -EINVAL;

    memset(s, 0, sizeof *s);
    s->filter = filter;
    if (rc == 0 && names != NULL) {
        row->separator = ',';
        rc = csv_row_set(row, names);
        row->separator = l->separator;
    } else if (rc == 0 && l->has_header) {
        rc = csv_row_read(row);
    }
    if (rc < 0)
        return -EINVAL;
    names_take(s, row);
    while ((rc = csv_row_read(row)) > 0 || rc == -EINVAL) {
        if (rc < 0 || (s->records == 0 && s->columns > 0 && !has_digit(row)) ||
            layout_is_blank(row->lines.record, row->lines.record_bytes, l->separator) ||
            layout_is_footer(row->lines.record, row->lines.record_bytes, l->separator))
            continue;
        s->has_subtotals |= is_subtotal(s, row);
        if (is_subtotal(s, row) || !is_row_taken(s, row))
            continue;
        if (s->columns == 0)
            s->columns = row->cells;
        if (row->cells == s->columns + 1) {
            const char *last = row->text + row->cell[s->columns].at;

            s->longer_rows++;
            s->filled_longer_rows += last[strspn(last, " \t\r")] != '\0';
        }
        survey_row_add(s, row);
    }
    return 0;
}

int survey_table(struct survey *s, struct layout *l, const struct table_options *o)
{
    const int rc = table_survey(s, l, o->columns, o);

    return rc == 0 && s->records == 0 && o->onlys > 0 ? table_survey(s, l, o->columns, NULL) : rc;
}

int survey_find(const struct survey *s, const char *name)
{
    int found = -1;

    for (unsigned i = 0; i < s->columns; i++) {
        if (*name == '\0' && *s->column[i].name == '\0')
            return (int)i;
        if (strcmp(name, s->column[i].name) == 0 ||
            (found < 0 && csv_name_is(name, s->column[i].name)))
            found = (int)i;
    }
    return found;
}

static void node_add(struct survey_column *c, unsigned record, const struct json_node *node)
{
    c->has_true |= node->value.kind == VALUE_TRUE;
    if (node->value.kind >= VALUE_LIST)
        c->kinds |= SURVEY_NESTED;
    else if (node->value.kind >= VALUE_NUMBER)
        survey_value_add(c, record, node->value.text, node->value.bytes);
}

/* Makes a column of each name, in place of the members of the objects before the first list. */
static void places_name(struct survey *s, const char *names)
{
    memset(s->column, 0, sizeof s->column);
    s->is_by_place = true;
    for (s->columns = 0; names != NULL && s->columns < CSV_COLUMNS_MAX; s->columns++) {
        names += strspn(names, " ");
        const size_t bytes = strcspn(names, ",");

        snprintf(s->column[s->columns].name, SURVEY_NAME_BYTES, "%.*s", (int)bytes, names);
        names = names[bytes] == ',' ? names + bytes + 1 : NULL;
    }
}

static void list_add(struct survey *s, const struct json_tree *tree, const char *names)
{
    unsigned place = 0;

    if (names != NULL && !s->is_by_place)
        places_name(s, names);
    JSON_EACH (value, tree, &tree->node[1]) {
        if (s->is_by_place && place < s->columns)
            node_add(&s->column[place], s->records, value);
        place++;
    }
    s->list_values = s->list_values ?: place;
}

static void member_add(struct survey *s, const struct json_tree *tree,
                       const struct json_node *member)
{
    const struct json_node *inner =
        member->value.kind == VALUE_OBJECT ? json_node_at(tree, member->first) : NULL;
    struct survey_column *c = s->column;

    while (c < s->column + s->columns && strcmp(c->name, member->name) != 0)
        c++;
    if (c == s->column + CSV_COLUMNS_MAX || member->name_bytes >= SURVEY_NAME_BYTES)
        return;
    if (c == s->column + s->columns)
        strcpy(s->column[s->columns++].name, member->name);
    c->has_list |= member->value.kind == VALUE_LIST;
    c->has_row_keys |= inner != NULL && isdigit((unsigned char)inner->name[0]);
    node_add(c, s->records, member);
}

static void json_survey(struct survey *s, const struct layout *l, size_t at, const char *names,
                        const struct table_options *filter)
{
    struct json_tree tree = { 0 };
    struct text_fault fault;

    memset(s, 0, sizeof *s);
    s->records_at = at;
    s->filter = filter;
    for (size_t bytes; (bytes = layout_record(l, &at)) > 0; s->records++) {
        if (json_tree_read_first(&tree, l->text + at - bytes, bytes, &fault) < 0)
            continue;
        if (!is_object_taken(s, &tree)) {
            s->records--;
        } else if (tree.node[1].value.kind == VALUE_LIST) {
            list_add(s, &tree, names);
        } else if (!s->is_by_place) {
            JSON_EACH (member, &tree, &tree.node[1])
                member_add(s, &tree, member);
        }
    }
    json_tree_fini(&tree);
}

void survey_json(struct survey *s, const struct layout *l, size_t at, const struct table_options *o)
{
    json_survey(s, l, at, o->columns, o);
    if (s->records == 0 && o->onlys > 0)
        json_survey(s, l, at, o->columns, NULL);
}

void survey_walk_init(struct survey_walk *w, const struct survey *s, struct layout *l)
{
    *w = (struct survey_walk){ .survey = s, .layout = l, .at = s->records_at };
    w->row = l->kind == LAYOUT_TABLE ? layout_rows(l) : NULL;
}

void survey_walk_fini(struct survey_walk *w) { json_tree_fini(&w->tree); }

bool survey_walk_next(struct survey_walk *w)
{
    const struct layout *l = w->layout;
    struct text_fault fault;

    while (w->row != NULL && csv_row_read(w->row) > 0) {
        if (is_row_taken(w->survey, w->row))
            return true;
    }
    for (size_t bytes; l->kind != LAYOUT_TABLE && (bytes = layout_record(l, &w->at)) > 0;) {
        if (json_tree_read_first(&w->tree, l->text + w->at - bytes, bytes, &fault) >= 0 &&
            (w->tree.node[1].value.kind == VALUE_LIST) == w->survey->is_by_place &&
            is_object_taken(w->survey, &w->tree))
            return true;
    }
    return false;
}

void survey_walk_text(struct survey_walk *w, const struct survey_column *c,
                      char ret[SURVEY_VALUE_BYTES])
{
    unsigned place = 0;

    ret[0] = '\0';
    if (c == NULL)
        return;
    const unsigned wanted = (unsigned)(c - w->survey->column);

    if (w->row != NULL) {
        if (wanted < w->row->cells)
            snprintf(ret, SURVEY_VALUE_BYTES, "%s", w->row->text + w->row->cell[wanted].at);
        return;
    }
    JSON_EACH (n, &w->tree, &w->tree.node[1]) {
        const bool is_wanted =
            w->survey->is_by_place ? place == wanted : strcmp(n->name, c->name) == 0;

        if (is_wanted && n->value.kind >= VALUE_NUMBER && n->value.kind < VALUE_LIST)
            snprintf(ret, SURVEY_VALUE_BYTES, "%.*s", (int)n->value.bytes, n->value.text);
        place++;
    }
}
