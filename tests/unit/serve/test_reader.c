/*
 * test_reader.c - programs that read a subscription with a name from a real node, while the log's
 * beginning moves past the events that they have not read.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <inttypes.h>
#include <pb_decode.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "net/frame.h"
#include "net/keep_alive.h"
#include "query/follow/committed.h"
#include "serve/subscribe/reader.h"
#include "tests/lib/test_app.h"

#define BLOCKS    12u
#define FRAME_MAX (1u << 20)
#define TURN_MS   5 /* the reader's turns, while it waits for the cluster */
#define TURNS_MAX 4000

static struct test_app t;
static struct store *store;
static struct holds *holds;
static struct committed *committed;
static struct record_source source;
static uint64_t at[BLOCKS]; /* the blocks' indexes */

static void on_settings(void *arg, const struct settings *s) { (void)arg, (void)s; }

static void on_failed(void *arg, const char *sentence)
{
    (void)arg;
    fail_msg("failed: %s", sentence);
}

static void on_decided(void *arg) { (void)arg; }
static const char *type_name(unsigned type) { return (void)type, NULL; }
static const char *(*type_names(void *arg))(unsigned type) { return (void)arg, type_name; }

static int setup(void **state)
{
    char dir[128], log_dir[128], error[LOG_ERROR_BYTES] = "";
    struct store_config config = { .dir = dir,
                                   .dedupe_memory_bytes_max = 32 << 20,
                                   .on_settings = on_settings,
                                   .failed = on_failed };
    struct cluster_config cluster = {
        .node = 1,
        .region = 1,
        .segment_age_ns_max = 300 * NS_PER_S,
        .log = { .segment_bytes = 1 << 20, .writes_max = 8, .mark_idle_ms = 10 },
        .link = &t.link,
        .links = 1
    };
    struct cluster_app app;

    (void)state;
    test_app_init(&t);
    cluster.dir = t.dir;
    snprintf(dir, sizeof dir, "%s/dedupe", t.dir);
    snprintf(log_dir, sizeof log_dir, "%s/log", t.dir);
    assert_int_equal(store_init(&store, &config), 0);
    store_app(store, &app);
    app.failed = on_failed;
    if (cluster_start(&t.cluster, &cluster, &app, error) < 0)
        fail_msg("no start: %s", error);
    assert_int_equal(store_start(store), 0);
    assert_int_equal(committed_open(&committed, t.cluster, store, log_dir), 0);
    source = committed_source(committed, type_names, NULL);
    assert_int_equal(holds_open(&holds, &(struct holds_config){ .cluster = t.cluster,
                                                                .store = store,
                                                                .decided = on_decided }),
                     0);
    for (unsigned i = 0; i < BLOCKS; i++) {
        test_app_fill(&t, 0, 10, 200, i * 10);
        test_app_submit(&t, 0);
        at[i] = test_app_answer(&t)->index;
    }
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    holds_close(holds);
    committed_close(committed);
    test_app_stop(&t);
    store_fini(store);
    test_app_fini(&t);
    return 0;
}

/* A program, at its first frame. */
struct program {
    struct reader *reader;
    int fd;
    uint8_t buf[FRAME_MAX];
    size_t bytes;
    struct frame frame;
};

static void ask(struct program *p, const sluice_v1_Subscribe *q)
{
    /* The reader's clock stands still, so that no heartbeat comes first. */
    const uint64_t now_ns = clock_monotonic_ns();
    int fd[2], e = -EAGAIN;
    struct frame f;
    ssize_t n;

    n = frame_put_subscribe(p->buf, sizeof p->buf, q);
    assert_true(n > 0 && frame_parse_client(&f, p->buf, (size_t)n, FRAME_MAX) == 0);
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fd), 0);
    assert_int_equal(reader_open(&p->reader, fd[0], NULL,
                                 &(struct identity){ .roles = ROLE_READER, .until_s = INT64_MAX },
                                 f.body, f.body_bytes, holds, NULL),
                     0);
    p->fd = fd[1];
    p->bytes = 0;
    for (int turns = 0; e == -EAGAIN; turns++) {
        struct pollfd wait = { .fd = p->fd, .events = POLLIN };

        assert_true(turns < TURNS_MAX);
        (void)reader_work(p->reader, &source, NULL, now_ns);
        if (poll(&wait, 1, TURN_MS) == 0)
            continue;
        n = read(p->fd, p->buf + p->bytes, sizeof p->buf - p->bytes);
        assert_true(n > 0);
        p->bytes += (size_t)n;
        e = frame_parse_server(&p->frame, p->buf, p->bytes, FRAME_MAX);
    }
    assert_int_equal(e, 0);
}

static void subscribe(struct program *p, const char *name, uint64_t session, const char *after)
{
    sluice_v1_Subscribe q = { .session = session, .from_first = after[0] == '\0' };

    snprintf(q.name, sizeof q.name, "%s", name);
    snprintf(q.after, sizeof q.after, "%s", after);
    ask(p, &q);
}

static void leave(struct program *p)
{
    reader_close(p->reader);
    close(p->fd);
}

/* Does the frame have the first event of the block at this index? */
static bool has_block(const struct program *p, uint64_t index)
{
    char id[48];
    int n = snprintf(id, sizeof id, "1-%" PRIu64 "-0", index);

    return p->frame.kind == SERVER_EVENTS &&
           memmem(p->frame.body, p->frame.body_bytes, id, (size_t)n) != NULL;
}

/* Another run of a program gets the name when the one before it has given it back. */
static void subscribe_when_free(struct program *p, const char *name, uint64_t session)
{
    sluice_v1_Error error = { 0 };

    do {
        if (error.code != 0)
            leave(p);
        subscribe(p, name, session, "");
        error.code = 0;
        if (p->frame.kind == SERVER_ERROR)
            assert_int_equal(frame_get_error(&error, &p->frame), 0);
    } while (error.code == sluice_v1_ErrorCode_ERROR_SUBSCRIPTION_IN_USE);
}

static void begin_at(uint64_t index)
{
    sluice_v1_Begins b = { .index = index };
    char sentence[LOG_ERROR_BYTES];

    assert_true(cluster_begins(t.cluster, cluster_epoch(t.cluster, 0), &b, sentence) > 0);
}

static void a_name_behind_the_beginning_is_told_once_and_continues_there(void **state)
{
    static struct program p;
    sluice_v1_Error error;
    char before[48];

    (void)state;
    subscribe(&p, "prices", 1, "");
    assert_true(has_block(&p, at[0]));
    leave(&p);
    begin_at(at[6]);
    snprintf(before, sizeof before, "1-%" PRIu64 "-2047", at[6] - 1);
    subscribe_when_free(&p, "prices", 2);
    assert_int_equal(frame_get_error(&error, &p.frame), 0);
    assert_int_equal(error.code, sluice_v1_ErrorCode_ERROR_LOG_BEGINS_LATER);
    assert_string_equal(error.position, before);
    assert_non_null(strstr(error.message, "has forgotten its first events"));
    leave(&p);
    subscribe_when_free(&p, "prices", 3);
    assert_true(has_block(&p, at[6]) && !has_block(&p, at[5]));
    leave(&p);
}

static void the_same_run_continues_at_once(void **state)
{
    static struct program p;
    sluice_v1_Error error;

    (void)state;
    subscribe(&p, "prices", 1, "");
    leave(&p);
    begin_at(at[6]);
    subscribe_when_free(&p, "prices", 1);
    assert_int_equal(frame_get_error(&error, &p.frame), 0);
    assert_int_equal(error.code, sluice_v1_ErrorCode_ERROR_LOG_BEGINS_LATER);
    leave(&p);
    subscribe(&p, "prices", 1, error.position);
    assert_true(has_block(&p, at[6]) && !has_block(&p, at[5]));
    leave(&p);
}

static void a_new_name_begins_at_the_beginning(void **state)
{
    static struct program p;

    (void)state;
    begin_at(at[4]);
    subscribe(&p, "news", 1, "");
    assert_true(has_block(&p, at[4]) && !has_block(&p, at[3]));
    leave(&p);
}

/* All events have the symbol hash 0, so share 1 gets none of them. */
static void a_name_moves_to_the_end_past_events_that_it_does_not_want(void **state)
{
    const sluice_v1_Subscribe q = {
        .name = "few", .session = 1, .from_first = true, .to_now = true, .share = 1, .shares = 2
    };
    static struct program p;
    bool goes_on;

    (void)state;
    ask(&p, &q);
    goes_on = reader_work(p.reader, &source, NULL, clock_monotonic_ns());
    leave(&p);
    assert_false(goes_on);
    holds_close(holds); /* it writes the last change, and waits until that is applied */
    holds = NULL;
    assert_int_equal(positions_find(store_positions(store), "few")[1].index, at[BLOCKS - 1]);
}

/* Gives the reader one turn, so many seconds from now. Returns false if it sends nothing. */
static bool turn_after(struct program *p, unsigned seconds, sluice_v1_Events *ret)
{
    pb_istream_t in;
    ssize_t n;

    assert_true(reader_work(p->reader, &source, NULL, clock_monotonic_ns() + seconds * NS_PER_S));
    n = read(p->fd, p->buf, sizeof p->buf);
    if (n < 0)
        return false;
    assert_int_equal(frame_parse_server(&p->frame, p->buf, (size_t)n, FRAME_MAX), 0);
    in = pb_istream_from_buffer(p->frame.body, p->frame.body_bytes);
    *ret = (sluice_v1_Events){ 0 };
    assert_true(pb_decode(&in, sluice_v1_Events_fields, ret));
    return true;
}

static void heartbeats_come_only_on_request_and_leave_turns_for_events(void **state)
{
    static struct program p;
    sluice_v1_Events frame = { 0 };
    char last[48];

    (void)state;
    ask(&p, &(sluice_v1_Subscribe){ 0 });
    assert_false(turn_after(&p, 3600, &frame));
    leave(&p);
    ask(&p, &(sluice_v1_Subscribe){ .heartbeat_ms = 3600 * 1000 });
    assert_false(turn_after(&p, 0, &frame));
    test_app_fill(&t, 0, 10, 200, 1000);
    test_app_submit(&t, 0);
    assert_int_equal(cluster_wait(t.cluster, test_app_answer(&t)->index, 60 * NS_PER_S), 0);
    assert_true(turn_after(&p, 3600, &frame) && frame.has_heartbeat);
    snprintf(last, sizeof last, "1-%" PRIu64 "-9", at[BLOCKS - 1]);
    assert_string_equal(frame.position, last);
    assert_int_equal(frame.epoch, 1);
    assert_int_equal(frame.heartbeat.lag_ms, 0); /* a single node is never behind */
    assert_true(turn_after(&p, 7200, &frame) && has_block(&p, at[BLOCKS - 1] + 1));
    leave(&p);
}

static int still_fetching(void *arg, uint64_t index, struct log_record *ret,
                          const void **ret_payload)
{
    return -EINPROGRESS;
}

static void heartbeats_continue_while_the_archive_or_the_last_ack_is_awaited(void **state)
{
    const sluice_v1_Subscribe q = {
        .name = "n", .session = 1, .from_first = true, .to_now = true, .heartbeat_ms = 3000
    };
    static struct program p;
    sluice_v1_Events frame = { 0 };

    (void)state;
    ask(&p, &q);
    assert_true(turn_after(&p, 3, &frame) && frame.has_heartbeat && frame.end);
    leave(&p);
    source.try_get = still_fetching;
    ask(&p, &q);
    assert_true(turn_after(&p, 3, &frame) && frame.has_heartbeat && !frame.end);
    leave(&p);
}

static uint64_t next_history(void *arg) { return cluster_history(t.cluster) + 1; }
static uint64_t nothing_committed(void *arg) { return 0; }

static sluice_v1_Freshness in_epoch_two(void *arg, uint64_t now_ns)
{
    return (sluice_v1_Freshness){ .epoch = 2 };
}

/* A node that has taken another node's base has a new history, and no committed record yet. */
static void a_new_history_is_called_a_failover_only_in_a_new_epoch(void **state)
{
    static uint8_t frame[SUBSCRIPTION_ROOM_MIN];

    for (int is_failover = 0; is_failover <= 1; is_failover++) {
        struct record_source log = source;
        struct subscription *s;
        const sluice_v1_Subscribe request = { 0 };
        sluice_v1_Error error;
        size_t bytes;

        assert_int_equal(subscription_open(&s, &log, &request, &error), 0);
        log.history = next_history;
        log.last = nothing_committed;
        if (is_failover)
            log.freshness = in_epoch_two;
        assert_int_equal(subscription_fill(s, &log, 1, frame, sizeof frame, &bytes, &error),
                         sluice_v1_ErrorCode_ERROR_NOT_READY);
        assert_int_equal(strstr(error.message, "failover") != NULL, is_failover);
        subscription_close(s);
    }
}

static uint64_t first_block(void *arg) { return (void)arg, at[0]; }
static uint64_t last_block(void *arg) { return (void)arg, at[BLOCKS - 1]; }

static void an_end_now_includes_the_events_that_have_a_receipt(void **state)
{
    static uint8_t frame[FRAME_MAX];

    for (int catches_up = 0; catches_up <= 1; catches_up++) {
        const sluice_v1_Subscribe request = { .from_first = true, .to_now = true };
        const uint64_t later_ns = catches_up ? 2 : 3 * NS_PER_S;
        struct record_source log = source;
        struct ingestion_id end;
        struct subscription *s;
        sluice_v1_Error error;
        size_t bytes;

        log.last = first_block;
        log.receipted = last_block;
        assert_int_equal(subscription_open(&s, &log, &request, &error), 0);
        assert_int_equal(subscription_fill(s, &log, 1, frame, sizeof frame, &bytes, &error), 0);
        assert_int_equal(bytes, 0);
        assert_false(subscription_is_due(s, &log, 2));
        log.last = catches_up ? last_block : first_block;
        assert_true(subscription_is_due(s, &log, later_ns));
        do
            assert_int_equal(
                subscription_fill(s, &log, later_ns, frame, sizeof frame, &bytes, &error),
                catches_up ? 0 : sluice_v1_ErrorCode_ERROR_NOT_READY);
        while (catches_up && !subscription_has_ended(s));
        assert_int_equal(subscription_end(s, &log, &end), catches_up);
        assert_int_equal(end.index, catches_up ? at[BLOCKS - 1] : 0);
        subscription_close(s);
    }
}

static sluice_v1_Freshness far_behind(void *arg, uint64_t now_ns)
{
    return (sluice_v1_Freshness){ .epoch = 1, .lag_ms = 60000 };
}

static void a_stale_node_warns_instead_of_waiting_for_receipted_events(void **state)
{
    static uint8_t frame[FRAME_MAX];
    static const char warning[] = "may lack the newest events";
    const sluice_v1_Subscribe request = { .from_first = true, .to_now = true };
    struct record_source log = source;
    struct subscription *s;
    sluice_v1_Error error;
    size_t bytes;

    log.last = first_block;
    log.receipted = last_block;
    log.freshness = far_behind;
    assert_int_equal(subscription_open(&s, &log, &request, &error), 0);
    assert_int_equal(subscription_fill(s, &log, 1, frame, sizeof frame, &bytes, &error), 0);
    assert_non_null(memmem(frame, bytes, warning, strlen(warning)));
    assert_true(subscription_has_ended(s));
    subscription_close(s);
}

static bool has_gone(uint32_t ack_ms, uint32_t sent_ms, uint8_t retransmits, uint8_t probes)
{
    return keep_alive_has_gone(&(struct tcp_info){ .tcpi_last_ack_recv = ack_ms,
                                                   .tcpi_last_data_sent = sent_ms,
                                                   .tcpi_retransmits = retransmits,
                                                   .tcpi_probes = probes });
}

static void a_dead_machine_is_told_from_a_paused_reader(void **state)
{
    assert_true(has_gone(30000, 4000, 7, 0));
    assert_true(has_gone(30000, 900000, 0, 3));
    assert_false(has_gone(29000, 4000, 7, 0));
    assert_false(has_gone(110000, 900000, 0, 0)); /* between two probes */
    assert_false(has_gone(240000, 900000, 0, 2)); /* one was lost, and one is on its way */
    assert_false(has_gone(110000, 110000, 9, 0)); /* the retransmission was answered */
    assert_false(has_gone(120000, 10, 9, 0));     /* the next one is on its way */
}

#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_name_behind_the_beginning_is_told_once_and_continues_there),
        T(the_same_run_continues_at_once),
        T(heartbeats_come_only_on_request_and_leave_turns_for_events),
        T(heartbeats_continue_while_the_archive_or_the_last_ack_is_awaited),
        T(a_new_name_begins_at_the_beginning),
        T(a_new_history_is_called_a_failover_only_in_a_new_epoch),
        T(an_end_now_includes_the_events_that_have_a_receipt),
        T(a_stale_node_warns_instead_of_waiting_for_receipted_events),
        cmocka_unit_test(a_dead_machine_is_told_from_a_paused_reader),
        T(a_name_moves_to_the_end_past_events_that_it_does_not_want),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
