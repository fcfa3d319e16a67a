/*
 * consensus.c - drives the engine: a pure state machine that gets events and returns updates.
 *
 * The engine keeps index/term records only; entries are the log's. Memory: on START the entries
 * stay ours and the snapshot's configuration becomes the engine's; on SUBMIT and RAFT_SNAPSHOT as
 * said below. The rules for handling an update are in its order: term and vote durable first, then
 * entries into the log, then messages, which may be about entries that are not durable yet, then
 * the commit index.
 *
 * Any error of the engine ends the node: it has no event for a failed disk or a lost entry.
 */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "cluster/log/entry_type.h"
#include "cluster/raft/consensus.h"

/* An entry that the engine has made itself: a barrier, when it has become leader. */
static int take_own(struct cluster *c, const struct raft_update *u)
{
    struct proposal *p = proposal_new(LOG_BARRIER, NULL, 0);
    int e = p != NULL ? 0 : -ENOMEM;

    raft_free(u->entries.batch[0].batch);
    if (e == 0 && (u->entries.n != 1 || u->entries.batch[0].type != RAFT_BARRIER))
        e = -EPROTO;
    while (e >= 0 && (e = propose_room(c, 0)) == -EAGAIN)
        e = log_wait(c->log, node_now_ns(c));
    if (e < 0) {
        proposal_failed(c, p);
        return cluster_fail(c, e, "engine: an entry of its own: %s", strerror(-e));
    }
    c->lead = LEAD_BEGUN;
    c->lead_index = u->entries.index;
    return propose_take(c, p, u->entries.index);
}

static int take_received(struct cluster *c, const struct raft_update *u)
{
    struct proposal *p = c->engine->receiving;
    int e = 0;

    raft_free(u->entries.batch[0].batch);
    if (p == NULL || u->entries.n != 1 || u->entries.index != p->write.record.index ||
        u->entries.index <= c->applied_index)
        return cluster_fail(c, -EPROTO, "engine: %u entries from index %llu out of a message",
                            u->entries.n, (unsigned long long)u->entries.index);
    if (u->entries.index <= log_last_index(c->log)) {
        e = propose_withdraw(c, u->entries.index);
        while (e >= 0 && (e = propose_room(c, p->write.record.payload_bytes)) == -EAGAIN)
            e = log_wait(c->log, node_now_ns(c));
    }
    if (e < 0)
        return cluster_fail(c, e, "log: no room after a cut at index %llu: %s",
                            (unsigned long long)u->entries.index, strerror(-e));
    c->engine->receiving = NULL;
    return propose_take(c, p, u->entries.index);
}

static int consensus_entries(struct cluster *c, const struct raft_event *event,
                             const struct raft_update *u)
{
    if (event->type == RAFT_SUBMIT) {
        int e = propose_taken(c, u->entries.index);

        return e < 0 ? e : guard_grown(c, u->entries.index);
    }
    if (event->type == RAFT_RECEIVE && event->receive.message->type == RAFT_APPEND_ENTRIES)
        return take_received(c, u);
    return take_own(c, u);
}

/* Until a follower confirms an entry, the engine repeats up to INFLIGHT_MAX of them with each
 * heartbeat. They would fill a slow line with copies, or be dropped again by a follower with a full
 * disk (consensus_receive.c). One entry is enough to find out whether it takes them. */
static void probe_with_one(struct cluster *c, struct raft_message *m)
{
    raft_index match;

    if (m->append_entries.n_entries > 1 && raft_match_index(&c->raft, m->server_id, &match) == 0 &&
        (match == 0 || !guard_healthy(c, (uint16_t)m->server_id)))
        m->append_entries.n_entries = 1;
}

static int consensus_send(struct cluster *c, bool stale, struct raft_update *u)
{
    for (unsigned i = 0; i < u->messages.n; i++) {
        struct raft_message *m = &u->messages.batch[i];
        int e;

        if (c->environment.send == NULL)
            return cluster_fail(c, -EPROTO, "engine: messages to other nodes in a cluster of one");
        if (m->server_id == 0) /* an answer to a leader that guard_vote_begin() made it forget */
            continue;
        guard_answer(c, stale, m);
        if (m->type == RAFT_APPEND_ENTRIES_RESULT) {
            if (c->engine->lacks_room && m->append_entries_result.rejected == 0)
                continue;
            m->append_entries_result.capacity = yield_capacity(c);
            if (liveness_disk_is_slow(c))
                m->append_entries_result.features |= PEER_RESULT_DISK_SLOW;
        } else if (m->type == RAFT_APPEND_ENTRIES) {
            if (c->engine->liveness.handover == HANDOVER_SILENT &&
                guard_votes_in(&c->raft.configuration, m->server_id))
                continue;
            probe_with_one(c, m);
            guard_demotion(c, m);
        }
        e = m->type == RAFT_INSTALL_SNAPSHOT ? c->control->offer(c, &m->install_snapshot) : 0;
        if (e == -EAGAIN) { /* the engine repeats it */
            c->control->offer_end(&m->install_snapshot);
            continue;
        }
        if (e < 0)
            return e;
        e = m->type == RAFT_APPEND_ENTRIES ? standby_send(c, m)
                                           : c->environment.send(c->environment.arg, m);
        if (m->type == RAFT_INSTALL_SNAPSHOT)
            c->control->offer_end(&m->install_snapshot);
        if (e < 0)
            return cluster_fail(c, e, "a message to node %llu: %s",
                                (unsigned long long)m->server_id, strerror(-e));
    }
    return 0;
}

static bool is_stale(const struct cluster *c, const struct raft_event *event)
{
    const struct raft_message *m;

    if (event->type != RAFT_RECEIVE)
        return false;
    m = event->receive.message;
    return (m->type == RAFT_APPEND_ENTRIES && m->append_entries.term < c->state.term) ||
           (m->type == RAFT_INSTALL_SNAPSHOT && m->install_snapshot.term < c->state.term);
}

int consensus_step(struct cluster *c, struct raft_event *event)
{
    bool stale = is_stale(c, event);
    struct raft_update update;
    uint64_t save_ms = 0;
    int e;

    memset(&update, 0, sizeof update);
    event->time = node_now_ns(c) / NS_PER_MS;
    event->capacity = UINT16_MAX;
    e = raft_step(&c->raft, event, &update);
    if (e != 0)
        return cluster_fail(c, -EPROTO, "engine: event %d: %s", (int)event->type, raft_strerror(e));
    if (raft_current_term(&c->raft) >> CLUSTER_EPOCH_SHIFT != c->state.term >> CLUSTER_EPOCH_SHIFT)
        return cluster_fail(c, -EOVERFLOW, "the terms of epoch %llu are used up",
                            (unsigned long long)(c->state.term >> CLUSTER_EPOCH_SHIFT));
    if (update.flags & (RAFT_UPDATE_CURRENT_TERM | RAFT_UPDATE_VOTED_FOR)) {
        c->state.term = raft_current_term(&c->raft);
        c->state.voted_for = raft_voted_for(&c->raft);
        liveness_publish(c);
        e = state_write(c);
        save_ms = node_now_ns(c) / NS_PER_MS - event->time;
        if (e < 0 && (update.flags & RAFT_UPDATE_ENTRIES) && event->type == RAFT_RECEIVE)
            raft_free(update.entries.batch[0].batch);
        if (e < 0)
            return e;
    }
    if (!consensus_leads(c)) {
        if (c->lead == LEAD_READY)
            c->engine->led_ms = node_now_ns(c) / NS_PER_MS;
        c->lead = LEAD_NONE;
        c->lead_index = c->engine->setting_proposed = 0;
    }
    if (update.flags & RAFT_UPDATE_ENTRIES)
        e = consensus_entries(c, event, &update);
    if (e == 0 && (update.flags & RAFT_UPDATE_SNAPSHOT))
        e = c->control->fetch(c, (uint16_t)event->receive.message->server_id, &update);
    if (e == 0 && (update.flags & RAFT_UPDATE_MESSAGES))
        e = consensus_send(c, stale, &update);
    if (e < 0)
        return e;
    if (raft_commit_index(&c->raft) > c->commit_index && (e = standby_committed(c)) < 0)
        return cluster_fail(c, e, "a message to a standby: %s", strerror(-e));
    /* While it fetches, the engine speaks of entries that are not here yet. */
    if (!c->fetching && raft_commit_index(&c->raft) > c->commit_index)
        c->commit_index = raft_commit_index(&c->raft);
    patience_note(c, event, save_ms);
    const uint64_t timeout_ms = guard_timeout_ms(c, event->time);

    c->engine->raft_timeout_ms = MAX(timeout_ms, c->engine->patience.until_ms);
    return 0;
}

/* log_replay_fn: remembers term and type of every entry above the origin, and the payload of a
 * CHANGE. */
int consensus_collect(void *arg, const struct log_record *record, const void *payload)
{
    struct cluster *c = arg;
    struct raft_entry *entry;

    if (!ALLOC_GROW(c->engine->start_entry, c->engine->start_capacity,
                    c->engine->start_entries + 1))
        return -ENOMEM;
    entry = &c->engine->start_entry[c->engine->start_entries];
    *entry = (struct raft_entry){ .term = record->term, .type = entry_type(record->type) };
    if (record->type == LOG_CHANGE) {
        entry->buf.len = record->payload_bytes;
        entry->buf.base = malloc(record->payload_bytes + 1);
        if (entry->buf.base == NULL)
            return -ENOMEM;
        memcpy(entry->buf.base, payload, record->payload_bytes);
    }
    c->engine->start_entries++;
    return 0;
}

void consensus_forget_entries(struct cluster *c)
{
    for (size_t i = 0; i < c->engine->start_entries; i++)
        free(c->engine->start_entry[i].buf.base);
    free(c->engine->start_entry);
    c->engine->start_entry = NULL;
    c->engine->start_entries = c->engine->start_capacity = 0;
}

static int configuration_decode(const void *bytes, size_t n, struct raft_configuration *ret)
{
    struct raft_buffer b = { .base = (void *)(uintptr_t)bytes, .len = n };

    raft_configuration_init(ret);
    return raft_configuration_decode(&b, ret) == 0 ? 0 : -EBADMSG;
}

size_t consensus_configuration(const struct cluster *c, const void **ret)
{
    size_t n = c->engine->configuration_bytes;

    *ret = c->engine->configuration;
    for (size_t i = 0; i < c->engine->start_entries; i++) {
        if (c->engine->start_entry[i].type == RAFT_CHANGE) {
            *ret = c->engine->start_entry[i].buf.base;
            n = c->engine->start_entry[i].buf.len;
        }
    }
    return n;
}

/* Is this node the only voter, by the last configuration of its log? How many members has that? */
static int consensus_sole_voter(struct cluster *c, bool *ret, unsigned *ret_members)
{
    struct raft_configuration configuration;
    const void *bytes;
    size_t n = consensus_configuration(c, &bytes);
    unsigned voters = 0;

    *ret = false;
    if (n == 0 && log_last_index(c->log) == 0)
        return 0; /* it waits to be added */
    if (configuration_decode(bytes, n, &configuration) < 0)
        return cluster_fail(c, -EBADMSG, "log: the cluster's configuration cannot be read");
    for (unsigned i = 0; i < configuration.n; i++) {
        voters += configuration.servers[i].role == RAFT_VOTER;
        if (configuration.servers[i].id == c->config.node)
            *ret = configuration.servers[i].role == RAFT_VOTER;
    }
    *ret = *ret && voters == 1;
    *ret_members = configuration.n;
    raft_configuration_close(&configuration);
    return 0;
}

static unsigned consensus_trailing(const struct cluster *c)
{
    return c->config.trailing != 0 ? c->config.trailing : CLUSTER_TRAILING;
}

/* Below the log's beginning, the engine has nothing to remember. */
static unsigned trailing_behind(const struct cluster *c, uint64_t checkpoint)
{
    uint64_t begins = c->engine->begins.index, trailing = consensus_trailing(c);

    if (begins > checkpoint)
        return 1;
    return (unsigned)(checkpoint - begins + 1 < trailing ? checkpoint - begins + 1 : trailing);
}

#define INFLIGHT_MAX 1000u /* entries that a follower has not answered for */

static void consensus_tune(struct cluster *c)
{
    unsigned election_ms = c->config.election_ms ? c->config.election_ms : CLUSTER_ELECTION_MS;
    unsigned seed;

    node_random(c, &seed, sizeof seed);
    raft_seed(&c->raft, seed);
    raft_set_election_timeout(&c->raft, election_ms);
    raft_set_heartbeat_timeout(&c->raft, election_ms / 5);
    /* E20: the engine repeats a lost offer of a snapshot after half a minute, since it may send
     * much data. Ours is a few bytes. */
    raft_set_install_snapshot_timeout(&c->raft, 4 * election_ms);
    raft_set_pre_vote(&c->raft, true);
    raft_set_max_inflight_entries(&c->raft, INFLIGHT_MAX);
}

/* Gives the engine the terms of entries before the checkpoint, which the checkpoint remembers, so
 * that it can serve a follower that is behind. It does not need their contents, which are in the
 * log. Returns the first index. */
static int consensus_remember(struct cluster *c, uint64_t *ret_first)
{
    const sluice_v1_Checkpoint *m = &c->engine->checkpoint->message;
    uint64_t first =
        m->trail_first > log_first_index(c->log) ? m->trail_first : log_first_index(c->log);
    struct raft_entry *all;
    size_t before, at = 0;

    *ret_first = c->origin.index + 1;
    if (c->origin.index == 0 || m->trail_first == 0 || first > c->origin.index)
        return 0;
    assert(m->trail_index[m->trail_index_count - 1] == c->origin.index);
    if (first + consensus_trailing(c) <= c->origin.index)
        first = c->origin.index - consensus_trailing(c) + 1;
    before = c->origin.index - first + 1;
    all = calloc(before + c->engine->start_entries, sizeof *all);
    if (all == NULL)
        return -ENOMEM;
    for (pb_size_t i = 0; i < m->trail_index_count; i++) {
        for (; at < before && first + at <= m->trail_index[i]; at++)
            all[at] = (struct raft_entry){ .term = m->trail_term[i], .type = RAFT_COMMAND };
    }
    if (c->engine->start_entries > 0)
        memcpy(all + before, c->engine->start_entry, c->engine->start_entries * sizeof *all);
    free(c->engine->start_entry);
    c->engine->start_entry = all;
    c->engine->start_entries += before;
    c->engine->start_capacity = c->engine->start_entries;
    *ret_first = first;
    return 0;
}

/* E21: takes this node's vote away in the configuration that the engine begins with: that of the
 * last CHANGE, or `begin` if there is none. */
static int consensus_begin_without_vote(const struct cluster *c, struct raft_configuration *begin)
{
    struct raft_configuration last, *to = begin;
    struct raft_buffer *from = NULL, encoded;
    int e = 0;

    for (size_t i = 0; i < c->engine->start_entries; i++) {
        if (c->engine->start_entry[i].type == RAFT_CHANGE)
            from = &c->engine->start_entry[i].buf;
    }
    if (from != NULL) {
        e = configuration_decode(from->base, from->len, &last);
        to = &last;
    }
    for (unsigned i = 0; e == 0 && i < to->n; i++) {
        if (to->servers[i].id == c->config.node)
            to->servers[i].role = RAFT_STANDBY;
    }
    if (e < 0 || from == NULL)
        return e;
    e = raft_configuration_encode(&last, &encoded) == 0 ? 0 : -ENOMEM;
    raft_configuration_close(&last);
    if (e < 0)
        return e;
    assert(encoded.len <= from->len);
    memcpy(from->base, encoded.base, encoded.len);
    raft_free(encoded.base);
    return 0;
}

int consensus_start(struct cluster *c)
{
    struct raft_snapshot_metadata metadata = { .index = c->origin.index, .term = c->origin.term };
    struct raft_event event = { .type = RAFT_START };
    bool sole = false, was_alone;
    unsigned members = 0;
    uint64_t first, first_term;
    int e;

    e = consensus_sole_voter(c, &sole, &members);
    if (e < 0)
        return e;
    was_alone = sole && !guard_has_epoch(c);
    sole = sole && !was_alone;
    e = consensus_remember(c, &first);
    if (e < 0)
        return cluster_fail(c, e, "start: %s%s", strerror(-e), cluster_start_advice(e));
    if ((!sole || members > 1) && c->environment.send == NULL)
        return cluster_fail(
            c, -ENOTSUP, "this node is one of %u in its cluster, and needs peer.listen", members);
    /* No term enters the log before it is in the state file. */
    if (log_last_term(c->log) > c->state.term)
        return cluster_fail(c, -EILSEQ,
                            "%s/log/state: says term %llu, but the log has entries of term %llu; "
                            "it is an old copy, or another log's",
                            c->config.dir, (unsigned long long)c->state.term,
                            (unsigned long long)log_last_term(c->log));
    e = guard_start_term(c, sole);
    if (e < 0)
        return e;
    e = guard_start_digits(c->origin.index, first, GUARD_SHORT_TERM, log_last_index(c->log),
                           c->state.term);
    if (e < 0)
        return cluster_fail(c, e, "engine: too many entries since the last checkpoint");
    if (raft_init(&c->raft, NULL, NULL, c->config.node, "") != 0)
        return cluster_fail(c, -ENOMEM, "engine: out of memory");
    c->raft_open = true;
    c->raft.tracer = NULL; /* the default one formats on every call */
    consensus_tune(c);
    if (c->origin.index > 0) {
        if (configuration_decode(c->engine->configuration, c->engine->configuration_bytes,
                                 &metadata.configuration) < 0)
            return cluster_fail(c, -EBADMSG, "checkpoint: the configuration cannot be read");
        metadata.configuration_index = c->engine->configuration_index;
        event.start.metadata = &metadata;
    }
    if (was_alone && consensus_begin_without_vote(c, &metadata.configuration) < 0)
        return cluster_fail(c, -ENOMEM, "engine: out of memory");
    event.start.term = c->state.term;
    event.start.voted_for = c->state.voted_for;
    event.start.start_index = first;
    event.start.entries = c->engine->start_entry;
    event.start.n_entries = (unsigned)c->engine->start_entries;
    assert(first - 1 + c->engine->start_entries == log_last_index(c->log));
    first_term = guard_start_shorten(event.start.entries, event.start.n_entries);
    e = consensus_step(c, &event);
    if (e == 0)
        guard_start_lengthen(c, first_term);
    if (!sole)
        confirmed_started(c);
    consensus_forget_entries(c);
    if (e == 0 && sole && !consensus_leads(c))
        e = cluster_fail(c, -EPROTO, "engine: the only voter is not leader after its start");
    return e;
}

void consensus_close(struct cluster *c)
{
    consensus_forget_entries(c);
    if (c->raft_open)
        raft_close(&c->raft, NULL);
    c->raft_open = false;
}

bool consensus_leads(const struct cluster *c)
{
    return c->raft_open && c->raft.state == RAFT_LEADER;
}

int consensus_members(const struct cluster *c, struct member ret[CLUSTER_MEMBERS_MAX])
{
    return c->raft_open ? members_of(&c->raft.configuration, ret) : 0;
}

int consensus_newest_members(struct cluster *c, struct member ret[CLUSTER_MEMBERS_MAX])
{
    const void *bytes;
    size_t size;

    if (c->raft_open)
        return consensus_members(c, ret);
    size = consensus_configuration(c, &bytes);
    return size > 0 ? members_list(bytes, size, ret) : 0;
}

bool consensus_is_quiet(const struct cluster *c)
{
    return c->quiet || (consensus_leads(c) && (raft_transferee(&c->raft) != 0 ||
                                               c->engine->liveness.handover != HANDOVER_NONE));
}

uint16_t consensus_leader(const struct cluster *c)
{
    if (consensus_leads(c))
        return c->config.node;
    return c->raft.state == RAFT_FOLLOWER ? (uint16_t)c->raft.follower_state.current_leader.id : 0;
}

int consensus_catch_up(struct cluster *c, uint16_t node)
{
    struct raft_event event = { .type = RAFT_CATCH_UP, .catch_up = { node } };

    assert(consensus_leads(c) && c->raft.leader_state.promotee_id == 0);
    return consensus_step(c, &event);
}

int consensus_transfer(struct cluster *c, uint16_t node)
{
    struct raft_event event = { .type = RAFT_TRANSFER, .transfer = { node } };

    assert(consensus_leads(c) && raft_transferee(&c->raft) == 0);
    return consensus_step(c, &event);
}

int consensus_submit(struct cluster *c, enum log_type type, const void *payload, size_t bytes)
{
    /* The engine reads a CHANGE's bytes here and nothing of the others'; `batch` only must not be
     * NULL, and stays ours because the update names the entries. */
    struct raft_entry entry = {
        .term = raft_current_term(&c->raft),
        .type = entry_type(type),
        .buf = { (void *)(uintptr_t)payload, bytes },
        .batch = c,
    };
    struct raft_event event = { .type = RAFT_SUBMIT, .submit = { &entry, 1 } };

    return consensus_step(c, &event);
}

int consensus_persisted(struct cluster *c, uint64_t index)
{
    struct raft_event event = { .type = RAFT_PERSISTED_ENTRIES, .persisted_entries = { index } };

    if (index <= c->raft.last_stored || c->raft.snapshot.installing)
        return 0;
    return consensus_step(c, &event);
}

int consensus_tick(struct cluster *c)
{
    struct raft_event event = { .type = RAFT_TIMEOUT };
    uint64_t now_ms = node_now_ns(c) / NS_PER_MS;

    if (now_ms < c->engine->raft_timeout_ms)
        return 0;
    assert(c->raft_open && c->log != NULL);
    if (!consensus_leads(c) && (c->engine->lacks != 0 || !guard_may_lead(c))) {
        c->engine->raft_timeout_ms = now_ms + c->raft.heartbeat_timeout;
        return 0;
    }
    const uint64_t term = c->state.term;

    c->engine->ticked_ms = now_ms;
    guard_candidate_timeout(c);
    const int e = consensus_step(c, &event);

    assert(c->state.term == term); /* E24: a term begins only on the word of other nodes */
    return e;
}

uint64_t consensus_term(const struct cluster *c, uint64_t index)
{
    const struct raft_trail *t = &c->raft.trail;

    if (index == t->snapshot.index)
        return t->snapshot.term;
    if (index <= t->offset)
        return 0;
    /* Each record has the last index of its term. */
    for (unsigned i = t->front; i != t->back; i = (i + 1) % t->size) {
        if (index <= t->records[i].index)
            return t->records[i].term;
    }
    return 0;
}

/* The engine keeps its own copy of the configuration. */
int consensus_tell_changed(struct cluster *c, uint64_t index, const void *payload, size_t bytes)
{
    struct raft_event event = { .type = RAFT_CONFIGURATION, .configuration = { .index = index } };
    int e = configuration_decode(payload, bytes, &event.configuration.conf);

    if (e < 0)
        return cluster_fail(c, e, "log: the configuration at index %llu cannot be read",
                            (unsigned long long)index);
    return consensus_step(c, &event);
}

/* To be called for every CHANGE that is applied, also during a start. A checkpoint takes its
 * configuration from here, so that the configuration is never newer than the checkpoint. */
int consensus_changed(struct cluster *c, uint64_t index, const void *payload, size_t bytes)
{
    if (bytes > sizeof c->engine->configuration)
        return cluster_fail(c, -EMSGSIZE, "log: configuration of %zu bytes at index %llu", bytes,
                            (unsigned long long)index);
    memcpy(c->engine->configuration, payload, bytes);
    c->engine->configuration_bytes = bytes;
    c->engine->configuration_index = index;
    region_changed(c);
    return consensus_tell_changed(c, index, payload, bytes);
}

/* The engine takes over the event's configuration. If entries have been fetched meanwhile, they are
 * newer than the checkpoint, and the engine has already forgotten those before them. */
int consensus_snapshot(struct cluster *c)
{
    const sluice_v1_Checkpoint *m = &c->engine->checkpoint->message;
    struct raft_event event = { .type = RAFT_SNAPSHOT };
    int e;

    if (c->fetching || m->index <= c->raft.trail.snapshot.index)
        return 0;
    event.snapshot.metadata.index = m->index;
    event.snapshot.metadata.term = m->term;
    event.snapshot.metadata.configuration_index = m->configuration_index;
    event.snapshot.trailing = trailing_behind(c, m->index);
    e = configuration_decode(m->configuration.bytes, m->configuration.size,
                             &event.snapshot.metadata.configuration);
    if (e < 0)
        return cluster_fail(c, e, "checkpoint: the configuration cannot be read");
    return consensus_step(c, &event);
}

/* The engine only forgets when it is told of a snapshot. That needs no file: a node that is offered
 * one fetches entries, and a start begins at the last checkpoint or the base. */
int consensus_forget(struct cluster *c, uint64_t to)
{
    struct raft_event event = { .type = RAFT_SNAPSHOT };
    struct raft_snapshot_metadata *m = &event.snapshot.metadata;
    uint64_t trailing = c->applied_index - to;
    int e;

    assert(to < c->applied_index);
    /* An app that was kept over a failover may be ahead of what the engine knows as committed. */
    if (c->fetching || c->raft.snapshot.installing ||
        c->applied_index > raft_commit_index(&c->raft))
        return 0;
    assert(c->raft.trail.offset <= to && c->raft.trail.snapshot.index <= c->applied_index);
    e = configuration_decode(c->engine->configuration, c->engine->configuration_bytes,
                             &m->configuration);
    if (e < 0)
        return cluster_fail(c, e, "log: the cluster's configuration cannot be read");
    m->index = c->applied_index;
    m->term = consensus_term(c, m->index);
    m->configuration_index = c->engine->configuration_index;
    event.snapshot.trailing =
        trailing < consensus_trailing(c) ? (unsigned)trailing : consensus_trailing(c);
    /* The engine refuses a second snapshot at one index, and a full log may not get any longer. */
    if (c->raft.trail.snapshot.index == m->index)
        c->raft.trail.snapshot.index--;
    return consensus_step(c, &event);
}

int consensus_fetched(struct cluster *c, struct raft_snapshot_metadata *m)
{
    struct raft_event event = { .type = RAFT_PERSISTED_SNAPSHOT,
                                .persisted_snapshot = { .metadata = *m, .last = true } };

    assert(c->raft.snapshot.installing && !consensus_leads(c));
    return consensus_step(c, &event);
}
