/*
 * event_batch_vectors.c - fills a batch from vectors of events, one column at a time.
 *
 * A tight loop writes a column's values behind its last row, as if all of them were usual. If one
 * has to be rounded, mended or left out, the step of event_batch.c is taken for each row instead.
 * That file also fills the cells that have no vector, such as attributes, from restored fields.
 */
#include <errno.h>
#include <sys/param.h>

#include "base/decimal.h"
#include "base/protobuf/event_known.h"
#include "base/protobuf/short_text.h"
#include "event/event_private.h"
#include "event/rows.h"
#include "proto/event.pb.h"
#include "table/columns/event_steps.h"

#define INLINE __attribute__((always_inline)) static inline

/* The rows that are being added. */
struct adding {
    struct event_batch *batch;
    uint32_t from, n; /* in the vectors */
    uint32_t row;     /* the first one's, in the batch */
    bool is_rounded[EVENT_BATCH_VECTOR_ROWS], is_changed[EVENT_BATCH_VECTOR_ROWS];
    bool has_own_fields[EVENT_BATCH_VECTOR_ROWS];
    bool has_unusual; /* one of those may be true */
};

/* A step's input, from the first row that is added. */
struct source {
    const uint64_t *number, *pair, *scale; /* the last two may be NULL */
    const uint8_t *const *text;
    const uint64_t *quote_time; /* if not NULL, a row has no value where this is 0 */
};

INLINE bool is_there(const struct source *in, uint32_t i)
{
    return in->quote_time == NULL || in->quote_time[i] != 0;
}

/* Is the value null, for a step of any kind? Only a price or a size can be 0. */
INLINE bool is_null(const struct source *in, uint32_t i)
{
    return !is_there(in, i) ||
           (in->number[i] == 0 && (in->scale == NULL || (in->pair != NULL && in->pair[i] == 0)));
}

static bool are_same(const uint64_t *number, uint32_t n)
{
    return memcmp(number, number + 1, (n - 1) * sizeof *number) == 0;
}

struct summary {
    uint64_t bits; /* of all numbers, so none is higher */
    bool has_zero; /* or perhaps a number of 2^63 or more */
};

static struct summary summary_of(const uint64_t *number, uint32_t n)
{
    uint64_t __attribute__((vector_size(16))) two, bits = { number[n - 1] },
                                                   below = { number[n - 1] - 1 };

#pragma GCC unroll 4
    for (uint32_t i = 0; i + 1 < n; i += 2) {
        memcpy(&two, &number[i], sizeof two);
        bits |= two;
        below |= two - 1;
    }
    return (struct summary){ bits[0] | bits[1], (below[0] | below[1]) > INT64_MAX };
}

/* --- the usual values: each function returns false if there is another one -------------------- */

INLINE bool put_longs(int64_t *restrict to, struct source in, uint32_t n, uint64_t unit)
{
    for (uint32_t i = 0; i < n; i++)
        to[i] = is_there(&in, i) ? (int64_t)(in.number[i] / unit) : 0;
    return true;
}

/* `step` is 0 if all rows have the first one's scale. */
INLINE bool put_scaled(__int128 *restrict to, struct source in, uint32_t n, unsigned decimals,
                       bool is_price, unsigned step)
{
    for (uint32_t i = 0; i < n; i++) {
        const uint64_t wire = is_there(&in, i) ? in.number[i] : 0;
        const uint64_t scale = step == 0 || is_there(&in, i) ? in.scale[i * step] : 0;

        if (scale > decimals)
            return false;
        const uint64_t factor = decimal_power(decimals - (unsigned)scale);

        to[i] = is_price ? (__int128)wire_unzigzag(wire) * (int64_t)factor
                         : (__int128)((unsigned __int128)wire * factor);
    }
    return true;
}

INLINE bool put_decimals(__int128 *restrict to, struct source in, uint32_t n, unsigned decimals,
                         bool is_price)
{
    return are_same(in.scale, n) ? put_scaled(to, in, n, decimals, is_price, 0)
                                 : put_scaled(to, in, n, decimals, is_price, 1);
}

/* No text is longer than `longest`. */
INLINE bool put_texts(struct column_vector *v, struct source in, uint32_t n, uint64_t longest,
                      bool is_id)
{
    uint32_t *restrict offset = (uint32_t *)v->values + v->length;
    const size_t begin = offset[0];
    size_t end = begin, room = n * 16;

    for (uint32_t i = 0; longest > 16 && i < n; i++)
        room += is_there(&in, i) ? in.number[i] : 0;
    if (begin + room >= v->text_room && !column_grow_text(v, begin + room))
        return false;
    uint8_t *restrict const text = v->text;

    for (uint32_t i = 0; i < n; i++) {
        const size_t bytes = is_there(&in, i) ? in.number[i] : 0;

        if (bytes > 16)
            short_copy(text + end, in.text[i], bytes);
        else if (bytes > 0)
            memcpy(text + end, in.text[i], 16);
        offset[i + 1] = (uint32_t)(end += bytes);
    }
    return !event_has_unusual_text(text + begin, end - begin, is_id);
}

/* A node, a region, a score or a flag always fits. */
static bool put_small(void *to, enum kind kind, const uint64_t *number, uint32_t n)
{
    for (uint32_t i = 0; kind == KIND_FLAG && i < n; i++)
        ((bool *)to)[i] = number[i] != 0;
    for (uint32_t i = 0; kind != KIND_FLAG && i < n; i++)
        ((int32_t *)to)[i] = (int32_t)(number[i] - (kind == KIND_RISK && number[i] != 0));
    return true;
}

INLINE bool put_usual(const struct adding *a, const struct step *s, struct source in, uint64_t bits)
{
    const struct column_schema *schema = &a->batch->rows.schema;
    struct column_vector *v = a->batch->of[s->column];
    void *to = (uint8_t *)v->values + (size_t)a->row * column_width(v->column->type);

    switch (s->kind) {
    case KIND_TEXT:
    case KIND_ID:
        return put_texts(v, in, a->n, bits, s->kind == KIND_ID);
    case KIND_TIME:
    case KIND_LONG:
        return bits <= INT64_MAX &&
               (s->kind == KIND_LONG || schema->nanoseconds ? put_longs(to, in, a->n, 1)
                                                            : put_longs(to, in, a->n, 1000));
    case KIND_INT:
    case KIND_RISK:
    case KIND_FLAG:
        return put_small(to, s->kind, in.number, a->n);
    case KIND_PRICE:
        return put_decimals(to, in, a->n, schema->decimals, true);
    case KIND_SIZE:
        return put_decimals(to, in, a->n, schema->decimals, false);
    default:
        return false;
    }
}

/* --- steps ------------------------------------------------------------------------------------ */

static void take_each_row(struct adding *a, const struct step *s, const struct source *in)
{
    struct event_batch *b = a->batch;
    struct event_field fields[FIELDS] = { 0 };

    for (uint32_t i = 0; i < a->n; i++) {
        const uint64_t number = in->number[i];

        if (is_null(in, i))
            continue;
        fields[s->field] = (struct event_field){ number, in->text != NULL ? in->text[i] : NULL };
        if (in->pair != NULL)
            fields[s->pair].number = in->pair[i];
        if (in->scale != NULL)
            b->price_scale = b->size_scale = (unsigned)in->scale[i];
        if (s->kind == KIND_ID) /* one that is not readable is taken from the view */
            b->view.top[s->field] = fields[s->field];
        b->rows.rows = a->row + i;
        b->is_rounded = b->is_changed = false;
        event_batch_take_step(b, s, fields);
        a->is_rounded[i] |= b->is_rounded;
        a->is_changed[i] |= b->is_changed;
    }
    a->has_unusual = true;
}

/* A column stays behind while its rows are null, since the batch fills it up at once. */
static void take_step(struct adding *a, const struct step *s, struct source in)
{
    struct column_vector *v = a->batch->of[s->column];
    const struct source of_all = { in.number, in.pair, in.scale, in.text, NULL };
    const struct summary all = summary_of(in.number, a->n);

    if (in.quote_time != NULL && !summary_of(in.quote_time, a->n).has_zero)
        in.quote_time = NULL;
    if ((all.bits == 0 && in.scale == NULL && s->kind != KIND_FLAG) ||
        !column_make_room(v, a->row, a->n))
        return;
    /* The compiler makes each loop twice, so that most of them need not look for a quote. */
    if (!(in.quote_time == NULL ? put_usual(a, s, of_all, all.bits)
                                : put_usual(a, s, in, all.bits))) {
        take_each_row(a, s, &in);
        return;
    }
    v->length += a->n;
    if (s->kind == KIND_FLAG || (!all.has_zero && in.quote_time == NULL))
        return;
    for (uint32_t i = 0; i < a->n; i++)
        if (is_null(&in, i))
            column_set_null(v, a->row + i);
}

/* Puts the name of the type, or the words for some numbers, as texts. */
static void take_words(struct adding *a, const struct step *s, const struct event_vectors *events,
                       const uint64_t *number)
{
    const struct word *word = a->batch->word[s->column];
    const uint8_t *text[EVENT_BATCH_VECTOR_ROWS];
    uint64_t bytes[EVENT_BATCH_VECTOR_ROWS];
    char name[SETTINGS_NAME_BYTES + 16] = "";

    if (s->kind == KIND_TYPE && events->own_name != NULL)
        strncpy(name, events->own_name, SETTINGS_NAME_BYTES);
    else if (s->kind == KIND_TYPE)
        memcpy(name, word[events->type].text, word[events->type].bytes);
    for (size_t i = 0, n = strlen(name); s->kind == KIND_TYPE && i < a->n; i++) {
        text[i] = (const uint8_t *)name;
        bytes[i] = n;
    }
    for (uint32_t i = 0; s->kind == KIND_WORD && i < a->n; i++) {
        const struct word *w = &word[number[i] < WORDS ? number[i] : 0];

        text[i] = (const uint8_t *)w;
        bytes[i] = w->bytes;
    }
    take_step(a, &(struct step){ .column = s->column, .kind = KIND_TEXT, .field = s->field },
              (struct source){ .number = bytes, .text = text });
}

/* No row cancels or corrects a trade, and an ordinary body is all in the columns of its fields. */
static bool has_vector(enum part part, const struct step *s)
{
    return part == PART_EVENT    ? s->field <= sluice_v1_Event_symbol_tag
           : part == PART_CUSTOM ? s->field != sluice_v1_Custom_body_tag
                                 : part != PART_TRADE || !event_is_amendment_tag(s->field);
}

static const uint64_t *numbers_of(const struct adding *a, const struct event_vector *vector)
{
    assert(vector->number != NULL);
    return vector->number + a->from;
}

/* A quote beside a trade leaves the trade's columns alone. */
static void take_steps(struct adding *a, enum part part, const struct event_vectors *events,
                       bool is_beside_trade)
{
    const struct part_steps *p = &event_parts[part];
    const struct event_vector *vector = part == PART_ENRICHMENT ? events->enrichment
                                        : p->field == 0         ? events->top
                                                                : events->detail;

    for (const struct step *s = p->step; s < p->step + p->steps; s++) {
        struct source in = { 0 };

        if (a->batch->of[s->column] == NULL || !has_vector(part, s) ||
            (is_beside_trade && s->is_in_trade))
            continue;
        if (s->kind == KIND_TYPE || s->kind == KIND_WORD) {
            take_words(a, s, events,
                       s->kind == KIND_WORD ? numbers_of(a, &vector[s->field]) : NULL);
            continue;
        }
        in.number = numbers_of(a, &vector[s->field]);
        in.text = vector[s->field].text != NULL ? vector[s->field].text + a->from : NULL;
        in.pair = s->pair != 0 ? numbers_of(a, &vector[s->pair]) : NULL;
        if (s->kind == KIND_PRICE || s->kind == KIND_SIZE)
            in.scale =
                numbers_of(a, &vector[s->kind == KIND_PRICE ? p->price_scale : p->size_scale]);
        if (is_beside_trade)
            in.quote_time = numbers_of(a, &events->top[sluice_v1_Event_timestamp_ns_tag]);
        take_step(a, s, in);
    }
}

/* Fills the cells without a vector, in the rows that have their fields. */
static int take_rest(struct adding *a, const struct event_vectors *events)
{
    const uint32_t may_be_own =
        EVENT_TOP_BIT(0) | EVENT_DETAIL_BIT(0) | EVENT_TOP_BIT(sluice_v1_Event_extra_tag);
    const struct part_steps *p = &event_parts[PART_EVENT];
    struct event_batch *b = a->batch;

    for (uint32_t i = 0; i < a->n && !b->view.is_bad; i++) {
        const uint32_t rest = events->rest[a->from + i];
        const uint8_t *event;

        if (rest == 0)
            continue;
        const int bytes = events->restore(events, a->from + i, rest, &event);

        if (bytes < 0 || event_view_init(&b->view, event, (size_t)bytes, NULL, 0, NULL) < 0)
            return bytes < 0 ? bytes : -EBADMSG;
        b->rows.rows = a->row + i;
        b->is_changed = false;
        for (const struct step *s = p->step; s < p->step + p->steps; s++)
            if ((EVENT_TOP_BIT(s->field) & rest) != 0 && b->of[s->column] != NULL)
                event_batch_take_step(b, s, b->view.top);
        a->is_changed[i] |= b->is_changed;
        a->has_own_fields[i] = (rest & may_be_own) != 0 && event_has_own_fields(&b->view);
        a->has_unusual |= a->is_changed[i] || a->has_own_fields[i];
    }
    return 0;
}

/* Keeps the bytes of the rows that their columns could not hold. Returns how many are rounded. */
static int keep_unusual(const struct adding *a, const struct event_vectors *events)
{
    struct event_batch *b = a->batch;
    int rounded = 0;

    for (uint32_t i = 0; i < a->n; i++) {
        const uint8_t *raw;

        rounded += a->is_rounded[i];
        b->is_changed |= a->is_changed[i];
        if (b->of[EVENT_COLUMN_RAW] == NULL ||
            !(a->is_rounded[i] || a->is_changed[i] || a->has_own_fields[i]))
            continue;
        const int bytes = events->restore(events, a->from + i, EVENT_ALL_FIELDS, &raw);

        if (bytes < 0)
            return bytes;
        column_put_text(b->of[EVENT_COLUMN_RAW], a->row + i, raw, (size_t)bytes);
    }
    return rounded;
}

int event_batch_add_vectors(struct event_batch *b, const struct event_vectors *events,
                            uint32_t from, uint32_t n)
{
    const bool is_trade = events->type == sluice_v1_EventType_TRADE;
    const bool is_custom = events->type >= SETTINGS_CUSTOM_MIN;
    struct adding a = { .batch = b, .from = from, .n = n, .row = b->rows.rows };

    assert(n <= EVENT_BATCH_VECTOR_ROWS && from + n <= events->rows);
    assert(is_trade || is_custom || events->type == sluice_v1_EventType_QUOTE);
    b->is_changed = b->view.is_bad = false;
    take_steps(&a, PART_EVENT, events, false);
    take_steps(&a, PART_ENRICHMENT, events, false);
    take_steps(&a, is_trade ? PART_TRADE : is_custom ? PART_CUSTOM : PART_QUOTE, events, false);
    if (is_custom)
        a.has_unusual |= event_batch_put_bodies(b, events, from, n, a.row, a.is_changed);
    if (is_trade && events->quote != NULL) {
        take_steps(&a, PART_QUOTE_TIME, events->quote, true);
        take_steps(&a, PART_QUOTE, events->quote, true);
    }
    const int e = events->rest != NULL ? take_rest(&a, events) : 0;

    b->rows.rows = a.row + n;
    if (e < 0)
        return e;
    return b->view.is_bad ? -EBADMSG : a.has_unusual ? keep_unusual(&a, events) : 0;
}

/* --- the fields that the columns need --------------------------------------------------------- */

static uint32_t fields_of(enum part part, const struct step *s)
{
    const struct part_steps *p = &event_parts[part];
    uint32_t set = EVENT_DETAIL_BIT(s->field) | (s->pair != 0 ? EVENT_DETAIL_BIT(s->pair) : 0);

    if (part == PART_ENRICHMENT)
        return EVENT_ENRICHMENT;
    if (part == PART_CUSTOM && s->field == sluice_v1_Custom_body_tag)
        return EVENT_BODY_FIELDS;
    if (p->field == 0)
        return EVENT_TOP_BIT(s->field);
    if (s->kind == KIND_PRICE || s->kind == KIND_LEVELS)
        set |= EVENT_DETAIL_BIT(p->price_scale);
    if (s->kind == KIND_SIZE || s->kind == KIND_LEVELS)
        set |= EVENT_DETAIL_BIT(p->size_scale);
    return set;
}

uint32_t event_batch_fields(const struct event_batch *b)
{
    uint32_t set = b->of[EVENT_COLUMN_RAW] != NULL ? EVENT_ALL_FIELDS : 0;

    if (b->of[EVENT_COLUMN_SCHEMA_ERROR] != NULL)
        set |= EVENT_BODY_FIELDS;
    for (unsigned i = 0; i < b->rows.schema.columns; i++)
        if (b->rows.schema.column[i]->field != NULL)
            set |= rows_fields_of(b->rows.schema.column[i]->field);
    for (enum part part = 0; part < PARTS; part++) {
        const struct part_steps *p = &event_parts[part];

        for (const struct step *s = p->step; s < p->step + p->steps; s++)
            set |= b->of[s->column] != NULL ? fields_of(part, s) : 0;
    }
    return set;
}
