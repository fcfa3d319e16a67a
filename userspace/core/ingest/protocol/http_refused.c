/*
 * http_refused.c - turns the error that a client gets into a refusal that operators may see.
 *
 * The client's sentence may quote its values. They may be secret, so they are left out here.
 */
#include "ingest/protocol/http_refused.h"

#include <assert.h>
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "base/json/json_check.h"
#include "base/json/json_scan.h"
#include "base/json/json_span.h"
#include "import/event_form.h"
#include "ingest/protocol/http_exchange.h"
#include "ingest/transport/refused.h"
#include "net/frame.h"
#include "net/http/http_response.h"

#define OBJECT_BYTES_MAX 2048u /* a longer event is not searched for its source and id */

/* A value may have quotes in it, so all from the first one to the last one goes. */
static void values_remove(const char *error, char ret[FORM_ERROR_BYTES_MAX])
{
    const char *first = strchr(error, '"'), *last = strrchr(error, '"');

    if (first == NULL)
        snprintf(ret, FORM_ERROR_BYTES_MAX, "%s", error);
    else
        snprintf(ret, FORM_ERROR_BYTES_MAX, "%.*s\"...\"%s", (int)(first - error), error,
                 last > first ? last + 1 : "");
}

/* Notes the refusal r, after adding its reason and its message. The message keeps its quotes only
 * if they are around the name of an unknown member. */
static void note(struct worker *w, const struct connection *c, unsigned status,
                 enum form_fault_kind kind, const char *error, struct refusal r)
{
    char reason[40], message[FORM_ERROR_BYTES_MAX];

    snprintf(reason, sizeof reason, "%s", http_status_phrase(status));
    for (char *at = reason; *at != '\0'; at++)
        *at = *at == ' ' ? '_' : (char)tolower((uint8_t)*at);
    values_remove(error, message);
    r.reason = reason;
    r.message = kind == FORM_FAULT_UNKNOWN ? error : message;
    refused_on(w, c, r);
}

void http_refused(struct worker *w, const struct connection *c, unsigned status, const char *error)
{
    note(w, c, status, FORM_FAULT_OTHER, error, (struct refusal){ .member = "" });
}

/* Returns the length of a member that is a text or a number, or 0. */
static uint32_t name_find(struct json_slice object, const char *name, char *room,
                          const uint8_t **ret)
{
    const struct json_slice s = json_member(object, name, strlen(name));
    const struct value v = s.at != NULL ? json_value(s, room) : (struct value){ 0 };

    *ret = (const uint8_t *)v.text;
    return v.kind == VALUE_TEXT || v.kind == VALUE_NUMBER ? v.bytes : 0;
}

/* Finds source and id, if r->data begins with a JSON object that is well-formed. */
static void names_find(struct refusal *r, char room[2][OBJECT_BYTES_MAX])
{
    const char *text = (const char *)r->data;
    const size_t bytes = r->bytes < OBJECT_BYTES_MAX ? r->bytes : OBJECT_BYTES_MAX;
    struct json_span span = { 0 };
    size_t end = 0, at;

    if (bytes == 0 || text[0] != '{' || json_span(&span, text, bytes, &end) != JSON_SPAN_DONE ||
        json_check(text, end, &at) != NULL)
        return;
    r->bytes = (uint32_t)end;
    r->named_source_bytes =
        name_find((struct json_slice){ text, text + end }, "source", room[0], &r->named_source);
    r->id_bytes = name_find((struct json_slice){ text, text + end }, "id", room[1], &r->id);
}

void http_refused_events(struct worker *w, const struct connection *c,
                         const struct http_exchange *x, const struct http_events *e)
{
    char room[2][OBJECT_BYTES_MAX];
    struct refusal r = { .member = e->member };

    if (x->state == HTTP_ADMIT && x->form.coding == CODING_NONE) {
        const uint32_t bytes = x->body_end - x->body_at;
        const bool is_event = !x->is_put_events && e->event != 0 && e->at < bytes;

        r.data = connection_in(w, c) + x->body_at + (is_event ? e->at : 0);
        r.bytes = bytes - (is_event ? e->at : 0);
        if (is_event)
            names_find(&r, room);
    }
    note(w, c, e->status, e->kind, e->error, r);
}

void http_refused_repeat(struct worker *w, const struct connection *c, const uint8_t *receipt,
                         size_t bytes)
{
    static const struct refusal warning = {
        .reason = "taken_for_repeat",
        .member = "id",
        .message = "a body that lacks ids had duplicates. If it was no repeat, they are lost: "
                   "give each record an id",
    };
    struct receipt r;
    struct frame f;
    const int rc = frame_parse_server(&f, receipt, bytes, (uint32_t)bytes)
                       ?: frame_get_receipt(&r, f.body, f.body_bytes);

    assert(rc == 0);
    if (r.duplicates > 0)
        refused_on(w, c, warning);
}
