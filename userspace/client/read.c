/*
 * read.c - a client that reads events: its request, and its position.
 *
 * Thread:  the client's own, after reading_new().
 * Memory:  the subscription, and where the events of a frame are in the input buffer.
 */
#include "client/internal.h"

#include <errno.h>
#include <pb_decode.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>

#include "base/alloc.h"
#include "base/protobuf/wire.h"
#include "base/utf8.h"
#include "client/group.h"
#include "net/heartbeat.h"
#include "net/keep_alive.h"

struct reading {
    sluice_v1_Subscribe request; /* `after` moves on */
    sluice_events_fn on_events;
    sluice_reading_fn on_reading;
    sluice_refusal_fn on_refusal;
    sluice_withdrawal_fn on_withdrawal;
    struct wire frame_withdrawn; /* its `at` is NULL if the frame has none */
    uint64_t frame_epoch;        /* 0: the frame has none */
    bool frame_is_heartbeat;
    bool is_stale;    /* as on_state was last told on this connection */
    bool has_drained; /* no input was waiting at some time since the last heartbeat */
    bool is_over;
    bool has_begun, has_ended; /* on this connection; acknowledging may take longer */
    bool by_hand, waits;
    bool probe_due;
    /* Under the client's mutex. */
    char ack[sizeof((sluice_v1_Ack *)0)->position];
    bool ack_due;
    struct sluice_event *event; /* of one frame */
    size_t events_max;
};

static int text_copy(char *to, size_t room, const char *from)
{
    size_t bytes = from ? strlen(from) : 0;

    if (bytes >= room)
        return -EINVAL;
    memcpy(to, from ? from : "", bytes + 1);
    return 0;
}

static int check_length(const struct sluice_options *o, const char *what, const char *text,
                        size_t room)
{
    char sentence[CLIENT_SENTENCE_MAX];

    if (!text || strlen(text) < room)
        return 0;
    snprintf(sentence, sizeof(sentence), "%s has at most %zu bytes, and this one %zu", what,
             room - 1, strlen(text));
    if (o->on_state)
        o->on_state(o->arg, 0, sentence);
    return -EINVAL;
}

int reading_check(const struct sluice_options *o, const struct sluice_subscription *s,
                  const char *member_name)
{
    const sluice_v1_Subscribe *q = NULL;

    if (check_length(o, "a member's name", member_name, CLIENT_MEMBER_NAME_BYTES) < 0)
        return -EINVAL;
    return check_length(o, "a name", s->name, sizeof(q->name))
               ?: check_length(o, "a pattern", s->pattern, sizeof(q->pattern))
               ?: check_length(o, "a position", s->after, sizeof(q->after));
}

int reading_new(struct reading **ret, const struct sluice_subscription *s,
                const sluice_v1_TradesQuestion *q, sluice_refusal_fn on_refusal)
{
    struct reading *r = calloc(1, sizeof(*r));

    if (!r)
        return -ENOMEM;
    r->request.has_known = q != NULL;
    if (q)
        r->request.known = *q;
    r->on_events = s->on_events;
    r->on_refusal = on_refusal;
    r->on_reading = s->on_reading;
    r->on_withdrawal = s->on_withdrawal;
    r->request.on_withdrawal = s->on_withdrawal        ? sluice_v1_OnWithdrawal_ON_WITHDRAWAL_UNDO
                               : s->ignore_withdrawals ? sluice_v1_OnWithdrawal_ON_WITHDRAWAL_IGNORE
                                                       : sluice_v1_OnWithdrawal_ON_WITHDRAWAL_FAIL;
    r->request.after_epoch = s->after_epoch;
    r->request.from_time_ns = s->from_time_ns;
    r->request.from_first = s->from_first != 0;
    r->request.to_time_ns = s->to_time_ns;
    r->request.to_now = s->to_now != 0;
    r->request.share = s->share;
    r->request.shares = s->shares;
    r->by_hand = s->ack_by_hand != 0;
    r->waits = s->wait_for_name != 0;
    if (s->name && getrandom(&r->request.session, sizeof(r->request.session), 0) < 0)
        r->request.session = 0; /* which the server refuses */
    if (text_copy(r->request.name, sizeof(r->request.name), s->name) < 0 ||
        text_copy(r->request.pattern, sizeof(r->request.pattern), s->pattern) < 0 ||
        text_copy(r->request.after, sizeof(r->request.after), s->after) < 0) {
        free(r);
        return -EINVAL;
    }
    *ret = r;
    return 0;
}

void reading_free(struct reading *r)
{
    if (r)
        free(r->event);
    free(r);
}

const sluice_v1_Subscribe *reading_request(const struct reading *r) { return &r->request; }
bool reading_is_over(const struct reading *r) { return r->is_over; }

/* From now on, a new connection begins there. */
static void go_on_after(struct reading *r, const char *position)
{
    (void)text_copy(r->request.after, sizeof(r->request.after), position);
    r->request.from_first = false;
    r->request.from_time_ns = 0;
}

static bool has_name(const struct reading *r) { return r->request.name[0] != '\0'; }

/* `is_commit`: the Ack may cover events, whose repetition the program would notice. */
static int ack_queue(struct sluice_client *c, const char *position, bool is_commit)
{
    struct reading *r = c->reading;
    size_t bytes = strlen(position);

    if (!r || c->group || !has_name(r) || bytes == 0 || bytes >= sizeof(r->ack))
        return -EINVAL;
    pthread_mutex_lock(&c->mutex);
    memcpy(r->ack, position, bytes + 1);
    r->ack_due = true;
    if (is_commit && c->has_events)
        c->last_commit = COMMIT_DUE;
    pthread_mutex_unlock(&c->mutex);
    client_wake(c);
    return 0;
}

int sluice_ack(struct sluice_client *c, const char *position)
{
    return ack_queue(c, position, true);
}

uint64_t sluice_epoch(const struct sluice_client *c)
{
    return c->reading ? c->reading->request.after_epoch : 0;
}

bool reading_ack(struct sluice_client *c, sluice_v1_Ack *ret)
{
    struct reading *r = c->reading;
    bool due;

    if (c->group)
        return sluice_group_ack(c, ret);
    if (!r->has_begun) /* a node refuses an Ack until it has granted the name */
        return false;
    pthread_mutex_lock(&c->mutex);
    due = r->ack_due || r->probe_due;
    *ret = (sluice_v1_Ack){ 0 };
    strcpy(ret->position, r->ack_due ? r->ack : PROBE_POSITION);
    r->ack_due = r->probe_due = false;
    pthread_mutex_unlock(&c->mutex);
    return due;
}

uint64_t reading_connected(struct sluice_client *c)
{
    const uint32_t silence_ms = MAX(c->options.receipt_timeout_ms, 3 * HEARTBEAT_MS_MIN);
    struct reading *r = c->reading;

    r->has_ended = r->has_begun = r->is_stale = r->probe_due = false;
    r->has_drained = true;
    if (c->group)
        sluice_group_connected(c, &r->request);
    r->request.heartbeat_ms = MIN(HEARTBEAT_MS, silence_ms / 3);
    if (has_name(r)) /* a backlog hides the lack of heartbeats */
        keep_alive_client(c->connection.fd, silence_ms);
    return silence_ms * NS_PER_MS;
}

static void end(struct sluice_client *c, int status, const char *position)
{
    c->reading->is_over = true;
    if (c->group)
        sluice_group_failed(c, status);
    else
        c->reading->on_reading(c->options.arg, status, position);
}

bool reading_ended(struct sluice_client *c)
{
    if (!c->reading->has_ended)
        return false;
    client_move_commit(c, COMMIT_SENT, COMMIT_SAFE);
    end(c, 0, c->reading->request.after);
    return true;
}

/* The last acknowledgement may not have reached the server before, so it is sent again. */
static void begin(struct sluice_client *c)
{
    struct reading *r = c->reading;

    if (r->has_begun)
        return;
    r->has_begun = true;
    r->waits = true; /* a standby program may take the name while this one reconnects */
    pthread_mutex_lock(&c->mutex);
    r->ack_due = r->ack[0] != '\0';
    pthread_mutex_unlock(&c->mutex);
}

/* All events of a frame are passed on with its position, so there must be room for all. */
static bool event_add(struct reading *r, size_t *n, const uint8_t *data, size_t bytes)
{
    if (!ALLOC_GROW(r->event, r->events_max, *n + 1))
        return false;
    r->event[(*n)++] = (struct sluice_event){ data, bytes };
    return true;
}

/* Takes one field of an Events frame. Returns false if the field is invalid. */
static bool field_take(struct sluice_client *c, struct wire *w, size_t *n, char *position,
                       size_t position_bytes, uint64_t *is_end)
{
    struct reading *r = c->reading;
    const uint8_t *data;
    uint32_t number, bytes;
    unsigned type;

    if (!wire_tag(w, &number, &type))
        return false;
    if (number == sluice_v1_Events_end_tag && type == WIRE_VARINT)
        return wire_varint(w, is_end);
    if (number == sluice_v1_Events_epoch_tag && type == WIRE_VARINT)
        return wire_varint(w, &r->frame_epoch);
    if (number > sluice_v1_Events_end_tag && number != sluice_v1_Events_known_tag &&
        number != sluice_v1_Events_warning_tag && number != sluice_v1_Events_heartbeat_tag &&
        number != sluice_v1_Events_withdrawn_tag)
        return wire_skip(w, type);
    if (type != WIRE_LENGTH || !wire_bytes(w, &data, &bytes))
        return false;
    if (number == sluice_v1_Events_heartbeat_tag) {
        pb_istream_t in = pb_istream_from_buffer(data, bytes);

        r->frame_is_heartbeat = true;
        return pb_decode(&in, sluice_v1_Freshness_fields, &c->connection.freshness);
    }
    if (number == sluice_v1_Events_withdrawn_tag) {
        r->frame_withdrawn = wire_init(data, bytes);
        return true;
    }
    if (bytes == 0 && number != sluice_v1_Events_events_tag) /* as if the field were absent */
        return true;
    if (number == sluice_v1_Events_warning_tag) {
        client_say(c, 1, "warning: %.*s", (int)bytes, (const char *)data);
        return true;
    }
    if (number == sluice_v1_Events_position_tag) {
        if (bytes >= position_bytes)
            return false;
        memcpy(position, data, bytes);
        position[bytes] = '\0';
        return true;
    }
    return event_add(r, n, data, bytes);
}

/* Notes whether any input waits behind the frame that was just handled. */
static void note_backlog(struct sluice_client *c, const struct frame *f)
{
    const struct connection *conn = &c->connection;

    if (!c->reading->has_drained && f->body + f->body_bytes == conn->input + conn->input_bytes)
        c->reading->has_drained =
            poll(&(struct pollfd){ .fd = conn->fd, .events = POLLIN }, 1, 0) == 0;
}

/* A heartbeat from a slow reader's backlog may be minutes old, so its lag is no reason to move. */
static void heartbeat_take(struct sluice_client *c)
{
    const bool is_stale = heartbeat_is_stale(&c->connection.freshness);

    if (is_stale && !c->reading->is_stale)
        client_say(c, 1, "warning: %s is behind its cluster, so new events may be delayed",
                   c->connection.peer);
    else if (!is_stale && c->reading->is_stale)
        client_say(c, 1, "%s has caught up with its cluster", c->connection.peer);
    c->reading->is_stale = is_stale;
    if (is_stale && !c->reading->has_drained)
        finder_stop(c);
    else if (c->reading->request.heartbeat_ms != 0 && !c->reading->has_ended)
        finder_update(c);
    c->reading->has_drained = false;
}

static int invalid_events(struct sluice_client *c)
{
    client_say(c, 0, "%s: sent events that are not valid", c->connection.peer);
    return -EBADMSG;
}

static int member_take(struct sluice_client *c, const struct frame *f, size_t n,
                       const char *position)
{
    const int rc = c->connection.has_subscribed
                       ? sluice_group_take(c, f, c->reading->event, n, position)
                       : -EBADMSG;

    note_backlog(c, f);
    if (rc == -ECANCELED)
        end(c, rc, "");
    return rc == -EBADMSG ? invalid_events(c) : 0;
}

/* Returns the result of on_withdrawal. */
static int undo(struct sluice_client *c, const sluice_v1_Withdrawn *m, const char *position)
{
    struct sluice_span span[pb_arraysize(sluice_v1_Withdrawn, spans)];
    const struct sluice_withdrawal w = {
        m->number, m->message, m->spans_count,
        span,      position,   c->group ? sluice_group_assignment(c) : NULL
    };

    for (size_t i = 0; i < w.n; i++)
        span[i] = (struct sluice_span){ m->spans[i].first_index, m->spans[i].last_index,
                                        m->spans[i].first_slot, m->spans[i].last_slot };
    return c->reading->on_withdrawal(c->options.arg, &w);
}

/* Takes the position of a frame, before the program gets the frame. */
static void pass(struct reading *r, const char *position)
{
    if (position[0] == '\0')
        return;
    go_on_after(r, position);
    r->request.after_epoch = r->frame_epoch;
}

/* The Ack follows on_withdrawal, but precedes the error, so that a program that exits at the error
 * gets it only once. */
static int withdrawal_take(struct sluice_client *c, const char *position)
{
    struct reading *r = c->reading;
    pb_istream_t in = pb_istream_from_buffer(r->frame_withdrawn.at, wire_left(&r->frame_withdrawn));
    sluice_v1_Withdrawn m;

    if (!pb_decode(&in, sluice_v1_Withdrawn_fields, &m))
        return invalid_events(c);
    if (c->connection.backlog == BACKLOG_DROPPED ||
        (c->group && c->connection.backlog != BACKLOG_LIVE))
        return 0; /* the next connection repeats the frame */
    const bool undoes = m.spans_count > 0 && r->on_withdrawal != NULL;

    utf8_make_plain(m.message);
    if (!c->group) {
        begin(c);
        pass(r, position);
    }
    if (undoes && undo(c, &m, position) != 0) {
        end(c, c->group ? sluice_group_callback_failed(c, "on_withdrawal") : -ECANCELED, "");
        return -ECANCELED;
    }
    if (c->group && sluice_group_pass(c, position, undoes) < 0)
        return invalid_events(c);
    if (!c->group && !r->by_hand)
        (void)ack_queue(c, position, false); /* which does nothing without a name */
    if (undoes)
        return 0;
    const int e = sluice_acks_write(c);

    if (c->group) {
        sluice_group_report_withdrawal(c, m.message);
    } else {
        client_say(c, 1, "warning: %s", m.message);
        r->on_reading(c->options.arg, -EIDRM, position);
    }
    return MIN(e, 0);
}

int reading_take(struct sluice_client *c, const struct frame *f)
{
    char position[sizeof(c->reading->request.after)] = "";
    struct wire w = wire_init(f->body, f->body_bytes);
    struct reading *r = c->reading;
    uint64_t is_end = 0;
    size_t n = 0;

    r->frame_epoch = 0;
    r->frame_is_heartbeat = false;
    r->frame_withdrawn = (struct wire){ 0 };
    while (wire_left(&w) > 0) {
        if (!field_take(c, &w, &n, position, sizeof(position), &is_end))
            return invalid_events(c);
    }
    c->connection.useless = 0;
    c->connection.useful = true;
    if (!c->group && c->connection.backlog == BACKLOG_STALE && (n > 0 || r->frame_withdrawn.at))
        c->connection.backlog = BACKLOG_DROPPED;
    if (r->frame_withdrawn.at != NULL)
        return n == 0 ? withdrawal_take(c, position) : invalid_events(c);
    if (c->group && (!r->frame_is_heartbeat || n > 0))
        return member_take(c, f, n, position);
    if (c->connection.backlog == BACKLOG_DROPPED)
        return 0;
    if (r->frame_is_heartbeat && n == 0) {
        heartbeat_take(c);
        note_backlog(c, f);
        return 0;
    }
    begin(c);
    pass(r, position);
    if (n > 0)
        c->has_events = true;
    r->on_events(c->options.arg, r->event, n, r->request.after);
    note_backlog(c, f);
    if (has_name(r) && !r->by_hand && r->request.after[0] != '\0')
        (void)ack_queue(c, r->request.after, n > 0);
    else if (has_name(r) && n > 0)
        r->probe_due = true;
    r->has_ended = is_end != 0;
    if (!is_end || has_name(r)) /* the server waits for the last Ack, and ends the connection */
        return 0;
    end(c, 0, r->request.after);
    return -ECANCELED;
}

sluice_refusal_fn reading_on_refusal(const struct reading *r)
{
    return r != NULL ? r->on_refusal : NULL;
}

bool reading_is_moved_by(const sluice_v1_Error *error)
{
    return error->code == sluice_v1_ErrorCode_ERROR_TAKEN_BACK ||
           error->code == sluice_v1_ErrorCode_ERROR_LOG_BEGINS_LATER;
}

int reading_refused(struct sluice_client *c, const sluice_v1_Error *error, int status)
{
    /* The position of such an error would skip the dropped events. A new connection repeats it. */
    if (c->connection.backlog == BACKLOG_DROPPED && reading_is_moved_by(error))
        return status;
    if (c->group && reading_is_moved_by(error)) /* only an assignment can move a member */
        return status;
    switch (error->code) {
    case sluice_v1_ErrorCode_ERROR_TAKEN_BACK:
        go_on_after(c->reading, error->position);
        c->reading->on_reading(c->options.arg, -ESTALE, error->position);
        return status;
    case sluice_v1_ErrorCode_ERROR_SUBSCRIPTION:
        end(c, -EINVAL, "");
        return -ECANCELED;
    case sluice_v1_ErrorCode_ERROR_SUBSCRIPTION_IN_USE:
        if (c->reading->waits)
            return status;
        end(c, -EBUSY, "");
        return -ECANCELED;
    case sluice_v1_ErrorCode_ERROR_LOG_BEGINS_LATER: /* the position is of this node's log */
        c->reading->request.after_epoch = c->epoch ?: c->reading->request.after_epoch;
        if (has_name(c->reading)) {
            go_on_after(c->reading, error->position);
            c->reading->on_reading(c->options.arg, -ENOENT, error->position);
            return status;
        }
        end(c, -ENOENT, error->position);
        return -ECANCELED;
    case sluice_v1_ErrorCode_ERROR_READING_NOT_PERMITTED:
        if (!c->connection.welcome && credentials_are_retried(c))
            return -EACCES;
        end(c, -EACCES, "");
        return -ECANCELED;
    default:
        return status;
    }
}

void reading_failed(struct sluice_client *c, int status) { end(c, status, ""); }
