/*
 * mapping_rows.c - feeds a mapper with the header and the rows of a table.
 */
#include "import/mapping/mapping_rows.h"

#include <errno.h>
#include <string.h>

#include "import/csv/number_style.h"
#include "import/event_form_private.h"
#include "import/mapping/mapper_private.h"
#include "import/undefined.h"

/* --- lines within quotes ---------------------------------------------------------------------- */

/* What cells say about being a row, as bits. Looking changes nothing that later rows depend on. */
enum { SIGN_FOR = 1, SIGN_AGAINST = 2 };

/* Only times and prices are signs. Reading a price would settle the style of the file's numbers. */
static unsigned field_signs(struct mapper *x, const struct mapping_field *f)
{
    const struct json_node *n = NULL;

    f = f->level != NULL ? &f->level[LEVEL_PRICE] : f;
    const struct mapping_path *p = mapper_try(x, &x->row, f->from, &n);

    if (p != NULL ? p->base == BASE_FILE : f->parts.at == NULL)
        return 0;
    if (f->member == TIMESTAMP) {
        struct mapping_field time = *f;

        time.fallback.bytes = x->made_bytes = x->used = 0;
        const int rc = mapper_field_take(x, &x->row, &time, NULL);

        return rc > 0 ? SIGN_FOR : rc < 0 ? SIGN_AGAINST : 0;
    }
    if ((BIT(f->member) & PRICES) == 0 || p == NULL || f->extract != NULL || f->values.at != NULL)
        return 0;
    const struct text v = mapper_scalar(n);

    if (mapping_word_find(f->none, v) != NULL || is_undefined(v.at, v.bytes))
        return 0;
    return number_look(v.at, v.bytes) != NUMBER_NONE ? SIGN_FOR : SIGN_AGAINST;
}

static unsigned event_signs(struct mapper *x, const struct mapping_case *k)
{
    struct quick_json *q = &x->draft->event;
    const struct json_node *n;
    unsigned signs = 0;

    q->type = k->field[0]->type;
    if (q->type == 0 && mapper_try(x, &x->row, k->field[0]->from, &n) != NULL) {
        const struct mapping_word *w = mapping_word_find(k->field[0]->values, mapper_scalar(n));

        q->type = mapping_type_find(x->mapping, w != NULL ? w->means : mapper_scalar(n));
        signs = w != NULL || q->type != 0 ? SIGN_FOR : 0;
    }
    q->detail = form_detail_of_type(q->type);
    for (uint32_t i = 1; i < k->fields; i++) {
        if (k->field[i]->details == 0 || (k->field[i]->details & mapper_detail_bit(q)) != 0)
            signs |= field_signs(x, k->field[i]);
    }
    return signs;
}

/* A value that chooses a case counts like a type. A row that gives no event has no fields of its
 * own, so those of all cases are tried, and an unreadable time outweighs the prices. */
static unsigned cells_signs(struct mapper *x, const struct csv_row *row)
{
    const struct mapping *m = x->mapping;
    const struct mapping_case *k = &m->kase[0];
    unsigned signs = 0, times = 0, prices = 0;

    if (mapper_cells_take(x, row) < 0)
        return SIGN_AGAINST;
    x->scope = (struct scope){ .root = &x->row, .record = &x->row };
    x->level_number = 0;
    mapper_names_note(x, &x->row);
    while (k != NULL && k->first != NULL) {
        for (k = k->first; k != NULL && (!mapper_case_fits(x, k) || mapper_is_off_path(x, k));)
            k = k->next;
        if (k != NULL && k->test != k->tests_end && k->test->kind == TEST_IS &&
            !k->test->is_negated)
            signs = SIGN_FOR;
    }
    if (k != NULL && k->skip == NULL && k->refuse == NULL)
        return signs | event_signs(x, k);
    for (const struct mapping_field *f = m->field; f < &m->field[m->fields]; f++)
        *(f->member == TIMESTAMP ? &times : &prices) |= field_signs(x, f);
    return signs | (times == SIGN_AGAINST ? 0 : (times | prices) & SIGN_FOR);
}

static bool is_row(void *context)
{
    struct mapping_rows *r = context;
    struct csv_row *row = &r->row;
    struct mapping_fault fault;

    if (row->lines.in.has_end_separator && row->cells > 1 && row->cell[row->cells - 1].bytes == 0)
        row->cells--;
    /* Without a header, the quote may be in the first row, which chooses the columns. */
    if (row->columns == 0 && (r->needs_header || mapper_header(r->mapper, row, &fault) != 0))
        return false;
    return cells_signs(r->mapper, row) == SIGN_FOR;
}

static int stray_quote_fail(struct csv_row *row)
{
    return csv_row_fail(row, ": a quote without its end, in this line or before the next quote, "
                             "takes lines behind it into this row");
}

/* A bad row of several lines must not take a good one with it. */
static int lines_check(struct mapping_rows *r)
{
    if ((cells_signs(r->mapper, &r->row) & SIGN_AGAINST) == 0)
        return 1;
    if (csv_row_first_only(&r->row))
        return stray_quote_fail(&r->row);
    csv_row_back(&r->row); /* its cells are gone */
    return csv_row_read(&r->row);
}

/* --- rows ------------------------------------------------------------------------------------- */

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
    r->row.is_row = in->wide == NULL ? is_row : NULL;
    r->row.context = r;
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
        if (rc > 0 && csv_row_first_only(&r->row)) {
            stray_quote_fail(&r->row);
            return -EILSEQ;
        }
        rc = rc > 0 ? row_read(&r->row) : 1;
    }
    if (rc > 0 && r->row.line_count > 1 && r->row.is_row != NULL)
        rc = lines_check(r);
    if (rc == -EINVAL)
        mapper_row_lose(r->mapper);
    if (rc <= 0)
        return rc;
    return mapper_row(r->mapper, &r->row, r->row.line_number) < 0 ? -ECANCELED : 1;
}
