/*
 * kafka.c - the target `kafka`: produces events to a topic with librdkafka, and takes its reports.
 *
 * The producer is idempotent and leaves no gaps: it tries a message again until the attempt ends,
 * and stops at the first one that a broker refuses. A failed attempt destroys it with all that it
 * has. A broker refuses messages by the batch, so after a refusal they go in ever smaller
 * parts, until the refused ones are alone.
 *
 * Brokers name other brokers. librdkafka asks on_resolve() before each connection, which refuses
 * those that rules.hosts does not allow. librdkafka reports a broker as down when one address of
 * its name has failed, so on_resolve() only returns one that answers.
 *
 * Thread:  on_resolve() runs on librdkafka's threads, and the other callbacks on the target's.
 */
#include <errno.h>
#include <pthread.h>
#include <string.h>

#include "base/clock.h"
#include "deliver/target/brokers.h"
#include "deliver/target/errand.h"
#include "deliver/target/reachable.h"
#include "proto/event.pb.h"

#define RESOLVE_NS_MAX (30 * NS_PER_S)
/* A refusal costs a new producer, and a part only a round trip, so halves would be slower. */
#define PARTS 10u
/* Before 2.6.1, librdkafka repeats its own nonce in the last message of SCRAM. */
#define SCRAM_VERSION_MIN 0x02060100

/* clang-format off */
#define FUNCTIONS(F) \
    F(rd_kafka_conf_destroy) F(rd_kafka_conf_new) F(rd_kafka_conf_set) \
    F(rd_kafka_conf_set_dr_msg_cb) F(rd_kafka_conf_set_error_cb) F(rd_kafka_conf_set_log_cb) \
    F(rd_kafka_conf_set_opaque) F(rd_kafka_conf_set_resolve_cb) F(rd_kafka_destroy) \
    F(rd_kafka_err2str) F(rd_kafka_fatal_error) F(rd_kafka_flush) F(rd_kafka_header_add) \
    F(rd_kafka_headers_destroy) F(rd_kafka_headers_new) F(rd_kafka_new) F(rd_kafka_poll) \
    F(rd_kafka_producev) F(rd_kafka_purge) F(rd_kafka_version) F(rd_kafka_version_str)
static struct { FUNCTIONS(LIBRARY_POINTER) } lib;
/* clang-format on */

static struct library library = { KAFKA_LIBRARY, FUNCTIONS(LIBRARY_NAME), .functions = &lib };

struct kafka {
    rd_kafka_t *producer;
    _Atomic bool closing;
    size_t waiting;
    struct delivery *delivery;   /* no report comes after its attempt */
    rd_kafka_resp_err_t refusal; /* the first one in a report */
    bool is_down;                /* it can reach no broker, or has ended */
    char why[TARGET_ERROR_BYTES];

    pthread_mutex_t mutex; /* for the following */
    char forbidden[TARGET_ERROR_BYTES];
};

static void on_log(const rd_kafka_t *producer, int level, const char *facility, const char *text) {}

/* The broker's answer is the same as for a wrong password, so both causes are named. */
static void scram_explain(struct kafka *k, const char *reason)
{
    static const char before[] = "authentication error: ";
    const char *words = strstr(reason, before);

    snprintf(k->why, sizeof k->why,
             "wrong login, or the broker needs librdkafka 2.6.1 for SCRAM, as Kafka 4 does (this "
             "is %s): %s",
             lib.rd_kafka_version_str(), words != NULL ? words + strlen(before) : reason);
}

static void on_error(rd_kafka_t *producer, int error, const char *reason, void *arg)
{
    const struct target *t = arg;
    struct kafka *k = t->state;

    k->is_down |= error == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN || error == RD_KAFKA_RESP_ERR__FATAL;
    if (error == RD_KAFKA_RESP_ERR__AUTHENTICATION && strncmp(t->o->sasl, "SCRAM", 5) == 0 &&
        lib.rd_kafka_version() < SCRAM_VERSION_MIN)
        scram_explain(k, reason);
    else if (error != RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN || k->why[0] == '\0')
        snprintf(k->why, sizeof k->why, "%s", reason);
}

static bool is_about_message(rd_kafka_resp_err_t error)
{
    return error == RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE ||
           error == RD_KAFKA_RESP_ERR_RECORD_LIST_TOO_LARGE ||
           error == RD_KAFKA_RESP_ERR_INVALID_RECORD;
}

static void on_report(rd_kafka_t *producer, const rd_kafka_message_t *message, void *arg)
{
    struct kafka *k = ((struct target *)arg)->state;
    /* librdkafka concludes that a failed request was stored if a later one succeeds. That is wrong
     * for a broker that does not check the sequence, so only an offset counts. */
    const rd_kafka_resp_err_t error =
        message->err == 0 && message->offset < 0 ? RD_KAFKA_RESP_ERR__INCONSISTENT : message->err;

    k->waiting--;
    ((struct delivery_event *)message->_private)->delivered = error == 0;
    if (error == 0 || is_about_message(error))
        attempt_renew(k->delivery);
    if (error != 0 && (k->refusal == 0 || k->refusal == RD_KAFKA_RESP_ERR__PURGE_QUEUE ||
                       k->refusal == RD_KAFKA_RESP_ERR__PURGE_INFLIGHT))
        k->refusal = error;
}

static int on_resolve(const char *node, const char *service, const struct addrinfo *hints,
                      struct addrinfo **list, void *arg)
{
    const struct target *t = arg;
    struct kafka *k = t->state;
    char text[HOST_NAME_BYTES + 16], error[TARGET_ERROR_BYTES] = "a broker has an invalid address";
    struct host h;

    if (node == NULL && service == NULL && hints == NULL) {
        freeaddrinfo(*list);
        return 0;
    }
    if (node != NULL && service != NULL &&
        snprintf(text, sizeof text, strchr(node, ':') != NULL ? "[%s]:%s" : "%s:%s", node,
                 service) < (int)sizeof text &&
        host_read(&h, text, strlen(text)) == 0 &&
        host_check(&h, t->o->tls, t->host->config, error) == 0) {
        if (h.is_address)
            return getaddrinfo(h.name, service, &(struct addrinfo){ .ai_socktype = SOCK_STREAM },
                               list);
        const uint64_t deadline_ns = clock_monotonic_ns() + RESOLVE_NS_MAX;
        const int e = errand_resolve(t->errands, &h, SOCK_STREAM, deadline_ns, &k->closing, list);

        if (e == 0)
            reachable_choose(list, deadline_ns, &k->closing);
        return e;
    }
    pthread_mutex_lock(&k->mutex);
    memcpy(k->forbidden, error, sizeof error);
    pthread_mutex_unlock(&k->mutex);
    return EAI_NONAME;
}

static void kafka_disconnect(struct target *t)
{
    struct kafka *k = t->state;

    if (k->producer == NULL)
        return;
    atomic_store(&k->closing, true);
    lib.rd_kafka_purge(k->producer, RD_KAFKA_PURGE_F_QUEUE | RD_KAFKA_PURGE_F_INFLIGHT);
    lib.rd_kafka_poll(k->producer, 0);
    lib.rd_kafka_destroy(k->producer);
    pthread_mutex_destroy(&k->mutex);
    k->producer = NULL;
}

static int settings_put(rd_kafka_conf_t *conf, const char *const (*s)[2], char *why)
{
    for (; **s != NULL; s++)
        if ((*s)[1] != NULL && lib.rd_kafka_conf_set(conf, **s, (*s)[1], why, TARGET_ERROR_BYTES))
            return -EINVAL;
    return 0;
}

int kafka_settings(struct target *t, rd_kafka_conf_t *conf, const char *const (*own)[2],
                   char why[TARGET_ERROR_BYTES])
{
    static const char *const protocol[2][2] = { { "plaintext", "sasl_plaintext" },
                                                { "ssl", "sasl_ssl" } };
    const struct target_options *o = t->o;
    const char *cert_name = o->secret[SECRET_CERT];
    char ca[SECRET_PATH_BYTES], cert[SECRET_PATH_BYTES];

    t->text.bytes = 0;
    for (uint32_t i = 0; i < o->hosts; i++) {
        buffer_put(&t->text, ",", i > 0);
        host_put(&t->text, &o->host[i]);
    }
    const char *const setting[][2] = {
        { "bootstrap.servers", buffer_text(&t->text) },
        { "client.id", "sluice" },
        { "socket.nagle.disable", "true" },
        { "socket.keepalive.enable", "true" },
        { "log_level", "0" },
        { "security.protocol", protocol[o->tls][o->user != NULL] },
        { "ssl.endpoint.identification.algorithm", "https" },
        { "ssl.ca.location", o->tls ? attempt_ca(t, ca) : NULL },
        /* Of ssl.certificate.pem, librdkafka before 2.6.1 sends only the first certificate. */
        { "ssl.certificate.location",
          cert_name != NULL ? secret_path(cert, t->host->config, cert_name) : NULL },
        { "ssl.key.pem", t->secret[SECRET_KEY].at },
        { "sasl.mechanism", o->user != NULL ? o->sasl : NULL },
        { "sasl.username", o->user },
        { "sasl.password", t->secret[SECRET_PASSWORD].at },
        { NULL },
    };

    return settings_put(conf, setting, why) < 0 ? -EINVAL : settings_put(conf, own, why);
}

static int producer_open(struct target *t, struct target_outcome *ret)
{
    static const char *const own[][2] = {
        { "enable.idempotence", "true" },
        { "enable.gapless.guarantee", "true" },
        { "acks", "all" },
        { "message.timeout.ms", "0" },
        /* Nothing leaves before rd_kafka_flush(), so a partition's messages leave together. */
        { "linger.ms", "10000" },
        { "partitioner", "murmur2" }, /* as Java's, and events without a symbol stay together */
        { "topic.metadata.propagation.max.ms", "1000" },
        { NULL },
    };
    rd_kafka_conf_t *conf = lib.rd_kafka_conf_new();
    struct kafka *k = t->state;
    char why[TARGET_ERROR_BYTES];

    lib.rd_kafka_conf_set_opaque(conf, t);
    lib.rd_kafka_conf_set_log_cb(conf, on_log);
    lib.rd_kafka_conf_set_error_cb(conf, on_error);
    lib.rd_kafka_conf_set_dr_msg_cb(conf, on_report);
    lib.rd_kafka_conf_set_resolve_cb(conf, on_resolve);
    atomic_store(&k->closing, false);
    k->forbidden[0] = '\0';
    pthread_mutex_init(&k->mutex, NULL);
    if (kafka_settings(t, conf, own, why) == 0)
        k->producer = lib.rd_kafka_new(RD_KAFKA_PRODUCER, conf, why, sizeof why);
    if (k->producer != NULL)
        return 0;
    lib.rd_kafka_conf_destroy(conf);
    pthread_mutex_destroy(&k->mutex);
    return attempt_fail(ret, "Kafka: %s", why);
}

static void header_add(void *arg, const char *name, const char *value)
{
    lib.rd_kafka_header_add(arg, name, -1, value, -1);
}

static int produce(struct target *t, struct delivery *d, size_t i, struct target_outcome *ret)
{
    const struct event_field *symbol = &t->view.top[sluice_v1_Event_symbol_tag];
    struct kafka *k = t->state;
    rd_kafka_headers_t *headers;
    rd_kafka_resp_err_t error;

    t->out.bytes = 0;
    if (!attempt_look(t, d, i) || !attempt_put(t, &d->event[i], &t->out))
        return 0;
    char *value = (char *)buffer_text(&t->out); /* never NULL, which would delete the key */

    if (attempt_check_memory(t, ret) < 0)
        return -EIO;
    const size_t key_bytes = symbol->data != NULL ? symbol->number : 0;

    headers = lib.rd_kafka_headers_new(5);
    header_add(headers, "Idempotency-Key", t->key);
    attempt_headers(t, d, header_add, headers);
    error = lib.rd_kafka_producev(
        k->producer, RD_KAFKA_V_TOPIC(t->o->topic), RD_KAFKA_V_MSGFLAGS(RD_KAFKA_MSG_F_COPY),
        RD_KAFKA_V_KEY(symbol->data, key_bytes), RD_KAFKA_V_VALUE(value, t->out.bytes),
        RD_KAFKA_V_HEADERS(headers), RD_KAFKA_V_OPAQUE(&d->event[i]), RD_KAFKA_V_END);
    if (error == 0) {
        k->waiting++;
        return 0;
    }
    lib.rd_kafka_headers_destroy(headers);
    if (is_about_message(error))
        d->event[i].refused = "the event is too large for Kafka";
    else if (error != RD_KAFKA_RESP_ERR__FATAL) /* a report says more */
        return attempt_fail(ret, "Kafka: %s", lib.rd_kafka_err2str(error));
    k->is_down |= error == RD_KAFKA_RESP_ERR__FATAL;
    return 0;
}

static bool is_forbidden(struct kafka *k, struct target_outcome *ret)
{
    pthread_mutex_lock(&k->mutex);
    const bool forbidden = k->forbidden[0] != '\0';

    if (forbidden)
        attempt_fail(ret, "Kafka names another broker: %s", k->forbidden);
    pthread_mutex_unlock(&k->mutex);
    return forbidden;
}

/* Returns 0; -EBADMSG if a broker refuses one of the messages; or fails the attempt. */
static int reports_take(struct target *t, const struct delivery *d, struct target_outcome *ret)
{
    struct kafka *k = t->state;
    char fatal[TARGET_ERROR_BYTES];

    for (int ms;
         k->waiting > 0 && k->refusal == 0 && (ms = attempt_step_ms(d->deadline_ns, d->stop));) {
        if (lib.rd_kafka_flush(k->producer, ms) != 0 && is_forbidden(k, ret))
            return -EIO;
        /* After a fatal error, the reports of all messages follow. */
        if (k->is_down && lib.rd_kafka_fatal_error(k->producer, fatal, sizeof fatal) == 0)
            break;
    }
    if (k->waiting == 0 && k->refusal == 0 && !k->is_down)
        return 0;
    for (int ms; k->waiting > 0 &&
                 lib.rd_kafka_fatal_error(k->producer, fatal, sizeof fatal) != 0 &&
                 (ms = attempt_step_ms(d->deadline_ns, d->stop)) > 0;)
        lib.rd_kafka_poll(k->producer, ms);
    if (is_about_message(k->refusal))
        return -EBADMSG;
    if (is_forbidden(k, ret))
        return -EIO;
    if (k->refusal == RD_KAFKA_RESP_ERR__INCONSISTENT)
        return attempt_fail(ret, "Kafka has not confirmed every event");
    if (k->refusal == RD_KAFKA_RESP_ERR_INVALID_MSG ||
        k->refusal == RD_KAFKA_RESP_ERR_POLICY_VIOLATION ||
        k->refusal == RD_KAFKA_RESP_ERR_INVALID_TIMESTAMP)
        ret->blame = BLAME_EVENT;
    if (k->refusal != 0)
        return attempt_fail(ret, "Kafka: %s", lib.rd_kafka_err2str(k->refusal));
    if (k->why[0] != '\0')
        return attempt_fail(ret, "Kafka: %s", k->why);
    return attempt_give_up(ret, d, "the Kafka broker");
}

/* Sends those from first up to end that are not stored yet. */
static int range_send(struct target *t, struct delivery *d, size_t first, size_t end,
                      struct target_outcome *ret)
{
    struct kafka *k = t->state;
    int e = 0;

    if (k->producer == NULL && producer_open(t, ret) < 0)
        return -EIO;
    k->waiting = 0;
    k->refusal = 0;
    k->is_down = false;
    k->why[0] = '\0';
    for (size_t i = first; i < end && e == 0; i++)
        if (!d->event[i].delivered && d->event[i].refused == NULL)
            e = produce(t, d, i, ret);
    if (e == 0)
        e = reports_take(t, d, ret);
    if (e < 0)
        kafka_disconnect(t);
    return e;
}

/* As range_send(), but it finds and marks the events that a broker refuses. Returns 0 or -EIO. */
static int parts_send(struct target *t, struct delivery *d, size_t first, size_t end,
                      struct target_outcome *ret)
{
    const size_t part = (end - first + PARTS - 1) / PARTS;
    int e = range_send(t, d, first, end, ret);

    if (e != -EBADMSG)
        return e;
    if (end - first == 1) {
        d->event[first].refused = "Kafka refuses the event as too large or invalid";
        return 0;
    }
    for (e = 0; first < end && e == 0; first += part)
        e = parts_send(t, d, first, first + part < end ? first + part : end, ret);
    return e;
}

static void kafka_send(struct target *t, struct delivery *d, struct target_outcome *ret)
{
    struct kafka *k = t->state;

    /* The errors of an idle producer are old news. */
    while (k->producer != NULL && lib.rd_kafka_poll(k->producer, 0) > 0)
        continue;
    k->delivery = d;
    (void)parts_send(t, d, 0, d->n, ret);
}

const struct target_driver kafka_driver = { sizeof(struct kafka), kafka_send, kafka_disconnect,
                                            &library };
