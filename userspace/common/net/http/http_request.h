/*
 * http_request.h - the head of an HTTP/1.1 request: method, target, headers, and how its body is
 * framed.
 *
 * llhttp reads the head. On top of it, whatever two servers could read in two ways is refused: a CR
 * or LF alone, folded headers, two lengths, a length beside chunks, a repeated header that must be
 * there once (RFC 9112, sections 2.2, 5.2, 6.1, 6.3, 11.2).
 *
 * The caller collects the bytes of a connection, and calls http_request_read() after each receive
 * with all that it has of this request:
 *
 *     struct http_request r;
 *
 *     http_request_init(&r);
 *     ...
 *     switch (http_request_read(&r, buffer, bytes)) {
 *     case REQUEST_MORE:    wait for more bytes, and call again
 *     case REQUEST_DONE:    the body begins at buffer + r.head_bytes
 *     case REQUEST_REFUSED: answer with r.status and r.error, and close the connection
 *     }
 *
 * Thread:  any; the struct is the caller's.
 * Memory:  texts in the struct point into the caller's buffer.
 * Limits:  HTTP_HEAD_BYTES_MAX, HTTP_HEADERS_MAX.
 */
#ifndef SLUICE_NET_HTTP_HTTP_REQUEST_H
#define SLUICE_NET_HTTP_HTTP_REQUEST_H

#include <stddef.h>
#include <stdint.h>

#define HTTP_HEAD_BYTES_MAX 16384u
#define HTTP_HEADERS_MAX    64u

/* Not terminated. */
struct http_text {
    const char *at; /* NULL: not there */
    size_t bytes;
};

enum http_method {
    METHOD_GET,
    METHOD_HEAD,
    METHOD_POST,
    METHOD_PUT,
    METHOD_DELETE,
    METHOD_OPTIONS,
    METHOD_PATCH,
};

/* Headers that we read. Each may be there once, but for those that are lists. */
enum http_header {
    HEADER_ACCEPT, /* a list; http_header() returns the first */
    HEADER_ACCEPT_ENCODING,
    HEADER_ACCESS_CONTROL_REQUEST_HEADERS,
    HEADER_ACCESS_CONTROL_REQUEST_METHOD,
    HEADER_AMZ_SDK_INVOCATION_ID,
    HEADER_AMZ_SDK_REQUEST,
    HEADER_AUTHORIZATION,
    HEADER_CONTENT_ENCODING,
    HEADER_CONTENT_TYPE,
    HEADER_EXPECT,
    HEADER_HOST, /* if the target is a whole URL: its host */
    HEADER_IDEMPOTENCY_KEY,
    HEADER_IF_NONE_MATCH,
    HEADER_LAST_EVENT_ID,
    HEADER_ORIGIN,
    HEADER_SLUICE_DURABILITY,
    HEADER_TRACEPARENT, /* empty if it is repeated, so that it is ignored like any wrong one */
    HEADER_TRACESTATE,
    HEADER_TRANSFER_ENCODING,
    HEADER_X_AMZ_TARGET,
    HEADER_X_AMZN_TRACE_ID,
    HEADER_N,
};

enum http_body { BODY_NONE, BODY_LENGTH, BODY_CHUNKED };

enum http_read { REQUEST_MORE, REQUEST_DONE, REQUEST_REFUSED };

struct http_request {
    enum http_method method;
    struct http_text path;  /* as sent, with its escapes: http_unescape() */
    struct http_text query; /* behind the '?': http_query_next() */
    struct http_text header[HEADER_N];
    enum http_body body;
    uint64_t body_bytes; /* BODY_LENGTH */
    bool keep_alive;
    bool is_http10;
    bool is_forwarded;     /* it has a header by which proxies say that they pass it on */
    bool expects_continue; /* the client waits for "100 Continue" before it sends the body */

    size_t head_bytes; /* REQUEST_DONE: the length of the head, with its empty line */

    /* REQUEST_REFUSED */
    unsigned status;
    const char *error;

    /* How far the bytes were looked at: internal. */
    size_t seen;
    unsigned lines;
};

void http_request_init(struct http_request *r);

/* `data` begins with the request, and has at least the bytes of the last call. */
enum http_read http_request_read(struct http_request *r, const void *data, size_t bytes);

/* For a header that is not there, the text's `at` is NULL. */
static inline struct http_text http_header(const struct http_request *r, enum http_header name)
{
    return r->header[name];
}

/* Is the text the same as the string? */
bool http_text_is(struct http_text text, const char *string);
/* The same for names of headers, media types and codings, where case is no difference. */
bool http_text_is_name(struct http_text text, const char *string);

/* The next element of a list separated by commas, without spaces and parameters (";q=0.5"). Takes
 * it from `rest`. Returns false at the end. */
bool http_list_next(struct http_text *rest, struct http_text *ret);
/* The media type of a Content-Type, without parameters; the same for any header with one value. */
struct http_text http_without_parameters(struct http_text value);

#define HTTP_EVENT_STREAM "text/event-stream"
/* Does the client name this media type in Accept? */
bool http_request_accepts(const struct http_request *r, const char *type);

#endif
