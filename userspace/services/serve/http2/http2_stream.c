/*
 * http2_stream.c - see http2_stream.h.
 */
#include "serve/http2/http2_stream.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "net/http/http_request.h"
#include "net/http/http_response.h"

/* --- bytes ------------------------------------------------------------------------------------ */

static size_t held(const struct http2_bytes *b) { return b->all.bytes - b->start; }

static void drop(struct http2_bytes *b)
{
    buffer_fini(&b->all);
    b->start = 0;
}

/* Returns false without memory. */
static bool put(struct http2_bytes *b, const void *data, size_t n)
{
    if (b->all.room - b->all.bytes <= n && b->start > 0) {
        memmove(b->all.at, b->all.at + b->start, held(b));
        b->all.bytes -= b->start;
        b->start = 0;
    }
    buffer_put(&b->all, data, n);
    return !b->all.failed;
}

static bool put_text(struct http2_bytes *b, const char *text) { return put(b, text, strlen(text)); }

/* The worker takes no more of the request. */
static void discard(struct http2_stream *s)
{
    s->spent += held(&s->out) - s->head;
    drop(&s->out);
    s->piece = s->head = s->frame_at = s->frame_bytes = 0;
    s->is_deaf = true;
}

void http2_stream_hang_up(struct http2_stream *s)
{
    if (s->fd >= 0)
        close(s->fd);
    s->fd = -1;
    discard(s);
}

void http2_stream_free(struct http2_stream *s)
{
    http2_stream_hang_up(s);
    drop(&s->path);
    drop(&s->host);
    drop(&s->headers);
    free(s);
}

/* --- the request ------------------------------------------------------------------------------ */

static bool is(const char *text, size_t bytes, const char *string)
{
    return strlen(string) == bytes && memcmp(text, string, bytes) == 0;
}

/* Nothing that could end a line, or a word of the first one. nghttp2 has looked, too. */
static bool is_word(const char *text, size_t bytes)
{
    for (size_t i = 0; i < bytes; i++)
        if ((unsigned char)text[i] <= ' ' || text[i] == 0x7f)
            return false;
    return bytes > 0;
}

/* A token in lower case, as RFC 9113 asks. The worker reads names in any case, so another spelling
 * would get past the comparisons here. */
static bool is_name(const char *text, size_t bytes)
{
    for (size_t i = 0; i < bytes; i++)
        if (text[i] == '\0' ||
            strchr("abcdefghijklmnopqrstuvwxyz0123456789!#$%&'*+-.^_`|~", text[i]) == NULL)
            return false;
    return bytes > 0;
}

static bool is_line(const char *text, size_t bytes)
{
    for (size_t i = 0; i < bytes; i++)
        if (text[i] == '\r' || text[i] == '\n' || text[i] == '\0')
            return false;
    return true;
}

/* Headers of a connection have no meaning in HTTP/2, and say here where a request ends. */
static bool is_framing(const char *name, size_t bytes)
{
    return is(name, bytes, "connection") || is(name, bytes, "transfer-encoding") ||
           is(name, bytes, "keep-alive") || is(name, bytes, "upgrade") ||
           is(name, bytes, "proxy-connection") || is(name, bytes, "te");
}

/* Each of these may be there once. */
static bool pseudo_take(struct http2_stream *s, const char *name, size_t name_bytes,
                        const char *value, size_t bytes)
{
    if (is(name, name_bytes, ":scheme"))
        return true;
    if (!is_word(value, bytes))
        return false;
    if (is(name, name_bytes, ":path"))
        return held(&s->path) == 0 && put(&s->path, value, bytes);
    if (is(name, name_bytes, ":authority"))
        return held(&s->host) == 0 && put(&s->host, value, bytes);
    if (!is(name, name_bytes, ":method") || bytes >= sizeof s->method || s->method[0] != '\0')
        return false;
    memcpy(s->method, value, bytes);
    return true;
}

void http2_stream_header(struct http2_stream *s, const char *name, size_t name_bytes,
                         const char *value, size_t bytes)
{
    size_t all = held(&s->path) + held(&s->host) + held(&s->headers) + name_bytes + bytes;

    s->too_long |= all + 128 > HTTP_HEAD_BYTES_MAX; /* with the lines of begin() */
    if (s->too_long || s->wrong || s->begun)
        return;
    if (name_bytes > 0 && name[0] == ':') {
        s->wrong = !pseudo_take(s, name, name_bytes, value, bytes);
        return;
    }
    s->wrong = !is_name(name, name_bytes) || !is_line(value, bytes);
    if (s->wrong || is_framing(name, name_bytes))
        return;
    if (is(name, name_bytes, "host")) { /* :authority comes first, and counts */
        if (held(&s->host) == 0)
            s->wrong = !is_word(value, bytes) || !put(&s->host, value, bytes);
        return;
    }
    s->has_length |= is(name, name_bytes, "content-length");
    s->wrong = !put(&s->headers, name, name_bytes) || !put_text(&s->headers, ": ") ||
               !put(&s->headers, value, bytes) || !put_text(&s->headers, "\r\n");
}

unsigned http2_stream_begin(struct http2_stream *s, bool has_body)
{
    bool good;

    assert(!s->begun);
    s->begun = true;
    s->is_whole = !has_body;
    if (s->too_long)
        return 431;
    if (s->wrong || s->method[0] == '\0' || held(&s->path) == 0 || held(&s->host) == 0)
        return 400;
    s->is_head = strcmp(s->method, "HEAD") == 0;
    s->in_chunks = has_body && !s->has_length;
    good = put_text(&s->out, s->method) && put_text(&s->out, " ") &&
           put(&s->out, s->path.all.at, held(&s->path)) &&
           put_text(&s->out, " HTTP/1.1\r\nHost: ") &&
           put(&s->out, s->host.all.at, held(&s->host)) &&
           put_text(&s->out, "\r\nConnection: close\r\n") &&
           put(&s->out, s->headers.all.at, held(&s->headers)) &&
           (!s->in_chunks || put_text(&s->out, "Transfer-Encoding: chunked\r\n")) &&
           put_text(&s->out, "\r\n");
    s->piece = s->head = held(&s->out);
    drop(&s->path);
    drop(&s->host);
    drop(&s->headers);
    return good ? 0 : 503;
}

bool http2_stream_body(struct http2_stream *s, const void *data, size_t bytes)
{
    if (s->is_deaf)
        return false;
    if (put(&s->out, data, bytes))
        return true;
    http2_stream_hang_up(s);
    s->answer = HTTP2_BROKEN;
    return false;
}

/* Finds what goes next: the rest of a frame of chunks, or bytes of the body. */
static bool next_piece(struct http2_stream *s)
{
    if (s->frame_at < s->frame_bytes || s->piece > 0)
        return true;
    s->piece = held(&s->out);
    if (!s->in_chunks)
        return s->piece > 0;
    if (s->piece == 0 && (!s->is_whole || s->end_sent))
        return false;
    s->end_sent = s->piece == 0;
    s->frame_at = 0;
    /* The line end before it belongs to the chunk before it, and there is none before the first. */
    s->frame_bytes =
        (size_t)snprintf(s->frame, sizeof s->frame, "%s%zx\r\n%s", s->chunks_sent ? "\r\n" : "",
                         s->piece, s->end_sent ? "\r\n" : "");
    s->chunks_sent = true;
    return true;
}

void http2_stream_send(struct http2_stream *s)
{
    while (s->fd >= 0 && !s->is_deaf && next_piece(s)) {
        const bool frame = s->frame_at < s->frame_bytes;
        size_t head;
        ssize_t n =
            send(s->fd, frame ? s->frame + s->frame_at : s->out.all.at + s->out.start,
                 frame ? s->frame_bytes - s->frame_at : s->piece, MSG_DONTWAIT | MSG_NOSIGNAL);

        if (n < 0 && errno != EAGAIN && errno != EINTR)
            discard(s); /* the worker answers without the rest */
        if (n <= 0)
            return;
        if (frame) {
            s->frame_at += (size_t)n;
            continue;
        }
        head = s->head < (size_t)n ? s->head : (size_t)n;
        s->out.start += (size_t)n;
        s->piece -= (size_t)n;
        s->head -= head;
        s->spent += (size_t)n - head;
    }
    if (held(&s->out) == 0)
        drop(&s->out);
}

/* --- the answer ------------------------------------------------------------------------------- */

static void break_off(struct http2_stream *s)
{
    http2_stream_hang_up(s);
    s->answer = HTTP2_BROKEN;
}

static void line_add(struct http2_head *h, char *name, size_t name_bytes, char *value, size_t bytes)
{
    if (h->lines < HTTP2_ANSWER_HEADERS_MAX)
        h->line[h->lines++] = (nghttp2_nv){ (uint8_t *)name, (uint8_t *)value, name_bytes, bytes,
                                            NGHTTP2_NV_FLAG_NONE };
}

static void status_put(struct http2_head *h, unsigned status)
{
    snprintf(h->status, sizeof h->status, "%03u", status % 1000);
    h->lines = 0;
    line_add(h, (char *)(uintptr_t) ":status", 7, h->status, 3);
}

/* Our own server has written these lines. */
static void line_take(struct http2_stream *s, char *line, size_t bytes, struct http2_head *h)
{
    char *colon = memchr(line, ':', bytes), *value;
    size_t name_bytes;

    if (colon == NULL)
        return;
    name_bytes = (size_t)(colon - line);
    for (size_t i = 0; i < name_bytes; i++)
        line[i] = (char)tolower((unsigned char)line[i]);
    value = colon + 1 + (colon + 1 < line + bytes && colon[1] == ' ');
    if (is(line, name_bytes, "transfer-encoding"))
        s->framing = BODY_IN_CHUNKS;
    if (is(line, name_bytes, "content-length")) {
        s->framing = BODY_HAS_LENGTH;
        s->left = strtoull(value, NULL, 10);
    }
    if (!is_framing(line, name_bytes))
        line_add(h, line, name_bytes, value, (size_t)(line + bytes - value));
}

/* Takes bytes of the body with their frames, in place. */
static void body_take(struct http2_stream *s, size_t at, size_t bytes)
{
    const uint8_t *data = (const uint8_t *)s->in + at, *piece;
    enum chunks_read rc = CHUNKS_MORE;
    size_t n;

    s->in_at = s->in_bytes = at;
    if (s->framing == BODY_IN_CHUNKS) {
        while ((rc = http_chunks_read(&s->chunks, &data, &bytes, &piece, &n)) == CHUNKS_DATA) {
            memmove(s->in + s->in_bytes, piece, n);
            s->in_bytes += n;
        }
    } else {
        n = bytes < s->left ? bytes : (size_t)s->left;
        s->in_bytes += n;
        s->left -= n;
        if (s->left == 0)
            rc = CHUNKS_DONE;
    }
    if (rc == CHUNKS_DONE) {
        http2_stream_hang_up(s);
        s->answer = HTTP2_DONE;
    } else if (rc == CHUNKS_WRONG) {
        break_off(s);
    }
}

/* Returns true when the head was complete. */
static bool head_take(struct http2_stream *s, struct http2_head *ret)
{
    char *end = memmem(s->in, s->in_bytes, "\r\n\r\n", 4), *line, *next;
    size_t bytes = end != NULL ? (size_t)(end + 4 - s->in) : 0, rest = s->in_bytes - bytes;
    unsigned status;

    if (end == NULL || bytes < 13 || memcmp(s->in, "HTTP/1.1 ", 9) != 0) {
        if (end != NULL || s->in_bytes == sizeof s->in)
            break_off(s);
        return false;
    }
    status = (unsigned)strtoul(s->in + 9, NULL, 10);
    status_put(ret, status);
    s->framing = BODY_IS_EMPTY;
    s->left = 0;
    for (line = (char *)memchr(s->in, '\n', bytes) + 1; line < end; line = next + 2) {
        next = memmem(line, (size_t)(end + 2 - line), "\r\n", 2);
        line_take(s, line, (size_t)(next - line), ret);
    }
    if (status < 200) { /* the other one comes behind it */
        s->in_at = bytes;
        return true;
    }
    if (s->is_head || status == 204 || status == 304) {
        s->framing = BODY_IS_EMPTY;
        s->left = 0;
    }
    s->answer = HTTP2_BODY;
    body_take(s, bytes, rest);
    return true;
}

bool http2_stream_receive(struct http2_stream *s, struct http2_head *ret)
{
    ssize_t n;

    if (s->fd < 0 || (s->answer == HTTP2_BODY && s->in_at < s->in_bytes))
        return false;
    if (s->in_at > 0) {
        memmove(s->in, s->in + s->in_at, s->in_bytes - s->in_at);
        s->in_bytes -= s->in_at;
        s->in_at = 0;
        if (s->in_bytes > 0 && head_take(s, ret))
            return true;
    }
    if (s->fd < 0)
        return false;
    n = recv(s->fd, s->in + s->in_bytes, sizeof s->in - s->in_bytes, MSG_DONTWAIT);
    if (n < 0 && (errno == EAGAIN || errno == EINTR))
        return false;
    if (n <= 0) {
        break_off(s);
        return false;
    }
    if (s->answer == HTTP2_BODY) {
        body_take(s, 0, (size_t)n);
        return false;
    }
    s->in_bytes += (size_t)n;
    return head_take(s, ret);
}

void http2_stream_refuse(struct http2_stream *s, unsigned status, const char *sentence,
                         struct http2_head *ret)
{
    http2_stream_hang_up(s);
    s->in_at = 0;
    s->in_bytes = (size_t)snprintf(s->in, sizeof s->in, "{\"error\":\"%s\"}\n", sentence);
    if (strcmp(s->method, "HEAD") == 0)
        s->in_bytes = 0;
    s->answer = HTTP2_DONE;
    status_put(ret, status);
    line_add(ret, (char *)(uintptr_t) "date", 4, (char *)(uintptr_t)http_date(time(NULL)),
             HTTP_DATE_BYTES);
    line_add(ret, (char *)(uintptr_t) "content-type", 12, (char *)(uintptr_t) "application/json",
             16);
    if (status == 503)
        line_add(ret, (char *)(uintptr_t) "retry-after", 11, (char *)(uintptr_t) "1", 1);
}

short http2_stream_events(const struct http2_stream *s)
{
    const bool reads = s->answer == HTTP2_WAITS || s->in_at == s->in_bytes;
    const bool writes = s->frame_at < s->frame_bytes || held(&s->out) > 0;

    return s->fd < 0 ? 0 : (short)((reads ? POLLIN : 0) | (writes ? POLLOUT : 0));
}
