/*
 * cluster_change.c - `sluice cluster init|add|remove|replace|transfer`.
 *
 * The daemon or the leader makes the change, and the daemon answers when it is done. Meanwhile
 * another connection asks once a second what the change waits for.
 */
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/time/time_left.h"
#include "cli/cluster/cluster.h"
#include "cli/common/times.h"
#include "cli/common/confirm.h"
#include "cluster/copy/copy.h"
#include "serve/cluster/datagrams.h"

#define LOOK_MS        1000 /* between two questions what the change waits for */
#define LOOK_ANSWER_MS 500u
#define CATCH_UP_NS    (10 * NS_PER_S) /* between two lines about a node that fetches the log */

/* --- arguments ----------------------------------------------------------------------------------
 */

int cluster_parse_node(const char *text, uint32_t *ret)
{
    uint64_t n;

    if (!cli_number(text, UINT16_MAX, &n) || n == 0)
        return cli_usage("'%s' is no node: a number from 1 to 65535", text);
    *ret = (uint32_t)n;
    return CLI_OK;
}

/* Checks HOST:PORT, with an IPv6 address in brackets. The daemon looks names up. */
static bool is_place(const char *text)
{
    const char *colon = strrchr(text, ':');
    uint64_t port;

    return colon != NULL && colon != text && cli_number(colon + 1, UINT16_MAX, &port) && port > 0 &&
           (text[0] == '[' ? colon[-1] == ']'
                           : memchr(text, ':', (size_t)(colon - text)) == NULL) &&
           strpbrk(text, "/ \t") == NULL;
}

/* NODE=HOST:PORT */
int cluster_parse_member(const char *text, uint32_t *ret_node, char *ret_address, size_t bytes)
{
    const char *equals = strchr(text, '=');
    char number[8];

    if (equals == NULL || (size_t)(equals - text) >= sizeof number)
        return cli_usage("'%s' is not NODE=HOST:PORT", text);
    memcpy(number, text, (size_t)(equals - text));
    number[equals - text] = '\0';
    if (!is_place(equals + 1) || strlen(equals + 1) >= bytes)
        return cli_usage("'%s' is not HOST:PORT (an IPv6 address in brackets)", equals + 1);
    snprintf(ret_address, bytes, "%s", equals + 1);
    return cluster_parse_node(number, ret_node);
}

/* --- waiting ------------------------------------------------------------------------------------
 */

static void show_news(const char *what, char *shown, size_t bytes)
{
    if (what[0] == '\0' || strcmp(what, shown) == 0)
        return;
    if (shown[0] == '\0' && isatty(STDERR_FILENO))
        fputs("It continues when you leave with Ctrl-C; the same command waits again.\n", stderr);
    fprintf(stderr, "%s\n", what);
    snprintf(shown, bytes, "%s", what);
}

/* The progress of a member that fetches the log. */
struct catch_up {
    uint32_t node;
    uint64_t due_ns; /* of the next line */
    struct time_left left;
};

/* Records that have left the leader's disk are not sent, so they do not count. */
static void show_catch_up(struct catch_up *c, const sluice_v1_NodeStatus *n,
                          const sluice_v1_NodeStatus *leader)
{
    const uint64_t before = MAX(leader->first_index, 1) - 1, has = MAX(n->last_index, before);
    const uint64_t now_ns = clock_monotonic_ns();
    char left[TIME_LEFT_TEXT_BYTES];

    if (n->behind_ms == 0 || has >= leader->commit_index)
        return;
    if (c->node != n->node)
        *c =
            (struct catch_up){ .node = n->node, .due_ns = now_ns + 1 }; /* a rate takes two looks */
    time_left_note(&c->left, now_ns, leader->commit_index - has);
    if (now_ns < c->due_ns)
        return;
    c->due_ns = now_ns + CATCH_UP_NS;
    fprintf(stderr, "node %" PRIu32 " has %" PRIu64 " of %" PRIu64 " records, %s\n", n->node,
            has - before, leader->commit_index - before, time_left_text(&c->left, left));
}

/* The progress of the member that reconciles. */
struct bar {
    uint32_t node;
    uint64_t due_ns; /* of the next line, if stderr is no terminal */
    struct time_left left;
    bool is_drawn; /* the terminal's current line has it */
};

static void bar_erase(struct bar *b)
{
    if (b->is_drawn)
        fputs("\r\033[K", stderr);
    b->is_drawn = false;
}

static void bar_draw(struct bar *b, const sluice_v1_NodeStatus *n)
{
    const uint64_t all = n->reconcile_events, done = MIN(n->reconcile_read, all);
    const uint64_t now_ns = clock_monotonic_ns();
    char cells[] = "----------------", left[TIME_LEFT_TEXT_BYTES];

    if (b->node != n->node)
        *b = (struct bar){ .node = n->node };
    time_left_note(&b->left, now_ns, all - done);
    b->is_drawn = isatty(STDERR_FILENO);
    if (!b->is_drawn && now_ns < b->due_ns)
        return;
    b->due_ns = now_ns + CATCH_UP_NS;
    memset(cells, '#', done * (sizeof cells - 1) / all);
    fprintf(stderr, "node %" PRIu32 " [%s] %" PRIu64 " of %" PRIu64 " events, %s%s", n->node, cells,
            done, all, done < all ? time_left_text(&b->left, left) : "finishing",
            b->is_drawn ? "  " : "\n");
}

/* Prints what the leader waits for if that has changed, or that there is no leader. Also prints
 * the progress of members that are behind; catch_up has an element for each member.
 * The bar shows a running reconcile. */
static void show_progress(const struct cluster_options *o, bool needs_leader, char *shown,
                          size_t bytes, struct catch_up *catch_up, struct bar *bar)
{
    const struct admin_request r = { .which = ADMIN_CLUSTER_STATUS,
                                     .cluster_status.timeout_ms = LOOK_ANSWER_MS };
    sluice_v1_ClusterStatusResponse *s = cli_alloc(sizeof *s);
    const int rc = cli_call(&o->common, &r, ADMIN_BODY_CLUSTER_STATUS,
                            sluice_v1_ClusterStatusResponse_fields, s);

    bar_erase(bar);
    if (rc != CLI_OK) {
        free(s);
        return;
    }
    for (pb_size_t i = 0; i < s->members_count; i++)
        show_news(s->members[i].status.change, shown, bytes);
    if (needs_leader && s->members_count > 0 && cluster_leader(s) == NULL)
        show_news("no node leads: the change waits for a leader", shown, bytes);
    for (pb_size_t i = 0; i < s->members_count && cluster_leader(s) != NULL; i++) {
        if (s->members[i].has_status)
            show_catch_up(&catch_up[i], &s->members[i].status, cluster_leader(s));
    }
    for (pb_size_t i = 0; i < s->members_count; i++) {
        if (s->members[i].status.reconcile_events > 0) {
            bar_draw(bar, &s->members[i].status);
            break;
        }
    }
    free(s);
}

int cluster_ask_long(const struct cluster_options *o, const struct admin_request *r,
                     sluice_v1_ClusterDone *ret)
{
    const bool needs_leader =
        r->which != ADMIN_CLUSTER_INIT &&
        (r->which != ADMIN_RECOVERY || r->recovery.kind != sluice_v1_RecoveryRequest_Kind_FAILOVER);
    char shown[sizeof((sluice_v1_NodeStatus *)0)->change] = "";
    struct catch_up catch_up[pb_arraysize(sluice_v1_ClusterStatusResponse, members)] = { 0 };
    struct bar bar = { 0 };
    struct admin_response response;
    struct admin_client c;
    int rc = cli_ask(&c, &o->common, r);

    *ret = (sluice_v1_ClusterDone)sluice_v1_ClusterDone_init_zero;
    if (rc == CLI_OK) {
        while ((rc = cli_response_in(&c, LOOK_MS, &response)) == -1)
            show_progress(o, needs_leader, shown, sizeof shown, catch_up, &bar);
        bar_erase(&bar);
    }
    if (rc == CLI_OK)
        rc = cli_decode(&response, ADMIN_BODY_CLUSTER_DONE, sluice_v1_ClusterDone_fields, ret);
    admin_client_close(&c);
    return rc;
}

int cluster_carry_out(const struct cluster_options *o, const struct admin_request *r)
{
    sluice_v1_ClusterDone *done = cli_alloc(sizeof *done);
    int rc = cluster_ask_long(o, r, done);

    if (rc == CLI_OK && o->common.json) {
        rc = cli_print_json(json_pack("{s:s}", "result", done->sentence), CLI_OK);
    } else if (rc == CLI_OK) {
        printf("%s\n", done->sentence);
        rc = cli_finish(CLI_OK);
    }
    free(done);
    return rc;
}

/* Says what only that node has: the events that it has set aside, and not offered again. */
static int describe_orphans(const struct cluster_options *o, uint32_t node, char *ret, size_t bytes)
{
    const struct admin_request r = { .which = ADMIN_RECOVERY,
                                     .recovery.kind = sluice_v1_RecoveryRequest_Kind_ORPHANS };
    sluice_v1_ClusterDone *done = cli_alloc(sizeof *done);
    uint64_t events = 0, from_ns = UINT64_MAX, to_ns = 0;
    char amount[CONFIRM_TEXT_BYTES];
    const int rc = cluster_ask_long(o, &r, done);
    bool is_silent = false;

    for (pb_size_t i = 0; rc == CLI_OK && i < done->orphans_count; i++) {
        const sluice_v1_Orphan *f = &done->orphans[i];

        if (f->node != node || f->reconciled || f->events == 0)
            continue;
        events += f->events;
        from_ns = f->first_time_ns < from_ns ? f->first_time_ns : from_ns;
        to_ns = f->last_time_ns > to_ns ? f->last_time_ns : to_ns;
    }
    for (pb_size_t i = 0; rc == CLI_OK && i < done->silent_count; i++)
        is_silent |= done->silent[i] == node;
    times_from_node(&o->common);
    if (is_silent)
        snprintf(ret, bytes, " It does not answer, so it is not known which events only it has.");
    else
        snprintf(ret, bytes, " It has set aside %s, which the log lacks.",
                 confirm_amount(amount, events, "event", "taken", from_ns, to_ns));
    free(done);
    return rc;
}

/* Appends a warning to `what` if the node has spilled events, or cannot be asked. */
static int describe_spill(const struct cluster_options *o, uint32_t node, char *what, size_t bytes)
{
    const struct admin_request r = { .which = ADMIN_CLUSTER_STATUS };
    sluice_v1_ClusterStatusResponse *s = cli_alloc(sizeof *s);
    const int rc = cli_call(&o->common, &r, ADMIN_BODY_CLUSTER_STATUS,
                            sluice_v1_ClusterStatusResponse_fields, s);
    char warning[DATAGRAMS_TEXT_BYTES] = "";
    const size_t at = strlen(what);

    for (pb_size_t i = 0; rc == CLI_OK && i < s->members_count; i++) {
        const sluice_v1_ClusterMember *m = &s->members[i];

        if (m->member.node == node)
            datagrams_left_behind(warning, node, m->has_status ? &m->status.needs.spill : NULL);
    }
    if (warning[0] != '\0')
        snprintf(what + at, bytes - at, " Warning: %s.", warning);
    free(s);
    return rc;
}

/* Carries out r, which takes that node out, if the operator agrees. Without --force and --dead, the
 * daemon refuses it if that would lose an event. */
static int take_out(const struct cluster_options *o, const struct admin_request *r, uint32_t node,
                    const char *change)
{
    char what[3 * CONFIRM_TEXT_BYTES];
    const int at = snprintf(what, sizeof what, "%s", change);
    int rc = CLI_OK;

    if (o->dry_run || (!o->yes && (o->force || o->dead)))
        rc = describe_orphans(o, node, what + at, sizeof what - (size_t)at)
                 ?: describe_spill(o, node, what, sizeof what);
    if (rc == CLI_OK && o->dry_run && o->common.json)
        return cli_print_json(json_pack("{s:s, s:b}", "result", what, "dryRun", true), CLI_OK);
    if (rc == CLI_OK && o->dry_run) {
        puts(what);
        return cli_finish(CLI_OK);
    }
    if (rc == CLI_OK && !o->yes)
        rc = confirm(false, what);
    rc = rc ?: cluster_carry_out(o, r);
    if (rc == CLI_OK)
        cli_error(CLI_OK,
                  "stop node %u if it runs, and destroy its TLS key. "
                  "If its data directory then contains spill/, see docs/runbook.md#move-a-spill",
                  node);
    return rc;
}

/* --- commands -----------------------------------------------------------------------------------
 */

/* Is --from the directory of the node that answers, with a copied log? */
static int check_from(const struct cluster_options *o)
{
    sluice_v1_StatusResponse *s = cli_alloc(sizeof *s);
    struct stat ours, theirs;
    char log[PATH_MAX];
    struct disk *d;
    int rc = cli_status(&o->common, s), e;

    if (rc == CLI_OK && (stat(o->from, &ours) < 0 || stat(s->data_dir, &theirs) < 0 ||
                         ours.st_dev != theirs.st_dev || ours.st_ino != theirs.st_ino))
        rc = cli_error(CLI_REFUSED,
                       "node %" PRIu32 " was started on %s, not on %s: --from takes the data "
                       "directory of the node that you ask",
                       s->node, s->data_dir, o->from);
    free(s);
    if (rc != CLI_OK)
        return rc;
    if (snprintf(log, sizeof log, "%s/log", o->from) >= (int)sizeof log)
        return cli_error(CLI_USAGE, "the directory's name is too long");
    e = disk_real_open_shared(&d, log);
    if (e == 0) {
        e = log_copy_look(d);
        d->ops->fini(d);
    }
    if (e < 0)
        return cli_error(CLI_REFUSED, "%s: %s", log, strerror(-e));
    return e != COPY_NONE_THERE
               ? CLI_OK
               : cli_error(CLI_REFUSED, "%s is no restored directory: see sluice restore", o->from);
}

/* Reads all arguments as members. */
static int parse_members(const struct cluster_options *o, sluice_v1_Member *ret)
{
    for (int i = 0; i < o->common.words.args; i++) {
        int rc = cluster_parse_member(o->common.words.arg[i], &ret[i].node, ret[i].address,
                                      sizeof((sluice_v1_MembershipRequest *)0)->address);

        if (rc != CLI_OK)
            return rc;
        ret[i].voter = true;
        for (int k = 0; k < i; k++) {
            if (ret[k].node == ret[i].node)
                return cli_usage("node %u is there twice", ret[i].node);
            if (strcmp(ret[k].address, ret[i].address) == 0)
                return cli_usage("%s is there twice", ret[i].address);
        }
    }
    return CLI_OK;
}

int cluster_init(const struct cluster_options *o)
{
    struct admin_request r = { .which = ADMIN_CLUSTER_INIT };
    int rc = parse_members(o, r.cluster_init.members);

    r.cluster_init.members_count = (pb_size_t)o->common.words.args;
    if (rc == CLI_OK && o->from != NULL)
        rc = check_from(o);
    return rc == CLI_OK ? cluster_carry_out(o, &r) : rc;
}

int cluster_add(const struct cluster_options *o)
{
    struct admin_request r = { .which = ADMIN_CLUSTER_CHANGE };
    sluice_v1_MembershipRequest *m = &r.cluster_change;
    int rc = parse_members(o, m->all);

    m->standby = o->standby;
    if (o->common.words.args > 1) {
        m->kind = sluice_v1_MembershipRequest_Kind_ADD_ALL;
        m->all_count = (pb_size_t)o->common.words.args;
    } else {
        m->kind = sluice_v1_MembershipRequest_Kind_ADD;
        m->node = m->all[0].node;
        snprintf(m->address, sizeof m->address, "%.264s", m->all[0].address);
    }
    return rc == CLI_OK ? cluster_carry_out(o, &r) : rc;
}

int cluster_remove(const struct cluster_options *o)
{
    struct admin_request r = { .which = ADMIN_CLUSTER_CHANGE };
    char what[256];
    int rc = cluster_parse_node(o->common.words.arg[0], &r.cluster_change.node);

    r.cluster_change.kind = sluice_v1_MembershipRequest_Kind_REMOVE;
    r.cluster_change.dead = o->dead;
    r.cluster_change.force = o->force;
    snprintf(what, sizeof what,
             "Node %u will no longer be a member: it has no vote, and gets no more of the log. Its "
             "data directory stays as it is.",
             r.cluster_change.node);
    return rc == CLI_OK ? take_out(o, &r, r.cluster_change.node, what) : rc;
}

int cluster_replace(const struct cluster_options *o)
{
    struct admin_request r = { .which = ADMIN_CLUSTER_CHANGE };
    sluice_v1_MembershipRequest *m = &r.cluster_change;
    char what[768];
    int rc = cluster_parse_node(o->common.words.arg[0], &m->old);

    if (rc == CLI_OK)
        rc = cluster_parse_member(o->common.words.arg[1], &m->node, m->address, sizeof m->address);
    if (rc == CLI_OK && m->node == m->old)
        rc = cli_usage("a node is replaced by one with another number");
    m->kind = sluice_v1_MembershipRequest_Kind_REPLACE;
    m->dead = o->dead;
    m->force = o->force;
    snprintf(what, sizeof what,
             "Node %u at %s will get the whole log and, in the active region, a vote; then node %u "
             "will no longer be a member. Its data directory stays as it is.",
             m->node, m->address, m->old);
    return rc == CLI_OK ? take_out(o, &r, m->old, what) : rc;
}

int cluster_transfer(const struct cluster_options *o)
{
    struct admin_request r = { .which = ADMIN_CLUSTER_CHANGE };
    int rc = o->common.words.args > 0
                 ? cluster_parse_node(o->common.words.arg[0], &r.cluster_change.node)
                 : CLI_OK;

    r.cluster_change.kind = sluice_v1_MembershipRequest_Kind_TRANSFER;
    return rc == CLI_OK ? cluster_carry_out(o, &r) : rc;
}
