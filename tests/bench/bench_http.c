/*
 * bench_http.c - POST /ingest at one worker, with a JSON Web Token in each request. The client
 * (tests/lib/http_load.h) shares the machine.
 *
 *   blocks    batches of NDJSON into blocks; the cluster behind the worker takes everything at once
 *   durable   the same into the log of a daemon, and single events over 64 connections, both in
 *             the burst and sustained (tests/lib/measure.h)
 *   open      the format `open` beside the strict form, durable, in turns: with bodies as others'
 *             producers write them, and with the strict form's bodies
 *   requests  one event in each request, as fast as 64 connections can, and then at half of that
 *             rate for the latency; in turns with the same load over TCP, and medians of the turns.
 *             SLUICE_BENCH_DIR=/dev/shm shows how much of it is the disk's. Do not watch the disk
 *             with tests/lib/stops.h here: its reads halve the rate of syncs.
 *
 * SLUICE_BENCH_HTTP_ONLY=blocks, durable, open or requests leaves the others out.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "tests/lib/http_load.h"
#include "tests/lib/ingest_rig.h"
#include "tests/lib/measure.h"
#include "tests/lib/median.h"
#include "tests/lib/token_rig.h"

#define BATCH_EVENTS      500u
#define BATCH_CONNECTIONS 8u
#define CONNECTIONS       64u
#define OPEN_TURNS        4u
#define TURNS             5u
#define SECONDS           4u

static char token[HTTP_LOAD_TOKEN_BYTES];
static struct daemon sluiced;

static struct http_loaded run(uint16_t port, unsigned connections, uint32_t events, double seconds)
{
    const struct http_load load = { LOAD_SLUICE, port, token, connections, events, 0, seconds };

    return http_load_run(&load);
}

/* Processor time of the other threads of this program. */
static uint64_t others_cpu_ns(void)
{
    return clock_read(CLOCK_PROCESS_CPUTIME_ID) - clock_read(CLOCK_THREAD_CPUTIME_ID);
}

static void measure_blocks(void)
{
    static struct rig r; /* aligned as its rings want */
    struct config_jwt *jwt = &r.config.auth.jwt;
    struct http_loaded done;
    uint64_t cpu_ns;

    daemon_make(&sluiced); /* for its directory */
    rig_init(&r);
    r.config.pipeline.blocks = 64;
    r.config.http.listen =
        (struct config_endpoint){ r.config.ingest.address.at[0].ip, daemon_port_free() };
    token_rules(jwt);
    snprintf(jwt->keys, sizeof jwt->keys, "%.200s/keys.json", sluiced.dir);
    http_load_token(jwt->keys, token);
    rig_open(&r);
    rig_start(&r);
    cpu_ns = others_cpu_ns();
    done = run((uint16_t)r.config.http.listen.port, BATCH_CONNECTIONS, BATCH_EVENTS, SECONDS);
    cpu_ns = others_cpu_ns() - cpu_ns;
    printf("bench http_events_per_s %.0f events/s\n", BATCH_EVENTS * done.requests_per_s);
    printf("bench http_cpu_ns_per_event %.0f ns\n", (double)cpu_ns / (double)done.events);
    rig_close(&r);
}

static void measure_both_rates(const char *name, unsigned connections, uint32_t events)
{
    const uint16_t port = http_load_daemon(&sluiced, token);
    const uint64_t start_ns = clock_monotonic_ns();
    const struct http_loaded burst = run(port, connections, events, measure_burst_s());
    const double more_s = measure_sustained_s() - measure_burst_s();
    const uint64_t more = more_s > 0 ? run(port, connections, events, more_s).events : 0;
    const double load_s = (double)(clock_monotonic_ns() - start_ns) / 1e9;
    struct measured_rate rate = measure_rate(&sluiced, 1, burst.events + more, load_s);

    rate.burst = events * burst.requests_per_s;
    measure_print_rate(name, rate);
    daemon_close(&sluiced);
}

static void measure_durable(void)
{
    measure_print_lengths();
    for (unsigned i = 0; i < measure_pairs(); i++) {
        measure_both_rates("http_events_per_s_durable", BATCH_CONNECTIONS, BATCH_EVENTS);
        measure_both_rates("http_events_per_s_single", CONNECTIONS, 1);
        (void)measure_bare_rate(1);
    }
}

static void measure_open(void)
{
    static const enum http_load_server form[] = { LOAD_SLUICE, LOAD_OPEN, LOAD_OPEN_SAME };
    const uint16_t port = http_load_daemon(&sluiced, token);
    double per_s[3] = { 0 }, cpu_ns[3] = { 0 }, events[3] = { 0 };

    for (unsigned i = 0; i < 3 * OPEN_TURNS; i++) {
        const struct http_load load = { form[i % 3],  port, token, BATCH_CONNECTIONS,
                                        BATCH_EVENTS, 0,    0.5 };
        const uint64_t before_ns = daemon_cpu_ns(&sluiced);
        const struct http_loaded done = http_load_run(&load);

        cpu_ns[i % 3] += (double)(daemon_cpu_ns(&sluiced) - before_ns);
        events[i % 3] += (double)done.events;
        per_s[i % 3] += done.requests_per_s;
    }
    printf("bench http_open_ratio %.2f x\n", per_s[1] / per_s[0]);
    printf("bench http_open_same_bodies_ratio %.2f x\n", per_s[2] / per_s[0]);
    printf("bench http_strict_cpu_ns_per_event_durable %.0f ns\n", cpu_ns[0] / events[0]);
    printf("bench http_open_cpu_ns_per_event_durable %.0f ns\n", cpu_ns[1] / events[1]);
}

/* Medians of turns, for HTTP and for TCP. */
struct singles {
    double per_s[2], cpu_ns[2], entries[2], p50_us[2], p99_us[2];
};

static uint64_t entries(void)
{
    static sluice_v1_StatusResponse status;

    daemon_status(&sluiced, &status);
    return status.commit_index;
}

static struct singles singles_send(uint16_t port, uint64_t per_s)
{
    double rate[2][TURNS], cpu[2][TURNS], log[2][TURNS], p50[2][TURNS], p99[2][TURNS];
    struct singles s;

    for (unsigned i = 0; i < 2 * TURNS; i++) {
        const unsigned tcp = i % 2, turn = i / 2;
        const struct http_load load = {
            tcp ? LOAD_TCP : LOAD_SLUICE, tcp ? sluiced.port : port, token, CONNECTIONS, 1, per_s, 1
        };
        const uint64_t before = entries(), before_ns = daemon_cpu_ns(&sluiced);
        const struct http_loaded done = http_load_run(&load);

        cpu[tcp][turn] = (double)(daemon_cpu_ns(&sluiced) - before_ns) / (double)done.events;
        log[tcp][turn] = (double)done.events / (double)(entries() - before);
        rate[tcp][turn] = done.requests_per_s;
        p50[tcp][turn] = done.p50_us;
        p99[tcp][turn] = done.p99_us;
    }
    for (unsigned tcp = 0; tcp < 2; tcp++) {
        s.per_s[tcp] = median(rate[tcp], TURNS);
        s.cpu_ns[tcp] = median(cpu[tcp], TURNS);
        s.entries[tcp] = median(log[tcp], TURNS);
        s.p50_us[tcp] = median(p50[tcp], TURNS);
        s.p99_us[tcp] = median(p99[tcp], TURNS);
    }
    return s;
}

static void pair_print(const char *name, const double value[2], const char *unit)
{
    printf("bench http_%s %.0f %s\n", name, value[0], unit);
    printf("bench http_%s_tcp %.0f %s\n", name, value[1], unit);
}

static void measure_requests(void)
{
    const uint16_t port = http_load_daemon(&sluiced, token);
    struct singles s = singles_send(port, 0);

    pair_print("requests_per_s", s.per_s, "requests/s");
    pair_print("cpu_ns_per_request", s.cpu_ns, "ns");
    if (getenv("BENCH_VERBOSE"))
        daemon_print_threads(&sluiced);
    s = singles_send(port, (uint64_t)(s.per_s[0] / 2));
    pair_print("requests_per_entry", s.entries, "requests");
    pair_print("latency_us_p50", s.p50_us, "us");
    pair_print("latency_us_p99", s.p99_us, "us");
    printf("bench http_latency_p99_ratio %.2f x\n", s.p99_us[0] / s.p99_us[1]);
}

static void part(const char *name, void (*measure)(void))
{
    const char *only = getenv("SLUICE_BENCH_HTTP_ONLY");

    if (only != NULL && strcmp(only, name) != 0)
        return;
    measure();
    daemon_close(&sluiced);
}

int main(void)
{
    setvbuf(stdout, NULL, _IOLBF, 0);
    daemon_close_at_exit(&sluiced);
    part("blocks", measure_blocks);
    part("durable", measure_durable);
    part("open", measure_open);
    part("requests", measure_requests);
    return 0;
}
