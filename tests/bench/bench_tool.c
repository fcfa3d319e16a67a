/*
 * bench_tool.c - gives the measurements of tests/lib/measure.h to the benches that are scripts.
 *
 *   bench_tool rest PID DIR...   waits for these nodes, whose admin.sock is in DIR, and prints the
 *                                seconds that they took to catch up
 *   bench_tool rate WRITERS      prints the rate of bare writers; of one, without any argument
 *   bench_tool latency NAME WRITERS PER_S SECONDS   prints their latency
 *   bench_tool burst PORT ADDRESS...   sends the burst of bench_cluster.c, with 1,000 symbols, to
 *                                the first of these nodes, and prints its events and seconds
 */
#include <arpa/inet.h>
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "tests/lib/bare.h"
#include "tests/lib/lane.h"
#include "tests/lib/measure.h"

#define LANES 4u

static unsigned number(const char *text) { return (unsigned)strtoul(text, NULL, 10); }

static void rest(char **word, unsigned nodes)
{
    struct daemon *node = calloc(nodes, sizeof *node);

    assert(node != NULL);
    for (unsigned i = 0; i < nodes; i++, word += 2) {
        node[i].pid = (pid_t)number(word[0]);
        snprintf(node[i].data, sizeof node[i].data, "%s", word[1]);
    }
    printf("%.3f\n", measure_rest(node, nodes));
    free(node);
}

static void latency(const char *name, unsigned writers, unsigned per_s, unsigned seconds)
{
    const size_t n = (size_t)per_s * seconds;
    uint64_t *ns = calloc(n, sizeof *ns);

    assert(ns != NULL);
    bare_run_paced(writers, per_s, n, ns);
    measure_print_latency(name, measure_quantiles(ns, per_s, seconds));
    free(ns);
}

static void burst(unsigned port, char **address, unsigned nodes)
{
    const struct lane_kind kind = { MEASURE_EVENT_BYTES, .batch = 200, .window = 64,
                                    .symbols = 1000 };
    struct daemon *node = calloc(nodes, sizeof *node);
    struct lane *lane[LANES];
    uint64_t events, ns;

    assert(node != NULL);
    for (unsigned i = 0; i < nodes; i++)
        node[i] = (struct daemon){ .address = inet_addr(address[i]), .port = (uint16_t)port };
    lanes_set_next_id(clock_unix_ns());
    for (unsigned i = 0; i < LANES; i++)
        lane[i] = lane_open(&kind, node, nodes, 0);
    events = lanes_run(lane, LANES, measure_burst_s(), &ns);
    printf("%ju %.4f\n", (uintmax_t)events, (double)ns / 1e9);
    for (unsigned i = 0; i < LANES; i++)
        lane_close(lane[i]);
    free(node);
}

int main(int argc, char **argv)
{
    if (argc == 1) {
        (void)measure_bare_rate(1);
    } else if (argc == 3 && strcmp(argv[1], "rate") == 0) {
        (void)measure_bare_rate(number(argv[2]));
    } else if (argc >= 4 && argc % 2 == 0 && strcmp(argv[1], "rest") == 0) {
        rest(argv + 2, (unsigned)(argc - 2) / 2);
    } else if (argc == 6 && strcmp(argv[1], "latency") == 0) {
        latency(argv[2], number(argv[3]), number(argv[4]), number(argv[5]));
    } else if (argc >= 4 && strcmp(argv[1], "burst") == 0) {
        burst(number(argv[2]), argv + 3, (unsigned)argc - 3);
    } else {
        fputs("bench_tool rest PID DIR... | rate WRITERS | latency NAME WRITERS PER_S SECONDS | "
              "burst PORT ADDRESS...\n",
              stderr);
        return 2;
    }
    return 0;
}
