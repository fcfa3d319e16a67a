/*
 * bench_subscribe.c - programs that read events from a whole daemon, and what they and the index
 * cost its ingest. Readers, producer and daemon share the machine; events are trades of 128 bytes.
 *
 *   readers   one reads the whole log, then READERS do at a time: events a second of all, and the
 *             daemon's processor time for each. Then a group's only member and a named subscription
 *             take turns: subscribe_member_ratio is the ratio of their rates
 *   beside    PACE events a second are sent, then as many as go, by turns without and with a live
 *             reader and an index. The ratio of what was taken: kept_ratio_*. Without an index
 *             means: with segments so large that none is complete before the end.
 *
 * SLUICE_BENCH_SUBSCRIBE_ONLY=readers or beside leaves the other out.
 * `member` gives only that ratio.
 */
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "client/sluice.h"
#include "tests/lib/daemon.h"
#include "tests/lib/lane.h"
#include "tests/lib/median.h"

#define EVENT_BYTES 128u
#define BATCH       200u
#define WINDOW      64u
#define LANES       4u
#define EVENTS      2000000u
#define READERS     10u
#define PACE        500000u
#define PAIRS       3u
#define RUN_S       3u

static struct daemon sluiced;

struct reader {
    struct sluice_client *client;
    _Atomic uint64_t events;
    _Atomic bool ended;
};

__attribute__((noreturn)) static void fail(const char *what)
{
    fprintf(stderr, "bench_subscribe: %s\n", what);
    exit(1);
}

static void rest(void)
{
    const struct timespec ms = { .tv_nsec = (long)NS_PER_MS };

    nanosleep(&ms, NULL);
}

/* --- readers ---------------------------------------------------------------------------------- */

static void on_events(void *arg, const struct sluice_event *event, size_t n, const char *position)
{
    struct reader *r = arg;

    atomic_fetch_add(&r->events, n);
}

static void on_reading(void *arg, int status, const char *position)
{
    struct reader *r = arg;

    if (status != 0)
        fail("a reader was refused");
    r->ended = true;
}

/* All that there is, and live: what comes, too. */
static void reader_open(struct reader *r, bool live)
{
    const struct sluice_subscription s = {
        .from_first = 1, .to_now = !live, .on_events = on_events, .on_reading = on_reading
    };
    struct sluice_options o;
    char address[32];

    *r = (struct reader){ .client = NULL };
    snprintf(address, sizeof address, "127.0.0.1:%u", sluiced.port);
    sluice_options_init(&o);
    o.addresses = address;
    o.arg = r;
    if (sluice_subscribe(&r->client, &o, &s) < 0)
        fail("sluice_subscribe");
}

static void measure_readers(unsigned readers, const char *name, uint64_t events)
{
    static struct reader reader[READERS];
    uint64_t start_ns = clock_monotonic_ns(), cpu_ns = daemon_cpu_ns(&sluiced), sum = 0;

    for (unsigned i = 0; i < readers; i++)
        reader_open(&reader[i], false);
    for (unsigned i = 0; i < readers; i++) {
        while (!reader[i].ended)
            rest();
        sum += reader[i].events;
    }
    start_ns = clock_monotonic_ns() - start_ns;
    cpu_ns = daemon_cpu_ns(&sluiced) - cpu_ns;
    for (unsigned i = 0; i < readers; i++)
        sluice_close(reader[i].client);
    if (sum != events * readers)
        fail("a reader got another number of events than there are");
    printf("bench %s %.0f events/s\n", name, (double)sum * 1e9 / (double)start_ns);
    printf("bench subscribe_cpu_ns_per_event_%u %.0f ns\n", readers, (double)cpu_ns / (double)sum);
}

static int on_batch(void *arg, const struct sluice_batch *b)
{
    on_events(arg, b->event, b->n, b->position);
    return 0;
}

static void on_error(void *arg, int status, const char *message, uint64_t shares) { fail(message); }

/* Returns the nanoseconds from the first event of the log to the last, under a new name. */
static double read_by_name(bool is_member)
{
    static unsigned names;
    char address[32], name[32];
    const struct sluice_subscription s = {
        .name = name, .from_first = 1, .on_events = on_events, .on_reading = on_reading
    };
    const struct sluice_member m = {
        .name = name, .from_first = 1, .on_batch = on_batch, .on_error = on_error
    };
    struct reader r = { .client = NULL };
    struct sluice_options o;

    snprintf(address, sizeof address, "127.0.0.1:%u", sluiced.port);
    snprintf(name, sizeof name, "bench-%u", names++);
    sluice_options_init(&o);
    o.addresses = address;
    o.arg = &r;
    if ((is_member ? sluice_join(&r.client, &o, &m) : sluice_subscribe(&r.client, &o, &s)) < 0)
        fail("a named reader cannot start");
    while (r.events == 0)
        rest();
    const uint64_t start_ns = clock_monotonic_ns();

    while (r.events < EVENTS)
        rest();
    const uint64_t ns = clock_monotonic_ns() - start_ns;

    sluice_close(r.client);
    return (double)ns;
}

static void measure_member(void)
{
    double ratio[PAIRS];

    for (unsigned i = 0; i < PAIRS; i++)
        ratio[i] = read_by_name(false) / read_by_name(true);
    printf("bench subscribe_member_ratio %.3f ratio\n", median(ratio, PAIRS));
}

/* --- ingest ----------------------------------------------------------------------------------- */

static void lanes_open(struct lane *lane[LANES])
{
    const struct lane_kind kind = { EVENT_BYTES, BATCH, WINDOW, .custom = false };

    for (unsigned i = 0; i < LANES; i++)
        lane[i] = lane_open(&kind, &sluiced, 1, 0);
}

static void lanes_close(struct lane *lane[LANES])
{
    for (unsigned i = 0; i < LANES; i++)
        lane_close(lane[i]);
}

/* Events a second that were taken, of `pace` that were sent. */
static double run_pace(void)
{
    const struct lane_kind kind = { EVENT_BYTES, BATCH, WINDOW, .custom = false };
    const uint64_t frames = (uint64_t)PACE / BATCH * RUN_S;
    struct lane *l = lane_open(&kind, &sluiced, 1, 0);
    uint64_t *ns = malloc(frames * sizeof *ns), start_ns;

    if (ns == NULL)
        fail("no memory");
    start_ns = lane_run_paced(l, PACE / BATCH, frames, ns);
    start_ns = clock_monotonic_ns() - start_ns;
    free(ns);
    lane_close(l);
    return (double)(frames * BATCH) * 1e9 / (double)start_ns;
}

/* The same of as many as go. */
static double run_all(void)
{
    struct lane *lane[LANES];
    uint64_t ns, events;

    lanes_open(lane);
    events = lanes_run(lane, LANES, RUN_S, &ns);
    lanes_close(lane);
    return (double)events * 1e9 / (double)ns;
}

/* beside: with a reader and indexes. */
static double run(double (*ingest)(void), bool beside)
{
    sluice_v1_StatusResponse status;
    struct reader reader;
    uint64_t start_ns;
    double rate;

    daemon_make(&sluiced);
    daemon_configure(&sluiced, beside ? "" : "log:\n  segment_bytes: 2GiB\n");
    daemon_start(&sluiced);
    if (beside)
        reader_open(&reader, true);
    start_ns = clock_monotonic_ns();
    rate = ingest();
    if (beside) {
        daemon_status(&sluiced, &status);
        while (reader.events < status.events)
            rest();
        fprintf(stderr, "# the reader had all events after %.2f s\n",
                (double)(clock_monotonic_ns() - start_ns) / 1e9);
        sluice_close(reader.client);
    }
    daemon_print_threads(&sluiced);
    daemon_close(&sluiced);
    return rate;
}

static void measure_beside(const char *name, double (*ingest)(void))
{
    double alone[PAIRS], beside[PAIRS], ratio[PAIRS];

    for (unsigned i = 0; i < PAIRS; i++) {
        alone[i] = run(ingest, false);
        beside[i] = run(ingest, true);
        ratio[i] = beside[i] / alone[i];
        fprintf(stderr, "# %s: %.0f events/s alone, %.0f beside a reader and an index\n", name,
                alone[i], beside[i]);
    }
    printf("bench subscribe_events_per_s_beside_%s %.0f events/s\n", name, median(beside, PAIRS));
    printf("bench kept_ratio_%s %.3f ratio\n", name, median(ratio, PAIRS));
}

int main(void)
{
    const char *only = getenv("SLUICE_BENCH_SUBSCRIBE_ONLY");

    setvbuf(stdout, NULL, _IOLBF, 0);
    daemon_close_at_exit(&sluiced);
    if (only == NULL || strcmp(only, "beside") != 0) {
        struct lane *lane[LANES];

        daemon_open(&sluiced);
        lanes_open(lane);
        for (unsigned i = 0; i < LANES; i++)
            lane[i]->wanted = EVENTS / LANES / BATCH;
        while (lanes_turn(lane, LANES, 1000)) {
        }
        lanes_close(lane);
        if (only == NULL || strcmp(only, "readers") == 0) {
            measure_readers(1, "subscribe_events_per_s", EVENTS);
            measure_readers(READERS, "subscribe_events_per_s_10", EVENTS);
        }
        measure_member();
        daemon_close(&sluiced);
    }
    if (only == NULL || strcmp(only, "beside") == 0) {
        measure_beside("pace", run_pace);
        measure_beside("all", run_all);
    }
    return 0;
}
