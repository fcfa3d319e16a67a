/*
 * test_client_report.c - libsluice sends a collector's reports. The test is the server.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <poll.h>

#include "client/feed_report.h"
#include "tests/lib/client_rig.h"

#define SMALL_FRAME 4096u

static struct feed_report report = { .source = "x", .state.name = "x" };
static struct feed_gaps gaps;
static pthread_t caller;
static int status;

static void *call(void *client)
{
    status = sluice_feed_report(client, &report, -1, &gaps);
    return NULL;
}

static void begin_call(struct sluice_client *c)
{
    assert_int_equal(pthread_create(&caller, NULL, call, c), 0);
}

static void expect_status(int wanted)
{
    assert_int_equal(pthread_join(caller, NULL), 0);
    assert_int_equal(status, wanted);
}

static const sluice_v1_FeedReport *read_report(void)
{
    static sluice_v1_FeedReport got;
    struct frame f;

    assert_true(server_read(&server, &f) && f.frame_bytes <= SMALL_FRAME);
    assert_int_equal(frame_get_feed_report(&got, &f), 0);
    return &got;
}

static void answer(uint64_t request, sluice_v1_FeedAnswer_Result result)
{
    const sluice_v1_FeedAnswer a = { request, result, 1, { { "x/a", .first = 3, .last = 4 } }, 0 };
    uint8_t buf[128];

    server_write(&server, buf, frame_put_feed_answer(buf, sizeof buf, &a));
}

static void greet(void)
{
    const sluice_v1_Welcome welcome = { .protocol = 1, .frame_bytes_max = SMALL_FRAME };
    uint8_t buf[128];

    server_accept(&server);
    server_hello(&server);
    server_write(&server, buf, frame_put_welcome(buf, sizeof buf, &welcome));
}

static void a_node_that_commits_no_report_is_pinged_and_left(void **state)
{
    struct sluice_options o = options_make();
    char both[2 * sizeof server.address];
    struct frame f;

    snprintf(both, sizeof both, "%s,%s", server.address, server.address);
    o.addresses = both;
    o.ping_ms = 50;
    struct sluice_client *c = client_open(&o);

    greet();
    server.wants_pings = true;
    for (unsigned n = 0; n == 0 || f.kind != CLIENT_PING; n++) {
        assert_int_equal(sluice_feed_report(c, &report, 10, NULL), -EAGAIN);
        assert_true(server_read(&server, &f) && n < 1000);
    }
    for (unsigned n = 0; n < 3; n++)
        answer(0, sluice_v1_FeedAnswer_Result_AGAIN);
    assert_int_equal(
        poll(&(struct pollfd){ server.listen_fd, POLLIN, 0 }, 1, 1000 * PATIENCE_S / 2), 1);
    client_give_up(c);
}

static void reports_fit_their_node_and_get_their_own_answers(void **state)
{
    struct sluice_client *c = client_open_default();
    const sluice_v1_FeedReport *got;
    struct frame f;

    assert_int_equal(sluice_feed_report(c, &report, 1, NULL), -EAGAIN);
    greet();
    (void)read_report();
    begin_call(c);
    got = read_report();
    assert_int_equal(batch_send(c, 0, 1, -1, NULL), 0);
    server_receipt(&server, server_read_batch(&server, &f), 1);
    reports_wait(1);
    answer(got->request - 1, sluice_v1_FeedAnswer_Result_COMMITTED);
    answer(got->request, sluice_v1_FeedAnswer_Result_STALE);
    expect_status(-ESTALE);

    for (; report.ranges < FEED_REPORT_RANGES; report.ranges++) {
        memset(report.range[report.ranges].stream, 'x', FEED_NAME_BYTES - 1);
        report.range[report.ranges].last = report.ranges;
    }
    begin_call(c);
    for (unsigned n = 0; n < FEED_REPORT_RANGES; n += got->ranges_count) {
        got = read_report();
        assert_int_equal(got->ranges[0].last, n);
        answer(got->request, sluice_v1_FeedAnswer_Result_COMMITTED);
    }
    expect_status(0);
    assert_true(gaps.n == 1 && gaps.gap[0].first == 3 && gaps.gap[0].last == 4);

    begin_call(c);
    (void)read_report();
    server_drop(&server);
    expect_status(-EAGAIN);
    greet();
    begin_call(c);
    answer(read_report()->request, sluice_v1_FeedAnswer_Result_UNSUPPORTED);
    expect_status(-EOPNOTSUPP);
    client_give_up(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(reports_fit_their_node_and_get_their_own_answers),
        cmocka_unit_test(a_node_that_commits_no_report_is_pinged_and_left),
    };

    return cmocka_run_group_tests(tests, client_rig_setup, client_rig_teardown);
}
