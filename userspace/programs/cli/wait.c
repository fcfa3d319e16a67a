/*
 * wait.c - `sluice wait`: waits until a node is ready, or its jobs have got to a record.
 *
 * It asks the node again and again, each time on a new connection. A member's first answer names
 * the epoch. The record may be known only later, when there is a leader, and all further looks are
 * for that one. So the wait goes on after a restart of the node, and it ends if a failover may have
 * cut the record.
 */
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/json/json_make.h"
#include "cli/common/cli.h"
#include "serve/cluster/state.h"

#define TIMEOUT_S     60u
#define PAUSE_MS_MIN  4
#define PAUSE_MS_MAX  200
#define ANSWER_MS_MIN 3000 /* for the last look, which may itself wait for the leader */
#define GOALS         (_sluice_v1_WaitRequest_Goal_MAX + 1)

static const char about[] =
    "sluice wait [--up] [--ready] [--healthy] [--for GOALS] [--timeout S] [--json]\n"
    "\n"
    "Waits until a node is ready, or until all records now in the cluster's log have reached\n"
    "these goals on that node:\n"
    "\n"
    "  applied    queries and reads see the records\n"
    "  indexed    each sealed segment has its index; the open segment needs none\n"
    "  archived   the records are in verified packs in the bucket\n"
    "  signed     the events are in a signed checkpoint, so they have proofs\n"
    "  trail      the audit trail lists the records' entries\n"
    "  table      the events are in the Iceberg table\n"
    "  consumed   every job has read the records, so no job misses them after a prune\n"
    "\n"
    "With --up, --ready or --healthy, the node need not be running yet. While an admin waits,\n"
    "the jobs skip their intervals: the leader seals the open segment, signs and commits at\n"
    "once. After the timeout, the command names each job that is late.\n";

static const char examples[] =
    "Examples:\n"
    "  sluiced & sluice wait --ready\n"
    "  sluice send trades.csv && sluice wait --for archived,table\n"
    "  sluice wait --for signed --timeout 10 --json | jq .late\n"
    "\n"
    "Exit codes: 0 reached, 1 not reached in time, or a failover intervened, 2 usage,\n"
    "3 cannot reach the daemon, 4 refused, for example a goal that is switched off.\n";

struct wait_options {
    struct cli_options common;
    const char *goals;
    uint64_t index;
    uint32_t timeout_s;
    bool up, ready, healthy, no_hurry;
};

#define FLAG_STRUCT struct wait_options
static const struct flag flags[] = {
    { .help = "Options:" },
    { "up", NULL, FLAG_BOOL(up), "until the node responds, even if it is not in a cluster yet" },
    { "ready", NULL, FLAG_BOOL(ready), "until the node accepts and commits events" },
    { "healthy", NULL, FLAG_BOOL(healthy), "until sluice cluster status finds no problem there" },
    { "for", "GOALS", FLAG_TEXT(goals), "one or more of the goals above, with commas" },
    { "index", "N", FLAG_NUMBER(index, 1, INT64_MAX),
      "with --for: only the records up to this index of the present epoch's log" },
    { "no-hurry", NULL, FLAG_BOOL(no_hurry), "with --for: let the jobs keep their intervals" },
    { "timeout", "S", FLAG_NUMBER(timeout_s, 1, 86400, .unit = "seconds"),
      "give up after S seconds (default 60)" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "wait",
    .about = about,
    .flags = { flags, CLI_FLAGS },
    .more = examples,
};

static const char *const goal_names[GOALS] = { "applied", "indexed", "archived", "signed",
                                               "trail",   "table",   "consumed" };

/* The result of a look that is to be repeated, beside the exit codes. */
enum { AGAIN = -1 };

struct waiting {
    const struct wait_options *options;
    uint64_t until_ns;
    struct admin_request request;
    bool has_answered;            /* the node, at least once */
    sluice_v1_WaitResponse first; /* that had an epoch, with the first index that any had */
    sluice_v1_WaitResponse last;
    sluice_v1_StatusResponse status;
    sluice_v1_ClusterStatusResponse cluster;
    char why[CLI_ERROR_BYTES]; /* the last look has failed, or the node is not ready; or "" */
};

static bool awaits_start(const struct wait_options *o) { return o->up || o->ready || o->healthy; }

static int read_goals(const char *text, uint32_t *ret)
{
    for (const char *at = text;; at++) {
        const size_t bytes = strcspn(at, ",");
        unsigned goal = 0;

        while (goal < GOALS &&
               (strlen(goal_names[goal]) != bytes || memcmp(goal_names[goal], at, bytes) != 0))
            goal++;
        if (goal == GOALS)
            return cli_usage("--for takes applied, indexed, archived, signed, trail, table and "
                             "consumed, not '%.*s'",
                             (int)bytes, at);
        *ret |= 1u << goal;
        at += bytes;
        if (*at == '\0')
            return CLI_OK;
    }
}

/* --- looks ------------------------------------------------------------------------------------ */

static int take_refusal(const struct admin_response *r)
{
    return cli_error(r->code == EBUSY ? AGAIN : CLI_REFUSED, "%s",
                     r->error[0] != '\0' ? r->error : strerror((int)r->code));
}

/* Returns an exit code, or AGAIN if the node has no room for the request now. */
static int ask(struct waiting *w, const struct admin_request *request,
               enum admin_response_body body, const pb_msgdesc_t *fields, void *ret)
{
    const uint64_t left_ms = (w->until_ns - MIN(clock_monotonic_ns(), w->until_ns)) / NS_PER_MS;
    struct admin_response r;
    struct admin_client c;
    int rc = cli_ask(&c, &w->options->common, request);

    if (rc == CLI_OK)
        rc = cli_any_response_in(&c, (int)MAX(MIN(left_ms, ASK_MS_MAX), ANSWER_MS_MIN), &r);
    w->has_answered |= rc == CLI_OK || rc == -1; /* one that is silent may only be slow */
    if (rc == -1)
        rc = cli_error(CLI_UNREACHABLE, "the daemon does not answer");
    else if (rc == CLI_OK && (r.error[0] != '\0' || r.code != 0))
        rc = take_refusal(&r);
    else if (rc == CLI_OK)
        rc = cli_decode(&r, body, fields, ret);
    admin_client_close(&c);
    return rc;
}

/* A node is ready by the same test as that of /health/ready. */
static int look_at_status(struct waiting *w)
{
    const struct admin_request request = { .which = ADMIN_STATUS };
    const int rc = ask(w, &request, ADMIN_BODY_STATUS, sluice_v1_StatusResponse_fields, &w->status);

    if (rc != CLI_OK)
        return rc;
    w->last.node = w->status.node;
    if (w->options->ready && w->status.refuses[0] != '\0')
        return cli_error(AGAIN, "node %" PRIu32 " is not ready: %s", w->status.node,
                         w->status.refuses);
    return CLI_OK;
}

static int look_at_cluster(struct waiting *w)
{
    const struct admin_request request = { .which = ADMIN_CLUSTER_STATUS,
                                           .cluster_status.problems = true };
    json_t *problems, *notes;
    int rc = ask(w, &request, ADMIN_BODY_CLUSTER_STATUS, sluice_v1_ClusterStatusResponse_fields,
                 &w->cluster);

    if (rc != CLI_OK)
        return rc;
    if (w->cluster.members_count == 0)
        return cli_error(AGAIN, "node %" PRIu32 " is of no cluster yet", w->last.node);
    problems = json_array();
    notes = json_array();
    cluster_judge(&w->cluster, (int64_t)(clock_unix_ns() / NS_PER_S), problems, notes);
    if (problems == NULL || notes == NULL)
        rc = cli_error(CLI_REFUSED, "no memory");
    else if (json_array_size(problems) > 0)
        rc = cli_error(AGAIN, "the cluster is not healthy: %s",
                       json_string_value(json_array_get(problems, 0)));
    json_decref(problems);
    json_decref(notes);
    return rc;
}

static int look_at_goals(struct waiting *w)
{
    const sluice_v1_WaitResponse *a = &w->last;
    const int rc = ask(w, &w->request, ADMIN_BODY_WAIT, sluice_v1_WaitResponse_fields, &w->last);

    if (rc != CLI_OK)
        return rc;
    if (a->epoch == 0)
        return AGAIN;
    if (w->first.epoch == 0)
        w->first = *a;
    if (a->epoch != w->first.epoch ||
        memcmp(a->cluster_id, w->first.cluster_id, sizeof a->cluster_id) != 0) {
        char what[32] = "records";

        if (w->first.index != 0)
            snprintf(what, sizeof what, "record %" PRIu64, w->first.index);
        w->last.late_count = 0;
        return cli_error(CLI_NEGATIVE,
                         "a failover or a restore has changed the log, and may have cut %s of "
                         "epoch %" PRIu64 ": see sluice cluster status, and wait again",
                         what, w->first.epoch);
    }
    if (w->first.index == 0)
        w->first.index = a->index;
    if (w->first.index == 0)
        return AGAIN;
    w->request.wait.index = w->first.index;
    return a->late_count == 0 ? CLI_OK : AGAIN;
}

/* Looks until the look succeeds, or cannot any more. A node that is away is waited for if its
 * start is, and once it has been there. Returns an exit code. */
static int repeat(struct waiting *w, int (*look)(struct waiting *w))
{
    for (int pause_ms = PAUSE_MS_MIN;; pause_ms = MIN(pause_ms * 5 / 4, PAUSE_MS_MAX)) {
        int rc;

        w->why[0] = '\0';
        rc = look(w);
        if (rc != AGAIN &&
            (rc != CLI_UNREACHABLE || !(awaits_start(w->options) || w->has_answered)))
            return rc;
        if (clock_monotonic_ns() >= w->until_ns)
            return rc == AGAIN ? CLI_NEGATIVE : rc;
        (void)poll(NULL, 0, pause_ms);
    }
}

/* --- the result ------------------------------------------------------------------------------- */

static const char *goal_name(const sluice_v1_WaitLate *late)
{
    return (unsigned)late->goal < GOALS ? goal_names[late->goal] : "unknown";
}

static void print_late(const struct waiting *w, const sluice_v1_WaitLate *late)
{
    const sluice_v1_JobStatus *j = &late->job;
    char who[48], wanted[32] = "";

    if (j->name[0] != '\0')
        snprintf(who, sizeof who, "the job %s of node %" PRIu32, j->name, w->last.node);
    else
        snprintf(who, sizeof who, "node %" PRIu32, w->last.node);
    if (w->request.wait.index != 0)
        snprintf(wanted, sizeof wanted, " of %" PRIu64, w->request.wait.index);
    (void)cli_error(CLI_NEGATIVE,
                    "not %s%s after %" PRIu32 " s: %s is at record %" PRIu64 "%s, and is %s%s%s",
                    late->goal == sluice_v1_WaitRequest_Goal_TRAIL ||
                            late->goal == sluice_v1_WaitRequest_Goal_TABLE
                        ? "in the "
                        : "",
                    goal_name(late), w->options->timeout_s, who, j->index, wanted, j->state,
                    j->text[0] != '\0' ? ": " : "", j->text);
}

static json_t *late_json(const sluice_v1_WaitLate *late)
{
    const sluice_v1_JobStatus *j = &late->job;

    return JSON_MAKE(MEMBER("goal", goal_name(late)), MEMBER_IF(j->name[0] != '\0', "job", j->name),
                     FIELDS(j, index, state, text));
}

static int print_result(const struct waiting *w, int rc)
{
    const sluice_v1_WaitResponse *a = &w->last;

    for (pb_size_t i = 0; i < a->late_count; i++)
        print_late(w, &a->late[i]);
    if (rc != CLI_OK && w->why[0] != '\0')
        (void)cli_error(rc, "%s", w->why);
    if (!w->options->common.json || rc > CLI_NEGATIVE)
        return cli_finish(rc);
    return cli_print_json(JSON_MAKE(MEMBER("reached", json_boolean(rc == CLI_OK)), FIELDS(a, node),
                                    MEMBER_IF(w->first.epoch != 0, "epoch", w->first.epoch),
                                    MEMBER_IF(w->first.index != 0, "index", w->first.index),
                                    MEMBER("late", JSON_LIST(late, a->late, late_json(late))),
                                    MEMBER_IF(w->why[0] != '\0', "text", w->why)),
                          rc);
}

int wait_main(int argc, char **argv)
{
    struct wait_options o = { .timeout_s = TIMEOUT_S };
    uint32_t goals = 0;
    struct waiting *w;
    int rc = cli_parse(&command, argc, argv, &o, &o.common);

    if (rc >= 0)
        return rc;
    if (o.goals == NULL && !awaits_start(&o))
        return cli_usage("give --up, --ready, --healthy or --for GOALS");
    if (o.goals == NULL && (o.index != 0 || o.no_hurry))
        return cli_usage("--index and --no-hurry are for --for");
    if (o.goals != NULL && read_goals(o.goals, &goals) != CLI_OK)
        return CLI_USAGE;
    w = cli_alloc(sizeof *w);
    w->options = &o;
    w->until_ns = clock_monotonic_ns() + o.timeout_s * NS_PER_S;
    w->request = (struct admin_request){ ADMIN_WAIT, .wait = { goals, o.index, !o.no_hurry } };
    cli_kept_error = w->why;
    rc = awaits_start(&o) ? repeat(w, look_at_status) : CLI_OK;
    if (rc == CLI_OK && o.healthy)
        rc = repeat(w, look_at_cluster);
    if (rc == CLI_OK && goals != 0)
        rc = repeat(w, look_at_goals);
    cli_kept_error = NULL;
    rc = print_result(w, rc);
    free(w);
    return rc;
}
