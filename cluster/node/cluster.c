/*
 * cluster.c - the cluster thread: a libuv loop around a node's turns.
 *
 * A turn (node.c) runs before the loop would sleep. The loop sleeps on the disk's ring, the
 * thread's own wake and one timer (the engine's, the log's, or a retry).
 *
 * Failure of disk, log, engine or dedupe ends the node at once: app.failed() is called and does not
 * return to any work. Nothing is answered after it.
 */
#include <errno.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>

#include "base/clock.h"
#include "base/job/pool.h"
#include "base/report.h"
#include "base/spool/spill_directory.h"
#include "base/text_fault.h"
#include "base/thread/thread.h"
#include "cluster/disk/tiers_private.h"
#include "cluster/raft/consensus.h"
#include "cluster/read/recent.h"
#include "cluster/repair/repair.h"
#include "cluster/repair/scrub.h"
#include "cluster/failover/failover.h"
#include "cluster/node/node.h"
#include "cluster/node/compare.h"
#include "cluster/node/clocks.h"
#include "cluster/node/digests.h"
#include "cluster/node/genesis.h"
#include "cluster/node/news.h"
#include "cluster/node/node_call.h"
#include "cluster/node/pack_loan.h"
#include "cluster/node/packer.h"
#include "cluster/node/upgrade.h"
#include "cluster/peers/peer.h"
#include "net/fault.h"

#define LEADER_WAIT_NS (2 * NS_PER_S)
#define DRAIN_NS_MAX   (3 * NS_PER_S)
#define TURNS_NS_MAX   (100 * NS_PER_US) /* of turns in a row, without a look at the descriptors */

struct cluster_loop {
    uv_loop_t uv;
    uv_prepare_t prepare;
    uv_idle_t idle;
    uv_timer_t timer;
    uv_poll_t disk_poll, wake_poll;
    uv_work_t background_request;
    void (*background_fn)(struct cluster *c);
    void (*background_done)(struct cluster *c, int status);
    uint64_t begun_ns, start_ns; /* when the start began, and how long it took */
    bool packer_tried, genesis_tried;
    bool started;                  /* has led once */
    enum cluster_state told_state; /* the last one that was told */
    struct log_news news;          /* the same, to the jobs */
    uint64_t drain_ns; /* monotonic: until then what was taken may be committed; 0: no limit */
};

static void cluster_set_state(struct cluster *c, enum cluster_state s)
{
    if (c->loop->told_state == s)
        return;
    c->loop->told_state = s;
    pthread_mutex_lock(&c->lock);
    if (c->run_state != CLUSTER_FAILED)
        c->run_state = s;
    pthread_cond_broadcast(&c->changed);
    pthread_mutex_unlock(&c->lock);
}

static bool cluster_failed(struct cluster *c)
{
    bool failed;

    pthread_mutex_lock(&c->lock);
    failed = c->run_state == CLUSTER_FAILED;
    pthread_mutex_unlock(&c->lock);
    return failed;
}

static int cluster_run_calls(struct cluster *c)
{
    int n = 0;

    pthread_mutex_lock(&c->lock);
    c->calls_ns = clock_monotonic_ns();
    while (c->calls != NULL) {
        struct call *call = c->calls;

        c->calls = call->next;
        pthread_mutex_unlock(&c->lock);
        call->fn(call->arg);
        pthread_mutex_lock(&c->lock);
        call->done = true;
        pthread_cond_broadcast(&c->changed);
        n++;
    }
    pthread_mutex_unlock(&c->lock);
    return n;
}

static void on_timer(uv_timer_t *t) { (void)t; /* the turn before the next sleep does the work */ }
static void on_idle(uv_idle_t *i) { (void)i; }
static void on_disk(uv_poll_t *p, int status, int events) { (void)p, (void)status, (void)events; }

/* libuv polls for levels, which costs a read for each wake-up. So the descriptor is set to edges,
 * whenever it is readable although nobody has woken the thread. */
static void on_wake(uv_poll_t *p, int status, int events)
{
    struct cluster *c = p->data;
    struct epoll_event edges = { .events = EPOLLIN | EPOLLET, .data.fd = c->wake.fd };

    (void)status, (void)events;
    if (!atomic_load_explicit(&c->wake.asleep, memory_order_relaxed))
        return;
    wake_drain(&c->wake);
    (void)epoll_ctl(uv_backend_fd(p->loop), EPOLL_CTL_MOD, c->wake.fd, &edges);
}

/* Or does it wait to be of a cluster? */
static bool node_is_there(const struct cluster *c) { return c->log != NULL || c->repairing; }

/* Sleeps until the engine's, the log's or a connection's next deadline, or a retry when something
 * waits for room. */
static void cluster_arm(struct cluster *c)
{
    uint64_t now = clock_monotonic_ns();
    uint64_t at = node_is_there(c) ? node_deadline_ns(c, now) : UINT64_MAX;

    if (c->peers != NULL && peers_deadline_ns(c->peers) < at)
        at = peers_deadline_ns(c->peers);
    if (at > now + NS_PER_S)
        at = now + NS_PER_S;

    uv_update_time(&c->loop->uv);
    uv_timer_start(&c->loop->timer, on_timer, at > now ? (at - now + NS_PER_MS - 1) / NS_PER_MS : 0,
                   0);
}

/* Takes the cluster's key from a genesis that an earlier process has applied, so that the workers
 * can start in an outage (docs/design/datagram-queue.md#a-start-without-a-leader). Returns true if
 * it has done so. */
static bool take_key_without_leader(struct cluster *c)
{
    sluice_v1_Genesis genesis;

    if (c->loop->genesis_tried || !c->raft_open || consensus_leader(c) != 0 ||
        !cluster_writes(c, PEER_VERSION_EDGE) ||
        (clock_monotonic_ns() < c->loop->begun_ns + LEADER_WAIT_NS &&
         !spill_directory_exists(c->config.dir)))
        return false;
    c->loop->genesis_tried = true;
    c->engine->genesis_index = genesis_read(c, &genesis);
    if (c->engine->genesis_index == 0)
        return false;
    cluster_take_hash_key(c, genesis.hash_key);
    return true;
}

/* A cluster of one has started when it takes blocks; others when the node is open. */
static void cluster_note_state(struct cluster *c)
{
    bool leads = c->lead == LEAD_READY;

    if (c->repairing) {
        cluster_set_state(c, CLUSTER_REPAIRING);
        return;
    }
    if (c->fenced) {
        cluster_set_state(c, CLUSTER_FENCED);
        return;
    }
    if (c->state.copied) /* it waits for its members: grow.c */
        return;
    if (!c->begun && (leads || c->peers != NULL)) {
        c->begun = c->have_genesis || take_key_without_leader(c);
        if (c->begun && c->config.begun != NULL)
            c->config.begun(c->config.begun_arg);
    }
    if (!c->loop->started && !leads && c->peers == NULL)
        return;
    if (!c->loop->started)
        c->loop->start_ns = clock_monotonic_ns() - c->loop->begun_ns;
    c->loop->started = true;
    cluster_set_state(c, leads ? CLUSTER_LEADER : CLUSTER_FOLLOWER);
}

/* A node that waits has been given a cluster, to begin with the others or to be added to. */
static int cluster_begin(struct cluster *c)
{
    const struct beginning *b = c->beginning;
    int e;

    if (b->is_given)
        c->config.bootstrap = &b->given;
    else if (b->is_offered)
        c->config.join_cluster_id = b->join_id;
    else
        return 0;
    if (!b->is_given)
        state_enter(&c->state, b->join_id, b->offer_log_id, b->offer_epoch);
    else
        state_enter(&c->state, b->given.cluster_id,
                    c->state.copied ? c->state.log_id : b->given.cluster_id, 0);
    e = state_write(c);
    return e < 0 ? e : node_open(c);
}

static void on_handed_over(void *arg, int result, const char *sentence)
{
    (void)arg;
    if (result < 0)
        report_info("lead_kept", "the lead is not handed over: %s", sentence);
}

/* The others need not wait for an election timeout. */
static void cluster_hand_over(struct cluster *c)
{
    const struct change_request r = { .kind = CHANGE_TRANSFER, .actor = "stop" };

    if (consensus_leads(c) && c->lead == LEAD_READY && !c->changing)
        (void)change_begin(c, &r, on_handed_over, c);
}

/* Before a stop, what is not committed in time is refused: its producers ask again, elsewhere. The
 * blocks go back to their workers, so nothing may be written from them any more. */
static int cluster_drain_turn(struct cluster *c)
{
    int e = 0;

    if (!atomic_load(&c->drain_wanted) || c->log == NULL || c->repairing)
        return 0;
    if (c->loop->drain_ns == 0) {
        c->loop->drain_ns = clock_monotonic_ns() + DRAIN_NS_MAX;
        cluster_hand_over(c);
    }
    if (clock_monotonic_ns() < c->loop->drain_ns ||
        (c->engine->answers == NULL && c->engine->aside.first == NULL && propose_idle(c)))
        return 0;
    while (e >= 0 && log_persisted_index(c->log) < log_last_index(c->log))
        e = log_wait(c->log, clock_monotonic_ns());
    if (e < 0)
        return cluster_fail(c, e, "log: write failed: %s", strerror(-e));
    forward_give_up(c);
    return commit_turn(c);
}

/* Without it the log only takes more room. */
static void cluster_pack(struct cluster *c)
{
    int e;

    if (c->loop->packer_tried || c->config.disk != NULL || !packer_is_wanted(c))
        return;
    c->loop->packer_tried = true;
    e = packer_start(&c->packer, c);
    if (e < 0)
        report_warn("pack_failed", "old segments are not packed: %s", strerror(-e));
}

/* Returns the work done, or a negative errno. */
static int cluster_turn(struct cluster *c)
{
    int done = cluster_run_calls(c), e = 0;

    if (!node_is_there(c))
        e = cluster_begin(c);
    if (e == 0 && node_is_there(c)) {
        e = node_turn(c);
        if (e >= 0) {
            done += e;
            upgrade_turn(c);
            cluster_note_state(c);
            yield_report(c);
            cluster_pack(c);
            pack_loan_turn(c);
            digests_turn(c, clock_monotonic_ns());
            e = cluster_drain_turn(c);
        }
    }
    if (e >= 0 && c->peers != NULL) {
        e = peers_turn(c->peers, clock_monotonic_ns());
        done += e;
    }
    return e < 0 ? e : done + clocks_turn(c, clock_monotonic_ns());
}

/* The work of one turn usually leaves some for the next: an entry that has arrived has to be
 * written, and a commit has to be answered. Returns the result of the last turn. */
static int cluster_turns(struct cluster *c)
{
    const uint64_t until_ns = clock_monotonic_ns() + TURNS_NS_MAX;
    int done;

    do
        done = cluster_turn(c);
    while (done > 0 && !cluster_failed(c) && clock_monotonic_ns() < until_ns);
    return done;
}

static bool cluster_may_stop(const struct cluster *c)
{
    if (c->log == NULL || c->repairing)
        return true;
    if (c->changing && clock_monotonic_ns() < c->loop->drain_ns)
        return false;
    return propose_idle(c) && c->engine->answers == NULL && c->engine->aside.first == NULL &&
           (c->peers != NULL || commit_idle(c));
}

static void status_renew(struct cluster *c);

static void on_prepare(uv_prepare_t *p)
{
    struct cluster *c = p->data;
    bool more;
    int done;

    wake_done(&c->wake);
    done = cluster_turns(c);
    if (done < 0)
        cluster_fail(c, done, "%s", strerror(-done)); /* keeps the first sentence */
    if (cluster_failed(c)) {
        uv_stop(&c->loop->uv);
        return;
    }
    if (atomic_load(&c->stop_wanted) && cluster_may_stop(c)) {
        uv_stop(&c->loop->uv);
        return;
    }
    if (c->calls_ns >= c->known.taken_ns + NS_PER_S)
        status_renew(c);
    news_tell(c, c->loop->told_state, &c->loop->news);
    wake_prepare(&c->wake);
    more = done > 0 ||
           (c->log != NULL && !consensus_is_quiet(c) && propose_has_submitted(c) &&
            c->engine->arrived == NULL) ||
           (c->disk_fd < 0 && c->engine->appended_n > 0);
    if (!more) {
        pthread_mutex_lock(&c->lock);
        more = c->calls != NULL;
        pthread_mutex_unlock(&c->lock);
    }
    if (more) {
        wake_done(&c->wake);
        uv_idle_start(&c->loop->idle, on_idle);
    } else {
        uv_idle_stop(&c->loop->idle);
        cluster_arm(c);
    }
}

static int cluster_loop_init(struct cluster *c)
{
    struct cluster_loop *l = c->loop;
    int e = uv_loop_init(&l->uv);

    if (e < 0)
        return e;
    l->uv.data = c; /* says that the loop is to be closed */
    uv_prepare_init(&l->uv, &l->prepare);
    uv_idle_init(&l->uv, &l->idle);
    uv_timer_init(&l->uv, &l->timer);
    l->prepare.data = l->idle.data = l->timer.data = c;
    e = uv_poll_init(&l->uv, &l->wake_poll, c->wake.fd);
    l->wake_poll.data = c;
    if (e == 0)
        e = uv_poll_start(&l->wake_poll, UV_READABLE, on_wake);
    if (e == 0 && c->disk_fd >= 0) {
        e = uv_poll_init(&l->uv, &l->disk_poll, c->disk_fd);
        l->disk_poll.data = c;
        if (e == 0)
            e = uv_poll_start(&l->disk_poll, UV_READABLE, on_disk);
    }
    if (e == 0)
        e = uv_prepare_start(&l->prepare, on_prepare);
    return e;
}

static void close_handle(uv_handle_t *h, void *arg)
{
    (void)arg;
    if (!uv_is_closing(h))
        uv_close(h, NULL);
}

static void cluster_loop_fini(struct cluster *c)
{
    uv_walk(&c->loop->uv, close_handle, NULL);
    while (uv_run(&c->loop->uv, UV_RUN_DEFAULT) != 0) {
    }
    uv_loop_close(&c->loop->uv);
}

/* --- what a node gets from its driver -----------------------------------------------------------
 */

static uint64_t system_monotonic_ns(void *arg) { return (void)arg, clock_monotonic_ns(); }
static uint64_t system_unix_ns(void *arg) { return (void)arg, clock_unix_ns(); }
static void system_random(void *arg, void *ret, size_t n) { (void)arg, randombytes_buf(ret, n); }

static const struct node_environment system_environment = {
    .monotonic_ns = system_monotonic_ns,
    .unix_ns = system_unix_ns,
    .random = system_random,
};

static const struct node_environment peered_environment = {
    .monotonic_ns = system_monotonic_ns,
    .unix_ns = system_unix_ns,
    .random = system_random,
    .send = peers_send,
    .post = peers_post,
};

static void background_work(uv_work_t *work)
{
    struct cluster *c = work->data;

    c->loop->background_fn(c);
}

static void background_done(uv_work_t *work, int status)
{
    struct cluster *c = work->data;

    c->loop->background_done(c, status);
}

static int cluster_background(struct cluster *c, void (*fn)(struct cluster *),
                              void (*done)(struct cluster *, int))
{
    c->loop->background_fn = fn;
    c->loop->background_done = done;
    c->loop->background_request.data = c;
    return uv_queue_work(&c->loop->uv, &c->loop->background_request, background_work,
                         background_done);
}

/* After a crash, these files would keep events that retention removes from the log. No job has
 * begun to write them yet. */
static void remove_temporary_files(struct cluster *c)
{
    static const char *const names[] = { PACK_LOAN_TEMPORARY, PACK_TEMPORARY, TIERS_UNPACK,
                                         STUB_TEMPORARY };

    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        (void)c->disk->ops->remove(c->disk, names[i]);
}

static int cluster_open(struct cluster *c)
{
    char error[LOG_ERROR_BYTES] = "";
    int e = node_prepare(c);

    if (e == 0) {
        remove_temporary_files(c);
        e = cluster_loop_init(c);
    }
    if (e == 0 && c->config.peering != NULL) {
        e = peers_open(&c->peers, c, &c->loop->uv, &node_peer_handler, error);
        if (e < 0)
            return cluster_fail(c, e, "%s", error[0] != '\0' ? error : strerror(-e));
        c->environment.arg = c->peers;
    }
    if (e == 0)
        upgrade_open(c);
    if (e == 0 && node_waits(c))
        cluster_set_state(c, CLUSTER_WAITING);
    else if (e == 0)
        e = node_open(c);
    return e;
}

static void cluster_main(void *arg)
{
    struct cluster *c = arg;
    int e;

    pool_work_alone();
    c->loop->begun_ns = clock_monotonic_ns();
    c->begun_unix_ns = clock_unix_ns();
    c->time.slept_ns = clock_slept_ns();
    e = cluster_open(c);
    if (e < 0) {
        /* If the step that failed has left its own sentence, cluster_fail() keeps that one. */
        cluster_fail(c, e, "start: %s%s", strerror(-e), cluster_start_advice(e));
    } else {
        uv_run(&c->loop->uv, UV_RUN_DEFAULT);
        if (cluster_failed(c)) {
            if (c->loop->started || c->peers != NULL)
                c->app.failed(c->app.arg, c->error);
        } else {
            uv_prepare_stop(&c->loop->prepare);
            while (c->engine->checkpoint_writing)
                uv_run(&c->loop->uv, UV_RUN_ONCE);
            cluster_set_state(c, CLUSTER_STOPPED);
        }
    }
    peers_close(c->peers);
    node_calls_end(c);
    pthread_mutex_lock(&c->lock);
    c->ended = true;
    pthread_cond_broadcast(&c->changed);
    pthread_mutex_unlock(&c->lock);
}

static void cluster_free(struct cluster *c)
{
    packer_stop(c->packer);
    job_stop(&c->copy_job);
    consensus_close(c); /* a checkpoint that ends now has nobody to tell */
    if (c->loop != NULL && c->loop->uv.data == c)
        cluster_loop_fini(c);
    free(c->loop);
    peers_free(c->peers);
    wake_close(&c->wake);
    node_free(c);
}

/* Without it the node is as good as it can be. */
static void cluster_scrub(struct cluster *c)
{
    int e;

    if (c->config.disk != NULL)
        return;
    e = scrub_start(&c->scrub, c);
    if (e < 0)
        report_warn("scrub", "old segments are not checked for rot: %s", strerror(-e));
}

/* Without it an event in other bytes is a conflict. */
static void cluster_compare(struct cluster *c)
{
    int e = c->config.disk == NULL ? compare_start(&c->comparer, c) : 0;

    if (e < 0)
        report_warn("compare",
                    "events that are sent again with other bytes are refused as conflicts: %s",
                    strerror(-e));
}

int cluster_start(struct cluster **ret, const struct cluster_config *config,
                  const struct cluster_app *app, char error[LOG_ERROR_BYTES])
{
    const struct node_environment *environment =
        config->peering != NULL ? &peered_environment : &system_environment;
    struct cluster *c = sodium_init() < 0 ? NULL : node_new(config, app, environment);
    int e;

    if (c == NULL)
        return text_fail(error, LOG_ERROR_BYTES, -ENOMEM, "start: %s%s", strerror(ENOMEM),
                         cluster_start_advice(-ENOMEM));
    c->background = cluster_background;
    c->copies_packs = config->disk == NULL;
    c->recent = recent_of_process();
    c->wake.fd = -1;
    c->loop = calloc(1, sizeof *c->loop);
    e = c->loop != NULL ? wake_open(&c->wake) : -ENOMEM;
    if (e == 0 && config->links > 0) {
        cluster_common(config->link)->wake = &c->wake;
        cluster_common(config->link)->types_until_ns = config->peering != NULL; /* has run out */
    }
    if (e == 0)
        e = thread_start(&c->thread, "sluice-cluster", cluster_main, c);
    if (e < 0) {
        snprintf(error, LOG_ERROR_BYTES, "start: %s%s", strerror(-e), cluster_start_advice(e));
        cluster_free(c);
        return e;
    }
    pthread_mutex_lock(&c->lock);
    while (c->run_state == CLUSTER_STARTING)
        pthread_cond_wait(&c->changed, &c->lock);
    e = c->run_state == CLUSTER_FAILED ? c->failed_with : 0;
    pthread_mutex_unlock(&c->lock);
    if (e == 0) {
        cluster_scrub(c);
        cluster_compare(c);
        *ret = c;
        return 0;
    }
    thread_join(&c->thread);
    snprintf(error, LOG_ERROR_BYTES, "%s", c->error);
    cluster_free(c);
    return e;
}

void cluster_drain(struct cluster *c)
{
    if (c == NULL)
        return;
    atomic_store(&c->ends, true);
    if (c->peers == NULL)
        return;
    atomic_store(&c->drain_wanted, true);
    cluster_wake(c);
}

void cluster_halt(struct cluster *c)
{
    if (c == NULL || atomic_load(&c->stop_wanted))
        return;
    scrub_stop(c->scrub);
    atomic_store(&c->stop_wanted, true);
    cluster_wake(c);
    thread_join(&c->thread);
    thread_join(&c->sifter);
    compare_stop(c->comparer);
    packer_stop(c->packer);
    c->packer = NULL;
    job_stop(&c->copy_job);
}

void cluster_stop(struct cluster *c)
{
    if (c == NULL)
        return;
    cluster_halt(c);
    cluster_free(c);
}

struct status_call {
    struct cluster *c;
    struct cluster_status *ret;
};

static void status_fill(struct cluster *c, struct cluster_status *r)
{
    char delay[CLUSTER_DELAY_BYTES];
    const sluice_v1_FaultKind kind = node_describe_delay(c, delay);

    r->start_ns = c->loop != NULL ? c->loop->start_ns : 0; /* a simulated node has no loop */
    memcpy(r->cluster_id, c->state.cluster_id, sizeof r->cluster_id);
    r->term = c->state.term;
    r->time_ns = log_time_now(c);
    r->latest_ns = log_time_latest(c);
    r->is_time_disputed = !c->time.alone && (!c->time.settled || c->time.ahead_ns != 0);
    r->unix_ns = node_unix_ns(c);
    r->alone = c->time.alone;
    r->lag_ns = r->behind_ms = UINT64_MAX;
    r->epoch = c->state.term >> CLUSTER_EPOCH_SHIFT;
    int64_t free_bytes = c->disk->ops->free_bytes(c->disk);
    r->disk_free_bytes = free_bytes > 0 ? (uint64_t)free_bytes : 0;
    snprintf(r->note, sizeof r->note, "%s", node_note(c));
    if (kind == FAULT_KIND(NO_PROGRESS))
        snprintf(r->unready, sizeof r->unready, "%s", delay);
    else if (kind == FAULT_KIND(OTHER) && r->note[0] == '\0')
        snprintf(r->note, sizeof r->note, "%s", delay);
    r->repaired_segments = c->repair->segments;
    r->scrub_passes = atomic_load(&c->scrub_passes);
    if (c->log == NULL)
        return;
    r->first_index = archived_first(c) > 0 ? archived_first(c) : log_first_index(c->log);
    r->last_index = log_last_index(c->log);
    r->persisted_index = log_persisted_index(c->log);
    r->commit_index = c->commit_index;
    r->applied_index = c->applied_index;
    r->checkpoint_index = c->engine->checkpoint_index;
    r->log_bytes = log_disk_bytes(c->log);
    r->pack_bytes = log_pack_bytes(c->log);
    r->content_bytes = log_content_bytes(c->log);
    r->replayed_entries = c->engine->replayed_entries;
    r->events = c->engine->events;
    r->events_own = c->engine->events_own;
    r->events_doubtful = c->engine->events_doubtful;
    r->answered_index = c->engine->answered_index;
    r->events_orphaned = c->engine->events_orphaned;
    r->leader = consensus_leader(c);
    r->lag_ns = lag_ms(c) == UINT64_MAX ? UINT64_MAX : lag_ms(c) * NS_PER_MS;
    if (r->leader != c->config.node && c->heard_ms != 0)
        r->leader_heard_ns = node_now_ns(c) - c->heard_ms * NS_PER_MS;
    r->last_time_ns = c->last_time_ns;
    r->events_index = c->events_index;
    memcpy(r->events_by_type, c->engine->events_by_type, sizeof r->events_by_type);
    log_digest(c->log, r->digest);
    r->disk_full = node_disk_is_full(c);
    r->majority_is_full =
        c->raft_open && consensus_leads(c) && !yield_majority_has(c, CAPACITY_CRAMPED);
    r->refuses_routine = c->raft_open && !yield_allows_routine(c);
    r->waits_for_region = c->raft_open && forget_waits_for_region(c);
    r->behind_ms = lag_behind_ms(c);
    r->still_ns = lag_still_ms(c) * NS_PER_MS;
    r->differs_from = c->differs_from;
    r->differs_at = c->differs_at;
    r->lost_index = c->raft_open ? c->engine->begins.lost : 0;
    r->lost_node = confirmed_lost_node(c);
}

static void status_renew(struct cluster *c)
{
    struct known_status now = { .taken_ns = node_now_ns(c) };
    struct member member[CLUSTER_MEMBERS_MAX];

    status_fill(c, &now.status);
    if (c->log != NULL)
        node_tell_members(member, consensus_newest_members(c, member), now.member, &now.members);
    pthread_mutex_lock(&c->lock);
    c->known = now;
    pthread_mutex_unlock(&c->lock);
}

/* Also keeps the result, so that the last known status is never older than one that was shown. */
static void status_run(void *arg)
{
    const struct status_call *s = arg;

    status_fill(s->c, s->ret);
    pthread_mutex_lock(&s->c->lock);
    s->c->known.status = *s->ret;
    pthread_mutex_unlock(&s->c->lock);
}

/* Gives the last known status, aged by the time for which the cluster thread has been blocked. The
 * caller holds c->lock. */
static void status_recall(const struct cluster *c, struct cluster_status *r)
{
    const uint64_t blocked_ns = clock_monotonic_ns() - c->calls_watch.turn_ns;

    *r = c->known.status;
    r->is_blocked = true;
    r->still_ns += blocked_ns;
    if (c->config.peering != NULL) { /* the other members may have gone on, with any leader */
        r->leader = 0;
        r->lag_ns += r->lag_ns != UINT64_MAX ? blocked_ns : 0;
        r->behind_ms += r->behind_ms != UINT64_MAX ? blocked_ns / NS_PER_MS : 0;
    }
    snprintf(r->unready, sizeof r->unready,
             "node %u has been blocked for %llu s, probably by the disk of %.100s", c->config.node,
             blocked_ns / NS_PER_S, c->config.dir);
}

unsigned cluster_known_members(struct cluster *c, sluice_v1_Member ret[CLUSTER_MEMBERS_MAX])
{
    unsigned n;

    pthread_mutex_lock(&c->lock);
    n = c->known.members;
    memcpy(ret, c->known.member, n * sizeof *ret);
    pthread_mutex_unlock(&c->lock);
    return n;
}

struct needs_call {
    struct cluster *c;
    const sluice_v1_Needs *needs;
};

static void needs_keep(void *arg)
{
    const struct needs_call *n = arg;

    n->c->needs = *n->needs;
}

void cluster_note_needs(struct cluster *c, const sluice_v1_Needs *needs)
{
    const bool was_impatient = cluster_set_impatient(false); /* callers report each change once */

    (void)cluster_call(c, needs_keep, &(struct needs_call){ c, needs });
    cluster_set_impatient(was_impatient);
}

static void believe_clock(void *arg) { log_time_believe(arg); }

void cluster_believe_clock(struct cluster *c) { (void)cluster_call(c, believe_clock, c); }

void cluster_status(struct cluster *c, struct cluster_status *ret)
{
    struct status_call s = { c, ret };
    int e;

    memset(ret, 0, sizeof *ret);
    e = cluster_call(c, status_run, &s);
    pthread_mutex_lock(&c->lock);
    if (e == -ETIMEDOUT)
        status_recall(c, ret);
    ret->state = c->run_state;
    if (ret->is_blocked && ret->state == CLUSTER_LEADER && ret->leader == 0)
        ret->state = CLUSTER_FOLLOWER;
    memcpy(ret->error, c->error, sizeof ret->error);
    pthread_mutex_unlock(&c->lock);
    ret->node = c->config.node;
    ret->region = c->config.region;
}
