/*
 * test_exchange_quota.c - feeds stay within an exchange's limits on connections and subscriptions,
 * and know which missing trades expire first. The readers run on a virtual clock.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/collect/virtual_exchange.h"

#define FEEDS_MAX 3u

static struct {
    struct exchange *reader;
    struct yaml_doc keys;
} feeds[FEEDS_MAX];
static unsigned feed_count;

/* Adds symbols until the reader has so many, or refuses one. */
static int grow(struct exchange *x, size_t symbols)
{
    char name[32];
    int e = 0;

    while (e == 0 && x->symbols < symbols) {
        snprintf(name, sizeof name, "S%zu", x->symbols);
        e = exchange_symbol_add(x, name);
    }
    return e;
}

static struct exchange *feed_of(const char *from, const char *channels, size_t symbols)
{
    struct yaml_doc *keys = &feeds[feed_count].keys;
    char text[256], error[YAML_ERROR_BYTES];
    void *reader = NULL;

    snprintf(text, sizeof text,
             "{from: %s, url: 'ws://127.0.0.1:1/', channels: [%s], symbols: [S0]}", from, channels);
    assert_int_equal(yaml_parse(keys, "keys", text, strlen(text), error), 0);
    assert_int_equal(exchange_reader.open(&reader, NULL, "keys", keys->node, error), 0);
    assert_int_equal(grow(reader, symbols), 0);
    feeds[feed_count++].reader = reader;
    return reader;
}

static void run(uint64_t ms)
{
    for (uint64_t turns = ms / TURN_MS; turns > 0; turns--) {
        pass(TURN_MS);
        for (unsigned i = 0; i < feed_count; i++)
            assert_int_equal(exchange_do_work(feeds[i].reader, now_ns(), unix_ms() * NS_PER_MS), 0);
    }
}

static int feeds_close(void **state)
{
    for (; feed_count > 0; feed_count--) {
        struct exchange *x = feeds[feed_count - 1].reader;

        for (size_t i = 0; i < x->groups * CHANNELS; i++) {
            exchange_line_close(&x->group[i / CHANNELS].link[i % CHANNELS].old);
            exchange_line_close(&x->group[i / CHANNELS].link[i % CHANNELS].line);
        }
        exchange_reader.close(x);
        yaml_fini(&feeds[feed_count - 1].keys);
    }
    return rig_close(state);
}

static void feeds_share_a_quota_and_a_reload_counts_separately(void **state)
{
    struct exchange *a = feed_of("hyperliquid", "trades, quotes", 300);
    struct exchange *b = feed_of("hyperliquid", "trades", 400);

    assert_int_equal(grow(b, 401), -EDQUOT);
    run(TURN_MS);
    (void)feed_of("hyperliquid", "trades", 1000);
    exchange_symbol_remove(a, a->symbol[0]);
    exchange_quota_tend(a);
    assert_int_equal(grow(b, 403), -EDQUOT);
    assert_int_equal(b->symbols, 402);
}

static void all_connections_share_the_rate_of_subscriptions(void **state)
{
    const struct exchange *x =
        feed_of("deribit", "trades, quotes, books, funding, mark_prices", 2000);
    uint64_t sent = 0;

    while (sent < 5 * 2000 / x->keys.topics_max) {
        run(TURN_MS);
        sent = 0;
        for (size_t i = 0; i < x->groups * CHANNELS; i++) {
            const struct exchange_line *l = x->group[i / CHANNELS].link[i % CHANNELS].line;

            sent += l != NULL ? l->subscriptions : 0;
        }
        assert_true(sent <= 10 + rig.elapsed_ms / 300);
        assert_true(rig.elapsed_ms < 15000);
    }
}

static void a_renewal_waits_for_quota_and_yields_to_new_symbols(void **state)
{
    struct exchange *a = feed_of("hyperliquid", "trades", 1),
                    *b = feed_of("hyperliquid", "trades", 999);
    const struct exchange_link *k = &a->group->link[CHANNEL_TRADES];

    rig.silence_ms = 0;
    run(1000);
    k->line->renew_ns = 0;
    run(1000);
    assert_null(k->old);
    assert_false(rig.market[SECOND].is_failing);
    a->quota.blocked_ns -= EXCHANGE_RETRY_NS;
    run(TURN_MS);
    assert_true(rig.market[SECOND].is_failing);

    exchange_symbol_remove(b, exchange_symbol_find(b, "S998", 4));
    run(500);
    assert_non_null(k->old);
    assert_false(rig.market[SECOND].is_failing);

    assert_int_equal(grow(b, 999), 0);
    run(TURN_MS);
    assert_null(k->old);
}

static void a_faulty_connection_is_replaced_even_without_quota(void **state)
{
    const struct exchange_link *k =
        &feed_of("hyperliquid", "trades", 1)->group->link[CHANNEL_TRADES];

    (void)feed_of("hyperliquid", "trades", 999);
    run(1000);
    k->line->is_faulty = true;
    run(1000);
    assert_true(k->old == NULL && k->line->is_subscribed && !k->line->is_faulty);
}

static void the_time_left_of_a_gap_follows_the_pace_of_its_symbol(void **state)
{
    const struct exchange *x = feed_of("binance-futures", "trades", 2);
    struct fill_range range;

    run(TURN_MS);
    struct exchange_stream *busy = exchange_stream_of(x->symbol[0], CHANNEL_TRADES);
    const struct exchange_stream *thin = exchange_stream_of(x->symbol[1], CHANNEL_TRADES);

    exchange_fill_note(thin, 5000, 100 * NS_PER_S);
    exchange_fill_note(thin, 5003, 102 * NS_PER_S);
    assert_int_equal(exchange_fill_expiring(thin, &range), UINT64_MAX);

    exchange_fill_note(busy, 5000, 100 * NS_PER_S);
    exchange_fill_note(busy, 5101, 102 * NS_PER_S);
    assert_int_equal(exchange_fill_expiring(busy, &range), 18 * NS_PER_S);
    assert_true(range.first == 5001 && range.last == 5100);

    busy->range.last = 5101;
    exchange_fill_note(busy, 6051, 121 * NS_PER_S);
    assert_int_equal(exchange_fill_expiring(busy, &range), 20 * NS_PER_MS);
    assert_true(range.first == 5052 && range.last == 5100);
    exchange_fill_note(busy, 6100, 122 * NS_PER_S);
    assert_int_equal(exchange_fill_expiring(busy, &range), UINT64_MAX);
}

static void only_futures_with_a_namesake_in_the_spot_market_get_the_suffix(void **state)
{
    struct exchange *x = feed_of("binance-futures", "trades", 1);

    assert_int_equal(exchange_symbol_add(x, "BTCUSD1"), 0);
    assert_int_equal(exchange_symbol_add(x, "BTCUSDT"), 0);
    assert_int_equal(exchange_symbol_add(x, "BTCUSDT_240329"), 0);
    assert_string_equal(x->symbol[0]->name, "BTCUSD1");
    assert_string_equal(x->symbol[0]->suffix, "_PERP");
    assert_string_equal(x->symbol[1]->suffix, "_PERP");
    assert_string_equal(x->symbol[2]->suffix, "");
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, rig_open, feeds_close)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(feeds_share_a_quota_and_a_reload_counts_separately),
        CASE(all_connections_share_the_rate_of_subscriptions),
        CASE(a_renewal_waits_for_quota_and_yields_to_new_symbols),
        CASE(a_faulty_connection_is_replaced_even_without_quota),
        CASE(the_time_left_of_a_gap_follows_the_pace_of_its_symbol),
        CASE(only_futures_with_a_namesake_in_the_spot_market_get_the_suffix),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
