/*
 * view_answer.c - lets the daemon write a view on a task's thread, and sends it when it is whole.
 */
#include "serve/http/view_answer.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "serve/http/task_answer.h"

#define VIEW_BYTES_MAX (HTTP_OUT_BYTES_MAX - 4096u) /* beside the head */

struct view_request {
    struct task_answer base;
    const struct http_serve_config *config;
    int result;
    char *text;
    size_t bytes;
    char error[ADMIN_ERROR_BYTES];
    char *query;
    char path[]; /* and the query after it: the connection may end before the task */
};

static void view_run(struct task *t)
{
    struct view_request *q = (struct view_request *)t;
    FILE *out = open_memstream(&q->text, &q->bytes);

    if (out != NULL)
        q->result = q->config->view(q->config->source.arg, q->path, q->query, out, q->error);
    if (out == NULL || fclose(out) != 0)
        q->result = -ENOMEM;
}

static void view_free(struct task *t)
{
    free(((struct view_request *)t)->text);
    free(t);
}

static void view_finish(struct task_answer *t, struct http_connection *c)
{
    const struct view_request *q = (struct view_request *)t;
    const unsigned status = q->result == -EINVAL ? 400 : q->result == -ENOENT ? 404 : 503;

    if (q->result < 0)
        http_refuse(c, status, "%s", q->error[0] != '\0' ? q->error : strerror(-q->result));
    else if (q->bytes > VIEW_BYTES_MAX)
        http_refuse(c, 500, "the answer is too long: give a lower limit, or use the command");
    else
        http_answer(c, 200, "application/json", q->text, q->bytes);
}

void http_answer_view(struct http_answerer *a, struct http_connection *c)
{
    const struct http_text path = c->request.path, query = c->request.query;
    struct view_request *q;

    if (a->config->view == NULL) {
        http_refuse(c, 404, "this server has no such view");
        return;
    }
    q = calloc(1, sizeof *q + path.bytes + query.bytes + 2);
    if (q == NULL) {
        http_refuse(c, 503, "no memory");
        return;
    }
    q->base.task = (struct task){ .run = view_run, .free = view_free };
    q->base.finish = view_finish;
    q->config = a->config;
    q->query = q->path + path.bytes + 1;
    memcpy(q->path, path.at, path.bytes);
    if (query.bytes > 0)
        memcpy(q->query, query.at, query.bytes);
    http_answer_by_task(a, c, &q->base);
}
