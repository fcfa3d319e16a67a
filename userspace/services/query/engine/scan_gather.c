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
    uint64_t *number;
    const uint8_t **text;
    uint32_t numbers_room, texts_room;
    bool is_wanted, is_text, is_same;
};

struct scan_gathered {
    struct gathered_field top[EVENT_NUMBERS], detail[EVENT_NUMBERS];
    struct buffer rest; /* as of struct event_vectors, or empty */
    struct scan_bodies bodies;
    uint8_t type;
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
        free(g->top[i].number);
        free(g->top[i].text);
        free(g->detail[i].number);
        free(g->detail[i].text);
    }
    buffer_fini(&g->rest);
    scan_bodies_fini(&g->bodies);
    free(g);
}

static int make_room(struct gathered_field *f, const struct scan *s)
{
    const uint32_t room = f->is_same ? EVENT_VECTOR_ROWS : s->room;

    if (f->numbers_room < room) {
        free(f->number);
        f->numbers_room = (f->number = malloc(room * sizeof *f->number)) != NULL ? room : 0;
    }
    if (f->is_text && f->texts_room < room) {
        free(f->text);
        f->texts_room = (f->text = malloc(room * sizeof *f->text)) != NULL ? room : 0;
    }
    return f->number != NULL && (!f->is_text || f->text != NULL) ? 0 : -ENOMEM;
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

static int gather_column(const struct scan *s, unsigned column, struct gathered_field *f)
{
    const struct stripe_vector first = s->vector[s->row->chunk][column];
    const struct scan_row *const row = s->row;
    struct stripe_vector v[STRIPE_CHUNKS_MAX];

    f->is_same = true;
    for (uint32_t chunk = 0; chunk < s->stripe->chunks; chunk++) {
        v[chunk] = s->vector[chunk] != NULL ? s->vector[chunk][column] : first;
        f->is_same = f->is_same && is_same(&first, &v[chunk], f->is_text);
    }
    if (make_room(f, s) < 0)
        return -ENOMEM;
    const uint32_t n = f->is_same ? MIN(s->rows, EVENT_VECTOR_ROWS) : s->rows;
    uint64_t *restrict const number = f->number;
    const uint8_t **restrict const text = f->text;

    for (uint32_t i = 0; !f->is_text && i < n; i++)
        number[i] = stripe_value(&v[row[i].chunk], row[i].row);
    for (uint32_t i = 0; f->is_text && i < n; i++) {
        const struct wire w = stripe_text(f->is_same ? &first : &v[row[i].chunk], row[i].row);

        number[i] = wire_left(&w);
        text[i] = w.at;
    }
    return 0;
}

/* The time and the symbol are in the rows. */
static int gather_top(const struct scan *s, unsigned field, struct gathered_field *f)
{
    const struct stripe_symbol *const symbol = s->stripe->symbol;
    const struct scan_row *const row = s->row;
    const uint32_t n = s->rows;

    f->is_text = field != sluice_v1_Event_timestamp_ns_tag;
    if (scan_kind(SCAN_EVENT, field) != SCAN_NO_KIND)
        return gather_column(s, s->column[SCAN_EVENT][field], f);
    if (make_room(f, s) < 0)
        return -ENOMEM;
    uint64_t *restrict const number = f->number;
    const uint8_t **restrict const text = f->text;

    if (!f->is_text) {
        for (uint32_t i = 0; i < n; i++)
            number[i] = row[i].time_ns;
        return 0;
    }
    for (uint32_t i = 0; i < n; i++) {
        number[i] = symbol[row[i].symbol].bytes;
        text[i] = symbol[row[i].symbol].text;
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
    g->type = s->wish.query->type[0];
    const enum scan_message message = g->type == sluice_v1_EventType_TRADE   ? SCAN_TRADE
                                      : g->type == sluice_v1_EventType_QUOTE ? SCAN_QUOTE
                                                                             : SCAN_CUSTOM;

    for (unsigned i = 1; e == 0 && i < EVENT_NUMBERS; i++) {
        g->top[i].is_wanted = (fields & EVENT_TOP_BIT(i)) != 0 && i >= sluice_v1_Event_source_tag &&
                              i <= sluice_v1_Event_symbol_tag;
        g->detail[i].is_wanted = (fields & EVENT_DETAIL_BIT(i)) != 0 &&
                                 (message != SCAN_CUSTOM || i == sluice_v1_Custom_schema_tag);
        g->detail[i].is_text =
            scan_kind(message, i) == WIRE_LENGTH || scan_kind(message, i) == SCAN_NO_KIND;
        if (g->top[i].is_wanted)
            e = gather_top(s, i, &g->top[i]);
        if (e == 0 && g->detail[i].is_wanted)
            e = gather_column(s, s->column[message][i], &g->detail[i]);
    }
    e = e ?: gather_rest(s, &g->rest);
    return e == 0 && s->schema != NULL ? scan_bodies_begin(&g->bodies, s, (uint32_t *)g->rest.data)
                                       : e;
}

static struct event_vector vector_of(const struct gathered_field *f, size_t first)
{
    first = f->is_same ? 0 : first;
    return (struct event_vector){ f->is_wanted ? f->number + first : NULL,
                                  f->is_wanted && f->is_text ? f->text + first : NULL };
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
    ret->type = g->type;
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
