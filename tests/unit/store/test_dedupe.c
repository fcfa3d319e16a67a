/*
 * test_dedupe.c - the dedupe index against an exact reference: verdicts and places in memory, in
 * the runs, across merges and restarts, with every kind of clock; its memory cap; a full disk.
 * Damage and crashes are in test_dedupe_damage.c, ids that come again at another time in
 * test_dedupe_repeated.c.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "tests/lib/dedupe_rig.h"

static void open_with(struct rig *g, uint64_t table_keys, uint64_t filter_bytes)
{
    dedupe_rig_make(g);
    g->config.table_keys_max = table_keys;
    g->config.filter_bytes_max = filter_bytes;
    dedupe_rig_open(g);
}

static void a_new_event_is_new_and_then_a_duplicate_or_a_conflict(void **state)
{
    struct rig g;
    struct dedupe_place p;

    open_with(&g, 0, 0);
    assert_int_equal(dedupe_rig_admit(&g, dedupe_rig_key(1), 7), DEDUPE_NEW);
    assert_int_equal(dedupe_rig_admit(&g, dedupe_rig_key(2), 7), DEDUPE_NEW);
    assert_int_equal(dedupe_rig_admit(&g, dedupe_rig_key(1), 7), DEDUPE_DUPLICATE);
    assert_int_equal(g.first.index, 1);
    assert_int_equal(dedupe_rig_admit(&g, dedupe_rig_key(2), 8), DEDUPE_CONFLICT);
    assert_int_equal(g.first.index, 2);
    assert_int_equal(dedupe_rig_find(&g, dedupe_rig_key(2), &p), 1);
    assert_int_equal(p.index, 2);
    assert_int_equal(p.slot, 0);
    assert_int_equal(dedupe_rig_find(&g, dedupe_rig_key(3), &p), 0);
    assert_int_equal(g.waits, 0);
    dedupe_rig_fini(&g);
}

static void within_one_call_the_second_event_of_a_key_is_the_duplicate(void **state)
{
    struct dedupe_rig_event e[5] = { { dedupe_rig_key(1), 10, 1, { 0 } },
                                     { dedupe_rig_key(2), 10, 2, { 0 } },
                                     { dedupe_rig_key(1), 10, 1, { 0 } },
                                     { dedupe_rig_key(3), 10, 3, { 0 } },
                                     { dedupe_rig_key(2), 10, 9, { 0 } } };
    uint64_t content[5];
    uint8_t verdict[5];
    struct dedupe_place first[5];
    struct dedupe_events v = dedupe_rig_events(e, content, 5);
    struct rig g;

    open_with(&g, 0, 0);
    for (int i = 0; i < 5; i++)
        content[i] = e[i].content;
    assert_int_equal(dedupe_ready(g.d, 5), 0);
    assert_int_equal(dedupe_admit(g.d, &v, 40, &g, verdict, first), 3);
    assert_memory_equal(verdict, ((uint8_t[]){ 0, 0, 1, 0, 2 }), 5);
    assert_int_equal(first[2].index, 40);
    assert_int_equal(first[2].slot, 0);
    assert_int_equal(first[3].slot, 2); /* slots count the new ones alone */
    assert_int_equal(first[4].slot, 1);
    dedupe_rig_fini(&g);
}

static void keys_with_one_equal_half_are_different_keys(void **state)
{
    struct rig g;
    struct dedupe_place p;

    open_with(&g, 64, 0);
    for (uint64_t i = 0; i < 200; i++) {
        struct key128 low = { 77, dedupe_rig_key(i).hi }, high = { dedupe_rig_key(i).lo, 77 };

        assert_int_equal(dedupe_rig_admit(&g, low, i), DEDUPE_NEW);
        assert_int_equal(dedupe_rig_admit(&g, high, i), DEDUPE_NEW);
    }
    dedupe_rig_settle(&g);
    assert_true(dedupe_rig_stats(&g).runs > 0);
    for (uint64_t i = 0; i < 200; i++) {
        struct key128 low = { 77, dedupe_rig_key(i).hi };

        assert_int_equal(dedupe_rig_admit(&g, low, i), DEDUPE_DUPLICATE);
        assert_int_equal(g.first.index, 2 * i + 1);
        low.hi ^= 1;
        assert_int_equal(dedupe_rig_find(&g, low, &p), 0);
    }
    dedupe_rig_fini(&g);
}

/* Random new events, duplicates and conflicts in calls of random size, against the reference. */
static void model(struct rig *g, uint64_t calls, unsigned restart_every)
{
    for (uint64_t i = 0; i < calls; i++) {
        dedupe_rig_admit_random(g, 1 + dedupe_rig_random(g) % 700);
        if (dedupe_rig_random(g) % 4 == 0)
            dedupe_rig_commit(g, g->index - dedupe_rig_random(g) % 3);
        if (dedupe_rig_random(g) % 3 == 0)
            dedupe_rig_work(g);
        if (restart_every > 0 && i % restart_every == restart_every - 1)
            dedupe_rig_restart(g);
    }
    dedupe_rig_settle(g);
    dedupe_rig_check_all(g);
}

static void verdicts_agree_with_an_exact_reference_through_runs_and_merges(void **state)
{
    for (enum rig_times times = RIG_LIVE; times <= RIG_JUMPS; times++) {
        struct rig g;
        struct dedupe_stats s;

        open_with(&g, 3000, 0);
        g.times = times;
        model(&g, 400, 0);
        dedupe_rig_settle(&g);
        dedupe_rig_check_all(&g);
        s = dedupe_rig_stats(&g);
        assert_true(g.count > 60000 && s.events == g.count);
        assert_true(s.runs <= 16 && g.runs_written > 50); /* so there were merges */
        assert_int_equal(s.runs_unfiltered, 0);
        assert_true(g.waits > 100);
        dedupe_rig_fini(&g);
    }
}

static void verdicts_agree_when_hardly_a_run_has_its_filter(void **state)
{
    struct rig g;

    open_with(&g, 3000, 300 << 10);
    model(&g, 250, 0);
    dedupe_rig_settle(&g);
    assert_true(dedupe_rig_stats(&g).runs_unfiltered > 0);
    assert_true(dedupe_rig_stats(&g).lookups > 1000);
    dedupe_rig_check_all(&g);
    dedupe_rig_fini(&g);
}

static void a_restart_that_enters_what_is_not_covered_forgets_nothing(void **state)
{
    struct rig g;

    open_with(&g, 3000, 0);
    model(&g, 400, 37);
    dedupe_rig_fini(&g);
}

static void to_enter_what_is_covered_changes_nothing(void **state)
{
    struct rig g;

    open_with(&g, 2000, 0);
    model(&g, 60, 0);
    dedupe_rig_settle(&g);
    dedupe_rig_close(&g);
    dedupe_rig_open_only(&g);
    dedupe_rig_replay(&g, 0); /* from the first index, whatever is covered */
    assert_int_equal(dedupe_rig_stats(&g).events, g.count);
    dedupe_rig_check_all(&g);
    dedupe_rig_fini(&g);
}

/* The clock of a producer was five seconds ahead when the node stopped. */
static void live_events_are_not_looked_up_after_a_start(void **state)
{
    struct rig g;

    open_with(&g, 4000, 0);
    for (uint64_t i = 0; i < 30000; i++)
        dedupe_rig_admit_at(&g, dedupe_rig_key(i), g.now_ns += 1000 + (i % 50 == 0) * 100, i);
    dedupe_rig_admit_at(&g, dedupe_rig_key(40000), g.now_ns + 5000000000ull, 1);
    dedupe_rig_settle(&g);
    assert_int_equal(g.waits, 0);
    dedupe_rig_restart(&g);
    assert_true(dedupe_late_before_ns(g.d) < g.now_ns);
    for (uint64_t i = 50000; i < 80000; i++)
        assert_int_equal(dedupe_rig_admit_at(&g, dedupe_rig_key(i), g.now_ns += 1000, i), 0);
    assert_int_equal(g.waits, 0);
    dedupe_rig_fini(&g);
}

static void what_is_not_committed_is_not_written(void **state)
{
    struct rig g;
    struct dedupe_place p;

    open_with(&g, 320, 0); /* 80 make a run */
    for (uint64_t i = 0; i < 150; i++)
        assert_int_equal(dedupe_rig_admit(&g, dedupe_rig_key(i), i), DEDUPE_NEW);
    while (dedupe_do_work(g.d) > 0)
        ;
    assert_int_equal(dedupe_rig_stats(&g).runs, 0);
    dedupe_rig_commit(&g, 99);
    while (dedupe_do_work(g.d) > 0)
        ;
    assert_int_equal(dedupe_rig_stats(&g).runs, 1);
    assert_int_equal(dedupe_rig_stats(&g).covered_index, 99);
    assert_int_equal(dedupe_rig_stats(&g).disk_bytes > 0, 1);
    /* The log ends at 99: the events above it may be sent again and must be new. */
    dedupe_rig_close(&g);
    g.count = 99;
    g.index = 99;
    dedupe_rig_open(&g);
    assert_int_equal(dedupe_rig_stats(&g).events, 99);
    assert_int_equal(dedupe_rig_find(&g, dedupe_rig_key(99), &p), 0);
    assert_int_equal(dedupe_rig_admit(&g, dedupe_rig_key(99), 99), DEDUPE_NEW);
    dedupe_rig_commit(&g, 100);
    dedupe_rig_check_all(&g);
    dedupe_rig_fini(&g);
}

static void runs_of_a_longer_or_of_another_log_are_not_used(void **state)
{
    struct rig g;
    uint64_t covered;

    for (int other = 0; other < 2; other++) {
        open_with(&g, 1000, 0);
        for (int i = 0; i < 200; i++)
            dedupe_rig_admit_random(&g, 30);
        dedupe_rig_settle(&g);
        covered = dedupe_rig_stats(&g).covered_index;
        assert_true(covered > 0);
        dedupe_rig_close(&g);
        g.config.log_last_index = other ? g.index : covered - 1;
        g.config.log_id = (uint64_t)other;
        assert_int_equal(dedupe_open(&g.d, &g.config, &g.covered), 0);
        assert_true(g.covered < covered);
        assert_int_equal(dedupe_rig_stats(&g).runs > 0, !other);
        dedupe_rig_replay(&g, g.covered);
        dedupe_rig_check_all(&g);
        dedupe_rig_fini(&g);
    }
}

static void the_memory_cap_holds_with_every_table_and_filter(void **state)
{
    struct rig g;
    struct dedupe_stats s;
    uint64_t most = 0, least;

    open_with(&g, 20000, 1 << 20);
    least = dedupe_rig_stats(&g).memory_bytes;
    for (int i = 0; i < 400; i++) {
        dedupe_rig_admit_random(&g, 1000);
        dedupe_rig_commit(&g, g.index);
        while (dedupe_do_work(g.d) > 0 || dedupe_look_up(g.d) > 0) {
            s = dedupe_rig_stats(&g);
            assert_true(s.memory_bytes <= g.config.memory_bytes_max);
            most = s.memory_bytes > most ? s.memory_bytes : most;
        }
    }
    assert_true(dedupe_rig_stats(&g).runs_unfiltered > 0); /* the cap was felt */
    assert_true(most > least + (600 << 10) && most <= least + (1 << 20));
    dedupe_rig_check_all(&g);
    dedupe_rig_close(&g);
    g.config.memory_bytes_max = DEDUPE_MEMORY_BYTES_MIN - 1;
    assert_int_equal(dedupe_open(&g.d, &g.config, &g.covered), -EINVAL);
    dedupe_rig_fini(&g);
}

/* All are late, so all are looked up; there are false positives among them. */
static void a_key_that_a_filter_takes_for_present_is_still_new(void **state)
{
    struct rig g;

    open_with(&g, 5000, 0);
    g.times = RIG_RANDOM;
    for (uint64_t i = 0; i < 60; i++)
        dedupe_rig_admit_random(&g, 500);
    for (uint64_t i = 0; i < 40000; i++)
        assert_int_equal(
            dedupe_rig_admit_at(&g, dedupe_rig_key(1ull << 40 | i), dedupe_rig_time(&g), i),
            DEDUPE_NEW);
    assert_true(dedupe_rig_stats(&g).lookups > 30000);
    dedupe_rig_fini(&g);
}

/* What was looked up is of the runs of then. Since then the same event has come from elsewhere, has
 * been written, and the table has dropped it. */
static void an_answer_that_is_out_of_date_is_not_believed(void **state)
{
    struct rig g;
    struct dedupe_rig_event e = { dedupe_rig_key(1 << 20), 1000, 7, { 0 } };
    uint64_t content = 7;
    struct dedupe_events v = dedupe_rig_events(&e, &content, 1);
    struct dedupe_place first;
    uint8_t verdict = 0;
    void *owner;

    open_with(&g, 320, 0);
    for (uint64_t i = 0; i < 1000; i++)
        assert_int_equal(dedupe_rig_admit(&g, dedupe_rig_key(i), i), DEDUPE_NEW);
    dedupe_rig_settle(&g);
    assert_int_equal(dedupe_admit(g.d, &v, g.index + 1, &e, &verdict, &first), -EINPROGRESS);
    while ((owner = dedupe_looked_up(g.d)) == NULL)
        assert_true(dedupe_look_up(g.d) > 0);
    assert_ptr_equal(owner, &e);
    assert_int_equal(dedupe_rig_admit_at(&g, e.key, e.timestamp_ns, 7), DEDUPE_NEW);
    e.place = g.first;
    for (uint64_t i = 2000; i < 3000; i++)
        assert_int_equal(dedupe_rig_admit(&g, dedupe_rig_key(i), i), DEDUPE_NEW);
    dedupe_rig_settle(&g);
    assert_int_equal(dedupe_admit(g.d, &v, g.index + 1, &e, &verdict, &first), -EINPROGRESS);
    while ((owner = dedupe_looked_up(g.d)) == NULL)
        assert_true(dedupe_look_up(g.d) > 0);
    assert_int_equal(dedupe_admit(g.d, &v, g.index + 1, owner, &verdict, &first), 0);
    assert_int_equal(verdict, DEDUPE_DUPLICATE);
    assert_int_equal(first.index, e.place.index);
    dedupe_rig_fini(&g);
}

/* An event whose timestamp is its time of arrival comes again later, with other bytes. */
static void a_retry_is_known_by_its_key_also_after_the_table_has_dropped_it(void **state)
{
    const uint64_t begin_ns = 100 * DEDUPE_RETRY_NS, n = 2000;
    const uint8_t flags = DEDUPE_RETRY;
    struct rig g;

    open_with(&g, 320, 0);
    for (uint64_t i = 0; i < n; i++) {
        assert_int_equal(dedupe_rig_admit_at(&g, dedupe_rig_key(i), begin_ns + i, i), DEDUPE_NEW);
        dedupe_rig_settle(&g);
    }
    for (uint64_t i = 0; i <= n; i += 20) {
        const uint64_t ns = i % 40 == 0 ? begin_ns + DEDUPE_RETRY_NS : begin_ns - 1000;
        struct dedupe_rig_event e = { dedupe_rig_key(i), ns, n + 1, { 0 } };
        struct dedupe_events v = dedupe_rig_events(&e, &e.content, 1);
        struct dedupe_place first;
        uint8_t verdict;

        v.flags = &flags;
        assert_int_equal(dedupe_rig_decide(&g, &v, &verdict, &first), i == n);
        assert_int_equal(verdict, i == n ? DEDUPE_NEW : DEDUPE_CONFLICT);
        assert_int_equal(first.index, i + 1);
    }
    assert_true(g.waits > 50);
    dedupe_rig_fini(&g);
}

/* The block was refused while it was looked up, and its memory has other events now. */
static void an_answer_about_other_bytes_is_not_believed(void **state)
{
    struct rig g;
    struct dedupe_rig_event e = { dedupe_rig_key(1 << 20), 1000, 7, { 0 } };
    uint64_t content = 7;
    struct dedupe_events v = dedupe_rig_events(&e, &content, 1);
    struct dedupe_place first;
    uint8_t verdict = 0;
    int left;

    open_with(&g, 320, 0);
    assert_int_equal(dedupe_rig_admit_at(&g, e.key, e.timestamp_ns, 7), DEDUPE_NEW);
    for (uint64_t i = 0; i < 1000; i++)
        assert_int_equal(dedupe_rig_admit(&g, dedupe_rig_key(i), i), DEDUPE_NEW);
    dedupe_rig_settle(&g);
    assert_int_equal(dedupe_admit(g.d, &v, g.index + 1, &e, &verdict, &first), -EINPROGRESS);
    content = 8;
    do {
        while (dedupe_looked_up(g.d) == NULL)
            assert_true(dedupe_look_up(g.d) > 0);
        left = dedupe_admit(g.d, &v, g.index + 1, &e, &verdict, &first);
    } while (left == -EINPROGRESS);
    assert_int_equal(left, 0);
    assert_int_equal(verdict, DEDUPE_CONFLICT);
    dedupe_rig_fini(&g);
}

static void
when_the_disk_is_full_admission_goes_on_until_the_table_is_and_then_recovers(void **state)
{
    struct rig g;
    struct rlimit old, none;
    unsigned refused = 0;
    int r;

    signal(SIGXFSZ, SIG_IGN);
    open_with(&g, 20000, 0);
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &old), 0);
    none = old;
    none.rlim_cur = 8192;
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &none), 0);
    while (refused < 10) {
        r = dedupe_ready(g.d, 500);
        if (r == 0)
            dedupe_rig_admit_random(&g, 500);
        else
            refused++;
        assert_true(r == 0 || r == -ENOSPC);
        dedupe_rig_commit(&g, g.index);
        r = dedupe_do_work(g.d);
        assert_true(r == 0 || r == -ENOSPC);
    }
    assert_true(g.count >= 9500);              /* half of the table */
    assert_int_equal(dedupe_rig_files(&g), 1); /* MANIFEST */
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &old), 0);
    while ((r = dedupe_do_work(g.d)) > 0)
        ;
    assert_int_equal(r, 0);
    assert_int_equal(dedupe_ready(g.d, 500), 0);
    assert_int_equal(dedupe_rig_stats(&g).runs, 1);
    dedupe_rig_restart(&g);
    dedupe_rig_check_all(&g);
    dedupe_rig_fini(&g);
}

/* While there are few runs, an event is written a few times, and no run grows beyond its limit. */
static void runs_are_merged_up_to_their_limit(void **state)
{
    struct rig g;
    struct dedupe_stats s;

    dedupe_rig_make(&g);
    g.config.table_keys_max = 400;
    g.config.run_keys_max = 3000;
    dedupe_rig_open(&g);
    for (int i = 0; i < 600; i++) {
        dedupe_rig_admit_random(&g, 100);
        dedupe_rig_commit(&g, g.index);
        dedupe_rig_settle(&g);
    }
    s = dedupe_rig_stats(&g);
    assert_true(s.runs > g.count / 3000 && s.runs < 24 + g.count / 750);
    assert_true(s.written_bytes > s.written_first_bytes);
    assert_true(s.written_bytes < 5 * s.written_first_bytes);
    dedupe_rig_restart(&g);
    dedupe_rig_check_all(&g);
    dedupe_rig_fini(&g);
}

/* Runs of at most run_keys_max keys would be more than 130 here, each with a descriptor. */
static void the_number_of_runs_stops_growing(void **state)
{
    struct rig g;

    dedupe_rig_make(&g);
    g.config.table_keys_max = 400;
    g.config.run_keys_max = 200;
    dedupe_rig_open(&g);
    while (g.count < 30000) {
        dedupe_rig_admit_random(&g, 100);
        dedupe_rig_commit(&g, g.index);
        dedupe_rig_settle(&g);
        assert_in_range(dedupe_rig_stats(&g).runs, 0, 100);
    }
    dedupe_rig_restart(&g);
    dedupe_rig_check_all(&g);
    dedupe_rig_fini(&g);
}

/* 100 events make a run, and a full run has up to 192 of those, as by default. */
static void open_with_wide_merges(struct rig *g)
{
    dedupe_rig_make(g);
    g->config.table_keys_max = 400;
    g->config.run_keys_max = 19200;
    g->config.merges_at_once = false;
    dedupe_rig_open(g);
}

/* Writes one more run. Keys of different runs share their upper bits, so merges have ties. */
static void write_run(struct rig *g)
{
    int r;

    while (!dedupe_is_due(g->d)) {
        struct key128 key = dedupe_rig_key(g->count);

        key.lo = dedupe_rig_key(g->count / 2000 * 250 + g->count % 250).lo ^ key.hi % 4;
        assert_int_equal(dedupe_rig_admit_at(g, key, g->now_ns += 1000, 0), DEDUPE_NEW);
        dedupe_rig_commit(g, g->index);
    }
    while ((r = dedupe_write(g->d)) > 0)
        continue;
    assert_int_equal(r, 0);
}

static void a_busy_node_merges_each_event_once(void **state)
{
    uint64_t merged = 0;
    struct rig g;

    open_with_wide_merges(&g);
    for (unsigned i = 0; i < 400; i++) {
        struct dedupe_stats before, after;

        write_run(&g);
        before = dedupe_rig_stats(&g);
        dedupe_rig_settle(&g);
        after = dedupe_rig_stats(&g);
        if (after.written_bytes > before.written_bytes) {
            assert_in_range(before.runs - after.runs + 1, 32, 64);
            merged += before.runs - after.runs + 1;
        }
        assert_in_range(after.runs, 1, 64 + 5 + 7); /* waiting, newest, and merged ones */
    }
    assert_in_range(merged, 400 - 64 - 5, 400);
    g.config.verify = true;
    dedupe_rig_restart(&g);
    assert_int_equal(dedupe_rig_stats(&g).runs_damaged, 0);
    dedupe_rig_check_all(&g);
    dedupe_rig_fini(&g);
}

/* Each run covers the whole hour, as in a backfill with a file for each symbol. */
static void runs_that_late_events_all_ask_do_not_wait(void **state)
{
    struct rig g;

    open_with_wide_merges(&g);
    for (unsigned i = 0; i < 6000; i++) {
        const uint64_t ns = g.now_ns + dedupe_rig_random(&g) % (3600 * 1000000000ull);

        assert_int_equal(dedupe_rig_admit_at(&g, dedupe_rig_key(g.count), ns, 0), DEDUPE_NEW);
        dedupe_rig_commit(&g, g.index);
        dedupe_rig_settle(&g);
        assert_in_range(dedupe_rig_stats(&g).runs, 0, 20);
    }
    dedupe_rig_check_all(&g);
    dedupe_rig_fini(&g);
}

/* The caller here rests for ever, unless merges are behind. */
static void merges_that_rest_say_when_they_are_behind(void **state)
{
    struct rig g;

    open_with_wide_merges(&g);
    for (unsigned i = 0; i < 400; i++) {
        write_run(&g);
        do
            assert_true(dedupe_merge(g.d) >= 0);
        while (dedupe_merges_are_behind(g.d));
        assert_in_range(dedupe_rig_stats(&g).runs, 1, 64 + 5 + 7 + 16);
    }
    dedupe_rig_settle(&g);
    for (unsigned i = 0; i < 100; i++) { /* merges that end between two runs may always rest */
        write_run(&g);
        assert_false(dedupe_merges_are_behind(g.d));
        while (dedupe_merge(g.d) > 0)
            assert_false(dedupe_merges_are_behind(g.d));
    }
    dedupe_rig_fini(&g);
}

static int find_nothing(void *arg, const struct dedupe_question *q, struct entry *ret) { return 0; }

/* The archive takes the oldest run bit by bit. Its file is removed soon, anyway. */
static void a_small_part_of_the_index_is_not_written_anew_for_the_archive(void **state)
{
    uint64_t written;
    struct rig g;

    dedupe_rig_make(&g);
    g.config.table_keys_max = 400;
    g.config.run_keys_max = 500;
    g.config.find_archived = find_nothing;
    dedupe_rig_open(&g);
    for (unsigned i = 0; i < 48; i++) {
        write_run(&g);
        dedupe_rig_settle(&g);
    }
    written = dedupe_rig_stats(&g).written_bytes;
    for (uint64_t index = 50; index <= 800; index += 50) {
        dedupe_archive(g.d, index);
        dedupe_rig_settle(&g);
    }
    assert_int_equal(dedupe_rig_stats(&g).written_bytes, written);
    assert_int_equal(dedupe_rig_stats(&g).events, g.count - 800);
    dedupe_rig_fini(&g);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_new_event_is_new_and_then_a_duplicate_or_a_conflict),
        cmocka_unit_test(within_one_call_the_second_event_of_a_key_is_the_duplicate),
        cmocka_unit_test(keys_with_one_equal_half_are_different_keys),
        cmocka_unit_test(verdicts_agree_with_an_exact_reference_through_runs_and_merges),
        cmocka_unit_test(verdicts_agree_when_hardly_a_run_has_its_filter),
        cmocka_unit_test(a_restart_that_enters_what_is_not_covered_forgets_nothing),
        cmocka_unit_test(to_enter_what_is_covered_changes_nothing),
        cmocka_unit_test(live_events_are_not_looked_up_after_a_start),
        cmocka_unit_test(what_is_not_committed_is_not_written),
        cmocka_unit_test(runs_of_a_longer_or_of_another_log_are_not_used),
        cmocka_unit_test(the_memory_cap_holds_with_every_table_and_filter),
        cmocka_unit_test(a_key_that_a_filter_takes_for_present_is_still_new),
        cmocka_unit_test(an_answer_that_is_out_of_date_is_not_believed),
        cmocka_unit_test(a_retry_is_known_by_its_key_also_after_the_table_has_dropped_it),
        cmocka_unit_test(an_answer_about_other_bytes_is_not_believed),
        cmocka_unit_test(
            when_the_disk_is_full_admission_goes_on_until_the_table_is_and_then_recovers),
        cmocka_unit_test(runs_are_merged_up_to_their_limit),
        cmocka_unit_test(the_number_of_runs_stops_growing),
        cmocka_unit_test(a_busy_node_merges_each_event_once),
        cmocka_unit_test(runs_that_late_events_all_ask_do_not_wait),
        cmocka_unit_test(merges_that_rest_say_when_they_are_behind),
        cmocka_unit_test(a_small_part_of_the_index_is_not_written_anew_for_the_archive),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
