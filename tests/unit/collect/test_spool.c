/*
 * test_spool.c - a spool gives back what it took or tells its loss, and no lost event is covered.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/file.h"
#include "collect/spool/coverage.h"
#include "base/spool/spool.h"
#include "proto/event.pb.h"

#define FIRST        "0000000000000000.v1"
#define RECORD_BYTES 13 /* with one letter */
#define ROOM         (1u << 20)

static char dir[32], pattern[40];
static struct spool s;
static struct buffer said;
static unsigned steps_left, reported;
static bool is_unsynced[2];

static size_t files(bool removes)
{
    glob_t g;
    const size_t n = glob(pattern, 0, NULL, &g) == 0 ? g.gl_pathc : 0;

    for (size_t i = 0; i < n && removes; i++)
        unlink(g.gl_pathv[i]);
    globfree(&g);
    return n;
}

static void reopen(uint64_t bytes_max)
{
    spool_close(&s);
    assert_int_equal(spool_open(&s, dir, bytes_max), 0);
}

static int set_up(void **state)
{
    snprintf(pattern, sizeof pattern, "%s/*", mkdtemp(strcpy(dir, "/tmp/spool-XXXXXX")));
    return spool_open(&s, dir, ROOM);
}

static int tear_down(void **state)
{
    file_fault = NULL;
    spool_close(&s);
    files(true);
    return rmdir(dir);
}

static void append(const char *letters)
{
    for (; *letters != '\0'; letters++)
        assert_int_equal(spool_append(&s, letters, 1, false), 0);
}

/* Damage is a question mark. */
static const char *contents(void)
{
    buffer_reset(&said);
    for (uint64_t at = s.released; at < s.end;)
        if (spool_read(&s, &at, &said) < 0)
            buffer_put_text(&said, "?");
    return buffer_text(&said);
}

static void flip(const char *name, uint64_t at)
{
    const int fd = openat(s.dir, name, O_RDWR);
    uint8_t byte;

    assert_int_equal(file_read(fd, &byte, 1, at), 0);
    assert_int_equal(file_write(fd, &(uint8_t){ byte ^ 1 }, 1, at), 0);
    close(fd);
}

static void it_is_bounded_and_keeps_what_is_not_released(void **state)
{
    reopen(4 * RECORD_BYTES);
    append("abcd");
    assert_int_equal(spool_append(&s, "e", 1, false), -ENOSPC);
    spool_release(&s, 2 * RECORD_BYTES);
    assert_int_equal(files(false), 4);
    append("f");
    assert_int_equal(spool_sync(&s), 0);
    reopen(ROOM);
    assert_string_equal(contents(), "cdf");
    spool_release(&s, s.end);
    reopen(ROOM);
    assert_int_equal(files(false), 2);
    append("gh");
    spool_release(&s, s.end - RECORD_BYTES);
    reopen(ROOM);
    assert_string_equal(contents(), "h");
    assert_false(s.has_lost_summary);
    flip("released", 0);
    flip("released.2", 0);
    reopen(ROOM);
    assert_string_equal(contents(), "gh");
    assert_true(s.has_lost_summary && s.is_doubtful);
}

static void a_damaged_byte_costs_its_record(void **state)
{
    static const char *const wanted[] = { "?bc", "a?c", "ab?" };

    append("abc");
    for (uint64_t at = 0; at < s.end; at++) {
        flip(FIRST, at);
        assert_string_equal(contents(), wanted[at / RECORD_BYTES]);
        flip(FIRST, at);
    }
}

static void records_follow_a_torn_one(void **state)
{
    for (unsigned bytes = 1; bytes < RECORD_BYTES; bytes++) {
        files(true);
        reopen(ROOM);
        append("ab");
        const int fd = openat(s.dir, FIRST, O_RDWR);

        assert_int_equal(ftruncate(fd, RECORD_BYTES + bytes), 0);
        close(fd);
        reopen(ROOM);
        append("cd");
        assert_string_equal(contents(), "a?cd");
    }
}

static int disk_is_full(enum file_op op, int fd)
{
    char link[32], path[64] = "";

    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return op == FILE_WRITE && readlink(link, path, 63) > 0 && !strstr(path, "memfd") ? -ENOSPC : 0;
}

static void memory_stands_in_for_a_full_disk_until_the_process_ends(void **state)
{
    reopen(32 * RECORD_BYTES);
    append("a");
    file_fault = disk_is_full;
    append("bcde");
    assert_int_equal(s.disk_error, -ENOSPC);
    file_fault = NULL;
    append("f");
    assert_string_equal(contents(), "abcdef");
    reopen(ROOM);
    assert_string_equal(contents(), "a?f");
}

/* Reports and releases the next letter. The summary has all letters so far. */
static void letter_release(void)
{
    buffer_put(&s.summary, &"abc"[s.released / RECORD_BYTES], 1);
    s.log.epoch = 7;
    spool_save(&s);
    reported += steps_left > 0;
    spool_release(&s, s.released + RECORD_BYTES);
}

static int no_sync(enum file_op op, int fd) { return op == FILE_SYNC || op == FILE_SYNC_DIR; }

/* Nothing happens after the last step. */
static int power_fails(enum file_op op, int fd)
{
    if (steps_left == 0 || --steps_left == 0)
        return 1;
    if (op == FILE_WRITE || op == FILE_SYNC)
        is_unsynced[fd == s.released_fd[1]] = op == FILE_WRITE;
    return op == FILE_SYNC;
}

static void no_power_cut_loses_what_was_reported_or_removed(void **state)
{
    static const char *const name[] = { "released", "released.2" };

    file_fault = no_sync;
    /* A file that was not synced is empty, or has one wrong byte. */
    for (unsigned cut = 1, at = 0; reported < 3 || steps_left == 0;
         at = (at + 7) % 77, cut += !at) {
        files(true);
        reopen(3 * RECORD_BYTES);
        append("abc");
        steps_left = cut;
        reported = is_unsynced[0] = is_unsynced[1] = 0;
        file_fault = power_fails;
        for (int i = 0; i < 3; i++)
            letter_release();
        for (int i = 0; i < 2; i++)
            if (is_unsynced[i] && at == 70)
                assert_int_equal(ftruncate(s.released_fd[i], 0), 0);
            else if (is_unsynced[i])
                flip(name[i], at);
        spool_close(&s);
        file_fault = no_sync;
        assert_int_equal(spool_open(&s, dir, ROOM), 0);
        assert_false(s.has_lost_summary || s.is_doubtful);
        assert_in_range(s.summary.bytes, MAX(reported, s.released / RECORD_BYTES), 3);
        assert_memory_equal(buffer_text(&s.summary), "abc", s.summary.bytes);
        assert_int_equal(s.log.epoch, s.summary.bytes > 0 ? 7 : 0);
        assert_string_equal(contents(), &"abc"[s.released / RECORD_BYTES]);
    }
}

static void segments_stay_while_the_summary_cannot_be_saved(void **state)
{
    reopen(3 * RECORD_BYTES);
    append("ab");
    file_fault = disk_is_full;
    letter_release();
    file_fault = NULL;
    assert_int_equal(s.disk_error, -ENOSPC);
    append("c");
    assert_int_equal(files(false), 4); /* and none is added */
    assert_int_equal(spool_sync(&s), 0);
    append("d");
    spool_release(&s, s.released);
    assert_int_equal(files(false), 4);
    reopen(ROOM);
    assert_string_equal(contents(), "b?d");
}

static int segments_fill_the_disk(enum file_op op, int fd)
{
    return files(false) > 3 ? disk_is_full(op, fd) : 0;
}

static void a_summary_that_outgrows_its_file_gets_the_room_of_released_segments(void **state)
{
    static const char large[200000];

    reopen(3 * RECORD_BYTES);
    append("abc");
    buffer_put(&s.summary, large, sizeof large);
    file_fault = segments_fill_the_disk;
    spool_release(&s, 2 * RECORD_BYTES);
    reopen(ROOM);
    assert_int_equal(s.summary.bytes, sizeof large);
    assert_string_equal(contents(), "c");
}

static void only_a_release_changes_the_log(void **state)
{
    append("ab");
    letter_release();
    s.log.epoch = 8;
    spool_save(&s);
    s.log.epoch = 0;
    spool_release(&s, s.end);
    reopen(ROOM);
    assert_int_equal(s.log.epoch, 7);
}

static void doubt_outlives_the_process(void **state)
{
    for (int is_doubtful = 1; is_doubtful >= 0; is_doubtful--) {
        spool_doubt(&s, is_doubtful);
        reopen(ROOM);
        assert_int_equal(s.is_doubtful, is_doubtful);
    }
}

static void a_second_user_and_a_later_version_are_refused(void **state)
{
    struct spool second;

    assert_int_equal(spool_open(&second, dir, ROOM), -EWOULDBLOCK);
    spool_close(&second);
    close(file_create(s.dir, "0000000000000000.v2"));
    spool_close(&s);
    assert_int_equal(spool_open(&s, dir, ROOM), -EPROTONOSUPPORT);
}

static void restart(struct coverage *c, uint64_t days_later)
{
    coverage_save(c, &s.summary);
    coverage_fini(c);
    assert_int_equal(spool_append(&s, "x", 1, false), 0);
    spool_release(&s, s.end);
    reopen(ROOM);
    coverage_load(c, wire_init(s.summary.at, s.summary.bytes),
                  clock_unix_ns() + days_later * 86400 * NS_PER_S);
}

/* An event that begins with x is refused. A missing range is in brackets. */
static const char *ranges_of(const struct buffer *items)
{
    struct wire in = wire_init(items->at, items->bytes);
    struct coverage c = { 0 };

    for (struct item i; item_next(&in, &i);) {
        coverage_add(&c, &i);
        if (i.kind == ITEM_EVENT && i.data[0] == 'x')
            coverage_lose(&c, 2);
        if (i.kind == ITEM_EVENT && i.data[0] == '<')
            coverage_rewind(&c);
        if (i.kind == ITEM_EVENT && i.data[0] == '~')
            coverage_forget(&c);
        if (i.kind == ITEM_EVENT && i.data[0] == '.')
            buffer_reset(&c.ranges);
        if (i.kind == ITEM_EVENT && (i.data[0] == 'r' || i.data[0] == 'R'))
            restart(&c, i.data[0] == 'r' ? 29 : 31);
    }
    buffer_reset(&said);
    for (size_t at = 0; at < c.ranges.bytes; at += sizeof(struct feed_range)) {
        const struct feed_range *r = (const void *)(c.ranges.at + at);

        buffer_print(&said, r->is_missing ? "[%c%ju-%ju]" : "%c%ju-%ju", r->stream[2], r->first,
                     r->last);
    }
    coverage_fini(&c);
    return buffer_text(&said);
}

/* e is an event, x a refused quote, ? a loss, < a failover and | a beginning.
 * s is a snapshot, and ~ the answer of a cluster that records no ranges.
 * . takes the ranges for a report. r and R begin a new process after 29 and 31 days.
 * t1 is a number of trades, f1 fills a gap, and q1 and b1 are milliseconds of quotes and books.
 * c1 is b1 from a connection that is quiet, so it only closes gaps. */
static void covers(const char *story, const char *wanted)
{
    static const uint8_t snapshot[] = { sluice_v1_Event_orderbook_tag << 3 | WIRE_LENGTH, 2,
                                        sluice_v1_OrderBook_is_snapshot_tag << 3, 1 };
    struct buffer items = { 0 };

    for (const char *p = story; *p != '\0'; p++) {
        const bool is_book = *p == 'b' || *p == 'c';
        struct feed_range r = { .is_time = *p == 'q' || is_book,
                                .only_closes = *p == 'f' || *p == 'c' };

        r.first = r.last = (uint64_t)(p[1] - '0');
        strcpy(r.stream, *p == 'q' ? "s/quotes" : is_book ? "s/books" : "s/trades");
        if (strchr("tfqbc", *p) != NULL)
            item_put_range(&items, &r);
        else if (*p == 's')
            item_put(&items, ITEM_EVENT, snapshot, sizeof snapshot);
        else if (strchr("ex?|<~.rR", *p) != NULL)
            item_put(&items, *p == '?' ? ITEM_LOSS : *p == '|' ? ITEM_BEGIN : ITEM_EVENT, p, 1);
    }
    assert_string_equal(ranges_of(&items), wanted);
    buffer_fini(&items);
}

static void no_range_covers_a_lost_event(void **state)
{
    covers("et1 eq1 et2 eq2 et4", "t1-2q1-2t4-4");
    covers("xt1 et2 exet3 et4 xt5", "[t1-1]t2-2[t3-3]t4-4[t5-5]");
    covers("et1 e?et2 et3", "t1-1[t2-2]t3-3");
    covers("et1 ?|et3", "t1-1t3-3");
    covers("xt1q1 et2", "[t1-1][q1-1]t2-2");
    covers("eq1 xq2 eq2 eq3", "q1-1[q2-2]q3-3");
    covers("et1 et2 et3 <|et3", "[t1-3]t3-3");
    covers("xf1 ef2 et3", "t2-2t3-3");
    covers("eq1 eb1 ?|et1 |q2b2 |q3b3", "q1-1b1-1t1-1[q2-2][b2-3]q3-3");
    covers("sb1 ?|eb2 eb3 seb4 eb5", "b1-1[b2-4]b5-5");
    covers("sb1 ?|st1b2 eb3 sxb4 eb5", "b1-1t1-1[b2-5]");
    covers("sb1 <|eb2 eb3 sb4 eb5", "[b1-4]b5-5");
    covers("sb1 ?|ec2 eb3", "b1-1[b3-3]");
    covers("sb1 ?|sc4 eb4 eb5", "b1-1[b4-4]b5-5");
    covers("sb1 ?|sb4 .b4", "[b4-4]"); /* or the node would no longer hear of a quiet book */
    covers("sb1 ?|sb4 .b4 eb5", "[b4-4]b5-5");
    covers("et1 ~t2 et3 <", "[t2-3]");
    covers("eq1 eb1 xq1 eb2 eq2 eq3", "q1-1b1-2[q1-2]q3-3");
}

static void a_rewind_names_the_streams_of_earlier_processes(void **state)
{
    covers("et1 et2 eq3 r", "");
    covers("et1 et2 eq3 r <", "[q3-3][t1-2]");
    covers("et1 eq3 r et5 r r <", "[q3-3][t1-5]");
    covers("et1 eq3 R et5 <", "[t5-5]");
}

static void a_spool_of_version_1_opens(void **state)
{
    char data[1024];
    const ssize_t n = file_load(AT_FDCWD, "tests/unit/data/spool-v1/" FIRST, data, sizeof data);

    assert_true(n > 0);
    assert_int_equal(file_replace(s.dir, "new", FIRST, data, (size_t)n, false), 0);
    reopen(ROOM);
    contents();
    assert_string_equal(ranges_of(&said), "t7-8[t9-20]t21-21");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(it_is_bounded_and_keeps_what_is_not_released),
        TEST(a_damaged_byte_costs_its_record),
        TEST(records_follow_a_torn_one),
        TEST(memory_stands_in_for_a_full_disk_until_the_process_ends),
        TEST(no_power_cut_loses_what_was_reported_or_removed),
        TEST(segments_stay_while_the_summary_cannot_be_saved),
        TEST(a_summary_that_outgrows_its_file_gets_the_room_of_released_segments),
        TEST(only_a_release_changes_the_log),
        TEST(doubt_outlives_the_process),
        TEST(a_second_user_and_a_later_version_are_refused),
        TEST(no_range_covers_a_lost_event),
        TEST(a_rewind_names_the_streams_of_earlier_processes),
        TEST(a_spool_of_version_1_opens),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
