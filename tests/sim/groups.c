/*
 * groups.c - the nodes' side of a run with a consumer group (groups.h).
 *
 * Each node has one roster. This file serves its connections as serve/subscribe/reader.c does, and
 * writes its entries as serve/subscribe/roster_writer.c does. Some entries are lost, some lose
 * their answer, and some reach the leader long after their writer has given them up.
 */
#include "tests/sim/groups.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/freshness.h"
#include "net/heartbeat.h"

#define KIND(name)      sluice_v1_PositionChange_Kind_##name
#define TURN_NS         (20 * NS_PER_MS)
#define ROUND_NS        (100 * NS_PER_MS)
#define ASK_NS          (2 * NS_PER_S)
#define STABLE_NS       (6 * NS_PER_S) /* every member is renewed in this time */
#define FINISH_NS       (60 * NS_PER_S)
#define CONNECTIONS_MAX 20000u

/* An entry on its way to the leader. */
struct request {
    struct sim_node *from;
    uint64_t epoch, due_ns;
    struct proposal *proposal;
    int64_t result; /* its index, or a negative errno; 0: there is none yet */
    bool is_given_up;
    struct request *next;
};

struct writer {
    struct roster *roster;
    struct roster_round round;
    struct request *request; /* of the round; NULL: the writer sleeps */
    uint64_t began_ns;
    bool loses_answer;
    uint64_t mute_ns, deaf_ns; /* until then, it loses all its entries, or all answers */
};

struct group_options group_options;

static struct writer writers[NODES + 1];
static struct request *under_way, *arrived;
static struct group_connection *connections[CONNECTIONS_MAX], *open_connections;
static uint64_t turn_ns = UINT64_MAX;

/* Odd seeds have two regions. Three runs in four have no jobs, which makes them quick. */
void groups_draw(void)
{
    static const uint32_t shares[] = { 2, 3, 5, 8, GROUP_SHARES_DEFAULT, POSITIONS_SHARES_MAX };

    group_options.shares = shares[draw(sizeof shares / sizeof shares[0])];
    group_options.trades_only = chance(15);
    group_options.from_first = chance(50);
    turn_ns = draw(6 * NS_PER_S);
    sim.two = sim.seed % 2 == 1;
    sim.grows &= !sim.two;
    if (sim.seed % 8 < 6) {
        sim.packs = sim.archives = sim.signs = sim.has_trail = false;
        sim.has_rules = sim.backs_up = sim.remembers = false;
        sim.retains = RETAINS_NOT;
    }
}

static bool is_running(const struct sim_node *n)
{
    return n->c != NULL && sim.now_ns >= n->stopped_ns;
}

static bool has_log(const struct sim_node *n) { return n->opened && !n->c->fenced; }

/* --- entries ---------------------------------------------------------------------------------- */

static struct request *send_changes(struct sim_node *from, uint64_t epoch,
                                    const sluice_v1_PositionChange *change, size_t *n)
{
    static uint8_t bytes[sizeof((sluice_v1_NodeRequest *)0)->body.positions.bytes];
    const size_t size = positions_encode(epoch, change, n, bytes, sizeof bytes);
    struct request *r = malloc(sizeof *r);

    if (r == NULL)
        violation("no memory");
    *r = (struct request){ .from = from,
                           .epoch = epoch,
                           .due_ns = sim.now_ns,
                           .proposal = proposal_new(LOG_POSITIONS, bytes, size),
                           .next = under_way };
    if (!sim.healing && chance(3))
        r->due_ns += draw(4 * ASK_NS);
    under_way = r;
    return r;
}

static void on_committed(struct proposal *p, int64_t index_or_error)
{
    struct request *r = p->arg;

    r->result = index_or_error;
    if (r->is_given_up && r->result > 0)
        groups_reach(GROUP_PATH_LATE_ENTRY);
}

static struct sim_node *leader_for(const struct request *r)
{
    const unsigned from = number_of(r->from);

    if (!sim.healing && (sim.now_ns < writers[from].mute_ns || chance(3)))
        return NULL;
    for (struct sim_node *l = &sim.node[1]; l <= &sim.node[sim.nodes]; l++) {
        if (is_running(l) && l->c->lead == LEAD_READY && l->epoch == r->epoch &&
            (l == r->from || sim.now_ns >= sim.link[from][number_of(l)].blocked_ns))
            return l;
    }
    return NULL;
}

static void propose(struct request *r)
{
    struct sim_node *leader = leader_for(r);
    int e = -ENOTCONN;

    r->proposal->committed = on_committed;
    r->proposal->arg = r;
    if (leader != NULL) {
        e = propose_entry(leader->c, r->proposal);
        leader->turn_ns = sim.now_ns;
    }
    if (e < 0) {
        proposal_free(r->proposal);
        r->result = e;
    }
}

static void deliver_requests(void)
{
    for (struct request **at = &under_way; *at != NULL;) {
        struct request *r = *at;

        if (sim.now_ns < r->due_ns) {
            at = &r->next;
            continue;
        }
        *at = r->next;
        r->next = arrived;
        arrived = r;
        propose(r);
    }
}

static void begin_round(struct sim_node *n, struct writer *w)
{
    struct roster_round *round = &w->round;

    w->began_ns = sim.now_ns;
    round->positions = store_positions(n->store);
    round->applied = cluster_commit_index(n->c);
    round->now_ns = machine_monotonic_ns(n);
    round->unix_ns = machine_unix_ns(n);
    round->epoch = freshness_of_cluster(n->c, round->now_ns).epoch;
    round->knows_skips = true;
    roster_prepare(w->roster, round);
    if (round->n == 0)
        return;
    if (chance(5)) /* as if the others did not fit */
        round->n = between(1, round->n);
    for (size_t i = 0; i < round->n; i++)
        group_entries_check_prepared(&round->change[i]);
    w->request = send_changes(n, round->epoch, round->change, &round->n);
    w->loses_answer = !sim.healing && (sim.now_ns < w->deaf_ns || chance(2));
}

static void await_entry(struct sim_node *n, struct writer *w)
{
    const sluice_v1_Freshness node = freshness_of_cluster(n->c, machine_monotonic_ns(n));
    const int64_t result = w->loses_answer ? 0 : w->request->result;
    const bool is_applied = result > 0 && cluster_commit_index(n->c) >= (uint64_t)result;
    struct roster_round *round = &w->round;

    if (!is_applied && result >= 0 && sim.now_ns < w->began_ns + ASK_NS)
        return;
    if (is_applied && node.epoch == round->epoch) {
        roster_written(w->roster, round);
        for (size_t i = 0; i < round->n; i++)
            groups_connection(round->change[i].holder)->renewed_ns = round->now_ns;
    } else {
        w->request->is_given_up = true;
        roster_failed(w->roster, round,
                      &(struct roster_failure){ .sentence = "the leader does not answer",
                                                .is_stale = heartbeat_is_stale(&node) });
    }
    w->request = NULL;
}

/* --- connections ------------------------------------------------------------------------------ */

struct group_connection *groups_connection(const char *address)
{
    return connections[atoi(address)];
}

/* A rollback cannot repair the results of a history that a later failover has given up. */
static void check_opened(const struct group_connection *c, const struct record_source *log)
{
    const struct assignment *a = c->commit.assignment;
    const bool is_of_other_history = a != NULL && !group_log_continues(c->log, a->log);

    if (c->error == sluice_v1_ErrorCode_ERROR_SUBSCRIPTION && !is_of_other_history)
        violation("connection %u is refused for good", c->number);
    if (c->error == 0 && is_of_other_history && position_last_epoch(log) == c->log->epoch)
        violation("connection %u has read another history, and is not told", c->number);
}

struct group_connection *groups_connect(struct sim_node *n, const sluice_v1_Subscribe *request,
                                        const struct group_commit *last)
{
    static unsigned count;
    const struct record_source log = readers_source(n);
    struct writer *w = &writers[number_of(n)];
    struct group_connection *c;
    sluice_v1_Error error;
    struct expiry x;
    char address[16];

    if (!is_running(n) || !has_log(n))
        return NULL;
    count++;
    w->roster = w->roster ?: roster_new(NULL, NULL);
    c = malloc(sizeof *c);
    if (c == NULL || w->roster == NULL || count == CONNECTIONS_MAX)
        violation("more connections than the simulator holds");
    log.expiry(n, &x);
    *c = (struct group_connection){ .number = count,
                                    .session = request->session,
                                    .stall_s = request->group.stall_s,
                                    .frame_events = request->group.frame_events,
                                    .trades_only = group_options.trades_only,
                                    .node = n,
                                    .log = history_of(n, n->c->state.term),
                                    .history = log.history(n),
                                    .commit = *last,
                                    .quotes_at_open_ns = x.since_ns[TYPE_QUOTE],
                                    .next_open = open_connections };
    if (last->assignment != NULL && last->assignment->log->epoch < c->log->epoch)
        c->results_epoch = last->assignment->log->epoch;
    connections[count] = open_connections = c;
    snprintf(address, sizeof address, "%u", count);
    c->error = member_stream_open(&c->stream, w->roster, &log, request, address,
                                  machine_monotonic_ns(n), &error);
    trace("connection %u: member %" PRIu64 " joins at node %u, with '%s' '%s'. %s", count,
          c->session, number_of(n), request->group.generation, request->group.committed,
          error.message);
    check_opened(c, &log);
    readers_source_close();
    return c;
}

static void close_connection(struct group_connection *c, bool is_by_node)
{
    trace("connection %u is closed by the %s", c->number, is_by_node ? "node" : "member");
    c->is_expected_back =
        is_by_node && !member_stream_has_ended(c->stream, machine_monotonic_ns(c->node));
    member_stream_close(c->stream, is_by_node);
    c->stream = NULL;
}

static void close_connections(const struct sim_node *n)
{
    for (struct group_connection *c = open_connections; c != NULL; c = c->next_open) {
        if (c->node == n && c->stream != NULL)
            close_connection(c, true);
    }
}

static void serve(struct group_connection *c)
{
    static uint8_t body[SUBSCRIPTION_ROOM_MIN];
    const struct record_source log = readers_source(c->node);
    const uint64_t now_ns = machine_monotonic_ns(c->node);
    sluice_v1_Error error;
    size_t bytes = 0;

    for (unsigned i = 0; i < c->acks; i++) {
        if (!member_stream_ack(c->stream, &log, &c->ack[i], now_ns))
            violation("connection %u: a good Ack is refused", c->number);
        group_frames_note_ack(c, &c->ack[i]);
    }
    c->acks = 0;
    if (member_stream_is_due(c->stream, &log, now_ns))
        c->error = member_stream_fill(c->stream, &log, now_ns, body, sizeof body, &bytes, &error);
    if (c->error != 0)
        trace("connection %u: %s", c->number, error.message);
    group_frames_check_code(c, c->error);
    if (bytes > 0)
        group_frames_send(c, &log, body, bytes);
    if (c->error != 0 || (c->closes_ns != 0 && sim.now_ns >= c->closes_ns))
        close_connection(c, c->error != 0);
    readers_source_close();
}

static void serve_connections(void)
{
    for (struct group_connection **at = &open_connections; *at != NULL;) {
        struct group_connection *c = *at;

        if (c->stream != NULL && is_running(c->node) && chance(80))
            serve(c);
        if (c->stream == NULL)
            *at = c->next_open;
        else
            at = &c->next_open;
    }
}

void groups_lost(const struct sim_node *n)
{
    struct writer *w = &writers[number_of(n)];

    close_connections(n);
    roster_free(w->roster);
    w->roster = NULL;
    w->request = NULL;
}

/* --- faults and the operator ------------------------------------------------------------------ */

/* RELEASE releases some shares. SEEK and REMOVE release all, and then move the group, which is
 * mostly backwards, or delete it. */
static void operate(struct sim_node *n, sluice_v1_PositionChange_Kind kind)
{
    static sluice_v1_PositionChange change[POSITIONS_SHARES_MAX + 1];
    const sluice_v1_NamedPosition *first = positions_find(store_positions(n->store), GROUP_NAME);
    const uint64_t last = cluster_commit_index(n->c);
    const struct history *h = history_of(n, n->c->state.term);
    size_t changes = 0;

    if (first == NULL || last == 0)
        return;
    for (const sluice_v1_NamedPosition *at = first; at < first + first->shares; at++) {
        if (at->holder[0] == '\0' || (kind == KIND(RELEASE) && chance(60)))
            continue;
        change[changes] = (sluice_v1_PositionChange){ .kind = KIND(RELEASE),
                                                      .name = GROUP_NAME,
                                                      .share = at->share,
                                                      .shares = at->shares,
                                                      .session = at->session,
                                                      .epoch = at->epoch,
                                                      .index = at->index,
                                                      .slot = at->slot };
        memcpy(change[changes++].holder, at->holder, sizeof at->holder);
    }
    if (kind == KIND(REMOVE))
        change[changes++] = (sluice_v1_PositionChange){ .kind = kind, .name = GROUP_NAME };
    if (kind == KIND(SEEK)) {
        const uint64_t index = between(1, last);

        change[changes++] =
            (sluice_v1_PositionChange){ .kind = KIND(SEEK),
                                        .name = GROUP_NAME,
                                        .epoch = h->entry[index].term >> CLUSTER_EPOCH_SHIFT,
                                        .index = index,
                                        .slot = chance(50) ? 0 : POSITION_RECORD_END };
    }
    if (changes > 0)
        (void)send_changes(n, h->epoch, change, &changes);
}

/* Stops all programs, and lets them start again with a narrower pattern, a deleted group, or both.
 * Entries that were on their way are lost, as the operator waits long enough. */
static void deploy(struct sim_node *n)
{
    const bool narrows = !group_options.trades_only && chance(50);

    trace("a deployment stops all members");
    group_members_stop();
    for (unsigned i = 1; i <= sim.nodes; i++)
        groups_lost(&sim.node[i]);
    for (struct request *r = under_way; r != NULL; r = r->next)
        r->due_ns = UINT64_MAX;
    if (narrows) {
        group_options.trades_only = group_options.is_narrowed = true;
        groups_reach(GROUP_PATH_NARROWED);
    }
    if (!narrows || chance(50)) {
        group_options.was_deleted = true;
        operate(n, KIND(REMOVE));
    }
}

static void disturb(struct sim_node *n)
{
    struct writer *w = &writers[number_of(n)];
    const uint64_t what = draw(2000);

    if (!is_running(n) || !has_log(n))
        return;
    if (what == 0)
        w->mute_ns = sim.now_ns + between(15 * NS_PER_S, 25 * NS_PER_S);
    else if (what == 1)
        w->deaf_ns = sim.now_ns + between(15 * NS_PER_S, 25 * NS_PER_S);
    else if (what < 6)
        close_connections(n); /* as for an orderly restart */
    else if (what < 10)
        operate(n, what == 9 ? KIND(SEEK) : KIND(RELEASE));
    else if (what == 10)
        deploy(n);
}

/* --- a run ------------------------------------------------------------------------------------ */

void groups_step(void)
{
    if (sim.now_ns < turn_ns)
        return;
    turn_ns = sim.now_ns + TURN_NS;
    if (!sim.healing)
        disturb(&sim.node[between(1, sim.nodes)]);
    group_members_step();
    serve_connections();
    for (unsigned i = 1; i <= sim.nodes; i++) {
        struct writer *w = &writers[i];

        if (w->roster == NULL || !is_running(&sim.node[i]))
            continue;
        if (w->request != NULL)
            await_entry(&sim.node[i], w);
        else if (sim.now_ns >= w->began_ns + ROUND_NS)
            begin_round(&sim.node[i], w);
    }
    deliver_requests();
}

static const char *unfinished(const struct history *h)
{
    const struct group_state *state = h->entry[h->committed].group;
    const struct ingestion_id last = reader_checks_last_event(h, h->committed);

    if (state == NULL)
        return "the log does not have it";
    for (uint32_t k = 0; k < group_options.shares; k++) {
        if (position_is_after(&last, &state->share[k].at) || state->share[k].rollback_epoch != 0)
            return "a share is not committed up to the last event";
    }
    return group_members_imbalance(state);
}

/* Invariant 4. */
void groups_finish(void)
{
    const uint64_t until_ns = sim.now_ns + FINISH_NS;
    uint64_t stable_ns = sim.now_ns + STABLE_NS;

    while (sim.now_ns < stable_ns) {
        const char *why = unfinished(sim.newest);

        if (why != NULL && sim.now_ns > until_ns)
            violation("the group does not settle: %s", why);
        if (why != NULL)
            stable_ns = sim.now_ns + STABLE_NS;
        for (const uint64_t next_ns = turn_ns; turn_ns == next_ns;)
            sim_step();
    }
    group_results_check_end(sim.newest->entry[sim.newest->committed].group);
    turn_ns = UINT64_MAX;
    for (unsigned i = 1; i <= sim.nodes; i++)
        groups_lost(&sim.node[i]);
}
