/*
 * measure.c - see measure.h.
 */
#include "tests/lib/measure.h"

#include <assert.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "cli/common/ask.h"
#include "cli/common/cli.h"
#include "tests/lib/bare.h"
#include "tests/lib/lane.h"
#include "tests/lib/median.h"

#define LOOK_MS         50
#define BUSY_NS         (LOOK_MS * NS_PER_MS / 10) /* of processor time between two looks */
#define REST_NS         (1100 * NS_PER_MS)         /* some jobs look for work once a second */
#define CATCH_UP_NS_MAX (120 * NS_PER_S)
#define PACED_BATCH     10u
#define PACED_PER_S     2000u
#define PACED_WINDOW    256u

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

unsigned measure_latency_s(void)
{
    return (unsigned)setting("SLUICE_BENCH_LATENCY_S", 30, 1, 3600);
}

/* --- rates ------------------------------------------------------------------------------------ */

/* The processor time of the threads that work off a backlog. It is the only sign of merges, and of
 * the tree of release 0.4, since the status has no position for these. */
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
        behind = s.applied_index < index || s.segments_without_index > 0;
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
