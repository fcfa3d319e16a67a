/*
 * bench_datagrams.c - a node that gets datagrams with one quote each, by AF_XDP and by the kernel's
 * sockets: `bench_datagrams [PART [OLD]]`. They come over a veth pair, so this needs root.
 *
 *   ceiling  The node is stopped while its ring or socket fills, and is then timed until it has
 *            stored that backlog. So neither the sender nor the kernel's part of receiving limits
 *            the figure. A bare AF_XDP receiver empties a filled ring in the same way.
 *            sender_limit_pps is what that receiver gets of a flood.
 *   flood    What the node stores of a flood, in the burst and sustained (tests/lib/measure.h).
 *            This cannot exceed the sender's limit. bench_netns.c finds the rate without loss.
 *   paced    At PACED_PER_S: the CPU time of all of the node's threads until its jobs rest, the
 *            datagrams lost, and in a second run the median time from the sender to a subscriber.
 *            OLD is the directory of another sluiced, which then takes turns with this build.
 */
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "client/sluice.h"
#include "tests/lib/bare_xdp.h"
#include "tests/lib/lane.h"
#include "tests/lib/load.h"
#include "tests/lib/measure.h"

#define SETTLE_NS    (200 * NS_PER_MS) /* without a commit, after which no datagram is queued */
#define QUOTE        2u                /* the type of event */
#define BACKLOG      400000u
#define FILL_PER_S   300000u
#define PACED_PER_S  100000u
#define WARM_UP_READ 20000u /* events that the subscriber does not time */
#define TIMED_READ   60000u
#define WAIT_NS_MAX  (60 * NS_PER_S)

struct path {
    const char *name;
    bool is_xdp;
};

static const struct path paths[] = { { "afxdp", true }, { "socket", false } };
#define PATHS (sizeof paths / sizeof *paths)

static struct veth veth;
static struct load load;
static struct load_kind quotes;
static struct daemon sluiced;

static void check(bool holds, const char *what)
{
    if (holds)
        return;
    fprintf(stderr, "bench_datagrams: %s\n", what);
    exit(1);
}

static double seconds_since(uint64_t ns) { return (double)(clock_monotonic_ns() - ns) / 1e9; }

/* Each run has a new veth pair, so that no XDP program of an earlier run is left on it. */
static void line_open(uint64_t per_s)
{
    static uint8_t bytes[256];

    veth_open(&veth);
    load_open(&load, &veth);
    load_events(&quotes, bytes, sizeof bytes, QUOTE, 0);
    quotes.per_s = per_s;
}

static void line_close(void)
{
    load_close(&load);
    veth_close(&veth);
}

static void node_open(const struct path *p, uint64_t per_s, bool holds_backlog)
{
    static char lines[256];

    snprintf(lines, sizeof lines,
             "  address: [" VETH_DAEMON_IP ", 127.0.0.1]\n  insecure: true\n"
             "  udp: {allow: [10.99.0.0/24]%s}\n  xdp: {mode: %s, interfaces: [d0]%s}",
             holds_backlog && !p->is_xdp ? ", receive_buffer_bytes: 512MiB" : "",
             p->is_xdp ? "native" : "socket", holds_backlog && p->is_xdp ? ", ring: 524288" : "");
    line_open(per_s);
    daemon_open_in(&sluiced, veth.daemon, LOAD_PORT, lines);
    check(!p->is_xdp || veth_run(veth.daemon, "ip link show d0 | grep -qw xdp") == 0,
          "the node has fallen back to sockets");
}

static void node_close(void)
{
    daemon_close(&sluiced);
    line_close();
}

static uint64_t stored(void)
{
    static sluice_v1_StatusResponse status;

    daemon_status(&sluiced, &status);
    return status.events;
}

/* Waits until the node has stored all that was sent, or nothing for `settle_ns`. Returns the time
 * of the last commit. */
static uint64_t last_commit_ns(uint64_t settle_ns)
{
    uint64_t events = stored(), last_ns = clock_monotonic_ns();

    while (events < load_sent(&load, 0) && clock_monotonic_ns() - last_ns < settle_ns) {
        const uint64_t before = events;

        (void)poll(NULL, 0, 10);
        events = stored();
        if (events != before)
            last_ns = clock_monotonic_ns();
    }
    return last_ns;
}

/* --- ceiling, flood --------------------------------------------------------------------------- */

static void send_at_least(uint64_t datagrams)
{
    load_start(&load, &quotes, NULL);
    while (load_sent(&load, 0) < datagrams)
        (void)poll(NULL, 0, 10);
    load_stop(&load);
}

static void ceiling(const struct path *p)
{
    uint64_t start_ns, ns;

    node_open(p, FILL_PER_S, true);
    kill(sluiced.pid, SIGSTOP);
    send_at_least(BACKLOG);
    start_ns = clock_monotonic_ns();
    kill(sluiced.pid, SIGCONT);
    ns = last_commit_ns(10 * SETTLE_NS) - start_ns;
    check(stored() >= BACKLOG / 10 * 9, "the node has lost over a tenth of the backlog");
    printf("bench ceiling_pps_%s %.0f pps\n", p->name, (double)stored() * 1e9 / (double)ns);
    node_close();
}

/* Lets the bare receiver look at its ring every millisecond, and returns its frames a second. */
static double bare_receive(double seconds)
{
    const uint64_t start_ns = clock_monotonic_ns();
    uint64_t frames = 0;

    while (seconds_since(start_ns) < seconds) {
        (void)poll(NULL, 0, 1);
        frames += bare_xdp_drain();
    }
    return (double)frames / seconds_since(start_ns);
}

static void bare_ceiling(void)
{
    uint64_t start_ns, frames;

    line_open(0);
    printf("note The sender uses %s.\n",
           load.program != NULL ? "XDP's live frames" : "an AF_PACKET socket");
    bare_xdp_open(&veth);
    send_at_least(BARE_XDP_FRAMES);
    start_ns = clock_monotonic_ns();
    frames = bare_xdp_drain();
    printf("bench ceiling_pps_bare %.0f pps\n", (double)frames / seconds_since(start_ns));
    check(frames > 0, "the bare receiver gets nothing");
    load_start(&load, &quotes, NULL);
    (void)bare_receive(0.2); /* the sender starts */
    printf("bench sender_limit_pps %.0f pps\n", bare_receive(1));
    load_stop(&load);
    bare_xdp_close(&veth);
    line_close();
}

static void flood(const struct path *p)
{
    double events, burst_s, all_s;
    uint64_t start_ns;
    char name[40];

    node_open(p, 0, false);
    (void)measure_rest(&sluiced, 1);
    start_ns = clock_monotonic_ns();
    (void)load_for(&load, &quotes, NULL, measure_burst_s());
    burst_s = (double)(last_commit_ns(SETTLE_NS) - start_ns) / 1e9;
    events = (double)stored();
    all_s = seconds_since(start_ns);
    all_s += measure_rest(&sluiced, 1);
    snprintf(name, sizeof name, "flood_events_per_s_%s", p->name);
    measure_print_rate(name, (struct measured_rate){ events / burst_s, events / all_s });
    node_close();
}

/* --- paced ------------------------------------------------------------------------------------ */

struct subscriber {
    _Atomic uint32_t events;
    uint64_t delay_ns[WARM_UP_READ + TIMED_READ];
};

/* An event begins with the bytes that were sent, and its timestamp is the time of sending. */
static void on_events(void *arg, const struct sluice_event *event, size_t n, const char *position)
{
    const uint64_t now_ns = clock_unix_ns();
    struct subscriber *s = arg;

    for (size_t i = 0; i < n && s->events < WARM_UP_READ + TIMED_READ; i++) {
        uint64_t sent_ns;

        memcpy(&sent_ns, event[i].data + quotes.time_at, sizeof sent_ns);
        check(now_ns - sent_ns < WAIT_NS_MAX, "an event has no time of sending");
        s->delay_ns[s->events++] = now_ns - sent_ns;
    }
}

static void on_reading(void *arg, int status, const char *position)
{
    check(status == 0, "the subscription has failed");
}

static double subscriber_p50_us(void)
{
    static struct subscriber s;
    const struct sluice_subscription live = { .on_events = on_events, .on_reading = on_reading };
    const uint64_t until_ns = clock_monotonic_ns() + WAIT_NS_MAX;
    struct sluice_client *client;
    struct sluice_options options;
    char address[32];
    int rc;

    s.events = 0;
    snprintf(address, sizeof address, "127.0.0.1:%u", LOAD_PORT);
    sluice_options_init(&options);
    options.addresses = address;
    options.arg = &s;
    veth_enter(veth.daemon);
    rc = sluice_subscribe(&client, &options, &live);
    veth_enter(veth.home);
    check(rc == 0, "no subscription");
    load_start(&load, &quotes, NULL);
    while (s.events < WARM_UP_READ + TIMED_READ) {
        check(clock_monotonic_ns() < until_ns, "the subscriber gets too few events");
        (void)poll(NULL, 0, 50);
    }
    load_stop(&load);
    sluice_close(client);
    return lane_quantile(s.delay_ns + WARM_UP_READ, TIMED_READ, 0.5) / 1e3;
}

struct paced {
    double cpu_us, subscriber_us;
    intmax_t lost; /* datagrams of the first run */
};

static struct paced paced(const struct path *p, const char *bin)
{
    struct paced r;
    uint64_t cpu_ns;

    setenv("SLUICE_BIN", bin, 1);
    node_open(p, PACED_PER_S, false);
    cpu_ns = daemon_cpu_ns(&sluiced);
    (void)load_for(&load, &quotes, NULL, measure_burst_s());
    (void)measure_rest(&sluiced, 1);
    r.cpu_us = (double)(daemon_cpu_ns(&sluiced) - cpu_ns) / 1e3 / (double)stored();
    r.lost = (intmax_t)load_sent(&load, 0) - (intmax_t)stored();
    fprintf(stderr, "# %s, %s: %ju of %ju stored\n", bin, p->name, (uintmax_t)stored(),
            (uintmax_t)load_sent(&load, 0));
    if (getenv("BENCH_VERBOSE") != NULL)
        daemon_print_threads(&sluiced);
    r.subscriber_us = subscriber_p50_us();
    node_close();
    return r;
}

static void paced_pair(const struct path *p, const char *bin, const char *old_bin, bool old_first)
{
    struct paced old = { 0 }, new;

    if (old_bin != NULL && old_first)
        old = paced(p, old_bin);
    new = paced(p, bin);
    if (old_bin != NULL && !old_first)
        old = paced(p, old_bin);
    printf("bench paced_cpu_us_%s %.2f us\n", p->name, new.cpu_us);
    printf("bench paced_subscriber_us_%s %.0f us\n", p->name, new.subscriber_us);
    printf("bench paced_lost_%s %jd datagrams\n", p->name, new.lost);
    if (old_bin == NULL)
        return;
    printf("bench release_paced_lost_rise_%s %jd datagrams\n", p->name, new.lost - old.lost);
    printf("bench release_paced_cpu_ratio_%s %.3f ratio\n", p->name, new.cpu_us / old.cpu_us);
    printf("bench release_subscriber_rise_us_%s %.0f us\n", p->name,
           new.subscriber_us - old.subscriber_us);
}

int main(int argc, char **argv)
{
    const bool has_ceiling = argc < 2 || strcmp(argv[1], "ceiling") == 0;
    const bool has_flood = argc < 2 || strcmp(argv[1], "flood") == 0;
    const bool has_paced = argc < 2 || strcmp(argv[1], "paced") == 0;
    char bin[256];

    check(has_ceiling || has_flood || has_paced, "the parts are ceiling, flood and paced");
    snprintf(bin, sizeof bin, "%s", getenv("SLUICE_BIN") ?: "build/release");
    setvbuf(stdout, NULL, _IOLBF, 0);
    if (geteuid() != 0) {
        fputs("# bench_datagrams: skipped: it needs root\n", stderr);
        return 77;
    }
    daemon_close_at_exit(&sluiced);
    if (has_paced)
        printf("note CPU time is measured over %g s.\n", measure_burst_s());
    for (unsigned pair = 0; pair < measure_pairs(); pair++) {
        for (const struct path *p = paths; p < paths + PATHS; p++) {
            if (has_ceiling)
                ceiling(p);
            if (has_flood)
                flood(p);
            if (has_paced)
                paced_pair(p, bin, argc > 2 ? argv[2] : NULL, pair % 2 == 0);
        }
        if (has_ceiling)
            bare_ceiling();
    }
    return 0;
}
