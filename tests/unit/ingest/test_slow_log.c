/*
 * test_slow_log.c - datagrams of all classes in front of a log whose writes are slow, or stall.
 *
 * The time is the test's own. In each of its milliseconds, it sends datagrams, lets the worker take
 * them, and has the fake cluster answer the blocks whose writes have ended. So the speed of the
 * machine does not matter.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <netinet/tcp.h>
#include <sched.h>
#include <stdatomic.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/clock.h"
#include "ingest/udp/flood.h"
#include "tests/lib/ingest_rig.h"
#include "tests/lib/capability.h"
#include "tests/lib/skip.h"

#define BLOCKS 64u /* the default */
#define BATCH  10u /* events of a datagram */

struct run {
    /* The disk: how long a write takes, how many it does at once, and when none ends. */
    uint32_t write_ms, writes_max, stall_from_ms, stall_ms;
    uint32_t per_ms[LEDGER_CLASSES]; /* datagrams */
    uint32_t block_bytes_max;        /* 0: the default */
    uint32_t kernel_bytes;           /* 0: too few to wait in */
    bool receipts;                   /* class 0 asks for them */

    struct rig rig;
    int fd;
    uint32_t now_ms;
    uint64_t id, sent;
    uint64_t begun, ended;   /* writes */
    uint32_t end_ms[BLOCKS]; /* of the writes in progress */
};

/* The class of a datagram is that of its first event's type. */
static const unsigned type_of[LEDGER_CLASSES] = { 64, 65, 66, 67 };

/* The worker judges a flood by its rate, which a slow machine would not reach. So those tests move
 * its clock themselves, and each reading adds a tick. Their own deadlines keep the real time. */
static _Atomic uint64_t worker_ns, tick_ns; /* without a tick, the clock is real */
static thread_local bool moves_clock;

int clock_gettime(clockid_t id, struct timespec *ret)
{
    if (id != CLOCK_MONOTONIC || tick_ns == 0 || moves_clock)
        return (int)syscall(SYS_clock_gettime, id, ret);
    *ret = clock_timespec(worker_ns += tick_ns);
    return 0;
}

static int take_clock(void **state)
{
    moves_clock = true;
    worker_ns = clock_monotonic_ns();
    tick_ns = NS_PER_US;
    return 0;
}

static int give_clock(void **state)
{
    tick_ns = 0;
    return 0;
}

static void run_open(struct run *u)
{
    static const char *const setting[][2] = {
        { "type.a", "64" }, { "type.b", "65" }, { "type.c", "66" }, { "type.d", "67" },
        { "class.a", "0" }, { "class.b", "1" }, { "class.c", "2" }, { "class.d", "3" },
    };
    struct rig *r = &u->rig;

    rig_init(r);
    for (size_t i = 0; i < sizeof setting / sizeof *setting; i++)
        rig_set(r, setting[i][0], setting[i][1]);
    r->config.pipeline.blocks = BLOCKS;
    r->config.pipeline.block_age_us_max = 1; /* the worst case: each turn finds its block old */
    if (u->block_bytes_max != 0)
        r->config.pipeline.block_bytes_max = u->block_bytes_max;
    if (u->kernel_bytes != 0)
        r->config.ingest.udp.receive_buffer_bytes = u->kernel_bytes;
    rig_open(r);
    fake_cluster_answer_first(&r->cluster, 0);
    rig_start(r);
    u->fd = rig_udp(r, false);
}

/* Returns when the cluster has all blocks that were handed over, and the worker all answers. */
static void settle(struct run *u)
{
    struct fake_cluster *f = &u->rig.cluster;

    while (atomic_load(&f->blocks) < u->ended)
        (void)sched_yield();
    for (unsigned turn = 0; turn < 3; turn++)
        (void)rig_snapshot(&u->rig);
    while (!ring_empty(&f->link.submit))
        (void)sched_yield();
}

static void write_blocks(struct run *u)
{
    bool stalls = u->now_ms >= u->stall_from_ms && u->now_ms < u->stall_from_ms + u->stall_ms;

    while (!stalls && u->ended < u->begun && u->end_ms[u->ended % BLOCKS] <= u->now_ms)
        u->ended++;
    while (u->begun < atomic_load(&u->rig.cluster.taken) && u->begun - u->ended < u->writes_max)
        u->end_ms[u->begun++ % BLOCKS] = u->now_ms + u->write_ms;
    fake_cluster_answer_first(&u->rig.cluster, u->ended);
}

static void run_for(struct run *u, uint32_t ms)
{
    uint8_t batch[2048];

    for (uint32_t end = u->now_ms + ms; u->now_ms < end; u->now_ms++) {
        for (unsigned c = LEDGER_CLASSES; c-- > 0;) {
            for (uint32_t i = 0; i < u->per_ms[c]; i++, u->sent++, u->id += BATCH)
                rig_send(u->fd, batch,
                         rig_batch(batch, sizeof batch, type_of[c], BATCH, u->id + 1, 0,
                                   c == 0 && u->receipts));
        }
        settle(u);
        write_blocks(u);
    }
}

static uint64_t lost(const struct run *u, unsigned class)
{
    return u->rig.snap.ledger.datagram_drop[DROP_OVERLOAD_0 + class];
}

/* Checks that each datagram was stored, or is counted as lost by its class. */
static void run_close(struct run *u)
{
    struct rig *r = &u->rig;

    fake_cluster_answer_first(&r->cluster, UINT64_MAX);
    RIG_WAIT(r, l->datagrams_seen == u->sent);
    for (unsigned c = 0; c < LEDGER_CLASSES; c++)
        RIG_WAIT(r, l->committed[type_of[c]] == (u->per_ms[c] * u->now_ms - lost(u, c)) * BATCH);
    close(u->fd);
    rig_close(r);
}

/* 200,000 events a second, of which 170,000 are of the lowest two classes. */
static void no_class_loses_datagrams_to_slow_writes_or_a_stall(void **state)
{
    static const struct {
        uint32_t write_ms, writes_max, stall_ms;
    } disk[] = {
        { 1, 32, 200 }, { 5, 32, 200 }, { 20, 32, 200 }, { 1, 1, 200 }, { 5, 1, 0 }, { 20, 4, 0 },
    };
    static struct run u;

    (void)state;
    for (size_t i = 0; i < sizeof disk / sizeof *disk; i++) {
        u = (struct run){ .write_ms = disk[i].write_ms,
                          .writes_max = disk[i].writes_max,
                          .stall_from_ms = 60,
                          .stall_ms = disk[i].stall_ms,
                          .per_ms = { 1, 2, 10, 7 } };
        run_open(&u);
        run_for(&u, 320);
        for (unsigned c = 0; c < LEDGER_CLASSES; c++)
            assert_int_equal(lost(&u, c), 0);
        run_close(&u);
    }
}

/* The disk stores about 20 datagrams a millisecond. */
static void beyond_what_the_disk_stores_the_lowest_classes_lose(void **state)
{
    static const struct {
        uint32_t per_ms[LEDGER_CLASSES];
        unsigned losing; /* the highest class that loses */
    } load[] = {
        { { 4, 4, 4, 30 }, 3 },
        { { 4, 4, 30, 8 }, 2 },
        { { 4, 30, 8, 8 }, 1 },
        { { 30, 8, 8, 8 }, 0 },
    };
    static struct run u;

    (void)state;
    for (size_t i = 0; i < sizeof load / sizeof *load; i++) {
        u = (struct run){ .write_ms = 1, .writes_max = 1, .block_bytes_max = 16 * 1024 };
        for (unsigned c = 0; c < LEDGER_CLASSES; c++)
            u.per_ms[c] = load[i].per_ms[c];
        run_open(&u);
        run_for(&u, 300);
        for (unsigned c = 0; c < LEDGER_CLASSES; c++)
            assert_int_equal(lost(&u, c) > 0, c >= load[i].losing);
        run_close(&u);
    }
}

static void a_flood_leaves_blocks_to_higher_classes_while_the_log_stalls(void **state)
{
    static struct run u = { .stall_ms = UINT32_MAX, .block_bytes_max = 16 * 1024 };
    uint8_t batch[2048];

    (void)state;
    u.per_ms[3] = 20;
    run_open(&u);
    while (lost(&u, 3) == 0)
        run_for(&u, 1);
    for (unsigned c = 3; c-- > 0;) {
        /* The open block has no room for all of them. */
        for (unsigned i = 0; i < 30; i++, u.id += BATCH)
            rig_send(u.fd, batch,
                     rig_batch(batch, sizeof batch, type_of[c], BATCH, u.id + 1, 0, false));
        RIG_WAIT(&u.rig, l->decoded[type_of[c]] == 30 * BATCH);
    }
    fake_cluster_answer_first(&u.rig.cluster, UINT64_MAX);
    close(u.fd);
    rig_close(&u.rig);
}

static void connections_leave_blocks_to_datagrams_while_the_log_stalls(void **state)
{
    enum { REQUESTS = 2 * BLOCKS, EVENTS = 100 };
    static struct run u = { .stall_ms = UINT32_MAX, .block_bytes_max = 16 * 1024 };
    static uint8_t frame[16 * 1024];
    static struct rig_receipt receipt;
    static struct rig_stream s;
    unsigned requests = 0;

    (void)state;
    u.per_ms[3] = 1;
    run_open(&u);
    rig_stream_open(&s, &u.rig, false);
    /* A request fills a block. Ten more are sent than the worker takes. */
    while (requests < REQUESTS && requests < u.rig.snap.ledger.decoded[1] / EVENTS + 10) {
        run_for(&u, 1);
        requests++;
        rig_send(s.fd, frame,
                 rig_request(frame, sizeof frame, requests, EVENTS, requests * EVENTS));
    }
    run_for(&u, 100);
    RIG_WAIT(&u.rig, l->datagrams_delivered == u.sent);
    assert_true(u.rig.snap.blocks_free > 0);
    fake_cluster_answer_first(&u.rig.cluster, UINT64_MAX);
    for (unsigned i = 1; i <= requests; i++)
        rig_next_receipt(&s, &receipt, i);
    close(s.fd);
    run_close(&u);
}

/* Each request closes a nearly empty block of datagrams, and gets one of its own. */
static void batches_with_a_fence_leave_blocks_to_datagrams_too(void **state)
{
    static struct run u = { .stall_ms = UINT32_MAX, .block_bytes_max = 16 * 1024 };
    static uint8_t frame[1024];
    static struct rig_receipt receipt;
    static struct rig_stream s;

    (void)state;
    u.per_ms[0] = 1;
    run_open(&u);
    rig_stream_open(&s, &u.rig, false);
    assert_int_equal(setsockopt(s.fd, IPPROTO_TCP, TCP_NODELAY, &(int){ 1 }, sizeof(int)), 0);
    rig_fence = 7;
    for (unsigned i = 1; i <= BLOCKS; i++) {
        run_for(&u, 1);
        rig_send(s.fd, frame, rig_request(frame, sizeof frame, i, 1, 1000000 + i));
        if (i <= BLOCKS / 4) /* so many are taken in any case */
            RIG_WAIT(&u.rig, l->decoded[1] == i);
        settle(&u);
    }
    rig_fence = 0;
    run_for(&u, 10);
    RIG_WAIT(&u.rig, l->datagrams_delivered == u.sent);
    assert_true(u.rig.snap.blocks_free >= BLOCKS / 8);
    fake_cluster_answer_first(&u.rig.cluster, UINT64_MAX);
    for (unsigned i = 1; i <= BLOCKS; i++)
        rig_next_receipt(&s, &receipt, i);
    close(s.fd);
    run_close(&u);
}

/* Blocks and buffers take about 1,000 datagrams, and the kernel 5,000 or more. */
static void a_stall_waits_in_the_kernel_and_an_overload_still_loses_by_class(void **state)
{
    static struct run u = { .stall_ms = UINT32_MAX,
                            .per_ms = { [3] = 50 },
                            .block_bytes_max = 16 * 1024,
                            .kernel_bytes = 8 << 20 };
    uint32_t ms;

    (void)state;
    if (!capability_has_receive_buffer((int)u.kernel_bytes))
        SKIP("net.core.rmem_max is too small");
    run_open(&u);
    (void)rig_snapshot(&u.rig);
    assert_int_equal(u.rig.snap.disk_pause_ms, UINT32_MAX);
    run_for(&u, 60);
    assert_int_equal(lost(&u, 3), 0);
    assert_true(u.rig.snap.ledger.datagrams_seen < u.sent - 2000);
    for (ms = 0; lost(&u, 3) == 0; ms++) {
        run_for(&u, 1);
        assert_true(ms < 1000);
    }
    run_close(&u); /* so the kernel has dropped none */
}

/* Each request comes while the block before is being written. A slow machine only makes the blocks
 * further apart. */
static void small_blocks_that_overlap_are_200_us_apart(void **state)
{
    static struct rig r;
    const uint64_t requests = 500;
    uint64_t begun_ns, deadline_ns = 0;
    uint8_t batch[512];
    int fd;

    (void)state;
    rig_init(&r);
    r.config.pipeline.block_age_us_max = 1000000;
    rig_open(&r);
    fake_cluster_answer_first(&r.cluster, 0);
    rig_start(&r);
    fd = rig_udp(&r, false);
    begun_ns = clock_monotonic_ns();
    for (uint64_t i = 0; i < requests; i++) {
        rig_send(fd, batch, rig_batch(batch, sizeof batch, 1, 1, i + 1, i + 1, true));
        for (unsigned spins = 0; atomic_load(&r.cluster.taken) <= i; spins++)
            assert_true(spins < 1000 ? sched_yield() == 0 : rig_wait_more(&deadline_ns));
        fake_cluster_answer_first(&r.cluster, i);
    }
    assert_true(clock_monotonic_ns() - begun_ns >= (requests - 2) * 200 * NS_PER_US);
    fake_cluster_answer_first(&r.cluster, UINT64_MAX);
    RIG_WAIT(&r, l->committed[1] == requests);
    close(fd);
    rig_close(&r);
}

/* The disk stores about 10 datagrams a millisecond. */
static void a_flood_is_held_back_for_the_receipts_of_class_0(void **state)
{
    static struct run u = { .write_ms = 1,
                            .writes_max = 1,
                            .per_ms = { [0] = 1, [3] = 100 },
                            .block_bytes_max = 16 * 1024,
                            .receipts = true };
    uint64_t taken;

    (void)state;
    run_open(&u);
    do {
        assert_true(u.now_ms < 1000);
        worker_ns += FLOOD_STEP_NS / 50;
        run_for(&u, 1);
    } while (!u.rig.snap.flood || u.rig.snap.blocks_free < BLOCKS / 2 - 4); /* else it leaves 12 */
    /* The worker's clock now nearly stands still, so only the window lets class 3 in. */
    tick_ns = 1;
    run_for(&u, BLOCKS);
    taken = u.rig.snap.ledger.decoded[type_of[3]];
    run_for(&u, 50);
    assert_true(u.rig.snap.flood);
    assert_true(u.rig.snap.ledger.decoded[type_of[3]] - taken >= FLOOD_WINDOW_BYTES / 128);
    assert_int_equal(lost(&u, 0), 0);
    tick_ns = NS_PER_MS; /* for what is held back */
    run_close(&u);
}

#define LARGE 100u /* events of a datagram */

/* While the log stalls, sends so many bytes of class 3 and then a datagram of class 0. Returns the
 * bytes of class 3 that the worker has taken by the time that it takes that one. */
static uint64_t bytes_ahead(struct run *u, uint64_t flood_bytes)
{
    const struct ledger *seen = &u->rig.snap.ledger;
    const uint64_t flood = seen->decoded[type_of[3]], urgent = seen->decoded[type_of[0]];
    uint8_t batch[16384];
    const size_t bytes = rig_batch(batch, sizeof batch, type_of[3], LARGE, u->id + 1, 0, false);
    const uint64_t datagrams = flood_bytes / bytes;

    for (unsigned i = 0; i <= datagrams; i++, u->sent++, u->id += LARGE) {
        const size_t n = rig_batch(batch, sizeof batch, type_of[i < datagrams ? 3 : 0], LARGE,
                                   u->id + 1, 0, i == datagrams);

        worker_ns += NS_PER_MS / 2;
        rig_send(u->fd, batch, n);
        if (i % 8 == 0)
            settle(u);
    }
    RIG_WAIT(&u->rig, l->decoded[type_of[0]] > urgent);
    return (seen->decoded[type_of[3]] - flood) / LARGE * bytes;
}

/* The worker takes some rounds to find out who waits, and the rate of the flood. */
static void class_0_overtakes_a_backlog_which_loses_nothing(void **state)
{
    static struct run u;
    struct rig *r = &u.rig;
    const uint64_t bound = FLOOD_AHEAD_BYTES / 4 * 5; /* with the last portion */
    uint64_t rounds = 0, ahead;

    (void)state;
    run_open(&u);
    do {
        assert_true(rounds++ < 10);
        fake_cluster_answer_first(&r->cluster, UINT64_MAX);
        for (unsigned i = 0; i < 8; i++)
            (void)bytes_ahead(&u, bound);
        RIG_WAIT(r, l->committed[type_of[0]] + l->committed[type_of[3]] == u.sent * LARGE);
        fake_cluster_answer_first(&r->cluster, atomic_load(&r->cluster.taken));
        ahead = bytes_ahead(&u, 2 * bound);
    } while (ahead > bound);
    /* Beyond the limits of the delay, the flood gets the blocks, although the log still stalls. */
    assert_true(bytes_ahead(&u, 16 * bound) > 4 * bound);
    fake_cluster_answer_first(&r->cluster, UINT64_MAX);
    RIG_WAIT(r, l->committed[type_of[0]] + l->committed[type_of[3]] == u.sent * LARGE);
    close(u.fd);
    rig_close(r);
}

/* One step of flood.c, with thousands of datagrams. Returns whether class 3 is held back. */
static bool step(struct flood *f, uint64_t taken, uint64_t dropped, bool urgent, uint32_t percent)
{
    struct flood_counts now = f->before;

    now.ns += FLOOD_STEP_NS;
    now.taken += taken * 1000;
    now.lost += dropped * 1000;
    now.urgent += urgent;
    now.receipts++;
    flood_step(f, &now, percent);
    return f->interval_ns != 0;
}

static void only_what_the_node_cannot_store_is_a_flood(void **state)
{
    struct flood f = { 0 };
    unsigned held = 0;

    (void)state;
    assert_false(step(&f, 300, 0, true, 5));
    for (int i = 0; i < 5; i++) /* a slow disk, and the usual load */
        assert_false(step(&f, 200, 100, true, 5));
    for (int i = 0; i < 5; i++) /* a stalled disk, and more load */
        assert_false(step(&f, 0, 900, true, 5));
    assert_false(step(&f, 500, 400, true, 5));  /* a burst */
    assert_false(step(&f, 500, 400, false, 5)); /* nobody would gain */
    assert_false(step(&f, 500, 400, true, 100));
    assert_true(step(&f, 500, 400, true, 5));
    assert_in_range(f.interval_ns, 19990, 20010);
    while (step(&f, 25, 875, true, 5)) /* until it may try again */
        assert_true(++held < 120);
    assert_true(step(&f, 500, 400, true, 5));
    assert_false(step(&f, 25, 475, true, 5)); /* the node has stored that much before */
}

static void a_flood_that_slows_the_node_down_is_still_a_flood(void **state)
{
    struct flood f = { 0 };
    unsigned held = 0;

    assert_false(step(&f, 500, 0, true, 5));
    for (int i = 0; i < 5; i++) /* without a verdict, the disk may be at fault */
        assert_false(step(&f, 200, 700, true, 5));
    for (int i = 0; i < 2; i++)
        assert_false(step(&f, 500, 400, false, 5));
    assert_true(step(&f, 200, 700, true, 5));
    while (step(&f, 25, 875, true, 5)) /* until it may try again */
        assert_true(++held < 120);
    assert_true(step(&f, 200, 700, true, 5));
    assert_false(step(&f, 25, 475, true, 5)); /* the flood is over, and so is its verdict */
    for (int i = 0; i < 5; i++)
        assert_false(step(&f, 200, 700, true, 5));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_class_loses_datagrams_to_slow_writes_or_a_stall),
        cmocka_unit_test(beyond_what_the_disk_stores_the_lowest_classes_lose),
        cmocka_unit_test(a_flood_leaves_blocks_to_higher_classes_while_the_log_stalls),
        cmocka_unit_test(batches_with_a_fence_leave_blocks_to_datagrams_too),
        cmocka_unit_test(connections_leave_blocks_to_datagrams_while_the_log_stalls),
        cmocka_unit_test(a_stall_waits_in_the_kernel_and_an_overload_still_loses_by_class),
        cmocka_unit_test(small_blocks_that_overlap_are_200_us_apart),
        cmocka_unit_test_setup_teardown(a_flood_is_held_back_for_the_receipts_of_class_0,
                                        take_clock, give_clock),
        cmocka_unit_test_setup_teardown(class_0_overtakes_a_backlog_which_loses_nothing, take_clock,
                                        give_clock),
        cmocka_unit_test(only_what_the_node_cannot_store_is_a_flood),
        cmocka_unit_test(a_flood_that_slows_the_node_down_is_still_a_flood),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
