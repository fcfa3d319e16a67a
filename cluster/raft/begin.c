/*
 * begin.c - the entries with which a cluster begins: those that say who its members are. Written by
 * the node itself, before its engine is started.
 *
 * A new log begins with them. A log that was copied from another cluster (copy/copy.h) goes on with
 * them, in an epoch of its own, as after a failover: so none of the old members counts any more.
 * The chain of digests still begins with the old cluster's id (state_log_id()). In greetings, the
 * nodes use a new id, so that no node of one cluster joins the other.
 *
 * That epoch is drawn at random. An event's id names its epoch, and no restore knows of the others,
 * or of later failovers of the old cluster: with the next epoch, they would all give the same ids
 * to different events.
 *
 * After a crash before the state file says that it has begun, a copied log has these entries in
 * vain, and gets others in a later epoch. No other node has seen them.
 */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/hex.h"
#include "cluster/log/epoch.h"
#include "cluster/raft/consensus.h"
#include "cluster/wire/peer_recover.h"

/* Encodes the members with which the log begins: all that this node was given, or itself alone.
 * Returns the size. */
static int configuration_begin(const struct cluster *c, bool alone, uint8_t *ret, size_t cap)
{
    const struct cluster_bootstrap *b = c->config.bootstrap;
    const struct member self = { .node = c->config.node, .role = MEMBER_VOTER };

    return b == NULL || alone ? members_encode(&self, 1, ret, cap)
                              : members_encode(b->member, b->members, ret, cap);
}

/* Durable when it returns 0. */
static int append_first(struct cluster *c, enum log_type type, const void *payload, size_t bytes,
                        uint64_t term, uint64_t time_ns)
{
    struct proposal *p = proposal_new(type, payload, bytes);
    uint64_t index = log_last_index(c->log) + 1;
    int e = p != NULL ? log_reserve_own(c->log, p->write.record.payload_bytes) : -ENOMEM;

    while (e == -EAGAIN) {
        e = log_wait(c->log, node_now_ns(c));
        if (e >= 0)
            e = log_reserve_own(c->log, p->write.record.payload_bytes);
    }
    if (e >= 0) {
        p->write.record.index = index;
        p->write.record.term = term;
        p->write.record.time_ns = time_ns;
        e = log_append(c->log, &p->write);
    }
    while (e >= 0 && log_persisted_index(c->log) < index)
        e = log_wait(c->log, node_now_ns(c));
    if (e >= 0)
        e = consensus_collect(c, &p->write.record, (uint8_t *)p->write.buf + LOG_HEADER_BYTES);
    proposal_failed(c, p);
    return e < 0 ? e : 0;
}

int consensus_bootstrap(struct cluster *c)
{
    const struct cluster_bootstrap *b = c->config.bootstrap;
    uint8_t bytes[CLUSTER_CONFIGURATION_BYTES_MAX];
    uint64_t term;
    int e = state_first_term(c, &term);

    assert(log_last_index(c->log) == 0);
    if (e == 0)
        e = configuration_begin(c, false, bytes, sizeof bytes);
    if (e > 0)
        e = append_first(c, LOG_CHANGE, bytes, (size_t)e, term,
                         b != NULL ? b->time_ns : log_time_now(c));
    if (e == 0) {
        c->state.bootstrapped = 1;
        e = state_write(c);
    }
    return e < 0 ? cluster_fail(c, e, "bootstrap: %s", strerror(-e)) : 0;
}

static size_t describe(const struct cluster *c, uint64_t time_ns, uint8_t ret[sluice_v1_Audit_size])
{
    sluice_v1_Audit a = { .time_ns = time_ns };
    char id[2 * sizeof c->state.cluster_id + 1];

    snprintf(a.actor, sizeof a.actor, "node %u", c->config.node);
    snprintf(a.command, sizeof a.command, "begin a cluster with a copied log");
    snprintf(a.result, sizeof a.result, "cluster %s begins after index %" PRIu64,
             hex_put(id, c->state.cluster_id, sizeof c->state.cluster_id), log_last_index(c->log));
    return cluster_encode(ret, sluice_v1_Audit_size, sluice_v1_Audit_fields, &a);
}

/* A copied log keeps everything until an operator of the new cluster sets limits. Its time is
 * right, since somebody has just started this node. */
static size_t keep_all(const struct cluster *c, uint64_t time_ns,
                       uint8_t ret[sluice_v1_Begins_size])
{
    sluice_v1_Begins b = { .clock_ns = time_ns, .reason = "a copied log", .keeps_all = true };

    b.pauses_rules = true; /* their targets are those of the old cluster, which may still run */
    /* The log may have been restored to a point before the entry that let these records go. */
    b.index = c->config.log.base.index > 0 ? c->config.log.base.index + 1 : 0;
    /* To the new bucket, the archived records are a gap, so new ones need not wait for them. */
    if (c->engine->forget.archived_first > 0) {
        b.index = c->engine->forget.archived_first;
        b.archived = c->config.log.base.index;
    }
    snprintf(b.actor, sizeof b.actor, "node %u", c->config.node);
    return cluster_encode(ret, sluice_v1_Begins_size, sluice_v1_Begins_fields, &b);
}

static uint64_t draw_epoch(struct cluster *c, uint64_t last)
{
    uint64_t random;

    node_random(c, &random, sizeof random);
    return state_next_epoch(last + EPOCH_RESTORE_GAP + random % EPOCH_RESTORE_SPAN,
                            c->config.region);
}

int consensus_take_over(struct cluster *c, unsigned members)
{
    const unsigned all = c->config.bootstrap != NULL ? c->config.bootstrap->members : 1;
    uint8_t change[CLUSTER_CONFIGURATION_BYTES_MAX], audit[sluice_v1_Audit_size];
    uint8_t begins[sluice_v1_Begins_size];
    const uint64_t now_ns = log_time_next(c);
    uint64_t last = log_last_term(c->log) >> CLUSTER_EPOCH_SHIFT;
    uint64_t epoch = members == 1 ? draw_epoch(c, last) : state_next_epoch(last, c->config.region);
    uint64_t term = epoch << CLUSTER_EPOCH_SHIFT;
    int bytes = configuration_begin(c, members == 1, change, sizeof change);
    int e = bytes < 0 ? bytes : 0;
    size_t audit_bytes;

    assert(c->state.copied && log_last_index(c->log) > 0 && (members == 1 || members == all));
    if (epoch > PEER_RECOVER_EPOCH_MAX)
        return cluster_fail(c, -EOVERFLOW,
                            "the copied log cannot be continued: the epochs are used up");
    audit_bytes = describe(c, now_ns, audit);
    if (e == 0) /* first: guard_has_epoch() */
        e = append_first(c, LOG_CHANGE, change, (size_t)bytes, term, now_ns);
    if (e == 0)
        e = append_first(c, LOG_AUDIT, audit, audit_bytes, term, now_ns);
    if (e == 0 && members == 1) /* the first time */
        e = append_first(c, LOG_BEGINS, begins, keep_all(c, log_time_now(c), begins), term, now_ns);
    if (e == 0) {
        c->state.term = term;
        c->state.voted_for = 0;
        c->state.copied = members < all;
        e = state_write(c);
    }
    return e < 0 ? cluster_fail(c, e, "the copied log cannot be continued: %s", strerror(-e)) : 0;
}
