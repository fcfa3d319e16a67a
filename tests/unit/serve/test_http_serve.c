/*
 * test_http_serve.c - the HTTP server for everything but events that are sent, over socket pairs
 * and a made-up daemon: health, figures, queries, single events and subscriptions, and clients that
 * are wrong, slow or gone.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cluster/cluster.h"
#include "serve/http/http_serve.h"
#include "tests/lib/fake_admin.h"

#define WAIT_MS      60000
#define READERS      4u
#define ANSWER_BYTES (64u << 20)

struct fixture {
    struct fake_admin fake;
    struct http_serve_config config;
    struct http_serve *server;
    unsigned refuse;  /* the status that authorize() gives */
    uint64_t until_s; /* and the end of the permission */
    char *answer;     /* the last one, as text */
    size_t bytes;
    int fd; /* of a client that goes on */
};

/* --- clients ---------------------------------------------------------------------------------- */

static void authorize(void *arg, const struct http_request *request, int fd, const struct tls *tls,
                      struct http_access *ret)
{
    const struct fixture *x = arg;

    (void)request, (void)fd, (void)tls;
    ret->status = x->refuse;
    ret->until_s = x->until_s;
    snprintf(ret->error, sizeof ret->error, "not \"you\"");
    snprintf(ret->headers, sizeof ret->headers, "Access-Control-Allow-Origin: *\r\n");
}

static _Atomic uint64_t node_lag_ms, region_silent_ms;

static sluice_v1_Freshness freshness(void *arg, uint64_t now_ns)
{
    return (sluice_v1_Freshness){ .lag_ms = node_lag_ms, .region_silent_ms = region_silent_ms };
}

static int setup(void **state)
{
    struct fixture *x = calloc(1, sizeof *x);
    struct admin_source source;

    assert_non_null(x);
    fake_admin_init(&x->fake);
    fake_admin_source(&x->fake, &source);
    source.log.freshness = freshness;
    node_lag_ms = region_silent_ms = 0;
    x->answer = malloc(ANSWER_BYTES);
    assert_non_null(x->answer);
    x->fd = -1;
    x->config = (struct http_serve_config){
        .source = source,
        .readers_max = READERS,
        .authorize = authorize,
        .authorize_arg = x,
    };
    assert_int_equal(http_serve_open(&x->server, &x->config), 0);
    *state = x;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *x = *state;

    if (x->fd >= 0)
        close(x->fd);
    http_serve_close(x->server);
    fake_admin_fini(&x->fake);
    free(x->answer);
    free(x);
    return 0;
}

/* Hands a connection over, after its first `read` bytes were read. Returns the client's end. */
static int connect_after(struct fixture *x, const char *request, size_t read)
{
    size_t left = strlen(request) - read;
    int pair[2];

    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair), 0);
    assert_int_equal(http_serve_take(x->server, pair[1], NULL, request, read, NULL), 0);
    assert_int_equal(send(pair[0], request + read, left, MSG_NOSIGNAL), (ssize_t)left);
    return pair[0];
}

/* Reads until the text is there, or until the end. */
static void read_until(struct fixture *x, int fd, const char *text)
{
    struct pollfd p = { .fd = fd, .events = POLLIN };
    ssize_t n = 1;

    while (n > 0 && (text == NULL || strstr(x->answer, text) == NULL)) {
        assert_int_equal(poll(&p, 1, WAIT_MS), 1);
        n = recv(fd, x->answer + x->bytes, ANSWER_BYTES - 1 - x->bytes, 0);
        assert_true(n >= 0);
        x->bytes += (size_t)n;
        x->answer[x->bytes] = '\0';
    }
    if (text != NULL)
        assert_non_null(strstr(x->answer, text));
}

/* Removes what frames the chunks of a complete body. */
static void join_chunks(char *body)
{
    char *to = body;
    unsigned long n;

    do {
        n = strtoul(body, &body, 16);
        assert_memory_equal(body, "\r\n", 2);
        memmove(to, body + 2, n);
        to += n;
        body += 2 + n;
        assert_memory_equal(body, "\r\n", 2);
        body += 2;
    } while (n > 0);
    *to = '\0';
}

/* Sends a request, and returns the body of its answer; x->answer begins with the head. */
static const char *ask(struct fixture *x, const char *request, unsigned status)
{
    int fd = connect_after(x, request, strlen(request) / 2);
    char *body;

    x->bytes = 0;
    x->answer[0] = '\0';
    read_until(x, fd, NULL);
    close(fd);
    assert_memory_equal(x->answer, "HTTP/1.1 ", 9);
    assert_int_equal(strtoul(x->answer + 9, NULL, 10), status);
    assert_non_null(strstr(x->answer, "Connection: close\r\n"));
    body = strstr(x->answer, "\r\n\r\n");
    assert_non_null(body);
    *body = '\0';
    body += 4;
    if (strstr(x->answer, "chunked") != NULL)
        join_chunks(body);
    return body;
}

static const char *get(struct fixture *x, const char *target, unsigned status)
{
    char request[4096];

    assert_true(snprintf(request, sizeof request, "GET %s HTTP/1.1\r\nHost: x\r\n\r\n", target) <
                (int)sizeof request);
    return ask(x, request, status);
}

/* Without strstr(), for which a sanitizer checks the whole text at each call. */
static unsigned count(const char *text, const char *part)
{
    const size_t bytes = strlen(part);
    unsigned n = 0;

    for (; *text != '\0'; text++)
        n += *text == *part && strncmp(text, part, bytes) == 0;
    return n;
}

/* --- tests ------------------------------------------------------------------------------------ */

static void a_probe_is_answered_without_a_token(void **state)
{
    struct fixture *x = *state;

    x->refuse = 401;
    assert_string_equal(get(x, "/health/live", 200), "{\"live\":true}\n");
    assert_string_equal(get(x, "/health/ready", 200), "{\"ready\":true}\n");
    get(x, "/health/caught-up", 200);
    x->fake.behind_ms = UINT64_MAX;
    assert_non_null(strstr(get(x, "/health/caught-up", 503), "has not caught up"));
    get(x, "/health/ready", 200);
    assert_string_equal(get(x, "/metrics", 401), "{\"error\":\"not \\\"you\\\"\"}\n");
    assert_non_null(strstr(x->answer, "WWW-Authenticate: Bearer"));
    assert_non_null(strstr(x->answer, "Access-Control-Allow-Origin: *"));
}

static void paths_and_methods_that_are_not_there_are_refused(void **state)
{
    struct fixture *x = *state;

    get(x, "/page", 404);
    get(x, "/metrics/", 404);
    get(x, "/events/", 404);
    ask(x, "DELETE /events HTTP/1.1\r\nHost: x\r\n\r\n", 405);
    assert_non_null(strstr(x->answer, "Allow: GET, HEAD"));
    ask(x, "GET /metrics HTTP/1.1\r\nHost : x\r\n\r\n", 400);
    assert_string_equal(ask(x, "HEAD /metrics HTTP/1.1\r\nHost: x\r\n\r\n", 200), "");
    assert_non_null(strstr(x->answer, "Content-Length: "));
}

static void figures_come_in_both_formats(void **state)
{
    struct fixture *x = *state;
    const char *text = get(x, "/metrics", 200);

    assert_non_null(strstr(text, "# TYPE sluice_datagrams_seen_total counter\n"
                                 "sluice_datagrams_seen_total 1000\n"));
    assert_non_null(strstr(text, "sluice_node_role{role=\"leader\"} 1\n"));
    assert_null(strstr(text, "# EOF"));
    text = get(x, "/metrics", 200);
    assert_non_null(strstr(text, "sluice_http_answers_total{status=\"200\"} 1\n"));
    text = ask(x,
               "GET /metrics HTTP/1.1\r\nHost: x\r\n"
               "Accept: application/openmetrics-text;version=1.0.0,text/plain;q=0.5\r\n\r\n",
               200);
    assert_non_null(strstr(text, "# TYPE sluice_datagrams_seen counter\n"
                                 "sluice_datagrams_seen_total 1000\n"));
    assert_string_equal(text + strlen(text) - 6, "# EOF\n");
}

static void a_long_answer_has_each_event_once(void **state)
{
    struct fixture *x = *state;
    const char *text;

    for (unsigned i = 0; i < 20; i++)
        fake_admin_block(&x->fake, 500);
    text = get(x, "/events?limit=0&format=ndjson", 200);
    assert_int_equal(count(text, "\n"), 10000);
    assert_int_equal(count(text, "{\"type\":\"trade\""), 10000);
    assert_non_null(strstr(text, "\"ingestionId\":\"3-20-499\""));
    assert_true(atomic_load(&x->fake.query_slices) > 1);
}

static void pages_follow_each_other(void **state)
{
    struct fixture *x = *state;
    const char *text;

    fake_admin_block(&x->fake, 5);
    text = get(x, "/events?limit=3", 200);
    assert_memory_equal(text, "{\"events\":[\n{\"type\"", 19);
    assert_int_equal(count(text, "{\"type\""), 3);
    assert_non_null(
        strstr(text, "],\"next\":\"3-1-2\",\"complete\":true,\"lagMs\":0,\"lastIndex\":1}"));
    text = get(x, "/events?limit=3&after=3-1-2", 200);
    assert_int_equal(count(text, "{\"type\""), 2);
    assert_non_null(strstr(text, "],\"next\":null,"));
    text = get(x, "/events?format=csv&limit=1", 200);
    assert_memory_equal(text, "type,source,id,", 15);
    assert_int_equal(count(text, "\n"), 2);
    assert_string_equal(
        get(x, "/events?count", 200),
        "{\"counts\":[\n{\"events\":5}\n],\"next\":null,\"complete\":true,\"lagMs\":0,"
        "\"lastIndex\":1}\n");
}

static void wrong_parameters_are_explained(void **state)
{
    struct fixture *x = *state;

    assert_non_null(strstr(get(x, "/events?sybmol=A", 400), "there is no parameter 'sybmol' here"));
    assert_non_null(strstr(get(x, "/events?limit=-1", 400), "limit takes a number"));
    assert_non_null(strstr(get(x, "/events?symbol=%ff", 400), "symbol is not UTF-8"));
    assert_non_null(strstr(get(x, "/events?to=never", 400), "to: "));
    assert_non_null(strstr(get(x, "/bars?length=7x", 400), "length takes"));
    assert_non_null(strstr(get(x, "/events", 503), "no log open"));
    fake_admin_block(&x->fake, 1);
    assert_non_null(strstr(get(x, "/events?from=1970-01-01T00:00:00.000000013Z", 400),
                           "no query may begin at 13"));
    assert_non_null(strstr(get(x, "/subscribe?symbol=A", 400), "there is no parameter"));
}

static void an_event_is_found_by_its_place_and_by_its_id(void **state)
{
    struct fixture *x = *state;

    fake_admin_block(&x->fake, 5);
    assert_non_null(strstr(get(x, "/events/3-1-2", 200), "\"id\":\"1-2\""));
    assert_non_null(strstr(get(x, "/events/feed-1/1-3", 200), "\"ingestionId\":\"3-1-3\""));
    assert_non_null(strstr(get(x, "/events/feed%2d1/hex:312d33", 200), "\"id\":\"1-3\""));
    get(x, "/events/2-1-2", 404);
    get(x, "/events/3-9-9", 404);
    get(x, "/events/feed-1/none", 404);
    get(x, "/events/x", 400);
    get(x, "/events/feed-1/", 400);
}

static void a_browser_follows_the_log_and_comes_back(void **state)
{
    struct fixture *x = *state;

    fake_admin_block(&x->fake, 2);
    x->fd = connect_after(x, "GET /subscribe?from=first HTTP/1.1\r\nHost: x\r\n\r\n", 9);
    read_until(x, x->fd, "id: 3-1-1\ndata: {\"type\":");
    assert_non_null(strstr(x->answer, "Content-Type: text/event-stream\r\n"));
    assert_non_null(strstr(x->answer, "retry: 1000\n\n"));
    fake_admin_block(&x->fake, 1);
    read_until(x, x->fd, "id: 3-2-0\ndata: {\"type\":");
    close(x->fd);
    x->bytes = 0;
    x->answer[0] = '\0';
    x->fd = connect_after(x,
                          "GET /subscribe?from=first HTTP/1.1\r\nHost: x\r\n"
                          "Last-Event-ID: 3-1-0\r\n\r\n",
                          9);
    read_until(x, x->fd, "id: 3-2-0\ndata: {\"type\":");
    assert_null(strstr(x->answer, "id: 3-1-0"));
    assert_non_null(strstr(x->answer, "id: 3-1-1\ndata: "));
}

static void a_stale_node_warns_and_ends_only_beyond_max_lag(void **state)
{
    struct fixture *x = *state;

    fake_admin_block(&x->fake, 1);
    x->fd = connect_after(
        x, "GET /subscribe?heartbeat-s=1&max-lag-s=60 HTTP/1.1\r\nHost: x\r\n\r\n", 0);
    read_until(x, x->fd, "event: heartbeat\ndata: {\"behind\":false}\n\n");
    node_lag_ms = 60000;
    read_until(x, x->fd, "{\"behind\":true}");
    fake_admin_block(&x->fake, 1);
    read_until(x, x->fd, "id: 3-2-0\ndata: ");
    node_lag_ms = 60001;
    read_until(x, x->fd, "event: error");
    assert_int_equal(count(x->answer, "event: warning"), 1);
    get(x, "/subscribe?max-lag-s=60", 503);
    get(x, "/subscribe?to=now", 200);
}

static void ndjson_warns_of_a_stale_node_and_ends_beyond_max_lag(void **state)
{
    struct fixture *x = *state;

    fake_admin_block(&x->fake, 1);
    node_lag_ms = 60000;
    x->fd = connect_after(
        x, "GET /subscribe?format=ndjson&heartbeat-s=1&max-lag-s=60 HTTP/1.1\r\nHost: x\r\n\r\n",
        0);
    read_until(x, x->fd, "\"reason\":\"behind\"}\n");
    node_lag_ms = 60001;
    read_until(x, x->fd, "{\"error\":\"this node may be more than 60 s behind");
    assert_null(strstr(get(x, "/subscribe?to=now&format=ndjson", 200), "warning"));
}

static void a_node_that_may_have_missed_a_failover_warns_on_request(void **state)
{
    struct fixture *x = *state;

    fake_admin_block(&x->fake, 1);
    region_silent_ms = 14999;
    assert_null(strstr(get(x, "/subscribe?to=now&heartbeat-s=1", 200), "warning"));
    region_silent_ms = 15000;
    assert_null(strstr(get(x, "/subscribe?to=now", 200), "warning"));
    assert_int_equal(count(get(x, "/subscribe?to=now&heartbeat-s=1", 200), "\"region\"}\n\n"), 1);
    assert_int_equal(
        count(get(x, "/subscribe?to=now&heartbeat-s=1&format=ndjson", 200), "\"region\"}\n"), 1);
}

static void a_subscription_can_end_and_can_select(void **state)
{
    struct fixture *x = *state;
    const char *text;

    fake_admin_block(&x->fake, 8);
    text = get(x,
               "/subscribe?from=first&to=now&format=ndjson&"
               "where=%7B%22symbol%22%3A%5B%22S1%22%5D%7D",
               200);
    assert_int_equal(count(text, "\n"), 2);
    assert_int_equal(count(text, "\"symbol\":\"S1\""), 2);
    get(x, "/subscribe?where=x", 400);
}

static void a_position_that_was_taken_back_is_said_to_a_browser(void **state)
{
    struct fixture *x = *state;
    const char *text;

    fake_admin_block(&x->fake, 2);
    x->fake.record[1]->record.term = 2ull << CLUSTER_EPOCH_SHIFT | 1;
    fake_admin_block(&x->fake, 2);
    text = get(x, "/subscribe?after=2-2-0", 200);
    assert_non_null(strstr(text, "id: 2-1-1\nevent: error\ndata: {\"error\":"));
    get(x, "/subscribe?after=2-2-0&format=ndjson", 400);
    assert_non_null(strstr(x->answer, "Sluice-Resume-After: 2-1-1"));
}

static void a_slow_client_costs_one_place_and_no_other_waits(void **state)
{
    struct fixture *x = *state;

    for (unsigned i = 0; i < 40; i++)
        fake_admin_block(&x->fake, 500);
    x->fd = connect_after(x, "GET /events?limit=0 HTTP/1.1\r\nHost: x\r\n\r\n", 0);
    get(x, "/health/live", 200);
    assert_int_equal(count(get(x, "/events?limit=2", 200), "{\"type\""), 2);
    assert_true(http_serve_connections(x->server) >= 1);
    x->bytes = 0;
    x->answer[0] = '\0';
    read_until(x, x->fd, "\"lastIndex\":40}");
}

/* A node that waits for its cluster has no workers; its probes are answered all the same. */
static void connections_are_accepted_until_there_are_workers(void **state)
{
    struct sockaddr_in here = { .sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
    static const char request[] = "GET /health/live HTTP/1.1\r\nHost: x\r\n\r\n";
    struct fixture *x = *state;
    socklen_t bytes = sizeof here;
    int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), fd[2];
    struct pollfd p = { .events = POLLIN };

    assert_int_equal(bind(listener, (struct sockaddr *)&here, sizeof here), 0);
    assert_int_equal(listen(listener, 4), 0);
    assert_int_equal(getsockname(listener, (struct sockaddr *)&here, &bytes), 0);
    http_serve_close(x->server);
    x->config.listener[x->config.listeners++] = listener;
    assert_int_equal(http_serve_open(&x->server, &x->config), 0);
    for (unsigned i = 0; i < 2; i++) {
        fd[i] = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
        assert_int_equal(connect(fd[i], (struct sockaddr *)&here, sizeof here), 0);
        if (i == 1)
            break;
        send(fd[i], request, sizeof request - 1, MSG_NOSIGNAL);
        x->bytes = 0;
        read_until(x, fd[i], "{\"live\":true}\n");
        http_serve_yield(x->server); /* from now on, the next one is for a worker */
    }
    p.fd = listener;
    assert_int_equal(poll(&p, 1, WAIT_MS), 1);
    assert_int_equal(fcntl(listener, F_GETFL) & O_NONBLOCK, 0);
    close(fd[0]);
    close(fd[1]);
    http_serve_stop(x->server);
    close(listener);
}

static void subscribe(struct fixture *x, int *ret)
{
    *ret = connect_after(x, "GET /subscribe HTTP/1.1\r\nHost: x\r\n\r\n", 0);
    x->bytes = 0;
    x->answer[0] = '\0';
    read_until(x, *ret, "retry: ");
}

static void probes_are_answered_when_readers_have_all_places(void **state)
{
    struct fixture *x = *state;
    int fd[READERS];

    fake_admin_block(&x->fake, 2);
    for (unsigned i = 0; i < READERS; i++)
        subscribe(x, &fd[i]);
    assert_non_null(strstr(get(x, "/events", 503), "http.readers_max"));
    assert_non_null(strstr(x->answer, "Retry-After: 1"));
    get(x, "/subscribe", 503);
    /* A browser comes again only after this. */
    assert_non_null(strstr(
        ask(x, "GET /subscribe HTTP/1.1\r\nHost: x\r\nAccept: text/event-stream\r\n\r\n", 200),
        "event: error\ndata: {\"error\":\"http.readers_max"));
    get(x, "/health/live", 200);
    get(x, "/health/ready", 200);
    get(x, "/metrics", 200);
    close(fd[0]);
    while (http_serve_connections(x->server) >= READERS)
        (void)poll(NULL, 0, 1);
    get(x, "/events", 200);
    for (unsigned i = 1; i < READERS; i++)
        close(fd[i]);
}

static void no_more_connections_are_taken_than_allowed(void **state)
{
    enum { ALL = READERS + HTTP_SPARE_CONNECTIONS };
    struct fixture *x = *state;
    int pair[2], fd[ALL];

    for (unsigned i = 0; i < ALL; i++)
        fd[i] = connect_after(x, "GET /", 0);
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair), 0);
    assert_int_equal(http_serve_take(x->server, pair[1], NULL, "", 0, NULL), -ENOSPC);
    for (unsigned i = 0; i < ALL; i++)
        close(fd[i]);
    http_serve_stop(x->server);
    assert_int_equal(http_serve_take(x->server, pair[1], NULL, "", 0, NULL), -ESHUTDOWN);
    close(pair[0]);
    close(pair[1]);
}

/* In nanoseconds, this time would not fit into 64 bits. */
static void a_token_may_last_for_centuries(void **state)
{
    struct fixture *x = *state;

    fake_admin_block(&x->fake, 2);
    x->until_s = UINT64_MAX / 1000000000 + 1;
    assert_int_equal(count(get(x, "/events", 200), "{\"type\""), 2);
}

static void a_cluster_that_cannot_be_asked_is_an_error(void **state)
{
    struct fixture *x = *state;

    assert_non_null(strstr(get(x, "/cluster", 200), "\"members\":["));
    atomic_store(&x->fake.cluster.error, -EAGAIN);
    assert_string_equal(get(x, "/cluster", 503), "{\"error\":\"it cannot be done\"}\n");
}

static void a_client_that_goes_ends_its_query(void **state)
{
    struct fixture *x = *state;

    fake_admin_block(&x->fake, 2);
    atomic_store(&x->fake.query_hold, true);
    x->fd = connect_after(x, "GET /events HTTP/1.1\r\nHost: x\r\n\r\n", 0);
    while (atomic_load(&x->fake.query_slices) == 0)
        (void)poll(NULL, 0, 1);
    close(x->fd);
    x->fd = -1;
    while (atomic_load(&x->fake.query_stops) == 0 || http_serve_connections(x->server) > 0)
        (void)poll(NULL, 0, 1);
}

static void a_server_that_ends_stops_its_queries(void **state)
{
    struct fixture *x = *state;

    fake_admin_block(&x->fake, 2);
    atomic_store(&x->fake.query_hold, true);
    x->fd = connect_after(x, "GET /events HTTP/1.1\r\nHost: x\r\n\r\n", 0);
    while (atomic_load(&x->fake.query_slices) == 0)
        (void)poll(NULL, 0, 1);
    http_serve_stop(x->server);
    assert_int_equal(atomic_load(&x->fake.query_stops), 1);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_probe_is_answered_without_a_token),
        TEST(paths_and_methods_that_are_not_there_are_refused),
        TEST(figures_come_in_both_formats),
        TEST(a_long_answer_has_each_event_once),
        TEST(pages_follow_each_other),
        TEST(wrong_parameters_are_explained),
        TEST(an_event_is_found_by_its_place_and_by_its_id),
        TEST(a_browser_follows_the_log_and_comes_back),
        TEST(a_subscription_can_end_and_can_select),
        TEST(a_stale_node_warns_and_ends_only_beyond_max_lag),
        TEST(ndjson_warns_of_a_stale_node_and_ends_beyond_max_lag),
        TEST(a_node_that_may_have_missed_a_failover_warns_on_request),
        TEST(a_position_that_was_taken_back_is_said_to_a_browser),
        TEST(a_slow_client_costs_one_place_and_no_other_waits),
        TEST(connections_are_accepted_until_there_are_workers),
        TEST(probes_are_answered_when_readers_have_all_places),
        TEST(no_more_connections_are_taken_than_allowed),
        TEST(a_token_may_last_for_centuries),
        TEST(a_cluster_that_cannot_be_asked_is_an_error),
        TEST(a_client_that_goes_ends_its_query),
        TEST(a_server_that_ends_stops_its_queries),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
