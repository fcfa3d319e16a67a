/*
 * holds.c - see holds.h.
 */
#include "serve/subscribe/holds.h"

#include <assert.h>
#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/format_rest.h"
#include "base/thread/thread.h"
#include "cluster/freshness.h"
#include "net/fault.h"
#include "net/heartbeat.h"

#define KIND(name) sluice_v1_PositionChange_Kind_##name
#define CODE(name) sluice_v1_ErrorCode_ERROR_##name

#define WRITE_NS    NS_PER_S        /* between two entries */
#define RENEW_NS    (10 * NS_PER_S) /* between two signs of life without news */
#define JOIN_NS     (5 * NS_PER_S)  /* a hold with older news joins another one's entry */
#define PATIENCE_NS (10 * NS_PER_S) /* until a reader is told that there is no leader */
#define CHANGES_MAX 160u            /* in one entry; more than fit */

static_assert(RENEW_NS < POSITIONS_HOLD_NS, "a program that is there keeps its place");
static_assert(HEARTBEAT_STALE_MS < 2 * PATIENCE_NS / NS_PER_MS, "see give_up()");

struct hold {
    struct holds *all;
    struct hold *next;
    sluice_v1_PositionChange ask; /* constant, except for the place and told_epoch */
    uint64_t history;             /* of the log that has this place */
    _Atomic int state;            /* enum hold_state */
    bool tried;                   /* the entry may be committed */
    bool moved;                   /* since the last entry */
    bool released;
    bool waits_for_leader;         /* its reader gets heartbeats, and decides when to leave */
    uint64_t asked_ns, renewed_ns; /* monotonic */
    struct subscription_name name; /* when it was decided */
    sluice_v1_Error refusal;
};

struct holds {
    struct holds_config config;
    struct thread thread; /* its lock guards all members below, except for `batch` and its result */
    struct hold *first, **last; /* in the order in which they asked */
    uint64_t write_ns;          /* when the next entry may be written */

    /* The thread's. */
    struct hold *batch[CHANGES_MAX];
    sluice_v1_PositionChange change[CHANGES_MAX];
    bool found[CHANGES_MAX];
    sluice_v1_NamedPosition position[CHANGES_MAX]; /* of batch[], as the log has it */
    size_t n;
};

/* --- what becomes of a hold ------------------------------------------------------------------- */

__attribute__((format(printf, 3, 4))) static void refuse(struct hold *hold, unsigned code,
                                                         const char *format, ...)
{
    hold->refusal = (sluice_v1_Error)sluice_v1_Error_init_zero;
    hold->refusal.code = (sluice_v1_ErrorCode)code;
    FORMAT_REST(hold->refusal.message, sizeof hold->refusal.message, format);
    atomic_store(&hold->state, HOLD_REFUSED);
}

void holds_say_in_use(const sluice_v1_NamedPosition *at, char ret[HOLDS_SENTENCE_BYTES])
{
    time_t s = (time_t)(at->held_ns / NS_PER_S);
    char since[32] = "";
    struct tm tm;

    if (gmtime_r(&s, &tm) != NULL)
        (void)strftime(since, sizeof since, "%Y-%m-%dT%H:%M:%SZ", &tm);
    snprintf(ret, HOLDS_SENTENCE_BYTES, "%s is in use: %s reads it since %s", at->name, at->holder,
             since);
}

static void refuse_in_use(struct hold *hold, const sluice_v1_NamedPosition *by)
{
    char sentence[HOLDS_SENTENCE_BYTES];

    holds_say_in_use(by, sentence);
    refuse(hold, CODE(SUBSCRIPTION_IN_USE), "%s", sentence);
}

static bool is_ours(const struct hold *hold, const sluice_v1_NamedPosition *at)
{
    return at->session == hold->ask.session && strcmp(at->holder, hold->ask.holder) == 0;
}

/* Takes over the result, after the entry with the request of `hold` was applied here. */
static void decide(struct hold *hold, bool found, const sluice_v1_NamedPosition *at)
{
    if (found && at->shares == hold->ask.shares && is_ours(hold, at)) {
        if (atomic_load(&hold->state) == HOLD_ASKED) {
            hold->name = subscription_name_of(at);
            atomic_store(&hold->state, HOLD_HELD);
        }
        return;
    }
    if (!found)
        refuse(
            hold, CODE(SUBSCRIPTION),
            "%s cannot be kept: there are %u named subscriptions, counting each share, or it was "
            "deleted",
            hold->ask.name, CLUSTER_POSITIONS_MAX);
    else if (at->holder[0] == '\0')
        refuse(hold, CODE(NOT_READY), "%s was moved or released: subscribe again", at->name);
    else if (at->shares != hold->ask.shares)
        refuse(hold, CODE(SUBSCRIPTION_IN_USE), "%s is in use, and divided among %u programs",
               at->name, at->shares);
    else
        refuse_in_use(hold, at);
}

/* --- the thread ------------------------------------------------------------------------------- */

/* Runs on the cluster thread. */
static void look_up(void *arg)
{
    struct holds *h = arg;
    const struct positions *p = store_positions(h->config.store);

    for (size_t i = 0; i < h->n; i++) {
        const sluice_v1_PositionChange *c = &h->batch[i]->ask;
        const sluice_v1_NamedPosition *at = positions_find(p, c->name);

        h->found[i] = at != NULL;
        if (at != NULL)
            h->position[i] = at[c->share < at->shares ? c->share : 0];
    }
}

/* Does this hold have a change for the next entry? With the lock. */
static bool has_to_say(const struct hold *hold, uint64_t now_ns, uint64_t silence_ns)
{
    switch (atomic_load(&hold->state)) {
    case HOLD_ASKED:
        return true;
    case HOLD_HELD:
        return hold->released || hold->moved || now_ns - hold->renewed_ns >= silence_ns;
    default:
        return false;
    }
}

/* Has the program gone, and is there nothing to give back? */
static bool is_over(const struct hold *hold)
{
    int state = atomic_load(&hold->state);

    return hold->released && (state == HOLD_REFUSED || (state == HOLD_ASKED && !hold->tried));
}

static void free_those_over(struct holds *h)
{
    for (struct hold **at = &h->first; *at != NULL;) {
        struct hold *hold = *at;

        if (!is_over(hold)) {
            at = &hold->next;
            continue;
        }
        *at = hold->next;
        free(hold);
    }
    for (h->last = &h->first; *h->last != NULL;)
        h->last = &(*h->last)->next;
}

/* Chooses the holds that are in the next entry. */
static void gather(struct holds *h, uint64_t now_ns)
{
    bool any = false;

    h->n = 0;
    for (const struct hold *hold = h->first; hold != NULL && !any; hold = hold->next)
        any = has_to_say(hold, now_ns, RENEW_NS);
    for (struct hold *hold = h->first; hold != NULL && any && h->n < CHANGES_MAX; hold = hold->next)
        if (has_to_say(hold, now_ns, JOIN_NS))
            h->batch[h->n++] = hold;
}

/* Refuses names that others hold, without an entry, however often they are asked for. */
static void refuse_those_in_use(struct holds *h)
{
    uint64_t now_ns = clock_unix_ns();
    size_t n = 0;

    for (size_t i = 0; i < h->n; i++) {
        struct hold *hold = h->batch[i];
        const sluice_v1_NamedPosition *at = &h->position[i];

        if (atomic_load(&hold->state) == HOLD_ASKED && h->found[i] &&
            at->shares == hold->ask.shares && at->session != hold->ask.session &&
            position_is_held(at, now_ns))
            refuse_in_use(hold, at);
        else
            h->batch[n++] = hold;
    }
    h->n = n;
}

/* Makes the changes for the entry. Places of a log that was cut since are left out. */
static void make_changes(struct holds *h, uint64_t history)
{
    size_t n = 0;

    for (size_t i = 0; i < h->n; i++) {
        struct hold *hold = h->batch[i];
        sluice_v1_PositionChange *c = &h->change[n];
        bool asks = atomic_load(&hold->state) == HOLD_ASKED;

        if (asks && !hold->released && hold->history != history) {
            refuse(hold, CODE(NOT_READY), "the log of this node is changing: try again");
            continue;
        }
        *c = hold->ask;
        c->kind = hold->released ? KIND(RELEASE) : asks ? KIND(HOLD) : KIND(MOVE);
        c->keeps_rollbacks = true;
        if (c->kind != KIND(HOLD)) {
            c->pattern[0] = '\0';
            if (asks || !hold->moved || hold->history != history)
                c->index = c->epoch = c->slot = 0;
        }
        hold->tried = true;
        hold->moved = false;
        h->batch[n++] = hold;
    }
    h->n = n;
}

/* Changes that did not fit into the entry are due again. */
static void not_written(struct holds *h, size_t from, size_t end)
{
    for (size_t i = from; i < end; i++)
        h->batch[i]->moved |= h->change[i].index != 0 && h->change[i].kind != KIND(HOLD);
}

/* Refuses the requests that have waited too long. A reader with heartbeats may wait while the node
 * is stale, because the reader then looks for a better node itself. If the node only begins to lag,
 * that reader gets twice the time, in which a node without a leader becomes stale. */
static void give_up(struct holds *h, int e, const char *sentence)
{
    const uint64_t now_ns = clock_monotonic_ns();
    const sluice_v1_Freshness node = freshness_of_cluster(h->config.cluster, now_ns);
    const bool lags = node.lag_ms >= HEARTBEAT_CURRENT_MS;

    for (size_t i = 0; i < h->n; i++) {
        struct hold *hold = h->batch[i];
        const uint64_t patience_ns = hold->waits_for_leader && lags ? 2 * PATIENCE_NS : PATIENCE_NS;

        if (hold->waits_for_leader && heartbeat_is_stale(&node))
            hold->asked_ns = now_ns;
        if (atomic_load(&hold->state) == HOLD_ASKED &&
            (e == -EOPNOTSUPP || e == -ESHUTDOWN || now_ns - hold->asked_ns >= patience_ns))
            refuse(hold, CODE(NOT_READY), "%s cannot be held now: %s", hold->ask.name,
                   *sentence != '\0' ? sentence : strerror(-e));
    }
}

static void written(struct holds *h)
{
    for (size_t i = 0; i < h->n; i++) {
        struct hold *hold = h->batch[i];

        hold->renewed_ns = clock_monotonic_ns();
        if (h->change[i].kind == KIND(RELEASE))
            atomic_store(&hold->state, HOLD_REFUSED); /* its reader has gone */
        else if (atomic_load(&hold->state) != HOLD_REFUSED)
            decide(hold, h->found[i], &h->position[i]);
    }
}

int holds_write(struct cluster *c, uint64_t epoch, const sluice_v1_PositionChange *change,
                size_t *n, uint64_t wait_ns, char *ret_sentence, size_t bytes)
{
    sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_positions_tag };
    sluice_v1_NodeReply *reply = calloc(1, sizeof *reply);
    int e;

    *ret_sentence = '\0';
    if (reply == NULL)
        return -ENOMEM;
    request.body.positions.size = (pb_size_t)positions_encode(
        epoch, change, n, request.body.positions.bytes, sizeof request.body.positions.bytes);
    e = cluster_ask_in(c, epoch, &request, wait_ns, reply);
    if (e == 0)
        e = cluster_wait(c, reply->index, wait_ns);
    snprintf(ret_sentence, bytes, "%s", reply->sentence);
    free(reply);
    return e;
}

/* Writes one entry. With the lock, which is free while the leader is asked. Returns true if the
 * next entry may follow at once, because there was none, or because not all changes fit. */
static bool speak(struct holds *h)
{
    struct cluster *c = h->config.cluster;
    struct cluster_status status;
    char sentence[sizeof((sluice_v1_NodeReply *)0)->sentence];
    size_t n;
    int e;

    pthread_mutex_unlock(&h->thread.lock);
    cluster_status(c, &status); /* the epoch first: places of this history are then in its log */
    e = cluster_call(c, look_up, h);
    pthread_mutex_lock(&h->thread.lock);
    if (e == 0)
        refuse_those_in_use(h);
    make_changes(h, cluster_history(c));
    n = h->n;
    if (n > 0) {
        pthread_mutex_unlock(&h->thread.lock);
        e = holds_write(c, status.epoch, h->change, &h->n, HOLDS_WAIT_NS, sentence,
                        sizeof sentence);
        e = e ?: cluster_call(c, look_up, h);
        pthread_mutex_lock(&h->thread.lock);
        not_written(h, e < 0 ? 0 : h->n, n);
        if (e < 0)
            give_up(h, e, sentence);
        else
            written(h);
    }
    free_those_over(h);
    pthread_mutex_unlock(&h->thread.lock);
    h->config.decided(h->config.arg);
    pthread_mutex_lock(&h->thread.lock);
    return n == 0 || (e == 0 && h->n < n);
}

/* Writes one entry a second at most, unless not all changes have fitted into the last one. A new
 * request for a name ends its sleep, and a move does not. */
static void holds_main(void *arg)
{
    struct holds *h = arg;

    pthread_mutex_lock(&h->thread.lock);
    while (!thread_stops(&h->thread)) {
        uint64_t now_ns = clock_monotonic_ns();

        free_those_over(h);
        gather(h, now_ns);
        if (h->first == NULL)
            pthread_cond_wait(&h->thread.changed, &h->thread.lock);
        else if (now_ns < h->write_ns || h->n == 0)
            (void)thread_wait(&h->thread.changed, &h->thread.lock,
                              now_ns < h->write_ns ? h->write_ns : now_ns + WRITE_NS);
        else
            h->write_ns = speak(h) ? 0 : now_ns + WRITE_NS;
    }
    gather(h, clock_monotonic_ns());
    while (h->n > 0 && speak(h))
        gather(h, clock_monotonic_ns());
    pthread_mutex_unlock(&h->thread.lock);
}

int holds_open(struct holds **ret, const struct holds_config *config)
{
    struct holds *h = calloc(1, sizeof *h);
    int e;

    if (h == NULL)
        return -ENOMEM;
    h->config = *config;
    h->last = &h->first;
    e = thread_start(&h->thread, "sluice-holds", holds_main, h);
    if (e < 0) {
        free(h);
        return e;
    }
    *ret = h;
    return 0;
}

void holds_close(struct holds *h)
{
    if (h == NULL)
        return;
    thread_stop(&h->thread, NULL);
    while (h->first != NULL) {
        struct hold *hold = h->first;

        assert(hold->released);
        h->first = hold->next;
        free(hold);
    }
    free(h);
}

/* --- for readers ------------------------------------------------------------------------------ */

struct hold *hold_ask(struct holds *h, const sluice_v1_Subscribe *request, const char *address,
                      const struct ingestion_id *begin, uint64_t history)
{
    struct hold *hold = calloc(1, sizeof *hold);
    sluice_v1_PositionChange *c;

    if (hold == NULL)
        return NULL;
    c = &hold->ask;
    hold->all = h;
    hold->history = history;
    hold->asked_ns = clock_monotonic_ns();
    /* The end of `to_now` is already fixed, and would be outdated after a long wait. */
    hold->waits_for_leader = request->heartbeat_ms != 0 && !request->to_now;
    snprintf(c->name, sizeof c->name, "%s", request->name);
    snprintf(c->holder, sizeof c->holder, "%s", address);
    memcpy(c->pattern, request->pattern, sizeof c->pattern - 1); /* too long names stay too long */
    c->share = request->share;
    c->shares = request->shares > 0 ? request->shares : 1;
    c->session = request->session;
    c->epoch = begin->epoch;
    c->index = begin->index;
    c->slot = begin->slot;
    pthread_mutex_lock(&h->thread.lock);
    *h->last = hold;
    h->last = &hold->next;
    pthread_cond_signal(&h->thread.changed);
    pthread_mutex_unlock(&h->thread.lock);
    return hold;
}

enum hold_state hold_state(const struct hold *hold)
{
    return (enum hold_state)atomic_load(&hold->state);
}

enum hold_state hold_look(struct hold *hold, struct subscription_name *ret_name,
                          sluice_v1_Error *ret_error)
{
    enum hold_state state;

    pthread_mutex_lock(&hold->all->thread.lock);
    state = hold_state(hold);
    *ret_name = hold->name;
    *ret_error = hold->refusal;
    pthread_mutex_unlock(&hold->all->thread.lock);
    return state;
}

void hold_move(struct hold *hold, const struct ingestion_id *at, uint64_t history)
{
    pthread_mutex_lock(&hold->all->thread.lock);
    hold->ask.epoch = at->epoch;
    hold->ask.index = at->index;
    hold->ask.slot = at->slot;
    hold->history = history;
    hold->moved = true;
    pthread_mutex_unlock(&hold->all->thread.lock);
}

void hold_note_told(struct hold *hold, uint64_t epoch)
{
    pthread_mutex_lock(&hold->all->thread.lock);
    hold->ask.told_epoch = epoch;
    pthread_mutex_unlock(&hold->all->thread.lock);
}

void hold_release(struct hold *hold)
{
    struct holds *h;

    if (hold == NULL)
        return;
    h = hold->all;
    pthread_mutex_lock(&h->thread.lock);
    hold->released = true;
    pthread_cond_signal(&h->thread.changed);
    pthread_mutex_unlock(&h->thread.lock);
}
