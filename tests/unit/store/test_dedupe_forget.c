/*
 * test_dedupe_forget.c - the dedupe index of a log whose beginning moves, against a plain map in
 * memory. Two indexes get the same calls. Their tables and runs differ in size, one of them
 * restarts, loses files and merges at other times than the other, and both must answer like the
 * map after every step.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <dirent.h>
#include <errno.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/lib/dedupe_rig.h"

#define IDS     3000u /* few, so that forgotten events come again */
#define CALL    40u
#define INDEXES 2u
#define SECOND  1000000000ull

/* An entry of the log: events, or where the log begins from now on. */
struct logged {
    struct dedupe_rig_event event[CALL];
    uint64_t content[CALL];
    uint32_t id[CALL];
    size_t n;
    uint64_t first; /* 0: it does not move the beginning */
};

/* Events that are to be admitted. */
struct call {
    struct logged events;
    bool asked[INDEXES], answered[INDEXES]; /* they are looked up; not given again since */
};

struct model {
    struct rig g[INDEXES];
    struct logged *log; /* log[i] has index i */
    uint64_t index, committed, room;
    uint64_t first;                      /* the committed beginning */
    struct call call[2];                 /* the next events, and some that wait for long */
    struct dedupe_rig_event id[IDS];     /* place.index 0: it never came, or was cut off */
    uint64_t forgotten_again, looked_up; /* what the steps have met */
};

static uint64_t draw(struct model *m, uint64_t below)
{
    return dedupe_rig_random(&m->g[0]) % below;
}

static bool is_held(const struct model *m, uint32_t id)
{
    return m->id[id].place.index > 0 && m->id[id].place.index >= m->first;
}

/* Some of a few neighbours. */
static void receive(struct model *m, struct call *c)
{
    uint32_t from = (uint32_t)draw(m, IDS);
    struct logged *l = &c->events;

    l->n = 1 + draw(m, CALL);
    for (size_t i = 0; i < l->n; i++) {
        l->id[i] = (uint32_t)(from + draw(m, 200)) % IDS;
        l->event[i] = m->id[l->id[i]];
        l->content[i] = draw(m, 10) == 0;
    }
}

static void model_open(struct model *m, uint64_t filter_bytes)
{
    static const uint64_t table_keys[INDEXES] = { 640, 4000 }, run_keys[INDEXES] = { 0, 2500 };

    memset(m, 0, sizeof *m);
    m->first = 1;
    for (unsigned i = 0; i < INDEXES; i++) {
        struct rig *g = &m->g[i];

        dedupe_rig_make(g);
        g->config.table_keys_max = table_keys[i];
        g->config.run_keys_max = run_keys[i];
        g->config.filter_bytes_max = filter_bytes;
        dedupe_rig_open(g);
    }
    for (uint32_t id = 0; id < IDS; id++) {
        m->id[id].key = dedupe_rig_key(id);
        m->id[id].timestamp_ns = 20000 * SECOND + draw(m, 100 * SECOND);
    }
    receive(m, &m->call[0]);
    receive(m, &m->call[1]);
}

static void model_close(struct model *m)
{
    for (unsigned i = 0; i < INDEXES; i++)
        dedupe_rig_fini(&m->g[i]);
    free(m->log);
}

static struct logged *log_add(struct model *m)
{
    if (m->index + 2 > m->room) {
        m->room = 2 * m->room + 1024;
        m->log = realloc(m->log, m->room * sizeof *m->log);
        assert_non_null(m->log);
    }
    m->log[++m->index] = (struct logged){ .n = 0 };
    return &m->log[m->index];
}

/* --- what a node does ---------------------------------------------------------------------------
 */

static void apply(struct rig *g, const struct logged *l, uint64_t index)
{
    dedupe_commit(g->d, index);
    if (l->first > 0)
        dedupe_forget(g->d, l->first);
}

static void commit_to(struct model *m, uint64_t index)
{
    while (m->committed < index) {
        const struct logged *l = &m->log[++m->committed];

        for (unsigned i = 0; i < INDEXES; i++)
            apply(&m->g[i], l, m->committed);
        if (l->first > m->first)
            m->first = l->first;
    }
}

/* Some steps of each of the other two threads. */
static void work(struct rig *g, uint64_t steps)
{
    for (; steps > 0 && !g->threads; steps--)
        assert_true(dedupe_do_work(g->d) >= 0 && dedupe_look_up(g->d) >= 0);
}

/* An index may wait for the commit of what was admitted. */
static void make_room(struct model *m, size_t n)
{
    for (unsigned i = 0; i < INDEXES; i++) {
        int r;

        while ((r = dedupe_ready(m->g[i].d, n)) == -EAGAIN) {
            commit_to(m, m->index);
            work(&m->g[i], 1);
            sched_yield();
        }
        assert_int_equal(r, 0);
    }
}

/* The map's answer for one event: also enters it if it is new. */
static uint8_t decide(struct model *m, uint32_t id, uint64_t content, struct dedupe_place place,
                      struct dedupe_place *ret_first)
{
    struct dedupe_rig_event *e = &m->id[id];

    if (is_held(m, id)) {
        *ret_first = e->place;
        return e->content == content ? DEDUPE_DUPLICATE : DEDUPE_CONFLICT;
    }
    m->forgotten_again += e->place.index > 0;
    e->place = *ret_first = place;
    e->content = content;
    return DEDUPE_NEW;
}

static void hear_answers(struct model *m, unsigned i)
{
    struct call *c;

    while ((c = dedupe_looked_up(m->g[i].d)) != NULL)
        c->answered[i] = true;
}

/* As dedupe_admit(), after the answer to the last call's questions. */
static int admit_to(struct model *m, unsigned i, struct call *c, uint8_t *verdict,
                    struct dedupe_place *first)
{
    struct dedupe_events v = dedupe_rig_events(c->events.event, c->events.content, c->events.n);
    struct rig *g = &m->g[i];
    int r;

    for (hear_answers(m, i); c->asked[i] && !c->answered[i]; hear_answers(m, i)) {
        assert_true(g->threads || dedupe_look_up(g->d) >= 0);
        sched_yield();
    }
    r = dedupe_admit(g->d, &v, m->index + 1, c, verdict, first);
    c->asked[i] = r == -EINPROGRESS;
    c->answered[i] = false;
    m->looked_up += r == -EINPROGRESS;
    return r;
}

/* The events are given to each index that can decide them only later: the answers may be out of
 * date by then. Events that are decided at once are taken back. */
static void admit_in_vain(struct model *m, struct call *c)
{
    struct dedupe_events v = dedupe_rig_events(c->events.event, c->events.content, c->events.n);
    struct dedupe_place first[CALL];
    uint8_t verdict[CALL];

    make_room(m, c->events.n);
    for (unsigned i = 0; i < INDEXES; i++) {
        int r = c->asked[i] ? -EINPROGRESS : admit_to(m, i, c, verdict, first);

        if (r > 0)
            dedupe_withdraw(m->g[i].d, &v, verdict, m->index + 1);
        if (r >= 0)
            dedupe_cut(m->g[i].d, m->index + 1);
    }
}

static void admit(struct model *m, struct call *c)
{
    const size_t n = c->events.n;
    struct dedupe_place want[CALL], first[CALL];
    uint8_t verdict[CALL], wanted[CALL];
    struct logged *l;
    int r;

    make_room(m, n);
    l = log_add(m);
    for (size_t i = 0; i < n; i++) {
        uint32_t id = c->events.id[i];

        wanted[i] = decide(m, id, c->events.content[i],
                           (struct dedupe_place){ m->index, (uint16_t)l->n }, &want[i]);
        if (wanted[i] != DEDUPE_NEW)
            continue;
        l->id[l->n] = id;
        l->content[l->n] = c->events.content[i];
        l->event[l->n++] = m->id[id];
    }
    m->index--;
    for (unsigned i = 0; i < INDEXES; i++) {
        while ((r = admit_to(m, i, c, verdict, first)) == -EINPROGRESS) {
        }
        assert_int_equal(r, l->n);
        assert_memory_equal(verdict, wanted, n);
        for (size_t k = 0; k < n; k++) {
            assert_int_equal(first[k].index, want[k].index);
            assert_int_equal(first[k].slot, want[k].slot);
        }
    }
    m->index++;
    receive(m, c);
}

/* Mostly so that more is left than the tables hold, and seldom nothing. */
static void forget(struct model *m)
{
    uint64_t left = draw(m, 20) == 0 ? draw(m, 10) : 100 + draw(m, 500);

    log_add(m)->first = m->committed > left ? m->committed + 1 - left : 1;
}

/* The map, as the log has it up to m->index. */
static void remember(struct model *m)
{
    for (uint32_t id = 0; id < IDS; id++)
        m->id[id].place = (struct dedupe_place){ 0, 0 };
    m->first = 1;
    for (uint64_t at = 1; at <= m->index; at++) {
        const struct logged *l = &m->log[at];

        m->first = at <= m->committed && l->first > m->first ? l->first : m->first;
        for (size_t i = 0; i < l->n; i++)
            m->id[l->id[i]] = l->event[i];
    }
}

/* The node stops leading, and the next leader has only the committed entries. */
static void cut(struct model *m)
{
    static const uint8_t new[CALL] = { DEDUPE_NEW };

    for (unsigned i = 0; i < INDEXES; i++) {
        for (uint64_t at = m->index; at > m->committed; at--) {
            const struct logged *l = &m->log[at];
            struct dedupe_events v = dedupe_rig_events(l->event, l->content, l->n);

            if (l->n > 0)
                dedupe_withdraw(m->g[i].d, &v, new, at);
        }
        dedupe_cut(m->g[i].d, m->committed + 1);
    }
    m->index = m->committed;
    remember(m);
}

static void enter(struct rig *g, const struct logged *l, uint64_t index)
{
    struct dedupe_events v = dedupe_rig_events(l->event, l->content, l->n);
    int r = 0;

    while (l->n > 0 && (r = dedupe_enter(g->d, &v, index)) == -EAGAIN) {
        assert_true(g->threads || dedupe_do_work(g->d) > 0);
        sched_yield();
    }
    assert_int_equal(r, 0);
}

/* An entry of another leader. It has applied all that its log has. */
static void follow(struct model *m)
{
    uint32_t from = (uint32_t)draw(m, IDS);
    struct dedupe_place first;
    struct logged *l;

    commit_to(m, m->index);
    l = log_add(m);
    for (uint32_t i = 0; i < CALL; i++) {
        uint32_t id = (from + i) % IDS;

        if (is_held(m, id))
            continue;
        (void)decide(m, id, 0, (struct dedupe_place){ m->index, (uint16_t)l->n }, &first);
        l->id[l->n] = id;
        l->content[l->n] = 0;
        l->event[l->n++] = m->id[id];
    }
    for (unsigned i = 0; i < INDEXES; i++)
        enter(&m->g[i], l, m->index);
    commit_to(m, m->index);
}

/* Removes a file of the index: a run, or MANIFEST. */
static void lose_file(struct model *m, const struct rig *g)
{
    char path[2 * RIG_DIR_BYTES + 256] = "";
    DIR *dir = opendir(g->dir);
    struct dirent *e;
    uint64_t n = 0;

    assert_non_null(dir);
    while ((e = readdir(dir)) != NULL)
        if (e->d_name[0] != '.' && draw(m, ++n) == 0)
            snprintf(path, sizeof path, "%s/%s", g->dir, e->d_name);
    closedir(dir);
    assert_int_equal(unlink(path), 0);
}

/* As a node: what it knows of the beginning is from a checkpoint, and the entries since then are
 * applied again. */
static void start(struct model *m, struct rig *g, uint64_t checkpoint)
{
    uint64_t first = 1, from;

    for (uint64_t at = 1; at <= checkpoint; at++)
        first = m->log[at].first > first ? m->log[at].first : first;
    g->config.log_first_index = first;
    g->index = m->index;
    m->call[0].asked[g - m->g] = m->call[1].asked[g - m->g] = false;
    dedupe_rig_open_only(g);
    assert_true(g->covered + 1 >= first);
    from = g->covered < checkpoint ? g->covered : checkpoint;
    for (uint64_t at = from + 1; at <= m->index; at++) {
        enter(g, &m->log[at], at);
        apply(g, &m->log[at], at);
    }
}

static void restart(struct model *m)
{
    struct rig *g = &m->g[draw(m, INDEXES)];

    commit_to(m, m->index);
    dedupe_rig_close(g);
    if (draw(m, 4) == 0)
        lose_file(m, g);
    start(m, g, m->index - draw(m, m->index < 100 ? m->index + 1 : 100));
}

/* A forced failover: the other region goes on without the last entries, although this one had
 * committed them. */
static void roll_back(struct model *m, uint64_t last)
{
    for (unsigned i = 0; i < INDEXES; i++) {
        dedupe_rig_close(&m->g[i]);
        m->g[i].config.log_first_index = 0;
        m->g[i].index = last;
        dedupe_rig_open_only(&m->g[i]);
        dedupe_rig_close(&m->g[i]);
    }
    m->index = m->committed = last;
    remember(m);
    for (unsigned i = 0; i < INDEXES; i++)
        start(m, &m->g[i], last - draw(m, last < 100 ? last + 1 : 100));
}

/* How many events wait to be written: all above the runs, forgotten or not. */
static void check_waiting(const struct model *m, struct rig *g)
{
    struct dedupe_stats s;
    uint64_t n = 0;

    if (dedupe_ready(g->d, 0) == 0 && !g->threads) {
        s = dedupe_rig_stats(g);
        for (uint64_t at = s.covered_index + 1; at <= m->index; at++)
            n += m->log[at].n;
        assert_int_equal(s.events_in_memory, n);
    }
}

static void check(struct model *m, uint32_t from, uint32_t n)
{
    for (unsigned i = 0; i < INDEXES; i++)
        check_waiting(m, &m->g[i]);
    for (uint32_t k = 0; k < n; k++) {
        uint32_t id = (from + k) % IDS;

        for (unsigned i = 0; i < INDEXES; i++) {
            struct dedupe_place p = { 0, 0 };

            assert_int_equal(dedupe_rig_find(&m->g[i], m->id[id].key, &p), is_held(m, id));
            assert_int_equal(p.index, is_held(m, id) ? m->id[id].place.index : 0);
            assert_int_equal(p.slot, is_held(m, id) ? m->id[id].place.slot : 0);
        }
    }
}

/* --- the tests ----------------------------------------------------------------------------------
 */

static void steps(struct model *m, unsigned n, bool restarts)
{
    for (unsigned i = 0; i < n; i++) {
        uint64_t kind = draw(m, 100);

        if (kind < 15)
            admit_in_vain(m, &m->call[1]);
        else if (kind < 60)
            admit(m, &m->call[kind < 20]);
        else if (kind < 75)
            commit_to(m, m->committed + draw(m, m->index - m->committed + 1));
        else if (kind < 85)
            forget(m);
        else if (kind < 90)
            follow(m);
        else if (kind < 94)
            cut(m);
        else if (kind < 96 && restarts)
            restart(m);
        else if (kind == 96 && restarts && draw(m, 4) == 0)
            roll_back(m, m->committed - draw(m, m->committed < 50 ? m->committed + 1 : 50));
        for (unsigned k = 0; k < INDEXES; k++)
            work(&m->g[k], draw(m, 6));
        check(m, (uint32_t)draw(m, IDS), 10);
    }
    commit_to(m, m->index);
    check(m, 0, IDS);
}

static atomic_bool stop;

static void *work_always(void *d)
{
    while (!atomic_load(&stop)) {
        assert_true(dedupe_do_work(d) >= 0);
        sched_yield();
    }
    return NULL;
}

static void *look_up_always(void *d)
{
    while (!atomic_load(&stop)) {
        assert_true(dedupe_look_up(d) >= 0);
        sched_yield();
    }
    return NULL;
}

static void two_indexes_answer_like_the_map_after_every_step(void **state)
{
    static struct model m;

    for (unsigned seed = 1; seed <= 3; seed++) {
        (void)state;
        model_open(&m, seed == 2 ? 200 << 10 : 0);
        m.g[0].seed = (uint64_t)seed << 40;
        steps(&m, 3000, true);
        assert_true(m.forgotten_again > 1000);
        model_close(&m);
        assert_true(m.looked_up > 100);
    }
}

/* Two threads for each index, as in a node; to be run under BUILD=tsan too. */
static void so_they_do_while_other_threads_write_and_look_up(void **state)
{
    static struct model m;
    pthread_t thread[2 * INDEXES];

    (void)state;
    model_open(&m, 0);
    atomic_store(&stop, false);
    for (unsigned i = 0; i < INDEXES; i++) {
        m.g[i].threads = true;
        assert_int_equal(pthread_create(&thread[2 * i], NULL, work_always, m.g[i].d), 0);
        assert_int_equal(pthread_create(&thread[2 * i + 1], NULL, look_up_always, m.g[i].d), 0);
    }
    steps(&m, 1500, false);
    atomic_store(&stop, true);
    for (unsigned i = 0; i < 2 * INDEXES; i++)
        pthread_join(thread[i], NULL);
    model_close(&m);
}

/* All that is committed, without any look-up. */
static void write_all(struct rig *g)
{
    int r;

    dedupe_commit(g->d, g->index);
    do {
        r = dedupe_do_work(g->d);
        assert_true(r >= 0 && dedupe_ready(g->d, 0) == 0);
    } while (r > 0);
}

/* n new events, so that the table has no others. */
static void fill(struct rig *g, uint64_t from, uint64_t n)
{
    for (uint64_t i = from; i < from + n; i++)
        assert_int_equal(dedupe_rig_admit_at(g, dedupe_rig_key(i), g->now_ns += 1000, i),
                         DEDUPE_NEW);
    write_all(g);
}

static void open_small(struct rig *g)
{
    dedupe_rig_make(g);
    g->config.table_keys_max = 320;
    dedupe_rig_open(g);
}

static void answer(struct rig *g)
{
    while (dedupe_looked_up(g->d) == NULL)
        assert_true(dedupe_look_up(g->d) > 0);
}

/* A call that asks twice takes the first answer along. Meanwhile the event that it had found was
 * forgotten, came again, and is only in a file now. */
static void an_answer_about_a_forgotten_event_is_not_taken_for_the_next_one(void **state)
{
    struct dedupe_rig_event e[2] = { { dedupe_rig_key(1 << 20), 1000, 7, { 0 } },
                                     { dedupe_rig_key(1 << 21), 1000, 7, { 0 } } };
    uint64_t content[2] = { 7, 7 }, again;
    struct dedupe_events v = dedupe_rig_events(e, content, 2);
    struct dedupe_place first[2];
    uint8_t verdict[2] = { 0 };
    struct rig g;

    (void)state;
    open_small(&g);
    assert_int_equal(dedupe_rig_admit_at(&g, e[0].key, 1000, 7), DEDUPE_NEW);
    fill(&g, 0, 1000);
    assert_int_equal(dedupe_admit(g.d, &v, g.index + 1, e, verdict, first), -EINPROGRESS);
    answer(&g);
    fill(&g, 1000, 1000); /* the answer about the other event does not hold any more */
    assert_int_equal(dedupe_admit(g.d, &v, g.index + 1, e, verdict, first), -EINPROGRESS);
    dedupe_forget(g.d, 2);
    again = ++g.index;
    v.n = 1;
    assert_int_equal(dedupe_enter(g.d, &v, again), 0); /* from another leader */
    v.n = 2;
    fill(&g, 2000, 1000);
    answer(&g);
    assert_int_equal(dedupe_admit(g.d, &v, g.index + 1, e, verdict, first), 1);
    assert_memory_equal(verdict, ((uint8_t[]){ DEDUPE_DUPLICATE, DEDUPE_NEW }), 2);
    assert_int_equal(first[0].index, again);
    dedupe_rig_fini(&g);
}

/* Three events of one id, with different timestamps, in one run. */
static void an_id_is_found_by_the_first_event_that_is_left(void **state)
{
    struct key128 key = dedupe_rig_key(1 << 20);
    struct dedupe_place p;
    uint64_t index[3];
    struct rig g;

    (void)state;
    open_small(&g);
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(dedupe_rig_admit_at(&g, key, g.now_ns += 1000, i), DEDUPE_NEW);
        index[i] = g.index;
        fill(&g, 1000 * i, 1000);
    }
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(dedupe_rig_find(&g, key, &p), 1);
        assert_int_equal(p.index, index[i]);
        dedupe_forget(g.d, index[i] + 1);
    }
    assert_int_equal(dedupe_rig_find(&g, key, &p), 0);
    dedupe_rig_fini(&g);
}

static void files_with_nothing_else_are_removed(void **state)
{
    struct rig g;

    (void)state;
    dedupe_rig_make(&g);
    g.config.table_keys_max = 320;
    g.config.run_keys_max = 1000;
    dedupe_rig_open(&g);
    fill(&g, 0, 10000);
    for (uint64_t first = 1; first < 10000; first += 500) {
        dedupe_forget(g.d, first);
        write_all(&g);
        assert_int_equal(dedupe_rig_files(&g), dedupe_rig_stats(&g).runs + 1); /* and MANIFEST */
    }
    assert_true(dedupe_rig_stats(&g).events < 500 + 1000);
    dedupe_forget(g.d, g.index + 1);
    write_all(&g);
    assert_true(dedupe_rig_stats(&g).runs == 0);
    g.config.log_first_index = g.index + 1;
    dedupe_rig_close(&g);
    dedupe_rig_open_only(&g);
    assert_int_equal(g.covered, g.index);
    dedupe_rig_fini(&g);
}

/* Else each start would read all segments that a quiet node has ever written. */
static void few_events_in_many_segments_make_a_run(void **state)
{
    struct rig g;

    (void)state;
    dedupe_rig_make(&g);
    dedupe_rig_open(&g);
    for (unsigned i = 1; i <= 2 * DEDUPE_SEALS_MAX + 1; i++) {
        assert_int_equal(dedupe_rig_admit(&g, dedupe_rig_key(i), i), DEDUPE_NEW);
        dedupe_rig_commit(&g, g.index);
        dedupe_sealed(g.d);
        dedupe_rig_settle(&g);
        assert_int_equal(dedupe_rig_stats(&g).covered_index, i - i % DEDUPE_SEALS_MAX);
    }
    dedupe_rig_restart(&g);
    assert_int_equal(g.covered, 2 * DEDUPE_SEALS_MAX);
    dedupe_rig_check_all(&g);
    dedupe_rig_fini(&g);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(two_indexes_answer_like_the_map_after_every_step),
        cmocka_unit_test(so_they_do_while_other_threads_write_and_look_up),
        cmocka_unit_test(an_answer_about_a_forgotten_event_is_not_taken_for_the_next_one),
        cmocka_unit_test(an_id_is_found_by_the_first_event_that_is_left),
        cmocka_unit_test(files_with_nothing_else_are_removed),
        cmocka_unit_test(few_events_in_many_segments_make_a_run),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
