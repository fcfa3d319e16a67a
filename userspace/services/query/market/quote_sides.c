/*
 * quote_sides.c - keeps a source's last bid, last ask and last whole quote, and makes one event of
 * a bid and an ask.
 */
#include "query/market/quote_sides.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/decimal.h"
#include "base/protobuf/wire_copy.h"
#include "proto/event.pb.h"
#include "query/market/market_private.h"

#define GROWTH_BYTES 128u /* six numbers, a venue, and a longer length */

#define TAG(field) sluice_v1_Quote_##field##_tag

enum side { BID, ASK, WHOLE };

static const struct {
    uint8_t price, size, venue;
} field_of[2] = { { TAG(bid_price), TAG(bid_size), TAG(bid_venue) },
                  { TAG(ask_price), TAG(ask_size), TAG(ask_venue) } };

struct quote_sides {
    struct quote_sides *next;
    struct query_name source;
    struct newest last[WHOLE + 1];
};

static enum side side_of(const struct index_fields *f)
{
    return (enum side)quote_sides_of(f->number);
}

bool quote_has_one_side(const struct index_fields *quote)
{
    return quote->which == sluice_v1_Event_quote_tag && side_of(quote) != WHOLE;
}

static struct quote_sides *find_source(struct quote_sides *list, const struct index_fields *f)
{
    while (list != NULL && (strlen(list->source.text) != f->source_bytes ||
                            memcmp(list->source.text, f->source, f->source_bytes) != 0))
        list = list->next;
    return list;
}

int quote_sides_offer(struct quote_sides *list, const struct event_out *quote,
                      const struct index_fields *f)
{
    struct quote_sides *s = find_source(list, f);

    return s != NULL ? newest_offer(&s->last[side_of(f)], quote) : 0;
}

void quote_sides_free(struct quote_sides *list)
{
    for (struct quote_sides *next; list != NULL; list = next) {
        next = list->next;
        for (unsigned i = 0; i <= WHOLE; i++)
            newest_fini(&list->last[i]);
        free(list);
    }
}

/* --- finding the other side ------------------------------------------------------------------- */

struct going_back {
    struct quote_sides *sides;
    enum side side;
    uint64_t found_ns; /* of the last quote with other sides; those of its time may replace it */
};

static int on_earlier(void *arg, const struct event_out *event)
{
    struct going_back *g = arg;
    struct index_fields f;

    if (event->time_ns < g->found_ns)
        return 1;
    index_fields_read(&f, event->event, event->event_bytes);
    if (f.which != sluice_v1_Event_quote_tag || side_of(&f) == g->side)
        return 0;
    g->found_ns = event->time_ns;
    return newest_offer(&g->sides->last[side_of(&f)], event);
}

static int add_source(struct market *m, struct query q, struct quote_sides **list,
                      const struct event_out *quote, const struct index_fields *f)
{
    struct going_back g = { calloc(1, sizeof *g.sides), side_of(f), 0 };

    if (g.sides == NULL)
        return -ENOMEM;
    g.sides->next = *list;
    *list = g.sides;
    memcpy(g.sides->source.text, f->source, f->source_bytes);
    q.type[0] = sluice_v1_EventType_QUOTE;
    q.source[0] = g.sides->source;
    *(char *)mempcpy(q.symbol[0].text, f->symbol, f->symbol_bytes) = '\0';
    q.types = q.sources = q.symbols = 1;
    q.from_ns = MAX(q.from_ns, quote->time_ns - MIN(quote->time_ns, QUOTE_SIDES_APART_NS_MAX));
    q.to_ns = quote->time_ns + 1;
    return newest_offer(&g.sides->last[g.side], quote)
               ?: market_read(m, &q, true, 0, (struct query_place){ 0 }, on_earlier, &g);
}

/* Of two quotes of one source, of which the second may be none. */
static bool is_later(const struct event_out *a, const struct event_out *b)
{
    if (b->index == 0 || a->time_ns != b->time_ns)
        return b->index == 0 || a->time_ns > b->time_ns;
    if (event_sequence(a) != event_sequence(b))
        return event_sequence(a) > event_sequence(b);
    return a->index != b->index ? a->index > b->index : a->slot > b->slot;
}

/* The last quote that has not just this side, which may be none. */
static const struct event_out *other_of(const struct quote_sides *s, enum side side)
{
    const struct event_out *other = &s->last[!side].copy.out, *whole = &s->last[WHOLE].copy.out;

    return other->index != 0 && is_later(other, whole) ? other : whole;
}

/* --- one event of two ------------------------------------------------------------------------- */

/* Writes the prices or the sizes of both sides at the finer scale. NULL: one does not fit. */
static uint8_t *put_pair(uint8_t *to, const struct index_fields of[2], bool are_prices)
{
    const unsigned field = are_prices ? TAG(price_scale) : TAG(size_scale);
    const uint64_t scale = MAX(of[BID].number[field], of[ASK].number[field]);

    if (to == NULL || scale > DECIMAL_SCALE_MAX)
        return NULL;
    for (enum side side = BID; side <= ASK; side++) {
        const unsigned tag = are_prices ? field_of[side].price : field_of[side].size;
        const uint64_t n = of[side].number[tag];
        const uint64_t factor = decimal_power((unsigned)(scale - of[side].number[field]));
        const unsigned negative = are_prices && n % 2 == 1; /* zigzag has 2 * |price| - 1 then */
        const unsigned __int128 scaled = ((unsigned __int128)n + negative) * factor - negative;

        if (scaled > UINT64_MAX)
            return NULL;
        to = wire_put_number(to, tag, (uint64_t)scaled);
    }
    return wire_put_number(to, field, scale);
}

/* If the numbers of the two sides do not fit at one scale, it adds the quote as it is stored. */
static int add_joined(struct event_list *list, const struct event_out *quote, enum side side,
                      const struct event_out *other)
{
    const uint32_t numbers = (2u << TAG(size_scale)) - 2, venue = 1u << field_of[!side].venue;
    const size_t room = quote->event_bytes + other->event_bytes + GROWTH_BYTES;
    uint8_t *detail = malloc(2 * room), *to;
    struct event_out joined = *quote;
    struct index_fields of[2];
    int e;

    if (detail == NULL)
        return -ENOMEM;
    index_fields_read(&of[side], quote->event, quote->event_bytes);
    index_fields_read(&of[!side], other->event, other->event_bytes);
    to = put_pair(put_pair(detail, of, true), of, false);
    if (to != NULL) {
        to = wire_copy_fields(to, wire_init(of[!side].detail, of[!side].detail_bytes), venue);
        to = wire_copy_fields(to, wire_init(of[side].detail, of[side].detail_bytes),
                              ~(numbers | venue));
        const size_t detail_bytes = (size_t)(to - detail);

        joined.event = detail + room;
        to = wire_copy_fields(detail + room, wire_init(quote->event, quote->event_bytes),
                              ~(1u << sluice_v1_Event_quote_tag));
        *to++ = sluice_v1_Event_quote_tag << 3 | WIRE_LENGTH;
        to = mempcpy(wire_put_varint(to, detail_bytes), detail, detail_bytes);
        joined.event_bytes = (uint32_t)(to - joined.event);
    }
    e = event_list_add(list, &joined);
    free(detail);
    return e;
}

static bool have_one_currency(const struct index_fields *a, const struct index_fields *b)
{
    const struct wire x = event_currency(a), y = event_currency(b);

    return wire_left(&x) == wire_left(&y) &&
           (wire_left(&x) == 0 || memcmp(x.at, y.at, wire_left(&x)) == 0);
}

int quote_sides_join(struct event_list *to, const struct event_out *quote,
                     const struct event_out *other)
{
    struct index_fields f, own;

    if (other->index == 0 || quote->time_ns - other->time_ns > QUOTE_SIDES_APART_NS_MAX)
        return event_list_add(to, quote);
    index_fields_read(&f, other->event, other->event_bytes);
    index_fields_read(&own, quote->event, quote->event_bytes);
    return side_of(&f) == WHOLE || !have_one_currency(&f, &own)
               ? event_list_add(to, quote)
               : add_joined(to, quote, side_of(&f) == BID ? ASK : BID, other);
}

int quote_sides_complete(struct market *m, const struct query *q, struct quote_sides **list,
                         const struct event_out *quote, uint64_t oldest_ns, struct event_list *to)
{
    const struct event_out *other;
    const struct quote_sides *s;
    struct index_fields f;
    int e;

    index_fields_read(&f, quote->event, quote->event_bytes);
    if (!quote_has_one_side(&f))
        return event_list_add(to, quote);
    s = find_source(*list, &f);
    if (s == NULL && (e = add_source(m, *q, list, quote, &f)) != 0)
        return e;
    other = other_of(s ?: *list, side_of(&f));
    return other->time_ns < oldest_ns ? event_list_add(to, quote)
                                      : quote_sides_join(to, quote, other);
}
