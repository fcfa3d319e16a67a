/*
 * tcp.c - the target `tcp`: sends events to another Sluice with libsluice, and takes its receipts.
 *
 * One frame is under way at a time, so that none overtakes one that the server has put off. A
 * failed attempt closes the client, which would otherwise go on sending.
 *
 * Thread:  the callbacks run on the client's.
 */
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/protobuf/event_type.h"
#include "client/format.h"
#include "config/settings/settings.h"
#include "deliver/target/outgoing.h"
#include "proto/wire.pb.h"
#include "schema/misread.h"
#include "schema/schemas.h"

#define FRAME_BYTES 61440u          /* within the default of ingest.tcp.frame_bytes_max */
#define SCHEMA_NS   (10 * NS_PER_S) /* then the other cluster is asked for its schema again */

/* One of this cluster's own types. */
struct own_type {
    struct schema *there; /* NULL: the other cluster has none */
    uint64_t asked_ns;    /* 0: never */
    char refused[MISREAD_BYTES + 48];
};
static_assert(MISREAD_BYTES >= CLIENT_CLASH_BYTES, "a clash fits");

struct tcp {
    struct sluice_client *client;
    size_t frame_bytes; /* it shrinks if the server takes less */
    uint32_t first;     /* the server to begin with: another one after each failure */
    struct outgoing outgoing;
    struct own_type own[SETTINGS_TYPES - SETTINGS_CUSTOM_MIN];
    uint64_t attempt_ns; /* when it began */

    int status; /* of the last receipt; sluice_flush() orders it, and outgoing.reason */

    pthread_mutex_t mutex; /* for the following */
    unsigned losses;       /* of connections, in this attempt */
    char why[TARGET_ERROR_BYTES];
};

static void on_receipt(void *arg, const struct sluice_receipt *receipt)
{
    struct tcp *c = arg;

    c->status = receipt->status;
    for (size_t i = 0; i < receipt->outcomes; i++)
        c->outgoing.reason[i] = receipt->outcome[i].reason;
}

static void on_state(void *arg, int connected, const char *sentence)
{
    struct tcp *c = arg;

    pthread_mutex_lock(&c->mutex);
    c->losses += !connected;
    snprintf(c->why, sizeof c->why, "%s", connected ? "" : sentence);
    pthread_mutex_unlock(&c->mutex);
}

static void tcp_disconnect(struct target *t)
{
    struct tcp *c = t->state;

    if (c->client == NULL)
        return;
    sluice_close(c->client);
    pthread_mutex_destroy(&c->mutex);
    c->client = NULL;
    for (unsigned i = 0; i < SETTINGS_TYPES - SETTINGS_CUSTOM_MIN; i++) {
        free(c->own[i].there);
        c->own[i].there = NULL;
        c->own[i].asked_ns = 0;
    }
}

/* format: as for sluice_open_for_format(). */
static int connect_client(struct target *t, const char *format, struct sluice_client **ret)
{
    const struct target_options *o = t->o;
    char producer[sizeof TARGET_LOG_SOURCE + TARGET_RULE_BYTES], path[3][SECRET_PATH_BYTES];
    struct tcp *c = t->state;
    struct sluice_options options;

    t->text.bytes = 0;
    for (uint32_t i = 0; i < o->hosts; i++) {
        buffer_put(&t->text, ",", i > 0);
        host_put(&t->text, &o->host[(c->first + i) % o->hosts]);
    }
    snprintf(producer, sizeof producer, TARGET_LOG_SOURCE "%s", t->rule);
    sluice_options_init(&options);
    options.addresses = buffer_text(&t->text);
    options.producer = producer;
    options.token = (const uint8_t *)t->secret[SECRET_TOKEN].at;
    options.token_bytes = t->secret[SECRET_TOKEN].bytes;
    options.insecure = t->host->config->insecure;
    if (o->tls) {
        options.ca = secret_path(path[0], t->host->config, o->secret[SECRET_CA]);
        options.cert = secret_path(path[1], t->host->config, o->secret[SECRET_CERT]);
        options.key = secret_path(path[2], t->host->config, o->secret[SECRET_KEY]);
    }
    options.history = o->history;
    options.retry_ms_max = 0;
    options.backoff_ms_max = 100;
    options.on_receipt = on_receipt;
    options.on_state = on_state;
    options.arg = c;
    return sluice_open_for_format(ret, &options, format);
}

static int client_open(struct target *t, struct target_outcome *ret)
{
    struct tcp *c = t->state;

    c->frame_bytes = FRAME_BYTES;
    c->why[0] = '\0';
    pthread_mutex_init(&c->mutex, NULL);
    const int e = connect_client(t, NULL, &c->client);

    if (e == 0)
        return 0;
    pthread_mutex_destroy(&c->mutex);
    return attempt_fail(ret, "%s", c->why[0] != '\0' ? c->why : strerror(-e));
}

/* Returns the number of lost connections, and the client's last words. */
static unsigned losses_get(struct tcp *c, char ret_why[TARGET_ERROR_BYTES], bool forget)
{
    pthread_mutex_lock(&c->mutex);
    const unsigned losses = c->losses;

    c->losses = forget ? 0 : losses;
    memcpy(ret_why, c->why, TARGET_ERROR_BYTES);
    pthread_mutex_unlock(&c->mutex);
    return losses;
}

/* After a wait of ms in vain: returns 0 to wait again, or fails the attempt. */
static int check_waiting(struct target *t, struct delivery *d, int ms, struct target_outcome *ret)
{
    char why[TARGET_ERROR_BYTES];

    /* Each server has had its turn, and one more for a connection that had been idle. */
    if (losses_get(t->state, why, false) > t->o->hosts + 1 && why[0] != '\0')
        return attempt_fail(ret, "%s", why);
    return ms == 0 ? attempt_give_up(ret, d, "the other cluster") : 0;
}

static int client_fail(struct tcp *c, int e, struct target_outcome *ret)
{
    char why[TARGET_ERROR_BYTES];

    losses_get(c, why, false);
    return attempt_fail(ret, "%s", why[0] != '\0' ? why : strerror(-e));
}

/* Finds the number of a type in the other cluster, or -ENOENT. Returns 0, or fails the attempt. */
static int await_type(struct target *t, struct delivery *d, struct sluice_client *client,
                      const char *name, int *ret_number, struct target_outcome *ret)
{
    int there, ms;

    do {
        ms = attempt_step_ms(d->deadline_ns, d->stop);
        there = client_await_type(client, name, ms);
        if (there == -EAGAIN && check_waiting(t, d, ms, ret) < 0)
            return -EIO;
    } while (there == -EAGAIN);
    *ret_number = there;
    return there >= 0 || there == -ENOENT ? 0 : client_fail(t->state, there, ret);
}

/* Only a welcome has a schema, so this makes a connection of its own. */
static int ask_for_schema(struct target *t, struct delivery *d, const char *name,
                          struct own_type *own, struct target_outcome *ret)
{
    char format[sizeof MISREAD_SCHEMA_FORMAT + SETTINGS_NAME_BYTES], error[SCHEMA_ERROR_BYTES];
    struct sluice_client *client;

    snprintf(format, sizeof format, MISREAD_SCHEMA_FORMAT "%s", name);
    int e = connect_client(t, format, &client);

    if (e < 0)
        return client_fail(t->state, e, ret);
    e = await_type(t, d, client, name, &(int){ 0 }, ret);
    const char *const json = e == 0 ? sluice_format_mapping(client) : NULL;

    free(own->there);
    own->there = NULL;
    own->asked_ns = clock_monotonic_ns();
    if (json != NULL && schema_read(&own->there, json, error) < 0)
        e = attempt_fail(ret, "the schema %s of the other cluster cannot be read", name);
    sluice_close(client);
    return e;
}

/* Refuses an outgoing event that the other cluster's schema would misread. That takes a schema
 * from this attempt, so that a redrive finds one that was just changed. */
static int check_schema(struct target *t, struct delivery *d, size_t i, unsigned type,
                        struct target_outcome *ret)
{
    struct tcp *c = t->state;
    struct own_type *own = &c->own[type - SETTINGS_CUSTOM_MIN];
    const struct schema *const here = schemas_of_type(type);
    const struct wire body = misread_body_of(c->outgoing.data[i], (uint32_t)c->outgoing.bytes[i]);
    char how[MISREAD_BYTES];

    if (here == NULL || (own->asked_ns != 0 && own->asked_ns + SCHEMA_NS > c->attempt_ns &&
                         !misread_find(here, own->there, body, how)))
        return 0;
    if (own->asked_ns < c->attempt_ns && ask_for_schema(t, d, schema_name(here), own, ret) < 0)
        return -EIO;
    if (misread_find(here, own->there, body, how)) {
        snprintf(own->refused, sizeof own->refused, "in the other cluster, %s", how);
        c->outgoing.event[i]->refused = own->refused;
    }
    return 0;
}

/* Gives an outgoing event the number that its type's name has in the other cluster, or refuses the
 * event. Returns 0, or fails the attempt. */
static int renumber(struct target *t, struct delivery *d, size_t i, struct target_outcome *ret)
{
    struct tcp *c = t->state;
    struct outgoing *o = &c->outgoing;
    const unsigned type = event_type_get(o->data[i], o->bytes[i]);
    const char *const name = type >= SETTINGS_CUSTOM_MIN ? d->type_name(type) : NULL;
    int there;

    /* No setting names the type of alarms, so the other cluster may call it as it likes. */
    if (name == NULL || (type == SETTINGS_TYPES - 1 && strcmp(name, "alarm") == 0))
        return 0;
    if (await_type(t, d, c->client, name, &there, ret) < 0)
        return -EIO;
    if (there == -ENOENT) {
        char *const clash = c->own[type - SETTINGS_CUSTOM_MIN].refused;

        o->event[i]->refused = client_type_clashes(c->client, type, name, clash)
                                   ? clash
                                   : sluice_reason_name(sluice_v1_Reason_TYPE_UNKNOWN);
        return 0;
    }
    event_type_set(o->data[i], o->bytes[i], (unsigned)there);
    return check_schema(t, d, i, type, ret);
}

/* Leaves the refused events out. */
static int renumber_all(struct target *t, struct delivery *d, struct target_outcome *ret)
{
    struct outgoing *o = &((struct tcp *)t->state)->outgoing;
    size_t kept = 0;

    if (d->type_name == NULL)
        return 0;
    for (size_t i = 0; i < o->n; i++) {
        if (renumber(t, d, i, ret) < 0)
            return -EIO;
        o->data[kept] = o->data[i];
        o->bytes[kept] = o->bytes[i];
        o->event[kept] = o->event[i];
        kept += o->event[i]->refused == NULL;
    }
    o->n = kept;
    return 0;
}

/* Sends one frame, and waits for its receipt. Returns 0; -EMSGSIZE; or fails the attempt. */
static int frame_send(struct target *t, struct delivery *d, size_t first, size_t n,
                      struct target_outcome *ret)
{
    struct tcp *c = t->state;
    int e = sluice_send(c->client, (const void *const *)c->outgoing.data + first,
                        c->outgoing.bytes + first, n, NULL, 0, NULL);

    for (int ms; e == 0;) {
        ms = attempt_step_ms(d->deadline_ns, d->stop);
        if (sluice_flush(c->client, ms) == 0) {
            e = c->status;
            break;
        }
        if (check_waiting(t, d, ms, ret) < 0)
            return -EIO;
    }
    if (e == 0 && c->outgoing.reason[0] == sluice_v1_Reason_BATCH_TOO_LARGE)
        e = -EMSGSIZE;
    return e == 0 || e == -EMSGSIZE ? e : client_fail(c, e, ret);
}

static int frames_send(struct target *t, struct delivery *d, struct target_outcome *ret)
{
    struct tcp *c = t->state;
    char why[TARGET_ERROR_BYTES];

    losses_get(c, why, true);
    c->attempt_ns = clock_monotonic_ns();
    if (renumber_all(t, d, ret) < 0)
        return -EIO;
    for (size_t first = 0; first < c->outgoing.n;) {
        const size_t n = outgoing_fit(&c->outgoing, first, TARGET_BATCH_MAX, c->frame_bytes);
        const int e = frame_send(t, d, first, n, ret);

        if (e == -EMSGSIZE && n > 1)
            c->frame_bytes /= 2;
        else if (e == -EMSGSIZE)
            c->outgoing.event[first++]->refused = "the event is too large for the other cluster";
        else if (e < 0 || outgoing_judge(t, d, &c->outgoing, first, n, ret) < 0)
            return -EIO;
        else
            first += n;
    }
    return 0;
}

static void tcp_send(struct target *t, struct delivery *d, struct target_outcome *ret)
{
    struct tcp *c = t->state;

    if (c->client != NULL && sluice_failed(c->client) < 0)
        tcp_disconnect(t);
    if (outgoing_make(&c->outgoing, t, d, ret) < 0 ||
        (c->client == NULL && client_open(t, ret) < 0) || frames_send(t, d, ret) == 0)
        return;
    tcp_disconnect(t);
    c->first++;
}

const struct target_driver tcp_driver = { sizeof(struct tcp), tcp_send, tcp_disconnect, NULL };
