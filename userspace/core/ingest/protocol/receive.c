/*
 * receive.c - takes datagrams from the driver's rings and the kernel's sockets into the pipeline.
 *
 * Datagrams are served in their order of arrival, until one of them has to wait: its class gets no
 * block or is held back, or the turn is full. That begins a backlog, which ends when all queues are
 * empty.
 *
 * In a backlog, the highest class is served first, while blocks.c has blocks for it. Other
 * datagrams wait in the queue of their class. So that none starves completely, a class that was not
 * served for STARVED_NS goes first for STARVED_EVENTS events. A backlog of a lower class stays in
 * its queue, within the limits of flood.h, because class 0 can overtake it only there.
 *
 * Thread:  the worker's.
 * Memory:  none; datagrams stay where they came in until admit_flush() has run.
 * Limits:  TURN_EVENTS_MAX events a turn.
 * Counts:  datagrams_seen, _delivered; datagram.c counts those that are dropped.
 */
#include <assert.h>
#include <string.h>

#include "base/clock.h"
#include "ingest/blocks/blocks.h"
#include "ingest/blocks/fill.h"
#include "ingest/blocks/receipt.h"
#include "ingest/blocks/sequence.h"
#include "ingest/core/core.h"
#include "ingest/feed/arbiter.h"
#include "ingest/feed/membership.h"
#include "ingest/protocol/receive.h"
#include "ingest/stages/stages.h"
#include "ingest/udp/afxdp.h"
#include "ingest/udp/datagram.h"
#include "ingest/udp/flood.h"
#include "ingest/udp/moderation.h"
#include "ingest/transport/endpoint.h"
#include "ingest/transport/sender.h"
#include "ingest/udp/socket.h"

#define REJECTED_BYTES_PER_EVENT 128u /* checking so many bytes takes as long as an event */
#define STARVED_NS               (100 * NS_PER_MS)
#define STARVED_EVENTS           64u
#define QUANTUM_EVENTS           128u /* of a lower class, before higher ones are checked again */

static void deliver(struct worker *w)
{
    w->ledger.datagrams_seen++;
    w->ledger.datagrams_delivered++;
}

/* All workers share an identity's rate, so that rate cannot tell how fast a backlog has arrived. */
static inline void begin_sender(struct worker *w, const struct datagram *d, uint32_t events)
{
    sender_begin_datagram(w, datagram_sender(d),
                          backlog_has(&w->stages, d->arrival_ns) ? 0 : events);
}

/* --- serving ------------------------------------------------------------------------------------
 */

/* Finds the socket that answers: the one with the address that the datagram was sent to. */
static uint32_t socket_of(const struct worker *w, const struct packet *p)
{
    for (uint32_t i = 0; i < w->udp->n; i++) {
        if (memcmp(&w->udp->at[i].ip, &p->destination, sizeof p->destination) == 0)
            return i;
    }
    for (uint32_t i = 0; i < w->udp->n; i++) {
        const struct in6_addr *ip = &w->udp->at[i].ip;

        if (listener_is_any(ip) && IN6_IS_ADDR_V4MAPPED(ip) == (p->ipv4_header_bytes != 0))
            return i;
    }
    return 0;
}

/* Notes the client for the receipt, the socket that answers, and its address. */
static void answer_to(const struct worker *w, const struct datagram *d, struct block_request *r)
{
    const struct packet *p = d->packet;

    r->transport = TRANSPORT_UDP;
    r->connection = d->socket;
    if (!p) {
        r->peer = *d->peer;
        r->local = *d->local;
        return;
    }
    r->connection = socket_of(w, p);
    if (listener_is_any(&w->udp->at[r->connection].ip))
        memcpy(&r->local, &p->destination, sizeof r->local);
    r->peer = (struct sockaddr_in6){ .sin6_family = AF_INET6, .sin6_port = p->source_port };
    memcpy(&r->peer.sin6_addr, &p->source, sizeof r->peer.sin6_addr);
    if (IN6_IS_ADDR_LINKLOCAL(&r->peer.sin6_addr))
        r->peer.sin6_scope_id = d->ifindex;
}

static struct block_request request_of(const struct worker *w, const struct datagram *d,
                                       const struct batch_walk *walk)
{
    struct block_request r = {
        .request = walk->seq,
        .bytes = d->bytes.bytes,
        .positions = (uint16_t)(walk->events < UINT16_MAX ? walk->events : UINT16_MAX),
    };

    answer_to(w, d, &r);
    return r;
}

/* If the client wants a receipt, it gets one for such a batch, too. */
static void drop_too_large(struct worker *w, const struct datagram *d,
                           const struct batch_walk *walk)
{
    datagram_discard(w, DROP_BATCH_TOO_LARGE, d);
    if (walk->receipt_wanted) {
        struct block_request request = request_of(w, d, walk);

        receipt_refuse(w, &request, sluice_v1_Reason_BATCH_TOO_LARGE);
    }
}

static enum admit serve_batch(struct worker *w, const struct datagram *d)
{
    struct block_request request;
    struct batch_walk walk;
    struct numbered batch;
    enum admit a;
    int rc = batch_walk(&walk, w->blocks->slices, BATCH_EVENTS_MAX, d->bytes.data, d->bytes.bytes);

    if (rc < 0) {
        if (rc == -E2BIG)
            drop_too_large(w, d, &walk);
        else
            datagram_discard(w, DROP_BATCH_MALFORMED, d);
        /* This check took as long as some events do. A flood of such datagrams must not make long
         * turns, in which TCP waits. */
        w->turn_events += d->bytes.bytes / REJECTED_BYTES_PER_EVENT;
        return ADMIT_OK;
    }
    batch = sequence_of(w, d->bytes, &walk, false);
    a = admit_request(w, walk.events, walk.event_bytes + sequence_bytes(&batch),
                      walk.receipt_wanted);
    if (a == ADMIT_WAIT)
        return a;
    if (a == ADMIT_TOO_LARGE) {
        drop_too_large(w, d, &walk);
        return ADMIT_OK;
    }
    deliver(w);
    w->turn_events += walk.events;
    if (walk.receipt_wanted) {
        request = request_of(w, d, &walk);
        moderation_suspend(w->moderation, w->now_ns + MODERATION_AFTER_DATAGRAM_REQUEST_NS);
    }
    begin_sender(w, d, walk.events);
    sequence_admit(w, &batch, walk.events, walk.receipt_wanted ? &request : NULL);
    return ADMIT_OK;
}

static enum admit serve_event(struct worker *w, const struct datagram *d)
{
    enum admit a = admit_request(w, 1, d->bytes.bytes, false);

    if (a == ADMIT_WAIT)
        return a;
    if (a == ADMIT_TOO_LARGE) {
        datagram_discard(w, DROP_BATCH_TOO_LARGE, d);
        return ADMIT_OK;
    }
    deliver(w);
    begin_sender(w, d, 1);
    admit_single(w, d->bytes);
    return ADMIT_OK;
}

/* Finds the events of a feed's datagram. Returns false if there are none to be stored. */
static bool walk_feed(struct worker *w, const struct datagram *d, struct batch_walk *ret)
{
    int rc;

    *ret = (struct batch_walk){ .events = 1, .event_bytes = d->bytes.bytes };
    if (d->bytes.data[0] == 0x08)
        return true;
    rc = batch_walk(ret, w->blocks->slices, BATCH_EVENTS_MAX, d->bytes.data, d->bytes.bytes);
    if (rc == 0)
        return true;
    datagram_discard(w, rc == -E2BIG ? DROP_BATCH_TOO_LARGE : DROP_BATCH_MALFORMED, d);
    w->turn_events += d->bytes.bytes / REJECTED_BYTES_PER_EVENT;
    return false;
}

/* Returns how many of its events are in the open block then. */
static uint32_t admit_feed(struct worker *w, const struct feed_datagram *f,
                           const struct batch_walk *walk, const struct numbered *batch)
{
    const struct datagram *d = &f->datagram;
    const uint32_t before = w->stages.open->events;

    deliver(w);
    w->turn_events += walk->events;
    /* Without a number, the same bytes on the same line may be other events. */
    w->stages.feed_hash = walk->seq != 0 || !f->arrival.is_repeat ? &f->hash : NULL;
    begin_sender(w, d, walk->events);
    if (d->bytes.data[0] == 0x08)
        admit_single(w, d->bytes);
    else
        sequence_admit(w, batch, walk->events, NULL);
    admit_flush(w);
    w->stages.feed_hash = NULL;
    return w->stages.open->events - before;
}

/* A feed gets no receipts, because every receiver of the group would send one. */
static enum admit serve_feed(struct worker *w, const struct feed_datagram *f)
{
    struct batch_walk walk;

    admit_flush(w);
    w->blocks->arrival_ns = f->datagram.arrival_ns;
    if (walk_feed(w, &f->datagram, &walk)) {
        const struct numbered batch = sequence_of(w, f->datagram.bytes, &walk, true);
        const enum admit a =
            admit_request(w, walk.events, walk.event_bytes + sequence_bytes(&batch), false);

        if (a == ADMIT_WAIT) {
            arbiter_postpone(w, f);
            return a;
        }
        if (a == ADMIT_TOO_LARGE) {
            datagram_discard(w, DROP_BATCH_TOO_LARGE, &f->datagram);
        } else if (admit_feed(w, f, &walk, &batch) == walk.events) {
            arbiter_served(w, f, (uint32_t)(w->stages.open - w->blocks->all),
                           w->stages.open->events - walk.events, walk.events);
            return ADMIT_OK;
        }
    }
    arbiter_served(w, f, 0, 0, 0);
    return ADMIT_OK;
}

/* Serves the copies whose first one was not stored. Returns false if there is no block left. */
static bool serve_held(struct worker *w)
{
    struct feed_datagram f;

    while (w->arbiter != NULL && w->turn_events < TURN_EVENTS_MAX && arbiter_next_held(w, &f)) {
        w->turn_events++;
        if (serve_feed(w, &f) == ADMIT_WAIT)
            return false;
    }
    return true;
}

static enum admit serve(struct worker *w, const struct datagram *d)
{
    const uint32_t line = w->arbiter != NULL ? membership_line_of(w, d) : NONE32;
    struct feed_datagram f;

    w->turn_events++;
    if (line != NONE32)
        return arbiter_arrive(w, d, line, &f) ? serve_feed(w, &f) : ADMIT_OK;
    if (!w->config->auth.local_access && config_address_is_loopback(datagram_sender(d))) {
        datagram_discard(w, DROP_SOURCE_DENIED, d);
        return ADMIT_OK;
    }
    w->blocks->arrival_ns = d->arrival_ns;
    return d->bytes.data[0] != 0x08 ? serve_batch(w, d) : serve_event(w, d);
}

static uint64_t bytes_in_progress(const struct worker *w, unsigned class)
{
    return (uint64_t)w->blocks->classes_at_cluster.of[class] + w->blocks->open_classes.of[class];
}

static void update_flood_window(struct worker *w)
{
    w->flood->has_window = bytes_in_progress(w, FLOOD_CLASS) < FLOOD_WINDOW_BYTES;
}

static inline void count_served(struct worker *w, unsigned class, const struct datagram *d)
{
    w->blocks->open_classes.of[class] += d->bytes.bytes;
    if (class == FLOOD_CLASS)
        update_flood_window(w);
}

/* Takes events until the turn has `until`. Rings and sockets alternate, one datagram each. Returns
 * false if there is no block left. */
static bool serve_class(struct worker *w, unsigned class, uint32_t until)
{
    bool ring = w->rings->n > 0, socket = w->udp->n > 0;
    struct datagram d;

    while ((ring || socket) && w->turn_events < until) {
        ring = ring && afxdp_next(w, class, &d);
        if (ring) {
            if (serve(w, &d) == ADMIT_WAIT)
                return false;
            count_served(w, class, &d);
            afxdp_done(w, class);
        }
        socket = socket && udp_next(w, class, &d);
        if (socket) {
            if (serve(w, &d) == ADMIT_WAIT)
                return false;
            count_served(w, class, &d);
            udp_done(w, class);
        }
    }
    w->receive->class_ns[class] = w->now_ns;
    return true;
}

static uint32_t at_most(uint32_t a, uint32_t b) { return a < b ? a : b; }

static bool is_ahead(const struct worker *w, unsigned class)
{
    return w->flood->urgent && class > 0 && w->blocks->at_cluster > 0 && !w->draining &&
           bytes_in_progress(w, class) >= FLOOD_AHEAD_BYTES;
}

static bool is_delayed(const struct worker *w, unsigned class)
{
    return is_ahead(w, class) && afxdp_may_delay(w, class) && udp_may_delay(w, class);
}

/* Serves the highest class that has datagrams. Lower ones are only served for a short time, because
 * higher ones may have new datagrams then. Returns false if there is no block left. */
static bool serve_all(struct worker *w)
{
    unsigned class = 0;

    while (class < WORKER_CLASSES && w->turn_events < TURN_EVENTS_MAX &&
           blocks_allow_class(w, class)) {
        uint32_t before = w->turn_events;
        uint32_t until = at_most(before + QUANTUM_EVENTS, TURN_EVENTS_MAX);

        if (!is_delayed(w, class) && !serve_class(w, class, until))
            return false;
        class = w->turn_events > before && class > 0 ? 0 : class + (w->turn_events < until);
    }
    return true;
}

static bool waits(const struct worker *w, unsigned class)
{
    return udp_waiting(w, class) || afxdp_waiting(w, class);
}

/* Returns false if there is no block left. */
static bool serve_starved(struct worker *w)
{
    for (unsigned class = 1; class < WORKER_CLASSES; class ++) {
        if (w->now_ns >= w->receive->class_ns[class] + STARVED_NS &&
            !serve_class(w, class, w->turn_events + STARVED_EVENTS))
            return false;
    }
    return true;
}

/* Are all queues empty, also those that may not be taken now? */
static bool is_empty(const struct worker *w)
{
    for (unsigned class = 0; class < WORKER_CLASSES; class ++) {
        if (waits(w, class))
            return false;
    }
    return true;
}

static bool may_serve(const struct worker *w, unsigned class)
{
    return w->turn_events < TURN_EVENTS_MAX &&
           (class == 0 || (blocks_allow_class(w, class) && flood_allows(w->flood, class) &&
                           !is_delayed(w, class)));
}

/* Serves the oldest datagram until there is none. Returns false if one has to wait. */
static bool serve_in_order(struct worker *w)
{
    struct oldest ring = { .arrival_ns = UINT64_MAX }, socket = udp_oldest(w);
    struct datagram d;

    for (unsigned class = 0; class < WORKER_CLASSES; class ++)
        w->receive->class_ns[class] = w->now_ns;
    for (;;) {
        if (w->rings->n > 0)
            ring = afxdp_oldest(w);
        const bool is_ring = ring.arrival_ns < socket.arrival_ns;
        const unsigned class = is_ring ? ring.class : socket.class;

        if (!is_ring && socket.arrival_ns == UINT64_MAX)
            return true;
        if (!may_serve(w, class))
            return false;
        const bool is_valid = is_ring ? afxdp_next_oldest(w, class, &d) : udp_next(w, class, &d);

        assert(is_valid || is_ring);
        if (!is_valid)
            continue;
        if (serve(w, &d) == ADMIT_WAIT)
            return false;
        count_served(w, class, &d);
        if (is_ring) {
            afxdp_done(w, class);
        } else {
            udp_done(w, class);
            socket = udp_oldest(w);
        }
    }
}

/* Returns false if there is no block left. */
static bool serve_queues(struct worker *w)
{
    bool room;

    if (!w->receive->has_backlog)
        w->receive->has_backlog = !serve_in_order(w);
    if (!w->receive->has_backlog)
        return true;
    room = serve_starved(w) && serve_all(w);
    /* is_empty() does not see a flood that is held back. */
    w->receive->has_backlog = !is_empty(w) || !flood_allows(w->flood, FLOOD_CLASS);
    return room;
}

void receive_serve(struct worker *w)
{
    uint64_t before = w->ledger.datagrams_delivered;
    bool room;

    w->turn_events = 0;
    update_flood_window(w);
    if (w->rings->n > 0)
        afxdp_turn_begin(w);
    room = serve_held(w) && serve_queues(w);
    w->blocks->arrival_ns = 0;
    /* Datagrams stay first until they had a block. */
    w->receive->datagrams_first =
        !room && (!w->receive->datagrams_first || w->ledger.datagrams_delivered == before);
    if (w->turn_events > 0 || !is_empty(w))
        w->blocks->datagram_ns = w->now_ns;
    admit_flush(w);
    udp_shed(w);
}

bool receive_waiting(const struct worker *w)
{
    for (unsigned class = 0; class < WORKER_CLASSES; class ++) {
        if (blocks_allow_class(w, class) && waits(w, class) && !is_delayed(w, class))
            return true;
    }
    return false;
}

bool receive_delays(const struct worker *w)
{
    for (unsigned class = 1; class < WORKER_CLASSES; class ++) {
        if (is_ahead(w, class))
            return true;
    }
    return false;
}

/* Takes the datagrams that were sent before the drain began. After the sockets were empty once, new
 * ones count as STOPPING. */
void receive_drain_step(struct worker *w)
{
    if (w->udp->stopped)
        return;
    if (w->now_ns < w->udp->drain_until_ns &&
        (!is_empty(w) || netio_completed(w->io) > 0 || !udp_is_drained(w)))
        return;
    udp_stop(w);
    afxdp_stop(w);
}
