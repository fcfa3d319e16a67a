/*
 * cluster_recovery.c - `sluice cluster failover|rejoin|orphans|reconcile`: after the loss of a
 * region; and `pause|resume`: no events are accepted in between.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/json/json_make.h"
#include "cli/cluster/cluster.h"
#include "cli/common/confirm.h"
#include "cli/common/reach.h"
#include "schema/misread.h"

#define REJOIN_LOOK_NS (500 * 1000000l)
#define REJOIN_S_MAX   600
#define LOSES_WITHDRAWALS                                                                          \
    "A withdrawal or an undo after the end of this region's log is lost, so check `sluice "        \
    "withdraw list` after the failover. So are changes of settings and schemas."

/* --- failover -----------------------------------------------------------------------------------
 */

static json_t *report_json(const sluice_v1_FailoverReport *r)
{
    /* An unknown silent_ms is UINT64_MAX, which is written as -1. */
    return JSON_MAKE(FIELDS(r, epoch, index, node), MEMBER("knownCommitted", r->committed),
                     FIELDS(r, last_time_ns, silent_ms, leader),
                     MEMBER("nodesAnswering", r->answering), MEMBER("othersAnswering", r->others),
                     FIELDS(r, old_leader, events, uncertain));
}

/* No node here can know what may be lost, so this only says what there is, and since when the other
 * region was not heard. */
static void describe(const sluice_v1_FailoverReport *r, const sluice_v1_RecoveryRequest *asked,
                     char *ret, size_t bytes)
{
    char time[CLI_TIME_BYTES], since[96];

    if (r->silent_ms == UINT64_MAX)
        snprintf(since, sizeof since, "none of its nodes has heard a leader since it was opened");
    else
        snprintf(since, sizeof since, "a leader was heard %.1f s ago", (double)r->silent_ms / 1e3);
    snprintf(
        ret, bytes,
        "Region %" PRIu32 ": %" PRIu32 " node%s answer%s. It has the log to index %" PRIu64
        ", at node %" PRIu32 "; that entry is of %s, and %s. Events with a receipt for `quorum` "
        "after it are missing, and only the lost nodes know how many; %s.\n" LOSES_WITHDRAWALS
        "\n%s",
        asked->region, r->answering, r->answering == 1 ? "" : "s", r->answering == 1 ? "s" : "",
        (uint64_t)r->index, r->node, cli_time(time, (uint64_t)r->last_time_ns), since,
        asked->dead_count > 0 ? "EVENTS THAT ONLY THE NODES DECLARED DEAD HAVE ARE LOST, even with "
                                "a receipt for `region`, and even if one of these nodes comes back"
                              : "receipts for `region` are all in it",
        r->old_leader != 0
            ? "THE OTHER REGION STILL HAS A LEADER, which can be reached from here, and may be "
              "accepting: `switchover` loses nothing."
        : r->others > 0
            ? "Nodes of the other region answer; none of them leads."
            : "No node of the other region answers. If it is alive but cut off, the events that it "
              "accepts meanwhile are set aside there later (`orphans`, `reconcile`).");
}

/* Reads the words behind --dead: a number is a lost node, and NODE=HOST:PORT is its replacement. */
static int parse_dead(const struct cluster_options *o, sluice_v1_RecoveryRequest *q)
{
    int rc = CLI_OK;

    if (!o->dead)
        return o->common.words.args == 0 ? CLI_OK
                                         : cli_usage("failover takes nodes behind --dead only");
    for (int i = 0; rc == CLI_OK && i < o->common.words.args; i++) {
        if (strchr(o->common.words.arg[i], '=') != NULL &&
            q->fresh_count < sizeof q->fresh / sizeof *q->fresh) {
            sluice_v1_Member *m = &q->fresh[q->fresh_count++];

            rc = cluster_parse_member(o->common.words.arg[i], &m->node, m->address,
                                      sizeof m->address);
        } else if (q->dead_count < sizeof q->dead / sizeof *q->dead) {
            rc = cluster_parse_node(o->common.words.arg[i], &q->dead[q->dead_count++]);
        } else {
            rc = cli_usage("--dead takes at most three nodes that are lost, and three new "
                           "ones");
        }
    }
    if (rc == CLI_OK && q->dead_count == 0)
        rc = cli_usage("--dead takes the nodes that are lost for good, and new ones in "
                       "their place, each as NODE=HOST:PORT");
    return rc;
}

static void warn_of_uncertain(const sluice_v1_FailoverReport *r)
{
    if (r->uncertain == 0)
        return;
    fprintf(stderr,
            "sluice: warning: consumers must go back further than the lost events. The records "
            "%" PRIu64 " to %" PRIu64
            " are kept, but the lost nodes may have committed other events "
            "there. A consumer that read that far from the lost nodes must read again from record "
            "%" PRIu64 "\n",
            (uint64_t)r->uncertain, (uint64_t)r->index, (uint64_t)r->uncertain);
}

static int fail_over(const struct cluster_options *o, sluice_v1_ClusterDone *done)
{
    struct admin_request r = { .which = ADMIN_RECOVERY };
    sluice_v1_RecoveryRequest *q = &r.recovery;
    char what[1024];
    int rc;

    q->kind = sluice_v1_RecoveryRequest_Kind_FAILOVER;
    q->region = o->to;
    q->dry_run = true;
    q->force = o->force;
    rc = parse_dead(o, q);
    if (rc != CLI_OK)
        return rc;
    rc = o->yes && !o->dry_run ? CLI_OK : cluster_ask_long(o, &r, done);
    if (rc != CLI_OK || o->dry_run) {
        if (rc == CLI_OK && !o->common.json) {
            describe(&done->failover, q, what, sizeof what);
            printf("%s\n%s\n", what, done->sentence);
        }
        return rc;
    }
    describe(&done->failover, q, what, sizeof what);
    rc = o->yes ? CLI_OK : confirm(false, what);
    q->dry_run = false;
    if (rc == CLI_OK)
        rc = cluster_ask_long(o, &r, done);
    if (rc == CLI_OK && !o->common.json)
        printf("%s\n", done->sentence);
    if (rc == CLI_OK)
        warn_of_uncertain(&done->failover);
    if (rc == CLI_OK && o->yes)
        fputs(LOSES_WITHDRAWALS "\n", stderr);
    return rc;
}

int cluster_failover(const struct cluster_options *o)
{
    sluice_v1_ClusterDone *done;
    int rc, fd;

    if (o->to == 0)
        return cli_usage("failover takes --to REGION, which is 1 or 2");
    if (o->manifest != NULL && o->dry_run)
        return cli_usage("a dry run loses nothing: there is no manifest of it");
    reach_only_region(o->to);
    rc = cluster_manifest_create(o, &fd);
    if (rc != CLI_OK)
        return rc;
    rc = cluster_manifest_foretell(o);
    done = cli_alloc(sizeof *done);
    if (rc == CLI_OK)
        rc = fail_over(o, done);
    if (rc == CLI_OK && o->common.json)
        rc = cli_print_json(json_pack("{s:s, s:b, s:o}", "result", done->sentence, "dryRun",
                                      (int)o->dry_run, "report", report_json(&done->failover)),
                            CLI_OK);
    else if (rc == CLI_OK)
        rc = cli_finish(CLI_OK);
    rc = cluster_manifest_of_failover(o, fd, rc, done->manifest);
    free(done);
    return rc;
}

/* --- rejoin -------------------------------------------------------------------------------------
 */

/* Is that member in the leader's epoch, and does it have all entries that were committed when it
 * was asked? If not, says why. */
static bool is_in(const sluice_v1_ClusterMember *m, const sluice_v1_NodeStatus *leader, char *ret,
                  size_t bytes)
{
    if (!m->has_status)
        snprintf(ret, bytes, "node %" PRIu32 " does not answer", m->member.node);
    else if (m->status.epoch < leader->epoch && m->status.note[0] != '\0')
        snprintf(ret, bytes, "node %" PRIu32 " is in epoch %" PRIu64 ": %.300s", m->member.node,
                 (uint64_t)m->status.epoch, m->status.note);
    else if (m->status.epoch < leader->epoch)
        snprintf(ret, bytes, "node %" PRIu32 " is in epoch %" PRIu64 ", and the leader in %" PRIu64,
                 m->member.node, (uint64_t)m->status.epoch, (uint64_t)leader->epoch);
    else if (strcmp(m->status.role, "follower") != 0 && strcmp(m->status.role, "leader") != 0)
        snprintf(ret, bytes, "node %" PRIu32 " is %s: %.300s", m->member.node, m->status.role,
                 m->status.note);
    else
        return true;
    return false;
}

/* Are all members ready? If not, ret names one, and what it waits for. */
static bool all_in(const sluice_v1_ClusterStatusResponse *s, uint64_t *wanted, char *ret,
                   size_t bytes)
{
    const sluice_v1_NodeStatus *leader = cluster_leader(s);

    if (leader == NULL) {
        snprintf(ret, bytes, "no node leads");
        return false;
    }
    if (*wanted == 0)
        *wanted = leader->commit_index;
    for (pb_size_t i = 0; i < s->members_count; i++) {
        const sluice_v1_ClusterMember *m = &s->members[i];

        if (!is_in(m, leader, ret, bytes))
            return false;
        if (m->status.applied_index >= *wanted)
            continue;
        snprintf(ret, bytes, "node %" PRIu32 " has the log to index %" PRIu64 " of %" PRIu64,
                 m->member.node, (uint64_t)m->status.applied_index, *wanted);
        return false;
    }
    return true;
}

int cluster_rejoin(const struct cluster_options *o)
{
    const struct timespec pause = { .tv_nsec = REJOIN_LOOK_NS };
    sluice_v1_ClusterStatusResponse *s = cli_alloc(sizeof *s);
    char why[512] = "", shown[512] = "";
    uint64_t wanted = 0;
    bool in = false;
    int rc = CLI_OK;

    const time_t begun = time(NULL);

    for (unsigned i = 0; rc == CLI_OK && !in && time(NULL) < begun + REJOIN_S_MAX; i++) {
        if (i > 0)
            nanosleep(&pause, NULL);
        memset(s, 0, sizeof *s);
        rc = cluster_fetch_status(o, s);
        in = rc == CLI_OK && all_in(s, &wanted, why, sizeof why);
        if (rc == CLI_OK && !in && strcmp(why, shown) != 0) {
            fprintf(stderr, "%s\n", why);
            snprintf(shown, sizeof shown, "%s", why);
        }
    }
    if (rc == CLI_OK && !in)
        rc = cli_error(CLI_NEGATIVE, "not in ten minutes: %s", why);
    if (rc == CLI_OK && o->common.json)
        rc = cli_print_json(json_pack("{s:I, s:I, s:I}", "members", (json_int_t)s->members_count,
                                      "epoch", (json_int_t)cluster_leader(s)->epoch, "index",
                                      (json_int_t)wanted),
                            CLI_OK);
    else if (rc == CLI_OK) {
        printf("all %u members are of epoch %" PRIu64 ", and have the log to index %" PRIu64 "\n",
               (unsigned)s->members_count, (uint64_t)cluster_leader(s)->epoch, wanted);
        rc = cli_finish(CLI_OK);
    }
    free(s);
    return rc;
}

/* --- orphans ------------------------------------------------------------------------------------
 */

static json_t *orphan_json(const sluice_v1_Orphan *o)
{
    return JSON_MAKE(
        FIELDS(o, name, node, epoch, into, first, last, committed, events, events_committed, bytes),
        FIELDS(o, first_time_ns, last_time_ns, set_aside_ns, reconciled, error, withdrawals,
               withdrawals_text),
        FIELDS(o, schemas, schemas_text));
}

static json_t *silent_json(const sluice_v1_ClusterDone *done)
{
    return JSON_LIST(node, done->silent, *node);
}

static void print_silent(const sluice_v1_ClusterDone *done)
{
    for (pb_size_t i = 0; i < done->silent_count; i++)
        fprintf(stderr, "node %" PRIu32 " does not answer, so its removed events are not known\n",
                done->silent[i]);
}

/* Prints the lost changes of a command. `text` has the first of n, and the node has logged all. */
static void print_lost(FILE *to, const char *command, uint32_t n, const char *text,
                       const char *report)
{
    uint32_t named = 0;

    if (n == 0)
        return;
    fprintf(to,
            "    THE FAILOVER HAS LOST these changes of `sluice %s`, and `reconcile` does not "
            "repeat them:\n",
            command);
    for (const char *line = text; strchr(line, '\n') != NULL; line = strchr(line, '\n') + 1) {
        fprintf(to, "        %.*s\n", (int)strcspn(line, "\n"), line);
        named++;
    }
    if (named < n)
        fprintf(to, "        and %" PRIu32 " more, which the node has reported as %s\n", n - named,
                report);
}

/* Orphan.committed is only a lower bound while the files of other nodes are missing. So the text
 * never suggests that an entry had no receipt. */
static void print_orphan(const sluice_v1_Orphan *o)
{
    char first[CLI_TIME_BYTES], last[CLI_TIME_BYTES], bytes[CLI_BYTES_BYTES];

    printf("node %" PRIu32 "  %s\n", o->node, o->name);
    if (o->error[0] != '\0') {
        printf("    cannot be read: %s\n", o->error);
        return;
    }
    printf("    entries %" PRIu64 " to %" PRIu64 " of epoch %" PRIu64 ", %s; %" PRIu64
           " events, %s; epoch %" PRIu64 " has others there%s\n",
           (uint64_t)o->first, (uint64_t)o->last, (uint64_t)o->epoch,
           o->committed >= o->last ? "all committed there" : "possibly all committed there",
           (uint64_t)o->events, cli_bytes(bytes, o->bytes), (uint64_t)o->into,
           o->reconciled ? "; offered again" : "");
    printf("    from %s to %s\n", cli_time(first, (int64_t)o->first_time_ns),
           cli_time(last, (int64_t)o->last_time_ns));
    if (!o->reconciled && o->events > 0)
        printf("    these events may have receipts: keep the file, and run `sluice cluster "
               "reconcile`\n");
    print_lost(stdout, "withdraw", o->withdrawals, o->withdrawals_text, "withdrawal_lost");
    print_lost(stdout, "schema", o->schemas, o->schemas_text, "schema_lost");
}

/* Lists the members that answer, but may still have to set entries aside. */
static int find_fenced(const struct cluster_options *o, json_t *ret)
{
    sluice_v1_ClusterStatusResponse *s = cli_alloc(sizeof *s);
    uint64_t epoch = 0;
    int rc;

    rc = cluster_fetch_status(o, s);
    for (pb_size_t i = 0; rc == CLI_OK && i < s->members_count; i++)
        epoch = s->members[i].status.epoch > epoch ? s->members[i].status.epoch : epoch;
    for (pb_size_t i = 0; rc == CLI_OK && i < s->members_count; i++) {
        const sluice_v1_ClusterMember *m = &s->members[i];
        const bool is_behind = m->status.epoch > 0 && m->status.epoch < epoch;

        if (!m->has_status || (!is_behind && strcmp(m->status.role, "fenced") != 0))
            continue;
        json_array_append_new(ret, json_integer((json_int_t)m->member.node));
        if (!o->common.json)
            fprintf(stderr,
                    "node %" PRIu32 " has not rejoined, so it may have events that are not "
                    "listed%s%s\n",
                    m->member.node, m->status.note[0] != '\0' ? ": " : "", m->status.note);
    }
    free(s);
    return rc;
}

int cluster_orphans(const struct cluster_options *o)
{
    const struct admin_request r = { .which = ADMIN_RECOVERY,
                                     .recovery.kind = sluice_v1_RecoveryRequest_Kind_ORPHANS };
    sluice_v1_ClusterDone *done;
    json_t *list, *fenced;
    bool is_partial;
    int fd, rc = cluster_manifest_create(o, &fd);

    if (rc != CLI_OK)
        return rc;
    done = cli_alloc(sizeof *done);
    fenced = json_array();
    /* First, because a node that rejoins in between has its file by then. */
    rc = find_fenced(o, fenced);
    if (rc == CLI_OK)
        rc = cluster_ask_long(o, &r, done);
    is_partial = rc == CLI_OK && (done->silent_count > 0 || json_array_size(fenced) > 0);
    if (rc == CLI_OK && o->common.json) {
        list = JSON_LIST(orphan, done->orphans, orphan_json(orphan));
        rc = cli_print_json(json_pack("{s:o, s:o, s:O}", "orphans", list, "silent",
                                      silent_json(done), "fenced", fenced),
                            is_partial ? CLI_NEGATIVE : CLI_OK);
    } else if (rc == CLI_OK) {
        for (pb_size_t i = 0; i < done->orphans_count; i++)
            print_orphan(&done->orphans[i]);
        if (done->orphans_count == 0)
            printf(is_partial ? "none at the others\n" : "none\n");
        print_silent(done);
        rc = cli_finish(is_partial ? CLI_NEGATIVE : CLI_OK);
    }
    json_decref(fenced);
    rc = cluster_manifest_save(o, fd, rc, done->manifest);
    free(done);
    return rc;
}

/* The members of a lost region have the same changes, or only the first of them. */
static bool has_further_schemas(const sluice_v1_ClusterDone *done, const sluice_v1_Orphan *o)
{
    for (const sluice_v1_Orphan *x = done->orphans; x < done->orphans + done->orphans_count; x++) {
        if (!x->reconciled && x->epoch == o->epoch && x->first == o->first &&
            (x->schemas > o->schemas || (x->schemas == o->schemas && x < o)))
            return false;
    }
    return !o->reconciled && o->schemas > 0;
}

/* Warns if a file that is still to be reconciled changes a withdrawal or a schema. */
static int warn_of_changes(const struct cluster_options *o)
{
    const struct admin_request r = { .which = ADMIN_RECOVERY,
                                     .recovery.kind = sluice_v1_RecoveryRequest_Kind_ORPHANS };
    sluice_v1_ClusterDone *done = cli_alloc(sizeof *done);
    const int rc = cluster_ask_long(o, &r, done);
    bool has_any = false;

    for (pb_size_t i = 0; rc == CLI_OK && i < done->orphans_count; i++) {
        const sluice_v1_Orphan *file = &done->orphans[i];

        has_any |= !file->reconciled && file->withdrawals > 0;
        if (!has_further_schemas(done, file))
            continue;
        fprintf(stderr, "sluice: warning: %s changes schemas\n", file->name);
        print_lost(stderr, "schema", file->schemas, file->schemas_text, "schema_lost");
    }
    if (has_any)
        fputs(
            "sluice: warning: the failover has lost changes of `sluice withdraw`, which `sluice "
            "cluster orphans` names. Withdrawn events that were set aside come back in new "
            "records, so withdraw them again. If `sluice send --replace` made such a change, "
            "repeat that command with the same files instead, and then any later ones; until then, "
            "its rows may count twice\n",
            stderr);
    free(done);
    /* The list is refused if its manifest cannot be made, and that must not keep events out. */
    return rc == CLI_REFUSED ? CLI_OK : rc;
}

int cluster_reconcile(const struct cluster_options *o)
{
    struct admin_request r = { .which = ADMIN_RECOVERY,
                               .recovery.kind = sluice_v1_RecoveryRequest_Kind_RECONCILE };

    static_assert(sizeof r.recovery.divert == MISREAD_DIVERT_BYTES, "a valid list fits");
    if (o->divert != NULL && !misread_divert_is_valid(o->divert))
        return cli_usage(MISREAD_DIVERT_USAGE);
    strcpy(r.recovery.divert, o->divert ?: "");
    sluice_v1_ClusterDone *done = cli_alloc(sizeof *done);
    const sluice_v1_ReconcileReport *t = &done->reconcile;
    int rc = warn_of_changes(o) ?: cluster_ask_long(o, &r, done);

    if (rc == CLI_OK && o->common.json) {
        rc = cli_print_json(
            JSON_MAKE(MEMBER("result", done->sentence),
                      FIELDS(t, files, accepted, duplicates, conflicts, others, kept),
                      MEMBER("silent", silent_json(done))),
            done->silent_count > 0 || t->kept > 0 ? CLI_NEGATIVE : CLI_OK);
    } else if (rc == CLI_OK) {
        printf("%s\n", done->sentence);
        print_silent(done);
        rc = cli_finish(done->silent_count > 0 || t->kept > 0 ? CLI_NEGATIVE : CLI_OK);
    }
    free(done);
    return rc;
}

/* --- the intake ---------------------------------------------------------------------------------
 */

/* Pausing is a replicated setting, so all nodes have it, and `config history` shows it. */
static int set_paused(const struct cluster_options *o, const char *value, const char *sentence)
{
    struct admin_request r = { .which = ADMIN_SETTING_SET };
    sluice_v1_SettingEntry entry = sluice_v1_SettingEntry_init_zero;
    int rc;

    snprintf(r.setting_set.key, sizeof r.setting_set.key, "ingest.paused");
    snprintf(r.setting_set.value, sizeof r.setting_set.value, "%s", value);
    rc = cli_call(&o->common, &r, ADMIN_BODY_SETTING, sluice_v1_SettingEntry_fields, &entry);
    if (rc != CLI_OK)
        return rc;
    if (o->common.json)
        return cli_print_json(
            json_pack("{s:s, s:I}", "result", sentence, "index", (json_int_t)entry.index), CLI_OK);
    printf("%s\n", sentence);
    return cli_finish(CLI_OK);
}

int cluster_pause(const struct cluster_options *o)
{
    return set_paused(o, "1", "no node takes events: they are refused as PAUSED, to be sent again");
}

int cluster_resume(const struct cluster_options *o)
{
    return set_paused(o, "", "events are taken again");
}
