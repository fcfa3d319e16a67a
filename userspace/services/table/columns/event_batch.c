/*
 * event_batch.c - says which field of an event fills which column, and copies the values.
 *
 * Each part of an event has a list of steps, which the compiler unrolls into straight code. A row
 * takes only the steps of its own parts, and skips those of columns that were not chosen.
 */
#include "table/columns/event_batch.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/protobuf/event_details.h"
#include "event/event_private.h"
#include "table/columns/column_value.h"
#include "table/columns/event_steps.h"

#define COUNT_OF(a) (sizeof(a) / sizeof *(a))
#define INLINE      __attribute__((always_inline)) static inline

#define STEP(Message, column, kind, name, ...)                                                     \
    {                                                                                              \
        EVENT_COLUMN_##column, KIND_##kind, .field = sluice_v1_##Message##_##name##_tag,           \
                                            __VA_ARGS__                                            \
    }
#define EVENT(...)      STEP(Event, __VA_ARGS__)
#define ENRICHMENT(...) STEP(Enrichment, __VA_ARGS__)
#define DETAIL(ID, json, KIND, number, other, in_trade, if_time)                                   \
    { EVENT_COLUMN_##ID,                                                                           \
      KIND_##KIND,                                                                                 \
      number,                                                                                      \
      other,                                                                                       \
      .unless = in_trade && (KIND_##KIND == KIND_PRICE || KIND_##KIND == KIND_SIZE)                \
                    ? sluice_v1_Trade_cancels_tag                                                  \
                    : 0,                                                                           \
      .is_in_trade = in_trade,                                                                     \
      .member = KIND_##KIND == KIND_WORD || KIND_##KIND == KIND_MEMBER ? json : NULL },            \
        if_time({ EVENT_COLUMN_##ID##_NS, KIND_LONG, number, .is_in_trade = in_trade }, )

static const struct step of_event[] = {
    EVENT(TIME, TIME, timestamp_ns),
    EVENT(TIME_NS, LONG, timestamp_ns),
    EVENT(TYPE, TYPE, type, .member = "type"),
    EVENT(SYMBOL, TEXT, symbol),
    EVENT(SOURCE, TEXT, source),
    EVENT(ID, ID, id, .member = "id"),
    EVENT(ATTRIBUTES, ATTRIBUTES, attributes),
    EVENT(TRACEPARENT, MEMBER, traceparent, .member = "traceparent"),
    EVENT(OTHER_TYPE, OTHER_TYPE, extra),
    EVENT(EXTRA, MEMBER, extra, .member = "extra"),
    EVENT(EXTRA_IS_WHOLE, MEMBER, extra, .member = "extraIsWhole"),
    EVENT(ENVELOPE, MEMBER, extra, .member = "envelope"),
    EVENT(TIMESTAMP_ASSIGNED, MEMBER, extra, .member = "timestampAssigned"),
};

static const struct step of_enrichment[] = {
    ENRICHMENT(INGESTION_ID, TEXT, ingestion_id),
    ENRICHMENT(RECEIVE_TIME, TIME, receive_time_ns),
    ENRICHMENT(RECEIVE_TIME_NS, LONG, receive_time_ns),
    ENRICHMENT(RECORD_TIME, TIME, record_time_ns),
    ENRICHMENT(SESSION, WORD, session, .member = "session"),
    ENRICHMENT(NODE, INT, node),
    ENRICHMENT(REGION, INT, region),
    ENRICHMENT(ID_ASSIGNED, FLAG, id_assigned),
    ENRICHMENT(RISK, RISK, risk),
    ENRICHMENT(LOG_POSITION, POSITION, ingestion_id),
};

static const struct step of_trade[] = { EVENT_DETAILS_OF(Trade, DETAIL) };
static const struct step of_quote[] = { EVENT_DETAILS_OF(Quote, DETAIL) };
static const struct step of_book[] = { EVENT_DETAILS_OF(OrderBook, DETAIL) };
static const struct step of_bar[] = { EVENT_DETAILS_OF(Bar, DETAIL) };
static const struct step of_custom[] = { STEP(Custom, BODY_BASE64, MEMBER, body,
                                              .member = "bodyBase64"),
                                         EVENT_DETAILS_OF(Custom, DETAIL) };

static const struct step time_of_quote[] = {
    EVENT(QUOTE_TIME, TIME, timestamp_ns),
    EVENT(QUOTE_TIME_NS, LONG, timestamp_ns),
};

#define STEPS(list)     list, COUNT_OF(list)
#define SCALES(Message) sluice_v1_##Message##_price_scale_tag, sluice_v1_##Message##_size_scale_tag

const struct part_steps event_parts[PARTS] = {
    [PART_EVENT] = { STEPS(of_event), 0, 0, 0 },
    [PART_ENRICHMENT] = { STEPS(of_enrichment), sluice_v1_Event_enrichment_tag, 0, 0 },
    [PART_TRADE] = { STEPS(of_trade), sluice_v1_Event_trade_tag, SCALES(Trade) },
    [PART_QUOTE] = { STEPS(of_quote), sluice_v1_Event_quote_tag, SCALES(Quote) },
    [PART_BOOK] = { STEPS(of_book), sluice_v1_Event_orderbook_tag, SCALES(OrderBook) },
    [PART_BAR] = { STEPS(of_bar), sluice_v1_Event_bar_tag, SCALES(Bar) },
    [PART_CUSTOM] = { STEPS(of_custom), sluice_v1_Event_custom_tag, 0, 0 },
    [PART_QUOTE_TIME] = { STEPS(time_of_quote), 0, 0, 0 },
};

static bool part_fills(enum part part, enum event_column column)
{
    for (unsigned i = 0; i < event_parts[part].steps; i++)
        if (event_parts[part].step[i].column == column)
            return true;
    return false;
}

bool event_batch_fills(enum event_column column, unsigned type)
{
    const enum part own = type == sluice_v1_EventType_TRADE       ? PART_TRADE
                          : type == sluice_v1_EventType_QUOTE     ? PART_QUOTE
                          : type == sluice_v1_EventType_ORDERBOOK ? PART_BOOK
                          : type == sluice_v1_EventType_BAR       ? PART_BAR
                                                                  : PART_CUSTOM;

    if (column == EVENT_COLUMN_OTHER_TYPE)
        return type == sluice_v1_EventType_OTHER;
    return column == EVENT_COLUMN_RAW || part_fills(PART_EVENT, column) ||
           part_fills(PART_ENRICHMENT, column) || part_fills(own, column);
}

static void set_word(struct word *w, const char *text)
{
    assert(strlen(text) <= sizeof w->text);
    w->bytes = (uint8_t)strlen(text);
    memcpy(w->text, text, w->bytes);
}

void event_batch_rename_type(struct event_batch *b, uint8_t type, const char *name)
{
    set_word(&b->word[EVENT_COLUMN_TYPE][type], name);
}

static void prepare_member(struct event_batch *b, const struct step *s)
{
    static const char *const types[] = { "trade", "quote", "orderbook", "bar", NULL };
    const unsigned member = (unsigned)event_member_find(s->member, strlen(s->member));
    const char *const *word = s->kind == KIND_TYPE ? types : event_member_words(member);

    b->member[s->column] = (uint8_t)member;
    for (unsigned n = 1; word != NULL && word[n - 1] != NULL; n++) {
        assert(n < WORDS);
        set_word(&b->word[s->column][n], word[n - 1]);
    }
}

int event_batch_open(struct event_batch **ret, const struct column_schema *schema,
                     bool groups_others)
{
    struct event_batch *b = malloc(sizeof *b);

    if (b != NULL) /* a third of a megabyte follows, which is written before it is read */
        memset(b, 0, offsetof(struct event_batch, view.cell));
    if (b == NULL || column_batch_init(&b->rows, schema) < 0) {
        event_batch_close(b);
        return -ENOMEM;
    }
    b->groups_others = groups_others;
    for (unsigned i = 0; i < schema->columns; i++) {
        if (schema->column[i]->field != NULL)
            event_batch_add_field(b, i);
        else if (schema->column[i]->id < EVENT_COLUMNS_END)
            b->of[schema->column[i]->id] = &b->rows.vector[i];
    }
    for (enum part part = 0; part < PARTS; part++) {
        for (const struct step *s = event_parts[part].step;
             s < event_parts[part].step + event_parts[part].steps; s++) {
            b->has_part[part] |= b->of[s->column] != NULL;
            if (s->member != NULL)
                prepare_member(b, s);
        }
    }
    *ret = b;
    return 0;
}

void event_batch_close(struct event_batch *b)
{
    if (b == NULL)
        return;
    column_batch_fini(&b->rows);
    free(b->copy.data);
    free(b);
}

struct column_batch *event_batch_rows(struct event_batch *b) { return &b->rows; }

unsigned event_batch_decimals_needed(const struct event_batch *b) { return b->decimals_needed; }

void event_batch_set_named(struct event_batch *b) { b->are_named = true; }

void event_batch_set_reading(struct event_batch *b, struct event_reading *reading)
{
    b->reading = reading;
}

uint64_t event_batch_misfits(const struct event_batch *b) { return b->misfits; }

uint64_t event_batch_unknowns(const struct event_batch *b) { return b->unknowns; }

bool event_batch_lost_value(const struct event_batch *b)
{
    return b->is_changed && b->of[EVENT_COLUMN_RAW] == NULL;
}

/* --- text ------------------------------------------------------------------------------------- */

static void put_text(struct event_batch *b, struct column_vector *v, uint32_t row, const void *text,
                     size_t bytes)
{
    b->is_changed |= !column_put_any_text(v, row, text, bytes);
}

/* Puts a text of the copy if it has no unusual byte. */
INLINE bool put_ascii(struct column_vector *v, uint32_t row, const uint8_t *text, size_t bytes,
                      bool is_id)
{
    uint8_t *to;

    for (size_t at = 0; at < bytes; at += 16) {
        const unsigned good = bytes16_first(event_unusual_bytes(text + at, is_id));

        if (__builtin_expect(good < MIN(16, bytes - at), 0))
            return false;
    }
    to = column_put_room(v, row, bytes);
    for (size_t at = 0; to != NULL && at < bytes; at += 16)
        memcpy(to + at, text + at, 16);
    return true;
}

INLINE bool put_word(struct column_vector *v, uint32_t row, const struct word word[WORDS],
                     uint64_t n)
{
    uint8_t *to;

    if (n >= WORDS || word[n].bytes == 0)
        return false;
    to = column_put_room(v, row, word[n].bytes);
    if (to != NULL)
        memcpy(to, &word[n], sizeof *word);
    return true;
}

static void put_member(struct event_batch *b, enum event_column column)
{
    const struct value v = event_value(&b->view, b->member[column]);
    const char *end;

    if (v.kind == VALUE_TEXT) {
        put_text(b, b->of[column], b->rows.rows, v.text, v.bytes);
    } else if (v.kind == VALUE_TRUE) {
        column_put_bool(b->of[column], b->rows.rows, true);
    } else if (v.kind == VALUE_OBJECT) {
        end = json_compact(b->json, b->json + sizeof b->json, json_slice_of(v));
        b->is_changed |= end == NULL;
        if (end != NULL)
            put_text(b, b->of[column], b->rows.rows, b->json, (size_t)(end - b->json));
    }
}

/* --- numbers ---------------------------------------------------------------------------------- */

static void note_rounded(struct event_batch *b, __int128 digits, unsigned scale)
{
    for (; digits % 10 == 0; digits /= 10)
        scale--;
    b->is_rounded = true;
    b->decimals_needed = MAX(b->decimals_needed, scale);
}

INLINE void put_decimal(struct event_batch *b, struct column_vector *v, uint32_t row, uint64_t wire,
                        bool is_price)
{
    const __int128 digits = is_price ? (__int128)wire_unzigzag(wire) : (__int128)wire;
    const unsigned scale = is_price ? b->price_scale : b->size_scale;
    bool is_rounded = false;

    column_put_decimal(v, row, column_scaled(digits, scale, b->rows.schema.decimals, &is_rounded));
    if (is_rounded)
        note_rounded(b, digits, scale);
}

/* 0 is null, and so is a number above max. */
INLINE bool is_known(struct event_batch *b, uint64_t n, uint64_t max)
{
    if (__builtin_expect(n > max, 0))
        b->is_changed = true;
    return n - 1 < max;
}

/* Does a price or size of 0 stand for none? It does on the empty side of a quote, and in a
 * cancel. */
INLINE bool is_absent(const struct step *s, const struct event_field *fields)
{
    return (s->pair != 0 && fields[s->pair].number == 0) ||
           (fields[s->unless].data != NULL && fields[s->unless].number > 0);
}

INLINE int32_t risk_of(const struct event_field *f)
{
    struct wire w = wire_init(f->data, f->number);
    uint32_t field = 0;
    uint64_t score = 0;

    return wire_next_varint(&w, &field, &score) && field == sluice_v1_Risk_score_tag
               ? (int32_t)(score & INT32_MAX)
               : 0;
}

/* From EPOCH-INDEX-SLOT. An index occurs once in a log, whatever its epoch is. */
static int64_t log_position_of(const struct event_field *ingestion_id)
{
    uint64_t index = 0, number = 0;

    for (size_t i = 0; i < ingestion_id->number; i++) {
        const uint8_t c = ingestion_id->data[i];

        index = c == '-' ? number : index;
        number = c == '-' ? 0 : 10 * number + c - '0';
    }
    return (int64_t)(index << 16 | number);
}

static_assert(BLOCK_EVENTS_MAX <= 1u << 16, "a slot fits below its index");

/* --- levels and attributes -------------------------------------------------------------------- */

static void put_levels(struct event_batch *b, struct column_vector *list, uint32_t field)
{
    const struct event_field *book = &b->view.top[sluice_v1_Event_orderbook_tag];
    struct column_vector *child = list->child->child;
    struct event_walk w;

    event_walk_begin(&w, book->data, book->number, field);
    while (event_walk_next(&w, &b->view) && !child->failed) {
        const uint32_t at = child->length;
        const uint64_t orders = w.field[sluice_v1_Level_orders_tag].number;

        put_decimal(b, &child[0], at, w.field[sluice_v1_Level_price_tag].number, true);
        put_decimal(b, &child[1], at, w.field[sluice_v1_Level_size_tag].number, false);
        if (is_known(b, orders, INT64_MAX))
            column_put_long(&child[2], at, (int64_t)orders);
    }
    list->child->length = child->length;
    column_put_entries(list, b->rows.rows);
}

/* Is the name in a later attribute too? That one counts, as in protobuf. */
static bool comes_again(struct event_batch *b, struct event_walk w, struct value name)
{
    struct value other;

    while (event_walk_next(&w, &b->view)) {
        (void)event_attribute(&w, &other);
        if (other.bytes == name.bytes && memcmp(other.text, name.text, name.bytes) == 0)
            return true;
    }
    return false;
}

static void put_attributes(struct event_batch *b, struct column_vector *map)
{
    struct column_vector *child = map->child;
    struct event_walk w;

    event_walk_begin(&w, b->view.event, b->view.event_bytes, sluice_v1_Event_attributes_tag);
    while (event_walk_next(&w, &b->view) && !child->failed) {
        const uint32_t at = child->length;
        struct value name, v = event_attribute(&w, &name);

        if (comes_again(b, w, name))
            continue;
        put_text(b, &child[0], at, name.text, name.bytes);
        put_text(b, &child[1], at, v.text, v.bytes);
    }
    column_put_entries(map, b->rows.rows);
}

/* --- rows ------------------------------------------------------------------------------------- */

INLINE void take_step(struct event_batch *b, const struct step *s, struct column_vector *v,
                      uint32_t row, const struct event_field *fields)
{
    const uint8_t *data = fields[s->field].data;
    const uint64_t n = fields[s->field].number;

    switch (s->kind) {
    case KIND_TEXT:
        if (data != NULL && n > 0 && !put_ascii(v, row, data, n, false))
            put_text(b, v, row, data, n);
        break;
    case KIND_TYPE:
        if (n == sluice_v1_EventType_OTHER && b->groups_others)
            column_put_text(v, row, EXTRA_OTHER_NAME, strlen(EXTRA_OTHER_NAME));
        else if (!put_word(v, row, b->word[s->column], n))
            put_member(b, s->column);
        break;
    case KIND_ID:
        if (data != NULL && n > 0 && !put_ascii(v, row, data, n, true))
            put_member(b, s->column);
        break;
    case KIND_MEMBER:
        if (data != NULL)
            put_member(b, s->column);
        break;
    case KIND_WORD:
        (void)put_word(v, row, b->word[s->column], n);
        break;
    case KIND_TIME:
        if (n != 0 && !column_put_time(&b->rows, v, n))
            b->is_changed = true;
        break;
    case KIND_LONG:
        if (is_known(b, n, INT64_MAX))
            column_put_long(v, row, (int64_t)n);
        break;
    case KIND_INT:
        if (is_known(b, n, INT32_MAX))
            column_put_int(v, row, (int32_t)n);
        break;
    case KIND_FLAG:
        column_put_bool(v, row, n != 0);
        break;
    case KIND_PRICE:
    case KIND_SIZE:
        if (n != 0 || !is_absent(s, fields))
            put_decimal(b, v, row, n, s->kind == KIND_PRICE);
        break;
    case KIND_LEVELS:
        put_levels(b, v, s->field);
        break;
    case KIND_ATTRIBUTES:
        if (data != NULL)
            put_attributes(b, v);
        break;
    case KIND_OTHER_TYPE:
        if (data != NULL && event_view_extra(&b->view)->type != NULL)
            put_text(b, v, row, b->view.extra.type, b->view.extra.type_bytes);
        break;
    case KIND_RISK:
        if (data != NULL)
            column_put_int(v, row, risk_of(&fields[s->field]));
        break;
    case KIND_POSITION:
        if (data != NULL)
            column_put_long(v, row, log_position_of(&fields[s->field]));
    }
}

void event_batch_take_step(struct event_batch *b, const struct step *s,
                           const struct event_field *fields)
{
    take_step(b, s, b->of[s->column], b->rows.rows, fields);
}

INLINE void take_steps(struct event_batch *b, const struct step *step, unsigned steps,
                       const struct event_field *fields, bool is_beside_trade)
{
    const uint32_t row = b->rows.rows;

#pragma GCC unroll 16
    for (unsigned i = 0; i < steps; i++)
        if (b->of[step[i].column] != NULL && !(is_beside_trade && step[i].is_in_trade))
            take_step(b, &step[i], b->of[step[i].column], row, fields);
}

/* Takes the steps of a message in the event, if that is there. A quote beside a trade leaves the
 * trade's columns alone. */
INLINE void put_message(struct event_batch *b, enum part part, bool is_beside_trade)
{
    const struct event_field *f = &b->view.top[event_parts[part].field];
    const struct event_field *in;

    if (!b->has_part[part] || f->data == NULL ||
        (part != PART_ENRICHMENT && b->view.detail != event_parts[part].field))
        return;
    in = part == PART_ENRICHMENT ? event_enrichment(&b->view) : event_detail(&b->view);
    if (b->view.is_bad || in[event_parts[part].price_scale].number > EVENT_SCALE_MAX ||
        in[event_parts[part].size_scale].number > EVENT_SCALE_MAX) {
        b->view.is_bad = true;
        return;
    }
    b->price_scale = (unsigned)in[event_parts[part].price_scale].number;
    b->size_scale = (unsigned)in[event_parts[part].size_scale].number;
    take_steps(b, event_parts[part].step, event_parts[part].steps, in, is_beside_trade);
}

static void put_custom(struct event_batch *b)
{
    const bool has_raw_body = event_batch_put_body(b);

    for (const struct step *s = of_custom; s < of_custom + COUNT_OF(of_custom); s++)
        if (b->of[s->column] != NULL && (has_raw_body || s->field != sluice_v1_Custom_body_tag))
            event_batch_take_step(b, s, event_detail(&b->view));
}

static void put_detail(struct event_batch *b)
{
    if (b->view.detail == sluice_v1_Event_trade_tag)
        put_message(b, PART_TRADE, false);
    else if (b->view.detail == sluice_v1_Event_quote_tag)
        put_message(b, PART_QUOTE, false);
    else if (b->view.detail == sluice_v1_Event_orderbook_tag)
        put_message(b, PART_BOOK, false);
    else if (b->view.detail == sluice_v1_Event_bar_tag)
        put_message(b, PART_BAR, false);
    else if (b->view.detail == sluice_v1_Event_custom_tag)
        put_custom(b);
}

/* Copies the event, and finds its fields. */
static int look_at(struct event_batch *b, const struct event_out *event,
                   const char *(*type_name)(unsigned type))
{
    uint8_t *to = buffer_room(&b->copy, event->event_bytes + sizeof event->enrichment + 16);

    if (to == NULL)
        return -ENOMEM;
    memcpy(mempcpy(to, event->event, event->event_bytes), event->enrichment,
           sizeof event->enrichment);
    const int e = event_view_init(&b->view, to, event_out_bytes(event), NULL, 0, type_name);

    b->view.reading = b->reading;
    return e;
}

static int put_quote(struct event_batch *b, const struct event_out *quote)
{
    const int e = look_at(b, quote, NULL);

    if (e < 0)
        return e;
    take_steps(b, STEPS(time_of_quote), b->view.top, false);
    put_message(b, PART_QUOTE, true);
    return 0;
}

/* Adds the event of b->view. `event` has the same bytes, and stays when the view moves on to the
 * quote. */
static int add_viewed(struct event_batch *b, const uint8_t *event, size_t event_bytes,
                      const struct event_out *quote)
{
    struct event_view *v = &b->view;
    const size_t raw_bytes = MIN(event_bytes, event_sent_bytes(v));
    bool needs_raw = b->of[EVENT_COLUMN_RAW] != NULL && event_has_own_fields(v);
    int e = 0;

    b->is_rounded = b->is_changed = false;
    take_steps(b, STEPS(of_event), v->top, false);
    put_message(b, PART_ENRICHMENT, false);
    put_detail(b);
    if (quote != NULL && !v->is_bad && v->detail != sluice_v1_Event_quote_tag)
        e = put_quote(b, quote);
    if (e < 0 || v->is_bad)
        return e < 0 ? e : -EBADMSG;
    needs_raw |= b->is_rounded || b->is_changed;
    if (needs_raw && b->of[EVENT_COLUMN_RAW] != NULL)
        column_put_text(b->of[EVENT_COLUMN_RAW], b->rows.rows, event, raw_bytes);
    b->rows.rows++;
    return b->is_rounded;
}

int event_batch_add(struct event_batch *b, const struct event_out *event,
                    const struct event_out *quote, const char *(*type_name)(unsigned type))
{
    return look_at(b, event, type_name) ?: add_viewed(b, event->event, event->event_bytes, quote);
}

int event_batch_add_written(struct event_batch *b, const uint8_t *written, size_t event_bytes,
                            size_t enrichment_bytes, const char *(*type_name)(unsigned type))
{
    return event_view_init(&b->view, written, event_bytes + enrichment_bytes, NULL, 0, type_name)
               ?: add_viewed(b, written, event_bytes, NULL);
}
