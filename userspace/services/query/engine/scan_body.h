/*
 * scan_body.h - the rows of a type with a schema: which of them are plain, and where a chunk has
 * the fields of their bodies.
 *
 * Thread:  the scan's owner.
 */
#ifndef SLUICE_STORE_QUERY_SCAN_BODY_H
#define SLUICE_STORE_QUERY_SCAN_BODY_H

#include "query/engine/scan.h"
#include "schema/body.h"

/* Would body_split() accept the bodies of this layout? */
bool scan_body_fits(const struct stripe *t, const struct stripe_layout *l, const struct schema *s);

/* Of the loaded columns of these fields, it leaves only those in parts whose every row fits the
 * schema, and joins the others. All that follows needs this first. */
int scan_body_check(struct scan *s, unsigned chunk, uint32_t fields);

/* What the vectors of a scan need for their bodies. It begins as zeros. */
struct scan_bodies {
    const struct schema_field *field[1 + SCHEMA_FIELDS_MAX]; /* whose ways are found */
    struct buffer ways;                                      /* for each of those and each chunk */
    struct buffer lists;                                     /* the cells of the last list */
};

/* Prepares them after the rows were sorted. If the reader names EVENT_BODY, this takes the place of
 * scan_body_check(), and adds that bit to rest[] for each row that is not ordinary. */
int scan_bodies_begin(struct scan_bodies *b, struct scan *s, uint32_t *rest);
void scan_bodies_fini(struct scan_bodies *b);
/* As event_vectors.body, for n plain rows. */
void scan_bodies_cells(struct scan_bodies *b, const struct scan *s, const struct schema_field *f,
                       const struct scan_row *row, uint32_t n, struct body_cell *ret,
                       bool *is_misfit);

/* The place of a field in one chunk. */
struct scan_field {
    /* The vector has the values of `outer`: the field itself, or a message around it. */
    const struct schema_field *outer;
    struct stripe_vector vector;
    /* A row has a value of `outer` if its value in `owner` has a bit of these, or if its layout has
     * the column. With no bits, every row has one. */
    uint64_t bits;
    struct stripe_vector owner;
    unsigned column, chunk;
};

/* f is not inside a list, and is no list of the outer message. */
void scan_body_find(const struct scan *s, unsigned chunk, const struct schema_field *f,
                    struct scan_field *ret);

/* True only if every row has a value of p->outer. */
static inline bool scan_body_all_have(const struct scan_field *p)
{
    return p->bits == 0 || (p->owner.mask == 0 && (p->owner.value[0] & p->bits) != 0);
}

static inline bool scan_body_has(const struct scan *s, const struct scan_field *p, uint32_t row)
{
    if (p->bits == 0 || (stripe_value(&p->owner, row) & p->bits) != 0)
        return true;
    const struct stripe_layout *l =
        &s->stripe->layout[stripe_value(&s->vector[p->chunk][STRIPE_LAYOUT], row)];

    return p->column != STRIPE_ABSENT && l->steps > 0 &&
           memchr(l->step, (int)p->column, l->steps) != NULL;
}

/* One cell as of event_vectors.body, where the vector has messages or wrappers as texts. f may be
 * a message. */
struct body_cell scan_body_cell(const struct scan *s, const struct scan_field *p,
                                const struct schema_field *f, uint32_t row, bool *is_misfit);
/* As scan_bodies_cells(), for a scalar of a scan without vectors. */
void scan_body_cells(const struct scan *s, const struct schema_field *f, const struct scan_row *row,
                     uint32_t n, struct body_cell *ret, bool *is_misfit);

#endif
