/*
 * problem.c - gives each kind of problem its severity, code, view and command, and keeps a list in
 * order. Programs rely on the codes.
 */
#include "serve/problem.h"

#include <assert.h>
#include <stdarg.h>
#include <string.h>

#include "base/format_rest.h"
#include "base/json/json_make.h"
#include "base/utf8.h"

#define INFO     sluice_v1_Problem_Severity_INFO
#define WARNING  sluice_v1_Problem_Severity_WARNING
#define CRITICAL sluice_v1_Problem_Severity_CRITICAL

static const struct kind {
    sluice_v1_Problem_Severity severity;
    const char *code, *view;
    const char *command; /* after a blank at its end comes the subject */
} kinds[PROBLEM_KINDS] = {
    [PROBLEM_NODE_FAILED] = { CRITICAL, "node_failed", "cluster", "sluice doctor" },
    [PROBLEM_LOGS_DIFFER] = { CRITICAL, "logs_differ", "cluster", "sluice cluster status" },
    [PROBLEM_NODE_CLONED] = { CRITICAL, "node_cloned", "cluster", "sluice cluster status" },
    [PROBLEM_NO_LEADER] = { CRITICAL, "no_leader", "cluster", "sluice cluster status" },
    [PROBLEM_NO_QUORUM] = { CRITICAL, "no_quorum", "cluster", "sluice cluster status" },
    [PROBLEM_DISK_FULL] = { CRITICAL, "disk_full", "archive", "sluice log prune --help" },
    [PROBLEM_REFUSING] = { CRITICAL, "refusing", "cluster", "sluice cluster status" },
    [PROBLEM_CERTIFICATE_EXPIRED] = { CRITICAL, "certificate_expired", "cluster",
                                      "sluice cert --help" },
    [PROBLEM_REGION_DOWN] = { CRITICAL, "region_down", "cluster", "sluice cluster status" },
    [PROBLEM_DEGRADED] = { CRITICAL, "receipts_degraded", "cluster", "sluice cluster status" },
    [PROBLEM_LOG_STALLED] = { CRITICAL, "log_stalled", "cluster", "sluice cluster status" },
    [PROBLEM_LOG_DAMAGED] = { CRITICAL, "log_damaged", "cluster", "sluice cluster status" },
    [PROBLEM_ARCHIVE_CONTESTED] = { CRITICAL, "archive_contested", "archive",
                                    "sluice archive status" },
    [PROBLEM_DATAGRAM_QUEUE_FULL] = { CRITICAL, "datagram_queue_full", "cluster", "sluice ledger" },
    [PROBLEM_LEADER_SILENT] = { CRITICAL, "leader_silent", "cluster", "sluice cluster status" },
    [PROBLEM_TABLE_STOPPED] = { CRITICAL, "table_stopped", "archive", "sluice table status" },
    [PROBLEM_NODE_DOWN] = { WARNING, "node_down", "cluster", "sluice cluster status" },
    [PROBLEM_QUORUM_AT_RISK] = { WARNING, "quorum_at_risk", "cluster", "sluice cluster status" },
    [PROBLEM_FENCED] = { WARNING, "node_fenced", "cluster", "sluice cluster status" },
    [PROBLEM_EPOCH] = { WARNING, "other_epoch", "cluster", "sluice cluster status" },
    [PROBLEM_NODE_NOT_READY] = { WARNING, "node_not_ready", "cluster", "sluice cluster status" },
    [PROBLEM_NODE_REMOVED] = { WARNING, "node_removed", "cluster", "sluice cluster status" },
    [PROBLEM_BOTH_REGIONS_VOTE] = { WARNING, "both_regions_vote", "cluster",
                                    "sluice cluster switchover --help" },
    [PROBLEM_DATAGRAMS_QUEUED] = { WARNING, "datagrams_queued", "cluster", "sluice ledger" },
    [PROBLEM_SPILL_FULL] = { WARNING, "spill_full", "cluster", "sluice status" },
    [PROBLEM_SPILL_FAILING] = { WARNING, "spill_failing", "cluster", "sluice status" },
    [PROBLEM_SPILL_DAMAGED] = { WARNING, "spill_damaged", "cluster", "sluice status" },
    [PROBLEM_DATAGRAMS_SPILLED] = { WARNING, "datagrams_spilled", "cluster", "sluice status" },
    [PROBLEM_DISK_LOW] = { WARNING, "disk_low", "archive", "sluice archive status" },
    [PROBLEM_DISK_SLOW] = { WARNING, "disk_slow", "cluster", "sluice cluster status" },
    [PROBLEM_LINK_SLOW] = { WARNING, "link_slow", "cluster", "sluice cluster status" },
    [PROBLEM_MEMORY_SHORT] = { WARNING, "memory_short", "overview", "sluice doctor" },
    [PROBLEM_LATEST_UNSAVED] = { WARNING, "latest_unsaved", "overview", "sluice doctor" },
    [PROBLEM_ALARM] = { WARNING, "alarm_raised", "alarms", "sluice rule show " },
    [PROBLEM_RULE_FAILING] = { WARNING, "rule_failing", "rules", "sluice rule show " },
    [PROBLEM_RULE_PAUSED] = { WARNING, "rule_paused", "rules", "sluice rule enable " },
    [PROBLEM_PROOFS] = { WARNING, "proofs", "audit", "sluice audit checkpoint" },
    [PROBLEM_ARCHIVE_FAILING] = { WARNING, "archive_failing", "archive", "sluice archive status" },
    [PROBLEM_TABLE_FAILING] = { WARNING, "table_failing", "archive", "sluice table status" },
    [PROBLEM_JOB_FAILING] = { WARNING, "job_failing", "overview", "sluice status" },
    [PROBLEM_FEED_DOWN] = { WARNING, "feed_down", "overview", "sluice top" },
    [PROBLEM_COLLECTOR_UNHEARD] = { WARNING, "collector_unheard", "overview", "sluice status" },
    [PROBLEM_FEED_DISCONNECTED] = { WARNING, "feed_disconnected", "overview", "sluice status" },
    [PROBLEM_FEED_SILENT] = { WARNING, "feed_silent", "overview", "sluice status" },
    [PROBLEM_STREAM_FAILING] = { WARNING, "stream_failing", "overview", "sluice status" },
    [PROBLEM_STREAM_UNTRACKED] = { WARNING, "stream_untracked", "gaps", "sluice gaps --runs" },
    [PROBLEM_CAP_NEAR] = { WARNING, "cap_near", "overview", "sluice status" },
    [PROBLEM_REGION_BEHIND] = { WARNING, "region_behind", "cluster", "sluice cluster status" },
    [PROBLEM_NODE_BEHIND] = { WARNING, "node_behind", "cluster", "sluice cluster status" },
    [PROBLEM_DEAD_LETTERS] = { WARNING, "dead_letters", "deadletters",
                               "sluice deadletter list --rule " },
    [PROBLEM_GAPS] = { WARNING, "gaps_open", "gaps", "sluice gaps" },
    [PROBLEM_RULE_BEHIND] = { WARNING, "rule_behind", "rules", "sluice rule show " },
    [PROBLEM_GROUP_STUCK] = { WARNING, "group_stuck", "subscriptions",
                              "sluice subscription show " },
    [PROBLEM_GROUP_UNREAD] = { WARNING, "group_unread", "subscriptions",
                               "sluice subscription show " },
    [PROBLEM_SUBSCRIPTION_STALLED] = { WARNING, "subscription_stalled", "subscriptions",
                                       "sluice subscription show " },
    [PROBLEM_NODE_ARCHIVE] = { WARNING, "node_archive", "archive", "sluice archive status" },
    [PROBLEM_NODE_JOB] = { WARNING, "node_job", "cluster", "sluice status" },
    [PROBLEM_NODE_JOINING] = { WARNING, "node_joining", "cluster", "sluice cluster status" },
    [PROBLEM_ARCHIVE_BEHIND] = { WARNING, "archive_behind", "archive", "sluice archive status" },
    [PROBLEM_TABLE_BEHIND] = { WARNING, "table_behind", "archive", "sluice table status" },
    [PROBLEM_TABLE_ROUNDED] = { WARNING, "table_rounded", "archive", "sluice table status" },
    [PROBLEM_REFUSALS] = { WARNING, "many_refusals", "refusals", "sluice ledger" },
    [PROBLEM_CERTIFICATE_ENDING] = { WARNING, "certificate_ending", "cluster",
                                     "sluice cert --help" },
    [PROBLEM_CLIENT_CERTIFICATE] = { WARNING, "client_certificate", "cluster",
                                     "sluice cert --help" },
    [PROBLEM_TLS_FILES] = { WARNING, "tls_files", "cluster", "sluice status" },
    [PROBLEM_CANNOT_START] = { WARNING, "cannot_start", "cluster", "sluice status" },
    [PROBLEM_CA_NOT_TRUSTED] = { WARNING, "ca_not_trusted", "cluster", "sluice cluster status" },
    [PROBLEM_IDENTITIES_DIFFER] = { WARNING, "identities_differ", "cluster",
                                    "sluice cluster status" },
    [PROBLEM_ISSUER_FAILING] = { WARNING, "issuer_failing", "cluster", "sluice cluster status" },
    [PROBLEM_CONFIG_DIFFERS] = { WARNING, "config_differs", "cluster", "sluice cluster status" },
    [PROBLEM_SET_ASIDE] = { WARNING, "events_set_aside", "cluster", "sluice cluster orphans" },
    [PROBLEM_CLOCK] = { WARNING, "clock", "cluster", "sluice doctor" },
    [PROBLEM_RETENTION_LIFTED] = { WARNING, "retention_lifted", "cluster",
                                   "sluice config history" },
    [PROBLEM_CERTIFICATE_DUE] = { INFO, "certificate_due", "cluster", "sluice cert --help" },
    [PROBLEM_FEED_NOTICE] = { INFO, "feed_notice", "overview", "sluice status" },
    [PROBLEM_CHANGE] = { INFO, "change_under_way", "cluster", "sluice cluster status" },
    [PROBLEM_RESTART] = { INFO, "restart_pending", "cluster", "sluice cluster ok-to-stop " },
    [PROBLEM_VERSIONS] = { INFO, "mixed_versions", "cluster", "sluice cluster upgrade" },
    [PROBLEM_UPGRADE] = { INFO, "upgrade_unfinished", "cluster", "sluice cluster upgrade finish" },
    [PROBLEM_ONE_VOTER] = { INFO, "one_voter", "cluster", "sluice cluster add --help" },
    [PROBLEM_EVEN_VOTERS] = { INFO, "even_voters", "cluster", "sluice cluster status" },
    [PROBLEM_SHARED_ZONE] = { INFO, "shared_zone", "cluster", "sluice cluster status" },
    [PROBLEM_PRUNED_REMAIN] = { INFO, "pruned_remain", "archive", "sluice archive status" },
    [PROBLEM_NOTE] = { INFO, "note", "overview", "sluice status" },
};

/* These warnings leave the cluster healthy. Most are about its producers, readers and targets.
 * Configurations and identities differ while they are changed node by node, and a script may wait
 * for a healthy cluster at each step of that. */
static const bool is_healthy_with[PROBLEM_KINDS] = {
    [PROBLEM_DISK_LOW] = true,          [PROBLEM_CONFIG_DIFFERS] = true,
    [PROBLEM_SET_ASIDE] = true,         [PROBLEM_ALARM] = true,
    [PROBLEM_RULE_FAILING] = true,      [PROBLEM_RULE_BEHIND] = true,
    [PROBLEM_DEAD_LETTERS] = true,      [PROBLEM_SUBSCRIPTION_STALLED] = true,
    [PROBLEM_FEED_DOWN] = true,         [PROBLEM_COLLECTOR_UNHEARD] = true,
    [PROBLEM_FEED_DISCONNECTED] = true, [PROBLEM_FEED_SILENT] = true,
    [PROBLEM_STREAM_UNTRACKED] = true,  [PROBLEM_GAPS] = true,
    [PROBLEM_TABLE_ROUNDED] = true,     [PROBLEM_REFUSALS] = true,
    [PROBLEM_CANNOT_START] = true,      [PROBLEM_IDENTITIES_DIFFER] = true,
    [PROBLEM_ISSUER_FAILING] = true,    [PROBLEM_CLIENT_CERTIFICATE] = true,
    [PROBLEM_STREAM_FAILING] = true,    [PROBLEM_DISK_SLOW] = true,
    [PROBLEM_LINK_SLOW] = true,         [PROBLEM_MEMORY_SHORT] = true,
    [PROBLEM_LATEST_UNSAVED] = true,    [PROBLEM_CAP_NEAR] = true,
    [PROBLEM_SPILL_DAMAGED] = true,     [PROBLEM_GROUP_UNREAD] = true,
    [PROBLEM_GROUP_STUCK] = true,       [PROBLEM_RULE_PAUSED] = true,
};

/* A later release may list a code that this one does not know. */
bool problem_is_unhealthy(const sluice_v1_Problem *p)
{
    const enum problem_kind kind = problem_kind_of(p->code);

    return p->severity != INFO && (kind == PROBLEM_KINDS || !is_healthy_with[kind]);
}

enum problem_bar problem_bars(enum problem_kind kind)
{
    assert(kind < PROBLEM_KINDS);
    switch (kind) {
    case PROBLEM_REFUSING:          /* a pause is a good time for a restart */
    case PROBLEM_ARCHIVE_CONTESTED: /* a new archive.url needs one */
    case PROBLEM_TABLE_STOPPED:     /* and so does a release that fixes the writer */
        return PROBLEM_BARS_NONE;
    case PROBLEM_CANNOT_START:
    case PROBLEM_DATAGRAMS_QUEUED:
    case PROBLEM_DATAGRAM_QUEUE_FULL:
        return PROBLEM_BARS_SUBJECT;
    case PROBLEM_DISK_FULL:
    case PROBLEM_REGION_DOWN:
    case PROBLEM_DEGRADED:
    case PROBLEM_LOG_STALLED:
    case PROBLEM_NODE_DOWN:
    case PROBLEM_QUORUM_AT_RISK:
    case PROBLEM_FENCED:
    case PROBLEM_EPOCH:
    case PROBLEM_NODE_NOT_READY:
    case PROBLEM_NODE_BEHIND:
    case PROBLEM_CLOCK:
        return PROBLEM_BARS_NEIGHBOURS;
    case PROBLEM_NODE_REMOVED:
    case PROBLEM_BOTH_REGIONS_VOTE:
    case PROBLEM_CHANGE:
    case PROBLEM_TLS_FILES: /* with these two, the node might not come back */
    case PROBLEM_CA_NOT_TRUSTED:
        return PROBLEM_BARS_ALL;
    default:
        return kinds[kind].severity == CRITICAL ? PROBLEM_BARS_ALL : PROBLEM_BARS_NONE;
    }
}

static const char *severity_name(sluice_v1_Problem_Severity severity)
{
    return severity == INFO ? "info" : severity == WARNING ? "warning" : "critical";
}

const char *problem_code(enum problem_kind kind)
{
    assert(kind < PROBLEM_KINDS);
    return kinds[kind].code;
}

const char *problem_severity(enum problem_kind kind)
{
    assert(kind < PROBLEM_KINDS);
    return severity_name(kinds[kind].severity);
}

bool problems_have(const sluice_v1_ProblemList *list, enum problem_kind kind)
{
    for (pb_size_t i = 0; i < list->problems_count; i++) {
        if (strcmp(list->problems[i].code, problem_code(kind)) == 0)
            return true;
    }
    return false;
}

bool problems_reach(const sluice_v1_ProblemList *list, sluice_v1_Problem_Severity severity)
{
    static_assert(INFO < WARNING && WARNING < CRITICAL, "a higher one is worse");
    for (pb_size_t i = 0; i < list->problems_count; i++) {
        if (list->problems[i].severity >= severity)
            return true;
    }
    return false;
}

enum problem_kind problem_kind_of(const char *code)
{
    enum problem_kind kind = 0;

    while (kind < PROBLEM_KINDS && strcmp(kinds[kind].code, code) != 0)
        kind++;
    return kind;
}

/* Makes room in a full list for a problem of this kind, or returns false if that one is to be left
 * out. Exit codes and metrics go by the codes, so the list first loses its last repeated one. */
static bool make_room(sluice_v1_ProblemList *l, enum problem_kind kind)
{
    const pb_size_t last = l->problems_count - 1;
    const bool is_new = !problems_have(l, kind);
    pb_size_t at = last;

    l->left_out++;
    while (at > 0 && strcmp(l->problems[at].code, l->problems[at - 1].code) != 0)
        at--;
    if (at == 0) {
        at = last;
        if (!is_new || problem_kind_of(l->problems[at].code) < kind)
            return false;
    } else if (!is_new && problem_kind_of(l->problems[at].code) <= kind) {
        return false;
    }
    memmove(&l->problems[at], &l->problems[at + 1], (size_t)(last - at) * sizeof *l->problems);
    l->problems_count--;
    return true;
}

static void insert(sluice_v1_ProblemList *l, enum problem_kind kind, const sluice_v1_Problem *p)
{
    pb_size_t at;

    if (l->problems_count == sizeof l->problems / sizeof *l->problems && !make_room(l, kind))
        return;
    at = l->problems_count;
    while (at > 0 && problem_kind_of(l->problems[at - 1].code) > kind)
        at--;
    memmove(&l->problems[at + 1], &l->problems[at], (size_t)(l->problems_count - at) * sizeof *p);
    l->problems[at] = *p;
    l->problems_count++;
}

__attribute__((format(printf, 4, 0))) static void say(const struct problem_sink *to,
                                                      enum problem_kind kind, const char *subject,
                                                      const char *format, va_list args)
{
    const struct kind *k = &kinds[kind];
    sluice_v1_Problem p = { .severity = k->severity };

    vsnprintf(p.text, sizeof p.text, format, args);
    utf8_make_plain(p.text); /* targets and other nodes write a part of it */
    snprintf(p.code, sizeof p.code, "%s", k->code);
    snprintf(p.view, sizeof p.view, "%s", k->view);
    snprintf(p.subject, sizeof p.subject, "%s", subject);
    snprintf(p.command, sizeof p.command, "%s%s", k->command,
             k->command[strlen(k->command) - 1] == ' ' ? subject : "");
    insert(to->list, kind, &p);
}

void problem_say(const struct problem_sink *to, enum problem_kind kind, const char *subject,
                 const char *format, ...)
{
    va_list args;

    va_start(args, format);
    say(to, kind, subject, format, args);
    va_end(args);
}

void problem_of_node(const struct problem_sink *to, enum problem_kind kind, uint32_t node,
                     const char *format, ...)
{
    char subject[16];
    va_list args;

    snprintf(subject, sizeof subject, "%u", node);
    va_start(args, format);
    say(to, kind, subject, format, args);
    va_end(args);
}

void problem_advise(const struct problem_sink *to, enum problem_kind kind, const char *format, ...)
{
    for (pb_size_t i = 0; i < to->list->problems_count; i++) {
        sluice_v1_Problem *p = &to->list->problems[i];

        if (strcmp(p->code, problem_code(kind)) == 0)
            FORMAT_REST(p->command, sizeof p->command, format);
    }
}

json_t *problems_json(const sluice_v1_ProblemList *list)
{
    return JSON_LIST(p, list->problems,
                     JSON_MAKE(MEMBER("severity", severity_name(p->severity)),
                               FIELDS(p, code, text, view, subject, command)));
}
