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

/* --- the usual values: each function returns false if there is another one -------------------- */

INLINE bool put_longs(int64_t *restrict to, struct source in, uint32_t n, uint64_t unit,
                      bool *has_zero)
{
    uint64_t all = 0, below = 0;

    for (uint32_t i = 0; i < n; i++) {
        const uint64_t value = is_there(&in, i) ? in.number[i] : 0;

        to[i] = (int64_t)(value / unit);
        all |= value;
        below |= value - 1;
    }
    *has_zero = below > INT64_MAX;
    return all <= INT64_MAX;
}

INLINE bool put_decimals(__int128 *restrict to, struct source in, uint32_t n, unsigned decimals,
                         bool is_price, bool *has_zero)
{
    bool zero = false;

    for (uint32_t i = 0; i < n; i++) {
        const uint64_t wire = is_there(&in, i) ? in.number[i] : 0;
        const uint64_t scale = is_there(&in, i) ? in.scale[i] : 0;

        if (scale > decimals)
            return false;
        const uint64_t factor = decimal_power(decimals - (unsigned)scale);

        to[i] = is_price ? (__int128)wire_unzigzag(wire) * (int64_t)factor
                         : (__int128)((unsigned __int128)wire * factor);
        zero |= wire == 0;
    }
    *has_zero = zero;
    return true;
}

INLINE bool put_texts(struct column_vector *v, struct source in, uint32_t n, bool is_id,
                      bool *has_zero)
{
    uint32_t *restrict offset = (uint32_t *)v->values + v->length;
    const size_t begin = offset[0];
    size_t end = begin;
    bool zero = false;

    for (uint32_t i = 0; i < n; i++) {
        const size_t bytes = is_there(&in, i) ? in.number[i] : 0;

        end += bytes;
        offset[i + 1] = (uint32_t)end;
        zero |= bytes == 0;
    }
    if (end >= v->text_room && !column_grow_text(v, end))
        return false;
    uint8_t *to = v->text + begin;

    for (uint32_t i = 0; end > begin && i < n; i++) {
        const size_t bytes = is_there(&in, i) ? in.number[i] : 0;

        if (bytes > 16)
            memcpy(to, in.text[i], bytes);
        else if (bytes > 0)
            memcpy(to, in.text[i], 16);
        to += bytes;
    }
    *has_zero = zero;
    return !event_has_unusual_text(v->text + begin, end - begin, is_id);
}

INLINE bool put_usual(const struct adding *a, const struct step *s, struct source in,
                      bool *has_zero)
{
    const struct column_schema *schema = &a->batch->rows.schema;
    struct column_vector *v = a->batch->of[s->column];
    void *to = (uint8_t *)v->values + (size_t)a->row * column_width(v->column->type);

    switch (s->kind) {
    case KIND_TEXT:
    case KIND_ID:
        return put_texts(v, in, a->n, s->kind == KIND_ID, has_zero);
    case KIND_TIME:
    case KIND_LONG:
        return s->kind == KIND_LONG || schema->nanoseconds
                   ? put_longs(to, in, a->n, 1, has_zero)
                   : put_longs(to, in, a->n, 1000, has_zero);
    case KIND_PRICE:
        return put_decimals(to, in, a->n, schema->decimals, true, has_zero);
    case KIND_SIZE:
        return put_decimals(to, in, a->n, schema->decimals, false, has_zero);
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

/* Takes a step whose values always fit. Returns false for any other. */
static bool take_small_step(const struct adding *a, const struct step *s, const uint64_t *number)
{
    struct column_vector *v = a->batch->of[s->column];

    for (uint32_t i = 0, row = a->row; i < a->n; i++, row++) {
        if (s->kind == KIND_WORD)
            (void)event_put_word(v, row, a->batch->word[s->column], number[i]);
        else if (s->kind == KIND_FLAG)
            column_put_bool(v, row, number[i] != 0);
        else if (s->kind != KIND_INT && s->kind != KIND_RISK)
            return false;
        else if (number[i] != 0) /* a node, a region or a score */
            column_put_int(v, row, (int32_t)(number[i] - (s->kind == KIND_RISK)));
    }
    return true;
}

static void take_step(struct adding *a, const struct step *s, struct source in)
{
    struct column_vector *v = a->batch->of[s->column];
    const struct source of_all = { in.number, in.pair, in.scale, in.text, NULL };
    bool has_zero = false;

    if ((in.quote_time == NULL && take_small_step(a, s, in.number)) ||
        !column_make_room(v, a->row, a->n))
        return;
    /* The compiler makes each loop twice, so that most of them need not look for a quote. */
    if (!(in.quote_time == NULL ? put_usual(a, s, of_all, &has_zero)
                                : put_usual(a, s, in, &has_zero))) {
        take_each_row(a, s, &in);
        return;
    }
    v->length += a->n;
    for (uint32_t i = 0; has_zero && i < a->n; i++)
        if (is_null(&in, i))
            column_set_null(v, a->row + i);
}

static void put_type(const struct adding *a, const struct step *s,
                     const struct event_vectors *events)
{
    struct column_vector *v = a->batch->of[s->column];
    const size_t own_bytes = events->own_name != NULL ? strlen(events->own_name) : 0;

    for (uint32_t i = 0; own_bytes > 0 && i < a->n; i++)
        column_put_text(v, a->row + i, events->own_name, own_bytes);
    for (uint32_t i = 0; own_bytes == 0 && i < a->n; i++)
        (void)event_put_word(v, a->row + i, a->batch->word[s->column], events->type);
}

/* No row cancels or corrects a trade. */
static bool has_vector(enum part part, const struct step *s)
{
    return part == PART_EVENT ? s->field <= sluice_v1_Event_symbol_tag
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
        if (s->kind == KIND_TYPE) {
            put_type(a, s, events);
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
    assert(!is_custom ||
           (b->of[EVENT_COLUMN_BODY] == NULL && b->of[EVENT_COLUMN_BODY_BASE64] == NULL &&
            b->of[EVENT_COLUMN_SCHEMA_ERROR] == NULL));
    b->is_changed = b->view.is_bad = false;
    take_steps(&a, PART_EVENT, events, false);
    take_steps(&a, PART_ENRICHMENT, events, false);
    take_steps(&a, is_trade ? PART_TRADE : is_custom ? PART_CUSTOM : PART_QUOTE, events, false);
    if (is_custom)
        event_batch_put_bodies(b, events, from, n, a.row);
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
