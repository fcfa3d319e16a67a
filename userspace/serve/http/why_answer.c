/*
 * why_answer.c - turns the path or the parameters into a WhyRequest, and sends its answer.
 */
#include "serve/http/why_answer.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/protobuf/field_walk.h"
#include "base/text.h"
#include "net/http/http_query.h"
#include "serve/http/parameters.h"
#include "serve/http/task_answer.h"

struct why_task {
    struct task_answer base;
    const struct admin_source *source;
    struct admin_request request;
    union admin_operation_answer answer;
    int result;
    char error[ADMIN_ERROR_BYTES];
};

static void why_run(struct task *t)
{
    struct why_task *q = (struct why_task *)t;
    const struct admin_asker asker = { .name = "" };

    q->result = q->source->operate(q->source->arg, &q->request, &asker, &q->answer, q->error);
}

static void why_free(struct task *t) { free(t); }

static void why_finish(struct task_answer *t, struct http_connection *c)
{
    const struct why_task *q = (struct why_task *)t;
    struct field_walk walk;
    struct field json;

    field_walk_init(&walk, q->answer.rule.data, q->answer.rule.bytes);
    if (q->result == 0 && field_walk_next(&walk, &json) > 0)
        http_answer(c, 200, "application/json", (const char *)json.data, json.bytes);
    else
        http_refuse(c, 503, "%s", q->error);
}

static void ask(struct http_answerer *a, struct http_connection *c, const sluice_v1_WhyRequest *r)
{
    struct why_task *q = calloc(1, sizeof *q);

    if (q == NULL) {
        http_refuse(c, 503, "no memory");
        return;
    }
    q->base.task = (struct task){ .run = why_run, .free = why_free };
    q->base.finish = why_finish;
    q->source = &a->config->source;
    q->request = (struct admin_request){ .which = ADMIN_WHY, .why = *r };
    q->request.why.filter.with_bytes = c->access.is_admin;
    http_answer_by_task(a, c, &q->base);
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
    ask(a, c, &r);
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

void http_answer_refused(struct http_answerer *a, struct http_connection *c)
{
    struct http_text rest = c->request.query, name, value;
    sluice_v1_WhyRequest r = { 0 };

    while (http_query_next(&rest, &name, &value)) {
        if (!take_parameter(&r, name, value)) {
            http_refuse(c, 400,
                        "a parameter is unknown, or has a wrong value: there are reason, address, "
                        "identity, source, id, transport, and limit (at least 1)");
            return;
        }
    }
    ask(a, c, &r);
}
