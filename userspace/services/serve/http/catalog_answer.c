/*
 * catalog_answer.c - decides whether a request may use the catalog, and has a task answer it.
 */
#include "serve/http/catalog_answer.h"

#include <stdlib.h>
#include <string.h>

#include "net/http/http_query.h"
#include "serve/http/task_answer.h"
#include "table/iceberg/rest.h"

#define ATTEMPTS 2u /* an engine waits, and has retries of its own */

struct catalog_request {
    struct task_answer base;
    struct bucket *bucket;
    struct iceberg_rest_request request;
    unsigned status;
    char *text;
};

static void take(struct catalog_request *q, struct iceberg_rest_answer a)
{
    q->text = a.body != NULL ? json_dumps(a.body, JSON_COMPACT) : NULL;
    q->status = q->text != NULL || a.status == 204 ? a.status : 503;
    json_decref(a.body);
}

static void run(struct task *t)
{
    struct catalog_request *q = (struct catalog_request *)t;
    struct bucket_call call = { .stop = &t->stop, .attempts = ATTEMPTS };

    task_goes_cold(t);
    take(q, iceberg_rest_answer(q->bucket, &call, &q->request));
    if (q->text != NULL && strlen(q->text) > HTTP_OUT_BYTES_MAX) {
        free(q->text);
        take(q, iceberg_rest_error(500, "the table has more metadata than this catalog sends"));
    }
}

static void release(struct task *t)
{
    free(((struct catalog_request *)t)->text);
    free(t);
}

static void finish(struct task_answer *t, struct http_connection *c)
{
    const struct catalog_request *q = (struct catalog_request *)t;

    http_answer(c, q->status, "application/json", q->text, q->text != NULL ? strlen(q->text) : 0);
}

static void refuse(struct http_connection *c, unsigned status, const char *sentence)
{
    struct catalog_request q = { 0 };

    take(&q, iceberg_rest_error(status, sentence));
    finish(&q.base, c);
    free(q.text);
}

/* Other parameters, such as those for pages, leave a server free to answer in full. */
static struct iceberg_rest_request read_request(const struct http_connection *c)
{
    char path[HTTP_HEAD_BYTES_MAX], parent[ICEBERG_NAME_MAX + 1] = "";
    struct http_text rest = c->request.query, name, value;

    while (http_query_next(&rest, &name, &value)) {
        if (http_text_is(name, "parent") && http_unescape(value, true, parent, sizeof parent) < 0)
            strcpy(parent, "?");
    }
    if (http_unescape(c->request.path, false, path, sizeof path) < 0)
        return (struct iceberg_rest_request){ .kind = ICEBERG_REST_UNKNOWN };
    return iceberg_rest_read(path + strlen(HTTP_CATALOG_PATH), parent, c->is_head);
}

void http_answer_catalog(struct http_answerer *a, struct http_connection *c)
{
    struct catalog_request *q;

    if (c->access.status != 0) {
        refuse(c, c->access.status, c->access.error);
    } else if (a->config->warehouse == NULL) {
        refuse(c, 404, "this node has no catalog, because table.url is not set");
    } else if (c->request.method != METHOD_GET && !c->is_head) {
        refuse(c, 403, "this catalog is read-only: its tables are made from Sluice's log");
    } else if (a->readers >= a->config->readers_max) {
        refuse(c, 503, HTTP_READERS_REACHED);
    } else if ((q = malloc(sizeof *q)) == NULL) {
        refuse(c, 503, "no memory");
    } else {
        *q = (struct catalog_request){
            .base = { .task = { .run = run, .free = release }, .finish = finish },
            .bucket = a->config->warehouse,
            .request = read_request(c),
        };
        http_answer_by_task(a, c, &q->base);
    }
}
