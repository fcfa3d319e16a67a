/*
 * task_answer.h - a whole answer that a task makes, because that may take long.
 *
 * Thread:  the server's, except for the task's run() and free().
 */
#ifndef SLUICE_SERVE_HTTP_TASK_ANSWER_H
#define SLUICE_SERVE_HTTP_TASK_ANSWER_H

#include <jansson.h>

#include "serve/http/route.h"

/* The first member of the request's own struct. The caller sets task.run, task.free and finish. */
struct task_answer {
    struct task task;
    /* Answers, once run() has returned. If it clears `begun`, both are called again. */
    void (*finish)(struct task_answer *t, struct http_connection *c);
    struct http_answerer *answerer; /* for finish() */
    struct http_stream stream;
    bool begun;
    unsigned turns; /* how often run() was started */
};

/* Takes t. */
void http_answer_by_task(struct http_answerer *a, struct http_connection *c, struct task_answer *t);

/* An admin request, which the daemon carries out on a task's thread. */
struct operation_answer {
    struct task_answer base;
    const struct admin_source *source;
    struct admin_request request;
    union admin_operation_answer answer;
    int result;
    bool has_warned;               /* for a finish() that answers in several turns */
    char error[ADMIN_ERROR_BYTES]; /* has a sentence if the result is negative */
};

/* The run() of such a task. */
void http_operate(struct task *t);
/* finish() gets the base of a struct operation_answer. */
void http_answer_by_operation(struct http_answerer *a, struct http_connection *c,
                              const struct admin_request *request,
                              void (*finish)(struct task_answer *t, struct http_connection *c));
/* Answers with the document, and releases it. Without one, it refuses: `what` cannot be read
 * because of the negative errno e, or with 0 for lack of memory. */
void http_answer_json(struct http_connection *c, json_t *document, const char *what, int e);

#endif
