/*
 * http_respond.c - sends the answer to a connection's request, and ends that request.
 *
 * A wrong body may take milliseconds, in which all other clients wait. Once such bodies have had
 * more than their share of the worker's time, their refusals are held back for up to a second. That
 * slows down a client that sends them again and again, also if it connects anew each time.
 */
#include "ingest/protocol/http_respond.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "ingest/blocks/region_receipts.h"
#include "ingest/protocol/http_format.h"
#include "ingest/protocol/http_refused.h"
#include "ingest/protocol/http_reply.h"
#include "ingest/protocol/http_trades.h"
#include "ingest/protocol/put_events.h"
#include "ingest/transport/refused.h"
#include "net/frame.h"
#include "net/http/http_cors.h"
#include "net/http/http_response.h"

#define KEEP_ALIVE "Connection: keep-alive\r\n"
#define FENCED_MAX 3u /* the most attempts to store a body that gets TRADES_UNCHECKED */

#define WASTE_SHARE     200u /* refused bodies may have one part in so many of the time ... */
#define WASTE_CREDIT_NS (2 * NS_PER_S)    /* ... on average over so long */
#define WASTE_NS_MIN    (200 * NS_PER_US) /* shorter ones do not count */
#define HOLD_NS_MAX     NS_PER_S

static_assert(sizeof(struct http_events) <= HTTP_IDS_BYTES,
              "a refusal waits in the place of the ids");
static_assert(sizeof(struct put_events_call) <= HTTP_IDS_BYTES, "and so does a call of PutEvents");

/* The request is answered. The bytes after it move to the front. */
static void request_end(struct worker *w, struct connection *c, struct http_exchange *x)
{
    uint8_t *in = connection_in(w, c);

    if (c->in_end > x->raw) {
        memmove(in, in + x->raw, c->in_end - x->raw);
        c->in_end -= x->raw;
    } else {
        c->in_end = 0;
    }
    *x = (struct http_exchange){ .generation = c->generation };
    c->frame_ns = 0;
    c->active_ns = w->now_ns;
}

/* For web pages of the request's origin, and for clients of HTTP/1.0, which wait for the end of a
 * connection unless they are told that it stays. */
static struct http_reply_head head_of(const struct worker *w, const struct connection *c,
                                      const struct http_exchange *x, bool keep_alive,
                                      char lines[HTTP_CORS_BYTES])
{
    const char *at = x->origin_bytes > 0 ? (char *)connection_in(w, c) + x->origin_at : NULL;
    const struct http_text origin = { at, x->origin_bytes };

    static_assert(CONFIG_TEXT_BYTES + 192 + sizeof KEEP_ALIVE < HTTP_CORS_BYTES, "it fits");
    http_cors_lines(&w->config->http.cors, origin, lines);
    if (keep_alive && x->is_http10)
        memcpy(lines + strlen(lines), KEEP_ALIVE, sizeof KEEP_ALIVE);
    return (struct http_reply_head){ keep_alive, lines, x->form.format[0] != '\0' };
}

/* Answers with the error in http->events. Unless the body was read, the connection has to end. */
static void refusal_write(struct worker *w, struct connection *c, struct http_exchange *x)
{
    const bool keep_alive = x->keep_alive && x->state == HTTP_ADMIT;
    char lines[HTTP_CORS_BYTES];
    const struct http_reply_head head = head_of(w, c, x, keep_alive, lines);
    const char *reply;
    const struct http_events *e = &w->http->events;
    size_t n = x->is_put_events
                   ? put_events_reply_error(w->http->reply, e->status, x->error_code, e->error,
                                            &head, &reply)
                   : http_reply_error(w->http->reply, w->http->reply_bytes, e, &head, &reply);

    w->ledger.frames_malformed++;
    if (!x->is_noted)
        http_refused_events(w, c, x, e);
    connection_write(w, c, (const uint8_t *)reply, n);
    request_end(w, c, x);
    if (!keep_alive)
        connection_finish(w, c, 0);
}

/* Counts the time of a refused body. Returns true if its answer has to wait until http->paid_ns. */
static bool waste_count(struct worker *w, const struct http_exchange *x)
{
    /* Receiving is estimated: half a nanosecond for a byte, and 20 for a chunk. */
    const uint64_t ns = x->spent_ns + (x->body_end - x->body_at) / 2 + 20ull * x->pieces;
    uint64_t *paid_ns = &w->http->paid_ns;
    const bool is_first = *paid_ns + WASTE_CREDIT_NS < w->now_ns; /* for a while: it never waits */

    if (ns < WASTE_NS_MIN)
        return false;
    if (is_first)
        *paid_ns = w->now_ns - WASTE_CREDIT_NS;
    *paid_ns += ns * WASTE_SHARE;
    if (*paid_ns > w->now_ns + HOLD_NS_MAX)
        *paid_ns = w->now_ns + HOLD_NS_MAX;
    return !is_first && *paid_ns > w->now_ns;
}

void http_respond_refusal(struct worker *w, struct connection *c, struct http_exchange *x)
{
    if (w->http->events.status == 503 || !waste_count(w, x)) { /* 503 is not the client's fault */
        refusal_write(w, c, x);
        return;
    }
    memcpy(http_ids_of(w, c), &w->http->events, sizeof w->http->events);
    c->in_touched = (uint32_t)w->tcp->in_bytes;
    c->resume_ns = w->http->paid_ns;
    connection_pause(w, c, PAUSE_TIME);
}

void http_respond_error(struct worker *w, struct connection *c, struct http_exchange *x,
                        unsigned status, const char *error)
{
    http_respond_error_about(w, c, x, status, "", error);
}

void http_respond_error_about(struct worker *w, struct connection *c, struct http_exchange *x,
                              unsigned status, const char *parameter, const char *error)
{
    struct http_events *e = &w->http->events;

    e->status = status;
    e->event = e->line = 0;
    e->kind = FORM_FAULT_OTHER;
    snprintf(e->member, sizeof e->member, "%s", parameter);
    snprintf(e->error, sizeof e->error, "%s", error);
    http_respond_refusal(w, c, x);
}

/* Returns true if the leader has refused the events because their check of trades is outdated. */
static bool is_unchecked(const uint8_t *receipt, size_t bytes)
{
    struct receipt_exception e = { 0 };
    struct receipt r;
    struct frame f;

    if (frame_parse_server(&f, receipt, bytes, (uint32_t)bytes) < 0 ||
        frame_get_receipt(&r, f.body, f.body_bytes) < 0)
        return false;
    for (size_t at = 0;
         e.reason != REASON(TRADES_UNCHECKED) && receipt_next_exception(&r, &at, &e);) {
    }
    return e.reason == REASON(TRADES_UNCHECKED);
}

void http_respond_receipt(struct worker *w, struct connection *c, const uint8_t *receipt,
                          size_t bytes)
{
    struct http_exchange *x = http_exchange_of(w, c);
    char message[HTTP_MESSAGE_BYTES];
    const bool wants_region =
        hold_durability(cluster_common(w->link), &w->stages.admission->settings,
                        sluice_v1_EventType_TRADE, x->durability) != sluice_v1_Durability_QUORUM;
    const struct http_ids ids = {
        http_ids_of(w, c),    x->events,    x->long_event > 0 ? message : NULL,
        http_trades_known(x), wants_region, x->form.is_shipper,
        http_notes_of(w, c)
    };
    const bool keep_alive = x->keep_alive && c->state == CONN_OPEN;
    char lines[HTTP_CORS_BYTES];
    const struct http_reply_head head = head_of(w, c, x, keep_alive, lines);
    const char *reply;
    size_t n;

    assert(x->state == HTTP_WAIT);
    if (x->fenced > 0 && x->fenced < FENCED_MAX && c->state == CONN_OPEN &&
        is_unchecked(receipt, bytes)) {
        if (x->question != NULL)
            x->question->until_ns = 0; /* no more bodies may join: the lease has ended */
        x->question = NULL;
        /* Has the body's trades checked again under a new lease. No wake-up is needed, because the
         * worker resumes a connection after each receipt. */
        x->state = HTTP_ASK;
        return;
    }
    if (x->long_event > 0)
        snprintf(message, sizeof message, "event %u " REFUSED_TOO_LONG, x->long_event,
                 x->long_bytes, refused_bytes_max(w));
    if (x->is_put_events) {
        struct put_events_call call;

        memcpy(&call, ids.at, sizeof call);
        n = put_events_reply(w->http->reply, &call, receipt, bytes, &head, &reply);
    } else {
        if (x->has_digest_ids)
            http_refused_repeat(w, c, receipt, bytes);
        n = http_reply_receipt(w->http->reply, w->http->reply_bytes, &ids, receipt, bytes, &head,
                               &reply);
    }
    connection_write(w, c, (const uint8_t *)reply, n);
    request_end(w, c, x);
    if (!keep_alive)
        connection_finish(w, c, 0);
}

size_t http_respond_last(const struct worker *w, const struct connection *c, unsigned code,
                         uint8_t ret[ERROR_BYTES_MAX])
{
    const char *error = "try again later, or another node";
    unsigned status = 503;
    struct http_head h;
    char body[128];
    size_t n, head;
    bool for_sdk;

    if (c != NULL && http_is_version_2(c))
        return 0;
    if (c != NULL && !http_exchange_of(w, c)->begun &&
        code != sluice_v1_ErrorCode_ERROR_TLS_REQUIRED)
        return 0;
    if (code == sluice_v1_ErrorCode_ERROR_FRAME_TIMEOUT) {
        status = 408;
        error = "the request was not complete within ingest.tcp.frame_s_max";
    } else if (code == sluice_v1_ErrorCode_ERROR_TLS_REQUIRED) {
        status = 400;
        error = "this port speaks HTTPS";
    } else if (code == sluice_v1_ErrorCode_ERROR_NOT_PERMITTED) {
        status = 403;
        error = "the certificate has expired";
    }
    /* Without a connection, the request is not known, and may be that of an AWS SDK. */
    for_sdk = status == 503 && (c == NULL || http_exchange_of(w, c)->is_put_events);
    n = (size_t)snprintf(body, sizeof body, "{\"error\":\"%s\"%s}\n", error,
                         for_sdk ? ",\"__type\":\"ServiceUnavailable\"" : "");
    h = http_head_begin(ret, ERROR_BYTES_MAX, status, false);
    http_head_put(&h, "Content-Type", "application/json");
    if (status == 503)
        http_head_put_number(&h, "Retry-After", HTTP_RETRY_AFTER_S);
    http_head_length(&h, n);
    head = http_head_end(&h);
    assert(head > 0 && n < sizeof body && head + n <= ERROR_BYTES_MAX);
    memcpy(ret + head, body, n);
    return head + n;
}

void http_respond_held(struct worker *w, struct connection *c)
{
    memcpy(&w->http->events, http_ids_of(w, c), sizeof w->http->events);
    refusal_write(w, c, http_exchange_of(w, c));
}

void http_respond_preflight(struct worker *w, struct connection *c, struct http_exchange *x,
                            const struct http_request *r)
{
    char lines[HTTP_CORS_BYTES], head[HTTP_RESPONSE_HEAD_BYTES];
    struct http_head h = http_head_begin(head, sizeof head, 204, r->keep_alive);

    http_head_put_lines(
        &h, http_cors_preflight(&w->config->http.cors, http_header(r, HEADER_ORIGIN), lines));
    if (http_format_is_default(w) &&
        http_cors_allows(&w->config->http.cors, http_header(r, HEADER_ORIGIN)))
        http_head_put(&h, "Access-Control-Allow-Headers",
                      "X-Amz-Date, X-Amz-Security-Token, X-Amz-User-Agent, X-Api-Key");
    connection_write(w, c, (const uint8_t *)head, http_head_end(&h));
    x->raw = (uint32_t)r->head_bytes;
    request_end(w, c, x);
    if (!r->keep_alive || r->body != BODY_NONE)
        connection_finish(w, c, 0);
}
