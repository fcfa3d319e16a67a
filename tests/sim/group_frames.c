/*
 * group_frames.c - decodes the frames that a node makes for the member of a group, and compares
 * them with the committed history, the member's credit, and the node's last renewal.
 */
#include "tests/sim/groups.h"

#include <pb_decode.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define CODE(name)       sluice_v1_ErrorCode_ERROR_##name
#define FRAME_EVENTS_MAX 1000u

/* A frame that is being checked. */
struct decoded {
    struct group_connection *connection;
    struct expiry expiry; /* of the node */
    sluice_v1_Events message;
    struct ingestion_id id[FRAME_EVENTS_MAX];
    uint8_t share[FRAME_EVENTS_MAX];
    size_t events, shares;
};

static struct assignment *assignments; /* the newest one */

static bool decode_event(pb_istream_t *in, const pb_field_t *field, void **arg)
{
    struct decoded *d = *arg;
    const uint8_t *event = in->state;
    const struct ingestion_id id = readers_event_id(event, (uint32_t)in->bytes_left);
    const struct accepted *a = retention_find(d->connection->log, client_event_read(event).number,
                                              (struct dedupe_place){ id.index, (uint16_t)id.slot });

    if (a->place.index != id.index || a->place.slot != id.slot)
        violation("connection %u gets another event as " ID, d->connection->number, ID_OF(&id));
    if (d->events == d->connection->frame_events)
        violation("connection %u gets too many events in a frame", d->connection->number);
    d->id[d->events++] = id;
    return pb_read(in, NULL, in->bytes_left);
}

static bool decode_shares(pb_istream_t *in, const pb_field_t *field, void **arg)
{
    struct decoded *d = *arg;

    d->shares = in->bytes_left;
    return d->shares <= FRAME_EVENTS_MAX && pb_read(in, d->share, d->shares);
}

/* --- assignments ------------------------------------------------------------------------------ */

/* Invariant 1 and rule 1. */
static void check_granted(const struct group_connection *c, struct assignment *a,
                          const sluice_v1_GrantedShare *g)
{
    const struct share_state *s = &a->granted->share[g->share];
    char stored[POSITION_TEXT_BYTES];

    if (s->connection != c->number || s->generation != a->generation ||
        strcmp(g->after, position_text(stored, &s->at)) != 0)
        violation("connection %u gets share %u after %s, which entry %" PRIu64 " does not grant",
                  c->number, g->share, g->after, a->generation);
    if (g->rollback && s->rollback_epoch == 0)
        violation("connection %u gets share %u with a needless rollback", c->number, g->share);
    if (!g->rollback && s->rollback_epoch != 0) {
        groups_reach(GROUP_PATH_CATCH_UP);
        if (a->catching_up == 0 || position_is_after(&a->start, &s->at))
            a->start = s->at;
        a->catching_up |= share_bit(g->share);
    }
}

/* Rule 4: a group that a failover has removed reads on from each member's commit. Only a later seek
 * may take it further. */
static void check_backlog(const struct group_connection *c, const struct group_state *state)
{
    const struct assignment *a = c->lost.assignment;

    if (a == NULL || state->seek_index != 0 ||
        c->lost.at.index >= group_first_in_doubt(c->log, a->log->epoch) - 1)
        return;
    for (const struct share_state *s = state->share; s < state->share + group_options.shares; s++) {
        if (s->began_epoch <= a->log->epoch)
            continue;
        groups_reach(GROUP_PATH_BACKLOG_LOST);
        if (position_is_after(&s->floor, &c->lost.at) &&
            reader_checks_last_event(c->log, s->floor.index).index > c->lost.at.index)
            violation("connection %u has committed " ID ", and its group begins after " ID,
                      c->number, ID_OF(&c->lost.at), ID_OF(&s->floor));
    }
}

/* Has the program ended an assignment in which it caught up, without a commit past its start? */
static bool has_not_committed(const struct group_connection *c)
{
    return c->revoked != NULL && c->revoked->catching_up != 0 &&
           c->commit.assignment == c->revoked &&
           !position_is_after(&c->commit.at, &c->revoked->start);
}

static void take_assignment(struct group_connection *c, const sluice_v1_Assignment *m)
{
    struct assignment *a;
    char *index;

    if (c->assignment != NULL || m->shares != group_options.shares)
        violation("connection %u gets a second assignment, or one of another group", c->number);
    if (m->granted_count == 0) {
        groups_reach(GROUP_PATH_SPARE);
        return;
    }
    a = malloc(sizeof *a);
    if (a == NULL)
        violation("no memory");
    *a = (struct assignment){ .message = *m,
                              .log = c->log,
                              .trades_only = c->trades_only,
                              .may_undo_kept = has_not_committed(c),
                              .older = assignments };
    const uint64_t epoch = strtoull(m->generation, &index, 10);

    a->generation = strtoull(index + 1, NULL, 10);
    a->granted = c->log->entry[a->generation].group;
    if (epoch != c->log->epoch || a->granted == NULL)
        violation("connection %u gets the unknown generation %s", c->number, m->generation);
    check_backlog(c, a->granted);
    c->lost.assignment = NULL;
    a->sent.index = UINT64_MAX;
    for (const sluice_v1_GrantedShare *g = m->granted; g < m->granted + m->granted_count; g++) {
        check_granted(c, a, g);
        a->mask |= share_bit(g->share);
        if (position_is_after(&a->sent, &a->granted->share[g->share].at))
            a->sent = a->granted->share[g->share].at;
    }
    for (const struct assignment *other = a->older; other != NULL; other = other->older) {
        if (other->granted == a->granted && (other->mask & a->mask) != 0)
            violation("generation %s of a share is assigned twice", m->generation);
    }
    trace("connection %u gets the shares %" PRIx64 " in %s, after " ID, c->number, a->mask,
          m->generation, ID_OF(&a->sent));
    assignments = c->assignment = a;
    c->results_epoch = 0;
    c->commit = (struct group_commit){ .assignment = a };
}

/* --- events ----------------------------------------------------------------------------------- */

/* The events of an entry that the assignment's next frames must have or report, a bit for each. */
static uint32_t owed(const struct assignment *a, uint64_t index)
{
    const struct committed_entry *e = &a->log->entry[index];
    uint32_t slots = 0;

    for (uint32_t slot = 0; slot < e->events; slot++) {
        if ((a->mask & share_bit(e->share[slot])) != 0 && group_wants(e, slot, a->trades_only))
            slots |= 1u << slot & ~slots_to(&a->granted->share[e->share[slot]].at, index);
    }
    return slots & ~slots_to(&a->sent, index);
}

static uint32_t expired(const struct committed_entry *e, uint64_t since_ns)
{
    return e->time_ns < since_ns ? e->quotes : 0;
}

/* A member that makes the group does not expect the events that had expired before. */
static uint32_t unexpected(const struct group_connection *c, uint64_t index)
{
    return c->has_made_name ? expired(&c->log->entry[index], c->quotes_at_open_ns) : 0;
}

/* Invariant 7: the frame passes this event without delivering it. */
static void check_skipped(const struct decoded *d, const struct ingestion_id *id)
{
    const struct group_connection *c = d->connection;
    const struct committed_entry *e = &c->log->entry[id->index];
    const sluice_v1_Missed *m = &d->message.missed;
    const bool has_expired = expired(e, d->expiry.since_ns[TYPE_QUOTE]) >> id->slot & 1;

    if (group_was_skipped(c->log, id)) {
        groups_reach(GROUP_PATH_SKIPPED);
        return;
    }
    if (!has_expired && id->index >= d->expiry.first)
        violation("connection %u skips " ID ", which the log has", c->number, ID_OF(id));
    if (memchr(m->shares.bytes, e->share[id->slot], m->shares.size) != NULL ||
        (unexpected(c, id->index) >> id->slot & 1))
        return;
    if (!has_expired || (!c->assignment->was_told && !group_results_was_told(e->share[id->slot])))
        violation("connection %u passes " ID ", and is not told of that loss", c->number,
                  ID_OF(id));
}

/* Invariant 8. */
static void check_not_skipped(const struct group_connection *c, const struct ingestion_id *id,
                              uint32_t share)
{
    for (size_t i = 0; i < GROUP_SKIPS_MAX; i++) {
        if (c->assignment->granted->share[share].skips[i] == skip_of(id->index, id->slot))
            violation("connection %u gets " ID ", which its group skips", c->number, ID_OF(id));
    }
}

static void add_event(struct group_frame *f, const struct ingestion_id *id, bool is_missed)
{
    if (f->events % 64 == 0)
        f->event = realloc(f->event, (f->events + 64) * sizeof *f->event);
    if (f->event == NULL)
        violation("no memory");
    f->event[f->events++] = (struct group_event){ *id, is_missed };
}

/* Goes through the log from the previous frame's position to this one's. */
static void take_events(const struct decoded *d, struct group_frame *f)
{
    struct assignment *a = f->assignment;
    size_t next = 0;

    for (uint64_t i = a->sent.index; i <= f->position.index; i++) {
        const struct committed_entry *e = &a->log->entry[i];

        for (uint32_t left = owed(a, i) & slots_to(&f->position, i); left != 0; left &= left - 1) {
            const struct ingestion_id id = { e->term >> CLUSTER_EPOCH_SHIFT, i,
                                             (uint32_t)__builtin_ctz(left) };
            const bool is_sent = next < d->events && position_is_same(&d->id[next], &id) &&
                                 d->share[next] == e->share[id.slot];

            if (is_sent)
                check_not_skipped(d->connection, &id, e->share[id.slot]);
            else
                check_skipped(d, &id);
            add_event(f, &id, !is_sent);
            next += is_sent;
        }
    }
    if (next < d->events)
        violation("connection %u gets " ID " again, out of order, or of another share",
                  d->connection->number, ID_OF(&d->id[next]));
    if (position_is_after(&a->sent, &f->position))
        violation("connection %u goes back to " ID, d->connection->number, ID_OF(&f->position));
    a->sent = f->position;
}

/* A run is so short that one report covers its whole expired range. */
static void take_report(const struct decoded *d, struct group_frame *f)
{
    const struct group_connection *c = d->connection;
    const bool is_of_expired = strstr(d->message.missed.message, "have expired") != NULL;
    struct assignment *a = f->assignment;

    trace("connection %u: %s", c->number, d->message.missed.message);
    groups_reach(is_of_expired ? GROUP_PATH_EXPIRED : GROUP_PATH_PRUNED);
    if (is_of_expired ? f->events == 0 : f->position.index >= d->expiry.first)
        violation("connection %u is told of a loss that has not happened", c->number);
    if (is_of_expired && a->was_told)
        violation("connection %u is told of expired events again", c->number);
    f->reports_range = strstr(d->message.missed.message, "may be missing") != NULL;
    a->was_told |= f->reports_range;
}

/* Rule 2: a share gets no event of a later epoch before its rollback. */
static void check_caught_up(const struct group_connection *c, const struct group_frame *f)
{
    const struct assignment *a = f->assignment;

    for (size_t i = 0; i < f->events; i++) {
        const struct ingestion_id *id = &f->event[i].id;
        const uint32_t share = a->log->entry[id->index].share[id->slot];

        if ((a->catching_up & share_bit(share)) != 0 && !f->event[i].is_missed &&
            id->epoch > a->granted->share[share].rollback_epoch)
            violation("connection %u gets " ID " without its rollback", c->number, ID_OF(id));
    }
}

/* --- connections ------------------------------------------------------------------------------ */

static bool lease_has_ended(const struct group_connection *c)
{
    return machine_monotonic_ns(c->node) >= c->renewed_ns + POSITIONS_HOLD_NS;
}

static void take_frame(const struct decoded *d, struct group_frame *f)
{
    struct group_connection *c = d->connection;

    if (c->assignment == NULL || c->is_revoking)
        violation("connection %u gets a frame outside an assignment", c->number);
    if (d->message.revoke) {
        f->kind = GROUP_REVOKE;
        c->is_revoking = true;
        return;
    }
    f->kind = d->events > 0 ? GROUP_EVENTS : GROUP_POSITION;
    c->sent += d->events > 0;
    if (c->sent > c->finished + 2)
        violation("connection %u gets a third frame that it has not finished", c->number);
    if (d->message.position[0] != '\0' && ingestion_id_parse(&f->position, d->message.position) < 0)
        violation("connection %u gets the position '%s'", c->number, d->message.position);
    take_events(d, f);
    check_caught_up(c, f);
    if (d->message.has_missed)
        take_report(d, f);
}

void group_frames_send(struct group_connection *c, const struct record_source *log,
                       const uint8_t *body, size_t bytes)
{
    static struct decoded d;
    pb_istream_t in = pb_istream_from_buffer(body, bytes);
    struct group_frame *f, **last = &c->frames;

    d.connection = c;
    d.events = d.shares = 0;
    d.message = (sluice_v1_Events){ .events = { .funcs.decode = decode_event, .arg = &d },
                                    .event_shares = { .funcs.decode = decode_shares, .arg = &d } };
    if (!pb_decode(&in, sluice_v1_Events_fields, &d.message) || d.shares != d.events)
        violation("connection %u gets a frame that cannot be read", c->number);
    if (d.message.has_heartbeat)
        return;
    if (lease_has_ended(c)) /* invariant 5 */
        violation("connection %u is served 15 s after its last renewal", c->number);
    f = calloc(1, sizeof *f);
    if (f == NULL)
        violation("no memory");
    log->expiry(log->arg, &d.expiry);
    if (d.message.has_assignment)
        take_assignment(c, &d.message.assignment);
    f->kind = GROUP_ASSIGNMENT;
    f->assignment = c->assignment;
    if (!d.message.has_assignment)
        take_frame(&d, f);
    while (*last != NULL)
        last = &(*last)->next;
    *last = f;
}

void group_frames_note_ack(struct group_connection *c, const sluice_v1_Ack *ack)
{
    struct ingestion_id at;

    c->finished = ack->finished;
    c->silent_ns = machine_monotonic_ns(c->node);
    if (ack->generation[0] == '\0')
        return;
    if (c->assignment == NULL || strcmp(ack->generation, c->assignment->message.generation) != 0) {
        groups_reach(GROUP_PATH_LATE_COMMIT);
    } else if (ack->revoked) {
        c->revoked = c->assignment;
        c->assignment = NULL;
        c->is_revoking = false;
    } else if (ingestion_id_parse(&at, ack->position) == 0 &&
               position_is_after(&at, &c->commit.at)) {
        c->commit.at = at;
    }
}

void group_frames_check_code(struct group_connection *c, unsigned code)
{
    const uint64_t now_ns = machine_monotonic_ns(c->node);
    const bool is_awaited = c->sent > c->finished || c->is_revoking;

    if (!is_awaited)
        c->silent_ns = now_ns;
    if (c->assignment != NULL && lease_has_ended(c))
        groups_reach(GROUP_PATH_LEASE_ENDED);
    if (code == CODE(MEMBER_STALLED) && is_awaited)
        groups_reach(GROUP_PATH_STALLED);
    else if (code == CODE(SUBSCRIPTION) && c->has_other_generation)
        groups_reach(GROUP_PATH_OTHER_REFUSED);
    else if (code == CODE(SUBSCRIPTION) && group_options.is_narrowed)
        group_options.needs_seek = true;
    else if (code != 0 && code != CODE(NOT_READY))
        violation("connection %u ends with the error %u", c->number, code);
    else if (code == 0 && now_ns >= c->silent_ns + c->stall_s * NS_PER_S)
        violation("connection %u has stalled, and keeps its shares", c->number);
}
