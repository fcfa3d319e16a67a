/*
 * test_trace.c - traces: what a worker notes of requests and events, and the spans that it becomes.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <string.h>
#include <unistd.h>

#include "config/config.h"
#include "telemetry/trace/spans.h"
#include "tests/lib/ingest_rig.h"

static const uint8_t parent[TRACE_PARENT_BYTES] = {
    1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 21, 22, 23, 24, 25, 26, 27, 28, 1,
};

/* --- spans ------------------------------------------------------------------------------------ */

static void each_span_belongs_to_the_first_and_follows_the_one_before(void **state)
{
    struct trace t = { .request = true,
                       .begun_unix_ns = 1000000,
                       .begun_ns = 500,
                       .stage_ns = { 10, 20, 30, 40 },
                       .events = 5,
                       .accepted = 3,
                       .duplicates = 1,
                       .index = 77,
                       .answered_ns = 900,
                       .region_ns = 1500 };
    uint8_t random[SPANS_RANDOM_BYTES];
    static const struct {
        const char *name;
        uint64_t from_ns, to_ns;
    } want[SPANS_MAX] = {
        { "ingest request", 0, 1000 },
        { "decode", 0, 10 },
        { "validate", 10, 30 },
        { "enrich", 30, 60 },
        { "batch", 60, 100 },
        { "commit", 100, 400 },
        { "commit in both regions", 400, 1000 },
    };
    otlp_Span s[SPANS_MAX];

    (void)state;
    for (size_t i = 0; i < sizeof random; i++)
        random[i] = (uint8_t)(100 + i);
    memcpy(t.parent, parent, sizeof parent);
    assert_int_equal(spans_make(&t, random, s), SPANS_MAX);
    for (size_t i = 0; i < SPANS_MAX; i++) {
        assert_string_equal(s[i].name, want[i].name);
        assert_int_equal(s[i].start_time_unix_nano, 1000000 + want[i].from_ns);
        assert_int_equal(s[i].end_time_unix_nano, 1000000 + want[i].to_ns);
        assert_memory_equal(s[i].trace_id, parent, 16);
        assert_int_equal(s[i].parent_span_id.size, 8);
        assert_memory_equal(s[i].parent_span_id.bytes, i == 0 ? parent + 16 : s[0].span_id, 8);
        for (size_t j = 0; j < i; j++)
            assert_memory_not_equal(s[i].span_id, s[j].span_id, 8);
    }
    assert_int_equal(s[0].status.code, otlp_StatusCode_STATUS_CODE_ERROR);
    assert_string_equal(s[0].status.message, "events refused: 1");
    assert_int_equal(s[0].attributes_count, 5);
    assert_string_equal(s[0].attributes[4].key, "sluice.log_index");
    assert_int_equal(s[0].attributes[4].value.value.int_value, 77);
    assert_false(s[6].has_status);
    t.region_missing = true;
    (void)spans_make(&t, random, s);
    assert_int_equal(s[6].status.code, otlp_StatusCode_STATUS_CODE_ERROR);
}

static void a_trace_without_a_parent_begins_one(void **state)
{
    const struct trace t = { .events = 1, .reason = sluice_v1_Reason_SOURCE_MISSING };
    uint8_t random[SPANS_RANDOM_BYTES];
    otlp_Span s[SPANS_MAX];

    (void)state;
    memset(random, 9, sizeof random);
    assert_int_equal(spans_make(&t, random, s), 5); /* it was refused: there is no commit */
    assert_memory_equal(s[0].trace_id, random, 16);
    assert_int_equal(s[0].parent_span_id.size, 0);
    assert_string_equal(s[0].status.message, "source_missing");
}

static void a_text_is_cut_between_characters(void **state)
{
    otlp_KeyValue a;
    char text[80];

    (void)state;
    memset(text, 'x', sizeof text);
    memcpy(text + 62, "\xc3\xa9", 3); /* the second byte would be the last one */
    spans_put_text(&a, "key", text);
    assert_int_equal(strlen(a.value.value.string_value), 62);
}

/* --- pools ------------------------------------------------------------------------------------ */

static void a_full_pool_gives_nothing_and_counts(void **state)
{
    struct trace_pool p = { 0 };
    struct trace *first;

    (void)state;
    assert_int_equal(trace_pool_init(&p), 0);
    first = trace_take(&p);
    for (unsigned i = 1; i < TRACES_MAX; i++)
        assert_non_null(trace_take(&p));
    assert_null(trace_take(&p));
    assert_int_equal(p.dropped, 1);
    trace_give(&p, first);
    assert_ptr_equal(ring_pop(&p.given), first);
    assert_true(ring_push(&p.idle, first));
    assert_ptr_equal(trace_take(&p), first);
    trace_pool_fini(&p);
}

static void only_a_sampled_parent_wants_spans(void **state)
{
    uint8_t p[TRACE_PARENT_BYTES];

    (void)state;
    memcpy(p, parent, sizeof p);
    assert_true(trace_is_wanted(p));
    p[24] = 2;
    assert_false(trace_is_wanted(p));
    p[24] = 3;
    memset(p, 0, 16);
    assert_false(trace_is_wanted(p));
    memcpy(p, parent, 16);
    memset(p + 16, 0, 8);
    assert_false(trace_is_wanted(p));
}

/* --- a worker --------------------------------------------------------------------------------- */

struct traced {
    struct rig rig;
    struct trace_pool pool;
    struct rig_stream s;
    struct rig_receipt receipt;
};

static struct traced *open_traced(const char *sample, uint64_t region)
{
    struct traced *t = aligned_alloc(64, (sizeof *t + 63) / 64 * 64);

    assert_non_null(t);
    memset(t, 0, sizeof *t);
    assert_int_equal(trace_pool_init(&t->pool), 0);
    rig_init(&t->rig);
    t->rig.config.trace.sample = (uint32_t)strtoul(sample, NULL, 10);
    t->rig.traces = &t->pool;
    rig_open(&t->rig);
    fake_cluster_region(&t->rig.cluster, 0, region > 0);
    rig_start(&t->rig);
    rig_stream_open(&t->s, &t->rig, false);
    return t;
}

static void close_traced(struct traced *t)
{
    close(t->s.fd);
    rig_close(&t->rig);
    trace_pool_fini(&t->pool);
    free(t);
}

static void send_request(struct traced *t, uint64_t request, uint32_t n)
{
    static uint8_t frame[1 << 16];

    rig_send(t->s.fd, frame, rig_request(frame, sizeof frame, request, n, request * 1000));
    rig_next_receipt(&t->s, &t->receipt, request);
}

/* Waits for the next trace. */
static struct trace *next_trace(struct traced *t)
{
    uint64_t deadline = 0;
    struct trace *x;

    while ((x = ring_pop(&t->pool.given)) == NULL) {
        if (!rig_wait_more(&deadline))
            fail_msg("no trace within the deadline");
    }
    return x;
}

static void one_of_n_requests_is_traced(void **state)
{
    struct traced *t = open_traced("3", 0);
    const struct trace *x;

    (void)state;
    for (uint64_t request = 1; request <= 6; request++)
        send_request(t, request, (uint32_t)request * 10);
    x = next_trace(t);
    assert_true(x->request);
    assert_int_equal(x->events, 30);
    assert_int_equal(x->accepted, 30);
    assert_true(x->index > 0 && x->answered_ns > x->begun_ns && x->region_ns == 0);
    for (unsigned i = 0; i < TRACE_STAGES; i++)
        assert_true(x->stage_ns[i] > 0);
    assert_int_equal(next_trace(t)->events, 60);
    assert_true(ring_empty(&t->pool.given));
    close_traced(t);
}

static void a_trace_waits_for_the_other_region(void **state)
{
    struct traced *t = open_traced("1", 1);
    const struct trace *x;

    (void)state;
    send_request(t, 1, 2);
    (void)rig_snapshot(&t->rig); /* a turn later */
    assert_true(ring_empty(&t->pool.given));
    fake_cluster_region(&t->rig.cluster, t->receipt.r.index, true);
    x = next_trace(t);
    assert_true(x->region_ns >= x->answered_ns && !x->region_missing);
    close_traced(t);
}

/* --- the address ------------------------------------------------------------------------------ */

static void only_this_machine_gets_spans_without_tls(void **state)
{
    static const char *const here[] = { "http://localhost:4318/v1/traces", "http://127.0.0.1/",
                                        "http://127.9.9.9", "http://[::1]:4318/" };
    static const char *const elsewhere[] = {
        "http://collector:4318/v1/traces",
        "http://10.0.0.1/",
        "http://127.0.0.1.example.org/",
        "http://localhost@example.org/",
        "http://[::2]/",
        "http://localhost:1@example.org/",
        "http://localhost.example.org",
        "http://[::1].example/",
        "http://",
    };

    (void)state;
    for (size_t i = 0; i < sizeof here / sizeof *here; i++)
        assert_true(config_url_is_local(here[i]));
    for (size_t i = 0; i < sizeof elsewhere / sizeof *elsewhere; i++)
        assert_false(config_url_is_local(elsewhere[i]));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_span_belongs_to_the_first_and_follows_the_one_before),
        cmocka_unit_test(a_trace_without_a_parent_begins_one),
        cmocka_unit_test(a_text_is_cut_between_characters),
        cmocka_unit_test(a_full_pool_gives_nothing_and_counts),
        cmocka_unit_test(only_a_sampled_parent_wants_spans),
        cmocka_unit_test(one_of_n_requests_is_traced),
        cmocka_unit_test(a_trace_waits_for_the_other_region),
        cmocka_unit_test(only_this_machine_gets_spans_without_tls),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
