/*
 * mapping_rows.c - feeds a mapper with the header and the rows of a table.
 */
#include "import/mapping/mapping_rows.h"

#include <errno.h>
#include <string.h>

/* Skips empty lines. */
static int row_read(struct csv_row *row)
{
    int rc;

    while ((rc = csv_row_read(row)) > 0 && row->cells == 1 &&
           (row->cell[0].quoted ? 0 : strspn(row->text + row->cell[0].at, " \t")) >=
               row->cell[0].bytes)
        continue;
    return rc;
}

int mapping_rows_open(struct mapping_rows *r, struct mapper *x, const struct mapping *m,
                      const struct input *in)
{
    *r = (struct mapping_rows){ .mapper = x, .needs_header = !mapping_has_columns(m) };
    if (csv_row_init(&r->row, in, r->error, sizeof r->error) < 0)
        return -ENOMEM;
    r->row.separator = in->separator != 0 ? in->separator : mapping_separator(m);
    return 0;
}

void mapping_rows_close(struct mapping_rows *r) { csv_row_fini(&r->row); }

int mapping_rows_next(struct mapping_rows *r)
{
    struct mapping_fault fault;
    int rc = row_read(&r->row);

    if (rc == -EINVAL && r->row.columns == 0 && r->needs_header)
        return -EILSEQ;
    if (rc > 0 && r->row.columns == 0) {
        rc = mapper_header(r->mapper, &r->row, &fault);
        if (rc < 0) {
            csv_row_fail(&r->row, ": %s", fault.sentence);
            return -EILSEQ;
        }
        r->row.columns = mapper_columns(r->mapper);
        rc = rc > 0 ? row_read(&r->row) : 1;
    }
    if (rc == -EINVAL)
        mapper_row_lose(r->mapper);
    if (rc <= 0)
        return rc;
    return mapper_row(r->mapper, &r->row, r->row.line_number) < 0 ? -ECANCELED : 1;
}
