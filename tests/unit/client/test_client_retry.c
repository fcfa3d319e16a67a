/*
 * test_client_retry.c - libsluice: what the server cannot take now is sent again, and told once.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include "tests/lib/client_clock.h"
#include "tests/lib/client_rig.h"

static void refuse(struct server *s, uint64_t request, uint32_t events, uint32_t reason)
{
    struct receipt_exception e[4];
    struct receipt r = {
        .request = request, .refused = events, .exceptions = events, .exception = e
    };
    uint8_t buf[256];

    for (uint32_t i = 0; i < events; i++)
        e[i] = (struct receipt_exception){ .position = i, .reason = (sluice_v1_Reason)reason };
    server_write(s, buf, frame_put_receipt(buf, sizeof(buf), &r));
}

static void what_cannot_be_taken_now_is_sent_again(void **state)
{
    static const uint32_t reasons[] = { sluice_v1_Reason_NOT_LEADER, sluice_v1_Reason_OVERLOADED,
                                        sluice_v1_Reason_STOPPING };
    struct sluice_client *c = client_open_default();
    uint64_t request = batch_of_two(c);
    struct sluice_stats stats;
    uint8_t sent[512];
    uint32_t bytes = (uint32_t)server.taken;
    struct frame f;

    memcpy(sent, server.in, bytes);
    for (unsigned i = 0; i < 6; i++) {
        refuse(&server, request, 2, reasons[i % 3]);
        assert_int_equal(server_read_batch(&server, &f), request);
        assert_int_equal(f.frame_bytes, bytes);
        assert_memory_equal(server.in, sent, bytes);
        assert_int_equal(reports.n, 0);
    }
    server_receipt(&server, request, 2);
    assert_int_equal(sluice_flush(c, -1), 0);
    assert_int_equal(reports.result[1].reports, 1);
    assert_int_equal(reports.result[1].attempts, 7);
    assert_int_equal(reports.result[1].outcome[1].reason, 0);
    sluice_stats(c, &stats);
    assert_int_equal(stats.connects, 1);
    assert_int_equal(stats.events_refused, 0);
    assert_int_equal(stats.events_accepted, 2);
    client_give_up(c);
}

/* Programs that know what to do about a full disk are told at once, unless they ask for this. */
static void a_full_disk_is_told_at_once_or_waited_for(void **state)
{
    struct sluice_options o = options_make();
    struct frame f;

    for (unsigned i = 1; i <= 2; i++) {
        o.retry_transient = i == 2;
        struct sluice_client *c = client_open(&o);

        assert_int_equal(batch_send(c, i, 2, -1, NULL), 0);
        server_welcome(&server);
        uint64_t request = server_read_batch(&server, &f);

        refuse(&server, request, 2, sluice_v1_Reason_DISK_FULL);
        if (i == 2) {
            assert_int_equal(server_read_batch(&server, &f), request);
            server_receipt(&server, request, 2);
        }
        reports_wait(i);
        assert_int_equal(reports.result[i].outcome[1].reason,
                         i == 2 ? 0 : sluice_v1_Reason_DISK_FULL);
        client_give_up(c);
    }
}

/* Three events: one is taken, one refused for good, one is to come again; then two of them are
 * known as duplicates, which nobody has to hear. */
static void what_was_decided_stays_decided(void **state)
{
    struct receipt_exception first[] = { { .position = 1, .reason = sluice_v1_Reason_ID_CONFLICT },
                                         { .position = 2, .reason = sluice_v1_Reason_OVERLOADED } };
    struct receipt_exception second[] = {
        { .position = 0,
          .reason = sluice_v1_Reason_DUPLICATE,
          .first_index = 50,
          .first_slot = 11 },
        { .position = 1, .reason = sluice_v1_Reason_ID_CONFLICT },
    };
    struct receipt r = { .index = 50,
                         .first_slot = 11,
                         .accepted = 1,
                         .refused = 2,
                         .exceptions = 2,
                         .exception = first };
    struct sluice_client *c = client_open_default();
    const struct result *got = &reports.result[1];
    struct sluice_stats stats;
    uint8_t buf[256];
    struct frame f;

    assert_int_equal(batch_send(c, 1, 3, -1, NULL), 0);
    server_welcome(&server);
    r.request = server_read_batch(&server, &f);
    server_write(&server, buf, frame_put_receipt(buf, sizeof(buf), &r));
    assert_int_equal(server_read_batch(&server, &f), r.request);
    assert_int_equal(reports.n, 0);
    r = (struct receipt){ .request = r.request,
                          .index = 60,
                          .first_slot = 3,
                          .accepted = 1,
                          .duplicates = 1,
                          .refused = 1,
                          .exceptions = 2,
                          .exception = second };
    server_write(&server, buf, frame_put_receipt(buf, sizeof(buf), &r));
    assert_int_equal(sluice_flush(c, -1), 0);
    assert_int_equal(got->reports, 1);
    assert_int_equal(got->outcome[0].reason, 0);
    assert_int_equal(got->outcome[0].index, 50);
    assert_int_equal(got->outcome[0].slot, 11);
    assert_int_equal(got->outcome[1].reason, sluice_v1_Reason_ID_CONFLICT);
    assert_int_equal(got->outcome[2].reason, 0);
    assert_int_equal(got->outcome[2].index, 60);
    assert_int_equal(got->outcome[2].slot, 3);
    sluice_stats(c, &stats);
    assert_int_equal(stats.events_accepted, 2);
    assert_int_equal(stats.events_duplicate, 0);
    assert_int_equal(stats.events_refused, 1);
    client_give_up(c);
}

/* Late is refused as a whole, and the second sending finds it there. */
static void what_is_not_durable_in_both_regions_in_time_comes_again(void **state)
{
    struct receipt_exception whole = { .reason = sluice_v1_Reason_REGION_UNREACHABLE };
    struct receipt_exception there[2] = {
        { .position = 0, .reason = sluice_v1_Reason_DUPLICATE, .first_index = 50, .first_slot = 1 },
        { .position = 1, .reason = sluice_v1_Reason_DUPLICATE, .first_index = 50, .first_slot = 2 }
    };
    struct receipt r = { .refused = 2, .exceptions = 1, .exception = &whole };
    struct sluice_options o = options_make();
    struct frame_batch batch;
    uint8_t buf[256];
    struct frame f;

    o.durability = SLUICE_DEGRADED; /* is for receipts */
    assert_int_equal(sluice_open(&(struct sluice_client *){ NULL }, &o), -EINVAL);
    o.durability = SLUICE_REGION;
    struct sluice_client *c = client_open(&o);

    assert_int_equal(batch_send(c, 1, 2, -1, NULL), 0);
    server_welcome(&server);
    for (unsigned i = 0; i < 2; i++) {
        r.request = server_read_batch(&server, &f);
        assert_int_equal(frame_get_batch(&batch, &f), 0);
        assert_int_equal(batch.durability, sluice_v1_Durability_REGION);
        server_write(&server, buf, frame_put_receipt(buf, sizeof(buf), &r));
    }
    r = (struct receipt){ .request = server_read_batch(&server, &f),
                          .durability = sluice_v1_Durability_REGION,
                          .duplicates = 2,
                          .exceptions = 2,
                          .exception = there };
    server_write(&server, buf, frame_put_receipt(buf, sizeof(buf), &r));
    assert_int_equal(sluice_flush(c, -1), 0);
    assert_int_equal(reports.result[1].attempts, 3);
    assert_int_equal(reports.result[1].durability, SLUICE_REGION);
    assert_int_equal(reports.result[1].outcome[1].index, 50);
    client_give_up(c);
}

/* Three events: one is in the log, one was there before, one is refused for itself. */
static void what_is_stored_is_told_from_what_is_refused(void **state)
{
    struct receipt_exception whole = { .reason = sluice_v1_Reason_REGION_UNREACHABLE };
    struct receipt_exception own[2] = {
        { .position = 0, .reason = sluice_v1_Reason_DUPLICATE, .first_index = 40, .first_slot = 7 },
        { .position = 2, .reason = sluice_v1_Reason_TIMESTAMP_PAST }
    };
    struct receipt stored = { .index = 50,
                              .first_slot = 1,
                              .accepted = 1,
                              .duplicates = 1,
                              .refused = 1,
                              .durability = sluice_v1_Durability_QUORUM,
                              .exceptions = 2,
                              .exception = own };
    struct receipt r = { .refused = 3, .exceptions = 1, .exception = &whole };
    const struct result *got = &reports.result[1];
    struct sluice_options o = options_make();
    uint8_t inner[256], frame[512];
    struct frame f;

    o.retry_ms_max = 0;
    struct sluice_client *c = client_open(&o);

    assert_int_equal(batch_send(c, 1, 3, -1, NULL), 0);
    server_welcome(&server);
    r.request = stored.request = server_read_batch(&server, &f);
    ssize_t bytes = frame_put_bare_receipt(inner, sizeof(inner), &stored);
    ssize_t head = frame_put_receipt_head(frame, sizeof(frame), &r, (uint32_t)bytes);

    assert_true(bytes > 0 && head > 0);
    memcpy(frame + head, inner, (size_t)bytes);
    server_write(&server, frame, head + bytes);
    assert_int_equal(sluice_flush(c, -1), 0);
    assert_int_equal(got->outcome[0].reason, sluice_v1_Reason_REGION_UNREACHABLE);
    assert_int_equal(got->outcome[0].index, 40);
    assert_int_equal(got->outcome[1].reason, sluice_v1_Reason_REGION_UNREACHABLE);
    assert_int_equal(got->outcome[1].index, 50);
    assert_int_equal(got->outcome[1].slot, 1);
    assert_int_equal(got->outcome[2].reason, sluice_v1_Reason_TIMESTAMP_PAST);
    assert_int_equal(got->outcome[2].index, 0);
    client_give_up(c);
}

/* One event is durable in one region alone, the other, later, in both: all of it in one. */
static void of_a_batch_the_least_durability_is_told(void **state)
{
    static const struct {
        uint32_t first, second;
        int told;
    } cases[] = {
        { sluice_v1_Durability_DEGRADED, sluice_v1_Durability_REGION, SLUICE_DEGRADED },
        { sluice_v1_Durability_REGION, sluice_v1_Durability_DEGRADED, SLUICE_DEGRADED },
        { sluice_v1_Durability_QUORUM, sluice_v1_Durability_REGION, SLUICE_QUORUM },
        { sluice_v1_Durability_REGION, sluice_v1_Durability_REGION, SLUICE_REGION },
    };
    struct sluice_client *c = client_open_default();
    uint8_t buf[256];
    struct frame f;

    for (unsigned i = 0; i < 4; i++) {
        struct receipt_exception e = { .position = 1, .reason = sluice_v1_Reason_OVERLOADED };
        struct receipt r = { .index = 50,
                             .durability = cases[i].first,
                             .accepted = 1,
                             .refused = 1,
                             .exceptions = 1,
                             .exception = &e };

        assert_int_equal(batch_send(c, i + 1, 2, -1, NULL), 0);
        if (i == 0)
            server_welcome(&server);
        r.request = server_read_batch(&server, &f);
        server_write(&server, buf, frame_put_receipt(buf, sizeof(buf), &r));
        r.request = server_read_batch(&server, &f);
        e = (struct receipt_exception){ .reason = sluice_v1_Reason_DUPLICATE,
                                        .first_index = 50,
                                        .first_slot = 0 };
        r.durability = cases[i].second;
        r.duplicates = 1;
        r.refused = 0;
        server_write(&server, buf, frame_put_receipt(buf, sizeof(buf), &r));
        assert_int_equal(sluice_flush(c, -1), 0);
        assert_int_equal(reports.result[i + 1].durability, cases[i].told);
    }
    client_give_up(c);
}

/* Refuses the first batch of two, lets that time pass, and reads the batch again. */
static void refuse_for(struct sluice_client *c, struct server *s, uint32_t reason, unsigned ms)
{
    struct frame f;

    refuse(s, 1, 2, reason);
    client_catch_up(c, s);
    time_pass(c, ms);
    assert_int_equal(server_read_batch(s, &f), 1);
}

static void after_the_deadline_the_refusal_is_told(void **state)
{
    struct sluice_options o = options_make();

    o.retry_ms_max = 100;
    time_hold();
    struct sluice_client *c = client_open(&o);

    assert_int_equal(batch_of_two(c), 1);
    refuse_for(c, &server, sluice_v1_Reason_OVERLOADED, 99);
    refuse_for(c, &server, sluice_v1_Reason_OVERLOADED, 1); /* the last time at the end */
    refuse(&server, 1, 2, sluice_v1_Reason_OVERLOADED);
    reports_wait(1);
    assert_int_equal(reports.result[1].reports, 1);
    assert_int_equal(reports.result[1].attempts, 3);
    assert_int_equal(reports.result[1].outcome[0].reason, sluice_v1_Reason_OVERLOADED);
    client_give_up(c);
}

static void retries_can_go_on_forever(void **state)
{
    struct sluice_options o = options_make();

    o.retry_ms_max = SLUICE_RETRY_FOREVER;
    o.receipt_timeout_ms = o.ping_ms = UINT32_MAX;
    time_hold();
    struct sluice_client *c = client_open(&o);

    assert_int_equal(batch_of_two(c), 1);
    for (unsigned i = 0; i < 2; i++) /* together longer than any other value of retry_ms_max */
        refuse_for(c, &server, sluice_v1_Reason_NOT_LEADER, UINT32_MAX / 8 * 5);
    refuse_for(c, &server, sluice_v1_Reason_NOT_LEADER, o.backoff_ms_max);
    server_receipt(&server, 1, 2);
    reports_wait(1);
    assert_int_equal(reports.result[1].outcome[0].reason, 0);
    client_give_up(c);
}

/* For a program that is to end, and wants to know where things stand. */
static void retries_can_be_given_up(void **state)
{
    struct sluice_options o = options_make();
    struct frame f;

    o.backoff_ms_max = 60000;
    struct sluice_client *c = client_open(&o);

    assert_int_equal(sluice_silence_ms(c), 0); /* nothing waits */
    uint64_t request = batch_of_two(c);

    while (sluice_silence_ms(c) == 0)
        sched_yield();
    for (unsigned i = 0; i < 3; i++) {
        refuse(&server, request, 2, sluice_v1_Reason_OVERLOADED);
        assert_int_equal(server_read_batch(&server, &f), request);
    }
    sluice_stop_retrying(c);
    refuse(&server, request, 2, sluice_v1_Reason_OVERLOADED);
    assert_int_equal(sluice_flush(c, -1), 0);
    assert_int_equal(reports.result[1].outcome[0].reason, sluice_v1_Reason_OVERLOADED);
    assert_int_equal(sluice_silence_ms(c), 0);
    client_give_up(c);
}

/* Such an event could not be recognised when it comes again. */
static void a_batch_with_an_assigned_id_is_not_sent_again(void **state)
{
    struct receipt_exception e = { .position = 1, .reason = sluice_v1_Reason_OVERLOADED };
    struct receipt_assigned a = { .position = 0, .id_bytes = 4, .id = (const uint8_t *)"abcd" };
    struct receipt r = { .index = 5,
                         .accepted = 1,
                         .refused = 1,
                         .exceptions = 1,
                         .exception = &e,
                         .assigned = 1,
                         .assigned_id = &a };
    struct sluice_client *c = client_open_default();
    uint8_t buf[128];

    r.request = batch_of_two(c);
    server_write(&server, buf, frame_put_receipt(buf, sizeof(buf), &r));
    assert_int_equal(sluice_flush(c, -1), 0);
    assert_int_equal(reports.result[1].attempts, 1);
    assert_memory_equal(reports.result[1].id, "abcd", 4);
    assert_int_equal(reports.result[1].outcome[1].reason, sluice_v1_Reason_OVERLOADED);
    client_give_up(c);
}

/* Nor could one without an id, of a batch that may be in the log though it is refused. */
static void a_batch_without_ids_that_may_be_taken_is_not_sent_again(void **state)
{
    static const uint8_t event[] = { 0x08, 1, 0x12, 1, 's' }; /* type and source */
    const void *events[1] = { event };
    const size_t bytes[1] = { sizeof(event) };
    struct sluice_options o = options_make();
    struct frame f;

    o.allow_missing_ids = 1;
    struct sluice_client *c = client_open(&o);

    assert_int_equal(sluice_send(c, events, bytes, 1, (void *)1, -1, NULL), 0);
    server_welcome(&server);
    assert_int_equal(server_read_batch(&server, &f), 1);
    refuse(&server, 1, 1, sluice_v1_Reason_OVERLOADED); /* it was not even looked at */
    assert_int_equal(server_read_batch(&server, &f), 1);
    refuse(&server, 1, 1, sluice_v1_Reason_REGION_UNREACHABLE);
    assert_int_equal(sluice_flush(c, 5000), 0);
    assert_int_equal(reports.result[1].attempts, 2);
    assert_int_equal(reports.result[1].outcome[0].reason, sluice_v1_Reason_REGION_UNREACHABLE);
    client_give_up(c);
}

static void a_client_that_waits_forever_assigns_missing_ids(void **state)
{
    struct sluice_options o = options_make();
    const struct result *got = &reports.result[1];
    const uint8_t nameless[] = { 0x08, 1, 0x12, 1, 's', 0x1a, 0 }; /* type, source, empty id */
    uint8_t named[EVENT_MAX], sent[512];
    const void *events[] = { nameless, named };
    const size_t bytes[] = { sizeof nameless, event_make(named, "a") };
    struct frame f;

    o.allow_missing_ids = 1;
    o.retry_ms_max = SLUICE_RETRY_FOREVER;
    struct sluice_client *c = client_open(&o);

    assert_int_equal(sluice_send(c, events, bytes, 2, (void *)1, -1, NULL), 0);
    server_welcome(&server);
    assert_int_equal(server_read_batch(&server, &f), 1);
    memcpy(sent, server.in, f.frame_bytes);
    refuse(&server, 1, 2, sluice_v1_Reason_NOT_LEADER);
    assert_int_equal(server_read_batch(&server, &f), 1);
    assert_memory_equal(server.in, sent, f.frame_bytes);
    server_receipt(&server, 1, 2);
    assert_int_equal(sluice_flush(c, -1), 0);
    assert_int_equal(got->outcome[1].id_bytes, 0);
    assert_int_equal(got->outcome[0].id_bytes, sizeof got->id);
    assert_non_null(memmem(sent, f.frame_bytes, got->id, sizeof got->id));
    client_give_up(c);
}

/* The expected id must never change, because a retry may come from another release. */
static void a_repeated_call_with_a_trade_id_gets_the_same_ids(void **state)
{
    const uint8_t trade[] = { 0x08, 1, 0x12, 1, 's',  0x21, 1,    0, 0,  0,
                              0,    0, 0,    0, 0x32, 3,    0x42, 1, '7' };
    struct sluice_options o = options_make();
    struct frame f;

    o.allow_missing_ids = 1;
    struct sluice_client *c = client_open(&o);

    server_welcome(&server);
    for (uintptr_t call = 1; call <= 2; call++) {
        const struct result *got = &reports.result[call];

        assert_int_equal(sluice_send(c, (const void *[]){ trade }, &(size_t){ sizeof trade }, 1,
                                     (void *)call, -1, NULL),
                         0);
        server_receipt(&server, server_read_batch(&server, &f), 1);
        assert_int_equal(sluice_flush(c, -1), 0);
        assert_int_equal(got->outcome[0].id_bytes, sizeof got->id);
        assert_memory_equal(got->id,
                            "\xde\x82\xc2\xc6\x4e\xaa\x01\x03\x3c\x27\xff\x24\x2e\x0e\xe4\x3b",
                            sizeof got->id);
    }
    client_give_up(c);
}

static void a_feed_that_lifts_its_limit_leaves_ids_to_the_server(void **state)
{
    struct sluice_options o = options_make();
    const uint8_t nameless[] = { 0x08, 1, 0x12, 1, 's' }; /* type and source */
    struct frame f;

    o.allow_missing_ids = 1;
    struct sluice_client *c = client_open(&o);

    sluice_retry_on(c);
    assert_int_equal(sluice_send(c, (const void *[]){ nameless }, &(size_t){ sizeof nameless }, 1,
                                 (void *)1, -1, NULL),
                     0);
    server_welcome(&server);
    server_receipt(&server, server_read_batch(&server, &f), 1);
    assert_int_equal(sluice_flush(c, -1), 0);
    assert_int_equal(reports.result[1].outcome[0].id_bytes, 0);
    client_give_up(c);
}

/* The first answer was lost with its region: all of the batch has another place now. */
static void after_a_failover_the_last_place_is_told(void **state)
{
    struct receipt_exception e[2] = { { .position = 1, .reason = sluice_v1_Reason_ID_CONFLICT },
                                      { .position = 2, .reason = sluice_v1_Reason_OVERLOADED } };
    struct receipt r = {
        .index = 100, .accepted = 1, .refused = 2, .exceptions = 2, .exception = e
    };
    struct sluice_client *c = client_open_default();
    const struct result *got = &reports.result[1];
    uint8_t buf[256];
    struct frame f;

    assert_int_equal(batch_send(c, 1, 3, -1, NULL), 0);
    server_welcome(&server);
    r.request = server_read_batch(&server, &f);
    server_write(&server, buf, frame_put_receipt(buf, sizeof(buf), &r));
    r = (struct receipt){ .request = server_read_batch(&server, &f), .index = 90, .accepted = 3 };
    server_write(&server, buf, frame_put_receipt(buf, sizeof(buf), &r));
    assert_int_equal(sluice_flush(c, -1), 0);
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(got->outcome[i].reason, 0);
        assert_int_equal(got->outcome[i].index, 90);
        assert_int_equal(got->outcome[i].slot, i);
    }
    client_give_up(c);
}

/* What waits does not keep others from being sent, and takes its place in flight. */
static void others_go_on_while_one_waits(void **state)
{
    struct sluice_options o = options_make();
    struct frame f;

    o.requests_in_flight_max = 2;
    o.backoff_ms_max = 1; /* it is back at once */
    struct sluice_client *c = client_open(&o);
    uint64_t first = batch_of_two(c), second;

    for (unsigned i = 2; i < 50; i++) {
        refuse(&server, first, 2, sluice_v1_Reason_NOT_LEADER);
        assert_int_equal(batch_send(c, i, 1, -1, &second), 0);
        assert_int_equal(batch_send(c, 1000, 1, 0, NULL), -EAGAIN);
        for (unsigned k = 0; k < 2; k++) { /* in whatever order */
            uint64_t got = server_read_batch(&server, &f);

            assert_true(got == first || got == second);
            if (got == second)
                server_receipt(&server, second, 1);
        }
        reports_wait(i - 1);
    }
    server_receipt(&server, first, 2);
    assert_int_equal(sluice_flush(c, -1), 0);
    assert_int_equal(reports.result[1].attempts, 49);
    client_give_up(c);
}

/* A connection that breaks meanwhile changes nothing; closing tells what still waits. */
static void what_waits_outlives_a_break_and_not_a_close(void **state)
{
    struct sluice_options o = options_make();
    struct frame f;

    o.backoff_ms_max = 60000;
    struct sluice_client *c = client_open(&o);
    uint64_t request = batch_of_two(c);

    refuse(&server, request, 2, sluice_v1_Reason_NOT_LEADER);
    server_welcome(&server); /* drops the first connection */
    assert_int_equal(server_read_batch(&server, &f), request);
    for (unsigned i = 0; i < 2; i++) {
        refuse(&server, request, 2, sluice_v1_Reason_NOT_LEADER);
        assert_int_equal(server_read_batch(&server, &f), request);
    }
    refuse(&server, request, 2, sluice_v1_Reason_NOT_LEADER);
    server_receipt(&server, request,
                   2); /* for what this connection does not owe any more, or for it */
    client_give_up(c);
    assert_int_equal(reports.n, 1);
    assert_true(reports.result[1].status == -ECANCELED || reports.result[1].status == 0);
}

/* That server comes first, `server` second. */
static struct sluice_client *open_with_another(struct server *other)
{
    struct sluice_options o = options_make();
    char addresses[80];

    server_listen(other);
    snprintf(addresses, sizeof(addresses), "%s,%s", other->address, server.address);
    o.addresses = addresses;
    return client_open(&o);
}

/* The second batch is with the first server when that is left: its receipt counts. */
static void what_a_server_has_is_answered_before_it_is_left(void **state)
{
    struct server other;
    struct frame f;

    time_hold();
    struct sluice_client *c = open_with_another(&other);

    for (unsigned i = 1; i <= 2; i++)
        assert_int_equal(batch_send(c, i, 2, -1, NULL), 0);
    server_welcome(&other);
    assert_int_equal(server_read_batch(&other, &f), 1);
    assert_int_equal(server_read_batch(&other, &f), 2);
    refuse_for(c, &other, sluice_v1_Reason_NOT_LEADER, 999);
    refuse_for(c, &other, sluice_v1_Reason_NOT_LEADER, 20); /* it is borne for a second */
    refuse(&other, 1, 2, sluice_v1_Reason_NOT_LEADER);
    client_catch_up(c, &other);
    time_pass(c, 999); /* the first batch is due again, but not for this server */
    client_catch_up(c, &other);
    server_receipt(&other, 2, 2);
    assert_false(server_read(&other, &f));
    time_release();
    server_welcome(&server);
    assert_int_equal(server_read_batch(&server, &f), 1);
    server_receipt(&server, 1, 2);
    assert_int_equal(sluice_flush(c, -1), 0);
    assert_int_equal(reports.result[2].attempts, 1);
    assert_int_equal(reports.result[2].outcome[0].reason, 0);
    client_give_up(c);
    server_end(&other);
}

/* Whose first server refuses all that it gets. */
static void is_left_for_the_next(uint32_t reason)
{
    struct server other;
    struct sluice_client *c = open_with_another(&other);
    struct frame f;

    assert_int_equal(batch_send(c, 1, 2, -1, NULL), 0);
    server_welcome(&other);
    while (server_read(&other, &f)) {
        assert_int_equal(f.kind, CLIENT_BATCH);
        refuse(&other, 1, 2, reason);
    }
    server_welcome(&server);
    assert_int_equal(server_read_batch(&server, &f), 1);
    server_receipt(&server, 1, 2);
    assert_int_equal(sluice_flush(c, -1), 0);
    assert_int_equal(reports.result[1].reports, 1);
    assert_int_equal(reports.result[1].outcome[0].reason, 0);
    client_give_up(c);
    server_end(&other);
}

static void a_server_that_knows_no_leader_is_left_for_the_next(void **state)
{
    is_left_for_the_next(sluice_v1_Reason_NOT_LEADER);
}

/* An operator may have given its region up for the other one. */
static void a_server_that_has_lost_the_other_region_is_left_for_the_next(void **state)
{
    is_left_for_the_next(sluice_v1_Reason_REGION_UNREACHABLE);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, client_rig_setup, client_clock_teardown)
    const struct CMUnitTest tests[] = {
        TEST(what_cannot_be_taken_now_is_sent_again),
        TEST(a_full_disk_is_told_at_once_or_waited_for),
        TEST(what_is_not_durable_in_both_regions_in_time_comes_again),
        TEST(what_is_stored_is_told_from_what_is_refused),
        TEST(of_a_batch_the_least_durability_is_told),
        TEST(what_was_decided_stays_decided),
        TEST(after_the_deadline_the_refusal_is_told),
        TEST(retries_can_go_on_forever),
        TEST(retries_can_be_given_up),
        TEST(a_batch_with_an_assigned_id_is_not_sent_again),
        TEST(a_batch_without_ids_that_may_be_taken_is_not_sent_again),
        TEST(a_client_that_waits_forever_assigns_missing_ids),
        TEST(a_repeated_call_with_a_trade_id_gets_the_same_ids),
        TEST(a_feed_that_lifts_its_limit_leaves_ids_to_the_server),
        TEST(after_a_failover_the_last_place_is_told),
        TEST(others_go_on_while_one_waits),
        TEST(what_waits_outlives_a_break_and_not_a_close),
        TEST(a_server_that_knows_no_leader_is_left_for_the_next),
        TEST(a_server_that_has_lost_the_other_region_is_left_for_the_next),
        TEST(what_a_server_has_is_answered_before_it_is_left),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
