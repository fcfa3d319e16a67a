/*
 * bench_release.c - compares two builds of the daemon in pairs of runs: `bench_release OLD NEW`,
 * with the directories that hold their sluiced. `make bench-release` builds both and calls it.
 *
 * A run starts a daemon on an empty directory, and sends it the load of bench_node.c. The builds
 * take turns at going first, and each pair prints its ratios, NEW over OLD.
 *
 *   rate   durable events a second, from the first send to the last receipt.
 *   sustained  the same until index, tree and merges have caught up.
 *   cpu    the time of all threads of the daemon, in the kernel too, from the first send until it
 *          is idle and every sealed segment has its index. So it includes the index, the risk score
 *          and the files of the dedupe index, also where they are made after the last receipt. The
 *          open segment has no index, and holds up to 8 % of the default number of events.
 *   query  the time to count the last minute's events by symbol. The first count comes when the
 *          events of a run have their receipts. The load then goes on for two bursts' time, and the
 *          count is repeated half a second after each response. These are runs of their own, on the
 *          disk, because a query changes when the jobs work.
 *   cluster    three nodes with batches, without queries: the burst and the sustained rate
 *          (tests/lib/measure.h), the busiest node's CPU time, the peak memory of any node, and the
 *          bytes that a node writes for an event.
 *   cluster_single  the same with single events.
 *   backlog    the seconds that three nodes need to catch up after a paced load. Its rate is
 *          SLUICE_BENCH_RATE, or else what OLD sustains in a run of `cluster`.
 *   latency    the receipts of three nodes at 20,000 single events a second, or SLUICE_BENCH_RATE.
 *   throttled  the same when each node may write only 3,000 times a second
 *          (tests/lib/throttle.h). It needs root.
 *   latency_batches, throttled_batches  these two in batches of 10.
 *   pack   segments are packed a day later, so this is a figure of its own: NEW is started again on
 *          its last log and told to pack at once.
 *
 * SLUICE_BENCH_DIR and SLUICE_BENCH_TMPFS are the two places (/var/tmp and /dev/shm; empty: left
 * out). SLUICE_BENCH_PAIRS, SLUICE_BENCH_EVENTS and SLUICE_BENCH_PACK=0 make it shorter, and so
 * does SLUICE_BENCH_RELEASE_ONLY, which names one part.
 */
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "cli/common/admin_client.h"
#include "tests/lib/daemon.h"
#include "tests/lib/lane.h"
#include "tests/lib/measure.h"
#include "tests/lib/median.h"
#include "tests/lib/throttle.h"
#include "tests/lib/trio.h"

#define LANES          4u
#define BATCH_EVENTS   200u
#define NAMES_MAX      32u
#define PACK_LOOK_MS   1100
#define COUNTS_MAX     100u
#define COUNT_PAUSE_NS (500 * NS_PER_MS)
#define WRITES_PER_S   3000u
#define EVENTS_PER_S   20000u

enum build { OLD, NEW, BUILDS };

/* The runs of one build in one place. Times are nanoseconds for an event. */
struct runs {
    double rate[MEASURE_PAIRS_MAX], sustained[MEASURE_PAIRS_MAX], cpu[MEASURE_PAIRS_MAX];
    char name[NAMES_MAX][24]; /* of threads; those of one name count together */
    double thread[NAMES_MAX][MEASURE_PAIRS_MAX];
};

static const struct lane_kind batched = { .event_bytes = 128, .batch = BATCH_EVENTS, .window = 64 };
static const struct lane_kind singles = { .event_bytes = 128, .batch = 1, .window = 1024 };
static struct daemon sluiced;
static struct trio trio;
static uint64_t events;
static unsigned pairs;

static void check(bool ok, const char *what)
{
    if (ok)
        return;
    fprintf(stderr, "bench_release: %s\n", what);
    exit(1);
}

static const char *env_or(const char *name, const char *otherwise)
{
    return getenv(name) != NULL ? getenv(name) : otherwise;
}

/* Chooses the build for a turn of a pair. Daemons that start from now on are of that build. */
static enum build use_build(char *const bin[BUILDS], unsigned pair, unsigned turn)
{
    const enum build b = (pair + turn) % BUILDS;

    setenv("SLUICE_BIN", bin[b], 1);
    return b;
}

/* Adds the threads' times so far, times sign, to those of the pair. */
static void threads_add(struct runs *r, unsigned pair, double sign)
{
    struct daemon_thread t[DAEMON_THREADS_MAX];

    for (unsigned i = 0, n = daemon_threads(&sluiced, t); i < n; i++) {
        unsigned k = 0;

        if (strncmp(t[i].name, "iou-", 4) == 0) /* the rest is the id of the ring's thread */
            t[i].name[7] = '\0';
        while (k < NAMES_MAX - 1 && r->name[k][0] != '\0' && strcmp(r->name[k], t[i].name) != 0)
            k++;
        memcpy(r->name[k], t[i].name, sizeof r->name[k]);
        r->thread[k][pair] += sign * (double)t[i].cpu_ns / (double)events;
    }
}

/* Opens the lanes, each for its share of a run's events. */
static void lanes_open(struct lane *lane[LANES], const struct daemon *to)
{
    for (unsigned i = 0; i < LANES; i++) {
        lane[i] = lane_open(&batched, to, 1, 0);
        lane[i]->wanted = events / BATCH_EVENTS / LANES;
    }
}

static void run(struct runs *r, unsigned pair)
{
    sluice_v1_StatusResponse status;
    struct measured_rate rate;
    struct lane *lane[LANES];
    uint64_t start, cpu;

    (void)measure_rest(&sluiced, 1);
    lanes_open(lane, &sluiced);
    threads_add(r, pair, -1);
    cpu = daemon_cpu_ns(&sluiced);
    start = clock_monotonic_ns();
    while (lanes_turn(lane, LANES, 1000)) {
    }
    rate = measure_rate(&sluiced, 1, events, (double)(clock_monotonic_ns() - start) / 1e9);
    r->rate[pair] = rate.burst;
    r->sustained[pair] = rate.sustained;
    r->cpu[pair] = (double)(daemon_cpu_ns(&sluiced) - cpu) / (double)events;
    threads_add(r, pair, 1);
    daemon_status(&sluiced, &status);
    check(status.events == events, "the log does not have the events that were receipted");
    for (unsigned i = 0; i < LANES; i++)
        lane_close(lane[i]);
}

/* Packs the log of the daemon that has just run, and returns the time for an event. */
static double pack(void)
{
    uint64_t cpu, before;

    daemon_kill(&sluiced);
    daemon_configure(&sluiced, "log:\n  pack_after_s: 0\n");
    daemon_start(&sluiced);
    cpu = daemon_cpu_ns(&sluiced);
    do {
        before = daemon_cpu_ns(&sluiced);
        (void)poll(NULL, 0, PACK_LOOK_MS);
    } while (daemon_cpu_ns(&sluiced) - before > PACK_LOOK_MS * NS_PER_MS / 5);
    return (double)(daemon_cpu_ns(&sluiced) - cpu) / (double)events;
}

static void print_build(const char *place, const char *build, struct runs *r)
{
    printf("# %s, %s: %.0f events/s, %.0f ns an event:", place, build, median(r->rate, pairs),
           median(r->cpu, pairs));
    for (unsigned k = 0; k < NAMES_MAX; k++) {
        if (median(r->thread[k], pairs) >= 1)
            printf(" %s %.0f", r->name[k], median(r->thread[k], pairs));
    }
    printf("\n");
}

static void compare(const char *place, const char *dir, char *const bin[BUILDS], bool with_pack)
{
    double pack_ns = 0;
    struct runs r[BUILDS] = { 0 };

    if (dir[0] == '\0')
        return;
    setenv("SLUICE_BENCH_DIR", dir, 1);
    for (unsigned pair = 0; pair < pairs; pair++) {
        for (unsigned i = 0; i < BUILDS; i++) {
            const enum build b = use_build(bin, pair, i);

            daemon_open(&sluiced);
            run(&r[b], pair);
            if (with_pack && b == NEW && pair == pairs - 1)
                pack_ns = pack();
            daemon_close(&sluiced);
        }
        printf("bench release_rate_ratio_%s %.3f ratio\n", place,
               r[NEW].rate[pair] / r[OLD].rate[pair]);
        printf("bench release_sustained_ratio_%s %.3f ratio\n", place,
               r[NEW].sustained[pair] / r[OLD].sustained[pair]);
        printf("bench release_cpu_ratio_%s %.3f ratio\n", place,
               r[NEW].cpu[pair] / r[OLD].cpu[pair]);
    }
    print_build(place, "old", &r[OLD]);
    print_build(place, "new", &r[NEW]);
    if (with_pack)
        printf("bench release_pack_cpu_ns %.0f ns\n", pack_ns);
}

/* Takes what has come of the answer, and returns whether it is complete. */
static bool take_answer(struct admin_client *c)
{
    struct admin_response response;

    do {
        const int e = admin_client_next(c, 0, &response);

        if (e == -ETIMEDOUT)
            return false;
        check(e == 0, "the query has no answer");
        check(response.error[0] == '\0', response.error);
    } while (!response.done);
    return true;
}

/* Counts the last minute's events while the lanes go on sending. */
static double count_ms(struct lane *lane[LANES])
{
    static struct admin_request request = { .which = ADMIN_QUERY,
                                            .query.what = sluice_v1_QueryRequest_What_BY_SYMBOL };
    const uint64_t start = clock_monotonic_ns();
    struct admin_client c;
    char path[320];

    snprintf(path, sizeof path, "%s/admin.sock", sluiced.data);
    request.query.from_ns = clock_unix_ns() - 60 * NS_PER_S;
    check(admin_client_open(&c, path) == 0 && admin_client_send(&c, &request) == 0,
          "the query cannot be sent");
    while (!take_answer(&c))
        (void)lanes_turn(lane, LANES, 1);
    admin_client_close(&c);
    return (double)(clock_monotonic_ns() - start) / 1e6;
}

static uint64_t events_answered(struct lane *const lane[LANES])
{
    uint64_t batches = 0;

    for (unsigned i = 0; i < LANES; i++)
        batches += lane[i]->answered;
    return batches * BATCH_EVENTS;
}

struct counts {
    double first_ms;
    double repeated_ms;  /* the median */
    double events_per_s; /* of ingest, during the repeated counts */
};

static struct counts counts_in_burst(void)
{
    struct lane *lane[LANES];
    double ms[COUNTS_MAX], seconds;
    uint64_t start, before;
    struct counts c;
    unsigned n = 0;

    daemon_open(&sluiced);
    lanes_open(lane, &sluiced);
    while (lanes_turn(lane, LANES, 1000)) {
    }
    for (unsigned i = 0; i < LANES; i++)
        lane[i]->wanted = UINT64_MAX;
    c.first_ms = count_ms(lane);
    start = clock_monotonic_ns();
    before = events_answered(lane);
    do {
        const uint64_t due = clock_monotonic_ns() + COUNT_PAUSE_NS;

        while (clock_monotonic_ns() < due)
            (void)lanes_turn(lane, LANES, 1);
        ms[n++] = count_ms(lane);
        seconds = (double)(clock_monotonic_ns() - start) / 1e9;
    } while (n < COUNTS_MAX && seconds < 2 * measure_burst_s());
    c.repeated_ms = median(ms, n);
    c.events_per_s = (double)(events_answered(lane) - before) / seconds;
    for (unsigned i = 0; i < LANES; i++)
        lane_close(lane[i]);
    daemon_close(&sluiced);
    return c;
}

static void compare_queries(char *const bin[BUILDS])
{
    printf("note The first count comes after %g million events.\n", (double)events / 1e6);
    for (unsigned pair = 0; pair < pairs; pair++) {
        struct counts c[BUILDS] = { 0 };

        for (unsigned i = 0; i < BUILDS; i++) {
            const enum build b = use_build(bin, pair, i);

            c[b] = counts_in_burst();
        }
        printf("bench query_in_burst_ms %.1f ms\n", c[NEW].first_ms);
        printf("bench repeated_query_in_burst_ms %.1f ms\n", c[NEW].repeated_ms);
        printf("bench queried_events_per_s %.0f events/s\n", c[NEW].events_per_s);
        printf("bench release_query_ratio %.3f ratio\n", c[NEW].first_ms / c[OLD].first_ms);
        printf("bench release_repeated_query_ratio %.3f ratio\n",
               c[NEW].repeated_ms / c[OLD].repeated_ms);
    }
}

static struct measured_load cluster_load(const struct lane_kind *kind)
{
    struct lane *lane[LANES];
    struct measured_load l;

    trio_open(&trio, false);
    for (unsigned i = 0; i < LANES; i++)
        lane[i] = lane_open(kind, &trio.node[trio_leader(&trio)], 1, 0);
    l = measure_load(lane, LANES, trio.node, TRIO_NODES, measure_sustained_s());
    printf("# %s: %.0f events/s in the burst, %.0f sustained, %.0f ns an event at the busiest node "
           "and %.0f at all, %.0f MiB, %.0f bytes written\n",
           getenv("SLUICE_BIN"), l.rate.burst, l.rate.sustained, l.busiest_cpu_ns, l.cpu_ns,
           l.peak_mib, l.written_bytes);
    for (unsigned i = 0; i < LANES; i++)
        lane_close(lane[i]);
    trio_close(&trio);
    return l;
}

static void compare_clusters(char *const bin[BUILDS], const char *name,
                             const struct lane_kind *kind)
{
    measure_print_lengths();
    for (unsigned pair = 0; pair < pairs; pair++) {
        struct measured_load l[BUILDS] = { 0 };

        for (unsigned i = 0; i < BUILDS; i++) {
            const enum build b = use_build(bin, pair, i);

            l[b] = cluster_load(kind);
        }
        printf("bench release_%s_burst_ratio %.3f ratio\n", name,
               l[NEW].rate.burst / l[OLD].rate.burst);
        printf("bench release_%s_sustained_ratio %.3f ratio\n", name,
               l[NEW].rate.sustained / l[OLD].rate.sustained);
        printf("bench release_%s_busiest_cpu_ratio %.3f ratio\n", name,
               l[NEW].busiest_cpu_ns / l[OLD].busiest_cpu_ns);
        printf("bench release_%s_memory_ratio %.3f ratio\n", name,
               l[NEW].peak_mib / l[OLD].peak_mib);
        printf("bench release_%s_written_bytes %.0f bytes\n", name, l[NEW].written_bytes);
        printf("bench release_%s_written_ratio %.3f ratio\n", name,
               l[NEW].written_bytes / l[OLD].written_bytes);
    }
}

static void compare_backlogs(char *const bin[BUILDS])
{
    unsigned per_s = measure_offered();

    if (per_s == 0) {
        setenv("SLUICE_BIN", bin[OLD], 1);
        per_s = (unsigned)cluster_load(&batched).rate.sustained;
    }
    printf("note The paced load is %u events/s for %u s.\n", per_s, measure_backlog_s());
    for (unsigned pair = 0; pair < pairs; pair++) {
        for (unsigned i = 0; i < BUILDS; i++) {
            const enum build b = use_build(bin, pair, i);
            uint64_t sent = 0;

            trio_open(&trio, false);
            printf("bench release_backlog_s_%s %.2f s\n", b == NEW ? "new" : "old",
                   measure_backlog(trio.node, TRIO_NODES, trio_leader(&trio), per_s, &sent));
            trio_close(&trio);
        }
    }
}

static struct measured_latency receipts(unsigned batch, unsigned seconds, bool is_throttled)
{
    const unsigned per_s = howmany(measure_offered() ?: EVENTS_PER_S, batch);
    struct measured_latency l;
    uint64_t sent = 0;

    trio_open(&trio, false);
    (void)measure_rest(trio.node, TRIO_NODES);
    for (unsigned i = 0; i < TRIO_NODES && is_throttled; i++)
        throttle_writes(&trio.node[i], WRITES_PER_S);
    l = measure_paced(&trio.node[trio_leader(&trio)], batch, per_s, seconds, &sent);
    trio_close(&trio);
    if (is_throttled)
        throttle_remove_unused();
    return l;
}

static void compare_latencies(char *const bin[BUILDS], const char *name, unsigned batch)
{
    const unsigned seconds = howmany(measure_latency_s(), pairs);

    printf("note A run lasts %u s.\n", seconds);
    for (unsigned pair = 0; pair < pairs; pair++) {
        struct measured_latency l[BUILDS] = { 0 };

        for (unsigned i = 0; i < BUILDS; i++) {
            const enum build b = use_build(bin, pair, i);

            l[b] = receipts(batch, seconds, false);
        }
        measure_print_latency(name, l[NEW]);
        printf("bench release_%s_p50_ratio %.3f ratio\n", name, l[NEW].p50_us / l[OLD].p50_us);
        printf("bench release_%s_p99_ratio %.3f ratio\n", name, l[NEW].p99_us / l[OLD].p99_us);
        printf("bench release_%s_second_p99_ratio %.3f ratio\n", name,
               l[NEW].second_p99_us / l[OLD].second_p99_us);
    }
}

static void compare_throttled(char *const bin[BUILDS], const char *name, unsigned batch)
{
    const unsigned seconds = howmany(measure_latency_s(), pairs);

    if (!throttle_is_possible()) {
        fputs("# throttled: skipped: it needs root and the blkio or io cgroup\n", stderr);
        return;
    }
    printf("note A run lasts %u s.\n", seconds);
    for (unsigned pair = 0; pair < pairs; pair++) {
        struct measured_latency l[BUILDS] = { 0 };

        for (unsigned i = 0; i < BUILDS; i++) {
            const enum build b = use_build(bin, pair, i);

            l[b] = receipts(batch, seconds, true);
        }
        measure_print_latency(name, l[NEW]);
        printf("bench release_%s_p99_ratio %.3f ratio\n", name,
               l[NEW].second_p99_us / l[OLD].second_p99_us);
        printf("bench release_%s_p50_rise_us %.0f us\n", name, l[NEW].p50_us - l[OLD].p50_us);
    }
}

static bool is_wanted(const char *part)
{
    return strcmp(env_or("SLUICE_BENCH_RELEASE_ONLY", part), part) == 0;
}

int main(int argc, char **argv)
{
    const char *disk = env_or("SLUICE_BENCH_DIR", "/var/tmp");

    pairs = measure_pairs();
    events = strtoull(env_or("SLUICE_BENCH_EVENTS", "5000000"), NULL, 10);
    events -= events % (BATCH_EVENTS * LANES);
    if (argc != 1 + BUILDS || events == 0) {
        fputs("bench_release needs two builds and 800 events or more: run `make bench-release`\n",
              stderr);
        return argc == 1 ? 77 : 2;
    }
    setvbuf(stdout, NULL, _IOLBF, 0);
    daemon_close_at_exit(&sluiced);
    setenv("SLUICE_BENCH_DIR", disk, 0);
    if (disk[0] != '\0' && is_wanted("latency"))
        compare_latencies(argv + 1, "latency", 1);
    if (disk[0] != '\0' && is_wanted("latency_batches"))
        compare_latencies(argv + 1, "latency_batches", 10);
    if (disk[0] != '\0' && is_wanted("throttled"))
        compare_throttled(argv + 1, "throttled", 1);
    if (disk[0] != '\0' && is_wanted("throttled_batches"))
        compare_throttled(argv + 1, "throttled_batches", 10);
    if (disk[0] != '\0' && is_wanted("cluster"))
        compare_clusters(argv + 1, "cluster", &batched);
    if (disk[0] != '\0' && is_wanted("cluster_single"))
        compare_clusters(argv + 1, "cluster_single", &singles);
    if (disk[0] != '\0' && is_wanted("backlog"))
        compare_backlogs(argv + 1);
    if (disk[0] != '\0' && is_wanted("query"))
        compare_queries(argv + 1);
    if (is_wanted("rate")) {
        printf("note A burst has %g million events.\n", (double)events / 1e6);
        compare("disk", disk, argv + 1, false);
        compare("tmpfs", env_or("SLUICE_BENCH_TMPFS", "/dev/shm"), argv + 1,
                atoi(env_or("SLUICE_BENCH_PACK", "1")) != 0);
    }
    return 0;
}
