/*
 * http_request.c - see http_request.h.
 *
 * Lines are looked at as they arrive, so an endless head and bytes of another protocol are refused
 * early. llhttp reads the head when it is complete, in one call, so that each of its texts is in
 * one piece.
 */
#include "net/http/http_request.h"

#include <assert.h>
#include <llhttp.h>
#include <string.h>
#include <strings.h>

#define KNOWN(name, list)                                                                          \
    {                                                                                              \
        (name), sizeof(name) - 1, (list)                                                           \
    }
static const struct known {
    const char *name;
    size_t bytes;
    bool list;
} known[HEADER_N] = {
    [HEADER_ACCEPT] = KNOWN("accept", true),
    [HEADER_ACCEPT_ENCODING] = KNOWN("accept-encoding", true),
    [HEADER_ACCESS_CONTROL_REQUEST_HEADERS] = KNOWN("access-control-request-headers", true),
    [HEADER_ACCESS_CONTROL_REQUEST_METHOD] = KNOWN("access-control-request-method", false),
    [HEADER_AMZ_SDK_INVOCATION_ID] = KNOWN("amz-sdk-invocation-id", true),
    [HEADER_AMZ_SDK_REQUEST] = KNOWN("amz-sdk-request", true),
    [HEADER_AUTHORIZATION] = KNOWN("authorization", false),
    [HEADER_CONTENT_ENCODING] = KNOWN("content-encoding", false),
    [HEADER_CONTENT_TYPE] = KNOWN("content-type", false),
    [HEADER_EXPECT] = KNOWN("expect", false),
    [HEADER_HOST] = KNOWN("host", false),
    [HEADER_IDEMPOTENCY_KEY] = KNOWN("idempotency-key", false),
    [HEADER_IF_NONE_MATCH] = KNOWN("if-none-match", true),
    [HEADER_LAST_EVENT_ID] = KNOWN("last-event-id", false),
    [HEADER_ORIGIN] = KNOWN("origin", false),
    [HEADER_SLUICE_DURABILITY] = KNOWN("sluice-durability", false),
    [HEADER_TRACEPARENT] = KNOWN("traceparent", false),
    [HEADER_TRACESTATE] = KNOWN("tracestate", true),
    [HEADER_TRANSFER_ENCODING] = KNOWN("transfer-encoding", false),
    [HEADER_X_AMZ_TARGET] = KNOWN("x-amz-target", true),
    [HEADER_X_AMZN_TRACE_ID] = KNOWN("x-amzn-trace-id", true),
};

/* Proxies add these, and all that begin with X-Forwarded. */
static const struct known forwarding[] = {
    KNOWN("via", true),
    KNOWN("forwarded", true),
    KNOWN("forwarded-for", true),
    KNOWN("x-real-ip", true),
    KNOWN("client-ip", true),
    KNOWN("x-client-ip", true),
    KNOWN("true-client-ip", true),
    KNOWN("cf-connecting-ip", true),
    KNOWN("fastly-client-ip", true),
    KNOWN("x-cluster-client-ip", true),
    KNOWN("x-original-forwarded-for", true),
    KNOWN("x-envoy-external-address", true),
};

static enum http_read refuse(struct http_request *r, unsigned status, const char *error)
{
    r->status = status;
    r->error = error;
    return REQUEST_REFUSED;
}

void http_request_init(struct http_request *r) { *r = (struct http_request){ 0 }; }

/* --- texts --------------------------------------------------------------------------------- */

bool http_text_is(struct http_text text, const char *string)
{
    return text.at != NULL && strlen(string) == text.bytes &&
           memcmp(text.at, string, text.bytes) == 0;
}

bool http_text_is_name(struct http_text text, const char *string)
{
    return text.at != NULL && strlen(string) == text.bytes &&
           strncasecmp(text.at, string, text.bytes) == 0;
}

static bool is_space(char c) { return c == ' ' || c == '\t'; }

static struct http_text trimmed(struct http_text t)
{
    for (; t.bytes > 0 && is_space(t.at[0]); t.bytes--)
        t.at++;
    while (t.bytes > 0 && is_space(t.at[t.bytes - 1]))
        t.bytes--;
    return t;
}

struct http_text http_without_parameters(struct http_text value)
{
    const char *end = value.bytes > 0 ? memchr(value.at, ';', value.bytes) : NULL;

    if (end != NULL)
        value.bytes = (size_t)(end - value.at);
    return trimmed(value);
}

bool http_list_next(struct http_text *rest, struct http_text *ret)
{
    while (rest->bytes > 0) {
        const char *comma = memchr(rest->at, ',', rest->bytes);
        size_t bytes = comma != NULL ? (size_t)(comma - rest->at) : rest->bytes;
        struct http_text element = { rest->at, bytes };

        element = http_without_parameters(element);
        bytes += comma != NULL;
        rest->at += bytes;
        rest->bytes -= bytes;
        if (element.bytes == 0)
            continue;
        *ret = element;
        return true;
    }
    return false;
}

bool http_request_accepts(const struct http_request *r, const char *type)
{
    struct http_text rest = http_header(r, HEADER_ACCEPT), one;

    while (http_list_next(&rest, &one))
        if (http_text_is_name(one, type))
            return true;
    return false;
}

/* --- lines --------------------------------------------------------------------------------- */

/* Looks at the lines that are new. Returns REQUEST_DONE at the empty line. */
static enum http_read lines_read(struct http_request *r, const char *data, size_t bytes)
{
    size_t n = bytes < HTTP_HEAD_BYTES_MAX ? bytes : HTTP_HEAD_BYTES_MAX;

    assert(r->seen <= bytes);
    while (r->seen < n) {
        const char *line = data + r->seen, *lf = memchr(line, '\n', n - r->seen);
        size_t length = lf != NULL ? (size_t)(lf - line) : n - r->seen;
        const char *cr = memchr(line, '\r', length);

        if (cr != NULL && (size_t)(cr - line) + 1 < length)
            return refuse(r, 400, "a CR without LF");
        if (lf == NULL)
            break;
        if (cr == NULL)
            return refuse(r, 400, "an LF without CR");
        if (length == 1 && r->lines == 0)
            return refuse(r, 400, "the request begins with an empty line");
        if (r->lines > 0 && is_space(line[0]))
            return refuse(r, 400, "a header is folded into several lines");
        r->seen += length + 1;
        if (length == 1)
            return REQUEST_DONE;
        if (r->lines++ > HTTP_HEADERS_MAX)
            return refuse(r, 431, "more than 64 headers");
    }
    if (bytes >= HTTP_HEAD_BYTES_MAX)
        return refuse(r, 431, "the URL and the headers are longer than 16 KiB");
    /* A request begins with a method. Bytes of TLS and other protocols are seen here. */
    if (bytes > 0 && (data[0] < 'A' || data[0] > 'Z'))
        return refuse(r, 400, "this is not an HTTP/1.1 request");
    return REQUEST_MORE;
}

/* --- llhttp -------------------------------------------------------------------------------- */

struct reading {
    llhttp_t parser; /* first: llhttp's callbacks get its address */
    struct http_request *r;
    struct http_text url, name, value;
};

static struct reading *reading_of(llhttp_t *parser) { return (struct reading *)parser; }

static int on_url(llhttp_t *parser, const char *at, size_t bytes)
{
    reading_of(parser)->url = (struct http_text){ at, bytes };
    return HPE_OK;
}

static int on_name(llhttp_t *parser, const char *at, size_t bytes)
{
    reading_of(parser)->name = (struct http_text){ at, bytes };
    return HPE_OK;
}

/* A value comes in one piece or, if it has something in it that llhttp looks at, in several that
 * follow each other. */
static int on_value(llhttp_t *parser, const char *at, size_t bytes)
{
    struct http_text *value = &reading_of(parser)->value;

    if (value->at == NULL)
        value->at = at;
    value->bytes = (size_t)(at + bytes - value->at);
    return HPE_OK;
}

static bool is_named(struct http_text name, const struct known *k)
{
    return name.bytes == k->bytes && strncasecmp(name.at, k->name, k->bytes) == 0;
}

static bool begins_with(struct http_text text, const char *lower_case)
{
    const size_t n = strlen(lower_case);

    return text.bytes >= n && (text.at[0] | 0x20) == lower_case[0] &&
           strncasecmp(text.at, lower_case, n) == 0;
}

static bool is_forwarding(struct http_text name)
{
    for (size_t i = 0; i < sizeof forwarding / sizeof forwarding[0]; i++) {
        if (is_named(name, &forwarding[i]))
            return true;
    }
    return begins_with(name, "x-forwarded");
}

static int on_value_complete(llhttp_t *parser)
{
    struct reading *x = reading_of(parser);
    struct http_text value = x->value.at != NULL ? trimmed(x->value) : (struct http_text){ "", 0 };
    unsigned i = 0;

    if (x->name.bytes == 0) {
        refuse(x->r, 400, "a header has no name");
        return HPE_USER;
    }
    while (i < HEADER_N && !is_named(x->name, &known[i]))
        i++;
    if (i == HEADER_N) {
        x->r->is_forwarded |= is_forwarding(x->name);
    } else if (x->r->header[i].at == NULL) {
        x->r->header[i] = value;
    } else if (i == HEADER_TRACEPARENT) {
        x->r->header[i].bytes = 0;
    } else if (!known[i].list) {
        refuse(x->r, 400, "a header is repeated that may be there only once");
        return HPE_USER;
    }
    x->name = x->value = (struct http_text){ 0 };
    return HPE_OK;
}

/* Ends the parser's work here: the body is the caller's (http_chunks.h). */
static int on_headers_complete(llhttp_t *parser) { return HPE_PAUSED; }

static const llhttp_settings_t settings = {
    .on_url = on_url,
    .on_header_field = on_name,
    .on_header_value = on_value,
    .on_header_value_complete = on_value_complete,
    .on_headers_complete = on_headers_complete,
};

/* --- meaning ------------------------------------------------------------------------------- */

static bool method_fill(struct http_request *r, unsigned method)
{
    switch (method) {
    case HTTP_GET:
        r->method = METHOD_GET;
        return true;
    case HTTP_HEAD:
        r->method = METHOD_HEAD;
        return true;
    case HTTP_POST:
        r->method = METHOD_POST;
        return true;
    case HTTP_PUT:
        r->method = METHOD_PUT;
        return true;
    case HTTP_DELETE:
        r->method = METHOD_DELETE;
        return true;
    case HTTP_OPTIONS:
        r->method = METHOD_OPTIONS;
        return true;
    case HTTP_PATCH:
        r->method = METHOD_PATCH;
        return true;
    default:
        return false;
    }
}

/* The host of a whole URL counts in place of the header Host (RFC 9112, section 3.2.2). A user
 * before it is refused, since it serves to disguise the host (RFC 9110, section 4.2.4). */
static bool host_take(struct http_request *r)
{
    const size_t scheme = begins_with(r->path, "http://")    ? strlen("http://")
                          : begins_with(r->path, "https://") ? strlen("https://")
                                                             : 0;
    struct http_text host = { r->path.at + scheme, r->path.bytes - scheme };
    const char *slash = memchr(host.at, '/', host.bytes);

    if (scheme == 0)
        return false;
    if (slash != NULL) {
        r->path = (struct http_text){ slash, host.bytes - (size_t)(slash - host.at) };
        host.bytes -= r->path.bytes;
    } else {
        r->path = (struct http_text){ host.at - 1, 1 }; /* an empty path is "/" */
    }
    r->header[HEADER_HOST] = host;
    return host.bytes > 0 && host.at[0] != ':' && memchr(host.at, '@', host.bytes) == NULL;
}

/* A path or a whole URL, with or without a query. */
static bool target_fill(struct http_request *r, struct http_text url)
{
    const char *mark;

    if (url.bytes == 0 || memchr(url.at, '#', url.bytes) != NULL)
        return false;
    mark = memchr(url.at, '?', url.bytes);
    r->path = url;
    if (mark != NULL) {
        r->path.bytes = (size_t)(mark - url.at);
        r->query = (struct http_text){ mark + 1, url.bytes - r->path.bytes - 1 };
    }
    return url.at[0] == '/' || (r->method == METHOD_OPTIONS && http_text_is(url, "*")) ||
           host_take(r);
}

/* llhttp has refused two lengths, and a length beside Transfer-Encoding. */
static enum http_read framing_fill(struct http_request *r, const llhttp_t *parser)
{
    struct http_text coding = r->header[HEADER_TRANSFER_ENCODING];
    struct http_text expect = r->header[HEADER_EXPECT];

    if (coding.at != NULL) {
        if (parser->http_minor == 0)
            return refuse(r, 400, "Transfer-Encoding needs HTTP/1.1");
        if (!http_text_is_name(coding, "chunked"))
            return refuse(r, 501, "the only Transfer-Encoding here is chunked");
        r->body = BODY_CHUNKED;
    } else if (parser->flags & F_CONTENT_LENGTH) {
        r->body = parser->content_length > 0 ? BODY_LENGTH : BODY_NONE;
        r->body_bytes = parser->content_length;
    }
    if (expect.at != NULL && !http_text_is_name(expect, "100-continue"))
        return refuse(r, 417, "the only Expect here is 100-continue");
    r->expects_continue = expect.at != NULL && parser->http_minor == 1 && r->body != BODY_NONE;
    return REQUEST_DONE;
}

static enum http_read refused_by_parser(struct http_request *r, llhttp_errno_t e)
{
    if (r->error != NULL) /* one of ours */
        return REQUEST_REFUSED;
    switch (e) {
    case HPE_INVALID_METHOD:
        return refuse(r, 501, "the method is unknown");
    case HPE_INVALID_URL:
        return refuse(r, 400, "the path has a character that must be escaped");
    case HPE_INVALID_VERSION:
    case HPE_OK: /* it waits for more of HTTP/2's preface */
        return refuse(r, 505, "this server speaks HTTP/1.1");
    case HPE_UNEXPECTED_CONTENT_LENGTH:
    case HPE_INVALID_CONTENT_LENGTH:
        return refuse(r, 400,
                      "Content-Length is there twice, beside Transfer-Encoding, or no "
                      "number");
    case HPE_INVALID_TRANSFER_ENCODING:
        return refuse(r, 400, "Transfer-Encoding does not end with chunked");
    case HPE_INVALID_HEADER_TOKEN:
        return refuse(r, 400, "a header has a character that is not allowed there");
    default:
        return refuse(r, 400, "this is not an HTTP/1.1 request");
    }
}

static enum http_read head_read(struct http_request *r, const char *data)
{
    struct reading x = { .r = r };
    llhttp_errno_t e;

    llhttp_init(&x.parser, HTTP_REQUEST, &settings);
    e = llhttp_execute(&x.parser, data, r->seen);
    if (e != HPE_PAUSED)
        return refused_by_parser(r, e);
    if (x.parser.http_major != 1 || x.parser.http_minor > 1)
        return refuse(r, 505, "this server speaks HTTP/1.1");
    if (!method_fill(r, x.parser.method))
        return refuse(r, 501, "the method is unknown");
    r->is_http10 = x.parser.http_minor == 0;
    if (r->header[HEADER_HOST].at == NULL && !r->is_http10)
        return refuse(r, 400, "the request has no Host");
    if (!target_fill(r, x.url))
        return refuse(r, 400, "the request needs a path, such as /ingest");
    r->keep_alive = llhttp_should_keep_alive(&x.parser) != 0;
    r->head_bytes = r->seen;
    return framing_fill(r, &x.parser);
}

enum http_read http_request_read(struct http_request *r, const void *data, size_t bytes)
{
    enum http_read lines;

    assert(r->head_bytes == 0 && r->error == NULL);
    lines = lines_read(r, data, bytes);
    return lines == REQUEST_DONE ? head_read(r, data) : lines;
}
