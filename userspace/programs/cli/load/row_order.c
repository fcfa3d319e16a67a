/*
 * row_order.c - see row_order.h. Every row of every load passes through row_order_add(), so a
 * series that runs forwards only has its steps counted.
 */
#include "cli/load/row_order.h"

#include <ctype.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/protobuf/wire.h"
#include "cli/common/cli.h"

#define PLAIN_STEPS_MIN 3u /* a feed's late events make fewer steps back in a row */
#define MIXED_STEPS_MIN 8u /* so many show the direction of a single series */

struct ordered_series {
    uint64_t first_ns, ns;
    struct row_steps times;
    struct row_marks {
        uint64_t id;       /* its sequence, or the number in its trade id or id; 0: none */
        uint64_t sequence; /* 0: none */
        uint64_t bar;      /* a digest of a bar's contents; 0: it is no bar */
    } marks;               /* of its last row */
    bool has_loose_ties;
};

static void step_add(struct row_steps *s, uint64_t from, uint64_t to)
{
    s->up += to > from;
    s->down += to < from;
}

static bool mostly_rises(struct row_steps s) { return s.up > 2 * s.down; }

static bool mostly_falls(struct row_steps s) { return s.down > 2 * s.up; }

/* Returns the number of an id like 1039 or T-1039, and 0 for one like a UUID. */
static uint64_t id_number(const uint8_t *id, size_t bytes)
{
    uint64_t number = 0;

    for (size_t i = 0; i < bytes; i++) {
        if (isdigit(id[i]))
            number = 10 * number + (unsigned)(id[i] - '0');
        else if (number > 0)
            return 0;
    }
    return number;
}

static uint64_t number_find(struct wire message, uint32_t wanted)
{
    uint64_t value;
    uint32_t field;

    while (wire_next_varint(&message, &field, &value)) {
        if (field == wanted)
            return value;
    }
    return 0;
}

static struct row_marks marks_read(struct row_order *o, const struct row_fields *f)
{
    const struct wire event = wire_init(f->event.at, f->event.n);
    struct row_marks m = { .id = id_number(f->id.at, f->id.n) };

    if (f->type == sluice_v1_EventType_TRADE) {
        const struct wire trade = wire_find(event, sluice_v1_Event_trade_tag),
                          id = wire_find(trade, sluice_v1_Trade_trade_id_tag);

        o->has_trade_ids |= wire_left(&id) > 0;
        m.id = wire_left(&id) > 0 ? id_number(id.at, wire_left(&id)) : m.id;
        m.sequence = number_find(trade, sluice_v1_Trade_sequence_tag);
    } else if (f->type == sluice_v1_EventType_QUOTE) {
        m.sequence =
            number_find(wire_find(event, sluice_v1_Event_quote_tag), sluice_v1_Quote_sequence_tag);
    } else if (f->type == sluice_v1_EventType_ORDERBOOK) {
        m.sequence = number_find(wire_find(event, sluice_v1_Event_orderbook_tag),
                                 sluice_v1_OrderBook_sequence_tag);
    } else if (f->type == sluice_v1_EventType_BAR) {
        m.bar = row_digest_make(f).contents;
    }
    m.id = m.sequence ?: m.id;
    return m;
}

static void series_begin(struct row_order *o, const struct row_fields *f)
{
    if (!ALLOC_GROW(o->series, o->series_room, o->series_n + 1))
        exit(cli_error(CLI_REFUSED, "no memory"));
    o->series[o->series_n++] =
        (struct ordered_series){ .first_ns = f->ns, .ns = f->ns, .marks = marks_read(o, f) };
}

void row_order_add(struct row_order *o, const struct row_fields *f, uint64_t series)
{
    uint64_t *place = digest_map_add(&o->places, series);

    step_add(&o->rows, o->last_ns ?: f->ns, f->ns);
    o->last_ns = f->ns;
    if (*place == 0) {
        series_begin(o, f);
        *place = o->series_n;
        return;
    }
    struct ordered_series *s = &o->series[*place - 1];
    const struct row_marks last = s->marks;

    step_add(&s->times, s->ns, f->ns);
    step_add(&o->times, s->ns, f->ns);
    s->marks = s->times.up > s->times.down ? (struct row_marks){ 0 } : marks_read(o, f);
    if (last.id != 0 && s->marks.id != 0 && f->ns >= s->ns)
        step_add(f->ns == s->ns ? &o->tied_ids : &o->timed_ids, last.id, s->marks.id);
    else if (last.id != 0 && s->marks.id != 0)
        step_add(&o->timed_ids, s->marks.id, last.id);
    if (f->ns == s->ns && (last.bar == 0 || last.bar != s->marks.bar)) {
        const bool is_loose = last.sequence == s->marks.sequence;

        o->has_ties = true;
        s->has_loose_ties |= is_loose;
        o->has_loose_ties |= is_loose;
        o->has_loose_books |= is_loose && f->type == sluice_v1_EventType_ORDERBOOK;
    }
    s->ns = f->ns;
}

/* A stable sort by descending time leaves the rows of one time oldest first. Their ids show that,
 * unless the ids only number the rows. */
static bool has_stable_ties(const struct row_order *o)
{
    return mostly_rises(o->tied_ids) && mostly_rises(o->timed_ids);
}

static bool is_reversed(const struct row_order *o)
{
    if (o->times.up + o->times.down > 0)
        return mostly_falls(o->times) && !has_stable_ties(o);
    /* Each series has a single time. */
    if (o->has_trade_ids && o->tied_ids.up == 0 && o->tied_ids.down > 0)
        return true;
    return o->rows.up == 0 && o->rows.down >= 2 && o->tied_ids.up == 0;
}

enum row_order_verdict row_order_judge(const struct row_order *o)
{
    const bool reverses = o->has_ties && is_reversed(o);

    for (size_t i = 0; i < o->series_n; i++) {
        const struct ordered_series *s = &o->series[i];

        if (!s->has_loose_ties || s->times.up + s->times.down < MIXED_STEPS_MIN)
            continue;
        if (reverses ? s->ns > s->first_ns
                     : s->times.down > MIXED_STEPS_MIN * s->times.up && !has_stable_ties(o))
            return ROW_ORDER_MIXED;
    }
    return reverses ? ROW_ORDER_REVERSED : ROW_ORDER_AS_LISTED;
}

bool row_order_is_plainly_reversed(const struct row_order *o)
{
    return o->times.down > MIXED_STEPS_MIN * o->times.up && o->times.down >= PLAIN_STEPS_MIN &&
           o->has_loose_ties && is_reversed(o);
}

void row_order_fini(struct row_order *o)
{
    digest_map_fini(&o->places);
    free(o->series);
    *o = (struct row_order){ 0 };
}
