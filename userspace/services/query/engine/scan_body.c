/*
 * scan_body.c - see scan_body.h.
 */
#include "query/engine/scan_body.h"

#include <errno.h>

#include "base/clock.h"
#include "base/protobuf/short_text.h"
#include "base/utf8.h"
#include "cluster/columns/stripe_format.h"

/* All columns and parts of a body then leave a quarter of BODY_VALUES_MAX to its messages. */
#define CELL_VALUES_MAX  (BODY_VALUES_MAX / 4 * 3 / (STRIPE_COLUMNS_MAX + STRIPE_PARTS_MAX))
#define VARINT_BYTES_MAX 10u
#define SEEN_BITS        8u

enum { SECONDS = 1, NANOS }; /* the fields of a Timestamp */

static const uint64_t zero[1 + STRIPE_SLACK_BYTES / sizeof(uint64_t)];
static const struct stripe_vector absent = { zero, .text = (const uint8_t *)zero };

/* --- checking --------------------------------------------------------------------------------- */

bool scan_body_fits(const struct stripe *t, const struct stripe_layout *l, const struct schema *s)
{
    bool has_member[UINT8_MAX + 1] = { false };    /* by oneof */
    bool has_field[SCHEMA_FIELDS_MAX] = { false }; /* a list may have columns of several kinds */

    for (unsigned k = 0; k < l->steps; k++) {
        const struct stripe_column *c = &t->column[l->step[k]];
        const struct schema_field *f =
            c->detail == STRIPE_IN_BODY ? schema_numbered(s->field, c->field) : NULL;

        if (f == NULL)
            continue;
        if ((c->kind != f->wire && !schema_is_list(f)) || has_member[f->oneof] ||
            has_field[f->place])
            return false;
        has_field[f->place] = true;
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

/* With `is_strict`, these functions also ask whether the values are ordinary (event_vectors.h). */
static bool cell_fits(const struct schema_field *f, struct body_cell cell, bool is_strict)
{
    struct body_check check = { 0 };

    return body_check_field(&check, f, cell) && check.values <= CELL_VALUES_MAX &&
           !(is_strict && (check.has_unknown || check.has_far_time));
}

/* Is it clear without a look at any row? f is bare, and no list. */
static bool surely_fit(const struct schema_field *f, const struct stripe_vector *v, bool is_strict)
{
    if (f->wire == WIRE_LENGTH)
        return f->kind == SCHEMA_BYTES ||
               (f->kind == SCHEMA_STRING && is_ascii(v->text, v->highest));
    for (uint32_t n = 0; is_strict && f->kind == SCHEMA_ENUM && n <= v->highest; n++)
        if (schema_word_name(f, (int32_t)n) == NULL)
            return false;
    /* A negative int32 is above those that do not fit. */
    return body_number_fits(f, v->highest) &&
           (v->highest <= INT32_MAX || (f->kind != SCHEMA_INT32 && f->kind != SCHEMA_ENUM));
}

static bool values_fit(const struct schema_field *f, const struct stripe_vector *v, uint32_t rows,
                       bool is_strict)
{
    if (surely_fit(f, v, is_strict))
        return true;
    for (uint32_t i = 0; i < rows; i++)
        if ((i == 0 || stripe_value(v, i) != stripe_value(v, i - 1)) &&
            !cell_fits(f, cell_of(v, f->wire, i), is_strict))
            return false;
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
static bool parts_fit(const struct schema_field *f, const struct stripe_vector *v, uint32_t rows,
                      bool is_strict)
{
    uint64_t members[UINT8_MAX + 1] = { 0 }; /* by oneof */

    if (schema_is_list(f) || f->kind != SCHEMA_MESSAGE)
        return !schema_is_list(f) && f->kind == SCHEMA_TIMESTAMP && times_fit(v);
    for (const struct stripe_part *p = v->part; p < v->part + v->parts; p++) {
        const struct schema_field *in = schema_numbered(f, p->column.field);

        if (in == NULL && !is_strict)
            continue;
        if (in == NULL || schema_is_list(in) || in->form != SCHEMA_BARE ||
            p->column.kind != in->wire ||
            !(p->vector.parts > 0 ? parts_fit : values_fit)(in, &p->vector, rows, is_strict))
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

        if (reads_all || f == NULL || !parts_fit(f, v, t->chunk[chunk].rows, false))
            e = stripe_join(s->reader, chunk, i);
    }
    return e;
}

/* --- ordinary bodies -------------------------------------------------------------------------- */

static inline bool has_column(const struct scan *s, const struct scan_row *row, unsigned column)
{
    const struct scan_field p = { .bits = UINT64_MAX,
                                  .owner = s->vector[row->chunk][column],
                                  .column = column,
                                  .chunk = row->chunk };

    return scan_body_has(s, &p, row->row);
}

/* A column has a single entry of a list, or its packed numbers, without their tag. They are copied
 * to *room behind one. */
static inline struct body_cell list_cell(const struct stripe_column *c,
                                         const struct stripe_vector *v, uint32_t row,
                                         uint8_t **room)
{
    const struct body_cell value = cell_of(v, stripe_has_texts(c) ? WIRE_LENGTH : c->kind, row);
    uint8_t *const begin = *room, *to;

    if (c->kind == STRIPE_REPEATED)
        return value;
    to = wire_put_varint(begin, c->field << 3 | c->kind);
    if (c->kind == WIRE_VARINT || c->kind == WIRE_LENGTH)
        to = wire_put_varint(to, value.number);
    else
        to = mempcpy(to, &value.number, c->kind == WIRE_FIXED64 ? 8 : 4);
    if (c->kind == WIRE_LENGTH) {
        short_copy(to, value.data, value.number);
        to += value.number;
    }
    *room = to;
    return (struct body_cell){ (uint64_t)(to - begin), begin };
}

/* Notes the chunks whose rows have to be checked one by one, and joins their parts. */
static int find_doubtful(struct scan *s, unsigned column, const struct schema_field *f, bool *ret)
{
    int e = 0;

    for (unsigned chunk = 0; e == 0 && chunk < s->stripe->chunks; chunk++) {
        const struct stripe_vector *v = s->vector[chunk] != NULL ? &s->vector[chunk][column] : NULL;

        if (v == NULL || f == NULL)
            ret[chunk] = v != NULL;
        else if (v->parts == 0)
            ret[chunk] = schema_is_list(f) || f->form != SCHEMA_BARE || !surely_fit(f, v, true);
        else
            ret[chunk] = !parts_fit(f, v, s->stripe->chunk[chunk].rows, true);
        if (ret[chunk] && f != NULL && v->parts > 0)
            e = stripe_join(s->reader, chunk, column);
    }
    return e;
}

/* Marks the rows whose value in this column is not ordinary. It adds the bytes of a list's cells to
 * *list_bytes. A text of a dictionary is checked once. */
static int mark_column(struct scan *s, unsigned column, uint32_t *rest, size_t *list_bytes)
{
    const struct stripe_column *c = &s->stripe->column[column];
    const struct schema_field *f = schema_numbered(s->schema->field, c->field);
    struct body_cell seen[1u << SEEN_BITS] = { { 0 } };
    bool is_doubtful[STRIPE_CHUNKS_MAX];

    if (f != NULL && !schema_is_list(f) && c->kind != f->wire)
        return 0; /* no plain row has it */
    const int e = find_doubtful(s, column, f, is_doubtful);

    if (e < 0 || memchr(is_doubtful, 1, s->stripe->chunks) == NULL)
        return e;
    for (const struct scan_row *row = s->row; row < s->row + s->rows; row++, rest++) {
        if (!is_doubtful[row->chunk] || !has_column(s, row, column))
            continue;
        if (f == NULL) {
            *rest |= EVENT_BODY;
            continue;
        }
        const struct stripe_vector *v = &s->vector[row->chunk][column];
        const struct body_cell stored =
            cell_of(v, stripe_has_texts(c) ? WIRE_LENGTH : c->kind, row->row);
        struct body_cell *known =
            &seen[((uintptr_t)stored.data + stored.number) * 0x9e3779b97f4a7c15u >>
                  (64 - SEEN_BITS)];

        if (schema_is_list(f))
            *list_bytes += 2 * VARINT_BYTES_MAX + (stripe_has_texts(c) ? stored.number : 0);
        if (known->data == stored.data && known->number == stored.number)
            continue;
        if (cell_fits(f,
                      schema_is_list(f) ? list_cell(c, v, row->row, &(uint8_t *){ s->event.data })
                                        : body_unwrap(f, stored),
                      true))
            *known = stored;
        else
            *rest |= EVENT_BODY;
    }
    return 0;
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
    assert((f->depth > 1 || !schema_is_list(f)) &&
           (s->fields & EVENT_BODY_BIT(schema_top(f)->number)) != 0);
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
    enum { AS_STORED, AS_NS, AS_PRESENT, FROM_MESSAGE } way;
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
    if (p->outer == f && f->kind == SCHEMA_MESSAGE)
        ret->way = AS_PRESENT;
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

static void find_ways(const struct scan *s, const struct schema_field *f, struct making *ret)
{
    for (unsigned chunk = 0; chunk < s->stripe->chunks; chunk++)
        if (s->vector[chunk] != NULL)
            find_way(s, chunk, f, &ret[chunk]);
}

static void make_cells(const struct scan *s, const struct schema_field *f, const struct making *of,
                       const struct scan_row *row, uint32_t n, struct body_cell *restrict ret,
                       bool *is_misfit)
{
    const unsigned wire = f->wire;
    bool is_usual = true;

    for (unsigned chunk = 0; chunk < s->stripe->chunks; chunk++)
        is_usual &= s->vector[chunk] == NULL || (of[chunk].way == AS_STORED && of[chunk].all_have);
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
        else if (m->way == AS_STORED)
            ret[i] = cell_of(&m->value, wire, at);
        else if (m->way == AS_NS)
            ret[i] = (struct body_cell){
                stripe_value(&m->value, at) * NS_PER_S + stripe_value(&m->nanos, at), body_in_ns
            };
        else if (m->way == AS_PRESENT)
            ret[i] = (struct body_cell){ 0, absent.text };
        else
            ret[i] = scan_body_cell(s, &m->place, f, at, &is_misfit[i]);
    }
}

void scan_body_cells(const struct scan *s, const struct schema_field *f, const struct scan_row *row,
                     uint32_t n, struct body_cell *ret, bool *is_misfit)
{
    struct making of[STRIPE_CHUNKS_MAX];

    assert(schema_is_scalar(f));
    find_ways(s, f, of);
    make_cells(s, f, of, row, n, ret, is_misfit);
}

/* --- vectors ---------------------------------------------------------------------------------- */

static bool has_field(const struct scan *s, unsigned column, uint32_t fields)
{
    const struct stripe_column *c = &s->stripe->column[column];

    return c->detail == STRIPE_IN_BODY && (c->bit & fields) != 0;
}

int scan_bodies_begin(struct scan_bodies *b, struct scan *s, uint32_t *rest)
{
    const size_t ways = (size_t)s->schema->fields * s->stripe->chunks;
    const uint32_t fields = (s->wish.vector_fields & EVENT_BODY) != 0 ? s->wish.vector_fields : 0;
    size_t list_bytes = STRIPE_SLACK_BYTES;
    int e = 0;

    memset(b->field, 0, sizeof b->field);
    for (unsigned column = STRIPE_FIELDS; e == 0 && column < s->stripe->columns; column++)
        if (has_field(s, column, fields))
            e = mark_column(s, column, rest, &list_bytes);
    if (buffer_room(&b->ways, ways * sizeof(struct making)) == NULL ||
        buffer_room(&b->lists, list_bytes) == NULL)
        return -ENOMEM;
    return e;
}

void scan_bodies_fini(struct scan_bodies *b)
{
    buffer_fini(&b->ways);
    buffer_fini(&b->lists);
}

/* A plain row has at most one of the list's columns. */
static void make_lists(const struct scan *s, const struct schema_field *f,
                       const struct scan_row *row, uint32_t n, uint8_t *room, struct body_cell *ret)
{
    assert(f->schema == s->schema && (s->wish.vector_fields & EVENT_BODY) != 0);
    for (uint32_t i = 0; i < n; i++)
        ret[i] = (struct body_cell){ 0, absent.text };
    for (unsigned column = STRIPE_FIELDS; column < s->stripe->columns; column++) {
        const struct stripe_column *c = &s->stripe->column[column];

        if (c->field != f->number || !has_field(s, column, UINT32_MAX))
            continue;
        for (uint32_t i = 0; i < n; i++)
            if (has_column(s, &row[i], column))
                ret[i] = list_cell(c, &s->vector[row[i].chunk][column], row[i].row, &room);
    }
}

/* The reader's field may be of another schema than the scan's, with more fields. */
void scan_bodies_cells(struct scan_bodies *b, const struct scan *s, const struct schema_field *f,
                       const struct scan_row *row, uint32_t n, struct body_cell *ret,
                       bool *is_misfit)
{
    const size_t slot = (size_t)(f - f->schema->field) % s->schema->fields;
    struct making *of = (struct making *)b->ways.data + slot * s->stripe->chunks;

    if (f->depth == 1 && schema_is_list(f)) {
        make_lists(s, f, row, n, b->lists.data, ret);
        return;
    }
    if (b->field[slot] != f)
        find_ways(s, f, of);
    b->field[slot] = f;
    make_cells(s, f, of, row, n, ret, is_misfit);
}
