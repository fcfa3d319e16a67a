/*
 * with_quote.c - gives trades the quotes that were in force. It takes some thousand trades, and
 * then reads the quotes of their time, while a table has the last one of each symbol.
 */
#include "query/market/market_private.h"

#include <errno.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "proto/event.pb.h"
#include "query/index/format/fields.h"

#define TRADES_BYTES_MAX (1u << 20)

struct joining {
    struct market *market;
    struct query quotes;                   /* of any time */
    uint32_t symbol_of[MARKET_TRADES_MAX]; /* for each trade, its number in the table */
    bool amends[MARKET_TRADES_MAX]; /* its time is not that of its trade, so it gets no quote */
    size_t joined;                  /* trades, the oldest first */
    uint32_t last_symbol;           /* of the last quote */
    size_t next;                    /* the first trade that is not before the last quote */
    bool is_spoilt;                 /* it has to begin again, and read all quotes */
};

/* The number of a trade in the order of time. */
static size_t by_time(const struct market *m, size_t i)
{
    return m->request->newest_first ? m->events.n - 1 - i : i;
}

static uint64_t time_of(const struct market *m, size_t i)
{
    return m->events.event[by_time(m, i)].out.time_ns;
}

/* The time of the oldest quote that a trade of this time may get. */
static uint64_t oldest_quote_ns(const struct market *m, uint64_t trade_ns)
{
    const uint64_t age_ms = m->request->quote_age_ms_max;

    return age_ms > 0 && age_ms <= trade_ns / NS_PER_MS ? trade_ns - age_ms * NS_PER_MS : 0;
}

static int on_trade(void *arg, const struct event_out *event)
{
    struct joining *j = arg;
    struct market *m = j->market;
    struct index_fields f;
    int64_t number;

    index_fields_of(&f, event);
    number = last_events_number(&m->in_force, f.symbol, f.symbol_bytes);
    if (number < 0)
        return (int)number;
    j->symbol_of[m->events.n] = (uint32_t)number;
    j->amends[m->events.n] = f.amends;
    if (!ALLOC_GROW(m->sides, m->sides_room, (size_t)number + 1))
        return -ENOMEM;
    while (m->sides_n <= (size_t)number)
        m->sides[m->sides_n++] = NULL;
    m->after = (struct query_place){ event->index, event->slot, event->epoch };
    m->is_last = false;
    return event_list_add(&m->events, event) ?: m->events.used >= TRADES_BYTES_MAX;
}

/* Gives the trades before that time the quotes that the table has now. */
static int join_before(struct joining *j, uint64_t time_ns)
{
    struct market *m = j->market;
    int e = 0;

    for (; e == 0 && j->joined < m->events.n && time_of(m, j->joined) < time_ns; j->joined++) {
        const size_t i = by_time(m, j->joined);
        const struct event_out *quote =
            &m->in_force.symbol[j->symbol_of[i]].last[LAST_QUOTE].copy.out;
        const struct event_out *before =
            m->quotes.n > 0 ? &m->quotes.event[m->quotes.n - 1].out : NULL;
        const uint64_t oldest_ns = oldest_quote_ns(m, time_of(m, j->joined));
        const bool has_quote = quote->index != 0 && !j->amends[i] && quote->time_ns >= oldest_ns;
        /* A side that was joined for the trade before may be too old for this one. */
        const bool may_differ = oldest_ns > 0 && m->sides[j->symbol_of[i]] != NULL;

        if (has_quote && (may_differ || before == NULL || before->index != quote->index ||
                          before->slot != quote->slot))
            e = quote_sides_complete(m, &j->quotes, &m->sides[j->symbol_of[i]], quote, oldest_ns,
                                     &m->quotes);
        m->quote_of[i] = has_quote ? (uint32_t)m->quotes.n - 1 : MARKET_NO_QUOTE;
    }
    return e;
}

static struct quote_sides *sides_of(const struct market *m, uint32_t symbol)
{
    return symbol < m->sides_n ? m->sides[symbol] : NULL;
}

static int on_quote(void *arg, const struct event_out *event)
{
    struct joining *j = arg;
    struct market *m = j->market;
    struct last_events *t = &m->in_force;
    const struct name *last = &t->names.at[j->last_symbol];
    struct index_fields f;
    int64_t number = j->last_symbol;

    index_fields_read(&f, event->event, event->event_bytes);
    /* The query may have left out the quote that has the prices which this one lacks. */
    j->is_spoilt = !m->reads_all_quotes && (f.which == 0 || quote_has_one_side(&f));
    if (j->is_spoilt || f.which == 0)
        return j->is_spoilt;
    if (last->bytes != f.symbol_bytes || memcmp(last->text, f.symbol, f.symbol_bytes) != 0)
        number = last_events_number(t, f.symbol, f.symbol_bytes);
    if (number < 0)
        return (int)number;
    j->last_symbol = (uint32_t)number;
    return join_before(j, event->time_ns)
               ?: quote_sides_offer(sides_of(m, j->last_symbol), event, &f)
               ?: newest_offer(&t->symbol[j->last_symbol].last[LAST_QUOTE], event);
}

static uint64_t next_trade_ns(void *arg, uint64_t time_ns)
{
    struct joining *j = arg;

    while (j->next + 1 < j->market->events.n && time_of(j->market, j->next) < time_ns)
        j->next++;
    return time_of(j->market, j->next);
}

/* Looks for earlier quotes of the symbols that trade, and have had none since the first trade. */
static int find_earlier_quotes(struct joining *j, struct query q)
{
    struct market *m = j->market;
    struct last_events *t = &m->in_force;
    int e = 0;

    for (size_t i = 0; e == 0 && i < m->events.n; i++) {
        const struct last_symbol *s = &t->symbol[j->symbol_of[i]];

        if (!s->was_wanted && s->last[LAST_QUOTE].copy.out.index == 0)
            e = last_events_want(t, j->symbol_of[i]);
    }
    q.from_ns = 0;
    q.to_ns = m->seen_from_ns;
    return e == 0 && t->wanted_n > 0 ? market_search(m, t, &q) : e;
}

static int join(struct joining *j)
{
    struct market *m = j->market;
    struct query q = market_query(m, sluice_v1_EventType_QUOTE);
    int e;

    q.match = NULL; /* a pattern chooses the trades */
    j->quotes = q;
    j->quotes.from_ns = 0;
    if (m->seen_to_ns == 0)
        m->seen_from_ns = m->seen_to_ns = time_of(m, 0);
    q.from_ns = m->seen_to_ns;
    q.to_ns = m->seen_to_ns = time_of(m, m->events.n - 1) + 1;
    e = find_earlier_quotes(j, q);
    q.needed_at = m->reads_all_quotes ? NULL : next_trade_ns;
    q.needed_arg = j;
    if (e == 0)
        e = market_read(m, &q, false, 0, (struct query_place){ 0 }, on_quote, j);
    return e != 0 || j->is_spoilt ? e : join_before(j, UINT64_MAX);
}

void with_quote_forget(struct market *m)
{
    last_events_fini(&m->in_force);
    while (m->sides_n > 0)
        quote_sides_free(m->sides[--m->sides_n]);
    free(m->sides);
    m->sides = NULL;
    m->sides_room = m->seen_to_ns = 0;
}

static int prepare(struct market *m, bool is_anew)
{
    const struct query_place after = m->after;
    struct query trades = market_query(m, sluice_v1_EventType_TRADE);
    const uint64_t left = m->request->limit - m->result->events;
    struct joining j = { .market = m };
    int e;

    trades.frames = &m->frames;
    event_list_clear(&m->quotes);
    if (is_anew) /* the table cannot go back in time */
        with_quote_forget(m);
    e = market_read(m, &trades, m->request->newest_first,
                    m->request->limit > 0 && left < MARKET_TRADES_MAX ? left : MARKET_TRADES_MAX,
                    m->after, on_trade, &j);
    if (e == 0 && m->events.n > 0)
        e = join(&j);
    if (e != 0 || !j.is_spoilt)
        return e;
    event_list_clear(&m->events);
    m->after = after;
    m->reads_all_quotes = true;
    return prepare(m, true);
}

int with_quote_prepare(struct market *m) { return prepare(m, m->request->newest_first); }
