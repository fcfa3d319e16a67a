/*
 * state.c - takes a branch through a state: its input, its work, its result or error, its output.
 */
#include <assert.h>
#include <math.h>
#include <stdio.h>
#include <xxhash.h>

#include "base/clock.h"
#include "deliver/flow/language/execution.h"
#include "deliver/flow/language/lambda.h"

/* With this many branches, a Map state runs one item at a time, so nested ones do not multiply. */
#define BRANCHES_MANY 400u

/* The buffers of a turn. A stage's result may be a part of an earlier stage's. */
enum { FOR_INPUT, FOR_PARAMETERS, FOR_RESULT, FOR_SELECTOR, FOR_MERGED, FOR_OUTPUT };

static struct asl_text evaluate(struct asl_turn *t, const struct asl_expression *x,
                                struct asl_text input, int stage)
{
    return asl_evaluate(&t->e, x, input, &t->buffer[stage]);
}

static struct buffer *emptied(struct asl_turn *t, int stage)
{
    t->buffer[stage].bytes = 0;
    return &t->buffer[stage];
}

static struct asl_text effective_input(struct asl_turn *t)
{
    return evaluate(t, t->b->state->input, asl_value_text(t->b->input), FOR_INPUT);
}

static bool size_check(struct asl_turn *t, size_t bytes, const char *what)
{
    if (bytes > ASL_DATA_BYTES_MAX)
        asl_fail(&t->e, ASL_DATA_LIMIT, "the %s of the state \"%s\" is longer than %u KiB", what,
                 t->b->state->name, ASL_DATA_BYTES_MAX >> 10);
    return asl_spend(&t->e, bytes);
}

/* Seconds, TimeoutSeconds and MaxConcurrency, or what their paths select. */
static int64_t integer_get(struct asl_turn *t, const struct asl_expression *x,
                           struct asl_text input, int64_t least, int64_t if_absent)
{
    struct asl_text v = x != NULL ? evaluate(t, x, input, FOR_RESULT) : ASL_NONE;
    struct asl_text digits = v;
    int64_t n;

    if (v.at == NULL)
        return if_absent;
    /* AWS also takes digits in a string. */
    if (asl_kind(v) == VALUE_TEXT && strspn(v.at + 1, "0123456789") == v.bytes - 2)
        digits = (struct asl_text){ v.at + 1, v.bytes - 2 };
    if (asl_integer(digits, false, &n) && n >= least && n <= ASL_SECONDS_MAX)
        return n;
    asl_fail(&t->e, ASL_RUNTIME, "%s selects %.*s, which is no integer from %d to %d", x->field,
             ASL_SHOWN(v), (int)least, ASL_SECONDS_MAX);
    return if_absent;
}

static void wait_for(struct asl_turn *t, enum asl_phase phase, uint64_t wait_ns)
{
    asl_trace(t, t->b, (struct asl_step){ .kind = ASL_STEP_WAITING, .wait_ns = wait_ns });
    asl_branch_wait(t->b, phase, t->now_ns + wait_ns);
}

/* --- leaving a state -------------------------------------------------------------------------- */

/* Goes on to the next state, or ends the branch if there is none. */
static void leave(struct asl_turn *t, struct asl_text output, const struct asl_state *next,
                  bool is_caught)
{
    struct asl_branch *b = t->b, *parent = b->parent;
    struct asl_value *v;

    if (!size_check(t, output.bytes, "output") || !(v = asl_value_new(t->x, output, b->input)))
        return;
    asl_trace(t, b,
              (struct asl_step){ .kind = ASL_STEP_EXITED, .is_caught = is_caught, .data = output });
    if (next != NULL) {
        asl_value_drop(t->x, &b->input);
        b->input = v;
        b->state = next;
        asl_branch_wake(b, PHASE_ENTER);
    } else if (parent == NULL) {
        t->x->output = v;
    } else {
        parent->fork->output[b->index] = v;
        parent->fork->output_bytes += v->bytes + 1;
        asl_branch_free(t, b);
        asl_branch_wake(t->b = parent, PHASE_FORKED);
    }
}

static struct asl_text merged(struct asl_turn *t, const struct asl_path *p, struct asl_text result)
{
    struct asl_text input = asl_value_text(t->b->input);

    if (p == NULL || t->e.failed)
        return input;
    return asl_path_set(&t->e, p, input, result, &t->buffer[FOR_MERGED]);
}

static void finish(struct asl_turn *t, struct asl_text result)
{
    const struct asl_state *s = t->b->state;

    result = merged(t, s->result_path, evaluate(t, s->selector, result, FOR_SELECTOR));
    leave(t, evaluate(t, s->output, result, FOR_OUTPUT), s->next, false);
}

/* --- Task ------------------------------------------------------------------------------------- */

static void call_begin(struct asl_turn *t, struct asl_text input, struct asl_text parameters)
{
    struct asl_branch *b = t->b;
    int64_t timeout_s = integer_get(t, b->state->seconds, input, 1, ASL_TASK_TIMEOUT_S);

    b->call = (struct asl_call){ .task = &b->state->task,
                                 .key = b->key,
                                 .attempt = b->attempt,
                                 .deadline_ns = t->now_ns + (uint64_t)timeout_s * NS_PER_S,
                                 .last_ns = t->x->deadline_ns };
    if (t->e.failed || !asl_call_fill(&t->e, &b->call, parameters, emptied(t, FOR_RESULT)) ||
        !size_check(t, b->call.payload.bytes, "payload"))
        return;
    asl_trace(t, b, (struct asl_step){ .kind = ASL_STEP_CALLED, .data = b->call.payload });
    asl_branch_wait(b, PHASE_CALLING, ASL_NEVER);
    t->x->host->on_call(t->x->context, &b->call);
    b->due_ns = b->call.deadline_ns;
}

static void call_time_out(struct asl_turn *t)
{
    t->b->phase = PHASE_FAILED;
    t->x->host->on_cancel(t->x->context, &t->b->call);
    asl_fail(&t->e, ASL_TIMEOUT, "the task \"%s\" got no answer within its TimeoutSeconds",
             t->b->state->name);
}

static void result_read(struct asl_turn *t, struct asl_text body, bool wrapped)
{
    struct buffer *json = emptied(t, FOR_INPUT), *whole = emptied(t, FOR_RESULT);
    struct text_fault fault;

    if (body.bytes == 0)
        body = ASL_TEXT("null");
    if (asl_data_read(json, body, &fault) == -EINVAL)
        asl_fail(&t->e, "Sluice.InvalidResult", "the answer is not JSON: %u:%u: %s", fault.line,
                 fault.column, fault.sentence);
    if (wrapped)
        asl_result_put(whole, &t->b->call, asl_text_in(json));
    if (asl_fits(&t->e, json) && asl_fits(&t->e, whole))
        finish(t, asl_text_in(wrapped ? whole : json));
}

static void call_end(struct asl_turn *t)
{
    struct asl_branch *b = t->b;
    struct asl_value *answer = b->answer, *error = b->error;
    struct asl_text body = asl_value_text(answer);

    b->answer = b->error = NULL;
    asl_spend(&t->e, 8 * body.bytes);
    if (b->phase == PHASE_FAILED)
        asl_fail_with(&t->e, asl_value_text(error), body);
    else
        result_read(t, body, b->phase == PHASE_RETURNED && b->call.task->kind == ASL_LAMBDA_INVOKE);
    asl_value_drop(t->x, &answer);
    asl_value_drop(t->x, &error);
}

/* --- Parallel and Map ------------------------------------------------------------------------- */

static void fork_begin(struct asl_turn *t, struct asl_text input)
{
    struct asl_branch *b = t->b;
    const struct asl_state *s = b->state;
    struct asl_text items = evaluate(t, s->items, input, FOR_SELECTOR);
    int64_t limit = integer_get(t, s->concurrency, input, 0, 0);
    size_t count = s->scopes;
    struct asl_fork *f;

    if (s->type == ASL_MAP && asl_kind(items) == VALUE_LIST)
        count = asl_count(items);
    else if (s->type == ASL_MAP && !t->e.failed)
        asl_fail(&t->e, ASL_RUNTIME, "the items of a Map state must be a list, not %.*s",
                 ASL_SHOWN(items));
    if (!size_check(t, input.bytes, "input") ||
        !(f = b->fork = asl_held_alloc(t->x, sizeof *f + count * sizeof f->output[0])))
        return;
    f->count = f->concurrency = (uint32_t)count;
    f->input = asl_value_new(t->x, input, b->input);
    if (s->type == ASL_MAP) {
        f->items = asl_value_new(t->x, items, b->input);
        f->item.whole = asl_value_text(f->items);
        f->concurrency = limit > 0 && limit < ASL_MAP_CONCURRENCY_MAX ? (uint32_t)limit
                                                                      : ASL_MAP_CONCURRENCY_MAX;
    }
    asl_branch_wake(b, PHASE_FORKED);
}

static void child_start(struct asl_turn *t, struct asl_fork *f)
{
    const struct asl_state *s = t->b->state;
    struct asl_text input = asl_value_text(f->input);

    if (s->type == ASL_MAP) {
        asl_entry_next(&f->item);
        t->item = f->item.value;
        input = s->item_selector ? evaluate(t, s->item_selector, input, FOR_PARAMETERS) : t->item;
        t->item = ASL_NONE;
    }
    if (size_check(t, input.bytes, "item"))
        (void)asl_branch_new(t->x, t->b, &s->scope[s->type == ASL_MAP ? 0 : f->started],
                             asl_value_new(t->x, input, f->input));
}

static void fork_go_on(struct asl_turn *t)
{
    struct asl_fork *f = t->b->fork;
    bool held_back = t->b->state->type == ASL_MAP && f->running > 0 &&
                     (t->x->branches >= BRANCHES_MANY || t->x->held_bytes > ASL_HELD_BYTES_MAX / 4);
    struct buffer *list = emptied(t, FOR_RESULT);

    if (f->output_bytes > ASL_DATA_BYTES_MAX) {
        size_check(t, f->output_bytes, "result");
    } else if (f->started < f->count && f->running < f->concurrency && !held_back) {
        child_start(t, f);
    } else if (f->running > 0) {
        asl_branch_wait(t->b, PHASE_FORKED, ASL_NEVER);
    } else {
        buffer_put(list, "[", 1);
        for (uint32_t i = 0; i < f->count; i++) {
            asl_comma_put(list);
            asl_put(list, asl_value_text(f->output[i]));
        }
        buffer_put(list, "]", 1);
        asl_fork_free(t, t->b);
        if (asl_fits(&t->e, list))
            finish(t, asl_text_in(list));
    }
}

/* --- the other states ------------------------------------------------------------------------- */

static void choose(struct asl_turn *t, struct asl_text input)
{
    const struct asl_state *s = t->b->state;
    const struct asl_transition *rule = s->choices;

    while (rule != NULL && !asl_condition_holds(&t->e, rule->condition, input))
        rule = rule->next;
    if (rule == NULL && s->next == NULL)
        asl_fail(&t->e, "States.NoChoiceMatched",
                 "no rule of the state \"%s\" matches, and it has no Default", s->name);
    leave(t, evaluate(t, s->output, input, FOR_OUTPUT), rule != NULL ? rule->to : s->next, false);
}

static void wait_begin(struct asl_turn *t, struct asl_text input)
{
    const struct asl_state *s = t->b->state;
    __int128 wait_ns = (__int128)integer_get(t, s->seconds, input, 0, 0) * NS_PER_S, until_ns;
    struct asl_text until = s->timestamp ? evaluate(t, s->timestamp, input, FOR_RESULT) : ASL_NONE;

    if (asl_timestamp(until, &until_ns))
        wait_ns = until_ns > t->now_ns ? until_ns - t->now_ns : 0;
    else if (until.at != NULL)
        asl_fail(&t->e, ASL_RUNTIME, "TimestampPath selects %.*s, which is no timestamp",
                 ASL_SHOWN(until));
    if (wait_ns > (__int128)INT32_MAX * NS_PER_S)
        asl_fail(&t->e, ASL_RUNTIME, "the wait is longer than %d seconds", INT32_MAX);
    if (!t->e.failed)
        wait_for(t, PHASE_WAITED, (uint64_t)wait_ns);
}

static struct asl_text plain_get(struct asl_turn *t, const struct asl_expression *x,
                                 struct asl_text input, int stage)
{
    struct asl_text v = x != NULL ? evaluate(t, x, input, FOR_RESULT) : ASL_NONE;
    struct buffer *plain = emptied(t, stage);

    if (asl_kind(v) == VALUE_TEXT)
        asl_plain_put(plain, v);
    else if (v.at != NULL)
        asl_fail(&t->e, ASL_RUNTIME, "%s selects %.*s, which is no string", x->field, ASL_SHOWN(v));
    return asl_text_in(plain);
}

static void attempt(struct asl_turn *t)
{
    const struct asl_state *s = t->b->state;
    struct asl_text input, parameters, error;

    if (++t->x->transitions > ASL_TRANSITIONS_MAX)
        asl_fail(&t->e, ASL_RUNTIME,
                 "the execution has made %u transitions; it may be in a loop without an end",
                 ASL_TRANSITIONS_MAX);
    input = effective_input(t);
    parameters = evaluate(t, s->parameters, input, FOR_PARAMETERS);
    if (t->e.failed)
        return;
    if (s->type == ASL_TASK) {
        call_begin(t, input, parameters);
    } else if (s->type == ASL_CHOICE) {
        choose(t, input);
    } else if (s->type == ASL_WAIT) {
        wait_begin(t, input);
    } else if (s->type == ASL_FAIL) {
        error = plain_get(t, s->error, input, FOR_SELECTOR);
        asl_fail_with(&t->e, error, plain_get(t, s->cause, input, FOR_MERGED));
    } else if (s->type == ASL_PARALLEL || s->type == ASL_MAP) {
        fork_begin(t, parameters);
    } else {
        finish(t, parameters);
    }
}

static void enter(struct asl_turn *t)
{
    struct asl_branch *b = t->b;
    uint64_t visit = b->counter[b->state->index]++;

    b->key = XXH3_64bits_withSeed(b->state->name, strlen(b->state->name), b->branch_key + visit);
    b->entered_ns = t->now_ns;
    b->phase = PHASE_ATTEMPT;
    b->attempt = 1;
    b->draws = 0;
    memset(b->counter + b->scope->states, 0, b->state->retriers * sizeof b->counter[0]);
    asl_trace(t, b,
              (struct asl_step){ .kind = ASL_STEP_ENTERED, .data = asl_value_text(b->input) });
}

/* --- errors ----------------------------------------------------------------------------------- */

/* As on AWS, nothing handles States.Runtime, and States.TaskFailed stands for all but a timeout. */
static bool names(struct asl_text errors, struct asl_text quoted)
{
    if (asl_same(quoted, ASL_TEXT("\"" ASL_RUNTIME "\"")))
        return false;
    for (struct asl_entry entry = { .whole = errors }; asl_entry_next(&entry);) {
        if (asl_same(entry.value, quoted) || asl_same(entry.value, ASL_TEXT("\"States.ALL\"")) ||
            (asl_same(entry.value, ASL_TEXT("\"States.TaskFailed\"")) &&
             !asl_same(quoted, ASL_TEXT("\"" ASL_TIMEOUT "\""))))
            return true;
    }
    return false;
}

static bool handles(struct asl_turn *t, struct asl_text errors, struct asl_text quoted)
{
    t->e.work += errors.bytes;
    return names(errors, quoted);
}

bool asl_call_handles(const struct asl_call *call, const char *error)
{
    char text[ASL_ERROR_BYTES_MAX + 3];
    const struct asl_text quoted = { text, (size_t)snprintf(text, sizeof text, "\"%.*s\"",
                                                            (int)ASL_ERROR_BYTES_MAX, error) };

    for (const struct asl_branch *b = (const struct asl_branch *)call; b != NULL; b = b->parent) {
        for (uint32_t i = 0; i < b->state->retriers; i++) {
            if (names(b->state->retrier[i].errors, quoted))
                return true;
        }
        for (const struct asl_transition *c = b->state->catchers; c != NULL; c = c->next) {
            if (names(c->errors, quoted))
                return true;
        }
    }
    return false;
}

/* Only the first retrier that names the error counts, even if it has no attempts left. */
static bool retried(struct asl_turn *t, struct asl_text quoted)
{
    const struct asl_state *s = t->b->state;

    for (uint32_t i = 0; i < s->retriers; i++) {
        const struct asl_retrier *r = &s->retrier[i];
        uint16_t *uses = &t->b->counter[t->b->scope->states + i];
        double wait_s;

        if (!handles(t, r->errors, quoted))
            continue;
        if (*uses >= r->attempts_max)
            return false;
        wait_s =
            fmin((double)r->interval_s * pow(r->backoff_rate, (*uses)++), (double)r->delay_s_max);
        if (r->jitter)
            wait_s *= (double)(asl_random(&t->e) >> 11) * 0x1p-53;
        t->e.failed = false;
        wait_for(t, PHASE_ATTEMPT, (uint64_t)(wait_s * 1e3) * NS_PER_MS);
        t->b->attempt++;
        return true;
    }
    return false;
}

/* Retries or catches the error in this state. If it stays, or the catcher has a new one, the branch
 * has failed. */
static void handle(struct asl_turn *t)
{
    const struct asl_transition *catcher = t->b->state->catchers;
    struct buffer *quoted = emptied(t, FOR_SELECTOR), *info = emptied(t, FOR_RESULT);

    asl_string_put(quoted, asl_text_in(&t->e.error));
    if (retried(t, asl_text_in(quoted)))
        return;
    while (catcher != NULL && !handles(t, catcher->errors, asl_text_in(quoted)))
        catcher = catcher->next;
    if (catcher == NULL)
        return;
    buffer_put_text(info, "{\"Error\":");
    asl_put(info, asl_text_in(quoted));
    buffer_put_text(info, ",\"Cause\":");
    asl_string_put(info, asl_text_in(&t->e.cause));
    buffer_put(info, "}", 1);
    t->e.failed = false;
    if (asl_fits(&t->e, quoted) && asl_fits(&t->e, info))
        leave(t, merged(t, catcher->result_path, asl_text_in(info)), catcher->to, true);
}

static void seed(struct asl_turn *t)
{
    t->e.seed[0] = t->x->seed;
    t->e.seed[1] = t->b->key;
    t->e.draws = &t->b->draws;
}

bool asl_step(struct asl_turn *t)
{
    if (t->b->phase == PHASE_ENTER)
        enter(t);
    seed(t);
    if (t->b->phase == PHASE_ATTEMPT)
        attempt(t);
    else if (t->b->phase == PHASE_WAITED)
        finish(t, effective_input(t));
    else if (t->b->phase == PHASE_CALLING)
        call_time_out(t);
    else if (t->b->phase == PHASE_FORKED)
        fork_go_on(t);
    else
        call_end(t);
    for (t->failed_state = t->b->state; t->e.failed;) {
        struct asl_branch *b = t->b;

        asl_fork_free(t, b);
        asl_trace(t, b,
                  (struct asl_step){ .kind = ASL_STEP_FAILED,
                                     .error = asl_text_in(&t->e.error),
                                     .cause = asl_text_in(&t->e.cause) });
        handle(t);
        if (!t->e.failed || b->parent == NULL)
            break;
        t->b = b->parent;
        asl_branch_free(t, b);
        seed(t);
    }
    return !t->e.failed;
}
