/*
 * test_gaps.c - missing batch numbers: against a plain model on random histories, and at the
 * limits.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "cluster/snapshot/checkpoint.h"
#include "config/settings/settings.h"
#include "ingest/spill/waited.h"
#include "store/gaps/list.h"
#include "tests/lib/gaps_check.h"

#define EPOCH 3u

static struct cluster_gaps g;
static struct log_record record;

static int set_up(void **state)
{
    cluster_gaps_clear(&g);
    record = (struct log_record){ .type = LOG_GAPS,
                                  .term = (uint64_t)EPOCH << CLUSTER_EPOCH_SHIFT | 1,
                                  .time_ns = 1000 * NS_PER_S };
    return 0;
}

static void apply(enum gaps_kind kind, const char *producer, struct block_range range)
{
    static struct gaps_entry e;

    e.head = (struct gaps_head){ GAPS_VERSION, kind, EPOCH, "ada" };
    e.range[0] = range;
    e.range[0].received_ns = record.time_ns += 1000;
    strcpy(e.range[0].producer, producer);
    record.payload_bytes = (uint32_t)gaps_entry_bytes(1);
    gaps_apply(&g, NULL, &record, &e);
}

/* The batches have the times from ns on, one after the other; 0: they have no events. */
static void come(const char *producer, uint64_t first, uint64_t last, uint64_t ns)
{
    apply(GAPS_RECEIVED, producer,
          (struct block_range){ first, last, ns, .latest_ns = ns != 0 ? ns + last - first : 0 });
}

static void open_all(void) { apply(GAPS_OPEN, "", (struct block_range){ .last = UINT64_MAX }); }

/* The gaps as "RUN:FIRST-LAST ...". */
static void expect_gaps(const char *wanted)
{
    static sluice_v1_GapsResponse page;
    char text[256] = "";

    open_all();
    gaps_check(&g);
    gaps_list(&g, &(sluice_v1_GapsRequest){ .kind = 0 }, 0, memset(&page, 0, sizeof page));
    for (const sluice_v1_GapEntry *e = page.gaps; e < page.gaps + page.gaps_count; e++)
        snprintf(text + strlen(text), 64, "%s%u:%ju-%ju", e > page.gaps ? " " : "", e->run,
                 (uintmax_t)e->gap.first, (uintmax_t)e->gap.last);
    assert_string_equal(text, wanted);
}

/* --- the model -------------------------------------------------------------------------------- */

enum { PRODUCERS = 3, RUNS = 5, BATCHES = 300, DELAY = 20 };

/* The model knows which run each batch is of, and has a flag for each. */
static struct model_run {
    uint64_t first_number, first_ns;
    bool has[BATCHES];
} model[PRODUCERS][RUNS];

struct delivery {
    uint32_t at;
    uint16_t producer, run, batch, n;
};

static int by_arrival(const void *a, const void *b)
{
    return (int)((const struct delivery *)a)->at - (int)((const struct delivery *)b)->at;
}

/* Two lines lose and delay ranges, and some are sent again much later. A run begins at 1, or far
 * from the one before. Its first batch comes first, so that the restart can be told. */
static size_t make_history(struct delivery *ret)
{
    const unsigned loss = 1 + (unsigned)rand() % 60;
    size_t n = 0;

    for (uint16_t p = 0; p < PRODUCERS; p++) {
        for (uint16_t r = 0; r < RUNS; r++) {
            const uint32_t began = r * (BATCHES + 1u);
            const uint64_t far[] = { 1ull << 60, UINT64_MAX - BATCHES + 1, 1ull << 32 };

            model[p][r] = (struct model_run){ r == 1u + p && rand() % 2 ? far[rand() % 3] : 1,
                                              .first_ns = 1 + began };
            ret[n++] = (struct delivery){ began, p, r, 0, 1 };
            for (uint16_t b = 1, k; b < BATCHES; b += k) {
                k = (uint16_t)(1 + rand() % (BATCHES - b < 4 ? BATCHES - b : 4));
                for (unsigned line = 0; line < 3; line++) {
                    const uint32_t delay = (uint32_t)rand() % (line < 2 ? DELAY : RUNS * BATCHES);

                    if ((unsigned)rand() % 100 >= (line < 2 ? loss : 70))
                        ret[n++] = (struct delivery){ began + b + delay, p, r, b, k };
                }
            }
        }
    }
    qsort(ret, n, sizeof *ret, by_arrival);
    return n;
}

static void expect_model(uint64_t received)
{
    const sluice_v1_ProducerRun *run = g.run;

    gaps_check(&g);
    assert_int_equal(g.counts.received, received);
    for (const struct model_run *m = model[0]; m < model[0] + PRODUCERS * RUNS; m++) {
        bool is_below_highest = false;

        if (!m->has[0])
            continue;
        for (unsigned b = BATCHES; b-- > 0;) {
            const uint64_t number = m->first_number + b;
            const uint32_t at = missing_find(&g, run->id, number);

            is_below_highest |= m->has[b];
            assert_int_equal(missing_has(&g, run->id, number, number),
                             is_below_highest && !m->has[b]);
            if (is_below_highest && !m->has[b])
                assert_in_range(m->first_ns + b, g.gap[at].from_ns + 1, g.gap[at].to_ns - 1);
        }
        run++;
    }
    assert_ptr_equal(run, g.run + g.runs);
}

static void random_histories_give_the_gaps_of_the_model(void **state)
{
    static struct delivery history[PRODUCERS * RUNS * BATCHES * 3];

    for (unsigned seed = 1; seed <= 60; seed++) {
        uint64_t received = 0;
        size_t n;

        srand(seed);
        set_up(NULL);
        n = make_history(history);
        for (const struct delivery *d = history; d < history + n; d++) {
            struct model_run *m = &model[d->producer][d->run];
            const uint64_t first = m->first_number + d->batch;

            come((char[]){ (char)('a' + d->producer), 0 }, first, first + d->n - 1,
                 m->first_ns + d->batch);
            for (unsigned b = d->batch; b < d->batch + d->n; b++) {
                received += !m->has[b];
                m->has[b] = true;
            }
            if (rand() % 300 == 0) {
                open_all();
                expect_model(received);
            }
        }
        expect_model(received);
        assert_int_equal(g.counts.restarts + g.counts.jumps, PRODUCERS * (RUNS - 1));
    }
}

/* --- single cases ----------------------------------------------------------------------------- */

static void a_gap_waits_opens_and_closes_in_parts(void **state)
{
    struct block_range due[GAPS_ENTRY_RANGES];
    sluice_v1_GapsStatus s;

    come("a", 1, 4, 101);
    come("a", 15, 15, 115);
    come("a", 5, 5, 105);
    assert_int_equal(gaps_due(&g, g.gap[0].found_ns - 1, due), 0);
    assert_int_equal(gaps_due(&g, g.gap[0].found_ns, due), 1);
    assert_int_equal(gaps_during(&g, 0, 0), 0);
    apply(GAPS_OPEN, "a", due[0]);
    assert_int_equal(gaps_due(&g, UINT64_MAX, due), 0);
    come("a", 9, 9, 109);
    come("a", 10, 10, 110);
    expect_gaps("1:6-8 1:11-14");
    assert_int_equal(gaps_during(&g, 0, 105), 0);
    assert_int_equal(gaps_during(&g, 0, 106), 1);
    assert_int_equal(gaps_during(&g, 115, 0), 1);
    assert_int_equal(gaps_during(&g, 116, 0), 0);
    apply(GAPS_ACCEPT, "a", (struct block_range){ 12, .last = 12 });
    expect_gaps("1:6-8");
    gaps_status(&g, 0, &s);
    assert_true(s.counts.received == 8 && s.counts.recovered == 2 && s.counts.accepted == 4 &&
                s.missing == 3);
    assert_int_equal(g.closed_n, 2);
    assert_string_equal(g.closed[1].accepted_by, "ada");
}

static void a_restart_does_not_close_the_gaps_before_it(void **state)
{
    come("a", 1, 4, 101);
    come("a", 8, 10, 108);
    come("a", 2, 9, 202);
    come("a", 1, 1, 201);
    expect_gaps("1:5-7");
    come("a", 5, 6, 105);
    come("a", 11, 11, 211);
    expect_gaps("1:7-7 2:10-10");
}

static void a_heartbeat_shows_that_the_last_batch_is_lost(void **state)
{
    come("a", 1, 4, 101);
    come("a", 6, 6, 0);
    come("a", 6, 6, 0);
    expect_gaps("1:5-5");
    assert_true(g.gap[0].from_ns == 104 && g.gap[0].to_ns > 1000 * NS_PER_S && g.runs == 1);
}

static void a_late_heartbeat_belongs_to_the_run_before_the_restart(void **state)
{
    come("a", 1, 100, 1);
    come("a", 101, 102, 0);
    come("a", 1, 10, 201);
    come("a", 101, 101, 0);
    come("a", 102, 103, 0);
    expect_gaps("");
    come("a", 30, 30, 0);
    expect_gaps("2:11-29");
    come("a", 11, 29, 211);
    come("a", 31, 100, 231);
    come("a", 104, 104, 304);
    expect_gaps("2:101-103");
    assert_true(g.runs == 2 && g.run[0].highest == 103);
    come("a", 1, 10, 401);
    record.time_ns += 60 * NS_PER_S;
    come("a", 105, 105, 0);
    expect_gaps("2:101-103 3:11-104");
}

static void a_restart_into_a_gap_does_not_close_it(void **state)
{
    come("a", 1, 2, 101);
    come("a", 10, 12, 110);
    expect_gaps("1:3-9");
    come("a", 3, 3, 110 + 50 * NS_PER_MS); /* timestamps need not be in order */
    expect_gaps("1:4-9");
    for (uint64_t i = 4; i <= 13; i++)
        come("a", i, i, 500 * NS_PER_MS + i);
    expect_gaps("1:4-9");
    assert_true(g.runs == 2 && g.run[1].lowest == 4 && g.counts.recovered == 1);
    come("a", 4, 9, 104);
    come("a", 15, 15, 0);
    expect_gaps("2:14-14");
    come("a", 14, 14, 900 * NS_PER_S); /* the latest event, but sent before the heartbeat */
    expect_gaps("");
}

static void one_stray_number_is_no_gap(void **state)
{
    const uint64_t strays[] = { 3, 1ull << 60 };

    come("a", 1, 100, 1);
    for (uint64_t i = 0; i < 2; i++) {
        come("a", strays[i], strays[i], 200 + 10 * i);
        come("a", 101 + i, 101 + i, 201 + 10 * i);
    }
    expect_gaps("");
    assert_true(g.counts.restarts == 1 && g.counts.jumps == 1);
}

static void a_stray_number_is_forgotten_after_a_heartbeat_or_a_loss_too(void **state)
{
    come("a", 1, 100, 1);
    come("a", 0, 0, 200);
    come("a", 101, 101, 0);
    expect_gaps("");
    come("a", 0, 0, 210);
    come("a", 104, 104, 211);
    expect_gaps("1:102-103");
    come("a", 1, 1, 220);
    come("a", 150, 150, 221);
    expect_gaps("1:102-103 2:2-149");
}

static void numbers_that_run_backwards_or_wrap_are_no_gap(void **state)
{
    for (uint64_t i = 0; i < 1000; i++) {
        come("down", 5000 - i, 5000 - i, 1 + i);
        come("leaps", 5000 - 3 * i, 5000 - 3 * i, 1 + i);
        come("8 bits", i % 256, i % 256, 1 + i);
        come("32 bits", (uint32_t)(i - 500), (uint32_t)(i - 500), 1 + i);
        come("64 bits", i - 500, i - 500, 1);
    }
    expect_gaps("");
    assert_true(g.runs <= 1 + 8 + 4 + 2 + 2 && g.counts.received == 5000);
}

static void numbers_from_before_the_tracking_are_not_missing(void **state)
{
    come("a", 1000, 1000, 1000);
    come("a", 998, 998, 998);
    record.time_ns += 60 * NS_PER_S;
    come("a", 5, 5, 5);
    expect_gaps("1:999-999");
}

static void only_a_feed_is_followed_to_other_transports(void **state)
{
    apply(GAPS_RECEIVED, "a", (struct block_range){ 1, 1, .flags = RANGE_FEED });
    for (uint64_t number = 3; number <= 5; number += 2) {
        apply(GAPS_RECEIVED, "a", (struct block_range){ number, number, .flags = RANGE_IF_FEED });
        apply(GAPS_RECEIVED, "b", (struct block_range){ number, number, .flags = RANGE_IF_FEED });
    }
    expect_gaps("1:2-2 1:4-4");
}

static void an_entry_of_another_epoch_changes_nothing(void **state)
{
    record.term += 2ull << CLUSTER_EPOCH_SHIFT;
    come("a", 1, 1, 1);
    assert_int_equal(g.runs, 0);
}

/* --- after an outage -------------------------------------------------------------------------- */

static struct buffer waited;

static bool shows_restart(void *arg, const struct block_range *r)
{
    return gaps_shows_restart(&g, r);
}
static void reopen(void *arg, const struct block_range *r)
{
    apply(GAPS_RECEIVED, r->producer, *r);
}

/* As come(), for batches that a node has received at their events' time, during an outage. */
static void replay(uint64_t first, uint64_t last, uint64_t ns)
{
    const struct block_range r = { first, last, ns, ns + last - first, ns, .producer = "a" };

    waited_add(&waited, &r, &(struct spill_node){ .shows_restart = shows_restart });
    come("a", first, last, ns);
}

static void expect_gaps_after_replay(const char *wanted)
{
    assert_int_equal(waited_end(&waited, reopen, NULL), 0);
    expect_gaps(wanted);
}

static void two_runs_in_an_outage_do_not_fill_each_others_gaps(void **state)
{
    /* The first live batch is above the old run's numbers, among them, or below them. */
    static const struct {
        uint64_t live;
        const char *gaps;
    } cases[] = { { 81, "1:20-21 1:50-52" }, { 41, "1:20-21 1:50-52" }, { 26, "1:50-52 2:20-21" } };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        set_up(NULL);
        come("a", 1, 30, 101);
        replay(cases[i].live, cases[i].live, 1000 + cases[i].live);
        replay(31, 49, 131);
        replay(1, 19, 1001);
        replay(53, 70, 153); /* a block that has waited for its refusal */
        replay(22, cases[i].live - 1, 1022);
        expect_gaps_after_replay(cases[i].gaps);
    }
}

static void a_restart_at_the_start_of_an_outage_hides_no_gap(void **state)
{
    come("a", 1, 30, 101);
    come("a", 81, 81, 1081);
    replay(2, 9, 1002);
    replay(12, 80, 1012);
    expect_gaps_after_replay("1:10-11");
    come("a", 10, 11, 1010);
    expect_gaps("");
}

static void a_replay_reopens_nothing_without_both_a_restart_and_a_loss(void **state)
{
    come("a", 1, 30, 101);
    come("a", 41, 50, 141); /* through another node */
    replay(31, 40, 131);
    replay(51, 60, 151);
    expect_gaps_after_replay("");
    replay(91, 91, 1091);
    replay(61, 70, 161);
    replay(1, 90, 1001);
    expect_gaps_after_replay("");
}

/* --- limits ----------------------------------------------------------------------------------- */

static void a_million_holes_are_all_covered_and_spare_other_producers(void **state)
{
    const uint64_t holes = 1000000;
    sluice_v1_GapsStatus s;

    for (uint64_t i = 0; i < 10; i++)
        come("a", 2 * i, 2 * i, 1 + i);
    for (uint64_t i = 0; i <= holes; i++)
        come("b", 2 * i, 2 * i, 1 + i);
    open_all();
    gaps_check(&g);
    gaps_status(&g, 0, &s);
    assert_true(s.missing == holes + 9 && s.gaps + s.counts.joined == holes + 9);
    assert_true(g.gap[8].run_id == 1 && g.gap[8].first == 17 && g.gap[8].last == 17);
    for (uint64_t i = 0; i < holes; i += 7)
        assert_true(missing_has(&g, 2, 2 * i + 1, 2 * i + 1));
    for (uint64_t i = 0; i < 2 * holes; i += 1000)
        come("b", i, i + 999, 1);
    gaps_status(&g, 0, &s);
    assert_true(s.missing == 9 && s.counts.recovered == holes);
}

static void a_flood_of_names_displaces_no_steady_producer(void **state)
{
    char name[32];

    come("steady", 1, 5000, 1);
    for (unsigned i = 0; i < 20000; i++) {
        snprintf(name, sizeof name, "%x", i * 2654435761u);
        come(name, 1, 1, 1);
    }
    come("steady", 5002, 5002, 6000);
    expect_gaps("1:5001-5001");
    assert_true(g.runs == CLUSTER_RUNS_MAX && g.counts.evicted == 20001 - CLUSTER_RUNS_MAX);
}

static void a_flood_of_runs_with_gaps_displaces_no_steady_producer(void **state)
{
    char name[32];

    come("steady", 1, 5000, 1);
    for (unsigned i = 0; i < 2 * CLUSTER_RUNS_MAX; i++) {
        snprintf(name, sizeof name, "%x", i % 2 * i);
        come(name, 1, 1, 1 + 10 * i);
        come(name, 3, 3, 3 + 10 * i);
    }
    come("steady", 5002, 5002, 6000);
    assert_true(missing_has(&g, 1, 5001, 5001));
    come("steady", 5001, 5001, 5999);
    come("steady", 1, 1, 7000);
    come("steady", 3, 3, 7002);
    assert_true(missing_has(&g, g.counts.runs, 2, 2));
    assert_string_equal(g.run[g.runs - 1].producer, "steady");
    gaps_check(&g);
}

static void a_full_table_counts_what_it_cannot_track_and_fits_into_a_checkpoint(void **state)
{
    static struct cluster_checkpoint k, again;
    static uint8_t bytes[CHECKPOINT_BYTES_MAX];
    char name[65];
    size_t n;

    for (unsigned i = 0; i <= CLUSTER_RUNS_MAX; i++) {
        snprintf(name, sizeof name, "%064u", i);
        for (uint64_t number = UINT64_MAX - 20; number < UINT64_MAX; number += 2)
            come(name, number, number, 1);
    }
    open_all();
    apply(GAPS_ACCEPT, "", (struct block_range){ UINT64_MAX - 3, .last = UINT64_MAX });
    gaps_check(&g);
    assert_true(g.counts.untracked == 10 && g.counts.evicted == 0 && g.closed_n > 400);
    k.message = (sluice_v1_Checkpoint){ .has_genesis = true,
                                        .events_by_type_count = BLOCK_TYPES,
                                        .configuration.size = 1 };
    gaps_copy(&k.gaps, &g);
    assert_int_equal(checkpoint_encode(&k, bytes, &n), 0);
    assert_int_equal(checkpoint_decode(bytes, n, &again), 0);
    gaps_check(&again.gaps);
    assert_true(again.gaps.runs == g.runs && again.gaps.n == g.n &&
                again.gaps.closed_n == g.closed_n);
    assert_memory_equal(&again.gaps.counts, &g.counts, sizeof g.counts);
}

static void a_checkpoint_that_is_too_long_is_damaged(void **state)
{
    static struct cluster_checkpoint k;
    static uint8_t bytes[CHECKPOINT_BYTES_MAX + 2];

    assert_int_equal(checkpoint_decode(bytes, sizeof bytes, &k), -EILSEQ);
}

static void the_first_name_that_matches_decides(void **state)
{
    static const char *const wrong[] = { "a,,b", "a,", "!", "a*b", "a\tb", "\xff" };
    static struct settings s;

    settings_init(&s);
    assert_int_equal(settings_tracking(&s, "a", 1), SETTINGS_UNNAMED);
    assert_int_equal(settings_apply(&s, "gaps.producers", "!feed-x, feed-* ,one two"), 0);
    assert_int_equal(settings_tracking(&s, "feed-x", 6), SETTINGS_UNTRACKED);
    assert_int_equal(settings_tracking(&s, "feed-xy", 7), SETTINGS_TRACKED);
    assert_int_equal(settings_tracking(&s, "one two", 7), SETTINGS_TRACKED);
    assert_int_equal(settings_tracking(&s, "feed", 4), SETTINGS_UNNAMED);
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++)
        assert_true(settings_apply(&s, "gaps.producers", wrong[i]) < 0);
}

#define T(name) cmocka_unit_test_setup(name, set_up)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(random_histories_give_the_gaps_of_the_model),
        T(a_gap_waits_opens_and_closes_in_parts),
        T(a_restart_does_not_close_the_gaps_before_it),
        T(a_heartbeat_shows_that_the_last_batch_is_lost),
        T(a_late_heartbeat_belongs_to_the_run_before_the_restart),
        T(a_restart_into_a_gap_does_not_close_it),
        T(one_stray_number_is_no_gap),
        T(a_stray_number_is_forgotten_after_a_heartbeat_or_a_loss_too),
        T(numbers_that_run_backwards_or_wrap_are_no_gap),
        T(numbers_from_before_the_tracking_are_not_missing),
        T(only_a_feed_is_followed_to_other_transports),
        T(an_entry_of_another_epoch_changes_nothing),
        T(two_runs_in_an_outage_do_not_fill_each_others_gaps),
        T(a_restart_at_the_start_of_an_outage_hides_no_gap),
        T(a_replay_reopens_nothing_without_both_a_restart_and_a_loss),
        T(a_million_holes_are_all_covered_and_spare_other_producers),
        T(a_flood_of_names_displaces_no_steady_producer),
        T(a_flood_of_runs_with_gaps_displaces_no_steady_producer),
        T(a_full_table_counts_what_it_cannot_track_and_fits_into_a_checkpoint),
        T(a_checkpoint_that_is_too_long_is_damaged),
        T(the_first_name_that_matches_decides),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
