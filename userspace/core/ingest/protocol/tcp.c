/*
 * tcp.c - see tcp.h.
 *
 * The bytes of a connection go to its protocol (struct connection_frames): stream.c or http.c.
 *
 * Thread:  the worker's.
 * Limits:  TURN_EVENTS_MAX events a turn, one buffer a connection and turn.
 */
#include <assert.h>
#include <errno.h>

#include "base/job/pause.h"
#include "base/protobuf/wire.h"
#include "ingest/blocks/blocks.h"
#include "ingest/blocks/fill.h"
#include "ingest/blocks/late.h"
#include "ingest/blocks/tracer.h"
#include "ingest/core/core.h"
#include "ingest/protocol/tcp.h"
#include "ingest/stages/admission.h"
#include "ingest/stages/limits.h"
#include "ingest/transport/secure.h"
#include "ingest/transport/sender.h"

void tcp_on_receive(struct worker *w, uint32_t slot, const struct netio_completion *done)
{
    struct connection *c = &w->tcp->connection[slot];
    uint32_t b = netio_buffer_of(done);

    assert(slot < w->tcp->connections_max && c->receiving);
    c->receiving = false;
    if (done->result > 0 && (done->flags & NETIO_HAS_BUFFER))
        (c->tls ? secure_received : c->frames->bytes)(w, c, connection_buffer(w, b),
                                                      (size_t)done->result);
    if (done->flags & NETIO_HAS_BUFFER)
        connection_provide(w, b);
    if (c->state == CONN_DEAD) {
        connection_kill(w, c);
        return;
    }
    if (done->result == 0) {
        c->ended = true;
        if (c->state == CONN_LINGER)
            connection_kill(w, c);
        else
            connection_finish(w, c, 0);
        return;
    }
    /* No buffer was free, or there was a signal: tries again with the next submission. */
    if (done->result < 0 && done->result != -ENOBUFS && done->result != -EINTR &&
        done->result != -EAGAIN) {
        connection_kill(w, c);
        return;
    }
    connection_receive(w, c);
}

void tcp_on_send(struct worker *w, uint32_t slot, const struct netio_completion *done)
{
    struct connection *c = &w->tcp->connection[slot];

    assert(slot < w->tcp->connections_max && c->sending);
    if (connection_sent(w, c, done->result))
        connection_output_freed(w, c);
}

static bool pacing_allows(const struct worker *w) { return !pacing_is_spent(&w->tcp->pacing); }

bool tcp_pace(struct worker *w, struct connection *c)
{
    if (!pacing_holds(&w->tcp->pacing, &c->pacing))
        return false;
    jobs_note_slowed(w->now_ns);
    connection_pause(w, c, PAUSE_PACED);
    return true;
}

bool tcp_waiting(const struct worker *w)
{
    return (w->tcp->paused.head != NONE32 && blocks_allow_streams(w)) ||
           (w->tcp->paused_late.head != NONE32 && late_ready(w)) ||
           (w->tcp->paced.head != NONE32 && pacing_allows(w));
}

static void resume_all(struct worker *w, const struct paused *p,
                       bool (*ready)(const struct worker *w))
{
    struct tcp *t = w->tcp;
    uint32_t last = p->tail;

    while (p->head != NONE32 && ready(w) && t->turn_events < TURN_EVENTS_MAX) {
        uint32_t slot = p->head;

        t->connection[slot].frames->resume(w, &t->connection[slot]);
        if (slot == last)
            break;
    }
}

void tcp_resume(struct worker *w)
{
    w->tcp->turn_events = 0;
    pacing_turn(&w->tcp->pacing, jobs_index_pass_ns(), jobs_paced_per_s(w->now_ns), w->now_ns);
    resume_all(w, &w->tcp->paced, pacing_allows);
    resume_all(w, &w->tcp->paused, blocks_allow_streams);
    resume_all(w, &w->tcp->paused_late, late_ready);
}

/* --- requests into blocks -------------------------------------------------------------------- */

/* The events were seen but not decoded, so they count as of unknown type. */
static void count_too_large(struct worker *w, uint32_t events)
{
    w->ledger.decoded[0] += events;
    w->ledger.invalid[0] += events;
    w->ledger.reason[sluice_v1_Reason_BATCH_TOO_LARGE] += events;
}

static enum admit find_block(struct worker *w, uint32_t n, uint32_t event_bytes, bool late)
{
    if (late)
        return late_admit(w, n, event_bytes);
    return blocks_allow_streams(w) ? admit_request(w, n, event_bytes, true) : ADMIT_WAIT;
}

/* Do the requests of this connection have to go into late blocks? */
static bool is_late(const struct connection *c) { return c->late > 0 || c->lately; }

/* Returns the event's type, or 0. Unlike event_peek_type(), it also finds one that is not first. */
static unsigned type_find(struct slice event)
{
    struct wire fields = wire_init(event.data, event.bytes);
    uint32_t number;
    uint64_t value;

    while (wire_next_varint(&fields, &number, &value)) {
        if (number == sluice_v1_Event_type_tag)
            return value < POLICY_TYPES ? (unsigned)value : 0;
    }
    return 0;
}

/* Decides about the n events in blocks->slices together. If one type's rate could take its events
 * while another one refuses, each repeat would use up the first rate, and might never get both. */
static enum rates rates_decide(struct worker *w, uint32_t n)
{
    const struct policy *policy = &w->stages.admission->policy[POLICY_ACTIVE];
    struct policy_cell *cells = w->stages.limits->cells->at[POLICY_ACTIVE];
    const uint64_t now_ns = policy_now_ns();

    for (const struct slice *e = w->blocks->slices; e < w->blocks->slices + n; e++) {
        const unsigned type = type_find(*e);

        if (policy->type[type].action == POLICY_RATE &&
            !limits_type_has_room(&policy->type[type], &cells[type], now_ns))
            return RATES_REFUSE_ALL;
    }
    return RATES_TAKE_ALL;
}

/* Passes the events through the stages, which get the facts of their request meanwhile. */
static void events_pass(struct worker *w, struct connection *c, const struct tcp_request *r,
                        const struct block_request *request)
{
    const uint8_t usual = w->stages.arrival;

    if (r->is_rated_whole || r->call != NULL)
        admit_flush(w); /* neither is for events that came before */
    if (r->is_rated_whole)
        w->stages.rates = (uint8_t)rates_decide(w, r->events);
    w->stages.call = r->call;
    w->stages.arrival = r->arrival ?: usual;
    w->stages.history = c->history;
    w->stages.copies = c->copies;
    w->stages.extra_is_checked = r->extra_is_checked;
    w->stages.is_retry = r->is_retry;
    if (w->tracer != NULL)
        w->tracer->parent = r->parent;
    sender_begin(w, c, r->events);
    sequence_admit(w, &r->batch, r->events, request);
    w->stages.history = w->stages.copies = false;
    w->stages.is_retry = w->stages.extra_is_checked = false;
    w->stages.arrival = usual;
    w->stages.call = NULL;
    w->stages.rates = RATES_DECIDE_EACH;
}

bool tcp_admit(struct worker *w, struct connection *c, const struct tcp_request *r)
{
    struct block_request request = {
        .request = r->request,
        .connection = connection_slot(w, c),
        .generation = c->generation,
        .transport = TRANSPORT_TCP,
        .durability = r->durability,
        .positions = (uint16_t)(r->events < UINT16_MAX ? r->events : UINT16_MAX),
    };
    const bool late = is_late(c);
    bool too_large = r->too_large;
    enum admit a;

    if (w->tcp->dismisses) /* the node may have recovered since the last sweep */
        w->tcp->dismisses =
            pulse_dismisses(&cluster_common(w->link)->pulse, &w->tcp->pulse_watch, w->now_ns);
    if (w->tcp->dismisses) {
        connection_pause(w, c, PAUSE_DISMISSAL);
        return false;
    }
    if (!connection_has_room(w, c, r->answer_bytes)) {
        connection_pause(w, c, PAUSE_OUTPUT);
        return false;
    }
    if (tcp_pace(w, c))
        return false;
    w->blocks->fence = r->fence;
    a = too_large ? ADMIT_TOO_LARGE
                  : find_block(w, r->events, r->event_bytes + sequence_bytes(&r->batch), late);
    if (a == ADMIT_TOO_LARGE) {
        too_large = true;
        a = find_block(w, 0, 0, late);
    }
    w->blocks->fence = 0;
    if (a == ADMIT_WAIT) {
        connection_pause(w, c, late ? PAUSE_LATE : PAUSE_BLOCK);
        return false;
    }
    request.bytes = r->answer_bytes;
    connection_reserve(c, request.bytes);
    w->tcp->turn_events += r->events;
    pacing_count(&w->tcp->pacing, &c->pacing, r->events);
    if (late)
        admit_late_begin(w);
    if (too_large) {
        count_too_large(w, r->events);
        admit_refused(w, &request, sluice_v1_Reason_BATCH_TOO_LARGE);
    } else {
        events_pass(w, c, r, &request);
    }
    if (late)
        admit_late_end(w);
    return true;
}
