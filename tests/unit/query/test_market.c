/*
 * test_market.c - last events, trades with quotes and order books of random histories, against a
 * plain model. The log grows, gets packed and expires between the questions.
 */
#include "tests/unit/query/market_rig.h"

/* --- the model -------------------------------------------------------------------------------- */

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
        if (r->types[0] >= OWN && k->type != r->types[0])
            continue;
        if (k->type == (r->types[0] >= OWN ? r->types[0] : QUOTE) &&
            is_later(k, answer[k->symbol][1]))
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
    const struct known *in_force[SYMBOLS + 1][3] = { 0 }; /* of any source, and of each */
    const size_t sent = sort_chosen(trades, r, TRADE, r->from_ns, by_time);
    const size_t quotes_n = sort_chosen(quotes, r, QUOTE, 0, by_time);
    size_t n = 0;

    for (size_t i = 0; i < sent; i++)
        if (r->as_sent || stands(trades[i], r))
            trades[n++] = trades[i];
    ask(r);
    assert_int_equal(m.given_n, r->limit > 0 && r->limit < n ? r->limit : n);
    for (size_t i = 0, q = 0; i < n; i++) {
        const size_t row = r->newest_first ? n - 1 - i : i;
        const struct known *const *of = in_force[trades[i]->symbol];

        for (; q < quotes_n && quotes[q]->time_ns < end_of_quotes(trades[i], r); q++) {
            const struct known **last = in_force[quotes[q]->symbol];

            if (is_later(quotes[q], last[0]))
                last[0] = quotes[q];
            if (is_later(quotes[q], last[quotes[q]->source]))
                last[quotes[q]->source] = quotes[q];
        }
        if (row >= m.given_n)
            continue;
        assert_ptr_equal(m.given[row].event, trades[i]);
        assert_ptr_equal(m.given[row].quote,
                         trades[i]->trade_id != 0 ? of[trades[i]->source] ?: of[0] : NULL);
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
        r.as_sent = i % 3 == 1;
        r.quote_ties = below(4);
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
    withdraw(m.at[m.n / 3].index, m.at[m.n - 1].index);
    expect_ticks(5);
    withdraw(0, 0);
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

    add((struct known){ .type = TRADE, .symbol = 1, .source = 4, .time_ns = START + 1 });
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

/* --- the saved table -------------------------------------------------------------------------- */

static void answers_are_the_same_with_and_without_the_file(void **state)
{
    static sluice_v1_QueryRequest r;
    const char *text = getenv("SLUICE_SEED");
    const uint64_t first = text != NULL ? strtoull(text, NULL, 10) : 1;

    for (uint64_t seed = first, packed = 1; seed < first + 4; seed++, packed = 1) {
        end(state);
        assert_int_equal(begin(state), 0);
        m.random.state = seed;
        add_ticks(300);
        for (unsigned round = 0; round < 60; round++) {
            change_something(round, &packed);
            choose(&r, sluice_v1_QueryRequest_Market_LATEST);
            r.types[0] = TRADE + below(2);
            r.types_count = below(4) == 0;
            expect_as_without(&r);
            if (below(2) == 0)
                expect_as_without(&all_latest);
        }
    }
}

static void last_events_of_own_types_are_the_models_and_are_remembered(void **state)
{
    static sluice_v1_QueryRequest r,
        plain = { .market = sluice_v1_QueryRequest_Market_LATEST, .types_count = 1 };
    uint64_t packed = 1;

    add_ticks(300);
    for (unsigned round = 0; round < 60; round++) {
        for (unsigned i = below(30); i > 0; i--)
            add((struct known){ OWN + below(2), below(1 + below(SYMBOLS)), 1 + below(2),
                                .time_ns = m.at[m.n - 1 - below(1 + below(300))].time_ns,
                                .has_no_prices = below(5) == 0 });
        if (below(6) == 0)
            keep_since(OWN, below(3) == 0 ? 0 : m.at[below(m.n)].record_ns);
        change_something(round, &packed);
        choose(&r, sluice_v1_QueryRequest_Market_LATEST);
        r.types[r.types_count++] = OWN + below(2);
        expect_latest(&r);
        plain.types[0] = OWN + below(2);
        expect_latest(&plain);
        expect_latest(&all_latest);
    }
    m.expiry.first = 0;
    for (unsigned i = 0; i < 4; i++) {
        plain.types[0] = OWN + i % 2;
        expect_latest(&plain);
        assert_true(m.given_n > 0);
        assert_true(i < 2 || (m.scanned == 0 && m.cold == 0));
    }
}

/* Each segment has a symbol that no later one has, so a search has to read them all. */
static void add_segments(unsigned from, unsigned to, enum sealed_tier tier)
{
    for (unsigned symbol = from; symbol < to; symbol++) {
        for (unsigned i = 0; i < 100; i++)
            add((struct known){ i < 50 ? TRADE : QUOTE, i % 2 ? symbol : SYMBOLS, 1,
                                .time_ns = START + m.n * STEP_NS,
                                .trade_id = i < 50 ? (unsigned)m.n + 1 : 0 });
        pack_all(tier);
    }
    add((struct known){ QUOTE, SYMBOLS, 1, .time_ns = START + m.n * STEP_NS });
}

static void a_search_that_was_cut_short_goes_on(void **state)
{
    static sluice_v1_QueryRequest r = { .market = sluice_v1_QueryRequest_Market_LATEST,
                                        .scan_max = 250 };
    unsigned turns = 0;

    add_segments(1, 21, SEALED_PACKED);
    do
        ask(&r);
    while (m.is_cut_short && ++turns < 30);
    assert_in_range(turns, 3, 20);
    expect_latest(&r);
}

static void a_longer_retention_shows_last_events_again(void **state)
{
    add_segments(1, 4, SEALED_PLAIN);
    keep_since(QUOTE, m.at[250].record_ns);
    expect_latest(&all_latest);
    keep_since(QUOTE, 0);
    expect_latest(&all_latest);
}

static void after_a_start_old_segments_are_not_read(void **state)
{
    static sluice_v1_QueryRequest r = { .market = sluice_v1_QueryRequest_Market_LATEST };

    add_segments(1, 21, SEALED_COLD);
    assert_int_equal(save(true), 0);
    restart();
    assert_true(expect_as_without(&all_latest) > 1000);
    assert_in_range(m.scanned, 1, 10);
    restart();
    r.to_ns = m.at[1870].time_ns;
    assert_true(expect_as_without(&r) > 500);
    assert_in_range(m.scanned, 1, 200);
}

/* Late trades and quotes, whose cancels and other sides come in later segments. */
static void add_stragglers(unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        struct known k = { TRADE + below(2), 1 + below(3), 1 + (below(8) == 0),
                           .time_ns = START + m.n / 2 + 8 - below(8), .sides = below(3) };

        *(below(3) == 0 ? &k.trade_id : below(2) ? &k.cancels : &k.corrects) = 1 + below(4);
        add(k);
        event_log_flush(&m.log);
    }
}

static void what_is_settled_follows_late_events_and_retention(void **state)
{
    for (unsigned round = 0; round < 400; round++) {
        add_stragglers(1 + below(3));
        if (below(4) == 0)
            keep_since(TRADE + below(2), m.at[m.n - 1 - below(m.n < 30 ? m.n : 30)].record_ns);
        if (below(8) == 0)
            m.expiry.first = m.at[m.n - 1 - below(m.n < 40 ? m.n : 40)].index;
        if (below(30) == 0) {
            pack_all(SEALED_PLAIN);
            add_stragglers(1);
            assert_int_equal(save(below(2)), 0);
            restart();
        }
        expect_as_without(&all_latest);
    }
}

static void cancels_and_single_sides_are_saved_with_what_they_need(void **state)
{
    static const sluice_v1_QueryRequest named = { .market = sluice_v1_QueryRequest_Market_LATEST,
                                                  .symbols = { "S30", "S33" },
                                                  .symbols_count = 2 };
    static const struct known old[] = {
        { TRADE, 30, .trade_id = 1 }, { TRADE, 30, .trade_id = 2 }, { TRADE, 30, .cancels = 2 },
        { TRADE, 31, .trade_id = 3 }, { TRADE, 31, .cancels = 3 },  { TRADE, 32, .trade_id = 4 },
        { TRADE, 32, .corrects = 4 }, { QUOTE, 32, .sides = BID },  { QUOTE, 33, .sides = ASK },
        { QUOTE, 33, .sides = BID },
    }, later[] = {
        { QUOTE, 30, .sides = BOTH }, { QUOTE, 33, .sides = BID }, { QUOTE, 33, .sides = ASK },
        { QUOTE, 32, .sides = BID }, { TRADE, 30, .cancels = 1 }, { TRADE, 32, .corrects = 4 },
    };

    for (size_t i = 0; i < 10 + 6; i++) {
        struct known k = i < 10 ? old[i] : later[i - 10];

        if (i == 10) {
            add_segments(1, 3, SEALED_COLD);
            assert_int_equal(save(true), 0);
        }
        k.source = 1;
        k.time_ns = START + m.n * STEP_NS;
        add(k);
        event_log_flush(&m.log);
        for (unsigned n = 0; i >= 10 && n < 2; n++) {
            restart();
            ask(n == 0 ? &named : &all_latest);
            assert_true(m.cold == 0 || k.type == TRADE);
            expect_as_without(n == 0 ? &named : &all_latest);
        }
    }
}

static void stop_at_once(void *stop) { *(_Atomic bool *)stop = ++m.cold > 0; }

static void a_side_that_is_too_far_back_is_not_searched_for_ever(void **state)
{
    _Atomic bool stop = false;
    struct query q = { .to_ns = UINT64_MAX,
                       .expiry = &m.expiry,
                       .stop = &stop,
                       .on_cold = stop_at_once,
                       .on_cold_arg = (void *)&stop };

    for (unsigned i = 0; i < 4; i++) {
        add((struct known){ QUOTE, 1, 1, .time_ns = START + m.n * STEP_NS, .sides = BID });
        pack_all(i < 3 ? SEALED_COLD : SEALED_PLAIN);
    }
    add((struct known){ TRADE, 2, 1, .time_ns = START });
    assert_int_equal(save(true) ?: saved_remove(m.h->fd, LATEST_NAME), 0);
    m.saver.last = 0;
    q.last = event_log_index(&m.log) - 1;
    for (unsigned i = 0; i < 3; i++) {
        restart(); /* the frames do not stay in memory */
        stop = false;
        m.cold = 0;
        assert_int_equal(latest_file_save(&m.saver, &q), i == 0 ? -EREMOTEIO : 0);
        assert_int_equal(m.cold > 0, i == 0);
    }
    expect_as_without(&all_latest);
}

static unsigned writes;
static int count_writes(enum file_op op, int fd) { return ++writes > 0 ? 0 : -1; }
static int find_no_room(enum file_op op, int fd) { return op == FILE_WRITE ? -ENOSPC : 0; }

static bool file_has(const char *text)
{
    static char file[1 << 16];
    const ssize_t bytes = file_load(m.h->fd, LATEST_NAME, file, sizeof file);

    assert_true(bytes > 0);
    return memmem(file, (size_t)bytes, text, strlen(text)) != NULL;
}

static void the_file_is_written_only_for_a_reason(void **state)
{
    add_segments(1, 4, SEALED_PLAIN);
    assert_int_equal(save(true), 0);
    file_fault = count_writes;
    assert_int_equal(save(false) | save(true), 0);
    assert_int_equal(writes, 0);

    file_fault = NULL;
    add_segments(4, 6, SEALED_PLAIN);
    event_log_flush(&m.log);
    pack_all(SEALED_PLAIN);
    file_fault = find_no_room;
    assert_int_equal(save(false), -ENOSPC);
    file_fault = NULL;
    assert_int_equal(faccessat(m.h->fd, "saved.tmp", F_OK, 0), -1);
    expect_as_without(&all_latest);
    assert_int_equal(save(false), 0);
    assert_true(file_has("S01") && file_has("S05"));

    m.expiry.first = m.at[100].index;
    assert_int_equal(save(false), 0);
    assert_false(file_has("S01"));
}

static void a_damaged_or_foreign_file_is_not_used(void **state)
{
    static uint8_t file[1 << 16];
    ssize_t bytes;

    add_segments(1, 3, SEALED_PLAIN);
    assert_int_equal(save(true), 0);
    bytes = file_load(m.h->fd, LATEST_NAME, file, sizeof file);
    for (ssize_t at = 0; at < bytes; at += 29) {
        file[at] ^= 1;
        assert_int_equal(file_replace(m.h->fd, "t", LATEST_NAME, file, (size_t)bytes, false), 0);
        file[at] ^= 1;
        restart();
        assert_int_equal(expect_as_without(&all_latest) - m.scanned, 0);
    }
    end(state); /* the same records with other events, as after a failover or a restore */
    assert_int_equal(begin(state), 0);
    add_segments(3, 5, SEALED_PLAIN);
    assert_int_equal(file_replace(m.h->fd, "t", LATEST_NAME, file, (size_t)bytes, false), 0);
    expect_as_without(&all_latest);
    assert_int_equal(save(true), 0);
    assert_false(file_has("S01"));
}

static void with_keys_the_file_is_encrypted(void **state)
{
    struct tiers_access access = *packed_access();
    char error[KEYRING_ERROR_BYTES];

    add_segments(1, 4, SEALED_PLAIN);
    assert_int_equal(save(true), 0);
    assert_int_equal(keyring_open(&access.ring, NULL, "printf 'key %064d' 7", error), 0);
    tiers_set_access(&access);
    assert_int_equal(save(true), 0);
    assert_false(file_has("S01"));
    expect_as_without(&all_latest);
    assert_in_range(m.scanned, 1, 10);
    keyring_close(access.ring);
    access.ring = NULL;
    tiers_set_access(&access);
    restart();
    expect_as_without(&all_latest);
    assert_true(m.scanned > 100);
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

static void a_longer_retention_gives_a_book_its_snapshot_again(void **state)
{
    add(book_event(++m.sequence, true));
    event_log_flush(&m.log);
    add_changes(3000, 0);
    keep_since(BOOK, m.at[1].record_ns);
    assert_true(expect_book(0, 0));
    keep_since(BOOK, 0);
    assert_false(expect_book(0, 0));
}

static void books_are_the_same_with_and_without_the_file(void **state)
{
    static sluice_v1_QueryRequest r = { .market = sluice_v1_QueryRequest_Market_BOOK,
                                        .symbols = { "S01" },
                                        .symbols_count = 1 };

    add(book_event(++m.sequence, true));
    for (unsigned i = 0; i < 3; i++) {
        add_changes(4500, 4000);
        pack_all(SEALED_PLAIN);
        add_changes(5, 0);
        assert_int_equal(save(i == 1), 0);
        restart();
        assert_true(expect_as_without(&r) > 18000 * (i + 1));
        assert_in_range(m.scanned, 1, 6000);
    }
    writes = 0;
    file_fault = count_writes;
    assert_int_equal(save(false) | save(true), 0);
    file_fault = NULL;
    assert_int_equal(writes, 0);
    for (unsigned i = 0; i < 12; i++) {
        if (i == 3)
            add(book_event(4000, false));
        keep_since(BOOK, i % 4 == 2 ? m.at[below(m.n)].record_ns : 0);
        r.to_ns = i % 3 == 0 ? 0 : some_time();
        r.as_of_index = i % 5 == 4 ? m.at[below(m.n)].index : 0;
        restart();
        expect_as_without(&r);
    }
    r.to_ns = r.as_of_index = 0;
    withdraw(m.at[0].index, m.at[m.n / 2].index);
    expect_as_without(&r);
    withdraw(0, 0);
    expect_as_without(&r);
    m.expiry.first = m.at[1000].index;
    assert_int_equal(faccessat(m.h->fd, BOOKS_NAME, F_OK, 0), 0);
    assert_int_equal(save(true), 0);
    assert_int_equal(faccessat(m.h->fd, BOOKS_NAME, F_OK, 0), -1);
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

static void a_books_note_is_of_its_own_time(void **state)
{
    add_changes(3000, 0);
    add_at(1990, 1, false, 2);
    ask(&(sluice_v1_QueryRequest){
        .market = sluice_v1_QueryRequest_Market_BOOK, .symbols = { "S01" }, .symbols_count = 1 });
    assert_string_not_equal(attribute("note"), "");
    expect_book(START + 1900 * STEP_NS, 0);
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
        cmocka_unit_test_setup_teardown(answers_are_the_same_with_and_without_the_file, begin, end),
        cmocka_unit_test_setup_teardown(last_events_of_own_types_are_the_models_and_are_remembered,
                                        begin, end),
        cmocka_unit_test_setup_teardown(a_search_that_was_cut_short_goes_on, begin, end),
        cmocka_unit_test_setup_teardown(a_longer_retention_shows_last_events_again, begin, end),
        cmocka_unit_test_setup_teardown(after_a_start_old_segments_are_not_read, begin, end),
        cmocka_unit_test_setup_teardown(cancels_and_single_sides_are_saved_with_what_they_need,
                                        begin, end),
        cmocka_unit_test_setup_teardown(what_is_settled_follows_late_events_and_retention, begin,
                                        end),
        cmocka_unit_test_setup_teardown(a_side_that_is_too_far_back_is_not_searched_for_ever, begin,
                                        end),
        cmocka_unit_test_setup_teardown(the_file_is_written_only_for_a_reason, begin, end),
        cmocka_unit_test_setup_teardown(a_damaged_or_foreign_file_is_not_used, begin, end),
        cmocka_unit_test_setup_teardown(with_keys_the_file_is_encrypted, begin, end),
        cmocka_unit_test_setup_teardown(a_longer_retention_gives_a_book_its_snapshot_again, begin,
                                        end),
        cmocka_unit_test_setup_teardown(a_books_note_is_of_its_own_time, begin, end),
        cmocka_unit_test_setup_teardown(books_are_the_same_with_and_without_the_file, begin, end),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
