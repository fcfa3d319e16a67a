/*
 * test_aside.c - blocks whose events the app looks up wait aside: nobody else waits for a late one,
 * for another only its own worker or node, and each comes home once, whatever happens meanwhile.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "proto/wire.pb.h"
#include "tests/lib/alloc_guard.h"
#include "tests/lib/node_rig.h"

static void lead(void)
{
    node_rig_start(true);
    for (unsigned i = 0; i < 1000 && t.c->lead != LEAD_READY; i++)
        node_rig_later_ms(1);
    assert_int_equal(t.c->lead, LEAD_READY);
}

static void submit(unsigned i, bool late)
{
    t.block[i]->late = late;
    node_rig_submit(i);
    node_rig_turn();
}

/* With the app until give_back(). */
static void submit_for_look_up(unsigned i, bool late)
{
    const unsigned taken = t.taken_n;

    t.looks_up = true;
    submit(i, late);
    t.looks_up = false;
    assert_int_equal(t.taken_n, taken + 1);
    assert_ptr_equal(t.taken[taken], t.block[i]);
}

static void give_back(unsigned i)
{
    t.looked_up = t.block[i];
    node_rig_turn();
    assert_null(t.looked_up);
}

/* The next one that comes home: decided, behind the entry `after`. Returns its entry. */
static uint64_t home(unsigned i, uint64_t after)
{
    assert_ptr_equal(node_rig_answer(), t.block[i]);
    assert_int_equal(t.block[i]->accepted, EVENTS);
    assert_true(t.block[i]->index > after);
    return t.block[i]->index;
}

/* Block `id` of node OTHER, in that place of its sendings. */
static void ask(uint64_t id, uint32_t place)
{
    static uint8_t body[PEER_FORWARD_MAX] __attribute__((aligned(8)));
    struct iovec iov[PEER_FORWARD_IOVS];
    struct peer_forward head;
    size_t bytes = 0;

    node_rig_fill(t.foreign, OTHER, id * 1000);
    peer_forward_put(&head, t.foreign, 5, id, iov);
    head.place = place;
    for (unsigned i = 0; i < PEER_FORWARD_IOVS; bytes += iov[i++].iov_len)
        memcpy(body + bytes, iov[i].iov_base, iov[i].iov_len);
    assert_int_equal(node_receive(t.c, OTHER, PEER_FORWARD, body, bytes), 0);
    node_rig_turn();
}

/* What OTHER was told last, of this block. */
static void told(uint64_t id, enum peer_outcome outcome)
{
    const struct peer_exception *x;
    const struct peer_forwarded *h;

    assert_true(t.posts > 0);
    assert_int_equal(
        peer_forwarded_get(&h, &x, t.sent[t.posts - 1].body, t.sent[t.posts - 1].bytes), 0);
    assert_int_equal(h->id, id);
    assert_int_equal(h->outcome, outcome);
}

static void nobody_waits_for_a_late_block(void **state)
{
    uint64_t at;

    (void)state;
    lead();
    submit_for_look_up(0, true);
    submit_for_look_up(1, true);
    submit(2, false);
    at = home(2, 0);
    assert_null(node_rig_answer());
    give_back(1);
    at = home(1, at);
    give_back(0);
    (void)home(0, at);
    assert_null(t.c->engine->aside.first);
}

/* Its worker did not know that it would have to wait. */
static void the_next_blocks_of_a_worker_wait_behind_another_one(void **state)
{
    uint64_t at;

    (void)state;
    lead();
    submit_for_look_up(0, false);
    submit(1, false);
    submit(2, true);
    submit(3, false);
    at = home(2, 0);
    ask(1, 1 | PEER_PLACE_FIRST); /* of another node */
    told(1, PEER_DECIDED);
    assert_null(node_rig_answer());
    t.looks_up = true; /* once is not enough */
    give_back(0);
    t.looks_up = false;
    assert_null(node_rig_answer());
    give_back(0);
    at = home(0, at);
    at = home(1, at);
    (void)home(3, at);
    assert_null(t.c->engine->aside.first);
}

static void a_node_that_has_lost_the_lead_sends_it_to_the_next_leader(void **state)
{
    struct peer_forward_view v;

    (void)state;
    lead();
    submit_for_look_up(0, false);
    submit(1, false);
    t.posts = 0;
    node_rig_follow(THIRD);
    assert_int_equal(t.posts, 0);
    give_back(0);
    assert_int_equal(t.posts, 2);
    for (unsigned i = 0; i < 2; i++) {
        assert_int_equal(t.sent[i].to, THIRD);
        assert_int_equal(peer_forward_get(&v, SELF, t.sent[i].body, t.sent[i].bytes), 0);
        assert_int_equal(v.head->id, t.block[i]->forward.id);
    }
    assert_null(t.c->engine->aside.first);
}

static void of_a_node_that_ends_it_is_refused(void **state)
{
    (void)state;
    lead();
    submit_for_look_up(0, false);
    submit(1, false);
    forward_give_up(t.c);
    assert_null(node_rig_answer());
    assert_non_null(t.c->engine->aside.first); /* cluster_may_stop() waits for that */
    give_back(0);
    assert_null(t.c->engine->aside.first);
    forward_give_up(t.c);
    node_rig_turn();
    for (unsigned i = 0; i < 2; i++) {
        assert_ptr_equal(node_rig_answer(), t.block[i]);
        assert_int_equal(t.block[i]->refuse_reason, sluice_v1_Reason_NOT_LEADER);
    }
    assert_null(node_rig_answer());
}

static void an_app_that_is_closed_gives_all_back(void **state)
{
    (void)state;
    lead();
    submit_for_look_up(0, true);
    submit_for_look_up(1, false);
    submit(2, false);
    t.c->engine->app_open = false;
    app_drop(t.c);
    t.c->engine->app_open = true;
    assert_int_equal(t.c->engine->aside.lookups, 0);
    node_rig_turn();
    (void)home(2, home(1, home(0, 0)));
}

static void late_blocks_of_another_node_have_no_place(void **state)
{
    const unsigned window = CLUSTER_LATE_WINDOW;

    (void)state;
    lead();
    ask(1, 1 | PEER_PLACE_FIRST);
    told(1, PEER_DECIDED);
    t.looks_up = true;
    for (unsigned i = 0; i < window; i++)
        ask(10 + i, PEER_PLACE_LATE);
    assert_int_equal(t.taken_n, window);
    t.posts = 0;
    ask(10, PEER_PLACE_LATE); /* again: it is here */
    assert_int_equal(t.posts, 0);
    ask(10 + window, PEER_PLACE_LATE);
    told(10 + window, PEER_AGAIN);
    t.looks_up = false;
    ask(2, 2); /* the others go on */
    told(2, PEER_DECIDED);
    t.looked_up = t.taken[2];
    node_rig_turn();
    told(12, PEER_DECIDED);
    ask(10 + window, PEER_PLACE_LATE);
    told(10 + window, PEER_DECIDED);
}

static uint32_t place_of(unsigned post)
{
    struct peer_forward_view v;

    assert_true(post < t.posts);
    assert_int_equal(peer_forward_get(&v, SELF, t.sent[post].body, t.sent[post].bytes), 0);
    return v.head->place;
}

static void answer(unsigned i, enum peer_outcome outcome)
{
    const struct block *b = t.block[i];
    const bool decided = outcome == PEER_DECIDED;
    const struct peer_forwarded body __attribute__((aligned(8))) = {
        .process = t.c->engine->forward.process,
        .id = b->forward.id,
        .index = decided ? 100 + i : 0,
        .term = decided ? t.c->state.term : 0,
        .events = b->events,
        .accepted = decided ? b->events : 0,
        .outcome = outcome,
    };

    assert_int_equal(node_receive(t.c, OTHER, PEER_FORWARDED, &body, sizeof body), 0);
    node_rig_turn();
}

static void a_late_block_is_sent_and_answered_alone(void **state)
{
    (void)state;
    node_rig_start(false);
    node_rig_follow(OTHER);
    submit(0, true);
    submit(1, false);
    submit(2, false);
    assert_int_equal(t.posts, 3);
    assert_int_equal(place_of(0), PEER_PLACE_LATE);
    assert_int_equal(place_of(1), 1 | PEER_PLACE_FIRST);
    assert_int_equal(place_of(2), 2);
    answer(0, PEER_AGAIN);
    assert_int_equal(t.posts, 3);
    answer(1, PEER_DECIDED);
    (void)home(1, 0);
    node_rig_later_ms(20);
    assert_int_equal(t.posts, 4); /* the one that is in the row is not sent again */
    assert_int_equal(place_of(3), PEER_PLACE_LATE);
    answer(2, PEER_DECIDED);
    (void)home(2, 0);
    answer(0, PEER_DECIDED);
    (void)home(0, 0);
    assert_int_equal(t.c->engine->forward.waiting, 0);
    assert_int_equal(t.c->engine->forward.late, 0);
}

static void nothing_is_allocated_for_a_look_up(void **state)
{
    (void)state;
    lead();
    for (unsigned i = 0; i < 60; i++) {
        if (i == 30) {
            alloc_guard_watch(gettid());
            alloc_guard_arm();
        }
        t.taken_n = 0;
        submit_for_look_up(0, true);
        submit(1, false);
        (void)home(1, 0);
        give_back(0);
        (void)home(0, 0);
    }
    if (alloc_guard_disarm() > 0 && alloc_guard_works()) {
        alloc_guard_print();
        fail_msg("the cluster thread allocates");
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, node_rig_setup, node_rig_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(nobody_waits_for_a_late_block),
        TEST(the_next_blocks_of_a_worker_wait_behind_another_one),
        TEST(a_node_that_has_lost_the_lead_sends_it_to_the_next_leader),
        TEST(of_a_node_that_ends_it_is_refused),
        TEST(an_app_that_is_closed_gives_all_back),
        TEST(late_blocks_of_another_node_have_no_place),
        TEST(a_late_block_is_sent_and_answered_alone),
        TEST(nothing_is_allocated_for_a_look_up),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
