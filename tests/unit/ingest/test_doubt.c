/*
 * test_doubt.c - events in conflict until they are compared, through real sockets: what the
 * comparer is asked, what receipts and ledger say of its answers, and who waits for it.
 *
 * The comparer's thread is the test: it takes what is asked, and answers when it likes.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tests/lib/ingest_rig.h"

#define ASKED_MAX 4u
#define ID_AT     10u /* in an event of rig_event(): behind type and source */

static uint8_t batch[1 << 18], frame[1 << 18];
static struct rig_stream stream, other;
static struct rig_receipt receipt;
static struct rig r;
static struct wake comparer;

/* Ids are 1, 2, ...; those above 1000 are known, with other bytes. */
static void decide(void *arg, struct block *b)
{
    for (uint32_t i = 0; i < b->events; i++) {
        const uint8_t *event = block_payload(b) + b->desc[i].offset;
        uint64_t n;

        if (b->desc[i].session_flags & DESC_ID_ASSIGNED)
            continue;
        assert(event[ID_AT] == 0x1a && event[ID_AT + 1] == sizeof n);
        memcpy(&n, event + ID_AT + 2, sizeof n);
        if (n > 1000)
            fake_cluster_verdict(b, i, VERDICT_CONFLICT, n, (uint16_t)(n % 100));
    }
}

static void begin(void)
{
    struct compare_link *link = &r.cluster.link.compare;

    rig_open(&r);
    r.cluster.decide = decide;
    assert_int_equal(ring_init(&link->asked, ASKED_MAX), 0);
    assert_int_equal(ring_init(&link->answered, ASKED_MAX), 0);
    assert_int_equal(wake_open(&comparer), 0);
    atomic_store(&link->comparer, &comparer);
    rig_start(&r);
    rig_stream_open(&stream, &r, false);
}

static void end(void)
{
    struct compare_link *link = &r.cluster.link.compare;

    close(stream.fd);
    rig_close(&r);
    ring_fini(&link->asked);
    ring_fini(&link->answered);
    wake_close(&comparer);
}

static void request(struct rig_stream *s, uint64_t number, uint32_t events, uint64_t id)
{
    rig_send(s->fd, frame, rig_request(frame, sizeof frame, number, events, id));
}

static struct comparison *next_asked(void)
{
    uint64_t deadline = 0;
    struct comparison *c;

    while ((c = ring_pop(&r.cluster.link.compare.asked)) == NULL)
        assert_true(rig_wait_more(&deadline));
    return c;
}

static void answer(struct comparison *c, enum compare_answer all)
{
    for (uint32_t i = 0; i < c->events; i++)
        c->event[i].answer = (uint8_t)all;
    assert_true(ring_push(&r.cluster.link.compare.answered, c));
    wake_up(&r.cluster.link.wake);
}

static void the_answer_is_in_the_receipt_and_in_the_ledger(void **state)
{
    static uint8_t sent[4096];
    struct comparison *c;

    rig_init(&r);
    begin();
    request(&stream, 1, 6, 998); /* 998, 999 and 1000 are new */
    c = next_asked();
    assert_int_equal(c->events, 3);
    for (uint32_t i = 0; i < 3; i++) {
        size_t bytes = rig_event(sent, sizeof sent, 1, 1, 1001 + i);

        assert_int_equal(c->event[i].first_index, 1001 + i);
        assert_int_equal(c->event[i].first_slot, 1 + i);
        assert_int_equal(c->event[i].bytes, bytes);
        assert_memory_equal(c->event[i].data, sent, ID_AT + 10); /* the time is behind that */
    }
    RIG_WAIT(&r, l->committed[1] == 3 && l->in_flight[1] == 3);
    rig_check_balance(&r.snap.ledger);
    c->event[0].answer = COMPARE_SAME;
    c->event[1].answer = COMPARE_OTHER;
    c->event[2].answer = COMPARE_UNKNOWN;
    assert_true(ring_push(&r.cluster.link.compare.answered, c));
    wake_up(&r.cluster.link.wake);
    rig_next_receipt(&stream, &receipt, 1);
    assert_int_equal(receipt.r.accepted, 3);
    assert_int_equal(receipt.r.duplicates, 1);
    assert_int_equal(receipt.r.refused, 2);
    assert_int_equal(receipt.exceptions, 3);
    assert_int_equal(receipt.exception[0].reason, sluice_v1_Reason_DUPLICATE);
    assert_int_equal(receipt.exception[0].position, 3);
    assert_int_equal(receipt.exception[0].first.index, 1001);
    assert_int_equal(receipt.exception[0].first.slot, 1);
    assert_int_equal(receipt.exception[1].reason, sluice_v1_Reason_ID_CONFLICT);
    assert_int_equal(receipt.exception[2].reason, sluice_v1_Reason_OVERLOADED);
    assert_false(receipt.exception[2].has_first);
    RIG_WAIT(&r, l->duplicate[1] == 1 && l->conflict[1] == 1 && l->refused[1] == 1);
    assert_int_equal(r.snap.ledger.reason[sluice_v1_Reason_OVERLOADED], 1);
    end();
}

static void a_connection_waits_in_its_order_and_no_other_does(void **state)
{
    struct comparison *first, *second;

    rig_init(&r);
    begin();
    rig_stream_open(&other, &r, false);
    request(&stream, 1, 1, 2000);
    request(&stream, 2, 1, 1);
    request(&stream, 3, 1, 3000);
    request(&stream, 4, 2, 10);
    request(&other, 9, 1, 5);
    rig_next_receipt(&other, &receipt, 9);
    assert_int_equal(receipt.r.accepted, 1);
    first = next_asked();
    second = next_asked();
    RIG_WAIT(&r, l->committed[1] == 4);
    assert_int_equal(r.snap.ledger.receipts, 1);
    assert_int_equal(r.snap.blocks_free + 1 >= r.snap.blocks, true); /* no block waits */
    answer(first, COMPARE_SAME);
    rig_next_receipt(&stream, &receipt, 1);
    assert_int_equal(receipt.r.duplicates, 1);
    rig_next_receipt(&stream, &receipt, 2);
    assert_int_equal(receipt.r.accepted, 1);
    answer(second, COMPARE_OTHER);
    rig_next_receipt(&stream, &receipt, 3);
    assert_int_equal(receipt.exception[0].reason, sluice_v1_Reason_ID_CONFLICT);
    rig_next_receipt(&stream, &receipt, 4);
    assert_int_equal(receipt.r.accepted, 2);
    close(other.fd);
    end();
}

static void what_there_is_no_room_for_is_to_come_again(void **state)
{
    struct comparison *c[ASKED_MAX];

    rig_init(&r);
    begin();
    for (uint32_t i = 0; i <= ASKED_MAX; i++) {
        request(&stream, i, 1, 2000 + i);
        if (i < ASKED_MAX)
            c[i] = next_asked();
    }
    RIG_WAIT(&r, l->refused[1] == 1);
    for (uint32_t i = 0; i < ASKED_MAX; i++) {
        answer(c[i], COMPARE_SAME);
        rig_next_receipt(&stream, &receipt, i);
        assert_int_equal(receipt.r.duplicates, 1);
    }
    rig_next_receipt(&stream, &receipt, ASKED_MAX); /* in its turn all the same */
    assert_int_equal(receipt.exception[0].reason, sluice_v1_Reason_OVERLOADED);
    end();
}

/* Receipts with many assigned ids fill the room behind one that nobody answers. */
static void a_receipt_without_room_has_the_oldest_go_out(void **state)
{
    struct comparison *c;
    uint64_t sent = 1, got = 1;

    rig_init(&r);
    r.config.pipeline.held_bytes_max = 1 << 20;
    r.config.ingest.tcp.output_bytes_max = 4 << 20;
    begin();
    request(&stream, 0, 1, 2000);
    c = next_asked();
    for (; sent < 60; sent++)
        request(&stream, sent, 900, 0);
    rig_next_receipt(&stream, &receipt, 0);
    assert_int_equal(receipt.exception[0].reason, sluice_v1_Reason_OVERLOADED);
    for (; got < sent; got++) {
        rig_next_receipt(&stream, &receipt, got);
        assert_int_equal(receipt.r.accepted, 900);
        assert_int_equal(receipt.assigned, 900);
    }
    answer(c, COMPARE_SAME); /* too late: it is counted already */
    RIG_WAIT(&r, l->committed[1] == 59 * 900 && l->refused[1] == 1 && l->duplicate[1] == 0);
    end();
}

static void who_has_gone_is_told_nothing_and_counted(void **state)
{
    struct comparison *c;

    rig_init(&r);
    begin();
    rig_stream_open(&other, &r, false);
    request(&other, 1, 3, 2000);
    c = next_asked();
    (void)setsockopt(other.fd, SOL_SOCKET, SO_LINGER, &(struct linger){ .l_onoff = 1 },
                     sizeof(struct linger)); /* a reset */
    close(other.fd);
    RIG_WAIT(&r, r.snap.connections == 1);
    answer(c, COMPARE_SAME);
    RIG_WAIT(&r, l->duplicate[1] == 3 && l->receipts_undeliverable == 1);
    end();
}

static void datagrams_are_counted_and_answered(void **state)
{
    static uint8_t reply[65536];
    struct comparison *lone, *asked;
    int fd;

    rig_init(&r);
    begin();
    fd = rig_udp(&r, false);
    rig_send(fd, batch, rig_event(batch, sizeof batch, 1, 0, 4000));
    lone = next_asked();
    assert_int_equal(lone->events, 1);
    rig_send(fd, batch, rig_batch(batch, sizeof batch, 1, 20, 5000, 7, true));
    asked = next_asked();
    assert_int_equal(asked->events, 20);
    answer(asked, COMPARE_SAME); /* they come back in their order; nothing depends on it */
    answer(lone, COMPARE_OTHER);
    assert_true(rig_receipt_decode(&receipt, reply, rig_answer(fd, reply, sizeof reply)));
    assert_int_equal(receipt.r.request, 7);
    assert_int_equal(receipt.r.duplicates, 20);
    RIG_WAIT(&r, l->duplicate[1] == 20 && l->conflict[1] == 1);
    close(fd);
    end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_answer_is_in_the_receipt_and_in_the_ledger),
        cmocka_unit_test(a_connection_waits_in_its_order_and_no_other_does),
        cmocka_unit_test(what_there_is_no_room_for_is_to_come_again),
        cmocka_unit_test(a_receipt_without_room_has_the_oldest_go_out),
        cmocka_unit_test(who_has_gone_is_told_nothing_and_counted),
        cmocka_unit_test(datagrams_are_counted_and_answered),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
