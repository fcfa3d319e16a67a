/*
 * test_table_amend.c - the writer's work on cancels while the bucket or the query engine fails. The
 * test says which trades the engine finds cancelled; test_table_trades.py has the real engine.
 */
#pragma GCC diagnostic ignored "-Wunused-function" /* of the rig */
#include "tests/unit/table/writer_rig.h"

#include <pb_encode.h>

#include "table/amend.h"

static struct {
    struct {
        uint64_t index, by;
        int32_t day;
    } cancel[8];
    unsigned cancels, questions;
    int32_t failing_day;
} engine;

int __wrap_amendments_of(struct parts *p, const struct query *q, struct query_result *result,
                         struct changes *ret);
int __wrap_amendments_of(struct parts *p, const struct query *q, struct query_result *result,
                         struct changes *ret)
{
    engine.questions++;
    if (data_day(q->from_ns) == engine.failing_day)
        return -EILSEQ;
    *ret = (struct changes){ .at = calloc(engine.cancels + 1, sizeof *ret->at) };
    for (unsigned i = 0; i < engine.cancels; i++) {
        if (engine.cancel[i].day == data_day(q->from_ns) && engine.cancel[i].by <= q->last)
            ret->at[ret->n++] =
                (struct change){ .index = engine.cancel[i].index, .is_cancelled = true };
    }
    return 0;
}

static int begin_with_engine(void **state)
{
    memset(&engine, 0, sizeof engine);
    assert_int_equal(begin(state) ?: parts_open(&t.site.parts, t.dir, false), 0);
    restart(); /* a writer copies its site */
    return 0;
}

static int end_with_engine(void **state)
{
    parts_close(t.site.parts);
    return end(state);
}

/* Adds a record that cancels the first trade of an earlier one, which lies `ago` days back. */
static void cancel(uint64_t index, unsigned ago)
{
    static const sluice_v1_Event e = { .type = sluice_v1_EventType_TRADE,
                                       .source = "feed",
                                       .timestamp_ns = BEGIN_NS + 1,
                                       .which_detail = sluice_v1_Event_trade_tag,
                                       .detail.trade.cancels = "1" };
    uint8_t bytes[128];
    pb_ostream_t out = pb_ostream_from_buffer(bytes, sizeof bytes);

    assert_true(pb_encode(&out, sluice_v1_Event_fields, &e));
    t.chain.time_ns = t.now_ns;
    chain_add_event(&t.chain, bytes, out.bytes_written, t.now_ns);
    chain_flush(&t.chain);
    engine.cancel[engine.cancels].index = index;
    engine.cancel[engine.cancels].by = t.chain.n;
    engine.cancel[engine.cancels++].day = TODAY - (int32_t)ago;
}

static uint64_t rows_of(const char *type)
{
    const struct iceberg_state s = figures()->state;
    uint64_t rows = 0;

    for (size_t i = 0; i < s.files; i++)
        rows += strcmp(s.file[i].type, type) == 0 ? s.file[i].rows : 0;
    return rows;
}

static void a_lone_cancel_and_trades_long_before_it_need_no_query(void **state)
{
    add(TRADE, 5, 8, 1);
    run(32);
    cancel(0, 0);
    run(32);
    add(TRADE, 5, 8, 1);
    add(QUOTE, 5, 0, 1);
    run(32);
    skip_hours(1);
    assert_int_equal(engine.questions, 0);
    assert_table(16);
}

static void a_day_that_cannot_be_read_holds_up_no_other(void **state)
{
    add(TRADE, 5, 2, 1);
    add(TRADE, 5, 1, 1);
    run(32);
    engine.failing_day = TODAY - 2;
    cancel(2, 2);
    cancel(3, 1);
    run(35);
    assert_int_equal(rows_of("trade"), 9);
    assert_has(figures()->problem, "cancels and corrections cannot be applied");

    const uint64_t commits = figures()->commits;

    add(TRADE, 3, 2, 1);
    run(200);
    assert_int_equal(rows_of("trade"), 12);
    assert_in_range(figures()->commits - commits, 1, 2);
    engine.failing_day = 0;
    restart();
    run(5);
    assert_int_equal(rows_of("trade"), 11);
    assert_table(15);
}

static void cancel_and_compact(void)
{
    add(TRADE, 1, 1, 1);
    run(32);
    add(TRADE, 4, 0, 1);
    cancel(2, 1);
    cancel(3, 0);
    run(32);
    add(TRADE, 2, 1, 1);
    run(32);
    skip_hours(1);
    run(32);
}

static void the_pieces_of_a_file_survive_any_failure_of_the_bucket(void **state)
{
    unsigned calls;

    cancel_and_compact();
    calls = t.calls;
    for (unsigned at = 2; at <= 2 * calls + 1; at++) {
        assert_int_equal(end_with_engine(state) ?: begin_with_engine(state), 0);
        t.fail_at = at / 2;
        t.fails_late = at % 2;
        cancel_and_compact();
        t.fail_at = 0;
        assert_int_equal(rows_of("trade"), 5);
        assert_int_equal(rows_of("_amended"), 2);
        assert_table(9);
    }
}

static void a_verification_finds_a_cancel_that_the_table_lacks(void **state)
{
    add(TRADE, 2, 1, 1);
    cancel(0, 1);
    run(35);
    assert_table(3);
    engine.cancel[0].index = 2;
    assert_has(verified()->difference[0], "other cancels and corrections than the log");
}

static void many_ranges_of_days_lose_no_day(void **state)
{
    struct day_ranges r = { 0 };

    for (int32_t i = 0; i < 40; i++) {
        day_ranges_add(&r, i * 37 % 41 * 100 - 7, i * 37 % 41 * 100 + i);
        assert_in_range(r.n, 1, DAY_RANGES_MAX);
        assert_true(i >= (int32_t)DAY_RANGES_MAX || !day_ranges_have(&r, 50));
        for (int32_t before = 0; before <= i; before++)
            assert_true(day_ranges_have(&r, before * 37 % 41 * 100 + before));
    }
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, begin_with_engine, end_with_engine)
    const struct CMUnitTest tests[] = {
        TEST(a_lone_cancel_and_trades_long_before_it_need_no_query),
        TEST(a_day_that_cannot_be_read_holds_up_no_other),
        TEST(the_pieces_of_a_file_survive_any_failure_of_the_bucket),
        TEST(a_verification_finds_a_cancel_that_the_table_lacks),
        cmocka_unit_test(many_ranges_of_days_lose_no_day),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
