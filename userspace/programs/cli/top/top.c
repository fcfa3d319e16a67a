/*
 * top.c - `sluice top`: what a node does now, and how its cluster is.
 *
 * Each picture shows the difference between two answers. When the node does not answer, the picture
 * says so, and the next one tries again.
 */
#include "cli/top/top.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "cli/print/screen.h"
#include "serve/problem.h"
#include "telemetry/latency.h"

static const char about[] =
    "sluice top [--interval MS] [--once] [--json]\n"
    "\n"
    "Shows a live view of the node's problems, events by type, refusals by reason and sender,\n"
    "latencies, the log, and the lag of all members and regions. Press q to quit. If the\n"
    "output is not a terminal, each update is appended.\n";

static const char examples[] = "Examples:\n"
                               "  sluice top\n"
                               "  sluice top --once --interval 5000\n"
                               "  sluice top --json | jq -c '.events.storedPerS'\n" CLI_EXIT_HELP;

struct top_options {
    struct cli_options common;
    uint64_t interval_ms;
    bool once;
};

#define FLAG_STRUCT struct top_options
static const struct flag flags[] = {
    { .help = "Options:" },
    { "interval", "MS", FLAG_NUMBER(interval_ms, 10, 3600000, .unit = "milliseconds"),
      "time between updates (default 1000)" },
    { "once", NULL, FLAG_BOOL(once), "print one update, without terminal escape sequences" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "top",
    .about = about,
    .flags = { flags, CLI_FLAGS },
    .more = examples,
};

double top_rate(const struct top_frame *f, uint64_t now, uint64_t before)
{
    return (double)(now >= before ? now - before : now) / f->seconds;
}

const sluice_v1_LedgerType *top_type_before(const struct top_frame *f, uint32_t type)
{
    static const sluice_v1_LedgerType none;

    for (pb_size_t i = 0; i < f->before->ledger.types_count; i++) {
        if (f->before->ledger.types[i].type == type)
            return &f->before->ledger.types[i];
    }
    return &none;
}

uint64_t top_reason_before(const sluice_v1_LedgerDrop *list, pb_size_t n, const char *reason)
{
    for (pb_size_t i = 0; i < n; i++) {
        if (strcmp(list[i].reason, reason) == 0)
            return list[i].count;
    }
    return 0;
}

void top_latency(const struct top_frame *f, struct top_latency *ret)
{
    const sluice_v1_Latency *now = &f->now->status.latency, *before = &f->before->status.latency;
    /* After a restart, all counts have begun anew. */
    const bool anew = f->now->status.uptime_ns < f->before->status.uptime_ns;
    uint64_t n[LATENCY_BOUNDS + 1] = { 0 };

    *ret = (struct top_latency){ 0 };
    for (pb_size_t i = 0; i < now->events_count && i <= LATENCY_BOUNDS; i++) {
        n[i] = now->events[i] - (anew || i >= before->events_count ? 0 : before->events[i]);
        ret->events += n[i];
    }
    if (ret->events == 0)
        return;
    ret->mean_ms = (double)(now->sum_ns - (anew ? 0 : before->sum_ns)) / (double)ret->events /
                   (double)NS_PER_MS;
    ret->p50_ns = latency_percentile_ns(n, 50);
    ret->p99_ns = latency_percentile_ns(n, 99);
}

/* --- the loop -----------------------------------------------------------------------------------
 */

static int look_take(const struct cli_options *o, struct top_look *ret)
{
    const struct admin_request ledger = { .which = ADMIN_LEDGER };
    const struct admin_request cluster = { .which = ADMIN_CLUSTER_STATUS,
                                           .cluster_status = PROBLEMS_REQUEST };
    int rc;

    status_list_fini(&ret->list);
    memset(ret, 0, sizeof *ret);
    rc = cli_call(o, &cluster, ADMIN_BODY_CLUSTER_STATUS, sluice_v1_ClusterStatusResponse_fields,
                  &ret->cluster);
    if (rc == CLI_OK)
        rc = cli_status_and_list(o, &ret->status, &ret->list);
    if (rc == CLI_OK)
        rc = cli_call(o, &ledger, ADMIN_BODY_LEDGER, sluice_v1_LedgerResponse_fields, &ret->ledger);
    ret->at_ns = clock_monotonic_ns();
    return rc;
}

static int show(const struct top_options *o, const struct top_frame *f)
{
    char *text = NULL;
    size_t bytes = 0;
    FILE *out;

    if (o->common.json)
        return cli_print_json(top_json(f), CLI_OK);
    out = open_memstream(&text, &bytes); /* so that a terminal never shows half of it */
    if (out == NULL)
        return cli_error(CLI_REFUSED, "no memory");
    top_print(f, out);
    if (fclose(out) == 0)
        screen_draw(text);
    free(text);
    return cli_finish(CLI_OK);
}

/* In a terminal, a node that does not answer is part of the picture, and not the end of it. */
static int look_again(const struct top_options *o, bool lives, struct top_look *ret)
{
    FILE *const real = stderr;
    char *text = NULL;
    size_t bytes = 0;
    int rc;

    if (!lives)
        return look_take(&o->common, ret);
    stderr = open_memstream(&text, &bytes); /* glibc allows that: cli_error() writes there */
    if (stderr == NULL) {
        stderr = real;
        return cli_error(CLI_REFUSED, "no memory");
    }
    rc = look_take(&o->common, ret);
    fclose(stderr);
    stderr = real;
    if (rc != CLI_OK)
        screen_draw(text);
    free(text);
    return rc;
}

static int run(const struct top_options *o)
{
    struct top_look *look = cli_alloc(2 * sizeof *look);
    const bool lives = !o->once && !o->common.json && isatty(STDOUT_FILENO);
    struct top_frame f = { .now = NULL };
    unsigned at = 0;
    uint64_t next_ns;
    int rc;

    rc = look_take(&o->common, &look[at]);
    next_ns = look[at].at_ns + o->interval_ms * NS_PER_MS;
    if (rc == CLI_OK && lives)
        screen_open();
    while (rc == CLI_OK) {
        enum screen_event event = screen_wait(next_ns);

        if (event == SCREEN_QUIT)
            break;
        if (event == SCREEN_RESIZED) {
            rc = f.now != NULL ? show(o, &f) : CLI_OK;
            continue;
        }
        rc = look_again(o, lives, &look[!at]);
        next_ns = clock_monotonic_ns() + o->interval_ms * NS_PER_MS;
        f.now = NULL;
        if (rc == CLI_OK) {
            f = (struct top_frame){ &look[!at], &look[at],
                                    (double)(look[!at].at_ns - look[at].at_ns) / (double)NS_PER_S };
            at = !at;
            rc = show(o, &f);
        } else if (lives) {
            rc = cli_finish(CLI_OK); /* the next one may answer */
        }
        if (o->once)
            break;
    }
    screen_close();
    status_list_fini(&look[0].list);
    status_list_fini(&look[1].list);
    free(look);
    return rc;
}

int top_main(int argc, char **argv)
{
    struct top_options o = { .interval_ms = 1000 };
    int rc = cli_parse(&command, argc, argv, &o, &o.common);

    return rc >= 0 ? rc : run(&o);
}
