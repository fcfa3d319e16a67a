/*
 * route.c - see route.h.
 */
#include "serve/http/route.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/json/json_make.h"
#include "event/event_json.h"
#include "net/http/http_query.h"
#include "serve/cluster/state.h"
#include "serve/health/view_request.h"
#include "serve/http/audit_answer.h"
#include "serve/http/catalog_answer.h"
#include "serve/http/openapi.h"
#include "serve/http/page.h"
#include "serve/http/parameters.h"
#include "serve/http/proof_answer.h"
#include "serve/http/query_answer.h"
#include "serve/http/signed_answer.h"
#include "serve/http/state_answer.h"
#include "serve/http/subscribe.h"
#include "serve/http/task_answer.h"
#include "serve/http/view_answer.h"

/* --- figures and health ----------------------------------------------------------------------- */

#define SCRAPE_LAGS_NS (3 * NS_PER_S) /* a scrape omits the lags that it has not counted by then */

struct scrape {
    struct operation_answer problems;
    struct metrics_of metrics;
};

/* Takes the lags, too, until that monotonic time. */
static void take_subscriptions(const struct admin_source *ask, struct metrics_of *m,
                               uint64_t lags_until_ns)
{
    struct admin_request request = { .which = ADMIN_SUBSCRIPTIONS, .subscriptions.own_lags = true };
    union admin_operation_answer *answer = calloc(1, sizeof *answer);
    const struct admin_asker asker = { .name = "" };
    char error[ADMIN_ERROR_BYTES];

    m->shares_count = 0;
    for (bool more = answer != NULL; more;) {
        const sluice_v1_SubscriptionsResponse *page = &answer->subscriptions;

        shares_ask_lags_until(&request.subscriptions, lags_until_ns);
        const int e = ask->operate(ask->arg, &request, &asker, answer, error);
        const uint32_t n = page->subscriptions_count;

        if (e != 0 || n == 0 || m->shares_count + n > CLUSTER_POSITIONS_MAX)
            break;
        memcpy(&m->shares[m->shares_count], page->subscriptions, n * sizeof *m->shares);
        m->shares_count += n;
        memcpy(request.subscriptions.after, page->subscriptions[n - 1].position.name,
               sizeof request.subscriptions.after);
        more = page->more;
    }
    free(answer);
}

/* Only a cluster with a consumer group pays for lags. The problems may have counted some of them
 * already, so their time counts, too. */
static void run_scrape(struct task *t)
{
    struct scrape *scrape = (struct scrape *)t;
    struct metrics_of *m = &scrape->metrics;
    const uint64_t until_ns = clock_monotonic_ns() + SCRAPE_LAGS_NS;
    bool has_group = false;

    http_operate(t);
    take_subscriptions(scrape->problems.source, m, 0);
    for (struct shares s = { 0 }; shares_next(&s, m->shares, m->shares_count);)
        has_group |= shares_are_group(s);
    if (has_group)
        take_subscriptions(scrape->problems.source, m, until_ns);
}

static void free_scrape(struct task *t) { alloc_sparse_free(t, sizeof(struct scrape)); }

/* If the log cannot be read, any entry may have events. */
static struct ingestion_id find_last_event(struct http_answerer *a, uint64_t commit)
{
    const struct record_source *log = &a->config->source.log;
    const uint64_t last = log->last(log->arg);

    if (last > 0 && position_find_last_event(log, last, &a->last_event) == 0)
        return a->last_event.at;
    return (struct ingestion_id){ .index = commit };
}

static void finish_metrics(struct task_answer *t, struct http_connection *c)
{
    const struct operation_answer *q = (struct operation_answer *)t;
    struct http_answerer *a = t->answerer;
    const sluice_v1_GapsRequest with_gaps = { .kind = sluice_v1_GapsRequest_Kind_RUNS_WITH_GAPS };
    const struct admin_source *ask = &a->config->source;
    bool open_metrics = http_accepts(c, "application/openmetrics-text");
    struct metrics_of *m = &((struct scrape *)t)->metrics;
    char *text = NULL;
    size_t bytes = 0;
    FILE *out = open_memstream(&text, &bytes);

    if (out != NULL) {
        ask->status(ask->arg, &m->status, &m->list);
        ask->ledger(ask->arg, &m->ledger);
        if (ask->caps != NULL)
            ask->caps(ask->arg, &m->caps);
        ask->xdp_status(ask->arg, false, &m->xdp);
        if (m->shares_count > 0)
            m->last_event = find_last_event(a, m->status.commit_index);
        if (m->status.gaps.gaps > 0)
            (void)http_ask_gaps(ask, &with_gaps, &m->gaps);
        m->problems = q->result == 0 ? &q->answer.cluster_status.problems : NULL;
        m->http_answers = &a->answers;
        m->http_connections = atomic_load(a->connections);
        metrics_write(out, m, open_metrics);
    }
    if (out != NULL && fclose(out) == 0 && m->list.error == 0)
        http_answer(c, 200, open_metrics ? METRICS_OPEN : METRICS_TEXT, text, bytes);
    else
        http_refuse(c, 503, "no memory");
    free(text);
    status_list_fini(&m->list);
}

/* The problems wait for the other members, and the lags for the disk, so a task gets them. */
static void answer_metrics(struct http_answerer *a, struct http_connection *c)
{
    struct scrape *scrape = alloc_sparse(sizeof *scrape);

    c->is_scrape = true;
    if (scrape == NULL) {
        http_refuse(c, 503, "no memory");
        return;
    }
    struct operation_answer *q = &scrape->problems;

    q->base = (struct task_answer){ .task = { .run = run_scrape, .free = free_scrape },
                                    .finish = finish_metrics };
    q->source = &a->config->source;
    q->request =
        (struct admin_request){ .which = ADMIN_CLUSTER_STATUS, .cluster_status = PROBLEMS_REQUEST };
    http_answer_by_task(a, c, &q->base);
}

/* The process answers; whatever it cannot repair ends it. */
static void answer_live(struct http_answerer *a, struct http_connection *c)
{
    static const char body[] = "{\"live\":true}\n";

    (void)a;
    http_answer(c, 200, "application/json", body, strlen(body));
}

static void answer_probe(struct http_answerer *a, struct http_connection *c, bool needs_log)
{
    static const char body[] = "{\"ready\":true}\n";
    sluice_v1_StatusResponse *s = calloc(1, sizeof *s);
    char behind[CLUSTER_PROBLEM_BYTES];
    const char *why = "no memory";

    if (s != NULL) {
        a->config->source.status(a->config->source.arg, s, NULL);
        why = needs_log && s->refuses_by_setting ? "" : s->refuses;
        if (why[0] == '\0' && needs_log)
            why = cluster_behind_problem(behind, s->node, s->behind_ms);
    }
    if (why[0] == '\0')
        http_answer(c, 200, "application/json", body, strlen(body));
    else
        http_refuse(c, 503, "%s", why);
    free(s);
}

static void answer_ready(struct http_answerer *a, struct http_connection *c)
{
    answer_probe(a, c, false);
}

/* This node's part of `sluice cluster ok-to-stop`, for a caller that asks each node by itself. */
static void answer_caught_up(struct http_answerer *a, struct http_connection *c)
{
    answer_probe(a, c, true);
}

static void answer_openapi(struct http_answerer *a, struct http_connection *c)
{
    (void)a;
    http_answer(c, 200, "application/json", openapi_json, openapi_json_bytes);
}

/* A client that comes here may read, so it is a reader at least. */
static void answer_whoami(struct http_answerer *a, struct http_connection *c)
{
    json_t *who = JSON_MAKE(MEMBER("name", c->access.name),
                            MEMBER("role", c->access.is_admin ? "admin" : "reader"));

    (void)a;
    http_answer_json(c, who, "the client's identity", 0);
}

/* --- one event -------------------------------------------------------------------------------- */

static int find_event(struct http_answerer *a, const struct event_path *path, struct event_out *ret)
{
    const struct admin_source *ask = &a->config->source;
    struct ingestion_id at = path->place;
    uint64_t epoch = 0;
    int e = 0;

    if (path->source[0] != '\0')
        e = ask->log.find(ask->log.arg, path->source, path->id, path->id_bytes, &at);
    if (e == 0)
        e = live_event(&ask->log, ask->parts, &a->fetched, &at, ret, &epoch);
    return e == 0 && path->source[0] == '\0' && epoch != path->place.epoch ? -ENOENT : e;
}

static void answer_event(struct http_answerer *a, struct http_connection *c)
{
    const struct admin_source *ask = &a->config->source;
    const bool has_log = ask->log.last(ask->log.arg) > 0;
    char error[PARAMETERS_ERROR_BYTES], *text;
    struct event_path path;
    struct event_view view;
    struct event_out event;
    ssize_t n = 0;
    struct http_output output;
    uint64_t awaited;
    int e = event_path_read(&path, c->request.path, error)
                ?: parameters_event(&output, c->request.query, error);

    if (e < 0) {
        http_refuse(c, 400, "%s", error);
        return;
    }
    http_tell_lag(c, ask->lag_ns(ask->arg));
    awaited = live_awaited_by_get(&ask->log, path.place.index);
    e = output.read_point.barrier || output.read_point.lag_ms_max > 0
            ? -EINPROGRESS
            : find_event(a, &path, &event);
    if (e == -EINPROGRESS || (e == -ENOENT && awaited != 0)) {
        struct live_get get = { .at = path.place, .id_bytes = path.id_bytes, .awaited = awaited };

        static_assert(sizeof get.source == sizeof path.source && sizeof get.id == sizeof path.id,
                      "they are copied");
        memcpy(get.source, path.source, sizeof get.source);
        memcpy(get.id, path.id, path.id_bytes);
        http_answer_slow_event(a, c, &get, &output);
        return;
    }
    if (e < 0 && !has_log) {
        struct follow_fault fault;

        (void)fault_no_log(&fault);
        http_refuse(c, 503, "%s", fault.message);
        return;
    }
    if (e == -ETIMEDOUT) {
        http_refuse(c, 503, "this node is blocked, and cannot look up the event: ask another node");
        return;
    }
    if (e == -ENOENT) {
        http_refuse(c, 404, "there is no such event");
        return;
    }
    text = e == 0 ? malloc(EVENT_JSON_BYTES_MAX + 1) : NULL;
    if (text != NULL)
        n = event_view_init(&view, event.event, event.event_bytes, event.enrichment,
                            event.enrichment_bytes, ask->log.type_names(ask->log.arg));
    if (text != NULL && n == 0) {
        view.times_in_ms = output.times == TIME_FORM_MS;
        n = event_json_put(text, EVENT_JSON_BYTES_MAX, &view);
    }
    if (text != NULL && n > 0) {
        text[n] = '\n';
        http_answer(c, 200, "application/json", text, (size_t)n + 1);
    } else {
        http_refuse(c, 500, "the event cannot be read: %s", strerror(e < 0 ? -e : ENOMEM));
    }
    free(text);
}

/* --- the table -------------------------------------------------------------------------------- */

#define OPEN ADMIN_ROWS /* to everybody: probes have no token */

static const struct route {
    const char *path; /* with a '/' at its end: and all below */
    void (*answer)(struct http_answerer *a, struct http_connection *c);
    unsigned row;   /* of admin_rows: the request whose role and audit class it has; or OPEN */
    bool is_stream; /* it may last: it takes a reader's place */
} routes[] = {
    { "/health/live", answer_live, OPEN, false },
    { "/health/ready", answer_ready, OPEN, false },
    { "/health/caught-up", answer_caught_up, OPEN, false },
    { "/metrics", answer_metrics, ADMIN_STATUS, false },
    { "/openapi.json", answer_openapi, OPEN, false },
    { "/whoami", answer_whoami, ADMIN_STATUS, false },
    { "/cluster", http_answer_cluster, ADMIN_CLUSTER_STATUS, true },
    { "/refusals", http_answer_refusals, ADMIN_LEDGER, false },
    { "/refused", http_answer_refused, ADMIN_WHY, true },
    { "/why/", http_answer_why, ADMIN_WHY, true },
    { "/gaps", http_answer_gaps, ADMIN_GAPS, false },
    { "/feeds", http_answer_feeds, ADMIN_GAPS, false },
    { "/audit", http_answer_audit, ADMIN_AUDIT, true },
    { "/settings", http_answer_settings, ADMIN_SETTINGS, false },
    { "/checkpoint", http_answer_checkpoint, ADMIN_SIGNED, false },
    { "/checkpoints", http_answer_checkpoints, ADMIN_SIGNED, false },
    { "/keys", http_answer_keys, ADMIN_SIGNED, false },
    { "/", http_answer_page, OPEN, false },
    { "/page/", http_answer_page, OPEN, false },
    { "/problems", http_answer_view, ADMIN_CLUSTER_STATUS, true },
    { "/history", http_answer_view, ADMIN_STATUS, true },
    { "/rules", http_answer_view, ADMIN_RULE_LIST, true },
    { "/rules/", http_answer_view, ADMIN_RULE_STEPS, true },
    { "/alarms", http_answer_view, ADMIN_RULE_LIST, true },
    { "/trace/", http_answer_view, ADMIN_RULE_TRACE, true },
    { "/deadletters", http_answer_view, ADMIN_RULE_LETTERS, true },
    { "/subscriptions", http_answer_view, ADMIN_SUBSCRIPTIONS, true },
    { "/archive", http_answer_view, ADMIN_STATUS, true },
    { "/events", http_answer_events, ADMIN_QUERY, true },
    { "/events/", answer_event, ADMIN_GET, false },
    { "/proof/", http_answer_proof, ADMIN_PROOF_OF_EVENT, true },
    { "/consistency/", http_answer_consistency, ADMIN_PROOF, true },
    { "/bars", http_answer_bars, ADMIN_QUERY, true },
    { "/coverage", http_answer_coverage, ADMIN_QUERY, true },
    { "/latest", http_answer_latest, ADMIN_QUERY, true },
    { "/book", http_answer_book, ADMIN_QUERY, true },
    { "/subscribe", http_answer_subscribe, ADMIN_TAIL, true },
    { HTTP_CATALOG_PATH "/", http_answer_catalog, ADMIN_STATUS, true },
};

static const struct route *find_route(struct http_text path)
{
    for (size_t i = 0; i < sizeof routes / sizeof routes[0]; i++) {
        size_t n = strlen(routes[i].path);

        if (n > 1 && routes[i].path[n - 1] == '/'
                ? path.bytes > n && memcmp(path.at, routes[i].path, n) == 0
                : http_text_is(path, routes[i].path))
            return &routes[i];
    }
    return NULL;
}

/* Two views share the route "/rules/". A path that is no view gets its 404 without a further
 * check of the role. */
static void check_access(struct http_connection *c, const struct route *route)
{
    const enum view view = view_find(c->request.path);
    const struct admin_row *row = &admin_rows[view == VIEW_RULE ? ADMIN_RULE_SHOW : route->row];
    const bool is_nothing = route->answer == http_answer_view && view == VIEW_NONE;

    if (is_nothing || http_role_check(c, row))
        http_audit_request(c, row);
}

#define NOT_YET "this node takes no events yet: /health/ready says why"

void http_route(struct http_answerer *a, struct http_connection *c)
{
    static const char for_sdk[] = "{\"__type\":\"ServiceUnavailable\",\"message\":\"" NOT_YET "\"}";
    const struct http_serve_config *config = a->config;
    const struct route *route = find_route(c->request.path);
    /* Only these parameters tell a query from a producer that has a wrong path. */
    const bool has_times = http_query_has(c->request.query, TIMES_PARAMETER);
    const bool has_list = route != NULL && route->row == ADMIN_QUERY &&
                          c->request.method == METHOD_POST &&
                          (has_times || http_query_has(c->request.query, WATCH_LIST_PARAMETER));

    /* A request with a body comes here a second time. */
    if (route != NULL && route->row != OPEN && config->authorize != NULL && !c->upload.is_whole) {
        config->authorize(config->authorize_arg, &c->request, c->fd, c->tls, &c->access);
        check_access(c, route);
    }
    /* These come here only without workers. */
    if (c->request.method == METHOD_POST &&
        http_header(&c->request, HEADER_X_AMZ_TARGET).at != NULL)
        http_answer(c, 503, "application/x-amz-json-1.1", for_sdk, strlen(for_sdk));
    else if (http_text_is(c->request.path, "/ingest"))
        http_refuse(c, 503, NOT_YET);
    else if (route == NULL)
        http_refuse(c, 404, "there is nothing at this path: /openapi.json describes what there is");
    else if (route->answer == http_answer_catalog) /* its refusals have another form */
        route->answer(a, c);
    else if (c->access.status != 0)
        http_refuse(c, c->access.status, "%s", c->access.error);
    else if (c->request.method != METHOD_GET && !c->is_head && !has_list)
        http_refuse(c, 405, "this path is only for GET and HEAD");
    else if (route->is_stream && a->readers >= config->readers_max)
        http_refuse(c, 503, HTTP_READERS_REACHED);
    else if (!has_list ||
             http_receive_body(c, has_times ? TIMES_BYTES_MAX : WATCH_LIST_BYTES_MAX, a->now_ns))
        route->answer(a, c);
}
