/*
 * test_client_reading.c - libsluice reads events: in order, across connections, to an end, and what
 * a server may refuse. The test is the server.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <pb_decode.h>
#include <pb_encode.h>
#include <poll.h>
#include <sys/ioctl.h>

#include "tests/lib/client_rig.h"

#define GOT_MAX 8192u

static struct {
    pthread_mutex_t mutex;
    pthread_cond_t changed;
    unsigned events, calls, endings;
    uint8_t first[GOT_MAX]; /* byte of each event */
    char position[41];      /* of the last call */
    int status;             /* of the last on_reading */
    char told[41];
    bool is_warned;
    bool is_held; /* on_events does not return */
} got = { .mutex = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER };

static void on_events(void *arg, const struct sluice_event *event, size_t n, const char *position)
{
    (void)arg;
    pthread_mutex_lock(&got.mutex);
    for (size_t i = 0; i < n; i++)
        got.first[got.events++ % GOT_MAX] = event[i].data[0];
    got.calls++;
    snprintf(got.position, sizeof got.position, "%s", position);
    pthread_cond_broadcast(&got.changed);
    while (got.is_held)
        pthread_cond_wait(&got.changed, &got.mutex);
    pthread_mutex_unlock(&got.mutex);
}

static void on_reading(void *arg, int status, const char *position)
{
    (void)arg;
    pthread_mutex_lock(&got.mutex);
    got.endings++;
    got.status = status;
    snprintf(got.told, sizeof got.told, "%s", position);
    pthread_cond_broadcast(&got.changed);
    pthread_mutex_unlock(&got.mutex);
}

static void note_warning(void *arg, int connected, const char *sentence)
{
    pthread_mutex_lock(&got.mutex);
    if (connected && strcmp(sentence, "warning: ?") == 0)
        got.is_warned = true;
    pthread_mutex_unlock(&got.mutex);
}

static void wait_for(unsigned calls, unsigned endings)
{
    pthread_mutex_lock(&got.mutex);
    while (got.calls < calls || got.endings < endings)
        pthread_cond_wait(&got.changed, &got.mutex);
    pthread_mutex_unlock(&got.mutex);
}

static struct sluice_client *subscribe(const char *after)
{
    struct sluice_options o = options_make();
    struct sluice_subscription s = { .pattern = "{\"symbol\": [\"AAPL\"]}",
                                     .after = after,
                                     .from_first = after == NULL,
                                     .on_events = on_events,
                                     .on_reading = on_reading };
    struct sluice_client *c;

    got.events = got.calls = got.endings = 0;
    got.status = 1;
    o.on_receipt = NULL;
    o.on_state = note_warning;
    assert_int_equal(sluice_subscribe(&c, &o, &s), 0);
    return c;
}

static const sluice_v1_Freshness current = { .epoch = 2 }, stale = { .lag_ms = 15000, .epoch = 2 };

/* Accepts and welcomes a client. */
static void greet(struct server *s, const sluice_v1_Freshness *freshness)
{
    sluice_v1_Welcome welcome = { .protocol = 1, .epoch = 2 };
    sluice_v1_Hello hello;
    uint8_t frame[128];
    struct frame f;

    welcome.has_freshness = true;
    welcome.freshness = *freshness;
    server_accept(s);
    assert_true(server_read(s, &f));
    assert_int_equal(frame_get_hello(&hello, &f), 0);
    assert_true(hello.reads);
    server_write(s, frame, frame_put_welcome(frame, sizeof frame, &welcome));
}

/* Accepts, and returns what the client asks for. */
static const sluice_v1_Subscribe *asked_at(struct server *s, const sluice_v1_Freshness *freshness)
{
    static sluice_v1_Subscribe q;
    pb_istream_t in;
    struct frame f;

    greet(s, freshness);
    assert_true(server_read(s, &f));
    assert_int_equal(f.kind, CLIENT_SUBSCRIBE);
    in = pb_istream_from_buffer(f.body, f.body_bytes);
    assert_true(pb_decode(&in, sluice_v1_Subscribe_fields, &q));
    return &q;
}

static const sluice_v1_Subscribe *asked(void) { return asked_at(&server, &current); }

/* n events of 100 bytes that begin with `byte`. */
static void send_events(unsigned n, uint8_t byte, const char *position, bool end)
{
    static uint8_t frame[1 << 20], body[1 << 20];
    size_t at = 0;
    ssize_t head;

    for (unsigned i = 0; i < n; i++) {
        body[at++] = sluice_v1_Events_events_tag << 3 | 2;
        body[at++] = 100;
        memset(body + at, byte, 100);
        at += 100;
    }
    body[at++] = sluice_v1_Events_position_tag << 3 | 2;
    body[at++] = (uint8_t)strlen(position);
    memcpy(body + at, position, strlen(position));
    at += strlen(position);
    if (end) {
        body[at++] = sluice_v1_Events_end_tag << 3;
        body[at++] = 1;
    }
    head = frame_put_events_head(frame, sizeof frame, (uint32_t)at);
    assert_true(head > 0);
    memcpy(frame + head, body, at);
    server_write(&server, frame, head + (ssize_t)at);
}

static void send_error(sluice_v1_ErrorCode code, const char *position)
{
    sluice_v1_Error e = { .code = code, .message = "words", .closing = true };
    uint8_t frame[512];

    snprintf(e.position, sizeof e.position, "%s", position);
    server_write(&server, frame, frame_put_error(frame, sizeof frame, &e));
}

static void events_go_on_behind_the_last_position(void **state)
{
    struct sluice_client *c;
    const sluice_v1_Subscribe *q;

    (void)state;
    c = subscribe(NULL);
    q = asked();
    assert_string_equal(q->pattern, "{\"symbol\": [\"AAPL\"]}");
    assert_true(q->from_first);
    send_events(5000, 'a', "1-7-3", false); /* more than one allocation holds, in one call */
    wait_for(1, 0);
    assert_int_equal(got.events, 5000);
    assert_string_equal(got.position, "1-7-3");
    server_drop(&server);
    q = asked();
    assert_string_equal(q->after, "1-7-3");
    assert_false(q->from_first);
    send_events(0, 0, "1-9-0", false);
    send_events(2, 'b', "1-9-1", true);
    wait_for(3, 1);
    assert_int_equal(got.events, 5002);
    assert_int_equal(got.first[5001], 'b');
    assert_int_equal(got.status, 0);
    assert_string_equal(got.told, "1-9-1");
    sluice_close(c);
    server_drop(&server);
}

static void a_failover_that_took_events_back_is_told(void **state)
{
    const sluice_v1_Subscribe *q;
    struct sluice_client *c;

    (void)state;
    c = subscribe("1-20-0");
    assert_string_equal(asked()->after, "1-20-0");
    send_error(sluice_v1_ErrorCode_ERROR_TAKEN_BACK, "1-12-5");
    wait_for(0, 1);
    assert_int_equal(got.status, -ESTALE);
    assert_string_equal(got.told, "1-12-5");
    server_drop(&server);
    q = asked();
    assert_string_equal(q->after, "1-12-5");
    assert_int_equal(q->after_epoch, 0); /* what it has kept may still be in doubt */
    send_events(1, 'c', "2-13-0", false);
    wait_for(1, 1);
    sluice_close(c);
    server_drop(&server);
}

static void a_warning_goes_to_on_state(void **state)
{
    static const uint8_t body[] = { sluice_v1_Events_warning_tag << 3 | 2, 1, '?' };
    struct sluice_client *c = subscribe("1-20-0");
    uint8_t head[32];

    asked();
    server_write(&server, head, frame_put_events_head(head, sizeof head, sizeof body));
    server_write(&server, body, sizeof body);
    wait_for(1, 0);
    sluice_close(c);
    assert_true(got.is_warned && got.events == 0);
    server_drop(&server);
}

static void what_is_refused_ends_the_reading(void **state)
{
    static const struct {
        sluice_v1_ErrorCode code;
        int status;
        const char *position;
    } cases[] = {
        { sluice_v1_ErrorCode_ERROR_SUBSCRIPTION, -EINVAL, "" },
        { sluice_v1_ErrorCode_ERROR_LOG_BEGINS_LATER, -ENOENT, "1-50-0" },
        { sluice_v1_ErrorCode_ERROR_READING_NOT_PERMITTED, -EACCES, "" },
    };

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct sluice_client *c = subscribe("1-2-0");

        (void)asked();
        send_error(cases[i].code, cases[i].position);
        wait_for(0, 1);
        assert_int_equal(got.status, cases[i].status);
        assert_int_equal(sluice_epoch(c), cases[i].status == -ENOENT ? 2 : 0);
        assert_string_equal(got.told, cases[i].position);
        sluice_close(c);
        server_drop(&server);
    }
}

static struct sluice_client *subscribe_to_name(int wait)
{
    struct sluice_options o = options_make();
    struct sluice_subscription s = {
        .name = "prices", .wait_for_name = wait, .on_events = on_events, .on_reading = on_reading
    };
    struct sluice_client *c;

    got.calls = got.endings = 0;
    o.on_receipt = NULL;
    assert_int_equal(sluice_subscribe(&c, &o, &s), 0);
    return c;
}

static void is_acknowledged(const char *position)
{
    sluice_v1_Ack ack;
    struct frame f;

    do {
        assert_true(server_read(&server, &f));
        assert_int_equal(f.kind, CLIENT_ACK);
        assert_int_equal(frame_get_ack(&ack, &f), 0);
    } while (strcmp(ack.position, position) != 0); /* the ones before it may come, too */
}

static void a_name_continues_where_the_log_begins(void **state)
{
    struct sluice_client *c;

    (void)state;
    c = subscribe_to_name(0);
    (void)asked();
    send_error(sluice_v1_ErrorCode_ERROR_LOG_BEGINS_LATER, "1-49-0");
    wait_for(0, 1);
    assert_int_equal(got.status, -ENOENT);
    assert_string_equal(got.told, "1-49-0");
    server_drop(&server);
    assert_string_equal(asked()->after, "1-49-0");
    send_events(1, 'c', "1-50-0", false);
    wait_for(1, 1);
    sluice_close(c);
    server_drop(&server);
}

static void what_a_callback_has_got_is_acknowledged(void **state)
{
    struct sluice_client *c;
    const sluice_v1_Subscribe *q;
    uint64_t session;

    (void)state;
    c = subscribe_to_name(0);
    q = asked();
    session = q->session;
    assert_string_equal(q->name, "prices");
    assert_int_not_equal(session, 0);
    send_events(3, 'a', "1-7-3", false);
    is_acknowledged("1-7-3");
    assert_int_equal(sluice_ack(c, ""), -EINVAL);
    server_drop(&server);
    q = asked();
    assert_true(q->session == session);
    assert_string_equal(q->after, "1-7-3");
    send_events(0, 0, "1-7-3", false);
    is_acknowledged("1-7-3"); /* it may have been lost */
    send_events(1, 'b', "1-9-0", true);
    is_acknowledged("1-9-0");
    assert_int_equal(got.endings, 0);
    server_drop(&server); /* as a server does then */
    wait_for(3, 1);
    assert_int_equal(got.status, 0);
    assert_string_equal(got.told, "1-9-0");
    sluice_close(c);
}

static void closing_sends_the_last_ack(void **state)
{
    const struct sluice_subscription s = {
        .name = "prices", .ack_by_hand = 1, .on_events = on_events, .on_reading = on_reading
    };
    const struct sluice_options o = options_make();
    struct sluice_client *c;
    struct frame f;

    for (int round = 0; round < 20; round++) { /* the client's thread may or may not be asleep */
        got.calls = got.endings = 0;
        assert_int_equal(sluice_subscribe(&c, &o, &s), 0);
        (void)asked();
        send_events(1, 'a', "1-7-3", false);
        wait_for(1, 0);
        /* The thread wakes to both the Ack and the close, as it does on a busy machine. */
        pthread_mutex_lock(&c->mutex);
        c->closing = true;
        pthread_mutex_unlock(&c->mutex);
        assert_int_equal(sluice_ack(c, "1-7-3"), 0);
        is_acknowledged("1-7-3");
        assert_false(server_read(&server, &f));
        server_drop(&server);
        sluice_close(c);
    }
}

static void wait_until_sent(void)
{
    for (int unsent = 1; unsent > 0; sched_yield())
        assert_int_equal(ioctl(server.fd, TIOCOUTQ, &unsent), 0);
}

static void hold_handler(bool is_held)
{
    pthread_mutex_lock(&got.mutex);
    got.is_held = is_held;
    pthread_cond_broadcast(&got.changed);
    pthread_mutex_unlock(&got.mutex);
}

/* Returns a named reader that is held in the handler of 1-7-3, while its socket has more events. */
static struct sluice_client *reader_with_backlog(void)
{
    struct sluice_client *c = subscribe_to_name(0);

    hold_handler(true);
    (void)asked();
    send_events(1, 'a', "1-7-3", false);
    wait_for(1, 0);
    send_events(1, 'b', "1-8-0", false);
    send_events(0, 0, "1-9-0", false);
    wait_until_sent();
    return c;
}

/* After a reset, a node may end the connection without reading the remaining Acks. */
static void closing_with_unread_events_does_not_reset_the_connection(void **state)
{
    struct sluice_client *c = reader_with_backlog();
    struct pollfd reset = { .fd = server.fd };

    pthread_mutex_lock(&c->mutex);
    c->closing = true;
    pthread_mutex_unlock(&c->mutex);
    hold_handler(false);
    sluice_close(c);
    is_acknowledged("1-7-3");
    assert_int_equal(recv(server.fd, &(char){ 0 }, 1, 0), 0);
    assert_int_equal(poll(&reset, 1, 0), 0);
    assert_int_equal(got.calls, 1);
    server_drop(&server);
}

/* Resets the connection of reader_with_backlog(), and then lets its handler return. */
static void reset_after(struct sluice_client *c, sluice_v1_ErrorCode code, const char *position)
{
    const struct linger reset = { .l_onoff = 1 };

    send_error(code, position);
    wait_until_sent();
    assert_int_equal(setsockopt(server.fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset), 0);
    server_drop(&server);
    assert_int_equal(poll(&(struct pollfd){ .fd = c->connection.fd }, 1, PATIENCE_S * 1000), 1);
    hold_handler(false);
}

static void a_broken_connection_voids_the_backlog_of_a_name(void **state)
{
    struct sluice_client *c = reader_with_backlog();

    reset_after(c, sluice_v1_ErrorCode_ERROR_STOPPING, "");
    assert_string_equal(asked()->after, "1-7-3");
    send_events(1, 'b', "1-8-0", false);
    is_acknowledged("1-8-0");
    server_drop(&server);
    (void)asked();
    sluice_close(c);
    assert_int_equal(got.calls, 2);
    server_drop(&server);
}

static void a_backlog_before_removed_events_is_delivered(void **state)
{
    struct sluice_client *c = reader_with_backlog();

    reset_after(c, sluice_v1_ErrorCode_ERROR_LOG_BEGINS_LATER, "1-49-0");
    assert_string_equal(asked()->after, "1-49-0");
    sluice_close(c);
    assert_int_equal(got.calls, 3);
    assert_int_equal(got.status, -ENOENT);
    server_drop(&server);
}

static void a_name_in_use_ends_the_reading_or_is_waited_for(void **state)
{
    struct sluice_client *c;

    (void)state;
    c = subscribe_to_name(0);
    (void)asked();
    send_error(sluice_v1_ErrorCode_ERROR_SUBSCRIPTION_IN_USE, "");
    wait_for(0, 1);
    assert_int_equal(got.status, -EBUSY);
    sluice_close(c);
    server_drop(&server);
    c = subscribe_to_name(1);
    (void)asked();
    send_error(sluice_v1_ErrorCode_ERROR_SUBSCRIPTION_IN_USE, "");
    server_drop(&server);
    (void)asked();
    send_events(1, 'a', "1-7-3", false);
    wait_for(1, 0);
    assert_int_equal(got.endings, 0);
    sluice_close(c);
    server_drop(&server);
}

static void what_cannot_be_asked_for_is_refused_at_once(void **state)
{
    struct sluice_options o = options_make();
    struct sluice_subscription s = { .on_events = on_events, .on_reading = on_reading };
    char text[64] = "";
    struct sluice_client *c;

    (void)state;
    s.on_reading = NULL;
    assert_int_equal(sluice_subscribe(&c, &o, &s), -EINVAL);
    s.on_reading = on_reading;
    memset(text, '1', sizeof text - 1);
    s.after = text;
    assert_int_equal(sluice_subscribe(&c, &o, &s), -EINVAL);
}

static char last_sentence[200];

static void note_sentence(void *arg, int connected, const char *sentence)
{
    snprintf(last_sentence, sizeof last_sentence, "%s", sentence);
}

static void too_long_a_text_is_refused_with_its_limit(void **state)
{
    static char text[16384 + 2];
    struct sluice_options o = options_make();
    struct sluice_subscription s = { .on_events = on_events, .on_reading = on_reading };
    struct sluice_client *c;

    o.on_state = note_sentence;
    s.pattern = memset(text, ' ', sizeof text - 1);
    assert_int_equal(sluice_subscribe(&c, &o, &s), -EINVAL);
    assert_string_equal(last_sentence, "a pattern has at most 16384 bytes, and this one 16385");
    s.pattern = NULL;
    s.name = text + sizeof text - 1 - 65;
    assert_int_equal(sluice_subscribe(&c, &o, &s), -EINVAL);
    assert_string_equal(last_sentence, "a name has at most 64 bytes, and this one 65");
}

static void a_reader_that_has_held_its_name_waits_for_it(void **state)
{
    struct sluice_client *c = subscribe_to_name(0);

    (void)asked();
    send_events(1, 'a', "1-7-3", false);
    is_acknowledged("1-7-3");
    send_error(sluice_v1_ErrorCode_ERROR_SUBSCRIPTION_IN_USE, "");
    assert_string_equal(asked()->after, "1-7-3");
    assert_int_equal(got.endings, 0);
    sluice_close(c);
    server_drop(&server);
}

static void no_ack_is_sent_before_the_name_is_granted(void **state)
{
    struct sluice_client *c = subscribe_to_name(0);
    struct frame f;

    assert_int_equal(sluice_ack(c, "1-7-3"), 0);
    (void)asked();
    assert_int_equal(shutdown(server.fd, SHUT_WR), 0);
    assert_false(server_read(&server, &f));
    (void)asked();
    send_events(0, 0, "1-7-3", false);
    is_acknowledged("1-7-3");
    sluice_close(c);
    server_drop(&server);
}

static void send_heartbeat(const sluice_v1_Freshness *freshness)
{
    const sluice_v1_Events events = { .has_heartbeat = true, .heartbeat = *freshness };
    uint8_t head[16], body[128];
    pb_ostream_t out = pb_ostream_from_buffer(body, sizeof body);

    assert_true(pb_encode(&out, sluice_v1_Events_fields, &events));
    server_write(&server, head,
                 frame_put_events_head(head, sizeof head, (uint32_t)out.bytes_written));
    server_write(&server, body, (ssize_t)out.bytes_written);
}

/* The client knows `server`, and then four times the other one. */
static struct sluice_client *subscribe_at_two(struct server *other, uint32_t silence_ms)
{
    const struct sluice_subscription s = { .after = "2-1-0",
                                           .on_events = on_events,
                                           .on_reading = on_reading };
    struct sluice_options o = options_make();
    struct sluice_client *c;
    char list[5 * sizeof server.address];

    server_listen(other);
    snprintf(list, sizeof list, "%s,%s,%s,%s,%s", server.address, other->address, other->address,
             other->address, other->address);
    o.addresses = list;
    o.receipt_timeout_ms = silence_ms;
    got.calls = got.endings = 0;
    assert_int_equal(sluice_subscribe(&c, &o, &s), 0);
    return c;
}

static void a_silent_server_is_left(void **state)
{
    struct server other = { 0 };
    struct sluice_client *c = subscribe_at_two(&other, 1);

    assert_int_equal(asked_at(&server, &current)->heartbeat_ms, 1000);
    assert_int_equal(asked_at(&other, &current)->heartbeat_ms, 1000);
    sluice_close(c);
    server_drop(&server);
    server_end(&other);
}

/* The client finds three servers that it must pass over, and then a better one. */
static void moves(const sluice_v1_Freshness *own, const sluice_v1_Freshness *no_better,
                  const sluice_v1_Freshness *better)
{
    const sluice_v1_Freshness *passed[] = { own, &(sluice_v1_Freshness){ .epoch = 1 }, no_better };
    struct server other = { 0 };
    struct sluice_client *c = subscribe_at_two(&other, UINT32_MAX);
    struct frame f;

    assert_int_equal(asked_at(&server, &current)->heartbeat_ms, 3000);
    send_heartbeat(own);
    for (unsigned i = 0; i < 3; i++) {
        greet(&other, passed[i]);
        assert_false(server_read(&other, &f));
    }
    send_events(1, 'a', "2-7-3", false); /* they arrive although the other server does not answer */
    wait_for(1, 0);
    assert_string_equal(asked_at(&other, better)->after, "2-7-3");
    assert_false(server_read(&server, &f));
    assert_int_equal(got.calls, 1);
    sluice_close(c);
    server_drop(&server);
    server_end(&other);
}

static void a_stale_server_is_left_only_for_a_current_one(void **state)
{
    moves(&stale, &(sluice_v1_Freshness){ .lag_ms = 14000, .epoch = 2 }, &current);
}

static void a_cut_off_region_is_left_only_for_a_later_epoch(void **state)
{
    moves(&(sluice_v1_Freshness){ .epoch = 2, .region_silent_ms = 15000 }, &current,
          &(sluice_v1_Freshness){ .epoch = 3 });
}

static void a_heartbeat_from_the_backlog_starts_no_search(void **state)
{
    struct server other = { 0 };
    struct sluice_client *c = subscribe_at_two(&other, UINT32_MAX);

    (void)asked_at(&server, &current);
    pthread_mutex_lock(&got.mutex); /* blocks the handler */
    send_events(1, 'a', "2-7-3", false);
    send_heartbeat(&current);
    send_heartbeat(&stale);
    send_events(1, 'b', "2-8-3", false);
    wait_until_sent();
    pthread_mutex_unlock(&got.mutex);
    wait_for(2, 0);
    assert_null(c->finder);
    sluice_close(c);
    server_drop(&server);
    server_end(&other);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(events_go_on_behind_the_last_position),
        cmocka_unit_test(a_failover_that_took_events_back_is_told),
        cmocka_unit_test(a_warning_goes_to_on_state),
        cmocka_unit_test(too_long_a_text_is_refused_with_its_limit),
        cmocka_unit_test(what_is_refused_ends_the_reading),
        cmocka_unit_test(a_name_continues_where_the_log_begins),
        cmocka_unit_test(what_a_callback_has_got_is_acknowledged),
        cmocka_unit_test(closing_sends_the_last_ack),
        cmocka_unit_test(closing_with_unread_events_does_not_reset_the_connection),
        cmocka_unit_test(a_broken_connection_voids_the_backlog_of_a_name),
        cmocka_unit_test(a_backlog_before_removed_events_is_delivered),
        cmocka_unit_test(a_name_in_use_ends_the_reading_or_is_waited_for),
        cmocka_unit_test(what_cannot_be_asked_for_is_refused_at_once),
        cmocka_unit_test(a_reader_that_has_held_its_name_waits_for_it),
        cmocka_unit_test(no_ack_is_sent_before_the_name_is_granted),
        cmocka_unit_test(a_silent_server_is_left),
        cmocka_unit_test(a_stale_server_is_left_only_for_a_current_one),
        cmocka_unit_test(a_cut_off_region_is_left_only_for_a_later_epoch),
        cmocka_unit_test(a_heartbeat_from_the_backlog_starts_no_search),
    };

    return cmocka_run_group_tests(tests, client_rig_setup, client_rig_teardown);
}
