/*
 * bench_class.c - how much a flood of class 3 slows the receipts of class 0. It needs root and two
 * processors, and takes about a minute.
 *
 * sluiced has one worker, and takes datagrams from a veth pair by AF_XDP. The sender of the flood
 * (tests/lib/load.h) and the probe share one processor, and the daemon has all others. The probe
 * sends a batch of 10 trades every millisecond, and measures from when it was due to its receipt.
 *
 * A pair starts a new daemon, and measures it quiet and then under a flood with a fixed rate:
 *
 *   beside     datagrams with one event each, which the node should store
 *   overload   datagrams with 10 events each, which is more than one worker can store
 *
 * The flood first runs alone, so that nothing holds it back. An overload thus leaves index and tree
 * a backlog, on which they work while class 0 is measured.
 *
 * Each figure is the median of the pairs, and has two more lines that end in _lowest and _highest:
 *
 *   class_PART_p50_ratio, _p90_ratio   under the flood, over quiet
 *   class_PART_p50_us, _quiet_p50_us   the two medians themselves
 *   class_PART_lost                    the batches of class 0 without a receipt under the flood
 *   class_PART_sent_pps                the rate that the sender really reached
 *   class_PART_stored_percent          of the events that were sent while class 0 was measured
 *   class_PART_alone_stored_percent    the same for the flood alone: far below 100 in an overload
 *   class_PART_stored_ratio            the flood's stored share beside class 0, over that alone
 *   class_PART_alone_events_per_s      what the node stored of the flood alone
 *
 * Arguments: [PART [PAIRS [DATAGRAMS_PER_S]]].
 */
#include <arpa/inet.h>
#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "net/frame.h"
#include "proto/event.pb.h"
#include "tests/lib/daemon.h"
#include "tests/lib/load.h"
#include "tests/lib/median.h"

#define PAIRS        5u
#define FLOOD_PER_S  500000u
#define FLOOD_TYPE   64u
#define PROBES_PER_S 1000u
#define QUIET_WARM   200u /* probes, like the next three */
#define QUIET_PROBES 800u
#define FLOOD_WARM   1000u /* the node needs up to a second to notice class 0 */
#define FLOOD_PROBES 1500u
#define PROBES_MAX   FLOOD_PROBES
#define GIVE_UP_MS   2000       /* counts as the time of a batch that gets no receipt */
#define SEQ_FIRST    (1u << 28) /* a varint of five bytes, and all that follow too */

enum figure {
    P50_RATIO,
    P90_RATIO,
    P50_US,
    QUIET_P50_US,
    LOST,
    SENT_PPS,
    STORED_PERCENT,
    ALONE_STORED_PERCENT,
    STORED_RATIO,
    ALONE_EVENTS_PER_S,
    FIGURES
};

struct part {
    const char *name;
    uint32_t batch_events; /* 0: a datagram has one event, and no batch around it */
    int alone_ms;          /* the flood runs without class 0 for so long */
};

struct prober {
    struct load_kind kind; /* its events */
    uint8_t bytes[1500];
    uint32_t n, first_seq;
    uint64_t next_id;
    int fd;
    uint64_t start_ns;
    double us[PROBES_MAX];      /* from when a batch was due until its receipt */
    double late_us[PROBES_MAX]; /* until it was sent, which is the probe's own delay */
};

struct quantiles {
    double p50_us, p90_us, late_p90_us;
    uint32_t lost;
};

static struct veth veth;
static struct load load;
static struct daemon sluiced;
static struct prober prober;
static cpu_set_t sender_processor, daemon_processors;

__attribute__((noreturn)) static void fail(const char *what)
{
    fprintf(stderr, "bench_class: %s\n", what);
    exit(1);
}

static uint64_t due_ns(const struct prober *p, uint64_t i)
{
    return p->start_ns + i * (NS_PER_S / PROBES_PER_S);
}

static void prober_open(struct prober *p)
{
    struct sockaddr_in to = { .sin_family = AF_INET, .sin_port = htons(LOAD_PORT) };

    load_events(&p->kind, p->bytes, sizeof p->bytes - 16, 1, 10);
    p->n = p->kind.bytes;
    p->bytes[p->n++] = sluice_v1_EventBatch_seq_tag << 3;
    p->n += 5;
    p->bytes[p->n++] = sluice_v1_EventBatch_receipt_wanted_tag << 3;
    p->bytes[p->n++] = 1;
    p->first_seq = SEQ_FIRST;
    p->next_id = 1ull << 60; /* none that the sender has */
    veth_enter(veth.sender);
    p->fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    veth_enter(veth.home);
    inet_pton(AF_INET, VETH_DAEMON_IP, &to.sin_addr);
    if (p->fd < 0 || connect(p->fd, (struct sockaddr *)&to, sizeof to) < 0)
        fail("no socket");
}

static void prober_send(struct prober *p, uint32_t i)
{
    uint8_t *seq = p->bytes + p->kind.bytes + 1;
    uint64_t now_ns = clock_unix_ns();
    uint32_t v = p->first_seq + i;

    for (uint32_t e = 0; e < p->kind.ids; e++, p->next_id++) {
        memcpy(p->bytes + p->kind.id_at + e * p->kind.stride, &p->next_id, 8);
        memcpy(p->bytes + p->kind.time_at + e * p->kind.stride, &now_ns, 8);
    }
    for (unsigned b = 0; b < 5; b++, v >>= 7)
        seq[b] = (uint8_t)(v | (b < 4 ? 0x80 : 0));
    p->us[i] = GIVE_UP_MS * 1e3;
    p->late_us[i] = (double)(clock_monotonic_ns() - due_ns(p, i)) / 1e3;
    (void)!send(p->fd, p->bytes, p->n, 0);
}

static uint32_t prober_take(struct prober *p, uint32_t sent)
{
    uint8_t buf[2048];
    uint32_t taken_n = 0;
    struct receipt r;
    ssize_t n;

    while ((n = recv(p->fd, buf, sizeof buf, MSG_DONTWAIT)) > 0) {
        uint64_t now = clock_monotonic_ns(), i;

        if (frame_get_receipt(&r, buf, (size_t)n) < 0 || r.request < SEQ_FIRST)
            fail("a datagram that is no receipt");
        i = r.request - p->first_seq;
        if (i < sent && p->us[i] == GIVE_UP_MS * 1e3 && r.accepted == p->kind.ids) {
            p->us[i] = (double)(now - due_ns(p, i)) / 1e3;
            taken_n++;
        }
    }
    return taken_n;
}

/* Sends n batches, and waits for their receipts. */
static struct quantiles prober_run(struct prober *p, uint32_t n)
{
    uint32_t sent = 0, answered = 0;
    uint64_t end_ns;
    double p50_us;

    p->start_ns = clock_monotonic_ns();
    end_ns = due_ns(p, n) + GIVE_UP_MS * NS_PER_MS;
    while (sent < n || (answered < n && clock_monotonic_ns() < end_ns)) {
        const uint64_t now_ns = clock_monotonic_ns(), next_ns = sent < n ? due_ns(p, sent) : end_ns;
        const struct timespec wait = clock_timespec(next_ns > now_ns ? next_ns - now_ns : 0);

        (void)ppoll(&(struct pollfd){ .fd = p->fd, .events = POLLIN }, 1, &wait, NULL);
        answered += prober_take(p, sent);
        while (sent < n && clock_monotonic_ns() >= due_ns(p, sent))
            prober_send(p, sent++);
    }
    p->first_seq += n;
    if (answered < n)
        fprintf(stderr, "# %u of %u batches of class 0 got no receipt\n", n - answered, n);
    p50_us = median(p->us, n); /* both calls sort */
    (void)median(p->late_us, n);
    return (struct quantiles){ p50_us, p->us[n * 9 / 10], p->late_us[n * 9 / 10], n - answered };
}

/* The daemon inherits its processors from this thread. */
static void node_open(void)
{
    char socket[sizeof sluiced.data + 16];

    (void)sched_setaffinity(0, sizeof daemon_processors, &daemon_processors);
    daemon_open_in(&sluiced, veth.daemon, LOAD_PORT,
                   "  address: [" VETH_DAEMON_IP "]\n  insecure: true\n"
                   "  udp: {allow: [10.99.0.0/24]}\n  xdp: {mode: native, interfaces: [d0]}");
    (void)sched_setaffinity(0, sizeof sender_processor, &sender_processor);
    snprintf(socket, sizeof socket, "%s/admin.sock", sluiced.data);
    daemon_call((const char *[]){ "sluice", "config", "set", "--socket", socket, "type.noise", "64",
                                  NULL });
}

struct totals {
    uint64_t ns, datagrams_sent, events_stored;
};

static struct totals totals_now(void)
{
    static sluice_v1_StatusResponse status;

    daemon_status(&sluiced, &status);
    return (struct totals){ clock_monotonic_ns(), load_sent(&load, 0), status.events };
}

static void measure_pair(const struct load_kind *flood, int alone_ms,
                         double figures[FIGURES][PAIRS], unsigned pair)
{
    struct quantiles quiet, flooded;
    struct totals begun, alone, from, to;
    double sent, stored_alone, stored_beside;

    node_open();
    (void)prober_run(&prober, QUIET_WARM);
    quiet = prober_run(&prober, QUIET_PROBES);
    load_start(&load, flood, NULL);
    begun = totals_now();
    (void)poll(NULL, 0, alone_ms);
    alone = totals_now();
    (void)prober_run(&prober, FLOOD_WARM);
    from = totals_now();
    flooded = prober_run(&prober, FLOOD_PROBES);
    to = totals_now();
    load_stop(&load);
    daemon_close(&sluiced);

    sent = (double)(to.datagrams_sent - from.datagrams_sent);
    figures[P50_RATIO][pair] = flooded.p50_us / quiet.p50_us;
    figures[P90_RATIO][pair] = flooded.p90_us / quiet.p90_us;
    figures[P50_US][pair] = flooded.p50_us;
    figures[QUIET_P50_US][pair] = quiet.p50_us;
    figures[LOST][pair] = flooded.lost;
    figures[SENT_PPS][pair] = sent * 1e9 / (double)(to.ns - from.ns);
    figures[STORED_PERCENT][pair] = 100 * (double)(to.events_stored - from.events_stored) /
                                    (sent * flood->ids + FLOOD_PROBES * prober.kind.ids);
    stored_alone = (double)(alone.events_stored - begun.events_stored);
    figures[ALONE_STORED_PERCENT][pair] =
        100 * stored_alone / (double)((alone.datagrams_sent - begun.datagrams_sent) * flood->ids);
    stored_beside = (double)(to.events_stored - from.events_stored) -
                    (FLOOD_PROBES - flooded.lost) * prober.kind.ids;
    figures[STORED_RATIO][pair] =
        100 * stored_beside / (sent * flood->ids) / figures[ALONE_STORED_PERCENT][pair];
    figures[ALONE_EVENTS_PER_S][pair] = stored_alone * 1e9 / (double)(alone.ns - begun.ns);
    fprintf(stderr,
            "# p50 / p90: quiet %.0f / %.0f us, flooded %.0f / %.0f us; "
            "the probe's own p90 is %.0f us; %.0f pps, %.1f %% stored\n",
            quiet.p50_us, quiet.p90_us, flooded.p50_us, flooded.p90_us, flooded.late_p90_us,
            figures[SENT_PPS][pair], figures[STORED_PERCENT][pair]);
}

static void measure(struct part part, unsigned pairs, uint64_t per_s)
{
    static const struct {
        const char *name, *unit;
    } label[FIGURES] = {
        [P50_RATIO] = { "p50_ratio", "ratio" },
        [P90_RATIO] = { "p90_ratio", "ratio" },
        [P50_US] = { "p50_us", "us" },
        [QUIET_P50_US] = { "quiet_p50_us", "us" },
        [LOST] = { "lost", "batches" },
        [SENT_PPS] = { "sent_pps", "pps" },
        [STORED_PERCENT] = { "stored_percent", "%" },
        [ALONE_STORED_PERCENT] = { "alone_stored_percent", "%" },
        [STORED_RATIO] = { "stored_ratio", "ratio" },
        [ALONE_EVENTS_PER_S] = { "alone_events_per_s", "events/s" },
    };
    double figures[FIGURES][PAIRS];
    struct load_kind flood;
    uint8_t bytes[1500];

    load_events(&flood, bytes, sizeof bytes, FLOOD_TYPE, part.batch_events);
    flood.per_s = per_s;
    flood.naps = true;
    for (unsigned pair = 0; pair < pairs; pair++)
        measure_pair(&flood, part.alone_ms, figures, pair);
    for (unsigned f = 0; f < FIGURES; f++) {
        const char *name = label[f].name, *unit = label[f].unit;

        printf("bench class_%s_%s %.2f %s\n", part.name, name, median(figures[f], pairs), unit);
        printf("bench class_%s_%s_lowest %.2f %s\n", part.name, name, figures[f][0], unit);
        printf("bench class_%s_%s_highest %.2f %s\n", part.name, name, figures[f][pairs - 1], unit);
    }
}

int main(int argc, char **argv)
{
    const bool beside = argc < 2 || strcmp(argv[1], "beside") == 0;
    const bool overload = argc < 2 || strcmp(argv[1], "overload") == 0;
    const unsigned pairs = argc > 2 ? (unsigned)strtoul(argv[2], NULL, 10) : PAIRS;
    const uint64_t per_s = argc > 3 ? strtoull(argv[3], NULL, 10) : FLOOD_PER_S;
    const unsigned sender = load_processor();

    if ((!beside && !overload) || pairs == 0 || pairs > PAIRS || per_s == 0)
        fail("usage: bench_class [beside|overload [PAIRS, 1 to 5 [DATAGRAMS_PER_S]]]");
    setvbuf(stdout, NULL, _IOLBF, 0);
    (void)sched_getaffinity(0, sizeof daemon_processors, &daemon_processors);
    CPU_CLR(sender, &daemon_processors);
    CPU_SET(sender, &sender_processor);
    if (geteuid() != 0 || CPU_COUNT(&daemon_processors) == 0) {
        fputs("# bench_class: skipped: it needs root and two processors\n", stderr);
        return 0;
    }
    /* The probe goes before the sender of the flood, which gives up a processor only at a tick. */
    (void)sched_setscheduler(0, SCHED_FIFO | SCHED_RESET_ON_FORK,
                             &(struct sched_param){ .sched_priority = 1 });
    daemon_close_at_exit(&sluiced);
    veth_open(&veth);
    load_open(&load, &veth);
    prober_open(&prober);
    if (beside)
        measure((struct part){ .name = "beside", .alone_ms = 500 }, pairs, per_s);
    if (overload)
        measure((struct part){ .name = "overload", .batch_events = 10, .alone_ms = 4000 }, pairs,
                per_s);
    close(prober.fd);
    load_close(&load);
    veth_close(&veth);
    return 0;
}
