/*
 * decoder.c - writes the events of ITCH and IEX as protobuf, and numbers the changes of each book.
 *
 * An id is SECOND-SYMBOL-, a letter for its kind, and a number. It has neither the session nor the
 * number of an ITCH message, because a day file has neither.
 */
#include "import/multicast/decoder.h"

#include <sys/param.h>

#include "base/clock.h"
#include "base/format_rest.h"
#include "base/protobuf/wire.h"
#include "base/text.h"
#include "proto/event.pb.h"

#define PRICE_SCALE         4u
#define TAG(message, field) sluice_v1_##message##_##field##_tag

/* No field has more than 127 bytes, so its length takes one. Returns where its contents begin. */
static uint8_t *field_begin(uint8_t *to, unsigned field)
{
    *to = (uint8_t)(field << 3 | WIRE_LENGTH);
    return to + 2;
}

static uint8_t *field_end(uint8_t *contents, void *end)
{
    contents[-1] = (uint8_t)((uint8_t *)end - contents);
    return end;
}

static uint8_t *put_text(uint8_t *to, unsigned field, const char *text)
{
    return *text == '\0' ? to : field_end(field_begin(to, field), stpcpy((char *)to + 2, text));
}

static uint8_t *put_digits(uint8_t *to, unsigned field, uint64_t n)
{
    return field_end(field_begin(to, field), text_uint64_put((char *)to + 2, n));
}

static uint8_t *put_attribute(uint8_t *to, const char *name, uint64_t n)
{
    uint8_t *entry = field_begin(to, TAG(Event, attributes));

    return field_end(entry, put_digits(put_text(entry, 1, name), 2, n));
}

/* Writes all before the detail, and returns where that one's contents begin. */
static uint8_t *event_begin(struct decoder *d, const struct decoder_book *b, uint8_t type,
                            uint64_t time_ns, char kind, uint64_t number, uint64_t order)
{
    char *event = (char *)d->event, *id;
    uint8_t *to;

    if (d->second != time_ns / NS_PER_S) {
        d->second = time_ns / NS_PER_S;
        d->second_end = (uint8_t)(text_uint64_put(event + d->id_at, d->second) - event);
    }
    wire_put_number(d->event, TAG(Event, type), type);
    id = event + d->second_end;
    *id++ = '-';
    id = (char *)memcpy(id, &b->symbol, 8) + b->symbol_bytes;
    *id++ = '-';
    *id++ = kind;
    id = text_uint64_put(id, number);
    if (order != 0) {
        *id++ = '-';
        id = text_uint64_put(id, order);
    }
    to = wire_put_fixed64(field_end(d->event + d->id_at, id), TAG(Event, timestamp_ns), time_ns);
    to = memcpy(field_begin(to, TAG(Event, symbol)), &b->symbol, 8);
    return field_begin(field_end(to, to + b->symbol_bytes),
                       TAG(Event, trade) + type - sluice_v1_EventType_TRADE);
}

static void event_end(const struct decoder *d, const uint8_t *end)
{
    assert(end <= d->event + sizeof d->event);
    d->out->on_event(d->out->arg, d->event, (size_t)(end - d->event));
}

void decoder_trade(struct decoder *d, const struct decoder_book *b, const struct decoder_trade *t)
{
    uint8_t *detail = event_begin(d, b, sluice_v1_EventType_TRADE, d->time_ns,
                                  t->is_cancel ? 'x' : 't', t->id, t->order);
    uint8_t *to = detail;

    if (!t->is_cancel) {
        to = wire_put_number(to, TAG(Trade, price), t->price * 2);
        to = wire_put_number(to, TAG(Trade, price_scale), PRICE_SCALE);
        to = wire_put_number(to, TAG(Trade, size), t->size);
        to = put_text(to, TAG(Trade, conditions), t->conditions);
        to = wire_put_number(to, TAG(Trade, sequence), t->id);
    }
    to = put_digits(to, t->is_cancel ? TAG(Trade, cancels) : TAG(Trade, trade_id), t->id);
    event_end(d, field_end(detail, wire_put_number(to, TAG(Trade, aggressor), t->aggressor)));
}

void decoder_quote(struct decoder *d, const struct decoder_book *b, struct decoder_level bid,
                   struct decoder_level ask, const char *conditions)
{
    uint8_t *detail = event_begin(d, b, sluice_v1_EventType_QUOTE, d->time_ns, 'q', d->number, 0);
    uint8_t *to = wire_put_number(detail, TAG(Quote, bid_price), bid.price * 2);

    to = wire_put_number(to, TAG(Quote, bid_size), bid.size);
    to = wire_put_number(to, TAG(Quote, ask_price), ask.price * 2);
    to = wire_put_number(to, TAG(Quote, ask_size), ask.size);
    to = wire_put_number(to, TAG(Quote, price_scale), PRICE_SCALE);
    to = put_text(to, TAG(Quote, conditions), conditions);
    event_end(d, field_end(detail, wire_put_number(to, TAG(Quote, sequence), d->number)));
}

/* --- books ---------------------------------------------------------------------------------- */

/* A session begins with empty books, so a book's first change is its snapshot. Books are rebuilt by
 * time, so that never goes back here, though it does in DEEP. That feed has whole levels, so after
 * a loss its books go on once the number and the time of the change before are certain. */
bool decoder_change(struct decoder *d, struct decoder_book *b, bool is_ask,
                    const struct decoder_level *level, unsigned levels)
{
    const uint64_t previous = b->sequence;
    uint8_t *detail, *to;

    b->sequence = d->is_iex ? d->number : previous + 1;
    b->time_ns = MAX(d->time_ns, b->time_ns);
    if (b->is_interrupted) {
        if (d->resume_ns == 0)
            d->resume_ns = MAX(d->time_ns, d->sent_ns) + NS_PER_S;
        b->is_interrupted = !d->is_iex || d->time_ns < d->resume_ns;
        return false;
    }
    to = detail = event_begin(d, b, sluice_v1_EventType_ORDERBOOK, b->time_ns, 'b', b->sequence, 0);
    for (unsigned i = 0; i < levels && (previous != 0 || level[i].size != 0); i++) {
        uint8_t *fields = field_begin(to, is_ask ? TAG(OrderBook, asks) : TAG(OrderBook, bids));

        to = wire_put_number(fields, TAG(Level, price), level[i].price * 2);
        to = wire_put_number(to, TAG(Level, size), level[i].size);
        to = field_end(fields, wire_put_number(to, TAG(Level, orders), level[i].orders));
    }
    to = wire_put_number(to, TAG(OrderBook, price_scale), PRICE_SCALE);
    to = wire_put_number(to, TAG(OrderBook, sequence), b->sequence);
    to = wire_put_number(to, TAG(OrderBook, is_snapshot), previous == 0);
    if (b->time_ns != d->time_ns)
        to = wire_put_fixed64(to, TAG(OrderBook, venue_timestamp_ns), d->time_ns);
    to = field_end(detail, to);
    event_end(d,
              d->is_iex && previous != 0 ? put_attribute(to, "previous_sequence", previous) : to);
    return true;
}

/* A last, empty change proves that a quiet book is whole, in spite of another collector's mark.
 * A book that this decoder has never seen gets none, which loses no level. */
bool decoder_end_books(struct decoder *d)
{
    bool is_whole = true;

    d->has_ended = true;
    for (struct decoder_book *b = d->book; b < d->book + d->books; b++)
        is_whole &= !b->is_kept || decoder_change(d, b, false, NULL, 0);
    return is_whole;
}

void decoder_interrupt(struct decoder *d, struct decoder_book *b)
{
    /* Without a number, only its time puts it before a change. */
    const uint64_t time_ns = MAX(d->time_ns, b->time_ns) - (b->sequence == 0);
    uint8_t *to;

    if (b->is_interrupted || !b->is_kept)
        return;
    b->is_interrupted = true;
    to = event_begin(d, b, sluice_v1_EventType_ORDERBOOK, time_ns, 'i', time_ns % NS_PER_S,
                     b->sequence);
    to = field_end(to, wire_put_number(to, TAG(OrderBook, sequence), b->sequence));
    event_end(d, put_attribute(to, "interrupted", 1));
}

void decoder_keep(struct decoder *d, struct decoder_book *b)
{
    if (b->is_kept || !b->is_wanted)
        return;
    b->is_kept = true;
    if (b >= d->book + d->books)
        d->books = (size_t)(b - d->book) + 1;
    if (d->has_missed)
        decoder_interrupt(d, b);
}

bool decoder_symbol_note(struct decoder *d, const uint8_t symbol[8])
{
    bool is_wanted = d->out->symbols == 0;

    assert(d->out->symbols <= DECODER_WANTED_MAX);
    for (size_t i = 0; i < d->out->symbols; i++) {
        if (d->out->symbol[i] == decoder_little(symbol, 8))
            is_wanted = d->has_symbol[i] = true;
    }
    return is_wanted;
}

void decoder_directory_end(struct decoder *d)
{
    if (d->directory == DIRECTORY_BEGUN && !d->has_missed)
        d->directory = DIRECTORY_WHOLE;
}

bool decoder_name(struct decoder *d, struct decoder_book *b, const uint8_t symbol[8])
{
    uint8_t bytes = 0;

    if (b->symbol_bytes > 0)
        return b->symbol == decoder_little(symbol, 8);
    for (uint8_t i = 0; i < 8; i++) {
        if (symbol[i] < ' ' || symbol[i] > '~')
            return false;
        bytes = symbol[i] != ' ' ? i + 1 : bytes;
    }
    b->symbol = decoder_little(symbol, 8);
    b->symbol_bytes = bytes;
    b->is_wanted = decoder_symbol_note(d, symbol);
    return bytes > 0;
}

/* --- the whole ------------------------------------------------------------------------------ */

void decoder_miss(struct decoder *d, uint64_t messages)
{
    for (size_t i = 0; i < d->books; i++)
        decoder_interrupt(d, &d->book[i]);
    d->has_missed = true;
    d->resume_ns = 0;
    d->number += messages;
}

void decoder_doubt(struct decoder *d, bool needs_next)
{
    for (size_t i = 0; i < d->books; i++) {
        struct decoder_book copy = d->book[i];

        if (needs_next || copy.sequence-- > 1)
            decoder_interrupt(d, &copy);
    }
}

void decoder_fault(const struct decoder *d, const char *format, ...)
{
    char sentence[200];

    FORMAT_REST(sentence, sizeof sentence, format);
    d->out->on_fault(d->out->arg, sentence);
}

bool decoder_refuse(struct decoder *d)
{
    decoder_fault(d, "message %ju is damaged, or is not of %s", (uintmax_t)d->number,
                  d->is_iex ? "IEX's TOPS or DEEP" : "TotalView-ITCH 5.0");
    decoder_miss(d, 0);
    return false;
}

bool decoder_init(struct decoder *d, const struct decoder_output *out, bool is_iex)
{
    const char *source = out->source != NULL ? out->source : is_iex ? "iex" : "itch";

    assert(strlen(source) < sizeof((sluice_v1_Event *)0)->source);
    *d = (struct decoder){ .out = out, .is_iex = is_iex, .second = UINT64_MAX };
    const uint8_t *id =
        field_begin(put_text(d->event + 2, TAG(Event, source), source), TAG(Event, id));

    d->id_at = (uint8_t)(id - d->event);
    d->book = alloc_map(DECODER_BOOKS_MAX * sizeof *d->book, 0);
    return d->book != NULL && orders_init(&d->orders) && slots_grow(&d->symbols);
}

void decoder_fini(struct decoder *d)
{
    alloc_unmap(d->book, DECODER_BOOKS_MAX * sizeof *d->book);
    orders_fini(&d->orders);
    free(d->symbols.at);
}
