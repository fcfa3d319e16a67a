/*
 * test_compare.c - the comparer's thread beside a node on a real directory; the test plays the
 * worker that asks it.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/protobuf/wire.h"
#include "cluster/raft/consensus.h"
#include "proto/event.pb.h"
#include "tests/lib/sample.h"
#include "tests/lib/test_app.h"

#define EVENTS      50u
#define ASKED_MAX   8u
#define OVER_NS     (3600 * NS_PER_S)
#define LONG_AGO_NS 0 /* when this machine has started */
#define WAIT_MS_MAX 20000

static struct test_app t;
static uint8_t event[SAMPLE_BYTES_MAX], other[SAMPLE_BYTES_MAX];
static size_t bytes;

static int setup(void **state)
{
    test_app_init(&t);
    assert_int_equal(ring_init(&t.link.compare.asked, ASKED_MAX), 0);
    assert_int_equal(ring_init(&t.link.compare.answered, ASKED_MAX), 0);
    test_app_start(&t);
    assert_non_null(atomic_load(&t.link.compare.comparer));
    return 0;
}

static int teardown(void **state)
{
    test_app_fini(&t);
    ring_fini(&t.link.compare.asked);
    ring_fini(&t.link.compare.answered);
    return 0;
}

/* The n-th trade, and the same with its last field, which is the detail, in front. */
static void make_event(uint64_t n)
{
    const uint8_t *last = event;
    uint32_t number;
    struct wire w;
    unsigned type;

    bytes = sample_event(event, sizeof event, &(struct sample){ .type = 1, .n = n });
    for (w = wire_init(event, bytes); wire_left(&w) > 0;) {
        last = w.at;
        assert_true(wire_tag(&w, &number, &type) && wire_skip(&w, type));
    }
    assert_int_equal(number, sluice_v1_Event_trade_tag);
    memcpy(other, last, (size_t)(event + bytes - last));
    memcpy(other + (event + bytes - last), event, (size_t)(last - event));
}

/* EVENTS of them, from the first on, as a block. */
static void submit_events(int at, uint64_t first)
{
    struct block *b = t.block[at];

    block_reset(b);
    b->receive_time_ns = clock_unix_ns();
    for (uint32_t i = 0; i < EVENTS; i++) {
        make_event(first + i);
        memcpy(block_payload(b) + b->bytes, event, bytes);
        b->desc[i] = (struct block_desc){
            .key = { first + i, 1 }, .offset = b->bytes, .bytes = (uint16_t)bytes, .type = 1
        };
        b->type[i] = 1;
        b->request_of[i] = REQUEST_NONE;
        b->verdict[i] = VERDICT_COMMITTED;
        b->bytes += (uint32_t)bytes;
        b->events++;
    }
    block_seal(b, 1, 1);
    test_app_submit(&t, at);
}

static uint64_t commit_events(uint64_t first)
{
    submit_events(0, first);
    return test_app_answer(&t)->index;
}

static struct comparison *ask(uint64_t index, uint32_t slot, const uint8_t *data, uint64_t asked_ns)
{
    struct comparison *c = malloc(sizeof *c + sizeof c->event[0]);

    assert_non_null(c);
    *c = (struct comparison){ .asked_ns = asked_ns, .events = 1 };
    c->event[0] = (struct compare_event){
        .first_index = index, .first_slot = (uint16_t)slot, .bytes = (uint32_t)bytes, .data = data
    };
    assert_true(ring_push(&t.link.compare.asked, c));
    wake_up(atomic_load(&t.link.compare.comparer));
    return c;
}

static enum compare_answer take_answer(const struct comparison *asked)
{
    struct pollfd p = { .fd = t.link.wake.fd, .events = POLLIN };
    enum compare_answer answer;
    struct comparison *c;

    while ((c = ring_pop(&t.link.compare.answered)) == NULL) {
        wake_prepare(&t.link.wake);
        if (ring_empty(&t.link.compare.answered))
            assert_int_equal(poll(&p, 1, WAIT_MS_MAX), 1);
        wake_done(&t.link.wake);
        wake_drain(&t.link.wake);
    }
    assert_ptr_equal(c, asked);
    answer = (enum compare_answer)c->event[0].answer;
    free(c);
    return answer;
}

static enum compare_answer compare(uint64_t index, uint32_t slot, const uint8_t *data)
{
    return take_answer(ask(index, slot, data, clock_monotonic_ns()));
}

static void other_bytes_are_the_same_and_another_value_is_not(void **state)
{
    uint64_t index[12];

    for (uint32_t i = 0; i < 12; i++)
        index[i] = commit_events(1000 * i);
    for (uint32_t i = 0; i < 100; i++) {
        uint32_t block = i * 7 % 12, slot = i * 13 % EVENTS;

        make_event(1000 * block + slot);
        assert_memory_not_equal(event, other, bytes);
        assert_int_equal(compare(index[block], slot, other), COMPARE_SAME);
        other[3] ^= 1; /* in the detail: its price */
        assert_int_equal(compare(index[block], slot, other), COMPARE_OTHER);
    }
}

/* After a forced failover something else may be where the first one was. */
static void what_is_not_there_says_nothing(void **state)
{
    uint64_t index = commit_events(0);

    make_event(3);
    assert_int_equal(compare(index, 3, other), COMPARE_SAME);
    assert_int_equal(compare(index, 4, other), COMPARE_UNKNOWN);
    assert_int_equal(compare(index, EVENTS, other), COMPARE_UNKNOWN);
    assert_int_equal(compare(1, 0, other), COMPARE_UNKNOWN); /* no block */
    assert_int_equal(compare(index, 3, event), COMPARE_SAME);
}

static void what_is_forgotten_says_nothing(void **state)
{
    uint64_t forgotten = commit_events(0), held = commit_events(1000);
    sluice_v1_Begins begins = { .index = held };
    char sentence[LOG_ERROR_BYTES];

    make_event(3);
    assert_int_equal(compare(forgotten, 3, other), COMPARE_SAME);
    assert_true(cluster_begins(t.cluster, cluster_epoch(t.cluster, 0), &begins, sentence) > 0);
    assert_int_equal(compare(forgotten, 3, other), COMPARE_UNKNOWN);
    make_event(1003);
    assert_int_equal(compare(held, 3, other), COMPARE_SAME);
}

static void an_entry_that_is_not_there_yet_is_waited_for(void **state)
{
    static uint8_t kept[sizeof other]; /* the next block is made meanwhile */
    uint64_t index = commit_events(0);
    struct comparison *c;

    make_event(1007);
    memcpy(kept, other, bytes);
    c = ask(index + 1, 7, kept, clock_monotonic_ns() + OVER_NS);
    assert_true(ring_empty(&t.link.compare.answered));
    submit_events(0, 1000);
    assert_int_equal(take_answer(c), COMPARE_SAME);
    assert_int_equal(test_app_answer(&t)->index, index + 1);
    /* Not by one who has waited for too long. */
    assert_int_equal(take_answer(ask(index + 9, 0, other, LONG_AGO_NS)), COMPARE_UNKNOWN);
}

/* The disk is slow, or too many have asked: receipts wait for that, and the node's end for them. */
static void when_the_node_ends_what_is_late_is_not_read(void **state)
{
    uint64_t index = commit_events(0);

    make_event(3);
    assert_int_equal(take_answer(ask(index, 3, other, LONG_AGO_NS)), COMPARE_SAME);
    cluster_drain(t.cluster);
    assert_int_equal(take_answer(ask(index, 3, other, LONG_AGO_NS)), COMPARE_UNKNOWN);
    assert_int_equal(compare(index, 3, other), COMPARE_SAME);
}

static void a_stop_gives_back_what_waits(void **state)
{
    struct comparison *c[3];

    make_event(0);
    for (uint32_t i = 0; i < 3; i++)
        c[i] = ask(1000000 + i, 0, other, clock_monotonic_ns() + OVER_NS);
    test_app_stop(&t);
    assert_null(atomic_load(&t.link.compare.comparer));
    for (uint32_t i = 0; i < 3; i++)
        assert_int_equal(take_answer(c[i]), COMPARE_UNKNOWN);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(other_bytes_are_the_same_and_another_value_is_not, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(what_is_not_there_says_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(what_is_forgotten_says_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(an_entry_that_is_not_there_yet_is_waited_for, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(when_the_node_ends_what_is_late_is_not_read, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_stop_gives_back_what_waits, setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
