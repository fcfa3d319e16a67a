/*
 * http_response.c - see http_response.h.
 */
#include "net/http/http_response.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/text.h"
#include "base/date.h"

#define DATE_S_MAX INT64_C(253402300799) /* the end of the year 9999 */

const char *http_status_phrase(unsigned status)
{
    static const struct {
        unsigned status;
        const char *phrase;
    } phrases[] = {
        { 200, "OK" },
        { 204, "No Content" },
        { 206, "Partial Content" },
        { 304, "Not Modified" },
        { 400, "Bad Request" },
        { 401, "Unauthorized" },
        { 403, "Forbidden" },
        { 404, "Not Found" },
        { 405, "Method Not Allowed" },
        { 406, "Not Acceptable" },
        { 408, "Request Timeout" },
        { 409, "Conflict" },
        { 410, "Gone" },
        { 413, "Content Too Large" },
        { 415, "Unsupported Media Type" },
        { 417, "Expectation Failed" },
        { 422, "Unprocessable Content" },
        { 429, "Too Many Requests" },
        { 431, "Request Header Fields Too Large" },
        { 500, "Internal Server Error" },
        { 501, "Not Implemented" },
        { 503, "Service Unavailable" },
        { 504, "Gateway Timeout" },
        { 505, "HTTP Version Not Supported" },
    };

    for (unsigned i = 0; i < sizeof phrases / sizeof phrases[0]; i++) {
        if (phrases[i].status == status)
            return phrases[i].phrase;
    }
    return "";
}

/* RFC 9110, section 5.6.7. gmtime_r() would take a lock, and strftime() the locale's names. */
const char *http_date(int64_t unix_s)
{
    static const char weekday[7][4] = { "Thu", "Fri", "Sat", "Sun", "Mon", "Tue", "Wed" };
    static const char months[12][4] = { "Jan", "Feb", "Mar", "Apr", "May", "Jun",
                                        "Jul", "Aug", "Sep", "Oct", "Nov", "Dec" };
    static thread_local int64_t of_s = -1;
    static thread_local char text[64];
    const int64_t s = unix_s < 0 ? 0 : unix_s > DATE_S_MAX ? DATE_S_MAX : unix_s;
    int32_t year, month, day;
    int n;

    if (s == of_s)
        return text;
    of_s = s;
    date_from_days((int32_t)(s / DAY_S), &year, &month, &day);
    n = snprintf(text, sizeof text, "%s, %02d %s %04d %02d:%02d:%02d GMT", weekday[s / DAY_S % 7],
                 day, months[month - 1], year, (int)(s % DAY_S / 3600), (int)(s % 3600 / 60),
                 (int)(s % 60));
    assert(n == HTTP_DATE_BYTES);
    return text;
}

static void put(struct http_head *h, const char *text, size_t bytes)
{
    if (h->full || h->cap - h->bytes < bytes) {
        h->full = true;
        return;
    }
    memcpy(h->to + h->bytes, text, bytes);
    h->bytes += bytes;
}

static void put_string(struct http_head *h, const char *text) { put(h, text, strlen(text)); }

struct http_head http_head_begin(void *to, size_t cap, unsigned status, bool keep_alive)
{
    struct http_head h = { .to = to, .cap = cap };
    const char number[] = { (char)('0' + status / 100), (char)('0' + status / 10 % 10),
                            (char)('0' + status % 10), ' ' };

    assert(status >= 200 && status <= 599);
    put_string(&h, "HTTP/1.1 ");
    put(&h, number, sizeof number);
    put_string(&h, http_status_phrase(status));
    put_string(&h, "\r\nDate: ");
    put(&h, http_date(time(NULL)), HTTP_DATE_BYTES);
    put_string(&h, "\r\n");
    if (!keep_alive)
        http_head_put(&h, "Connection", "close");
    return h;
}

void http_head_put(struct http_head *h, const char *name, const char *value)
{
    size_t from;

    put_string(h, name);
    put_string(h, ": ");
    from = h->bytes;
    put_string(h, value);
    for (size_t i = from; i < h->bytes; i++) {
        if ((unsigned char)h->to[i] < ' ' || h->to[i] == 0x7f)
            h->to[i] = ' ';
    }
    put_string(h, "\r\n");
}

void http_head_put_lines(struct http_head *h, const char *lines) { put_string(h, lines); }

void http_head_put_number(struct http_head *h, const char *name, uint64_t value)
{
    char number[24];

    *text_uint64_put(number, value) = '\0';
    http_head_put(h, name, number);
}

void http_head_length(struct http_head *h, uint64_t body_bytes)
{
    http_head_put_number(h, "Content-Length", body_bytes);
}

void http_head_chunked(struct http_head *h) { http_head_put(h, "Transfer-Encoding", "chunked"); }

size_t http_head_end(struct http_head *h)
{
    put_string(h, "\r\n");
    return h->full ? 0 : h->bytes;
}

size_t http_chunk_head(char to[HTTP_CHUNK_HEAD_BYTES + 1], uint32_t bytes)
{
    assert(bytes > 0); /* an empty chunk ends the body */
    return (size_t)snprintf(to, HTTP_CHUNK_HEAD_BYTES + 1, "%" PRIx32 "\r\n", bytes);
}
