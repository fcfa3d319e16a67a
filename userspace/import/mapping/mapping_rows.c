/*
 * mapping_rows.c - reads a table's header and rows, and writes each row as a JSON object.
 */
#include "import/mapping/mapping_rows.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "import/mapping/mapping_private.h"

#define NAME_BYTES_MAX 256u /* each row repeats the names, so its time grows with them */

/* Terminates the cell in its place. */
static struct text cell_get(struct csv_row *row, unsigned i)
{
    char *at = row->text + row->cell[i].at, *end = at + row->cell[i].bytes;

    while (!row->cell[i].quoted && at < end && (*at == ' ' || *at == '\t'))
        at++;
    while (!row->cell[i].quoted && at < end && (end[-1] == ' ' || end[-1] == '\t'))
        end--;
    *end = '\0';
    row->cell[i].bytes = (uint32_t)(end - row->text) - row->cell[i].at;
    return (struct text){ at, (uint32_t)(end - at) };
}

/* Skips empty lines. */
static int row_read(struct csv_row *row)
{
    int rc;

    while ((rc = csv_row_read(row)) > 0 && row->cells == 1 && cell_get(row, 0).bytes == 0)
        continue;
    return rc;
}

static int header_read(struct mapping_rows *r)
{
    struct csv_row *row = &r->row;
    const int rc = row_read(row);
    char *at;

    if (rc <= 0)
        return rc;
    at = r->header = malloc(CSV_ROW_BYTES_MAX + 1);
    if (at == NULL)
        return -ENOMEM;
    for (; r->columns < row->cells; r->columns++) {
        r->name[r->columns] = at;
        at = stpcpy(at, cell_get(row, r->columns).at) + 1;
        if (strlen(r->name[r->columns]) > NAME_BYTES_MAX)
            return csv_row_fail(row, ": the name of column %u is longer than %u bytes",
                                r->columns + 1, NAME_BYTES_MAX);
        for (unsigned i = 0; i < r->columns && r->name[r->columns][0] != '\0'; i++) {
            if (strcmp(r->name[i], r->name[r->columns]) == 0)
                return csv_row_fail(row, ": the column \"%.40s\" is there twice", r->name[i]);
        }
    }
    if (r->columns == 1 && strpbrk(r->name[0], ",;|\t") != NULL)
        return csv_row_fail(row, ": the header is one column; the mapping's key separator has to "
                                 "name the character between its names");
    return 0;
}

int mapping_rows_open(struct mapping_rows *r, const struct mapping *m, const struct input *in)
{
    int e;

    *r = (struct mapping_rows){ .object = malloc(MAPPER_OBJECT_BYTES_MAX) };
    if (csv_row_init(&r->row, in, r->error, sizeof r->error) < 0 || r->object == NULL)
        return -ENOMEM;
    r->row.separator = in->separator != 0 ? in->separator : m->separator;
    for (const struct yaml_node *n = m->columns != NULL ? m->columns->first : NULL;
         n != NULL && r->columns < CSV_COLUMNS_MAX; n = n->next)
        r->name[r->columns++] = n->text;
    e = m->columns == NULL ? header_read(r) : 0;
    r->row.columns = r->columns;
    return e;
}

void mapping_rows_close(struct mapping_rows *r)
{
    csv_row_fini(&r->row);
    free(r->header);
    free(r->object);
    r->header = r->object = NULL;
}

int mapping_rows_next(struct mapping_rows *r)
{
    const char *const end = r->object + MAPPER_OBJECT_BYTES_MAX;
    const int rc = row_read(&r->row);
    char *at = r->object;
    unsigned nameless = 0; /* such a column with a value, from 1 */

    if (rc <= 0)
        return rc;
    if (r->row.cells != r->columns)
        return csv_row_fail(&r->row, ": %u cells, and the table has %u columns", r->row.cells,
                            r->columns);
    *at++ = '{';
    for (unsigned i = 0; i < r->columns; i++) {
        const struct text cell = cell_get(&r->row, i);
        const size_t name_bytes = strlen(r->name[i]);

        if (cell.bytes == 0)
            continue;
        if (name_bytes == 0 && nameless > 0)
            return csv_row_fail(
                &r->row, ": columns %u and %u have no name; the header has to be the first line",
                nameless, i + 1);
        nameless = name_bytes == 0 ? i + 1 : nameless;
        if (!utf8_valid(cell.at, cell.bytes) || !utf8_valid(r->name[i], name_bytes))
            return csv_row_fail(&r->row, ", column %u: is not UTF-8 text", i + 1);
        if ((size_t)(end - at) < 6 * (name_bytes + cell.bytes) + 8)
            return csv_row_fail(&r->row, ": the row is too long for an event");
        if (at > r->object + 1)
            *at++ = ',';
        at += text_json_put(at, r->name[i], name_bytes);
        *at++ = ':';
        at += text_json_put(at, cell.at, cell.bytes);
    }
    *at++ = '}';
    r->object_bytes = (size_t)(at - r->object);
    return 1;
}
