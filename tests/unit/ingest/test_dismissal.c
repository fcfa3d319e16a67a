/*
 * test_dismissal.c - a worker sends its producers away while the node's pulse says so.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <unistd.h>

#include "tests/lib/http_rig.h"

static void send_batch(const struct rig_stream *s, uint64_t id)
{
    uint8_t frame[1024];

    rig_send(s->fd, frame, rig_request(frame, sizeof frame, id, 1, id));
}

static int post_event(unsigned id)
{
    const int fd = http_connect();
    char event[512];

    http_post(fd, JSON, event, http_event(event, sizeof event, id));
    return fd;
}

static void assert_dismissed(struct rig_stream *s, int http)
{
    rig_next_error(s, sluice_v1_ErrorCode_ERROR_NOT_READY);
    assert_int_equal(http_next_answer(http), 503);
    assert_int_equal(http_next_answer(http), 0);
    close(http);
}

static void waiting_and_new_requests_are_dismissed_and_idle_connections_stay(void **state)
{
    static struct rig_stream waiting, later, idle;
    static struct rig_receipt receipt;
    struct rig *r = &http_rig;
    struct pulse *pulse = &r->cluster.link.common.pulse;
    int http;

    rig_init(r);
    http_start();
    rig_stream_open(&idle, r, false);
    rig_stream_open(&waiting, r, false);
    fake_cluster_hold(&r->cluster, true);
    send_batch(&waiting, 1);
    http = post_event(2);
    RIG_WAIT(r, l->decoded[1] == 2);
    pulse->waited_ns = PULSE_HUNG_NS;
    pulse->role = PULSE_DEPOSED;
    assert_dismissed(&waiting, http);

    rig_stream_open(&later, r, false);
    send_batch(&later, 3);
    assert_dismissed(&later, post_event(4));
    assert_int_equal(rig_snapshot(r)->decoded[1], 2);

    pulse->role = PULSE_KEEPS_PRODUCERS;
    fake_cluster_hold(&r->cluster, false);
    RIG_WAIT(r, l->receipts_undeliverable == 2);
    send_batch(&idle, 5);
    rig_next_receipt(&idle, &receipt, 5);
    close(waiting.fd);
    close(later.fd);
    close(idle.fd);
    rig_close(r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(waiting_and_new_requests_are_dismissed_and_idle_connections_stay),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
