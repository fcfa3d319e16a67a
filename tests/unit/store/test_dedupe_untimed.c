/*
 * test_dedupe_untimed.c - events that release 0.1 has stored. Its index did not have their
 * timestamps, so neither do the runs that were made from it. A start rebuilds those from the log.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "store/dedupe/manifest.h"
#include "store/dedupe/run.h"
#include "tests/lib/dedupe_rig.h"

#define EVENTS 2000u

static int compare(const void *a, const void *b) { return entry_compare(a, b); }

/* One run with the whole log, as a merge leaves it: of every `every`-th event the timestamp is
 * known. */
static void write_run(struct rig *g, unsigned every)
{
    struct run_writer *w = aligned_alloc(64, (sizeof *w + 63) / 64 * 64);
    struct entry *e = calloc(g->count, sizeof *e);
    struct run_info info = { .seq = 1, .from = 0, .to = g->index };
    struct manifest *m = calloc(1, sizeof *m);
    int dirfd = open(g->dir, O_RDONLY | O_DIRECTORY);
    struct run run = { .fd = -1 };

    assert_true(w != NULL && e != NULL && m != NULL && dirfd >= 0);
    for (uint64_t i = 0; i < g->count; i++) {
        const struct dedupe_rig_event *x = &g->log[i];

        e[i] = (struct entry){ .key = x->key,
                               .place = entry_place(x->place.index, x->place.slot),
                               .content = x->content,
                               .timestamp_ns = i % every == every - 1 ? x->timestamp_ns : 0 };
    }
    qsort(e, g->count, sizeof *e, compare);
    assert_int_equal(run_writer_start(w, &run, dirfd, g->count, &info), 0);
    for (uint64_t i = 0; i < g->count; i++)
        assert_int_equal(run_writer_add(w, &e[i]), 0);
    run.times.untimed = g->count - g->count / every;
    assert_int_equal(run_writer_finish(w), 0);
    *m = (struct manifest){ .seq_next = 2, .count = 1 };
    m->run[0] = (struct manifest_run){ 1, 0, g->index, run.info.header_crc, 0 };
    assert_int_equal(manifest_write(dirfd, m), 0);
    run_close(&run);
    close(dirfd);
    free(m);
    free(e);
    free(w);
}

static void check(struct rig *g)
{
    for (uint64_t i = 0; i < EVENTS; i++) {
        const struct dedupe_rig_event e = g->log[i];

        assert_int_equal(dedupe_rig_admit_at(g, e.key, e.timestamp_ns, e.content),
                         DEDUPE_DUPLICATE);
        assert_int_equal(g->first.index, e.place.index);
        assert_int_equal(dedupe_rig_admit_at(g, e.key, e.timestamp_ns, e.content ^ 1),
                         DEDUPE_CONFLICT);
        assert_int_equal(g->first.index, e.place.index);
    }
}

/* table_keys: of a table that holds them all, or hardly any. */
static void known(uint64_t table_keys, unsigned every)
{
    struct rig g;

    dedupe_rig_make(&g);
    g.config.table_keys_max = table_keys;
    for (uint64_t i = 0; i < EVENTS; i++)
        dedupe_rig_remember(&g, (struct dedupe_rig_event){
                                    dedupe_rig_key(i), g.now_ns += 1000, i, { ++g.index, 0 } });
    write_run(&g, every);
    dedupe_rig_open(&g);
    assert_int_equal(g.covered, 0);
    check(&g);
    for (uint64_t i = EVENTS; i < 3 * EVENTS; i++)
        assert_int_equal(dedupe_rig_admit_at(&g, dedupe_rig_key(i), g.now_ns += 1000, i),
                         DEDUPE_NEW);
    dedupe_rig_settle(&g);
    check(&g);
    dedupe_rig_restart(&g);
    assert_true(g.covered > 0); /* the new runs stay */
    check(&g);
    dedupe_rig_fini(&g);
}

static void events_without_a_timestamp_are_known_after_a_start(void **state)
{
    (void)state;
    known(8 * EVENTS, EVENTS + 1);
    known(EVENTS / 4, EVENTS + 1);
}

static void so_are_those_that_share_a_run_with_later_ones(void **state)
{
    (void)state;
    known(8 * EVENTS, 3);
    known(EVENTS / 4, 3);
}

/* The log was pruned, and begins within the run. */
static void forgotten(unsigned every)
{
    const uint64_t first = EVENTS / 2 + 1;
    struct rig g;

    dedupe_rig_make(&g);
    g.config.table_keys_max = EVENTS / 4;
    for (uint64_t i = 0; i < EVENTS; i++)
        dedupe_rig_remember(&g, (struct dedupe_rig_event){
                                    dedupe_rig_key(i), g.now_ns += 1000, i, { ++g.index, 0 } });
    write_run(&g, every);
    g.config.log_first_index = first;
    dedupe_rig_open(&g);
    assert_int_equal(g.covered, first - 1);
    for (uint64_t i = 0; i < EVENTS; i++) {
        const struct dedupe_rig_event e = g.log[i];
        bool held = e.place.index >= first;

        for (int again = 0; again < 2; again++)
            assert_int_equal(dedupe_rig_admit_at(&g, e.key, e.timestamp_ns, e.content),
                             held || again ? DEDUPE_DUPLICATE : DEDUPE_NEW);
    }
    dedupe_rig_settle(&g);
    dedupe_rig_restart(&g);
    for (uint64_t i = 0; i < EVENTS; i++)
        assert_int_equal(dedupe_rig_admit_at(&g, g.log[i].key, g.log[i].timestamp_ns, i),
                         DEDUPE_DUPLICATE);
    dedupe_rig_fini(&g);
}

static void the_forgotten_ones_among_them_are_new_again(void **state)
{
    (void)state;
    forgotten(EVENTS + 1);
    forgotten(3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(events_without_a_timestamp_are_known_after_a_start),
        cmocka_unit_test(so_are_those_that_share_a_run_with_later_ones),
        cmocka_unit_test(the_forgotten_ones_among_them_are_new_again),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
