/*
 * bench_watched.c - what the page and Prometheus cost the events that come over TCP and UDP.
 *
 * A daemon takes as many events as it can, in turn alone and watched. While it is watched, a thread
 * makes the requests of one open page at the page's own pace, and one more for /metrics each
 * second. The browser's own work is not part of it, as it runs on another machine.
 *
 *   watched_tcp_ratio, watched_udp_ratio   durable events a second, watched over alone: the median
 *                                          of PAIRS pairs, each with a new daemon
 *   watched_*_events_per_s                 the median of the watched runs
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "tests/lib/http_load.h"
#include "tests/lib/ingest_rig.h"
#include "tests/lib/lane.h"

#define PAIRS        5u
#define SECONDS      3u
#define ANSWER_BYTES (1u << 20)
#define LANES        4u

static struct daemon sluiced;
static uint16_t http_port;
static atomic_bool ends;

/* Reads the answer, or as much of an endless one as a browser may get before it has closed. */
static void get(const char *path)
{
    static char text[1 << 16];
    const struct timeval patience = { .tv_sec = 2 };
    int fd = http_load_dial(http_port);
    ssize_t n = snprintf(text, sizeof text,
                         "GET %s HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n", path);

    if (send(fd, text, (size_t)n, MSG_NOSIGNAL) != n || recv(fd, text, 12, MSG_WAITALL) != 12 ||
        memcmp(text, "HTTP/1.1 200", 12) != 0) {
        fprintf(stderr, "bench_watched: %s was not answered with 200\n", path);
        exit(1);
    }
    (void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
    for (size_t got = 0; got < ANSWER_BYTES && (n = recv(fd, text, sizeof text, 0)) > 0;)
        got += (size_t)n;
    close(fd);
}

/* As serve/http/page/views/events.js does it at a busy node. */
static void *watch(void *unused)
{
    for (unsigned s = 0; !atomic_load(&ends); s++) {
        const uint64_t next_ns = clock_monotonic_ns() + NS_PER_S;

        get("/metrics"); /* Prometheus */
        get("/metrics");
        get("/health/ready");
        if (s % 2 == 1)
            get("/subscribe?format=ndjson");
        if (s % 3 == 1) {
            get("/cluster");
            get("/settings");
        }
        while (!atomic_load(&ends) && clock_monotonic_ns() < next_ns)
            (void)poll(NULL, 0, 20);
    }
    return NULL;
}

static double tcp_rate(void)
{
    const struct lane_kind kind = { .event_bytes = 128, .batch = 200, .window = 64 };
    struct lane *lane[LANES];
    uint64_t events, ns;

    for (unsigned i = 0; i < LANES; i++)
        lane[i] = lane_open(&kind, &sluiced, 1, 0);
    events = lanes_run(lane, LANES, SECONDS, &ns);
    for (unsigned i = 0; i < LANES; i++)
        lane_close(lane[i]);
    return (double)events * 1e9 / (double)ns;
}

/* More than the daemon can take. The events have no ids, so each one is new. */
static double udp_rate(void)
{
    const struct sockaddr_in to = { .sin_family = AF_INET,
                                    .sin_addr.s_addr = htonl(INADDR_LOOPBACK),
                                    .sin_port = htons(sluiced.port) };
    static uint8_t batch[1 << 16];
    const size_t bytes = rig_batch(batch, sizeof batch, 1, 100, 0, 0, false);
    const uint64_t begun_ns = clock_monotonic_ns();
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    sluice_v1_StatusResponse status;

    while (clock_monotonic_ns() < begun_ns + SECONDS * NS_PER_S)
        (void)sendto(fd, batch, bytes, 0, (const struct sockaddr *)&to, sizeof to);
    daemon_status(&sluiced, &status);
    close(fd);
    return (double)status.events * 1e9 / (double)(clock_monotonic_ns() - begun_ns);
}

static double run(double (*rate)(void), bool is_watched)
{
    pthread_t watcher;
    double per_s;

    http_port = http_load_daemon(&sluiced, NULL);
    atomic_store(&ends, !is_watched);
    if (pthread_create(&watcher, NULL, watch, NULL) != 0)
        abort();
    per_s = rate();
    atomic_store(&ends, true);
    pthread_join(watcher, NULL);
    daemon_close(&sluiced);
    return per_s;
}

static void measure(const char *name, double (*rate)(void))
{
    uint64_t watched[PAIRS], per_mille[PAIRS];

    for (unsigned i = 0; i < PAIRS; i++) {
        const bool first = i % 2 == 0; /* neither always follows the other */
        const double a = run(rate, first), b = run(rate, !first), alone = first ? b : a;

        watched[i] = (uint64_t)(first ? a : b);
        per_mille[i] = (uint64_t)(1000 * (double)watched[i] / alone);
        fprintf(stderr, "# %s: %.0f events/s alone, %ju watched\n", name, alone,
                (uintmax_t)watched[i]);
    }
    printf("bench watched_%s_events_per_s %.0f events/s\n", name,
           lane_quantile(watched, PAIRS, 0.5));
    printf("bench watched_%s_ratio %.3f ratio\n", name,
           lane_quantile(per_mille, PAIRS, 0.5) / 1000);
}

int main(void)
{
    setvbuf(stdout, NULL, _IOLBF, 0);
    daemon_close_at_exit(&sluiced);
    measure("tcp", tcp_rate);
    measure("udp", udp_rate);
    return 0;
}
