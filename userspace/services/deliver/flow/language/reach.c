/*
 * reach.c - checks the graph of a scope's states: each can be reached, and each can reach an end.
 */
#include <stdlib.h>

#include "deliver/flow/language/machine.h"

/* edge[a * n + b] says that state a leads to state b. */
static void edges_fill(const struct asl_scope *scope, bool *edge)
{
    for (uint32_t i = 0; i < scope->states; i++) {
        const struct asl_state *s = &scope->state[i];
        bool *to = edge + (size_t)i * scope->states;

        if (s->next != NULL)
            to[s->next->index] = true;
        for (const struct asl_transition *t = s->choices ?: s->catchers; t != NULL; t = t->next)
            to[t->to->index] = true;
    }
}

static void mark(const bool *edge, size_t n, bool backwards, size_t from, bool *marked)
{
    marked[from] = true;
    for (size_t i = 0; i < n; i++) {
        if (!marked[i] && edge[backwards ? i * n + from : from * n + i])
            mark(edge, n, backwards, i, marked);
    }
}

bool asl_scope_check(struct asl_reader *r, const struct asl_scope *scope,
                     const struct json_node *states)
{
    size_t n = scope->states, i = 0;
    bool *edge = calloc(n + 2, n), *reached, *can_end;

    if (edge == NULL) {
        r->rc = -ENOMEM;
        return false;
    }
    reached = edge + n * n;
    can_end = reached + n;
    edges_fill(scope, edge);
    mark(edge, n, false, scope->start->index, reached);
    for (size_t end = 0; end < n; end++) {
        if (scope->state[end].ends)
            mark(edge, n, true, end, can_end);
    }
    JSON_EACH (node, &r->tree, states) {
        r->state = scope->state[i].name;
        if (!reached[i])
            asl_refuse(r, node, "nothing leads to it from StartAt");
        if (!can_end[i++])
            asl_refuse(r, node, "every way from it goes into a loop without an end");
    }
    free(edge);
    return r->rc == 0;
}
