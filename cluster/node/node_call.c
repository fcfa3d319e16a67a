/*
 * node_call.c - answers the requests of operators and of other nodes: status, settings, members, a
 * barrier. Any node can be asked. It passes requests for the leader on.
 *
 * A request from elsewhere (a CALL) is answered by its REPLY, one of this process by a struct ask,
 * for which a thread waits.
 */
#include "cluster/node/node_call.h"

#include <assert.h>
#include <errno.h>
#include <pb_decode.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>

#include "cluster/failover/orphan.h"
#include "cluster/peers/peer.h"
#include "cluster/repair/repair.h"
#include "cluster/failover/failover.h"
#include "cluster/node/digests.h"
#include "cluster/node/file_loan.h"
#include "cluster/node/followed.h"
#include "cluster/node/stub_loan.h"
#include "cluster/node/table_lease.h"
#include "cluster/node/node.h"
#include "net/fault.h"
#include "net/trades/trade_lease.h"

/* --- answers ------------------------------------------------------------------------------------
 */

int node_reply_decode(sluice_v1_NodeReply *ret, const struct peer_answer *a)
{
    pb_istream_t in = pb_istream_from_buffer(a->body, a->bytes);

    *ret = (sluice_v1_NodeReply)sluice_v1_NodeReply_init_zero;
    if (!a->there) { /* says what is wrong with the connection */
        snprintf(ret->sentence, sizeof ret->sentence, "%.*s", (int)a->bytes, (const char *)a->body);
        return a->status;
    }
    if (pb_decode(&in, sluice_v1_NodeReply_fields, ret))
        return a->status;
    *ret = (sluice_v1_NodeReply)sluice_v1_NodeReply_init_zero;
    snprintf(ret->sentence, sizeof ret->sentence, "its answer cannot be read");
    return -EBADMSG;
}

void node_answer(const struct node_caller *to, int status, const sluice_v1_NodeReply *reply)
{
    uint8_t bytes[sluice_v1_NodeReply_size];
    size_t n;

    if (to->ask != NULL) {
        ask_answered(to->ask, status, reply);
        return;
    }
    n = cluster_encode(bytes, sizeof bytes, sluice_v1_NodeReply_fields, reply);
    peers_reply(to->c->peers, &to->remote, status, bytes, n);
}

void node_refuse(const struct node_caller *to, int status, const char *format, ...)
{
    sluice_v1_NodeReply reply = { .kind = FAULT_KIND(OTHER) };
    va_list args;

    va_start(args, format);
    vsnprintf(reply.sentence, sizeof reply.sentence, format, args);
    va_end(args);
    node_answer(to, status, &reply);
}

static void refuse_unknown(const struct node_caller *to)
{
    sluice_v1_NodeReply reply = { .kind = FAULT_KIND(UNKNOWN_REQUEST) };

    snprintf(reply.sentence, sizeof reply.sentence, "node %u does not know this request",
             to->c->config.node);
    node_answer(to, -EOPNOTSUPP, &reply);
}

struct node_caller *node_keep_caller(const struct node_caller *to)
{
    struct node_caller *kept = malloc(sizeof *kept);

    if (kept != NULL)
        *kept = *to;
    else
        node_refuse(to, -ENOMEM, "out of memory");
    return kept;
}

size_t node_request_encode(const sluice_v1_NodeRequest *request,
                           uint8_t ret[sluice_v1_NodeRequest_size])
{
    return cluster_encode(ret, sluice_v1_NodeRequest_size, sluice_v1_NodeRequest_fields, request);
}

/* --- status -------------------------------------------------------------------------------------
 */

static const char *role_of(const struct cluster *c)
{
    if (c->repairing)
        return "repairing";
    if (c->log == NULL || c->state.copied)
        return "waiting";
    if (c->fenced)
        return "fenced";
    return consensus_leads(c) ? "leader" : "follower";
}

void node_tell_members(const struct member *m, int n, sluice_v1_Member ret[CLUSTER_MEMBERS_MAX],
                       pb_size_t *ret_n)
{
    *ret_n = 0;
    for (int i = 0; i < n; i++) {
        sluice_v1_Member *to = &ret[*ret_n];

        to->node = m[i].node;
        to->voter = m[i].role == MEMBER_VOTER;
        if (member_format(&m[i], to->address) == NULL)
            (*ret_n)++;
    }
}

const char *node_note(const struct cluster *c)
{
    if (c->log == NULL && node_waits(c))
        return c->beginning->note;
    return c->repairing || c->recovery->note[0] == '\0' ? c->repair->note : c->recovery->note;
}

static sluice_v1_FaultKind node_note_kind(const struct cluster *c)
{
    if (node_note(c) == c->recovery->note && c->recovery->rewind.unpruned != 0)
        return FAULT_KIND(PRUNE_TAKEN_BACK);
    if (node_note(c) == c->repair->note && repair_is_pending(c))
        return FAULT_KIND(LOG_DAMAGED);
    return FAULT_KIND(OTHER);
}

static void tell_shared(const struct cluster_config *config, sluice_v1_NodeStatus *ret)
{
    char *url = ret->shared.archive_url;

    ret->has_shared = true;
    snprintf(ret->shared.environment, sizeof ret->shared.environment, "%s",
             config->environment ?: "");
    snprintf(url, sizeof ret->shared.archive_url, "%s", config->archive_url ?: "");
    for (size_t n = strlen(url); n > 1 && url[n - 1] == '/'; n--)
        url[n - 1] = '\0';
    ret->has_access = config->access != NULL;
    if (ret->has_access)
        config->access(config->access_arg, &ret->access);
    ret->has_homes = config->homes != NULL;
    if (ret->has_homes)
        ret->homes = *config->homes;
}

static void tell_needs(const struct cluster *c, sluice_v1_NodeStatus *ret)
{
    ret->has_needs = true;
    ret->needs = c->needs;
    if (c->config.datagrams != NULL)
        c->config.datagrams(c->config.datagrams_arg, &ret->needs);
}

void node_tell_status(struct cluster *c, sluice_v1_NodeStatus *ret)
{
    const struct cluster_peering *peering = c->config.peering;
    struct member member[CLUSTER_MEMBERS_MAX];
    struct tls_context *tls = peering != NULL ? peering->tls : c->config.tls;
    int64_t free_bytes = c->disk->ops->free_bytes(c->disk);
    struct statvfs disk;

    *ret = (sluice_v1_NodeStatus)sluice_v1_NodeStatus_init_zero;
    ret->node = c->config.node;
    ret->region = c->config.region;
    ret->term = c->state.term;
    ret->epoch = c->state.term >> CLUSTER_EPOCH_SHIFT;
    ret->unix_ns = node_unix_ns(c);
    ret->peer_version = PEER_VERSION_MAX;
    ret->copies =
        c->state.copied ? sluice_v1_NodeStatus_Copies_HAS_ONE : sluice_v1_NodeStatus_Copies_KNOWN;
    ret->disk_free_bytes = free_bytes > 0 ? (uint64_t)free_bytes : 0;
    if (statvfs(c->config.dir, &disk) == 0)
        ret->disk_bytes = (uint64_t)(disk.f_blocks - disk.f_bfree + disk.f_bavail) * disk.f_frsize;
    memcpy(ret->directory_id, c->state.directory_id, sizeof ret->directory_id);
    snprintf(ret->role, sizeof ret->role, "%s", role_of(c));
    snprintf(ret->version, sizeof ret->version, "%s", c->config.version ? c->config.version : "");
    if (peering != NULL) {
        snprintf(ret->zone, sizeof ret->zone, "%s", peering->zone);
        snprintf(ret->address, sizeof ret->address, "%s",
                 peering->advertise[0] != '\0' ? peering->advertise : peering->listen);
    }
    if (tls != NULL)
        peers_tell_tls(tls, ret);
    tell_shared(&c->config, ret);
    tell_needs(c, ret);
    peers_tell_clones(c->peers, ret);
    ret->events_set_aside = orphan_open_events(c->config.dir);
    reconcile_tell_progress(c, ret);
    snprintf(ret->note, sizeof ret->note, "%s", node_note(c));
    ret->note_kind = node_note_kind(c);
    if (ret->note[0] == '\0')
        ret->note_kind = node_describe_delay(c, ret->note);
    if (c->log != NULL || c->repairing)
        memcpy(ret->cluster_id, c->state.cluster_id, sizeof ret->cluster_id);
    if (c->log == NULL)
        return;
    /* 0 means "not known", but the oldest logs name no version. */
    ret->writes_version = c->have_genesis ? atomic_load(&c->writes) ?: 1 : 0;
    ret->first_index = log_first_index(c->log);
    ret->archived_first = archived_first(c);
    ret->last_index = log_last_index(c->log);
    ret->persisted_index = log_persisted_index(c->log);
    ret->commit_index = c->commit_index;
    ret->applied_index = c->applied_index;
    ret->log_bytes = log_disk_bytes(c->log);
    ret->content_bytes = log_content_bytes(c->log);
    ret->disk_full = node_disk_is_full(c);
    ret->last_time_ns = c->last_time_ns;
    ret->leader = c->state.copied ? 0 : consensus_leader(c); /* alone, it takes nothing yet */
    ret->region_index = c->engine->region.index;
    log_digest(c->log, ret->digest);
    node_tell_members(member, consensus_newest_members(c, member), ret->members,
                      &ret->members_count);
    change_tell_status(c, ret->change, sizeof ret->change);
    joining_tell_status(c, ret);
    if (c->state.copied && !log_has_room(c->log))
        snprintf(ret->change, sizeof ret->change,
                 "begin with the copied log: the disk of node %u is full", c->config.node);
    ret->still_ms = lag_still_ms(c);
    ret->behind_ms = lag_behind_ms(c);
    ret->end_time_ns = log_last_time_ns(c->log);
    ret->archive_problem = atomic_load(&c->archive_problem);
    ret->differs_from = c->differs_from;
    ret->differs_at = c->differs_at;
    ret->lost_node = confirmed_lost_node(c);
}

static void do_status(const struct node_caller *to, const sluice_v1_NodeStatusRequest *request)
{
    sluice_v1_NodeReply reply = sluice_v1_NodeReply_init_zero;

    reply.has_status = true;
    reply.has_figures = to->c->figures.run != 0;
    reply.figures = to->c->figures;
    reply.unpruned = to->c->raft_open ? to->c->recovery->rewind.unpruned : 0;
    reply.claims_count = CLUSTER_CLAIM_KINDS;
    pthread_mutex_lock(&to->c->lock);
    memcpy(reply.claims, to->c->claims, sizeof reply.claims);
    pthread_mutex_unlock(&to->c->lock);
    node_tell_status(to->c, &reply.status);
    if (request->beginning)
        found_tell(to->c, &reply.status);
    node_answer(to, 0, &reply);
}

/* --- what the leader does -----------------------------------------------------------------------
 */

/* A failover may have cut all that a request was computed from. */
bool node_shares_epoch(const struct node_caller *to)
{
    if (to->epoch == 0 || to->epoch == to->c->state.term >> CLUSTER_EPOCH_SHIFT)
        return true;
    node_refuse(to, -ESTALE, "a failover has begun another epoch meanwhile: ask again");
    return false;
}

/* A node's certificate does not allow changes to a cluster, because nodes of other clusters and
 * removed nodes have one, too. Such nodes may ask for this node's identity, or give it a beginning
 * while it waits. */
bool node_leads(const struct node_caller *to)
{
    struct cluster *c = to->c;

    if (to->ask == NULL && !to->remote.member && c->log != NULL && consensus_leads(c)) {
        node_refuse(to, -EACCES, "node %u is not a member of this cluster", to->remote.node);
        return false;
    }
    if (c->log != NULL && consensus_leads(c) && c->lead == LEAD_READY)
        return node_shares_epoch(to);
    if (c->repairing)
        node_refuse(to, -EAGAIN, "node %u is repairing its log", c->config.node);
    else if (c->log == NULL)
        node_refuse(to, -ENXIO, "node %u belongs to no cluster yet", c->config.node);
    else if (c->fenced)
        node_refuse(to, -ESTALE, "node %u is %s; ask a node of the active region", c->config.node,
                    c->recovery->note);
    else if (consensus_leads(c))
        node_refuse(to, -EAGAIN,
                    "node %u has just begun to lead, and must first commit earlier entries",
                    c->config.node);
    else if (consensus_leader(c) == 0)
        node_refuse(to, -EAGAIN, "node %u knows of no leader", c->config.node);
    else
        node_refuse(to, -EAGAIN, "node %u does not lead", c->config.node);
    return false;
}

/* Answers a kept caller with an index or an error, and frees it. */
static void answer_index(void *arg, int64_t index_or_error, const char *sentence)
{
    struct node_caller *to = arg;
    sluice_v1_NodeReply reply = sluice_v1_NodeReply_init_zero;

    if (index_or_error > 0)
        reply.index = (uint64_t)index_or_error;
    reply.fence = to->fence;
    snprintf(reply.sentence, sizeof reply.sentence, "%s", sentence);
    node_answer(to, index_or_error > 0 ? 0 : (int)index_or_error, &reply);
    free(to);
}

static void on_committed(struct proposal *p, int64_t index_or_error)
{
    answer_index(p->arg, index_or_error,
                 index_or_error > 0 ? ""
                                    : "another node leads now; the change may be committed anyway");
}

/* Returns true if the request was passed on. Otherwise it was answered. */
static bool propose(const struct node_caller *to, enum log_type type, const void *bytes, size_t n)
{
    struct proposal *p;
    struct node_caller *kept;
    int e;

    if (!node_leads(to))
        return false;
    assert(to->c->log != NULL && n <= PEER_PAYLOAD_MAX);
    p = proposal_new(type, bytes, n);
    kept = malloc(sizeof *kept);
    if (p == NULL || kept == NULL) {
        proposal_free(p);
        free(kept);
        node_refuse(to, -ENOMEM, "out of memory");
        return false;
    }
    *kept = *to;
    p->committed = on_committed;
    p->arg = kept;
    e = propose_entry(to->c, p);
    if (e == 0)
        return true;
    p->committed = NULL;
    free(kept);
    if (e == -EAGAIN || e == -ENOSPC)
        proposal_free(p);
    else
        proposal_failed(to->c, p);
    node_refuse(to, e, "%s", e == -ENOSPC ? "disk full: nothing was changed" : strerror(-e));
    return false;
}

/* Each change names the one before it, so they are made one after the other. */
static void do_setting(const struct node_caller *to, const sluice_v1_Setting *asked)
{
    uint8_t bytes[sluice_v1_Setting_size];
    sluice_v1_Setting setting = *asked;
    size_t n;

    if (to->c->log != NULL && to->c->applied_index < to->c->engine->setting_proposed) {
        node_refuse(to, -EAGAIN, "another setting is being changed");
        return;
    }
    setting.previous = to->c->engine->setting_index;
    n = cluster_encode(bytes, sizeof bytes, sluice_v1_Setting_fields, &setting);
    if (propose(to, LOG_SETTING, bytes, n))
        to->c->engine->setting_proposed = log_last_index(to->c->log);
}

static void do_audit(const struct node_caller *to, const sluice_v1_Audit *audit)
{
    uint8_t bytes[sluice_v1_Audit_size];
    size_t n = cluster_encode(bytes, sizeof bytes, sluice_v1_Audit_fields, audit);

    (void)propose(to, LOG_AUDIT, bytes, n);
}

/* A member that is away may be going back to its earlier release, so all must be there. */
static void do_finish(const struct node_caller *to, const sluice_v1_Audit *asked)
{
    const uint16_t lacking = peers_absent_or_older(to->c->peers);
    const sluice_v1_NodeReply done = { .index = to->c->applied_index };
    sluice_v1_Audit audit = *asked;

    if (!node_leads(to))
        return;
    audit.finishes = PEER_VERSION_MAX;
    if (to->c->engine->genesis.version >= PEER_VERSION_MAX)
        node_answer(to, 0, &done);
    else if (lacking != 0)
        node_refuse(to, -EOPNOTSUPP, "%s: " NEEDS_ALL_NODES, cluster_lack(lacking).text);
    else
        do_audit(to, &audit);
}

static bool decode_position_change(pb_istream_t *s, const pb_field_t *field, void **arg)
{
    sluice_v1_PositionChange change;

    (void)field, (void)arg;
    return pb_decode(s, sluice_v1_PositionChange_fields, &change);
}

/* The app decides about such an entry when it is committed. */
static void propose_for_app(const struct node_caller *to, enum log_type type, uint64_t epoch,
                            bool is_change, const void *bytes, size_t n)
{
    assert(type == LOG_POSITIONS || type == LOG_RULES);
    if (epoch != to->c->state.term >> CLUSTER_EPOCH_SHIFT)
        node_refuse(to, -EAGAIN, "a failover has begun another epoch");
    else if (is_change ? !yield_allows_change(to->c) : !yield_allows_routine(to->c))
        node_refuse(to, -ENOSPC, "disk full: nothing was changed");
    else
        (void)propose(to, type, bytes, n);
}

static void do_positions(const struct node_caller *to, const void *bytes, size_t n)
{
    pb_istream_t in = pb_istream_from_buffer(bytes, n);
    sluice_v1_PositionChanges changes = { .changes.funcs.decode = decode_position_change };

    assert(n <= sizeof(((sluice_v1_NodeRequest *)0)->body.positions.bytes));
    if (!node_leads(to))
        return;
    if (pb_decode(&in, sluice_v1_PositionChanges_fields, &changes))
        propose_for_app(to, LOG_POSITIONS, changes.epoch, false, bytes, n);
    else
        node_refuse(to, -EBADMSG, "the positions cannot be read: %s", PB_GET_ERROR(&in));
}

/* Only the head is read here: the app overlooks the parts of an entry that it cannot read. Only
 * progress has a token. */
static void do_rules(const struct node_caller *to, const uint8_t *bytes, size_t n)
{
    pb_istream_t in = pb_istream_from_buffer(bytes + 1, n > 0 ? n - 1 : 0);
    sluice_v1_RuleHead head;

    assert(n <= sizeof(((sluice_v1_NodeRequest *)0)->body.rules.bytes));
    if (!node_leads(to))
        return;
    if (n > 0 && bytes[0] == (1 << 3 | PB_WT_STRING) &&
        pb_decode_ex(&in, sluice_v1_RuleHead_fields, &head, PB_DECODE_DELIMITED))
        propose_for_app(to, LOG_RULES, head.epoch, head.token == 0, bytes, n);
    else
        node_refuse(to, -EBADMSG, "the entry for the rules has no head");
}

/* The app overlooks what it cannot read. */
static void do_gaps(const struct node_caller *to, const uint8_t *bytes, size_t n)
{
    assert(n <= sizeof(((sluice_v1_NodeRequest *)0)->body.gaps.bytes));
    if (!node_leads(to))
        return;
    if (n == 0)
        node_refuse(to, -EBADMSG, "the entry for the gaps is empty");
    else if (!yield_allows_routine(to->c))
        node_refuse(to, -ENOSPC, "disk full: nothing was changed");
    else
        (void)propose(to, LOG_GAPS, bytes, n);
}

/* Readers overlook an entry that they cannot read. */
static void do_proof_or_trail(const struct node_caller *to, enum log_type type,
                              const uint8_t *bytes, size_t n)
{
    assert(n <= sizeof(((sluice_v1_NodeRequest *)0)->body.signed_entry.bytes));
    if (!node_leads(to))
        return;
    if (n == 0)
        node_refuse(to, -EBADMSG, "the entry is empty");
    else if (!yield_allows_routine(to->c))
        node_refuse(to, -ENOSPC, "disk full: nothing was changed");
    else
        (void)propose(to, type, bytes, n);
}

static void do_begins(const struct node_caller *to, const sluice_v1_Begins *b)
{
    uint8_t bytes[sluice_v1_Begins_size];
    const char *wrong;
    size_t n;

    if (!node_leads(to))
        return;
    wrong = begins_check(to->c, b);
    if (wrong != NULL) {
        node_refuse(to, -EINVAL, "%s", wrong);
        return;
    }
    n = cluster_encode(bytes, sizeof bytes, sluice_v1_Begins_fields, b);
    (void)propose(to, LOG_BEGINS, bytes, n);
}

static void do_barrier(const struct node_caller *to, const sluice_v1_BarrierRequest *request)
{
    struct cluster *c = to->c;
    const uint64_t now_ns = c->environment.monotonic_ns(c->environment.arg);
    const bool has_lease = request->lease.size > 0 && c->config.leases != NULL;
    sluice_v1_NodeReply reply = { 0 };
    struct trade_lease lease = { 0 };
    struct node_caller *kept;

    static_assert(sizeof lease == sizeof request->lease.bytes, "node.options");
    memcpy(&lease, request->lease.bytes, request->lease.size);
    if (has_lease && lease.holder != 0 &&
        (reply.fence = trade_lease_decide(c->config.leases, &lease, now_ns)) == 0) {
        node_answer(to, 0, &reply);
    } else if (has_lease && (c->peers == NULL || reply.fence != 0)) {
        /* Answers without checking that this node still leads: a new leader refuses the fence. */
        reply.index = log_last_index(c->log);
        node_answer(to, 0, &reply);
    } else if ((kept = node_keep_caller(to)) != NULL) {
        kept->fence = reply.fence;
        read_index_ask(c, answer_index, kept);
    }
}

/* Refused bytes may be anybody's data, so only members get them. */
static void do_refused(const struct node_caller *to, const sluice_v1_RefusedFilter *filter)
{
    const struct cluster_config *config = &to->c->config;
    sluice_v1_NodeReply reply = { .has_refused = true };

    if (to->ask == NULL && !to->remote.member) {
        node_refuse(to, -EACCES, "only members may ask for refusals");
        return;
    }
    if (config->refused != NULL)
        config->refused(config->refused_arg, filter, &reply.refused);
    node_answer(to, 0, &reply);
}

static void do_trail_lines(const struct node_caller *to, const sluice_v1_TrailRequest *request)
{
    const struct cluster_config *config = &to->c->config;
    sluice_v1_NodeReply reply = { .has_trail_lines = true };

    if (to->ask == NULL && !to->remote.member)
        node_refuse(to, -EACCES, "only members may ask for the audit trail");
    else if (config->trail == NULL)
        node_refuse(to, -ENODATA, "this node has no audit trail");
    else
        node_answer(to, config->trail(config->trail_arg, request, &reply.trail_lines), &reply);
}

static void do_grants(const struct node_caller *to, const sluice_v1_GrantsRequest *request)
{
    const struct cluster_config *config = &to->c->config;
    sluice_v1_NodeReply reply = { .has_grants = true };

    if (to->ask == NULL && !to->remote.member) {
        node_refuse(to, -EACCES, "only members may ask for removed tokens");
        return;
    }
    if (config->grants != NULL)
        config->grants(config->access_arg, request, &reply.grants);
    node_answer(to, 0, &reply);
}

static void do_bootstrap(const struct node_caller *to, const sluice_v1_Bootstrap *bootstrap)
{
    sluice_v1_NodeReply reply = sluice_v1_NodeReply_init_zero;

    if (to->c->state.copied)
        node_refuse(to, -EINVAL,
                    "its directory is a restored one: run the command there, with --from");
    else
        node_answer(to, found_take(to->c, bootstrap, reply.sentence), &reply);
}

/* Answers what members ask one another about their own data. */
static void do_question(const struct node_caller *to, const sluice_v1_NodeRequest *request)
{
    switch (request->which_body) {
    case sluice_v1_NodeRequest_refused_tag:
        do_refused(to, &request->body.refused);
        break;
    case sluice_v1_NodeRequest_stub_tag:
        stub_loan_answer(to, &request->body.stub);
        break;
    case sluice_v1_NodeRequest_file_tag:
        file_loan_answer(to, &request->body.file);
        break;
    case sluice_v1_NodeRequest_chain_tag:
        followed_answer(to, request->body.chain.pack);
        break;
    case sluice_v1_NodeRequest_table_tag:
        table_lease_answer(to, &request->body.table);
        break;
    case sluice_v1_NodeRequest_trail_lines_tag:
        do_trail_lines(to, &request->body.trail_lines);
        break;
    case sluice_v1_NodeRequest_digest_tag:
        digests_answer(to, request->body.digest.index);
        break;
    case sluice_v1_NodeRequest_grants_tag:
        do_grants(to, &request->body.grants);
        break;
    case sluice_v1_NodeRequest_witness_tag:
        node_do_witness(to, &request->body.witness);
        break;
    default:
        refuse_unknown(to);
        break;
    }
}

void node_do(const struct node_caller *to, const sluice_v1_NodeRequest *request)
{
    switch (request->which_body) {
    case sluice_v1_NodeRequest_status_tag:
        do_status(to, &request->body.status);
        break;
    case sluice_v1_NodeRequest_bootstrap_tag:
        do_bootstrap(to, &request->body.bootstrap);
        break;
    case sluice_v1_NodeRequest_finish_tag:
        do_finish(to, &request->body.finish);
        break;
    case sluice_v1_NodeRequest_setting_tag:
        do_setting(to, &request->body.setting);
        break;
    case sluice_v1_NodeRequest_audit_tag:
        do_audit(to, &request->body.audit);
        break;
    case sluice_v1_NodeRequest_positions_tag:
        do_positions(to, request->body.positions.bytes, request->body.positions.size);
        break;
    case sluice_v1_NodeRequest_rules_tag:
        do_rules(to, request->body.rules.bytes, request->body.rules.size);
        break;
    case sluice_v1_NodeRequest_gaps_tag:
        do_gaps(to, request->body.gaps.bytes, request->body.gaps.size);
        break;
    case sluice_v1_NodeRequest_signed_entry_tag:
        do_proof_or_trail(to, LOG_SIGNED, request->body.signed_entry.bytes,
                          request->body.signed_entry.size);
        break;
    case sluice_v1_NodeRequest_trail_tag:
        do_proof_or_trail(to, LOG_TRAIL, request->body.trail.bytes, request->body.trail.size);
        break;
    case sluice_v1_NodeRequest_begins_tag:
        do_begins(to, &request->body.begins);
        break;
    case sluice_v1_NodeRequest_membership_tag:
        node_do_membership(to, &request->body.membership);
        break;
    case sluice_v1_NodeRequest_barrier_tag:
        if (node_leads(to))
            do_barrier(to, &request->body.barrier);
        break;
    case sluice_v1_NodeRequest_hurry_tag:
        node_do_hurry(to, &request->body.hurry);
        break;
    case sluice_v1_NodeRequest_failover_tag:
    case sluice_v1_NodeRequest_orphans_tag:
    case sluice_v1_NodeRequest_reconcile_tag:
        node_do_recovery(to, request);
        break;
    default:
        do_question(to, request);
        break;
    }
}

static void node_called(struct cluster *c, const struct peer_caller *from, const void *body,
                        size_t bytes)
{
    const struct node_caller to = { .c = c, .remote = *from, .epoch = from->epoch };
    sluice_v1_NodeRequest request = sluice_v1_NodeRequest_init_zero;
    pb_istream_t in = pb_istream_from_buffer(body, bytes);

    if (!pb_decode(&in, sluice_v1_NodeRequest_fields, &request))
        node_refuse(&to, -EBADMSG, "the request cannot be read: %s", PB_GET_ERROR(&in));
    else
        node_do(&to, &request);
}

const struct peer_handler node_peer_handler = {
    .receive = node_receive,
    .called = node_called,
    .offered = node_offered,
};
