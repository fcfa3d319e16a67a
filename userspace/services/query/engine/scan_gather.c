/*
 * scan_gather.c - copies the values of a scan's rows into vectors, in the order of the rows.
 *
 * The scan's task does that, one column after the other, while they are still in its processor's
 * cache. A column with one value gets only one short vector, which serves all rows.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/protobuf/event_details.h"
#include "query/engine/scan_body.h"
#include "schema/schema.h"

struct gathered_field {
    struct buffer room;
    struct event_vector vector; /* in that room; zeros if it is not wanted */
    bool is_same;
};

struct scan_gathered {
    struct gathered_field top[EVENT_NUMBERS], detail[EVENT_NUMBERS];
    struct buffer rest; /* as of struct event_vectors, or empty */
    struct scan_bodies bodies;
};

#define KIND_OF_TEXT                       WIRE_LENGTH
#define KIND_OF_TIME                       WIRE_FIXED64
#define KIND_OF_PRICE                      WIRE_VARINT
#define KIND_OF_SIZE                       WIRE_VARINT
#define KIND_OF_COUNT                      WIRE_VARINT
#define KIND_OF_SIDE                       WIRE_VARINT
#define FIELD(ID, json, KIND, number, ...) [number] = 1 + KIND_OF_##KIND,
#define SCALES(Message)                                                                            \
    [sluice_v1_##Message##_price_scale_tag] = 1 + WIRE_VARINT,                                     \
    [sluice_v1_##Message##_size_scale_tag] = 1 + WIRE_VARINT

unsigned scan_kind(enum scan_message message, unsigned field)
{
    static const uint8_t kind[SCAN_MESSAGES][EVENT_NUMBERS] = {
        [SCAN_EVENT] = { [sluice_v1_Event_source_tag] = 1 + WIRE_LENGTH,
                         [sluice_v1_Event_id_tag] = 1 + WIRE_LENGTH },
        [SCAN_TRADE] = { EVENT_DETAILS_OF(Trade, FIELD) SCALES(Trade) },
        [SCAN_QUOTE] = { EVENT_DETAILS_OF(Quote, FIELD) SCALES(Quote) },
        [SCAN_CUSTOM] = { [sluice_v1_Custom_schema_tag] = 1 + WIRE_LENGTH },
    };
    const bool amends = message == SCAN_TRADE && (field == sluice_v1_Trade_cancels_tag ||
                                                  field == sluice_v1_Trade_corrects_tag);

    return kind[message][field] == 0 || amends ? SCAN_NO_KIND : kind[message][field] - 1u;
}

void scan_gathered_free(struct scan_gathered *g)
{
    if (g == NULL)
        return;
    for (unsigned i = 0; i < EVENT_NUMBERS; i++) {
        buffer_fini(&g->top[i].room);
        buffer_fini(&g->detail[i].room);
    }
    buffer_fini(&g->rest);
    scan_bodies_fini(&g->bodies);
    free(g);
}

/* Returns the room for n numbers, or NULL. That of the texts follows it. */
static uint64_t *make_room(struct gathered_field *f, uint32_t n, bool is_text)
{
    uint64_t *number = buffer_room(&f->room, (is_text ? 2 : 1) * n * sizeof *number);

    if (number != NULL)
        f->vector = (struct event_vector){ number, is_text ? (const void *)(number + n) : NULL };
    return number;
}

static bool is_same(const struct stripe_vector *a, const struct stripe_vector *b, bool is_text)
{
    const size_t bytes = (uint32_t)a->value[0];

    if (a->mask != 0 || b->mask != 0)
        return false;
    return is_text ? bytes == (uint32_t)b->value[0] &&
                         memcmp(stripe_text(a, 0).at, stripe_text(b, 0).at, bytes) == 0
                   : a->value[0] == b->value[0];
}

static int gather_column(const struct scan *s, enum scan_message message, unsigned field,
                         struct gathered_field *f)
{
    const unsigned kind = scan_kind(message, field), column = s->column[message][field];
    const bool is_text = kind == WIRE_LENGTH || kind == SCAN_NO_KIND;
    const struct stripe_vector first = s->vector[s->row->chunk][column];
    const struct scan_row *const row = s->row;
    struct stripe_vector v[STRIPE_CHUNKS_MAX];

    f->is_same = true;
    for (uint32_t chunk = 0; chunk < s->stripe->chunks; chunk++) {
        v[chunk] = s->vector[chunk] != NULL ? s->vector[chunk][column] : first;
        f->is_same = f->is_same && is_same(&first, &v[chunk], is_text);
    }
    const uint32_t n = f->is_same ? MIN(s->rows, EVENT_VECTOR_ROWS) : s->rows;
    uint64_t *restrict const number = make_room(f, n, is_text);

    if (number == NULL)
        return -ENOMEM;
    for (uint32_t i = 0; !is_text && i < n; i++)
        number[i] = stripe_value(&v[row[i].chunk], row[i].row);
    for (uint32_t i = 0; is_text && i < n; i++) {
        const struct wire w = stripe_text(f->is_same ? &first : &v[row[i].chunk], row[i].row);

        number[i] = wire_left(&w);
        ((const uint8_t **)(number + n))[i] = w.at;
    }
    return 0;
}

/* The time and the symbol are in the rows. */
static int gather_top(const struct scan *s, unsigned field, struct gathered_field *f)
{
    const bool is_symbol = field == sluice_v1_Event_symbol_tag;
    const struct stripe_symbol *const symbol = s->stripe->symbol;
    const struct scan_row *const row = s->row;
    const uint32_t n = s->rows;

    if (scan_kind(SCAN_EVENT, field) != SCAN_NO_KIND)
        return gather_column(s, SCAN_EVENT, field, f);
    uint64_t *restrict const number = make_room(f, n, is_symbol);

    if (number == NULL)
        return -ENOMEM;
    for (uint32_t i = 0; !is_symbol && i < n; i++)
        number[i] = row[i].time_ns;
    for (uint32_t i = 0; is_symbol && i < n; i++) {
        number[i] = symbol[row[i].symbol].bytes;
        ((const uint8_t **)(number + n))[i] = symbol[row[i].symbol].text;
    }
    return 0;
}

static int gather_rest(const struct scan *s, struct buffer *to)
{
    const struct stripe *t = s->stripe;
    const uint32_t named = s->wish.vector_fields & EVENT_REST_FIELDS;
    uint32_t any = s->schema != NULL ? s->wish.vector_fields & EVENT_BODY : 0, *rest;

    for (unsigned column = STRIPE_FIELDS; column < t->columns; column++)
        any |= t->column[column].bit & named;
    to->bytes = 0;
    if (any == 0)
        return 0;
    if ((rest = buffer_room(to, s->rows * sizeof *rest)) == NULL)
        return -ENOMEM;
    for (const struct scan_row *row = s->row; row < s->row + s->rows; row++)
        *rest++ =
            t->layout[stripe_value(&s->vector[row->chunk][STRIPE_LAYOUT], row->row)].fields & named;
    to->bytes = s->rows * sizeof *rest;
    return 0;
}

int scan_gather(struct scan *s)
{
    const uint32_t fields = s->wish.vector_fields;
    struct scan_gathered *g = s->gathered = s->gathered ?: calloc(1, sizeof *g);
    int e = g != NULL ? 0 : -ENOMEM;

    assert((fields & ~s->fields) == 0 && s->wish.query->types == 1);
    if (e < 0 || s->rows == 0)
        return e;
    const uint8_t type = s->wish.query->type[0];
    const enum scan_message message = type == sluice_v1_EventType_TRADE   ? SCAN_TRADE
                                      : type == sluice_v1_EventType_QUOTE ? SCAN_QUOTE
                                                                          : SCAN_CUSTOM;

    for (unsigned i = 1; e == 0 && i < EVENT_NUMBERS; i++) {
        g->top[i].vector = g->detail[i].vector = (struct event_vector){ 0 };
        if ((fields & EVENT_TOP_BIT(i)) != 0 && i >= sluice_v1_Event_source_tag &&
            i <= sluice_v1_Event_symbol_tag)
            e = gather_top(s, i, &g->top[i]);
        if (e == 0 && (fields & EVENT_DETAIL_BIT(i)) != 0 &&
            (message != SCAN_CUSTOM || i == sluice_v1_Custom_schema_tag))
            e = gather_column(s, message, i, &g->detail[i]);
    }
    e = e ?: gather_rest(s, &g->rest);
    return e == 0 && s->schema != NULL ? scan_bodies_begin(&g->bodies, s, (uint32_t *)g->rest.data)
                                       : e;
}

static struct event_vector vector_of(const struct gathered_field *f, size_t first)
{
    first = f->is_same ? 0 : first;
    return (struct event_vector){ f->vector.number != NULL ? f->vector.number + first : NULL,
                                  f->vector.text != NULL ? f->vector.text + first : NULL };
}

static void give_body_cells(const struct event_vectors *v, const struct schema_field *f,
                            uint32_t from, uint32_t n, struct body_cell *ret, bool *is_misfit)
{
    const struct scan *s = v->restore_arg;

    assert(from + n <= v->rows);
    scan_bodies_cells(&s->gathered->bodies, s, f, s->vector_row + from, n, ret, is_misfit);
}

void scan_vectors(const struct scan *s, const struct scan_row *row, uint32_t n,
                  struct event_vectors *ret)
{
    const struct scan_gathered *g = s->gathered;

    assert(!s->is_short && n > 0 && n <= EVENT_VECTOR_ROWS && row + n <= s->row + s->rows);
    ret->rows = n;
    ret->type = s->wish.query->type[0];
    ret->own_name = s->schema != NULL ? schema_name(s->schema) : NULL;
    ret->schema = s->schema;
    ret->body = give_body_cells;
    ret->rest = g->rest.bytes > 0 ? (const uint32_t *)g->rest.data + (row - s->row) : NULL;
    ret->quote = NULL;
    for (unsigned i = 0; i < EVENT_NUMBERS; i++) {
        ret->top[i] = vector_of(&g->top[i], (size_t)(row - s->row));
        ret->detail[i] = vector_of(&g->detail[i], (size_t)(row - s->row));
    }
}
