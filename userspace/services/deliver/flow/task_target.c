/*
 * task_target.c - hands the calls of tasks to threads that deliver them to a target, and takes
 * their results back.
 */
#include "deliver/flow/task_target.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/thread/thread.h"
#include "deliver/flow/callee.h"

#define DELIVERED "{\"delivered\":true}"

/* A call with a copy of its event, because its execution may end before it does. */
struct delivering {
    STAILQ_ENTRY(delivering) link;
    struct call *call;
    struct delivery_event event;
    struct target_outcome outcome;
    uint8_t data[];
};

STAILQ_HEAD(deliverings, delivering);

struct sender {
    struct task_target *of;
    struct thread thread;
    struct target *target;
    struct delivery_event event[]; /* a batch */
};

struct task_target {
    struct callee callee; /* first, for the driver */
    struct task_target_config config;
    _Atomic bool stop;
    pthread_mutex_t lock; /* of the lists */
    pthread_cond_t work;
    struct deliverings due, done;
    uint32_t senders;
    struct sender *sender[];
};

/* --- the threads ------------------------------------------------------------------------------ */

static void deliver(struct sender *s, struct deliverings *batch)
{
    const struct task_target_config *config = &s->of->config;
    struct delivery d = config->model;
    struct target_outcome outcome;
    struct delivering *x;
    size_t i = 0;

    d.event = s->event;
    d.attempt = STAILQ_FIRST(batch)->call->attempt;
    d.stop = &s->of->stop;
    d.type_name = config->type_names(config->arg);
    for (x = STAILQ_FIRST(batch); x != NULL; x = STAILQ_NEXT(x, link)) {
        d.event[d.n++] = x->event;
        d.timeout_ns = x->call->timeout_ns < d.timeout_ns ? x->call->timeout_ns : d.timeout_ns;
        d.unanswered |= x->call->attempt > 1 || x->call->failed_ns != 0;
    }
    target_send(s->target, &d, &outcome);
    for (x = STAILQ_FIRST(batch); x != NULL; x = STAILQ_NEXT(x, link)) {
        const struct delivery_event *e = &d.event[i++];

        x->outcome = outcome;
        if (e->delivered || e->refused != NULL)
            x->outcome.result = e->delivered ? TARGET_DONE : TARGET_REFUSED;
        if (e->refused != NULL)
            snprintf(x->outcome.error, sizeof x->outcome.error, "%s", e->refused);
    }
}

static void sender_main(void *arg)
{
    struct sender *s = arg;
    struct task_target *t = s->of;

    pthread_mutex_lock(&t->lock);
    while (!atomic_load(&t->stop)) {
        struct deliverings batch = STAILQ_HEAD_INITIALIZER(batch);

        for (uint32_t n = 0; n < t->config.spec->batch && !STAILQ_EMPTY(&t->due); n++) {
            struct delivering *x = STAILQ_FIRST(&t->due);

            STAILQ_REMOVE_HEAD(&t->due, link);
            STAILQ_INSERT_TAIL(&batch, x, link);
        }
        if (STAILQ_EMPTY(&batch)) {
            (void)thread_wait(&t->work, &t->lock, THREAD_FOREVER);
            continue;
        }
        pthread_mutex_unlock(&t->lock);
        deliver(s, &batch);
        pthread_mutex_lock(&t->lock);
        STAILQ_CONCAT(&t->done, &batch);
        wake_up(t->config.wake);
    }
    pthread_mutex_unlock(&t->lock);
}

static void sender_free(struct task_target *t, struct sender *s)
{
    if (s != NULL) {
        thread_join(&s->thread);
        target_close(s->target);
    }
    free(s);
    connection_give_back(t->config.budget);
}

static bool add_sender(struct task_target *t)
{
    const struct task_target_config *c = &t->config;
    struct sender *s;

    if (t->senders == c->threads || !connection_take(c->budget, t->senders == 0))
        return false;
    s = calloc(1, sizeof *s + c->spec->batch * sizeof s->event[0]);
    if (s != NULL && target_open(&s->target, c->spec, c->rule, ROLE_TARGET, c->host) == 0) {
        s->of = t;
        s->thread.stack_bytes = TARGET_STACK_BYTES;
        if (thread_start(&s->thread, "sluice-deliver", sender_main, s) == 0) {
            t->sender[t->senders++] = s;
            return true;
        }
    }
    sender_free(t, s);
    return false;
}

/* --- the callee ------------------------------------------------------------------------------- */

static bool has_room(struct callee *callee)
{
    struct task_target *t = (struct task_target *)callee;

    return callee->sent < t->senders * t->config.spec->batch || add_sender(t);
}

static void task_send(struct callee *callee, struct call *call)
{
    struct task_target *t = (struct task_target *)callee;
    const struct delivery_event *event = &call->origin->event;
    struct delivering *x = malloc(sizeof *x + event->bytes);

    if (x == NULL) {
        const struct function_answer lost =
            function_answer_lost("Sluice.TargetFailed", "the node has no memory for a call");

        call_end(call, &lost);
        return;
    }
    *x = (struct delivering){ .call = call, .event = *event };
    x->event.data = memcpy(x->data, event->data, event->bytes);
    x->event.key = call->key;
    x->event.result = call->payload;
    x->event.result_bytes = (uint32_t)call->bytes;
    pthread_mutex_lock(&t->lock);
    STAILQ_INSERT_TAIL(&t->due, x, link);
    pthread_mutex_unlock(&t->lock);
    pthread_cond_signal(&t->work);
}

void task_target_collect(struct task_target *t)
{
    struct deliverings done = STAILQ_HEAD_INITIALIZER(done);

    pthread_mutex_lock(&t->lock);
    STAILQ_CONCAT(&done, &t->done);
    pthread_mutex_unlock(&t->lock);
    for (struct delivering *x = STAILQ_FIRST(&done), *next; x != NULL; x = next) {
        const enum target_result result = x->outcome.result;
        struct function_answer a = function_answer_lost(
            result == TARGET_FAILED ? "Sluice.TargetFailed" : "Sluice.TargetRefused",
            result == TARGET_DONE ? DELIVERED : x->outcome.error);

        a.result = result == TARGET_DONE      ? FUNCTION_RETURNED
                   : result == TARGET_REFUSED ? FUNCTION_REFUSED
                                              : FUNCTION_FAILED;
        a.blame = x->outcome.blame;
        a.retry_after_ms = x->outcome.retry_after_ms;
        next = STAILQ_NEXT(x, link);
        call_end(x->call, &a);
        free(x);
    }
}

static void task_close(struct callee *callee)
{
    struct task_target *t = (struct task_target *)callee;

    pthread_mutex_lock(&t->lock);
    atomic_store(&t->stop, true);
    pthread_cond_broadcast(&t->work);
    pthread_mutex_unlock(&t->lock);
    while (t->senders > 0)
        sender_free(t, t->sender[--t->senders]);
    STAILQ_CONCAT(&t->done, &t->due);
    for (struct delivering *x = STAILQ_FIRST(&t->done), *next; x != NULL; x = next) {
        next = STAILQ_NEXT(x, link);
        free(x->call);
        free(x);
    }
    pthread_mutex_destroy(&t->lock);
    free(t);
}

int task_target_open(struct task_target **ret, struct calls *calls,
                     const struct task_target_config *config)
{
    static const struct callee_driver driver = { has_room, task_send, task_close };
    struct task_target *t = calloc(1, sizeof *t + config->threads * sizeof(struct sender *));

    if (t == NULL)
        return -ENOMEM;
    t->callee =
        (struct callee){ .driver = &driver, .breaker_config = config->breaker, .is_target = true };
    snprintf(t->callee.name, sizeof t->callee.name, "%s", config->name);
    t->config = *config;
    pthread_mutex_init(&t->lock, NULL);
    STAILQ_INIT(&t->due);
    STAILQ_INIT(&t->done);
    calls_add(calls, &t->callee);
    *ret = t;
    return 0;
}
