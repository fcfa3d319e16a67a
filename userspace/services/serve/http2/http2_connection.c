/*
 * http2_connection.c - see http2_connection.h.
 */
#include "serve/http2/http2_connection.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "net/http/http_request.h"

#define READS_MAX 16u /* of a turn */

int http2_connection_open(struct http2_connection **ret, int fd, struct tls *tls,
                          const struct in6_addr *from, const void *bytes, size_t n)
{
    struct http2_connection *c = calloc(1, sizeof *c + n);

    if (c == NULL)
        return -ENOMEM;
    c->fd = fd;
    c->tls = tls;
    c->from = *from;
    c->early_bytes = n;
    if (n > 0)
        memcpy(c->early, bytes, n);
    *ret = c;
    return 0;
}

static void stream_end(struct http2_connection *c, struct http2_stream *s)
{
    struct http2_stream **at = &c->streams;

    while (*at != s)
        at = &(*at)->next;
    *at = s->next;
    http2_stream_free(s);
    assert(c->n > 0 && *c->streams_all > 0);
    c->n--;
    (*c->streams_all)--;
    c->idle_ns = c->now_ns;
}

void http2_connection_close(struct http2_connection *c)
{
    nghttp2_session_del(c->session);
    while (c->streams != NULL)
        stream_end(c, c->streams);
    tls_free(c->tls);
    close(c->fd);
    free(c);
}

/* --- floods ----------------------------------------------------------------------------------- */

static void end(struct http2_connection *c, uint32_t why)
{
    c->broken |= nghttp2_session_terminate_session(c->session, why) != 0;
}

static void nuisance(struct http2_connection *c)
{
    const uint64_t each_ns = NS_PER_S / HTTP2_NUISANCES_PER_S;
    const uint64_t forgiven = (c->now_ns - c->calm_ns) / each_ns;

    c->nuisances -= forgiven < c->nuisances ? (uint32_t)forgiven : c->nuisances;
    c->calm_ns += forgiven * each_ns;
    if (++c->nuisances == HTTP2_NUISANCES_MAX + 1)
        end(c, NGHTTP2_ENHANCE_YOUR_CALM);
}

static int on_frame_begins(nghttp2_session *session, const nghttp2_frame_hd *hd, void *arg)
{
    const bool is_useful = hd->type == NGHTTP2_HEADERS || hd->type == NGHTTP2_CONTINUATION ||
                           hd->type == NGHTTP2_WINDOW_UPDATE ||
                           (hd->type == NGHTTP2_DATA &&
                            (hd->length > 0 || (hd->flags & NGHTTP2_FLAG_END_STREAM) != 0));

    (void)session;
    if (!is_useful)
        nuisance(arg);
    return 0;
}

static int on_wrong_frame(nghttp2_session *session, const nghttp2_frame *frame, int error,
                          void *arg)
{
    (void)session, (void)frame, (void)error;
    nuisance(arg);
    return 0;
}

/* --- requests --------------------------------------------------------------------------------- */

static bool is_request(const nghttp2_frame *frame)
{
    return frame->hd.type == NGHTTP2_HEADERS && frame->headers.cat == NGHTTP2_HCAT_REQUEST;
}

static struct http2_stream *stream_of(nghttp2_session *session, int32_t id)
{
    return nghttp2_session_get_stream_user_data(session, id);
}

static int on_headers_begin(nghttp2_session *session, const nghttp2_frame *frame, void *arg)
{
    struct http2_connection *c = arg;
    struct http2_stream *s = NULL;

    if (!is_request(frame))
        return 0;
    if (tls_peer_expired(c->tls, clock_unix_ns())) {
        end(c, NGHTTP2_NO_ERROR);
        return 0;
    }
    if (*c->streams_all < c->config->streams_max)
        s = calloc(1, sizeof *s);
    if (s == NULL)
        return nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, frame->hd.stream_id,
                                         NGHTTP2_REFUSED_STREAM);
    s->id = frame->hd.stream_id;
    s->fd = -1;
    s->begun_ns = c->now_ns;
    s->next = c->streams;
    c->streams = s;
    c->n++;
    (*c->streams_all)++;
    return nghttp2_session_set_stream_user_data(session, s->id, s);
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_bytes, const uint8_t *value, size_t value_bytes, uint8_t flags,
                     void *arg)
{
    struct http2_stream *s = stream_of(session, frame->hd.stream_id);

    (void)flags, (void)arg;
    if (s != NULL && is_request(frame)) /* else it is a trailer */
        http2_stream_header(s, (const char *)name, name_bytes, (const char *)value, value_bytes);
    return 0;
}

/* --- answers ---------------------------------------------------------------------------------- */

static ssize_t on_body_wanted(nghttp2_session *session, int32_t id, uint8_t *to, size_t cap,
                              uint32_t *flags, nghttp2_data_source *source, void *arg)
{
    struct http2_stream *s = source->ptr;
    size_t n = s->in_bytes - s->in_at;

    (void)session, (void)id, (void)arg;
    n = n < cap ? n : cap;
    memcpy(to, s->in + s->in_at, n);
    s->in_at += n;
    if (s->in_at == s->in_bytes && s->answer == HTTP2_DONE)
        *flags |= NGHTTP2_DATA_FLAG_EOF;
    else if (n == 0 && s->answer == HTTP2_BROKEN)
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE; /* resets the stream */
    else if (n == 0) {
        s->deferred = true;
        return NGHTTP2_ERR_DEFERRED;
    }
    return (ssize_t)n;
}

static void answer(struct http2_connection *c, struct http2_stream *s, const struct http2_head *h)
{
    const nghttp2_data_provider body = { .source.ptr = s, .read_callback = on_body_wanted };
    int e;

    if (h->status[0] == '1') {
        e = nghttp2_submit_headers(c->session, NGHTTP2_FLAG_NONE, s->id, NULL, h->line, h->lines,
                                   NULL);
    } else {
        const bool is_empty = s->answer == HTTP2_DONE && s->in_at == s->in_bytes;

        s->answered = true;
        e = nghttp2_submit_response(c->session, s->id, h->line, h->lines, is_empty ? NULL : &body);
    }
    c->broken |= e != 0;
}

/* Moves a stream's bytes to its worker and back. */
static void stream_work(struct http2_connection *c, struct http2_stream *s)
{
    struct http2_head head;

    http2_stream_send(s);
    if (s->revents != 0)
        while (http2_stream_receive(s, &head))
            answer(c, s, &head);
    s->revents = 0;
    if (s->spent > 0)
        c->broken |= nghttp2_session_consume(c->session, s->id, s->spent) != 0;
    s->spent = 0;
    if (s->deferred && (s->in_at < s->in_bytes || s->answer >= HTTP2_DONE)) {
        s->deferred = false;
        c->broken |= nghttp2_session_resume_data(c->session, s->id) != 0;
    }
    if (s->answer == HTTP2_BROKEN && !s->answered) {
        s->answered = true;
        c->broken |= nghttp2_submit_rst_stream(c->session, NGHTTP2_FLAG_NONE, s->id,
                                               NGHTTP2_INTERNAL_ERROR) != 0;
    }
}

/* --- more of nghttp2's calls ------------------------------------------------------------------ */

static void request_begin(struct http2_connection *c, struct http2_stream *s, bool has_body)
{
    unsigned status = http2_stream_begin(s, has_body);
    struct http2_head head;

    if (status == 0) {
        s->fd = c->config->connect(c->config->connect_arg, c->tls, &c->from);
        if (s->fd >= 0)
            return;
        status = 503;
    }
    http2_stream_refuse(s, status,
                        status == 431   ? "the URL and the headers are longer than 16 KiB"
                        : status == 503 ? "this node takes no more requests now: try again later"
                                        : "the request needs a method, a path and a host",
                        &head);
    answer(c, s, &head);
}

static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *arg)
{
    const bool is_last = (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0;
    struct http2_stream *s = NULL;

    if (frame->hd.type == NGHTTP2_HEADERS || frame->hd.type == NGHTTP2_DATA)
        s = stream_of(session, frame->hd.stream_id);
    if (s == NULL)
        return 0;
    if (is_request(frame))
        request_begin(arg, s, !is_last);
    s->is_whole |= is_last;
    return 0;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *data,
                   size_t bytes, void *arg)
{
    struct http2_stream *s = stream_of(session, id);

    (void)flags, (void)arg;
    if (s != NULL && http2_stream_body(s, data, bytes))
        return 0;
    return nghttp2_session_consume(session, id, bytes);
}

/* An answer that came before the end of its request ends the request, too. */
static int on_frame_sent(nghttp2_session *session, const nghttp2_frame *frame, void *arg)
{
    const struct http2_stream *s;

    (void)arg;
    if ((frame->hd.type != NGHTTP2_HEADERS && frame->hd.type != NGHTTP2_DATA) ||
        (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) == 0)
        return 0;
    s = stream_of(session, frame->hd.stream_id);
    return s == NULL || s->is_whole
               ? 0
               : nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, s->id, NGHTTP2_NO_ERROR);
}

static int on_stream_ended(nghttp2_session *session, int32_t id, uint32_t error, void *arg)
{
    struct http2_stream *s = stream_of(session, id);
    struct http2_connection *c = arg;

    /* nghttp2 has reset it, since the client has broken the rules. */
    if (error == NGHTTP2_PROTOCOL_ERROR || error == NGHTTP2_FLOW_CONTROL_ERROR ||
        error == NGHTTP2_STREAM_CLOSED)
        nuisance(c);
    if (s == NULL)
        return 0;
    http2_stream_hang_up(s);
    if (s->spent > 0)
        c->broken |= nghttp2_session_consume_connection(session, s->spent) != 0;
    stream_end(c, s);
    return 0;
}

static int session_open(struct http2_connection *c)
{
    const nghttp2_settings_entry settings[] = {
        { NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, HTTP2_STREAMS_MAX },
        { NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, HTTP2_STREAM_WINDOW_BYTES },
        { NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, HTTP_HEAD_BYTES_MAX },
    };
    nghttp2_session_callbacks *calls = NULL;
    nghttp2_option *option = NULL;
    int e = nghttp2_session_callbacks_new(&calls);

    if (e == 0)
        e = nghttp2_option_new(&option);
    if (e == 0) {
        nghttp2_option_set_no_auto_window_update(option, 1);
        nghttp2_session_callbacks_set_on_begin_frame_callback(calls, on_frame_begins);
        nghttp2_session_callbacks_set_on_invalid_frame_recv_callback(calls, on_wrong_frame);
        nghttp2_session_callbacks_set_on_begin_headers_callback(calls, on_headers_begin);
        nghttp2_session_callbacks_set_on_header_callback(calls, on_header);
        nghttp2_session_callbacks_set_on_frame_recv_callback(calls, on_frame);
        nghttp2_session_callbacks_set_on_data_chunk_recv_callback(calls, on_data);
        nghttp2_session_callbacks_set_on_frame_send_callback(calls, on_frame_sent);
        nghttp2_session_callbacks_set_on_stream_close_callback(calls, on_stream_ended);
        e = nghttp2_session_server_new2(&c->session, calls, c, option);
    }
    if (e == 0)
        e = nghttp2_submit_settings(c->session, NGHTTP2_FLAG_NONE, settings,
                                    sizeof settings / sizeof settings[0]);
    if (e == 0)
        e = nghttp2_session_set_local_window_size(c->session, NGHTTP2_FLAG_NONE, 0,
                                                  HTTP2_WINDOW_BYTES);
    nghttp2_option_del(option);
    nghttp2_session_callbacks_del(calls);
    return e == 0 ? 0 : -ENOMEM;
}

int http2_connection_begin(struct http2_connection *c, const struct http2_serve_config *config,
                           unsigned *streams_all, uint64_t now_ns)
{
    c->config = config;
    c->streams_all = streams_all;
    c->now_ns = c->idle_ns = c->output_ns = c->calm_ns = now_ns;
    c->more = true;
    return session_open(c);
}

/* --- the client's bytes ----------------------------------------------------------------------- */

static bool has_output(const struct http2_connection *c)
{
    return output_waits(&c->output, c->tls) || c->frames_bytes > 0;
}

/* Gives TLS more to decrypt. Returns false if there is nothing now. */
static bool feed(struct http2_connection *c)
{
    uint8_t piece[TLS_RECORD_BYTES];
    size_t room = tls_feedable(c->tls);
    ssize_t n;

    if (c->early_at < c->early_bytes) {
        n = (ssize_t)tls_feed(c->tls, c->early + c->early_at, c->early_bytes - c->early_at);
        c->early_at += (size_t)n;
        c->broken |= n == 0;
        return n > 0;
    }
    n = recv(c->fd, piece, room < sizeof piece ? room : sizeof piece, MSG_DONTWAIT);
    if (n > 0)
        return tls_feed(c->tls, piece, (size_t)n) == (size_t)n;
    c->broken |= n == 0 || (errno != EAGAIN && errno != EINTR);
    return false;
}

static void receive_some(struct http2_connection *c)
{
    uint8_t data[TLS_RECORD_BYTES];

    c->more = false;
    for (unsigned i = 0; i < READS_MAX && !c->broken; i++) {
        ssize_t n = tls_read(c->tls, data, sizeof data);

        if (n == -EAGAIN) {
            if (!feed(c))
                return;
            continue;
        }
        /* A flood that nghttp2 finds itself ends here, too. */
        c->broken |= n <= 0 || nghttp2_session_mem_recv(c->session, data, (size_t)n) != n;
    }
    c->more = true;
}

/* Encrypts frames until enough is there for one send. */
static void encrypt(struct http2_connection *c)
{
    while (!c->broken && tls_drainable(c->tls) < TLS_HELD_BYTES / 2) {
        struct iovec piece;
        ssize_t n;

        if (c->frames_bytes == 0) {
            n = nghttp2_session_mem_send(c->session, &c->frames);
            c->broken |= n < 0;
            if (n <= 0)
                break;
            c->frames_bytes = (size_t)n;
        }
        piece = (struct iovec){ (void *)(uintptr_t)c->frames, c->frames_bytes };
        n = tls_writev(c->tls, &piece, 1);
        if (n == -EAGAIN)
            break;
        c->broken |= n < 0;
        c->frames += n > 0 ? n : 0;
        c->frames_bytes -= n > 0 ? (size_t)n : 0;
    }
}

static void send_some(struct http2_connection *c)
{
    ssize_t n = 1;

    while (n > 0 && !c->broken) {
        if (c->output.at == c->output.bytes)
            encrypt(c);
        n = output_flush(&c->output, c->fd, c->tls);
        c->broken |= n < 0;
        if (n > 0)
            c->output_ns = c->now_ns;
    }
}

/* Says that the end is no cut. nghttp2 must write nothing behind it. */
static void farewell(struct http2_connection *c)
{
    if (tls_close_notify(c->tls) == 0)
        (void)output_flush(&c->output, c->fd, c->tls);
}

/* --- turns ------------------------------------------------------------------------------------ */

static void look_at_times(struct http2_connection *c)
{
    if (!has_output(c))
        c->output_ns = c->now_ns;
    c->broken |= c->now_ns - c->output_ns > HTTP2_OUTPUT_MS_MAX * NS_PER_MS;
    if (c->n == 0 && c->now_ns - c->idle_ns > c->config->idle_ns_max)
        end(c, NGHTTP2_NO_ERROR);
    for (const struct http2_stream *s = c->streams; s != NULL; s = s->next)
        if (!s->begun && c->now_ns - s->begun_ns > HTTP2_HEAD_MS_MAX * NS_PER_MS)
            end(c, NGHTTP2_ENHANCE_YOUR_CALM);
}

bool http2_connection_work(struct http2_connection *c, uint64_t now_ns)
{
    c->now_ns = now_ns;
    if (!has_output(c) && (c->revents != 0 || c->more))
        receive_some(c);
    c->revents = 0;
    for (struct http2_stream *s = c->streams; s != NULL && !c->broken; s = s->next)
        stream_work(c, s);
    look_at_times(c);
    send_some(c);
    if (c->broken || has_output(c) || nghttp2_session_want_read(c->session) ||
        nghttp2_session_want_write(c->session))
        return !c->broken;
    farewell(c);
    return false;
}

short http2_connection_events(const struct http2_connection *c)
{
    return has_output(c) ? POLLOUT : POLLIN;
}
