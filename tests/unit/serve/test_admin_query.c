/*
 * test_admin_query.c - queries of the admin server: long answers come in slices, who reads slowly
 * or goes away holds nobody up, and errors are sentences. Threads: the server's, and one a slice.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <pb_decode.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/output/buffer.h"
#include "cli/common/await.h"
#include "serve/admin/admin_connection.h"
#include "tests/lib/admin_fixture.h"

#define BLOCKS 40u
#define EVENTS 600u

static void fill(struct fixture *x)
{
    for (unsigned i = 0; i < BLOCKS; i++)
        fake_admin_block(&x->fake, EVENTS);
}

static sluice_v1_QueryEnd end_of(struct fixture *x)
{
    sluice_v1_QueryEnd end = sluice_v1_QueryEnd_init_zero;
    pb_istream_t in = pb_istream_from_buffer(x->response.body, x->response.body_bytes);

    assert_string_equal(x->response.error, "");
    assert_true(x->response.done);
    assert_int_equal(x->response.which, ADMIN_BODY_QUERY_END);
    assert_true(pb_decode(&in, sluice_v1_QueryEnd_fields, &end));
    return end;
}

static void until(_Atomic unsigned *counter, unsigned n)
{
    const struct timespec pause = { .tv_nsec = 1000000 };
    uint64_t until_ns = clock_monotonic_ns() + WAIT_MS * NS_PER_MS;

    while (atomic_load(counter) < n && clock_monotonic_ns() < until_ns)
        nanosleep(&pause, NULL);
    assert_true(atomic_load(counter) >= n);
}

/* Reads the answer to its end. Returns how many events it had, which are in order. */
static unsigned take_events(struct fixture *x)
{
    unsigned n = 0;
    uint64_t before = 0;

    for (next(x); !x->response.done; next(x), n++) {
        struct admin_event e = event_of(x);

        assert_true((e.index << 16 | e.slot) > before);
        before = e.index << 16 | e.slot;
    }
    return n;
}

static void a_long_answer_has_each_event_once(void **state)
{
    struct fixture *x = *state;
    struct admin_request r = { .which = ADMIN_QUERY };

    serve(x, true);
    fill(x);
    ask(x, &r);
    assert_int_equal(take_events(x), BLOCKS * EVENTS);
    assert_int_equal(end_of(x).events, BLOCKS * EVENTS);
    assert_int_equal(end_of(x).lag_ns, 5);
    assert_true(atomic_load(&x->fake.query_slices) > 3);
    r.query.limit = 20000; /* over several slices, on the same connection */
    ask(x, &r);
    assert_int_equal(take_events(x), 20000);
    assert_int_equal(end_of(x).events, 20000);
    r.query.what = sluice_v1_QueryRequest_What_COUNT;
    r.query.limit = 0;
    ask(x, &r);
    next(x);
    assert_int_equal(x->response.which, ADMIN_BODY_QUERY_COUNT);
    next(x);
    assert_int_equal(end_of(x).events, BLOCKS * EVENTS);
}

/* Reads a file to the end of the answer. */
static void take_file(struct fixture *x, struct buffer *file)
{
    for (next(x); !x->response.done; next(x)) {
        if (x->response.which == ADMIN_BODY_QUERY_PROGRESS)
            continue;
        assert_int_equal(x->response.which, ADMIN_BODY_QUERY_OUTPUT);
        buffer_put(file, x->response.body, x->response.body_bytes);
    }
}

/* The second reader begins only when the second slice has begun. */
static void a_file_is_the_same_for_an_early_and_a_late_reader(void **state)
{
    struct fixture *x = *state;
    const struct admin_request r = { .which = ADMIN_QUERY,
                                     .query = { .has_output = true, .progress_ms = 1 } };
    struct buffer fast = { 0 }, slow = { 0 };
    unsigned lines = 0;

    serve(x, true);
    fill(x);
    ask(x, &r);
    take_file(x, &fast);
    assert_int_equal(end_of(x).events, BLOCKS * EVENTS);
    for (size_t i = 0; i < fast.bytes; i++)
        lines += fast.at[i] == '\n';
    assert_int_equal(lines, BLOCKS * EVENTS);
    atomic_store(&x->fake.query_slices, 0);
    ask(x, &r);
    until(&x->fake.query_slices, 2);
    take_file(x, &slow);
    assert_int_equal(slow.bytes, fast.bytes);
    assert_memory_equal(slow.at, fast.at, fast.bytes);
    buffer_fini(&fast);
    buffer_fini(&slow);
}

static void a_refused_query_gets_no_part_of_a_file(void **state)
{
    static const sluice_v1_QueryRequest wrong[] = {
        { .has_output = true, .output.format = sluice_v1_QueryOutput_Format_CSV, .from_ns = 13 },
        { .has_output = true, .output.format = sluice_v1_QueryOutput_Format_ARROW + 1 },
        { .has_output = true, .output.times = sluice_v1_QueryOutput_Times_MS + 1 },
        { .has_output = true,
          .output = { .format = sluice_v1_QueryOutput_Format_ARROW,
                      .rounds = true,
                      .decimals = 19 } },
        { .has_output = true, .output.columns = "time,prize" },
    };
    struct fixture *x = *state;

    serve(x, true);
    fill(x);
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        call(x, &(struct admin_request){ .which = ADMIN_QUERY, .query = wrong[i] });
        assert_int_equal(x->response.code, EINVAL);
    }
}

/* The client reads nothing meanwhile, so no more than the first few slices can have run. */
static void a_failover_between_two_slices_ends_the_answer(void **state)
{
    struct fixture *x = *state;
    struct admin_request r = { .which = ADMIN_QUERY };

    serve(x, true);
    fill(x);
    ask(x, &r);
    until(&x->fake.query_slices, 2);
    atomic_fetch_add(&x->fake.history, 1);
    assert_true(take_events(x) < BLOCKS * EVENTS);
    assert_int_equal(x->response.code, ESTALE);
    ask(x, &r);
    assert_int_equal(take_events(x), BLOCKS * EVENTS);
}

static void slow_readers_hold_nobody_up(void **state)
{
    struct fixture *x = *state;
    struct admin_request r = { .which = ADMIN_QUERY };
    struct admin_client slow[2 * TASKS_MAX];

    serve(x, true);
    fill(x);
    for (unsigned i = 0; i < 2 * TASKS_MAX; i++) {
        assert_int_equal(admin_client_open(&slow[i], x->path), 0);
        assert_int_equal(admin_client_send(&slow[i], &r), 0);
    }
    until(&x->fake.query_slices, 2 * TASKS_MAX);
    ask(x, &r);
    assert_int_equal(take_events(x), BLOCKS * EVENTS);
    for (unsigned i = 0; i < 2 * TASKS_MAX; i++)
        admin_client_close(&slow[i]);
}

static void who_goes_away_ends_his_query(void **state)
{
    struct fixture *x = *state;
    struct admin_request r = { .which = ADMIN_QUERY }, status = { .which = ADMIN_STATUS };
    struct admin_client gone[TASKS_MAX];

    serve(x, true);
    fill(x);
    atomic_store(&x->fake.query_hold, true);
    for (unsigned i = 0; i < TASKS_MAX; i++) {
        assert_int_equal(admin_client_open(&gone[i], x->path), 0);
        assert_int_equal(admin_client_send(&gone[i], &r), 0);
    }
    until(&x->fake.query_slices, TASKS_MAX);
    call(x, &status); /* others are answered meanwhile */
    assert_int_equal(x->response.which, ADMIN_BODY_STATUS);
    ask(x, &r); /* waits for a place */
    for (unsigned i = 0; i < TASKS_MAX; i++)
        admin_client_close(&gone[i]);
    until(&x->fake.query_stops, TASKS_MAX);
    atomic_store(&x->fake.query_hold, false);
    assert_int_equal(take_events(x), BLOCKS * EVENTS);
}

static void a_refusal_is_a_sentence(void **state)
{
    struct fixture *x = *state;
    struct admin_request r = { .which = ADMIN_QUERY, .query.from_ns = 13 };

    serve(x, true);
    fill(x);
    call(x, &r);
    assert_int_equal(x->response.code, EINVAL);
    assert_string_equal(x->response.error, "no query may begin at 13");
}

static void a_stop_ends_queries(void **state)
{
    struct fixture *x = *state;
    struct admin_request r = { .which = ADMIN_QUERY };

    serve(x, true);
    fill(x);
    atomic_store(&x->fake.query_hold, true);
    ask(x, &r);
    until(&x->fake.query_slices, 1);
    admin_close(x->admin);
    x->admin = NULL;
    assert_int_equal(atomic_load(&x->fake.query_stops), 1);
}

/* Without progress_ms, the server behaves as a node before 0.6. */
static void a_command_waits_for_a_working_node_until_the_timeout(void **state)
{
    struct fixture *x = *state;
    struct admin_request r = { .which = ADMIN_QUERY,
                               .query = { .after_index = 1000, .timeout_ms = 70000 } };
    struct await w;

    serve(x, true);
    fake_admin_block(&x->fake, 1);
    for (r.query.progress_ms = 0; r.query.progress_ms <= 1; r.query.progress_ms++) {
        atomic_store(&x->fake.query_hold, true);
        ask(x, &r);
        await_init(&w, &r, 4 * WAIT_MS);
        assert_int_equal(w.limit_ms, 70000 + 2 * WAIT_MS);
        w.probe_after_ms = 1;
        w.limit_ms = 50;
        assert_int_equal(await_next(&w, &x->client, &x->response), -ETIME);
        atomic_store(&x->fake.query_hold, false);
        w.limit_ms = 0;
        assert_int_equal(await_next(&w, &x->client, &x->response), 0);
        end_of(x);
    }
}

static void a_command_notices_a_node_that_hangs(void **state)
{
    static const struct admin_request requests[] = {
        { .which = ADMIN_QUERY, .query.timeout_ms = UINT32_MAX },
        { .which = ADMIN_ARCHIVE },
        { .which = ADMIN_STATUS },
    };
    struct fixture *x = *state;
    struct await w;

    serve(x, false); /* the socket exists, but no thread serves it */
    assert_int_equal(admin_client_open(&x->client, x->path), 0);
    for (size_t i = 0; i < sizeof requests / sizeof *requests; i++) {
        ask(x, &requests[i]);
        await_init(&w, &requests[i], 20);
        assert_int_equal(await_next(&w, &x->client, &x->response), -ETIMEDOUT);
    }
}

static void progress_comes_between_whole_responses(void **state)
{
    struct fixture *x = *state;
    const struct admin_request r = { .which = ADMIN_QUERY, .query.progress_ms = 1 };
    unsigned events = 0;

    serve(x, true);
    fill(x);
    atomic_store(&x->fake.query_hold, true);
    ask(x, &r);
    next(x);
    assert_int_equal(x->response.which, ADMIN_BODY_QUERY_PROGRESS);
    atomic_store(&x->fake.query_hold, false);
    for (next(x); !x->response.done; next(x))
        events += x->response.which == ADMIN_BODY_EVENT;
    assert_int_equal(events, BLOCKS * EVENTS);
}

int main(void)
{
#define QUERY_TEST(f)                                                                              \
    cmocka_unit_test_setup_teardown(f, admin_fixture_setup, admin_fixture_teardown)
    const struct CMUnitTest tests[] = {
        QUERY_TEST(a_long_answer_has_each_event_once),
        QUERY_TEST(a_file_is_the_same_for_an_early_and_a_late_reader),
        QUERY_TEST(a_refused_query_gets_no_part_of_a_file),
        QUERY_TEST(a_failover_between_two_slices_ends_the_answer),
        QUERY_TEST(slow_readers_hold_nobody_up),
        QUERY_TEST(who_goes_away_ends_his_query),
        QUERY_TEST(a_refusal_is_a_sentence),
        QUERY_TEST(a_stop_ends_queries),
        QUERY_TEST(a_command_waits_for_a_working_node_until_the_timeout),
        QUERY_TEST(a_command_notices_a_node_that_hangs),
        QUERY_TEST(progress_comes_between_whole_responses),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
