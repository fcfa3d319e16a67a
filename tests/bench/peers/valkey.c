/*
 * valkey.c - a stream of Valkey under the load of drive.h: a primary at the first port, and two
 * replicas, each with an append-only file that is synced always.
 *
 * A message is one XADD. It counts as answered when a later WAITAOF has found it on the disks of
 * the primary and of one replica. That command blocks its connection, so only one is under way on
 * each, and it covers all messages before it. A stream is in memory, so it is trimmed; the files
 * keep everything.
 *
 * In the end all three must have added as many entries as were answered, or this fails.
 */
#include <assert.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "tests/bench/peers/drive.h"

#define WAIT_NS     (60 * NS_PER_S)
#define KEPT_EVENTS (1u << 20)

struct wait {
    uint64_t end;    /* the last WAITAOF covers the messages before this one */
    unsigned counts; /* that its answer still has to bring */
};

static char command[256]; /* up to its value */
static uint8_t *payload;  /* the value, and the end of its line */
static size_t command_bytes, payload_bytes;

static void put(struct drive_connection *c, uint64_t n)
{
    memcpy(payload, &n, sizeof n);
    drive_put(c, command, command_bytes);
    drive_put(c, payload, payload_bytes + 2);
}

static void flush(struct drive_connection *c)
{
    static const char wait[] = "WAITAOF 1 1 0\r\n";
    struct wait *w = c->state;

    if (w->counts == 0 && w->end < c->sent) {
        *w = (struct wait){ c->sent, 2 };
        drive_put(c, wait, sizeof wait - 1);
    }
}

/* XADD answers with an id, and WAITAOF with two counts: of local files, and of replicas. */
static size_t take(struct drive_connection *c, const uint8_t *data, size_t bytes)
{
    const char *line = (const char *)data, *const end = line + bytes;
    struct wait *w = c->state;

    for (const char *lf; (lf = memchr(line, '\n', (size_t)(end - line))) != NULL; line = lf + 1) {
        if (line[0] == '-' || (line[0] == ':' && (line[1] == '0' || w->counts == 0)))
            drive_fail("valkey: %.*s", (int)(lf - line), line);
        if (line[0] == ':' && --w->counts == 0) {
            while (c->low < w->end)
                drive_answered(c, c->low);
        }
    }
    return (size_t)(line - (const char *)data);
}

/* Asks until the answer has that text. */
static void await(uint16_t port, const char *question, const char *text)
{
    static char in[256u << 10];
    const uint64_t until = clock_monotonic_ns() + WAIT_NS;

    for (;; (void)poll(NULL, 0, 100)) {
        const int fd = drive_dial(port);
        size_t n = 0;

        if (dprintf(fd, "%s\r\nQUIT\r\n", question) < 0)
            drive_fail("valkey: not sent");
        for (ssize_t r; (r = recv(fd, in + n, sizeof in - n, 0)) > 0;)
            n += (size_t)r;
        close(fd);
        if (memmem(in, n, text, strlen(text)) != NULL)
            return;
        if (clock_monotonic_ns() > until)
            drive_fail("valkey: the answer of port %u to %s lacks %s", port, question, text);
    }
}

int main(int argc, char **argv)
{
    static const struct drive_program program = { .put = put, .flush = flush, .take = take };
    static struct drive_connection c[DRIVE_CONNECTIONS_MAX];
    static struct wait waits[DRIVE_CONNECTIONS_MAX];
    struct drive_options o;
    char added[64];

    drive_options(&o, argc, argv);
    /* The server reads only a little of each connection between two syncs. So as many messages in
     * flight go faster on many connections. */
    o.window = (o.window * o.connections - 1) / DRIVE_CONNECTIONS_MAX + 1;
    o.connections = DRIVE_CONNECTIONS_MAX;
    payload_bytes = (size_t)o.events * DRIVE_EVENT_BYTES;
    payload = malloc(payload_bytes + 2);
    assert(payload != NULL);
    drive_payload(payload, payload_bytes);
    memcpy(payload + payload_bytes, "\r\n", 2);
    command_bytes = (size_t)snprintf(
        command, sizeof command,
        "*8\r\n$4\r\nXADD\r\n$5\r\nbench\r\n$6\r\nMAXLEN\r\n$1\r\n~\r\n"
        "$%d\r\n%u\r\n$1\r\n*\r\n$1\r\ne\r\n$%zu\r\n",
        snprintf(NULL, 0, "%u", KEPT_EVENTS / o.events), KEPT_EVENTS / o.events, payload_bytes);
    for (unsigned i = 1; i < 3; i++) {
        await(o.port[i], "INFO replication", "master_link_status:up");
        await(o.port[i], "INFO persistence",
              "aof_rewrite_in_progress:0\r\naof_rewrite_scheduled:0");
    }
    for (unsigned i = 0; i < o.connections; i++)
        c[i] = (struct drive_connection){ .fd = drive_dial(o.port[0]), .state = &waits[i] };
    snprintf(added, sizeof added, "entries-added\r\n:%llu\r\n",
             (unsigned long long)drive_run(&o, &program, c));
    for (unsigned i = 0; i < 3; i++)
        await(o.port[i], "XINFO STREAM bench", added);
    return 0;
}
