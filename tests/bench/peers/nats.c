/*
 * nats.c - NATS JetStream under the load of drive.h: three servers, a stream with three replicas
 * and file storage, publishers at the server that leads the stream.
 *
 * The client's protocol is spoken here, as it is a few lines of text. So no library's threads and
 * queues cost what is measured, on a machine that is shared with the servers. There are two ways:
 *
 * Opaque: a batch is one message with the trades that Sluice gets, and has no id. It is a PUB with
 * a subject for the answer, which is a MSG with `{"stream":...,"seq":N}`.
 *
 * With PEERS_NATS_IDS=1, NATS does the job of Sluice: each event is a message (HPUB) with its
 * symbol's subject and a Nats-Msg-Id. All messages of a connection are one fast batch (NATS 2.14;
 * ADR-50 of nats-io/nats-architecture-and-design). The subject for the answer is then
 * `_INBOX.BATCH.FLOW.fail.NUMBER.OPERATION.$FI`. At least every FLOW messages, the server says
 * `{"type":"ack","seq":N}`: all up to number N are stored. It confirms the rest with a "count" when
 * the batch ends. The window of drive.h limits what is in flight, in place of the two or three
 * acknowledgements that the ADR recommends, so that one sync can cover more messages.
 *
 * In the end the stream must hold as many messages as were acknowledged, and all replicas must be
 * current, or this fails. With ids, it must also drop messages that are sent again.
 */
#include <assert.h>
#include <jansson.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sysexits.h>
#include <unistd.h>

#include "base/clock.h"
#include "tests/bench/peers/drive.h"
#include "tests/lib/sample.h"

#define WAIT_NS   (60 * NS_PER_S)
#define MAKE_NS   (6 * NS_PER_S)
#define REPLY     "_INBOX.%03u." /* of a connection, by its number, which also names its batch */
#define REPLY_N   11u
#define HEAD_MAX  160u
#define API_BYTES (64u << 10)
#define SYMBOLS   7u   /* as many as Sluice gets */
#define FLOW_MAX  500u /* the server allows no more */
#define ID_HEADER "NATS/1.0\r\nNats-Msg-Id: %03u-%010llx\r\n\r\n"
#define ID_BYTES  41u /* of that header */
#define STREAM_NEW                                                                                 \
    "{\"name\":\"bench\",%s,\"retention\":\"limits\",\"max_consumers\":-1,"                        \
    "\"max_msgs\":-1,\"max_bytes\":-1,\"max_age\":0,\"max_msg_size\":-1,\"storage\":\"file\","     \
    "\"discard\":\"old\",\"num_replicas\":3,\"duplicate_window\":120000000000}"
#define STREAM_OPAQUE "\"subjects\":[\"bench\"]"
#define STREAM_IDS    "\"subjects\":[\"t.*\"],\"allow_batched\":true"

enum operation { BATCH_START, BATCH_APPEND, BATCH_LAST, BATCH_END /* which stores nothing */ };

/* An event's id: the connection that first sends it, and its number there, from 1. */
struct event_id {
    unsigned connection;
    uint64_t n;
};

static uint8_t *payload; /* the trades of a batch, and the end of a line */
static unsigned events;  /* in a batch */
static unsigned flow;    /* messages of a fast batch for each acknowledgement, at most */

/* --- the protocol ----------------------------------------------------------------------------- */

static unsigned inbox(const struct drive_connection *c) { return (unsigned)(uintptr_t)c->state; }

static void put_opaque(struct drive_connection *c, uint64_t n)
{
    const size_t payload_bytes = (size_t)events * DRIVE_EVENT_BYTES;
    char head[HEAD_MAX];
    int bytes = snprintf(head, sizeof head, "PUB bench " REPLY "%llu %zu\r\n", inbox(c),
                         (unsigned long long)n, payload_bytes);

    memcpy(payload, &n, sizeof n); /* no two messages are alike */
    drive_put(c, head, (size_t)bytes);
    drive_put(c, payload, payload_bytes + 2);
}

/* Appends an event as message `number` of the connection's fast batch. */
static void put_event(struct drive_connection *c, uint64_t number, enum operation operation,
                      struct event_id id)
{
    const unsigned trade = (unsigned)(id.n % events);
    char head[HEAD_MAX];
    int bytes =
        snprintf(head, sizeof head, "HPUB t.S%u " REPLY "%u.fail.%llu.%d.$FI %u %u\r\n" ID_HEADER,
                 trade % SYMBOLS, inbox(c), flow, (unsigned long long)number, (int)operation,
                 ID_BYTES, ID_BYTES + DRIVE_EVENT_BYTES, id.connection, (unsigned long long)id.n);

    drive_put(c, head, (size_t)bytes);
    drive_put(c, payload + trade * DRIVE_EVENT_BYTES, DRIVE_EVENT_BYTES);
    drive_put(c, "\r\n", 2);
}

static void put_events(struct drive_connection *c, uint64_t n)
{
    for (uint64_t number = n * events + 1; number <= (n + 1) * events; number++)
        put_event(c, number, number == 1 ? BATCH_START : BATCH_APPEND,
                  (struct event_id){ inbox(c), number });
}

static void put_batch_end(struct drive_connection *c)
{
    char head[HEAD_MAX];
    int bytes = snprintf(head, sizeof head, "PUB t.S0 " REPLY "%u.fail.%llu.%d.$FI 0\r\n\r\n",
                         inbox(c), flow, (unsigned long long)(c->sent * events + 1), BATCH_END);

    drive_put(c, head, (size_t)bytes);
}

/* One line, or a MSG with its payload, of *ret_bytes. NULL: not all of it is there. */
static const char *parse(const uint8_t *data, size_t bytes, size_t *ret_bytes,
                         const char **ret_payload)
{
    const char *line = (const char *)data, *end = memchr(data, '\n', bytes), *at;
    unsigned long n;

    if (end == NULL)
        return NULL;
    *ret_bytes = (size_t)(end - line) + 1;
    *ret_payload = NULL;
    if (strncmp(line, "MSG ", 4) != 0)
        return line;
    for (at = end; at > line && *at != ' '; at--) {
    }
    n = strtoul(at, NULL, 10) + 2;
    if (n > bytes - *ret_bytes)
        return NULL;
    *ret_payload = end + 1;
    *ret_bytes += n;
    return line;
}

/* The number after this key of an answer, which must have it. */
static uint64_t member(const char *json, size_t bytes, const char *key)
{
    const char *at = memmem(json, bytes, key, strlen(key));

    if (at == NULL || memmem(json, bytes, "\"error\"", 7) != NULL)
        drive_fail("nats: %.*s", (int)bytes, json);
    return strtoull(at + strlen(key), NULL, 10);
}

/* An answer to a fast batch. A gap or an error has no "count", and ends the run. */
static void take_flow(struct drive_connection *c, const char *json, size_t bytes)
{
    const bool is_ack = memmem(json, bytes, "\"type\":\"ack\"", 12) != NULL;
    const uint64_t stored = member(json, bytes, is_ack ? "\"seq\":" : "\"count\":");

    while (c->low < stored / events)
        drive_answered(c, c->low);
}

static size_t take(struct drive_connection *c, const uint8_t *data, size_t bytes)
{
    const char *line, *body;
    size_t at = 0, n;

    while (at < bytes && (line = parse(data + at, bytes - at, &n, &body)) != NULL) {
        if (strncmp(line, "PING", 4) == 0) {
            drive_put(c, "PONG\r\n", 6);
        } else if (strncmp(line, "-ERR", 4) == 0) {
            drive_fail("nats: %.80s", line);
        } else if (body != NULL && flow > 0) {
            take_flow(c, body, (size_t)(line + n - body));
        } else if (body != NULL) {
            (void)member(body, (size_t)(line + n - body), "\"seq\":");
            drive_answered(c, strtoull(line + 4 + REPLY_N, NULL, 10));
        }
        at += n;
    }
    return at;
}

static int dial(uint16_t port, unsigned number)
{
    char buf[8192];
    size_t n = 0;
    int fd = drive_dial(port);

    if (dprintf(fd,
                "CONNECT {\"verbose\":false,\"pedantic\":false,\"lang\":\"c\",\"version\":\"1\","
                "\"protocol\":1,\"headers\":true}\r\nSUB " REPLY "> 1\r\nPING\r\n",
                number) < 0)
        drive_fail("nats: not sent");
    while (n < 6 || memmem(buf, n, "PONG\r\n", 6) == NULL) {
        ssize_t r = recv(fd, buf + n, sizeof buf - n, 0);

        if (r <= 0)
            drive_fail("nats: no PONG");
        n += (size_t)r;
    }
    return fd;
}

/* --- the stream ------------------------------------------------------------------------------- */

/* The answer that comes with this subject, or NULL if none comes in time. */
static json_t *answer(int fd, const char *reply, uint64_t wait_ns)
{
    static uint8_t in[API_BYTES];
    const uint64_t until = clock_monotonic_ns() + wait_ns;
    size_t have = 0;

    while (clock_monotonic_ns() < until) {
        struct pollfd p = { .fd = fd, .events = POLLIN };
        const char *line, *json;
        ssize_t r = poll(&p, 1, 100) == 1 ? recv(fd, in + have, sizeof in - have, 0) : 0;
        size_t n;

        assert(r >= 0 && have + (size_t)r < sizeof in);
        have += (size_t)r;
        while (have > 0 && (line = parse(in, have, &n, &json)) != NULL) {
            json_t *j = NULL;

            if (strncmp(line, "PING", 4) == 0)
                (void)dprintf(fd, "PONG\r\n");
            if (json != NULL && strncmp(line + 4, reply, strlen(reply)) == 0)
                j = json_loadb(json, (size_t)((const char *)in + n - 2 - json), 0, NULL);
            memmove(in, in + n, have - n);
            have -= n;
            if (j != NULL)
                return j;
        }
    }
    return NULL;
}

/* A request to the servers; its answer, or NULL if none comes in a second. */
static json_t *api(int fd, const char *subject, const char *body)
{
    static unsigned asked;
    char reply[64];

    snprintf(reply, sizeof reply, REPLY "%u ", 0u, ++asked);
    if (dprintf(fd, "PUB %s %s%zu\r\n%s\r\n", subject, reply, strlen(body), body) < 0)
        drive_fail("nats: not sent");
    return answer(fd, reply, NS_PER_S);
}

/* The port of the server that leads the stream, which is made. Servers are named by their port. */
static uint16_t stream_make(int fd)
{
    const uint64_t until = clock_monotonic_ns() + MAKE_NS;
    unsigned leader = 0;
    char config[512];

    snprintf(config, sizeof config, STREAM_NEW, flow > 0 ? STREAM_IDS : STREAM_OPAQUE);
    for (; leader == 0; (void)poll(NULL, 0, 100)) {
        json_t *j = api(fd, "$JS.API.STREAM.CREATE.bench", config);
        json_t *cluster = json_object_get(j, "cluster");
        const char *name = json_string_value(json_object_get(cluster, "leader"));

        if (name != NULL && json_array_size(json_object_get(cluster, "replicas")) == 2)
            leader = (unsigned)atoi(name);
        if (leader == 0 && clock_monotonic_ns() > until) {
            fprintf(stderr, "nats: no stream: %s\n", j != NULL ? json_dumps(j, 0) : "no answer");
            exit(EX_TEMPFAIL); /* peers.sh starts the servers anew */
        }
        json_decref(j);
    }
    return (uint16_t)leader;
}

static bool replicas_current(const json_t *info)
{
    json_t *replicas = json_object_get(json_object_get(info, "cluster"), "replicas"), *r;
    size_t i, current = 0;

    json_array_foreach(replicas, i, r) current +=
        json_is_true(json_object_get(r, "current")) &&
        json_integer_value(json_object_get(r, "lag")) == 0;
    return current == 2;
}

static void stream_check(int fd, uint64_t messages)
{
    const uint64_t until = clock_monotonic_ns() + WAIT_NS;

    for (;; (void)poll(NULL, 0, 100)) {
        json_t *j = api(fd, "$JS.API.STREAM.INFO.bench", "");
        json_t *state = json_object_get(j, "state");
        uint64_t has = (uint64_t)json_integer_value(json_object_get(state, "messages"));

        if (has == messages && replicas_current(j)) {
            json_decref(j);
            return;
        }
        if (clock_monotonic_ns() > until)
            drive_fail("nats: %llu messages were acknowledged: %s", (unsigned long long)messages,
                       j != NULL ? json_dumps(j, JSON_COMPACT) : "no answer");
        json_decref(j);
    }
}

/* Sends each publisher's last event again, between two new events. The stream, which has `stored`
 * messages, must take only those two. */
static void duplicates_check(int fd, const struct drive_connection *publisher, unsigned publishers,
                             uint64_t stored)
{
    struct drive_connection c = { .fd = fd };
    uint64_t number = 0;
    char reply[64];
    json_t *j;

    put_event(&c, ++number, BATCH_START, (struct event_id){ 0, 1 });
    for (const struct drive_connection *p = publisher; p < publisher + publishers; p++)
        put_event(&c, ++number, BATCH_APPEND, (struct event_id){ inbox(p), p->sent * events });
    put_event(&c, ++number, BATCH_LAST, (struct event_id){ 0, 2 });
    if (send(fd, c.out, c.out_n, MSG_NOSIGNAL) != (ssize_t)c.out_n)
        drive_fail("nats: not sent");
    snprintf(reply, sizeof reply, REPLY "%u.fail.%llu.%d.$FI ", 0u, flow,
             (unsigned long long)number, BATCH_LAST);
    j = answer(fd, reply, WAIT_NS);
    if ((uint64_t)json_integer_value(json_object_get(j, "seq")) != stored + 2)
        drive_fail("nats: duplicates were not dropped after %llu messages: %s",
                   (unsigned long long)stored,
                   j != NULL ? json_dumps(j, JSON_COMPACT) : "no answer");
    stream_check(fd, stored + 2);
    json_decref(j);
    free(c.out);
}

static void payload_make(void)
{
    payload = malloc((size_t)events * DRIVE_EVENT_BYTES + 2);
    assert(payload != NULL);
    for (unsigned i = 0; i < events; i++) {
        static uint8_t event[SAMPLE_BYTES_MAX];
        const struct sample trade = { .type = 1, .n = i, .bytes_exact = DRIVE_EVENT_BYTES };

        sample_event(event, sizeof event, &trade);
        memcpy(payload + i * DRIVE_EVENT_BYTES, event, DRIVE_EVENT_BYTES);
    }
    memcpy(payload + events * DRIVE_EVENT_BYTES, "\r\n", 2);
}

int main(int argc, char **argv)
{
    static const struct drive_program opaque = { .put = put_opaque, .take = take };
    static const struct drive_program with_ids = { .put = put_events,
                                                   .finish = put_batch_end,
                                                   .take = take };
    static struct drive_connection c[DRIVE_CONNECTIONS_MAX];
    const bool has_ids = strcmp(getenv("PEERS_NATS_IDS") ?: "", "1") == 0;
    struct drive_options o;
    uint64_t messages;
    uint16_t leader;
    int fd;

    drive_options(&o, argc, argv);
    if (has_ids && (o.paced || o.window < 2 || o.events < SYMBOLS))
        drive_fail("nats: ids need a closed loop, a window, and batches with all symbols");
    events = o.events;
    /* A full window must always be enough for the next acknowledgement. */
    flow = has_ids ? MIN(FLOW_MAX, o.window * events / 2) : 0;
    payload_make();
    fd = dial(o.port[0], 0);
    leader = stream_make(fd);
    for (unsigned i = 0; i < o.connections; i++) {
        c[i].fd = dial(leader, i + 1);
        c[i].state = (void *)(uintptr_t)(i + 1);
    }
    messages = has_ids ? drive_run(&o, &with_ids, c) * events : drive_run(&o, &opaque, c);
    stream_check(fd, messages);
    if (has_ids)
        duplicates_check(fd, c, o.connections, messages);
    return 0;
}
