/*
 * group_members.c - programs that follow docs/reference/group-protocol.md, and store their results
 * with group_results.c.
 *
 * They start, leave, crash, vanish with their machine, freeze and change nodes. Unlike the client
 * libraries, they also send the commits of assignments that have ended. When the faults are over,
 * the running programs stay.
 */
#include "tests/sim/groups.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define CONSUMERS 6u

struct consumer_program {
    uint64_t session; /* 0: it does not run */
    uint64_t wakes_ns;
    unsigned speed_percent;  /* of the turns, in which it handles a frame */
    unsigned commit_percent; /* of its commits, which it does not put off */
    bool is_steady;          /* it has no faults of its own */

    struct group_connection *connection;
    uint64_t finished;
    const struct assignment *assignment; /* NULL: it has none now */
    struct ingestion_id stored;          /* the database has the assignment's events up to there */
    struct group_commit last;            /* of its last assignment that had shares */
    struct group_commit late;            /* it has put this commit off */
};

static struct consumer_program programs[CONSUMERS];

static void send_ack(struct consumer_program *p, const struct group_commit *commit, bool revoked)
{
    struct group_connection *c = p->connection;
    sluice_v1_Ack ack = { .finished = p->finished, .revoked = revoked };

    if (c == NULL || c->stream == NULL)
        return;
    if (commit->assignment != NULL)
        memcpy(ack.generation, commit->assignment->message.generation, sizeof ack.generation);
    if (commit->at.index != 0)
        position_text(ack.position, &commit->at);
    if (c->acks == GROUP_ACKS_MAX)
        violation("more Acks than the simulator holds");
    c->ack[c->acks++] = ack;
}

static void commit(struct consumer_program *p, const struct assignment *a, struct ingestion_id at)
{
    if (a == NULL || at.index == 0)
        return;
    if (a == p->assignment && position_is_after(&at, &p->last.at))
        p->last.at = at;
    send_ack(p, &(struct group_commit){ a, at }, false);
}

static void on_revoke(struct consumer_program *p)
{
    if (chance(p->commit_percent))
        commit(p, p->assignment, p->stored);
    else
        p->late = (struct group_commit){ p->assignment, p->stored };
    p->assignment = NULL;
}

static void drop_frame(struct group_connection *c)
{
    struct group_frame *f = c->frames;

    c->frames = f->next;
    free(f->event);
    free(f);
}

/* If the network has failed, the last Acks are lost, and the node notices the end much later. */
static void disconnect(struct consumer_program *p, bool is_silent)
{
    struct group_connection *c = p->connection;

    if (c == NULL)
        return;
    c->closes_ns = sim.now_ns + (is_silent ? draw(15 * NS_PER_S) : 0);
    if (is_silent)
        c->acks = 0;
    while (c->frames != NULL)
        drop_frame(c);
    p->connection = NULL;
    on_revoke(p);
}

static void end_program(struct consumer_program *p, bool is_silent)
{
    trace("member %" PRIu64 " %s", p->session, is_silent ? "vanishes" : "ends");
    disconnect(p, is_silent);
    *p = (struct consumer_program){ 0 };
}

static void start_program(struct consumer_program *p)
{
    static uint64_t sessions;
    const struct assignment *last = group_results_last_generation();

    if (last != NULL && group_log_continues(sim.newest, last->log))
        p->last.assignment = last;
    p->session = draw(9) * 1000 + ++sessions; /* in no order, because sessions break ties */
    p->speed_percent = chance(30) ? 5 : 80;
    p->commit_percent = chance(40) && !group_options.is_paused ? 1 : 80;
    p->is_steady = chance(25);
}

static bool is_in_cluster(const struct sim_node *n)
{
    struct member m[CLUSTER_MEMBERS_MAX];
    const int members = newest_members(m);

    return members_find(m, (unsigned)members, (uint16_t)number_of(n)) != NULL;
}

static void join(struct consumer_program *p)
{
    static sluice_v1_Subscribe q;
    struct sim_node *n = &sim.node[between(1, sim.nodes)];

    if (group_options.region != 0 && region_of(number_of(n)) != group_options.region)
        return;
    if (!is_in_cluster(n) && (sim.healing || chance(80)))
        return;
    q = (sluice_v1_Subscribe){ .name = GROUP_NAME,
                               .session = p->session,
                               .from_first = group_options.from_first,
                               .has_group = true };
    q.shares = group_options.shares == GROUP_SHARES_DEFAULT ? 0 : group_options.shares;
    q.heartbeat_ms = chance(80) ? 1000 : 0;
    q.group.stall_s = chance(70) ? (uint32_t)between(1, 4) : 300;
    q.group.frame_events = (uint32_t)between(10, chance(50) ? 30 : 300);
    if (group_options.trades_only)
        strcpy(q.pattern, chance(50) ? "{\"type\": [\"trade\"]}" : "{\"type\":[\"trade\"]}");
    if (p->last.assignment != NULL)
        strcpy(q.group.generation, p->last.assignment->message.generation);
    if (p->last.at.index != 0)
        position_text(q.group.committed, &p->last.at);
    p->connection = groups_connect(n, &q, &p->last);
    p->finished = 0;
}

static void take_batch(struct consumer_program *p, const struct group_frame *f)
{
    const struct group_event *some = f->events > 0 ? &f->event[draw(f->events)] : NULL;

    if (group_results_store(f)) {
        p->stored = f->position;
        if (chance(p->commit_percent))
            commit(p, p->assignment,
                   some != NULL && !some->is_missed && chance(20) ? some->id : f->position);
        else if (p->late.assignment == NULL)
            p->late = (struct group_commit){ p->assignment, f->position };
    }
    if (f->kind == GROUP_EVENTS) {
        p->finished++;
        send_ack(p, &(struct group_commit){ 0 }, false);
    }
}

static void take_frame(struct consumer_program *p)
{
    const struct group_frame *f = p->connection->frames;

    if (f->kind == GROUP_REVOKE) {
        on_revoke(p);
        send_ack(p, &(struct group_commit){ .assignment = f->assignment }, true);
    } else if (f->kind != GROUP_ASSIGNMENT) {
        take_batch(p, f);
    } else if (f->assignment != NULL) {
        if (!group_results_assign(f->assignment)) {
            end_program(p, false);
            return;
        }
        p->assignment = f->assignment;
        p->last = (struct group_commit){ .assignment = f->assignment };
        p->stored = (struct ingestion_id){ 0 };
    }
    drop_frame(p->connection);
}

/* Faults are most likely just before a program handles an assignment. */
static void disturb(struct consumer_program *p)
{
    const struct group_frame *f = p->connection != NULL ? p->connection->frames : NULL;
    const bool is_assigned = f != NULL && f->kind == GROUP_ASSIGNMENT && f->assignment != NULL;
    const uint64_t what = draw(is_assigned ? 100 : 4000);

    if (is_assigned && f->assignment->message.granted[0].rollback &&
        p->connection->stream != NULL && chance(30)) {
        trace("member %" PRIu64 " freezes before a rollback, and loses its connection", p->session);
        p->connection->closes_ns = sim.now_ns;
        p->wakes_ns = sim.now_ns + between(2 * NS_PER_S, 6 * NS_PER_S);
    } else if (what < 2) {
        on_revoke(p);
        end_program(p, false);
    } else if (what < 5) {
        end_program(p, what == 4);
    } else if (what < 10) {
        disconnect(p, chance(50));
    } else if (what < 15) {
        trace("member %" PRIu64 " freezes", p->session);
        p->wakes_ns = sim.now_ns + draw(8 * NS_PER_S);
    }
}

static void turn(struct consumer_program *p)
{
    const struct group_connection *c = p->connection;

    if (c == NULL) {
        if (chance(20))
            join(p);
    } else if (c->error == sluice_v1_ErrorCode_ERROR_SUBSCRIPTION) {
        end_program(p, false);
    } else if (c->stream == NULL && (c->frames == NULL || chance(30))) {
        disconnect(p, false);
    } else if (sim.healing && chance(5) && !is_in_cluster(c->node)) {
        disconnect(p, false); /* a client learns from the heartbeats that its node is stale */
    } else if (p->late.assignment != NULL && chance(p->late.assignment == p->assignment ? 1 : 5)) {
        commit(p, p->late.assignment, p->late.at);
        p->late.assignment = NULL;
    } else if (c->frames != NULL) {
        take_frame(p);
    } else if (sim.healing && position_is_after(&p->stored, &p->last.at)) {
        commit(p, p->assignment, p->stored);
    }
}

void group_members_step(void)
{
    for (struct consumer_program *p = programs; p < programs + CONSUMERS; p++) {
        if (p->session == 0 &&
            (sim.healing ? p == programs : draw(group_options.region != 0 ? 50 : 250) == 0))
            start_program(p);
        if (group_options.is_paused && p->last.at.index != 0) {
            group_options.has_commit = true;
            p->wakes_ns = sim.now_ns + draw(NS_PER_S) + 1;
        }
        if (p->session == 0 || sim.now_ns < p->wakes_ns ||
            (!sim.healing && !chance(p->speed_percent)))
            continue;
        if (!sim.healing && !p->is_steady && group_options.region == 0)
            disturb(p);
        if (p->session != 0 && sim.now_ns >= p->wakes_ns)
            turn(p);
    }
}

void group_members_stop(void)
{
    for (struct consumer_program *p = programs; p < programs + CONSUMERS; p++) {
        if (p->session != 0)
            end_program(p, false);
    }
}

const char *group_members_imbalance(const struct group_state *state)
{
    uint32_t all = 0, least = UINT32_MAX, most = 0;

    for (const struct consumer_program *p = programs; p < programs + CONSUMERS; p++) {
        const struct assignment *a = p->assignment;
        uint32_t reads = 0;

        if (p->session == 0)
            continue;
        for (uint32_t k = 0; a != NULL && a->log == sim.newest && k < group_options.shares; k++) {
            const struct share_state *s = &state->share[k];

            reads += s->connection == p->connection->number && s->generation == a->generation &&
                     !s->is_wanted;
        }
        all += reads;
        least = MIN(least, reads);
        most = MAX(most, reads);
    }
    if (all != group_options.shares)
        return "a share is unread, or is about to move";
    return most > least + 1 ? "two members differ by more than one share" : NULL;
}
