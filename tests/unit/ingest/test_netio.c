/*
 * test_netio.c - the contract of ingest/netio/netio.h. Every case runs with both engines.
 *
 * The test's own thread submits, so a case decides exactly what a socket holds at each submission.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>

#include "base/clock.h"
#include "ingest/netio/netio_open.h"
#include "tests/lib/capability.h"
#include "tests/lib/skip.h"

#define BUFFERS      4u
#define BUFFER_BYTES 256u
#define CONNECTIONS  9000u /* more than an engine holds completions */
#define DEADLINE_S   20
#define FDS_MAX      32u

static enum io_engine engine;
static struct netio *io;
static alignas(8) uint8_t buffer[NETIO_POOLS][BUFFERS][BUFFER_BYTES];
static uint8_t much[1 << 20];
static int opened[FDS_MAX];
static unsigned opened_n;

/* --- the rig ------------------------------------------------------------------------------- */

static void provide(enum netio_pool_name pool, uint32_t id)
{
    netio_provide(io, pool, buffer[pool][id], BUFFER_BYTES, id);
}

/* Opens the engine, with so many buffers in each pool. */
static void begin(unsigned buffers)
{
    const struct netio_limits limits = {
        2, 1, 2, 1, CONNECTIONS, { BUFFERS, BUFFERS }, BUFFER_BYTES
    };
    char error[256];

    if (engine == IO_ENGINE_URING && !capability_has_io_uring())
        SKIP("the kernel refuses io_uring");
    if (netio_open(&io, engine, &limits, error) < 0)
        fail_msg("%s", error);
    assert_int_equal(netio_start(io), 0);
    for (uint32_t id = 0; id < buffers; id++) {
        provide(NETIO_POOL_DATAGRAMS, id);
        provide(NETIO_POOL_STREAMS, id);
    }
}

static int end(void **state)
{
    if (io != NULL)
        netio_stop(io);
    netio_close(io);
    io = NULL;
    while (opened_n > 0)
        close(opened[--opened_n]);
    return 0;
}

/* Returns fd, which is closed at the end of the case. */
static int kept(int fd)
{
    assert_true(fd >= 0 && opened_n < FDS_MAX);
    opened[opened_n++] = fd;
    return fd;
}

static int bound(int type)
{
    const struct sockaddr_in a = { AF_INET, 0, { htonl(INADDR_LOOPBACK) }, { 0 } };
    int fd = kept(socket(AF_INET, type, 0));

    assert_int_equal(bind(fd, (const struct sockaddr *)&a, sizeof a), 0);
    if (type == SOCK_STREAM)
        assert_int_equal(listen(fd, 8), 0);
    return fd;
}

static struct sockaddr_in address_of(int fd)
{
    struct sockaddr_in a;

    assert_int_equal(getsockname(fd, (struct sockaddr *)&a, &(socklen_t){ sizeof a }), 0);
    return a;
}

static int connected(int type, int to)
{
    const struct sockaddr_in a = address_of(to);
    int fd = kept(socket(AF_INET, type, 0));

    assert_int_equal(connect(fd, (const struct sockaddr *)&a, sizeof a), 0);
    return fd;
}

struct pair {
    int ours, theirs;
};

static struct pair tcp_pair(void)
{
    int listener = bound(SOCK_STREAM), theirs = connected(SOCK_STREAM, listener);

    return (struct pair){ kept(accept(listener, NULL, NULL)), theirs };
}

static struct pair unix_pair(void)
{
    int fd[2];

    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, fd), 0);
    return (struct pair){ kept(fd[0]), kept(fd[1]) };
}

static void put(int fd, const void *data, size_t bytes)
{
    assert_int_equal(send(fd, data, bytes, 0), bytes);
}

static void wait_for(int fd, short events)
{
    struct pollfd p = { .fd = fd, .events = events };

    assert_int_equal(poll(&p, 1, DEADLINE_S * 1000), 1);
}

/* Waits for the next completion that means something, and consumes it. */
static struct netio_completion next(void)
{
    const uint64_t until = clock_monotonic_ns() + DEADLINE_S * NS_PER_S;
    struct netio_completion c;

    do {
        while (netio_completed(io) == 0) {
            netio_wait(io, 1, DEADLINE_S * NS_PER_S);
            assert_true(clock_monotonic_ns() < until);
        }
        c = *netio_completion(io, 0);
        netio_consume(io, 1);
    } while (netio_op_of(&c) == NETIO_CANCEL);
    return c;
}

static struct netio_completion next_of(enum netio_op op, uint32_t index)
{
    const struct netio_completion c = next();

    assert_int_equal(c.tag, netio_tag(op, index));
    return c;
}

static void nothing_completes(void)
{
    netio_submit(io);
    for (unsigned i = 0; i < netio_completed(io); i++)
        assert_int_equal(netio_op_of(netio_completion(io, i)), NETIO_CANCEL);
    netio_consume(io, netio_completed(io));
}

/* A wait may end early, but an engine that spins would return thousands of times in these 5 ms. */
static void the_engine_sleeps(void)
{
    unsigned waits = 0;

    nothing_completes();
    netio_timer(io, 0, 5 * NS_PER_MS);
    for (; netio_completed(io) == 0; waits++)
        netio_wait(io, 1, DEADLINE_S * NS_PER_S);
    (void)next_of(NETIO_TIMER, 0);
    assert_in_range(waits, 1, 10);
}

/* Checks the result of the receive that is under way, and provides its buffer again. */
static void received(uint32_t index, const char *text)
{
    const struct netio_completion c = next_of(NETIO_RECEIVE, index);

    assert_int_equal(c.result, strlen(text));
    assert_false(c.flags & NETIO_MORE);
    assert_true(c.result == 0 || (c.flags & NETIO_HAS_BUFFER));
    if (!(c.flags & NETIO_HAS_BUFFER))
        return;
    assert_memory_equal(buffer[NETIO_POOL_STREAMS][netio_buffer_of(&c)], text, strlen(text));
    provide(NETIO_POOL_STREAMS, netio_buffer_of(&c));
}

static void receive(uint32_t index, int fd, const char *text)
{
    netio_receive(io, index, fd);
    received(index, text);
}

/* Returns the number of bytes that have filled the socket. */
static size_t fill(int fd)
{
    size_t sum = 0;
    ssize_t n;

    while ((n = send(fd, much, sizeof much, MSG_DONTWAIT)) > 0)
        sum += (size_t)n;
    assert_int_equal(errno, EAGAIN);
    return sum;
}

/* --- connections --------------------------------------------------------------------------- */

static void bytes_stay_in_the_socket_until_a_receive_is_requested(void **state)
{
    const struct pair p = tcp_pair();

    begin(1);
    netio_receive(io, 7, p.ours);
    nothing_completes();
    put(p.theirs, "one", 3);
    received(7, "one");
    put(p.theirs, "two", 3);
    the_engine_sleeps();
    receive(7, p.ours, "two");
}

static void what_exceeds_a_buffer_comes_without_new_bytes(void **state)
{
    const struct pair p = unix_pair();
    char full[BUFFER_BYTES + 1] = { 0 };

    begin(1);
    memset(full, 'x', BUFFER_BYTES);
    put(p.theirs, full, BUFFER_BYTES);
    put(p.theirs, full, BUFFER_BYTES);
    receive(0, p.ours, full);
    receive(0, p.ours, full);
    netio_receive(io, 0, p.ours);
    the_engine_sleeps();
    put(p.theirs, "rest", 4);
    received(0, "rest");
}

static void an_end_that_came_with_the_last_bytes_is_seen(void **state)
{
    const struct pair p = tcp_pair();

    begin(1);
    put(p.theirs, "last", 4);
    assert_int_equal(shutdown(p.theirs, SHUT_WR), 0);
    wait_for(p.ours, POLLRDHUP);
    receive(0, p.ours, "last");
    receive(0, p.ours, "");
}

static void bytes_behind_an_urgent_mark_are_seen(void **state)
{
    const struct pair p = tcp_pair();

    begin(1);
    assert_int_equal(send(p.theirs, "before!", 7, MSG_OOB), 7);
    put(p.theirs, "after", 5);
    wait_for(p.ours, POLLPRI);
    receive(0, p.ours, "before");
    receive(0, p.ours, "after");
}

static void a_receive_without_a_buffer_loses_nothing(void **state)
{
    const struct pair p = unix_pair();

    begin(0);
    put(p.theirs, "kept", 4);
    netio_receive(io, 0, p.ours);
    netio_submit(io);
    if (netio_completed(io) > 0) {
        assert_int_equal(next_of(NETIO_RECEIVE, 0).result, -ENOBUFS);
        netio_receive(io, 0, p.ours);
    } else {
        the_engine_sleeps();
    }
    provide(NETIO_POOL_STREAMS, 3);
    received(0, "kept");
}

static void a_busy_connection_does_not_hide_another(void **state)
{
    const struct pair busy = unix_pair(), quiet = unix_pair();
    unsigned turns = 0;

    begin(2);
    (void)fill(busy.theirs);
    netio_receive(io, 1, quiet.ours);
    netio_receive(io, 0, busy.ours);
    for (struct netio_completion c = next(); netio_index_of(&c) == 0; c = next()) {
        if (turns == 3)
            put(quiet.theirs, "me", 2);
        assert_true(++turns < 7);
        provide(NETIO_POOL_STREAMS, netio_buffer_of(&c));
        netio_receive(io, 0, busy.ours);
    }
}

static void a_full_socket_fails_a_quick_send_and_delays_another(void **state)
{
    const struct pair p = unix_pair();
    static uint8_t got[sizeof much];
    size_t held = fill(p.ours);
    int sent;

    begin(1);
    netio_send(io, 0, p.ours, "x", 1, true);
    netio_submit(io);
    assert_int_equal(netio_completed(io), 1);
    assert_int_equal(next_of(NETIO_SEND, 0).result, -EAGAIN);
    netio_send(io, 0, p.ours, much, sizeof much, false);
    the_engine_sleeps();
    put(p.theirs, "meanwhile", 9);
    receive(0, p.ours, "meanwhile");
    while (held > 0) {
        const ssize_t n = recv(p.theirs, got, held < sizeof got ? held : sizeof got, 0);

        assert_true(n > 0);
        held -= (size_t)n;
    }
    sent = next_of(NETIO_SEND, 0).result;
    assert_in_range(sent, 1, sizeof much);
    assert_int_equal(recv(p.theirs, got, sizeof got, MSG_DONTWAIT), sent);
}

/* A SIGPIPE would end this program. */
static void shutdown_ends_a_receive_and_a_send(void **state)
{
    const struct pair p = unix_pair();
    int result[NETIO_OPS] = { [NETIO_RECEIVE] = 1 };

    begin(1);
    (void)fill(p.ours);
    netio_receive(io, 0, p.ours);
    netio_send(io, 0, p.ours, "x", 1, false);
    nothing_completes();
    assert_int_equal(shutdown(p.ours, SHUT_RDWR), 0);
    for (unsigned i = 0; i < 2; i++) {
        const struct netio_completion c = next();

        result[netio_op_of(&c)] = c.result;
    }
    assert_int_equal(result[NETIO_RECEIVE], 0);
    assert_int_equal(result[NETIO_SEND], -EPIPE);
}

static void a_forgotten_socket_leaves_its_index_and_number_to_another(void **state)
{
    const struct pair old = unix_pair(), new = unix_pair();
    const int handed = kept(dup(old.ours));
    char text[8];

    begin(1);
    put(old.theirs, "old", 3);
    receive(0, old.ours, "old");
    netio_forget(io, 0);
    put(old.theirs, "again", 5);
    receive(0, old.ours, "again"); /* as if the other thread had refused it */
    netio_forget(io, 0);
    assert_int_equal(dup2(new.ours, old.ours), old.ours);
    netio_receive(io, 0, old.ours);
    put(old.theirs, "theirs", 6);
    the_engine_sleeps();
    put(new.theirs, "new", 3);
    received(0, "new");
    assert_int_equal(recv(handed, text, sizeof text, MSG_DONTWAIT), 6);
    assert_false(fcntl(handed, F_GETFL) & O_NONBLOCK);
}

static void no_completion_is_lost_when_there_are_very_many(void **state)
{
    const struct pair p = unix_pair();
    static bool seen[CONNECTIONS];

    begin(0);
    memset(seen, 0, sizeof seen);
    (void)fill(p.ours);
    for (uint32_t i = 0; i < CONNECTIONS; i++)
        netio_send(io, i, p.ours, "x", 1, true);
    for (uint32_t i = 0; i < CONNECTIONS; i++) {
        const struct netio_completion c = next();

        assert_int_equal(c.result, -EAGAIN);
        assert_false(seen[netio_index_of(&c)]);
        seen[netio_index_of(&c)] = true;
    }
}

/* --- listeners and datagrams --------------------------------------------------------------- */

static void accepted(void)
{
    const struct netio_completion c = next_of(NETIO_ACCEPT, 0);

    assert_true(c.flags & NETIO_MORE);
    assert_int_equal(fcntl(kept(c.result), F_GETFD), FD_CLOEXEC);
    assert_false(fcntl(c.result, F_GETFL) & O_NONBLOCK);
}

static void accepts_go_on_until_they_are_cancelled(void **state)
{
    const int listener = bound(SOCK_STREAM);
    struct netio_completion c;

    begin(0);
    netio_accept(io, 0, listener);
    for (unsigned i = 0; i < 3; i++) {
        (void)connected(SOCK_STREAM, listener);
        accepted();
    }
    netio_cancel(io, NETIO_ACCEPT, 0);
    c = next_of(NETIO_ACCEPT, 0);
    assert_int_equal(c.result, -ECANCELED);
    assert_false(c.flags & NETIO_MORE);
    netio_cancel(io, NETIO_ACCEPT, 0);
    (void)connected(SOCK_STREAM, listener);
    the_engine_sleeps();
}

static void an_accept_without_descriptors_ends_and_the_client_waits(void **state)
{
    const int listener = bound(SOCK_STREAM);
    struct rlimit before, none;
    struct netio_completion c;

    begin(0);
    (void)connected(SOCK_STREAM, listener);
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &before), 0);
    none = (struct rlimit){ 1, before.rlim_max };
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &none), 0);
    netio_accept(io, 0, listener);
    c = next();
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &before), 0);
    assert_int_equal(c.result, -EMFILE);
    assert_false(c.flags & NETIO_MORE);
    the_engine_sleeps();
    netio_accept(io, 0, listener);
    accepted();
}

/* Waits for a datagram on index 0, and checks its length. Its buffer is not provided again. */
static const struct netio_datagram *datagram(size_t bytes)
{
    const struct netio_completion c = next_of(NETIO_DATAGRAMS, 0);

    assert_int_equal(c.result, sizeof(struct netio_datagram) + bytes);
    assert_true(c.flags & NETIO_HAS_BUFFER);
    assert_true((c.flags & NETIO_MORE) || bytes == 0);
    return (const void *)buffer[NETIO_POOL_DATAGRAMS][netio_buffer_of(&c)];
}

static void a_datagram_has_its_sender_its_control_messages_and_its_flags(void **state)
{
    const int ours = bound(SOCK_DGRAM), theirs = connected(SOCK_DGRAM, ours), one = 1;
    const struct sockaddr_in from = address_of(theirs);
    const struct netio_datagram *d;

    begin(BUFFERS);
    assert_int_equal(setsockopt(ours, IPPROTO_IP, IP_PKTINFO, &one, sizeof one), 0);
    netio_datagrams(io, 0, ours);
    put(theirs, "hello", 5);
    put(theirs, much, BUFFER_BYTES);
    d = datagram(5);
    assert_memory_equal(d + 1, "hello", 5);
    assert_int_equal(d->name_bytes, sizeof from);
    assert_memory_equal(d->name, &from, sizeof from);
    assert_int_equal(d->control_bytes, CMSG_SPACE(sizeof(struct in_pktinfo)));
    assert_int_equal(((const struct cmsghdr *)d->control)->cmsg_type, IP_PKTINFO);
    assert_false(d->flags & MSG_TRUNC);
    assert_true(datagram(BUFFER_BYTES - sizeof *d)->flags & MSG_TRUNC);
    put(theirs, "", 0);
    (void)datagram(0);
}

static void datagrams_without_a_buffer_wait_in_the_socket(void **state)
{
    const int ours = bound(SOCK_DGRAM), theirs = connected(SOCK_DGRAM, ours);
    bool has_ended;

    begin(1);
    put(theirs, "1", 1);
    put(theirs, "22", 2);
    netio_datagrams(io, 0, ours);
    (void)datagram(1);
    netio_submit(io);
    has_ended = netio_completed(io) > 0;
    if (has_ended)
        assert_int_equal(next_of(NETIO_DATAGRAMS, 0).result, -ENOBUFS);
    the_engine_sleeps();
    for (uint32_t id = 0; id < BUFFERS; id++)
        provide(NETIO_POOL_DATAGRAMS, id);
    if (has_ended)
        netio_datagrams(io, 0, ours);
    (void)datagram(2);
    the_engine_sleeps();
    put(theirs, "333", 3);
    (void)datagram(3);
}

static void a_cancelled_socket_leaves_its_index_and_number_to_another(void **state)
{
    const int old = bound(SOCK_DGRAM), new = bound(SOCK_DGRAM);
    const int to_old = connected(SOCK_DGRAM, old), to_new = connected(SOCK_DGRAM, new);

    begin(BUFFERS);
    (void)kept(dup(old)); /* as a child process has one */
    netio_datagrams(io, 0, old);
    nothing_completes();
    netio_cancel(io, NETIO_DATAGRAMS, 0);
    assert_int_equal(dup2(new, old), old);
    assert_int_equal(next_of(NETIO_DATAGRAMS, 0).result, -ECANCELED);
    netio_datagrams(io, 0, old);
    put(to_old, "old", 3);
    the_engine_sleeps();
    put(to_new, "newer", 5);
    (void)datagram(5);
}

/* --- waking and time ----------------------------------------------------------------------- */

static void a_watch_tells_of_each_wake_up_though_nobody_reads(void **state)
{
    struct wake wake;

    begin(0);
    assert_int_equal(wake_open(&wake), 0);
    netio_watch(io, kept(wake.fd));
    nothing_completes();
    for (unsigned i = 0; i < 3; i++) {
        wake_prepare(&wake);
        netio_wake(io, &wake);
        assert_true(next_of(NETIO_WATCH, 0).flags & NETIO_MORE);
        the_engine_sleeps();
    }
}

static void a_poll_completes_once_and_sees_what_was_there_before(void **state)
{
    const struct pair p = unix_pair();

    begin(0);
    netio_poll(io, 0, p.ours);
    nothing_completes();
    put(p.theirs, "x", 1);
    assert_true(next_of(NETIO_POLL, 0).result & POLLIN);
    put(p.theirs, "y", 1);
    the_engine_sleeps();
    assert_int_equal(shutdown(p.theirs, SHUT_RDWR), 0);
    netio_poll(io, 0, p.ours);
    assert_true(next_of(NETIO_POLL, 0).result & POLLHUP);
}

static void a_timer_ends_a_longer_sleep_and_is_never_early(void **state)
{
    const uint64_t after_ns[] = { 50000, 1500000 };

    begin(0);
    netio_timer(io, 0, 3600 * NS_PER_S);
    for (unsigned i = 0; i < 2; i++) {
        const uint64_t start = clock_monotonic_ns();

        netio_timer(io, 1, after_ns[i]);
        assert_int_equal(next_of(NETIO_TIMER, 1).result, -ETIME);
        assert_true(clock_monotonic_ns() - start >= after_ns[i]);
        netio_wait(io, 1, after_ns[i]);
        assert_int_equal(netio_completed(io), 0);
    }
}

#define CASE(name) cmocka_unit_test_teardown(name, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(bytes_stay_in_the_socket_until_a_receive_is_requested),
        CASE(what_exceeds_a_buffer_comes_without_new_bytes),
        CASE(an_end_that_came_with_the_last_bytes_is_seen),
        CASE(bytes_behind_an_urgent_mark_are_seen),
        CASE(a_receive_without_a_buffer_loses_nothing),
        CASE(a_busy_connection_does_not_hide_another),
        CASE(a_full_socket_fails_a_quick_send_and_delays_another),
        CASE(shutdown_ends_a_receive_and_a_send),
        CASE(a_forgotten_socket_leaves_its_index_and_number_to_another),
        CASE(no_completion_is_lost_when_there_are_very_many),
        CASE(accepts_go_on_until_they_are_cancelled),
        CASE(an_accept_without_descriptors_ends_and_the_client_waits),
        CASE(a_datagram_has_its_sender_its_control_messages_and_its_flags),
        CASE(datagrams_without_a_buffer_wait_in_the_socket),
        CASE(a_cancelled_socket_leaves_its_index_and_number_to_another),
        CASE(a_watch_tells_of_each_wake_up_though_nobody_reads),
        CASE(a_poll_completes_once_and_sees_what_was_there_before),
        CASE(a_timer_ends_a_longer_sleep_and_is_never_early),
    };
    int failed;

    engine = IO_ENGINE_EPOLL;
    failed = cmocka_run_group_tests_name("epoll", tests, NULL, NULL);
    engine = IO_ENGINE_URING;
    return failed + cmocka_run_group_tests_name("io_uring", tests, NULL, NULL);
}
