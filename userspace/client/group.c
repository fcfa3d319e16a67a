/*
 * group.c - see group.h.
 *
 * The callbacks run on the thread that reads the socket. While a callback is blocked, the member
 * therefore neither reads ahead nor joins again.
 */
#include "client/group.h"

#include <errno.h>
#include <inttypes.h>
#include <pb_decode.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/protobuf/wire.h"
#include "base/utf8.h"
#include "proto/event.pb.h"

/* Enough to fill a frame. With smaller batches, the node often waits for a fast member's credit. */
#define BATCH_EVENTS_DEFAULT 4096u

/* All zeros: none, which lies before every event. */
struct group_position {
    uint64_t index, slot;
    char text[sizeof((sluice_v1_Ack *)0)->position];
};

struct membership {
    struct sluice_member member; /* without its texts */
    char member_name[CLIENT_MEMBER_NAME_BYTES];
    uint64_t finished; /* frames with events or spans, on this connection */
    bool owes_revoked;
    struct sluice_assignment assignment; /* the program's view of `granted` */
    struct sluice_share share[SLUICE_SHARES_MAX];

    /* Changed only under the client's mutex, because any thread can commit. */
    sluice_v1_Assignment granted;     /* the last assignment that had shares */
    uint64_t held;                    /* a bit for each of its shares; 0: it has ended */
    struct group_position delivered;  /* of its last frame */
    struct group_position last_event; /* that the program has got */
    struct group_position committed;
    bool ack_due;
};

static_assert(pb_arraysize(sluice_v1_Assignment, granted) == SLUICE_SHARES_MAX,
              "each granted share has its place in struct membership");

/* --- positions and commits -------------------------------------------------------------------- */

static bool position_read(struct group_position *ret, const void *text, size_t bytes)
{
    struct group_position p = { 0 };
    int end = -1;

    if (bytes >= sizeof p.text)
        return false;
    memcpy(p.text, text, bytes);
    if (sscanf(p.text, "%*[0-9]-%19" SCNu64 "-%19" SCNu64 "%n", &p.index, &p.slot, &end) != 2 ||
        end != (int)bytes)
        return false;
    *ret = p;
    return true;
}

static bool position_of_event(struct group_position *ret, const struct sluice_event *e)
{
    struct wire id = wire_find(wire_init(e->data, e->bytes), sluice_v1_Event_enrichment_tag);

    id = wire_find(id, sluice_v1_Enrichment_ingestion_id_tag);
    return position_read(ret, id.at, wire_left(&id));
}

static bool is_before(const struct group_position *a, const struct group_position *b)
{
    return a->index != b->index ? a->index < b->index : a->slot < b->slot;
}

/* With the mutex. A commit of all events also covers the later records that the node has skipped,
 * so that an idle member has no lag. */
static void commit(struct membership *g, const struct group_position *at)
{
    assert(g->held != 0);
    if (!is_before(at, &g->last_event))
        at = &g->delivered;
    if (is_before(&g->committed, at)) {
        g->committed = *at;
        g->ack_due = true;
    }
}

int sluice_commit(struct sluice_client *c, const char *generation, const char *position)
{
    struct membership *g = c->group;
    struct group_position at;
    int e = 0;

    if (g == NULL || !position_read(&at, position, strlen(position)))
        return -EINVAL;
    pthread_mutex_lock(&c->mutex);
    if (g->held == 0 || strcmp(generation, g->granted.generation) != 0)
        e = -ESTALE;
    else if (is_before(&g->delivered, &at))
        e = -EINVAL;
    else
        commit(g, &at);
    if (e == 0 && g->ack_due)
        c->last_commit = COMMIT_DUE;
    pthread_mutex_unlock(&c->mutex);
    client_wake(c);
    return e;
}

bool sluice_group_ack(struct sluice_client *c, sluice_v1_Ack *ret)
{
    struct membership *g = c->group;

    pthread_mutex_lock(&c->mutex);
    const bool is_due = g->ack_due || g->owes_revoked;

    *ret = (sluice_v1_Ack){ .finished = g->finished, .revoked = g->owes_revoked };
    strcpy(ret->generation, g->granted.generation);
    strcpy(ret->position, g->committed.text);
    g->ack_due = g->owes_revoked = false;
    pthread_mutex_unlock(&c->mutex);
    return is_due;
}

/* --- assignments ------------------------------------------------------------------------------ */

static void assignment_end(struct sluice_client *c)
{
    pthread_mutex_lock(&c->mutex);
    c->group->held = 0;
    pthread_mutex_unlock(&c->mutex);
}

void sluice_group_revoke(struct sluice_client *c)
{
    const struct membership *g = c->group;

    if (g->held != 0 && g->member.on_revoke != NULL)
        g->member.on_revoke(c->options.arg, &g->assignment);
    assignment_end(c);
}

int sluice_group_callback_failed(struct sluice_client *c, const char *callback)
{
    assignment_end(c);
    snprintf(c->failure, sizeof c->failure, "%s has ended the member", callback);
    return -ECANCELED;
}

static void assignment_begin(struct sluice_client *c, const sluice_v1_Assignment *a)
{
    struct membership *g = c->group;

    assert(g->held == 0);
    g->assignment = (struct sluice_assignment){
        .client = c, .generation = "", .shares = a->shares, .granted = g->share, .warning = ""
    };
    if (a->granted_count == 0)
        return;
    pthread_mutex_lock(&c->mutex);
    g->granted = *a;
    for (size_t i = 0; i < a->granted_count; i++) {
        const sluice_v1_GrantedShare *s = &g->granted.granted[i];

        g->share[i] = (struct sluice_share){ s->share, s->rollback, s->after };
        g->held |= 1ull << s->share;
    }
    g->delivered = g->last_event = g->committed = (struct group_position){ 0 };
    g->owes_revoked = false;
    pthread_mutex_unlock(&c->mutex);
    g->assignment.generation = g->granted.generation;
    g->assignment.warning = g->granted.warning;
    g->assignment.n = a->granted_count;
}

static int assignment_take(struct sluice_client *c, struct wire message)
{
    pb_istream_t in = pb_istream_from_buffer(message.at, wire_left(&message));
    const struct membership *g = c->group;
    struct group_position start;
    sluice_v1_Assignment a;

    if (!pb_decode(&in, sluice_v1_Assignment_fields, &a) || a.shares > SLUICE_SHARES_MAX)
        return -EBADMSG;
    for (const sluice_v1_GrantedShare *s = a.granted; s < a.granted + a.granted_count; s++) {
        if (s->share >= a.shares || !position_read(&start, s->after, strlen(s->after)))
            return -EBADMSG;
    }
    utf8_make_plain(a.warning);
    sluice_group_revoke(c);
    assignment_begin(c, &a);
    if (g->member.on_assign != NULL) {
        const int result = g->member.on_assign(c->options.arg, &g->assignment);

        return result == 0 ? 0 : sluice_group_callback_failed(c, "on_assign");
    }
    if (a.warning[0] != '\0')
        client_say(c, 1, "warning: %s", a.warning);
    return 0;
}

/* --- frames ----------------------------------------------------------------------------------- */

/* The fields of an Events frame that only members get. A missing message's `at` is NULL. */
struct group_fields {
    struct wire assignment, event_shares, missed;
    uint64_t revoke;
};

static bool field_read(struct group_fields *to, struct wire *w)
{
    struct wire *field;
    const uint8_t *data;
    uint32_t number, bytes;
    unsigned type;

    if (!wire_tag(w, &number, &type))
        return false;
    if (number == sluice_v1_Events_revoke_tag)
        return type == WIRE_VARINT && wire_varint(w, &to->revoke);
    if (number == sluice_v1_Events_assignment_tag)
        field = &to->assignment;
    else if (number == sluice_v1_Events_event_shares_tag)
        field = &to->event_shares;
    else if (number == sluice_v1_Events_missed_tag)
        field = &to->missed;
    else
        return wire_skip(w, type);
    if (type != WIRE_LENGTH || !wire_bytes(w, &data, &bytes))
        return false;
    *field = wire_init(data, bytes);
    return true;
}

/* Turns share numbers, one byte each, into a bit for each share. */
static bool shares_read(uint64_t *ret, const uint8_t *share, size_t n)
{
    uint64_t bits = 0;

    for (size_t i = 0; i < n; i++) {
        if (share[i] >= SLUICE_SHARES_MAX)
            return false;
        bits |= 1ull << share[i];
    }
    *ret = bits;
    return true;
}

static int missed_take(struct sluice_client *c, struct wire message)
{
    pb_istream_t in = pb_istream_from_buffer(message.at, wire_left(&message));
    sluice_v1_Missed missed;
    uint64_t shares;

    if (!pb_decode(&in, sluice_v1_Missed_fields, &missed) ||
        !shares_read(&shares, missed.shares.bytes, missed.shares.size))
        return -EBADMSG;
    utf8_make_plain(missed.message);
    c->group->member.on_error(c->options.arg, -ENOENT, missed.message, shares);
    return 0;
}

static int batch_take(struct sluice_client *c, const struct sluice_batch *b)
{
    struct membership *g = c->group;
    struct group_position end, last_event;
    uint64_t shares;
    int result;

    if (!shares_read(&shares, b->share, b->n) || (shares & ~g->held) != 0 ||
        !position_read(&end, b->position, strlen(b->position)) ||
        !position_of_event(&last_event, &b->event[b->n - 1]))
        return -EBADMSG;
    pthread_mutex_lock(&c->mutex);
    g->delivered = end;
    g->last_event = last_event;
    pthread_mutex_unlock(&c->mutex);
    result = g->member.on_batch(c->options.arg, b);
    if (result != 0)
        return sluice_group_callback_failed(c, "on_batch");
    g->finished++;
    pthread_mutex_lock(&c->mutex);
    if (!g->member.commit_by_hand) {
        commit(g, &end);
        c->last_commit = COMMIT_DUE;
    }
    g->ack_due = true;
    pthread_mutex_unlock(&c->mutex);
    return 0;
}

/* Takes the position of a frame without events. */
static int progress_take(struct sluice_client *c, const char *position)
{
    struct membership *g = c->group;
    struct group_position at;

    if (position[0] == '\0' || g->held == 0)
        return 0;
    if (!position_read(&at, position, strlen(position)))
        return -EBADMSG;
    pthread_mutex_lock(&c->mutex);
    if (is_before(&g->delivered, &at))
        g->delivered = at;
    commit(g, &g->committed);
    pthread_mutex_unlock(&c->mutex);
    return 0;
}

const struct sluice_assignment *sluice_group_assignment(const struct sluice_client *c)
{
    return &c->group->assignment;
}

int sluice_group_pass(struct sluice_client *c, const char *position, bool is_undone)
{
    pthread_mutex_lock(&c->mutex);
    c->group->finished += is_undone;
    c->group->ack_due |= is_undone;
    pthread_mutex_unlock(&c->mutex);
    return progress_take(c, position);
}

void sluice_group_report_withdrawal(struct sluice_client *c, const char *message)
{
    c->group->member.on_error(c->options.arg, -EIDRM, message, 0);
}

int sluice_group_take(struct sluice_client *c, const struct frame *f,
                      const struct sluice_event *event, size_t n, const char *position)
{
    struct wire w = wire_init(f->body, f->body_bytes);
    struct group_fields fields = { .event_shares = wire_init(NULL, 0) };
    struct membership *g = c->group;

    while (wire_left(&w) > 0) {
        if (!field_read(&fields, &w))
            return -EBADMSG;
    }
    const bool assigns = fields.assignment.at != NULL, has_missed = fields.missed.at != NULL;

    if (wire_left(&fields.event_shares) != n ||
        assigns + has_missed + (fields.revoke != 0) + (n > 0) > 1)
        return -EBADMSG;
    const int e = has_missed ? missed_take(c, fields.missed) : 0;

    if (e < 0 || c->connection.backlog != BACKLOG_LIVE) /* others may have the shares by now */
        return e;
    if (assigns)
        return assignment_take(c, fields.assignment);
    if (n > 0)
        return batch_take(c, &(struct sluice_batch){ .assignment = &g->assignment,
                                                     .n = n,
                                                     .event = event,
                                                     .share = fields.event_shares.at,
                                                     .position = position });
    if (fields.revoke == 0)
        return progress_take(c, position);
    sluice_group_revoke(c);
    g->owes_revoked = true;
    return 0;
}

/* --- connections ------------------------------------------------------------------------------ */

static void name_member(struct membership *g, const char *given)
{
    char host[65] = "";

    (void)gethostname(host, sizeof host - 1);
    if (given != NULL && given[0] != '\0')
        snprintf(g->member_name, sizeof g->member_name, "%s", given);
    else
        snprintf(g->member_name, sizeof g->member_name, "%s/%d", host, (int)getpid());
    utf8_make_plain(g->member_name);
}

struct membership *sluice_group_new(const struct sluice_member *member)
{
    struct membership *g = calloc(1, sizeof *g);

    if (g != NULL) {
        g->member = *member;
        g->member.name = g->member.pattern = g->member.last_generation = NULL;
        g->member.member_name = NULL;
        name_member(g, member->member_name);
        snprintf(g->granted.generation, sizeof g->granted.generation, "%s",
                 member->last_generation ?: "");
    }
    return g;
}

void sluice_group_connected(struct sluice_client *c, sluice_v1_Subscribe *request)
{
    struct membership *g = c->group;

    assert(g->held == 0 && request->after[0] == '\0');
    request->has_group = true;
    strcpy(request->group.member_name, g->member_name);
    request->group.stall_s = g->member.stall_s;
    request->group.frame_events = g->member.batch_events ?: BATCH_EVENTS_DEFAULT;
    g->finished = 0;
    pthread_mutex_lock(&c->mutex);
    strcpy(request->group.generation, g->granted.generation);
    strcpy(request->group.committed, g->committed.text);
    g->ack_due = g->owes_revoked = false;
    pthread_mutex_unlock(&c->mutex);
    c->connection.has_acked = request->group.committed[0] != '\0';
    client_move_commit(c, COMMIT_DUE, COMMIT_SENT); /* in the request */
}

void sluice_group_failed(struct sluice_client *c, int status)
{
    sluice_group_revoke(c);
    c->group->member.on_error(c->options.arg, status, c->failure, 0);
}
