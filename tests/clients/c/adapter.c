/*
 * adapter.c - the conformance suite's adapter for libsluice; see tests/clients/README.md.
 *
 * libsluice has neither profiles nor an event builder, so this adapter takes only addresses and
 * serialized events. The callbacks run on the client's thread, and share `state` with the commands.
 */
#include <assert.h>
#include <errno.h>
#include <jansson.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <sodium.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#include "base/protobuf/wire.h"
#include "client/sluice.h"

#define REASON_DUPLICATE 100
#define CALLERS_MAX      16
#define FLOOD_BATCH      10
#define BATCH_MAX        1024
#define TRADE_BYTES_MAX  128
#define UNREAD_MAX       32

static struct sluice_client *client;
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static struct {
    char sentence[1024]; /* the last one from on_state */
    json_int_t accepted, duplicates;
    json_t *failed;
    json_t *unread; /* the responses to the next `read` commands */
    size_t unread_max;
    json_int_t busy_ms, handled; /* of `work` */
    bool is_closing;
} state;
static char read_position[64]; /* of the last batch that was read, without its epoch */

static struct {
    char source[65];
    size_t batch;
    atomic_size_t count, taken;
    pthread_t thread;
} generator;

static const char *text(json_t *o, const char *key)
{
    return json_string_value(json_object_get(o, key));
}

static json_int_t number(json_t *o, const char *key)
{
    return json_integer_value(json_object_get(o, key));
}

/* The caller holds the mutex. */
static json_t *error_of(int status)
{
    const char *kind = status == -EACCES     ? "Auth"
                       : status == -EMSGSIZE ? "Data"
                       : status == -EINVAL   ? "Request"
                       : status == -EBUSY    ? "InUse"
                       : status == -ESTALE   ? "Rollback"
                       : status == -ENOENT   ? "Retention"
                       : status == -EIDRM    ? "Withdrawal"
                                             : "Other";

    return json_pack("{ss ss}", "error", kind, "message", state.sentence);
}

static void on_state(void *arg, int connected, const char *sentence)
{
    fprintf(stderr, "%s\n", sentence);
    pthread_mutex_lock(&mutex);
    snprintf(state.sentence, sizeof(state.sentence), "%s", sentence);
    pthread_mutex_unlock(&mutex);
}

static void failure_add(json_t *error, size_t index)
{
    json_object_set_new(error, "index", json_integer(index));
    json_array_append_new(state.failed, error);
}

/* The user pointer is the index of the batch's first event. */
static void on_receipt(void *arg, const struct sluice_receipt *r)
{
    pthread_mutex_lock(&mutex);
    if (r->status < 0)
        failure_add(error_of(r->status), (uintptr_t)r->user);
    for (size_t i = 0; i < r->outcomes; i++) {
        const uint32_t reason = r->outcome[i].reason;

        if (reason == 0)
            state.accepted++;
        else if (reason == REASON_DUPLICATE)
            state.duplicates++;
        else
            failure_add(json_pack("{ss ss ss}", "error",
                                  sluice_reason_is_transient(reason) ? "Unavailable" : "Refused",
                                  "reason", sluice_reason_name(reason), "message", ""),
                        (uintptr_t)r->user + i);
    }
    pthread_mutex_unlock(&mutex);
}

static void on_events(void *arg, const struct sluice_event *event, size_t n, const char *position)
{
    json_t *events;

    if (n == 0)
        return;
    events = json_array();
    for (size_t i = 0; i < n; i++) {
        char *hex = malloc(2 * event[i].bytes + 1);

        sodium_bin2hex(hex, 2 * event[i].bytes + 1, event[i].data, event[i].bytes);
        json_array_append_new(events, json_pack("{ss}", "hex", hex));
        free(hex);
    }
    pthread_mutex_lock(&mutex);
    while (json_array_size(state.unread) >= state.unread_max && !state.is_closing)
        pthread_cond_wait(&changed, &mutex);
    json_array_append_new(
        state.unread,
        json_pack("{so so}", "events", events, "position",
                  json_sprintf("%s@%llu", position, (unsigned long long)sluice_epoch(client))));
    pthread_cond_broadcast(&changed);
    pthread_mutex_unlock(&mutex);
}

static void on_work(void *arg, const struct sluice_event *event, size_t n, const char *position)
{
    pthread_mutex_lock(&mutex);
    state.handled += n;
    pthread_cond_broadcast(&changed);
    pthread_mutex_unlock(&mutex);
    poll(NULL, 0, n > 0 ? state.busy_ms : 0); /* the program's work */
}

static void on_reading(void *arg, int status, const char *position)
{
    json_t *error;

    pthread_mutex_lock(&mutex);
    error = error_of(status);
    json_object_set_new(error, "position", json_string(position));
    json_array_append_new(state.unread, error);
    pthread_cond_broadcast(&changed);
    pthread_mutex_unlock(&mutex);
}

static json_t *withdrawal_line(const struct sluice_withdrawal *w)
{
    json_t *spans = json_array();

    for (const struct sluice_span *s = w->span; s < w->span + w->n; s++)
        json_array_append_new(spans, json_pack("[IiIi]", (json_int_t)s->first_index, s->first_slot,
                                               (json_int_t)s->last_index, s->last_slot));
    return json_pack("{si so}", "withdrawn", w->number, "spans", spans);
}

static void line_write(FILE *journal, json_t *line)
{
    json_dumpf(line, journal, JSON_COMPACT);
    fputc('\n', journal);
    fflush(journal);
    json_decref(line);
}

static char consumer_journal[PATH_MAX];

static int on_withdrawal(void *arg, const struct sluice_withdrawal *w)
{
    FILE *journal = fopen(consumer_journal, "a");

    line_write(journal, withdrawal_line(w));
    return fclose(journal);
}

static bool withdrawals_are(json_t *command, const char *mode)
{
    return strcmp(text(command, "withdrawals") ?: "", mode) == 0;
}

static struct sluice_options options_of(json_t *command)
{
    const char *durability = text(command, "durability");
    struct sluice_options o;

    sluice_options_init(&o);
    o.addresses = text(command, "addresses");
    o.ca = text(command, "ca");
    o.cert = text(command, "cert");
    o.key = text(command, "key");
    o.token_file = text(command, "token_file");
    o.retry_ms_max = number(command, "deadline_ms") ?: o.retry_ms_max;
    o.requests_in_flight_max =
        number(command, "window_events") / FLOOD_BATCH ?: o.requests_in_flight_max;
    if (durability)
        o.durability = strcmp(durability, "region") == 0 ? SLUICE_REGION : SLUICE_QUORUM;
    o.allow_missing_ids = o.retry_ms_max == SLUICE_RETRY_FOREVER;
    o.on_receipt = on_receipt;
    o.on_state = on_state;
    return o;
}

static json_t *opened(int status)
{
    return status == 0 ? json_object()
                       : json_pack("{ss ss}", "error", "Config", "message", state.sentence);
}

static json_t *op_producer(json_t *command)
{
    const struct sluice_options o = options_of(command);

    return opened(sluice_open(&client, &o));
}

static json_t *op_consumer(json_t *command)
{
    const struct sluice_options o = options_of(command);
    unsigned long long epoch = 0;
    char after[64] = "";
    struct sluice_subscription s = {
        .name = text(command, "name"),
        .pattern = text(command, "pattern"),
        .from_first = json_is_true(json_object_get(command, "from_first")),
        .wait_for_name = json_is_true(json_object_get(command, "wait")),
        .share = number(command, "share"),
        .shares = number(command, "shares"),
        .ack_by_hand = state.busy_ms == 0,
        .on_events = state.busy_ms == 0 ? on_events : on_work,
        .on_reading = on_reading,
        .on_withdrawal = withdrawals_are(command, "undo") ? on_withdrawal : NULL,
        .ignore_withdrawals = withdrawals_are(command, "ignore"),
    };

    sscanf(text(command, "after") ?: "", "%63[^@]@%llu", after, &epoch);
    state.unread_max = number(command, "unread_max") ?: UNREAD_MAX;
    snprintf(consumer_journal, sizeof consumer_journal, "%s", text(command, "journal") ?: "");
    s.after = after;
    s.after_epoch = epoch;
    return opened(sluice_subscribe(&client, &o, &s));
}

static void send_batch(const void *const *event, const size_t *bytes, size_t n, size_t index)
{
    struct sluice_receipt failure = { .user = (void *)(uintptr_t)index };

    failure.status = sluice_send(client, event, bytes, n, failure.user, -1, NULL);
    if (failure.status < 0)
        on_receipt(NULL, &failure);
}

/* Waits for all receipts, and takes the results since the last call. */
static json_t *results(void)
{
    json_t *response;

    sluice_flush(client, -1);
    pthread_mutex_lock(&mutex);
    response = json_pack("{sI sI so}", "accepted", state.accepted, "duplicates", state.duplicates,
                         "failed", state.failed);
    state.accepted = state.duplicates = 0;
    state.failed = json_array();
    pthread_mutex_unlock(&mutex);
    return response;
}

struct caller {
    json_t *events;
    size_t first, step;
    pthread_t thread;
};

static void *caller_run(void *arg)
{
    const struct caller *c = arg;

    for (size_t i = c->first; i < json_array_size(c->events); i += c->step) {
        const char *hex = text(json_array_get(c->events, i), "hex");
        const size_t bytes = strlen(hex) / 2;
        void *event = malloc(bytes);

        sodium_hex2bin(event, bytes, hex, 2 * bytes, NULL, NULL, NULL);
        send_batch((const void *[]){ event }, &bytes, 1, i);
        free(event);
    }
    return NULL;
}

static json_t *op_send(json_t *command)
{
    const size_t n = number(command, "callers") ?: 1;
    struct caller caller[CALLERS_MAX];

    assert(n <= CALLERS_MAX);
    for (size_t i = 0; i < n; i++) {
        caller[i] =
            (struct caller){ .events = json_object_get(command, "events"), .first = i, .step = n };
        if (pthread_create(&caller[i].thread, NULL, caller_run, &caller[i]) != 0)
            abort();
    }
    for (size_t i = 0; i < n; i++)
        pthread_join(caller[i].thread, NULL);
    return results();
}

static json_t *op_queue(json_t *command)
{
    caller_run(&(struct caller){ .events = json_object_get(command, "events"), .step = 1 });
    return json_object();
}

static uint8_t *put_bytes(uint8_t *to, unsigned field, const void *data, size_t bytes)
{
    *to = field << 3 | WIRE_LENGTH;
    return mempcpy(wire_put_varint(to + 1, bytes), data, bytes);
}

/* Serializes generated trade number i, with the field numbers of event.proto. Returns its size. */
static size_t trade_write(uint8_t *to, size_t i)
{
    uint8_t trade[16], *end = trade, *at = to;
    struct timespec now;
    char id[24];

    clock_gettime(CLOCK_REALTIME, &now);
    end = wire_put_number(end, 1, 2 * (18700 + i % 100)); /* zigzag encoding doubles the price */
    end = wire_put_number(end, 2, 2);
    end = wire_put_number(end, 3, 100);
    at = wire_put_number(at, 1, 1);
    at = put_bytes(at, 2, generator.source, strlen(generator.source));
    at = put_bytes(at, 3, id, snprintf(id, sizeof(id), "%zu", i));
    at = wire_put_fixed64(at, 4, now.tv_sec * 1000000000ull + now.tv_nsec);
    at = put_bytes(at, 5, "AAPL", 4);
    return put_bytes(at, 6, trade, end - trade) - to;
}

static void *generator_run(void *arg)
{
    static uint8_t trade[BATCH_MAX][TRADE_BYTES_MAX];
    static const void *event[BATCH_MAX];
    static size_t bytes[BATCH_MAX];

    for (size_t count = generator.count; generator.taken < count; count = generator.count) {
        const size_t first = generator.taken, n = MIN(generator.batch, count - first);

        for (size_t i = 0; i < n; i++) {
            event[i] = trade[i];
            bytes[i] = trade_write(trade[i], first + i);
        }
        send_batch(event, bytes, n, first);
        generator.taken += n;
    }
    return NULL;
}

static void generator_start(const char *source, size_t count, size_t batch)
{
    assert(batch > 0 && batch <= BATCH_MAX);
    snprintf(generator.source, sizeof(generator.source), "%s", source);
    generator.count = count;
    generator.batch = batch;
    generator.taken = 0;
    if (pthread_create(&generator.thread, NULL, generator_run, NULL) != 0)
        abort();
}

static json_t *op_taken(json_t *command)
{
    return json_pack("{sI}", "taken", (json_int_t)generator.taken);
}

static json_t *generator_finish(void)
{
    json_t *all, *first_error;

    pthread_join(generator.thread, NULL);
    all = results();
    first_error = json_incref(json_array_get(json_object_get(all, "failed"), 0));
    json_decref(all);
    return first_error ?: op_taken(NULL);
}

static json_t *op_flood(json_t *command)
{
    generator_start(text(command, "source"), SIZE_MAX, FLOOD_BATCH);
    return json_object();
}

static json_t *op_drain(json_t *command)
{
    generator.count = 0;
    return generator_finish();
}

static json_t *op_bench(json_t *command)
{
    generator_start(text(command, "source"), number(command, "count"),
                    number(command, "batch") ?: FLOOD_BATCH);
    return generator_finish();
}

static json_t *op_read(json_t *command)
{
    json_t *response;

    pthread_mutex_lock(&mutex);
    while (json_array_size(state.unread) == 0)
        pthread_cond_wait(&changed, &mutex);
    response = json_incref(json_array_get(state.unread, 0));
    json_array_remove(state.unread, 0);
    pthread_cond_broadcast(&changed);
    pthread_mutex_unlock(&mutex);
    if (!text(response, "error"))
        sscanf(text(response, "position"), "%63[^@]", read_position);
    return response;
}

static json_t *op_commit(json_t *command)
{
    const int status = sluice_ack(client, read_position);

    return status == 0 ? json_object()
                       : json_pack("{ss ss}", "error", "Other", "message", strerror(-status));
}

static json_t *op_close(json_t *command)
{
    pthread_mutex_lock(&mutex);
    state.is_closing = true;
    pthread_cond_broadcast(&changed);
    pthread_mutex_unlock(&mutex);
    sluice_close(client);
    client = NULL;
    state.is_closing = false;
    state.sentence[0] = '\0';
    json_array_clear(state.unread);
    return json_object();
}

static json_t *op_work(json_t *command)
{
    state.busy_ms = number(command, "busy_ms");
    state.handled = 0;
    json_decref(op_consumer(command));
    assert(client != NULL);
    pthread_mutex_lock(&mutex);
    while (state.handled == 0)
        pthread_cond_wait(&changed, &mutex);
    pthread_mutex_unlock(&mutex);
    json_decref(op_close(command));
    state.busy_ms = 0;
    return json_pack("{sI}", "handled", state.handled);
}

struct member {
    struct member *next;
    struct sluice_client *client;
    json_t *command;
    FILE *journal;
    char position[64]; /* of the assignment's last batch */
};

static struct member *members;

static void journal_write(struct member *m, json_t *line) { line_write(m->journal, line); }

static int on_member_withdrawal(void *arg, const struct sluice_withdrawal *w)
{
    journal_write(arg, withdrawal_line(w));
    return 0;
}

static bool commits_at(const struct member *m, const char *when)
{
    return strcmp(text(m->command, "commit") ?: "batch", when) == 0;
}

static int on_assign(void *arg, const struct sluice_assignment *a)
{
    json_t *granted = json_array();
    struct member *m = arg;

    for (const struct sluice_share *s = a->granted; s < a->granted + a->n; s++)
        json_array_append_new(granted, json_pack("{si ss sb}", "share", s->share, "after", s->after,
                                                 "rollback", s->rollback));
    journal_write(m, json_pack("{ss si so}", "assign", a->generation, "shares", a->shares,
                               "granted", granted));
    m->position[0] = '\0';
    return 0;
}

static int on_batch(void *arg, const struct sluice_batch *b)
{
    json_t *events = json_array();
    struct member *m = arg;
    char block[PATH_MAX];

    for (size_t i = 0; i < b->n; i++) {
        const struct wire id = wire_find(wire_init(b->event[i].data, b->event[i].bytes), 3);

        json_array_append_new(
            events, json_pack("{si ss%}", "share", b->share[i], "id", id.at, wire_left(&id)));
    }
    journal_write(m, json_pack("{so}", "events", events));
    snprintf(block, sizeof block, "%s.block", text(m->command, "journal"));
    while (access(block, F_OK) == 0)
        poll(NULL, 0, 20);
    snprintf(m->position, sizeof m->position, "%s", b->position);
    return 0;
}

static void on_revoke(void *arg, const struct sluice_assignment *a)
{
    struct member *m = arg;

    if (commits_at(m, "revoke") && m->position[0] != '\0')
        sluice_commit(a->client, a->generation, m->position);
    journal_write(m, json_pack("{ss}", "revoke", a->generation));
}

static void on_member_error(void *arg, int status, const char *message, uint64_t shares)
{
    json_t *error, *list = json_array();

    pthread_mutex_lock(&mutex);
    error = error_of(status);
    pthread_mutex_unlock(&mutex);
    for (unsigned i = 0; i < SLUICE_SHARES_MAX; i++) {
        if (shares >> i & 1)
            json_array_append_new(list, json_integer(i));
    }
    json_object_set_new(error, "message", json_string(message));
    json_object_set_new(error, "shares", list);
    journal_write(arg, error);
}

static json_t *op_join(json_t *command)
{
    struct sluice_options o = options_of(command);
    struct member *m = malloc(sizeof *m);

    *m = (struct member){ .next = members,
                          .command = json_incref(command),
                          .journal = fopen(text(command, "journal"), "a") };
    const struct sluice_member member = {
        .name = text(command, "name"),
        .pattern = text(command, "pattern"),
        .from_first = json_is_true(json_object_get(command, "from_first")),
        .shares = number(command, "shares"),
        .stall_s = number(command, "stall_s"),
        .member_name = text(command, "member_name"),
        .batch_events = number(command, "batch_events"),
        .commit_by_hand = !commits_at(m, "batch"),
        .on_batch = on_batch,
        .on_error = on_member_error,
        .on_assign = on_assign,
        .on_revoke = on_revoke,
        .on_withdrawal = withdrawals_are(command, "undo") ? on_member_withdrawal : NULL,
        .ignore_withdrawals = withdrawals_are(command, "ignore"),
    };

    o.arg = members = m;
    return opened(sluice_join(&m->client, &o, &member));
}

static json_t *op_leave(json_t *command)
{
    struct member **link = &members, *m;

    while (strcmp(text((*link)->command, "journal"), text(command, "journal")) != 0)
        link = &(*link)->next;
    m = *link;
    *link = m->next;
    sluice_close(m->client);
    fclose(m->journal);
    json_decref(m->command);
    free(m);
    return json_object();
}

static json_t *execute(json_t *command)
{
    static const struct {
        const char *name;
        json_t *(*run)(json_t *command);
    } ops[] = {
        { "producer", op_producer }, { "send", op_send },   { "flood", op_flood },
        { "taken", op_taken },       { "drain", op_drain }, { "bench", op_bench },
        { "consumer", op_consumer }, { "read", op_read },   { "commit", op_commit },
        { "close", op_close },       { "work", op_work },   { "join", op_join },
        { "leave", op_leave },       { "queue", op_queue },
    };

    for (size_t i = 0; i < sizeof(ops) / sizeof(ops[0]); i++) {
        if (strcmp(ops[i].name, text(command, "op") ?: "") == 0)
            return ops[i].run(command);
    }
    return json_pack("{ss ss}", "error", "Other", "message", "unknown command");
}

int main(void)
{
    char *line = NULL;
    size_t room = 0;

    state.failed = json_array();
    state.unread = json_array();
    while (getline(&line, &room, stdin) > 0) {
        json_t *command = json_loads(line, 0, NULL), *response = execute(command);

        json_dumpf(response, stdout, JSON_COMPACT);
        putchar('\n');
        fflush(stdout);
        json_decref(response);
        json_decref(command);
    }
    free(line);
    return 0;
}
