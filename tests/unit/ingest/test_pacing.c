/*
 * test_pacing.c - while the index or the jobs are behind, a worker slows only the connections
 * that saturate it. The worker's clock stands still unless the test moves it.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/job/pause.h"
#include "ingest/transport/pacing.h"
#include "net/frame.h"
#include "tests/lib/ingest_rig.h"

#define EVENTS 250u /* in a batch */

static struct rig r;
static struct rig_stream fast, slow;
static struct rig_receipt receipt;
static uint64_t requests;
static _Atomic uint64_t worker_ns; /* 0: the clock is real */
static thread_local bool is_test_thread;

int clock_gettime(clockid_t id, struct timespec *ret)
{
    if (id != CLOCK_MONOTONIC || worker_ns == 0 || is_test_thread)
        return (int)syscall(SYS_clock_gettime, id, ret);
    *ret = clock_timespec(worker_ns);
    return 0;
}

/* Sends a batch of new trades, and returns the number of its request. */
static uint64_t send_batch(const struct rig_stream *s)
{
    static uint8_t batch[1 << 16], head[FRAME_BATCH_HEAD_MAX];
    const size_t bytes = rig_batch(batch, sizeof batch, 1, EVENTS, ++requests * EVENTS, 0, false);
    const struct frame_batch b = { .request = requests, .batch_bytes = (uint32_t)bytes };

    rig_send(s->fd, head, (size_t)frame_put_batch_head(head, sizeof head, &b));
    rig_send(s->fd, batch, bytes);
    return requests;
}

static void store(struct rig_stream *s, unsigned events)
{
    for (unsigned i = 0; i < events / EVENTS; i++) {
        rig_next_receipt(s, &receipt, send_batch(s));
        assert_int_equal(receipt.r.accepted, EVENTS);
    }
}

/* Starts a worker for which the index has been in one pass for so long. */
static void begin(uint64_t pass_ns)
{
    is_test_thread = true;
    worker_ns = clock_monotonic_ns();
    jobs_set_index_pass_ns(worker_ns - pass_ns);
    rig_init(&r);
    rig_open(&r);
    rig_start(&r);
    rig_stream_open(&fast, &r, false);
    rig_stream_open(&slow, &r, false);
}

static int end(void **state)
{
    worker_ns = 0;
    jobs_pace_until(0, 0);
    close(fast.fd);
    close(slow.fd);
    rig_close(&r);
    return 0;
}

/* Uses up the period, and returns the request that has to wait. */
static uint64_t saturate(void)
{
    const uint64_t slowed = jobs_slowed_count();
    uint64_t held;

    store(&fast, PACING_WORKER_EVENTS);
    held = send_batch(&fast);
    RIG_WAIT(&r, l->receive_paused == 1);
    assert_int_equal(jobs_slowed_count(), slowed + 1);
    assert_true(jobs_slow_producers(worker_ns));
    assert_false(jobs_slow_producers(worker_ns + 5 * NS_PER_S));
    return held;
}

static void only_the_saturating_connection_waits_for_the_next_period(void **state)
{
    uint8_t datagram[512];

    begin(PACING_AFTER_NS);
    const uint64_t held = saturate();
    const int udp = rig_udp(&r, false);

    store(&slow, PACING_CONNECTION_EVENTS);
    rig_send(udp, datagram, rig_batch(datagram, sizeof datagram, 1, 1, 1, 0, false));
    RIG_WAIT(&r, l->decoded[1] == PACING_WORKER_EVENTS + PACING_CONNECTION_EVENTS + 1);
    worker_ns += PACING_PERIOD_NS;
    rig_next_receipt(&fast, &receipt, held);
    close(udp);
}

static void pacing_ends_with_the_pass(void **state)
{
    begin(PACING_AFTER_NS);
    const uint64_t held = saturate();

    jobs_set_index_pass_ns(0);
    rig_next_receipt(&fast, &receipt, held);
    store(&fast, 2 * PACING_WORKER_EVENTS);
}

static void a_short_pass_and_a_hung_one_slow_nobody(void **state)
{
    const uint64_t slowed = jobs_slowed_count();

    begin(PACING_AFTER_NS - 1);
    store(&fast, 2 * PACING_WORKER_EVENTS);
    jobs_set_index_pass_ns(worker_ns - PACING_UNTIL_NS);
    store(&fast, 2 * PACING_WORKER_EVENTS);
    assert_int_equal(jobs_slowed_count(), slowed);
}

static void a_backlog_of_the_jobs_paces_until_its_time_is_over(void **state)
{
    begin(0);
    jobs_set_index_pass_ns(0);
    jobs_pace_until(worker_ns + 1, PACING_WORKER_EVENTS * (NS_PER_S / PACING_PERIOD_NS));
    store(&slow, EVENTS); /* the next turn has seen the limit */
    worker_ns += PACING_PERIOD_NS;
    jobs_pace_until(worker_ns + 1, PACING_WORKER_EVENTS * (NS_PER_S / PACING_PERIOD_NS));
    const uint64_t held = saturate();

    store(&slow, PACING_CONNECTION_EVENTS);
    worker_ns += PACING_PERIOD_NS;
    rig_next_receipt(&fast, &receipt, held);
    store(&fast, 2 * PACING_WORKER_EVENTS);
}

/* Lets 40 connections send all that they may in one period, of at most 400 events each, and a light
 * one 10 events. Returns the events of the period. */
static uint32_t run_period(struct pacer *p, uint64_t pass_ns, uint32_t jobs_per_s, uint64_t now_ns)
{
    struct pacing light = { 0 };

    pacing_turn(p, pass_ns, jobs_per_s, now_ns);
    for (unsigned i = 0; i < 40; i++) {
        for (struct pacing c = { 0 }; c.events < 400 && !pacing_holds(p, &c);)
            pacing_count(p, &c, 10);
    }
    assert_false(pacing_holds(p, &light));
    pacing_count(p, &light, 10);
    assert_false(pacing_holds(p, &light));
    return p->period.events;
}

static void many_modest_connections_are_slowed_for_the_jobs_but_not_for_queries(void **state)
{
    struct pacer for_jobs = { 0 }, for_queries = { 0 };
    uint64_t now_ns = NS_PER_S;

    for (unsigned i = 0; i < 10; i++, now_ns += PACING_PERIOD_NS) {
        const uint32_t events = run_period(&for_jobs, 0, 100000, now_ns);

        assert_true(i < 5 || (events >= 2000 && events <= 4000));
        assert_int_equal(run_period(&for_queries, 1, 0, now_ns), 40 * 400 + 10);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(only_the_saturating_connection_waits_for_the_next_period, end),
        cmocka_unit_test_teardown(pacing_ends_with_the_pass, end),
        cmocka_unit_test_teardown(a_short_pass_and_a_hung_one_slow_nobody, end),
        cmocka_unit_test_teardown(a_backlog_of_the_jobs_paces_until_its_time_is_over, end),
        cmocka_unit_test(many_modest_connections_are_slowed_for_the_jobs_but_not_for_queries),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
