/*
 * bench_node.c - a whole daemon over TCP on loopback: how long a receipt takes, and what the log
 * costs. The sender shares the machine. bench_cluster.c has its rate, beside that of three nodes.
 *
 * Events are trades of 128 bytes with ids of their own (dedupe, hash chain and checksums at work),
 * sent as tests/lib/lane.h says. Every receipt must say that all of its batch was accepted, or the
 * bench fails.
 *
 *   log       LANES connections fill a log as fast as the daemon takes events. Then it is killed
 *             and started on that log, and the log is verified and measured.
 *   latency   as measure_latency() of tests/lib/measure.h says.
 *   writes    at 200,000 events a second, the bytes that the cluster thread writes, over those of
 *             the log's records. The difference is mostly zeros that prepare the next segment.
 *   flat      only if SLUICE_BENCH_NODE_FLAT says how many million events are to be stored: the
 *             rate at the end over that at the start. 100 million take 18 GB and some minutes.
 *   engines   the rate with epoll over that with io_uring: the median of pairs of runs, in which
 *             the two take turns at going first. SLUICE_BENCH_PAIRS is their number.
 *
 * SLUICE_BENCH_NODE_EVENTS, _LANES and _BATCH change log and engines. SLUICE_BENCH_NODE_ONLY=log,
 * latency, writes, flat or engines leaves the others out.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/io_engine.h"
#include "cluster/log/log.h"
#include "tests/lib/daemon.h"
#include "tests/lib/lane.h"
#include "tests/lib/measure.h"
#include "tests/lib/median.h"

#define EVENT_BYTES          128u
#define EVENTS               6000000u
#define LANES                4u
#define BATCH_EVENTS         200u
#define WINDOW               64u /* batches in flight on a connection at most */
#define WRITES_BATCHES_PER_S (200000u / BATCH_EVENTS)
#define WRITES_S             4u /* two segments fill in this time */
#define PAIR_EVENTS          3000000u
#define IDLE_S               2u
/* Events of which a rate is measured: enough that files are merged and indexed meanwhile, at the
 * start as well as in the end. */
#define FLAT_PART 15000000u

static struct daemon sluiced;

__attribute__((noreturn)) static void fail(const char *what)
{
    fprintf(stderr, "bench_node: %s\n", what);
    exit(1);
}

static uint64_t env_number(const char *name, uint64_t otherwise)
{
    const char *text = getenv(name);

    return text != NULL ? strtoull(text, NULL, 10) : otherwise;
}

static bool is_left_out(const char *part)
{
    const char *only = getenv("SLUICE_BENCH_NODE_ONLY");

    return only != NULL && strcmp(only, part) != 0;
}

/* --- rate ------------------------------------------------------------------------------------- */

static uint64_t own_cpu_ns(void) { return clock_read(CLOCK_PROCESS_CPUTIME_ID); }

struct rate {
    uint64_t events;
    double per_s, cpu_ns; /* the daemon's time for an event */
};

/* Sends about so many events, unless the environment says otherwise. */
static struct rate run_rate(uint64_t usual_events)
{
    uint64_t lanes = env_number("SLUICE_BENCH_NODE_LANES", LANES), start, spent, cpu, own;
    uint64_t batch = env_number("SLUICE_BENCH_NODE_BATCH", BATCH_EVENTS), per_lane, events;
    const struct lane_kind kind = { EVENT_BYTES, (uint32_t)batch, WINDOW, .custom = false };
    struct lane *lane[LANES_MAX];

    if (lanes == 0 || lanes > LANES_MAX || batch == 0 || batch > 480)
        fail("SLUICE_BENCH_NODE_LANES: 1 to 16; SLUICE_BENCH_NODE_BATCH: 1 to 480");
    per_lane = env_number("SLUICE_BENCH_NODE_EVENTS", usual_events) / batch / lanes;
    events = per_lane * lanes * batch;
    for (uint64_t i = 0; i < lanes; i++) {
        lane[i] = lane_open(&kind, &sluiced, 1, 0);
        lane[i]->wanted = per_lane;
    }
    cpu = daemon_cpu_ns(&sluiced);
    own = own_cpu_ns();
    start = clock_monotonic_ns();
    while (lanes_turn(lane, (unsigned)lanes, 1000)) {
    }
    spent = clock_monotonic_ns() - start;
    cpu = daemon_cpu_ns(&sluiced) - cpu;
    own = own_cpu_ns() - own;
    for (uint64_t i = 0; i < lanes; i++)
        lane_close(lane[i]);
    fprintf(stderr,
            "# %llu events in batches of %llu on %llu connections in %.2f s; processor time an "
            "event: daemon %.0f ns, this sender %.0f ns\n",
            (unsigned long long)events, (unsigned long long)batch, (unsigned long long)lanes,
            (double)spent / 1e9, (double)cpu / (double)events, (double)own / (double)events);
    return (struct rate){ events, (double)events * 1e9 / (double)spent,
                          (double)cpu / (double)events };
}

/* Returns the events sent. */
static uint64_t fill_log(void)
{
    const struct rate r = run_rate(EVENTS);

    printf("bench node_cpu_ns_per_event %.0f ns\n", r.cpu_ns);
    daemon_print_threads(&sluiced);
    return r.events;
}

/* --- epoll and io_uring ----------------------------------------------------------------------- */

/* The rate of a new daemon with this engine. */
static double rate_with(enum io_engine engine)
{
    sluice_v1_StatusResponse status;
    char line[40];
    struct rate r;

    snprintf(line, sizeof line, "io_engine: %s\n", io_engine_name(engine));
    daemon_make(&sluiced);
    daemon_configure(&sluiced, line);
    daemon_start(&sluiced);
    r = run_rate(PAIR_EVENTS);
    daemon_status(&sluiced, &status);
    if (strcmp(status.io_engine, io_engine_name(engine)) != 0)
        fail("the daemon runs with another engine than it was told");
    daemon_close(&sluiced);
    return r.per_s;
}

static void measure_engines(unsigned pairs)
{
    double ratio[MEASURE_PAIRS_MAX];

    if (io_engine_probe() < 0) {
        fprintf(stderr, "# engines: left out, because the kernel refuses io_uring\n");
        return;
    }
    for (unsigned pair = 0; pair < pairs; pair++) {
        const enum io_engine first = pair % 2 == 0 ? IO_ENGINE_URING : IO_ENGINE_EPOLL;
        const enum io_engine second = pair % 2 == 0 ? IO_ENGINE_EPOLL : IO_ENGINE_URING;
        double rate[2];

        rate[first] = rate_with(first);
        rate[second] = rate_with(second);
        ratio[pair] = rate[IO_ENGINE_EPOLL] / rate[IO_ENGINE_URING];
        fprintf(stderr, "# pair %u: %.0f events/s with epoll, %.0f with io_uring: %.2f\n", pair + 1,
                rate[IO_ENGINE_EPOLL], rate[IO_ENGINE_URING], ratio[pair]);
    }
    printf("bench epoll_rate_ratio %.2f ratio\n", median(ratio, pairs));
}

/* --- the log that is left --------------------------------------------------------------------- */

static void on_problem(void *arg, const char *sentence)
{
    (void)arg;
    fprintf(stderr, "bench_node: %s\n", sentence);
}

/* Bytes that these records of the log take on disk. */
static uint64_t records_bytes(const char *dir, uint64_t first, uint64_t last)
{
    void *buf = aligned_alloc(LOG_ALIGN, LOG_RECORD_BYTES_MAX);
    uint64_t sum = 0;
    struct log_reader *reader;
    struct log_record r;
    const void *payload;

    if (buf == NULL || log_reader_open(&reader, dir) < 0)
        fail("the log cannot be read");
    log_reader_bound(reader, last);
    for (uint64_t i = first; i <= last; i++) {
        if (log_reader_get(reader, i, buf, LOG_RECORD_BYTES_MAX, &r, &payload) < 0)
            fail("a record cannot be read");
        sum += (LOG_HEADER_BYTES + r.payload_bytes + LOG_ALIGN - 1) / LOG_ALIGN * LOG_ALIGN;
    }
    log_reader_close(reader);
    free(buf);
    return sum;
}

static void measure_log(uint64_t events)
{
    struct log_verify_report report;
    sluice_v1_StatusResponse status;
    uint64_t start, spent, bytes;
    char dir[320];

    daemon_status(&sluiced, &status);
    printf("bench rss_mb %.1f MB\n", (double)status.rss_bytes / 1e6);
    daemon_kill(&sluiced);
    start = clock_monotonic_ns();
    daemon_start(&sluiced);
    spent = clock_monotonic_ns() - start;
    daemon_status(&sluiced, &status);
    if (status.events != events)
        fail("the log holds another number of events than were receipted");
    daemon_kill(&sluiced);
    snprintf(dir, sizeof dir, "%s/log", sluiced.data);
    if (log_verify(dir, on_problem, NULL, &report) < 0 || report.events != events)
        fail("the log is not what it should be");
    bytes = records_bytes(dir, report.first_index, report.last_index);
    printf("bench start_s_per_gb %.3f s\n", (double)spent / 1e9 / ((double)bytes / 1e9));
    printf("bench log_bytes_per_payload_byte %.4f ratio\n",
           (double)bytes / (double)(events * EVENT_BYTES));
    fprintf(stderr, "# %.2f GB of log in %llu records of %.0f events; started on it in %.3f s\n",
            (double)bytes / 1e9, (unsigned long long)report.records,
            (double)events / (double)report.records, (double)spent / 1e9);
}

/* --- writes ----------------------------------------------------------------------------------- */

/* The bytes that the cluster thread and the helpers of its engine have written. Those come and go,
 * so this subtracts the other threads from the whole process. */
static uint64_t cluster_written_bytes(void)
{
    static struct daemon_thread t[DAEMON_THREADS_MAX];
    uint64_t others = 0;

    for (unsigned i = 0, n = daemon_threads(&sluiced, t); i < n; i++) {
        if (strcmp(t[i].name, "sluice-cluster") != 0 && strcmp(t[i].name, "sluice-write") != 0 &&
            strncmp(t[i].name, "iou-", 4) != 0)
            others += measure_written_bytes(&sluiced, t[i].id);
    }
    return measure_written_bytes(&sluiced, 0) - others;
}

/* The first run is not counted, because the node has to notice the load. */
static void measure_writes(unsigned runs)
{
    uint64_t written[MEASURE_PAIRS_MAX + 1], index[MEASURE_PAIRS_MAX + 1], events = 0;
    sluice_v1_StatusResponse status;
    char dir[320];

    for (unsigned i = 0; i <= runs; i++) {
        (void)measure_paced(&sluiced, BATCH_EVENTS, WRITES_BATCHES_PER_S, WRITES_S, &events);
        daemon_status(&sluiced, &status);
        index[i] = status.persisted_index;
        written[i] = cluster_written_bytes();
    }
    daemon_kill(&sluiced);
    snprintf(dir, sizeof dir, "%s/log", sluiced.data);
    for (unsigned i = 0; i < runs; i++)
        printf("bench written_over_log_bytes %.3f ratio\n",
               (double)(written[i + 1] - written[i]) /
                   (double)records_bytes(dir, index[i] + 1, index[i + 1]));
}

/* --- idle, flat ------------------------------------------------------------------------------- */

static void measure_idle(void)
{
    struct timespec t = { .tv_sec = IDLE_S };
    uint64_t cpu = daemon_cpu_ns(&sluiced), start = clock_monotonic_ns();

    nanosleep(&t, NULL);
    printf("bench idle_cpu_percent %.2f %%\n",
           (double)(daemon_cpu_ns(&sluiced) - cpu) * 100 / (double)(clock_monotonic_ns() - start));
}

/* Events a second until each lane has answered so many frames. */
static double rate_to(struct lane *const lane[], uint64_t frames)
{
    uint64_t start = clock_monotonic_ns(), before = lane[0]->wanted;

    for (unsigned i = 0; i < LANES; i++)
        lane[i]->wanted = frames;
    while (lanes_turn(lane, LANES, 1000)) {
    }
    return (double)((frames - before) * LANES * BATCH_EVENTS) * 1e9 /
           (double)(clock_monotonic_ns() - start);
}

static void measure_flatness(uint64_t millions)
{
    const struct lane_kind kind = { EVENT_BYTES, BATCH_EVENTS, WINDOW, .custom = false };
    uint64_t part = FLAT_PART / LANES / BATCH_EVENTS,
             all = millions * 1000000 / LANES / BATCH_EVENTS;
    struct lane *lane[LANES];
    double first, last;

    if (all < 3 * part)
        fail("SLUICE_BENCH_NODE_FLAT: at least 45");
    for (unsigned i = 0; i < LANES; i++)
        lane[i] = lane_open(&kind, &sluiced, 1, 0);
    first = rate_to(lane, part);
    fprintf(stderr, "# %.0f events/s at first\n", first);
    for (uint64_t i = 1; i < 10; i++)
        fprintf(stderr, "# %.0f events/s up to %llu million\n",
                rate_to(lane, part + (all - 2 * part) * i / 9),
                (unsigned long long)((part + (all - 2 * part) * i / 9) * LANES * BATCH_EVENTS /
                                     1000000));
    last = rate_to(lane, all);
    for (unsigned i = 0; i < LANES; i++)
        lane_close(lane[i]);
    printf("bench ingest_flatness %.3f ratio\n", last / first);
}

int main(void)
{
    setvbuf(stdout, NULL, _IOLBF, 0);
    daemon_close_at_exit(&sluiced);
    /* This is first, because a disk may stall for a while after a large log is removed. */
    if (!is_left_out("latency")) {
        daemon_open(&sluiced);
        (void)measure_latency("receipt_latency", &sluiced, 1, 0);
        measure_idle();
        daemon_close(&sluiced);
    }
    if (!is_left_out("writes")) {
        daemon_open(&sluiced);
        measure_writes(measure_pairs());
        daemon_close(&sluiced);
    }
    if (!is_left_out("log")) {
        daemon_open(&sluiced);
        measure_log(fill_log());
        daemon_close(&sluiced);
    }
    if (!is_left_out("engines"))
        measure_engines(measure_pairs());
    if (!is_left_out("flat") && env_number("SLUICE_BENCH_NODE_FLAT", 0) > 0) {
        daemon_open(&sluiced);
        measure_flatness(env_number("SLUICE_BENCH_NODE_FLAT", 0));
        daemon_close(&sluiced);
    }
    return 0;
}
