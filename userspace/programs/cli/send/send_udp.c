/*
 * send_udp.c - `sluice send` over UDP: datagrams of one event or of a batch, by sendmmsg().
 *
 * Each datagram is a numbered batch, so that the cluster lists lost ones as gaps. Only a producer
 * with an empty name sends bare events. Without receipts, a heartbeat follows the last datagram
 * before a pause or the end. With receipts, a datagram is sent again with the same bytes until its
 * receipt arrives or --retry has passed. An event without an id then gets one here, so that the
 * cluster recognises every repeat.
 *
 * Thread:  the caller's alone.
 * Memory:  UDP_HELD datagrams of the largest size, and copies of those that wait for a receipt: at
 *          most UDP_WAITING of them, and UDP_COPIES_BYTES.
 */
#include "cli/send/send.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/queue.h>
#include <sys/random.h>
#include <sys/socket.h>

#include "base/clock.h"
#include "base/protobuf/wire.h"
#include "cli/common/cli.h"
#include "cli/send/send_times.h"
#include "net/frame.h"

#define UDP_HELD        64u
#define UDP_BYTES_MAX   65507u
#define UDP_TAIL_MAX    96u            /* producer, number, and two flags */
#define UDP_WAITING     65536u         /* a power of two */
#define SILENCE_NS      (3 * NS_PER_S) /* sent without any receipt that was asked for */
#define TAG_PRODUCER    (2u << 3 | 2)
#define TAG_SEQ         (3u << 3 | 0)
#define TAG_RECEIPT     (4u << 3 | 0)
#define TAG_CONSECUTIVE (5u << 3 | 0)
#define HEARTBEAT_NS    NS_PER_S

#define UDP_COPIES_BYTES (16u << 20)
#define ID_BYTES         16u /* as long as an id that a node assigns */
#define ID_FIELD_BYTES   (2 + ID_BYTES)
#define RESEND_NS        (900 * NS_PER_MS) /* two repeats fit into the default of --wait */
/* Repeats go in bursts, which fit into a node's socket. Bursts are rare while no receipts come. */
#define BURST_DATAGRAMS 32u
#define BURST_NS        NS_PER_MS
#define BURST_SILENT_NS (100 * NS_PER_MS)
#define TICK_NS         (2 * NS_PER_MS)
#define IDLE_NS         (100 * NS_PER_MS) /* the tick while only names need tending */
static_assert(BURST_DATAGRAMS <= UDP_HELD, "a burst is one flush");

/* A datagram without a final receipt. */
struct waiting {
    uint64_t seq, due_ns;
    uint64_t first_ns, last_ns; /* when it was sent */
    uint32_t n;                 /* events; 0: this place is free */
    uint32_t bytes, refusal_bytes;
    uint8_t *copy;    /* NULL: it is not sent again, and is not in `resends` */
    uint8_t *refusal; /* its last receipt, which counts if no better one comes; or NULL */
    TAILQ_ENTRY(waiting) link;
};

struct send_udp {
    const struct send_options *options;
    struct send_to name[SEND_TO_MAX], *to; /* those of --address, and the one in use */
    unsigned names;
    bool follows;              /* not all of them are literal addresses */
    struct send_groups groups; /* in its place */
    bool nobody; /* a host has answered that its port is closed, and a datagram is lost */
    unsigned held;
    struct mmsghdr message[UDP_HELD];
    struct iovec iov[UDP_HELD];
    uint32_t events[UDP_HELD]; /* 0: it is a repeat or a heartbeat */
    uint64_t place[UDP_HELD];
    uint8_t (*data)[UDP_BYTES_MAX];
    uint64_t seq, waits;
    bool is_idle;      /* the last number is a heartbeat's */
    uint64_t asked_ns; /* since when receipts are missing; 0: none is */
    struct waiting *waiting;
    TAILQ_HEAD(, waiting) resends; /* in the order of last_ns */
    uint64_t oldest_seq;           /* no datagram with a lower number waits */
    uint64_t copies_bytes;
    uint64_t progress_ns; /* the last final receipt, or when the present wait began */
    uint64_t sent_ns;     /* of the last datagram */
    uint64_t burst_ns;    /* of the last repeats */
    uint64_t next_id[2];  /* random, and the second half counts up */
    struct send_stall stall;
    struct send_totals totals;
};

/* --- opening -------------------------------------------------------------------------------- */

static bool resends(const struct send_udp *u) { return u->waiting && u->options->retry_s > 0; }

/* Does the sender ask for tracking? The nodes track a multicast group's producers unasked. */
static bool is_marked(const struct send_udp *u)
{
    return u->options->producer[0] != '\0' && !u->options->to_groups;
}

static bool is_numbered(const struct send_udp *u)
{
    return is_marked(u) || u->waiting || u->groups.n > 0;
}

static bool sends_heartbeats(const struct send_udp *u)
{
    return is_marked(u) && !u->waiting && u->totals.events > 0;
}

/* Opens each name of a list. One that cannot be reached is left out, as its region may be lost. */
static int names_open(struct send_udp *u, const char *list)
{
    for (const char *at = list, *end;; at = end + 1) {
        char one[sizeof u->to->host + sizeof u->to->port];

        if (u->names == SEND_TO_MAX)
            return send_error(SEND_USAGE, "--address takes at most %u names", SEND_TO_MAX);
        end = strchrnul(at, ',');
        snprintf(one, sizeof one, "%.*s", (int)(end - at), at);
        const int rc = send_to_open(&u->name[u->names], one);

        if (rc == 0)
            u->follows |= u->name[u->names++].is_name;
        else
            send_to_close(&u->name[u->names]);
        if (rc == SEND_USAGE)
            return rc;
        if (*end == '\0')
            return u->names > 0 ? 0 : rc;
    }
}

int send_udp_open(struct send_udp **ret, const struct send_options *o)
{
    struct send_udp *u = calloc(1, sizeof(*u));

    *ret = u;
    if (!u)
        goto no_memory;
    u->options = o;
    u->totals.lost_place = UINT64_MAX;
    u->to = u->name;
    TAILQ_INIT(&u->resends);
    u->data = calloc(UDP_HELD, sizeof(*u->data));
    u->waiting = o->udp_receipts ? calloc(UDP_WAITING, sizeof(*u->waiting)) : NULL;
    if (!u->data || (o->udp_receipts && !u->waiting))
        goto no_memory;
    if (o->to_groups) {
        u->to->proven = true;
        return send_groups_open(&u->groups, o);
    }
    if (!o->udp_receipts && strchr(o->address, ',') != NULL)
        return send_error(SEND_USAGE, "%s: is not one HOST:PORT; over UDP, a list needs --receipts",
                          o->address);
    const ssize_t random_bytes = getrandom(u->next_id, sizeof u->next_id, 0);

    if (random_bytes != ID_BYTES)
        return send_error(SEND_USAGE, "no random numbers: %s", strerror(errno));
    /* Other processes may have the same name. Numbers that are far apart make separate runs. */
    if (is_marked(u) && o->producer != o->run_name)
        u->seq = u->oldest_seq = u->next_id[0] >> 8;
    return names_open(u, o->address);

no_memory:
    fprintf(stderr, "sluice: no memory\n");
    return SEND_USAGE;
}

void send_udp_close(struct send_udp *u)
{
    if (!u)
        return;
    for (unsigned i = 0; i < u->names; i++)
        send_to_close(&u->name[i]);
    for (unsigned i = 0; u->waiting && i < UDP_WAITING; i++) {
        free(u->waiting[i].copy);
        free(u->waiting[i].refusal);
    }
    send_groups_close(&u->groups);
    free(u->data);
    free(u->waiting);
    free(u);
}

/* --- receipts ------------------------------------------------------------------------------- */

static struct waiting *waiting_at(const struct send_udp *u, uint64_t seq)
{
    return &u->waiting[seq & (UDP_WAITING - 1)];
}

static void receipt_count(struct send_udp *u, struct waiting *w, const struct receipt *r)
{
    struct receipt_exception e;
    size_t at = 0;

    histogram_add(&u->totals.latency_ns, clock_monotonic_ns() - w->due_ns, 1);
    u->totals.answered += w->n;
    u->totals.accepted += r->accepted;
    u->totals.duplicates += r->duplicates;
    u->totals.refused += r->refused;
    u->totals.truncated += r->truncated;
    while (receipt_next_exception(r, &at, &e)) {
        u->totals.by_reason[e.reason < SEND_REASONS ? e.reason : SEND_REASONS - 1]++;
        if (e.detail_bytes > 0 && u->totals.detail[0] == '\0')
            snprintf(u->totals.detail, sizeof u->totals.detail, "%.*s", (int)e.detail_bytes,
                     e.detail);
    }
    u->waits -= w->n;
    w->n = 0;
}

/* Sends the datagram no more. Unless it has a final receipt, its last refusal counts. */
static void resending_end(struct send_udp *u, struct waiting *w)
{
    struct receipt r;

    if (w->copy == NULL)
        return;
    if (w->n > 0 && w->refusal && frame_get_receipt(&r, w->refusal, w->refusal_bytes) >= 0)
        receipt_count(u, w, &r);
    TAILQ_REMOVE(&u->resends, w, link);
    u->copies_bytes -= w->bytes;
    free(w->copy);
    free(w->refusal);
    w->copy = w->refusal = NULL;
}

/* Stops waiting for the datagram, and frees its place. */
static void give_up(struct send_udp *u, struct waiting *w)
{
    resending_end(u, w);
    u->totals.unanswered += w->n;
    u->waits -= w->n;
    w->n = 0;
}

/* Refusals that another node may not give are always retried, and other transient ones with
 * --retry. */
static bool is_retried(const struct send_udp *u, const struct receipt *r)
{
    struct receipt_exception e;
    size_t at = 0;

    while (receipt_next_exception(r, &at, &e)) {
        if (e.reason == sluice_v1_Reason_NOT_LEADER || e.reason == sluice_v1_Reason_STOPPING ||
            (u->options->is_retry_given && sluice_reason_is_transient(e.reason)))
            return true;
    }
    return false;
}

static void receipt_take(struct send_udp *u, const uint8_t *data, size_t bytes)
{
    struct receipt r;

    if (!u->waiting || frame_get_receipt(&r, data, bytes) < 0)
        return;
    struct waiting *w = waiting_at(u, r.request);

    if (w->n == 0 || w->seq != r.request)
        return; /* answered already, or too late */
    if (w->copy != NULL && bytes <= w->bytes && is_retried(u, &r)) {
        free(w->refusal);
        w->refusal = memcpy(cli_alloc(bytes), data, bytes);
        w->refusal_bytes = (uint32_t)bytes;
        return;
    }
    u->asked_ns = 0;
    u->progress_ns = clock_monotonic_ns();
    receipt_count(u, w, &r);
    resending_end(u, w);
}

/* Goes on to the name's next address. After its last one, it goes on to the next name, and returns
 * false. */
static bool address_next(struct send_udp *u)
{
    const bool has_more = send_to_next(u->to);

    if (!has_more)
        u->to = &u->name[(unsigned)(u->to - u->name + 1) % u->names];
    u->asked_ns = 0;
    return has_more;
}

/* Does this error mean that no server has taken the datagram? */
static bool is_nobody(const struct send_udp *u, int error)
{
    return (error == ECONNREFUSED && u->groups.n == 0) ||
           ((u->to->is_name || resends(u)) &&
            (error == EHOSTUNREACH || error == ENETUNREACH || error == ENETDOWN));
}

/* A name that was left for its silence may still answer. */
static void receipts_take(struct send_udp *u)
{
    uint8_t data[UDP_BYTES_MAX];
    ssize_t n;

    for (const struct send_to *to = u->name; to < u->name + u->names; to++) {
        while ((n = recv(to->fd, data, sizeof(data), MSG_DONTWAIT)) >= 0)
            receipt_take(u, data, (size_t)n);
        if (to == u->to && is_nobody(u, errno)) {
            u->nobody = true;
            address_next(u);
        }
    }
}

/* --- sending -------------------------------------------------------------------------------- */

/* A host that has gone sends no error, so only missing receipts show it. */
static void silence_end(struct send_udp *u)
{
    const uint64_t silent_ns = u->asked_ns == 0 ? 0 : clock_monotonic_ns() - u->asked_ns;

    if (silent_ns >= SILENCE_NS)
        address_next(u);
    else if (silent_ns >= RESEND_NS)
        send_to_doubt(u->to);
}

static void sent(struct send_udp *u, unsigned from, unsigned n)
{
    u->sent_ns = clock_monotonic_ns();
    if (u->waiting && u->asked_ns == 0)
        u->asked_ns = u->sent_ns;
    for (unsigned i = from; i < from + n; i++) {
        if (u->events[i] == 0 && u->waiting) /* a repeat */
            continue;
        u->totals.batches++;
        u->totals.events += u->events[i];
        u->totals.bytes += u->iov[i].iov_len;
    }
}

static int held_send(struct send_udp *u)
{
    unsigned done = 0;

    silence_end(u);
    for (unsigned i = 0; i < u->names; i++)
        send_to_turn(&u->name[i]);
    while (done < u->held) {
        bool proven = u->to->proven;
        int n = u->groups.n > 0
                    ? send_groups_put(&u->groups, &u->message[done].msg_hdr)
                    : sendmmsg(u->to->fd, u->message + done, proven ? u->held - done : 1, 0);

        if (n < 0 && (errno == EINTR || errno == EAGAIN || errno == ENOBUFS)) {
            if (send_is_interrupted())
                break;
            continue;
        }
        if (n < 0 && !is_nobody(u, errno)) {
            fprintf(stderr, "sluice: %s: %s\n", u->options->address, strerror(errno));
            return errno == EMSGSIZE ? SEND_USAGE : SEND_UNREACHABLE;
        }
        if (n < 0 && proven) {
            /* A refusal is about an earlier datagram, but a missing route would fail this one
             * forever. The server may come back, so sending continues. */
            const bool is_refusal = errno == ECONNREFUSED;

            u->nobody = true;
            address_next(u);
            if (!resends(u) && (is_refusal || !u->to->proven))
                continue;
            n = 1; /* it counts as lost on its way, and may be sent again */
        }
        /* A datagram that was refused goes to the next address, unless all have refused it. */
        if (!proven && (n < 0 || !send_to_prove(u->to))) {
            if (address_next(u))
                continue;
            u->nobody = true;
            n = 1;
        }
        sent(u, done, (unsigned)n);
        done += (unsigned)n;
    }
    if (done < u->held)
        u->totals.lost_place = u->place[done];
    for (; done < u->held; done++)
        u->totals.unsent += u->events[done];
    u->held = 0;
    return 0;
}

/* Adds the datagram in u->data[u->held] to those that held_send() sends. */
static void held_add(struct send_udp *u, size_t bytes, uint32_t events, uint64_t place)
{
    unsigned i = u->held++;

    assert(bytes <= UDP_BYTES_MAX);
    u->iov[i] = (struct iovec){ .iov_base = u->data[i], .iov_len = bytes };
    u->message[i] = (struct mmsghdr){ .msg_hdr = { .msg_iov = &u->iov[i], .msg_iovlen = 1 } };
    u->events[i] = events;
    u->place[i] = place;
}

/* Sends a burst of the datagrams whose receipts are overdue. */
static int resend(struct send_udp *u)
{
    const uint64_t now_ns = clock_monotonic_ns();
    const bool is_silent = now_ns - u->progress_ns > RESEND_NS;

    if (now_ns - u->burst_ns < (is_silent ? BURST_SILENT_NS : BURST_NS) || send_is_interrupted())
        return 0;
    while (u->held < BURST_DATAGRAMS && !TAILQ_EMPTY(&u->resends)) {
        struct waiting *w = TAILQ_FIRST(&u->resends);

        if (now_ns - w->last_ns < RESEND_NS)
            break;
        if ((double)(now_ns - w->first_ns) >= u->options->retry_s * NS_PER_S) {
            resending_end(u, w);
            continue;
        }
        u->burst_ns = w->last_ns = now_ns;
        TAILQ_REMOVE(&u->resends, w, link);
        TAILQ_INSERT_TAIL(&u->resends, w, link);
        memcpy(u->data[u->held], w->copy, w->bytes);
        held_add(u, w->bytes, 0, u->totals.lost_place);
    }
    return held_send(u);
}

/* Writes the fields behind the events of a batch: the producer, the number, and the flags. */
static uint8_t *tail_put(const struct send_udp *u, uint8_t *at)
{
    const char *producer = u->options->producer;

    if (*producer) {
        *at++ = TAG_PRODUCER;
        at = wire_put_varint(at, strlen(producer));
        at = mempcpy(at, producer, strlen(producer));
    }
    if (is_numbered(u)) {
        *at++ = TAG_SEQ;
        at = wire_put_varint(at, u->seq);
    }
    if (u->waiting) {
        *at++ = TAG_RECEIPT;
        *at++ = 1;
    }
    if (is_marked(u)) {
        *at++ = TAG_CONSECUTIVE;
        *at++ = 1;
    }
    return at;
}

/* Sends an empty batch, which reveals the loss of the previous datagrams. All heartbeats of a pause
 * have the same number, so a lost one leaves no gap. */
static int heartbeat(struct send_udp *u)
{
    assert(u->held == 0);
    u->seq += !u->is_idle;
    u->is_idle = true;
    held_add(u, (size_t)(tail_put(u, u->data[0]) - u->data[0]), 0, u->totals.lost_place);
    return held_send(u);
}

int send_udp_flush(struct send_udp *u)
{
    int rc = held_send(u);

    /* During a pause, no further datagram brings the error of the last one to light. */
    if (rc == 0 && (u->waiting || (u->follows && clock_monotonic_ns() - u->sent_ns >= IDLE_NS)))
        receipts_take(u);
    if (rc == 0 && sends_heartbeats(u) && clock_monotonic_ns() - u->sent_ns >= HEARTBEAT_NS)
        rc = heartbeat(u);
    if (rc != 0 || !u->waiting)
        return rc;
    send_stall_check(&u->stall, u->options, &u->totals);
    return resend(u);
}

bool send_udp_needs_tending(const struct send_udp *u)
{
    return u->follows || sends_heartbeats(u) || !TAILQ_EMPTY(&u->resends);
}

int send_udp_tend(struct send_udp *u, int fd, uint64_t until_ns)
{
    const uint64_t tick_ns = clock_monotonic_ns() + (u->waits > 0 ? TICK_NS : IDLE_NS);

    send_wait(fd >= 0 || !u->waiting ? fd : u->to->fd, POLLIN, MIN(until_ns, tick_ns));
    return send_udp_flush(u);
}

/* Has a final receipt come within --wait? */
static bool may_wait(const struct send_udp *u)
{
    return !send_is_interrupted() &&
           (double)(clock_monotonic_ns() - u->progress_ns) < u->options->wait_s * NS_PER_S;
}

/* Makes room for one more waiting datagram: waits for the oldest one's receipt, or gives it up. */
static int room_make(struct send_udp *u)
{
    int rc = 0;

    while (rc == 0 && (u->seq + 1 - u->oldest_seq >= UDP_WAITING ||
                       u->copies_bytes + UDP_BYTES_MAX > UDP_COPIES_BYTES)) {
        struct waiting *oldest = waiting_at(u, u->oldest_seq);

        if (oldest->copy != NULL && may_wait(u)) {
            rc = send_udp_tend(u, -1, UINT64_MAX);
            continue;
        }
        give_up(u, oldest);
        u->oldest_seq++;
    }
    return rc;
}

/* Notes that the newest datagram, of n events, waits for its receipt. */
static void waiting_add(struct send_udp *u, const uint8_t *data, size_t bytes, uint32_t n,
                        uint64_t due_ns)
{
    struct waiting *w = waiting_at(u, u->seq);
    const uint64_t now_ns = clock_monotonic_ns();

    assert(w->n == 0 && w->copy == NULL);
    *w = (struct waiting){
        .seq = u->seq, .due_ns = due_ns, .first_ns = now_ns, .last_ns = now_ns, .n = n
    };
    if (u->waits == 0)
        u->progress_ns = now_ns;
    u->waits += n;
    if (!resends(u))
        return;
    w->copy = memcpy(cli_alloc(bytes), data, bytes);
    w->bytes = (uint32_t)bytes;
    u->copies_bytes += bytes;
    TAILQ_INSERT_TAIL(&u->resends, w, link);
}

/* --- making datagrams ----------------------------------------------------------------------- */

static bool has_id(const void *event, size_t bytes)
{
    const struct wire id = wire_find(wire_init(event, bytes), sluice_v1_Event_id_tag);

    return wire_left(&id) > 0;
}

static uint8_t *id_put(struct send_udp *u, uint8_t *at)
{
    *at++ = sluice_v1_Event_id_tag << 3 | WIRE_LENGTH;
    *at++ = ID_BYTES;
    u->next_id[1]++;
    return mempcpy(at, u->next_id, ID_BYTES);
}

static int datagram_hold(struct send_udp *u, size_t bytes, uint32_t events, uint64_t place)
{
    held_add(u, bytes, events, place);
    return u->held == UDP_HELD ? send_udp_flush(u) : 0;
}

/* Sends one datagram with as many events from `from` on as fit. *ret_next is the first one that did
 * not. */
static int datagram_make(struct send_udp *u, const struct send_batch *batch, size_t from,
                         size_t *ret_next)
{
    uint8_t *begin = u->data[u->held], *at = begin;
    size_t room = u->options->datagram_bytes - UDP_TAIL_MAX, i = from;

    for (; i < batch->n; i++) {
        const bool needs_id = resends(u) && !has_id(batch->event[i], batch->event_bytes[i]);
        const size_t bytes = batch->event_bytes[i] + (needs_id ? ID_FIELD_BYTES : 0);

        /* An event above the wanted size has a datagram of its own. */
        if (i > from && (size_t)(at - begin) + bytes + FRAME_EVENT_HEAD_MAX > room)
            break;
        if (bytes + FRAME_EVENT_HEAD_MAX + UDP_TAIL_MAX > UDP_BYTES_MAX)
            return -EMSGSIZE;
        at += frame_put_event_head(at, FRAME_EVENT_HEAD_MAX, (uint32_t)bytes);
        at = mempcpy(at, batch->event[i], batch->event_bytes[i]);
        if (needs_id)
            at = id_put(u, at);
    }
    *ret_next = i;
    u->seq++;
    u->is_idle = false;
    at = tail_put(u, at);
    if (u->waiting)
        waiting_add(u, begin, (size_t)(at - begin), (uint32_t)(i - from), batch->due_ns);
    return datagram_hold(u, (size_t)(at - begin), (uint32_t)(i - from), batch->place);
}

int send_udp_batch(struct send_udp *u, const struct send_batch *batch)
{
    bool bare = u->options->batch == 1 && !is_numbered(u);
    int rc = 0;

    for (size_t i = 0; i < batch->n; i++)
        u->totals.scaled += batch->scaled[i];
    for (size_t i = 0; i < batch->n && rc == 0;) {
        if (!bare) {
            rc = (u->waiting ? room_make(u) : 0) ?: datagram_make(u, batch, i, &i);
            continue;
        }
        memcpy(u->data[u->held], batch->event[i], batch->event_bytes[i]);
        rc = datagram_hold(u, batch->event_bytes[i], 1, batch->place);
        i++;
    }
    if (rc == 0 && u->totals.by_reason[sluice_v1_Reason_WITHDRAWN] > 0)
        return SEND_SOME_REFUSED;
    return rc;
}

int send_udp_finish(struct send_udp *u)
{
    int rc = send_udp_flush(u);

    if (rc == 0 && sends_heartbeats(u))
        rc = heartbeat(u);
    u->progress_ns = clock_monotonic_ns();
    while (u->waits > 0 && rc == 0 && may_wait(u))
        rc = send_udp_tend(u, -1, UINT64_MAX);
    for (; u->waiting && u->oldest_seq <= u->seq; u->oldest_seq++)
        give_up(u, waiting_at(u, u->oldest_seq));
    if (rc == 0 && u->nobody && (!u->waiting || u->totals.unanswered > 0)) {
        fprintf(stderr, "sluice: %s: nobody listened there for at least some of the time\n",
                u->options->address);
        rc = SEND_UNREACHABLE;
    }
    return rc;
}

void send_udp_totals(struct send_udp *u, struct send_totals *ret) { *ret = u->totals; }
