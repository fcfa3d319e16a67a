/*
 * cluster_status.c - `sluice cluster status` and `members`.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/json/json_make.h"
#include "base/date.h"
#include "cli/cluster/cluster.h"
#include "cli/print/columns.h"

#define EPOCH_SHIFT 20 /* term = epoch << 20 | counter */

int cluster_fetch_status(const struct cluster_options *o, sluice_v1_ClusterStatusResponse *ret)
{
    const struct admin_request r = { .which = ADMIN_CLUSTER_STATUS };

    return cli_call(&o->common, &r, ADMIN_BODY_CLUSTER_STATUS,
                    sluice_v1_ClusterStatusResponse_fields, ret);
}

/* A node knows no members if it belongs to no cluster, or cannot read them from its log yet. */
static int show_waiting(const struct cluster_options *o, const sluice_v1_ClusterStatusResponse *s)
{
    const sluice_v1_NodeStatus *self = &s->self;
    char why[CLUSTER_WAITS_BYTES];
    const bool is_member = cluster_member_waits(why, s);
    const bool has_reason = is_member || self->note[0] != '\0';

    if (!is_member)
        snprintf(why, sizeof why, "node %" PRIu32 " is waiting: %s", self->node, self->note);
    if (o->common.json)
        return cli_print_json(json_pack("{s:I, s:s, s:s, s:b, s:[], s:[s*]}", "node",
                                        (json_int_t)self->node, "role", self->role, "address",
                                        self->address, "healthy", 0, "members", "problems",
                                        has_reason ? why : NULL),
                              CLI_NEGATIVE);
    if (has_reason) {
        printf("problem: %s\n", why);
        return cli_finish(CLI_NEGATIVE);
    }
    printf("node %" PRIu32 " belongs to no cluster yet. It waits at %s, for one of these:\n"
           "  sluice cluster init %" PRIu32
           "=%s NODE=HOST:PORT NODE=HOST:PORT   here: a new cluster\n"
           "  sluice cluster add %" PRIu32 "=%s   at a member: one more of that cluster\n",
           self->node, self->address, self->node, self->address, self->node, self->address);
    return cli_finish(CLI_NEGATIVE);
}

/* --- status for people --------------------------------------------------------------------------
 */

static void cell_lag(struct columns *t, const sluice_v1_ClusterMember *m,
                     const sluice_v1_NodeStatus *leader)
{
    struct cluster_lag lag = cluster_lag_of(&m->status, leader);
    char number[COLUMNS_NUMBER_BYTES], bytes[CLI_BYTES_BYTES];

    if (!lag.known)
        columns_text(t, "?");
    else if (&m->status == leader)
        columns_text(t, "-");
    else if (lag.entries == 0)
        columns_text(t, "0");
    else
        columns_text(t, "%s (about %s, %.1f s)",
                     columns_number_text(number, lag.entries, t->separators),
                     cli_bytes(bytes, lag.bytes), lag.seconds);
}

static void row(struct columns *t, const sluice_v1_ClusterMember *m,
                const sluice_v1_NodeStatus *leader, int64_t now_s)
{
    const sluice_v1_NodeStatus *n = &m->status;
    char place[CLUSTER_PLACE_BYTES], bytes[CLI_BYTES_BYTES];

    columns_text(t, "%" PRIu32, m->member.node);
    columns_text(t, "%s", cluster_role(m));
    if (!m->has_status) {
        for (int i = 0; i < 10; i++)
            columns_text(t, "%s", "");
    } else {
        columns_text(t, "%s", n->zone);
        columns_text(t, "%" PRIu64, (uint64_t)(n->term & ((1u << EPOCH_SHIFT) - 1)));
        columns_text(t, "%" PRIu64, (uint64_t)n->epoch);
        columns_number(t, n->last_index);
        columns_number(t, n->commit_index);
        columns_number(t, n->applied_index);
        cell_lag(t, m, leader);
        columns_text(t, "%s", cli_bytes(bytes, n->log_bytes));
        columns_text(t, "%s%s", cli_bytes(bytes, n->disk_free_bytes), n->disk_full ? " FULL" : "");
        if (n->certificate_until_s == 0)
            columns_text(t, "-");
        else
            columns_text(t, "%" PRId64 " d", (n->certificate_until_s - now_s) / DAY_S);
    }
    columns_text(t, "%s", cluster_place(place, m->member.address));
    columns_text(t, "%s", m->has_status ? n->version : "");
}

static void print_list(const char *name, const json_t *list)
{
    size_t i;
    json_t *sentence;

    json_array_foreach(list, i, sentence) { printf("%s: %s\n", name, json_string_value(sentence)); }
}

static int print_status(const sluice_v1_ClusterStatusResponse *s, const json_t *problems,
                        const json_t *notes, int64_t now_s)
{
    struct columns *t = columns_open("rllrrrrrrrrrll", isatty(STDOUT_FILENO),
                                     "node|role|zone|term|epoch|last|committed|applied|behind|log|"
                                     "free|cert ends|address|version");

    for (pb_size_t i = 0; i < s->members_count; i++)
        row(t, &s->members[i], cluster_leader(s), now_s);
    columns_close(t);
    cluster_print_regions(s);
    print_list("problem", problems);
    print_list("note", notes);
    return cli_finish(json_array_size(problems) == 0 ? CLI_OK : CLI_NEGATIVE);
}

int cluster_show_status(const struct cluster_options *o)
{
    sluice_v1_ClusterStatusResponse *s = cli_alloc(sizeof *s);
    json_t *problems = json_array(), *notes = json_array();
    const struct admin_request r = { .which = ADMIN_CLUSTER_STATUS,
                                     .cluster_status.problems = true };
    int64_t now_s = time(NULL);
    int rc = cli_call(&o->common, &r, ADMIN_BODY_CLUSTER_STATUS,
                      sluice_v1_ClusterStatusResponse_fields, s);

    if (rc == CLI_OK && s->members_count == 0) {
        rc = show_waiting(o, s);
    } else if (rc == CLI_OK) {
        cluster_judge(s, now_s, problems, notes);
        if (o->common.json)
            rc = cli_print_json(cluster_status_json(s, problems, notes),
                                json_array_size(problems) == 0 ? CLI_OK : CLI_NEGATIVE);
        else
            rc = print_status(s, problems, notes, now_s);
    }
    json_decref(problems);
    json_decref(notes);
    free(s);
    return rc;
}

/* --- members ------------------------------------------------------------------------------------
 */

static int print_members(const sluice_v1_NodeStatus *self)
{
    struct columns *t = columns_open("rlll", false, NULL);
    char place[CLUSTER_PLACE_BYTES];

    for (pb_size_t i = 0; i < self->members_count; i++) {
        columns_text(t, "%" PRIu32, self->members[i].node);
        columns_text(t, "%s", self->members[i].voter ? "voter" : "standby");
        columns_text(t, "%s", cluster_place(place, self->members[i].address));
        columns_text(t, "%s", self->members[i].node == self->leader ? "leads" : "");
    }
    columns_close(t);
    return cli_finish(CLI_OK);
}

static json_t *members_json(const sluice_v1_NodeStatus *self)
{
    char place[CLUSTER_PLACE_BYTES];
    json_t *members = JSON_LIST(
        m, self->members,
        JSON_MAKE(FIELDS(m, node, voter), MEMBER("address", cluster_place(place, m->address))));

    return JSON_MAKE(FIELDS(self, node, leader), MEMBER("members", members));
}

int cluster_show_members(const struct cluster_options *o)
{
    sluice_v1_ClusterStatusResponse *s = cli_alloc(sizeof *s);
    int rc = cluster_fetch_status(o, s);

    if (rc == CLI_OK && s->members_count == 0)
        rc = show_waiting(o, s);
    else if (rc == CLI_OK && o->common.json)
        rc = cli_print_json(members_json(&s->self), CLI_OK);
    else if (rc == CLI_OK)
        rc = print_members(&s->self);
    free(s);
    return rc;
}
