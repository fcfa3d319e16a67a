/*
 * test_risk.c - the risk score: what it makes of calm and of unusual markets, any number that an
 * event can state, and a state that is saved anywhere. tests/e2e/queries/test_risk.py compares
 * all scores of a log with those of another implementation.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/decimal.h"
#include "query/index/risk/risk.h"
#include "tests/lib/event_log.h"
#include "tests/lib/sample.h"
#include "tests/lib/test_block.h"

static const struct risk_weights weights = {
    .memory = 7, .price = 100, .size = 60, .spread = 80, .book = 50
};

static struct risk_sight trade(int64_t cents, uint64_t size)
{
    return (struct risk_sight){ .has_price = true,
                                .has_size = true,
                                .price = decimal_of(cents, 2),
                                .size = decimal_of((int64_t)size, 0) };
}

static struct risk_sight quote(int64_t bid_cents, int64_t ask_cents)
{
    return (struct risk_sight){ .has_price = true,
                                .has_sides = true,
                                .has_spread = bid_cents <= ask_cents,
                                .is_broken = bid_cents > ask_cents,
                                .price = decimal_of(bid_cents + ask_cents, 2) >> 1,
                                .spread = decimal_of(ask_cents - bid_cents, 2) };
}

static unsigned see(struct risk_usual *u, struct risk_sight s)
{
    return risk_score(u, &s, &weights);
}

/* A day's beginning of a symbol at 100.00: the mean of all scores, in thousandths. */
static unsigned calm(struct risk_usual *u, unsigned events)
{
    struct sample_random r = { 1 };
    uint64_t sum = 0;

    for (unsigned i = 0; i < events; i++) {
        int64_t price = 9996 + (int64_t)sample_below(&r, 9);

        sum += see(u, i % 3 ? quote(price - 1, price + 1)
                            : trade(price, 100 * (1 + sample_below(&r, 9))));
    }
    return (unsigned)(sum * 1000 / events);
}

/* --- the formula ------------------------------------------------------------------------------ */

static void a_calm_market_has_low_scores_and_what_is_unusual_high_ones(void **state)
{
    struct risk_usual u = { 0 };
    struct risk_sight one_sided = { .has_sides = true, .is_broken = true };

    assert_in_range(calm(&u, 3000), 0, 200);
    assert_int_equal(see(&u, (struct risk_sight){ 0 }), 0);
    for (unsigned i = 0; i < 3; i++) { /* the first one does not hide the next */
        assert_int_equal(see(&u, trade(20000, 300)), 100);
        assert_in_range(see(&u, trade(10000, 300)), 0, 5);
    }
    assert_in_range(see(&u, trade(10300, 300)), 50, 100);
    assert_in_range(see(&u, trade(10000, 5000000)), 60, 60);
    assert_in_range(see(&u, quote(9000, 11000)), 80, 80);
    assert_in_range(see(&u, quote(10010, 9990)), 48, 50);
    assert_in_range(see(&u, one_sided), 48, 50);
    assert_in_range(see(&u, quote(9999, 10001)), 0, 5);
}

static void the_first_events_of_a_symbol_have_low_scores(void **state)
{
    struct risk_usual u = { 0 };

    assert_int_equal(see(&u, trade(10000, 100)), 0);
    for (unsigned i = 1; i < 40; i++)
        assert_in_range(see(&u, trade(i % 2 ? 1000000 : 1, 100000000 * (i % 2))), 0, 40);
}

static void what_is_always_so_is_not_unusual(void **state)
{
    struct risk_sight one_sided = { .has_sides = true, .is_broken = true };
    struct risk_usual u = { 0 };

    for (unsigned i = 0; i < 1000; i++)
        see(&u, one_sided);
    assert_in_range(see(&u, one_sided), 0, 1);
}

static void a_market_that_has_moved_is_calm_again(void **state)
{
    struct risk_usual u = { 0 };
    unsigned alarms = 0;

    (void)calm(&u, 2000);
    for (unsigned i = 0; i < 1000; i++)
        alarms += see(&u, trade(15000 + i % 3, 300)) >= 20;
    assert_in_range(alarms, 5, 100);
}

static void a_larger_distance_never_has_a_lower_score(void **state)
{
    struct risk_usual u = { 0 };
    unsigned before[4] = { 0 };

    (void)calm(&u, 2000);
    for (int64_t away = 0; away < INT64_MAX / 40000; away += away / 16 + 1) {
        const struct risk_sight seen[] = { trade(10000 + away, 300), trade(10000 - away, 300),
                                           trade(10000, (uint64_t)away),
                                           quote(10000 - away, 10000 + away) };

        for (unsigned i = 0; i < 4; i++) {
            struct risk_usual now = u;
            unsigned score = see(&now, seen[i]);

            assert_in_range(score, before[i], 100);
            before[i] = score;
        }
    }
    assert_int_equal(before[0], 100);
    assert_int_equal(before[1], 100);
    assert_int_equal(before[2], 60);
    assert_int_equal(before[3], 80);
}

static int64_t any_price(struct sample_random *r)
{
    static const int64_t extreme[] = { 0, 1, -1, INT64_MAX, INT64_MIN, INT64_MIN + 1 };
    uint64_t luck = sample_below(r, 8);

    return luck < 6 ? extreme[luck] : (int64_t)(sample_random(r) >> sample_below(r, 64));
}

static __int128 distance(__int128 a, __int128 b) { return a > b ? a - b : b - a; }

static void any_number_of_an_event_is_taken(void **state)
{
    struct sample_random r = { 7 };

    for (unsigned round = 0; round < 200; round++) {
        struct risk_weights w = { .memory = (uint32_t)sample_below(&r, RISK_MEMORY_MAX + 1),
                                  .price = (uint32_t)sample_below(&r, 101),
                                  .size = (uint32_t)sample_below(&r, 101),
                                  .spread = (uint32_t)sample_below(&r, 101),
                                  .book = (uint32_t)sample_below(&r, 101) };
        struct risk_usual u = { 0 };

        for (unsigned i = 0; i < 500; i++) {
            unsigned scale = (unsigned)sample_below(&r, 19);
            __int128 a = decimal_of(any_price(&r), scale), b = decimal_of(any_price(&r), scale);
            struct risk_sight s = { .has_price = sample_below(&r, 4) > 0,
                                    .has_size = sample_below(&r, 2) > 0,
                                    .has_spread = sample_below(&r, 2) > 0,
                                    .has_sides = sample_below(&r, 2) > 0,
                                    .price = (a + b) >> 1,
                                    .spread = distance(a, b) };

            s.size = (__int128)((unsigned __int128)(uint64_t)any_price(&r) * decimal_power(scale));
            s.is_broken = s.has_sides && sample_below(&r, 2) > 0;
            assert_in_range(risk_score(&u, &s, &w), 0, 100);
            assert_true(distance(u.price, 0) >> RISK_VALUE_BITS == 0);
            assert_true((u.deviation | u.size | u.spread) >> RISK_VALUE_BITS == 0);
            assert_in_range(u.broken, 0, RISK_BROKEN_ONE);
        }
    }
}

/* --- the log ---------------------------------------------------------------------------------- */

static struct test_record *any_record(struct sample_random *r, uint64_t index, unsigned symbols)
{
    struct test_record *record = test_record_open(index, 1);
    unsigned events = 1 + (unsigned)sample_below(r, 300);

    for (unsigned i = 0; i < events; i++) {
        struct event_log_event e = { .type = 1 + (unsigned)sample_below(r, 2),
                                     .source = "feed",
                                     .id = "x",
                                     .price = any_price(r),
                                     .price_scale = (unsigned)sample_below(r, 19),
                                     .size = (uint64_t)any_price(r) };
        uint8_t bytes[512];
        char symbol[16];

        snprintf(symbol, sizeof symbol, "S%u", (unsigned)sample_below(r, symbols));
        e.symbol = sample_below(r, 20) > 0 ? symbol : "";
        test_record_add(record, bytes, event_log_encode(bytes, &e), e.type, e.symbol, false);
    }
    test_record_seal(record);
    return record;
}

static void expect_same_state(const struct risk *a, const struct risk *b)
{
    uint8_t *x, *y;
    size_t x_bytes, y_bytes;

    assert_int_equal(risk_save(a, &x, &x_bytes), 0);
    assert_int_equal(risk_save(b, &y, &y_bytes), 0);
    assert_int_equal(x_bytes, y_bytes);
    assert_memory_equal(x, y, x_bytes);
    free(x);
    free(y);
}

/* Saves and loads at random places, beside one that goes on in memory. */
static void expect_the_same_anywhere(uint64_t seed, unsigned records, unsigned symbols)
{
    static const uint8_t digest[SHA256_BYTES] = { 1, 2, 3 };
    struct sample_random r = { seed };
    struct risk *whole, *again;

    assert_int_equal(risk_open(&whole, 1, NULL), 0);
    assert_int_equal(risk_open(&again, 1, NULL), 0);
    for (uint64_t index = 1; index <= records; index++) {
        struct test_record *record = any_record(&r, index, symbols);
        uint8_t a[BLOCK_EVENTS_MAX], b[BLOCK_EVENTS_MAX], *saved;
        size_t bytes;

        assert_int_equal(risk_take(whole, &record->record, record->payload, a), 0);
        assert_int_equal(risk_take(again, &record->record, record->payload, b), 0);
        assert_memory_equal(a, b, record->events);
        free(record);
        if (sample_below(&r, 9) > 0)
            continue;
        assert_int_equal(risk_save(again, &saved, &bytes), 0);
        risk_close(again);
        assert_int_equal(risk_load(&again, index + 1, digest, saved, bytes), 0);
        free(saved);
        assert_true(risk_is_at(again, index + 1, digest));
        assert_false(risk_is_at(again, index + 1, (const uint8_t[SHA256_BYTES]){ 9 }));
    }
    expect_same_state(whole, again);
    risk_close(whole);
    risk_close(again);
}

static void a_saved_state_goes_on_as_one_that_was_never_saved(void **state)
{
    for (uint64_t seed = 1; seed < 10; seed++)
        expect_the_same_anywhere(seed, 40, 30);
}

static void saved_changes_lead_to_the_same_state(void **state)
{
    static const uint8_t digest[SHA256_BYTES] = { 1 };
    struct sample_random r = { 11 };
    struct risk *whole, *copy;

    assert_int_equal(risk_open(&whole, 1, NULL), 0);
    assert_int_equal(risk_open(&copy, 1, NULL), 0);
    for (uint64_t index = 1; index <= 100; index++) {
        struct test_record *record = any_record(&r, index, 3000);
        uint8_t scores[BLOCK_EVENTS_MAX], *changes;
        size_t bytes;

        risk_mark(whole);
        assert_int_equal(risk_take(whole, &record->record, record->payload, scores), 0);
        assert_int_equal(risk_save_changes(whole, &changes, &bytes), 0);
        assert_true(bytes <= 64 + 160 * record->events);
        assert_int_equal(risk_load_changes(copy, index + 1, digest, changes, bytes), 0);
        expect_same_state(whole, copy);
        free(changes);
        free(record);
    }
    risk_close(whole);
    risk_close(copy);
}

/* One trade for each of the symbols [from, to). Each must get that score. */
static void rotate(struct risk *risk, unsigned from, unsigned to, int64_t price, unsigned score)
{
    while (from < to) {
        struct test_record *record = test_record_open(risk_next(risk), 1);
        uint8_t scores[BLOCK_EVENTS_MAX], bytes[512];
        char symbol[16];

        for (; record->events < 1000 && from < to; from++) {
            struct event_log_event e = {
                .type = 1, .source = "f", .id = "x", .symbol = symbol, .price = price, .size = 1
            };

            snprintf(symbol, sizeof symbol, "O%u", from);
            test_record_add(record, bytes, event_log_encode(bytes, &e), e.type, symbol, false);
        }
        test_record_seal(record);
        assert_int_equal(risk_take(risk, &record->record, record->payload, scores), 0);
        for (uint32_t i = 0; i < record->events; i++)
            assert_int_equal(scores[i], score);
        free(record);
    }
}

static void a_million_symbols_are_kept_and_a_forgotten_one_has_no_score(void **state)
{
    static const uint8_t digest[SHA256_BYTES] = { 1 };
    const unsigned oldest = RISK_SYMBOLS_MAX - 1000000;
    struct risk *risk;
    uint8_t *saved;
    size_t bytes;

    assert_int_equal(risk_open(&risk, 1, NULL), 0);
    rotate(risk, 0, RISK_SYMBOLS_MAX, 100, RISK_UNKNOWN);
    rotate(risk, 0, RISK_SYMBOLS_MAX, 100, RISK_UNKNOWN);
    rotate(risk, 0, 10, 100, 0); /* the first ones are the most recent now */
    assert_int_equal(risk_save(risk, &saved, &bytes), 0);
    risk_close(risk);
    assert_int_equal(risk_load(&risk, 5000, digest, saved, bytes), 0);
    free(saved);
    risk_mark(risk);
    rotate(risk, RISK_SYMBOLS_MAX, RISK_SYMBOLS_MAX + 1, 100, RISK_UNKNOWN);
    assert_int_equal(risk_marked(risk), 0); /* changes cannot tell what was forgotten */
    rotate(risk, 0, 10, 100, 0);
    rotate(risk, oldest + 10, RISK_SYMBOLS_MAX, 900, 1);
    rotate(risk, oldest, oldest + 10, 900, RISK_UNKNOWN);
    risk_close(risk);
}

/* Trades of a few symbols, some of them at an unusual price. */
static struct test_record *calm_record(struct sample_random *r, uint64_t index)
{
    struct test_record *record = test_record_open(index, 1);

    for (unsigned i = 0; i < 200; i++) {
        char symbol[] = { (char)('A' + sample_below(r, 4)), '\0' };
        struct event_log_event e = { .type = 1,
                                     .source = "feed",
                                     .id = "x",
                                     .symbol = symbol,
                                     .price = 100000 + (int64_t)sample_below(r, 100),
                                     .price_scale = 3,
                                     .size = 100 + sample_below(r, 50) };
        uint8_t bytes[512];

        if (sample_below(r, 50) == 0)
            e.price += (int64_t)sample_below(r, 5000);
        test_record_add(record, bytes, event_log_encode(bytes, &e), e.type, e.symbol, false);
    }
    test_record_seal(record);
    return record;
}

/* It answers only when it knows the usual values, and then like one that has seen everything. */
static void without_the_beginning_the_scores_are_known_after_a_while(void **state)
{
    struct sample_random r = { 3 };
    unsigned unknown = 0, high = 0;
    struct risk *whole, *late;

    assert_int_equal(risk_open(&whole, 1, NULL), 0);
    assert_int_equal(risk_open(&late, 50, NULL), 0);
    for (uint64_t index = 1; index < 100; index++) {
        struct test_record *record = calm_record(&r, index);
        uint8_t a[BLOCK_EVENTS_MAX], b[BLOCK_EVENTS_MAX];

        assert_int_equal(risk_take(whole, &record->record, record->payload, a), 0);
        if (index >= 50)
            assert_int_equal(risk_take(late, &record->record, record->payload, b), 0);
        for (uint32_t i = 0; i < record->events && index >= 50; i++) {
            unknown += b[i] == RISK_UNKNOWN;
            if (b[i] == RISK_UNKNOWN)
                continue;
            high += a[i] >= 50;
            assert_in_range(b[i], a[i] > 20 ? a[i] - 20 : 0, a[i] + 20);
            assert_true(index < 85 || a[i] == b[i]);
        }
        free(record);
    }
    assert_int_equal(unknown, 4 * 128);
    assert_true(high > 50);
    risk_close(whole);
    risk_close(late);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_calm_market_has_low_scores_and_what_is_unusual_high_ones),
        cmocka_unit_test(the_first_events_of_a_symbol_have_low_scores),
        cmocka_unit_test(what_is_always_so_is_not_unusual),
        cmocka_unit_test(a_market_that_has_moved_is_calm_again),
        cmocka_unit_test(a_larger_distance_never_has_a_lower_score),
        cmocka_unit_test(any_number_of_an_event_is_taken),
        cmocka_unit_test(a_saved_state_goes_on_as_one_that_was_never_saved),
        cmocka_unit_test(saved_changes_lead_to_the_same_state),
        cmocka_unit_test(a_million_symbols_are_kept_and_a_forgotten_one_has_no_score),
        cmocka_unit_test(without_the_beginning_the_scores_are_known_after_a_while),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
