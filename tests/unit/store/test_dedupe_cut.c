/*
 * test_dedupe_cut.c - the dedupe index of a node among others: what it admitted is withdrawn when
 * another leader has other entries, and what others have admitted is entered. Against the exact
 * reference of dedupe_rig.h, whose log here has an end that is not committed.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/resource.h>

#include "tests/lib/dedupe_rig.h"

#define EVENTS 60u

static void open_with(struct rig *g, uint64_t table_keys)
{
    dedupe_rig_make(g);
    g->config.table_keys_max = table_keys;
    dedupe_rig_open(g);
}

/* The first event of an index in the reference, and how many there are. */
static struct dedupe_rig_event *events_of(const struct rig *g, uint64_t index, size_t *ret_n)
{
    uint64_t at = g->count;

    *ret_n = 0;
    while (at > 0 && g->log[at - 1].place.index >= index)
        *ret_n += g->log[--at].place.index == index;
    return &g->log[at];
}

/* Another leader has other entries from this index on. */
static void withdraw(struct rig *g, uint64_t from)
{
    uint8_t verdict[EVENTS] = { 0 };
    uint64_t content[EVENTS] = { 0 };

    for (; g->index >= from; g->index--) {
        size_t n;
        const struct dedupe_rig_event *e = events_of(g, g->index, &n);
        struct dedupe_events v = dedupe_rig_events(e, content, n);

        if (n > 0)
            dedupe_withdraw(g->d, &v, verdict, g->index);
        dedupe_rig_take_back(g, n);
    }
    dedupe_cut(g->d, from);
}

/* What the leader of then has at the next index; it is not entered yet. */
static uint64_t remember_others(struct rig *g, uint64_t first, uint16_t n)
{
    uint64_t at = g->count;

    g->index++;
    for (uint16_t s = 0; s < n; s++)
        dedupe_rig_remember(
            g, (struct dedupe_rig_event){
                   dedupe_rig_key(first + s), dedupe_rig_time(g), s, { g->index, s } });
    return at;
}

static void a_withdrawn_event_is_new_again_and_only_that(void **state)
{
    struct rig g;
    struct dedupe_place p, first[4];
    uint8_t verdict[4];
    uint64_t content[4] = { 10, 11, 12, 10 };
    struct dedupe_rig_event e[4] = { { dedupe_rig_key(1), 5, 10, { 0 } },
                                     { dedupe_rig_key(2), 5, 11, { 0 } },
                                     { dedupe_rig_key(3), 5, 12, { 0 } },
                                     { dedupe_rig_key(2), 5, 10, { 0 } } };
    struct dedupe_events v = dedupe_rig_events(e, content, 4);

    open_with(&g, 0);
    assert_int_equal(dedupe_rig_admit_at(&g, e[0].key, 5, 10), DEDUPE_NEW);
    dedupe_commit(g.d, 1);
    /* Of index 2: the first is a duplicate, the last one of the call itself. */
    assert_int_equal(dedupe_ready(g.d, 4), 0);
    assert_int_equal(dedupe_admit(g.d, &v, 2, &g, verdict, first), 2);
    assert_memory_equal(verdict, ((uint8_t[]){ 1, 0, 0, 2 }), 4);
    dedupe_withdraw(g.d, &v, verdict, 2);
    dedupe_cut(g.d, 2);
    assert_int_equal(dedupe_rig_find(&g, e[1].key, &p), 0);
    assert_int_equal(dedupe_rig_find(&g, e[2].key, &p), 0);
    assert_int_equal(dedupe_rig_find(&g, e[0].key, &p), 1);
    assert_int_equal(p.index, 1);
    assert_int_equal(dedupe_rig_stats(&g).events, 1);
    /* The index is to be had again. */
    assert_int_equal(dedupe_rig_admit_at(&g, e[2].key, 5, 12), DEDUPE_NEW);
    assert_int_equal(g.index, 2);
    dedupe_rig_check_all(&g);
    dedupe_rig_fini(&g);
}

static void what_is_withdrawn_is_not_written(void **state)
{
    struct rig g;
    struct dedupe_place p;

    open_with(&g, 320); /* 80 make a run */
    for (uint64_t i = 1; i <= 150; i++)
        assert_int_equal(dedupe_rig_admit(&g, dedupe_rig_key(i), i), DEDUPE_NEW);
    dedupe_commit(g.d, 70);
    assert_int_equal(dedupe_do_work(g.d), 0); /* a run is wanted up to 80 */
    withdraw(&g, 91);
    dedupe_commit(g.d, 90);
    dedupe_rig_settle(&g);
    assert_int_equal(dedupe_rig_stats(&g).runs, 1);
    assert_int_equal(dedupe_rig_stats(&g).covered_index, 90);
    assert_int_equal(dedupe_rig_stats(&g).events, 90);
    assert_int_equal(dedupe_rig_find(&g, dedupe_rig_key(91), &p), 0);
    assert_int_equal(dedupe_rig_admit(&g, dedupe_rig_key(91), 91), DEDUPE_NEW);
    dedupe_rig_restart(&g);
    dedupe_rig_check_all(&g);
    dedupe_rig_fini(&g);
}

/* A leader's table was full with what it had admitted, so a run was wanted up to the end of that.
 * The end has gone; the next leader's entries need the room all the same. */
static void a_run_that_was_wanted_up_to_what_has_gone_is_written(void **state)
{
    struct rig g;
    uint64_t at;
    int r;

    open_with(&g, 320);
    for (uint64_t i = 1; i <= 160; i++)
        assert_int_equal(dedupe_rig_admit(&g, dedupe_rig_key(i), i), DEDUPE_NEW);
    assert_int_equal(dedupe_ready(g.d, 1), -EAGAIN);
    dedupe_commit(g.d, 75);
    assert_int_equal(dedupe_do_work(g.d), 0);
    withdraw(&g, 76);
    for (uint64_t i = 0; i < 100; i++) {
        at = remember_others(&g, 1000 * (i + 1), 50);
        for (int tries = 0; (r = dedupe_rig_enter(&g, &at)) == -EAGAIN; tries++)
            assert_true(dedupe_do_work(g.d) > 0 && tries < 100);
        assert_int_equal(r, 0);
        dedupe_commit(g.d, g.index);
    }
    assert_true(dedupe_rig_stats(&g).runs > 0);
    dedupe_rig_check_all(&g);
    dedupe_rig_restart(&g);
    dedupe_rig_check_all(&g);
    dedupe_rig_fini(&g);
}

static void an_entry_is_entered_wholly_or_not_at_all_and_any_number_of_times(void **state)
{
    struct rig g;
    struct dedupe_place p;
    uint64_t at, again;

    open_with(&g, 400); /* 200 can wait for a run */
    for (uint64_t index = 1; index <= 4; index++) {
        at = remember_others(&g, index * 100, 50);
        again = at;
        assert_int_equal(dedupe_rig_enter(&g, &at), 0);
        assert_int_equal(dedupe_rig_enter(&g, &again), 0);
        assert_int_equal(dedupe_rig_stats(&g).events, index * 50);
        dedupe_commit(g.d, index);
    }
    at = remember_others(&g, 500, 50); /* the table is full, and nobody has written it */
    for (int i = 0; i < 3; i++) {
        assert_int_equal(dedupe_rig_enter(&g, &at), -EAGAIN);
        assert_int_equal(dedupe_rig_find(&g, dedupe_rig_key(500), &p), 0);
    }
    assert_int_equal(dedupe_rig_stats(&g).events, 200);
    while (dedupe_do_work(g.d) > 0)
        ;
    assert_int_equal(dedupe_rig_enter(&g, &at), 0);
    dedupe_commit(g.d, 5);
    dedupe_rig_check_all(&g);
    /* What a run covers, and what only the table has, may be given again. */
    for (at = 0; at < g.count;)
        assert_int_equal(dedupe_rig_enter(&g, &at), 0);
    assert_int_equal(dedupe_rig_stats(&g).events, 250);
    dedupe_rig_check_all(&g);
    dedupe_rig_restart(&g);
    dedupe_rig_check_all(&g);
    dedupe_rig_fini(&g);
}

/* The table is full with what this node has admitted, so the run waits for the commit of entries
 * that are to be applied: these must not ask for room. */
static void what_is_there_needs_no_room(void **state)
{
    struct rig g;

    open_with(&g, 400);
    for (uint64_t i = 1; i <= 200; i++)
        assert_int_equal(dedupe_rig_admit(&g, dedupe_rig_key(i), i), DEDUPE_NEW);
    assert_int_equal(dedupe_ready(g.d, 1), -EAGAIN);
    assert_int_equal(dedupe_do_work(g.d), 0);
    for (uint64_t at = 0; at < g.count;) {
        assert_int_equal(dedupe_rig_enter(&g, &at), 0);
        dedupe_commit(g.d, g.log[at - 1].place.index);
    }
    dedupe_rig_settle(&g);
    assert_int_equal(dedupe_rig_stats(&g).events, 200);
    dedupe_rig_check_all(&g);
    dedupe_rig_fini(&g);
}

static void a_full_disk_is_told_and_nothing_is_lost(void **state)
{
    struct rig g;
    struct rlimit old, none;
    int r, refused = 0;

    signal(SIGXFSZ, SIG_IGN);
    open_with(&g, 20000);
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &old), 0);
    none = old;
    none.rlim_cur = 8192;
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &none), 0);
    while (refused < 10) {
        uint64_t at = remember_others(&g, (g.index + 1) * 100, EVENTS), entered = at;

        r = dedupe_rig_enter(&g, &entered);
        assert_true(r == 0 || r == -ENOSPC || r == -EAGAIN);
        refused += r == -ENOSPC;
        if (r == 0) {
            dedupe_commit(g.d, g.index);
        } else {
            g.count = at;
            g.index--;
        }
        assert_true(dedupe_do_work(g.d) <= 0);
    }
    assert_true(g.count >= 9900);
    dedupe_rig_check_all(&g);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &old), 0);
    while (dedupe_do_work(g.d) != 0)
        ;
    assert_int_equal(dedupe_ready(g.d, EVENTS), 0);
    dedupe_rig_fini(&g);
}

/* Enters an entry of another node at the next index; where there is no other thread, what that
 * would do is done here. */
static void enter_random(struct rig *g, unsigned turn)
{
    uint64_t at = remember_others(g, 1ull << 50 | (uint64_t)turn << 16,
                                  (uint16_t)(1 + dedupe_rig_random(g) % EVENTS));
    int r;

    while ((r = dedupe_rig_enter(g, &at)) == -EAGAIN) {
        if (g->threads)
            sched_yield();
        else
            assert_true(dedupe_do_work(g->d) >= 0);
    }
    assert_int_equal(r, 0);
    dedupe_commit(g->d, g->index);
}

/* A node that leads, loses its place, follows and leads again. */
static void verdicts_agree_with_the_reference_through_cuts_and_terms(void **state)
{
    struct rig g;
    uint64_t cuts = 0;

    open_with(&g, 800);
    for (unsigned turn = 0; turn < 400; turn++) {
        uint64_t committed = g.index, blocks = dedupe_rig_random(&g) % 12;

        for (uint64_t i = 0; i < blocks; i++) {
            size_t n = 1 + dedupe_rig_random(&g) % EVENTS;

            /* With what is not committed the table may be full: no more then. */
            if (dedupe_ready(g.d, n) == -EAGAIN)
                break;
            dedupe_rig_admit_random(&g, n);
            if (dedupe_rig_random(&g) % 4 == 0)
                assert_true(dedupe_do_work(g.d) >= 0);
            if (dedupe_rig_random(&g) % 4 == 0)
                committed += dedupe_rig_random(&g) % (g.index - committed + 1);
            if (committed > 0)
                dedupe_commit(g.d, committed);
        }
        cuts += g.index > committed;
        withdraw(&g, committed + 1);
        for (uint64_t i = dedupe_rig_random(&g) % 4; i > 0; i--)
            enter_random(&g, turn * 4 + (unsigned)i);
        if (g.index > 0)
            dedupe_commit(g.d, g.index);
        if (turn % 50 == 49)
            dedupe_rig_restart(&g);
        if (turn % 50 == 9)
            dedupe_rig_check_all(&g);
    }
    assert_true(cuts > 100 && g.runs_written > 50);
    dedupe_rig_settle(&g);
    assert_int_equal(dedupe_rig_stats(&g).events, g.count);
    dedupe_rig_check_all(&g);
    dedupe_rig_fini(&g);
}

static atomic_bool stop;

static void *work(void *arg)
{
    while (!atomic_load(&stop)) {
        int r = dedupe_do_work(arg);

        assert_true(r >= 0);
        if (r == 0)
            sched_yield();
    }
    return NULL;
}

static void *look_up(void *arg)
{
    while (!atomic_load(&stop)) {
        int r = dedupe_look_up(arg);

        assert_true(r >= 0);
        if (r == 0)
            sched_yield();
    }
    return NULL;
}

/* The same with three threads; to be run under BUILD=tsan too. */
static void cuts_while_other_threads_write_and_look_up(void **state)
{
    struct rig g;
    pthread_t thread[2];

    open_with(&g, 800);
    g.threads = true;
    assert_int_equal(pthread_create(&thread[0], NULL, work, g.d), 0);
    assert_int_equal(pthread_create(&thread[1], NULL, look_up, g.d), 0);
    for (unsigned turn = 0; turn < 300; turn++) {
        uint64_t committed = g.index, at;
        size_t n;

        for (int i = 0; i < 10; i++) {
            if (dedupe_ready(g.d, EVENTS) == 0)
                dedupe_rig_admit_random(&g, EVENTS);
        }
        committed += (g.index - committed) / 2;
        if (committed > 0)
            dedupe_commit(g.d, committed);
        withdraw(&g, committed + 1);
        enter_random(&g, turn);
        /* And once more, as if read from the disk. */
        at = (uint64_t)(events_of(&g, g.index, &n) - g.log);
        assert_int_equal(dedupe_rig_enter(&g, &at), 0);
    }
    atomic_store(&stop, true);
    pthread_join(thread[0], NULL);
    pthread_join(thread[1], NULL);
    g.threads = false;
    dedupe_rig_check_all(&g);
    dedupe_rig_restart(&g);
    dedupe_rig_check_all(&g);
    assert_int_equal(dedupe_rig_stats(&g).events, g.count);
    dedupe_rig_fini(&g);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_withdrawn_event_is_new_again_and_only_that),
        cmocka_unit_test(what_is_withdrawn_is_not_written),
        cmocka_unit_test(a_run_that_was_wanted_up_to_what_has_gone_is_written),
        cmocka_unit_test(an_entry_is_entered_wholly_or_not_at_all_and_any_number_of_times),
        cmocka_unit_test(what_is_there_needs_no_room),
        cmocka_unit_test(a_full_disk_is_told_and_nothing_is_lost),
        cmocka_unit_test(verdicts_agree_with_the_reference_through_cuts_and_terms),
        cmocka_unit_test(cuts_while_other_threads_write_and_look_up),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
