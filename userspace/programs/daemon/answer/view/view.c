/*
 * view.c - passes a request to the writer of its view, and writes the views of the node itself
 * (docs/problems.md).
 */
#include "daemon/answer/view/view.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json/json_times.h"
#include "daemon/answer/operate_blocked.h"
#include "serve/problem.h"
#include "serve/health/state_json.h"
#include "serve/health/view_request.h"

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
    const sluice_v1_ClusterStatusResponse *s = &v->answer.cluster_status;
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

static void add_subscription(void *list, struct shares s) { subscription_add_json(list, s); }

static int view_subscriptions(struct view_asked *v)
{
    json_t *list = json_array();
    struct cluster_status node;
    int e;

    cluster_status(v->p->cluster, &node);
    e = pipeline_subscriptions_each(v->p, LAGS_OWN, add_subscription, list, v->error)
            ?: put(v, state_json_note_lag(json_pack("{s:O}", "subscriptions", list), node.lag_ns));
    json_decref(list);
    return e;
}

/* Only the leader keeps the table's figures. Others read the bucket, as for the command. */
static json_t *table_json(struct view_asked *v, sluice_v1_TableStatus *known)
{
    const sluice_v1_TableRequest request = { .kind = sluice_v1_TableRequest_Kind_STATUS };
    const struct admin_asker asker = { .name = "" };
    char why[ADMIN_ERROR_BYTES];

    if (known->is_loaded)
        return table_status_json(known);
    if (pipeline_table(v->p, &request, &asker, &v->answer.table, why) == 0)
        return table_status_json(&v->answer.table.status);
    snprintf(known->problem, sizeof known->problem, "%.*s", (int)sizeof known->problem - 1, why);
    return table_status_json(known);
}

static int view_archive(struct view_asked *v)
{
    sluice_v1_StatusResponse *s = calloc(1, sizeof *s);
    struct admin_source source;
    int e;

    if (s == NULL)
        return -ENOMEM;
    pipeline_admin_source(v->p, v->p->committed, &source);
    source.status(v->p, s, NULL);
    e = put(v, json_pack("{s:o, s:o}", "archive", archive_status_json(&s->archive), "table",
                         s->has_table ? table_json(v, &s->table) : json_null()));
    free(s);
    return e;
}

/* --- the request ------------------------------------------------------------------------------ */

static int answer(struct view_asked *v, struct http_text path, struct http_text query)
{
    static int (*const writers[VIEW_NONE])(struct view_asked * v) = {
        [VIEW_PROBLEMS] = view_problems,
        [VIEW_HISTORY] = view_history,
        [VIEW_SUBSCRIPTIONS] = view_subscriptions,
        [VIEW_ARCHIVE] = view_archive,
        [VIEW_RULES] = view_rules,
        [VIEW_ALARMS] = view_alarms,
        [VIEW_RULE] = view_rule,
        [VIEW_EXECUTIONS] = view_executions,
        [VIEW_TRACE] = view_trace,
        [VIEW_DEAD_LETTERS] = view_dead_letters,
    };
    const enum view view = view_find(path);
    const char *wrong;

    if (view == VIEW_NONE)
        return refuse(v->error, -ENOENT,
                      "there is nothing at this path: /openapi.json describes what there is");
    wrong = view_request_read(&v->request.rule, view, path, query);
    if (wrong != NULL)
        return refuse(v->error, -EINVAL, "%s", wrong);
    if (view == VIEW_PROBLEMS || view == VIEW_HISTORY) /* these work at a blocked node */
        return writers[view](v);
    return pipeline_await_unblocked(v->p, v->error) ?: writers[view](v);
}

int pipeline_view(void *arg, const char *path, const char *query, FILE *out,
                  char error[ADMIN_ERROR_BYTES])
{
    struct view_asked *v = alloc_sparse(sizeof *v);
    int e;

    if (v == NULL)
        return -ENOMEM;
    v->p = arg;
    v->out = out;
    v->error = error;
    e = answer(v, (struct http_text){ path, strlen(path) },
               (struct http_text){ query, strlen(query) });
    alloc_sparse_free(v, sizeof *v);
    return e;
}
