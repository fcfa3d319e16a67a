/*
 * commit.c - committed entries: the app applies them in order, and then their blocks are answered.
 *
 * A block is answered when its own entry and every entry that one of its duplicates points to are
 * committed. Answers leave in the order of admission, so the receipts of a connection have its
 * order. Late blocks are an exception: no other answer waits for them, and their worker keeps the
 * order.
 *
 * On a node that does not lead, the app may have no room for an entry, since nothing was held back
 * to make room. Then applying stops at that entry, and is tried again after a while.
 */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <pb_decode.h>
#include <string.h>

#include "base/clock.h"
#include "base/job/pause.h"
#include "cluster/raft/consensus.h"
#include "cluster/read/recent.h"
#include "proto/wire.pb.h"

#define APPLY_RETRY_NS (1 * NS_PER_MS)   /* a table is being written */
#define APPLY_FULL_NS  (100 * NS_PER_MS) /* the disk is full */

void commit_answer_later(struct cluster *c, struct block *b)
{
    b->next = NULL;
    *c->engine->answers_tail = b;
    c->engine->answers_tail = &b->next;
}

/* Counts a block's events. A block of this node belongs to this run if it comes straight from a
 * worker, or was begun after the process. So the replay of an earlier run's spill does not. */
static void commit_count(struct cluster *c, uint64_t index, const struct block_view *v,
                         enum cluster_apply how)
{
    const bool is_from_worker =
        how == APPLY_OURS && is_of_worker(c->engine->appended[c->engine->appended_head].block);
    bool own = v->header->node == c->config.node && index > c->engine->own_counted;

    for (uint32_t i = 0; i < v->header->events; i++)
        c->engine->events_by_type[v->desc[i].type]++;
    c->engine->events += v->header->events;
    if (v->header->events > 0)
        c->events_index = index;
    if (own && (is_from_worker || v->header->receive_time_ns >= c->begun_unix_ns))
        c->engine->events_own += v->header->events;
}

static int commit_genesis(struct cluster *c, const struct log_record *r, const void *payload)
{
    pb_istream_t s = pb_istream_from_buffer(payload, r->payload_bytes);
    sluice_v1_Genesis g = sluice_v1_Genesis_init_zero;

    /* The payload is padded with zeros to 8 bytes; a zero tag ends the message. */
    if (!pb_decode_ex(&s, sluice_v1_Genesis_fields, &g, PB_DECODE_NULLTERMINATED))
        return cluster_fail(c, -EBADMSG, "log: genesis at index %" PRIu64 ": %s", r->index,
                            PB_GET_ERROR(&s));
    if (memcmp(g.cluster_id, state_log_id(&c->state), sizeof g.cluster_id) != 0)
        return cluster_fail(c, -EILSEQ, "log: belongs to another cluster than the state file");
    if (c->begun && memcmp(c->genesis_hash_key, g.hash_key, sizeof g.hash_key) != 0)
        return cluster_fail(c, -EILSEQ,
                            "the cluster began anew, with another key, in a failover that lost its "
                            "first entries: start this node again");
    c->engine->genesis = g;
    c->have_genesis = true;
    c->engine->genesis_index = r->index;
    cluster_take_hash_key(c, g.hash_key);
    version_take(c);
    return 0;
}

/* Applies one committed entry. Entries at or below the checkpoint are counted in it already.
 * Returns 0, 1 (there is no room for it yet, and c->engine->apply_wait says why), or a negative
 * errno. */
static int commit_apply(struct cluster *c, const struct log_record *r, const void *payload,
                        enum cluster_apply how)
{
    struct block_view v;
    int e;

    if (r->type == LOG_EVENTS && block_view(&v, payload, r->payload_bytes) < 0)
        return cluster_fail(c, -EBADMSG, "log: index %" PRIu64 " does not hold a block", r->index);
    e = c->app.apply(c->app.arg, r, payload, how);
    if ((e == -EAGAIN || e == -ENOSPC) && how != APPLY_START) {
        c->engine->apply_wait = e;
        c->engine->apply_again_ns =
            node_now_ns(c) + (e == -EAGAIN ? APPLY_RETRY_NS : APPLY_FULL_NS);
        return 1;
    }
    if (e < 0)
        return cluster_fail(c, e, "apply of index %" PRIu64 ": %s", r->index, strerror(-e));
    if (r->type == LOG_SETTING)
        c->engine->setting_index = r->index;
    else if ((r->type == LOG_POSITIONS || r->type == LOG_RULES) &&
             r->index > c->engine->positions_index)
        c->engine->positions_index = r->index;
    else if (r->type == LOG_CHANGE && r->index > 1)
        c->members_changed_ns = node_now_ns(c);
    c->last_time_ns = r->time_ns;
    if (r->index <= c->origin.index)
        return 0;
    if (r->type == LOG_EVENTS)
        commit_count(c, r->index, &v, how);
    else if (r->type == LOG_GENESIS)
        return commit_genesis(c, r, payload);
    else if (r->type == LOG_CHANGE)
        return consensus_changed(c, r->index, payload, r->payload_bytes);
    else if (r->type == LOG_BEGINS)
        return begins_apply(c, r, payload);
    if (r->type != LOG_EVENTS) {
        fold_joining(&c->engine->joining, r, payload);
        version_fold(&c->engine->genesis, r, payload);
        version_take(c);
    }
    return 0;
}

/* Applies from..log_last_index(), which a start has found in the log. */
int commit_replay(struct cluster *c, uint64_t from)
{
    struct log_record r;
    const void *payload;

    assert(from >= log_first_index(c->log) || from > log_last_index(c->log));
    for (uint64_t i = from; i <= c->commit_index; i++) {
        int e = entry_read(c, i, &payload);

        if (e == -EILSEQ)
            return e;
        if (e < 0)
            return cluster_fail(c, e, "log: index %" PRIu64 " cannot be read: %s", i, strerror(-e));
        r = c->read_record; /* applying may read another */
        e = commit_apply(c, &r, payload, APPLY_START);
        if (e < 0)
            return e;
        c->applied_index = i;
        c->engine->replayed_entries++;
    }
    /* Unsealed events may lie before the checkpoint, or not be known as committed yet. */
    for (uint64_t i = log_segment_first(c->log);
         i <= log_last_index(c->log) && c->engine->seal_due_ns == 0; i++) {
        if (entry_read(c, i, &payload) == 0 && c->read_record.type != LOG_SEAL)
            propose_note_content(c, c->read_record.type);
    }
    c->applied_index = c->commit_index;
    atomic_store_explicit(&c->commit_public, c->applied_index, memory_order_release);
    return 0;
}

/* Applies the next entry from the disk: a start has found it there, or it had to leave memory.
 * Returns as commit_apply(). */
static int commit_stored(struct cluster *c)
{
    struct log_record r;
    const void *payload;
    uint64_t index = c->applied_index + 1;
    int e = entry_read(c, index, &payload);

    if (e < 0)
        return cluster_fail(c, e, "log: index %" PRIu64 " cannot be read: %s", index, strerror(-e));
    r = c->read_record;
    e = commit_apply(c, &r, payload, APPLY_OTHERS);
    if (e != 0)
        return e;
    c->applied_index = index;
    atomic_store_explicit(&c->commit_public, index, memory_order_release);
    return index == c->engine->copied_end.index ? snapshot_take(c, &c->engine->copied_end) : 0;
}

/* Applies entries up to `end`, or until the app has no room. One turn is bounded in time, so that
 * the other nodes hear of this one in between. */
static int commit_entries_to(struct cluster *c, uint64_t end)
{
    const uint64_t begun_ns = node_now_ns(c), until_ns = begun_ns + PROPOSE_NS_MAX;
    int done = 0;

    while (c->applied_index < end && c->engine->apply_wait == 0 &&
           (done == 0 || node_now_ns(c) <= until_ns)) {
        struct appended a = c->engine->appended[c->engine->appended_head];
        const struct log_record *r;
        int e;

        if (c->engine->appended_n == 0 || a.write->record.index > c->applied_index + 1) {
            e = commit_stored(c);
            if (e < 0)
                return e;
            done += e == 0;
            continue;
        }
        r = &a.write->record;
        assert(r->index == c->applied_index + 1);
        e = commit_apply(c, r, (const uint8_t *)a.write->buf + LOG_HEADER_BYTES,
                         a.block != NULL ? APPLY_OURS : APPLY_OTHERS);
        if (e < 0)
            return e;
        if (e > 0)
            break;
        c->applied_index = r->index;
        recent_offer(c->recent, a.write->buf, jobs_are_paused(begun_ns));
        /* Readers see the index first, so whoever gets the answer can read the entry. */
        atomic_store_explicit(&c->commit_public, r->index, memory_order_release);
        entry_cache_add(c, a.write);
        c->engine->appended_head = (c->engine->appended_head + 1) % c->engine->appended_max;
        c->engine->appended_n--;
        done++;
        if (a.ends_segment) {
            struct log_origin at = { .index = r->index, .term = r->term, .time_ns = r->time_ns };

            memcpy(at.digest, a.digest, sizeof at.digest);
            e = snapshot_take(c, &at);
            if (e < 0)
                return e;
        }
        if (a.proposal != NULL) {
            if (a.proposal->committed != NULL)
                a.proposal->committed(a.proposal, (int64_t)r->index);
            proposal_free(a.proposal);
        }
    }
    return done;
}

static int commit_entries(struct cluster *c)
{
    uint64_t end = log_persisted_index(c->log);
    bool was_full = c->engine->apply_wait == -ENOSPC;
    int done;

    if (end > c->commit_index)
        end = c->commit_index;
    if (c->engine->commit_ended ||
        (c->engine->apply_wait != 0 && node_now_ns(c) < c->engine->apply_again_ns))
        return 0;
    c->engine->apply_wait = 0;
    done = commit_entries_to(c, end);
    if (was_full || c->engine->apply_wait == -ENOSPC)
        c->engine->disk_full = c->engine->apply_wait == -ENOSPC;
    return done;
}

static struct block *reverse(struct block *b)
{
    struct block *to = NULL;

    while (b != NULL) {
        struct block *next = b->next;

        b->next = to;
        to = b;
        b = next;
    }
    return to;
}

/* Newest first: then the app always withdraws the block that it admitted last. */
void commit_withdraw(struct cluster *c, uint64_t from)
{
    c->engine->answers = reverse(c->engine->answers);
    for (struct block *b = c->engine->answers; b != NULL; b = b->next) {
        if (forward_waits(b) || b->wait_index < from)
            continue;
        if (b->index >= from)
            c->app.withdraw(c->app.arg, b);
        /* All of its events were appended, so the next leader can get the block as it is. If the
         * entry is in that leader's log anyway, it finds duplicates. */
        if (b->accepted == b->events && b->worker != FORWARDED_WORKER) {
            forward_begin(c, b);
            b->forward.again = true;
            continue;
        }
        if (is_of_worker(b))
            c->engine->events_doubtful += b->accepted;
        propose_refuse(b, sluice_v1_Reason_NOT_LEADER);
    }
    /* After forward_give_up() the app still has keys of blocks that nobody will withdraw. It must
     * not write these to its files, so it hears of no cut. It admits and applies nothing more. */
    if (!c->engine->commit_ended)
        c->app.cut(c->app.arg, from);
    c->engine->answers = reverse(c->engine->answers);
}

bool commit_abandon(struct cluster *c)
{
    uint64_t last = 0;

    assert(!consensus_leads(c));
    /* Blocks that another leader has decided do not count: their index belongs to a log that may be
     * longer. */
    for (const struct block *b = c->engine->answers; b != NULL; b = b->next) {
        if (!forward_waits(b) && b->wait_index > c->applied_index && b->index > last)
            last = b->index;
    }
    if (last > c->applied_index && !propose_release(c, last))
        return false;
    c->engine->answers = reverse(c->engine->answers);
    for (struct block *b = c->engine->answers; b != NULL; b = b->next) {
        if (forward_waits(b) || b->wait_index <= c->applied_index)
            continue;
        if (b->index > c->applied_index)
            c->app.withdraw(c->app.arg, b);
        if (is_of_worker(b))
            c->engine->events_doubtful += b->accepted; /* they may be committed yet */
        propose_refuse(b, sluice_v1_Reason_NOT_LEADER);
    }
    c->app.cut(c->app.arg, c->applied_index + 1);
    c->engine->answers = reverse(c->engine->answers);
    return true;
}

/* Late blocks hold nobody up. */
int commit_answers(struct cluster *c)
{
    bool touched[CLUSTER_LINKS_MAX] = { false };
    struct wake *waiting[CLUSTER_LINKS_MAX];
    unsigned workers = 0;
    struct block **link = &c->engine->answers;
    int done = 0;

    while (*link != NULL && ((*link)->late || (*link)->wait_index <= c->applied_index)) {
        struct block *b = *link;
        int e;

        if (b->wait_index > c->applied_index) {
            link = &b->next;
            continue;
        }
        *link = b->next;
        if (*link == NULL)
            c->engine->answers_tail = link;
        b->next = NULL;
        done++;
        if (b->worker == FORWARDED_WORKER) {
            e = forward_answer(c, b);
            if (e < 0)
                return e;
            continue;
        }
        if (b->worker == RECONCILE_WORKER) {
            c->control->reconciled(c, b);
            continue;
        }
        c->engine->events_answered += is_of_worker(b) ? b->accepted : 0;
        if (is_of_worker(b) && b->index > c->engine->answered_index)
            c->engine->answered_index = b->index;
        b = group_answer(&c->engine->group, b, c->read_buf, node_now_ns(c));
        while (b != NULL) {
            struct block *next = b->next;
            bool pushed;

            if (!touched[b->worker])
                waiting[workers++] = &c->config.link[b->worker].wake;
            touched[b->worker] = true;
            b->next = NULL;
            pushed = ring_push(&c->config.link[b->worker].answer, b);
            assert(pushed); /* the ring has a slot for every block of the worker */
            b = next;
        }
    }
    for (unsigned i = 0; i < workers; i++)
        wake_up(waiting[i]);
    return done;
}

int commit_turn(struct cluster *c)
{
    int applied, answered;

    applied = commit_entries(c);
    if (applied < 0)
        return applied;
    answered = commit_answers(c); /* first, because a producer waits for it */
    if (applied > 0) {
        pthread_mutex_lock(&c->watch_lock);
        for (unsigned i = 0; i < CLUSTER_WATCHERS_MAX; i++) {
            if (c->watcher[i] != NULL)
                wake_up(c->watcher[i]);
        }
        pthread_mutex_unlock(&c->watch_lock);
    }
    return answered < 0 ? answered : applied + answered;
}

/* An entry for which the app has no room is applied after the next start. */
bool commit_idle(const struct cluster *c)
{
    return (c->engine->appended_n == 0 || c->engine->apply_wait != 0) &&
           c->engine->answers == NULL && c->engine->aside.first == NULL;
}
