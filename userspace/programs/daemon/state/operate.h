/*
 * operate.h - answers to operators: status, settings, members, recovery, XDP.
 *
 * The admin server asks these questions (serve/admin/admin.h), on its own thread, unless a function
 * says otherwise.
 */
#ifndef SLUICE_DAEMON_STATE_OPERATE_H
#define SLUICE_DAEMON_STATE_OPERATE_H

#include "base/format_rest.h"
#include "daemon/state/pipeline_internal.h"
#include "serve/shares.h"
#include "store/gaps/gaps.h"

/* Writes the sentence, and returns the code. */
__attribute__((format(printf, 3, 4))) static inline int refuse(char error[ADMIN_ERROR_BYTES],
                                                               int code, const char *format, ...)
{
    assert(code < 0);
    FORMAT_REST(error, ADMIN_ERROR_BYTES, format);
    return code;
}

/* Fill in a server's source, which reads with `committed`; the second one only its part about
 * XDP. */
void pipeline_admin_source(struct pipeline *p, struct committed *committed,
                           struct admin_source *ret);
void pipeline_xdp_source(struct admin_source *ret);
/* operate_settings.c: admin_source.settings(). */
int pipeline_list_settings(void *arg, bool history, admin_setting_fn each, void *each_arg);
/* The same, but the history has only the changes that are in memory. Any thread. */
int pipeline_recent_settings(void *arg, bool history, admin_setting_fn each, void *each_arg);

/* Reads the change of a setting at that index. */
int pipeline_read_setting(struct committed *log, uint64_t index, sluice_v1_Setting *ret);
/* Copies the settings that this node has applied. Waits for the cluster thread. */
int pipeline_settings(struct pipeline *p, struct settings *ret);
/* Lets a reconcile ask for the names of the users' types. */
void pipeline_give_names(struct pipeline *p, struct sieve *sieve);
/* Commits a change that was checked in this epoch, in the asker's name. Returns its
 * index, or a negative errno with a sentence, also if it has had no effect. */
int64_t pipeline_commit_setting(struct pipeline *p, uint64_t epoch, sluice_v1_Setting *change,
                                const struct admin_asker *asker, char sentence[LOG_ERROR_BYTES]);

/* operate_node.c: a job as the status shows it. */
void pipeline_put_job(const struct job_status *s, sluice_v1_JobStatus *ret);

/* operate_ledger.c: as admin_source.ledger. */
void pipeline_answer_ledger(void *arg, sluice_v1_LedgerResponse *r);
/* operate_ledger.c: adds a count to a list of at most max. */
void pipeline_add_count(sluice_v1_LedgerDrop *list, pb_size_t *n, size_t max, const char *name,
                        uint64_t count);
/* operate_ledger.c: "trade", "type 70", "unknown". */
void pipeline_type_name(const struct settings *s, unsigned type, char *ret, size_t bytes);

/* operate_xdp.c: its parts of status ("native on eth0 (4 queues)") and ledger. */
void pipeline_xdp_line(struct pipeline *p, char *ret, size_t bytes);
void pipeline_xdp_ledger(struct pipeline *p, const struct ledger *run, const struct ledger *all,
                         sluice_v1_XdpLedger *r);

/* The handlers of the requests that may wait (net/admin_requests.h), as operate(). Any thread. */
#define OPERATE_HANDLER(name, number, member, message, handler, body, answer, ...)                 \
    int handler(struct pipeline *p, const sluice_v1_##message *request,                            \
                const struct admin_asker *asker, answer *ret, char error[ADMIN_ERROR_BYTES]);
ADMIN_REQUESTS(ADMIN_SKIP, OPERATE_HANDLER)

/* operate_cluster.c: the admin server's operate(), on any thread; its part of status. */
int pipeline_operate(void *arg, const struct admin_request *request,
                     const struct admin_asker *asker, union admin_operation_answer *ret,
                     char error[ADMIN_ERROR_BYTES]);
void pipeline_peers(struct pipeline *p, sluice_v1_StatusResponse *r);
/* Adds what this node knows of the other region. Any thread. */
void pipeline_region(struct pipeline *p, sluice_v1_StatusResponse *r, sluice_v1_NodeFacts *facts);
/* Why events are refused by a setting, in a sentence; empty: they are not. Any thread. */
void pipeline_refusal(struct pipeline *p, char *ret, size_t bytes);

/* actor.c: names the person who asks, for the log. */
void pipeline_actor(const struct pipeline *p, const struct admin_asker *asker, char *ret,
                    size_t bytes);

/* operate_endpoints.c: its part of status: the environment's name, and where this node listens. */
void pipeline_endpoints(const struct pipeline *p, sluice_v1_StatusResponse *r);

/* operate_subscription.c: lists the named subscriptions. */
enum lag_detail { LAGS_NONE, LAGS_OF_LOG, LAGS_OWN /* as well */ };
int pipeline_subscriptions_each(struct pipeline *p, enum lag_detail lags,
                                void (*each)(void *arg, struct shares s), void *arg,
                                char error[ADMIN_ERROR_BYTES]);

/* operate_retention.c: what the log does not keep any more. */
#define RETENTION_MEMBERS_NS (2 * NS_PER_S) /* until the others have answered */

struct retention_turn {
    struct cluster_status cluster;
    uint64_t first; /* where the log begins so far */
    struct plan plan;
    struct packing packing;
};

/* Also for the status. -EAGAIN: the log is not open, or its segments have changed meanwhile. */
int retention_plan(struct pipeline *p, struct retention_turn *ret);
/* The time of a record. Leaves *ret_ns as it is if the record cannot be read at once. */
void retention_find_time(const struct pipeline *p, uint64_t index, uint64_t *ret_ns);
/* Does the log need a record, so that its time goes on and events expire? */
bool retention_wants_record(struct pipeline *p, const struct retention_turn *t);
/* Adds the members' disks to the facts, and returns whether one is full. */
bool retention_ask_disks(struct pipeline *p, struct plan_facts *f);
/* The highest beginning that a member has from a prune which a failover has cut, or 0. */
uint64_t retention_ask_unpruned(struct pipeline *p, uint64_t epoch);
/* Completes the entry, and returns as cluster_begins(). Unless it is for want of room, it refuses a
 * beginning that would end signing. */
int64_t retention_propose(struct pipeline *p, uint64_t epoch, sluice_v1_Begins *b, bool wants_room,
                          char sentence[LOG_ERROR_BYTES]);
void retention_status(struct pipeline *p, sluice_v1_StatusResponse *r);

struct segments;

/* operate_archive.c: its parts of status. The first one gives the disk's forecast a sample, from a
 * turn of retention with its plan and the limits that it keeps. packs: this node packs. */
void pipeline_note_disk(struct pipeline *p, const struct retention_turn *t,
                        const struct settings *s, const struct segments *segments, bool packs);
void pipeline_archive_status(struct pipeline *p, sluice_v1_StatusResponse *r);

/* operate_proof.c: adds the tree's frontier to a new beginning, if known. Returns false if the
 * signed tree would end there. */
bool pipeline_note_frontier(struct pipeline *p, const struct record_source *log,
                            sluice_v1_Begins *b);

/* operate_gaps.c: its parts of status, of the ledger and of admin_source. The first one returns
 * false if the cluster has never tracked a producer. */
bool pipeline_gaps_status(struct pipeline *p, sluice_v1_GapsStatus *ret);
void pipeline_gaps_feeds(struct pipeline *p, sluice_v1_StatusResponse *ret);
uint32_t pipeline_gaps_count(void *arg, const struct gaps_question *q);
int pipeline_gaps_copy(void *arg, struct cluster_gaps *ret);
/* Writes a LOG_GAPS, and waits until this node has applied it. */
int pipeline_gaps_commit(struct pipeline *p, struct gaps_entry *entry, size_t bytes,
                         uint64_t timeout_ns, char error[ADMIN_ERROR_BYTES]);

/* rule/: rules, alarms and dead letters; their parts of status. */
void pipeline_rules_status(struct pipeline *p, sluice_v1_StatusResponse *r);
/* As RulesStatus.waiting_ns. */
uint64_t pipeline_rules_waiting_ns(struct pipeline *p);

/* operate_problems.c: adds the list of problems to the members' status. It may wait. */
int pipeline_problems(struct pipeline *p, sluice_v1_ClusterStatusResponse *cluster,
                      char error[ADMIN_ERROR_BYTES]);

/* view/: the HTTP server's view(), on a task's thread. */
int pipeline_view(void *arg, const char *path, const char *query, FILE *out,
                  char error[ADMIN_ERROR_BYTES]);

/* manifest.c: writes the manifest into done->manifest, from the other members of done. Only with
 * TLS. Returns 0, or an error if there is none, or if it could not be kept. */
int manifest_of_failover(struct pipeline *p, const sluice_v1_RecoveryRequest *asked,
                         sluice_v1_ClusterDone *done);
int manifest_of_losses(struct pipeline *p, bool complete, sluice_v1_ClusterDone *done);
/* Raises the committed part of each of done->orphans to what all files together show, as the
 * manifest counts it. A file's own figure is too low if its node had restarted before the cut. */
void manifest_count_committed(sluice_v1_ClusterDone *done);
/* Waits for the records that this node's receipts have named; with an index, only for that one.
 * Returns false if they do not come in time. */
static inline bool pipeline_await_receipts(struct pipeline *p, uint64_t index)
{
    const uint64_t receipted = cluster_receipted_index(p->cluster);

    return index > receipted ||
           cluster_wait_receipted(p->cluster, index ?: receipted, CLUSTER_RECEIPTED_NS) == 0;
}
/* Waits until this node has applied all that the leader has committed. */
int pipeline_barrier(struct pipeline *p, char error[ADMIN_ERROR_BYTES]);

/* operate_caps.c: as `caps` of struct admin_source. */
void pipeline_caps(void *arg, struct caps *ret);

#endif
