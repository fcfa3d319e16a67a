/*
 * bench_table_ingest.c - what the table costs a node that is offered 500,000 events a second over
 * TCP. The table is in a directory on the log's disk, with a table.delay_s_max of 2.
 *
 *   table_ingest_ratio       durable events a second, with a table over without; median of pairs
 *   table_ingest_p99_ratio   the same for the time until a receipt
 *   table_ingest_behind_s    how far the table was behind at the end
 */
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "tests/lib/lane.h"
#include "tests/lib/median.h"

#define PAIRS        3u
#define BATCH        200u
#define FRAMES_PER_S (500000u / BATCH)
#define FRAMES       (5 * FRAMES_PER_S)

struct result {
    double per_s, p99_ns, behind_s;
};

static struct daemon sluiced;

static struct result run(bool has_table)
{
    static uint64_t ns[FRAMES];
    static sluice_v1_StatusResponse status;
    char table[400];
    struct result r;
    struct lane *l;
    uint64_t begun_ns;

    daemon_make(&sluiced);
    snprintf(table, sizeof table, "table: {url: %s/lake, delay_s_max: 2}\n", sluiced.dir);
    daemon_configure(&sluiced, has_table ? table : "");
    daemon_start(&sluiced);
    l = lane_open(&(struct lane_kind){ .event_bytes = 128, .batch = BATCH, .window = 256 },
                  &sluiced, 1, 0);
    begun_ns = lane_run_paced(l, FRAMES_PER_S, FRAMES, ns);
    r.per_s = (double)FRAMES * BATCH * NS_PER_S / (double)(clock_monotonic_ns() - begun_ns);
    r.p99_ns = lane_quantile(ns, FRAMES, 0.99);
    daemon_status(&sluiced, &status);
    r.behind_s = (double)status.table.behind_ns / NS_PER_S;
    if (has_table && status.table.rows == 0) {
        fprintf(stderr, "bench_table_ingest: the table was not written meanwhile\n");
        exit(1);
    }
    lane_close(l);
    daemon_close(&sluiced);
    return r;
}

int main(void)
{
    double per_s[PAIRS], ratio[PAIRS], p99[PAIRS], behind_s[PAIRS];

    daemon_close_at_exit(&sluiced);
    for (unsigned i = 0; i < PAIRS; i++) {
        struct result r[2];

        r[i % 2] = run(i % 2); /* neither always follows the other */
        r[!(i % 2)] = run(!(i % 2));
        per_s[i] = r[1].per_s;
        ratio[i] = r[1].per_s / r[0].per_s;
        p99[i] = r[1].p99_ns / r[0].p99_ns;
        behind_s[i] = r[1].behind_s;
    }
    printf("bench table_ingest_events_per_s %.0f events/s\n", median(per_s, PAIRS));
    printf("bench table_ingest_ratio %.3f ratio\n", median(ratio, PAIRS));
    printf("bench table_ingest_p99_ratio %.2f ratio\n", median(p99, PAIRS));
    printf("bench table_ingest_behind_s %.1f s\n", median(behind_s, PAIRS));
    return 0;
}
