/*
 * test_market_many.c - last events and trades with quotes of many symbols: the answers, and how
 * much is read for them.
 */
#include "tests/unit/query/market_rig.h"

#include "base/job/pool.h"

static struct known *add_next(struct known k)
{
    k.time_ns = START + m.n * STEP_NS;
    k.source = k.source ?: 1;
    add(k);
    return &m.at[m.n - 1];
}

static void cancels_and_single_sides_of_all_symbols_are_settled_together(void **state)
{
    enum { MANY = 2000 };
    const struct known *trade[MANY + 1], *asked[MANY + 1] = { 0 };

    for (unsigned round = 0; round < 5; round++)
        for (unsigned s = 1; s <= MANY; s++) {
            trade[s] = add_next((struct known){ TRADE, s, .trade_id = 1 + round });
            asked[s] = round > 0 ? asked[s] : &m.at[m.n];
            add_next((struct known){ QUOTE, s, .sides = round == 0 ? ASK : BID });
        }
    for (unsigned s = 1; s <= MANY; s++) {
        const struct known *amendment = add_next(
            (struct known){ TRADE, s, .cancels = s % 2 ? 5 : 0, .corrects = s % 2 ? 0 : 5 });

        trade[s] = s % 2 ? trade[s] - 2 * MANY : amendment;
    }
    pack_all(SEALED_PLAIN);
    ask(&all_latest);
    assert_int_equal(m.given_n, 2 * MANY);
    for (const struct given *g = m.given; g < m.given + m.given_n; g += 2) {
        assert_ptr_equal(g[0].event, trade[g->event->symbol]);
        assert_ptr_equal(g[1].ask, asked[g->event->symbol]);
    }
    assert_in_range(m.progress.indexes, 1, 50);
}

/* --- trades with quotes ----------------------------------------------------------------------- */

#define JOINED_SYMBOLS 400u

/* Source 3 has only trades, and source 2 stops quoting. Each third symbol has two currencies, each
 * fourth quotes with one side, and each eleventh no quotes. With `files`, the same time is sent so
 * often, and the first file has only trades. */
static void add_mixed(unsigned n, unsigned files)
{
    for (unsigned i = 0; i < n; i++) {
        const unsigned symbol = 1 + below(1 + below(1 + below(JOINED_SYMBOLS)));
        const uint64_t step = i % (n / files) * files / 16;
        const bool is_trade = symbol % 11 == 0 || (files > 1 ? i < n / files : below(2) == 0);

        add((struct known){ is_trade ? TRADE : QUOTE, symbol,
                            1 + below(is_trade                           ? 3
                                      : step < n / 64 || symbol % 2 == 0 ? 2
                                                                         : 1),
                            .time_ns =
                                START + (step - (below(20) == 0 ? below(step + 1) : 0)) * STEP_NS,
                            .sequence = below(3), .trade_id = is_trade ? (unsigned)m.n + 1 : 0,
                            .has_no_prices = !is_trade && below(100) == 0,
                            .sides = symbol % 4 == 0 ? below(3) : BOTH,
                            .currency = symbol % 3 == 0 ? below(3) : 0 });
        if (i % 7000 == 6999)
            pack_all(i % 14000 == 6999 ? SEALED_PACKED : SEALED_PLAIN);
    }
}

/* The quotes that a trade may get, in the order of the log. */
static struct {
    const struct known *at[EVENTS_MAX];
    size_t n;
} offered;

static bool fits(const struct known *k, unsigned source, unsigned currency)
{
    return (source == 0 || k->source == source) &&
           (currency == 0 || k->currency == 0 || k->currency == currency);
}

/* source 0: any. unlike: leaves out the quotes with its sides. */
static const struct known *last_offered(unsigned source, unsigned currency,
                                        const struct known *unlike)
{
    const struct known *last = NULL;

    for (const struct known **k = offered.at; k < offered.at + offered.n; k++)
        if (fits(*k, source, currency) && (unlike == NULL || (*k)->sides != unlike->sides) &&
            (source != 0 ? is_later(*k, last) : last == NULL || (*k)->time_ns >= last->time_ns))
            last = *k;
    return source == 0 && last != NULL ? last_offered(last->source, currency, NULL) : last;
}

static void expect_quote(const struct given *g, uint64_t age_ns)
{
    const struct known *trade = g->event, *other = NULL;
    const unsigned source = last_offered(trade->source, 0, NULL) != NULL ? trade->source : 0;
    const struct known *quote = last_offered(source, 0, NULL);
    const unsigned currency =
        quote != NULL && !fits(quote, 0, trade->currency) ? trade->currency : 0;

    quote = last_offered(source, currency, NULL);
    quote = quote != NULL && trade->time_ns - quote->time_ns <= age_ns ? quote : NULL;
    if (quote != NULL && quote->sides != BOTH)
        other = last_offered(quote->source, currency, quote);
    if (other != NULL && (other->sides == BOTH || other->currency != quote->currency ||
                          trade->time_ns - other->time_ns > age_ns))
        other = NULL;
    assert_int_equal(g->quote_ns, quote != NULL ? quote->time_ns : 0);
    assert_ptr_equal(g->bid, quote != NULL && quote->sides == ASK ? other : quote);
    assert_ptr_equal(g->ask, quote != NULL && quote->sides == BID ? other : quote);
}

/* Of the symbol's quotes from `k` on, the one of the trade's record, or NULL. */
static const struct known *own_quote(const struct known *trade, const struct known *k,
                                     const struct known *const *next,
                                     const sluice_v1_QueryRequest *r)
{
    const struct known *own = NULL;

    if (!trade->is_vendors || trade->trade_id != 0 ||
        r->quote_ties > sluice_v1_QueryRequest_QuoteTies_OWN_TIES)
        return NULL;
    for (; k != NULL; k = next[k - m.at])
        if (k->is_vendors && k->time_ns == trade->time_ns && k->source == trade->source &&
            k->sequence == trade->sequence && (own == NULL || k < trade))
            own = k;
    return own != NULL && fits(own, 0, trade->currency) ? own : NULL;
}

/* Checks the order of the given trades, and the quotes of one in `every`. */
static void expect_given_quotes(const sluice_v1_QueryRequest *r, unsigned every)
{
    static const struct known *first[JOINED_SYMBOLS + 1], *next[EVENTS_MAX];

    memset(first, 0, sizeof first);
    for (const struct known *k = m.at + m.n; k-- > m.at;) {
        if (k->type == QUOTE && !k->has_no_prices && is_chosen(k, r, 0)) {
            next[k - m.at] = first[k->symbol];
            first[k->symbol] = k;
        }
    }
    for (size_t i = 0; i < m.given_n; i++) {
        const struct known *trade = m.given[i].event, *before = m.given[i - (i > 0)].event;

        assert_true(i == 0 || r->newest_first == (trade->time_ns != before->time_ns
                                                      ? trade->time_ns < before->time_ns
                                                      : trade < before));
        if (trade->symbol < 20 && below(every) != 0)
            continue;
        const struct known *own = own_quote(trade, first[trade->symbol], next, r);

        offered.n = 0;
        if (own != NULL)
            offered.at[offered.n++] = own;
        for (const struct known *k = first[trade->symbol]; own == NULL && k != NULL;
             k = next[k - m.at])
            if (k->time_ns < end_of_quotes(trade, r))
                offered.at[offered.n++] = k;
        expect_quote(&m.given[i], (r->quote_age_ms_max ?: UINT32_MAX) * NS_PER_MS);
    }
}

static void expect_joins(unsigned questions, bool as_sent)
{
    static sluice_v1_QueryRequest r;

    for (unsigned i = 0; i < questions; i++) {
        size_t trades = 0;

        choose(&r, sluice_v1_QueryRequest_Market_WITH_QUOTE);
        r.symbols_count = i % 4 == 3 ? r.symbols_count : 0;
        r.newest_first = below(3) == 0;
        r.limit = below(4) == 0 ? 1 + below(below(2) ? 20 : 9000) : 0;
        r.quote_age_ms_max = below(3) == 0 ? 1 + below(5000) : 0;
        r.as_sent = as_sent;
        r.quote_ties = below(2) * below(4);
        m.takes_vectors = i % 2 == 0;
        for (const struct known *k = m.at; k < m.at + m.n; k++)
            trades += k->type == TRADE && is_chosen(k, &r, r.from_ns);
        ask(&r);
        assert_int_equal(m.given_n, r.limit > 0 && r.limit < trades ? r.limit : trades);
        expect_given_quotes(&r, 20);
    }
}

static void quotes_of_several_sources_currencies_and_sides_are_the_models(void **state)
{
    add_mixed(39000, 1);
    pool_start(2);
    expect_joins(32, false);
    pool_stop();
}

static void files_of_one_time_are_joined_in_any_order_of_loading(void **state)
{
    add_mixed(39000, 3);
    expect_joins(24, false);
}

/* Thousands of trades share a time, so batches and stripes end within it. The first time has no
 * records, and in the last third the times come again. */
static void a_trade_keeps_the_quote_of_its_record_and_no_other_of_its_time(void **state)
{
    for (unsigned i = 0; i < 39000; i++) {
        const unsigned step = i < 9000 ? 0 : i < 21000 ? 1 : 2 + i % 9000 / 40;
        const unsigned symbol = below(2) ? 1 + below(3) : 1 + below(JOINED_SYMBOLS);
        const bool is_trade = below(2) == 0;

        add((struct known){ is_trade ? TRADE : QUOTE, symbol, 1 + below(2),
                            .time_ns = START + step * (symbol % 2 ? 1 : STEP_NS),
                            .sequence = below(3), .trade_id = is_trade && below(8) == 0 ? i + 1 : 0,
                            .is_vendors = step > 0 && below(8) > 0,
                            .sides = symbol % 4 == 0 ? below(3) : BOTH,
                            .currency = symbol % 3 == 0 ? below(3) : 0 });
        if (i % 7000 == 6999)
            pack_all(i % 14000 == 6999 ? SEALED_PACKED : SEALED_PLAIN);
    }
    pool_start(2);
    expect_joins(32, true); /* numbers as venues do not show that the sources' trades differ */
    pool_stop();
}

static void expire_more_trades(void)
{
    keep_since(TRADE, m.at[m.given_n > 0 ? m.n / 2 : 0].record_ns);
}

static void trades_that_expire_during_an_answer_leave_the_others_their_quotes(void **state)
{
    static const sluice_v1_QueryRequest r = { .market = sluice_v1_QueryRequest_Market_WITH_QUOTE };

    /* The first batch has the trades of many stripes, which the first slice does not reach. */
    for (unsigned i = 0; i < 12000; i++) {
        add_next((struct known){ TRADE + below(2), 1 + below(30), .trade_id = i + 1 });
        if (i % 500 == 499)
            pack_all(SEALED_PLAIN);
    }
    m.between_slices = expire_more_trades;
    for (unsigned i = 0; i < 2; i++) {
        size_t kept = 0, given = 0, sent = 0;

        keep_since(TRADE, 0);
        m.takes_vectors = i == 1;
        ask(&r);
        expect_given_quotes(&r, 5);
        const uint64_t since_ns = m.at[m.n / 2].time_ns;

        for (const struct known *k = m.at; k < m.at + m.n; k++) {
            sent += k->type == TRADE;
            kept += k->type == TRADE && is_chosen(k, &r, since_ns);
        }
        for (size_t k = 0; k < m.given_n; k++)
            given += is_chosen(m.given[k].event, &r, since_ns);
        assert_int_equal(given, kept);
        assert_true(m.given_n < sent);
    }
}

static void a_small_join_reads_no_old_quotes(void **state)
{
    static const sluice_v1_QueryRequest r = { .market = sluice_v1_QueryRequest_Market_WITH_QUOTE,
                                              .newest_first = true,
                                              .limit = 10 };

    /* The trades have their own source, and one of their symbols has no quotes. */
    for (unsigned i = 0; i < 20000; i++) {
        add_next(i % 2 ? (struct known){ TRADE, 1 + i % 3, 2, .trade_id = i }
                       : (struct known){ QUOTE, 1 + i / 2 % 2, .source = 1 });
        if (i % 1000 == 999)
            pack_all(SEALED_PLAIN);
    }
    ask(&r);
    assert_int_equal(m.given_n, 10);
    expect_given_quotes(&r, 1);
    assert_in_range(m.scanned, 10, 2000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(
            cancels_and_single_sides_of_all_symbols_are_settled_together, begin, end),
        cmocka_unit_test_setup_teardown(
            quotes_of_several_sources_currencies_and_sides_are_the_models, begin, end),
        cmocka_unit_test_setup_teardown(files_of_one_time_are_joined_in_any_order_of_loading, begin,
                                        end),
        cmocka_unit_test_setup_teardown(
            a_trade_keeps_the_quote_of_its_record_and_no_other_of_its_time, begin, end),
        cmocka_unit_test_setup_teardown(
            trades_that_expire_during_an_answer_leave_the_others_their_quotes, begin, end),
        cmocka_unit_test_setup_teardown(a_small_join_reads_no_old_quotes, begin, end),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
