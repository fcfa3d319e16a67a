/*
 * test_dedupe_repeated.c - an id that comes again with another timestamp: refused while the first
 * event is remembered, accepted and told of later, and each of the two is a duplicate of itself.
 */
#include <errno.h>
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <cmocka.h>

#include "store/dedupe/internal.h"
#include "tests/lib/dedupe_rig.h"
#include "tests/lib/skip.h"

static struct {
    unsigned n;
    struct dedupe_place first, again;
} told;

static void on_repeated(void *arg, struct dedupe_place first, struct dedupe_place again)
{
    (void)arg;
    told.n++;
    told.first = first;
    told.again = again;
}

static void open_with(struct rig *g, uint64_t table_keys)
{
    dedupe_rig_make(g);
    told.n = 0;
    g->config.table_keys_max = table_keys;
    g->config.repeated = on_repeated;
    dedupe_rig_open(g);
}

/* New events until the table has nothing else. */
static void fill(struct rig *g, uint64_t first, uint64_t n)
{
    for (uint64_t i = first; i < first + n; i++)
        assert_int_equal(dedupe_rig_admit_at(g, dedupe_rig_key(i), g->now_ns += 1000, i),
                         DEDUPE_NEW);
    dedupe_rig_settle(g);
}

static void it_is_a_conflict_while_the_first_event_is_remembered(void **state)
{
    struct key128 key = dedupe_rig_key(1ull << 40);
    struct rig g;

    (void)state;
    open_with(&g, 0);
    assert_int_equal(dedupe_rig_admit_at(&g, key, g.now_ns, 5), DEDUPE_NEW);
    fill(&g, 1, 1000);
    assert_int_equal(dedupe_rig_admit_at(&g, key, g.now_ns, 5), DEDUPE_CONFLICT);
    assert_int_equal(g.first.index, 1);
    assert_int_equal(dedupe_rig_admit_at(&g, key, g.now_ns - 9000000, 5), DEDUPE_CONFLICT);
    dedupe_rig_fini(&g);
}

/* As many as fill the table are known after every start, whatever is in files, and merged. */
static void a_start_forgets_none_of_the_latest(void **state)
{
    struct rig g;

    (void)state;
    open_with(&g, 1600); /* 400 make a run */
    for (unsigned start = 0; start < 40; start++) {
        unsigned known = 0, latest = g.count < 1600 ? (unsigned)g.count : 1600;

        for (uint64_t at = g.count - latest; at < g.count; at++) {
            if (!dedupe_rig_is_known(&g, at, NULL, 0))
                continue;
            known++;
            assert_int_equal(dedupe_rig_admit_at(&g, g.log[at].key, g.now_ns + 1, 0),
                             DEDUPE_CONFLICT);
            assert_int_equal(g.first.index, g.log[at].place.index);
        }
        assert_true(known >= latest / 2);
        fill(&g, 1 + start * 270, 270);
        dedupe_rig_restart(&g);
    }
    assert_true(dedupe_rig_stats(&g).runs < g.count / 400); /* there were merges */
    dedupe_rig_fini(&g);
}

static void later_both_are_kept_and_told_of_once(void **state)
{
    struct key128 key = dedupe_rig_key(1ull << 40);
    struct dedupe_place p, first, again;
    uint64_t first_ns, again_ns;
    struct rig g;

    (void)state;
    open_with(&g, 400);
    assert_int_equal(dedupe_rig_admit_at(&g, key, first_ns = g.now_ns, 5), DEDUPE_NEW);
    first = g.first;
    fill(&g, 1, 1000);
    again_ns = g.now_ns += 1000;
    assert_int_equal(dedupe_rig_admit_at(&g, key, again_ns, 6), DEDUPE_NEW);
    again = g.first;
    for (uint64_t i = 0; i < 100 && told.n == 0; i++) /* until the two meet in a merge */
        fill(&g, 10000 + i * 1000, 1000);
    assert_int_equal(told.n, 1);
    assert_int_equal(dedupe_rig_stats(&g).repeated, 1);
    assert_memory_equal(&told.first.index, &first.index, sizeof first.index);
    assert_memory_equal(&told.again.index, &again.index, sizeof again.index);
    for (int restart = 0; restart < 2; restart++) {
        assert_int_equal(dedupe_rig_admit_at(&g, key, first_ns, 5), DEDUPE_DUPLICATE);
        assert_int_equal(g.first.index, first.index);
        assert_int_equal(dedupe_rig_admit_at(&g, key, again_ns, 6), DEDUPE_DUPLICATE);
        assert_int_equal(g.first.index, again.index);
        assert_int_equal(dedupe_rig_admit_at(&g, key, again_ns, 5), DEDUPE_CONFLICT);
        assert_int_equal(dedupe_rig_find(&g, key, &p), 1);
        assert_int_equal(p.index, first.index); /* the earlier one, by its own time */
        dedupe_rig_restart(&g);
    }
    assert_int_equal(told.n, 1);
    dedupe_rig_fini(&g);
}

static void open_with_small_runs(struct rig *g)
{
    dedupe_rig_make(g);
    told.n = 0;
    g->config.table_keys_max = 400;
    g->config.run_keys_max = 500;
    g->config.repeated = on_repeated;
    dedupe_rig_open(g);
}

/* As a node by default: a full run has up to 192 new ones. */
static void open_with_wide_merges(struct rig *g)
{
    dedupe_rig_make(g);
    told.n = 0;
    g->config.table_keys_max = 400;
    g->config.run_keys_max = 19200;
    g->config.merges_at_once = false;
    g->config.repeated = on_repeated;
    dedupe_rig_open(g);
}

static uint64_t all_have_filters(void *arg, uint64_t after, uint64_t to) { return to; }

/* No event comes again with its old timestamp. */
static int is_in_no_pack(void *arg, const struct dedupe_question *q, struct entry *ret)
{
    return 0;
}

static void open_with_packs(struct rig *g)
{
    dedupe_rig_make(g);
    told.n = 0;
    g->config.table_keys_max = 400;
    g->config.repeated = on_repeated;
    g->config.find_archived = is_in_no_pack;
    g->config.filtered_to = all_have_filters;
    dedupe_rig_open(g);
}

/* The two are in runs that are never merged. */
static void it_is_found_between_the_largest_runs_too(void **state)
{
    struct key128 key = dedupe_rig_key(1ull << 40);
    struct rig g;

    (void)state;
    open_with_small_runs(&g);
    assert_int_equal(dedupe_rig_admit_at(&g, key, g.now_ns, 5), DEDUPE_NEW);
    fill(&g, 1, 5000);
    assert_int_equal(dedupe_rig_admit_at(&g, key, g.now_ns += 1000, 6), DEDUPE_NEW);
    fill(&g, 10000, 5000);
    assert_true(dedupe_rig_stats(&g).runs > 10);
    assert_int_equal(told.n, 1);
    assert_int_equal(told.first.index, 1);
    assert_int_equal(told.again.index, 5002);
    dedupe_rig_restart(&g);
    dedupe_rig_settle(&g);
    assert_int_equal(told.n, 1); /* it is not looked for again */
    dedupe_rig_fini(&g);
}

/* The events from 2000 on use the ids of the events 2000 before them, but each only once. */
static void admit_pair_half(struct rig *g)
{
    const uint64_t id = g->count / 4000 * 2000 + g->count % 2000;

    assert_int_equal(dedupe_rig_admit_at(g, dedupe_rig_key(id), g->now_ns += 1000, id), DEDUPE_NEW);
    dedupe_rig_commit(g, g->index);
}

static void write_all(struct rig *g)
{
    while (dedupe_write(g->d) > 0)
        continue;
}

static void count_pairs(struct rig *g)
{
    while (g->count < 12000) {
        for (uint64_t n = dedupe_rig_random(g) % 45; n > 0 && g->count < 12000; n--)
            admit_pair_half(g);
        write_all(g);
        if (join_runs(g->d) > 0 && g->count / 1000 % 2 == 1 && g->count % 1000 < 900)
            continue; /* the pass rests */
        for (uint64_t n = dedupe_rig_random(g) % 8; n > 0; n--)
            dedupe_rig_work(g);
    }
    for (uint64_t i = 0; i < 100; i++)
        fill(g, 100000 + i * 100, 100);
    assert_int_equal(told.n, 6000);
    dedupe_rig_fini(g);
}

/* Runs have many sizes here, and merges become due during passes and after them. */
static void each_pair_counts_once(void **state)
{
    struct rig g;

    (void)state;
    open_with_small_runs(&g);
    count_pairs(&g);
    open_with_wide_merges(&g);
    count_pairs(&g);
    open_with_packs(&g);
    count_pairs(&g);
}

/* New events in whole runs. */
static void fill_runs(struct rig *g, unsigned runs)
{
    for (unsigned i = 0; i < runs; i++)
        fill(g, 1 + g->count, g->d->flush_keys);
}

/* The log has 30 runs, so there is never a wide merge. */
static void a_short_retention_does_not_hide_it(void **state)
{
    enum { ROUNDS = 10 };
    struct rig g;

    (void)state;
    open_with_wide_merges(&g);
    fill_runs(&g, 30);
    for (unsigned round = 0; round < ROUNDS + 2; round++) {
        const struct key128 key = g.log[g.count - 10 * g.d->flush_keys].key;

        if (round < ROUNDS)
            assert_int_equal(dedupe_rig_admit_at(&g, key, g.now_ns += 1000, 0), DEDUPE_NEW);
        for (unsigned i = 0; i < 11; i++) {
            fill_runs(&g, 1);
            dedupe_forget(g.d, g.index - 30 * g.d->flush_keys);
        }
    }
    assert_int_equal(told.n, ROUNDS);
    assert_int_equal(dedupe_rig_stats(&g).written_bytes, dedupe_rig_stats(&g).written_first_bytes);
    dedupe_rig_fini(&g);
}

/* Each event is packed 40 runs later. Its id comes again after 28, and no run is ever full. */
static void packing_does_not_hide_an_earlier_repeat(void **state)
{
    enum { ROUNDS = 20 };
    struct rig g;

    (void)state;
    open_with_packs(&g);
    fill_runs(&g, 40);
    for (unsigned round = 0; round < ROUNDS + 4; round++) {
        const struct key128 key = g.log[g.count - 28 * g.d->flush_keys].key;

        if (round < ROUNDS)
            assert_int_equal(dedupe_rig_admit_at(&g, key, g.now_ns += 1000, 0), DEDUPE_NEW);
        for (unsigned i = 0; i < 5; i++) {
            fill_runs(&g, 1);
            dedupe_packed(g.d, g.index - 40 * g.d->flush_keys);
        }
    }
    assert_int_equal(told.n, ROUNDS);
    assert_true(dedupe_rig_stats(&g).events < 60 * g.d->flush_keys);
    dedupe_rig_fini(&g);
}

/* Stores an id twice in runs that wait for a wide merge, and are too few for a pass. */
static void repeat_in_waiting_runs(struct rig *g)
{
    const struct key128 key = dedupe_rig_key(1ull << 40);

    open_with_wide_merges(g);
    fill_runs(g, 66);
    assert_int_equal(dedupe_rig_admit_at(g, key, g->now_ns += 1000, 5), DEDUPE_NEW);
    fill_runs(g, 10);
    assert_int_equal(dedupe_rig_admit_at(g, key, g->now_ns += 1000, 6), DEDUPE_NEW);
    fill_runs(g, 7);
    assert_int_equal(told.n, 0);
}

static void a_slow_node_finds_it_when_the_wait_ends_or_at_a_start(void **state)
{
    struct rig g;

    (void)state;
    repeat_in_waiting_runs(&g);
    for (uint32_t i = 0; i < g.d->runs->count; i++) {
        struct run *r = g.d->runs->run[i];

        r->waits_until_ns -= MIN(r->waits_until_ns, 3600 * NS_PER_S); /* an hour passes */
    }
    dedupe_rig_settle(&g);
    assert_int_equal(told.n, 1);
    dedupe_rig_fini(&g);

    repeat_in_waiting_runs(&g);
    dedupe_rig_restart(&g);
    dedupe_rig_settle(&g);
    assert_int_equal(told.n, 1);
    dedupe_rig_fini(&g);
}

static int no_room_for_runs(enum file_op op, int fd)
{
    return op == FILE_ALLOCATE ? -ENOSPC : dedupe_rig_skip_syncs(op, fd);
}

static void a_pass_holds_no_removed_run_and_ends_on_a_full_disk(void **state)
{
    uint64_t first, seen = 0, end, pairs = 0;
    struct stat file;
    struct rig g;
    int fd, r;

    (void)state;
    open_with_small_runs(&g);
    while (g.count < 4000 || join_runs(g.d) < 3 || g.d->join.opened < g.d->join.runs) {
        admit_pair_half(&g);
        dedupe_rig_work(&g);
    }
    for (unsigned i = 0; i < 1000; i++) { /* a merge becomes due */
        admit_pair_half(&g);
        write_all(&g);
    }
    fd = g.d->runs->run[0]->fd;
    for (uint32_t i = 0; g.d->runs->run[i]->joined; i++)
        seen = g.d->runs->run[i]->info.to;
    end = g.d->runs->run[g.d->join.runs - 1]->info.to;
    first = g.d->runs->run[0]->info.to + 1;
    for (uint64_t index = seen + 1; index <= end; index++)
        pairs += (index - 1) % 4000 >= 2000 && index - 2000 >= first;
    dedupe_forget(g.d, first);
    file_fault = no_room_for_runs;
    assert_int_equal(dedupe_merge(g.d), 1);
    assert_int_equal(fstat(fd, &file), -1);
    told.n = 0;
    while ((r = dedupe_merge(g.d)) > 0)
        continue;
    assert_int_equal(r, -ENOSPC);
    assert_int_equal(join_runs(g.d), 0);
    assert_true(pairs > 0);
    assert_int_equal(told.n, pairs);
    file_fault = dedupe_rig_skip_syncs;
    dedupe_rig_fini(&g);
}

static uint64_t bytes_read(void)
{
    FILE *f = fopen("/proc/self/io", "re");
    unsigned long long bytes;

    if (f == NULL)
        SKIP("the kernel does not count what a process reads and writes");
    assert_int_equal(fscanf(f, "rchar: %llu", &bytes), 1);
    fclose(f);
    return bytes;
}

/* Each round uses an id of the first runs again. */
static void the_work_for_an_event_does_not_grow_with_the_runs(void **state)
{
    enum { ROUNDS = 40, EVENTS = 1000 };
    uint64_t worked = 0;
    struct rig g;

    (void)state;
    open_with_small_runs(&g);
    for (uint64_t round = 0; round < ROUNDS; round++) {
        for (uint64_t i = 0; i < EVENTS; i++) {
            const bool again = i == 0 && round > 1 && round < ROUNDS * 3 / 4;
            const uint64_t id = again ? round : round * EVENTS + i;

            assert_int_equal(dedupe_rig_admit_at(&g, dedupe_rig_key(id), g.now_ns += 1000, id),
                             DEDUPE_NEW);
            if (i % 50 == 0) {
                const uint64_t before = bytes_read();

                dedupe_rig_settle(&g);
                worked += bytes_read() - before;
            }
        }
        /* A merge reads a key once, and the passes five times. The pages are not full. */
        assert_in_range(worked / g.count, 0, 10 * 40);
    }
    assert_true(dedupe_rig_stats(&g).runs >= 80);
    assert_int_equal(told.n, ROUNDS * 3 / 4 - 2);
    dedupe_rig_fini(&g);
}

/* A producer that gives every event the same id: all are found, over the pages of a run, too. */
static void an_id_may_come_again_any_number_of_times(void **state)
{
    struct key128 key = dedupe_rig_key(1ull << 40);
    struct rig g;
    struct dedupe_place p;
    uint64_t time_ns[600], index[600];

    (void)state;
    open_with(&g, 16);
    for (unsigned i = 0; i < 600; i++) {
        time_ns[i] = g.now_ns += 1000;
        index[i] = g.index + 1;
        assert_int_equal(dedupe_rig_admit_at(&g, key, time_ns[i], i), DEDUPE_NEW);
        /* These share its bucket, the only one. */
        fill(&g, 1000 + 40 * i, 40);
    }
    assert_true(told.n > 400);
    for (unsigned i = 0; i < 600; i++) {
        assert_int_equal(dedupe_rig_admit_at(&g, key, time_ns[i], i), DEDUPE_DUPLICATE);
        assert_int_equal(g.first.index, index[i]);
    }
    assert_int_equal(dedupe_rig_find(&g, key, &p), 1);
    assert_int_equal(p.index, 1);
    dedupe_rig_fini(&g);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(it_is_a_conflict_while_the_first_event_is_remembered),
        cmocka_unit_test(a_start_forgets_none_of_the_latest),
        cmocka_unit_test(later_both_are_kept_and_told_of_once),
        cmocka_unit_test(it_is_found_between_the_largest_runs_too),
        cmocka_unit_test(each_pair_counts_once),
        cmocka_unit_test(a_short_retention_does_not_hide_it),
        cmocka_unit_test(packing_does_not_hide_an_earlier_repeat),
        cmocka_unit_test(a_slow_node_finds_it_when_the_wait_ends_or_at_a_start),
        cmocka_unit_test(a_pass_holds_no_removed_run_and_ends_on_a_full_disk),
        cmocka_unit_test(the_work_for_an_event_does_not_grow_with_the_runs),
        cmocka_unit_test(an_id_may_come_again_any_number_of_times),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
