/*
 * http_rig.c - see http_rig.h.
 */
#include "http_rig.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include <arpa/inet.h>
#include <inttypes.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"

struct rig http_rig;
char http_answer[HTTP_ANSWER_BYTES];
size_t http_answer_bytes;

/* The port stays bound until the worker has it, so that no other socket gets it. */
void http_listen(void)
{
    struct sockaddr_in a = { .sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
    socklen_t len = sizeof a;
    int fd = socket(AF_INET, SOCK_STREAM, 0);

    assert_int_equal(bind(fd, (struct sockaddr *)&a, len), 0);
    assert_int_equal(getsockname(fd, (struct sockaddr *)&a, &len), 0);
    assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){ 1 }, sizeof(int)), 0);
    http_rig.config.http.listen =
        (struct config_endpoint){ http_rig.config.ingest.address.at[0].ip, ntohs(a.sin_port) };
    rig_open(&http_rig);
    close(fd);
}

void http_start(void)
{
    http_listen();
    rig_start(&http_rig);
}

int http_connect(void)
{
    struct sockaddr_in a = { .sin_family = AF_INET,
                             .sin_addr.s_addr = htonl(INADDR_LOOPBACK),
                             .sin_port = htons((uint16_t)http_rig.config.http.listen.port) };
    int fd = socket(AF_INET, SOCK_STREAM, 0);

    /* Otherwise each body waits 40 ms for the acknowledgement of its head. */
    assert_int_equal(setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){ 1 }, sizeof(int)), 0);
    assert_int_equal(connect(fd, (struct sockaddr *)&a, sizeof a), 0);
    return fd;
}

/* Reads until the text has come, or the end of the connection. */
static bool read_more(int fd)
{
    struct pollfd p = { .fd = fd, .events = POLLIN };
    ssize_t n;

    if (poll(&p, 1, RIG_DEADLINE_S * 1000) != 1)
        fail_msg("no answer within the deadline; so far: %s", http_answer);
    assert_true(http_answer_bytes < sizeof http_answer - 1);
    n = recv(fd, http_answer + http_answer_bytes, sizeof http_answer - 1 - http_answer_bytes, 0);
    if (n <= 0)
        return false;
    http_answer_bytes += (size_t)n;
    http_answer[http_answer_bytes] = '\0';
    return true;
}

/* Reads the next answer. Returns its status; 0: the connection has ended. Bytes behind it stay for
 * the next call. */
unsigned http_next_answer(int fd)
{
    static char later[sizeof http_answer];
    static size_t later_bytes;
    static int later_fd = -1;
    const char *length, *body;
    unsigned status;
    size_t whole;

    http_answer_bytes = later_fd == fd ? later_bytes : 0;
    memcpy(http_answer, later, http_answer_bytes);
    http_answer[http_answer_bytes] = '\0';
    later_bytes = 0;
    later_fd = fd;
    while (!(body = strstr(http_answer, "\r\n\r\n"))) {
        if (!read_more(fd))
            return 0;
    }
    body += 4;
    assert_int_equal(sscanf(http_answer, "HTTP/1.1 %u ", &status), 1);
    length = strstr(http_answer, "Content-Length: ");
    whole = (size_t)(body - http_answer) +
            (length && length < body ? strtoul(length + 16, NULL, 10) : 0);
    while (http_answer_bytes < whole)
        assert_true(read_more(fd));
    later_bytes = http_answer_bytes - whole;
    memcpy(later, http_answer + whole, later_bytes);
    http_answer[whole] = '\0';
    return status;
}

void http_post(int fd, const char *headers, const void *data, size_t bytes)
{
    char head[1024];
    int n = snprintf(head, sizeof head,
                     "POST /ingest HTTP/1.1\r\nHost: localhost\r\nContent-Length: %zu\r\n%s\r\n",
                     bytes, headers);

    rig_send(fd, head, (size_t)n);
    rig_send(fd, data, bytes);
}

/* An event in JSON; id 0: without one. */
size_t http_event(char *to, size_t cap, unsigned id)
{
    char text[32] = "";

    if (id > 0)
        snprintf(text, sizeof text, "\"id\":\"e-%u\",", id);
    return (size_t)snprintf(to, cap,
                            "{\"type\":\"trade\",\"source\":\"s\",%s\"timestamp\":%" PRIu64
                            ",\"symbol\":\"AAPL\",\"price\":187.5,\"size\":0}",
                            text, clock_unix_ns());
}

void http_has(const char *text)
{
    if (strstr(http_answer, text) == NULL)
        fail_msg("\"%s\" is not in: %s", text, http_answer);
}
