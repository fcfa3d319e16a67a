/*
 * execution.c - starts, runs and ends an execution, and takes the answers of its calls.
 */
#include <assert.h>
#include <stdlib.h>
#include <xxhash.h>

#include "base/clock.h"
#include "deliver/flow/language/execution.h"

/* After this much work, which takes about a millisecond, an execution lets others run. */
#define TURN_WORK (512u << 10)
#define STEP_WORK 1024u

int asl_start(struct asl_execution **ret, const struct asl_machine *m, const struct asl_start *s)
{
    const char *text[] = { s->machine_name ?: "flow", s->name ?: "", s->region ?: "us-east-1",
                           s->account ?: "000000000000" };
    uint64_t timeout_ns = (uint64_t)m->timeout_s * NS_PER_S;
    size_t bytes = strlen(text[0]) + strlen(text[1]) + strlen(text[2]) + strlen(text[3]) + 4;
    struct asl_execution *x = calloc(1, sizeof *x + bytes);
    struct asl_text input = s->input;

    if (x == NULL)
        return -ENOMEM;
    if (timeout_ns == 0 || (s->timeout_ns > 0 && s->timeout_ns < timeout_ns))
        timeout_ns = s->timeout_ns;
    *x = (struct asl_execution){ .m = m,
                                 .host = s->host,
                                 .context = s->context,
                                 .started_ns = s->now_ns,
                                 .deadline_ns = timeout_ns ? s->now_ns + timeout_ns : ASL_NEVER };
    x->machine_name = x->names;
    x->name = stpcpy(x->names, text[0]) + 1;
    x->region = stpcpy((char *)x->name, text[1]) + 1;
    x->account = stpcpy((char *)x->region, text[2]) + 1;
    stpcpy((char *)x->account, text[3]);
    x->seed = XXH3_64bits(x->names, (size_t)(x->region - x->names));
    TAILQ_INIT(&x->ready);
    TAILQ_INIT(&x->waiting);
    /* One byte too many is enough for the first run to refuse it. */
    input.bytes = input.bytes <= ASL_DATA_BYTES_MAX ? input.bytes : ASL_DATA_BYTES_MAX + 1;
    x->top = asl_branch_new(x, NULL, &m->top, asl_value_new(x, input, NULL));
    if (x->out_of_memory) {
        asl_free(x);
        return -ENOMEM;
    }
    *ret = x;
    return 0;
}

static bool input_read(struct asl_turn *t)
{
    struct asl_execution *x = t->x;
    struct asl_text given = asl_value_text(x->top->input);
    struct buffer *json = &t->buffer[0];
    struct text_fault fault;

    x->begun = true;
    if (given.bytes > ASL_DATA_BYTES_MAX)
        return asl_fail(&t->e, ASL_DATA_LIMIT, "the input is longer than %u KiB",
                        ASL_DATA_BYTES_MAX >> 10);
    if (asl_data_read(json, given, &fault) == -EINVAL)
        return asl_fail(&t->e, ASL_RUNTIME, "the input is not JSON: %u:%u: %s", fault.line,
                        fault.column, fault.sentence);
    if (!asl_fits(&t->e, json))
        return false;
    if (!asl_same(given, asl_text_in(json))) {
        asl_value_drop(x, &x->top->input);
        x->top->input = asl_value_new(x, asl_text_in(json), NULL);
    }
    if (x->m->reads_context)
        x->input = asl_value_new(x, asl_value_text(x->top->input), x->top->input);
    return true;
}

/* The limits of the whole execution, whose errors no state can catch. */
static bool limits_check(struct asl_turn *t)
{
    struct asl_execution *x = t->x;

    if (x->out_of_memory)
        asl_fail(&t->e, ASL_RUNTIME, "there is not enough memory");
    else if (x->evicted != NULL)
        asl_fail(&t->e, ASL_DATA_LIMIT, "%s", x->evicted);
    else if (x->held_bytes > ASL_HELD_BYTES_MAX)
        asl_fail(&t->e, ASL_DATA_LIMIT, "the branches of the execution hold more than %u MiB",
                 ASL_HELD_BYTES_MAX >> 20);
    else if (t->now_ns >= x->deadline_ns)
        asl_fail(&t->e, ASL_TIMEOUT, "the execution has not ended within %.6g seconds",
                 (double)(x->deadline_ns - x->started_ns) / 1e9);
    else
        return true;
    t->failed_state = x->top->state;
    asl_fork_free(t, x->top);
    if (x->top->phase != PHASE_ENTER)
        asl_trace(t, x->top, (struct asl_step){ .kind = ASL_STEP_CANCELED });
    return false;
}

static void end(struct asl_turn *t)
{
    struct asl_execution *x = t->x;

    asl_branch_free(t, x->top);
    x->top = NULL;
    if (t->e.failed) {
        x->error = asl_value_new(x, asl_text_in(&t->e.error), NULL);
        x->cause = asl_value_new(x, asl_text_in(&t->e.cause), NULL);
    }
    x->outcome =
        (struct asl_outcome){ !t->e.failed, asl_value_text(x->output), asl_value_text(x->error),
                              asl_value_text(x->cause),
                              t->e.failed && t->failed_state ? t->failed_state->name : "" };
}

/* Makes the branches ready whose time has come, and returns when the next one's comes. */
static uint64_t timers_run(struct asl_execution *x, uint64_t now_ns)
{
    uint64_t due_ns = x->deadline_ns;

    for (struct asl_branch *b = TAILQ_FIRST(&x->waiting), *next; b != NULL; b = next) {
        next = TAILQ_NEXT(b, queued);
        if (b->due_ns <= now_ns)
            asl_branch_wake(b, b->phase);
        else if (b->due_ns < due_ns)
            due_ns = b->due_ns;
    }
    return TAILQ_EMPTY(&x->ready) ? due_ns : now_ns;
}

uint64_t asl_run(struct asl_execution *x, uint64_t now_ns)
{
    struct asl_turn t = { .e.context_put = asl_context_put, .x = x, .now_ns = now_ns };
    bool goes_on;

    assert(now_ns != ASL_ENDED && now_ns != ASL_NEVER);
    if (x->top == NULL)
        return ASL_ENDED;
    goes_on = (x->begun || input_read(&t)) && limits_check(&t);
    timers_run(x, now_ns);
    for (size_t work = 0; goes_on && work < TURN_WORK && (t.b = TAILQ_FIRST(&x->ready)) != NULL;) {
        t.e.work = 0;
        goes_on = asl_step(&t) && x->output == NULL && limits_check(&t);
        work += t.e.work + STEP_WORK;
    }
    if (!goes_on)
        end(&t);
    for (size_t i = 0; i < sizeof t.buffer / sizeof t.buffer[0]; i++)
        buffer_fini(&t.buffer[i]);
    buffer_fini(&t.e.error);
    buffer_fini(&t.e.cause);
    return goes_on ? timers_run(x, now_ns) : ASL_ENDED;
}

size_t asl_held_bytes(const struct asl_execution *x) { return x->held_bytes; }

void asl_evict(struct asl_execution *x, const char *cause) { x->evicted = cause; }

const struct asl_outcome *asl_outcome(const struct asl_execution *x)
{
    assert(x->top == NULL);
    return &x->outcome;
}

void asl_free(struct asl_execution *x)
{
    if (x == NULL)
        return;
    if (x->top != NULL)
        asl_branch_free(NULL, x->top);
    asl_value_drop(x, &x->input);
    asl_value_drop(x, &x->output);
    asl_value_drop(x, &x->error);
    asl_value_drop(x, &x->cause);
    assert(x->held_bytes == 0 && x->branches == 0);
    free(x);
}

/* --- answers ---------------------------------------------------------------------------------- */

static struct asl_branch *answer(struct asl_call *call, enum asl_phase phase, const char *body,
                                 size_t bytes, size_t bytes_max)
{
    static_assert(offsetof(struct asl_branch, call) == 0, "the branch is found from it");
    struct asl_branch *b = (struct asl_branch *)call;

    assert(b->phase == PHASE_CALLING);
    b->answer =
        asl_value_new(b->x, (struct asl_text){ body, bytes < bytes_max ? bytes : bytes_max }, NULL);
    asl_branch_wake(b, phase);
    return b;
}

void asl_call_fail(struct asl_call *call, const char *error, const char *cause, size_t cause_bytes)
{
    struct asl_branch *b = answer(call, PHASE_FAILED, cause, cause_bytes, ASL_CAUSE_BYTES_MAX);

    b->error =
        asl_value_new(b->x, (struct asl_text){ error, strnlen(error, ASL_ERROR_BYTES_MAX) }, NULL);
}

static void result_take(struct asl_call *call, enum asl_phase phase, const char *body, size_t bytes)
{
    static const char too_long[] = "the task's result is longer than 256 KiB";

    if (bytes > ASL_DATA_BYTES_MAX)
        asl_call_fail(call, ASL_DATA_LIMIT, too_long, sizeof too_long - 1);
    else
        answer(call, phase, body, bytes, bytes);
}

void asl_call_return(struct asl_call *call, const char *body, size_t bytes)
{
    result_take(call, PHASE_RETURNED, body, call->asynchronous ? 0 : bytes);
}

void asl_call_result(struct asl_call *call, const char *json, size_t bytes)
{
    result_take(call, PHASE_RESULT, json, bytes);
}

void asl_call_throw(struct asl_call *call, const char *body, size_t bytes)
{
    char type[ASL_ERROR_BYTES_MAX];
    const bool has_type = asl_error_type((struct asl_text){ body ?: "", bytes }, type, sizeof type);

    asl_call_fail(call, has_type ? type : "Lambda.Unknown", body, bytes);
}
