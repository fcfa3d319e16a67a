/*
 * worker.c - the worker's loop, its completions, and the requests of other threads.
 *
 * A turn: answered blocks back, completions sorted to their owners, UDP served by class, paused
 * connections resumed, the open block handed over when it is time, buffers returned, everything
 * submitted at once. When a turn has left nothing to do the thread sleeps in that submission
 * until a completion, the cluster's or a control call's wake-up, or the next deadline.
 *
 * Thread:  worker_run() and what it calls are the worker's thread. The public functions set atomics
 *          and wake it.
 * Memory:  everything is allocated in worker_open().
 * Errors:  come from worker_open() and worker_start(); after that see netio.h.
 */
#include <assert.h>
#include <errno.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/text_fault.h"
#include "net/auth/auth.h"
#include "base/clock.h"
#include "base/thread/thread.h"
#include "ingest/blocks/ack.h"
#include "ingest/stages/admission.h"
#include "ingest/udp/afxdp.h"
#include "ingest/blocks/blocks.h"
#include "ingest/transport/connection.h"
#include "ingest/core/core.h"
#include "ingest/feed/arbiter.h"
#include "ingest/blocks/datagram_queue.h"
#include "ingest/blocks/doubt.h"
#include "ingest/transport/endpoint.h"
#include "ingest/udp/flood.h"
#include "ingest/udp/moderation.h"
#include "ingest/stages/enrich.h"
#include "ingest/netio/netio_open.h"
#include "ingest/protocol/http.h"
#include "ingest/transport/inner.h"
#include "ingest/blocks/late.h"
#include "ingest/protocol/listen.h"
#include "ingest/protocol/receive.h"
#include "ingest/transport/reports.h"
#include "ingest/blocks/range_queue.h"
#include "ingest/blocks/region_receipts.h"
#include "ingest/udp/socket.h"
#include "ingest/protocol/tcp.h"
#include "ingest/udp/tap.h"
#include "ingest/blocks/tracer.h"
#include "ingest/core/worker.h"
#include "ingest/worker_askers.h"
#include "ingest/worker_sockets.h"

#define TURN_COMPLETIONS_MAX 512u /* looked at in one turn */
#define SLEEP_NS_MAX         (3600 * NS_PER_S)
/* How long a draining worker serves datagrams. At a restart it reads no new ones, so it can wait
 * longer for free blocks. */
#define DRAIN_NS         (500 * NS_PER_MS)
#define RESTART_DRAIN_NS (2 * NS_PER_S)

struct snapshot_wait {
    pthread_mutex_t lock; /* for the callers only; the worker never takes it */
    _Atomic bool wanted;
    sem_t done;
    struct worker_snapshot copy;
};

/* The thread, and the requests of other threads. */
struct worker_loop {
    bool wake_armed;
    struct thread thread;
    sem_t begun;
    int begin_error;
    _Atomic(const struct admission *) admission_next;
    _Atomic(const struct admission *) admission_seen;
    _Atomic bool drain, drained;
    bool restarts; /* set before `drain` */
    struct snapshot_wait snapshot;
};

/* A worker and all its parts. */
struct whole {
    struct worker worker;
    struct worker_loop loop;
    struct calendars calendars;
    struct blocks blocks;
    struct late late;
    struct datagram_queue queue;
    struct ack ack;
    struct doubts doubts;
    struct hold hold;
    struct receive receive;
    struct tcp tcp;
    struct http http;
    struct inner inner;
    struct udp udp;
    struct rings rings;
    struct flood flood;
    struct moderation moderation;
    struct tap tap;
    struct refusals refusals;
};

/* --- completions --------------------------------------------------------------------------- */

static int io_open(struct worker *w, char error[256])
{
    const struct netio_limits limits = {
        .sockets = sizeof w->udp->at / sizeof w->udp->at[0],
        .polls = w->rings->n * WORKER_CLASSES,
        .timers = w->rings->n,
        .listeners = w->tcp->n,
        .connections = w->tcp->connections_max,
        .buffers[NETIO_POOL_DATAGRAMS] = w->udp->published_max,
        .buffers[NETIO_POOL_STREAMS] = w->tcp->n > 0 ? TCP_BUFFERS : 0,
        .stream_buffer_bytes = TCP_BUFFER_BYTES,
    };
    int rc = netio_open(&w->io, w->wc.engine, &limits, error);

    if (rc < 0)
        return rc;
    udp_provide(w);
    listen_provide(w);
    return 0;
}

static void wake_arm(struct worker *w)
{
    if (w->loop->wake_armed)
        return;
    netio_watch(w->io, w->link->wake.fd);
    w->loop->wake_armed = true;
}

static void complete(struct worker *w, const struct netio_completion *done)
{
    uint32_t index = netio_index_of(done);

    switch (netio_op_of(done)) {
    case NETIO_WATCH: /* the watch tells of each write, so only a new one needs an empty counter */
        if (done->flags & NETIO_MORE)
            break;
        wake_drain(&w->link->wake);
        w->loop->wake_armed = false;
        break;
    case NETIO_DATAGRAMS:
        udp_on_receive(w, index, done);
        break;
    case NETIO_POLL:
        afxdp_on_poll(w, index, done->result);
        break;
    case NETIO_TIMER:
        afxdp_on_timer(w, index);
        break;
    case NETIO_ACCEPT:
        listen_on_accept(w, index, done);
        break;
    case NETIO_RECEIVE:
        tcp_on_receive(w, index, done);
        break;
    case NETIO_SEND:
        tcp_on_send(w, index, done);
        break;
    case NETIO_WAKE: /* it has failed, for example for lack of memory */
        (void)eventfd_write(cluster_common(w->link)->wake->fd, 1);
        break;
    case NETIO_CANCEL:
    case NETIO_OPS:
        break;
    }
}

/* Limits the completions and, because a TCP buffer may have thousands of events, the events of a
 * turn. The others stay in the completion queue. */
static void complete_all(struct worker *w)
{
    const unsigned there = netio_completed(w->io);
    const unsigned most = there < TURN_COMPLETIONS_MAX ? there : TURN_COMPLETIONS_MAX;
    unsigned n = 0;

    w->tcp->turn_events = 0;
    for (; n < most && w->tcp->turn_events < TURN_EVENTS_MAX; n++)
        complete(w, netio_completion(w->io, n));
    netio_consume(w->io, n);
}

/* --- the loop ------------------------------------------------------------------------------ */

/* While the disk pauses, datagrams fill the blocks first, and then their queues. */
static void snapshot_pauses(const struct worker *w, struct worker_snapshot *ret)
{
    uint32_t rings = afxdp_lasts_ms(w), worker = udp_lasts_ms(w, false);
    uint64_t disk = udp_lasts_ms(w, true);

    ret->worker_pause_ms = rings < worker ? rings : worker;
    disk = (rings < disk ? rings : disk) + blocks_last_ms(w);
    ret->disk_pause_ms = disk < METER_FOREVER ? (uint32_t)disk : METER_FOREVER;
}

static void snapshot_fill(struct worker *w, struct worker_snapshot *ret)
{
    struct ledger *l = &ret->ledger;

    udp_count_kernel_drops(w);
    afxdp_count_drops(w);
    *l = w->ledger;
    ret->latency = w->latency;
    ret->refusals = *w->refusals;
    for (unsigned c = 0; c < WORKER_CLASSES; c++)
        l->ring_waiting[c] = afxdp_count_waiting(w, c);
    for (unsigned t = 0; t < LEDGER_TYPES; t++)
        l->in_flight[t] += w->doubts->in_flight[t] + w->queue->in_flight[t];
    blocks_count(w, l->in_flight);
    late_count(w, l->in_flight);
    ret->rests = w->moderation->rests;
    ret->connections = w->tcp->connections;
    ret->blocks_free = w->blocks->free_n;
    ret->blocks = w->blocks->n;
    snapshot_pauses(w, ret);
    ret->udp_port = w->udp->n > 0 ? endpoint_port(w->udp->at[0].fd) : 0;
    ret->tcp_port =
        w->config->ingest.tcp.enabled && w->tcp->n > 0 ? endpoint_port(w->tcp->at[0].fd) : 0;
    ret->flood = w->flood->interval_ns != 0;
    ret->late = late_is_recent(w);
    memcpy(ret->fallback, w->fallback, sizeof ret->fallback);
}

static void control(struct worker *w)
{
    const struct admission *next =
        atomic_load_explicit(&w->loop->admission_next, memory_order_acquire);

    if (w->auth != NULL) {
        auth_renew(w->auth);
        w->stages.identities = auth_identities(w->auth);
    }
    if (next != w->stages.admission) {
        if (next->shadow &&
            !(w->stages.admission && w->stages.admission->shadow_number == next->shadow_number))
            ledger_forget_shadow(&w->ledger);
        w->stages.admission = next;
        moderation_configure(w->moderation, w->config->ingest.udp.moderation_us,
                             &next->policy[POLICY_ACTIVE]);
        atomic_store_explicit(&w->loop->admission_seen, next, memory_order_release);
    }
    if (atomic_load_explicit(&w->loop->drain, memory_order_acquire) && !w->draining) {
        w->draining = true;
        moderation_suspend(w->moderation, UINT64_MAX);
        w->udp->drain_until_ns = w->now_ns + (w->loop->restarts ? RESTART_DRAIN_NS : DRAIN_NS);
        if (w->loop->restarts)
            udp_release(w, w->udp->lines_at);
        listen_drain(w);
    }
}

static void control_turn_end(struct worker *w)
{
    if (w->draining) {
        receive_drain_step(w);
        if (w->udp->stopped && w->tcp->connections == 0 && blocks_are_answered(w) &&
            late_is_empty(w) && datagram_queue_is_empty(w) && hold_is_empty(w) &&
            doubt_is_empty(w) && (w->arbiter == NULL || !arbiter_holds_copies(w)) &&
            blocks_deadline_ns(w) == UINT64_MAX) {
            udp_count_kernel_drops(w);
            udp_release(w, w->udp->n);
            atomic_store_explicit(&w->loop->drained, udp_is_drained(w), memory_order_release);
        }
    }
    if (atomic_load_explicit(&w->loop->snapshot.wanted, memory_order_acquire)) {
        atomic_store_explicit(&w->loop->snapshot.wanted, false, memory_order_relaxed);
        snapshot_fill(w, &w->loop->snapshot.copy);
        sem_post(&w->loop->snapshot.done);
    }
}

static bool control_waiting(struct worker *w)
{
    return thread_stops(&w->loop->thread) ||
           atomic_load_explicit(&w->loop->snapshot.wanted, memory_order_relaxed) ||
           (atomic_load_explicit(&w->loop->drain, memory_order_relaxed) && !w->draining) ||
           atomic_load_explicit(&w->loop->admission_next, memory_order_relaxed) !=
               w->stages.admission;
}

/* Does the next turn have work that need not wait? */
static bool work_waiting(struct worker *w)
{
    bool block = blocks_ready(w);

    return !ring_empty(&w->link->answer) || control_waiting(w) || blocks_answerable(w) ||
           late_due(w) || hold_due(w) || doubt_due(w) || tracer_due(w) || tcp_waiting(w) ||
           reports_due(w) || http_is_due(w) || inner_waiting(w) || (block && receive_waiting(w));
}

static uint64_t deadline_ns(const struct worker *w)
{
    uint64_t at = blocks_deadline_ns(w);

    if (!datagram_queue_is_empty(w) && datagram_queue_deadline_ns(w) < at)
        at = datagram_queue_deadline_ns(w);
    if (hold_deadline_ns(w) < at)
        at = hold_deadline_ns(w);
    if (tracer_deadline_ns(w) < at)
        at = tracer_deadline_ns(w);
    if (w->flood->interval_ns != 0 && w->flood->next_ns < at)
        at = w->flood->next_ns;
    if (w->arbiter != NULL && arbiter_deadline_ns(w) < at)
        at = arbiter_deadline_ns(w);
    if (w->udp->rests_until_ns < at)
        at = w->udp->rests_until_ns;
    if (http_deadline_ns(w) < at)
        at = http_deadline_ns(w);
    if (listen_due_ns(w) < at)
        at = listen_due_ns(w);
    if (((w->draining && !w->udp->stopped) || w->udp->holds || receive_delays(w)) &&
        w->now_ns + NS_PER_MS < at)
        at = w->now_ns + NS_PER_MS;
    return at;
}

/* Submits, and sleeps if there is nothing to do. */
static void submit(struct worker *w)
{
    uint64_t at, rings_ns, now, sleep_ns;
    bool has_begun_rest, has_ended_rest;

    if (netio_completed(w->io) > 0 || work_waiting(w)) {
        netio_submit(w->io);
        return;
    }
    has_begun_rest = udp_begin_rests(w);
    if (has_begun_rest) {
        netio_submit(w->io);
        return;
    }
    rings_ns = afxdp_arm(w);
    wake_prepare(&w->link->wake);
    if (work_waiting(w)) {
        wake_done(&w->link->wake);
        netio_submit(w->io);
        return;
    }
    at = deadline_ns(w);
    at = MIN(at, rings_ns);
    now = clock_monotonic_ns();
    sleep_ns = at == UINT64_MAX ? SLEEP_NS_MAX : at > now ? at - now : 0;
    netio_wait(w->io, connection_send_can_wait(w) ? 2 : 1, sleep_ns);
    wake_done(&w->link->wake);
    has_ended_rest = udp_end_rests(w);
    if (has_ended_rest) /* so that the next turn finds the datagrams that have waited */
        netio_submit(w->io);
}

/* TCP goes first, because its frames are already here. But while there are too few blocks for both,
 * TCP and datagrams alternate. */
static void serve(struct worker *w)
{
    bool first = w->receive->datagrams_first;

    if (first)
        receive_serve(w);
    reports_answer(w);
    tcp_resume(w);
    http_turn(w);
    complete_all(w);
    if (!first)
        receive_serve(w);
}

/* Even new events may be late, for example after the upgrade of an old index. Then blocks of their
 * own would help no other events, so all stay together. */
static uint64_t late_before_ns(const struct worker *w)
{
    uint64_t ns =
        atomic_load_explicit(&cluster_common(w->link)->late_before_ns, memory_order_relaxed);

    return ns < w->now_unix_ns ? ns : 0;
}

static void watch_flood(struct worker *w)
{
    const struct policy *p = &w->stages.admission->policy[POLICY_ACTIVE];
    const struct ledger *l = &w->ledger;

    if (flood_is_due(w->flood, w->now_ns)) {
        struct flood_counts now = { .ns = w->now_ns, .taken = w->flood->taken };

        afxdp_count_drops(w);
        now.lost = l->datagram_drop[DROP_RING_FULL_0 + FLOOD_CLASS] +
                   l->datagram_drop[DROP_OVERLOAD_0 + FLOOD_CLASS];
        now.receipts = l->receipts + l->udp_receipts;
        for (unsigned t = 0; t < LEDGER_TYPES; t++)
            now.urgent += p->type[t].class == 0 ? l->decoded[t] : 0;
        flood_step(w->flood, &now, w->config->pipeline.flood_percent);
    }
    if (w->draining)
        w->flood->interval_ns = 0;
    flood_turn(w->flood, w->now_ns);
}

static void turn(struct worker *w)
{
    w->now_ns = clock_monotonic_ns();
    w->now_unix_ns = clock_unix_ns();
    if (w->now_unix_ns < w->stages.backlog.until_ns) /* the clock was set back */
        w->stages.backlog.until_ns = 0;
    w->stages.late_before_ns = late_before_ns(w);
    w->stages.arrival = DESC_NATIVE;
    control(w);
    watch_flood(w);
    (void)blocks_collect(w);
    listen_take_inner(w);
    serve(w);
    w->ends_turn = true;
    blocks_turn_end(w);
    w->ends_turn = false;
    udp_turn_end(w);
    afxdp_turn_end(w);
    listen_turn_end(w);
    control_turn_end(w);
    wake_arm(w);
    submit(w);
}

static void worker_run(void *arg)
{
    struct worker *w = arg;

    w->loop->begin_error = netio_start(w->io);
    if (w->loop->begin_error < 0) {
        sem_post(&w->loop->begun);
        return;
    }
    sem_post(&w->loop->begun);
    while (!thread_stops(&w->loop->thread))
        turn(w);
    netio_stop(w->io);
}

/* --- what others call ---------------------------------------------------------------------- */

static void stages_begin(struct worker *w)
{
    const struct config_stage_ms_max *ms = &w->config->pipeline.stage_ms_max;
    struct stages *s = &w->stages;

    s->admission_next = &w->loop->admission_next;
    s->common = cluster_common(w->link);
    s->ledger = &w->ledger;
    s->stage_ns_max[STAGE_DECODE] = ms->decode * NS_PER_MS;
    s->stage_ns_max[STAGE_VALIDATE] = ms->validate * NS_PER_MS;
    s->stage_ns_max[STAGE_ENRICH] = ms->enrich * NS_PER_MS;
    s->stage_ns_max[STAGE_BATCH] = ms->batch * NS_PER_MS;
    s->limits = w->wc.limits;
    calendars_init(s->calendars, w->config->calendars);
    s->node = (uint16_t)w->config->node.id;
    s->region = (uint8_t)w->config->node.region;
}

/* NULL: no memory. */
static struct worker *parts_open(void)
{
    struct whole *p = calloc(1, sizeof *p);

    if (!p)
        return NULL;
    p->worker = (struct worker){
        .loop = &p->loop,
        .blocks = &p->blocks,
        .late = &p->late,
        .queue = &p->queue,
        .ack = &p->ack,
        .doubts = &p->doubts,
        .hold = &p->hold,
        .receive = &p->receive,
        .tcp = &p->tcp,
        .http = &p->http,
        .inner = &p->inner,
        .udp = &p->udp,
        .rings = &p->rings,
        .flood = &p->flood,
        .moderation = &p->moderation,
        .tap = &p->tap,
        .refusals = &p->refusals,
        .stages.calendars = &p->calendars,
    };
    inner_open(&p->worker);
    datagram_queue_init(&p->worker);
    return &p->worker;
}

int worker_open(struct worker **ret, const struct worker_config *config, char error[256])
{
    struct worker *w = parts_open();
    int rc;

    error[0] = '\0';
    if (!w)
        return text_fail(error, 256, -ENOMEM, "no memory");
    w->wc = *config;
    w->config = config->config;
    w->link = config->link;
    w->refusals->sample = config->refused;
    sem_init(&w->loop->begun, 0, 0);
    sem_init(&w->loop->snapshot.done, 0, 0);
    pthread_mutex_init(&w->loop->snapshot.lock, NULL);
    stages_begin(w);
    if (auth_view_open(&w->auth, w->wc.auth) < 0) {
        snprintf(error, 256, "no memory for tokens");
        rc = -ENOMEM;
        goto fail;
    }
    if (getrandom(w->stages.id_prefix, sizeof w->stages.id_prefix, 0) !=
        (ssize_t)sizeof w->stages.id_prefix) {
        snprintf(error, 256, "no random numbers: %s", strerror(errno));
        rc = -EIO;
        goto fail;
    }
    rc = blocks_open(w, error);
    if (rc < 0)
        goto fail;
    rc = late_open(w, error);
    if (rc == 0)
        rc = hold_open(w, error);
    if (rc == 0)
        rc = doubt_open(w, error);
    if (rc == 0)
        rc = tracer_open(w);
    if (rc == 0)
        rc = (w->reports = calloc(1, sizeof *w->reports)) != NULL ? range_queue_open(w) : -ENOMEM;
    if (rc < 0)
        goto fail;
    rc = udp_open(w, error);
    if (rc == 0)
        rc = arbiter_open(w, error);
    if (rc < 0)
        goto fail;
    rc = listen_open(w, error);
    if (rc < 0)
        goto fail;
    rc = afxdp_open(w);
    if (rc < 0) {
        snprintf(error, 256, "no memory for AF_XDP");
        goto fail;
    }
    rc = io_open(w, error);
    if (rc < 0)
        goto fail;
    *ret = w;
    return 0;

fail:
    worker_close(w);
    return rc;
}

void worker_set_admission(struct worker *w, const struct admission *admission)
{
    assert(admission);
    atomic_store_explicit(&w->loop->admission_next, admission, memory_order_release);
    wake_up(&w->link->wake);
}

const struct admission *worker_admission_seen(struct worker *w)
{
    return atomic_load_explicit(&w->loop->admission_seen, memory_order_acquire);
}

int worker_start(struct worker *w, const uint8_t *cluster_id, const uint8_t *hash_key)
{
    char name[16];
    int rc;

    assert(!w->loop->thread.started && atomic_load(&w->loop->admission_next));
    memcpy(w->cluster_id, cluster_id, sizeof w->cluster_id);
    memcpy(w->stages.hash_key, hash_key, sizeof w->stages.hash_key);
    w->stages.backlog.until_ns = clock_unix_ns();
    w->stages.backlog.offset_ns = w->stages.backlog.until_ns - clock_monotonic_ns();
    w->stages.backlog.worker = w->wc.id;
    snprintf(name, sizeof name, "worker-%u", w->wc.id);
    /* A snapshot belongs to this thread from its first moment on. */
    pthread_mutex_lock(&w->loop->snapshot.lock);
    rc = thread_start(&w->loop->thread, name, worker_run, w);
    if (rc == 0) {
        while (sem_wait(&w->loop->begun) < 0) {
        }
        rc = w->loop->begin_error;
        if (rc < 0)
            thread_join(&w->loop->thread);
    }
    pthread_mutex_unlock(&w->loop->snapshot.lock);
    return rc < 0 ? rc : 0;
}

struct http_askers *worker_askers(struct worker *w) { return &w->http->askers; }

int worker_http_listener(const struct worker *w)
{
    return w->tcp->http != NONE32 ? w->tcp->at[w->tcp->http].fd : -1;
}

int worker_take_stream(struct worker *w, int fd, struct tls *tls)
{
    return inner_give(w, &(struct inner_connection){ .fd = fd, .tls = tls });
}

int worker_take_back(struct worker *w, int fd, struct tls *tls, struct buffer unread)
{
    return inner_give(w, &(struct inner_connection){
                             .fd = fd, .tls = tls, .has_returned = true, .unread = unread });
}

void worker_drain(struct worker *w)
{
    atomic_store_explicit(&w->loop->drain, true, memory_order_release);
    wake_up(&w->link->wake);
}

void worker_drain_for_restart(struct worker *w)
{
    w->loop->restarts = true;
    worker_drain(w);
}

struct worker_sockets worker_sockets(struct worker *w)
{
    if (!w->loop->thread.started)
        udp_release(w, w->udp->n);
    assert(w->udp->released == w->udp->n && udp_is_drained(w)); /* R3 of docs/design/restart.md */
    return (struct worker_sockets){ w->udp->at, w->udp->n, w->udp->lines_at, w->block_time_ns_max };
}

bool worker_drained(struct worker *w)
{
    return atomic_load_explicit(&w->loop->drained, memory_order_acquire);
}

void worker_snapshot(struct worker *w, struct worker_snapshot *ret)
{
    memset(ret, 0, sizeof *ret);
    pthread_mutex_lock(&w->loop->snapshot.lock);
    if (w->loop->thread.started) {
        atomic_store_explicit(&w->loop->snapshot.wanted, true, memory_order_release);
        wake_up(&w->link->wake);
        while (sem_wait(&w->loop->snapshot.done) < 0) {
        }
        *ret = w->loop->snapshot.copy;
    } else {
        snapshot_fill(w, ret);
    }
    pthread_mutex_unlock(&w->loop->snapshot.lock);
}

void worker_stop(struct worker *w)
{
    if (!w)
        return;
    thread_stop(&w->loop->thread, &w->link->wake);
    http_askers_stop(&w->http->askers);
}

void worker_close(struct worker *w)
{
    if (!w)
        return;
    worker_stop(w);
    netio_close(w->io);
    arbiter_close(w);
    udp_close(w);
    afxdp_close(w);
    listen_close(w);
    hold_close(w);
    doubt_close(w);
    tracer_close(w);
    range_queue_close(w);
    free(w->reports);
    datagram_queue_fini(w);
    late_close(w);
    blocks_close(w);
    auth_view_close(w->auth);
    sem_destroy(&w->loop->begun);
    sem_destroy(&w->loop->snapshot.done);
    pthread_mutex_destroy(&w->loop->snapshot.lock);
    free(w); /* the first member, so this frees all parts */
}
