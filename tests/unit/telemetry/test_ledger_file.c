/*
 * test_ledger_file.c - the account that outlives a run.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/hash.h"
#include "telemetry/ledger_file.h"

static char dir[] = "/tmp/sluice-ledger-XXXXXX";
static struct ledger_file file;

static struct ledger balanced(void)
{
    struct ledger l;

    memset(&l, 0, sizeof l);
    l.datagrams_seen = 12;
    l.datagrams_delivered = 10;
    l.datagram_drop[DROP_KERNEL] = 2;
    l.decoded[1] = 100;
    l.committed[1] = 90;
    l.duplicate[1] = 3;
    l.in_flight[1] = 7;
    return l;
}

static void a_directory_without_an_account_starts_one(void **state)
{
    struct ledger l;
    uint64_t since = 42, lost = 1;

    (void)state;
    assert_int_equal(ledger_file_open(&file, dir, &l, &since, &lost), 0);
    assert_int_equal(since, 42);
    assert_int_equal(lost, 0);
    assert_int_equal(l.decoded[1], 0);
}

static void what_was_in_flight_at_a_crash_becomes_unaccounted_and_the_account_balances(void **state)
{
    struct ledger l = balanced(), back;
    struct ledger_sums sums;
    uint64_t since = 1, lost = 0;

    (void)state;
    l.ring_waiting[0] = 5; /* in memory that went with the process */
    assert_int_equal(ledger_file_save(&file, &l, 7, false), 0);
    assert_int_equal(ledger_file_open(&file, dir, &back, &since, &lost), 0);
    assert_int_equal(since, 7);
    assert_int_equal(lost, 7);
    assert_int_equal(back.in_flight[1], 0);
    assert_int_equal(back.ring_waiting[0], 0);
    assert_int_equal(back.unaccounted[1], 7);
    assert_int_equal(back.committed[1], 90);
    ledger_check(&back, &sums);
    assert_true(sums.events_balance && sums.datagrams_balance);
    assert_int_equal(sums.unaccounted, 7);
}

static void a_closed_account_goes_on_as_it_was(void **state)
{
    struct ledger l = balanced(), back;
    uint64_t since = 1, lost = 9;

    (void)state;
    l.committed[1] += l.in_flight[1];
    l.in_flight[1] = 0;
    assert_int_equal(ledger_file_save(&file, &l, 7, true), 0);
    assert_int_equal(ledger_file_open(&file, dir, &back, &since, &lost), 0);
    assert_int_equal(lost, 0);
    assert_memory_equal(&back, &l, sizeof l);
}

static void a_flipped_byte_anywhere_is_noticed(void **state)
{
    struct ledger l = balanced(), back;
    uint64_t since = 1, lost = 0;
    off_t bytes;
    int fd;

    (void)state;
    assert_int_equal(ledger_file_save(&file, &l, 7, false), 0);
    fd = open(file.path, O_RDWR);
    assert_true(fd >= 0);
    bytes = lseek(fd, 0, SEEK_END);
    for (off_t at = 0; at < bytes; at += 97) {
        uint8_t b;

        assert_int_equal(pread(fd, &b, 1, at), 1);
        b ^= 0x10;
        assert_int_equal(pwrite(fd, &b, 1, at), 1);
        assert_int_equal(ledger_file_open(&file, dir, &back, &since, &lost), -EILSEQ);
        assert_int_equal(back.decoded[1], 0);
        b ^= 0x10;
        assert_int_equal(pwrite(fd, &b, 1, at), 1);
    }
    assert_int_equal(ftruncate(fd, bytes - 1), 0);
    assert_int_equal(ledger_file_open(&file, dir, &back, &since, &lost), -EILSEQ);
    close(fd);
}

/* Written by the release before, with every counter at its own place, from 1 on. */
static void the_file_of_version_3_is_read_whole(void **state)
{
    static uint8_t image[16384];
    struct ledger l;
    uint64_t since = 0, lost = 9, sum = 0;
    int from = open("tests/unit/data/ledger-v3", O_RDONLY), to;
    ssize_t n = read(from, image, sizeof image);

    (void)state;
    assert_int_equal(n, 9688);
    close(from);
    to = open(file.path, O_WRONLY | O_CREAT | O_TRUNC, 0600);
    assert_int_equal(write(to, image, (size_t)n), n);
    close(to);
    assert_int_equal(ledger_file_open(&file, dir, &l, &since, &lost), 0);
    assert_int_equal(since, 77);
    assert_int_equal(l.datagrams_seen, 1);
    assert_int_equal(l.datagram_drop[DROP_NO_BUFFER], 4);
    assert_int_equal(l.datagram_drop[DROP_FILL_EMPTY], 27);
    assert_int_equal(l.datagram_drop[DROP_TOO_LONG], 0);
    assert_int_equal(l.decoded[0], 28);
    assert_int_equal(l.xdp_drop[DROP_KERNEL], 1098);
    assert_int_equal(l.xdp_fragments, 1123);
    assert_int_equal(l.shadow_drop[DROP_FILL_EMPTY], 1159);
    assert_int_equal(l.shadow_taken, 1160);
    assert_int_equal(l.region_late, 1208);
    /* All of them; what waited in rings went with the process, and what was in flight is now
     * unaccounted. */
    for (size_t i = 0; i < sizeof l / sizeof sum; i++)
        sum += ((const uint64_t *)&l)[i];
    assert_int_equal(sum, 1208 * 1209 / 2 - (1131 + 1132 + 1133 + 1134));
}

/* A later version has more counters, an earlier one fewer. */
static void a_file_with_fewer_or_more_counters_is_read(void **state)
{
    struct ledger l = balanced(), back;
    uint64_t since = 1, lost = 0, more[2] = { 5, 6 }, word;
    uint8_t head[24];
    uint32_t crc;
    off_t end;
    int fd;

    (void)state;
    l.in_flight[1] = 0;
    for (int pass = 0; pass < 2; pass++) {
        static uint8_t image[sizeof(struct ledger) + 64];

        assert_int_equal(ledger_file_save(&file, &l, 7, true), 0);
        fd = open(file.path, O_RDWR);
        end = lseek(fd, 0, SEEK_END);
        if (pass == 0)
            assert_int_equal(ftruncate(fd, end - (off_t)sizeof word), 0);
        else
            assert_int_equal(pwrite(fd, more, sizeof more, end), sizeof more);
        end = lseek(fd, 0, SEEK_END);
        assert_int_equal(pread(fd, head, sizeof head, 0), sizeof head);
        assert_int_equal(pread(fd, image, sizeof image, 16), end - 16);
        crc = crc32c(1, image, (size_t)end - 16);
        assert_int_equal(pwrite(fd, &crc, sizeof crc, 12), sizeof crc);
        close(fd);
        assert_int_equal(ledger_file_open(&file, dir, &back, &since, &lost), 0);
        assert_memory_equal(&back, &l, sizeof l);
    }
}

static int make_dir(void **state)
{
    (void)state;
    return mkdtemp(dir) ? 0 : -1;
}

static int remove_dir(void **state)
{
    (void)state;
    unlink(file.path);
    return rmdir(dir);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_directory_without_an_account_starts_one),
        cmocka_unit_test(
            what_was_in_flight_at_a_crash_becomes_unaccounted_and_the_account_balances),
        cmocka_unit_test(a_closed_account_goes_on_as_it_was),
        cmocka_unit_test(a_flipped_byte_anywhere_is_noticed),
        cmocka_unit_test(the_file_of_version_3_is_read_whole),
        cmocka_unit_test(a_file_with_fewer_or_more_counters_is_read),
    };

    return cmocka_run_group_tests(tests, make_dir, remove_dir);
}
