/*
 * test_worker_http.c - POST /ingest through real sockets: events of every form, and their
 * answers. test_http_connections.c has what is before and behind them.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>
#include <zlib.h>
#include <zstd.h>

#include "base/clock.h"
#include "tests/lib/http_rig.h"

/* --- events --------------------------------------------------------------------------------- */

static void all_are_duplicates(void *arg, struct block *b)
{
    for (uint32_t i = 0; i < b->events; i++)
        fake_cluster_verdict(b, i, VERDICT_DUPLICATE, 70, 2);
}

static void all_are_refused(void *arg, struct block *b)
{
    b->refuse_reason = sluice_v1_Reason_OVERLOADED;
    for (uint32_t i = 0; i < b->events; i++)
        fake_cluster_verdict(b, i, VERDICT_REFUSED, 0, 0);
}

static void an_event_is_answered_with_its_id_and_place(void **state)
{
    char text[512];
    size_t n = http_event(text, sizeof text, 1);
    int fd;

    rig_init(&http_rig);
    http_start();
    fd = http_connect();
    http_post(fd, JSON, text, n);
    assert_int_equal(http_next_answer(fd), 200);
    http_has("{\"accepted\":1,\"duplicates\":0,\"refused\":0,\"durability\":\"quorum\",");
    http_has("{\"id\":\"e-1\",\"status\":\"accepted\",\"ingestionId\":\"");
    atomic_store(&http_rig.cluster.decide, all_are_duplicates);
    http_post(fd, JSON, text, n); /* on the same connection */
    assert_int_equal(http_next_answer(fd), 200);
    http_has("{\"id\":\"e-1\",\"status\":\"duplicate\",\"firstIndex\":70,\"firstSlot\":2}");
    atomic_store(&http_rig.cluster.decide, all_are_refused);
    http_post(fd, JSON, text, n);
    assert_int_equal(http_next_answer(fd), 503);
    http_has("Retry-After: 1\r\n");
    http_has("{\"id\":\"e-1\",\"status\":\"refused\",\"reason\":\"overloaded\"}");
    close(fd);
    rig_close(&http_rig);
}

static void lists_and_lines_are_taken_in_order(void **state)
{
    static char text[1 << 20];
    int fd;

    rig_init(&http_rig);
    http_start();
    fd = http_connect();
    for (int lines = 0; lines < 2; lines++) {
        size_t n = lines ? 0 : (size_t)sprintf(text, " [\n");

        for (unsigned i = 1; i <= 500; i++) {
            n += http_event(text + n, sizeof text - n, 1000u * (unsigned)lines + i);
            n += (size_t)sprintf(text + n, "%s", lines ? "\n" : i < 500 ? ",\n" : " ]\n");
        }
        http_post(fd, lines ? NDJSON : JSON, text, n);
        assert_int_equal(http_next_answer(fd), 200);
        http_has("{\"accepted\":500,");
        http_has(lines ? "{\"id\":\"e-1500\",\"status\":\"accepted\"" : "{\"id\":\"e-500\",");
    }
    close(fd);
    assert_int_equal(rig_snapshot(&http_rig)->committed[1], 1000);
    rig_close(&http_rig);
}

static void protobuf_is_taken_as_in_datagrams(void **state)
{
    uint8_t data[4096];
    int fd;

    rig_init(&http_rig);
    http_start();
    fd = http_connect();
    http_post(fd, "Content-Type: application/x-protobuf\r\n", data,
              rig_event(data, sizeof data, 1, 7, 1));
    assert_int_equal(http_next_answer(fd), 200);
    http_has("{\"accepted\":1,");
    http_post(fd, "Content-Type: application/x-protobuf\r\n", data,
              rig_batch(data, sizeof data, 1, 20, 100, 1, false));
    assert_int_equal(http_next_answer(fd), 200);
    http_has("{\"accepted\":20,");
    http_post(fd, "Content-Type: application/x-protobuf\r\n", "nonsense", 8);
    assert_int_equal(http_next_answer(fd), 400);
    close(fd);
    rig_close(&http_rig);
}

static void compressed_bodies_are_taken_up_to_the_limit(void **state)
{
    static char zeros[4 << 20];
    static uint8_t packed[1 << 20];
    char text[512];
    int fd;

    rig_init(&http_rig);
    http_start();
    fd = http_connect();
    for (unsigned i = 0; i < 4; i++) {
        const bool gzip = i % 2 == 0, bomb = i >= 2;
        const char *from = bomb ? zeros : text;
        size_t n = bomb ? sizeof zeros : http_event(text, sizeof text, i + 1);
        size_t bytes = sizeof packed;

        if (gzip) {
            z_stream z = { .next_in = (uint8_t *)(uintptr_t)from,
                           .avail_in = (unsigned)n,
                           .next_out = packed,
                           .avail_out = sizeof packed };

            deflateInit2(&z, 6, Z_DEFLATED, 15 + 16, 8, Z_DEFAULT_STRATEGY);
            assert_int_equal(deflate(&z, Z_FINISH), Z_STREAM_END);
            bytes = z.total_out;
            deflateEnd(&z);
        } else {
            bytes = ZSTD_compress(packed, sizeof packed, from, n, 3);
        }
        http_post(fd, gzip ? JSON "Content-Encoding: gzip\r\n" : JSON "Content-Encoding: zstd\r\n",
                  packed, bytes);
        assert_int_equal(http_next_answer(fd), bomb ? 413 : 200);
        http_post(fd, gzip ? JSON "Content-Encoding: gzip\r\n" : JSON "Content-Encoding: zstd\r\n",
                  packed, bytes / 2);
        assert_int_equal(http_next_answer(fd), bomb ? 413 : 400);
    }
    close(fd);
    rig_close(&http_rig);
}

static void an_idempotency_key_makes_ids(void **state)
{
    uint8_t data[4096];
    char text[512], key[128];
    int fd;
    size_t n = http_event(text, sizeof text, 0);

    rig_init(&http_rig);
    http_start();
    fd = http_connect();
    http_post(fd, JSON "Idempotency-Key: \"k\"\r\n", text, n);
    assert_int_equal(http_next_answer(fd), 200);
    http_has("{\"id\":\"k/0\",\"status\":\"accepted\"");
    n = http_event(text, sizeof text, 1); /* keeps its own */
    http_post(fd, JSON "Idempotency-Key: k\r\n", text, n);
    assert_int_equal(http_next_answer(fd), 200);
    http_has("{\"id\":\"e-1\",");
    n = rig_batch(data, sizeof data, 1, 3, 0, 1, false);
    http_post(fd, "Content-Type: application/x-protobuf\r\nIdempotency-Key: p\r\n", data, n);
    assert_int_equal(http_next_answer(fd), 200);
    http_has("{\"accepted\":3,");
    http_has("{\"id\":\"p/2\",");
    snprintf(key, sizeof key, JSON "Idempotency-Key: %057d\r\n", 1);
    http_post(fd, key, "{}", 2);
    assert_int_equal(http_next_answer(fd), 400);
    close(fd);
    rig_close(&http_rig);
}

static void what_is_wrong_is_said_with_its_place(void **state)
{
    static const struct {
        const char *headers, *text, *has;
        unsigned status;
    } wrong[] = {
        { JSON, "", "no event", 400 },
        { JSON, "[]", "no event", 400 },
        { JSON, "[{\"type\":64}", "comma or its end", 400 },
        { JSON, "[{\"type\":64},]", "another event", 400 },
        { JSON, "{\"type\":64}{\"type\":64}", "x-ndjson", 400 },
        { JSON, "{\"type\":64", "not JSON", 400 },
        { JSON, "17", "not one event", 400 },
        { JSON, "\xef\xbb\xbf{\"type\":1}", "has no price", 400 }, /* the mark is skipped */
        { JSON, "\xff\xfe{", "not UTF-8", 400 },
        { NDJSON, "\x1f\x8b\x08", "Content-Encoding", 400 },
        { JSON, "{\"type\":64,\"timestamp\":1797966861959}", "?NAME=VALUE", 400 },
        { JSON, "{\"type\":64,\"id\":\"hex:zz\"}", "hexadecimal", 400 },
        { JSON, "{\"type\":1,\"attributes\":{\"a\":null}}", "has no price", 400 },
        { JSON, "{\"type\":1,\"price\":1}", "has no size", 400 },
        { JSON, "{\"a\":[", "not JSON", 400 },
        { JSON, "{\"a\":}", "not JSON", 400 },
        { NDJSON, "{\"type\":64}\n{\"type\":64,\"x\":1}\n", "\"event\":2,\"line\":2", 400 },
        { JSON, "[{\"type\":1,\n\"price\":1,\"size\":1},\n{\"type\":1,\"price\":\"a\"}]",
          "\"event\":2,\"line\":3,\"field\":\"price\"", 400 },
        { JSON, "{\"type\":64,\"source\":\"s\",\"timestamp\":\"2001-01-01T00:00:00Z\"}",
          "\"status\":\"refused\",\"reason\":\"", 400 },
    };
    char *many;
    int fd;

    rig_init(&http_rig);
    http_start();
    fd = http_connect();
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        http_post(fd, wrong[i].headers, wrong[i].text, strlen(wrong[i].text));
        assert_int_equal(http_next_answer(fd), wrong[i].status);
        http_has(wrong[i].has);
    }
    many = calloc(1, 65536);
    /* A full order book has not too many members. */
    strcpy(many, "{\"type\":\"orderbook\",\"bids\":[");
    for (unsigned i = 0; i < 999; i++)
        strcat(many, "{\"price\":1,\"size\":1,\"orders\":1},");
    strcat(many, "{\"price\":\"wrong\",\"size\":1}]}");
    http_post(fd, JSON, many, strlen(many));
    assert_int_equal(http_next_answer(fd), 400);
    http_has("wrong");
    strcpy(many, "{\"a\":[1");
    for (unsigned i = 0; i < 7000; i++)
        strcat(many, ",1");
    strcat(many, "]}");
    http_post(fd, JSON, many, strlen(many));
    assert_int_equal(http_next_answer(fd), 400);
    http_has("more members");
    free(many);
    close(fd);
    assert_int_equal(rig_snapshot(&http_rig)->committed[64], 0);
    rig_close(&http_rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_event_is_answered_with_its_id_and_place),
        cmocka_unit_test(lists_and_lines_are_taken_in_order),
        cmocka_unit_test(protobuf_is_taken_as_in_datagrams),
        cmocka_unit_test(compressed_bodies_are_taken_up_to_the_limit),
        cmocka_unit_test(an_idempotency_key_makes_ids),
        cmocka_unit_test(what_is_wrong_is_said_with_its_place),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
