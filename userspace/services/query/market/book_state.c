/*
 * book_state.c - reads stored books in place, and checks their sequence.
 *
 * A provisional snapshot counts only until an update follows, and only if the earlier book is
 * empty, interrupted, or older than the update that the snapshot names. If `previous_timestamp`
 * does not name the update that came last, the book is doubtful, unless these references lead from
 * the latest update back to a snapshot.
 */
#include "query/market/book_state.h"

#include "base/decimal.h"
#include "base/protobuf/event_bounds.h"
#include "base/text.h"
#include "proto/event.pb.h"
#include "query/bars/daily_numbers.h"
#include "query/index/format/fields.h"

/* Snapshots of such sources with so many levels are cut, even if no range follows them. */
#define CUT_SOURCE_PREFIX "binance"
#define CUT_LEVELS        1000u

static const char *const bound_names[BOOK_SIDES] = { BOOK_LOWEST_BID, BOOK_HIGHEST_ASK };

static void take_number(struct book_event *b, uint32_t field, uint64_t value)
{
    if (field == sluice_v1_OrderBook_price_scale_tag && value <= DECIMAL_SCALE_MAX)
        b->price_scale = (uint8_t)value;
    else if (field == sluice_v1_OrderBook_size_scale_tag && value <= DECIMAL_SCALE_MAX)
        b->size_scale = (uint8_t)value;
    else if (field == sluice_v1_OrderBook_sequence_tag)
        b->sequence = value;
    else if (field == sluice_v1_OrderBook_is_snapshot_tag)
        b->is_snapshot = value != 0;
}

bool book_event_read(struct book_event *ret, const struct event_out *event)
{
    struct index_fields f;
    struct wire w;
    uint32_t field, bytes;
    unsigned type;

    index_fields_read(&f, event->event, event->event_bytes);
    if (f.which != sluice_v1_Event_orderbook_tag)
        return false;
    w = wire_init(f.detail, f.detail_bytes);
    *ret = (struct book_event){ .source = wire_init(f.source, f.source_bytes),
                                .symbol = wire_init(f.symbol, f.symbol_bytes),
                                .venue = wire_init(NULL, 0),
                                .currency = wire_init(NULL, 0),
                                .detail = w,
                                .whole = wire_init(event->event, event->event_bytes) };
    while (wire_left(&w) > 0 && wire_tag(&w, &field, &type)) {
        const uint8_t *data;
        uint64_t value;

        if (type == WIRE_LENGTH && wire_bytes(&w, &data, &bytes)) {
            if (field == sluice_v1_OrderBook_bids_tag || field == sluice_v1_OrderBook_asks_tag)
                ret->has_levels = true;
            else if (field == sluice_v1_OrderBook_venue_tag)
                ret->venue = wire_init(data, bytes);
            else if (field == sluice_v1_OrderBook_currency_tag)
                ret->currency = wire_init(data, bytes);
        } else if (type == WIRE_VARINT && wire_varint(&w, &value)) {
            take_number(ret, field, value);
        } else if (type == WIRE_FIXED64 && field == sluice_v1_OrderBook_venue_timestamp_ns_tag) {
            (void)wire_fixed64(&w, &ret->venue_ns);
        } else if (type == WIRE_LENGTH || type == WIRE_VARINT || !wire_skip(&w, type)) {
            break;
        }
    }
    return true;
}

struct wire book_attribute(struct wire event, const char *name)
{
    const uint8_t *data;
    uint32_t field, bytes;

    while (wire_next_bytes(&event, &field, &data, &bytes)) {
        struct wire entry = wire_init(data, field == sluice_v1_Event_attributes_tag ? bytes : 0);
        bool is_named = false;
        struct wire text = wire_init("", 0);

        while (wire_next_bytes(&entry, &field, &data, &bytes)) {
            if (field == sluice_v1_Event_AttributesEntry_key_tag)
                is_named = fields_text_is(wire_init(data, bytes), name);
            else
                text = wire_init(data, bytes);
        }
        if (is_named)
            return text;
    }
    return wire_init("", 0);
}

/* Returns 0 if there is no such attribute, or it is no number. */
static uint64_t attribute_number(struct wire event, const char *name)
{
    const struct wire text = book_attribute(event, name);
    uint64_t n;

    if (wire_left(&text) == 0)
        return 0;
    return text_uint64((const char *)text.at, wire_left(&text), &n) == 0 ? n : 0;
}

/* Reads the bound that a change states for a side, as a price such as -12.5. */
static struct book_bound bound_read(const struct book_event *e, unsigned side)
{
    const struct wire text = book_attribute(e->whole, bound_names[side]);
    const bool is_negative = wire_left(&text) > 0 && *text.at == '-';
    const char *at = (const char *)text.at + is_negative, *end = (const char *)text.end;
    const char *point = memchr(at, '.', (size_t)(end - at)) ?: end;
    const size_t decimals = point < end ? (size_t)(end - point) - 1 : 0;
    uint64_t whole, part = 0;

    if (at == point || decimals > DECIMAL_SCALE_MAX ||
        text_uint64(at, (size_t)(point - at), &whole) < 0 ||
        (decimals > 0 && text_uint64(point + 1, decimals, &part) < 0))
        return (struct book_bound){ .kind = BOUND_NONE };
    const __int128 price =
        (__int128)whole * DECIMAL_ONE + decimal_of((int64_t)part, (unsigned)decimals);
    const bool is_odd = attribute_number(e->whole, BOOK_ODD_LEVEL) >> side & 1;

    return (struct book_bound){ is_odd ? BOUND_ODD : BOUND_CUT, is_negative ? -price : price };
}

bool book_event_is_range(const struct book_event *e)
{
    return !e->has_levels && !e->is_snapshot &&
           (bound_read(e, BOOK_BIDS).kind != BOUND_NONE ||
            bound_read(e, BOOK_ASKS).kind != BOUND_NONE);
}

bool book_event_interrupts(const struct book_event *e)
{
    return !e->has_levels && !e->is_snapshot && attribute_number(e->whole, "interrupted") != 0;
}

bool book_event_is_provisional(const struct book_event *e)
{
    return e->sequence == 0 && attribute_number(e->whole, "provisional_snapshot") != 0;
}

uint64_t book_event_previous_ns(const struct book_event *e)
{
    return e->sequence == 0 ? attribute_number(e->whole, "previous_timestamp") : 0;
}

void book_facts_check_link(struct book_facts *f, uint64_t previous_ns)
{
    if (previous_ns != 0 && f->link_ns != 0 && previous_ns != f->link_ns)
        f->outdated = BOOK_UNORDERED;
}

bool book_event_follows(const struct book_event *e, uint64_t sequence)
{
    if (e->sequence == sequence + 1)
        return true;
    const uint64_t previous = attribute_number(e->whole, "previous_sequence");

    /* A snapshot may fall within a change's range of numbers. */
    return previous != 0 && previous <= sequence && sequence < e->sequence;
}

bool book_facts_is_out_of_step(const struct book_facts *f)
{
    return f->gaps > 0 || (f->outdated != 0 && f->outdated < f->sequence);
}

bool book_facts_is_cut(const struct book_facts *f)
{
    for (unsigned side = 0; side < BOOK_SIDES; side++)
        if (f->bound[side].kind == BOUND_CUT || f->bound[side].kind == BOUND_ASSUMED)
            return true;
    return false;
}

size_t book_state_known_levels(const struct book_state *b, unsigned side)
{
    const struct levels *l = &b->side[side];
    size_t n = 0;

    for (size_t i = 0; i < l->slots; i++)
        n += l->slot[i].size > 0 && book_bound_has(&b->facts.bound[side], side, l->slot[i].price);
    return n;
}

unsigned book_state_short_side(const struct book_state *b, uint32_t depth)
{
    for (unsigned side = 0; side < BOOK_SIDES; side++) {
        const struct book_bound *bound = &b->facts.bound[side];
        const size_t by_default = bound->kind == BOUND_ODD ? EVENT_LEVELS_MAX : 1;

        if (bound->kind != BOUND_NONE && book_state_known_levels(b, side) < (depth ?: by_default))
            return side;
    }
    return BOOK_SIDES;
}

void book_state_fini(struct book_state *b)
{
    for (unsigned i = 0; i < BOOK_SIDES; i++)
        levels_fini(&b->side[i]);
    b->facts = (struct book_facts){ 0 };
}

/* Returns false for an interruption, and for a change that is older than the snapshot. Several
 * events may share a number, as when a message of the feed has become one event for each level. */
static bool follow_sequence(struct book_facts *f, const struct book_event *e, uint64_t time_ns)
{
    const uint64_t previous_ns = book_event_previous_ns(e);

    if (previous_ns != 0 && f->gaps == 0) {
        book_facts_check_link(f, previous_ns);
        f->link_ns = e->is_snapshot ? previous_ns : e->venue_ns ?: time_ns;
    }
    if (book_event_interrupts(e)) {
        if (f->outdated != BOOK_UNORDERED && (e->sequence == 0 || e->sequence >= f->sequence))
            f->outdated = BOOK_INTERRUPTED;
        return false;
    }
    if (e->sequence == 0 && f->sequence == 0 && f->outdated != BOOK_UNORDERED)
        f->outdated = 0;
    if (e->sequence == 0 || e->sequence == f->sequence)
        return true;
    if (e->sequence < f->sequence && f->sequence_is_snapshots) {
        f->outdated = e->sequence;
        return false;
    }
    if (f->sequence != 0 && !book_event_follows(e, f->sequence) && f->gaps++ == 0) {
        f->gap_after = f->sequence;
        f->gap_before = e->sequence;
        f->gap_ns = time_ns;
    }
    f->sequence = e->sequence;
    f->advanced_ns = time_ns;
    f->sequence_is_snapshots = e->is_snapshot;
    f->outdated = 0;
    return true;
}

void book_facts_note(struct book_facts *f, const struct event_out *event)
{
    const bool is_first = f->index_min == 0;

    if (is_first || event->index < f->index_min)
        f->index_min = event->index;
    if (is_first || event->record_ns < f->record_ns_min)
        f->record_ns_min = event->record_ns;
    if (event->index > f->index_max)
        f->index_max = event->index;
}

bool book_event_next_level(const struct book_event *e, struct wire *rest, enum book_side *ret_side,
                           struct level *ret)
{
    const uint8_t *data;
    uint32_t side, bytes;

    while (wire_next_bytes(rest, &side, &data, &bytes)) {
        struct level level = { .size_scale = e->size_scale };
        struct wire fields = wire_init(data, bytes);
        uint32_t field;
        uint64_t value;

        if (side != sluice_v1_OrderBook_bids_tag && side != sluice_v1_OrderBook_asks_tag)
            continue;
        while (wire_next_varint(&fields, &field, &value)) {
            if (field == sluice_v1_Level_price_tag)
                level.price = decimal_of(wire_unzigzag(value), e->price_scale);
            else if (field == sluice_v1_Level_size_tag)
                level.size = value;
            else if (field == sluice_v1_Level_orders_tag)
                level.orders = (uint32_t)value;
        }
        *ret_side = side == sluice_v1_OrderBook_bids_tag ? BOOK_BIDS : BOOK_ASKS;
        *ret = level;
        return true;
    }
    return false;
}

/* Assumes the range of a snapshot that is known to be cut. A further part of the snapshot, whose
 * levels all lie beyond that range, shows that it was not cut there. */
static void bounds_assume(struct book_facts *f, const struct book_event *e)
{
    const size_t prefix = strlen(CUT_SOURCE_PREFIX);
    size_t levels[BOOK_SIDES] = { 0 }, within = 0;
    struct wire rest = e->detail;
    enum book_side side;
    struct level l;

    if (wire_left(&e->source) < prefix || memcmp(e->source.at, CUT_SOURCE_PREFIX, prefix) != 0)
        return;
    while (book_event_next_level(e, &rest, &side, &l)) {
        levels[side]++;
        within += book_bound_has(&f->bound[side], side, l.price);
        if (e->is_snapshot && levels[side] == CUT_LEVELS)
            f->bound[side] = (struct book_bound){ BOUND_ASSUMED, l.price };
    }
    for (unsigned i = 0; within == 0 && i < BOOK_SIDES; i++)
        if (levels[i] > 0 && f->bound[i].kind == BOUND_ASSUMED)
            f->bound[i].kind = BOUND_NONE;
}

__attribute__((flatten)) static int set_levels(struct book_state *b, const struct book_event *e)
{
    struct wire rest = e->detail;
    enum book_side side;
    struct level level;
    int n = 0;

    while (book_event_next_level(e, &rest, &side, &level)) {
        const int result = levels_set(&b->side[side], &level);

        if (result < 0)
            return result;
        n++;
    }
    return n;
}

/* Counts a jump if ITCH or DEEP has missed the start of a book's day, and the book is of an earlier
 * day. Otherwise a change of the new day could follow the old book by its number. */
static void check_day(struct book_facts *f, const struct book_event *e,
                      const struct event_out *event)
{
    if (e->sequence != 0 || f->sequence == 0 || f->gaps > 0 ||
        f->from_ns >= daily_numbers_begin_ns(event, DAILY_INTERRUPTION))
        return;
    f->gaps = 1;
    f->gap_after = f->sequence;
    f->gap_before = 0;
    f->gap_ns = event->time_ns;
}

int book_state_apply(struct book_state *b, const struct event_out *event)
{
    struct book_facts *f = &b->facts;
    struct book_event e;

    if (!book_event_read(&e, event))
        return 0;
    if (e.is_snapshot) {
        const struct book_facts kept = { .has_others = f->has_others,
                                         .index_min = f->index_min,
                                         .index_max = f->index_max,
                                         .record_ns_min = f->record_ns_min };

        book_state_fini(b);
        *f = kept;
        f->snapshot = (struct ingestion_id){ event->epoch, event->index, event->slot };
        f->from_ns = event->time_ns;
    }
    book_facts_note(f, event);
    const bool is_of_snapshot =
        event->time_ns == f->from_ns && (e.is_snapshot || e.sequence == 0 ||
                                         (f->sequence_is_snapshots && e.sequence == f->sequence));

    if (book_event_is_range(&e)) {
        for (unsigned side = 0; is_of_snapshot && side < BOOK_SIDES; side++)
            f->bound[side] = bound_read(&e, side);
        return 0;
    }
    if (is_of_snapshot && e.sequence != 0)
        bounds_assume(f, &e);
    if (book_event_interrupts(&e) && event->record_ns > f->marked_ns)
        f->marked_ns = event->record_ns;
    check_day(f, &e, event);
    if (!follow_sequence(f, &e, event->time_ns))
        return 0;
    f->changes += !e.is_snapshot;
    return set_levels(b, &e);
}
