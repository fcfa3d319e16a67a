/*
 * test_moderation.c - when a queue of datagrams rests. The rules are tested with made-up times, and
 * a worker by its counters: with sockets and with AF_XDP, on both engines.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <arpa/inet.h>
#include <bpf/libbpf.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "bpf/stamp.h"
#include "ingest/udp/moderation.h"
#include "ingest/xdp/prefilter.h"
#include "tests/lib/capability.h"
#include "tests/lib/ingest_rig.h"
#include "tests/lib/skip.h"
#include "tests/lib/veth.h"

#define TRADE        1u /* class 0 */
#define QUOTE        2u
#define LARGE        131072u /* datagrams in a queue */
#define REST_NS      (500 * NS_PER_US)
#define ROUND        200u /* datagrams */
#define BUFFER_BYTES (32 << 20)

/* --- the rules -------------------------------------------------------------------------------- */

struct model {
    struct moderation m;
    struct queue_pace q;
    uint64_t now_ns;
};

static struct model model_of(uint32_t moderation_us)
{
    static const struct policy no_limits;
    struct model s = { .now_ns = NS_PER_S };

    moderation_configure(&s.m, moderation_us, &no_limits);
    return s;
}

/* Returns how many of these turns begin a rest. */
static uint64_t turns(struct model *s, unsigned n, uint64_t apart_us, uint32_t taken)
{
    const uint64_t before = s->m.rests;

    for (unsigned i = 0; i < n; i++) {
        s->now_ns += apart_us * NS_PER_US;
        moderation_count(&s->q, taken, s->now_ns);
        (void)moderation_begin_rest(&s->m, &s->q, LARGE, s->now_ns);
    }
    return s->m.rests - before;
}

static void a_queue_rests_only_while_it_is_busy(void **state)
{
    struct model s = model_of(500);

    assert_int_equal(turns(&s, 1000, 110, 1), 0);
    assert_int_equal(moderation_blocks_apart_ns(&s.m, s.now_ns), 0);
    assert_true(turns(&s, 1000, 90, 1) > 0);
    assert_int_equal(turns(&s, 100, 500, 50), 100);
    assert_int_equal(moderation_begin_rest(&s.m, &s.q, LARGE, s.now_ns), s.now_ns + REST_NS);
    assert_int_equal(moderation_blocks_apart_ns(&s.m, s.now_ns), 4 * REST_NS);
    (void)turns(&s, 20, 1000, 1);
    assert_int_equal(turns(&s, 100, 1000, 1), 0);
    assert_int_equal(moderation_blocks_apart_ns(&s.m, s.now_ns), 0);
}

static void the_short_bursts_of_a_quiet_feed_do_not_rest(void **state)
{
    struct model s = model_of(500);

    for (unsigned burst = 0; burst < 10; burst++) {
        assert_int_equal(turns(&s, 1, 50000, 1), 0);
        assert_int_equal(turns(&s, 90, 100, 50), 0);
    }
}

static void the_longest_suspension_counts_and_then_ends(void **state)
{
    struct model s = model_of(500);

    assert_true(turns(&s, 100, 500, 50) > 0);
    moderation_suspend(&s.m, s.now_ns + NS_PER_S);
    moderation_suspend(&s.m, s.now_ns + NS_PER_MS);
    assert_int_equal(moderation_blocks_apart_ns(&s.m, s.now_ns), 0);
    assert_int_equal(turns(&s, 1999, 500, 50), 0);
    assert_int_equal(turns(&s, 1, 500, 50), 1);
}

static void a_burst_during_a_rest_fills_an_eighth_of_any_queue_at_most(void **state)
{
    const struct model s = model_of(2000);

    for (uint64_t capacity = 0; capacity <= LARGE; capacity++)
        assert_true(moderation_rest_ns(&s.m, capacity) * 4000000 / NS_PER_S <= capacity / 8);
    assert_int_equal(moderation_rest_ns(&s.m, 2048), 0);
    assert_int_equal(moderation_rest_ns(&s.m, LARGE), 2 * NS_PER_MS);
}

static uint64_t rest_ns_with(const char *key, const char *value)
{
    static const struct config_networks nobody;
    static struct admission admission;
    static struct settings settings;
    struct moderation m = { 0 };

    settings_init(&settings);
    assert_int_equal(settings_apply(&settings, key, value), 0);
    admission_init(&admission, &settings, &nobody);
    moderation_configure(&m, 500, &admission.policy[POLICY_ACTIVE]);
    return moderation_rest_ns(&m, LARGE);
}

static void a_rate_limit_with_a_small_burst_shortens_the_rest(void **state)
{
    assert_int_equal(rest_ns_with("admit.quote", "rate 100000"), REST_NS);
    assert_int_equal(rest_ns_with("admit.quote", "rate 100000 burst 20"), 0);
    assert_int_equal(rest_ns_with("limit.source_per_s", "1000000"), 125 * NS_PER_US);
}

/* --- a worker --------------------------------------------------------------------------------- */

static enum io_engine engine;
static bool uses_xdp;
static struct veth veth;
static struct rig r;
static int fd;
static uint64_t sent;

static bool can_use_xdp(void)
{
    const int probe = socket(AF_XDP, SOCK_RAW, 0);

    if (probe < 0)
        return false;
    close(probe);
    return libbpf_probe_bpf_prog_type(BPF_PROG_TYPE_XDP, NULL) == 1 &&
           system("unshare -n sh -c 'ip link add d0 type veth && ethtool -K d0 gro on'") == 0;
}

static void configure(void)
{
    static const char text[] = "ingest:\n  address: [" VETH_DAEMON_IP "]\n  insecure: true\n"
                               "  workers: 1\n  udp: {allow: [10.99.0.0/24]}\n"
                               "  xdp: {mode: native, interfaces: [d0], ring: 8192}\n";
    char error[CONFIG_ERROR_BYTES];

    if (engine == IO_ENGINE_URING && !capability_has_io_uring())
        SKIP("the kernel refuses io_uring");
    if (!capability_has_receive_buffer(BUFFER_BYTES))
        SKIP("net.core.rmem_max is too small");
    if (uses_xdp && !can_use_xdp())
        SKIP("this process may not use XDP");
    setenv("SLUICE_TEST_ENGINE", io_engine_name(engine), 1);
    rig_init(&r);
    if (uses_xdp) {
        const struct config_stage_ms_max patient = r.config.pipeline.stage_ms_max;

        config_fini(&r.config);
        assert_int_equal(config_parse("test", text, strlen(text), &r.config, error), 0);
        r.config.pipeline.stage_ms_max = patient;
    }
    r.config.ingest.udp.receive_buffer_bytes = BUFFER_BYTES;
    sent = 0;
}

static void start_with_xdp(void)
{
    struct sockaddr_in to = { .sin_family = AF_INET, .sin_addr.s_addr = inet_addr(VETH_DAEMON_IP) };

    veth_open(&veth);
    veth_enter(veth.daemon);
    assert_int_equal(prefilter_open(&r.prefilter, &r.config), 0);
    rig_open(&r);
    rig_start(&r);
    assert_int_equal(prefilter_push(r.prefilter, &r.admission), 0);
    prefilter_go(r.prefilter, r.udp_port);
    assert_true(prefilter_port(r.prefilter, 0)->rings);
    veth_enter(veth.sender);
    fd = socket(AF_INET, SOCK_DGRAM, 0);
    to.sin_port = htons(r.udp_port);
    assert_int_equal(connect(fd, (struct sockaddr *)&to, sizeof to), 0);
    veth_enter(veth.daemon);
}

static void start(void)
{
    if (uses_xdp) {
        start_with_xdp();
        return;
    }
    rig_open(&r);
    rig_start(&r);
    fd = rig_udp(&r, false);
}

static void stop(void)
{
    close(fd);
    rig_close(&r);
    assert_int_equal(r.snap.ledger.committed[TRADE] + r.snap.ledger.committed[QUOTE], sent);
    if (!uses_xdp)
        return;
    prefilter_close(r.prefilter);
    veth_enter(veth.home);
    veth_close(&veth);
}

static void send_events(unsigned type, unsigned n)
{
    uint8_t event[512];
    const size_t bytes = rig_event(event, sizeof event, type, 1, 1);

    for (unsigned i = 0; i < n; i++, sent++)
        rig_send(fd, event, bytes);
}

static void send_round(unsigned type)
{
    send_events(type, ROUND);
    RIG_WAIT(&r, l->datagrams_delivered == sent);
}

static void send_until_a_rest(void)
{
    const uint64_t before = r.snap.rests;
    uint64_t deadline_ns = 0;

    while (r.snap.rests == before) {
        assert_true(rig_wait_more(&deadline_ns));
        send_round(QUOTE);
    }
}

static void expect_no_rest(unsigned type)
{
    const uint64_t before = r.snap.rests;

    for (unsigned i = 0; i < 40; i++)
        send_round(type);
    assert_int_equal(r.snap.rests, before);
}

/* This waits without snapshots, because each would wake the worker. */
static void await_cluster(void)
{
    uint64_t deadline_ns = 0;

    while (atomic_load(&r.cluster.events) < sent)
        assert_true(rig_wait_more(&deadline_ns));
}

static void a_resting_queue_loses_neither_a_burst_nor_the_last_datagrams(void **state)
{
    configure();
    start();
    send_until_a_rest();
    /* veth's own queue has only 256 frames, and may overflow on a busy machine. */
    send_events(QUOTE, uses_xdp ? ROUND : 5000);
    await_cluster();
    send_events(QUOTE, 1);
    await_cluster();
    send_until_a_rest();
    send_round(QUOTE);
    stop();
}

/* Two sockets whose datagrams take the same way as the events, but do not go to the worker. */
struct witness {
    int sender, receiver;
};

static struct witness witness_open(void)
{
    struct witness w = { .receiver = socket(AF_INET, SOCK_DGRAM, 0) };
    struct sockaddr_in at;
    socklen_t bytes = sizeof at;
    const int one = 1;

    assert_int_equal(setsockopt(w.receiver, SOL_SOCKET, SO_TIMESTAMPNS, &one, sizeof one), 0);
    assert_int_equal(getpeername(fd, (struct sockaddr *)&at, &bytes), 0);
    at.sin_port = 0;
    assert_int_equal(bind(w.receiver, (struct sockaddr *)&at, bytes), 0);
    assert_int_equal(getsockname(w.receiver, (struct sockaddr *)&at, &bytes), 0);
    if (uses_xdp)
        veth_enter(veth.sender);
    w.sender = socket(AF_INET, SOCK_DGRAM, 0);
    if (uses_xdp)
        veth_enter(veth.daemon);
    assert_int_equal(connect(w.sender, (struct sockaddr *)&at, bytes), 0);
    return w;
}

/* Returns a time by which all earlier datagrams have arrived, which may be after send() returns.
 * Returns 0 while the kernel stamps datagrams only when they are read, as it does at first. */
static uint64_t await_arrival(struct witness w)
{
    alignas(struct cmsghdr) uint8_t control[CMSG_SPACE(sizeof(struct timespec))];
    struct msghdr m = { .msg_control = control, .msg_controllen = sizeof control };
    struct pollfd p = { .fd = w.receiver, .events = POLLIN };
    struct timespec stamp;
    uint64_t ns;

    rig_send(w.sender, "w", 1);
    assert_int_equal(poll(&p, 1, RIG_DEADLINE_S * 1000), 1);
    ns = clock_unix_ns();
    assert_int_equal(recvmsg(w.receiver, &m, 0), 0);
    assert_int_equal(m.msg_controllen, sizeof control);
    memcpy(&stamp, control + CMSG_LEN(0), sizeof stamp);
    return (uint64_t)stamp.tv_sec * NS_PER_S + (uint64_t)stamp.tv_nsec <= ns ? ns : 0;
}

static _Atomic uint64_t receive_time_ns[ROUND]; /* by the event's id, which begins at 1 */

static void note_receive_times(void *arg, struct block *b)
{
    for (const struct block_desc *d = b->desc; d < b->desc + b->events; d++) {
        const uint32_t id = rig_event_number(block_payload(b) + d->offset, d->bytes);

        receive_time_ns[(id - 1) % ROUND] = b->receive_time_ns + d->receive_delta_ns;
    }
}

static void send_round_and_check_times(struct witness w)
{
    uint64_t before_ns[ROUND], after_ns[ROUND];
    uint8_t event[512];

    for (unsigned i = 0; i < ROUND; i++, sent++) {
        const size_t bytes = rig_event(event, sizeof event, QUOTE, 1, i + 1);

        before_ns[i] = clock_unix_ns() - (1u << STAMP_UNIT_BITS); /* XDP rounds down */
        rig_send(fd, event, bytes);
        after_ns[i] = await_arrival(w);
    }
    await_cluster();
    for (unsigned i = 0; i < ROUND; i++)
        assert_in_range(receive_time_ns[i], before_ns[i], after_ns[i]);
}

static void a_rest_changes_no_receive_time(void **state)
{
    uint64_t deadline_ns = 0;
    struct witness w;

    configure();
    start();
    r.cluster.decide = note_receive_times;
    w = witness_open();
    while (await_arrival(w) == 0)
        assert_true(rig_wait_more(&deadline_ns));
    /* The checked rounds may be too slow to make the queue busy, so others do that. */
    for (uint64_t rests = 0; rests < 5;) {
        assert_true(rig_wait_more(&deadline_ns));
        send_until_a_rest();
        const uint64_t before = r.snap.rests;

        send_round_and_check_times(w);
        (void)rig_snapshot(&r);
        rests += r.snap.rests - before;
    }
    close(w.sender);
    close(w.receiver);
    stop();
}

static void a_datagram_that_wants_a_receipt_ends_the_rests(void **state)
{
    uint8_t bytes[1024];

    configure();
    start();
    send_until_a_rest();
    rig_send(fd, bytes, rig_batch(bytes, sizeof bytes, TRADE, 1, 1, 1, true));
    sent++;
    (void)rig_answer(fd, bytes, sizeof bytes);
    (void)rig_snapshot(&r);
    expect_no_rest(QUOTE);
    stop();
}

static void the_setting_turns_rests_off(void **state)
{
    configure();
    r.config.ingest.udp.moderation_us = 0;
    start();
    expect_no_rest(QUOTE);
    stop();
}

static void a_small_queue_never_rests(void **state)
{
    configure();
    r.config.ingest.udp.receive_buffer_bytes = 1 << 20;
    r.config.ingest.xdp.ring = 1024;
    start();
    expect_no_rest(QUOTE);
    stop();
}

/* A socket has no classes, and a ring needs none of the worker's buffers. */
static void the_ring_of_class_0_and_a_socket_with_few_buffers_never_rest(void **state)
{
    configure();
    r.config.ingest.udp.buffers = 256;
    start();
    expect_no_rest(TRADE);
    stop();
}

int main(void)
{
    const struct CMUnitTest rules[] = {
        cmocka_unit_test(a_queue_rests_only_while_it_is_busy),
        cmocka_unit_test(the_short_bursts_of_a_quiet_feed_do_not_rest),
        cmocka_unit_test(the_longest_suspension_counts_and_then_ends),
        cmocka_unit_test(a_burst_during_a_rest_fills_an_eighth_of_any_queue_at_most),
        cmocka_unit_test(a_rate_limit_with_a_small_burst_shortens_the_rest),
    };
    const struct CMUnitTest worker[] = {
        cmocka_unit_test(a_resting_queue_loses_neither_a_burst_nor_the_last_datagrams),
        cmocka_unit_test(a_rest_changes_no_receive_time),
        cmocka_unit_test(a_datagram_that_wants_a_receipt_ends_the_rests),
        cmocka_unit_test(the_setting_turns_rests_off),
        cmocka_unit_test(a_small_queue_never_rests),
        cmocka_unit_test(the_ring_of_class_0_and_a_socket_with_few_buffers_never_rest),
    };
    int failed = cmocka_run_group_tests(rules, NULL, NULL);

    for (unsigned i = 0; i < 4; i++) {
        engine = i % 2 == 0 ? IO_ENGINE_URING : IO_ENGINE_EPOLL;
        uses_xdp = i >= 2;
        print_message("%s, %s\n", io_engine_name(engine), uses_xdp ? "AF_XDP" : "sockets");
        failed += cmocka_run_group_tests(worker, NULL, NULL);
    }
    return failed;
}
