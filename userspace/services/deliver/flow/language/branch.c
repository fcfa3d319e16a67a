/*
 * branch.c - keeps an execution's branches and values, counts their memory, and queues branches.
 */
#include <assert.h>
#include <malloc.h>
#include <stdlib.h>
#include <xxhash.h>

#include "deliver/flow/language/execution.h"

void *asl_held_alloc(struct asl_execution *x, size_t bytes)
{
    void *p = calloc(1, bytes);

    x->out_of_memory |= p == NULL;
    x->held_bytes += malloc_usable_size(p);
    return p;
}

static void held_free(struct asl_execution *x, void *p)
{
    assert(x->held_bytes >= malloc_usable_size(p));
    x->held_bytes -= malloc_usable_size(p);
    free(p);
}

struct asl_value *asl_value_new(struct asl_execution *x, struct asl_text text,
                                struct asl_value *like)
{
    struct asl_value *v;

    if (like != NULL && text.at == like->text && text.bytes == like->bytes) {
        like->references++;
        return like;
    }
    v = asl_held_alloc(x, sizeof *v + text.bytes);
    if (v == NULL)
        return NULL;
    *v = (struct asl_value){ 1, (uint32_t)text.bytes };
    if (text.bytes > 0)
        memcpy(v->text, text.at, text.bytes);
    return v;
}

void asl_value_drop(struct asl_execution *x, struct asl_value **v)
{
    if (*v != NULL && --(*v)->references == 0)
        held_free(x, *v);
    *v = NULL;
}

void asl_trace(struct asl_turn *t, const struct asl_branch *b, struct asl_step step)
{
    if (t == NULL || t->x->host->on_step == NULL)
        return;
    step.state = b->state->name;
    step.type = b->state->type_name;
    step.key = b->key;
    step.depth = b->depth;
    step.index = b->index;
    step.attempt = b->attempt;
    step.now_ns = t->now_ns;
    t->x->host->on_step(t->x->context, &step);
}

struct asl_branch *asl_branch_new(struct asl_execution *x, struct asl_branch *parent,
                                  const struct asl_scope *scope, struct asl_value *input)
{
    size_t counters = scope->states + scope->retriers_max;
    struct asl_branch *b = asl_held_alloc(x, sizeof *b + counters * sizeof b->counter[0]);

    if (b == NULL) {
        asl_value_drop(x, &input);
        return NULL;
    }
    *b = (struct asl_branch){ .x = x,
                              .parent = parent,
                              .ready = true,
                              .scope = scope,
                              .state = scope->start,
                              .input = input };
    if (parent != NULL) {
        b->depth = parent->depth + 1;
        b->index = parent->fork->started++;
        b->branch_key = XXH3_64bits_withSeed(&b->index, sizeof b->index, parent->key);
        parent->fork->running++;
        LIST_INSERT_HEAD(&parent->fork->children, b, sibling);
    }
    TAILQ_INSERT_TAIL(&x->ready, b, queued);
    x->branches++;
    return b;
}

static void dequeue(struct asl_branch *b)
{
    TAILQ_REMOVE(b->ready ? &b->x->ready : &b->x->waiting, b, queued);
}

void asl_branch_wake(struct asl_branch *b, enum asl_phase phase)
{
    dequeue(b);
    b->phase = phase;
    b->ready = true;
    TAILQ_INSERT_TAIL(&b->x->ready, b, queued);
}

void asl_branch_wait(struct asl_branch *b, enum asl_phase phase, uint64_t due_ns)
{
    dequeue(b);
    b->phase = phase;
    b->ready = false;
    b->due_ns = due_ns;
    TAILQ_INSERT_TAIL(&b->x->waiting, b, queued);
}

void asl_fork_free(struct asl_turn *t, struct asl_branch *b)
{
    struct asl_fork *f = b->fork;

    if (f == NULL)
        return;
    while (!LIST_EMPTY(&f->children)) {
        struct asl_branch *child = LIST_FIRST(&f->children);

        if (child->phase != PHASE_ENTER)
            asl_trace(t, child, (struct asl_step){ .kind = ASL_STEP_CANCELED });
        asl_branch_free(t, child);
    }
    for (uint32_t i = 0; i < f->started; i++)
        asl_value_drop(b->x, &f->output[i]);
    asl_value_drop(b->x, &f->input);
    asl_value_drop(b->x, &f->items);
    held_free(b->x, f);
    b->fork = NULL;
}

void asl_branch_free(struct asl_turn *t, struct asl_branch *b)
{
    struct asl_execution *x = b->x;

    asl_fork_free(t, b);
    if (b->phase == PHASE_CALLING)
        x->host->on_cancel(x->context, &b->call);
    if (b->parent != NULL) {
        LIST_REMOVE(b, sibling);
        b->parent->fork->running--;
    }
    dequeue(b);
    asl_value_drop(x, &b->input);
    asl_value_drop(x, &b->answer);
    asl_value_drop(x, &b->error);
    x->branches--;
    held_free(x, b);
}
