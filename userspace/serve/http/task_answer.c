/*
 * task_answer.c - a stream that starts a task when there is a place for it, and waits for its end.
 */
#include "serve/http/task_answer.h"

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

    if (t->begun)
        t->finish(t, c);
    else if (task_start(&t->task) == 0)
        t->begun = true;
    else
        http_refuse(c, 503, "no thread for the request");
}

static void leave(struct http_stream *s) { task_leave(&of(s)->task); }

void http_answer_by_task(struct http_answerer *a, struct http_connection *c, struct task_answer *t)
{
    static const struct http_stream_kind kind = { .work = work, .is_due = is_due, .close = leave };

    t->task.all = &a->tasks;
    t->stream.kind = &kind;
    http_begin(c, &t->stream);
}
