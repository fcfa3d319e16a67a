/*
 * test_trade_sieve.c - what becomes of trades that were set aside, by the result of their search.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <pb_encode.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>

#include "trades/trade_sieve.h"

#define FENCE (FENCE_LEASED + 5)

static struct trade_sieve sieve;
static _Atomic bool stop;
static struct sifting file;
static struct block block;
static enum { FINDS, LEASE_FAILS, SEARCH_FAILS, IS_AWAY, FINDS_ALIKE } plan;

void __wrap_trade_search_lease(struct trade_search *s, const struct trade_lease *lease);
void __wrap_trade_search_lease(struct trade_search *s, const struct trade_lease *lease)
{
    s->query.result = plan == LEASE_FAILS ? -EIO : 0;
    s->known = (struct trades_known){ .index = 1, .fence = FENCE };
}

/* The log has the first trade of each question, or one row that is alike to it. */
void __wrap_trade_search_run(struct trade_search *s);
void __wrap_trade_search_run(struct trade_search *s)
{
    s->query.result = plan == SEARCH_FAILS ? -EIO : 0;
    s->known = (struct trades_known){ .next_ms = plan != IS_AWAY };
    if (plan == FINDS_ALIKE)
        s->known.verdict[0].alike = 1;
    else
        s->known.verdict[0].likeness = TRADE_SAME;
}

static void trade_add(const char *source, const char *trade_id, uint64_t ns, pb_size_t id_bytes,
                      const char *id_suffix)
{
    sluice_v1_Event e = { .type = sluice_v1_EventType_TRADE,
                          .symbol = "A",
                          .timestamp_ns = ns,
                          .id.size = id_bytes,
                          .which_detail = sluice_v1_Event_trade_tag };
    pb_ostream_t out = pb_ostream_from_buffer(block_payload(&block) + block.bytes, 256);

    strcpy(e.source, source);
    strcpy(e.detail.trade.trade_id, trade_id);
    memset(e.id.bytes, 'a' + (int)block.events, e.id.size);
    memcpy(e.id.bytes + e.id.size, id_suffix, strlen(id_suffix));
    e.id.size += (pb_size_t)strlen(id_suffix);
    assert_true(pb_encode(&out, sluice_v1_Event_fields, &e));
    block.verdict[block.events] = VERDICT_COMMITTED;
    block.desc[block.events++] = (struct block_desc){ .type = sluice_v1_EventType_TRADE,
                                                      .offset = block.bytes,
                                                      .bytes = (uint16_t)out.bytes_written };
    block.bytes += (uint32_t)out.bytes_written;
}

/* Sifts two trades of an exchange, and one of a stranger. */
static void sift(enum verdict first, enum verdict second)
{
    block_reset(&block);
    for (uint32_t i = 0; i < 3; i++)
        trade_add("binance", "7", (i + 1) * NS_PER_S, i < 2 ? 24 : 1, "");
    sieve.sieve.sift(&sieve.sieve, &file, &block);
    assert_memory_equal(block.verdict, ((uint8_t[]){ first, second, VERDICT_COMMITTED }), 3);
}

static void after_a_failed_search_all_trades_of_the_file_stay_set_aside(void **state)
{
    assert_int_equal(block_init(&block, 0), 0);
    trade_sieve_init(&sieve, &(struct trade_node){ .stop = &stop });
    for (unsigned failure = LEASE_FAILS; failure <= IS_AWAY; failure++) {
        file = (struct sifting){ 0 };
        plan = FINDS;
        sift(VERDICT_DUPLICATE, VERDICT_COMMITTED);
        assert_int_equal(block.fence, FENCE);
        trade_holder_spend(&sieve.holder);
        plan = failure;
        sift(VERDICT_CONFLICT, VERDICT_CONFLICT);
        plan = FINDS;
        sift(VERDICT_CONFLICT, VERDICT_CONFLICT);
    }
    block_fini(&block);
}

/* The first two events are one trade, so they share the stored row. None is left for the third. */
static void one_row_stands_for_both_copies_of_a_trade_and_for_no_other(void **state)
{
    const uint8_t expected[] = { VERDICT_DUPLICATE, VERDICT_DUPLICATE, VERDICT_COMMITTED };

    assert_int_equal(block_init(&block, 0), 0);
    block_reset(&block);
    trade_sieve_init(&sieve, &(struct trade_node){ .stop = &stop });
    file = (struct sifting){ 0 };
    plan = FINDS_ALIKE;
    trade_add("bybit", "2290000000000000001", NS_PER_S, 24, "");
    trade_add("bybit-spot", "2290000000000000001", NS_PER_S, 24, "");
    trade_add("bybit", "2290000000000000002", NS_PER_S, 24, "");
    sieve.sieve.sift(&sieve.sieve, &file, &block);
    assert_memory_equal(block.verdict, expected, sizeof expected);
    tdestroy(file.taken, free);
    block_fini(&block);
}

static void a_trade_is_searched_in_any_generation_but_not_with_another_suffix(void **state)
{
    const struct {
        const char *suffix;
        enum verdict verdict;
    } cases[] = { { "~2", VERDICT_DUPLICATE },
                  { "~123", VERDICT_DUPLICATE },
                  { "~", VERDICT_COMMITTED },
                  { "-2", VERDICT_COMMITTED },
                  { "~x", VERDICT_COMMITTED } };

    assert_int_equal(block_init(&block, 0), 0);
    trade_sieve_init(&sieve, &(struct trade_node){ .stop = &stop });
    plan = FINDS;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        block_reset(&block);
        file = (struct sifting){ 0 };
        trade_add("binance", "7", NS_PER_S, 24, cases[i].suffix);
        sieve.sieve.sift(&sieve.sieve, &file, &block);
        assert_int_equal(block.verdict[0], cases[i].verdict);
    }
    block_fini(&block);
}

static void a_joined_block_has_one_search_for_each_source_and_its_latest_horizon(void **state)
{
    const uint8_t expected[] = { VERDICT_DUPLICATE, VERDICT_DUPLICATE, VERDICT_COMMITTED,
                                 VERDICT_COMMITTED };
    const uint64_t now_s = clock_unix_ns() / NS_PER_S;

    assert_int_equal(block_init(&block, 0), 0);
    trade_sieve_init(&sieve, &(struct trade_node){ .stop = &stop });
    file = (struct sifting){ 0 };
    plan = FINDS;
    for (uint32_t i = 0; i < 4; i++)
        trade_add(i % 2 == 0 ? "binance" : "okx", "7", (i + 1) * NS_PER_S, 24, "");
    block.receive_time_ns = (now_s - 4) * NS_PER_S;
    block.desc[2].receive_delta_ns = 4 * NS_PER_S;
    sieve.sieve.sift(&sieve.sieve, &file, &block);
    assert_memory_equal(block.verdict, expected, sizeof expected);
    assert_true(sieve.holder.lease.until_s >= now_s + KNOWN_FRESH_MS / 1000);
    block_fini(&block);
}

static bool may_share_a_block(const char *with_short_id, const char *with_long_id)
{
    struct sieve_mix mix = { 0 };
    struct block_view v;

    block_reset(&block);
    trade_add(with_short_id, "7", NS_PER_S, 24, "");
    trade_add(with_long_id, "2290000000000000001", NS_PER_S, 24, "");
    block_seal(&block, 1, 1);
    assert_int_equal(block_view(&v, block_payload(&block), block.write.record.payload_bytes), 0);
    sieve.sieve.mix(&mix, &v);
    return (mix.rows & mix.longs) == 0;
}

static void only_trades_that_may_be_alike_are_kept_apart(void **state)
{
    assert_int_equal(block_init(&block, 0), 0);
    trade_sieve_init(&sieve, &(struct trade_node){ .stop = &stop });
    assert_false(may_share_a_block("bybit-spot", "bybit"));
    assert_false(may_share_a_block("mine", "mine"));
    assert_true(may_share_a_block("binance", "bybit"));
    assert_true(may_share_a_block("mine", "bybit"));
    block_fini(&block);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(after_a_failed_search_all_trades_of_the_file_stay_set_aside),
        cmocka_unit_test(one_row_stands_for_both_copies_of_a_trade_and_for_no_other),
        cmocka_unit_test(a_trade_is_searched_in_any_generation_but_not_with_another_suffix),
        cmocka_unit_test(a_joined_block_has_one_search_for_each_source_and_its_latest_horizon),
        cmocka_unit_test(only_trades_that_may_be_alike_are_kept_apart),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
