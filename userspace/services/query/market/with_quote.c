/*
 * with_quote.c - gives trades the quotes that were in force. It takes some thousand trades, and
 * then reads the quotes of their time, while a table has the last one of each symbol.
 *
 * That quote usually has the trade's source and currency. The other trades go through the same
 * steps again with a narrower choice of quotes. Each choice is a *lane* with a table of its own.
 */
#include "query/market/market_private.h"

#include <errno.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/job/budget.h"
#include "base/protobuf/event_bounds.h"
#include "proto/event.pb.h"
#include "query/index/format/fields.h"

#define TRADES_BYTES_MAX (1u << 20)
#define LANES_WITH_SCANS 3u /* keep their stripes for the next trades, which takes memory */

/* The quotes that a trade is offered next. It only moves down this list. */
enum choice { ANY_QUOTE, OWN_SOURCE, OWN_SOURCE_AND_CURRENCY, OWN_CURRENCY, CHOSEN };

struct lane_key {
    struct query_name source;                    /* "": any */
    char currency[EVENT_CURRENCY_BYTES_MAX + 1]; /* the same */
};

struct quote_lane {
    struct quote_lane *next;
    struct lane_key key;
    struct last_events in_force; /* it has seen the quotes of [seen_from_ns, seen_to_ns) */
    uint64_t seen_from_ns, seen_to_ns;
    struct quote_sides **sides; /* for the first sides_n symbols of in_force */
    size_t sides_n, sides_room;
    bool reads_all_quotes; /* also those that no trade gets */
    bool keeps_scans;
    struct scans *scans;
};

/* Some of the market's trades in one lane. */
struct joining {
    struct market *market;
    struct quote_lane *lane;
    struct query quotes; /* the lane's, of any time */
    struct joined_trade {
        uint32_t number;        /* in the market's events */
        uint32_t symbol;        /* in the lane's table */
        uint32_t quote;         /* in the market's quotes, or MARKET_NO_QUOTE */
        bool is_quoted;         /* the lane has a quote for it, which may be too old */
    } trade[MARKET_TRADES_MAX]; /* the oldest first */
    size_t n, joined;
    uint32_t listed;      /* the quote that was added last, or MARKET_NO_QUOTE */
    uint32_t last_symbol; /* of the last quote */
    size_t next;          /* the first trade that is not before the last quote */
    bool is_spoilt;       /* it has to begin again, and read all quotes */
};

static uint64_t time_of(const struct joining *j, size_t i)
{
    return j->market->events.event[j->trade[i].number].out.time_ns;
}

static void fields_of(struct index_fields *ret, struct event_list *list, size_t number)
{
    index_fields_of(ret, event_list_get(list, number));
}

/* Without a currency, a trade or a quote fits any. */
static bool fits_currency(const struct index_fields *quote, const void *currency, size_t bytes)
{
    const struct wire own = event_currency(quote);

    return bytes == 0 || wire_left(&own) == 0 ||
           (wire_left(&own) == bytes && memcmp(own.at, currency, bytes) == 0);
}

/* --- one lane --------------------------------------------------------------------------------- */

static void lane_forget(struct quote_lane *l)
{
    last_events_fini(&l->in_force);
    while (l->sides_n > 0)
        quote_sides_free(l->sides[--l->sides_n]);
    free(l->sides);
    scans_close(l->scans);
    l->scans = NULL;
    l->sides = NULL;
    l->sides_room = l->seen_to_ns = 0;
}

static int is_in_currency(void *lane, const struct event_out *quote)
{
    const char *currency = ((const struct quote_lane *)lane)->key.currency;
    struct index_fields f;

    index_fields_of(&f, quote);
    return fits_currency(&f, currency, strlen(currency));
}

static int number_symbols(struct joining *j)
{
    struct quote_lane *l = j->lane;

    for (struct joined_trade *t = j->trade; t < j->trade + j->n; t++) {
        struct index_fields f;

        fields_of(&f, &j->market->events, t->number);
        const int64_t number = last_events_number(&l->in_force, f.symbol, f.symbol_bytes);

        if (number < 0)
            return (int)number;
        if (!ALLOC_GROW(l->sides, l->sides_room, (size_t)number + 1))
            return -ENOMEM;
        while (l->sides_n <= (size_t)number)
            l->sides[l->sides_n++] = NULL;
        t->symbol = (uint32_t)number;
    }
    return 0;
}

/* Gives the trades before that time the quotes that the table has now. */
static int join_before(struct joining *j, uint64_t time_ns)
{
    struct market *m = j->market;
    struct quote_lane *l = j->lane;
    int e = 0;

    for (; e == 0 && j->joined < j->n && time_of(j, j->joined) < time_ns; j->joined++) {
        struct joined_trade *t = &j->trade[j->joined];
        const struct event_out *quote = &l->in_force.symbol[t->symbol].last[LAST_QUOTE].copy.out;
        const struct event_out *before =
            j->listed != MARKET_NO_QUOTE ? &m->quotes.event[j->listed].out : NULL;
        const uint64_t oldest_ns = market_oldest_quote_ns(m, time_of(j, j->joined));
        const bool has_quote = quote->index != 0 && quote->time_ns >= oldest_ns;
        /* A side that was joined for the trade before may be too old for this one. */
        const bool may_differ = oldest_ns > 0 && l->sides[t->symbol] != NULL;

        if (has_quote && (may_differ || before == NULL || before->index != quote->index ||
                          before->slot != quote->slot)) {
            j->listed = (uint32_t)m->quotes.n;
            e = quote_sides_complete(m, &j->quotes, &l->sides[t->symbol], quote, oldest_ns,
                                     &m->quotes);
        }
        t->quote = has_quote ? j->listed : MARKET_NO_QUOTE;
        t->is_quoted = quote->index != 0;
    }
    return e;
}

static struct quote_sides *sides_of(const struct quote_lane *l, uint32_t symbol)
{
    return symbol < l->sides_n ? l->sides[symbol] : NULL;
}

static int on_quote(void *arg, const struct event_out *event)
{
    struct joining *j = arg;
    struct last_events *t = &j->lane->in_force;
    const struct name *last = &t->names.at[j->last_symbol];
    struct index_fields f;
    int64_t number = j->last_symbol;

    index_fields_read(&f, event->event, event->event_bytes);
    /* The query may have left out the quote that has the prices which this one lacks. */
    j->is_spoilt = !j->lane->reads_all_quotes && (f.which == 0 || quote_has_one_side(&f));
    if (j->is_spoilt || f.which == 0)
        return j->is_spoilt;
    if (last->bytes != f.symbol_bytes || memcmp(last->text, f.symbol, f.symbol_bytes) != 0)
        number = last_events_number(t, f.symbol, f.symbol_bytes);
    if (number < 0)
        return (int)number;
    j->last_symbol = (uint32_t)number;
    return join_before(j, event->time_ns)
               ?: quote_sides_offer(sides_of(j->lane, j->last_symbol), event, &f)
               ?: newest_offer(&t->symbol[j->last_symbol].last[LAST_QUOTE], event);
}

/* Looks for earlier quotes of the symbols that trade, and have had none since the first trade. */
static int find_earlier_quotes(struct joining *j)
{
    struct last_events *t = &j->lane->in_force;
    struct query q = j->quotes;
    int e = 0;

    for (size_t i = 0; e == 0 && i < j->n; i++) {
        const struct last_symbol *s = &t->symbol[j->trade[i].symbol];

        if (!s->was_wanted && s->last[LAST_QUOTE].copy.out.index == 0)
            e = last_events_want(t, j->trade[i].symbol);
    }
    q.to_ns = j->lane->seen_from_ns;
    return e == 0 && t->wanted_n > 0 ? market_search(j->market, t, &q) : e;
}

static int read_quotes(struct joining *j, const struct query *q)
{
    struct quote_lane *l = j->lane;
    struct query_reader to = {
        .each = on_quote, .arg = j, .fields = UINT32_MAX, .scans = l->keeps_scans ? &l->scans : NULL
    };
    struct query_result part = { 0 };
    struct merge *merge = NULL;
    const int e = q->from_ns < l->seen_to_ns ? merge_open(&merge, j->market->parts, q, &to, &part)
                                                   ?: merge_until(merge, l->seen_to_ns)
                                             : 0;

    merge_close(merge);
    return market_account(j->market, &part, e);
}

static int join(struct joining *j)
{
    struct quote_lane *l = j->lane;
    struct query q = market_query(j->market, sluice_v1_EventType_QUOTE);
    int e;

    q.from_ns = 0;
    q.match = l->key.currency[0] != '\0' ? is_in_currency : NULL; /* a pattern chooses trades */
    q.match_arg = l;
    if (l->key.source.text[0] != '\0') {
        q.source[0] = l->key.source;
        q.sources = 1;
    }
    j->quotes = q;
    j->joined = j->next = j->last_symbol = 0;
    j->listed = MARKET_NO_QUOTE;
    j->is_spoilt = false;
    if (l->seen_to_ns == 0)
        l->seen_from_ns = l->seen_to_ns = time_of(j, 0);
    q.from_ns = l->seen_to_ns;
    l->seen_to_ns = time_of(j, j->n - 1) + 1;
    q.to_ns = l->keeps_scans ? q.to_ns : l->seen_to_ns;
    e = number_symbols(j) ?: find_earlier_quotes(j) ?: read_quotes(j, &q);
    if (e != 0 || !j->is_spoilt)
        return e ?: join_before(j, UINT64_MAX);
    lane_forget(l);
    l->reads_all_quotes = true;
    return join(j);
}

/* --- choosing lanes --------------------------------------------------------------------------- */

static struct lane_key key_of(struct market *m, size_t trade, enum choice choice)
{
    struct lane_key key;
    struct index_fields f;

    memset(&key, 0, sizeof key);
    if (choice == ANY_QUOTE)
        return key;
    fields_of(&f, &m->events, trade);
    const struct wire currency = event_currency(&f);

    if (choice != OWN_CURRENCY)
        memcpy(key.source.text, f.source, f.source_bytes);
    if (choice != OWN_SOURCE)
        memcpy(key.currency, currency.at, MIN(wire_left(&currency), EVENT_CURRENCY_BYTES_MAX));
    return key;
}

static struct quote_lane *lane_get(struct market *m, const struct lane_key *key)
{
    struct quote_lane *l = m->lanes;
    unsigned lanes = 0;

    for (; l != NULL && memcmp(&l->key, key, sizeof *key) != 0; lanes++)
        l = l->next;
    if (l == NULL && (l = malloc(sizeof *l)) != NULL) {
        /* A query leaves out replaced quotes without asking for their currency. */
        *l = (struct quote_lane){ .next = m->lanes,
                                  .key = *key,
                                  .reads_all_quotes = key->currency[0] != '\0',
                                  .keeps_scans = lanes < LANES_WITH_SCANS &&
                                                 !m->request->newest_first && !budget_is_tight() };
        m->lanes = l;
    }
    return l;
}

/* Takes what the lane has offered the trade, and says which lane it needs next. */
static enum choice choose(struct market *m, const struct joined_trade *t, enum choice offered)
{
    const bool source_has_none = offered == OWN_SOURCE && !t->is_quoted;
    struct index_fields trade, quote;

    if (!source_has_none) /* then the quote of another source stays */
        m->quote_of[t->number] = t->quote;
    if (m->quote_of[t->number] == MARKET_NO_QUOTE || offered > OWN_SOURCE)
        return CHOSEN;
    fields_of(&trade, &m->events, t->number);
    fields_of(&quote, &m->quotes, m->quote_of[t->number]);
    const struct wire currency = event_currency(&trade);

    if (offered == ANY_QUOTE && (trade.source_bytes != quote.source_bytes ||
                                 memcmp(trade.source, quote.source, trade.source_bytes) != 0))
        return OWN_SOURCE;
    if (fits_currency(&quote, currency.at, wire_left(&currency)))
        return CHOSEN;
    return source_has_none ? OWN_CURRENCY : OWN_SOURCE_AND_CURRENCY;
}

/* Joins all trades that have this choice and the same lane as the first of them. Returns as the
 * functions of market_private.h, and leaves j->n at 0 if no trade has that choice. */
static int join_next_lane(struct joining *j, uint8_t *choice_of, enum choice choice)
{
    struct market *m = j->market;
    struct lane_key first;
    int e;

    j->n = 0;
    for (size_t i = 0; i < m->events.n; i++) {
        const size_t number = m->request->newest_first ? m->events.n - 1 - i : i;

        if (choice_of[number] != choice)
            continue;
        const struct lane_key key = key_of(m, number, choice);

        if (j->n == 0)
            first = key;
        if (memcmp(&key, &first, sizeof key) == 0)
            j->trade[j->n++].number = (uint32_t)number;
    }
    if (j->n == 0)
        return 0;
    j->lane = lane_get(m, &first);
    e = j->lane != NULL ? join(j) : -ENOMEM;
    for (size_t i = 0; e == 0 && i < j->n; i++)
        choice_of[j->trade[i].number] = (uint8_t)choose(m, &j->trade[i], choice);
    return e;
}

/* A lane cannot go back in time, so it gets all its trades at once. */
static int join_all(struct market *m)
{
    struct joining *j = malloc(sizeof *j);
    uint8_t choice_of[MARKET_TRADES_MAX];
    int e = 0;

    if (j == NULL)
        return -ENOMEM;
    j->market = m;
    for (size_t i = 0; i < m->events.n; i++) {
        struct index_fields f = { .amends = false };

        if (m->request->as_sent) /* an amendment's time is not that of its trade */
            fields_of(&f, &m->events, i);
        choice_of[i] = f.amends ? CHOSEN : ANY_QUOTE;
        m->quote_of[i] = MARKET_NO_QUOTE;
    }
    for (enum choice choice = ANY_QUOTE; e == 0 && choice < CHOSEN; choice += j->n == 0)
        e = join_next_lane(j, choice_of, choice);
    free(j);
    return e;
}

void with_quote_forget(struct market *m)
{
    for (struct quote_lane *l; (l = m->lanes) != NULL; free(l)) {
        m->lanes = l->next;
        lane_forget(l);
    }
}

static int on_trade(void *market, const struct event_out *event)
{
    struct market *m = market;

    m->after = (struct query_place){ event->index, event->slot, event->epoch };
    m->is_last = false;
    return event_list_add(&m->events, event) ?: m->events.used >= TRADES_BYTES_MAX;
}

int with_quote_prepare(struct market *m)
{
    const sluice_v1_QueryRequest *r = m->request;
    struct query trades = market_query(m, sluice_v1_EventType_TRADE);
    const uint64_t limit =
        MIN(r->limit > 0 ? r->limit - m->result->events : UINT64_MAX, MARKET_TRADES_MAX);
    struct query_reader to = { r->newest_first,   limit, m->after, on_trade, m, UINT32_MAX,
                               .scans = &m->scans };
    struct query_result part;
    int e;

    event_list_clear(&m->quotes);
    for (struct quote_lane *l = m->lanes; r->newest_first && l != NULL; l = l->next)
        lane_forget(l);
    e = r->as_sent ? query_read(m->parts, &trades, &to, &part)
                   : standing_read(&m->standing, m->parts, &trades, &to, &part);
    return market_account(m, &part, e) ?: join_all(m);
}
