/*
 * test_http_connections.c - HTTP connections of a worker: pieces, order, limits, who may send, and
 * requests that go to other threads.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "ingest/transport/connection.h"
#include "tests/lib/alloc_guard.h"
#include "tests/lib/http_rig.h"
#include "tests/lib/pki_rig.h"
#include "tests/lib/skip.h"

static void a_request_may_come_in_chunks_and_pieces(void **state)
{
    char text[512], request[4096];
    size_t n = http_event(text, sizeof text, 0), all, half = n / 2;
    int fd;

    rig_init(&http_rig);
    http_start();
    all = (size_t)snprintf(request, sizeof request,
                           "POST /ingest HTTP/1.1\r\nHost: localhost\r\n" JSON
                           "Transfer-Encoding: chunked\r\n\r\n"
                           "%zx\r\n%.*s\r\n%zx;a=b\r\n%s\r\n0\r\nT: x\r\n\r\n",
                           half, (int)half, text, n - half, text + half);
    fd = http_connect();
    for (size_t piece = 1; piece < 64; piece += 7) {
        for (size_t at = 0; at < all; at += piece) {
            rig_send(fd, request + at, all - at < piece ? all - at : piece);
            if (at % 5 == 0)
                (void)rig_snapshot(&http_rig); /* the worker has looked at it */
        }
        assert_int_equal(http_next_answer(fd), 200);
        http_has("{\"accepted\":1,");
    }
    close(fd);
    rig_close(&http_rig);
}

static void requests_sent_at_once_are_answered_in_order(void **state)
{
    enum { REQUESTS = 300 };
    static char all[REQUESTS * 512];
    char text[512];
    size_t n = 0;
    int fd;

    rig_init(&http_rig);
    http_start();
    for (unsigned i = 1; i <= REQUESTS; i++) {
        size_t bytes = http_event(text, sizeof text, i);

        /* Every tenth one is wrong, and costs no other. */
        n += (size_t)snprintf(all + n, sizeof all - n,
                              "POST /ingest HTTP/1.1\r\nHost: localhost\r\n" JSON
                              "Content-Length: %zu\r\n\r\n%s%s",
                              bytes + (i % 10 == 0), text, i % 10 == 0 ? "x" : "");
    }
    fd = http_connect();
    rig_send(fd, all, n);
    for (unsigned i = 1; i <= REQUESTS; i++) {
        char id[32];

        assert_int_equal(http_next_answer(fd), i % 10 == 0 ? 400 : 200);
        snprintf(id, sizeof id, "{\"id\":\"e-%u\",", i);
        if (i % 10 != 0)
            http_has(id);
    }
    close(fd);
    rig_close(&http_rig);
}

static void a_client_may_wait_for_the_servers_word(void **state)
{
    char text[512], head[512];
    size_t n = http_event(text, sizeof text, 1);
    int fd;

    rig_init(&http_rig);
    http_start();
    fd = http_connect();
    rig_send(fd, head,
             (size_t)snprintf(head, sizeof head,
                              "POST /ingest HTTP/1.1\r\nHost: 127.0.0.1:1\r\n" JSON
                              "Expect: 100-continue\r\nConnection: close\r\n"
                              "Content-Length: %zu\r\n\r\n",
                              n));
    assert_int_equal(http_next_answer(fd), 100);
    rig_send(fd, text, n);
    assert_int_equal(http_next_answer(fd), 200);
    http_has("Connection: close\r\n");
    assert_int_equal(http_next_answer(fd), 0);
    close(fd);
    rig_close(&http_rig);
}

static void requests_that_are_not_taken_end_the_connection(void **state)
{
    static const struct {
        const char *text;
        unsigned status;
    } wrong[] = {
        { "GET /ingest HTTP/1.1\r\nHost: localhost\r\n\r\n", 405 },
        { "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n", 404 },
        { "POST /ingest HTTP/1.1\r\nHost: localhost\r\n\r\n", 415 },
        { "POST /ingest HTTP/1.1\r\nHost: www.example.com\r\n" JSON "\r\n", 403 },
        { "POST /ingest HTTP/1.1\r\nHost: localhost\r\n" JSON "Content-Encoding: br\r\n\r\n", 415 },
        { "POST /ingest HTTP/1.1\r\nHost: localhost\r\n" JSON "Content-Length: 1048577\r\n\r\n",
          413 },
        { "POST /ingest?a=b HTTP/1.1\r\nHost: localhost\r\n" JSON "\r\n", 400 },
        { "POST /ingest?durability=x HTTP/1.1\r\nHost: localhost\r\n" JSON "\r\n", 400 },
        { "POST /ingest HTTP/1.1\r\nHost: localhost\r\n" JSON
          "Transfer-Encoding: chunked\r\n\r\nx\r\n",
          400 },
        { "\x16\x03\x01\x02", 400 },
    };

    rig_init(&http_rig);
    http_start();
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        int fd = http_connect();

        rig_send(fd, wrong[i].text, strlen(wrong[i].text));
        assert_int_equal(http_next_answer(fd), wrong[i].status);
        http_has("Connection: close\r\n");
        http_has("{\"error\":\"");
        assert_int_equal(http_next_answer(fd), 0);
        close(fd);
    }
    rig_close(&http_rig);
}

static void send_endless_chunks(uint64_t body_bytes_max, const char *error)
{
    static const char head[] =
        "POST /ingest HTTP/1.1\r\nHost: localhost\r\n" JSON "Transfer-Encoding: chunked\r\n\r\n";
    static const char chunk[] = "1\r\n \r\n";
    size_t sent = 0;
    int fd;

    rig_init(&http_rig);
    http_rig.config.http.body_bytes_max = body_bytes_max;
    http_rig.config.ingest.tcp.frame_s_max = 300;
    http_start();
    fd = http_connect();
    rig_send(fd, head, sizeof head - 1);
    /* Sends until the server has had enough. */
    while (sent < 4u << 20) {
        ssize_t n = send(fd, chunk + sent % 6, 6 - sent % 6, MSG_NOSIGNAL | MSG_DONTWAIT);
        struct pollfd p = { .fd = fd, .events = POLLIN | POLLOUT };

        if (n > 0)
            sent += (size_t)n;
        assert_int_equal(poll(&p, 1, RIG_DEADLINE_S * 1000), 1);
        if (p.revents & POLLIN)
            break;
    }
    assert_int_equal(http_next_answer(fd), 413);
    http_has(error);
    close(fd);
    rig_close(&http_rig);
}

static void an_endless_body_ends_at_the_limit(void **state)
{
    send_endless_chunks(20000, "longer than http.body_bytes_max");
    send_endless_chunks(1 << 20, "more than 65536 chunks");
}

static void a_slow_request_is_answered_408_and_a_silent_client_is_closed(void **state)
{
    int slow, silent;

    rig_init(&http_rig);
    http_rig.config.ingest.tcp.frame_s_max = 1;
    http_rig.config.ingest.tcp.idle_s_max = 1;
    http_listen();
    slow = http_connect();
    silent = http_connect();
    rig_send(slow, "POST /ingest HTTP/1.1\r\n", 23);
    rig_start(&http_rig);
    assert_int_equal(http_next_answer(slow), 408);
    assert_int_equal(http_next_answer(silent), 0);
    assert_int_equal(http_answer_bytes, 0);
    close(slow);
    close(silent);
    assert_int_equal(rig_snapshot(&http_rig)->connections_timed_out, 2);
    rig_close(&http_rig);
}

/* The end of a silent client shows that the worker has looked at the times of all connections. */
static void a_connection_is_kept_after_a_preflight(void **state)
{
    static const char preflight[] = "OPTIONS /ingest HTTP/1.1\r\nHost: localhost\r\nOrigin: "
                                    "https://a.test\r\nAccess-Control-Request-Method: POST\r\n\r\n";
    struct pollfd p = { .events = POLLIN };
    int silent;

    rig_init(&http_rig);
    http_rig.config.ingest.tcp.frame_s_max = 1;
    http_rig.config.http.cors.origins.n = 1;
    strcpy(http_rig.config.http.cors.origins.at[0], "*");
    http_listen();
    p.fd = http_connect();
    rig_send(p.fd, preflight, sizeof preflight - 1);
    rig_start(&http_rig);
    assert_int_equal(http_next_answer(p.fd), 204);
    silent = http_connect();
    assert_int_equal(http_next_answer(silent), 0);
    assert_int_equal(poll(&p, 1, 0), 0);
    close(silent);
    close(p.fd);
    rig_close(&http_rig);
}

/* Returns when the refusal of a request with many slow events, and a wrong one, is held back.
 * A body counts from 200 us on. Its size is worth 180 us, and its events add the rest anywhere. */
static void insist(int fd)
{
    static char text[360000];
    const uint64_t before = rig_snapshot(&http_rig)->receive_paused;
    char *at = stpcpy(text, "[");

    for (unsigned i = 0; i < 1000; i++)
        at = stpcpy(at, "{\"type\":\"trade\",\"source\":\"a\",\"price\":15e-1,\"size\":0},");
    at = stpcpy(at, "{\"prise\":1}]");
    memset(at, ' ', (size_t)(text + sizeof text - at));
    for (unsigned i = 0; i < 1000; i++) {
        const uint64_t refused = rig_snapshot(&http_rig)->frames_malformed;

        http_post(fd, JSON, text, sizeof text);
        RIG_WAIT(&http_rig, l->receive_paused > before || l->frames_malformed > refused);
        if (http_rig.snap.ledger.receive_paused > before)
            return;
        assert_int_equal(http_next_answer(fd), 400);
    }
    fail_msg("no refusal was held back");
}

static void a_client_that_insists_on_wrong_bodies_is_slowed_down(void **state)
{
    char text[512];
    int bad, other;

    rig_init(&http_rig);
    /* `other` is silent while `bad` insists, which takes long on a busy machine. */
    http_rig.config.ingest.tcp.frame_s_max = http_rig.config.ingest.tcp.idle_s_max;
    http_start();
    bad = http_connect();
    other = http_connect();
    insist(bad);
    http_post(bad, JSON, text, http_event(text, sizeof text, 1));
    http_post(other, JSON, "[1]", 3); /* its error must not take the place of the held one */
    assert_int_equal(http_next_answer(other), 400);
    assert_int_equal(http_next_answer(bad), 400);
    http_has("prise");
    http_has("\"event\":1001,");
    assert_int_equal(http_next_answer(bad), 200);
    insist(other);
    rig_close(&http_rig); /* while a refusal waits */
    close(bad);
    close(other);
}

static void a_token_is_needed_where_some_are_listed(void **state)
{
    char path[] = "/tmp/test_worker_http.XXXXXX", text[512];
    int fd, file = mkstemp(path);
    size_t n = http_event(text, sizeof text, 1);

    assert_int_equal(write(file, "a-long-enough-secret\n", 21), 21);
    close(file);
    rig_init(&http_rig);
    snprintf(http_rig.config.ingest.tcp.tokens_file, sizeof http_rig.config.ingest.tcp.tokens_file,
             "%s", path);
    http_start();
    for (unsigned i = 0; i < 3; i++) {
        fd = http_connect();
        http_post(fd,
                  i == 0   ? JSON
                  : i == 1 ? JSON "Authorization: Bearer wrong\r\n"
                           : JSON "Authorization: bearer a-long-enough-secret\r\n",
                  text, n);
        assert_int_equal(http_next_answer(fd), i < 2 ? 401 : 200);
        if (i < 2)
            http_has("WWW-Authenticate: Bearer\r\n");
        close(fd);
    }
    assert_int_equal(rig_snapshot(&http_rig)->connections_unauthenticated, 2);
    rig_close(&http_rig);
    unlink(path);
}

/* Sends a request over TLS, as any client does that is not ours. `who` NULL: without a certificate.
 * Returns the answer's status. */
static unsigned post_secure(const struct pki *pki, const char *who, const char *headers)
{
    SSL_CTX *x = SSL_CTX_new(TLS_client_method());
    char text[512], head[1024];
    size_t n = http_event(text, sizeof text, 0);
    unsigned status = 0;
    struct pki_files f;
    int fd = http_connect(), got;
    SSL *ssl;

    if (who != NULL) {
        (void)pki_files(pki, who, &f);
        assert_int_equal(SSL_CTX_use_certificate_file(x, f.cert, SSL_FILETYPE_PEM), 1);
        assert_int_equal(SSL_CTX_use_PrivateKey_file(x, f.key, SSL_FILETYPE_PEM), 1);
    }
    ssl = SSL_new(x);
    assert_int_equal(SSL_set_fd(ssl, fd), 1);
    assert_int_equal(SSL_connect(ssl), 1);
    got =
        snprintf(head, sizeof head,
                 "POST /ingest HTTP/1.1\r\nHost: a.b.c\r\n" JSON "Content-Length: %zu\r\n%s\r\n%s",
                 n, headers, text);
    assert_int_equal(SSL_write(ssl, head, got), got);
    got = SSL_read(ssl, http_answer, sizeof http_answer - 1);
    assert_true(got > 0);
    http_answer[got] = '\0';
    assert_int_equal(sscanf(http_answer, "HTTP/1.1 %u ", &status), 1);
    SSL_free(ssl);
    SSL_CTX_free(x);
    close(fd);
    return status;
}

static void over_tls_a_certificate_or_a_token_is_needed(void **state)
{
    char path[] = "/tmp/test_worker_http.XXXXXX";
    struct pki pki;
    int file = mkstemp(path), fd;

    assert_int_equal(write(file, "a-long-enough-secret\n", 21), 21);
    close(file);
    pki_open(&pki);
    pki_add(&pki, "node", CERTIFICATE_NODE, 1);
    pki_add(&pki, "producer", CERTIFICATE_PRODUCER, 0);
    pki_add(&pki, "reader", CERTIFICATE_READER, 0);
    for (unsigned tokens = 0; tokens < 2; tokens++) {
        rig_init(&http_rig);
        http_rig.http_tls = pki_context(&pki, "node");
        if (tokens)
            snprintf(http_rig.config.ingest.tcp.tokens_file,
                     sizeof http_rig.config.ingest.tcp.tokens_file, "%s", path);
        http_start();
        assert_int_equal(post_secure(&pki, "producer", ""), tokens ? 401 : 200);
        assert_int_equal(post_secure(&pki, "reader", ""), tokens ? 401 : 403);
        assert_int_equal(post_secure(&pki, NULL, ""), 401);
        assert_int_equal(post_secure(&pki, NULL, "Authorization: Bearer a-long-enough-secret\r\n"),
                         tokens ? 200 : 401);
        fd = http_connect(); /* one that speaks no TLS */
        http_post(fd, JSON, "{}", 2);
        assert_int_equal(http_next_answer(fd), 400);
        http_has("this port speaks HTTPS");
        close(fd);
        rig_close(&http_rig);
        tls_context_free(http_rig.http_tls);
    }
    pki_close(&pki);
    unlink(path);
}

static void a_request_that_waits_too_long_for_a_block_may_come_again(void **state)
{
    enum { CLIENTS = 64 };
    char text[512];
    int fd[CLIENTS];
    unsigned refused = 0;

    rig_init(&http_rig);
    http_rig.config.pipeline.blocks = 2;
    http_start();
    fake_cluster_hold(&http_rig.cluster, true);
    for (unsigned i = 0; i < CLIENTS; i++) {
        fd[i] = http_connect();
        http_post(fd[i], JSON, text, http_event(text, sizeof text, i + 1));
        /* Each is in a block of its own, until there is none. */
        RIG_WAIT(&http_rig, l->frames == i + 1 || l->receive_paused > 0);
        if (http_rig.snap.ledger.receive_paused > 0) {
            assert_int_equal(http_next_answer(fd[i]), 503);
            http_has("Retry-After: 1\r\n");
            refused = i;
            break;
        }
    }
    assert_true(refused > 0);
    fake_cluster_hold(&http_rig.cluster, false);
    http_post(fd[refused], JSON, text,
              http_event(text, sizeof text, 1000)); /* on that connection */
    for (unsigned i = 0; i <= refused; i++) {
        assert_int_equal(http_next_answer(fd[i]), 200);
        close(fd[i]);
    }
    rig_close(&http_rig);
}

static void a_client_that_never_reads_is_closed(void **state)
{
    static char text[1 << 16], all[1 << 17];
    struct timeval t = { .tv_usec = 100000 };
    int fd;
    size_t n = (size_t)sprintf(text, "["), sent = 0;

    rig_init(&http_rig);
    http_rig.config.ingest.tcp.output_bytes_max = 64 * 1024;
    http_rig.config.ingest.tcp.output_s_max = 1;
    http_start();
    for (unsigned i = 1; i <= 200; i++) {
        n += http_event(text + n, sizeof text - n, i);
        text[n++] = i < 200 ? ',' : ']';
    }
    n = (size_t)snprintf(all, sizeof all,
                         "POST /ingest HTTP/1.1\r\nHost: localhost\r\n" JSON
                         "Content-Length: %zu\r\n\r\n%.*s",
                         n, (int)n, text);
    fd = rig_tcp_narrow((uint16_t)http_rig.config.http.listen.port);
    assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &t, sizeof t), 0);
    while (rig_snapshot(&http_rig)->connections_timed_out == 0) {
        ssize_t k = send(fd, all + sent % n, n - sent % n, MSG_NOSIGNAL);

        if (k < 0 && errno != EAGAIN)
            break;
        sent += k > 0 ? (size_t)k : 0;
    }
    RIG_WAIT(&http_rig, l->connections_timed_out == 1);
    close(fd);
    rig_close(&http_rig);
}

static unsigned post_for_both_regions(const char *wait_ms, uint64_t confirmed)
{
    char text[512];
    unsigned status;
    int fd;

    rig_init(&http_rig);
    rig_set(&http_rig, "region.unreachable", "wait");
    rig_set(&http_rig, "region.wait_ms", wait_ms);
    http_start();
    fake_cluster_region(&http_rig.cluster, confirmed, true);
    fd = http_connect();
    http_post(fd, JSON "Sluice-Durability: region\r\n", text, http_event(text, sizeof text, 1));
    status = http_next_answer(fd);
    close(fd);
    rig_close(&http_rig);
    return status;
}

static void events_for_both_regions_are_answered_when_both_have_them(void **state)
{
    assert_int_equal(post_for_both_regions("30000", 1000), 200);
    http_has("\"durability\":\"region\"");
    assert_int_equal(post_for_both_regions("200", 0), 504);
    http_has("\"stored\":{\"accepted\":1,");
    http_has("{\"id\":\"e-1\",\"status\":\"accepted\",");
}

static void http_leaves_half_of_the_connections_to_producers(void **state)
{
    static struct rig_stream stream;
    int fd[5];

    rig_init(&http_rig);
    http_rig.config.ingest.tcp.connections_max = 8;
    http_start();
    for (unsigned i = 0; i < 5; i++) {
        fd[i] = http_connect();
        RIG_WAIT(&http_rig, l->connections_accepted == i + 1);
    }
    http_post(fd[4], JSON, "{}", 2);
    assert_int_equal(http_next_answer(fd[4]), 503);
    http_has("Retry-After: 1\r\n");
    rig_stream_open(&stream, &http_rig, false);
    close(stream.fd);
    for (unsigned i = 0; i < 5; i++)
        close(fd[i]);
    rig_close(&http_rig);
}

static void usual_events_allocate_nothing(void **state)
{
    static char text[1 << 17];
    size_t n = 0;
    int fd;

    if (!alloc_guard_works())
        SKIP("the sanitizer brings an allocator of its own");
    rig_init(&http_rig);
    http_start();
    for (unsigned i = 1; i <= 500; i++) {
        n += http_event(text + n, sizeof text - n, i);
        text[n++] = '\n';
    }
    alloc_guard_arm();
    for (unsigned i = 0; i < 20; i++) {
        fd = http_connect();
        for (unsigned k = 0; k < 5; k++) {
            http_post(fd, NDJSON, text, n);
            assert_int_equal(http_next_answer(fd), 200);
        }
        close(fd);
    }
    assert_int_equal(alloc_guard_disarm(), 0);
    rig_close(&http_rig);
}

/* --- other requests -------------------------------------------------------------------------- */

static atomic_int taken_fd;
static char taken[256];

static int take(void *arg, int fd, struct tls *tls, const uint8_t *data, size_t bytes,
                struct worker *origin)
{
    assert_null(tls);
    assert_true(bytes < sizeof taken);
    assert_int_equal(atomic_load(&taken_fd), -1); /* so the test has read the last request */
    memcpy(taken, data, bytes);
    taken[bytes] = '\0';
    atomic_store(&taken_fd, fd);
    return 0;
}

static void other_requests_are_handed_over_with_their_connection(void **state)
{
    static const char get[] = "GET /events?a=b HTTP/1.1\r\nHost: localhost\r\n\r\n";
    char text[512];
    int fd;

    rig_init(&http_rig);
    http_rig.take_http = take;
    atomic_store(&taken_fd, -1);
    http_start();
    fd = http_connect();
    http_post(fd, JSON, text, http_event(text, sizeof text, 1));
    rig_send(fd, get, sizeof get - 1); /* at once */
    assert_int_equal(http_next_answer(fd), 200);
    RIG_WAIT(&http_rig, l->connections_closed == 1);
    assert_string_equal(taken, get);
    assert_int_equal(send(atomic_load(&taken_fd), "HTTP/1.1 204 x\r\n\r\n", 18, 0), 18);
    assert_int_equal(http_next_answer(fd), 204);
    close(atomic_load(&taken_fd));
    close(fd);
    rig_close(&http_rig);
}

static atomic_size_t taken_bytes;

static int take_and_count(void *arg, int fd, struct tls *tls, const uint8_t *data, size_t bytes,
                          struct worker *origin)
{
    atomic_store(&taken_bytes, bytes);
    tls_free(tls);
    return close(fd);
}

/* Returns a server's TLS whose handshake is done. */
static struct tls *tls_after_handshake(struct tls_context *x)
{
    struct tls *side[2];
    char bytes[TLS_RECORD_BYTES];

    for (unsigned i = 0; i < 2; i++)
        assert_int_equal(tls_new_memory(&side[i], x, i == 1), 0);
    for (unsigned i = 0; !tls_is_ready(side[1]); i = 1 - i) {
        const int e = tls_handshake(side[i]);

        assert_true(e == 0 || e == -EAGAIN);
        (void)tls_feed(side[1 - i], bytes, tls_drain(side[i], bytes, sizeof bytes));
    }
    tls_free(side[0]);
    return side[1];
}

/* The worker receives more at once than TLS holds, and the request's head is in the first part. */
static void a_body_that_came_with_its_head_over_tls_is_handed_over_whole(void **state)
{
    static const char request[TCP_BUFFER_BYTES - 1000] =
        "POST /events?symbols-file=body HTTP/1.1\r\nHost: a\r\nContent-Length: 99999\r\n\r\n";
    struct tls *outer, *inner;
    struct pki pki;
    int fd[2];

    pki_open(&pki);
    pki_add(&pki, "node", CERTIFICATE_NODE, 1);
    rig_init(&http_rig);
    http_rig.http_tls = pki_context(&pki, "node");
    http_rig.take_http = take_and_count;
    http_start();
    outer = tls_after_handshake(http_rig.http_tls);
    assert_int_equal(tls_new_inner(&inner, outer, &in6addr_loopback), 0);
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, fd), 0);
    rig_send(fd[0], request, sizeof request);
    assert_int_equal(worker_take_stream(http_rig.worker, fd[1], inner), 0);
    RIG_WAIT(&http_rig, l->connections_closed == 1);
    assert_int_equal(atomic_load(&taken_bytes), sizeof request);
    close(fd[0]);
    rig_close(&http_rig);
    tls_free(outer);
    tls_context_free(http_rig.http_tls);
    pki_close(&pki);
}

/* Neither producers nor silent connections keep a health check out for long. */
static void a_full_worker_still_hands_requests_over(void **state)
{
    static const char get[] = "GET /health/live HTTP/1.1\r\nHost: localhost\r\n\r\n";
    static struct rig_stream stream[2];
    int fd;

    rig_init(&http_rig);
    http_rig.config.ingest.tcp.connections_max = 2;
    http_rig.take_http = take;
    atomic_store(&taken_fd, -1);
    http_start();
    for (unsigned i = 0; i < 2; i++)
        rig_stream_open(&stream[i], &http_rig, false);
    fd = http_connect();
    assert_int_equal(http_next_answer(fd), 0);
    close(fd);
    for (unsigned i = 0; i < 40; i++) { /* more than there are spare connections */
        fd = http_connect();
        rig_send(fd, get, sizeof get - 1);
        RIG_WAIT(&http_rig, l->connections_closed == i + 2);
        assert_string_equal(taken, get);
        assert_int_equal(close(atomic_exchange(&taken_fd, -1)), 0);
        close(fd);
    }
    for (unsigned i = 0; i < 2; i++)
        close(stream[i].fd);
    rig_close(&http_rig);
}

static int take_none(void *arg, int fd, struct tls *tls, const uint8_t *data, size_t bytes,
                     struct worker *origin)
{
    return -EAGAIN;
}

static void a_browser_that_cannot_subscribe_yet_gets_no_status_that_ends_it(void **state)
{
    static const char *const accept[] = { "application/x-ndjson", "text/event-stream" };
    char text[256];

    rig_init(&http_rig);
    http_rig.take_http = take_none;
    http_start();
    for (unsigned i = 0; i < 2; i++) {
        int fd = http_connect();

        rig_send(fd, text,
                 (size_t)sprintf(text, "GET /subscribe HTTP/1.1\r\nHost: a\r\nAccept: %s\r\n\r\n",
                                 accept[i]));
        assert_int_equal(http_next_answer(fd), i == 0 ? 503 : 0);
        close(fd);
    }
    rig_close(&http_rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_request_may_come_in_chunks_and_pieces),
        cmocka_unit_test(requests_sent_at_once_are_answered_in_order),
        cmocka_unit_test(a_client_may_wait_for_the_servers_word),
        cmocka_unit_test(requests_that_are_not_taken_end_the_connection),
        cmocka_unit_test(an_endless_body_ends_at_the_limit),
        cmocka_unit_test(a_slow_request_is_answered_408_and_a_silent_client_is_closed),
        cmocka_unit_test(a_connection_is_kept_after_a_preflight),
        cmocka_unit_test(a_client_that_insists_on_wrong_bodies_is_slowed_down),
        cmocka_unit_test(a_token_is_needed_where_some_are_listed),
        cmocka_unit_test(over_tls_a_certificate_or_a_token_is_needed),
        cmocka_unit_test(a_request_that_waits_too_long_for_a_block_may_come_again),
        cmocka_unit_test(a_client_that_never_reads_is_closed),
        cmocka_unit_test(events_for_both_regions_are_answered_when_both_have_them),
        cmocka_unit_test(http_leaves_half_of_the_connections_to_producers),
        cmocka_unit_test(usual_events_allocate_nothing),
        cmocka_unit_test(other_requests_are_handed_over_with_their_connection),
        cmocka_unit_test(a_body_that_came_with_its_head_over_tls_is_handed_over_whole),
        cmocka_unit_test(a_full_worker_still_hands_requests_over),
        cmocka_unit_test(a_browser_that_cannot_subscribe_yet_gets_no_status_that_ends_it),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
