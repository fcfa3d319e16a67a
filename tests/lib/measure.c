/*
 * measure.c - see measure.h.
 */
#include "tests/lib/measure.h"

#include <assert.h>
#include <glob.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/clock.h"
#include "cli/common/ask.h"
#include "cli/common/cli.h"
#include "tests/lib/bare.h"
#include "tests/lib/median.h"

#define LOOK_MS         50
#define BUSY_NS         (LOOK_MS * NS_PER_MS / 10) /* of processor time between two looks */
#define REST_NS         (1100 * NS_PER_MS)         /* some jobs look for work once a second */
#define CATCH_UP_NS_MAX (600 * NS_PER_S)
#define PACED_BATCH     10u
#define PACED_PER_S     2000u
#define PACED_WINDOW    256u
#define BACKLOG_BATCH   200u
#define NODES_MAX       8u

static void check(bool holds, const char *what)
{
    if (holds)
        return;
    fprintf(stderr, "bench: %s\n", what);
    exit(1);
}

static double setting(const char *name, double otherwise, double min, double max)
{
    const char *text = getenv(name);
    const double value = text != NULL ? strtod(text, NULL) : otherwise;

    if (value >= min && value <= max)
        return value;
    fprintf(stderr, "bench: %s must be from %g to %g\n", name, min, max);
    exit(1);
}

unsigned measure_pairs(void)
{
    return (unsigned)setting("SLUICE_BENCH_PAIRS", 5, 1, MEASURE_PAIRS_MAX);
}

double measure_burst_s(void) { return setting("SLUICE_BENCH_BURST_S", 3, 0.1, 600); }

double measure_sustained_s(void)
{
    return MAX(setting("SLUICE_BENCH_SUSTAINED_S", 30, 0.1, 3600), measure_burst_s());
}

unsigned measure_latency_s(void)
{
    return (unsigned)setting("SLUICE_BENCH_LATENCY_S", 30, 1, 3600);
}

unsigned measure_backlog_s(void)
{
    return (unsigned)setting("SLUICE_BENCH_BACKLOG_S", 60, 1, 3600);
}

unsigned measure_offered(void) { return (unsigned)setting("SLUICE_BENCH_RATE", 0, 0, 1e8); }

void measure_print_lengths(void)
{
    printf("note A load lasts %g s, and its first %g s are the burst.\n", measure_sustained_s(),
           measure_burst_s());
}

/* --- rates ------------------------------------------------------------------------------------ */

/* The processor time of the threads that work off a backlog. It is a sign of merges, and of the
 * tree of release 0.4, since the status has no position for these. */
static uint64_t backlog_cpu_ns(const struct daemon *node, unsigned nodes)
{
    static const char *const names[] = { "sluice-index", "sluice-tree", "sluice-latest",
                                         "sluice-store", "sluice-pool", "sluice-burst" };
    static struct daemon_thread t[DAEMON_THREADS_MAX];
    uint64_t ns = 0;

    for (const struct daemon *d = node; d < node + nodes; d++) {
        for (unsigned i = 0, n = daemon_threads(d, t); i < n; i++) {
            for (size_t k = 0; k < sizeof names / sizeof *names; k++)
                ns += strcmp(t[i].name, names[k]) == 0 ? t[i].cpu_ns : 0;
        }
    }
    return ns;
}

/* Is the node writing a run of its dedupe index? A merge that waits for the disk, or pauses between
 * its steps, takes too little processor time to be noticed by that. */
static bool is_merging(const struct daemon *d)
{
    char pattern[320];
    glob_t found;
    int e;

    snprintf(pattern, sizeof pattern, "%s/dedupe/[0-9a-f]*.tmp", d->data);
    e = glob(pattern, GLOB_NOSORT, NULL, &found);
    globfree(&found);
    return e == 0;
}

static bool job_is_behind(const sluice_v1_JobStatus *job, uint64_t index)
{
    return job->paused || job->problem[0] != '\0' ||
           (strcmp(job->name, "tree") == 0 && job->has_index && job->index < index);
}

/* Does the status of any node show that it is not done with the records up to this index? It reads
 * the complete list of jobs, because the one in StatusResponse may be truncated. */
static bool is_behind(const struct daemon *node, unsigned nodes, uint64_t index)
{
    static sluice_v1_StatusResponse s;
    bool behind = false;

    for (unsigned i = 0; i < nodes && !behind; i++) {
        struct status_list list = { 0 };
        char socket[320];

        snprintf(socket, sizeof socket, "%s/admin.sock", node[i].data);
        check(cli_status_and_list(&(struct cli_options){ .socket = socket }, &s, &list) == CLI_OK,
              "a node gives no status");
        behind = s.applied_index < index || s.segments_without_index > 0 || is_merging(&node[i]);
        for (size_t k = 0; k < list.jobs_count; k++)
            behind |= job_is_behind(&list.jobs[k], index);
        status_list_fini(&list);
    }
    return behind;
}

double measure_rest(const struct daemon *node, unsigned nodes)
{
    static sluice_v1_StatusResponse s;
    const uint64_t start_ns = clock_monotonic_ns();
    uint64_t busy_ns = start_ns, index = 0, cpu_ns = backlog_cpu_ns(node, nodes);

    for (unsigned i = 0; i < nodes; i++) {
        daemon_status(&node[i], &s);
        index = MAX(index, s.commit_index);
    }
    do {
        const uint64_t before_ns = cpu_ns;

        check(busy_ns - start_ns < CATCH_UP_NS_MAX, "the jobs do not catch up");
        (void)poll(NULL, 0, LOOK_MS);
        cpu_ns = backlog_cpu_ns(node, nodes);
        if (cpu_ns > before_ns + BUSY_NS || is_behind(node, nodes, index))
            busy_ns = clock_monotonic_ns();
    } while (clock_monotonic_ns() - busy_ns < REST_NS);
    return (double)(busy_ns - start_ns) / 1e9;
}

struct measured_rate measure_rate(const struct daemon *node, unsigned nodes, uint64_t events,
                                  double burst_s)
{
    const double rest_s = measure_rest(node, nodes);

    fprintf(stderr, "# %ju events in %.2f s, and %.2f s to catch up\n", (uintmax_t)events, burst_s,
            rest_s);
    return (struct measured_rate){ (double)events / burst_s, (double)events / (burst_s + rest_s) };
}

static double peak_mib(const struct daemon *d)
{
    uintmax_t kib = 0;
    char path[64], line[256];
    FILE *f;

    snprintf(path, sizeof path, "/proc/%d/status", (int)d->pid);
    f = fopen(path, "r");
    check(f != NULL, "a node has ended");
    while (fgets(line, sizeof line, f) != NULL)
        (void)sscanf(line, "VmHWM: %ju", &kib);
    fclose(f);
    check(kib > 0, "this kernel does not show a process's peak memory");
    return (double)kib / 1024;
}

static uint64_t written_by_all(const struct daemon *node, unsigned nodes)
{
    uint64_t bytes = 0;

    for (unsigned i = 0; i < nodes; i++)
        bytes += measure_written_bytes(&node[i], 0);
    return bytes;
}

static double seconds_since(uint64_t ns) { return (double)(clock_monotonic_ns() - ns) / 1e9; }

struct measured_load measure_load(struct lane *const lane[], unsigned lanes,
                                  const struct daemon *node, unsigned nodes, double seconds)
{
    uint64_t cpu_ns[NODES_MAX], written, start_ns, tail_ns;
    struct measured_load l = { 0 };
    double burst_s;

    assert(nodes <= NODES_MAX);
    sync(); /* the disk may still be freeing the files of the previous run */
    (void)measure_rest(node, nodes);
    for (unsigned i = 0; i < nodes; i++)
        cpu_ns[i] = daemon_cpu_ns(&node[i]);
    written = written_by_all(node, nodes);
    start_ns = clock_monotonic_ns();
    l.events = lanes_send_for(lane, lanes, MIN(measure_burst_s(), seconds));
    burst_s = seconds_since(start_ns);
    l.rate.burst = (double)l.events / burst_s;
    l.written_bytes_per_s = (double)(written_by_all(node, nodes) - written) / burst_s;
    l.events += lanes_run(lane, lanes, MAX(seconds - burst_s, 0), &tail_ns);
    l.rate.sustained = measure_rate(node, nodes, l.events, seconds_since(start_ns)).sustained;
    l.written_bytes = (double)(written_by_all(node, nodes) - written) / nodes / (double)l.events;
    for (unsigned i = 0; i < nodes; i++) {
        const double ns = (double)(daemon_cpu_ns(&node[i]) - cpu_ns[i]) / (double)l.events;

        l.cpu_ns += ns;
        l.busiest_cpu_ns = MAX(l.busiest_cpu_ns, ns);
        l.peak_mib = MAX(l.peak_mib, peak_mib(&node[i]));
    }
    return l;
}

void measure_print_rate(const char *name, struct measured_rate r)
{
    printf("bench %s %.0f events/s\n", name, r.burst);
    printf("bench %s_sustained %.0f events/s\n", name, r.sustained);
}

double measure_bare_rate(unsigned writers)
{
    const double bytes_per_s = bare_bytes_per_s(writers);

    printf("bench bare_events_per_s_%u %.0f events/s\n", writers,
           bytes_per_s / writers / MEASURE_EVENT_BYTES);
    return bytes_per_s;
}

uint64_t measure_written_bytes(const struct daemon *d, pid_t thread)
{
    uintmax_t bytes = 0;
    char path[64], line[128];
    FILE *f;

    if (thread != 0)
        snprintf(path, sizeof path, "/proc/%d/task/%d/io", (int)d->pid, (int)thread);
    else
        snprintf(path, sizeof path, "/proc/%d/io", (int)d->pid);
    f = fopen(path, "r");
    check(f != NULL || thread != 0, "this kernel does not count what a process writes");
    if (f == NULL) /* the thread has just ended */
        return 0;
    while (fgets(line, sizeof line, f) != NULL)
        (void)sscanf(line, "write_bytes: %ju", &bytes);
    fclose(f);
    return bytes;
}

/* --- latencies -------------------------------------------------------------------------------- */

static uint64_t *times_new(size_t n)
{
    uint64_t *ns = calloc(n, sizeof *ns);

    assert(ns != NULL);
    return ns;
}

struct measured_latency measure_quantiles(const uint64_t *ns, unsigned per_s, unsigned seconds)
{
    const size_t n = (size_t)per_s * seconds;
    uint64_t *sorted = memcpy(times_new(n), ns, n * sizeof *ns);
    double *p99 = calloc(seconds, sizeof *p99);
    struct measured_latency l;

    assert(p99 != NULL);
    for (size_t i = 0; i < seconds; i++)
        p99[i] = lane_quantile(sorted + i * per_s, per_s, 0.99);
    l.second_p99_us = median(p99, seconds) / 1e3;
    l.p50_us = lane_quantile(sorted, n, 0.5) / 1e3;
    l.p99_us = lane_quantile(sorted, n, 0.99) / 1e3;
    l.p999_us = lane_quantile(sorted, n, 0.999) / 1e3;
    l.max_us = (double)sorted[n - 1] / 1e3;
    free(p99);
    free(sorted);
    return l;
}

void measure_print_latency(const char *name, struct measured_latency l)
{
    printf("bench %s_us_p50 %.0f us\n", name, l.p50_us);
    printf("bench %s_us_p99 %.0f us\n", name, l.p99_us);
    printf("bench %s_us_p99.9 %.0f us\n", name, l.p999_us);
    printf("bench %s_us_second_p99 %.0f us\n", name, l.second_p99_us);
    printf("bench %s_us_max %.0f us\n", name, l.max_us);
}

/* Fills ns with the times of n batches, and returns the events sent, with those that warm up. */
static uint64_t send_paced(const struct daemon *to, unsigned batch, unsigned per_s, size_t n,
                           uint64_t *ns)
{
    const unsigned window = batch == 1 ? PACED_WINDOW * PACED_BATCH : PACED_WINDOW;
    const struct lane_kind kind = { MEASURE_EVENT_BYTES, batch, window, .custom = false };
    const size_t warm = per_s / 4;
    struct lane *l = lane_open(&kind, to, 1, 0);
    uint64_t *all = times_new(warm + n);

    (void)lane_run_paced(l, per_s, warm + n, all);
    lane_close(l);
    memcpy(ns, all + warm, n * sizeof *ns);
    free(all);
    return (warm + n) * batch;
}

struct measured_latency measure_paced(const struct daemon *to, unsigned batch, unsigned per_s,
                                      unsigned seconds, uint64_t *events)
{
    const size_t n = (size_t)per_s * seconds;
    uint64_t *ns = times_new(n);
    struct measured_latency l;

    *events += send_paced(to, batch, per_s, n, ns);
    l = measure_quantiles(ns, per_s, seconds);
    free(ns);
    return l;
}

double measure_backlog(const struct daemon *node, unsigned nodes, unsigned leader,
                       unsigned events_per_s, uint64_t *events)
{
    const struct lane_kind kind = { MEASURE_EVENT_BYTES, BACKLOG_BATCH, PACED_WINDOW,
                                    .custom = false };
    const unsigned per_s = howmany(events_per_s, BACKLOG_BATCH);
    const size_t n = (size_t)per_s * measure_backlog_s();
    struct lane *l = lane_open(&kind, &node[leader], 1, 0);
    uint64_t *ns = times_new(n);
    double late_s, rest_s;

    sync(); /* as in measure_load() */
    (void)measure_rest(node, nodes);
    (void)lane_run_paced(l, per_s, n, ns);
    late_s = (double)ns[n - 1] / 1e9;
    rest_s = measure_rest(node, nodes);
    fprintf(stderr, "# the last receipt took %.2f s, and the jobs %.2f s more\n", late_s, rest_s);
    lane_close(l);
    free(ns);
    *events += n * BACKLOG_BATCH;
    return late_s + rest_s;
}

uint64_t measure_latency(const char *name, const struct daemon *node, unsigned nodes,
                         unsigned leader)
{
    const unsigned turns = measure_pairs(), turn_s = howmany(measure_latency_s(), turns);
    const size_t n = (size_t)turn_s * PACED_PER_S;
    uint64_t *ours = times_new(turns * n), *bare = times_new(turns * n), events = 0;
    char bare_name[80];

    printf("note Latencies are of %u s on rested nodes, with batches of %u, in turns of %u s with "
           "the bare writer.\n",
           turns * turn_s, PACED_BATCH, turn_s);
    (void)measure_rest(node, nodes);
    for (size_t at = 0; at < turns * n; at += n) {
        events += send_paced(&node[leader], PACED_BATCH, PACED_PER_S, n, ours + at);
        (void)measure_rest(node, nodes);
        bare_run_paced(nodes, PACED_PER_S, n, bare + at);
        printf("bench %s_p99_over_bare %.3f ratio\n", name,
               measure_quantiles(ours + at, PACED_PER_S, turn_s).p99_us /
                   measure_quantiles(bare + at, PACED_PER_S, turn_s).p99_us);
    }
    snprintf(bare_name, sizeof bare_name, "%s_bare", name);
    measure_print_latency(name, measure_quantiles(ours, PACED_PER_S, turns * turn_s));
    measure_print_latency(bare_name, measure_quantiles(bare, PACED_PER_S, turns * turn_s));
    free(ours);
    free(bare);
    return events;
}
