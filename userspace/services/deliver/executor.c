/*
 * executor.c - runs all executions of one rule on one thread.
 *
 * An execution that waits is an entry in a heap of timers. New ones begin only while the functions
 * keep up, so a backlog stays in the log, where no time limit runs. A runner that stops drops its
 * executions, and the next one begins them again with the same keys.
 *
 * Thread:  that of runner.executor. It ends after a minute without work.
 * Memory:  flow_spec.executions. None begins while they hold WEIGHT_MAX. Those that have begun may
 *          grow, until the large ones fail at EVICT_BYTES.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/utf8.h"
#include "deliver/flow/task_target.h"
#include "deliver/lane.h"
#include "deliver/target/attempt.h"
#include "event/event_envelope.h"
#include "proto/event.pb.h"

#define OUTCOME(name) sluice_v1_RuleStep_Outcome_##name

#define WAITING_MAX  256u /* calls that are not sent yet; then no execution begins */
#define WEIGHT_MAX   (128u << 20)
#define EVICT_BYTES  (512u << 20)
#define SMALL_BYTES  (16u << 10)     /* an execution with less data is never evicted */
#define TURN_MAX     64u             /* executions that begin in one turn */
#define TURN_NS      (5 * NS_PER_MS) /* then calls and the runner get their turn */
#define SYMBOL_SLOTS 4096u
#define IDLE_NS      (60 * NS_PER_S)
#define SPARE_TRACES 1000u /* beyond the rule's sample; one is added each second */

struct executor {
    struct runner *runner;
    struct calls *calls;
    struct task_target *task[RULE_TARGETS_MAX]; /* NULL: there is none */
    struct execution_list ready, ended;
    struct execution **heap; /* those that run, by due_ns */
    uint32_t running, heap_room;
    size_t running_bytes;                   /* their weights */
    struct execution *symbol[SYMBOL_SLOTS]; /* with `ordered`: the first one of each symbol */
    uint64_t pace_ns, busy_ns, traces_ns;   /* monotonic */
    bool has_yielded;                       /* the last one that has run has more to compute */
    int error;

    struct role_wait role_wait;
    uint64_t limit_ns; /* of each execution; known from the first call on */

    /* For the runner, at the next exchange(). */
    sluice_v1_RuleCounts counts;
    ssize_t grown_bytes;
    struct step *steps;
    bool last_has_failed, hangs;
    char failure[TARGET_ERROR_BYTES];

    struct event_view view;
    struct buffer input;
    char region[64], account[64]; /* of the envelope, for the context object */
};

/* --- timers ----------------------------------------------------------------------------------- */

static void heap_put(struct executor *e, uint32_t at, struct execution *x)
{
    e->heap[at] = x;
    x->heap_at = at;
}

static void set_due(struct executor *e, struct execution *x, uint64_t due_ns)
{
    uint32_t at = x->heap_at;

    x->due_ns = due_ns;
    for (; at > 0 && e->heap[(at - 1) / 2]->due_ns > due_ns; at = (at - 1) / 2)
        heap_put(e, at, e->heap[(at - 1) / 2]);
    for (uint32_t child; (child = 2 * at + 1) < e->running; at = child) {
        child += child + 1 < e->running && e->heap[child + 1]->due_ns < e->heap[child]->due_ns;
        if (e->heap[child]->due_ns >= due_ns)
            break;
        heap_put(e, at, e->heap[child]);
    }
    heap_put(e, at, x);
}

static int heap_make_room(struct executor *e)
{
    const uint32_t room = 2 * e->running + 64;
    struct execution **more;

    if (e->running < e->heap_room)
        return 0;
    more = realloc(e->heap, room * sizeof(struct execution *));
    if (more == NULL)
        return -ENOMEM;
    e->heap = more;
    e->heap_room = room;
    return 0;
}

static void heap_remove(struct executor *e, const struct execution *x)
{
    struct execution *last = e->heap[--e->running];

    if (last == x)
        return;
    heap_put(e, x->heap_at, last);
    set_due(e, last, last->due_ns);
}

/* --- the order of a symbol -------------------------------------------------------------------- */

static struct execution **first_of_symbol(struct executor *e, const struct execution *x)
{
    struct execution **link = &e->symbol[x->item->symbol_hash % SYMBOL_SLOTS];

    while (*link != NULL && (*link)->item->symbol_hash != x->item->symbol_hash)
        link = &(*link)->next_symbol;
    return link;
}

/* Returns false if it has to wait for an earlier one. */
static bool take_turn(struct executor *e, struct execution *x)
{
    struct execution **first = first_of_symbol(e, x);

    if (*first == NULL) {
        *first = x->last_follower = x;
        return true;
    }
    (*first)->last_follower->follower = x;
    (*first)->last_follower = x;
    return false;
}

static void pass_turn(struct executor *e, struct execution *x)
{
    struct execution **first = first_of_symbol(e, x), *next = x->follower;

    assert(*first == x);
    *first = next != NULL ? next : x->next_symbol;
    if (next == NULL)
        return;
    next->next_symbol = x->next_symbol;
    next->last_follower = x->last_follower;
    STAILQ_INSERT_TAIL(&e->ready, next, link);
}

/* --- the interpreter's host ------------------------------------------------------------------- */

static void on_call(void *context, struct asl_call *call)
{
    struct execution *x = context;

    x->executor->limit_ns = call->last_ns - x->end.begun_ns;
    calls_begin(x->executor->calls, call, &x->origin);
}

static void on_cancel(void *context, struct asl_call *call)
{
    calls_cancel(((struct execution *)context)->executor->calls, call);
}

static void on_step(void *context, const struct asl_step *step)
{
    struct execution *x = context;

    history_add(&x->history, step, x->end.begun_ns);
    x->executor->counts.caught += step->is_caught;
    x->has_errors |= step->kind == ASL_STEP_FAILED;
    if (step->kind == ASL_STEP_FAILED && strcmp(step->type, "Task") == 0) {
        x->executor->counts.failures++;
        x->end.attempts = step->attempt;
    }
}

static void on_answer(void *context, const char *failure)
{
    struct execution *x = context;
    struct executor *e = x->executor;

    set_due(e, x, 0);
    if (failure != NULL)
        snprintf(e->failure, sizeof e->failure, "%s", failure);
}

static void on_held(void *context, const char *failure, bool is_suspect)
{
    struct execution *x = context;

    x->was_held |= !is_suspect;
    if (failure == NULL)
        return;
    x->executor->counts.failures++;
    snprintf(x->executor->failure, sizeof x->executor->failure, "%s", failure);
}

/* --- traces ----------------------------------------------------------------------------------- */

/* A rule with few events has the traces of all of them. */
static bool take_spare_trace(struct executor *e, uint64_t now_ns)
{
    const uint64_t full_ns = e->traces_ns > now_ns ? e->traces_ns : now_ns;

    if (e->runner->definition.trace == 0 || full_ns - now_ns >= SPARE_TRACES * NS_PER_S)
        return false;
    e->traces_ns = full_ns + NS_PER_S;
    return true;
}

/* Returns NULL without memory. */
static struct step *step_of(struct executor *e, const struct execution *x,
                            sluice_v1_RuleStep_Outcome outcome)
{
    struct step *s = step_make(e->runner, &x->end, outcome, x->is_redriven);

    if (s == NULL || (s->history = history_compress(&x->history)) == NULL) {
        steps_free(s);
        return NULL;
    }
    s->message.is_execution = true;
    s->message.places[s->message.places_count++] = x->item->place;
    return s;
}

/* Records an execution that takes long, at ever longer intervals, if it has made further steps. */
static void tell_running(struct executor *e, struct execution *x, uint64_t now_ns)
{
    struct step *s;

    x->tell_ns = now_ns + 2 * (now_ns - x->started_ns);
    if (x->history.steps == x->told_steps || !take_spare_trace(e, now_ns) ||
        (s = step_of(e, x, OUTCOME(RUNNING))) == NULL)
        return;
    x->told_steps = x->history.steps;
    s->next = e->steps;
    e->steps = s;
}

/* --- an execution ----------------------------------------------------------------------------- */

static size_t held_bytes(const struct executor *e)
{
    return e->running_bytes + calls_bytes(e->calls);
}

/* After each run. */
static void weigh(struct executor *e, struct execution *x)
{
    size_t weight = sizeof *x + x->item->bytes + x->history.room;

    weight += x->asl != NULL ? asl_held_bytes(x->asl) : 0;
    weight += x->output != NULL ? strlen(x->output) : 0;
    weight += x->step != NULL ? sizeof *x->step + x->step->history->bytes : 0;
    e->running_bytes -= x->weight;
    e->running_bytes += x->asl != NULL ? weight : 0;
    e->grown_bytes += x->is_redriven ? 0 : (ssize_t)weight - (ssize_t)x->weight;
    x->weight = weight;
}

static void take_outcome(struct executor *e, struct execution *x, const struct asl_outcome *o)
{
    x->end.failed = e->last_has_failed = !o->succeeded;
    if (o->succeeded && e->runner->definition.target[ROLE_ON_SUCCESS].is_there) {
        x->output = strndup(o->output.at, o->output.bytes);
        e->error = x->output != NULL ? e->error : -ENOMEM;
    }
    if (o->succeeded)
        return;
    snprintf(x->end.error, sizeof x->end.error, "%.80s%s%.*s%s%.*s", o->state,
             o->state[0] != '\0' ? ": " : "", o->error.bytes > 0 ? (int)o->error.bytes : INT32_MAX,
             o->error.bytes > 0 ? o->error.at : "failed", o->cause.bytes > 0 ? ": " : "",
             (int)o->cause.bytes, o->cause.bytes > 0 ? o->cause.at : "");
    utf8_make_plain(x->end.error);
    memcpy(e->failure, x->end.error, sizeof e->failure);
}

static void end(struct executor *e, struct execution *x, uint64_t now_ns)
{
    const struct rule_definition *d = &e->runner->definition;

    heap_remove(e, x);
    take_outcome(e, x, asl_outcome(x->asl));
    asl_free(x->asl);
    x->asl = NULL;
    rule_counts_add_execution(&e->counts, !x->end.failed, now_ns - x->started_ns);
    if (x->end.failed || x->has_errors || x->is_redriven || x->told_steps > 0 ||
        item_is_sampled(x->item, d->trace) || take_spare_trace(e, now_ns)) {
        x->step = step_of(e, x, x->end.failed ? OUTCOME(FAILED) : OUTCOME(DELIVERED));
        e->error = x->step != NULL ? e->error : -ENOMEM;
    }
    history_fini(&x->history);
    weigh(e, x);
    if (d->flow.ordered)
        pass_turn(e, x);
    if (e->error == 0) /* otherwise it stays unfinished */
        STAILQ_INSERT_TAIL(&e->ended, x, link);
}

/* If its time has run out after a wait for a function or for keys, the event is not at fault. */
static bool begins_again(struct executor *e, struct execution *x, uint64_t now_ns)
{
    if (!x->was_held || now_ns - x->started_ns < e->limit_ns)
        return false;
    x->was_held = false;
    heap_remove(e, x);
    asl_free(x->asl);
    x->asl = NULL;
    history_fini(&x->history);
    weigh(e, x);
    STAILQ_INSERT_TAIL(&e->ready, x, link);
    return true;
}

/* An execution's clock begins at the Unix time, and does not jump when that is set. */
static void run(struct executor *e, struct execution *x)
{
    const uint64_t now_ns = clock_monotonic_ns(), offset_ns = x->end.begun_ns - x->started_ns;
    uint64_t due_ns;

    x->end.ended_ns = x->origin.now_ns = now_ns + offset_ns;
    x->due_ns = x->due_ns > 0 ? x->due_ns : 1;
    due_ns = asl_run(x->asl, x->end.ended_ns);
    if (due_ns != ASL_ENDED && held_bytes(e) > EVICT_BYTES &&
        asl_held_bytes(x->asl) > SMALL_BYTES) {
        asl_evict(x->asl, "the rule's executions hold more than 512 MiB; lower its `executions`");
        due_ns = asl_run(x->asl, x->end.ended_ns);
    }
    e->has_yielded = due_ns == x->end.ended_ns;
    if (due_ns == ASL_ENDED) {
        if (asl_outcome(x->asl)->succeeded || !begins_again(e, x, now_ns))
            end(e, x, now_ns);
        return;
    }
    weigh(e, x);
    if (now_ns >= x->tell_ns)
        tell_running(e, x, now_ns);
    due_ns = due_ns - offset_ns < x->tell_ns ? due_ns - offset_ns : x->tell_ns;
    set_due(e, x, x->due_ns == 0 ? now_ns : due_ns); /* 0: a call was answered at once */
}

static void copy_member(struct executor *e, enum envelope_member member, char *ret, size_t bytes)
{
    const struct value v = envelope_value(&e->view, member);

    snprintf(ret, bytes, "%.*s", (int)v.bytes, v.text);
}

/* An event that cannot be read gives no input, so its execution fails. */
static void read_event(struct executor *e, struct execution *x)
{
    const struct runner *r = e->runner;
    const struct bus_config *config = r->host->config;
    const struct event_field *trace = &e->view.top[sluice_v1_Event_traceparent_tag];
    const struct item *it = x->item;

    x->origin = (struct call_origin){
        .context = x,
        .key = rule_event_key(cluster_hash_key(config->cluster), r->rule.name, ROLE_TARGET, it->key,
                              it->time_ns),
        .event = { .data = it->data, .bytes = it->bytes, .enrichment_bytes = it->enrichment_bytes },
    };
    buffer_reset(&e->input);
    if (event_view_init(&e->view, it->data, it->bytes, NULL, 0,
                        r->definition.is_alarm ? alarm_type_name
                                               : config->type_names(config->arg)) < 0)
        return;
    if (trace->data != NULL && trace->number == TRACE_PARENT_BYTES)
        memcpy(x->origin.traceparent, trace->data, TRACE_PARENT_BYTES);
    copy_member(e, ENVELOPE_REGION, e->region, sizeof e->region);
    copy_member(e, ENVELOPE_ACCOUNT, e->account, sizeof e->account);
    (void)template_put_event(&e->input, &e->view, r->definition.target[ROLE_TARGET].spec.shape);
}

static int start(struct executor *e, struct execution *x)
{
    static const struct asl_host host = { on_call, on_cancel, on_step };
    char name[ATTEMPT_KEY_BYTES];
    struct asl_start s = { .host = &host,
                           .context = x,
                           .machine_name = e->runner->rule.name,
                           .region = e->region,
                           .account = e->account,
                           .now_ns = clock_unix_ns(),
                           .timeout_ns = FLOW_TIMEOUT_S * NS_PER_S };

    read_event(e, x);
    s.input = (struct asl_text){ buffer_text(&e->input), e->input.bytes };
    s.name = attempt_key(name, x->origin.key);
    if (e->input.failed || heap_make_room(e) < 0 ||
        asl_start(&x->asl, e->runner->definition.flow.machine, &s) < 0)
        return -ENOMEM;
    x->executor = e;
    x->started_ns = clock_monotonic_ns();
    x->tell_ns = x->started_ns + NS_PER_S;
    x->end = (struct ending){ .role = ROLE_TARGET, .attempts = 1, .begun_ns = s.now_ns };
    heap_put(e, e->running++, x);
    set_due(e, x, x->started_ns);
    e->counts.executions_started++;
    e->running_bytes += x->weight;
    run(e, x);
    return 0;
}

/* --- the runner's side, with its lock --------------------------------------------------------- */

/* Most executions leave nothing for a lane to do. But with `ordered`, none may be finished before
 * an earlier one of its symbol, or a restart would repeat only the earlier one. */
static void hand_over(struct runner *r, struct execution *x)
{
    struct lane *l = &r->lane[x->item->symbol_hash % r->definition.concurrency];

    if (x->is_redriven) {
        x->is_back = true;
        pthread_cond_broadcast(&r->changed);
    } else if (x->step == NULL && x->output == NULL &&
               (!r->definition.flow.ordered || l->first == NULL)) {
        r->counts.delivered++;
        executions_finish(r, x);
    } else {
        lane_append(l, x->item);
        lane_start(l, lane_main);
        pthread_cond_signal(&l->work);
    }
}

static void report(struct executor *e, uint64_t now_ns)
{
    const struct calls_health health = calls_health(e->calls);
    struct runner *r = e->runner;

    r->executions->admitted_bytes += (size_t)e->grown_bytes;
    e->grown_bytes = 0;
    /* While the log takes no steps, only the ends of executions are kept. */
    if (r->steps_n < RUNNER_STEPS_MAX / 2)
        runner_add_steps(r, e->steps);
    else
        steps_free(e->steps);
    e->steps = NULL;
    for (struct execution *x = STAILQ_FIRST(&e->ended), *next; x != NULL; x = next) {
        next = STAILQ_NEXT(x, link);
        hand_over(r, x);
    }
    STAILQ_INIT(&e->ended);
    rule_counts_add(&r->counts, &e->counts);
    e->counts = (sluice_v1_RuleCounts){ 0 };
    if (health.hanging != NULL && !e->hangs)
        snprintf(e->failure, sizeof e->failure,
                 "%.64s: its calls hang, and none has been answered for seconds", health.hanging);
    e->hangs = health.hanging != NULL;
    if (e->failure[0] != '\0')
        runner_note(r, e->failure);
    e->failure[0] = '\0';
    r->failing[ROLE_TARGET] = health.failing || e->hangs || e->last_has_failed;
    if (e->role_wait.why[0] != '\0') {
        runner_note(r, e->role_wait.why);
        r->failing[ROLE_TARGET] = true;
    }
    if (health.resumes_ns > now_ns && health.resumes_ns != r->breaker[ROLE_TARGET].until_ns)
        r->resumes_ns = clock_unix_ns() + (health.resumes_ns - now_ns);
    r->breaker[ROLE_TARGET] =
        (struct breaker){ .state = health.breaker, .until_ns = health.resumes_ns };
}

static void line_up(struct executor *e, struct execution *x)
{
    if (!e->runner->definition.flow.ordered || take_turn(e, x))
        STAILQ_INSERT_TAIL(&e->ready, x, link);
}

/* Returns whether it has taken any. */
static bool admit(struct executor *e)
{
    struct runner *r = e->runner;
    struct executions *all = r->executions;
    const bool is_ready = STAILQ_EMPTY(&e->ready);
    size_t bytes = 0;
    struct execution *x;

    while ((x = STAILQ_FIRST(&all->redriven)) != NULL) {
        STAILQ_REMOVE_HEAD(&all->redriven, link);
        line_up(e, x);
    }
    for (unsigned n = 0;
         is_ready && n < TURN_MAX && (x = STAILQ_FIRST(&all->inbox)) != NULL &&
         all->admitted < r->definition.flow.executions && all->admitted_bytes < WEIGHT_MAX;
         n++) {
        STAILQ_REMOVE_HEAD(&all->inbox, link);
        x->weight = sizeof *x + x->item->bytes;
        all->admitted++;
        all->admitted_bytes += x->weight;
        bytes += sizeof *x->item + x->item->bytes;
        line_up(e, x);
    }
    runner_unqueue(r, bytes);
    return bytes > 0;
}

/* --- the thread ------------------------------------------------------------------------------- */

/* Returns false if some that are due have to wait for the next turn. Then none begins, because
 * executions that compute for long would share the thread until all of them are out of time. */
static bool run_due(struct executor *e, uint64_t now_ns)
{
    while (e->running > 0 && e->heap[0]->due_ns <= now_ns) {
        if (clock_monotonic_ns() - now_ns > TURN_NS)
            return false;
        run(e, e->heap[0]);
    }
    return true;
}

/* Returns the time at which the next one may begin, or UINT64_MAX. */
static uint64_t start_ready(struct executor *e, uint64_t now_ns)
{
    struct execution *x;

    if (role_wait_holds(&e->role_wait))
        return UINT64_MAX;
    for (unsigned n = 0; e->error == 0 && (x = STAILQ_FIRST(&e->ready)) != NULL &&
                         calls_waiting(e->calls) < WAITING_MAX && held_bytes(e) < WEIGHT_MAX;
         n++) {
        if (n == TURN_MAX || e->pace_ns > now_ns)
            return e->pace_ns;
        (void)lane_pace(&e->pace_ns, e->runner->definition.rate, 1, now_ns);
        STAILQ_REMOVE_HEAD(&e->ready, link);
        if (start(e, x) < 0)
            e->error = -ENOMEM;
        if (STAILQ_EMPTY(&e->ready) || e->has_yielded)
            return 0; /* the inbox may have more, or this one is still growing */
    }
    return UINT64_MAX;
}

/* Returns false if the thread is to end. */
static bool do_work(struct executor *e)
{
    struct runner *r = e->runner;
    const uint64_t now_ns = clock_monotonic_ns();
    uint64_t until_ns;
    bool keeps_up, has_taken, yields;

    wake_prepare(&r->executions->wake);
    for (unsigned i = TARGET_ROLES; i < RULE_TARGETS_MAX && e->task[i] != NULL; i++)
        task_target_collect(e->task[i]);
    keeps_up = run_due(e, now_ns);
    e->busy_ns = e->running > 0 || !STAILQ_EMPTY(&e->ended) ? now_ns : e->busy_ns;
    pthread_mutex_lock(&r->lock);
    report(e, now_ns);
    has_taken = admit(e);
    yields = r->yields;
    pthread_mutex_unlock(&r->lock);
    if (atomic_load(&r->stop) || e->error < 0 ||
        (e->running == 0 && STAILQ_EMPTY(&e->ready) && (yields || now_ns - e->busy_ns >= IDLE_NS)))
        return false;
    until_ns = keeps_up ? start_ready(e, now_ns) : 0;
    if (has_taken || !STAILQ_EMPTY(&e->ended))
        until_ns = 0;
    if (e->running > 0 && e->heap[0]->due_ns < until_ns)
        until_ns = e->heap[0]->due_ns;
    calls_wait(e->calls, until_ns < now_ns + NS_PER_S ? until_ns : now_ns + NS_PER_S);
    wake_done(&r->executions->wake);
    wake_drain(&r->executions->wake);
    return true;
}

static int open_calls(struct executor *e)
{
    struct runner *r = e->runner;
    const struct rule_definition *d = &r->definition;
    const struct bus_config *bus = r->host->config;
    const struct calls_config config = { .rules = &bus->config->rules,
                                         .rule = r->rule.name,
                                         .breaker = d->target[ROLE_TARGET].breaker,
                                         .budget = r->host->connections,
                                         .wake = &r->executions->wake,
                                         .stop = &r->stop,
                                         .role_wait = &e->role_wait,
                                         .on_answer = on_answer,
                                         .on_held = on_held };
    int result = calls_open(&e->calls, &config);

    for (unsigned i = TARGET_ROLES; i < RULE_TARGETS_MAX && d->target[i].is_there && result == 0;
         i++) {
        const struct rule_target *t = &d->target[i];
        const struct task_target_config task = {
            .name = t->name,
            .rule = config.rule,
            .spec = &t->spec,
            .host = &r->host->targets,
            .breaker = t->breaker,
            .model = { .timeout_ns = t->retry.timeout_ms * NS_PER_MS,
                       .placed = r->rule.placed,
                       .hash_key = cluster_hash_key(bus->cluster) },
            .threads = t->spec.serial ? 1 : d->concurrency,
            .budget = config.budget,
            .wake = config.wake,
            .arg = bus->arg,
            .type_names = bus->type_names,
        };

        result = task_target_open(&e->task[i], e->calls, &task);
    }
    return result;
}

/* Returns 0 or a negative errno. */
static int execute(struct executor *e)
{
    STAILQ_INIT(&e->ready);
    STAILQ_INIT(&e->ended);
    e->busy_ns = clock_monotonic_ns();
    e->error = open_calls(e);
    while (e->error == 0 && do_work(e)) {
    }
    for (uint32_t i = 0; i < e->running; i++) {
        asl_free(e->heap[i]->asl);
        e->heap[i]->asl = NULL;
    }
    calls_close(e->calls);
    steps_free(e->steps);
    buffer_fini(&e->input);
    free(e->heap);
    return e->error;
}

void executor_main(void *lane)
{
    struct lane *l = lane;
    struct runner *r = l->runner;
    struct executor *e = calloc(1, sizeof *e);
    int result = -ENOMEM;

    (void)setpriority(PRIO_PROCESS, (id_t)gettid(), BUS_NICE);
    if (e != NULL) {
        e->runner = r;
        pthread_mutex_lock(&r->lock);
        e->last_has_failed = r->failing[ROLE_TARGET];
        pthread_mutex_unlock(&r->lock);
        result = execute(e);
    }
    free(e);
    pthread_mutex_lock(&r->lock);
    r->breaker[ROLE_TARGET] = (struct breaker){ 0 };
    if (result < 0)
        lane_begin_again(l, result == -ENOMEM ? "the node has no memory for an execution"
                                              : "the node has no file descriptors for executions");
    pthread_mutex_unlock(&r->lock);
    lane_end(l); /* for events that come meanwhile, runner_tend() starts another thread */
}
