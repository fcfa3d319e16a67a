/*
 * test_client_group.c - libsluice as a member of a group: what it commits, and what it drops. The
 * test is the server.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <pb_decode.h>
#include <poll.h>
#include <semaphore.h>

#include "tests/lib/client_rig.h"

static struct sluice_client *client;
static sem_t in_batch, has_error, is_warned;
static struct program {
    _Atomic int batches, revokes, status;
    _Atomic uint64_t missed;
    /* Set before the member joins. */
    int failing_batch; /* counted from 1 */
    bool lacks_assign, fails_assign, waits_for_close, by_hand;
    const char *commits_at_revoke;
} program;

static int on_assign(void *arg, const struct sluice_assignment *a) { return program.fails_assign; }

static int on_batch(void *arg, const struct sluice_batch *b)
{
    struct pollfd closed = { .fd = b->assignment->client->connection.fd, .events = POLLRDHUP };

    program.batches++;
    sem_post(&in_batch);
    if (program.waits_for_close)
        poll(&closed, 1, -1);
    return program.batches == program.failing_batch;
}

static void on_revoke(void *arg, const struct sluice_assignment *a)
{
    program.revokes++;
    if (program.commits_at_revoke != NULL)
        sluice_commit(a->client, a->generation, program.commits_at_revoke);
}

static void on_error(void *arg, int status, const char *message, uint64_t shares)
{
    program.status = status;
    program.missed = shares;
    sem_post(&has_error);
}

static void on_state(void *arg, int connected, const char *sentence)
{
    if (strcmp(sentence, "warning: undo") == 0)
        sem_post(&is_warned);
}

static void start(struct program how, const char *addresses)
{
    const struct sluice_member m = { .name = "risk",
                                     .commit_by_hand = how.by_hand,
                                     .on_batch = on_batch,
                                     .on_error = on_error,
                                     .on_assign = how.lacks_assign ? NULL : on_assign,
                                     .on_revoke = on_revoke };
    struct sluice_options o = options_make();

    program = how;
    sem_init(&in_batch, 0, 0);
    sem_init(&has_error, 0, 0);
    sem_init(&is_warned, 0, 0);
    o.on_state = on_state;
    o.addresses = addresses;
    assert_int_equal(sluice_join(&client, &o, &m), 0);
}

static void greet(struct server *s)
{
    const sluice_v1_Welcome welcome = { .protocol = 1 };
    uint8_t frame[64];
    struct frame f;

    server_accept(s);
    assert_true(server_read(s, &f));
    server_write(s, frame, frame_put_welcome(frame, sizeof frame, &welcome));
}

static void expect_join(const char *generation, const char *committed)
{
    static sluice_v1_Subscribe q;
    pb_istream_t in;
    struct frame f;

    greet(&server);
    assert_true(server_read(&server, &f));
    in = pb_istream_from_buffer(f.body, f.body_bytes);
    assert_true(pb_decode(&in, sluice_v1_Subscribe_fields, &q) && q.has_group);
    assert_string_equal(q.after, "");
    assert_string_equal(q.group.generation, generation);
    assert_string_equal(q.group.committed, committed);
}

static void send_body(const void *body, size_t bytes)
{
    uint8_t head[16];

    server_write(&server, head, frame_put_events_head(head, sizeof head, (uint32_t)bytes));
    server_write(&server, body, (ssize_t)bytes);
}

static void send_frame(sluice_v1_Events frame)
{
    uint8_t body[256];
    pb_ostream_t out = pb_ostream_from_buffer(body, sizeof body);

    assert_true(pb_encode(&out, sluice_v1_Events_fields, &frame));
    send_body(body, out.bytes_written);
}

/* Grants share 3. */
static void send_assignment(char generation)
{
    send_frame(
        (sluice_v1_Events){ .has_assignment = true,
                            .assignment = { .generation = { generation },
                                            .shares = 16,
                                            .warning = "undo",
                                            .granted_count = 1,
                                            .granted = { { .share = 3, .after = "0-0-0" } } } });
}

/* Sends the event 1-INDEX-0 in a frame with the position 1-INDEX-9. The index has one digit. */
static void send_event(int index, int share)
{
    char body[64];

    send_body(body,
              (size_t)sprintf(body, "\x0a\x09\x7a\x07\x0a\x05%d-%d-0\x12\x05%d-%d-9\x4a\x01%c", 1,
                              index, 1, index, share));
}

static void send_missed(void)
{
    send_frame((sluice_v1_Events){
        .has_missed = true, .missed.shares = { 1, { 3 } }, .position = "1-8-0" });
}

static void expect_ack(const char *position, uint64_t finished, bool revoked)
{
    sluice_v1_Ack ack;
    struct frame f;

    assert_true(server_read(&server, &f));
    assert_int_equal(frame_get_ack(&ack, &f), 0);
    assert_string_equal(ack.position, position);
    assert_int_equal(ack.finished, finished);
    assert_int_equal(ack.revoked, revoked);
}

static void join(struct program how)
{
    start(how, server.address);
    expect_join("", "");
    send_assignment('a');
}

static void expect_end(int status)
{
    struct frame f;

    assert_false(server_read(&server, &f));
    sem_wait(&has_error);
    assert_int_equal(program.status, status);
}

static int leave(void **state)
{
    sluice_close(client);
    server_drop(&server);
    return 0;
}

static void a_position_never_passes_an_uncommitted_event(void **state)
{
    join((struct program){ .by_hand = true });
    send_event(2, 3);
    expect_ack("", 1, false);
    send_frame((sluice_v1_Events){ .position = "1-3-0" });
    send_event(4, 3);
    expect_ack("", 2, false);
    assert_int_equal(sluice_commit(client, "a", "1-5-0"), -EINVAL);
    assert_int_equal(sluice_ack(client, "1-2-0"), -EINVAL);
    assert_int_equal(sluice_commit(client, "a", "1-2-0"), 0);
    expect_ack("1-2-0", 2, false);
    assert_int_equal(sluice_commit(client, "a", "1-4-0"), 0);
    expect_ack("1-4-9", 2, false);
    assert_int_equal(sluice_commit(client, "a", "1-2-0"), 0); /* does not move it back */
    send_missed();
    expect_ack("1-8-0", 2, false);
}

static void a_commit_counts_only_in_its_own_assignment(void **state)
{
    join((struct program){ .by_hand = true, .commits_at_revoke = "1-4-9" });
    send_event(4, 3);
    expect_ack("", 1, false);
    send_frame((sluice_v1_Events){ .revoke = true });
    expect_ack("1-4-9", 1, true);
    assert_int_equal(sluice_commit(client, "a", "1-4-9"), -ESTALE);
    send_assignment('b');
    send_event(5, 3);
    expect_ack("", 2, false);
    assert_int_equal(sluice_commit(client, "a", "1-4-9"), -ESTALE);
}

static void a_lost_connection_drops_waiting_events_but_reports_missed_ones(void **state)
{
    join((struct program){ .waits_for_close = true });
    send_event(2, 3);
    send_event(3, 3);
    send_missed();
    sem_wait(&in_batch);
    server_drop(&server);
    expect_join("a", "1-2-9");
    assert_int_equal(program.batches, 1);
    assert_int_equal(program.revokes, 1);
    assert_int_equal(program.missed, 1 << 3);
}

static void a_failed_batch_is_not_committed(void **state)
{
    join((struct program){ .failing_batch = 2, .commits_at_revoke = "1-3-9" });
    send_event(2, 3);
    send_event(3, 3);
    expect_ack("1-2-9", 1, false);
    expect_end(-ECANCELED);
}

static void a_failed_on_assign_ends_the_member(void **state)
{
    join((struct program){ .fails_assign = true });
    expect_end(-ECANCELED);
    assert_int_equal(program.revokes, 0);
}

static void a_rollback_without_on_assign_is_a_warning(void **state)
{
    join((struct program){ .lacks_assign = true });
    send_event(2, 3);
    expect_ack("1-2-9", 1, false);
    assert_int_equal(sem_trywait(&is_warned), 0);
}

static void an_event_of_another_share_ends_the_connection(void **state)
{
    struct frame f;

    join((struct program){ 0 });
    send_event(2, 4);
    assert_false(server_read(&server, &f));
    server_drop(&server);
    expect_join("a", "");
    assert_int_equal(program.batches, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(a_position_never_passes_an_uncommitted_event, leave),
        cmocka_unit_test_teardown(a_commit_counts_only_in_its_own_assignment, leave),
        cmocka_unit_test_teardown(a_lost_connection_drops_waiting_events_but_reports_missed_ones,
                                  leave),
        cmocka_unit_test_teardown(a_failed_batch_is_not_committed, leave),
        cmocka_unit_test_teardown(a_failed_on_assign_ends_the_member, leave),
        cmocka_unit_test_teardown(a_rollback_without_on_assign_is_a_warning, leave),
        cmocka_unit_test_teardown(an_event_of_another_share_ends_the_connection, leave),
    };

    return cmocka_run_group_tests(tests, client_rig_setup, client_rig_teardown);
}
