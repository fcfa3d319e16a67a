/*
 * row_order.c - see row_order.h. Every row of every load passes through row_order_add(), so a
 * series that runs forwards only has its steps counted.
 */
#include "cli/load/row_order.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/protobuf/wire.h"
#include "cli/common/cli.h"

#define PLAIN_STEPS_MIN 3u    /* a feed's late events make fewer steps back in a row */
#define MIXED_STEPS_MIN 8u    /* so many show the direction of a single series */
#define CHANCE_SIGMAS   4u    /* chance hardly ever tilts steps by so many standard deviations */
#define NEAR_BYTES_MAX  3u    /* in which the neighbouring values of a counter differ */
#define FIRST_ROWS      4096u /* whose ids are compared even if their series runs forwards */
#define DAY_NS          (86400 * NS_PER_S)

struct ordered_series {
    uint64_t first_ns, ns;
    uint64_t peak_ns; /* where its last step forward has ended; at first, first_ns */
    struct row_times times;
    struct row_marks {
        uint64_t sequence; /* 0: none */
        uint64_t bar;      /* a digest of a bar's contents; 0: it is no bar */
        uint8_t id_bytes;  /* 0: none */
        uint8_t id[63];    /* the beginning of its trade id, or else of its id */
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

static bool plainly_falls(struct row_steps s, uint64_t steps_min)
{
    return s.down >= steps_min && s.down > MIXED_STEPS_MIN * s.up;
}

static bool is_beyond_chance(struct row_steps s)
{
    const double lead = (double)s.up - (double)s.down;

    return lead != 0 && lead * lead >= CHANCE_SIGMAS * CHANCE_SIGMAS * (double)(s.up + s.down);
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
    struct wire id = wire_init(f->id.at, f->id.n);
    struct row_marks m = { 0 };

    if (f->type == sluice_v1_EventType_TRADE) {
        const struct wire trade = wire_find(event, sluice_v1_Event_trade_tag),
                          trade_id = wire_find(trade, sluice_v1_Trade_trade_id_tag);

        o->has_trade_ids |= wire_left(&trade_id) > 0;
        id = wire_left(&trade_id) > 0 ? trade_id : id;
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
    /* A suffix like ~2 only counts equal rows as they are listed. */
    while (m.id_bytes < MIN(wire_left(&id), sizeof m.id) && id.at[m.id_bytes] != '~') {
        m.id[m.id_bytes] = id.at[m.id_bytes];
        m.id_bytes++;
    }
    return m;
}

/* A counter in any base and between any fixed texts grows by its length, and then by its bytes. */
static int marks_compare(const struct row_marks *a, const struct row_marks *b)
{
    if (a->sequence != 0 && b->sequence != 0)
        return (a->sequence > b->sequence) - (a->sequence < b->sequence);
    if (a->id_bytes == 0 || b->id_bytes == 0)
        return 0;
    return a->id_bytes - b->id_bytes ?: memcmp(a->id, b->id, a->id_bytes);
}

static bool are_near(const struct row_marks *a, const struct row_marks *b)
{
    unsigned differing = 0;

    for (unsigned i = 0; i < MAX(a->id_bytes, b->id_bytes); i++)
        differing += a->id[i] != b->id[i];
    return a->sequence != 0 || differing <= NEAR_BYTES_MAX;
}

static void times_add(struct row_times *t, const struct ordered_series *s, uint64_t ns)
{
    step_add(&t->all, s->ns, ns);
    if (ns / DAY_NS == s->ns / DAY_NS)
        step_add(&t->in_day, s->ns, ns);
    if (ns > s->ns)
        step_add(&t->trend, s->peak_ns, ns);
}

static void marks_follow(struct row_order *o, struct ordered_series *s, const struct row_fields *f)
{
    const struct row_marks now = marks_read(o, f), *last = &s->marks;
    const int growth = f->ns >= s->ns ? marks_compare(&now, last) : marks_compare(last, &now);
    struct row_steps *ids = f->ns == s->ns ? &o->tied_ids : &o->timed_ids;

    ids->up += growth > 0;
    ids->down += growth < 0;
    o->has_far_ids |= f->ns == s->ns && growth != 0 && !are_near(&now, last);
    s->marks = now;
}

static void series_begin(struct row_order *o, const struct row_fields *f)
{
    if (!ALLOC_GROW(o->series, o->series_room, o->series_n + 1))
        exit(cli_error(CLI_REFUSED, "no memory"));
    o->series[o->series_n++] = (struct ordered_series){
        .first_ns = f->ns, .peak_ns = f->ns, .ns = f->ns, .marks = marks_read(o, f)
    };
}

void row_order_expect(const struct row_order *o, uint64_t series)
{
    const uint64_t *place = digest_map_find(&o->places, series);

    for (size_t at = 0; place != NULL && at < sizeof *o->series; at += 64)
        __builtin_prefetch((const char *)&o->series[*place - 1] + at);
}

void row_order_add(struct row_order *o, const struct row_fields *f, uint64_t series)
{
    uint64_t *place = digest_map_add(&o->places, series);

    step_add(&o->rows, o->last_ns ?: f->ns, f->ns);
    o->last_ns = f->ns;
    o->rows_n++;
    if (*place == 0) {
        series_begin(o, f);
        *place = o->series_n;
        return;
    }
    struct ordered_series *s = &o->series[*place - 1];
    const uint64_t last_sequence = s->marks.sequence, last_bar = s->marks.bar;

    times_add(&s->times, s, f->ns);
    times_add(&o->times, s, f->ns);
    s->peak_ns = f->ns > s->ns ? f->ns : s->peak_ns;
    if (o->rows_n <= FIRST_ROWS || s->times.all.up <= s->times.all.down)
        marks_follow(o, s, f);
    else
        s->marks.sequence = s->marks.bar = s->marks.id_bytes = 0;
    if (f->ns == s->ns && (last_bar == 0 || last_bar != s->marks.bar)) {
        const bool is_loose = last_sequence == s->marks.sequence;

        o->has_ties = true;
        s->has_loose_ties |= is_loose;
        o->has_loose_ties |= is_loose;
        o->has_loose_books |= is_loose && f->type == sluice_v1_EventType_ORDERBOOK;
    }
    s->ns = f->ns;
}

/* Returns 1 if the ids rise within one time, -1 if they fall, and 0 if they may be random. */
static int tied_direction(const struct row_order *o)
{
    const struct row_steps s = o->tied_ids;

    if (!is_beyond_chance(s) && (o->has_far_ids || (s.up > 0 && s.down > 0)))
        return 0;
    return mostly_rises(s) - mostly_falls(s);
}

/* A stable sort by descending time leaves the rows of one time oldest first. Their ids show that,
 * unless the ids only number the rows. */
static bool has_stable_ties(const struct row_order *o)
{
    return tied_direction(o) > 0 && mostly_rises(o->timed_ids);
}

/* The ids all agree with such a sort, but are too few to prove it. */
static bool may_have_stable_ties(const struct row_order *o)
{
    return o->has_loose_ties && o->tied_ids.up >= PLAIN_STEPS_MIN && o->timed_ids.up > 0 &&
           o->tied_ids.down + o->timed_ids.down == 0;
}

static bool has_rising_days(const struct row_times *t)
{
    return t->in_day.up >= PLAIN_STEPS_MIN && mostly_rises(t->in_day);
}

/* Each late row adds a step in both directions, but leaves the trend. */
static bool runs_backwards(const struct row_times *t, uint64_t steps_min)
{
    return plainly_falls(t->all, steps_min) || plainly_falls(t->trend, MIXED_STEPS_MIN);
}

/* Of times that do not agree on being newest first. */
static bool may_be_newest_first(const struct row_times *t)
{
    if (has_rising_days(t))
        return false;
    if (mostly_falls(t->trend))
        return t->all.down > t->all.up || t->all.down >= PLAIN_STEPS_MIN;
    return mostly_falls(t->all) || (t->in_day.down >= PLAIN_STEPS_MIN && mostly_falls(t->in_day)) ||
           (t->all.down > MAX(t->all.up, MIXED_STEPS_MIN) && mostly_rises(t->trend));
}

/* Judges the steps of all series together. */
static enum row_order_verdict steps_judge(const struct row_order *o)
{
    const struct row_times *t = &o->times;
    const int ids = tied_direction(o);

    if (!o->has_ties || has_stable_ties(o))
        return ROW_ORDER_AS_LISTED;
    if (t->all.up + t->all.down == 0) /* each series has a single time */
        return (o->has_trade_ids && ids < 0) || (o->rows.up == 0 && o->rows.down >= 2 && ids <= 0)
                   ? ROW_ORDER_REVERSED
                   : ROW_ORDER_AS_LISTED;
    if ((ids < 0 && mostly_falls(t->trend)) ||
        (mostly_falls(t->all) && (t->in_day.up == 0 || mostly_falls(t->in_day))))
        return may_have_stable_ties(o) ? ROW_ORDER_MIXED : ROW_ORDER_REVERSED;
    if (!o->has_loose_ties)
        return ROW_ORDER_AS_LISTED;
    if (may_be_newest_first(t))
        return ROW_ORDER_MIXED;
    return ids < 0 && mostly_rises(o->timed_ids) ? ROW_ORDER_AGAINST_IDS : ROW_ORDER_AS_LISTED;
}

enum row_order_verdict row_order_judge(const struct row_order *o)
{
    const enum row_order_verdict verdict = steps_judge(o);

    for (size_t i = 0; i < o->series_n && !has_stable_ties(o); i++) {
        const struct ordered_series *s = &o->series[i];

        if (!s->has_loose_ties || s->times.all.up + s->times.all.down < MIXED_STEPS_MIN)
            continue;
        if (verdict == ROW_ORDER_REVERSED
                ? s->ns > s->first_ns || has_rising_days(&s->times)
                : runs_backwards(&s->times, MIXED_STEPS_MIN) && !has_rising_days(&s->times))
            return ROW_ORDER_MIXED;
    }
    return verdict;
}

bool row_order_is_plainly_reversed(const struct row_order *o)
{
    return o->has_loose_ties && runs_backwards(&o->times, PLAIN_STEPS_MIN) &&
           steps_judge(o) != ROW_ORDER_AS_LISTED;
}

void row_order_fini(struct row_order *o)
{
    digest_map_fini(&o->places);
    free(o->series);
    *o = (struct row_order){ 0 };
}
