/*
 * shred.c - walks over an event's fields once, and finds their columns and their layout.
 */
#include "cluster/columns/shred.h"

#include <assert.h>
#include <errno.h>
#include <sys/param.h>

#include "base/protobuf/event_bounds.h"
#include "base/protobuf/short_text.h"
#include "proto/event.pb.h"

#define TAG(field, type) (sluice_v1_Event_##field##_tag << 3 | (type))
#define DETAIL_BITS                                                                                \
    (1u << sluice_v1_Event_trade_tag | 1u << sluice_v1_Event_quote_tag |                           \
     1u << sluice_v1_Event_orderbook_tag | 1u << sluice_v1_Event_custom_tag |                      \
     1u << sluice_v1_Event_bar_tag)
/* Bodies leave some columns and layouts to the events that come later. */
#define BODY_COLUMNS_END (STRIPE_COLUMNS_MAX - 40)
#define BODY_LAYOUTS_END (STRIPE_LAYOUTS_MAX - 256)
#define BODY_BYTES_MAX   pb_membersize(sluice_v1_Custom, body.bytes)
#define BODY_TAG         (sluice_v1_Custom_body_tag << 3 | WIRE_LENGTH)
#define AHEAD            16u /* rows; a symbol's events are far from each other in memory */
#define INLINE           __attribute__((always_inline)) static inline

/* One event, while it is taken apart. */
struct shredding {
    uint64_t *cell;
    uint32_t hash, steps, detail;
    uint8_t *step;
    bool opens_bodies, has_body;
};

void shredder_reset(struct shredder *s)
{
    s->cells.bytes = s->texts.bytes = s->attempts = 0;
    s->columns = STRIPE_FIELDS;
    s->layouts = 1;
    s->column[STRIPE_WHOLE].kind = WIRE_LENGTH;
    s->layout[STRIPE_KEPT_WHOLE] = (struct shred_layout){ .cells = 1, .column = { STRIPE_WHOLE } };
    memset(s->last_text, 0, sizeof s->last_text);
    memset(s->last_attempt, 0, sizeof s->last_attempt);
    memset(s->column_of, 0, sizeof s->column_of);
    memset(s->slot, 0, sizeof s->slot);
}

void shredder_fini(struct shredder *s)
{
    buffer_fini(&s->cells);
    buffer_fini(&s->texts);
}

/* False also if the varint is longer than it has to be. */
INLINE bool take_varint(struct wire *w, uint64_t *ret)
{
    struct wire_number n;

    if (w->at < w->end && *w->at < 0x80) {
        *ret = *w->at++;
        return true;
    }
    n = wire_varint_long(*w);
    if (n.end == NULL)
        return false;
    *ret = n.value;
    w->at = n.end;
    return n.end[-1] != 0;
}

INLINE bool take_text(struct wire *w, struct wire *ret)
{
    uint64_t bytes;

    if (!take_varint(w, &bytes) || bytes > wire_left(w))
        return false;
    *ret = (struct wire){ w->at, w->at + bytes };
    w->at += bytes;
    return true;
}

/* Sets the number, which is 0 before, or the text. */
INLINE bool take_value(struct wire *w, unsigned type, uint64_t *number, struct wire *text)
{
    const uint8_t *const fixed = w->at;

    if (type == WIRE_VARINT)
        return take_varint(w, number);
    if (type == WIRE_LENGTH)
        return take_text(w, text);
    if (!wire_skip(w, type))
        return false;
    memcpy(number, fixed, type == WIRE_FIXED64 ? 8 : 4);
    return true;
}

/* Returns STRIPE_ABSENT if there is no room for another column. */
static unsigned find_column(struct shredder *s, unsigned detail, uint32_t tag)
{
    unsigned n = STRIPE_FIELDS;

    while (n < s->columns && (s->column[n].detail != detail || s->column[n].field != tag >> 3 ||
                              s->column[n].kind != (tag & 7)))
        n++;
    if (n == s->columns && n >= (detail == STRIPE_IN_BODY ? BODY_COLUMNS_END : STRIPE_COLUMNS_MAX))
        return STRIPE_ABSENT;
    if (n == s->columns)
        s->column[s->columns++] =
            (struct stripe_column){ .field = tag >> 3, .detail = (uint8_t)detail, .kind = tag & 7 };
    if (tag < 128)
        s->column_of[detail][tag] = (uint8_t)n;
    return n;
}

/* A text that repeats the column's last one gets the same value, which is quick to compare. */
INLINE uint64_t keep_text(struct shredder *s, unsigned column, struct wire text)
{
    const uint64_t last = s->last_text[column];
    const size_t bytes = wire_left(&text), offset = s->texts.bytes;

    if (bytes == 0)
        return 0;
    if ((uint32_t)last == bytes && short_equal(s->texts.data + (last >> 32), text.at, bytes))
        return last;
    assert(offset + bytes <= s->texts.room);
    short_copy(s->texts.data + offset, text.at, bytes);
    s->texts.bytes += bytes;
    return s->last_text[column] = stripe_text_value(offset, bytes);
}

INLINE bool add_step(struct shredding *x, unsigned step)
{
    if (x->steps == STRIPE_STEPS_MAX)
        return false;
    x->step[x->steps++] = (uint8_t)step;
    x->hash = x->hash * 33 + step;
    return true;
}

/* Passes the next fields that have this tag, too. */
static struct wire pass_repeats(struct wire w, uint32_t tag)
{
    for (struct wire next = w;; w = next) {
        uint32_t field;
        unsigned type;

        if (!wire_tag(&next, &field, &type) || (field << 3 | type) != tag ||
            !wire_skip(&next, type))
            return w;
    }
}

/* Takes the field whose tag began at `from`. */
INLINE bool add_field(struct shredder *s, struct shredding *x, unsigned detail, uint32_t tag,
                      const uint8_t *from, struct wire *w)
{
    struct wire text = { NULL, NULL };
    uint64_t value = 0;
    unsigned column;

    if (!take_value(w, tag & 7, &value, &text))
        return false;
    if (w->at < w->end && *w->at == *from) {
        const struct wire after = pass_repeats(*w, tag);

        if (after.at != w->at) {
            text = (struct wire){ from, w->at = after.at };
            tag |= STRIPE_REPEATED;
        }
    }
    column = (tag < 128 ? s->column_of[detail][tag] : 0) ?: find_column(s, detail, tag);
    if (column == STRIPE_ABSENT || s->last_attempt[column] == s->attempts || !add_step(x, column))
        return false;
    s->last_attempt[column] = s->attempts;
    *x->cell++ = text.at != NULL ? keep_text(s, column, text) : value;
    return true;
}

INLINE bool take_tag(struct wire *w, uint32_t *ret)
{
    uint64_t tag;

    if (!take_varint(w, &tag) || tag < 8 || tag > UINT32_MAX)
        return false;
    *ret = (uint32_t)tag;
    return true;
}

/* Text and other bytes nearly always fail here, before they have used up any column. */
static bool is_message(struct wire w)
{
    uint32_t field;
    unsigned type;

    while (wire_left(&w) > 0)
        if (!wire_tag(&w, &field, &type) || !wire_skip(&w, type))
            return false;
    return true;
}

/* Takes the field Custom.body, whose tag began at `from`. */
__attribute__((noinline)) static bool add_body(struct shredder *s, struct shredding *x,
                                               const uint8_t *from, struct wire *w)
{
    struct wire after = *w, body;
    bool is_good = true;
    uint32_t tag;

    if (!take_text(&after, &body) || wire_left(&body) > BODY_BYTES_MAX || !is_message(body))
        return add_field(s, x, sluice_v1_Event_custom_tag, BODY_TAG, from, w);
    *w = after;
    is_good = !x->has_body && add_step(x, STEP_OPEN_BODY);
    x->has_body = true;
    while (is_good && body.at < body.end) {
        from = body.at;
        is_good = take_tag(&body, &tag) && add_field(s, x, STRIPE_IN_BODY, tag, from, &body);
    }
    return is_good && add_step(x, STEP_CLOSE);
}

INLINE bool add_detail(struct shredder *s, struct shredding *x, unsigned detail, struct wire w)
{
    bool is_good = x->detail == 0 && add_step(x, STEP_OPEN_DETAIL);
    uint32_t tag;

    x->detail = detail;
    while (is_good && w.at < w.end) {
        const uint8_t *from = w.at;

        if (!take_tag(&w, &tag))
            return false;
        if (tag == BODY_TAG && detail == sluice_v1_Event_custom_tag && x->opens_bodies) {
            struct shredding own = *x; /* so that *x and w can stay in registers */
            struct wire rest = w;

            is_good = add_body(s, &own, from, &rest);
            *x = own;
            w = rest;
        } else {
            is_good = add_field(s, x, detail, tag, from, &w);
        }
    }
    return is_good && add_step(x, STEP_CLOSE);
}

/* The type, the time and the symbol have no cells: the stripe has them anyway. */
INLINE bool add_fields(struct shredder *s, struct shredding *x, const struct block_desc *d,
                       struct wire w, struct wire *ret_symbol)
{
    bool is_good = true, has_symbol = false;
    struct wire detail;
    uint64_t number;
    uint32_t tag;

    while (is_good && w.at < w.end) {
        const uint8_t *from = w.at;

        if (!take_tag(&w, &tag))
            return false;
        if (tag == TAG(type, WIRE_VARINT)) {
            is_good = take_varint(&w, &number) && number == d->type && add_step(x, STEP_TYPE);
        } else if (tag == TAG(timestamp_ns, WIRE_FIXED64)) {
            is_good =
                wire_fixed64(&w, &number) && number == d->timestamp_ns && add_step(x, STEP_TIME);
        } else if (tag == TAG(symbol, WIRE_LENGTH)) {
            is_good = !has_symbol && take_text(&w, ret_symbol) &&
                      wire_left(ret_symbol) <= EVENT_SYMBOL_BYTES_MAX && add_step(x, STEP_SYMBOL);
            has_symbol = true;
        } else if ((tag & ~0x78u) == WIRE_LENGTH && (DETAIL_BITS >> (tag >> 3) & 1) != 0) {
            is_good = take_text(&w, &detail) && add_detail(s, x, tag >> 3, detail);
        } else {
            is_good = add_field(s, x, 0, tag, from, &w);
        }
    }
    return is_good;
}

/* Returns STRIPE_KEPT_WHOLE if there is no room for another layout. */
static uint16_t find_layout(struct shredder *s, const struct shredding *x)
{
    uint32_t at = (x->hash + x->detail) * 0x9e3779b1u >> 16;
    struct shred_layout *l;

    for (; s->slot[at %= SHRED_SLOTS] != 0; at++) {
        l = &s->layout[s->slot[at]];
        if (l->detail == x->detail && l->steps == x->steps &&
            short_equal(l->step, x->step, x->steps))
            return s->slot[at];
    }
    if (s->layouts >= (x->has_body ? BODY_LAYOUTS_END : STRIPE_LAYOUTS_MAX))
        return STRIPE_KEPT_WHOLE;
    l = &s->layout[s->layouts];
    *l = (struct shred_layout){ .detail = (uint8_t)x->detail, .steps = (uint8_t)x->steps };
    memcpy(l->step, x->step, x->steps);
    for (uint32_t i = 0; i < x->steps; i++)
        if (x->step[i] >= STRIPE_FIELDS)
            l->column[l->cells++] = x->step[i];
    return s->slot[at] = (uint16_t)s->layouts++;
}

/* As the index has it: the last one counts, and a long one is cut. */
static struct wire symbol_of(struct wire w)
{
    struct wire symbol = wire_init(NULL, 0);
    const uint8_t *text;
    uint32_t field, bytes;

    while (wire_next_bytes(&w, &field, &text, &bytes))
        if (field == sluice_v1_Event_symbol_tag)
            symbol = wire_init(text, MIN(bytes, EVENT_SYMBOL_BYTES_MAX));
    return symbol;
}

int shredder_add(struct shredder *s, const struct block_desc *d, const uint8_t *event,
                 struct shredded *ret)
{
    const struct wire whole = wire_init(event, d->bytes);
    uint8_t step[STRIPE_STEPS_MAX];
    uint64_t *const first = buffer_room(&s->cells, STRIPE_STEPS_MAX * sizeof *first);
    struct shredding x = { 0 };

    if (first == NULL || buffer_room(&s->texts, 3 * (size_t)d->bytes) == NULL)
        return -ENOMEM;
    assert(s->columns >= STRIPE_FIELDS && s->attempts < 2 * STRIPE_EVENTS_MAX);
    ret->first_cell = (uint32_t)(s->cells.bytes / sizeof *first);
    do { /* a second attempt takes the body as one text */
        x = (struct shredding){ .cell = first, .step = step, .opens_bodies = !x.has_body };
        s->attempts++;
        ret->symbol = wire_init(NULL, 0);
        ret->layout =
            add_fields(s, &x, d, whole, &ret->symbol) ? find_layout(s, &x) : STRIPE_KEPT_WHOLE;
    } while (ret->layout == STRIPE_KEPT_WHOLE && x.has_body);
    if (ret->layout == STRIPE_KEPT_WHOLE) {
        x.cell = first;
        *x.cell++ = keep_text(s, STRIPE_WHOLE, whole);
        ret->symbol = symbol_of(whole);
    }
    assert(x.cell - first == s->layout[ret->layout].cells);
    buffer_end_at(&s->cells, (const uint8_t *)x.cell);
    return 0;
}

bool shredder_split(const struct shredder *s, const uint64_t *cell, uint32_t n,
                    struct shred_parts *ret)
{
    const uint8_t *const texts = s->texts.data;
    uint64_t fields = 0;

    assert(n <= STRIPE_CHUNK_ROWS);
    for (uint32_t i = 0; i < n; i++) {
        struct wire w = wire_init(texts + (cell[i] >> 32), (uint32_t)cell[i]);
        uint64_t has = 0;

        __builtin_prefetch(texts + (cell[MIN(i + AHEAD, n - 1)] >> 32));
        while (w.at < w.end) {
            struct wire text = { NULL, NULL };
            uint64_t value = 0;
            uint32_t tag;

            if (!take_tag(&w, &tag) || tag >> 3 >= STRIPE_PART_NUMBERS || has >> (tag >> 3) != 0 ||
                !take_value(&w, tag & 7, &value, &text))
                return false;
            const uint32_t field = tag >> 3;

            if ((fields >> field & 1) == 0) {
                memset(ret->value[field], 0, n * sizeof **ret->value);
                ret->kind[field] = tag & 7;
                fields |= UINT64_C(1) << field;
            } else if (ret->kind[field] != (tag & 7)) {
                return false;
            }
            has |= UINT64_C(1) << field;
            ret->value[field][i] =
                text.at != text.end ? stripe_text_value((size_t)(text.at - texts), wire_left(&text))
                                    : value;
        }
        ret->has[i] = has;
    }
    ret->fields = fields;
    return true;
}
