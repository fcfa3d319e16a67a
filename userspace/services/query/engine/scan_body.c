/*
 * scan_body.c - see scan_body.h.
 */
#include "query/engine/scan_body.h"

#include "base/clock.h"
#include "base/utf8.h"
#include "cluster/columns/stripe_format.h"

/* All parts of a field together then stay below BODY_VALUES_MAX. */
#define PART_VALUES_MAX ((BODY_VALUES_MAX - SCHEMA_FIELDS_MAX) / STRIPE_PARTS_MAX)

enum { SECONDS = 1, NANOS }; /* the fields of a Timestamp */

static const uint64_t zero[1 + STRIPE_SLACK_BYTES / sizeof(uint64_t)];
static const struct stripe_vector absent = { zero, .text = (const uint8_t *)zero };

/* --- checking --------------------------------------------------------------------------------- */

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

static struct body_cell cell_of(const struct stripe_vector *v, unsigned wire, uint32_t row)
{
    const uint64_t value = stripe_value(v, row);

    return wire == WIRE_LENGTH ? (struct body_cell){ (uint32_t)value, v->text + (value >> 32) }
                               : (struct body_cell){ value, v->text };
}

/* Only times from 1970 to 2262 count, which a cell can have as body_in_ns. */
static bool times_fit(const struct stripe_vector *v)
{
    for (const struct stripe_part *p = v->part; p < v->part + v->parts; p++)
        if (p->column.field > NANOS || p->column.kind != WIRE_VARINT ||
            p->vector.highest >= (p->column.field == SECONDS ? INT64_MAX / NS_PER_S : NS_PER_S))
            return false;
    return true;
}

static bool is_ascii(const uint8_t *text, size_t bytes)
{
    uint8_t all = 0;

    for (size_t i = 0; i < bytes; i++)
        all |= text[i];
    return all < 0x80;
}

static bool values_fit(const struct schema_field *f, const struct stripe_vector *v, uint32_t rows)
{
    /* A negative int32 is above those that do not fit. */
    if (f->wire != WIRE_LENGTH
            ? body_number_fits(f, v->highest) &&
                  (v->highest <= INT32_MAX || (f->kind != SCHEMA_INT32 && f->kind != SCHEMA_ENUM))
            : f->kind == SCHEMA_BYTES ||
                  (f->kind == SCHEMA_STRING && is_ascii(v->text, v->highest)))
        return true;
    for (uint32_t i = 0; i < rows; i++) {
        struct body_check check = { 0 };

        if ((i == 0 || stripe_value(v, i) != stripe_value(v, i - 1)) &&
            (!body_check_field(&check, f, cell_of(v, f->wire, i)) ||
             check.values > PART_VALUES_MAX))
            return false;
    }
    return true;
}

/* Has a row two of these fields? */
static bool has_two(const struct stripe_vector *v, uint64_t fields, uint32_t rows)
{
    for (uint32_t i = 0; (fields & (fields - 1)) != 0 && i < rows; i++) {
        const uint64_t has = stripe_value(v, i) & fields;

        if ((has & (has - 1)) != 0)
            return true;
    }
    return false;
}

/* Would body_check_field() accept every row? With a list or a wrapper, it does not find out. */
static bool parts_fit(const struct schema_field *f, const struct stripe_vector *v, uint32_t rows)
{
    uint64_t members[UINT8_MAX + 1] = { 0 }; /* by oneof */

    if (schema_is_list(f) || f->kind != SCHEMA_MESSAGE)
        return !schema_is_list(f) && f->kind == SCHEMA_TIMESTAMP && times_fit(v);
    for (const struct stripe_part *p = v->part; p < v->part + v->parts; p++) {
        const struct schema_field *in = schema_numbered(f, p->column.field);

        if (in == NULL)
            continue;
        if (schema_is_list(in) || in->form != SCHEMA_BARE || p->column.kind != in->wire ||
            !(p->vector.parts > 0 ? parts_fit : values_fit)(in, &p->vector, rows))
            return false;
        members[in->oneof] |= UINT64_C(1) << in->number;
        if (in->oneof != 0 && has_two(v, members[in->oneof], rows))
            return false;
    }
    return true;
}

int scan_body_check(struct scan *s, unsigned chunk, uint32_t fields)
{
    const bool reads_all = (fields & EVENT_BODY_FIELDS) == EVENT_BODY_FIELDS;
    const struct stripe *t = s->stripe;
    int e = 0;

    for (unsigned i = STRIPE_FIELDS; e == 0 && i < t->columns; i++) {
        const struct stripe_vector *v = &s->vector[chunk][i];

        if (v->parts == 0 || (t->column[i].bit & fields) == 0)
            continue;
        const struct schema_field *f =
            s->schema != NULL ? schema_numbered(s->schema->field, t->column[i].field) : NULL;

        if (reads_all || f == NULL || !parts_fit(f, v, t->chunk[chunk].rows))
            e = stripe_join(s->reader, chunk, i);
    }
    return e;
}

/* --- reading ---------------------------------------------------------------------------------- */

static const struct stripe_vector *find_part(const struct stripe_vector *v, uint32_t field,
                                             unsigned kind)
{
    for (const struct stripe_part *p = v->part; p < v->part + v->parts; p++)
        if (p->column.field == field && p->column.kind == kind)
            return &p->vector;
    return &absent;
}

/* A plain field has a value wherever its message has one. */
void scan_body_find(const struct scan *s, unsigned chunk, const struct schema_field *f,
                    struct scan_field *ret)
{
    assert(!schema_is_list(f) && (s->fields & EVENT_BODY_BIT(schema_top(f)->number)) != 0);
    if (f->depth == 1) {
        const unsigned column = stripe_find_column(s->stripe, STRIPE_IN_BODY, f->number, f->wire);
        const struct stripe_vector v = s->vector[chunk][column];

        *ret = (struct scan_field){ f, v,      f->label == SCHEMA_OPTIONAL ? UINT64_MAX : 0,
                                    v, column, chunk };
        return;
    }
    scan_body_find(s, chunk, f->parent, ret);
    if (ret->vector.parts == 0)
        return;
    if (f->label == SCHEMA_OPTIONAL) {
        const bool has_bit = f->number < STRIPE_PART_NUMBERS;

        ret->owner = has_bit ? ret->vector : absent;
        ret->bits = has_bit ? UINT64_C(1) << f->number : UINT64_MAX;
        ret->column = STRIPE_ABSENT;
    }
    ret->outer = f;
    ret->vector = *find_part(&ret->vector, f->number, f->wire);
}

/* The parts fit the scan's schema. A reader's field may be of one that was deleted since, and only
 * then can it be a text here. */
struct body_cell scan_body_cell(const struct scan *s, const struct scan_field *p,
                                const struct schema_field *f, uint32_t row, bool *is_misfit)
{
    const struct body_cell none = { 0 };
    struct body_check check = { 0 };

    if (!scan_body_has(s, p, row))
        return none;
    if (p->vector.parts > 0) {
        *is_misfit = true;
        return none;
    }
    const struct body_cell outer = body_unwrap(p->outer, cell_of(&p->vector, p->outer->wire, row));
    const struct body_node n = body_field(&check, f, p->outer, outer);

    *is_misfit |= check.fault != BODY_FITS;
    return n.field == NULL ? none : (struct body_cell){ n.cell.number, n.cell.data ?: absent.text };
}

/* How the cells of one chunk are made. */
struct making {
    enum { AS_STORED, AS_NS, FROM_MESSAGE } way;
    bool all_have;
    struct stripe_vector value, nanos;
    struct scan_field place;
    /* The cell of a row that lacks the field but has its message, and the place of that message. */
    struct body_cell declared;
    struct scan_field message;
};

static void find_way(const struct scan *s, unsigned chunk, const struct schema_field *f,
                     struct making *ret)
{
    const struct scan_field *p = &ret->place;

    scan_body_find(s, chunk, f, &ret->place);
    ret->all_have = scan_body_all_have(p);
    ret->value = p->vector;
    ret->way =
        p->outer == f && p->vector.parts == 0 && f->form == SCHEMA_BARE ? AS_STORED : FROM_MESSAGE;
    ret->declared = p->outer == f ? f->declared : (struct body_cell){ 0 };
    ret->message.bits = 0;
    if (ret->declared.data != NULL && f->depth > 1)
        scan_body_find(s, chunk, f->parent, &ret->message);
    if (p->vector.parts > 0 && f->kind == SCHEMA_TIMESTAMP) {
        ret->way = AS_NS;
        ret->value = *find_part(&p->vector, SECONDS, WIRE_VARINT);
        ret->nanos = *find_part(&p->vector, NANOS, WIRE_VARINT);
    }
}

/* Another processor has decoded the values, and rows in the order of time take turns among the
 * runs. Unless it is inlined, gcc drops the call as one without effect. */
__attribute__((always_inline)) static inline void prefetch_run(const struct stripe_vector *v,
                                                               uint32_t row)
{
    __builtin_prefetch(&v->value[(row + 8) & v->mask]);
}

void scan_body_cells(const struct scan *s, const struct schema_field *f, const struct scan_row *row,
                     uint32_t n, struct body_cell *restrict ret, bool *is_misfit)
{
    struct making of[STRIPE_CHUNKS_MAX];
    const unsigned wire = f->wire;
    bool is_usual = true;

    assert(schema_is_scalar(f));
    for (unsigned chunk = 0; chunk < s->stripe->chunks; chunk++) {
        if (s->vector[chunk] != NULL) {
            find_way(s, chunk, f, &of[chunk]);
            is_usual &= of[chunk].way == AS_STORED && of[chunk].all_have;
        }
    }
    for (uint32_t i = 0; is_usual && i < n; i++) {
        prefetch_run(&of[row[i].chunk].value, row[i].row);
        ret[i] = cell_of(&of[row[i].chunk].value, wire, row[i].row);
    }
    for (uint32_t i = 0; !is_usual && i < n; i++) {
        const struct making *m = &of[row[i].chunk];
        const uint32_t at = row[i].row;

        prefetch_run(&m->value, at);
        if (!m->all_have && !scan_body_has(s, &m->place, at))
            ret[i] = scan_body_has(s, &m->message, at) ? m->declared : (struct body_cell){ 0 };
        else if (m->way == AS_NS)
            ret[i] = (struct body_cell){
                stripe_value(&m->value, at) * NS_PER_S + stripe_value(&m->nanos, at), body_in_ns
            };
        else if (m->way == AS_STORED)
            ret[i] = cell_of(&m->value, wire, at);
        else
            ret[i] = scan_body_cell(s, &m->place, f, at, &is_misfit[i]);
    }
}
