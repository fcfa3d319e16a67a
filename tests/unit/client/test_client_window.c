/*
 * test_client_window.c - libsluice: the default limit in flight follows the rate of receipts. The
 * clock stands still unless a test moves it.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include "client/waiting.h"
#include "tests/lib/client_clock.h"
#include "tests/lib/client_rig.h"

static struct sluice_client *begin(struct sluice_options o)
{
    time_hold();
    struct sluice_client *c = client_open(&o);

    server_welcome(&server);
    return c;
}

/* Sends single events until the client takes no more. Returns their number. */
static unsigned fill(struct sluice_client *c)
{
    unsigned n = 0;

    while (batch_send(c, 0, 1, 0, NULL) == 0)
        n++;
    return n;
}

/* Answers all n requests in flight, and returns n. */
static unsigned answer(struct sluice_client *c, unsigned n)
{
    struct frame f;

    for (unsigned i = 0; i < n; i++)
        server_receipt(&server, server_read_batch(&server, &f), 1);
    assert_int_equal(sluice_flush(c, -1), 0);
    return n;
}

static void the_window_grows_with_receipts_and_shrinks_without_them(void **state)
{
    static const unsigned sizes[] = { 64, 320, 1600, 8000, 32768 };
    struct sluice_client *c = begin(options_make());

    for (unsigned i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        assert_int_equal(answer(c, fill(c)), sizes[i]);
        time_pass(c, 60);
    }
    time_pass(c, 500);
    assert_int_equal(fill(c), 64);
    client_give_up(c);
}

static void an_explicit_limit_is_fixed(void **state)
{
    struct sluice_options o = options_make();

    o.requests_in_flight_max = 100;
    struct sluice_client *c = begin(o);

    assert_int_equal(answer(c, fill(c)), 100);
    assert_int_equal(fill(c), 100);
    client_give_up(c);
}

static void the_window_grows_up_to_the_limit_of_bytes(void **state)
{
    struct sluice_options o = options_make();

    o.bytes_in_flight_max = 4000;
    struct sluice_client *c = begin(o);

    answer(c, fill(c));
    assert_in_range(fill(c), 65, 4000 / 20); /* an event and its frame are over 20 bytes */
    client_give_up(c);
}

static void the_window_does_not_grow_for_events_without_ids(void **state)
{
    struct sluice_options o = options_make();
    uint8_t data[EVENT_MAX];
    const size_t bytes = event_make(data, "");
    const void *event = data;
    unsigned n = 0;

    o.allow_missing_ids = 1;
    struct sluice_client *c = begin(o);

    answer(c, fill(c));
    while (sluice_send(c, &event, &bytes, 1, NULL, 0, NULL) == 0)
        n++;
    assert_int_equal(n, 64);
    client_give_up(c);
}

static void a_full_window_outlasts_a_reconnect_and_an_overload(void **state)
{
    const struct receipt_exception e = { .reason = sluice_v1_Reason_OVERLOADED };
    struct sluice_client *c = begin(options_make());
    struct sluice_stats stats;
    unsigned before = 0, n;
    uint8_t buf[64];
    struct frame f;

    while ((n = fill(c)) < SLUICE_IN_FLIGHT_AUTO) {
        before += answer(c, n);
        assert_in_range(before, 0, 2 * SLUICE_IN_FLIGHT_AUTO);
    }
    server_drop(&server);
    time_release();
    server_welcome(&server);
    time_held_ns = clock_monotonic_ns();
    for (unsigned i = 1; i <= n; i++) {
        const struct receipt r = {
            .request = before + i, .refused = 1, .exceptions = 1, .exception = &e
        };

        assert_int_equal(server_read_batch(&server, &f), r.request);
        server_write(&server, buf, frame_put_receipt(buf, sizeof buf, &r));
    }
    client_catch_up(c, &server);
    time_pass(c, 10);
    answer(c, n);
    sluice_stats(c, &stats);
    assert_int_equal(stats.events_accepted, before + n);
    assert_int_equal(reports.n, before + n);
    client_give_up(c);
}

static void waiting_requests_come_out_in_the_order_of_their_times(void **state)
{
    enum { N = 101 };
    static struct request *heap[N];
    static struct sluice_client c = { .waiting = heap, .options.requests_in_flight_max = N };

    for (unsigned i = 0; i < N; i++) {
        struct request *r = calloc(1, sizeof *r);

        r->due_ns = (i + 5) * 37 % N;
        waiting_add(&c, r);
    }
    for (unsigned i = 0; i < N; i++) {
        struct request *r = waiting_first(&c);

        assert_int_equal(r->due_ns, i);
        waiting_remove(&c, r);
        free(r);
    }
    assert_null(waiting_first(&c));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, client_rig_setup, client_clock_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_window_grows_with_receipts_and_shrinks_without_them),
        TEST(an_explicit_limit_is_fixed),
        TEST(the_window_grows_up_to_the_limit_of_bytes),
        TEST(the_window_does_not_grow_for_events_without_ids),
        TEST(a_full_window_outlasts_a_reconnect_and_an_overload),
        cmocka_unit_test(waiting_requests_come_out_in_the_order_of_their_times),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
