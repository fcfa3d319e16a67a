/*
 * measure.h - how the benches measure rates and latencies of daemons.
 *
 * A rate is given twice. That of the burst counts the receipts of a load's first seconds. The
 * sustained one counts the whole load, until index, tree and merges of all nodes have caught up.
 * Nothing here queries or hurries a node, because that would change when its jobs run.
 *
 * A bench prints a figure once for each run, and leaves medians to run.sh and report.py.
 *
 * Thread:  one.
 * Errors:  a sentence on stderr, and exit(1).
 */
#ifndef SLUICE_TESTS_MEASURE_H
#define SLUICE_TESTS_MEASURE_H

#include "tests/lib/daemon.h"
#include "tests/lib/lane.h"

#define MEASURE_EVENT_BYTES 128u
#define MEASURE_PAIRS_MAX   25u

unsigned measure_pairs(void);     /* SLUICE_BENCH_PAIRS, or 5 */
double measure_burst_s(void);     /* SLUICE_BENCH_BURST_S, or 3 */
double measure_sustained_s(void); /* SLUICE_BENCH_SUSTAINED_S, or 30; at least a burst's time */
unsigned measure_latency_s(void); /* SLUICE_BENCH_LATENCY_S, or 30 */
unsigned measure_backlog_s(void); /* SLUICE_BENCH_BACKLOG_S, or 60 */
unsigned measure_offered(void);   /* SLUICE_BENCH_RATE in events a second, or 0 */
/* Prints a note with the length of a load and of its burst. */
void measure_print_lengths(void);

/* Waits until all nodes have caught up and have rested for a second. Returns the seconds that they
 * took to catch up. */
double measure_rest(const struct daemon *node, unsigned nodes);

struct measured_rate {
    double burst, sustained; /* events a second */
};

/* For a load that is one burst. Must be called right after its last receipt, and waits until the
 * nodes rest. */
struct measured_rate measure_rate(const struct daemon *node, unsigned nodes, uint64_t events,
                                  double burst_s);

struct measured_load {
    uint64_t events;
    struct measured_rate rate;
    double written_bytes_per_s;    /* by all nodes, in the burst */
    double written_bytes;          /* for an event until the nodes rest: the mean of the nodes */
    double cpu_ns, busiest_cpu_ns; /* for an event until the nodes rest: of all, and of one */
    double peak_mib;               /* the most resident memory that any node has had */
};

/* Waits until the nodes rest, sends through the lanes as fast as they answer for `seconds`, and
 * waits until the nodes rest again. */
struct measured_load measure_load(struct lane *const lane[], unsigned lanes,
                                  const struct daemon *node, unsigned nodes, double seconds);
/* Offers the leader of rested nodes so many events a second for measure_backlog_s(), in batches of
 * 200. Returns the seconds from when the last batch was due until all nodes have caught up, so late
 * receipts count as well. Adds all that it has sent to *events. */
double measure_backlog(const struct daemon *node, unsigned nodes, unsigned leader,
                       unsigned events_per_s, uint64_t *events);
/* Prints NAME and NAME_sustained. */
void measure_print_rate(const char *name, struct measured_rate r);
/* Prints bare_events_per_s_WRITERS, for which each writer writes every event. Returns the bytes a
 * second of all together. */
double measure_bare_rate(unsigned writers);

struct measured_latency {
    double p50_us, p99_us, p999_us, max_us;
    double second_p99_us; /* the median of each second's p99, which a rare stall does not move */
};

/* ns has the times of whole seconds in the order of sending, and is left as it is. */
struct measured_latency measure_quantiles(const uint64_t *ns, unsigned per_s, unsigned seconds);
/* Prints NAME_us_p50, _p99, _p99.9, _second_p99 and _max. */
void measure_print_latency(const char *name, struct measured_latency l);

/* Sends per_s batches a second, and measures from when each was due. A quarter of a second before
 * that warms up. Adds all that it has sent to *events. */
struct measured_latency measure_paced(const struct daemon *to, unsigned batch, unsigned per_s,
                                      unsigned seconds, uint64_t *events);
/* Sends 20,000 events a second to the leader of rested nodes, in turns with as many bare writers as
 * there are nodes. Prints NAME_p99_over_bare for each turn, and the latencies NAME and NAME_bare of
 * all turns together. Returns the events sent. */
uint64_t measure_latency(const char *name, const struct daemon *node, unsigned nodes,
                         unsigned leader);

/* The bytes that a thread has written to the disk, or with 0 the whole daemon. */
uint64_t measure_written_bytes(const struct daemon *d, pid_t thread);

#endif
