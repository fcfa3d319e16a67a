/*
 * calls.c - queues the calls for each callee, lets them pass its breaker, and hands the answers to
 * the interpreter.
 */
#include "deliver/flow/calls.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "deliver/flow/function.h"
#include "store/rules/rules.h"

#define CALLEES_MAX 256u              /* then idle ones make room, as names may come from events */
#define SWEEP_NS    (100 * NS_PER_MS) /* between two looks at calls that cannot be sent */
#define GRACE_NS    NS_PER_S          /* an execution's own timeout comes before that of its call */
#define HANG_NS     (5 * NS_PER_S)
#define KEYS_NS     (500 * NS_PER_MS) /* keys that come sooner are never late */
#define REST_NS     NS_PER_S /* before a kept call is sent again; the breaker adds longer pauses */
#define DOUBTS_MAX  3u       /* failures of a call that its payload may have caused */

TAILQ_HEAD(callees, callee);

struct calls {
    struct calls_config config;
    struct functions functions;
    struct callees all; /* in the order in which they have last sent a call */
    uint32_t callees, waiting;
    size_t bytes;
    bool has_answered; /* in this calls_wait() */
};

bool connection_take(struct connection_budget *b, bool is_first)
{
    if (b == NULL || atomic_fetch_add(&b->taken, 1) < b->max || is_first)
        return true;
    connection_give_back(b);
    return false;
}

void connection_give_back(struct connection_budget *b)
{
    if (b != NULL)
        atomic_fetch_sub(&b->taken, 1);
}

/* --- answers ---------------------------------------------------------------------------------- */

static void call_free(struct call *call)
{
    call->callee->calls->bytes -= sizeof *call + call->bytes;
    call->callee->kept -= call->failed_ns != 0;
    free(call);
}

static const char *describe(char ret[TARGET_ERROR_BYTES], const char *name,
                            const struct function_answer *a)
{
    snprintf(ret, TARGET_ERROR_BYTES, "%.64s: %s: %.*s", name, a->error, (int)a->bytes, a->body);
    utf8_make_plain(ret);
    return ret;
}

static void answer(struct calls *c, const char *name, struct asl_call *asl,
                   const struct call_origin *origin, const struct function_answer *a)
{
    char failure[TARGET_ERROR_BYTES];

    function_answer_give(a, asl);
    c->has_answered = true;
    if (c->config.on_answer != NULL)
        c->config.on_answer(origin->context,
                            a->result != FUNCTION_RETURNED ? describe(failure, name, a) : NULL);
}

/* A few events that a function cannot deal with fail in a row, when they time out or are retried
 * long after the others have passed. That must not open the breaker for all. */
static bool is_own_fault(const struct call *call, const struct function_answer *a)
{
    const uint64_t answered_ns = call->callee->answered_ns;

    if (strcmp(a->error, "States.Timeout") == 0 && answered_ns > call->since_ns)
        return true;
    return (call->attempt > 1 || call->failed_ns != 0) && answered_ns != 0 &&
           a->retry_after_ms == 0 && strcmp(a->error, FUNCTION_CLIENT_ERROR) != 0;
}

static void count(const struct call *call, const struct function_answer *a, uint64_t now_ns)
{
    struct function_counts *c = call->callee->counts;

    static_assert(FUNCTION_DURATIONS == RULE_DURATIONS, "they have the same bounds");
    c->count[FUNCTION_CALLS]++;
    c->count[FUNCTION_ERRORS] += a->result != FUNCTION_RETURNED;
    c->sum_us += (now_ns - call->since_ns) / NS_PER_US;
    c->durations[rule_duration_bucket(now_ns - call->since_ns)]++;
}

static bool is_left_to_us(const struct call *call, const char *error)
{
    return call->callee->calls->config.on_held != NULL && !asl_call_handles(call->asl, error);
}

/* Keeps a failed call for a later try, if an outage may be the cause. Returns whether it has. */
static bool keep(struct call *call, const struct function_answer *a, uint64_t now_ns)
{
    struct callee *to = call->callee;
    const bool is_suspect =
        a->blame == BLAME_SILENCE && to->answered_ns > (call->failed_ns ?: call->since_ns);
    char failure[TARGET_ERROR_BYTES];

    if (a->result != FUNCTION_FAILED || a->blame == BLAME_EVENT || call->asl == NULL ||
        !is_left_to_us(call, a->error))
        return false;
    call->doubts += is_suspect;
    if (call->doubts == DOUBTS_MAX)
        return false;
    to->kept += call->failed_ns == 0;
    call->failed_ns = call->since_ns = now_ns;
    call->is_sent = false;
    call->is_resting = true;
    TAILQ_INSERT_TAIL(&to->resting, call, link);
    to->calls->waiting++;
    to->calls->config.on_held(call->origin->context, describe(failure, to->name, a), is_suspect);
    return true;
}

void call_end(struct call *call, const struct function_answer *a)
{
    struct callee *to = call->callee;
    const uint64_t now_ns = clock_monotonic_ns();
    const bool failed = a->result == FUNCTION_FAILED;

    assert(call->is_sent && to->sent > 0);
    count(call, a, now_ns);
    to->sent--;
    to->silent_ns = now_ns;
    if (a->result == FUNCTION_RETURNED &&
        (to->fastest_ns == 0 || now_ns - call->since_ns < to->fastest_ns))
        to->fastest_ns = now_ns - call->since_ns;
    if (call->is_probe || !failed || !is_own_fault(call, a)) {
        to->failing = failed;
        if (to->breaker_config.window > 0)
            breaker_tell(&to->breaker, &to->breaker_config, now_ns, call->is_probe, failed,
                         a->retry_after_ms);
    }
    if (!failed && call->since_ns > to->answered_ns)
        to->answered_ns = call->since_ns;
    if (keep(call, a, now_ns))
        return;
    if (call->asl != NULL)
        answer(to->calls, to->name, call->asl, call->origin, a);
    call_free(call);
}

/* --- queues ----------------------------------------------------------------------------------- */

void callee_tell_keys(struct callee *c, bool has_keys)
{
    if (!has_keys) {
        c->keyless_to_ns = clock_monotonic_ns();
        c->keyless_from_ns = c->is_keyless ? c->keyless_from_ns : c->keyless_to_ns;
    }
    c->is_keyless = !has_keys;
}

static bool keys_were_late(const struct call *call)
{
    const struct callee *to = call->callee;
    const uint64_t from_ns =
        to->keyless_from_ns > call->since_ns ? to->keyless_from_ns : call->since_ns;

    return to->keyless_to_ns > from_ns + KEYS_NS &&
           to->keyless_to_ns - from_ns > (call->last_ns - GRACE_NS - call->since_ns) / 2;
}

static void dequeue(struct call *call)
{
    if (keys_were_late(call))
        call->callee->calls->config.on_held(call->origin->context, NULL, false);
    if (call->is_resting)
        TAILQ_REMOVE(&call->callee->resting, call, link);
    else
        TAILQ_REMOVE(&call->callee->queue, call, link);
    call->callee->calls->waiting--;
}

/* Fails the calls that a breaker has held for their whole time limit, if their state machine has
 * asked for that error. The others go on waiting. */
static void sweep(struct callee *to, uint64_t now_ns)
{
    const struct function_answer late =
        function_answer_lost("States.Timeout", "the call was not made, because the circuit breaker "
                                               "is open or the function has asked for a pause");

    to->swept_ns = now_ns;
    for (struct call *call = TAILQ_FIRST(&to->queue), *next; call != NULL; call = next) {
        next = TAILQ_NEXT(call, link);
        if (to->calls->config.on_held != NULL)
            to->calls->config.on_held(call->origin->context, NULL, false);
        if (call->since_ns + call->timeout_ns > now_ns || call->failed_ns != 0 ||
            is_left_to_us(call, late.error))
            continue;
        dequeue(call);
        answer(to->calls, to->name, call->asl, call->origin, &late);
        call_free(call);
    }
}

/* The probe is a call that has not failed before, if there is one. */
static struct call *probe_of(struct callee *to)
{
    struct call *call = TAILQ_FIRST(&to->queue);

    while (call != NULL && (call->attempt > 1 || call->failed_ns != 0))
        call = TAILQ_NEXT(call, link);
    return call != NULL ? call : TAILQ_FIRST(&to->queue);
}

/* Returns whether it has sent any. */
static bool send_due(struct callee *to)
{
    struct call *call;
    bool has_sent = false;

    while ((call = TAILQ_FIRST(&to->resting)) != NULL &&
           call->failed_ns + REST_NS <= clock_monotonic_ns()) {
        TAILQ_REMOVE(&to->resting, call, link);
        call->is_resting = false;
        TAILQ_INSERT_TAIL(&to->queue, call, link);
    }
    while ((call = TAILQ_FIRST(&to->queue)) != NULL && to->driver->has_room(to)) {
        const uint64_t now_ns = clock_monotonic_ns();
        bool is_probe;

        if (breaker_ask(&to->breaker, now_ns, &is_probe) != 0) {
            if (now_ns - to->swept_ns >= SWEEP_NS)
                sweep(to, now_ns);
            break;
        }
        call = is_probe ? probe_of(to) : call;
        dequeue(call);
        call->is_probe = is_probe;
        call->is_sent = has_sent = true;
        call->since_ns = now_ns;
        if (!to->is_target && now_ns + call->timeout_ns > call->last_ns)
            call->timeout_ns = call->last_ns > now_ns ? call->last_ns - now_ns : 1;
        if (to->sent++ == 0)
            to->silent_ns = now_ns;
        to->driver->send(to, call);
    }
    return has_sent;
}

/* Callees share connections, so they take turns. */
static void send_all(struct calls *c)
{
    struct callees served = TAILQ_HEAD_INITIALIZER(served);

    for (struct callee *to = TAILQ_FIRST(&c->all), *next; to != NULL; to = next) {
        next = TAILQ_NEXT(to, link);
        if (!send_due(to))
            continue;
        TAILQ_REMOVE(&c->all, to, link);
        TAILQ_INSERT_TAIL(&served, to, link);
    }
    TAILQ_CONCAT(&c->all, &served, link);
}

void calls_wait(struct calls *c, uint64_t until_ns)
{
    const uint64_t sweep_ns = clock_monotonic_ns() + SWEEP_NS;
    struct transfer *x;
    int result;

    c->has_answered = false;
    send_all(c);
    transfer_pool_wait(&c->functions.pool, c->has_answered                         ? 0
                                           : c->waiting > 0 && sweep_ns < until_ns ? sweep_ns
                                                                                   : until_ns);
    while ((x = transfer_pool_take(&c->functions.pool, &result)) != NULL)
        function_take(x, result);
}

/* --- callees ---------------------------------------------------------------------------------- */

void calls_add(struct calls *c, struct callee *callee)
{
    callee->calls = c;
    callee->counts = function_counts_of(callee->name);
    TAILQ_INIT(&callee->queue);
    TAILQ_INIT(&callee->resting);
    TAILQ_INSERT_TAIL(&c->all, callee, link);
    c->callees++;
}

static void close_idle(struct calls *c)
{
    for (struct callee *to = TAILQ_FIRST(&c->all), *next; to != NULL; to = next) {
        next = TAILQ_NEXT(to, link);
        if (to->is_target || to->sent > 0 || to->kept > 0 || !TAILQ_EMPTY(&to->queue))
            continue;
        TAILQ_REMOVE(&c->all, to, link);
        to->driver->close(to);
        c->callees--;
    }
}

/* A target of the rule stands for all versions of its function. */
static int callee_of(struct calls *c, const char *name, size_t bare_bytes, struct callee **ret,
                     char error[TARGET_ERROR_BYTES])
{
    int e;

    for (*ret = TAILQ_FIRST(&c->all); *ret != NULL; *ret = TAILQ_NEXT(*ret, link)) {
        const char *own = (*ret)->name;

        if (strcmp(own, name) == 0 ||
            ((*ret)->is_target && strlen(own) == bare_bytes && memcmp(own, name, bare_bytes) == 0))
            return 0;
    }
    if (c->callees >= CALLEES_MAX)
        close_idle(c);
    e = function_open(ret, &c->config, &c->functions, name, error);
    if (e == 0)
        calls_add(c, *ret);
    return e;
}

const char *calls_task_name(const struct asl_task *task)
{
    return task->kind == ASL_OTHER ? task->resource : task->function;
}

static int enqueue(struct calls *c, struct callee *to, struct asl_call *asl,
                   const struct call_origin *origin)
{
    static const uint8_t no_secret[HASH_KEY_BYTES]; /* the origin's key is made with one */
    struct call *call = malloc(sizeof *call + asl->payload.bytes);

    if (call == NULL)
        return -ENOMEM;
    *call = (struct call){ .callee = to,
                           .asl = asl,
                           .origin = origin,
                           .key = hash_event_key(no_secret, &origin->key, sizeof origin->key,
                                                 &asl->key, sizeof asl->key),
                           .timeout_ns = asl->deadline_ns - origin->now_ns,
                           .since_ns = clock_monotonic_ns(),
                           .attempt = asl->attempt,
                           .asynchronous = asl->asynchronous,
                           .bytes = asl->payload.bytes };
    call->last_ns = asl->last_ns != ASL_NEVER
                        ? call->since_ns + (asl->last_ns - origin->now_ns) + GRACE_NS
                        : UINT64_MAX;
    if (to->timeout_ns != 0 && to->timeout_ns < call->timeout_ns)
        call->timeout_ns = to->timeout_ns;
    memcpy(call->payload, asl->payload.at, call->bytes);
    TAILQ_INSERT_TAIL(&to->queue, call, link);
    c->waiting++;
    c->bytes += sizeof *call + call->bytes;
    asl->host = call;
    asl->deadline_ns = ASL_NEVER;
    return 0;
}

void calls_begin(struct calls *c, struct asl_call *call, const struct call_origin *origin)
{
    const char *resource = call->task->resource;
    const struct asl_text bare = call->task->kind == ASL_OTHER
                                     ? (struct asl_text){ resource, strlen(resource) }
                                     : call->function;
    char name[CONFIG_TEXT_BYTES], error[TARGET_ERROR_BYTES] = "that is no name of a function";
    const size_t bytes = bare.bytes + (call->qualifier.bytes > 0) + call->qualifier.bytes;
    struct function_answer lost;
    struct callee *to;
    int e = -ENOENT;

    snprintf(name, sizeof name, "%.*s%s%.*s", (int)bare.bytes, bare.at,
             call->qualifier.bytes > 0 ? ":" : "", (int)call->qualifier.bytes,
             call->qualifier.bytes > 0 ? call->qualifier.at : "");
    if (strlen(name) == bytes && (e = callee_of(c, name, bare.bytes, &to, error)) == 0 &&
        (e = enqueue(c, to, call, origin)) == 0)
        return;
    lost = e == -ENOENT ? function_answer_lost("Lambda.ResourceNotFoundException", error)
                        : function_answer_lost(FUNCTION_CLIENT_ERROR, strerror(-e));
    answer(c, name, call, origin, &lost);
}

void calls_cancel(struct calls *c, struct asl_call *asl)
{
    struct call *call = asl->host;

    assert(call->asl == asl && call->callee->calls == c);
    if (call->is_sent) {
        call->asl = NULL;
        call->origin = NULL;
        return;
    }
    dequeue(call);
    call_free(call);
}

uint32_t calls_waiting(const struct calls *c) { return c->waiting; }

size_t calls_bytes(const struct calls *c) { return c->bytes; }

/* A function may be slow by nature, and a single slow call holds up no other. */
static bool hangs(const struct callee *to, uint64_t now_ns)
{
    const uint64_t silence_ns = now_ns - to->silent_ns;

    if (to->sent == 0 || silence_ns < HANG_NS || silence_ns < 10 * to->fastest_ns)
        return false;
    return to->calls->waiting > 0 || (to->sent > 1 && to->fastest_ns != 0);
}

struct calls_health calls_health(const struct calls *c)
{
    const uint64_t now_ns = clock_monotonic_ns();
    struct calls_health h = { .hanging = NULL };

    for (const struct callee *to = TAILQ_FIRST(&c->all); to != NULL; to = TAILQ_NEXT(to, link)) {
        h.failing |= to->failing || to->kept > 0;
        if (hangs(to, now_ns))
            h.hanging = to->name;
        if (h.breaker == sluice_v1_RuleHealth_Breaker_CLOSED)
            h.breaker = to->breaker.state;
        if (to->breaker.until_ns > h.resumes_ns)
            h.resumes_ns = to->breaker.until_ns;
    }
    return h;
}

int calls_open(struct calls **ret, const struct calls_config *config)
{
    struct calls *c = calloc(1, sizeof *c);
    int e;

    if (c == NULL)
        return -ENOMEM;
    c->config = *config;
    TAILQ_INIT(&c->all);
    TAILQ_INIT(&c->functions.spare);
    e = transfer_pool_open(&c->functions.pool, config->wake != NULL ? config->wake->fd : -1);
    if (e < 0)
        calls_close(c);
    else
        *ret = c;
    return e;
}

void calls_close(struct calls *c)
{
    if (c == NULL)
        return;
    assert(c->waiting == 0);
    for (struct callee *to = TAILQ_FIRST(&c->all), *next; to != NULL; to = next) {
        next = TAILQ_NEXT(to, link);
        to->driver->close(to);
    }
    transfer_pool_close(&c->functions.pool);
    free(c);
}
