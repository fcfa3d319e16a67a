/*
 * audit_answer.c - gives admins the audit trail, and notes who reads events over HTTP.
 */
#include "serve/http/audit_answer.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "audit/trail/list.h"
#include "base/audit/notes.h"
#include "base/text.h"
#include "net/http/http_query.h"
#include "serve/http/task_answer.h"

#define PIECE_BYTES (512u << 10)
#define TYPE_CSV    "text/csv; charset=utf-8"

/* A page of the trail as CSV. */
struct csv_page {
    char *text; /* to be freed; NULL: there was no memory */
    size_t bytes;
    char next[sizeof((sluice_v1_AuditRequest *)0)->cursor];
    bool is_incomplete;
};

static struct csv_page csv_page_of(const struct admin_rule_answer *a, bool with_header)
{
    json_t *page = json_loadb((const char *)a->data, a->bytes, 0, NULL);
    struct csv_page csv = { .is_incomplete = json_object_get(page, "warning") != NULL };
    FILE *out = page != NULL ? open_memstream(&csv.text, &csv.bytes) : NULL;

    if (out != NULL) {
        trail_print_csv(out, json_object_get(page, "entries"), with_header);
        snprintf(csv.next, sizeof csv.next, "%s", lines_text(page, "next"));
    }
    if (out != NULL && fclose(out) != 0) {
        free(csv.text);
        csv.text = NULL;
    }
    json_decref(page);
    return csv;
}

static void answer_csv(struct http_connection *c, const struct admin_rule_answer *a)
{
    const struct csv_page page = csv_page_of(a, true);

    http_add_header(c, "Sluice-Next", page.next);
    http_add_header(c, "Sluice-Warning", page.is_incomplete ? "incomplete" : "");
    if (page.text != NULL)
        http_answer(c, 200, TYPE_CSV, page.text, page.bytes);
    else
        http_refuse(c, 503, "no memory");
    free(page.text);
}

static void finish_json(struct task_answer *t, struct http_connection *c)
{
    const struct operation_answer *q = (struct operation_answer *)t;

    if (q->result < 0)
        http_refuse(c, q->result == -EINVAL ? 400 : 503, "%s", q->error);
    else
        http_answer(c, 200, "application/json", q->answer.rule.data, q->answer.rule.bytes);
}

static void finish_csv(struct task_answer *t, struct http_connection *c)
{
    const struct operation_answer *q = (struct operation_answer *)t;

    if (q->result < 0)
        finish_json(t, c);
    else
        answer_csv(c, &q->answer.rule);
}

/* Gives one page of a CSV that has all pages. If a page fails, or is the first to have a warning
 * after the head was sent, the response ends with a reset. */
static void finish_export(struct task_answer *t, struct http_connection *c)
{
    struct operation_answer *q = (struct operation_answer *)t;
    const bool is_first = t->turns == 1;
    struct csv_page page = { .text = NULL };

    if (q->result == 0)
        page = csv_page_of(&q->answer.rule, is_first);
    if (is_first && (page.text == NULL || page.next[0] == '\0')) {
        finish_csv(t, c);
    } else if (page.text == NULL || (!is_first && page.is_incomplete && !q->has_warned)) {
        http_abort(c);
    } else {
        if (is_first) {
            q->has_warned = page.is_incomplete;
            http_add_header(c, "Sluice-Warning", page.is_incomplete ? "incomplete" : "");
            http_put_head(c, TYPE_CSV, 0);
        }
        for (size_t at = 0; at < page.bytes; at += PIECE_BYTES)
            http_put(c, page.text + at, MIN(page.bytes - at, PIECE_BYTES));
        strcpy(q->request.audit.cursor, page.next);
        t->begun = page.next[0] == '\0'; /* otherwise the task runs again */
        if (t->begun && !c->is_head)
            http_end(c);
    }
    free(page.text);
}

#define TAKE(to) (http_unescape(value, true, to, sizeof to) >= 0)

/* Returns NULL, or what is wrong. */
static const char *read_parameter(sluice_v1_AuditRequest *r, bool *is_csv, struct http_text name,
                                  struct http_text value)
{
    char text[64];
    uint64_t n = 0;

    if (http_text_is(name, "from") || http_text_is(name, "to"))
        return http_unescape(value, false, text, sizeof text) >= 0 &&
                       text_time(text, strlen(text), name.at[0] == 'f' ? &r->from_ns : &r->to_ns) ==
                           0
                   ? NULL
                   : "from and to are times like 2026-12-21T14:30:00Z";
    if (http_text_is(name, "limit")) {
        (void)text_uint64(value.at, value.bytes, &n);
        r->limit = (uint32_t)n;
        return n > 0 && n <= TRAIL_PAGE_MAX ? NULL : "limit is a number from 1 to 1000";
    }
    if (http_text_is(name, "format")) {
        *is_csv = http_text_is(value, "csv");
        return *is_csv || http_text_is(value, "json") ? NULL : "format is json or csv";
    }
    return (http_text_is(name, "actor")    ? TAKE(r->actor)
            : http_text_is(name, "action") ? TAKE(r->action)
            : http_text_is(name, "result") ? TAKE(r->result)
                                           : http_text_is(name, "cursor") && TAKE(r->cursor))
               ? NULL
               : "a parameter is too long, or is none of from, to, actor, action, result, limit, "
                 "cursor and format";
}

const char *http_audit_query_read(sluice_v1_AuditRequest *ret, bool *ret_is_csv,
                                  struct http_text query)
{
    struct http_text name, value;
    const char *wrong = NULL;

    while (wrong == NULL && http_query_next(&query, &name, &value))
        wrong = read_parameter(ret, ret_is_csv, name, value);
    return wrong;
}

void http_answer_audit(struct http_answerer *a, struct http_connection *c)
{
    struct admin_request request = { .which = ADMIN_AUDIT, .audit = { 0 } };
    bool is_csv = http_accepts(c, "text/csv");
    const char *wrong = http_audit_query_read(&request.audit, &is_csv, c->request.query);
    const bool is_export = is_csv && request.audit.limit == 0;

    if (is_export)
        request.audit.limit = TRAIL_PAGE_MAX;
    if (wrong != NULL)
        http_refuse(c, 400, "%s", wrong);
    else
        http_answer_by_operation(a, c, &request,
                                 is_export ? finish_export
                                 : is_csv  ? finish_csv
                                           : finish_json);
}

bool http_role_check(struct http_connection *c, const struct admin_row *row)
{
    struct audit_note n = { .result = "refused", .message = "this needs the role admin" };

    if (c->access.status != 0 || row->role >= ADMIN_HTTP_READERS)
        return true;
    if (row->role == ADMIN_ADMINS && c->access.is_admin) {
        c->access.roles = c->access.who.roles & ROLE_ADMIN;
        return true;
    }
    AUDIT_SET(n.action, "%s", row->command ?: "request");
    AUDIT_SET(n.actor, "%s", c->access.name);
    audit_address(&n, &c->access.ip);
    audit_note(AUDIT_REFUSAL, &n);
    c->access.status = 403;
    AUDIT_SET(c->access.error, "only admins may read %s", row->shows ?: "this");
    return false;
}

/* A client that shows no credentials and asks who it is only wants to know whether it needs any. */
static bool is_login(const struct http_connection *c)
{
    return !http_text_is(c->request.path, "/whoami") || c->access.name[0] != '\0' ||
           http_header(&c->request, HEADER_AUTHORIZATION).at != NULL;
}

/* Only known parameters are kept, because a client may put its token into another one. */
void http_audit_request(const struct http_connection *c, const struct admin_row *row)
{
    static const char *const kept[] = { "symbol",       "symbols", WATCH_LIST_PARAMETER,
                                        "source",       "type",    "from",
                                        "to",           "format",  "name",
                                        TIMES_PARAMETER };
    struct http_text rest = c->request.query, name, value;
    char what[256];
    size_t n;

    if (c->access.status != 0 && is_login(c))
        audit_login(c->access.name, &c->access.ip, "http", c->access.error);
    if (c->access.status != 0 || !audit_records_reads() || row->reads == NULL)
        return;
    n = (size_t)snprintf(what, sizeof what, "GET %.*s", (int)c->request.path.bytes,
                         c->request.path.at);
    while (http_query_next(&rest, &name, &value)) {
        for (size_t i = 0; i < sizeof kept / sizeof *kept && n < sizeof what; i++) {
            if (http_text_is(name, kept[i]))
                n += (size_t)snprintf(what + n, sizeof what - n, " %s=%.*s", kept[i],
                                      (int)value.bytes, value.bytes > 0 ? value.at : "");
        }
    }
    audit_read(c->access.name, &c->access.ip, what);
}
