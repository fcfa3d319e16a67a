/*
 * test_late.c - requests with late events wait in blocks of their own: nobody else does, and what a
 * connection has sent stays in order, in the log and among its receipts.
 *
 * The fake cluster keeps late blocks for as long as a test says, as if their events were looked up
 * on the disk.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <pthread.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "tests/lib/ingest_rig.h"

#define HOUR_NS     (3600 * NS_PER_S)
#define CONNECTIONS 4u
#define EVENTS_MAX  (1u << 16)

static struct rig r;
static struct rig_stream stream[CONNECTIONS];
static struct rig_receipt receipt;
static uint8_t batch[1 << 18], frame[1 << 18];

/* The log: where each event is, by the number in its id, and in which of the blocks. */
static struct {
    uint64_t index;
    uint32_t slot;
    bool late;
} placed[EVENTS_MAX];
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static void seen(void *arg, const struct block *b)
{
    struct block_view v;

    (void)arg;
    if (b->accepted == 0)
        return;
    assert(block_view(&v, block_payload(b), b->write.record.payload_bytes) == 0);
    pthread_mutex_lock(&lock);
    for (uint32_t s = 0; s < v.header->events; s++) {
        uint32_t n = rig_event_number(v.payload + v.desc[s].offset, v.desc[s].bytes);

        assert(n > 0 && n < EVENTS_MAX && placed[n].index == 0);
        assert(v.desc[s].type == 1 && v.desc[s].timestamp_ns > 0);
        placed[n].index = b->index;
        placed[n].slot = s;
        placed[n].late = b->late;
    }
    pthread_mutex_unlock(&lock);
}

static void begin(void)
{
    memset(placed, 0, sizeof placed);
    rig_init(&r);
    rig_open(&r);
    r.cluster.seen = seen;
    fake_cluster_late_before(&r.cluster, clock_unix_ns() - HOUR_NS);
    rig_start(&r);
    for (unsigned i = 0; i < CONNECTIONS; i++)
        rig_stream_open(&stream[i], &r, false);
}

static void end(void)
{
    fake_cluster_hold_late(&r.cluster, false);
    for (unsigned i = 0; i < CONNECTIONS; i++)
        close(stream[i].fd);
    rig_close(&r);
}

/* An event behind the others of a batch; batches are joined by appending them. */
static size_t add(size_t at, uint64_t id, bool late)
{
    rig_timestamp_ns = late ? clock_unix_ns() - 2 * HOUR_NS : 0;
    at += rig_batch(batch + at, sizeof batch - at, 1, 1, id, 0, false);
    rig_timestamp_ns = 0;
    return at;
}

static void send_batch(unsigned connection, uint64_t request, size_t bytes)
{
    rig_send(stream[connection].fd, frame,
             rig_batch_frame(frame, sizeof frame, request, batch, bytes));
}

static void send_one(unsigned connection, uint64_t request, uint64_t id, bool late)
{
    send_batch(connection, request, add(0, id, late));
}

static void next_receipt(unsigned connection, uint64_t request, uint32_t accepted)
{
    rig_next_receipt(&stream[connection], &receipt, request);
    assert_int_equal(receipt.r.accepted, accepted);
}

static void only_the_connection_of_a_late_event_waits(void **state)
{
    (void)state;
    begin();
    fake_cluster_hold_late(&r.cluster, true);
    send_one(0, 1, 1, false);
    send_one(0, 2, 2, true);
    send_one(0, 3, 3, false); /* behind it, although it is not late */
    next_receipt(0, 1, 1);
    RIG_WAIT(&r, l->late_events >= 1 && r.cluster.held == 1);
    for (uint64_t i = 0; i < 200; i++) {
        send_one(1, i, 100 + i, false);
        next_receipt(1, i, 1);
    }
    pthread_mutex_lock(&lock);
    assert_int_equal(placed[2].index, 0);
    assert_int_equal(placed[3].index, 0);
    pthread_mutex_unlock(&lock);
    fake_cluster_hold_late(&r.cluster, false);
    next_receipt(0, 2, 1);
    next_receipt(0, 3, 1);
    assert_true(placed[2].late && placed[2].index > placed[299].index);
    assert_true(placed[3].index > placed[2].index ||
                (placed[3].index == placed[2].index && placed[3].slot > placed[2].slot));
    send_one(0, 4, 4, false); /* nothing of it is late any more */
    next_receipt(0, 4, 1);
    send_one(0, 5, 5, false);
    next_receipt(0, 5, 1);
    assert_false(placed[5].late);
    end();
}

static void a_request_moves_as_a_whole(void **state)
{
    size_t bytes = 0;

    (void)state;
    begin();
    send_one(1, 1, 900, false); /* in the same block, perhaps */
    for (uint64_t i = 1; i <= 100; i++) {
        if (i % 10 == 0)
            bytes += rig_batch(batch + bytes, sizeof batch - bytes, 0, 1, 1000 + i, 0, false);
        else if (i % 7 == 0)
            bytes += rig_batch(batch + bytes, sizeof batch - bytes, 1, 1, 0, 0, false);
        else
            bytes = add(bytes, i, i == 51);
    }
    r.cluster.seen = NULL; /* some have no number */
    send_batch(0, 7, bytes);
    rig_next_receipt(&stream[0], &receipt, 7);
    assert_int_equal(receipt.r.accepted, 90);
    assert_int_equal(receipt.r.refused, 10);
    assert_int_equal(receipt.exceptions, 10);
    assert_int_equal(receipt.assigned, 13);
    for (uint32_t i = 0; i < receipt.exceptions; i++)
        assert_int_equal(receipt.exception[i].position, 10 * i + 9);
    for (uint32_t i = 0; i < receipt.assigned; i++)
        assert_int_equal((receipt.id[i].position + 1) % 7, 0);
    assert_int_equal(rig_snapshot(&r)->late_events, 90);
    next_receipt(1, 1, 1);
    end();
}

/* A connection that is known to be late is held back; one that has just become late has a block
 * that is kept for it. */
static void past_the_bound_late_connections_wait_and_they_alone(void **state)
{
    enum { REQUESTS = 60, EVENTS = 200 };
    uint64_t id = 1;

    (void)state;
    begin();
    fake_cluster_hold_late(&r.cluster, true);
    for (uint64_t q = 0; q < REQUESTS; q++) {
        size_t bytes = 0;

        for (unsigned i = 0; i < EVENTS; i++)
            bytes = add(bytes, id++, true);
        send_batch(0, q, bytes);
    }
    RIG_WAIT(&r, l->receive_paused > 0);
    send_one(1, 1, 60001, true);
    for (uint64_t i = 0; i < 100; i++) {
        send_one(2, i, 61000 + i, false);
        next_receipt(2, i, 1);
    }
    assert_int_equal(rig_snapshot(&r)->late_refused, 0);
    fake_cluster_hold_late(&r.cluster, false);
    for (uint64_t q = 0; q < REQUESTS; q++)
        next_receipt(0, q, EVENTS);
    next_receipt(1, 1, 1);
    for (uint64_t i = 2; i < id; i++)
        assert_true(
            placed[i].index > placed[i - 1].index ||
            (placed[i].index == placed[i - 1].index && placed[i].slot == placed[i - 1].slot + 1));
    end();
}

static void late_datagrams_are_refused_when_too_many_wait(void **state)
{
    enum { DATAGRAMS = 8000 };
    int udp;

    (void)state;
    begin();
    udp = rig_udp(&r, false);
    fake_cluster_hold_late(&r.cluster, true);
    for (uint32_t i = 1; i <= DATAGRAMS; i++) {
        bool late = i % 4 != 0;

        rig_timestamp_ns = late ? clock_unix_ns() - 2 * HOUR_NS : 0;
        rig_send(udp, frame, rig_event(frame, sizeof frame, 1, 1, i));
        if (i % 200 == 0) /* the socket holds so many */
            RIG_WAIT(&r, l->datagrams_delivered == i);
    }
    rig_timestamp_ns = 0;
    RIG_WAIT(&r, l->committed[1] == DATAGRAMS / 4);
    assert_true(r.snap.ledger.late_refused > 0);
    assert_int_equal(r.snap.ledger.reason[sluice_v1_Reason_OVERLOADED], r.snap.ledger.late_refused);
    rig_check_balance(&r.snap.ledger);
    fake_cluster_hold_late(&r.cluster, false);
    RIG_WAIT(&r, l->committed[1] + l->late_refused == DATAGRAMS);
    for (uint32_t i = 1; i <= DATAGRAMS; i++)
        assert_true(placed[i].index == 0 || placed[i].late == (i % 4 != 0));
    close(udp);
    end();
}

static void a_flood_of_late_datagrams_leaves_room_for_a_connection(void **state)
{
    uint32_t n = 0;
    int udp;

    (void)state;
    begin();
    udp = rig_udp(&r, false);
    fake_cluster_hold_late(&r.cluster, true);
    rig_timestamp_ns = clock_unix_ns() - 2 * HOUR_NS;
    do {
        for (unsigned i = 0; i < 200; i++) /* the socket holds so many */
            rig_send(udp, frame, rig_event(frame, sizeof frame, 1, 1, ++n));
        RIG_WAIT(&r, l->decoded[1] == n);
    } while (r.snap.ledger.late_refused == 0);
    rig_fence = 7; /* it can neither join their block, nor take the last ones */
    send_one(0, 1, n + 1, true);
    rig_fence = 0;
    RIG_WAIT(&r, l->decoded[1] == n + 1);
    fake_cluster_hold_late(&r.cluster, false);
    next_receipt(0, 1, 1);
    close(udp);
    end();
}

static void late_datagrams_have_room_beside_batches_with_a_fence(void **state)
{
    int udp;

    (void)state;
    begin();
    udp = rig_udp(&r, false);
    fake_cluster_hold_late(&r.cluster, true);
    rig_fence = 7;
    for (uint64_t i = 1; i <= 2; i++) { /* one block is with the cluster, and one is open */
        send_one(0, i, i, true);
        RIG_WAIT(&r, l->decoded[1] == i && r.cluster.held == 1);
    }
    rig_fence = 8;
    send_one(1, 1, 4, true);
    RIG_WAIT(&r, l->decoded[1] == 3);
    rig_fence = 0;
    rig_timestamp_ns = clock_unix_ns() - 2 * HOUR_NS;
    rig_send(udp, frame, rig_event(frame, sizeof frame, 1, 1, 3));
    rig_timestamp_ns = 0;
    RIG_WAIT(&r, l->decoded[1] == 4);
    assert_int_equal(r.snap.ledger.late_refused, 0);
    fake_cluster_hold_late(&r.cluster, false);
    RIG_WAIT(&r, l->committed[1] == 4);
    assert_true(placed[2].index < placed[4].index && placed[4].index < placed[3].index);
    close(udp);
    end();
}

/* --- random sequences, and a plain model of them ------------------------------------------------
 */

#define REQUESTS_MAX 400u

/* Of one connection, in the order of sending. */
static struct {
    struct {
        uint32_t first, events;
    } request[REQUESTS_MAX];
    uint32_t sent, answered;
    uint64_t index; /* of the last event that is in the log, and its slot */
    uint32_t slot;
} model[CONNECTIONS];

/* Each request is answered in its turn; all of it is in one block, behind all that was sent before
 * it; or it is refused, and not in the log. */
static void check_answer(unsigned c)
{
    const uint32_t q = model[c].answered++;
    const uint32_t first = model[c].request[q].first, events = model[c].request[q].events;

    rig_next_receipt(&stream[c], &receipt, q);
    pthread_mutex_lock(&lock);
    if (receipt.r.accepted == 0) {
        assert_int_equal(receipt.r.refused, events);
        assert_int_equal(receipt.exception[0].reason, sluice_v1_Reason_OVERLOADED);
        for (uint32_t i = 0; i < events; i++)
            assert_int_equal(placed[first + i].index, 0);
        pthread_mutex_unlock(&lock);
        return;
    }
    assert_int_equal(receipt.r.accepted, events);
    assert_true(receipt.r.index > model[c].index ||
                (receipt.r.index == model[c].index && receipt.r.first_slot > model[c].slot));
    for (uint32_t i = 0; i < events; i++) {
        assert_int_equal(placed[first + i].index, receipt.r.index);
        assert_int_equal(placed[first + i].slot, receipt.r.first_slot + i);
    }
    model[c].index = receipt.r.index;
    model[c].slot = receipt.r.first_slot + events - 1;
    pthread_mutex_unlock(&lock);
}

static void send_random(unsigned c, uint32_t *id, uint64_t *seed)
{
    static const unsigned late_percent[CONNECTIONS] = { 0, 2, 30, 100 };
    uint32_t events = 1 + (uint32_t)(rig_random(seed) % (rig_random(seed) % 8 == 0 ? 300 : 10));
    const bool late = rig_random(seed) % 100 < late_percent[c];
    const uint32_t at = (uint32_t)(rig_random(seed) % events);
    size_t bytes = 0;

    model[c].request[model[c].sent].first = *id;
    model[c].request[model[c].sent].events = events;
    for (uint32_t i = 0; i < events; i++)
        bytes = add(bytes, (*id)++, late && (i == at || c == 3));
    send_batch(c, model[c].sent++, bytes);
}

static void order_is_kept_over_random_sequences(void **state)
{
    enum { RUNS = 6, STEPS = 900 };

    (void)state;
    for (uint64_t run = 1; run <= RUNS; run++) {
        uint64_t seed = run;
        uint32_t id = 1;

        memset(model, 0, sizeof model);
        begin();
        for (unsigned step = 0; step < STEPS && id < EVENTS_MAX - 400; step++) {
            unsigned c = (unsigned)(rig_random(&seed) % CONNECTIONS);

            if (model[c].sent < REQUESTS_MAX && model[c].sent - model[c].answered < 12)
                send_random(c, &id, &seed);
            if (rig_random(&seed) % 20 == 0)
                fake_cluster_hold_late(&r.cluster, rig_random(&seed) % 2 != 0);
            if (rig_random(&seed) % 40 == 0)
                fake_cluster_hold(&r.cluster, rig_random(&seed) % 3 == 0);
            if (rig_random(&seed) % 3 != 0)
                continue;
            /* Of the first connection, which is never late, answers come while late ones wait. */
            if (c != 0)
                fake_cluster_hold_late(&r.cluster, false);
            fake_cluster_hold(&r.cluster, false);
            if (model[c].answered < model[c].sent)
                check_answer(c);
        }
        fake_cluster_hold(&r.cluster, false);
        fake_cluster_hold_late(&r.cluster, false);
        for (unsigned c = 0; c < CONNECTIONS; c++) {
            while (model[c].answered < model[c].sent)
                check_answer(c);
        }
        assert_true(rig_snapshot(&r)->late_events > 0);
        end();
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_connection_of_a_late_event_waits),
        cmocka_unit_test(a_request_moves_as_a_whole),
        cmocka_unit_test(past_the_bound_late_connections_wait_and_they_alone),
        cmocka_unit_test(late_datagrams_have_room_beside_batches_with_a_fence),
        cmocka_unit_test(late_datagrams_are_refused_when_too_many_wait),
        cmocka_unit_test(a_flood_of_late_datagrams_leaves_room_for_a_connection),
        cmocka_unit_test(order_is_kept_over_random_sequences),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
