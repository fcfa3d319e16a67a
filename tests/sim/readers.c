/*
 * readers.c - programs that subscribe at any node, through the real serve/subscribe/subscription.c
 * and query/follow/, and do what read/subscriptions.md asks of them. reader_checks.c checks what
 * they get.
 *
 * They change nodes, also to those of a region that was given up, fall asleep, and roll their own
 * work back. Half of them have a name, and these also crash and forget their position. This file
 * writes their entries, as serve/subscribe/holds.c does in a daemon.
 *
 * In some runs, quotes expire after a number of entries, since a run is much shorter than a day.
 */
#include "tests/sim/readers.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/protobuf/wire.h"
#include "cluster/freshness.h"
#include "cluster/read/recent.h"
#include "event/event_view.h"

#define KIND(name)  sluice_v1_PositionChange_Kind_##name
#define CODE(name)  sluice_v1_ErrorCode_ERROR_##name
#define PROGRAMS    4u
#define PATIENCE_NS NS_PER_S /* for the answer to a request for a name */

static struct program programs[PROGRAMS];
static uint64_t sessions, connections;

/* --- a node's log as a source ----------------------------------------------------------------- */

static struct log_reader *log_reader; /* for one turn: the power may fail before the next one */

static uint64_t source_last(void *arg) { return cluster_commit_index(((struct sim_node *)arg)->c); }
static uint64_t source_history(void *arg) { return cluster_history(((struct sim_node *)arg)->c); }

static uint64_t source_first(void *arg)
{
    const struct cluster *c = ((struct sim_node *)arg)->c;
    const uint64_t first = c->log != NULL ? log_first_index(c->log) : 0;

    return first == 0 || (first > cluster_first_index(c) && archived_first(c) == 0)
               ? first
               : cluster_first_index(c);
}

static int source_get(void *arg, uint64_t index, struct log_record *ret, const void **ret_payload)
{
    static alignas(4096) uint8_t buf[LOG_RECORD_BYTES_MAX];
    struct sim_node *n = arg;
    int e;

    if (index > source_last(n))
        return -EAGAIN;
    if (log_reader == NULL && log_reader_open_on(&log_reader, n->disk) < 0)
        violation("no memory");
    machine_enter(n);
    if (recent_get(n->c->recent, index, (void *)buf)) {
        record_decode((const void *)buf, ret);
        *ret_payload = buf + LOG_HEADER_BYTES;
        return 0;
    }
    log_reader_bound(log_reader, source_last(n));
    tiers_set_reach(n->disk, TIERS_ALL);
    e = log_reader_get(log_reader, index, buf, sizeof buf, ret, ret_payload);
    tiers_set_reach(n->disk, TIERS_LOCAL);
    return e;
}

static void source_expiry(void *arg, struct expiry *ret)
{
    struct sim_node *n = arg;
    const uint64_t last = source_last(n);

    store_expiry(n->store, ret);
    if (sim.quotes_kept > 0 && last > sim.quotes_kept)
        ret->since_ns[TYPE_QUOTE] = ret->since_ns_max =
            history_of(n, n->c->state.term)->entry[last - sim.quotes_kept].time_ns;
}

static int source_epoch_end(void *arg, uint64_t epoch, uint64_t later, struct epoch_end *ret)
{
    return epoch_end_find(((struct sim_node *)arg)->disk, epoch, later, ret);
}

static uint64_t source_epoch(void *arg) { return ((struct sim_node *)arg)->epoch; }

static sluice_v1_Freshness source_freshness(void *arg, uint64_t now_ns)
{
    return freshness_of_cluster(((struct sim_node *)arg)->c, now_ns);
}

static const char *(*source_type_names(void *arg))(unsigned type) { return NULL; }

struct record_source readers_source(struct sim_node *n)
{
    return (struct record_source){ .arg = n,
                                   .get = source_get,
                                   .expiry = source_expiry,
                                   .first = source_first,
                                   .last = source_last,
                                   .history = source_history,
                                   .epoch = source_epoch,
                                   .freshness = source_freshness,
                                   .epoch_end = source_epoch_end,
                                   .type_names = source_type_names };
}

void readers_source_close(void)
{
    log_reader_close(log_reader);
    log_reader = NULL;
}

void readers_note_beginning(struct sim_node *leader, sluice_v1_Begins *b)
{
    const struct record_source log = readers_source(leader);

    if (chance(90)) /* a leader of an earlier release does not */
        position_note_last_event(&log, b);
    readers_source_close();
}

/* --- names ------------------------------------------------------------------------------------ */

static sluice_v1_PositionChange change_of(const struct program *p, unsigned kind,
                                          const struct ingestion_id *at)
{
    sluice_v1_PositionChange c = { .kind = kind,
                                   .shares = 1,
                                   .session = p->session,
                                   .epoch = at->epoch,
                                   .index = at->index,
                                   .slot = at->slot,
                                   .keeps_rollbacks = true };

    snprintf(c.name, sizeof c.name, "%s", p->name);
    snprintf(c.holder, sizeof c.holder, "%s", p->holder);
    return c;
}

void readers_send(const struct sim_node *from, const sluice_v1_PositionChange *c, size_t n)
{
    const uint64_t epoch = from->c->state.term >> CLUSTER_EPOCH_SHIFT;
    uint8_t bytes[2 * POSITIONS_ROOM_MIN + 16];
    const size_t size = positions_encode(epoch, c, &n, bytes, sizeof bytes);

    for (struct sim_node *l = &sim.node[1]; l <= &sim.node[sim.nodes]; l++) {
        struct proposal *entry;

        if (l->c == NULL || l->c->lead != LEAD_READY || l->epoch != epoch)
            continue;
        entry = proposal_new(LOG_POSITIONS, bytes, size);
        if (propose_entry(l->c, entry) < 0)
            proposal_free(entry); /* no room now */
        l->turn_ns = sim.now_ns;
        return;
    }
}

/* As in serve/subscribe/holds.c, each move says whether the name's rollback is done with. */
static void move_name(const struct program *p, const struct ingestion_id *to)
{
    sluice_v1_PositionChange c = change_of(p, KIND(MOVE), to);

    c.told_epoch = subscription_told_epoch(p->subscription);
    readers_send(p->node, &c, 1);
}

static void note_told(const struct program *p)
{
    if (subscription_told_epoch(p->subscription) != 0)
        move_name(p, &(struct ingestion_id){ 0 });
}

/* A repeated rollback ends the hold, which serve/subscribe/holds.c notices. */
static bool has_lost_name(const struct program *p)
{
    const sluice_v1_NamedPosition *at = positions_find(store_positions(p->node->store), p->name);

    return p->reads && at != NULL && at->lost_grant_ns != p->lost_grant_ns;
}

/* The hold of a run that has crashed is released for it, since it would last most of a run. */
static void ask_for_name(struct program *p)
{
    const sluice_v1_NamedPosition *was = positions_find(store_positions(p->node->store), p->name);
    sluice_v1_PositionChange c[2];
    size_t n = 0;

    if (was != NULL && was->session != p->session) {
        c[n] = change_of(p, KIND(RELEASE), &(struct ingestion_id){ 0 });
        c[n].session = was->session;
        memcpy(c[n++].holder, was->holder, sizeof was->holder);
    }
    c[n++] = change_of(p, KIND(HOLD), &p->opened);
    readers_send(p->node, c, n);
    p->asked_ns = sim.now_ns;
}

/* --- a program -------------------------------------------------------------------------------- */

static void disconnect(struct program *p)
{
    subscription_close(p->subscription);
    p->subscription = NULL;
    p->node = NULL;
    p->reads = p->awaits_rollback = false;
}

/* A new run of the program knows no position. One without a name also has none of its events. */
static void restart(struct program *p)
{
    trace("reader %u starts again", p->number);
    disconnect(p);
    p->after = (struct ingestion_id){ 0 };
    p->session = ++sessions;
}

static void take_error(struct program *p, const struct record_source *log,
                       const sluice_v1_Error *error)
{
    struct ingestion_id resume = { 0 }, to;

    trace("reader %u at node %u: %s", p->number, number_of(p->node), error->message);
    if (error->position[0] != '\0' && ingestion_id_parse(&resume, error->position) < 0)
        violation("reader %u is given the position '%s'", p->number, error->position);
    if (error->code == CODE(TAKEN_BACK) && p->awaits_rollback &&
        resume.slot == POSITION_RECORD_END &&
        (p->lost_grant_ns != 0 || !position_is_after(&p->after, &resume))) {
        reader_checks_rolled_back(p, log, &resume);
        note_told(p);
    } else if (error->code == CODE(TAKEN_BACK)) {
        reader_checks_taken_back(p, log, &resume);
    } else if (error->code == CODE(LOG_BEGINS_LATER)) {
        /* A subscription reports this one frame after it found it. If the node was fenced in
         * between, the report is about the log that the program has been reading. */
        if (p->log == NULL && p->reads)
            p->log = p->read_from;
        if (p->log == NULL)
            violation("node %u has no log, but tells reader %u that it has missed events",
                      number_of(p->node), p->number);
        reader_checks_missed(p, log, &resume);
        p->epoch = p->welcome_epoch;
    } else if (error->code == CODE(SUBSCRIPTION)) {
        reader_checks_refused(p, log);
        restart(p);
    } else if (p->reads && p->log != NULL) {
        reader_checks_broken(p, log);
    }
    if (p->reads && p->name[0] != '\0' && subscription_skips(p->subscription, &to)) {
        reader_checks_skips(p, log, &to);
        move_name(p, &to);
    }
    if (resume.index != 0)
        p->after = resume;
    disconnect(p);
}

struct ingestion_id readers_event_id(const uint8_t *event, uint32_t bytes)
{
    static struct event_view view;
    char text[POSITION_TEXT_BYTES];
    struct ingestion_id id;
    struct value v;

    if (event_view_init(&view, event, bytes, NULL, 0, NULL) < 0)
        violation("a reader gets an event that cannot be read");
    v = event_value(&view, (unsigned)event_member_find("ingestionId", strlen("ingestionId")));
    snprintf(text, sizeof text, "%.*s", (int)v.bytes, v.text);
    if (ingestion_id_parse(&id, text) < 0)
        violation("a reader gets an event with the id '%s'", text);
    return id;
}

static void take_event(struct program *p, const uint8_t *event, uint32_t bytes)
{
    const struct ingestion_id id = readers_event_id(event, bytes);

    reader_checks_event(p, &id, client_event_read(event).number);
    p->after = id;
}

static void take_frame(struct program *p, const uint8_t *body, size_t size)
{
    struct wire w = wire_init(body, size);
    char text[POSITION_TEXT_BYTES];
    const uint8_t *data = NULL;
    uint32_t field, bytes = 0;
    unsigned type;

    while (wire_left(&w) > 0) {
        if (!wire_tag(&w, &field, &type) ||
            !(field == sluice_v1_Events_epoch_tag
                  ? wire_varint(&w, &p->epoch)
                  : type == WIRE_LENGTH && wire_bytes(&w, &data, &bytes)))
            violation("reader %u gets a frame that cannot be read", p->number);
        if (field == sluice_v1_Events_epoch_tag || field == sluice_v1_Events_warning_tag ||
            field == sluice_v1_Events_withdrawn_tag)
            continue;
        if (field == sluice_v1_Events_events_tag) {
            take_event(p, data, bytes);
            continue;
        }
        reader_checks_position(p);
        snprintf(text, sizeof text, "%.*s", (int)bytes, (const char *)data);
        if (ingestion_id_parse(&p->after, text) < 0)
            violation("reader %u is given the position '%s'", p->number, text);
    }
}

static void acknowledge(struct program *p, const struct record_source *log)
{
    if (p->name[0] == '\0' || p->after.index == 0 || !chance(70))
        return;
    if (!subscription_ack(p->subscription, log, &p->after)) {
        /* After a failover, a position that is pruned cannot be checked again. */
        if (p->history != log->history(log->arg) && p->after.index < log->first(log->arg))
            return;
        violation("reader %u cannot acknowledge the position that it was just given", p->number);
    }
    p->acked = p->after;
    if (chance(20))
        move_name(p, &p->after);
}

/* The connection stays until the program has been told of the expired events that a frame has
 * passed. The node's clock moves on meanwhile, because that error may wait for an Ack. */
static void read_frames(struct program *p, const struct record_source *log)
{
    static uint8_t body[SUBSCRIPTION_ROOM_MIN];
    sluice_v1_Error error;
    size_t bytes;

    do {
        p->clock_ns += NS_PER_S;
        if (!subscription_is_due(p->subscription, log, p->clock_ns))
            break;
        reader_checks_reading(p);
        if (subscription_fill(p->subscription, log, p->clock_ns, body, sizeof body, &bytes,
                              &error) != 0) {
            take_error(p, log, &error);
            return;
        }
        take_frame(p, body, bytes);
        if (bytes > 0)
            acknowledge(p, log);
    } while (p->log != NULL && (reader_checks_gap(p) != 0 || chance(60)));
    if (p->log != NULL)
        reader_checks_complete(p);
}

static void subscribe(struct program *p, const struct record_source *log)
{
    static sluice_v1_Subscribe q;
    sluice_v1_Error error;

    q = (sluice_v1_Subscribe){ .session = p->session, .from_first = p->after.index == 0 };
    snprintf(q.name, sizeof q.name, "%s", p->name);
    snprintf(q.pattern, sizeof q.pattern, "%s", p->trades_only ? "{\"type\": [\"trade\"]}" : "");
    snprintf(p->holder, sizeof p->holder, "connection %" PRIu64, ++connections);
    if (p->after.index != 0)
        position_text(q.after, &p->after);
    q.after_epoch = p->epoch;
    p->welcome_epoch = log->epoch(log->arg);
    p->history = log->history(log->arg);
    if (subscription_open(&p->subscription, log, &q, &error) != 0) {
        take_error(p, log, &error);
        return;
    }
    reader_checks_same_term(p);
    reader_checks_opened(p, log);
    p->reads = p->name[0] == '\0';
    if (p->reads)
        reader_checks_begun(p, log, NULL);
    else
        ask_for_name(p);
}

static void wait_for_name(struct program *p, const struct record_source *log)
{
    const sluice_v1_NamedPosition *held = positions_find(store_positions(p->node->store), p->name);
    struct subscription_name name;
    sluice_v1_Error error;
    unsigned code;

    if (held == NULL || strcmp(held->holder, p->holder) != 0) {
        if (sim.now_ns > p->asked_ns + PATIENCE_NS)
            disconnect(p);
        return;
    }
    name = subscription_name_of(held);
    code = subscription_resume(p->subscription, log, &name, &error);
    p->reads = true;
    p->awaits_rollback = name.rollback_epoch != 0;
    p->lost_grant_ns = held->lost_grant_ns;
    returns_note_grant(p, held);
    if (code == 0 && p->after.index == 0) /* a first position comes with its frame's epoch */
        p->epoch = name.epoch;
    if (code != CODE(NOT_READY))
        reader_checks_begun(p, log, &name);
    if (code == 0)
        note_told(p);
    if (code != 0)
        take_error(p, log, &error);
}

/* In some runs, a named program that first meets another log has lost its position. */
static bool restarts_at_failover(const struct program *p, struct sim_node *n)
{
    const bool is_such_run = (sim.has_groups && sim.seed % 4 == 3) || returns_are_in(sim.seed);

    return is_such_run && p->name[0] != '\0' && p->after.index != 0 &&
           p->read_from != history_of(n, n->c->state.term);
}

static void turn(struct program *p, struct sim_node *n)
{
    const struct record_source log = readers_source(n);
    const bool has_log = n->opened && !n->c->fenced;

    if (p->subscription == NULL && has_log && restarts_at_failover(p, n))
        restart(p);
    p->node = n;
    p->log = has_log ? history_of(n, n->c->state.term) : NULL;
    if (has_log)
        source_expiry(n, &p->node_expiry);
    if (!has_log && source_last(n) > 0) /* the simulator does not know which log that is */
        disconnect(p);
    else if (p->subscription == NULL)
        subscribe(p, &log);
    else if (!p->reads && (!has_log || p->history != source_history(n)))
        disconnect(p); /* as serve/subscribe/holds.c refuses it */
    else if (has_log && has_lost_name(p))
        disconnect(p);
    else if (!p->reads)
        wait_for_name(p, &log);
    else
        read_frames(p, &log);
    if (p->reads && has_log && chance(20))
        reader_checks_lag(p, &log);
    readers_source_close();
}

/* --- all of them ------------------------------------------------------------------------------ */

void readers_begin(void)
{
    sim.quotes_kept = chance(50) ? between(10, sim.has_groups ? 30 : 300) : 0;
    for (unsigned i = 0; i < PROGRAMS; i++) {
        struct program *p = &programs[i];

        p->number = i;
        p->session = ++sessions;
        p->trades_only = chance(25);
        if (i % 2 == 1)
            snprintf(p->name, sizeof p->name, READER_NAME "%u", i);
    }
}

void readers_step(void)
{
    struct program *p = &programs[draw(PROGRAMS)];
    struct sim_node *n = p->node != NULL ? p->node : &sim.node[between(1, sim.nodes)];
    const uint64_t what = draw(100);

    returns_part_regions();
    (void)returns_report(n);
    if (sim.now_ns < p->wakes_ns || n->c == NULL || sim.now_ns < n->stopped_ns)
        return;
    if (what < 8) {
        disconnect(p);
    } else if (what < 10) {
        disconnect(p);
        p->after = reader_checks_roll_back(p);
    } else if (what < 11 && p->name[0] != '\0') {
        restart(p);
    } else {
        turn(p, n);
    }
    if (chance(2) && (p->name[0] == '\0' || !returns_are_in(sim.seed)))
        p->wakes_ns = sim.now_ns + between(100 * NS_PER_MS, 4 * NS_PER_S);
}

void readers_lost(const struct sim_node *n)
{
    for (unsigned i = 0; i < PROGRAMS; i++) {
        if (programs[i].node == n)
            disconnect(&programs[i]);
    }
}

static bool is_owed_rollback(const struct program *p)
{
    return p->awaits_rollback && p->owed_in == p->log;
}

bool readers_finish(void)
{
    struct member m[CLUSTER_MEMBERS_MAX];
    const int members = newest_members(m);
    struct sim_node *n = members > 0 ? &sim.node[m[0].node] : NULL;
    bool all = n != NULL && n->c != NULL;

    for (int i = 0; i < members; i++)
        all = returns_report(&sim.node[m[i].node]) && all;
    all = all && cluster_commit_index(n->c) == sim.newest->committed;
    for (unsigned i = 0; i < PROGRAMS && n != NULL && n->c != NULL; i++) {
        struct program *p = &programs[i];

        if (p->node != n)
            disconnect(p);
        if (!p->reads || !reader_checks_has_all(p) || has_lost_name(p) || is_owed_rollback(p))
            turn(p, n);
        all = all && p->reads && reader_checks_has_all(p) && !is_owed_rollback(p);
    }
    for (unsigned i = 0; i < PROGRAMS && all; i++) {
        returns_check_end(&programs[i]);
        disconnect(&programs[i]);
    }
    return all;
}

void readers_say_counts(void)
{
    trace("readers got %" PRIu64 " events, and were told of %" PRIu64 " take-backs, %" PRIu64
          " prunes and %" PRIu64 " expiries; %" PRIu64 " positions stood for two events",
          sim.reader_events, sim.reader_take_backs, sim.reader_prunes, sim.reader_expiries,
          sim.reader_twins);
}
