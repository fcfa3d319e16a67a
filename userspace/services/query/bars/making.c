/*
 * making.c - reads parts and events for the steps that make bars.
 */
#include "query/bars/making.h"

#include <errno.h>
#include <stdio.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/protobuf/wire.h"
#include "base/text.h"
#include "base/text_fault.h"
#include "net/trades/trade_exchanges.h"
#include "proto/event.pb.h"
#include "query/bars/search.h"
#include "query/index/format/fields.h"

#define DAY_NS (PERIODS_DAY_S * NS_PER_S)

void making_clear(struct making *m)
{
    bar_set_clear(&m->set);
    names_fini(&m->symbols);
    amendments_fini(&m->changes);
    free(m->cover.at);
    free(m->stale.at);
    m->cover = m->stale = (struct bar_cover){ 0 };
    for (uint32_t i = 0; i < m->stored_n; i++)
        free(m->stored[i].venue);
    m->stored_n = m->stored_keys = m->carried_n = 0;
    m->has_hidden_trades = m->continues_stored = m->has_stored_venues = false;
    free(m->contested.at);
    m->contested = (struct bar_cover){ 0 };
}

void making_fini(struct making *m)
{
    making_clear(m);
    bar_set_fini(&m->set);
    names_fini(&m->names);
    free(m->facts);
    free(m->stored);
    free(m->carried);
}

/* --- an event --------------------------------------------------------------------------------- */

static void read_fields(struct detail *ret, struct wire w)
{
    uint32_t field, bytes;
    unsigned type;
    bool good = true;

    while (good && wire_left(&w) > 0 && wire_tag(&w, &field, &type)) {
        if (field < DETAIL_FIELDS && type == WIRE_VARINT) {
            good = wire_varint(&w, &ret->number[field]);
            ret->text[field] = NULL;
        } else if (field < DETAIL_FIELDS && type == WIRE_LENGTH) {
            good = wire_bytes(&w, &ret->text[field], &bytes);
            ret->number[field] = good ? bytes : 0;
        } else {
            good = wire_skip(&w, type);
        }
    }
}

/* Adds the facts of the names that are new. */
static int know_names(struct making *m)
{
    if (!ALLOC_GROW(m->facts, m->facts_room, m->names.n))
        return -ENOMEM;
    for (; m->facts_n < m->names.n; m->facts_n++) {
        const char *venue = trade_source_venue(m->names.at[m->facts_n].text);

        m->facts[m->facts_n] = (struct name_facts){ .is_exchange = *venue != '\0' };
    }
    return 0;
}

int64_t making_name(struct making *m, uint32_t *hint, const void *text, size_t bytes)
{
    const int64_t number = names_get_hinted(&m->names, hint, 0, text, bytes);

    if (number >= QUERY_GROUPS_MAX)
        return -E2BIG;
    return number < m->facts_n ? number : know_names(m) ?: number;
}

int making_detail(struct making *m, const struct event_out *event, uint32_t which,
                  struct detail *ret)
{
    struct index_fields f;

    index_fields_read(&f, event->event, event->event_bytes);
    if (f.which != which) {
        struct wire w = wire_init(event->event, event->event_bytes);

        while (f.which != which && wire_next_bytes(&w, &f.which, &f.detail, &f.detail_bytes)) {
        }
        if (f.which != which)
            return 0;
    }
    *ret = (struct detail){ 0 };
    read_fields(ret, wire_init(f.detail, f.detail_bytes));
    const int64_t source = making_name(m, &m->source_hint, f.source, f.source_bytes);
    const int e =
        source < 0 ? (int)source : making_symbol(m, f.symbol, f.symbol_bytes, &m->symbol_hint);

    ret->source = (uint32_t)source;
    ret->symbol = m->symbol_hint;
    return e ?: 1;
}

bool making_is_trade(const struct event_out *event)
{
    struct index_fields f;

    index_fields_of(&f, event);
    return !f.amends;
}

bool making_trade(const struct making *m, const struct detail *d, struct trade *ret)
{
    const uint32_t scale = (uint32_t)d->number[sluice_v1_Trade_price_scale_tag];

    ret->size = d->number[sluice_v1_Trade_size_tag];
    ret->size_scale = (uint32_t)d->number[sluice_v1_Trade_size_scale_tag];
    if (scale > DECIMAL_SCALE_MAX || ret->size_scale > DECIMAL_SCALE_MAX)
        return false;
    ret->price = decimal_of(wire_unzigzag(d->number[sluice_v1_Trade_price_tag]), scale);
    ret->rule = conditions_rule(&m->conditions, d->text[sluice_v1_Trade_conditions_tag],
                                detail_bytes(d, sluice_v1_Trade_conditions_tag));
    return true;
}

struct dated_range making_range(const struct making *m, const struct calendar *c)
{
    struct dated_range r = m->asked;

    if (r.from_date != 0)
        r.from_ns = periods_date_ns(&m->periods, c, r.from_date);
    if (r.to_date != 0)
        r.to_ns = periods_date_ns(&m->periods, c, r.to_date);
    return r;
}

struct period making_days(const struct making *m, uint64_t ns)
{
    struct period all = { .from_ns = ns, .until_ns = ns };
    const uint32_t n = m->calendar != NULL ? 1 : m->calendars->n + (m->unlisted != NULL);

    for (uint32_t i = 0; i < n; i++) {
        const struct calendar *c = i < m->calendars->n ? m->calendars->calendar[i] : m->unlisted;
        const struct period day = periods_day(m->calendar ?: c, ns);

        all.from_ns = MIN(all.from_ns, day.from_ns);
        all.until_ns = MAX(all.until_ns, day.until_ns);
    }
    return all;
}

uint32_t making_date(const struct making *m, uint64_t ns, uint64_t length_ns)
{
    if (m->periods.sessions != 0 || length_ns < DAY_NS)
        return 0;
    return dates_of_bar(ns, length_ns, making_offset_s(m, ns), m->choices.chosen.date);
}

int making_conditions(struct making *m)
{
    const int e = m->asks_conditions ? choices_read(&m->choices) : 0;
    const enum bars_conditions chosen = m->choices.chosen.conditions;

    if (e < 0 || !m->asks_conditions)
        return e;
    if (chosen == CONDITIONS_CTA || chosen == CONDITIONS_UTP)
        return -ERESTART;
    m->asks_conditions = chosen != CONDITIONS_NONE;
    return m->asks_conditions;
}

static const char *currency_text(char ret[sizeof(uint32_t) + 1], uint32_t code)
{
    for (unsigned i = 0; i < sizeof code; i++)
        ret[i] = (char)(code >> 8 * i);
    ret[sizeof code] = '\0';
    return (code & CURRENCY_IS_HASH) != 0 ? "one with a longer name" : ret;
}

int making_currency(const struct making *m, struct bar *b, uint32_t currency)
{
    char time[TEXT_TIME_BYTES_MAX], one[sizeof currency + 1], other[sizeof currency + 1];

    b->currency = b->currency ?: currency;
    if (currency == 0 || currency == b->currency || b->is_outside)
        return 0;
    text_time_put(time, b->time_ns);
    return text_refuse(
        m->error, MAKING_ERROR_BYTES,
        "the bar of %s at %.19sZ would mix two currencies, %s and %s: choose one with "
        "--source, or with --where and a pattern like {\"currency\": [\"EUR\"]}",
        m->symbols.at[b->symbol].text, time, currency_text(one, b->currency),
        currency_text(other, currency));
}

/* --- parts ------------------------------------------------------------------------------------ */

int making_look_at_clock(const struct making *m)
{
    if (m->query.stop != NULL && *m->query.stop)
        return -ECANCELED;
    m->result->late = m->query.deadline_ns > 0 && clock_monotonic_ns() > m->query.deadline_ns;
    return m->result->late;
}

int making_run(struct making *m, const struct query *q, int (*work)(struct making *m, void *arg),
               void *arg)
{
    const struct query_result before = *m->result;
    int e;

    do {
        *m->result = before;
        e = run_begin(&m->run, m->parts, q, m->result) ?: work(m, arg);
        run_end(&m->run);
    } while (run_again(&m->run, &e));
    return run_result(&m->run, e) ?: m->result->late || m->result->full;
}

static int contents_of_index(struct run *r, struct part *part)
{
    struct opened o;
    int e = opened_init(&o, r, part), contents = PART_SURVEYED;

    for (uint32_t i = 0; e == 0 && i < o.index->header.kinds; i++) {
        contents |= (o.kind[i].flags & KIND_AMENDS) != 0 ? PART_HAS_AMENDMENTS : 0;
        contents |= o.kind[i].type == sluice_v1_EventType_BAR ? PART_HAS_BARS : 0;
        contents |= o.kind[i].type == sluice_v1_EventType_ORDERBOOK ? PART_HAS_BOOKS : 0;
    }
    opened_fini(&o);
    return e == -ENODATA ? PART_HAS_AMENDMENTS | PART_HAS_BARS : e < 0 ? e : contents;
}

/* Returns enum part_contents, or an error. The answer is kept, unless a summary was missing. */
static int contents_of(struct run *r, struct part *part)
{
    struct part_list segments = { 0 };
    int contents = part->contents, e;

    if ((contents & PART_SURVEYED) != 0)
        return contents;
    if (part->form != PART_SEGMENTS) {
        contents = contents_of_index(r, part);
    } else {
        e = run_list_segments(r, part, part->first, UINT64_MAX, &segments);
        contents = PART_SURVEYED;
        for (size_t i = 0; e >= 0 && i < segments.n; i++) {
            e = contents_of_index(r, segments.at[i]);
            contents = (contents & e & PART_SURVEYED) | ((contents | e) & ~PART_SURVEYED);
        }
        parts_put(&segments);
        contents = e < 0 ? e : contents;
    }
    if (contents >= 0)
        part->contents = (uint8_t)contents;
    return contents;
}

int making_part_has(struct run *r, struct part *part, enum part_contents what)
{
    const int contents = run_wants(r, part) ? contents_of(r, part) : 0;

    return contents < 0 ? contents : (contents & what) != 0;
}

static int has_bars(void *arg, struct run *r)
{
    int e = 0;

    for (size_t i = 0; e == 0 && i < r->list.n; i++)
        e = making_part_has(r, r->list.at[i], PART_HAS_BARS);
    return e;
}

bool making_may_have_bars(struct parts *p, const struct query *q)
{
    return run_query(p, q, &(struct query_result){ 0 }, has_bars, NULL) != 0;
}

/* --- stored bars beside trades ---------------------------------------------------------------- */

struct stored_symbol *making_stored_symbol(struct making *m, uint32_t symbol)
{
    if (!ALLOC_GROW(m->stored, m->stored_room, symbol + 1))
        return NULL;
    while (m->stored_n <= symbol)
        m->stored[m->stored_n++] = (struct stored_symbol){ 0 };
    return &m->stored[symbol];
}

/* It has whole minutes and no pattern, so that summaries can answer. A daily bar of the range may
 * have a timestamp up to a day outside it. */
struct query making_stored_query(const struct making *m)
{
    const uint64_t around_ns = periods_are_days(&m->periods) ? DAY_NS : 0;
    struct query q = m->query;

    q.type[0] = sluice_v1_EventType_BAR;
    q.from_ns = m->from_ns - MIN(m->from_ns, around_ns);
    q.from_ns -= q.from_ns % INDEX_MINUTE_NS;
    if (periods_are_days(&m->periods))
        q.to_ns = MAX(q.to_ns, m->asked.to_ns);
    q.to_ns = q.to_ns < UINT64_MAX - 2 * DAY_NS ? roundup(q.to_ns + around_ns, INDEX_MINUTE_NS)
                                                : UINT64_MAX;
    q.match = NULL;
    q.hole = NULL;
    q.events_read_max = 0;
    return q;
}

bool making_may_count_stored(struct making *m)
{
    const struct query q = making_stored_query(m);
    struct query_result result;

    return making_may_have_bars(m->parts, &q) &&
           (query_count(m->parts, &q, &result) < 0 || result.late || result.events > 0);
}

/* The counts are to be freed, also after an error. */
static int count_trades(struct making *m, enum query_group group, struct query_count **counts,
                        size_t *n)
{
    struct query q = m->query;
    struct query_result result = { 0 };

    q.from_ns = m->from_ns;
    q.events_read_max = 0;
    const int e = query_counts(m->parts, &q, group, counts, n, &result);

    m->result->late = result.late;
    return e ?: result.late;
}

int making_has_trades(struct making *m, bool *ret)
{
    struct query_count *counts = NULL;
    size_t n = 0;
    const int e = count_trades(m, GROUP_NONE, &counts, &n);

    free(counts);
    if (e == 0)
        *ret = n > 0;
    return e;
}

static int note_traded(struct making *m, const struct query_name *name)
{
    const int64_t number = names_get(&m->symbols, 0, name->text, strlen(name->text));
    struct stored_symbol *symbol = number >= 0 ? making_stored_symbol(m, (uint32_t)number) : NULL;

    if (symbol == NULL)
        return -ENOMEM;
    symbol->has_trades = m->continues_stored = true;
    return 0;
}

int making_find_traded(struct making *m)
{
    struct query_count *counts = NULL;
    size_t n = 0;
    int e;

    if (m->window_symbol != TRADED_UNKNOWN)
        return m->window_symbol == TRADED_SOMETIME ? note_traded(m, &m->query.symbol[0]) : 0;
    e = count_trades(m, GROUP_SYMBOL, &counts, &n);
    for (size_t i = 0; e == 0 && i < n; i++)
        e = note_traded(m, &counts[i].name);
    free(counts);
    return e;
}
