/*
 * test_peer_link.c - a connection between nodes in libuv's loop.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <arpa/inet.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cluster/peers/peer_internal.h"

static void count(struct peer_link *l, int events) { ++*(unsigned *)l->owner; }

static int bound(struct sockaddr_in *at)
{
    const int fd = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK, 0);
    socklen_t bytes = sizeof *at;

    *at = (struct sockaddr_in){ .sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
    assert_int_equal(bind(fd, (struct sockaddr *)at, bytes), 0);
    assert_int_equal(getsockname(fd, (struct sockaddr *)at, &bytes), 0);
    return fd;
}

/* A UDP socket that is connected to a closed port gets an error, and still works afterwards. */
static void a_link_polls_again_after_an_error(void **state)
{
    struct peer_link *l = calloc(1, sizeof *l);
    struct sockaddr_in own, closed;
    unsigned calls = 0;
    uv_loop_t loop;
    char byte = 'x';

    *l = (struct peer_link){ .fd = bound(&own), .ready = count, .owner = &calls };
    close(bound(&closed));
    assert_int_equal(uv_loop_init(&loop), 0);
    assert_int_equal(uv_poll_init(&loop, &l->poll, l->fd), 0);
    l->poll.data = l;
    link_poll(l, UV_READABLE);
    assert_int_equal(connect(l->fd, (struct sockaddr *)&closed, sizeof closed), 0);
    assert_int_equal(send(l->fd, &byte, 1, 0), 1);
    uv_run(&loop, UV_RUN_ONCE);
    assert_int_equal(calls, 1);
    assert_int_equal(link_read(l, &byte, 1), -ECONNREFUSED);

    link_poll(l, UV_READABLE);
    assert_int_equal(connect(l->fd, (struct sockaddr *)&own, sizeof own), 0);
    assert_int_equal(send(l->fd, &byte, 1, 0), 1);
    uv_run(&loop, UV_RUN_ONCE); /* returns at once if nothing is polled */
    assert_int_equal(calls, 2);
    link_close(l);
    uv_run(&loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&loop), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = { cmocka_unit_test(a_link_polls_again_after_an_error) };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
