/*
 * bench_flows.c - executions of the example's state machine in a whole daemon. Producer, daemon and
 * functions share the machine. The functions are one thread of this program, and return their input
 * at once.
 *
 *   rate      a rule goes through a stored log; an execution makes three calls
 *   latency   single events at PER_S: from the time when one is due to be sent, until the output of
 *             its execution has reached a webhook
 *   waiting   the first function throws, so WAITING executions wait for their retries: the daemon's
 *             memory, and the latency of another rule before and meanwhile
 *
 * An argument names the only part to run.
 */
#include <arpa/inet.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "base/clock.h"
#include "tests/lib/daemon.h"
#include "tests/lib/lane.h"

#define MACHINE "flow:deploy/examples/aws/state-machine.json"
#define PATTERN "{\"detail-type\": [\"market.event\"], \"detail\": {\"type\": [\"trade\"]}}"
#define THROWN  "{\"errorType\":\"Error\",\"errorMessage\":\"the event is not valid\"}"

#define EVENT_BYTES 128u
#define BATCH       200u
#define STORED      40000u
#define WAITING     10000u
#define PER_S       100u
#define TIMED       500u

static struct daemon sluiced;

/* Serves the functions, and the webhook /done. */
static struct {
    char url[32], done_url[40];
    int fd, epoll_fd;
    _Atomic bool throws;
    _Atomic uint64_t calls, done;
    uint64_t done_ns[TIMED];
} server;

struct client {
    int fd;
    size_t bytes;
    char in[8192];
};

__attribute__((noreturn)) static void fail(const char *what)
{
    fprintf(stderr, "bench_flows: %s\n", what);
    exit(1);
}

static void wait_for(const _Atomic uint64_t *count, uint64_t wanted)
{
    const uint64_t until_ns = clock_monotonic_ns() + 120 * NS_PER_S;
    const struct timespec pause = clock_timespec(2 * NS_PER_MS);

    while (*count < wanted && clock_monotonic_ns() < until_ns)
        nanosleep(&pause, NULL);
    if (*count < wanted)
        fail("the requests do not come");
}

/* --- the server ------------------------------------------------------------------------------- */

/* Returns false when the connection has ended. */
static bool serve(struct client *c)
{
    const ssize_t n = read(c->fd, c->in + c->bytes, sizeof c->in - 1 - c->bytes);
    char out[sizeof c->in + 128];
    const char *body, *length;
    bool is_hook, throws;

    if (n <= 0)
        return false;
    c->in[c->bytes += (size_t)n] = '\0';
    body = strstr(c->in, "\r\n\r\n");
    length = body != NULL ? strstr(c->in, "Content-Length: ") : NULL;
    if (length == NULL || strlen(body + 4) < strtoul(length + 16, NULL, 10))
        return true;
    is_hook = strncmp(c->in, "POST /done", 10) == 0;
    throws = server.throws && !is_hook;
    body = throws ? THROWN : body + 4;
    if (is_hook && server.done < TIMED)
        server.done_ns[server.done] = clock_monotonic_ns();
    atomic_fetch_add(is_hook ? &server.done : &server.calls, 1);
    c->bytes = 0;
    return send(c->fd, out,
                (size_t)sprintf(out, "HTTP/1.1 200 OK\r\n%sContent-Length: %zu\r\n\r\n%s",
                                throws ? "X-Amz-Function-Error: Unhandled\r\n" : "", strlen(body),
                                body),
                MSG_NOSIGNAL) > 0;
}

static void watch(int fd, struct client *c)
{
    if (epoll_ctl(server.epoll_fd, EPOLL_CTL_ADD, fd,
                  &(struct epoll_event){ EPOLLIN, { .ptr = c } }) < 0)
        fail("the server cannot watch a socket");
}

static void *server_main(void *arg)
{
    for (struct epoll_event event[64];;) {
        for (int i = epoll_wait(server.epoll_fd, event, 64, -1); i-- > 0;) {
            struct client *c = event[i].data.ptr;

            if (c == NULL && (c = calloc(1, sizeof *c)) != NULL) {
                c->fd = accept4(server.fd, NULL, NULL, SOCK_CLOEXEC);
                watch(c->fd, c);
            } else if (c != NULL && !serve(c)) {
                close(c->fd);
                free(c);
            }
        }
    }
    return NULL;
}

static void server_open(void)
{
    struct sockaddr_in a = { .sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
    socklen_t bytes = sizeof a;
    pthread_t thread;

    server.epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    server.fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    watch(server.fd, NULL);
    if (bind(server.fd, (void *)&a, bytes) < 0 || listen(server.fd, 1024) < 0 ||
        getsockname(server.fd, (void *)&a, &bytes) < 0 ||
        pthread_create(&thread, NULL, server_main, NULL) != 0)
        fail("the server cannot listen");
    snprintf(server.url, sizeof server.url, "http://127.0.0.1:%u", ntohs(a.sin_port));
    snprintf(server.done_url, sizeof server.done_url, "%s/done", server.url);
}

/* --- the daemon ------------------------------------------------------------------------------- */

static void open_with(uint64_t trades)
{
    const struct lane_kind batches = { EVENT_BYTES, BATCH, 64, .custom = false };
    char config[128];
    struct lane *l;

    snprintf(config, sizeof config, "rules: {functions: {\"*\": {lambda: \"%s\"}}}\n", server.url);
    daemon_make(&sluiced);
    daemon_configure(&sluiced, config);
    daemon_start(&sluiced);
    server.calls = 0;
    l = lane_open(&batches, &sluiced, 1, 0);
    l->wanted = trades / BATCH;
    while (lanes_turn(&l, 1, 1000)) {
    }
    lane_close(l);
}

static void set_flow(const char *on_success)
{
    daemon_call((const char *const[]){ "sluice", "rule", "set", "flow", "--pattern", PATTERN,
                                       "--target", MACHINE, "--on-success", on_success, "--from",
                                       "first", "--config", sluiced.file, NULL });
}

/* Its resident memory that is no file's. */
static double memory_mib(void)
{
    char path[64], line[128];
    double kib = 0;
    FILE *f;

    snprintf(path, sizeof path, "/proc/%d/status", sluiced.pid);
    if ((f = fopen(path, "re")) == NULL)
        fail("the daemon has gone");
    while (fgets(line, sizeof line, f) != NULL)
        kib = strncmp(line, "RssAnon:", 8) == 0 ? strtod(line + 8, NULL) : kib;
    fclose(f);
    return kib / 1024;
}

static void print_latency(const char *name, bool custom)
{
    const struct lane_kind single = { EVENT_BYTES, 1, LANE_WINDOW_MAX, .custom = custom };
    struct lane *l = lane_open(&single, &sluiced, 1, 0);
    uint64_t ns[TIMED], start_ns;

    server.done = 0;
    start_ns = lane_run_paced(l, PER_S, TIMED, ns);
    wait_for(&server.done, TIMED);
    for (uint64_t i = 0; i < TIMED; i++)
        ns[i] = server.done_ns[i] - (start_ns + i * NS_PER_S / PER_S);
    printf("bench %s_ms_p50 %.1f ms\n", name, lane_quantile(ns, TIMED, 0.5) / 1e6);
    printf("bench %s_ms_p99 %.1f ms\n", name, lane_quantile(ns, TIMED, 0.99) / 1e6);
    lane_close(l);
}

static void measure_rate(void)
{
    uint64_t start_ns, cpu_ns;

    open_with(STORED);
    cpu_ns = daemon_cpu_ns(&sluiced);
    set_flow("none");
    start_ns = clock_monotonic_ns();
    wait_for(&server.calls, 3 * STORED);
    printf("bench flow_executions_per_s %.0f executions/s\n",
           STORED * 1e9 / (double)(clock_monotonic_ns() - start_ns));
    printf("bench flow_execution_cpu_us %.0f us\n",
           (double)(daemon_cpu_ns(&sluiced) - cpu_ns) / 1e3 / STORED);
    daemon_close(&sluiced);
}

static void measure_latency(void)
{
    open_with(0);
    set_flow(server.done_url);
    print_latency("flow_latency", false);
    daemon_close(&sluiced);
}

/* The executions wait for 2, 4 and 8 s. The other rule is timed while they make their second and
 * third attempts, and the memory is that of the last wait. */
static void measure_waiting(void)
{
    double before_mib;

    open_with(WAITING);
    daemon_call((const char *const[]){ "sluice", "config", "set", "type.other", "64", "--config",
                                       sluiced.file, NULL });
    daemon_call((const char *const[]){ "sluice", "rule", "set", "other", "--pattern", "all",
                                       "--target", server.done_url, "--config", sluiced.file,
                                       NULL });
    print_latency("flow_other_rule_alone", true);
    server.throws = true;
    before_mib = memory_mib();
    set_flow("none");
    wait_for(&server.calls, WAITING);
    print_latency("flow_other_rule_beside_waiting", true);
    wait_for(&server.calls, 3 * WAITING);
    printf("bench flow_waiting_mib %.1f MiB\n", memory_mib() - before_mib);
    daemon_close(&sluiced);
}

int main(int argc, char **argv)
{
    setvbuf(stdout, NULL, _IOLBF, 0);
    daemon_close_at_exit(&sluiced);
    server_open();
    if (argc == 1 || strcmp(argv[1], "rate") == 0)
        measure_rate();
    if (argc == 1 || strcmp(argv[1], "latency") == 0)
        measure_latency();
    if (argc == 1 || strcmp(argv[1], "waiting") == 0)
        measure_waiting();
    return 0;
}
