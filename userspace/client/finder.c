/*
 * finder.c - looks for a better node while a reader's own node is stale or may have missed a
 * failover.
 *
 * The finder is a second client with the reader's addresses and credentials. It greets one server
 * after the other, and never subscribes. When a Welcome shows a better node, the reader takes over
 * that connection, because a new one might reach another node behind the same address.
 *
 * Thread:  one of its own, so that unreachable servers delay no events.
 * Memory:  one client. It borrows the reader's TLS context and the path of its token.
 * Errors:  none are reported. If the finder cannot start, the next heartbeat tries again.
 */
#include "client/internal.h"

#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "net/heartbeat.h"

#define FIRST_PAUSE_NS (100 * NS_PER_MS) /* before each attempt of the first round */
#define PAUSE_NS       (3 * NS_PER_S)    /* before each later attempt */

struct finder {
    struct sluice_client client;
    struct sluice_client *reader;
    sluice_v1_Freshness own; /* of the reader's node; under client.mutex */
    _Atomic bool has_found;  /* the thread no longer uses client.connection */
};

static bool is_better(struct finder *f)
{
    const struct connection *conn = &f->client.connection;
    sluice_v1_Freshness own;

    pthread_mutex_lock(&f->client.mutex);
    own = f->own;
    pthread_mutex_unlock(&f->client.mutex);
    return heartbeat_is_better(&conn->freshness, &own);
}

static void finder_main(void *arg)
{
    struct finder *f = arg;
    struct sluice_client *c = &f->client;

    for (uint64_t attempt = 0;; attempt++) {
        const uint64_t pause_ns = attempt + 1 < c->addresses ? FIRST_PAUSE_NS : PAUSE_NS;
        int rc;

        (void)client_poll(c, -1, 0, clock_monotonic_ns() + pause_ns);
        if (client_is_closing(c))
            return;
        c->at_address = (c->at_address + 1) % c->addresses;
        rc = connect_open(c);
        if (rc == 0 && is_better(f))
            break;
        connect_close(&c->connection);
    }
    f->has_found = true;
    client_wake(f->reader);
}

static void finder_start(struct sluice_client *reader)
{
    const struct sluice_subscription nothing = { 0 };
    struct finder *f = calloc(1, sizeof(*f));
    struct sluice_client *c;
    int rc;

    if (!f)
        return;
    reader->finder = f;
    f->reader = reader;
    f->own = reader->connection.freshness;
    c = &f->client;
    c->options.connect_timeout_ms = reader->options.connect_timeout_ms;
    c->options.insecure = reader->options.insecure;
    c->options.token_bytes = reader->options.token_bytes;
    memcpy(c->token, reader->token, sizeof(c->token));
    memcpy(c->producer, reader->producer, sizeof(c->producer));
    memcpy(c->address, reader->address, sizeof(c->address));
    memcpy(c->choices, reader->choices, sizeof(c->choices));
    c->addresses = reader->addresses;
    c->at_address = reader->at_address;
    c->token_file = reader->token_file;
    c->tls = reader->tls;
    pthread_mutex_init(&c->mutex, NULL);
    c->buckets = 1;
    c->bucket = calloc(c->buckets, sizeof(*c->bucket));
    c->connection.fd = -1;
    c->connection.input_max = CLIENT_INPUT_BYTES_MIN;
    c->connection.input = malloc(c->connection.input_max);
    c->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    rc = c->bucket && c->connection.input && c->wake_fd >= 0 ? 0 : -ENOMEM;
    rc = rc ?: reading_new(&c->reading, &nothing, NULL, NULL);
    rc = rc ?: thread_start(&c->thread, "libsluice-find", finder_main, f);
    if (rc < 0)
        finder_stop(reader);
}

void finder_stop(struct sluice_client *reader)
{
    struct sluice_client *c;

    if (!reader->finder)
        return;
    c = &reader->finder->client;
    if (c->wake_fd >= 0) {
        pthread_mutex_lock(&c->mutex);
        c->closing = true;
        pthread_mutex_unlock(&c->mutex);
        client_wake(c);
        thread_join(&c->thread);
        close(c->wake_fd);
    }
    connect_close(&c->connection);
    pthread_mutex_destroy(&c->mutex);
    reading_free(c->reading);
    free(c->connection.input);
    free(c->bucket);
    free(reader->finder);
    reader->finder = NULL;
}

void finder_update(struct sluice_client *reader)
{
    struct finder *f = reader->finder;

    if (!heartbeat_is_suspect(&reader->connection.freshness)) {
        finder_stop(reader);
    } else if (!f) {
        finder_start(reader);
    } else {
        pthread_mutex_lock(&f->client.mutex);
        f->own = reader->connection.freshness;
        pthread_mutex_unlock(&f->client.mutex);
    }
}

bool finder_has_found(const struct sluice_client *reader)
{
    return reader->finder && reader->finder->has_found;
}

void finder_take(struct sluice_client *reader)
{
    const struct connection closed = reader->connection;
    struct sluice_client *c = &reader->finder->client;

    assert(finder_has_found(reader) && closed.fd < 0);
    reader->connection = c->connection;
    reader->connection.number = closed.number + 1;
    c->connection = closed;
    reader->at_address = c->at_address;
    pthread_mutex_lock(&reader->mutex);
    reader->epoch = c->epoch;
    reader->types = c->types;
    memcpy(reader->type, c->type, sizeof(reader->type));
    pthread_mutex_unlock(&reader->mutex);
    finder_stop(reader);
}
