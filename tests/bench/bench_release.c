/*
 * bench_release.c - compares two builds of the daemon in pairs of runs: `bench_release OLD NEW`,
 * with the directories that hold their sluiced. `make bench-release` builds both and calls it.
 *
 * A run starts a daemon on an empty directory, and sends it the load of bench_node.c. The builds
 * take turns at going first, and each figure is the median of the pairs' ratios, NEW over OLD.
 *
 *   rate   durable events a second, from the first send to the last receipt.
 *   sustained  the same until the daemon is idle, with index and tree caught up.
 *   cpu    the time of all threads of the daemon, in the kernel too, from the first send until it
 *          is idle and every sealed segment has its index. So it includes the index, the risk score
 *          and the files of the dedupe index, also where they are made after the last receipt. The
 *          open segment has no index, and holds up to 8 % of the default number of events.
 *   pack   segments are packed a day later, so this is a figure of its own: NEW is started again on
 *          its last log and told to pack at once.
 *
 * SLUICE_BENCH_DIR and SLUICE_BENCH_TMPFS are the two places (/var/tmp and /dev/shm; empty: left
 * out). SLUICE_BENCH_PAIRS, SLUICE_BENCH_EVENTS and SLUICE_BENCH_PACK=0 make it shorter.
 */
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "base/clock.h"
#include "tests/lib/daemon.h"
#include "tests/lib/lane.h"
#include "tests/lib/median.h"

#define LANES        4u
#define BATCH_EVENTS 200u
#define PAIRS_MAX    25u
#define NAMES_MAX    32u
#define IDLE_S_MAX   600u
#define LOOK_MS      100
#define IDLE_LOOKS   11u /* the background threads look for work once a second */

enum build { OLD, NEW, BUILDS };

/* The runs of one build in one place. Times are nanoseconds for an event. */
struct runs {
    double rate[PAIRS_MAX], sustained[PAIRS_MAX], cpu[PAIRS_MAX];
    char name[NAMES_MAX][24]; /* of threads; those of one name count together */
    double thread[NAMES_MAX][PAIRS_MAX];
};

static struct daemon sluiced;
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

/* Other programs would starve the background threads, so these get our priority, if we may. */
static void threads_hurry(void)
{
    struct daemon_thread t[DAEMON_THREADS_MAX];

    for (unsigned i = 0, n = daemon_threads(&sluiced, t); i < n; i++) {
        (void)sched_setscheduler(t[i].id, SCHED_OTHER, &(struct sched_param){ 0 });
        (void)setpriority(PRIO_PROCESS, (id_t)t[i].id, getpriority(PRIO_PROCESS, 0));
    }
}

/* Returns when it was busy last. */
static uint64_t wait_until_idle(void)
{
    uint64_t before = daemon_cpu_ns(&sluiced), now, busy_ns = clock_monotonic_ns();
    const uint64_t until = clock_monotonic_ns() + IDLE_S_MAX * NS_PER_S;
    sluice_v1_StatusResponse status;

    do {
        for (unsigned idle = 0; idle < IDLE_LOOKS; before = now) {
            check(clock_monotonic_ns() < until, "the daemon does not finish its background work");
            threads_hurry();
            poll(NULL, 0, LOOK_MS);
            now = daemon_cpu_ns(&sluiced);
            idle = now - before < LOOK_MS * NS_PER_MS / 10 ? idle + 1 : 0;
            busy_ns = idle == 0 ? clock_monotonic_ns() : busy_ns;
        }
        daemon_status(&sluiced, &status);
    } while (status.segments_without_index > 0);
    check(status.events == events, "the log does not have the events that were receipted");
    return busy_ns;
}

static void run(struct runs *r, unsigned pair)
{
    const struct lane_kind kind = { .event_bytes = 128, .batch = BATCH_EVENTS, .window = 64 };
    struct lane *lane[LANES];
    uint64_t start, cpu;

    for (unsigned i = 0; i < LANES; i++) {
        lane[i] = lane_open(&kind, &sluiced, 1, 0);
        lane[i]->wanted = events / BATCH_EVENTS / LANES;
    }
    threads_add(r, pair, -1);
    cpu = daemon_cpu_ns(&sluiced);
    start = clock_monotonic_ns();
    while (lanes_turn(lane, LANES, 1000)) {
    }
    r->rate[pair] = (double)events * 1e9 / (double)(clock_monotonic_ns() - start);
    r->sustained[pair] = (double)events * 1e9 / (double)(wait_until_idle() - start);
    r->cpu[pair] = (double)(daemon_cpu_ns(&sluiced) - cpu) / (double)events;
    threads_add(r, pair, 1);
    for (unsigned i = 0; i < LANES; i++)
        lane_close(lane[i]);
}

/* Packs the log of the daemon that has just run, and returns the time for an event. */
static double pack(void)
{
    uint64_t cpu;

    daemon_kill(&sluiced);
    daemon_configure(&sluiced, "log:\n  pack_after_s: 0\n");
    daemon_start(&sluiced);
    cpu = daemon_cpu_ns(&sluiced);
    wait_until_idle();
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
    double rate[PAIRS_MAX], sustained[PAIRS_MAX], cpu[PAIRS_MAX], pack_ns = 0;
    struct runs r[BUILDS] = { 0 };

    if (dir[0] == '\0')
        return;
    setenv("SLUICE_BENCH_DIR", dir, 1);
    for (unsigned pair = 0; pair < pairs; pair++) {
        for (unsigned i = 0; i < BUILDS; i++) {
            const enum build b = (pair + i) % BUILDS;

            setenv("SLUICE_BIN", bin[b], 1);
            daemon_open(&sluiced);
            run(&r[b], pair);
            if (with_pack && b == NEW && pair == pairs - 1)
                pack_ns = pack();
            daemon_close(&sluiced);
        }
        rate[pair] = r[NEW].rate[pair] / r[OLD].rate[pair];
        sustained[pair] = r[NEW].sustained[pair] / r[OLD].sustained[pair];
        cpu[pair] = r[NEW].cpu[pair] / r[OLD].cpu[pair];
        printf("# %s, pair %u: rate %.2f, cpu %.2f\n", place, pair + 1, rate[pair], cpu[pair]);
    }
    print_build(place, "old", &r[OLD]);
    print_build(place, "new", &r[NEW]);
    printf("bench release_rate_ratio_%s %.2f ratio\n", place, median(rate, pairs));
    printf("bench release_sustained_ratio_%s %.2f ratio\n", place, median(sustained, pairs));
    printf("bench release_cpu_ratio_%s %.2f ratio\n", place, median(cpu, pairs));
    if (with_pack)
        printf("bench release_pack_cpu_ns %.0f ns\n", pack_ns);
}

int main(int argc, char **argv)
{
    pairs = (unsigned)atoi(env_or("SLUICE_BENCH_PAIRS", "3"));
    events = strtoull(env_or("SLUICE_BENCH_EVENTS", "5000000"), NULL, 10);
    events -= events % (BATCH_EVENTS * LANES);
    if (argc != 1 + BUILDS || pairs == 0 || pairs > PAIRS_MAX || events == 0) {
        fprintf(stderr,
                "bench_release needs two builds, 1 to %u pairs and 800 events or more: "
                "run `make bench-release`\n",
                PAIRS_MAX);
        return argc == 1 ? 77 : 2;
    }
    setvbuf(stdout, NULL, _IOLBF, 0);
    daemon_close_at_exit(&sluiced);
    compare("disk", env_or("SLUICE_BENCH_DIR", "/var/tmp"), argv + 1, false);
    compare("tmpfs", env_or("SLUICE_BENCH_TMPFS", "/dev/shm"), argv + 1,
            atoi(env_or("SLUICE_BENCH_PACK", "1")) != 0);
    return 0;
}
