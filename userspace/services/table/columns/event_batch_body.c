/*
 * event_batch_body.c - fills the columns of schemas' fields from the bodies of events, one row at a
 * time or from vectors.
 *
 * A body is checked before any of it is put, so a row never has a part of a field.
 */
#include <stdio.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/protobuf/short_text.h"
#include "event/event_message.h"
#include "proto/event.pb.h"
#include "table/columns/event_steps.h"

/* A value takes up to about 64 bytes, besides the texts that are in the body itself. */
#define VALUES_UNMEASURED 16384u

void event_batch_add_field(struct event_batch *b, unsigned place)
{
    const struct column *c = b->rows.schema.column[place];
    const uint32_t type = c->field->schema->type;

    assert(type < SETTINGS_TYPES);
    b->next_field[place] = b->first_field[type];
    b->first_field[type] = &b->rows.vector[place];
}

static struct column_vector *next_field(const struct event_batch *b, const struct column_vector *v)
{
    return b->next_field[v - b->rows.vector];
}

bool event_batch_has_grown(struct event_batch *b)
{
    const bool has_grown = b->values >= VALUES_UNMEASURED;

    if (has_grown)
        b->values = 0;
    return has_grown;
}

void event_batch_set_measured(struct event_batch *b) { b->values = 0; }

/* --- values that have been checked ------------------------------------------------------------ */

static void put_field(struct event_batch *b, struct column_vector *v, uint32_t row,
                      struct body_cell cell);

/* Returns false before the year 1677 and after 2262. */
static bool ns_of(struct body_time t, int64_t *ret)
{
    return !__builtin_add_overflow((__int128)t.seconds * NS_PER_S, t.nanos, ret);
}

static int64_t us_of(struct body_time t) { return t.seconds * 1000000 + t.nanos / 1000; }

static void put_time(struct event_batch *b, struct column_vector *v, uint32_t row,
                     struct body_time t)
{
    const struct schema_field *f = v->column->field;
    const bool has_rest = t.nanos % 1000 != 0;
    int64_t ns;

    if (v->column->type == COLUMN_TIME && !b->rows.schema.nanoseconds) {
        column_put_long(v, row, us_of(t));
        b->is_changed |= has_rest && f->label != SCHEMA_OPTIONAL; /* only that has X_ns */
    } else if (ns_of(t, &ns)) {
        column_put_long(v, row, ns);
    } else {
        (void)column_pad(v, row + 1);
        b->far_time = b->rows.schema.nanoseconds ? f : NULL;
        b->needs_body |= b->rows.schema.nanoseconds || has_rest;
    }
}

static void put_message(struct event_batch *b, struct column_vector *v, uint32_t row,
                        struct body_cell message, bool has_misfits)
{
    struct body_cell cell[SCHEMA_FIELDS_MAX];
    struct body_check check = { 0 };

    if (!column_put_struct(v, row))
        return;
    row = column_child_row(v, row);
    (void)body_split(&check, v->column->field, message, cell);
    b->values += MAX(v->column->children, v->column->field->own_values);
    for (struct column_vector *in = v->child; in < v->child + v->column->children; in++) {
        const struct schema_field *f = in->column->field;

        if (!has_misfits || body_check_field(&check, f, cell[f->place]))
            put_field(b, in, row, cell[f->place]);
    }
}

/* An absent cell stands for the default. */
static void put_value(struct event_batch *b, struct column_vector *v, uint32_t row,
                      struct body_cell cell)
{
    const struct schema_field *f = v->column->field;
    char made[BODY_NUMBER_BYTES];
    struct body_time t = { 0 };

    if (f->kind == SCHEMA_MESSAGE) {
        put_message(b, v, row, cell, false);
    } else if (f->kind == SCHEMA_TIMESTAMP) {
        (void)body_time(cell, &t);
        put_time(b, v, row, t);
    } else if (f->kind == SCHEMA_ENUM) {
        const struct value word =
            body_value((struct body_node){ f, cell, .is_entry = true }, false, made);

        column_put_text(v, row, word.text, word.bytes);
    } else if (schema_is_text(f)) {
        column_put_text(v, row, cell.data ?: (const uint8_t *)"", cell.number);
    } else if (f->kind == SCHEMA_BOOL) {
        column_put_bool(v, row, cell.number != 0);
    } else if (column_width(v->column->type) == 4) { /* a float or a double is put as its bits */
        column_put_int(v, row, (int32_t)body_integer(f, cell.number));
    } else {
        column_put_long(v, row, body_integer(f, cell.number));
    }
}

static void put_list(struct event_batch *b, struct column_vector *v, uint32_t row,
                     struct body_cell list)
{
    const struct schema_field *f = v->column->field;
    const uint32_t first = v->child->length;
    uint32_t at = first;
    struct body_cell entry;
    struct body_walk w;

    for (body_walk_init(&w, f, list); !v->child->failed && body_walk_next(&w, &entry); at++) {
        if (f->label == SCHEMA_REPEATED)
            put_value(b, v->child, at, entry);
        for (unsigned k = 0; f->label == SCHEMA_MAP && k < 2 && !v->child->failed; k++)
            put_value(b, &v->child[k], at, body_child(f->child[k], entry));
    }
    if (at > first) /* in Arrow, even a null message takes room for its fields */
        b->values += (at - first) * column_vectors(v->column);
    column_put_entries(v, row);
}

static void put_field(struct event_batch *b, struct column_vector *v, uint32_t row,
                      struct body_cell cell)
{
    const struct schema_field *f = v->column->field;

    if (schema_is_list(f))
        put_list(b, v, row, cell);
    else if (!body_is_null(f, cell))
        put_value(b, v, row, cell);
}

/* --- one row ---------------------------------------------------------------------------------- */

static void put_schema_error(struct event_batch *b, const struct schema *s)
{
    struct column_vector *v = b->of[EVENT_COLUMN_SCHEMA_ERROR];
    const struct body_check *whole = &b->view.whole;
    char text[BODY_SENTENCE_BYTES], path[SCHEMA_PATH_BYTES];

    if (event_message(&b->view, s).field == NULL)
        body_sentence(text, whole->fault, whole->field);
    else if (b->far_time != NULL)
        snprintf(text, sizeof text, "%.140s is outside Arrow's years, 1677 to 2262",
                 schema_path(path, b->far_time));
    else
        return;
    column_put_text(v, b->rows.rows, text, strlen(text));
}

bool event_batch_put_body(struct event_batch *b)
{
    struct event_view *view = &b->view;
    const uint64_t type = view->top[sluice_v1_Event_type_tag].number;
    struct column_vector *first = type < SETTINGS_TYPES ? b->first_field[type] : NULL;
    bool is_whole = false;

    b->far_time = NULL;
    b->needs_body = b->are_named;
    for (struct column_vector *v = first; v != NULL; v = next_field(b, v)) {
        const struct body_node n = event_message_field(view, v->column->field);

        if (n.has_misfits)
            put_message(b, v, b->rows.rows, n.cell, true);
        else if (n.field != NULL)
            put_field(b, v, b->rows.rows, n.cell);
        if (n.field != NULL && n.field->parent == NULL) {
            is_whole = !n.has_misfits && !view->whole.has_unknown;
            b->unknowns += view->whole.has_unknown;
        }
    }
    b->misfits += view->has_misfit || b->far_time != NULL;
    if (b->of[EVENT_COLUMN_SCHEMA_ERROR] != NULL) {
        const struct schema *s = first != NULL  ? first->column->field->schema
                                 : b->are_named ? event_schema(view)
                                                : NULL;

        if (s != NULL)
            put_schema_error(b, s);
    }
    return !is_whole || b->needs_body;
}

/* --- vectors ---------------------------------------------------------------------------------- */

/* These four write n values behind the last row. They return false if one is unusual. */
static bool put_numbers(struct column_vector *v, const struct body_cell *cell, uint32_t n)
{
    const struct schema_field f = { .kind = v->column->field->kind };
    const unsigned width = column_width(v->column->type);
    void *to = (uint8_t *)v->values + (size_t)v->length * width;
    bool fit = true;

    if (width == 8 && f.kind != SCHEMA_UINT32 && f.kind != SCHEMA_SINT64) {
        for (uint32_t i = 0; i < n; i++)
            ((uint64_t *)to)[i] = cell[i].number;
        return true;
    }
    for (uint32_t i = 0; i < n; i++) {
        const int64_t value = body_integer(&f, cell[i].number);

        fit &= body_number_fits(&f, cell[i].number);
        if (width == 8)
            ((int64_t *)to)[i] = value;
        else if (width == 4)
            ((int32_t *)to)[i] = (int32_t)value;
        else
            ((bool *)to)[i] = value != 0;
    }
    return fit;
}

static bool put_times(struct column_vector *v, const struct body_cell *cell, uint32_t n, bool in_ns)
{
    int64_t *to = (int64_t *)v->values + v->length;
    struct body_time t;

    for (uint32_t i = 0; i < n; i++) {
        if (cell[i].data == body_in_ns)
            to[i] = (int64_t)(in_ns ? cell[i].number : cell[i].number / 1000);
        else if (!body_time(cell[i], &t) || (in_ns && !ns_of(t, &to[i])))
            return false;
        else if (!in_ns)
            to[i] = us_of(t);
    }
    return true;
}

static bool put_texts(struct column_vector *v, const struct body_cell *cell, uint32_t n)
{
    uint32_t *restrict offset = (uint32_t *)v->values + v->length;
    size_t end = offset[0];

    for (uint32_t i = 0; i < n; i++)
        offset[i + 1] = (uint32_t)(end += cell[i].number);
    if (end >= v->text_room && !column_grow_text(v, end))
        return false;
    uint8_t *const text = v->text;

    for (uint32_t i = 0; i < n; i++)
        short_copy(text + offset[i], cell[i].data, cell[i].number);
    return v->column->field->kind != SCHEMA_STRING ||
           !event_has_unusual_text(text + offset[0], end - offset[0], false);
}

static bool put_words(struct column_vector *v, const struct body_cell *cell, uint32_t n)
{
    const struct schema_field *f = v->column->field;
    struct body_cell word[EVENT_BATCH_VECTOR_ROWS], small[16] = { 0 }; /* by the enum's number */

    for (uint32_t i = 0; i < n; i++) {
        const uint64_t number = cell[i].number;
        const bool is_small = number < sizeof small / sizeof *small;

        if (cell[i].data == NULL) {
            word[i] = cell[i];
        } else if (is_small && small[number].data != NULL) {
            word[i] = small[number];
        } else {
            const char *name = schema_word_name(f, (int32_t)number);

            if (name == NULL || !body_number_fits(f, number))
                return false;
            word[i] = (struct body_cell){ strlen(name), (const uint8_t *)name };
            if (is_small)
                small[number] = word[i];
        }
    }
    return put_texts(v, word, n);
}

/* Returns false if it has put nothing, because each cell has to be checked. */
static bool put_usual(struct column_vector *v, uint32_t row, const struct body_cell *cell,
                      uint32_t n, bool in_ns)
{
    const struct schema_field *f = v->column->field;

    if (!column_make_room(v, row, n) ||
        !(f->kind == SCHEMA_ENUM        ? put_words(v, cell, n)
          : f->kind == SCHEMA_TIMESTAMP ? put_times(v, cell, n, in_ns)
          : schema_is_text(f)           ? put_texts(v, cell, n)
                                        : put_numbers(v, cell, n)))
        return false;
    v->length += n;
    for (uint32_t i = 0; (f->label == SCHEMA_OPTIONAL || f->depth > 1) && i < n; i++)
        if (cell[i].data == NULL)
            column_set_null(v, row + i);
    return true;
}

/* Returns whether the value fits its schema and its column. */
static bool put_cell(struct event_batch *b, struct column_vector *v, uint32_t row,
                     struct body_cell cell)
{
    b->far_time = NULL;
    if (!body_check_field(&(struct body_check){ 0 }, v->column->field, cell))
        return false;
    if (cell.data != NULL)
        put_value(b, v, row, cell);
    return b->far_time == NULL;
}

/* The rows of vectors whose bodies are being put. */
struct filling {
    struct event_batch *batch;
    const struct event_vectors *events;
    uint32_t from, n;
    bool is_misfit[EVENT_BATCH_VECTOR_ROWS];
    bool *is_changed;
};

/* Some of those rows, which a column has from its row `first` on. The children of a
 * packed struct lack the rows in which it is null. */
struct picked {
    uint32_t first, n;
    uint8_t row[EVENT_BATCH_VECTOR_ROWS];
};

static void put_column(struct filling *x, struct column_vector *v, const struct picked *s);

static void put_structs(struct filling *x, struct column_vector *v, const struct picked *s,
                        const struct body_cell *cell)
{
    struct picked present = { .n = 0 };

    if (!column_make_room(v, s->first, s->n))
        return;
    present.first = column_child_row(v, s->first);
    for (uint32_t i = 0; i < s->n; i++)
        if (cell[i].data != NULL && column_put_struct(v, s->first + i))
            present.row[present.n++] = s->row[i];
    for (unsigned k = 0; present.n > 0 && k < v->column->children; k++)
        put_column(x, &v->child[k], v->is_packed ? &present : s);
}

static void put_lists(struct filling *x, struct column_vector *v, const struct picked *s,
                      const struct body_cell *cell)
{
    struct event_batch *b = x->batch;
    const uint64_t values = b->values; /* ordinary bodies have few, so they do not count */

    for (uint32_t i = 0; i < s->n; i++) {
        b->is_changed = false;
        if (cell[i].data != NULL)
            put_list(b, v, s->first + i, cell[i]);
        x->is_changed[s->row[i]] |= b->is_changed;
    }
    b->values = values;
}

static void put_column(struct filling *x, struct column_vector *v, const struct picked *s)
{
    const struct schema_field *f = v->column->field;
    const bool in_ns = x->batch->rows.schema.nanoseconds || v->column->type == COLUMN_LONG;
    struct body_cell cell[EVENT_BATCH_VECTOR_ROWS];

    if (f->parent != NULL)
        x->events->body(x->events, f, x->from, x->n, cell, x->is_misfit);
    for (uint32_t i = 0; f->parent == NULL && i < x->n; i++)
        cell[i] = (struct body_cell){ 0, (const uint8_t *)"" };
    for (uint32_t i = 0; s->n < x->n && i < s->n; i++)
        cell[i] = cell[s->row[i]];
    if (schema_is_list(f))
        put_lists(x, v, s, cell);
    else if (f->kind == SCHEMA_MESSAGE)
        put_structs(x, v, s, cell);
    else if (!put_usual(v, s->first, cell, s->n, in_ns))
        for (uint32_t i = 0; i < s->n; i++)
            x->is_misfit[s->row[i]] |= !put_cell(x->batch, v, s->first + i, cell[i]);
}

bool event_batch_takes_bodies(const struct event_batch *b, const struct schema *s)
{
    const bool has_body =
        b->of[EVENT_COLUMN_BODY] != NULL || b->of[EVENT_COLUMN_BODY_BASE64] != NULL;

    return s != NULL && event_reading_schemas(b->reading)->of[s->type] == s &&
           !(has_body && (b->are_named || b->first_field[s->type] == NULL));
}

bool event_batch_put_bodies(struct event_batch *b, const struct event_vectors *events,
                            uint32_t from, uint32_t n, uint32_t row, bool *is_changed)
{
    struct filling x = {
        .batch = b, .events = events, .from = from, .n = n, .is_changed = is_changed
    };
    struct picked all = { .first = row, .n = n };

    assert(events->type < SETTINGS_TYPES && n > 0);
    for (uint32_t i = 0; i < n; i++)
        all.row[i] = (uint8_t)i;
    for (struct column_vector *v = b->first_field[events->type]; v != NULL; v = next_field(b, v))
        put_column(&x, v, &all);
    for (uint32_t i = 0; i < n; i++)
        b->misfits += x.is_misfit[i];
    return memchr(is_changed, 1, n) != NULL;
}
