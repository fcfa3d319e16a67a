/*
 * scan_body.c - the rows of a type with a schema: which of them are plain, and the cells of their
 * bodies' fields.
 */
#include "cluster/columns/stripe_format.h"
#include "query/engine/scan.h"
#include "schema/body.h"

bool scan_body_fits(const struct stripe *t, const struct stripe_layout *l, const struct schema *s)
{
    bool has_member[UINT8_MAX + 1] = { false }; /* by oneof */

    for (unsigned k = 0; k < l->steps; k++) {
        const struct stripe_column *c = &t->column[l->step[k]];
        const struct schema_field *f =
            c->detail == STRIPE_IN_BODY ? schema_numbered(s->field, c->field) : NULL;

        if (f == NULL || schema_is_list(f))
            continue;
        if (c->kind != f->wire || has_member[f->oneof])
            return false;
        has_member[f->oneof] = f->oneof != 0;
    }
    return true;
}

/* A column has 0 where a row lacks the field, so only then the row's layout has to tell. */
void scan_body_cells(const struct scan *s, const struct schema_field *f, const struct scan_row *row,
                     uint32_t n, struct body_cell *ret)
{
    const unsigned column = stripe_find_column(s->stripe, STRIPE_IN_BODY, f->number, f->wire);
    const uint64_t number_mask = f->wire == WIRE_LENGTH ? UINT32_MAX : UINT64_MAX;
    const bool is_optional = f->label == SCHEMA_OPTIONAL;

    assert(f->depth == 1 && !schema_is_list(f) && (s->fields & EVENT_BODY_BIT(f->number)) != 0);
    for (uint32_t i = 0; i < n; i++) {
        const struct stripe_vector *of_chunk = s->vector[row[i].chunk];
        const uint64_t value = stripe_value(&of_chunk[column], row[i].row);

        ret[i] = (struct body_cell){ value & number_mask,
                                     of_chunk[column].text + ((value & ~number_mask) >> 32) };
        if (is_optional && value == 0) {
            const struct stripe_layout *l =
                &s->stripe->layout[stripe_value(&of_chunk[STRIPE_LAYOUT], row[i].row)];

            if (column == STRIPE_ABSENT || l->steps == 0 ||
                memchr(l->step, (int)column, l->steps) == NULL)
                ret[i].data = NULL;
        }
    }
}
