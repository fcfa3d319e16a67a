/*
 * bench_bad_http.c - what a client with bad requests costs the others at the same worker.
 *
 * Good clients send GOOD_PER_S requests a second with one event each. Beside them, one bad client
 * sends a request of one kind again and again, on a new connection, as soon as the last one is
 * refused. Each refusal must have the expected status. The slow kinds hold SLOW_CLIENTS connections
 * instead.
 *
 *   bad_http_KIND_p99_ratio   the good clients' p99 beside it, over that just before without it:
 *                             the median of ROUNDS
 *   bad_http_KIND_us          until the bad client has its first refusal
 *   bad_http_p99_ratio        the worst of all kinds
 *
 * SLUICE_BENCH_BAD_ONLY=KIND leaves the others out.
 */
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>
#include <zlib.h>

#include "base/clock.h"
#include "tests/lib/http_load.h"
#include "tests/lib/lane.h"

#define GOOD_PER_S   2000u
#define ROUNDS       9u /* single pairs differ by a factor of three */
#define SECONDS      1.0
#define SLOW_CLIENTS 50u
#define BODY_BYTES   1000000u

#define POST "POST /ingest HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"

static struct daemon sluiced;
static uint16_t port;
static char token[HTTP_LOAD_TOKEN_BYTES], body[2 * BODY_BYTES];

static struct {
    char text[3 * BODY_BYTES];
    size_t bytes;
    unsigned status; /* 0: it is slow, and waits for no answer */
    atomic_bool ends;
    uint64_t first_ns;
} bad;

__attribute__((noreturn)) static void fail(const char *what)
{
    fprintf(stderr, "bench_bad_http: %s\n", what);
    exit(1);
}

/* --- the kinds -------------------------------------------------------------------------------- */

static void request(const char *headers, size_t bytes)
{
    bad.bytes = (size_t)snprintf(bad.text, sizeof bad.text,
                                 POST "Authorization: Bearer %s\r\n%s\r\n", token, headers);
    memcpy(bad.text + bad.bytes, body, bytes);
    bad.bytes += bytes;
}

static void request_with_length(const char *header, size_t bytes)
{
    char headers[128];

    snprintf(headers, sizeof headers, "%sContent-Length: %zu\r\n", header, bytes);
    request(headers, bytes);
}

/* Writes the piece so often to the body, behind `at` bytes. Returns the end. */
static size_t repeat(size_t at, const char *piece, size_t times)
{
    for (size_t i = 0; i < times; i++)
        at = (size_t)(stpcpy(body + at, piece) - body);
    return at;
}

static void two_lengths(void) { request("Content-Length: 1\r\nContent-Length: 2\r\n", 0); }

static void endless_head(void)
{
    bad.bytes = repeat(repeat(0, POST "X: ", 1), "x", 20000);
    memcpy(bad.text, body, bad.bytes);
}

static void endless_chunks(void)
{
    request("Transfer-Encoding: chunked\r\n", repeat(0, "1\r\n \r\n", 100000));
}

static void bomb(void)
{
    static uint8_t zeros[16u << 20];
    z_stream z = { .next_in = zeros,
                   .avail_in = sizeof zeros,
                   .next_out = (uint8_t *)body,
                   .avail_out = sizeof body };

    if (deflateInit2(&z, 6, Z_DEFLATED, 31, 8, Z_DEFAULT_STRATEGY) != Z_OK ||
        deflate(&z, Z_FINISH) != Z_STREAM_END)
        fail("zlib has failed");
    request_with_length("Content-Encoding: gzip\r\n", z.total_out);
    deflateEnd(&z);
}

static void deep(void) { request_with_length("", repeat(0, "{\"a\":", BODY_BYTES / 5)); }

/* Exponents take the slow reader, and the last event is wrong. */
static void wrong_end(void)
{
    const char *event = "{\"type\":\"trade\",\"source\":\"a\",\"price\":15e-1,\"size\":1},";

    request_with_length("", repeat(repeat(repeat(0, "[", 1), event, 1000),
                                   "{\"size\":1,\"size\":18446744073709551616}]", 1));
}

static void wrong_token(void)
{
    char *signature;

    request_with_length("", repeat(0, "{}", 1));
    signature = strstr(bad.text, token) + strlen(token) - 10;
    *signature = *signature == 'A' ? 'B' : 'A';
}

static void slow_body(void) { request("Content-Length: 1000000\r\n", repeat(0, " ", 1000)); }

static void slow_reader(void)
{
    bad.bytes = (size_t)snprintf(bad.text, sizeof bad.text,
                                 "GET /subscribe?from=first HTTP/1.1\r\nHost: localhost\r\n"
                                 "Authorization: Bearer %s\r\n\r\n",
                                 token);
}

static const struct kind {
    const char *name;
    void (*make)(void);
    unsigned status;
} kinds[] = {
    { "two_lengths", two_lengths, 400 },
    { "endless_head", endless_head, 431 },
    { "endless_chunks", endless_chunks, 413 },
    { "bomb", bomb, 413 },
    { "deep", deep, 400 },
    { "wrong_end", wrong_end, 400 },
    { "wrong_token", wrong_token, 401 },
    { "slow_body", slow_body, 0 },
    { "slow_reader", slow_reader, 0 },
};

/* --- the bad client --------------------------------------------------------------------------- */

static void refusal_read(int fd)
{
    char answer[4096];
    size_t got = 0;

    do {
        ssize_t n = recv(fd, answer + got, sizeof answer - 1 - got, 0);

        if (n <= 0)
            fail("a bad request has no answer");
        got += (size_t)n;
        answer[got] = '\0';
    } while (strstr(answer, "}\n") == NULL);
    if (strtoul(answer + strlen("HTTP/1.1 "), NULL, 10) != bad.status)
        fail(answer);
}

static void *insist(void *unused)
{
    while (!atomic_load(&bad.ends)) {
        const uint64_t begun_ns = clock_monotonic_ns();
        int fd = http_load_dial(port);

        (void)send(fd, bad.text, bad.bytes, MSG_NOSIGNAL); /* the refusal may come first */
        refusal_read(fd);
        close(fd);
        if (bad.first_ns == 0)
            bad.first_ns = clock_monotonic_ns() - begun_ns;
    }
    return NULL;
}

static void *dawdle(void *unused)
{
    int fd[SLOW_CLIENTS];

    for (unsigned i = 0; i < SLOW_CLIENTS; i++) {
        fd[i] = http_load_dial(port);
        (void)send(fd[i], bad.text, bad.bytes, MSG_NOSIGNAL);
    }
    while (!atomic_load(&bad.ends)) {
        for (unsigned i = 0; i < SLOW_CLIENTS; i++)
            (void)send(fd[i], " ", 1, MSG_NOSIGNAL);
        (void)poll(NULL, 0, 100);
    }
    for (unsigned i = 0; i < SLOW_CLIENTS; i++)
        close(fd[i]);
    return NULL;
}

/* --- the good ones ---------------------------------------------------------------------------- */

static double good_p99_us(void)
{
    const struct http_load load = { LOAD_SLUICE, port, token, 16, 1, GOOD_PER_S, SECONDS };

    return http_load_run(&load).p99_us;
}

static double measure(const struct kind *k)
{
    uint64_t per_mille[ROUNDS];
    double ratio;

    port = http_load_daemon(&sluiced, token);
    k->make();
    bad.status = k->status;
    bad.first_ns = 0;
    for (unsigned i = 0; i < ROUNDS; i++) {
        double alone = good_p99_us(), beside;
        pthread_t client;

        atomic_store(&bad.ends, false);
        if (pthread_create(&client, NULL, k->status != 0 ? insist : dawdle, NULL) != 0)
            fail("no thread");
        beside = good_p99_us();
        atomic_store(&bad.ends, true);
        pthread_join(client, NULL);
        per_mille[i] = (uint64_t)(1000 * beside / alone);
        fprintf(stderr, "# %s: p99 %.0f us alone, %.0f us beside it\n", k->name, alone, beside);
    }
    daemon_close(&sluiced);
    ratio = lane_quantile(per_mille, ROUNDS, 0.5) / 1000;
    printf("bench bad_http_%s_p99_ratio %.2f ratio\n", k->name, ratio);
    if (bad.first_ns > 0)
        printf("bench bad_http_%s_us %.0f us\n", k->name, (double)bad.first_ns / 1e3);
    return ratio;
}

int main(void)
{
    const char *only = getenv("SLUICE_BENCH_BAD_ONLY");
    double worst = 0;

    setvbuf(stdout, NULL, _IOLBF, 0);
    daemon_close_at_exit(&sluiced);
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        double ratio = only == NULL || strcmp(only, kinds[i].name) == 0 ? measure(&kinds[i]) : 0;

        worst = ratio > worst ? ratio : worst;
    }
    printf("bench bad_http_p99_ratio %.2f ratio\n", worst);
    return 0;
}
