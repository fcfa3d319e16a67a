/*
 * test_market.c - last events, trades with quotes and order books of random histories, against a
 * plain model. The log grows, gets packed and expires between the questions.
 */
#include <fcntl.h>
#include <pb_decode.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/protobuf/wire.h"
#include "proto/event.pb.h"
#include "store/index/make.h"
#include "store/market/market.h"
#include "store/answer/answer.h"
#include "tests/lib/archive_rig.h"
#include "tests/lib/event_history.h"
#include "tests/lib/sample.h"

#define START      EVENT_HISTORY_START_NS
#define STEP_NS    50000000ull
#define EVENTS_MAX 40000u
#define SYMBOLS    48u
#define PRICES     60u
#define LEVELS     24u

enum { TRADE = 1, QUOTE, BOOK };
enum { BOTH, BID, ASK };

struct known {
    unsigned type, symbol, source;
    uint64_t time_ns, sequence, index;
    uint32_t slot;
    unsigned trade_id, cancels, corrects; /* 0: none */
    bool is_snapshot, has_no_prices;
    unsigned sides;
    unsigned levels;
    struct {
        uint8_t side, price, size;
    } level[LEVELS];
};

struct given {
    const struct known *event, *quote;
    const struct known *bid, *ask; /* from which the quote has its prices */
};

static struct {
    struct event_history *h;
    struct event_log log;
    struct parts *parts;
    struct expiry expiry;
    struct sample_random random;
    struct known at[EVENTS_MAX];
    size_t n;
    struct given given[EVENTS_MAX];
    size_t given_n;
    uint64_t scanned, sequence;
    sluice_v1_Event book;
} m;

static unsigned below(uint64_t limit) { return (unsigned)sample_below(&m.random, limit); }

static int begin(void **state)
{
    memset(&m, 0, sizeof m);
    archive_rig_begin();
    m.h = event_history_open();
    m.h->fd = open(m.h->dir, O_RDONLY | O_DIRECTORY);
    m.random.state = 7;
    event_log_open(&m.log, m.h->dir, 8u << 20);
    return parts_open(&m.parts, m.h->dir, true);
}

static int end(void **state)
{
    parts_close(m.parts);
    event_log_close(&m.log);
    event_history_close(m.h);
    archive_rig_end();
    return 0;
}

/* --- the log ---------------------------------------------------------------------------------- */

static uint8_t *put_bytes(uint8_t *to, unsigned field, const void *data, size_t bytes)
{
    *to++ = (uint8_t)(field << 3 | WIRE_LENGTH);
    return mempcpy(wire_put_varint(to, bytes), data, bytes);
}

static uint8_t *put_name(uint8_t *to, unsigned field, char letter, unsigned number)
{
    char text[16];

    return number > 0 ? put_bytes(to, field, text, (size_t)sprintf(text, "%c%02u", letter, number))
                      : to;
}

/* Prices are tenths and sizes whole, but odd sequences write them with one more decimal. */
static uint8_t *put_book(uint8_t *to, const struct known *k)
{
    const unsigned scale = k->sequence % 2, times = scale ? 10 : 1;

    for (unsigned i = 0; i < k->levels; i++) {
        uint8_t level[32], *at = wire_put_number(level, 1, 2 * k->level[i].price * times);

        at = wire_put_number(at, 2, k->level[i].size * times);
        to = put_bytes(to, 1u + k->level[i].side, level, (size_t)(at - level));
    }
    to = wire_put_number(wire_put_number(to, 3, 1 + scale), 4, scale);
    return wire_put_number(wire_put_number(to, 6, k->sequence), 7, k->is_snapshot);
}

static void add(struct known k)
{
    uint8_t event[512], detail[400], *to = detail;
    char symbol[8];

    if (k.type == BOOK) {
        to = put_book(to, &k);
    } else if (k.type == QUOTE) { /* its prices are its number, negative and with 0 to 2 zeros */
        const uint64_t price = 2 * (m.n + 1) * decimal_power(m.n % 3) - 1;

        to = wire_put_number(to, 1, k.sides != ASK ? price : 0);
        to = wire_put_number(to, 3, k.sides != BID ? price : 0);
        to = wire_put_number(wire_put_number(to, 5, m.n % 3), 10, k.sequence);
    } else {
        to = wire_put_number(wire_put_number(to, 1, 200), 7, k.sequence);
        to = put_name(put_name(put_name(to, 8, 't', k.trade_id), 12, 't', k.cancels), 13, 't',
                      k.corrects);
    }
    const size_t detail_bytes = (size_t)(to - detail);

    to = put_name(wire_put_number(event, 1, k.type), 2, 'f', k.source);
    to = wire_put_fixed64(put_name(to, 3, 'i', (unsigned)m.n + 1), 4, k.time_ns);
    to = put_name(to, 5, 'S', k.symbol);
    if (!k.has_no_prices)
        to = put_bytes(to, 5 + k.type, detail, detail_bytes);
    sprintf(symbol, "S%02u", k.symbol);
    if (below(60) == 0)
        event_log_flush(&m.log);
    event_log_add_bytes(&m.log, event, (size_t)(to - event), k.type, k.time_ns, symbol);
    k.index = event_log_index(&m.log);
    k.slot = m.log.events - 1;
    assert_true(m.n < EVENTS_MAX);
    m.at[m.n++] = k;
}

/* Symbols go quiet one after the other. Even ones have one source and sequences, odd ones two
 * sources and none. Each seventh has no quotes, and most quotes of each fifth have one side. */
static void add_ticks(unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        const unsigned active = SYMBOLS - (unsigned)m.n / 300,
                       symbol = 1 + below(1 + below(active));
        const uint64_t late = below(10) == 0 ? below(below(8) == 0 ? m.n / 8 + 1 : 3) : 0;
        struct known k = { .type = symbol % 7 == 0 || below(3) == 0 ? TRADE : QUOTE,
                           .symbol = symbol,
                           .source = 1 + symbol % 2 * below(2),
                           .time_ns = START + (m.n / 8 - (late < m.n / 8 ? late : 0)) * 8 * STEP_NS,
                           .sequence = symbol % 2 == 0 ? 1 + below(5) : 0 };

        k.sides = symbol % 5 == 0 && below(8) > 0 ? BID + below(2) : BOTH;
        k.trade_id = k.type == TRADE ? (unsigned)m.n + 1 : 0;
        add(k);
        if (k.type != TRADE || below(3) > 0)
            continue;
        *(below(2) ? &k.cancels : &k.corrects) = k.trade_id;
        k.trade_id = 0;
        k.time_ns += below(2) * below(100) * STEP_NS;
        add(k);
    }
}

static void pack_all(enum sealed_tier tier)
{
    struct sealed_list list;

    event_log_flush(&m.log);
    event_log_seal(&m.log);
    assert_int_equal(sealed_list_read(&list, m.h->fd), 0);
    for (size_t i = 0; i < list.n; i++) {
        char name[SEALED_NAME_BYTES];

        if (list.at[i].tier != SEALED_PLAIN)
            continue;
        assert_int_equal(index_save(m.h->fd, &list.at[i], NULL), 0);
        if (tier == SEALED_PLAIN)
            continue;
        archive_rig_pack(m.h->dir, list.at[i].first, list.at[i].next - 1, tier);
        sealed_index_name(list.at[i].epoch, list.at[i].first, name);
        (void)unlinkat(m.h->fd, name, 0);
    }
    sealed_list_fini(&list);
    parts_look_again(m.parts);
}

/* --- asking ----------------------------------------------------------------------------------- */

static const struct known *known_of(const struct event_out *e)
{
    size_t low = 0, high = m.n;

    while (high - low > 1) {
        const struct known *k = &m.at[(low + high) / 2];

        *(k->index < e->index || (k->index == e->index && k->slot <= e->slot) ? &low : &high) =
            (low + high) / 2;
    }
    assert_true(m.at[low].index == e->index && m.at[low].slot == e->slot);
    assert_int_equal(m.at[low].time_ns, e->time_ns);
    return &m.at[low];
}

static const struct known *known_by_price(int64_t price, unsigned scale)
{
    return price != 0 ? &m.at[-price / (int64_t)decimal_power(scale) - 1] : NULL;
}

static int on_event(void *arg, const struct event_out *e)
{
    pb_istream_t in = pb_istream_from_buffer(e->event, e->event_bytes);

    m.given[m.given_n++] =
        (struct given){ known_of(e), .quote = e->quote ? known_of(e->quote) : NULL };
    if (e->quote != NULL || known_of(e)->type == QUOTE) {
        const struct event_out *quote = e->quote ?: e;
        const sluice_v1_Quote *q = &m.book.detail.quote;

        in = pb_istream_from_buffer(quote->event, quote->event_bytes);
        assert_true(pb_decode(&in, sluice_v1_Event_fields, &m.book));
        m.given[m.given_n - 1].bid = known_by_price(q->bid_price, q->price_scale);
        m.given[m.given_n - 1].ask = known_by_price(q->ask_price, q->price_scale);
    }
    if (known_of(e)->type == BOOK)
        assert_true(pb_decode(&in, sluice_v1_Event_fields, &m.book));
    return below(300) == 0; /* the slice is full */
}

static void ask(const sluice_v1_QueryRequest *request)
{
    static sluice_v1_QueryRequest r;
    struct market *market = NULL;
    struct answer_from from = { .parts = m.parts, .expiry = &m.expiry, .market = &market };
    const struct answer_sink sink = { .event = on_event };
    char error[ANSWER_ERROR_BYTES];
    struct query_result result;

    event_log_flush(&m.log);
    from.last = event_log_index(&m.log) - 1;
    m.given_n = m.scanned = 0;
    r = *request;
    do {
        if (query_answer(&from, &r, &sink, &result, error) != 0)
            fail_msg("%s", error);
        m.scanned += result.events_read;
        r.limit -= r.limit > 0 ? result.events : 0;
    } while (result.cut && (request->limit == 0 || r.limit > 0));
    market_free(market);
}

static uint64_t some_time(void) { return m.at[below(m.n)].time_ns + below(3) - 1; }

static void choose(sluice_v1_QueryRequest *r, sluice_v1_QueryRequest_Market market)
{
    *r = (sluice_v1_QueryRequest){ .market = market };
    for (unsigned i = below(2) ? 0 : 1 + below(6); i > 0; i--)
        sprintf(r->symbols[r->symbols_count++], "S%02u", 1 + below(SYMBOLS));
    if (below(4) == 0)
        sprintf(r->sources[r->sources_count++], "f%02u", 1 + below(2));
    r->from_ns = below(3) == 0 ? some_time() : 0;
    r->to_ns = below(2) == 0 ? some_time() : 0;
    r->to_ns = r->to_ns > r->from_ns ? r->to_ns : 0;
    r->as_of_index = below(4) == 0 ? m.at[below(m.n)].index : 0;
}

/* --- the model -------------------------------------------------------------------------------- */

static bool is_chosen(const struct known *k, const sluice_v1_QueryRequest *r, uint64_t from_ns)
{
    bool has_symbol = r->symbols_count == 0;

    for (pb_size_t i = 0; i < r->symbols_count; i++)
        has_symbol |= strtoul(r->symbols[i] + 1, NULL, 10) == k->symbol;
    return has_symbol && k->time_ns >= from_ns && (r->to_ns == 0 || k->time_ns < r->to_ns) &&
           (r->sources_count == 0 || (unsigned)(r->sources[0][2] - '0') == k->source) &&
           (r->as_of_index == 0 || k->index <= r->as_of_index) && k->index >= m.expiry.first;
}

static bool is_later(const struct known *a, const struct known *b)
{
    return b == NULL                    ? true
           : a->time_ns != b->time_ns   ? a->time_ns > b->time_ns
           : a->sequence != b->sequence ? a->sequence > b->sequence
                                        : a > b;
}

static void expect_sides(const struct given *g, const struct known *quote,
                         const sluice_v1_QueryRequest *r, uint64_t from_ns)
{
    const struct known *other = NULL;

    if (quote == NULL || quote->type != QUOTE)
        return;
    for (const struct known *k = m.at; quote->sides != BOTH && k < m.at + m.n; k++)
        if (k->symbol == quote->symbol && k->type == QUOTE && k->source == quote->source &&
            k->sides != quote->sides && is_later(quote, k) && is_later(k, other) &&
            is_chosen(k, r, from_ns))
            other = k;
    other = other != NULL && other->sides != BOTH ? other : NULL;
    assert_ptr_equal(g->bid, quote->sides == ASK ? other : quote);
    assert_ptr_equal(g->ask, quote->sides == BID ? other : quote);
}

static void expect_latest(const sluice_v1_QueryRequest *r)
{
    const struct known *trade[SYMBOLS + 1] = { 0 }, *answer[SYMBOLS + 1][2] = { 0 };
    size_t n = 0;

    for (const struct known *k = m.at; k < m.at + m.n; k++) {
        const bool is_amended = k->trade_id != 0 && k + 1 < m.at + m.n &&
                                k[1].cancels + k[1].corrects == k->trade_id &&
                                is_chosen(k + 1, r, r->from_ns);

        if (!is_chosen(k, r, r->from_ns))
            continue;
        if (k->type == QUOTE && is_later(k, answer[k->symbol][1]))
            answer[k->symbol][1] = k;
        if (k->trade_id != 0 && !(is_amended && k[1].cancels) && is_later(k, trade[k->symbol])) {
            trade[k->symbol] = k;
            answer[k->symbol][0] = k + is_amended;
        }
    }
    ask(r);
    for (unsigned i = 0; i < 2 * (SYMBOLS + 1); i++)
        if (answer[i / 2][i % 2] != NULL)
            assert_ptr_equal(n < m.given_n ? m.given[n++].event : NULL, answer[i / 2][i % 2]);
    assert_int_equal(m.given_n, n);
    for (size_t i = 0; i < n; i++)
        expect_sides(&m.given[i], m.given[i].event, r, r->from_ns);
}

static int by_time(const void *a, const void *b)
{
    const struct known *x = *(const struct known *const *)a, *y = *(const struct known *const *)b;

    return x->time_ns != y->time_ns ? (x->time_ns < y->time_ns ? -1 : 1) : x < y ? -1 : 1;
}

static size_t sort_chosen(const struct known **ret, const sluice_v1_QueryRequest *r, unsigned type,
                          uint64_t from_ns, int (*order)(const void *, const void *))
{
    size_t n = 0;

    for (const struct known *k = m.at; k < m.at + m.n; k++)
        if (k->type == type && is_chosen(k, r, from_ns))
            ret[n++] = k;
    qsort(ret, n, sizeof(struct known *), order);
    return n;
}

static void expect_quotes(const sluice_v1_QueryRequest *r)
{
    static const struct known *trades[EVENTS_MAX], *quotes[EVENTS_MAX];
    const struct known *in_force[SYMBOLS + 1] = { 0 };
    const size_t n = sort_chosen(trades, r, TRADE, r->from_ns, by_time);
    const size_t quotes_n = sort_chosen(quotes, r, QUOTE, 0, by_time);

    ask(r);
    assert_int_equal(m.given_n, r->limit > 0 && r->limit < n ? r->limit : n);
    for (size_t i = 0, q = 0; i < n; i++) {
        const size_t row = r->newest_first ? n - 1 - i : i;

        for (; q < quotes_n && quotes[q]->time_ns <= trades[i]->time_ns; q++)
            if (is_later(quotes[q], in_force[quotes[q]->symbol]))
                in_force[quotes[q]->symbol] = quotes[q];
        if (row >= m.given_n)
            continue;
        assert_ptr_equal(m.given[row].event, trades[i]);
        assert_ptr_equal(m.given[row].quote,
                         trades[i]->trade_id != 0 ? in_force[trades[i]->symbol] : NULL);
        expect_sides(&m.given[row], m.given[row].quote, r, 0);
    }
}

static void expect_ticks(unsigned questions)
{
    static sluice_v1_QueryRequest r;

    r = (sluice_v1_QueryRequest){ .market = sluice_v1_QueryRequest_Market_LATEST };
    expect_latest(&r);
    r.market = sluice_v1_QueryRequest_Market_WITH_QUOTE;
    expect_quotes(&r);
    for (unsigned i = 0; i < questions; i++) {
        choose(&r, sluice_v1_QueryRequest_Market_LATEST);
        expect_latest(&r);
        choose(&r, sluice_v1_QueryRequest_Market_WITH_QUOTE);
        r.newest_first = below(3) == 0;
        r.limit = below(3) == 0 ? 1 + below(500) : 0;
        expect_quotes(&r);
    }
}

static void last_events_and_quotes_are_the_models_in_every_tier(void **state)
{
    static const enum sealed_tier tiers[] = { SEALED_COLD, SEALED_COLD, SEALED_PACKED,
                                              SEALED_PLAIN };
    static const sluice_v1_QueryRequest plain = { .market = sluice_v1_QueryRequest_Market_LATEST };

    for (unsigned i = 0; i < 4; i++) {
        add_ticks(2300);
        expect_ticks(2);
        pack_all(tiers[i]);
        expect_ticks(4);
    }
    add_ticks(500);
    expect_ticks(20);
    /* These late ones become the last of their symbols when the earlier records expire. */
    for (unsigned symbol = 1; symbol <= SYMBOLS; symbol++)
        add((struct known){ .type = QUOTE, .symbol = symbol, .source = 1, .time_ns = START - 1 });
    expect_latest(&plain);
    m.expiry.first = m.at[m.n / 2].index;
    expect_ticks(5);

    add((struct known){ .type = QUOTE, .symbol = 7, .source = 1, .time_ns = START });
    expect_latest(&plain);
    assert_in_range(m.scanned, 1, m.n / 4); /* it has remembered the rest */
}

static void the_search_goes_on_if_a_packs_minute_has_only_later_events(void **state)
{
    static sluice_v1_QueryRequest r = { .market = sluice_v1_QueryRequest_Market_LATEST };

    for (unsigned i = 0; i < 30000; i++)
        add((struct known){ .type = i == 0 || i == 29999 ? QUOTE : BOOK,
                            .symbol = 1,
                            .levels = LEVELS,
                            .source = 1,
                            .time_ns = START + i * STEP_NS });
    pack_all(SEALED_PACKED);
    r.to_ns = m.at[m.n - 1].time_ns;
    expect_latest(&r);
    assert_ptr_equal(m.given[0].event, &m.at[0]);
}

static void a_source_keeps_its_order_when_another_comes_between(void **state)
{
    static const sluice_v1_QueryRequest latest = { .market = sluice_v1_QueryRequest_Market_LATEST };
    static const sluice_v1_QueryRequest quoted = { .market =
                                                       sluice_v1_QueryRequest_Market_WITH_QUOTE };
    static const struct {
        unsigned source, sequence, last;
    } steps[] = { { 1, 5, 0 }, { 2, 1, 1 }, { 1, 3, 0 }, { 3, 0, 3 }, { 2, 0, 1 }, { 1, 6, 5 } };

    add((struct known){ .type = TRADE, .symbol = 1, .source = 1, .time_ns = START });
    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
        add((struct known){ QUOTE, 1, steps[i].source, .time_ns = START,
                            .sequence = steps[i].sequence });
        ask(&latest);
        assert_ptr_equal(m.given[1].event, &m.at[1 + steps[i].last]);
        ask(&quoted);
        assert_ptr_equal(m.given[0].quote, &m.at[1 + steps[i].last]);
    }
}

static void a_quote_without_prices_does_not_replace_the_one_before(void **state)
{
    static const sluice_v1_QueryRequest r = { .market = sluice_v1_QueryRequest_Market_WITH_QUOTE,
                                              .symbols = { "S01" },
                                              .symbols_count = 1 };

    for (unsigned i = 0; i < 10; i++)
        add((struct known){ .type = i % 5 == 4 ? TRADE : QUOTE,
                            .symbol = 1,
                            .source = 1,
                            .time_ns = START + i,
                            .has_no_prices = i == 8 });
    ask(&r);
    assert_int_equal(m.given_n, 2);
    assert_ptr_equal(m.given[0].quote, &m.at[3]);
    assert_ptr_equal(m.given[1].quote, &m.at[7]);
}

/* --- books ------------------------------------------------------------------------------------ */

static struct known book_event(uint64_t sequence, bool is_snapshot)
{
    struct known k = { .type = BOOK,
                       .symbol = 1,
                       .source = 1,
                       .time_ns = START + sequence / 3 * STEP_NS,
                       .sequence = sequence,
                       .is_snapshot = is_snapshot,
                       .levels = LEVELS };

    for (unsigned i = 0; i < LEVELS; i++) {
        k.level[i].side = (uint8_t)below(2);
        k.level[i].price = (uint8_t)below(PRICES);
        k.level[i].size = (uint8_t)(is_snapshot ? 1 + below(9) : below(4));
    }
    return k;
}

/* Pairs of neighbours arrive in the wrong order. The change `lost` does not arrive. */
static void add_changes(unsigned pairs, uint64_t lost)
{
    for (unsigned i = 0; i < 2 * pairs; i++)
        if (m.sequence + 1 + (i ^ 1) != lost)
            add(book_event(m.sequence + 1 + (i ^ 1), false));
    m.sequence += 2 * pairs;
}

static const char *attribute(const char *key)
{
    for (pb_size_t i = 0; i < m.book.attributes_count; i++)
        if (strcmp(m.book.attributes[i].key, key) == 0)
            return m.book.attributes[i].value;
    return "";
}

static int by_sequence(const void *a, const void *b)
{
    return is_later(*(const struct known *const *)a, *(const struct known *const *)b) ? 1 : -1;
}

static void expect_side(const sluice_v1_Level *level, size_t n, const uint8_t *size, bool are_bids)
{
    const sluice_v1_OrderBook *b = &m.book.detail.orderbook;
    size_t at = 0;

    for (unsigned i = 0; i < PRICES; i++) {
        const unsigned price = are_bids ? PRICES - 1 - i : i;

        if (size[price] == 0)
            continue;
        assert_true(at < n);
        assert_true(decimal_of(level[at].price, b->price_scale) == decimal_of(price, 1));
        assert_true(decimal_of((int64_t)level[at++].size, b->size_scale) ==
                    decimal_of(size[price], 0));
    }
    assert_int_equal(n, at);
}

/* Returns whether it is doubtful. */
static bool expect_book(uint64_t to_ns, uint64_t as_of)
{
    static const struct known *events[EVENTS_MAX];
    static sluice_v1_QueryRequest r = { .market = sluice_v1_QueryRequest_Market_BOOK,
                                        .symbols = { "S01" },
                                        .symbols_count = 1 };
    const sluice_v1_OrderBook *b = &m.book.detail.orderbook;
    uint8_t size[2][PRICES] = { 0 };
    bool is_doubtful = true;
    size_t n;

    r.to_ns = to_ns;
    r.as_of_index = as_of;
    n = sort_chosen(events, &r, BOOK, 0, by_sequence);
    for (size_t i = 0; i < n; i++) {
        if (events[i]->is_snapshot)
            memset(size, 0, sizeof size);
        is_doubtful = !events[i]->is_snapshot &&
                      (is_doubtful || events[i]->sequence != events[i - 1]->sequence + 1);
        for (unsigned k = 0; k < events[i]->levels; k++)
            size[events[i]->level[k].side][events[i]->level[k].price] = events[i]->level[k].size;
    }
    ask(&r);
    assert_int_equal(m.given_n, n > 0);
    if (n == 0)
        return false;
    expect_side(b->bids, b->bids_count, size[0], true);
    expect_side(b->asks, b->asks_count, size[1], false);
    assert_int_equal(b->sequence, events[n - 1]->sequence);
    assert_int_equal(attribute("doubtful")[0] != '\0', is_doubtful);
    return is_doubtful;
}

static void expect_books(unsigned questions)
{
    for (unsigned i = 0; i < questions; i++)
        expect_book(some_time(), below(4) == 0 ? m.at[below(m.n)].index : 0);
}

static void books_are_the_models_after_late_changes_and_retention(void **state)
{
    add_changes(50, 0);
    assert_true(expect_book(0, 0));
    add(book_event(++m.sequence, true));
    add_changes(3000, 4000);
    pack_all(SEALED_COLD);
    add_changes(3000, 0);
    pack_all(SEALED_PLAIN);
    assert_true(expect_book(0, 0));
    assert_non_null(strstr(attribute("doubtful"), "from 3999 to 4001"));
    assert_true(m.scanned > 2 * 12000);
    expect_books(10);
    assert_true(expect_book(0, 0));
    assert_in_range(m.scanned, 1, 6000); /* it begins with a remembered state */

    add(book_event(4000, false));
    assert_false(expect_book(0, 0));
    assert_true(expect_book(0, m.at[m.n - 1].index - 1));
    assert_false(expect_book(0, 0));
    expect_books(10);

    m.expiry.first = m.at[2000].index;
    assert_true(expect_book(0, 0));
    add(book_event(++m.sequence, true));
    add_changes(100, 0);
    assert_false(expect_book(0, 0));
    expect_books(5);
}

static void add_at(uint64_t step, uint64_t sequence, bool is_snapshot, unsigned source)
{
    struct known k = book_event(sequence, is_snapshot);

    k.time_ns = START + step * STEP_NS;
    k.source = source;
    add(k);
}

static void old_changes_and_other_sources_stay_out_of_a_book(void **state)
{
    static sluice_v1_QueryRequest r = { .market = sluice_v1_QueryRequest_Market_BOOK,
                                        .symbols = { "S01" },
                                        .symbols_count = 1,
                                        .book_depth = 3 };

    add_at(1, 100, true, 1);
    add_at(2, 99, false, 1);
    ask(&r);
    assert_string_equal(attribute("changes"), "0");
    assert_non_null(strstr(attribute("doubtful"), "99 is below the snapshot's"));
    assert_int_equal(m.book.detail.orderbook.bids_count, 3);

    add_at(3, 7, true, 2);
    add_at(4, 101, false, 1);
    add_at(4, 101, false, 1);
    ask(&r);
    assert_string_equal(m.book.source, "f01");
    assert_string_equal(attribute("changes"), "2");
    assert_string_equal(attribute("doubtful"), "");
    assert_non_null(strstr(attribute("note"), "other sources"));

    strcpy(r.sources[r.sources_count++], "f02");
    ask(&r);
    assert_int_equal(m.book.detail.orderbook.sequence, 7);
    assert_string_equal(attribute("note"), "");
}

static void a_book_takes_newer_changes_from_before_its_snapshot(void **state)
{
    static const sluice_v1_QueryRequest r = { .market = sluice_v1_QueryRequest_Market_BOOK,
                                              .symbols = { "S01" },
                                              .symbols_count = 1 };

    for (uint64_t sequence = 9; sequence <= 12; sequence++)
        add_at(sequence, sequence, false, 1);
    add_at(20, 10, true, 1);
    ask(&r);
    assert_string_equal(attribute("changes"), "2");
    assert_string_equal(attribute("doubtful"), "");
    assert_int_equal(m.book.detail.orderbook.sequence, 12);

    add_at(30, 1, true, 1); /* the feed starts anew, and then once more */
    add_at(31, 2, false, 1);
    add_at(32, 1, true, 1);
    ask(&r);
    assert_string_equal(attribute("changes"), "0");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(last_events_and_quotes_are_the_models_in_every_tier, begin,
                                        end),
        cmocka_unit_test_setup_teardown(the_search_goes_on_if_a_packs_minute_has_only_later_events,
                                        begin, end),
        cmocka_unit_test_setup_teardown(a_quote_without_prices_does_not_replace_the_one_before,
                                        begin, end),
        cmocka_unit_test_setup_teardown(books_are_the_models_after_late_changes_and_retention,
                                        begin, end),
        cmocka_unit_test_setup_teardown(old_changes_and_other_sources_stay_out_of_a_book, begin,
                                        end),
        cmocka_unit_test_setup_teardown(a_source_keeps_its_order_when_another_comes_between, begin,
                                        end),
        cmocka_unit_test_setup_teardown(a_book_takes_newer_changes_from_before_its_snapshot, begin,
                                        end),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
