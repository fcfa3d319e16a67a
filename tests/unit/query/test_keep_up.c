/*
 * test_keep_up.c - parts that follow a growing log decode each event once, answer as the model
 * does, and offer the same index that the job would build.
 */
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/job/budget.h"
#include "query/engine/keep_up.h"
#include "query/engine/share_lag.h"
#include "query/index/handover.h"
#include "query/index/make.h"
#include "query/index/stripes.h"
#include "tests/lib/query_model.h"

/* Hides or shows segment i. The open end follows the sealed ones. */
static void set_visible(const struct event_history *h, size_t i, bool is_visible)
{
    const struct sealed_segment *s = i < h->list.n ? &h->list.at[i] : &h->list.tail;
    char name[SEALED_NAME_BYTES], hidden[32];

    sealed_index_name(s->epoch, s->first, name);
    memcpy(strrchr(name, '.'), ".seg", 4);
    snprintf(hidden, sizeof hidden, "hidden-%zu", i);
    assert_int_equal(renameat(h->fd, is_visible ? hidden : name, h->fd, is_visible ? name : hidden),
                     0);
}

/* Returns the number of parts. */
static size_t query_up_to(struct rig *r, uint64_t last)
{
    struct part_list list;
    size_t n;

    assert_int_equal(parts_get(r->parts, last, &list), 0);
    for (size_t i = 0; i < list.n; i++)
        assert_int_equal(list.at[i]->first, i > 0 ? list.at[i - 1]->next : 1);
    assert_true(list.at[list.n - 1]->next > last);
    n = list.n;
    parts_put(&list);
    return n;
}

/* Leaves only the first segment, and begins with a user's query. */
static void begin_watching(struct rig *r)
{
    for (size_t i = 1; i <= r->h->list.n; i++)
        set_visible(r->h, i, false);
    assert_int_equal(parts_open(&r->parts, r->h->dir, true), 0);
    parts_watch(r->parts);
    query_up_to(r, 1);
}

/* Returns whether there is an offer for segment i, after comparing it with a new index. */
static bool check_offer(const struct event_history *h, size_t i, struct index_maker *m)
{
    const struct index *x = handover_borrow(&h->list.at[i]);
    struct index *made;

    assert_int_equal(index_make(h->fd, &h->list.at[i], m, &made), 0);
    if (x != NULL) {
        assert_int_equal(index_bytes(x), index_bytes(made));
        assert_memory_equal(x->image, made->image, index_bytes(made));
        handover_return(true);
    }
    index_close(made);
    return x != NULL;
}

static size_t check_offers(const struct event_history *h)
{
    struct index_maker m = { 0 };
    size_t n = 0;

    for (size_t i = 0; i < h->list.n; i++)
        n += check_offer(h, i, &m);
    index_maker_rest(&m);
    assert_int_equal(handover_bytes(), 0);
    return n;
}

static void each_event_is_decoded_once_and_not_by_a_query(void **state)
{
    struct rig *r = *state;
    struct sample_random s = { 1 };
    const uint64_t before = index_build_events_taken();
    struct query q = { .to_ns = UINT64_MAX };

    model_write_history(r, 1);
    begin_watching(r);
    for (size_t i = 0; i < r->h->list.n; i++) {
        while (q.last + 1 < r->h->list.at[i].next) {
            uint64_t taken;

            assert_true(parts_keep_up(r->parts, ++q.last, NULL));
            if (sample_below(&s, 3) == 0)
                continue;
            taken = index_build_events_taken();
            query_up_to(r, q.last);
            assert_int_equal(index_build_events_taken(), taken);
        }
        if (i % 4 == 0) {
            model_select_events(r, &q);
            model_expect_counts(r, &q, GROUP_SYMBOL);
            model_expect_events(r, &q, &s);
        }
        set_visible(r->h, i + 1, true);
    }
    q.last = r->h->at[r->h->n - 1].index;
    query_up_to(r, q.last);
    assert_int_equal(index_build_events_taken() - before, r->h->n);
    assert_int_equal(check_offers(r->h), r->h->list.n);
}

/* With so many symbols, only some indexes include the state of the scores. */
static void offers_stay_exact_if_the_watch_is_interrupted(void **state)
{
    struct rig *r = *state;

    event_history_write(r->h, 2, EVENTS, 500);
    begin_watching(r);
    for (size_t i = 0; i < r->h->list.n; i++) {
        const struct sealed_segment *s = &r->h->list.at[i];

        assert_true(parts_keep_up(r->parts, (s->first + s->next) / 2, NULL));
        assert_int_equal(handover_claimed(), s->first);
        if (i % 3 == 0) {
            assert_true(parts_unwatch(r->parts));
            assert_int_equal(handover_claimed(), 0);
            parts_watch(r->parts);
        }
        set_visible(r->h, i + 1, true);
        if (i % 4 == 1) /* the query sees the seal before it has read the rest */
            parts_look_again(r->parts);
        query_up_to(r, s->next - 1);
    }
    assert_in_range(check_offers(r->h), r->h->list.n / 2, r->h->list.n - 1);
}

/* So their stripes need not be transcoded again. */
static void runs_serve_a_sealed_segment_until_it_has_an_index_file(void **state)
{
    struct rig *r = *state;
    struct part_list before, after;

    model_write_history(r, 6);
    const struct sealed_segment *s = r->h->list.at;

    begin_watching(r);
    assert_int_equal(parts_get(r->parts, 1, &before), 0);
    set_visible(r->h, 1, true);
    assert_int_equal(parts_get(r->parts, s->next, &after), 0);
    assert_ptr_equal(after.at[0], before.at[0]);
    assert_true(after.at[0]->next < s->next && handover_bytes() > 0);
    parts_put(&before);
    parts_put(&after);
    assert_int_equal(index_save(r->h->fd, s, NULL), 0);
    parts_look_again(r->parts);
    assert_int_equal(parts_get(r->parts, s->next, &after), 0);
    assert_true(part_has_file(after.at[0]) && after.at[0]->next == s->next);
    assert_int_equal(handover_bytes(), 0);
    parts_put(&after);
}

static void the_nodes_own_query_offers_its_indexes_and_leaves_no_claim(void **state)
{
    struct rig *r = *state;

    model_write_history(r, 3);
    assert_int_equal(parts_open(&r->parts, r->h->dir, true), 0);
    query_up_to(r, r->h->list.tail.first);
    assert_int_equal(parts_watched_ns(r->parts), 0);
    assert_int_equal(handover_claimed(), 0);
    assert_int_equal(check_offers(r->h), r->h->list.n);
}

static void a_failover_ends_the_offers_and_a_borrowed_index_stays_valid(void **state)
{
    struct rig *r = *state;
    const struct index *x;
    uint64_t taken;

    model_write_history(r, 4);
    assert_int_equal(parts_open(&r->parts, r->h->dir, true), 0);
    parts_watch(r->parts);
    query_up_to(r, r->h->list.tail.first);
    x = handover_borrow(&r->h->list.at[0]);
    assert_non_null(x);
    parts_follow(r->parts, 1);
    assert_int_equal(handover_bytes(), 0);
    assert_int_equal(index_check(x), 0);
    handover_return(true);
    /* Building everything again is left to the job, or to the next query. */
    taken = index_build_events_taken();
    assert_true(parts_keep_up(r->parts, r->h->list.tail.first, NULL));
    assert_int_equal(index_build_events_taken(), taken);
    assert_int_equal(handover_claimed(), 0);
}

/* Builds an index of the run's records from the log, and compares every byte. */
static void check_run(const struct part *run, struct sealed_walk *w, struct risk *risk,
                      struct index_filling *filling)
{
    struct log_record record;
    struct index_build *b = NULL;
    const void *payload;
    uint64_t offset;
    struct index *made;

    assert_int_equal(index_build_begin(&b, run->segment.epoch, run->first), 0);
    while (w->index < run->next) {
        assert_int_equal(sealed_walk_next(w, &record, &payload, &offset), 1);
        assert_int_equal(index_build_add_scoring(b, &record, payload, offset, risk), 0);
        const struct block_header *block = payload;

        if (index_fill(filling, record.type == LOG_EVENTS ? block->events : 0,
                       record.payload_bytes))
            assert_int_equal(w->index, run->next);
    }
    assert_int_equal(index_build_write(b, run->first, w->digest, &made), 0);
    assert_int_equal(index_bytes(run->memory), index_bytes(made));
    assert_memory_equal(run->memory->image, made->image, index_bytes(made));
    index_build_close(b);
    index_close(made);
}

/* Writes an open end with more events than fit into one run. Returns its last record. */
static uint64_t write_large_segment(struct event_history *h)
{
    struct sample_random s = { 5 };
    struct event_log l;
    uint64_t last;

    event_log_open(&l, h->dir, 32u << 20);
    for (unsigned i = 0; i < 100000; i++) {
        char name[16];

        snprintf(name, sizeof name, "N%u", i / 1000 + (unsigned)sample_below(&s, 20));
        if (i % 500 == 499)
            event_log_flush(&l);
        event_log_add(&l,
                      &(struct event_log_event){ .type = 1 + i % 2,
                                                 .source = name,
                                                 .id = "x",
                                                 .symbol = name,
                                                 .time_ns = START + sample_below(&s, 3 * MINUTE),
                                                 .price = i % 97,
                                                 .size = i });
    }
    last = event_log_index(&l);
    event_log_close(&l);
    h->fd = open(h->dir, O_RDONLY | O_DIRECTORY);
    assert_int_equal(sealed_list_read(&h->list, h->fd), 0);
    return last;
}

static void runs_and_their_merges_equal_indexes_that_are_built_from_the_log(void **state)
{
    struct rig *r = *state;
    struct part_list list;
    struct sealed_walk w;
    struct index_filling filling = { 0 };
    struct risk *risk;
    uint64_t last;

    last = write_large_segment(r->h);
    begin_watching(r);
    for (uint64_t i = 2; i < last / 4; i++) {
        assert_in_range(query_up_to(r, i), 1, 16);
        if (i == 12) { /* the next merge has to read the log */
            assert_true(parts_unwatch(r->parts));
            parts_watch(r->parts);
        }
    }
    assert_int_equal(parts_get(r->parts, last, &list), 0);
    assert_int_equal(sealed_walk_open(&w, r->h->fd, &r->h->list.tail, true), 0);
    w.segment.next = last + 1;
    assert_int_equal(risk_open(&risk, 1, NULL), 0);
    for (size_t i = 0; i < list.n; i++) {
        assert_int_equal(filling.stripe, i); /* each full stripe is one run */
        check_run(list.at[i], &w, risk, &filling);
    }
    assert_true(filling.stripe == 3 && list.n == 4);
    assert_int_equal(w.index, last + 1);
    risk_close(risk);
    sealed_walk_close(&w);
    parts_put(&list);
}

/* Half of the segments have index files. */
static void a_shares_lag_has_its_later_events_and_the_time_of_the_first(void **state)
{
    struct rig *r = *state;
    struct backlog b;

    model_write_history(r, 7);
    for (size_t i = 0; i < r->h->list.n / 2; i++)
        assert_int_equal(index_save(r->h->fd, &r->h->list.at[i], NULL), 0);
    assert_int_equal(parts_open(&r->parts, r->h->dir, false), 0);
    assert_int_equal(backlog_open(&b, r->parts, UINT64_MAX), 0);
    for (size_t from = 0; from < r->h->n; from += 397) {
        struct share_lags l = { .shares = 3,
                                .deadline_ns = UINT64_MAX,
                                .exact_until_ns = UINT64_MAX };
        struct share_lag wanted[3] = { 0 };

        for (uint32_t k = 0; k < l.shares; k++) {
            const struct event_known *e = &r->h->at[(from + k * 150) % r->h->n];

            l.at[k] = (struct ingestion_id){ .index = e->index, .slot = e->slot };
            while (++e < r->h->at + r->h->n) {
                if (hash_symbol(e->symbol, strlen(e->symbol)) % l.shares != k)
                    continue;
                wanted[k].events++;
                wanted[k].since_ns = wanted[k].since_ns ?: model_record_ns(e->index);
            }
        }
        assert_int_equal(share_lag_count(&b, &l), 0);
        assert_int_equal(l.estimated, 0);
        assert_memory_equal(l.of, wanted, sizeof wanted);
    }
    backlog_close(&b);
}

static uint64_t measure_nothing(void) { return 0; }

/* The budget never has room for a query to index a sealed segment. */
static void make_tight(void)
{
    budget_start(&(struct budget_config){ .limit_bytes = 1u << 30,
                                          .index_bytes = 1u << 30,
                                          .is_tight = true,
                                          .measure = measure_nothing });
}

static void a_tight_node_makes_exact_runs(void **state)
{
    make_tight();
    runs_and_their_merges_equal_indexes_that_are_built_from_the_log(state);
    budget_start(&(struct budget_config){ 0 });
}

static void a_query_without_memory_needs_only_the_indexes_up_to_its_end(void **state)
{
    static const struct reservation impatient = { .user = BUDGET_QUERIES };
    struct rig *r = *state;
    struct query q = { .to_ns = UINT64_MAX };
    struct index_maker m = { 0 };
    struct part_list list;

    model_write_history(r, 5);
    assert_int_equal(parts_open(&r->parts, r->h->dir, true), 0);
    make_tight();
    budget_enter(&impatient);
    for (size_t i = 0; i < r->h->list.n; i++) {
        assert_int_equal(parts_get(r->parts, r->h->list.at[i].first, &list), BUDGET_SHORT);
        assert_int_equal(handover_claimed(), 0);
        assert_int_equal(index_save(r->h->fd, &r->h->list.at[i], &m), 0);
        query_up_to(r, r->h->list.at[i].next - 1);
    }
    index_maker_rest(&m);
    q.last = r->h->at[r->h->n - 1].index;
    query_up_to(r, q.last);
    assert_true(parts_shed(r->parts));
    model_select_events(r, &q);
    model_expect_counts(r, &q, GROUP_SYMBOL);
    budget_enter(NULL);
    budget_start(&(struct budget_config){ 0 });
    for (size_t i = 0; i < r->h->list.n; i++) /* a tight node's files have the usual bytes */
        assert_int_equal(index_verify(r->h->fd, &r->h->list.at[i], NULL), 0);
}

int main(void)
{
#define KEEP_UP_TEST(f) cmocka_unit_test_setup_teardown(f, model_begin, model_end)
    const struct CMUnitTest tests[] = {
        KEEP_UP_TEST(each_event_is_decoded_once_and_not_by_a_query),
        KEEP_UP_TEST(offers_stay_exact_if_the_watch_is_interrupted),
        KEEP_UP_TEST(runs_serve_a_sealed_segment_until_it_has_an_index_file),
        KEEP_UP_TEST(the_nodes_own_query_offers_its_indexes_and_leaves_no_claim),
        KEEP_UP_TEST(a_failover_ends_the_offers_and_a_borrowed_index_stays_valid),
        KEEP_UP_TEST(runs_and_their_merges_equal_indexes_that_are_built_from_the_log),
        KEEP_UP_TEST(a_shares_lag_has_its_later_events_and_the_time_of_the_first),
        KEEP_UP_TEST(a_tight_node_makes_exact_runs),
        KEEP_UP_TEST(a_query_without_memory_needs_only_the_indexes_up_to_its_end),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
