/*
 * bench_rules.c - rules in a whole daemon: how fast and how soon they deliver, and what they cost
 * its ingest. Producer, daemon and targets share the machine; events are trades of 128 bytes.
 *
 *   deliver   a rule goes through a stored log, to an HTTP server in this program
 *   nats      together with deliver: the same to NATS
 *   latency   single events at LATENCY_PER_S: from the producer's receipt to the HTTP server
 *   ingest    as many events a second as go, by turns without rules and with RULES. Their patterns
 *             name all symbols that are sent, so every event is decoded and matched. One event in
 *             200 is delivered.
 *   pace      the same at PACE events a second
 *
 * SLUICE_BENCH_RULES_ONLY names some of these parts.
 */
#include <arpa/inet.h>
#include <nats/nats.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "tests/lib/daemon.h"
#include "tests/lib/lane.h"

#define EVENT_BYTES    128u
#define BATCH          200u
#define LANES          4u
#define STORED         1000000u
#define LATENCY_PER_S  2000u
#define LATENCY_EVENTS 10000u
#define RULES          100u
#define PACE           500000u
#define PAIRS          5u
#define RUN_S          3u
#define REQUEST_BYTES  (2u << 20)

static struct daemon sluiced;
static const struct lane_kind batches = { EVENT_BYTES, BATCH, 64, .custom = false };

/* The HTTP server. */
static struct {
    char url[64];
    _Atomic uint64_t events;
    uint64_t arrived_ns[LATENCY_EVENTS]; /* of the first events */
} hook;

__attribute__((noreturn)) static void fail(const char *what)
{
    fprintf(stderr, "bench_rules: %s\n", what);
    exit(1);
}

static bool is_wanted(const char *part)
{
    return strstr(getenv("SLUICE_BENCH_RULES_ONLY") ?: part, part) != NULL;
}

static void rest(unsigned ms)
{
    const struct timespec pause = clock_timespec(ms * NS_PER_MS);

    nanosleep(&pause, NULL);
}

/* --- the HTTP server -------------------------------------------------------------------------- */

static void hook_count(const char *body, size_t bytes)
{
    const uint64_t now_ns = clock_monotonic_ns();
    uint64_t n = 0;

    for (const char *at = body; (at = memchr(at, '{', (size_t)(body + bytes - at))) != NULL; at++)
        n++; /* a trade without attributes is one object */
    for (uint64_t i = hook.events; i < hook.events + n && i < LATENCY_EVENTS; i++)
        hook.arrived_ns[i] = now_ns;
    atomic_fetch_add(&hook.events, n);
}

static void *hook_serve(void *arg)
{
    static const char answer[] = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";
    const int fd = (int)(intptr_t)arg;
    char *in = malloc(REQUEST_BYTES + 1);
    size_t bytes = 0;

    for (ssize_t n; in != NULL && (n = read(fd, in + bytes, REQUEST_BYTES - bytes)) > 0;) {
        const char *body, *length;

        in[bytes += (size_t)n] = '\0';
        body = strstr(in, "\r\n\r\n");
        length = body != NULL ? strstr(in, "Content-Length: ") : NULL;
        if (length == NULL || bytes < (size_t)(body + 4 - in) + strtoul(length + 16, NULL, 10))
            continue;
        hook_count(body, bytes - (size_t)(body - in));
        bytes = 0;
        if (send(fd, answer, sizeof answer - 1, MSG_NOSIGNAL) < 0)
            break;
    }
    free(in);
    close(fd);
    return NULL;
}

static void *hook_accept(void *arg)
{
    pthread_t thread;

    for (int fd; (fd = accept4((int)(intptr_t)arg, NULL, NULL, SOCK_CLOEXEC)) >= 0;) {
        if (pthread_create(&thread, NULL, hook_serve, (void *)(intptr_t)fd) == 0)
            pthread_detach(thread);
    }
    return NULL;
}

static void hook_open(void)
{
    struct sockaddr_in a = { .sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    socklen_t bytes = sizeof a;
    pthread_t thread;

    if (fd < 0 || bind(fd, (void *)&a, bytes) < 0 || listen(fd, 128) < 0 ||
        getsockname(fd, (void *)&a, &bytes) < 0 ||
        pthread_create(&thread, NULL, hook_accept, (void *)(intptr_t)fd) != 0)
        fail("the HTTP server cannot listen");
    snprintf(hook.url, sizeof hook.url, "http://127.0.0.1:%u/", ntohs(a.sin_port));
}

static uint64_t hook_events(void *arg) { return hook.events; }

/* --- rules ------------------------------------------------------------------------------------ */

static void rule_set(const char *name, const char *pattern, const char *target,
                     const char *concurrency)
{
    daemon_call((const char *const[]){ "sluice", "rule", "set", name, "--pattern", pattern,
                                       "--target", target, "--concurrency", concurrency, "--from",
                                       "first", "--config", sluiced.file, NULL });
}

/* Until the target has all stored events, or for RUN_S. */
static void measure_delivery(const char *name, const char *target, const char *concurrency,
                             uint64_t (*count)(void *arg), void *arg)
{
    const uint64_t before = count(arg), cpu_ns = daemon_cpu_ns(&sluiced);
    uint64_t start_ns, events;

    rule_set("all", "all", target, concurrency);
    start_ns = clock_monotonic_ns();
    while ((events = count(arg) - before) < STORED &&
           clock_monotonic_ns() < start_ns + RUN_S * NS_PER_S)
        rest(10);
    if (events == 0)
        fail("nothing was delivered");
    printf("bench rule_deliver_events_per_s_%s %.0f events/s\n", name,
           (double)events * 1e9 / (double)(clock_monotonic_ns() - start_ns));
    printf("bench rule_deliver_cpu_ns_%s %.0f ns\n", name,
           (double)(daemon_cpu_ns(&sluiced) - cpu_ns) / (double)events);
    daemon_call(
        (const char *const[]){ "sluice", "rule", "delete", "all", "--config", sluiced.file, NULL });
}

static uint64_t stream_events(void *js)
{
    jsStreamInfo *info;
    uint64_t n;

    if (js_GetStreamInfo(&info, js, "events", NULL, NULL) != NATS_OK)
        fail("nats-server does not tell of its stream");
    n = info->State.Msgs;
    jsStreamInfo_Destroy(info);
    return n;
}

static pid_t broker_start(const char *port)
{
    const pid_t pid = fork();

    if (pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        execl("/usr/sbin/nats-server", "nats-server", "-a", "127.0.0.1", "-p", port, "-js", "-sd",
              sluiced.dir, "-l", "/dev/null", NULL);
        _exit(1);
    }
    return pid;
}

static void measure_nats(const char *name, const char *in_order)
{
    const char *subjects[] = { "events.>" };
    char port[8], url[64], target[160];
    natsConnection *connection;
    jsStreamConfig stream;
    jsCtx *js;
    pid_t pid;

    snprintf(port, sizeof port, "%u", daemon_port_free());
    snprintf(url, sizeof url, "nats://127.0.0.1:%s", port);
    pid = broker_start(port);
    while (natsConnection_ConnectTo(&connection, url) != NATS_OK) {
        if (pid < 0 || waitpid(pid, NULL, WNOHANG) != 0)
            fail("nats-server does not start");
        rest(10);
    }
    jsStreamConfig_Init(&stream);
    stream.Name = "events";
    stream.Subjects = subjects;
    stream.SubjectsLen = 1;
    if (natsConnection_JetStream(&js, connection, NULL) != NATS_OK ||
        js_AddStream(NULL, js, &stream, NULL, NULL) != NATS_OK)
        fail("nats-server makes no stream");
    snprintf(target, sizeof target, "{nats: \"%s\", subject: \"events.{{symbol}}\", in_order: %s}",
             url, in_order);
    measure_delivery(name, target, "1", stream_events, js);
    (void)js_DeleteStream(js, "events", NULL, NULL);
    jsCtx_Destroy(js);
    natsConnection_Destroy(connection);
    kill(pid, SIGKILL);
    waitpid(pid, NULL, 0);
}

static void measure_deliveries(void)
{
    struct lane *l;
    char target[128];

    daemon_open(&sluiced);
    l = lane_open(&batches, &sluiced, 1, 0);
    l->wanted = STORED / BATCH;
    while (lanes_turn(&l, 1, 1000)) {
    }
    lane_close(l);
    snprintf(target, sizeof target, "{webhook: \"%s\", batch: 1000}", hook.url);
    measure_delivery("http", target, "2", hook_events, NULL);
    measure_delivery("http_single", hook.url, "4", hook_events, NULL);
    if (is_wanted("nats")) {
        measure_nats("nats", "true");
        measure_nats("nats_unordered", "false");
    }
    daemon_close(&sluiced);
}

/* An event may be at the target before its receipt is at the producer. That counts as 0. */
static void measure_latency(void)
{
    static uint64_t ns[LATENCY_EVENTS];
    const struct lane_kind single = { EVENT_BYTES, 1, LANE_WINDOW_MAX, .custom = false };
    struct lane *l;
    uint64_t start_ns;

    daemon_open(&sluiced);
    hook.events = 0;
    rule_set("all", "all", hook.url, "1");
    l = lane_open(&single, &sluiced, 1, 0);
    start_ns = lane_run_paced(l, LATENCY_PER_S, LATENCY_EVENTS, ns);
    while (hook.events < LATENCY_EVENTS)
        rest(1);
    for (uint64_t i = 0; i < LATENCY_EVENTS; i++) {
        const uint64_t receipt_ns = start_ns + i * NS_PER_S / LATENCY_PER_S + ns[i];

        ns[i] = hook.arrived_ns[i] > receipt_ns ? hook.arrived_ns[i] - receipt_ns : 0;
    }
    printf("bench rule_latency_us_p50 %.0f us\n", lane_quantile(ns, LATENCY_EVENTS, 0.5) / 1e3);
    printf("bench rule_latency_us_p99 %.0f us\n", lane_quantile(ns, LATENCY_EVENTS, 0.99) / 1e3);
    lane_close(l);
    daemon_close(&sluiced);
}

/* --- ingest ----------------------------------------------------------------------------------- */

static void set_many_rules(void)
{
    static const char *const sent[] = { "AAPL", "MSFT", "NVDA", "AMZN", "SPY", "BRK.B", "ESZ6" };
    char path[300];
    FILE *f;

    snprintf(path, sizeof path, "%s/rules.yaml", sluiced.dir);
    if ((f = fopen(path, "we")) == NULL)
        fail("the rules cannot be written");
    fputs("rules:\n", f);
    for (unsigned i = 0; i < RULES; i++)
        fprintf(f,
                "  - {name: r%u, pattern: {type: [trade], symbol: [%s%.0u], size: [{numeric: "
                "[\">=\", %u]}]},\n"
                "     target: {webhook: \"%s\", batch: 1000, wait: 100ms}}\n",
                i, sent[i % 7], i / 7, BATCH, hook.url);
    fclose(f);
    daemon_call((const char *const[]){ "sluice", "rule", "set", "--file", path, "--config",
                                       sluiced.file, NULL });
}

/* Returns the events a second that were taken. ret_cpu_ns: the daemon's, for each event. */
static double run(bool paced, bool rules, double *ret_cpu_ns)
{
    static uint64_t waited[PACE / BATCH * RUN_S];
    struct lane *lane[LANES];
    uint64_t ns, events = (uint64_t)PACE * RUN_S, cpu_ns;

    daemon_open(&sluiced);
    hook.events = 0;
    if (rules)
        set_many_rules();
    for (unsigned i = 0; i < LANES; i++)
        lane[i] = lane_open(&batches, &sluiced, 1, 0);
    cpu_ns = daemon_cpu_ns(&sluiced);
    if (paced) {
        ns = lane_run_paced(lane[0], PACE / BATCH, events / BATCH, waited);
        ns = clock_monotonic_ns() - ns;
    } else {
        events = lanes_run(lane, LANES, RUN_S, &ns);
    }
    if (rules)
        fprintf(stderr, "# at the last receipt, %.0f %% were delivered\n",
                100.0 * (double)hook.events * BATCH / (double)events);
    while (rules && hook.events < events / BATCH)
        rest(1);
    *ret_cpu_ns = (double)(daemon_cpu_ns(&sluiced) - cpu_ns) / (double)events;
    for (unsigned i = 0; i < LANES; i++)
        lane_close(lane[i]);
    daemon_close(&sluiced);
    return (double)events * 1e9 / (double)ns;
}

static void measure_ingest(const char *name, bool paced)
{
    uint64_t kept[PAIRS], cpu[PAIRS]; /* in thousandths */

    for (unsigned i = 0; i < PAIRS; i++) {
        double cpu_alone, cpu_with;
        const double alone = run(paced, false, &cpu_alone), with = run(paced, true, &cpu_with);

        fprintf(stderr, "# %s: %.0f events/s at %.0f ns alone, %.0f at %.0f ns with rules\n", name,
                alone, cpu_alone, with, cpu_with);
        kept[i] = (uint64_t)(1000 * with / alone);
        cpu[i] = (uint64_t)(1000 * cpu_with / cpu_alone);
    }
    printf("bench rules_kept_ratio_%s %.3f ratio\n", name, lane_quantile(kept, PAIRS, 0.5) / 1000);
    printf("bench rules_cpu_ratio_%s %.3f ratio\n", name, lane_quantile(cpu, PAIRS, 0.5) / 1000);
}

int main(void)
{
    setvbuf(stdout, NULL, _IOLBF, 0);
    daemon_close_at_exit(&sluiced);
    hook_open();
    if (is_wanted("deliver"))
        measure_deliveries();
    if (is_wanted("latency"))
        measure_latency();
    if (is_wanted("pace"))
        measure_ingest("pace", true);
    if (is_wanted("ingest"))
        measure_ingest("all", false);
    return 0;
}
