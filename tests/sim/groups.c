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
#define OUTAGE_NS       (3 * NS_PER_S)
#define CONNECTIONS_MAX 20000u

/* An entry on its way to the leader. */
struct request {
    struct sim_node *from, *leader;
    uint64_t epoch, term, due_ns;
    struct proposal *proposal;
    int64_t result; /* its index, or a negative errno; 0: there is none yet */
    bool is_given_up, is_copy;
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
static struct {
    uint64_t epoch, until_ns;
} outage;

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
    group_options.waits_for_outage = sim.seed % 4 == 1;
    group_options.from_first &= !group_options.waits_for_outage;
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

void groups_send(struct sim_node *from, const sluice_v1_PositionChange *change, size_t n)
{
    const uint64_t epoch = history_of(from, from->c->state.term)->epoch;

    send_changes(from, epoch, change, &n)->is_copy = change->kind == KIND(HOLD);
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

/* The real command reports a copy that comes after the group's first member as a failure. */
static bool is_late_copy(const struct request *r, const struct sim_node *leader)
{
    bool is_late = positions_find(store_positions(leader->store), GROUP_NAME) != NULL;

    for (const struct request *other = arrived; r->is_copy && other != NULL; other = other->next)
        is_late |= other != r && other->result == 0 && other->leader == leader &&
                   other->term == leader->c->state.term;
    return r->is_copy && is_late;
}

static void propose(struct request *r)
{
    struct sim_node *leader = leader_for(r);
    int e = -ENOTCONN;

    r->proposal->committed = on_committed;
    r->proposal->arg = r;
    if (leader != NULL && !is_late_copy(r, leader)) {
        r->leader = leader;
        r->term = leader->c->state.term;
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
    round->now_ns = machine_monotonic_ns(n);
    round->unix_ns = machine_unix_ns(n);
    round->epoch = freshness_of_cluster(n->c, round->now_ns).epoch;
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

/* A program that has just started passes the greatest generation of both its groups. */
static bool takes_other_generation(const struct group_connection *c,
                                   const struct record_source *log, sluice_v1_Membership *group)
{
    const uint64_t other = group_other_generation(c->log, log->last(log->arg));

    if (c->log->epoch == 1 || other < log->first(log->arg) || c->commit.at.index != 0 ||
        c->log->entry[other].term >> CLUSTER_EPOCH_SHIFT != c->log->epoch || sim.healing ||
        !chance(30))
        return false;
    snprintf(group->generation, sizeof group->generation, "%014u-%016u-00000000",
             (unsigned)c->log->epoch, (unsigned)other);
    return true;
}

struct group_connection *groups_connect(struct sim_node *n, const sluice_v1_Subscribe *request,
                                        const struct group_commit *last)
{
    static unsigned count;
    static sluice_v1_Subscribe sent;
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
    sent = *request;
    c->has_other_generation = takes_other_generation(c, &log, &sent.group);
    if (c->has_other_generation)
        c->commit.assignment = NULL;
    const struct assignment *a = c->commit.assignment;

    if (a != NULL && a->log->epoch < c->log->epoch)
        c->results_epoch = a->log->epoch;
    if (c->results_epoch != 0 && last->at.index >= log.first(n) &&
        c->log->entry[a->generation].term >> CLUSTER_EPOCH_SHIFT != a->log->epoch)
        c->lost = *last;
    connections[count] = open_connections = c;
    snprintf(address, sizeof address, "%u", count);
    c->error = member_stream_open(&c->stream, w->roster, &log, &sent, address,
                                  machine_monotonic_ns(n), &error);
    trace("connection %u: member %" PRIu64 " joins at node %u, with '%s' '%s'. %s", count,
          c->session, number_of(n), sent.group.generation, sent.group.committed, error.message);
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

/* --- faults ----------------------------------------------------------------------------------- */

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
        group_operator_change(n, KIND(REMOVE));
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
        group_operator_change(n, what == 9 ? KIND(SEEK) : KIND(RELEASE));
    else if (what == 10)
        deploy(n);
    else if (what < 20)
        group_operator_skip(n);
    else if (what < 30)
        group_operator_run_other(n);
    else if (what < 70)
        group_operator_copy(n);
}

/* Cuts the regions apart once the log has a backlog, and creates the group behind that cut. */
static void begin_outage(struct sim_node *n)
{
    group_options.waits_for_outage = sim.fails_over && !sim.healing;
    if (!group_options.waits_for_outage || !is_running(n) || !has_log(n) ||
        n->c->lead != LEAD_READY || cluster_commit_index(n->c) < 50)
        return;
    trace("the regions are cut apart, and the group begins");
    group_operator_copy(n);
    outage.epoch = sim.newest->epoch;
    outage.until_ns = sim.now_ns + 5 * OUTAGE_NS;
    group_options.region = region_of(number_of(n));
    group_options.is_paused = true;
    group_options.waits_for_outage = false;
}

/* Keeps the regions apart. The other one takes over after a commit, and the members move there. */
static void continue_outage(void)
{
    if (sim.healing || sim.now_ns > outage.until_ns) {
        group_options.region = 0;
        group_options.is_paused = false;
    }
    if (!group_options.is_paused)
        return;
    for (unsigned i = 1; i <= sim.nodes; i++) {
        for (unsigned k = 1; k <= sim.nodes; k++) {
            if (region_of(i) != region_of(k))
                sim.link[i][k].blocked_ns = sim.now_ns + 5 * TURN_NS;
        }
    }
    sim.failover_ns = sim.now_ns + OUTAGE_NS;
    if (sim.newest->epoch > outage.epoch) {
        outage.until_ns = sim.now_ns + OUTAGE_NS;
        group_options.region = 3 - group_options.region;
        group_options.is_paused = false;
        for (unsigned i = 1; i <= sim.nodes; i++)
            close_connections(&sim.node[i]);
    } else if (group_options.has_commit && chance(2)) {
        failover_to(3 - group_options.region);
    }
}

/* The operator allows a narrower pattern. */
static void seek_if_needed(struct sim_node *n)
{
    if (!group_options.needs_seek || !is_running(n) || !has_log(n))
        return;
    group_options.needs_seek = false;
    group_operator_change(n, KIND(SEEK));
}

/* --- a run ------------------------------------------------------------------------------------ */

void groups_step(void)
{
    if (sim.now_ns < turn_ns)
        return;
    turn_ns = sim.now_ns + TURN_NS;
    if (group_options.waits_for_outage) {
        begin_outage(&sim.node[between(1, sim.nodes)]);
        return;
    }
    continue_outage();
    if (!sim.healing && !group_options.is_paused)
        disturb(&sim.node[between(1, sim.nodes)]);
    seek_if_needed(&sim.node[between(1, sim.nodes)]);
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

/* The log's time stands still after a leader's clock was ahead, and then no hold expires. The
 * operator releases the shares. */
static void release_if_time_stands(uint64_t time_ns)
{
    if (sim.newest->entry[sim.newest->committed].time_ns != time_ns)
        return;
    for (struct sim_node *n = &sim.node[1]; n <= &sim.node[sim.nodes]; n++) {
        if (is_running(n) && has_log(n) && n->c->lead == LEAD_READY)
            group_operator_change(n, KIND(RELEASE));
    }
}

/* Invariant 4. */
void groups_finish(void)
{
    const uint64_t until_ns = sim.now_ns + FINISH_NS;
    const uint64_t time_ns = sim.newest->entry[sim.newest->committed].time_ns;
    uint64_t stable_ns = sim.now_ns + STABLE_NS, release_ns = sim.now_ns + FINISH_NS / 2;

    while (sim.now_ns < stable_ns) {
        const char *why = unfinished(sim.newest);

        if (why != NULL && sim.now_ns > until_ns)
            violation("the group does not settle: %s", why);
        if (why != NULL && sim.now_ns > release_ns) {
            release_if_time_stands(time_ns);
            release_ns = UINT64_MAX;
        }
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
