/*
 * test_transfer.c - the client for HTTP against a scripted server, and the loading of libraries.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <dlfcn.h>
#include <errno.h>
#include <netinet/in.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <zlib.h>

#include "base/clock.h"
#include "net/transfer.h"

#define OK "HTTP/1.1 200 OK\r\nETag: \"7\"\r\nContent-Length: 5\r\n\r\n"

/* Takes one connection. For each answer of its script, it reads a request up to `end`. */
static struct server {
    int listener;
    pthread_t thread;
    struct turn {
        const char *end, *answer; /* answer NULL: it sets `stop`, and stays silent */
        char request[512];
    } turn[4];
    _Atomic bool stop;
} server;
static struct transfer x;
static char answer[16];

static void *serve(void *arg)
{
    const int fd = accept(server.listener, NULL, NULL);
    char rest;

    for (struct turn *t = server.turn; t < server.turn + 4 && t->end != NULL; t++) {
        for (size_t n = 0; n + 1 < sizeof t->request && strstr(t->request, t->end) == NULL; n++) {
            if (read(fd, t->request + n, 1) != 1)
                break;
        }
        if (t->answer == NULL)
            atomic_store(&server.stop, true);
        else
            (void)send(fd, t->answer, strlen(t->answer), MSG_NOSIGNAL);
    }
    while (read(fd, &rest, 1) == 1)
        continue;
    close(fd);
    return NULL;
}

static void begin(const char *scheme)
{
    struct sockaddr_in at = { .sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
    socklen_t bytes = sizeof at;
    char url[64];

    server.listener = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(bind(server.listener, (struct sockaddr *)&at, sizeof at), 0);
    assert_int_equal(listen(server.listener, 1), 0);
    assert_int_equal(getsockname(server.listener, (struct sockaddr *)&at, &bytes), 0);
    assert_int_equal(pthread_create(&server.thread, NULL, serve, NULL), 0);
    snprintf(url, sizeof url, "http://127.0.0.1:%u/first", ntohs(at.sin_port));
    assert_int_equal(transfer_open(&x, &(struct transfer_options){ .url = url, .scheme = scheme }),
                     0);
}

/* After this, the server's requests may be read. */
static void end(void)
{
    transfer_close(&x);
    shutdown(server.listener, SHUT_RDWR);
    pthread_join(server.thread, NULL);
    close(server.listener);
}

static struct transfer_request request(const char *method, const char *body)
{
    return (struct transfer_request){ .wait = { clock_monotonic_ns() + 60 * NS_PER_S,
                                                .stop = &server.stop },
                                      .method = method,
                                      .body = body,
                                      .body_bytes = body != NULL ? strlen(body) : 0,
                                      .answer = answer,
                                      .answer_room = sizeof answer,
                                      .answer_bytes_max = sizeof answer };
}

static void requests_of_any_method_share_a_connection_but_no_header(void **state)
{
    static const char *const first_line[] = { "PUT /first ", "HEAD /a%20b ", "GET /a%20b ",
                                              "DELETE /a%20b " };
    struct transfer_request r[] = { request("PUT", "content"), request("HEAD", NULL),
                                    request("GET", NULL), request("DELETE", NULL) };

    server = (struct server){ .turn = { { "content", OK "hello", "" },
                                        { "\r\n\r\n", OK, "" },
                                        { "\r\n\r\n", OK "world", "" },
                                        { "\r\n\r\n",
                                          "HTTP/1.1 307 Elsewhere\r\nLocation: /c\r\nRetry-After: "
                                          "9\r\nContent-Length: 0\r\n\r\n",
                                          "" } } };
    begin("http");
    transfer_add_line(&x, "Once: 1");
    assert_int_equal(transfer_http(&x, &r[0]), 0);
    assert_true(transfer_set_url(&x, CURLUPART_PATH, "/a b"));
    assert_int_equal(transfer_http(&x, &r[1]), 0);
    assert_string_equal(transfer_header(&x, "etag"), "\"7\"");
    assert_int_equal(transfer_http(&x, &r[2]), 0);
    assert_int_equal(r[2].answer_bytes, 5);
    assert_memory_equal(answer, "world", 5);
    assert_int_equal(transfer_http(&x, &r[3]), 0);
    assert_null(transfer_header(&x, "etag"));
    assert_int_equal(transfer_retry_after_s(&x), 9);
    end();
    for (unsigned i = 0; i < 4; i++) {
        assert_int_equal(r[i].status, i < 3 ? 200 : 307);
        assert_memory_equal(server.turn[i].request, first_line[i], strlen(first_line[i]));
        assert_int_equal(strstr(server.turn[i].request, "Once: 1") != NULL, i == 0);
        assert_int_equal(strstr(server.turn[i].request, "Content-Length") != NULL, i == 0);
    }
}

static void an_answer_past_its_limit_is_an_error_with_a_status(void **state)
{
    for (int counts_head = 0; counts_head < 2; counts_head++) {
        struct transfer_request r = request("GET", NULL);

        server = (struct server){ .turn = { { "\r\n\r\n", OK "hello", "" } } };
        r.counts_head = counts_head;
        r.answer_bytes_max = (counts_head ? strlen(OK) : 0) + 4;
        begin("http");
        assert_int_equal(transfer_http(&x, &r), -EFBIG);
        assert_int_equal(r.status, 200);
        end();
    }
}

static void a_request_ends_when_nobody_waits_and_has_no_old_status(void **state)
{
    struct transfer_request first = request("GET", NULL), second = first;

    server =
        (struct server){ .turn = { { "\r\n\r\n", OK "hello", "" }, { "\r\n\r\n", NULL, "" } } };
    second.wait.deadline_ns += 3600 * NS_PER_S;
    begin("http");
    assert_int_equal(transfer_http(&x, &first), 0);
    assert_int_equal(transfer_http(&x, &second), -ETIMEDOUT);
    assert_int_equal(second.status, 0);
    end();
}

static void another_scheme_than_the_allowed_one_is_refused(void **state)
{
    struct transfer_request r = request("GET", NULL);

    server = (struct server){ 0 };
    begin("https");
    assert_int_equal(transfer_http(&x, &r), -EIO);
    assert_int_equal(r.sent, 0);
    assert_non_null(strstr(x.why, "\"http\""));
    end();
}

#define FUNCTIONS(F) F(zlibVersion) F(compressBound)

static void a_library_loads_once_it_is_there_with_all_its_functions(void **state)
{
    char dir[] = "/tmp/sluice-library.XXXXXX", file[64], error[256];
    struct {
        FUNCTIONS(LIBRARY_POINTER)
    } lib;
    struct library l = { file, "the-package", FUNCTIONS(LIBRARY_NAME), .functions = &lib };
    struct library newer = { file, "the-package", "zlibVersion\0later\0", .functions = &lib };
    Dl_info zlib;

    assert_non_null(mkdtemp(dir));
    snprintf(file, sizeof file, "%s/libsome.so.1", dir);
    assert_int_equal(library_load(&l, error, sizeof error), -ELIBACC);
    assert_non_null(
        strstr(error, "libsome.so.1 cannot be loaded: install the package the-package"));
    assert_true(dladdr((const void *)compressBound, &zlib));
    assert_int_equal(symlink(zlib.dli_fname, file), 0);
    assert_int_equal(library_load(&newer, error, sizeof error), -ELIBACC);
    assert_non_null(strstr(error, "undefined symbol: later"));
    assert_int_equal(library_load(&l, error, sizeof error), 0);
    assert_int_equal(lib.compressBound(1000), compressBound(1000));
    assert_int_equal(unlink(file) + rmdir(dir), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(requests_of_any_method_share_a_connection_but_no_header),
        cmocka_unit_test(an_answer_past_its_limit_is_an_error_with_a_status),
        cmocka_unit_test(a_request_ends_when_nobody_waits_and_has_no_old_status),
        cmocka_unit_test(another_scheme_than_the_allowed_one_is_refused),
        cmocka_unit_test(a_library_loads_once_it_is_there_with_all_its_functions),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
