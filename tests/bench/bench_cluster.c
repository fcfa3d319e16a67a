/*
 * bench_cluster.c - three daemons that are one cluster, on loopback, with their logs on one disk
 * and this sender on the same machine: what it costs, and what becomes of it when a node goes.
 *
 * Events are trades of 128 bytes with ids of their own, sent over TCP to the leader by the lanes of
 * tests/lib/lane.h; a receipt says that a majority has them on disk. After every part but
 * `curve` all three nodes must hold exactly what was acknowledged, with equal chain digests, in
 * their status and, once they are killed, in their directories as `sluice log verify` reads them;
 * otherwise the bench fails.
 *
 *   rate      LANES connections with WINDOW batches of 200 in flight each, in the burst and
 *             sustained. A lone node, three nodes, three with TLS and bare writers take turns.
 *             commit_overhead_ns_per_event is the processor time of three daemons for an event
 *             until they rest, less that of the lone one.
 *   lone      only the lone node of `rate`; it runs only if it is named
 *   bytes     a burst with batches near the 64 KiB that a frame may have, of large events and of
 *             small ones (replicated_mb_per_s_3 and _128: 10^6 bytes of events)
 *   single    one event a message, SINGLE_WINDOW messages in flight on each of LANES connections
 *             (replicated_events_per_s_3_single)
 *   backlog   backlog_s: the time that three nodes need to catch up after a paced load of
 *             SLUICE_BENCH_RATE (BACKLOG_PER_S) events a second
 *   latency   at 20,000 events/s, beside three bare writers; `latency-tls` is the same with TLS
 *   curve     the latency of one node and of three at rising rates, until they cannot keep up.
 *             Each point waits for a calm disk, and has POINT_RUNS runs.
 *   kill      leader_kill_gap_ms: under load (LANES connections with KILL_WINDOW batches of 10) the
 *             leader is killed (SIGKILL); from then to the first receipt of an event that was first
 *             sent after it. The producers dial the other nodes as their connection breaks, and
 *             send what was not answered again. Then the killed node is started, and the next kill
 *             waits until it has what the leader has.
 *   catchup   catchup_mb_per_s: a follower is killed, CATCHUP_MB (10^6 bytes of events) are
 *             written, it is started; these bytes over the time from its start until it has all of
 *             the leader's log, durable. Nothing is sent meanwhile.
 *   down      one_node_down_p99_ratio: `latency` with a follower killed over the same just before;
 *             the median of DOWN_PAIRS such pairs, the node started and caught up between them
 *
 * A name with _tls is of nodes that talk TLS to each other (rate, latency); producers do
 * not in any part.
 *
 * tests/lib/measure.h has the definitions and settings of rates and latencies.
 * SLUICE_BENCH_CLUSTER_S: seconds of each run of curve and down (5); _KILLS (7), _LANES (4),
 * _CATCHUP_MB (1000); _ONLY: the parts, by the names above.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/clock.h"
#include "tests/lib/bare.h"
#include "tests/lib/lane.h"
#include "tests/lib/measure.h"
#include "tests/lib/median.h"
#include "tests/lib/trio.h"

#define EVENT_BYTES     128u
#define LANES           4u
#define WINDOW          64u
#define BATCH           200u
#define LARGE_BATCH     480u
#define LARGE_EVENT     4096u
#define LARGE_EVENTS    15u
#define SINGLE_WINDOW   2048u
#define BACKLOG_PER_S   200000u
#define PACE_BATCH      10u
#define PACE_PER_S      2000u
#define KILL_WINDOW     16u
#define KILLS           7u
#define KILLS_MAX       100u
#define KILL_SETTLE_S   0.5
#define CATCHUP_MB      1000u
#define DOWN_PAIRS      3u
#define RETURN_NS_MAX   (120 * NS_PER_S)
#define OVERLOADED_US   100000 /* a median above this ends a curve */
#define POINT_RUNS      3u
#define STALL_US        30000
#define CALM_S          3u /* before a curve */
#define CALM_WAIT_S_MAX 20u

static struct trio trio;
static struct daemon lone;

__attribute__((noreturn)) static void fail(const char *what)
{
    fprintf(stderr, "bench_cluster: %s\n", what);
    exit(1);
}

static uint64_t env_number(const char *name, uint64_t otherwise)
{
    const char *text = getenv(name);

    return text != NULL ? strtoull(text, NULL, 10) : otherwise;
}

static unsigned seconds(void) { return (unsigned)env_number("SLUICE_BENCH_CLUSTER_S", 5); }

static bool is_wanted(const char *part)
{
    const char *only = getenv("SLUICE_BENCH_CLUSTER_ONLY"), *at;
    const size_t n = strlen(part);

    if (only == NULL)
        return true;
    for (at = only; (at = strstr(at, part)) != NULL; at += n) {
        if ((at == only || at[-1] == ' ') && (at[n] == '\0' || at[n] == ' '))
            return true;
    }
    return false;
}

/* --- rate, single, backlog -------------------------------------------------------------------- */

static unsigned lanes_open(struct lane *lane[], const struct lane_kind *kind,
                           const struct daemon *to, unsigned tos, unsigned at)
{
    uint64_t lanes = env_number("SLUICE_BENCH_CLUSTER_LANES", LANES);

    if (lanes == 0 || lanes > LANES_MAX)
        fail("SLUICE_BENCH_CLUSTER_LANES: 1 to 16");
    for (unsigned i = 0; i < lanes; i++)
        lane[i] = lane_open(kind, to, tos, at);
    return (unsigned)lanes;
}

/* A closed loop at the leader. */
static struct measured_load load_at(const struct lane_kind *kind, const struct daemon *node,
                                    unsigned nodes, unsigned leader, double load_s)
{
    struct lane *lane[LANES_MAX];
    const unsigned lanes = lanes_open(lane, kind, &node[leader], 1, 0);
    const struct measured_load b = measure_load(lane, lanes, node, nodes, load_s);

    for (unsigned i = 0; i < nodes && getenv("BENCH_VERBOSE") != NULL; i++)
        daemon_print_threads(&node[i]);
    for (unsigned i = 0; i < lanes; i++)
        lane_close(lane[i]);
    return b;
}

static struct measured_load load_at_one(const struct lane_kind *kind)
{
    struct measured_load b;

    daemon_open(&lone);
    b = load_at(kind, &lone, 1, 0, measure_sustained_s());
    daemon_close(&lone);
    return b;
}

static struct measured_load load_at_three(const struct lane_kind *kind, bool tls, double load_s)
{
    struct measured_load b;

    trio_open(&trio, tls);
    if (kind->custom)
        trio_set(&trio, "type.signal", "64");
    b = load_at(kind, trio.node, TRIO_NODES, trio_leader(&trio), load_s);
    trio_check(&trio, b.events);
    trio_close(&trio);
    return b;
}

/* Three plain nodes run between the two that they are compared with, and those swap places. */
static void measure_rates(void)
{
    const struct lane_kind kind = { EVENT_BYTES, BATCH, WINDOW, .custom = false };

    measure_print_lengths();
    for (unsigned pair = 0; pair < measure_pairs(); pair++) {
        struct measured_load one, three, tls;
        double bare_bytes_per_s;

        if (pair % 2 == 0) {
            one = load_at_one(&kind);
            three = load_at_three(&kind, false, measure_sustained_s());
            tls = load_at_three(&kind, true, measure_sustained_s());
        } else {
            tls = load_at_three(&kind, true, measure_sustained_s());
            three = load_at_three(&kind, false, measure_sustained_s());
            one = load_at_one(&kind);
        }
        bare_bytes_per_s = measure_bare_rate(TRIO_NODES);
        (void)measure_bare_rate(1);
        measure_print_rate("log_events_per_s_durable", one.rate);
        measure_print_rate("replicated_events_per_s_3", three.rate);
        measure_print_rate("replicated_events_per_s_3_tls", tls.rate);
        printf("bench three_over_one %.3f ratio\n", three.rate.burst / one.rate.burst);
        printf("bench tls_over_plain %.3f ratio\n", tls.rate.burst / three.rate.burst);
        printf("bench three_over_bare_bytes %.3f ratio\n",
               three.written_bytes_per_s / bare_bytes_per_s);
        printf("bench commit_overhead_ns_per_event %.0f ns\n", three.cpu_ns - one.cpu_ns);
    }
}

static void measure_lone(void)
{
    const struct lane_kind kind = { EVENT_BYTES, BATCH, WINDOW, .custom = false };

    measure_print_lengths();
    for (unsigned run = 0; run < measure_pairs(); run++) {
        measure_print_rate("log_events_per_s_durable", load_at_one(&kind).rate);
        (void)measure_bare_rate(1);
    }
}

static void print_bytes(const char *name, const struct lane_kind *kind, bool tls)
{
    const struct measured_rate r = load_at_three(kind, tls, measure_burst_s()).rate;
    const char *suffix = tls ? "_tls" : "";

    printf("bench %s%s %.1f MB/s\n", name, suffix, r.burst * kind->event_bytes / 1e6);
}

static void measure_bytes(bool tls)
{
    const struct lane_kind small = { EVENT_BYTES, LARGE_BATCH, WINDOW, .custom = false },
                           large = { LARGE_EVENT, LARGE_EVENTS, WINDOW, .custom = true };

    print_bytes("replicated_mb_per_s_3_128", &small, tls);
    print_bytes("replicated_mb_per_s_3", &large, tls);
}

static void measure_single(void)
{
    const struct lane_kind single = { EVENT_BYTES, 1, SINGLE_WINDOW, .custom = false };

    measure_print_rate("replicated_events_per_s_3_single",
                       load_at_three(&single, false, measure_sustained_s()).rate);
}

static void measure_backlogs(void)
{
    const unsigned per_s = measure_offered() ?: BACKLOG_PER_S;

    printf("note The paced load is %u events/s for %u s.\n", per_s, measure_backlog_s());
    for (unsigned run = 0; run < measure_pairs(); run++) {
        uint64_t events = 0;

        trio_open(&trio, false);
        printf("bench backlog_s %.2f s\n",
               measure_backlog(trio.node, TRIO_NODES, trio_leader(&trio), per_s, &events));
        trio_check(&trio, events);
        trio_close(&trio);
    }
}

/* --- latency, curve, down --------------------------------------------------------------------- */

static void measure_receipts(const char *name, bool tls)
{
    trio_open(&trio, tls);
    trio_check(&trio, measure_latency(name, trio.node, TRIO_NODES, trio_leader(&trio)));
    trio_close(&trio);
}

/* A disk may stall for a while after large files were written or removed. Waits until bare writers
 * have had so many seconds in a row without a stall, and returns their latency in the last one. */
static struct measured_latency await_calm_disk(unsigned writers, unsigned calm_s)
{
    static uint64_t ns[PACE_PER_S];
    struct measured_latency l = { 0 };
    unsigned in_a_row = 0;

    sync();
    for (unsigned waited_s = 0; in_a_row < calm_s && waited_s < CALM_WAIT_S_MAX; waited_s++) {
        bare_run_paced(writers, PACE_PER_S, PACE_PER_S, ns);
        l = measure_quantiles(ns, PACE_PER_S, 1);
        in_a_row = l.max_us < STALL_US ? in_a_row + 1 : 0;
    }
    if (in_a_row < calm_s)
        printf("note For some points, the disk was not calm after %u s.\n", CALM_WAIT_S_MAX);
    return l;
}

/* Returns false, and prints nothing, if most runs overload the nodes. */
static bool print_point(const struct daemon *node, unsigned nodes, unsigned leader, unsigned rate)
{
    const unsigned batch = MIN(rate / PACE_PER_S, BATCH);
    const struct measured_latency bare = await_calm_disk(nodes, 1);
    struct measured_latency l[POINT_RUNS];
    unsigned overloads = 0;
    uint64_t events = 0;

    for (unsigned run = 0; run < POINT_RUNS; run++) {
        l[run] = measure_paced(&node[leader], batch, rate / batch, seconds(), &events);
        overloads += l[run].p50_us >= OVERLOADED_US;
        if (overloads > POINT_RUNS / 2)
            return false;
        (void)measure_rest(node, nodes);
    }
    for (unsigned run = 0; run < POINT_RUNS; run++) {
        printf("bench curve_%u_p50_%u %.0f us\n", nodes, rate, l[run].p50_us);
        printf("bench curve_%u_p99_%u %.0f us\n", nodes, rate, l[run].p99_us);
    }
    printf("bench curve_%u_bare_p50 %.0f us\n", nodes, bare.p50_us);
    printf("bench curve_%u_bare_p99 %.0f us\n", nodes, bare.p99_us);
    return true;
}

static void print_curve(const struct daemon *node, unsigned nodes, unsigned leader)
{
    static const unsigned rates[] = { 20000, 100000, 300000, 600000, 1000000, 2000000, 3000000 };
    bool keeps_up = true;

    (void)await_calm_disk(nodes, CALM_S);
    for (size_t i = 0; i < sizeof rates / sizeof *rates && keeps_up; i++)
        keeps_up = print_point(node, nodes, leader, rates[i]);
}

/* The logs of the three nodes are removed last, because that may stall the disk. */
static void measure_curves(void)
{
    printf("note A run lasts %u s.\n", seconds());
    trio_open(&trio, false);
    print_curve(trio.node, TRIO_NODES, trio_leader(&trio));
    for (unsigned i = 0; i < TRIO_NODES; i++)
        daemon_kill(&trio.node[i]);
    daemon_open(&lone);
    print_curve(&lone, 1, 0);
    daemon_close(&lone);
    trio_close(&trio);
}

static double pace_p99_us(uint64_t *events)
{
    const struct daemon *leader = &trio.node[trio_leader(&trio)];

    return measure_paced(leader, PACE_BATCH, PACE_PER_S, seconds(), events).p99_us;
}

static void measure_down(void)
{
    double ratio[DOWN_PAIRS];
    uint64_t events = 0;

    trio_open(&trio, false);
    for (unsigned i = 0; i < DOWN_PAIRS; i++) {
        unsigned follower = (trio_leader(&trio) + 1 + i % 2) % TRIO_NODES;
        double healthy = pace_p99_us(&events), down;

        daemon_kill(&trio.node[follower]);
        down = pace_p99_us(&events);
        ratio[i] = down / healthy;
        fprintf(stderr, "# p99: %.0f us with three nodes, %.0f us with two\n", healthy, down);
        (void)trio_restart(&trio, follower);
    }
    printf("bench one_node_down_p99_ratio %.2f ratio\n", median(ratio, DOWN_PAIRS));
    trio_check(&trio, events);
    trio_close(&trio);
}

/* --- kill ------------------------------------------------------------------------------------- */

/* Goes on sending until there is a receipt of a frame that had no id yet at the kill. Returns the
 * gap. */
static uint64_t gap_ns(struct lane *lane[], unsigned lanes, uint64_t killed_ns)
{
    uint64_t first_new[LANES_MAX];

    for (unsigned i = 0; i < lanes; i++)
        first_new[i] = lane[i]->renewed;
    for (;;) {
        (void)lanes_turn(lane, lanes, 100);
        for (unsigned i = 0; i < lanes; i++) {
            if (lane[i]->answered > first_new[i])
                return clock_monotonic_ns() - killed_ns;
        }
        if (clock_monotonic_ns() - killed_ns > RETURN_NS_MAX)
            fail("no receipt after the leader was killed");
    }
}

static void run_for(struct lane *lane[], unsigned lanes, double for_s)
{
    uint64_t until = clock_monotonic_ns() + (uint64_t)(for_s * 1e9);

    while (clock_monotonic_ns() < until)
        (void)lanes_turn(lane, lanes, 10);
}

/* Goes on sending until that node has what another one had a moment before. */
static void run_until_back(struct lane *lane[], unsigned lanes, unsigned node)
{
    const unsigned other = (node + 1) % TRIO_NODES;
    const uint64_t until = clock_monotonic_ns() + RETURN_NS_MAX;
    sluice_v1_StatusResponse theirs, its;

    do {
        if (clock_monotonic_ns() > until)
            fail("the killed node does not catch up");
        daemon_status(&trio.node[other], &theirs);
        run_for(lane, lanes, 0.02);
    } while (!daemon_try_status(&trio.node[node], &its) || its.applied_index < theirs.commit_index);
}

static void measure_kill(void)
{
    const struct lane_kind kind = { EVENT_BYTES, PACE_BATCH, KILL_WINDOW, .custom = false };
    uint64_t kills = env_number("SLUICE_BENCH_CLUSTER_KILLS", KILLS), events = 0;
    struct lane *lane[LANES_MAX];
    unsigned lanes;

    if (kills == 0 || kills > KILLS_MAX)
        fail("SLUICE_BENCH_CLUSTER_KILLS: 1 to 100");
    trio_open(&trio, false);
    lanes = lanes_open(lane, &kind, trio.node, TRIO_NODES, trio_leader(&trio));
    for (unsigned i = 0; i < lanes; i++)
        lane[i]->wanted = UINT64_MAX;
    for (uint64_t k = 0; k < kills; k++) {
        unsigned leader;
        uint64_t at;

        run_for(lane, lanes, KILL_SETTLE_S);
        leader = trio_leader(&trio);
        for (unsigned i = 0; i < lanes; i++)
            lane_move(lane[i], leader);
        run_for(lane, lanes, KILL_SETTLE_S);
        at = clock_monotonic_ns();
        daemon_kill(&trio.node[leader]);
        printf("bench leader_kill_gap_ms %.1f ms\n", (double)gap_ns(lane, lanes, at) / 1e6);
        daemon_launch(&trio.node[leader]);
        run_until_back(lane, lanes, leader);
    }
    for (unsigned i = 0; i < lanes; i++)
        lane[i]->wanted = lane[i]->renewed;
    while (lanes_turn(lane, lanes, 100)) {
    }
    for (unsigned i = 0; i < lanes; i++) {
        events += lane[i]->answered * PACE_BATCH;
        lane_close(lane[i]);
    }
    trio_check(&trio, events);
    trio_close(&trio);
}

/* --- catch-up --------------------------------------------------------------------------------- */

static void measure_catchup(void)
{
    const struct lane_kind kind = { EVENT_BYTES, LARGE_BATCH, WINDOW, .custom = false };
    uint64_t frames = env_number("SLUICE_BENCH_CLUSTER_CATCHUP_MB", CATCHUP_MB) * 1000000 /
                      EVENT_BYTES / LARGE_BATCH;
    uint64_t bytes, events = 0, ns;
    struct lane *lane[LANES_MAX];
    unsigned lanes, follower;

    trio_open(&trio, false);
    follower = (trio_leader(&trio) + 1) % TRIO_NODES;
    daemon_kill(&trio.node[follower]);
    lanes = lanes_open(lane, &kind, &trio.node[trio_leader(&trio)], 1, 0);
    for (unsigned i = 0; i < lanes; i++)
        lane[i]->wanted = frames / lanes + 1;
    while (lanes_turn(lane, lanes, 1000)) {
    }
    for (unsigned i = 0; i < lanes; i++) {
        events += lane[i]->answered * LARGE_BATCH;
        lane_close(lane[i]);
    }
    bytes = events * EVENT_BYTES;
    ns = trio_restart(&trio, follower);
    printf("bench catchup_mb_per_s %.1f MB/s\n", (double)bytes * 1e3 / (double)ns);
    fprintf(stderr, "# caught up with %.2f GB in %.2f s, the start included\n", (double)bytes / 1e9,
            (double)ns / 1e9);
    trio_check(&trio, events);
    trio_close(&trio);
}

int main(void)
{
    setvbuf(stdout, NULL, _IOLBF, 0);
    daemon_close_at_exit(&lone);
    /* These are first, because a disk may stall for a while after a large log is removed. */
    if (is_wanted("latency"))
        measure_receipts("replicated_latency", false);
    if (is_wanted("latency-tls"))
        measure_receipts("replicated_latency_tls", true);
    if (is_wanted("curve"))
        measure_curves();
    if (is_wanted("rate"))
        measure_rates();
    else if (is_wanted("lone"))
        measure_lone();
    if (is_wanted("bytes")) {
        measure_bytes(false);
        measure_bytes(true);
    }
    if (is_wanted("single"))
        measure_single();
    if (is_wanted("backlog"))
        measure_backlogs();
    if (is_wanted("down"))
        measure_down();
    if (is_wanted("kill"))
        measure_kill();
    if (is_wanted("catchup"))
        measure_catchup();
    return 0;
}
