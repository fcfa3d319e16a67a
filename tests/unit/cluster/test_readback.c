/*
 * test_readback.c - the readback of a node with a real directory. The test runs each round by hand.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "cluster/node/node.h"
#include "cluster/repair/readback.h"
#include "cluster/repair/repair.h"
#include "cluster/wire/peer_fetch.h"
#include "tests/lib/log_fixture.h"
#include "tests/lib/quiet_app.h"

#define ENTRIES 24u /* two pieces */
#define BYTES   (128u << 10)
#define NOW_NS  (1000 * NS_PER_S)

static char dir[FIXTURE_DIR_BYTES];
static struct cluster *c;
static struct peer_entry entry;
static unsigned posts;

static uint64_t test_now(void *arg) { return NOW_NS; }
static void test_random(void *arg, void *ret, size_t bytes) { memset(ret, 1, bytes); }

static int test_post(void *arg, const struct node_post *p)
{
    posts += p->type == PEER_FETCHED;
    return 0;
}

static int not_now(struct cluster *node, void (*fn)(struct cluster *),
                   void (*done)(struct cluster *, int))
{
    return -EBUSY;
}

static void turn(void)
{
    assert_true(log_wait(c->log, NOW_NS) >= 0);
    assert_true(node_turn(c) >= 0);
}

static int set_up(void **state)
{
    static uint8_t payload[BYTES];
    const struct cluster_config config = {
        .dir = dir,
        .node = 1,
        .region = 1,
        .segment_age_ns_max = 3600 * NS_PER_S,
        .log = { .segment_bytes = 1 << 20, .writes_max = 8, .mark_idle_ms = 10 },
    };
    const struct node_environment environment = {
        .monotonic_ns = test_now, .unix_ns = test_now, .random = test_random, .post = test_post
    };
    const struct cluster_app app = quiet_app(NULL);

    fixture_dir_make(dir);
    c = node_new(&config, &app, &environment);
    c->background = not_now;
    assert_int_equal(node_open(c), 0);
    while (c->lead != LEAD_READY)
        turn();
    for (unsigned i = 0; i < ENTRIES; i++) {
        struct proposal *p = proposal_new(LOG_SETTING, memset(payload, (int)i, BYTES), BYTES);
        int e;

        while ((e = propose_entry(c, p)) == -EAGAIN)
            turn();
        assert_int_equal(e, 0);
    }
    while (c->applied_index < log_last_index(c->log))
        turn();
    return 0;
}

static int tear_down(void **state)
{
    node_free(c);
    fixture_dir_remove(dir);
    return 0;
}

static int begin(void **state) { return readback_open(c); }
static int end(void **state) { return readback_close(c), 0; }

static void run_round(uint64_t now_ns)
{
    struct readback *b = readback_turn(c, now_ns);

    assert_non_null(b);
    readback_read(b);
    readback_done(b);
}

static void entries_are_read_ahead_shared_and_dropped_when_idle(void **state)
{
    struct peer_entry stored;

    assert_null(readback_turn(c, NOW_NS));
    assert_int_equal(readback_get(c, 1, &entry), -EINPROGRESS);
    run_round(NOW_NS);
    assert_int_equal(readback_get(c, 1, &entry), 0);
    run_round(NOW_NS);
    for (uint64_t i = 1; i <= c->applied_index; i++) {
        assert_int_equal(readback_get(c, i, &entry), 0);
        assert_int_equal(entry_get(c, i, &stored), 0);
        assert_int_equal(entry.payload_crc, stored.payload_crc);
        assert_memory_equal(entry.payload, stored.payload, stored.record->payload_bytes);
    }
    assert_int_equal(readback_get(c, c->applied_index + 1, &entry), -ENOENT);
    assert_null(readback_turn(c, NOW_NS));
    run_round(NOW_NS + 5 * NS_PER_S);
    assert_null(readback_turn(c, NOW_NS + 10 * NS_PER_S));
    assert_int_equal(readback_get(c, 1, &entry), -EINPROGRESS);
}

static void a_round_that_overlaps_a_truncation_is_discarded(void **state)
{
    assert_int_equal(readback_get(c, 5, &entry), -EINPROGRESS);
    struct readback *b = readback_turn(c, NOW_NS);

    readback_read(b);
    c->control->log_cut(c);
    assert_null(readback_turn(c, NOW_NS));
    readback_done(b);
    assert_int_equal(readback_get(c, 5, &entry), -EINPROGRESS);
    run_round(NOW_NS);
    assert_int_equal(readback_get(c, 5, &entry), 0);
    c->control->log_cut(c);
    assert_int_equal(readback_get(c, 5, &entry), -EINPROGRESS);
}

static void an_entry_that_a_round_cannot_read_is_left_to_the_caller(void **state)
{
    char moved[PATH_MAX];

    snprintf(moved, sizeof moved, "%s.moved", dir);
    assert_int_equal(readback_get(c, 5, &entry), -EINPROGRESS);
    assert_int_equal(rename(dir, moved), 0);
    run_round(NOW_NS);
    assert_int_equal(rename(moved, dir), 0);
    assert_int_equal(readback_get(c, 5, &entry), -ENOENT);
    assert_int_equal(readback_get(c, 6, &entry), -EINPROGRESS);
    run_round(NOW_NS);
    assert_int_equal(readback_get(c, 6, &entry), 0);
}

static void a_fetch_sleeps_until_its_round_has_ended(void **state)
{
    alignas(8) uint8_t body[PEER_FETCH_BYTES];

    peer_fetch_put(body, &(struct peer_fetch){ .from = 5, .to = 5, .bytes = BYTES });
    assert_int_equal(fetch_asked(c, 2, body, sizeof body), 0);
    assert_int_equal(fetch_turn(c, NOW_NS), 0);
    assert_int_equal(fetch_deadline_ns(c, NOW_NS), UINT64_MAX);
    run_round(NOW_NS);
    assert_int_equal(fetch_turn(c, NOW_NS), 1);
    assert_int_equal(posts, 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(entries_are_read_ahead_shared_and_dropped_when_idle),
        TEST(a_round_that_overlaps_a_truncation_is_discarded),
        TEST(an_entry_that_a_round_cannot_read_is_left_to_the_caller),
        TEST(a_fetch_sleeps_until_its_round_has_ended),
    };

    return cmocka_run_group_tests(tests, set_up, tear_down);
}
