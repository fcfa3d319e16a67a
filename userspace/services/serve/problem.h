/*
 * problem.h - the list of all that is wrong with a node and its cluster, the worst first. The node
 * makes it, and `sluice status`, `sluice top` and the web page show it. Exit codes, the metric
 * sluice_problem and its alerts are derived from it (docs/problems.md).
 *
 * problem.c  the kinds of problems, and the list
 * checks.c   finds those of the node; serve/cluster/health.c finds those of the cluster
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_SERVE_PROBLEM_H
#define SLUICE_SERVE_PROBLEM_H

#include <jansson.h>

#include "net/status_list.h"
#include "serve/shares.h"

/* The ClusterStatusRequest for the list. A silent member delays the answer by its timeout. */
#define PROBLEMS_REQUEST                                                                           \
    {                                                                                              \
        .timeout_ms = 500, .problems = true                                                        \
    }

#define PROBLEM_PAUSED_TEXT "events are refused, as PAUSED, until sluice cluster resume"

/* From the worst to the least. */
enum problem_kind {
    PROBLEM_NODE_FAILED,
    PROBLEM_LOGS_DIFFER,
    PROBLEM_NODE_CLONED,
    PROBLEM_NO_LEADER,
    PROBLEM_NO_QUORUM,
    PROBLEM_DISK_FULL,
    PROBLEM_REFUSING,
    PROBLEM_CERTIFICATE_EXPIRED,
    PROBLEM_REGION_DOWN,
    PROBLEM_DEGRADED,
    PROBLEM_LOG_STALLED,
    PROBLEM_LOG_DAMAGED,
    PROBLEM_ARCHIVE_CONTESTED,
    PROBLEM_DATAGRAM_QUEUE_FULL,
    PROBLEM_LEADER_SILENT,
    PROBLEM_TABLE_STOPPED,
    PROBLEM_NODE_DOWN,
    PROBLEM_QUORUM_AT_RISK,
    PROBLEM_FENCED,
    PROBLEM_EPOCH,
    PROBLEM_NODE_NOT_READY,
    PROBLEM_NODE_REMOVED,
    PROBLEM_BOTH_REGIONS_VOTE,
    PROBLEM_DATAGRAMS_QUEUED,
    PROBLEM_SPILL_FULL,
    PROBLEM_SPILL_FAILING,
    PROBLEM_SPILL_DAMAGED,
    PROBLEM_DATAGRAMS_SPILLED,
    PROBLEM_DISK_LOW,
    PROBLEM_DISK_SLOW,
    PROBLEM_LINK_SLOW,
    PROBLEM_MEMORY_SHORT,
    PROBLEM_LATEST_UNSAVED,
    PROBLEM_ALARM,
    PROBLEM_RULE_FAILING,
    PROBLEM_RULE_PAUSED,
    PROBLEM_PROOFS,
    PROBLEM_ARCHIVE_FAILING,
    PROBLEM_TABLE_FAILING,
    PROBLEM_JOB_FAILING,
    PROBLEM_FEED_DOWN,
    PROBLEM_COLLECTOR_UNHEARD,
    PROBLEM_FEED_DISCONNECTED,
    PROBLEM_FEED_SILENT,
    PROBLEM_STREAM_FAILING,
    PROBLEM_STREAM_UNTRACKED,
    PROBLEM_CAP_NEAR,
    PROBLEM_REGION_BEHIND,
    PROBLEM_NODE_BEHIND,
    PROBLEM_DEAD_LETTERS,
    PROBLEM_GAPS,
    PROBLEM_RULE_BEHIND,
    PROBLEM_GROUP_STUCK,
    PROBLEM_GROUP_UNREAD,
    PROBLEM_SUBSCRIPTION_STALLED,
    PROBLEM_NODE_ARCHIVE,
    PROBLEM_NODE_JOB,
    PROBLEM_NODE_JOINING,
    PROBLEM_ARCHIVE_BEHIND,
    PROBLEM_TABLE_BEHIND,
    PROBLEM_TABLE_ROUNDED,
    PROBLEM_REFUSALS,
    PROBLEM_CERTIFICATE_ENDING,
    PROBLEM_CLIENT_CERTIFICATE,
    PROBLEM_TLS_FILES,
    PROBLEM_CANNOT_START,
    PROBLEM_CA_NOT_TRUSTED,
    PROBLEM_IDENTITIES_DIFFER,
    PROBLEM_ISSUER_FAILING,
    PROBLEM_CONFIG_DIFFERS,
    PROBLEM_SET_ASIDE,
    PROBLEM_CLOCK,
    PROBLEM_RETENTION_LIFTED,
    PROBLEM_CERTIFICATE_DUE,
    PROBLEM_FEED_NOTICE,
    PROBLEM_CHANGE,
    PROBLEM_RESTART,
    PROBLEM_VERSIONS,
    PROBLEM_UPGRADE,
    PROBLEM_ONE_VOTER,
    PROBLEM_EVEN_VOTERS,
    PROBLEM_SHARED_ZONE,
    PROBLEM_PRUNED_REMAIN,
    PROBLEM_NOTE,
    PROBLEM_KINDS,
};

/* Takes what is found. */
struct problem_sink {
    sluice_v1_ProblemList *list;
};

void problem_say(const struct problem_sink *to, enum problem_kind kind, const char *subject,
                 const char *format, ...) __attribute__((format(printf, 4, 5)));
/* The same with a node as the subject. */
void problem_of_node(const struct problem_sink *to, enum problem_kind kind, uint32_t node,
                     const char *format, ...) __attribute__((format(printf, 4, 5)));

/* Gives the listed problems of this kind a command that suits the present state. */
void problem_advise(const struct problem_sink *to, enum problem_kind kind, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* PROBLEM_KINDS if there is no such code. */
enum problem_kind problem_kind_of(const char *code);

const char *problem_code(enum problem_kind kind);
const char *problem_severity(enum problem_kind kind); /* "critical", "warning" or "info" */

/* Does it make `sluice cluster status` exit with 1? */
bool problem_is_unhealthy(const sluice_v1_Problem *p);

/* Which nodes must not be stopped while the cluster has a problem. */
enum problem_bar {
    PROBLEM_BARS_NONE,
    PROBLEM_BARS_SUBJECT,    /* it would not come back, or would lose events */
    PROBLEM_BARS_NEIGHBOURS, /* its subject is of no use now, so its region needs its other nodes */
    PROBLEM_BARS_ALL,
};
enum problem_bar problem_bars(enum problem_kind kind);

bool problems_have(const sluice_v1_ProblemList *list, enum problem_kind kind);
/* Is there one of this severity, or a worse one? */
bool problems_reach(const sluice_v1_ProblemList *list, sluice_v1_Problem_Severity severity);
json_t *problems_json(const sluice_v1_ProblemList *list);

/* checks.c. Times are Unix times. */

#define PROBLEMS_GRACE_S 600u /* that the archive and the table get beyond their delay_s_max */

struct problem_limits {
    uint64_t reserve_bytes;      /* with less free space, the disk counts as full */
    uint64_t archive_s, table_s; /* by then they should have an event */
    uint64_t events_due;         /* the log had taken so many archive_s ago; 0: not known */
};

void problems_check_node(const struct problem_sink *to, const sluice_v1_StatusResponse *s,
                         const struct status_list *list,
                         const sluice_v1_ClusterStatusResponse *cluster,
                         const struct problem_limits *limits, uint64_t now_ns);
void problems_check_rule(const struct problem_sink *to, const sluice_v1_RuleState *r,
                         uint64_t letters, uint64_t now_ns);
/* Has a share not moved for so long that its lag decides whether it is a problem? */
bool problems_is_still(struct shares s, uint64_t now_ns);
/* node_lag_ns: how far this node may be behind its cluster; UINT64_MAX: not known. */
void problems_check_subscription(const struct problem_sink *to, struct shares s, uint64_t now_ns,
                                 uint64_t node_lag_ns);
/* The figures are those of the last minute. */
void problems_check_refusals(const struct problem_sink *to, double refused, double taken);

#endif
