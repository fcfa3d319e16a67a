/*
 * http.c - HTTP on a worker's connections: POST /ingest and PutEvents. Other requests are handed
 * over to threads of their own (serve/http/), with their connections, because a worker must not
 * read the disk. A connection comes back after the response (inner.h). Connections that speak
 * HTTP/2 are handed over after the handshake (serve/http2/), and their requests come back one by
 * one.
 *
 * A connection has one request at a time. It is collected in the connection's region: its head, and
 * its body without the frames of chunks. When it is complete, its events go into a block, like
 * those of a Batch frame. The receipt becomes the answer, and only then the next request is read.
 *
 *   head | body | later requests |       | notes and ids of the events, until they are answered
 *
 * Thread:  the worker's.
 * Memory:  a reader of events and a buffer for answers, for all connections in turn.
 * Limits:  http.body_bytes_max, HTTP_HEAD_BYTES_MAX, CHUNKS_MAX, BATCH_EVENTS_MAX; the times and
 *          connections of ingest.tcp.*.
 * Counts:  as frames: frames, frames_malformed, receipts; events as all others.
 */
#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "base/clock.h"
#include "ingest/blocks/blocks.h"
#include "ingest/protocol/http.h"
#include "ingest/protocol/http_format.h"
#include "ingest/protocol/http_options.h"
#include "ingest/protocol/http_put_events.h"
#include "ingest/protocol/http_refused.h"
#include "ingest/protocol/http_reply.h"
#include "ingest/protocol/http_respond.h"
#include "ingest/protocol/http_trades.h"
#include "ingest/protocol/tcp.h"
#include "ingest/transport/refused.h"
#include "ingest/transport/sender.h"
#include "net/http/http_cors.h"
#include "net/http/http_query.h"
#include "net/watch_list.h"
#include "net/http/http_response.h"

#define PATH       "/ingest"
#define CHUNKS_MAX 65536u
#define LINGER_NS  (10 * NS_PER_MS) /* how long an idle question about trades awaits a body */

size_t http_region_bytes(const struct config *config)
{
    return HTTP_HEAD_BYTES_MAX + config->http.body_bytes_max + TCP_BUFFER_BYTES +
           sizeof(struct http_notes) + HTTP_IDS_BYTES;
}

int http_open(struct worker *w, char error[256])
{
    struct http *h = w->http;

    h->reply_bytes = connection_output_bytes_max(w->config);
    h->reply = malloc(h->reply_bytes);
    h->exchange = calloc(w->tcp->connections_max, sizeof *h->exchange);
    h->put_events_room = malloc(PUT_EVENTS_ROOM_BYTES);
    h->call = malloc(BATCH_EVENTS_MAX * sizeof *h->call);
    h->askers = (struct http_askers){ .ask = w->wc.ask_trades,
                                      .arg = w->wc.take_http_arg,
                                      .wake = &w->wc.link->wake };
    const int e = http_askers_open(&h->askers);

    if (h->reply != NULL && h->exchange != NULL && h->put_events_room != NULL && h->call != NULL &&
        e == 0 &&
        http_reader_open(&h->reader, w->config->http.body_bytes_max,
                         w->config->pipeline.block_bytes_max) == 0)
        return 0;
    snprintf(error, 256, "no memory for http.body_bytes_max = %ju",
             (uintmax_t)w->config->http.body_bytes_max);
    return -ENOMEM;
}

void http_close(struct worker *w)
{
    http_askers_close(&w->http->askers);
    http_reader_close(w->http->reader);
    free(w->http->reply);
    free(w->http->put_events_room);
    free(w->http->exchange);
    free(w->http->call);
}

/* --- heads ---------------------------------------------------------------------------------- */

/* Hands the connection over, once the kernel has no operation of it any more. If that is not
 * possible now, a browser that subscribes gets no answer: after a 503, it would not come again. */
static void hand_over(struct worker *w, struct connection *c, struct http_exchange *x,
                      bool subscribes)
{
    int e = -ENOENT;

    assert(!c->receiving && c->requests == 0);
    if (connection_owes(c) || c->sending) {
        connection_pause(w, c, PAUSE_OUTPUT);
        return;
    }
    if (sender_is_denied(w, c->fd)) { /* the rule is newer than the connection */
        w->ledger.connections_refused++;
        w->ledger.connections_denied++;
        connection_finish(w, c, 0);
        return;
    }
    connection_detach(w, c);
    if (w->wc.take_http != NULL)
        e = w->wc.take_http(w->wc.take_http_arg, c->fd, c->tls, connection_in(w, c), c->in_end,
                            connection_is_crowded(w->tcp) ? NULL : w);
    if (e < 0 && (http_is_version_2(c) || (subscribes && e != -ENOENT))) {
        connection_finish(w, c, 0);
        return;
    }
    if (e < 0) {
        http_respond_error(w, c, x, e == -ENOENT ? 404 : 503,
                           e == -ENOENT
                               ? "this node has only POST " PATH
                               : "this node answers no such requests now: try again later");
        return;
    }
    c->fd = -1;
    c->tls = NULL;
    c->state = CONN_DEAD;
}

/* Only a query's watch list is a body for another path, so this is a producer with a wrong address.
 * The path is not shown, because it may be a secret of another system. */
static void path_refused(struct worker *w, const struct connection *c, struct http_exchange *x)
{
    if (!x->is_noted)
        http_refused(w, c, 404, "the request has a body, and its path is not " PATH);
    x->is_noted = true;
}

/* A gateway's path may begin with a stage, and end with a slash. */
static bool is_for_events(const struct worker *w, const struct http_request *r)
{
    const size_t n = strlen(PATH);
    struct http_text path = r->path;

    if (r->method == METHOD_POST && path.bytes > n && http_format_is_default(w))
        path = (struct http_text){ path.at + path.bytes - n - (path.at[path.bytes - 1] == '/'), n };
    return http_text_is(path, PATH);
}

static void head_take(struct worker *w, struct connection *c, struct http_exchange *x,
                      const struct http_request *r)
{
    const struct http_text origin = http_header(r, HEADER_ORIGIN);
    const char *error = NULL, *parameter = "";
    unsigned status;

    c->state = CONN_OPEN;
    if (w->config->http.cors.origins.n > 0 && http_cors_is_preflight(r)) {
        http_respond_preflight(w, c, x, r);
        return;
    }
    if (origin.bytes > 0) {
        x->origin_at = (uint32_t)((const uint8_t *)origin.at - connection_in(w, c));
        x->origin_bytes = (uint32_t)origin.bytes;
    }
    x->is_put_events = r->method == METHOD_POST && http_header(r, HEADER_X_AMZ_TARGET).at != NULL;
    if (!x->is_put_events && !is_for_events(w, r)) {
        if ((r->method == METHOD_POST && !http_query_has(r->query, WATCH_LIST_PARAMETER) &&
             !http_query_has(r->query, TIMES_PARAMETER)) ||
            r->method == METHOD_PUT)
            path_refused(w, c, x);
        hand_over(w, c, x, http_request_accepts(r, HTTP_EVENT_STREAM));
        return;
    }
    if (c->is_spare) {
        w->ledger.connections_refused++;
        connection_finish(w, c, sluice_v1_ErrorCode_ERROR_TOO_MANY_CONNECTIONS);
        return;
    }
    status = http_options_take(w, c, x, r, &error, &parameter);
    if (status != 0) {
        http_respond_error_about(w, c, x, status, parameter, error);
        return;
    }
    x->keep_alive = r->keep_alive;
    x->is_http10 = r->is_http10;
    x->chunked = r->body == BODY_CHUNKED;
    x->body_bytes = (uint32_t)r->body_bytes;
    x->body_at = x->body_end = x->raw = (uint32_t)r->head_bytes;
    x->state = HTTP_READ_BODY;
    if (r->expects_continue && c->in_end == x->raw)
        connection_write(w, c, (const uint8_t *)HTTP_CONTINUE, strlen(HTTP_CONTINUE));
}

/* Each of these returns false if more bytes have to come first. */
static bool head_read(struct worker *w, struct connection *c, struct http_exchange *x)
{
    struct http_request r;

    if (http_is_version_2(c)) {
        c->state = CONN_OPEN;
        hand_over(w, c, x, false);
        return true;
    }
    if (c->in_end == 0)
        return false;
    if (!connection_has_room(w, c, HTTP_ERROR_BYTES_MAX)) {
        connection_pause(w, c, PAUSE_OUTPUT);
        return false;
    }
    if (c->frame_ns == 0)
        c->frame_ns = w->now_ns;
    x->begun = true;
    c->who.name[0] = '\0'; /* a proxy's next request may be somebody else's */
    http_request_init(&r);
    r.seen = x->seen;
    r.lines = x->lines;
    switch (http_request_read(&r, connection_in(w, c), c->in_end)) {
    case REQUEST_MORE:
        x->seen = (uint32_t)r.seen;
        x->lines = r.lines;
        return false;
    case REQUEST_REFUSED:
        http_respond_error(w, c, x, r.status, r.error);
        return true;
    case REQUEST_DONE:
        head_take(w, c, x, &r);
        return true;
    }
    return false;
}

/* --- bodies --------------------------------------------------------------------------------- */

static bool chunks_read(struct worker *w, struct connection *c, struct http_exchange *x)
{
    uint8_t *in = connection_in(w, c);
    const uint8_t *data = in + x->raw, *piece;
    size_t left = c->in_end - x->raw, n;
    enum chunks_read rc;

    while ((rc = http_chunks_read(&x->chunks, &data, &left, &piece, &n)) == CHUNKS_DATA) {
        if (x->body_end - x->body_at + n > w->config->http.body_bytes_max) {
            http_respond_error(w, c, x, 413, "the body is longer than http.body_bytes_max");
            return true;
        }
        if (++x->pieces > CHUNKS_MAX) {
            http_respond_error(w, c, x, 413,
                               "the body has more than 65536 chunks: send longer ones");
            return true;
        }
        memmove(in + x->body_end, piece, n);
        x->body_end += (uint32_t)n;
    }
    if (rc == CHUNKS_WRONG) {
        http_respond_error(w, c, x, 400, "the chunks of the body are wrong");
        return true;
    }
    if (rc == CHUNKS_MORE) {
        c->in_end = x->raw = x->body_end;
        return false;
    }
    x->raw = c->in_end - (uint32_t)left;
    x->state = HTTP_ADMIT;
    return true;
}

static bool body_read(struct worker *w, struct connection *c, struct http_exchange *x)
{
    if (x->chunked)
        return chunks_read(w, c, x);
    if (c->in_end - x->body_at < x->body_bytes)
        return false;
    x->body_end = x->raw = x->body_at + x->body_bytes;
    x->state = HTTP_ADMIT;
    return true;
}

static void long_event_find(const struct worker *w, struct http_exchange *x, uint32_t n)
{
    const uint32_t bytes_max = refused_bytes_max(w);

    x->long_event = 0;
    for (uint32_t i = 0; i < n && x->long_event == 0; i++) {
        const struct slice event = w->blocks->slices[i];

        x->long_bytes = event.bytes;
        /* An order book may be longer: see event_bytes_allowed(). */
        if (event.bytes > bytes_max &&
            (event.bytes > EVENT_BYTES_MAX || bytes_max < SETTINGS_EVENT_BYTES_DEFAULT ||
             event_peek_type(event.data, event.bytes) != sluice_v1_EventType_ORDERBOOK))
            x->long_event = i + 1;
    }
}

/* For form.type_of. */
static int type_of(void *worker, const char *name)
{
    struct worker *w = worker;
    const int type = settings_type(&w->stages.admission->settings, name);

    w->http->lacks_type |= type < 0 && strcasecmp(name, "bar") != 0;
    return type;
}

/* Has the cluster perhaps named a type for whose name the body, or an event in it, is refused? */
static bool may_lack_type(const struct worker *w)
{
    const struct http_events *e = &w->http->events;

    return w->http->lacks_type && (e->status != 0 || e->unreadable != NULL) &&
           !event_types_are_current(&w->stages);
}

/* Reads the body's events. Returns the fence that their block must carry, or 0 for none. */
static uint64_t body_parse(struct worker *w, struct connection *c, struct http_exchange *x)
{
    const uint8_t *in = connection_in(w, c);
    const struct http_text key = { (const char *)in + x->key_at, x->key_bytes };
    struct http_form form = x->form;
    struct http_mapping_options options;
    char source[HTTP_SOURCE_BYTES];
    const char *error = NULL;

    if (form.format[0] != '\0') {
        form.mapping = http_format_find(w, form.format, &w->http->events);
        if (form.mapping == NULL)
            return 0;
        http_format_source(w, c, source);
        form.source = source;
        form.now_ns = w->now_unix_ns;
        /* A gateway's URLs may have these parameters with another meaning. */
        if (x->query_bytes > 0 && (!http_format_is_default(w) || mapping_is_extended(form.mapping)))
            error = http_mapping_options_read(
                &options, (struct http_text){ (const char *)in + x->query_at, x->query_bytes },
                &form);
    }
    if (error != NULL) {
        w->http->events = (struct http_events){ .status = 400 };
        snprintf(w->http->events.error, sizeof w->http->events.error, "%s", error);
        return 0;
    }
    w->http->lacks_type = false;
    http_events_read(w->http->reader, &form, in + x->body_at, x->body_end - x->body_at, key,
                     type_of, w, w->blocks->slices, BATCH_EVENTS_MAX, &w->http->events);
    if (may_lack_type(w))
        w->http->events = (struct http_events){ .status = 503, .error = REFUSED_TYPES_OLD };
    return form.mapping != NULL && w->http->events.status == 0
               ? http_trades_fence(w, c, &form, form.source != source)
               : 0;
}

/* Removes the trades whose twins the log has. The HTTP reply still counts them as duplicates. */
static void duplicates_remove(struct worker *w, const struct trade_verdict *known,
                              struct tcp_request *r)
{
    r->events = 0;
    for (uint32_t i = 0; i < w->http->events.n; i++) {
        if (known[i].likeness == TRADE_SAME)
            r->event_bytes -= w->blocks->slices[i].bytes;
        else
            w->blocks->slices[r->events++] = w->blocks->slices[i];
    }
}

/* Gives the events without an id one that a repeat of the request gets again, if they allow it. */
static void ids_make(struct worker *w, const struct http_exchange *x, struct tcp_request *r)
{
    struct call_row *row = w->http->call;

    for (uint32_t i = 0; i < r->events; i++)
        row[i] = call_row_read(w->blocks->slices[i].data, w->blocks->slices[i].bytes);
    if (!call_ids_make(row, r->events, w->now_unix_ns, x->form.generation))
        return;
    r->call = row;
    r->is_retry |= w->http->events.has_arrival_times;
}

/* Puts the events of a complete request into a block. A body may take as long as thousands of
 * events, also if it is refused, so the time counts for this turn: a microsecond as an event. */
static bool events_admit(struct worker *w, struct connection *c, struct http_exchange *x)
{
    struct http_events *e = &w->http->events;
    struct tcp_request request = { .durability = x->durability };
    struct put_events_call call;
    uint64_t ns;

    if (!blocks_allow_streams(w)) { /* before the body is read in vain */
        connection_pause(w, c, PAUSE_BLOCK);
        return false;
    }
    if (tcp_pace(w, c))
        return false;
    /* The head was authorised before the body came. A signature is checked below. */
    if ((x->is_put_events ? sender_certificate_lapsed(w, c) : sender_lapsed(w, c)) != 0) {
        http_respond_error(w, c, x, 401, AUTH_ENDED);
        return true;
    }
    ns = clock_monotonic_ns();
    e->walk.producer.bytes = 0;
    if (x->is_put_events)
        http_put_events_read(w, c, x, &call);
    else
        request.fence = body_parse(w, c, x);
    ns = clock_monotonic_ns() - ns;
    x->spent_ns += ns;
    w->tcp->turn_events += (uint32_t)(ns / NS_PER_US);
    if (e->status != 0)
        http_respond_refusal(w, c, x);
    if (e->status != 0 || x->state == HTTP_ASK)
        return true;
    request.events = e->n;
    request.event_bytes = e->bytes;
    request.arrival = x->is_put_events || x->form.format[0] != '\0' ? DESC_MAPPED : DESC_HTTP;
    request.batch = sequence_of(w, e->encoded, &e->walk, false);
    if (x->is_put_events) {
        request.is_retry = call.is_retry;
        request.answer_bytes = PUT_EVENTS_ANSWER_BYTES;
        memcpy(http_ids_of(w, c), &call, sizeof call);
    } else {
        request.is_retry = e->has_arrival_times && (x->key_bytes > 0 || x->form.is_shipper);
        request.is_rated_whole = x->form.is_shipper;
        request.extra_is_checked = x->form.format[0] != '\0';
        request.answer_bytes =
            http_reply_prepare(e, w->blocks->slices, http_ids_of(w, c), http_notes_of(w, c));
        long_event_find(w, x, e->n);
        x->has_digest_ids = e->has_digest_ids;
    }
    c->in_touched = (uint32_t)w->tcp->in_bytes;
    if (request.answer_bytes + ERROR_BYTES_MAX > w->http->reply_bytes) {
        http_respond_error(w, c, x, 413,
                           "the answer would be longer than ingest.tcp.output_bytes_max: send "
                           "the events in several requests");
        return true;
    }
    request.parent = x->has_parent ? x->parent : NULL;
    if (x->question != NULL)
        duplicates_remove(w, http_trades_known(x), &request);
    if (!x->is_put_events && http_notes_of(w, c)->lacks_ids)
        ids_make(w, x, &request);
    if (!tcp_admit(w, c, &request))
        return false;
    x->fenced += request.fence != 0;
    if (x->is_put_events)
        http_put_events_note(w, c, &call);
    else if (e->unreadable != NULL)
        http_refused_events(w, c, x, e->unreadable);
    x->events = e->n;
    x->state = HTTP_WAIT;
    connection_wait(c);
    w->ledger.frames++;
    return false;
}

static bool answer_take(struct worker *w, struct connection *c, struct http_exchange *x)
{
    if (http_trades_is_answered(w, x))
        x->state = HTTP_ADMIT;
    else
        connection_wait(c);
    return x->state == HTTP_ADMIT;
}

/* --- connections ---------------------------------------------------------------------------- */

static void advance(struct worker *w, struct connection *c)
{
    struct http_exchange *x = http_exchange_of(w, c);
    bool more = true;

    while (more && (c->state == CONN_HELLO || c->state == CONN_OPEN) && c->pause == PAUSE_NONE) {
        assert(x->state != HTTP_WAIT);
        more = x->state == HTTP_READ_HEAD   ? head_read(w, c, x)
               : x->state == HTTP_READ_BODY ? body_read(w, c, x)
               : x->state == HTTP_ASK       ? answer_take(w, c, x)
                                            : events_admit(w, c, x);
    }
}

static void bytes_received(struct worker *w, struct connection *c, const uint8_t *data,
                           size_t bytes)
{
    if (c->state != CONN_HELLO && c->state != CONN_OPEN)
        return;
    connection_keep(w, c, data, bytes);
    advance(w, c);
}

static void resume(struct worker *w, struct connection *c)
{
    const bool was_held = c->pause == PAUSE_TIME;

    if (http_exchange_of(w, c)->state == HTTP_WAIT) /* only a "100 Continue" was sent */
        return;
    connection_unpause(w, c);
    if (was_held)
        http_respond_held(w, c);
    advance(w, c);
    if (c->state == CONN_DEAD) { /* handed over */
        connection_kill(w, c);
        return;
    }
    if (c->ended && c->pause == PAUSE_NONE)
        connection_finish(w, c, 0);
    connection_receive(w, c);
}

bool http_is_due(const struct worker *w) { return w->http->askers.has_news; }

uint64_t http_deadline_ns(const struct worker *w)
{
    for (unsigned i = 0; w->http->has_asked && i < HTTP_QUESTIONS_MAX; i++)
        if (w->http->askers.question[i].format != NULL)
            return w->now_ns + LINGER_NS;
    return UINT64_MAX;
}

/* Returns true if the request in this slot has joined q, a question about trades or NULL. */
static bool has_question(const struct worker *w, uint32_t slot, const struct http_question *q)
{
    const struct connection *c = &w->tcp->connection[slot];
    const struct http_exchange *x = &w->http->exchange[slot];

    return x->question == q && x->generation == c->generation &&
           (c->state == CONN_OPEN || c->state == CONN_FINISH);
}

/* Resumes the slot's request if it waits for question q. Returns false if it has to wait on. */
static bool asker_resume(struct worker *w, uint32_t slot, const struct http_question *q)
{
    const struct http_exchange *x = &w->http->exchange[slot];

    if (x->state != HTTP_ASK || !has_question(w, slot, q))
        return true;
    if (!http_trades_is_answered(w, x))
        return false;
    if (w->tcp->connection[slot].state == CONN_OPEN)
        resume(w, &w->tcp->connection[slot]);
    return true;
}

void http_turn(struct worker *w)
{
    struct http *h = w->http;

    if (!h->has_asked)
        return;
    h->askers.has_news = false;
    for (struct http_question *q = h->askers.question; q < h->askers.question + HTTP_QUESTIONS_MAX;
         q++) {
        while (q->resumed < q->requests && asker_resume(w, q->slot[q->resumed], q))
            q->resumed++;
        for (; q->ended < q->resumed && !has_question(w, q->slot[q->ended], q); q->ended++)
            q->used_ns = w->now_ns;
        if (q->ended == q->requests && w->now_ns >= MIN(q->until_ns, q->used_ns + LINGER_NS))
            http_askers_end(q);
    }
    if (!h->askers.has_place)
        return;
    h->askers.has_place = false;
    for (uint32_t i = 0, from = h->next_asker; i < w->tcp->connections_max; i++) {
        const uint32_t slot = (from + i) % w->tcp->connections_max;

        if (h->exchange[slot].state == HTTP_ASK && has_question(w, slot, NULL) &&
            asker_resume(w, slot, NULL))
            h->next_asker = slot + 1;
    }
}

/* The log pushes back. HTTP clients have no patience, and know when to come again. */
static void waited(struct worker *w, struct connection *c)
{
    connection_unpause(w, c);
    http_respond_error(w, c, http_exchange_of(w, c), 503,
                       "the log takes no more events now: try again later");
    resume(w, c);
}

const struct connection_frames http_frames = {
    .bytes = bytes_received,
    .resume = resume,
    .waited = waited,
    .receipt = http_respond_receipt,
    .error = http_respond_last,
    .outlives_token = true,
};
