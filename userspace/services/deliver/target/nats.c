/*
 * nats.c - the target `nats`: publishes events to a stream of JetStream, and takes its answers.
 *
 * Messages leave in their order, without waiting for each other's answers. But a stream may fail
 * one message and store the next, so a message waits while an earlier one of its symbol has no
 * answer. After a failure, the later messages of that symbol stay behind, and the others go on.
 *
 * libnats never reconnects here and overlooks the servers that it hears of, so it only reaches
 * those that the definition names.
 *
 * Thread:  an errand makes the attempt, because libnats has no time limit for names and handshakes.
 *          It takes the connection, and gives it back if all went well.
 */
#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "deliver/target/brokers.h"
#include "deliver/target/errand.h"
#include "deliver/target/nkey.h"
#include "proto/event.pb.h"

#define SUBJECT_BYTES_MAX 1024u
#define INBOX_BYTES       64u
#define SYMBOL_SLOTS      4096u /* symbols that share a slot only wait for each other */
#define WRITE_MS_MAX      10000
#define ASK_MS            1000 /* for JetStream's list of streams */
/* libnats 3.4 leaves out a signature whose first byte is 0, so the server refuses one login by key
 * in 256. Each connection has another nonce, and four in a row fail once in 2^32. */
#define KEY_LOGINS 4u
/* The err_code of JetStream for a message, and for headers, that are too large. */
#define JS_MESSAGE_TOO_LARGE 10054
#define JS_HEADERS_TOO_LARGE 10097

/* clang-format off */
#define FUNCTIONS(F) \
    F(natsConnection_Connect) F(natsConnection_Destroy) F(natsConnection_GetLastError) \
    F(natsConnection_IsClosed) F(natsConnection_PublishMsg) F(natsConnection_SubscribeSync) \
    F(natsInbox_Create) F(natsInbox_Destroy) F(natsMsgHeader_Set) F(natsMsg_Create) \
    F(natsMsg_Destroy) F(natsMsg_GetData) F(natsMsg_GetDataLength) F(natsMsg_GetSubject) \
    F(natsMsg_IsNoResponders) F(natsOptions_Create) F(natsOptions_Destroy) \
    F(natsOptions_LoadCATrustedCertificates) F(natsOptions_LoadCertificatesChain) \
    F(natsOptions_SetAllowReconnect) F(natsOptions_SetErrorHandler) \
    F(natsOptions_SetIgnoreDiscoveredServers) F(natsOptions_SetNKeyFromSeed) \
    F(natsOptions_SetName) F(natsOptions_SetSecure) F(natsOptions_SetSendAsap) \
    F(natsOptions_SetServers) F(natsOptions_SetTimeout) F(natsOptions_SetToken) \
    F(natsOptions_SetUserCredentialsFromFiles) F(natsOptions_SetUserInfo) \
    F(natsOptions_SetWriteDeadline) F(natsStatus_GetText) F(natsSubscription_Destroy) \
    F(natsSubscription_NextMsg) F(nats_GetLastError) F(natsConnection_RequestString)
static struct { FUNCTIONS(LIBRARY_POINTER) } lib;
/* clang-format on */

static struct library library = { NATS_LIBRARY, FUNCTIONS(LIBRARY_NAME), .functions = &lib };

struct link {
    natsConnection *connection;
    natsSubscription *answers;
    char inbox[INBOX_BYTES]; /* an answer's subject: this, '.' and the number of its message */
    uint64_t numbered;
};

struct message {
    natsMsg *msg;
    size_t event; /* in the delivery */
    uint32_t slot;
    bool waits;
    _Atomic bool is_stored, is_too_large; /* the target's thread reads them when it gives up */
};

struct publishing {
    struct errand errand;
    natsOptions *options; /* if there is no connection */
    struct link link;
    uint64_t first; /* the number of message[0] */
    uint64_t timeout_ns;
    uint32_t logins; /* how many may be tried */
    bool in_order;
    bool has_event_subjects; /* fields of the event are in the subject */
    bool lacks_stream;       /* nobody has listened to a message */
    struct target_outcome outcome;
    bool slot_waits[SYMBOL_SLOTS]; /* its last message is neither stored nor refused */
    size_t n, waiting;
    struct message message[];
};

static void link_close(struct link *l)
{
    lib.natsConnection_Destroy(l->connection);
    lib.natsSubscription_Destroy(l->answers);
    *l = (struct link){ 0 };
}

const char *nats_words(natsStatus status)
{
    const char *words = lib.nats_GetLastError(NULL),
               *rest = words != NULL ? strstr(words, "): ") : NULL;

    /* Its words begin with a place in its source. */
    return rest != NULL ? rest + 3 : lib.natsStatus_GetText(status);
}

/* --- on the errand's thread ------------------------------------------------------------------- */

static int link_open(struct publishing *p)
{
    char subject[INBOX_BYTES + 2];
    natsStatus s;

    do
        s = lib.natsConnection_Connect(&p->link.connection, p->options);
    while (s == NATS_CONNECTION_AUTH_FAILED && --p->logins > 0 &&
           !atomic_load(&p->errand.abandoned));
    snprintf(subject, sizeof subject, "%s.*", p->link.inbox);
    if (s == NATS_OK)
        s = lib.natsConnection_SubscribeSync(&p->link.answers, p->link.connection, subject);
    return s == NATS_OK ? 0 : attempt_fail(&p->outcome, "NATS: %s", nats_words(s));
}

static void answer_judge(struct publishing *p, struct message *m, natsMsg *answer)
{
    json_t *json =
        json_loadb(lib.natsMsg_GetData(answer), (size_t)lib.natsMsg_GetDataLength(answer), 0, 0);
    const json_t *error = json_object_get(json, "error");
    const json_int_t code = json_integer_value(json_object_get(error, "err_code"));
    const char *words = json_string_value(json_object_get(error, "description"));

    if (code == JS_MESSAGE_TOO_LARGE || code == JS_HEADERS_TOO_LARGE)
        m->is_too_large = true;
    else if (error != NULL)
        attempt_fail(&p->outcome, "JetStream: %s", words != NULL ? words : "an error");
    else if (!json_is_string(json_object_get(json, "stream")))
        attempt_fail(&p->outcome, "NATS: the answer is not from a stream");
    else
        m->is_stored = true;
    if (!m->is_stored && json_integer_value(json_object_get(error, "code")) / 100 == 4)
        p->outcome.blame = BLAME_EVENT;
    json_decref(json);
    m->waits = false;
    p->waiting--;
    if (m->is_stored || m->is_too_large) {
        p->slot_waits[m->slot] = false;
        atomic_store(&p->errand.deadline_ns, clock_monotonic_ns() + p->timeout_ns);
    }
}

/* Waits a moment for one answer. Returns 0, also if only one message has failed, or -EIO. */
static int answer_take(struct publishing *p)
{
    const int ms = attempt_step_ms(atomic_load(&p->errand.deadline_ns), &p->errand.abandoned);
    natsMsg *answer = NULL;
    const char *words;
    int e = 0;

    if (ms == 0)
        return attempt_fail(&p->outcome, "the NATS server did not answer in time");
    const natsStatus s = lib.natsSubscription_NextMsg(&answer, p->link.answers, ms);

    if (s == NATS_NO_RESPONDERS || (s == NATS_OK && lib.natsMsg_IsNoResponders(answer))) {
        attempt_fail(&p->outcome, "NATS: no stream takes the subject");
        p->lacks_stream = true;
        p->waiting--; /* libnats does not say which message it is, so its slot goes on waiting */
    } else if (s == NATS_OK) {
        const char *dot = strrchr(lib.natsMsg_GetSubject(answer), '.');
        const uint64_t i = dot != NULL ? strtoull(dot + 1, 0, 10) - p->first : UINT64_MAX;

        if (i < p->n && p->message[i].waits) /* or it is a second answer */
            answer_judge(p, &p->message[i], answer);
    } else if (s != NATS_TIMEOUT) {
        e = attempt_fail(&p->outcome, "NATS: %s", lib.natsStatus_GetText(s));
    } else if (lib.natsConnection_GetLastError(p->link.connection, &words) == NATS_NOT_PERMITTED) {
        e = attempt_fail(&p->outcome, "NATS: this user may not use the subject or an inbox");
        p->outcome.blame = p->has_event_subjects ? BLAME_EVENT : BLAME_OUTAGE;
    }
    lib.natsMsg_Destroy(answer);
    return e;
}

static int message_publish(struct publishing *p, struct message *m)
{
    natsStatus s;

    while (p->in_order && p->slot_waits[m->slot] && p->waiting > 0)
        if (answer_take(p) < 0)
            return -EIO;
    if (p->in_order && p->slot_waits[m->slot])
        return 0;
    if (atomic_load(&p->errand.abandoned))
        return -EIO;
    s = lib.natsConnection_PublishMsg(p->link.connection, m->msg);
    if (s == NATS_MAX_PAYLOAD) {
        m->is_too_large = true;
        return 0;
    }
    if (s != NATS_OK)
        return attempt_fail(&p->outcome, "NATS: %s", nats_words(s));
    m->waits = p->slot_waits[m->slot] = true;
    p->waiting++;
    return 0;
}

/* Nobody listens while a stream is down, but also if no stream covers the subject that an event has
 * made. Only a working JetStream answers which streams cover the first unanswered subject. */
static bool is_uncovered(const struct publishing *p)
{
    const struct message *m = p->message;
    natsMsg *answer = NULL;
    json_t *json;
    char *question;
    bool has_none = false;

    while (m < p->message + p->n && !m->waits)
        m++;
    if (m == p->message + p->n)
        return false;
    json = json_pack("{s:s}", "subject", lib.natsMsg_GetSubject(m->msg));
    question = json_dumps(json, JSON_COMPACT);
    json_decref(json);
    if (question != NULL &&
        lib.natsConnection_RequestString(&answer, p->link.connection, "$JS.API.STREAM.NAMES",
                                         question, ASK_MS) == NATS_OK) {
        json = json_loadb(lib.natsMsg_GetData(answer), (size_t)lib.natsMsg_GetDataLength(answer), 0,
                          0);
        const json_t *total = json_object_get(json, "total");

        has_none = json_object_get(json, "error") == NULL && json_is_integer(total) &&
                   json_integer_value(total) == 0;
        json_decref(json);
    }
    lib.natsMsg_Destroy(answer);
    free(question);
    return has_none;
}

static void publishing_work(struct errand *errand)
{
    struct publishing *p = (struct publishing *)errand;
    int e = p->link.connection == NULL ? link_open(p) : 0;

    for (size_t i = 0; i < p->n && e == 0; i++)
        e = message_publish(p, &p->message[i]);
    while (p->waiting > 0 && e == 0)
        e = answer_take(p);
    if (e == 0 && p->lacks_stream && p->has_event_subjects && is_uncovered(p))
        p->outcome.blame = BLAME_EVENT;
    if (p->outcome.result != TARGET_DONE || e < 0) {
        errand_answer(errand);
        link_close(&p->link);
    }
}

static void publishing_drop(struct errand *errand)
{
    struct publishing *p = (struct publishing *)errand;

    for (size_t i = 0; i < p->n; i++)
        lib.natsMsg_Destroy(p->message[i].msg);
    link_close(&p->link);
    lib.natsOptions_Destroy(p->options);
    free(p);
}

/* --- on the target's thread ------------------------------------------------------------------- */

/* Without it, libnats writes to stderr. */
static void on_error(natsConnection *c, natsSubscription *sub, natsStatus status, void *arg) {}

static natsStatus tls_set(struct target *t, natsOptions *options)
{
    char path[SECRET_PATH_BYTES], key_path[SECRET_PATH_BYTES];
    const char *const *secret = t->o->secret;
    const char *ca = attempt_ca(t, path);
    natsStatus s = lib.natsOptions_SetSecure(options, true);

    if (s == NATS_OK && ca != NULL)
        s = lib.natsOptions_LoadCATrustedCertificates(options, ca);
    if (s == NATS_OK && secret[SECRET_CERT] != NULL)
        s = lib.natsOptions_LoadCertificatesChain(
            options, secret_path(path, t->host->config, secret[SECRET_CERT]),
            secret_path(key_path, t->host->config, secret[SECRET_KEY]));
    return s;
}

static natsStatus login_set(struct target *t, natsOptions *options)
{
    const struct buffer *seed = &t->secret[SECRET_NKEY];
    char path[SECRET_PATH_BYTES], nkey[NKEY_PUBLIC_BYTES];
    const char *const *name = t->o->secret;

    if (name[SECRET_CREDS] != NULL)
        return lib.natsOptions_SetUserCredentialsFromFiles(
            options, secret_path(path, t->host->config, name[SECRET_CREDS]), NULL);
    if (name[SECRET_NKEY] != NULL && nkey_public(nkey, seed->at, seed->bytes) == 0)
        return lib.natsOptions_SetNKeyFromSeed(
            options, nkey, secret_path(path, t->host->config, name[SECRET_NKEY]));
    if (name[SECRET_TOKEN] != NULL)
        return lib.natsOptions_SetToken(options, t->secret[SECRET_TOKEN].at);
    return lib.natsOptions_SetUserInfo(options, t->o->user, t->secret[SECRET_PASSWORD].at);
}

natsStatus nats_options(struct target *t, long connect_ms, natsOptions **ret)
{
    const struct target_options *o = t->o;
    const char *server[HOSTS_MAX];
    natsStatus s;

    t->text.bytes = 0;
    for (uint32_t i = 0; i < o->hosts; i++) {
        buffer_print(&t->text, "%s://", o->scheme);
        host_put(&t->text, &o->host[i]);
        buffer_put(&t->text, "", 1);
    }
    if (t->text.failed)
        return NATS_NO_MEMORY;
    for (uint32_t i = 0; i < o->hosts; i++)
        server[i] = i == 0 ? t->text.at : strchr(server[i - 1], '\0') + 1;
    /* A silent server only gets its share of the time. */
    if ((s = lib.natsOptions_Create(ret)) ||
        (s = lib.natsOptions_SetServers(*ret, server, (int)o->hosts)) ||
        (s = lib.natsOptions_SetTimeout(*ret, connect_ms / o->hosts + 1)) ||
        (s = lib.natsOptions_SetWriteDeadline(*ret, WRITE_MS_MAX)) ||
        (s = lib.natsOptions_SetAllowReconnect(*ret, false)) ||
        (s = lib.natsOptions_SetIgnoreDiscoveredServers(*ret, true)) ||
        (s = lib.natsOptions_SetSendAsap(*ret, true)) ||
        (s = lib.natsOptions_SetErrorHandler(*ret, on_error, NULL)) ||
        (s = lib.natsOptions_SetName(*ret, t->rule)) || (s = login_set(t, *ret)))
        return s;
    return o->tls ? tls_set(t, *ret) : NATS_OK;
}

static natsStatus options_make(struct target *t, const struct delivery *d, struct publishing *p)
{
    natsStatus s = nats_options(t, attempt_left_ms(d->deadline_ns), &p->options);
    natsInbox *inbox = NULL;

    if (s != NATS_OK || (s = lib.natsInbox_Create(&inbox)))
        return s;
    snprintf(p->link.inbox, sizeof p->link.inbox, "%s", inbox);
    lib.natsInbox_Destroy(inbox);
    return NATS_OK;
}

struct header_sink {
    natsMsg *msg;
    bool failed;
};

static void header_add(void *arg, const char *name, const char *value)
{
    struct header_sink *sink = arg;

    sink->failed |= lib.natsMsgHeader_Set(sink->msg, name, value) != NATS_OK;
}

static void message_make(struct target *t, struct delivery *d, size_t i, struct publishing *p)
{
    struct delivery_event *e = &d->event[i];
    struct header_sink sink = { 0 };
    char reply[INBOX_BYTES + 24];

    t->out.bytes = t->text.bytes = 0;
    if (!attempt_look(t, d, i) || !attempt_render(t, e, &t->o->subject, &t->text) ||
        !attempt_put(t, e, &t->out))
        return;
    if (t->text.bytes > SUBJECT_BYTES_MAX) {
        e->refused = "the subject would have more than 1024 bytes";
        return;
    }
    const struct event_field *symbol = &t->view.top[sluice_v1_Event_symbol_tag];

    snprintf(reply, sizeof reply, "%s.%" PRIu64, p->link.inbox, p->link.numbered++);
    if (lib.natsMsg_Create(&sink.msg, buffer_text(&t->text), reply, t->out.at, (int)t->out.bytes)) {
        t->out.failed = true;
        return;
    }
    header_add(&sink, "Nats-Msg-Id", t->key);
    attempt_headers(t, d, header_add, &sink);
    t->out.failed |= sink.failed;
    p->message[p->n++] = (struct message){
        .msg = sink.msg,
        .event = i,
        .slot = symbol->data != NULL && symbol->number > 0
                    ? hash_symbol(symbol->data, symbol->number) % SYMBOL_SLOTS
                    : 0,
    };
}

static int publishing_make(struct target *t, struct delivery *d, struct publishing *p,
                           struct target_outcome *ret)
{
    struct link *link = t->state;
    natsStatus s;

    if (link->connection != NULL && lib.natsConnection_IsClosed(link->connection))
        link_close(link);
    p->link = *link;
    *link = (struct link){ 0 };
    p->errand.kind = ERRAND_NATS;
    p->errand.work = publishing_work;
    p->errand.drop = publishing_drop;
    p->timeout_ns = d->timeout_ns;
    p->logins = t->o->secret[SECRET_CREDS] || t->o->secret[SECRET_NKEY] ? KEY_LOGINS : 1;
    p->in_order = t->o->in_order;
    p->has_event_subjects = t->o->subject.of_event;
    p->first = p->link.numbered;
    if (p->link.connection == NULL && (s = options_make(t, d, p)) != NATS_OK)
        return attempt_fail(ret, "NATS: %s", nats_words(s));
    for (size_t i = 0; i < d->n; i++)
        message_make(t, d, i, p);
    return attempt_check_memory(t, ret);
}

static void nats_send(struct target *t, struct delivery *d, struct target_outcome *ret)
{
    struct publishing *p = calloc(1, sizeof *p + d->n * sizeof *p->message);
    int e;

    if (p == NULL) {
        attempt_fail(ret, "there is no memory for the message");
        return;
    }
    if (publishing_make(t, d, p, ret) < 0) {
        publishing_drop(&p->errand);
        return;
    }
    e = errand_run(t->errands, &p->errand, d->deadline_ns, d->stop);
    d->deadline_ns = atomic_load(&p->errand.deadline_ns);
    if (e == 0 && (p->outcome.result == TARGET_DONE || attempt_step_ms(d->deadline_ns, NULL) > 0))
        *ret = p->outcome;
    else if (e != -EAGAIN)
        attempt_give_up(ret, d, "the NATS server");
    else
        attempt_fail(ret, "too many earlier attempts still wait for the NATS server");
    for (const struct message *m = p->message; m < p->message + p->n; m++) {
        d->event[m->event].delivered = m->is_stored;
        if (m->is_too_large)
            d->event[m->event].refused = "the event is too large for NATS";
    }
    if (ret->result == TARGET_DONE) {
        *(struct link *)t->state = p->link;
        p->link = (struct link){ 0 };
    }
    errand_leave(&p->errand);
}

static void nats_disconnect(struct target *t) { link_close(t->state); }

const struct target_driver nats_driver = { sizeof(struct link), nats_send, nats_disconnect,
                                           &library };
