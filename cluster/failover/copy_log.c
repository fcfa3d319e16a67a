/*
 * copy_log.c - makes the log of a fenced node a copy of another node's log (enter_epoch.c).
 *
 * A binary search over the chain's digests finds the last entry that both logs have: the answer to
 * a FETCH of one entry has the other node's digest before it. The entries behind that place are set
 * aside here (orphan.c). Then the checkpoints and the app's files are rolled back to it, and only
 * after that the log is cut, so that nothing is ever ahead of the log. The rest of the other log
 * comes by FETCH. If the place lies below this node's base, rewind.c lowers that first.
 *
 * Thread: the node's. Memory: struct recovery; at most RECOVERY_WINDOW bytes are on their way.
 * Errors: a negative errno is final for the node. Without room on the disk it waits.
 */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/report.h"
#include "cluster/disk/tiers.h"
#include "cluster/raft/consensus.h"
#include "cluster/repair/repair.h"
#include "cluster/failover/failover.h"
#include "cluster/wire/peer_fetch.h"

#define RECOVERY_WINDOW (32 << 20) /* half of it is 250 MB/s at a round trip of 60 ms */
#define PROBE_BYTES     1u         /* one entry: a body may go beyond what was asked for by one */
#define SILENCE_NS      (1 * NS_PER_S)
#define RETRY_NS        (10 * NS_PER_MS)
#define ROOM_NS         (1 * NS_PER_S) /* the disk is full */
#define REWIND_NS       (100 * NS_PER_MS)

void recovery_copy_begin(struct cluster *c, uint16_t source, uint64_t index,
                         const uint8_t digest[SHA256_BYTES])
{
    const uint64_t base = c->config.log.base.index;
    struct recovery *r = c->recovery;
    uint64_t last = log_last_index(c->log);

    assert(c->fenced && !c->raft_open && source != c->config.node && index > 0);
    orphan_close(c);
    r->source = source;
    r->target = index;
    memcpy(r->target_digest, digest, SHA256_BYTES);
    r->copy = COPY_SEARCH;
    c->shared = base > 0 ? base - 1 : 0; /* nothing below the base can be compared */
    r->differs = (last < index ? last : index) + 1;
    r->probe = r->differs - 1; /* usually the longer log has all of the shorter one */
    r->granted = 0;
    r->ask_ns = r->retry_ns = 0;
    r->heard_ns = node_now_ns(c);
}

/* Asks for entries from `from` on. */
static int ask(struct cluster *c, uint64_t from, uint64_t to, uint32_t bytes, uint64_t now_ns)
{
    struct recovery *r = c->recovery;
    /* Asks early, so that the next entries are on their way before the last ones have arrived. */
    bool more = r->copy == COPY_FETCH && r->granted > 0 && r->granted < RECOVERY_WINDOW / 2;
    struct peer_fetch m = { .from = from,
                            .to = to,
                            .bytes = bytes,
                            .more = more,
                            .recovers = true,
                            .coding = fetch_coding(c) };
    uint8_t body[PEER_FETCH_BYTES] __attribute__((aligned(8)));
    struct iovec iov = { body, sizeof body };
    const struct node_post post = { .to = r->source, .type = PEER_FETCH, .iov = &iov, .iovs = 1 };
    int e;

    assert(r->source != 0 && r->source != c->config.node && from <= to);
    if ((r->granted > 0 && !more && now_ns < r->ask_ns) || now_ns < r->retry_ns)
        return 0;
    if (now_ns >= r->heard_ns + 2 * SILENCE_NS)
        cluster_note(r->note, "recovery",
                     "fenced: it needs the log of node %u, which does not answer", r->source);
    r->retry_ns = now_ns + RETRY_NS;
    peer_fetch_put(body, &m);
    e = c->environment.post(c->environment.arg, &post);
    if (e < 0 && e != -EAGAIN)
        return cluster_fail(c, e, "a message to node %u: %s", r->source, strerror(-e));
    if (e < 0)
        return 0;
    if (!more)
        r->next = from;
    r->granted = more ? r->granted + bytes : bytes;
    r->ask_ns = now_ns + SILENCE_NS;
    return 1;
}

/* A record that is needed here has rotted. repair.c gets it from other nodes if their logs have it;
 * then the search begins again. */
static int mend(struct cluster *c, uint64_t index, int error)
{
    char rot[LOG_ERROR_BYTES];
    struct log_damage damage;
    int e = error;

    snprintf(rot, sizeof rot, "record %" PRIu64 " cannot be read", index);
    if (e == -EILSEQ)
        e = log_check_segment(c->disk, index, c->config.log.segment_bytes, NULL, NULL, &damage,
                              NULL);
    if (e == -EILSEQ && repair_begin(c, &damage, rot) == 0) {
        c->recovery->granted = 0; /* the next entries from there are for repair.c */
        c->recovery->copy = COPY_NONE;
        return 0;
    }
    return cluster_fail(c, e < 0 ? e : -EIO, "log: %s: %s", rot, strerror(e < 0 ? -e : EIO));
}

/* Each probe costs a round trip, and logs usually part near their ends. So the search goes back in
 * growing steps until that is further than the middle. */
static uint64_t next_probe(const struct cluster *c)
{
    const struct recovery *r = c->recovery;
    const uint64_t end = log_last_index(c->log) < r->target ? log_last_index(c->log) : r->target;
    const uint64_t back = r->differs <= end ? 4 * (end - r->differs) + 2 : 1;
    const uint64_t half = (r->differs - c->shared) / 2;

    return back < half ? r->differs - back : c->shared + half;
}

/* The other node has this digest at r->probe. */
static int probed(struct cluster *c, const uint8_t theirs[SHA256_BYTES])
{
    struct recovery *r = c->recovery;
    uint8_t ours[SHA256_BYTES];
    int e;

    assert(r->copy == COPY_SEARCH && c->shared < r->differs && r->probe < r->differs);
    assert(r->probe <= log_last_index(c->log));
    e = entry_digest(c, r->probe, ours);

    if (e < 0)
        return mend(c, r->probe, e);
    if (memcmp(ours, theirs, SHA256_BYTES) == 0)
        c->shared = r->probe;
    else
        r->differs = r->probe;
    r->granted = 0;
    r->retry_ns = 0;
    r->probe = next_probe(c);
    return 1;
}

/* The two logs part behind c->shared, once no index is left between it and r->differs. */
static int search_turn(struct cluster *c, uint64_t now_ns)
{
    struct recovery *r = c->recovery;

    assert(r->differs <= r->target + 1);
    if (r->differs <= c->config.log.base.index) {
        r->retry_ns = now_ns + REWIND_NS;
        return rewind_begin(c, now_ns);
    }
    assert(r->probe >= c->shared);
    if (c->shared + 1 < r->differs && r->probe == r->target)
        return probed(c, r->target_digest);
    if (c->shared + 1 < r->differs)
        return ask(c, r->probe + 1, r->probe + 1, PROBE_BYTES, now_ns);
    if (log_persisted_index(c->log) < log_last_index(c->log))
        return 0;
    r->copy = log_last_index(c->log) > c->shared ? COPY_SET_ASIDE : COPY_FETCH;
    return 1;
}

/* Returns 1: more, 0: wait, or an error. */
static int set_aside_turn(struct cluster *c, uint64_t now_ns)
{
    struct recovery *r = c->recovery;
    int e = 0;

    assert(c->shared < log_last_index(c->log));
    if (now_ns < r->retry_ns)
        return 0;
    if (r->orphan.file < 0)
        e = orphan_create(c, c->shared + 1, log_last_index(c->log), c->state.promised);
    if (e == 0)
        e = orphan_write(c);
    else if (e == 1) /* an earlier attempt has set them aside */
        e = 0;
    if (e == 0) {
        char name[ORPHAN_NAME_BYTES];

        orphan_name(&r->orphan.head, name);
        e = orphan_mark_unchecked(c->config.dir, name);
    }
    if (e == -ENOSPC || e == -EDQUOT) {
        cluster_note(r->note, "recovery",
                     "fenced: no room to set aside the entries from %" PRIu64 " on", c->shared + 1);
        r->retry_ns = now_ns + ROOM_NS;
        return 0;
    }
    if (e == -EILSEQ)
        return mend(c, r->orphan.next, e);
    if (e < 0)
        return cluster_fail(c, e, "orphans: %s", strerror(-e));
    if (e == 0) {
        report_warn("orphans",
                    "%" PRIu64 " entries from %" PRIu64 " on are not in epoch %" PRIu64
                    ": they are set aside, with %" PRIu64 " events",
                    log_last_index(c->log) - c->shared, c->shared + 1, c->state.promised,
                    r->orphan.head.events);
        r->copy = COPY_CUT;
    }
    return 1;
}

/* Rolls back the checkpoints, the stubs and the app, before the log is cut. */
static int roll_back(struct cluster *c)
{
    const uint64_t same = c->shared;
    int e = snapshot_cut(c, same);

    assert(!c->engine->app_open && !c->raft_open);
    if (e >= 0)
        e = tiers_cut_stubs(c->disk, same + 1, c->config.log.base.index);
    if (e < 0)
        return cluster_fail(c, e, "rolling back to index %" PRIu64 ": %s", same, strerror(-e));
    e = app_roll_back(c, same);
    if (e < 0)
        return e;
    return same < c->origin.index ? c->control->reopen(c) : 0;
}

static int cut_turn(struct cluster *c, uint64_t now_ns)
{
    struct recovery *r = c->recovery;
    int e;

    if (now_ns < r->retry_ns)
        return 0;
    if (log_cut_room(c->log, c->shared + 1) == -ENOSPC) {
        cluster_note(r->note, "recovery", "fenced: no room to cut the log at index %" PRIu64,
                     c->shared + 1);
        r->retry_ns = now_ns + ROOM_NS;
        return 0;
    }
    c->log_changed = true; /* from the first step of the roll-back on */
    e = roll_back(c);
    if (e == -ENOSPC || e == -EDQUOT) {
        cluster_note(r->note, "recovery", "fenced: no room to roll back to index %" PRIu64,
                     c->shared);
        r->retry_ns = now_ns + ROOM_NS;
        return 0;
    }
    if (e < 0)
        return e;
    if (c->repairing) /* the roll-back has found damage, which is repaired first */
        return 1;
    if (c->shared < c->committed_before) {
        atomic_fetch_add_explicit(&c->history_public, 1, memory_order_release);
        c->committed_before = c->shared;
    }
    if (c->engine->checkpoint_region > c->shared)
        c->engine->checkpoint_region = c->shared;
    if (c->engine->own_counted > c->shared)
        c->engine->own_counted = c->shared;
    c->log_changed = true; /* again: opening the log anew has reset it */
    c->engine->events_own -= r->orphan.own;
    c->engine->events_orphaned += r->orphan.own;
    r->orphan.own = 0;
    e = propose_cut(c, c->shared + 1);
    r->copy = COPY_FETCH;
    return e < 0 ? e : 1;
}

/* The last entry has come, and is durable. */
static int copy_end(struct cluster *c)
{
    struct recovery *r = c->recovery;
    uint8_t digest[SHA256_BYTES];

    assert(log_last_index(c->log) == r->target && log_persisted_index(c->log) == r->target);
    log_digest(c->log, digest);
    if (memcmp(digest, r->target_digest, sizeof digest) != 0) {
        cluster_note(r->note, "recovery", "fenced: node %u does not have the log that was expected",
                     r->source);
        r->copy = COPY_NONE; /* the coordinator asks again, or this node does */
        return 0;
    }
    r->copy = COPY_DONE;
    return 1;
}

static int fetch_more(struct cluster *c, uint64_t now_ns)
{
    struct recovery *r = c->recovery;
    uint64_t last = log_last_index(c->log);

    /* The next entry may be on its way already. */
    if (last < r->target && (r->granted <= 0 || now_ns >= r->ask_ns))
        return ask(c, last + 1, r->target, RECOVERY_WINDOW, now_ns);
    if (last < r->target)
        return r->granted < RECOVERY_WINDOW / 2
                   ? ask(c, r->next, r->target, RECOVERY_WINDOW / 2, now_ns)
                   : 0;
    return log_persisted_index(c->log) == last ? copy_end(c) : 0;
}

bool recovery_expects(const struct cluster *c, uint16_t from)
{
    const struct recovery *r = c->recovery;

    return c->fenced && from == r->source && r->granted > 0;
}

/* -EAGAIN: there was room for some of the entries only; the body is given again. */
int recovery_fetched(struct cluster *c, uint16_t from, const void *body, size_t bytes)
{
    struct recovery *r = c->recovery;
    struct peer_fetched m;
    struct log_record record;
    struct peer_entry entry;
    uint8_t digest[SHA256_BYTES];
    int e = 1;

    if (peer_fetched_get(&m, body, bytes) != NULL)
        return -EBADMSG;
    if (m.open || !recovery_expects(c, from) || m.from != r->next)
        return 0;
    r->heard_ns = node_now_ns(c);
    if (r->copy == COPY_SEARCH) {
        e = m.from == r->probe + 1 ? probed(c, m.before) : 0;
        return e < 0 ? e : 0;
    }
    if (r->copy != COPY_FETCH || m.from > log_last_index(c->log) + 1)
        return 0;
    log_digest(c->log, digest);
    if (m.from == log_last_index(c->log) + 1 && memcmp(digest, m.before, sizeof digest) != 0) {
        recovery_copy_begin(c, r->source, r->target,
                            r->target_digest); /* the other log has changed meanwhile */
        return 0;
    }
    if (peer_fetched_check_payloads(&m) != NULL)
        return -EBADMSG;
    while (e == 1 && peer_fetched_next(&m, &record, &entry) && record.index <= r->target) {
        if (record.index <= log_last_index(c->log))
            continue;
        if (record.term < log_last_term(c->log) || record.time_ns < log_last_time_ns(c->log))
            return -EBADMSG;
        if (record.term >> CLUSTER_EPOCH_SHIFT > c->state.promised) {
            r->copy = COPY_NONE; /* that node is copying a log itself */
            return 0;
        }
        e = propose_fetched(c, &record, &entry, "recovery");
        if (e == 1)
            c->log_changed = true;
    }
    r->ask_ns = r->heard_ns + SILENCE_NS;
    if (e <= 0)
        return e < 0 ? e : -EAGAIN;
    r->next = log_last_index(c->log) + 1;
    r->granted = r->granted > (int64_t)bytes ? r->granted - (int64_t)bytes : 0;
    r->retry_ns = 0;
    return 0;
}

/* The other node has removed the wanted entries, and has sent the state at its base. */
static int based_turn(struct cluster *c, uint64_t now_ns)
{
    const sluice_v1_Checkpoint *m = &c->fetch->adopt.state->message;
    uint64_t last = log_last_index(c->log), shared = 0;
    struct recovery *r = c->recovery;
    uint8_t digest[SHA256_BYTES];
    int e = 0;

    if (now_ns < r->retry_ns || log_persisted_index(c->log) < last)
        return 0;
    r->granted = 0;
    if (last >= m->index) {
        e = entry_digest(c, m->index, digest);
        if (e == 0 && memcmp(digest, m->digest, sizeof digest) == 0)
            shared = m->index;
    }
    if (e == 0 && shared == 0)
        e = adopt_shared(c, &shared);
    /* The other base knows the terms of entries that were freed here. */
    if (e == -ENODATA && m->trail_first > 0 && m->trail_first <= c->config.log.base.index) {
        adopt_drop(c);
        r->copy = COPY_SEARCH;
        r->differs = c->config.log.base.index;
        return 1;
    }
    if (e == -ENODATA) {
        cluster_note(r->note, "recovery",
                     "fenced: node %u has removed the place where its log and this one "
                     "part: " RECOVERY_WAY_OUT,
                     r->source);
        r->retry_ns = now_ns + ROOM_NS;
        adopt_drop(c);
        return 0;
    }
    if (e < 0) {
        adopt_drop(c);
        return mend(c, last, e);
    }
    if (shared == last) { /* the other log has all of this one */
        e = adopt_begin_there(c);
        if (e == -ENOSPC)
            r->retry_ns = now_ns + ROOM_NS;
        if (e <= 0)
            return e == -ENOSPC ? 0 : e;
        memcpy(digest, r->target_digest, sizeof digest);
        recovery_copy_begin(c, r->source, r->target, digest);
        return 1;
    }
    if (shared < m->index || r->differs <= m->index)
        r->differs = shared + 1;
    adopt_drop(c);
    c->shared = shared;
    r->copy = COPY_SEARCH;
    r->probe = shared + (r->differs - shared) / 2;
    return 1;
}

int recovery_copy_turn(struct cluster *c, uint64_t now_ns)
{
    assert(c->fenced && c->log != NULL);
    if (c->fetch->adopt.state != NULL &&
        (c->recovery->copy == COPY_SEARCH || c->recovery->copy == COPY_FETCH))
        return based_turn(c, now_ns);
    switch (c->recovery->copy) {
    case COPY_SEARCH:
        return search_turn(c, now_ns);
    case COPY_SET_ASIDE:
        return set_aside_turn(c, now_ns);
    case COPY_CUT:
        return cut_turn(c, now_ns);
    case COPY_FETCH:
        return fetch_more(c, now_ns);
    case COPY_NONE:
    case COPY_DONE:
        break;
    }
    return 0;
}
