/*
 * task_answer.h - a whole answer that a task makes, because that may take long.
 *
 * Thread:  the server's, except for the task's run() and free().
 */
#ifndef SLUICE_SERVE_HTTP_TASK_ANSWER_H
#define SLUICE_SERVE_HTTP_TASK_ANSWER_H

#include "serve/http/route.h"

/* The first member of the request's own struct. The caller sets task.run, task.free and finish. */
struct task_answer {
    struct task task;
    /* Answers, once run() has returned. */
    void (*finish)(struct task_answer *t, struct http_connection *c);
    struct http_stream stream;
    bool begun;
};

/* Takes t. */
void http_answer_by_task(struct http_answerer *a, struct http_connection *c, struct task_answer *t);

#endif
