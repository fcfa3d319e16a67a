/*
 * task_answer.c - a stream that starts a task when there is a place for it, and waits for its end.
 */
#include "serve/http/task_answer.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

static struct task_answer *of(const struct http_stream *s)
{
    return (struct task_answer *)((char *)(uintptr_t)s - offsetof(struct task_answer, stream));
}

static bool is_due(const struct http_stream *s, uint64_t now_ns)
{
    const struct task_answer *t = of(s);

    return !task_runs(&t->task) && (t->begun || task_may_start(&t->task));
}

static void work(struct http_stream *s, struct http_connection *c, uint64_t now_ns)
{
    struct task_answer *t = of(s);

    if (t->begun) {
        t->finish(t, c);
    } else if (task_start(&t->task) == 0) {
        t->begun = true;
        t->turns++;
    } else if (t->turns == 0) {
        http_refuse(c, 503, "no thread for the request");
    } else {
        http_abort(c);
    }
}

static void leave(struct http_stream *s) { task_leave(&of(s)->task); }

void http_answer_by_task(struct http_answerer *a, struct http_connection *c, struct task_answer *t)
{
    static const struct http_stream_kind kind = { .work = work, .is_due = is_due, .close = leave };

    t->answerer = a;
    t->task.all = c->is_scrape ? &a->scrapes : &a->tasks;
    t->stream.kind = &kind;
    http_begin(c, &t->stream);
}

void http_operate(struct task *t)
{
    struct operation_answer *q = (struct operation_answer *)t;
    const struct admin_asker asker = { .name = "" };

    q->result = q->source->operate(q->source->arg, &q->request, &asker, &q->answer, q->error);
    if (q->result < 0 && q->error[0] == '\0')
        snprintf(q->error, sizeof q->error, "%s", strerror(-q->result));
}

static void release(struct task *t) { free(t); }

void http_answer_by_operation(struct http_answerer *a, struct http_connection *c,
                              const struct admin_request *request,
                              void (*finish)(struct task_answer *t, struct http_connection *c))
{
    struct operation_answer *q = calloc(1, sizeof *q);

    if (q == NULL) {
        http_refuse(c, 503, "no memory");
        return;
    }
    q->base =
        (struct task_answer){ .task = { .run = http_operate, .free = release }, .finish = finish };
    q->source = &a->config->source;
    q->request = *request;
    http_answer_by_task(a, c, &q->base);
}

void http_answer_json(struct http_connection *c, json_t *document, const char *what, int e)
{
    char *text = e >= 0 ? json_dumps(document, JSON_COMPACT) : NULL;

    if (text != NULL)
        http_answer(c, 200, "application/json", text, strlen(text));
    else
        http_refuse(c, 503, "%s cannot be read: %s", what, strerror(e < 0 ? -e : ENOMEM));
    free(text);
    json_decref(document);
}
