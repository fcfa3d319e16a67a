/*
 * view.c - reads the path and the query of a request for a view, and writes the views of the node
 * itself (docs/problems.md).
 */
#include "daemon/answer/view/view.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/json/json_times.h"
#include "base/text.h"
#include "net/http/http_query.h"
#include "serve/health/problem.h"
#include "serve/health/state_json.h"

#define LIMIT_DEFAULT 100u
#define LIMIT_MAX     500u

/* Releases the document. */
static int put(const struct view_asked *v, json_t *document)
{
    int e;

    json_times_add(document);
    e = json_dumpf(document, v->out, JSON_COMPACT | JSON_REAL_PRECISION(12));
    json_decref(document);
    return e == 0 ? 0 : -ENOMEM;
}

static int view_problems(struct view_asked *v)
{
    const sluice_v1_ClusterStatusResponse *s = &v->answer.status;
    const struct admin_asker asker = { .name = "" };

    v->request =
        (struct admin_request){ .which = ADMIN_CLUSTER_STATUS, .cluster_status = PROBLEMS_REQUEST };
    return pipeline_operate(v->p, &v->request, &asker, &v->answer, v->error)
               ?: put(v, json_pack("{s:I, s:o, s:I}", "node", (json_int_t)v->p->config->node.id,
                                   "problems", problems_json(&s->problems), "leftOut",
                                   (json_int_t)s->problems.left_out));
}

static int view_history(struct view_asked *v)
{
    json_t *o = timeline_json(&v->p->timeline);

    json_object_set_new(o, "node", json_integer(v->p->config->node.id));
    return put(v, o);
}

static void add_subscription(void *list, const sluice_v1_SubscriptionEntry *e)
{
    json_array_append_new(list, subscription_json(e));
}

static int view_subscriptions(struct view_asked *v)
{
    json_t *list = json_array();
    const int e = pipeline_subscriptions_each(v->p, add_subscription, list, v->error)
                      ?: put(v, json_pack("{s:O}", "subscriptions", list));

    json_decref(list);
    return e;
}

static int view_archive(struct view_asked *v)
{
    sluice_v1_StatusResponse *s = calloc(1, sizeof *s);
    struct admin_source source;
    int e;

    if (s == NULL)
        return -ENOMEM;
    pipeline_admin_source(v->p, v->p->committed, &source);
    source.status(v->p, s);
    e = put(v, json_pack("{s:o, s:o}", "archive", archive_status_json(&s->archive), "table",
                         s->has_table ? table_status_json(&s->table) : json_null()));
    free(s);
    return e;
}

/* --- the request ------------------------------------------------------------------------------ */

enum { TAKES_LIMIT = 1, TAKES_RULE = 2, TAKES_CURSOR = 4 };

static const struct view_route {
    const char *path;
    const char *after; /* NULL: the path is whole. Otherwise a name follows it, and then this */
    unsigned takes;
    int (*write)(struct view_asked *v);
} routes[] = {
    { "/problems", NULL, 0, view_problems },
    { "/history", NULL, 0, view_history },
    { "/subscriptions", NULL, 0, view_subscriptions },
    { "/archive", NULL, 0, view_archive },
    { "/rules", NULL, 0, view_rules },
    { "/alarms", NULL, 0, view_alarms },
    { "/rules/", "", 0, view_rule },
    { "/rules/", "/executions", TAKES_LIMIT, view_executions },
    { "/trace/", "", 0, view_trace },
    { "/deadletters", NULL, TAKES_LIMIT | TAKES_RULE | TAKES_CURSOR, view_dead_letters },
};

static bool matches(const struct view_route *route, const char *path, struct http_text *ret_name)
{
    const size_t n = strlen(route->path);

    if (strncmp(path, route->path, n) != 0)
        return false;
    *ret_name = (struct http_text){ .at = path + n, .bytes = strcspn(path + n, "/") };
    return route->after == NULL
               ? path[n] == '\0'
               : ret_name->bytes > 0 && strcmp(path + n + ret_name->bytes, route->after) == 0;
}

static bool read_cursor(const char *text, sluice_v1_RuleCursor *ret)
{
    const char *dash = strchr(text, '-');

    return dash != NULL && text_uint64(text, (size_t)(dash - text), &ret->index) == 0 &&
           text_uint64(dash + 1, strlen(dash + 1), &ret->number) == 0;
}

static int read_query(struct view_asked *v, unsigned takes, const char *query)
{
    struct http_text rest = { .at = query, .bytes = strlen(query) }, name, value;
    sluice_v1_RuleRequest *r = &v->request.rule;
    uint64_t limit = takes & TAKES_LIMIT ? LIMIT_DEFAULT : 0;
    char text[sizeof r->name];

    while (http_query_next(&rest, &name, &value)) {
        if (http_unescape(value, true, text, sizeof text) < 0)
            return refuse(v->error, -EINVAL, "a parameter is too long, or has a wrong escape");
        if (takes & TAKES_LIMIT && http_text_is(name, "limit")) {
            if (text_uint64(text, strlen(text), &limit) < 0 || limit == 0 || limit > LIMIT_MAX)
                return refuse(v->error, -EINVAL, "limit is a number from 1 to %u", LIMIT_MAX);
        } else if (takes & TAKES_CURSOR && http_text_is(name, "cursor")) {
            r->has_after = read_cursor(text, &r->after);
            if (!r->has_after)
                return refuse(v->error, -EINVAL, "cursor is the `next` of an earlier answer");
        } else if (takes & TAKES_RULE && http_text_is(name, "rule")) {
            memcpy(r->name, text, strlen(text) + 1);
        } else {
            return refuse(v->error, -EINVAL, "this path has no such parameter: see /openapi.json");
        }
    }
    r->limit = (uint32_t)limit;
    return 0;
}

static int answer(struct view_asked *v, const char *path, const char *query)
{
    sluice_v1_RuleRequest *r = &v->request.rule;
    struct http_text name;

    for (const struct view_route *at = routes; at < routes + sizeof routes / sizeof *routes; at++) {
        if (!matches(at, path, &name))
            continue;
        if (at->write == view_trace ? http_unescape(name, false, r->event, sizeof r->event) < 0
                                    : http_unescape(name, false, r->name, sizeof r->name) < 0)
            return refuse(v->error, -EINVAL, "the name is too long, or has a wrong escape");
        return read_query(v, at->takes, query) ?: at->write(v);
    }
    return refuse(v->error, -ENOENT,
                  "there is nothing at this path: /openapi.json describes what there is");
}

int pipeline_view(void *arg, const char *path, const char *query, FILE *out,
                  char error[ADMIN_ERROR_BYTES])
{
    struct view_asked *v = calloc(1, sizeof *v);
    int e;

    if (v == NULL)
        return -ENOMEM;
    v->p = arg;
    v->out = out;
    v->error = error;
    e = answer(v, path, query);
    free(v);
    return e;
}
