/*
 * core.c - what every part of a node may use: how it fails, and how other threads reach it.
 *
 * Thread: any thread, but for cluster_fail().
 */
#include <assert.h>
#include <errno.h>
#include <pb_encode.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/report.h"
#include "cluster/core.h"

#define WAIT_NS    (100 * NS_PER_MS) /* a wait for an index looks so often if all is over */
#define WATCHED_NS (500 * NS_PER_MS) /* a thread that was only paused gets this long to resume */

static thread_local bool is_impatient;

int cluster_fail(struct cluster *c, int error, const char *format, ...)
{
    va_list a;

    assert(error < 0);
    pthread_mutex_lock(&c->lock);
    if (c->run_state != CLUSTER_FAILED) {
        va_start(a, format);
        vsnprintf(c->error, sizeof c->error, format, a);
        va_end(a);
        c->run_state = CLUSTER_FAILED;
        c->failed_with = error;
    }
    pthread_cond_broadcast(&c->changed);
    pthread_mutex_unlock(&c->lock);
    return error;
}

const char *cluster_start_advice(int error)
{
    assert(error < 0);
    if (error != -ENOMEM && error != -EAGAIN)
        return "";
    return " (the kernel gives this process no more memory or threads: see "
           "vm.overcommit_memory, ulimit -d, -v and -u, and docs/operate/install.md)";
}

void cluster_note(char note[LOG_ERROR_BYTES], const char *event, const char *format, ...)
{
    char text[LOG_ERROR_BYTES];
    va_list a;

    va_start(a, format);
    vsnprintf(text, sizeof text, format, a);
    va_end(a);
    if (strcmp(text, note) == 0)
        return;
    snprintf(note, LOG_ERROR_BYTES, "%s", text);
    report_warn(event, "%s", note);
}

void cluster_wake(struct cluster *c) { wake_up(&c->wake); }

void cluster_want_scrub(struct cluster *c, uint64_t index)
{
    atomic_store(&c->scrub_wanted, index);
    job_wake(&c->scrub_job);
}

void cluster_take_hash_key(struct cluster *c, const uint8_t key[HASH_KEY_BYTES])
{
    if (memcmp(c->genesis_hash_key, key, HASH_KEY_BYTES) != 0)
        memcpy(c->genesis_hash_key, key, HASH_KEY_BYTES);
}

const uint8_t *cluster_hash_key(const struct cluster *c) { return c->genesis_hash_key; }

const uint8_t *cluster_id(const struct cluster *c) { return c->state.cluster_id; }

const uint8_t *cluster_log_id(const struct cluster *c) { return state_log_id(&c->state); }

uint64_t cluster_commit_index(const struct cluster *c)
{
    return atomic_load_explicit(&c->commit_public, memory_order_acquire);
}

uint64_t cluster_first_index(const struct cluster *c)
{
    uint64_t first = atomic_load_explicit(&c->first_public, memory_order_acquire);

    return first > 0 ? first : 1;
}

uint64_t cluster_history(const struct cluster *c)
{
    return atomic_load_explicit(&c->history_public, memory_order_acquire);
}

bool cluster_set_impatient(bool is)
{
    const bool was = is_impatient;

    is_impatient = is;
    return was;
}

/* Removes a call from the queue. Returns false if the cluster thread has taken it already. */
static bool call_cancel(struct cluster *c, const struct call *call)
{
    for (struct call **at = &c->calls; *at != NULL; at = &(*at)->next) {
        if (*at == call) {
            *at = call->next;
            return true;
        }
    }
    return false;
}

/* Waits with c->lock held. A running call uses the caller's memory, so it is always awaited. */
static int call_await(struct cluster *c, const struct call *call)
{
    while (!call->done && !c->ended) {
        uint64_t until_ns = THREAD_FOREVER;

        if (is_impatient) {
            const uint64_t now_ns = clock_monotonic_ns();
            const uint64_t watched_ns = pulse_blocked_ns(&c->calls_watch, c->calls_ns, now_ns);
            const bool is_blocked =
                watched_ns >= WATCHED_NS && now_ns >= c->calls_ns + PULSE_HUNG_NS;
            const bool is_cancelled = is_blocked && call_cancel(c, call);

            if (is_cancelled)
                return -ETIMEDOUT;
            until_ns = now_ns + WAIT_NS;
        }
        (void)thread_wait(&c->changed, &c->lock, until_ns);
    }
    if (call->done)
        return 0;
    (void)call_cancel(c, call);
    return -ESHUTDOWN;
}

int cluster_call(struct cluster *c, void (*fn)(void *arg), void *arg)
{
    struct call call = { .fn = fn, .arg = arg }, **end;
    int e;

    assert(!thread_is_self(&c->thread));
    pthread_mutex_lock(&c->lock);
    for (end = &c->calls; *end != NULL; end = &(*end)->next) {
    }
    if (!c->ended)
        *end = &call;
    pthread_mutex_unlock(&c->lock);
    cluster_wake(c);
    pthread_mutex_lock(&c->lock);
    e = call_await(c, &call);
    pthread_mutex_unlock(&c->lock);
    return e;
}

void cluster_interrupt(struct cluster *c)
{
    if (c == NULL)
        return;
    pthread_mutex_lock(&c->lock);
    c->interrupted = true;
    pthread_cond_broadcast(&c->changed);
    pthread_mutex_unlock(&c->lock);
}

bool cluster_is_over(struct cluster *c)
{
    bool over;

    pthread_mutex_lock(&c->lock);
    over = c->ended || c->interrupted;
    pthread_mutex_unlock(&c->lock);
    return over;
}

uint64_t cluster_hurried(const struct cluster *c, enum cluster_hurry job)
{
    assert(job < CLUSTER_HURRIES);
    return c->hurried[job];
}

uint64_t cluster_inherited_index(const struct cluster *c) { return c->inherited_index; }

uint64_t cluster_receipted_index(const struct cluster *c)
{
    const uint64_t receipted = c->receipted_index, inherited = c->inherited_index;

    return receipted > inherited ? receipted : inherited;
}

int cluster_wait(struct cluster *c, uint64_t index, uint64_t timeout_ns)
{
    const uint64_t until = clock_monotonic_ns() + timeout_ns;
    struct wake w;
    int e = wake_open(&w);

    assert(!thread_is_self(&c->thread));
    if (e == 0)
        (void)cluster_watch(c, &w); /* without a place there, it looks every WAIT_NS */
    while (e == 0) {
        struct pollfd p = { .fd = w.fd, .events = POLLIN };
        uint64_t now = clock_monotonic_ns();

        wake_prepare(&w);
        if (cluster_commit_index(c) >= index)
            break;
        if (now >= until)
            e = -ETIMEDOUT;
        else if (cluster_is_over(c))
            e = -ESHUTDOWN;
        else
            (void)poll(&p, 1,
                       until - now < WAIT_NS ? (int)((until - now) / NS_PER_MS + 1)
                                             : (int)(WAIT_NS / NS_PER_MS));
        wake_done(&w);
        wake_drain(&w);
    }
    cluster_unwatch(c, &w);
    wake_close(&w);
    return e;
}

int cluster_watch(struct cluster *c, struct wake *watcher)
{
    int e = -EUSERS;

    pthread_mutex_lock(&c->watch_lock);
    for (unsigned i = 0; i < CLUSTER_WATCHERS_MAX && e != 0; i++) {
        if (c->watcher[i] == NULL) {
            c->watcher[i] = watcher;
            e = 0;
        }
    }
    pthread_mutex_unlock(&c->watch_lock);
    return e;
}

void cluster_unwatch(struct cluster *c, struct wake *watcher)
{
    pthread_mutex_lock(&c->watch_lock);
    for (unsigned i = 0; i < CLUSTER_WATCHERS_MAX; i++) {
        if (c->watcher[i] == watcher)
            c->watcher[i] = NULL;
    }
    pthread_mutex_unlock(&c->watch_lock);
}

size_t cluster_encode(uint8_t *ret, size_t bytes_max, const pb_msgdesc_t *fields,
                      const void *message)
{
    pb_ostream_t out = pb_ostream_from_buffer(ret, bytes_max);
    bool ok = pb_encode(&out, fields, message);

    assert(ok);
    return out.bytes_written;
}
