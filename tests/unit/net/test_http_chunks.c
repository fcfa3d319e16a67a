/*
 * test_http_chunks.c - bodies in chunks, read in pieces of any size; and the heads of responses.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "net/http/http_chunks.h"
#include "net/http/http_response.h"

/* Reads text in pieces; the data goes to `to`. *ret_left: the bytes behind the body. */
static enum chunks_read read_all(const char *text, size_t piece, char *to, size_t *ret_left)
{
    struct http_chunks c = { 0 };
    size_t all = strlen(text), n = 0;

    for (size_t at = 0; at < all; at += piece) {
        const uint8_t *data = (const uint8_t *)text + at, *got;
        size_t bytes = all - at < piece ? all - at : piece, got_bytes;
        enum chunks_read rc;

        while ((rc = http_chunks_read(&c, &data, &bytes, &got, &got_bytes)) == CHUNKS_DATA) {
            assert_true(got_bytes > 0);
            memcpy(to + n, got, got_bytes);
            n += got_bytes;
        }
        to[n] = '\0';
        *ret_left = bytes;
        if (rc != CHUNKS_MORE)
            return rc;
        assert_int_equal(bytes, 0);
    }
    return CHUNKS_MORE;
}

static void a_body_is_read_in_pieces_of_any_size(void **state)
{
    static const char text[] = "3\r\nabc\r\n0A;x=y\r\n0123456789\r\n1\r\n\r\r\n"
                               "0\r\nTrailer: x\r\n\r\nGET";
    char to[64];
    size_t left;

    (void)state;
    for (size_t piece = 1; piece <= sizeof text; piece++) {
        assert_int_equal(read_all(text, piece, to, &left), CHUNKS_DONE);
        assert_string_equal(to, "abc0123456789\r");
        assert_true(piece <= sizeof text - 1 || left == 3);
    }
}

static void wrong_chunks_are_refused(void **state)
{
    static const char *const wrong[] = {
        "\r\n",           "g\r\n",         "-1\r\n",
        "0x1\r\n",        " 1\r\n",        "1\n",
        "1\r\r\n",        "1\r\nab\r\n",   "1\r\na\n",
        "1;a\nb\r\n",     ";a\r\n",        "12345678901234567",
        "1\r\na\r\n\r\n", "0\r\nA: b\n\n", "1;\x01\r\n",
        "1\r\na\rb",      "0\r\n\n",       "0\r\nA: b\r\n\n",
        "0\r\n\rx",
    };
    char to[64];
    size_t left;

    (void)state;
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        if (read_all(wrong[i], 64, to, &left) != CHUNKS_WRONG ||
            read_all(wrong[i], 1, to, &left) != CHUNKS_WRONG)
            fail_msg("taken: %s", wrong[i]);
    }
}

static void endless_extensions_and_trailers_are_refused(void **state)
{
    static const char *const begin[] = { "1;", "0\r\n", "" };
    static char text[2 * CHUNKS_OVERHEAD_BYTES_MAX];
    char to[64];
    size_t left;

    (void)state;
    for (unsigned i = 0; i < 3; i++) {
        size_t n = strlen(begin[i]);

        memset(text, '0', sizeof text - 1);
        memcpy(text, begin[i], n);
        assert_int_equal(read_all(text, 1000, to, &left), CHUNKS_WRONG);
        text[CHUNKS_OVERHEAD_BYTES_MAX] = '\0';
        assert_int_equal(read_all(text, 1000, to, &left), CHUNKS_MORE);
    }
}

static void a_head_is_written_whole_or_not_at_all(void **state)
{
    static const char want[] = "HTTP/1.1 503 Service Unavailable\r\n"
                               "Date: .............................\r\nConnection: close\r\n"
                               "X: a  b\r\nRetry-After: 1\r\nContent-Length: 12\r\n\r\n";
    char to[256];

    (void)state;
    for (size_t cap = 0; cap <= sizeof want; cap++) {
        struct http_head h = http_head_begin(to, cap, 503, false);

        http_head_put(&h, "X", "a\r\nb");
        http_head_put_number(&h, "Retry-After", 1);
        http_head_length(&h, 12);
        assert_int_equal(http_head_end(&h), cap < sizeof want - 1 ? 0 : sizeof want - 1);
    }
    memset(to + (strstr(want, "..") - want), '.', HTTP_DATE_BYTES);
    assert_memory_equal(to, want, sizeof want - 1);
}

static void dates_have_the_form_of_http(void **state)
{
    (void)state;
    assert_string_equal(http_date(0), "Thu, 01 Jan 1970 00:00:00 GMT");
    assert_string_equal(http_date(1835481599), "Tue, 29 Feb 2028 23:59:59 GMT");
    assert_string_equal(http_date(1835481599), "Tue, 29 Feb 2028 23:59:59 GMT");
    assert_string_equal(http_date(1835481600), "Wed, 01 Mar 2028 00:00:00 GMT");
    assert_string_equal(http_date(-1), "Thu, 01 Jan 1970 00:00:00 GMT");
    assert_string_equal(http_date(INT64_MAX), "Fri, 31 Dec 9999 23:59:59 GMT");
}

static void written_chunks_are_read_back(void **state)
{
    char text[64], to[64], head[HTTP_CHUNK_HEAD_BYTES + 1];
    size_t left;

    (void)state;
    assert_int_equal(http_chunk_head(head, UINT32_MAX), HTTP_CHUNK_HEAD_BYTES);
    assert_int_equal(http_chunk_head(head, 17), 4);
    snprintf(text, sizeof text, "%s%s%s%s", head, "0123456789abcdefg", HTTP_CHUNK_END,
             HTTP_CHUNKS_END);
    assert_int_equal(read_all(text, 64, to, &left), CHUNKS_DONE);
    assert_string_equal(to, "0123456789abcdefg");
    assert_int_equal(left, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_body_is_read_in_pieces_of_any_size),
        cmocka_unit_test(wrong_chunks_are_refused),
        cmocka_unit_test(endless_extensions_and_trailers_are_refused),
        cmocka_unit_test(a_head_is_written_whole_or_not_at_all),
        cmocka_unit_test(dates_have_the_form_of_http),
        cmocka_unit_test(written_chunks_are_read_back),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
