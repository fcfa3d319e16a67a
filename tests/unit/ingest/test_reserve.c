/*
 * test_reserve.c - a worker's room for connections and datagrams costs memory only as far as it is
 * used, also where the kernel promises no more than it has. RLIMIT_DATA counts as that kernel does.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "ingest/transport/reserve.h"
#include "tests/lib/ingest_rig.h"

#define MIB ((uint64_t)1 << 20)

static struct rlimit before;

/* Private memory that may be written, touched or not. */
static uint64_t data_bytes(void)
{
    unsigned long long kib = 0;
    char line[256];
    FILE *f = fopen("/proc/self/status", "r");

    assert_non_null(f);
    while (fgets(line, sizeof line, f) != NULL && sscanf(line, "VmData: %llu kB", &kib) != 1) {
    }
    fclose(f);
    assert_true(kib > 0);
    return kib * 1024;
}

static void leave(uint64_t bytes)
{
    const struct rlimit limit = { data_bytes() + bytes, before.rlim_max };

    assert_int_equal(setrlimit(RLIMIT_DATA, &limit), 0);
}

static int set_up(void **state) { return getrlimit(RLIMIT_DATA, &before); }
static int tear_down(void **state) { return setrlimit(RLIMIT_DATA, &before); }

static void buffers_open_in_steps_until_there_is_no_more(void **state)
{
    struct reserve r = { .at = NULL };
    uint64_t empty = data_bytes();
    size_t open;

    assert_int_equal(reserve_open(&r, 65536, 65536), 0); /* 4 GiB */
    assert_true(data_bytes() - empty < MIB);
    assert_true(reserve_reach(&r, 0));
    memset(r.at, 1, r.each);
    assert_true(reserve_reach(&r, 200));
    memset(r.at + 200 * r.each, 2, r.each);
    assert_true(data_bytes() - empty < 20 * MIB);
    open = r.open;
    leave(16 * MIB);
    assert_false(reserve_reach(&r, 4000));
    assert_int_equal(r.open, open);
    assert_int_equal(r.at[0] + r.at[201 * r.each - 1], 3);
    assert_int_equal(setrlimit(RLIMIT_DATA, &before), 0);
    assert_true(reserve_reach(&r, 65535));
    r.at[r.n * r.each - 1] = 1;
    assert_int_equal(r.open, r.n);
    reserve_close(&r);
}

static void a_worker_asks_for_what_it_uses(void **state)
{
    uint64_t empty;
    struct rig r;

    rig_init(&r);
    r.config.ingest.udp.buffers = 4096; /* the defaults */
    r.config.ingest.tcp.connections_max = 4096;
    r.config.pipeline.blocks = 64;
    empty = data_bytes();
    rig_open(&r);
    assert_true(data_bytes() - empty < 128 * MIB);
    rig_start(&r);
    rig_close(&r);
}

/* Every datagram has a buffer of 68 KiB; there are 4,096, and memory for some 400 of them. */
static void without_more_memory_a_worker_goes_on_with_what_it_has(void **state)
{
    enum { OTHERS = 2000, LATER = 100 };
    uint64_t first = 0, dropped;
    uint8_t event[512];
    struct rig r;
    size_t bytes;
    int fd;

    rig_init(&r);
    r.config.ingest.udp.buffers = 4096;
    r.config.pipeline.blocks = 2;
    r.config.pipeline.block_bytes_max = 20 * 1024;
    rig_open(&r);
    fake_cluster_hold(&r.cluster, true);
    rig_start(&r);
    fd = rig_udp(&r, false);
    leave(8 * MIB);
    /* One event for each block, so that only the later datagrams compete for the buffers. */
    for (; first < 2; first++) {
        rig_send(fd, event, rig_event(event, sizeof event, 1, 2, first + 1));
        RIG_WAIT(&r, l && atomic_load(&r.cluster.held) == first + 1);
    }
    bytes = rig_event(event, sizeof event, 2, 1, 1);
    for (unsigned i = 0; i < OTHERS; i++) {
        rig_send(fd, event, bytes);
        if (i % 20 == 0)
            (void)rig_snapshot(&r);
    }
    RIG_WAIT(&r, l->datagram_drop[DROP_OVERLOAD_1] > 0);
    fake_cluster_hold(&r.cluster, false);
    RIG_WAIT(&r, l->committed[1] + l->committed[2] + l->datagram_drop[DROP_OVERLOAD_1] +
                         l->datagram_drop[DROP_KERNEL] ==
                     first + OTHERS);
    dropped = r.snap.ledger.datagram_drop[DROP_OVERLOAD_1];
    for (unsigned i = 0; i < LATER; i++) {
        uint64_t done = r.snap.ledger.committed[1];

        rig_send(fd, event, rig_event(event, sizeof event, 1, 3, i + 1));
        RIG_WAIT(&r, l->committed[1] == done + 1);
    }
    assert_int_equal(r.snap.ledger.datagram_drop[DROP_OVERLOAD_1], dropped);
    close(fd);
    rig_close(&r);
}

/* A connection takes some 100 KiB for what comes, and 256 KiB for answers. */
static void without_more_memory_one_more_client_is_told_so(void **state)
{
    enum { CLIENTS = 200 };
    static struct rig_stream s[CLIENTS];
    unsigned n = 0, refused = 0;
    uint8_t hello[256];
    struct rig r;

    rig_init(&r);
    r.config.ingest.tcp.connections_max = CLIENTS;
    rig_open(&r);
    rig_start(&r);
    rig_stream_open(&s[n++], &r, false);
    leave(16 * MIB);
    for (; n < CLIENTS && refused == 0; n++) {
        const uint8_t *frame;
        size_t bytes;

        s[n].fd = rig_tcp(&r, false);
        (void)!write(s[n].fd, hello, rig_hello(hello, 1, ""));
        refused += rig_next(&s[n], &frame, &bytes) != RIG_WELCOME;
    }
    assert_true(refused == 1 && n > 10);
    assert_int_equal(rig_snapshot(&r)->connections_refused, 1);
    assert_int_equal(setrlimit(RLIMIT_DATA, &before), 0);
    close(s[--n].fd);
    rig_stream_open(&s[n++], &r, false);
    while (n > 0)
        close(s[--n].fd);
    rig_close(&r);
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(buffers_open_in_steps_until_there_is_no_more),
        TEST(a_worker_asks_for_what_it_uses),
        TEST(without_more_memory_a_worker_goes_on_with_what_it_has),
        TEST(without_more_memory_one_more_client_is_told_so),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
