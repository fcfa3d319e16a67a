/*
 * client.c - the functions of sluice.h, and the requests that wait for their receipts.
 *
 * Thread:  callers queue requests under the mutex; the client's thread sends and completes them.
 * Memory:  a request is one allocation, made before its caller waits for room: at most
 *          bytes_in_flight_max and one batch for each waiting caller.
 * Limits:  requests_in_flight_max, bytes_in_flight_max, and what the server's Welcome said.
 * Errors:  see sluice.h.
 */
#include "client/format.h"
#include "client/internal.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/protobuf/wire.h"
#include "base/thread/thread.h"
#include "client/ending.h"
#include "client/group.h"
#include "client/ids.h"
#include "client/waiting.h"
#include "net/frame.h"
#include "proto/event.pb.h"
#include "proto/wire.pb.h"

/* The limits count so many bytes for a batch's header. A valid one is never longer. */
#define HEAD_BYTES 40u

/* --- requests ------------------------------------------------------------------------------- */

static struct request **bucket_of(struct sluice_client *c, uint64_t number)
{
    return &c->bucket[number & (c->buckets - 1)];
}

/* Appends the request, to be sent after all others. */
static void list_append(struct sluice_client *c, struct request *r)
{
    r->prev = c->tail;
    r->next = NULL;
    if (c->tail)
        c->tail->next = r;
    else
        c->head = r;
    c->tail = r;
    if (!c->unsent)
        c->unsent = r;
}

static void list_remove(struct sluice_client *c, struct request *r)
{
    if (r->prev)
        r->prev->next = r->next;
    else
        c->head = r->next;
    if (r->next)
        r->next->prev = r->prev;
    else
        c->tail = r->prev;
    if (c->unsent == r)
        c->unsent = r->next;
}

static void request_link(struct sluice_client *c, struct request *r)
{
    struct request **bucket = bucket_of(c, r->number);

    r->hash_next = *bucket;
    *bucket = r;
    list_append(c, r);
    if (c->requests == 0)
        c->busy_ns = clock_monotonic_ns();
    c->requests++;
    c->bytes += r->bytes;
}

static void request_unlink(struct sluice_client *c, struct request *r)
{
    struct request **at = bucket_of(c, r->number);

    while (*at != r)
        at = &(*at)->hash_next;
    *at = r->hash_next;
    if (r->waiting)
        waiting_remove(c, r);
    else
        list_remove(c, r);
    assert(c->requests > 0 && c->bytes >= r->bytes);
    c->requests--;
    c->bytes -= r->bytes;
}

void client_put_off(struct sluice_client *c, struct request *r, uint64_t due_ns)
{
    pthread_mutex_lock(&c->mutex);
    assert(!r->waiting && r != c->unsent);
    list_remove(c, r);
    r->due_ns = due_ns;
    r->connection = 0; /* no connection owes an answer */
    waiting_add(c, r);
    c->window = (struct window){ 0 }; /* new requests would compete with the refused ones */
    pthread_mutex_unlock(&c->mutex);
}

void client_resume(struct sluice_client *c, uint64_t now_ns)
{
    pthread_mutex_lock(&c->mutex);
    for (struct request *r = waiting_first(c); r && r->due_ns <= now_ns; r = waiting_first(c)) {
        waiting_remove(c, r);
        list_append(c, r);
    }
    pthread_mutex_unlock(&c->mutex);
}

uint64_t client_due_ns(struct sluice_client *c)
{
    uint64_t due_ns = UINT64_MAX;

    pthread_mutex_lock(&c->mutex);
    if (waiting_first(c))
        due_ns = waiting_first(c)->due_ns;
    pthread_mutex_unlock(&c->mutex);
    return due_ns;
}

struct request *client_find(struct sluice_client *c, uint64_t number)
{
    pthread_mutex_lock(&c->mutex);
    struct request *r = *bucket_of(c, number);

    while (r && r->number != number)
        r = r->hash_next;
    pthread_mutex_unlock(&c->mutex);
    return r;
}

/* Returns the number of refused events. */
static uint64_t count_outcomes(struct sluice_stats *stats, const struct sluice_receipt *receipt)
{
    const uint64_t refused_before = stats->events_refused;

    stats->receipts += receipt->status == 0;
    for (size_t i = 0; i < receipt->outcomes; i++) {
        uint32_t reason = receipt->outcome[i].reason;

        if (reason == sluice_v1_Reason_REASON_NONE)
            stats->events_accepted++;
        else if (reason == sluice_v1_Reason_DUPLICATE)
            stats->events_duplicate++;
        else
            stats->events_refused++;
    }
    return stats->events_refused - refused_before;
}

void client_complete(struct sluice_client *c, struct request *r, struct sluice_receipt *receipt)
{
    const uint64_t now_ns = clock_monotonic_ns();
    uint64_t refused;

    receipt->request = r->number;
    receipt->user = r->user;
    receipt->attempts = r->attempts;
    receipt->latency_ns = r->attempts ? now_ns - r->first_sent_ns : 0;
    /* Makes room first, because the callback may send. sluice_flush() waits for `calling` too. */
    pthread_mutex_lock(&c->mutex);
    request_unlink(c, r);
    refused = count_outcomes(&c->stats, receipt);
    c->cancelled += receipt->status == -ECANCELED ? r->events : 0;
    if (receipt->status == 0)
        window_count_receipt(&c->window, now_ns);
    c->calling = true;
    pthread_mutex_unlock(&c->mutex);
    c->options.on_receipt(c->options.arg, receipt);
    if (c->is_watched)
        sluice_ending_settle(r->events, receipt->status != 0 ? r->events : (uint32_t)refused);
    free(r->kept);
    free(r);
    pthread_mutex_lock(&c->mutex);
    c->calling = false;
    if (c->waiters)
        pthread_cond_broadcast(&c->room);
    pthread_mutex_unlock(&c->mutex);
}

void client_complete_all(struct sluice_client *c, int status)
{
    assert(status < 0);
    for (;;) {
        struct sluice_receipt receipt = { .status = status };

        pthread_mutex_lock(&c->mutex);
        struct request *r = c->head ? c->head : waiting_first(c);

        pthread_mutex_unlock(&c->mutex);
        if (!r)
            return;
        client_complete(c, r, &receipt);
    }
}

bool client_is_closing(struct sluice_client *c)
{
    pthread_mutex_lock(&c->mutex);
    bool closing = c->closing;

    pthread_mutex_unlock(&c->mutex);
    return closing;
}

void client_move_commit(struct sluice_client *c, enum last_commit from, enum last_commit to)
{
    pthread_mutex_lock(&c->mutex);
    if (c->last_commit == from)
        c->last_commit = to;
    pthread_mutex_unlock(&c->mutex);
}

void client_say(struct sluice_client *c, int connected, const char *format, ...)
{
    char sentence[CLIENT_SENTENCE_MAX];
    va_list args;

    va_start(args, format);
    vsnprintf(sentence, sizeof(sentence), format, args);
    va_end(args);
    if (c->group && !connected)
        strcpy(c->failure, sentence);
    if (c->options.on_state)
        c->options.on_state(c->options.arg, connected, sentence);
}

void client_wake(struct sluice_client *c)
{
    uint64_t one = 1;

    /* The write could only fail when the counter is at its limit, and then the descriptor is
     * readable already. */
    if (write(c->wake_fd, &one, sizeof(one)) < 0)
        assert(errno == EAGAIN);
}

int client_poll(struct sluice_client *c, int fd, short events, uint64_t deadline_ns)
{
    struct pollfd fds[2] = { { .fd = c->wake_fd, .events = POLLIN },
                             { .fd = fd, .events = events } };
    uint64_t now_ns = clock_monotonic_ns();
    uint64_t wait_ns = deadline_ns > now_ns ? deadline_ns - now_ns : 0;
    struct timespec wait = clock_timespec(wait_ns);
    uint64_t ignored;

    if (ppoll(fds, 2, &wait, NULL) <= 0)
        return 0;
    if (fds[0].revents) {
        if (read(c->wake_fd, &ignored, sizeof(ignored)) < 0)
            assert(errno == EAGAIN);
        if (client_is_closing(c))
            client_wake(c); /* the thread that acts on fd first must find it in the next wait */
    }
    return fds[1].revents;
}

/* --- sluice_send ---------------------------------------------------------------------------- */

/* Returns 0, 1 if the event has no id, or -EINVAL if it is no event, or has no type or source. */
static int event_check(const void *event, size_t bytes)
{
    struct wire in = wire_init(event, bytes);
    bool has_type = false, has_source = false, has_id = false;

    while (wire_left(&in) > 0) {
        const uint8_t *data;
        uint32_t tag, length;
        uint64_t value;
        unsigned type;

        if (!wire_tag(&in, &tag, &type))
            return -EINVAL;
        if (tag == sluice_v1_Event_type_tag && type == WIRE_VARINT) {
            if (!wire_varint(&in, &value))
                return -EINVAL;
            has_type = value != 0;
        } else if (type == WIRE_LENGTH) {
            if (!wire_bytes(&in, &data, &length))
                return -EINVAL;
            has_source |= tag == sluice_v1_Event_source_tag && length > 0;
            has_id |= tag == sluice_v1_Event_id_tag && length > 0;
        } else if (!wire_skip(&in, type)) {
            return -EINVAL;
        }
    }
    return !has_type || !has_source ? -EINVAL : !has_id;
}

/* Writes the field behind the events of a batch that names the producer. Returns the end. */
static uint8_t *mark_put(uint8_t *at, const struct sluice_client *c, size_t bytes)
{
    if (bytes == 0)
        return at;
    at[0] = sluice_v1_EventBatch_producer_tag << 3 | WIRE_LENGTH;
    at[1] = (uint8_t)(bytes - 2);
    return (uint8_t *)memcpy(at + 2, c->producer, bytes - 2) + bytes - 2;
}

/* Copies the events behind room for the header, whose request number is not known yet. */
static int request_make(struct request **ret, struct sluice_client *c, const void *const *event,
                        const size_t *event_bytes, size_t n, void *user)
{
    size_t mark = c->options.mark_batches && c->producer[0] ? strlen(c->producer) + 2 : 0;
    bool nameless = false;
    size_t body = mark;

    for (size_t i = 0; i < n; i++) {
        int missing;

        if (event_bytes[i] > CLIENT_FRAME_BYTES_MAX || body > CLIENT_FRAME_BYTES_MAX)
            return -EMSGSIZE;
        missing = event_check(event[i], event_bytes[i]);
        if (missing < 0 || (missing > 0 && !c->options.allow_missing_ids))
            return -EINVAL;
        nameless |= missing > 0;
        body += (size_t)frame_put_event_head(NULL, 0, (uint32_t)event_bytes[i]) + event_bytes[i];
    }
    if (body + HEAD_BYTES > c->options.bytes_in_flight_max)
        return -EMSGSIZE;

    struct request *r = malloc(sizeof(*r) + FRAME_BATCH_HEAD_MAX + body);

    if (!r)
        return -ENOMEM;
    *r = (struct request){
        .user = user, .events = (uint32_t)n, .nameless = nameless, .bytes = body
    };
    uint8_t *at = r->data + FRAME_BATCH_HEAD_MAX;

    r->frame = at;
    for (size_t i = 0; i < n; i++) {
        at += frame_put_event_head(at, FRAME_EVENT_HEAD_MAX, (uint32_t)event_bytes[i]);
        memcpy(at, event[i], event_bytes[i]);
        at += event_bytes[i];
    }
    at = mark_put(at, c, mark);
    assert(at == r->frame + body);
    return ids_assign(ret, c, r);
}

/* Puts the header in front of the events that are there already. */
static void request_head(struct request *r, uint64_t number, int durability, uint64_t fence)
{
    uint8_t head[FRAME_BATCH_HEAD_MAX];
    struct frame_batch batch = { .request = number,
                                 .batch_bytes = (uint32_t)r->bytes,
                                 .durability = (uint32_t)durability,
                                 .fence = fence };
    ssize_t bytes = frame_put_batch_head(head, sizeof(head), &batch);

    assert(bytes > 0 && r->frame == r->data + FRAME_BATCH_HEAD_MAX);
    memcpy(r->data + FRAME_BATCH_HEAD_MAX - bytes, head, (size_t)bytes);
    r->frame -= bytes;
    r->bytes += (size_t)bytes;
    r->number = number;
}

uint64_t client_deadline(int timeout_ms)
{
    return timeout_ms > 0 ? clock_monotonic_ns() + (uint64_t)timeout_ms * NS_PER_MS
                          : THREAD_FOREVER;
}

int client_wait(struct sluice_client *c, int timeout_ms, uint64_t deadline)
{
    bool woken;

    if (timeout_ms == 0)
        return -ETIMEDOUT;
    c->waiters++;
    woken = thread_wait(&c->room, &c->mutex, deadline);
    c->waiters--;
    if (c->closing)
        pthread_cond_broadcast(&c->room); /* sluice_close() waits for the last caller */
    return woken ? 0 : -ETIMEDOUT;
}

/* With the mutex held. Do the limits in flight allow r, which has no header yet? */
static bool has_room(struct sluice_client *c, const struct request *r)
{
    const struct sluice_options *o = &c->options;
    const uint64_t bytes = c->bytes + r->bytes + HEAD_BYTES;

    if (c->requests >= o->requests_in_flight_max || bytes > o->bytes_in_flight_max)
        return false;
    if (!c->has_window || c->requests < WINDOW_MIN)
        return true;
    /* A broken connection may duplicate each event in flight that has no id. */
    return !r->nameless && c->requests < window_requests(&c->window, clock_monotonic_ns());
}

/* With the mutex held. Returns 0 as soon as r may be queued. */
static int room_get(struct sluice_client *c, const struct request *r, int timeout_ms)
{
    uint64_t deadline = client_deadline(timeout_ms);
    int rc;

    for (;;) {
        if (c->closing || c->is_finishing)
            return -ECANCELED;
        if (c->failed)
            return c->failed;
        if (r->bytes + HEAD_BYTES > c->frame_bytes_max || r->events > c->batch_events_max ||
            r->bytes + HEAD_BYTES > c->options.bytes_in_flight_max) /* with assigned ids */
            return -EMSGSIZE;
        if (has_room(c, r))
            return 0;
        rc = client_wait(c, timeout_ms, deadline);
        if (rc < 0)
            return rc == -ETIMEDOUT ? -EAGAIN : rc;
    }
}

static int batch_send(struct sluice_client *c, const sluice_v1_TypeName *type,
                      const void *const *event, const size_t *event_bytes, size_t n, void *user,
                      int timeout_ms, uint64_t fence, uint64_t *ret_request)
{
    const bool may_halt = !thread_is_self(&c->thread); /* a callback's thread has to send on */
    struct request *r;
    int rc;

    if (n == 0)
        return -EINVAL;
    if (n > UINT32_MAX)
        return -EMSGSIZE;
    rc = request_make(&r, c, event, event_bytes, n, user);
    if (rc < 0)
        return rc;
    if (type != NULL)
        r->type = *type;
    if (!may_halt)
        timeout_ms = 0;
    pthread_mutex_lock(&c->mutex);
    rc = room_get(c, r, timeout_ms);
    if (rc == 0) {
        request_head(r, ++c->request_last, c->options.durability, fence);
        if (ret_request)
            *ret_request = r->number;
        request_link(c, r);
        c->stats.requests++;
        c->has_given_up = false;
        if (c->is_watched)
            sluice_ending_queue(r->events);
        if (c->asleep) {
            c->asleep = false;
            client_wake(c);
        }
    }
    pthread_mutex_unlock(&c->mutex);
    if (rc < 0)
        free(r);
    if (may_halt)
        sluice_ending_halt();
    return rc;
}

int sluice_send(struct sluice_client *c, const void *const *event, const size_t *event_bytes,
                size_t n, void *user, int timeout_ms, uint64_t *ret_request)
{
    return batch_send(c, NULL, event, event_bytes, n, user, timeout_ms, 0, ret_request);
}

int client_send_named(struct sluice_client *c, const sluice_v1_TypeName *type,
                      const void *const *event, const size_t *event_bytes, size_t n, void *user,
                      int timeout_ms, uint64_t *ret_request)
{
    return batch_send(c, type, event, event_bytes, n, user, timeout_ms, 0, ret_request);
}

int sluice_send_fenced(struct sluice_client *c, const void *const *event, const size_t *event_bytes,
                       size_t n, void *user, int timeout_ms, uint64_t fence)
{
    return batch_send(c, NULL, event, event_bytes, n, user, timeout_ms, fence, NULL);
}

int sluice_flush(struct sluice_client *c, int timeout_ms)
{
    uint64_t deadline = client_deadline(timeout_ms);
    int rc = 0;

    if (thread_is_self(&c->thread))
        return -EDEADLK;
    pthread_mutex_lock(&c->mutex);
    while ((c->requests || c->calling) && !c->closing && rc == 0)
        rc = client_wait(c, timeout_ms, deadline);
    if (c->requests == 0 && !c->calling)
        rc = 0;
    else if (c->closing)
        rc = -ECANCELED;
    c->has_given_up = rc == -ETIMEDOUT;
    pthread_mutex_unlock(&c->mutex);
    return rc;
}

void sluice_stats(struct sluice_client *c, struct sluice_stats *ret)
{
    pthread_mutex_lock(&c->mutex);
    *ret = c->stats;
    ret->in_flight = c->requests;
    pthread_mutex_unlock(&c->mutex);
}

int sluice_failed(struct sluice_client *c)
{
    pthread_mutex_lock(&c->mutex);
    int failed = c->failed;

    pthread_mutex_unlock(&c->mutex);
    return failed;
}

uint64_t sluice_silence_ms(struct sluice_client *c)
{
    uint64_t now_ns = clock_monotonic_ns();

    pthread_mutex_lock(&c->mutex);
    uint64_t since_ns = c->busy_ns > c->heard_ns ? c->busy_ns : c->heard_ns;

    if (c->requests == 0 || since_ns > now_ns)
        since_ns = now_ns;
    pthread_mutex_unlock(&c->mutex);
    return (now_ns - since_ns) / NS_PER_MS;
}

void sluice_stop_retrying(struct sluice_client *c)
{
    pthread_mutex_lock(&c->mutex);
    c->no_retries = true;
    for (uint32_t i = 0; i < c->n_waiting; i++)
        c->waiting[i]->due_ns = 0;
    client_wake(c);
    pthread_mutex_unlock(&c->mutex);
}

/* --- open and close ------------------------------------------------------------------------- */

void sluice_options_init(struct sluice_options *o)
{
    *o = (struct sluice_options){ .addresses = "127.0.0.1:7400",
                                  .requests_in_flight_max = SLUICE_IN_FLIGHT_AUTO,
                                  .bytes_in_flight_max = 16u << 20,
                                  .connect_timeout_ms = 3000,
                                  .receipt_timeout_ms = 10000,
                                  .backoff_ms_max = 2000,
                                  .retry_ms_max = 30000,
                                  .ping_ms = CLIENT_PING_IDLE_MS };
}

static int options_copy(struct sluice_client *c, const struct sluice_options *o)
{
    c->options = *o;
    if (o->durability < SLUICE_TYPES_FLOOR || o->durability > SLUICE_REGION)
        return -EINVAL;
    if ((!o->on_receipt && !c->reading) || !o->addresses || o->requests_in_flight_max == 0 ||
        o->requests_in_flight_max > CLIENT_REQUESTS_MAX || o->bytes_in_flight_max == 0 ||
        o->connect_timeout_ms == 0 || o->receipt_timeout_ms == 0 ||
        o->token_bytes > CLIENT_TOKEN_BYTES_MAX || (o->token_bytes && !o->token) ||
        (o->producer && strlen(o->producer) > CLIENT_PRODUCER_MAX))
        return -EINVAL;
    if (o->producer)
        strcpy(c->producer, o->producer);
    if (o->token_bytes)
        memcpy(c->token, o->token, o->token_bytes);
    c->has_window = o->requests_in_flight_max == SLUICE_IN_FLIGHT_AUTO;
    if (c->has_window)
        c->options.requests_in_flight_max = WINDOW_MAX;
    c->options.addresses = NULL;
    c->options.producer = c->producer;
    c->options.token = c->token;
    return address_parse(c, o->addresses) ?: credentials_open(c, o);
}

static void client_free(struct sluice_client *c)
{
    if (c->wake_fd >= 0)
        close(c->wake_fd);
    pthread_mutex_destroy(&c->mutex);
    tls_context_free(c->tls);
    reading_free(c->reading);
    free(c->group);
    free(c->connection.input);
    free(c->outcome);
    free(c->bucket);
    free(c->waiting);
    free(c->mapping);
    free(c->token_file);
    free(c);
}

static int start_thread(struct sluice_client *c)
{
    int rc;

    /* The thread compares itself with c->thread in callbacks: it must not run before it is set. */
    pthread_mutex_lock(&c->mutex);
    rc = thread_start(&c->thread, "libsluice", connect_thread, c);
    pthread_mutex_unlock(&c->mutex);
    return rc;
}

enum purpose { FOR_OTHER, FOR_COPIES, FOR_FEED };

/* Owns `reading`, which is NULL for a client that sends. `member` may be NULL. */
static int client_open(struct sluice_client **ret, const struct sluice_options *options,
                       struct reading *reading, const struct sluice_member *member,
                       const char *format, sluice_held_fn on_held, enum purpose purpose)
{
    struct sluice_client *c = calloc(1, sizeof(*c));
    int rc;

    if (!c) {
        reading_free(reading);
        return -ENOMEM;
    }
    c->reading = reading;
    c->format = format;
    c->on_held = on_held;
    c->copies = purpose == FOR_COPIES;
    if (purpose == FOR_FEED && getrandom(&c->run, sizeof c->run, 0) > 0)
        c->run >>= 2;
    pthread_mutex_init(&c->mutex, NULL);
    c->connection.fd = -1;
    c->wake_fd = -1;
    c->frame_bytes_max = CLIENT_FRAME_BYTES_MAX;
    c->batch_events_max = UINT32_MAX;
    c->group = member ? sluice_group_new(member) : NULL;
    rc = member && !c->group ? -ENOMEM : options_copy(c, options);
    if (rc < 0)
        goto fail;
    c->assigns_ids = c->options.retry_ms_max == SLUICE_RETRY_FOREVER;
    for (c->buckets = 2; c->buckets < 2 * c->options.requests_in_flight_max; c->buckets *= 2)
        ;
    rc = -ENOMEM;
    c->bucket = calloc(c->buckets, sizeof(*c->bucket));
    c->waiting = calloc(c->options.requests_in_flight_max, sizeof(*c->waiting));
    c->connection.input_max = CLIENT_INPUT_BYTES_MIN;
    c->connection.input = malloc(c->connection.input_max);
    if (!c->bucket || !c->waiting || !c->connection.input)
        goto fail;
    c->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    rc = -errno;
    if (c->wake_fd < 0)
        goto fail;
    c->random = clock_monotonic_ns() ^ (uintptr_t)c;
    rc = start_thread(c);
    if (rc < 0)
        goto fail;
    *ret = c;
    return 0;

fail:
    client_free(c);
    return rc;
}

int sluice_open(struct sluice_client **ret, const struct sluice_options *options)
{
    int rc = sluice_ending_open();

    if (rc < 0)
        return rc;
    rc = client_open(ret, options, NULL, NULL, NULL, NULL, options->history ? FOR_OTHER : FOR_FEED);
    if (rc < 0)
        sluice_ending_close(0);
    else
        (*ret)->is_watched = true;
    return rc;
}

int sluice_open_for_format(struct sluice_client **ret, const struct sluice_options *options,
                           const char *name)
{
    return client_open(ret, options, NULL, NULL, name, NULL, FOR_OTHER);
}

int sluice_open_for_feed(struct sluice_client **ret, const struct sluice_options *options,
                         const char *name)
{
    return client_open(ret, options, NULL, NULL, name, NULL, FOR_FEED);
}

int sluice_open_for_copies(struct sluice_client **ret, const struct sluice_options *options)
{
    return client_open(ret, options, NULL, NULL, NULL, NULL, FOR_COPIES);
}

int sluice_open_for_held(struct sluice_client **ret, const struct sluice_options *options,
                         sluice_held_fn on_held)
{
    return client_open(ret, options, NULL, NULL, NULL, on_held, FOR_OTHER);
}

size_t sluice_batch_bytes_max(struct sluice_client *c)
{
    const size_t other = HEAD_BYTES + CLIENT_PRODUCER_MAX + 2;

    pthread_mutex_lock(&c->mutex);
    const size_t frame = c->frame_bytes_max;

    pthread_mutex_unlock(&c->mutex);
    return frame > other ? frame - other : 0;
}

uint64_t sluice_welcome_epoch(struct sluice_client *c)
{
    uint64_t epoch;

    pthread_mutex_lock(&c->mutex);
    epoch = c->epoch;
    pthread_mutex_unlock(&c->mutex);
    return epoch;
}

int sluice_subscribe(struct sluice_client **ret, const struct sluice_options *options,
                     const struct sluice_subscription *subscription)
{
    return sluice_ask_trades(ret, options, subscription, NULL, NULL);
}

int sluice_ask_trades(struct sluice_client **ret, const struct sluice_options *options,
                      const struct sluice_subscription *how, const sluice_v1_TradesQuestion *q,
                      sluice_refusal_fn on_refusal)
{
    struct reading *reading;
    int rc = how->on_events && how->on_reading ? reading_check(options, how, NULL) : -EINVAL;

    rc = rc ?: reading_new(&reading, how, q, on_refusal);
    return rc < 0 ? rc : client_open(ret, options, reading, NULL, NULL, NULL, FOR_OTHER);
}

int sluice_join(struct sluice_client **ret, const struct sluice_options *options,
                const struct sluice_member *m)
{
    const struct sluice_subscription s = { .name = m->name,
                                           .pattern = m->pattern,
                                           .shares = m->shares,
                                           .from_first = m->from_first,
                                           .from_time_ns = m->from_time_ns,
                                           .on_withdrawal = m->on_withdrawal,
                                           .ignore_withdrawals = m->ignore_withdrawals };
    struct reading *reading;

    if (!m->name || !m->name[0] || !m->on_batch || !m->on_error || m->shares > SLUICE_SHARES_MAX)
        return -EINVAL;
    const int rc =
        reading_check(options, &s, m->member_name) ?: reading_new(&reading, &s, NULL, NULL);

    return rc ?: client_open(ret, options, reading, m, NULL, NULL, FOR_OTHER);
}

/* Waits for the last receipts, unless the program has just stopped waiting for them. */
static void finish(struct sluice_client *c)
{
    bool waits;

    sluice_ending_halt();
    pthread_mutex_lock(&c->mutex);
    c->is_finishing = true;
    waits = !c->has_given_up;
    pthread_cond_broadcast(&c->room);
    pthread_mutex_unlock(&c->mutex);
    if (waits)
        (void)sluice_flush(c, ENDING_WAIT_MS);
}

void sluice_close(struct sluice_client *c)
{
    if (!c)
        return;
    assert(!thread_is_self(&c->thread));
    if (c->is_watched)
        finish(c);
    pthread_mutex_lock(&c->mutex);
    c->closing = true;
    client_wake(c);
    pthread_cond_broadcast(&c->room);
    while (c->waiters)
        pthread_cond_wait(&c->room, &c->mutex);
    pthread_mutex_unlock(&c->mutex);
    thread_join(&c->thread);
    assert(c->requests == 0);
    if (c->is_watched)
        sluice_ending_close(c->cancelled);
    client_free(c);
}
