/*
 * late_wait.c - finds Wait states that cannot end within the time of an execution.
 *
 * It computes the earliest time at which each state can be entered, if all but the constant waits
 * took no time. So it reports nothing that can end in time.
 */
#include <sys/param.h>

#include "base/clock.h"
#include "deliver/flow/language/machine.h"

#define NEVER INT64_MAX

struct survey {
    struct asl_late_wait late;
    uint64_t now_ns;
    int64_t entered_s[ASL_STATES_MAX]; /* those of a scope follow those of the scope around it */
};

static int64_t seconds_of(const struct asl_state *s)
{
    int64_t n = 0;

    if (s->type == ASL_WAIT && s->seconds != NULL && s->seconds->path == NULL)
        (void)asl_integer(s->seconds->literal, false, &n);
    return n;
}

/* A Timestamp comes within reach some day, so it counts only for its own state. */
static void wait_check(struct survey *v, const struct asl_state *s, int64_t end_s)
{
    __int128 ns;

    if (s->timestamp != NULL && s->timestamp->path == NULL &&
        asl_timestamp(s->timestamp->literal, &ns))
        end_s = MAX(end_s, (int64_t)((ns - v->now_ns) / (int64_t)NS_PER_S));
    if (end_s >= v->late.limit_s && v->late.state == NULL)
        v->late = (struct asl_late_wait){ s->name, s->at, end_s, .limit_s = v->late.limit_s };
}

/* Visits the states in the order of time, as Dijkstra's algorithm does. Returns the earliest time
 * at which the scope can succeed. A state that was visited has the time -1. */
static int64_t scope_end_s(struct survey *v, const struct asl_scope *scope, int64_t begin_s,
                           int64_t *entered_s)
{
    int64_t first_s = NEVER;

    for (uint32_t i = 0; i < scope->states; i++)
        entered_s[i] = i == scope->start->index ? begin_s : NEVER;
    for (;;) {
        const struct asl_state *s = NULL;
        int64_t from_s = NEVER, end_s;

        for (uint32_t i = 0; i < scope->states; i++) {
            if (entered_s[i] >= 0 && entered_s[i] < from_s) {
                from_s = entered_s[i];
                s = &scope->state[i];
            }
        }
        if (s == NULL)
            return first_s;
        entered_s[s->index] = -1;
        end_s = from_s + seconds_of(s);
        if (s->type == ASL_WAIT)
            wait_check(v, s, end_s);
        for (uint32_t i = 0; i < s->scopes; i++) {
            const int64_t inner_s = scope_end_s(v, &s->scope[i], from_s, entered_s + scope->states);

            end_s = s->type == ASL_PARALLEL ? MAX(end_s, inner_s) : end_s; /* a Map may be empty */
        }
        for (const struct asl_transition *t = s->choices ?: s->catchers; t != NULL; t = t->next)
            entered_s[t->to->index] = MIN(entered_s[t->to->index], from_s);
        if (s->next != NULL)
            entered_s[s->next->index] = MIN(entered_s[s->next->index], end_s);
        if (s->ends && s->type != ASL_FAIL)
            first_s = MIN(first_s, end_s);
    }
}

struct asl_late_wait asl_machine_late_wait(const struct asl_machine *m, int64_t limit_s,
                                           uint64_t now_ns)
{
    struct survey v = { .late.limit_s = m->timeout_s > 0 ? MIN(m->timeout_s, limit_s) : limit_s,
                        .now_ns = now_ns };
    const int64_t end_s = scope_end_s(&v, &m->top, 0, v.entered_s);

    v.late.is_fatal = end_s >= v.late.limit_s && end_s != NEVER;
    return v.late;
}
