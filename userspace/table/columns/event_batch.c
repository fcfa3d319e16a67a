/*
 * event_batch.c - says which field of an event fills which column, and copies the values.
 *
 * Each part of an event has a list of steps. A batch keeps only the steps of its own columns, so a
 * row pays neither for columns that were not chosen nor for those of other types.
 */
#include "table/columns/event_batch.h"

#include <errno.h>
#include <stdlib.h>

#include "base/protobuf/short_text.h"
#include "event/event_private.h"
#include "proto/event.pb.h"
#include "table/columns/column_value.h"
#include "table/columns/event_columns.h"

#define FIELDS 16u

enum part {
    PART_EVENT,
    PART_ENRICHMENT,
    PART_TRADE,
    PART_QUOTE,
    PART_BOOK,
    PART_BAR,
    PART_CUSTOM,
    PART_TRADES_QUOTE,
    PARTS
};

enum kind {
    KIND_TEXT,
    KIND_TYPE,
    KIND_ID,
    KIND_MEMBER, /* as in the event's JSON */
    KIND_WORD,
    KIND_TIME,
    KIND_LONG, /* this and the next: 0 is "not known" */
    KIND_INT,
    KIND_FLAG,
    KIND_PRICE,
    KIND_SIZE,
    KIND_LEVELS,
    KIND_ATTRIBUTES,
    KIND_OTHER_TYPE,
    KIND_RISK,
};

struct step {
    uint8_t part, column, kind, field;
    uint8_t pair, unless; /* a 0 is null if the field `pair` is 0 too, or if `unless` has text */
    const char *member;   /* for KIND_MEMBER and KIND_WORD */
};

#define STEP(part, Message, column, kind, name, ...)                                               \
    {                                                                                              \
        PART_##part, EVENT_COLUMN_##column, KIND_##kind,                                           \
            .field = sluice_v1_##Message##_##name##_tag, __VA_ARGS__                               \
    }
#define EVENT(...)      STEP(EVENT, Event, __VA_ARGS__)
#define ENRICHMENT(...) STEP(ENRICHMENT, Enrichment, __VA_ARGS__)
#define TRADE(...)      STEP(TRADE, Trade, __VA_ARGS__)
#define QUOTE(...)      STEP(QUOTE, Quote, __VA_ARGS__)
#define BOOK(...)       STEP(BOOK, OrderBook, __VA_ARGS__)
#define BAR(...)        STEP(BAR, Bar, __VA_ARGS__)
#define CUSTOM(...)     STEP(CUSTOM, Custom, __VA_ARGS__)
#define SIDES(part)                                                                                \
    STEP(part, Quote, BID_PRICE, PRICE, bid_price, .pair = sluice_v1_Quote_bid_size_tag),          \
        STEP(part, Quote, BID_SIZE, SIZE, bid_size, .pair = sluice_v1_Quote_bid_price_tag),        \
        STEP(part, Quote, ASK_PRICE, PRICE, ask_price, .pair = sluice_v1_Quote_ask_size_tag),      \
        STEP(part, Quote, ASK_SIZE, SIZE, ask_size, .pair = sluice_v1_Quote_ask_price_tag),        \
        STEP(part, Quote, BID_VENUE, TEXT, bid_venue),                                             \
        STEP(part, Quote, ASK_VENUE, TEXT, ask_venue)

/* The steps of a part follow each other. */
static const struct step steps[] = {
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
    ENRICHMENT(INGESTION_ID, TEXT, ingestion_id),
    ENRICHMENT(RECEIVE_TIME, TIME, receive_time_ns),
    ENRICHMENT(RECEIVE_TIME_NS, LONG, receive_time_ns),
    ENRICHMENT(RECORD_TIME, TIME, record_time_ns),
    ENRICHMENT(SESSION, WORD, session, .member = "session"),
    ENRICHMENT(NODE, INT, node),
    ENRICHMENT(REGION, INT, region),
    ENRICHMENT(ID_ASSIGNED, FLAG, id_assigned),
    ENRICHMENT(RISK, RISK, risk),
    TRADE(PRICE, PRICE, price, .unless = sluice_v1_Trade_cancels_tag),
    TRADE(SIZE, SIZE, size, .unless = sluice_v1_Trade_cancels_tag),
    TRADE(CURRENCY, TEXT, currency),
    TRADE(VENUE, TEXT, venue),
    TRADE(CONDITIONS, TEXT, conditions),
    TRADE(AGGRESSOR, WORD, aggressor, .member = "aggressor"),
    TRADE(TRADE_ID, TEXT, trade_id),
    TRADE(CANCELS, TEXT, cancels),
    TRADE(CORRECTS, TEXT, corrects),
    TRADE(SEQUENCE, LONG, sequence),
    TRADE(VENUE_TIMESTAMP, TIME, venue_timestamp_ns),
    TRADE(VENUE_TIMESTAMP_NS, LONG, venue_timestamp_ns),
    SIDES(QUOTE),
    QUOTE(CURRENCY, TEXT, currency),
    QUOTE(CONDITIONS, TEXT, conditions),
    QUOTE(SEQUENCE, LONG, sequence),
    QUOTE(VENUE_TIMESTAMP, TIME, venue_timestamp_ns),
    QUOTE(VENUE_TIMESTAMP_NS, LONG, venue_timestamp_ns),
    BOOK(BIDS, LEVELS, bids),
    BOOK(ASKS, LEVELS, asks),
    BOOK(IS_SNAPSHOT, FLAG, is_snapshot),
    BOOK(CURRENCY, TEXT, currency),
    BOOK(VENUE, TEXT, venue),
    BOOK(SEQUENCE, LONG, sequence),
    BOOK(VENUE_TIMESTAMP, TIME, venue_timestamp_ns),
    BOOK(VENUE_TIMESTAMP_NS, LONG, venue_timestamp_ns),
    BAR(OPEN, PRICE, open),
    BAR(HIGH, PRICE, high),
    BAR(LOW, PRICE, low),
    BAR(CLOSE, PRICE, close),
    BAR(VOLUME, SIZE, volume),
    BAR(VWAP, PRICE, vwap, .pair = sluice_v1_Bar_vwap_tag),
    BAR(TRADES, LONG, trades),
    BAR(LENGTH_NS, LONG, length_ns),
    BAR(CURRENCY, TEXT, currency),
    BAR(VENUE, TEXT, venue),
    CUSTOM(SCHEMA, TEXT, schema),
    CUSTOM(BODY, MEMBER, body, .member = "body"),
    CUSTOM(BODY_BASE64, MEMBER, body, .member = "bodyBase64"),
    SIDES(TRADES_QUOTE),
};

#define STEPS           (sizeof steps / sizeof *steps)
#define SCALES(Message) sluice_v1_##Message##_price_scale_tag, sluice_v1_##Message##_size_scale_tag

/* By the field of the detail in Event. Field 0 of a message is always absent. */
static const struct detail {
    uint8_t part, price_scale, size_scale;
} details[FIELDS] = {
    [sluice_v1_Event_trade_tag] = { PART_TRADE, SCALES(Trade) },
    [sluice_v1_Event_quote_tag] = { PART_QUOTE, SCALES(Quote) },
    [sluice_v1_Event_orderbook_tag] = { PART_BOOK, SCALES(OrderBook) },
    [sluice_v1_Event_bar_tag] = { PART_BAR, SCALES(Bar) },
    [sluice_v1_Event_custom_tag] = { PART_CUSTOM, 0, 0 },
};

/* A step of a column that the batch has. */
struct chosen {
    struct column_vector *vector;
    uint8_t kind, field, pair, unless, member;
    const char *const *word; /* of KIND_WORD */
    size_t words;
};

struct event_batch {
    struct column_batch rows;
    struct column_vector *of[EVENT_COLUMNS_END]; /* NULL: not chosen */
    struct chosen chosen[STEPS];
    const struct chosen *begin[PARTS + 1];
    bool groups_others;
    /* Of the row that is being added. */
    bool is_rounded, is_changed; /* a decimal; another value */
    unsigned price_scale, size_scale;
    const struct event_field *detail;
    struct event_view view;
    char json[3 * EVENT_MADE_BYTES_MAX]; /* an escape has three times the bytes of U+0080 */
};

bool event_batch_fills(enum event_column column, unsigned type)
{
    const enum part own = type == sluice_v1_EventType_TRADE       ? PART_TRADE
                          : type == sluice_v1_EventType_QUOTE     ? PART_QUOTE
                          : type == sluice_v1_EventType_ORDERBOOK ? PART_BOOK
                          : type == sluice_v1_EventType_BAR       ? PART_BAR
                                                                  : PART_CUSTOM;

    if (column == EVENT_COLUMN_OTHER_TYPE)
        return type == sluice_v1_EventType_OTHER;
    for (const struct step *s = steps; s < steps + STEPS; s++)
        if (s->column == column && (s->part <= PART_ENRICHMENT || s->part == own))
            return true;
    return column == EVENT_COLUMN_RAW;
}

static struct chosen choose(const struct step *s, struct column_vector *v)
{
    struct chosen c = {
        .vector = v, .kind = s->kind, .field = s->field, .pair = s->pair, .unless = s->unless
    };

    if (s->member != NULL)
        c.member = (uint8_t)event_member_find(s->member, strlen(s->member));
    if (s->kind == KIND_WORD)
        c.word = event_member_words(c.member);
    while (c.word != NULL && c.word[c.words] != NULL)
        c.words++;
    return c;
}

int event_batch_open(struct event_batch **ret, const struct column_schema *schema,
                     bool groups_others)
{
    struct event_batch *b = calloc(1, sizeof *b);
    struct chosen *next;

    if (b == NULL || column_batch_init(&b->rows, schema) < 0) {
        event_batch_close(b);
        return -ENOMEM;
    }
    b->groups_others = groups_others;
    for (unsigned i = 0; i < schema->columns; i++)
        b->of[schema->column[i]->id] = &b->rows.vector[i];
    b->begin[0] = next = b->chosen;
    for (const struct step *s = steps; s < steps + STEPS; s++) {
        if (b->of[s->column] != NULL)
            *next++ = choose(s, b->of[s->column]);
        b->begin[s->part + 1] = next;
    }
    *ret = b;
    return 0;
}

void event_batch_close(struct event_batch *b)
{
    if (b != NULL)
        column_batch_fini(&b->rows);
    free(b);
}

struct column_batch *event_batch_rows(struct event_batch *b) { return &b->rows; }

/* --- values ----------------------------------------------------------------------------------- */

static inline void put_text(struct event_batch *b, struct column_vector *v, uint32_t row,
                            const void *text, size_t bytes)
{
    uint8_t *to;

    if (__builtin_expect(!short_text_valid(text, bytes), 0))
        b->is_changed |= !column_put_any_text(v, row, text, bytes);
    else if ((to = column_put_room(v, row, bytes)) != NULL)
        short_copy(to, text, bytes);
}

static inline void put_decimal(struct event_batch *b, struct column_vector *v, uint32_t row,
                               uint64_t wire, bool is_price)
{
    column_put_decimal(v, row,
                       column_scaled(is_price ? (__int128)wire_unzigzag(wire) : (__int128)wire,
                                     is_price ? b->price_scale : b->size_scale,
                                     b->rows.schema.decimals, &b->is_rounded));
}

/* 0 is null, and so is a number above max. */
static inline bool is_known(struct event_batch *b, uint64_t n, uint64_t max)
{
    if (__builtin_expect(n > max, 0))
        b->is_changed = true;
    return n - 1 < max;
}

static inline void put_time(struct event_batch *b, struct column_vector *v, uint64_t ns)
{
    if (ns != 0 && !column_put_time(&b->rows, v, ns))
        b->is_changed = true;
}

static void put_member(struct event_batch *b, const struct chosen *c)
{
    const struct value v = event_value(&b->view, c->member);
    const char *end;

    if (v.kind == VALUE_TEXT) {
        put_text(b, c->vector, b->rows.rows, v.text, v.bytes);
    } else if (v.kind == VALUE_TRUE) {
        column_put_bool(c->vector, b->rows.rows, true);
    } else if (v.kind == VALUE_OBJECT) {
        end = json_compact(b->json, b->json + sizeof b->json, json_slice_of(v));
        b->is_changed |= end == NULL;
        if (end != NULL)
            put_text(b, c->vector, b->rows.rows, b->json, (size_t)(end - b->json));
    }
}

/* Most ids are printable ASCII, and have none of the prefixes that end in a colon. */
static inline bool is_plain_id(const uint8_t *id, size_t bytes)
{
    bool is_plain = true;

    for (size_t i = 0; i < bytes; i++)
        is_plain &= ((uint8_t)(id[i] - ' ') < 0x5f) & (id[i] != ':');
    return is_plain;
}

static void put_levels(struct event_batch *b, const struct chosen *c)
{
    struct column_vector *child = c->vector->child;
    struct event_walk w;

    event_walk_begin(&w, b->detail->data, b->detail->number, c->field);
    while (event_walk_next(&w, &b->view) && !child->failed) {
        const uint32_t at = child->length;
        const uint64_t orders = w.field[sluice_v1_Level_orders_tag].number;

        put_decimal(b, &child[0], at, w.field[sluice_v1_Level_price_tag].number, true);
        put_decimal(b, &child[1], at, w.field[sluice_v1_Level_size_tag].number, false);
        if (is_known(b, orders, INT64_MAX))
            column_put_long(&child[2], at, (int64_t)orders);
    }
    column_put_entries(c->vector, b->rows.rows);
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

static void put_attributes(struct event_batch *b, const struct chosen *c)
{
    struct column_vector *child = c->vector->child;
    struct event_walk w;

    event_walk_begin(&w, b->view.event, b->view.event_bytes, c->field);
    while (event_walk_next(&w, &b->view) && !child->failed) {
        const uint32_t at = child->length;
        struct value name, v = event_attribute(&w, &name);

        if (comes_again(b, w, name))
            continue;
        put_text(b, &child[0], at, name.text, name.bytes);
        put_text(b, &child[1], at, v.text, v.bytes);
    }
    column_put_entries(c->vector, b->rows.rows);
}

/* The steps that few events have, or that do much. */
static void put_other(struct event_batch *b, const struct chosen *c)
{
    const struct event_extra *x;

    if (c->kind == KIND_ATTRIBUTES) {
        put_attributes(b, c);
    } else if (c->kind != KIND_OTHER_TYPE) {
        put_member(b, c);
    } else if ((x = event_view_extra(&b->view))->type != NULL) {
        put_text(b, c->vector, b->rows.rows, x->type, x->type_bytes);
    }
}

static void put_risk(struct event_batch *b, const struct chosen *c, const struct event_field *f)
{
    struct wire w = wire_init(f->data, f->number);
    uint32_t field = 0;
    uint64_t score = 0;

    if (!wire_next_varint(&w, &field, &score) || field != sluice_v1_Risk_score_tag)
        score = 0;
    column_put_int(c->vector, b->rows.rows, (int32_t)(score & INT32_MAX));
}

/* Does a price or size of 0 stand for none? It does on the empty side of a quote, and in a cancel. */
static bool is_absent(const struct chosen *c, const struct event_field *fields)
{
    return (c->pair != 0 && fields[c->pair].number == 0) ||
           (fields[c->unless].data != NULL && fields[c->unless].number > 0);
}

static inline void put_field(struct event_batch *b, const struct chosen *c, uint32_t row,
                             const struct event_field *fields)
{
    const struct event_field *f = &fields[c->field];
    const uint64_t n = f->number;

    switch (c->kind) {
    case KIND_TEXT:
        if (f->data != NULL && n > 0)
            put_text(b, c->vector, row, f->data, n);
        break;
    case KIND_TYPE:
        if (n == sluice_v1_EventType_OTHER && b->groups_others)
            column_put_text(c->vector, row, EXTRA_OTHER_NAME, strlen(EXTRA_OTHER_NAME));
        else
            put_member(b, c);
        break;
    case KIND_ID:
        if (f->data != NULL && n > 0 && is_plain_id(f->data, n))
            put_text(b, c->vector, row, f->data, n);
        else
            put_member(b, c);
        break;
    case KIND_WORD:
        if (n - 1 < c->words)
            put_text(b, c->vector, row, c->word[n - 1], strlen(c->word[n - 1]));
        break;
    case KIND_TIME:
        put_time(b, c->vector, n);
        break;
    case KIND_LONG:
        if (is_known(b, n, INT64_MAX))
            column_put_long(c->vector, row, (int64_t)n);
        break;
    case KIND_INT:
        if (is_known(b, n, INT32_MAX))
            column_put_int(c->vector, row, (int32_t)n);
        break;
    case KIND_FLAG:
        column_put_bool(c->vector, row, n != 0);
        break;
    case KIND_PRICE:
    case KIND_SIZE:
        if (n != 0 || !is_absent(c, fields))
            put_decimal(b, c->vector, row, n, c->kind == KIND_PRICE);
        break;
    case KIND_LEVELS:
        put_levels(b, c);
        break;
    case KIND_RISK:
        if (f->data != NULL)
            put_risk(b, c, f);
        break;
    default:
        if (f->data != NULL)
            put_other(b, c);
    }
}

/* --- rows ------------------------------------------------------------------------------------- */

static void put_fields(struct event_batch *b, const struct chosen *c, const struct chosen *end,
                       const struct event_field *fields)
{
    const uint32_t row = b->rows.rows;

    for (; c < end; c++)
        put_field(b, c, row, fields);
}

/* Fills the columns of a part from a message of the event, if that is there. */
static void put_message(struct event_batch *b, enum part part, uint32_t tag)
{
    const struct chosen *c = b->begin[part], *end = b->begin[part + 1];
    const struct event_field *f = &b->view.top[tag];
    struct event_field in[FIELDS];

    if (c == end || f->data == NULL)
        return;
    if (!event_fields_read(in, FIELDS, f->data, f->number) ||
        in[details[tag].price_scale].number > EVENT_SCALE_MAX ||
        in[details[tag].size_scale].number > EVENT_SCALE_MAX) {
        b->view.is_bad = true;
        return;
    }
    b->detail = f;
    b->price_scale = (unsigned)in[details[tag].price_scale].number;
    b->size_scale = (unsigned)in[details[tag].size_scale].number;
    put_fields(b, c, end, in);
}

static int put_quote(struct event_batch *b, const struct event_out *quote)
{
    struct column_vector *time = b->of[EVENT_COLUMN_QUOTE_TIME];
    struct column_vector *time_ns = b->of[EVENT_COLUMN_QUOTE_TIME_NS];
    uint64_t ns;

    if (event_view_init(&b->view, quote->event, quote->event_bytes, NULL, 0, NULL) < 0)
        return -EBADMSG;
    ns = b->view.top[sluice_v1_Event_timestamp_ns_tag].number;
    if (time != NULL)
        put_time(b, time, ns);
    if (time_ns != NULL && is_known(b, ns, INT64_MAX))
        column_put_long(time_ns, b->rows.rows, (int64_t)ns);
    put_message(b, PART_TRADES_QUOTE, sluice_v1_Event_quote_tag);
    return b->view.is_bad ? -EBADMSG : 0;
}

/* As the producer sent it: Sluice appends the enrichment as the last field. */
static void put_raw(struct event_batch *b, const struct event_out *event,
                    struct event_field enrichment)
{
    size_t bytes = event->event_bytes;

    if (event->enrichment_bytes == 0 && enrichment.data != NULL && enrichment.number < 128 &&
        enrichment.data + enrichment.number == event->event + bytes)
        bytes -= 2 + enrichment.number;
    column_put_text(b->of[EVENT_COLUMN_RAW], b->rows.rows, event->event, bytes);
}

int event_batch_add(struct event_batch *b, const struct event_out *event,
                    const struct event_out *quote, const char *(*type_name)(unsigned type))
{
    struct event_view *v = &b->view;
    struct event_field enrichment;

    if (event_view_init(v, event->event, event->event_bytes, event->enrichment,
                        event->enrichment_bytes, type_name) < 0)
        return -EBADMSG;
    b->is_rounded = b->is_changed = false;
    enrichment = v->top[sluice_v1_Event_enrichment_tag];
    put_fields(b, b->begin[PART_EVENT], b->begin[PART_EVENT + 1], v->top);
    put_message(b, PART_ENRICHMENT, sluice_v1_Event_enrichment_tag);
    if (v->detail != 0)
        put_message(b, details[v->detail].part, v->detail);
    if (v->is_bad ||
        (quote != NULL && v->detail != sluice_v1_Event_quote_tag && put_quote(b, quote) < 0))
        return -EBADMSG;
    if ((b->is_rounded || b->is_changed) && b->of[EVENT_COLUMN_RAW] != NULL)
        put_raw(b, event, enrichment);
    b->rows.rows++;
    return b->is_rounded;
}
