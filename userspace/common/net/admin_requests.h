/*
 * admin_requests.h - the table of the requests of admin.proto.
 *
 * The table is a macro, so that each layer takes only the columns that it may use: net/ takes the
 * numbers and messages, serve/ the roles, classes and words, and daemon/ its handlers.
 *
 * A row begins with the request's name, its number and member in AdminRequest, its message, and its
 * handler. The admin server itself has the handlers of SERVED rows. Those of WAITS rows are the
 * daemon's, and may wait for other nodes, each on a thread of its own. Such a row also has the body
 * and the message of its answer. The rest of a row sets members of struct admin_row
 * (serve/admin/admin.h). A row that names no role is refused to everybody.
 */
#ifndef SLUICE_NET_ADMIN_REQUESTS_H
#define SLUICE_NET_ADMIN_REQUESTS_H

/* In the order of their numbers. Readers may ask for nothing that changes something, or that says
 * more than the log: files, dropped datagrams. */
#define ADMIN_REQUESTS(SERVED, WAITS)                                                              \
    SERVED(STATUS, 1, status, StatusRequest, status_answer, .role = ADMIN_READERS,                 \
           .class = ADMIN_INLINE)                                                                  \
    SERVED(LEDGER, 2, ledger, LedgerRequest, ledger_answer, .role = ADMIN_READERS,                 \
           .class = ADMIN_INLINE)                                                                  \
    SERVED(GET, 3, get, GetRequest, get_answer, .role = ADMIN_READERS, .class = ADMIN_INLINE,      \
           .reads = "get ", .detail = describe_event)                                              \
    SERVED(TAIL, 4, tail, TailRequest, tail_begin, .role = ADMIN_READERS, .class = ADMIN_STREAM,   \
           .reads = "tail")                                                                        \
    SERVED(SETTINGS, 5, settings, SettingsRequest, settings_answer, .role = ADMIN_READERS,         \
           .class = ADMIN_INLINE)                                                                  \
    WAITS(SETTING_SET, 6, setting_set, SettingSetRequest, pipeline_set, SETTING,                   \
          sluice_v1_SettingEntry, .role = ADMIN_ADMINS, .class = ADMIN_WORK,                       \
          .changes = describe_change)                                                              \
    SERVED(CONFIG_SHOW, 7, config_show, ConfigShowRequest, config_answer, .role = ADMIN_ADMINS,    \
           .class = ADMIN_INLINE)                                                                  \
    SERVED(XDP_STATUS, 8, xdp_status, XdpStatusRequest, xdp_status_answer, .role = ADMIN_READERS,  \
           .class = ADMIN_INLINE)                                                                  \
    SERVED(POLICY_TEST, 9, policy_test, PolicyTestRequest, policy_test_answer,                     \
           .role = ADMIN_ADMINS, .class = ADMIN_INLINE)                                            \
    SERVED(TAP, 10, tap, TapRequest, tap_begin, .role = ADMIN_ADMINS, .class = ADMIN_STREAM,       \
           .reads = "tap")                                                                         \
    WAITS(CLUSTER_STATUS, 11, cluster_status, ClusterStatusRequest, pipeline_cluster_status,       \
          CLUSTER_STATUS, sluice_v1_ClusterStatusResponse, .role = ADMIN_READERS,                  \
          .class = ADMIN_LOOK)                                                                     \
    WAITS(CLUSTER_INIT, 12, cluster_init, ClusterInitRequest, pipeline_cluster_init, CLUSTER_DONE, \
          sluice_v1_ClusterDone, .role = ADMIN_ADMINS, .class = ADMIN_CHANGE,                      \
          .changes = describe_change)                                                              \
    WAITS(CLUSTER_CHANGE, 13, cluster_change, MembershipRequest, pipeline_cluster_change,          \
          CLUSTER_DONE, sluice_v1_ClusterDone, .role = ADMIN_ADMINS, .class = ADMIN_CHANGE,        \
          .changes = describe_change)                                                              \
    WAITS(READ_POINT, 14, read_point, ReadPointRequest, pipeline_read_point, READ_POINT,           \
          sluice_v1_ReadPoint, .role = ADMIN_READERS, .class = ADMIN_LOOK)                         \
    WAITS(RECOVERY, 15, recovery, RecoveryRequest, pipeline_recovery, CLUSTER_DONE,                \
          sluice_v1_ClusterDone, .role = ADMIN_ADMINS, .class = ADMIN_CHANGE,                      \
          .changes = describe_change)                                                              \
    SERVED(QUERY, 16, query, QueryRequest, query_begin, .role = ADMIN_READERS,                     \
           .class = ADMIN_STREAM, .reads = "query", .detail = describe_query)                      \
    SERVED(TAIL_WHERE, 17, tail_where, TailRequest, tail_begin, .role = ADMIN_READERS,             \
           .class = ADMIN_STREAM, .reads = "tail")                                                 \
    WAITS(SUBSCRIPTIONS, 18, subscriptions, SubscriptionsRequest, pipeline_subscriptions,          \
          SUBSCRIPTIONS, sluice_v1_SubscriptionsResponse, .role = ADMIN_READERS,                   \
          .class = ADMIN_LOOK)                                                                     \
    WAITS(SUBSCRIPTION_SET, 19, subscription_set, SubscriptionSetRequest,                          \
          pipeline_subscription_set, SUBSCRIPTIONS, sluice_v1_SubscriptionsResponse,               \
          .role = ADMIN_ADMINS, .class = ADMIN_WORK, .changes = describe_change)                   \
    WAITS(PRUNE, 20, prune, PruneRequest, pipeline_prune, PRUNE, sluice_v1_PruneResponse,          \
          .role = ADMIN_ADMINS, .class = ADMIN_WORK, .changes = describe_change)                   \
    WAITS(RULE, 21, rule, RuleRequest, pipeline_rule, RULE, ADMIN_ENCODED, .role = ADMIN_ADMINS,   \
          .class = ADMIN_WORK, .changes = describe_change)                                         \
    WAITS(ARCHIVE, 22, archive, ArchiveRequest, pipeline_archive, ARCHIVE,                         \
          sluice_v1_ArchiveResponse, .role = ADMIN_ADMINS, .class = ADMIN_WORK,                    \
          .changes = describe_change)                                                              \
    WAITS(GAPS, 23, gaps, GapsRequest, pipeline_gaps, GAPS, sluice_v1_GapsResponse,                \
          .role = ADMIN_READERS, .class = ADMIN_LOOK)                                              \
    WAITS(GAPS_ACCEPT, 24, gaps_accept, GapsAcceptRequest, pipeline_gaps_accept, GAPS,             \
          sluice_v1_GapsResponse, .role = ADMIN_ADMINS, .class = ADMIN_WORK,                       \
          .changes = describe_change)                                                              \
    WAITS(TABLE, 25, table, TableRequest, pipeline_table, TABLE, sluice_v1_TableResponse,          \
          .role = ADMIN_ADMINS, .class = ADMIN_WORK, .changes = describe_change)                   \
    WAITS(PROOF, 30, proof, ProofRequest, pipeline_proof, PROOF, ADMIN_ENCODED,                    \
          .role = ADMIN_READERS, .class = ADMIN_LOOK)                                              \
    WAITS(SIGNED, 31, signed_list, SignedRequest, pipeline_signed, SIGNED, ADMIN_ENCODED,          \
          .role = ADMIN_READERS, .class = ADMIN_LOOK)                                              \
    WAITS(AUDIT, 32, audit, AuditRequest, pipeline_audit, AUDIT, ADMIN_ENCODED,                    \
          .role = ADMIN_ADMINS, .class = ADMIN_LOOK, .command = "audit list",                      \
          .shows = "the audit trail")                                                              \
    WAITS(WHY, 33, why, WhyRequest, pipeline_why, WHY, ADMIN_ENCODED, .role = ADMIN_READERS,       \
          .class = ADMIN_LOOK, .reads = "why")                                                     \
    WAITS(WAIT, 34, wait, WaitRequest, pipeline_wait, WAIT, sluice_v1_WaitResponse,                \
          .role = ADMIN_READERS, .class = ADMIN_LOOK)                                              \
    WAITS(WITHDRAW, 35, withdraw, WithdrawRequest, pipeline_withdraw, WITHDRAW, ADMIN_ENCODED,     \
          .role = ADMIN_ADMINS, .class = ADMIN_WORK, .changes = describe_change)                   \
    SERVED(STATUS_PAGE, 36, status_page, StatusPageRequest, status_page_answer,                    \
           .role = ADMIN_READERS, .class = ADMIN_INLINE)                                           \
    WAITS(SUBSCRIPTION_RELEASE, 40, subscription_release, SubscriptionReleaseRequest,              \
          pipeline_subscription_release, SUBSCRIPTIONS, sluice_v1_SubscriptionsResponse,           \
          .role = ADMIN_ADMINS, .class = ADMIN_WORK, .changes = describe_change)                   \
    WAITS(SUBSCRIPTION_SKIP, 41, subscription_skip, SubscriptionSkipRequest,                       \
          pipeline_subscription_skip, SUBSCRIPTIONS, sluice_v1_SubscriptionsResponse,              \
          .role = ADMIN_ADMINS, .class = ADMIN_WORK, .changes = describe_change)                   \
    WAITS(SUBSCRIPTION_COPY, 42, subscription_copy, SubscriptionCopyRequest,                       \
          pipeline_subscription_copy, SUBSCRIPTIONS, sluice_v1_SubscriptionsResponse,              \
          .role = ADMIN_ADMINS, .class = ADMIN_WORK, .changes = describe_change)

/* Subcommands whose role, class or words are not those of their request. A row has a name, the
 * request, a condition on the request r, and members of struct admin_row. The first one that holds
 * applies, and inherits nothing. */
#define ADMIN_SUBCOMMANDS(ROW)                                                                     \
    ROW(RECOVERY_LOOK, RECOVERY,                                                                   \
        r->recovery.kind == sluice_v1_RecoveryRequest_Kind_ORPHANS || r->recovery.dry_run,         \
        .role = ADMIN_ADMINS, .class = ADMIN_WORK, .changes = describe_change)                     \
    ROW(RULE_LIST, RULE,                                                                           \
        r->rule.kind == sluice_v1_RuleRequest_Kind_LIST && r->rule.name[0] == '\0',                \
        .role = ADMIN_READERS, .class = ADMIN_WORK)                                                \
    ROW(RULE_SHOW, RULE, r->rule.kind == sluice_v1_RuleRequest_Kind_LIST, .role = ADMIN_ADMINS,    \
        .class = ADMIN_WORK, .command = "rule show", .shows = "the definition of a rule")          \
    ROW(RULE_TRACE, RULE, r->rule.kind == sluice_v1_RuleRequest_Kind_TRACE, .role = ADMIN_ADMINS,  \
        .class = ADMIN_WORK, .reads = "rule trace", .command = "rule trace",                       \
        .shows = "the steps of a rule")                                                            \
    ROW(RULE_STEPS, RULE, r->rule.kind == sluice_v1_RuleRequest_Kind_STEPS,                        \
        .role = ADMIN_HTTP_READERS, .class = ADMIN_WORK)                                           \
    ROW(RULE_LETTERS, RULE, r->rule.kind == sluice_v1_RuleRequest_Kind_LETTERS,                    \
        .role = ADMIN_HTTP_READERS, .class = ADMIN_WORK, .reads = "deadletter list")               \
    ROW(SCHEMA_LIST, RULE, r->rule.kind == sluice_v1_RuleRequest_Kind_SCHEMA_LIST,                 \
        .role = ADMIN_READERS, .class = ADMIN_WORK)                                                \
    ROW(WITHDRAW_LIST, WITHDRAW, r->withdraw.kind == sluice_v1_WithdrawRequest_Kind_LIST,          \
        .role = ADMIN_READERS, .class = ADMIN_LOOK)                                                \
    ROW(QUERY_WITHDRAWN, QUERY, r->query.withdrawal != 0, .role = ADMIN_ADMINS,                    \
        .class = ADMIN_STREAM, .reads = "query", .detail = describe_query,                         \
        .command = "query --withdrawal", .shows = "withdrawn events")                              \
    ROW(PROOF_OF_EVENT, PROOF, r->proof.has_event, .role = ADMIN_READERS, .class = ADMIN_LOOK,     \
        .reads = "audit prove ", .detail = describe_event)

/* Stands for the kind of rows that a user of the table does not need. */
#define ADMIN_SKIP(...)

/* Field numbers of AdminResponse, in their order. */
enum admin_response_body {
    ADMIN_BODY_NONE = 0,
    ADMIN_BODY_STATUS = 4,
    ADMIN_BODY_LEDGER = 5,
    ADMIN_BODY_EVENT = 6,
    ADMIN_BODY_SETTINGS = 7,
    ADMIN_BODY_SETTING = 8,
    ADMIN_BODY_CONFIG = 9,
    ADMIN_BODY_XDP_STATUS = 10,
    ADMIN_BODY_POLICY_TEST = 11,
    ADMIN_BODY_TAP_SAMPLE = 12,
    ADMIN_BODY_CLUSTER_STATUS = 13,
    ADMIN_BODY_CLUSTER_DONE = 14,
    ADMIN_BODY_READ_POINT = 15,
    ADMIN_BODY_QUERY_COUNT = 16,
    ADMIN_BODY_QUERY_BAR = 17,
    ADMIN_BODY_QUERY_END = 18,
    ADMIN_BODY_SUBSCRIPTIONS = 19,
    ADMIN_BODY_PRUNE = 20,
    ADMIN_BODY_RULE = 21,
    ADMIN_BODY_ARCHIVE = 22,
    ADMIN_BODY_GAPS = 23,
    ADMIN_BODY_TABLE = 24,
    ADMIN_BODY_PROOF = 30,
    ADMIN_BODY_SIGNED = 31,
    ADMIN_BODY_AUDIT = 32,
    ADMIN_BODY_WHY = 33,
    ADMIN_BODY_WAIT = 34,
    ADMIN_BODY_WITHDRAW = 35,
    ADMIN_BODY_STATUS_PAGE = 36,
    ADMIN_BODY_QUERY_PROGRESS = 37,
    ADMIN_BODY_TAIL_HEARTBEAT = 40,
    ADMIN_BODY_QUERY_OUTPUT = 41,
    ADMIN_BODIES_END
};

#endif
