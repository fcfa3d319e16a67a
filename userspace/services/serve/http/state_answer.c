/*
 * state_answer.c - see state_answer.h.
 */
#include "serve/http/state_answer.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/distance.h"
#include "base/json/json_make.h"
#include "base/protobuf/field_walk.h"
#include "base/text.h"
#include "net/admin_frame.h"
#include "net/http/http_query.h"
#include "net/fault.h"
#include "query/answer/live.h"
#include "serve/cluster/state.h"
#include "serve/health/state_json.h"
#include "serve/http/parameters.h"
#include "serve/http/task_answer.h"
#include "store/gaps/gaps_json.h"
#include "telemetry/refusals.h"

#define SOURCES_MS 1000u /* for listing the sources of the log */

/* --- the cluster ------------------------------------------------------------------------------ */

static void cluster_finish(struct task_answer *t, struct http_connection *c)
{
    const struct operation_answer *q = (struct operation_answer *)t;
    const sluice_v1_ClusterStatusResponse *s = &q->answer.cluster_status;
    json_t *problems = json_array(), *notes = json_array();

    if (q->result == 0) {
        cluster_judge(s, time(NULL), problems, notes);
        http_answer_json(c, cluster_status_json(s, problems, notes), "the cluster's status", 0);
    } else {
        http_refuse(c, 503, "%s", q->error);
    }
    json_decref(problems);
    json_decref(notes);
}

void http_answer_cluster(struct http_answerer *a, struct http_connection *c)
{
    const struct admin_request request = { .which = ADMIN_CLUSTER_STATUS,
                                           .cluster_status.problems = true };

    http_answer_by_operation(a, c, &request, cluster_finish);
}

/* --- the settings ----------------------------------------------------------------------------- */

static json_t *entry_json(const sluice_v1_SettingEntry *s)
{
    json_t *o = JSON_MAKE(FIELDS(s, key, value));

    if (s->index > 0)
        JSON_ADD(
            o, FIELDS(s, index), MEMBER("timeMs", s->time_ns / 1000000),
            MEMBER("by", s->by[0] != '\0' ? json_string(s->by) : json_sprintf("user %u", s->uid)));
    return o;
}

static int put_setting(void *arg, const sluice_v1_SettingEntry *s)
{
    json_t *o = JSON_ADD(entry_json(s), MEMBER("default", s->is_default));

    return json_array_append_new(arg, o) == 0 ? 0 : -ENOMEM;
}

static int put_change(void *arg, const sluice_v1_SettingEntry *s)
{
    return json_array_append_new(arg, entry_json(s)) == 0 ? 0 : -ENOMEM;
}

void http_answer_settings(struct http_answerer *a, struct http_connection *c)
{
    const struct admin_source *ask = &a->config->source;
    const uint64_t lag_ns = ask->lag_ns(ask->arg);
    json_t *all = json_pack("{s:[], s:[]}", "settings", "changes");
    int e = ask->settings(ask->arg, false, put_setting, json_object_get(all, "settings"));

    if (e == 0)
        e = ask->settings(ask->arg, true, put_change, json_object_get(all, "changes"));
    http_answer_json(c, state_json_note_lag(all, lag_ns), "the settings", e);
}

/* --- refusals --------------------------------------------------------------------------------- */

void http_answer_refusals(struct http_answerer *a, struct http_connection *c)
{
    sluice_v1_LedgerResponse *l = calloc(1, sizeof *l);
    json_t *all = NULL;

    if (l != NULL) {
        a->config->source.ledger(a->config->source.arg, l);
        all = json_pack("{s:o}", "refusals", refusals_json(l));
    }
    http_answer_json(c, all, "the refusals", 0);
    free(l);
}

/* --- one event's life, and single refusals ---------------------------------------------------- */

static void why_finish(struct task_answer *t, struct http_connection *c)
{
    const struct operation_answer *q = (struct operation_answer *)t;
    struct field_walk walk;
    struct field json;

    field_walk_init(&walk, q->answer.rule.data, q->answer.rule.bytes);
    if (q->result == 0 && field_walk_next(&walk, &json) > 0)
        http_answer(c, 200, "application/json", (const char *)json.data, json.bytes);
    else
        http_refuse(c, 503, "%s", q->error);
}

static void why_ask(struct http_answerer *a, struct http_connection *c,
                    const sluice_v1_WhyRequest *r)
{
    struct admin_request request = { .which = ADMIN_WHY, .why = *r };

    request.why.filter.with_bytes = c->access.is_admin;
    http_answer_by_operation(a, c, &request, why_finish);
}

void http_answer_why(struct http_answerer *a, struct http_connection *c)
{
    sluice_v1_WhyRequest r = { .has_event = true };
    char error[PARAMETERS_ERROR_BYTES];
    struct event_path path;

    if (event_path_read(&path, c->request.path, error) < 0) {
        http_refuse(c, 400, "%s", error);
        return;
    }
    memcpy(r.event.source, path.source, sizeof r.event.source);
    memcpy(r.event.id.bytes, path.id, r.event.id.size = (pb_size_t)path.id_bytes);
    if (path.source[0] == '\0')
        snprintf(r.event.ingestion_id, sizeof r.event.ingestion_id, "%" PRIu32 "-%" PRIu64 "-%u",
                 (uint32_t)path.place.epoch, path.place.index, (uint16_t)path.place.slot);
    why_ask(a, c, &r);
}

static bool take_id(sluice_v1_RefusedFilter *f, const char *text, size_t bytes)
{
    ssize_t n = bytes <= sizeof f->id.bytes ? (ssize_t)bytes : -EMSGSIZE;

    if (strncmp(text, "hex:", 4) == 0)
        n = text_hex(text + 4, bytes - 4, f->id.bytes, sizeof f->id.bytes);
    else if (n >= 0)
        memcpy(f->id.bytes, text, bytes);
    f->id.size = n > 0 ? (pb_size_t)n : 0;
    return n >= 0;
}

static bool take_parameter(sluice_v1_WhyRequest *r, struct http_text name, struct http_text value)
{
    sluice_v1_RefusedFilter *f = &r->filter;
    const struct {
        const char *name;
        char *to;
        size_t cap;
    } texts[] = {
        { "reason", f->reason, sizeof f->reason },
        { "address", f->address, sizeof f->address },
        { "identity", f->identity, sizeof f->identity },
        { "source", f->source, sizeof f->source },
        { "transport", f->transport, sizeof f->transport },
    };
    char text[160];
    uint64_t limit;
    const ssize_t n = http_unescape(value, true, text, sizeof text);

    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        if (http_text_is(name, texts[i].name))
            return http_unescape(value, true, texts[i].to, texts[i].cap) >= 0;
    }
    if (n >= 0 && http_text_is(name, "id"))
        return take_id(f, text, (size_t)n);
    if (n < 0 || !http_text_is(name, "limit") || text_uint64(text, (size_t)n, &limit) < 0 ||
        limit == 0 || limit > UINT32_MAX)
        return false;
    r->limit = (uint32_t)limit;
    return true;
}

bool http_refused_query_read(sluice_v1_WhyRequest *ret, struct http_text query)
{
    struct http_text name, value;

    while (http_query_next(&query, &name, &value)) {
        if (!take_parameter(ret, name, value))
            return false;
    }
    return true;
}

void http_answer_refused(struct http_answerer *a, struct http_connection *c)
{
    sluice_v1_WhyRequest r = { 0 };

    if (http_refused_query_read(&r, c->request.query))
        why_ask(a, c, &r);
    else
        http_refuse(c, 400,
                    "a parameter is unknown, or has a wrong value: there are reason, address, "
                    "identity, source, id, transport, and limit (at least 1)");
}

/* --- gaps ------------------------------------------------------------------------------------- */

int http_ask_gaps(const void *source, const sluice_v1_GapsRequest *request,
                  sluice_v1_GapsResponse *ret)
{
    const struct admin_request asked = { .which = ADMIN_GAPS, .gaps = *request };
    union admin_operation_answer *answer = calloc(1, sizeof *answer);
    const struct admin_asker asker = { .name = "" };
    const struct admin_source *ask = source;
    char error[ADMIN_ERROR_BYTES];
    const int e = answer != NULL ? ask->operate(ask->arg, &asked, &asker, answer, error) : -ENOMEM;

    if (e == 0)
        *ret = answer->gaps;
    free(answer);
    return e;
}

/* An answer about a source that nothing tracks. Only the indexes tell whether the source exists. */
struct source_check {
    struct task_answer base;
    const struct admin_source *node;
    struct live_query query;
    json_t *all, *unknown; /* the second is a member of the first */
    bool exists;
};

static int source_seen(void *arg, const sluice_v1_QueryCount *count)
{
    struct source_check *s = arg;
    const char *wanted = json_string_value(json_object_get(s->unknown, "source"));
    const char *nearest = json_string_value(json_object_get(s->unknown, "nearest"));

    s->exists |= strcmp(count->name, wanted) == 0;
    if (nearest == NULL || name_distance(wanted, count->name) < name_distance(wanted, nearest))
        json_object_set_new(s->unknown, "nearest", json_string(count->name));
    return 0;
}

static void source_run(struct task *t)
{
    struct source_check *s = (struct source_check *)t;
    const struct answer_sink sink = { .arg = s, .count = source_seen };

    live_query_slice(&s->query, &s->node->log, s->node->parts, &t->stop, &sink);
}

static void source_free(struct task *t)
{
    live_query_fini(&((struct source_check *)t)->query);
    json_decref(((struct source_check *)t)->all);
    free(t);
}

static void source_finish(struct task_answer *t, struct http_connection *c)
{
    struct source_check *s = (struct source_check *)t;
    char error[GAPS_UNKNOWN_BYTES];

    if (!s->exists && s->query.result == 0 && !s->query.end.late &&
        gaps_json_unknown(s->all, error)) {
        http_refuse(c, 400, "%s", error);
        return;
    }
    json_object_del(s->all, "unknown");
    http_answer_json(c, json_incref(s->all), "the gaps", 0);
}

/* Takes `all`. The source * asks for the gaps that concern every source. */
static void answer_checked(struct http_answerer *a, struct http_connection *c, json_t *all, int e)
{
    json_t *unknown = json_object_get(all, "unknown");
    const char *source = json_string_value(json_object_get(unknown, "source"));
    char error[GAPS_UNKNOWN_BYTES];
    struct source_check *s;

    if (source == NULL && gaps_json_unknown(all, error)) {
        http_refuse(c, 400, "%s", error);
        json_decref(all);
    } else if (source == NULL || strcmp(source, "*") == 0 || (s = malloc(sizeof *s)) == NULL) {
        json_object_del(all, "unknown");
        http_answer_json(c, all, "the gaps", e);
    } else {
        *s = (struct source_check){
            .base = { .task = { .run = source_run, .free = source_free }, .finish = source_finish },
            .node = &a->config->source,
            .query.request = { .what = sluice_v1_QueryRequest_What_BY_SOURCE,
                               .timeout_ms = SOURCES_MS,
                               .as_sent = true },
            .all = all,
            .unknown = unknown,
        };
        http_answer_by_task(a, c, &s->base);
    }
}

void http_answer_gaps(struct http_answerer *a, struct http_connection *c)
{
    const struct parameters_from from = { .query = c->request.query,
                                          .now_ns = clock_unix_ns(),
                                          .node = &a->config->source };
    const uint64_t lag_ns = a->config->source.lag_ns(a->config->source.arg);
    char error[PARAMETERS_ERROR_BYTES];
    struct gaps_parameters asked;
    json_t *all = NULL;
    int e;

    if (parameters_gaps(&asked, &from, error) < 0) {
        http_refuse(c, 400, "%s", error);
        return;
    }
    e = gaps_json(http_ask_gaps, &a->config->source, &asked.request, &asked.query, !asked.has_kind,
                  asked.skip, asked.limit, &all);
    answer_checked(a, c, state_json_note_lag(all, lag_ns), e);
}

/* A blocked node cannot read its feeds, and must not claim that there are none. */
void http_answer_feeds(struct http_answerer *a, struct http_connection *c)
{
    sluice_v1_StatusResponse *s = calloc(1, sizeof *s);
    struct status_list list = { 0 };
    json_t *all = NULL;

    if (s != NULL)
        a->config->source.status(a->config->source.arg, s, &list);
    const bool is_blocked = status_list_find_note(&list, FAULT_KIND(NO_PROGRESS)) != NULL;

    if (s != NULL && !is_blocked)
        all = json_pack("{s:o}", "feeds", gaps_feeds_json(s, clock_unix_ns()));
    status_list_fini(&list);
    free(s);
    if (is_blocked)
        http_refuse(c, 503, "this node is blocked, and cannot read its feeds: ask another node");
    else
        http_answer_json(c, all, "the feeds", all != NULL ? 0 : -ENOMEM);
}
