/*
 * read_point.c - checks before a read how many events this node may be missing.
 *
 * A node that follows may be behind. With --barrier it waits until it has all entries that were
 * committed when it was asked. Otherwise stderr shows how far it may be behind, and --max-lag-s
 * sets a limit for that.
 */
#include "cli/common/read_point.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "cluster/cluster.h"
#include "net/heartbeat.h"
#include "serve/health/state_json.h"

#define LAG_S_MAX (UINT32_MAX / 1000)
#define LOOK_NS   (50 * NS_PER_MS)

#define FLAG_STRUCT struct cli_options
const struct flag read_point_flags[] = {
    { "barrier", NULL, FLAG_BOOL(barrier, .shared = true),
      "first wait until this node has every event committed so far\n"
      "(needs the leader)" },
    { "max-lag-s", "N", FLAG_NUMBER(lag_s_max, 1, LAG_S_MAX, .unit = "seconds", .shared = true),
      "refuse if this node may be more than N seconds behind" },
    { .name = NULL },
};

static void tell(const sluice_v1_ReadPoint *p)
{
    char time[CLI_TIME_BYTES];

    fprintf(stderr, "node %" PRIu32 " follows ", p->node);
    if (p->leader != 0)
        fprintf(stderr, "node %" PRIu32, p->leader);
    else
        fprintf(stderr, "nobody now");
    fprintf(stderr, ", and has applied to index %" PRIu64 ", of %s; ", (uint64_t)p->applied_index,
            cli_time(time, p->last_time_ns));
    if (p->lag_ns == UINT64_MAX)
        fprintf(stderr, "how far that is behind is not known (--barrier waits for it)\n");
    else
        fprintf(stderr, "it may be %.1f s behind\n", (double)p->lag_ns / 1e9);
}

int read_point(const struct cli_options *o)
{
    const struct admin_request request = {
        .which = ADMIN_READ_POINT,
        .read_point = { .barrier = o->barrier, .lag_ms_max = o->lag_s_max * 1000 },
    };
    sluice_v1_ReadPoint p = sluice_v1_ReadPoint_init_zero;
    int rc = cli_call(o, &request, ADMIN_BODY_READ_POINT, sluice_v1_ReadPoint_fields, &p);

    if (rc == CLI_OK && !o->barrier && p.members > 1 && p.node != p.leader)
        tell(&p);
    return rc;
}

static bool awaits_leader(const sluice_v1_StatusResponse *s)
{
    return s->unconfirmed || (s->applied_index > 0 && s->lag_ns == UINT64_MAX);
}

int read_point_status(const struct cli_options *o, sluice_v1_StatusResponse *ret)
{
    const uint64_t deadline_ns = clock_monotonic_ns() + CLUSTER_RECEIPTED_NS;
    int rc = cli_status(o, ret);

    while (rc == CLI_OK && awaits_leader(ret) && clock_monotonic_ns() < deadline_ns) {
        nanosleep(&(struct timespec){ .tv_nsec = LOOK_NS }, NULL);
        rc = cli_status(o, ret);
    }
    return rc;
}

bool read_point_is_stale(const sluice_v1_StatusResponse *s)
{
    return s->lag_ns >= HEARTBEAT_STALE_MS * NS_PER_MS;
}

void read_point_note(const sluice_v1_StatusResponse *s)
{
    if (s->unconfirmed || s->lag_ns > STATE_BEHIND_NS)
        fputs("sluice: " STATE_BEHIND_NOTE "\n", stderr);
}

int read_point_ask_and_note(const struct cli_options *o)
{
    sluice_v1_StatusResponse *s = cli_alloc(sizeof *s);
    const int rc = cli_status(o, s);

    if (rc == CLI_OK)
        read_point_note(s);
    free(s);
    return rc;
}
