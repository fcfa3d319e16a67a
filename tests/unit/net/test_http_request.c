/*
 * test_http_request.c - heads of HTTP requests: what is read from a good one, in whatever pieces it
 * arrives, and how each trick with the framing is refused.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>
#include <stdlib.h>
#include <stdio.h>
#include <string.h>

#include "net/http/http_query.h"
#include "net/http/http_request.h"

#define HOST       "Host: x\r\n"
#define POST       "POST /ingest HTTP/1.1\r\n" HOST
#define TEXT(text) ((struct http_text){ (text), sizeof(text) - 1 })

/* Reads an exact copy, so that a sanitizer sees every read behind the end. The copy stays until the
 * next call. */
static enum http_read read_once(struct http_request *r, const char *text, size_t bytes)
{
    static char *copy;

    free(copy);
    copy = malloc(bytes > 0 ? bytes : 1);
    assert_non_null(copy);
    memcpy(copy, text, bytes);
    http_request_init(r);
    return http_request_read(r, copy, bytes);
}

static void assert_text(struct http_text text, const char *is)
{
    assert_non_null(text.at);
    assert_int_equal(text.bytes, strlen(is));
    assert_memory_equal(text.at, is, text.bytes);
}

static void assert_refused(const char *text, unsigned status)
{
    struct http_request r;

    if (read_once(&r, text, strlen(text)) != REQUEST_REFUSED || r.status != status)
        fail_msg("not refused with %u, but with %u: %s", status, r.status, text);
    assert_true(r.error[0] != '\0');
}

static void a_request_is_read_in_pieces_of_any_size(void **state)
{
    static const char text[] = "POST /ingest?durability=quorum&x HTTP/1.1\r\nhost: x:7480\r\n"
                               "CONTENT-TYPE: application/json; charset=utf-8 \r\n"
                               "Empty:\r\nContent-Length:  12\r\nAccept: a, b\r\nAccept: c\r\n\r\n";

    (void)state;
    for (size_t piece = 1; piece <= sizeof text - 1; piece++) {
        struct http_request r;
        size_t n = 0;
        enum http_read rc = REQUEST_MORE;

        http_request_init(&r);
        while (rc == REQUEST_MORE) {
            assert_true(n < sizeof text - 1);
            n = n + piece < sizeof text - 1 ? n + piece : sizeof text - 1;
            rc = http_request_read(&r, text, n);
        }
        assert_int_equal(rc, REQUEST_DONE);
        assert_int_equal(r.head_bytes, sizeof text - 1);
        assert_int_equal(r.method, METHOD_POST);
        assert_text(r.path, "/ingest");
        assert_text(r.query, "durability=quorum&x");
        assert_text(http_without_parameters(http_header(&r, HEADER_CONTENT_TYPE)),
                    "application/json");
        assert_text(http_header(&r, HEADER_HOST), "x:7480");
        assert_text(http_header(&r, HEADER_ACCEPT), "a, b");
        assert_null(http_header(&r, HEADER_AUTHORIZATION).at);
        assert_int_equal(r.body, BODY_LENGTH);
        assert_int_equal(r.body_bytes, 12);
        assert_true(r.keep_alive);
        assert_false(r.expects_continue);
    }
}

static void a_body_behind_the_head_is_left_alone(void **state)
{
    struct http_request r;

    (void)state;
    assert_int_equal(read_once(&r, POST "Content-Length: 3\r\n\r\na\rb", sizeof POST + 24),
                     REQUEST_DONE);
    assert_int_equal(r.head_bytes, sizeof POST - 1 + 21);
}

static void each_method_and_way_to_keep_a_connection_is_known(void **state)
{
    static const struct {
        const char *text;
        enum http_method method;
        bool keep_alive;
    } all[] = {
        { "GET / HTTP/1.1\r\n" HOST "\r\n", METHOD_GET, true },
        { "HEAD / HTTP/1.1\r\n" HOST "Connection: close\r\n\r\n", METHOD_HEAD, false },
        { "PUT / HTTP/1.0\r\n\r\n", METHOD_PUT, false },
        { "DELETE / HTTP/1.0\r\nConnection: keep-alive\r\n\r\n", METHOD_DELETE, true },
        { "OPTIONS * HTTP/1.1\r\n" HOST "\r\n", METHOD_OPTIONS, true },
        { "PATCH / HTTP/1.1\r\n" HOST "Connection: Upgrade\r\nUpgrade: h2c\r\n\r\n", METHOD_PATCH,
          true },
    };

    (void)state;
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++) {
        struct http_request r;

        assert_int_equal(read_once(&r, all[i].text, strlen(all[i].text)), REQUEST_DONE);
        assert_int_equal(r.method, all[i].method);
        assert_int_equal(r.keep_alive, all[i].keep_alive);
        assert_int_equal(r.body, BODY_NONE);
    }
}

static void chunks_and_an_expectation_are_seen(void **state)
{
    static const char text[] = POST "Transfer-Encoding: Chunked\r\nExpect: 100-Continue\r\n\r\n";
    struct http_request r;

    (void)state;
    assert_int_equal(read_once(&r, text, sizeof text - 1), REQUEST_DONE);
    assert_int_equal(r.body, BODY_CHUNKED);
    assert_true(r.expects_continue);
}

static void framing_that_can_be_read_in_two_ways_is_refused(void **state)
{
    (void)state;
    assert_refused(POST "Content-Length: 3\r\nContent-Length: 4\r\n\r\n", 400);
    assert_refused(POST "Content-Length: 3\r\nContent-Length: 3\r\n\r\n", 400);
    assert_refused(POST "Content-Length: 3, 3\r\n\r\n", 400);
    assert_refused(POST "Content-Length: +3\r\n\r\n", 400);
    assert_refused(POST "Content-Length: 0x3\r\n\r\n", 400);
    assert_refused(POST "Content-Length: -1\r\n\r\n", 400);
    assert_refused(POST "Content-Length: 3 4\r\n\r\n", 400);
    assert_refused(POST "Content-Length:\r\n\r\n", 400);
    assert_refused(POST "Content-Length: 18446744073709551616\r\n\r\n", 400);
    assert_refused(POST "Content-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\n", 400);
    assert_refused(POST "Transfer-Encoding: chunked\r\nContent-Length: 3\r\n\r\n", 400);
    assert_refused(POST "Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n\r\n", 400);
    assert_refused(POST "Transfer-Encoding: chunked, identity\r\n\r\n", 400);
    assert_refused(POST "Transfer-Encoding: xchunked\r\n\r\n", 501);
    assert_refused(POST "Transfer-Encoding: gzip, chunked\r\n\r\n", 501);
    assert_refused(POST "Transfer-Encoding: \vchunked\r\n\r\n", 400);
    assert_refused(POST "Transfer-Encoding : chunked\r\n\r\n", 400);
    assert_refused("POST / HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n", 400);
}

static void odd_lines_are_refused(void **state)
{
    (void)state;
    assert_refused("POST / HTTP/1.1\n" HOST "\r\n", 400);
    assert_refused(POST "A: b\nContent-Length: 3\r\n\r\n", 400);
    assert_refused(POST "A: b\rContent-Length: 3\r\n\r\n", 400);
    assert_refused(POST "A: b\r\rContent-Length: 3\r\n\r\n", 400);
    assert_refused(POST "A: b\r\n c\r\n\r\n", 400);
    assert_refused("POST / HTTP/1.1\r\n Content-Length: 3\r\n" HOST "\r\n", 400);
    assert_refused(POST "A b: c\r\n\r\n", 400);
    assert_refused(POST "A: b\x01\r\n\r\n", 400);
    assert_refused(POST ": b\r\n\r\n", 400);
    assert_refused(POST "no header\r\n\r\n", 400);
    assert_refused("\r\n" POST "\r\n", 400);
    assert_refused("\x16\x03\x01", 400); /* TLS */
    assert_refused("post / HTTP/1.1\r\n", 400);
}

static void a_nul_in_a_header_is_refused(void **state)
{
    static const char text[] = POST "A: b\0c\r\n\r\n";
    struct http_request r;

    (void)state;
    assert_int_equal(read_once(&r, text, sizeof text - 1), REQUEST_REFUSED);
    assert_int_equal(r.status, 400);
}

static void targets_versions_and_methods_that_are_not_ours_are_refused(void **state)
{
    (void)state;
    assert_refused("GET ftp://x/ingest HTTP/1.1\r\n" HOST "\r\n", 400);
    assert_refused("GET http:///ingest HTTP/1.1\r\n" HOST "\r\n", 400);
    assert_refused("GET http://:80/ingest HTTP/1.1\r\n" HOST "\r\n", 400);
    assert_refused("GET http://localhost@y/ingest HTTP/1.1\r\n" HOST "\r\n", 400);
    assert_refused("GET http://x/ingest HTTP/1.1\r\n\r\n", 400);
    assert_refused("GET * HTTP/1.1\r\n" HOST "\r\n", 400);
    assert_refused("GET ingest HTTP/1.1\r\n" HOST "\r\n", 400);
    assert_refused("GET /a#b HTTP/1.1\r\n" HOST "\r\n", 400);
    assert_refused("GET /a?b#c HTTP/1.1\r\n" HOST "\r\n", 400);
    assert_refused("GET /\xc3\xa4 HTTP/1.1\r\n" HOST "\r\n", 400);
    assert_refused("GET / HTTP/2.0\r\n" HOST "\r\n", 505);
    assert_refused("GET / HTTP/0.9\r\n" HOST "\r\n", 505);
    assert_refused("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", 505);
    assert_refused("GET /\r\n\r\n", 505);
    assert_refused("CONNECT x:1 HTTP/1.1\r\n" HOST "\r\n", 501);
    assert_refused("BREW / HTTP/1.1\r\n" HOST "\r\n", 501);
    assert_refused("TRACE / HTTP/1.1\r\n" HOST "\r\n", 501);
    assert_refused("GET / HTTP/1.1\r\n\r\n", 400);
    assert_refused("GET / HTTP/1.1\r\n" HOST "Host: y\r\n\r\n", 400);
    assert_refused(POST "Authorization: a\r\nAuthorization: b\r\n\r\n", 400);
    assert_refused(POST "Content-Length: 3\r\nExpect: 200-ok\r\n\r\n", 417);
}

static void a_whole_url_has_the_host_that_counts(void **state)
{
    static const char *const all[][4] = {
        { "http://y:7480/events?limit=1", "y:7480", "/events", "limit=1" },
        { "HTTPS://[::1]/events/a/b?", "[::1]", "/events/a/b", "" },
        { "http://y?a=/b", "y", "/", "a=/b" },
        { "/?a=http://y/", "x", "/", "a=http://y/" },
    };

    (void)state;
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++) {
        struct http_request r;
        char text[128];

        snprintf(text, sizeof text, "GET %s HTTP/1.1\r\n" HOST "\r\n", all[i][0]);
        assert_int_equal(read_once(&r, text, strlen(text)), REQUEST_DONE);
        assert_text(http_header(&r, HEADER_HOST), all[i][1]);
        assert_text(r.path, all[i][2]);
        assert_text(r.query, all[i][3]);
    }
}

static bool is_forwarded(const char *header)
{
    struct http_request r;
    char text[128];

    snprintf(text, sizeof text, POST "%s\r\nUser-Agent: a\r\n\r\n", header);
    assert_int_equal(read_once(&r, text, strlen(text)), REQUEST_DONE);
    return r.is_forwarded;
}

static void headers_of_proxies_are_seen_whatever_they_say(void **state)
{
    (void)state;
    assert_true(is_forwarded("Forwarded: for=127.0.0.1"));
    assert_true(is_forwarded("X-Forwarded-For:"));
    assert_true(is_forwarded("x-forwarded-for: a\r\nX-FORWARDED-FOR: b"));
    assert_true(is_forwarded("X-Forwarded-Proto: https"));
    assert_true(is_forwarded("X-Real-IP: ::1"));
    assert_true(is_forwarded("Via: 1.1 proxy"));
    assert_false(is_forwarded("X-Forward: a"));
    assert_false(is_forwarded("Viaduct: Forwarded"));
}

static void a_repeated_traceparent_is_none(void **state)
{
    static const char text[] = POST "traceparent: a\r\nTraceparent: b\r\ntraceparent: c\r\n\r\n";
    struct http_request r;

    (void)state;
    assert_int_equal(read_once(&r, text, sizeof text - 1), REQUEST_DONE);
    assert_text(http_header(&r, HEADER_TRACEPARENT), "");
}

static void an_endless_head_ends_at_its_limits(void **state)
{
    static char text[HTTP_HEAD_BYTES_MAX + 1];
    struct http_request r;
    size_t n = (size_t)sprintf(text, "%s", POST);

    (void)state;
    memset(text + n, 'a', sizeof text - n);
    assert_int_equal(read_once(&r, text, HTTP_HEAD_BYTES_MAX - 1), REQUEST_MORE);
    assert_int_equal(read_once(&r, text, HTTP_HEAD_BYTES_MAX), REQUEST_REFUSED);
    assert_int_equal(r.status, 431);
    for (unsigned i = 1; i < HTTP_HEADERS_MAX; i++)
        n += (size_t)sprintf(text + n, "a: b\r\n");
    memcpy(text + n, "\r\n", 2);
    assert_int_equal(read_once(&r, text, n + 2), REQUEST_DONE);
    memcpy(text + n, "a: b\r\n\r\n", 8);
    assert_int_equal(read_once(&r, text, n + 8), REQUEST_REFUSED);
    assert_int_equal(r.status, 431);
}

static void parameters_of_a_query_are_read_one_by_one(void **state)
{
    struct http_text rest = TEXT("&a=1&&b&=c&d=e=f&"), name, value;

    (void)state;
    assert_true(http_query_next(&rest, &name, &value));
    assert_text(name, "a");
    assert_text(value, "1");
    assert_true(http_query_next(&rest, &name, &value));
    assert_text(name, "b");
    assert_text(value, "");
    assert_true(http_query_next(&rest, &name, &value));
    assert_text(name, "");
    assert_text(value, "c");
    assert_true(http_query_next(&rest, &name, &value));
    assert_text(name, "d");
    assert_text(value, "e=f");
    assert_false(http_query_next(&rest, &name, &value));
    rest = (struct http_text){ 0 };
    assert_false(http_query_next(&rest, &name, &value));
}

static void escapes_are_replaced_or_refused(void **state)
{
    char to[8];

    (void)state;
    assert_int_equal(http_unescape(TEXT("a%2Fb+%c3%A4"), true, to, sizeof to), 6);
    assert_string_equal(to, "a/b \xc3\xa4");
    assert_int_equal(http_unescape(TEXT("+"), false, to, sizeof to), 1);
    assert_string_equal(to, "+");
    assert_int_equal(http_unescape(TEXT("1234567"), true, to, sizeof to), 7);
    assert_int_equal(http_unescape(TEXT("12345678"), true, to, sizeof to), -ENOBUFS);
    assert_int_equal(http_unescape(TEXT("%"), true, to, sizeof to), -EINVAL);
    assert_int_equal(http_unescape(TEXT("%4"), true, to, sizeof to), -EINVAL);
    assert_int_equal(http_unescape(TEXT("%4g"), true, to, sizeof to), -EINVAL);
    assert_int_equal(http_unescape(TEXT("%00"), true, to, sizeof to), -EINVAL);
    assert_int_equal(http_unescape(TEXT("%ff"), true, to, sizeof to), -EINVAL);
    assert_int_equal(http_unescape((struct http_text){ 0 }, true, to, sizeof to), 0);
}

static void a_list_is_read_without_parameters(void **state)
{
    struct http_text rest = TEXT("gzip;q=0.5, , zstd ,"), one;

    (void)state;
    assert_true(http_list_next(&rest, &one));
    assert_text(one, "gzip");
    assert_true(http_list_next(&rest, &one));
    assert_text(one, "zstd");
    assert_false(http_list_next(&rest, &one));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_request_is_read_in_pieces_of_any_size),
        cmocka_unit_test(a_body_behind_the_head_is_left_alone),
        cmocka_unit_test(each_method_and_way_to_keep_a_connection_is_known),
        cmocka_unit_test(chunks_and_an_expectation_are_seen),
        cmocka_unit_test(framing_that_can_be_read_in_two_ways_is_refused),
        cmocka_unit_test(odd_lines_are_refused),
        cmocka_unit_test(a_nul_in_a_header_is_refused),
        cmocka_unit_test(targets_versions_and_methods_that_are_not_ours_are_refused),
        cmocka_unit_test(a_whole_url_has_the_host_that_counts),
        cmocka_unit_test(headers_of_proxies_are_seen_whatever_they_say),
        cmocka_unit_test(a_repeated_traceparent_is_none),
        cmocka_unit_test(an_endless_head_ends_at_its_limits),
        cmocka_unit_test(parameters_of_a_query_are_read_one_by_one),
        cmocka_unit_test(escapes_are_replaced_or_refused),
        cmocka_unit_test(a_list_is_read_without_parameters),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
