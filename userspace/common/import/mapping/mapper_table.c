/*
 * mapper_table.c - finds the column of each path once for a table, and makes records of its rows.
 */
#include <errno.h>
#include <stdlib.h>
#include <strings.h>

#include "import/csv/csv_header.h"
#include "import/event_form_private.h"
#include "import/mapping/mapper_private.h"

#define NAME_BYTES_MAX 256u /* a row that is kept repeats the names */

static inline bool is_blank(char c) { return c == ' ' || c == '\t'; }

static inline struct text cell_text(const struct csv_row *row, unsigned i)
{
    const char *at = row->text + row->cell[i].at, *end = at + row->cell[i].bytes;

    if (at < end && ((uint8_t)at[0] <= ' ' || (uint8_t)end[-1] <= ' ') && !row->cell[i].quoted) {
        while (at < end && is_blank(*at))
            at++;
        while (at < end && is_blank(end[-1]))
            end--;
    }
    return (struct text){ at, (uint32_t)(end - at) };
}

/* --- the header ------------------------------------------------------------------------------- */

static void column_add(struct mapper *x, const char *name)
{
    x->cell[++x->columns] = (struct json_node){ .value.kind = VALUE_TEXT,
                                                .name = name,
                                                .name_bytes = (uint32_t)strlen(name) };
    x->nameless_columns += name[0] == '\0';
}

static int names_take(struct mapper *x, const struct csv_row *row)
{
    char *at;

    if (x->header == NULL && (x->header = malloc(CSV_COLUMNS_MAX * (NAME_BYTES_MAX + 1))) == NULL)
        return mapper_refuse(x, "", "there is no memory for the header");
    at = x->header;
    for (unsigned i = 0; i < row->cells; i++) {
        const struct text name = cell_text(row, i);

        if (name.bytes > NAME_BYTES_MAX)
            return mapper_refuse(x, "", "the name of column %u is longer than %u bytes", i + 1,
                                 NAME_BYTES_MAX);
        *(char *)mempcpy(at, name.at, name.bytes) = '\0';
        for (unsigned before = 1; before <= i && at[0] != '\0'; before++) {
            if (strcmp(x->cell[before].name, at) == 0)
                return mapper_refuse(x, "", "the column \"%.40s\" is there twice", at);
        }
        column_add(x, at);
        at += name.bytes + 1;
    }
    if (x->columns == 1 && strpbrk(x->header, ",;|\t") != NULL)
        return mapper_refuse(x, "",
                             "the header is one column; the mapping's key separator has to name "
                             "the character between its names");
    return 0;
}

/* OKX adds each name in Chinese: "price/\u4ef7\u683c". */
static bool is_first_of_two(struct text column, const char *name)
{
    const size_t bytes = strlen(name);

    return column.bytes > bytes + 1 && strncasecmp(column.at, name, bytes) == 0 &&
           column.at[bytes] == '/' && (uint8_t)column.at[bytes + 1] > 127;
}

static bool has_a_name_of(const struct csv_row *row, const struct yaml_node *list)
{
    for (const struct yaml_node *n = list->first; n != NULL; n = n->next) {
        for (unsigned i = 0; i < row->cells && n->text[0] != '\0'; i++) {
            const struct text cell = cell_text(row, i);

            if (form_is_word(n->text, cell.at, cell.bytes) || is_first_of_two(cell, n->text))
                return true;
        }
    }
    return false;
}

/* The mapping's list with as many names as the row has cells, or else its first one. Returns NULL
 * if the row is a header. */
static const struct yaml_node *columns_choose(const struct mapping *m, const struct csv_row *row)
{
    const bool has_several = m->columns->first->type == YAML_SEQUENCE;
    const struct yaml_node *list = has_several ? m->columns->first : m->columns, *chosen = list;

    for (; list != NULL; list = has_several ? list->next : NULL) {
        unsigned names = 0;

        if (m->may_have_header && has_a_name_of(row, list))
            return NULL;
        for (const struct yaml_node *n = list->first; n != NULL; n = n->next)
            names++;
        chosen = names == row->cells ? list : chosen;
    }
    return chosen;
}

static void numbered_find(struct mapper *x, const struct mapping_path *p)
{
    const size_t before = (size_t)(strstr(p->text, "{n}") - p->text);
    uint64_t n;

    memset(x->numbered[p->slot], 0, sizeof x->numbered[0]);
    for (unsigned i = 1; i <= x->columns; i++) {
        const char *name = x->cell[i].name;
        const size_t digits =
            strncmp(name, p->text, before) == 0 ? strspn(name + before, "0123456789") : 0;

        if (digits == 0 || strcmp(name + before + digits, p->text + before + strlen("{n}")) != 0 ||
            text_uint64(name + before, digits, &n) < 0 || n >= CSV_COLUMNS_MAX)
            continue;
        x->found_slots |= 1u << p->slot;
        x->numbered[p->slot][n] = (uint16_t)i;
        x->level_numbers = n >= x->level_numbers ? (unsigned)n + 1 : x->level_numbers;
    }
}

/* Returns NULL for a path that does not lead to one column. */
static const struct json_node *cell_find(const struct mapper *x, const struct mapping_path *p)
{
    const bool is_one_step = p->end - p->step == 1;

    if (p->base > BASE_ROOT || p->step == p->end)
        return NULL;
    for (const struct json_node *n = &x->cell[1]; n <= &x->cell[x->columns]; n++) {
        if (is_one_step ? mapper_has_name(n, p->step)
                        : x->mapping->is_extended && strcmp(n->name, p->text) == 0)
            return n;
    }
    /* People change the case and the blanks of a vendor's names, and it is still recognised. */
    for (unsigned i = 1; x->mapping->recognise != NULL && i <= x->columns; i++) {
        const char *name = is_one_step && p->step->name ? p->step->name : p->text;

        if (csv_name_is(x->cell[i].name, name) ||
            is_first_of_two(mapping_text(x->cell[i].name), name))
            return &x->cell[i];
    }
    return is_one_step && p->step->name == NULL && p->step->number < x->columns &&
                   x->mapping->is_extended
               ? &x->cell[1 + p->step->number]
               : &x->cell[0];
}

/* Does the mapping name a column that the header may have in another encoding? */
static bool is_lost_by_encoding(const struct mapper *x, const struct csv_row *row,
                                const struct mapping_path *p)
{
    bool is_ascii = true, is_utf8 = true;

    if (x->cell_of[p->number] != &x->cell[0])
        return false;
    for (const char *at = p->text; *at != '\0'; at++)
        is_ascii &= (uint8_t)*at < 0x80;
    for (unsigned i = 0; !is_ascii && i < row->cells; i++)
        is_utf8 &= utf8_valid(row->text + row->cell[i].at, row->cell[i].bytes);
    return !is_utf8;
}

int mapper_header(struct mapper *x, const struct csv_row *row, struct mapping_fault *fault)
{
    const struct mapping *m = x->mapping;
    const struct yaml_node *list = m->columns != NULL ? columns_choose(m, row) : NULL;

    x->is_table = true;
    x->columns = x->nameless_columns = x->level_numbers = x->found_slots = 0;
    x->cell[0].value.kind = VALUE_TEXT;
    x->row.value.kind = VALUE_OBJECT;
    if (list == NULL && names_take(x, row) < 0) {
        *fault = x->fault;
        return -EINVAL;
    }
    for (const struct yaml_node *n = list != NULL ? list->first : NULL;
         n != NULL && x->columns < CSV_COLUMNS_MAX; n = n->next)
        column_add(x, n->text);
    for (const struct mapping_path *p = m->path; p < &m->path[m->paths]; p++) {
        x->cell_of[p->number] = p->base == BASE_FILE ? &x->file_part[p->slot] : cell_find(x, p);
        if (p->base == BASE_NUMBERED)
            numbered_find(x, p);
        if (list == NULL && is_lost_by_encoding(x, row, p)) {
            mapper_refuse(x, "", CSV_HEADER_NOT_UTF8);
            *fault = x->fault;
            return -EINVAL;
        }
    }
    return list == NULL;
}

unsigned mapper_columns(const struct mapper *x) { return x->columns; }

static bool paths_read(const struct mapper *x, struct mapping_paths paths, unsigned cell)
{
    for (const struct mapping_path *p = paths.at; p != paths.end; p++) {
        for (unsigned n = 0; p->base == BASE_NUMBERED && n < x->level_numbers; n++) {
            if (x->numbered[p->slot][n] == cell)
                return true;
        }
        if (x->cell_of[p->number] == &x->cell[cell])
            return true;
    }
    return false;
}

const char *mapper_column_describe(const struct mapper *x, unsigned column, char *ret, size_t bytes)
{
    const struct mapping *m = x->mapping;

    *ret = '\0';
    for (const struct mapping_field *f = m->field; f < &m->field[m->fields]; f++) {
        if (f->name != NULL && strstr(ret, f->name) == NULL &&
            (paths_read(x, f->from, column + 1) || paths_read(x, f->parts, column + 1) ||
             paths_read(x, f->date, column + 1)))
            snprintf(ret + strlen(ret), bytes - strlen(ret), "%s%s", *ret ? ", " : "", f->name);
    }
    return x->cell[column + 1].name;
}

/* --- rows ------------------------------------------------------------------------------------- */

char *mapper_row_put(struct mapper *x, char to[MAPPER_RECORD_BYTES_MAX],
                     bool (*wanted)(const struct mapper *x, const struct json_node *n))
{
    char *at = to;

    *at++ = '{';
    for (const struct json_node *n = &x->cell[1]; n <= &x->cell[x->columns]; n++) {
        if (n->value.bytes == 0 || (wanted != NULL && !wanted(x, n)))
            continue;
        if (!utf8_valid(n->name, n->name_bytes)) {
            mapper_refuse(x, "", "column %u: is not UTF-8 text", (unsigned)(n - x->cell));
            return NULL;
        }
        if ((size_t)(to + MAPPER_RECORD_BYTES_MAX - at) <
            6 * ((size_t)n->name_bytes + n->value.bytes) + 8) {
            mapper_refuse(x, "", "the row is too long for an event");
            return NULL;
        }
        if (at > to + 1)
            *at++ = ',';
        at += text_json_put(at, n->name, n->name_bytes);
        *at++ = ':';
        at += text_json_put(at, n->value.text, n->value.bytes);
    }
    *at++ = '}';
    return at;
}

static int cells_check(struct mapper *x)
{
    unsigned nameless = 0; /* such a column with a value */

    for (unsigned i = 1; i <= x->columns; i++) {
        const struct json_node *n = &x->cell[i];

        if (n->value.bytes > 0 && n->name_bytes == 0 && nameless > 0)
            return mapper_refuse(
                x, "", "columns %u and %u have no name; the header has to be the first line",
                nameless, i);
        nameless = n->value.bytes > 0 && n->name_bytes == 0 ? i : nameless;
        if (!utf8_valid(n->value.text, n->value.bytes))
            return mapper_refuse(x, "", "column %u: is not UTF-8 text", i);
    }
    return 0;
}

static bool is_ascii(const char *at, size_t bytes)
{
    uint64_t all = 0, word;
    size_t i = 0;

    for (; i + sizeof word <= bytes; i += sizeof word) {
        memcpy(&word, at + i, sizeof word);
        all |= word;
    }
    for (; i < bytes; i++)
        all |= (uint8_t)at[i];
    return (all & 0x8080808080808080u) == 0;
}

int mapper_cells_take(struct mapper *x, const struct csv_row *row)
{
    const unsigned cells = row->cells;
    const char *end;

    if (cells != x->columns)
        return mapper_refuse(x, "", "%u cells, and the table has %u columns", cells, x->columns);
    for (unsigned i = 0; i < cells; i++) {
        struct json_node *n = &x->cell[i + 1];
        const struct text v = cell_text(row, i);

        n->value.text = v.at;
        n->value.bytes = v.bytes;
        n->at = row->cell[i].at; /* with its blanks */
        n->end = n->at + row->cell[i].bytes;
    }
    x->text = row->text;
    if ((x->nameless_columns > 1 ||
         !is_ascii(x->text + x->cell[1].at, x->cell[cells].end - x->cell[1].at)) &&
        cells_check(x) < 0)
        return -EINVAL;
    if (!x->mapping->reads_whole_row)
        return 0;
    end = mapper_row_put(x, x->plain, NULL);
    x->row.end = end != NULL ? (uint32_t)(end - x->plain) : 0;
    return end != NULL ? 0 : -EINVAL;
}

bool mapper_has_column(const struct mapper *x, const char *name)
{
    for (unsigned i = 1; x->is_table && i <= x->columns; i++) {
        if (csv_name_is(x->cell[i].name, name))
            return true;
    }
    return false;
}

void mapper_row_lose(struct mapper *x)
{
    if (x->holds)
        mapper_book_lose(x, x->held);
    mapper_orders_lose(x);
}

int mapper_row(struct mapper *x, const struct csv_row *row, uint64_t line)
{
    x->line = line;
    x->events = 0;
    if (mapper_cells_take(x, row) == 0) {
        mapper_record(x, &x->row);
        return x->stopped;
    }
    mapper_row_lose(x);
    mapper_give_fault(x, line);
    return x->stopped;
}
