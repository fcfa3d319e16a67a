/*
 * book_state.c - reads stored books in place, and checks their sequence.
 */
#include "store/market/book_state.h"

#include "base/decimal.h"
#include "base/text.h"
#include "proto/event.pb.h"
#include "store/index/format/fields.h"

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
            if (field == sluice_v1_OrderBook_venue_tag)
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

/* Returns 0 if there is no such attribute, or it is no number. */
static uint64_t attribute_number(struct wire event, const char *name)
{
    const uint8_t *data;
    uint32_t field, bytes;

    while (wire_next_bytes(&event, &field, &data, &bytes)) {
        struct wire entry = wire_init(data, field == sluice_v1_Event_attributes_tag ? bytes : 0);
        bool is_named = false;
        uint64_t n = 0;

        while (wire_next_bytes(&entry, &field, &data, &bytes)) {
            if (field == sluice_v1_Event_AttributesEntry_key_tag)
                is_named = bytes == strlen(name) && memcmp(data, name, bytes) == 0;
            else if (text_uint64((const char *)data, bytes, &n) < 0)
                n = 0;
        }
        if (is_named)
            return n;
    }
    return 0;
}

bool book_event_interrupts(const struct book_event *e)
{
    struct wire w = e->detail;
    const uint8_t *data;
    uint32_t field, bytes;

    while (wire_next_bytes(&w, &field, &data, &bytes)) {
        if (field == sluice_v1_OrderBook_bids_tag || field == sluice_v1_OrderBook_asks_tag)
            return false;
    }
    return !e->is_snapshot && attribute_number(e->whole, "interrupted") != 0;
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

static int set_levels(struct book_state *b, const struct book_event *e)
{
    struct wire w = e->detail;
    const uint8_t *data;
    uint32_t side, bytes;
    int n = 0;

    while (wire_next_bytes(&w, &side, &data, &bytes)) {
        struct level level = { .size_scale = e->size_scale };
        struct wire fields = wire_init(data, bytes);
        uint32_t field;
        uint64_t value;
        int result;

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
        result = levels_set(&b->side[side == sluice_v1_OrderBook_bids_tag ? BOOK_BIDS : BOOK_ASKS],
                            &level);
        if (result < 0)
            return result;
        n++;
    }
    return n;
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
    if (!follow_sequence(f, &e, event->time_ns))
        return 0;
    f->changes += !e.is_snapshot;
    return set_levels(b, &e);
}
