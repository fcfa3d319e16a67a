/*
 * test_admin_remote.c - the admin server over mutual TLS: who may ask for what, and that strangers
 * keep nobody out.
 *
 * As in test_admin.c the server mostly runs on its own thread; what is about time turns it by hand.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <pb_decode.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "net/frame.h"
#include "net/port.h"
#include "base/clock.h"
#include "tests/lib/admin_fixture.h"
#include "tests/lib/pki_rig.h"

static struct pki pki, others;
static struct tls_context *node;

static int open_files(void **state)
{
    pki_open(&pki);
    pki_open(&others);
    pki_add(&pki, "node-3", CERTIFICATE_NODE, 3);
    pki_add(&pki, "alice", CERTIFICATE_ADMIN, 0);
    pki_add(&pki, "bob", CERTIFICATE_READER, 0);
    pki_add(&pki, "feed", CERTIFICATE_PRODUCER, 0);
    pki_add(&others, "alice", CERTIFICATE_ADMIN, 0);
    node = pki_context(&pki, "node-3");
    return 0;
}

static int close_files(void **state)
{
    tls_context_free(node);
    pki_close(&pki);
    pki_close(&others);
    return 0;
}

/* On loopback, any port. */
static void serve_remote(struct fixture *x, bool threaded)
{
    x->config.tls = node;
    x->config.ip.s6_addr[10] = x->config.ip.s6_addr[11] = 0xff;
    x->config.ip.s6_addr[12] = 127;
    x->config.ip.s6_addr[15] = 1;
    serve(x, threaded);
    assert_int_not_equal(admin_port(x->admin), 0);
    admin_client_close(&x->client); /* that of the socket */
}

static int open_as(struct fixture *x, const struct pki *p, const char *who, char *error)
{
    char address[32];
    struct pki_files f;

    snprintf(address, sizeof address, "127.0.0.1:%u", admin_port(x->admin));
    admin_client_close(&x->client);
    return admin_client_open_tls(&x->client, address, pki_files(p, who, &f), error);
}

static void connect_as(struct fixture *x, const char *who)
{
    char error[ADMIN_CLIENT_ERROR_BYTES];

    if (open_as(x, &pki, who, error) < 0)
        fail_msg("%s", error);
}

static int dial_tcp(const struct fixture *x)
{
    struct sockaddr_in a = { .sin_family = AF_INET, .sin_port = htons(admin_port(x->admin)) };
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    a.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    assert_true(fd >= 0);
    assert_int_equal(connect(fd, (struct sockaddr *)&a, sizeof a), 0);
    return fd;
}

/* The answer to a request of this kind: 0, or the error's code. */
static int answer_to(struct fixture *x, uint32_t which)
{
    struct admin_request r = { .which = which };

    if (which == ADMIN_GET)
        strcpy(r.get.ingestion_id, "3-2-1");
    if (which == ADMIN_TAIL || which == ADMIN_TAIL_WHERE)
        r.tail.from_index = 1000;
    if (which == ADMIN_QUERY)
        r.query.after_index = 1000; /* no event, so that the end is the one answer */
    if (which == ADMIN_SETTING_SET) {
        strcpy(r.setting_set.key, "class.trade");
        strcpy(r.setting_set.value, "2");
    }
    if (which == ADMIN_POLICY_TEST)
        strcpy(r.policy_test.from, "10.0.0.1");
    if (which == ADMIN_TAP)
        r.tap.count_max = 1;
    ask(x, &r);
    next(x);
    assert_int_equal(x->response.code != 0, x->response.error[0] != '\0');
    return (int)x->response.code;
}

static const struct {
    uint32_t which;
    bool reads;
} requests[] = {
    { ADMIN_STATUS, true },
    /* The jobs and notes. */
    { ADMIN_STATUS_PAGE, true },
    { ADMIN_LEDGER, true },
    { ADMIN_GET, true },
    { ADMIN_TAIL, true },
    { ADMIN_SETTINGS, true },
    { ADMIN_XDP_STATUS, true },
    { ADMIN_SETTING_SET, false },
    { ADMIN_TAP, false },
    { ADMIN_POLICY_TEST, false },
    { ADMIN_CONFIG_SHOW, false },
    { ADMIN_CLUSTER_STATUS, true },
    { ADMIN_READ_POINT, true },
    { ADMIN_QUERY, true },
    { ADMIN_CLUSTER_INIT, false },
    { ADMIN_CLUSTER_CHANGE, false },
    { ADMIN_TAIL_WHERE, true },
    { ADMIN_RECOVERY, false },
    { ADMIN_SUBSCRIPTIONS, true },
    { ADMIN_SUBSCRIPTION_SET, false },
    { ADMIN_PRUNE, false },
    { ADMIN_RULE, false },
    { ADMIN_ARCHIVE, false },
    { ADMIN_GAPS, true },
    { ADMIN_GAPS_ACCEPT, false },
    { ADMIN_WHY, true },
    { ADMIN_WAIT, true },
    { ADMIN_WITHDRAW, true },
    { ADMIN_SUBSCRIPTION_RELEASE, false },
    { ADMIN_SUBSCRIPTION_SKIP, false },
    { ADMIN_SUBSCRIPTION_COPY, false },
    { ADMIN_PROOF, true },
    { ADMIN_SIGNED, true },
    { ADMIN_TABLE, false },
    { ADMIN_AUDIT, false },
};

#define BRIEF_S  8 /* a slow machine must have connected by then */
#define REQUESTS (sizeof requests / sizeof *requests)

static void start_with_events(struct fixture *x)
{
    fake_admin_append_other(&x->fake, LOG_GENESIS);
    fake_admin_block(&x->fake, 5);
    serve_remote(x, true);
}

static void an_admin_may_ask_for_all(void **state)
{
    struct fixture *x = *state;
    size_t known = 0;

    for (uint32_t which = 1; which <= ADMIN_REQUEST_BODY_MAX; which++)
        known += admin_request_is_known(which);
    assert_int_equal(known, REQUESTS);
    start_with_events(x);
    atomic_store(&x->fake.xdp.tap_ready, 1);
    for (size_t i = 0; i < REQUESTS; i++) {
        connect_as(x, "alice");
        if (answer_to(x, requests[i].which) == EACCES)
            fail_msg("request %u: %s", requests[i].which, x->response.error);
    }
    assert_string_equal(x->fake.set_value, "2");
    assert_int_equal(x->fake.set_uid, UINT32_MAX);
    assert_string_equal(x->fake.set_by, "alice");
    assert_string_equal(x->fake.cluster.asker.name, "alice");
}

static void a_reader_may_read(void **state)
{
    struct fixture *x = *state;

    start_with_events(x);
    connect_as(x, "bob");
    for (size_t i = 0; i < REQUESTS; i++) { /* on one connection: a refusal does not end it */
        int code = answer_to(x, requests[i].which);

        if ((code == EACCES) != !requests[i].reads)
            fail_msg("request %u: %d %s", requests[i].which, code, x->response.error);
    }
    assert_string_equal(x->fake.cluster.asker.name, "");
    assert_string_equal(x->response.error, "bob, whose role is reader, may not ask for this");
    assert_string_equal(x->fake.set_value, "");
}

static void other_roles_may_nothing(void **state)
{
    static const char *const who[] = { "feed", "node-3" };
    struct fixture *x = *state;

    start_with_events(x);
    for (unsigned k = 0; k < 2; k++) {
        connect_as(x, who[k]);
        for (size_t i = 0; i < REQUESTS; i++)
            assert_int_equal(answer_to(x, requests[i].which), EACCES);
        assert_non_null(strstr(x->response.error, who[k]));
    }
}

static void another_ca_is_refused_on_both_sides(void **state)
{
    char error[ADMIN_CLIENT_ERROR_BYTES];
    struct fixture *x = *state;

    serve_remote(x, true);
    assert_int_equal(open_as(x, &others, "alice", error), -EACCES);
    assert_non_null(strstr(error, "the peer's certificate is not signed by our CA"));
    connect_as(x, "alice");
    assert_int_equal(answer_to(x, ADMIN_STATUS), 0);
}

static void a_probe_reaches_the_node_with_the_same_certificate(void **state)
{
    struct fixture *x = *state;

    serve_remote(x, true);
    connect_as(x, "alice");
    assert_int_equal(admin_client_probe(&x->client, WAIT_MS), 0);
    assert_int_equal(answer_to(x, ADMIN_STATUS), 0);
}

/* Whatever came, it may have wanted the port for events. */
static void plaintext_is_refused_in_words(void **state)
{
    struct admin_request r = { .which = ADMIN_STATUS };
    uint8_t frame[ADMIN_REQUEST_ENCODED_MAX];
    struct fixture *x = *state;
    int64_t n = admin_request_encode(&r, frame, sizeof frame);
    struct pollfd p = { .events = POLLIN };
    uint8_t words[PORT_WORDS_MAX];
    sluice_v1_Error error;
    struct frame f;

    serve_remote(x, true);
    p.fd = dial_tcp(x);
    send_all(p.fd, "GET / HTTP/1.1\r\n", 16);
    send_all(p.fd, frame, (size_t)n);
    assert_int_equal(poll(&p, 1, WAIT_MS), 1);
    n = recv(p.fd, words, sizeof words, 0);
    assert_true(n > 0);
    assert_int_equal(frame_parse_server(&f, words, (size_t)n, sizeof words), 0);
    assert_int_equal(frame_get_error(&error, &f), 0);
    assert_int_equal(error.code, sluice_v1_ErrorCode_ERROR_WRONG_PORT);
    assert_int_equal(poll(&p, 1, WAIT_MS), 1);
    assert_true(recv(p.fd, words, sizeof words, 0) <= 0);
    close(p.fd);
}

static void strangers_keep_nobody_out(void **state)
{
    enum { N = 10 + CONFIG_ADMIN_RESERVE };
    struct fixture *x = *state;
    int fd[N];

    x->config.connections_max = 4;
    serve_remote(x, true);
    for (int i = 0; i < N; i++)
        fd[i] = dial_tcp(x); /* and not a word */
    connect_as(x, "alice");
    assert_int_equal(answer_to(x, ADMIN_STATUS), 0);
    for (int i = 0; i < N; i++)
        close(fd[i]);
    /* Those who are known keep their places, and the socket has its own. */
    for (int i = 0; i < 2; i++)
        fd[i] = dial_tcp(x);
    assert_int_equal(answer_to(x, ADMIN_STATUS), 0);
    admin_client_close(&x->client);
    assert_int_equal(admin_client_open(&x->client, x->path), 0);
    assert_int_equal(answer_to(x, ADMIN_SETTING_SET), 0);
    assert_string_equal(x->fake.set_by, "");
    close(fd[0]);
    close(fd[1]);
}

/* They have a certificate, and may ask for nothing. */
static void producers_keep_no_admin_out(void **state)
{
    enum { N = 2 + CONFIG_ADMIN_RESERVE };
    struct fixture *x = *state;
    struct admin_client feed[N];

    x->config.connections_max = 4;
    serve_remote(x, true);
    for (unsigned i = 0; i < N; i++) {
        connect_as(x, "feed");
        assert_int_equal(answer_to(x, ADMIN_STATUS), EACCES);
        feed[i] = x->client;
        x->client = (struct admin_client){ .fd = -1 };
    }
    connect_as(x, "alice");
    assert_int_equal(answer_to(x, ADMIN_STATUS), 0);
    for (unsigned i = 0; i < N; i++)
        admin_client_close(&feed[i]);
}

/* Follows the log, and leaves the connection to the caller. */
static struct admin_client follow_as(struct fixture *x, const char *who, int code)
{
    const struct admin_request tail = { .which = ADMIN_TAIL,
                                        .tail = { .from_index = 1, .follow = true } };
    struct admin_client c;

    connect_as(x, who);
    ask(x, &tail);
    next(x);
    assert_int_equal(x->response.code, code);
    c = x->client;
    x->client = (struct admin_client){ .fd = -1 };
    return c;
}

static void those_who_follow_the_log_keep_nobody_out(void **state)
{
    enum { N = 8 }; /* of which half may come over TLS, and one fewer are readers */
    struct fixture *x = *state;
    struct admin_client c[N / 2 + 2];

    x->config.connections_max = N;
    start_with_events(x);
    for (unsigned i = 0; i < N / 2 - 1; i++)
        c[i] = follow_as(x, "bob", 0);
    c[N / 2 - 1] = follow_as(x, "bob", EBUSY);
    assert_non_null(strstr(x->response.error, "3 readers read the log already"));
    c[N / 2] = follow_as(x, "alice", 0);
    c[N / 2 + 1] = follow_as(x, "alice", EBUSY);
    assert_non_null(strstr(x->response.error, "4 connections over TLS"));
    connect_as(x, "bob");
    assert_int_equal(answer_to(x, ADMIN_STATUS), 0);
    connect_as(x, "alice");
    assert_int_equal(answer_to(x, ADMIN_RECOVERY), 0);
    for (unsigned i = 0; i < N / 2 + 2; i++)
        admin_client_close(&c[i]);
}

/* Whatever they have asked for. */
static void readers_keep_no_admin_out(void **state)
{
    enum { PLACES = 1 + CONFIG_ADMIN_RESERVE };
    struct fixture *x = *state;
    struct admin_client bob[PLACES];

    x->config.connections_max = 2;
    serve_remote(x, true);
    for (unsigned i = 0; i < PLACES; i++) {
        connect_as(x, "bob");
        assert_int_equal(answer_to(x, ADMIN_STATUS), 0);
        bob[i] = x->client;
        x->client = (struct admin_client){ .fd = -1 };
    }
    connect_as(x, "alice");
    assert_int_equal(answer_to(x, ADMIN_STATUS), 0);
    for (unsigned i = 0; i < PLACES; i++)
        admin_client_close(&bob[i]);
}

static void a_handshake_has_as_long_as_a_request(void **state)
{
    struct fixture *x = *state;
    int fd, turns = 0;
    char byte;

    x->config.request_ms_max = 50;
    serve_remote(x, false);
    fd = dial_tcp(x);
    send_all(fd, "\x16\x03\x01\x02\x00\x01", 6);
    for (; turns < 1000 && recv(fd, &byte, 1, MSG_DONTWAIT) < 0; turns++)
        admin_do_work(x->admin, 10);
    assert_true(turns > 0 && turns < 1000);
    assert_int_equal(admin_connections(x->admin), 0);
    close(fd);
}

/* More than sockets and TLS hold at once, to a client that does not read at first. */
static void a_long_tail_arrives_whole(void **state)
{
    struct admin_request r = { .which = ADMIN_TAIL };
    struct fixture *x = *state;
    unsigned n = 0;

    for (unsigned i = 0; i < 100; i++)
        fake_admin_block(&x->fake, 200);
    serve_remote(x, true);
    connect_as(x, "bob");
    r.tail.from_index = 1;
    ask(x, &r);
    for (next(x); !x->response.done; next(x), n++) {
        struct admin_event e = event_of(x);

        assert_int_equal(e.index, 1 + n / 200);
        assert_int_equal(e.slot, n % 200);
    }
    assert_int_equal(n, 100 * 200);
}

static void a_follower_that_has_gone_is_noticed(void **state)
{
    struct admin_request r = { .which = ADMIN_TAIL };
    struct fixture *x = *state;

    fake_admin_block(&x->fake, 1);
    serve_remote(x, true);
    connect_as(x, "bob");
    r.tail.follow = true;
    r.tail.from_index = 1;
    ask(x, &r);
    next(x);
    fake_admin_block(&x->fake, 1);
    next(x);
    assert_int_equal(event_of(x).index, 2);
    assert_int_equal(admin_connections(x->admin), 1);
    admin_client_close(&x->client);
    for (unsigned i = 0; i < WAIT_MS && admin_connections(x->admin) > 0; i++)
        (void)poll(NULL, 0, 1);
    assert_int_equal(admin_connections(x->admin), 0);
}

/* To the second: it follows the log, and gets nothing more when its time is over. */
static void a_follower_goes_with_its_certificate(void **state)
{
    struct admin_request r = { .which = ADMIN_TAIL };
    struct fixture *x = *state;
    /* time(), which dates the certificate, may still say the second before. */
    const uint64_t until = clock_unix_ns() / NS_PER_S + BRIEF_S;
    unsigned n = 0;

    pki_add_dated(&pki, "carol", CERTIFICATE_READER, 0, -300, BRIEF_S);
    serve_remote(x, true);
    connect_as(x, "carol");
    r.tail.follow = true;
    r.tail.from_index = 1;
    ask(x, &r);
    for (;; n++) {
        fake_admin_block(&x->fake, 1);
        next(x);
        if (x->response.code != 0)
            break;
        assert_true(clock_unix_ns() / NS_PER_S <= until + 3);
        (void)poll(NULL, 0, 100);
    }
    assert_true(n > 0 && clock_unix_ns() / NS_PER_S >= until);
    assert_int_equal(x->response.code, EACCES);
    assert_string_equal(x->response.error, "your certificate has expired");
    for (unsigned i = 0; i < WAIT_MS && admin_connections(x->admin) > 0; i++)
        (void)poll(NULL, 0, 1);
    assert_int_equal(admin_connections(x->admin), 0);
}

static in_port_t silent_port; /* in the network's order; 0: lookups are left alone */

typeof(getaddrinfo) __real_getaddrinfo, __wrap_getaddrinfo;

/* Without hints, an address is listed once for each type of socket. The first becomes silent. */
int __wrap_getaddrinfo(const char *host, const char *port, const struct addrinfo *hints,
                       struct addrinfo **ret)
{
    const struct addrinfo none = { 0 };
    const int rc = __real_getaddrinfo(host, port, silent_port != 0 ? &none : hints, ret);

    if (rc == 0 && silent_port != 0)
        ((struct sockaddr_in *)(void *)(*ret)->ai_addr)->sin_port = silent_port;
    silent_port = 0;
    return rc;
}

static void a_silent_address_leaves_the_next_one_its_turn(void **state)
{
    struct sockaddr_in a = { .sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    socklen_t bytes = sizeof a;

    serve_remote(*state, true);
    assert_int_equal(bind(fd, (struct sockaddr *)&a, bytes) ?: listen(fd, 1), 0);
    assert_int_equal(getsockname(fd, (struct sockaddr *)&a, &bytes), 0);
    silent_port = a.sin_port;
    connect_as(*state, "alice");
    assert_int_equal(answer_to(*state, ADMIN_STATUS), 0);
    assert_int_equal(poll(&(struct pollfd){ .fd = fd, .events = POLLIN }, 1, 0), 1);
    close(fd);
}

#define TEST(name)                                                                                 \
    cmocka_unit_test_setup_teardown(name, admin_fixture_setup, admin_fixture_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_admin_may_ask_for_all),
        TEST(a_reader_may_read),
        TEST(other_roles_may_nothing),
        TEST(another_ca_is_refused_on_both_sides),
        TEST(plaintext_is_refused_in_words),
        TEST(strangers_keep_nobody_out),
        TEST(producers_keep_no_admin_out),
        TEST(those_who_follow_the_log_keep_nobody_out),
        TEST(readers_keep_no_admin_out),
        TEST(a_handshake_has_as_long_as_a_request),
        TEST(a_silent_address_leaves_the_next_one_its_turn),
        TEST(a_probe_reaches_the_node_with_the_same_certificate),
        TEST(a_long_tail_arrives_whole),
        TEST(a_follower_that_has_gone_is_noticed),
        TEST(a_follower_goes_with_its_certificate),
    };

    return cmocka_run_group_tests(tests, open_files, close_files);
}
