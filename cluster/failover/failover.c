/*
 * failover.c - one region is lost, and the other one goes on: the node that leads it there.
 *
 * An operator asks a node of the region that is to go on. That node brings all nodes of the region
 * into a new epoch, itself included, by asking each of them (enter_epoch.c, peer_recover.h) to
 *
 *   look     say how long its log is, and which epochs it knows; a dry run ends here
 *   promise  promise the new epoch to this attempt, and stop its engine; a majority has to
 *   copy     take over the best log of those that have promised: the one with the highest last
 *            term, and then the highest index. A majority has to, this node among them
 *   finish   append the same two entries (the audit's, and the configuration in which only the
 *            region's nodes vote), and start in the new epoch
 *
 * Then it waits until one of them leads, and has committed these entries.
 *
 * If most of the region is lost for good, the operator names the dead nodes (--dead), and new ones
 * that take their place. A majority of the remaining nodes is enough then, even if only one node
 * remains. That node does not vote alone: the new ones are voters, too, though their logs are
 * empty. So it becomes leader with the vote of a new node, and commits nothing until one of them
 * has all of its log, which that gets like any standby.
 *
 * Each attempt has a random number, and a node promises an epoch to one attempt only. So of two
 * attempts at once, at most one gets a majority. After an attempt that has failed, nodes may still
 * be stopped by their promise. The next attempt uses a higher epoch, and continues from the logs
 * that it finds. A promise is never taken back.
 *
 * Thread: the node's. Memory: struct failover. Limits: a deadline; questions are repeated until
 * then. Errors: a negative errno is final for the node; if the failover is impossible, that is its
 * result.
 */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/report.h"
#include "cluster/raft/consensus.h"
#include "cluster/failover/failover.h"

#define FAILOVER_NS (60 * NS_PER_S)
#define REPEAT_NS   (50 * NS_PER_MS)
#define LOOK_NS     (3 * NS_PER_S)
#define PATIENCE_NS (300 * NS_PER_MS) /* for the last one, when there is a majority */
#define DEAD_NS     NS_PER_S          /* for an answer of nodes that were declared dead */

static uint64_t epoch_of(uint64_t term) { return term >> CLUSTER_EPOCH_SHIFT; }

/* Returns 1: work was done. */
__attribute__((format(printf, 3, 4))) static int failover_end(struct cluster *c, int result,
                                                              const char *format, ...)
{
    struct failover *f = c->failover;
    struct failover_report report = f->report;
    va_list a;

    assert(f->step != FAILOVER_NONE && result <= 0);
    va_start(a, format);
    vsnprintf(report.sentence, sizeof report.sentence, format, a);
    va_end(a);
    f->step = FAILOVER_NONE;
    if (!f->request.dry_run)
        report_warn("failover", "to region %u: %s", f->request.region, report.sentence);
    f->done(f->arg, result, &report);
    return 1;
}

/* How many nodes of the region have this mark. */
static unsigned count_marked(const struct failover *f, unsigned mark)
{
    unsigned n = 0;

    for (unsigned i = 0; i < f->nodes; i++)
        n += !f->node[i].other && (f->node[i].marks & mark) != 0;
    return n;
}

static unsigned majority(const struct failover *f)
{
    return count_marked(f, FAILOVER_MEMBER) / 2 + 1;
}

/* Are the nodes that have `mark`, and lack `without`, enough to go on with? A majority of the
 * region's nodes has every event that is durable in both regions. If the region's voters together
 * have every committed entry, enough of these voters have to be among them.
 */
static bool is_majority(const struct failover *f, unsigned mark, unsigned without)
{
    unsigned marked = 0, voters = 0;

    for (unsigned i = 0; i < f->nodes; i++) {
        const struct failover_node *n = &f->node[i];
        const bool is = !n->other && (n->marks & mark) != 0 && (n->marks & without) == 0;

        marked += is;
        voters += is && n->voter;
    }
    return marked >= majority(f) && voters >= f->voters_needed;
}

/* Has this node the mark? */
static bool self_has(const struct cluster *c, unsigned mark)
{
    const struct failover *f = c->failover;

    for (unsigned i = 0; i < f->nodes; i++) {
        if (f->node[i].node == c->config.node)
            return (f->node[i].marks & mark) != 0;
    }
    return false;
}

/* --- asking -------------------------------------------------------------------------------------
 */

static int ask_node(struct cluster *c, uint16_t node, const struct peer_recover *q)
{
    static const uint8_t zeros[8];
    struct failover *f = c->failover;
    const bool finish = q->step == RECOVER_FINISH;
    const struct iovec iov[5] = {
        { (void *)(uintptr_t)q, sizeof *q },
        { f->audit, f->audit_bytes },
        { (void *)(uintptr_t)zeros, peer_recover_padded(f->audit_bytes) - f->audit_bytes },
        { f->change, f->change_bytes },
        { (void *)(uintptr_t)zeros, peer_recover_padded(f->change_bytes) - f->change_bytes },
    };
    const struct node_post post = {
        .to = node, .type = PEER_RECOVER, .iov = iov, .iovs = finish ? 5 : 1
    };
    const struct peer_recover_view view = { *q, f->audit, f->change };
    int e;

    assert(q->answer == 0 && (!finish || (f->audit_bytes > 0 && f->change_bytes > 0)));
    assert(q->step == RECOVER_LOOK || (q->epoch == f->epoch && q->attempt == f->attempt));

    if (node == c->config.node)
        return recovery_asked(c, node, &view);
    e = c->environment.post(c->environment.arg, &post);
    return e < 0 && e != -EAGAIN /* it is repeated */
               ? cluster_fail(c, e, "a message to node %u: %s", node, strerror(-e))
               : 0;
}

/* Asks each node that has the marks `needs`, and not yet one of `done`. */
static int ask_all(struct cluster *c, const struct peer_recover *q, unsigned needs, unsigned done,
                   uint64_t now_ns)
{
    struct failover *f = c->failover;
    enum failover_step step = f->step;
    int e = 0;

    if (now_ns < f->repeat_ns)
        return 0;
    f->repeat_ns = now_ns + REPEAT_NS;
    for (unsigned i = 0; i < f->nodes && e >= 0 && f->step == step; i++) {
        const struct failover_node *n = &f->node[i];

        if ((!n->other || step == FAILOVER_LOOK) && (n->marks & needs) == needs &&
            (n->marks & done) == 0)
            e = ask_node(c, n->node, q);
    }
    return e;
}

static void go_to(struct cluster *c, enum failover_step step, uint64_t now_ns)
{
    struct failover *f = c->failover;

    assert(step > f->step);
    f->step = step;
    f->step_ns = now_ns;
    f->repeat_ns = 0;
    f->enough_ns = 0;
}

/* Is there a majority, and have all `of` them answered, or had the time to? */
static bool is_enough(struct failover *f, unsigned mark, unsigned of, uint64_t now_ns)
{
    if (!is_majority(f, mark, 0))
        return false;
    if (f->enough_ns == 0)
        f->enough_ns = now_ns;
    return count_marked(f, mark) >= of || now_ns >= f->enough_ns + PATIENCE_NS;
}

/* --- looking ------------------------------------------------------------------------------------
 */

static bool is_longer(const struct peer_recover *a, const struct peer_recover *b)
{
    return a->term != b->term ? a->term > b->term : a->index > b->index;
}

/* The node with the best log of those that have this mark. */
static const struct failover_node *best_of(const struct failover *f, unsigned mark)
{
    const struct failover_node *best = NULL;

    for (unsigned i = 0; i < f->nodes; i++) {
        const struct failover_node *n = &f->node[i];

        if (!n->other && (n->marks & mark) != 0 &&
            (best == NULL || is_longer(&n->seen, &best->seen)))
            best = n;
    }
    return best;
}

static void tell_what_is_there(struct failover *f)
{
    const struct failover_node *best = best_of(f, FAILOVER_LOOKED);
    struct failover_report *r = &f->report;

    assert(best != NULL);
    r->node = best->node;
    r->index = best->seen.index;
    r->term = best->seen.term;
    r->silent_ms = UINT64_MAX;
    for (unsigned i = 0; i < f->nodes; i++) {
        const struct peer_recover *s = &f->node[i].seen;

        if ((f->node[i].marks & FAILOVER_LOOKED) == 0)
            continue;
        if (f->node[i].dead)
            continue;
        if (f->node[i].other) {
            r->others++;
            if (s->leader == f->node[i].node)
                r->old_leader = f->node[i].node;
            continue;
        }
        r->answering++;
        if (s->committed > r->committed && epoch_of(s->term) == epoch_of(r->term))
            r->committed = s->committed;
        if (s->events > r->events)
            r->events = s->events;
        if (s->silent_ms < r->silent_ms)
            r->silent_ms = s->silent_ms;
    }
    r->last_time_ns = best->seen.time_ns;
}

static int decide(struct cluster *c, uint64_t now_ns)
{
    struct failover *f = c->failover;
    const struct failover_node *led = failover_find_led(f);
    uint64_t seen = c->state.promised, own = epoch_of(c->state.term);

    for (unsigned i = 0; i < f->nodes; i++) {
        if (f->node[i].dead && (f->node[i].marks & FAILOVER_LOOKED) != 0)
            return failover_end(c, -EPERM,
                                "node %u answers, so it is not dead: leave it out of --dead",
                                f->node[i].node);
    }
    if (!c->fenced && failover_is_dead(&f->request, consensus_leader(c)) &&
        now_ns < c->heard_ms * NS_PER_MS + DEAD_NS)
        return failover_end(c, -EPERM, "node %u leads, and was heard just now: it is not dead",
                            consensus_leader(c));
    tell_what_is_there(f);
    if (led != NULL)
        return failover_end(c, -EPERM,
                            "region %u is the active one: node %" PRIu64
                            " leads it, in epoch %" PRIu64 "; there is nothing to fail over",
                            f->request.region, led->seen.leader, led->seen.started);
    for (unsigned i = 0; i < f->nodes; i++) {
        const struct peer_recover *s = &f->node[i].seen;

        if ((f->node[i].marks & FAILOVER_LOOKED) == 0)
            continue;
        /* Unless this node has promised a later epoch: it does not go back to an earlier one. */
        if (s->started > own && s->settled > 0 && s->started >= c->state.promised)
            return failover_end(c, -ESTALE,
                                "node %u is of epoch %" PRIu64
                                " already, which has begun; this node, of "
                                "epoch %" PRIu64 ", is being brought into it",
                                f->node[i].node, s->started, own);
        seen = s->started > seen ? s->started : seen;
        seen = s->promised > seen ? s->promised : seen;
    }
    seen = own > seen ? own : seen;
    if (seen > PEER_RECOVER_EPOCH_MAX - 2)
        return failover_end(c, -EOVERFLOW, "the epochs are used up");
    f->epoch = f->report.epoch = state_next_epoch(seen, f->request.region);
    if (f->request.dry_run)
        return failover_end(c, 0,
                            "region %u could continue from index %" PRIu64
                            ", which node %u has, in epoch %" PRIu64,
                            f->request.region, f->report.index, f->report.node, f->epoch);
    if (f->report.old_leader != 0 && !f->request.force)
        return failover_end(c, -EPERM,
                            "region %u is alive: node %u leads there, and answers. `switchover "
                            "--to %u` loses nothing; --force leaves that region behind anyway, and "
                            "loses the events that have not arrived here yet",
                            3 - f->request.region, f->report.old_leader, f->request.region);
    do {
        node_random(c, &f->attempt, sizeof f->attempt);
    } while (f->attempt == 0);
    go_to(c, FAILOVER_PROMISE, now_ns);
    return 1;
}

static int look_turn(struct cluster *c, uint64_t now_ns)
{
    const struct peer_recover q = { .step = RECOVER_LOOK, .epoch = 1 };
    struct failover *f = c->failover;
    /* Without --force, a live region is not left behind, so all nodes are asked again and again
     * until its leader answers, or the time is up. */
    const bool waits =
        !f->request.force && now_ns < f->step_ns + LOOK_NS && failover_expects_old_leader(f);
    int e = ask_all(c, &q, 0, waits ? 0 : FAILOVER_LOOKED, now_ns);
    unsigned looked = 0;

    if (e < 0 || f->step != FAILOVER_LOOK)
        return e;
    for (unsigned i = 0; i < f->nodes; i++)
        looked += (f->node[i].marks & FAILOVER_LOOKED) != 0;
    /* Nodes of the other region get the time to answer, too, and so do nodes that were declared
     * dead. */
    if (f->request.dead_n > 0 && now_ns < f->step_ns + DEAD_NS)
        return 0;
    if (is_enough(f, FAILOVER_LOOKED, looked == f->nodes ? 0 : UINT_MAX, now_ns))
        return waits ? 0 : decide(c, now_ns);
    if (now_ns < f->step_ns + LOOK_NS)
        return 0;
    if (count_marked(f, FAILOVER_LOOKED) >= majority(f))
        return failover_end(
            c, -EHOSTUNREACH,
            "it takes %u of the voters of region %u, and fewer answer: events that only the others "
            "have would be lost. Bring one of them back, or continue without them with --force",
            f->voters_needed, f->request.region);
    return failover_end(
        c, -EHOSTUNREACH,
        "of the %u nodes of region %u only %u can be asked; it takes %u of them, or others in "
        "the place of those that are lost for good: see --dead",
        count_marked(f, FAILOVER_MEMBER), f->request.region, count_marked(f, FAILOVER_LOOKED),
        majority(f));
}

/* --- promises, the best log ---------------------------------------------------------------------
 */

/* Has this node heard meanwhile that one of the nodes that it asks is no member any more? Then it
 * does not believe the answers of that node. */
static bool counts_on_removed(struct cluster *c)
{
    const struct failover *f = c->failover;
    struct member m[CLUSTER_MEMBERS_MAX];
    int n = consensus_newest_members(c, m);

    assert(f->step == FAILOVER_PROMISE && f->nodes <= CLUSTER_MEMBERS_MAX);
    for (unsigned i = 0; n > 0 && i < f->nodes; i++) {
        if (!f->node[i].other && members_find(m, (unsigned)n, f->node[i].node) == NULL)
            return true;
    }
    return false;
}

static int end_other_members(struct cluster *c)
{
    return failover_end(c, -EAGAIN,
                        "the log names other nodes of region %u than this node knew: ask again",
                        c->failover->request.region);
}

static int promise_turn(struct cluster *c, uint64_t now_ns)
{
    struct failover *f = c->failover;
    const struct peer_recover q = { .step = RECOVER_PROMISE,
                                    .epoch = f->epoch,
                                    .attempt = f->attempt };
    const struct failover_node *best;
    int e = ask_all(c, &q, 0, FAILOVER_PROMISED | FAILOVER_REFUSED, now_ns);

    if (e < 0 || f->step != FAILOVER_PROMISE)
        return e;
    if (counts_on_removed(c))
        return end_other_members(c);
    if (!is_majority(f, FAILOVER_MEMBER, FAILOVER_REFUSED))
        return failover_end(c, -EBUSY,
                            "another failover is under way: node %u has promised epoch %" PRIu64
                            ", and not to this one; ask again when it has ended",
                            f->report.node, f->report.epoch);
    if (!is_enough(f, FAILOVER_PROMISED, count_marked(f, FAILOVER_LOOKED), now_ns) ||
        !self_has(c, FAILOVER_PROMISED))
        return 0;
    best = best_of(f, FAILOVER_PROMISED);
    assert(best != NULL && best->seen.promised == f->epoch);
    f->best = best->node;
    f->report.epoch = f->epoch; /* a refusal may have named another one */
    f->report.node = best->node;
    f->report.index = best->seen.index;
    f->report.term = best->seen.term;
    f->report.last_time_ns = best->seen.time_ns;
    f->log = best->seen;
    go_to(c, FAILOVER_COPY, now_ns);
    return 1;
}

/* --- the new epoch's first entries --------------------------------------------------------------
 */

/* The chosen log's first entry that may be a deposed leader's, or 0. Standbys get only committed
 * entries, unless they are about to get a vote. A restarted node cannot tell which it got. */
static uint64_t first_uncertain(struct cluster *c)
{
    const struct failover *f = c->failover;
    bool can_tell = f->report.silent_ms != UINT64_MAX;
    uint64_t committed = 0;

    for (unsigned i = 0; i < f->nodes; i++) {
        const struct failover_node *n = &f->node[i];

        can_tell |= n->voter;
        if (epoch_of(n->seen.term) == epoch_of(f->log.term))
            committed = MAX(committed, n->committed);
    }
    return committed < f->log.index && (can_tell || failover_meets_change(c)) ? committed + 1 : 0;
}

static void make_audit(struct cluster *c)
{
    struct failover *f = c->failover;
    sluice_v1_Audit a = { .time_ns = f->time_ns, .uncertain = first_uncertain(c) };
    int n;

    snprintf(a.actor, sizeof a.actor, "%s", f->request.actor);
    n = snprintf(a.command, sizeof a.command, "fail over to region %u", f->request.region);
    for (unsigned i = 0; i < f->request.dead_n; i++)
        n += snprintf(a.command + n, sizeof a.command - (size_t)n, "%s %u",
                      i == 0 ? ", without those that are lost for good:" : ",", f->request.dead[i]);
    snprintf(a.result, sizeof a.result,
             "epoch %" PRIu64 " begins with the log of node %u, to index %" PRIu64, f->epoch,
             f->best, f->log.index);
    f->report.uncertain = a.uncertain;
    if (a.uncertain != 0)
        report_warn("failover_uncertain",
                    "the entries %" PRIu64 " to %" PRIu64 " are kept, but the lost nodes may have "
                    "committed others: a reader of theirs whose position is among these has to go "
                    "back in front of them",
                    a.uncertain, f->log.index);
    f->audit_bytes =
        (uint32_t)cluster_encode(f->audit, sizeof f->audit, sluice_v1_Audit_fields, &a);
}
static_assert(sluice_v1_Audit_size <= PEER_RECOVER_AUDIT_MAX &&
                  sizeof((sluice_v1_Audit *)0)->command >= 64 + 8 * FAILOVER_DEAD_MAX,
              "it fits");

/* Are the region's voters by this configuration the same ones that this attempt has counted on? */
static bool knows_voters(struct failover *f, const struct member *m, unsigned n)
{
    const unsigned needed = failover_voters_needed(&f->request, m, n);

    for (unsigned i = 0; i < n && needed > 0; i++) {
        const struct failover_node *p = failover_asked_node(f, m[i].node);

        if (m[i].region == f->request.region &&
            (p == NULL || p->voter != (m[i].role == MEMBER_VOTER)))
            return false;
    }
    return needed == f->voters_needed;
}

/* The new configuration, from the one in the chosen log, which this node has by now. Returns 1; 0:
 * the attempt has ended; or an error. */
static int make_change(struct cluster *c)
{
    struct failover *f = c->failover;
    struct member m[CLUSTER_MEMBERS_MAX];
    int n = consensus_newest_members(c, m), bytes;
    unsigned voters = 0, promised = 0;

    assert(c->fenced && log_last_index(c->log) == f->log.index);
    if (n <= 0)
        return cluster_fail(c, n < 0 ? n : -EBADMSG, "log: the configuration cannot be read");
    if (!knows_voters(f, m, (unsigned)n)) {
        end_other_members(c);
        return 0;
    }
    n = failover_members(&f->request, m, (unsigned)n);
    for (int i = 0; i < n; i++) {
        const struct failover_node *p = failover_asked_node(f, m[i].node);

        voters += m[i].role == MEMBER_VOTER;
        promised += m[i].role == MEMBER_VOTER && p != NULL && (p->marks & FAILOVER_PROMISED) != 0;
    }
    voters -= f->request.fresh_n; /* new nodes promise nothing */
    bytes = n < 0 ? n : members_encode(m, (unsigned)n, f->change, sizeof f->change);
    if (bytes == -E2BIG || bytes == -EINVAL || promised < voters / 2 + 1 ||
        voters + f->request.fresh_n < 2) {
        end_other_members(c);
        return 0;
    }
    if (bytes < 0)
        return cluster_fail(c, bytes, "the new configuration is not valid: %s", strerror(-bytes));
    f->change_bytes = (uint32_t)bytes;
    return 1;
}

static int copy_turn(struct cluster *c, uint64_t now_ns)
{
    struct failover *f = c->failover;
    struct peer_recover q = { .step = RECOVER_COPY,
                              .epoch = f->epoch,
                              .attempt = f->attempt,
                              .index = f->log.index,
                              .term = f->log.term,
                              .source = f->best };
    uint64_t now_unix = log_time_now(c);
    int e;

    memcpy(q.digest, f->log.digest, sizeof q.digest);
    e = ask_all(c, &q, FAILOVER_PROMISED, FAILOVER_COPIED, now_ns);
    if (e < 0 || f->step != FAILOVER_COPY)
        return e;
    if (!self_has(c, FAILOVER_COPIED) ||
        !is_enough(f, FAILOVER_COPIED, count_marked(f, FAILOVER_PROMISED), now_ns))
        return 0;
    f->time_ns = now_unix > f->log.time_ns ? now_unix : f->log.time_ns;
    make_audit(c);
    e = make_change(c);
    if (e <= 0)
        return e;
    go_to(c, FAILOVER_FINISH, now_ns);
    return 1;
}

static int finish_turn(struct cluster *c, uint64_t now_ns)
{
    struct failover *f = c->failover;
    struct peer_recover q = { .step = RECOVER_FINISH,
                              .epoch = f->epoch,
                              .attempt = f->attempt,
                              .index = f->log.index + 1,
                              .time_ns = f->time_ns,
                              .audit_bytes = f->audit_bytes,
                              .change_bytes = f->change_bytes };
    bool begun;
    int e;

    memcpy(q.digest, f->log.digest, sizeof q.digest);
    e = ask_all(c, &q, FAILOVER_COPIED, FAILOVER_FINISHED, now_ns);
    if (e < 0 || f->step != FAILOVER_FINISH)
        return e;
    /* With new nodes nothing is committed until one of them has all of the log. That may take long.
     * */
    begun = epoch_of(c->state.term) == f->epoch &&
            (c->applied_index > f->log.index + 1 || f->request.fresh_n > 0);
    if (!begun || consensus_leader(c) == 0)
        return 0;
    f->report.leader = consensus_leader(c);
    if (f->request.fresh_n > 0)
        return failover_end(
            c, 0,
            "region %u is the active one: node %u leads it, in epoch %" PRIu64
            ", which begins after index %" PRIu64
            "; it takes events once a new node has the log: see sluice cluster status",
            f->request.region, f->report.leader, f->epoch, f->log.index);
    return failover_end(c, 0,
                        "region %u is the active one: node %u leads it, in epoch %" PRIu64
                        ", which begins after index %" PRIu64,
                        f->request.region, f->report.leader, f->epoch, f->log.index);
}

/* --- answers ------------------------------------------------------------------------------------
 */

static void note_promise(struct failover *f, struct failover_node *n, const struct peer_recover *a)
{
    if (a->status == 0 && a->promised == f->epoch && (n->marks & FAILOVER_PROMISED) == 0) {
        n->marks |=
            FAILOVER_PROMISED; /* its log does not grow after that, so its first answer holds */
        n->committed = a->committed;
        if (n->seen.term == a->term && n->seen.index <= a->index) /* it was not cut meanwhile */
            n->committed = MAX(n->committed, n->seen.committed);
        n->seen = *a;
    } else if (a->status == -EEXIST || a->status == -ESTALE) {
        n->marks |= FAILOVER_REFUSED;
        f->report.node = n->node;
        f->report.epoch = a->promised > a->started ? a->promised : a->started;
    }
}

int failover_answered(struct cluster *c, uint16_t from, const struct peer_recover *a)
{
    struct failover *f = c->failover;
    struct failover_node *n = failover_asked_node(f, from);

    if (f->step == FAILOVER_NONE || n == NULL ||
        (a->step != RECOVER_LOOK && (a->epoch != f->epoch || a->attempt != f->attempt)))
        return 0;
    switch (a->step) {
    case RECOVER_LOOK:
        if (f->step == FAILOVER_LOOK && (a->status == 0 || n->dead)) {
            n->marks |= FAILOVER_LOOKED;
            n->seen = *a;
        }
        break;
    case RECOVER_PROMISE:
        if (f->step == FAILOVER_PROMISE)
            note_promise(f, n, a);
        break;
    case RECOVER_COPY:
        if (a->status == 0 && a->index == f->log.index &&
            memcmp(a->digest, f->log.digest, sizeof a->digest) == 0)
            n->marks |= FAILOVER_COPIED;
        break;
    case RECOVER_FINISH:
        if (a->status == 0)
            n->marks |= FAILOVER_FINISHED;
        break;
    }
    return 0;
}

/* --- beginning, turns ---------------------------------------------------------------------------
 */

__attribute__((format(printf, 4, 5))) static int
end_at_once(void (*done)(void *arg, int result, const struct failover_report *r), void *arg,
            int result, const char *format, ...)
{
    struct failover_report report = { .index = 0 };
    va_list a;

    va_start(a, format);
    vsnprintf(report.sentence, sizeof report.sentence, format, a);
    va_end(a);
    done(arg, result, &report);
    return result;
}

int failover_begin(struct cluster *c, const struct failover_request *r,
                   void (*done)(void *arg, int result, const struct failover_report *report),
                   void *arg)
{
    struct failover *f = c->failover;
    struct member m[CLUSTER_MEMBERS_MAX];
    uint64_t now = node_now_ns(c);
    const char *wrong;
    int n;

    assert(r->dead_n <= FAILOVER_DEAD_MAX && r->fresh_n <= FAILOVER_FRESH_MAX);
    if (r->region != 1 && r->region != 2)
        return end_at_once(done, arg, -EINVAL, "a region is 1 or 2");
    if (f->step != FAILOVER_NONE)
        return end_at_once(done, arg, -EBUSY, "this node already carries out a failover");
    if (c->repairing)
        return end_at_once(done, arg, -EAGAIN, "node %u is repairing its log", c->config.node);
    if (c->log == NULL || c->environment.post == NULL)
        return end_at_once(done, arg, -ENXIO, "node %u belongs to no cluster of several nodes",
                           c->config.node);
    if (c->config.region != r->region)
        return end_at_once(done, arg, -EINVAL,
                           "node %u is of region %u: ask a node of region %u, which is to go on",
                           c->config.node, c->config.region, r->region);
    n = consensus_newest_members(c, m);
    if (n < 0)
        return cluster_fail(c, n, "the configuration cannot be read: %s", strerror(-n));
    if (members_find(m, (unsigned)n, c->config.node) == NULL)
        return end_at_once(done, arg, -EPERM, "node %u is no member", c->config.node);
    if (!c->fenced && failover_is_done(r, m, (unsigned)n))
        return end_at_once(done, arg, 0,
                           "region %u goes on with the new nodes already, in epoch %" PRIu64
                           ": see sluice cluster status",
                           r->region, epoch_of(c->state.term));
    wrong = failover_check(c, r, m, (unsigned)n);
    if (wrong != NULL)
        return end_at_once(done, arg, -EINVAL, "%s", wrong);
    *f = (struct failover){ .request = *r,
                            .done = done,
                            .arg = arg,
                            .voters_needed = failover_voters_needed(r, m, (unsigned)n) };
    for (int i = 0; i < n; i++)
        f->node[f->nodes++] =
            (struct failover_node){ .node = m[i].node,
                                    .marks = FAILOVER_MEMBER,
                                    .dead = failover_is_dead(r, m[i].node),
                                    .voter = m[i].role == MEMBER_VOTER && m[i].region == r->region,
                                    .other = m[i].region != r->region ||
                                             failover_is_dead(r, m[i].node) };
    if (r->dead_n == 0 && majority(f) < 2)
        return end_at_once(done, arg, -EPERM,
                           "region %u has %u members: a failover never leaves a single voter, "
                           "because no other node would have its events",
                           r->region, count_marked(f, FAILOVER_MEMBER));
    f->step = FAILOVER_LOOK;
    f->step_ns = now;
    f->deadline_ns = now + (r->timeout_ms != 0 ? r->timeout_ms * NS_PER_MS : FAILOVER_NS);
    return 0;
}

int failover_turn(struct cluster *c, uint64_t now_ns)
{
    struct failover *f = c->failover;

    if (f->step == FAILOVER_NONE)
        return 0;
    assert((majority(f) >= 2 || f->request.dead_n > 0) && f->deadline_ns > f->step_ns);
    if (now_ns >= f->deadline_ns && f->step == FAILOVER_FINISH && f->request.fresh_n > 0 &&
        epoch_of(c->state.term) == f->epoch)
        return failover_end(c, 0,
                            "region %u continues in epoch %" PRIu64
                            ", which begins after index %" PRIu64
                            "; no node leads it yet: it waits for the vote of a new node, and then "
                            "until that node has the log",
                            f->request.region, f->epoch, f->log.index);
    if (now_ns >= f->deadline_ns)
        return failover_end(c, -ETIMEDOUT,
                            f->step == FAILOVER_LOOK ? "not done in time; nothing was changed"
                                                     : "not done in time: some nodes have promised "
                                                       "a new epoch, and have stopped; ask again");
    if (f->step != FAILOVER_LOOK && f->step != FAILOVER_PROMISE &&
        (c->state.promised != f->epoch || c->state.attempt != f->attempt))
        return failover_end(c, -EBUSY,
                            "another failover has begun meanwhile: this node has promised epoch "
                            "%" PRIu64 " to it",
                            c->state.promised);
    switch (f->step) {
    case FAILOVER_LOOK:
        return look_turn(c, now_ns);
    case FAILOVER_PROMISE:
        return promise_turn(c, now_ns);
    case FAILOVER_COPY:
        return copy_turn(c, now_ns);
    case FAILOVER_FINISH:
        return finish_turn(c, now_ns);
    case FAILOVER_NONE:
        break;
    }
    return 0;
}

uint64_t failover_deadline_ns(const struct cluster *c, uint64_t now_ns)
{
    const struct failover *f = c->failover;

    if (f->step == FAILOVER_NONE)
        return UINT64_MAX;
    return f->repeat_ns > now_ns + 5 * NS_PER_MS ? now_ns + 5 * NS_PER_MS : f->repeat_ns;
}
