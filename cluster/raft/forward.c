/*
 * forward.c - blocks to the leader, and what became of them back.
 *
 * A node that does not lead sends its workers' blocks to the one that does. They stay its own, in
 * their place among the answers (commit.c), so that those leave in the order in which the blocks
 * came, whatever becomes of each. When the leader has committed a block, or found its events to be
 * duplicates, it says so, and the block is answered as if it had been decided here; it does not
 * wait for this node's own log.
 *
 * A block that may be lost is sent again, as it is: when its connection is lost, when no answer
 * comes for a time, when the term has changed, when it was not taken. The first sending may have
 * been committed all the same; then the second finds duplicates of it, and the producer is told of
 * duplicates, with their place. That is as good as a receipt: the event is in the log, and it is
 * known where. A node that becomes leader itself decides about the blocks that it has in hand. A
 * block without a decision in time is refused, so that the producer can try another way: NOT_LEADER
 * promises nothing about the log, and sending again is safe.
 *
 * No block overtakes another: they enter the log in the order in which they came here. So when one
 * is sent again, all that wait are, from the oldest on. The sendings are counted, and a leader
 * takes none that does not follow the one before, since that may have been lost with another
 * connection. Nor is anything sent while this node does not know what becomes of a block that it
 * has admitted itself, when it led.
 *
 * Late blocks (block.late) have no order. They are sent as they come, one by one, and wait at the
 * leader without holding up the others, while their events are looked up there.
 *
 * A backlog may need longer than these timeouts to cross a thin link. It is neither sent again nor
 * refused while the leader's answers keep coming (docs/design/liveness.md).
 *
 * The leader's side is in forward_leader.c.
 *
 * Thread:  the cluster thread's.
 * Memory:  none.
 * Limits:  CLUSTER_FORWARD_WINDOW blocks are with the leader. The others wait, the workers run out
 *          of blocks, and the sockets are no longer read.
 */
#include <assert.h>
#include <errno.h>
#include <stddef.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "cluster/raft/consensus.h"
#include "cluster/wire/peer_forward.h"
#include "proto/wire.pb.h"

#define AGAIN_MS_MIN  20u /* to one that does not take it; doubled */
#define AGAIN_MS_MAX  200u
#define UNANSWERED_NS (1 * NS_PER_S)
#define LIMIT_NS      (CLUSTER_FORWARD_MS * NS_PER_MS)
#define LOOK_UP_NS    (60 * NS_PER_S) /* the same for a late block that the leader has */
#define BACKLOG_BYTES (32u << 10)     /* fewer cross any usable link within UNANSWERED_NS */
static_assert(AGAIN_MS_MAX * NS_PER_MS < UNANSWERED_NS, "a no is heard before silence is");
static_assert(GROUP_PER_ROUND_TRIP < CLUSTER_FORWARD_WINDOW, "a group finds room in the window");

void forward_init(struct cluster *c)
{
    node_random(c, &c->engine->forward.process, sizeof c->engine->forward.process);
    c->engine->forward.anew = true;
}

/* Whom to send to; 0: nobody, this node leads or knows no leader. */
static uint16_t target(const struct cluster *c)
{
    uint16_t leader = consensus_leader(c);

    return c->environment.post != NULL && leader != c->config.node ? leader : 0;
}

/* --- blocks of this node ------------------------------------------------------------------------
 */

void forward_begin(struct cluster *c, struct block *b)
{
    assert(b->events > 0 && b->worker != FORWARDED_WORKER && !forward_waits(b));
    assert(b->accepted == b->events);
    b->forward = (struct block_forward){ .id = ++c->engine->forward.last_id,
                                         .arrived_ns = b->forward.arrived_ns,
                                         .delay_ms = AGAIN_MS_MIN,
                                         .again = b->forward.sent || b->forward.again };
    b->index = b->term = 0;
    b->wait_index = UINT64_MAX;
    c->engine->forward.waiting++;
    c->engine->forward.late += b->late;
}

void forward_decided(struct cluster *c, const struct block *b)
{
    if (!is_of_worker(b))
        return;
    if (b->forward.again || (b->forward.sent && (b->refuse_reason != 0 || c->lead == LEAD_READY)))
        c->engine->events_doubtful += b->events - b->accepted;
}

static void forward_leave(struct cluster *c, struct block *b)
{
    assert(c->engine->forward.waiting > 0 && c->engine->forward.late >= b->late);
    c->engine->forward.waiting--;
    c->engine->forward.late -= b->late;
    b->forward.id = 0;
}

/* It is decided, and so is b->wait_index. */
static void forward_end(struct cluster *c, struct block *b)
{
    assert(b->wait_index != UINT64_MAX);
    forward_leave(c, b);
    forward_decided(c, b);
}

static bool has_backlog(const struct cluster *c)
{
    size_t bytes = 0;

    for (const struct block *b = c->engine->answers; b != NULL && bytes < BACKLOG_BYTES;
         b = b->next)
        bytes += forward_waits(b) ? b->write.record.payload_bytes : 0;
    return bytes >= BACKLOG_BYTES;
}

/* The end of a wait that began at since_ns. Each step of a backlog restarts the wait. */
static uint64_t limit_ns(const struct cluster *c, uint64_t since_ns)
{
    return MAX(since_ns, c->engine->forward.progress_ns) + LIMIT_NS;
}

/* When b is refused, if nobody has decided about it. */
static uint64_t give_up_ns(const struct cluster *c, const struct block *b)
{
    const bool looked_up = b->late && b->forward.to != 0 && b->forward.to == target(c) &&
                           b->forward.term == c->state.term;

    return looked_up ? b->forward.arrived_ns + LOOK_UP_NS : limit_ns(c, b->forward.arrived_ns);
}

static bool is_too_old(const struct cluster *c, const struct block *b, uint64_t now_ns)
{
    return now_ns >= give_up_ns(c, b);
}

/* Decides about a block of datagrams here, if this node has applied all of its events already: they
 * are copies of what another node has received earlier. */
static bool decide_known(struct cluster *c, struct block *b)
{
    if (c->app.has_all == NULL || !c->engine->app_open || !is_of_worker(b) || b->requests > 0 ||
        b->forward.sent || b->forward.again || !c->app.has_all(c->app.arg, b, c->applied_index))
        return false;
    memset(b->verdict, VERDICT_DUPLICATE, b->events);
    b->accepted = 0;
    b->index = b->term = b->wait_index = 0;
    return true;
}

/* Those that fit into the window. Blocks of other nodes came while this one led. */
static int take_arrived(struct cluster *c, uint64_t now_ns)
{
    int done = propose_collect(c, now_ns), e = 0;
    struct block **link = &c->engine->arrived;

    assert(c->lead != LEAD_READY);

    while (*link != NULL && e == 0) {
        struct block *b = *link;

        if (b->worker == FORWARDED_WORKER) {
            *link = b->next;
            propose_refuse(b, sluice_v1_Reason_NOT_LEADER);
            e = forward_answer(c, b);
            done++;
        } else if (link == &c->engine->arrived && is_too_old(c, b, now_ns)) {
            *link = b->next;
            propose_refuse(b, sluice_v1_Reason_NOT_LEADER);
            commit_answer_later(c, b);
            done++;
        } else if (aside_takes(c, b)) {
            *link = b->next;
            done++;
        } else if (link == &c->engine->arrived && decide_known(c, b)) {
            *link = b->next;
            commit_answer_later(c, b);
            done++;
        } else if (b->late || (link == &c->engine->arrived &&
                               c->engine->forward.waiting - c->engine->forward.late <
                                   CLUSTER_FORWARD_WINDOW)) {
            *link = b->next;
            forward_begin(c, b);
            commit_answer_later(c, b);
            done++;
        } else {
            link = &b->next;
        }
    }
    for (link = &c->engine->arrived; *link != NULL; link = &(*link)->next) {
    }
    c->engine->arrived_tail = link;
    return e < 0 ? e : done;
}

/* When b wants to be sent to this leader: at once, if nobody of this term has it. */
static uint64_t due_ns(const struct cluster *c, const struct block *b, uint16_t leader)
{
    const struct block_forward *f = &b->forward;

    if (f->to != leader || f->term != c->state.term)
        return 0;
    /* The block may still be on the link, where a copy would only delay the blocks behind it. */
    if (f->sent_ns != 0 && f->sent_ns >= c->engine->forward.crossed_ns && has_backlog(c))
        return limit_ns(c, f->sent_ns);
    return f->due_ns;
}

/* All that wait in the row are to be sent again. */
static void rewind_all(struct cluster *c)
{
    c->engine->forward.anew = true;
    for (struct block *b = c->engine->answers; b != NULL; b = b->next) {
        if (forward_waits(b) && !b->late)
            b->forward.to = 0;
    }
}

/* Those that were sent, and may be lost. */
static void rewind_lost(struct cluster *c, uint16_t leader, uint64_t now_ns)
{
    unsigned sent = 0;
    bool lost = false;

    for (const struct block *b = c->engine->answers; b != NULL; b = b->next) {
        if (!forward_waits(b) || b->forward.to == 0 || b->late)
            continue;
        sent++;
        lost = lost || now_ns >= due_ns(c, b, leader);
    }
    if (!lost)
        return;
    c->engine->forward.resent += sent;
    rewind_all(c);
}

void forward_lost(struct cluster *c, uint16_t node)
{
    for (struct block *b = c->engine->answers; b != NULL; b = b->next) {
        if (forward_waits(b) && b->forward.to == node)
            b->forward.due_ns = b->forward.sent_ns = 0;
    }
}

static int send_block(struct cluster *c, struct block *b, uint16_t leader, uint64_t now_ns)
{
    const bool alone = b->late;
    struct peer_forward head;
    struct iovec iov[PEER_FORWARD_IOVS];
    const struct node_post post = {
        .to = leader, .type = PEER_FORWARD, .iov = iov, .iovs = PEER_FORWARD_IOVS
    };
    int e;

    assert(forward_waits(b) && b->wait_index == UINT64_MAX && leader != c->config.node);
    if (c->engine->forward.to != leader || c->engine->forward.term != c->state.term)
        c->engine->forward.anew = true;
    peer_forward_put(&head, b, c->engine->forward.process, b->forward.id, iov);
    head.place = peer_place_next(c->engine->forward.place) |
                 (c->engine->forward.anew ? PEER_PLACE_FIRST : 0);
    if (alone)
        head.place = PEER_PLACE_LATE;
    e = c->environment.post(c->environment.arg, &post);
    if (e == -EAGAIN) {
        c->engine->forward.blocked_ns = now_ns + AGAIN_MS_MIN * NS_PER_MS;
        return 0;
    }
    if (e < 0)
        return cluster_fail(c, e, "a block to node %u: %s", leader, strerror(-e));
    c->engine->forward.sent++;
    if (!alone) {
        c->engine->forward.place = head.place & ~PEER_PLACE_FIRST;
        c->engine->forward.anew = false;
        c->engine->forward.to = leader;
        c->engine->forward.term = c->state.term;
    }
    b->forward.to = leader;
    b->forward.term = c->state.term;
    b->forward.sent_ns = now_ns;
    b->forward.due_ns = now_ns + UNANSWERED_NS;
    b->forward.again |= b->forward.sent;
    b->forward.sent = true;
    return 1;
}

static int send_alone(struct cluster *c, struct block *b, uint16_t leader, uint64_t now_ns)
{
    if (leader == 0 || now_ns < c->engine->forward.blocked_ns || now_ns < due_ns(c, b, leader))
        return 0;
    c->engine->forward.resent += b->forward.to != 0;
    return send_block(c, b, leader, now_ns);
}

static void give_up(struct cluster *c, struct block *b)
{
    propose_refuse(b, sluice_v1_Reason_NOT_LEADER);
    if (forward_waits(b))
        forward_end(c, b);
}

/* The first of those that wait, to whoever leads; refuses what has waited for too long. */
static int send_waiting(struct cluster *c, uint64_t now_ns)
{
    uint16_t leader = target(c);
    bool sends = leader != 0 && now_ns >= c->engine->forward.blocked_ns;
    unsigned place = 0;
    int done = 0, e;

    if (sends)
        rewind_lost(c, leader, now_ns);
    for (struct block *b = c->engine->answers; b != NULL; b = b->next) {
        if (b->wait_index <= c->applied_index)
            continue;
        if (!forward_waits(b)) {
            /* One that has led and was removed then, or is cut off, may never hear of it. */
            done += is_too_old(c, b, now_ns) && !consensus_leads(c) && commit_abandon(c);
            sends = false; /* it may have to go to the next leader, and before those behind it */
            continue;
        }
        if (is_too_old(c, b, now_ns)) {
            give_up(c, b);
            done++;
            continue;
        }
        if (b->late) {
            e = send_alone(c, b, leader, now_ns);
        } else {
            /* There may be more than fit: what was cut when another took the lead. */
            if (!sends || place++ >= CLUSTER_FORWARD_WINDOW || b->forward.to != 0)
                continue;
            e = send_block(c, b, leader, now_ns);
            sends = e > 0;
        }
        if (e < 0)
            return e;
        done += e;
    }
    return done;
}

/* This node leads now. */
static int decide_waiting(struct cluster *c)
{
    const uint64_t until_ns = node_now_ns(c) + PROPOSE_NS_MAX;
    struct block **link = &c->engine->answers;
    int done = 0;

    assert(c->lead == LEAD_READY && consensus_leads(c));
    while (c->engine->forward.waiting > 0) {
        struct block *b = *link, *next;
        int e;

        assert(b != NULL);
        next = b->next;
        if (!forward_waits(b)) {
            link = &b->next;
            continue;
        }
        assert(b->wait_index == UINT64_MAX);
        b->wait_index = 0;
        e = aside_takes(c, b) ? PROPOSE_ASIDE : propose_block(c, b);
        if (e <= 0) {
            b->wait_index = UINT64_MAX;
            return e < 0 ? e : done;
        }
        done++;
        if (e == PROPOSE_ASIDE) {
            forward_leave(c, b);
            *link = next;
            if (next == NULL)
                c->engine->answers_tail = link;
        } else {
            forward_end(c, b);
            link = &b->next;
        }
        if (node_now_ns(c) >= until_ns)
            break;
    }
    return done;
}

/* Entries that were admitted here stay in the log, and may be committed or cut yet: what admission
 * has entered is neither confirmed nor withdrawn, so that no run will be written of it. The next
 * start finds out. */
void forward_give_up(struct cluster *c)
{
    assert(log_persisted_index(c->log) == log_last_index(c->log));
    (void)propose_collect(c, node_now_ns(c));
    group_release(&c->engine->group, node_now_ns(c));
    (void)propose_collect(c, node_now_ns(c)); /* for the blocks that were held */
    while (c->engine->arrived != NULL) {
        struct block *b = c->engine->arrived;

        c->engine->arrived = b->next;
        propose_refuse(b, sluice_v1_Reason_NOT_LEADER);
        commit_answer_later(c, b);
    }
    c->engine->arrived_tail = &c->engine->arrived;
    (void)propose_release(c, log_persisted_index(c->log));
    for (struct block *b = c->engine->answers; b != NULL; b = b->next) {
        if (b->wait_index <= c->applied_index)
            continue;
        if (!forward_waits(b) && is_of_worker(b))
            c->engine->events_doubtful += b->accepted; /* they may be committed yet */
        give_up(c, b);
    }
    c->engine->commit_ended = true;
}

/* Events that were left out get an exception if a producer waits for their receipt. */
static void set_exceptions(struct block *b, const struct peer_exception *x, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        uint32_t at = x[i].position;

        assert(at < b->events && b->verdict[at] == VERDICT_COMMITTED);

        b->verdict[at] = x[i].reason == sluice_v1_Reason_DUPLICATE     ? VERDICT_DUPLICATE
                         : x[i].reason == sluice_v1_Reason_ID_CONFLICT ? VERDICT_CONFLICT
                         : x[i].reason == sluice_v1_Reason_WITHDRAWN   ? VERDICT_WITHDRAWN
                                                                       : VERDICT_REFUSED;
        if (b->verdict[at] == VERDICT_CONFLICT)
            block_set_first(b, at, x[i].first_index, x[i].first_slot);
        if (b->request_of[at] == REQUEST_NONE)
            continue;
        assert(b->exceptions < BLOCK_EXCEPTIONS_MAX);
        b->exception[b->exceptions++] = (struct block_exception){
            .first_index = x[i].first_index,
            .request = b->request_of[at],
            .position = b->position[at],
            .first_slot = x[i].first_slot,
            .reason = x[i].reason,
        };
    }
}

/* As propose_block() would have left it here; the payload too, for the assigned ids. */
static void set_decided(struct cluster *c, struct block *b, const struct peer_forwarded *h,
                        const struct peer_exception *x)
{
    assert(h->accepted + h->exceptions == b->events && b->wait_index == UINT64_MAX);
    set_exceptions(b, x, h->exceptions);
    if (h->accepted > 0 && h->exceptions > 0)
        block_reseal(b, c->read_buf);
    assert(b->accepted == h->accepted || h->accepted == 0);
    b->accepted = h->accepted;
    b->index = h->index;
    b->term = h->term;
    b->wait_index = 0;
}

/* The block's receipts will name records that this node may not have yet. Its readers wait for the
 * highest of them (cluster_wait_receipted()). */
static void note_receipted(struct cluster *c, const struct peer_forwarded *h,
                           const struct peer_exception *x)
{
    uint64_t index = h->accepted > 0 ? h->index : 0;

    for (uint32_t i = 0; i < h->exceptions; i++) {
        if (x[i].reason == sluice_v1_Reason_DUPLICATE && x[i].first_index > index)
            index = x[i].first_index;
    }
    if (index <= c->applied_index)
        return;
    c->receipted_ns = node_now_ns(c); /* first, so that no reader has the index without it */
    if (index > c->receipted_index)
        c->receipted_index = index;
}

static struct block *find_waiting(const struct cluster *c, const struct peer_forwarded *h)
{
    struct block *b = c->engine->answers;

    if (h->process != c->engine->forward.process)
        return NULL;
    while (b != NULL && b->forward.id != h->id)
        b = b->next;
    return b;
}

/* That it was committed is true whoever says so, also of an earlier sending; that it was not taken
 * is of interest only from whom it was sent to last. */
int forward_receive_answer(struct cluster *c, uint16_t from, const void *body, size_t bytes)
{
    const struct peer_forwarded *h;
    const struct peer_exception *x;
    struct block *b;

    if (peer_forwarded_get(&h, &x, body, bytes) < 0)
        return -EBADMSG;
    /* The answer for a block that was refused meanwhile also shows that the link is draining. */
    if (h->outcome == PEER_DECIDED && has_backlog(c))
        c->engine->forward.progress_ns = node_now_ns(c);
    b = find_waiting(c, h);
    if (b == NULL)
        return 0;
    if (b->events != h->events || !b->forward.sent)
        return -EBADMSG;
    if (h->outcome == PEER_DECIDED) {
        if (!b->forward.again && !b->late && b->forward.sent_ns != 0)
            group_note_response(&c->engine->group, node_now_ns(c) - b->forward.sent_ns);
        if (!b->forward.again) /* otherwise the answer may be for an earlier copy */
            c->engine->forward.crossed_ns = MAX(c->engine->forward.crossed_ns, b->forward.sent_ns);
        set_decided(c, b, h, x);
        note_receipted(c, h, x);
        forward_end(c, b);
    } else if (from == b->forward.to &&
               (h->outcome == PEER_DISK_FULL || h->outcome == PEER_UNCHECKED)) {
        propose_refuse(b, h->outcome == PEER_DISK_FULL ? sluice_v1_Reason_DISK_FULL
                                                       : sluice_v1_Reason_TRADES_UNCHECKED);
        forward_end(c, b);
    } else if (from == b->forward.to && h->outcome == PEER_OVERLOADED) {
        /* OVERLOADED says that it is not in the log, but another sending may be committed. */
        propose_refuse(b, b->forward.again ? sluice_v1_Reason_NOT_LEADER
                                           : sluice_v1_Reason_OVERLOADED);
        forward_end(c, b);
    } else if (from == b->forward.to) {
        b->forward.sent_ns = 0;
        b->forward.due_ns = node_now_ns(c) + b->forward.delay_ms * NS_PER_MS;
        if (!b->late) {
            rewind_all(c);
            c->engine->forward.blocked_ns = b->forward.due_ns;
        }
        b->forward.delay_ms *= b->forward.delay_ms * 2 <= AGAIN_MS_MAX ? 2 : 1;
    }
    return 0;
}

/* --- turns --------------------------------------------------------------------------------------
 */

int forward_turn(struct cluster *c, uint64_t now_ns)
{
    int done = forward_answer_again(c, now_ns), e;

    if (done < 0)
        return done;
    if (c->lead == LEAD_READY) {
        e = decide_waiting(c);
        return e < 0 ? e : done + e;
    }
    e = take_arrived(c, now_ns);
    if (e < 0)
        return e;
    done += e;
    e = send_waiting(c, now_ns);
    return e < 0 ? e : done + e;
}

uint64_t forward_deadline_ns(const struct cluster *c, uint64_t now_ns)
{
    uint64_t at = forward_answer_due_ns(c), abandon_ns = UINT64_MAX, due;
    const uint16_t to = target(c);
    uint16_t leader = to;
    bool leads = consensus_leads(c), is_writing = false, alone;
    unsigned place = 0;

    if (c->lead == LEAD_READY)
        return at;
    if (c->engine->arrived != NULL)
        at = MIN(at, limit_ns(c, c->engine->arrived->forward.arrived_ns));
    for (const struct block *b = c->engine->answers; b != NULL; b = b->next) {
        if (b->wait_index <= c->applied_index || (leads && !forward_waits(b)))
            continue;
        if (!forward_waits(b)) {
            leader = 0; /* see send_waiting() */
            abandon_ns = MIN(abandon_ns, give_up_ns(c, b));
            is_writing |= b->index > log_persisted_index(c->log);
            continue;
        }
        due = give_up_ns(c, b);
        if (due < at)
            at = due;
        alone = b->late;
        if (alone ? to == 0 : leader == 0 || place++ >= CLUSTER_FORWARD_WINDOW)
            continue;
        due = due_ns(c, b, to);
        if (due < c->engine->forward.blocked_ns)
            due = c->engine->forward.blocked_ns;
        if (due < at)
            at = due;
    }
    /* commit_abandon() waits for the writes of all admitted blocks, whose end wakes the node. */
    return is_writing ? at : MIN(at, abandon_ns);
}
