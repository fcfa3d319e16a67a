/*
 * test_market_many.c - last events and trades with quotes of many symbols: the answers, and how
 * much is read for them.
 */
#include "tests/unit/query/market_rig.h"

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
    const struct known *trade[MANY + 1], *asked[MANY + 1];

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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(
            cancels_and_single_sides_of_all_symbols_are_settled_together, begin, end),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
